//! Reads declarations from a descriptor.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::{
    CONSTANT_OPTIONS, ENUM, ENUM_OPTIONS, FIELD_OPTIONS, FILE_OPTIONS, GROUP, Known, MESSAGE,
    MESSAGE_OPTIONS, NESTING_MAX, SERVICE_OPTIONS, TYPES, json_name_of,
};
use crate::protobuf::lex::{Lexer, Token};
use crate::protobuf::wire::{Raw, take};
use crate::protobuf::{
    Call, Constant, Enum, Extend, Field, FieldType, File, Import, Label, Message, OneOf, Range, Service,
    Setting, Value,
};
use crate::schema::InvalidSchema;

/// Reads a descriptor in base64; none if the text is something else.
pub(crate) fn decode(text: &str) -> Option<Result<File, InvalidSchema>> {
    let text = text.trim();
    let is_base64 = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte));
    let bytes = STANDARD.decode(text).ok().filter(|_| is_base64)?;
    let broken = || InvalidSchema::new("the text is base64, but not a serialized FileDescriptorProto");
    Some(file(&bytes).ok_or_else(broken))
}

/// All fields of a message.
fn fields(mut bytes: &[u8]) -> Option<Vec<(u32, Raw<'_>)>> {
    let mut fields = Vec::new();
    while !bytes.is_empty() {
        fields.push(take(&mut bytes)?);
    }
    Some(fields)
}

fn file(bytes: &[u8]) -> Option<File> {
    let mut file = File::default();
    let mut public = Vec::new();
    let all = fields(bytes)?;
    let syntax = all.iter().find(|(number, _)| *number == 12).map(|(_, value)| value.text());
    let is_proto3 = syntax.as_deref() == Some("proto3");
    for (number, value) in all {
        match number {
            2 => file.package = Some(value.text()),
            3 => file.imports.push(Import { path: value.text(), is_public: false }),
            4 => file.messages.push(message(value.bytes(), is_proto3, 0)?),
            5 => file.enums.push(enumeration(value.bytes())?),
            6 => file.services.push(service(value.bytes())?),
            7 => file.extends.push(extension(value.bytes(), is_proto3)?),
            8 => file.options = options(value.bytes(), FILE_OPTIONS)?,
            10 => public.push(value.number() as usize),
            _ => {}
        }
    }
    for index in public {
        file.imports.get_mut(index)?.is_public = true;
    }
    file.syntax = syntax.or_else(|| Some("proto2".to_owned()));
    Some(file)
}

fn message(bytes: &[u8], is_proto3: bool, depth: usize) -> Option<Message> {
    let mut message = Message::default();
    let mut members = Vec::new();
    let mut entries = Vec::new();
    for (number, value) in fields(bytes).filter(|_| depth < NESTING_MAX)? {
        match number {
            1 => message.name = value.text(),
            2 => members.push(field(value.bytes(), is_proto3)?),
            3 if is_map_entry(value.bytes()) => {
                entries.push(self::message(value.bytes(), is_proto3, depth + 1)?)
            }
            3 => message.messages.push(self::message(value.bytes(), is_proto3, depth + 1)?),
            4 => message.enums.push(enumeration(value.bytes())?),
            5 => message.extensions.push(range(value.bytes(), 1)?),
            6 => message.extends.push(extension(value.bytes(), is_proto3)?),
            7 => message.options = options(value.bytes(), MESSAGE_OPTIONS)?,
            8 => {
                let name = fields(value.bytes())?.iter().find(|(number, _)| *number == 1)?.1.text();
                message.oneofs.push(OneOf { name, options: Vec::new(), fields: Vec::new() });
            }
            9 => message.reserved.push(range(value.bytes(), 1)?),
            10 => message.reserved.push(Range::Names(vec![value.text()])),
            _ => {}
        }
    }
    for (mut field, oneof) in members {
        if let FieldType::Named(name) = &field.ty
            && let Some(entry) =
                entries.iter().find(|entry| name.rsplit('.').next() == Some(entry.name.as_str()))
        {
            let ty = |index: usize| match &entry.fields.get(index)?.ty {
                FieldType::Named(name) => Some(name.clone()),
                _ => None,
            };
            (field.ty, field.label) = (FieldType::Map(ty(0)?, ty(1)?), None);
        }
        match oneof {
            Some(index) => message.oneofs.get_mut(index)?.fields.push(field),
            None => message.fields.push(field),
        }
    }
    // These empty oneofs come from optional fields of proto3.
    message.oneofs.retain(|oneof| !oneof.fields.is_empty());
    Some(message)
}

fn is_map_entry(bytes: &[u8]) -> bool {
    let all = fields(bytes).unwrap_or_default();
    let options =
        all.iter().find(|(number, _)| *number == 7).and_then(|(_, options)| fields(options.bytes()));
    options.is_some_and(|options| options.iter().any(|(number, value)| *number == 7 && value.number() == 1))
}

