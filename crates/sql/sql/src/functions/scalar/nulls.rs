//! Functions about null.

use super::super::{Call, Function};
use crate::types::Value;

pub(super) const ALL: &[Function] = &[
    Function {
        name: "COALESCE",
        help: "Returns the first argument that is not null.",
        signatures: &["(T, T...) T"],
        examples: &[("COALESCE(null, 'a', 'b')", "\"a\""), ("COALESCE(null, 1)", "1")],
        call: Call::Lenient(|values| {
            Ok(values.iter().find(|value| !value.is_null()).cloned().unwrap_or(Value::Null))
        }),
    },
    Function {
        name: "IFNULL",
        help: "Returns the first argument, or the second argument if the first is null.",
        signatures: &["(T, T) T"],
        examples: &[("IFNULL(null, 'b')", "\"b\""), ("IFNULL('a', 'b')", "\"a\"")],
        call: Call::Lenient(|values| Ok(if values[0].is_null() { &values[1] } else { &values[0] }.clone())),
    },
    Function {
        name: "NULLIF",
        help: "Returns null if the two arguments are equal, and otherwise the first argument.",
        signatures: &["(T, T) T"],
        examples: &[("NULLIF('a', 'a')", "null"), ("NULLIF('a', 'b')", "\"a\"")],
        call: Call::Lenient(|values| {
            Ok(if values[0].equals(&values[1]) { Value::Null } else { values[0].clone() })
        }),
    },
    Function {
        name: "AS_VALUE",
        help: "Copies a key column into the record value.",
        signatures: &["(T) T"],
        examples: &[("AS_VALUE('a')", "\"a\"")],
        call: Call::Lenient(|values| Ok(values[0].clone())),
    },
];
