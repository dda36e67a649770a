//! Keys and values of records as documents.

use std::borrow::Cow;

use mongodb::bson::{RawBsonRef, RawDocument};
use ottla_connect_core::transforms::extended_json::{self, Bson, Document};
use ottla_connect_data::logical::{self, Logical};
use ottla_connect_data::{Decimal, Kind, Schema, Value, java_text};

use crate::encode::check_depth;

const DAY_MS: i64 = 86_400_000;

/// A struct, a map, JSON in a text, or BSON in bytes.
pub(super) fn read<'a>(schema: Option<&'a Schema>, value: &'a Value) -> Result<Document<'a>, String> {
    match value {
        Value::String(text) => extended_json::document(text),
        Value::Bytes(bytes) => {
            let raw = RawDocument::from_bytes(bytes)
                .map_err(|_| "the data is not valid BSON; set value.converter or key.converter to match the topic's format")?;
            decode(raw, 0)
        }
        _ => match convert(schema, value, 0)? {
            Bson::Document(document) => Ok(document),
            _ => Err(
                "it is not a struct, map, JSON or BSON; use the HoistField transform to wrap it in a field"
                    .to_owned(),
            ),
        },
    }
}

/// A field of a struct or a map, with its schema.
pub(super) fn member<'a>(value: &'a Value, name: &str) -> Option<(Option<&'a Schema>, &'a Value)> {
    match value {
        Value::Struct(row) => {
            row.schema().field(name).map(|(at, schema)| (Some(&**schema), &row.values()[at]))
        }
        Value::Map(entries) => {
            entries.iter().find(|(key, _)| key.as_str() == Some(name)).map(|(_, value)| (None, value))
        }
        _ => None,
    }
}

fn convert<'a>(schema: Option<&'a Schema>, value: &'a Value, depth: usize) -> Result<Bson<'a>, String> {
    check_depth(depth)?;
    let inner = match schema.map(Schema::kind) {
        Some(Kind::Array(inner) | Kind::Map(_, inner)) => Some(&**inner),
        _ => None,
    };
    Ok(match (value, schema.and_then(Logical::of)) {
        (Value::Int32(days), Some(Logical::Date)) => Bson::Date(i64::from(*days) * DAY_MS),
        (Value::Int32(millis), Some(Logical::Time)) => Bson::Date((*millis).into()),
        (Value::Int64(millis), Some(Logical::Timestamp)) => Bson::Date(*millis),
        (Value::Bytes(bytes), Some(Logical::Decimal)) if let Some(schema) = schema => {
            let number = logical::scale(schema).and_then(|scale| Ok(Decimal::from_unscaled(bytes, scale)?));
            Bson::Decimal(number.map_err(|error| error.to_string())?.to_string().into())
        }
        (Value::Null, _) => Bson::Null,
        (Value::Boolean(value), _) => Bson::Boolean(*value),
        (Value::Int8(number), _) => Bson::Int32((*number).into()),
        (Value::Int16(number), _) => Bson::Int32((*number).into()),
        (Value::Int32(number), _) => Bson::Int32(*number),
        (Value::Int64(number), _) => Bson::Int64(*number),
        (Value::Float32(number), _) => Bson::Double((*number).into()),
        (Value::Float64(number), _) => Bson::Double(*number),
        (Value::String(text), _) => Bson::Text(Cow::Borrowed(text)),
        (Value::Bytes(bytes), _) => Bson::Binary(0, bytes.to_vec()),
        (Value::Array(elements), _) => Bson::Array(
            elements.iter().map(|element| convert(inner, element, depth + 1)).collect::<Result<_, _>>()?,
        ),
        (Value::Map(entries), _) => {
            let name =
                |key: &'a Value| key.as_str().map_or_else(|| java_text(None, key).into(), Cow::Borrowed);
            let fields =
                entries.iter().map(|(key, value)| Ok((name(key), convert(inner, value, depth + 1)?)));
            Bson::Document(fields.collect::<Result<_, String>>()?)
        }
        (Value::Struct(row), _) => {
            let fields = row.schema().fields().iter().zip(row.values());
            let fields = fields.map(|(field, value)| {
                Ok((Cow::Borrowed(&*field.name), convert(Some(&field.schema), value, depth + 1)?))
            });
            Bson::Document(fields.collect::<Result<_, String>>()?)
        }
    })
}

fn decode(raw: &RawDocument, depth: usize) -> Result<Document<'_>, String> {
    check_depth(depth)?;
    let fields = raw.iter().map(|field| {
        let (name, value) = field.map_err(|error| format!("the data is not valid BSON: {error}"))?;
        Ok((name.as_str().into(), decode_value(value, depth + 1)?))
    });
    fields.collect()
}

fn decode_value(value: RawBsonRef<'_>, depth: usize) -> Result<Bson<'_>, String> {
    Ok(match value {
        RawBsonRef::Document(document) => Bson::Document(decode(document, depth)?),
        RawBsonRef::Array(array) => {
            let fields = RawDocument::from_bytes(array.as_bytes()).map_err(|error| error.to_string())?;
            Bson::Array(decode(fields, depth)?.into_iter().map(|(_, element)| element).collect())
        }
        RawBsonRef::JavaScriptCodeWithScope(code) => {
            Bson::Code(code.code.into(), Some(decode(code.scope, depth)?))
        }
        RawBsonRef::JavaScriptCode(code) => Bson::Code(code.into(), None),
        RawBsonRef::String(text) => Bson::Text(text.into()),
        RawBsonRef::Symbol(text) => Bson::Symbol(text.into()),
        RawBsonRef::Boolean(value) => Bson::Boolean(value),
        RawBsonRef::Int32(number) => Bson::Int32(number),
        RawBsonRef::Int64(number) => Bson::Int64(number),
        RawBsonRef::Double(number) => Bson::Double(number),
        RawBsonRef::Decimal128(number) => Bson::Decimal(number.to_string().into()),
        RawBsonRef::ObjectId(id) => Bson::ObjectId(id.bytes()),
        RawBsonRef::Binary(binary) => Bson::Binary(binary.subtype.into(), binary.bytes.to_vec()),
        RawBsonRef::DateTime(time) => Bson::Date(time.timestamp_millis()),
        RawBsonRef::Timestamp(at) => Bson::Timestamp(at.time, at.increment),
        RawBsonRef::RegularExpression(regex) => {
            Bson::Regex(regex.pattern.as_str().into(), regex.options.as_str().into())
        }
        RawBsonRef::Null => Bson::Null,
        RawBsonRef::Undefined => Bson::Undefined,
        RawBsonRef::MinKey => Bson::MinKey,
        RawBsonRef::MaxKey => Bson::MaxKey,
        RawBsonRef::DbPointer(_) => {
            return Err("it contains a BSON DBPointer, which requires ottla.runtime=java".to_owned());
        }
    })
}
