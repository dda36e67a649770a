//! PostgreSQL's text to Connect's values: one way for snapshots and for the log.

pub(crate) mod default_value;
pub(crate) mod kind;
pub(crate) mod modes;
mod original;
mod packed;
mod schema;
pub(crate) mod shape;
pub(crate) mod substitute;
mod text;
#[cfg(test)]
mod vectors;

use std::sync::Arc;

use bytes::Bytes;
use bytestring::ByteString;
use ottla_connect_data::{Decimal, Kind as Type, Schema, Value, sort_as_hash_map};
use ottla_debezium::values::{self, binary, date, geometry, hexadecimal, padded, structure, time_of_day};
use ottla_debezium::{BinaryMode, DecimalMode, TimeMode, time};
use ottla_java::json as java_json;

use self::kind::{Kind, Shape};
use self::modes::{HstoreMode, IntervalMode, Modes};
use self::text::Element;

/// Why a value cannot become part of an event. The message names no data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ValueError {
    /// The text is not what the type promises.
    #[error("the value from the server has an unknown format")]
    Form,
    /// Connect's `Decimal` has no such value.
    #[error("NaN and infinity require decimal.handling.mode=string or double")]
    NotFinite,
    /// The range of nanoseconds in 64 bits ends.
    #[error(
        "nanosecond timestamps only cover the years 1677 to 2262; set time.precision.mode=microseconds to support all dates"
    )]
    Nanoseconds,
    /// Some lists have elements that cannot be null, in Debezium's schema.
    #[error("the array contains a null, which Debezium's format cannot represent")]
    NullElement,
    /// An update left a large value as it was, and its type has no text to say so.
    #[error(
        "the WAL does not contain large (TOAST) values that an update did not modify, and the row could not be selected; run ALTER TABLE … \
         REPLICA IDENTITY FULL to include them"
    )]
    Unavailable,
}

impl Kind {
    /// The value for the text that the server printed. `schema` is the one that [`Kind::schema`] made for these modes.
    pub(crate) fn value(
        &self,
        text: &ByteString,
        schema: &Arc<Schema>,
        modes: &Modes,
    ) -> Result<Value, ValueError> {
        match self {
            Self::Text(_) | Self::Enum(_) => Ok(Value::String(text.clone())),
            Self::Unknown => Ok(binary(Bytes::copy_from_slice(text.as_bytes()), modes.binary)),
            Self::Decimal { scale, .. } => decimal(text, *scale, modes.decimal),
            Self::VariableDecimal => variable_decimal(text, schema, modes.decimal),
            Self::Money => money(text, modes),
            Self::Timestamp(digits) => timestamp(text, *digits, modes.time),
            Self::Array { element, .. } => array(text, element, schema, modes),
            _ => self.parsed(text, schema, modes).ok_or(ValueError::Form),
        }
    }

    /// What the value for this text loses, with the remedy.
    pub(crate) fn loss(&self, text: &str, modes: &Modes) -> Option<&'static str> {
        match self {
            Self::Array { .. } if text.starts_with("{{") || text.starts_with('[') => Some(
                "an array with several dimensions or with bounds was sent as a plain list of its elements: store such values as jsonb",
            ),
            Self::Interval
                if modes.interval == IntervalMode::Numeric
                    && (text.contains("mon") || text.contains("year")) =>
            {
                Some(
                    "an interval was sent in microseconds, with months of average length: set interval.handling.mode=string",
                )
            }
            _ => None,
        }
    }

    /// What stands between such values in the text of an array.
    fn separator(&self) -> char {
        if *self == Self::Shape(Shape::Box) { ';' } else { ',' }
    }

    /// Values of types for which any failure means that the text is malformed.
    fn parsed(&self, text: &str, schema: &Arc<Schema>, modes: &Modes) -> Option<Value> {
        Some(match self {
            Self::Boolean => matches!(text, "t" | "true" | "1").into(),
            Self::Bits(_) => bits(text)?.into(),
            Self::Int16 => text.parse::<i16>().ok()?.into(),
            Self::Int32 => text.parse::<i32>().ok()?.into(),
            Self::Int64 => text.parse::<i64>().ok()?.into(),
            Self::Float32 => text.parse::<f32>().ok()?.into(),
            Self::Float64 => text.parse::<f64>().ok()?.into(),
            Self::Bytes => binary(hexadecimal(text.strip_prefix("\\x")?)?, modes.binary),
            Self::Date => date(time::Date::parse(text)?, modes.time),
            Self::Time(digits) => time_of_day(time::Time::parse(text)?, *digits, modes.time),
            Self::ZonedTime => time::zoned_time(text)?.into(),
            Self::ZonedTimestamp(digits) => time::zoned_timestamp(text, *digits)?.into(),
            Self::Interval => {
                let interval = time::Interval::parse(text)?;
                match modes.interval {
                    IntervalMode::Numeric => interval.micros().into(),
                    IntervalMode::String => interval.iso().into(),
                }
            }
            Self::Hstore => hstore(text::pairs(text)?, modes.hstore),
            Self::Spatial { .. } => spatial(hexadecimal(text)?, schema)?,
            Self::DoubleVector => vector(text, |number| number.parse::<f64>().ok().map(Value::from))?,
            Self::FloatVector => vector(text, |number| number.parse::<f32>().ok().map(Value::from))?,
            Self::SparseVector => sparse_vector(text, schema)?,
            _ => self.geometric(text, schema)?,
        })
    }

    fn geometric(&self, text: &str, schema: &Arc<Schema>) -> Option<Value> {
        match self {
            Self::Point => match shape::numbers(text)?[..] {
                [x, y] => Some(point(schema, x, y)),
                _ => None,
            },
            Self::Circle => match shape::numbers(text)?[..] {
                [x, y, radius] => Some(circle(schema, x, y, radius)),
                _ => None,
            },
            Self::Line => match shape::numbers(text)?[..] {
                [a, b, c] => Some(line(schema, a, b, c)),
                _ => None,
            },
            Self::Shape(Shape::Box) => match shape::points(text)?[..] {
                [one, other] => {
                    Some(geometry(schema, shape::polygon(&shape::corners(one, other)), &[("type", "box")]))
                }
                _ => None,
            },
            Self::Shape(Shape::Segment) => {
                Some(geometry(schema, shape::line_string(&shape::points(text)?), &[("type", "lseg")]))
            }
            Self::Shape(Shape::Path) => {
                let closed = if text.starts_with('[') { "false" } else { "true" };
                let extensions = [("type", "path"), ("closed", closed)];
                Some(geometry(schema, shape::line_string(&shape::points(text)?), &extensions))
            }
            Self::Shape(Shape::Polygon) => {
                let mut ring = shape::points(text)?;
                if ring.len() > 1 && ring.first() != ring.last() {
                    ring.push(ring[0]);
                }
                Some(geometry(schema, shape::polygon(&ring), &[("type", "polygon")]))
            }
            _ => None,
        }
    }
}

