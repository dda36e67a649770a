//! Functions of arrays and maps.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use super::super::{Call, Fault, Function};
use crate::size::joined;
use crate::types::{SqlType, Value, cast};

fn items(value: &Value) -> &[Value] {
    if let Value::Array(items) = value { items } else { &[] }
}

fn entries(value: &Value) -> &[(Value, Value)] {
    if let Value::Map(entries) = value { entries } else { &[] }
}

/// The distinct values, in the order of their first occurrence.
fn distinct<'a>(values: impl Iterator<Item = &'a Value>) -> Vec<Value> {
    let mut seen: Vec<Value> = Vec::new();
    for value in values {
        if !seen.iter().any(|other| other.equals(value)) {
            seen.push(value.clone());
        }
    }
    seen
}

/// The smallest or largest item, without nulls.
fn extreme(values: &[Value], better: Ordering) -> Value {
    let mut best = Value::Null;
    for value in items(&values[0]).iter().filter(|value| !value.is_null()) {
        if best.is_null() || value.compare(&best) == Some(better) {
            best = value.clone();
        }
    }
    best
}

/// The longest array that `GENERATE_SERIES` returns.
const LENGTH_MAX: i64 = 1 << 20;

pub(super) const ALL: &[Function] = &[
    Function {
        name: "ARRAY_LENGTH",
        help: "Returns the number of elements in an array.",
        signatures: &["(ARRAY<T>) INT"],
        examples: &[("ARRAY_LENGTH(ARRAY[1, 2, 3])", "3")],
        call: Call::Strict(|values| Ok(Value::Integer(items(&values[0]).len() as i32))),
    },
    Function {
        name: "ARRAY_CONTAINS",
        help: "Returns true if an array contains the given value.",
        signatures: &["(ARRAY<T>, T) BOOLEAN"],
        examples: &[("ARRAY_CONTAINS(ARRAY[1, 2], 2)", "true"), ("ARRAY_CONTAINS(ARRAY[1, 2], 3)", "false")],
        call: Call::Lenient(|values| {
            Ok(Value::Boolean(items(&values[0]).iter().any(|item| item.equals(&values[1]))))
        }),
    },
    Function {
        name: "ARRAY_DISTINCT",
        help: "Returns an array without its duplicate elements.",
        signatures: &["(ARRAY<T>) ARRAY<T>"],
        examples: &[("ARRAY_DISTINCT(ARRAY[1, 2, 1])", "[1,2]")],
        call: Call::Strict(|values| Ok(Value::Array(distinct(items(&values[0]).iter())))),
    },
    Function {
        name: "ARRAY_CONCAT",
        help: "Returns the elements of the first array, followed by the elements of the second array.",
        signatures: &["(ARRAY<T>, ARRAY<T>) ARRAY<T>"],
        examples: &[("ARRAY_CONCAT(ARRAY[1], ARRAY[2, 1])", "[1,2,1]")],
        call: Call::Lenient(|values| {
            if values.iter().all(Value::is_null) {
                return Ok(Value::Null);
            }
            Ok(Value::Array([items(&values[0]), items(&values[1])].concat()))
        }),
    },
    Function {
        name: "ARRAY_UNION",
        help: "Returns the distinct elements of both arrays.",
        signatures: &["(ARRAY<T>, ARRAY<T>) ARRAY<T>"],
        examples: &[("ARRAY_UNION(ARRAY[1, 2], ARRAY[2, 3])", "[1,2,3]")],
        call: Call::Strict(|values| Ok(Value::Array(distinct(values.iter().flat_map(items))))),
    },
    Function {
        name: "ARRAY_INTERSECT",
        help: "Returns the distinct elements that are in both arrays.",
        signatures: &["(ARRAY<T>, ARRAY<T>) ARRAY<T>"],
        examples: &[("ARRAY_INTERSECT(ARRAY[1, 2, 2], ARRAY[2, 3])", "[2]")],
        call: Call::Strict(|values| {
            let is_in_other = |item: &&Value| items(&values[1]).iter().any(|other| other.equals(item));
            Ok(Value::Array(distinct(items(&values[0]).iter().filter(is_in_other))))
        }),
    },
    Function {
        name: "ARRAY_EXCEPT",
        help: "Returns the distinct elements of the first array that are not in the second array.",
        signatures: &["(ARRAY<T>, ARRAY<T>) ARRAY<T>"],
        examples: &[("ARRAY_EXCEPT(ARRAY[1, 2, 1], ARRAY[2])", "[1]")],
        call: Call::Strict(|values| {
            let is_left = |item: &&Value| !items(&values[1]).iter().any(|other| other.equals(item));
            Ok(Value::Array(distinct(items(&values[0]).iter().filter(is_left))))
        }),
    },
    Function {
        name: "ARRAY_REMOVE",
        help: "Returns an array without the elements that are equal to the second argument.",
        signatures: &["(ARRAY<T>, T) ARRAY<T>"],
        examples: &[("ARRAY_REMOVE(ARRAY[1, 2, 1], 1)", "[2]")],
        call: Call::Lenient(|values| {
            if values[0].is_null() {
                return Ok(Value::Null);
            }
            let kept = items(&values[0]).iter().filter(|item| !item.equals(&values[1]));
            Ok(Value::Array(kept.cloned().collect()))
        }),
    },
    Function {
        name: "ARRAY_MIN",
        help: "Returns the smallest non-null element of an array.",
        signatures: &["(ARRAY<T>) T"],
        examples: &[("ARRAY_MIN(ARRAY[2, 1, 3])", "1")],
        call: Call::Strict(|values| Ok(extreme(values, Ordering::Less))),
    },
    Function {
        name: "ARRAY_MAX",
        help: "Returns the largest non-null element of an array.",
        signatures: &["(ARRAY<T>) T"],
        examples: &[("ARRAY_MAX(ARRAY[2, 1, 3])", "3")],
        call: Call::Strict(|values| Ok(extreme(values, Ordering::Greater))),
    },
    Function {
        name: "ARRAY_SORT",
        help: "Sorts an array in ascending order, or in descending order if the second argument is 'DESC'. Nulls come last. \
               Returns null if the second argument is not a valid sort direction.",
        signatures: &["(ARRAY<T>) ARRAY<T>", "(ARRAY<T>, VARCHAR) ARRAY<T>"],
        examples: &[
            ("ARRAY_SORT(ARRAY[2, 1, 3])", "[1,2,3]"),
            ("ARRAY_SORT(ARRAY[2, 1, 3], 'DESC')", "[3,2,1]"),
            ("ARRAY_SORT(ARRAY[2, 1, 3], 'down')", "null"),
        ],
        call: Call::Strict(|values| {
            let direction = values.get(1).and_then(Value::as_text).unwrap_or("ASC").to_ascii_uppercase();
            let descends = match direction.as_str() {
                "ASC" | "ASCENDING" => false,
                "DESC" | "DESCENDING" => true,
                _ => return Ok(Value::Null),
            };
            let (mut sorted, nulls): (Vec<Value>, Vec<Value>) =
                items(&values[0]).iter().cloned().partition(|item| !item.is_null());
            sorted.sort_by(|left, right| {
                let order = left.compare(right).unwrap_or(Ordering::Equal);
                if descends { order.reverse() } else { order }
            });
            Ok(Value::Array([sorted, nulls].concat()))
        }),
    },
    Function {
        name: "ARRAY_JOIN",
        help: "Joins the elements of an array into one string. The second argument is the separator, which is a comma by \
               default.",
        signatures: &["(ARRAY<T>) VARCHAR", "(ARRAY<T>, VARCHAR) VARCHAR"],
        examples: &[
            ("ARRAY_JOIN(ARRAY['a', 'b'], '-')", "\"a-b\""),
            ("ARRAY_JOIN(ARRAY[1.5, null])", "\"1.5,null\""),
        ],
        call: Call::Typed(|values, types| {
            let (Value::Array(items), SqlType::Array(item_type)) = (&values[0], &types[0]) else {
                return Ok(Value::Null);
            };
            let delimiter = values.get(1).map_or(",", |delimiter| delimiter.as_text().unwrap_or_default());
            let text = |item: &Value| match cast(item, item_type, &SqlType::Varchar) {
                Ok(Value::Text(text)) => Ok(text.to_string()),
                Ok(_) => Ok("null".to_owned()),
                Err(error) => Err(Fault::new(error.to_string())),
            };
            let texts = items.iter().map(text).collect::<Result<Vec<_>, _>>()?;
            joined(&texts.iter().map(String::as_str).collect::<Vec<_>>(), delimiter)
        }),
    },
    Function {
        name: "SLICE",
        help: "Returns the elements of an array between two positions, inclusive and counting from 1. A null position means \
               the start or the end of the array. Returns null if a position is outside the array.",
        signatures: &["(ARRAY<T>, INT, INT) ARRAY<T>"],
        examples: &[
            ("SLICE(ARRAY[1, 2, 3, 4], 2, 3)", "[2,3]"),
            ("SLICE(ARRAY[1, 2, 3, 4], 2, null)", "[2,3,4]"),
            ("SLICE(ARRAY[1, 2, 3, 4], 2, 5)", "null"),
        ],
        call: Call::Lenient(|values| {
            if values[0].is_null() {
                return Ok(Value::Null);
            }
            let all = items(&values[0]);
            let start = values[1].as_whole().map_or(Ok(0), |start| usize::try_from(start - 1));
            let end = values[2].as_whole().map_or(Ok(all.len()), usize::try_from);
            let (Ok(start), Ok(end)) = (start, end) else { return Ok(Value::Null) };
            Ok(all.get(start..end).map_or(Value::Null, |items| Value::Array(items.to_vec())))
        }),
    },
    Function {
        name: "GENERATE_SERIES",
        help: "Returns an array of the integers from the first argument to the second, inclusive. The optional third argument \
               is the step.",
        signatures: &[
            "(INT, INT) ARRAY<INT>",
            "(INT, INT, INT) ARRAY<INT>",
            "(BIGINT, BIGINT) ARRAY<BIGINT>",
            "(BIGINT, BIGINT, INT) ARRAY<BIGINT>",
        ],
        examples: &[("GENERATE_SERIES(1, 5, 2)", "[1,3,5]"), ("GENERATE_SERIES(2, 0)", "[2,1,0]")],
        call: Call::Strict(|values| {
            let [start, end] = [0, 1].map(|index| values[index].as_whole().unwrap_or_default());
            let step = values.get(2).and_then(Value::as_whole).unwrap_or(if start <= end { 1 } else { -1 });
            if step == 0 {
                return Err(Fault::new("the step must not be 0"));
            }
            let distance = end.checked_sub(start).ok_or_else(|| Fault::new("the series is too long"))?;
            if distance.signum() == -step.signum() {
                return Err(Fault::new(format!(
                    "a step of {step} has the wrong sign for a series from {start} to {end}"
                )));
            }
            let length = distance / step + 1;
            if length > LENGTH_MAX {
                return Err(Fault::new(format!(
                    "the series has {length} numbers, which exceeds the maximum of {LENGTH_MAX}"
                )));
            }
            let number = |index| match values[0] {
                Value::Integer(_) => Value::Integer((start + index * step) as i32),
                _ => Value::Bigint(start + index * step),
            };
            Ok(Value::Array((0..length.max(0)).map(number).collect()))
        }),
    },
    Function {
        name: "MAP_KEYS",
        help: "Returns the keys of a map.",
        signatures: &["(MAP<K, V>) ARRAY<K>"],
        examples: &[("MAP_KEYS(MAP('a' := 1))", "[\"a\"]")],
        call: Call::Strict(|values| {
            Ok(Value::Array(entries(&values[0]).iter().map(|(key, _)| key.clone()).collect()))
        }),
    },
    Function {
        name: "MAP_VALUES",
        help: "Returns the values of a map.",
        signatures: &["(MAP<K, V>) ARRAY<V>"],
        examples: &[("MAP_VALUES(MAP('a' := 1))", "[1]")],
        call: Call::Strict(|values| {
            Ok(Value::Array(entries(&values[0]).iter().map(|(_, value)| value.clone()).collect()))
        }),
    },
    Function {
        name: "MAP_UNION",
        help: "Merges two maps. If both maps have the same key, the value from the second map is used.",
        signatures: &["(MAP<K, V>, MAP<K, V>) MAP<K, V>"],
        examples: &[("MAP_UNION(MAP('a' := 1), MAP('a' := 2, 'b' := 3))", r#"{"a":2,"b":3}"#)],
        call: Call::Lenient(|values| {
            if values.iter().all(Value::is_null) {
                return Ok(Value::Null);
            }
            let mut all = entries(&values[0]).to_vec();
            for (key, value) in entries(&values[1]) {
                match all.iter_mut().find(|(other, _)| other.equals(key)) {
                    Some(entry) => entry.1 = value.clone(),
                    None => all.push((key.clone(), value.clone())),
                }
            }
            Ok(Value::Map(all))
        }),
    },
    Function {
        name: "ENTRIES",
        help: "Returns the entries of a map as an array of structs with the fields K and V. If the second argument is true, \
               the entries are sorted by key.",
        signatures: &["(MAP<VARCHAR, V>, BOOLEAN) ARRAY<STRUCT<K VARCHAR, V V>>"],
        examples: &[("ENTRIES(MAP('b' := 1, 'a' := 2), true)", r#"[{"K":"a","V":2},{"K":"b","V":1}]"#)],
        call: Call::Strict(|values| {
            let mut entries = entries(&values[0]).to_vec();
            if values[1] == Value::Boolean(true) {
                entries.sort_by(|(left, _), (right, _)| left.compare(right).unwrap_or(Ordering::Equal));
            }
            Ok(Value::Array(
                entries.into_iter().map(|(key, value)| Value::Struct(vec![key, value])).collect(),
            ))
        }),
    },
    Function {
        name: "SPLIT_TO_MAP",
        help: "Splits a string into a map. The second argument is the delimiter between entries, and the third is the \
               delimiter between a key and its value.",
        signatures: &["(VARCHAR, VARCHAR, VARCHAR) MAP<VARCHAR, VARCHAR>"],
        examples: &[("SPLIT_TO_MAP('a:1,b:2', ',', ':')", r#"{"a":"1","b":"2"}"#)],
        call: Call::Strict(|values| {
            let [text, between, within] = [0, 1, 2].map(|index| values[index].as_text().unwrap_or_default());
            if between.is_empty() || within.is_empty() || between == within {
                return Ok(Value::Null);
            }
            let mut found: Vec<(Value, Value)> = Vec::new();
            for (key, value) in text.split(between).filter_map(|entry| entry.split_once(within)) {
                let (key, value) =
                    (Value::text(key), value.split(within).next().map_or(Value::Null, Value::text));
                match found.iter_mut().find(|(other, _)| *other == key) {
                    Some(entry) => entry.1 = value,
                    None => found.push((key, value)),
                }
            }
            Ok(Value::Map(found))
        }),
    },
    Function {
        name: "AS_MAP",
        help: "Builds a map from an array of keys and an array of values. A key without a matching value maps to null.",
        signatures: &["(ARRAY<VARCHAR>, ARRAY<V>) MAP<VARCHAR, V>"],
        examples: &[
            ("AS_MAP(ARRAY['a', 'b'], ARRAY[1, 2])", r#"{"a":1,"b":2}"#),
            ("AS_MAP(ARRAY['a', 'b', 'a'], ARRAY[1])", r#"{"a":null,"b":null}"#),
        ],
        call: Call::Strict(|values| {
            let (keys, map_values) = (items(&values[0]), items(&values[1]));
            let mut places: BTreeMap<Option<&str>, usize> = BTreeMap::new();
            let mut entries: Vec<(Value, Value)> = Vec::with_capacity(keys.len());
            for (index, key) in keys.iter().enumerate() {
                let value = map_values.get(index).cloned().unwrap_or(Value::Null);
                // If a key occurs twice, its last value counts.
                let place = *places.entry(key.as_text()).or_insert(entries.len());
                match entries.get_mut(place) {
                    Some(entry) => entry.1 = value,
                    None => entries.push((key.clone(), value)),
                }
            }
            Ok(Value::Map(entries))
        }),
    },
    Function {
        name: "ELT",
        help: "Returns the nth of the string arguments, where n is the first argument and counts from 1. Returns null if \
               there is no such argument.",
        signatures: &["(INT, VARCHAR...) VARCHAR"],
        examples: &[("ELT(2, 'a', 'b')", "\"b\""), ("ELT(3, 'a', 'b')", "null")],
        call: Call::Lenient(|values| {
            let position = values[0].as_whole().filter(|position| *position > 0);
            Ok(position.and_then(|position| values.get(position as usize)).cloned().unwrap_or(Value::Null))
        }),
    },
    Function {
        name: "FIELD",
        help: "Returns the position of the first argument among the remaining arguments, counting from 1. Returns 0 if it is \
               not found.",
        signatures: &["(VARCHAR, VARCHAR...) INT"],
        examples: &[("FIELD('b', 'a', 'b')", "2"), ("FIELD('c', 'a', 'b')", "0")],
        call: Call::Lenient(|values| {
            let found = values[1..].iter().position(|value| !value.is_null() && value.equals(&values[0]));
            Ok(Value::Integer(found.map_or(0, |position| position as i32 + 1)))
        }),
    },
];
