//! `GROUP BY` over a table: removes the old value of a row from its group, then adds the new one.

use super::distinct::{self, GroupValues};
use super::{AggregateColumn, Context, Failure, Key, Operator, Row};
use crate::erasure::{Shapes, Trace};
use crate::state::{StoreId, Stored};

/// Keeps a state for each group of rows.
#[derive(Debug)]
pub(crate) struct TableAggregate {
    pub(crate) store: StoreId,
    /// The store for the values of functions with `DISTINCT`.
    pub(crate) distinct: Option<StoreId>,
    /// These functions must have an `undo`.
    pub(crate) columns: Vec<AggregateColumn>,
    /// Number of key columns.
    pub(crate) key_length: usize,
}

impl Operator for TableAggregate {
    fn on_row(&self, context: &mut Context<'_>, _: usize, mut row: Row) -> Result<(), Failure> {
        let store_key = row.key.bytes();
        let before = context.state.get(self.store, &store_key);
        let finished = before.as_ref().map(|stored| AggregateColumn::finish(&self.columns, &stored.values));
        let (time, mut states) = match before {
            Some(stored) => (stored.time.max(row.time), stored.values),
            None => (row.time, AggregateColumn::start(&self.columns)),
        };
        let seen = GroupValues { store: self.distinct, group: &store_key, time };
        if let Some(values) = row.old.take() {
            for (index, (column, state)) in self.columns.iter().zip(&mut states).enumerate() {
                if let Some(undo) = column.function.undo
                    && seen.count(context, index, column, &values, -1)
                {
                    column.step(undo, state, &values[column.arguments.clone()])?;
                }
            }
        }
        if let Some(values) = row.new.take() {
            AggregateColumn::add(&self.columns, &mut states, &values, |index, column| {
                seen.count(context, index, column, &values, 1)
            })?;
        }
        let new = Some(AggregateColumn::finish(&self.columns, &states));
        context.state.put(self.store, store_key, Some(Stored { time, values: states }));
        context.out.push(Row { old: finished, new, time, ..row });
        Ok(())
    }

    fn stored_row(&self, key: &[u8], stored: Stored) -> Option<Row> {
        let key = Key::read(key, self.key_length)?;
        let new = Some(AggregateColumn::finish(&self.columns, &stored.values));
        Some(Row { key, old: None, new, time: stored.time, partition: 0, offset: 0 })
    }

    fn store(&self) -> Option<StoreId> {
        Some(self.store)
    }

    fn trace(&self, [rows, _]: [Trace; 2], stores: &mut Shapes) -> Trace {
        let (states, groups) = rows.aggregated(&self.columns);
        stores.push((self.store, states));
        stores.extend(distinct::shapes(self.distinct, &self.columns, &rows, false));
        groups
    }

    fn describe(&self) -> String {
        let columns: Vec<&str> = self.columns.iter().map(|column| column.text.as_str()).collect();
        format!("AGGREGATE TABLE {}", columns.join(", "))
    }
}
