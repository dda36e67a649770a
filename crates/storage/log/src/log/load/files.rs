//! Finishing or undoing interrupted file operations in a partition's directory, before anything is read.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use ottla_io::{DirEntry, Disk, EntryKind};
use ottla_record::{Offset, Timestamp};

use super::super::directory::sync_dir;
use super::super::error::StorageError;
use crate::error::DiskError;
use crate::paths::{FileKind, FileName, FileState};
use crate::segment::{FoundSegment, Segment, SegmentConfig};

/// Length and time of a listed file.
#[derive(Debug, Clone, Copy)]
pub(super) struct Found {
    pub(super) len: u64,
    pub(super) modified: Timestamp,
}

/// The files of a directory whose names have an offset. After [`PartitionFiles::settle`] all of them are live.
#[derive(Debug)]
pub(super) struct PartitionFiles<'a> {
    disk: &'a Arc<dyn Disk>,
    dir: &'a Arc<Path>,
    files: BTreeMap<FileName, Found>,
    /// Files that were removed.
    pub(super) removed: usize,
    /// Files of compacted segments that replaced others.
    pub(super) swapped: usize,
}

impl<'a> PartitionFiles<'a> {
    pub(super) fn new(disk: &'a Arc<dyn Disk>, dir: &'a Arc<Path>, listing: &[DirEntry]) -> Self {
        let files = listing
            .iter()
            .filter(|entry| entry.kind == EntryKind::File)
            .filter_map(|entry| {
                let found = Found { len: entry.len, modified: Timestamp(entry.modified_ms) };
                Some((FileName::parse(&entry.name)?, found))
            })
            .collect();
        Self { disk, dir, files, removed: 0, swapped: 0 }
    }

    /// The segments, ascending.
    pub(super) fn segments(&self) -> impl Iterator<Item = FoundSegment> {
        self.in_state(FileState::Live)
            .filter(|name| name.kind == FileKind::Log)
            .map(|name| self.segment(name))
    }

    /// Whether a segment's offset and time index exist. A segment without records needs none.
    pub(super) fn has_indexes(&self, base_offset: Offset) -> bool {
        let has = |kind| self.files.contains_key(&FileName::live(base_offset, kind));
        has(FileKind::OffsetIndex) && has(FileKind::TimeIndex)
    }

    /// Base offsets of the segments that have only indexes left. Call this before [`PartitionFiles::settle`]: an interrupted
    /// deletion or compaction also leaves such indexes, and only its renamed files show that.
    pub(super) fn segments_without_log(&self) -> Vec<Offset> {
        if self.in_state(FileState::Swap).next().is_some() {
            return Vec::new();
        }

        let renamed = self.files.keys().filter(|name| name.state != FileState::Live);
        let renamed: BTreeSet<Offset> = renamed.map(|name| name.offset).collect();
        let orphans = self.in_state(FileState::Live).filter(|name| self.is_orphan(name));
        let orphans: BTreeSet<Offset> = orphans.map(|name| name.offset).collect();
        orphans.difference(&renamed).copied().collect()
    }

    /// Names of all remaining files.
    pub(super) fn into_names(self) -> BTreeSet<FileName> {
        self.files.into_keys().collect()
    }

    /// Removes deleted and incomplete files, and replaces segments with their compacted versions.
    ///
    /// Compaction writes `.cleaned` files, renames them to `.swap` from the highest offset down, removes the segments
    /// that they replace, and removes the suffix. So a `.swap` file above a `.cleaned` one belongs to an incomplete
    /// replacement.
    ///
    /// The names determine what is to be done, so they are synced first. Otherwise, after a crash on the way, a power
    /// loss could restore earlier names of files that were already processed.
    pub(super) fn settle(&mut self, config: SegmentConfig, now: Timestamp) -> Result<(), StorageError> {
        if self.is_settled() {
            return Ok(());
        }
        sync_dir(&**self.disk, self.dir)?;
        self.remove_all(|name| name.state == FileState::Deleted)?;
        let first_cleaned = self.in_state(FileState::Cleaned).map(|name| name.offset).min();
        self.remove_all(|name| match name.state {
            FileState::Cleaned => true,
            FileState::Swap => first_cleaned.is_some_and(|cleaned| name.offset >= cleaned),
            FileState::Live | FileState::Deleted => false,
        })?;
        if let Some((from, to)) = self.swapped_range(config, now)? {
            self.remove_all(|name| name.state == FileState::Live && (from..to).contains(&name.offset))?;
            sync_dir(&**self.disk, self.dir)?;
        }
        self.take_swap_suffixes_off()?;
        self.remove_orphans()
    }

