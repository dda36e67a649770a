//! Writes Connect's values as Avro.

use std::borrow::Cow;
use std::sync::Arc;

use ottla_connect_data::logical::Logical;
use ottla_connect_data::{DataError, Kind, Schema, Struct, Value, java_class};
use ottla_java::order::{CAPACITY, hash_code, sort_as_map};
use ottla_schema::avro::{Avro, Field, Kind as AvroKind};
use ottla_schema::{InvalidData, put_avro_bytes, put_avro_long};

use super::EncodedStruct;
use super::anything::write_anything;
use super::names::{DEFAULT_NAME, ENUM, is_union, original_name};
use super::options::AvroOptions;
use super::packed::{Verdicts, has_packed_layout};

/// Appends a value, which is not null, in the encoding of an Avro schema. This may also be another one than the value's: then
/// fields match by their names, missing ones get their default, and others are left out.
///
/// # Errors
///
/// The value does not suit its schema, or this does not suit Avro's.
pub(super) fn write_value(
    options: AvroOptions,
    avro: &Avro,
    schema: Option<&Schema>,
    value: &Value,
    memory: &mut WriterMemory,
    out: &mut Vec<u8>,
) -> Result<(), DataError> {
    match (schema, value) {
        // Confluent's serializers write them as they are, without their length.
        (Some(_), Value::Bytes(bytes)) if matches!(avro.types[avro.root].kind, AvroKind::Bytes) => {
            out.extend_from_slice(bytes);
            Ok(())
        }
        (Some(schema), _) => ValueWriter { options, avro, memory }.write(avro.root, schema, value, out),
        (None, _) => write_anything(value, 0, out),
    }
}

/// The same as Avro's specification has it: bytes begin with their length in any place.
pub(super) fn write_whole_value(
    options: AvroOptions,
    avro: &Avro,
    schema: Option<&Schema>,
    value: &Value,
    out: &mut Vec<u8>,
) -> Result<(), DataError> {
    match schema {
        None => write_anything(value, 0, out),
        Some(schema) => ValueWriter { options, avro, memory: &mut WriterMemory::default() }
            .write(avro.root, schema, value, out),
    }
}

struct ValueWriter<'a> {
    options: AvroOptions,
    avro: &'a Avro,
    memory: &'a mut WriterMemory,
}

/// What earlier values of one Avro schema have shown.
#[derive(Default)]
pub(super) struct WriterMemory {
    /// The last shared struct.
    shared: Option<EncodedStruct>,
    /// Whether a schema has the fields of a record in the same order.
    aligned: Verdicts,
    /// Whether its packed structs can be copied.
    packed: Verdicts,
}

