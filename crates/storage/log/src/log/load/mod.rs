//! Opening a log: a [`Log`] is created from the files on the disk.
//!
//! The steps: finish or undo interrupted file operations, open the segments, check and truncate what a crash may have
//! damaged, adapt the leader epochs to the log, and load the producers' state from its newest snapshot and the records
//! after it.

mod files;
mod overflow;
mod recover;
mod replay;
mod resume;
mod salvage;
mod summary;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_io::{DirEntry, Disk};
use ottla_record::{Offset, Timestamp};
use ottla_wire::Uuid;

pub(crate) use salvage::Salvage;
pub use summary::{LoadSummary, LostFlushedRecords, OpenError, TopicIdMismatchError, TruncatedTail};

use super::Log;
use super::anchor::Unanchored;
use super::checkpoint::CheckpointFiles;
use super::damage::Damage;
use super::deletions::Deletions;
use super::directory::{LogDirectory, sync_dir};
use super::error::StorageError;
use super::flush::UnsyncedFiles;
use super::inventory::{Inventory, ListedSegment};
use super::journal::remove_mark;
use super::open_segments::ReadSegments;
use super::options::OpenOptions;
use super::segments::Segments;
use crate::error::{CheckpointError, DiskError, SegmentError};
use crate::failed_sync;
use crate::leader_epoch::LeaderEpochCache;
use crate::offsets::LogOffsetMetadata;
use crate::partition_metadata::read_topic_id;
use crate::paths::{
    FAILED_SYNC, FileName, FileState, PARTITION_METADATA, PartitionDir, RECOVERY_CHECKPOINTS,
    SEGMENT_INVENTORY,
};
use crate::producer_state::ProducerStateManager;
use crate::segment::{CreateSegment, Segment};
use files::PartitionFiles;
use replay::Replay;
use salvage::Salvaging;

