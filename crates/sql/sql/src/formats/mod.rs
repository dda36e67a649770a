//! Encodes and decodes the keys and values of records in ksqlDB's formats.

mod data;
mod debezium;
mod delimited;
mod guess;
mod json;
mod kafka;
mod members;
mod registered;
pub mod schema;
mod spelling;

use std::fmt;
use std::sync::Arc;

use ottla_schema::{DataType, Logical, SchemaType};

use crate::types::{SqlType, Value};

pub(crate) use self::debezium::IS_READ_ONLY as DEBEZIUM_IS_READ_ONLY;
pub use self::guess::{Guess, Guessed};
pub use self::json::json_text;
pub use self::registered::{RecordSchema, WriterSchema};
pub(crate) use self::schema::{Nulls, SchemaOptions};
pub use self::spelling::Spelling;

/// A column of a key or value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    pub sql_type: SqlType,
}

impl Column {
    pub(crate) fn new(name: impl Into<String>, sql_type: SqlType) -> Self {
        Self { name: name.into(), sql_type }
    }

    /// Whether the format `KAFKA` supports its type.
    pub(crate) const fn fits_kafka(&self) -> bool {
        kafka::supports(&self.sql_type)
    }
}

/// The format of keys or values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Json,
    /// Text with this character between the columns.
    Delimited(char),
    /// A single value in the format of Kafka's serializers.
    Kafka,
    /// No bytes.
    None,
    /// Avro, with its schema in the registry.
    Avro,
    /// Protobuf, with its schema in the registry.
    Protobuf,
    /// JSON, with its schema in the registry.
    JsonSr,
    /// Protobuf without a registered schema. The schema is derived from the columns.
    ProtobufNosr,
    /// Debezium's change events in JSON, and their keys.
    Debezium,
}

impl Format {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Json => "JSON",
            Self::Delimited(_) => "DELIMITED",
            Self::Kafka => "KAFKA",
            Self::None => "NONE",
            Self::Avro => "AVRO",
            Self::Protobuf => "PROTOBUF",
            Self::JsonSr => "JSON_SR",
            Self::ProtobufNosr => "PROTOBUF_NOSR",
            Self::Debezium => "DEBEZIUM",
        }
    }

    /// The type of its schemas, if it has any.
    pub(crate) const fn schema_type(self) -> Option<SchemaType> {
        match self {
            Self::Avro => Some(SchemaType::Avro),
            Self::Protobuf | Self::ProtobufNosr => Some(SchemaType::Protobuf),
            Self::JsonSr => Some(SchemaType::Json),
            _ => None,
        }
    }

    /// Whether its schemas are in the registry.
    pub const fn is_registered(self) -> bool {
        matches!(self, Self::Avro | Self::Protobuf | Self::JsonSr)
    }

    /// Whether a single column can be written without a record around it.
    pub const fn can_unwrap(self) -> bool {
        !matches!(self, Self::Protobuf | Self::ProtobufNosr | Self::Debezium)
    }

    /// The format for internal topics, where the bytes of a key must not depend on the id of a schema.
    pub(crate) const fn internal(self) -> Self {
        if self.schema_type().is_some() { Self::Json } else { self.written() }
    }

    /// The default format for the result of a query that reads this one.
    pub(crate) const fn written(self) -> Self {
        if matches!(self, Self::Debezium) { Self::Json } else { self }
    }
}

/// The bytes do not match the columns, or the format does not support a value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FormatError(pub String);

/// What becomes of a number that has a fraction, or too many digits, for its `INTEGER` or `BIGINT` column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Excess {
    /// The number loses them, as in ksqlDB.
    Cut,
    /// The record is an error.
    Refused,
}

/// The format and columns of a topic's keys or values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout {
    pub format: Format,
    pub columns: Vec<Column>,
    /// Whether a single column is a field of a record, like several columns.
    pub is_wrapped: bool,
    pub options: SchemaOptions,
    /// The schema to write records with. It is set before the first record is written.
    pub writer: Option<Arc<RecordSchema>>,
    /// The columns that the reader does not need. In JSON and DELIMITED, their texts are checked but read as null.
    pub unused: Vec<bool>,
    pub excess: Excess,
    /// How `JSON` is written, if the columns or those of a query's source were guessed.
    pub spelling: Option<Arc<Spelling>>,
}

