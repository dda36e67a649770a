//! `JSON`. Members without a column are skipped without being decoded.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use ottla_json::compact;
use serde_json::value::RawValue;

use super::members::{self, is_plain, text_of};
use super::{Column, Excess, FormatError, Spelling};
use crate::types::{Decimal, SqlType, Value, base64, double_text, exact_whole, from_base64, parse_value};

pub(super) fn decode(
    bytes: &[u8],
    columns: &[Column],
    is_wrapped: bool,
    unused: &[bool],
    excess: Excess,
) -> Result<Option<Vec<Value>>, FormatError> {
    if !is_wrapped && let [column] = columns {
        let raw = valid(bytes)?;
        return match value(raw, &column.sql_type, excess) {
            Some(value) => Ok(Some(vec![value])),
            None => Err(wrong_value(raw, column)),
        };
    }
    let names = columns.iter().map(|column| column.name.as_str());
    let Some(found) = std::str::from_utf8(bytes).ok().and_then(|text| members::find(text, names)) else {
        return match valid(bytes)? {
            "null" => Ok(None),
            other => Err(not_an_object(other)),
        };
    };
    let mut values = Vec::with_capacity(columns.len());
    for (index, (column, found)) in columns.iter().zip(found).enumerate() {
        let is_unused = unused.get(index) == Some(&true);
        let raw = found.value.filter(|raw| !(is_unused && is_valid_text(raw, column)));
        let Some(value) = raw.map_or(Some(Value::Null), |raw| value(raw, &column.sql_type, excess)) else {
            return Err(wrong_value(raw.unwrap_or_default(), column));
        };
        values.push(value);
    }
    Ok(Some(values))
}

/// The JSON text in these bytes, without white space around it.
pub(super) fn valid(bytes: &[u8]) -> Result<&str, FormatError> {
    let raw: &RawValue =
        serde_json::from_slice(bytes).map_err(|error| FormatError(format!("invalid JSON: {error}")))?;
    Ok(raw.get())
}

/// Whether the value is surely valid for a column of texts. Only these take time to read.
fn is_valid_text(raw: &str, column: &Column) -> bool {
    column.sql_type == SqlType::Varchar && text_of(raw).is_some()
}

pub(super) fn not_an_object(raw: &str) -> FormatError {
    FormatError(format!("{} is not a JSON object", shortened(raw)))
}

