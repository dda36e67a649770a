//! `TRANSFORM`, `FILTER` and `REDUCE`: functions that take lambdas.

use std::cell::Cell;
use std::collections::BTreeSet;

use super::by_value::spelling_of;
use super::compile::{Compiled, compile, condition};
use super::scope::{Cells, Scope, ScopeColumn, Slot};
use crate::formats::{Spelling, json_text};
use crate::functions::Fault;
use crate::parser::expression::{Expr, ExprKind};
use crate::parser::{Result, StatementError};
use crate::size::bytes_inside;
use crate::types::{SqlType, Value};

/// The names of these functions.
pub(crate) const NAMES: [&str; 3] = ["TRANSFORM", "FILTER", "REDUCE"];

/// The longest type of a parameter, as text. A lambda that uses its parameter twice doubles the type for the next one.
const TYPE_BYTES_MAX: usize = 1 << 20;

/// Compiles a call of one of them.
pub(super) fn call(name: &str, arguments: &[Expr], scope: &Scope, at: usize) -> Result<Compiled> {
    let error = |message: String| Err(StatementError::new(at, message));
    let Some((first, rest)) = arguments.split_first() else {
        return error(format!("{name} expects an array or a map, and a lambda"));
    };
    let collection = compile(first, scope)?;
    let mut item_types = match &collection.sql_type {
        Some(SqlType::Array(item)) => vec![(**item).clone()],
        Some(SqlType::Map(key, value)) => vec![(**key).clone(), (**value).clone()],
        _ => return error(format!("{name} expects an array or a map, not {first}")),
    };
    let items = spelling_of(first, scope);
    let is_map = item_types.len() == 2;
    match (name, rest) {
        ("TRANSFORM", [lambda]) if !is_map => {
            Ok(transform_array(collection, body(lambda, &item_types, &items, scope, compile)?))
        }
        ("TRANSFORM", [keys, values]) if is_map => {
            let key = body(keys, &item_types, &items, scope, compile)?;
            let value = body(values, &item_types, &items, scope, compile)?;
            Ok(transform_map(collection, key, value))
        }
        ("FILTER", [lambda]) => Ok(filter(collection, body(lambda, &item_types, &items, scope, condition)?)),
        ("REDUCE", [start, lambda]) => {
            let start = compile(start, scope)?;
            let result = start.type_or_text();
            item_types.insert(0, result.clone());
            let step = body(lambda, &item_types, &items, scope, compile)?.cast_to(&result);
            Ok(reduce(collection, start, step))
        }
        _ => error(format!("{name} does not accept these arguments")),
    }
}

fn transform_array(collection: Compiled, body: Compiled) -> Compiled {
    let result = SqlType::Array(Box::new(body.type_or_text()));
    Compiled::new(result, move |cells| {
        let Value::Array(items) = collection.eval(cells)? else { return Ok(Value::Null) };
        let item = |item: &Value| body.apply(cells, std::slice::from_ref(item));
        Ok(Value::Array(items.iter().map(item).collect::<std::result::Result<_, Fault>>()?))
    })
}

fn transform_map(collection: Compiled, key: Compiled, value: Compiled) -> Compiled {
    let key_type = key.type_or_text();
    let result = SqlType::Map(Box::new(key_type.clone()), Box::new(value.type_or_text()));
    Compiled::new(result, move |cells| {
        let Value::Map(entries) = collection.eval(cells)? else { return Ok(Value::Null) };
        let entry = |(old_key, old): &(Value, Value)| {
            let entry = [old_key.clone(), old.clone()];
            Ok((key.apply(cells, &entry)?, value.apply(cells, &entry)?))
        };
        let entries = entries.iter().map(entry).collect::<std::result::Result<Vec<_>, Fault>>()?;
        let mut keys = BTreeSet::new();
        for (key, _) in &entries {
            let key = json_text(key, &key_type);
            if let Some(key) = keys.replace(key) {
                return Err(Fault::new(format!("TRANSFORM produces the duplicate map key {key}")));
            }
        }
        Ok(Value::Map(entries))
    })
}

fn filter(collection: Compiled, condition: Compiled) -> Compiled {
    let result = collection.type_or_text();
    Compiled::new(result, move |cells| {
        let holds = |items: &[Value]| Ok(condition.apply(cells, items)? == Value::Boolean(true));
        // If the condition fails for one entry, the whole call fails.
        Ok(match collection.eval(cells)? {
            Value::Array(items) => Value::Array(kept(items, |item| holds(std::slice::from_ref(item)))?),
            Value::Map(entries) => {
                Value::Map(kept(entries, |(key, value)| holds(&[key.clone(), value.clone()]))?)
            }
            _ => Value::Null,
        })
    })
}

/// `step` has the type of `start`, and computes the next state from the last one and an item or entry.
fn reduce(collection: Compiled, start: Compiled, step: Compiled) -> Compiled {
    Compiled::new(start.type_or_text(), move |cells| {
        let mut state = start.eval(cells)?;
        let groups: Vec<Vec<Value>> = match collection.eval(cells)? {
            Value::Array(items) => items.into_iter().map(|item| vec![item]).collect(),
            Value::Map(entries) => entries.into_iter().map(|(key, value)| vec![key, value]).collect(),
            _ => return Ok(state),
        };
        for mut group in groups {
            // Each state replaces the one before, so they do not add up.
            let held = Cell::new(cells.held.map_or(0, Cell::get) + bytes_inside(&state));
            group.insert(0, state);
            state = step.apply(&Cells { held: Some(&held), ..*cells }, &group)?;
        }
        Ok(state)
    })
}

/// The items for which a condition holds.
fn kept<T>(
    items: Vec<T>,
    holds: impl Fn(&T) -> std::result::Result<bool, Fault>,
) -> std::result::Result<Vec<T>, Fault> {
    let mut kept = Vec::with_capacity(items.len());
    for item in items {
        if holds(&item)? {
            kept.push(item);
        }
    }
    Ok(kept)
}

/// Compiles the body of a lambda whose parameters have these types.
fn body(
    lambda: &Expr,
    types: &[SqlType],
    items: &Spelling,
    scope: &Scope,
    compile: fn(&Expr, &Scope) -> Result<Compiled>,
) -> Result<Compiled> {
    let ExprKind::Lambda(names, body) = &lambda.kind else {
        return Err(StatementError::new(lambda.at(), "expected a lambda such as x => x + 1"));
    };
    if names.len() != types.len() {
        let message = format!("the lambda has {} parameters, but {} are required", names.len(), types.len());
        return Err(StatementError::new(lambda.at(), message));
    }
    if types.iter().any(|sql_type| sql_type.to_string().len() > TYPE_BYTES_MAX) {
        let message = "the type of a lambda parameter exceeds the maximum of 1 MiB; pass only the fields that the lambda uses";
        return Err(StatementError::new(lambda.at(), message));
    }
    let mut inner = scope.clone();
    let first = scope.columns.iter().filter(|column| matches!(column.slot, Slot::Local(_))).count();
    for (index, (name, sql_type)) in names.iter().zip(types).enumerate() {
        let slot = Slot::Local(first + index);
        let column = ScopeColumn {
            source: None,
            name: name.clone(),
            sql_type: sql_type.clone(),
            spelling: items.clone(),
            slot,
        };
        inner.columns.push(column);
    }
    compile(body, &inner)
}
