//! Time index: the offset at which a timestamp was reached.

use std::path::Path;
use std::sync::Arc;

use ottla_io::DiskFile;
use ottla_record::{Offset, Timestamp};

use super::entries::Entries;
use crate::error::{DiskError, IndexError};
use crate::paths::FileState;
use crate::place::Place;

const ENTRY_LEN: usize = 12;

/// A timestamp and the offset where it was reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimestampOffset {
    /// Largest timestamp so far.
    pub timestamp: Timestamp,
    /// Last offset of the batch that has it.
    pub offset: Offset,
}

/// The `.timeindex` file of a segment.
///
/// | bytes | field |
/// | --- | --- |
/// | 8 | largest timestamp in the segment so far, milliseconds |
/// | 4 | last offset of the batch that has it, less the segment's base offset |
///
/// Both grow from entry to entry. One slot is reserved for the last entry of an inactive segment.
#[derive(Debug)]
pub struct TimeIndex {
    base_offset: Offset,
    entries: Entries<ENTRY_LEN>,
}

impl TimeIndex {
    /// The index at `place`, of at most `bytes_max` bytes. The file is opened at first use.
    pub fn new(place: Place, bytes_max: u32) -> Self {
        Self { base_offset: place.name().offset, entries: Entries::new(place, bytes_max) }
    }

    /// Creates the file, or truncates it to nothing.
    pub fn create(&mut self) -> Result<(), DiskError> {
        self.entries.create()
    }

    pub(crate) fn keep_bytes(&mut self, len: u64) -> Result<(), DiskError> {
        self.entries.keep_bytes(len)
    }

    pub(crate) fn write_out(&mut self) -> Result<u64, IndexError> {
        self.entries.write_out()
    }

    /// Number of entries.
    pub fn len(&self) -> Result<u32, IndexError> {
        self.entries.len()
    }

    /// Whether there is no entry.
    pub fn is_empty(&self) -> Result<bool, IndexError> {
        Ok(self.len()? == 0)
    }

    /// Whether only the reserved slot is left, so that the segment must be rolled.
    pub fn is_full(&self) -> Result<bool, IndexError> {
        Ok(self.len()? >= self.entries.entries_max().saturating_sub(1))
    }

    /// Changes the size limit, `segment.index.bytes`.
    pub fn set_bytes_max(&mut self, bytes_max: u32) {
        self.entries.set_bytes_max(bytes_max);
    }

    /// The last entry, or no timestamp at the base offset if there is none.
    pub fn last_entry(&self) -> Result<TimestampOffset, IndexError> {
        Ok(self.entries.last()?.map_or_else(|| self.before_first(), |entry| self.parse(&entry)))
    }

    /// Reads [`TimeIndex::last_entry`] from the file at `place`, without the segment.
    pub(crate) fn read_last_entry(place: Place) -> Result<TimestampOffset, IndexError> {
        let index = Self::new(place, 0);
        index.entries.open_to_read()?;
        index.last_entry()
    }

    /// The entry at index `slot`, which must exist.
    pub fn entry(&self, slot: u32) -> Result<TimestampOffset, IndexError> {
        Ok(self.parse(&self.entries.entry(slot)?))
    }

    /// The last entry at or below `target`, or no timestamp at the base offset if there is none.
    pub fn lookup(&self, target: Timestamp) -> Result<TimestampOffset, IndexError> {
        let at_or_below = self.entries.partition_point(|entry| self.parse(entry).timestamp <= target)?;
        match at_or_below.checked_sub(1) {
            Some(slot) => self.entry(slot),
            None => Ok(self.before_first()),
        }
    }

    /// Appends an entry if its timestamp is above the last one and a slot besides the reserved one is free.
    pub fn maybe_append(&mut self, entry: TimestampOffset) -> Result<(), IndexError> {
        if self.is_full()? { Ok(()) } else { self.append(entry) }
    }

    /// Checks that no entry has an offset above that of the next batch.
    pub(crate) fn check_below(&self, next: Offset) -> Result<(), IndexError> {
        match self.entries.last()?.map(|entry| self.parse(&entry).offset) {
            Some(last) if last > next => {
                let what = format!("last offset {last} is above the next one, {next}");
                Err(self.entries.corrupt(self.len()? - 1, what).into())
            }
            _ => Ok(()),
        }
    }

