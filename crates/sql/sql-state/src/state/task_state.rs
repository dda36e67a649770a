//! The stores of a task, with buffers for uncommitted changes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;

use super::changes::Changes;
use super::{Checkpoint, Committed, KeyValues, Order, State, StoreError, StoreId, StoreSpec, Stored};
use crate::Value;

/// A changed entry, as in the changelog. The value is `None` if it was deleted.
#[derive(Debug, Clone, PartialEq)]
pub struct Change {
    pub store: StoreId,
    pub key: Vec<u8>,
    pub value: Option<Vec<u8>>,
}

/// The overhead of an entry.
const ENTRY_BYTES: usize = 100;

/// The maximum size of [`Buffer::early`]. Beyond it, the next [`State::first`] scans more entries.
const EARLY_MAX: usize = 10_000;

/// The size of the committed entries before a [`State::split_key`].
const PART_BYTES: usize = 1 << 20;

/// The uncommitted changes of a store.
#[derive(Debug, Default)]
struct Buffer {
    changes: Changes,
    /// No key of the store is lower, except those in `early`; `None` if the store is empty. With it, [`State::first`]
    /// does not scan deleted entries again and again.
    lowest: Option<Vec<u8>>,
    /// Keys below `lowest` that were added later. Some may have been deleted since.
    early: BTreeSet<Vec<u8>>,
    /// No window has an earlier time.
    oldest: i64,
    /// The latest time of any entry. Each store expires by its own time, since one side of a join may be far behind.
    latest: i64,
}

impl Buffer {
    /// Updates `lowest` and `early` for a new key.
    fn note_key(&mut self, key: &[u8]) {
        match &self.lowest {
            Some(lowest) if key >= &lowest[..] => {}
            Some(_) if self.early.len() < EARLY_MAX => {
                self.early.insert(key.to_vec());
            }
            Some(_) => {
                let early = std::mem::take(&mut self.early).pop_first();
                self.lowest = early.filter(|early| &early[..] < key).or_else(|| Some(key.to_vec()));
            }
            None => self.lowest = Some(key.to_vec()),
        }
    }
}

/// The stores of a task.
#[derive(Debug)]
pub struct TaskState {
    specs: Vec<StoreSpec>,
    committed: Committed,
    buffers: Vec<Buffer>,
    buffered_bytes: usize,
    /// Has no positions if the state has no changelogs.
    checkpoint: Checkpoint,
    /// The first read error. Operators continue as if the entry were missing, but the task fails before it commits.
    failure: Mutex<Option<StoreError>>,
}

impl TaskState {
    pub fn new(specs: Vec<StoreSpec>, entries: Arc<dyn KeyValues>) -> Self {
        let buffer =
            |_| Buffer { lowest: Some(Vec::new()), oldest: i64::MIN, latest: i64::MIN, ..Buffer::default() };
        Self {
            committed: Committed::new(entries, specs.len()),
            buffers: specs.iter().map(buffer).collect(),
            specs,
            buffered_bytes: 0,
            checkpoint: Checkpoint::default(),
            failure: Mutex::default(),
        }
    }

    /// The committed entries, which change with each commit.
    pub fn committed(&self) -> Committed {
        self.committed.clone()
    }

    /// Takes the first read error.
    pub fn take_failure(&mut self) -> Option<StoreError> {
        self.failure.get_mut().take()
    }

    /// Returns the default after an error, and stores the error.
    fn read<T: Default>(&self, result: Result<T, StoreError>) -> T {
        result.unwrap_or_else(|error| {
            self.failure.lock().get_or_insert(error);
            T::default()
        })
    }

    /// The first committed entry without an uncommitted change.
    fn next_committed(
        &self,
        store: StoreId,
        keys: Range<Option<&[u8]>>,
        order: Order,
    ) -> Option<(Vec<u8>, Stored)> {
        let changes = &self.buffers[store].changes;
        let mut found = None;
        let scanned = self.committed.scan(store, keys, order, &mut |key, value| {
            let is_current = changes.get(key).is_none();
            if is_current {
                found = Some(value().map(|stored| (key.to_vec(), stored)));
            }
            !is_current
        });
        self.read(scanned.and_then(|()| found.transpose()))
    }

