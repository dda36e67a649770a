//! The committed entries of the stores of a task.
//!
//! The first byte of a key determines the rest:
//!
//! | byte | rest of the key | value |
//! |---|---|---|
//! | 0 | | the [`Checkpoint`] |
//! | 2 × store + 1 | key of the entry | time and values, as in the changelog |
//! | 2 × store + 2 | time, key of the entry | empty; this index finds expired windows |
//! | 254 | an entry of a [secondary index](super::sorted_indexes) | |
//!
//! The index of windows has at least one time of each entry that is not later than the entry's own. When this time expires but the
//! entry does not, the index gets the entry's own time.

use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::{Mutex, RwLock};

use super::codec::time_of;
use super::sorted_indexes::SortedIndexes;
use super::vector_index::VectorIndex;
use super::{Batch, Change, KeyValues, Order, StoreError, StoreId, Stored, key_behind, stored};

/// The specification of a store in a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoreSpec {
    /// The last part of the name of its changelog topic.
    pub name: String,
    /// For windows: how long they are kept after their end, in milliseconds of stream time.
    pub retention: Option<i64>,
}

/// The maximum number of stores of a task, since the first byte has their numbers.
const STORES_MAX: usize = 126;

/// The number of entries that are deleted in one batch.
const CLEAR_BATCH: usize = 10_000;

/// Shorter keys are looked up without an allocation.
const SHORT_KEY_BYTES: usize = 64;

const CHECKPOINT: &[u8] = &[0];

/// The positions in the changelog topics up to which the entries are complete.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// When it was written, in milliseconds since 1970.
    pub written_at: i64,
    /// By store.
    pub positions: Vec<Position>,
}

/// A position in a changelog topic.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Position {
    /// The id of the topic, which changes if the topic is deleted and created again.
    pub topic_id: [u8; 16],
    /// The offset of the next record.
    pub offset: i64,
}

impl Checkpoint {
    fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.written_at.to_be_bytes().to_vec();
        for position in &self.positions {
            bytes.extend(position.topic_id);
            bytes.extend(position.offset.to_be_bytes());
        }
        bytes
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (written_at, rest) = bytes.split_first_chunk()?;
        let (positions, []) = rest.as_chunks::<24>() else { return None };
        let position = |bytes: &[u8; 24]| {
            let (topic_id, offset) = bytes.split_first_chunk::<16>()?;
            Some(Position { topic_id: *topic_id, offset: i64::from_be_bytes(offset.try_into().ok()?) })
        };
        let positions = positions.iter().map(position).collect::<Option<_>>()?;
        Some(Self { written_at: i64::from_be_bytes(*written_at), positions })
    }
}

/// Decodes the value of an entry. Not every scan needs it.
type ReadValue<'a> = dyn Fn() -> Result<Stored, StoreError> + 'a;

/// The committed entries of a task, for its operators and for pull queries.
#[derive(Debug, Clone)]
pub struct Committed {
    pub(super) entries: Arc<dyn KeyValues>,
    /// Each write holds this lock.
    pub(super) sorted: Arc<RwLock<SortedIndexes>>,
    /// Each was added by the first search in its column.
    indexes: Arc<Mutex<Vec<Arc<VectorIndex>>>>,
}

const fn entry_prefix(store: StoreId) -> u8 {
    2 * store as u8 + 1
}

pub(super) fn entry_key(store: StoreId, key: &[u8]) -> Vec<u8> {
    [&[entry_prefix(store)], key].concat()
}

/// Encodes a time so that the order of the bytes is the order of the times.
fn ordered(time: i64) -> [u8; 8] {
    (time ^ i64::MIN).to_be_bytes()
}

fn time_key(store: StoreId, time: i64, key: &[u8]) -> Vec<u8> {
    [&[2 * store as u8 + 2], &ordered(time)[..], key].concat()
}

/// The time in a [`time_key`].
fn index_time(key: &[u8]) -> Option<i64> {
    key.get(1..).and_then(<[u8]>::first_chunk).map(|time| i64::from_be_bytes(*time) ^ i64::MIN)
}

impl Committed {
    /// # Panics
    ///
    /// If there are too many stores. No statement can cause this.
    pub(crate) fn new(entries: Arc<dyn KeyValues>, stores: usize) -> Self {
        assert!(stores <= STORES_MAX, "a task has {stores} stores");
        Self { entries, sorted: Arc::default(), indexes: Arc::default() }
    }

    pub fn get(&self, store: StoreId, key: &[u8]) -> Result<Option<Stored>, StoreError> {
        let mut short = [0; SHORT_KEY_BYTES];
        if let Some((first, rest)) = short.get_mut(..=key.len()).and_then(<[u8]>::split_first_mut) {
            *first = entry_prefix(store);
            rest.copy_from_slice(key);
            return self.entries.get_stored(&short[..=key.len()]);
        }
        self.entries.get_stored(&entry_key(store, key))
    }

