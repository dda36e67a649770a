//! The offsets of groups at the moment of a restore: those that a run has read, with the commits since then.

use std::collections::BTreeMap;

use bytes::{Buf as _, Bytes};
use ottla_mirror::messages::Transaction;
use ottla_record::{Batches, Decompressor, Record, TransactionResult};
use ottla_wire::group::offset_commit::{OffsetCommitKey, OffsetCommitValue};
use ottla_wire::{KafkaString, Message as _};

use super::transactions::Transactions;
use crate::manifest::{Committed, Group};
use crate::marker::marker_of;

/// The type of the keys of committed offsets, since Kafka 0.8.2.
const OFFSET_COMMIT: i16 = 1;
const BATCH_BYTES_MAX: usize = 256 << 20;

/// Group, topic and partition.
type Key = (KafkaString, KafkaString, i32);
/// The offset with its metadata, or none to delete it.
type Commit = (Key, Option<(i64, KafkaString)>);

/// Replays pieces of `__consumer_offsets`, as a group coordinator does.
#[derive(Debug)]
pub(super) struct GroupOffsets {
    offsets: BTreeMap<Key, (i64, KafkaString)>,
    share_groups: Vec<Group>,
    /// The epoch and the commits of open transactions, by series and producer.
    pending: BTreeMap<(i64, i64), (i16, Vec<Commit>)>,
}

impl GroupOffsets {
    pub(super) fn new(groups: &[Group]) -> Self {
        let mut offsets = BTreeMap::new();
        for group in groups.iter().filter(|group| !group.is_share) {
            for Committed { topic, partition, offset, metadata } in group.offsets.iter().cloned() {
                offsets.insert((group.name.clone(), topic, partition), (offset, metadata));
            }
        }
        Self {
            offsets,
            share_groups: groups.iter().filter(|group| group.is_share).cloned().collect(),
            pending: BTreeMap::new(),
        }
    }

    /// Applies the transactions that count, and other commits before the offset `cut`.
    pub(super) fn read(
        &mut self,
        series: i64,
        bytes: &[u8],
        cut: i64,
        transactions: &Transactions,
    ) -> Result<(), String> {
        let mut decompressor = Decompressor::with_limit(BATCH_BYTES_MAX);
        for batch in Batches::new(bytes).flatten() {
            let producer = (series, batch.producer_id.0);
            if batch.attributes.is_control() {
                let (_, commits) = self.pending.remove(&producer).unwrap_or_default();
                let is_commit =
                    marker_of(&batch).is_some_and(|marker| marker.result == TransactionResult::Commit);
                if is_commit && transactions.counts(series, batch.base_offset.0, batch.max_timestamp.0) {
                    self.apply(commits);
                }
                continue;
            }
            let mut commits = Vec::new();
            for record in batch.records(&mut decompressor).map_err(|error| error.to_string())? {
                commits.extend(commit_in(&record.map_err(|error| error.to_string())?)?);
            }
            if batch.attributes.is_transactional() {
                self.pending
                    .entry(producer)
                    .or_insert_with(|| (batch.producer_epoch, Vec::new()))
                    .1
                    .extend(commits);
            } else if batch.base_offset.0 < cut {
                self.apply(commits);
            }
        }
        Ok(())
    }

    fn apply(&mut self, commits: Vec<Commit>) {
        for (key, value) in commits {
            match value {
                Some(value) => self.offsets.insert(key, value),
                None => self.offsets.remove(&key),
            };
        }
    }

    pub(super) fn finish(mut self, transactions: &Transactions) -> Vec<Group> {
        for ((_, producer_id), (producer_epoch, commits)) in std::mem::take(&mut self.pending) {
            if transactions.commits(&Transaction { producer_id, producer_epoch }) {
                self.apply(commits);
            }
        }
        let mut groups: Vec<Group> = Vec::new();
        for ((name, topic, partition), (offset, metadata)) in self.offsets {
            let committed = Committed { topic, partition, offset, metadata };
            match groups.last_mut().filter(|group| group.name == name) {
                Some(group) => group.offsets.push(committed),
                None => groups.push(Group { name, is_share: false, offsets: vec![committed] }),
            }
        }
        groups.extend(self.share_groups);
        groups
    }
}

/// The topic also has the members of groups, which a restore leaves out.
fn commit_in(record: &Record<'_>) -> Result<Option<Commit>, String> {
    let mut key = Bytes::copy_from_slice(record.key.unwrap_or_default());
    if key.try_get_i16() != Ok(OFFSET_COMMIT) {
        return Ok(None);
    }
    let key = OffsetCommitKey::decode_prefix(&mut key, 0).map_err(|error| error.to_string())?;
    let value = record.value.map(|value| {
        let mut value = Bytes::copy_from_slice(value);
        let version = value.try_get_i16().map_err(|error| error.to_string())?;
        OffsetCommitValue::decode_prefix(&mut value, version).map_err(|error| error.to_string())
    });
    Ok(Some((
        (key.group, key.topic, key.partition),
        value.transpose()?.map(|value| (value.offset, value.metadata)),
    )))
}
