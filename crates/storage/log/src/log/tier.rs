//! What a log contributes to tiered storage: the segments to copy, and a start behind segments that are only remote.
//!
//! The log never touches the store. Offsets keep their order: log start, local start, high watermark.

use std::path::Path;
use std::sync::Arc;

use ottla_io::{DiskFile, OpenMode};
use ottla_record::{Offset, Timestamp};

use super::Log;
use super::error::StorageError;
use crate::Place;
use crate::error::{SegmentError, SnapshotError};
use crate::leader_epoch::EpochEntry;
use crate::producer_state::{ProducerStateEntry, decode_snapshot};
use crate::segment::Segment;

/// The front of a file. It stays readable when the log removes the file.
#[derive(Debug, Clone)]
pub struct FilePart {
    /// The file.
    pub file: Arc<dyn DiskFile>,
    /// The bytes that count.
    pub len: u32,
}

/// A segment that no longer changes, with all that a replica needs to start behind it.
#[derive(Debug, Clone)]
pub struct SegmentToCopy {
    /// Its base offset.
    pub base_offset: Offset,
    /// The base offset of the next segment.
    pub next_offset: Offset,
    /// Its largest timestamp, or the time of its file if no record has one.
    pub largest_timestamp: Timestamp,
    /// Its batches.
    pub log: FilePart,
    /// Its offset index.
    pub offset_index: FilePart,
    /// Its time index.
    pub time_index: FilePart,
    /// Its transaction index, unless that is empty.
    pub transaction_index: Option<FilePart>,
    /// The producers at `next_offset`, as a snapshot file has them.
    pub producer_snapshot: Vec<u8>,
    /// All leader epochs that begin below `next_offset`.
    pub epochs: Vec<EpochEntry>,
}

/// The state of a log at the end of a remote segment.
#[derive(Debug, Clone)]
pub struct RemoteStart {
    /// The first offset of the log.
    pub log_start_offset: Offset,
    /// The offset behind the segment.
    pub next_offset: Offset,
    /// The leader epochs up to there.
    pub epochs: Vec<EpochEntry>,
    /// The producers there.
    pub producers: Vec<ProducerStateEntry>,
}

/// Segments on the disk that are not copied yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Waiting {
    /// Their number.
    pub segments: u32,
    /// Their size.
    pub bytes: u64,
}

impl Log {
    /// First offset that can be read from this disk.
    pub fn local_start_offset(&self) -> Offset {
        self.log_start_offset.max(self.first_segment_base_offset())
    }

    /// Whether some records are only in the remote store.
    pub fn has_remote_part(&self) -> bool {
        self.log_start_offset < self.first_segment_base_offset()
    }

    /// The offset behind the last copied segment, if one is known.
    pub fn copied_end_offset(&self) -> Option<Offset> {
        self.copied_end_offset
    }

    /// Notes that the store has all records of this disk below `end`, so that local retention may remove them.
    pub fn set_copied_end_offset(&mut self, end: Option<Offset>) {
        // ListOffsets goes on naming the last copy after retention has deleted it.
        let end = end.or_else(|| self.copied_end_offset.filter(|known| *known <= self.log_start_offset));
        let end = end.filter(|_| self.config.tiering.may_be_remote());
        self.copied_end_offset = end.map(|end| end.min(self.log_end_offset));
    }

    /// Suspends local retention, as long as the broker doubts that it can read the copies back.
    pub fn keep_copied_segments(&mut self, keeps: bool) {
        self.keeps_copied = keeps;
    }

    /// When a full volume has last removed segments that the local limits would have kept.
    pub fn last_eviction(&self) -> Option<Timestamp> {
        self.last_eviction
    }

    /// Whether a rolled segment waits for a flush before it can be copied. After a crash no roll asks for that.
    pub(super) fn copy_waits_for_flush(&self) -> bool {
        self.config.tiering.copying().is_some() && self.recovery_point < self.active_segment_base_offset()
    }

    /// `None` if records are remote, but it is unknown which.
    pub(super) fn first_uncopied_offset(&self) -> Option<Offset> {
        match self.copied_end_offset {
            Some(end) => Some(end.max(self.log_start_offset)),
            None => (!self.has_remote_part()).then_some(self.log_start_offset),
        }
    }

    /// The index of the first segment with records that are not copied.
    fn first_uncopied_segment(&self) -> usize {
        let offset = self.copied_end_offset.unwrap_or(Offset::NONE).max(self.local_start_offset());
        self.segments.floor(offset).unwrap_or(0)
    }

