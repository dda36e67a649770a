//! Table functions, which turn a row into several.

use super::{Context, Failure, Operator, Row};
use crate::erasure::{Shapes, Trace};
use crate::expressions::{Cells, Compiled};
use crate::functions::{Fault, TableFunction};
use crate::size::{EXPLODED_BYTES_MAX, TOO_LARGE, bytes_of};
use crate::types::Value;

/// Appends a column for each function. The row is repeated for each value of the longest result.
#[derive(Debug)]
pub struct FlatMap {
    pub(crate) calls: Vec<TableCall>,
}

/// A table function with its arguments.
#[derive(Debug)]
pub(crate) struct TableCall {
    pub(crate) function: &'static TableFunction,
    pub(crate) arguments: Vec<Compiled>,
    /// The call in SQL.
    pub(crate) text: String,
}

impl TableCall {
    fn rows(&self, cells: &Cells<'_>) -> Result<Vec<Value>, Fault> {
        let arguments =
            self.arguments.iter().map(|argument| argument.eval(cells)).collect::<Result<Vec<_>, _>>()?;
        (self.function.rows)(&arguments)
    }
}

impl FlatMap {
    /// The rows for one row, or the message that says why it is skipped.
    pub fn rows(&self, mut row: Row) -> Result<impl Iterator<Item = Row> + use<>, String> {
        let values = row.new.take();
        let (mut columns, mut bytes) = (Vec::with_capacity(self.calls.len()), 0);
        for call in &self.calls {
            let Some(values) = &values else { break };
            let skipped = |fault| format!("a row is skipped: {} fails: {fault}", call.text);
            let rows = call.rows(&row.cells(values)).map_err(skipped)?;
            bytes += bytes_of(&rows);
            if bytes > EXPLODED_BYTES_MAX {
                return Err(skipped(Fault::new(TOO_LARGE)));
            }
            columns.push(rows.into_iter());
        }
        let length = columns.iter().map(ExactSizeIterator::len).max().unwrap_or(0);
        let values = values.unwrap_or_default();
        Ok((0..length).map(move |_| {
            let next = columns.iter_mut().map(|column| column.next().unwrap_or(Value::Null));
            Row { new: Some(values.iter().cloned().chain(next).collect()), ..row.clone() }
        }))
    }
}

impl Operator for FlatMap {
    fn on_row(&self, context: &mut Context<'_>, _: usize, row: Row) -> Result<(), Failure> {
        match self.rows(row) {
            Ok(rows) => context.out.extend(rows),
            Err(message) => context.problem(message),
        }
        Ok(())
    }

    fn as_flat_map(&self) -> Option<&FlatMap> {
        Some(self)
    }

    fn follows_keys(&self) -> bool {
        false
    }

    fn trace(&self, [rows, _]: [Trace; 2], _: &mut Shapes) -> Trace {
        let first = |call: &TableCall| rows.computed(|cells| call.rows(cells).ok()?.into_iter().next());
        Trace { values: rows.values.iter().cloned().chain(self.calls.iter().map(first)).collect(), ..rows }
    }

    fn describe(&self) -> String {
        let calls: Vec<&str> = self.calls.iter().map(|call| call.text.as_str()).collect();
        format!("FLAT MAP {}", calls.join(", "))
    }
}
