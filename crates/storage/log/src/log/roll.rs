//! Rolling: closing the active segment and beginning a new one.

use std::io;

use ottla_io::OpenMode;
use ottla_record::{Offset, Timestamp};

use super::Log;
use super::error::StorageError;
use crate::error::DiskError;
use crate::offsets::SegmentPosition;
use crate::paths::FileState;
use crate::segment::{CreateSegment, RollParams, Segment};

/// Offsets, timestamp and size of an append, which decide whether to roll.
#[derive(Debug, Clone, Copy)]
pub(super) struct Incoming {
    pub(super) first_offset: Offset,
    pub(super) last_offset: Offset,
    pub(super) max_timestamp: Timestamp,
    pub(super) size: u32,
}

/// Where an append will go.
#[derive(Debug, Clone, Copy)]
pub(super) struct Placement {
    /// Base offset of the new segment, if the log must be rolled first.
    pub(super) roll_to: Option<Offset>,
    pub(super) position: SegmentPosition,
}

/// Upper bound for the files of an empty segment and its producer snapshot.
const SEGMENT_FILES_BYTES: u64 = 64 << 10;

/// Files that a roll may open: those of the old and of the new segment, a snapshot and the directory.
const ROLL_FILES: usize = 8;

/// How long a segment stays active before the cleaner rolls it, unless `max.compaction.lag.ms` is shorter. Records may arrive with old
/// timestamps, and each roll then makes the cleaner rewrite the whole log.
const ACTIVE_MS_MIN: i64 = 60_000;

impl Log {
    /// Decides where an append is written, before anything is changed.
    pub(super) fn placement(
        &mut self,
        incoming: &Incoming,
        now: Timestamp,
    ) -> Result<Placement, StorageError> {
        let params = RollParams {
            segment_ms_max: self.config.segment_ms_max().saturating_sub(self.roll_jitter_ms()),
            segment_bytes_max: self.config.segment_bytes,
            max_timestamp: incoming.max_timestamp,
            last_offset: incoming.last_offset,
            size: incoming.size,
            now,
        };
        let active = self.segments.as_slice().len() - 1;
        let should_roll = self.query_segment(active, |segment| segment.should_roll(&params))?;
        let active = self.segments.active();
        let base_offset = incoming.first_offset.max(self.log_end_offset);
        // An empty segment with this base offset takes the append even if its indexes are too small.
        let roll_to = (should_roll && base_offset > active.base_offset()).then_some(base_offset);
        let position = match roll_to {
            Some(segment_base_offset) => SegmentPosition { segment_base_offset, position: 0 },
            None => SegmentPosition { segment_base_offset: active.base_offset(), position: active.size() },
        };
        Ok(Placement { roll_to, position })
    }

    /// Begins a new segment at the end of the log, unless the active one is empty.
    pub fn roll(&mut self, now: Timestamp) -> Result<(), StorageError> {
        self.check_usable()?;
        if self.segments.active().base_offset() == self.log_end_offset {
            return Ok(());
        }
        let rolled = self.roll_to(self.log_end_offset, now);
        self.poison_on_failure(rolled)
    }

    /// Rolls the log if the active segment has at least this many bytes and there is room for another.
    pub fn roll_at(&mut self, bytes: u64, now: Timestamp) -> Result<(), StorageError> {
        if u64::from(self.segments.active().size()) < bytes || self.check_room_for_segment().is_err() {
            return Ok(());
        }
        self.roll(now)
    }

    /// Rolls a compacted log whose active segment has a record older than `max.compaction.lag.ms`, if there is room. The cleaner never
    /// takes the active segment, and in a quiet log no append rolls it.
    pub fn roll_if_compaction_is_due(&mut self, now: Timestamp) -> Result<(), StorageError> {
        self.check_usable()?;
        let (lag_ms, active) = (self.config.max_compaction_lag_ms, self.segments.active());
        let is_new = active.size() == 0 || active.open_ms(now) <= lag_ms.min(ACTIVE_MS_MIN);
        if !self.config.cleanup_policy.compact || lag_ms >= now.0 || is_new {
            return Ok(());
        }
        let active = self.segments.as_slice().len() - 1;
        let age_ms = self.query_segment(active, |segment| segment.age_ms(now, now))?;
        if age_ms <= lag_ms || self.check_room_for_segment().is_err() {
            return Ok(());
        }
        self.roll(now)
    }

