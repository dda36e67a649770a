//! Writes Connect's values as Protobuf.

use std::sync::Arc;

use ottla_connect_data::logical::{TimeUnit, scale};
use ottla_connect_data::{DataError, Decimal, Kind, Schema, Struct, Value, java_class};
use ottla_java::date::calendar_date;
use ottla_schema::protobuf::{FieldKind, MessageField, Messages, Protobuf, Raw, Scalar, put, put_varint};

use super::super::warnings::TopicWarnings;
use super::names::{is_union, wrapped};
use super::options::ProtobufOptions;

type Result<T> = std::result::Result<T, DataError>;

const DAY_MS: i32 = 86_400_000;

/// The seconds of the years 1 to 9999, the only ones that a `Timestamp` may have.
const SECONDS: std::ops::RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;

/// How values of one schema are written.
#[derive(Debug)]
pub(crate) struct Writer {
    /// The place of the message, which stands before the value.
    prefix: Vec<u8>,
    root: Type,
    messages: Vec<Message>,
    keeps_nulls: bool,
    warnings: TopicWarnings,
}

#[derive(Debug)]
struct Message {
    schema: Arc<Schema>,
    /// Not so for what Debezium itself puts into an event, such as `source`.
    has_users_data: bool,
    /// In the order of their numbers, as Java writes them.
    fields: Vec<Field>,
}

#[derive(Debug)]
struct Field {
    number: i32,
    /// The index of the value in the struct.
    place: usize,
    /// The index in the struct of a oneof.
    member: Option<usize>,
    ty: Type,
    has_presence: bool,
    is_packed: bool,
}

#[derive(Debug, Clone)]
enum Type {
    Scalar(Scalar),
    /// A message with the value as its only field.
    Wrapper(Scalar),
    Enum(Arc<Vec<(String, i32)>>),
    Message(usize),
    /// A list whose elements have this type.
    List(Box<Type>),
    /// The entries' keys and values, and whether zeros are written.
    Map(Box<[(Type, bool); 2]>),
    /// A decimal with this scale.
    Decimal(i32),
    Date,
    Time,
    Timestamp,
}

impl Writer {
    /// Prepares writing to the message at a place.
    ///
    /// # Errors
    ///
    /// A type of the message does not suit the schema.
    pub(super) fn new(
        options: ProtobufOptions,
        protobuf: &Protobuf,
        positions: &[u32],
        schema: &Arc<Schema>,
        warnings: TopicWarnings,
    ) -> Result<Self> {
        let target = protobuf.messages(positions).map_err(|error| DataError::new(error.to_string()))?;
        let mut planner = Planner {
            options,
            target: &target,
            warnings: &warnings,
            known: Vec::new(),
            messages: Vec::new(),
        };
        let root = planner.ty(FieldKind::Message(0), schema)?;
        let prefix = ottla_client::schema_registry::message_index(positions);
        let messages = planner.messages;
        Ok(Self { prefix, root, messages, keeps_nulls: options.keeps_nulls, warnings })
    }

    /// Appends a value, which is not null.
    ///
    /// # Errors
    ///
    /// The value does not suit its schema.
    pub(super) fn write(&self, value: &Value, out: &mut Vec<u8>) -> Result<()> {
        out.extend_from_slice(&self.prefix);
        self.content(&self.root, value, out)
    }

    /// The content of a message, without its length.
    fn content(&self, ty: &Type, value: &Value, out: &mut Vec<u8>) -> Result<()> {
        let mut put_numbers = |numbers: &[i64]| {
            for (number, value) in (1..).zip(numbers).filter(|(_, value)| **value != 0) {
                put(number, Raw::Varint(*value as u64), out);
            }
        };
        match (ty, value) {
            (Type::Wrapper(scalar), _) => return self.scalar(1, *scalar, value, false, out),
            (Type::Message(place), Value::Struct(row)) => {
                return self.message(&self.messages[*place], row, out);
            }
            (Type::Decimal(scale), Value::Bytes(bytes)) => {
                let number = Decimal::from_unscaled(bytes, *scale)?;
                put(1, Raw::Bytes(&number.unscaled()), out);
                put(2, Raw::Varint(number.digits().len() as u64), out);
                if *scale != 0 {
                    put(3, Raw::Varint(i64::from(*scale) as u64), out);
                }
            }
            (Type::Date, Value::Int32(days)) => {
                let (year, month, day) = calendar_date((*days).into());
                if year < 1 {
                    return Err(DataError::new("google.type.Date does not support dates before the year 1"));
                }
                put_numbers(&[year, month, day]);
            }
            (Type::Time, Value::Int32(time)) => {
                if !(0..=DAY_MS).contains(time) {
                    return Err(DataError::new(
                        "Time values must use number of millis greater than 0 and less than 86400000",
                    ));
                }
                let time = i64::from(*time);
                let hours = time / 3_600_000;
                put_numbers(&[hours, time / 60_000 % 60, time / 1000 % 60, time % 1000 * 1_000_000]);
            }
            (Type::Timestamp, Value::Int64(time)) => {
                let seconds = time.div_euclid(1000);
                if !SECONDS.contains(&seconds) {
                    return Err(DataError::new(
                        "google.protobuf.Timestamp supports only the years 1 to 9999",
                    ));
                }
                put_numbers(&[seconds, time.rem_euclid(1000) * 1_000_000]);
            }
            _ => return Err(unsuited(ty, value)),
        }
        Ok(())
    }

