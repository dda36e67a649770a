//! State on disk. All tasks of a process share one database, which limits its memory.
//!
//! The keys of a task begin with its number. The keys with number 0 map the names of tasks to their numbers.
//!
//! Written entries stay in memory for a while, so that an entry that changes often is written once. If the process is
//! killed, the last changes are missing here, and the task reads them from its changelogs.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use fjall::config::PartitioningPolicy;
use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode};
use parking_lot::{MappedRecursiveRwLockReadGuard, Mutex, RecursiveRwLock, RecursiveRwLockReadGuard};

use super::codec::time_of;
use super::recent::Recent;
use super::{Batch, KeyValues, Order, StoreError, Stored, stored};

/// The number of entries that are deleted in one batch.
const DELETE_BATCH: usize = 10_000;

/// The key for the id of the last erasure that was applied. No task has this name, and earlier releases pass over its value.
const ERASURE_KEY: &[u8] = b"\0\0\0\0erasure";

/// The minimum size of the journal that the database accepts.
const JOURNAL_BYTES: u64 = 64 << 20;

/// The minimum size of the memtable. A smaller one would be written to disk all the time.
const MEMTABLE_BYTES_MIN: u64 = 1 << 20;

/// How long the entries of a task are kept after another process has taken it over. If it comes back in time, it reads
/// only a few changes.
const RETENTION: Duration = Duration::from_secs(600);

/// The owner of a task. Only the latest owner may write.
#[derive(Debug, Clone)]
struct Lease {
    task: u32,
    /// Increases with each new owner.
    owner: u64,
    location: Location,
    /// The entries in memory. All owners share them.
    recent: Arc<Mutex<Recent>>,
}

impl Lease {
    /// The key of an entry in the database.
    fn key(&self, key: &[u8]) -> Vec<u8> {
        [&self.task.to_be_bytes()[..], key].concat()
    }
}

/// The process that runs a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Location {
    /// This process.
    Here,
    /// Unknown, since this process has not opened the task since it started.
    Unknown,
    /// Another process, at least since this time.
    Elsewhere(Instant),
}

/// The state of all tasks of a process. The first task opens or creates the database.
#[derive(Debug)]
pub struct StateDirectory {
    path: PathBuf,
    memory: u64,
    opened: Mutex<Option<Arc<Shared>>>,
}

struct Files {
    database: Database,
    entries: Keyspace,
}

struct Shared {
    /// `None` after an erasure has failed to open the new files.
    files: RecursiveRwLock<Option<Files>>,
    /// By the name of the task.
    leases: Mutex<BTreeMap<String, Lease>>,
    /// The maximum size of the recent entries of all tasks.
    recent_bytes_max: usize,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Shared({} tasks)", self.leases.lock().len())
    }
}

fn failed(error: fjall::Error) -> StoreError {
    StoreError(error.to_string())
}

impl Files {
    fn open(path: &Path, memory: u64) -> Result<Self, fjall::Error> {
        let database = Database::builder(path)
            .cache_size(memory / 8)
            .max_journaling_size(JOURNAL_BYTES)
            .worker_threads(1)
            .open()?;
        // A table has one filter and one index, unless they are partitioned. Both grow with the table until the cache takes them
        // no longer: then each lookup reads and checks them as a whole. The first level's stay in memory.
        let partitioned = || PartitioningPolicy::new([false, true]);
        let options = || {
            KeyspaceCreateOptions::default()
                // Several memtables exist at once, since full ones wait to be written.
                .max_memtable_size((memory / 8).max(MEMTABLE_BYTES_MIN))
                .filter_block_partitioning_policy(partitioned())
                .index_block_partitioning_policy(partitioned())
        };
        let entries = database.keyspace("state", options)?;
        Ok(Self { database, entries })
    }

    /// Writes the live entries to a new database, and closes it.
    fn copy_to(&self, path: &Path, memory: u64, erasure: &str) -> Result<(), fjall::Error> {
        let copy = Self::open(path, memory)?;
        let mut batch = copy.database.batch();
        for entry in self.entries.iter() {
            let (key, value) = entry.into_inner()?;
            batch.insert(&copy.entries, key, value);
            if batch.len() == DELETE_BATCH {
                std::mem::replace(&mut batch, copy.database.batch()).commit()?;
            }
        }
        batch.commit()?;
        copy.entries.insert(ERASURE_KEY, erasure)?;
        copy.database.persist(PersistMode::SyncAll)
    }
}

