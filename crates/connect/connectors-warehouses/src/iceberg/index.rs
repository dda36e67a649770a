//! Finds the rows that have a key, so that they can be deleted by their position.
//!
//! The index has the 128-bit hash of each row's key, and a bit that says whether the row is deleted. Both are on the node's disk. Data
//! files never change, so each is read once; the entries of one that has left the table are skipped, and go when runs merge.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_128;

use super::avro::Datum;
use super::bits::Bits;
use super::reader::Extract;
use super::runs::{Cursor, Entry, Runs};
use super::scalar::Scalar;
use super::scratch::Scratch;

/// The `file` of a change that deletes its key.
pub(super) const NO_FILE: u32 = u32::MAX;

/// A file of the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TableFile {
    pub(super) path: String,
    pub(super) bytes: u64,
    pub(super) rows: u64,
    pub(super) spec: i32,
    pub(super) partition: Datum,
}

/// The keys of a snapshot.
#[derive(Debug)]
pub(super) struct KeyIndex {
    scratch: Scratch,
    entries: Runs,
    rows: Rows,
    /// The number of each data file. None is used twice.
    numbers: HashMap<String, u32>,
    next_number: u32,
    next_bit: u64,
}

#[derive(Debug)]
struct Rows {
    files: HashMap<u32, IndexedFile>,
    deleted: Bits,
}

#[derive(Debug)]
struct IndexedFile {
    file: Arc<TableFile>,
    first_bit: u64,
    deleted_rows: u64,
}

/// The rows that a commit deletes.
pub(super) struct Deletes {
    /// The files in the order of spec, partition and path, each with whether it loses rows.
    pub(super) files: Vec<(Arc<TableFile>, bool)>,
    /// The key of an entry is [`position`].
    pub(super) rows: Runs,
    /// Whether a deletion in a table without a key has found no row.
    pub(super) lacks_rows: bool,
}

/// What a change does to the rows that have its hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Matching {
    /// It replaces or deletes them all.
    Key,
    /// The hash is that of all columns. A row joins them, and a deletion removes one.
    Values,
}

/// Orders rows by the place of their file in [`Deletes::files`], and then by their number.
pub(super) const fn position(place: usize, row: u32) -> u128 {
    (place as u128) << 32 | row as u128
}

/// The hash of a key. `buffer` saves an allocation for each row.
pub(super) fn hash<'a>(key: impl IntoIterator<Item = Scalar<'a>>, buffer: &mut Vec<u8>) -> u128 {
    buffer.clear();
    key.into_iter().for_each(|value| value.identify(buffer));
    xxh3_128(buffer)
}

impl KeyIndex {
    pub(super) fn new(scratch: &Scratch) -> io::Result<Self> {
        Ok(Self {
            scratch: scratch.clone(),
            entries: Runs::new(scratch),
            rows: Rows { files: HashMap::new(), deleted: Bits::new(scratch.file()?) },
            numbers: HashMap::new(),
            next_number: 0,
            next_bit: 0,
        })
    }

    pub(super) fn has(&self, path: &str) -> bool {
        self.numbers.contains_key(path)
    }

    /// Forgets the files that have left the table.
    pub(super) fn retain(&mut self, is_live: impl Fn(&str) -> bool) {
        self.numbers.retain(|path, _| is_live(path));
        self.rows.files.retain(|_, indexed| is_live(&indexed.file.path));
    }

    /// Adds the keys of a data file. After an error the index does not have it.
    pub(super) fn add_file(&mut self, file: &Arc<TableFile>, keys: &Extract) -> io::Result<()> {
        let number = self.register(file);
        let (mut rows, mut buffer) = (0_u64, Vec::new());
        let mut outcome = keys.read(|key| {
            let row = rows.try_into().ok().filter(|_| rows < file.rows);
            let row = row.ok_or_else(|| io::Error::other("it has more rows than its manifest declares"))?;
            rows += 1;
            self.add(Entry { key: hash(key.iter().copied(), &mut buffer), file: number, row })
        });
        if outcome.is_ok() && rows < file.rows {
            outcome = Err(io::Error::other("it has fewer rows than its manifest declares"));
        }
        outcome.inspect_err(|_| self.retain(|path| path != file.path))
    }

    /// Follows a file of position deletes.
    pub(super) fn add_deletes(&mut self, deletes: &Extract) -> io::Result<()> {
        deletes.read(|values| {
            let [Scalar::Bytes(path), Scalar::Integer(row)] = values else {
                return Err(io::Error::other("a position delete is missing its file path or position"));
            };
            match (self.numbers.get(str::from_utf8(path).unwrap_or_default()), u32::try_from(*row)) {
                (Some(file), Ok(row)) => self.rows.delete(*file, row),
                _ => Ok(()),
            }
        })
    }

