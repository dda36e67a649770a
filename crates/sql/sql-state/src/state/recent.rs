//! Recently used entries of a task, in memory. Changes reach the disk later, many at once.

use hashbrown::HashMap;

/// The overhead of an entry.
const ENTRY_BYTES: usize = 100;

/// The maximum number of changed entries that are only in memory. A task waits about a tenth of a second while they are
/// written.
const CHANGED_MAX: usize = 128 << 10;

/// The maximum number of changes since the last write, also if a few entries change all the time. After a crash, a task
/// reads them from its changelogs again.
const CHANGES_MAX: usize = 500_000;

#[derive(Debug, Default)]
pub(super) struct Recent {
    /// Changes that are not on disk yet; `None` for deleted entries.
    changed: HashMap<Vec<u8>, Option<Vec<u8>>>,
    /// Entries as they are on disk, unless they are also in `changed`.
    read: HashMap<Vec<u8>, Read>,
    bytes: usize,
    /// The maximum size. It decreases when more tasks are opened.
    pub(super) bytes_max: usize,
    /// The number of changes since the last write to the disk. An entry may have changed several times.
    changes: usize,
    /// Whether it has all entries of a new task, so that a missing one needs no search on the disk.
    is_complete: bool,
}

#[derive(Debug)]
struct Read {
    /// `None` if there is no such entry.
    value: Option<Vec<u8>>,
    /// Whether the entry was used since the last [`Recent::shrink`].
    was_used: bool,
}

fn entry_bytes(key: &[u8], value: Option<&Vec<u8>>) -> usize {
    ENTRY_BYTES + key.len() + value.map_or(0, Vec::len)
}

impl Recent {
    pub(super) fn of_new_task() -> Self {
        Self { is_complete: true, ..Self::default() }
    }

    /// The value of an entry, or `None` if it is not in memory whether the entry exists.
    pub(super) fn get(&mut self, key: &[u8]) -> Option<Option<&[u8]>> {
        if let Some(value) = self.changed.get(key) {
            return Some(value.as_deref());
        }
        let Some(read) = self.read.get_mut(key) else { return self.is_complete.then_some(None) };
        read.was_used = true;
        Some(read.value.as_deref())
    }

    /// Adds what was read from the disk.
    pub(super) fn add_read(&mut self, key: Vec<u8>, value: Option<Vec<u8>>) {
        self.bytes += entry_bytes(&key, value.as_ref());
        let key_bytes = entry_bytes(&key, None);
        let before = self.read.insert(key, Read { value, was_used: true });
        self.bytes -= before.map_or(0, |before| key_bytes + before.value.map_or(0, |value| value.len()));
    }

    /// Adds a change that is not on disk yet.
    pub(super) fn change(&mut self, key: Vec<u8>, value: Option<Vec<u8>>) {
        self.changes += 1;
        self.bytes += entry_bytes(&key, value.as_ref());
        let key_bytes = entry_bytes(&key, None);
        let before = self.changed.insert(key, value);
        self.bytes -= before.map_or(0, |before| key_bytes + before.map_or(0, |value| value.len()));
    }

    /// Whether the changes must be written, and entries removed, before more are added.
    pub(super) fn is_full(&self) -> bool {
        self.bytes > self.bytes_max || self.changed.len() > CHANGED_MAX || self.changes > CHANGES_MAX
    }

    /// The changes that are not on disk yet, in the order of their keys.
    pub(super) fn changed(&self) -> Vec<(&[u8], Option<&[u8]>)> {
        let mut changed: Vec<_> =
            self.changed.iter().map(|(key, value)| (key.as_slice(), value.as_deref())).collect();
        changed.sort_unstable_by_key(|(key, _)| *key);
        changed
    }

    /// Notes that all changes are on disk.
    pub(super) fn set_written(&mut self) {
        self.changes = 0;
        for (key, value) in std::mem::take(&mut self.changed) {
            self.bytes -= entry_bytes(&key, value.as_ref());
            self.add_read(key, value);
        }
    }

    /// Removes entries that were not used lately, if there are too many. All changes must be on disk.
    pub(super) fn shrink(&mut self) {
        if self.bytes <= self.bytes_max {
            return;
        }
        self.is_complete = false;
        self.read.retain(|_, read| std::mem::take(&mut read.was_used));
        self.bytes = self.read.iter().map(|(key, read)| entry_bytes(key, read.value.as_ref())).sum();
        // If few were removed, the next call would come soon, and pass over all entries again.
        if self.bytes > self.bytes_max / 4 * 3 {
            self.clear();
        }
    }

    /// Removes all entries, also changes that are not on disk.
    pub(super) fn clear(&mut self) {
        *self = Self { bytes_max: self.bytes_max, ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_task_knows_its_missing_keys_until_it_evicts_one() {
        let mut recent = Recent::of_new_task();
        recent.change(b"a".to_vec(), Some(b"1".to_vec()));
        recent.set_written();
        assert_eq!(recent.get(b"b"), Some(None));

        recent.shrink();
        assert_eq!(recent.get(b"a"), None);
    }

    #[test]
    fn size_and_removal() {
        let mut recent = Recent { bytes_max: 10 * (ENTRY_BYTES + 2), ..Recent::default() };
        for key in 0..8 {
            recent.add_read(vec![key], Some(vec![key]));
            recent.change(vec![key], None);
            recent.change(vec![key], Some(vec![9]));
        }
        assert!(recent.is_full());
        assert_eq!(recent.changed().len(), 8);
        recent.set_written();
        assert_eq!((recent.bytes, recent.changed().len()), (8 * (ENTRY_BYTES + 2), 0));
        recent.bytes_max = 6 * (ENTRY_BYTES + 2);
        // All were used, so all are removed.
        recent.shrink();
        assert_eq!((recent.bytes, recent.get(&[1])), (0, None));
        (0..6).for_each(|key| recent.add_read(vec![key], None));
        recent.read.values_mut().for_each(|read| read.was_used = false);
        assert_eq!(recent.get(&[3]), Some(None));
        recent.bytes_max = 5 * (ENTRY_BYTES + 1);
        recent.shrink();
        assert_eq!(recent.bytes, ENTRY_BYTES + 1);
        assert_eq!(recent.get(&[3]), Some(None));
        assert_eq!(recent.get(&[2]), None);
    }
}
