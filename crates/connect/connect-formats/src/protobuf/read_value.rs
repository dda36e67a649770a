//! Reads Connect's values from Protobuf.

use std::sync::Arc;

use ottla_connect_data::{
    ByteString, Bytes, DataError, Decimal, Field, Kind, Schema, Struct, Value, sort_as_hash_map,
    with_distinct_keys,
};
use ottla_java::date::{calendar_date, calendar_day};
use ottla_schema::protobuf::{Raw, Scalar, take, take_varint};

use super::super::integer;
use super::read_schema::Reader;

type Result<T> = std::result::Result<T, DataError>;

/// How the values of a message are read.
#[derive(Debug, Default)]
pub(super) struct Layout {
    /// In the order of their numbers.
    pub(super) fields: Vec<LayoutField>,
    /// The struct's values if no field is there.
    empty: Vec<Value>,
}

#[derive(Debug)]
pub(super) struct LayoutField {
    pub(super) number: u32,
    pub(super) place: Place,
    pub(super) ty: Type,
    pub(super) is_repeated: bool,
    pub(super) is_map: bool,
    /// The value of a missing field.
    pub(super) default: Value,
}

/// Where a field's value is.
#[derive(Debug, Clone, Copy)]
pub(super) enum Place {
    /// In the struct, at this index.
    Field(usize),
    /// In the struct of a oneof: the indexes of both.
    Member(usize, usize),
}

#[derive(Debug, Clone)]
pub(super) enum Type {
    Scalar(Scalar),
    /// A message with the value as its only field.
    Wrapper(Scalar),
    /// Its name, and its constants by number.
    Enum(ByteString, Vec<(i32, ByteString)>),
    /// By its index.
    Message(usize),
    /// A decimal with this scale.
    Decimal(i32),
    Date,
    Time,
    Timestamp,
}

impl Layout {
    /// Sorts the fields, and prepares the values of a message without any.
    pub(super) fn finish(&mut self, fields: &[Field]) {
        self.empty = vec![Value::Null; fields.len()];
        for field in &self.fields {
            if let Place::Field(place) = field.place {
                self.empty[place] = match (field.is_map, field.is_repeated) {
                    (true, _) => Value::Map(Vec::new()),
                    (_, true) => Value::Array(Vec::new()),
                    _ => field.default.clone(),
                };
            }
        }
        self.fields.sort_by_key(|field| field.number);
    }

    /// The field with a number. Writers keep the order of numbers, so it is mostly the next one.
    fn field(&self, number: u32, next: &mut usize) -> Option<&LayoutField> {
        let is_next = self.fields.get(*next).is_some_and(|field| field.number == number);
        if !is_next {
            *next = self.fields.binary_search_by_key(&number, |field| field.number).ok()?;
        }
        let found = &self.fields[*next];
        *next += usize::from(!found.is_repeated);
        Some(found)
    }
}

impl Reader {
    /// Reads the value of a record.
    ///
    /// # Errors
    ///
    /// The bytes were not written with this schema.
    pub(super) fn read(&self, source: &Bytes) -> Result<Value> {
        match self.wrapped {
            Some(scalar) => self.content(&Type::Wrapper(scalar), &self.schema, source, source),
            None => self.message(0, &self.schema, None, source, source),
        }
    }

