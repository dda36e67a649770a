//! The values of Arrow's arrays, in the few types that answers have, and their text.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringArray, new_null_array};
use datafusion::arrow::buffer::{NullBuffer, ScalarBuffer};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{
    DataType, Date32Type, Decimal128Type, DurationMicrosecondType, Float32Type, Float64Type, Int16Type,
    Int32Type, Int64Type, IntervalMonthDayNanoType, IntervalUnit, Time64MicrosecondType, TimeUnit,
    TimestampMicrosecondType,
};
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
use ottla_decimal::Decimal;
use pgwire::api::Type;

use crate::functions::json::normalized;
use crate::times::{self, DAY, Zone};

/// The type of `jsonb`. Its values are JSON texts in any spelling. A type of its own, unlike metadata, survives each operator of a plan.
pub(crate) const JSONB: DataType = DataType::LargeUtf8;

/// The precision that marks a `numeric` whose values each have their own scale: they are shown without zeros at their end.
pub(crate) const UNSCALED: u8 = 37;

/// A value of an answer.
#[derive(Debug, Clone, PartialEq)]
pub enum Cell<'a> {
    /// No value.
    Null,
    /// `boolean`
    Bool(bool),
    /// `smallint`, `integer` or `bigint`
    Integer(i64),
    /// `real`
    Real(f32),
    /// `double precision`
    Double(f64),
    /// `numeric`: its digits, and how many of them follow the point.
    Decimal(i128, u8),
    /// `text`
    Text(Cow<'a, str>),
    /// `jsonb`, in any spelling.
    Json(Cow<'a, str>),
    /// `bytea`
    Bytes(Cow<'a, [u8]>),
    /// `date`: days since 1970.
    Date(i32),
    /// `time`: microseconds since midnight.
    Time(i64),
    /// `timestamp`: microseconds since 1970 on a clock of no zone.
    Timestamp(i64),
    /// `timestamptz`: microseconds since 1970.
    Instant(i64),
    /// `interval`: months, days and microseconds.
    Interval(i32, i32, i64),
    /// An array.
    List(Vec<Self>),
    /// A row, with the names of its fields.
    Record(Vec<(&'a str, Self)>),
}

/// An array whose values can be read as cells.
#[derive(Debug)]
pub(crate) struct Cells {
    array: ArrayRef,
    /// The items of all lists, or each field of records.
    parts: Vec<Self>,
    nulls: Option<NullBuffer>,
    values: Values,
}

/// The array in its own type, if that is a common one. A downcast for each value would cost more than reading it.
#[derive(Debug)]
enum Values {
    Integers(ScalarBuffer<i64>),
    Timestamps(ScalarBuffer<i64>),
    Instants(ScalarBuffer<i64>),
    Texts(StringArray),
    Other,
}

/// Converts an array. A value that the type cannot hold is an error.
pub(crate) fn convert(array: &dyn Array, to: &DataType) -> Result<ArrayRef, ArrowError> {
    cast_with_options(array, to, &CastOptions { safe: false, ..CastOptions::default() })
}

/// The type in which an answer has values of this type.
pub(crate) fn plain_type(data_type: &DataType) -> DataType {
    use DataType as T;
    match data_type {
        T::Boolean | T::Int16 | T::Int32 | T::Int64 | T::Float32 | T::Float64 | T::LargeUtf8 => {
            data_type.clone()
        }
        T::Int8 | T::UInt8 => T::Int16,
        T::UInt16 => T::Int32,
        T::UInt32 | T::UInt64 => T::Int64,
        T::Float16 => T::Float32,
        T::Decimal128(_, 0..) => data_type.clone(),
        T::Decimal32(_, scale)
        | T::Decimal64(_, scale)
        | T::Decimal128(_, scale)
        | T::Decimal256(_, scale) => T::Decimal128(38, (*scale).clamp(0, 20)),
        T::Binary | T::LargeBinary | T::BinaryView | T::FixedSizeBinary(_) => T::Binary,
        T::Date32 | T::Date64 => T::Date32,
        T::Time32(_) | T::Time64(_) => T::Time64(TimeUnit::Microsecond),
        T::Timestamp(_, zone) => T::Timestamp(TimeUnit::Microsecond, zone.clone()),
        T::Duration(_) => T::Duration(TimeUnit::Microsecond),
        T::Interval(_) => T::Interval(IntervalUnit::MonthDayNano),
        T::Dictionary(_, values) => plain_type(values),
        T::List(item) | T::LargeList(item) | T::FixedSizeList(item, _) => {
            T::new_list(plain_type(item.data_type()), true)
        }
        T::Struct(_) => data_type.clone(),
        _ => T::Utf8,
    }
}

/// PostgreSQL's type for values of this type.
pub(crate) fn postgres_type(data_type: &DataType) -> Type {
    match plain_type(data_type) {
        JSONB => Type::JSONB,
        DataType::List(item) if *item.data_type() == JSONB => Type::JSONB_ARRAY,
        DataType::List(item) if item.data_type().is_nested() => Type::TEXT,
        DataType::Struct(_) => Type::TEXT,
        plain => arrow_pg::datatypes::into_pg_type(&plain).unwrap_or(Type::TEXT),
    }
}

impl Cells {
    pub(crate) fn new(array: &ArrayRef) -> Result<Self, ArrowError> {
        let plain = plain_type(array.data_type());
        let array = if array.data_type().is_null() {
            new_null_array(&plain, array.len())
        } else if plain == DataType::Utf8 && array.data_type().is_nested() {
            let texts = ArrayFormatter::try_new(array, &FormatOptions::default())?;
            let text = |row| array.is_valid(row).then(|| texts.value(row).try_to_string()).transpose();
            Arc::new((0..array.len()).map(text).collect::<Result<StringArray, _>>()?)
        } else if *array.data_type() == plain || matches!(array.data_type(), DataType::List(_)) {
            Arc::clone(array)
        } else {
            convert(array, &plain)?
        };
        let parts = match (array.as_list_opt::<i32>(), array.as_struct_opt()) {
            (Some(lists), _) => std::slice::from_ref(lists.values()),
            (_, Some(records)) => records.columns(),
            _ => &[],
        };
        let parts = parts.iter().map(Self::new).collect::<Result<_, _>>()?;

        let times = || array.as_primitive::<TimestampMicrosecondType>().values().clone();
        let values = match array.data_type() {
            DataType::Int64 => Values::Integers(array.as_primitive::<Int64Type>().values().clone()),
            DataType::Timestamp(_, None) => Values::Timestamps(times()),
            DataType::Timestamp(_, Some(_)) => Values::Instants(times()),
            DataType::Utf8 => Values::Texts(array.as_string().clone()),
            _ => Values::Other,
        };
        Ok(Self { nulls: array.nulls().cloned(), array, parts, values })
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Cell<'_>> {
        (0..self.array.len()).map(|row| self.get(row))
    }

    #[inline]
    pub(crate) fn get(&self, row: usize) -> Cell<'_> {
        match &self.values {
            _ if self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) => Cell::Null,
            Values::Integers(values) => Cell::Integer(values[row]),
            Values::Timestamps(values) => Cell::Timestamp(values[row]),
            Values::Instants(values) => Cell::Instant(values[row]),
            Values::Texts(values) => Cell::Text(values.value(row).into()),
            Values::Other => self.other(row),
        }
    }

    /// The value if it is a `bigint` or a time, and not null. This saves building and dropping a cell.
    #[inline]
    pub(crate) fn number(&self, row: usize) -> Option<i64> {
        let (Values::Integers(values) | Values::Timestamps(values) | Values::Instants(values)) = &self.values
        else {
            return None;
        };
        self.nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row)).then(|| values[row])
    }

    fn other(&self, row: usize) -> Cell<'_> {
        let array = &*self.array;
        match array.data_type() {
            DataType::Boolean => Cell::Bool(array.as_boolean().value(row)),
            DataType::Int16 => Cell::Integer(array.as_primitive::<Int16Type>().value(row).into()),
            DataType::Int32 => Cell::Integer(array.as_primitive::<Int32Type>().value(row).into()),
            DataType::Float32 => Cell::Real(array.as_primitive::<Float32Type>().value(row)),
            DataType::Float64 => Cell::Double(array.as_primitive::<Float64Type>().value(row)),
            DataType::Decimal128(precision, scale) => {
                let (mut digits, mut scale) =
                    (array.as_primitive::<Decimal128Type>().value(row), scale.unsigned_abs());
                while *precision == UNSCALED && scale > 0 && digits % 10 == 0 {
                    (digits, scale) = (digits / 10, scale - 1);
                }
                Cell::Decimal(digits, scale)
            }
            DataType::Binary => Cell::Bytes(array.as_binary::<i32>().value(row).into()),
            DataType::LargeUtf8 => Cell::Json(array.as_string::<i64>().value(row).into()),
            DataType::List(_) => {
                let offsets = array.as_list::<i32>().value_offsets();
                Cell::List(
                    (offsets[row]..offsets[row + 1]).map(|item| self.parts[0].get(item as usize)).collect(),
                )
            }
            DataType::Struct(fields) => Cell::Record(
                fields
                    .iter()
                    .zip(&self.parts)
                    .map(|(field, part)| (field.name().as_str(), part.get(row)))
                    .collect(),
            ),
            DataType::Date32 => Cell::Date(array.as_primitive::<Date32Type>().value(row)),
            DataType::Time64(_) => Cell::Time(array.as_primitive::<Time64MicrosecondType>().value(row)),
            DataType::Duration(_) => {
                let micros = array.as_primitive::<DurationMicrosecondType>().value(row);
                Cell::Interval(0, (micros / DAY) as i32, micros % DAY)
            }
            DataType::Interval(_) => {
                let interval = array.as_primitive::<IntervalMonthDayNanoType>().value(row);
                Cell::Interval(interval.months, interval.days, interval.nanoseconds / 1000)
            }
            _ => Cell::Text(array.as_string::<i32>().value(row).into()),
        }
    }
}

