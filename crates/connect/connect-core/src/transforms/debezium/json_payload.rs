//! Schemas for JSON that comes without one.

use std::sync::Arc;

use ottla_connect_data::json::read_exactly_in_order;
use ottla_connect_data::{Bytes, Field, Kind, Schema, SchemaAndValue, Struct, Value};

use super::super::data::{checked, with_basics};

/// What becomes of values that do not tell their type.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Unclear {
    /// Null is a value of optional bytes. Otherwise its field is left out.
    pub(super) keeps_null: bool,
    /// An empty list is one of optional texts. Otherwise its field is left out.
    pub(super) keeps_empty_list: bool,
}

/// The struct in a text, or what is wrong with it.
pub(super) fn read(text: &[u8], name: Option<&str>, unclear: Unclear) -> Result<SchemaAndValue, String> {
    if !text.starts_with(b"{") {
        return Err("a JSON object is expected".to_owned());
    }
    let json = read_exactly_in_order(&Bytes::copy_from_slice(text)).map_err(|error| error.to_string())?;
    let schema = unclear.schema(name, &json)?.ok_or("a JSON object is expected")?;
    let schema = Arc::new(schema);
    let value = value(&schema, json)?;
    Ok(SchemaAndValue { schema: Some(schema), value })
}

impl Unclear {
    /// The schema of a value; none if it does not tell its type.
    fn schema(self, name: Option<&str>, json: &Value) -> Result<Option<Schema>, String> {
        let kind = match json {
            Value::Null if self.keeps_null => Kind::Bytes,
            Value::Array(elements) if elements.is_empty() && self.keeps_empty_list => {
                Kind::Array(Schema::new(Kind::String).optional().shared())
            }
            Value::Null => return Ok(None),
            Value::Array(elements) if elements.is_empty() => return Ok(None),
            Value::Array(elements) => Kind::Array(Arc::new(self.element(name, elements)?)),
            Value::Map(entries) => {
                let mut fields = Vec::new();
                for (key, value) in entries {
                    let key = key.as_str().unwrap_or_default();
                    let path = match name.filter(|name| !name.trim().is_empty()) {
                        Some(name) => format!("{name}.{key}"),
                        None => key.to_owned(),
                    };
                    let schema = self.schema(Some(&path), value)?;
                    fields.extend(schema.map(|schema| Field::new(key, schema)));
                }
                let schema = Schema::new(checked(fields).map_err(|failure| failure.cause)?).optional();
                return Ok(Some(name.into_iter().fold(schema, |schema, name| schema.named(name))));
            }
            Value::Int64(number) if i32::try_from(*number).is_ok() => Kind::Int32,
            Value::Int64(_) => Kind::Int64,
            Value::Float64(_) => Kind::Float64,
            Value::Boolean(_) => Kind::Boolean,
            _ => Kind::String,
        };
        Ok(Some(Schema::new(kind).optional()))
    }

    /// The schema of a list's elements, which must have one type. Structs may lack fields of others.
    fn element(self, name: Option<&str>, elements: &[Value]) -> Result<Schema, String> {
        let mut known = elements.iter().filter(|element| !element.is_null());
        let Some(first) = known.next() else {
            return self.schema(None, &Value::Null)?.ok_or_else(|| "an array contains only nulls".to_owned());
        };
        if let Value::Map(_) = first {
            let mut distinct: Vec<Schema> = Vec::new();
            for element in std::iter::once(first).chain(known) {
                let Value::Map(_) = element else { return Err(mixed()) };
                let schema = self.schema(name, element)?.ok_or_else(mixed)?;
                if !distinct.contains(&schema) {
                    distinct.push(schema);
                }
            }
            return merged(distinct);
        }
        let schema =
            self.schema(None, first)?.ok_or_else(|| "an array contains only empty arrays".to_owned())?;
        for element in known {
            let is_same = match (first, element) {
                (Value::Array(_), Value::Array(_)) => true,
                _ => self.schema(None, element)?.as_ref() == Some(&schema),
            };
            if !is_same {
                return Err(mixed());
            }
        }
        Ok(schema)
    }
}

fn mixed() -> String {
    "an array contains values of different types".to_owned()
}

/// A struct with the fields of all. A field that is null in one of them has the type of the others.
fn merged(schemas: Vec<Schema>) -> Result<Schema, String> {
    let is_single = schemas.len() == 1;
    let mut schemas = schemas.into_iter();
    let first = schemas.next().ok_or_else(mixed)?;
    if is_single {
        return Ok(first);
    }
    let mut fields = first.fields().to_vec();
    for field in schemas.flat_map(|schema| schema.fields().to_vec()) {
        match fields.iter_mut().find(|known| known.name == field.name) {
            Some(known) if *known.schema.kind() == Kind::Bytes => *known = field,
            Some(known) => known.schema = widened(&known.schema, &field.schema)?,
            None => fields.push(field),
        }
    }
    Ok(with_basics(&first, checked(fields).map_err(|failure| failure.cause)?))
}

/// A schema whose structs also have the fields that they have only in another.
fn widened(known: &Arc<Schema>, other: &Arc<Schema>) -> Result<Arc<Schema>, String> {
    let kind = match (known.kind(), other.kind()) {
        _ if known == other => return Ok(known.clone()),
        (Kind::Struct(_), Kind::Struct(_)) => {
            merged(vec![Schema::clone(known), Schema::clone(other)])?.kind().clone()
        }
        (Kind::Array(element), Kind::Array(other)) => Kind::Array(widened(element, other)?),
        _ => return Ok(known.clone()),
    };
    let schema = with_basics(known, kind);
    Ok(if known.is_optional() { schema.optional() } else { schema }.shared())
}

fn value(schema: &Arc<Schema>, json: Value) -> Result<Value, String> {
    match (schema.kind(), json) {
        (_, Value::Null) => Ok(Value::Null),
        (Kind::Struct(fields), Value::Map(entries)) => {
            let mut values = vec![Value::Null; fields.len()];
            for (key, json) in entries {
                match schema.field(key.as_str().unwrap_or_default()) {
                    Some((index, schema)) => values[index] = value(schema, json)?,
                    None if json.is_null() || json == Value::Array(Vec::new()) => {}
                    None => return Err(mixed()),
                }
            }
            Ok(Struct::new(schema.clone(), values).into())
        }
        (Kind::Array(element), Value::Array(elements)) => {
            elements.into_iter().map(|json| value(element, json)).collect::<Result<_, _>>().map(Value::Array)
        }
        (Kind::Int32, Value::Int64(number)) => i32::try_from(number).map(Value::Int32).map_err(|_| mixed()),
        (Kind::Int64, Value::Int64(number)) if i32::try_from(number).is_err() => Ok(number.into()),
        (Kind::Float64, json @ Value::Float64(_))
        | (Kind::Boolean, json @ Value::Boolean(_))
        | (Kind::String, json @ Value::String(_)) => Ok(json),
        _ => Err(mixed()),
    }
}
