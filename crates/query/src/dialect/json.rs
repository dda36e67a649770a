//! PostgreSQL's operators and functions for JSON, on columns of text.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int32Array, ListBuilder, StringArray, StringBuilder};
use ottla_schema::members::{self, text_of};
use serde_json::value::RawValue;

use super::functions::Call;
use crate::cells::Cell;
use crate::error::Result;

pub(super) const MEMBER: &str = "json_member";
pub(super) const MEMBER_TEXT: &str = "json_member_text";
pub(super) const LENGTH: &str = "json_length";
pub(super) const ITEMS: &str = "json_items";
pub(super) const ITEM_TEXTS: &str = "json_item_texts";

/// Our function that returns as a list what PostgreSQL's function with this name returns as rows.
pub(super) fn list_function(name: &str) -> Option<&'static str> {
    match name {
        "json_array_elements" | "jsonb_array_elements" => Some(ITEMS),
        "json_array_elements_text" | "jsonb_array_elements_text" => Some(ITEM_TEXTS),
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