impl ValueWriter<'_> {
    fn write(
        &mut self,
        id: usize,
        schema: &Schema,
        value: &Value,
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        if value.is_null() && !schema.is_optional() {
            return Err(DataError::new("Found null value for non-optional schema"));
        }
        let kind = &self.avro.types[id].kind;
        if let AvroKind::Union(types) = kind {
            return self.write_union(types, schema, value, out);
        }
        let mismatch = || {
            let (expected, found) = (schema.kind().name(), java_class(value));
            DataError::new(format!("Invalid type for {expected}: {found} as Avro's {}", kind.word()))
        };
        match (kind, schema.kind(), value) {
            (AvroKind::Null, _, Value::Null) => {}
            (AvroKind::Boolean, Kind::Boolean, Value::Boolean(value)) => out.push(u8::from(*value)),
            (AvroKind::Int, Kind::Int8, Value::Int8(number)) => put_avro_long((*number).into(), out),
            (AvroKind::Int, Kind::Int16, Value::Int16(number)) => put_avro_long((*number).into(), out),
            (AvroKind::Int, Kind::Int32, Value::Int32(number)) => put_avro_long((*number).into(), out),
            (AvroKind::Long, Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64, _) => {
                put_avro_long(value.as_i64().ok_or_else(mismatch)?, out);
            }
            (AvroKind::Float, Kind::Float32, Value::Float32(number)) => {
                out.extend_from_slice(&number.to_le_bytes());
            }
            (AvroKind::Double, Kind::Float32, Value::Float32(number)) => {
                out.extend_from_slice(&f64::from(*number).to_le_bytes());
            }
            (AvroKind::Double, Kind::Float64, Value::Float64(number)) => {
                out.extend_from_slice(&number.to_le_bytes());
            }
            (AvroKind::String, Kind::String, Value::String(text)) => put_avro_bytes(text.as_bytes(), out),
            (AvroKind::Enum { symbols, .. }, Kind::String, Value::String(text)) => {
                let index = symbols.iter().position(|symbol| symbol == &**text);
                let unknown = || {
                    DataError::new(format!("{text} is not one of the enum symbols {}", symbols.join(", ")))
                };
                put_avro_long(index.ok_or_else(unknown)? as i64, out);
            }
            (AvroKind::Bytes, Kind::Bytes, Value::Bytes(bytes)) => put_avro_bytes(bytes, out),
            (AvroKind::Fixed { size, .. }, Kind::Bytes, Value::Bytes(bytes)) => {
                out.extend_from_slice(&fixed(bytes, *size, Logical::of(schema) == Some(Logical::Decimal))?);
            }
            (AvroKind::Array(items), Kind::Array(element), Value::Array(values)) => {
                put_count(values.len(), out);
                for value in values {
                    self.write(*items, element, value, out)?;
                }
                out.push(0);
            }
            (AvroKind::Array(items), Kind::Map(key_schema, value_schema), Value::Map(entries)) => {
                let AvroKind::Record { fields, .. } = &self.avro.types[*items].kind else {
                    return Err(mismatch());
                };
                let [key_type, value_type] = &**fields else { return Err(mismatch()) };
                put_count(entries.len(), out);
                for (key, value) in entries {
                    self.write(key_type.schema, key_schema, key, out)?;
                    self.write(value_type.schema, value_schema, value, out)?;
                }
                out.push(0);
            }
            (AvroKind::Map(values), Kind::Map(_, value_schema), Value::Map(entries)) => {
                let entry = |(key, value)| Value::as_str(key).map(|key| (key, value)).ok_or_else(mismatch);
                let mut entries =
                    entries.iter().map(|(key, value)| entry((key, value))).collect::<Result<Vec<_>, _>>()?;
                // Java copies them to another map before it writes them.
                sort_as_map(&mut entries, CAPACITY, |(key, _)| hash_code(key));
                put_count(entries.len(), out);
                for (key, value) in entries {
                    put_avro_bytes(key.as_bytes(), out);
                    self.write(*values, value_schema, value, out)?;
                }
                out.push(0);
            }
            (AvroKind::Record { fields, .. }, Kind::Struct(_), Value::Struct(row)) => {
                if let Some(bytes) =
                    row.packed_bytes().filter(|_| self.copies_packed(id, fields, row.schema()))
                {
                    out.extend_from_slice(bytes);
                    return Ok(());
                }

                let is_same = |known: &&EncodedStruct| {
                    known.id == id && std::ptr::eq(known.value.values(), row.values())
                };
                if let Some(known) = self.memory.shared.as_ref().filter(is_same) {
                    out.extend_from_slice(&known.bytes);
                    return Ok(());
                }

                let start = out.len();
                let is_aligned = self.is_aligned(id, fields, row.schema());
                for (place, field) in fields.iter().enumerate() {
                    let found =
                        if is_aligned { Some(place) } else { find(self.options, place, field, row.schema()) };
                    if !found.is_some_and(|found| {
                        self.write_common(
                            field.schema,
                            &row.schema().fields()[found].schema,
                            &row.values()[found],
                            out,
                        )
                    }) {
                        self.write_field(found, field, row, out)?;
                    }
                }
                if row.is_shared() {
                    self.memory.shared =
                        Some(EncodedStruct { id, value: row.clone(), bytes: out[start..].to_vec() });
                }
            }
            _ => return Err(mismatch()),
        }
        Ok(())
    }

    /// Whether each field of the record has the same place in the schema.
    fn is_aligned(&mut self, id: usize, fields: &[Field], schema: &Arc<Schema>) -> bool {
        let options = self.options;
        self.memory.aligned.get(id, schema, || {
            fields.iter().enumerate().all(|(place, field)| find(options, place, field, schema) == Some(place))
        })
    }

    /// Whether the bytes of a packed struct are those that its values would give.
    fn copies_packed(&mut self, id: usize, fields: &[Field], schema: &Arc<Schema>) -> bool {
        let Self { options, avro, .. } = *self;
        let replaces_null = |schema: &Schema| schema.is_optional() && schema.default_value().is_some();
        let decide = || {
            has_packed_layout(avro, id, schema)
                && (options.keeps_nulls || !schema.fields().iter().any(|field| replaces_null(&field.schema)))
        };

        self.is_aligned(id, fields, schema) && self.memory.packed.get(id, schema, decide)
    }

    /// Writes a value of one of the most common types, without a call for its union. Returns false for all others.
    #[inline]
    fn write_common(&self, id: usize, schema: &Schema, value: &Value, out: &mut Vec<u8>) -> bool {
        let kind = |id: usize| &self.avro.types[id].kind;
        let (index, kind) = match kind(id) {
            AvroKind::Union(types) => match types[..] {
                [first, second] if matches!(kind(first), AvroKind::Null) => (Some(1), kind(second)),
                _ => return false,
            },
            other => (None, other),
        };

        let (number, bytes): (i64, &[u8]) = match (kind, schema.kind(), value) {
            (AvroKind::Long, Kind::Int64, Value::Int64(number)) => (*number, &[]),
            (AvroKind::Int, Kind::Int32, Value::Int32(number)) => ((*number).into(), &[]),
            (AvroKind::String, Kind::String, Value::String(text)) => (text.len() as i64, text.as_bytes()),
            _ => return false,
        };
        if let Some(index) = index {
            put_avro_long(index, out);
        }
        put_avro_long(number, out);
        if !bytes.is_empty() {
            out.extend_from_slice(bytes);
        }
        true
    }

    /// `found` is the field's place in the row.
    fn write_field(
        &mut self,
        found: Option<usize>,
        field: &Field,
        row: &Struct,
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        let Some(found) = found else {
            return self
                .avro
                .write_default(field, out)
                .map_err(|error: InvalidData| DataError::new(error.to_string()));
        };
        let schema = &row.schema().fields()[found].schema;
        let value = self.with_default(schema, &row.values()[found]);
        let at = |error: DataError| DataError::new(format!("{}: {error}", field.name));
        self.write(field.schema, schema, value, out).map_err(at)
    }

    /// The value of a field, or its default in place of null.
    fn with_default<'v>(&self, schema: &'v Schema, value: &'v Value) -> &'v Value {
        match schema.default_value() {
            Some(default) if value.is_null() && !self.options.keeps_nulls => default,
            _ => value,
        }
    }

    fn write_union(
        &mut self,
        types: &[usize],
        schema: &Schema,
        value: &Value,
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        let (mut schema, mut value) = (schema, value);
        if is_union(schema)
            && let Value::Struct(row) = value
        {
            let members = row.schema().fields().iter().zip(row.values());
            let mut members =
                members.map(|(field, value)| (&*field.schema, self.with_default(&field.schema, value)));
            (schema, value) = members.find(|(_, value)| !value.is_null()).unwrap_or((schema, &Value::Null));
        }
        let kind = |id: usize| &self.avro.types[id].kind;
        let is_null = |id: usize| matches!(kind(id), AvroKind::Null);
        let mut candidates = types.iter().enumerate().filter(|(_, id)| is_null(**id) == value.is_null());
        let only = candidates.next().filter(|_| types.len() <= 2);
        let place = match only {
            Some((place, _)) if types.len() == 1 || types.iter().any(|id| is_null(*id)) => Some(place),
            _ => types.iter().position(|id| match value {
                Value::Null => is_null(*id),
                _ => suits(self.options, kind(*id), schema),
            }),
        };
        let place = place.ok_or_else(|| {
            let names: Vec<_> = types.iter().map(|id| kind(*id).word()).collect();
            DataError::new(format!(
                "{} does not match any of the union types {}",
                java_class(value),
                names.join(", ")
            ))
        })?;
        put_avro_long(place as i64, out);
        self.write(types[place], schema, value, out)
    }
}

