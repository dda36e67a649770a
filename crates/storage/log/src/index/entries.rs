//! Sorted entries of fixed size in a file that is only appended to.

use std::ops::Range;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use ottla_io::{DiskFile, OpenMode};

use super::search::{Block, Search, Split};
use crate::error::{CorruptIndexError, DiskError, IndexError};
use crate::place::Place;

/// Entries that are kept in memory before they are written together.
const TAIL_ENTRIES: usize = 64;

/// An index file of entries of `N` bytes.
///
/// The first entries are in the file, the latest ones in memory. Kafka preallocates the file of an active index and
/// trims it when the segment is closed, so an existing file may end in zeros, which are no entries. Ours grows with its
/// entries; Kafka reads both.
#[derive(Debug)]
pub(crate) struct Entries<const N: usize> {
    place: Place,
    opened: OnceLock<Opened<N>>,
    entries_max: u32,
    /// Whether the file has changed since it was last synced, even if it is closed now.
    dirty: bool,
}

#[derive(Debug)]
struct Opened<const N: usize> {
    /// Empty while the descriptor is closed.
    file: OnceLock<Arc<dyn DiskFile>>,
    /// Entries in the file.
    written: u32,
    /// Entries not yet in the file. Allocated at the first append.
    tail: Vec<[u8; N]>,
    last: Option<[u8; N]>,
    /// Length of the file, which may be larger than its entries if Kafka preallocated it.
    file_len: u64,
    /// Entries of the file that the last search has read.
    block: Mutex<Block<N>>,
}

impl<const N: usize> Entries<N> {
    pub(crate) fn new(place: Place, bytes_max: u32) -> Self {
        Self { place, opened: OnceLock::new(), entries_max: bytes_max / N as u32, dirty: false }
    }

    pub(crate) fn place(&self) -> &Place {
        &self.place
    }

    pub(crate) fn place_mut(&mut self) -> &mut Place {
        &mut self.place
    }

    /// Creates the file, or truncates it to nothing.
    pub(crate) fn create(&mut self) -> Result<(), DiskError> {
        let file = self.place.open(OpenMode::Truncate)?;
        self.dirty = true;
        self.opened = OnceLock::from(Opened::new(file, 0, 0));
        Ok(())
    }

    /// Keeps the first bytes of a file whose rest may be garbage. A crashed process may not have synced them.
    pub(crate) fn keep_bytes(&mut self, len: u64) -> Result<(), DiskError> {
        if len == 0 {
            return self.create();
        }
        self.opened.take();
        self.dirty = true;
        self.place.open(OpenMode::Write)?.set_len(len).map_err(|source| self.place.failed("cut", source))
    }

    /// Writes entries from memory to the file, and returns the bytes of all entries. A full disk changes nothing.
    pub(crate) fn write_out(&mut self) -> Result<u64, IndexError> {
        let len = u64::from(self.len()?) * N as u64;
        let opened = self.opened.get_mut().expect("opened above");
        self.dirty |= !opened.tail.is_empty();
        if let Err(error) = opened.write_tail(&self.place) {
            opened.file_len = opened.file_len.max(len);
            opened.cut_file(&self.place)?;
            return Err(error.into());
        }
        Ok(len)
    }

    pub(crate) fn len(&self) -> Result<u32, IndexError> {
        Ok(self.opened()?.len())
    }

    pub(crate) fn entries_max(&self) -> u32 {
        self.entries_max
    }

    pub(crate) fn set_bytes_max(&mut self, bytes_max: u32) {
        self.entries_max = bytes_max / N as u32;
    }

    pub(crate) fn last(&self) -> Result<Option<[u8; N]>, IndexError> {
        Ok(self.opened()?.last)
    }

    /// The entry at index `slot`, which must exist.
    pub(crate) fn entry(&self, slot: u32) -> Result<[u8; N], IndexError> {
        let opened = self.opened()?;
        assert!(slot < opened.len(), "slot {slot} of an index of {} entries", opened.len());
        Ok(opened.entry(&self.place, slot)?)
    }

    /// Number of entries that match, if all matching entries come first.
    pub(crate) fn partition_point(&self, matches: impl Fn(&[u8; N]) -> bool) -> Result<u32, IndexError> {
        Ok(self.split(1, |entry| if matches(entry) { 1 } else { -1 })?.slot)
    }

    /// The entries next to a target. `distance` returns how far the target is above an entry; negative if it is below. `from_start`
    /// is the distance from the start of the segment.
    pub(super) fn split(
        &self,
        from_start: i64,
        distance: impl Fn(&[u8; N]) -> i64,
    ) -> Result<Split<N>, IndexError> {
        Ok(self.opened()?.split(&self.place, from_start, distance)?)
    }

