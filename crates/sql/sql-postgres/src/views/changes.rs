//! Encoded rows with weights: +1 adds a row, and −1 takes it back.

use super::codec::{Reader, write_integer, write_part};
use crate::error::Result;

/// Rows on their way into or out of an operator.
#[derive(Debug, Default)]
pub(super) struct Changes {
    bytes: Vec<u8>,
    entries: Vec<Entry>,
}

/// Where key, order and row begin, and where the row ends.
#[derive(Debug, Clone, Copy)]
struct Entry {
    bounds: [usize; 4],
    /// The first bytes, which decide most comparisons. Sorting sets it.
    prefix: [u64; 2],
    weight: i64,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Change<'a> {
    /// Rows with one key meet in one task.
    pub(super) key: &'a [u8],
    /// The bytes that order the rows of a key, and then the row.
    pub(super) item: &'a [u8],
    pub(super) order_length: usize,
    pub(super) weight: i64,
}

impl<'a> Change<'a> {
    pub(super) fn order(&self) -> &'a [u8] {
        &self.item[..self.order_length]
    }

    pub(super) fn row(&self) -> &'a [u8] {
        &self.item[self.order_length..]
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        write_part(out, self.key);
        write_part(out, self.order());
        write_part(out, self.row());
        write_integer(out, self.weight);
    }
}

impl Changes {
    /// Adds a row that is in several parts.
    pub(super) fn push(&mut self, key: &[u8], order: &[u8], row: &[&[u8]], weight: i64) {
        if weight == 0 {
            return;
        }
        let start = self.bytes.len();
        self.bytes.reserve(key.len() + order.len() + row.iter().map(|part| part.len()).sum::<usize>());
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(order);
        row.iter().for_each(|part| self.bytes.extend_from_slice(part));
        let bounds = [start, start + key.len(), start + key.len() + order.len(), self.bytes.len()];
        self.entries.push(Entry { bounds, prefix: [0; 2], weight });
    }

    /// Adds a row of an operator's result.
    pub(super) fn emit(&mut self, row: &[&[u8]], weight: i64) {
        self.push(&[], &[], row, weight);
    }

    /// Adds the changes that were [written](Change::write) to these bytes.
    pub(super) fn read(&mut self, bytes: &[u8]) -> Result<()> {
        let mut reader = Reader(bytes);
        while !reader.0.is_empty() {
            self.push(reader.part()?, reader.part()?, &[reader.part()?], reader.long()?);
        }
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// About the memory that it uses.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.len() + self.entries.len() * size_of::<Entry>()
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = Change<'_>> {
        self.entries.iter().map(|&Entry { bounds: [key, order, row, end], weight, .. }| Change {
            key: &self.bytes[key..order],
            item: &self.bytes[order..end],
            order_length: row - order,
            weight,
        })
    }

    /// Sorts the rows by key and order, and adds up the weights of equal ones.
    pub(super) fn consolidate(&mut self) -> Vec<Change<'_>> {
        let bytes = |entry: &Entry| &self.bytes[entry.bounds[0]..entry.bounds[3]];
        for entry in &mut self.entries {
            entry.prefix = prefix_of(bytes(entry));
        }

        // This sort is quick for the sorted runs that other tasks send.
        self.entries.sort_by(|a, b| a.prefix.cmp(&b.prefix).then_with(|| bytes(a).cmp(bytes(b))));
        self.entries.dedup_by(|next, kept| {
            let is_equal = next.prefix == kept.prefix && bytes(next) == bytes(kept);
            kept.weight = kept.weight.wrapping_add(if is_equal { next.weight } else { 0 });
            is_equal
        });
        self.entries.retain(|entry| entry.weight != 0);
        self.iter().collect()
    }

    pub(super) fn remove_first(&mut self, count: usize) {
        self.entries.drain(..count);
        if self.entries.is_empty() {
            self.bytes.clear();
        }
    }

    pub(super) fn clear(&mut self) {
        self.remove_first(self.entries.len());
    }
}

fn prefix_of(bytes: &[u8]) -> [u64; 2] {
    let prefix = u128::from_be_bytes(bytes.first_chunk().copied().unwrap_or_else(|| {
        let mut padded = [0; 16];
        padded[..bytes.len()].copy_from_slice(bytes);
        padded
    }));
    [(prefix >> 64) as u64, prefix as u64]
}

/// The changes of each key, among consolidated ones.
pub(super) fn by_key<'c, 'a>(changes: &'c [Change<'a>]) -> impl Iterator<Item = &'c [Change<'a>]> {
    changes.chunk_by(|a, b| a.key == b.key)
}
