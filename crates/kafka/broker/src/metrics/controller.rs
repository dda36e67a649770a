//! Metrics of the cluster, from this node's copy of the metadata log.

use ottla_controller::image::PartitionRegistration;

use super::exposition::{Exposition, Labels};
use super::table::cluster;
use crate::broker::Broker;

/// The leader of a partition that has none.
const NO_LEADER: i32 = -1;

/// Writes the metrics of the cluster.
pub(super) fn encode(out: &mut Exposition, broker: &Broker) {
    let image = broker.metadata.peek();
    let (topics, brokers) = (image.topics(), &image.cluster().brokers);
    let fenced = brokers.values().filter(|broker| broker.fenced).count();
    let count = |holds: fn(&PartitionRegistration) -> bool| {
        topics.iter().flat_map(|topic| topic.partitions.values()).filter(|partition| holds(partition)).count()
    };
    let is_active = broker.controller.active() == Some(broker.config.node_id);
    let values = [
        (&cluster::ACTIVE_CONTROLLERS, usize::from(is_active)),
        (&cluster::ACTIVE_BROKERS, brokers.len() - fenced),
        (&cluster::FENCED_BROKERS, fenced),
        (&cluster::TOPICS, topics.len()),
        (&cluster::PARTITIONS, count(|_| true)),
        (&cluster::OFFLINE_PARTITIONS, count(|partition| partition.leader == NO_LEADER)),
        (&cluster::PREFERRED_REPLICA_IMBALANCE, count(|partition| !partition.has_preferred_leader())),
    ];
    let labels: Labels = vec![("clusterId", broker.cluster_id.to_string())];
    for (metric, value) in values {
        out.gauges(metric, [(labels.clone(), value as f64)]);
    }
}