/// Where the schema has a field of the record.
fn find(options: AvroOptions, place: usize, field: &Field, schema: &Schema) -> Option<usize> {
    let fields = schema.fields();
    let has_name = |index: &usize| {
        fields.get(*index).is_some_and(|known| match original_name(field) {
            Some(name) => known.name == name,
            None => *known.name == *field.name || options.name(&known.name) == *field.name,
        })
    };
    // Nearly always the field has the same place in both schemas.
    Some(place).filter(has_name).or_else(|| (0..fields.len()).find(|index| has_name(index)))
}

/// Whether a type of a union is that of a schema.
pub(super) fn suits(options: AvroOptions, kind: &AvroKind, schema: &Schema) -> bool {
    let is_named = |name: Option<&str>| {
        let found = kind.named().map(|named| &named.name);
        match name {
            Some(name) => found.is_some_and(|found| found.full() == options.full(name)),
            None => found.is_some_and(|found| found.short.starts_with(DEFAULT_NAME)),
        }
    };
    match (kind, schema.kind()) {
        (AvroKind::Record { .. }, Kind::Struct(_)) | (AvroKind::Fixed { .. }, Kind::Bytes) => {
            is_named(schema.name())
        }
        (AvroKind::Enum { .. }, Kind::String) => {
            schema.parameter(ENUM).is_some_and(|name| is_named(Some(name)))
        }
        (AvroKind::Int, Kind::Int8 | Kind::Int16 | Kind::Int32)
        | (AvroKind::Long, Kind::Int64)
        | (AvroKind::Float, Kind::Float32)
        | (AvroKind::Double, Kind::Float64)
        | (AvroKind::Boolean, Kind::Boolean)
        | (AvroKind::String, Kind::String)
        | (AvroKind::Bytes, Kind::Bytes)
        | (AvroKind::Array(_), Kind::Array(_) | Kind::Map(..))
        | (AvroKind::Map(_), Kind::Map(..)) => true,
        _ => false,
    }
}

/// Begins a block of an array or a map; an empty one has none.
pub(super) fn put_count(count: usize, out: &mut Vec<u8>) {
    if count > 0 {
        put_avro_long(count as i64, out);
    }
}

/// Bytes of a fixed length; a decimal gets more of its sign in front.
fn fixed(bytes: &[u8], size: usize, is_decimal: bool) -> Result<Cow<'_, [u8]>, DataError> {
    match size.checked_sub(bytes.len()) {
        Some(0) => Ok(bytes.into()),
        Some(missing) if is_decimal => {
            let sign = if bytes.first().is_some_and(|first| *first >= 0x80) { 0xff } else { 0 };
            Ok([&vec![sign; missing], bytes].concat().into())
        }
        _ => Err(DataError::new(format!(
            "a value of {} bytes does not match a fixed type of size {size}",
            bytes.len()
        ))),
    }
}
