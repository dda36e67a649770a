//! High watermark, last stable offset and log start offset.

use ottla_record::Offset;

use super::Log;
use super::error::{IncrementError, LogStartOffsetError, StorageError};
use crate::offsets::{LogOffsetMetadata, SegmentPosition};

impl Log {
    /// Offset below which all records are replicated.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark.offset
    }

    /// Offset below which all records are replicated and all transactions are decided.
    pub fn last_stable_offset(&self) -> Offset {
        match self.first_unstable_offset {
            Some(unstable) => unstable.offset.min(self.high_watermark.offset),
            None => self.high_watermark.offset,
        }
    }

    /// First offset of the oldest transaction that is open or whose marker is not replicated.
    pub fn first_unstable_offset(&self) -> Option<Offset> {
        self.first_unstable_offset.map(|unstable| unstable.offset)
    }

    /// Limit of the high watermark if there are no other replicas: the log end offset, or, while `flush.messages`
    /// records are unflushed, the durable point.
    pub fn high_watermark_max(&self) -> LogOffsetMetadata {
        match self.reached_flush_messages() {
            true => LogOffsetMetadata::offset_only(self.durable_point()),
            false => self.log_end_offset_metadata(),
        }
    }

    /// Sets the high watermark within the bounds of the log; it may decrease. Returns its new value.
    pub fn update_high_watermark(&mut self, high_watermark: LogOffsetMetadata) -> Offset {
        let bounded = if high_watermark.offset < self.local_start_offset() {
            LogOffsetMetadata::offset_only(self.local_start_offset())
        } else if high_watermark.offset >= self.log_end_offset {
            self.log_end_offset_metadata()
        } else {
            high_watermark
        };
        self.set_high_watermark(bounded);
        bounded.offset
    }

    /// Raises the high watermark, as a leader does. Returns the previous one if it moved.
    ///
    /// The same offset in a newer segment counts as a move: it shows a fetch that the older segment is complete.
    ///
    /// # Panics
    ///
    /// If it is above the log end offset.
    pub fn maybe_increment_high_watermark(&mut self, new: LogOffsetMetadata) -> Option<LogOffsetMetadata> {
        let log_end_offset = self.log_end_offset;
        assert!(new.offset <= log_end_offset, "high watermark {new:?} above log end offset {log_end_offset}");
        // Looking up the old position reads the index, so do it only if the offsets leave the answer open.
        let old = match new.offset == self.high_watermark.offset && new.position.is_some() {
            true => self.high_watermark_metadata(),
            false => self.high_watermark,
        };
        if old.offset < new.offset || (old.offset == new.offset && is_on_older_segment(&old, &new)) {
            self.set_high_watermark(new);
            Some(old)
        } else {
            None
        }
    }

    /// The high watermark with its position.
    pub fn high_watermark_metadata(&mut self) -> LogOffsetMetadata {
        if self.high_watermark.position.is_none() {
            self.high_watermark = self.with_position(self.high_watermark.offset);
        }
        self.high_watermark
    }

    /// The last stable offset with its position.
    pub fn last_stable_offset_metadata(&mut self) -> LogOffsetMetadata {
        match &mut self.first_unstable_offset {
            Some(unstable) if unstable.offset < self.high_watermark.offset => {
                let offset = unstable.offset;
                if unstable.position.is_none() {
                    self.first_unstable_offset = Some(self.with_position(offset));
                }
                self.first_unstable_offset.expect("set above")
            }
            _ => self.high_watermark_metadata(),
        }
    }

    /// Raises the log start offset, for DeleteRecords or retention. Returns whether it moved.
    ///
    /// The next retention check deletes the segments below it. The next checkpoint of the log directory makes the new
    /// start durable.
    pub fn maybe_increment_log_start_offset(&mut self, new: Offset) -> Result<bool, IncrementError> {
        self.check_usable().map_err(StorageError::from)?;
        let high_watermark = self.high_watermark.offset;
        if new > high_watermark {
            return Err(LogStartOffsetError { requested: new, high_watermark }.into());
        }
        Ok(self.raise_log_start_offset(new))
    }

    /// Raises the log start offset. Returns whether it moved.
    pub(super) fn raise_log_start_offset(&mut self, new: Offset) -> bool {
        if new <= self.log_start_offset {
            return false;
        }
        self.log_start_offset = new;
        self.leader_epochs.truncate_from_start(new);
        self.producers.on_log_start_offset_incremented(new);
        self.update_first_unstable_offset();
        true
    }

    pub(super) fn set_high_watermark(&mut self, new: LogOffsetMetadata) {
        if new.offset < self.high_watermark.offset {
            let (partition, from, to) = (&self.partition, self.high_watermark.offset, new.offset);
            tracing::warn!(%partition, %from, %to, "the high watermark is moving backward");
        }
        self.high_watermark = new;
        self.producers.on_high_watermark_updated(new.offset);
        self.update_first_unstable_offset();
    }

    /// Lowers the high watermark to the log end offset if it is above, and updates its position if it is equal.
    pub(super) fn follow_log_end_with_high_watermark(&mut self) {
        if self.high_watermark.offset >= self.log_end_offset {
            self.set_high_watermark(self.log_end_offset_metadata());
        }
    }

    pub(super) fn update_first_unstable_offset(&mut self) {
        let unstable = self.producers.first_unstable_offset();
        self.first_unstable_offset = match unstable {
            Some(unstable) if unstable.offset < self.log_start_offset => {
                Some(LogOffsetMetadata::offset_only(self.log_start_offset))
            }
            unstable => unstable,
        };
    }

    /// The offset with its position, or without one if the offset is outside the log or its segment cannot be read.
    pub(super) fn with_position(&mut self, offset: Offset) -> LogOffsetMetadata {
        if offset == self.log_end_offset {
            return self.log_end_offset_metadata();
        }
        let Some(floor) = self.segments.floor(offset) else { return LogOffsetMetadata::offset_only(offset) };
        for index in floor..self.segment_count() {
            let segment = &self.segments.as_slice()[index];
            let segment_base_offset = segment.base_offset();
            let found = segment.translate_offset(offset);
            self.close_index_files(index);

            match found {
                Ok(Some(found)) => {
                    let position = SegmentPosition { segment_base_offset, position: found.position };
                    return LogOffsetMetadata { offset, position: Some(position) };
                }
                Ok(None) => {}
                Err(error) => {
                    tracing::warn!(partition = %self.partition, %offset, %error, "cannot look up an offset");
                    if error.is_damage() {
                        self.suspect(segment_base_offset);
                    }
                    break;
                }
            }
        }
        LogOffsetMetadata::offset_only(offset)
    }
}

fn is_on_older_segment(one: &LogOffsetMetadata, other: &LogOffsetMetadata) -> bool {
    match (one.position, other.position) {
        (Some(one), Some(other)) => one.segment_base_offset < other.segment_base_offset,
        _ => false,
    }
}