    fn message(&self, message: &Message, row: &Struct, out: &mut Vec<u8>) -> Result<()> {
        let is_same =
            Arc::ptr_eq(&message.schema, row.schema()) || message.schema.kind() == row.schema().kind();
        if !is_same {
            return Err(DataError::new("Mismatching struct schema"));
        }
        let fields = message.schema.fields();
        for field in &message.fields {
            let (mut schema, mut value) = (&fields[field.place].schema, &row.values()[field.place]);
            if let Some(member) = field.member {
                let Value::Struct(union) = value else { continue };
                // The first member with a value counts.
                if union.values().iter().position(|value| !value.is_null()) != Some(member) {
                    continue;
                }
                (schema, value) = (&schema.fields()[member].schema, &union.values()[member]);
            }
            let default = schema.default_value().filter(|_| value.is_null() && !self.keeps_nulls);
            let value = default.unwrap_or(value);
            if message.has_users_data {
                self.check_null(&fields[field.place].name, field, value);
            }
            self.field(field, value, out)
                .map_err(|error| DataError::new(format!("{}: {error}", fields[field.place].name)))?;
        }
        Ok(())
    }

    /// Warns of a null that will be read as something else.
    fn check_null(&self, name: &str, field: &Field, value: &Value) {
        let is_lost = match (&field.ty, value) {
            (Type::List(_) | Type::Map(_), Value::Null) => true,
            (Type::Map(types), Value::Map(entries)) => {
                !types[1].1 && entries.iter().any(|(_, value)| value.is_null())
            }
            (Type::Scalar(_) | Type::Enum(_), Value::Null) if !field.has_presence => {
                return self.warnings.add("null-zero", |prefix| {
                    format!("null in {name} becomes 0, false or empty text in Protobuf; set {prefix}.optional.for.nullables=true")
                });
            }
            _ => false,
        };
        if is_lost {
            self.warnings.add("null-list", |_| {
                format!("null in {name} becomes empty or 0, since Protobuf's lists and maps cannot contain null; use Avro or JSON to preserve nulls")
            });
        }
    }

    fn field(&self, field: &Field, value: &Value, out: &mut Vec<u8>) -> Result<()> {
        match (&field.ty, value) {
            (_, Value::Null) => Ok(()),
            (Type::List(_), Value::Array(values)) if values.iter().any(Value::is_null) => Err(
                DataError::new("a list in Protobuf cannot contain null; use Avro or JSON to preserve nulls"),
            ),
            (Type::List(element), Value::Array(values)) if field.is_packed => {
                let start = out.len();
                for value in values {
                    self.number(element, value, out)?;
                }
                if out.len() > start {
                    enclose(field.number, start, out);
                }
                Ok(())
            }
            (Type::List(element), Value::Array(values)) => {
                values.iter().try_for_each(|value| self.value(field.number, element, value, true, out))
            }
            (Type::Map(types), Value::Map(entries)) => {
                for (key, value) in entries {
                    let start = out.len();
                    for (number, (ty, has_presence), value) in [(1, &types[0], key), (2, &types[1], value)] {
                        if !value.is_null() {
                            self.value(number, ty, value, *has_presence, out)?;
                        }
                    }
                    enclose(field.number, start, out);
                }
                Ok(())
            }
            (ty, _) => self.value(field.number, ty, value, field.has_presence, out),
        }
    }

    /// Appends a field with one value; a zero only if it differs from no value.
    fn value(
        &self,
        number: i32,
        ty: &Type,
        value: &Value,
        has_presence: bool,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        match ty {
            Type::Scalar(scalar) => self.scalar(number, *scalar, value, has_presence, out),
            Type::Enum(constants) => {
                let constant = constant_of(constants, value).ok_or_else(|| unsuited(ty, value))?;
                if constant != 0 || has_presence {
                    put(number, Raw::Varint(i64::from(constant) as u64), out);
                }
                Ok(())
            }
            _ => {
                let start = out.len();
                self.content(ty, value, out)?;
                enclose(number, start, out);
                Ok(())
            }
        }
    }

