//! An index on disk from the values of foreign keys to the keys of the rows that have them.
//!
//! It may have entries for rows that are gone, since the database has the last word. It must lack none. So entries are written before
//! their records, and removed only after a later offset is committed. Each offset has a stamp, which tells whether the files are behind.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use fjall::config::PartitioningPolicy;
use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode};
use ottla_connect_core::TaskError;

const CACHE_BYTES: u64 = 8 << 20;
const MEMTABLE_BYTES: u64 = 8 << 20;
const JOURNAL_BYTES: u64 = 64 << 20;

/// Keys that are shorter than all entries.
const STAMP: &[u8] = b"s";
const TABLES: &[u8] = b"t";

/// The step of a removal whose cascade has not ended.
const UNFINISHED: u64 = u64::MAX;

/// Which rows of a table the index has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Coverage {
    None,
    /// Those that its running snapshot has read, and those that have changed since that began.
    Sent,
    All,
}

pub(super) struct ChildIndex {
    directory: PathBuf,
    /// None until a table is covered.
    store: Option<(Database, Keyspace)>,
    id: String,
    /// Counts the batches of records.
    step: u64,
    /// For each table: the signature of its keys, and the steps at which it got each coverage.
    tables: BTreeMap<String, (String, u64, Option<u64>)>,
    /// The entries to remove, each with its step.
    removed: HashMap<Vec<u8>, u64>,
    /// The entries among them that are [`UNFINISHED`].
    taken: Vec<Vec<u8>>,
    committed: Option<u64>,
}

fn failed(error: impl std::fmt::Display) -> TaskError {
    TaskError::retriable(format!(
        "the foreign key index cannot be used: {error}; check the free space and permissions of ottla.sql.state.dir"
    ))
}

fn read_stamp(stamp: &str) -> Option<(&str, u64)> {
    let (id, step) = stamp.rsplit_once(' ')?;
    Some((id, step.parse().ok()?))
}

fn open_store(directory: &Path) -> fjall::Result<(Database, Keyspace)> {
    let builder = Database::builder(directory)
        .cache_size(CACHE_BYTES)
        .max_journaling_size(JOURNAL_BYTES)
        .worker_threads(1);
    let database = builder.open()?;
    let options = || {
        KeyspaceCreateOptions::default()
            .max_memtable_size(MEMTABLE_BYTES)
            .manual_journal_persist(true)
            .filter_block_partitioning_policy(PartitioningPolicy::new([false, true]))
            .index_block_partitioning_policy(PartitioningPolicy::new([false, true]))
    };

    let entries = database.keyspace("children", options)?;
    Ok((database, entries))
}

/// Appends values so that [`split`] finds them again.
pub(super) fn join<T: AsRef<[u8]>>(mut entry: Vec<u8>, values: impl IntoIterator<Item = T>) -> Vec<u8> {
    for value in values {
        entry.extend((value.as_ref().len() as u16).to_be_bytes());
        entry.extend(value.as_ref());
    }
    entry
}

fn split(mut bytes: &[u8]) -> Vec<Bytes> {
    let next = || {
        let (length, rest) = bytes.split_first_chunk()?;
        let value;
        (value, bytes) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
        Some(Bytes::copy_from_slice(value))
    };
    std::iter::from_fn(next).collect()
}

impl ChildIndex {
    /// The index as of the offset with this stamp. It covers no table if its files are missing, damaged or older.
    pub(super) fn open(directory: PathBuf, stamp: Option<&str>, run_id: &str) -> Self {
        let mut index = Self {
            directory,
            store: None,
            id: run_id.to_owned(),
            step: 0,
            tables: BTreeMap::new(),
            removed: HashMap::new(),
            taken: Vec::new(),
            committed: None,
        };
        if stamp.is_some_and(|stamp| index.recover(stamp).is_none()) {
            tracing::info!(
                "the foreign key index is not on this worker; a table will be re-snapshotted at its next cascaded change"
            );
            index.tables.clear();
            index.store = None;
        }
        index
    }

    fn recover(&mut self, stamp: &str) -> Option<()> {
        let (id, step) = read_stamp(stamp)?;
        let (database, entries) = open_store(&self.directory).ok()?;
        let stored = entries.get(STAMP).ok()??;
        read_stamp(str::from_utf8(&stored).ok()?).filter(|stored| stored.0 == id && stored.1 >= step)?;

        self.tables = serde_json::from_slice(&entries.get(TABLES).ok()??).ok()?;
        self.tables.retain(|_, (_, begun, ended)| {
            ended.take_if(|ended| *ended > step);
            *begun <= step
        });
        self.store = Some((database, entries));
        self.store_tables().ok()?;

        // The steps after the offset are repeated, and a loss of power must not bring their stamp back.
        self.put(STAMP, stamp.as_bytes()).ok()?;
        self.store.as_ref()?.0.persist(PersistMode::SyncData).ok()?;
        (self.id, self.step) = (id.to_owned(), step + 1);
        Some(())
    }

    fn put(&self, key: &[u8], value: &[u8]) -> Result<(), TaskError> {
        self.store.as_ref().map_or(Ok(()), |(_, entries)| entries.insert(key, value).map_err(failed))
    }

    fn store_tables(&self) -> Result<(), TaskError> {
        self.put(TABLES, &serde_json::to_vec(&self.tables).map_err(failed)?)
    }

    /// The stamp for the offsets of the current batch.
    pub(super) fn stamp(&self) -> Option<String> {
        self.store.as_ref().map(|_| format!("{} {}", self.id, self.step))
    }

