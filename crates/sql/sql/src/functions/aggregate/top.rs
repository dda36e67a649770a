//! `TOPK` and `TOPKDISTINCT`

use std::cmp::Ordering;

use super::super::{Aggregate, Fault, Match, find};
use super::offsets::{parts, state};
use crate::types::{SqlType, Value, ranked};

/// The most values in a group, as in ksqlDB.
const ITEMS_MAX: usize = 1000;

pub(super) const TOPK: Aggregate = Aggregate {
    name: "TOPK",
    help: "Returns the k largest values in descending order, where k is the last argument. If you pass additional columns \
           before k, each element is a struct with the value in SORT_COL and the additional columns in COL0, COL1 and so on.",
    signatures: &["(T, INT) ARRAY<T>", "(T, COLUMNS..., INT) ARRAY<STRUCT>"],
    examples: &[
        ("TOPK(X, 2)", "3, 1, 5", "[5,3]"),
        (
            "TOPK(X, Y, 1)",
            "STRUCT(X := 3, Y := 'a'), STRUCT(X := 5, Y := 'b')",
            r#"[{"sort_col":5,"col0":"b"}]"#,
        ),
    ],
    start: |_| state(Value::Null, Vec::new()),
    add: |state, arguments| top(state, arguments, false, Value::compare),
    undo: None,
    merge: |left, right| Ok(merged(left, right, false, Value::compare)),
    finish: |state| Value::Array(parts(state.clone()).1),
};

pub(super) const TOPKDISTINCT: Aggregate = Aggregate {
    name: "TOPKDISTINCT",
    help: "Returns the k largest distinct values in descending order, where k is the second argument.",
    signatures: &["(T, INT) ARRAY<T>"],
    examples: &[("TOPKDISTINCT(X, 2)", "3, 5, 5", "[5,3]")],
    start: |_| state(Value::Null, Vec::new()),
    add: |state, arguments| top(state, arguments, true, Value::compare),
    undo: None,
    merge: |left, right| Ok(merged(left, right, true, Value::compare)),
    finish: |state| Value::Array(parts(state.clone()).1),
};

pub(super) const TOPK_BY_VALUE: Aggregate = Aggregate {
    add: |state, arguments| top(state, arguments, false, by_value),
    merge: |left, right| Ok(merged(left, right, false, by_value)),
    ..TOPK
};

pub(super) const TOPKDISTINCT_BY_VALUE: Aggregate = Aggregate {
    add: |state, arguments| top(state, arguments, true, by_value),
    merge: |left, right| Ok(merged(left, right, true, by_value)),
    ..TOPKDISTINCT
};

type Compare = fn(&Value, &Value) -> Option<Ordering>;

fn by_value(one: &Value, other: &Value) -> Option<Ordering> {
    ranked(one).compare(&ranked(other))
}

/// The types of `TOPK` with further columns, which a signature cannot express.
pub(super) fn fit_columns(arguments: &[Option<SqlType>]) -> Option<Match> {
    let (size, columns) = arguments.split_last()?;
    if columns.len() < 2 || *size != Some(SqlType::Integer) {
        return find(&TOPK.signatures[..1], arguments);
    }
    let types: Vec<SqlType> =
        columns.iter().cloned().map(|column| column.unwrap_or(SqlType::Varchar)).collect();
    let name = |index: usize| if index == 0 { "sort_col".to_owned() } else { format!("col{}", index - 1) };
    let fields = types.iter().enumerate().map(|(index, column)| (name(index), column.clone())).collect();
    let result = SqlType::Array(Box::new(SqlType::Struct(fields)));
    Some(Match { parameters: [types, vec![SqlType::Integer]].concat(), result })
}

fn limit(size: &Value) -> usize {
    size.as_whole().and_then(|size| usize::try_from(size).ok()).unwrap_or(0).min(ITEMS_MAX)
}

fn top(before: Value, arguments: &[Value], is_distinct: bool, compare: Compare) -> Result<Value, Fault> {
    let Some((size, columns)) = arguments.split_last() else { return Ok(before) };
    let (_, mut kept) = parts(before);
    let item = if let [value] = columns { value.clone() } else { Value::Struct(columns.to_vec()) };
    insert(&mut kept, &item, is_distinct, compare);
    kept.truncate(limit(size));
    Ok(state(size.clone(), kept))
}

/// The value by which an item is sorted: itself, or the first of its columns.
fn rank(item: &Value) -> &Value {
    if let Value::Struct(columns) = item { &columns[0] } else { item }
}

fn insert(items: &mut Vec<Value>, item: &Value, is_distinct: bool, compare: Compare) {
    if rank(item).is_null() || is_distinct && items.iter().any(|other| other.equals(item)) {
        return;
    }
    let is_less = |other: &Value| compare(rank(other), rank(item)) == Some(Ordering::Less);
    let place = items.iter().position(is_less).unwrap_or(items.len());
    items.insert(place, item.clone());
}

fn merged(left: Value, right: Value, is_distinct: bool, compare: Compare) -> Value {
    let ((size, mut all), (other_size, others)) = (parts(left), parts(right));
    let size = if size.is_null() { other_size } else { size };
    others.iter().for_each(|value| insert(&mut all, value, is_distinct, compare));
    all.truncate(limit(&size));
    state(size, all)
}
