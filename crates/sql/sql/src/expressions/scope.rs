//! The columns that an expression may use, and their values in a row.

use std::cell::Cell;

use crate::formats::{Column, Spelling};
use crate::parser::{Result, StatementError};
use crate::types::{SqlType, Value};

/// The position of a column's value in a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Slot {
    Key(usize),
    Value(usize),
    RowTime,
    RowPartition,
    RowOffset,
    WindowStart,
    WindowEnd,
    /// A parameter of a lambda.
    Local(usize),
}

/// A column that an expression may use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ScopeColumn {
    /// The alias of its source.
    pub(crate) source: Option<String>,
    pub(crate) name: String,
    pub(crate) sql_type: SqlType,
    /// Tells which of its texts compare by their values.
    pub(crate) spelling: Spelling,
    pub(crate) slot: Slot,
}

/// All columns that an expression may use.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Scope {
    pub(crate) columns: Vec<ScopeColumn>,
}

/// The pseudo columns of every row.
pub(crate) const PSEUDO_COLUMNS: [(&str, SqlType, Slot); 3] = [
    ("ROWTIME", SqlType::Bigint, Slot::RowTime),
    ("ROWPARTITION", SqlType::Integer, Slot::RowPartition),
    ("ROWOFFSET", SqlType::Bigint, Slot::RowOffset),
];

/// The pseudo columns of rows with a window.
pub(crate) const WINDOW_COLUMNS: [(&str, SqlType, Slot); 2] =
    [("WINDOWSTART", SqlType::Bigint, Slot::WindowStart), ("WINDOWEND", SqlType::Bigint, Slot::WindowEnd)];

/// Whether a pseudo column has this name.
pub fn is_pseudo_column(name: &str) -> bool {
    PSEUDO_COLUMNS.iter().chain(&WINDOW_COLUMNS).any(|(other, ..)| *other == name)
}

impl Scope {
    /// The columns of a source with this alias.
    pub(crate) fn of(alias: &str, key: &[Column], value: &[Column], has_window: bool) -> Self {
        let mut scope = Self::default();
        let mut add = |name: &str, sql_type: &SqlType, slot| {
            let (source, name) = (Some(alias.to_owned()), name.to_owned());
            scope.columns.push(ScopeColumn {
                source,
                name,
                sql_type: sql_type.clone(),
                spelling: Spelling::default(),
                slot,
            });
        };
        key.iter()
            .enumerate()
            .for_each(|(index, column)| add(&column.name, &column.sql_type, Slot::Key(index)));
        value
            .iter()
            .enumerate()
            .for_each(|(index, column)| add(&column.name, &column.sql_type, Slot::Value(index)));
        PSEUDO_COLUMNS.iter().for_each(|(name, sql_type, slot)| add(name, sql_type, *slot));
        if has_window {
            WINDOW_COLUMNS.iter().for_each(|(name, sql_type, slot)| add(name, sql_type, *slot));
        }
        scope
    }

    /// The column of this name; an error if there is none, or more than one.
    pub(crate) fn column(&self, source: Option<&str>, name: &str, at: usize) -> Result<&ScopeColumn> {
        // Parameters of lambdas hide columns, inner ones hide outer ones.
        let is_local = |column: &&ScopeColumn| column.name == name && matches!(column.slot, Slot::Local(_));
        if let (None, Some(local)) = (source, self.columns.iter().rev().find(is_local)) {
            return Ok(local);
        }
        let is_match = |column: &&ScopeColumn| {
            column.name == name && source.is_none_or(|source| column.source.as_deref() == Some(source))
        };
        let mut found = self.columns.iter().filter(is_match);
        let Some(column) = found.next() else { return Err(self.unknown(source, name, at)) };
        match found.next() {
            Some(other) if other.source != column.source => {
                let sources = [column, other].map(|column| column.source.as_deref().unwrap_or_default());
                let message =
                    format!("column {name} is ambiguous: {}.{name} or {}.{name}?", sources[0], sources[1]);
                Err(StatementError::new(at, message))
            }
            _ => Ok(column),
        }
    }

    fn unknown(&self, source: Option<&str>, name: &str, at: usize) -> StatementError {
        let is_source =
            |source: &str| self.columns.iter().any(|column| column.source.as_deref() == Some(source));
        let message = match source {
            Some(source) if !is_source(source) => {
                format!("'{source}' is not a source or alias of this query")
            }
            _ if WINDOW_COLUMNS.iter().any(|(window, ..)| *window == name) => format!(
                "column {name} cannot be resolved: it is available only in a windowed source or in the result of a WINDOW, and not in the WHERE clause or aggregate functions of that WINDOW query"
            ),
            Some(source) => format!("column {source}.{name} cannot be resolved: there is no such column"),
            None => format!("column {name} cannot be resolved: there is no such column"),
        };
        StatementError::new(at, message)
    }
}

/// The values of a row, for expressions.
#[derive(Debug, Clone, Copy)]
pub struct Cells<'a> {
    pub key: &'a [Value],
    pub value: &'a [Value],
    pub window: Option<(i64, i64)>,
    pub time: i64,
    pub partition: i32,
    pub offset: i64,
    pub locals: &'a [Value],
    /// The bytes of the values that are computed for the row and still in use; `None` outside of an evaluation.
    pub held: Option<&'a Cell<usize>>,
}

impl Cells<'_> {
    /// A row without columns, for expressions that need none.
    pub const EMPTY: Cells<'static> = Cells {
        key: &[],
        value: &[],
        window: None,
        time: 0,
        partition: 0,
        offset: 0,
        locals: &[],
        held: None,
    };

    /// The value of a column. A null key has no values: all its columns are null.
    pub(crate) fn get(&self, slot: Slot) -> Value {
        let window = |bound: fn((i64, i64)) -> i64| {
            self.window.map_or(Value::Null, |window| Value::Bigint(bound(window)))
        };
        match slot {
            Slot::Key(index) => self.key.get(index).cloned().unwrap_or(Value::Null),
            Slot::Value(index) => self.value.get(index).cloned().unwrap_or(Value::Null),
            Slot::Local(index) => self.locals.get(index).cloned().unwrap_or(Value::Null),
            Slot::RowTime => Value::Bigint(self.time),
            Slot::RowPartition => Value::Integer(self.partition),
            Slot::RowOffset => Value::Bigint(self.offset),
            Slot::WindowStart => window(|(start, _)| start),
            Slot::WindowEnd => window(|(_, end)| end),
        }
    }
}
