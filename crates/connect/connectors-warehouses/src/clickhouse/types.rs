//! ClickHouse's types: how they are spelt, and what they hold.

use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;

use crate::tables::names::{listed, literal, split_type};
use crate::tables::time::{DAY_MICROS, DAYS, date_text};
use crate::tables::{Cell, Column, Type};

/// See [`NUMERIC`](super::keys::NUMERIC).
pub(super) const NUMERIC_TYPE: Type = Type::Decimal { precision: 76, scale: 30 };

/// A name in quotes.
pub(super) fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('\\', "\\\\").replace('`', "\\`"))
}

/// A column with this type. Each has a value for rows that bring none.
pub(super) fn column(name: &str, spelling: &str) -> Column {
    let (outer, arguments) = split_type(spelling);
    let number =
        |place: usize| arguments.get(place).and_then(|digits| digits.parse::<u32>().ok()).unwrap_or_default();
    let integer = |prefix: &str| outer.strip_prefix(prefix)?.parse::<u32>().ok();
    let kind = match (outer, &arguments[..]) {
        ("Nullable", [inner]) => return Column { is_nullable: true, ..column(name, inner) },
        ("LowCardinality", [inner]) | ("SimpleAggregateFunction", [_, inner]) => return column(name, inner),
        ("Array", [element]) => Type::List(column("element", element).into()),
        ("Map", [key, value]) => Type::Map(column("key", key).into(), column("value", value).into()),
        ("Tuple", parts) => {
            parts.iter().map(|part| named_part(part)).collect::<Option<_>>().map_or(Type::Json, Type::Struct)
        }
        ("Bool", _) => Type::Boolean,
        ("Float32" | "BFloat16", _) => Type::Float32,
        ("Float64", _) => Type::Float64,
        ("Decimal", _) => Type::Decimal { precision: number(0), scale: number(1) },
        ("Date" | "Date32", _) => Type::Date,
        ("DateTime", _) => Type::Timestamp { digits: 0, is_zoned: true },
        ("DateTime64", _) => Type::Timestamp { digits: number(0), is_zoned: true },
        (
            "JSON" | "Object" | "Dynamic" | "Variant" | "Nested" | "Point" | "Ring" | "Polygon"
            | "MultiPolygon" | "LineString",
            _,
        ) => Type::Json,
        _ => match (integer("Int"), integer("UInt")) {
            (Some(bits), _) => Type::signed(bits),
            (_, Some(bits)) => Type::Integer { bits, is_signed: false },
            _ => Type::Text,
        },
    };
    Column {
        name: name.to_owned(),
        kind,
        is_nullable: false,
        has_default: true,
        spelling: spelling.to_owned(),
    }
}

/// A part of a tuple; none if it has no name.
fn named_part(part: &str) -> Option<Column> {
    let Some(rest) = part.strip_prefix('`') else {
        let (name, spelling) =
            part.split_once(char::is_whitespace).filter(|(name, _)| !name.contains('('))?;
        return Some(column(name, spelling.trim()));
    };
    let (mut name, mut signs) = (String::new(), rest.chars());
    loop {
        match signs.next()? {
            '`' => return Some(column(&name, signs.as_str().trim())),
            '\\' => name.push(signs.next()?),
            sign => name.push(sign),
        }
    }
}

/// The type of a column in a statement.
pub(super) fn spelling(column: &Column) -> String {
    let plain = match &column.kind {
        Type::List(element) => return format!("Array({})", spelling(element)),
        Type::Map(key, value) => return format!("Map({}, {})", spelling(key), spelling(value)),
        Type::Struct(parts) => {
            return format!(
                "Tuple({})",
                listed(parts.iter().map(|part| format!("{} {}", quoted(&part.name), spelling(part))))
            );
        }
        _ if !column.spelling.is_empty() => column.spelling.clone(),
        Type::Boolean => "Bool".to_owned(),
        Type::Integer { bits, is_signed } => format!("{}Int{bits}", if *is_signed { "" } else { "U" }),
        Type::Float32 => "Float32".to_owned(),
        Type::Float64 => "Float64".to_owned(),
        Type::Decimal { precision, scale } => format!("Decimal({precision}, {scale})"),
        Type::Date => "Date32".to_owned(),
        Type::Timestamp { digits, .. } => format!("DateTime64({digits}, 'UTC')"),
        Type::Text | Type::Bytes | Type::Time | Type::Json => "String".to_owned(),
    };
    if column.is_nullable { format!("Nullable({plain})") } else { plain }
}

/// See [`Target::stored_type`](crate::tables::Target::stored_type).
pub(super) fn stored(wanted: Type) -> Type {
    match wanted {
        Type::Decimal { precision: 77.., .. } | Type::Bytes | Type::Time | Type::Json => Type::Text,
        Type::Timestamp { digits, .. } => Type::Timestamp { digits, is_zoned: true },
        other => other,
    }
}