impl Log {
    /// Opens the log in `dir`, which is created if it is missing.
    ///
    /// Without a clean shutdown, all records from the recovery point or a checkpoint on are read and checked, and the log is truncated
    /// after the last valid batch.
    ///
    /// # Errors
    ///
    /// If the disk fails, the directory is not named like a partition, or it belongs to another topic.
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        options: &OpenOptions,
    ) -> Result<(Self, LoadSummary), OpenError> {
        Self::open_with(disk, dir, options, None, &[])
    }

    /// With `salvage`, the log keeps the valid batches behind corrupt or missing ones, and notes its [`Damage`].
    pub(crate) fn open_with(
        disk: Arc<dyn Disk>,
        dir: &Path,
        options: &OpenOptions,
        salvage: Option<Salvage>,
        closed_segments: &[ListedSegment],
    ) -> Result<(Self, LoadSummary), OpenError> {
        let name = dir.file_name().and_then(|name| name.to_str()).and_then(PartitionDir::parse);
        let partition = name.ok_or_else(|| OpenError::Name(dir.to_owned()))?.partition;
        let dir: Arc<Path> = dir.into();

        let listing = list_or_create(&*disk, &dir)?;
        let topic_id = match read_topic_id(&*disk, &dir) {
            Err(CheckpointError::Malformed(error)) if salvage.is_some() => {
                tracing::warn!(%error, "the topic id is taken from the cluster's metadata");
                None
            }
            read => read?,
        };
        check_topic_id(&dir, topic_id, options.topic_id)?;
        let has_inventory = salvage.is_some() && listing.iter().any(|entry| entry.name == SEGMENT_INVENTORY);
        let salvaging = Salvaging {
            options: salvage,
            damage: Damage::read(&*disk, &dir, &listing),
            listed: match (has_inventory, options.clean_shutdown) {
                (true, _) => Inventory::read(&*disk, &dir),
                (false, true) => Inventory::of_shutdown(closed_segments, &listing),
                (false, false) => Vec::new(),
            },
            closed: closed_segments.to_vec(),
            done: BTreeSet::new(),
        };
        let loader = load(&disk, &dir, options, salvaging, listing)?;
        let Loader {
            disk,
            dir,
            segments,
            leader_epochs,
            producers,
            log_end_offset,
            deletions,
            summary,
            checkpoints,
            recovery_point,
            inventory,
            salvaging: Salvaging { mut damage, listed, .. },
            ..
        } = loader;
        damage.may_be_outdated = salvage.is_some() && segments.iter().any(|segment| segment.size() > 0);
        damage.lacks_aborts = damage.needs_repair();
        damage.loaded_end = log_end_offset;
        // Most logs have one segment, and a vector begins with room for four.
        let segments = Segments::new(segments.into_boxed_slice().into_vec());
        // If the log is empty, the process that created it may have crashed before [`Log::anchor`].
        let unanchored = Unanchored { name: segments.size() == 0, topic_id: false };
        let log_start_offset = start_offset(options, segments.first(), &leader_epochs);
        let local_start_offset = log_start_offset.max(segments.first().base_offset());
        let recovery_point =
            if options.clean_shutdown { log_end_offset } else { recovery_point.min(log_end_offset) };
        let mut log = Self {
            disk,
            shared_dir: LogDirectory::new(Arc::clone(&dir)),
            dir,
            partition,
            topic_id,
            unanchored,
            config: Arc::clone(&options.config),
            segments,
            read_segments: ReadSegments::default(),
            leader_epochs,
            recovers_epochs: false,
            last_header: None,
            producers,
            log_start_offset,
            copied_end_offset: None,
            keeps_copied: false,
            urgent_copy_end: Offset::NONE,
            last_eviction: None,
            log_end_offset,
            high_watermark: LogOffsetMetadata::offset_only(local_start_offset),
            first_unstable_offset: None,
            recovery_point,
            decided_point: local_start_offset,
            last_flush: options.now,
            flush_due_end: Offset(0),
            last_append_time: Timestamp::NONE,
            unsynced: UnsyncedFiles::default(),
            checkpoints,
            journal_mark: None,
            // An empty log may just have been created.
            touched: !options.clean_shutdown
                || summary != LoadSummary::default()
                || log_end_offset == local_start_offset,
            deletions: Deletions::default(),
            segments_version: 0,
            future_timestamp_segment: None,
            damage,
            repairs: 0,
            inventory,
            activity: None,
            poison: None,
        };
        if let Some(topic_id) = options.topic_id {
            log.assign_topic_id(topic_id)?;
        }
        log.delete_later(deletions, options.now);
        log.update_first_unstable_offset();
        log.trim_damage();
        if let Some(salvage) = salvage {
            // Other software removes the list of segments, and may write a batch before it stores its epoch.
            let was_stored_ahead =
                !listed.is_empty() && log.damage.unconfirmed_epoch.is_none() && log.damage.holes().is_empty();
            let has_stored = log.check_recovered_epochs();
            log.last_header = salvage.last_header.map(|checksum| (log_end_offset, checksum));
            let may_have_checksum = salvage.is_replicated || salvage.last_header.is_some();
            if may_have_checksum && (!options.clean_shutdown || log.leader_epochs.is_dirty()) {
                log.check_last_header();
            }
            if let Some(stored) = log.alternative_epoch().filter(|_| was_stored_ahead && has_stored) {
                log.drop_corrupt_epoch(stored.epoch);
            }
        }

        // Most partitions of a node are idle; their files are opened again at first use.
        for segment in log.segments.as_mut_slice() {
            segment.release()?;
        }
        Ok((log, summary))
    }
}

/// The log start offset. A tiered log may start below its first segment, as far down as it knows the leader epochs: only with them
/// can its remote segments be found.
fn start_offset(options: &OpenOptions, first: &Segment, epochs: &LeaderEpochCache) -> Offset {
    let lowest = match epochs.earliest_entry() {
        Some(earliest) if options.config.tiering.may_be_remote() => {
            earliest.start_offset.min(first.base_offset())
        }
        _ => first.base_offset(),
    };
    options.log_start_offset.max(lowest)
}

