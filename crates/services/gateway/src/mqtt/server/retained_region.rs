//! Keeps the topic of retained messages within the regions of the topics whose messages it has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{AlterReassignmentsOptions, ClusterNode, DescribeClusterOptions};
use ottla_client::{ClientError, TopicPartition};
use ottla_mqtt::codec::Reason;
use ottla_residency::{PLACEMENT, Region};
use ottla_service::{Regions, ResidencyError};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::broker::Broker;
use super::publishing::TRY_AGAIN;
use crate::mqtt::RETAINED_TOPIC;

/// After this time the retained messages follow a changed region.
const INTERVAL: Duration = Duration::from_secs(3);

/// How long a check waits for replicas that move, and its pause meanwhile.
const MOVE_TIMEOUT: Duration = Duration::from_secs(5);
const MOVE_PAUSE: Duration = Duration::from_millis(100);

/// Whether the messages of a Kafka topic may be retained.
#[derive(Clone, PartialEq, Eq)]
enum Verdict {
    Unchecked,
    Allowed,
    /// With cause and remedy.
    Refused(String),
}

/// The Kafka topics with retained messages.
#[derive(Default)]
pub(super) struct RegionChecks {
    verdicts: Mutex<BTreeMap<String, Verdict>>,
    /// Held during a check, since two of them would each change the region that the other has read.
    turn: tokio::sync::Mutex<()>,
}

impl RegionChecks {
    /// Has the region of a topic checked from now on.
    pub(super) fn watch(&self, kafka_topic: &str) {
        self.verdicts.lock().entry(kafka_topic.to_owned()).or_insert(Verdict::Unchecked);
    }

    fn verdict(&self, kafka_topic: &str) -> Verdict {
        self.verdicts.lock().get(kafka_topic).cloned().unwrap_or(Verdict::Unchecked)
    }
}

impl Broker {
    /// Why the messages of a Kafka topic may not be retained. Only the first message waits for the cluster.
    pub(super) async fn region_obstacle(&self, kafka_topic: &str) -> Result<Option<String>, Reason> {
        let checks = &self.retention.regions;
        if checks.verdict(kafka_topic) == Verdict::Unchecked {
            let _turn = checks.turn.lock().await;
            if checks.verdict(kafka_topic) == Verdict::Unchecked {
                self.check_region(kafka_topic).await;
            }
        }
        match checks.verdict(kafka_topic) {
            Verdict::Unchecked => Err(TRY_AGAIN),
            Verdict::Allowed => Ok(None),
            Verdict::Refused(obstacle) => Ok(Some(obstacle)),
        }
    }

    /// Follows the regions as long as the server runs.
    pub(super) async fn watch_regions(self: Arc<Self>) {
        let checks = &self.retention.regions;
        loop {
            sleep(INTERVAL).await;
            let topics: Vec<String> = checks.verdicts.lock().keys().cloned().collect();
            for topic in topics {
                let _turn = checks.turn.lock().await;
                self.check_region(&topic).await;
            }
        }
    }

    /// The former verdict stays while replicas move, and while the cluster does not answer.
    async fn check_region(&self, kafka_topic: &str) {
        let deadline = Instant::now() + MOVE_TIMEOUT;
        let verdict = loop {
            match self.follow_region(kafka_topic).await {
                Ok(Some(verdict)) => break verdict,
                Ok(None) if Instant::now() < deadline => sleep(MOVE_PAUSE).await,
                Err(error) if !error.is_retriable() => {
                    break Verdict::Refused(format!(
                        "cannot apply the topic's {PLACEMENT} to {RETAINED_TOPIC}: {error}"
                    ));
                }
                _ => return,
            }
        };
        self.retention.regions.verdicts.lock().insert(kafka_topic.to_owned(), verdict);
    }

