//! Log directories, and defaults of topics for their logs.

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Log directories, and defaults of topics for their logs.
    pub struct LogDefaultsConfig {
        /// Partitions of a topic that is created without a number of partitions.
        num_partitions: i32 = Key::int("num.partitions", 1).at_least(1),

        /// Directory of the logs, used if `log.dirs` is not set.
        log_dir: Vec<String> = Key::list("log.dir", "/tmp/kafka-logs").distinct_non_empty().high(),

        /// Directories of the logs, separated by commas. Not set: `log.dir`.
        log_dirs: Option<Vec<String>> = Key::optional(Type::List, "log.dirs").distinct_non_empty().high(),

        /// Log directories that receive no new replicas, separated by commas; `*` alone stands for all
        /// (KIP-1066).
        cordoned_log_dirs: Vec<String> = Key::list("cordoned.log.dirs", "").distinct().per_broker(),

        /// Largest size of a log segment in bytes. Topics override it as `segment.bytes`.
        log_segment_bytes: i32 = Key::int("log.segment.bytes", 1_073_741_824)
            .at_least(1_048_576)
            .high()
            .cluster_wide(),

        /// Milliseconds after which a segment is rolled even if it is not full. Not set: `log.roll.hours`.
        log_roll_ms: Option<i64> = Key::optional(Type::Long, "log.roll.ms").high().cluster_wide(),

        /// Hours after which a segment is rolled even if it is not full, if `log.roll.ms` is not set.
        log_roll_hours: i32 = Key::int("log.roll.hours", 168).at_least(1).high(),

        /// Maximum random reduction in milliseconds of the time to roll, so that segments do not roll all at once. Not
        /// set: `log.roll.jitter.hours`.
        log_roll_jitter_ms: Option<i64> = Key::optional(Type::Long, "log.roll.jitter.ms")
            .high()
            .cluster_wide(),

        /// Maximum random reduction in hours of the time to roll, if `log.roll.jitter.ms` is not set.
        log_roll_jitter_hours: i32 = Key::int("log.roll.jitter.hours", 0).at_least(0).high(),

        /// Milliseconds a segment is kept. -1: for ever. Not set: `log.retention.minutes`.
        log_retention_ms: Option<i64> = Key::optional(Type::Long, "log.retention.ms").high().cluster_wide(),

        /// Minutes a segment is kept, if `log.retention.ms` is not set. Negative: for ever. Not set:
        /// `log.retention.hours`.
        log_retention_minutes: Option<i32> = Key::optional(Type::Int, "log.retention.minutes").high(),

        /// Hours a segment is kept, if neither `log.retention.ms` nor `log.retention.minutes` is set. Negative:
        /// for ever.
        log_retention_hours: i32 = Key::int("log.retention.hours", 168).high(),

        /// Size in bytes above which the oldest segments of a partition are deleted. -1: no limit.
        log_retention_bytes: i64 = Key::long("log.retention.bytes", -1).high().cluster_wide(),

        /// Milliseconds between two checks for segments that may be deleted.
        log_retention_check_interval_ms: i64 = Key::long("log.retention.check.interval.ms", 300_000)
            .at_least(1),

        /// What happens to old segments: `delete` by time and size, `compact` to the last record of each key,
        /// both, or nothing if empty. Topics override it as `cleanup.policy`.
        log_cleanup_policy: Vec<String> = Key::list("log.cleanup.policy", "delete")
            .distinct_of(&["compact", "delete"])
            .cluster_wide(),

        /// Largest size of an offset or time index in bytes.
        log_index_size_max_bytes: i32 = Key::int("log.index.size.max.bytes", 10_485_760)
            .at_least(4)
            .cluster_wide(),

        /// Bytes of log between two entries of the offset index.
        log_index_interval_bytes: i32 = Key::int("log.index.interval.bytes", 4096).at_least(0).cluster_wide(),

        /// Records appended to a partition before its log is flushed to disk.
        log_flush_interval_messages: i64 = Key::long("log.flush.interval.messages", i64::MAX)
            .at_least(1)
            .high()
            .cluster_wide(),

        /// Milliseconds between renaming the files of a deleted segment and removing them.
        log_segment_delete_delay_ms: i64 = Key::long("log.segment.delete.delay.ms", 60_000)
            .at_least(0)
            .high()
            .cluster_wide(),

        /// Milliseconds between two checks for logs to flush.
        log_flush_scheduler_interval_ms: i64 = Key::long("log.flush.scheduler.interval.ms", i64::MAX).high(),

        /// Maximum time in milliseconds that a record stays unflushed. Not set: `log.flush.scheduler.interval.ms`.
        log_flush_interval_ms: Option<i64> = Key::optional(Type::Long, "log.flush.interval.ms")
            .high()
            .cluster_wide(),

        /// Whether logs are synced and checkpointed in the background, so that a start after a crash reads only their newest records.
        ottla_quick_restart_enable: bool = Key::boolean("ottla.quick.restart.enable", true).internal(),
        /// Whether a journal in each log directory makes the records of many partitions durable with one sync, under `flush.messages`.
        /// After a power failure, this release must then start once before Apache Kafka or an earlier one uses the directory.
        ottla_flush_journal_enable: bool = Key::boolean("ottla.flush.journal.enable", true).internal(),
        /// Whether the records, offsets and states of all transactions are synced before they are acknowledged, as soon as one topic has `flush.messages=1`.
        ottla_flush_transactions_enable: bool = Key::boolean("ottla.flush.transactions.enable", true).internal(),
        /// Whether the checksums of batches older than five seconds are verified before consumers and followers get them.
        ottla_verify_reads_enable: bool = Key::boolean("ottla.verify.reads.enable", true).internal(),
        /// Bytes per second at which the scrubber verifies the stored batches of a broker. 0 disables it, except for `ottla scrub`.
        ottla_scrub_bytes_per_second: i64 = Key::long("ottla.scrub.bytes.per.second", 3 << 20).at_least(0).internal(),
        /// Milliseconds from the end of one pass of the scrubber to the start of the next.
        ottla_scrub_interval_ms: i64 = Key::long("ottla.scrub.interval.ms", 86_400_000).at_least(1000).internal(),
        /// Limit on the bytes of damaged files that a log directory keeps for seven days. The oldest files are removed first.
        ottla_quarantine_bytes: i64 = Key::long("ottla.quarantine.bytes", 4 << 30).at_least(0).internal(),
        /// Whether the node decompresses only a sample of a connection's batches to check their records. A malformed batch may then be
        /// stored, and stops consumers, queries and erasures that reach it. Compacted topics and those with a contract are always checked.
        ottla_trust_compressed_enable: bool = Key::boolean("ottla.trust.compressed.enable", false).internal(),
        /// Milliseconds between two writes of the recovery point checkpoint.
        log_flush_offset_checkpoint_interval_ms: i32 =
            Key::int("log.flush.offset.checkpoint.interval.ms", 60_000)
            .at_least(0)
            .high(),

        /// Milliseconds between two writes of the log start offset checkpoint.
        log_flush_start_offset_checkpoint_interval_ms: i32 =
            Key::int("log.flush.start.offset.checkpoint.interval.ms", 60_000)
            .at_least(0)
            .high(),

        /// Whether the files of new segments are preallocated.
        log_preallocate: bool = Key::boolean("log.preallocate", false).cluster_wide(),

        /// Threads per log directory that load logs at start and flush them at shutdown.
        num_recovery_threads_per_data_dir: i32 = Key::int("num.recovery.threads.per.data.dir", 2)
            .at_least(1)
            .high()
            .cluster_wide(),

        /// Whether a metadata request for a missing topic creates it.
        auto_create_topics_enable: bool = Key::boolean("auto.create.topics.enable", true).high(),

        /// In-sync replicas that must have a record before a producer with acks=all gets its response.
        min_insync_replicas: i32 = Key::int("min.insync.replicas", 1).at_least(1).high().cluster_wide(),

        /// Whether records keep the producer's timestamp (`CreateTime`) or get the leader's (`LogAppendTime`).
        log_message_timestamp_type: String = Key::string("log.message.timestamp.type", "CreateTime")
            .one_of(&["CreateTime", "LogAppendTime"])
            .cluster_wide(),

        /// Maximum time in milliseconds by which a record's timestamp may be before the broker's time; older records
        /// are refused. Only with `CreateTime`.
        log_message_timestamp_before_max_ms: i64 = Key::long("log.message.timestamp.before.max.ms", i64::MAX)
            .at_least(0)
            .cluster_wide(),

        /// Maximum time in milliseconds by which a record's timestamp may be after the broker's time; later records are
        /// refused. Only with `CreateTime`.
        log_message_timestamp_after_max_ms: i64 = Key::long("log.message.timestamp.after.max.ms", 3_600_000)
            .at_least(0)
            .cluster_wide(),

        /// Class of the policy that may refuse to create a topic; used by controllers.
        create_topic_policy_class_name: Option<String> =
            Key::optional(Type::Class, "create.topic.policy.class.name")
            .low()
            .refused(),

        /// Class of the policy that may refuse a change of configuration; used by controllers.
        alter_config_policy_class_name: Option<String> =
            Key::optional(Type::Class, "alter.config.policy.class.name")
            .low()
            .refused(),

        /// Milliseconds after which a broker stops if it cannot tell the controller that a log directory with leaders
        /// has failed.
        log_dir_failure_timeout_ms: i64 = Key::long("log.dir.failure.timeout.ms", 30_000).at_least(1).low()
            .without_effect(),

        /// Milliseconds after start before the periodic log tasks run for the first time. For tests only.
        log_initial_task_delay_ms: i64 = Key::long("log.initial.task.delay.ms", 30_000)
            .at_least(0)
            .low()
            .internal(),
    }
}
