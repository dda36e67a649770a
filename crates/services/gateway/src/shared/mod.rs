//! What webhooks, the REST proxy and MQTT share.

pub(crate) mod bodies;
pub(crate) mod clients;
pub mod fanout;
pub(crate) mod log_limit;
pub mod secret_topics;

use std::sync::Arc;
use std::time::Duration;

use ottla_service::{Cluster, Metrics, Sample};

/// On a busy machine, Kafka's clients come first: strangers may flood the listeners here.
pub(crate) const NICENESS: i32 = 10;

/// How long reports may take when the server stops.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The id of the node that a door belongs to.
pub(crate) fn node_id(cluster: &Cluster) -> i32 {
    cluster.node().map_or(0, |node| node.id())
}

/// Shows the values of a door as long as it runs.
pub(crate) fn add_metrics<T: Send + Sync + 'static>(
    metrics: &Metrics,
    door: &Arc<T>,
    read: fn(&T) -> Vec<Sample>,
) {
    let door = Arc::downgrade(door);
    metrics.add(move || door.upgrade().map(|door| read(&door)).unwrap_or_default());
}
