//! A position together with the records that it refers to.

use std::collections::BTreeMap;

use ottla_client::consumer::ConsumerRecords;
use ottla_service::{Resume, TopicIdentity, TopicMark};

use super::Positions;

/// Offsets, and what tells whether a topic of the same name still has the records before them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicPosition {
    /// The next offsets.
    pub offsets: Positions,
    /// The topic that they belong to. None if an earlier version has stored them.
    pub mark: Option<TopicMark>,
    /// By partition, a leader epoch that no record before the offset exceeds. A mirror has the id of its source, but may lack the last
    /// records, whose offsets it then gives to others in a later epoch.
    pub epochs: BTreeMap<i32, i32>,
}

impl TopicPosition {
    /// Notes that the offset of a partition may be behind records of this epoch.
    pub fn raise_epoch(&mut self, partition: i32, epoch: i32) {
        let known = self.epochs.entry(partition).or_insert(epoch);
        *known = epoch.max(*known);
    }
}

/// The leader epoch of the last record of each partition.
pub(crate) fn last_epochs(records: &ConsumerRecords) -> impl Iterator<Item = (i32, i32)> {
    let lasts = records.partitions().iter().filter_map(|records| records.last());
    lasts.filter_map(|last| Some((last.partition(), last.leader_epoch()?.0)))
}

/// Where a reader goes on in the topic `now`, whose offset belongs to the topic `mark`. Never behind that offset.
pub(crate) fn carry(now: &TopicIdentity, mark: Option<TopicMark>, partition: i32, offset: i64) -> i64 {
    match mark.map_or(Resume::Same, |mark| now.resume(mark, partition, offset)) {
        Resume::Same => offset,
        Resume::Copy(offset) => offset,
        Resume::New => 0,
    }
}
