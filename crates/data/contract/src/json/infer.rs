//! Proposes a JSON Schema that all samples satisfy.

use indexmap::IndexMap;
use ottla_schema::Json;

use super::node::TYPES;
use super::tape::{Kind, Tape};
use crate::Violation;

/// Objects with more different keys are taken for maps, whose keys are data.
const FIELDS_MAX: usize = 200;

/// Deeper values may be anything.
const DEPTH_MAX: usize = 24;

/// Values beyond this number of described ones may be anything, so that the schema can be registered and compiled.
const SUBSCHEMAS_MAX: usize = 10_000;

/// Collects samples of JSON, and proposes a schema of draft 7 for them.
///
/// A field is required if every sample has it. A field that was only ever null may be anything.
#[derive(Debug, Default)]
pub struct Inference {
    root: Shape,
}

/// What the proposed schema says about fields that no sample has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OtherFields {
    /// They break the contract. A later version can add optional fields and stay backward compatible.
    Refused,
    /// They pass.
    Allowed,
}

/// All values that were seen at one place.
#[derive(Debug, Default)]
struct Shape {
    kinds: u8,
    values: usize,
    objects: usize,
    items: Option<Box<Self>>,
    fields: IndexMap<String, Self>,
    /// The values of all members once the objects count as maps; `fields` is empty then.
    map: Option<Box<Self>>,
}

impl Inference {
    /// Adds a sample.
    ///
    /// # Errors
    ///
    /// It is not JSON; it is left out then.
    pub fn add(&mut self, sample: &[u8]) -> Result<(), Violation> {
        self.root.add(&Tape::parse(sample)?, 0, 0);
        Ok(())
    }

    /// The number of samples that were added.
    pub const fn samples(&self) -> usize {
        self.root.values
    }

    /// The schema, which every added sample satisfies.
    pub fn schema(&self, others: OtherFields) -> Json {
        let mut schema =
            IndexMap::from([("$schema".to_owned(), text("http://json-schema.org/draft-07/schema#"))]);
        schema.extend(self.root.keywords(others, &mut { SUBSCHEMAS_MAX }));
        Json::Object(schema)
    }
}

impl Shape {
    fn add(&mut self, tape: &Tape<'_>, at: usize, depth: usize) {
        self.values += 1;
        if depth > DEPTH_MAX {
            return;
        }
        let kind = tape.tokens[at].kind;
        self.kinds |= kind as u8;
        match kind {
            Kind::Fraction => self.kinds |= Kind::Integer as u8,
            Kind::Array => {
                tape.items(at).for_each(|item| self.items.get_or_insert_default().add(tape, item, depth + 1))
            }
            Kind::Object => {
                self.objects += 1;
                for key in tape.keys(at) {
                    let shape = match &mut self.map {
                        Some(values) => values,
                        None => self.fields.entry(tape.text(key).to_owned()).or_default(),
                    };
                    shape.add(tape, key + 1, depth + 1);
                    self.settle();
                }
            }
            Kind::Null | Kind::Boolean | Kind::Integer | Kind::String => {}
        }
    }

    /// Moves the fields into the map, if there is one or should be.
    fn settle(&mut self) {
        if self.map.is_some() || self.fields.len() > FIELDS_MAX {
            let values = self.map.get_or_insert_default();
            std::mem::take(&mut self.fields).into_values().for_each(|field| values.merge(field));
        }
    }

    fn merge(&mut self, other: Self) {
        self.kinds |= other.kinds;
        self.values += other.values;
        self.objects += other.objects;
        for (own, other) in [(&mut self.items, other.items), (&mut self.map, other.map)] {
            if let Some(other) = other {
                own.get_or_insert_default().merge(*other);
            }
        }
        for (name, field) in other.fields {
            self.fields.entry(name).or_default().merge(field);
        }
        self.settle();
    }

    fn keywords(&self, others: OtherFields, left: &mut usize) -> IndexMap<String, Json> {
        let mut keywords = IndexMap::new();
        if self.kinds & !(Kind::Null as u8) == 0 || *left == 0 {
            return keywords;
        }
        *left = left.saturating_sub(1 + self.fields.len());
        let has_fractions = self.kinds & Kind::Fraction as u8 != 0;
        let types = TYPES
            .iter()
            .filter(|(name, bits)| self.kinds & bits == *bits && !(has_fractions && *name == "integer"));
        let mut types: Vec<Json> = types.map(|(name, _)| text(name)).collect();
        let mut put = |keyword: &str, value: Json| _ = keywords.insert(keyword.to_owned(), value);
        let mut describe = |shape: &Self| Json::Object(shape.keywords(others, left));
        put("type", if types.len() == 1 { types.remove(0) } else { Json::Array(types) });
        if let Some(items) = &self.items {
            put("items", describe(items));
        }
        if let Some(values) = &self.map {
            put("additionalProperties", describe(values));
        }
        if !self.fields.is_empty() {
            put(
                "properties",
                Json::Object(
                    self.fields.iter().map(|(name, field)| (name.clone(), describe(field))).collect(),
                ),
            );
            let required = self.fields.iter().filter(|(_, field)| field.values == self.objects);
            let required: Vec<Json> = required.map(|(name, _)| text(name)).collect();
            if !required.is_empty() {
                put("required", Json::Array(required));
            }
            if others == OtherFields::Refused {
                put("additionalProperties", Json::Bool(false));
            }
        }
        keywords
    }
}

fn text(text: &str) -> Json {
    Json::String(text.to_owned())
}
