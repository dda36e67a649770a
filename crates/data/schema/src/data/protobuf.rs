//! Converts data between Protobuf's binary encoding and its JSON mapping, by a schema that is only known at run time.

use std::cell::OnceCell;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};

use super::{Data, Form, InvalidData, Result, entries_of, float, integer, nested, put_avro_long, well_known};
use crate::json::Json;
use crate::protobuf::{
    Declaration, Field, FieldType, Label, Message, Protobuf, Raw, TypeRef, Types, Value, is_scalar,
    json_name_of, put, scope_of, take, take_varint,
};

/// Writes the index of a message, then its value.
pub(super) fn encode(schema: &Protobuf, message: Option<&str>, json: &Json, form: Form) -> Result<Vec<u8>> {
    let place = place_of(schema, message)?;
    let (scope, message) = schema.at(&place).map_err(|error| InvalidData::new(error.to_string()))?;
    let mut out = Vec::new();
    // The index of the first message is written as an empty one.
    let index = if place == [0] { &[] } else { &place[..] };
    put_avro_long(index.len() as i64, &mut out);
    index.iter().for_each(|position| put_avro_long(i64::from(*position), &mut out));
    Codec::new(schema, form).write_message(message, &scope, json, 0, &mut out)?;
    Ok(out)
}

/// The place of the message with this name, with or without its package, or else of the first one.
fn place_of(schema: &Protobuf, message: Option<&str>) -> Result<Vec<u32>> {
    let Some(name) = message else {
        let first = schema.file.messages.first().map(|_| vec![0]);
        return first.ok_or_else(|| InvalidData::new("the schema declares no message"));
    };
    let full = || format!("{}{name}", scope_of(&schema.file));
    let place = schema.position(name).or_else(|| schema.position(&full()));
    place.ok_or_else(|| InvalidData::new(format!("the schema has no message {name}")))
}

/// Reads the index of the message, then its value.
pub(super) fn decode<'a>(schema: &'a Protobuf, mut bytes: &'a [u8], form: Form) -> Result<Data<'a>> {
    let (scope, message) = indexed(schema, &mut bytes)?;
    Codec::new(schema, form).read_message(message, &scope, bytes, 0)
}

/// See [`Schema::decode_exactly`](crate::Schema::decode_exactly).
pub(super) fn decode_exactly<'a>(schema: &'a Protobuf, mut bytes: &'a [u8]) -> Result<Data<'a>> {
    let (scope, message) = indexed(schema, &mut bytes)?;
    Codec { is_exact: true, ..Codec::new(schema, Form::Plain) }.read_message(message, &scope, bytes, 0)
}

/// Reads a value without an index.
pub(super) fn decode_bare<'a>(
    schema: &'a Protobuf,
    message: Option<&str>,
    bytes: &'a [u8],
    form: Form,
) -> Result<Data<'a>> {
    let place = place_of(schema, message)?;
    let (scope, message) = schema.at(&place).map_err(|error| InvalidData::new(error.to_string()))?;
    Codec::new(schema, form).read_message(message, &scope, bytes, 0)
}

/// Finds a message by its index, which has a position for each level of nesting.
fn indexed<'a>(schema: &'a Protobuf, bytes: &mut &[u8]) -> Result<(String, &'a Message)> {
    let mut number = || {
        let value = take_varint(bytes).ok_or_else(InvalidData::cut_off)?;
        Ok::<_, InvalidData>((value >> 1) as i64 ^ -((value & 1) as i64))
    };
    let count = number()?;
    let mut messages = &schema.file.messages;
    let mut scope = scope_of(&schema.file);
    let mut found = None;
    for _ in 0..count.max(1) {
        let position = if count == 0 { 0 } else { number()? };
        let message = usize::try_from(position).ok().and_then(|position| messages.get(position));
        let message = message
            .ok_or_else(|| InvalidData::new(format!("the schema has no message number {position}")))?;
        if let Some(outer) = found.replace(message) {
            scope = format!("{scope}{}.", outer.name);
        }
        messages = &message.messages;
    }
    found.map(|message| (scope, message)).ok_or_else(|| InvalidData::new("the schema declares no message"))
}

struct Codec<'a> {
    schema: &'a Protobuf,
    /// The declared types, which many records do not need.
    types: OnceCell<Types<'a>>,
    form: Form,
    is_exact: bool,
}

impl<'a> Codec<'a> {
    const fn new(schema: &'a Protobuf, form: Form) -> Self {
        Self { schema, types: OnceCell::new(), form, is_exact: false }
    }

