//! The messages of a schema with all names resolved, for programs that read and write their values.

use std::collections::HashMap;

use super::descriptor::json_name_of;
use super::known::KNOWN;
use super::types::{Declaration, TypeRef, Types, scope_of};
use super::{Enum, Field, FieldType, File, Label, Message, Protobuf, Setting, Value};
use crate::schema::InvalidSchema;

/// The option with the parameters of a field.
const FIELD_META: &str = "confluent.field_meta";

/// A message and all types that its values may contain. They refer to each other by index.
#[derive(Debug)]
pub struct Messages {
    /// The messages. The first one is that of the values.
    pub messages: Vec<MessageType>,
    /// The enums.
    pub enums: Vec<EnumType>,
}

/// A message.
#[derive(Debug, Default)]
pub struct MessageType {
    /// Its name with the package and the messages around it.
    pub name: String,
    /// The fields without those of oneofs, in the order of the file, then those of oneofs.
    pub fields: Vec<MessageField>,
    /// The names of the oneofs.
    pub oneofs: Vec<String>,
    /// Whether its file has the syntax `proto3`.
    pub is_proto3: bool,
}

/// A field of a message.
#[derive(Debug)]
pub struct MessageField {
    /// Its name.
    pub name: String,
    /// Its number.
    pub number: i32,
    /// The type of its values.
    pub kind: FieldKind,
    /// The oneof that it belongs to.
    pub oneof: Option<usize>,
    /// Whether it holds a list, or the entries of a map.
    pub is_repeated: bool,
    /// Whether its numbers are written as one sequence of bytes.
    pub is_packed: bool,
    /// Whether it has the word `optional`.
    pub is_optional: bool,
    /// Whether it has the word `required`, or the presence `LEGACY_REQUIRED` of an edition.
    pub is_required: bool,
    /// Whether a value that is the type's default differs from none.
    pub has_presence: bool,
    /// The default that a schema of proto2 gives it.
    pub default: Option<String>,
    /// The `params` of Confluent's option `confluent.field_meta`.
    pub parameters: Vec<(String, String)>,
}

/// The type of a field's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldKind {
    /// A number, a boolean, text or bytes.
    Scalar(Scalar),
    /// An enum, by its index.
    Enum(usize),
    /// A message, by its index. An entry of a map is a message with the fields `key` and `value`.
    Message(usize),
}

/// The scalar types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are those of the language")]
pub enum Scalar {
    Double,
    Float,
    Int32,
    Int64,
    Uint32,
    Uint64,
    Sint32,
    Sint64,
    Fixed32,
    Fixed64,
    Sfixed32,
    Sfixed64,
    Bool,
    String,
    Bytes,
}

/// An enum.
#[derive(Debug)]
pub struct EnumType {
    /// Its name with the package and the messages around it.
    pub name: String,
    /// Names with their numbers.
    pub constants: Vec<(String, i32)>,
}

const SCALARS: [(&str, Scalar); 15] = [
    ("double", Scalar::Double),
    ("float", Scalar::Float),
    ("int32", Scalar::Int32),
    ("int64", Scalar::Int64),
    ("uint32", Scalar::Uint32),
    ("uint64", Scalar::Uint64),
    ("sint32", Scalar::Sint32),
    ("sint64", Scalar::Sint64),
    ("fixed32", Scalar::Fixed32),
    ("fixed64", Scalar::Fixed64),
    ("sfixed32", Scalar::Sfixed32),
    ("sfixed64", Scalar::Sfixed64),
    ("bool", Scalar::Bool),
    ("string", Scalar::String),
    ("bytes", Scalar::Bytes),
];

impl Scalar {
    /// Its name in schemas.
    pub fn name(self) -> &'static str {
        SCALARS.iter().find(|(_, scalar)| *scalar == self).map_or("", |(name, _)| name)
    }

    fn of(name: &str) -> Option<Self> {
        SCALARS.iter().find(|(known, _)| *known == name).map(|(_, scalar)| *scalar)
    }
}

