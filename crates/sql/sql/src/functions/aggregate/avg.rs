//! `AVG`

use super::super::{Aggregate, Fault};
use crate::types::{Decimal, Value, rounded_to_fit};

const ZERO: Value = Value::Double(0.0);

pub(super) const AVG: Aggregate = Aggregate {
    name: "AVG",
    help: "Returns the average of the non-null values, or 0 if there are none.",
    signatures: &["(DOUBLE) DOUBLE", "(DECIMAL) DOUBLE"],
    examples: &[("AVG(X)", "1, 2, null", "1.5"), ("AVG(X::DECIMAL)", "20, 19.99", "19.995")],
    start: |_| state(ZERO, 0),
    add: |state, arguments| Ok(step(&state, &arguments[0], 1)),
    undo: Some(|state, arguments| Ok(step(&state, &arguments[0], -1))),
    merge,
    finish: |state| {
        let (sum, count) = parts(state);
        Value::Double(if count == 0 { 0.0 } else { mean(&sum, count) })
    },
};

fn state(sum: Value, count: i64) -> Value {
    Value::Struct(vec![sum, Value::Bigint(count)])
}

fn parts(state: &Value) -> (Value, i64) {
    match state {
        Value::Struct(parts) => (parts[0].clone(), parts[1].as_whole().unwrap_or_default()),
        _ => (ZERO, 0),
    }
}

fn mean(sum: &Value, count: i64) -> f64 {
    match sum {
        // One division of whole numbers rounds only once.
        Value::Decimal(sum) => sum.digits as f64 / (10_u128.saturating_pow(sum.scale) as f64 * count as f64),
        _ => sum.as_double().unwrap_or_default() / count as f64,
    }
}

/// A sum of decimals is a decimal. It goes on as a double if it is too large, or was stored as one.
fn total(left: &Value, right: &Value) -> Value {
    let exact = match (left, right) {
        (Value::Decimal(left), Value::Decimal(right)) => rounded_to_fit(*left, *right, Decimal::checked_add),
        (Value::Decimal(sum), Value::Double(0.0)) | (Value::Double(0.0), Value::Decimal(sum)) => Some(*sum),
        _ => None,
    };
    let double = |value: &Value| value.as_double().unwrap_or_default();
    exact.map_or_else(|| Value::Double(double(left) + double(right)), Value::Decimal)
}

fn step(before: &Value, value: &Value, sign: i64) -> Value {
    let signed = match value {
        Value::Decimal(value) => {
            Some(Value::Decimal(Decimal { digits: value.digits * i128::from(sign), ..*value }))
        }
        _ => value.as_double().map(|value| Value::Double(value * sign as f64)),
    };
    let (sum, count) = parts(before);
    signed.map_or_else(|| before.clone(), |signed| state(total(&sum, &signed), count + sign))
}

fn merge(left: Value, right: Value) -> Result<Value, Fault> {
    let ((sum, count), (other_sum, other_count)) = (parts(&left), parts(&right));
    Ok(state(total(&sum, &other_sum), count + other_count))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_double_takes_decimals() {
        let after = step(&state(Value::Double(20.0), 1), &Value::Decimal(5.into()), 1);
        assert_eq!((AVG.finish)(&after), Value::Double(12.5));
    }
}
