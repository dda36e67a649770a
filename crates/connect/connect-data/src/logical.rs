//! Logical types: schemas whose name says more than their kind.

use crate::{DataError, Decimal, Kind, Schema, Value};

/// The name of decimals.
pub const DECIMAL: &str = "org.apache.kafka.connect.data.Decimal";
/// The name of dates.
pub const DATE: &str = "org.apache.kafka.connect.data.Date";
/// The name of times of a day.
pub const TIME: &str = "org.apache.kafka.connect.data.Time";
/// The name of times.
pub const TIMESTAMP: &str = "org.apache.kafka.connect.data.Timestamp";

const SCALE: &str = "scale";
pub(crate) const DAY_MS: i64 = 86_400_000;

/// Connect's own logical types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Logical {
    /// [`Value::Bytes`] with the unscaled integer of a [`Decimal`].
    Decimal,
    /// [`Value::Int32`] with days since 1970.
    Date,
    /// [`Value::Int32`] with milliseconds since midnight.
    Time,
    /// [`Value::Int64`] with milliseconds since 1970, in UTC.
    Timestamp,
}

impl Logical {
    /// The logical type of a schema, if it has one.
    pub fn of(schema: &Schema) -> Option<Self> {
        match schema.name()? {
            DECIMAL => Some(Self::Decimal),
            DATE => Some(Self::Date),
            TIME => Some(Self::Time),
            TIMESTAMP => Some(Self::Timestamp),
            _ => None,
        }
    }
}

/// What the numbers of a time count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeUnit {
    /// Days.
    Days,
    /// Seconds.
    Seconds,
    /// Milliseconds.
    Milliseconds,
    /// Microseconds.
    Microseconds,
    /// Nanoseconds.
    Nanoseconds,
}

impl TimeUnit {
    /// The unit that the name of a schema tells, if it is one of Connect's or Debezium's.
    pub fn of(schema: &Schema) -> Option<Self> {
        let name = schema.name()?;
        match name
            .strip_prefix("io.debezium.time.")
            .or_else(|| name.strip_prefix("org.apache.kafka.connect.data."))?
        {
            "Date" => Some(Self::Days),
            "Time" | "Timestamp" => Some(Self::Milliseconds),
            "MicroTime" | "MicroTimestamp" => Some(Self::Microseconds),
            "NanoTime" | "NanoTimestamp" => Some(Self::Nanoseconds),
            _ => None,
        }
    }

    /// The word in messages and settings.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Days => "days",
            Self::Seconds => "seconds",
            Self::Milliseconds => "milliseconds",
            Self::Microseconds => "microseconds",
            Self::Nanoseconds => "nanoseconds",
        }
    }
}

/// Connect's schema of decimals with this number of digits behind the point.
pub fn decimal(scale: i32) -> Schema {
    Schema::new(Kind::Bytes).named(DECIMAL).with_parameter(SCALE, scale.to_string()).versioned(1)
}

/// Connect's schema of dates.
pub fn date() -> Schema {
    Schema::new(Kind::Int32).named(DATE).versioned(1)
}

/// Connect's schema of times of a day.
pub fn time() -> Schema {
    Schema::new(Kind::Int32).named(TIME).versioned(1)
}

/// Connect's schema of times.
pub fn timestamp() -> Schema {
    Schema::new(Kind::Int64).named(TIMESTAMP).versioned(1)
}

/// The scale of a schema of decimals.
///
/// # Errors
///
/// The schema has none.
pub fn scale(schema: &Schema) -> Result<i32, DataError> {
    let missing = || DataError::new("Invalid Decimal schema: scale parameter not found.");
    let scale = schema.parameter(SCALE).ok_or_else(missing)?;
    scale
        .parse()
        .map_err(|_| DataError::new(format!("Invalid scale parameter found in Decimal schema: {scale:?}")))
}

/// The value of a number for a schema of decimals.
///
/// # Errors
///
/// The number has more digits behind the point than the schema.
pub fn decimal_value(schema: &Schema, number: Decimal) -> Result<Value, DataError> {
    let (expected, found) = (scale(schema)?, number.scale());
    let scaled = number.with_scale(expected).ok_or_else(|| {
        DataError::new(format!(
            "Decimal value has mismatching scale for given Decimal schema. Schema has scale {expected}, value has scale {found}."
        ))
    })?;
    Ok(scaled.unscaled().into())
}
