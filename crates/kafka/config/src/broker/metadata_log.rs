//! The metadata log of the cluster.

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// The metadata log of the cluster.
    pub struct MetadataLogConfig {
        /// The directory that stores the metadata log. If it is not set, the node uses the first log directory.
        metadata_log_dir: Option<String> = Key::optional(Type::String, "metadata.log.dir").high(),

        /// Maximum size of a segment of the metadata log in bytes.
        metadata_log_segment_bytes: i32 = Key::int("metadata.log.segment.bytes", 1_073_741_824)
            .at_least(8_388_608)
            .high(),

        /// Time in milliseconds after which the metadata log starts a new segment even if the active segment is
        /// not full.
        metadata_log_segment_ms: i64 = Key::long("metadata.log.segment.ms", 604_800_000).high(),

        /// The size in bytes above which the node deletes old snapshots and segments of the metadata log.
        metadata_max_retention_bytes: i64 = Key::long("metadata.max.retention.bytes", 104_857_600).high(),

        /// Time in milliseconds that the node keeps old snapshots and segments of the metadata log.
        metadata_max_retention_ms: i64 = Key::long("metadata.max.retention.ms", 604_800_000).high(),

        /// Number of bytes of new metadata records after which the node writes a metadata snapshot.
        metadata_log_max_record_bytes_between_snapshots: i64 =
            Key::long("metadata.log.max.record.bytes.between.snapshots", 20_971_520)
            .at_least(1)
            .high(),

        /// Time in milliseconds after which the node writes a metadata snapshot if there are new metadata
        /// records. 0 disables time-based snapshots.
        metadata_log_max_snapshot_interval_ms: i64 =
            Key::long("metadata.log.max.snapshot.interval.ms", 3_600_000)
            .at_least(0)
            .high(),

        /// Interval in milliseconds at which an idle controller appends a no-op record to the metadata log. 0
        /// disables these records.
        metadata_max_idle_interval_ms: i32 = Key::int("metadata.max.idle.interval.ms", 500).at_least(0).low(),

        /// Overrides `metadata.log.segment.bytes` without its lower bound. For tests only.
        internal_metadata_log_segment_bytes: Option<i32> =
            Key::optional(Type::Int, "internal.metadata.log.segment.bytes")
            .low()
            .internal(),

        /// Maximum size of a batch in the metadata log in bytes. For tests only.
        internal_metadata_max_batch_size_in_bytes: i32 =
            Key::int("internal.metadata.max.batch.size.in.bytes", 8_388_608)
            .low()
            .internal(),

        /// Milliseconds between renaming the files of a deleted segment of the metadata log and removing them.
        /// For tests only.
        internal_metadata_delete_delay_millis: i64 =
            Key::long("internal.metadata.delete.delay.millis", 60_000)
            .low()
            .internal()
            .without_effect(),
    }
}
