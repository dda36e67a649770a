//! `MIN` and `MAX`

use std::cmp::Ordering;

use super::super::{Aggregate, Fault};
use crate::types::{Value, meaning, ranked};

pub(super) const MIN: Aggregate = Aggregate {
    name: "MIN",
    help: "Returns the smallest non-null value.",
    signatures: &["(T) T"],
    examples: &[("MIN(X)", "2, 1, null", "1")],
    start: |_| Value::Null,
    add: |state, arguments| keep(state, &arguments[0], Ordering::Less),
    undo: None,
    merge: |left, right| keep(left, &right, Ordering::Less),
    finish: Value::clone,
};

pub(super) const MAX: Aggregate = Aggregate {
    name: "MAX",
    help: "Returns the largest non-null value.",
    signatures: &["(T) T"],
    examples: &[("MAX(X)", "2, 1, null", "2")],
    start: |_| Value::Null,
    add: |state, arguments| keep(state, &arguments[0], Ordering::Greater),
    undo: None,
    merge: |left, right| keep(left, &right, Ordering::Greater),
    finish: Value::clone,
};

pub(super) const MIN_BY_VALUE: Aggregate = Aggregate {
    add: |state, arguments| keep_by_value(state, &arguments[0], Ordering::Less),
    merge: |left, right| keep_by_value(left, &right, Ordering::Less),
    ..MIN
};

pub(super) const MAX_BY_VALUE: Aggregate = Aggregate {
    add: |state, arguments| keep_by_value(state, &arguments[0], Ordering::Greater),
    merge: |left, right| keep_by_value(left, &right, Ordering::Greater),
    ..MAX
};

/// A time or number wins against a text such as `n/a`. Between equal ones the text decides, so that the order of the rows does not.
fn keep_by_value(state: Value, value: &Value, better: Ordering) -> Result<Value, Fault> {
    match (meaning(value), meaning(&state)) {
        (None, None) => keep(state, value, better),
        (Some(_), Some(_)) if ranked(value).compare(&ranked(&state)) != Some(better) => Ok(state),
        (Some(_), _) => Ok(value.clone()),
        (None, Some(_)) => Ok(state),
    }
}

fn keep(state: Value, value: &Value, better: Ordering) -> Result<Value, Fault> {
    let is_better = state.is_null() || value.compare(&state) == Some(better);
    Ok(if !value.is_null() && is_better { value.clone() } else { state })
}