pub(super) fn wrong_value(raw: &str, column: &Column) -> FormatError {
    let is_integer = matches!(column.sql_type, SqlType::Integer | SqlType::Bigint);
    let has_fraction = raw.parse::<f64>().is_ok_and(|number| number.fract().abs() > 0.0);
    let remedy = if is_integer && has_fraction {
        "; declare it as DECIMAL, or set stream-types in ottla.legacy to truncate the number"
    } else {
        ""
    };

    FormatError(format!(
        "column {}: {} is not a valid {}{remedy}",
        column.name,
        shortened(raw),
        column.sql_type
    ))
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(40) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Converts a JSON text to a value; `None` if it does not match the type.
pub(super) fn value(raw: &str, sql_type: &SqlType, excess: Excess) -> Option<Value> {
    if raw == "null" {
        return Some(Value::Null);
    }
    let is_text = raw.starts_with('"');
    let text = || if is_text { text_of(raw) } else { Some(raw.into()) };
    let whole = || -> Option<i64> {
        let text = text()?;
        let text = text.trim();
        text.parse()
            .ok()
            .or_else(|| if is_text { None } else { Decimal::parse(text).map(|number| number.whole() as i64) })
    };
    Some(match sql_type {
        SqlType::Boolean => Value::Boolean(raw.parse().ok()?),
        SqlType::Integer | SqlType::Bigint if excess == Excess::Refused && !is_text => {
            whole_number(raw, sql_type)?
        }
        SqlType::Numeric => parse_value(text()?.trim(), sql_type)?,
        // Debezium writes `2026-12-22Z`.
        SqlType::Date if is_text && raw.len() == 13 && raw.ends_with("Z\"") => {
            parse_value(&raw[1..11], sql_type)?
        }
        SqlType::Time | SqlType::Date | SqlType::Timestamp if is_text && whole().is_none() => {
            parse_value(&text()?, sql_type)?
        }
        SqlType::Integer if is_text => Value::Integer(text()?.trim().parse().ok()?),
        SqlType::Integer => Value::Integer(whole()? as i32),
        SqlType::Bigint => Value::Bigint(whole()?),
        SqlType::Double => Value::Double(text()?.trim().parse().ok()?),
        SqlType::Decimal { precision, scale } => {
            let number = Decimal::parse(text()?.trim())?;
            let fits = number.rescaled(*precision, *scale)?;
            // Refuses to round.
            (fits.compare(&number) == std::cmp::Ordering::Equal).then_some(Value::Decimal(fits))?
        }
        SqlType::Varchar if raw.starts_with(['{', '[']) => Value::text(compact(raw)),
        SqlType::Varchar => Value::text(text()?),
        SqlType::Bytes => Value::Bytes(from_base64(&text()?).filter(|_| is_text)?.into()),
        SqlType::Time => Value::Time(whole()? as i32),
        SqlType::Date => Value::Date(whole()? as i32),
        SqlType::Timestamp => Value::Timestamp(whole()?),
        SqlType::Array(item) => {
            let items: Vec<&RawValue> = serde_json::from_str(raw).ok()?;
            Value::Array(items.iter().map(|raw| value(raw.get(), item, excess)).collect::<Option<_>>()?)
        }
        SqlType::Map(key_type, value_type) => map(raw, key_type, value_type, excess)?,
        SqlType::Struct(fields) => {
            let found = members::find(raw, fields.iter().map(|(name, _)| name.as_str()))?;
            let field = |((_, field), found): (&(String, SqlType), members::Member<'_>)| {
                found.value.map_or(Some(Value::Null), |raw| value(raw, field, excess))
            };
            Value::Struct(fields.iter().zip(found).map(field).collect::<Option<_>>()?)
        }
        SqlType::Named(_) => return None,
    })
}

/// Reads `12`, `12.0` or `1.2e1` as an `INTEGER` or `BIGINT`; `None` if that would change the number.
pub(super) fn whole_number(text: &str, sql_type: &SqlType) -> Option<Value> {
    match (text.parse::<i64>(), sql_type) {
        (Ok(number), SqlType::Bigint) => Some(Value::Bigint(number)),
        (Ok(number), _) => number.try_into().ok().map(Value::Integer),
        (Err(_), _) => exact_whole(Decimal::parse(text)?, sql_type),
    }
}

fn map(raw: &str, key_type: &SqlType, value_type: &SqlType, excess: Excess) -> Option<Value> {
    if raw.starts_with('[') {
        // The format of Kafka Connect for maps whose keys may be null.
        let entries: Vec<&RawValue> = serde_json::from_str(raw).ok()?;
        let entry = |raw: &&RawValue| {
            let found = members::find(raw.get(), ["key", "value"].into_iter())?;
            let side = |index: usize, sql_type: &SqlType| {
                found[index].value.map_or(Some(Value::Null), |raw| value(raw, sql_type, excess))
            };
            Some((side(0, key_type)?, side(1, value_type)?))
        };
        return Some(Value::Map(entries.iter().map(entry).collect::<Option<_>>()?));
    }
    // If a name occurs several times, the last member counts.
    let members: BTreeMap<String, &RawValue> = serde_json::from_str(raw).ok()?;
    let entry = |(name, raw): (&String, &&RawValue)| {
        let key = match key_type {
            SqlType::Varchar => Value::text(name),
            _ => value(name, key_type, excess)?,
        };
        Some((key, value(raw.get(), value_type, excess)?))
    };
    Some(Value::Map(members.iter().map(entry).collect::<Option<_>>()?))
}

pub(super) fn encode(
    values: &[Value],
    columns: &[Column],
    is_wrapped: bool,
    spelling: Option<&Spelling>,
) -> Option<Vec<u8>> {
    let mut text = String::with_capacity(128);
    if !is_wrapped && let ([column], [value]) = (columns, values) {
        if value.is_null() {
            return None;
        }
        write(&mut text, value, &column.sql_type, spelling);
        return Some(text.into_bytes());
    }
    let members =
        columns.iter().zip(values).map(|(column, value)| (column.name.as_str(), value, &column.sql_type));
    write_members(&mut text, members, spelling);
    Some(text.into_bytes())
}

/// Converts a value to JSON text.
pub fn json_text(value: &Value, sql_type: &SqlType) -> String {
    let mut text = String::new();
    write(&mut text, value, sql_type, None);
    text
}

fn write_members<'a>(
    out: &mut String,
    members: impl Iterator<Item = (&'a str, &'a Value, &'a SqlType)>,
    spelling: Option<&Spelling>,
) {
    out.push('{');
    for (index, (name, value, sql_type)) in members.enumerate() {
        if index > 0 {
            out.push(',');
        }
        let field = spelling.map(|spelling| spelling.field(name));
        write_text(out, field.and_then(|field| field.name.as_deref()).unwrap_or(name));
        out.push(':');
        write(out, value, sql_type, field);
    }
    out.push('}');
}

fn write_text(out: &mut String, text: &str) {
    if is_plain(text.as_bytes()) {
        out.push('"');
        out.push_str(text);
        out.push('"');
    } else {
        out.push_str(&serde_json::Value::from(text).to_string());
    }
}

/// Appends a value that has no characters to escape.
fn write_plain(out: &mut String, value: impl std::fmt::Display) {
    // Writing to a string cannot fail.
    let _ = write!(out, "{value}");
}

fn write(out: &mut String, value: &Value, sql_type: &SqlType, spelling: Option<&Spelling>) {
    match (value, sql_type) {
        (Value::Null, _) => out.push_str("null"),
        (Value::Boolean(value), _) => out.push_str(if *value { "true" } else { "false" }),
        (Value::Integer(value) | Value::Time(value) | Value::Date(value), _) => write_plain(out, value),
        (Value::Bigint(value) | Value::Timestamp(value), _) => write_plain(out, value),
        (Value::Double(value), _) if value.is_finite() => out.push_str(&double_text(*value)),
        (Value::Double(value), _) => write_text(out, &double_text(*value)),
        (Value::Decimal(value), _) => write_plain(out, value),
        (Value::Text(value), _) => write_text(out, value),
        (Value::Bytes(value), _) => write_text(out, &base64(value)),
        (Value::Array(items), SqlType::Array(item_type)) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                if index > 0 {
                    out.push(',');
                }
                write(out, item, item_type, spelling);
            }
            out.push(']');
        }
        (Value::Map(entries), SqlType::Map(key_type, value_type)) => {
            let names: Vec<String> = entries
                .iter()
                .map(|(key, _)| key.as_text().map_or_else(|| json_text(key, key_type), str::to_owned))
                .collect();
            let values = entries.iter().map(|(_, value)| value);
            write_members(
                out,
                names.iter().zip(values).map(|(name, value)| (name.as_str(), value, &**value_type)),
                spelling,
            );
        }
        (Value::Struct(values), SqlType::Struct(fields)) => {
            let members =
                fields.iter().zip(values).map(|((name, field), value)| (name.as_str(), value, field));
            write_members(out, members, spelling);
        }
        (Value::Array(_) | Value::Map(_) | Value::Struct(_), _) => out.push_str("null"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str, sql_type: SqlType) -> Result<Value, String> {
        let column = [Column::new("A", sql_type)];
        let values =
            decode(text.as_bytes(), &column, true, &[], Excess::Cut).map_err(|error| error.to_string())?;
        Ok(values.and_then(|mut values| values.pop()).unwrap_or(Value::Null))
    }

    #[test]
    fn case_insensitive_names() {
        assert_eq!(read(r#"{"a": 1}"#, SqlType::Integer), Ok(Value::Integer(1)));
        assert_eq!(read(r#"{"A": 1, "a": 2}"#, SqlType::Integer), Ok(Value::Integer(1)));
        assert_eq!(read(r#"{"b": [[[1]]]}"#, SqlType::Integer), Ok(Value::Null));
        let quoted = [Column::new("a", SqlType::Integer)];
        assert_eq!(decode(br#"{"A": 1}"#, &quoted, true, &[], Excess::Cut), Ok(Some(vec![Value::Null])));
    }

    #[test]
    fn conversion_to_column_type() {
        assert_eq!(read(r#"{"a": 4294967297}"#, SqlType::Integer), Ok(Value::Integer(1)));
        assert_eq!(read(r#"{"a": "17"}"#, SqlType::Bigint), Ok(Value::Bigint(17)));
        assert_eq!(
            read(r#"{"a": {"b" : [1.10, "x \" y"]}}"#, SqlType::Varchar),
            Ok(Value::text(r#"{"b":[1.10,"x \" y"]}"#))
        );
        let decimal = SqlType::Decimal { precision: 4, scale: 2 };
        let value = read(r#"{"a": 1.5}"#, decimal.clone()).unwrap();
        assert_eq!(json_text(&value, &decimal), "1.50");
        assert_eq!(
            read(r#"{"a": 1.555}"#, decimal),
            Err("column A: 1.555 is not a valid DECIMAL(4, 2)".to_owned())
        );
    }

    #[test]
    fn large_numbers_keep_their_digits() {
        let whole = 9_007_199_254_740_993;
        assert_eq!(read(&format!(r#"{{"a": {whole}}}"#), SqlType::Bigint), Ok(Value::Bigint(whole)));
        assert_eq!(read(&format!(r#"{{"a": {whole}.9}}"#), SqlType::Bigint), Ok(Value::Bigint(whole)));
        for digits in ["12345678901234567890123.45", "0.10"] {
            let decimal = SqlType::Decimal { precision: 38, scale: 2 };
            let value = read(&format!(r#"{{"a": {digits}}}"#), decimal.clone()).unwrap();
            assert_eq!(json_text(&value, &decimal), digits);
            assert_eq!(read(&format!(r#"{{"a": {digits}}}"#), SqlType::Varchar), Ok(Value::text(digits)));
        }
        assert_eq!(read(r#"{"a": 1, "b": 1e400}"#, SqlType::Integer), Ok(Value::Integer(1)));
    }

    #[test]
    fn invalid_json_errors() {
        assert!(read("page", SqlType::Integer).unwrap_err().starts_with("invalid JSON: "));
        assert_eq!(read("[1]", SqlType::Integer), Err("[1] is not a JSON object".to_owned()));
        assert_eq!(
            read(r#"{"a":"x"}"#, SqlType::Integer),
            Err(r#"column A: "x" is not a valid INTEGER"#.to_owned())
        );
        assert_eq!(
            read(&format!("{{\"b\":{}1{}}}", "[".repeat(100_000), "]".repeat(100_000)), SqlType::Integer),
            Ok(Value::Null)
        );
    }

    #[test]
    fn keys_of_maps() {
        let map = SqlType::Map(Box::new(SqlType::Integer), Box::new(SqlType::Integer));
        let entry = |key, value| Value::Map(vec![(Value::Integer(key), Value::Integer(value))]);
        assert_eq!(read(r#"{"a": {"1": 2}}"#, map.clone()), Ok(entry(1, 2)));
        assert_eq!(read(r#"{"a": {"\"1\"": 2}}"#, map.clone()), Ok(entry(1, 2)));
        assert_eq!(read(r#"{"a": [{"KEY": 9, "key": 1, "value": 2}]}"#, map.clone()), Ok(entry(1, 2)));
        assert!(read(r#"{"a": {"\"": 2}}"#, map).is_err());
    }

    #[test]
    fn escapes_and_missing_members() {
        assert_eq!(read(r#"{"\u0061": "\u00e9\n"}"#, SqlType::Varchar), Ok(Value::text("é\n")));
        assert_eq!(read("{}", SqlType::Varchar), Ok(Value::Null));
        assert_eq!(read("null", SqlType::Varchar), Ok(Value::Null));
        // Half of a pair of escapes is no character.
        let half = r#"column A: "\ud800" is not a valid STRING"#;
        assert_eq!(read(r#"{"a": "\ud800"}"#, SqlType::Varchar), Err(half.to_owned()));
        assert_eq!(read(r#"{"a": 1, "b": "\ud800"}"#, SqlType::Integer), Ok(Value::Integer(1)));
        assert!(read(r#"{"\ud800": 1}"#, SqlType::Integer).unwrap_err().ends_with(" is not a JSON object"));
        let column = [Column::new("A", SqlType::Varchar)];
        let error = decode(b"{\"b\": \"\xff\"}", &column, true, &[], Excess::Cut).unwrap_err().to_string();
        assert!(error.starts_with("invalid JSON: "), "{error}");
        let text = encode(&[Value::text("a\"\\\n\u{1}é\u{7f}")], &column, true, None).unwrap();
        assert_eq!(String::from_utf8(text).unwrap(), "{\"A\":\"a\\\"\\\\\\n\\u0001é\u{7f}\"}");
    }

    #[test]
    fn null_members() {
        let columns = [Column::new("A", SqlType::Varchar), Column::new("B", SqlType::Double)];
        let text = encode(&[Value::Null, Value::Double(1e10)], &columns, true, None).unwrap();
        assert_eq!(String::from_utf8(text).unwrap(), r#"{"A":null,"B":1.0E10}"#);
    }
}
