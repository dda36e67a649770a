//! Rebuilding the producers' state from its newest snapshot and the records after it.

use ottla_record::{Decompressor, Offset, Timestamp};

use super::super::Log;
use super::super::checkpoint::Checkpoint;
use super::super::error::StorageError;
use crate::error::SegmentError;

use crate::producer_state::ProducerStateManager;
use crate::segment::{MARKER_BYTES_MAX, ScanEnd, Segment};

/// Brings the producers' state to an offset.
#[derive(Debug, Clone, Copy)]
pub(super) struct Replay {
    /// Base offset of the first segment, or the start of a tiered log if that is lower. Records below the log start offset count as long as they exist, so that the
    /// state does not depend on when the log start moved.
    pub(super) first_offset: Offset,
    /// Offset after the last record to replay.
    pub(super) end_offset: Offset,
    /// Whether to write snapshots: at the end offset, and at the base offsets of the last two segments, so that the
    /// next truncation reads little.
    pub(super) takes_snapshots: bool,
    pub(super) now: Timestamp,
}

impl Replay {
    pub(super) fn run(
        &self,
        producers: &mut ProducerStateManager,
        segments: &[Segment],
    ) -> Result<(), StorageError> {
        self.run_from(None, producers, segments).map(drop)
    }

    /// Begins at the checkpoint if that is in the last segment and newer than the snapshots. Returns the base offsets of the
    /// segments in which it has met corrupt batches.
    fn run_from(
        &self,
        checkpoint: Option<Checkpoint>,
        producers: &mut ProducerStateManager,
        segments: &[Segment],
    ) -> Result<Vec<Offset>, StorageError> {
        // If there are no producers up to the end offset, a truncation after it cannot restore any.
        let has_none = producers.is_empty() && producers.map_end_offset() >= self.end_offset;
        producers.truncate_and_reload(self.first_offset, self.end_offset, self.now)?;
        if let Some(Checkpoint { prefix, producers: image, .. }) = checkpoint
            && segments.last().is_some_and(|last| last.base_offset() == prefix.base_offset)
            && producers.map_end_offset() < prefix.end_offset
            && prefix.end_offset <= self.end_offset
            && !has_none
        {
            producers.restore(image, prefix.end_offset);
        }

        let mut corrupt = Vec::new();
        if !has_none && producers.map_end_offset() < self.end_offset {
            corrupt = self.replay_records(producers, segments)?;
        }
        producers.update_map_end_offset(self.end_offset);
        self.take_snapshot(producers)?;
        Ok(corrupt)
    }

    fn replay_records(
        &self,
        producers: &mut ProducerStateManager,
        segments: &[Segment],
    ) -> Result<Vec<Offset>, StorageError> {
        let mut corrupt = Vec::new();
        let mut decompressor = Decompressor::with_limit(MARKER_BYTES_MAX);
        let loaded_to = producers.map_end_offset();
        let holding =
            segments.partition_point(|segment| segment.base_offset() <= loaded_to).saturating_sub(1);
        for (index, segment) in segments.iter().enumerate().skip(holding) {
            let start = segment.base_offset().max(producers.map_end_offset());
            if start >= self.end_offset {
                break;
            }
            producers.update_map_end_offset(start);
            if index + 2 >= segments.len() && start == segment.base_offset() {
                self.take_snapshot(producers)?;
            }
            let reopened = (index + 1 < segments.len()).then(|| segment.reopened());
            if !self.replay_segment(producers, reopened.as_ref().unwrap_or(segment), &mut decompressor)? {
                corrupt.push(segment.base_offset());
            }
        }
        Ok(corrupt)
    }

    /// Returns whether the batches were intact.
    fn replay_segment(
        &self,
        producers: &mut ProducerStateManager,
        segment: &Segment,
        decompressor: &mut Decompressor,
    ) -> Result<bool, StorageError> {
        let Some(first) = segment.translate_offset(producers.map_end_offset())? else { return Ok(true) };

        let mut is_intact = true;
        let mut scanner = segment.scan(first.position);
        while let Some(scanned) = scanner.next()? {
            if scanned.header.base_offset >= self.end_offset {
                break;
            }
            is_intact &= scanned.batch.as_ref().is_none_or(|batch| batch.verify().is_ok());

            let completed = producers.replay(&scanned.header, scanned.batch.as_ref(), decompressor);
            if let Some(completed) = completed {
                producers.complete_transaction(&completed);
            }
        }
        Ok(is_intact && matches!(scanner.into_end(), ScanEnd::Clean))
    }

    fn take_snapshot(&self, producers: &mut ProducerStateManager) -> Result<(), StorageError> {
        if self.takes_snapshots {
            producers.take_snapshot()?;
        }
        Ok(())
    }
}

impl Log {
    /// Brings the producers' state in line with a truncated log.
    pub(in super::super) fn rebuild_producers(
        &mut self,
        checkpoint: Option<Checkpoint>,
        now: Timestamp,
    ) -> Result<(), StorageError> {
        let (first_offset, end_offset) = (self.first_known_offset(), self.log_end_offset);
        let replay = Replay { first_offset, end_offset, takes_snapshots: true, now };
        match replay.run_from(checkpoint, &mut self.producers, self.segments.as_slice()) {
            // The repair of the segment rebuilds the state.
            Err(StorageError::Segment(SegmentError::Batch(error))) => {
                self.suspect_file(&error.path);
                self.producers.update_map_end_offset(end_offset);
            }
            replayed => replayed?.into_iter().for_each(|base_offset| self.suspect(base_offset)),
        }

        // A transaction whose marker is damaged now seems to be open.
        self.damage.lacks_aborts |= self.damage.needs_repair();
        Ok(())
    }
}
