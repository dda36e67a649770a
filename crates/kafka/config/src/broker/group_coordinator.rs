//! The group coordinator, the offsets topic and classic groups.

use crate::key::Key;
use crate::section::section;

section! {
    /// The group coordinator, the offsets topic and classic groups.
    pub struct GroupCoordinatorConfig {
        /// The shortest session timeout, in milliseconds, that a member of a classic group may request.
        group_min_session_timeout_ms: i32 = Key::int("group.min.session.timeout.ms", 6000),

        /// The longest session timeout, in milliseconds, that a member of a classic group may request.
        group_max_session_timeout_ms: i32 = Key::int("group.max.session.timeout.ms", 1_800_000),

        /// Time in milliseconds that a new classic group waits for more members before its first rebalance.
        group_initial_rebalance_delay_ms: i32 = Key::int("group.initial.rebalance.delay.ms", 3000),

        /// Maximum number of members of a classic group.
        group_max_size: i32 = Key::int("group.max.size", i32::MAX).at_least(1),

        /// Comma-separated list of the group protocols that the coordinator supports, which must include
        /// `classic`. This setting is deprecated, because feature versions now enable the protocols.
        group_coordinator_rebalance_protocols: Vec<String> =
            Key::list("group.coordinator.rebalance.protocols", "classic,consumer,streams")
            .distinct_non_empty_of(&["consumer", "classic", "share", "streams"]),

        /// Number of threads that run the group coordinator. Ottla starts at most one thread per CPU core.
        group_coordinator_threads: i32 = Key::int("group.coordinator.threads", 4).at_least(1).high(),

        /// Number of threads for slow tasks of the group coordinator, such as computing assignments.
        group_coordinator_background_threads: i32 = Key::int("group.coordinator.background.threads", 2)
            .at_least(1)
            .high()
            .without_effect(),

        /// Time in milliseconds that the group coordinator collects records before it writes them. With -1, it
        /// collects records only while it has other work queued.
        group_coordinator_append_linger_ms: i32 = Key::int("group.coordinator.append.linger.ms", -1)
            .at_least(-1),

        /// Maximum size in bytes of the buffer that the group coordinator keeps for reuse between writes.
        group_coordinator_cached_buffer_max_bytes: i32 =
            Key::int("group.coordinator.cached.buffer.max.bytes", 1_048_588)
            .at_least(524_288)
            .cluster_wide(),

        /// Maximum size in bytes of the metadata that a consumer can commit together with an offset.
        offset_metadata_max_bytes: i32 = Key::int("offset.metadata.max.bytes", 4096).high(),

        /// Number of bytes that the group coordinator reads at a time when it loads a partition of
        /// `__consumer_offsets`.
        offsets_load_buffer_size: i32 = Key::int("offsets.load.buffer.size", 5_242_880).at_least(1).high(),

        /// Time in minutes that committed offsets are kept after their group becomes empty. For offsets
        /// committed without group membership, the time starts at the commit.
        offsets_retention_minutes: i32 = Key::int("offsets.retention.minutes", 10_080).at_least(1).high(),

        /// Interval in milliseconds between checks for expired committed offsets.
        offsets_retention_check_interval_ms: i64 = Key::long("offsets.retention.check.interval.ms", 600_000)
            .at_least(1)
            .high(),

        /// Number of partitions of `__consumer_offsets`. Do not change it after the topic has been created.
        offsets_topic_num_partitions: i32 = Key::int("offsets.topic.num.partitions", 50).at_least(1).high(),

        /// Maximum segment size of `__consumer_offsets` in bytes. Smaller segments are loaded and compacted
        /// faster.
        offsets_topic_segment_bytes: i32 = Key::int("offsets.topic.segment.bytes", 104_857_600)
            .at_least(1)
            .high(),

        /// The replication factor of `__consumer_offsets`. The topic is not created until the cluster has at
        /// least this many brokers.
        offsets_topic_replication_factor: i16 = Key::short("offsets.topic.replication.factor", 3)
            .at_least(1)
            .high(),

        /// The compression codec of `__consumer_offsets`, as a number: 0 for none, 1 for gzip, 2 for snappy, 3
        /// for lz4 or 4 for zstd.
        offsets_topic_compression_codec: i32 = Key::int("offsets.topic.compression.codec", 0).high(),

        /// Maximum time in milliseconds that an offset commit waits to be replicated.
        offsets_commit_timeout_ms: i32 = Key::int("offsets.commit.timeout.ms", 5000).at_least(1).high(),
    }
}
