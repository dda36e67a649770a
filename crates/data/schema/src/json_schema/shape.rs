//! Turns a JSON Schema into a graph of shapes. Each shape is of one kind, which follows from its keywords.

use std::borrow::Cow;
use std::collections::HashMap;

use indexmap::IndexMap;

use super::JsonSchema;
use super::resolve::{Documents, Target};
use crate::json::Json;
use crate::schema::InvalidSchema;

/// All shapes of a schema. They refer to each other by index.
#[derive(Debug)]
pub struct Shapes<'a> {
    shapes: Vec<Shape<'a>>,
    /// The index of the whole schema's shape.
    pub root: usize,
}

/// What one part of a schema allows.
#[derive(Debug)]
pub struct Shape<'a> {
    /// Its kind.
    pub kind: Kind<'a>,
    /// The object with the keywords of its kind.
    pub source: &'a Json,
}

/// The kinds of shapes.
#[derive(Debug)]
pub enum Kind<'a> {
    /// `{}` and `true`
    Any,
    /// `false`
    Never,
    /// `null`
    Null,
    /// `true` or `false`
    Boolean,
    /// Text.
    String,
    /// A number.
    Number {
        /// Whether it must be whole.
        is_integer: bool,
    },
    /// An object.
    Object(Box<Object<'a>>),
    /// A list.
    Array(Box<Array>),
    /// One of these values.
    Enum(&'a [Json]),
    /// This value.
    Const(&'a Json),
    /// Everything but a shape.
    Not(usize),
    /// `if`, which is not compared.
    Conditional,
    /// What suits all, some or one of these shapes.
    Combined(Criterion, Vec<usize>),
    /// `$ref`
    Reference(usize),
}

/// How many members of a combination a value must suit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Criterion {
    /// `allOf`
    All,
    /// `anyOf`
    Any,
    /// `oneOf`
    One,
}

/// The rule for properties or items that are not listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rest {
    /// They may have any value.
    Open,
    /// There may be none.
    Closed,
    /// They have this shape.
    Schema(usize),
}

/// The keywords of an object.
#[derive(Debug)]
pub struct Object<'a> {
    /// The shapes of the properties.
    pub properties: IndexMap<&'a str, usize>,
    /// The properties that must be there.
    pub required: Vec<&'a str>,
    pub(crate) patterns: Vec<(&'a str, usize)>,
    /// The other properties.
    pub additional: Rest,
    pub(crate) unevaluated: Rest,
    pub(crate) dependent_names: IndexMap<&'a str, Vec<&'a str>>,
    pub(crate) dependent_schemas: IndexMap<&'a str, usize>,
}

/// The keywords of a list.
#[derive(Debug)]
pub struct Array {
    /// The schema of all items.
    pub items: Option<usize>,
    /// Items by position.
    pub(crate) tuple: Vec<usize>,
    pub(crate) additional: Rest,
    pub(crate) unevaluated: Rest,
    /// From 2019-09 on `contains` alone requires one item.
    pub(crate) contains_min: Option<&'static str>,
}

const ARRAY_KEYWORDS: &[&str] = &[
    "items",
    "prefixItems",
    "additionalItems",
    "unevaluatedItems",
    "minItems",
    "maxItems",
    "uniqueItems",
    "contains",
    "minContains",
    "maxContains",
];
const OBJECT_KEYWORDS: &[&str] = &[
    "properties",
    "required",
    "patternProperties",
    "additionalProperties",
    "unevaluatedProperties",
    "minProperties",
    "maxProperties",
    "dependencies",
    "dependentRequired",
    "dependentSchemas",
    "propertyNames",
];
const NUMBER_KEYWORDS: &[&str] =
    &["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"];
const STRING_KEYWORDS: &[&str] = &["minLength", "maxLength", "pattern"];

/// Limits whose values must be numbers.
const LIMITS: &[&str] = &[
    "minItems",
    "maxItems",
    "minContains",
    "maxContains",
    "minProperties",
    "maxProperties",
    "minimum",
    "maximum",
    "multipleOf",
    "minLength",
    "maxLength",
];

