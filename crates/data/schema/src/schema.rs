//! A schema in one of the three languages: parsed, written and compared.

use std::fmt::Display;

use crate::avro::{self, Avro};
use crate::difference::{Difference, Sides};
use crate::json_schema::{self, JsonSchema};
use crate::protobuf::{self, Protobuf};

/// The language of a schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum SchemaType {
    /// Apache Avro; the default of requests without a type.
    #[default]
    Avro,
    /// JSON Schema, of draft 4 to 2020-12.
    Json,
    /// Protocol Buffers: the text of a `.proto` file.
    Protobuf,
}

impl SchemaType {
    /// All of them, as Confluent's registry lists them.
    pub const ALL: [Self; 3] = [Self::Json, Self::Protobuf, Self::Avro];

    /// Its name in the REST API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Avro => "AVRO",
            Self::Json => "JSON",
            Self::Protobuf => "PROTOBUF",
        }
    }

    /// The type with this name in the REST API.
    pub fn of(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(name))
    }
}

/// A schema that a registry must refuse.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidSchema {
    problem: String,
    /// The path to the problem, innermost part first.
    path: Vec<String>,
}

impl InvalidSchema {
    pub(crate) fn new(problem: impl Into<String>) -> Self {
        Self { problem: problem.into(), path: Vec::new() }
    }

    /// Adds the next outer part of the path.
    pub(crate) fn at(mut self, segment: impl Display) -> Self {
        self.path.push(segment.to_string());
        self
    }

    /// Says that the problem is in another text than that of the request.
    pub(crate) fn within(self, place: &str) -> Self {
        Self::new(format!("in {place}: {self}"))
    }
}

impl Display for InvalidSchema {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if !self.path.is_empty() {
            f.write_str("at ")?;
            for segment in self.path.iter().rev() {
                write!(f, "/{segment}")?;
            }
            f.write_str(": ")?;
        }
        f.write_str(&self.problem)
    }
}

impl std::error::Error for InvalidSchema {}

/// A referenced schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Referenced {
    /// The name of the reference.
    pub name: String,
    /// Its subject and version. If two references have the same, their texts are not compared.
    pub place: (String, i32),
    /// Its text.
    pub text: String,
}

/// How strictly JSON Schemas are compared: `compatibilityPolicy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Policy {
    /// Every document that is valid for one schema must be valid for the other.
    #[default]
    Strict,
    /// As strict, except that objects may gain and lose properties.
    Lenient,
}

/// A parsed schema.
#[derive(Debug)]
pub enum Schema {
    /// Avro.
    Avro(Avro),
    /// JSON Schema.
    Json(JsonSchema),
    /// Protobuf.
    Protobuf(Protobuf),
}

impl Schema {
    /// Parses a schema with all schemas that it references, directly or indirectly. A referenced schema must come after the ones that it
    /// references itself.
    ///
    /// # Errors
    ///
    /// The text breaks a rule of its language, or a reference is missing.
    pub fn parse(kind: SchemaType, text: &str, references: &[Referenced]) -> Result<Self, InvalidSchema> {
        if text.trim().is_empty() {
            return Err(InvalidSchema::new("the schema is empty"));
        }
        let texts = references.iter().map(|reference| (reference.name.as_str(), reference.text.as_str()));
        match kind {
            SchemaType::Avro => avro::parse(text, texts).map(Self::Avro),
            SchemaType::Json => json_schema::parse(text, texts).map(Self::Json),
            SchemaType::Protobuf => protobuf::parse(text, references).map(Self::Protobuf),
        }
    }

    /// Its language.
    pub fn schema_type(&self) -> SchemaType {
        match self {
            Self::Avro(_) => SchemaType::Avro,
            Self::Json(_) => SchemaType::Json,
            Self::Protobuf(_) => SchemaType::Protobuf,
        }
    }

    /// The text to store. Schemas with equal canonical texts have the same id.
    pub fn canonical(&self) -> String {
        match self {
            Self::Avro(schema) => avro::write(schema, avro::Form::Canonical),
            Self::Json(schema) => schema.canonical(),
            Self::Protobuf(schema) => protobuf::write(schema, protobuf::Form::Canonical),
        }
    }

    /// The text to store with `normalize`: parts whose order has no meaning are sorted.
    pub fn normalized(&self) -> String {
        match self {
            Self::Avro(schema) => avro::write(schema, avro::Form::Normalized),
            Self::Json(schema) => schema.normalized(),
            Self::Protobuf(schema) => protobuf::write(schema, protobuf::Form::Normalized),
        }
    }

    /// A text that is equal for two schemas that count as the same within a subject; none if only equal canonical texts do.
    pub fn equivalence(&self) -> Option<String> {
        match self {
            Self::Avro(schema) => Some(avro::write(schema, avro::Form::Complete)),
            Self::Json(_) => None,
            // Karapace stores comments, too.
            Self::Protobuf(_) => Some(self.canonical()),
        }
    }

    /// The descriptor of a Protobuf schema in base64.
    pub fn serialized(&self, name: &str) -> Option<String> {
        if let Self::Protobuf(schema) = self { Some(schema.serialized(name)) } else { None }
    }

    /// Why `self` cannot read data of `writer`; empty if it can.
    pub fn differences(&self, writer: &Self, policy: Policy, sides: Sides) -> Vec<Difference> {
        match (writer, self) {
            (Self::Avro(writer), Self::Avro(reader)) => avro::differences(writer, reader, sides),
            (Self::Json(writer), Self::Json(reader)) => {
                json_schema::differences(writer, reader, policy, sides)
            }
            (Self::Protobuf(writer), Self::Protobuf(reader)) => protobuf::differences(writer, reader, sides),
            _ => {
                let (writer, reader) = (writer.schema_type().name(), self.schema_type().name());
                let problem = format!(
                    "the {} schema is {reader} and the {} schema {writer}: all versions of a subject must \
                     have the same schema type",
                    sides.reader, sides.writer
                );
                vec![Difference::new("SCHEMA_TYPE_CHANGED", problem)]
            }
        }
    }

    /// The names of the top-level fields, for `validateFields`.
    pub fn top_fields(&self) -> Vec<&str> {
        match self {
            Self::Avro(schema) => match &schema.types[schema.root].kind {
                avro::Kind::Record { fields, .. } => fields.iter().map(|field| field.name.as_str()).collect(),
                _ => Vec::new(),
            },
            Self::Json(schema) => schema.top_properties(),
            Self::Protobuf(schema) => schema.top_fields(),
        }
    }
}
