//! Walks Protobuf's binary encoding without building values.

use std::collections::HashMap;

use ottla_schema::AvroReader;
use ottla_schema::protobuf::{FieldKind, MessageField, Messages, Protobuf, Scalar, take_varint};

use crate::violation::Violation;
use crate::{UnusableSchema, is_utf8};

/// The limit of Google's libraries.
const NESTING_MAX: usize = 100;

/// The `required` fields of one message.
const REQUIRED_MAX: usize = 512;

const VARINT: u32 = 0;
const FIXED64: u32 = 1;
const SIZED: u32 = 2;
const GROUP_START: u32 = 3;
const GROUP_END: u32 = 4;
const FIXED32: u32 = 5;

#[derive(Debug)]
pub(crate) struct Checker {
    messages: Vec<Message>,
    /// The messages that an index can name. The first place is the file itself.
    places: Vec<Place>,
}

#[derive(Debug, Default)]
struct Place {
    message: usize,
    nested: Vec<usize>,
}

#[derive(Debug, Default)]
struct Message {
    name: String,
    /// Sorted by number.
    fields: Vec<Field>,
    required: usize,
}

#[derive(Debug)]
struct Field {
    number: u32,
    wire_type: u32,
    content: Content,
    is_repeated: bool,
    /// Its position among the message's required fields.
    required: Option<usize>,
    name: String,
    type_name: &'static str,
}

#[derive(Debug)]
enum Content {
    Any,
    Text,
    Message(usize),
    /// The numbers of a required enum. Readers set another number aside, and then miss the field.
    OneOf(Vec<i32>),
}

impl Checker {
    pub(crate) fn new(schema: &Protobuf) -> Result<Self, UnusableSchema> {
        let mut checker = Self { messages: Vec::new(), places: vec![Place::default()] };
        let mut ids = HashMap::new();
        let mut waiting = vec![(0, Vec::new())];
        while let Some((outer, path)) = waiting.pop() {
            for position in 0.. {
                let path = [&path[..], &[position]].concat();
                let Ok(name) = schema.message_name(&path) else { break };
                if !ids.contains_key(&name) {
                    checker.add(&schema.messages(&path)?, &mut ids)?;
                }
                let place = checker.places.len();
                checker.places.push(Place { message: ids[&name], nested: Vec::new() });
                checker.places[outer].nested.push(place);
                waiting.push((place, path));
            }
        }
        if checker.messages.is_empty() {
            return Err(UnusableSchema("the schema declares no message".to_owned()));
        }
        Ok(checker)
    }

    /// Adds the messages that are new.
    fn add(&mut self, found: &Messages, ids: &mut HashMap<String, usize>) -> Result<(), UnusableSchema> {
        let mut new = Vec::new();
        for message in &found.messages {
            if !ids.contains_key(&message.name) {
                ids.insert(message.name.clone(), ids.len());
                new.push(message);
            }
        }
        for message in new {
            let mut fields = Vec::new();
            let mut required = 0;
            for field in &message.fields {
                fields.push(Field::new(field, field.is_required.then_some(required), found, ids));
                required += usize::from(field.is_required);
            }
            let name = message.name.clone();
            if required > REQUIRED_MAX {
                return Err(UnusableSchema(format!("'{name}' has more than {REQUIRED_MAX} required fields")));
            }
            fields.sort_by_key(|field| field.number);
            self.messages.push(Message { name, fields, required });
        }
        Ok(())
    }

