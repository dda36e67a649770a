//! Keeps the last small writes of segments in memory. Followers and consumers read them a moment later, which would take a system call
//! for each partition.
//!
//! A log directory has a fixed number of slots, which bounds its memory however many partitions it has. Files that share
//! a slot take it from each other, and then read from the page cache.
//!
//! A tail is only as long as its readers have lately been behind, so that the tails of busy partitions stay in the processor's cache.
//! A segment that no fetch reads, as is usual on a follower, has no tail.

use std::collections::VecDeque;
use std::io::IoSlice;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

use parking_lot::Mutex;

/// With [`SLOT_BYTES`], a directory needs 8 MiB at most.
const SLOTS: usize = 512;
const SLOT_BYTES: usize = 16 << 10;

/// For a larger write, the copy would cost as much as the system calls that it saves.
const WRITE_BYTES_MAX: usize = SLOT_BYTES / 2;

/// After this many writes, a tail shrinks to what the reads between them have needed.
const PERIOD_WRITES: u32 = 128;

/// The slots of a log directory.
#[derive(Debug)]
pub(crate) struct Tails {
    slots: Box<[Mutex<Slot>]>,
    /// The last id that a file has got.
    last_id: AtomicUsize,
}

#[derive(Debug, Default)]
struct Slot {
    /// The id of the file; 0 for none.
    owner: usize,
    /// The position in it at which the bytes end.
    end: u64,
    bytes: VecDeque<u8>,
    writes: u32,
}

/// The tail of an open file. All changes of the file must pass through its handle, as those of an open segment do.
#[derive(Debug)]
pub(crate) struct Tail {
    tails: Arc<Tails>,
    /// 0 before the first write that is kept, so that other files do not spread the ids.
    id: AtomicUsize,
    /// Where the last write has ended.
    end: AtomicU64,
    /// How far before that end the reads of this period have begun. Readers may overwrite each other's value, which only costs a miss.
    reach: AtomicUsize,
    /// The length of the tail. Only writes change it, and while it is 0 the file owns no slot.
    bytes_max: AtomicUsize,
}

impl Tails {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self { slots: (0..SLOTS).map(|_| Mutex::default()).collect(), last_id: AtomicUsize::new(0) })
    }
}

impl Slot {
    /// Appends bytes, and keeps the last `bytes_max`.
    fn push(&mut self, written: &[u8], bytes_max: usize) {
        let kept = &written[written.len().saturating_sub(bytes_max)..];
        self.bytes.drain(..(self.bytes.len() + kept.len()).saturating_sub(bytes_max));
        if self.bytes.capacity() != bytes_max {
            self.bytes.shrink_to(bytes_max);
            self.bytes.reserve_exact(bytes_max - self.bytes.len());
        }

        self.bytes.extend(kept);
        self.end += written.len() as u64;
    }

    fn read(&self, buffer: &mut [u8], position: u64) -> Option<()> {
        let behind =
            usize::try_from(self.end.checked_sub(position)?).ok().filter(|behind| *behind >= buffer.len())?;
        let from = self.bytes.len().checked_sub(behind)?;
        let (older, newer) = self.bytes.as_slices();
        let newer = &newer[from.saturating_sub(older.len())..];
        let older = older.get(from..).unwrap_or_default();

        let (first, second) = buffer.split_at_mut(older.len().min(buffer.len()));
        first.copy_from_slice(&older[..first.len()]);
        second.copy_from_slice(&newer[..second.len()]);
        Some(())
    }
}

impl Tail {
    pub(crate) fn new(tails: &Arc<Tails>) -> Self {
        Self { tails: Arc::clone(tails), id: 0.into(), end: 0.into(), reach: 0.into(), bytes_max: 0.into() }
    }

