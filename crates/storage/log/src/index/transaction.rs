//! Transaction index: the aborted transactions of a segment.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use ottla_io::{DiskFile, OpenMode};
use ottla_record::{Offset, ProducerId};

use super::block_checksums::BlockChecksums;
use crate::error::{CorruptIndexError, DiskError, IndexError};
use crate::paths::FileState;
use crate::place::Place;

const ENTRY_LEN: usize = 34;
const VERSION: i16 = 0;
/// Entries that are read and verified at once.
const BLOCK_ENTRIES: usize = 64;
const BLOCK_LEN: usize = BLOCK_ENTRIES * ENTRY_LEN;

/// An aborted transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// Its producer.
    pub producer_id: ProducerId,
    /// Offset of its first record.
    pub first_offset: Offset,
    /// Offset of its abort marker.
    pub last_offset: Offset,
    /// The last stable offset after the marker was written.
    pub last_stable_offset: Offset,
}

/// Result of a search for aborted transactions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AbortedTransactions {
    /// The transactions that overlap the range, ordered by their markers.
    pub transactions: Vec<AbortedTransaction>,
    /// Whether no later segment can have more of them.
    pub complete: bool,
}

/// The `.txnindex` file of a segment: the transactions whose abort markers are in it.
///
/// | bytes | field |
/// | --- | --- |
/// | 2 | version, 0 |
/// | 8 | producer id |
/// | 8 | offset of the first record |
/// | 8 | offset of the abort marker; grows from entry to entry |
/// | 8 | last stable offset after the marker was written |
///
/// The file is created with its first entry, and has no checksum. A removed or changed file would show aborted records to consumers, so
/// the index verifies what it reads against checksums in memory. The log's inventory and checkpoints keep their total across restarts.
#[derive(Debug)]
pub struct TransactionIndex {
    place: Place,
    exists: bool,
    file: OnceLock<Arc<dyn DiskFile>>,
    /// Read from the file at first use.
    content: OnceLock<Content>,
    /// The checksum that the file must have at its first use.
    expected: Option<u32>,
    /// Whether the file has changed since it was last synced, even if it is closed now.
    dirty: bool,
}

/// What the file should contain.
#[derive(Debug, Default)]
struct Content {
    entries: u64,
    last_marker: Option<Offset>,
    checksums: BlockChecksums,
    /// Whether a truncation has found the file corrupt, and has dropped all entries.
    is_lost: bool,
}

impl Content {
    /// Adds entries that fit into the current block.
    fn append(&mut self, entries: &[[u8; ENTRY_LEN]]) {
        self.checksums.append(block_of(self.entries), entries.as_flattened());
        self.entries += entries.len() as u64;
        self.last_marker = entries.last().map(|entry| AbortedTransaction::decode(entry).0.last_offset);
    }

    /// The file never matches the checksum of a lost index, so a restart rebuilds it, too.
    fn checksum(&self) -> u32 {
        self.checksums.total() ^ u32::from(self.is_lost)
    }
}

const fn block_of(slot: u64) -> usize {
    slot as usize / BLOCK_ENTRIES
}

impl TransactionIndex {
    /// The index at `place`, opened at first use. `exists` says whether the directory has the file.
    pub fn new(place: Place, exists: bool) -> Self {
        let content = if exists { OnceLock::new() } else { OnceLock::from(Content::default()) };
        Self { place, exists, file: OnceLock::new(), content, expected: None, dirty: false }
    }

    /// The CRC-32C that the file should have, if it is known.
    pub(crate) fn checksum(&self) -> Option<u32> {
        self.content.get().map(Content::checksum).or(self.expected)
    }

    /// Makes the index count as corrupt unless its file has this checksum.
    pub(crate) fn expect_checksum(&mut self, checksum: u32) {
        self.content.take();
        self.expected = Some(checksum);
    }

    /// Whether no transaction was aborted here.
    pub fn is_empty(&self) -> Result<bool, IndexError> {
        let content = self.content()?;
        Ok(content.entries == 0 && !content.is_lost)
    }

    /// Opens or creates the file, so that the next append can only fail in its write.
    pub fn open_to_append(&mut self) -> Result<(), DiskError> {
        self.file()?;
        self.exists = true;
        Ok(())
    }

    /// Appends an entry.
    ///
    /// # Panics
    ///
    /// If its marker is not after that of the last entry.
    pub fn append(&mut self, transaction: &AbortedTransaction) -> Result<(), IndexError> {
        self.open_to_append()?;
        let last = self.last_marker()?;
        assert!(last < Some(transaction.last_offset), "aborted transaction {transaction:?} behind {last:?}");

        let entry = transaction.encode();
        self.dirty = true;
        self.file()?
            .write_all_at(&entry, self.bytes()?)
            .map_err(|source| self.place.failed("append to", source))?;
        self.content.get_mut().expect("read above").append(&[entry]);
        Ok(())
    }

