//! Writes declarations as a descriptor.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::{
    CONSTANT_OPTIONS, ENUM, ENUM_OPTIONS, FIELD_OPTIONS, FILE_OPTIONS, GROUP, Known, MESSAGE,
    MESSAGE_OPTIONS, SERVICE_OPTIONS, TYPES, json_name_of,
};
use crate::protobuf::types::{TypeRef, Types, scope_of};
use crate::protobuf::wire::{Raw, put};
use crate::protobuf::write::escaped;
use crate::protobuf::{
    Enum, Extend, Field, FieldType, Label, Message, Protobuf, Range, Service, Setting, Value,
};

/// The schema's own file as a descriptor in base64.
pub(crate) fn encode(schema: &Protobuf, name: &str) -> String {
    let file = &schema.file;
    let encoder = Encoder { types: Types::new(schema), is_proto3: file.syntax.as_deref() == Some("proto3") };
    let scope = scope_of(file);
    let mut out = Vec::new();
    put_text(1, name, &mut out);
    if let Some(package) = &file.package {
        put_text(2, package, &mut out);
    }
    for import in &file.imports {
        put_text(3, &import.path, &mut out);
    }
    for (index, _) in file.imports.iter().enumerate().filter(|(_, import)| import.is_public) {
        put(10, Raw::Varint(index as u64), &mut out);
    }
    for message in &file.messages {
        put(4, Raw::Bytes(&encoder.message(message, &scope)), &mut out);
    }
    for enumeration in &file.enums {
        put(5, Raw::Bytes(&encode_enum(enumeration)), &mut out);
    }
    for service in &file.services {
        put(6, Raw::Bytes(&encoder.service(service, &scope)), &mut out);
    }
    for extend in &file.extends {
        encoder.extend(7, extend, &scope, &mut out);
    }
    put_options(8, &file.options, FILE_OPTIONS, &mut out);
    if encoder.is_proto3 {
        put_text(12, "proto3", &mut out);
    }
    STANDARD.encode(out)
}

struct Encoder<'a> {
    types: Types<'a>,
    is_proto3: bool,
}

impl<'a> Encoder<'a> {
    fn message(&self, message: &'a Message, scope: &str) -> Vec<u8> {
        let scope = format!("{scope}{}.", message.name);
        let mut out = Vec::new();
        put_text(1, &message.name, &mut out);
        let mut synthetic = Vec::new();
        for (field, oneof) in message.all_fields() {
            let mut index = oneof.and_then(|name| message.oneofs.iter().position(|oneof| oneof.name == name));
            let is_optional = self.is_proto3 && oneof.is_none() && field.label == Some(Label::Optional);
            if is_optional {
                index = Some(message.oneofs.len() + synthetic.len());
                synthetic.push(format!("_{}", field.name));
            }
            let mut bytes = self.field(field, &scope);
            if let Some(index) = index {
                put(9, Raw::Varint(index as u64), &mut bytes);
            }
            if is_optional {
                put(17, Raw::Varint(1), &mut bytes);
            }
            put(2, Raw::Bytes(&bytes), &mut out);
            if let FieldType::Map(key, value) = &field.ty {
                put(3, Raw::Bytes(&self.map_entry(field, key, value, &scope)), &mut out);
            }
        }
        for inner in &message.messages {
            put(3, Raw::Bytes(&self.message(inner, &scope)), &mut out);
        }
        for enumeration in &message.enums {
            put(4, Raw::Bytes(&encode_enum(enumeration)), &mut out);
        }
        put_ranges((5, 0), 1, &message.extensions, &mut out);
        for extend in &message.extends {
            self.extend(6, extend, &scope, &mut out);
        }
        put_options(7, &message.options, MESSAGE_OPTIONS, &mut out);
        for name in message.oneofs.iter().map(|oneof| &oneof.name).chain(&synthetic) {
            let mut bytes = Vec::new();
            put_text(1, name, &mut bytes);
            put(8, Raw::Bytes(&bytes), &mut out);
        }
        put_ranges((9, 10), 1, &message.reserved, &mut out);
        out
    }

    fn field(&self, field: &'a Field, scope: &str) -> Vec<u8> {
        let mut out = Vec::new();
        put_text(1, &field.name, &mut out);
        put(3, Raw::Varint(field.number as u64), &mut out);
        let is_map = matches!(field.ty, FieldType::Map(..));
        let label = match field.label {
            Some(Label::Required) => 2,
            Some(Label::Repeated) => 3,
            _ if is_map => 3,
            _ => 1,
        };
        put(4, Raw::Varint(label), &mut out);
        match &field.ty {
            FieldType::Named(name) => self.put_type(name, scope, &mut out),
            FieldType::Group(name) => {
                put(5, Raw::Varint(GROUP), &mut out);
                put_text(6, &format!(".{scope}{name}"), &mut out);
            }
            FieldType::Map(..) => {
                put(5, Raw::Varint(MESSAGE), &mut out);
                put_text(6, &format!(".{scope}{}", entry_name(field)), &mut out);
            }
        }
        let mut json_name = json_name_of(&field.name);
        let is_bytes = matches!(&field.ty, FieldType::Named(name) if name == "bytes");
        for option in &field.options {
            match (option.name.as_str(), &option.value) {
                ("default", Value::Text(text)) if is_bytes => {
                    put_text(7, &escaped(text.as_bytes()), &mut out)
                }
                ("default", Value::Bytes(bytes)) => put_text(7, &escaped(bytes), &mut out),
                ("default", Value::Text(text) | Value::Word(text)) => put_text(7, text, &mut out),
                ("json_name", Value::Text(text)) => json_name.clone_from(text),
                _ => {}
            }
        }
        put_text(10, &json_name, &mut out);
        put_options(8, &field.options, FIELD_OPTIONS, &mut out);
        out
    }

