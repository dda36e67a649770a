//! `EXPLODE`

use super::super::TableFunction;
use crate::types::Value;

pub(super) const EXPLODE: TableFunction = TableFunction {
    name: "EXPLODE",
    help: "Returns one row for each element of an array.",
    signatures: &["(ARRAY<T>) T"],
    examples: &[("EXPLODE(ARRAY['a', 'b'])", r#"["a","b"]"#)],
    rows: |arguments| Ok(if let Value::Array(items) = &arguments[0] { items.clone() } else { Vec::new() }),
};
