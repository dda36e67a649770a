//! Reading values and schemas from JSON.

use std::borrow::Cow;
use std::str::FromStr;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use bytestring::ByteString;

use super::JsonOptions;
use super::json_schema::{Dialect, entry_of, is_union, suited};
use super::number::{self, LongNumbers, is_integral};
use super::parse::{Json, Member};
use crate::hash_map::{sort_as_hash_map, with_distinct_keys};
use crate::logical::{DAY_MS, Logical, decimal_value};
use crate::{DataError, Field, Kind, Schema, Struct, Value};

type Result<T> = std::result::Result<T, DataError>;

/// Texts of values share the memory of the record that they are read from.
pub(super) struct Reader<'a> {
    pub(super) source: &'a Bytes,
    pub(super) options: &'a JsonOptions,
    /// Whether maps get the order in which Java would return them, or keep that of the text.
    pub(super) sorts_maps: bool,
    pub(super) dialect: Dialect,
}

impl Reader<'_> {
    /// The value of JSON for a schema.
    pub(super) fn value(&self, schema: Option<&Arc<Schema>>, json: &Json<'_>) -> Result<Value> {
        let Some(schema) = schema else { return self.schemaless(json) };
        let kind = schema.kind();
        if *json == Json::Null {
            // Confluent's converter keeps null only where the schema allows it.
            let takes_default = self.options.replace_null_with_default
                || self.dialect == Dialect::JsonSchema && !schema.is_optional();
            return match schema.default_value().filter(|_| takes_default) {
                Some(default) => Ok(default.clone()),
                None if schema.is_optional() => Ok(Value::Null),
                None => Err(DataError::new(format!("Invalid null value for required {} field", kind.name()))),
            };
        }
        if let Some(logical) = Logical::of(schema) {
            return self.logical(logical, schema, json);
        }
        if self.dialect == Dialect::JsonSchema && is_union(schema) {
            return self.union(schema, json);
        }
        let found = node_type(json);
        let value = match (kind, json) {
            (Kind::Boolean, Json::Boolean(value)) => Some(Value::Boolean(*value)),
            (Kind::Int8, _) => integer(json).map(Value::Int8),
            (Kind::Int16, _) => integer(json).map(Value::Int16),
            (Kind::Int32, _) => integer(json).map(Value::Int32),
            (Kind::Int64, _) => integer(json).map(Value::Int64),
            (Kind::Float32, _) => floating(json, f32::is_finite).map(Value::Float32),
            (Kind::Float64, Json::Number(text)) if self.would_round(text) => {
                let (shown, key) = (text.get(..60).unwrap_or(text), LongNumbers::KEY);
                return Err(DataError::new(format!(
                    "The number {shown} does not fit into 64 bits; write it as text, or set {key}=round to round it"
                )));
            }
            (Kind::Float64, _) => floating(json, f64::is_finite).map(Value::Float64),
            (Kind::String, Json::String(text)) => Some(Value::String(self.text(text))),
            (Kind::Bytes, Json::String(text)) => {
                let bytes = STANDARD.decode(&**text);
                Some(bytes.map_err(|error| DataError::new(format!("Invalid bytes field: {error}")))?.into())
            }
            (Kind::Array(element), Json::Array(elements)) => {
                let values = elements.iter().map(|json| self.value(Some(element), json));
                Some(Value::Array(values.collect::<Result<_>>()?))
            }
            (Kind::Map(key, value), _) => Some(self.map(key, value, json)?),
            (Kind::Struct(fields), Json::Object(members)) => Some(self.row(schema, fields, members)?),
            (Kind::Struct(_), _) => {
                let message = format!("Structs should be encoded as JSON objects, but found {found}");
                return Err(DataError::new(message));
            }
            _ => None,
        };
        value.ok_or_else(|| {
            let shown = match json {
                Json::Number(number) => format!("the number {}", number.get(..40).unwrap_or(number)),
                _ => found.to_owned(),
            };
            DataError::new(format!("Invalid value for {} field: found {shown}", kind.name()))
        })
    }

    /// JSON Schema's `number` has any number of digits, unlike Connect's `double`.
    fn would_round(&self, text: &str) -> bool {
        self.dialect == Dialect::JsonSchema
            && self.options.long_numbers != LongNumbers::Round
            && !text.parse().is_ok_and(|float| number::is_same(text, float))
    }

    fn schemaless(&self, json: &Json<'_>) -> Result<Value> {
        Ok(match json {
            Json::Null => Value::Null,
            Json::Boolean(value) => Value::Boolean(*value),
            Json::Number(text) => number::value(text, self.options.long_numbers)?,
            Json::String(text) => Value::String(self.text(text)),
            // Plain loops, since each adapter of an iterator adds a stack frame to each level.
            Json::Array(elements) => {
                let mut values = Vec::with_capacity(elements.len());
                for json in elements {
                    values.push(self.schemaless(json)?);
                }
                Value::Array(values)
            }
            Json::Object(members) => {
                let mut entries = Vec::with_capacity(members.len());
                for (name, json) in members {
                    entries.push((Value::String(self.text(name)), self.schemaless(json)?));
                }
                self.map_of(entries)
            }
        })
    }

    fn map_of(&self, mut entries: Vec<(Value, Value)>) -> Value {
        if self.sorts_maps {
            sort_as_hash_map(&mut entries);
        }
        Value::Map(entries)
    }

    /// Text without escapes is part of the source; other text is copied.
    fn text(&self, text: &str) -> ByteString {
        let is_part = self.source.as_ptr_range().contains(&text.as_ptr()) && !text.is_empty();
        let shared = is_part.then(|| ByteString::try_from(self.source.slice_ref(text.as_bytes())));
        shared.and_then(|text| text.ok()).unwrap_or_else(|| text.into())
    }

    fn logical(&self, logical: Logical, schema: &Schema, json: &Json<'_>) -> Result<Value> {
        let found = node_type(json);
        match (logical, json) {
            (Logical::Decimal, Json::Number(number)) => decimal_value(schema, number.parse()?),
            (Logical::Decimal, Json::String(text)) => match STANDARD.decode(&**text) {
                Ok(bytes) if !bytes.is_empty() => Ok(bytes.into()),
                _ => Err(DataError::new("Invalid bytes for Decimal field")),
            },
            (Logical::Decimal, _) => Err(DataError::new(format!(
                "Invalid type for Decimal, underlying representation should be numeric or bytes but was {found}"
            ))),
            (Logical::Timestamp, _) => integer(json).map(Value::Int64).ok_or_else(|| {
                DataError::new(format!(
                    "Invalid type for Timestamp, underlying representation should be integral but was {found}"
                ))
            }),
            (Logical::Date | Logical::Time, _) => {
                let number: i32 = integer(json).ok_or_else(|| {
                    DataError::new(format!(
                        "Invalid type for {logical:?}, underlying representation should be integer but was {found}"
                    ))
                })?;
                if logical == Logical::Time && !(0..=DAY_MS).contains(&i64::from(number)) {
                    return Err(DataError::new(
                        "Time values must use number of milliseconds greater than 0 and less than 86400000",
                    ));
                }
                Ok(Value::Int32(number))
            }
        }
    }

    fn map(&self, key: &Arc<Schema>, value: &Arc<Schema>, json: &Json<'_>) -> Result<Value> {
        let found = node_type(json);
        let is_json_schema = self.dialect == Dialect::JsonSchema;
        if *key.kind() == Kind::String && !(is_json_schema && key.is_optional()) {
            let Json::Object(members) = json else {
                let message =
                    format!("Maps with string fields should be encoded as JSON objects, but found {found}");
                return Err(DataError::new(message));
            };
            let entry = |(name, json): &Member<'_>| {
                Ok((Value::String(self.text(name)), self.value(Some(value), json)?))
            };
            return Ok(self.map_of(members.iter().map(entry).collect::<Result<_>>()?));
        }
        let Json::Array(pairs) = json else {
            return Err(DataError::new(format!(
                "Maps with non-string fields should be encoded as JSON array of tuples, but found {found}"
            )));
        };
        let mut entries = Vec::with_capacity(pairs.len());
        for pair in pairs {
            if is_json_schema {
                let [first, second] = entry_of(pair)?;
                entries.push((self.value(Some(key), &first)?, self.value(Some(value), &second)?));
                continue;
            }
            let Json::Array(pair) = pair else {
                let found = node_type(pair);
                return Err(DataError::new(format!(
                    "Found invalid map entry instead of array tuple: {found}"
                )));
            };
            let [first, second] = &pair[..] else {
                let length = pair.len();
                let message = format!("Found invalid map entry, expected length 2 but found :{length}");
                return Err(DataError::new(message));
            };
            entries.push((self.value(Some(key), first)?, self.value(Some(value), second)?));
        }
        Ok(self.map_of(with_distinct_keys(entries)))
    }

    /// A struct in which only the member has a value that suits the JSON.
    fn union(&self, schema: &Arc<Schema>, json: &Json<'_>) -> Result<Value> {
        let unsuited = || DataError::new("Did not find matching oneof field for data");
        let place = suited(schema, json).ok_or_else(unsuited)?;
        let mut values = vec![Value::Null; schema.fields().len()];
        values[place] = self.value(Some(&schema.fields()[place].schema), json)?;
        Ok(Struct::new(schema.clone(), values).into())
    }

    fn row(&self, schema: &Arc<Schema>, fields: &[Field], members: &[Member<'_>]) -> Result<Value> {
        let mut values = Vec::with_capacity(fields.len());
        for (place, field) in fields.iter().enumerate() {
            // Writers keep the order of the schema, so the member is mostly found at once.
            let is_named = |member: &&Member<'_>| *member.0 == *field.name;
            let member = members.get(place).filter(is_named).or_else(|| members.iter().find(is_named));
            if member.is_none() && self.dialect == Dialect::JsonSchema {
                // A schema need not say that a property may be missing.
                values.push(field.schema.default_value().cloned().unwrap_or_default());
                continue;
            }
            let json = member.map_or(&Json::Null, |(_, json)| json);
            values.push(self.value(Some(&field.schema), json)?);
        }
        Ok(Struct::new(schema.clone(), values).into())
    }

    /// The schema that JSON describes; none for null.
    pub(super) fn schema(&self, json: &Json<'_>) -> Result<Option<Schema>> {
        let Json::Object(members) = json else {
            return if *json == Json::Null {
                Ok(None)
            } else {
                Err(DataError::new("Schema must contain 'type' field"))
            };
        };
        let mut schema = Schema::new(self.kind(members)?);
        if matches!(member(members, "optional"), Some(Json::Boolean(true))) {
            schema = schema.optional();
        }
        if let Some(name) = text_member(members, "name") {
            schema = schema.named(self.text(name));
        }
        if let Some(version) = member(members, "version").and_then(integer) {
            schema = schema.versioned(version);
        }
        if let Some(doc) = text_member(members, "doc") {
            schema = schema.documented(self.text(doc));
        }
        if let Some(Json::Object(parameters)) = member(members, "parameters") {
            for (key, value) in parameters {
                let Json::String(value) = value else {
                    return Err(DataError::new("Schema parameters must have string values."));
                };
                schema = schema.with_parameter(self.text(key), self.text(value));
            }
        }
        if let Some(default) = member(members, "default") {
            let value = self.value(Some(&Arc::new(schema.clone())), default)?;
            schema = schema.with_default(value);
        }
        Ok(Some(schema))
    }

    fn kind(&self, members: &[Member<'_>]) -> Result<Kind> {
        let name =
            text_member(members, "type").ok_or_else(|| DataError::new("Schema must contain 'type' field"))?;
        let part = |name: &str, missing: &str| {
            let part = member(members, name).map(|json| self.schema(json)).transpose()?.flatten();
            part.map(Arc::new).ok_or_else(|| DataError::new(missing))
        };
        Ok(match &**name {
            "boolean" => Kind::Boolean,
            "int8" => Kind::Int8,
            "int16" => Kind::Int16,
            "int32" => Kind::Int32,
            "int64" => Kind::Int64,
            "float" => Kind::Float32,
            "double" => Kind::Float64,
            "bytes" => Kind::Bytes,
            "string" => Kind::String,
            "array" => Kind::Array(part("items", "Array schema did not specify the element type")?),
            "map" => Kind::Map(
                part("keys", "Map schema did not specify the key type")?,
                part("values", "Map schema did not specify the value type")?,
            ),
            "struct" => Kind::Struct(self.fields(members)?),
            _ => return Err(DataError::new(format!("Unknown schema type: {name}"))),
        })
    }

    fn fields(&self, members: &[Member<'_>]) -> Result<Vec<Field>> {
        let Some(Json::Array(fields)) = member(members, "fields") else {
            return Err(DataError::new("Struct schema's \"fields\" argument is not an array."));
        };
        let mut found: Vec<Field> = Vec::with_capacity(fields.len());
        for json in fields {
            let name = match json {
                Json::Object(members) => text_member(members, "field"),
                _ => None,
            };
            let name =
                name.ok_or_else(|| DataError::new("Struct schema's field name not specified properly"))?;
            let schema =
                self.schema(json)?.ok_or_else(|| DataError::new("Schema must contain 'type' field"))?;
            if found.iter().any(|field| field.name == **name) {
                let message = format!("Cannot create field because of field name duplication {name}");
                return Err(DataError::new(message));
            }
            found.push(Field::new(self.text(name), schema));
        }
        Ok(found)
    }
}

fn member<'a, 'b>(members: &'a [Member<'b>], name: &str) -> Option<&'a Json<'b>> {
    members.iter().find(|(known, _)| known == name).map(|(_, json)| json)
}

fn text_member<'a, 'b>(members: &'a [Member<'b>], name: &str) -> Option<&'a Cow<'b, str>> {
    match member(members, name) {
        Some(Json::String(text)) => Some(text),
        _ => None,
    }
}

/// An integer that fits. Java would cut off what does not.
fn integer<T: TryFrom<i64>>(json: &Json<'_>) -> Option<T> {
    let Json::Number(number) = json else { return None };
    let number = if is_integral(number) {
        number.parse().ok()?
    } else {
        number.parse::<crate::Decimal>().ok()?.with_scale(0)?.to_string().parse::<i64>().ok()?
    };
    number.try_into().ok()
}

/// A number within its type's range, or the word that stands for one that JSON does not have.
fn floating<T: FromStr + Copy>(json: &Json<'_>, is_finite: fn(T) -> bool) -> Option<T> {
    match json {
        Json::Number(number) => number.parse().ok().filter(|number| is_finite(*number)),
        Json::String(word) if matches!(&**word, "NaN" | "Infinity" | "-Infinity") => word.parse().ok(),
        _ => None,
    }
}

/// The name that Jackson gives to a value's type.
const fn node_type(json: &Json<'_>) -> &'static str {
    match json {
        Json::Null => "NULL",
        Json::Boolean(_) => "BOOLEAN",
        Json::Number(_) => "NUMBER",
        Json::String(_) => "STRING",
        Json::Array(_) => "ARRAY",
        Json::Object(_) => "OBJECT",
    }
}