    /// The rolled segments that are not copied.
    pub fn waiting_for_copy(&self) -> Waiting {
        let segments = self.segments.as_slice();
        let rolled = &segments[self.first_uncopied_segment()..segments.len() - 1];
        let bytes = rolled.iter().map(|segment| u64::from(segment.size())).sum();
        Waiting { segments: rolled.len() as u32, bytes }
    }

    /// Bytes of the segments that are not copied, with the active one.
    pub fn uncopied_size(&self) -> u64 {
        self.waiting_for_copy().bytes + u64::from(self.segments.active().size())
    }

    /// Whether the next segment can be copied now.
    ///
    /// Its transactions must be decided, and all of it on stable storage: a power loss must not leave the store ahead of the log.
    pub fn is_copy_due(&mut self, now: Timestamp) -> Result<bool, StorageError> {
        self.check_usable()?;
        let index = self.first_uncopied_segment();
        let (Some(tier), Some(next)) =
            (self.config.tiering.copying().copied(), self.segments.base_offset_after(index))
        else {
            return Ok(false);
        };
        if next > self.last_stable_offset().min(self.recovery_point)
            || self.damaged_offsets().is_some_and(|damaged| damaged.start < next)
        {
            return Ok(false);
        }
        let behind = self.uncopied_size() - u64::from(self.segments.as_slice()[index].size());
        if next <= self.urgent_copy_end
            || tier.copy_lag_ms == Some(0)
            || tier.copy_lag_bytes.is_some_and(|lag| behind >= lag)
        {
            return Ok(true);
        }
        let Some(lag_ms) = tier.copy_lag_ms else { return Ok(false) };
        Ok(now.0.saturating_sub(self.time_of_segment(index, now)?.0) >= lag_ms)
    }

    /// The next segment to copy, if it is [due](Log::is_copy_due).
    pub fn segment_to_copy(&mut self, now: Timestamp) -> Result<Option<SegmentToCopy>, StorageError> {
        if !self.is_copy_due(now)? || self.has_wrong_age(self.first_uncopied_segment())? {
            return Ok(None);
        }
        let index = self.first_uncopied_segment();
        let next_offset = self.segments.as_slice()[index + 1].base_offset();
        let producer_snapshot = self.producer_snapshot_at(next_offset)?;
        let epochs = self.epochs_below(next_offset);
        let describe = |segment: &Segment| {
            // A damaged index is rebuilt now. In the store it would stay so.
            segment.offset_index().sanity_check()?;
            segment.time_index().sanity_check()?;
            segment.transaction_index().sanity_check()?;
            let aborted = segment.transaction_index().all()?.len() as u32;
            Ok(SegmentToCopy {
                base_offset: segment.base_offset(),
                next_offset,
                largest_timestamp: segment.largest_timestamp()?,
                log: part(segment.log_place(), segment.size())?,
                offset_index: part(segment.offset_index().place(), segment.offset_index().len()? * 8)?,
                time_index: part(segment.time_index().place(), segment.time_index().len()? * 12)?,
                transaction_index: match aborted {
                    0 => None,
                    _ => Some(part(segment.transaction_index().place(), aborted * 34)?),
                },
                producer_snapshot: producer_snapshot.clone(),
                epochs: epochs.clone(),
            })
        };
        self.query_segment_and_release(index, describe).map(Some)
    }

    fn epochs_below(&self, offset: Offset) -> Vec<EpochEntry> {
        self.leader_epochs.entries().iter().copied().take_while(|entry| entry.start_offset < offset).collect()
    }

    /// The state at the first segment on this disk, for a copy in another log directory.
    pub(crate) fn start_behind_remote_part(&self) -> Result<RemoteStart, StorageError> {
        let next_offset = self.first_segment_base_offset();
        let snapshot = self.producer_snapshot_at(next_offset)?;
        Ok(RemoteStart {
            log_start_offset: self.log_start_offset,
            next_offset,
            epochs: self.epochs_below(next_offset),
            producers: decode_snapshot(Path::new(""), &snapshot).map_err(SnapshotError::from)?,
        })
    }

    /// Removes all records, and continues behind a remote segment. See [`Log::truncate_to`] for the recovery point.
    pub fn start_behind_remote(&mut self, start: &RemoteStart, now: Timestamp) -> Result<(), StorageError> {
        self.check_usable()?;
        let first_epoch = start.epochs.first().map_or(start.next_offset, |entry| entry.start_offset);
        let log_start_offset = start.log_start_offset.max(first_epoch).min(start.next_offset);
        let started = self.restart_at(start.next_offset, log_start_offset, Some(start), now);
        self.poison_on_failure(started)
    }
}

fn part(place: &Place, len: u32) -> Result<FilePart, SegmentError> {
    Ok(FilePart { file: place.open(OpenMode::Read)?, len })
}
