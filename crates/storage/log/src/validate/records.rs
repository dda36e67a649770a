//! Checks of a batch's records.

use ottla_record::{
    Batch, Codec, Decompressor, RecordSummary, RecordsSurvey, Skim, Timestamp, TimestampType,
};

use super::error::{InvalidBatch, RecordError, RecordErrorCause, RejectedRecordsError, ValidationError};
use super::{AT_ONCE_BYTES_MAX, BatchSample, Inspector, Passing, SKIMMED_BYTES_MAX, ValidationOptions};
use crate::config::LogConfig;

/// Result of checking all records.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Walk {
    /// Highest timestamp of a record, at least -1.
    pub(super) max_timestamp: Timestamp,
    /// Whether the records' offsets are consecutive from the batch's base offset.
    pub(super) offsets_in_order: bool,
}

impl From<RecordsSurvey> for Walk {
    fn from(survey: RecordsSurvey) -> Self {
        Self {
            max_timestamp: survey.max_timestamp.max(Timestamp::NONE),
            offsets_in_order: survey.offsets_in_order,
        }
    }
}

/// Reads every record without its key and value, which proves the batch well formed, and checks each against the
/// topic's rules.
pub(super) fn walk_records(
    batch: &Batch<'_>,
    skimmer: &mut Decompressor,
    config: &LogConfig,
    options: &ValidationOptions,
) -> Result<Walk, ValidationError> {
    let rules = Rules::new(batch, config, options);
    match batch.survey_small(skimmer, AT_ONCE_BYTES_MAX.min(rules.record_size_max)) {
        Some(survey) if rules.are_kept_by(&survey) => Ok(survey.into()),
        _ => check_each(batch, batch.skim(skimmer)?, &rules),
    }
}

/// Like [`walk_records`], but goes by the header if the batch is not in the sample.
pub(super) fn sample_records(
    batch: &Batch<'_>,
    skimmer: &mut Decompressor,
    config: &LogConfig,
    options: &ValidationOptions,
    sample: &BatchSample,
) -> Result<Walk, ValidationError> {
    let Some(claimed) = trust_header(batch, config, options) else {
        return walk_records(batch, skimmer, config, options);
    };
    if sample.trusts_next() {
        return Ok(claimed);
    }
    let walk = walk_records(batch, skimmer, config, options);
    // Also for wrong offsets and a wrong highest timestamp, which validation repairs.
    if walk.as_ref() != Ok(&claimed) {
        sample.note_failure();
    }
    walk
}

/// What the header of a compressed batch claims of its records. `None` if a rule of the topic needs more than that.
fn trust_header(batch: &Batch<'_>, config: &LogConfig, options: &ValidationOptions) -> Option<Walk> {
    let (rules, max_timestamp) = (Rules::new(batch, config, options), batch.max_timestamp);
    // The header has no lowest timestamp, and some producers leave out the highest.
    let claimed = RecordsSurvey {
        min_timestamp: Timestamp(0),
        max_timestamp,
        offsets_in_order: true,
        all_have_keys: false,
    };
    let is_enough = batch.attributes.is_compressed()
        && max_timestamp.is_some()
        && rules.record_size_max >= SKIMMED_BYTES_MAX
        && rules.are_kept_by(&claimed);
    is_enough.then(|| claimed.into())
}

/// Like [`walk_records`], but reads each record whole, for an inspector.
pub(super) fn inspect_records(
    batch: &Batch<'_>,
    decompressor: &mut Decompressor,
    config: &LogConfig,
    options: &ValidationOptions,
    inspector: &mut dyn Inspector,
) -> Result<Walk, ValidationError> {
    let (mut keys, mut values, mut size_max) = (Passing::Nothing, Passing::Nothing, 0);
    let survey = batch.survey_with(decompressor, |index, record| {
        size_max = size_max.max(record.size_in_bytes);
        if !(record.headers.is_empty() && keys.has(record.key) && values.has(record.value)) {
            // The copy lets the record stay in registers if it passes.
            [keys, values] = inspector.inspect(index, &{ record });
        }
    })?;
    let rules = Rules::new(batch, config, options);
    let walk = match rules.are_kept_by(&survey) && size_max <= rules.record_size_max {
        true => Walk::from(survey),
        false => check_each(batch, batch.skim(decompressor)?, &rules)?,
    };
    if inspector.admits() { Ok(walk) } else { Err(InvalidBatch::NotAdmitted.into()) }
}

