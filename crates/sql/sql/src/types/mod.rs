//! SQL's types and values.

mod cast;
mod numeric;
mod pattern;
mod text;
mod text_order;
mod time;

use std::fmt;

pub(crate) use ottla_decimal::{Decimal, PRECISION_MAX};
pub use ottla_sql_state::Value;

pub(crate) use self::cast::{cast, is_castable, parse_value};
pub(crate) use self::numeric::{exact_whole, parse_numeric, rounded_to_fit, trimmed};
pub(crate) use self::pattern::{Pattern, time_zone};
pub(crate) use self::text::double_text;
pub use self::text::{base64, from_base64};
pub(crate) use self::text_order::{meaning, ranked, unranked};
pub use self::time::timestamp_text;
pub(crate) use self::time::{date_text, parse_date, parse_time, parse_timestamp, sortable_time, time_text};

/// An SQL type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SqlType {
    Boolean,
    /// 32 bits.
    Integer,
    /// 64 bits.
    Bigint,
    Double,
    Decimal {
        precision: u32,
        scale: u32,
    },
    /// `DECIMAL` without a precision: each value has its own decimal places, and no zeros at their end.
    Numeric,
    Varchar,
    Bytes,
    /// Milliseconds since midnight.
    Time,
    /// Days since 1970.
    Date,
    /// Milliseconds since 1970.
    Timestamp,
    Array(Box<Self>),
    Map(Box<Self>, Box<Self>),
    Struct(Vec<(String, Self)>),
    /// A name from `CREATE TYPE`, until the catalogue replaces it by the type.
    Named(String),
}

impl SqlType {
    /// What stands for [`Self::Numeric`] in schemas, which need a scale.
    pub(crate) const NUMERIC_IN_SCHEMAS: Self =
        Self::Decimal { precision: PRECISION_MAX, scale: ottla_columns::OPEN_SCALE as u32 };

    /// Whether a key of this type is JSON where the default is `KAFKA`, which cannot hold it.
    pub(crate) const fn needs_json_key(&self) -> bool {
        matches!(self, Self::Numeric | Self::Date | Self::Timestamp)
    }

    /// The type for the head of a result. ksqlDB's clients cannot parse a `DECIMAL` without a precision.
    #[must_use]
    pub fn with_precisions(&self) -> Self {
        match self {
            // Room for every `BIGINT`, and for the places of a double.
            Self::Numeric => Self::Decimal { precision: PRECISION_MAX, scale: 18 },
            Self::Array(item) => Self::Array(Box::new(item.with_precisions())),
            Self::Map(key, value) => {
                Self::Map(Box::new(key.with_precisions()), Box::new(value.with_precisions()))
            }
            Self::Struct(fields) => Self::Struct(
                fields.iter().map(|(name, field)| (name.clone(), field.with_precisions())).collect(),
            ),
            other => other.clone(),
        }
    }

    /// Whether values are numbers.
    pub(crate) const fn is_number(&self) -> bool {
        matches!(self, Self::Integer | Self::Bigint | Self::Double | Self::Decimal { .. } | Self::Numeric)
    }

    /// Whether values are dates, times of day or both.
    pub(crate) const fn is_time(&self) -> bool {
        matches!(self, Self::Time | Self::Date | Self::Timestamp)
    }

    /// Precision and scale of the `DECIMAL` that holds all values of an integer or decimal type.
    pub(crate) const fn as_decimal(&self) -> Option<(u32, u32)> {
        match self {
            Self::Integer => Some((10, 0)),
            Self::Bigint => Some((19, 0)),
            Self::Decimal { precision, scale } => Some((*precision, *scale)),
            _ => None,
        }
    }

    /// The type without its parameters, as in JSON responses.
    pub const fn base_name(&self) -> &'static str {
        match self {
            Self::Boolean => "BOOLEAN",
            Self::Integer => "INTEGER",
            Self::Bigint => "BIGINT",
            Self::Double => "DOUBLE",
            Self::Decimal { .. } | Self::Numeric => "DECIMAL",
            Self::Varchar => "STRING",
            Self::Bytes => "BYTES",
            Self::Time => "TIME",
            Self::Date => "DATE",
            Self::Timestamp => "TIMESTAMP",
            Self::Array(_) => "ARRAY",
            Self::Map(..) => "MAP",
            Self::Struct(_) => "STRUCT",
            Self::Named(_) => "TYPE",
        }
    }
}

/// The notation of ksqlDB's responses.
impl fmt::Display for SqlType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decimal { precision, scale } => write!(f, "DECIMAL({precision}, {scale})"),
            Self::Array(item) => write!(f, "ARRAY<{item}>"),
            Self::Map(key, value) => write!(f, "MAP<{key}, {value}>"),
            Self::Struct(fields) => {
                write!(f, "STRUCT<")?;
                for (index, (name, field)) in fields.iter().enumerate() {
                    write!(f, "{}`{name}` {field}", if index == 0 { "" } else { ", " })?;
                }
                write!(f, ">")
            }
            Self::Named(name) => write!(f, "`{name}`"),
            _ => write!(f, "{}", self.base_name()),
        }
    }
}
