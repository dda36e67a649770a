//! `DEBEZIUM`: change events in JSON, with or without their schemas. An event is read as the row after the change.

use std::cell::LazyCell;

use ottla_decimal::twos_complement;
use ottla_schema::Logical;
use serde_json::Value as Json;

use super::members::{self, is_upper_case_of, text_of};
use super::{Column, Excess, FormatError, json};
use crate::types::{Decimal, SqlType, Value, from_base64, parse_value};

pub(crate) const IS_READ_ONLY: &str = "the format DEBEZIUM is read-only: make the change in the source database, or write JSON to another topic";

/// Debezium writes times in milliseconds, microseconds or nanoseconds, by the precision of the column. Without a schema, the unit
/// is the first in which the number is below these: the year 5138, and a day.
const TIMESTAMP_MAX: i64 = 100_000_000_000_000;
const TIME_MAX: i64 = 86_400_000;

/// What stands for a large value that an update did not touch: as text, as bytes in Base64, in an array of UUIDs, and in one of numbers.
const PLACEHOLDERS: [&str; 4] = [
    "__debezium_unavailable_value",
    "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==",
    "b68a35a7-17ad-35b3-af2a-ae46edb4545a",
    "95,95,100,101,98,101,122,105,117,109,95,117,110,97,118,97,105,108,97,98,108,101,95,118,97,108,117,101",
];

/// The columns of the row after a change; `None` if it was deleted.
pub(super) fn decode(
    bytes: &[u8],
    columns: &[Column],
    excess: Excess,
) -> Result<Option<Vec<Value>>, FormatError> {
    let (schema, event) = split(bytes)?;
    let row_schema = || Some(field(&serde_json::from_str::<Json>(schema?).ok()?, "after")?.clone());
    after(event)?.map(|row| values(row, columns, row_schema, excess)).transpose()
}

pub(super) fn decode_key(
    bytes: &[u8],
    columns: &[Column],
    excess: Excess,
) -> Result<Vec<Value>, FormatError> {
    let (schema, key) = split(bytes)?;
    values(key, columns, || serde_json::from_str(schema?).ok(), excess)
}

/// The JSON of the row after a change; `None` if it was deleted.
pub(super) fn row_of(bytes: &[u8]) -> Result<Option<&str>, FormatError> {
    after(payload(bytes)?)
}

fn after(event: &str) -> Result<Option<&str>, FormatError> {
    if event == "null" {
        return Ok(None);
    }
    let [operation, after] = find(event, ["op", "after"])?;
    let error = |message: &str| Err(FormatError(message.to_owned()));
    match (operation.and_then(text_of).as_deref(), after) {
        (Some("c" | "r" | "u"), Some(row)) if row.starts_with('{') => Ok(Some(row)),
        (Some("d"), _) => Ok(None),
        (Some("t"), _) => error(
            "the table was truncated in the database, but its rows remain in this table, because a truncate event has no keys",
        ),
        _ => error(
            "it is not a change event with \"op\" and \"after\"; use the format JSON for rows that a transform has unwrapped",
        ),
    }
}

/// The JSON of a key or value without its schema.
pub(super) fn payload(bytes: &[u8]) -> Result<&str, FormatError> {
    split(bytes).map(|(_, payload)| payload)
}

/// The schema of a key or value, if it has one, and the rest.
fn split(bytes: &[u8]) -> Result<(Option<&str>, &str), FormatError> {
    let text = std::str::from_utf8(bytes).map_err(|_| FormatError("it is not JSON text".to_owned()))?.trim();
    if text == "null" {
        return Ok((None, text));
    }
    Ok(match find(text, ["schema", "payload"])? {
        [Some(schema), Some(payload)] if schema.starts_with('{') || schema == "null" => {
            (Some(schema), payload)
        }
        _ => (None, text),
    })
}

fn find<'a, const N: usize>(text: &'a str, names: [&str; N]) -> Result<[Option<&'a str>; N], FormatError> {
    let found = members::find(text, names.into_iter()).ok_or_else(|| json::not_an_object(text))?;
    Ok(std::array::from_fn(|index| found[index].value))
}

