//! The types of a topic's columns, and how JSON values get into Arrow's arrays.

use std::borrow::Cow;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use datafusion::arrow::array::{
    ArrayRef, BinaryBuilder, BooleanBuilder, Decimal128Builder, Float64Builder, Int32Builder, Int64Builder,
    StringBuilder,
};
use datafusion::arrow::compute::kernels::cast_utils::parse_decimal;
use datafusion::arrow::datatypes::{DataType, Decimal128Type, TimeUnit};
use datafusion::arrow::error::ArrowError;
use ottla_columns::{IsoTime, NumberType, Shape, time_of_day};
use ottla_decimal::twos_complement;
use ottla_json::members::text_of;

use crate::cells::{Cell, convert};
use crate::times::{DAY, LOCAL, Zone};

/// Nanoseconds in one step of a time that is written as a number.
pub(super) const MILLIS: i64 = 1_000_000;

/// The type of a column, with what it takes to read its values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Bool,
    Int,
    Long,
    Double,
    /// Kafka Connect writes the digits of a decimal as bytes in base64.
    Decimal {
        precision: u8,
        scale: i8,
        is_base64: bool,
    },
    /// Takes any value.
    Text,
    /// Objects and arrays, as their JSON text.
    Json,
    Bytes,
    Date,
    Time {
        unit: i64,
    },
    Timestamp {
        unit: i64,
    },
    /// A timestamp with time zone.
    Instant,
    /// A `TIMESTAMP` of streaming SQL, or a guessed time: an instant, in UTC if its text has no offset.
    UtcInstant,
}

/// Collects the values of one column.
pub(super) struct ColumnBuilder {
    kind: Kind,
    /// What the schema of the current record says, if it has one. Scales and units change with a table.
    pub(super) written_kind: Option<Kind>,
    values: Values,
}

/// Dates and times are collected as the integers that they are.
enum Values {
    Bool(BooleanBuilder),
    Int(Int32Builder),
    Long(Int64Builder),
    Double(Float64Builder),
    Decimal(Decimal128Builder),
    Text(StringBuilder),
    Bytes(BinaryBuilder),
}

impl Kind {
    pub(super) fn decimal(precision: u32, scale: u32, is_base64: bool) -> Self {
        match (u8::try_from(precision.clamp(1, 38)), i8::try_from(scale)) {
            (Ok(precision), Ok(scale)) if scale.unsigned_abs() <= precision => {
                Self::Decimal { precision, scale, is_base64 }
            }
            _ => Self::Text,
        }
    }

    pub(super) fn data_type(self, zone: &Zone) -> DataType {
        match self {
            Self::Bool => DataType::Boolean,
            Self::Int => DataType::Int32,
            Self::Long => DataType::Int64,
            Self::Double => DataType::Float64,
            Self::Decimal { precision, scale, .. } => DataType::Decimal128(precision, scale),
            Self::Text | Self::Json => DataType::Utf8,
            Self::Bytes => DataType::Binary,
            Self::Date => DataType::Date32,
            Self::Time { .. } => DataType::Time64(TimeUnit::Microsecond),
            Self::Timestamp { .. } => LOCAL,
            Self::Instant | Self::UtcInstant => zone.data_type(),
        }
    }
}

impl From<&Shape> for Kind {
    fn from(shape: &Shape) -> Self {
        match &*shape.lenient() {
            Shape::Boolean => Self::Bool,
            Shape::Number(numbers) => match numbers.exact() {
                NumberType::Integer => Self::Long,
                // Records outside the sample may have more places, and Arrow's decimals have one scale.
                NumberType::Decimal { scale: 1.. } if numbers.are_doubles() && !numbers.has_long_wholes() => {
                    Self::Double
                }
                NumberType::Decimal { scale } => Self::decimal(38, scale.into(), false),
                NumberType::Text if numbers.has_long_wholes() => Self::Text,
                NumberType::Double | NumberType::Text => Self::Double,
            },
            Shape::Date => Self::Date,
            Shape::DateTime => Self::Timestamp { unit: MILLIS },
            Shape::Instant => Self::UtcInstant,
            Shape::Array(_) | Shape::Object(_) => Self::Json,
            Shape::Unknown | Shape::Text(_) | Shape::Mixed(_) => Self::Text,
        }
    }
}

impl From<&ottla_schema::DataType> for Kind {
    fn from(data_type: &ottla_schema::DataType) -> Self {
        use ottla_schema::DataType as T;
        match data_type {
            T::Boolean => Self::Bool,
            T::Int => Self::Int,
            T::Long => Self::Long,
            T::Double => Self::Double,
            T::Text => Self::Text,
            T::Bytes => Self::Bytes,
            T::Decimal { precision, scale } => Self::decimal(*precision, *scale, false),
            T::Date => Self::Date,
            T::Time => Self::Time { unit: MILLIS },
            T::Timestamp => Self::Instant,
            T::List(_) | T::Map(_) | T::Record(_) => Self::Json,
        }
    }
}

