//! The last operator of a view: gives each row a key, and makes the records of the view's topic.

use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use ottla_sql_state::state::Committed;
use ottla_sql_state::views::{Progress, StoredRow, ViewRecord};
use sha2::{Digest, Sha256};
use xxhash_rust::xxh3::xxh3_64;

use super::{Context, Inbox, Operator, Router};
use crate::cells::Cells;
use crate::error::{QueryError, Result, code};
use crate::views::changes::{Change, by_key};
use crate::views::codec::{Columns, Reader, write_integer, write_part};
use crate::views::delta::{Delta, WORK_BYTES_MAX};
use crate::views::json::ObjectWriter;
use crate::views::tree::{Direction, Entries, KEY_BYTES_MAX, Space, Store, content, leaf_items, weight_of};

/// Below what brokers and clients take by default.
const RECORD_BYTES_MAX: usize = 1_000_000;

/// Numbered rows wait for their publication in entries of this size.
const CHUNK_BYTES: usize = 256 << 10;

/// The key of a record whose row has none.
const ROW_KEY: [&str; 2] = ["{\"_row\":\"", "\"}"];

#[derive(Debug)]
pub(in crate::views) struct ViewRows {
    pub(in crate::views) names: Vec<String>,
    pub(in crate::views) keys: Keys,
    /// The column whose equal values a sink must keep in order, in place of the key of the source record.
    pub(in crate::views) order_column: Option<usize>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::views) enum Keys {
    /// These columns. Each key has a tree, since two rows may have it for a moment; the first one counts.
    Columns(Vec<usize>),
    /// `TASK-HASH-COPY`, for rows that may be taken back. The entry of a hash has a count and the row.
    Hashes,
    /// `TASK-NUMBER`, for rows that stay. They are stored only until they are published.
    Numbers,
}

/// The key of a record for some values, and the bytes that decide its task.
pub(in crate::views) struct KeyWriter(ObjectWriter, Columns);

impl KeyWriter {
    pub(in crate::views) fn new(names: &[&String], values: &[ArrayRef]) -> Result<Self> {
        Ok(Self(ObjectWriter::new(names.iter().copied().zip(values))?, Columns::new(values)?))
    }

    pub(in crate::views) fn write(&self, key: &mut String, route: &mut Vec<u8>, row: usize) {
        self.0.write(key, row);
        route.clear();
        self.1.write_key(route, row);
    }
}

fn row_key(task: i32, name: &str) -> Vec<u8> {
    [ROW_KEY[0], itoa::Buffer::new().format(task), "-", name, ROW_KEY[1]].concat().into_bytes()
}

/// What follows the task in such a key.
pub(in crate::views) fn row_name(key: &[u8]) -> Option<&str> {
    Some(str::from_utf8(key).ok()?.strip_prefix(ROW_KEY[0])?.strip_suffix(ROW_KEY[1])?.split_once('-')?.1)
}

pub(in crate::views) fn numbered_key(task: i32, number: i64) -> Vec<u8> {
    row_key(task, itoa::Buffer::new().format(number))
}

impl ViewRows {
    pub(in crate::views) fn row(
        &self,
        space: Space,
        entries: &dyn Entries,
        progress: &Progress,
        key: &[u8],
    ) -> Result<StoredRow> {
        let name = row_name(key).unwrap_or_default();
        let row = match self.keys {
            Keys::Columns(_) => space.tree(key).first(entries, Direction::Forward)?,
            Keys::Hashes => {
                let (hash, copy) = name.split_once('-').unwrap_or_default();
                let entry = entries.bytes(&space.key(hash.as_bytes()))?.unwrap_or_default();
                let mut reader = Reader(&entry);
                let count = if entry.is_empty() { 0 } else { reader.long()? };
                copy.parse().is_ok_and(|copy: i64| copy < count).then(|| reader.0.to_vec())
            }
            Keys::Numbers if name.parse().is_ok_and(|number: i64| number < progress.next_row) => {
                return Ok(StoredRow::Exists);
            }
            Keys::Numbers => None,
        };
        Ok(row.map_or(StoredRow::Missing, StoredRow::Value))
    }

    /// The row with this key in the store, and the number of its copies.
    pub(in crate::views) fn stored_row(
        &self,
        space: Space,
        entries: &dyn Entries,
        key: &[u8],
    ) -> Result<Option<(Vec<u8>, i64)>> {
        if let Keys::Columns(_) = self.keys {
            let tree = space.tree(&key[space.key(&[]).len()..]);
            return Ok(tree.first(entries, Direction::Forward)?.map(|row| (row, 1)));
        }

        let Some(entry) = entries.bytes(key)? else { return Ok(None) };
        let mut reader = Reader(&entry);
        let copies = reader.long()?;
        Ok((copies > 0).then(|| (reader.0.to_vec(), copies)))
    }

