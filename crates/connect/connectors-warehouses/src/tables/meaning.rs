//! What the name of a schema makes of a value.

use ottla_connect_data::logical::{self, TimeUnit};
use ottla_connect_data::{Decimal, Schema, Value};
use ottla_debezium::time::{INFINITE_DAYS, INFINITE_MILLIS};

use super::column::{JSON, VARIABLE_DECIMAL};
use super::number;
use super::time::{date_text, timestamp_text};

const ENDS: [&str; 2] = ["infinity", "-infinity"];

/// A value that is more than its kind says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Meaning<'a> {
    Decimal(Decimal),
    /// Days since 1970.
    Date(i64),
    /// Nanoseconds since midnight.
    Time(i128),
    /// Nanoseconds since 1970.
    Timestamp(i128),
    /// One of PostgreSQL's two dates beyond all others.
    Infinity(&'static str),
    Json(&'a str),
}

impl<'a> Meaning<'a> {
    /// None for a value that is what it seems. Unless `is_exact`, so are those of Debezium.
    pub(super) fn of(
        schema: Option<&Schema>,
        value: &'a Value,
        is_exact: bool,
    ) -> Result<Option<Self>, String> {
        let Some((schema, name)) = schema.and_then(|schema| Some((schema, schema.name()?))) else {
            return Ok(None);
        };
        if !is_exact && name.starts_with("io.debezium.") {
            return Ok(None);
        }
        let decimal =
            |bytes: &[u8], scale| Decimal::from_unscaled(bytes, scale).map_err(|error| error.to_string());
        Ok(Some(match (name, value) {
            (logical::DECIMAL, Value::Bytes(bytes)) => {
                Self::Decimal(decimal(bytes, logical::scale(schema).map_err(|error| error.to_string())?)?)
            }
            (VARIABLE_DECIMAL, Value::Struct(row)) => match (row.get("scale"), row.get("value")) {
                (Some(Value::Int32(scale)), Some(Value::Bytes(bytes))) => {
                    Self::Decimal(decimal(bytes, *scale)?)
                }
                _ => return Err(format!("a {name} requires the fields scale and value")),
            },
            (JSON, Value::String(text)) => Self::Json(text),
            _ => {
                return Ok(value
                    .as_i64()
                    .zip(TimeUnit::of(schema))
                    .map(|(count, unit)| Self::counted(name, count, unit)));
            }
        }))
    }

    fn counted(name: &str, count: i64, unit: TimeUnit) -> Self {
        let (ends, nanos) = match unit {
            TimeUnit::Days => (INFINITE_DAYS, 0),
            TimeUnit::Seconds => ([i64::MAX, i64::MIN], 1_000_000_000),
            TimeUnit::Milliseconds => (INFINITE_MILLIS, 1_000_000),
            TimeUnit::Microseconds => ([i64::MAX, i64::MIN], 1000),
            TimeUnit::Nanoseconds => ([i64::MAX, i64::MIN], 1),
        };
        match ends.iter().position(|end| *end == count) {
            Some(end) => Self::Infinity(ENDS[end]),
            None if unit == TimeUnit::Days => Self::Date(count),
            None if name.ends_with("Time") => Self::Time(i128::from(count) * nanos),
            None => Self::Timestamp(i128::from(count) * nanos),
        }
    }

    /// Its usual text, which loses nothing.
    pub(super) fn into_text(self) -> String {
        let fraction = |nanos: i128| {
            format!(".{:09}", nanos.rem_euclid(1_000_000_000))
                .trim_end_matches('0')
                .trim_end_matches('.')
                .to_owned()
        };
        match self {
            Self::Decimal(digits) => number::plain(digits),
            Self::Date(days) => date_text(days.clamp(i32::MIN.into(), i32::MAX.into())),
            // MySQL has negative times, and those beyond 24:00.
            Self::Time(nanos) => {
                let (sign, seconds) = (if nanos < 0 { "-" } else { "" }, nanos.abs() / 1_000_000_000);
                let (hours, minutes) = (seconds / 3600, seconds / 60 % 60);
                format!("{sign}{hours:02}:{minutes:02}:{:02}{}", seconds % 60, fraction(nanos.abs()))
            }
            Self::Timestamp(nanos) => match i64::try_from(nanos.div_euclid(1_000_000_000) * 1_000_000) {
                Ok(micros) => timestamp_text(micros) + &fraction(nanos),
                Err(_) => ENDS[usize::from(nanos < 0)].to_owned(),
            },
            Self::Infinity(name) => name.to_owned(),
            Self::Json(text) => text.to_owned(),
        }
    }
}