    fn put_type(&self, name: &'a str, scope: &str, out: &mut Vec<u8>) {
        match self.types.resolve(name, scope) {
            Some(TypeRef::Scalar(name)) => {
                let kind = TYPES.iter().position(|known| *known == name).unwrap_or_default() + 1;
                put(5, Raw::Varint(kind as u64), out);
            }
            Some(ty) => {
                put(5, Raw::Varint(if ty.is_enum() { ENUM } else { MESSAGE }), out);
                put_text(6, &ty.absolute(), out);
            }
            None => {}
        }
    }

    fn map_entry(&self, field: &Field, key: &'a str, value: &'a str, scope: &str) -> Vec<u8> {
        let mut out = Vec::new();
        put_text(1, &entry_name(field), &mut out);
        for (number, name, ty) in [(1, "key", key), (2, "value", value)] {
            let mut bytes = Vec::new();
            put_text(1, name, &mut bytes);
            put(3, Raw::Varint(number), &mut bytes);
            put(4, Raw::Varint(1), &mut bytes);
            self.put_type(ty, scope, &mut bytes);
            put_text(10, name, &mut bytes);
            put(2, Raw::Bytes(&bytes), &mut out);
        }
        let mut options = Vec::new();
        put(7, Raw::Varint(1), &mut options);
        put(7, Raw::Bytes(&options), &mut out);
        out
    }

    fn extend(&self, number: i32, extend: &'a Extend, scope: &str, out: &mut Vec<u8>) {
        for field in &extend.fields {
            let mut bytes = self.field(field, scope);
            let name = self.types.resolve(&extend.name, scope).map(|ty| ty.absolute());
            put_text(2, &name.unwrap_or_else(|| extend.name.clone()), &mut bytes);
            put(number, Raw::Bytes(&bytes), out);
        }
    }

    fn service(&self, service: &'a Service, scope: &str) -> Vec<u8> {
        let mut out = Vec::new();
        put_text(1, &service.name, &mut out);
        for call in &service.calls {
            let mut bytes = Vec::new();
            put_text(1, &call.name, &mut bytes);
            for (number, stream, (is_stream, name)) in [(2, 5, &call.request), (3, 6, &call.response)] {
                let full = self.types.resolve(name, scope).map(|ty| ty.absolute());
                put_text(number, &full.unwrap_or_else(|| name.clone()), &mut bytes);
                if *is_stream {
                    put(stream, Raw::Varint(1), &mut bytes);
                }
            }
            put_options(4, &call.options, SERVICE_OPTIONS, &mut bytes);
            put(2, Raw::Bytes(&bytes), &mut out);
        }
        put_options(3, &service.options, SERVICE_OPTIONS, &mut out);
        out
    }
}

fn encode_enum(enumeration: &Enum) -> Vec<u8> {
    let mut out = Vec::new();
    put_text(1, &enumeration.name, &mut out);
    for constant in &enumeration.constants {
        let mut bytes = Vec::new();
        put_text(1, &constant.name, &mut bytes);
        put(2, Raw::Varint(i64::from(constant.number) as u64), &mut bytes);
        put_options(3, &constant.options, CONSTANT_OPTIONS, &mut bytes);
        put(2, Raw::Bytes(&bytes), &mut out);
    }
    put_options(3, &enumeration.options, ENUM_OPTIONS, &mut out);
    put_ranges((4, 5), 0, &enumeration.reserved, &mut out);
    out
}

/// The name of the message that holds one entry of a map.
fn entry_name(field: &Field) -> String {
    let name = json_name_of(&field.name);
    let mut letters = name.chars();
    let first = letters.next().map(|first| first.to_ascii_uppercase());
    format!("{}{}Entry", first.unwrap_or_default(), letters.as_str())
}

fn put_text(number: i32, text: &str, out: &mut Vec<u8>) {
    put(number, Raw::Bytes(text.as_bytes()), out);
}

/// Writes reserved ranges and names to their fields. The end of a range in the descriptor is `beyond` larger than its last number.
fn put_ranges(fields: (i32, i32), beyond: i32, ranges: &[Range], out: &mut Vec<u8>) {
    for range in ranges {
        match range {
            Range::Names(names) => names.iter().for_each(|name| put_text(fields.1, name, out)),
            Range::Numbers(numbers) => {
                for (first, last) in numbers {
                    let end = if *last == i32::MAX && beyond == 1 {
                        536_870_912
                    } else {
                        last.saturating_add(beyond)
                    };
                    let mut bytes = Vec::new();
                    put(1, Raw::Varint(i64::from(*first) as u64), &mut bytes);
                    put(2, Raw::Varint(i64::from(end) as u64), &mut bytes);
                    put(fields.0, Raw::Bytes(&bytes), out);
                }
            }
        }
    }
}

fn put_options(number: i32, options: &[Setting], known: Known, out: &mut Vec<u8>) {
    let mut bytes = Vec::new();
    for option in options {
        let Some((field, ..)) = known.iter().find(|(_, name, _)| *name == option.name) else { continue };
        match &option.value {
            Value::Text(text) => put_text(*field as i32, text, &mut bytes),
            Value::Word(word) => put(*field as i32, Raw::Varint(u64::from(word == "true")), &mut bytes),
            _ => {}
        }
    }
    if !bytes.is_empty() {
        put(number, Raw::Bytes(&bytes), out);
    }
}