    /// Notes the first `len` bytes of `written`, which the file now has at `position`.
    pub(crate) fn note_write(&self, written: &[IoSlice<'_>], len: usize, position: u64) {
        self.end.store(position + len as u64, Relaxed);
        let reach = self.reach.load(Relaxed);
        let mut bytes_max = self.bytes_max.load(Relaxed).max(reach);
        if bytes_max == 0 {
            return;
        }
        let Some(written) =
            written.first().and_then(|first| first.get(..len)).filter(|_| len <= WRITE_BYTES_MAX)
        else {
            return self.forget();
        };

        let id = self.assign_id();
        let mut slot = self.tails.slots[id % SLOTS].lock();
        if slot.owner != id || slot.end != position {
            slot.bytes.clear();
            slot.owner = id;
            slot.end = position;
        }
        slot.push(written, bytes_max);

        slot.writes = (slot.writes + 1) % PERIOD_WRITES;
        if slot.writes == 0 {
            bytes_max = reach;
            self.reach.store(0, Relaxed);
        }
        if bytes_max == 0 {
            *slot = Slot::default();
        }
        self.bytes_max.store(bytes_max, Relaxed);
    }

    fn assign_id(&self) -> usize {
        if self.id.load(Relaxed) == 0 {
            self.id.store(self.tails.last_id.fetch_add(1, Relaxed) + 1, Relaxed);
        }
        self.id.load(Relaxed)
    }

    /// Fills `buffer` from `position` on, if the tail has all of these bytes.
    pub(crate) fn read(&self, buffer: &mut [u8], position: u64) -> bool {
        let behind = self.end.load(Relaxed).saturating_sub(position);
        if behind > SLOT_BYTES as u64 {
            return false;
        }
        if behind as usize > self.reach.load(Relaxed) {
            self.reach.store((behind as usize).next_power_of_two(), Relaxed);
        }

        self.with_slot(|slot| slot.read(buffer, position)).flatten().is_some()
    }

    /// Frees the slot, since the file has changed in another way than by a small write.
    pub(crate) fn forget(&self) {
        self.with_slot(std::mem::take);
    }

    fn with_slot<T>(&self, work: impl FnOnce(&mut Slot) -> T) -> Option<T> {
        let id = Some(self.id.load(Relaxed)).filter(|id| *id != 0)?;
        let mut slot = self.tails.slots[id % SLOTS].lock();
        (slot.owner == id).then(|| work(&mut slot))
    }
}

impl Drop for Tail {
    fn drop(&mut self) {
        self.forget();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(tail: &Tail, bytes: &[u8], position: u64) {
        tail.note_write(&[IoSlice::new(bytes)], bytes.len(), position);
    }

    /// A tail whose reader has been this far behind.
    fn with_reader(tails: &Arc<Tails>, behind: usize) -> Tail {
        let tail = Tail::new(tails);
        write(&tail, &vec![0; behind], 0);
        assert!(!tail.read(&mut [0], 0));
        tail
    }

    #[test]
    fn full_slot_keeps_the_newest_writes() {
        let tail = with_reader(&Tails::new(), 8000);
        for number in 0..100 {
            write(&tail, &[number; 1000], u64::from(number) * 1000);
        }
        let mut buffer = [0; 2];
        assert!(tail.read(&mut buffer, 92_999) && buffer == [92, 93]);
        assert!(!tail.read(&mut buffer, 99_999) && !tail.read(&mut buffer, 80_000));
    }

    #[test]
    fn files_that_share_a_slot_get_only_their_own_bytes() {
        let tails = Tails::new();
        let files: Vec<Tail> = (0..=SLOTS).map(|_| with_reader(&tails, 8)).collect();
        for (number, file) in files.iter().enumerate() {
            write(file, &number.to_be_bytes(), 0);
        }
        let mut buffer = 0_usize.to_be_bytes();
        assert!(!files[0].read(&mut buffer, 0));
        files[0].forget();
        assert!(files[SLOTS].read(&mut buffer, 0) && buffer == SLOTS.to_be_bytes());
    }

    #[test]
    fn tail_without_readers_is_freed() {
        let tail = with_reader(&Tails::new(), 100);
        for position in 0..u64::from(2 * PERIOD_WRITES) {
            write(&tail, &[1], position);
        }
        assert!(tail.with_slot(|_| ()).is_none());
    }

    #[test]
    fn reads_equal_the_file_while_the_tail_wraps_grows_and_shrinks() {
        let tail = Tail::new(&Tails::new());
        let mut file = Vec::new();
        let mut hits = 0;
        for step in 0..2000 {
            let start = file.len();
            file.extend((start..=start + step * 37 % 300).map(|position| (position % 251) as u8));
            write(&tail, &file[start..], start as u64);

            let behind = (1 + step * 53 % [60, 5000, 500][step / 300 % 3]).min(file.len());
            let expected = &file[file.len() - behind..][..1 + step % behind];
            let mut buffer = vec![0; expected.len()];
            if tail.read(&mut buffer, (file.len() - behind) as u64) {
                assert_eq!(buffer, expected);
                hits += 1;
            }
        }
        assert!(hits > 1900, "{hits}");
    }
}
