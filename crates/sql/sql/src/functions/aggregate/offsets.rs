//! `EARLIEST_BY_OFFSET` and `LATEST_BY_OFFSET`

use super::super::Aggregate;
use super::items;
use crate::types::Value;

/// The most values in a group.
const ITEMS_MAX: usize = 1000;

const SIGNATURES: &[&str] = &["(T) T", "(T, BOOLEAN) T", "(T, INT) ARRAY<T>", "(T, INT, BOOLEAN) ARRAY<T>"];

pub(super) const LATEST_BY_OFFSET: Aggregate = Aggregate {
    name: "LATEST_BY_OFFSET",
    help: "Returns the last value in offset order, or an array of the last n values if you pass a number n. Nulls are ignored \
           unless the last argument is false.",
    signatures: SIGNATURES,
    examples: &[
        ("LATEST_BY_OFFSET(X)", "1, 2, null", "2"),
        ("LATEST_BY_OFFSET(X, false)", "1, 2, null", "null"),
        ("LATEST_BY_OFFSET(X, 2)", "1, 2, 3", "[2,3]"),
    ],
    start: |_| state(Value::Null, Vec::new()),
    add: |before, arguments| {
        let (size, mut kept) = with(before, arguments);
        let beyond = kept.len().saturating_sub(limit(&size));
        kept.drain(..beyond);
        Ok(state(size, kept))
    },
    undo: None,
    merge: |left, right| {
        let (size, kept) = joined(left, right);
        let beyond = kept.len().saturating_sub(limit(&size));
        Ok(state(size, kept[beyond..].to_vec()))
    },
    finish,
};

pub(super) const EARLIEST_BY_OFFSET: Aggregate = Aggregate {
    name: "EARLIEST_BY_OFFSET",
    help: "Returns the first value in offset order, or an array of the first n values if you pass a number n. Nulls are \
           ignored unless the last argument is false.",
    signatures: SIGNATURES,
    examples: &[
        ("EARLIEST_BY_OFFSET(X)", "null, 1, 2", "1"),
        ("EARLIEST_BY_OFFSET(X, false)", "null, 1, 2", "null"),
        ("EARLIEST_BY_OFFSET(X, 2)", "1, 2, 3", "[1,2]"),
    ],
    start: |_| state(Value::Null, Vec::new()),
    add: |before, arguments| {
        let (size, mut kept) = with(before, arguments);
        kept.truncate(limit(&size));
        Ok(state(size, kept))
    },
    undo: None,
    merge: |left, right| {
        let (size, mut kept) = joined(left, right);
        kept.truncate(limit(&size));
        Ok(state(size, kept))
    },
    finish,
};

/// The requested number of values, which is null for a single value, and the values so far.
pub(super) fn state(size: Value, kept: Vec<Value>) -> Value {
    Value::Struct(vec![size, Value::Array(kept)])
}

pub(super) fn parts(state: Value) -> (Value, Vec<Value>) {
    match state {
        Value::Struct(mut parts) if parts.len() == 2 => (parts.swap_remove(0), items(parts.swap_remove(0))),
        _ => (Value::Null, Vec::new()),
    }
}

fn limit(size: &Value) -> usize {
    size.as_whole().map_or(1, |size| usize::try_from(size).unwrap_or(0).min(ITEMS_MAX))
}

/// Adds the value of a row, if it counts, to the values so far.
fn with(state: Value, arguments: &[Value]) -> (Value, Vec<Value>) {
    let (_, mut kept) = parts(state);
    if !arguments[0].is_null() || arguments.last() == Some(&Value::Boolean(false)) && arguments.len() > 1 {
        kept.push(arguments[0].clone());
    }
    let size = arguments.get(1).filter(|size| size.as_whole().is_some());
    (size.cloned().unwrap_or(Value::Null), kept)
}

fn joined(left: Value, right: Value) -> (Value, Vec<Value>) {
    let ((size, mut kept), (other_size, others)) = (parts(left), parts(right));
    kept.extend(others);
    (if size.is_null() { other_size } else { size }, kept)
}

fn finish(state: &Value) -> Value {
    let (size, mut kept) = parts(state.clone());
    match (size, kept.is_empty()) {
        (Value::Null, true) => Value::Null,
        (Value::Null, false) => kept.swap_remove(0),
        _ => Value::Array(kept),
    }
}
