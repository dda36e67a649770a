//! Values without a schema: records of the type `Anything`, of which at most one field has a value.

use ottla_connect_data::{DataError, Kind, Value, java_class, sort_as_hash_map_of, with_distinct_keys};
use ottla_schema::{put_avro_bytes, put_avro_long};

use super::super::integer;
use super::read_value::Input;
use super::write_value::put_count;

/// How deeply values may be nested.
const NESTING_MAX: usize = 200;

/// The fields of `Anything` in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    Boolean,
    Bytes,
    Double,
    Float,
    Int,
    Long,
    String,
    Array,
    Map,
}

const PLACES: [Place; 9] = [
    Place::Boolean,
    Place::Bytes,
    Place::Double,
    Place::Float,
    Place::Int,
    Place::Long,
    Place::String,
    Place::Array,
    Place::Map,
];

/// The index of a type in a union of null and this type.
const PRESENT: i64 = 1;

fn nested(depth: usize) -> Result<usize, DataError> {
    let too_deep = || DataError::new(format!("values are nested more than {NESTING_MAX} levels deep"));
    (depth < NESTING_MAX).then_some(depth + 1).ok_or_else(too_deep)
}

/// Appends a value without a schema.
pub(super) fn write_anything(value: &Value, depth: usize, out: &mut Vec<u8>) -> Result<(), DataError> {
    let depth = nested(depth)?;
    let place = match value {
        Value::Null => None,
        Value::Boolean(_) => Some(Place::Boolean),
        Value::Bytes(_) => Some(Place::Bytes),
        Value::Float64(_) => Some(Place::Double),
        Value::Float32(_) => Some(Place::Float),
        Value::Int8(_) | Value::Int16(_) | Value::Int32(_) => Some(Place::Int),
        Value::Int64(_) => Some(Place::Long),
        Value::String(_) => Some(Place::String),
        Value::Array(_) => Some(Place::Array),
        Value::Map(_) => Some(Place::Map),
        Value::Struct(_) => {
            return Err(DataError::new(format!(
                "Unknown Java type for schemaless data: {}",
                java_class(value)
            )));
        }
    };
    for known in PLACES {
        if place != Some(known) {
            out.push(0);
            continue;
        }
        put_avro_long(PRESENT, out);
        match value {
            Value::Null | Value::Struct(_) => {}
            Value::Boolean(value) => out.push(u8::from(*value)),
            Value::Int8(_) | Value::Int16(_) | Value::Int32(_) | Value::Int64(_) => {
                put_avro_long(value.as_i64().unwrap_or_default(), out);
            }
            Value::Float32(number) => out.extend_from_slice(&number.to_le_bytes()),
            Value::Float64(number) => out.extend_from_slice(&number.to_le_bytes()),
            Value::String(text) => put_avro_bytes(text.as_bytes(), out),
            Value::Bytes(bytes) => put_avro_bytes(bytes, out),
            Value::Array(values) => {
                put_count(values.len(), out);
                for value in values {
                    write_anything(value, depth, out)?;
                }
                out.push(0);
            }
            Value::Map(entries) => {
                put_count(entries.len(), out);
                for (key, value) in entries {
                    write_anything(key, depth, out)?;
                    write_anything(value, depth, out)?;
                }
                out.push(0);
            }
        }
    }
    Ok(())
}

/// Reads a value without a schema.
pub(super) fn read_anything(input: &mut Input<'_>, depth: usize) -> Result<Value, DataError> {
    let depth = nested(depth)?;
    input.count_value()?;
    let mut found = Value::Null;
    for place in PLACES {
        if input.index(2)? == 0 {
            continue;
        }
        found = match place {
            Place::Boolean => input.boolean()?,
            Place::Bytes => input.bytes()?,
            Place::Double => input.double()?,
            Place::Float => input.float()?,
            Place::Int => integer(input.long()?, &Kind::Int32)?,
            Place::Long => input.long()?.into(),
            Place::String => input.text()?,
            Place::Array => {
                let mut values = Vec::new();
                while let Some(count) = input.block()? {
                    for _ in 0..count {
                        values.push(read_anything(input, depth)?);
                    }
                }
                values.into()
            }
            Place::Map => {
                let mut entries = Vec::new();
                while let Some(count) = input.block()? {
                    for _ in 0..count {
                        let key = read_anything(input, depth)?;
                        entries.push((key, read_anything(input, depth)?));
                    }
                }
                let capacity = entries.len();
                let mut entries = with_distinct_keys(entries);
                sort_as_hash_map_of(capacity, &mut entries);
                Value::Map(entries)
            }
        };
    }
    Ok(found)
}
