//! `ATTR`

use super::super::Aggregate;
use super::counts::{counted, counts, merge};
use crate::types::Value;

pub(super) const ATTR: Aggregate = Aggregate {
    name: "ATTR",
    help: "Returns the value if it is the same in all rows of the group, and null otherwise.",
    signatures: &["(T) T"],
    examples: &[("ATTR(X)", "'a', 'a'", "\"a\""), ("ATTR(X)", "'a', 'b'", "null")],
    start: |_| Value::Map(Vec::new()),
    add: |state, arguments| Ok(counted(state, &arguments[0], 1)),
    undo: Some(|state, arguments| Ok(counted(state, &arguments[0], -1))),
    merge,
    finish: |state| match counts(state) {
        [(value, _)] => value.clone(),
        _ => Value::Null,
    },
};
