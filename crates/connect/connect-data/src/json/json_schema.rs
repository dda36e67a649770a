//! The form of values in Confluent's `JsonSchemaConverter`. It is that of [`JsonConverter`](super::JsonConverter), but for maps
//! without text keys, unions, and missing fields.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;

use super::parse::{self, Json, Member};
use super::read::Reader;
use super::write::Writer;
use super::{JsonOptions, unreadable};
use crate::{DataError, Kind, Schema, Struct, Value};

/// The name of structs that stand for a union: one of their fields has a value.
pub const UNION: &str = "io.confluent.connect.json.OneOf";

/// Who reads and writes the values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    /// `JsonConverter`
    Connect,
    /// `JsonSchemaConverter`
    JsonSchema,
}

/// Appends a value as `JsonSchemaConverter` writes it.
///
/// # Errors
///
/// The value does not suit the schema.
pub fn write_value(
    options: &JsonOptions,
    schema: &Schema,
    value: &Value,
    out: &mut Vec<u8>,
) -> Result<(), DataError> {
    let json = String::with_capacity(256);
    let mut writer = Writer { json, options, dialect: Dialect::JsonSchema };
    writer.value(Some(schema), value)?;
    out.extend_from_slice(writer.json.as_bytes());
    Ok(())
}

/// Reads a value that `JsonSchemaConverter` has written.
///
/// # Errors
///
/// The bytes are no JSON, or their value does not suit the schema.
pub fn read_value(options: &JsonOptions, schema: &Arc<Schema>, bytes: &Bytes) -> Result<Value, DataError> {
    let text = std::str::from_utf8(bytes).map_err(|error| unreadable(&error.to_string()))?;
    let json = parse::parse(text).map_err(|error| unreadable(&error.to_string()))?;
    let reader = Reader { source: bytes, options, sorts_maps: true, dialect: Dialect::JsonSchema };
    reader.value(Some(schema), &json)
}

/// Whether a schema stands for a union.
pub(super) fn is_union(schema: &Schema) -> bool {
    schema.name() == Some(UNION) && matches!(schema.kind(), Kind::Struct(_))
}

/// The first member of a union with a value, and its schema.
pub(super) fn member_of(row: &Struct) -> Option<(&Schema, &Value)> {
    let mut members = row.schema().fields().iter().zip(row.values());
    members.find(|(_, value)| !value.is_null()).map(|(field, value)| (&*field.schema, value))
}

/// The key and the value of a map's entry.
pub(super) fn entry_of<'j, 'a>(entry: &'j Json<'a>) -> Result<[Cow<'j, Json<'a>>; 2], DataError> {
    let Json::Object(members) = entry else {
        return Err(DataError::new("Found invalid map entry instead of object"));
    };
    let part = |name: &str| {
        let found = members.iter().find(|(known, _)| known == name);
        found.map_or(Cow::Owned(Json::Null), |(_, value)| Cow::Borrowed(value))
    };
    Ok([part("key"), part("value")])
}

/// The member of a union whose values look most like this one.
pub(super) fn suited(schema: &Schema, json: &Json<'_>) -> Option<usize> {
    let fields = schema.fields();
    if let Some(place) = fields.iter().position(|field| is_simple(field.schema.kind(), json)) {
        return Some(place);
    }
    let Json::Object(members) = json else { return None };
    let structs =
        fields.iter().enumerate().filter(|(_, field)| matches!(field.schema.kind(), Kind::Struct(_)));
    let ranked =
        structs.map(|(place, field)| (shared_names(&field.schema, members), std::cmp::Reverse(place)));
    ranked.max().map(|(_, place)| place.0)
}

fn is_simple(kind: &Kind, json: &Json<'_>) -> bool {
    match (kind, json) {
        (Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64, Json::Number(number)) => {
            !number.contains(['.', 'e', 'E'])
        }
        (Kind::Float32 | Kind::Float64 | Kind::Bytes, Json::Number(_))
        | (Kind::Boolean, Json::Boolean(_))
        | (Kind::String | Kind::Bytes, Json::String(_))
        | (Kind::Array(_), Json::Array(_))
        | (Kind::Map(..), Json::Object(_) | Json::Array(_)) => true,
        _ => false,
    }
}

/// How many members an object has that are fields of a struct, with those of the objects within it.
fn shared_names(schema: &Schema, members: &[Member<'_>]) -> usize {
    let shared = members.iter().filter_map(|(name, json)| {
        let (_, inner) = schema.field(name)?;
        Some(match json {
            Json::Object(members) => 1 + shared_names(inner, members),
            _ => 1,
        })
    });
    shared.sum()
}
