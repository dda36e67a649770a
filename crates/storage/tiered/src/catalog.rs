//! The remote segments of all partitions, built from the records of the metadata topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_record::{Batches, Decompressor, Offset, Timestamp};
use ottla_wire::Uuid;
use ottla_wire::remote::RemoteLogRecord;

use crate::segment::{PartitionId, RemoteSegment, SegmentState};

/// Limit for the decompressed records of a batch of the metadata topic.
const BATCH_BYTES_MAX: usize = 64 << 20;

/// The remote segments of one partition, in all states but the last. They may overlap, and come from logs that have diverged.
#[derive(Debug, Clone, Default)]
pub struct Segments {
    by_end: BTreeMap<(Offset, Uuid), Arc<RemoteSegment>>,
    ends: BTreeMap<Uuid, Offset>,
    deleted_end: Option<Offset>,
    /// The sizes of the segments in each state.
    bytes: [u64; 4],
    counts: [usize; 4],
    held: usize,
}

impl Segments {
    /// The segment with this id.
    pub fn get(&self, id: Uuid) -> Option<&Arc<RemoteSegment>> {
        self.by_end.get(&(*self.ends.get(&id)?, id))
    }

    /// All of them, by end offset.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        self.by_end.values()
    }

    /// The finished copies that end at or above an offset, by end offset.
    pub fn finished_from(&self, offset: Offset) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        let later =
            self.by_end.range((offset, Uuid::from_halves(1 << 63, 1 << 63))..).map(|(_, segment)| segment);
        later.filter(|segment| segment.state == SegmentState::CopyFinished)
    }

    /// The offset behind the records whose last copy a leader has deleted. Only below it are segments missing on purpose.
    pub fn deleted_end(&self) -> Option<Offset> {
        self.deleted_end
    }

    /// Called before the deletion of a segment begins.
    fn note_deletion(&mut self, deleted: &RemoteSegment) {
        /// So many overlapping copies are searched for one that replaces it, as after an erasure.
        const OVERLAPS_MAX: usize = 64;
        let replaces = |other: &Arc<RemoteSegment>| {
            other.id != deleted.id
                && other.start_offset <= deleted.start_offset
                && other.epochs.iter().any(|entry| Some(entry.epoch) == deleted.last_epoch())
        };
        if self.get(deleted.id).is_some_and(|known| known.state == SegmentState::CopyFinished)
            && !self.finished_from(deleted.end_offset).take(OVERLAPS_MAX).any(replaces)
        {
            self.deleted_end = self.deleted_end.max(Some(deleted.next_offset()));
        }
    }

    /// The number of segments in a state.
    pub fn count(&self, state: SegmentState) -> usize {
        self.counts[state as usize]
    }

    /// The size of the segments in a state.
    pub fn bytes(&self, state: SegmentState) -> u64 {
        self.bytes[state as usize]
    }

    /// Whether a [recovery](crate::recovery) holds any of them.
    pub fn has_held(&self) -> bool {
        self.held > 0
    }

    /// Their number.
    pub fn len(&self) -> usize {
        self.by_end.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.by_end.is_empty()
    }

    fn set(&mut self, segment: RemoteSegment) {
        if let Some(old) =
            self.ends.remove(&segment.id).and_then(|end| self.by_end.remove(&(end, segment.id)))
        {
            self.bytes[old.state as usize] -= u64::from(old.size);
            self.counts[old.state as usize] -= 1;
            self.held -= usize::from(old.held_from().is_some());
        }
        if segment.state != SegmentState::DeleteFinished {
            self.bytes[segment.state as usize] += u64::from(segment.size);
            self.counts[segment.state as usize] += 1;
            self.held += usize::from(segment.held_from().is_some());
            self.ends.insert(segment.id, segment.end_offset);
            self.by_end.insert((segment.end_offset, segment.id), Arc::new(segment));
        }
    }
}

/// The remote segments of all partitions.
#[derive(Debug, Clone, Default)]
pub struct Catalog {
    partitions: BTreeMap<PartitionId, Arc<Segments>>,
}

impl Catalog {
    /// The segments of a partition at this moment.
    pub fn segments(&self, partition: PartitionId) -> Arc<Segments> {
        self.partitions.get(&partition).cloned().unwrap_or_default()
    }

    /// The partitions that have segments, also those of deleted topics.
    pub fn partitions(&self) -> impl Iterator<Item = (PartitionId, &Arc<Segments>)> {
        self.partitions
            .iter()
            .filter(|(_, segments)| !segments.is_empty())
            .map(|(id, segments)| (*id, segments))
    }

