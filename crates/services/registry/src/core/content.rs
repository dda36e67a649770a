//! The content of an id: a schema's text with its references, metadata and rules.

use std::fmt::Display;

use md5::{Digest as _, Md5};
use serde_json::{Map, Value, json};

use super::metadata::{Metadata, RuleSet};
use crate::error::ApiError;
use ottla_schema::SchemaType;

/// References of one schema at most.
const REFERENCES_MAX: usize = 1000;

/// A schema that another one uses.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Reference {
    /// Its subject. A name without a context means the context of the referencing schema.
    pub subject: String,
    /// Its version. -1 means the latest version, and is replaced when the schema is registered.
    pub version: i32,
    /// Its name in the referencing schema: the full name of a type, a URL or the path of an import.
    pub name: String,
}

/// An id of the content that is the same in all registries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Guid(pub(super) [u8; 16]);

/// The content of an id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Content {
    /// Its language.
    pub schema_type: SchemaType,
    /// Its text.
    pub text: String,
    /// The schemas that it references.
    pub references: Vec<Reference>,
    pub(crate) metadata: Option<Metadata>,
    pub(crate) rules: Option<RuleSet>,
}

impl Content {
    /// The hash by which Confluent's registry identifies content.
    pub fn guid(&self) -> Guid {
        let mut digest = Md5::new();
        digest.update(&self.text);
        for reference in &self.references {
            digest.update(&reference.name);
            digest.update(&reference.subject);
            digest.update(reference.version.to_be_bytes());
        }
        if let Some(metadata) = &self.metadata {
            digest.update([1]);
            metadata.hash(&mut digest);
        }
        if let Some(rules) = &self.rules {
            digest.update([1]);
            rules.hash(&mut digest);
        }
        Guid(digest.finalize().into())
    }

    /// Whether the metadata has all these properties.
    pub(crate) fn has_properties(&self, wanted: &[(&str, &str)]) -> bool {
        let property = |key: &str| self.metadata.as_ref().and_then(|metadata| metadata.property(key));
        wanted.iter().all(|(key, value)| property(key) == Some(value))
    }

    /// Adds the attributes for replies and records in Confluent's order, without empty ones.
    pub(crate) fn describe(&self, object: &mut Map<String, Value>) {
        object.insert("schemaType".to_owned(), json!(self.schema_type.name()));
        if !self.references.is_empty() {
            let references = self.references.iter().map(|reference| {
                json!({"name": reference.name, "subject": reference.subject, "version": reference.version})
            });
            object.insert("references".to_owned(), references.collect());
        }
        if let Some(metadata) = &self.metadata {
            object.insert("metadata".to_owned(), metadata.to_json());
        }
        if let Some(rules) = &self.rules {
            object.insert("ruleSet".to_owned(), rules.to_json());
        }
        object.insert("schema".to_owned(), json!(self.text));
    }

    /// Reads what [`describe`](Self::describe) writes, from a request or a record.
    pub(crate) fn read(object: &Map<String, Value>) -> Result<Self, ApiError> {
        let schema_type = match object.get("schemaType") {
            None | Some(Value::Null) => SchemaType::Avro,
            Some(Value::String(name)) => SchemaType::of(name).ok_or_else(|| {
                ApiError::invalid_schema(format!(
                    "the schemaType '{name}' is not one of AVRO, JSON, PROTOBUF"
                ))
            })?,
            Some(_) => return Err(ApiError::bad_request("'schemaType' must be a string")),
        };
        let text = match object.get("schema") {
            Some(Value::String(text)) => text.clone(),
            None | Some(Value::Null) => String::new(),
            Some(_) => {
                return Err(ApiError::bad_request(
                    "'schema' must be a string: the schema's text, encoded as a JSON string",
                ));
            }
        };
        Ok(Self {
            schema_type,
            text,
            references: read_references(object.get("references"))?,
            metadata: Metadata::read(object.get("metadata"))?,
            rules: RuleSet::read(object.get("ruleSet"))?,
        })
    }
}

fn read_references(value: Option<&Value>) -> Result<Vec<Reference>, ApiError> {
    let Some(value) = value.filter(|value| !value.is_null()) else { return Ok(Vec::new()) };
    let list = value.as_array().ok_or_else(|| ApiError::bad_request("'references' must be a list"))?;
    if list.len() > REFERENCES_MAX {
        let problem = format!("a schema may have at most {REFERENCES_MAX} references, not {}", list.len());
        return Err(ApiError::invalid_schema(problem));
    }
    let mut references = Vec::with_capacity(list.len());
    for reference in list {
        let text = |key: &str| {
            let text = reference.get(key).and_then(Value::as_str).filter(|text| !text.is_empty());
            text.map(str::to_owned)
        };
        let missing =
            |key: &str| ApiError::invalid_schema(format!("a reference is missing its '{key}': {reference}"));
        let version =
            reference.get("version").and_then(Value::as_i64).and_then(|version| i32::try_from(version).ok());
        references.push(Reference {
            name: text("name").ok_or_else(|| missing("name"))?,
            subject: text("subject").ok_or_else(|| missing("subject"))?,
            version: version
                .filter(|version| *version > 0 || *version == -1)
                .ok_or_else(|| missing("version"))?,
        });
    }
    Ok(references)
}

impl Guid {
    /// Reads 32 hexadecimal digits with or without dashes.
    pub fn parse(text: &str) -> Option<Self> {
        let digits: String = text.chars().filter(|character| *character != '-').collect();
        let is_hex = digits.len() == 32 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        let value = is_hex.then(|| u128::from_str_radix(&digits, 16))?.ok()?;
        Some(Self(value.to_be_bytes()))
    }
}

impl Display for Guid {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let digits = format!("{:032x}", u128::from_be_bytes(self.0));
        let parts = [&digits[..8], &digits[8..12], &digits[12..16], &digits[16..20], &digits[20..]];
        f.write_str(&parts.join("-"))
    }
}
