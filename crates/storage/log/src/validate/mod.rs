//! The checks of a leader before it appends a batch: Kafka's `LogValidator`.
//!
//! They need only the batch, the configuration and the time, so they run before the log is locked. Checks that need the
//! log, such as those of producers' sequences, follow with the append.

mod error;
mod rebuild;
mod records;
mod sample;

use ottla_record::{
    Batch, BatchMut, Batches, Codec, Compressor, Decompressor, LeaderEpoch, Magic, Offset, Record, Timestamp,
    TimestampType,
};

pub use error::{
    CorruptBatch, InvalidBatch, RecordError, RecordErrorCause, RecordTooLargeError, RejectedRecordsError,
    ValidationError,
};
pub use sample::BatchSample;

use crate::config::{CompressionPolicy, LogConfig};
use crate::producer_state::AppendOrigin;
use records::{Walk, inspect_records, sample_records, walk_records};

/// Largest decompressed size of a batch that is only checked, which needs one block of the codec in memory at a time.
/// Kafka has no such limit; this one bounds the time of the check.
pub(crate) const SKIMMED_BYTES_MAX: usize = 1 << 30;

/// Largest decompressed size of a batch that is checked in one piece, which is quicker than in blocks.
pub const AT_ONCE_BYTES_MAX: usize = 2 << 20;

/// Largest decompressed size of a batch that must be rebuilt, which needs all of it in memory. The largest request that
/// Kafka reads by default is 100 MiB.
const DECOMPRESSED_BYTES_MAX: usize = 128 << 20;

/// Maximum difference by which an append's time may be below the previous one because its thread read the clock
/// earlier. If it is larger, the clock was set back.
const APPEND_TIME_LAG_MS_MAX: i64 = 10_000;

/// Reusable buffers and codec contexts for validation; each appending thread has its own.
#[derive(Debug)]
pub struct ValidationScratch {
    skimmer: Decompressor,
    decompressor: Decompressor,
    compressor: Compressor,
    rebuilt: Vec<u8>,
}

impl ValidationScratch {
    /// The buffers grow when they are used.
    pub fn new() -> Self {
        Self {
            skimmer: Decompressor::with_limit(SKIMMED_BYTES_MAX),
            decompressor: Decompressor::with_limit(DECOMPRESSED_BYTES_MAX),
            compressor: Compressor::new(),
            rebuilt: Vec::new(),
        }
    }

    /// Frees what exceeds this many bytes of each buffer, after an unusually large batch.
    pub fn shrink_to(&mut self, bytes: usize) {
        self.skimmer.shrink_to(bytes);
        self.decompressor.shrink_to(bytes);
        self.rebuilt.clear();
        self.rebuilt.shrink_to(bytes);
    }
}

impl Default for ValidationScratch {
    fn default() -> Self {
        Self::new()
    }
}

/// Arguments of validation besides the batch and the configuration.
#[derive(Debug, Clone, Copy)]
pub struct ValidationOptions {
    /// Where the batch comes from.
    pub origin: AppendOrigin,
    /// The leader's time.
    pub now: Timestamp,
}

/// A valid batch. Only its offset and epoch are missing, which the checksum does not cover.
#[derive(Debug)]
pub struct ValidatedBatch<'a> {
    batch: BatchMut<'a>,
    log_append_time: Option<Timestamp>,
}

impl ValidatedBatch<'_> {
    /// The batch as it will be stored.
    pub fn batch(&self) -> Batch<'_> {
        self.batch.as_batch()
    }

    /// The timestamp of all its records, if the topic has `LogAppendTime`.
    pub const fn log_append_time(&self) -> Option<Timestamp> {
        self.log_append_time
    }

    /// Sets the batch's offset and epoch.
    pub(crate) fn assign(&mut self, base_offset: Offset, leader_epoch: LeaderEpoch) {
        self.batch.set_base_offset(base_offset);
        self.batch.set_partition_leader_epoch(leader_epoch);
    }

    /// Sets the append time to that of the previous append if it is slightly earlier. This requires a new checksum.
    pub(crate) fn catch_up_with(&mut self, previous: Timestamp) {
        let lag_ms = |time: Timestamp| previous.0.saturating_sub(time.0);
        if self.log_append_time.is_some_and(|time| (1..=APPEND_TIME_LAG_MS_MAX).contains(&lag_ms(time))) {
            self.batch.set_max_timestamp(TimestampType::LogAppendTime, previous);
            self.log_append_time = Some(previous);
        }
    }
}

/// Checks the one batch in `records` and adapts it to the topic.
///
/// It is changed in place if possible. If its codec is not the topic's, or its offsets are not consecutive from 0, it
/// is rebuilt in `scratch`. As in Kafka, an incomplete last batch is ignored.
///
/// # Errors
///
/// If the batch or any of its records is rejected. Then nothing may be appended.
pub fn validate<'a>(
    records: &'a mut [u8],
    config: &LogConfig,
    options: &ValidationOptions,
    scratch: &'a mut ValidationScratch,
) -> Result<ValidatedBatch<'a>, ValidationError> {
    validate_to_depth(records, config, options, scratch, Depth::Records)
}

