//! Table functions, which turn a row into several.

use super::{Context, Failure, Operator, Row};
use crate::expressions::Compiled;
use crate::functions::{Fault, TableFunction};
use crate::types::Value;

/// Appends a column for each function. The row is repeated for each value of the longest result.
#[derive(Debug)]
pub(crate) struct FlatMap {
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
    fn rows(&self, row: &Row, values: &[Value]) -> Result<Vec<Value>, Fault> {
        let cells = row.cells(values);
        let arguments =
            self.arguments.iter().map(|argument| argument.eval(&cells)).collect::<Result<Vec<_>, _>>()?;
        (self.function.rows)(&arguments)
    }
}

impl Operator for FlatMap {
    fn on_row(&self, context: &mut Context<'_>, _: usize, row: Row) -> Result<(), Failure> {
        let Some(values) = &row.new else { return Ok(()) };
        let mut columns = Vec::with_capacity(self.calls.len());
        for call in &self.calls {
            match call.rows(&row, values) {
                Ok(rows) => columns.push(rows.into_iter()),
                Err(fault) => {
                    context.problem(format!("a row is skipped: {} fails: {fault}", call.text));
                    return Ok(());
                }
            }
        }
        let length = columns.iter().map(ExactSizeIterator::len).max().unwrap_or(0);
        for _ in 0..length {
            let next = columns.iter_mut().map(|column| column.next().unwrap_or(Value::Null));
            let new = values.iter().cloned().chain(next).collect();
            context.out.push(Row { new: Some(new), ..row.clone() });
        }
        Ok(())
    }

    fn describe(&self) -> String {
        let calls: Vec<&str> = self.calls.iter().map(|call| call.text.as_str()).collect();
        format!("FLAT MAP {}", calls.join(", "))
    }
}