    /// Appends an entry. The caller checks the order and the maximum size.
    pub(crate) fn push(&mut self, entry: [u8; N]) -> Result<(), IndexError> {
        self.opened()?;
        let place = &self.place;
        let opened = self.opened.get_mut().expect("opened above");
        if opened.tail.capacity() == 0 {
            opened.tail.reserve_exact(TAIL_ENTRIES);
        }
        if opened.tail.len() >= TAIL_ENTRIES {
            self.dirty = true;
            match opened.write_tail(place) {
                // The entries stay in memory until the next attempt.
                Err(error) if error.is_out_of_files() => {}
                written => drop(written?),
            }
        }
        opened.tail.push(entry);
        opened.last = Some(entry);
        Ok(())
    }

    /// Keeps the first `len` entries.
    pub(crate) fn truncate(&mut self, len: u32) -> Result<(), IndexError> {
        self.opened()?;
        let place = &self.place;
        let opened = self.opened.get_mut().expect("opened above");
        if len >= opened.len() {
            return Ok(());
        }
        if len >= opened.written {
            opened.tail.truncate((len - opened.written) as usize);
        } else {
            opened.tail.clear();
            opened.keep_written(len);
            self.dirty = true;
            opened.cut_file(place)?;
        }
        opened.last = match len.checked_sub(1) {
            Some(last) => Some(opened.entry(place, last)?),
            None => None,
        };
        Ok(())
    }

    /// Writes entries from memory to the file and cuts off unused space.
    pub(crate) fn trim(&mut self) -> Result<(), IndexError> {
        self.opened()?;
        let place = &self.place;
        let opened = self.opened.get_mut().expect("opened above");
        self.dirty |= opened.write_tail(place)?;
        opened.tail = Vec::new();
        self.dirty |= opened.cut_file(place)?;
        Ok(())
    }

    /// Writes entries from memory to the file. Returns the file if it has changed since the last call and must be
    /// synced.
    pub(crate) fn take_unsynced(&mut self) -> Result<Option<Arc<dyn DiskFile>>, DiskError> {
        if let Some(opened) = self.opened.get_mut() {
            self.dirty |= opened.write_tail(&self.place)?;
        }
        if !self.dirty {
            return Ok(None);
        }
        let file = match self.opened.get() {
            Some(opened) => Arc::clone(opened.file(&self.place)?),
            None => self.place.open(OpenMode::Create)?,
        };
        self.dirty = false;
        Ok(Some(file))
    }

    /// Fails if the file ends within an entry.
    pub(crate) fn check_len(&self) -> Result<(), IndexError> {
        let opened = self.opened()?;
        if opened.file_len % N as u64 == 0 {
            return Ok(());
        }
        let what = format!("the file's length {} is not a multiple of {N}", opened.file_len);
        Err(self.corrupt((opened.file_len / N as u64) as u32, what).into())
    }

    /// Opens the file for reading; does not create it.
    pub(crate) fn open_to_read(&self) -> Result<(), IndexError> {
        let opened = self.open(OpenMode::Read)?;
        self.opened.get_or_init(|| opened);
        Ok(())
    }

    pub(crate) fn is_open(&self) -> bool {
        self.opened.get().is_some()
    }

    /// Writes entries from memory to the file and closes it until it is used again.
    pub(crate) fn release(&mut self) -> Result<(), DiskError> {
        if let Some(opened) = self.opened.get_mut() {
            self.dirty |= opened.write_tail(&self.place)?;
        }
        self.opened.take();
        Ok(())
    }

    /// Closes the descriptor, but keeps the entries in memory, with which most appends and searches need no file.
    pub(crate) fn close_file(&mut self) {
        if let Some(opened) = self.opened.get_mut() {
            opened.file.take();
        }
    }

    /// Closes the file without writing to it.
    pub(crate) fn drop_file(&mut self) {
        self.opened.take();
    }

    pub(crate) fn corrupt(&self, slot: u32, what: String) -> CorruptIndexError {
        CorruptIndexError { path: self.place.path(), position: u64::from(slot) * N as u64, what }
    }

    #[inline]
    fn opened(&self) -> Result<&Opened<N>, IndexError> {
        self.opened.get().map_or_else(|| self.open_at_first_use(), Ok)
    }

    #[cold]
    fn open_at_first_use(&self) -> Result<&Opened<N>, IndexError> {
        let opened = self.open(OpenMode::Create)?;
        Ok(self.opened.get_or_init(|| opened))
    }