/// The folders beside a database that an erasure uses: for the copy, and for the replaced files.
fn spare_paths(path: &Path) -> [PathBuf; 2] {
    ["copy", "replaced"].map(|suffix| path.with_added_extension(suffix))
}

fn remove_spares(path: &Path) -> std::io::Result<()> {
    spare_paths(path).iter().filter(|spare| spare.exists()).try_for_each(std::fs::remove_dir_all)
}

impl Shared {
    fn open(path: &Path, memory: u64) -> Result<Self, fjall::Error> {
        // An erasure may have ended half way.
        remove_spares(path)?;
        let files = Files::open(path, memory)?;
        let mut leases = BTreeMap::new();
        for entry in files.entries.prefix(0_u32.to_be_bytes()) {
            let (name, task) = entry.into_inner()?;
            let name = name.get(4..).and_then(|name| std::str::from_utf8(name).ok());
            if let (Some(name), Ok(task)) = (name, <[u8; 4]>::try_from(&task[..])) {
                leases.insert(
                    name.to_owned(),
                    Lease {
                        task: u32::from_be_bytes(task),
                        owner: 0,
                        location: Location::Unknown,
                        recent: Arc::default(),
                    },
                );
            }
        }
        let recent_bytes_max = usize::try_from(memory / 8 * 3).unwrap_or(usize::MAX);
        Ok(Self { files: RecursiveRwLock::new(Some(files)), leases: Mutex::new(leases), recent_bytes_max })
    }

    /// Waits while an erasure replaces the files. A scan reads other entries meanwhile, so the lock is recursive.
    fn files(&self) -> Result<MappedRecursiveRwLockReadGuard<'_, Files>, StoreError> {
        let files = RecursiveRwLockReadGuard::try_map(self.files.read(), Option::as_ref);
        files.map_err(|_| StoreError("its files are closed".to_owned()))
    }

    /// Replaces the files by new ones. A deleted entry would otherwise stay in journals and tables for any time.
    fn rewrite(&self, path: &Path, memory: u64, erasure: &str) -> Result<(), fjall::Error> {
        let (mut files, [copy, replaced]) = (self.files.write(), spare_paths(path));
        remove_spares(path)?;
        let copied =
            files.as_ref().map_or(Err(fjall::Error::Poisoned), |old| old.copy_to(&copy, memory, erasure));
        if copied.is_ok() {
            *files = None;
            // After a crash between these two there is no state, and all tasks read their changelogs.
            std::fs::rename(path, replaced)?;
            std::fs::rename(copy, path)?;
            *files = Some(Files::open(path, memory)?);
        }
        drop(files);
        remove_spares(path)?;
        copied
    }

    /// Divides the memory for recent entries among the tasks of this process.
    fn share_memory(&self, leases: &BTreeMap<String, Lease>) {
        let is_here = |lease: &&Lease| lease.location == Location::Here;
        let share = self.recent_bytes_max / leases.values().filter(is_here).count().max(1);
        leases.values().filter(is_here).for_each(|lease| lease.recent.lock().bytes_max = share);
    }

    /// Writes the changes that are only in memory, all or none.
    fn flush(&self, lease: &Lease, recent: &mut Recent) -> Result<(), StoreError> {
        let files = self.files()?;
        let mut batch = files.database.batch();
        for (key, value) in recent.changed() {
            match value {
                Some(value) => batch.insert(&files.entries, lease.key(key), value),
                None => batch.remove(&files.entries, lease.key(key)),
            }
        }
        batch.commit().map_err(failed)?;
        recent.set_written();
        Ok(())
    }

    /// Writes the changes that are only in memory, and frees the memory.
    fn release(&self, lease: &Lease) {
        let mut recent = lease.recent.lock();
        // After an error, the next owner reads the missing changes from the changelogs.
        let _ = self.flush(lease, &mut recent);
        recent.clear();
    }
}

impl Files {
    /// Deletes all entries of a task.
    fn clear(&self, task: u32) -> Result<(), fjall::Error> {
        let mut from = task.to_be_bytes().to_vec();
        let end = (task + 1).to_be_bytes();
        loop {
            let mut batch = self.database.batch();
            // Each batch starts after the previous one. Otherwise, the scan would skip its deleted entries again.
            for entry in self.entries.range(&from[..]..&end[..]).take(DELETE_BATCH) {
                let key = entry.key()?;
                from.clear();
                from.extend_from_slice(&key);
                batch.remove(&self.entries, key);
            }
            if batch.is_empty() {
                return Ok(());
            }
            batch.commit()?;
        }
    }
}

