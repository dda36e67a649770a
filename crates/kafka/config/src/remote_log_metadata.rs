//! The topic with the metadata of remote segments. These keys have the prefix from
//! `remote.log.metadata.manager.impl.prefix`.

use crate::key::Key;
use crate::section::section;

section! {
    /// The topic with the metadata of remote segments. These keys have the prefix from
    /// `remote.log.metadata.manager.impl.prefix`.
    pub struct RemoteLogMetadataConfig {
        /// Number of partitions of the remote log metadata topic. Do not change it after the topic has been
        /// created.
        remote_log_metadata_topic_num_partitions: i32 =
            Key::int("remote.log.metadata.topic.num.partitions", 50)
            .at_least(1)
            .low(),

        /// The replication factor of the remote log metadata topic.
        remote_log_metadata_topic_replication_factor: i16 =
            Key::short("remote.log.metadata.topic.replication.factor", 3)
            .at_least(1)
            .low(),

        /// Minimum number of in-sync replicas that must store a write to the remote log metadata topic.
        remote_log_metadata_topic_min_isr: i16 = Key::short("remote.log.metadata.topic.min.isr", 2)
            .at_least(1)
            .low(),

        /// The retention time of the remote log metadata topic in milliseconds; -1 means no time limit. Any
        /// limit must be longer than the retention time of every tiered topic.
        remote_log_metadata_topic_retention_ms: i64 = Key::long("remote.log.metadata.topic.retention.ms", -1)
            .low(),

        /// Maximum time in milliseconds that the broker waits to read back a record that it has written to the
        /// remote log metadata topic.
        remote_log_metadata_consume_wait_ms: i64 = Key::long("remote.log.metadata.consume.wait.ms", 120_000)
            .at_least(0)
            .low(),

        /// Time in milliseconds between attempts to initialize the remote log metadata manager.
        remote_log_metadata_initialization_retry_interval_ms: i64 =
            Key::long("remote.log.metadata.initialization.retry.interval.ms", 100)
            .at_least(0)
            .low().without_effect(),

        /// Time in milliseconds after which the initialization of the remote log metadata manager fails.
        remote_log_metadata_initialization_retry_max_timeout_ms: i64 =
            Key::long("remote.log.metadata.initialization.retry.max.timeout.ms", 120_000)
            .at_least(0)
            .low().without_effect(),
    }
}