    /// Calls `each` with the entries in a range of keys, until it returns `false`. Both ends are optional.
    pub(crate) fn scan(
        &self,
        store: StoreId,
        keys: Range<Option<&[u8]>>,
        order: Order,
        each: &mut dyn FnMut(&[u8], &ReadValue<'_>) -> bool,
    ) -> Result<(), StoreError> {
        let start = entry_key(store, keys.start.unwrap_or_default());
        let end = keys.end.map_or_else(|| key_behind(&entry_key(store, &[])), |end| entry_key(store, end));
        self.entries.scan(&start[..]..&end[..], order, &mut |key, value| each(&key[1..], &|| stored(value)))
    }

    /// Calls `each` with the entries whose keys have a prefix, until it returns `false`.
    pub fn with_prefix(
        &self,
        store: StoreId,
        prefix: &[u8],
        each: &mut dyn FnMut(&[u8], Stored) -> bool,
    ) -> Result<(), StoreError> {
        let end = (!prefix.is_empty()).then(|| key_behind(prefix));
        let mut failure = None;
        self.scan(
            store,
            Some(prefix)..end.as_deref(),
            Order::LowestFirst,
            &mut |key, value| match value() {
                Ok(stored) => each(key, stored),
                Err(error) => {
                    failure = Some(error);
                    false
                }
            },
        )?;
        failure.map_or(Ok(()), Err)
    }

    pub fn checkpoint(&self) -> Result<Option<Checkpoint>, StoreError> {
        Ok(self.entries.get(CHECKPOINT)?.as_deref().and_then(Checkpoint::from_bytes))
    }

    /// Writes committed changes or those of a changelog, together with the checkpoint.
    pub(super) fn write(
        &self,
        specs: &[StoreSpec],
        changes: impl Iterator<Item = Change>,
        mut batch: Batch,
        checkpoint: Option<&Checkpoint>,
    ) -> Result<(), StoreError> {
        batch.reserve(changes.size_hint().0 + 1);
        for Change { store, mut key, value } in changes {
            // The key of the entry, without a copy.
            key.insert(0, entry_prefix(store));
            if let (Some(value), Some(_)) = (&value, specs[store].retention) {
                let time = time_of(value);
                let is_indexed = self.entries.recent_time(&key).is_some_and(|before| before <= time);
                if !is_indexed {
                    batch.push((time_key(store, time, &key[1..]), Some(Vec::new())));
                }
            }
            batch.push((key, value));
        }
        batch.extend(checkpoint.map(|checkpoint| (CHECKPOINT.to_vec(), Some(checkpoint.to_bytes()))));
        if batch.is_empty() {
            return Ok(());
        }
        // The lock is held during the write, so a new index either finds the changes in the store, or learns their keys.
        let indexes = self.indexes.lock();
        let keys_of = |index: &Arc<VectorIndex>| -> Vec<Vec<u8>> {
            let keys = batch.iter().filter_map(|(key, _)| key.strip_prefix(&[entry_prefix(index.store)]));
            keys.map(<[u8]>::to_vec).collect()
        };
        let changed: Vec<_> = indexes.iter().map(|index| (Arc::clone(index), keys_of(index))).collect();
        self.sorted.write().write(self, batch)?;
        drop(indexes);
        changed.into_iter().try_for_each(|(index, keys)| index.update(self, keys))
    }

    /// The index of a column. If it has none yet, `new` makes one, which learns all later changes.
    pub fn vector_index(&self, column: usize, new: impl FnOnce() -> VectorIndex) -> Arc<VectorIndex> {
        let mut indexes = self.indexes.lock();
        let position = indexes.iter().position(|index| index.column == column).unwrap_or_else(|| {
            indexes.push(Arc::new(new()));
            indexes.len() - 1
        });
        Arc::clone(&indexes[position])
    }

    /// The batch that deletes the windows of a store whose latest record is between two times. If there are too many for
    /// one batch, also returns the time at which the next one begins.
    pub(super) fn expired(
        &self,
        store: StoreId,
        from: i64,
        before: i64,
    ) -> Result<(Batch, Option<i64>), StoreError> {
        let mut found = Vec::new();
        let first = time_key(store, from, &[]);
        let end = time_key(store, before, &[]);
        self.entries.scan(&first[..]..&end[..], Order::LowestFirst, &mut |key, _| {
            found.push(key.to_vec());
            found.len() < CLEAR_BATCH
        })?;
        let rest = found.get(CLEAR_BATCH - 1).and_then(|key| index_time(key));
        let mut batch = Vec::new();
        for index_key in found {
            let key = index_key.get(9..).unwrap_or_default();
            match self.get(store, key)? {
                Some(stored) if stored.time < before => batch.push((entry_key(store, key), None)),
                Some(stored) => batch.push((time_key(store, stored.time, key), Some(Vec::new()))),
                None => {}
            }
            batch.push((index_key, None));
        }
        Ok((batch, rest))
    }

    /// The first time in the index of a store that is not before `from`.
    pub(super) fn first_time(&self, store: StoreId, from: i64) -> Result<Option<i64>, StoreError> {
        let mut first = None;
        let end = key_behind(&time_key(store, i64::MAX, &[]));
        self.entries.scan(&time_key(store, from, &[])..&end, Order::LowestFirst, &mut |key, _| {
            first = index_time(key);
            false
        })?;
        Ok(first)
    }

    /// Fails if the task was deleted or opened again, so that a read before this call may have missed entries.
    pub fn check_is_open(&self) -> Result<(), StoreError> {
        self.entries.write(Batch::new())
    }

    /// Another process has taken over the task.
    pub fn leave(&self, now: Instant) {
        self.entries.leave(now);
    }

    /// Deletes all entries.
    pub fn clear(&self) -> Result<(), StoreError> {
        let mut from = Vec::new();
        loop {
            let mut batch = Vec::new();
            self.entries.scan(&from[..]..&[u8::MAX], Order::LowestFirst, &mut |key, _| {
                batch.push((key.to_vec(), None));
                batch.len() < CLEAR_BATCH
            })?;
            // The next batch starts after this one. Otherwise, the scan would skip the deleted entries again.
            let Some((last, _)) = batch.last() else { return Ok(()) };
            from.clone_from(last);
            self.entries.write(batch)?;
        }
    }
}
