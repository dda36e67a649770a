//! The part of a topic's configuration that its logs need.

use ottla_record::{Compression, TimestampType};

use crate::producer_state::ProducerStateConfig;
use crate::segment::SegmentConfig;

/// Configuration of one partition's log: Kafka's topic configuration, resolved.
///
/// Fields have the name and unit of Kafka's key, with `_` for `.`. A limit that Kafka disables with a negative number
/// is `None` here.
#[derive(Debug, Clone, PartialEq)]
pub struct LogConfig {
    /// Size at which the active segment is closed and a new one begun, in bytes; at most [`i32::MAX`].
    pub segment_bytes: u32,
    /// Age at which a segment that holds records is closed, by the timestamps of its batches, in milliseconds.
    pub segment_ms: i64,
    /// Maximum random reduction of `segment_ms`, so that segments begun together do not all end together, in
    /// milliseconds.
    pub segment_jitter_ms: i64,
    /// Most bytes an offset index or a time index may hold; a full index closes its segment.
    pub segment_index_bytes: u32,
    /// Bytes of log between two entries of the offset index.
    pub index_interval_bytes: u32,
    /// Number of unflushed records after which the log must be flushed.
    pub flush_messages: i64,
    /// Time after which unflushed records must be flushed, in milliseconds.
    pub flush_ms: i64,
    /// Size above which the oldest segments are deleted, in bytes.
    pub retention_bytes: Option<u64>,
    /// Age above which the oldest segments are deleted, in milliseconds.
    pub retention_ms: Option<i64>,
    /// How old records are removed.
    pub cleanup_policy: CleanupPolicy,
    /// For a compacted topic, the shortest time before a record may be cleaned, in milliseconds.
    pub min_compaction_lag_ms: i64,
    /// For a compacted topic, the longest time until a record must be cleaned, in milliseconds.
    pub max_compaction_lag_ms: i64,
    /// Share of a compacted topic's bytes that must be dirty before it is cleaned, from 0 to 1.
    pub min_cleanable_dirty_ratio: f64,
    /// For a compacted topic, how long tombstones and transaction markers are kept after their first cleaning, in
    /// milliseconds.
    pub delete_retention_ms: i64,
    /// Time between renaming files to `.deleted` and removing them, in milliseconds.
    pub file_delete_delay_ms: i64,
    /// Largest batch a producer may send, in bytes with its header.
    pub max_message_bytes: u32,
    /// Largest record of a producer's compressed batch after decompression, in bytes without its size field.
    pub max_decompressed_message_bytes: u32,
    /// Codec in which batches are stored.
    pub compression_type: CompressionPolicy,
    /// Whether records keep the producer's timestamp or get the leader's.
    pub message_timestamp_type: TimestampType,
    /// How far a producer's timestamp may lie in the past, in milliseconds.
    pub message_timestamp_before_max_ms: i64,
    /// How far a producer's timestamp may lie in the future, in milliseconds.
    pub message_timestamp_after_max_ms: i64,
    /// Whether a new segment's file is preallocated.
    pub preallocate: bool,
    /// Idle time after which a producer without an open transaction is forgotten, in milliseconds.
    pub producer_id_expiration_ms: i64,
    /// Longest transaction timeout, in milliseconds. A transaction that is open five minutes longer counts as late.
    pub transaction_max_timeout_ms: i64,
    /// Whether older segments lie in a remote store.
    pub tiering: Tiering,
    /// Whether the node has a remote store, so that the topic can become a tiered one at any time.
    pub has_remote_store: bool,
    /// Whether batches of transactions must be flushed at once, as all are with `flush.messages=1`.
    pub flushes_transactions: bool,
}

impl LogConfig {
    /// Maximum age of the active segment. For a compacted topic, it is at most the maximum compaction lag.
    pub fn segment_ms_max(&self) -> i64 {
        if self.cleanup_policy.compact && self.max_compaction_lag_ms > 0 {
            self.max_compaction_lag_ms.min(self.segment_ms)
        } else {
            self.segment_ms
        }
    }

