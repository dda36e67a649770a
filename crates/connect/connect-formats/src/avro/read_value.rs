//! Reads Connect's values from Avro.

use std::sync::Arc;

use ottla_connect_data::logical::Logical;
use ottla_connect_data::{
    ByteString, Bytes, DataError, Kind, Schema, Struct, Value, sort_as_hash_map_of, with_distinct_keys,
};
use ottla_schema::avro::{Avro, Kind as AvroKind};
use ottla_schema::{AvroReader, InvalidData};

use super::super::integer;
use super::EncodedStruct;
use super::anything::read_anything;
use super::names::is_union;
use super::packed::{Verdicts, has_packed_layout};

/// Values in one record. Without the limit, a list of nulls of any length would take no bytes.
const VALUES_MAX: usize = 10_000_000;

/// What earlier values of one Avro schema have shown.
#[derive(Default)]
pub(super) struct ReaderMemory {
    source: Option<EncodedStruct>,
    packed: Verdicts,
}

/// Reads the value of a record. `schema` is what Avro's became, or none for values without a schema.
///
/// # Errors
///
/// The bytes were not written with this schema.
pub(super) fn read_value(
    avro: &Avro,
    schema: Option<&Arc<Schema>>,
    bytes: &Bytes,
    memory: &mut ReaderMemory,
) -> Result<Value, DataError> {
    // Confluent's serializers write them as they are, without their length.
    if matches!(avro.types[avro.root].kind, AvroKind::Bytes) {
        return Ok(as_number(schema, bytes.clone()));
    }
    let mut input = Input { source: bytes, reader: AvroReader::new(bytes), values: 0, memory };
    let value = match schema {
        None => read_anything(&mut input, 0)?,
        Some(schema) => read(avro, avro.root, schema, &mut input)?,
    };
    input.reader.end().map_err(invalid)?;
    Ok(value)
}

/// The bytes of a record. Texts and bytes share its memory.
pub(super) struct Input<'a> {
    source: &'a Bytes,
    reader: AvroReader<'a>,
    values: usize,
    memory: &'a mut ReaderMemory,
}

fn invalid(error: InvalidData) -> DataError {
    DataError::new(error.to_string())
}

impl Input<'_> {
    pub(super) fn count_value(&mut self) -> Result<(), DataError> {
        self.values += 1;
        let too_many = || DataError::new(format!("the record contains more than {VALUES_MAX} values"));
        (self.values <= VALUES_MAX).then_some(()).ok_or_else(too_many)
    }

    pub(super) fn index(&mut self, count: usize) -> Result<usize, DataError> {
        self.reader.index(count, "the union's types or the enum's symbols").map_err(invalid)
    }

    pub(super) fn block(&mut self) -> Result<Option<u64>, DataError> {
        self.reader.block().map_err(invalid)
    }

    pub(super) fn long(&mut self) -> Result<i64, DataError> {
        self.reader.long().map_err(invalid)
    }

    pub(super) fn boolean(&mut self) -> Result<Value, DataError> {
        Ok((self.reader.take(1).map_err(invalid)?[0] != 0).into())
    }

    pub(super) fn float(&mut self) -> Result<Value, DataError> {
        Ok(f32::from_le_bytes(self.reader.array().map_err(invalid)?).into())
    }

    pub(super) fn double(&mut self) -> Result<Value, DataError> {
        Ok(f64::from_le_bytes(self.reader.array().map_err(invalid)?).into())
    }

    pub(super) fn bytes(&mut self) -> Result<Value, DataError> {
        Ok(self.source.slice_ref(self.reader.sized().map_err(invalid)?).into())
    }

    pub(super) fn text(&mut self) -> Result<Value, DataError> {
        let bytes = self.source.slice_ref(self.reader.sized().map_err(invalid)?);
        let text = ByteString::try_from(bytes);
        text.map(Value::String).map_err(|_| DataError::new("a string is not valid UTF-8"))
    }
}

