//! `SUM` and `SUM_LIST`

use super::super::{Aggregate, Fault};
use crate::types::{Decimal, SqlType, Value, rounded_to_fit};

pub(super) const SUM: Aggregate = Aggregate {
    name: "SUM",
    help: "Returns the sum of the non-null values.",
    signatures: &["(N) N"],
    examples: &[("SUM(X)", "1, 2, null", "3")],
    start: zero,
    add: |state, arguments| add(state, &arguments[0], 1),
    undo: Some(|state, arguments| add(state, &arguments[0], -1)),
    merge: |left, right| add(left, &right, 1),
    finish: Value::clone,
};

pub(super) const SUM_LIST: Aggregate = Aggregate {
    name: "SUM_LIST",
    help: "Returns the sum of the non-null elements of the arrays in all rows.",
    signatures: &["(ARRAY<N>) N"],
    examples: &[("SUM_LIST(X)", "ARRAY[1, 2], ARRAY[3]", "6")],
    start: zero,
    add: |state, arguments| add_items(state, &arguments[0], 1),
    undo: Some(|state, arguments| add_items(state, &arguments[0], -1)),
    merge: |left, right| add(left, &right, 1),
    finish: Value::clone,
};

fn zero(sql_type: &SqlType) -> Value {
    match sql_type {
        SqlType::Integer => Value::Integer(0),
        SqlType::Bigint => Value::Bigint(0),
        SqlType::Decimal { scale, .. } => Value::Decimal(Decimal { digits: 0, scale: *scale }),
        SqlType::Numeric => Value::Decimal(0.into()),
        _ => Value::Double(0.0),
    }
}

fn add_items(state: Value, list: &Value, sign: i32) -> Result<Value, Fault> {
    let Value::Array(items) = list else { return Ok(state) };
    items.iter().try_fold(state, |state, item| add(state, item, sign))
}

/// Integers wrap, as in Java.
fn add(state: Value, value: &Value, sign: i32) -> Result<Value, Fault> {
    Ok(match (&state, value) {
        (Value::Integer(sum), Value::Integer(value)) => {
            Value::Integer(sum.wrapping_add(value.wrapping_mul(sign)))
        }
        (Value::Bigint(sum), Value::Bigint(value)) => {
            Value::Bigint(sum.wrapping_add(value.wrapping_mul(i64::from(sign))))
        }
        (Value::Double(sum), Value::Double(value)) => Value::Double(sum + value * f64::from(sign)),
        (Value::Decimal(sum), Value::Decimal(value)) => {
            let signed = Decimal { digits: value.digits * i128::from(sign), ..*value };
            // Values of a type with a scale all have that scale, and so must their sum.
            let total = if sum.scale == signed.scale {
                sum.checked_add(signed)
            } else {
                rounded_to_fit(*sum, signed, Decimal::checked_add)
            };
            Value::Decimal(total.ok_or_else(|| Fault::new("the sum has too many digits"))?)
        }
        _ => state,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tiny_value_leaves_room_for_large_ones() {
        let [tiny, large] =
            ["5.551115123125783e-17", "5000000"].map(|text| Value::Decimal(Decimal::parse(text).unwrap()));
        let Ok(Value::Decimal(sum)) = add(tiny, &large, 1) else { panic!("there is no sum") };
        assert_eq!(sum.whole(), 5_000_000);
    }
}
