//! `SELECT`: the columns of a row.

use super::{Context, Failure, Operator, Row};
use crate::erasure::{Shapes, Trace};
use crate::expressions::{Compiled, Slot};
use crate::functions::Fault;
use crate::types::Value;

/// Computes new value columns; the key stays.
#[derive(Debug)]
pub(crate) struct Project {
    /// Each column with its name.
    pub(crate) columns: Vec<(String, Compiled)>,
}

impl Project {
    fn values(&self, context: &mut Context<'_>, row: &Row, values: Vec<Value>) -> Vec<Value> {
        if self.is_whole_row(values.len()) {
            return values;
        }
        let results = Compiled::eval_row(self.columns.iter().map(|(_, column)| column), row.cells(&values));
        let column = |((name, _), result): (&(String, Compiled), Result<Value, Fault>)| {
            result.unwrap_or_else(|fault| {
                context.problem(format!("column {name} is null: {fault}"));
                Value::Null
            })
        };
        self.columns.iter().zip(results).map(column).collect()
    }

    /// Whether the result has the columns of a row as they are.
    fn is_whole_row(&self, length: usize) -> bool {
        let is_same =
            |(index, (_, column)): (usize, &(String, Compiled))| column.column() == Some(Slot::Value(index));
        self.columns.len() == length && self.columns.iter().enumerate().all(is_same)
    }
}

impl Operator for Project {
    fn on_row(&self, context: &mut Context<'_>, _: usize, mut row: Row) -> Result<(), Failure> {
        let old = row.old.take().map(|values| self.values(context, &row, values));
        let new = row.new.take().map(|values| self.values(context, &row, values));
        context.out.push(Row { old, new, ..row });
        Ok(())
    }

    /// Expressions that fail for an old value are reported.
    fn uses_old(&self) -> bool {
        self.columns.iter().any(|(_, column)| column.column().is_none())
    }

    fn is_stateless(&self) -> bool {
        true
    }

    fn trace(&self, [rows, _]: [Trace; 2], _: &mut Shapes) -> Trace {
        Trace { values: rows.evaluated(self.columns.iter().map(|(_, column)| column)), ..rows }
    }

    fn describe(&self) -> String {
        let names: Vec<&str> = self.columns.iter().map(|(name, _)| name.as_str()).collect();
        format!("PROJECT {}", names.join(", "))
    }
}