/// Loads the log, and starts again after each segment that had to be split or salvaged.
fn load<'a>(
    disk: &Arc<dyn Disk>,
    dir: &Arc<Path>,
    options: &'a OpenOptions,
    mut salvaging: Salvaging,
    mut listing: Vec<DirEntry>,
) -> Result<Loader<'a>, StorageError> {
    loop {
        let mut loader = Loader::new(Arc::clone(disk), Arc::clone(dir), options, salvaging, listing)?;
        match loader.load() {
            Ok(()) => return Ok(loader),
            Err(StorageError::Segment(SegmentError::OffsetOverflow(overflow))) => loader.split(&overflow)?,
            Err(StorageError::Segment(error)) => loader.salvage(error)?,
            Err(error) => return Err(error),
        }
        salvaging = loader.salvaging;
        listing = list_or_create(&**disk, dir)?;
    }
}

/// Lists the directory, or creates it. A new directory is made durable before the first record ([`Log::anchor`]).
fn list_or_create(disk: &dyn Disk, dir: &Path) -> Result<Vec<DirEntry>, DiskError> {
    let failed = |action, source| DiskError { action, path: dir.to_owned(), source };
    match disk.list(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            disk.create_dir_all(dir).map_err(|source| failed("create", source))?;
            Ok(Vec::new())
        }
        listing => listing.map_err(|source| failed("list", source)),
    }
}

/// Checks that the directory has no other topic id than expected.
pub(super) fn check_topic_id(
    dir: &Path,
    found: Option<Uuid>,
    expected: Option<Uuid>,
) -> Result<(), TopicIdMismatchError> {
    match (found, expected) {
        (Some(found), Some(expected)) if found != expected => {
            Err(TopicIdMismatchError { path: dir.join(PARTITION_METADATA), found, expected })
        }
        _ => Ok(()),
    }
}

/// The state of a log while it is loaded.
struct Loader<'a> {
    disk: Arc<dyn Disk>,
    dir: Arc<Path>,
    options: &'a OpenOptions,
    segments: Vec<Segment>,
    /// Whether a sync has failed before: data that can be read may not be on the disk, and no later sync would write
    /// it.
    has_failed_sync: bool,
    /// Base offsets of segments that lack an index.
    lacking_indexes: Vec<Offset>,
    /// The checkpoint files that the directory had.
    checkpoint_names: Vec<&'static str>,
    checkpoints: CheckpointFiles,
    /// That of the options, or the base offset of the checkpoint's segment if that is higher.
    recovery_point: Offset,
    leader_epochs: LeaderEpochCache,
    has_damaged_epochs: bool,
    producers: ProducerStateManager,
    log_end_offset: Offset,
    deletions: Vec<FileName>,
    summary: LoadSummary,
    inventory: Inventory,
    salvaging: Salvaging,
}