    pub(crate) fn segment(&self) -> SegmentConfig {
        SegmentConfig {
            index_interval_bytes: self.index_interval_bytes,
            index_bytes_max: self.segment_index_bytes,
        }
    }

    pub(crate) fn producer_state(&self) -> ProducerStateConfig {
        ProducerStateConfig {
            producer_id_expiration_ms: self.producer_id_expiration_ms,
            max_transaction_timeout_ms: self.transaction_max_timeout_ms,
        }
    }

    /// Length of a preallocated log file, in bytes.
    pub(crate) fn preallocated_bytes(&self) -> Option<u32> {
        self.preallocate.then_some(self.segment_bytes)
    }
}

impl Default for LogConfig {
    /// Kafka 4.3's defaults.
    fn default() -> Self {
        const HOUR_MS: i64 = 60 * 60 * 1000;
        Self {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * HOUR_MS,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            flush_messages: i64::MAX,
            flush_ms: i64::MAX,
            retention_bytes: None,
            retention_ms: Some(7 * 24 * HOUR_MS),
            cleanup_policy: CleanupPolicy::DELETE,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX,
            min_cleanable_dirty_ratio: 0.5,
            delete_retention_ms: 24 * HOUR_MS,
            file_delete_delay_ms: 60_000,
            max_message_bytes: (1 << 20) + 12,
            max_decompressed_message_bytes: i32::MAX as u32 - 8,
            compression_type: CompressionPolicy::Producer,
            message_timestamp_type: TimestampType::CreateTime,
            message_timestamp_before_max_ms: i64::MAX,
            message_timestamp_after_max_ms: HOUR_MS,
            preallocate: false,
            producer_id_expiration_ms: 24 * HOUR_MS,
            transaction_max_timeout_ms: HOUR_MS / 4,
            tiering: Tiering::Off { deletes_remote: false },
            has_remote_store: false,
            flushes_transactions: false,
        }
    }
}

/// Whether older segments of a log lie in a remote store (KIP-405).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tiering {
    /// The log is all on this disk.
    Off {
        /// `remote.log.delete.on.disable`: segments that were copied earlier are deleted.
        deletes_remote: bool,
    },
    /// The node has not applied the current metadata yet. The log forgets nothing and deletes nothing meanwhile.
    Unknown,
    /// `remote.storage.enable`.
    On(TierConfig),
}

impl Tiering {
    /// Whether the log may start below its first segment.
    pub const fn may_be_remote(&self) -> bool {
        !matches!(self, Self::Off { .. })
    }

    /// The configuration, if segments are copied.
    pub const fn copying(&self) -> Option<&TierConfig> {
        match self {
            Self::On(config) if config.copies => Some(config),
            _ => None,
        }
    }
}

/// When the segments of a tiered log are copied, and how long they stay on the disk. `None` is no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TierConfig {
    /// Age above which copied segments leave the disk, in milliseconds.
    pub local_retention_ms: Option<i64>,
    /// Size above which copied segments leave the disk, in bytes.
    pub local_retention_bytes: Option<u64>,
    /// False for `remote.log.copy.disable`.
    pub copies: bool,
    /// Age at which a rolled segment is copied, in milliseconds.
    pub copy_lag_ms: Option<i64>,
    /// A rolled segment is also copied once this many bytes follow it.
    pub copy_lag_bytes: Option<u64>,
}

/// `cleanup.policy`: delete, compact, both, or neither.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanupPolicy {
    /// Segments beyond the retention limits are removed.
    pub delete: bool,
    /// Only the last record of each key is kept.
    pub compact: bool,
}

impl CleanupPolicy {
    /// `delete`, the default.
    pub const DELETE: Self = Self { delete: true, compact: false };
    /// `compact`.
    pub const COMPACT: Self = Self { delete: false, compact: true };
}

/// `compression.type`: whether the leader recompresses batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CompressionPolicy {
    /// Batches keep the producer's codec.
    Producer,
    /// Batches with another codec are recompressed.
    Topic(Compression),
}
