//! The state of `ATTR` and `HISTOGRAM`: values with the number of their rows.

use super::super::Fault;
use crate::types::Value;

/// The most values in a group, as in ksqlDB.
const VALUES_MAX: usize = 1000;

/// Values with their counts.
pub(super) fn counts(state: &Value) -> &[(Value, Value)] {
    if let Value::Map(entries) = state { entries } else { &[] }
}

/// Adds `by` to the count of a value. New values beyond the limit are not counted.
pub(super) fn counted(state: Value, value: &Value, by: i64) -> Value {
    let Value::Map(mut entries) = state else { return state };
    let is_full = entries.len() >= VALUES_MAX;
    match entries.iter_mut().find(|(other, _)| other.equals(value)) {
        Some((_, count)) => *count = Value::Bigint(count.as_whole().unwrap_or_default() + by),
        None if is_full => {}
        None => entries.push((value.clone(), Value::Bigint(by))),
    }
    entries.retain(|(_, count)| count.as_whole() != Some(0));
    Value::Map(entries)
}

pub(super) fn merge(left: Value, right: Value) -> Result<Value, Fault> {
    let add =
        |state, (value, count): &(Value, Value)| counted(state, value, count.as_whole().unwrap_or_default());
    Ok(counts(&right).iter().fold(left, add))
}
