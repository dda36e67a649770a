//! Creating, opening, flushing, closing and removing a segment.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use ottla_io::{Disk, DiskFile};
use ottla_record::{Offset, Timestamp};

use super::recent::RecentBatches;
use super::{CreateSegment, FoundSegment, LogFile, Segment, SegmentConfig, SegmentFlush};
use crate::error::{CorruptIndexError, DiskError, SegmentError};
use crate::index::{OffsetIndex, TimeIndex, TransactionIndex};
use crate::paths::{FileKind, FileName, FileState};
use crate::place::Place;

impl Segment {
    /// Creates the log file and empty indexes.
    pub fn create(
        disk: &Arc<dyn Disk>,
        dir: &Arc<Path>,
        create: CreateSegment,
        config: SegmentConfig,
    ) -> Result<Self, DiskError> {
        let CreateSegment { base_offset, state, preallocate, now } = create;
        let place = |kind| {
            Place::new(Arc::clone(disk), Arc::clone(dir), FileName { offset: base_offset, kind, state })
        };
        let log = LogFile::create(place(FileKind::Log), preallocate)?;
        let mut offset_index = OffsetIndex::new(place(FileKind::OffsetIndex), config.index_bytes_max);
        let mut time_index = TimeIndex::new(place(FileKind::TimeIndex), config.index_bytes_max);
        let transaction_index = TransactionIndex::new(place(FileKind::TransactionIndex), false);
        offset_index.create()?;
        time_index.create()?;
        // An old file with this base offset would list transactions that no longer exist.
        transaction_index.remove()?;
        Ok(Self {
            base_offset,
            config,
            log,
            offset_index,
            time_index,
            transaction_index,
            created: now,
            modified: now,
            active: true,
            bytes_since_index_entry: 0,
            max_timestamp: OnceLock::new(),
            first_batch_timestamp: OnceLock::new(),
            recent: RecentBatches::default(),
            damage: OnceLock::new(),
        })
    }

    /// Opens an existing segment as the active one. Accesses no file: each is opened at first use.
    pub fn open(
        disk: &Arc<dyn Disk>,
        dir: &Arc<Path>,
        found: FoundSegment,
        config: SegmentConfig,
        now: Timestamp,
    ) -> Self {
        let FoundSegment { base_offset, state, log_len, modified, has_transaction_index } = found;
        let place = |kind| {
            Place::new(Arc::clone(disk), Arc::clone(dir), FileName { offset: base_offset, kind, state })
        };
        Self {
            base_offset,
            config,
            log: LogFile::found(place(FileKind::Log), log_len),
            offset_index: OffsetIndex::new(place(FileKind::OffsetIndex), config.index_bytes_max),
            time_index: TimeIndex::new(place(FileKind::TimeIndex), config.index_bytes_max),
            transaction_index: TransactionIndex::new(
                place(FileKind::TransactionIndex),
                has_transaction_index,
            ),
            created: now,
            modified,
            active: true,
            bytes_since_index_entry: 0,
            max_timestamp: OnceLock::new(),
            first_batch_timestamp: OnceLock::new(),
            recent: RecentBatches::default(),
            damage: OnceLock::new(),
        }
    }

    /// The same segment with descriptors of its own, which are closed with it: for reading the batches of more segments than a
    /// process may have open files.
    pub(crate) fn reopened(&self) -> Self {
        let place = self.log.place();
        let found = FoundSegment {
            base_offset: self.base_offset,
            state: place.name().state,
            log_len: self.size().into(),
            modified: self.modified,
            has_transaction_index: false,
        };
        Self::open(&place.disk, &place.dir, found, self.config, self.created)
    }

    /// Base offset: all records have this offset or a higher one.
    pub fn base_offset(&self) -> Offset {
        self.base_offset
    }

    /// Bytes of batches.
    pub fn size(&self) -> u32 {
        self.log.size()
    }

    /// The offset index.
    pub fn offset_index(&self) -> &OffsetIndex {
        &self.offset_index
    }

    /// The time index.
    pub fn time_index(&self) -> &TimeIndex {
        &self.time_index
    }

    /// The transaction index.
    pub fn transaction_index(&self) -> &TransactionIndex {
        &self.transaction_index
    }

    /// See [`TransactionIndex::expect_checksum`].
    pub(crate) fn expect_aborts(&mut self, checksum: u32) {
        self.transaction_index.expect_checksum(checksum);
    }

    /// The log file, opened if necessary.
    pub fn file(&self) -> Result<&Arc<dyn DiskFile>, DiskError> {
        self.log.file()
    }

    /// Location of the log file.
    pub fn log_place(&self) -> &Place {
        self.log.place()
    }

    /// Changes the configuration.
    pub fn set_config(&mut self, config: SegmentConfig) {
        self.config = config;
        self.offset_index.set_bytes_max(config.index_bytes_max);
        self.time_index.set_bytes_max(config.index_bytes_max);
    }

