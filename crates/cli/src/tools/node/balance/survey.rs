//! Asks a cluster for what a plan needs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, bail};
use futures_util::future::join_all;
use ottla_balance::messages::TrafficReport;
use ottla_balance::{Broker, BrokerState, Cluster, Disk, Move, Partition, PartitionId, Traffic};
use ottla_cli_kafka::reassign_partitions::throttles;
use ottla_client::admin::{
    ConfigEntry, ConfigResource, ConfigResourceType, DescribeClusterOptions, DescribeTopicsOptions,
    Reassignment, TopicSelector,
};
use ottla_client::{Admin, ApiError, CallOptions, ClientError, Target, TopicPartition};
use ottla_residency::{PLACEMENT, PREFIXES, PrefixRules, Region, STORE_RACK};
use ottla_wire::api::describe_log_dirs::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeLogDirsResult,
};
use ottla_wire::api::metadata::{MetadataRequest, MetadataResponse};
use ottla_wire::{ErrorCode, KafkaString};
use tokio::time::Instant;

use super::throttle::describe;

const TIERED: &str = "remote.storage.enable";

/// How long a broker may take to describe its logs.
const LOG_DIRS_MAX: Duration = Duration::from_secs(10);

/// A cluster at one moment.
#[derive(Debug, Clone, Default)]
pub(super) struct Survey {
    pub(super) cluster: Cluster,
    /// The reassignments that run, whichever tool has begun them.
    pub(super) reassigning: BTreeMap<PartitionId, Move>,
    /// The regions for prefixes. Those of the cluster's topics include them.
    pub(super) rules: PrefixRules,
    /// The rack that the store of tiered storage counts as.
    pub(super) store_rack: Option<String>,
    /// The topics with segments in that store.
    pub(super) tiered: BTreeSet<KafkaString>,
    /// The brokers with a log directory that has no room for producers.
    pub(super) full: Vec<i32>,
    /// The size of each replica that a broker has described.
    sizes: BTreeMap<PartitionId, BTreeMap<i32, u64>>,
}

pub(super) fn id_of(TopicPartition { topic, partition }: TopicPartition) -> PartitionId {
    PartitionId { topic, index: partition }
}

pub(super) fn name_of(id: &PartitionId) -> TopicPartition {
    TopicPartition::new(id.topic.clone(), id.index)
}

impl Survey {
    /// A broker that does not answer counts as down.
    pub(super) async fn take(admin: &Admin) -> anyhow::Result<Self> {
        let with_fenced = DescribeClusterOptions { include_fenced_brokers: true, ..Default::default() };
        let nodes = admin.describe_cluster(with_fenced).await.context("cannot describe the cluster")?.nodes;
        let described = nodes
            .iter()
            .map(|node| async { if node.is_fenced { Ok(None) } else { log_dirs(admin, node.id).await } });
        let described = join_all(described).await;
        // A reassignment that ends around the request for the metadata may still be in them, with its old and new replicas.
        let list = || async {
            admin.list_partition_reassignments(None).await.context("cannot list the reassignments")
        };
        let mut reassignments = list().await?;
        let metadata = metadata(admin).await.context("cannot describe the topics")?;
        reassignments.extend(list().await?);

        let mut survey = Self::default();
        survey.add_partitions(metadata, reassignments);
        for (node, log_dirs) in nodes.into_iter().zip(described) {
            let log_dirs = log_dirs
                .with_context(|| format!("cannot describe the log directories of broker {}", node.id))?;
            survey.add_broker(node.id, node.rack, log_dirs);
        }
        survey.check_hidden_topics(admin).await?;
        survey.add_regions(admin).await?;
        Ok(survey)
    }

