//! Names a replica in the consumer's rack (KIP-392), if `replica.selector.class` is Kafka's `RackAwareReplicaSelector`.
//! A topic with `ottla.cross.zone=store` needs no selector.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::fetch_sessions::WantedPartition;
use ottla_broker::partitions::Partition;
use ottla_controller::image::MetadataImage;
use ottla_record::Offset;
use ottla_replica::FollowerProgress;
use ottla_wire::ErrorCode;

use super::Sender;
use super::read::PartitionResult;

/// Kafka's only selector.
const RACK_AWARE: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// Selects replicas for a consumer that has named its rack.
pub(super) struct Selector<'a> {
    node_id: i32,
    rack: &'a str,
    is_for_all_topics: bool,
    image: Arc<MetadataImage>,
}

impl<'a> Selector<'a> {
    /// `None` if the consumer reads from leaders.
    pub(super) fn of(broker: &'a Broker, sender: &'a Sender) -> Option<Self> {
        let Sender::Consumer(rack) = sender else { return None };
        let is_for_all_topics =
            broker.config.keys.replication.replica_selector_class.as_deref() == Some(RACK_AWARE);
        let is_on = !rack.is_empty() && (is_for_all_topics || broker.partitions.zones.is_on());
        is_on.then(|| Self {
            node_id: broker.config.node_id,
            rack,
            is_for_all_topics,
            image: broker.metadata.image(),
        })
    }

    /// The result that names a follower in the consumer's rack. `None` if the consumer should stay with the leader, or
    /// this node is not the leader. The follower must have the fetch offset: otherwise the consumer would return at
    /// once.
    pub(super) fn select(&self, partition: &Partition, wanted: &WantedPartition) -> Option<PartitionResult> {
        if !self.is_for_all_topics && !partition.topic().settings().crosses_by_store
            || self.is_in_rack(self.node_id)
            || partition.check_client_epoch(wanted.current_leader_epoch).is_err()
        {
            return None;
        }
        let is_fit = |follower: &&FollowerProgress| {
            self.is_in_rack(follower.broker)
                && follower.log_end >= wanted.fetch_offset
                && (Offset(0)..=wanted.fetch_offset).contains(&follower.log_start)
        };
        let preferred = partition.with_leader(|leader| {
            let in_sync = leader.isr().committed();
            let followers = leader.followers().iter().filter(|follower| in_sync.contains(&follower.broker));
            followers
                .filter(is_fit)
                .max_by_key(|follower| (follower.log_end, follower.caught_up))
                .map(|best| best.broker)
        })??;
        let (log_start_offset, last_stable_offset) =
            partition.with_log(|log| (log.log_start_offset().0, log.last_stable_offset().0));
        Some(PartitionResult {
            high_watermark: partition.high_watermark().0,
            last_stable_offset,
            log_start_offset,
            preferred_replica: Some(preferred),
            ..PartitionResult::error(ErrorCode::None)
        })
    }

    fn is_in_rack(&self, broker: i32) -> bool {
        let broker = self.image.cluster().broker(broker).filter(|broker| !broker.fenced);
        broker.and_then(|broker| broker.rack.as_deref()) == Some(self.rack)
    }
}