impl Layout {
    /// The layout of a key. A single column has no record around it if the format allows this.
    pub fn key(format: Format, columns: Vec<Column>) -> Self {
        let is_wrapped = columns.len() > 1 || !format.can_unwrap();
        Self {
            format,
            columns,
            is_wrapped,
            options: SchemaOptions::default(),
            writer: None,
            unused: Vec::new(),
            excess: Excess::Cut,
            spelling: None,
        }
    }

    /// Whether a column, or a field within one, reads members with this name.
    pub fn reads_name(&self, name: &str) -> bool {
        self.columns.iter().any(|column| reads_name(&column.name, &column.sql_type, name))
    }

    /// Like [`decode`](Self::decode), for the key of a record.
    pub(crate) fn decode_key(
        &self,
        bytes: Option<&[u8]>,
        schema: Option<&WriterSchema>,
    ) -> Result<Option<Vec<Value>>, FormatError> {
        match (self.format, bytes) {
            (Format::Debezium, Some(_)) if self.columns.is_empty() => Ok(Some(Vec::new())),
            (Format::Debezium, Some(bytes)) => {
                debezium::decode_key(bytes, &self.columns, self.excess).map(Some)
            }
            _ => self.decode(bytes, schema),
        }
    }

    /// Decodes the values of the columns; `None` for null. The bytes were written with `schema`, if they have one.
    pub fn decode(
        &self,
        bytes: Option<&[u8]>,
        schema: Option<&WriterSchema>,
    ) -> Result<Option<Vec<Value>>, FormatError> {
        let Some(bytes) = bytes else { return Ok(None) };
        match self.format {
            Format::Debezium => debezium::decode(bytes, &self.columns, self.excess),
            _ if self.columns.is_empty() => Ok(Some(Vec::new())),
            Format::None => Ok(Some(Vec::new())),
            Format::Json => json::decode(bytes, &self.columns, self.is_wrapped, &self.unused, self.excess),
            Format::Delimited(delimiter) => {
                delimited::decode(bytes, &self.columns, delimiter, &self.unused, self.excess).map(Some)
            }
            Format::Kafka => Ok(Some(vec![kafka::decode(bytes, &self.columns[0])?])),
            Format::Avro | Format::Protobuf | Format::JsonSr | Format::ProtobufNosr => {
                registered::decode(bytes, self, schema)
            }
        }
    }

    /// Encodes values of the columns. Returns `None` if the format represents them by null.
    pub fn encode(&self, values: &[Value]) -> Result<Option<Vec<u8>>, FormatError> {
        match self.format {
            Format::Debezium => Err(FormatError(DEBEZIUM_IS_READ_ONLY.to_owned())),
            _ if self.columns.is_empty() => Ok(None),
            Format::None => Ok(None),
            Format::Json => {
                Ok(json::encode(values, &self.columns, self.is_wrapped, self.spelling.as_deref()))
            }
            Format::Delimited(delimiter) => delimited::encode(values, &self.columns, delimiter).map(Some),
            Format::Kafka => Ok(kafka::encode(&values[0])),
            Format::Avro | Format::Protobuf | Format::JsonSr | Format::ProtobufNosr => {
                registered::encode(values, self)
            }
        }
    }
}

fn reads_name(own: &str, sql_type: &SqlType, name: &str) -> bool {
    match sql_type {
        _ if own.eq_ignore_ascii_case(name) => true,
        SqlType::Array(inner) | SqlType::Map(_, inner) => reads_name(own, inner, name),
        SqlType::Struct(fields) => fields.iter().any(|(own, field)| reads_name(own, field, name)),
        _ => false,
    }
}

/// The type in which values are written. Keeps the names of fields as they are, although unquoted names in SQL are upper case.
impl From<&DataType> for SqlType {
    fn from(data_type: &DataType) -> Self {
        sql_type(data_type, None)
    }
}

impl Format {
    /// The type for what the values of a schema mean: a number of microseconds is a `TIMESTAMP`.
    pub fn meant_type(self, data_type: &DataType) -> SqlType {
        sql_type(data_type, Some(self))
    }
}

