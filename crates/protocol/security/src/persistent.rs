//! Hash tables whose clones share their entries. A clone takes constant time, and a change copies only the path to its entry.

use std::borrow::Borrow;
use std::hash::Hash;

use hashbrown::DefaultHashBuilder;
use rpds::HashTrieMapSync;

/// A map. Most are empty, and those neither allocate nor hash.
#[derive(Debug, Clone)]
pub(crate) struct Map<K: Eq + Hash, V>(Option<HashTrieMapSync<K, V, DefaultHashBuilder>>);

impl<K: Eq + Hash, V> Default for Map<K, V> {
    fn default() -> Self {
        Self(None)
    }
}

impl<K: Eq + Hash + Clone, V: Clone> Map<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.0.as_ref().map_or(0, HashTrieMapSync::size)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub(crate) fn get<Q: Eq + Hash + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.0.as_ref()?.get(key)
    }

    pub(crate) fn contains_key<Q: Eq + Hash + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.get(key).is_some()
    }

    /// The entries, in no particular order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.0.iter().flatten()
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub(crate) fn insert(&mut self, key: K, value: V) {
        let empty = || HashTrieMapSync::new_with_hasher_and_ptr_kind(DefaultHashBuilder::default());
        self.0.get_or_insert_with(empty).insert_mut(key, value);
    }

    pub(crate) fn remove(&mut self, key: &K) {
        let Some(map) = &mut self.0 else { return };

        map.remove_mut(key);
        if map.is_empty() {
            self.0 = None;
        }
    }

    /// Changes the value of a key, which starts as the default. The entry is removed once its value is vacant.
    pub(crate) fn update(&mut self, key: K, change: impl FnOnce(&mut V))
    where
        V: Vacancy,
    {
        if let Some(value) = self.0.as_mut().and_then(|map| map.get_mut(&key)) {
            change(value);
            if value.is_vacant() {
                self.remove(&key);
            }
            return;
        }

        let mut value = V::default();
        change(&mut value);
        if !value.is_vacant() {
            self.insert(key, value);
        }
    }
}

/// A multiset: how often each key occurs.
pub(crate) type Counts<K> = Map<K, usize>;

impl<K: Eq + Hash + Clone> Counts<K> {
    pub(crate) fn count(&mut self, key: K, change: Change) {
        self.update(key, |count| change.count(count));
    }
}

/// A value that needs no entry while it is like its default.
pub(crate) trait Vacancy: Default {
    fn is_vacant(&self) -> bool;
}

impl Vacancy for usize {
    fn is_vacant(&self) -> bool {
        *self == 0
    }
}

impl<K: Eq + Hash, V> Vacancy for Map<K, V> {
    fn is_vacant(&self) -> bool {
        self.0.is_none()
    }
}

/// What happens to an item. Only an item that was added may be removed.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Change {
    Add,
    Remove,
}

impl Change {
    pub(crate) fn count(self, count: &mut usize) {
        match self {
            Self::Add => *count += 1,
            Self::Remove => *count -= 1,
        }
    }

    /// Adds or removes one occurrence in an unordered list.
    pub(crate) fn list<T: PartialEq>(self, items: &mut Vec<T>, item: T) {
        match self {
            Self::Add => items.push(item),
            Self::Remove => {
                let index = items.iter().position(|other| *other == item).expect("the item was added");
                items.swap_remove(index);
            }
        }
    }
}
