//! A complete batch in borrowed bytes.

use std::ops::Deref;

use crate::compression::Decompressor;
use crate::crc::{crc32, crc32c};
use crate::error::{BatchError, CrcMismatch, RecordsError};
use crate::header::{BatchHeader, Magic, at};
use crate::ids::Offset;
use crate::legacy::LegacyRecords;
use crate::record::Record;
use crate::records::Records;
use crate::skim::Skim;
use crate::survey::RecordsSurvey;

/// A batch of any format whose bytes are complete. [`Batch::verify`] checks the checksum, and [`Batch::records`] reads
/// the records by Kafka's rules; nothing is checked before.
///
/// Derefs to its [`BatchHeader`].
#[derive(Clone, Copy, Debug)]
pub struct Batch<'a> {
    header: BatchHeader,
    bytes: &'a [u8],
}

impl Deref for Batch<'_> {
    type Target = BatchHeader;

    fn deref(&self) -> &BatchHeader {
        &self.header
    }
}

impl<'a> Batch<'a> {
    /// The batch at the start of `bytes`; following bytes are ignored.
    ///
    /// # Errors
    /// If the bytes end within the batch, its length is below the minimum of its format, or its magic is unknown.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, BatchError> {
        let header = BatchHeader::parse(bytes)?;
        let need = header.size_in_bytes();
        let bytes = bytes.get(..need).ok_or(BatchError::Truncated { have: bytes.len(), need })?;
        Ok(Self { header, bytes })
    }

    /// The batch with this header, which was parsed before.
    pub(crate) const fn from_parts(header: BatchHeader, bytes: &'a [u8]) -> Self {
        Self { header, bytes }
    }

    /// The batch's header.
    pub const fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// The bytes of the batch, without any others.
    pub const fn as_bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// The checksum computed from the bytes.
    pub fn computed_crc(&self) -> u32 {
        match self.header.magic {
            Magic::V0 | Magic::V1 => crc32(&self.bytes[at::MAGIC..]),
            Magic::V2 => crc32c(&self.bytes[at::ATTRIBUTES..]),
        }
    }

    /// Compares the checksum. It does not cover offset, length, leader epoch and magic, which leaders change.
    ///
    /// # Errors
    /// If the checksums differ.
    pub fn verify(&self) -> Result<(), CrcMismatch> {
        let stored = self.header.crc;
        let computed = self.computed_crc();
        if stored == computed { Ok(()) } else { Err(CrcMismatch { stored, computed }) }
    }

    /// The records as stored, compressed if the attributes have a codec. For a legacy message: key and value with their
    /// lengths.
    pub fn records_bytes(&self) -> &'a [u8] {
        match self.header.magic {
            Magic::V0 => &self.bytes[at::LEGACY_V0_KEY..],
            Magic::V1 => &self.bytes[at::LEGACY_V1_KEY..],
            Magic::V2 => &self.bytes[at::RECORDS..],
        }
    }

    /// The records. Uncompressed ones are read in place; others are decompressed once into the buffer of
    /// `decompressor`.
    ///
    /// # Errors
    /// If the codec is unknown, the decompressed records exceed the limit of `decompressor`, the count is negative, or
    /// a compressed legacy message is malformed. Errors in single records come from the iterator.
    pub fn records<'b>(&self, decompressor: &'b mut Decompressor) -> Result<Records<'b>, RecordsError>
    where
        'a: 'b,
    {
        if self.header.magic != Magic::V2 {
            return Ok(Records::legacy(LegacyRecords::open(*self, decompressor)?));
        }
        Records::current(&self.header, self.decompressed(decompressor)?)
    }

    /// The bytes of the records of a batch with magic 2.
    fn decompressed<'b>(&self, decompressor: &'b mut Decompressor) -> Result<&'b [u8], RecordsError>
    where
        'a: 'b,
    {
        Ok(match self.header.attributes.is_compressed() {
            _ if self.header.records_count == 0 => &[],
            true => decompressor.decompress(self.header.attributes.codec()?, self.records_bytes())?,
            false => self.records_bytes(),
        })
    }

    /// What a leader must know of all records, read by the same rules as [`Batch::skim`] reads them, but faster.
    ///
    /// `None` if the batch is compressed, empty or a legacy message, or if one of its records is malformed: then `skim`
    /// reads it, or says what is wrong.
    pub fn survey(&self) -> Option<RecordsSurvey> {
        let is_plain = self.header.magic == Magic::V2 && !self.header.attributes.is_compressed();
        if is_plain { RecordsSurvey::of(&self.header, self.records_bytes()) } else { None }
    }

    /// Like [`Batch::survey`], but also for records of gzip, snappy and lz4 that take at most `bytes_max` after decompression.
    pub fn survey_small(&self, decompressor: &mut Decompressor, bytes_max: usize) -> Option<RecordsSurvey> {
        if self.header.magic != Magic::V2 || !self.header.attributes.is_compressed() {
            return self.survey();
        }
        let codec = self.header.attributes.codec().ok()?;
        RecordsSurvey::of(
            &self.header,
            decompressor.decompress_small(codec, self.records_bytes(), bytes_max)?,
        )
    }

    /// Like [`Batch::survey`], but for any codec, and `visit` gets each record with its number. That is faster than
    /// [`Batch::records`]. The batch must have magic 2.
    ///
    /// # Errors
    /// As [`Batch::records`] and its iterator.
    #[inline]
    pub fn survey_with(
        &self,
        decompressor: &mut Decompressor,
        visit: impl FnMut(u32, Record<'_>),
    ) -> Result<RecordsSurvey, RecordsError> {
        debug_assert_eq!(self.header.magic, Magic::V2);
        RecordsSurvey::visiting(&self.header, self.decompressed(decompressor)?, visit)
    }

    /// The records without keys and values, read by the same rules. Compressed records are decompressed in chunks, so
    /// only a block of the codec is in memory. The limit of `decompressor` still applies to the whole. (Legacy messages
    /// are decompressed at once.)
    ///
    /// # Errors
    /// If the codec is unknown, the count is negative, or a compressed legacy message is malformed. Other errors come
    /// from the iterator.
    pub fn skim<'b>(&self, decompressor: &'b mut Decompressor) -> Result<Skim<'b>, RecordsError>
    where
        'a: 'b,
    {
        if self.header.magic != Magic::V2 {
            return self.records(decompressor).map(Skim::legacy);
        }
        if self.header.records_count == 0 {
            return Skim::in_place(&self.header, &[]);
        }
        if !self.header.attributes.is_compressed() {
            return Skim::in_place(&self.header, self.records_bytes());
        }
        let codec = self.header.attributes.codec()?;
        Skim::chunked(&self.header, decompressor.chunks(codec, self.records_bytes()))
    }

    /// Offset of the first record: `base_offset`, except for a compressed legacy message, which must be decompressed
    /// for this.
    ///
    /// # Errors
    /// If a compressed legacy message cannot be decompressed.
    pub fn first_offset(&self, decompressor: &mut Decompressor) -> Result<Offset, RecordsError> {
        if self.header.magic == Magic::V2 || !self.header.attributes.is_compressed() {
            return Ok(self.header.base_offset);
        }
        match self.records(decompressor)?.next() {
            Some(first) => Ok(first?.offset),
            None => Err(RecordsError::LegacyWrapper("it holds no messages")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::{BatchError, Field, InvalidRecord, RecordDefect};
    use crate::golden;
    use crate::header::{HEADER_SIZE, NO_SEQUENCE};
    use crate::ids::{LeaderEpoch, ProducerId, Timestamp};
    use crate::record::{Header, Record};

    fn records<'a>(batch: &Batch<'a>) -> Vec<Result<Record<'a>, InvalidRecord>> {
        let mut decompressor = Decompressor::with_limit(0);
        let batch = *batch;
        // The records are not compressed, so they do not borrow from the decompressor, but the compiler cannot know
        // this.
        let cursor = Records::current(batch.header(), batch.records_bytes()).expect("count is not negative");
        assert_eq!(batch.records(&mut decompressor).expect("readable").count(), cursor.clone().count());
        cursor.collect()
    }

    #[test]
    fn reads_a_batch_of_kafka() {
        let bytes = golden::transactional_batch();
        let batch = Batch::parse(&bytes).expect("a batch");
        assert_eq!(batch.verify(), Ok(()));
        assert_eq!(
            (batch.base_offset, batch.last_offset(), batch.next_offset()),
            (Offset(100), Offset(101), Offset(102))
        );
        assert_eq!(batch.partition_leader_epoch, LeaderEpoch(9));
        assert_eq!((batch.producer_id, batch.producer_epoch), (ProducerId(7), 3));
        assert_eq!((batch.base_sequence, batch.last_sequence()), (5, 6));
        assert_eq!((batch.base_timestamp, batch.max_timestamp), (Timestamp(1000), Timestamp(1002)));
        assert!(batch.attributes.is_transactional() && !batch.attributes.is_control());

        let read: Vec<_> = records(&batch).into_iter().map(|record| record.expect("valid")).collect();
        assert_eq!((read[0].offset, read[0].timestamp, read[0].sequence), (Offset(100), Timestamp(1000), 5));
        assert_eq!((read[0].key, read[0].value), (Some(&b"k1"[..]), Some(&b"v1"[..])));
        assert_eq!(read[0].headers.iter().collect::<Vec<_>>(), [Header { key: b"h", value: Some(b"x") }]);
        assert_eq!((read[1].offset, read[1].timestamp, read[1].sequence), (Offset(101), Timestamp(1002), 6));
        assert_eq!((read[1].key, read[1].value), (None, Some(&b"v2"[..])));
        assert_eq!(HEADER_SIZE + read[0].size_in_bytes + read[1].size_in_bytes, bytes.len());
    }

    #[test]
    fn reads_a_marker_of_kafka() {
        let bytes = golden::commit_marker();
        let batch = Batch::parse(&bytes).expect("a batch");
        assert_eq!(batch.verify(), Ok(()));
        assert!(batch.attributes.is_control() && batch.attributes.is_transactional());
        assert_eq!((batch.base_sequence, batch.last_sequence()), (NO_SEQUENCE, NO_SEQUENCE));
    }

    #[test]
    fn verify_finds_every_flipped_bit() {
        let golden = golden::transactional_batch();
        for bit in at::CRC * 8..golden.len() * 8 {
            let mut bytes = golden.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let batch = Batch::parse(&bytes).expect("the prefix is untouched");
            batch.verify().expect_err("one bit is wrong");
        }
    }

    #[test]
    fn truncated_batches_are_errors() {
        let bytes = golden::transactional_batch();
        for have in 0..bytes.len() {
            let error = Batch::parse(&bytes[..have]).expect_err("cut");
            let need = if have < 12 { 17 } else { bytes.len() };
            assert_eq!(error, BatchError::Truncated { have, need });
        }
    }

    #[test]
    fn invalid_lengths_and_magics_are_errors() {
        let golden = golden::transactional_batch();
        for length in [i32::MIN, -1, 0, 13, 48] {
            let mut bytes = golden.clone();
            bytes[at::BATCH_LENGTH..at::BATCH_LENGTH + 4].copy_from_slice(&length.to_be_bytes());
            let error = Batch::parse(&bytes).expect_err("too small");
            assert!(
                matches!(error, BatchError::LengthTooSmall { length: found, .. } if found == length),
                "{error}"
            );
        }
        let mut bytes = golden.clone();
        bytes[at::BATCH_LENGTH..at::BATCH_LENGTH + 4].copy_from_slice(&i32::MAX.to_be_bytes());
        assert!(Batch::parse(&bytes).expect_err("too large").is_truncated());
        let mut bytes = golden;
        for magic in [3u8, 0x7f, 0xff] {
            bytes[at::MAGIC] = magic;
            assert_eq!(Batch::parse(&bytes).expect_err("unknown"), BatchError::UnknownMagic(magic as i8));
        }
    }

    /// Changes one byte of the golden batch and returns the first error in its records.
    fn defect_after(at: usize, byte: u8) -> InvalidRecord {
        let mut bytes = golden::transactional_batch();
        bytes[at] = byte;
        let batch = Batch::parse(&bytes).expect("a batch");
        let read = records(&batch);
        *read.last().expect("some").as_ref().expect_err("one is wrong")
    }

    #[test]
    fn malformed_records_are_errors() {
        let first = at::RECORDS;
        let second = first + 15;
        let check =
            |at, byte, index, cause| assert_eq!(defect_after(at, byte), InvalidRecord { index, cause });
        check(at::RECORDS_COUNT + 3, 3, 2, RecordDefect::Truncated(Field::Size));
        check(at::RECORDS_COUNT + 3, 1, 0, RecordDefect::TrailingBytes(9));
        check(first, 0x7e, 0, RecordDefect::SizeBeyondBatch { declared: 63, left: 23 });
        check(first, 0x01, 0, RecordDefect::SizeBeyondBatch { declared: -1, left: 23 });
        check(first, 0x1e, 0, RecordDefect::SizeMismatch { declared: 15, read: 14 });
        check(first, 0x00, 0, RecordDefect::Truncated(Field::Attributes));
        check(first + 4, 0x7e, 0, RecordDefect::Truncated(Field::Key));
        check(first + 7, 0x7e, 0, RecordDefect::Truncated(Field::Value));
        check(first + 10, 0x01, 0, RecordDefect::NegativeHeaderCount(-1));
        check(first + 10, 0x0a, 0, RecordDefect::HeaderCount { count: 5, left: 4 });
        check(first + 10, 0x04, 0, RecordDefect::Truncated(Field::HeaderKey));
        check(first + 11, 0x01, 0, RecordDefect::NullHeaderKey(-1));
        check(second, 0x0e, 1, RecordDefect::Truncated(Field::HeaderCount));
    }

    #[test]
    fn negative_count_is_an_error() {
        let mut bytes = golden::transactional_batch();
        bytes[at::RECORDS_COUNT] = 0xff;
        let batch = Batch::parse(&bytes).expect("a batch");
        let error = batch.records(&mut Decompressor::with_limit(0)).expect_err("negative");
        assert!(matches!(error, RecordsError::NegativeCount(_)));
    }
}