    /// The rows that changes replace or delete, also among their own. The `file` of a change is a place in `files`, or [`NO_FILE`].
    pub(super) fn resolve(
        &mut self,
        changes: &mut Runs,
        files: &[Arc<TableFile>],
        matching: Matching,
    ) -> io::Result<Deletes> {
        let known = self.rows.files.iter().map(|(number, indexed)| (&indexed.file, *number));
        let mut all: Vec<_> = known
            .chain(files.iter().zip(self.next_number..))
            .map(|(file, number)| (Arc::clone(file), number))
            .collect();
        all.sort_by(|(one, _), (other, _)| {
            (one.spec, &one.partition, &one.path).cmp(&(other.spec, &other.partition, &other.path))
        });
        let places: HashMap<u32, usize> =
            all.iter().enumerate().map(|(place, (_, number))| (*number, place)).collect();
        let mut deletes = Deletes {
            files: all.into_iter().map(|(file, _)| (file, false)).collect(),
            rows: Runs::new(&self.scratch),
            lacks_rows: false,
        };
        let mut delete = |entry: Entry| {
            let place = places[&entry.file];
            deletes.files[place].1 = true;
            deletes.rows.push(Entry { key: position(place, entry.row), ..entry })
        };
        let mut stored = self.entries.cursor()?;
        if matching == Matching::Values {
            let mut unmatched =
                remove_stored(changes, &mut stored, &mut self.rows, &self.scratch, &mut delete)?;
            deletes.lacks_rows = !remove_written(&mut unmatched, changes, |entry| {
                delete(Entry { file: self.next_number + entry.file, ..entry })
            })?;
            return Ok(deletes);
        }

        let mut changes = changes.cursor()?;
        while let Some(mut change) = changes.next()? {
            stored.seek(change.key)?;
            while let Some(entry) = stored.next_up_to(change.key)? {
                if self.rows.is_live(entry)? {
                    delete(entry)?;
                }
            }
            while let Some(later) = changes.next_up_to(change.key)? {
                if change.file != NO_FILE {
                    delete(Entry { file: self.next_number + change.file, ..change })?;
                }
                change = later;
            }
        }
        Ok(deletes)
    }

    /// The table has these changes and deletes now. Nothing else has happened to the index since [`Self::resolve`].
    pub(super) fn apply(
        &mut self,
        changes: &mut Runs,
        files: &[Arc<TableFile>],
        deletes: &mut Runs,
    ) -> io::Result<()> {
        let first = self.next_number;
        files.iter().for_each(|file| _ = self.register(file));
        let mut deletes = deletes.cursor()?;
        while let Some(Entry { file, row, .. }) = deletes.next()? {
            self.rows.delete(file, row)?;
        }
        let mut changes = changes.cursor()?;
        while let Some(change) = changes.next()? {
            if change.file != NO_FILE {
                self.add(Entry { file: first + change.file, ..change })?;
            }
        }
        // The largest runs merge seldom, and after a compaction all their entries are stale.
        let live: u64 =
            self.rows.files.values().map(|indexed| indexed.file.rows - indexed.deleted_rows).sum();
        if self.entries.len() > 2 * live + (1 << 16) {
            self.entries.sift(&mut |entry| self.rows.is_live(entry))?;
        }
        Ok(())
    }

    fn register(&mut self, file: &Arc<TableFile>) -> u32 {
        let number = self.next_number;
        self.numbers.insert(file.path.clone(), number);
        self.rows.files.insert(
            number,
            IndexedFile { file: Arc::clone(file), first_bit: self.next_bit, deleted_rows: 0 },
        );
        self.next_number += 1;
        self.next_bit += file.rows;
        number
    }

    fn add(&mut self, entry: Entry) -> io::Result<()> {
        self.entries.push_and_sift(entry, &mut |entry| self.rows.is_live(entry))
    }
}

/// Deletes a stored row for each deletion among the changes, and returns those that find none.
fn remove_stored(
    changes: &mut Runs,
    stored: &mut Cursor<'_>,
    rows: &mut Rows,
    scratch: &Scratch,
    mut delete: impl FnMut(Entry) -> io::Result<()>,
) -> io::Result<Runs> {
    let mut unmatched = Runs::new(scratch);
    let mut changes = changes.cursor()?;
    while let Some(change) = changes.next()? {
        if change.file == NO_FILE {
            match stored.find(change.key, &mut |entry| rows.is_live(entry))? {
                Some(entry) => delete(entry)?,
                None => unmatched.push(change)?,
            }
        }
    }
    Ok(unmatched)
}

/// Deletes a row of the changes for each of these deletions, and returns whether each has found one.
fn remove_written(
    deletions: &mut Runs,
    changes: &mut Runs,
    mut delete: impl FnMut(Entry) -> io::Result<()>,
) -> io::Result<bool> {
    let mut deletions = deletions.cursor()?;
    let mut written = changes.cursor()?;
    let mut has_all = true;
    while let Some(deletion) = deletions.next()? {
        match written.find(deletion.key, &mut |entry| Ok(entry.file != NO_FILE))? {
            Some(entry) => delete(entry)?,
            None => has_all = false,
        }
    }
    Ok(has_all)
}

impl Rows {
    fn is_live(&mut self, entry: Entry) -> io::Result<bool> {
        match self.files.get(&entry.file) {
            None => Ok(false),
            Some(file) if file.deleted_rows == 0 => Ok(true),
            Some(file) => Ok(!self.deleted.is_set(file.first_bit + u64::from(entry.row))?),
        }
    }

    fn delete(&mut self, file: u32, row: u32) -> io::Result<()> {
        let Some(file) = self.files.get_mut(&file).filter(|indexed| u64::from(row) < indexed.file.rows)
        else {
            return Ok(());
        };
        let bit = file.first_bit + u64::from(row);
        file.deleted_rows += u64::from(!self.deleted.is_set(bit)?);
        self.deleted.set(bit)
    }
}
