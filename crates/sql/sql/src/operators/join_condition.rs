//! The conditions of `ON` besides the key by which rows are joined.

use std::ops::Range;

use super::{Context, Failure, Operator, Row};
use crate::expressions::Compiled;
use crate::types::Value;

/// Follows a join in which a row has at most one match. If the condition is not true, it has none.
#[derive(Debug)]
pub(crate) struct JoinCondition {
    pub(crate) condition: Compiled,
    /// In an outer join, the columns that are null in a row without a match.
    pub(crate) optional_columns: Option<Range<usize>>,
    /// In a table, a row that loses its match leaves a tombstone.
    pub(crate) is_table: bool,
    /// The condition in SQL.
    pub(crate) text: String,
}

impl JoinCondition {
    /// Whether the joined values are a match.
    pub(super) fn holds(&self, context: &mut Context<'_>, row: &Row, values: &[Value]) -> bool {
        self.condition.holds(&row.cells(values)).unwrap_or_else(|fault| {
            context.problem(format!("the condition {} fails: {fault}", self.text));
            false
        })
    }

    fn checked(&self, context: &mut Context<'_>, row: &Row, mut values: Vec<Value>) -> Option<Vec<Value>> {
        let is_unmatched =
            self.optional_columns.clone().is_some_and(|columns| values[columns].iter().all(Value::is_null));
        if !is_unmatched && !self.holds(context, row, &values) {
            values[self.optional_columns.clone()?].fill(Value::Null);
        }
        Some(values)
    }
}

impl Operator for JoinCondition {
    fn on_row(&self, context: &mut Context<'_>, _: usize, mut row: Row) -> Result<(), Failure> {
        let old = row.old.take().and_then(|values| self.checked(context, &row, values));
        let new = row.new.take().and_then(|values| self.checked(context, &row, values));
        if new.is_some() || self.is_table {
            context.out.push(Row { old, new, ..row });
        }
        Ok(())
    }

    fn follows_keys(&self) -> bool {
        false
    }

    fn is_row_wise(&self) -> bool {
        true
    }

    fn describe(&self) -> String {
        format!("MATCH {}", self.text)
    }
}
