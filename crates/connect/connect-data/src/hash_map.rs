//! The order of maps that Java keeps in a `HashMap`.

use std::collections::BTreeMap;

use ottla_java::order::{CAPACITY, hash_code, sort_as_map};

use crate::Value;

/// Sorts entries with distinct keys, given in the order of insertion, into the order in which Java returns
/// them.
pub fn sort_as_hash_map(entries: &mut [(Value, Value)]) {
    sort_as_hash_map_of(CAPACITY, entries);
}

/// The same for a map that was created with this capacity, as `new HashMap<>(capacity)` does.
pub fn sort_as_hash_map_of(capacity: usize, entries: &mut [(Value, Value)]) {
    if entries.len() > 1 {
        sort_as_map(entries, capacity, |(key, _)| hash(key));
    }
}

/// The capacity of `new HashMap<>(map)` for a map with so many entries.
pub const fn copied_capacity(entries: usize) -> usize {
    if entries == 0 { CAPACITY } else { entries * 4 / 3 + 1 }
}

/// Of equal keys the last value counts, in the place of the first.
pub fn with_distinct_keys(entries: Vec<(Value, Value)>) -> Vec<(Value, Value)> {
    let mut places: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
    let mut distinct: Vec<(Value, Value)> = Vec::with_capacity(entries.len());
    for (key, value) in entries {
        let places = places.entry(hash(&key)).or_default();
        match places.iter().find(|place| distinct[**place].0 == key) {
            Some(place) => distinct[*place].1 = value,
            None => {
                places.push(distinct.len());
                distinct.push((key, value));
            }
        }
    }
    distinct
}

/// Java's hash of a value. Bytes and structs have one that changes from run to run, for which 0 stands.
fn hash(value: &Value) -> u32 {
    let folded = |bits: u64| (bits ^ bits >> 32) as u32;
    match value {
        Value::Null | Value::Bytes(_) | Value::Struct(_) => 0,
        Value::Boolean(true) => 1231,
        Value::Boolean(false) => 1237,
        Value::Int8(number) => i32::from(*number) as u32,
        Value::Int16(number) => i32::from(*number) as u32,
        Value::Int32(number) => *number as u32,
        Value::Int64(number) => folded(*number as u64),
        Value::Float32(number) if number.is_nan() => 0x7fc0_0000,
        Value::Float32(number) => number.to_bits(),
        Value::Float64(number) if number.is_nan() => 0x7ff8_0000,
        Value::Float64(number) => folded(number.to_bits()),
        Value::String(text) => hash_code(text),
        Value::Array(values) => {
            values.iter().fold(1, |total: u32, value| total.wrapping_mul(31).wrapping_add(hash(value)))
        }
        Value::Map(entries) => {
            entries.iter().fold(0, |total: u32, (key, value)| total.wrapping_add(hash(key) ^ hash(value)))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_value_of_equal_keys_counts() {
        let entries = [(1_i64, "a"), (2, "b"), (1, "c")];
        let entries = entries.map(|(key, value)| (key.into(), value.into())).to_vec();
        assert_eq!(with_distinct_keys(entries), [(1_i64.into(), "c".into()), (2_i64.into(), "b".into())]);
    }
}
