//! Share groups (KIP-932).

use crate::key::Key;
use crate::section::section;

section! {
    /// Share groups (KIP-932).
    pub struct ShareGroupConfig {
        /// Time in milliseconds without a heartbeat after which a member is removed from its share group. The
        /// group setting `share.session.timeout.ms` overrides it.
        group_share_session_timeout_ms: i32 = Key::int("group.share.session.timeout.ms", 45_000).at_least(1),

        /// The lowest value allowed for `group.share.session.timeout.ms` and for the group setting
        /// `share.session.timeout.ms`.
        group_share_min_session_timeout_ms: i32 = Key::int("group.share.min.session.timeout.ms", 45_000)
            .at_least(1),

        /// The highest value allowed for `group.share.session.timeout.ms` and for the group setting
        /// `share.session.timeout.ms`.
        group_share_max_session_timeout_ms: i32 = Key::int("group.share.max.session.timeout.ms", 60_000)
            .at_least(1),

        /// Interval in milliseconds at which members of a share group send heartbeats. The group setting
        /// `share.heartbeat.interval.ms` overrides it.
        group_share_heartbeat_interval_ms: i32 = Key::int("group.share.heartbeat.interval.ms", 5000)
            .at_least(1),

        /// The lowest value allowed for `group.share.heartbeat.interval.ms` and for the group setting
        /// `share.heartbeat.interval.ms`.
        group_share_min_heartbeat_interval_ms: i32 = Key::int("group.share.min.heartbeat.interval.ms", 5000)
            .at_least(1),

        /// The highest value allowed for `group.share.heartbeat.interval.ms` and for the group setting
        /// `share.heartbeat.interval.ms`.
        group_share_max_heartbeat_interval_ms: i32 = Key::int("group.share.max.heartbeat.interval.ms", 15_000)
            .at_least(1),

        /// Maximum number of members of a share group.
        group_share_max_size: i32 = Key::int("group.share.max.size", 200).between(1, 1000),

        /// The assignor for share groups, by name (`simple`) or by class. The list must have exactly one entry.
        group_share_assignors: Vec<String> = Key::list("group.share.assignors", "simple")
            .distinct_non_empty()
            .without_effect(),

        /// Whether assignments are computed on other threads than the coordinator's.
        group_share_assignor_offload_enable: bool = Key::boolean("group.share.assignor.offload.enable", true)
            .cluster_wide()
            .internal()
            .without_effect(),

        /// Minimum time in milliseconds between two partition assignments of a share group. The group setting
        /// `share.assignment.interval.ms` overrides it.
        group_share_assignment_interval_ms: i32 = Key::int("group.share.assignment.interval.ms", 1000)
            .at_least(0)
            .cluster_wide(),

        /// The lowest value allowed for `group.share.assignment.interval.ms` and for the group setting
        /// `share.assignment.interval.ms`.
        group_share_min_assignment_interval_ms: i32 = Key::int("group.share.min.assignment.interval.ms", 0)
            .at_least(0),

        /// The highest value allowed for `group.share.assignment.interval.ms` and for the group setting
        /// `share.assignment.interval.ms`.
        group_share_max_assignment_interval_ms: i32 =
            Key::int("group.share.max.assignment.interval.ms", 15_000)
            .at_least(0),

        /// Maximum number of records per partition that a share group can have acquired but not yet
        /// acknowledged. The group setting `share.partition.max.record.locks` overrides it.
        group_share_partition_max_record_locks: i32 = Key::int("group.share.partition.max.record.locks", 2000)
            .between(100, 10_000),

        /// The lowest value allowed for `group.share.partition.max.record.locks` and for the group setting
        /// `share.partition.max.record.locks`.
        group_share_min_partition_max_record_locks: i32 =
            Key::int("group.share.min.partition.max.record.locks", 100)
            .between(100, 2000),

        /// The highest value allowed for `group.share.partition.max.record.locks` and for the group setting
        /// `share.partition.max.record.locks`.
        group_share_max_partition_max_record_locks: i32 =
            Key::int("group.share.max.partition.max.record.locks", 4000)
            .between(2000, 10_000),

        /// Maximum number of times that a record is delivered to a share group. The group setting
        /// `share.delivery.count.limit` overrides it.
        group_share_delivery_count_limit: i32 = Key::int("group.share.delivery.count.limit", 5)
            .between(2, 10),

        /// The lowest value allowed for `group.share.delivery.count.limit` and for the group setting
        /// `share.delivery.count.limit`.
        group_share_min_delivery_count_limit: i32 = Key::int("group.share.min.delivery.count.limit", 2)
            .between(2, 5),

        /// The highest value allowed for `group.share.delivery.count.limit` and for the group setting
        /// `share.delivery.count.limit`.
        group_share_max_delivery_count_limit: i32 = Key::int("group.share.max.delivery.count.limit", 10)
            .between(5, 25),

        /// Time in milliseconds that a record stays locked for the share consumer that acquired it. The group
        /// setting `share.record.lock.duration.ms` overrides it.
        group_share_record_lock_duration_ms: i32 = Key::int("group.share.record.lock.duration.ms", 30_000)
            .between(1000, 3_600_000),

        /// The lowest value allowed for `group.share.record.lock.duration.ms` and for the group setting
        /// `share.record.lock.duration.ms`.
        group_share_min_record_lock_duration_ms: i32 =
            Key::int("group.share.min.record.lock.duration.ms", 15_000)
            .between(1000, 30_000),

        /// The highest value allowed for `group.share.record.lock.duration.ms` and for the group setting
        /// `share.record.lock.duration.ms`.
        group_share_max_record_lock_duration_ms: i32 =
            Key::int("group.share.max.record.lock.duration.ms", 60_000)
            .between(30_000, 3_600_000),

        /// Maximum number of share sessions (the fetch sessions of share consumers) on one broker.
        group_share_max_share_sessions: i32 = Key::int("group.share.max.share.sessions", 2000).at_least(1),

        /// Whether a broker creates the dead-letter topic of a share group if it does not exist.
        errors_deadletterqueue_auto_create_topics_enable: bool =
            Key::boolean("errors.deadletterqueue.auto.create.topics.enable", false)
            .cluster_wide(),

        /// The prefix that the name of a share group's dead-letter topic must have. An empty value allows any
        /// name.
        errors_deadletterqueue_topic_name_prefix: String =
            Key::string("errors.deadletterqueue.topic.name.prefix", "dlq.")
            .cluster_wide(),

        /// Class that writes the dead-letter records of share groups.
        group_share_dlq_manager_class_name: String =
            Key::string("group.share.dlq.manager.class.name", "org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager")
            .internal()
            .without_effect(),

        /// Milliseconds before the initialization of a share partition's state is tried again.
        group_share_initialize_retry_interval_ms: i32 =
            Key::int("group.share.initialize.retry.interval.ms", 30_000)
            .at_least(1)
            .low()
            .internal(),

        /// Class that persists the state of share partitions.
        group_share_persister_class_name: String =
            Key::string("group.share.persister.class.name", "org.apache.kafka.server.share.persister.DefaultStatePersister")
            .internal()
            .without_effect(),

        /// Number of completed share fetch requests after which the broker removes them from its list of
        /// delayed requests (the purgatory).
        share_fetch_purgatory_purge_interval_requests: i32 =
            Key::int("share.fetch.purgatory.purge.interval.requests", 1000)
            .without_effect(),
    }
}