impl Protobuf {
    /// The message at this place: its position among the messages of each level, the outermost first.
    ///
    /// # Errors
    ///
    /// The schema has no such message, or a type is unknown.
    pub fn messages(&self, positions: &[u32]) -> Result<Messages, InvalidSchema> {
        let (scope, message) = self.at(positions)?;
        let types = Types::new(self);
        let known = Types::new(&KNOWN);
        let mut resolver = Resolver {
            known: &known,
            found: Messages { messages: Vec::new(), enums: Vec::new() },
            places: HashMap::new(),
            waiting: Vec::new(),
        };
        resolver.message(
            format!("{scope}{}", message.name),
            message,
            Origin { schema: self, types: &types, file: None },
        );
        while let Some((place, message, origin)) = resolver.waiting.pop() {
            resolver.fill(place, message, origin)?;
        }
        Ok(resolver.found)
    }

    /// The name of the message at this place, with its package.
    ///
    /// # Errors
    ///
    /// The schema has no such message.
    pub fn message_name(&self, positions: &[u32]) -> Result<String, InvalidSchema> {
        let (scope, message) = self.at(positions)?;
        Ok(format!("{scope}{}", message.name))
    }

    /// The place of the message with this name, which has the package.
    pub fn position(&self, name: &str) -> Option<Vec<u32>> {
        let name = name.strip_prefix(&*scope_of(&self.file))?;
        let mut messages = &self.file.messages;
        let mut positions = Vec::new();
        for part in name.split('.') {
            let position = messages.iter().position(|message| message.name == part)?;
            positions.push(position as u32);
            messages = &messages[position].messages;
        }
        Some(positions)
    }

    /// The message at a place, and the scope in which it stands.
    pub(crate) fn at(&self, positions: &[u32]) -> Result<(String, &Message), InvalidSchema> {
        let mut scope = scope_of(&self.file);
        let mut messages = &self.file.messages;
        let mut found: Option<&Message> = None;
        for position in positions {
            let message = messages.get(*position as usize);
            let message = message
                .ok_or_else(|| InvalidSchema::new(format!("the schema has no message number {position}")))?;
            if let Some(outer) = found.replace(message) {
                scope = format!("{scope}{}.", outer.name);
            }
            messages = &message.messages;
        }
        let message = found.ok_or_else(|| InvalidSchema::new("the schema declares no message"))?;
        Ok((scope, message))
    }
}

/// Where a message is declared.
#[derive(Clone, Copy)]
struct Origin<'a> {
    schema: &'a Protobuf,
    /// The types that it may use.
    types: &'a Types<'a>,
    /// The index of the imported file; none for the schema's own.
    file: Option<usize>,
}

impl<'a> Origin<'a> {
    fn file(&self) -> &'a File {
        self.file.map_or(&self.schema.file, |index| &self.schema.imported[index].file)
    }
}

struct Resolver<'a> {
    /// The types that need no reference.
    known: &'a Types<'a>,
    found: Messages,
    /// Messages and enums that were found already, by their names.
    places: HashMap<String, FieldKind>,
    /// Messages without their fields as yet.
    waiting: Vec<(usize, &'a Message, Origin<'a>)>,
}

impl<'a> Resolver<'a> {
    fn message(&mut self, name: String, message: &'a Message, origin: Origin<'a>) -> FieldKind {
        let place = self.found.messages.len();
        self.places.insert(name.clone(), FieldKind::Message(place));
        self.found.messages.push(MessageType { name, ..MessageType::default() });
        self.waiting.push((place, message, origin));
        FieldKind::Message(place)
    }

    fn enumeration(&mut self, name: String, enumeration: &Enum) -> FieldKind {
        let kind = FieldKind::Enum(self.found.enums.len());
        let constants = enumeration.constants.iter().map(|constant| (constant.name.clone(), constant.number));
        self.places.insert(name.clone(), kind);
        self.found.enums.push(EnumType { name, constants: constants.collect() });
        kind
    }

    fn fill(&mut self, place: usize, message: &'a Message, origin: Origin<'a>) -> Result<(), InvalidSchema> {
        let scope = format!("{}.", self.found.messages[place].name);
        let mut fields = Vec::new();
        for field in &message.fields {
            fields.push(self.field(field, None, &scope, origin)?);
        }
        for (number, oneof) in message.oneofs.iter().enumerate() {
            for field in &oneof.fields {
                fields.push(self.field(field, Some(number), &scope, origin)?);
            }
        }
        let filled = &mut self.found.messages[place];
        filled.is_proto3 = origin.file().syntax.as_deref() == Some("proto3");
        filled.fields = fields;
        filled.oneofs = message.oneofs.iter().map(|oneof| oneof.name.clone()).collect();
        Ok(())
    }

