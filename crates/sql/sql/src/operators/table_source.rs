//! Reads a topic as a table: stores the value of each key, so that a change has both the old and the new one.

use super::{Context, Failure, Key, Operator, Row};
use crate::erasure::{Shapes, Trace};
use crate::state::{StoreId, Stored};
use crate::types::Value;

/// Adds the old value to each change, if a later operator uses it.
#[derive(Debug)]
pub(crate) struct TableSource {
    pub(crate) store: StoreId,
    /// Number of key columns.
    pub(crate) key_length: usize,
}

impl Operator for TableSource {
    fn on_row(&self, context: &mut Context<'_>, _: usize, mut row: Row) -> Result<(), Failure> {
        if row.key.values.iter().all(Value::is_null) {
            context.problem("a record has no key, which a table requires for each row");
            return Ok(());
        }
        let key = row.key.bytes();
        if context.keeps_old {
            row.old = context.state.get(self.store, &key).map(|stored| stored.values);
        }
        let stored = row.new.as_ref().map(|values| Stored { time: row.time, values: values.clone() });
        context.state.put(self.store, key, stored);
        context.out.push(row);
        Ok(())
    }

    fn stored_row(&self, key: &[u8], stored: Stored) -> Option<Row> {
        let key = Key::read(key, self.key_length)?;
        Some(Row { key, old: None, new: Some(stored.values), time: stored.time, partition: 0, offset: 0 })
    }

    fn store(&self) -> Option<StoreId> {
        Some(self.store)
    }

    fn trace(&self, [rows, _]: [Trace; 2], stores: &mut Shapes) -> Trace {
        stores.push((self.store, rows.shape()));
        rows
    }

    fn is_row_wise(&self) -> bool {
        true
    }

    fn describe(&self) -> String {
        "TABLE".to_owned()
    }
}
