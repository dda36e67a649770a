//! The uncommitted changes of a store.

use std::collections::BTreeSet;
use std::ops::{Bound, Range};

use hashbrown::DefaultHashBuilder;
use indexmap::IndexMap;
use indexmap::map::Entry;

use super::Stored;
use super::codec::record;

/// The changes by key.
#[derive(Debug, Default)]
pub(super) struct Changes {
    /// In the order in which they were first changed.
    entries: IndexMap<Vec<u8>, Changed, DefaultHashBuilder>,
    /// The keys in order. Only some operators scan their store, so the first scan creates the set.
    order: Option<BTreeSet<Vec<u8>>>,
}

#[derive(Debug)]
struct Changed {
    /// `None` if the entry was deleted.
    value: Option<Stored>,
    /// The encoded value; empty until it is needed.
    encoded: Vec<u8>,
}

impl Changed {
    fn encode(&mut self) -> Option<&[u8]> {
        let stored = self.value.as_ref()?;
        if self.encoded.is_empty() {
            self.encoded = record(stored.time, &stored.values);
        }
        Some(&self.encoded)
    }
}

impl Changes {
    pub(super) fn shrink(&mut self) {
        self.entries.shrink_to_fit();
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&Option<Stored>> {
        self.entries.get(key).map(|changed| &changed.value)
    }

    pub(super) fn get_mut(&mut self, key: &[u8]) -> Option<&mut Option<Stored>> {
        self.entries.get_mut(key).map(|changed| &mut changed.value)
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Adds or replaces a change. Returns the replaced value.
    pub(super) fn insert(&mut self, key: Vec<u8>, value: Option<Stored>) -> Option<Option<Stored>> {
        let changed = Changed { value, encoded: Vec::new() };
        match self.entries.entry(key) {
            Entry::Occupied(mut entry) => Some(entry.insert(changed).value),
            Entry::Vacant(entry) => {
                if let Some(order) = &mut self.order {
                    order.insert(entry.key().clone());
                }
                entry.insert(changed);
                None
            }
        }
    }

    /// Removes a change, and returns its value.
    pub(super) fn remove(&mut self, key: &[u8]) -> Option<Option<Stored>> {
        if let Some(order) = &mut self.order {
            order.remove(key);
        }
        self.entries.swap_remove(key).map(|changed| changed.value)
    }

    /// Prepares for [`range`](Self::range).
    pub(super) fn keep_order(&mut self) {
        self.order.get_or_insert_with(|| self.entries.keys().cloned().collect());
    }

    /// The changes in a range of keys, in order. The end is optional.
    pub(super) fn range(
        &self,
        keys: Range<Option<&[u8]>>,
    ) -> impl DoubleEndedIterator<Item = (&Vec<u8>, Option<&Stored>)> {
        let start = keys.start.unwrap_or_default();
        // `BTreeSet` panics if the end is before the start.
        let end = keys.end.map_or(Bound::Unbounded, |end| Bound::Excluded(end.max(start)));
        let order = self.order.as_ref().expect("keep_order was called");
        let keys = order.range::<[u8], _>((Bound::Included(start), end));
        keys.map(|key| (key, self.entries[key].value.as_ref()))
    }

    /// All changes with their encoded values.
    pub(super) fn encoded(&mut self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.entries.iter_mut().map(|(key, changed)| (key.as_slice(), changed.encode()))
    }

    /// Removes all changes, and returns them with their encoded values.
    pub(super) fn take(&mut self) -> impl Iterator<Item = (Vec<u8>, Option<Vec<u8>>)> + use<> {
        if let Some(order) = &mut self.order {
            order.clear();
        }
        // The next changes will be about as many.
        let next = IndexMap::with_capacity_and_hasher(self.entries.len(), DefaultHashBuilder::default());
        std::mem::replace(&mut self.entries, next).into_iter().map(|(key, mut changed)| {
            changed.encode();
            (key, changed.value.map(|_| changed.encoded))
        })
    }
}
