//! `DISTINCT` in aggregate functions. A store of its own has each value of each group, so that the state of a group stays small.

use sha2::{Digest, Sha256};

use super::{AggregateColumn, Context};
use crate::erasure::{KeyPart, Shapes, Trace};
use crate::state::codec::write_values;
use crate::state::{StoreId, Stored};
use crate::types::Value;

/// Longer values are stored by their hash. It follows this byte, with which no value begins.
const VALUE_BYTES_MAX: usize = 64;
const HASH_TAG: u8 = 0xfe;

/// Appends bytes that are equal if the values are.
pub fn identity(out: &mut Vec<u8>, values: &[Value]) {
    for value in values {
        match value {
            // Turns -0 into 0.
            Value::Double(number) => write_values(out, &[Value::Double(number + 0.0)]),
            _ => write_values(out, std::slice::from_ref(value)),
        }
    }
}

/// Where the keys of the store have a person, for each function with `DISTINCT`.
pub(super) fn shapes(
    store: Option<StoreId>,
    columns: &[AggregateColumn],
    rows: &Trace,
    has_windows: bool,
) -> Shapes {
    let of_column = |(index, column): (usize, &AggregateColumn)| {
        let mut shape = rows.shape_with(&[], Vec::new());
        shape.key.extend(has_windows.then_some(KeyPart::Skip(16)));
        shape.key.push(KeyPart::Tag((index as u32).to_be_bytes().into()));
        shape.key.extend(rows.values.get(column.arguments.clone())?.iter().cloned().map(KeyPart::Value));
        Some((store.filter(|_| column.is_distinct)?, shape))
    };
    columns.iter().enumerate().filter_map(of_column).collect()
}

/// The values of one group.
pub(super) struct GroupValues<'a> {
    /// `None` if no function has `DISTINCT`.
    pub(super) store: Option<StoreId>,
    /// The key of the group in the store of its states.
    pub(super) group: &'a [u8],
    pub(super) time: i64,
}

impl GroupValues<'_> {
    /// Notes a row of a stream. Returns whether it counts for the column with this index.
    pub(super) fn insert(
        &self,
        context: &mut Context<'_>,
        index: usize,
        column: &AggregateColumn,
        row: &[Value],
    ) -> bool {
        let Some((store, key)) = self.key(index, column, row) else { return true };
        let is_new = context.state.get(store, &key).is_none();
        if is_new {
            context.state.put(store, key, Some(Stored { time: self.time, values: Vec::new() }));
        }
        is_new
    }

    /// Changes the number of a table's rows with the value of this one. Returns whether the row is the first or the last.
    pub(super) fn count(
        &self,
        context: &mut Context<'_>,
        index: usize,
        column: &AggregateColumn,
        row: &[Value],
        by: i64,
    ) -> bool {
        let Some((store, key)) = self.key(index, column, row) else { return true };
        let before =
            context.state.get(store, &key).and_then(|stored| stored.values.first()?.as_whole()).unwrap_or(0);
        let after = before + by;
        context.state.put(
            store,
            key,
            (after > 0).then(|| Stored { time: self.time, values: vec![Value::Bigint(after)] }),
        );
        (before > 0) != (after > 0)
    }

    fn key(&self, index: usize, column: &AggregateColumn, row: &[Value]) -> Option<(StoreId, Vec<u8>)> {
        let store = self.store.filter(|_| column.is_distinct)?;
        let mut key = [self.group, &(index as u32).to_be_bytes()].concat();
        let start = key.len();
        identity(&mut key, &row[column.arguments.clone()]);
        if key.len() - start > VALUE_BYTES_MAX {
            let hash = Sha256::digest(&key[start..]);
            key.truncate(start);
            key.push(HASH_TAG);
            key.extend(hash);
        }
        Some((store, key))
    }
}
