//! `COUNT`

use super::super::{Aggregate, Fault};
use crate::types::Value;

pub(super) const COUNT: Aggregate = Aggregate {
    name: "COUNT",
    help: "Returns the number of rows, or the number of rows in which the argument is not null.",
    signatures: &["() BIGINT", "(T) BIGINT"],
    examples: &[("COUNT(X)", "1, 2, null", "2"), ("COUNT(*)", "1, 2, null", "3")],
    start: |_| Value::Bigint(0),
    add: |state, arguments| step(state, arguments, 1),
    undo: Some(|state, arguments| step(state, arguments, -1)),
    merge: |left, right| step(left, &[], right.as_whole().unwrap_or_default()),
    finish: Value::clone,
};

fn step(state: Value, arguments: &[Value], by: i64) -> Result<Value, Fault> {
    let by = if arguments.first().is_some_and(Value::is_null) { 0 } else { by };
    Ok(Value::Bigint(state.as_whole().unwrap_or_default() + by))
}
