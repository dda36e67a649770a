//! Searches the entries of an index file with few reads.

use std::ops::Range;

/// The most entries that are read at once. They stay in memory for the next search, since readers go on where they ended.
const BLOCK_ENTRIES: u32 = 128;

/// Adjacent entries of the file.
#[derive(Debug, Default)]
pub(super) struct Block<const N: usize> {
    /// Index of the first one.
    pub(super) first: u32,
    pub(super) entries: Vec<[u8; N]>,
}

/// The entries next to a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Split<const N: usize> {
    /// Number of entries at or below the target.
    pub(super) slot: u32,
    /// The last one of them.
    pub(super) below: Option<[u8; N]>,
    /// The first entry above the target.
    pub(super) above: Option<[u8; N]>,
}

/// A search for the first entry above a target.
pub(super) struct Search<const N: usize, F> {
    /// How far the target is above an entry; negative if it is below.
    distance: F,
    /// Where the first entry above the target may be.
    slots: Range<u32>,
    below: Option<[u8; N]>,
    above: Option<[u8; N]>,
    /// The distances from both ends of `slots`.
    distances: (i64, i64),
    /// Whether the next block is in the middle of `slots`, and not where the distances suggest.
    halves: bool,
}

impl<const N: usize, F: Fn(&[u8; N]) -> i64> Search<N, F> {
    /// A search among the first `len` entries. `distances` are those from the start of the segment and from the last entry, and
    /// `above` is the entry after these, if there is one.
    pub(super) fn new(len: u32, above: Option<[u8; N]>, distances: (i64, i64), distance: F) -> Self {
        Self { distance, slots: 0..len, below: None, above, distances, halves: false }
    }

    /// Leaves out the slots that these entries decide.
    pub(super) fn narrow(&mut self, block: &Block<N>) {
        let count = block.entries.partition_point(|entry| (self.distance)(entry) >= 0);
        let slot = block.first + count as u32;
        if let Some(below) = count.checked_sub(1).map(|last| block.entries[last]) {
            self.slots.start = slot;
            self.distances.0 = (self.distance)(&below);
            self.below = Some(below);
        }
        if let Some(above) = block.entries.get(count) {
            self.slots.end = slot;
            self.distances.1 = (self.distance)(above);
            self.above = Some(*above);
        }
    }

    /// The entries to read next; `None` at the end of the search.
    ///
    /// Entries are about evenly spaced, so the distances mostly lead to the right block. Every second block halves the rest, for
    /// indexes in which they do not.
    pub(super) fn next_block(&mut self) -> Option<Range<u32>> {
        let Range { start, end } = self.slots;
        if start >= end {
            return None;
        }
        let expected = if self.halves { (end - start) / 2 } else { self.expected() };
        self.halves = !self.halves;
        let len = (end - start).min(BLOCK_ENTRIES);
        let first = (start + expected).saturating_sub(BLOCK_ENTRIES / 2).clamp(start, end - len);
        Some(first..first + len)
    }

    /// How many of the remaining slots are expected to be below the target.
    fn expected(&self) -> u32 {
        let (below, above) = self.distances;
        let (below, above) = (u128::from(below.max(0).unsigned_abs()), u128::from(above.unsigned_abs()));
        let slots = u128::from(self.slots.end - self.slots.start);
        (slots * below / (below + above).max(1)) as u32
    }

    /// The result, once there is no other block.
    pub(super) fn split(&self) -> Split<N> {
        Split { slot: self.slots.start, below: self.below, above: self.above }
    }
}
