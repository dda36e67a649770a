//! Settings of the whole node: threads, limits of requests, compression of topics, plug-ins.

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Settings of the whole node: threads, limits of requests, compression of topics, plug-ins.
    pub struct GeneralConfig {
        /// The former name of `node.id`. If both settings are present, they must have the same value.
        broker_id: i32 = Key::int("broker.id", -1).high(),

        /// The rack or availability zone of this broker. The cluster uses it to spread replicas across racks
        /// and to let consumers fetch from the nearest replica.
        broker_rack: Option<String> = Key::optional(Type::String, "broker.rack"),

        /// Maximum size in bytes, after compression, of a record batch that the broker accepts. The topic
        /// setting `max.message.bytes` overrides it.
        message_max_bytes: i32 = Key::int("message.max.bytes", 1_048_588).at_least(0).high().cluster_wide(),

        /// Maximum size in bytes of a single record in a compressed batch, measured after decompression. The
        /// topic setting of the same name overrides it.
        max_decompressed_message_bytes: i32 = Key::int("max.decompressed.message.bytes", 2_147_483_639)
            .between(1, 2_147_483_639)
            .cluster_wide(),

        /// Number of threads that process requests, including disk access. Ottla uses one thread pool for
        /// requests and network I/O, whose size is this value plus `num.network.threads`, limited to the number
        /// of CPU cores.
        num_io_threads: i32 = Key::int("num.io.threads", 8).at_least(1).high().cluster_wide(),

        /// Number of threads that move replicas between log directories. If it is not set, there is one thread
        /// per log directory.
        num_replica_alter_log_dirs_threads: Option<i32> =
            Key::optional(Type::Int, "num.replica.alter.log.dirs.threads")
            .high(),

        /// Number of threads for background work, such as deleting files and expiring requests.
        background_threads: i32 = Key::int("background.threads", 10).at_least(1).high().cluster_wide()
            .without_effect(),

        /// Time in milliseconds that the node's internal clients wait for a response before they retry or fail
        /// the request.
        request_timeout_ms: i32 = Key::int("request.timeout.ms", 30_000).high(),

        /// Time in milliseconds that the node's internal clients initially wait for a connection to be
        /// established. The time doubles after each failure, up to `socket.connection.setup.timeout.max.ms`.
        socket_connection_setup_timeout_ms: i64 = Key::long("socket.connection.setup.timeout.ms", 10_000)
            .without_effect(),

        /// Maximum time in milliseconds that the node's internal clients wait for a connection to be
        /// established.
        socket_connection_setup_timeout_max_ms: i64 =
            Key::long("socket.connection.setup.timeout.max.ms", 30_000)
            .without_effect(),

        /// The authorizer that checks ACLs. Set it to `org.apache.kafka.metadata.authorizer.StandardAuthorizer`
        /// to enable authorization; if it is empty, every client has every permission.
        authorizer_class_name: String = Key::string("authorizer.class.name", "").non_null().low(),

        /// Comma-separated names of the listeners that open before the authorizer is ready. If it is not set,
        /// these are the controller listeners.
        early_start_listeners: Option<Vec<String>> = Key::optional(Type::List, "early.start.listeners")
            .distinct()
            .high()
            .without_effect(),

        /// Whether topics may be deleted.
        delete_topic_enable: bool = Key::boolean("delete.topic.enable", true).high(),

        /// The default compression for stored batches: a codec, `uncompressed`, or `producer` to keep the
        /// producer's compression. The topic setting of the same name overrides it.
        compression_type: String = Key::string("compression.type", "producer")
            .one_of(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"])
            .high()
            .cluster_wide(),

        /// The gzip compression level that the broker uses when it compresses batches. -1 selects zlib's
        /// default level.
        compression_gzip_level: i32 = Key::int("compression.gzip.level", -1).gzip_level().cluster_wide(),

        /// The LZ4 compression level that the broker uses when it compresses batches.
        compression_lz4_level: i32 = Key::int("compression.lz4.level", 9).between(1, 17).cluster_wide()
            .without_effect_since("Ottla has only one LZ4 compression level"),

        /// The zstd compression level that the broker uses when it compresses batches. Negative levels are
        /// faster but compress less.
        compression_zstd_level: i32 = Key::int("compression.zstd.level", 3)
            .between(-131_072, 22)
            .cluster_wide(),

        /// Maximum number of incremental fetch sessions (KIP-227) on the broker. A client without a session
        /// must list all its partitions in every fetch request.
        max_incremental_fetch_session_cache_slots: i32 =
            Key::int("max.incremental.fetch.session.cache.slots", 1000)
            .at_least(0),

        /// Maximum number of bytes in a fetch response, across all partitions. If the first batch is larger,
        /// the broker still returns it so that the consumer can make progress.
        fetch_max_bytes: i32 = Key::int("fetch.max.bytes", 57_671_680).at_least(1024),

        /// Maximum number of partitions in one response to a request such as DescribeTopicPartitions (KIP-966).
        max_request_partition_size_limit: i32 = Key::int("max.request.partition.size.limit", 2000)
            .at_least(1),

        /// Comma-separated names of the configuration providers that resolve variables in setting values. Each
        /// provider is configured with settings that begin with `config.providers.NAME.`.
        config_providers: Vec<String> = Key::list("config.providers", "").distinct().low().cluster_wide(),

        /// Whether a broker transfers the leadership of its partitions to other brokers before it shuts down.
        controlled_shutdown_enable: bool = Key::boolean("controlled.shutdown.enable", true),

        /// Whether unfinished versions of requests are offered. For tests only.
        unstable_api_versions_enable: bool = Key::boolean("unstable.api.versions.enable", false)
            .high()
            .internal(),

        /// Whether unfinished feature levels may be used. For tests only.
        unstable_feature_versions_enable: bool = Key::boolean("unstable.feature.versions.enable", false)
            .high()
            .internal(),

        /// Comma-separated list of Java security providers. It is accepted for compatibility, but Ottla cannot
        /// load Java classes.
        security_providers: Option<String> = Key::optional(Type::String, "security.providers").low()
            .without_effect(),
    }
}