    /// Writes changes from the changelogs, with the new checkpoint.
    pub fn restore(&mut self, changes: Vec<Change>, checkpoint: Checkpoint) -> Result<(), StoreError> {
        self.committed.write(&self.specs, changes.into_iter(), Vec::new(), Some(&checkpoint))?;
        self.checkpoint = checkpoint;
        Ok(())
    }

    /// The changelog of a store has all changes before this offset.
    pub fn set_changelog_offset(&mut self, store: StoreId, offset: i64, now: i64) {
        self.checkpoint.written_at = now;
        if let Some(position) = self.checkpoint.positions.get_mut(store) {
            position.offset = position.offset.max(offset);
        }
    }

    /// About how much memory the uncommitted changes use.
    pub const fn buffered_bytes(&self) -> usize {
        self.buffered_bytes
    }

    /// Frees the room for the next changes.
    pub fn release_buffers(&mut self) {
        self.buffers.iter_mut().for_each(|buffer| buffer.changes.shrink());
    }

    /// The uncommitted changes for the changelog, with each key once.
    pub fn changes(&mut self) -> impl Iterator<Item = (StoreId, &[u8], Option<&[u8]>)> {
        self.buffers
            .iter_mut()
            .enumerate()
            .flat_map(|(store, buffer)| buffer.changes.encoded().map(move |(key, value)| (store, key, value)))
    }

    /// Writes the changes to the committed entries, once the changelog has them. Deletes the windows that have expired
    /// by `stream_time`.
    pub fn commit(&mut self, stream_time: i64) -> Result<(), StoreError> {
        self.buffered_bytes = 0;
        let count: usize = self.buffers.iter().map(|buffer| buffer.changes.len()).sum();
        if count > 0 {
            let changes = self.buffers.iter_mut().enumerate().flat_map(|(store, buffer)| {
                buffer.changes.take().map(move |(key, value)| Change { store, key, value })
            });
            let checkpoint = Some(&self.checkpoint).filter(|checkpoint| !checkpoint.positions.is_empty());
            self.committed.write(&self.specs, changes, Vec::with_capacity(count + 1), checkpoint)?;
        }
        for (store, spec) in self.specs.iter().enumerate() {
            let Some(retention) = spec.retention else { continue };
            let Buffer { oldest, latest, .. } = &mut self.buffers[store];
            let before = stream_time.min(*latest).saturating_sub(retention);
            if before > *oldest {
                // A watermark that has waited for a partition lets the windows of a whole replay expire at once.
                let mut next = Some(*oldest);
                while let Some(from) = next {
                    let (expired, rest) = self.committed.expired(store, from, before)?;
                    self.committed.write(&self.specs, std::iter::empty(), expired, None)?;
                    next = rest;
                }
                *oldest = self.committed.first_time(store, before)?.unwrap_or(i64::MAX);
            }
        }
        Ok(())
    }
}

fn values_bytes(values: &[Value]) -> usize {
    values.iter().map(value_bytes).sum()
}

fn value_bytes(value: &Value) -> usize {
    size_of::<Value>()
        + match value {
            Value::Text(text) => text.len(),
            Value::Bytes(bytes) => bytes.len(),
            Value::Array(values) | Value::Struct(values) => values_bytes(values),
            Value::Map(entries) => {
                entries.iter().map(|(key, value)| value_bytes(key) + value_bytes(value)).sum()
            }
            _ => 0,
        }
}

/// About how much memory a change uses.
fn change_bytes(key_length: usize, value: Option<&Stored>) -> usize {
    ENTRY_BYTES + key_length + value.map_or(0, |stored| values_bytes(&stored.values))
}

impl State for TaskState {
    fn get(&self, store: StoreId, key: &[u8]) -> Option<Stored> {
        match self.buffers[store].changes.get(key) {
            Some(changed) => changed.clone(),
            None => self.read(self.committed.get(store, key)),
        }
    }

    fn take(&mut self, store: StoreId, key: &[u8]) -> Option<Stored> {
        match self.buffers[store].changes.get_mut(key) {
            Some(changed) => {
                let stored = changed.as_mut()?;
                let values = std::mem::take(&mut stored.values);
                self.buffered_bytes -= values_bytes(&values);
                Some(Stored { time: stored.time, values })
            }
            None => self.read(self.committed.get(store, key)),
        }
    }