/// Text that has `scale` digits behind the point already, unless the scale is PostgreSQL's form of a negative one.
fn decimal(text: &str, scale: u16, mode: DecimalMode) -> Result<Value, ValueError> {
    match mode {
        DecimalMode::Precise => {
            let number = text.parse::<Decimal>().map_err(|_| ValueError::NotFinite)?;
            let scaled = number.with_scale(scale.into()).ok_or(ValueError::Form)?;
            Ok(scaled.unscaled().into())
        }
        DecimalMode::Double => double(text),
        DecimalMode::String if is_finite(text) => Ok(padded(text, scale.into()).into()),
        DecimalMode::String => Ok(special_name(text).into()),
    }
}

fn variable_decimal(text: &str, schema: &Arc<Schema>, mode: DecimalMode) -> Result<Value, ValueError> {
    if mode != DecimalMode::Precise {
        return decimal(text, 0, mode);
    }
    let number = text.parse::<Decimal>().map_err(|_| ValueError::NotFinite)?.without_trailing_zeros();
    let scale = number.scale().max(0);
    let number = number.with_scale(scale).ok_or(ValueError::Form)?;
    Ok(structure(schema, vec![scale.into(), number.unscaled().into()]))
}

/// `lc_monetary` chooses the currency, the separators and the place of the sign. All digits behind the point are printed.
fn money(text: &str, modes: &Modes) -> Result<Value, ValueError> {
    let sign = if text.contains(['-', '(', '−']) { "-" } else { "" };
    let mut digits: String = text.chars().filter(char::is_ascii_digit).collect();
    if let Some(point) = digits
        .len()
        .checked_sub(modes.currency_digits.into())
        .filter(|point| (1..digits.len()).contains(point))
    {
        digits.insert(point, '.');
    }
    match modes.decimal {
        DecimalMode::Precise => {
            let rounded = rounded(&digits, modes.money_digits.into()).ok_or(ValueError::Form)?;
            let number = format!("{sign}{rounded}").parse::<Decimal>().map_err(|_| ValueError::Form)?;
            Ok(number.unscaled().into())
        }
        DecimalMode::Double => double(&format!("{sign}{digits}")),
        DecimalMode::String => Ok(format!("{sign}{digits}").into()),
    }
}

/// The number without its point after it is rounded half up to this many digits behind it.
fn rounded(digits: &str, scale: u32) -> Option<u128> {
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let number: u128 = format!("{whole}{fraction}").parse().ok()?;
    let current = u32::try_from(fraction.len()).ok()?;
    if scale >= current {
        return number.checked_mul(10_u128.checked_pow(scale - current)?);
    }
    let divisor = 10_u128.checked_pow(current - scale)?;
    Some((number + divisor / 2) / divisor)
}

fn double(text: &str) -> Result<Value, ValueError> {
    text.parse::<f64>().map(Value::from).map_err(|_| ValueError::Form)
}

fn is_finite(text: &str) -> bool {
    text.ends_with(|last: char| last.is_ascii_digit())
}

/// Debezium's names of what is no number.
fn special_name(text: &str) -> &str {
    match text {
        "NaN" => "NAN",
        "Infinity" => "POSITIVE_INFINITY",
        "-Infinity" => "NEGATIVE_INFINITY",
        other => other,
    }
}