    /// The transactions that overlap the offsets from `fetch_offset` to below `upper_bound`.
    pub fn collect(
        &self,
        fetch_offset: Offset,
        upper_bound: Offset,
    ) -> Result<AbortedTransactions, IndexError> {
        let mut found = AbortedTransactions::default();
        self.for_each(|_, transaction| {
            if transaction.last_offset >= fetch_offset && transaction.first_offset < upper_bound {
                found.transactions.push(transaction);
            }
            found.complete = transaction.last_stable_offset >= upper_bound;
            Ok(!found.complete)
        })?;
        Ok(found)
    }

    /// All entries.
    pub fn all(&self) -> Result<Vec<AbortedTransaction>, IndexError> {
        let mut all = Vec::new();
        self.for_each(|_, transaction| {
            all.push(transaction);
            Ok(true)
        })?;
        Ok(all)
    }

    /// Drops the transactions whose markers are at or above `offset`. If the file is corrupt, searches fail until it is rebuilt.
    pub fn truncate_to(&mut self, offset: Offset) -> Result<(), IndexError> {
        match self.try_truncate_to(offset) {
            Err(IndexError::Corrupt(_)) => {
                self.cut_to(0)?;
                self.content = OnceLock::from(Content { is_lost: true, ..Content::default() });
                Ok(())
            }
            truncated => truncated,
        }
    }

    fn try_truncate_to(&mut self, offset: Offset) -> Result<(), IndexError> {
        let mut entries = 0;
        let mut last_marker = None;
        self.for_each(|slot, transaction| {
            let is_kept = transaction.last_offset < offset;
            if is_kept {
                (entries, last_marker) = (slot + 1, Some(transaction.last_offset));
            }
            Ok(is_kept)
        })?;

        let mut buffer = [0; BLOCK_LEN];
        let last_block = self.read_block(block_of(entries), entries, &mut buffer)?;
        self.cut_to(entries * ENTRY_LEN as u64)?;

        let content = self.content.get_mut().expect("read above");
        content.checksums.truncate(block_of(entries), last_block.as_flattened());
        content.entries = entries;
        content.last_marker = last_marker;
        Ok(())
    }

    /// Drops all entries.
    pub fn reset(&mut self) -> Result<(), IndexError> {
        self.keep_bytes(0)
    }

    /// Keeps the first bytes of the file, which the caller has verified.
    pub(crate) fn keep_bytes(&mut self, len: u64) -> Result<(), IndexError> {
        self.cut_to(len - len % ENTRY_LEN as u64)?;
        self.content.take();
        self.expected = None;
        self.content().map(drop)
    }

    /// Bytes of all entries.
    pub(crate) fn bytes(&self) -> Result<u64, IndexError> {
        Ok(self.content()?.entries * ENTRY_LEN as u64)
    }

    /// Checks that all entries have the right checksum and a known version, and that their markers are above the base offset and in order.
    pub fn sanity_check(&self) -> Result<(), IndexError> {
        let mut floor = self.place.name().offset;
        self.for_each(|slot, transaction| {
            if transaction.last_offset < floor {
                let what = format!("the marker's offset {} is below {floor}", transaction.last_offset);
                return Err(self.corrupt(slot, what).into());
            }
            floor = Offset(transaction.last_offset.0.saturating_add(1));
            Ok(true)
        })
    }

    /// Returns the file if it must be synced.
    pub fn take_unsynced(&mut self) -> Result<Option<Arc<dyn DiskFile>>, DiskError> {
        if !self.dirty {
            return Ok(None);
        }
        let file = match self.file.get() {
            Some(file) => Arc::clone(file),
            // If the file was removed, a repair rebuilds it.
            None => self.place.open(OpenMode::Create)?,
        };
        self.dirty = false;
        Ok(Some(file))
    }

    /// Closes the file until it is used again.
    pub fn release(&mut self) {
        self.file.take();
    }

    /// Renames the file to the suffix of `state`.
    pub fn rename(&mut self, state: FileState) -> Result<bool, DiskError> {
        self.place.rename(state)
    }

    /// Removes the file.
    pub fn remove(&self) -> Result<bool, DiskError> {
        self.place.remove()
    }

    /// Follows a rename of the partition's directory.
    pub fn set_dir(&mut self, dir: Arc<Path>) {
        self.place.set_dir(dir);
    }

    /// The index's file.
    pub fn place(&self) -> &Place {
        &self.place
    }

