//! Functions. Each is declared once, with its signatures, help and tested examples.

mod aggregate;
mod page;
mod scalar;
mod signatures;
mod table;
#[cfg(test)]
mod tests;

use crate::types::{SqlType, Value};

pub(crate) use self::page::page;
pub use self::scalar::numbers_of;
pub(crate) use self::scalar::{
    DISTANCE, TimeField, UNITS, metric_of, milliseconds_of, system_zone, vector_type,
};
pub(crate) use self::signatures::{Match, common_type, find};

/// Why an expression has no value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Fault(pub(crate) String);

impl Fault {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self(message.into())
    }
}

/// A scalar function.
#[derive(Debug)]
pub struct Function {
    /// In upper case.
    pub name: &'static str,
    pub help: &'static str,
    /// Types of the parameters and the result: `(VARCHAR, INT) VARCHAR`. `T` is any type, `N` any numeric type, `D` any `DECIMAL`, and
    /// `WHOLE` the same with scale 0.
    pub signatures: &'static [&'static str],
    /// Expressions with their values as JSON.
    pub examples: &'static [(&'static str, &'static str)],
    pub(crate) call: Call,
}

/// The implementation of a function.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Call {
    /// Only called without nulls; the result is null if an argument is.
    Strict(fn(&[Value]) -> Result<Value, Fault>),
    /// Also called with nulls.
    Lenient(fn(&[Value]) -> Result<Value, Fault>),
    /// Also called with nulls, and with the types of the arguments.
    Typed(fn(&[Value], &[SqlType]) -> Result<Value, Fault>),
}

/// Computes the next state of an aggregate from the last one and the arguments in a row.
pub(crate) type Step = fn(Value, &[Value]) -> Result<Value, Fault>;

/// An aggregate function. Its state is a value, so that it can be stored.
#[derive(Debug)]
pub struct Aggregate {
    /// In upper case.
    pub name: &'static str,
    pub help: &'static str,
    pub signatures: &'static [&'static str],
    /// Calls over `X`, the values of `X` in some rows, and the result as JSON. For more columns, rows are structs.
    pub examples: &'static [(&'static str, &'static str, &'static str)],
    /// The initial state, given the type of the result.
    pub(crate) start: fn(&SqlType) -> Value,
    /// Adds a row.
    pub add: Step,
    /// Removes a row that was added. Only functions with this can be used on tables.
    pub(crate) undo: Option<Step>,
    /// Merges two states, the earlier one first, when sessions are merged.
    pub(crate) merge: fn(Value, Value) -> Result<Value, Fault>,
    /// The result of a state.
    pub(crate) finish: fn(&Value) -> Value,
}

/// A table function: it returns several rows for one.
#[derive(Debug)]
pub struct TableFunction {
    /// In upper case.
    pub name: &'static str,
    pub help: &'static str,
    pub signatures: &'static [&'static str],
    /// Calls with the values of all rows as a JSON array.
    pub examples: &'static [(&'static str, &'static str)],
    /// The value of each row.
    pub(crate) rows: fn(&[Value]) -> Result<Vec<Value>, Fault>,
}

/// The function of this name.
pub fn function(name: &str) -> Option<&'static Function> {
    functions().find(|function| function.name == name)
}

/// The aggregate of this name.
pub fn aggregate(name: &str) -> Option<&'static Aggregate> {
    aggregates().find(|aggregate| aggregate.name == name)
}

/// The table function of this name.
pub fn table_function(name: &str) -> Option<&'static TableFunction> {
    table_functions().find(|function| function.name == name)
}

pub fn functions() -> impl Iterator<Item = &'static Function> {
    scalar::ALL.iter().copied().flatten()
}

pub fn aggregates() -> impl Iterator<Item = &'static Aggregate> {
    aggregate::ALL.iter().copied()
}

pub fn table_functions() -> impl Iterator<Item = &'static TableFunction> {
    table::ALL.iter().copied()
}