    fn is_settled(&self) -> bool {
        self.files.keys().all(|name| name.state == FileState::Live && !self.is_orphan(name))
    }

    /// The offsets that compacted segments replace: from the lowest base offset to the highest end.
    fn swapped_range(
        &self,
        config: SegmentConfig,
        now: Timestamp,
    ) -> Result<Option<(Offset, Offset)>, StorageError> {
        let mut range: Option<(Offset, Offset)> = None;
        for name in self.in_state(FileState::Swap).filter(|name| name.kind == FileKind::Log) {
            let segment = Segment::open(self.disk, self.dir, self.segment(name), config, now);
            // A segment without records replaces at least the one with the same base offset.
            let end = end_of(&segment)?.max(name.offset + 1);
            let (from, to) = range.unwrap_or((name.offset, end));
            range = Some((from.min(name.offset), to.max(end)));
        }
        Ok(range)
    }

    fn take_swap_suffixes_off(&mut self) -> Result<(), DiskError> {
        let swaps: Vec<_> = self.in_state(FileState::Swap).collect();
        for swap in swaps {
            let live = FileName { state: FileState::Live, ..swap };
            let path = swap.in_dir(self.dir);
            self.disk.rename(&path, &live.in_dir(self.dir)).map_err(|source| DiskError {
                action: "rename",
                path,
                source,
            })?;
            if let Some(found) = self.files.remove(&swap) {
                self.files.insert(live, found);
            }
            self.swapped += 1;
        }
        Ok(())
    }

    /// Removes indexes without a log file.
    fn remove_orphans(&mut self) -> Result<(), StorageError> {
        let orphans: Vec<_> = self.files.keys().filter(|name| self.is_orphan(name)).copied().collect();
        for name in orphans {
            tracing::warn!(file = %name.in_dir(self.dir).display(), "removing an index without a log");
            self.remove(name)?;
        }
        Ok(())
    }

    fn is_orphan(&self, name: &FileName) -> bool {
        name.kind.is_index() && !self.files.contains_key(&FileName::live(name.offset, FileKind::Log))
    }

    fn remove_all(&mut self, matches: impl Fn(&FileName) -> bool) -> Result<(), DiskError> {
        let matching: Vec<_> = self.files.keys().filter(|name| matches(name)).copied().collect();
        matching.into_iter().try_for_each(|name| self.remove(name))
    }

    fn remove(&mut self, name: FileName) -> Result<(), DiskError> {
        let path = name.in_dir(self.dir);
        self.disk.remove_file(&path).map_err(|source| DiskError { action: "remove", path, source })?;
        self.files.remove(&name);
        self.removed += 1;
        Ok(())
    }

    fn in_state(&self, state: FileState) -> impl Iterator<Item = FileName> {
        self.files.keys().filter(move |name| name.state == state).copied()
    }

    fn segment(&self, log: FileName) -> FoundSegment {
        let found = self.files[&log];
        let transaction_index = FileName { kind: FileKind::TransactionIndex, ..log };
        FoundSegment {
            base_offset: log.offset,
            state: log.state,
            log_len: found.len,
            modified: found.modified,
            has_transaction_index: self.files.contains_key(&transaction_index),
        }
    }
}

/// The offset after a segment's last batch, read without its indexes, which may be missing.
fn end_of(segment: &Segment) -> Result<Offset, DiskError> {
    let mut end = segment.base_offset();
    let mut scanner = segment.scan(0);
    while let Some(scanned) = scanner.next()? {
        end = scanned.header.next_offset();
    }
    Ok(end)
}
