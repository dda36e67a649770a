//! `STDDEV_SAMPLE` and `STDDEV_SAMP`, by the algorithm of Youngs and Cramer, which loses no digits to large sums.

use super::super::{Aggregate, Fault};
use crate::types::Value;

pub(super) const STDDEV_SAMPLE: Aggregate = Aggregate {
    name: "STDDEV_SAMPLE",
    help: "Returns the sample standard deviation of the non-null values.",
    signatures: &["(DOUBLE) DOUBLE"],
    examples: &[("STDDEV_SAMPLE(X)", "1, 3, 5", "2.0")],
    start: |_| state(0.0, 0.0, 0.0),
    add,
    undo: Some(undo),
    merge,
    finish: |state| Value::Double(variance(state).sqrt()),
};

pub(super) const STDDEV_SAMP: Aggregate = Aggregate {
    name: "STDDEV_SAMP",
    help: "Returns the sample variance, despite its name, as in ksqlDB. For the standard deviation, use STDDEV_SAMPLE.",
    signatures: &["(DOUBLE) DOUBLE"],
    examples: &[("STDDEV_SAMP(X)", "1, 3, 5", "4.0")],
    start: |_| state(0.0, 0.0, 0.0),
    add,
    undo: Some(undo),
    merge,
    finish: |state| Value::Double(variance(state)),
};

/// The number of values, their sum, and the sum of the squares of their distances from the mean.
fn parts(state: &Value) -> [f64; 3] {
    let Value::Struct(parts) = state else { return [0.0; 3] };
    std::array::from_fn(|index| parts.get(index).and_then(Value::as_double).unwrap_or_default())
}

fn state(count: f64, sum: f64, squares: f64) -> Value {
    Value::Struct([count, sum, squares].map(Value::Double).into())
}

fn variance(state: &Value) -> f64 {
    let [count, _, squares] = parts(state);
    if count < 2.0 { 0.0 } else { squares / (count - 1.0) }
}

/// What a value adds to the sum of squares.
fn share(others: f64, sum: f64, value: f64) -> f64 {
    // From the sum with the value, as Youngs and Cramer have it. Another order changes the last digit.
    let distance = (others + 1.0) * value - (sum + value);
    if others > 0.0 { distance * distance / (others * (others + 1.0)) } else { 0.0 }
}

fn add(before: Value, arguments: &[Value]) -> Result<Value, Fault> {
    let Some(value) = arguments[0].as_double() else { return Ok(before) };
    let [count, sum, squares] = parts(&before);
    Ok(state(count + 1.0, sum + value, squares + share(count, sum, value)))
}

fn undo(before: Value, arguments: &[Value]) -> Result<Value, Fault> {
    let Some(value) = arguments[0].as_double() else { return Ok(before) };
    let [count, sum, squares] = parts(&before);
    let (count, sum) = (count - 1.0, sum - value);
    Ok(state(count, sum, squares - share(count, sum, value)))
}

fn merge(left: Value, right: Value) -> Result<Value, Fault> {
    let [[count, sum, squares], [other_count, other_sum, other_squares]] = [parts(&left), parts(&right)];
    let all = count + other_count;
    let distance = if count * other_count > 0.0 { sum / count - other_sum / other_count } else { 0.0 };
    let between = if all > 0.0 { count * other_count * distance * distance / all } else { 0.0 };
    Ok(state(all, sum + other_sum, squares + other_squares + between))
}