    /// Resolves the name of a type within a scope.
    fn resolve(&self, name: &'a str, scope: &str) -> Option<TypeRef<'a>> {
        if is_scalar(name) {
            return Some(TypeRef::Scalar(name));
        }
        self.types.get_or_init(|| Types::new(self.schema)).resolve(name, scope)
    }

    fn write_message(
        &self,
        message: &'a Message,
        scope: &str,
        json: &Json,
        depth: usize,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let depth = nested(depth)?;
        let scope = format!("{scope}{}.", message.name);
        let entries = json.as_object().ok_or_else(|| InvalidData::expected("an object", json))?;
        for (key, value) in entries {
            let mut fields = message.all_fields().map(|(field, _)| field);
            let field = fields.find(|field| self.fits(field, key));
            let field = field
                .ok_or_else(|| InvalidData::new(format!("'{key}' is not a field of '{}'", message.name)))?;
            if *value != Json::Null {
                self.write_field(field, &scope, value, depth, out).map_err(|error| error.at(key))?;
            }
        }
        Ok(())
    }

    /// Whether a key in JSON means this field.
    fn fits(&self, field: &Field, key: &str) -> bool {
        field.name == *key
            || json_name(field) == *key
            || self.form == Form::Plain && field.name.eq_ignore_ascii_case(key)
    }

    fn write_field(
        &self,
        field: &'a Field,
        scope: &str,
        json: &Json,
        depth: usize,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let ty = match &field.ty {
            FieldType::Map(key_type, value_type) => {
                let entries = json.as_object().ok_or_else(|| InvalidData::expected("an object", json))?;
                for (key, value) in entries {
                    let mut entry = Vec::new();
                    let key_json = if key_type == "bool" {
                        Json::Bool(key == "true")
                    } else {
                        Json::String(key.clone())
                    };
                    self.write_value(1, key_type, scope, &key_json, depth, &mut entry)?;
                    if *value != Json::Null {
                        self.write_value(2, value_type, scope, value, depth, &mut entry)
                            .map_err(|error| error.at(key))?;
                    }
                    put(field.number, Raw::Bytes(&entry), out);
                }
                return Ok(());
            }
            FieldType::Group(_) => return Err(InvalidData::new("proto2 groups are not supported")),
            FieldType::Named(ty) => ty,
        };
        if field.label != Some(Label::Repeated) {
            return self.write_value(field.number, ty, scope, json, depth, out);
        }
        let entries = if self.form == Form::Plain { entries_of(json) } else { None };
        let json = entries.as_ref().unwrap_or(json);
        let values = json.as_array().ok_or_else(|| InvalidData::expected("a list", json))?;
        for (index, value) in values.iter().enumerate() {
            self.write_value(field.number, ty, scope, value, depth, out).map_err(|error| error.at(index))?;
        }
        Ok(())
    }

    fn write_value(
        &self,
        number: i32,
        ty: &'a str,
        scope: &str,
        json: &Json,
        depth: usize,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let resolved =
            self.resolve(ty, scope).ok_or_else(|| InvalidData::new(format!("the type '{ty}' is unknown")))?;
        let name = match resolved {
            TypeRef::Scalar(name) => name,
            TypeRef::Known(name) => {
                let bytes = well_known::encode(&name, json, self.form)?;
                put(number, Raw::Bytes(&bytes), out);
                return Ok(());
            }
            TypeRef::Declared(full, declared) => {
                match declared.ty {
                    Declaration::Message(message) => {
                        let mut bytes = Vec::new();
                        self.write_message(message, outer(&full), json, depth, &mut bytes)?;
                        put(number, Raw::Bytes(&bytes), out);
                    }
                    Declaration::Enum(constants) => {
                        let by_name = json.as_str().and_then(|name| {
                            constants.constants.iter().find(|constant| constant.name == name)
                        });
                        let value = by_name.map_or_else(
                            || integer(json, "a constant of the enum"),
                            |constant| Ok(constant.number),
                        )?;
                        put(number, Raw::Varint(i64::from(value) as u64), out);
                    }
                }
                return Ok(());
            }
        };
        let whole = "an integer in the type's range";
        let zigzag = |value: i64| (value << 1 ^ value >> 63) as u64;
        let bytes;
        let value = match name {
            "bool" => match json {
                Json::Bool(value) => Raw::Varint(u64::from(*value)),
                other => return Err(InvalidData::expected("true or false", other)),
            },
            "int32" => Raw::Varint(i64::from(integer::<i32>(json, whole)?) as u64),
            "int64" => Raw::Varint(integer::<i64>(json, whole)? as u64),
            "uint32" => Raw::Varint(integer::<u32>(json, whole)?.into()),
            "uint64" => Raw::Varint(integer(json, whole)?),
            "sint32" => Raw::Varint(zigzag(integer::<i32>(json, whole)?.into())),
            "sint64" => Raw::Varint(zigzag(integer(json, whole)?)),
            "fixed32" => Raw::Fixed32(integer(json, whole)?),
            "sfixed32" => Raw::Fixed32(integer::<i32>(json, whole)? as u32),
            "fixed64" => Raw::Fixed64(integer(json, whole)?),
            "sfixed64" => Raw::Fixed64(integer::<i64>(json, whole)? as u64),
            "float" => Raw::Fixed32((float(json)? as f32).to_bits()),
            "double" => Raw::Fixed64(float(json)?.to_bits()),
            _ => {
                let text = json.as_str().ok_or_else(|| InvalidData::expected("a string", json))?;
                bytes = if name == "string" { text.as_bytes().to_vec() } else { from_base64(text)? };
                Raw::Bytes(&bytes)
            }
        };
        put(number, value, out);
        Ok(())
    }

    fn read_message(
        &self,
        message: &'a Message,
        scope: &str,
        mut bytes: &'a [u8],
        depth: usize,
    ) -> Result<Data<'a>> {
        let depth = nested(depth)?;
        let scope = format!("{scope}{}.", message.name);
        let fields: Vec<_> = message.all_fields().collect();
        let mut values = vec![None; fields.len()];
        while !bytes.is_empty() {
            let (number, raw) = take(&mut bytes).ok_or_else(InvalidData::cut_off)?;
            let Some(index) = fields.iter().position(|(field, _)| field.number as u32 == number) else {
                continue;
            };
            let field = fields[index].0;
            self.read_field(field, &scope, raw, depth, &mut values[index])
                .map_err(|error| error.at(&field.name))?;
        }
        let mut entries = Vec::with_capacity(fields.len());
        for ((field, oneof), value) in fields.into_iter().zip(values) {
            let default = || {
                self.default(field, &scope)
                    .filter(|_| oneof.is_none() && field.label != Some(Label::Optional))
            };
            if let Some(value) = value.or_else(default) {
                let name = if self.form == Form::Plain {
                    field.name.as_str().into()
                } else {
                    json_name(field).into()
                };
                entries.push((name, value));
            }
        }
        Ok(Data::Object(entries))
    }