fn values(
    row: &str,
    columns: &[Column],
    schema: impl FnOnce() -> Option<Json>,
    excess: Excess,
) -> Result<Vec<Value>, FormatError> {
    // A schema is much longer than its row, and few columns need it.
    let schema = LazyCell::new(schema);
    let names = columns.iter().map(|column| column.name.as_str());
    let found = members::find(row, names).ok_or_else(|| json::not_an_object(row))?;
    let read = |(column, found): (&Column, members::Member<'_>)| {
        let Some(raw) = found.value else { return Ok(Value::Null) };
        if is_placeholder(raw) {
            return Err(FormatError(format!(
                "column {}: the event lacks this large value, since the update did not change it; \
                 run ALTER TABLE … REPLICA IDENTITY FULL in the database",
                column.name
            )));
        }
        let sql_type = &column.sql_type;
        let own_schema = || field(Option::as_ref(&*schema)?, &column.name);
        let is_time = matches!(sql_type, SqlType::Timestamp | SqlType::Time);
        let read = if sql_type.is_number()
            && raw.starts_with(['"', '{'])
            && let Some(decimal) = own_schema().filter(|own| kind(own).ends_with("Decimal"))
        {
            decimal_of(raw, decimal).and_then(|number| json::value(&number.to_string(), sql_type, excess))
        } else if is_time
            && let Ok(number) = raw.parse::<i64>()
            && let Some(unit) =
                own_schema().and_then(|own| Logical::named(kind(own))?.steps_per_millisecond())
        {
            time_of(number.div_euclid(unit), sql_type)
        } else {
            value(raw, sql_type, excess)
        };
        read.ok_or_else(|| json::wrong_value(raw, column))
    };
    columns.iter().zip(found).map(read).collect()
}

fn is_placeholder(raw: &str) -> bool {
    // In an array it is the only item, and in a map the only key.
    let inner = raw.trim_start_matches(['[', '{', '"', '\\']);
    PLACEHOLDERS
        .into_iter()
        .filter_map(|text| inner.strip_prefix(text))
        .any(|rest| rest.starts_with(['"', '\\', ']']))
}

/// The schema of the field of a struct that a column with this name reads.
fn field<'a>(schema: &'a Json, name: &str) -> Option<&'a Json> {
    let fields = schema["fields"].as_array()?;
    let is_similar = |own: &&Json| own["field"].as_str().is_some_and(|own| is_upper_case_of(name, own));
    fields.iter().find(|own| own["field"].as_str() == Some(name)).or_else(|| fields.iter().find(is_similar))
}

/// The last part of a schema's name, such as `MicroTime` of `io.debezium.time.MicroTime`.
fn kind(schema: &Json) -> &str {
    schema["name"].as_str().and_then(|name| name.rsplit('.').next()).unwrap_or_default()
}

fn time_of(milliseconds: i64, sql_type: &SqlType) -> Option<Value> {
    match sql_type {
        SqlType::Time => {
            (-TIME_MAX..=TIME_MAX).contains(&milliseconds).then_some(Value::Time(milliseconds as i32))
        }
        _ => Some(Value::Timestamp(milliseconds)),
    }
}

/// Reads digits in Base64, in two's complement. Their scale is in the schema, or beside them if it is variable.
fn decimal_of(raw: &str, schema: &Json) -> Option<Decimal> {
    let (digits, scale) = if raw.starts_with('{') {
        let [digits, scale] = find(raw, ["value", "scale"]).ok()?;
        (digits?, scale?)
    } else {
        (raw, schema["parameters"]["scale"].as_str()?)
    };
    Decimal::new(twos_complement::decode(&from_base64(&text_of(digits)?)?)?, scale.parse().ok()?)
}

