//! The state of operators.
//!
//! Operators write to a buffer in the [`TaskState`]. A commit moves the changes to the task's [`Committed`] entries,
//! which other threads read. After an error, the buffer is dropped. [`KeyValues`] is the storage of the entries:
//! [`Memory`] for push queries, the files of a [`StateDirectory`] for persistent ones. The [`codec`] encodes rows for
//! both, and for changelog topics.

mod changes;
pub mod codec;
mod committed;
mod disk;
mod memory;
mod recent;
mod sorted_indexes;
mod task_state;
#[cfg(test)]
mod tests;
mod vector_index;

use std::fmt::Debug;
use std::ops::Range;
use std::time::Instant;

pub use self::committed::{Checkpoint, Committed, Position, StoreSpec};
pub use self::disk::StateDirectory;
pub use self::memory::Memory;
pub use self::sorted_indexes::{SORT_KEY_BYTES_MAX, SortKeys, VisitRow, prefix_range};
pub use self::task_state::{Change, TaskState};
pub use self::vector_index::{Nearest, VectorIndex, VectorMemory};
use crate::Value;

/// The number of a store in its task.
pub type StoreId = usize;

/// An entry of a store.
#[derive(Debug, Clone, PartialEq)]
pub struct Stored {
    /// The time of the latest record that contributed to the values.
    pub time: i64,
    pub values: Vec<Value>,
}

/// The lowest key after all keys with a prefix.
///
/// # Panics
///
/// If the prefix has only the byte 255. Keys of rows cannot cause this, since they begin with a small number.
pub fn key_behind(prefix: &[u8]) -> Vec<u8> {
    let last = prefix.iter().rposition(|byte| *byte != u8::MAX);
    let mut key = prefix[..=last.expect("the prefix has a byte below 255")].to_vec();
    key.last_mut().into_iter().for_each(|byte| *byte += 1);
    key
}

/// The stores of one task, as operators use them.
///
/// Deleted entries stay on disk for a while, and scans still have to skip them. So each scan has an end: the end of the
/// window of its row.
pub trait State {
    fn get(&self, store: StoreId, key: &[u8]) -> Option<Stored>;

    /// Like [`get`](Self::get), for an entry that the caller [writes](Self::put) next. Until then it has no values.
    fn take(&mut self, store: StoreId, key: &[u8]) -> Option<Stored> {
        self.get(store, key)
    }

    /// The entries with these keys, in the order of the keys.
    fn range(&mut self, store: StoreId, keys: Range<&[u8]>) -> Vec<(Vec<u8>, Stored)>;

    /// A key that splits a range, so that its first part fits into memory. `None` if the whole range does.
    fn split_key(&self, store: StoreId, keys: Range<&[u8]>) -> Option<Vec<u8>> {
        let _ = (store, keys);
        None
    }

    /// The entry with the highest of these keys.
    fn last(&mut self, store: StoreId, keys: Range<&[u8]>) -> Option<(Vec<u8>, Stored)>;

    /// The entry with the lowest key.
    fn first(&mut self, store: StoreId) -> Option<(Vec<u8>, Stored)>;

    /// Writes an entry, or deletes it if the value is `None`.
    fn put(&mut self, store: StoreId, key: Vec<u8>, value: Option<Stored>);
}

/// State cannot be read or written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot read or write the state of the query: {0}")]
pub struct StoreError(pub String);

fn stored(bytes: &[u8]) -> Result<Stored, StoreError> {
    codec::read_record(bytes).map_err(|error| StoreError(error.to_string()))
}

/// The order of a scan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    LowestFirst,
    HighestFirst,
}

/// Keys with their new values; `None` deletes an entry.
pub type Batch = Vec<(Vec<u8>, Option<Vec<u8>>)>;

/// An ordered key-value store.
pub trait KeyValues: Debug + Send + Sync {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError>;

    /// Calls `each` with the entries in a range of keys, until it returns `false`. `each` must not write.
    fn scan(
        &self,
        keys: Range<&[u8]>,
        order: Order,
        each: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError>;

    /// Reads and decodes an entry of a store.
    fn get_stored(&self, key: &[u8]) -> Result<Option<Stored>, StoreError> {
        self.get(key)?.map(|value| stored(&value)).transpose()
    }

    /// The time of an entry, if its value is a record and in memory. Otherwise the entry may still exist.
    fn recent_time(&self, key: &[u8]) -> Option<i64> {
        let _ = key;
        None
    }

    /// Writes a batch atomically.
    fn write(&self, batch: Batch) -> Result<(), StoreError>;

    /// Another process has taken over the task. Its entries may be deleted later, unless the task comes back.
    fn leave(&self, now: Instant) {
        let _ = now;
    }
}