/// Checks the records one by one, to read those of zstd and of large compressed batches, and to name those that are rejected.
fn check_each(batch: &Batch<'_>, records: Skim<'_>, rules: &Rules) -> Result<Walk, ValidationError> {
    let mut walk = Walk { max_timestamp: Timestamp::NONE, offsets_in_order: true };
    let mut rejected = None;
    let mut expected_offset = batch.base_offset.0;
    for (index, record) in (0..).zip(records) {
        let record = record.map_err(InvalidBatch::from)?;
        if record.size_in_bytes > rules.record_size_max {
            check_decompressed_size(&record, rules.record_size_max)?;
        }
        if let Some(cause) = rules.broken_by(&record) {
            RejectedRecordsError::add(&mut rejected, RecordError { index, cause });
        }
        walk.max_timestamp = walk.max_timestamp.max(record.timestamp);
        walk.offsets_in_order &= record.offset.0 == expected_offset;
        expected_offset = expected_offset.wrapping_add(1);
    }
    match rejected {
        Some(rejected) => Err(rejected.into()),
        None => Ok(walk),
    }
}

/// As in Kafka, the record's size field does not count.
fn check_decompressed_size(record: &RecordSummary, size_max: usize) -> Result<(), InvalidBatch> {
    // A field of n bytes holds sizes below 2^(7n - 1).
    let field = (1..5).find(|bytes| record.size_in_bytes.saturating_sub(*bytes) < 1 << (7 * bytes - 1));
    let size = record.size_in_bytes.saturating_sub(field.unwrap_or(5));
    if size > size_max { Err(InvalidBatch::DecompressedSize { size, size_max }) } else { Ok(()) }
}

struct Rules {
    needs_key: bool,
    record_size_max: usize,
    /// Lowest and highest valid timestamp, if the producer's timestamps are kept.
    bounds: Option<(Timestamp, Timestamp)>,
    batch_has_append_time: bool,
}

impl Rules {
    fn new(batch: &Batch<'_>, config: &LogConfig, options: &ValidationOptions) -> Self {
        let now = options.now.0;
        let earliest = Timestamp(now.saturating_sub(config.message_timestamp_before_max_ms));
        let latest = Timestamp(now.saturating_add(config.message_timestamp_after_max_ms));
        Self {
            needs_key: config.cleanup_policy.compact,
            record_size_max: match batch.attributes.codec() {
                Ok(Codec::None) => usize::MAX,
                _ => config.max_decompressed_message_bytes as usize,
            },
            bounds: (config.message_timestamp_type == TimestampType::CreateTime)
                .then_some((earliest, latest)),
            batch_has_append_time: batch.timestamp_type() == TimestampType::LogAppendTime,
        }
    }

    /// Whether [`Self::broken_by`] would find nothing in any of the records.
    fn are_kept_by(&self, records: &RecordsSurvey) -> bool {
        let is_within = |(earliest, latest): (Timestamp, Timestamp)| {
            earliest <= records.min_timestamp && records.max_timestamp <= latest
        };
        (records.all_have_keys || !self.needs_key)
            && self.bounds.is_none_or(is_within)
            && !self.batch_has_append_time
    }

