//! State in memory.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};

use parking_lot::RwLock;

use super::{Batch, KeyValues, Order, StoreError};

/// The overhead of an entry.
const ENTRY_BYTES: usize = 100;

/// A key-value store in memory, for push queries.
#[derive(Debug)]
pub struct Memory {
    entries: RwLock<Entries>,
    bytes_max: usize,
}

#[derive(Debug, Default)]
struct Entries {
    values: BTreeMap<Vec<u8>, Vec<u8>>,
    bytes: usize,
}

impl Memory {
    /// Writes fail once the entries use more than about `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> Self {
        Self { entries: RwLock::default(), bytes_max }
    }

    /// About how many bytes the entries use.
    pub fn bytes(&self) -> usize {
        self.entries.read().bytes
    }
}

impl KeyValues for Memory {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.entries.read().values.get(key).cloned())
    }

    fn scan(
        &self,
        keys: Range<&[u8]>,
        order: Order,
        each: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        let entries = self.entries.read();
        if keys.is_empty() {
            return Ok(());
        }
        let mut found =
            entries.values.range::<[u8], _>((Bound::Included(keys.start), Bound::Excluded(keys.end)));
        let mut next = || match order {
            Order::LowestFirst => found.next(),
            Order::HighestFirst => found.next_back(),
        };
        while next().is_some_and(|(key, value)| each(key, value)) {}
        Ok(())
    }

    fn write(&self, batch: Batch) -> Result<(), StoreError> {
        let mut entries = self.entries.write();
        let Entries { values, bytes } = &mut *entries;
        for (key, value) in batch {
            let key_bytes = ENTRY_BYTES + key.len();
            *bytes += value.as_ref().map_or(0, |value| key_bytes + value.len());
            let before = match value {
                Some(value) => values.insert(key, value),
                None => values.remove(&key),
            };
            *bytes -= before.map_or(0, |before| key_bytes + before.len());
        }
        if *bytes > self.bytes_max {
            let message = "it exceeds the memory limit of a push query; use CREATE TABLE … AS, which stores its state on disk";
            return Err(StoreError(message.to_owned()));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_limit() {
        let memory = Memory::new(1000);
        let write = |key: u8, length| memory.write(vec![(vec![key], Some(vec![0; length]))]);
        assert!(write(1, 800).is_ok());
        assert!(write(1, 800).is_ok());
        assert!(write(2, 800).is_err());
        memory.write(vec![(vec![1], None)]).unwrap();
        assert!(write(2, 800).is_ok());
    }
}
