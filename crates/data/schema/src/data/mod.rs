//! Converts data between JSON and the bytes of a record, by a schema.

mod avro;
mod binary;
mod decimal;
mod plain;
mod protobuf;
mod types;
mod well_known;

use indexmap::IndexMap;

use crate::json::{Comments, Json};
use crate::schema::Schema;

pub use binary::{AvroReader, put_avro_bytes, put_avro_long};
pub use plain::Data;
pub use types::{DataType, Logical};

/// How deeply values may be nested.
const NESTING_MAX: usize = 200;

/// The form of values in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// The JSON encoding of the schema's language: an Avro union value is an object with the name of its type, and Avro's bytes are characters.
    Own,
    /// The JSON of programs without schemas: decimals, dates and times are numbers, bytes are base64, and maps are objects. Names match
    /// regardless of case, and missing fields are null or have their default.
    Plain,
}

/// Data that does not match its schema.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct InvalidData {
    problem: String,
    /// The path to the problem, innermost part first.
    path: Vec<String>,
}

type Result<T> = std::result::Result<T, InvalidData>;

impl InvalidData {
    fn new(problem: impl Into<String>) -> Self {
        Self { problem: problem.into(), path: Vec::new() }
    }

    fn at(mut self, segment: impl std::fmt::Display) -> Self {
        self.path.push(segment.to_string());
        self
    }

    fn expected(what: &str, found: &Json) -> Self {
        Self::new(format!("expected {what}, not {}", found.kind()))
    }

    fn cut_off() -> Self {
        Self::new("the bytes end too early: they may have been written with another schema")
    }
}

impl std::fmt::Display for InvalidData {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if !self.path.is_empty() {
            let path: Vec<&str> = self.path.iter().rev().map(String::as_str).collect();
            write!(f, "at {}: ", path.join("."))?;
        }
        f.write_str(&self.problem)
    }
}

impl Schema {
    /// Converts JSON to bytes. For Protobuf they begin with the index of the message.
    ///
    /// # Errors
    ///
    /// The text is no JSON, or does not match the schema.
    pub fn encode(&self, text: &str, form: Form) -> Result<Vec<u8>> {
        self.encode_message(text, None, form)
    }

    /// The same for the Protobuf message with this name, with or without its package; by default it is the schema's first. Other
    /// languages ignore the name.
    ///
    /// # Errors
    ///
    /// The text is no JSON or does not match the schema, or that has no such message.
    pub fn encode_message(&self, text: &str, message: Option<&str>, form: Form) -> Result<Vec<u8>> {
        let json =
            Json::parse(text, Comments::Refused).map_err(|error| InvalidData::new(error.to_string()))?;
        match self {
            Self::Avro(schema) => avro::encode(schema, &json, form),
            Self::Json(_) => Ok(json.to_string().into_bytes()),
            Self::Protobuf(schema) => protobuf::encode(schema, message, &json, form),
        }
    }

    /// Converts bytes that were written with this schema to JSON.
    ///
    /// # Errors
    ///
    /// The bytes do not match the schema.
    pub fn decode(&self, bytes: &[u8], form: Form) -> Result<String> {
        Ok(self.data(bytes, form)?.to_string())
    }

    /// Like [`decode`](Self::decode) in [`Form::Plain`], but Protobuf's times keep the fractions of their milliseconds, and its
    /// signed integers of 64 bits are numbers.
    ///
    /// # Errors
    ///
    /// The bytes do not match the schema.
    pub fn decode_exactly(&self, bytes: &[u8]) -> Result<String> {
        match self {
            Self::Protobuf(schema) => Ok(protobuf::decode_exactly(schema, bytes)?.to_string()),
            Self::Avro(_) | Self::Json(_) => self.decode(bytes, Form::Plain),
        }
    }

