//! The log cleaner, which compacts logs.

use crate::key::Key;
use crate::section::section;

section! {
    /// The log cleaner, which compacts logs.
    pub struct CleanerConfig {
        /// Number of threads that compact logs.
        log_cleaner_threads: i32 = Key::int("log.cleaner.threads", 1).at_least(0).cluster_wide(),

        /// Maximum combined read and write rate of all log cleaner threads, in bytes per second.
        log_cleaner_io_max_bytes_per_second: f64 =
            Key::double("log.cleaner.io.max.bytes.per.second", f64::MAX)
            .cluster_wide(),

        /// Total memory in bytes for the offset maps that the log cleaner threads use to find duplicate keys.
        /// Each thread requires at least 1 MiB.
        log_cleaner_dedupe_buffer_size: i64 = Key::long("log.cleaner.dedupe.buffer.size", 134_217_728)
            .cluster_wide(),

        /// Total memory in bytes for the read and write buffers of all log cleaner threads.
        log_cleaner_io_buffer_size: i32 = Key::int("log.cleaner.io.buffer.size", 524_288)
            .at_least(0)
            .cluster_wide(),

        /// How full the log cleaner's offset map may become, from 0 to 1. A higher value compacts more of the
        /// log in one pass but causes more hash collisions.
        log_cleaner_io_buffer_load_factor: f64 = Key::double("log.cleaner.io.buffer.load.factor", 0.9)
            .cluster_wide(),

        /// Time in milliseconds that a log cleaner thread sleeps when no log needs compaction.
        log_cleaner_backoff_ms: i64 = Key::long("log.cleaner.backoff.ms", 15_000).at_least(0).cluster_wide(),

        /// The fraction of a log, from 0 to 1, that must be uncompacted before the cleaner compacts the log.
        /// The topic setting `min.cleanable.dirty.ratio` overrides it.
        log_cleaner_min_cleanable_ratio: f64 = Key::double("log.cleaner.min.cleanable.ratio", 0.5)
            .within(0.0, 1.0)
            .cluster_wide(),

        /// Whether the log cleaner runs. If it is disabled, compacted topics grow without limit.
        log_cleaner_enable: bool = Key::boolean("log.cleaner.enable", true),

        /// Time in milliseconds that a compacted log keeps a tombstone, so that slow consumers still see the
        /// deletion.
        log_cleaner_delete_retention_ms: i64 = Key::long("log.cleaner.delete.retention.ms", 86_400_000)
            .at_least(0)
            .cluster_wide(),

        /// Minimum time in milliseconds that a new record is protected from compaction.
        log_cleaner_min_compaction_lag_ms: i64 = Key::long("log.cleaner.min.compaction.lag.ms", 0)
            .at_least(0)
            .cluster_wide(),

        /// Maximum time in milliseconds before a new record becomes eligible for compaction.
        log_cleaner_max_compaction_lag_ms: i64 = Key::long("log.cleaner.max.compaction.lag.ms", i64::MAX)
            .at_least(1)
            .cluster_wide(),
    }
}
