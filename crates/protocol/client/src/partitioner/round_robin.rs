//! Uses all partitions in turn and ignores keys (`RoundRobinPartitioner`).

use std::collections::HashMap;

use ottla_wire::KafkaString;
use parking_lot::Mutex;

use super::Partitioner;
use crate::metadata::TopicMetadata;

/// Uses all partitions in turn and ignores keys. Partitions without a leader are skipped unless all are without one.
#[derive(Debug, Default)]
pub struct RoundRobin {
    /// The next partition of each topic.
    next: Mutex<HashMap<KafkaString, usize>>,
}

impl Partitioner for RoundRobin {
    fn partition(&self, topic: &TopicMetadata, _: Option<&[u8]>, _: Option<&[u8]>) -> i32 {
        let mut counters = self.next.lock();
        let next = counters.entry(topic.name.clone()).or_default();
        let turn = *next;
        *next = next.wrapping_add(1);
        let with_leader = topic.partitions.iter().filter(|partition| partition.leader.is_some());
        match with_leader.clone().count() {
            0 if topic.partitions.is_empty() => 0,
            0 => topic.partitions[turn % topic.partitions.len()].index,
            count => with_leader.clone().nth(turn % count).map_or(0, |partition| partition.index),
        }
    }
}
