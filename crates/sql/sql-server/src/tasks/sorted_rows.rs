//! The rows of a pull query in the order of its result. With `LIMIT`, only that many are kept.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use ottla_sql::parser::ast::Direction;
use ottla_sql::plan::Pull;
use ottla_sql::size::bytes_of;
use ottla_sql::types::Value;

use super::budget::Reservation;
use super::pull::{PullError, ROWS_MAX};

/// A total order of the values of one type. As in PostgreSQL, NaN is above all numbers.
fn compare(left: &Value, right: &Value, direction: Direction) -> Ordering {
    let order = match (left, right) {
        (Value::Null, _) | (_, Value::Null) => {
            let order = left.is_null().cmp(&right.is_null());
            return if direction.has_nulls_first { order.reverse() } else { order };
        }
        (Value::Double(left), Value::Double(right)) => {
            left.partial_cmp(right).unwrap_or_else(|| left.is_nan().cmp(&right.is_nan()))
        }
        (Value::Array(left), Value::Array(right)) | (Value::Struct(left), Value::Struct(right)) => {
            compare_all(left, right)
        }
        (Value::Map(left), Value::Map(right)) => compare_all(&flat(left), &flat(right)),
        _ => left.compare(right).unwrap_or(Ordering::Equal),
    };
    if direction.is_descending { order.reverse() } else { order }
}

/// The keys and values of a map, in the order of the keys.
fn flat(entries: &[(Value, Value)]) -> Vec<Value> {
    let mut entries = entries.to_vec();
    entries.sort_by(|left, right| compare(&left.0, &right.0, Direction::default()));
    entries.into_iter().flat_map(<[Value; 2]>::from).collect()
}

fn compare_all(left: &[Value], right: &[Value]) -> Ordering {
    let mut orders = left.iter().zip(right).map(|(left, right)| compare(left, right, Direction::default()));
    orders.find(|order| order.is_ne()).unwrap_or_else(|| left.len().cmp(&right.len()))
}

/// A row that is ordered by the keys of `ORDER BY`, and then by all columns. So the result does not depend on which partition was
/// read first.
#[derive(Debug)]
struct SortedRow {
    values: Vec<Value>,
    order: Arc<[(usize, Direction)]>,
}

impl SortedRow {
    fn compare(&self, other: &[Value]) -> Ordering {
        let mut orders = self
            .order
            .iter()
            .map(|(index, direction)| compare(&self.values[*index], &other[*index], *direction));
        orders.find(|order| order.is_ne()).unwrap_or_else(|| compare_all(&self.values, other))
    }

    fn bytes(&self) -> usize {
        // The nodes of the tree are partly empty.
        2 * size_of::<(Self, usize)>() + bytes_of(&self.values)
    }
}

impl Ord for SortedRow {
    fn cmp(&self, other: &Self) -> Ordering {
        self.compare(&other.values)
    }
}

impl PartialOrd for SortedRow {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for SortedRow {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for SortedRow {}

/// The first rows of a result.
#[derive(Debug, Default)]
pub(super) struct SortedRows {
    /// Each row, with how often it occurs.
    rows: BTreeMap<SortedRow, usize>,
    count: usize,
}

impl SortedRows {
    pub(super) fn add(
        &mut self,
        query: &Pull,
        values: Vec<Value>,
        memory: &mut Reservation,
    ) -> Result<(), PullError> {
        let is_full = query.limit.is_some_and(|limit| self.count as u64 >= limit);
        if is_full && self.rows.last_key_value().is_none_or(|(last, _)| last.compare(&values).is_le()) {
            return Ok(());
        }
        match self.rows.entry(SortedRow { values, order: Arc::clone(&query.order) }) {
            Entry::Occupied(_) if query.is_distinct => return Ok(()),
            Entry::Occupied(mut entry) => *entry.get_mut() += 1,
            Entry::Vacant(entry) => {
                memory.grow(entry.key().bytes())?;
                entry.insert(1);
            }
        }
        match self.rows.last_entry().filter(|_| is_full) {
            Some(mut last) if *last.get() > 1 => *last.get_mut() -= 1,
            Some(last) => memory.shrink(last.remove_entry().0.bytes()),
            None => self.count += 1,
        }
        if self.count > ROWS_MAX { Err(PullError::TooMany) } else { Ok(()) }
    }

    /// The row that the next better one would replace, once there are as many as the `LIMIT`.
    pub(super) fn worst(&self, query: &Pull) -> Option<&[Value]> {
        let last = self.rows.last_key_value().map(|(row, _)| &row.values[..]);
        last.filter(|_| query.limit.is_some_and(|limit| self.count as u64 >= limit))
    }

    pub(super) fn into_rows(self) -> impl Iterator<Item = Vec<Value>> + Send {
        self.rows.into_iter().flat_map(|(row, count)| std::iter::repeat_n(row.values, count))
    }
}