    /// Reads a field, or adds to the value of one that is repeated.
    fn read_field(
        &self,
        field: &'a Field,
        scope: &str,
        raw: Raw<'a>,
        depth: usize,
        known: &mut Option<Data<'a>>,
    ) -> Result<()> {
        match &field.ty {
            FieldType::Group(_) => Err(InvalidData::new("proto2 groups are not supported")),
            FieldType::Map(key_type, value_type) => {
                let (mut key, mut value) = (Data::Text("".into()), Data::Null);
                let mut entry = raw.bytes();
                while !entry.is_empty() {
                    match take(&mut entry).ok_or_else(InvalidData::cut_off)? {
                        (1, raw) => key = self.read_value(key_type, scope, raw, depth)?,
                        (2, raw) => value = self.read_value(value_type, scope, raw, depth)?,
                        _ => {}
                    }
                }
                let key = match key {
                    Data::Text(text) => text,
                    Data::Long(number) => number.to_string().into(),
                    other => other.to_string().into(),
                };
                if let Data::Object(entries) = known.get_or_insert_with(|| Data::Object(Vec::new())) {
                    entries.push((key, value));
                }
                Ok(())
            }
            FieldType::Named(ty) if field.label != Some(Label::Repeated) => {
                *known = Some(self.read_value(ty, scope, raw, depth)?);
                Ok(())
            }
            FieldType::Named(ty) => {
                let read = self.read_repeated(ty, scope, raw, depth)?;
                if let Data::List(list) = known.get_or_insert_with(|| Data::List(Vec::new())) {
                    list.extend(read);
                }
                Ok(())
            }
        }
    }