    pub(crate) fn last_marker(&self) -> Result<Option<Offset>, IndexError> {
        Ok(self.content()?.last_marker)
    }

    fn cut_to(&mut self, len: u64) -> Result<(), DiskError> {
        if self.exists {
            self.dirty = true;
            self.file()?.set_len(len).map_err(|source| self.place.failed("cut", source))?;
        }
        Ok(())
    }

    fn for_each(
        &self,
        mut visit: impl FnMut(u64, AbortedTransaction) -> Result<bool, IndexError>,
    ) -> Result<(), IndexError> {
        let content = self.content()?;
        if content.is_lost {
            return Err(self.changed(0));
        }

        let mut buffer = [0; BLOCK_LEN];
        for first in (0..content.entries).step_by(BLOCK_ENTRIES) {
            let entries = self.read_block(block_of(first), content.entries, &mut buffer)?;
            if !content.checksums.matches(block_of(first), entries.as_flattened()) {
                return Err(self.changed(first));
            }

            for (slot, entry) in (first..).zip(entries) {
                if !visit(slot, self.parse(slot, entry)?)? {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    fn content(&self) -> Result<&Content, IndexError> {
        if let Some(content) = self.content.get() {
            return Ok(content);
        }

        let mut content = Content::default();
        if self.exists {
            let len = self.file()?.len().map_err(|source| self.place.failed("get the length of", source))?;
            let entries = len / ENTRY_LEN as u64;
            let mut buffer = [0; BLOCK_LEN];
            while content.entries < entries {
                content.append(self.read_block(block_of(content.entries), entries, &mut buffer)?);
            }
        }

        if self.expected.is_some_and(|expected| expected != content.checksum()) {
            return Err(self.changed(0));
        }
        Ok(self.content.get_or_init(|| content))
    }

    fn file(&self) -> Result<&Arc<dyn DiskFile>, DiskError> {
        if let Some(file) = self.file.get() {
            return Ok(file);
        }
        let file = self.place.open(OpenMode::Create)?;
        Ok(self.file.get_or_init(|| file))
    }

    /// Reads the entries of a block that are below the slot `end`.
    fn read_block<'a>(
        &self,
        block: usize,
        end: u64,
        buffer: &'a mut [u8; BLOCK_LEN],
    ) -> Result<&'a [[u8; ENTRY_LEN]], IndexError> {
        let first = (block * BLOCK_ENTRIES) as u64;
        let bytes = &mut buffer[..((end - first) as usize).min(BLOCK_ENTRIES) * ENTRY_LEN];
        if bytes.is_empty() {
            return Ok(&[]);
        }

        match self.file()?.read_exact_at(bytes, first * ENTRY_LEN as u64) {
            Ok(()) => Ok(bytes.as_chunks().0),
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Err(self.changed(first)),
            Err(error) => Err(self.place.failed("read", error).into()),
        }
    }

    fn changed(&self, slot: u64) -> IndexError {
        self.corrupt(slot, "the file has been removed or changed".to_owned()).into()
    }

    fn parse(&self, slot: u64, entry: &[u8; ENTRY_LEN]) -> Result<AbortedTransaction, IndexError> {
        let (transaction, version) = AbortedTransaction::decode(entry);
        if version == VERSION {
            return Ok(transaction);
        }
        // No checksum tells a later version from damage, and the segment has all that is needed to rebuild the index.
        Err(self.corrupt(slot, format!("version {version}")).into())
    }

    fn corrupt(&self, slot: u64, what: String) -> CorruptIndexError {
        CorruptIndexError { path: self.place.path(), position: slot * ENTRY_LEN as u64, what }
    }
}

impl AbortedTransaction {
    fn encode(&self) -> [u8; ENTRY_LEN] {
        let mut entry = [0; ENTRY_LEN];
        let fields = [self.producer_id.0, self.first_offset.0, self.last_offset.0, self.last_stable_offset.0];
        entry[..2].copy_from_slice(&VERSION.to_be_bytes());
        let (slots, _) = entry[2..].as_chunks_mut::<8>();
        for (slot, field) in slots.iter_mut().zip(fields) {
            *slot = field.to_be_bytes();
        }
        entry
    }

    fn decode(entry: &[u8; ENTRY_LEN]) -> (Self, i16) {
        let (slots, _) = entry[2..].as_chunks::<8>();
        let field = |n: usize| i64::from_be_bytes(slots[n]);
        let transaction = Self {
            producer_id: ProducerId(field(0)),
            first_offset: Offset(field(1)),
            last_offset: Offset(field(2)),
            last_stable_offset: Offset(field(3)),
        };
        (transaction, i16::from_be_bytes([entry[0], entry[1]]))
    }
}
