//! `AVRO`, `PROTOBUF` and `JSON_SR`: data after the id of its schema. `PROTOBUF_NOSR` has no id.
//!
//! Columns are read and written as in the format `JSON`: to write them, the schema converts JSON to bytes.

use std::sync::Arc;

use ottla_client::schema_registry::{frame, unframe};
use ottla_schema::{DataType, Form, Schema};

use super::data::columns_of;
use super::{Format, FormatError, Layout, json, schema};
use crate::types::{PRECISION_MAX, SqlType, Value};

/// A schema to write records with.
#[derive(Debug)]
pub struct RecordSchema {
    /// Its id in the registry; `None` for `PROTOBUF_NOSR`.
    pub id: Option<i32>,
    pub schema: Arc<Schema>,
}

impl RecordSchema {
    /// Derives a schema without an id from the columns of a layout. `name` is the default name of its record.
    pub fn of_columns(layout: &Layout, name: &str) -> Result<Self, FormatError> {
        let schema_type = layout.format.schema_type().unwrap_or_default();
        let schema = schema::read(schema_type, &schema::text_of(layout, name)?)?;
        Ok(Self { id: None, schema: Arc::new(schema) })
    }

    /// Whether the schema has exactly the columns of a layout as its fields, in any order, and with their types.
    pub fn fits(&self, layout: &Layout) -> bool {
        let Ok(data_type) = self.schema.data_type(layout.options.name.as_deref()) else { return false };
        let written = match &layout.columns[..] {
            [column] if !layout.is_wrapped => column.sql_type.clone(),
            columns => SqlType::Struct(
                columns.iter().map(|column| (column.name.clone(), column.sql_type.clone())).collect(),
            ),
        };
        Some(self.schema.schema_type()) == layout.format.schema_type()
            && is_written_as(&written, &SqlType::from(&data_type), layout.format)
    }
}

/// Whether values of a column's type can be written as a field of this type.
fn is_written_as(column: &SqlType, field: &SqlType, format: Format) -> bool {
    match (column, field) {
        (SqlType::Array(column), SqlType::Array(field))
        | (SqlType::Map(_, column), SqlType::Map(_, field)) => is_written_as(column, field, format),
        (SqlType::Map(key, value), SqlType::Array(entry)) if format != Format::JsonSr => {
            let fields = vec![("key".to_owned(), (**key).clone()), ("value".to_owned(), (**value).clone())];
            is_written_as(&SqlType::Struct(fields), entry, format)
        }
        (SqlType::Struct(columns), SqlType::Struct(fields)) => {
            // JSON has the names of the columns, whatever its schema says.
            let is_named = |name: &str, other: &str| {
                name == other || format != Format::JsonSr && name.eq_ignore_ascii_case(other)
            };
            let has_field = |(name, column): &(String, SqlType)| {
                fields
                    .iter()
                    .any(|(other, field)| is_named(name, other) && is_written_as(column, field, format))
            };
            columns.len() == fields.len() && columns.iter().all(has_field)
        }
        (SqlType::Numeric, SqlType::Decimal { .. }) => true,
        _ => column == field,
    }
}

impl PartialEq for RecordSchema {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id && self.schema.canonical() == other.schema.canonical()
    }
}

impl Eq for RecordSchema {}

/// The schema that a record was written with, or why it is not available.
pub type WriterSchema = Result<Arc<Schema>, FormatError>;

pub(super) fn decode(
    bytes: &[u8],
    layout: &Layout,
    schema: Option<&WriterSchema>,
) -> Result<Option<Vec<Value>>, FormatError> {
    let payload = match layout.format {
        // Adds the message index, which this format omits.
        Format::ProtobufNosr => &[&[0], bytes].concat(),
        _ => unframe(bytes, None).map_err(|error| FormatError(error.to_string()))?.payload,
    };
    if layout.format == Format::JsonSr {
        return json::decode(payload, &layout.columns, layout.is_wrapped, &layout.unused, layout.excess);
    }
    let schema = schema.ok_or_else(|| FormatError("the record has no schema".to_owned()))?.clone()?;
    let data = schema.read(payload).map_err(|error| FormatError(error.to_string()))?;
    columns_of(&data, &layout.columns, layout.is_wrapped, layout.excess)
}