    /// Reads one value, or all numbers of a packed field.
    fn read_repeated(&self, ty: &'a str, scope: &str, raw: Raw<'a>, depth: usize) -> Result<Vec<Data<'a>>> {
        let is_packed = matches!(raw, Raw::Bytes(_))
            && !matches!(ty, "string" | "bytes")
            && self.resolve(ty, scope).is_some_and(|ty| matches!(ty, TypeRef::Scalar(_)) || ty.is_enum());
        if !is_packed {
            return Ok(vec![self.read_value(ty, scope, raw, depth)?]);
        }
        let (mut packed, mut values) = (raw.bytes(), Vec::new());
        while !packed.is_empty() {
            let raw = match ty {
                "fixed32" | "sfixed32" | "float" => {
                    let (value, rest) = packed.split_first_chunk().ok_or_else(InvalidData::cut_off)?;
                    packed = rest;
                    Raw::Fixed32(u32::from_le_bytes(*value))
                }
                "fixed64" | "sfixed64" | "double" => {
                    let (value, rest) = packed.split_first_chunk().ok_or_else(InvalidData::cut_off)?;
                    packed = rest;
                    Raw::Fixed64(u64::from_le_bytes(*value))
                }
                _ => Raw::Varint(take_varint(&mut packed).ok_or_else(InvalidData::cut_off)?),
            };
            values.push(self.read_value(ty, scope, raw, depth)?);
        }
        Ok(values)
    }

    fn read_value(&self, ty: &'a str, scope: &str, raw: Raw<'a>, depth: usize) -> Result<Data<'a>> {
        let resolved =
            self.resolve(ty, scope).ok_or_else(|| InvalidData::new(format!("the type '{ty}' is unknown")))?;
        let name = match resolved {
            TypeRef::Scalar(name) => name,
            TypeRef::Known(name) => {
                return well_known::decode(&name, raw, self.form, self.is_exact).map(Data::from);
            }
            TypeRef::Declared(full, declared) => {
                return match declared.ty {
                    Declaration::Message(message) => {
                        self.read_message(message, outer(&full), raw.bytes(), depth)
                    }
                    Declaration::Enum(constants) => {
                        let number = raw.number() as i32;
                        let constant = constants.constants.iter().find(|constant| constant.number == number);
                        Ok(constant.map_or_else(
                            || Data::Integer(number.into()),
                            |constant| Data::Text(constant.name.as_str().into()),
                        ))
                    }
                };
            }
        };
        let number = raw.number();
        let signed = (number >> 1) as i64 ^ -((number & 1) as i64);
        Ok(match name {
            "bool" => Data::Bool(number != 0),
            "int32" | "sfixed32" => Data::Integer((number as i32).into()),
            "uint32" | "fixed32" => Data::Integer((number as u32).into()),
            "sint32" => Data::Integer((signed as i32).into()),
            "int64" | "sfixed64" if self.is_exact => Data::Integer(number as i64),
            "sint64" if self.is_exact => Data::Integer(signed),
            // Numbers of 64 bits are strings in JSON.
            "int64" | "sfixed64" => Data::Long(number as i64),
            "uint64" | "fixed64" => Data::Text(number.to_string().into()),
            "sint64" => Data::Long(signed),
            "float" => {
                let value = f32::from_bits(number as u32);
                // Converted to a double, it would get more digits.
                if value.is_finite() {
                    Data::Number(format!("{value:?}"))
                } else {
                    Data::Double(value.into())
                }
            }
            "double" => Data::Double(f64::from_bits(number)),
            "string" => Data::Text(String::from_utf8_lossy(raw.bytes())),
            _ => Data::Bytes(raw.bytes()),
        })
    }

    /// The value of a missing field in JSON; none for messages.
    fn default(&self, field: &'a Field, scope: &str) -> Option<Data<'a>> {
        let ty = match &field.ty {
            FieldType::Map(..) => return Some(Data::Object(Vec::new())),
            _ if field.label == Some(Label::Repeated) => return Some(Data::List(Vec::new())),
            FieldType::Named(ty) => ty,
            FieldType::Group(_) => return None,
        };
        let resolved = self.resolve(ty, scope)?;
        // Missing messages are left out: a message that contains itself would never end.
        if !matches!(resolved, TypeRef::Scalar(_)) && !resolved.is_enum() {
            return None;
        }
        let empty = if matches!(ty.as_str(), "string" | "bytes") { Raw::Bytes(&[]) } else { Raw::Varint(0) };
        self.read_value(ty, scope, empty, 0).ok()
    }
}

/// The scope of a type with this full name.
fn outer(full: &str) -> &str {
    full.rfind('.').map_or("", |dot| &full[..=dot])
}

fn json_name(field: &Field) -> String {
    let named = field.options.iter().find(|option| option.name == "json_name");
    match named.map(|option| &option.value) {
        Some(Value::Text(name)) => name.clone(),
        _ => json_name_of(&field.name),
    }
}

fn from_base64(text: &str) -> Result<Vec<u8>> {
    let decoded = STANDARD.decode(text).or_else(|_| URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')));
    decoded.map_err(|error| InvalidData::new(format!("the bytes are not base64: {error}")))
}
