//! Configuration that groups can override.

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Configuration that groups can override.
    pub struct GroupConfig {
        /// Time in milliseconds without a heartbeat after which a member is removed from its consumer group.
        consumer_session_timeout_ms: i32 = Key::int("consumer.session.timeout.ms", 45_000).at_least(1)
            .inherits(&["group.consumer.session.timeout.ms"]),

        /// Interval in milliseconds at which members of a consumer group send heartbeats.
        consumer_heartbeat_interval_ms: i32 = Key::int("consumer.heartbeat.interval.ms", 5000).at_least(1)
            .inherits(&["group.consumer.heartbeat.interval.ms"]),

        /// Minimum time in milliseconds between two partition assignments of a consumer group.
        consumer_assignment_interval_ms: i32 = Key::int("consumer.assignment.interval.ms", 1000).at_least(0)
            .inherits(&["group.consumer.assignment.interval.ms"]),

        /// Time in milliseconds without a heartbeat after which a member is removed from its share group.
        share_session_timeout_ms: i32 = Key::int("share.session.timeout.ms", 45_000).at_least(1)
            .inherits(&["group.share.session.timeout.ms"]),

        /// Interval in milliseconds at which members of a share group send heartbeats.
        share_heartbeat_interval_ms: i32 = Key::int("share.heartbeat.interval.ms", 5000).at_least(1)
            .inherits(&["group.share.heartbeat.interval.ms"]),

        /// Time in milliseconds that a record stays locked for the share consumer that acquired it.
        share_record_lock_duration_ms: i32 = Key::int("share.record.lock.duration.ms", 30_000).at_least(1000)
            .inherits(&["group.share.record.lock.duration.ms"]),

        /// Maximum number of times that a record is delivered to a share group.
        share_delivery_count_limit: i32 = Key::int("share.delivery.count.limit", 5).at_least(2)
            .inherits(&["group.share.delivery.count.limit"]),

        /// Maximum number of records per partition that a share group can have acquired but not yet
        /// acknowledged.
        share_partition_max_record_locks: i32 = Key::int("share.partition.max.record.locks", 2000)
            .at_least(100)
            .inherits(&["group.share.partition.max.record.locks"]),

        /// Where a share group starts to read a partition for the first time: `earliest`, `latest`, or
        /// `by_duration:PnDTnHnMn.nS` to go back by the given duration.
        share_auto_offset_reset: String = Key::string("share.auto.offset.reset", "latest")
            .share_offset_reset(),

        /// Whether a share group skips the records of open and aborted transactions (`read_committed`) or reads
        /// all records (`read_uncommitted`).
        share_isolation_level: String = Key::string("share.isolation.level", "read_uncommitted")
            .one_of(&["read_committed", "read_uncommitted"]),

        /// Whether members of a share group may renew the locks on records that they are still processing.
        share_renew_acknowledge_enable: bool = Key::boolean("share.renew.acknowledge.enable", true),

        /// Minimum time in milliseconds between two partition assignments of a share group.
        share_assignment_interval_ms: i32 = Key::int("share.assignment.interval.ms", 1000).at_least(0)
            .inherits(&["group.share.assignment.interval.ms"]),

        /// The dead-letter topic for records that a share group rejects or that exceed its delivery limit; an
        /// empty value disables it. It requires version 2 of the feature `share.version`.
        errors_deadletterqueue_topic_name: String = Key::string("errors.deadletterqueue.topic.name", ""),

        /// Whether a share group's dead-letter records include the key and value of the original record. If
        /// `false`, they contain only headers that identify the original record.
        errors_deadletterqueue_copy_record_enable: bool =
            Key::boolean("errors.deadletterqueue.copy.record.enable", false),

        /// Delay in milliseconds before a share group first redelivers a record that a member has released or
        /// whose lock has expired. 0 disables retry delays.
        ottla_share_retry_delay_ms: i64 = Key::long("ottla.share.retry.delay.ms", 0).at_least(0).internal(),

        /// The factor by which a share group's retry delay grows with each further delivery of a record
        /// (exponential backoff).
        ottla_share_retry_delay_multiplier: f64 = Key::double("ottla.share.retry.delay.multiplier", 2.0)
            .within(1.0, 100.0)
            .internal(),

        /// Maximum delay in milliseconds before a share group redelivers a record.
        ottla_share_retry_delay_max_ms: i64 = Key::long("ottla.share.retry.delay.max.ms", 900_000)
            .between(1, 86_400_000)
            .internal(),

        /// Time in milliseconds without a heartbeat after which a member is removed from its streams group.
        streams_session_timeout_ms: i32 = Key::int("streams.session.timeout.ms", 45_000).at_least(1)
            .inherits(&["group.streams.session.timeout.ms"]),

        /// Interval in milliseconds at which members of a streams group send heartbeats.
        streams_heartbeat_interval_ms: i32 = Key::int("streams.heartbeat.interval.ms", 5000).at_least(1)
            .inherits(&["group.streams.heartbeat.interval.ms"]),

        /// Number of standby replicas for each task of a streams group.
        streams_num_standby_replicas: i32 = Key::int("streams.num.standby.replicas", 0).at_least(0)
            .inherits(&["group.streams.num.standby.replicas"]),

        /// Time in milliseconds that a new streams group waits for more members before its first rebalance.
        streams_initial_rebalance_delay_ms: i32 = Key::int("streams.initial.rebalance.delay.ms", 3000)
            .at_least(0)
            .inherits(&["group.streams.initial.rebalance.delay.ms"]),

        /// Minimum time in milliseconds between two task assignments of a streams group.
        streams_assignment_interval_ms: i32 = Key::int("streams.assignment.interval.ms", 1000).at_least(0)
            .inherits(&["group.streams.assignment.interval.ms"]),

        /// The task assignor of a streams group. Only `sticky` is available.
        streams_assignor_name: Option<String> = Key::optional(Type::String, "streams.assignor.name")
            .inherits(&["group.streams.assignors"])
            .needs_4_4(),

        /// The client tags used to place the standby tasks of a streams group in different racks.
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