fn read(avro: &Avro, id: usize, schema: &Arc<Schema>, input: &mut Input<'_>) -> Result<Value, DataError> {
    input.count_value()?;
    let unsuited = || DataError::new("the Connect schema does not match the Avro schema");
    Ok(match &avro.types[id].kind {
        AvroKind::Null => Value::Null,
        AvroKind::Boolean => input.boolean()?,
        AvroKind::Int => integer(input.long()?, schema.kind())?,
        AvroKind::Long => input.long()?.into(),
        AvroKind::Float => input.float()?,
        AvroKind::Double => input.double()?,
        AvroKind::String => input.text()?,
        AvroKind::Bytes => match input.bytes()? {
            Value::Bytes(bytes) => as_number(Some(schema), bytes),
            other => other,
        },
        AvroKind::Fixed { size, .. } => {
            as_number(Some(schema), input.source.slice_ref(input.reader.take(*size).map_err(invalid)?))
        }
        AvroKind::Enum { symbols, .. } => symbols[input.index(symbols.len())?].as_str().into(),
        AvroKind::Array(items) => match schema.kind() {
            Kind::Map(key_schema, value_schema) => {
                let AvroKind::Record { fields, .. } = &avro.types[*items].kind else {
                    return Err(unsuited());
                };
                let [key_type, value_type] = &**fields else { return Err(unsuited()) };
                let entries = entries(input, |input| {
                    let key = read(avro, key_type.schema, key_schema, input)?;
                    Ok((key, read(avro, value_type.schema, value_schema, input)?))
                })?;
                map(entries)
            }
            Kind::Array(element) => {
                let mut values = Vec::new();
                while let Some(count) = input.block()? {
                    for _ in 0..count {
                        values.push(read(avro, *items, element, input)?);
                    }
                }
                values.into()
            }
            _ => return Err(unsuited()),
        },
        AvroKind::Map(values) => {
            let Kind::Map(_, value_schema) = schema.kind() else { return Err(unsuited()) };
            let mut entries =
                entries(input, |input| Ok((input.text()?, read(avro, *values, value_schema, input)?)))?;
            // Avro's library has them in a map of its own first.
            sort_as_hash_map_of(entries.len(), &mut entries);
            map(entries)
        }
        AvroKind::Union(types) => {
            let place = input.index(types.len())?;
            let is_null = |id: &usize| matches!(avro.types[*id].kind, AvroKind::Null);
            if is_null(&types[place]) {
                return Ok(Value::Null);
            }
            if !is_union(schema) {
                return read(avro, types[place], schema, input);
            }
            let place_of_field = types[..place].iter().filter(|id| !is_null(id)).count();
            let member = &schema.fields().get(place_of_field).ok_or_else(unsuited)?.schema;
            let mut values = vec![Value::Null; schema.fields().len()];
            values[place_of_field] = read(avro, types[place], member, input)?;
            Struct::new(Arc::clone(schema), values).into()
        }
        AvroKind::Record { fields, .. } => {
            if fields.len() != schema.fields().len() {
                return Err(unsuited());
            }
            let is_event = id == avro.root && schema.name().is_some_and(|name| name.ends_with(".Envelope"));

            let mut values = Vec::with_capacity(fields.len());
            for (ty, field) in fields.iter().zip(schema.fields()) {
                if push_common(avro, ty.schema, &field.schema, input, &mut values).is_some() {
                    continue;
                }

                let at = |error: DataError| DataError::new(format!("{}: {error}", field.name));
                let record = input.source;
                let value = if is_event && ty.name == "source" {
                    read_source(avro, ty.schema, &field.schema, input)
                } else if is_event
                    && let Some(row) =
                        read_packed(avro, ty.schema, &field.schema, input, |part| record.slice_ref(part))
                {
                    Ok(row.into())
                } else {
                    read(avro, ty.schema, &field.schema, input)
                };
                values.push(value.map_err(at)?);
            }
            Struct::new(Arc::clone(schema), values).into()
        }
    })
}

