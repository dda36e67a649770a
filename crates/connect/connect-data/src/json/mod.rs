//! `JsonConverter`: values as JSON, with or without their schemas.
//!
//! It writes the bytes of `org.apache.kafka.connect.json.JsonConverter` and reads what that writes. Where
//! Java would silently change a value when it reads, this is an error: text in place of a number (Java: 0), a
//! number that does not fit (cut off), a second value after the first (left out).

pub mod json_schema;
mod number;
mod parse;
mod read;
mod write;

use std::str::FromStr;
use std::sync::Arc;

use bytes::Bytes;

use self::json_schema::Dialect;
pub use self::number::LongNumbers;
use self::parse::{Json, SyntaxError};
use self::read::Reader;
use self::write::Writer;
use crate::{DataError, Recent, Schema, SchemaAndValue, Value};

/// The settings of a [`JsonConverter`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JsonOptions {
    /// `schemas.enable`: whether records have the form `{"schema":…,"payload":…}`.
    pub schemas_enable: bool,
    /// `schemas.cache.size`: how many schemas are remembered, for each direction.
    pub schemas_cache_size: usize,
    /// `schema.content`: the schema of all records that are read, as JSON. They then have no envelope.
    pub schema_content: Option<String>,
    /// `decimal.format`
    pub decimal_format: DecimalFormat,
    /// `replace.null.with.default`: whether the default of a schema takes the place of null.
    pub replace_null_with_default: bool,
    /// `ottla.long.numbers`. The default here is Java's; [`converter`](crate::converter()) fails unless the setting says otherwise.
    pub long_numbers: LongNumbers,
}

impl Default for JsonOptions {
    fn default() -> Self {
        Self {
            schemas_enable: true,
            schemas_cache_size: 1000,
            schema_content: None,
            decimal_format: DecimalFormat::Base64,
            replace_null_with_default: true,
            long_numbers: LongNumbers::Round,
        }
    }
}

/// How decimals are written; both are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecimalFormat {
    /// The unscaled integer as bytes: `"BOI="`.
    Base64,
    /// A number: `12.50`.
    Numeric,
}

impl FromStr for DecimalFormat {
    type Err = ();

    fn from_str(name: &str) -> Result<Self, ()> {
        match name.to_ascii_uppercase().as_str() {
            "BASE64" => Ok(Self::Base64),
            "NUMERIC" => Ok(Self::Numeric),
            _ => Err(()),
        }
    }
}

/// Converts between values and JSON. It remembers schemas, so that an unchanged schema costs little.
#[derive(Debug)]
pub struct JsonConverter {
    options: JsonOptions,
    /// Schemas with their JSON.
    written: Recent<(Arc<Schema>, String)>,
    /// Schemas by their JSON.
    read: Recent<(String, Option<Arc<Schema>>)>,
    /// That of `schema.content`.
    fixed_schema: Option<Arc<Schema>>,
}

impl JsonConverter {
    /// A converter with these settings.
    ///
    /// # Errors
    ///
    /// `schema.content` is no schema.
    pub fn new(options: JsonOptions) -> Result<Self, DataError> {
        let size = options.schemas_cache_size;
        let fixed_schema = match options.schema_content.as_deref() {
            None | Some("") => None,
            Some(content) => read_schema(&options, content).map_err(|error| {
                DataError::new(format!(
                    "Failed to parse schema in converter config due to serialization error: {error}"
                ))
            })?,
        };
        Ok(Self { options, written: Recent::new(size), read: Recent::new(size), fixed_schema })
    }

    /// The JSON of a value, or none for a null without a schema.
    ///
    /// # Errors
    ///
    /// The value does not suit the schema.
    pub fn write(&mut self, schema: Option<&Arc<Schema>>, value: &Value) -> Result<Option<Bytes>, DataError> {
        if schema.is_none() && value.is_null() {
            return Ok(None);
        }
        let mut writer =
            Writer { json: String::with_capacity(256), options: &self.options, dialect: Dialect::Connect };
        if !self.options.schemas_enable {
            writer.value(schema.map(|schema| &**schema), value)?;
            return Ok(Some(writer.json.into()));
        }
        writer.json.push_str("{\"schema\":");
        match schema {
            None => writer.json.push_str("null"),
            Some(schema) => match self.written.find(|(known, _)| Arc::ptr_eq(known, schema)) {
                Some((_, json)) => writer.json.push_str(json),
                None => {
                    let start = writer.json.len();
                    writer.schema(schema, None)?;
                    self.written.add((schema.clone(), writer.json[start..].to_owned()));
                }
            },
        }
        writer.json.push_str(",\"payload\":");
        writer.value(schema.map(|schema| &**schema), value)?;
        writer.json.push('}');
        Ok(Some(writer.json.into()))
    }

