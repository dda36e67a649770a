//! `GREATEST` and `LEAST`

use std::cmp::Ordering;

use super::super::{Call, Fault, Function};
use crate::types::Value;

fn extreme(values: &[Value], better: Ordering) -> Result<Value, Fault> {
    let known = values.iter().filter(|value| !value.is_null());
    let best = known.reduce(|best, value| if value.compare(best) == Some(better) { value } else { best });
    Ok(best.cloned().unwrap_or(Value::Null))
}

pub(super) const ALL: &[Function] = &[
    Function {
        name: "GREATEST",
        help: "Returns the largest argument that is not null.",
        signatures: &["(T, T...) T"],
        examples: &[("GREATEST(1, null, 3, 2)", "3"), ("GREATEST('a', 'c', 'b')", "\"c\"")],
        call: Call::Lenient(|values| extreme(values, Ordering::Greater)),
    },
    Function {
        name: "LEAST",
        help: "Returns the smallest argument that is not null.",
        signatures: &["(T, T...) T"],
        examples: &[("LEAST(2, null, 1, 3)", "1")],
        call: Call::Lenient(|values| extreme(values, Ordering::Less)),
    },
];