impl ColumnBuilder {
    pub(super) fn new(kind: Kind) -> Self {
        let values = match kind {
            Kind::Bool => Values::Bool(BooleanBuilder::new()),
            Kind::Int | Kind::Date => Values::Int(Int32Builder::new()),
            Kind::Long | Kind::Time { .. } | Kind::Timestamp { .. } | Kind::Instant | Kind::UtcInstant => {
                Values::Long(Int64Builder::new())
            }
            Kind::Double => Values::Double(Float64Builder::new()),
            Kind::Decimal { .. } => Values::Decimal(Decimal128Builder::new()),
            Kind::Text | Kind::Json => Values::Text(StringBuilder::new()),
            Kind::Bytes => Values::Bytes(BinaryBuilder::new()),
        };
        Self { kind, written_kind: None, values }
    }

    pub(super) fn push_null(&mut self) {
        match &mut self.values {
            Values::Bool(values) => values.append_null(),
            Values::Int(values) => values.append_null(),
            Values::Long(values) => values.append_null(),
            Values::Double(values) => values.append_null(),
            Values::Decimal(values) => values.append_null(),
            Values::Text(values) => values.append_null(),
            Values::Bytes(values) => values.append_null(),
        }
    }

    /// For columns of numbers, instants and truth values.
    pub(super) fn push_number(&mut self, number: i64) {
        match &mut self.values {
            Values::Bool(values) => values.append_value(number != 0),
            Values::Int(values) => values.append_option(number.try_into().ok()),
            Values::Long(values) => values.append_value(number),
            _ => self.push_null(),
        }
    }

    /// Returns whether the text fits the column. Otherwise the value is null.
    pub(super) fn push_text(&mut self, text: &str) -> bool {
        let fits = self.append(text).is_some();
        if !fits {
            self.push_null();
        }
        fits
    }

    /// Returns whether the value fits the column. Otherwise it is null.
    pub(super) fn push_json(&mut self, json: &str) -> bool {
        if json == "null" {
            self.push_null();
            return true;
        }
        let is_quoted = json.starts_with('"') && self.kind != Kind::Json;
        let text = if is_quoted { text_of(json) } else { Some(Cow::Borrowed(json)) };
        let appended = match (self.written_kind.unwrap_or(self.kind), text) {
            (Kind::Decimal { is_base64: true, scale, .. }, Some(text)) if is_quoted => {
                let decimal = base64_digits(&text).map(|digits| Cell::Decimal(digits, scale.unsigned_abs()));
                decimal.and_then(|decimal| self.append(&decimal.text(&Zone::default())?))
            }
            (_, text) => text.and_then(|text| self.append(&text)),
        };
        if appended.is_none() {
            self.push_null();
        }
        appended.is_some()
    }

    fn append(&mut self, text: &str) -> Option<()> {
        let kind = match (self.kind, self.written_kind) {
            (Kind::Time { .. }, Some(written @ Kind::Time { .. }))
            | (Kind::Timestamp { .. }, Some(written @ Kind::Timestamp { .. })) => written,
            // The number of a day is no time, and the reverse.
            (Kind::Date | Kind::Time { .. } | Kind::Timestamp { .. }, Some(written))
                if written != self.kind =>
            {
                return None;
            }
            (kind, _) => kind,
        };
        match (&mut self.values, kind) {
            (Values::Text(values), _) => values.append_value(text),
            (Values::Bool(values), _) => values.append_value(text.parse().ok()?),
            (Values::Double(values), _) => values.append_value(text.parse().ok()?),
            (Values::Bytes(values), _) => values.append_value(BASE64_STANDARD.decode(text).ok()?),
            (Values::Int(values), Kind::Date) => {
                let written =
                    || IsoTime::parse(text).filter(|date| !date.has_time).map(|date| date.local / DAY);
                values.append_value(text.parse().ok().or_else(written)?.try_into().ok()?);
            }
            (Values::Int(values), _) => values.append_value(whole(text)?.try_into().ok()?),
            (Values::Long(values), Kind::Time { unit }) => {
                values.append_value(micros(text, unit).or_else(|| time_of_day(text))?)
            }
            (Values::Long(values), Kind::Timestamp { unit }) => {
                let written = IsoTime::parse(text).filter(|time| time.offset.is_none());
                values.append_value(written.map(|time| time.local).or_else(|| micros(text, unit))?);
            }
            (Values::Long(values), Kind::Instant | Kind::UtcInstant) => {
                let written =
                    IsoTime::parse(text).filter(|time| time.offset.is_some() || kind == Kind::UtcInstant);
                values.append_value(written.map(IsoTime::micros).or_else(|| micros(text, MILLIS))?);
            }
            (Values::Long(values), _) => values.append_value(whole(text)?),
            (Values::Decimal(values), Kind::Decimal { precision, scale, .. }) => {
                // Arrow would cut off digits that the scale has no room for.
                let fraction =
                    text.split_once('.').map_or("", |(_, fraction)| fraction.trim_end_matches('0'));
                let fits = text.contains(['e', 'E']) || fraction.len() <= usize::from(scale.unsigned_abs());
                values.append_value(
                    parse_decimal::<Decimal128Type>(text, precision, scale).ok().filter(|_| fits)?,
                );
            }
            (Values::Decimal(_), _) => return None,
        }
        Some(())
    }