impl<'a> Shapes<'a> {
    pub(crate) fn load(schema: &'a JsonSchema) -> Result<Self, InvalidSchema> {
        let mut loader = Loader {
            documents: Documents::new(schema),
            shapes: Vec::new(),
            known: HashMap::new(),
            waiting: Vec::new(),
            origins: Vec::new(),
        };
        let root = loader.reserve(&schema.document, 0, (0, Cow::Borrowed("")));
        while let Some(id) = loader.waiting.pop() {
            loader.fill(id).map_err(|error| loader.locate(error, id))?;
        }
        let mut shapes = Self { shapes: loader.shapes, root };
        shapes.follow_references()?;
        Ok(shapes)
    }

    /// The shape with this index, or the one that it refers to.
    pub fn get(&self, id: usize) -> &Shape<'a> {
        &self.shapes[self.target(id)]
    }

    /// The keywords of the shape with this index, which may be a reference.
    pub fn source(&self, id: usize) -> &'a Json {
        self.shapes[id].source
    }

    /// The index of the shape that a reference leads to; for others, the same index.
    pub fn target(&self, id: usize) -> usize {
        match self.shapes[id].kind {
            Kind::Reference(target) => target,
            _ => id,
        }
    }

    /// Replaces chains of references, so that each reference leads to a shape that is no reference.
    fn follow_references(&mut self) -> Result<(), InvalidSchema> {
        for start in 0..self.shapes.len() {
            let mut trail = Vec::new();
            let mut id = start;
            while let Kind::Reference(target) = self.shapes[id].kind {
                trail.push(id);
                id = target;
                if trail.len() > 1 && trail.contains(&id) || id == start {
                    return Err(InvalidSchema::new("circular $ref"));
                }
                if trail.len() > 1000 {
                    return Err(InvalidSchema::new("a chain of $ref exceeds the maximum length of 1000"));
                }
            }
            for passed in trail {
                self.shapes[passed].kind = Kind::Reference(id);
            }
        }
        Ok(())
    }
}

struct Loader<'a> {
    documents: Documents<'a>,
    shapes: Vec<Shape<'a>>,
    /// Shapes by the addresses of their JSON values, so that each value has one shape.
    known: HashMap<usize, usize>,
    waiting: Vec<usize>,
    /// The document of each shape and the path to it, for messages.
    origins: Vec<(usize, usize, Cow<'a, str>)>,
}

