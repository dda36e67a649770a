//! `PARTITION BY` and the first half of `GROUP BY`: gives rows another key.

use super::{Context, Failure, Key, Operator, Row};
use crate::erasure::{Shapes, Trace};
use crate::expressions::{Compiled, Slot};
use crate::functions::Fault;
use crate::types::Value;

/// Computes a new key, and the value columns that the next operators need.
#[derive(Debug)]
pub(crate) struct Rekey {
    pub(crate) key: Vec<Compiled>,
    pub(crate) columns: Vec<Compiled>,
    /// How many columns the next join adds to a row, for which memory is reserved.
    pub(crate) joined_columns: usize,
    /// `GROUP BY`: drops rows with a null in the key.
    pub(crate) skips_nulls: bool,
    /// For joins of windowed sources.
    pub(crate) keeps_window: bool,
    /// The key in SQL.
    pub(crate) text: String,
}

impl Rekey {
    /// The row with these values, under its new key.
    fn rekeyed(
        &self,
        context: &mut Context<'_>,
        row: &mut Row,
        values: &[Value],
    ) -> Option<(Key, Vec<Value>)> {
        // Without new values left, this is the last use of the row's own key.
        let stays = row.new.is_none() && self.is_own_key(&row.key);
        let mut key = Vec::new();
        if !stays {
            self.evaluate(context, &self.key, row, values, &mut key);
        }
        let mut columns = Vec::with_capacity(self.columns.len() + self.joined_columns);
        self.evaluate(context, &self.columns, row, values, &mut columns);
        if stays {
            key = std::mem::take(&mut row.key.values);
        }
        let key = Key { values: key, window: row.key.window.filter(|_| self.keeps_window) };
        if self.skips_nulls && key.has_null() {
            context.problem(format!("a row cannot be grouped: {} contains a null", self.text));
            return None;
        }
        Some((key, columns))
    }

    /// Whether the new key has the same columns as the row's own.
    fn is_own_key(&self, key: &Key) -> bool {
        let is_same = |(index, column): (usize, &Compiled)| column.column() == Some(Slot::Key(index));
        key.values.len() == self.key.len() && self.key.iter().enumerate().all(is_same)
    }

    fn evaluate(
        &self,
        context: &mut Context<'_>,
        columns: &[Compiled],
        row: &Row,
        values: &[Value],
        out: &mut Vec<Value>,
    ) {
        let cells = row.cells(values);
        let value = |result: Result<Value, Fault>| {
            result.unwrap_or_else(|fault| {
                context.problem(format!("{} is null: {fault}", self.text));
                Value::Null
            })
        };
        out.extend(Compiled::eval_row(columns, cells).map(value));
    }
}

impl Operator for Rekey {
    fn on_row(&self, context: &mut Context<'_>, _: usize, mut row: Row) -> Result<(), Failure> {
        let old = row.old.take().and_then(|values| self.rekeyed(context, &mut row, &values));
        let new = match row.new.take() {
            Some(values) => self.rekeyed(context, &mut row, &values),
            None if self.skips_nulls || old.is_some() => None,
            // A null record of a stream has no columns besides its key.
            None => self.rekeyed(context, &mut row, &[]).map(|(key, _)| (key, Vec::new())),
        };
        let out = |key, old, new| Row { key, old, new, ..row };
        match (old, new) {
            (Some((old_key, old)), Some((key, new))) if old_key == key => {
                context.out.push(out(key, Some(old), Some(new)));
            }
            (old, new) => {
                context.out.extend(old.map(|(key, values)| out(key, Some(values), None)));
                context.out.extend(new.map(|(key, values)| {
                    let is_null = values.is_empty() && !self.columns.is_empty();
                    out(key, None, (!is_null).then_some(values))
                }));
            }
        }
        Ok(())
    }

    fn follows_keys(&self) -> bool {
        false
    }

    fn trace(&self, [rows, _]: [Trace; 2], _: &mut Shapes) -> Trace {
        Trace { key: rows.evaluated(&self.key), values: rows.evaluated(&self.columns), ..rows }
    }

    fn is_row_wise(&self) -> bool {
        true
    }

    fn describe(&self) -> String {
        format!("{} BY {}", if self.skips_nulls { "GROUP" } else { "PARTITION" }, self.text)
    }
}