    /// Appends the last entry of a segment that becomes inactive, if its timestamp is above the previous one. It is
    /// appended even if the size limit was lowered meanwhile: without it, searches by time would miss the segment's
    /// last records.
    pub fn append_closing(&mut self, entry: TimestampOffset) -> Result<(), IndexError> {
        self.append(entry)
    }

    fn append(&mut self, entry: TimestampOffset) -> Result<(), IndexError> {
        let last = self.last_entry()?;
        if entry.timestamp <= last.timestamp {
            return Ok(());
        }
        assert!(entry.offset >= last.offset, "time index entry {entry:?} behind {last:?}");
        let relative = u32::try_from(entry.offset - self.base_offset)
            .ok()
            .filter(|relative| *relative <= i32::MAX as u32);
        let relative = relative.expect("the segment checks offsets against its base offset");
        let mut bytes = [0; ENTRY_LEN];
        bytes[..8].copy_from_slice(&entry.timestamp.0.to_be_bytes());
        bytes[8..].copy_from_slice(&relative.to_be_bytes());
        self.entries.push(bytes)
    }

    /// Drops the entries at and above `offset`.
    pub fn truncate_to(&mut self, offset: Offset) -> Result<(), IndexError> {
        let below = self.entries.partition_point(|entry| self.parse(entry).offset < offset)?;
        self.entries.truncate(below)
    }

    /// Checks that the length is a multiple of the entry size, and that the last entry is not below the first or the
    /// base offset.
    pub fn sanity_check(&self) -> Result<(), IndexError> {
        self.entries.check_len()?;
        let Some(last) = self.len()?.checked_sub(1) else { return Ok(()) };
        let (first_entry, last_entry) = (self.entry(0)?, self.entry(last)?);
        if last_entry.timestamp < first_entry.timestamp {
            let what = format!(
                "last timestamp {} is below the first, {}",
                last_entry.timestamp, first_entry.timestamp
            );
            return Err(self.entries.corrupt(last, what).into());
        }
        if last_entry.offset < self.base_offset {
            let what =
                format!("last offset {} is below the base offset {}", last_entry.offset, self.base_offset);
            return Err(self.entries.corrupt(last, what).into());
        }
        Ok(())
    }

    /// Writes entries from memory to the file and cuts off unused space. Called when a segment is rolled or closed.
    pub fn trim(&mut self) -> Result<(), IndexError> {
        self.entries.trim()
    }

    /// Writes entries from memory to the file. Returns the file if it must be synced.
    pub fn take_unsynced(&mut self) -> Result<Option<Arc<dyn DiskFile>>, DiskError> {
        self.entries.take_unsynced()
    }

    /// Whether the file is open.
    pub fn is_open(&self) -> bool {
        self.entries.is_open()
    }

    /// Writes entries from memory to the file and closes it until it is used again.
    pub fn release(&mut self) -> Result<(), DiskError> {
        self.entries.release()
    }

    pub(crate) fn drop_file(&mut self) {
        self.entries.drop_file();
    }

    /// Closes the descriptor until it is needed again.
    pub(crate) fn close_file(&mut self) {
        self.entries.close_file();
    }

    /// Renames the file to the suffix of `state`.
    pub fn rename(&mut self, state: FileState) -> Result<bool, DiskError> {
        self.entries.place_mut().rename(state)
    }

    /// Removes the file.
    pub fn remove(&self) -> Result<bool, DiskError> {
        self.entries.place().remove()
    }

    /// Follows a rename of the partition's directory.
    pub fn set_dir(&mut self, dir: Arc<Path>) {
        self.entries.place_mut().set_dir(dir);
    }

    /// The index's file.
    pub fn place(&self) -> &Place {
        self.entries.place()
    }

    fn before_first(&self) -> TimestampOffset {
        TimestampOffset { timestamp: Timestamp::NONE, offset: self.base_offset }
    }

    fn parse(&self, entry: &[u8; ENTRY_LEN]) -> TimestampOffset {
        let [t0, t1, t2, t3, t4, t5, t6, t7, relative @ ..] = *entry;
        let timestamp = Timestamp(i64::from_be_bytes([t0, t1, t2, t3, t4, t5, t6, t7]));
        let relative = i64::from(i32::from_be_bytes(relative));
        TimestampOffset { timestamp, offset: Offset(self.base_offset.0.saturating_add(relative)) }
    }
}