/// The value without the rounding errors of doubles, as in `0.30000000000000004`, for which its schema has no places.
/// `None` if it stays.
fn rounded(value: &Value, sql_type: &SqlType) -> Option<Value> {
    match (value, sql_type) {
        (Value::Decimal(number), SqlType::Numeric) if number.scale > u32::from(ottla_columns::OPEN_SCALE) => {
            let short = number.rescaled(PRECISION_MAX, ottla_columns::OPEN_SCALE.into())?;
            let is_noise = (short.to_f64() - number.to_f64()).abs() <= number.to_f64().abs().max(1.0) * 1e-15;
            is_noise.then_some(Value::Decimal(short))
        }
        (Value::Array(items), SqlType::Array(item)) => {
            all_rounded(items, std::iter::repeat(&**item)).map(Value::Array)
        }
        (Value::Struct(values), SqlType::Struct(fields)) => {
            all_rounded(values, fields.iter().map(|(_, field)| field)).map(Value::Struct)
        }
        _ => None,
    }
}

fn all_rounded<'a>(values: &[Value], types: impl Iterator<Item = &'a SqlType>) -> Option<Vec<Value>> {
    let mut changed: Option<Vec<Value>> = None;
    for (index, (value, sql_type)) in values.iter().zip(types).enumerate() {
        if let Some(value) = rounded(value, sql_type) {
            changed.get_or_insert_with(|| values.to_vec())[index] = value;
        }
    }
    changed
}

/// The value with its times as numbers of the steps that its field counts; `None` if one is too large.
fn in_steps(value: &Value, sql_type: &SqlType, field: &DataType) -> Option<Value> {
    let steps = |milliseconds: i64| match field {
        DataType::Logical(logical, _) => {
            milliseconds.checked_mul(logical.steps_per_millisecond().unwrap_or(1))
        }
        _ => Some(milliseconds),
    };
    Some(match (value, sql_type, field) {
        (Value::Timestamp(time), ..) => Value::Bigint(steps(*time)?),
        (Value::Time(time), ..) => Value::Bigint(steps((*time).into())?),
        (Value::Array(items), SqlType::Array(item), DataType::List(field)) => {
            Value::Array(items.iter().map(|value| in_steps(value, item, field)).collect::<Option<_>>()?)
        }
        (Value::Map(entries), SqlType::Map(_, inner), DataType::Map(field)) => {
            let entry = |(key, value): &(Value, Value)| Some((key.clone(), in_steps(value, inner, field)?));
            Value::Map(entries.iter().map(entry).collect::<Option<_>>()?)
        }
        (Value::Struct(values), SqlType::Struct(members), _) => {
            let members = values.iter().zip(members);
            Value::Struct(
                members
                    .map(|(value, (name, inner))| member_in_steps(value, name, inner, field))
                    .collect::<Option<_>>()?,
            )
        }
        _ => value.clone(),
    })
}

fn member_in_steps(value: &Value, name: &str, sql_type: &SqlType, record: &DataType) -> Option<Value> {
    let DataType::Record(fields) = record else { return in_steps(value, sql_type, record) };
    let found = fields.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
    in_steps(value, sql_type, found.map_or(record, |(_, field)| field))
}

pub(super) fn encode(values: &[Value], layout: &Layout) -> Result<Option<Vec<u8>>, FormatError> {
    let types = layout.columns.iter().map(|column| &column.sql_type);
    let changed = if layout.format == Format::JsonSr { None } else { all_rounded(values, types) };
    let values = changed.as_deref().unwrap_or(values);
    let stepped = match layout.writer.as_ref().map(|writer| &*writer.schema) {
        Some(schema @ Schema::Avro(avro)) if layout.options.id.is_some() && avro.has_fine_times() => {
            let record = schema.data_type(None).map_err(|error| FormatError(error.to_string()))?;
            let all = values.iter().zip(&layout.columns);
            let all =
                all.map(|(value, column)| member_in_steps(value, &column.name, &column.sql_type, &record));
            let too_far =
                || FormatError("a timestamp is out of range for the time unit of its field".to_owned());
            Some(all.collect::<Option<Vec<_>>>().ok_or_else(too_far)?)
        }
        _ => None,
    };
    let values = stepped.as_deref().unwrap_or(values);
    let Some(text) = json::encode(values, &layout.columns, layout.is_wrapped, None) else { return Ok(None) };
    let missing = || FormatError(format!("no schema is available for writing {}", layout.format.name()));
    let RecordSchema { id, schema } = &**layout.writer.as_ref().ok_or_else(missing)?;
    let payload = match layout.format {
        Format::JsonSr => text,
        _ => {
            let text = String::from_utf8_lossy(&text);
            let message = layout.options.name.as_deref();
            schema
                .encode_message(&text, message, Form::Plain)
                .map_err(|error| FormatError(error.to_string()))?
        }
    };
    Ok(Some(match id {
        Some(id) => frame(*id, &payload),
        None => payload[1..].to_vec(),
    }))
}

