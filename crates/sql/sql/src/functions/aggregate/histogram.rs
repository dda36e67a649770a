//! `HISTOGRAM`

use super::super::Aggregate;
use super::counts::{counted, merge};
use crate::types::Value;

pub(super) const HISTOGRAM: Aggregate = Aggregate {
    name: "HISTOGRAM",
    help: "Returns a map from each distinct string to the number of rows that contain it, for at most 1000 distinct strings.",
    signatures: &["(VARCHAR) MAP<VARCHAR, BIGINT>"],
    examples: &[("HISTOGRAM(X)", "'a', 'b', 'a'", r#"{"a":2,"b":1}"#)],
    start: |_| Value::Map(Vec::new()),
    add: |state, arguments| Ok(step(state, &arguments[0], 1)),
    undo: Some(|state, arguments| Ok(step(state, &arguments[0], -1))),
    merge,
    finish: Value::clone,
};

fn step(state: Value, value: &Value, by: i64) -> Value {
    if value.is_null() { state } else { counted(state, value, by) }
}
