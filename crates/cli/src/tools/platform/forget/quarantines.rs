//! Quarantined segments, which no search can read. A broker removes them for any order that names their partition.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::Admin;
use ottla_client::admin::{DescribeClusterOptions, TopicDescription};
use ottla_forget::PartitionId;
use ottla_security::AclOperation;

use super::services::{TIMEOUT, allows};

/// The erasable partitions that have a quarantine. Adds a note for each broker of these topics that does not answer.
pub(super) async fn find(
    admin: &Admin,
    topics: &[TopicDescription],
    notes: &mut Vec<String>,
) -> Vec<PartitionId> {
    let nodes = admin.describe_cluster(DescribeClusterOptions::default()).await.map(|cluster| cluster.nodes);
    let running: Vec<i32> = nodes.iter().flatten().map(|node| node.id).collect();
    let answers = admin.describe_damage(&running, TIMEOUT).await;
    let reports: BTreeMap<_, _> =
        answers.into_iter().filter_map(|(broker, report)| Some((broker, report?))).collect();

    let replicas =
        topics.iter().flat_map(|topic| &topic.partitions).flat_map(|partition| &partition.replicas);
    let silent: BTreeSet<_> = replicas.filter(|broker| !reports.contains_key(broker)).collect();
    notes.extend(silent.iter().map(|broker| {
        format!(
            "quarantined files on broker {broker}, which does not answer; repeat the command when it runs"
        )
    }));

    let partitions = reports.into_values().flat_map(|report| report.quarantines).filter_map(|quarantine| {
        let topic = topics.iter().find(|topic| topic.name == quarantine.topic)?;
        allows(topic.authorized_operations, AclOperation::Delete)
            .then_some(PartitionId { topic_id: topic.id, partition: quarantine.partition })
    });
    partitions.collect()
}
