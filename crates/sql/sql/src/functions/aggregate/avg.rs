//! `AVG`

use super::super::{Aggregate, Fault};
use crate::types::Value;

pub(super) const AVG: Aggregate = Aggregate {
    name: "AVG",
    help: "The mean of all values that are not null; 0 if there are none.",
    signatures: &["(DOUBLE) DOUBLE"],
    examples: &[("AVG(X)", "1, 2, null", "1.5")],
    start: |_| state(0.0, 0),
    add: |state, arguments| Ok(step(&state, &arguments[0], 1)),
    undo: Some(|state, arguments| Ok(step(&state, &arguments[0], -1))),
    merge,
    finish: |state| {
        let (sum, count) = parts(state);
        Value::Double(if count == 0 { 0.0 } else { sum / count as f64 })
    },
};

fn state(sum: f64, count: i64) -> Value {
    Value::Struct(vec![Value::Double(sum), Value::Bigint(count)])
}

fn parts(state: &Value) -> (f64, i64) {
    match state {
        Value::Struct(parts) => {
            (parts[0].as_double().unwrap_or_default(), parts[1].as_whole().unwrap_or_default())
        }
        _ => (0.0, 0),
    }
}

fn step(before: &Value, value: &Value, sign: i64) -> Value {
    let (sum, count) = parts(before);
    value.as_double().map_or_else(|| before.clone(), |value| state(sum + value * sign as f64, count + sign))
}

fn merge(left: Value, right: Value) -> Result<Value, Fault> {
    let ((sum, count), (other_sum, other_count)) = (parts(&left), parts(&right));
    Ok(state(sum + other_sum, count + other_count))
}