/// How closely validation looks at a batch.
pub enum Depth<'a> {
    /// Only at the header and the checksum of most compressed batches, unless the topic has a rule that needs their records.
    Sampled(&'a BatchSample),
    /// At the form of each record, as Kafka does.
    Records,
    /// An inspector also gets the records. It sees a compressed batch only if that has at most 128 MiB after decompression.
    Inspected(&'a mut dyn Inspector),
}

/// Looks at the keys, values and headers of a batch's records while it is validated, so that it is decompressed only once.
pub trait Inspector {
    /// Gets the records of a batch in order. Returns the keys and the values that it need not see from now on: a record
    /// without headers is left out if both pass.
    fn inspect(&mut self, index: u32, record: &Record<'_>) -> [Passing; 2];

    /// Whether the batch is to be appended. If not, it is left as it came.
    fn admits(&mut self) -> bool;
}

/// The keys, or the values, that an [`Inspector`] need not see. A call for each record would cost more than the check of a
/// schema's id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Passing {
    /// It must see all.
    Nothing,
    /// Those that begin with these bytes.
    Starting([u8; 5]),
    /// It looks at none.
    Everything,
}

impl Passing {
    /// Whether a key or value passes.
    #[inline]
    pub fn has(self, bytes: Option<&[u8]>) -> bool {
        match self {
            Self::Nothing => false,
            Self::Starting(start) => bytes.and_then(<[u8]>::first_chunk) == Some(&start),
            Self::Everything => true,
        }
    }
}

/// Like [`validate`], but less or more closely.
///
/// # Errors
///
/// As [`validate`], or the inspector does not admit the batch.
pub fn validate_to_depth<'a>(
    records: &'a mut [u8],
    config: &LogConfig,
    options: &ValidationOptions,
    scratch: &'a mut ValidationScratch,
    depth: Depth<'_>,
) -> Result<ValidatedBatch<'a>, ValidationError> {
    let batch = single_batch(records)?;
    check_batch(&batch, config, options)?;

    let size = batch.size_in_bytes();
    let source = batch.attributes.codec().map_err(ottla_record::RecordsError::from)?;
    let target = match config.compression_type {
        CompressionPolicy::Topic(target) if !(source == Codec::None && batch.attributes.is_control()) => {
            target
        }
        _ => source.into(),
    };
    let Walk { max_timestamp, offsets_in_order } = match depth {
        Depth::Sampled(sample) if source == target.codec() => {
            sample_records(&batch, &mut scratch.skimmer, config, options, sample)?
        }
        Depth::Sampled(_) | Depth::Records => walk_records(&batch, &mut scratch.skimmer, config, options)?,
        Depth::Inspected(inspector) => {
            inspect_records(&batch, &mut scratch.decompressor, config, options, inspector)?
        }
    };

    let log_append_time =
        (config.message_timestamp_type == TimestampType::LogAppendTime).then_some(options.now);
    let bytes = if source == target.codec() && offsets_in_order {
        &mut records[..size]
    } else {
        rebuild::rebuild(&batch, target, log_append_time, scratch)?;
        check_size(scratch.rebuilt.len(), config)?;
        &mut scratch.rebuilt[..]
    };
    let mut batch = BatchMut::parse(bytes).map_err(CorruptBatch::from).map_err(ValidationError::Corrupt)?;
    batch.set_max_timestamp(config.message_timestamp_type, log_append_time.unwrap_or(max_timestamp));
    Ok(ValidatedBatch { batch, log_append_time })
}

/// The batch in `records`, which must be the only one and have magic 2.
///
/// # Errors
///
/// If there is no such batch, or another one.
pub fn single_batch(records: &[u8]) -> Result<Batch<'_>, ValidationError> {
    let mut batches = Batches::new(records);
    let batch = match batches.next() {
        None => return Err(InvalidBatch::NoBatch.into()),
        Some(Err(error)) if error.is_truncated() => return Err(InvalidBatch::NoBatch.into()),
        Some(Err(error)) => return Err(ValidationError::Corrupt(error.cause.into())),
        Some(Ok(batch)) => batch,
    };
    if batch.magic != Magic::V2 {
        return Err(InvalidBatch::Magic(batch.magic as i8).into());
    }
    match batches.next() {
        Some(Ok(_)) => Err(InvalidBatch::MoreThanOne.into()),
        Some(Err(error)) if !error.is_truncated() => Err(ValidationError::Corrupt(error.cause.into())),
        _ => Ok(batch),
    }
}

/// Checks the batch as a whole, in Kafka's order, which decides which error a client gets.
fn check_batch(
    batch: &Batch<'_>,
    config: &LogConfig,
    options: &ValidationOptions,
) -> Result<(), ValidationError> {
    let is_client = options.origin == AppendOrigin::Client;
    if is_client && batch.base_offset != Offset(0) {
        return Err(InvalidBatch::BaseOffset(batch.base_offset).into());
    }
    check_size(batch.size_in_bytes(), config)?;
    batch.verify().map_err(CorruptBatch::from).map_err(ValidationError::Corrupt)?;

    let (count, last_offset_delta) = (batch.records_count, batch.last_offset_delta);
    let range = InvalidBatch::OffsetRange { last_offset_delta, count };
    if last_offset_delta < 0 {
        return Err(range.into());
    }
    if count <= 0 {
        return Err(InvalidBatch::Count(count).into());
    }
    if batch.offset_count() != i64::from(count) {
        return Err(range.into());
    }
    if is_client && batch.attributes.is_control() {
        return Err(InvalidBatch::Control.into());
    }
    if is_client && batch.has_producer_id() && batch.base_sequence < 0 {
        return Err(InvalidBatch::Sequence(batch.base_sequence).into());
    }
    Ok(())
}

fn check_size(size: usize, config: &LogConfig) -> Result<(), RecordTooLargeError> {
    let size_max = config.max_message_bytes;
    if size > size_max as usize { Err(RecordTooLargeError { size, size_max }) } else { Ok(()) }
}
