//! Secondary indexes of a task's entries, on the same disk.
//!
//! They follow from the entries, so they have no changelog. A task builds them in steps whenever it is opened, and each commit keeps them
//! current. The key of an index entry is [`AREA`], the number of the index, the sort key and the row's key; its value is the sort key's length.

use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;

use super::committed::entry_key;
use super::{Batch, Committed, Order, StoreError, key_behind};

/// No store has this first byte.
const AREA: u8 = 254;

/// The entries that one step adds or deletes. Commits wait meanwhile.
const STEP_ENTRIES: usize = 1000;

/// A longer sort key is cut, and a scan that meets it fails. The bounds of a scan must be shorter.
pub const SORT_KEY_BYTES_MAX: usize = 8 << 10;

/// The definition of an index on the rows in a task's first store.
pub trait SortKeys: Debug + Send + Sync {
    /// They identify the index.
    fn columns(&self) -> &[String];

    /// The common prefix of the rows' keys.
    fn prefix(&self) -> Vec<u8>;

    /// The key of the row that a change of this entry may affect.
    fn row_of(&self, key: &[u8]) -> Option<Vec<u8>>;

    /// The sort key of a row, if that exists. No sort key is a prefix of another.
    fn sort_key(&self, entries: &Committed, row: &[u8]) -> Result<Option<Vec<u8>>, StoreError>;
}

/// Gets the position and the key of a row, and returns whether to continue.
pub type VisitRow<'a> = dyn FnMut(&[u8], &[u8]) -> bool + 'a;

#[derive(Debug)]
struct SortedIndex {
    definition: Arc<dyn SortKeys>,
    prefix: Vec<u8>,
    /// The entries that it may still lack.
    unread: Option<Range<Vec<u8>>>,
}

/// The indexes of one task.
#[derive(Debug)]
pub(super) struct SortedIndexes {
    indexes: Vec<SortedIndex>,
    /// The entries of dropped indexes, and at first those of the task's previous owner.
    garbage: Vec<Range<Vec<u8>>>,
    next_number: u32,
}

/// The keys with this prefix.
pub fn prefix_range(prefix: Vec<u8>) -> Range<Vec<u8>> {
    let end = key_behind(&prefix);
    prefix..end
}

impl Default for SortedIndexes {
    fn default() -> Self {
        Self { indexes: Vec::new(), garbage: vec![prefix_range(vec![AREA])], next_number: 0 }
    }
}

/// A key and its value.
type Entry = (Vec<u8>, Vec<u8>);

impl SortedIndex {
    fn entry(&self, task: &Committed, row: &[u8]) -> Result<Option<Entry>, StoreError> {
        let Some(mut sort_key) = self.definition.sort_key(task, row)? else { return Ok(None) };
        sort_key.truncate(SORT_KEY_BYTES_MAX);
        Ok(Some(([&self.prefix, &sort_key, row].concat(), (sort_key.len() as u16).to_be_bytes().to_vec())))
    }
}

impl SortedIndexes {
    /// Writes a batch of entries, and then what follows for the indexes.
    pub(super) fn write(&self, task: &Committed, batch: Batch) -> Result<(), StoreError> {
        let mut before = Vec::new();
        for index in &self.indexes {
            let store = entry_key(0, &[]);
            let keys = batch.iter().filter_map(|(key, _)| key.strip_prefix(&store[..]));
            for row in keys.filter_map(|key| index.definition.row_of(key)) {
                before.push((index, index.entry(task, &row)?, row));
            }
        }
        task.entries.write(batch)?;

        let mut changes = Batch::new();
        for (index, old, row) in before {
            let new = index.entry(task, &row)?;
            if new != old {
                changes.extend(old.map(|(key, _)| (key, None)));
                changes.extend(new.map(|(key, value)| (key, Some(value))));
            }
        }
        if changes.is_empty() { Ok(()) } else { task.entries.write(changes) }
    }

    fn find(&self, columns: &[String]) -> Option<&SortedIndex> {
        self.indexes.iter().find(|index| index.definition.columns() == columns)
    }

