//! The beginning of a segment, described so that recovery can recognise it without reading its batches.

use std::ops::Range;
use std::sync::Arc;

use ottla_io::{DiskFile, OpenMode};
use ottla_record::{LeaderEpoch, Offset};

use super::walk::HeaderWalk;
use super::{Segment, SegmentFlush};
use crate::error::{DiskError, SegmentError};
use crate::index::{TimestampOffset, extend_crc};
use crate::place::Place;

/// Bytes at the end of a prefix's batches that have a checksum.
const TAIL_BYTES: u64 = 4096;
/// Bytes that are read at once.
const BUFFER_BYTES: u64 = 64 << 10;

/// The position of the transaction index among a prefix's indexes.
const TRANSACTIONS: usize = 2;

/// A segment as it was after one of its appends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SegmentPrefix {
    pub(crate) base_offset: Offset,
    pub(crate) end_offset: Offset,
    /// Bytes of batches.
    pub(crate) size: u32,
    pub(crate) tail_crc: u32,
    pub(crate) max: TimestampOffset,
    /// The offset, time and transaction index.
    pub(crate) indexes: [FilePrefix; 3],
}

/// The first bytes of a file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct FilePrefix {
    pub(crate) len: u64,
    pub(crate) crc: u32,
}

/// The files of a prefix, for use without the log's lock.
#[derive(Debug)]
pub(crate) struct PrefixFiles {
    log: OpenFile,
    /// `None` for an empty index.
    indexes: [Option<OpenFile>; 3],
}

#[derive(Debug)]
struct OpenFile {
    place: Place,
    file: Arc<dyn DiskFile>,
}

impl Segment {
    /// The whole segment as a prefix, without [the checksums of files](PrefixFiles::with_checksums). Writes index entries from memory.
    pub(crate) fn prefix(&mut self, end_offset: Offset) -> Result<SegmentPrefix, SegmentError> {
        let was_open = self.offset_index.is_open();
        let max = self.max_timestamp_and_offset()?;
        let lens =
            [self.offset_index.write_out()?, self.time_index.write_out()?, self.transaction_index.bytes()?];
        if !was_open {
            self.release_indexes()?;
        }

        let mut indexes = lens.map(|len| FilePrefix { len, crc: 0 });
        // This checksum comes from memory, so that a checkpoint does not vouch for a changed file.
        indexes[TRANSACTIONS].crc = self.transaction_index.checksum().unwrap_or(0);
        Ok(SegmentPrefix {
            base_offset: self.base_offset,
            end_offset,
            size: self.size(),
            tail_crc: 0,
            max,
            indexes,
        })
    }

    /// Opens the files anew, so that those of an idle log do not stay open.
    pub(crate) fn prefix_files(&self, prefix: &SegmentPrefix) -> Result<PrefixFiles, DiskError> {
        let open =
            |place: &Place| place.open(OpenMode::Write).map(|file| OpenFile { place: place.clone(), file });
        // A new descriptor would not report a lost write that another one has reported, even in another process.
        let log = match self.log.open_file() {
            Some(file) => OpenFile { place: self.log.place().clone(), file: Arc::clone(file) },
            None => open(self.log.place())?,
        };
        let index = |slot: usize, place| (prefix.indexes[slot].len > 0).then(|| open(place)).transpose();
        let indexes = [
            index(0, self.offset_index.place())?,
            index(1, self.time_index.place())?,
            index(TRANSACTIONS, self.transaction_index.place())?,
        ];
        Ok(PrefixFiles { log, indexes })
    }

    /// Whether the files begin with this prefix. Files that are missing, too short or unreadable do not.
    pub(crate) fn begins_with(&self, prefix: &SegmentPrefix) -> bool {
        let Ok(files) = self.prefix_files(prefix) else { return false };
        let transactions = prefix.indexes[TRANSACTIONS];
        let crc = files.indexes[TRANSACTIONS]
            .as_ref()
            .map_or(Ok(0), |file| file.extend_crc(0, 0..transactions.len));

        crc.is_ok_and(|crc| crc == transactions.crc)
            && files.with_checksums(*prefix, None).is_ok_and(|found| found == *prefix)
    }

    /// The leader epoch of the first batch, if it can be read.
    pub(crate) fn first_epoch(&self) -> Option<LeaderEpoch> {
        Some(HeaderWalk::new(&self.log, 0).next().ok()??.header.partition_leader_epoch)
    }
}

impl PrefixFiles {
    /// Computes the checksums, except that of the transaction index. Of the indexes, it reads only what they have gained since an `earlier` prefix.
    pub(crate) fn with_checksums(
        &self,
        mut prefix: SegmentPrefix,
        earlier: Option<&SegmentPrefix>,
    ) -> Result<SegmentPrefix, DiskError> {
        let size = u64::from(prefix.size);
        prefix.tail_crc = self.log.extend_crc(0, size.saturating_sub(TAIL_BYTES)..size)?;
        let known = earlier.map(|earlier| earlier.indexes).unwrap_or_default();
        for ((index, file), known) in prefix.indexes[..TRANSACTIONS].iter_mut().zip(&self.indexes).zip(known)
        {
            if let Some(file) = file {
                index.crc = file.extend_crc(known.crc, known.len..index.len)?;
            }
        }
        Ok(prefix)
    }

    /// The log file, to be synced.
    pub(crate) fn log_flush(&self) -> SegmentFlush {
        let mut flush = SegmentFlush::default();
        flush.add(&self.log.place, Some(Arc::clone(&self.log.file)));
        flush
    }

    /// All files, to be synced.
    pub(crate) fn full_flush(&self) -> SegmentFlush {
        let mut flush = self.log_flush();
        for index in self.indexes.iter().flatten() {
            flush.add(&index.place, Some(Arc::clone(&index.file)));
        }
        flush
    }
}

impl OpenFile {
    /// Continues the CRC-32C of the bytes before `range`, which is 0 for none.
    fn extend_crc(&self, mut crc: u32, range: Range<u64>) -> Result<u32, DiskError> {
        let mut buffer = Vec::new();
        for position in range.clone().step_by(BUFFER_BYTES as usize) {
            let len = (range.end - position).min(BUFFER_BYTES);
            buffer.resize(len as usize, 0);
            self.file
                .read_exact_at(&mut buffer, position)
                .map_err(|source| self.place.failed("read", source))?;
            crc = extend_crc(crc, &buffer);
        }
        Ok(crc)
    }
}