    /// The struct of a message. `source` are the bytes of the record, which texts and bytes share. A field may have its message
    /// in several parts: `earlier` has the values of those before.
    fn message(
        &self,
        place: usize,
        schema: &Arc<Schema>,
        earlier: Option<Vec<Value>>,
        source: &Bytes,
        mut bytes: &[u8],
    ) -> Result<Value> {
        let layout = &self.layouts[place];
        let mut values = earlier.unwrap_or_else(|| layout.empty.clone());
        let mut next = 0;
        while !bytes.is_empty() {
            let (number, raw) = take(&mut bytes).ok_or_else(cut_off)?;
            let Some(field) = layout.field(number, &mut next) else { continue };
            let fields = schema.fields();
            let read = match field.place {
                Place::Field(place) => {
                    self.field(field, &fields[place].schema, source, raw, &mut values[place])
                        .map_err(|error| at(&fields[place], &error))?;
                    continue;
                }
                Place::Member(union, member) => {
                    let members = fields[union].schema.fields();
                    let mut value = Value::Null;
                    let read = self.field(field, &members[member].schema, source, raw, &mut value);
                    read.map_err(|error| at(&members[member], &error))?;
                    let mut values = vec![Value::Null; members.len()];
                    values[member] = value;
                    (union, Struct::new(Arc::clone(&fields[union].schema), values))
                }
            };
            values[read.0] = read.1.into();
        }
        if self.fills_structs {
            for field in &layout.fields {
                if let Place::Field(place) = field.place
                    && values[place].is_null()
                {
                    values[place] = self.missing(&field.ty, &schema.fields()[place].schema)?;
                }
            }
        }
        for field in layout.fields.iter().filter(|field| field.is_map) {
            if let Place::Field(place) = field.place
                && let Value::Map(entries) = &mut values[place]
            {
                let mut distinct = with_distinct_keys(std::mem::take(entries));
                sort_as_hash_map(&mut distinct);
                *entries = distinct;
            }
        }
        Ok(Struct::new(Arc::clone(schema), values).into())
    }

    /// Reads a field, or adds to the value of one that is repeated.
    fn field(
        &self,
        field: &LayoutField,
        schema: &Arc<Schema>,
        source: &Bytes,
        raw: Raw<'_>,
        value: &mut Value,
    ) -> Result<()> {
        match (schema.kind(), &mut *value) {
            (Kind::Map(key, element), Value::Map(entries)) => {
                let Type::Message(place) = field.ty else { return Ok(()) };
                let layout = &self.layouts[place];
                let mut entry = [layout.empty[0].clone(), layout.empty[1].clone()];
                let mut bytes = raw.bytes();
                while !bytes.is_empty() {
                    let (number, raw) = take(&mut bytes).ok_or_else(cut_off)?;
                    let Some(field) = layout.field(number, &mut 0) else { continue };
                    let Place::Field(place) = field.place else { continue };
                    self.field(field, [key, element][place], source, raw, &mut entry[place])?;
                }
                for (value, (field, schema)) in entry.iter_mut().zip(layout.fields.iter().zip([key, element]))
                {
                    if value.is_null() {
                        *value = self.missing(&field.ty, schema)?;
                    }
                }
                entries.push(entry.into());
            }
            (Kind::Array(element), Value::Array(values)) => match (&field.ty, raw) {
                (Type::Scalar(scalar), Raw::Bytes(packed))
                    if !matches!(scalar, Scalar::String | Scalar::Bytes) =>
                {
                    read_packed(*scalar, packed, |raw| {
                        values.push(self.value(&field.ty, element, source, raw)?);
                        Ok(())
                    })?;
                }
                (Type::Enum(..), Raw::Bytes(packed)) => read_packed(Scalar::Int32, packed, |raw| {
                    values.push(self.value(&field.ty, element, source, raw)?);
                    Ok(())
                })?,
                _ => values.push(self.value(&field.ty, element, source, raw)?),
            },
            _ => {
                *value = match (&field.ty, std::mem::take(value), raw) {
                    (Type::Message(place), Value::Struct(earlier), Raw::Bytes(bytes)) => {
                        self.message(*place, schema, Some(earlier.into_values()), source, bytes)?
                    }
                    _ => self.value(&field.ty, schema, source, raw)?,
                };
            }
        }
        Ok(())
    }

    fn value(&self, ty: &Type, schema: &Arc<Schema>, source: &Bytes, raw: Raw<'_>) -> Result<Value> {
        match (ty, raw) {
            (Type::Scalar(scalar), _) => scalar_of(*scalar, raw, schema.kind(), source),
            (Type::Enum(name, constants), Raw::Varint(number)) => {
                let number = number as i32;
                if *schema.kind() == Kind::Int32 {
                    return Ok(number.into());
                }
                let constant = constants.iter().find(|(known, _)| *known == number);
                let unknown = || format!("UNKNOWN_ENUM_VALUE_{name}_{number}").into();
                Ok(constant.map_or_else(unknown, |(_, name)| name.clone()).into())
            }
            (Type::Enum(..), _) => Err(unsuited()),
            (_, Raw::Bytes(bytes)) => self.content(ty, schema, source, bytes),
            _ => Err(unsuited()),
        }
    }

