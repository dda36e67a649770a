//! `DEBEZIUM`: change events in JSON, with or without their schemas. An event is read as the row after the change.

use super::members::{self, text_of};
use super::{Column, FormatError, json};
use crate::types::{SqlType, Value, parse_value};

pub(crate) const IS_READ_ONLY: &str =
    "the format DEBEZIUM can only be read: change the database, or write JSON to another topic";

/// Debezium writes times in milliseconds, microseconds or nanoseconds, by the precision of the column. The unit is the first
/// in which the number is below these: the year 5138, and a day.
const TIMESTAMP_MAX: i64 = 100_000_000_000_000;
const TIME_MAX: i64 = 86_400_000;

/// The columns of the row after a change; `None` if it was deleted.
pub(super) fn decode(bytes: &[u8], columns: &[Column]) -> Result<Option<Vec<Value>>, FormatError> {
    row_of(bytes)?.map(|row| values(row, columns)).transpose()
}

pub(super) fn decode_key(bytes: &[u8], columns: &[Column]) -> Result<Vec<Value>, FormatError> {
    values(payload(bytes)?, columns)
}

/// The JSON of the row after a change; `None` if it was deleted.
pub(super) fn row_of(bytes: &[u8]) -> Result<Option<&str>, FormatError> {
    let event = payload(bytes)?;
    if event == "null" {
        return Ok(None);
    }
    let [operation, after] = find(event, ["op", "after"])?;
    let error = |message: &str| Err(FormatError(message.to_owned()));
    match (operation.and_then(text_of).as_deref(), after) {
        (Some("c" | "r" | "u"), Some(row)) if row.starts_with('{') => Ok(Some(row)),
        (Some("d"), _) => Ok(None),
        (Some("t"), _) => error(
            "the table was truncated in the database, but its rows stay here, since the event has no keys",
        ),
        _ => error(
            "it is not a change event with \"op\" and \"after\"; rows that a transform has unwrapped are JSON",
        ),
    }
}

/// The JSON of a key or value without its schema.
pub(super) fn payload(bytes: &[u8]) -> Result<&str, FormatError> {
    let text = std::str::from_utf8(bytes).map_err(|_| FormatError("it is not JSON text".to_owned()))?.trim();
    if text == "null" {
        return Ok(text);
    }
    Ok(match find(text, ["schema", "payload"])? {
        [Some(schema), Some(payload)] if schema.starts_with('{') || schema == "null" => payload,
        _ => text,
    })
}

fn find<'a, const N: usize>(text: &'a str, names: [&str; N]) -> Result<[Option<&'a str>; N], FormatError> {
    let found = members::find(text, names.into_iter()).ok_or_else(|| json::not_an_object(text))?;
    Ok(std::array::from_fn(|index| found[index].value))
}

fn values(row: &str, columns: &[Column]) -> Result<Vec<Value>, FormatError> {
    let names = columns.iter().map(|column| column.name.as_str());
    let found = members::find(row, names).ok_or_else(|| json::not_an_object(row))?;
    let read = |(column, found): (&Column, members::Member<'_>)| {
        let Some(raw) = found.value else { return Ok(Value::Null) };
        value(raw, &column.sql_type).ok_or_else(|| json::wrong_value(raw, column))
    };
    columns.iter().zip(found).map(read).collect()
}

fn value(raw: &str, sql_type: &SqlType) -> Option<Value> {
    let milliseconds = |limit: i64| {
        let number: i64 = raw.parse().ok()?;
        [1, 1000, 1_000_000]
            .into_iter()
            .map(|unit| number.div_euclid(unit))
            .find(|time| (-limit..=limit).contains(time))
    };
    match sql_type {
        _ if raw == "null" => Some(Value::Null),
        // Times with a time zone are texts in UTC.
        SqlType::Timestamp if raw.starts_with('"') => parse_value(&text_of(raw)?, sql_type),
        SqlType::Time | SqlType::Date if raw.starts_with('"') => {
            parse_value(text_of(raw)?.trim_end_matches('Z'), sql_type)
        }
        SqlType::Timestamp => milliseconds(TIMESTAMP_MAX).map(Value::Timestamp),
        SqlType::Time => milliseconds(TIME_MAX).map(|time| Value::Time(time as i32)),
        _ => json::value(raw, sql_type),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_is_the_row_after_the_change() {
        let columns = [Column::new("N", SqlType::Integer)];
        let read = |text: &str| decode(text.as_bytes(), &columns).map_err(|error| error.to_string());
        let row = Ok(Some(vec![Value::Integer(2)]));
        assert_eq!(read(r#"{"before":{"n":1},"after":{"n":2},"op":"u"}"#), row);
        assert_eq!(read(r#"{"schema":{},"payload":{"before":null,"after":{"n":2},"op":"r"}}"#), row);
        assert_eq!(read(r#"{"before":{"n":1},"after":null,"op":"d"}"#), Ok(None));
        assert_eq!(read(r#"{"schema":null,"payload":null}"#), Ok(None));
        assert!(read(r#"{"op":"t"}"#).unwrap_err().contains("truncated"));
        assert!(read(r#"{"n":2}"#).unwrap_err().contains("not a change event"));
        assert_eq!(decode_key(br#"{"schema":{},"payload":{"n":2}}"#, &columns), Ok(vec![Value::Integer(2)]));
    }

    #[test]
    fn times_in_each_unit() {
        for raw in
            ["1797933600123", "1797933600123456", "1797933600123456789", r#""2026-12-22T10:00:00.123456Z""#]
        {
            assert_eq!(value(raw, &SqlType::Timestamp), Some(Value::Timestamp(1_797_933_600_123)), "{raw}");
        }
        for raw in ["36000000", "36000000000", r#""10:00:00Z""#] {
            assert_eq!(value(raw, &SqlType::Time), Some(Value::Time(36_000_000)), "{raw}");
        }
    }
}
