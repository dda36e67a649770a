//! Stores for tests.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::state::{Batch, KeyValues, Memory, Order, StoreError, StoreSpec, TaskState};

/// The state of a task in memory. Its stores keep windows for 10 ms.
pub fn state(stores: usize) -> TaskState {
    TaskState::new(specs(stores), Arc::new(Memory::new(usize::MAX)))
}

pub(crate) fn specs(stores: usize) -> Vec<StoreSpec> {
    (0..stores).map(|store| StoreSpec { name: store.to_string(), retention: Some(10) }).collect()
}

/// A store whose deleted entries stay and must be skipped by scans, as on disk.
#[derive(Debug, Default)]
pub struct TombstoneStore {
    pub entries: Mutex<BTreeMap<Vec<u8>, Option<Vec<u8>>>>,
    /// The number of scanned entries, including deleted ones.
    pub scanned: AtomicUsize,
}

impl KeyValues for TombstoneStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.entries.lock().get(key).cloned().flatten())
    }

    fn scan(
        &self,
        keys: Range<&[u8]>,
        order: Order,
        each: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        let entries = self.entries.lock();
        let mut found = entries.range::<[u8], _>((Bound::Included(keys.start), Bound::Excluded(keys.end)));
        let mut next = || match order {
            Order::LowestFirst => found.next(),
            Order::HighestFirst => found.next_back(),
        };
        while let Some((key, value)) = next() {
            self.scanned.fetch_add(1, Ordering::Relaxed);
            if value.as_ref().is_some_and(|value| !each(key, value)) {
                break;
            }
        }
        Ok(())
    }

    fn write(&self, batch: Batch) -> Result<(), StoreError> {
        self.entries.lock().extend(batch);
        Ok(())
    }
}
