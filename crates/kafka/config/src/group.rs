//! Configuration that groups can override.

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Configuration that groups can override.
    pub struct GroupConfig {
        /// Milliseconds without heartbeat after which a member of a consumer group is removed.
        consumer_session_timeout_ms: i32 = Key::int("consumer.session.timeout.ms", 45_000).at_least(1)
            .inherits(&["group.consumer.session.timeout.ms"]),

        /// Milliseconds between the heartbeats of a member of a consumer group.
        consumer_heartbeat_interval_ms: i32 = Key::int("consumer.heartbeat.interval.ms", 5000).at_least(1)
            .inherits(&["group.consumer.heartbeat.interval.ms"]),

        /// Minimum time in milliseconds between two assignments of a consumer group.
        consumer_assignment_interval_ms: i32 = Key::int("consumer.assignment.interval.ms", 1000).at_least(0)
            .inherits(&["group.consumer.assignment.interval.ms"]),

        /// Milliseconds without heartbeat after which a member of a share group is removed.
        share_session_timeout_ms: i32 = Key::int("share.session.timeout.ms", 45_000).at_least(1)
            .inherits(&["group.share.session.timeout.ms"]),

        /// Milliseconds between the heartbeats of a member of a share group.
        share_heartbeat_interval_ms: i32 = Key::int("share.heartbeat.interval.ms", 5000).at_least(1)
            .inherits(&["group.share.heartbeat.interval.ms"]),

        /// Milliseconds for which a record acquired by a member of a share group is locked.
        share_record_lock_duration_ms: i32 = Key::int("share.record.lock.duration.ms", 30_000).at_least(1000)
            .inherits(&["group.share.record.lock.duration.ms"]),

        /// Maximum number of deliveries of a record to a share group.
        share_delivery_count_limit: i32 = Key::int("share.delivery.count.limit", 5).at_least(2)
            .inherits(&["group.share.delivery.count.limit"]),

        /// Maximum number of records of a partition that are acquired by a share group and not acknowledged.
        share_partition_max_record_locks: i32 = Key::int("share.partition.max.record.locks", 2000)
            .at_least(100)
            .inherits(&["group.share.partition.max.record.locks"]),

        /// Start offset of a share group in a partition: `earliest`, `latest`, or `by_duration:PnDTnHnMn.nS` for the
        /// records of this period.
        share_auto_offset_reset: String = Key::string("share.auto.offset.reset", "latest")
            .share_offset_reset(),

        /// Whether a share group reads records of open and aborted transactions: `read_committed` or
        /// `read_uncommitted`.
        share_isolation_level: String = Key::string("share.isolation.level", "read_uncommitted")
            .one_of(&["read_committed", "read_uncommitted"]),

        /// Whether members of a share group may extend the locks of records.
        share_renew_acknowledge_enable: bool = Key::boolean("share.renew.acknowledge.enable", true),

        /// Minimum time in milliseconds between two assignments of a share group.
        share_assignment_interval_ms: i32 = Key::int("share.assignment.interval.ms", 1000).at_least(0)
            .inherits(&["group.share.assignment.interval.ms"]),

        /// The topic that gets a dead letter for each record that a share group rejects or has delivered too often; empty
        /// for none. Needs `share.version` 2.
        errors_deadletterqueue_topic_name: String = Key::string("errors.deadletterqueue.topic.name", ""),

        /// Whether dead letters have the key and value of their record. Otherwise they only have headers that name it.
        errors_deadletterqueue_copy_record_enable: bool =
            Key::boolean("errors.deadletterqueue.copy.record.enable", false),

        /// Milliseconds before a share group delivers a record for the second time, after a member has released it or its
        /// lock has expired; 0 for no delays.
        ottla_share_retry_delay_ms: i64 = Key::long("ottla.share.retry.delay.ms", 0).at_least(0).internal(),

        /// The factor by which the delay of a share group's record grows with each further delivery.
        ottla_share_retry_delay_multiplier: f64 = Key::double("ottla.share.retry.delay.multiplier", 2.0)
            .within(1.0, 100.0)
            .internal(),

        /// The longest delay of a share group's record, in milliseconds.
        ottla_share_retry_delay_max_ms: i64 = Key::long("ottla.share.retry.delay.max.ms", 900_000)
            .between(1, 86_400_000)
            .internal(),

        /// Milliseconds without heartbeat after which a member of a streams group is removed.
        streams_session_timeout_ms: i32 = Key::int("streams.session.timeout.ms", 45_000).at_least(1)
            .inherits(&["group.streams.session.timeout.ms"]),

        /// Milliseconds between the heartbeats of a member of a streams group.
        streams_heartbeat_interval_ms: i32 = Key::int("streams.heartbeat.interval.ms", 5000).at_least(1)
            .inherits(&["group.streams.heartbeat.interval.ms"]),

        /// Standby replicas of each task of a streams group.
        streams_num_standby_replicas: i32 = Key::int("streams.num.standby.replicas", 0).at_least(0)
            .inherits(&["group.streams.num.standby.replicas"]),

        /// Milliseconds that the first rebalance of a new streams group waits for more members.
        streams_initial_rebalance_delay_ms: i32 = Key::int("streams.initial.rebalance.delay.ms", 3000)
            .at_least(0)
            .inherits(&["group.streams.initial.rebalance.delay.ms"]),

        /// Minimum time in milliseconds between two assignments of a streams group.
        streams_assignment_interval_ms: i32 = Key::int("streams.assignment.interval.ms", 1000).at_least(0)
            .inherits(&["group.streams.assignment.interval.ms"]),

        /// Assignor of a streams group's tasks. There is one, `sticky`.
        streams_assignor_name: Option<String> = Key::optional(Type::String, "streams.assignor.name")
            .inherits(&["group.streams.assignors"])
            .needs_4_4(),

        /// Client tags by which the standby tasks of a streams group are kept apart.
        streams_rack_aware_assignment_tags: Vec<String> = Key::list("streams.rack.aware.assignment.tags", "")
            .distinct()
            .low()
            .inherits(&["group.streams.rack.aware.assignment.tags"])
            .needs_4_4()
            .without_effect(),

        /// Milliseconds between two reports of task offsets by a member of a streams group.
        streams_task_offset_interval_ms: i32 = Key::int("streams.task.offset.interval.ms", 60_000).at_least(1)
            .inherits(&["group.streams.task.offset.interval.ms"])
            .needs_4_4()
            .internal(),

        /// Lag at which a member of a streams group counts a warm-up task as ready.
        streams_acceptable_recovery_lag: i64 = Key::long("streams.acceptable.recovery.lag", 10_000).at_least(0)
            .inherits(&["group.streams.acceptable.recovery.lag"])
            .needs_4_4()
            .internal(),

        /// Warm-up tasks of a streams group at a time.
        streams_num_warmup_replicas: i32 = Key::int("streams.num.warmup.replicas", 2).at_least(0)
            .inherits(&["group.streams.num.warmup.replicas"])
            .needs_4_4()
            .internal()
            .without_effect(),

        /// Whether assignments of a consumer group are computed on other threads than the coordinator's.
        consumer_assignor_offload_enable: bool = Key::boolean("consumer.assignor.offload.enable", true)
            .inherits(&["group.consumer.assignor.offload.enable"])
            .needs_4_4()
            .internal()
            .without_effect(),

        /// Whether assignments of a share group are computed on other threads than the coordinator's.
        share_assignor_offload_enable: bool = Key::boolean("share.assignor.offload.enable", true)
            .inherits(&["group.share.assignor.offload.enable"])
            .needs_4_4()
            .internal()
            .without_effect(),

        /// Whether assignments of a streams group are computed on other threads than the coordinator's.
        streams_assignor_offload_enable: bool = Key::boolean("streams.assignor.offload.enable", true)
            .inherits(&["group.streams.assignor.offload.enable"])
            .needs_4_4()
            .internal()
            .without_effect(),
    }
}

impl GroupConfig {
    /// The key that names the dead-letter topic of a share group.
    pub const DEAD_LETTER_TOPIC: &'static str = "errors.deadletterqueue.topic.name";
}