    fn delete_garbage(&mut self, task: &Committed, range: &Range<Vec<u8>>) -> Result<(), StoreError> {
        let (keys, rest) = task.first_keys(range)?;
        task.entries.write(keys.into_iter().map(|key| (key, None)).collect())?;

        self.garbage.pop();
        self.garbage.extend(rest);
        Ok(())
    }

    fn add(&mut self, definition: &Arc<dyn SortKeys>) {
        if self.find(definition.columns()).is_none() {
            self.next_number += 1;
            self.indexes.push(SortedIndex {
                definition: Arc::clone(definition),
                prefix: [&[AREA][..], &self.next_number.to_be_bytes()].concat(),
                unread: Some(prefix_range(entry_key(0, &definition.prefix()))),
            });
        }
    }
}

/// The keys for one step, and the range of the others.
type KeyStep = (Vec<Vec<u8>>, Option<Range<Vec<u8>>>);

impl Committed {
    /// Takes one step towards having exactly these indexes. Returns whether there was anything to do.
    pub fn build_indexes(&self, wanted: &[Arc<dyn SortKeys>]) -> Result<bool, StoreError> {
        let sorted = &mut *self.sorted.write();
        let is_dropped = |index: &mut SortedIndex| {
            wanted.iter().all(|other| other.columns() != index.definition.columns())
        };
        sorted
            .garbage
            .extend(sorted.indexes.extract_if(.., is_dropped).map(|index| prefix_range(index.prefix)));
        if let Some(range) = sorted.garbage.last().cloned() {
            return sorted.delete_garbage(self, &range).map(|()| true);
        }

        wanted.iter().for_each(|definition| sorted.add(definition));
        let unfinished = sorted.indexes.iter_mut().find_map(|index| Some((index.unread.clone()?, index)));
        let Some((unread, index)) = unfinished else { return Ok(false) };

        let (keys, rest) = self.first_keys(&unread)?;
        let mut batch = Batch::new();
        for key in keys {
            batch.extend(index.entry(self, &key[1..])?.map(|(key, value)| (key, Some(value))));
        }
        self.entries.write(batch)?;
        index.unread = rest;
        Ok(true)
    }

    fn first_keys(&self, range: &Range<Vec<u8>>) -> Result<KeyStep, StoreError> {
        let mut keys = Vec::new();
        self.entries.scan(&range.start..&range.end, Order::LowestFirst, &mut |key, _| {
            keys.push(key.to_vec());
            keys.len() <= STEP_ENTRIES
        })?;

        let next = if keys.len() > STEP_ENTRIES { keys.pop() } else { None };
        Ok((keys, next.map(|next| next..range.end.clone())))
    }

