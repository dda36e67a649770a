//! Rows of one partition for one table.

use std::collections::HashMap;

use bytestring::ByteString;

use super::cell::{Cell, moved};
use super::column::Table;

/// A topic and one of its partitions.
pub(crate) type Partition = (ByteString, i32);

/// What a row takes in memory besides its cells.
const ROW_BYTES: usize = 64;

/// What a target writes at once.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Batch {
    pub(crate) partition: Partition,
    /// The offset of the first record for this table.
    pub(crate) first: i64,
    /// The offset of the last one. Its row may have been refused.
    pub(crate) last: i64,
    /// Microseconds since 1970, more than for any earlier batch of the partition. A repeat has the same.
    pub(crate) stamp: i64,
    /// See [`Target::handle`](super::Target::handle).
    pub(crate) handle: String,
    /// Whether an earlier task may have written it.
    pub(crate) is_repeat: bool,
    /// Whether the table is emptied before the rows are written. The topic then has only this partition.
    pub(crate) truncates: bool,
    /// In the order of their offsets. If the table has a key, each key comes once. There may be none.
    pub(crate) rows: Vec<Row>,
}

/// A row that is written or deleted.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Row {
    pub(crate) offset: i64,
    /// Then only the key's cells have values, or all if the table has no key.
    pub(crate) is_deletion: bool,
    /// One for each column of the table, in that order.
    pub(crate) cells: Vec<Cell>,
}

impl Row {
    pub(crate) fn bytes(&self) -> usize {
        ROW_BYTES + self.cells.iter().map(Cell::bytes).sum::<usize>()
    }

    /// Equal for two rows of a table exactly if their keys are.
    pub(crate) fn key(&self, places: &[usize]) -> Vec<u8> {
        let mut key = Vec::new();
        places.iter().for_each(|place| self.cells[*place].identify(&mut key));
        key
    }
}

/// A batch that takes rows.
#[derive(Debug, Clone)]
pub(super) struct OpenBatch {
    pub(super) batch: Batch,
    /// The place of each key's row.
    places: HashMap<Vec<u8>, usize>,
    /// The rows that later ones have replaced, by the offsets of those. They count again if the target refuses the later one.
    replaced: HashMap<i64, Row>,
    pub(super) bytes: usize,
}

impl OpenBatch {
    pub(super) fn new(partition: Partition, first: i64) -> Self {
        let batch = Batch { partition, first, last: first, ..Batch::default() };
        Self { batch, places: HashMap::new(), replaced: HashMap::new(), bytes: 0 }
    }

    /// Adds a row, in place of an earlier one with its key, from which it takes the values that it lacks.
    pub(super) fn add(&mut self, mut row: Row, key_places: &[usize]) {
        let rows = &mut self.batch.rows;
        self.batch.last = row.offset;
        let place = match key_places.is_empty() {
            true => rows.len(),
            false => *self.places.entry(row.key(key_places)).or_insert(rows.len()),
        };
        if let Some(earlier) = rows.get_mut(place) {
            let cells = row.cells.iter_mut().zip(&earlier.cells);
            for (cell, before) in
                cells.filter(|(cell, _)| **cell == Cell::Unavailable && !earlier.is_deletion)
            {
                cell.clone_from(before);
            }
            self.replaced.insert(row.offset, std::mem::take(earlier));
        } else {
            rows.push(Row::default());
        }
        self.bytes += row.bytes();
        rows[place] = row;
    }

    /// The earlier row with this one's key.
    pub(super) fn earlier(&self, row: &Row, key_places: &[usize]) -> Option<&Row> {
        self.places.get(&row.key(key_places)).map(|place| &self.batch.rows[*place])
    }

    pub(super) fn truncate(&mut self, offset: i64) {
        (self.batch.last, self.batch.truncates, self.bytes) = (offset, true, 0);
        self.batch.rows.clear();
        self.places.clear();
        self.replaced.clear();
    }

    /// Takes the rows with these ascending offsets out of a sealed batch. Returns whether it had them all.
    pub(super) fn remove(&mut self, offsets: &[i64]) -> bool {
        let rows = &mut self.batch.rows;
        let had_all =
            offsets.iter().all(|offset| rows.binary_search_by_key(offset, |row| row.offset).is_ok());
        rows.retain(|row| offsets.binary_search(&row.offset).is_err());
        rows.extend(offsets.iter().filter_map(|offset| self.replaced.remove(offset)));
        rows.sort_by_key(|row| row.offset);
        had_all
    }

    /// Takes no more rows.
    pub(super) fn seal(&mut self) {
        if !std::mem::take(&mut self.places).is_empty() {
            self.batch.rows.sort_unstable_by_key(|row| row.offset);
        }
    }

    /// Gives the rows the table's new columns. Returns whether those hold all values.
    pub(super) fn move_rows(&mut self, from: &Table, to: &Table) -> bool {
        for row in self.batch.rows.iter_mut().chain(self.replaced.values_mut()) {
            let Some(cells) = moved(std::mem::take(&mut row.cells), &from.columns, &to.columns) else {
                return false;
            };
            row.cells = cells;
        }
        if !self.places.is_empty() {
            let key_places = to.key_places();
            self.places = self
                .batch
                .rows
                .iter()
                .enumerate()
                .map(|(place, row)| (row.key(&key_places), place))
                .collect();
        }
        self.bytes = self.batch.rows.iter().chain(self.replaced.values()).map(Row::bytes).sum();
        true
    }
}
