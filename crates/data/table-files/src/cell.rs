//! Columns, their types, and their values.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};
use ottla_decimal::Decimal;
use ottla_schema::Json;

/// The first day of Unix time, from which Parquet and SQL count.
pub(crate) const EPOCH: Date = Date::constant(1970, 1, 1);

/// A column of a table. Each of its cells may be null.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Its name.
    pub name: String,
    /// The type of its cells.
    pub column_type: ColumnType,
}

/// The type of a column, which Parquet stores. Each goes with the [`Cell`] of its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnType {
    /// True or false.
    Boolean,
    /// A signed integer of 64 bits.
    Integer,
    /// A floating-point number of 64 bits.
    Double,
    /// An exact number, whose cells are [`Cell::Number`].
    Decimal {
        /// The number of all digits.
        precision: u8,
        /// The number of digits after the point.
        scale: u8,
    },
    /// A text.
    Text,
    /// Bytes.
    Bytes,
    /// A day.
    Date,
    /// A time of day; Parquet keeps microseconds.
    Time,
    /// A moment; Parquet keeps microseconds.
    Timestamp,
    /// A day and a time without a time zone; Parquet keeps microseconds.
    DateTime,
    /// Any cell, as JSON: for lists and objects.
    Json,
}

/// A value in a table.
#[derive(Clone, Debug, PartialEq)]
pub enum Cell<'a> {
    /// No value.
    Null,
    /// True or false.
    Boolean(bool),
    /// An integer.
    Integer(i64),
    /// A floating-point number. JSON and CSV have `NaN`, `inf` and `-inf` as texts.
    Double(f64),
    /// An exact number as JSON writes it, such as `-12.50`. It fits every numeric column that can hold it.
    Number(Cow<'a, str>),
    /// A text.
    Text(Cow<'a, str>),
    /// Bytes. JSON and CSV have them in Base64.
    Bytes(Cow<'a, [u8]>),
    /// A day.
    Date(Date),
    /// A time of day.
    Time(Time),
    /// A moment. JSON and CSV have it in UTC.
    Timestamp(Timestamp),
    /// A day and a time without a time zone.
    DateTime(DateTime),
    /// Any value of JSON, such as a list or an object.
    Json(Cow<'a, Json>),
}

impl<'a> Cell<'a> {
    /// The number `unscaled` / 10^`scale`.
    pub fn decimal(unscaled: i128, scale: u8) -> Self {
        Self::Number(Decimal { digits: unscaled, scale: scale.into() }.to_string().into())
    }

    /// The day that is this many days after 1970-01-01; `None` beyond the year 9999.
    pub fn of_days(days: i64) -> Option<Self> {
        EPOCH.checked_add(jiff::Span::new().try_days(days).ok()?).ok().map(Self::Date)
    }

    /// The time of day that is this many nanoseconds after midnight; `None` beyond the day.
    pub fn of_nanoseconds_of_day(nanoseconds: i64) -> Option<Self> {
        Time::MIN.checked_add(jiff::SignedDuration::from_nanos(nanoseconds)).ok().map(Self::Time)
    }

    /// A value of JSON.
    pub fn of_json(value: &'a Json) -> Self {
        match value {
            Json::Null => Self::Null,
            Json::Bool(value) => Self::Boolean(*value),
            Json::Number(text) => Self::Number(text.into()),
            Json::String(text) => Self::Text(text.into()),
            Json::Array(_) | Json::Object(_) => Self::Json(Cow::Borrowed(value)),
        }
    }

    /// The value as JSON has it. Dates and times are texts of ISO 8601.
    pub fn to_json(&self) -> Json {
        match self {
            Self::Null => Json::Null,
            Self::Boolean(value) => Json::Bool(*value),
            Self::Integer(value) => Json::Number(value.to_string()),
            Self::Double(value) if value.is_finite() => Json::Number(format!("{value:?}")),
            Self::Double(value) => Json::String(value.to_string()),
            Self::Number(text) => Json::Number(text.to_string()),
            Self::Text(text) => Json::String(text.to_string()),
            Self::Bytes(bytes) => Json::String(STANDARD.encode(bytes)),
            Self::Date(date) => Json::String(date.to_string()),
            Self::Time(time) => Json::String(time.to_string()),
            Self::Timestamp(time) => Json::String(time.to_string()),
            Self::DateTime(time) => Json::String(time.to_string()),
            Self::Json(value) => Json::clone(value),
        }
    }
}

/// A string's own text, or else the JSON of a value.
pub(crate) fn text_of(value: &Json) -> Cow<'_, str> {
    value.as_str().map_or_else(|| value.to_string().into(), Cow::Borrowed)
}
