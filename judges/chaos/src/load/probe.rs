//! A producer that never waits for a former leader, and so shows what the cluster can do apart from its clients' timeouts.
//!
//! It asks all nodes for the leaders all the time, and believes the highest epoch. Each partition gets one record at a time with
//! `acks=all`. No record is sent twice, so they are judged like the others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use ottla_record::Timestamp;
use ottla_wire::api::produce::PartitionProduceResponse;
use parking_lot::Mutex;

use super::{PARTITIONS, Shared};
use crate::connection::Connection;
use crate::history::{Event, RecordId};
use crate::network::NODES;

/// The name of the producer and of its topic.
pub(crate) const NAME: &str = "probe";

const PAUSE: Duration = Duration::from_millis(100);

/// An acknowledged record.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Answer {
    pub(crate) at: Duration,
    pub(crate) partition: i32,
    pub(crate) leader: i32,
    /// How far the leader's clock is ahead.
    pub(crate) clock_seconds: i64,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Probe {
    /// The epoch and leader of each partition.
    leaders: Arc<Mutex<BTreeMap<i32, (i32, i32)>>>,
    answers: Arc<Mutex<Vec<Answer>>>,
}

impl Probe {
    pub(super) fn start(shared: &Shared) -> Self {
        let probe = Self::default();
        for node in NODES {
            let probe = probe.clone();
            shared.spawn(NAME, move |shared| {
                probe.watch(node, shared);
                Ok(())
            });
        }
        let producer = probe.clone();
        shared.spawn(NAME, move |shared| {
            thread::scope(|scope| {
                for partition in 0..PARTITIONS {
                    let producer = &producer;
                    scope.spawn(move || producer.produce(partition, shared));
                }
            });
            shared.finished(NAME);
            Ok(())
        });
        probe
    }

    pub(crate) fn answers_since(&self, time: Duration) -> Vec<Answer> {
        let answers = self.answers.lock();
        answers[answers.partition_point(|answer| answer.at < time)..].to_vec()
    }

    pub(crate) fn leader(&self, partition: i32) -> Option<i32> {
        self.leaders.lock().get(&partition).map(|(_, leader)| *leader).filter(|leader| *leader >= 0)
    }

    fn watch(&self, node: i32, shared: &Shared) {
        let mut connection = Connection::to(node);
        while !shared.is_finishing() {
            let topics = connection.metadata(Some(NAME)).map(|metadata| metadata.topics).unwrap_or_default();
            for partition in topics.iter().flat_map(|topic| &topic.partitions) {
                let seen = (partition.leader_epoch, partition.leader_id);
                let mut leaders = self.leaders.lock();
                let known = leaders.entry(partition.partition_index).or_insert(seen);
                *known = seen.max(*known);
            }
            thread::sleep(PAUSE);
        }
    }

    fn produce(&self, partition: i32, shared: &Shared) {
        let mut connections = NODES.map(Connection::to);
        let mut number = 0;
        while !shared.is_finishing() {
            let leader = self.leader(partition);
            if let Some(connection) =
                connections.iter_mut().find(|connection| Some(connection.node) == leader)
            {
                number += 1;
                let id = RecordId::new(NAME, partition, number);
                shared.recorder.record(Event::Sent(id.clone()));
                // Failures are what the probe is there for; they show as silence.
                if let Ok(response) = self.send(connection, &id) {
                    shared.recorder.record(Event::Acknowledged(id, Some(response.base_offset)));
                    let clock_seconds = (response.log_append_time_ms - now().0) / 1000;
                    let mut answers = self.answers.lock();
                    answers.push(Answer {
                        at: shared.recorder.now(),
                        partition,
                        leader: connection.node,
                        clock_seconds,
                    });
                }
            }
            if self.leader(partition) == leader {
                thread::sleep(PAUSE);
            }
        }
    }

    fn send(&self, connection: &mut Connection, id: &RecordId) -> anyhow::Result<PartitionProduceResponse> {
        let node = connection.node;
        connection.produce((NAME, id.lane), &[id.value()], now(), || self.leader(id.lane) == Some(node))
    }
}

pub(crate) fn now() -> Timestamp {
    Timestamp(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64)
}
