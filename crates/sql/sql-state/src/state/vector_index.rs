//! A small copy in memory of the vectors in one column of a store. It is made from the store, and never written.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use hashbrown::DefaultHashBuilder;
use indexmap::IndexSet;
use ottla_vectors::{Metric, Vectors};
use parking_lot::{Mutex, RwLock, RwLockWriteGuard};

use super::{Committed, StoreError, StoreId, Stored};

/// What the set of keys and the allocator add to each key.
const KEY_BYTES: usize = 56;

/// The memory for all indexes of a process.
#[derive(Debug)]
pub struct VectorMemory {
    pub bytes_max: u64,
    used: AtomicU64,
}

impl VectorMemory {
    pub const fn new(bytes_max: u64) -> Self {
        Self { bytes_max, used: AtomicU64::new(0) }
    }

    fn free(&self) -> u64 {
        self.bytes_max.saturating_sub(self.used.load(Ordering::Relaxed))
    }
}

/// Finds the vector in an entry of the store.
type ReadVector = dyn Fn(&[u8], Stored) -> Option<Vec<f64>> + Send + Sync;

/// The index of a column in one partition.
pub struct VectorIndex {
    pub(super) store: StoreId,
    pub(super) column: usize,
    read_vector: Box<ReadVector>,
    memory: Arc<VectorMemory>,
    /// The keys whose changes the index does not have yet; `None` while it has no rows to keep up to date.
    changed: Mutex<Option<Vec<Vec<u8>>>>,
    content: RwLock<Content>,
}

enum Content {
    /// The rows need more than this many bytes. At first that is 0.
    Missing {
        needs_more_than: u64,
    },
    Rows(Rows),
}

type Keys = IndexSet<Box<[u8]>, DefaultHashBuilder>;

/// The vectors by their dimensions, each with the keys in the order of the vectors.
struct Rows {
    by_size: BTreeMap<usize, (Keys, Vectors)>,
    memory: Arc<VectorMemory>,
    bytes: u64,
}

impl Rows {
    /// Adds, replaces or removes the vector of a key. Returns whether all indexes together still fit into their memory.
    fn set(&mut self, key: &[u8], vector: Option<&[f64]>) -> bool {
        let before = self.bytes;
        let bytes = |vectors: &Vectors| (KEY_BYTES + key.len() + vectors.bytes_each()) as u64;
        self.by_size.retain(|_, (keys, vectors)| {
            if let Some((position, _)) = keys.swap_remove_full(key) {
                vectors.swap_remove(position);
                self.bytes -= bytes(vectors);
            }
            !keys.is_empty()
        });
        if let Some(vector) = vector.filter(|vector| ottla_vectors::check(vector).is_ok()) {
            let new = || (IndexSet::default(), Vectors::new(vector.len()));
            let (keys, vectors) = self.by_size.entry(vector.len()).or_insert_with(new);
            vectors.set(keys.insert_full(key.into()).0, vector);
            self.bytes += bytes(vectors);
        }
        let change = self.bytes.wrapping_sub(before);
        let used = self.memory.used.fetch_add(change, Ordering::Relaxed).wrapping_add(change);
        self.bytes <= before || used <= self.memory.bytes_max
    }
}

impl Drop for Rows {
    fn drop(&mut self) {
        self.memory.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl fmt::Debug for VectorIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "VectorIndex({})", self.column)
    }
}

/// The rows of an index for one query.
pub struct Nearest<'a> {
    /// The keys, each with the lowest distance that it may have, lowest first.
    pub keys: &'a mut dyn Iterator<Item = (f64, &'a [u8])>,
    pub count: usize,
    /// The number of rows with each size of vectors besides that of the query.
    pub other_sizes: Vec<(usize, usize)>,
}

impl VectorIndex {
    pub fn new(
        store: StoreId,
        column: usize,
        memory: Arc<VectorMemory>,
        read_vector: Box<ReadVector>,
    ) -> Self {
        let content = RwLock::new(Content::Missing { needs_more_than: 0 });
        Self { store, column, read_vector, memory, changed: Mutex::default(), content }
    }

    /// The entries with these keys have changed. The task that commits never waits for a search: the next one reads them then.
    pub(super) fn update(&self, entries: &Committed, mut keys: Vec<Vec<u8>>) -> Result<(), StoreError> {
        match &mut *self.changed.lock() {
            Some(changed) => changed.append(&mut keys),
            None => return Ok(()),
        }
        self.content.try_write().map_or(Ok(()), |mut content| self.read_changes(entries, &mut content))
    }

    fn read_changes(&self, entries: &Committed, content: &mut Content) -> Result<(), StoreError> {
        let Content::Rows(rows) = content else { return Ok(()) };
        let keys = self.changed.lock().as_mut().map(std::mem::take).unwrap_or_default();
        let mut fits = Ok(true);
        for key in keys {
            let vector = entries.get(self.store, &key).map(|stored| (self.read_vector)(&key, stored?));
            fits = vector.map(|vector| rows.set(&key, vector.as_deref()));
            if fits != Ok(true) {
                *content = self.without_rows(rows, fits.is_ok());
                break;
            }
        }
        fits.map(drop)
    }

    /// The content after an error, or if the rows have outgrown the memory.
    fn without_rows(&self, rows: &Rows, is_too_large: bool) -> Content {
        *self.changed.lock() = None;
        Content::Missing { needs_more_than: if is_too_large { rows.bytes } else { 0 } }
    }

    fn read_all(&self, entries: &Committed) -> Result<Content, StoreError> {
        *self.changed.lock() = Some(Vec::new());
        let mut rows = Rows { by_size: BTreeMap::new(), memory: Arc::clone(&self.memory), bytes: 0 };
        let mut fits = true;
        let scanned = entries.with_prefix(self.store, &[], &mut |key, stored| {
            fits = rows.set(key, (self.read_vector)(key, stored).as_deref());
            fits
        });
        if scanned.is_ok() && fits {
            return Ok(Content::Rows(rows));
        }
        let content = self.without_rows(&rows, !fits);
        scanned.map(|()| content)
    }

    /// Calls `search` with the rows of the index, which has all commits so far. Returns `None` if they do not fit into the memory.
    pub fn search<T>(
        &self,
        entries: &Committed,
        (query, metric): (&[f64], Metric),
        search: impl FnOnce(Nearest<'_>) -> T,
    ) -> Result<Option<T>, StoreError> {
        let mut content = self.content.read();
        if self.changed.lock().as_ref().is_none_or(|changed| !changed.is_empty()) {
            drop(content);
            let mut written = self.content.write();
            if matches!(*written, Content::Missing { needs_more_than } if needs_more_than < self.memory.free())
            {
                *written = self.read_all(entries)?;
            }
            self.read_changes(entries, &mut written)?;
            content = RwLockWriteGuard::downgrade(written);
        }
        let Content::Rows(rows) = &*content else { return Ok(None) };
        let others = rows.by_size.iter().filter(|(size, _)| **size != query.len());
        let other_sizes = others.map(|(size, (keys, _))| (keys.len(), *size)).collect();
        let own = rows.by_size.get(&query.len());
        let mut keys = own.into_iter().flat_map(|(keys, vectors)| {
            vectors.candidates(query, metric).map(|(bound, position)| (bound, &*keys[position]))
        });
        Ok(Some(search(Nearest {
            keys: &mut keys,
            count: own.map_or(0, |(keys, _)| keys.len()),
            other_sizes,
        })))
    }
}