    fn open(&self, mode: OpenMode) -> Result<Opened<N>, IndexError> {
        let file = self.place.open(mode)?;
        let file_len = file.len().map_err(|source| self.place.failed("get the length of", source))?;
        let Ok(slots) = u32::try_from(file_len / N as u64) else {
            return Err(self
                .corrupt(u32::MAX, format!("its length of {file_len} bytes exceeds the maximum for an index"))
                .into());
        };
        let mut opened = Opened::new(file, slots, file_len);
        if slots > 0 {
            opened.last = Some(opened.entry(&self.place, slots - 1)?);
        }
        if slots > 1 && opened.last == Some([0; N]) {
            let entries = opened.split(&self.place, 1, |entry| if *entry == [0; N] { -1 } else { 1 })?;
            opened.keep_written(entries.slot);
            opened.last = entries.below;
        }
        Ok(opened)
    }
}

impl<const N: usize> Opened<N> {
    fn new(file: Arc<dyn DiskFile>, written: u32, file_len: u64) -> Self {
        Self {
            file: OnceLock::from(file),
            written,
            tail: Vec::new(),
            last: None,
            file_len,
            block: Mutex::default(),
        }
    }

    fn file(&self, place: &Place) -> Result<&Arc<dyn DiskFile>, DiskError> {
        if let Some(file) = self.file.get() {
            return Ok(file);
        }
        let file = place.open(OpenMode::Create)?;
        Ok(self.file.get_or_init(|| file))
    }

    fn len(&self) -> u32 {
        self.written + self.tail.len() as u32
    }

    /// Keeps the first `len` entries of the file.
    fn keep_written(&mut self, len: u32) {
        self.written = len;
        self.block = Mutex::default();
    }

    fn entry(&self, place: &Place, slot: u32) -> Result<[u8; N], DiskError> {
        if slot >= self.written {
            return Ok(self.tail[(slot - self.written) as usize]);
        }
        let mut entry = [0; N];
        self.read(place, &mut entry, slot)?;
        Ok(entry)
    }

    fn split(
        &self,
        place: &Place,
        from_start: i64,
        distance: impl Fn(&[u8; N]) -> i64,
    ) -> Result<Split<N>, DiskError> {
        let below = self.tail.partition_point(|entry| distance(entry) >= 0);
        let above = self.tail.get(below).copied();
        if self.written == 0 || below > 0 {
            let slot = self.written + below as u32;
            return Ok(Split { slot, below: below.checked_sub(1).map(|last| self.tail[last]), above });
        }
        // Without entries in memory, the last one is the last of the file.
        let from_last = above.or(self.last).map_or(-1, |last| distance(&last));
        if from_last >= 0 {
            return Ok(Split { slot: self.written, below: self.last, above: None });
        }
        let mut search = Search::new(self.written, above, (from_start, from_last), distance);
        let mut block = self.block.lock().unwrap_or_else(PoisonError::into_inner);
        search.narrow(&block);
        while let Some(slots) = search.next_block() {
            self.read_block(place, &mut block, slots)?;
            search.narrow(&block);
        }
        Ok(search.split())
    }

    fn read_block(&self, place: &Place, block: &mut Block<N>, slots: Range<u32>) -> Result<(), DiskError> {
        block.first = slots.start;
        block.entries.clear();
        block.entries.resize(slots.len(), [0; N]);
        let read = self.read(place, block.entries.as_flattened_mut(), slots.start);
        // After a failure the block has no entries, which the next search would otherwise take for those of the file.
        read.inspect_err(|_| block.entries.clear())
    }

    fn read(&self, place: &Place, bytes: &mut [u8], slot: u32) -> Result<(), DiskError> {
        let position = u64::from(slot) * N as u64;
        self.file(place)?.read_exact_at(bytes, position).map_err(|source| place.failed("read", source))
    }

    /// Writes entries from memory to the file. Returns whether there were any.
    fn write_tail(&mut self, place: &Place) -> Result<bool, DiskError> {
        if self.tail.is_empty() {
            return Ok(false);
        }
        let position = u64::from(self.written) * N as u64;
        self.file(place)?
            .write_all_at(self.tail.as_flattened(), position)
            .map_err(|source| place.failed("append to", source))?;
        self.written += self.tail.len() as u32;
        self.file_len = self.file_len.max(u64::from(self.written) * N as u64);
        self.tail.clear();
        Ok(true)
    }

    /// Cuts off what follows the entries in the file. Returns whether there was anything.
    fn cut_file(&mut self, place: &Place) -> Result<bool, DiskError> {
        let len = u64::from(self.written) * N as u64;
        if len >= self.file_len {
            return Ok(false);
        }
        self.file(place)?.set_len(len).map_err(|source| place.failed("cut", source))?;
        self.file_len = len;
        Ok(true)
    }
}