/// Logical types count only for a `reader`.
fn sql_type(data_type: &DataType, reader: Option<Format>) -> SqlType {
    match data_type {
        DataType::Boolean => SqlType::Boolean,
        DataType::Int => SqlType::Integer,
        DataType::Long => SqlType::Bigint,
        DataType::Double => SqlType::Double,
        DataType::Text => SqlType::Varchar,
        DataType::Bytes => SqlType::Bytes,
        DataType::Decimal { precision, scale } => SqlType::Decimal { precision: *precision, scale: *scale },
        DataType::Date => SqlType::Date,
        DataType::Time => SqlType::Time,
        DataType::Timestamp => SqlType::Timestamp,
        DataType::List(item) => SqlType::Array(Box::new(sql_type(item, reader))),
        DataType::Map(value) => SqlType::Map(Box::new(SqlType::Varchar), Box::new(sql_type(value, reader))),
        DataType::Record(fields) => SqlType::Struct(
            fields.iter().map(|(name, field)| (name.clone(), sql_type(field, reader))).collect(),
        ),
        DataType::Logical(logical, written) => {
            // JSON is read without its schema, so nothing says what its numbers count.
            let needs_schema =
                logical.steps_per_millisecond() > Some(1) || *logical == Logical::VariableDecimal;
            let is_readable = reader.is_some_and(|format| format != Format::JsonSr || !needs_schema);
            match is_readable.then_some(logical) {
                Some(Logical::Date) => SqlType::Date,
                Some(Logical::Time { .. }) => SqlType::Time,
                Some(Logical::Timestamp { .. } | Logical::Instant { .. }) => SqlType::Timestamp,
                Some(Logical::VariableDecimal) => SqlType::Numeric,
                Some(Logical::Interval | Logical::Json) | None => sql_type(written, reader),
            }
        }
    }
}

/// Displays columns as `` `A` STRING KEY, `B` BIGINT ``.
pub(crate) struct Columns<'a> {
    pub(crate) key: &'a [Column],
    pub(crate) value: &'a [Column],
}

impl fmt::Display for Columns<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys = self.key.iter().map(|column| (column, " KEY"));
        let all = keys.chain(self.value.iter().map(|column| (column, "")));
        for (index, (Column { name, sql_type }, role)) in all.enumerate() {
            write!(f, "{}`{name}` {sql_type}{role}", if index == 0 { "" } else { ", " })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The value in JSON, and in DELIMITED, which must agree.
    fn read(text: &str, sql_type: &SqlType, excess: Excess) -> Option<Value> {
        let [json, delimited] = [Format::Json, Format::Delimited(',')].map(|format| {
            let layout = Layout { excess, ..Layout::key(format, vec![Column::new("A", sql_type.clone())]) };
            layout.decode(Some(text.as_bytes()), None).ok()??.pop()
        });
        assert_eq!(json, delimited, "{text}");
        json
    }

    #[test]
    fn times_are_numbers_or_iso_8601() {
        let time = |text: &str, sql_type| read(&format!("\"{text}\""), &sql_type, Excess::Refused);
        for text in ["86400000", "1970-01-02", "1970-01-02T00:00:00.0001Z", "1970-01-02 01:00+01:00"] {
            assert_eq!(time(text, SqlType::Timestamp), Some(Value::Timestamp(86_400_000)), "{text}");
        }
        assert_eq!(time("1970-01-02T10:00:00Z", SqlType::Date), Some(Value::Date(1)));
        assert_eq!(time("00:00:01.5Z", SqlType::Time), Some(Value::Time(1500)));
        assert_eq!(time("soon", SqlType::Timestamp), None);
    }

    #[test]
    fn whole_columns_refuse_what_they_would_cut() {
        assert_eq!(read("19.99", &SqlType::Bigint, Excess::Cut), Some(Value::Bigint(19)));
        assert_eq!(read("20.0", &SqlType::Bigint, Excess::Refused), Some(Value::Bigint(20)));
        assert_eq!(read("19.99", &SqlType::Bigint, Excess::Refused), None);
        assert_eq!(read("4294967297", &SqlType::Integer, Excess::Refused), None);
    }
}
