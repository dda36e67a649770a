//! `DELIMITED`: a line of text with separated fields. Fields are quoted if necessary.

use std::fmt::Write as _;

use super::{Column, Excess, FormatError};
use crate::types::{SqlType, Value, base64, double_text, from_base64, parse_value};

const QUOTE: char = '"';

/// Decodes a line. The texts of `unused` columns are read as null.
pub(super) fn decode(
    bytes: &[u8],
    columns: &[Column],
    delimiter: char,
    unused: &[bool],
    excess: Excess,
) -> Result<Vec<Value>, FormatError> {
    let text = std::str::from_utf8(bytes).map_err(|_| FormatError("the text is not UTF-8".to_owned()))?;
    if let Some(values) = decode_plain(text, columns, delimiter, unused, excess) {
        return Ok(values);
    }
    let fields = split(text, delimiter)?;
    if fields.len() != columns.len() {
        let message = format!("the record has {} columns, {} were expected", fields.len(), columns.len());
        return Err(FormatError(message));
    }
    fields.iter().zip(columns).map(|(field, column)| value(field, column, excess)).collect()
}

/// Decodes a valid line without quotes, field by field and without copies of them; `None` if it may be another one.
fn decode_plain(
    text: &str,
    columns: &[Column],
    delimiter: char,
    unused: &[bool],
    excess: Excess,
) -> Option<Vec<Value>> {
    let delimiter = u8::try_from(delimiter).ok().filter(u8::is_ascii)?;
    if memchr::memchr(QUOTE as u8, text.as_bytes()).is_some() {
        return None;
    }
    let mut rest = text;
    while let Some(line) = rest.strip_suffix('\n').or_else(|| rest.strip_suffix('\r')) {
        rest = line;
    }
    let mut values = Vec::with_capacity(columns.len());
    for (index, column) in columns.iter().enumerate() {
        let is_last = index + 1 == columns.len();
        let field = match memchr::memchr(delimiter, rest.as_bytes()) {
            Some(end) if !is_last => {
                let field = &rest[..end];
                rest = &rest[end + 1..];
                field
            }
            None if is_last => rest,
            _ => return None,
        };
        // All texts are valid.
        let is_skipped = column.sql_type == SqlType::Varchar && unused.get(index) == Some(&true);
        values.push(if is_skipped { Value::Null } else { value(field, column, excess).ok()? });
    }
    Some(values)
}

fn value(field: &str, column: &Column, excess: Excess) -> Result<Value, FormatError> {
    let wrong =
        || FormatError(format!("column {}: '{field}' is not a valid {}", column.name, column.sql_type));
    if field.is_empty() {
        return Ok(Value::Null);
    }
    let whole = || field.trim().parse::<i64>().map_err(|_| wrong());
    Ok(match column.sql_type {
        SqlType::Varchar => Value::text(field),
        SqlType::Bytes => Value::Bytes(from_base64(field).ok_or_else(wrong)?.into()),
        SqlType::Time | SqlType::Date | SqlType::Timestamp if field.trim().parse::<i64>().is_err() => {
            parse_value(field.trim(), &column.sql_type).ok_or_else(wrong)?
        }
        SqlType::Integer | SqlType::Bigint if excess == Excess::Refused => {
            super::json::whole_number(field.trim(), &column.sql_type).ok_or_else(wrong)?
        }
        SqlType::Time => Value::Time(i32::try_from(whole()?).map_err(|_| wrong())?),
        SqlType::Date => Value::Date(i32::try_from(whole()?).map_err(|_| wrong())?),
        SqlType::Timestamp => Value::Timestamp(whole()?),
        SqlType::Boolean => Value::Boolean(field.trim().eq_ignore_ascii_case("true")),
        _ => parse_value(field.trim(), &column.sql_type).ok_or_else(wrong)?,
    })
}

fn split(text: &str, delimiter: char) -> Result<Vec<String>, FormatError> {
    let mut fields = vec![String::new()];
    let mut characters = text.trim_end_matches(['\r', '\n']).chars().peekable();
    let mut is_quoted = false;
    while let Some(character) = characters.next() {
        let field = fields.last_mut().expect("there is a first field");
        match character {
            QUOTE if is_quoted && characters.peek() == Some(&QUOTE) => {
                characters.next();
                field.push(QUOTE);
            }
            QUOTE if is_quoted => is_quoted = false,
            QUOTE if field.is_empty() => is_quoted = true,
            _ if character == delimiter && !is_quoted => fields.push(String::new()),
            _ => field.push(character),
        }
    }
    if is_quoted { Err(FormatError("a quoted field is not closed".to_owned())) } else { Ok(fields) }
}