    async fn add_regions(&mut self, admin: &Admin) -> anyhow::Result<()> {
        fn value<'a>(entries: &'a [ConfigEntry], key: &str) -> Option<&'a str> {
            entries.iter().find(|entry| entry.name == key)?.value.as_deref().map(str::trim)
        }
        let all_brokers = [ConfigResource::new(ConfigResourceType::Broker, "")];
        for (_, entries) in describe(admin, &all_brokers, &[PREFIXES, STORE_RACK]).await? {
            let rules = PrefixRules::parse(value(&entries, PREFIXES).unwrap_or_default());
            self.rules = rules.with_context(|| format!("cannot read {PREFIXES}"))?;
            self.store_rack = value(&entries, STORE_RACK).map(str::to_owned);
        }
        let topics: Vec<_> = self.topics().into_iter().map(throttles::topic).collect();
        for (topic, entries) in describe(admin, &topics, &[PLACEMENT, TIERED]).await? {
            let region =
                Region::stored(value(&entries, PLACEMENT)).intersection(&self.rules.region_of(&topic));
            self.tiered.extend((value(&entries, TIERED) == Some("true")).then(|| topic.clone()));
            self.cluster.regions.extend((!region.is_anywhere()).then_some((topic, region)));
        }
        Ok(())
    }

    pub(super) fn topics(&self) -> BTreeSet<&KafkaString> {
        self.cluster.partitions.keys().map(|id| &id.topic).collect()
    }

    /// The bytes of a replica. One on a broker that does not answer counts as large as the largest.
    pub(super) fn size_on(&self, broker: i32, id: &PartitionId) -> u64 {
        let described = self.sizes.get(id).and_then(|sizes| sizes.get(&broker)).copied();
        described.or_else(|| Some(self.cluster.partitions.get(id)?.bytes)).unwrap_or(0)
    }

    fn add_partitions(
        &mut self,
        metadata: MetadataResponse,
        reassignments: BTreeMap<TopicPartition, Reassignment>,
    ) {
        for topic in metadata.topics {
            let Some(name) = topic.name else { continue };
            for described in topic.partitions {
                let partition = Partition {
                    replicas: described.replica_nodes,
                    in_sync: described.isr_nodes,
                    leader: Some(described.leader_id).filter(|leader| *leader >= 0),
                    ..Partition::default()
                };
                self.cluster
                    .partitions
                    .insert(PartitionId { topic: name.clone(), index: described.partition_index }, partition);
            }
        }
        for (name, Reassignment { replicas, adding, removing }) in reassignments {
            let id = id_of(name);
            let Some(partition) = self.cluster.partitions.get_mut(&id) else { continue };
            let without = |others: &[i32]| {
                replicas.iter().copied().filter(|broker| !others.contains(broker)).collect::<Vec<_>>()
            };
            (partition.replicas, partition.is_reassigning) = (without(&removing), true);
            let one =
                Move { partition: id.clone(), from: without(&adding), to: without(&removing), bytes: 0 };
            self.reassigning.insert(id, one);
        }
    }

    fn add_broker(&mut self, broker: i32, rack: Option<String>, log_dirs: Option<DescribeLogDirsResponse>) {
        let Some(log_dirs) = log_dirs else {
            self.cluster.brokers.insert(broker, Broker { rack, state: BrokerState::Down, disk: None });
            return;
        };
        let online: Vec<_> = log_dirs.results.iter().filter(|directory| directory.error_code == 0).collect();
        self.full.extend(online.iter().copied().any(is_full).then_some(broker));
        let mut used = 0;
        for topic in online.iter().flat_map(|directory| &directory.topics) {
            for replica in &topic.partitions {
                let id = PartitionId { topic: topic.name.clone(), index: replica.partition_index };
                let bytes = u64::try_from(replica.partition_size).unwrap_or(0);
                used += bytes;
                self.cluster
                    .partitions
                    .entry(id.clone())
                    .and_modify(|partition| partition.bytes = partition.bytes.max(bytes));
                self.reassigning.entry(id.clone()).and_modify(|one| one.bytes = one.bytes.max(bytes));
                self.sizes.entry(id).or_default().insert(broker, bytes);
            }
        }
        for topic in TrafficReport::within(&log_dirs.unknown_tagged_fields).unwrap_or_default().topics {
            for measured in topic.partitions {
                let id = PartitionId { topic: topic.name.clone(), index: measured.index };
                let traffic = Traffic {
                    bytes_in: measured.bytes_in.unsigned_abs(),
                    bytes_out: measured.bytes_out.unsigned_abs(),
                };
                self.cluster.partitions.entry(id).and_modify(|partition| partition.traffic = Some(traffic));
            }
        }
        let open: Vec<_> = online.into_iter().filter(|directory| !directory.is_cordoned).collect();
        let state = if open.is_empty() { BrokerState::Cordoned } else { BrokerState::Serving };
        let disk = free_bytes(&open).map(|free| Disk { used, free });
        self.cluster.brokers.insert(broker, Broker { rack, state, disk });
    }

    /// The metadata leave out topics that the user may not see. A plan without them would fill disks, or leave replicas behind.
    async fn check_hidden_topics(&self, admin: &Admin) -> anyhow::Result<()> {
        let unknown = self.sizes.keys().filter(|id| !self.cluster.partitions.contains_key(*id));
        let names: BTreeSet<&KafkaString> = unknown.map(|id| &id.topic).collect();
        if names.is_empty() {
            return Ok(());
        }
        let topics: Vec<_> = names.into_iter().cloned().map(TopicSelector::Name).collect();
        let described = admin.describe_topics(&topics, DescribeTopicsOptions::default()).await?;
        let errors = described.values().filter_map(|result| result.as_ref().err());
        match errors.filter(|error| error.code() == ErrorCode::TopicAuthorizationFailed).count() {
            0 => Ok(()),
            count => {
                bail!(
                    "this user may not see {count} of the topics; planning requires the DESCRIBE permission on all topics"
                )
            }
        }
    }

    /// The bytes that the destinations of a running move have so far. A partition that grows has more than was planned.
    pub(super) fn copied_bytes(&self, one: &Move) -> u64 {
        let sizes = self.sizes.get(&one.partition);
        one.destinations().filter_map(|broker| sizes?.get(&broker)).sum()
    }

    /// The partitions that have a replica on a broker, also one that is about to leave it.
    pub(super) fn partitions_on(&self, broker: i32) -> impl Iterator<Item = &PartitionId> {
        let is_leaving = move |id| self.reassigning.get(id).is_some_and(|one| one.from.contains(&broker));
        let here = self
            .cluster
            .partitions
            .iter()
            .filter(move |(id, partition)| partition.replicas.contains(&broker) || is_leaving(id));
        here.map(|(id, _)| id)
    }

    /// The brokers that have replicas, but are down or no longer registered.
    pub(super) fn missing_brokers(&self) -> BTreeSet<i32> {
        let is_missing = |broker: &i32| {
            self.cluster.brokers.get(broker).is_none_or(|broker| broker.state == BrokerState::Down)
        };
        self.cluster
            .partitions
            .values()
            .flat_map(|partition| &partition.replicas)
            .copied()
            .filter(is_missing)
            .collect()
    }

    /// The brokers that answer.
    pub(super) fn live_brokers(&self) -> Vec<i32> {
        let live = self.cluster.brokers.iter().filter(|(_, broker)| broker.state != BrokerState::Down);
        live.map(|(&id, _)| id).collect()
    }

    /// How many partitions have a leader that has not measured their traffic.
    pub(super) fn unmeasured(&self) -> usize {
        self.cluster
            .partitions
            .values()
            .filter(|partition| partition.leader.is_some() && partition.traffic.is_none())
            .count()
    }
}