/// Reads a field of one of the most common types, without a call for its union. For all else, also for damaged bytes, it reads nothing.
#[inline]
fn push_common(
    avro: &Avro,
    id: usize,
    schema: &Schema,
    input: &mut Input<'_>,
    values: &mut Vec<Value>,
) -> Option<()> {
    let mut reader = input.reader.clone();
    let mut kind = &avro.types[id].kind;
    if let AvroKind::Union(types) = kind {
        kind = &avro.types[*types.get(usize::try_from(reader.long().ok()?).ok()?)?].kind;
    }

    match (kind, schema.kind()) {
        _ if input.values >= VALUES_MAX => return None,
        (AvroKind::Null, _) => values.push(Value::Null),
        (AvroKind::Long, Kind::Int64) => values.push(Value::Int64(reader.long().ok()?)),
        (AvroKind::Int, Kind::Int32) => values.push(Value::Int32(reader.long().ok()?.try_into().ok()?)),
        (AvroKind::String, Kind::String) => {
            values.push(Value::String(input.source.slice_ref(reader.sized().ok()?).try_into().ok()?));
        }
        _ => return None,
    }
    input.reader = reader;
    input.values += 1;
    Some(())
}

/// Reads a row of an event without decoding its fields. If it cannot be packed, or its bytes are damaged, this reads nothing.
fn read_packed(
    avro: &Avro,
    mut id: usize,
    schema: &Arc<Schema>,
    input: &mut Input<'_>,
    keep: impl FnOnce(&[u8]) -> Bytes,
) -> Option<Struct> {
    let mut reader = input.reader.clone();
    if let AvroKind::Union(types) = &avro.types[id].kind {
        id = *types.get(usize::try_from(reader.long().ok()?).ok()?)?;
    }
    if !input.memory.packed.get(id, schema, || has_packed_layout(avro, id, schema)) {
        return None;
    }

    let row = Struct::read_packed(schema, reader.rest(), keep)?;
    reader.take(row.packed_bytes()?.len()).ok()?;
    input.reader = reader;
    Some(row)
}

/// Decodes the block `source` only if it differs from the last one. Its texts must not keep a whole fetch in memory.
fn read_source(
    avro: &Avro,
    id: usize,
    schema: &Arc<Schema>,
    input: &mut Input<'_>,
) -> Result<Value, DataError> {
    let rest = input.reader.rest();
    if let Some(last) =
        input.memory.source.as_ref().filter(|last| last.id == id && rest.starts_with(&last.bytes))
    {
        input.reader.take(last.bytes.len()).map_err(invalid)?;
        return Ok(last.value.clone().into());
    }

    let value = match read_packed(avro, id, schema, input, Bytes::copy_from_slice) {
        Some(packed) => packed.into(),
        None => {
            let own = Bytes::copy_from_slice(rest);
            let mut inner = Input {
                source: &own,
                reader: AvroReader::new(&own),
                values: input.values,
                memory: input.memory,
            };
            let value = read(avro, id, schema, &mut inner)?;
            let length = own.len() - inner.reader.rest().len();
            input.reader.take(length).map_err(invalid)?;
            value
        }
    };

    let Value::Struct(value) = value else { return Ok(value) };
    let bytes = rest[..rest.len() - input.reader.rest().len()].to_vec();
    Ok(input.memory.source.insert(EncodedStruct { id, value: value.shared(), bytes }).value.clone().into())
}

type Entry = (Value, Value);

fn entries(
    input: &mut Input<'_>,
    entry: impl Fn(&mut Input<'_>) -> Result<Entry, DataError>,
) -> Result<Vec<Entry>, DataError> {
    let mut entries = Vec::new();
    while let Some(count) = input.block()? {
        for _ in 0..count {
            input.count_value()?;
            entries.push(entry(input)?);
        }
    }
    Ok(with_distinct_keys(entries))
}

/// A map with the order that Java's would have.
fn map(mut entries: Vec<Entry>) -> Value {
    sort_as_hash_map_of(entries.len(), &mut entries);
    Value::Map(entries)
}

/// Decimals have no more bytes than they need: sinks compare them.
fn as_number(schema: Option<&Arc<Schema>>, bytes: Bytes) -> Value {
    if schema.and_then(|schema| Logical::of(schema)) != Some(Logical::Decimal) {
        return bytes.into();
    }
    let is_idle = |pair: &[u8]| matches!((pair[0], pair[1] >> 7), (0, 0) | (0xff, 1));
    let idle = bytes.windows(2).take_while(|pair| is_idle(pair)).count();
    bytes.slice(idle..).into()
}
