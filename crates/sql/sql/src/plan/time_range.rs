//! The times in a pull query: its one `NOW()`, and the range to which its `WHERE` limits `ROWTIME`.

use super::Source;
use crate::expressions::{Cells, Scope, compile};
use crate::parser::ast::Query;
use crate::parser::expression::{Expr, ExprKind, Operator};
use crate::parser::{Result, StatementError};
use crate::types::{Value, parse_timestamp};

/// The query with this time in place of the clock, so that all rows and servers see the same.
pub fn at_time(query: &Query, now: i64) -> Query {
    let mut query = query.clone();
    for expression in query.expressions_mut() {
        *expression = expression.replaced(&mut |part| {
            let ExprKind::Call { name, arguments } = &part.kind else { return None };
            if !arguments.is_empty() || !["NOW", "UNIX_TIMESTAMP"].contains(&name.as_str()) {
                return None;
            }
            let call = |name: &str, argument| {
                Expr::new(ExprKind::Call { name: name.to_owned(), arguments: vec![argument] }, part.at())
            };
            let time = call("FROM_UNIXTIME", Expr::new(ExprKind::Integer(now), part.at()));
            Some(if name == "NOW" { time } else { call(name, time) })
        });
    }
    query
}

/// The first and the last time that a row of the result may have, in milliseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TimeRange {
    pub first: Option<i64>,
    pub last: Option<i64>,
}

impl TimeRange {
    /// Finds the comparisons of `ROWTIME` with constants among the conditions that `AND` joins.
    pub fn of(query: &Query) -> Result<Self> {
        let mut range = Self::default();
        for part in query.filter.iter().flat_map(Expr::conjuncts) {
            match &part.kind {
                ExprKind::Binary(operator, left, right) if is_row_time(left) => {
                    range.limit(*operator, right)?
                }
                ExprKind::Binary(operator, left, right) if is_row_time(right) => {
                    range.limit(mirrored(*operator), left)?
                }
                ExprKind::Between { of, low, high, negated: false } if is_row_time(of) => {
                    range.limit(Operator::GreaterOrEqual, low)?;
                    range.limit(Operator::LessOrEqual, high)?;
                }
                _ => {}
            }
        }
        Ok(range)
    }

    /// The timestamp before which no record of a stream has to be read. The index of a topic does not know times in columns.
    pub fn seek_time(&self, stream: &Source) -> Option<i64> {
        self.first.filter(|time| *time > 0 && stream.row_time.is_none())
    }

    fn limit(&mut self, operator: Operator, bound: &Expr) -> Result<()> {
        let Some(time) = constant_time(bound)? else { return Ok(()) };
        let (first, last) = match operator {
            Operator::Greater => (Some(time.saturating_add(1)), None),
            Operator::GreaterOrEqual | Operator::Equal => (Some(time), None),
            Operator::Less => (None, Some(time.saturating_sub(1))),
            Operator::LessOrEqual => (None, Some(time)),
            _ => (None, None),
        };
        self.first = self.first.max(first);
        self.last = self.last.into_iter().chain(last).min();
        Ok(())
    }
}

const fn mirrored(operator: Operator) -> Operator {
    match operator {
        Operator::Less => Operator::Greater,
        Operator::LessOrEqual => Operator::GreaterOrEqual,
        Operator::Greater => Operator::Less,
        Operator::GreaterOrEqual => Operator::LessOrEqual,
        other => other,
    }
}

/// Whether it is `ROWTIME`, as a number or as a timestamp.
fn is_row_time(expression: &Expr) -> bool {
    match &expression.kind {
        ExprKind::Column { name, .. } => name == "ROWTIME",
        ExprKind::Call { name, arguments } => {
            name == "FROM_UNIXTIME" && arguments.first().is_some_and(is_row_time)
        }
        _ => false,
    }
}

/// The time of an expression that is the same for all rows. A text that is no time would make the result empty, so it is refused.
pub(super) fn constant_time(expression: &Expr) -> Result<Option<i64>> {
    let compiled =
        compile(expression, &Scope::default()).ok().filter(|_| !expression.calls(|name| name == "RANDOM"));
    let Some(compiled) = compiled else { return Ok(None) };
    let refused = |why: String| StatementError::new(expression.at(), why);
    Ok(match compiled.eval(&Cells::EMPTY).map_err(|fault| refused(fault.to_string()))? {
        Value::Timestamp(time) => Some(time),
        Value::Date(days) => Some(i64::from(days) * 86_400_000),
        Value::Text(text) => Some(parse_timestamp(&text).ok_or_else(|| {
            refused(format!("'{text}' is not a time such as '2026-12-22' or '2026-12-22 10:30:00+01:00'"))
        })?),
        other => other.as_whole(),
    })
}
