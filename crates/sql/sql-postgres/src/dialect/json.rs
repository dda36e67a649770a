//! PostgreSQL's operators and functions for JSON, on columns of text.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray, Int32Array, ListBuilder, StringArray, StringBuilder};
use ottla_json::members::{self, text_of};
use serde_json::Value;
use serde_json::value::RawValue;

use super::functions::Call;
use crate::cells::Cell;
use crate::error::Result;

pub(super) const MEMBER: &str = "json_member";
pub(super) const MEMBER_TEXT: &str = "json_member_text";
pub(super) const TYPE: &str = "json_typeof";
pub(super) const KEYS: &str = "json_keys";
pub(super) const HAS_KEY: &str = "json_has_key";
pub(super) const CONTAINS: &str = "json_contains";
pub(super) const LENGTH: &str = "json_length";
pub(super) const ITEMS: &str = "json_items";
pub(super) const ITEM_TEXTS: &str = "json_item_texts";

/// Our function that returns as a list what PostgreSQL's function with this name returns as rows.
pub(super) fn list_function(name: &str) -> Option<&'static str> {
    match name {
        "json_array_elements" | "jsonb_array_elements" => Some(ITEMS),
        "json_array_elements_text" | "jsonb_array_elements_text" => Some(ITEM_TEXTS),
        "json_object_keys" | "jsonb_object_keys" => Some(KEYS),
        _ => None,
    }
}

/// `->`
pub(super) fn member(call: &Call<'_>) -> Result<ArrayRef> {
    members(call, |json| Some(json.into()))
}

/// `->>`
pub(super) fn member_text(call: &Call<'_>) -> Result<ArrayRef> {
    members(call, text)
}

pub(super) fn length(call: &Call<'_>) -> Result<ArrayRef> {
    Ok(Arc::new(call.cells(0)?.iter().map(|json| Some(array(&json)?.len() as i32)).collect::<Int32Array>()))
}

pub(super) fn items(call: &Call<'_>) -> Result<ArrayRef> {
    lists(call, |json| Some(json.into()))
}

pub(super) fn item_texts(call: &Call<'_>) -> Result<ArrayRef> {
    lists(call, text)
}

pub(super) fn type_name(call: &Call<'_>) -> Result<ArrayRef> {
    let name = |json| {
        Some(match parsed(&json)? {
            Value::Null => "null",
            Value::Bool(_) => "boolean",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        })
    };
    Ok(Arc::new(call.cells(0)?.iter().map(name).collect::<StringArray>()))
}

pub(super) fn keys(call: &Call<'_>) -> Result<ArrayRef> {
    let mut lists = ListBuilder::new(StringBuilder::new());
    for json in call.cells(0)?.iter() {
        lists.append_value(
            parsed(&json).iter().filter_map(Value::as_object).flat_map(|object| object.keys()).map(Some),
        );
    }
    Ok(Arc::new(lists.finish()))
}

/// `?`
pub(super) fn has_key(call: &Call<'_>) -> Result<ArrayRef> {
    conditions(call, |json, name| {
        let Cell::Text(name) = name else { return None };
        Some(
            json.get(name).is_some()
                || json == name
                || json.as_array().is_some_and(|items| items.iter().any(|item| item == name)),
        )
    })
}

/// `@>`
pub(super) fn contains(call: &Call<'_>) -> Result<ArrayRef> {
    conditions(call, |json, part| {
        Some(match parsed(part)? {
            part if json.is_array() && !part.is_array() && !part.is_object() => {
                has_part(json, &Value::Array(vec![part]))
            }
            part => has_part(json, &part),
        })
    })
}

fn has_part(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        (Value::Object(whole), Value::Object(part)) => {
            part.iter().all(|(name, part)| whole.get(name).is_some_and(|whole| has_part(whole, part)))
        }
        (Value::Array(whole), Value::Array(part)) => {
            part.iter().all(|part| whole.iter().any(|whole| has_part(whole, part)))
        }
        (Value::Number(whole), Value::Number(part)) if whole.is_f64() || part.is_f64() => {
            whole.as_f64() == part.as_f64()
        }
        _ => whole == part,
    }
}

fn conditions(call: &Call<'_>, holds: fn(&Value, &Cell<'_>) -> Option<bool>) -> Result<ArrayRef> {
    let (documents, others) = (call.cells(0)?, call.cells(1)?);
    Ok(Arc::new(
        documents
            .iter()
            .zip(others.iter())
            .map(|(json, other)| holds(&parsed(&json)?, &other))
            .collect::<BooleanArray>(),
    ))
}

fn parsed(json: &Cell<'_>) -> Option<Value> {
    if let Cell::Text(text) = json { serde_json::from_str(text).ok() } else { None }
}

fn members(call: &Call<'_>, shown: fn(&str) -> Option<Cow<'_, str>>) -> Result<ArrayRef> {
    let (documents, names) = (call.cells(0)?, call.cells(1)?);
    let found = documents.iter().zip(names.iter()).map(|(json, name)| {
        let item = |index: i64| {
            let items = array(&json)?;
            let index = if index < 0 { index + items.len() as i64 } else { index };
            Some(items.get(usize::try_from(index).ok()?)?.get())
        };
        shown(match (&json, name) {
            // A path has its indexes as texts.
            (Cell::Text(text), Cell::Text(name)) => {
                members::member(text, name).or_else(|| item(name.parse().ok()?))?
            }
            (_, Cell::Integer(index)) => item(index)?,
            _ => return None,
        })
    });
    Ok(Arc::new(found.collect::<StringArray>()))
}

fn lists(call: &Call<'_>, shown: fn(&str) -> Option<Cow<'_, str>>) -> Result<ArrayRef> {
    let mut lists = ListBuilder::new(StringBuilder::new());
    for json in call.cells(0)?.iter() {
        lists.append_value(array(&json).unwrap_or_default().into_iter().map(|item| shown(item.get())));
    }
    Ok(Arc::new(lists.finish()))
}

fn array<'a>(json: &Cell<'a>) -> Option<Vec<&'a RawValue>> {
    if let Cell::Text(text) = json { serde_json::from_str(text).ok() } else { None }
}

fn text(json: &str) -> Option<Cow<'_, str>> {
    if json.starts_with('"') { text_of(json) } else { (json != "null").then_some(json.into()) }
}