    /// The value of a message.
    fn content(&self, ty: &Type, schema: &Arc<Schema>, source: &Bytes, mut bytes: &[u8]) -> Result<Value> {
        if let Type::Message(place) = ty {
            return self.message(*place, schema, None, source, bytes);
        }
        let mut parts = [Raw::Varint(0); 4];
        let mut is_there = false;
        while !bytes.is_empty() {
            let (number, raw) = take(&mut bytes).ok_or_else(cut_off)?;
            if let Some(part) = parts.get_mut(number as usize - 1) {
                *part = raw;
                is_there |= number == 1;
            }
        }
        let number = |part: usize| parts[part].number() as i64;
        Ok(match ty {
            Type::Wrapper(scalar) if is_there => scalar_of(*scalar, parts[0], schema.kind(), source)?,
            Type::Wrapper(scalar) => scalar_value(*scalar, None, schema.kind()).unwrap_or_default(),
            Type::Decimal(scale) => {
                let found = number(2) as i32;
                let decimal = Decimal::from_unscaled(parts[0].bytes(), found)?;
                if found == *scale {
                    return Ok(decimal.unscaled().into());
                }
                let scaled = decimal.with_scale(*scale).ok_or_else(|| {
                    DataError::new(format!(
                        "the decimal's scale is {found}, but the schema's scale is {scale}"
                    ))
                })?;
                scaled.unscaled().into()
            }
            Type::Date => {
                let (year, month, day) = (number(0), number(1), number(2));
                let is_possible = (1..=9999).contains(&year) && (1..=12).contains(&month);
                let days = if is_possible { calendar_day(year, month, day) } else { 0 };
                if !is_possible || calendar_date(days) != (year, month, day) {
                    return Err(DataError::new(format!("{year}-{month:02}-{day:02} is not a date")));
                }
                (days as i32).into()
            }
            Type::Time => {
                let (hours, minutes, seconds, nanos) = (number(0), number(1), number(2), number(3));
                let is_end_of_day = (hours, minutes, seconds, nanos) == (24, 0, 0, 0);
                let is_time = (is_end_of_day || (0..24).contains(&hours))
                    && (0..60).contains(&minutes)
                    && (0..60).contains(&seconds)
                    && (0..1_000_000_000).contains(&nanos);
                if !is_time {
                    return Err(DataError::new(format!(
                        "{hours}:{minutes:02}:{seconds:02} is not a time of day"
                    )));
                }
                self.check_nanos(nanos);
                ((((hours * 60 + minutes) * 60 + seconds) * 1000 + nanos / 1_000_000) as i32).into()
            }
            Type::Timestamp => {
                self.check_nanos(number(1));
                let time =
                    number(0).checked_mul(1000).and_then(|time| time.checked_add(number(1) / 1_000_000));
                time.ok_or_else(|| DataError::new("the timestamp is out of range"))?.into()
            }
            Type::Scalar(_) | Type::Enum(..) | Type::Message(_) => return Err(unsuited()),
        })
    }

    fn check_nanos(&self, nanos: i64) {
        if nanos % 1_000_000 != 0 {
            self.warnings.add("finer-time", |_| {
                "Protobuf Timestamp and TimeOfDay values are truncated to milliseconds, the precision that Connect supports; write more \
                 precise times as int64 or as text"
                    .to_owned()
            });
        }
    }

    /// The value of a missing message: one without fields. There is no such date or decimal.
    fn missing(&self, ty: &Type, schema: &Arc<Schema>) -> Result<Value> {
        match ty {
            Type::Message(_) | Type::Wrapper(_) | Type::Time | Type::Timestamp => {
                self.content(ty, schema, &Bytes::new(), &[])
            }
            Type::Scalar(_) | Type::Enum(..) | Type::Date | Type::Decimal(_) => Ok(Value::Null),
        }
    }
}

