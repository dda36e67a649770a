//! Groups of the streams protocol (KIP-1071).

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Groups of the streams protocol (KIP-1071).
    pub struct StreamsGroupConfig {
        /// Time in milliseconds without a heartbeat after which a member is removed from its streams group. The
        /// group setting `streams.session.timeout.ms` overrides it.
        group_streams_session_timeout_ms: i32 = Key::int("group.streams.session.timeout.ms", 45_000)
            .at_least(1),

        /// The lowest value allowed for `group.streams.session.timeout.ms` and for the group setting
        /// `streams.session.timeout.ms`.
        group_streams_min_session_timeout_ms: i32 = Key::int("group.streams.min.session.timeout.ms", 45_000)
            .at_least(1),

        /// The highest value allowed for `group.streams.session.timeout.ms` and for the group setting
        /// `streams.session.timeout.ms`.
        group_streams_max_session_timeout_ms: i32 = Key::int("group.streams.max.session.timeout.ms", 60_000)
            .at_least(1),

        /// Interval in milliseconds at which members of a streams group send heartbeats. The group setting
        /// `streams.heartbeat.interval.ms` overrides it.
        group_streams_heartbeat_interval_ms: i32 = Key::int("group.streams.heartbeat.interval.ms", 5000)
            .at_least(1),

        /// The lowest value allowed for `group.streams.heartbeat.interval.ms` and for the group setting
        /// `streams.heartbeat.interval.ms`.
        group_streams_min_heartbeat_interval_ms: i32 =
            Key::int("group.streams.min.heartbeat.interval.ms", 5000)
            .at_least(1),

        /// The highest value allowed for `group.streams.heartbeat.interval.ms` and for the group setting
        /// `streams.heartbeat.interval.ms`.
        group_streams_max_heartbeat_interval_ms: i32 =
            Key::int("group.streams.max.heartbeat.interval.ms", 15_000)
            .at_least(1),

        /// Maximum number of members of a streams group.
        group_streams_max_size: i32 = Key::int("group.streams.max.size", i32::MAX).at_least(1),

        /// Number of standby replicas for each task of a streams group. The group setting
        /// `streams.num.standby.replicas` overrides it.
        group_streams_num_standby_replicas: i32 = Key::int("group.streams.num.standby.replicas", 0)
            .at_least(0),

        /// The highest value allowed for `group.streams.num.standby.replicas` and for the group setting
        /// `streams.num.standby.replicas`.
        group_streams_max_standby_replicas: i32 = Key::int("group.streams.max.standby.replicas", 2)
            .at_least(0),

        /// Time in milliseconds that a new streams group waits for more members before its first rebalance. The
        /// group setting `streams.initial.rebalance.delay.ms` overrides it.
        group_streams_initial_rebalance_delay_ms: i32 =
            Key::int("group.streams.initial.rebalance.delay.ms", 3000)
            .at_least(0),

        /// Minimum time in milliseconds between two task assignments of a streams group. The group setting
        /// `streams.assignment.interval.ms` overrides it.
        group_streams_assignment_interval_ms: i32 = Key::int("group.streams.assignment.interval.ms", 1000)
            .at_least(0)
            .cluster_wide(),

        /// The lowest value allowed for `group.streams.assignment.interval.ms` and for the group setting
        /// `streams.assignment.interval.ms`.
        group_streams_min_assignment_interval_ms: i32 =
            Key::int("group.streams.min.assignment.interval.ms", 0)
            .at_least(0),

        /// The highest value allowed for `group.streams.assignment.interval.ms` and for the group setting
        /// `streams.assignment.interval.ms`.
        group_streams_max_assignment_interval_ms: i32 =
            Key::int("group.streams.max.assignment.interval.ms", 15_000)
            .at_least(0),

        /// The task assignors that streams groups can use. Only `sticky` is available.
        group_streams_assignors: Vec<String> = Key::list("group.streams.assignors", "sticky").distinct_non_empty(),

        /// The client tags used to place the standby tasks of a streams group in different racks. The group
        /// setting `streams.rack.aware.assignment.tags` overrides it.
        group_streams_rack_aware_assignment_tags: Vec<String> =
            Key::list("group.streams.rack.aware.assignment.tags", "")
            .distinct()
            .low()
            .without_effect_since("standby tasks are spread across processes, regardless of tags"),

        /// The plugin class that stores the topology descriptions of streams groups (KIP-1331).
        group_streams_topology_description_plugin_class: Option<String> =
            Key::optional(Type::Class, "group.streams.topology.description.plugin.class")
            .without_effect_since("Ottla cannot load Java classes, so topology descriptions are not stored"),

        /// Milliseconds between two reports of a member's task offsets. Groups override it as
        /// `streams.task.offset.interval.ms`.
        group_streams_task_offset_interval_ms: i32 = Key::int("group.streams.task.offset.interval.ms", 60_000)
            .at_least(1)
            .internal(),

        /// Minimum interval of task offsets in milliseconds.
        group_streams_min_task_offset_interval_ms: i32 =
            Key::int("group.streams.min.task.offset.interval.ms", 15_000)
            .at_least(1)
            .internal(),

        /// Lag at which a member counts a warm-up task as ready. Groups override it as `streams.acceptable.recovery.lag`.
        group_streams_acceptable_recovery_lag: i64 = Key::long("group.streams.acceptable.recovery.lag", 10_000)
            .at_least(0)
            .internal(),

        /// Warm-up tasks of a group at a time. Groups override it as `streams.num.warmup.replicas`.
        group_streams_num_warmup_replicas: i32 = Key::int("group.streams.num.warmup.replicas", 2)
            .at_least(0)
            .internal()
            .without_effect(),

        /// Maximum for the number of warm-up tasks.
        group_streams_max_warmup_replicas: i32 = Key::int("group.streams.max.warmup.replicas", 20)
            .at_least(0)
            .internal()
            .without_effect(),

        /// Whether assignments are computed on other threads than the coordinator's.
        group_streams_assignor_offload_enable: bool = Key::boolean("group.streams.assignor.offload.enable", true)
            .cluster_wide()
            .internal()
            .without_effect(),
    }
}