    /// Visits the rows in some ascending ranges of an index's sort keys, or else of the first store's keys. No commit happens meanwhile.
    /// Returns `false` if the index is not built.
    pub fn scan_rows(
        &self,
        index: Option<&[String]>,
        ranges: &[Range<Vec<u8>>],
        order: Order,
        visit: &mut VisitRow<'_>,
    ) -> Result<bool, StoreError> {
        let sorted = self.sorted.read();
        let prefix = match index.map(|columns| sorted.find(columns)) {
            None => entry_key(0, &[]),
            Some(Some(SortedIndex { prefix, unread: None, .. })) => prefix.clone(),
            Some(_) => return Ok(false),
        };

        let mut ranges: Vec<_> = ranges.iter().filter(|range| !range.is_empty()).collect();
        if order == Order::HighestFirst {
            ranges.reverse();
        }
        let mut continues = Ok(true);
        for range in ranges {
            let [start, end] = [&range.start, &range.end].map(|bound| [&prefix[..], bound].concat());
            self.entries.scan(&start..&end, order, &mut |key, value| {
                let position = &key[prefix.len()..];
                let length = index
                    .and_then(|_| value.first_chunk())
                    .map_or(0, |length| usize::from(u16::from_be_bytes(*length)));
                continues = match position.get(length..).filter(|_| length < SORT_KEY_BYTES_MAX) {
                    Some(row) => Ok(visit(position, row)),
                    None => Err(StoreError(
                        "an indexed value is too long; drop the index, or index a shorter column".to_owned(),
                    )),
                };
                continues == Ok(true)
            })?;
            if continues != Ok(true) {
                break;
            }
        }
        continues?;
        self.check_is_open().map(|()| true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{KeyValues, Memory, State, StoreSpec, Stored, TaskState};

    /// Sorts the entries by their times. A negative time gives an overlong key.
    #[derive(Debug)]
    struct ByTime;

    impl SortKeys for ByTime {
        fn columns(&self) -> &[String] {
            &[]
        }

        fn prefix(&self) -> Vec<u8> {
            Vec::new()
        }

        fn row_of(&self, key: &[u8]) -> Option<Vec<u8>> {
            Some(key.to_vec())
        }

        fn sort_key(&self, entries: &Committed, row: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
            let key = |time: i64| if time < 0 { vec![0; 100_000] } else { time.to_be_bytes().to_vec() };
            Ok(entries.get(0, row)?.map(|stored| key(stored.time)))
        }
    }

    fn open(entries: &Arc<dyn KeyValues>) -> TaskState {
        TaskState::new(vec![StoreSpec { name: String::new(), retention: None }], Arc::clone(entries))
    }

    fn commit(state: &mut TaskState, changes: impl IntoIterator<Item = (u16, Option<i64>)>) {
        for (key, time) in changes {
            state.put(0, key.to_be_bytes().to_vec(), time.map(|time| Stored { time, values: Vec::new() }));
        }
        state.commit(0).unwrap();
    }

    fn step(state: &TaskState) -> bool {
        state.committed().build_indexes(&[Arc::new(ByTime)]).unwrap()
    }

    fn rows(state: &TaskState) -> Result<Option<Vec<u16>>, StoreError> {
        let mut rows = Vec::new();
        let is_built = state.committed().scan_rows(
            Some(&[]),
            &[prefix_range(vec![0])],
            Order::HighestFirst,
            &mut |_, row| {
                rows.push(u16::from_be_bytes(row.try_into().unwrap()));
                true
            },
        )?;
        Ok(is_built.then_some(rows))
    }

    #[test]
    fn index_follows_commits_while_it_is_built() {
        let mut state = open(&(Arc::new(Memory::new(usize::MAX)) as _));
        commit(&mut state, (0..2500).map(|key| (key, Some(key.into()))));
        assert!(step(&state) && step(&state));
        assert_eq!(rows(&state), Ok(None));

        commit(&mut state, [(0, None), (1, Some(9000)), (2499, None), (2498, Some(0))]);
        while step(&state) {}
        assert_eq!(rows(&state), Ok(Some([1].into_iter().chain((2..2498).rev()).chain([2498]).collect())));

        commit(&mut state, [(7, Some(-1))]);
        assert!(rows(&state).is_err());
    }

    #[test]
    fn scan_of_a_deleted_task_fails() {
        let folder = tempfile::tempdir().unwrap();
        let directory = crate::state::StateDirectory::new(folder.path(), 8 << 20);
        let mut state = open(&directory.task("view/0").unwrap());
        commit(&mut state, [(1, Some(1))]);
        while step(&state) {}
        assert_eq!(rows(&state), Ok(Some(vec![1])));

        directory.delete_query("view").unwrap();
        assert!(rows(&state).is_err());
    }

    #[test]
    fn reopened_task_and_dropped_index_leave_no_entries() {
        let entries: Arc<dyn KeyValues> = Arc::new(Memory::new(usize::MAX));
        let mut state = open(&entries);
        commit(&mut state, [(1, Some(1)), (2, Some(2))]);
        while step(&state) {}

        let mut state = open(&entries);
        commit(&mut state, [(1, Some(3))]);
        while step(&state) {}
        assert_eq!(rows(&state), Ok(Some(vec![1, 2])));

        while state.committed().build_indexes(&[]).unwrap() {}
        assert_eq!(state.committed().first_keys(&prefix_range(vec![AREA])), Ok((Vec::new(), None)));
    }
}
