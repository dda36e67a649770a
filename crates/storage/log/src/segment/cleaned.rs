//! What cleanings and repairs need from segments: reading one without the log's lock, and completing a new one.

use std::ops::Range;

use ottla_io::DiskFile;
use ottla_record::{Offset, Timestamp};

use super::log_file::LogFile;
use super::{BatchScanner, Segment};
use crate::error::{CorruptIndexError, DiskError, SegmentError};
use crate::index::{AbortedTransaction, TransactionIndex};
use crate::place::Place;

/// Bytes that are copied at once.
const PIECE_BYTES: u32 = 1 << 20;

/// The batches of a segment at one moment. They stay readable if the segment is changed or deleted.
#[derive(Debug)]
pub(crate) struct SegmentReader {
    pub(super) log: LogFile,
}

impl SegmentReader {
    /// A reader of the first `size` bytes of a log file that bypasses the page cache.
    pub(crate) fn uncached(place: Place, size: u32) -> Result<Self, DiskError> {
        Ok(Self { log: LogFile::uncached(place, size)? })
    }

    /// Copies these bytes to `to`, from `position` on.
    pub(crate) fn copy_to(
        &self,
        bytes: Range<u32>,
        to: &dyn DiskFile,
        position: u32,
    ) -> Result<(), DiskError> {
        let mut piece = Vec::new();
        for start in bytes.clone().step_by(PIECE_BYTES as usize) {
            piece.resize(PIECE_BYTES.min(bytes.end - start) as usize, 0);
            self.log.read(&mut piece, start)?;
            let written = to.write_all_at(&piece, (position + start - bytes.start).into());
            written.map_err(|source| self.log.place().failed("copy", source))?;
        }
        Ok(())
    }

    pub(crate) fn place(&self) -> &Place {
        self.log.place()
    }

    pub(crate) fn size(&self) -> u32 {
        self.log.size()
    }

    /// The length that the file has now.
    pub(crate) fn actual_len(&self) -> Result<u64, DiskError> {
        self.log.file()?.len().map_err(|source| self.place().failed("read", source))
    }

    /// Reads complete batches and checks their checksums. A batch must begin at `position`.
    pub(crate) fn scan(&self, position: u32, buffer_len: usize) -> BatchScanner<'_> {
        BatchScanner::whole(&self.log, position.min(self.log.size()), buffer_len)
    }

    /// The error for a corrupt batch at `position`.
    pub(crate) fn corrupt(&self, position: u32, what: String) -> SegmentError {
        self.log.corrupt(position, what).into()
    }
}

impl Segment {
    /// A reader for the current batches, which needs no lock on the log.
    pub(crate) fn reader(&self) -> Result<SegmentReader, DiskError> {
        Ok(SegmentReader { log: self.log.share()? })
    }

    /// The same for a damaged file, whose missing and unreadable bytes are read as zeros.
    pub(crate) fn lenient_reader(&self) -> Result<SegmentReader, DiskError> {
        Ok(SegmentReader { log: self.log.share_leniently()? })
    }

    /// Replaces the entries of the transaction index. The caller must sync the directory.
    pub(crate) fn replace_aborted(&mut self, aborted: &[AbortedTransaction]) -> Result<(), SegmentError> {
        self.transaction_index.remove()?;
        self.transaction_index = TransactionIndex::new(self.transaction_index.place().clone(), false);
        aborted.iter().try_for_each(|transaction| self.transaction_index.append(transaction))?;

        let synced = self.transaction_index.take_unsynced()?.map_or(Ok(()), |file| file.sync());
        self.transaction_index.release();
        Ok(synced.map_err(|source| self.transaction_index.place().failed("sync", source))?)
    }

    /// Bytes of the entries in the offset index and in the time index.
    pub(crate) fn index_bytes(&self) -> Result<(u64, u64), SegmentError> {
        Ok((u64::from(self.offset_index.len()?) * 8, u64::from(self.time_index.len()?) * 12))
    }

    /// When the log file was last written.
    pub(crate) fn modified(&self) -> Timestamp {
        self.modified
    }

    /// Sets the log file's modification time to that of the segments that it replaces.
    pub(crate) fn set_modified(&mut self, modified: Timestamp) -> Result<(), DiskError> {
        let set = self.log.file()?.set_modified_ms(modified.0);
        set.map_err(|source| self.log.place().failed("set the time of", source))?;
        self.modified = modified;
        Ok(())
    }

    /// Adds an aborted transaction from another segment's index.
    ///
    /// # Errors
    ///
    /// If its marker is not after the last entry's, because the other index is corrupt.
    pub(crate) fn append_aborted(&mut self, transaction: &AbortedTransaction) -> Result<(), SegmentError> {
        let last = self.transaction_index.last_marker()?.unwrap_or(Offset::NONE);
        if last >= transaction.last_offset {
            let what = format!("the marker of {transaction:?} would follow the marker at {last}");
            let path = self.transaction_index.place().path();
            return Err(SegmentError::Index(CorruptIndexError { path, position: 0, what }));
        }
        Ok(self.transaction_index.append(transaction)?)
    }
}