pub(super) fn encode(values: &[Value], columns: &[Column], delimiter: char) -> Result<Vec<u8>, FormatError> {
    let mut line = String::with_capacity(64);
    for (index, (value, column)) in values.iter().zip(columns).enumerate() {
        if index > 0 {
            line.push(delimiter);
        }
        if value.is_null() {
            continue;
        }
        let start = line.len();
        write_field(&mut line, value, column)?;
        if needs_quotes(&line[start..], index == 0, delimiter) {
            let text = line.split_off(start);
            line.push(QUOTE);
            line.push_str(&text.replace(QUOTE, "\"\""));
            line.push(QUOTE);
        }
    }
    Ok(line.into_bytes())
}

/// Appends the text of a value, without quotes.
fn write_field(line: &mut String, value: &Value, column: &Column) -> Result<(), FormatError> {
    // Writing to a string cannot fail.
    let _ = match value {
        Value::Null => Ok(()),
        Value::Boolean(truth) => write!(line, "{truth}"),
        Value::Integer(number) | Value::Time(number) | Value::Date(number) => write!(line, "{number}"),
        Value::Bigint(number) | Value::Timestamp(number) => write!(line, "{number}"),
        Value::Double(number) => line.write_str(&double_text(*number)),
        Value::Decimal(number) => write!(line, "{number}"),
        Value::Text(text) => line.write_str(text),
        Value::Bytes(bytes) => line.write_str(&base64(bytes)),
        Value::Array(_) | Value::Map(_) | Value::Struct(_) => {
            let message = format!("column {}: DELIMITED does not support {}", column.name, column.sql_type);
            return Err(FormatError(message));
        }
    };
    Ok(())
}

/// Whether to quote a field. As in the library that ksqlDB uses, this includes a first field that does not begin with a
/// letter or digit.
fn needs_quotes(text: &str, is_first: bool, delimiter: char) -> bool {
    let Some(first) = text.chars().next() else { return is_first };
    is_first && !first.is_ascii_alphanumeric()
        || first <= '#'
        || text.ends_with(|last: char| last <= ' ')
        || text.contains([delimiter, QUOTE, '\r', '\n'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_field_count() {
        let columns = [
            Column::new("A", SqlType::Varchar),
            Column::new("B", SqlType::Varchar),
            Column::new("C", SqlType::Double),
        ];
        for (values, line) in [
            ([Value::text("a"), Value::text("b c"), Value::Double(1.0)], "a,b c,1.0"),
            ([Value::text("a,b"), Value::text("say \"x\""), Value::Null], "\"a,b\",\"say \"\"x\"\"\","),
        ] {
            assert_eq!(encode(&values, &columns, ',').unwrap(), line.as_bytes());
            assert_eq!(decode(line.as_bytes(), &columns, ',', &[], Excess::Cut).unwrap(), values);
        }
        let error = decode(b"a,b", &columns, ',', &[], Excess::Cut).unwrap_err();
        assert_eq!(error.to_string(), "the record has 2 columns, 3 were expected");
    }

    #[test]
    fn line_without_quotes_has_same_values() {
        let columns =
            [SqlType::Varchar, SqlType::Bigint, SqlType::Boolean].map(|sql_type| Column::new("A", sql_type));
        let read = |line: &str| decode(line.as_bytes(), &columns, ',', &[], Excess::Cut);
        for fields in
            [["a", " 12 ", "TRUE"], ["", "", ""], ["é", "-1.9", "no"], ["a", "x", ""], ["a", "", "b,c"]]
        {
            let plain = fields.join(",");
            let quoted = format!("\"{}\"\r\n", fields.map(|field| field.replace(',', "\",\"")).join("\",\""));
            assert_eq!(read(&plain), read(&quoted), "{plain}");
        }
        assert_eq!(
            read("a, 12 ,TRUE\n"),
            Ok(vec![Value::text("a"), Value::Bigint(12), Value::Boolean(true)])
        );
    }

    #[test]
    fn unused_texts_are_null() {
        let columns = [SqlType::Varchar, SqlType::Bigint].map(|sql_type| Column::new("A", sql_type));
        let read = |line: &str| decode(line.as_bytes(), &columns, ',', &[true, true], Excess::Cut);
        assert_eq!(read("a,1"), Ok(vec![Value::Null, Value::Bigint(1)]));
        assert!(read("a,x").is_err());
    }

    #[test]
    fn negative_first_number_is_quoted() {
        let columns = [SqlType::Integer, SqlType::Bigint].map(|sql_type| Column::new("A", sql_type));
        let line = encode(&[Value::Integer(-1), Value::Bigint(-2)], &columns, ',').unwrap();
        assert_eq!(line, b"\"-1\",-2");
    }
}