/// The years that `Date32` and `DateTime64` hold, which depends on the server's release.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Years {
    From1900To2299,
    All,
}

impl Years {
    /// Older servers answer with the nearest day that they have.
    pub(super) const QUESTION: &str = "SELECT toString(toDate32OrNull('0001-01-01')), \
        toString(toDateTime64OrNull('9999-12-31 00:00:00', 6, 'UTC'))";

    pub(super) fn of_answer(rows: &[Vec<String>]) -> Self {
        if rows == [["0001-01-01", "9999-12-31 00:00:00.000000"]] { Self::All } else { Self::From1900To2299 }
    }
}

/// ClickHouse would store most of these values as other ones, and say nothing.
pub(super) fn check(column: &Column, cell: &Cell, years: Years) -> Result<(), String> {
    let kind = &*column.spelling;
    let within = |days: i64, range: RangeInclusive<i64>| match range.contains(&days) {
        true => Ok(()),
        false => Err(format!(
            "the column type supports only dates from {} to {}",
            date_text(*range.start()),
            date_text(*range.end())
        )),
    };
    let valid =
        |is_valid: bool, what: &str| if is_valid { Ok(()) } else { Err(format!("the text is {what}")) };
    let wide = if years == Years::All { DAYS } else { -25_567..=120_529 };
    match cell {
        Cell::Date(days) => within((*days).into(), if kind == "Date" { 0..=65_535 } else { wide }),
        Cell::Timestamp(micros) => {
            let range = match column.kind {
                _ if !kind.starts_with("DateTime64") => 0..=49_709,
                Type::Timestamp { digits: 9, .. } => -25_567..=106_750,
                _ => wide,
            };
            within(micros.div_euclid(DAY_MICROS), range)
        }
        Cell::Text(_) | Cell::Bytes(_) if kind == "String" => Ok(()),
        Cell::Text(text) => match split_type(kind) {
            ("FixedString", length) => {
                valid(length.first().and_then(|length| length.parse().ok()) >= Some(text.len()), "too long")
            }
            ("UUID", _) => valid(
                text.bytes().filter(|sign| *sign != b'-').map(|sign| sign.is_ascii_hexdigit()).eq([true; 32]),
                "no UUID",
            ),
            ("IPv4", _) => valid(text.parse::<Ipv4Addr>().is_ok(), "no address"),
            ("IPv6", _) => valid(text.parse::<IpAddr>().is_ok(), "no address"),
            ("Enum8" | "Enum16", values) => {
                let name = literal(text).replace("''", "\\'");
                let is_it = |value: &&str| {
                    value.rsplit_once(" = ").is_some_and(|(known, number)| known == name || number == text)
                };
                valid(text.is_empty() || values.iter().any(is_it), "none of its values")
            }
            _ => Ok(()),
        },
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn described_types_are_spelt_again() {
        for text in [
            "Nullable(Decimal(9, 2))",
            "Array(Nullable(UInt16))",
            "Map(String, Tuple(`a\\` b` Nullable(DateTime64(3, 'Asia/Tokyo')), `c` Enum8('x' = 1)))",
        ] {
            assert_eq!(spelling(&column("x", text)), text);
        }
        assert_eq!(column("x", "Tuple(Int8, Decimal(9, 2))").kind, Type::Json);
        assert!(column("x", "LowCardinality(Nullable(String))").is_nullable);
    }

    #[test]
    fn values_that_would_change_are_refused() {
        let text = |text: &str| Cell::Text(text.to_owned());
        for (kind, cell, fits) in [
            ("Date", Cell::Date(-1), false),
            ("Date32", Cell::Date(-1), true),
            ("DateTime", Cell::Timestamp(-1), false),
            ("DateTime64(6)", Cell::Timestamp(120_530 * DAY_MICROS), false),
            ("FixedString(2)", text("äö"), false),
            ("UUID", text("not-a-uuid"), false),
            ("UUID", text("123e4567-e89b-12d3-a456-426614174000"), true),
            ("Enum8('it\\'s' = 1)", text("it's"), true),
            ("Enum8('a' = 1)", text("b"), false),
        ] {
            assert_eq!(
                check(&column("x", kind), &cell, Years::From1900To2299).is_ok(),
                fits,
                "{kind} {cell:?}"
            );
        }
    }

    #[test]
    fn newer_server_holds_all_years() {
        let years = |day: &str, moment: &str| Years::of_answer(&[vec![day.to_owned(), moment.to_owned()]]);
        assert_eq!(years("1900-01-01", "2299-12-31 00:00:00.000000"), Years::From1900To2299);
        let years = years("0001-01-01", "9999-12-31 00:00:00.000000");
        let last = Cell::Timestamp(DAYS.end() * DAY_MICROS);
        assert!(check(&column("x", "DateTime64(6)"), &last, years).is_ok());
        assert!(check(&column("x", "DateTime64(9)"), &last, years).is_err());
        assert!(check(&column("x", "Date32"), &Cell::Date(-700_000), years).is_ok());
    }
}