/// A field and the index of its oneof.
fn field(bytes: &[u8], is_proto3: bool) -> Option<(Field, Option<usize>)> {
    let mut field = Field {
        label: None,
        ty: FieldType::Named(String::new()),
        name: String::new(),
        number: 0,
        options: Vec::new(),
    };
    let (mut kind, mut type_name, mut oneof, mut is_optional) = (0, String::new(), None, false);
    let (mut default, mut json_name) = (None, None);
    for (number, value) in fields(bytes)? {
        match number {
            1 => field.name = value.text(),
            3 => field.number = value.number() as i32,
            4 => {
                field.label = match value.number() {
                    2 => Some(Label::Required),
                    3 => Some(Label::Repeated),
                    _ => Some(Label::Optional),
                }
            }
            5 => kind = value.number(),
            6 => type_name = value.text(),
            7 => default = Some(value.text()),
            8 => field.options = options(value.bytes(), FIELD_OPTIONS)?,
            9 => oneof = Some(value.number() as usize),
            10 => json_name = Some(value.text()),
            17 => is_optional = value.number() == 1,
            _ => {}
        }
    }
    let scalar = TYPES.get(usize::try_from(kind).ok()?.checked_sub(1)?)?;
    field.ty = match kind {
        GROUP => FieldType::Group(type_name.rsplit('.').next()?.to_owned()),
        MESSAGE | ENUM => FieldType::Named(type_name),
        _ => FieldType::Named((*scalar).to_owned()),
    };
    if is_optional {
        oneof = None;
    } else if field.label == Some(Label::Optional) && (is_proto3 || oneof.is_some()) {
        field.label = None;
    }
    if let Some(default) = default {
        let value = match *scalar {
            "string" => Value::Text(default),
            // Descriptors escape these bytes as `.proto` files do.
            "bytes" => match Lexer::new(&format!("\"{default}\"")).next().ok()? {
                Token::Text(bytes) => String::from_utf8(bytes)
                    .map_or_else(|error| Value::Bytes(error.into_bytes()), Value::Text),
                _ => return None,
            },
            _ => Value::Word(default),
        };
        field.options.push(Setting { name: "default".to_owned(), value });
    }
    if let Some(name) = json_name.filter(|name| *name != json_name_of(&field.name)) {
        field.options.push(Setting { name: "json_name".to_owned(), value: Value::Text(name) });
    }
    Some((field, oneof))
}

fn extension(bytes: &[u8], is_proto3: bool) -> Option<Extend> {
    let name = fields(bytes)?.iter().find(|(number, _)| *number == 2)?.1.text();
    Some(Extend { name, fields: vec![field(bytes, is_proto3)?.0] })
}

/// Reads a range. Its end in the descriptor is `beyond` larger than its last number.
fn range(bytes: &[u8], beyond: i32) -> Option<Range> {
    let numbers = fields(bytes)?;
    let number = |wanted: u32| {
        numbers.iter().find(|(number, _)| *number == wanted).map_or(0, |(_, value)| value.number() as i32)
    };
    let end = number(2).checked_sub(beyond)?;
    Some(Range::Numbers(vec![(number(1), if end >= 536_870_911 { i32::MAX } else { end })]))
}

fn enumeration(bytes: &[u8]) -> Option<Enum> {
    let mut enumeration = Enum::default();
    for (number, value) in fields(bytes)? {
        match number {
            1 => enumeration.name = value.text(),
            2 => {
                let mut constant = Constant { name: String::new(), number: 0, options: Vec::new() };
                for (number, value) in fields(value.bytes())? {
                    match number {
                        1 => constant.name = value.text(),
                        2 => constant.number = value.number() as i32,
                        3 => constant.options = options(value.bytes(), CONSTANT_OPTIONS)?,
                        _ => {}
                    }
                }
                enumeration.constants.push(constant);
            }
            3 => enumeration.options = options(value.bytes(), ENUM_OPTIONS)?,
            4 => enumeration.reserved.push(range(value.bytes(), 0)?),
            5 => enumeration.reserved.push(Range::Names(vec![value.text()])),
            _ => {}
        }
    }
    Some(enumeration)
}

fn service(bytes: &[u8]) -> Option<Service> {
    let mut service = Service { name: String::new(), options: Vec::new(), calls: Vec::new() };
    for (number, value) in fields(bytes)? {
        match number {
            1 => service.name = value.text(),
            2 => {
                let none = || (false, String::new());
                let mut call =
                    Call { name: String::new(), request: none(), response: none(), options: Vec::new() };
                for (number, value) in fields(value.bytes())? {
                    match number {
                        1 => call.name = value.text(),
                        2 => call.request.1 = value.text(),
                        3 => call.response.1 = value.text(),
                        4 => call.options = options(value.bytes(), SERVICE_OPTIONS)?,
                        5 => call.request.0 = value.number() == 1,
                        6 => call.response.0 = value.number() == 1,
                        _ => {}
                    }
                }
                service.calls.push(call);
            }
            3 => service.options = options(value.bytes(), SERVICE_OPTIONS)?,
            _ => {}
        }
    }
    Some(service)
}

fn options(bytes: &[u8], known: Known) -> Option<Vec<Setting>> {
    let mut options = Vec::new();
    for (number, value) in fields(bytes)? {
        let Some((_, name, kind)) = known.iter().find(|(known, ..)| *known == number) else { continue };
        let value = match kind {
            't' => Value::Text(value.text()),
            _ => Value::Word((value.number() == 1).to_string()),
        };
        options.push(Setting { name: (*name).to_owned(), value });
    }
    Some(options)
}