impl Cell<'_> {
    /// The text that PostgreSQL sends for this value; `None` for null.
    pub fn text(&self, zone: &Zone) -> Option<String> {
        let mut text = String::new();
        self.write(&mut text, zone);
        (*self != Self::Null).then_some(text)
    }

    pub(crate) fn write(&self, out: &mut String, zone: &Zone) {
        match *self {
            Self::Null => {}
            Self::Bool(value) => out.push(if value { 't' } else { 'f' }),
            Self::Integer(value) => out.push_str(itoa::Buffer::new().format(value)),
            Self::Real(value) => write_float(out, value, 6),
            Self::Double(value) => write_float(out, value, 15),
            Self::Decimal(digits, scale) => drop(write!(out, "{}", Decimal { digits, scale: scale.into() })),
            Self::Text(ref text) => out.push_str(text),
            Self::Json(ref json) => out.push_str(&normalized(json)),
            Self::Bytes(ref bytes) => write_hex(out, bytes),
            Self::Date(days) => times::write_date(out, i64::from(days).saturating_mul(DAY)),
            Self::Time(micros) => times::write_clock(out, micros.unsigned_abs()),
            Self::Timestamp(local) => times::write_timestamp(out, local, None),
            Self::Instant(instant) => {
                times::write_timestamp(out, zone.local(instant), Some(zone.offset(instant)))
            }
            Self::Interval(months, days, micros) => times::write_interval(out, months, days, micros),
            Self::List(ref items) if matches!(items.first(), Some(Self::List(_))) => {
                let lists: Vec<_> =
                    items.iter().map(|list| list.text(zone).unwrap_or_else(|| "NULL".to_owned())).collect();
                out.extend(["{", &lists.join(","), "}"]);
            }
            Self::List(ref items) => write_list(out, items.iter().map(|item| item.text(zone))),
            Self::Record(ref fields) => {
                let is_special = |c: char| c.is_ascii_whitespace() || "(),\"\\".contains(c);
                let written = |(_, value): &(&str, Self)| match value.text(zone) {
                    Some(text) if text.is_empty() || text.contains(is_special) => {
                        format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\"\""))
                    }
                    text => text.unwrap_or_default(),
                };
                out.extend(["(", &fields.iter().map(written).collect::<Vec<_>>().join(","), ")"]);
            }
        }
    }
}

