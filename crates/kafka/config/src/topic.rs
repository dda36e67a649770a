//! Configuration that topics can override.

use crate::key::{Key, Type};
use crate::section::section;

const CONTRACTS: &[&str] = &["off", "warn", "enforce"];

const STRATEGIES: &[&str] = &[
    "io.confluent.kafka.serializers.subject.TopicNameStrategy",
    "io.confluent.kafka.serializers.subject.RecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
];

section! {
    /// Configuration that topics can override.
    pub struct TopicConfig {
        /// Maximum size of a log segment in bytes.
        segment_bytes: i32 = Key::int("segment.bytes", 1_073_741_824).at_least(1_048_576)
            .inherits(&["log.segment.bytes"]),

        /// Time in milliseconds after which the broker starts a new segment even if the active segment is not
        /// full.
        segment_ms: i64 = Key::long("segment.ms", 604_800_000).at_least(1)
            .inherits(&["log.roll.ms", "log.roll.hours"]),

        /// Maximum random time in milliseconds that is subtracted from `segment.ms`, so that segments do not
        /// all roll at once.
        segment_jitter_ms: i64 = Key::long("segment.jitter.ms", 0).at_least(0)
            .inherits(&["log.roll.jitter.ms", "log.roll.jitter.hours"]),

        /// Maximum size in bytes of a segment's offset index or time index.
        segment_index_bytes: i32 = Key::int("segment.index.bytes", 10_485_760).at_least(4)
            .inherits(&["log.index.size.max.bytes"]),

        /// Number of records appended to a partition after which its log is flushed to disk.
        flush_messages: i64 = Key::long("flush.messages", i64::MAX).at_least(1)
            .inherits(&["log.flush.interval.messages"]),

        /// Maximum time in milliseconds before a record is flushed to disk.
        flush_ms: i64 = Key::long("flush.ms", i64::MAX).at_least(0)
            .inherits(&["log.flush.interval.ms", "log.flush.scheduler.interval.ms"]),

        /// The size in bytes above which the broker deletes the oldest segments of a partition. -1 means no
        /// limit.
        retention_bytes: i64 = Key::long("retention.bytes", -1)
            .inherits(&["log.retention.bytes"]),

        /// Time in milliseconds that the broker keeps a segment before deleting it. -1 means no time limit.
        retention_ms: i64 = Key::long("retention.ms", 604_800_000).at_least(-1)
            .inherits(&["log.retention.ms", "log.retention.minutes", "log.retention.hours"]),

        /// Whether the topic uses tiered storage. Tiered storage must also be enabled on the brokers; see
        /// `remote.log.storage.system.enable`.
        remote_storage_enable: bool = Key::boolean("remote.storage.enable", false),

        /// Time in milliseconds that a segment stays on local disk if the topic uses tiered storage. -2 means
        /// the value of `retention.ms`.
        local_retention_ms: i64 = Key::long("local.retention.ms", -2).at_least(-2)
            .inherits(&["log.local.retention.ms"]),

        /// Number of bytes of each partition that stay on local disk if the topic uses tiered storage. -2 means
        /// the value of `retention.bytes`.
        local_retention_bytes: i64 = Key::long("local.retention.bytes", -2).at_least(-2)
            .inherits(&["log.local.retention.bytes"]),

        /// Whether the topic stops copying segments to remote storage (KIP-950). Segments that are already
        /// there remain readable.
        remote_log_copy_disable: bool = Key::boolean("remote.log.copy.disable", false),

        /// Whether disabling tiered storage deletes the segments in remote storage (KIP-950).
        remote_log_delete_on_disable: bool = Key::boolean("remote.log.delete.on.disable", false),

        /// Time in milliseconds before a segment is copied to remote storage (KIP-1241). -1 means the local
        /// retention time.
        remote_copy_lag_ms: i64 = Key::long("remote.copy.lag.ms", 0).at_least(-1)
            .inherits(&["log.remote.copy.lag.ms"])
            .needs_4_4(),

        /// Number of newer bytes that a partition must have before a segment is copied to remote storage
        /// (KIP-1241). -1 means the local retention size.
        remote_copy_lag_bytes: i64 = Key::long("remote.copy.lag.bytes", -1).at_least(-1)
            .inherits(&["log.remote.copy.lag.bytes"])
            .needs_4_4(),

        /// Maximum size in bytes of a single record in a compressed batch, measured after decompression. The
        /// broker rejects a produced batch with a larger record, but does not check records that are already
        /// stored.
        max_decompressed_message_bytes: i32 = Key::int("max.decompressed.message.bytes", 2_147_483_639)
            .between(1, 2_147_483_639)
            .inherits(&["max.decompressed.message.bytes"])
            .needs_4_4(),

        /// Maximum size in bytes, after compression, of a record batch that the topic accepts.
        max_message_bytes: i32 = Key::int("max.message.bytes", 1_048_588).at_least(0)
            .inherits(&["message.max.bytes"]),

        /// Number of bytes appended to a log between two entries of its offset index.
        index_interval_bytes: i32 = Key::int("index.interval.bytes", 4096).at_least(0)
            .inherits(&["log.index.interval.bytes"]),

        /// Time in milliseconds that the files of a deleted segment stay on disk, under a new name, before they
        /// are removed.
        file_delete_delay_ms: i64 = Key::long("file.delete.delay.ms", 60_000).at_least(0)
            .inherits(&["log.segment.delete.delay.ms"]),

        /// Time in milliseconds that a compacted log keeps a tombstone, so that slow consumers still see the
        /// deletion.
        delete_retention_ms: i64 = Key::long("delete.retention.ms", 86_400_000).at_least(0)
            .inherits(&["log.cleaner.delete.retention.ms"]),

        /// Minimum time in milliseconds that a new record is protected from compaction.
        min_compaction_lag_ms: i64 = Key::long("min.compaction.lag.ms", 0).at_least(0)
            .inherits(&["log.cleaner.min.compaction.lag.ms"]),

        /// Maximum time in milliseconds before a new record becomes eligible for compaction.
        max_compaction_lag_ms: i64 = Key::long("max.compaction.lag.ms", i64::MAX).at_least(1)
            .inherits(&["log.cleaner.max.compaction.lag.ms"]),

        /// The fraction of a log, from 0 to 1, that must be uncompacted before the cleaner compacts the log.
        min_cleanable_dirty_ratio: f64 = Key::double("min.cleanable.dirty.ratio", 0.5).within(0.0, 1.0)
            .inherits(&["log.cleaner.min.cleanable.ratio"]),

        /// How the topic discards old data: `delete` removes old segments by age and size, and `compact` keeps
        /// the latest record of each key. Both values can be combined, and an empty list keeps everything.
        cleanup_policy: Vec<String> = Key::list("cleanup.policy", "delete")
            .distinct_of(&["compact", "delete"])
            .inherits(&["log.cleanup.policy"]),

        /// Whether an out-of-sync replica may become leader when no in-sync replica is available. Such an
        /// election can lose records.
        unclean_leader_election_enable: bool = Key::boolean("unclean.leader.election.enable", false)
            .inherits(&["unclean.leader.election.enable"]),

        /// Minimum number of in-sync replicas that must store a record before the broker acknowledges it to a
        /// producer with `acks=all`.
        min_insync_replicas: i32 = Key::int("min.insync.replicas", 1).at_least(1)
            .inherits(&["min.insync.replicas"]),

        /// The compression of the topic's stored batches: a codec, `uncompressed`, or `producer` to keep the
        /// producer's compression.
        compression_type: String = Key::string("compression.type", "producer")
            .one_of(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"])
            .inherits(&["compression.type"]),

        /// The gzip compression level that the broker uses when it compresses batches. -1 selects zlib's
        /// default level.
        compression_gzip_level: i32 = Key::int("compression.gzip.level", -1).gzip_level()
            .inherits(&["compression.gzip.level"]),

        /// The LZ4 compression level that the broker uses when it compresses batches.
        compression_lz4_level: i32 = Key::int("compression.lz4.level", 9).between(1, 17)
            .inherits(&["compression.lz4.level"])
            .without_effect_since("Ottla has only one LZ4 compression level"),

        /// The zstd compression level that the broker uses when it compresses batches. Negative levels are
        /// faster but compress less.
        compression_zstd_level: i32 = Key::int("compression.zstd.level", 3).between(-131_072, 22)
            .inherits(&["compression.zstd.level"]),

        /// Whether the files of new segments are preallocated.
        preallocate: bool = Key::boolean("preallocate", false)
            .inherits(&["log.preallocate"]),

        /// Whether records keep the producer's timestamp (`CreateTime`) or get the time at which the leader
        /// appends them (`LogAppendTime`).
        message_timestamp_type: String = Key::string("message.timestamp.type", "CreateTime")
            .one_of(&["CreateTime", "LogAppendTime"])
            .inherits(&["log.message.timestamp.type"]),

        /// How far, in milliseconds, a record's timestamp may be behind the broker's clock before the broker
        /// rejects the record. It applies only if the timestamp type is `CreateTime`.
        message_timestamp_before_max_ms: i64 = Key::long("message.timestamp.before.max.ms", i64::MAX)
            .at_least(0)
            .inherits(&["log.message.timestamp.before.max.ms"]),

        /// How far, in milliseconds, a record's timestamp may be ahead of the broker's clock before the broker
        /// rejects the record. It applies only if the timestamp type is `CreateTime`.
        message_timestamp_after_max_ms: i64 = Key::long("message.timestamp.after.max.ms", 3_600_000)
            .at_least(0)
            .inherits(&["log.message.timestamp.after.max.ms"]),

        /// The replicas whose replication is throttled on the leader side, as a comma-separated list of
        /// `PARTITION:BROKER`, or `*` for all replicas.
        leader_replication_throttled_replicas: Vec<String> =
            Key::list("leader.replication.throttled.replicas", "")
            .throttled_replicas(),

        /// The replicas whose replication is throttled on the follower side, as a comma-separated list of
        /// `PARTITION:BROKER`, or `*` for all replicas.
        follower_replication_throttled_replicas: Vec<String> =
            Key::list("follower.replication.throttled.replicas", "")
            .throttled_replicas(),

        /// Whether share groups may use this topic as their dead-letter topic.
        errors_deadletterqueue_group_enable: bool = Key::boolean("errors.deadletterqueue.group.enable", false),

        /// Whether the broker rejects records whose key does not carry the ID of a schema that is registered
        /// under the topic's subject.
        confluent_key_schema_validation: bool = Key::boolean("confluent.key.schema.validation", false).internal(),

        /// Whether the broker rejects records whose value does not carry the ID of a schema that is registered
        /// under the topic's subject.
        confluent_value_schema_validation: bool = Key::boolean("confluent.value.schema.validation", false).internal(),

        /// The naming strategy that determines the schema registry subject for record keys.
        confluent_key_subject_name_strategy: String =
            Key::string("confluent.key.subject.name.strategy", STRATEGIES[0]).one_of(STRATEGIES).internal(),

        /// The naming strategy that determines the schema registry subject for record values.
        confluent_value_subject_name_strategy: String =
            Key::string("confluent.value.subject.name.strategy", STRATEGIES[0]).one_of(STRATEGIES).internal(),

        /// Whether the broker rejects (`enforce`) or only counts (`warn`) records whose key does not conform to
        /// its [schema](../operating/governance.md#contracts).
        key_contract: String = Key::string("ottla.key.contract", "off").one_of(CONTRACTS).internal(),

        /// Whether the broker rejects (`enforce`) or only counts (`warn`) records whose value does not conform
        /// to its [schema](../operating/governance.md#contracts).
        value_contract: String = Key::string("ottla.value.contract", "off").one_of(CONTRACTS).internal(),

        /// Comma-separated list of the racks in which the topic's replicas may be stored; a trailing `*`
        /// matches any text. An empty value allows all brokers.
        placement: String = Key::string("ottla.placement", "").internal(),

        /// How records travel between availability zones: over the network (`direct`), or through the object
        /// store in `ottla.remote.storage` (`store`), which [costs less but adds
        /// latency](../operating/zones.md).
        cross_zone: String = Key::string("ottla.cross.zone", "direct").one_of(&["direct", "store"]).internal()
            .inherits(&["ottla.cross.zone.default"]),

        /// Set by `ottla restore` to the ID of the original topic and the restored end offsets. Queries and
        /// sink connectors use it to keep their positions after a restore.
        origin: String = Key::string("ottla.origin", "").internal(),

        /// Set by streaming SQL on a query's internal topic. It lists the topics whose partitioning the query's
        /// state depends on; partitions cannot be added to those topics.
        partitioned_like: String = Key::string("ottla.partitioned.like", "").internal(),

        /// Overrides `segment.bytes` without its lower bound. For tests only.
        internal_segment_bytes: Option<i32> = Key::optional(Type::Int, "internal.segment.bytes").internal(),
    }
}

impl TopicConfig {
    /// Whether the topic is compacted.
    pub fn compacts(&self) -> bool {
        self.cleanup_policy.iter().any(|policy| policy == "compact")
    }

    /// Whether old segments are deleted by time and size.
    pub fn deletes(&self) -> bool {
        self.cleanup_policy.iter().any(|policy| policy == "delete")
    }

    /// Whether the leader sets the records' timestamps.
    pub fn stamps_at_append(&self) -> bool {
        self.message_timestamp_type == "LogAppendTime"
    }

    /// Largest size of a log segment in bytes; the internal key for tests has precedence.
    pub fn segment_bytes_max(&self) -> i32 {
        self.internal_segment_bytes.unwrap_or(self.segment_bytes)
    }

    /// Milliseconds that a segment of a tiered topic stays on local disk; -1 for no limit.
    pub fn effective_local_retention_ms(&self) -> i64 {
        if self.local_retention_ms == AS_WHOLE { self.retention_ms } else { self.local_retention_ms }
    }
}

/// Local retention with this value equals the topic's retention.
const AS_WHOLE: i64 = -2;