impl StateDirectory {
    /// Uses about `memory` bytes for the cache and the memtables.
    pub fn new(path: impl Into<PathBuf>, memory: u64) -> Self {
        Self { path: path.into(), memory, opened: Mutex::default() }
    }

    /// The size of the database's cache and write buffers. It never waits, and is 0 while the database is opened or rewritten.
    pub fn memory_bytes(&self) -> u64 {
        let Some(shared) = self.opened.try_lock().and_then(|opened| opened.clone()) else { return 0 };
        let Some(files) = shared.files.try_read() else { return 0 };
        files.as_ref().map_or(0, |files| files.database.cache_size() + files.database.write_buffer_size())
    }

    /// The open database.
    fn shared(&self) -> Result<Arc<Shared>, StoreError> {
        let mut opened = self.opened.lock();
        if let Some(shared) = &*opened {
            // After a failed write, for example on a full disk, the database fails until it is opened again.
            if shared.files().is_ok_and(|files| files.database.persist(PersistMode::Buffer).is_ok()) {
                return Ok(Arc::clone(shared));
            }
            *opened = None;
        }
        let shared = Shared::open(&self.path, self.memory).map_err(|error| {
            let path = self.path.display();
            StoreError(format!("{path}: {error}; set ksql.streams.state.dir to use another directory"))
        })?;
        Ok(Arc::clone(opened.insert(Arc::new(shared))))
    }

    /// Opens an existing database, so that the first task does not have to wait for it.
    pub fn prepare(&self) -> Result<(), StoreError> {
        if self.path.exists() { self.shared().map(drop) } else { Ok(()) }
    }

    /// Opens the entries of a task. The previous owner can no longer write.
    pub fn task(&self, name: &str) -> Result<Arc<dyn KeyValues>, StoreError> {
        let shared = self.shared()?;
        let mut leases = shared.leases.lock();
        let lease = match leases.get(name) {
            Some(lease) => Lease { owner: lease.owner + 1, location: Location::Here, ..lease.clone() },
            None => {
                let task = leases.values().map(|lease| lease.task).max().unwrap_or(0) + 1;
                shared.files()?.entries.insert(name_key(name), task.to_be_bytes()).map_err(failed)?;
                Lease {
                    task,
                    owner: 0,
                    location: Location::Here,
                    recent: Arc::new(Recent::of_new_task().into()),
                }
            }
        };
        leases.insert(name.to_owned(), lease.clone());
        shared.share_memory(&leases);
        drop(leases);
        Ok(Arc::new(Task { shared, name: name.to_owned(), lease }))
    }

    /// Deletes the tasks that other processes have run for longer than the retention time.
    pub fn sweep(&self, now: Instant) -> Result<(), StoreError> {
        let Some(shared) = self.opened.lock().clone() else { return Ok(()) };
        let mut expired = Vec::new();
        for (name, lease) in shared.leases.lock().iter_mut() {
            match lease.location {
                Location::Unknown => lease.location = Location::Elsewhere(now),
                Location::Elsewhere(since) if now.duration_since(since) >= RETENTION => {
                    expired.push(name.clone())
                }
                Location::Elsewhere(_) | Location::Here => {}
            }
        }
        remove(&shared, &expired)
    }

    /// Deletes all tasks of a query. Their names are `QUERY/PARTITION`.
    pub fn delete_query(&self, query: &str) -> Result<(), StoreError> {
        let shared = self.shared()?;
        let is_of_query = |name: &&String| name.rsplit_once('/').is_some_and(|(other, _)| other == query);
        let names: Vec<String> = shared.leases.lock().keys().filter(is_of_query).cloned().collect();
        remove(&shared, &names)
    }

    /// Deletes the tasks of these queries so that no file has their bytes, and notes the id of the erasure. Other tasks wait meanwhile.
    pub fn erase(&self, queries: &[String], erasure: &str) -> Result<(), StoreError> {
        let shared = self.shared()?;
        if queries.is_empty() {
            return shared.files()?.entries.insert(ERASURE_KEY, erasure).map_err(failed);
        }
        queries.iter().try_for_each(|query| self.delete_query(query))?;
        let rewritten = shared.rewrite(&self.path, self.memory, erasure);
        rewritten.map_err(|error| StoreError(format!("{}: {error}", self.path.display())))
    }