    /// A schema that reads the same bytes, and gives the fields of Avro's records the names and defaults that `reader` has for them.
    /// Fields that the reader lacks stay, and so do old names for which `keeps_name` holds. `None` if nothing would change.
    pub fn read_as(&self, reader: &Self, keeps_name: impl Fn(&str) -> bool) -> Option<Self> {
        let (Self::Avro(writer), Self::Avro(reader)) = (self, reader) else { return None };
        writer.read_as(reader, keeps_name).map(Self::Avro)
    }

    /// Reads bytes that were written with this schema, in [`Form::Plain`].
    ///
    /// # Errors
    ///
    /// The bytes do not match the schema.
    pub fn read<'a>(&'a self, bytes: &'a [u8]) -> Result<Data<'a>> {
        self.data(bytes, Form::Plain)
    }

    /// The same for bytes of programs that use no schema registry. In Protobuf they have no index, so `message` names the message, with or
    /// without its package; by default it is the schema's first.
    ///
    /// # Errors
    ///
    /// The bytes do not match the schema, or it has no such message.
    pub fn decode_bare(&self, bytes: &[u8], message: Option<&str>, form: Form) -> Result<String> {
        match self {
            Self::Protobuf(schema) => Ok(protobuf::decode_bare(schema, message, bytes, form)?.to_string()),
            Self::Avro(_) | Self::Json(_) => self.decode(bytes, form),
        }
    }

    fn data<'a>(&'a self, bytes: &'a [u8], form: Form) -> Result<Data<'a>> {
        match self {
            Self::Avro(schema) => avro::decode(schema, bytes, form),
            Self::Json(_) => {
                let text = std::str::from_utf8(bytes).map_err(|error| InvalidData::new(error.to_string()))?;
                let json = Json::parse(text, Comments::Refused);
                json.map(Data::from).map_err(|error| InvalidData::new(error.to_string()))
            }
            Self::Protobuf(schema) => protobuf::decode(schema, bytes, form),
        }
    }
}

/// The entry with this name; in plain JSON regardless of case.
fn entry<'a>(entries: &'a IndexMap<String, Json>, name: &str, form: Form) -> Option<&'a Json> {
    let exact = entries.get(name);
    if exact.is_some() || form == Form::Own {
        return exact;
    }
    entries.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value)
}

/// Converts a map to a list of entries, the form in which Connect writes maps whose keys may be null.
fn entries_of(json: &Json) -> Option<Json> {
    let entry = |(key, value): (&String, &Json)| {
        Json::Object(IndexMap::from([
            ("key".to_owned(), Json::String(key.clone())),
            ("value".to_owned(), value.clone()),
        ]))
    };
    Some(Json::Array(json.as_object()?.iter().map(entry).collect()))
}

fn nested(depth: usize) -> Result<usize> {
    if depth < NESTING_MAX {
        return Ok(depth + 1);
    }
    Err(InvalidData::new(format!("values are nested more than {NESTING_MAX} levels deep")))
}

/// An integer from a number or a string, as 64-bit numbers are often strings.
fn integer<T: std::str::FromStr>(json: &Json, what: &str) -> Result<T> {
    let text = match json {
        Json::Number(text) | Json::String(text) => text,
        other => return Err(InvalidData::expected(what, other)),
    };
    text.parse().map_err(|_| InvalidData::new(format!("{text} is not {what}")))
}

/// A floating-point number. NaN and infinities are strings in JSON.
fn float(json: &Json) -> Result<f64> {
    match json {
        Json::Number(text) => text.parse().map_err(|_| InvalidData::new(format!("{text} is not a number"))),
        Json::String(text) => match text.as_str() {
            "NaN" => Ok(f64::NAN),
            "Infinity" => Ok(f64::INFINITY),
            "-Infinity" => Ok(f64::NEG_INFINITY),
            other => Err(InvalidData::new(format!("'{other}' is not a number"))),
        },
        other => Err(InvalidData::expected("a number", other)),
    }
}

fn float_to_json(value: f64, text: String) -> Json {
    if value.is_finite() {
        return Json::Number(text);
    }
    let name = if value.is_nan() {
        "NaN"
    } else if value > 0.0 {
        "Infinity"
    } else {
        "-Infinity"
    };
    Json::String(name.to_owned())
}
