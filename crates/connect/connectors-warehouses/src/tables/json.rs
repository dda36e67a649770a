//! Values as JSON.

use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_connect_data::{Kind, Schema, Value};
pub(crate) use ottla_java::json::write_string;
use serde_json::value::RawValue;

use super::meaning::Meaning;

/// Appends a value. Decimals are numbers, dates and times ISO text, bytes base64.
pub(crate) fn write(
    json: &mut String,
    schema: Option<&Schema>,
    value: &Value,
    is_exact: bool,
) -> Result<(), String> {
    match Meaning::of(schema, value, is_exact)? {
        // The old row of a deletion has an empty text for each NOT NULL column that the database's log lacks.
        Some(Meaning::Json("")) => json.push_str("null"),
        Some(Meaning::Json(text)) => json.push_str(&checked(text)?),
        Some(number @ Meaning::Decimal(_)) => json.push_str(&number.into_text()),
        Some(time) => write_string(json, &time.into_text()),
        None => write_plain(json, schema, value, is_exact)?,
    }
    Ok(())
}

fn write_plain(
    json: &mut String,
    schema: Option<&Schema>,
    value: &Value,
    is_exact: bool,
) -> Result<(), String> {
    let (key_schema, inner) = parts(schema);
    let member = |json: &mut String, place: usize, name: &str, schema, value| {
        json.push_str(if place == 0 { "" } else { "," });
        write_string(json, name);
        json.push(':');
        write(json, schema, value, is_exact)
    };
    match value {
        Value::Null => json.push_str("null"),
        Value::Boolean(value) => json.push_str(if *value { "true" } else { "false" }),
        Value::Int8(_) | Value::Int16(_) | Value::Int32(_) | Value::Int64(_) => {
            _ = write!(json, "{}", value.as_i64().unwrap_or_default());
        }
        Value::Float32(number) if number.is_finite() => _ = write!(json, "{number:?}"),
        Value::Float32(number) => write_float(json, (*number).into()),
        Value::Float64(number) => write_float(json, *number),
        Value::String(text) => write_string(json, text),
        Value::Bytes(bytes) => write_string(json, &STANDARD.encode(bytes)),
        Value::Array(values) => {
            json.push('[');
            for (place, value) in values.iter().enumerate() {
                json.push_str(if place == 0 { "" } else { "," });
                write(json, inner, value, is_exact)?;
            }
            json.push(']');
        }
        Value::Map(entries) => {
            json.push('{');
            for (place, (key, value)) in entries.iter().enumerate() {
                match key.as_str() {
                    Some(name) => member(json, place, name, inner, value)?,
                    None => member(json, place, &text(key_schema, key, is_exact)?, inner, value)?,
                }
            }
            json.push('}');
        }
        Value::Struct(row) => {
            json.push('{');
            for (place, (field, value)) in row.schema().fields().iter().zip(row.values()).enumerate() {
                member(json, place, &field.name, Some(&field.schema), value)?;
            }
            json.push('}');
        }
    }
    Ok(())
}

/// A value for a column of text: what is no text itself is JSON, without quotes around it.
pub(super) fn text(schema: Option<&Schema>, value: &Value, is_exact: bool) -> Result<String, String> {
    if let Some(meaning) = Meaning::of(schema, value, is_exact)? {
        return Ok(meaning.into_text());
    }
    if let Some(text) = value.as_str() {
        return Ok(text.to_owned());
    }
    let mut json = String::new();
    write_plain(&mut json, schema, value, is_exact)?;
    Ok(if json.starts_with('"') { json.trim_matches('"').to_owned() } else { json })
}

/// The schemas of the keys of a map, and of its values or the elements of a list.
pub(super) fn parts(schema: Option<&Schema>) -> (Option<&Schema>, Option<&Schema>) {
    match schema.map(Schema::kind) {
        Some(Kind::Array(element)) => (None, Some(element)),
        Some(Kind::Map(key, value)) => (Some(key), Some(value)),
        _ => (None, None),
    }
}

/// Valid JSON on one line.
pub(super) fn checked(text: &str) -> Result<String, String> {
    let json =
        serde_json::from_str::<&RawValue>(text).map_err(|error| format!("the text is not JSON: {error}"))?;
    Ok(json.get().replace(['\n', '\r'], " "))
}

/// Appends a number; one that JSON lacks is the text `NaN`, `Infinity` or `-Infinity`.
pub(crate) fn write_float(json: &mut String, number: f64) {
    match number {
        f64::INFINITY => json.push_str("\"Infinity\""),
        f64::NEG_INFINITY => json.push_str("\"-Infinity\""),
        _ if number.is_nan() => json.push_str("\"NaN\""),
        _ => _ = write!(json, "{number:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_json_of_a_deleted_row_is_null() {
        let schema = Schema::new(Kind::String).named("io.debezium.data.Json");
        let mut json = String::new();

        write(&mut json, Some(&schema), &"".into(), true).unwrap();
        assert_eq!(json, "null");
        assert!(write(&mut json, Some(&schema), &"{".into(), true).is_err());
    }
}
