//! Writing values and schemas as JSON.

use std::fmt::{Display, Write};
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_java::json::write_string_as_bytes as write_string;
use ottla_java::number::{double, float};

use super::json_schema::{Dialect, is_union, member_of};
use super::{DecimalFormat, JsonOptions};
use crate::error::java_class;
use crate::logical::{DAY_MS, Logical, scale};
use crate::{DataError, Decimal, Kind, Schema, Struct, Value};

type Result = std::result::Result<(), DataError>;

/// A text that grows.
pub(super) struct Writer<'a> {
    pub(super) json: String,
    pub(super) options: &'a JsonOptions,
    pub(super) dialect: Dialect,
}

impl Writer<'_> {
    /// Appends a value.
    pub(super) fn value(&mut self, schema: Option<&Schema>, value: &Value) -> Result {
        let Some(schema) = schema else { return self.schemaless(value) };
        if value.is_null() {
            return match schema.default_value().filter(|_| self.options.replace_null_with_default) {
                Some(default) => self.value(Some(schema), default),
                None if schema.is_optional() => self.word("null"),
                None => Err(DataError::new(
                    "Conversion error: null value for field that is required and has no default value",
                )),
            };
        }
        if let Some(logical) = Logical::of(schema) {
            return self.logical(logical, schema, value);
        }
        if self.dialect == Dialect::JsonSchema
            && is_union(schema)
            && let Value::Struct(row) = value
        {
            return match member_of(row) {
                Some((schema, value)) => self.value(Some(schema), value),
                None => self.value(Some(schema), &Value::Null),
            };
        }
        match (schema.kind(), value) {
            (Kind::Int8, Value::Int8(_))
            | (Kind::Int16, Value::Int16(_))
            | (Kind::Int32, Value::Int32(_))
            | (Kind::Int64, Value::Int64(_))
            | (Kind::Float32, Value::Float32(_))
            | (Kind::Float64, Value::Float64(_))
            | (Kind::Boolean, Value::Boolean(_))
            | (Kind::String, Value::String(_))
            | (Kind::Bytes, Value::Bytes(_)) => self.schemaless(value),
            (Kind::Array(element), Value::Array(values)) => self.array(Some(element), values),
            (Kind::Map(key, element), Value::Map(entries)) => {
                let has_text_keys = matches!(key.kind(), Kind::String)
                    && !(self.dialect == Dialect::JsonSchema && key.is_optional());
                self.map(Some(key), Some(element), entries, has_text_keys)
            }
            (Kind::Struct(_), Value::Struct(row)) => self.row(schema, row),
            (Kind::Bytes, _) => {
                Err(DataError::new(format!("Invalid type for bytes type: {}", java_class(value))))
            }
            (kind, _) => {
                Err(DataError::new(format!("Invalid type for {}: {}", kind.name(), java_class(value))))
            }
        }
    }

    fn schemaless(&mut self, value: &Value) -> Result {
        match value {
            Value::Null => self.word("null"),
            Value::Boolean(value) => self.word(value),
            Value::Int8(number) => self.word(number),
            Value::Int16(number) => self.word(number),
            Value::Int32(number) => self.word(number),
            Value::Int64(number) => self.word(number),
            Value::Float32(number) => self.floating(number.is_finite(), &float(*number)),
            Value::Float64(number) => self.floating(number.is_finite(), &double(*number)),
            Value::String(text) => {
                write_string(&mut self.json, text);
                Ok(())
            }
            Value::Bytes(bytes) => {
                self.json.push('"');
                STANDARD.encode_string(bytes, &mut self.json);
                self.json.push('"');
                Ok(())
            }
            Value::Array(values) => self.array(None, values),
            Value::Map(entries) => {
                let has_text_keys = entries.iter().all(|(key, _)| matches!(key, Value::String(_)));
                self.map(None, None, entries, has_text_keys)
            }
            Value::Struct(_) => Err(DataError::new("Mismatching schema.")),
        }
    }

    fn word(&mut self, word: impl Display) -> Result {
        let _ = write!(self.json, "{word}");
        Ok(())
    }

    /// JSON has no infinite numbers, so they are text.
    fn floating(&mut self, is_finite: bool, text: &str) -> Result {
        let quote = if is_finite { "" } else { "\"" };
        self.word(format_args!("{quote}{text}{quote}"))
    }

    fn logical(&mut self, logical: Logical, schema: &Schema, value: &Value) -> Result {
        match (logical, value) {
            (Logical::Decimal, Value::Bytes(bytes)) => {
                let scale = scale(schema)?;
                match self.options.decimal_format {
                    DecimalFormat::Base64 => self.schemaless(value),
                    DecimalFormat::Numeric => self.word(Decimal::from_unscaled(bytes, scale)?),
                }
            }
            (Logical::Time, Value::Int32(time)) if !(0..=DAY_MS).contains(&i64::from(*time)) => {
                Err(DataError::new(
                    "Kafka Connect Time type should not have any date fields set to non-zero values.",
                ))
            }
            (Logical::Date | Logical::Time, Value::Int32(_)) | (Logical::Timestamp, Value::Int64(_)) => {
                self.schemaless(value)
            }
            (_, value) => {
                let expected = if logical == Logical::Decimal { "BigDecimal" } else { "Date" };
                let found = java_class(value);
                Err(DataError::new(format!(
                    "Invalid type for {logical:?}, expected {expected} but was {found}"
                )))
            }
        }
    }

    fn array(&mut self, element: Option<&Arc<Schema>>, values: &[Value]) -> Result {
        self.separated(['[', ']'], values, |writer, value| {
            writer.value(element.map(|schema| &**schema), value)
        })
    }

    /// A map without text keys is a list of pairs.
    fn map(
        &mut self,
        key_schema: Option<&Arc<Schema>>,
        schema: Option<&Arc<Schema>>,
        entries: &[(Value, Value)],
        has_text_keys: bool,
    ) -> Result {
        let (key_schema, schema) = (key_schema.map(|schema| &**schema), schema.map(|schema| &**schema));
        if !has_text_keys && self.dialect == Dialect::JsonSchema {
            return self.separated(['[', ']'], entries, |writer, (key, value)| {
                writer.json.push_str("{\"key\":");
                writer.value(key_schema, key)?;
                writer.json.push_str(",\"value\":");
                writer.value(schema, value)?;
                writer.json.push('}');
                Ok(())
            });
        }
        if !has_text_keys {
            return self.separated(['[', ']'], entries, |writer, (key, value)| {
                writer.json.push('[');
                writer.value(key_schema, key)?;
                writer.json.push(',');
                writer.value(schema, value)?;
                writer.json.push(']');
                Ok(())
            });
        }
        self.separated(['{', '}'], entries, |writer, (key, value)| {
            match key {
                // The only key that is no text; Java writes the word as a name.
                Value::Null => writer.json.push_str("\"null\""),
                _ => writer.value(key_schema, key)?,
            }
            writer.json.push(':');
            writer.value(schema, value)
        })
    }

    fn row(&mut self, schema: &Schema, row: &Struct) -> Result {
        let is_same = std::ptr::eq(schema, &**row.schema()) || schema.kind() == row.schema().kind();
        if !is_same {
            return Err(DataError::new("Mismatching schema."));
        }
        let fields = schema.fields().iter().zip(row.values());
        self.separated(['{', '}'], fields, |writer, (field, value)| {
            write_string(&mut writer.json, &field.name);
            writer.json.push(':');
            writer.value(Some(&field.schema), value)
        })
    }

    fn separated<T>(
        &mut self,
        brackets: [char; 2],
        items: impl IntoIterator<Item = T>,
        write: impl Fn(&mut Self, T) -> Result,
    ) -> Result {
        self.json.push(brackets[0]);
        for (place, item) in items.into_iter().enumerate() {
            if place > 0 {
                self.json.push(',');
            }
            write(self, item)?;
        }
        self.json.push(brackets[1]);
        Ok(())
    }

    /// Appends a schema. The schema of a struct's field also has the field's name, at the end.
    pub(super) fn schema(&mut self, schema: &Schema, field: Option<&str>) -> Result {
        self.json.push_str("{\"type\":\"");
        self.json.push_str(schema.kind().json_name());
        self.json.push('"');
        match schema.kind() {
            Kind::Array(element) => {
                self.json.push_str(",\"items\":");
                self.schema(element, None)?;
            }
            Kind::Map(key, value) => {
                self.json.push_str(",\"keys\":");
                self.schema(key, None)?;
                self.json.push_str(",\"values\":");
                self.schema(value, None)?;
            }
            Kind::Struct(fields) => {
                self.json.push_str(",\"fields\":");
                self.separated(['[', ']'], fields, |writer, field| {
                    writer.schema(&field.schema, Some(&field.name))
                })?;
            }
            _ => {}
        }
        self.attributes(schema)?;
        self.text_member("field", field);
        self.json.push('}');
        Ok(())
    }

    fn attributes(&mut self, schema: &Schema) -> Result {
        self.word(format_args!(",\"optional\":{}", schema.is_optional()))?;
        self.text_member("name", schema.name());
        if let Some(version) = schema.version() {
            self.word(format_args!(",\"version\":{version}"))?;
        }
        self.text_member("doc", schema.doc());
        if !schema.parameters().is_empty() {
            self.json.push_str(",\"parameters\":");
            self.separated(['{', '}'], schema.parameters(), |writer, (key, value)| {
                write_string(&mut writer.json, key);
                writer.json.push(':');
                write_string(&mut writer.json, value);
                Ok(())
            })?;
        }
        if let Some(default) = schema.default_value() {
            self.json.push_str(",\"default\":");
            self.value(Some(schema), default)?;
        }
        Ok(())
    }

    fn text_member(&mut self, name: &str, text: Option<&str>) {
        if let Some(text) = text {
            self.json.push_str(",\"");
            self.json.push_str(name);
            self.json.push_str("\":");
            write_string(&mut self.json, text);
        }
    }
}