    fn scalar(
        &self,
        number: i32,
        scalar: Scalar,
        value: &Value,
        has_presence: bool,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let raw = match (scalar, value) {
            (Scalar::String, Value::String(text)) => Raw::Bytes(text.as_bytes()),
            (Scalar::Bytes, Value::Bytes(bytes)) => Raw::Bytes(bytes),
            _ => raw_number(scalar, value).ok_or_else(|| unsuited(&Type::Scalar(scalar), value))?,
        };
        let is_zero = match raw {
            Raw::Bytes(bytes) => bytes.is_empty(),
            other => other.number() == 0,
        };
        if has_presence || !is_zero {
            put(number, raw, out);
        }
        Ok(())
    }

    /// Appends a number of a packed list.
    fn number(&self, ty: &Type, value: &Value, out: &mut Vec<u8>) -> Result<()> {
        let raw = match ty {
            Type::Scalar(scalar) => raw_number(*scalar, value),
            Type::Enum(constants) => {
                constant_of(constants, value).map(|constant| Raw::Varint(i64::from(constant) as u64))
            }
            _ => None,
        };
        match raw.ok_or_else(|| unsuited(ty, value))? {
            Raw::Varint(number) => put_varint(number, out),
            Raw::Fixed32(number) => out.extend_from_slice(&number.to_le_bytes()),
            Raw::Fixed64(number) => out.extend_from_slice(&number.to_le_bytes()),
            Raw::Bytes(_) => {}
        }
        Ok(())
    }
}

fn raw_number(scalar: Scalar, value: &Value) -> Option<Raw<'static>> {
    let whole = value.as_i64();
    let zigzag = |number: i64| (number << 1 ^ number >> 63) as u64;
    Some(match (scalar, value) {
        (Scalar::Bool, Value::Boolean(value)) => Raw::Varint((*value).into()),
        (Scalar::Float, Value::Float32(number)) => Raw::Fixed32(number.to_bits()),
        (Scalar::Double, Value::Float32(number)) => Raw::Fixed64(f64::from(*number).to_bits()),
        (Scalar::Double, Value::Float64(number)) => Raw::Fixed64(number.to_bits()),
        (Scalar::Int64, _) => Raw::Varint(whole? as u64),
        (Scalar::Uint64, _) => Raw::Varint(whole?.try_into().ok()?),
        (Scalar::Int32, _) => Raw::Varint(i64::from(i32::try_from(whole?).ok()?) as u64),
        (Scalar::Uint32, _) => Raw::Varint(u32::try_from(whole?).ok()?.into()),
        (Scalar::Sint32, _) => Raw::Varint(zigzag(i32::try_from(whole?).ok()?.into())),
        (Scalar::Sint64, _) => Raw::Varint(zigzag(whole?)),
        (Scalar::Fixed32, _) => Raw::Fixed32(u32::try_from(whole?).ok()?),
        (Scalar::Sfixed32, _) => Raw::Fixed32(i32::try_from(whole?).ok()? as u32),
        (Scalar::Fixed64, _) => Raw::Fixed64(whole?.try_into().ok()?),
        (Scalar::Sfixed64, _) => Raw::Fixed64(whole? as u64),
        _ => return None,
    })
}

fn constant_of(constants: &[(String, i32)], value: &Value) -> Option<i32> {
    match value {
        Value::String(text) => constants.iter().find(|(name, _)| **name == **text).map(|(_, number)| *number),
        _ => i32::try_from(value.as_i64()?).ok(),
    }
}

/// Puts a field's number and length before its content.
fn enclose(number: i32, start: usize, out: &mut Vec<u8>) {
    let end = out.len();
    put_varint((number as u64) << 3 | 2, out);
    put_varint((end - start) as u64, out);
    let head = out.len() - end;
    out[start..].rotate_right(head);
}

fn unsuited(ty: &Type, value: &Value) -> DataError {
    let expected = match ty {
        Type::Scalar(scalar) | Type::Wrapper(scalar) => scalar.name(),
        Type::Enum(_) => "enum",
        Type::Message(_) => "message",
        Type::List(_) => "repeated field",
        Type::Map(_) => "map",
        Type::Decimal(_) => "confluent.type.Decimal",
        Type::Date => "google.type.Date",
        Type::Time => "google.type.TimeOfDay",
        Type::Timestamp => "google.protobuf.Timestamp",
    };
    if let (Type::Scalar(_), Some(number)) = (ty, value.as_i64()) {
        return DataError::new(format!("the number {number} is not valid for the Protobuf type {expected}"));
    }
    DataError::new(format!("Invalid type for Protobuf's {expected}: {}", java_class(value)))
}

