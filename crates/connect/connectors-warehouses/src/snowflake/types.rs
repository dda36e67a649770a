//! Snowflake's types: how they are spelt, and what they hold.

use crate::tables::names::split_type;
use crate::tables::{Cell, Column, Type};

/// The digits of a number.
const DIGITS: u32 = 38;

/// The bytes of JSON in one value.
const JSON_BYTES_MAX: usize = 16 << 20;

/// What a column of this type holds.
pub(super) fn kind(spelling: &str) -> Type {
    let (name, arguments) = split_type(spelling);
    let number = |place: usize, default: u32| {
        arguments.get(place).and_then(|digits| digits.parse().ok()).unwrap_or(default)
    };
    match name {
        "BOOLEAN" => Type::Boolean,
        "NUMBER" if (number(0, DIGITS), number(1, 0)) == (DIGITS, 0) => Type::signed(128),
        "NUMBER" => Type::Decimal { precision: number(0, DIGITS), scale: number(1, 0) },
        "FLOAT" => Type::Float64,
        "BINARY" => Type::Bytes,
        "DATE" => Type::Date,
        "TIME" => Type::Time,
        "TIMESTAMP_NTZ" | "TIMESTAMP_TZ" | "TIMESTAMP_LTZ" => {
            Type::Timestamp { digits: number(0, 9), is_zoned: name != "TIMESTAMP_NTZ" }
        }
        "VARIANT" | "OBJECT" | "ARRAY" | "MAP" | "VECTOR" => Type::Json,
        _ => Type::Text,
    }
}

/// The type of a new column.
pub(super) fn spelling(kind: &Type) -> String {
    match kind {
        Type::Decimal { precision, scale } => return format!("NUMBER({precision},{scale})"),
        Type::Boolean => "BOOLEAN",
        Type::Integer { .. } => "NUMBER(38,0)",
        Type::Float32 | Type::Float64 => "FLOAT",
        Type::Text => "VARCHAR",
        Type::Bytes => "BINARY",
        Type::Date => "DATE",
        Type::Time => "TIME",
        Type::Timestamp { is_zoned: false, .. } => "TIMESTAMP_NTZ",
        Type::Timestamp { is_zoned: true, .. } => "TIMESTAMP_TZ",
        Type::Json | Type::List(_) | Type::Map(..) | Type::Struct(_) => "VARIANT",
    }
    .to_owned()
}

/// See [`Target::stored_type`](crate::tables::Target::stored_type). The Java class makes text of decimals.
pub(super) fn stored(wanted: Type, is_exact: bool) -> Type {
    match wanted {
        Type::Decimal { precision, scale } if !is_exact || precision > DIGITS || scale >= DIGITS => {
            Type::Text
        }
        nested if nested.is_nested() => Type::Json,
        other => other,
    }
}

/// Snowflake would skip a row with such a value, and go on.
pub(super) fn check(column: &Column, cell: &Cell) -> Result<(), String> {
    let limit = || {
        split_type(&column.spelling).1.first().and_then(|length| length.parse().ok()).unwrap_or(usize::MAX)
    };
    let cause = match cell {
        Cell::Decimal(digits)
            if digits.trim_start_matches(['-', '0']).replace('.', "").len() > DIGITS as usize =>
        {
            "the number has more than 38 digits"
        }
        Cell::Text(text) if text.len() > limit() && text.chars().count() > limit() => "the text is too long",
        Cell::Bytes(bytes) if bytes.len() > limit() => "the binary value is too long",
        Cell::Json(json) if json.len() > JSON_BYTES_MAX => "the JSON exceeds 16 MiB",
        Cell::Json(json) if column.spelling.starts_with("OBJECT") && !json.starts_with('{') => {
            "the value is not an object"
        }
        _ => return Ok(()),
    };
    Err(cause.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_count_characters() {
        let column =
            Column { spelling: "VARCHAR(2) COLLATE 'en'".to_owned(), ..Column::new("A", Type::Text) };
        assert_eq!(
            ["äö", "abc"].map(|text| check(&column, &Cell::Text(text.to_owned())).is_ok()),
            [true, false]
        );
    }

    #[test]
    fn new_types_are_read_back() {
        for wanted in
            [Type::Decimal { precision: 9, scale: 2 }, Type::Bytes, Type::Time, Type::Json, Type::Text]
        {
            assert_eq!(kind(&spelling(&wanted)), wanted);
        }
    }
}
