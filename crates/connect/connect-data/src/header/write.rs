//! Writing values as text.

use ottla_java::date::civil_date;

use crate::logical::{DAY_MS, Logical};
use crate::text::{decimal_text, scalar_text};
use crate::{Kind, Schema, Value};

/// The text of a value: numbers, words and JSON, in which only quotes and backslashes are escaped. Times
/// before 1970 have a date, which Java leaves out.
pub fn header_text(schema: Option<&Schema>, value: &Value) -> String {
    let mut text = String::new();
    append(&mut text, schema, value, false);
    text
}

fn append(text: &mut String, schema: Option<&Schema>, value: &Value, is_embedded: bool) {
    let quote = if is_embedded { "\"" } else { "" };
    match value {
        Value::Null => text.push_str("null"),
        Value::String(value) if is_embedded => quoted(text, value),
        Value::String(value) => text.push_str(value),
        Value::Bytes(_) => match schema.filter(|schema| Logical::of(schema).is_some()) {
            Some(schema) => text.push_str(&decimal_text(schema, value).unwrap_or_default()),
            None => text.extend([quote, &scalar_text(value), quote]),
        },
        Value::Array(values) => {
            let element = match schema.map(Schema::kind) {
                Some(Kind::Array(element)) => Some(&**element),
                _ => None,
            };
            separated(text, ['[', ']'], values, |text, value| append(text, element, value, true));
        }
        Value::Map(entries) => {
            let (key_schema, schema) = match schema.map(Schema::kind) {
                Some(Kind::Map(key, value)) => (Some(&**key), Some(&**value)),
                _ => (None, None),
            };
            separated(text, ['{', '}'], entries, |text, (key, value)| {
                append(text, key_schema, key, true);
                text.push(':');
                append(text, schema, value, true);
            });
        }
        Value::Struct(row) => {
            let fields = row.schema().fields().iter().zip(row.values());
            separated(text, ['{', '}'], fields, |text, (field, value)| {
                let default = field.schema.default_value().filter(|_| value.is_null());
                quoted(text, &field.name);
                text.push(':');
                append(text, Some(&field.schema), default.unwrap_or(value), true);
            });
        }
        _ => match schema.and_then(|schema| time_of(schema, value)) {
            Some(time) => text.push_str(&time_text(time)),
            None => text.push_str(&scalar_text(value)),
        },
    }
}

fn separated<T>(
    text: &mut String,
    brackets: [char; 2],
    items: impl IntoIterator<Item = T>,
    append: impl Fn(&mut String, T),
) {
    text.push(brackets[0]);
    for (place, item) in items.into_iter().enumerate() {
        text.push_str(if place > 0 { "," } else { "" });
        append(text, item);
    }
    text.push(brackets[1]);
}

fn quoted(text: &mut String, value: &str) {
    text.push('"');
    for letter in value.chars() {
        if matches!(letter, '"' | '\\') {
            text.push('\\');
        }
        text.push(letter);
    }
    text.push('"');
}

fn time_of(schema: &Schema, value: &Value) -> Option<i64> {
    let number = value.as_i64()?;
    match Logical::of(schema)? {
        Logical::Decimal => None,
        Logical::Date => number.checked_mul(DAY_MS),
        Logical::Time | Logical::Timestamp => Some(number),
    }
}

/// A time of the day for the first day of 1970, else a date or both.
fn time_text(time_ms: i64) -> String {
    let (day, of_day) = (time_ms.div_euclid(DAY_MS), time_ms.rem_euclid(DAY_MS));
    let (year, month, of_month) = civil_date(day);
    let date = format!("{year:04}-{month:02}-{of_month:02}");
    let (seconds, ms) = (of_day / 1000, of_day % 1000);
    let time = format!("{:02}:{:02}:{:02}.{ms:03}Z", seconds / 3600, seconds / 60 % 60, seconds % 60);
    match (day, of_day) {
        (0, _) => time,
        (_, 0) => date,
        _ => format!("{date}T{time}"),
    }
}