    fn field(
        &mut self,
        field: &'a Field,
        oneof: Option<usize>,
        scope: &str,
        origin: Origin<'a>,
    ) -> Result<MessageField, InvalidSchema> {
        let kind = match &field.ty {
            FieldType::Named(name) => self.kind(name, scope, origin)?,
            FieldType::Map(key, value) => self.entry(&field.name, [key, value], scope, origin)?,
            FieldType::Group(name) => {
                return Err(InvalidSchema::new(format!("the group '{name}' of proto2 is not supported")));
            }
        };
        let is_repeated = field.label == Some(Label::Repeated) || matches!(field.ty, FieldType::Map(..));
        let is_number = match kind {
            FieldKind::Scalar(scalar) => !matches!(scalar, Scalar::String | Scalar::Bytes),
            FieldKind::Enum(_) => true,
            FieldKind::Message(_) => false,
        };
        let option = |name: &str| {
            let found = field.options.iter().find(|option| option.name == name);
            found.map(|option| match &option.value {
                Value::Text(text) | Value::Word(text) => text.clone(),
                _ => String::new(),
            })
        };
        let file = origin.file();
        let is_proto3 = file.syntax.as_deref() == Some("proto3");
        let is_packed = is_proto3 || file.edition.is_some();
        let is_packed = option("packed").map_or(is_packed, |value| value == "true");
        let is_message = matches!(kind, FieldKind::Message(_));
        Ok(MessageField {
            name: field.name.clone(),
            number: field.number,
            kind,
            oneof,
            is_repeated,
            is_packed: is_repeated && is_number && is_packed,
            is_optional: field.label == Some(Label::Optional),
            is_required: field.label == Some(Label::Required)
                || option("features.field_presence").is_some_and(|value| value == "LEGACY_REQUIRED"),
            has_presence: !is_repeated
                && (!is_proto3 || is_message || oneof.is_some() || field.label == Some(Label::Optional)),
            default: option("default"),
            parameters: parameters(&field.options),
        })
    }

    fn kind(&mut self, name: &'a str, scope: &str, origin: Origin<'a>) -> Result<FieldKind, InvalidSchema> {
        let unknown = || InvalidSchema::new(format!("the type '{name}' is unknown"));
        // Within the known packages each name would count as that of a known type.
        let known = origin.types.declared(name, scope).filter(|_| std::ptr::eq(origin.schema, &*KNOWN));
        let known = known.map(|(full, _)| TypeRef::Known(full.to_owned()));
        let found = known.or_else(|| origin.types.resolve(name, scope));
        let (name, declared, origin) = match found.ok_or_else(unknown)? {
            TypeRef::Scalar(name) => return Scalar::of(name).map(FieldKind::Scalar).ok_or_else(unknown),
            TypeRef::Declared(name, declared) => (name, declared, origin),
            TypeRef::Known(name) => {
                let declared = self.known.of(&name).ok_or_else(unknown)?;
                (name, declared, Origin { schema: &KNOWN, types: self.known, file: None })
            }
        };
        if let Some(kind) = self.places.get(&name) {
            return Ok(*kind);
        }
        let origin = Origin { file: declared.file, ..origin };
        Ok(match declared.ty {
            Declaration::Message(message) => self.message(name, message, origin),
            Declaration::Enum(enumeration) => self.enumeration(name, enumeration),
        })
    }

