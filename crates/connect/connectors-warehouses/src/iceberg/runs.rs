//! More entries than the memory holds, in the order of their keys.

use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::FileExt as _;

use super::scratch::Scratch;

/// So many entries wait in memory. Tests reach the disk with few.
const BUFFER_ENTRIES: usize = if cfg!(test) { 16 } else { 1 << 15 };
/// So many are read at once.
const BLOCK_ENTRIES: u64 = if cfg!(test) { 4 } else { 512 };
/// So many runs of one level become one of the next.
const FAN_IN: usize = 4;
const ENTRY_BYTES: usize = 24;

/// A row of a file, under a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) key: u128,
    pub(super) file: u32,
    pub(super) row: u32,
}

/// Sorted runs on the disk. Entries with equal keys stay in the order in which they came.
#[derive(Debug)]
pub(super) struct Runs {
    scratch: Scratch,
    /// The oldest first. Levels never rise from one to the next.
    runs: Vec<Run>,
    buffer: Vec<Entry>,
}

#[derive(Debug)]
struct Run {
    file: File,
    entries: u64,
    level: u32,
}

/// Reads all runs as one.
pub(super) struct Cursor<'a>(Vec<Source<'a>>);

struct Source<'a> {
    /// None for the buffer.
    run: Option<&'a Run>,
    /// Has an entry at `place`, unless the source is at its end.
    block: Vec<Entry>,
    place: usize,
    /// Where the run goes on behind the block.
    next: u64,
}

impl Runs {
    pub(super) fn new(scratch: &Scratch) -> Self {
        Self { scratch: scratch.clone(), runs: Vec::new(), buffer: Vec::new() }
    }

    pub(super) fn len(&self) -> u64 {
        self.runs.iter().map(|run| run.entries).sum::<u64>() + self.buffer.len() as u64
    }

    pub(super) fn push(&mut self, entry: Entry) -> io::Result<()> {
        self.push_and_sift(entry, &mut |_| Ok(true))
    }

    /// Adds an entry. If that makes runs merge, only those of their entries stay that `keeps` wants.
    pub(super) fn push_and_sift(&mut self, entry: Entry, keeps: &mut Sieve<'_>) -> io::Result<()> {
        self.buffer.push(entry);
        if self.buffer.len() < BUFFER_ENTRIES {
            return Ok(());
        }
        let (mut first, mut level) = (self.runs.len(), 0);
        while first >= FAN_IN - 1 && self.runs[first - (FAN_IN - 1)].level == level {
            (first, level) = (first - (FAN_IN - 1), level + 1);
        }
        self.merge(first, level, keeps)
    }

    /// Removes all entries that `keeps` does not want.
    pub(super) fn sift(&mut self, keeps: &mut Sieve<'_>) -> io::Result<()> {
        self.merge(0, self.runs.first().map_or(0, |run| run.level), keeps)
    }

    /// Makes one run of the buffer and the runs from this one on.
    fn merge(&mut self, first: usize, level: u32, keeps: &mut Sieve<'_>) -> io::Result<()> {
        let (mut out, mut entries) = (BufWriter::with_capacity(64 << 10, self.scratch.file()?), 0);
        let mut cursor = self.cursor_from(first)?;
        while let Some(entry) = cursor.next()? {
            if keeps(entry)? {
                out.write_all(&entry.bytes())?;
                entries += 1;
            }
        }
        let file = out.into_inner()?;
        self.runs.truncate(first);
        self.runs.push(Run { file, entries, level });
        self.buffer.clear();
        Ok(())
    }

    pub(super) fn cursor(&mut self) -> io::Result<Cursor<'_>> {
        self.cursor_from(0)
    }

    fn cursor_from(&mut self, first: usize) -> io::Result<Cursor<'_>> {
        self.buffer.sort_by_key(|entry| entry.key);
        let mut sources = Vec::new();
        for run in &self.runs[first..] {
            let mut source = Source { run: Some(run), block: Vec::new(), place: 0, next: 0 };
            source.load()?;
            sources.push(source);
        }
        sources.push(Source { run: None, block: self.buffer.clone(), place: 0, next: 0 });
        Ok(Cursor(sources))
    }
}

/// Says whether an entry stays.
pub(super) type Sieve<'a> = dyn FnMut(Entry) -> io::Result<bool> + 'a;