/// Reads the numbers of a packed list.
fn read_packed(scalar: Scalar, mut packed: &[u8], mut add: impl FnMut(Raw<'_>) -> Result<()>) -> Result<()> {
    while !packed.is_empty() {
        add(match scalar {
            Scalar::Fixed32 | Scalar::Sfixed32 | Scalar::Float => {
                let (number, rest) = packed.split_first_chunk().ok_or_else(cut_off)?;
                packed = rest;
                Raw::Fixed32(u32::from_le_bytes(*number))
            }
            Scalar::Fixed64 | Scalar::Sfixed64 | Scalar::Double => {
                let (number, rest) = packed.split_first_chunk().ok_or_else(cut_off)?;
                packed = rest;
                Raw::Fixed64(u64::from_le_bytes(*number))
            }
            _ => Raw::Varint(take_varint(&mut packed).ok_or_else(cut_off)?),
        })?;
    }
    Ok(())
}

fn scalar_of(scalar: Scalar, raw: Raw<'_>, kind: &Kind, source: &Bytes) -> Result<Value> {
    let bits = raw.number();
    let signed = (bits >> 1) as i64 ^ -((bits & 1) as i64);
    let whole = match (scalar, raw) {
        (Scalar::String, Raw::Bytes(text)) => {
            let text = ByteString::try_from(source.slice_ref(text));
            return text.map(Value::String).map_err(|_| DataError::new("a string is not valid UTF-8"));
        }
        (Scalar::Bytes, Raw::Bytes(bytes)) => return Ok(source.slice_ref(bytes).into()),
        (Scalar::Double, Raw::Fixed64(bits)) => return Ok(f64::from_bits(bits).into()),
        (Scalar::Float, Raw::Fixed32(bits)) => return Ok(f32::from_bits(bits).into()),
        (Scalar::Bool, Raw::Varint(bits)) => return Ok((bits != 0).into()),
        (Scalar::Int32, Raw::Varint(_)) | (Scalar::Sfixed32, Raw::Fixed32(_)) => i64::from(bits as i32),
        (Scalar::Uint32, Raw::Varint(_)) | (Scalar::Fixed32, Raw::Fixed32(_)) => i64::from(bits as u32),
        (Scalar::Int64, Raw::Varint(_)) | (Scalar::Sfixed64, Raw::Fixed64(_)) => bits as i64,
        (Scalar::Uint64, Raw::Varint(_)) | (Scalar::Fixed64, Raw::Fixed64(_)) => {
            if *kind == Kind::String {
                return Ok(bits.to_string().into());
            }
            bits.try_into().map_err(|_| {
                DataError::new(format!(
                    "the number {bits} does not fit into int64; set ottla.long.numbers=text to read such fields as text"
                ))
            })?
        }
        (Scalar::Sint32, Raw::Varint(_)) => i64::from(signed as i32),
        (Scalar::Sint64, Raw::Varint(_)) => signed,
        _ => return Err(unsuited()),
    };
    integer(whole, kind)
}

/// The value of a missing scalar: its default, or zero.
pub(super) fn scalar_value(scalar: Scalar, default: Option<&str>, kind: &Kind) -> Option<Value> {
    let whole = || default.map_or(Some(0), |text| text.parse::<i64>().ok());
    let float = || default.map_or(Some(0.0), |text| text.parse::<f64>().ok());
    Some(match (scalar, kind) {
        (Scalar::String, _) => default.unwrap_or_default().into(),
        (Scalar::Bytes, _) => default.unwrap_or_default().as_bytes().to_vec().into(),
        (Scalar::Bool, _) => (default == Some("true")).into(),
        (Scalar::Double, _) => float()?.into(),
        (Scalar::Float, _) => (float()? as f32).into(),
        (_, Kind::String) => default.unwrap_or("0").into(),
        (_, Kind::Int8) => (whole()? as i8).into(),
        (_, Kind::Int16) => (whole()? as i16).into(),
        (_, Kind::Int32) => (whole()? as i32).into(),
        _ => whole()?.into(),
    })
}

fn at(field: &Field, error: &DataError) -> DataError {
    DataError::new(format!("{}: {error}", field.name))
}

fn cut_off() -> DataError {
    DataError::new("the Protobuf data ends unexpectedly; check that it was written with this schema")
}

fn unsuited() -> DataError {
    DataError::new("the Protobuf data does not match the schema")
}
