//! Configuration of the group coordinator.

use std::time::Duration;

use ottla_config::BrokerConfig;

use crate::assignor::Assignor;

/// How long a new member may wait in a join phase before it must join again.
const NEW_MEMBER_JOIN_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// The configuration keys of the group coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupCoordinatorConfig {
    /// The shortest session timeout that a classic member may request, in milliseconds.
    pub group_min_session_timeout_ms: i32,
    /// The longest session timeout that a classic member may request, in milliseconds.
    pub group_max_session_timeout_ms: i32,
    /// The most members of a classic group.
    pub group_max_size: usize,
    /// How long the first rebalance of an empty group waits for more members, in milliseconds.
    pub group_initial_rebalance_delay_ms: i32,
    /// How long a new member may wait in a join phase, in milliseconds.
    pub new_member_join_timeout_ms: i32,
    /// The longest metadata that may be committed with an offset, in UTF-16 code units.
    pub offset_metadata_max_bytes: usize,
    /// How long offsets are kept after they fall out of use, in milliseconds.
    pub offsets_retention_ms: i64,
    /// Milliseconds between two scans for expired offsets.
    pub offsets_retention_check_interval_ms: i64,
    /// The most members of a consumer group.
    pub consumer_group_max_size: usize,
    /// The assignors of consumer groups; the first is the default.
    pub consumer_group_assignors: Vec<Assignor>,
    /// How groups may change their protocol while they have members.
    pub consumer_group_migration_policy: MigrationPolicy,
    /// After this time in milliseconds, regular expressions are matched against all topics again.
    pub consumer_group_expression_interval_ms: i32,
    /// The most members of a share group.
    pub share_group_max_size: usize,
    /// The most members of a streams group.
    pub streams_group_max_size: usize,
    /// Milliseconds before the coordinator asks the share coordinator again to initialize the state of a partition.
    pub share_initialize_retry_interval_ms: i64,
}

/// Which online migrations between the classic and the consumer protocol are allowed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MigrationPolicy {
    /// In both directions.
    Bidirectional,
    /// From classic to consumer groups.
    Upgrade,
    /// From consumer to classic groups.
    Downgrade,
    /// None; classic members may not join a consumer group either.
    Disabled,
}

impl MigrationPolicy {
    fn from_name(name: &str) -> Self {
        match name.to_ascii_lowercase().as_str() {
            "bidirectional" => Self::Bidirectional,
            "upgrade" => Self::Upgrade,
            "downgrade" => Self::Downgrade,
            _ => Self::Disabled,
        }
    }

    pub(crate) fn allows_upgrade(self) -> bool {
        matches!(self, Self::Bidirectional | Self::Upgrade)
    }

    pub(crate) fn allows_downgrade(self) -> bool {
        matches!(self, Self::Bidirectional | Self::Downgrade)
    }
}

impl GroupCoordinatorConfig {
    pub(crate) fn default_assignor(&self) -> Assignor {
        self.consumer_group_assignors.first().copied().unwrap_or(Assignor::Uniform)
    }
}

impl From<&BrokerConfig> for GroupCoordinatorConfig {
    fn from(keys: &BrokerConfig) -> Self {
        let (group, consumer, share) = (&keys.group_coordinator, &keys.consumer_group, &keys.share_group);
        Self {
            group_min_session_timeout_ms: group.group_min_session_timeout_ms,
            group_max_session_timeout_ms: group.group_max_session_timeout_ms,
            group_max_size: usize::try_from(group.group_max_size).unwrap_or_default(),
            group_initial_rebalance_delay_ms: group.group_initial_rebalance_delay_ms,
            new_member_join_timeout_ms: NEW_MEMBER_JOIN_TIMEOUT.as_millis() as i32,
            offset_metadata_max_bytes: usize::try_from(group.offset_metadata_max_bytes).unwrap_or_default(),
            offsets_retention_ms: i64::from(group.offsets_retention_minutes) * 60_000,
            offsets_retention_check_interval_ms: group.offsets_retention_check_interval_ms,
            consumer_group_max_size: usize::try_from(consumer.group_consumer_max_size).unwrap_or_default(),
            consumer_group_assignors: consumer
                .group_consumer_assignors
                .iter()
                .filter_map(|name| Assignor::from_name(name))
                .collect(),
            consumer_group_migration_policy: MigrationPolicy::from_name(
                &consumer.group_consumer_migration_policy,
            ),
            consumer_group_expression_interval_ms: consumer.group_consumer_regex_refresh_interval_ms,
            share_group_max_size: usize::try_from(share.group_share_max_size).unwrap_or_default(),
            streams_group_max_size: usize::try_from(keys.streams_group.group_streams_max_size)
                .unwrap_or_default(),
            share_initialize_retry_interval_ms: share.group_share_initialize_retry_interval_ms.into(),
        }
    }
}