    /// The id of the last [erasure](Self::erase).
    pub fn last_erasure(&self) -> Result<Option<String>, StoreError> {
        let shared = self.shared()?;
        let id = shared.files()?.entries.get(ERASURE_KEY).map_err(failed)?;
        Ok(id.map(|id| String::from_utf8_lossy(&id).into_owned()))
    }
}

/// Deletes the tasks with these names.
fn remove(shared: &Shared, names: &[String]) -> Result<(), StoreError> {
    for name in names {
        let task = {
            let mut leases = shared.leases.lock();
            let Some(lease) = leases.get_mut(name) else { continue };
            // The owner can no longer write.
            lease.owner += 1;
            lease.recent.lock().clear();
            lease.task
        };
        shared.files()?.clear(task).map_err(failed)?;
        shared.files()?.entries.remove(name_key(name)).map_err(failed)?;
        // From now on, a new task may reuse the number.
        shared.leases.lock().remove(name);
    }
    Ok(())
}

/// The key for the number of a task.
fn name_key(name: &str) -> Vec<u8> {
    [&0_u32.to_be_bytes()[..], name.as_bytes()].concat()
}

/// The entries of one task.
#[derive(Debug)]
struct Task {
    shared: Arc<Shared>,
    name: String,
    lease: Lease,
}

impl Drop for Task {
    fn drop(&mut self) {
        let leases = self.shared.leases.lock();
        if leases.get(&self.name).is_some_and(|lease| lease.owner == self.lease.owner) {
            self.shared.release(&self.lease);
        }
    }
}

impl KeyValues for Task {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        // The lock is held during the read: a change in the meantime must not be replaced by the older value.
        let mut recent = self.lease.recent.lock();
        if let Some(known) = recent.get(key) {
            return Ok(known.map(<[u8]>::to_vec));
        }
        let value = self
            .shared
            .files()?
            .entries
            .get(self.lease.key(key))
            .map_err(failed)?
            .map(|value| value.to_vec());
        if recent.is_full() {
            self.shared.flush(&self.lease, &mut recent)?;
            recent.shrink();
        }
        recent.add_read(key.to_vec(), value.clone());
        Ok(value)
    }

    fn get_stored(&self, key: &[u8]) -> Result<Option<Stored>, StoreError> {
        if let Some(known) = self.lease.recent.lock().get(key) {
            return known.map(stored).transpose();
        }
        self.get(key)?.map(|value| stored(&value)).transpose()
    }

    fn recent_time(&self, key: &[u8]) -> Option<i64> {
        self.lease.recent.lock().get(key).flatten().map(time_of)
    }

    fn scan(
        &self,
        keys: Range<&[u8]>,
        order: Order,
        each: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        if keys.is_empty() {
            return Ok(());
        }
        self.shared.flush(&self.lease, &mut self.lease.recent.lock())?;
        let files = self.shared.files()?;
        let mut entries = files.entries.range(self.lease.key(keys.start)..self.lease.key(keys.end));
        let mut next = || match order {
            Order::LowestFirst => entries.next(),
            Order::HighestFirst => entries.next_back(),
        };
        while let Some(entry) = next() {
            let (key, value) = entry.into_inner().map_err(failed)?;
            if !each(&key[4..], &value) {
                break;
            }
        }
        Ok(())
    }

    fn write(&self, batch: Batch) -> Result<(), StoreError> {
        // The lock is held during the write, so that a new owner sees either the whole batch or nothing. In the second
        // case, it reads the changes from the changelog.
        let leases = self.shared.leases.lock();
        if leases.get(&self.name).is_none_or(|lease| lease.owner != self.lease.owner) {
            return Err(StoreError(format!("{} now belongs to another thread", self.name)));
        }
        let mut recent = self.lease.recent.lock();
        for (key, value) in batch {
            recent.change(key, value);
        }
        if recent.is_full() {
            self.shared.flush(&self.lease, &mut recent)?;
            recent.shrink();
        }
        Ok(())
    }

    fn leave(&self, now: Instant) {
        // Another thread of this process may be the owner already.
        let mut leases = self.shared.leases.lock();
        let Some(lease) = leases.get_mut(&self.name).filter(|lease| lease.owner == self.lease.owner) else {
            return;
        };
        lease.location = Location::Elsewhere(now);
        self.shared.release(lease);
        self.shared.share_memory(&leases);
    }
}
