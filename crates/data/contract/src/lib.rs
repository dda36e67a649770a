//! Checks records against their schema in Avro, JSON Schema or Protobuf.
//!
//! [`Contract::compile`] turns a schema of the registry into a checker once; [`Contract::check`] then accepts a payload, or returns a
//! [`Violation`] with the field and the cause. [`Inference`] proposes a JSON Schema from samples.
//!
//! The crate has no IO and no clock: it never asks a registry, and never fetches a `$ref`. It does not read the schema's id either:
//! `ottla_client::schema_registry::unframe` splits that from the payload.
//!
//! # What is stricter than the formats' own libraries
//!
//! | format | refused, although some library reads it | why |
//! | --- | --- | --- |
//! | Avro | bytes after the value | the writer used another schema |
//! | Avro | a boolean above 1, an `int` beyond 32 bits, a `long` beyond 64, a negative index | readers disagree about the value |
//! | Avro | a block whose size in bytes, or count of 2^63 items, is wrong | a reader that skips the block loses its place |
//! | Avro, Protobuf | text that is not UTF-8, in proto2 too | some readers fail, others change the text |
//! | Protobuf | a known field with another wire type | readers silently drop its value |
//! | Protobuf | a part of a message without a `required` field, even if a later part has it or replaces it | no serializer writes that |
//! | JSON | a key that is twice in an object | readers disagree about which counts |
//! | JSON | `NaN`, `Infinity`, a byte order mark, UTF-16 | they are not JSON |
//!
//! Protobuf's unknown fields pass, as do unknown numbers of enums: programs that forward a message keep them. Avro's `uuid`, `decimal`
//! and times of day are checked; the other logical types allow every value. If Avro's whole schema is `bytes`, all payloads pass.
//! JSON's numbers are compared as decimals, without rounding. `format` is checked in drafts 4, 6 and 7 and is only a note in later ones,
//! as in Confluent's serializer for Java. A schema without `$schema` has the keywords of drafts 7 and 2020-12, and its times need no zone.
//!
//! # Limits
//!
//! A record beyond a limit is a violation that names the limit.
//!
//! - Values nest at most 200 levels deep, in Protobuf 100.
//! - An Avro record has at most 10 million items that take no bytes.
//! - A JSON record may take 256 steps for each of its bytes, and 16 for each subschema; a step is one subschema applied to one value.
//!   At most 600 subschemas are applied within each other.
//! - Patterns with back-references or look-arounds take steps, too, which usually suffice for strings of 2 kB. Look-arounds within each
//!   other and look-behinds of variable length are refused.
//! - Protobuf's groups are refused, and so is their form in editions, `DELIMITED`.

mod avro;
mod json;
mod protobuf;
mod report;
mod source;
#[cfg(test)]
mod tests;
mod violation;

use ottla_schema::{InvalidSchema, Referenced, Schema};

pub use json::{Inference, OtherFields};
pub use ottla_schema::SchemaType;
pub use report::{Breach, BreachReport};
pub use source::{CatchUp, Registered, SchemaSource, Wanted};
pub use violation::Violation;

/// How deeply records, lists and objects may be nested.
const NESTING_MAX: usize = 200;

/// A compiled schema. Threads may share it.
#[derive(Debug)]
pub struct Contract(Checker);

#[derive(Debug)]
enum Checker {
    Avro(avro::Checker),
    Json(json::Checker),
    Protobuf(protobuf::Checker),
}

/// A schema that is invalid, or has a part that cannot be checked. The text names the part.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct UnusableSchema(String);

impl From<InvalidSchema> for UnusableSchema {
    fn from(error: InvalidSchema) -> Self {
        Self(error.to_string())
    }
}

impl Contract {
    /// Compiles a schema with all schemas that it references, in the order that [`Schema::parse`] takes.
    ///
    /// # Errors
    ///
    /// The schema is invalid, a reference is missing, or a keyword or pattern cannot be checked.
    pub fn compile(kind: SchemaType, text: &str, references: &[Referenced]) -> Result<Self, UnusableSchema> {
        if kind == SchemaType::Json {
            return Ok(Self(Checker::Json(json::Checker::new(text, references)?)));
        }
        let schema = Schema::parse(kind, text, references)?;
        if kind == SchemaType::Protobuf {
            protobuf::refuse_delimited(&schema.canonical())?;
            references.iter().try_for_each(|reference| protobuf::refuse_delimited(&reference.text))?;
        }
        Ok(Self(match schema {
            Schema::Avro(schema) => Checker::Avro(avro::Checker::new(&schema)),
            Schema::Protobuf(schema) => Checker::Protobuf(protobuf::Checker::new(&schema)?),
            Schema::Json(_) => unreachable!("the schema has the type that was asked for"),
        }))
    }

    /// Checks the bytes after the schema's id. For Protobuf they begin with the message index.
    ///
    /// # Errors
    ///
    /// The first place at which the payload breaks the schema.
    pub fn check(&self, payload: &[u8]) -> Result<(), Violation> {
        self.check_with_index(&[], payload)
    }

    /// Checks a payload whose schema is named in a header. `index` is the rest of that header after the GUID, where Protobuf has its
    /// message index. If it is empty, this is [`Self::check`].
    ///
    /// # Errors
    ///
    /// The first place at which the payload breaks the schema.
    pub fn check_with_index(&self, index: &[u8], payload: &[u8]) -> Result<(), Violation> {
        match &self.0 {
            Checker::Avro(checker) => checker.check(payload),
            Checker::Json(checker) => checker.check(payload),
            Checker::Protobuf(checker) => checker.check(index, payload),
        }
    }

    /// The name that `RecordNameStrategy` makes a subject of: the name of Avro's type, the `title` of a JSON Schema, or the full
    /// name of the Protobuf message whose index `indexed` begins with.
    pub fn record_name(&self, indexed: &[u8]) -> Option<&str> {
        match &self.0 {
            Checker::Avro(checker) => checker.name.as_deref(),
            Checker::Json(checker) => checker.title.as_deref(),
            Checker::Protobuf(checker) => checker.message_name(indexed),
        }
    }
}

/// Most texts are short and ASCII, and for these the general check is several times slower.
#[inline]
fn is_utf8(bytes: &[u8]) -> bool {
    bytes.is_ascii() || std::str::from_utf8(bytes).is_ok()
}
