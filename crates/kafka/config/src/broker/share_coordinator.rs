//! The share coordinator, which keeps the state of share partitions.

use crate::key::Key;
use crate::section::section;

section! {
    /// The share coordinator, which keeps the state of share partitions.
    pub struct ShareCoordinatorConfig {
        /// Number of partitions of `__share_group_state`. Do not change it after the topic has been created.
        share_coordinator_state_topic_num_partitions: i32 =
            Key::int("share.coordinator.state.topic.num.partitions", 50)
            .at_least(1)
            .high(),

        /// The replication factor of `__share_group_state`. The topic is not created until the cluster has at
        /// least this many brokers.
        share_coordinator_state_topic_replication_factor: i16 =
            Key::short("share.coordinator.state.topic.replication.factor", 3)
            .at_least(1)
            .high(),

        /// Minimum number of in-sync replicas that must store a write to `__share_group_state`.
        share_coordinator_state_topic_min_isr: i16 = Key::short("share.coordinator.state.topic.min.isr", 2)
            .at_least(1)
            .high(),

        /// Maximum segment size of `__share_group_state` in bytes.
        share_coordinator_state_topic_segment_bytes: i32 =
            Key::int("share.coordinator.state.topic.segment.bytes", 104_857_600)
            .at_least(1)
            .high(),

        /// The compression codec of `__share_group_state`, as a number: 0 for none, 1 for gzip, 2 for snappy, 3
        /// for lz4 or 4 for zstd.
        share_coordinator_state_topic_compression_codec: i32 =
            Key::int("share.coordinator.state.topic.compression.codec", 0)
            .high(),

        /// Milliseconds between two deletions of outdated records in the share state topic.
        share_coordinator_state_topic_prune_interval_ms: i32 =
            Key::int("share.coordinator.state.topic.prune.interval.ms", 300_000)
            .at_least(1)
            .low()
            .internal(),

        /// Maximum number of update records between two snapshots of a share partition's state.
        share_coordinator_snapshot_update_records_per_snapshot: i32 =
            Key::int("share.coordinator.snapshot.update.records.per.snapshot", 500)
            .between(0, 500),

        /// Milliseconds after which a snapshot of an idle share partition's state is written.
        share_coordinator_cold_partition_snapshot_interval_ms: i32 =
            Key::int("share.coordinator.cold.partition.snapshot.interval.ms", 300_000)
            .at_least(1)
            .low()
            .internal(),

        /// Number of threads that run the share coordinator.
        share_coordinator_threads: i32 = Key::int("share.coordinator.threads", 1).at_least(1),

        /// Number of bytes that the share coordinator reads at a time when it loads a partition of
        /// `__share_group_state`.
        share_coordinator_load_buffer_size: i32 = Key::int("share.coordinator.load.buffer.size", 5_242_880)
            .at_least(1)
            .high(),

        /// Maximum time in milliseconds that a write of share group state waits to be replicated.
        share_coordinator_write_timeout_ms: i32 = Key::int("share.coordinator.write.timeout.ms", 5000)
            .at_least(1)
            .high(),

        /// Time in milliseconds that the share coordinator collects records before it writes them. With -1, it
        /// collects records only while it has other work queued.
        share_coordinator_append_linger_ms: i32 = Key::int("share.coordinator.append.linger.ms", -1)
            .at_least(-1),

        /// Maximum size in bytes of the buffer that the share coordinator keeps for reuse between writes.
        share_coordinator_cached_buffer_max_bytes: i32 =
            Key::int("share.coordinator.cached.buffer.max.bytes", 1_048_588)
            .at_least(524_288)
            .cluster_wide(),
    }
}
