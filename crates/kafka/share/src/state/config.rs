//! Configuration of the share coordinator.

use ottla_config::BrokerConfig;

/// The configuration keys of the share coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareCoordinatorConfig {
    /// How many updates of a partition follow a snapshot before the next one.
    pub updates_per_snapshot: u32,
    /// Milliseconds after which a partition gets a new snapshot even with few updates.
    pub cold_snapshot_interval_ms: i64,
    /// Milliseconds between two deletions of old records.
    pub cut_interval_ms: i64,
}

impl From<&BrokerConfig> for ShareCoordinatorConfig {
    fn from(keys: &BrokerConfig) -> Self {
        let keys = &keys.share_coordinator;
        Self {
            updates_per_snapshot: keys.share_coordinator_snapshot_update_records_per_snapshot.unsigned_abs(),
            cold_snapshot_interval_ms: keys.share_coordinator_cold_partition_snapshot_interval_ms.into(),
            cut_interval_ms: keys.share_coordinator_state_topic_prune_interval_ms.into(),
        }
    }
}
