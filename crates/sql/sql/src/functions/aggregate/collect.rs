//! `COLLECT_LIST` and `COLLECT_SET`. If a property sets another limit, the planner adds it as a second argument.

use super::super::Aggregate;
use super::items;
use crate::types::Value;

/// The most values in a group by default, as in ksqlDB.
const ITEMS_MAX: usize = 1000;

pub(super) const COLLECT_LIST: Aggregate = Aggregate {
    name: "COLLECT_LIST",
    help: "Returns an array of all values in order, including nulls. The array has at most 1000 elements. In a persistent \
           query, the property ksql.functions.collect_list.limit changes this limit.",
    signatures: &["(T) ARRAY<T>"],
    examples: &[("COLLECT_LIST(X)", "1, 2, 1", "[1,2,1]")],
    start: |_| Value::Array(Vec::new()),
    add: |state, arguments| Ok(Collected::of(state).added(arguments, false)),
    undo: Some(|state, arguments| {
        let mut collected = Collected::of(state);
        if let Some(index) = collected.items.iter().rposition(|item| item.equals(&arguments[0])) {
            collected.items.remove(index);
        }
        Ok(collected.into_state())
    }),
    merge: |left, right| Ok(Collected::of(left).merged(Collected::of(right), false)),
    finish,
};

pub(super) const COLLECT_SET: Aggregate = Aggregate {
    name: "COLLECT_SET",
    help: "Returns an array of the distinct values. The array has at most 1000 elements. In a persistent query, the property \
           ksql.functions.collect_set.limit changes this limit.",
    signatures: &["(T) ARRAY<T>"],
    examples: &[("COLLECT_SET(X)", "1, 2, 1", "[1,2]")],
    start: |_| Value::Array(Vec::new()),
    add: |state, arguments| Ok(Collected::of(state).added(arguments, true)),
    undo: None,
    merge: |left, right| Ok(Collected::of(left).merged(Collected::of(right), true)),
    finish,
};

/// The state of a group: an array, or with another limit than the default a struct of the array and the limit.
struct Collected {
    items: Vec<Value>,
    limit: Option<i64>,
}

impl Collected {
    fn of(state: Value) -> Self {
        let Value::Struct(parts) = state else { return Self { items: items(state), limit: None } };
        let limit = parts.get(1).and_then(Value::as_whole);
        Self { items: parts.into_iter().next().map(items).unwrap_or_default(), limit }
    }

    fn into_state(self) -> Value {
        let items = Value::Array(self.items);
        match self.limit {
            Some(limit) => Value::Struct(vec![items, Value::Bigint(limit)]),
            None => items,
        }
    }

    fn push(&mut self, value: &Value, is_set: bool) {
        let has_room = self.items.len() < self.limit.map_or(ITEMS_MAX, |limit| limit as usize);
        if has_room && !(is_set && self.items.iter().any(|item| item.equals(value))) {
            self.items.push(value.clone());
        }
    }

    fn added(mut self, arguments: &[Value], is_set: bool) -> Value {
        self.limit = arguments.get(1).and_then(Value::as_whole);
        self.push(&arguments[0], is_set);
        self.into_state()
    }

    fn merged(mut self, other: Self, is_set: bool) -> Value {
        self.limit = self.limit.or(other.limit);
        other.items.iter().for_each(|value| self.push(value, is_set));
        self.into_state()
    }
}

fn finish(state: &Value) -> Value {
    Value::Array(Collected::of(state.clone()).items)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_holds_for_rows_and_merged_sessions() {
        for function in [&COLLECT_LIST, &COLLECT_SET] {
            let collected = |values: std::ops::Range<i32>, limit: &[Value]| {
                let add = |state, value| {
                    (function.add)(state, &[&[Value::Integer(value)], limit].concat()).unwrap()
                };
                values.fold(Value::Array(Vec::new()), add)
            };
            let merged = |limit: &[Value]| {
                let state = (function.merge)(collected(0..600, limit), collected(600..1200, limit)).unwrap();
                items(finish(&state)).len()
            };
            assert_eq!(
                [merged(&[]), merged(&[Value::Bigint(3)]), merged(&[Value::Bigint(1100)])],
                [1000, 3, 1100]
            );
        }
    }
}
