//! Holds the records of a task until its epoch ends, and reduces them to the net change.
//!
//! If the epoch needs several commits, the state gets each changed key with the row that the view's topic has for it.

use std::sync::Arc;

use indexmap::IndexMap;
use indexmap::map::Entry;

use super::queue::{Collection, Queue, bytes_of, entry, value_of};
use super::{Circuit, Progress, StoredRow, ViewRecord};
use crate::Failure;
use crate::state::{Committed, State, Stored, TaskState};

/// An item of the queue ends after this size.
const ITEM_BYTES: usize = 256 << 10;

/// The memory of a record beside its key and value.
const RECORD_OVERHEAD: usize = 80;

#[derive(Debug)]
pub(super) struct Outbox {
    circuit: Arc<dyn Circuit>,
    /// The changes since the last commit.
    changed: IndexMap<Vec<u8>, ChangedRow>,
    /// The same for a view that only appends rows.
    appended: Vec<ViewRecord>,
    pub(super) bytes: usize,
    /// Keys, each followed by its row if the task does not keep that.
    queue: Queue,
}

#[derive(Debug)]
struct ChangedRow {
    value: Option<Vec<u8>>,
    /// A row that has changed only once differs from the committed one.
    is_repeated: bool,
}

/// The row of a key as the view's topic has it, also within an epoch.
pub fn published_row(
    circuit: &dyn Circuit,
    entries: &Committed,
    progress: &Progress,
    key: &[u8],
) -> Result<StoredRow, Failure> {
    match entries.get(0, &Collection::PublishedRows.key(key)).map_err(|error| Failure(error.to_string()))? {
        Some(entry) => Ok(row_in(&entry).map_or(StoredRow::Missing, |row| StoredRow::Value(row.to_vec()))),
        None => circuit.row(entries, progress, key),
    }
}

fn row_in(entry: &Stored) -> Option<&[u8]> {
    entry.values.first().and_then(bytes_of)
}

fn length(value: Option<&Vec<u8>>) -> usize {
    value.map_or(0, Vec::len)
}

impl Outbox {
    pub(super) fn open(circuit: Arc<dyn Circuit>, state: &dyn State) -> Self {
        Self {
            circuit,
            changed: IndexMap::new(),
            appended: Vec::new(),
            bytes: 0,
            queue: Queue::open(Collection::Outbox, state),
        }
    }

    pub(super) fn add(&mut self, mut records: Vec<ViewRecord>) {
        self.bytes += records
            .iter()
            .map(|(key, value)| RECORD_OVERHEAD + key.len() + length(value.as_ref()))
            .sum::<usize>();
        if !self.circuit.keeps_rows() {
            return self.appended.append(&mut records);
        }

        for (key, value) in records {
            match self.changed.entry(key) {
                Entry::Vacant(place) => _ = place.insert(ChangedRow { value, is_repeated: false }),
                Entry::Occupied(mut place) => {
                    let replaced = place.insert(ChangedRow { value, is_repeated: true });
                    self.bytes -= RECORD_OVERHEAD + place.key().len() + length(replaced.value.as_ref());
                }
            }
        }
    }

    pub(super) fn has_stored(&self) -> bool {
        !self.queue.is_empty()
    }

    fn committed_row(&self, entries: &Committed, key: &[u8]) -> Result<Option<Vec<u8>>, Failure> {
        Ok(if let StoredRow::Value(row) = self.circuit.row(entries, &Progress::default(), key)? {
            Some(row)
        } else {
            None
        })
    }

    /// The net change since the last commit.
    pub(super) fn take_unstored(&mut self, entries: &Committed) -> Result<Vec<ViewRecord>, Failure> {
        let mut records = std::mem::take(&mut self.appended);
        for (key, row) in std::mem::take(&mut self.changed) {
            if !row.is_repeated || self.committed_row(entries, &key)? != row.value {
                records.push((key, row.value));
            }
        }
        self.bytes = 0;
        Ok(records)
    }

    pub(super) fn store(&mut self, state: &mut TaskState) -> Result<(), Failure> {
        let entries = state.committed();
        // The size of a row counts even if the item lacks it, since all rows of an item are read at once.
        let sized = |record: ViewRecord| (length(record.1.as_ref()), record);
        let mut records: Vec<_> = std::mem::take(&mut self.appended).into_iter().map(sized).collect();
        for (key, row) in std::mem::take(&mut self.changed) {
            let place = Collection::PublishedRows.key(&key);
            if state.get(0, &place).is_none() {
                state.put(0, place, Some(entry(vec![value_of(self.committed_row(&entries, &key)?)])));
                records.push((length(row.value.as_ref()), (key, None)));
            }
        }

        let mut records = records.into_iter().peekable();
        while records.peek().is_some() {
            let mut item = Vec::new();
            let mut bytes = 0;
            while let Some((size, (key, value))) = records.next_if(|_| bytes < ITEM_BYTES) {
                bytes += key.len() + size;
                item.extend([Some(key), value].map(value_of));
            }
            self.queue.push(item);
        }
        self.queue.store(state);
        self.bytes = 0;
        Ok(())
    }

    /// The next stored changes. The rows of the task must be committed.
    pub(super) fn take_stored(&mut self, state: &mut TaskState) -> Result<Vec<ViewRecord>, Failure> {
        let entries = state.committed();
        let mut records = Vec::new();
        for [key, appended] in self.queue.pop(state).unwrap_or_default().as_chunks().0 {
            let key = bytes_of(key).unwrap_or_default();
            if let Some(row) = bytes_of(appended) {
                records.push((key.to_vec(), Some(row.to_vec())));
                continue;
            }

            let place = Collection::PublishedRows.key(key);
            let row = self.committed_row(&entries, key)?;
            if state.get(0, &place).as_ref().and_then(row_in) != row.as_deref() {
                records.push((key.to_vec(), row));
            }
            state.put(0, place, None);
        }
        Ok(records)
    }
}