    /// The first row in one entry of the store. The row of a key is that of one of its pages.
    pub(in crate::views) fn first_in<'a>(&self, entry: &'a [u8]) -> Option<&'a [u8]> {
        let counts = |value| weight_of(value).is_ok_and(|weight| weight > 0);
        if let Keys::Columns(_) = self.keys {
            return leaf_items(entry).ok()?.into_iter().find_map(|(row, value)| counts(value).then_some(row));
        }

        let mut reader = Reader(entry);
        (reader.long().ok()? > 0).then_some(reader.0)
    }

    pub(in crate::views) fn each_row(
        &self,
        space: Space,
        entries: &Committed,
        task: i32,
        each: &mut dyn FnMut(ViewRecord) -> bool,
    ) -> Result<()> {
        let (prefix, mut result) = (space.key(&[]), Ok(true));
        let mut rows_of = |key: &[u8], entry: Arc<[u8]>| {
            let mut reader = Reader(&entry);
            Ok(match self.keys {
                Keys::Columns(_) => {
                    let row = space.tree(key).first_below(entries, &entry, Direction::Forward)?;
                    row.is_none() || each((key.to_vec(), row))
                }
                Keys::Hashes => {
                    let (hash, count) = (String::from_utf8_lossy(key), reader.long()?);
                    (0..count)
                        .all(|copy| each((row_key(task, &format!("{hash}-{copy}")), Some(reader.0.to_vec()))))
                }
                Keys::Numbers => {
                    let (mut number, mut goes_on) = (Reader(key).long()?, true);
                    while goes_on && !reader.0.is_empty() {
                        goes_on = each((numbered_key(task, number), Some(reader.part()?.to_vec())));
                        number += 1;
                    }
                    goes_on
                }
            })
        };
        let scanned = entries.with_prefix(0, &prefix, &mut |key, stored| {
            result = content(stored).and_then(|entry| rows_of(&key[prefix.len()..], entry));
            result == Ok(true)
        });
        scanned.map_err(|error| QueryError::new(code::INTERNAL, error.to_string())).and(result).map(drop)
    }

    /// Deletes the numbered rows.
    pub(in crate::views) fn release(&self, space: Space, store: &mut Store<'_>) -> Result<()> {
        let mut number = 0;
        while self.keys == Keys::Numbers
            && let Some(chunk) = store.bytes(&chunk_key(space, number))?
        {
            store.put(chunk_key(space, number), &[]);
            let mut reader = Reader(&chunk);
            while !reader.0.is_empty() {
                reader.part()?;
                number += 1;
            }
        }
        Ok(())
    }

    fn update_key(context: &mut Context<'_, '_>, changes: &[Change<'_>]) -> Result<()> {
        let (key, tree) = (changes[0].key, context.space(0).tree(changes[0].key));
        let root = tree.root(context.store)?;
        let old = tree.first_below(context.store, &root, Direction::Forward)?;
        let root = tree.add_below(context.store, &root, changes)?;
        let new = tree.first_below(context.store, &root, Direction::Forward)?;
        let added = changes.iter().fold(0_i64, |sum, change| sum.wrapping_add(change.weight));
        let hidden = added - i64::from(new.is_some()) + i64::from(old.is_some());
        context.failures.add(hidden, &"two rows have the same key, so the view contains only one of them");
        if new != old && context.progress.is_published {
            context.records.push((key.to_vec(), new));
        }
        Ok(())
    }

    fn update_hash(context: &mut Context<'_, '_>, change: &Change<'_>) -> Result<()> {
        let hash = hex::encode(&Sha256::digest(change.item)[..16]);
        let key = context.space(0).key(hash.as_bytes());
        let before = weight_of(&context.store.bytes(&key)?.unwrap_or_default())?;
        let (after, mut entry) = (before.wrapping_add(change.weight), Vec::new());
        if after != 0 {
            write_integer(&mut entry, after);
            entry.extend_from_slice(change.item);
        }
        context.store.put(key, &entry);
        for copy in
            (before.min(after).max(0)..before.max(after)).take_while(|_| context.progress.is_published)
        {
            let key = row_key(context.place.number, &format!("{hash}-{copy}"));
            context.records.push((key, (after > before).then(|| change.item.to_vec())));
        }
        Ok(())
    }

    fn append(context: &mut Context<'_, '_>, changes: &[Change<'_>]) {
        let (mut chunk, mut first) = (Vec::new(), context.progress.next_row);
        let mut rows = changes
            .iter()
            .flat_map(|change| std::iter::repeat_n(change.item, change.weight.max(0) as usize))
            .peekable();
        while let Some(row) = rows.next() {
            match context.progress.is_published {
                true => context.records.push((
                    numbered_key(context.place.number, context.progress.next_row),
                    Some(row.to_vec()),
                )),
                false => write_part(&mut chunk, row),
            }
            context.progress.next_row += 1;
            if chunk.len() > CHUNK_BYTES || !chunk.is_empty() && rows.peek().is_none() {
                context.store.put(chunk_key(context.space(0), first), &std::mem::take(&mut chunk));
                first = context.progress.next_row;
            }
        }
    }
}

fn chunk_key(space: Space, first_row: i64) -> Vec<u8> {
    let mut key = Vec::new();
    write_integer(&mut key, first_row);
    space.key(&key)
}

impl Operator for ViewRows {
    fn arrange(&self, _: usize, delta: Delta, router: &mut Router<'_>) -> Result<()> {
        let columns = delta.rows.columns();
        let rows = ObjectWriter::new(self.names.iter().zip(columns))?;
        let keys = if let Keys::Columns(key) = &self.keys {
            let (names, values): (Vec<_>, Vec<_>) =
                key.iter().map(|index| (&self.names[*index], Arc::clone(&columns[*index]))).unzip();
            Some(KeyWriter::new(&names, &values)?)
        } else {
            None
        };
        let order = self.order_column.map(|index| Cells::new(&columns[index])).transpose()?;
        let hash_of = |index: usize| match &order {
            Some(values) => Some(xxh3_64(values.get(index).bytes()) as u8),
            None => delta.records.get(index)?.key_hash,
        };

        let (mut row, mut key, mut route) = (String::new(), String::new(), Vec::new());
        for (index, &weight) in delta.weights.iter().enumerate().filter(|(_, weight)| **weight != 0) {
            rows.write(&mut row, index);
            keys.iter().for_each(|keys| keys.write(&mut key, &mut route, index));
            if row.len() + key.len() > RECORD_BYTES_MAX || key.len() > KEY_BYTES_MAX {
                let limits = format_args!(
                    "a row of the view exceeds the maximum of {RECORD_BYTES_MAX} bytes as JSON, or its key exceeds {KEY_BYTES_MAX} bytes"
                );
                router.failures.add(weight, &limits);
                continue;
            }
            if let (Keys::Numbers, Some(hash)) = (&self.keys, hash_of(index)) {
                // The first letter keeps a converter from reading it as a number.
                row.extend([0, b'k', b'a' + hash / 16, b'a' + hash % 16].map(char::from));
            }
            router.to(keys.as_ref().map(|_| &route[..])).push(key.as_bytes(), &[], &[row.as_bytes()], weight);
        }
        Ok(())
    }

    fn run(&self, context: &mut Context<'_, '_>, inbox: &mut Inbox) -> Result<()> {
        let changes = if self.keys == Keys::Numbers {
            inbox.sides[0].iter().collect()
        } else {
            inbox.sides[0].consolidate()
        };
        if let Keys::Columns(_) = self.keys {
            by_key(&changes).try_for_each(|changes| Self::update_key(context, changes))?;
            inbox.sides[0].clear();
            return Ok(());
        }
        // Each copy of a row is a record, so a step takes only so many.
        let (mut room, mut taken, mut rest) = (WORK_BYTES_MAX / 16, Vec::new(), super::Changes::default());
        for change in changes {
            let size = change.item.len() + 100;
            let most = room.div_ceil(size) as i64;
            let weight = change.weight.clamp(-most, most);
            room = room.saturating_sub(size * weight.unsigned_abs() as usize);
            taken.extend((weight != 0).then_some(Change { weight, ..change }));
            rest.emit(&[change.item], change.weight - weight);
        }
        match self.keys {
            // The predecessor has published these.
            Keys::Numbers if context.progress.is_inheriting => {}
            Keys::Numbers => Self::append(context, &taken),
            _ => taken.iter().try_for_each(|change| Self::update_hash(context, change))?,
        }
        inbox.sides[0] = rest;
        Ok(())
    }
}