    fn broken_by(&self, record: &RecordSummary) -> Option<RecordErrorCause> {
        if self.needs_key && record.key_size.is_none() {
            return Some(RecordErrorCause::NoKey);
        }
        match self.bounds {
            Some((earliest, latest)) if record.timestamp != Timestamp::NONE => {
                let timestamp = record.timestamp;
                let within = (earliest..=latest).contains(&timestamp);
                (!within).then_some(RecordErrorCause::Timestamp { timestamp, earliest, latest })
            }
            _ => self.batch_has_append_time.then_some(RecordErrorCause::TimestampType),
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_record::{BatchBuilder, BatchSettings, Compressor, NewRecord, Offset, Record};
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::config::CleanupPolicy;
    use crate::producer_state::AppendOrigin;

    /// Wants to see all records, and counts them.
    #[derive(Default)]
    struct Counter(i32);

    impl Inspector for Counter {
        fn inspect(&mut self, _: u32, _: &Record<'_>) -> [Passing; 2] {
            self.0 += 1;
            [Passing::Everything, Passing::Nothing]
        }

        fn admits(&mut self) -> bool {
            true
        }
    }

    /// A batch of records with these offsets, timestamps and keys.
    fn batch(records: &[(i64, i64, bool)], log_append_time: Option<Timestamp>, codec: Codec) -> Vec<u8> {
        let settings =
            BatchSettings { log_append_time, compression: codec.into(), ..BatchSettings::default() };
        let mut builder = BatchBuilder::new(settings);
        let mut offset = -1;
        for (step, timestamp, has_key) in records {
            offset += step;
            let key = has_key.then_some(&b"key"[..]);
            let record = NewRecord { timestamp: Timestamp(*timestamp), key, ..NewRecord::default() };
            builder.append_at(Offset(offset), &record).unwrap();
        }
        builder.build(&mut Compressor::new()).unwrap()
    }

    #[test]
    fn decompressed_size_of_a_record_is_limited() {
        let accepts = |codec: Codec, value_len: usize, max_decompressed_message_bytes| {
            let mut builder =
                BatchBuilder::new(BatchSettings { compression: codec.into(), ..BatchSettings::default() });
            let value = vec![0; value_len];
            builder.append_at(Offset(0), &NewRecord { value: Some(&value), ..NewRecord::default() }).unwrap();
            let bytes = builder.build(&mut Compressor::new()).unwrap();
            let config = LogConfig { max_decompressed_message_bytes, ..LogConfig::default() };
            let options = ValidationOptions { origin: AppendOrigin::Client, now: Timestamp(0) };
            let batch = crate::validate::single_batch(&bytes).unwrap();
            let mut decompressor = Decompressor::with_limit(1 << 20);
            let walk = walk_records(&batch, &mut decompressor, &config, &options);
            assert_eq!(inspect_records(&batch, &mut decompressor, &config, &options, &mut Counter(0)), walk);
            walk.is_ok()
        };
        // The other fields take 6 bytes, or 7 with a longer value. The size field has 2 bytes from 64 on.
        for (value_len, size) in [(57, 63), (58, 64), (100, 107)] {
            assert!(
                accepts(Codec::Gzip, value_len, size) && !accepts(Codec::Gzip, value_len, size - 1),
                "{size}"
            );
        }
        assert!(accepts(Codec::None, 100, 1));
    }

    #[test]
    fn zstd_window_that_consumers_refuse() {
        let plain = batch(&[(1, 5, true)], None, Codec::None);
        let (header, records) = plain.split_at(61);
        let accepts = |window: u8| {
            // A frame without a content size, and with one block that is stored as it is.
            let block = ((records.len() as u32) << 3 | 1).to_le_bytes();
            let mut bytes = [header, &[0x28, 0xb5, 0x2f, 0xfd, 0, window], &block[..3], records].concat();
            let length = bytes.len() as i32 - 12;
            bytes[8..12].copy_from_slice(&length.to_be_bytes());
            bytes[22] = Codec::Zstd as u8;
            let options = ValidationOptions { origin: AppendOrigin::Client, now: Timestamp(5) };
            let (batch, mut skimmer) = (Batch::parse(&bytes).unwrap(), Decompressor::with_limit(1 << 20));
            walk_records(&batch, &mut skimmer, &LogConfig::default(), &options).is_ok()
        };
        assert_eq!([17 << 3, 17 << 3 | 1].map(accepts), [true, false]);
    }

    #[test]
    fn header_is_trusted_only_if_no_rule_needs_the_records() {
        let trusts = |codec, timestamp, config: LogConfig| {
            let bytes = batch(&[(1, timestamp, true)], None, codec);
            let options = ValidationOptions { origin: AppendOrigin::Client, now: Timestamp(1000) };
            trust_header(&Batch::parse(&bytes).unwrap(), &config, &options).map(|walk| walk.max_timestamp.0)
        };
        let usual = LogConfig::default;
        assert_eq!(trusts(Codec::Lz4, 999, usual()), Some(999));
        assert_eq!(trusts(Codec::None, 999, usual()), None);
        assert_eq!([-1, 1 << 40].map(|timestamp| trusts(Codec::Lz4, timestamp, usual())), [None; 2]);
        for config in [
            LogConfig { cleanup_policy: CleanupPolicy { compact: true, delete: true }, ..usual() },
            LogConfig { message_timestamp_before_max_ms: 100, ..usual() },
            LogConfig { max_decompressed_message_bytes: 1 << 20, ..usual() },
        ] {
            assert_eq!(trusts(Codec::Lz4, 999, config), None);
        }
    }

    #[test]
    fn batch_that_needs_repair_ends_the_trust() {
        let (bytes, sample) =
            (batch(&[(1, 5, true), (2, 5, true)], None, Codec::Lz4), BatchSample::default());
        let options = ValidationOptions { origin: AppendOrigin::Client, now: Timestamp(5) };
        let (batch, mut skimmer) = (Batch::parse(&bytes).unwrap(), Decompressor::with_limit(1 << 20));
        for _ in 0..2 {
            let walk = sample_records(&batch, &mut skimmer, &LogConfig::default(), &options, &sample);
            assert!(!walk.unwrap().offsets_in_order);
        }
    }

    proptest! {
        #![proptest_config(crate::testing::cases(256))]

        #[test]
        fn survey_accepts_what_single_checks_accept(
            records in vec((1..=2_i64, -1..=12_i64, prop::bool::weighted(0.9)), 1..5),
            [compact, keeps_timestamps, has_append_time] in any::<[bool; 3]>(),
            codec in prop::sample::select(vec![Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd]),
            at in any::<prop::sample::Index>(),
            flip in prop_oneof![3 => Just(0), 1 => any::<u8>()],
        ) {
            let mut bytes = batch(&records, has_append_time.then_some(Timestamp(5)), codec);
            let at = 57 + at.index(bytes.len() - 57);
            bytes[at] ^= flip;
            let batch = Batch::parse(&bytes).unwrap();
            let config = LogConfig {
                cleanup_policy: CleanupPolicy { compact, delete: !compact },
                message_timestamp_type: match keeps_timestamps {
                    true => TimestampType::CreateTime,
                    false => TimestampType::LogAppendTime,
                },
                message_timestamp_before_max_ms: 5,
                message_timestamp_after_max_ms: 5,
                ..LogConfig::default()
            };
            let options = ValidationOptions { origin: AppendOrigin::Client, now: Timestamp(5) };
            let mut skimmer = Decompressor::with_limit(1 << 20);
            let found = walk_records(&batch, &mut skimmer, &config, &options);
            let records = batch.skim(&mut skimmer).map_err(ValidationError::from);
            let expected = records.and_then(|records| check_each(&batch, records, &Rules::new(&batch, &config, &options)));
            let mut counter = Counter::default();
            let inspected = inspect_records(&batch, &mut skimmer, &config, &options, &mut counter);
            // An inspector's decompression needs no window, and so takes a frame that claims a huge one.
            if codec != Codec::Zstd || expected.is_ok() {
                prop_assert_eq!(inspected.as_ref().ok(), expected.as_ref().ok());
            }
            prop_assert!(inspected.is_err() || counter.0 == batch.records_count);
            prop_assert_eq!(found, expected);
        }
    }
}
