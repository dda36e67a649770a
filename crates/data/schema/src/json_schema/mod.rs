//! JSON Schemas of draft 4 to 2020-12: parses, writes and compares them as Confluent's registry does.

mod compare;
mod object;
mod resolve;
mod shape;

use crate::difference::{Difference, Sides};
use crate::json::{Comments, Json};
use crate::schema::{InvalidSchema, Policy};

pub(crate) use resolve::{Documents, Target};

pub use shape::{Array, Criterion, Kind, Object, Rest, Shape, Shapes};

/// A schema with its referenced schemas.
#[derive(Debug)]
pub struct JsonSchema {
    document: Json,
    references: Vec<(String, Json)>,
}

pub(crate) fn parse<'a>(
    text: &str,
    references: impl Iterator<Item = (&'a str, &'a str)>,
) -> Result<JsonSchema, InvalidSchema> {
    let read = |text: &str| {
        Json::parse(text, Comments::Refused).map_err(|error| InvalidSchema::new(error.to_string()))
    };
    let mut others = Vec::new();
    for (name, text) in references {
        let json = read(text).map_err(|error| error.within(&format!("the reference '{name}'")))?;
        others.push((name.to_owned(), json));
    }
    let schema = JsonSchema { document: read(text)?, references: others };
    Shapes::load(&schema)?;
    Ok(schema)
}

/// Why `reader` does not accept all documents of `writer`.
pub(crate) fn differences(
    writer: &JsonSchema,
    reader: &JsonSchema,
    policy: Policy,
    sides: Sides,
) -> Vec<Difference> {
    match (Shapes::load(writer), Shapes::load(reader)) {
        (Ok(writer), Ok(reader)) => compare::differences(&writer, &reader, policy, sides),
        (Err(error), _) | (_, Err(error)) => vec![Difference::new("INVALID_SCHEMA", error.to_string())],
    }
}

impl JsonSchema {
    /// What the parts of the schema allow.
    ///
    /// # Errors
    ///
    /// A keyword has a wrong value.
    pub fn shapes(&self) -> Result<Shapes<'_>, InvalidSchema> {
        Shapes::load(self)
    }

    /// The schema itself.
    pub const fn document(&self) -> &Json {
        &self.document
    }

    pub(crate) fn canonical(&self) -> String {
        self.document.to_string()
    }

    pub(crate) fn normalized(&self) -> String {
        self.document.sorted().to_string()
    }

    pub(crate) fn top_properties(&self) -> Vec<&str> {
        let properties = self.document.get("properties").and_then(Json::as_object);
        properties.into_iter().flat_map(|properties| properties.keys().map(String::as_str)).collect()
    }
}
