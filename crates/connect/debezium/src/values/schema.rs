//! The schemas of values that several databases have, as Debezium names and versions them.

use std::sync::Arc;

use ottla_connect_data::{Field, Kind as Type, Schema};

use super::super::modes::{DecimalMode, TimeMode};

pub fn named(kind: Type, name: &'static str) -> Schema {
    Schema::new(kind).named(name).versioned(1)
}

pub fn structure<const N: usize>(
    name: &'static str,
    doc: &'static str,
    fields: [(&'static str, Schema); N],
) -> Schema {
    let fields = fields.map(|(name, schema)| Field::new(name, schema));
    Schema::of_fields(fields).named(name).versioned(1).documented(doc)
}

pub fn decimal(scale: String) -> Schema {
    named(Type::Bytes, "org.apache.kafka.connect.data.Decimal").with_parameter("scale", scale)
}

pub fn inexact(mode: DecimalMode) -> Schema {
    Schema::new(if mode == DecimalMode::Double { Type::Float64 } else { Type::String })
}

pub fn date(mode: TimeMode) -> Schema {
    match mode {
        TimeMode::Connect => named(Type::Int32, "org.apache.kafka.connect.data.Date"),
        TimeMode::IsoString => named(Type::String, "io.debezium.time.IsoDate"),
        _ => named(Type::Int32, "io.debezium.time.Date"),
    }
}

pub fn time(mode: TimeMode, digits: i32) -> Schema {
    match mode {
        TimeMode::Connect => named(Type::Int32, "org.apache.kafka.connect.data.Time"),
        TimeMode::IsoString => named(Type::String, "io.debezium.time.IsoTime"),
        TimeMode::Nanoseconds => named(Type::Int64, "io.debezium.time.NanoTime"),
        TimeMode::Adaptive if digits <= 3 => named(Type::Int32, "io.debezium.time.Time"),
        _ => named(Type::Int64, "io.debezium.time.MicroTime"),
    }
}

pub fn timestamp(mode: TimeMode, digits: i32) -> Schema {
    match mode {
        TimeMode::Connect => named(Type::Int64, "org.apache.kafka.connect.data.Timestamp"),
        TimeMode::IsoString => named(Type::String, "io.debezium.time.IsoTimestamp"),
        TimeMode::Nanoseconds => named(Type::Int64, "io.debezium.time.NanoTimestamp"),
        TimeMode::Adaptive | TimeMode::AdaptiveTimeMicroseconds if digits <= 3 => {
            named(Type::Int64, "io.debezium.time.Timestamp")
        }
        _ => named(Type::Int64, "io.debezium.time.MicroTimestamp"),
    }
}

pub fn point() -> Schema {
    let fields = [
        ("x", Schema::new(Type::Float64)),
        ("y", Schema::new(Type::Float64)),
        ("wkb", Schema::new(Type::Bytes).optional()),
        ("srid", Schema::new(Type::Int32).optional()),
    ];
    structure("io.debezium.data.geometry.Point", "Geometry (POINT)", fields)
}

/// The schema of geometries is optional even in columns that are not.
pub fn geometry() -> Schema {
    let text = Arc::new(Schema::new(Type::String));
    let fields = [
        ("wkb", Schema::new(Type::Bytes)),
        ("srid", Schema::new(Type::Int32).optional()),
        ("extensions", Schema::map_of(Arc::clone(&text), text).optional()),
    ];
    structure("io.debezium.data.geometry.Geometry", "Geometry", fields).versioned(2).optional()
}

pub fn vector(element: Type, name: &'static str) -> Schema {
    Schema::array_of(Schema::new(element)).named(name).versioned(1)
}