fn is_full(directory: &DescribeLogDirsResult) -> bool {
    let space = u64::try_from(directory.total_bytes).ok().zip(u64::try_from(directory.usable_bytes).ok());
    space.is_some_and(|(total, usable)| {
        ottla_broker::partitions::may_refuse_clients(ottla_io::DiskSpace { total, usable })
    })
}

/// The free space of log directories. Those with the same size and about the same free space count once: they may share a volume.
fn free_bytes(directories: &[&DescribeLogDirsResult]) -> Option<u64> {
    let mut volumes: Vec<(i64, i64)> =
        directories.iter().map(|directory| (directory.total_bytes, directory.usable_bytes)).collect();
    volumes.sort_unstable();
    volumes.dedup_by(|one, other| one.0 == other.0 && one.1.abs_diff(other.1) < 16 << 20);
    volumes
        .iter()
        .map(|(_, usable)| u64::try_from(*usable).ok())
        .sum::<Option<u64>>()
        .filter(|_| !volumes.is_empty())
}

/// `None` if the broker does not answer.
async fn log_dirs(admin: &Admin, broker: i32) -> Result<Option<DescribeLogDirsResponse>, ClientError> {
    let request = |version| {
        let unknown_tagged_fields =
            if version >= 2 { TrafficReport::default().to_fields() } else { Default::default() };
        DescribeLogDirsRequest { topics: None, unknown_tagged_fields }
    };
    let options = CallOptions { deadline: Some(Instant::now() + LOG_DIRS_MAX), ..CallOptions::default() };
    let Ok(response) =
        admin.client().call(&Target::Broker(broker), options, request, |_| ErrorCode::None).await
    else {
        return Ok(None);
    };
    ApiError::check(response.error_code, None)?;
    Ok(Some(response))
}

async fn metadata(admin: &Admin) -> Result<MetadataResponse, ClientError> {
    let request =
        MetadataRequest { topics: None, allow_auto_topic_creation: false, ..MetadataRequest::default() };
    let response = admin.client().request(&Target::Any, request).await?;
    ApiError::check(response.error_code, None)?;
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_on_one_volume_count_once() {
        let free = |spaces: &[(i64, i64)]| {
            let directory = |&(total_bytes, usable_bytes): &(i64, i64)| DescribeLogDirsResult {
                total_bytes,
                usable_bytes,
                ..Default::default()
            };
            let directories: Vec<_> = spaces.iter().map(directory).collect();
            free_bytes(&directories.iter().collect::<Vec<_>>())
        };
        assert_eq!(free(&[(1 << 40, 1 << 30), (1 << 40, (1 << 30) + 4096)]), Some(1 << 30));
        assert_eq!(free(&[(1 << 40, 1 << 30), (1 << 40, 2 << 30)]), Some(3 << 30));
        assert_eq!(free(&[(1 << 40, 1 << 30), (-1, -1)]), None);
    }
}