    /// Applies a record. One that does not fit the state of its segment is dropped, as Kafka drops it.
    pub fn apply(&mut self, record: &RemoteLogRecord) {
        let changed = match record {
            RemoteLogRecord::RemoteLogSegmentMetadata(record) => RemoteSegment::of(record).filter(|added| {
                let known = self
                    .find(added.partition, added.id)
                    .map_or(SegmentState::CopyStarted, |known| known.state);
                added.state == SegmentState::CopyStarted && known.may_become(added.state)
            }),
            RemoteLogRecord::RemoteLogSegmentMetadataUpdate(record) => {
                let of = &record.remote_log_segment_id.topic_id_partition;
                let known = self
                    .find(PartitionId { topic: of.id, index: of.partition }, record.remote_log_segment_id.id);
                let change = known.zip(SegmentState::of(record.remote_log_segment_state));
                change.filter(|(known, state)| known.state.may_become(*state)).map(|(known, state)| {
                    RemoteSegment {
                        state,
                        broker: record.broker_id,
                        changed: Timestamp(record.event_timestamp_ms),
                        custom_metadata: record.custom_metadata.as_deref().map(Bytes::copy_from_slice),
                        ..known.clone()
                    }
                })
            }
            // Kafka writes neither. Segments of deleted topics are found by the ids of their topics.
            RemoteLogRecord::RemotePartitionDeleteMetadata(_)
            | RemoteLogRecord::RemoteLogSegmentMetadataSnapshot(_) => None,
        };
        let Some(segment) = changed else { return };
        let partition = segment.partition;
        let segments = Arc::make_mut(self.partitions.entry(partition).or_default());
        if segment.state == SegmentState::DeleteStarted {
            segments.note_deletion(&segment);
        }
        segments.set(segment);
        if segments.is_empty() && segments.deleted_end.is_none() {
            self.partitions.remove(&partition);
        }
    }

    /// Applies the records from `position` on in batches of the metadata topic, and moves `position` behind them.
    ///
    /// # Errors
    ///
    /// If a batch or record cannot be read. `position` stays there: without that record, a segment could be taken for deleted.
    pub fn apply_batches(&mut self, batches: &[u8], position: &mut Offset) -> Result<(), String> {
        let mut decompressor = Decompressor::with_limit(BATCH_BYTES_MAX);
        for batch in
            Batches::new(batches).take_while(|batch| !batch.as_ref().is_err_and(|error| error.is_truncated()))
        {
            let batch = batch.map_err(|error| error.to_string())?;
            batch.verify().map_err(|error| error.to_string())?;
            if !batch.attributes.is_control() {
                for record in batch.records(&mut decompressor).map_err(|error| error.to_string())? {
                    let record = record.map_err(|error| error.to_string())?;
                    if let Some(value) = record.value.filter(|_| record.offset >= *position) {
                        *position = record.offset;
                        let decoded = RemoteLogRecord::decode(Bytes::copy_from_slice(value));
                        self.apply(&decoded.map_err(|error| error.to_string())?.0);
                    }
                }
            }
            *position = batch.next_offset().max(*position);
        }
        Ok(())
    }

    fn find(&self, partition: PartitionId, id: Uuid) -> Option<&RemoteSegment> {
        self.partitions.get(&partition)?.get(id).map(|segment| &**segment)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use SegmentState::{CopyFinished, CopyStarted, DeleteFinished, DeleteStarted};

    use super::*;
    use crate::segment::tests::{PARTITION, segment};

    pub(crate) fn finished(segments: &[RemoteSegment]) -> Arc<Segments> {
        let mut catalog = Catalog::default();
        for segment in segments {
            catalog.apply(&segment.first_record());
            catalog.apply(&segment.update(CopyFinished, 1, Timestamp(0)));
        }
        catalog.segments(PARTITION)
    }

    fn state_after(states: &[SegmentState]) -> Option<SegmentState> {
        let (mut catalog, segment) = (Catalog::default(), segment(1, &[(0, 0)], 9));
        for state in states {
            catalog.apply(&match state {
                CopyStarted => segment.first_record(),
                state => segment.update(*state, 1, Timestamp(0)),
            });
        }
        catalog.segments(PARTITION).get(segment.id).map(|segment| segment.state)
    }

    #[test]
    fn records_that_lost_a_race_are_dropped() {
        assert_eq!(state_after(&[CopyStarted, CopyFinished, CopyStarted]), Some(CopyFinished));
        assert_eq!(state_after(&[CopyStarted, DeleteStarted, CopyFinished]), Some(DeleteStarted));
        assert_eq!(state_after(&[CopyStarted, CopyFinished, DeleteFinished]), Some(CopyFinished));
        assert_eq!(state_after(&[CopyStarted, DeleteStarted, DeleteFinished, CopyFinished]), None);
        assert_eq!(state_after(&[CopyFinished]), None);
    }

    #[test]
    fn segment_with_negative_id_is_found_by_its_end() {
        let last = RemoteSegment { id: Uuid::from_halves(u64::MAX, 0), ..segment(0, &[(0, 0)], 9) };
        let segments = finished(&[last, segment(2, &[(0, 10)], 19)]);
        assert_eq!(segments.finished_from(Offset(9)).count(), 2);
        assert_eq!(
            (segments.count(CopyFinished), segments.bytes(CopyFinished), segments.bytes(CopyStarted)),
            (2, 2000, 0)
        );
    }

    #[test]
    fn only_the_deletion_of_the_last_copy_explains_a_gap() {
        let (mut catalog, copies) = (Catalog::default(), [1, 2].map(|id| segment(id, &[(0, 0)], 9)));
        for copy in &copies {
            catalog.apply(&copy.first_record());
            catalog.apply(&copy.update(CopyFinished, 1, Timestamp(0)));
        }
        let ends = copies.map(|copy| {
            catalog.apply(&copy.update(DeleteStarted, 1, Timestamp(0)));
            catalog.apply(&copy.update(DeleteFinished, 1, Timestamp(0)));
            catalog.segments(PARTITION).deleted_end()
        });
        assert_eq!((ends, catalog.partitions().count()), ([None, Some(Offset(10))], 0));
    }
}