pub(crate) fn write_hex(out: &mut String, bytes: &[u8]) {
    out.extend(["\\x", &hex::encode(bytes)]);
}

/// Writes an array, such as `{a,"b c",NULL}`.
pub(crate) fn write_list(out: &mut String, items: impl Iterator<Item = Option<String>>) {
    let is_special = |c: char| c.is_ascii_whitespace() || "{},\"\\".contains(c);
    out.push('{');
    for (index, item) in items.enumerate() {
        out.push_str(if index == 0 { "" } else { "," });
        match item {
            None => out.push_str("NULL"),
            Some(text)
                if text.is_empty() || text.eq_ignore_ascii_case("null") || text.contains(is_special) =>
            {
                out.extend(["\"", &text.replace('\\', "\\\\").replace('"', "\\\""), "\""]);
            }
            Some(text) => out.push_str(&text),
        }
    }
    out.push('}');
}

/// The shortest digits that read back as the value. From `exponent_min` on, they have an exponent.
fn write_float(out: &mut String, value: impl std::fmt::Display + std::fmt::LowerExp, exponent_min: i32) {
    let scientific = format!("{value:e}");
    let parts =
        scientific.split_once('e').and_then(|(digits, exponent)| Some((digits, exponent.parse().ok()?)));
    let _ = match parts {
        None => out.write_str(&scientific.replace("inf", "Infinity")),
        Some((_, exponent)) if (-4..exponent_min).contains(&exponent) => write!(out, "{value}"),
        Some((digits, exponent)) => write!(out, "{digits}e{exponent:+03}"),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_postgresql() {
        for (cell, text) in [
            (Cell::Double(1.0), "1"),
            (Cell::Double(1e15), "1e+15"),
            (Cell::Double(0.000_012_5), "1.25e-05"),
            (Cell::Double(f64::NEG_INFINITY), "-Infinity"),
            (Cell::Real(0.1), "0.1"),
            (Cell::Decimal(-5, 2), "-0.05"),
            (Cell::Decimal(i128::MAX / 10, 0), "17014118346046923173168730371588410572"),
            (Cell::Bytes(b"\0a"[..].into()), "\\x0061"),
            (Cell::Date(i32::MAX), "infinity"),
            (
                Cell::List(vec![Cell::Text("a b".into()), Cell::Null, Cell::Text("null".into())]),
                r#"{"a b",NULL,"null"}"#,
            ),
        ] {
            assert_eq!(cell.text(&Zone::default()).unwrap(), text);
        }
    }
}