#[cfg(test)]
mod tests {
    use super::super::Column;
    use super::*;
    use crate::types::Decimal;

    #[test]
    fn round_trip() {
        let decimal = SqlType::Decimal { precision: 4, scale: 2 };
        let map = SqlType::Map(Box::new(SqlType::Varchar), Box::new(SqlType::Date));
        let columns = [
            ("A", SqlType::Bigint, Value::Bigint(1 << 40)),
            ("D", decimal, Value::Decimal(Decimal { digits: -150, scale: 2 })),
            ("B", SqlType::Bytes, Value::Bytes([0, 255].as_slice().into())),
            ("T", SqlType::Timestamp, Value::Timestamp(-1)),
            ("M", map, Value::Map(vec![(Value::text("k"), Value::Date(-1))])),
            (
                "S",
                SqlType::Struct(vec![("X".to_owned(), SqlType::Time)]),
                Value::Struct(vec![Value::Time(1)]),
            ),
            ("N", SqlType::Struct(vec![("X".to_owned(), SqlType::Time)]), Value::Null),
        ];
        let values: Vec<Value> = columns.iter().map(|(.., value)| value.clone()).collect();
        let columns: Vec<Column> =
            columns.into_iter().map(|(name, sql_type, _)| Column::new(name, sql_type)).collect();
        for format in [Format::Avro, Format::Protobuf, Format::JsonSr, Format::ProtobufNosr] {
            let mut layout = Layout::key(format, columns.clone());
            let id = (format != Format::ProtobufNosr).then_some(7);
            let writer = RecordSchema { id, ..RecordSchema::of_columns(&layout, "Row").unwrap() };
            let schema = Arc::clone(&writer.schema);
            layout.writer = Some(Arc::new(writer));
            let bytes = layout.encode(&values).unwrap().unwrap();
            assert_eq!(bytes.starts_with(&[0, 0, 0, 0, 7]), id.is_some());
            assert_eq!(
                layout.decode(Some(&bytes), Some(&Ok(schema))),
                Ok(Some(values.clone())),
                "{format:?}"
            );
        }
    }

    #[test]
    fn missing_schema_error() {
        let layout = Layout::key(Format::Avro, vec![Column::new("A", SqlType::Varchar)]);
        let error = |bytes: &[u8]| layout.decode(Some(bytes), None).unwrap_err().to_string();
        assert_eq!(
            error(b"plain"),
            "the value does not begin with a schema id: expected a zero magic byte and a 4-byte id"
        );
        assert_eq!(error(&[0, 0, 0, 0, 1, 2]), "the record has no schema");
    }

    #[test]
    fn avro_takes_rounding_errors_but_cuts_no_places() {
        let mut layout = Layout {
            is_wrapped: true,
            ..Layout::key(Format::Avro, vec![Column::new("N", SqlType::Numeric)])
        };
        layout.writer =
            Some(Arc::new(RecordSchema { id: Some(7), ..RecordSchema::of_columns(&layout, "Row").unwrap() }));
        let written = |text| layout.encode(&[Value::Decimal(Decimal::parse(text).unwrap())]);
        assert_eq!(written("0.30000000000000004").unwrap(), written("0.3").unwrap());
        assert_eq!(written("0.123456789012").ok(), None);
    }

    #[test]
    fn microseconds_are_times_unless_the_column_is_a_number() {
        let text = r#"{"type":"long","logicalType":"timestamp-micros"}"#;
        let schema = Arc::new(schema::read(ottla_schema::SchemaType::Avro, text).unwrap());
        assert_eq!(Format::Avro.meant_type(&schema.data_type(None).unwrap()), SqlType::Timestamp);
        for (sql_type, value) in
            [(SqlType::Timestamp, Value::Timestamp(5)), (SqlType::Bigint, Value::Bigint(5000))]
        {
            let mut layout = Layout::key(Format::Avro, vec![Column::new("AT", sql_type)]);
            layout.options.id = Some(7);
            layout.writer = Some(Arc::new(RecordSchema { id: Some(7), schema: Arc::clone(&schema) }));
            let (bytes, values) = (frame(7, &schema.encode("5000", Form::Plain).unwrap()), vec![value]);
            assert_eq!(layout.encode(&values), Ok(Some(bytes.clone())));
            assert_eq!(layout.decode(Some(&bytes), Some(&Ok(Arc::clone(&schema)))), Ok(Some(values)));
        }
    }
}
