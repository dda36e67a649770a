//! Functions about null.

use super::super::{Call, Function};
use crate::types::Value;

pub(super) const ALL: &[Function] = &[
    Function {
        name: "COALESCE",
        help: "The first argument that is not null.",
        signatures: &["(T, T...) T"],
        examples: &[("COALESCE(null, 'a', 'b')", "\"a\""), ("COALESCE(null, 1)", "1")],
        call: Call::Lenient(|values| {
            Ok(values.iter().find(|value| !value.is_null()).cloned().unwrap_or(Value::Null))
        }),
    },
    Function {
        name: "IFNULL",
        help: "The first argument, or the second if that is null.",
        signatures: &["(T, T) T"],
        examples: &[("IFNULL(null, 'b')", "\"b\""), ("IFNULL('a', 'b')", "\"a\"")],
        call: Call::Lenient(|values| Ok(if values[0].is_null() { &values[1] } else { &values[0] }.clone())),
    },
    Function {
        name: "NULLIF",
        help: "Null if both arguments are equal, otherwise the first.",
        signatures: &["(T, T) T"],
        examples: &[("NULLIF('a', 'a')", "null"), ("NULLIF('a', 'b')", "\"a\"")],
        call: Call::Lenient(|values| {
            Ok(if values[0].equals(&values[1]) { Value::Null } else { values[0].clone() })
        }),
    },
    Function {
        name: "AS_VALUE",
        help: "A copy of a key column, for the record's value.",
        signatures: &["(T) T"],
        examples: &[("AS_VALUE('a')", "\"a\"")],
        call: Call::Lenient(|values| Ok(values[0].clone())),
    },
];
