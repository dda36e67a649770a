//! Converting the bytes of a message to JSON.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde_json::{Number, Value};

use crate::codec::{Layout, Reader, Tags, Value as _, locate_fault};
use crate::error::{Cause, DecodeError, Fault};
use crate::schema::{DefaultValue, Field, Schema, StructSchema, Type};
use crate::{KafkaString, Uuid};

/// How record batches are converted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Records {
    /// To the base64 of their bytes. Kafka's converters write an empty string here and lose the records.
    Bytes,
    /// To their size, in a field whose name ends in `SizeInBytes`, as in Kafka's request log (KIP-673).
    Size,
}

/// The message in `bytes` as JSON.
///
/// The JSON may be some tens of times larger than hostile bytes.
///
/// # Errors
///
/// The version is unknown or the bytes are malformed.
pub fn decode_to_json(
    schema: &Schema,
    version: i16,
    bytes: Bytes,
    records: Records,
) -> Result<Value, DecodeError> {
    if !schema.valid.contains(version) {
        return Err(DecodeError::unsupported(schema, version));
    }
    let mut walk = Walk { reader: Reader::new(bytes.clone()), records };
    let value = walk.fields(schema.root, Layout::new(version, schema.flexible));
    let position = walk.reader.position();
    let fault = match walk.reader.finish() {
        Ok(rest) if rest.is_empty() => return Ok(value),
        Ok(rest) => Fault { cause: Cause::Trailing(rest.len()), position },
        Err(fault) => fault,
    };
    Err(locate_fault(schema, version, bytes, fault))
}

struct Walk {
    reader: Reader,
    records: Records,
}

impl Walk {
    /// The tagged fields are the last in the bytes, but have their own place in JSON.
    fn fields(&mut self, schema: &StructSchema, layout: Layout) -> Value {
        let mut values = vec![None; schema.fields.len()];
        for (field, value) in schema.fields.iter().zip(&mut values) {
            if field.is_plain(layout.version) {
                *value = Some(self.field(field, layout));
            }
        }
        let mut tags = Tags::begin(&mut self.reader, layout);
        while let Some(tag) = tags.next(&mut self.reader) {
            match schema.fields.iter().position(|field| !field.tagged.is_empty() && field.tag == tag) {
                Some(index) => {
                    let field = &schema.fields[index];
                    let value = self.tagged(field, layout, &tags);
                    values[index] = Some(value).filter(|value| !is_default(field, value));
                }
                None => tags.skip(&mut self.reader),
            }
        }
        let named = schema
            .fields
            .iter()
            .zip(values)
            .filter_map(|(field, value)| Some((self.name(field, value.as_ref()?), value?)));
        Value::Object(named.collect())
    }

    fn name(&self, field: &Field, value: &Value) -> String {
        match (field.ty, self.records) {
            (Type::Records, Records::Size) if !value.is_null() => format!("{}SizeInBytes", field.name),
            _ => field.name.to_owned(),
        }
    }

    fn field(&mut self, field: &Field, layout: Layout) -> Value {
        let nullable = field.nullable.contains(layout.version);
        let layout = if field.never_flexible { layout.never_flexible() } else { layout };
        match field.ty {
            Type::Struct(_) if nullable && i8::from_be_bytes(self.reader.array()) < 0 => Value::Null,
            ty => self.value(ty, layout, nullable),
        }
    }

    fn tagged(&mut self, field: &Field, layout: Layout, tags: &Tags) -> Value {
        let known = field.is_tagged(layout.version);
        let nullable = field.nullable.contains(layout.version);
        tags.check_known(&mut self.reader, known);
        match field.ty {
            Type::Struct(_) if nullable && self.reader.varint() as i32 <= 0 => Value::Null,
            ty => self.value(ty, layout, nullable),
        }
    }

    fn value(&mut self, ty: Type, layout: Layout, nullable: bool) -> Value {
        let reader = &mut self.reader;
        let start = reader.position();
        let value = match ty {
            Type::Bool => Some(bool::read(reader, layout).into()),
            Type::Int8 => Some(i8::read(reader, layout).into()),
            Type::Int16 => Some(i16::read(reader, layout).into()),
            Type::Uint16 => Some(u16::read(reader, layout).into()),
            Type::Int32 => Some(i32::read(reader, layout).into()),
            Type::Uint32 => Some(u32::read(reader, layout).into()),
            Type::Int64 => Some(i64::read(reader, layout).into()),
            Type::Float64 => Some(float(f64::read(reader, layout))),
            Type::Uuid => Some(Uuid::read(reader, layout).to_string().into()),
            Type::String => Option::<KafkaString>::read(reader, layout).map(|text| text.as_str().into()),
            Type::Bytes => Option::<Bytes>::read(reader, layout).map(|bytes| STANDARD.encode(bytes).into()),
            Type::Records => Option::<Bytes>::read(reader, layout).map(|bytes| self.records(&bytes)),
            Type::Struct(fields) => Some(self.fields(fields, layout)),
            Type::Array(element) => self.array(*element, layout),
        };
        if value.is_none() && !nullable {
            self.reader.fail(Cause::Null, start);
        }
        value.unwrap_or(Value::Null)
    }

    fn array(&mut self, element: Type, layout: Layout) -> Option<Value> {
        let count = self.reader.count(layout)?;
        let mut values = Vec::new();
        while values.len() < count && !self.reader.has_failed() {
            values.push(self.value(element, layout, false));
        }
        Some(Value::Array(values))
    }

    fn records(&self, bytes: &Bytes) -> Value {
        match self.records {
            Records::Bytes => STANDARD.encode(bytes).into(),
            Records::Size => bytes.len().into(),
        }
    }
}

/// JSON has no infinities and no NaN; Kafka writes them as strings.
fn float(number: f64) -> Value {
    match Number::from_f64(number) {
        Some(number) => Value::Number(number),
        None if number.is_nan() => "NaN".into(),
        None if number > 0.0 => "Infinity".into(),
        None => "-Infinity".into(),
    }
}

/// Whether this JSON value is the field's default.
pub(super) fn is_default(field: &Field, value: &Value) -> bool {
    match field.default {
        DefaultValue::Null => value.is_null(),
        DefaultValue::True => *value == true,
        DefaultValue::Int(number) => *value == number,
        DefaultValue::Zero => is_zero(field.ty, value),
    }
}

fn is_zero(ty: Type, value: &Value) -> bool {
    match ty {
        Type::Bool => *value == false,
        Type::Float64 => *value == 0.0,
        Type::Uuid => *value == Uuid::ZERO.to_string(),
        Type::String | Type::Bytes | Type::Records => *value == "",
        Type::Array(_) => value.as_array().is_some_and(Vec::is_empty),
        Type::Struct(schema) => value.as_object().is_some_and(|object| {
            let fields = schema.fields.iter();
            fields
                .filter_map(|field| Some((field, object.get(field.name)?)))
                .all(|(field, value)| is_default(field, value))
        }),
        _ => *value == 0,
    }
}
