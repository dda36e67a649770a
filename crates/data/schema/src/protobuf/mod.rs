//! Protobuf schemas: parses and compares `.proto` files, and writes them as Confluent's registry does.

mod compare;
mod descriptor;
mod known;
mod lex;
mod messages;
mod parse;
mod settings;
mod types;
mod wire;
mod write;

use crate::schema::{InvalidSchema, Referenced};

pub(crate) use compare::differences;
pub(crate) use descriptor::json_name_of;
pub use messages::{EnumType, FieldKind, MessageField, MessageType, Messages, Scalar};
pub(crate) use types::{Declaration, TypeRef, Types, is_scalar, scope_of};
pub use wire::{Raw, put, put_varint, take, take_varint};
pub(crate) use write::{Form, write};

/// A schema with its imported files.
#[derive(Debug)]
pub struct Protobuf {
    pub(crate) file: File,
    pub(crate) imported: Vec<Imported>,
}

/// An imported file.
#[derive(Debug)]
pub(crate) struct Imported {
    pub(crate) path: String,
    pub(crate) place: Option<(String, i32)>,
    pub(crate) file: File,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct File {
    /// `proto2` or `proto3`; none if the file has no `syntax`.
    pub(crate) syntax: Option<String>,
    pub(crate) edition: Option<String>,
    pub(crate) package: Option<String>,
    pub(crate) imports: Vec<Import>,
    pub(crate) options: Vec<Setting>,
    pub(crate) messages: Vec<Message>,
    pub(crate) enums: Vec<Enum>,
    pub(crate) extends: Vec<Extend>,
    pub(crate) services: Vec<Service>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Import {
    pub(crate) path: String,
    pub(crate) is_public: bool,
}

/// An option with its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Setting {
    /// The name with its parentheses.
    pub(crate) name: String,
    pub(crate) value: Value,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Value {
    Text(String),
    /// A string that is not UTF-8, such as the default of a `bytes` field.
    Bytes(Vec<u8>),
    /// A number, a boolean or a constant of an enum.
    Word(String),
    List(Vec<Self>),
    Message(Vec<(String, Self)>),
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Message {
    pub(crate) name: String,
    pub(crate) reserved: Vec<Range>,
    pub(crate) options: Vec<Setting>,
    pub(crate) fields: Vec<Field>,
    pub(crate) oneofs: Vec<OneOf>,
    pub(crate) extensions: Vec<Range>,
    pub(crate) extends: Vec<Extend>,
    pub(crate) messages: Vec<Self>,
    pub(crate) enums: Vec<Enum>,
}

/// One `reserved` or `extensions` statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Range {
    Numbers(Vec<(i32, i32)>),
    Names(Vec<String>),
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Field {
    pub(crate) label: Option<Label>,
    pub(crate) ty: FieldType,
    pub(crate) name: String,
    pub(crate) number: i32,
    pub(crate) options: Vec<Setting>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Label {
    Optional,
    Required,
    Repeated,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum FieldType {
    /// A scalar, or the name of a type as it is in the file.
    Named(String),
    Map(String, String),
    /// A group of proto2. Its message is among the nested messages.
    Group(String),
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct OneOf {
    pub(crate) name: String,
    pub(crate) options: Vec<Setting>,
    pub(crate) fields: Vec<Field>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Enum {
    pub(crate) name: String,
    pub(crate) reserved: Vec<Range>,
    pub(crate) options: Vec<Setting>,
    pub(crate) constants: Vec<Constant>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Constant {
    pub(crate) name: String,
    pub(crate) number: i32,
    pub(crate) options: Vec<Setting>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Extend {
    pub(crate) name: String,
    pub(crate) fields: Vec<Field>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Service {
    pub(crate) name: String,
    pub(crate) options: Vec<Setting>,
    pub(crate) calls: Vec<Call>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) name: String,
    pub(crate) request: (bool, String),
    pub(crate) response: (bool, String),
    pub(crate) options: Vec<Setting>,
}

impl File {
    /// Whether the file has any content. The syntax `proto2`, which is the default, does not count.
    fn is_written(&self) -> bool {
        let syntax = self.syntax.clone();
        syntax.as_deref() == Some("proto3") || *self != Self { syntax, ..Self::default() }
    }
}

impl Label {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Optional => "optional",
            Self::Required => "required",
            Self::Repeated => "repeated",
        }
    }
}

impl Message {
    /// All fields, each with the name of its oneof.
    pub(crate) fn all_fields(&self) -> impl Iterator<Item = (&Field, Option<&str>)> {
        let plain = self.fields.iter().map(|field| (field, None));
        let chosen = self
            .oneofs
            .iter()
            .flat_map(|oneof| oneof.fields.iter().map(move |field| (field, Some(oneof.name.as_str()))));
        plain.chain(chosen)
    }
}

impl Protobuf {
    pub(crate) fn top_fields(&self) -> Vec<&str> {
        let first = self.file.messages.first();
        first.into_iter().flat_map(Message::all_fields).map(|(field, _)| field.name.as_str()).collect()
    }

    /// The schema as a serialized `FileDescriptorProto` in base64, for clients that request this format.
    pub(crate) fn serialized(&self, name: &str) -> String {
        descriptor::encode(self, name)
    }
}

/// Parses a `.proto` file, or a serialized `FileDescriptorProto` in base64, which Python's clients send.
pub(crate) fn parse(text: &str, references: &[Referenced]) -> Result<Protobuf, InvalidSchema> {
    let mut imported = Vec::new();
    for reference in references {
        let within = |error: InvalidSchema| error.within(&format!("the reference '{}'", reference.name));
        let file = read(&reference.text).map_err(within)?;
        imported.push(Imported { path: reference.name.clone(), place: Some(reference.place.clone()), file });
    }
    let file = read(text)?;
    if !file.is_written() {
        return Err(InvalidSchema::new("the schema declares nothing"));
    }
    let schema = Protobuf { file, imported };
    Types::check(&schema)?;
    Ok(schema)
}

fn read(text: &str) -> Result<File, InvalidSchema> {
    match descriptor::decode(text) {
        // A descriptor may have any text as a name, but the stored text must be valid for protoc.
        Some(file) => parse::file(&write(&Protobuf { file: file?, imported: Vec::new() }, Form::Canonical))
            .map_err(|error| error.within("the serialized FileDescriptorProto")),
        None => parse::file(text),
    }
}
