//! Quarantined segments, which no search can read. A broker removes them for any order that names their partition.

use ottla_client::Admin;
use ottla_client::admin::{DescribeClusterOptions, TopicDescription};
use ottla_controller::scrub::{ScrubReport, ScrubRequest};
use ottla_forget::PartitionId;
use ottla_security::AclOperation;
use ottla_wire::codec::UnknownTaggedFields;

use super::services::{TIMEOUT, allows};

/// The erasable partitions that have a quarantine, as far as the brokers tell this user.
pub(super) async fn find(admin: &Admin, topics: &[TopicDescription]) -> Vec<PartitionId> {
    let nodes = admin.describe_cluster(DescribeClusterOptions::default()).await.map(|cluster| cluster.nodes);
    let brokers: Vec<i32> = nodes.iter().flatten().map(|node| node.id).collect();
    let mut fields = UnknownTaggedFields::default();
    ScrubRequest::default().add_to(&mut fields);

    let answers = tokio::time::timeout(TIMEOUT, admin.describe_log_dirs_with(&brokers, &fields))
        .await
        .unwrap_or_default();
    let reports = answers.into_values().filter_map(|answer| ScrubReport::within(&answer.ok()?.fields));
    let partitions = reports.flat_map(|report| report.quarantines).filter_map(|quarantine| {
        let topic = topics.iter().find(|topic| topic.name == quarantine.topic)?;
        allows(topic.authorized_operations, AclOperation::Delete)
            .then_some(PartitionId { topic_id: topic.id, partition: quarantine.partition })
    });
    partitions.collect()
}
