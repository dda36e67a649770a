//! Tables, columns and types, in the terms that all targets share.

use std::fmt;

use ottla_connect_data::{Kind, Schema, Value, logical};

/// The digits of a decimal whose schema does not name them.
const USUAL_PRECISION: u32 = 38;

pub(super) const VARIABLE_DECIMAL: &str = "io.debezium.data.VariableScaleDecimal";
pub(super) const JSON: &str = "io.debezium.data.Json";

/// A table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Table {
    pub(crate) name: String,
    pub(crate) columns: Vec<Column>,
    /// The names of the columns by which rows are replaced and deleted; none if rows are appended.
    pub(crate) key: Vec<String>,
}

/// A column, or a part of one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) kind: Type,
    pub(crate) is_nullable: bool,
    /// Whether the target has a value for rows that bring none.
    pub(crate) has_default: bool,
    /// The type as the target has described it; empty if the column does not exist yet.
    pub(crate) spelling: String,
}

/// What a column holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Type {
    Boolean,
    Integer {
        bits: u32,
        is_signed: bool,
    },
    Float32,
    Float64,
    Decimal {
        precision: u32,
        scale: u32,
    },
    Text,
    Bytes,
    Date,
    /// A time of day, in microseconds.
    Time,
    /// With so many digits of a second.
    Timestamp {
        digits: u32,
        is_zoned: bool,
    },
    Json,
    List(Box<Column>),
    Map(Box<Column>, Box<Column>),
    Struct(Vec<Column>),
}

/// A change of a table. Each names the column as it shall be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Alteration {
    /// A new column, which takes null.
    Add(Column),
    /// A wider type. A struct may get new parts at its end, and parts may take null.
    Widen(Column),
    /// The column takes null from now on.
    AllowNull(Column),
}

impl Alteration {
    pub(crate) const fn column(&self) -> &Column {
        let (Self::Add(column) | Self::Widen(column) | Self::AllowNull(column)) = self;
        column
    }
}

impl Table {
    /// The place of a column.
    pub(crate) fn place(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.name == name)
    }

    /// The places of the key's columns.
    pub(crate) fn key_places(&self) -> Vec<usize> {
        self.key.iter().filter_map(|name| self.place(name)).collect()
    }

    pub(crate) fn is_key(&self, column: &Column) -> bool {
        self.key.contains(&column.name)
    }
}

impl Column {
    /// A column that takes null.
    pub(crate) fn new(name: impl Into<String>, kind: Type) -> Self {
        Self { name: name.into(), kind, is_nullable: true, has_default: false, spelling: String::new() }
    }

    /// The type, for messages.
    pub(crate) fn type_name(&self) -> String {
        if self.spelling.is_empty() { self.kind.to_string() } else { self.spelling.clone() }
    }
}

impl Type {
    pub(crate) const INT64: Self = Self::signed(64);
    pub(crate) const TIMESTAMP: Self = Self::Timestamp { digits: 6, is_zoned: false };
    pub(crate) const ZONED: Self = Self::Timestamp { digits: 6, is_zoned: true };

    pub(crate) const fn signed(bits: u32) -> Self {
        Self::Integer { bits, is_signed: true }
    }

    /// The type for a field; none for a null without a schema. Unless `is_exact`, Debezium's types are the plain numbers and texts
    /// that the Java classes take them for.
    pub(super) fn of(schema: Option<&Schema>, value: &Value, is_exact: bool) -> Option<Self> {
        if let Some(schema) = schema {
            return Some(Self::of_schema(schema, is_exact));
        }
        Some(match value {
            Value::Null => return None,
            Value::Boolean(_) => Self::Boolean,
            Value::Int8(_) | Value::Int16(_) | Value::Int32(_) | Value::Int64(_) => Self::INT64,
            Value::Float32(_) | Value::Float64(_) => Self::Float64,
            Value::String(_) => Self::Text,
            Value::Bytes(_) => Self::Bytes,
            Value::Struct(row) => Self::of_schema(row.schema(), is_exact),
            Value::Array(_) | Value::Map(_) => Self::Json,
        })
    }

    fn of_schema(schema: &Schema, is_exact: bool) -> Self {
        if let Some(named) = Self::of_name(schema, is_exact) {
            return named;
        }
        let part = |name: &str, schema: &Schema| Column::new(name, Self::of_schema(schema, is_exact));
        match schema.kind() {
            Kind::Boolean => Self::Boolean,
            Kind::Int8 => Self::signed(8),
            Kind::Int16 => Self::signed(16),
            Kind::Int32 => Self::signed(32),
            Kind::Int64 => Self::INT64,
            Kind::Float32 => Self::Float32,
            Kind::Float64 => Self::Float64,
            Kind::String => Self::Text,
            Kind::Bytes => Self::Bytes,
            Kind::Array(element) => Self::List(part("element", element).into()),
            Kind::Map(key, value) => Self::Map(
                Column { is_nullable: false, ..part("key", key) }.into(),
                part("value", value).into(),
            ),
            // No target has structs without parts.
            Kind::Struct(fields) if fields.is_empty() => Self::Json,
            Kind::Struct(fields) => {
                Self::Struct(fields.iter().map(|field| part(&field.name, &field.schema)).collect())
            }
        }
    }