fn timestamp(text: &str, digits: i32, mode: TimeMode) -> Result<Value, ValueError> {
    let timestamp = time::DateTime::parse(text).ok_or(ValueError::Form)?;
    values::timestamp(timestamp, digits, mode).ok_or(ValueError::Nanoseconds)
}

/// The last digit is the lowest bit of the first byte; zeros at the front add no bytes.
fn bits(text: &str) -> Option<Vec<u8>> {
    if !text.bytes().all(|digit| matches!(digit, b'0' | b'1')) {
        return None;
    }
    let digits = text.trim_start_matches('0').as_bytes();
    let byte = |digits: &[u8]| digits.iter().fold(0, |byte, digit| byte << 1 | (digit - b'0'));
    Some(digits.rchunks(8).map(byte).collect())
}

/// The content of an emitted message.
pub(super) fn message_content(content: &Bytes, mode: BinaryMode) -> Value {
    binary(content.clone(), mode)
}

/// In the order of Java's hash map, from which Debezium writes the pairs.
fn hstore(pairs: Vec<(String, Option<String>)>, mode: HstoreMode) -> Value {
    let mut pairs: Vec<_> = pairs.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
    sort_as_hash_map(&mut pairs);
    if mode == HstoreMode::Map {
        return Value::Map(pairs);
    }
    let mut json = String::from("{");
    for (index, (key, value)) in pairs.iter().enumerate() {
        json.push_str(if index == 0 { "" } else { "," });
        java_json::write_string(&mut json, key.as_str().unwrap_or_default());
        json.push(':');
        match value.as_str() {
            Some(value) => java_json::write_string(&mut json, value),
            None => json.push_str("null"),
        }
    }
    (json + "}").into()
}

fn point(schema: &Arc<Schema>, x: f64, y: f64) -> Value {
    structure(schema, vec![x.into(), y.into(), shape::point(x, y).into(), Value::Null])
}

fn circle(schema: &Arc<Schema>, x: f64, y: f64, radius: f64) -> Value {
    structure(schema, vec![point(&schema.fields()[0].schema, x, y), radius.into()])
}

fn line(schema: &Arc<Schema>, a: f64, b: f64, c: f64) -> Value {
    structure(schema, vec![a.into(), b.into(), c.into()])
}

/// A value of PostGIS. `geography` has no third field.
fn spatial(ewkb: Bytes, schema: &Arc<Schema>) -> Option<Value> {
    let srid = shape::srid(&ewkb)?;
    let mut values = vec![ewkb.into(), srid.into()];
    values.resize(schema.fields().len(), Value::Null);
    Some(structure(schema, values))
}

fn vector(text: &str, number: impl Fn(&str) -> Option<Value>) -> Option<Value> {
    let numbers = text.strip_prefix('[')?.strip_suffix(']')?;
    numbers.split(',').map(|text| number(text.trim())).collect::<Option<Vec<_>>>().map(Value::Array)
}

/// Such as `{1:1.5,3:2}/5`.
fn sparse_vector(text: &str, schema: &Arc<Schema>) -> Option<Value> {
    let (pairs, dimensions) = text.split_once('/')?;
    let pairs = pairs.strip_prefix('{')?.strip_suffix('}')?;
    let pair = |text: &str| {
        let (index, number) = text.split_once(':')?;
        Some((index.trim().parse::<i16>().ok()?.into(), number.trim().parse::<f64>().ok()?.into()))
    };
    let values = pairs.split(',').filter(|pair| !pair.is_empty()).map(pair).collect::<Option<Vec<_>>>()?;
    Some(structure(schema, vec![dimensions.trim().parse::<i16>().ok()?.into(), Value::Map(values)]))
}

/// Debezium's schema has one dimension, so the elements of arrays within the array follow each other.
fn array(text: &str, element: &Kind, schema: &Arc<Schema>, modes: &Modes) -> Result<Value, ValueError> {
    let Type::Array(element_schema) = schema.kind() else { return Err(ValueError::Form) };
    let elements = text::array(text, element.separator()).ok_or(ValueError::Form)?;
    let value = |element_text: &Element| match element_text {
        Element::Text(text) => element.value(text, element_schema, modes),
        Element::Null if element_schema.is_optional() => Ok(Value::Null),
        Element::Null => Err(ValueError::NullElement),
    };
    elements.iter().map(value).collect::<Result<Vec<_>, _>>().map(Value::Array)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn money_is_read_in_each_locale() {
        for (text, currency_digits, expected) in [
            ("$1,234.56", 2, "1234.56"),
            ("-1.234,56 €", 2, "-1234.56"),
            ("kr. 0,05-", 2, "-0.05"),
            ("(¥1,234)", 0, "-1234"),
            ("1.234 KD", 3, "1.234"),
        ] {
            let modes = Modes { decimal: DecimalMode::String, currency_digits, ..Modes::default() };
            assert_eq!(money(text, &modes), Ok(expected.into()));
        }
    }
}