    /// Comes before the runtime gets the batch.
    pub(super) fn end_batch(&mut self) -> Result<(), TaskError> {
        let (Some(stamp), Some((database, entries))) = (self.stamp(), &self.store) else { return Ok(()) };
        if let Some(committed) = self.committed.take() {
            self.removed
                .extract_if(|_, step| *step < committed)
                .try_for_each(|(entry, _)| entries.remove(entry))
                .map_err(failed)?;
        }

        self.step += 1;
        entries.insert(STAMP, stamp).and_then(|()| database.persist(PersistMode::Buffer)).map_err(failed)
    }

    pub(super) fn committed(&mut self, stamp: Option<&str>) {
        self.committed = stamp.and_then(read_stamp).filter(|(id, _)| *id == self.id).map(|(_, step)| step);
    }

    pub(super) fn coverage(&self, table: &str, signature: &str) -> Coverage {
        match self.tables.get(table).filter(|(known, ..)| known == signature) {
            None => Coverage::None,
            Some((_, _, None)) => Coverage::Sent,
            Some(_) => Coverage::All,
        }
    }

    /// A snapshot of the table begins.
    pub(super) fn begin_table(&mut self, table: &str, signature: &str) -> Result<(), TaskError> {
        if self.store.is_none() {
            if self.directory.exists() {
                std::fs::remove_dir_all(&self.directory).map_err(failed)?;
            }
            self.store = Some(open_store(&self.directory).map_err(failed)?);
        }

        if self.coverage(table, signature) == Coverage::None {
            self.tables.insert(table.to_owned(), (signature.to_owned(), self.step, None));
        }
        self.store_tables()
    }

    /// That snapshot has read all rows.
    pub(super) fn end_table(&mut self, table: &str) -> Result<(), TaskError> {
        let Some((_, _, ended @ None)) = self.tables.get_mut(table) else { return Ok(()) };
        *ended = Some(self.step);
        self.store_tables()
    }

    /// The table may have rows that the index lacks.
    pub(super) fn forget_table(&mut self, table: &str) -> Result<(), TaskError> {
        self.tables.remove(table).map_or(Ok(()), |_| self.store_tables())
    }

    pub(super) fn insert(&mut self, entry: &[u8]) -> Result<(), TaskError> {
        self.removed.remove(entry);
        self.put(entry, &[])
    }

    pub(super) fn remove(&mut self, entry: Vec<u8>) {
        self.removed.insert(entry, self.step);
    }

    /// Removes the entries with this prefix, and returns the keys of their rows. None if the cascade would have more than `limit` rows.
    pub(super) fn take(&mut self, prefix: &[u8], limit: usize) -> Result<Option<Vec<Vec<Bytes>>>, TaskError> {
        let mut found = Vec::new();
        for entry in self.store.iter().flat_map(|(_, entries)| entries.prefix(prefix)) {
            let entry = entry.key().map_err(failed)?;
            if self.taken.len() + found.len() >= limit {
                return Ok(None);
            }
            if !self.removed.contains_key(&*entry) {
                found.push(entry.to_vec());
            }
        }

        let keys = found.iter().map(|entry| split(&entry[prefix.len()..])).collect();
        self.removed.extend(found.iter().map(|entry| (entry.clone(), UNFINISHED)));
        self.taken.append(&mut found);
        Ok(Some(keys))
    }

    /// All rows that were taken have their records.
    pub(super) fn end_cascade(&mut self) {
        for entry in self.taken.drain(..) {
            self.removed.entry(entry).and_modify(|step| *step = self.step);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARENT: &[u8] = b"parent";

    /// Returns the stamp of the batch that has filled it.
    fn filled(directory: &Path) -> (ChildIndex, Option<String>) {
        let mut index = ChildIndex::open(directory.into(), None, "first");
        index.begin_table("t", "keys").unwrap();
        index.insert(&join(PARENT.into(), ["7", ""])).unwrap();

        let stamp = index.stamp();
        index.end_batch().unwrap();
        (index, stamp)
    }

    #[test]
    fn restart_sees_the_index_of_its_offset() {
        let directory = tempfile::tempdir().unwrap();
        let (mut index, stamp) = filled(directory.path());
        index.end_table("t").unwrap();
        index.take(PARENT, 9).unwrap();
        index.end_cascade();
        index.committed(stamp.as_deref());
        index.end_batch().unwrap();
        drop(index);

        let mut index = ChildIndex::open(directory.path().into(), stamp.as_deref(), "second");

        assert_eq!(
            [index.coverage("t", "keys"), index.coverage("t", "other")],
            [Coverage::Sent, Coverage::None]
        );
        assert_eq!(index.take(PARENT, 0).unwrap(), None);
        assert_eq!(index.take(PARENT, 9).unwrap().unwrap(), [["7", ""]]);
    }

    #[test]
    fn index_that_is_behind_its_offset_covers_nothing() {
        for stamp in ["first 1", "elsewhere 0"] {
            let directory = tempfile::tempdir().unwrap();
            drop(filled(directory.path()));
            assert_eq!(
                ChildIndex::open(directory.path().into(), Some(stamp), "second").coverage("t", "keys"),
                Coverage::None
            );
        }
    }

    #[test]
    fn row_that_returns_keeps_its_entry() {
        let directory = tempfile::tempdir().unwrap();
        let (mut index, _) = filled(directory.path());
        index.take(PARENT, 9).unwrap();
        index.insert(&join(PARENT.into(), ["7", ""])).unwrap();
        index.end_cascade();

        index.committed(Some("first 9"));
        index.end_batch().unwrap();

        assert_eq!(index.take(PARENT, 9).unwrap().unwrap().len(), 1);
    }
}