impl Cursor<'_> {
    pub(super) fn next(&mut self) -> io::Result<Option<Entry>> {
        self.next_up_to(u128::MAX)
    }

    /// The next entry, unless its key is higher.
    pub(super) fn next_up_to(&mut self, key: u128) -> io::Result<Option<Entry>> {
        let heads = self.0.iter_mut().filter_map(|source| Some((*source.block.get(source.place)?, source)));
        let Some((entry, source)) =
            heads.min_by_key(|(entry, _)| entry.key).filter(|(entry, _)| entry.key <= key)
        else {
            return Ok(None);
        };
        source.place += 1;
        if source.place == source.block.len() {
            source.load()?;
        }
        Ok(Some(entry))
    }

    /// The next entry with this key that `wants` takes.
    pub(super) fn find(&mut self, key: u128, wants: &mut Sieve<'_>) -> io::Result<Option<Entry>> {
        self.seek(key)?;
        while let Some(entry) = self.next_up_to(key)? {
            if wants(entry)? {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    /// Skips the entries with lower keys.
    pub(super) fn seek(&mut self, key: u128) -> io::Result<()> {
        self.0.iter_mut().try_for_each(|source| source.seek(key))
    }
}

impl Source<'_> {
    fn load(&mut self) -> io::Result<()> {
        self.place = 0;
        self.block = self.run.map_or_else(|| Ok(Vec::new()), |run| run.read(self.next, BLOCK_ENTRIES))?;
        self.next += self.block.len() as u64;
        Ok(())
    }

    fn seek(&mut self, key: u128) -> io::Result<()> {
        if self.block.last().is_some_and(|last| last.key < key) {
            if let Some(run) = self.run {
                self.next = run.block_with(key, self.next)?;
            }
            self.load()?;
        }
        if self.block.get(self.place).is_some_and(|entry| entry.key < key) {
            self.place += self.block[self.place..].partition_point(|entry| entry.key < key);
        }
        Ok(())
    }
}

impl Run {
    fn read(&self, first: u64, count: u64) -> io::Result<Vec<Entry>> {
        let mut bytes = vec![0; count.min(self.entries - first) as usize * ENTRY_BYTES];
        self.file.read_exact_at(&mut bytes, first * ENTRY_BYTES as u64)?;
        Ok(bytes.as_chunks().0.iter().map(Entry::of_bytes).collect())
    }

    /// The start of a block that has the first entry with this key or a higher one; the run's end if there is none. Steps double and
    /// then halve, so many keys cost one pass and few keys few reads.
    fn block_with(&self, key: u128, mut start: u64) -> io::Result<u64> {
        let is_before = |end: u64| Ok::<_, io::Error>(self.read(end - 1, 1)?[0].key < key);
        let mut step = BLOCK_ENTRIES;
        let mut end = loop {
            let end = (start + step).min(self.entries);
            if start == end || !is_before(end)? {
                break end;
            }
            (start, step) = (end, step * 2);
        };
        while end - start > BLOCK_ENTRIES {
            let middle = start.midpoint(end);
            if is_before(middle)? { start = middle } else { end = middle }
        }
        Ok(start)
    }
}

impl Entry {
    fn bytes(self) -> [u8; ENTRY_BYTES] {
        let mut bytes = [0; ENTRY_BYTES];
        bytes[..16].copy_from_slice(&self.key.to_le_bytes());
        bytes[16..20].copy_from_slice(&self.file.to_le_bytes());
        bytes[20..].copy_from_slice(&self.row.to_le_bytes());
        bytes
    }

    fn of_bytes(bytes: &[u8; ENTRY_BYTES]) -> Self {
        let [key @ .., a, b, c, d, e, f, g, h] = *bytes;
        Self {
            key: u128::from_le_bytes(key),
            file: u32::from_le_bytes([a, b, c, d]),
            row: u32::from_le_bytes([e, f, g, h]),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(40))]

        #[test]
        fn keys_are_found_in_the_order_of_their_arrival(keys in vec(0..200_u128, 0..700), wanted in btree_set(0..210_u128, 0..30)) {
            let mut runs = Runs::new(&Scratch(std::env::temp_dir().into()));
            let entries: Vec<_> = (0..).zip(keys).map(|(row, key)| Entry { key, file: 7, row }).collect();
            entries.iter().for_each(|entry| runs.push(*entry).unwrap());
            prop_assert!(runs.runs.len() < 3 * FAN_IN);
            let mut cursor = runs.cursor().unwrap();
            for key in wanted {
                cursor.seek(key).unwrap();
                let found: Vec<_> = std::iter::from_fn(|| cursor.next_up_to(key).unwrap()).collect();
                prop_assert_eq!(found, entries.iter().copied().filter(|entry| entry.key == key).collect::<Vec<_>>());
            }
            runs.sift(&mut |entry| Ok(entry.row % 2 == 1)).unwrap();
            prop_assert_eq!(runs.len(), entries.len() as u64 / 2);
        }
    }
}