    /// Narrows the region of the retained messages to that of a topic, and moves their replicas there. None while these move.
    async fn follow_region(&self, kafka_topic: &str) -> Result<Option<Verdict>, ClientError> {
        let admin = &self.clients.admin;
        let regions = Regions::new(admin.clone());
        let needed = regions.find(kafka_topic).await?.unwrap_or_default();
        if needed.is_anywhere() {
            return Ok(Some(Verdict::Allowed));
        }
        let found = regions.find(RETAINED_TOPIC).await?.unwrap_or_default();
        let shared = needed.intersection(&found);
        if shared.is_nowhere() {
            return Ok(Some(Verdict::Refused(format!(
                "they must stay in {needed}, and {RETAINED_TOPIC}, which stores all retained messages, \
                 must stay in {found}; change {PLACEMENT} so that both topics have a rack in common"
            ))));
        }
        let with_fenced = DescribeClusterOptions { include_fenced_brokers: true, ..Default::default() };
        let nodes = admin.describe_cluster(with_fenced).await?.nodes;
        let partitions = self.clients.partitions(RETAINED_TOPIC).await?;
        let replicas = partitions.into_iter().next().map(|partition| partition.replicas).unwrap_or_default();
        let partition = TopicPartition::new(RETAINED_TOPIC, 0);
        let target = replicas_within(&shared, &replicas, &nodes);
        let is_inside = target.as_ref() == Some(&replicas);
        // The replicas of a running reassignment are the old ones and the new ones.
        if !is_inside && admin.list_partition_reassignments(None).await?.contains_key(&partition) {
            return Ok(None);
        }
        let Some(target) = target else {
            return Ok(Some(Verdict::Refused(format!(
                "they must stay in {shared}, which has too few brokers for the {} replicas of \
                 {RETAINED_TOPIC}; start more brokers there, or reassign that topic to fewer replicas",
                replicas.len()
            ))));
        };
        match regions.narrow(RETAINED_TOPIC, &needed).await {
            Ok(()) => {}
            Err(ResidencyError::Client(error)) => return Err(error),
            // The region has just changed. The next look tells.
            Err(_) => return Ok(None),
        }
        if is_inside {
            return Ok(Some(Verdict::Allowed));
        }
        let options = AlterReassignmentsOptions { allow_replication_factor_change: false };
        let moved = admin.alter_partition_reassignments(&[(partition, Some(target))].into(), options).await;
        // Another node may have moved the replicas meanwhile. The next look tells.
        if let Err(error) = moved.and_then(|moved| moved.into_values().collect::<Result<(), _>>()) {
            self.warn(&format_args!("{RETAINED_TOPIC} cannot move to {shared}: {error}"));
        }
        Ok(None)
    }
}

/// The replicas, with a running broker of the region for each one outside. None if it has too few. All nodes choose the same.
fn replicas_within(region: &Region, replicas: &[i32], nodes: &[ClusterNode]) -> Option<Vec<i32>> {
    let inside = || nodes.iter().filter(|node| region.allows(node.rack.as_deref()));
    let free = inside().filter(|node| !node.is_fenced && !replicas.contains(&node.id));
    let mut free: BTreeSet<i32> = free.map(|node| node.id).collect();
    replicas
        .iter()
        .map(|&id| if inside().any(|node| node.id == id) { Some(id) } else { free.pop_first() })
        .collect()
}

#[cfg(test)]
mod tests {
    use ottla_client::Address;

    use super::*;

    #[test]
    fn replicas_outside_are_replaced_by_running_brokers() {
        let nodes = [(1, "us-1"), (2, "eu-1"), (3, "eu-2"), (4, "eu-3")].map(|(id, rack)| ClusterNode {
            id,
            address: Address::new("broker", 9092),
            rack: Some(rack.to_owned()),
            is_fenced: id == 3,
        });
        let within = |replicas: &[i32]| replicas_within(&Region::parse("eu-*").unwrap(), replicas, &nodes);
        assert_eq!(within(&[3, 2]), Some(vec![3, 2]));
        assert_eq!(within(&[1, 2]), Some(vec![4, 2]));
        assert_eq!(within(&[1, 2, 4]), None);
    }
}