impl<'a> Loader<'a> {
    /// Finishes or undoes interrupted file operations, and opens the remaining files.
    fn new(
        disk: Arc<dyn Disk>,
        dir: Arc<Path>,
        options: &'a OpenOptions,
        salvaging: Salvaging,
        mut listing: Vec<DirEntry>,
    ) -> Result<Self, StorageError> {
        let config = options.config.segment();
        let is_listed = |name: &&str| listing.iter().any(|entry| entry.name == *name);
        let checkpoint_names = RECOVERY_CHECKPOINTS.into_iter().filter(is_listed).collect();
        listing.retain(|entry| !RECOVERY_CHECKPOINTS.contains(&entry.name.as_str()));
        // The journal is gone by now, so a mark that a power loss brings back does no harm.
        let mark = |entry: &DirEntry| FileName::parse(&entry.name).filter(FileName::is_journal_mark);
        listing.iter().filter_map(mark).try_for_each(|mark| remove_mark(&*disk, &dir, mark))?;
        listing.retain(|entry| mark(entry).is_none());

        let is_inventory = |entry: &mut DirEntry| entry.name == SEGMENT_INVENTORY;
        let mut inventory = Inventory {
            is_used: salvaging.options.is_some(),
            may_exist: listing.extract_if(.., is_inventory).count() > 0,
            listed: 0,
        };
        if !inventory.is_used {
            inventory.discard(&*disk, &dir)?;
        }

        let mut files = PartitionFiles::new(&disk, &dir, &listing);
        let missing_segments = files.segments_without_log();
        files.settle(config, options.now)?;
        let mut segments = Vec::new();
        let mut lacking_indexes = Vec::new();
        for found in files.segments() {
            let segment = Segment::open(&disk, &dir, found, config, options.now);
            if found.log_len > 0 && !files.has_indexes(found.base_offset) {
                lacking_indexes.push(found.base_offset);
            }
            segments.push(segment);
        }
        let (removed_files, swapped_files) = (files.removed, files.swapped);
        if removed_files + swapped_files > 0 {
            // Otherwise a power loss could cause all this again, in a log that has grown since.
            sync_dir(&*disk, &dir)?;
        }
        let remaining = files.into_names();
        let has_failed_sync = listing.iter().any(|entry| entry.name == FAILED_SYNC);
        listing.retain(|entry| FileName::parse(&entry.name).is_some_and(|name| remaining.contains(&name)));

        let (leader_epochs, has_damaged_epochs) =
            match LeaderEpochCache::open(Arc::clone(&disk), Arc::clone(&dir)) {
                Err(CheckpointError::Malformed(error)) => {
                    let starts_earlier =
                        segments.first().is_none_or(|first| options.log_start_offset < first.base_offset());
                    if starts_earlier && options.config.tiering.may_be_remote() {
                        return Err(CheckpointError::TieredEpochs(error).into());
                    }
                    tracing::warn!(%error, "rebuilding the leader epochs from the log");
                    (LeaderEpochCache::empty(Arc::clone(&disk), Arc::clone(&dir)), true)
                }
                opened => (opened?, false),
            };
        let producer_config = options.config.producer_state();
        let producers =
            ProducerStateManager::new(Arc::clone(&disk), Arc::clone(&dir), producer_config, &listing);
        Ok(Self {
            disk,
            dir,
            options,
            segments,
            has_failed_sync,
            lacking_indexes,
            checkpoint_names,
            checkpoints: CheckpointFiles::default(),
            recovery_point: options.recovery_point,
            leader_epochs,
            has_damaged_epochs,
            producers,
            log_end_offset: options.log_start_offset,
            deletions: Vec::new(),
            summary: LoadSummary { removed_files, swapped_files, missing_segments, ..LoadSummary::default() },
            inventory,
            salvaging,
        })
    }

    fn load(&mut self) -> Result<(), StorageError> {
        self.leader_epochs.deleted_end = self.options.log_start_offset;
        self.check_inventory()?;
        let checkpoint = self.choose_checkpoint()?;
        if self.options.clean_shutdown {
            self.rebuild_lacking_indexes(self.segments.len())?;
        } else {
            self.recover(checkpoint)?;
        }
        if self.has_failed_sync {
            // Makes the names of new files durable.
            sync_dir(&*self.disk, &self.dir)?;
            failed_sync::forget(&*self.disk, &self.dir)?;
        }
        self.find_log_end()?;
        self.check_last_offset()?;
        self.check_overflow()?;
        self.report_lost_flushed();
        self.check_tail();
        let log_start_offset = start_offset(self.options, &self.segments[0], &self.leader_epochs);
        self.leader_epochs.truncate_from_end(self.log_end_offset);
        if (self.has_damaged_epochs || self.options.config.tiering.may_be_remote())
            && let Err(error) = self.restore_epochs(log_start_offset)
        {
            tracing::warn!(dir = %self.dir.display(), %error, "cannot read the leader epochs of the oldest records");
        }
        self.leader_epochs.truncate_from_start(log_start_offset);
        self.check_epochs(log_start_offset);
        if self.has_damaged_epochs {
            self.leader_epochs.flush()?;
        }
        self.load_producers()
    }

