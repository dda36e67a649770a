//! The batch of dead letters, with Kafka's headers.

use std::collections::BTreeMap;

use ottla_log::log::FetchIsolation;
use ottla_record::{
    BatchBuilder, BatchSettings, Batches, Compressor, Decompressor, Header, NewRecord, Offset, Timestamp,
};
use ottla_share::{DeadLetters, OffsetRange};
use ottla_wire::ErrorCode;

use super::Source;
use crate::partitions::{Found, Read, Reader};
use crate::share::read::{READ_BYTES_MAX, read_records};

/// Limit on the decompressed size of a batch whose records are copied.
const DECOMPRESSED_BYTES_MAX: usize = 128 << 20;
/// Ottla's header that says why a letter lacks the copy of its record. Kafka leaves key and value out without a word.
const OMITTED_HEADER: &str = "__dlq.errors.ottla.copy.omitted";
const GONE: &str = "The log has no readable record at this offset.";
pub(super) const TOO_LARGE: &str = "The record exceeds max.message.bytes of the dead-letter topic.";
pub(super) const BREAKS_CONTRACT: &str = "The record breaks the contract of the dead-letter topic.";

/// Key and value of a record.
#[derive(Debug)]
struct Content {
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

/// The records of the first letters.
#[derive(Debug)]
pub(super) struct Copies {
    contents: BTreeMap<Offset, Content>,
    /// The log was read up to this offset. Later letters wait for the next batch.
    last: Offset,
    /// Why the other offsets up to there have no content.
    omission: &'static str,
}

impl Copies {
    /// Reads the log once from `first`, the offset of the first letter, and copies a little more than `bytes_max` at most.
    pub(super) fn read(
        source: &Source<'_>,
        letters: &[DeadLetters],
        first: Offset,
        bytes_max: usize,
    ) -> Result<Self, ErrorCode> {
        let up_to = |last: Offset| Self { contents: BTreeMap::new(), last, omission: GONE };
        let log_start_offset = source.partition.log_start_offset();
        if first < log_start_offset {
            return Ok(up_to(Offset(log_start_offset.0 - 1)));
        }
        let read = source.partition.read(&Read {
            reader: Reader::OfLeader,
            offset: first,
            bytes_max: READ_BYTES_MAX,
            min_one_message: true,
            isolation: FetchIsolation::HighWatermark,
            current_leader_epoch: Some(source.leader_epoch),
            last_fetched_epoch: None,
        });
        let read = read.map_err(|error| error.code())?;
        // A new leader may not know yet that the record is committed, and a remote record may not have arrived.
        if read.high_watermark <= first || matches!(read.found, Found::Pending(_)) {
            return Err(ErrorCode::OffsetNotAvailable);
        }
        let mut copies = up_to(first);
        if let Some(records) = read_records(read)? {
            copies.collect(&records.bytes, letters, bytes_max);
        }
        Ok(copies)
    }

    fn collect(&mut self, batches: &[u8], letters: &[DeadLetters], bytes_max: usize) {
        let is_wanted = |first: Offset, last: Offset| {
            let next = letters.get(letters.partition_point(|letters| letters.range.last < first));
            next.is_some_and(|letters| letters.range.overlap(OffsetRange { first, last }).is_some())
        };
        let mut decompressor = Decompressor::with_limit(DECOMPRESSED_BYTES_MAX);
        let mut bytes = 0;
        for batch in Batches::new(batches).map_while(Result::ok) {
            self.last = self.last.max(batch.last_offset());
            if batch.attributes.is_control() || !is_wanted(batch.base_offset, batch.last_offset()) {
                continue;
            }
            let Ok(records) = batch.records(&mut decompressor) else { continue };
            for record in
                records.map_while(Result::ok).filter(|record| is_wanted(record.offset, record.offset))
            {
                let (key, value) = (record.key.map(<[u8]>::to_vec), record.value.map(<[u8]>::to_vec));
                self.contents.insert(record.offset, Content { key, value });
                bytes += record.size_in_bytes;
                if bytes >= bytes_max {
                    self.last = record.offset;
                    return;
                }
            }
        }
    }

    /// No copy for the letter of this offset, because the topic refuses it.
    pub(super) fn omitted(offset: Offset, omission: &'static str) -> Self {
        Self { contents: BTreeMap::new(), last: offset, omission }
    }
}

/// The first letters, encoded.
#[derive(Debug)]
pub(super) struct LetterBatch {
    pub(super) bytes: Vec<u8>,
    pub(super) count: u64,
    /// The offset of the last letter's record.
    pub(super) last: Offset,
}

impl LetterBatch {
    /// Encodes the first letter, and further ones as long as the batch stays within `bytes_max`.
    pub(super) fn of(
        source: &Source<'_>,
        letters: &[DeadLetters],
        copies: Option<&Copies>,
        now: Timestamp,
        bytes_max: usize,
    ) -> Result<Self, ErrorCode> {
        let mut builder = BatchBuilder::new(BatchSettings::default());
        let partition = source.key.partition.to_string();
        let offsets = letters
            .iter()
            .flat_map(|of| (of.range.first.0..=of.range.last.0).map(move |at| (Offset(at), of)));
        let (mut count, mut last) = (0, Offset::NONE);
        for (offset, of) in
            offsets.take_while(|(offset, _)| copies.is_none_or(|copies| *offset <= copies.last))
        {
            let (offset_text, delivery_count) = (offset.0.to_string(), of.delivery_count.to_string());
            let mut headers = vec![
                header("__dlq.errors.topic", &source.partition.topic().name),
                header("__dlq.errors.partition", &partition),
                header("__dlq.errors.offset", &offset_text),
                header("__dlq.errors.group", &source.key.group_id),
                header("__dlq.errors.delivery.count", &delivery_count),
                header("__dlq.errors.message", of.cause.message()),
            ];
            let content = copies.and_then(|copies| copies.contents.get(&offset));
            if let (Some(copies), None) = (copies, content) {
                headers.push(header(OMITTED_HEADER, copies.omission));
            }
            let letter = NewRecord {
                timestamp: now,
                key: content.and_then(|content| content.key.as_deref()),
                value: content.and_then(|content| content.value.as_deref()),
                headers: &headers,
            };
            if count > 0 && builder.uncompressed_size_with(&letter) > bytes_max {
                break;
            }
            builder.append(&letter).map_err(|_| ErrorCode::MessageTooLarge)?;
            (count, last) = (count + 1, offset);
        }
        let bytes = builder.build(&mut Compressor::new()).map_err(|_| ErrorCode::MessageTooLarge)?;
        Ok(Self { bytes, count, last })
    }
}

fn header<'a>(key: &'a str, value: &'a str) -> Header<'a> {
    Header { key: key.as_bytes(), value: Some(value.as_bytes()) }
}
