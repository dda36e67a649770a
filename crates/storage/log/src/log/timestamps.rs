//! Searches by time, for ListOffsets.

use ottla_record::{LeaderEpoch, Offset, Timestamp};

use super::error::StorageError;
use super::options::TimestampQuery;
use super::{Log, LogHandle, lock};
use crate::error::SegmentError;
use crate::index::{TimeIndex, TimestampOffset};
use crate::offsets::TimestampAndOffset;
use crate::place::Place;
use crate::segment::Segment;

/// Reads the largest timestamps of segments that a search needs and that were not read since the log was opened. There
/// may be hundreds, and [`Log::offset_for_timestamp`] would read them while the log is locked; this function does not
/// hold the lock.
///
/// Segments that cannot be read, or have changed meanwhile, are left to the search itself.
pub fn read_segment_times(handle: &LogHandle, query: TimestampQuery) {
    let wanted = match query {
        TimestampQuery::At(timestamp) => timestamp,
        TimestampQuery::MaxTimestamp => Timestamp(i64::MAX),
        _ => return,
    };
    let (version, unread) = {
        let log = lock(handle);
        (log.segments_version(), log.unread_time_indexes(wanted))
    };
    let mut read = Vec::with_capacity(unread.len());
    for place in unread {
        let base_offset = place.name().offset;
        let Ok(max) = TimeIndex::read_last_entry(place) else { continue };
        read.push((base_offset, max));
        if max.timestamp >= wanted {
            break;
        }
    }
    if !read.is_empty() {
        lock(handle).note_segment_times(version, &read);
    }
}

impl Log {
    /// The time indexes of inactive segments whose largest timestamp is unknown, up to the first segment that is known
    /// to reach `wanted`.
    fn unread_time_indexes(&self, wanted: Timestamp) -> Vec<Place> {
        let segments = self.segments.as_slice();
        let reaches =
            |segment: &Segment| segment.known_max_timestamp().is_some_and(|max| max.timestamp >= wanted);
        let asked = segments[..segments.len() - 1].iter().take_while(|segment| !reaches(segment));
        let unread = asked.filter(|segment| segment.known_max_timestamp().is_none());
        unread.map(|segment| segment.time_index().place().clone()).collect()
    }

    /// Stores the largest timestamps of the segments with these base offsets, unless the log's segments have changed
    /// since `version`.
    fn note_segment_times(&self, version: u64, read: &[(Offset, TimestampOffset)]) {
        if !self.segments_unchanged_since(version) {
            return;
        }
        for (base_offset, max) in read {
            if let Some(index) = self.segment_index(*base_offset) {
                self.segments.as_slice()[index].note_max_timestamp(*max);
            }
        }
    }

    /// The offset that a search by time finds; `None` if no record matches.
    ///
    /// Reads one segment after another. If the log is shared, call [`read_segment_times`] first.
    pub fn offset_for_timestamp(
        &mut self,
        query: TimestampQuery,
    ) -> Result<Option<TimestampAndOffset>, StorageError> {
        self.check_usable()?;
        let is_tiered = self.config.tiering.may_be_remote();
        Ok(match query {
            TimestampQuery::EarliestLocal if is_tiered => Some(self.with_epoch(self.local_start_offset())),
            TimestampQuery::LatestTiered if is_tiered && let Some(end) = self.copied_end_offset => {
                Some(self.with_epoch(Offset(end.0 - 1)))
            }
            TimestampQuery::EarliestPendingUpload
                if is_tiered && let Some(pending) = self.first_uncopied_offset() =>
            {
                Some(self.with_epoch(pending))
            }
            TimestampQuery::Earliest | TimestampQuery::EarliestLocal => {
                let earliest = self.leader_epochs.earliest_entry();
                let known = earliest.filter(|entry| entry.start_offset <= self.log_start_offset);
                Some(bound(self.log_start_offset, known.map(|entry| entry.epoch)))
            }
            TimestampQuery::Latest => Some(bound(self.log_end_offset, self.latest_epoch())),
            // Nothing is known to be copied; Kafka then returns -1 for offset and epoch.
            TimestampQuery::LatestTiered | TimestampQuery::EarliestPendingUpload => {
                Some(bound(Offset::NONE, Some(LeaderEpoch::NONE)))
            }
            TimestampQuery::MaxTimestamp => self.offset_of_max_timestamp()?,
            TimestampQuery::At(timestamp) => self.first_at_or_after(timestamp)?,
        })
    }

    fn with_epoch(&self, offset: Offset) -> TimestampAndOffset {
        bound(offset, self.leader_epochs.epoch_for_offset(offset))
    }

    fn first_at_or_after(
        &mut self,
        timestamp: Timestamp,
    ) -> Result<Option<TimestampAndOffset>, StorageError> {
        let log_start_offset = self.log_start_offset;
        for index in 0..self.segments.as_slice().len() {
            // An empty segment, left by a crash, would count with the time of its file, but has no matching record.
            let is_empty = self.segments.as_slice()[index].size() == 0;
            if is_empty || self.query_segment_and_release(index, Segment::largest_timestamp)? < timestamp {
                continue;
            }
            // The matching record may be below the log start offset. As in Kafka, later segments are not searched then.
            let find = |segment: &Segment| segment.find_offset_by_timestamp(timestamp, log_start_offset);
            let found = self.query_segment_and_release(index, find)?;
            // A batch without records keeps its timestamp, so the segment may have no matching record at all.
            let anywhere =
                |segment: &Segment| segment.find_offset_by_timestamp(timestamp, segment.base_offset());
            if found.is_some() || self.query_segment_and_release(index, anywhere)?.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    fn offset_of_max_timestamp(&mut self) -> Result<Option<TimestampAndOffset>, StorageError> {
        match self.record_with_largest(Segment::max_timestamp_and_offset)? {
            Some(found) => Ok(Some(found)),
            // The largest timestamp may be that of a batch without records.
            None => self.record_with_largest(Segment::max_timestamp_of_records),
        }
    }

    fn record_with_largest(
        &mut self,
        max_of: fn(&Segment) -> Result<TimestampOffset, SegmentError>,
    ) -> Result<Option<TimestampAndOffset>, StorageError> {
        let mut best: Option<(usize, TimestampOffset)> = None;
        for index in 0..self.segments.as_slice().len() {
            let max = self.query_segment_and_release(index, max_of)?;
            if best.is_none_or(|(_, best)| max.timestamp > best.timestamp) {
                best = Some((index, max));
            }
        }
        let Some((index, max)) = best.filter(|(_, max)| max.timestamp.is_some()) else { return Ok(None) };
        let locate = |segment: &Segment| segment.translate_offset(max.offset);
        let Some(batch) = self.query_segment_and_release(index, locate)? else { return Ok(None) };
        let find = |segment: &Segment| segment.find_offset_by_timestamp(max.timestamp, batch.base_offset);
        self.query_segment_and_release(index, find)
    }
}

/// A bound of the log, which has no timestamp.
fn bound(offset: Offset, leader_epoch: Option<LeaderEpoch>) -> TimestampAndOffset {
    TimestampAndOffset { timestamp: Timestamp::NONE, offset, leader_epoch }
}