    fn range(&mut self, store: StoreId, keys: Range<&[u8]>) -> Vec<(Vec<u8>, Stored)> {
        let mut found = BTreeMap::new();
        let mut failure = None;
        let range = Some(keys.start)..Some(keys.end);
        let scanned =
            self.committed.scan(store, range, Order::LowestFirst, &mut |key, value| match value() {
                Ok(stored) => {
                    found.insert(key.to_vec(), stored);
                    true
                }
                Err(error) => {
                    failure = Some(error);
                    false
                }
            });
        self.read(scanned.and_then(|()| failure.map_or(Ok(()), Err)));
        let changes = &mut self.buffers[store].changes;
        changes.keep_order();
        for (key, value) in changes.range(Some(keys.start)..Some(keys.end)) {
            match value {
                Some(value) => found.insert(key.clone(), value.clone()),
                None => found.remove(key),
            };
        }
        found.into_iter().collect()
    }

    fn split_key(&self, store: StoreId, keys: Range<&[u8]>) -> Option<Vec<u8>> {
        let mut bytes = 0;
        let mut split = None;
        let scanned = self.committed.scan(
            store,
            Some(keys.start)..Some(keys.end),
            Order::LowestFirst,
            &mut |key, value| {
                split = (bytes > PART_BYTES).then(|| key.to_vec());
                bytes += change_bytes(key.len(), value().ok().as_ref());
                split.is_none()
            },
        );
        self.read(scanned.map(|()| split))
    }

    fn last(&mut self, store: StoreId, keys: Range<&[u8]>) -> Option<(Vec<u8>, Stored)> {
        self.buffers[store].changes.keep_order();
        let changes = self.buffers[store].changes.range(Some(keys.start)..Some(keys.end));
        let changed = changes.rev().find_map(|(key, value)| Some((key, value?)));
        // Only committed entries with higher keys matter.
        let start = changed.map_or(keys.start, |(key, _)| key);
        let committed = self.next_committed(store, Some(start)..Some(keys.end), Order::HighestFirst);
        committed.or_else(|| changed.map(|(key, value)| (key.clone(), value.clone())))
    }

    fn first(&mut self, store: StoreId) -> Option<(Vec<u8>, Stored)> {
        while let Some(key) = self.buffers[store].early.first() {
            if let Some(stored) = self.get(store, key) {
                return Some((key.clone(), stored));
            }
            self.buffers[store].early.pop_first();
        }
        self.buffers[store].changes.keep_order();
        let buffer = &self.buffers[store];
        let lowest = buffer.lowest.as_ref()?;
        let changed = buffer.changes.range(Some(lowest)..None).find_map(|(key, value)| Some((key, value?)));
        let range = Some(&lowest[..])..changed.map(|(key, _)| &key[..]);
        let committed = self.next_committed(store, range, Order::LowestFirst);
        let first = committed.or_else(|| changed.map(|(key, value)| (key.clone(), value.clone())));
        self.buffers[store].lowest = first.as_ref().map(|(key, _)| key.clone());
        first
    }

    fn put(&mut self, store: StoreId, key: Vec<u8>, value: Option<Stored>) {
        let buffer = &mut self.buffers[store];
        if let Some(stored) = &value {
            buffer.oldest = buffer.oldest.min(stored.time);
            buffer.latest = buffer.latest.max(stored.time);
            buffer.note_key(&key);
        }
        let key_length = key.len();
        // An entry that was added and deleted between two commits needs no change.
        let is_needless = value.is_none()
            && self.buffers[store].changes.get(&key).is_some()
            && self.read(self.committed.get(store, &key)).is_none();
        let changes = &mut self.buffers[store].changes;
        let replaced = if is_needless {
            changes.remove(&key)
        } else {
            self.buffered_bytes += change_bytes(key_length, value.as_ref());
            changes.insert(key, value)
        };
        self.buffered_bytes -= replaced.map_or(0, |replaced| change_bytes(key_length, replaced.as_ref()));
    }
}
