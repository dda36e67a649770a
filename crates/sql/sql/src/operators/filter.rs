//! `WHERE` and `HAVING`.

use super::{Context, Failure, Operator, Row};
use crate::expressions::Compiled;
use crate::types::Value;

/// Passes on the rows for which a condition is true.
#[derive(Debug)]
pub(crate) struct Filter {
    pub(crate) condition: Compiled,
    /// In a table, a row whose condition is no longer true leaves a tombstone.
    pub(crate) is_table: bool,
    /// The condition in SQL.
    pub(crate) text: String,
}

impl Filter {
    fn holds(&self, context: &mut Context<'_>, row: &Row, values: &[Value]) -> bool {
        self.condition.holds(&row.cells(values)).unwrap_or_else(|fault| {
            context.problem(format!("the condition {} fails: {fault}", self.text));
            false
        })
    }
}

impl Operator for Filter {
    fn on_row(&self, context: &mut Context<'_>, _: usize, mut row: Row) -> Result<(), Failure> {
        let keeps_new = row.new.as_ref().is_some_and(|values| self.holds(context, &row, values));
        if !self.is_table {
            if keeps_new {
                context.out.push(row);
            }
            return Ok(());
        }
        let kept_old = row.old.as_ref().is_some_and(|values| self.holds(context, &row, values));
        row.new = row.new.filter(|_| keeps_new);
        row.old = row.old.filter(|_| kept_old);
        if keeps_new || kept_old {
            context.out.push(row);
        }
        Ok(())
    }

    fn uses_old(&self) -> bool {
        self.is_table
    }

    fn is_stateless(&self) -> bool {
        true
    }

    fn describe(&self) -> String {
        format!("FILTER {}", self.text)
    }
}
