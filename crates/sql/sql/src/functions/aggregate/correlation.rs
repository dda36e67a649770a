//! `CORRELATION`

use super::super::{Aggregate, Fault};
use crate::types::Value;

pub(super) const CORRELATION: Aggregate = Aggregate {
    name: "CORRELATION",
    help: "Returns the Pearson correlation coefficient of two columns. Rows in which either column is null are ignored.",
    signatures: &["(DOUBLE, DOUBLE) DOUBLE"],
    examples: &[(
        "CORRELATION(X, Y)",
        "STRUCT(X := 1, Y := 2), STRUCT(X := 2, Y := 4), STRUCT(X := 3, Y := 6)",
        "1.0",
    )],
    start: |_| state([0.0; 6]),
    add: |state, arguments| Ok(step(state, arguments, 1.0)),
    undo: Some(|state, arguments| Ok(step(state, arguments, -1.0))),
    merge,
    finish: |state| {
        let [count, x, y, xx, yy, xy] = sums(state);
        let spread = (count * xx - x * x) * (count * yy - y * y);
        Value::Double((count * xy - x * y) / spread.sqrt())
    },
};

/// The number of rows and the sums of x, y, x², y² and xy.
fn sums(state: &Value) -> [f64; 6] {
    let Value::Struct(parts) = state else { return [0.0; 6] };
    std::array::from_fn(|index| parts.get(index).and_then(Value::as_double).unwrap_or_default())
}

fn state(sums: [f64; 6]) -> Value {
    Value::Struct(sums.map(Value::Double).into())
}

fn step(before: Value, arguments: &[Value], sign: f64) -> Value {
    let (Some(x), Some(y)) = (arguments[0].as_double(), arguments[1].as_double()) else { return before };
    let (sums, row) = (sums(&before), [1.0, x, y, x * x, y * y, x * y]);
    state(std::array::from_fn(|index| sums[index] + sign * row[index]))
}

fn merge(left: Value, right: Value) -> Result<Value, Fault> {
    let (left, right) = (sums(&left), sums(&right));
    Ok(state(std::array::from_fn(|index| left[index] + right[index])))
}
