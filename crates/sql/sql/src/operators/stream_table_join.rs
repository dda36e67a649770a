//! Joins each row of a stream with the table's current row of the same key.

use super::{Context, Failure, Operator, Row};
use crate::erasure::{Shapes, Trace};
use crate::state::{StoreId, Stored};
use crate::types::Value;

/// Input 0 is the stream, input 1 the table. A change of the table sends no row.
#[derive(Debug)]
pub(crate) struct StreamTableJoin {
    pub(crate) store: StoreId,
    /// `LEFT JOIN`
    pub(crate) keeps_unmatched: bool,
    /// Columns of the table.
    pub(crate) table_columns: usize,
}

impl Operator for StreamTableJoin {
    fn on_row(&self, context: &mut Context<'_>, input: usize, mut row: Row) -> Result<(), Failure> {
        if input == 1 {
            if row.key.has_null() {
                context.problem("a record of a table has no key");
                return Ok(());
            }
            let stored = row.new.map(|values| Stored { time: row.time, values });
            context.state.put(self.store, row.key.bytes(), stored);
            return Ok(());
        }
        let Some(mut values) = row.new.take() else { return Ok(()) };
        let found = if row.key.has_null() { None } else { context.find(self.store, &row.key) };
        match found {
            Some(mut found) => values.append(&mut found.values),
            None if self.keeps_unmatched => values.resize(values.len() + self.table_columns, Value::Null),
            None => return Ok(()),
        }
        context.out.push(Row { new: Some(values), ..row });
        Ok(())
    }

    fn trace(&self, [left, right]: [Trace; 2], stores: &mut Shapes) -> Trace {
        stores.push((self.store, right.shape()));
        left.joined(&right)
    }

    fn is_row_wise(&self) -> bool {
        true
    }

    fn describe(&self) -> String {
        format!("{}JOIN TABLE", if self.keeps_unmatched { "LEFT " } else { "" })
    }
}