    pub(crate) fn check<'a>(&self, mut index: &'a [u8], mut payload: &'a [u8]) -> Result<(), Violation> {
        let message = self.indexed(if index.is_empty() { &mut payload } else { &mut index });
        let message = message
            .ok_or_else(|| Violation::new("the message index does not match any message in the schema"))?;
        self.message(message, payload, 0)
    }

    pub(crate) fn message_name(&self, mut indexed: &[u8]) -> Option<&str> {
        self.indexed(&mut indexed).map(|message| message.name.as_str())
    }

    /// Follows the index: a count, then a position for each level, all as Avro writes numbers. The count 0 means the first message.
    fn indexed(&self, bytes: &mut &[u8]) -> Option<&Message> {
        let mut number = || {
            let mut reader = AvroReader::new(bytes);
            take_varint(bytes)?;
            usize::try_from(reader.long().ok()?).ok()
        };
        let count = number()?;
        let mut place = &self.places[0];
        for _ in 0..count.max(1) {
            let position = if count == 0 { 0 } else { number()? };
            place = &self.places[*place.nested.get(position)?];
        }
        Some(&self.messages[place.message])
    }

    fn message(&self, message: &Message, whole: &[u8], depth: usize) -> Result<(), Violation> {
        if depth > NESTING_MAX {
            return Err(Violation::too_deep(NESTING_MAX));
        }
        let mut seen = [0_u64; REQUIRED_MAX / 64];
        let mut bytes = whole;
        while !bytes.is_empty() {
            let start = whole.len() - bytes.len();
            let (number, wire_type) = tag(&mut bytes)?;
            let Some(field) = message.field(number) else {
                skip(number, wire_type, &mut bytes, depth)
                    .map_err(|violation| violation.in_field(&format!("#{number}")))?;
                continue;
            };
            self.value(field, wire_type, &mut bytes, depth)
                .map_err(|violation| field.locate(violation, &whole[..start]))?;
            if let Some(bit) = field.required {
                seen[bit / 64] |= 1 << (bit % 64);
            }
        }
        if message.required > 0 {
            let is_missing = |bit: usize| seen[bit / 64] >> (bit % 64) & 1 == 0;
            if let Some(field) = message.fields.iter().find(|field| field.required.is_some_and(is_missing)) {
                return Err(Violation::new("the field is required, but missing").in_field(&field.name));
            }
        }
        Ok(())
    }

    #[inline]
    fn value(&self, field: &Field, wire_type: u32, bytes: &mut &[u8], depth: usize) -> Result<(), Violation> {
        if wire_type != field.wire_type {
            if wire_type == SIZED && field.is_repeated {
                return packed(field.wire_type, sized(bytes)?);
            }
            let (expected, found) = (field.type_name, wire_name(wire_type));
            return Err(Violation::new(format_args!(
                "the schema has the type {expected}, but the record has {found}"
            )));
        }
        match &field.content {
            Content::Any => plain(wire_type, bytes),
            Content::Text => is_utf8(sized(bytes)?).then_some(()).ok_or_else(Violation::not_utf8),
            Content::Message(id) => self.message(&self.messages[*id], sized(bytes)?, depth + 1),
            Content::OneOf(numbers) => match numbers.binary_search(&(varint(bytes)? as i32)) {
                Ok(_) => Ok(()),
                Err(_) => {
                    Err(Violation::new("the field is required, but its enum does not have this number"))
                }
            },
        }
    }
}

impl Message {
    #[inline]
    fn field(&self, number: u32) -> Option<&Field> {
        // Most messages number their fields from 1 without gaps.
        self.fields.get(number as usize - 1).filter(|field| field.number == number).or_else(|| {
            self.fields.binary_search_by_key(&number, |field| field.number).ok().map(|at| &self.fields[at])
        })
    }
}

impl Field {
    fn new(
        field: &MessageField,
        required: Option<usize>,
        found: &Messages,
        ids: &HashMap<String, usize>,
    ) -> Self {
        let (wire_type, content, type_name) = match field.kind {
            FieldKind::Message(id) => (SIZED, Content::Message(ids[&found.messages[id].name]), "message"),
            FieldKind::Enum(id) if field.is_required => {
                let mut numbers: Vec<i32> =
                    found.enums[id].constants.iter().map(|(_, number)| *number).collect();
                numbers.sort_unstable();
                (VARINT, Content::OneOf(numbers), "enum")
            }
            FieldKind::Enum(_) => (VARINT, Content::Any, "enum"),
            FieldKind::Scalar(Scalar::String) => (SIZED, Content::Text, "string"),
            FieldKind::Scalar(scalar) => {
                let wire_type = match scalar {
                    Scalar::Bytes => SIZED,
                    Scalar::Double | Scalar::Fixed64 | Scalar::Sfixed64 => FIXED64,
                    Scalar::Float | Scalar::Fixed32 | Scalar::Sfixed32 => FIXED32,
                    _ => VARINT,
                };
                (wire_type, Content::Any, scalar.name())
            }
        };
        let (number, name) = (field.number as u32, field.name.clone());
        Self { number, wire_type, content, is_repeated: field.is_repeated, required, name, type_name }
    }

