//! Groups of the consumer protocol (KIP-848).

use crate::key::Key;
use crate::section::section;

section! {
    /// Groups of the consumer protocol (KIP-848).
    pub struct ConsumerGroupConfig {
        /// Time in milliseconds without a heartbeat after which a member is removed from its consumer group.
        /// The group setting `consumer.session.timeout.ms` overrides it.
        group_consumer_session_timeout_ms: i32 = Key::int("group.consumer.session.timeout.ms", 45_000)
            .at_least(1),

        /// The lowest value allowed for `group.consumer.session.timeout.ms` and for the group setting
        /// `consumer.session.timeout.ms`.
        group_consumer_min_session_timeout_ms: i32 = Key::int("group.consumer.min.session.timeout.ms", 45_000)
            .at_least(1),

        /// The highest value allowed for `group.consumer.session.timeout.ms` and for the group setting
        /// `consumer.session.timeout.ms`.
        group_consumer_max_session_timeout_ms: i32 = Key::int("group.consumer.max.session.timeout.ms", 60_000)
            .at_least(1),

        /// Interval in milliseconds at which members of a consumer group send heartbeats. The group setting
        /// `consumer.heartbeat.interval.ms` overrides it.
        group_consumer_heartbeat_interval_ms: i32 = Key::int("group.consumer.heartbeat.interval.ms", 5000)
            .at_least(1),

        /// The lowest value allowed for `group.consumer.heartbeat.interval.ms` and for the group setting
        /// `consumer.heartbeat.interval.ms`.
        group_consumer_min_heartbeat_interval_ms: i32 =
            Key::int("group.consumer.min.heartbeat.interval.ms", 5000)
            .at_least(1),

        /// The highest value allowed for `group.consumer.heartbeat.interval.ms` and for the group setting
        /// `consumer.heartbeat.interval.ms`.
        group_consumer_max_heartbeat_interval_ms: i32 =
            Key::int("group.consumer.max.heartbeat.interval.ms", 15_000)
            .at_least(1),

        /// Maximum number of members of a consumer group.
        group_consumer_max_size: i32 = Key::int("group.consumer.max.size", i32::MAX).at_least(1),

        /// Comma-separated list of the server-side assignors that consumer groups can use, by name (`uniform`,
        /// `range`) or by class. The first entry is the default.
        group_consumer_assignors: Vec<String> = Key::list("group.consumer.assignors", "uniform,range")
            .distinct_non_empty(),

        /// The directions in which a group that has members can be converted between the classic and the
        /// consumer protocol: `upgrade` (to consumer), `downgrade` (to classic), `bidirectional` or `disabled`.
        group_consumer_migration_policy: String =
            Key::string("group.consumer.migration.policy", "bidirectional")
            .one_of_ignoring_case(&["DISABLED", "DOWNGRADE", "UPGRADE", "BIDIRECTIONAL"]),

        /// Milliseconds between two evaluations of a group's regular expressions.
        group_consumer_regex_refresh_interval_ms: i32 =
            Key::int("group.consumer.regex.refresh.interval.ms", 600_000)
            .at_least(10_000)
            .internal(),

        /// Minimum time in milliseconds between two partition assignments of a consumer group. The group
        /// setting `consumer.assignment.interval.ms` overrides it.
        group_consumer_assignment_interval_ms: i32 = Key::int("group.consumer.assignment.interval.ms", 1000)
            .at_least(0)
            .cluster_wide(),

        /// The lowest value allowed for `group.consumer.assignment.interval.ms` and for the group setting
        /// `consumer.assignment.interval.ms`.
        group_consumer_min_assignment_interval_ms: i32 =
            Key::int("group.consumer.min.assignment.interval.ms", 0)
            .at_least(0),

        /// The highest value allowed for `group.consumer.assignment.interval.ms` and for the group setting
        /// `consumer.assignment.interval.ms`.
        group_consumer_max_assignment_interval_ms: i32 =
            Key::int("group.consumer.max.assignment.interval.ms", 15_000)
            .at_least(0),

        /// Whether assignments are computed on other threads than the coordinator's.
        group_consumer_assignor_offload_enable: bool = Key::boolean("group.consumer.assignor.offload.enable", true)
            .cluster_wide()
            .internal()
            .without_effect(),
    }
}
