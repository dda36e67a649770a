//! The schemas of columns.

use ottla_connect_data::{Kind as Type, Schema};
use ottla_debezium::values::schema::{
    date, decimal, geometry, inexact, named, point, structure, time, timestamp, vector,
};
use ottla_debezium::{BinaryMode, DecimalMode};

use super::kind::Kind;
use super::modes::{HstoreMode, IntervalMode, Modes};

impl Kind {
    /// The schema of a column without its default, as Debezium names and versions it.
    pub(crate) fn schema(&self, modes: &Modes) -> Schema {
        match self {
            Self::Boolean => Schema::new(Type::Boolean),
            Self::Bits(length) => {
                named(Type::Bytes, "io.debezium.data.Bits").with_parameter("length", length.to_string())
            }
            Self::Int16 => Schema::new(Type::Int16),
            Self::Int32 => Schema::new(Type::Int32),
            Self::Int64 => Schema::new(Type::Int64),
            Self::Float32 => Schema::new(Type::Float32),
            Self::Float64 => Schema::new(Type::Float64),
            Self::Decimal { precision, scale } => match modes.decimal {
                DecimalMode::Precise => decimal(scale.to_string())
                    .with_parameter("connect.decimal.precision", precision.to_string()),
                other => inexact(other),
            },
            Self::VariableDecimal => match modes.decimal {
                DecimalMode::Precise => variable_decimal(),
                other => inexact(other),
            },
            Self::Money => match modes.decimal {
                DecimalMode::Precise => decimal(modes.money_digits.to_string()),
                other => inexact(other),
            },
            Self::Text(name) => match name {
                Some(name) => named(Type::String, name),
                None => Schema::new(Type::String),
            },
            Self::Enum(labels) => {
                let labels = labels.iter().map(|label| &**label).collect::<Vec<_>>().join(",");
                named(Type::String, "io.debezium.data.Enum").with_parameter("allowed", labels)
            }
            Self::Bytes | Self::Unknown => match modes.binary {
                BinaryMode::Bytes => Schema::new(Type::Bytes),
                _ => Schema::new(Type::String),
            },
            Self::Date => date(modes.time),
            Self::Time(digits) => time(modes.time, *digits),
            Self::Timestamp(digits) => timestamp(modes.time, *digits),
            Self::ZonedTime => named(Type::String, "io.debezium.time.ZonedTime"),
            Self::ZonedTimestamp(_) => named(Type::String, "io.debezium.time.ZonedTimestamp"),
            Self::Interval => match modes.interval {
                IntervalMode::Numeric => named(Type::Int64, "io.debezium.time.MicroDuration"),
                IntervalMode::String => named(Type::String, "io.debezium.time.Interval"),
            },
            Self::Hstore => match modes.hstore {
                HstoreMode::Json => named(Type::String, "io.debezium.data.Json"),
                HstoreMode::Map => {
                    Schema::map_of(Schema::new(Type::String), Schema::new(Type::String).optional())
                }
            },
            Self::Point => point(),
            Self::Circle => circle(),
            Self::Line => line(),
            Self::Shape(_) | Self::Spatial { is_geography: false } => geometry(),
            Self::Spatial { is_geography: true } => geography(),
            Self::DoubleVector => vector(Type::Float64, "io.debezium.data.DoubleVector"),
            Self::FloatVector => vector(Type::Float32, "io.debezium.data.FloatVector"),
            Self::SparseVector => sparse_vector(),
            Self::Array { element, has_nulls } => {
                let element = element.schema(modes);
                Schema::array_of(if *has_nulls { element.optional() } else { element })
            }
        }
    }
}

fn variable_decimal() -> Schema {
    let fields = [("scale", Schema::new(Type::Int32)), ("value", Schema::new(Type::Bytes))];
    structure("io.debezium.data.VariableScaleDecimal", "Variable scaled decimal", fields)
}

/// Debezium's schemas of circles, lines and geometries are optional even in columns that are not.
fn circle() -> Schema {
    let fields = [("center", point()), ("radius", Schema::new(Type::Float64))];
    structure("io.debezium.data.geometry.Circle", "Geometry (CIRCLE)", fields).optional()
}

fn line() -> Schema {
    let fields = ["a", "b", "c"].map(|name| (name, Schema::new(Type::Float64)));
    structure("io.debezium.data.geometry.Line", "Geometry (LINE)", fields).optional()
}

fn geography() -> Schema {
    let fields = [("wkb", Schema::new(Type::Bytes)), ("srid", Schema::new(Type::Int32).optional())];
    structure("io.debezium.data.geometry.Geography", "Geography", fields)
}

fn sparse_vector() -> Schema {
    let values = Schema::map_of(Schema::new(Type::Int16), Schema::new(Type::Float64));
    let fields = [("dimensions", Schema::new(Type::Int16)), ("vector", values)];
    structure("io.debezium.data.SparseDoubleVector", "Sparse double vector", fields)
}