    /// Adds this field to the path. Only now are the items counted, in the valid bytes `before` it.
    #[cold]
    fn locate(&self, violation: Violation, mut before: &[u8]) -> Violation {
        if !self.is_repeated || self.wire_type != SIZED {
            return violation.in_field(&self.name);
        }
        let mut position = 0;
        while let Ok((number, wire_type)) = tag(&mut before)
            && skip(number, wire_type, &mut before, 0).is_ok()
        {
            position += usize::from(number == self.number);
        }
        violation.in_item(position).in_field(&self.name)
    }
}

/// Such a field is a group on the wire. The parser does not resolve an edition's features, so this looks at the text.
pub(crate) fn refuse_delimited(text: &str) -> Result<(), UnusableSchema> {
    let is_delimited = |after: &str| after.trim_start_matches([' ', '=', ':']).starts_with("DELIMITED");
    if text.split("message_encoding").skip(1).any(is_delimited) {
        return Err(UnusableSchema("'message_encoding = DELIMITED' is not supported".to_owned()));
    }
    Ok(())
}

const fn wire_name(wire_type: u32) -> &'static str {
    match wire_type {
        VARINT => "a varint",
        FIXED64 => "a number of 8 bytes",
        SIZED => "a string, bytes or a message",
        FIXED32 => "a number of 4 bytes",
        GROUP_START | GROUP_END => "a group",
        _ => "no valid wire type",
    }
}

#[inline]
fn varint(bytes: &mut &[u8]) -> Result<u64, Violation> {
    if let Some((byte @ ..0x80, rest)) = bytes.split_first() {
        *bytes = rest;
        return Ok(u64::from(*byte));
    }
    let is_short = bytes.len() < 10;
    take_varint(bytes).ok_or_else(|| {
        if is_short { Violation::cut_off() } else { Violation::new("a number has more than 10 bytes") }
    })
}

/// A tag or a length, which Google's libraries read from at most 5 bytes.
#[inline]
fn varint32(bytes: &mut &[u8]) -> Result<u32, Violation> {
    let before = bytes.len();
    let value = u32::try_from(varint(bytes)?).ok().filter(|_| before - bytes.len() <= 5);
    value.ok_or_else(|| Violation::new("a field number or length exceeds 32 bits"))
}

/// The number of a field, which is not 0, and its wire type.
#[inline]
fn tag(bytes: &mut &[u8]) -> Result<(u32, u32), Violation> {
    match varint32(bytes)? {
        ..8 => Err(Violation::new("a field has the number 0")),
        tag => Ok((tag >> 3, tag & 7)),
    }
}

#[inline]
fn sized<'a>(bytes: &mut &'a [u8]) -> Result<&'a [u8], Violation> {
    let length = varint32(bytes)? as usize;
    bytes.split_off(..length).ok_or_else(Violation::cut_off)
}

#[inline]
fn plain(wire_type: u32, bytes: &mut &[u8]) -> Result<(), Violation> {
    match wire_type {
        VARINT => varint(bytes).map(drop),
        SIZED => sized(bytes).map(drop),
        FIXED64 => bytes.split_off(..8).map(drop).ok_or_else(Violation::cut_off),
        FIXED32 => bytes.split_off(..4).map(drop).ok_or_else(Violation::cut_off),
        GROUP_END => Err(Violation::new("an end-group tag has no matching start-group tag")),
        _ => Err(Violation::new(format_args!("the wire type {wire_type} does not exist"))),
    }
}

fn packed(wire_type: u32, mut bytes: &[u8]) -> Result<(), Violation> {
    while !bytes.is_empty() {
        plain(wire_type, &mut bytes)?;
    }
    Ok(())
}

/// Skips the value of an unknown field.
fn skip(number: u32, wire_type: u32, bytes: &mut &[u8], depth: usize) -> Result<(), Violation> {
    if wire_type != GROUP_START {
        return plain(wire_type, bytes);
    }
    if depth >= NESTING_MAX {
        return Err(Violation::too_deep(NESTING_MAX));
    }
    loop {
        match tag(bytes)? {
            (inner, GROUP_END) if inner == number => return Ok(()),
            (inner, wire_type) => skip(inner, wire_type, bytes, depth + 1)?,
        }
    }
}