    /// Takes the values so far, as an array of this type.
    pub(super) fn finish(&mut self, data_type: &DataType) -> Result<ArrayRef, ArrowError> {
        let array: ArrayRef = match &mut self.values {
            Values::Bool(values) => Arc::new(values.finish()),
            Values::Int(values) => Arc::new(values.finish()),
            Values::Long(values) => Arc::new(values.finish()),
            Values::Double(values) => Arc::new(values.finish()),
            Values::Decimal(values) => Arc::new(values.finish().with_data_type(data_type.clone())),
            Values::Text(values) => Arc::new(values.finish()),
            Values::Bytes(values) => Arc::new(values.finish()),
        };
        if array.data_type() == data_type || !data_type.is_temporal() {
            return convert(&array, data_type);
        }
        // A cast would move the numbers by the offset of the time zone.
        Ok(datafusion::arrow::array::make_array(
            array.to_data().into_builder().data_type(data_type.clone()).build()?,
        ))
    }
}

/// Also reads `12.0` and `1e3`, as long as a double holds them exactly.
fn whole(text: &str) -> Option<i64> {
    let exact = |number: &f64| number.fract() == 0.0 && number.abs() < 2f64.powi(53);
    text.parse().ok().or_else(|| text.parse().ok().filter(exact).map(|number| number as i64))
}

fn micros(text: &str, unit: i64) -> Option<i64> {
    (i128::from(whole(text)?) * i128::from(unit)).div_euclid(1000).try_into().ok()
}

/// An integer in two's complement, most significant byte first.
fn base64_digits(text: &str) -> Option<i128> {
    twos_complement::decode(&BASE64_STANDARD.decode(text).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cells::Cells;

    /// The text of the value, or `None` if it does not fit.
    fn read(kind: Kind, json: &str) -> Option<String> {
        let (mut builder, zone) = (ColumnBuilder::new(kind), Zone::named("1").unwrap());
        let fits = builder.push_json(json);
        let text = Cells::new(&builder.finish(&kind.data_type(&zone)).unwrap()).unwrap().get(0).text(&zone);
        assert_eq!(fits, text.is_some(), "{json}");
        text
    }

    #[test]
    fn value_fits_exactly_or_is_null() {
        let (money, connect) = (Kind::decimal(6, 2, false), Kind::decimal(6, 2, true));
        for (kind, json, expected) in [
            (Kind::Long, "12.0", Some("12")),
            (Kind::Long, "\"9007199254740993\"", Some("9007199254740993")),
            (Kind::Long, "12.5", None),
            (Kind::Int, "2147483648", None),
            (money, "-1.500", Some("-1.50")),
            (money, "1.505", None),
            (connect, "\"/2o=\"", Some("-1.50")),
            (Kind::Instant, "\"2026-12-22T10:00:00Z\"", Some("2026-12-22 11:00:00+01")),
            (Kind::Instant, "1000", Some("1970-01-01 01:00:01+01")),
            (Kind::Instant, "\"2026-12-22T10:00:00\"", None),
            (Kind::UtcInstant, "\"2026-12-22T10:00:00\"", Some("2026-12-22 11:00:00+01")),
            (Kind::Time { unit: MILLIS }, "\"10:05\"", Some("10:05:00")),
            (Kind::Timestamp { unit: 1000 }, "1500000", Some("1970-01-01 00:00:01.5")),
            (Kind::Date, "\"2026-12-22T10:00:00\"", None),
            (Kind::Text, "{\"a\": 1}", Some("{\"a\": 1}")),
            (Kind::Json, "\"a\"", Some("\"a\"")),
        ] {
            assert_eq!(read(kind, json).as_deref(), expected, "{json}");
        }
    }

    #[test]
    fn mixed_values_widen_their_column() {
        let kind = |values: &[&str]| {
            let mut shape = Shape::Unknown;
            values.iter().for_each(|json| shape.add(json));
            Kind::from(&shape)
        };
        assert_eq!(kind(&["9007199254740993", "1.5"]), Kind::decimal(38, 1, false));
        assert_eq!(kind(&["9007199254740994", "1.5"]), Kind::decimal(38, 1, false));
        assert_eq!(kind(&["1.000000000000000056e-01"]), Kind::Double);
        assert_eq!(kind(&["1", "1.5"]), Kind::Double);
        assert_eq!(kind(&["1", "18446744073709551616"]), Kind::decimal(38, 0, false));
        assert_eq!(kind(&["1", "\"007\""]), Kind::Text);
        assert_eq!(kind(&["\"2026-12-22\"", "\"soon\""]), Kind::Text);
    }
}