    /// Finds the log end offset. A log that ends below its start offset has lost its files; it begins again at its
    /// start offset.
    fn find_log_end(&mut self) -> Result<(), StorageError> {
        let log_start_offset = self.options.log_start_offset;
        if let Some(last) = self.segments.len().checked_sub(1) {
            let end = self.end_of(last)?;
            if end >= log_start_offset {
                self.log_end_offset = end;
                return Ok(());
            }
            tracing::warn!(
                dir = %self.dir.display(), log_end_offset = %end, %log_start_offset,
                "the log end offset is below the log start offset, possibly because files were \
                 removed; the log is reset to its start offset"
            );
            self.checkpoints.discard(&*self.disk, &self.dir)?;
            self.delete_segments_from(0)?;
            self.leader_epochs.clear();
            self.leader_epochs.flush()?;
            self.producers.truncate_fully_and_start_at(log_start_offset)?;
        }
        let create = CreateSegment {
            base_offset: log_start_offset,
            state: FileState::Live,
            preallocate: self.options.config.preallocated_bytes(),
            now: self.options.now,
        };
        let segment = Segment::create(&self.disk, &self.dir, create, self.options.config.segment())?;
        if log_start_offset > Offset(0) {
            // The log start checkpoint need not contain an offset that is the base offset of the first segment, so the
            // segment must be durable.
            sync_dir(&*self.disk, &self.dir)?;
        }
        self.segments.push(segment);
        self.log_end_offset = log_start_offset;
        Ok(())
    }

    /// The offset after a segment's last record. If the segment's files contradict each other, or do not end with a
    /// whole batch, the segment is recovered even after a clean shutdown.
    fn end_of(&mut self, index: usize) -> Result<Offset, StorageError> {
        let (segment, size) = (&self.segments[index], self.segments[index].size());
        if size == 0 {
            return Ok(segment.base_offset());
        }
        let what = match read_end(segment) {
            Ok((end_offset, end)) if end == size && end_offset > segment.base_offset() => {
                return Ok(end_offset);
            }
            Ok((_, end)) => format!("its last batch ends at {end} of {size} bytes"),
            Err(error @ (SegmentError::Index(_) | SegmentError::Batch(_))) => error.to_string(),
            Err(error) => return Err(error.into()),
        };
        tracing::warn!(log = %self.log_path(index).display(), what, "recovering the last segment");
        self.rebuild_indexes(index)
    }

    fn report_lost_flushed(&mut self) {
        let (end_offset, recovery_point) = (self.log_end_offset, self.options.recovery_point);
        if end_offset < recovery_point {
            tracing::error!(
                dir = %self.dir.display(), %end_offset, %recovery_point,
                "records that were flushed to disk are missing; they can be restored only from \
                 another replica"
            );
            self.summary.lost_flushed = Some(LostFlushedRecords { end_offset, recovery_point });
        }
    }

    /// Loads the producers' state up to the log end offset.
    fn load_producers(&mut self) -> Result<(), StorageError> {
        let base_offsets: Vec<_> = self.segments.iter().map(Segment::base_offset).collect();
        self.producers.remove_stray_snapshots(&base_offsets)?;
        let is_upgrade = self.options.clean_shutdown && self.producers.latest_snapshot_offset().is_none();
        if is_upgrade {
            // The log was closed cleanly by a release that wrote no snapshots and had no idempotent producers. Empty
            // snapshots at the last segments save a later truncation from reading the whole log.
            for base_offset in base_offsets.iter().rev().take(2).rev().chain([&self.log_end_offset]) {
                self.producers.update_map_end_offset(*base_offset);
                self.producers.take_snapshot()?;
            }
            return Ok(());
        }
        let replay = Replay {
            first_offset: start_offset(self.options, &self.segments[0], &self.leader_epochs)
                .min(self.segments[0].base_offset()),
            end_offset: self.log_end_offset,
            takes_snapshots: true,
            now: self.options.now,
        };
        replay.run(&mut self.producers, &self.segments)
    }

    fn log_path(&self, index: usize) -> PathBuf {
        self.segments[index].log_place().path()
    }
}

/// The offset after a segment's last batch, and the end of that batch in the log file.
fn read_end(segment: &Segment) -> Result<(Offset, u32), SegmentError> {
    let end_offset = segment.read_next_offset()?;
    let last = segment.translate_offset(Offset(end_offset.0.saturating_sub(1)))?;
    Ok((end_offset, last.map_or(0, |batch| batch.position + batch.size)))
}