/// Finds the message's field for each field of a schema, once for all its values.
struct Planner<'a> {
    options: ProtobufOptions,
    target: &'a Messages,
    warnings: &'a TopicWarnings,
    /// What was planned already, by schema and message.
    known: Vec<(Arc<Schema>, usize, usize)>,
    messages: Vec<Message>,
}

impl Planner<'_> {
    fn ty(&mut self, kind: FieldKind, schema: &Arc<Schema>) -> Result<Type> {
        let place = match kind {
            FieldKind::Scalar(scalar) => return Ok(Type::Scalar(scalar)),
            FieldKind::Enum(place) => {
                return Ok(Type::Enum(Arc::new(self.target.enums[place].constants.clone())));
            }
            FieldKind::Message(place) => place,
        };
        let name = &*self.target.messages[place].name;
        let counts = |unit| TimeUnit::of(schema).is_none_or(|own| own == unit);
        Ok(match (name, schema.kind()) {
            ("confluent.type.Decimal", Kind::Bytes) => Type::Decimal(scale(schema)?),
            ("google.type.Date", Kind::Int32) if counts(TimeUnit::Days) => Type::Date,
            ("google.type.TimeOfDay", Kind::Int32) if counts(TimeUnit::Milliseconds) => Type::Time,
            ("google.protobuf.Timestamp", Kind::Int64) if counts(TimeUnit::Milliseconds) => Type::Timestamp,
            (_, Kind::Struct(_)) => Type::Message(self.message(place, schema)?),
            (name, kind) => {
                let own = schema.name().unwrap_or_else(|| kind.name());
                let unsuited =
                    || DataError::new(format!("a value of type {own} does not match the message {name}"));
                Type::Wrapper(wrapped(name).ok_or_else(unsuited)?)
            }
        })
    }

    fn message(&mut self, target: usize, schema: &Arc<Schema>) -> Result<usize> {
        let is_known =
            |known: &&(Arc<Schema>, usize, usize)| Arc::ptr_eq(&known.0, schema) && known.1 == target;
        if let Some((_, _, place)) = self.known.iter().find(is_known) {
            return Ok(*place);
        }
        let mut fields = Vec::with_capacity(schema.fields().len());
        for (place, field) in schema.fields().iter().enumerate() {
            if is_union(&field.schema) {
                for (member, field) in field.schema.fields().iter().enumerate() {
                    fields.extend(self.field(target, &field.name, &field.schema, place, Some(member))?);
                }
            } else {
                fields.extend(self.field(target, &field.name, &field.schema, place, None)?);
            }
        }
        fields.sort_by_key(|field| field.number);
        let place = self.messages.len();
        let has_users_data = !schema.name().is_some_and(|name| name.starts_with("io.debezium."));
        self.messages.push(Message { schema: Arc::clone(schema), has_users_data, fields });
        self.known.push((Arc::clone(schema), target, place));
        Ok(place)
    }

    /// The field for a name; none if the message has no such field.
    fn field(
        &mut self,
        target: usize,
        name: &str,
        schema: &Arc<Schema>,
        place: usize,
        member: Option<usize>,
    ) -> Result<Option<Field>> {
        let name = self.options.name(name);
        let messages = self.target;
        let is_wanted = |field: &&MessageField| *field.name == *name;
        let Some(found) = messages.messages[target].fields.iter().find(is_wanted) else {
            self.warnings.add_left_out(&name);
            return Ok(None);
        };
        let at = |error: DataError| DataError::new(format!("{name}: {error}"));
        let ty = match (schema.kind(), found.kind) {
            (Kind::Array(element), kind) if found.is_repeated => {
                Type::List(Box::new(self.ty(kind, element).map_err(at)?))
            }
            (Kind::Map(key, value), FieldKind::Message(entry)) if found.is_repeated => {
                let [first, second] = &*messages.messages[entry].fields else {
                    return Err(at(DataError::new("the message is not a map entry")));
                };
                let key = (self.ty(first.kind, key).map_err(at)?, first.has_presence);
                Type::Map(Box::new([key, (self.ty(second.kind, value).map_err(at)?, second.has_presence)]))
            }
            (_, kind) if !found.is_repeated => self.ty(kind, schema).map_err(at)?,
            (kind, _) => {
                return Err(at(DataError::new(format!(
                    "a value of type {} cannot be written as a list",
                    kind.name()
                ))));
            }
        };
        let (number, has_presence, is_packed) = (found.number, found.has_presence, found.is_packed);
        Ok(Some(Field { number, place, member, ty, has_presence, is_packed }))
    }
}
