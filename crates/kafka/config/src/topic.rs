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
        /// Largest size of a log segment in bytes.
        segment_bytes: i32 = Key::int("segment.bytes", 1_073_741_824).at_least(1_048_576)
            .inherits(&["log.segment.bytes"]),

        /// Milliseconds after which a segment is rolled even if it is not full.
        segment_ms: i64 = Key::long("segment.ms", 604_800_000).at_least(1)
            .inherits(&["log.roll.ms", "log.roll.hours"]),

        /// Maximum random reduction of `segment.ms` in milliseconds, so that segments do not roll all at once.
        segment_jitter_ms: i64 = Key::long("segment.jitter.ms", 0).at_least(0)
            .inherits(&["log.roll.jitter.ms", "log.roll.jitter.hours"]),

        /// Largest size of an offset or time index in bytes.
        segment_index_bytes: i32 = Key::int("segment.index.bytes", 10_485_760).at_least(4)
            .inherits(&["log.index.size.max.bytes"]),

        /// Records appended to a partition before its log is flushed to disk.
        flush_messages: i64 = Key::long("flush.messages", i64::MAX).at_least(1)
            .inherits(&["log.flush.interval.messages"]),

        /// Maximum time in milliseconds that a record stays unflushed.
        flush_ms: i64 = Key::long("flush.ms", i64::MAX).at_least(0)
            .inherits(&["log.flush.interval.ms", "log.flush.scheduler.interval.ms"]),

        /// Size in bytes above which the oldest segments of a partition are deleted. -1: no limit.
        retention_bytes: i64 = Key::long("retention.bytes", -1)
            .inherits(&["log.retention.bytes"]),

        /// Milliseconds a segment is kept. -1: for ever.
        retention_ms: i64 = Key::long("retention.ms", 604_800_000).at_least(-1)
            .inherits(&["log.retention.ms", "log.retention.minutes", "log.retention.hours"]),

        /// Whether the topic uses tiered storage. The broker must support it, see `remote.log.storage.system.enable`.
        remote_storage_enable: bool = Key::boolean("remote.storage.enable", false),

        /// Milliseconds a segment of a tiered topic stays on local disk. -2: as long as `retention.ms` says.
        local_retention_ms: i64 = Key::long("local.retention.ms", -2).at_least(-2)
            .inherits(&["log.local.retention.ms"]),

        /// Bytes of a tiered partition kept on local disk. -2: as many as `retention.bytes` says.
        local_retention_bytes: i64 = Key::long("local.retention.bytes", -2).at_least(-2)
            .inherits(&["log.local.retention.bytes"]),

        /// Whether a tiered topic stops copying; segments in remote storage stay readable (KIP-950).
        remote_log_copy_disable: bool = Key::boolean("remote.log.copy.disable", false),

        /// Whether disabling tiered storage deletes the segments in remote storage (KIP-950).
        remote_log_delete_on_disable: bool = Key::boolean("remote.log.delete.on.disable", false),

        /// Milliseconds that a segment of a tiered topic waits before it is copied. -1: as long as it stays on local disk
        /// (KIP-1241).
        remote_copy_lag_ms: i64 = Key::long("remote.copy.lag.ms", 0).at_least(-1)
            .inherits(&["log.remote.copy.lag.ms"])
            .needs_4_4(),

        /// Bytes that follow a segment of a tiered topic before it is copied. -1: as many as stay on local disk (KIP-1241).
        remote_copy_lag_bytes: i64 = Key::long("remote.copy.lag.bytes", -1).at_least(-1)
            .inherits(&["log.remote.copy.lag.bytes"])
            .needs_4_4(),

        /// Maximum size in bytes of one record of a compressed batch after decompression. A producer's batch with a larger
        /// record is refused; stored records are not checked.
        max_decompressed_message_bytes: i32 = Key::int("max.decompressed.message.bytes", 2_147_483_639)
            .between(1, 2_147_483_639)
            .inherits(&["max.decompressed.message.bytes"])
            .needs_4_4(),

        /// Maximum size of a record batch in bytes after compression.
        max_message_bytes: i32 = Key::int("max.message.bytes", 1_048_588).at_least(0)
            .inherits(&["message.max.bytes"]),

        /// Bytes of log between two entries of the offset index.
        index_interval_bytes: i32 = Key::int("index.interval.bytes", 4096).at_least(0)
            .inherits(&["log.index.interval.bytes"]),

        /// Milliseconds between renaming the files of a deleted segment and removing them.
        file_delete_delay_ms: i64 = Key::long("file.delete.delay.ms", 60_000).at_least(0)
            .inherits(&["log.segment.delete.delay.ms"]),

        /// Milliseconds a tombstone is kept in a compacted log, so that slow readers see it.
        delete_retention_ms: i64 = Key::long("delete.retention.ms", 86_400_000).at_least(0)
            .inherits(&["log.cleaner.delete.retention.ms"]),

        /// Minimum time in milliseconds before a record may be compacted.
        min_compaction_lag_ms: i64 = Key::long("min.compaction.lag.ms", 0).at_least(0)
            .inherits(&["log.cleaner.min.compaction.lag.ms"]),

        /// Maximum time in milliseconds until a record may be compacted.
        max_compaction_lag_ms: i64 = Key::long("max.compaction.lag.ms", i64::MAX).at_least(1)
            .inherits(&["log.cleaner.max.compaction.lag.ms"]),

        /// Dirty share of a log at which it is compacted, from 0 to 1.
        min_cleanable_dirty_ratio: f64 = Key::double("min.cleanable.dirty.ratio", 0.5).within(0.0, 1.0)
            .inherits(&["log.cleaner.min.cleanable.ratio"]),

        /// What happens to old segments: `delete` by time and size, `compact` to the last record of each key,
        /// both, or nothing if empty.
        cleanup_policy: Vec<String> = Key::list("cleanup.policy", "delete")
            .distinct_of(&["compact", "delete"])
            .inherits(&["log.cleanup.policy"]),

        /// Whether a replica that is not in sync may become leader if no other is left, which loses records.
        unclean_leader_election_enable: bool = Key::boolean("unclean.leader.election.enable", false)
            .inherits(&["unclean.leader.election.enable"]),

        /// In-sync replicas that must have a record before a producer with acks=all gets its response.
        min_insync_replicas: i32 = Key::int("min.insync.replicas", 1).at_least(1)
            .inherits(&["min.insync.replicas"]),

        /// Compression of the topic's batches: a codec, `uncompressed`, or `producer` to keep what the producer
        /// chose.
        compression_type: String = Key::string("compression.type", "producer")
            .one_of(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"])
            .inherits(&["compression.type"]),

        /// Level of gzip when the broker compresses batches itself. -1 is zlib's own default.
        compression_gzip_level: i32 = Key::int("compression.gzip.level", -1).gzip_level()
            .inherits(&["compression.gzip.level"]),

        /// Level of lz4 when the broker compresses batches itself.
        compression_lz4_level: i32 = Key::int("compression.lz4.level", 9).between(1, 17)
            .inherits(&["compression.lz4.level"])
            .without_effect_since("there is one level of lz4"),

        /// Level of zstd when the broker compresses batches itself. Negative levels are faster and compress less.
        compression_zstd_level: i32 = Key::int("compression.zstd.level", 3).between(-131_072, 22)
            .inherits(&["compression.zstd.level"]),

        /// Whether the files of new segments are preallocated.
        preallocate: bool = Key::boolean("preallocate", false)
            .inherits(&["log.preallocate"]),

        /// Whether records keep the producer's timestamp (`CreateTime`) or get the leader's (`LogAppendTime`).
        message_timestamp_type: String = Key::string("message.timestamp.type", "CreateTime")
            .one_of(&["CreateTime", "LogAppendTime"])
            .inherits(&["log.message.timestamp.type"]),

        /// Maximum time in milliseconds by which a record's timestamp may be before the broker's time; older records
        /// are refused. Only with `CreateTime`.
        message_timestamp_before_max_ms: i64 = Key::long("message.timestamp.before.max.ms", i64::MAX)
            .at_least(0)
            .inherits(&["log.message.timestamp.before.max.ms"]),

        /// Maximum time in milliseconds by which a record's timestamp may be after the broker's time; later records are
        /// refused. Only with `CreateTime`.
        message_timestamp_after_max_ms: i64 = Key::long("message.timestamp.after.max.ms", 3_600_000)
            .at_least(0)
            .inherits(&["log.message.timestamp.after.max.ms"]),

        /// Replicas whose replication is throttled on the leader, as `PARTITION:BROKER` separated by commas, or `*` for
        /// all.
        leader_replication_throttled_replicas: Vec<String> =
            Key::list("leader.replication.throttled.replicas", "")
            .throttled_replicas(),

        /// Replicas whose replication is throttled on the follower, as `PARTITION:BROKER` separated by commas, or `*`
        /// for all.
        follower_replication_throttled_replicas: Vec<String> =
            Key::list("follower.replication.throttled.replicas", "")
            .throttled_replicas(),

        /// Whether share groups may write their dead letters to the topic.
        errors_deadletterqueue_group_enable: bool = Key::boolean("errors.deadletterqueue.group.enable", false),

        /// Whether the broker refuses a key without the id of a schema that the registry has under the topic's subject.
        confluent_key_schema_validation: bool = Key::boolean("confluent.key.schema.validation", false).internal(),

        /// Whether the broker refuses a value without the id of a schema that the registry has under the topic's subject.
        confluent_value_schema_validation: bool = Key::boolean("confluent.value.schema.validation", false).internal(),

        /// How the subject of keys is named.
        confluent_key_subject_name_strategy: String =
            Key::string("confluent.key.subject.name.strategy", STRATEGIES[0]).one_of(STRATEGIES).internal(),

        /// How the subject of values is named.
        confluent_value_subject_name_strategy: String =
            Key::string("confluent.value.subject.name.strategy", STRATEGIES[0]).one_of(STRATEGIES).internal(),

        /// Whether the broker refuses (`enforce`) or only counts (`warn`) records whose key breaks its [schema](../operating/governance.md#contracts).
        key_contract: String = Key::string("ottla.key.contract", "off").one_of(CONTRACTS).internal(),

        /// Whether the broker refuses (`enforce`) or only counts (`warn`) records whose value breaks its [schema](../operating/governance.md#contracts).
        value_contract: String = Key::string("ottla.value.contract", "off").one_of(CONTRACTS).internal(),

        /// The racks that may hold the topic, separated by commas; a `*` at the end of one stands for any text. Empty for all brokers.
        placement: String = Key::string("ottla.placement", "").internal(),

        /// How records get from one zone to another: `direct`, or through the `store` of `ottla.remote.storage`, which [costs less and takes longer](../operating/zones.md).
        cross_zone: String = Key::string("ottla.cross.zone", "direct").one_of(&["direct", "store"]).internal()
            .inherits(&["ottla.cross.zone.default"]),

        /// Set by `ottla restore`: the id of the topic that first had these records, and the restored end offsets. Queries and sinks keep their positions by it.
        origin: String = Key::string("ottla.origin", "").internal(),

        /// Set by SQL on an internal topic of a query: the topics by whose partitions the query keeps its state. They cannot get more partitions.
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