    fn of_name(schema: &Schema, is_exact: bool) -> Option<Self> {
        Some(match schema.name()? {
            logical::DECIMAL => Self::of_decimal(schema),
            logical::DATE => Self::Date,
            logical::TIME => Self::Time,
            logical::TIMESTAMP => Self::TIMESTAMP,
            _ if !is_exact => return None,
            VARIABLE_DECIMAL => Self::Text,
            JSON => Self::Json,
            name => match name.strip_prefix("io.debezium.time.")? {
                "Date" | "IsoDate" => Self::Date,
                "Time" | "MicroTime" | "IsoTime" => Self::Time,
                "Timestamp" | "MicroTimestamp" | "IsoTimestamp" => Self::TIMESTAMP,
                "ZonedTimestamp" => Self::ZONED,
                // Columns of times end at microseconds.
                "NanoTime" | "NanoTimestamp" => Self::Text,
                _ => return None,
            },
        })
    }

    fn of_decimal(schema: &Schema) -> Self {
        let scale = logical::scale(schema).unwrap_or_default();
        let precision =
            schema.parameter("connect.decimal.precision").and_then(|digits| digits.parse::<u32>().ok());
        let precision =
            precision.map_or(USUAL_PRECISION, |digits| digits.saturating_add(scale.min(0).unsigned_abs()));
        let scale = scale.max(0).unsigned_abs();
        Self::Decimal { precision: precision.max(scale).max(1), scale }
    }

    /// The same with each part changed.
    pub(crate) fn with_parts(self, change: &impl Fn(Column) -> Column) -> Self {
        match self {
            Self::List(element) => Self::List(change(*element).into()),
            Self::Map(key, value) => Self::Map(change(*key).into(), change(*value).into()),
            Self::Struct(parts) => Self::Struct(parts.into_iter().map(change).collect()),
            other => other,
        }
    }

    pub(crate) const fn is_nested(&self) -> bool {
        matches!(self, Self::List(_) | Self::Map(..) | Self::Struct(_))
    }

    /// The narrowest type that holds all values of both; this one if there is none.
    pub(super) fn widened(&self, other: &Self) -> Self {
        let part = |own: &Column, other: &Column| {
            let kind = own.kind.widened(&other.kind);
            let spelling = if kind == own.kind { own.spelling.clone() } else { String::new() };
            Column { kind, spelling, is_nullable: own.is_nullable || other.is_nullable, ..own.clone() }
        };
        match (self, other) {
            _ if self == other => self.clone(),
            (Self::Integer { bits, is_signed }, Self::Integer { bits: wanted, .. }) => {
                Self::signed((if *is_signed { *bits } else { bits * 2 }).max(*wanted))
            }
            (Self::Float32 | Self::Integer { bits: ..=32, .. }, Self::Float64 | Self::Float32) => {
                Self::Float64
            }
            // A double would round large integers that the column has.
            (Self::Integer { bits: 64, .. }, Self::Float64 | Self::Float32) => {
                Self::Decimal { precision: 38, scale: 18 }
            }
            (Self::Timestamp { digits, is_zoned }, Self::Timestamp { digits: wanted, .. }) => {
                Self::Timestamp { digits: *digits.max(wanted), is_zoned: *is_zoned }
            }
            (Self::List(own), Self::List(other)) => Self::List(part(own, other).into()),
            (Self::Map(key, own), Self::Map(_, other)) => Self::Map(key.clone(), part(own, other).into()),
            (Self::Struct(own), Self::Struct(other)) => {
                let kept = own.iter().map(|own| match other.iter().find(|other| other.name == own.name) {
                    Some(other) => part(own, other),
                    None => Column { is_nullable: true, ..own.clone() },
                });
                let added = other.iter().filter(|other| own.iter().all(|own| own.name != other.name));
                Self::Struct(kept.chain(added.cloned()).collect())
            }
            _ => match (self.digits(), other.digits()) {
                (Some(own), Some(other)) => {
                    let scale = own.1.max(other.1);
                    Self::Decimal { precision: own.0.max(other.0) + scale, scale }
                }
                _ => self.clone(),
            },
        }
    }

    /// How many digits an exact number has before and behind its point.
    const fn digits(&self) -> Option<(u32, u32)> {
        match self {
            Self::Integer { bits, .. } => Some((*bits * 3 / 10 + 1, 0)),
            Self::Decimal { precision, scale } => Some((precision.saturating_sub(*scale), *scale)),
            _ => None,
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Boolean => write!(out, "boolean"),
            Self::Integer { bits, is_signed } => {
                write!(out, "{}int{bits}", if *is_signed { "" } else { "u" })
            }
            Self::Float32 => write!(out, "float"),
            Self::Float64 => write!(out, "double"),
            Self::Decimal { precision, scale } => write!(out, "decimal({precision},{scale})"),
            Self::Text => write!(out, "text"),
            Self::Bytes => write!(out, "bytes"),
            Self::Date => write!(out, "date"),
            Self::Time => write!(out, "time"),
            Self::Timestamp { digits, is_zoned } => {
                write!(out, "timestamp{}({digits})", if *is_zoned { "tz" } else { "" })
            }
            Self::Json => write!(out, "json"),
            Self::List(element) => write!(out, "list<{}>", element.kind),
            Self::Map(key, value) => write!(out, "map<{},{}>", key.kind, value.kind),
            Self::Struct(parts) => {
                let parts: Vec<_> = parts.iter().map(|part| format!("{} {}", part.name, part.kind)).collect();
                write!(out, "struct<{}>", parts.join(","))
            }
        }
    }
}
