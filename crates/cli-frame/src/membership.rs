//! The nodes and the topics of a cluster, for tools that add and stop nodes.

use std::collections::BTreeSet;

use ottla_client::admin::{
    ClusterNode, DescribeClusterOptions, DescribeTopicsOptions, QuorumDescription, QuorumReplica,
    TopicDescription, TopicSelector,
};
use ottla_client::{Admin, ClientError};
use ottla_wire::ErrorCode;

/// The brokers and the metadata quorum of a cluster.
#[derive(Debug, Clone)]
pub struct Membership {
    pub cluster_id: String,
    /// Fenced ones, too.
    pub brokers: Vec<ClusterNode>,
    pub quorum: QuorumDescription,
}

impl Membership {
    pub async fn describe(admin: &Admin) -> Result<Self, ClientError> {
        let options =
            DescribeClusterOptions { include_fenced_brokers: true, ..DescribeClusterOptions::default() };
        let cluster = admin.describe_cluster(options).await?;
        let quorum = admin.describe_quorum().await?;
        Ok(Self { cluster_id: cluster.cluster_id.unwrap_or_default(), brokers: cluster.nodes, quorum })
    }

    pub fn broker(&self, id: i32) -> Option<&ClusterNode> {
        self.brokers.iter().find(|broker| broker.id == id)
    }

    pub fn voter(&self, id: i32) -> Option<&QuorumReplica> {
        self.quorum.voters.iter().find(|voter| voter.id == id)
    }

    /// The voters and the observers of the metadata quorum.
    pub fn replicas(&self) -> impl Iterator<Item = &QuorumReplica> {
        self.quorum.voters.iter().chain(&self.quorum.observers)
    }

    /// The ids of all brokers, voters and observers.
    pub fn ids(&self) -> BTreeSet<i32> {
        let brokers = self.brokers.iter().map(|broker| broker.id);
        brokers.chain(self.replicas().map(|replica| replica.id)).collect()
    }
}

/// All topics that the user may describe. Internal ones come last, since messages name only the first few.
pub async fn describe_all_topics(admin: &Admin) -> Result<Vec<TopicDescription>, ClientError> {
    let listed = admin.list_topics().await?;
    let names: Vec<TopicSelector> = listed.into_iter().map(|topic| TopicSelector::Name(topic.name)).collect();
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let described = admin.describe_topics(&names, DescribeTopicsOptions::default()).await?;
    let existing = described.into_values().filter(|topic| !topic.as_ref().is_err_and(is_deleted));
    let mut topics: Vec<TopicDescription> = existing.collect::<Result<_, _>>()?;
    topics.sort_by_key(|topic| topic.name.starts_with('_'));
    Ok(topics)
}

/// Whether a topic was deleted after it was listed.
pub fn is_deleted(error: &ClientError) -> bool {
    error.code() == ErrorCode::UnknownTopicOrPartition
}

/// The names of the partitions that have a replica on a broker.
pub fn partitions_on(topics: &[TopicDescription], broker: i32) -> Vec<String> {
    let mut names = Vec::new();
    for topic in topics {
        let held = topic.partitions.iter().filter(|partition| partition.replicas.contains(&broker));
        names.extend(held.map(|partition| format!("{}-{}", topic.name, partition.index)));
    }
    names
}

/// The first few names of a list that may be long.
pub fn some_of(names: &[String]) -> String {
    const SHOWN: usize = 5;
    match names.split_at_checked(SHOWN) {
        Some((first, rest)) if !rest.is_empty() => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

#[cfg(any(test, feature = "testing"))]
pub mod testing {
    use ottla_client::Address;
    use ottla_client::admin::{DescribedPartition, QuorumNode};
    use ottla_record::{LeaderEpoch, Offset, Timestamp};
    use ottla_wire::Uuid;

    use super::*;

    pub const NOW: i64 = 1_000_000;

    /// Three healthy nodes, `n1.example` to `n3.example`, each a broker and a voter. Node 1 leads the quorum.
    pub fn three_nodes() -> Membership {
        let address = |id, port| Address::new(format!("n{id}.example"), port);
        let broker = |id| ClusterNode {
            id,
            address: address(id, 9092),
            rack: Some(format!("r{id}")),
            is_fenced: false,
        };
        let voter = |id| QuorumReplica {
            id,
            directory_id: Uuid::ZERO,
            log_end_offset: Offset(9),
            last_fetch: Some(Timestamp(NOW)),
            last_caught_up: Some(Timestamp(NOW)),
        };
        let node = |id| QuorumNode { id, listeners: vec![("CONTROLLER".into(), address(id, 9093))] };
        let quorum = QuorumDescription {
            leader: 1,
            leader_epoch: LeaderEpoch(1),
            high_watermark: Offset(9),
            voters: (1..=3).map(voter).collect(),
            observers: Vec::new(),
            nodes: (1..=3).map(node).collect(),
        };
        Membership { cluster_id: "shop".to_owned(), brokers: (1..=3).map(broker).collect(), quorum }
    }

    /// A topic with one partition.
    pub fn topic(name: &str, replicas: &[i32], in_sync: &[i32]) -> TopicDescription {
        let partition = DescribedPartition {
            index: 0,
            leader: in_sync.first().copied(),
            leader_epoch: LeaderEpoch(0),
            replicas: replicas.to_vec(),
            in_sync: in_sync.to_vec(),
            offline: Vec::new(),
            eligible_leaders: None,
            last_known_eligible_leaders: None,
        };
        TopicDescription {
            name: name.to_owned().into(),
            id: Uuid::ZERO,
            is_internal: false,
            partitions: vec![partition],
            authorized_operations: None,
        }
    }
}