impl<'a> Loader<'a> {
    /// The index of the shape of a JSON value. The shape is filled later.
    fn reserve(&mut self, json: &'a Json, document: usize, from: (usize, Cow<'a, str>)) -> usize {
        let address = std::ptr::from_ref(json).addr();
        if let Some(id) = self.known.get(&address) {
            return *id;
        }
        let id = self.push(Kind::Any, json, document, from);
        self.known.insert(address, id);
        self.waiting.push(id);
        id
    }

    fn push(
        &mut self,
        kind: Kind<'a>,
        source: &'a Json,
        document: usize,
        from: (usize, Cow<'a, str>),
    ) -> usize {
        self.shapes.push(Shape { kind, source });
        self.origins.push((document, from.0, from.1));
        self.shapes.len() - 1
    }

    fn locate(&self, mut error: InvalidSchema, mut id: usize) -> InvalidSchema {
        while id != 0 {
            let (_, parent, segment) = &self.origins[id];
            if !segment.is_empty() {
                error = error.at(segment);
            }
            id = *parent;
        }
        error
    }

    fn inner(&mut self, id: usize, keyword: &'a str, json: &'a Json) -> usize {
        let document = self.origins[id].0;
        self.reserve(json, document, (id, Cow::Borrowed(keyword)))
    }

    fn fill(&mut self, id: usize) -> Result<(), InvalidSchema> {
        let source = self.shapes[id].source;
        self.shapes[id].kind = match source {
            Json::Bool(true) => Kind::Any,
            Json::Bool(false) => Kind::Never,
            Json::Object(_) => self.combine(id, source)?,
            other => {
                return Err(InvalidSchema::new(format!(
                    "a schema must be an object or a boolean, not {}",
                    other.kind()
                )));
            }
        };
        Ok(())
    }

    /// Combines all kinds that follow from an object's keywords into one.
    fn combine(&mut self, id: usize, json: &'a Json) -> Result<Kind<'a>, InvalidSchema> {
        let document = self.origins[id].0;
        let draft = self.documents.draft(document);
        let mut kinds = Vec::new();
        if let Some(reference) = json.get("$ref") {
            let name = reference.as_str().ok_or_else(|| InvalidSchema::new("'$ref' must be a string"))?;
            let kind = match self.documents.resolve(name, document)? {
                Target::Anything => Kind::Any,
                Target::Place(json, document) => {
                    Kind::Reference(self.reserve(json, document, (id, Cow::Borrowed("$ref"))))
                }
            };
            if draft <= 7 {
                return Ok(kind);
            }
            kinds.push(kind);
        }
        if let Some(values) = list(json, "enum")? {
            kinds.push(Kind::Enum(values));
        }
        for (key, criterion) in
            [("allOf", Criterion::All), ("anyOf", Criterion::Any), ("oneOf", Criterion::One)]
        {
            if let Some(members) = list(json, key)? {
                if members.is_empty() {
                    return Err(InvalidSchema::new(format!("'{key}' requires at least one schema")));
                }
                kinds.push(Kind::Combined(criterion, self.members(id, key, members)));
            }
        }
        if let Some(inner) = json.get("not") {
            kinds.push(Kind::Not(self.inner(id, "not", inner)));
        }
        if let Some(value) = json.get("const").filter(|_| draft >= 6) {
            kinds.push(Kind::Const(value));
        }
        if json.get("if").is_some() && draft >= 7 {
            kinds.push(Kind::Conditional);
        }
        self.types(id, json, &mut kinds)?;
        if kinds.len() > 1 {
            let members =
                kinds.into_iter().map(|kind| self.push(kind, json, document, (id, Cow::Borrowed(""))));
            return Ok(Kind::Combined(Criterion::All, members.collect()));
        }
        Ok(kinds.pop().unwrap_or(Kind::Any))
    }

    /// The members of a combination without duplicates.
    fn members(&mut self, id: usize, key: &'a str, members: &'a [Json]) -> Vec<usize> {
        let mut seen = std::collections::HashSet::new();
        let new = members.iter().filter(|member| seen.insert(member.sorted().to_string()));
        new.map(|member| self.inner(id, key, member)).collect()
    }

    fn types(&mut self, id: usize, json: &'a Json, kinds: &mut Vec<Kind<'a>>) -> Result<(), InvalidSchema> {
        check_limits(json)?;
        match json.get("type") {
            Some(Json::String(name)) => kinds.push(self.kind_of(id, name, json)?),
            Some(Json::Array(names)) => {
                let mut members = Vec::new();
                for name in names {
                    let name =
                        name.as_str().ok_or_else(|| InvalidSchema::new("'type' must contain type names"))?;
                    let kind = self.kind_of(id, name, json)?;
                    let document = self.origins[id].0;
                    members.push(self.push(kind, json, document, (id, Cow::Borrowed(""))));
                }
                kinds.push(Kind::Combined(Criterion::Any, members));
            }
            Some(other) => {
                let problem = format!("'type' must be a name or a list of names, not {}", other.kind());
                return Err(InvalidSchema::new(problem));
            }
            None => {
                let families = [
                    ("array", ARRAY_KEYWORDS),
                    ("object", OBJECT_KEYWORDS),
                    ("number", NUMBER_KEYWORDS),
                    ("string", STRING_KEYWORDS),
                ];
                for (name, keywords) in families {
                    if keywords.iter().any(|keyword| json.get(keyword).is_some()) {
                        kinds.push(self.kind_of(id, name, json)?);
                    }
                }
            }
        }
        Ok(())
    }

    fn kind_of(&mut self, id: usize, name: &str, json: &'a Json) -> Result<Kind<'a>, InvalidSchema> {
        Ok(match name {
            "null" => Kind::Null,
            "boolean" => Kind::Boolean,
            "string" => Kind::String,
            "number" | "integer" => Kind::Number { is_integer: name == "integer" },
            "object" => Kind::Object(Box::new(self.object(id, json)?)),
            "array" => Kind::Array(Box::new(self.array(id, json)?)),
            other => {
                let known = "null, boolean, string, number, integer, object, array";
                return Err(InvalidSchema::new(format!("the type '{other}' is not one of {known}")));
            }
        })
    }

    fn object(&mut self, id: usize, json: &'a Json) -> Result<Object<'a>, InvalidSchema> {
        let mut dependent_names = IndexMap::new();
        let mut dependent_schemas = IndexMap::new();
        for key in ["dependencies", "dependentRequired", "dependentSchemas"] {
            for (name, value) in entries(json, key)? {
                if value.as_array().is_some() {
                    dependent_names.insert(name, names(value, key)?);
                } else {
                    dependent_schemas.insert(name, self.inner(id, key, value));
                }
            }
        }
        Ok(Object {
            properties: self.schemas(id, json, "properties")?.into_iter().collect(),
            required: json.get("required").map_or(Ok(Vec::new()), |value| names(value, "required"))?,
            patterns: self.schemas(id, json, "patternProperties")?,
            additional: self.rest(id, json, "additionalProperties"),
            unevaluated: self.rest(id, json, "unevaluatedProperties"),
            dependent_names,
            dependent_schemas,
        })
    }

    fn schemas(
        &mut self,
        id: usize,
        json: &'a Json,
        key: &'a str,
    ) -> Result<Vec<(&'a str, usize)>, InvalidSchema> {
        let document = self.origins[id].0;
        let mut found = Vec::new();
        for (name, value) in entries(json, key)? {
            let from = (id, Cow::Owned(format!("{key}/{name}")));
            found.push((name, self.reserve(value, document, from)));
        }
        Ok(found)
    }

    fn array(&mut self, id: usize, json: &'a Json) -> Result<Array, InvalidSchema> {
        let (positions, rest) = match (json.get("prefixItems"), json.get("items")) {
            (Some(positions), _) => (Some(positions), "items"),
            (None, items) => (items.filter(|items| items.as_array().is_some()), "additionalItems"),
        };
        let tuple = positions.and_then(Json::as_array).unwrap_or_default();
        let document = self.origins[id].0;
        let tuple = tuple
            .iter()
            .enumerate()
            .map(|(index, item)| self.reserve(item, document, (id, Cow::Owned(format!("items/{index}")))));
        let tuple: Vec<usize> = tuple.collect();
        let items = json.get("items").filter(|_| positions.is_none());
        let has_contains = json.get("contains").is_some() && self.documents.draft(document) >= 2019;
        Ok(Array {
            items: items.map(|items| self.inner(id, "items", items)),
            tuple,
            additional: self.rest(id, json, rest),
            unevaluated: self.rest(id, json, "unevaluatedItems"),
            contains_min: (has_contains && json.get("minContains").is_none()).then_some("1"),
        })
    }

    fn rest(&mut self, id: usize, json: &'a Json, key: &'a str) -> Rest {
        match json.get(key) {
            None | Some(Json::Bool(true)) => Rest::Open,
            Some(Json::Bool(false)) => Rest::Closed,
            Some(schema) => Rest::Schema(self.inner(id, key, schema)),
        }
    }
}

fn check_limits(json: &Json) -> Result<(), InvalidSchema> {
    for key in LIMITS {
        if let Some(value) = json.get(key).filter(|value| !matches!(value, Json::Number(_))) {
            return Err(InvalidSchema::new(format!("'{key}' must be a number, not {}", value.kind())));
        }
    }
    if json.get("pattern").is_some_and(|pattern| pattern.as_str().is_none()) {
        return Err(InvalidSchema::new("'pattern' must be a string"));
    }
    Ok(())
}

fn list<'a>(json: &'a Json, key: &str) -> Result<Option<&'a [Json]>, InvalidSchema> {
    let Some(value) = json.get(key) else { return Ok(None) };
    let wrong = || InvalidSchema::new(format!("'{key}' must be a list, not {}", value.kind()));
    value.as_array().map(Some).ok_or_else(wrong)
}

fn entries<'a>(json: &'a Json, key: &str) -> Result<Vec<(&'a str, &'a Json)>, InvalidSchema> {
    let Some(value) = json.get(key) else { return Ok(Vec::new()) };
    let wrong = || InvalidSchema::new(format!("'{key}' must be an object, not {}", value.kind()));
    let object = value.as_object().ok_or_else(wrong)?;
    Ok(object.iter().map(|(name, value)| (name.as_str(), value)).collect())
}

fn names<'a>(value: &'a Json, key: &str) -> Result<Vec<&'a str>, InvalidSchema> {
    let names = value.as_array().map(|items| items.iter().map(Json::as_str));
    let names: Option<Vec<&str>> = names.and_then(Iterator::collect);
    names.ok_or_else(|| InvalidSchema::new(format!("'{key}' must be a list of property names")))
}
