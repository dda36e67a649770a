//! The store and the metadata topic. Each change is checked against the other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ottla_record::{BatchBuilder, BatchSettings, Compressor, NewRecord, Offset, Timestamp};
use ottla_tiered::{Catalog, Format, Layout, PartitionId, RemoteSegment, SegmentState, TierError};
use ottla_wire::Uuid;
use ottla_wire::remote::RemoteLogRecord;

use super::RemoteStats;
use super::world::text;

#[derive(Debug)]
pub(super) struct Store {
    pub(super) layout: Layout,
    pub(super) objects: BTreeMap<String, Bytes>,
    /// The metadata topic, a record in each batch.
    pub(super) batches: Vec<Vec<u8>>,
    /// What a reader without lag knows.
    pub(super) catalog: Catalog,
    /// The segment for each key without its suffix.
    owners: BTreeMap<String, (PartitionId, Uuid)>,
    /// Segments whose deletion has begun before their copy was finished.
    abandoned: BTreeSet<Uuid>,
    /// Objects that were written after that.
    late: BTreeSet<String>,
}

/// The segment that a record is about.
pub(super) fn subject(record: &RemoteLogRecord) -> Option<(Uuid, SegmentState)> {
    match record {
        RemoteLogRecord::RemoteLogSegmentMetadata(added) => {
            Some((added.remote_log_segment_id.id, SegmentState::CopyStarted))
        }
        RemoteLogRecord::RemoteLogSegmentMetadataUpdate(update) => {
            Some((update.remote_log_segment_id.id, SegmentState::of(update.remote_log_segment_state)?))
        }
        _ => None,
    }
}

impl Store {
    pub(super) fn new(layout: Layout) -> Self {
        Self {
            layout,
            objects: BTreeMap::new(),
            batches: Vec::new(),
            catalog: Catalog::default(),
            owners: BTreeMap::new(),
            abandoned: BTreeSet::new(),
            late: BTreeSet::new(),
        }
    }

    pub(super) fn segment(&self, partition: PartitionId, id: Uuid) -> Option<Arc<RemoteSegment>> {
        self.catalog.segments(partition).get(id).cloned()
    }

    fn owner(&self, key: &str) -> Result<(PartitionId, Uuid), String> {
        let stem = &key[..key.rfind('.').map_or(0, |dot| dot + 1)];
        self.owners.get(stem).copied().ok_or_else(|| format!("{key} has never had a record"))
    }

    fn state_of(&self, key: &str) -> Result<Option<SegmentState>, String> {
        let (partition, id) = self.owner(key)?;
        Ok(self.segment(partition, id).map(|segment| segment.state))
    }

    pub(super) fn is_orphan(&self, key: &str) -> bool {
        !matches!(self.state_of(key), Ok(Some(_)))
    }

    pub(super) fn is_late(&self, key: &str) -> bool {
        self.late.contains(key)
    }

    pub(super) fn get(&self, key: &str) -> Result<Bytes, TierError> {
        self.objects.get(key).cloned().ok_or_else(|| TierError::Missing(format!("{key} does not exist")))
    }

    /// Returns whether the object is late.
    pub(super) fn put(&mut self, key: &str, bytes: Bytes) -> Result<bool, String> {
        let (state, is_late) = (self.state_of(key)?, self.abandoned.contains(&self.owner(key)?.1));
        if state != Some(SegmentState::CopyStarted) && !is_late {
            return Err(format!("{key} is written in the state {state:?}"));
        }
        self.objects.insert(key.to_owned(), bytes);
        self.late.extend(is_late.then(|| key.to_owned()));
        Ok(is_late)
    }

    pub(super) fn delete(&mut self, key: &str) -> Result<(), String> {
        if self.objects.remove(key).is_some() && self.state_of(key)? == Some(SegmentState::CopyFinished) {
            return Err(format!("{key} is deleted, but its copy counts"));
        }
        Ok(())
    }

    pub(super) fn append(
        &mut self,
        partition: PartitionId,
        record: &RemoteLogRecord,
        stats: &mut RemoteStats,
    ) -> Result<(), String> {
        let (id, _) = subject(record).ok_or("a record is about no segment")?;
        let before = self.segment(partition, id);
        self.catalog.apply(record);
        self.batches.push(batch_of(record, Offset(self.batches.len() as i64))?);
        match (before, self.segment(partition, id)) {
            (None, Some(added)) => drop(self.owners.insert(self.layout.key(&added, ""), (partition, id))),
            (Some(before), Some(after)) if before.state == SegmentState::CopyStarted => match after.state {
                SegmentState::CopyFinished => {
                    stats.copies += 1;
                    self.check_whole(&after)?;
                }
                SegmentState::DeleteStarted => drop(self.abandoned.insert(id)),
                SegmentState::CopyStarted | SegmentState::DeleteFinished => {}
            },
            (Some(deleted), None) => {
                stats.deletions += 1;
                let is_left = |key: &String| self.objects.contains_key(key) && !self.late.contains(key);
                if let Some(key) = self.layout.keys(&deleted).into_iter().find(is_left) {
                    return Err(format!("{key} has lost its record"));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn check_whole(&self, segment: &RemoteSegment) -> Result<(), String> {
        let is_optional = |key: &str| {
            self.layout.format == Format::KafkaTests && segment.has_no_aborts && key.ends_with(".txnindex")
        };
        match self
            .layout
            .keys(segment)
            .into_iter()
            .find(|key| !self.objects.contains_key(key) && !is_optional(key))
        {
            Some(key) => Err(format!("a finished copy lacks {key}")),
            None => Ok(()),
        }
    }

    /// Checks that there is nothing but the finished copies of this partition.
    pub(super) fn check_tidy(&self, partition: PartitionId) -> Result<(), String> {
        for segment in self.catalog.partitions().flat_map(|(_, segments)| segments.iter()) {
            if segment.partition != partition || segment.state != SegmentState::CopyFinished {
                return Err(format!("this is left: {segment:?}"));
            }
            self.check_whole(segment)?;
        }
        let orphan = self.objects.keys().find(|key| self.is_orphan(key) && !self.late.contains(*key));
        orphan.map_or(Ok(()), |key| Err(format!("{key} has no record")))
    }
}

fn batch_of(record: &RemoteLogRecord, base_offset: Offset) -> Result<Vec<u8>, String> {
    let (mut value, mut builder) =
        (BytesMut::new(), BatchBuilder::new(BatchSettings { base_offset, ..BatchSettings::default() }));
    record.encode(0, &mut value).map_err(text)?;
    builder
        .append(&NewRecord { timestamp: Timestamp(0), key: None, value: Some(&value), headers: &[] })
        .map_err(text)?;
    builder.build(&mut Compressor::new()).map_err(text)
}