    /// Checks that the offset index exists and the transaction index is plausible, as loading does.
    ///
    /// # Errors
    ///
    /// [`SegmentError::Index`] if not. Recovering the segment repairs its indexes.
    pub fn sanity_check(&self) -> Result<(), SegmentError> {
        let place = self.offset_index.place();
        if !place.exists()? {
            let what = "the file is missing".to_owned();
            return Err(SegmentError::Index(CorruptIndexError { path: place.path(), position: 0, what }));
        }
        Ok(self.transaction_index.sanity_check()?)
    }

    /// Completes the time index and cuts off unused space, after a newer segment became the active one.
    pub fn become_inactive(&mut self) -> Result<(), SegmentError> {
        let max = self.max_timestamp_and_offset()?;
        self.time_index.append_closing(max)?;
        self.offset_index.trim()?;
        self.time_index.trim()?;
        self.log.trim()?;
        self.active = false;
        Ok(())
    }

    /// Returns the files to sync so that all batches are on stable storage. For an inactive segment these include the
    /// indexes.
    pub fn prepare_flush(&mut self) -> Result<SegmentFlush, SegmentError> {
        let mut flush = SegmentFlush::default();
        self.add_unsynced(&mut flush)?;
        Ok(flush)
    }

    /// Like [`Segment::prepare_flush`], but if a file cannot be opened, `flush` keeps the files before it, which are
    /// not returned again.
    pub(crate) fn add_unsynced(&mut self, flush: &mut SegmentFlush) -> Result<(), SegmentError> {
        let log = self.log.take_unsynced()?;
        flush.add(self.log.place(), log);
        if self.active { Ok(()) } else { self.add_indexes(flush) }
    }

    /// Syncs the files that [`Segment::prepare_flush`] returns.
    pub fn flush(&mut self) -> Result<(), SegmentError> {
        Ok(self.prepare_flush()?.run()?)
    }

    /// Syncs the log file alone, even if a flush has taken it already.
    pub(crate) fn sync_log_file(&self) -> Result<(), DiskError> {
        let mut flush = SegmentFlush::default();
        flush.add(self.log.place(), Some(Arc::clone(self.log.file()?)));
        flush.run()
    }

    /// Closes the segment cleanly: completes the time index, cuts off unused space and syncs all files. Does nothing if
    /// the segment was only read or never used.
    pub fn close(&mut self) -> Result<(), SegmentError> {
        if self.log.file_len() != u64::from(self.log.size()) {
            self.log.trim()?;
        }
        if let Some(max) = self.max_timestamp.get().copied() {
            self.time_index.append_closing(max)?;
        }
        if self.offset_index.is_open() {
            self.offset_index.trim()?;
        }
        if self.time_index.is_open() {
            self.time_index.trim()?;
        }
        let mut flush = SegmentFlush::default();
        let log = self.log.take_unsynced()?;
        flush.add(self.log.place(), log);
        self.add_indexes(&mut flush)?;
        flush.run()?;
        self.release()?;
        Ok(())
    }

    fn add_indexes(&mut self, flush: &mut SegmentFlush) -> Result<(), SegmentError> {
        let offset_index = self.offset_index.take_unsynced()?;
        flush.add(self.offset_index.place(), offset_index);
        let time_index = self.time_index.take_unsynced()?;
        flush.add(self.time_index.place(), time_index);
        let transaction_index = self.transaction_index.take_unsynced()?;
        flush.add(self.transaction_index.place(), transaction_index);
        Ok(())
    }

    /// Closes all files until they are used again. Data that is not synced yet stays noted as such.
    pub fn release(&mut self) -> Result<(), DiskError> {
        self.log.release();
        self.release_indexes()
    }

    /// Closes all files of a segment that is never used again. Index entries in memory are lost.
    pub(crate) fn drop_files(&mut self) {
        self.log.release();
        self.offset_index.drop_file();
        self.time_index.drop_file();
        self.transaction_index.release();
    }

    /// Closes the indexes until they are used again, since most partitions of a node are idle.
    pub fn release_indexes(&mut self) -> Result<(), DiskError> {
        self.offset_index.release()?;
        self.time_index.release()?;
        self.transaction_index.release();
        Ok(())
    }

    /// Closes the descriptors of the offset index and the time index, but keeps their newest entries in memory.
    pub(crate) fn close_index_files(&mut self) {
        self.offset_index.close_file();
        self.time_index.close_file();
    }

    /// Renames all files to the suffix of `state`.
    pub fn change_state(&mut self, state: FileState) -> Result<(), DiskError> {
        self.log.place_mut().rename(state)?;
        self.offset_index.rename(state)?;
        self.time_index.rename(state)?;
        self.transaction_index.rename(state)?;
        Ok(())
    }

    /// Removes all files; missing ones are no error. The log file is the last, so that after a crash the rest is still
    /// recognised as a segment.
    pub fn remove(self) -> Result<(), DiskError> {
        self.offset_index.remove()?;
        self.time_index.remove()?;
        self.transaction_index.remove()?;
        self.log.place().remove()?;
        Ok(())
    }

    /// Follows a rename of the partition's directory.
    pub fn set_dir(&mut self, dir: &Arc<Path>) {
        self.log.place_mut().set_dir(Arc::clone(dir));
        self.offset_index.set_dir(Arc::clone(dir));
        self.time_index.set_dir(Arc::clone(dir));
        self.transaction_index.set_dir(Arc::clone(dir));
    }
}
