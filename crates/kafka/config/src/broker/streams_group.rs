//! Groups of the streams protocol (KIP-1071).

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Groups of the streams protocol (KIP-1071).
    pub struct StreamsGroupConfig {
        /// Milliseconds without heartbeat after which a member is removed. Groups override it as
        /// `streams.session.timeout.ms`.
        group_streams_session_timeout_ms: i32 = Key::int("group.streams.session.timeout.ms", 45_000)
            .at_least(1),

        /// Minimum session timeout in milliseconds.
        group_streams_min_session_timeout_ms: i32 = Key::int("group.streams.min.session.timeout.ms", 45_000)
            .at_least(1),

        /// Maximum session timeout in milliseconds.
        group_streams_max_session_timeout_ms: i32 = Key::int("group.streams.max.session.timeout.ms", 60_000)
            .at_least(1),

        /// Milliseconds between the heartbeats of a member. Groups override it as
        /// `streams.heartbeat.interval.ms`.
        group_streams_heartbeat_interval_ms: i32 = Key::int("group.streams.heartbeat.interval.ms", 5000)
            .at_least(1),

        /// Minimum heartbeat interval in milliseconds.
        group_streams_min_heartbeat_interval_ms: i32 =
            Key::int("group.streams.min.heartbeat.interval.ms", 5000)
            .at_least(1),

        /// Maximum heartbeat interval in milliseconds.
        group_streams_max_heartbeat_interval_ms: i32 =
            Key::int("group.streams.max.heartbeat.interval.ms", 15_000)
            .at_least(1),

        /// Maximum number of members of a streams group.
        group_streams_max_size: i32 = Key::int("group.streams.max.size", i32::MAX).at_least(1),

        /// Standby replicas of each task. Groups override it as `streams.num.standby.replicas`.
        group_streams_num_standby_replicas: i32 = Key::int("group.streams.num.standby.replicas", 0)
            .at_least(0),

        /// Maximum for the number of standby replicas.
        group_streams_max_standby_replicas: i32 = Key::int("group.streams.max.standby.replicas", 2)
            .at_least(0),

        /// Milliseconds that the first rebalance of a new group waits for more members. Groups override it as
        /// `streams.initial.rebalance.delay.ms`.
        group_streams_initial_rebalance_delay_ms: i32 =
            Key::int("group.streams.initial.rebalance.delay.ms", 3000)
            .at_least(0),

        /// Minimum time in milliseconds between two assignments of a group. Groups override it as
        /// `streams.assignment.interval.ms`.
        group_streams_assignment_interval_ms: i32 = Key::int("group.streams.assignment.interval.ms", 1000)
            .at_least(0)
            .cluster_wide(),

        /// Minimum assignment interval in milliseconds.
        group_streams_min_assignment_interval_ms: i32 =
            Key::int("group.streams.min.assignment.interval.ms", 0)
            .at_least(0),

        /// Maximum assignment interval in milliseconds.
        group_streams_max_assignment_interval_ms: i32 =
            Key::int("group.streams.max.assignment.interval.ms", 15_000)
            .at_least(0),

        /// Assignors of tasks. There is one, `sticky`.
        group_streams_assignors: Vec<String> = Key::list("group.streams.assignors", "sticky").distinct_non_empty(),

        /// Client tags by which standby tasks are kept apart. Groups override it as `streams.rack.aware.assignment.tags`.
        group_streams_rack_aware_assignment_tags: Vec<String> =
            Key::list("group.streams.rack.aware.assignment.tags", "")
            .distinct()
            .low()
            .without_effect_since("standby tasks are kept apart by process, not by tags"),

        /// Class of the plug-in that stores descriptions of topologies (KIP-1331).
        group_streams_topology_description_plugin_class: Option<String> =
            Key::optional(Type::Class, "group.streams.topology.description.plugin.class")
            .without_effect_since("a node runs no Java classes, so descriptions of topologies are not stored"),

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
