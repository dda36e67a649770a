//! Default values in Avro schemas, which are JSON.

use std::sync::Arc;

use ottla_connect_data::{Field, Kind, Schema, Struct, Value, java_text};
use ottla_schema::Json;
use ottla_schema::avro::{Avro, Kind as AvroKind};

use super::names::{has_text_keys, is_union};
use super::options::AvroOptions;

/// The JSON of a default, and whether it can be the default of a field in Avro. If not, it may only stand in
/// `connect.default`: Avro knows neither NaN there nor maps whose keys are not text.
pub(super) fn default_json(options: AvroOptions, schema: &Schema, value: &Value) -> (Json, bool) {
    let mut is_avro = true;
    let json = json(options, schema, value, &mut is_avro);
    (json, is_avro)
}

fn json(options: AvroOptions, schema: &Schema, value: &Value, is_avro: &mut bool) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Boolean(value) => Json::Bool(*value),
        Value::Int8(_) | Value::Int16(_) | Value::Int32(_) | Value::Int64(_) => {
            Json::Number(value.as_i64().unwrap_or_default().to_string())
        }
        Value::Float32(_) | Value::Float64(_) => {
            let text = java_text(None, value);
            if text.ends_with(|last: char| last.is_ascii_digit()) {
                return Json::Number(text);
            }
            *is_avro = false;
            Json::String(text)
        }
        Value::String(text) => Json::String(text.to_string()),
        // Each byte is the character with its number.
        Value::Bytes(bytes) => Json::String(bytes.iter().map(|byte| char::from(*byte)).collect()),
        Value::Array(values) => {
            let Kind::Array(element) = schema.kind() else { return Json::Null };
            Json::Array(values.iter().map(|value| json(options, element, value, is_avro)).collect())
        }
        Value::Map(entries) => {
            let Kind::Map(key_schema, value_schema) = schema.kind() else { return Json::Null };
            if has_text_keys(key_schema) {
                let entry = |(key, value): &(Value, Value)| {
                    let key = key.as_str().unwrap_or_default().to_owned();
                    (key, json(options, value_schema, value, is_avro))
                };
                return Json::Object(entries.iter().map(entry).collect());
            }
            *is_avro &= entries.is_empty();
            let entry = |(key, value): &(Value, Value)| {
                let key = json(options, key_schema, key, is_avro);
                Json::Array(vec![key, json(options, value_schema, value, is_avro)])
            };
            Json::Array(entries.iter().map(entry).collect())
        }
        Value::Struct(row) => {
            let fields = schema.fields().iter().zip(row.values());
            let mut fields = fields.map(|(field, value)| {
                let value = if value.is_null() { field.schema.default_value() } else { Some(value) };
                (options.name(&field.name).into_owned(), &field.schema, value.unwrap_or(&Value::Null))
            });
            if is_union(schema) {
                let member = fields.find(|(_, _, value)| !value.is_null());
                return member.map_or(Json::Null, |(_, schema, value)| json(options, schema, value, is_avro));
            }
            Json::Object(
                fields.map(|(name, schema, value)| (name, json(options, schema, value, is_avro))).collect(),
            )
        }
    }
}

/// The value of a default, or none if it does not suit its type. Confluent's converter leaves such defaults out, too.
pub(super) fn default_value(avro: &Avro, id: usize, schema: &Arc<Schema>, json: &Json) -> Option<Value> {
    let whole = || match json {
        Json::Number(text) => text.parse::<i64>().ok(),
        _ => None,
    };
    let float = || match json {
        Json::Number(text) | Json::String(text) => text.parse::<f64>().ok(),
        _ => None,
    };
    let kind = &avro.types[id].kind;
    if let AvroKind::Union(types) = kind {
        let mut types = types.iter().filter(|id| !matches!(avro.types[**id].kind, AvroKind::Null));
        return match json {
            Json::Null => Some(Value::Null),
            _ if is_union(schema) => None,
            _ => default_value(avro, *types.next()?, schema, json),
        };
    }
    Some(match (schema.kind(), json) {
        (Kind::Int8, _) => i8::try_from(whole()?).ok()?.into(),
        (Kind::Int16, _) => i16::try_from(whole()?).ok()?.into(),
        (Kind::Int32, _) => i32::try_from(whole()?).ok()?.into(),
        (Kind::Int64, _) => whole()?.into(),
        (Kind::Float32, _) => (float()? as f32).into(),
        (Kind::Float64, _) => float()?.into(),
        (Kind::Boolean, Json::Bool(value)) => (*value).into(),
        (Kind::String, Json::String(text)) => text.as_str().into(),
        (Kind::Bytes, Json::String(text)) => {
            let bytes = text.chars().map(|character| u8::try_from(u32::from(character)).ok());
            bytes.collect::<Option<Vec<u8>>>()?.into()
        }
        (Kind::Array(element), Json::Array(values)) => {
            let AvroKind::Array(items) = kind else { return None };
            let values = values.iter().map(|value| default_value(avro, *items, element, value));
            values.collect::<Option<Vec<_>>>()?.into()
        }
        (Kind::Map(_, value_schema), Json::Object(entries)) => {
            let AvroKind::Map(values) = kind else { return None };
            let entry = |(key, value): (&String, &Json)| {
                Some((key.as_str().into(), default_value(avro, *values, value_schema, value)?))
            };
            Value::Map(entries.iter().map(entry).collect::<Option<_>>()?)
        }
        (Kind::Struct(fields), Json::Object(entries)) => {
            let AvroKind::Record { fields: types, .. } = kind else { return None };
            let value = |(field, ty): (&Field, &ottla_schema::avro::Field)| {
                let given = entries.get(&ty.name).or(ty.default.as_ref());
                default_value(avro, ty.schema, &field.schema, given?)
            };
            let values = fields.iter().zip(types).map(value).collect::<Option<Vec<_>>>()?;
            Struct::new(Arc::clone(schema), values).into()
        }
        _ => return None,
    })
}
