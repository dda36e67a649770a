//! `MIN` and `MAX`

use std::cmp::Ordering;

use super::super::{Aggregate, Fault};
use crate::types::{Value, sortable_time};

pub(super) const MIN: Aggregate = Aggregate {
    name: "MIN",
    help: "The smallest value that is not null.",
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
    help: "The largest value that is not null.",
    signatures: &["(T) T"],
    examples: &[("MAX(X)", "2, 1, null", "2")],
    start: |_| Value::Null,
    add: |state, arguments| keep(state, &arguments[0], Ordering::Greater),
    undo: None,
    merge: |left, right| keep(left, &right, Ordering::Greater),
    finish: Value::clone,
};

pub(super) const MIN_OF_TIMES: Aggregate = Aggregate {
    add: |state, arguments| keep_time(state, &arguments[0], Ordering::Less),
    merge: |left, right| keep_time(left, &right, Ordering::Less),
    ..MIN
};

pub(super) const MAX_OF_TIMES: Aggregate = Aggregate {
    add: |state, arguments| keep_time(state, &arguments[0], Ordering::Greater),
    merge: |left, right| keep_time(left, &right, Ordering::Greater),
    ..MAX
};

/// Between two texts of the same time the text decides, so that the order of the rows does not.
fn keep_time(state: Value, value: &Value, better: Ordering) -> Result<Value, Fault> {
    match sortable_time(value).compare(&sortable_time(&state)) {
        Some(order) if order.is_ne() => Ok(if order == better { value.clone() } else { state }),
        _ => keep(state, value, better),
    }
}

fn keep(state: Value, value: &Value, better: Ordering) -> Result<Value, Fault> {
    let is_better = state.is_null() || value.compare(&state) == Some(better);
    Ok(if !value.is_null() && is_better { value.clone() } else { state })
}
