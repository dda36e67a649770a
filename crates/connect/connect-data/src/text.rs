//! Values as Java's `toString` prints them, which is what `StringConverter` writes.

use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_java::date as java_date;
use ottla_java::number::{double, float};

use crate::logical::{DAY_MS, Logical, scale};
use crate::{Decimal, Kind, Schema, Value};

/// The text of a value: `12.50`, `[a, b]`, `{key=value}`, `Struct{id=1,name=x}`. Bytes are base64, for which
/// Java prints only the address of an object.
pub fn java_text(schema: Option<&Schema>, value: &Value) -> String {
    let mut text = String::new();
    append(&mut text, schema, value);
    text
}

fn append(text: &mut String, schema: Option<&Schema>, value: &Value) {
    let kind = schema.map(Schema::kind);
    match value {
        Value::Null => text.push_str("null"),
        Value::String(value) => text.push_str(value),
        Value::Array(values) => {
            let element = match kind {
                Some(Kind::Array(element)) => Some(&**element),
                _ => None,
            };
            text.push('[');
            for (place, value) in values.iter().enumerate() {
                text.push_str(if place > 0 { ", " } else { "" });
                append(text, element, value);
            }
            text.push(']');
        }
        Value::Map(entries) => {
            let (key_schema, schema) = match kind {
                Some(Kind::Map(key, value)) => (Some(&**key), Some(&**value)),
                _ => (None, None),
            };
            text.push('{');
            for (place, (key, value)) in entries.iter().enumerate() {
                text.push_str(if place > 0 { ", " } else { "" });
                append(text, key_schema, key);
                text.push('=');
                append(text, schema, value);
            }
            text.push('}');
        }
        Value::Struct(row) => {
            text.push_str("Struct{");
            let fields = row.schema().fields().iter().zip(row.values());
            for (place, (field, value)) in fields.filter(|(_, value)| !value.is_null()).enumerate() {
                text.push_str(if place > 0 { "," } else { "" });
                text.push_str(&field.name);
                text.push('=');
                append(text, Some(&field.schema), value);
            }
            text.push('}');
        }
        _ => text.push_str(&logical_text(schema, value).unwrap_or_else(|| scalar_text(value))),
    }
}

fn logical_text(schema: Option<&Schema>, value: &Value) -> Option<String> {
    let schema = schema?;
    match (Logical::of(schema)?, value) {
        (Logical::Decimal, Value::Bytes(_)) => decimal_text(schema, value),
        (Logical::Date, Value::Int32(days)) => Some(java_date::text(i64::from(*days) * DAY_MS)),
        (Logical::Time, Value::Int32(time)) => Some(java_date::text((*time).into())),
        (Logical::Timestamp, Value::Int64(time)) => Some(java_date::text(*time)),
        _ => None,
    }
}

/// The number in the bytes of a decimal.
pub(crate) fn decimal_text(schema: &Schema, value: &Value) -> Option<String> {
    let Value::Bytes(bytes) = value else { return None };
    Some(Decimal::from_unscaled(bytes, scale(schema).ok()?).ok()?.to_string())
}

/// The text of a value that has no parts.
pub(crate) fn scalar_text(value: &Value) -> String {
    let mut text = String::new();
    let _ = match value {
        Value::Boolean(value) => write!(text, "{value}"),
        Value::Int8(number) => write!(text, "{number}"),
        Value::Int16(number) => write!(text, "{number}"),
        Value::Int32(number) => write!(text, "{number}"),
        Value::Int64(number) => write!(text, "{number}"),
        Value::Float32(number) => return float(*number),
        Value::Float64(number) => return double(*number),
        Value::Bytes(bytes) => return STANDARD.encode(bytes),
        _ => Ok(()),
    };
    text
}