    /// Fails if the volume has no room, or the process no descriptors, for another segment: a failure in the middle of
    /// a roll would take the log out of use.
    pub(crate) fn check_room_for_segment(&self) -> Result<(), DiskError> {
        match self.disk.space(&self.dir) {
            Ok(space) if space.usable < SEGMENT_FILES_BYTES => Err(DiskError {
                action: "begin a segment in",
                path: self.dir.to_path_buf(),
                source: io::ErrorKind::StorageFull.into(),
            }),
            // If the free space is unknown, assume that there is enough.
            _ => self.check_spare_files(),
        }
    }

    /// Opens as many files as a roll needs, and closes them again.
    pub(super) fn check_spare_files(&self) -> Result<(), DiskError> {
        let log = self.segments.active().log_place();
        let opened: Result<Vec<_>, _> = (0..ROLL_FILES).map(|_| log.open(OpenMode::Read)).collect();
        match opened {
            Err(error) if error.is_out_of_files() => Err(error),
            _ => Ok(()),
        }
    }

    pub(super) fn roll_to(&mut self, base_offset: Offset, now: Timestamp) -> Result<(), StorageError> {
        self.touched = true;
        self.note_activity();
        // A power loss may keep the new segment but not the end of the old one. Its repair identifies the missing records by their epochs.
        if self.inventory.is_used && self.leader_epochs.is_dirty() {
            self.leader_epochs.flush().map_err(StorageError::refused)?;
        }
        self.list_rolling_segment();

        let ended = self.segments.active_mut();
        ended.become_inactive()?;
        let flush = ended.prepare_flush()?;
        // A log may have more segments than a process may have open files.
        ended.release_indexes()?;
        if self.recovery_point >= base_offset {
            // Recovery would skip the old segment, so its indexes must be durable before the new one exists.
            flush.run()?;
            self.unsynced.sync_rolled()?;
        }
        self.unsynced.note_roll(flush, base_offset);
        let segment = self.create_segment(base_offset, now)?;
        self.segments.push(segment);
        self.close_index_files(self.segment_count() - 1);
        self.producers.update_map_end_offset(base_offset);
        if let Some(snapshot) = self.producers.write_snapshot()? {
            self.unsynced.note_snapshot(snapshot);
        }
        self.follow_log_end_with_high_watermark();
        tracing::debug!(partition = %self.partition, %base_offset, "rolled a new segment");
        Ok(())
    }

    pub(super) fn create_segment(
        &self,
        base_offset: Offset,
        now: Timestamp,
    ) -> Result<Segment, StorageError> {
        let create = CreateSegment {
            base_offset,
            state: FileState::Live,
            preallocate: self.config.preallocated_bytes(),
            now,
        };
        Ok(Segment::create(&self.disk, &self.dir, create, self.config.segment())?)
    }

    /// Reduction of the active segment's maximum age by `segment.jitter.ms`. It is a hash of partition and base offset,
    /// so it differs between partitions but is constant for a segment.
    fn roll_jitter_ms(&self) -> i64 {
        let jitter_max = self.config.segment_jitter_ms.min(self.config.segment_ms);
        if jitter_max <= 0 {
            return 0;
        }
        let seed = self.segments.active().base_offset().0.to_be_bytes();
        let partition = self.partition.partition.to_be_bytes();
        let bytes = self.partition.topic.bytes().chain(partition).chain(seed);
        // FNV-1a: spreads short names well and needs no table.
        let hash = bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        (hash % jitter_max as u64) as i64
    }
}
