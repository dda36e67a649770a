//! Transforms of Debezium. All but the routers of topics leave records alone that are no change of a row.

pub(super) mod decode_logical_decoding_message_content;
mod document_struct;
pub(super) mod event_router;
pub mod extended_json;
pub(super) mod extract_new_document_state;
pub(super) mod extract_new_record_state;
mod json_payload;
mod logical_router;

pub(super) use self::logical_router::{by_logical_table_router, to_logical_topic_router};

use std::sync::Arc;

use ottla_connect_data::{Kind, Schema, SchemaAndValue, Struct, Value};

use super::data::{member, value_or_default};
use super::failure::{Failure, Outcome};

const ENVELOPE: &str = ".Envelope";

/// The struct of a change: the old and the new row, and where they come from.
fn envelope(data: &SchemaAndValue) -> Option<&Struct> {
    let name = data.schema.as_ref()?.name()?;
    data.value.as_struct().filter(|_| name.ends_with(ENVELOPE))
}

/// Whether a value has the parts of a change, with or without a schema.
fn has_parts_of_change(value: &Value) -> bool {
    ["op", "source", "after"].iter().all(|name| member(value, name).is_some())
}

/// Refuses a change if a field that the user hides is a column of its rows. Kafka's transforms see only the outermost fields, and
/// would publish the column.
pub(super) fn check_not_columns<'a>(
    value: &Value,
    hidden: impl IntoIterator<Item = &'a String>,
) -> Outcome<()> {
    if !has_parts_of_change(value) {
        return Ok(());
    }
    for name in hidden.into_iter().filter(|name| member(value, name).is_none()) {
        let column = name.strip_prefix("after.").or_else(|| name.strip_prefix("before.")).unwrap_or(name);
        let has_column = |row: &&str| member(value, row).is_some_and(|row| member(row, column).is_some());
        if ["after", "before"].iter().any(has_column) {
            return Err(Failure::data(format!(
                "{name} is a column inside a change event, where this transform cannot hide it; put ExtractNewRecordState before it, or set \
                 column.exclude.list in the source"
            )));
        }
    }
    Ok(())
}

/// The schema and the value of a field that must exist. Null stays null where the schema allows it.
fn field<'a>(row: &'a Struct, name: &str) -> Outcome<(&'a Arc<Schema>, &'a Value)> {
    let found = row.schema().field(name).and_then(|(_, schema)| {
        Some((schema, if schema.is_optional() { row.get(name) } else { value_or_default(row, name) }?))
    });
    found.ok_or_else(|| Failure::data(format!("{name} is not a valid field name")))
}

/// The text of a field that must be of this type, without its default.
fn text<'a>(row: &'a Struct, name: &str) -> Outcome<Option<&'a str>> {
    match field(row, name)?.0.kind() {
        Kind::String => Ok(row.get(name).and_then(Value::as_str)),
        _ => Err(Failure::data(format!("Field '{name}' is not of type STRING"))),
    }
}