    /// The message of a map's entries, as protoc would declare it.
    fn entry(
        &mut self,
        field: &str,
        [key, value]: [&'a str; 2],
        scope: &str,
        origin: Origin<'a>,
    ) -> Result<FieldKind, InvalidSchema> {
        let part = |name: &str, number: i32, kind: FieldKind| MessageField {
            name: name.to_owned(),
            number,
            kind,
            oneof: None,
            is_repeated: false,
            is_packed: false,
            is_optional: false,
            is_required: false,
            has_presence: matches!(kind, FieldKind::Message(_)),
            default: None,
            parameters: Vec::new(),
        };
        let fields = vec![
            part("key", 1, self.kind(key, scope, origin)?),
            part("value", 2, self.kind(value, scope, origin)?),
        ];
        let name = format!("{scope}{}Entry", json_name_of(&format!("_{field}")));
        self.found.messages.push(MessageType { name, fields, ..MessageType::default() });
        Ok(FieldKind::Message(self.found.messages.len() - 1))
    }
}

/// The entries of `params`, which may also be set one by one.
fn parameters(options: &[Setting]) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for option in options {
        let Some((FIELD_META, Value::Message(fields))) = option.of_extension() else { continue };
        for (_, value) in fields.into_iter().filter(|(name, _)| name == "params") {
            let entries = if let Value::List(entries) = value { entries } else { vec![value] };
            for entry in entries {
                let Value::Message(parts) = entry else { continue };
                let part = |name: &str| {
                    let part = parts.iter().find(|(known, _)| known == name);
                    part.and_then(
                        |(_, value)| if let Value::Text(text) = value { Some(text.clone()) } else { None },
                    )
                };
                found.extend(part("key").zip(part("value")));
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::{Schema, SchemaType};

    fn protobuf(text: &str) -> Protobuf {
        match Schema::parse(SchemaType::Protobuf, text, &[]) {
            Ok(Schema::Protobuf(schema)) => schema,
            other => panic!("this should be a schema: {other:?}"),
        }
    }

    #[test]
    fn names_are_resolved_through_maps_and_known_types() {
        let schema = protobuf(
            "syntax = \"proto3\"; package a; import \"google/type/money.proto\";
             message Order { map<string, Item> line_items = 3; google.type.Money price = 1; repeated Item.Kind k = 4;
               message Item { Kind kind = 1; enum Kind { NEW = 0; } } }",
        );
        let found = schema.messages(&[0]).unwrap();
        let names: Vec<&str> = found.messages.iter().map(|message| message.name.as_str()).collect();
        assert_eq!(names, ["a.Order", "a.Order.Item", "a.Order.LineItemsEntry", "google.type.Money"]);
        assert_eq!(found.messages[3].fields[1].kind, FieldKind::Scalar(Scalar::Int64));
        assert_eq!(found.enums[0].constants, [("NEW".to_owned(), 0)]);
        assert!(found.messages[0].fields[2].is_packed);
        assert_eq!(schema.message_name(&[0, 0]).unwrap(), "a.Order.Item");
        assert_eq!(schema.position("a.Order.Item"), Some(vec![0, 0]));
        assert_eq!((schema.position("a.Item"), schema.position("Order")), (None, None));
        assert!(schema.messages(&[1]).is_err());
    }

    #[test]
    fn all_known_types_resolve() {
        let types = Types::new(&KNOWN);
        for imported in &KNOWN.imported {
            let scope = scope_of(&imported.file);
            for message in &imported.file.messages {
                let name = format!("{scope}{}", message.name);
                assert!(types.declared(&name, "").is_some(), "{name}");
                let user = format!("syntax = \"proto3\"; message A {{ {name} x = 1; }}");
                assert!(protobuf(&user).messages(&[0]).is_ok(), "{name}");
            }
        }
        assert_eq!(KNOWN.imported.len(), 3);
    }

    #[test]
    fn parameters_of_fields_in_both_forms() {
        let schema = protobuf(
            "syntax = \"proto3\"; message A {
               int32 a = 1 [(confluent.field_meta) = { params: [ { key: \"x\", value: \"1\" }, { value: \"2\", key: \"y\" } ] }];
               int32 b = 2 [(confluent.field_meta).params = { key: \"z\", value: \"3\" }]; }",
        );
        let found = schema.messages(&[0]).unwrap();
        let of = |field: usize| found.messages[0].fields[field].parameters.clone();
        assert_eq!(of(0), [("x".to_owned(), "1".to_owned()), ("y".to_owned(), "2".to_owned())]);
        assert_eq!(of(1), [("z".to_owned(), "3".to_owned())]);
    }
}