    /// The value of JSON. No bytes are a null without a schema.
    ///
    /// # Errors
    ///
    /// The bytes are no JSON, or their value does not suit their schema.
    pub fn read(&mut self, bytes: Option<&Bytes>) -> Result<SchemaAndValue, DataError> {
        let Some(bytes) = bytes else { return Ok(SchemaAndValue::null()) };
        let text = std::str::from_utf8(bytes).map_err(|error| unreadable(&error.to_string()))?;
        let unreadable = |error: SyntaxError| unreadable(&error.to_string());
        let reader =
            Reader { source: bytes, options: &self.options, sorts_maps: true, dialect: Dialect::Connect };
        if !self.options.schemas_enable || self.fixed_schema.is_some() {
            let json = if text.is_empty() { Json::Null } else { parse::parse(text).map_err(unreadable)? };
            let schema = self.fixed_schema.clone().filter(|_| self.options.schemas_enable);
            let value = reader.value(schema.as_ref(), &json)?;
            return Ok(SchemaAndValue { schema, value });
        }
        let Some(envelope) = parse::parse_envelope(text).map_err(unreadable)? else {
            return Err(DataError::new(
                "JsonConverter with schemas.enable requires \"schema\" and \"payload\" fields and may not contain additional fields. \
                 If you are trying to deserialize plain JSON data, set schemas.enable=false in your converter configuration.",
            ));
        };
        let schema = match self.read.find(|(known, _)| known == envelope.schema) {
            Some((_, schema)) => schema.clone(),
            None => {
                let schema = read_schema(&self.options, envelope.schema)?;
                self.read.add((envelope.schema.to_owned(), schema.clone()));
                schema
            }
        };
        let value = reader.value(schema.as_ref(), &envelope.payload)?;
        Ok(SchemaAndValue { schema, value })
    }
}

/// The value of JSON without a schema, whose maps keep their order.
pub fn read_in_order(bytes: &Bytes) -> Result<Value, DataError> {
    in_order(bytes, &JsonOptions::default())
}

/// As [`read_in_order`], but a number that would lose digits is an error.
pub fn read_exactly_in_order(bytes: &Bytes) -> Result<Value, DataError> {
    let options = JsonOptions { long_numbers: LongNumbers::Fail, ..JsonOptions::default() };
    // No converter is at work, so its settings are no remedy.
    in_order(bytes, &options).map_err(|error| DataError::new(error.0.trim_end_matches(number::REMEDY)))
}

fn in_order(bytes: &Bytes, options: &JsonOptions) -> Result<Value, DataError> {
    let text = std::str::from_utf8(bytes).map_err(|error| unreadable(&error.to_string()))?;
    let json = parse::parse(text).map_err(|error| unreadable(&error.to_string()))?;
    Reader { source: bytes, options, sorts_maps: false, dialect: Dialect::Connect }.value(None, &json)
}

/// The schema that JSON describes, in memory of its own, since it outlives the record.
fn read_schema(options: &JsonOptions, json: &str) -> Result<Option<Arc<Schema>>, DataError> {
    let source = Bytes::copy_from_slice(json.as_bytes());
    let text = std::str::from_utf8(&source).map_err(|error| unreadable(&error.to_string()))?;
    let json = parse::parse(text).map_err(|error| unreadable(&error.to_string()))?;
    Ok(Reader { source: &source, options, sorts_maps: true, dialect: Dialect::Connect }
        .schema(&json)?
        .map(Arc::new))
}

fn unreadable(cause: &str) -> DataError {
    DataError::new(format!(
        "Converting byte[] to Kafka Connect data failed due to serialization error: {cause}"
    ))
}
