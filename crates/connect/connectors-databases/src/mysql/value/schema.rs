//! The schemas of columns.

use ottla_connect_data::{Kind as Type, Schema};
use ottla_debezium::values::schema::{
    date, decimal, geometry, inexact, named, point, time, timestamp, vector,
};
use ottla_debezium::{BinaryMode, DecimalMode};

use super::{Kind, Modes};

impl Kind {
    /// The schema of a column without its default, as Debezium names and versions it.
    pub(in super::super) fn schema(&self, modes: &Modes) -> Schema {
        match self {
            Self::Integer { size: 1, is_unsigned: false } => Schema::new(Type::Int8),
            Self::Integer { size: 1, .. } | Self::Integer { size: 2, is_unsigned: false } => {
                Schema::new(Type::Int16)
            }
            Self::Integer { size: 2 | 3, .. } | Self::Integer { size: 4, is_unsigned: false } => {
                Schema::new(Type::Int32)
            }
            Self::Integer { size: 8, is_unsigned: true } if modes.has_precise_bigints => exact(20, 0),
            Self::Integer { .. } => Schema::new(Type::Int64),
            Self::Year => named(Type::Int32, "io.debezium.time.Year"),
            Self::Float => Schema::new(Type::Float32),
            Self::Double => Schema::new(Type::Float64),
            Self::Decimal { precision, scale } => match modes.decimal {
                DecimalMode::Precise => exact(*precision, *scale),
                other => inexact(other),
            },
            Self::Bits(1) => Schema::new(Type::Boolean),
            Self::Bits(length) => {
                named(Type::Bytes, "io.debezium.data.Bits").with_parameter("length", length.to_string())
            }
            Self::Text | Self::Address(_) => Schema::new(Type::String),
            Self::Bytes { .. } => match modes.binary {
                BinaryMode::Bytes => Schema::new(Type::Bytes),
                _ => Schema::new(Type::String),
            },
            Self::Enum(labels) => with_labels("io.debezium.data.Enum", labels),
            Self::Set(labels) => with_labels("io.debezium.data.EnumSet", labels),
            Self::Date => date(modes.time),
            Self::DateTime(digits) => timestamp(modes.time, (*digits).into()),
            Self::Timestamp(_) => named(Type::String, "io.debezium.time.ZonedTimestamp"),
            Self::Time(digits) => time(modes.time, (*digits).into()),
            Self::Json => named(Type::String, "io.debezium.data.Json"),
            Self::Uuid => named(Type::String, "io.debezium.data.Uuid"),
            Self::Point => point(),
            Self::Geometry => geometry(),
            Self::Vector => vector(Type::Float32, "io.debezium.data.FloatVector"),
        }
    }
}

fn exact(precision: u8, scale: u8) -> Schema {
    decimal(scale.to_string()).with_parameter("connect.decimal.precision", precision.to_string())
}

fn with_labels(name: &'static str, labels: &[bytestring::ByteString]) -> Schema {
    let labels: Vec<_> = labels.iter().map(|label| label.replace(',', "\\,")).collect();
    named(Type::String, name).with_parameter("allowed", labels.join(","))
}