fn value(raw: &str, sql_type: &SqlType, excess: Excess) -> Option<Value> {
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
        _ if sql_type.is_time() && raw.starts_with('"') => parse_value(&text_of(raw)?, sql_type),
        SqlType::Timestamp => milliseconds(TIMESTAMP_MAX).map(Value::Timestamp),
        SqlType::Time => milliseconds(TIME_MAX).map(|time| Value::Time(time as i32)),
        _ => json::value(raw, sql_type, excess),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_is_the_row_after_the_change() {
        let columns = [Column::new("N", SqlType::Integer)];
        let read =
            |text: &str| decode(text.as_bytes(), &columns, Excess::Cut).map_err(|error| error.to_string());
        let row = Ok(Some(vec![Value::Integer(2)]));
        assert_eq!(read(r#"{"before":{"n":1},"after":{"n":2},"op":"u"}"#), row);
        assert_eq!(read(r#"{"schema":{},"payload":{"before":null,"after":{"n":2},"op":"r"}}"#), row);
        assert_eq!(read(r#"{"before":{"n":1},"after":null,"op":"d"}"#), Ok(None));
        assert_eq!(read(r#"{"schema":null,"payload":null}"#), Ok(None));
        assert!(read(r#"{"op":"t"}"#).unwrap_err().contains("truncated"));
        assert!(read(r#"{"n":2}"#).unwrap_err().contains("not a change event"));
        assert_eq!(
            decode_key(br#"{"schema":{},"payload":{"n":2}}"#, &columns, Excess::Cut),
            Ok(vec![Value::Integer(2)])
        );
    }

    #[test]
    fn times_in_each_unit() {
        for raw in
            ["1797933600123", "1797933600123456", "1797933600123456789", r#""2026-12-22T10:00:00.123456Z""#]
        {
            assert_eq!(
                value(raw, &SqlType::Timestamp, Excess::Cut),
                Some(Value::Timestamp(1_797_933_600_123)),
                "{raw}"
            );
        }
        for raw in ["36000000", "36000000000", r#""10:00:00Z""#] {
            assert_eq!(value(raw, &SqlType::Time, Excess::Cut), Some(Value::Time(36_000_000)), "{raw}");
        }
    }

    #[test]
    fn placeholder_is_no_value() {
        let read = |raw: &str| {
            let event = format!(r#"{{"op":"u","after":{{"n":{raw}}}}}"#);
            decode(event.as_bytes(), &[Column::new("N", SqlType::Varchar)], Excess::Cut)
        };
        for raw in [r#""__debezium_unavailable_value""#, r#"["__debezium_unavailable_value"]"#] {
            assert!(read(raw).unwrap_err().to_string().contains("REPLICA IDENTITY FULL"), "{raw}");
        }
        assert!(read(r#""__debezium_unavailable_value is a text""#).is_ok());
    }

    #[test]
    fn schema_has_the_unit_and_the_scale() {
        let read = |name: &str, raw: &str, sql_type: SqlType| {
            let own = serde_json::json!({"field": "n", "name": name, "parameters": {"scale": "2"}});
            let schema = serde_json::json!({"fields": [{"field": "after", "fields": [own]}]});
            let event = format!(r#"{{"schema":{schema},"payload":{{"op":"c","after":{{"n":{raw}}}}}}}"#);
            decode(event.as_bytes(), &[Column::new("N", sql_type)], Excess::Cut).unwrap().unwrap().remove(0)
        };
        assert_eq!(read("io.debezium.time.MicroTime", "5000000", SqlType::Time), Value::Time(5000));
        assert_eq!(
            read("io.debezium.time.NanoTimestamp", "5000000", SqlType::Timestamp),
            Value::Timestamp(5)
        );
        let money = || SqlType::Decimal { precision: 9, scale: 2 };
        let cents = |digits| Value::Decimal(Decimal { digits, scale: 2 });
        assert_eq!(read("org.apache.kafka.connect.data.Decimal", r#""BNI=""#, money()), cents(1234));
        assert_eq!(
            read("io.debezium.data.VariableScaleDecimal", r#"{"scale":1,"value":"/w=="}"#, money()),
            cents(-10)
        );
    }
}
