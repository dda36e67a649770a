//! Log directories, and defaults of topics for their logs.

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Log directories, and defaults of topics for their logs.
    pub struct LogDefaultsConfig {
        /// The number of partitions of topics that are created without an explicit partition count.
        num_partitions: i32 = Key::int("num.partitions", 1).at_least(1),

        /// The directory that stores the partition logs if `log.dirs` is not set.
        log_dir: Vec<String> = Key::list("log.dir", "/tmp/kafka-logs").distinct_non_empty().high(),

        /// Comma-separated list of the directories that store the partition logs. If it is not set, `log.dir`
        /// applies.
        log_dirs: Option<Vec<String>> = Key::optional(Type::List, "log.dirs").distinct_non_empty().high(),

        /// Comma-separated list of log directories that receive no new replicas (KIP-1066). The single value
        /// `*` cordons all log directories.
        cordoned_log_dirs: Vec<String> = Key::list("cordoned.log.dirs", "").distinct().per_broker(),

        /// Maximum size of a log segment in bytes. The topic setting `segment.bytes` overrides it.
        log_segment_bytes: i32 = Key::int("log.segment.bytes", 1_073_741_824)
            .at_least(1_048_576)
            .high()
            .cluster_wide(),

        /// Time in milliseconds after which the broker starts a new segment even if the active segment is not
        /// full. If it is not set, `log.roll.hours` applies.
        log_roll_ms: Option<i64> = Key::optional(Type::Long, "log.roll.ms").high().cluster_wide(),

        /// Time in hours after which the broker starts a new segment even if the active segment is not full. It
        /// applies if `log.roll.ms` is not set.
        log_roll_hours: i32 = Key::int("log.roll.hours", 168).at_least(1).high(),

        /// Maximum random time in milliseconds that is subtracted from the segment roll time, so that segments
        /// do not all roll at once. If it is not set, `log.roll.jitter.hours` applies.
        log_roll_jitter_ms: Option<i64> = Key::optional(Type::Long, "log.roll.jitter.ms")
            .high()
            .cluster_wide(),

        /// Maximum random time in hours that is subtracted from the segment roll time. It applies if
        /// `log.roll.jitter.ms` is not set.
        log_roll_jitter_hours: i32 = Key::int("log.roll.jitter.hours", 0).at_least(0).high(),

        /// Time in milliseconds that the broker keeps a segment before deleting it; -1 means no time limit. If
        /// it is not set, `log.retention.minutes` applies.
        log_retention_ms: Option<i64> = Key::optional(Type::Long, "log.retention.ms").high().cluster_wide(),

        /// The retention time in minutes, which overrides `log.retention.hours` and applies if
        /// `log.retention.ms` is not set. A negative value means no time limit.
        log_retention_minutes: Option<i32> = Key::optional(Type::Int, "log.retention.minutes").high(),

        /// The retention time in hours, which applies if neither `log.retention.ms` nor `log.retention.minutes`
        /// is set. A negative value means no time limit.
        log_retention_hours: i32 = Key::int("log.retention.hours", 168).high(),

        /// The size in bytes above which the broker deletes the oldest segments of a partition. -1 means no
        /// limit.
        log_retention_bytes: i64 = Key::long("log.retention.bytes", -1).high().cluster_wide(),

        /// Interval in milliseconds between checks for segments that have exceeded their retention.
        log_retention_check_interval_ms: i64 = Key::long("log.retention.check.interval.ms", 300_000)
            .at_least(1),

        /// The default cleanup policy: `delete` removes old segments by age and size, `compact` keeps the
        /// latest record of each key, both values can be combined, and an empty list keeps everything. The
        /// topic setting `cleanup.policy` overrides it.
        log_cleanup_policy: Vec<String> = Key::list("log.cleanup.policy", "delete")
            .distinct_of(&["compact", "delete"])
            .cluster_wide(),

        /// Maximum size in bytes of a segment's offset index or time index.
        log_index_size_max_bytes: i32 = Key::int("log.index.size.max.bytes", 10_485_760)
            .at_least(4)
            .cluster_wide(),

        /// Number of bytes appended to a log between two entries of its offset index.
        log_index_interval_bytes: i32 = Key::int("log.index.interval.bytes", 4096).at_least(0).cluster_wide(),

        /// Number of records appended to a partition after which its log is flushed to disk.
        log_flush_interval_messages: i64 = Key::long("log.flush.interval.messages", i64::MAX)
            .at_least(1)
            .high()
            .cluster_wide(),

        /// Time in milliseconds that the files of a deleted segment stay on disk, under a new name, before they
        /// are removed.
        log_segment_delete_delay_ms: i64 = Key::long("log.segment.delete.delay.ms", 60_000)
            .at_least(0)
            .high()
            .cluster_wide(),

        /// Interval in milliseconds between checks for logs that must be flushed to disk.
        log_flush_scheduler_interval_ms: i64 = Key::long("log.flush.scheduler.interval.ms", i64::MAX).high(),

        /// Maximum time in milliseconds before a record is flushed to disk. If it is not set,
        /// `log.flush.scheduler.interval.ms` applies.
        log_flush_interval_ms: Option<i64> = Key::optional(Type::Long, "log.flush.interval.ms")
            .high()
            .cluster_wide(),

        /// Whether the broker syncs and checkpoints its logs in the background, so that recovery after a crash
        /// reads only the newest records.
        ottla_quick_restart_enable: bool = Key::boolean("ottla.quick.restart.enable", true).internal(),
        /// Whether each log directory uses a journal, so that one disk sync makes the records of many
        /// partitions durable for topics with `flush.messages`. After a power failure, start this Ottla release
        /// once before you use the directory with Apache Kafka or an earlier release.
        ottla_flush_journal_enable: bool = Key::boolean("ottla.flush.journal.enable", true).internal(),
        /// Whether the records, offsets and state of all transactions are synced to disk before they are
        /// acknowledged. It takes effect as soon as any topic has `flush.messages=1`.
        ottla_flush_transactions_enable: bool = Key::boolean("ottla.flush.transactions.enable", true).internal(),
        /// Whether the broker verifies the checksums of batches older than five seconds before it sends them to
        /// consumers and followers.
        ottla_verify_reads_enable: bool = Key::boolean("ottla.verify.reads.enable", true).internal(),
        /// The rate, in bytes per second, at which the scrubber checks a broker's stored batches for corruption
        /// in the background. 0 disables background checks, but `ottla scrub` still works.
        ottla_scrub_bytes_per_second: i64 = Key::long("ottla.scrub.bytes.per.second", 3 << 20).at_least(0).internal(),
        /// Time in milliseconds between the end of one background check of all stored batches (a scrubber pass)
        /// and the start of the next.
        ottla_scrub_interval_ms: i64 = Key::long("ottla.scrub.interval.ms", 86_400_000).at_least(1000).internal(),
        /// Maximum total size in bytes of the damaged files that each log directory keeps in quarantine for
        /// seven days. Above the limit, the oldest files are removed first.
        ottla_quarantine_bytes: i64 = Key::long("ottla.quarantine.bytes", 4 << 30).at_least(0).internal(),
        /// Whether the node decompresses and validates only a sample of each connection's compressed batches;
        /// compacted topics and topics with a data contract are always fully validated. If `true`, a malformed
        /// batch can be stored, and it stops any consumer, query or erasure that reaches it.
        ottla_trust_compressed_enable: bool = Key::boolean("ottla.trust.compressed.enable", false).internal(),
        /// Interval in milliseconds at which the broker writes the checkpoint file of log recovery points.
        log_flush_offset_checkpoint_interval_ms: i32 =
            Key::int("log.flush.offset.checkpoint.interval.ms", 60_000)
            .at_least(0)
            .high(),

        /// Interval in milliseconds at which the broker writes the checkpoint file of log start offsets.
        log_flush_start_offset_checkpoint_interval_ms: i32 =
            Key::int("log.flush.start.offset.checkpoint.interval.ms", 60_000)
            .at_least(0)
            .high(),

        /// Whether the files of new segments are preallocated.
        log_preallocate: bool = Key::boolean("log.preallocate", false).cluster_wide(),

        /// Number of threads per log directory that load the logs at startup and flush them at shutdown.
        num_recovery_threads_per_data_dir: i32 = Key::int("num.recovery.threads.per.data.dir", 2)
            .at_least(1)
            .high()
            .cluster_wide(),

        /// Whether the broker creates a topic automatically when a client requests metadata for a topic that
        /// does not exist.
        auto_create_topics_enable: bool = Key::boolean("auto.create.topics.enable", true).high(),

        /// Minimum number of in-sync replicas that must store a record before the broker acknowledges it to a
        /// producer with `acks=all`.
        min_insync_replicas: i32 = Key::int("min.insync.replicas", 1).at_least(1).high().cluster_wide(),

        /// Whether records keep the producer's timestamp (`CreateTime`) or get the time at which the leader
        /// appends them (`LogAppendTime`).
        log_message_timestamp_type: String = Key::string("log.message.timestamp.type", "CreateTime")
            .one_of(&["CreateTime", "LogAppendTime"])
            .cluster_wide(),

        /// How far, in milliseconds, a record's timestamp may be behind the broker's clock before the broker
        /// rejects the record. It applies only if the timestamp type is `CreateTime`.
        log_message_timestamp_before_max_ms: i64 = Key::long("log.message.timestamp.before.max.ms", i64::MAX)
            .at_least(0)
            .cluster_wide(),

        /// How far, in milliseconds, a record's timestamp may be ahead of the broker's clock before the broker
        /// rejects the record. It applies only if the timestamp type is `CreateTime`.
        log_message_timestamp_after_max_ms: i64 = Key::long("log.message.timestamp.after.max.ms", 3_600_000)
            .at_least(0)
            .cluster_wide(),

        /// The policy class that controllers use to validate requests to create topics.
        create_topic_policy_class_name: Option<String> =
            Key::optional(Type::Class, "create.topic.policy.class.name")
            .low()
            .refused(),

        /// The policy class that controllers use to validate configuration changes.
        alter_config_policy_class_name: Option<String> =
            Key::optional(Type::Class, "alter.config.policy.class.name")
            .low()
            .refused(),

        /// Time in milliseconds after which a broker shuts down if it cannot report a failed log directory that
        /// holds leader replicas to the controller.
        log_dir_failure_timeout_ms: i64 = Key::long("log.dir.failure.timeout.ms", 30_000).at_least(1).low()
            .without_effect(),

        /// Milliseconds after start before the periodic log tasks run for the first time. For tests only.
        log_initial_task_delay_ms: i64 = Key::long("log.initial.task.delay.ms", 30_000)
            .at_least(0)
            .low()
            .internal(),
    }
}
