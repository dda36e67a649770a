//! Turns JSON Schemas into Connect's schemas.

use std::sync::Arc;

use ottla_connect_data::json::JsonOptions;
use ottla_connect_data::json::json_schema::{UNION, read_value};
use ottla_connect_data::{Bytes, DataError, Field, Kind, Schema};
use ottla_java::order::{CAPACITY, hash_code, sort_as_map};
use ottla_schema::Json;
use ottla_schema::json_schema::{Criterion, JsonSchema, Kind as ShapeKind, Object, Rest, Shape, Shapes};

use super::JsonSchemaOptions;

/// The beginning of the converter's own parameters.
pub(super) const OWN: &str = "io.confluent.connect.json";
/// The parameter of an enum, and the beginning of those with its symbols.
pub(super) const ENUM: &str = "io.confluent.connect.json.Enum";
/// Stands for null among the symbols.
pub(super) const NULL: &str = "<NULL>";
/// The name of structs that hold any JSON in a binary form.
pub(super) const VARIANT: &str = "org.apache.kafka.connect.data.Variant";

/// Types within a schema. One that uses others several times can grow exponentially.
const TYPES_MAX: usize = 100_000;

type Result<T> = std::result::Result<T, DataError>;

/// Connect's schema of values with a JSON Schema. `version` is that of the subject, for schemas that do not tell theirs.
///
/// # Errors
///
/// Connect has no such schema.
pub(super) fn connect_schema(
    options: JsonSchemaOptions,
    values: &JsonOptions,
    schema: &JsonSchema,
    version: Option<i32>,
) -> Result<Arc<Schema>> {
    let shapes = schema.shapes().map_err(|error| DataError::new(error.to_string()))?;
    let mut reader = SchemaReader { options, values, shapes: &shapes, open: Vec::new(), left: TYPES_MAX };
    reader.schema(shapes.root, Place { version, is_optional: false, is_part: false }).map(Schema::shared)
}

/// What a schema has from the place where it stands.
#[derive(Debug, Clone, Copy, Default)]
struct Place {
    version: Option<i32>,
    is_optional: bool,
    /// Whether it is one of several types in one JSON object, whose title and default are those of the whole.
    is_part: bool,
}

struct SchemaReader<'a> {
    options: JsonSchemaOptions,
    /// How defaults are read.
    values: &'a JsonOptions,
    shapes: &'a Shapes<'a>,
    /// The shapes around the current one.
    open: Vec<usize>,
    left: usize,
}

impl<'a> SchemaReader<'a> {
    fn schema(&mut self, id: usize, place: Place) -> Result<Schema> {
        let id = self.shapes.target(id);
        self.left = self.left.checked_sub(1).ok_or_else(|| {
            DataError::new(format!("the JSON Schema exceeds the maximum of {TYPES_MAX} nested types"))
        })?;
        if self.open.contains(&id) {
            return Err(java("a part of the JSON Schema is recursive"));
        }
        self.open.push(id);
        let schema = self.made(id, place);
        self.open.pop();
        schema
    }

    fn made(&mut self, id: usize, place: Place) -> Result<Schema> {
        let shapes = self.shapes;
        let shape = shapes.get(id);
        let connect_type = text(shape, "connect.type").filter(|_| !place.is_part);
        let schema = match &shape.kind {
            ShapeKind::Boolean => Schema::new(Kind::Boolean),
            ShapeKind::Number { is_integer } => number(*is_integer, connect_type)?,
            ShapeKind::String if connect_type == Some("bytes") => Schema::new(Kind::Bytes),
            ShapeKind::String => Schema::new(Kind::String),
            ShapeKind::Const(value) => enumeration(std::slice::from_ref(*value)),
            ShapeKind::Enum(values) => enumeration(values),
            ShapeKind::Combined(Criterion::All, members) => return self.all_of(shape, members, place),
            ShapeKind::Combined(_, members) => {
                let is_null = |id: &&usize| matches!(shapes.get(**id).kind, ShapeKind::Null);
                let others: Vec<usize> = members.iter().filter(|id| !is_null(id)).copied().collect();
                let inner = |id: usize| Place { is_part: is_part(shape, shapes.get(id)), ..place };
                match (&*others, members.len()) {
                    ([only], 1) if self.options.flattens_single => {
                        return self
                            .schema(*only, Place { version: None, is_optional: false, ..inner(*only) });
                    }
                    ([only], 2) => return self.schema(*only, Place { is_optional: true, ..inner(*only) }),
                    _ => self.union(shape, &others, others.len() < members.len())?,
                }
            }
            ShapeKind::Array(array) => {
                let missing = || DataError::new("Array schema did not specify the items type");
                let items = array.items.ok_or_else(missing)?;
                match &shapes.get(items).kind {
                    ShapeKind::Object(entry) if connect_type == Some("map") => {
                        let mut part = |name: &str| {
                            let id = entry.properties.get(name);
                            let missing = || {
                                DataError::new(format!(
                                    "the entries of a map do not have the property '{name}'"
                                ))
                            };
                            self.schema(*id.ok_or_else(missing)?, Place::default())
                        };
                        Schema::map_of(part("key")?, part("value")?)
                    }
                    _ => Schema::array_of(self.schema(items, Place::default())?),
                }
            }
            ShapeKind::Object(object) => match (connect_type, object.additional) {
                (Some("map"), Rest::Schema(values)) => {
                    Schema::map_of(Schema::new(Kind::String), self.schema(values, Place::default())?)
                }
                _ => Schema::new(Kind::Struct(self.fields(object)?)),
            },
            ShapeKind::Any => return Err(java("a part of the JSON Schema allows values of any type")),
            ShapeKind::Null
            | ShapeKind::Never
            | ShapeKind::Not(_)
            | ShapeKind::Conditional
            | ShapeKind::Reference(_) => {
                return Err(DataError::new("a part of the JSON Schema does not declare a type"));
            }
        };
        self.finish(shape, schema, place)
    }

    /// The attributes that all types may have.
    fn finish(&self, shape: &Shape<'_>, mut schema: Schema, place: Place) -> Result<Schema> {
        let own = |key: &str| shape.source.get(key).filter(|_| !place.is_part);
        if let Some(title) = own("title").and_then(Json::as_str).filter(|_| schema.name().is_none()) {
            schema = schema.named(title);
        }
        let version = match own("connect.version") {
            Some(Json::Number(number)) => number.parse().ok(),
            _ => place.version,
        };
        if let Some(version) = version {
            schema = schema.versioned(version);
        }
        if let Some(doc) = own("description").and_then(Json::as_str) {
            schema = schema.documented(doc);
        }
        for (key, value) in own("connect.parameters").and_then(Json::as_object).into_iter().flatten() {
            schema = schema.with_parameter(key.as_str(), value.as_str().unwrap_or_default());
        }
        if let Some(default) = own("default").filter(|default| **default != Json::Null) {
            let wrong =
                |error| DataError::new(format!("the default {default} does not match its type: {error}"));
            let json = Bytes::from(default.to_string());
            schema =
                schema.clone().with_default(read_value(self.values, &schema.shared(), &json).map_err(wrong)?);
        }
        Ok(if place.is_optional { schema.optional() } else { schema })
    }

    /// The properties in their order in Connect: by `connect.index`, else that of Java's map.
    fn fields(&mut self, object: &Object<'a>) -> Result<Vec<Field>> {
        let mut properties: Vec<(&str, usize)> =
            object.properties.iter().map(|(name, id)| (*name, *id)).collect();
        sort_as_map(&mut properties, CAPACITY, |(name, _)| hash_code(name));
        let shapes = self.shapes;
        let mut ordered: Vec<(usize, &str, usize)> = Vec::with_capacity(properties.len());
        for (place, (name, id)) in properties.into_iter().enumerate() {
            let index = match shapes.source(id).get("connect.index") {
                Some(Json::Number(index)) => index.parse().ok(),
                _ => None,
            };
            ordered.push((index.unwrap_or(place), name, id));
        }
        ordered.sort_by_key(|(index, ..)| *index);
        ordered
            .into_iter()
            .map(|(_, name, id)| self.field(name, id, object.required.contains(&name)))
            .collect()
    }

    fn field(&mut self, name: &str, id: usize, is_required: bool) -> Result<Field> {
        let is_optional = self.options.has_optional && !is_required;
        let schema = self.schema(id, Place { is_optional, ..Place::default() });
        let schema = schema.map_err(|error| DataError::new(format!("{name}: {error}")))?;
        Ok(Field::new(name, schema))
    }

    /// A struct with one field for each type of a union.
    fn union(&mut self, shape: &Shape<'_>, types: &[usize], is_optional: bool) -> Result<Schema> {
        let mut fields = Vec::with_capacity(types.len());
        for (place, id) in types.iter().enumerate() {
            let is_part = is_part(shape, self.shapes.get(*id));
            let schema = self.schema(*id, Place { is_optional: true, is_part, version: None })?;
            fields.push(Field::new(format!("{UNION}.field.{place}"), schema));
        }
        let schema = Schema::of_fields(fields).named(UNION);
        Ok(if is_optional { schema.optional() } else { schema })
    }

    /// `allOf`, and objects with several keywords such as `type` and `enum`: the properties of all members, or else the member
    /// that says most.
    fn all_of(&mut self, shape: &Shape<'_>, members: &[usize], place: Place) -> Result<Schema> {
        let mut properties: Vec<(&str, usize, bool)> = Vec::new();
        self.collect(members, &mut properties, 0);
        if !properties.is_empty() {
            let fields =
                properties.into_iter().map(|(name, id, is_required)| self.field(name, id, is_required));
            let schema = Schema::new(Kind::Struct(fields.collect::<Result<_>>()?));
            return Ok(if place.is_optional { schema.optional() } else { schema });
        }
        let shapes = self.shapes;
        let find = |is_wanted: fn(&ShapeKind<'_>) -> bool| {
            members.iter().rev().copied().find(|id| is_wanted(&shapes.get(*id).kind))
        };
        let combined = find(|kind| matches!(kind, ShapeKind::Combined(..)));
        let constant = find(|kind| matches!(kind, ShapeKind::Const(_)));
        let symbols = find(|kind| matches!(kind, ShapeKind::Enum(_)));
        let string = find(|kind| matches!(kind, ShapeKind::String));
        let number = find(|kind| matches!(kind, ShapeKind::Number { .. }));
        let found = match (combined, constant, symbols) {
            (Some(combined), ..) => Some(combined),
            (_, Some(_), _) => string.or(number),
            (_, _, Some(symbols)) => string.map(|_| symbols).or(number),
            _ => number.or(string).or_else(|| members.iter().copied().find(|id| shapes.target(*id) != *id)),
        };
        let found = found.ok_or_else(|| {
            DataError::new("an allOf in the JSON Schema cannot be mapped to a Connect type")
        })?;
        let is_part = is_part(shape, shapes.get(found));
        self.schema(found, Place { is_part, ..place })
    }

    /// The properties of objects among the members, and of those in an `allOf`; a later one replaces an earlier one.
    fn collect(&self, members: &[usize], properties: &mut Vec<(&'a str, usize, bool)>, depth: usize) {
        for id in members {
            match &self.shapes.get(*id).kind {
                ShapeKind::Combined(Criterion::All, members) if depth < 100 => {
                    self.collect(members, properties, depth + 1);
                }
                ShapeKind::Object(object) => {
                    let mut found: Vec<_> = object.properties.iter().map(|(name, id)| (*name, *id)).collect();
                    sort_as_map(&mut found, CAPACITY, |(name, _)| hash_code(name));
                    for (name, id) in found {
                        let property = (name, id, object.required.contains(&name));
                        match properties.iter_mut().find(|(known, ..)| *known == name) {
                            Some(known) => *known = property,
                            None => properties.push(property),
                        }
                    }
                }
                _ => {}
            }
        }
    }
}

/// Whether a member of a combination is only a keyword of the same JSON object.
fn is_part(whole: &Shape<'_>, member: &Shape<'_>) -> bool {
    std::ptr::eq(whole.source, member.source)
}

fn text<'a>(shape: &Shape<'a>, key: &str) -> Option<&'a str> {
    shape.source.get(key).and_then(Json::as_str)
}

fn number(is_integer: bool, connect_type: Option<&str>) -> Result<Schema> {
    Ok(Schema::new(match connect_type {
        None if is_integer => Kind::Int64,
        None => Kind::Float64,
        Some("int8") => Kind::Int8,
        Some("int16") => Kind::Int16,
        Some("int32") => Kind::Int32,
        Some("int64") => Kind::Int64,
        Some("float32") => Kind::Float32,
        Some("float64") => Kind::Float64,
        Some("bytes") => Kind::Bytes,
        Some(other) => return Err(DataError::new(format!("connect.type={other} is unknown"))),
    }))
}

fn enumeration(values: &[Json]) -> Schema {
    let start = Schema::new(Kind::String).with_parameter(ENUM, "");
    values.iter().fold(start, |schema, value| {
        let symbol = match value {
            Json::Null => NULL.to_owned(),
            Json::String(text) => text.clone(),
            other => other.to_string(),
        };
        schema.with_parameter(format!("{ENUM}.{symbol}"), symbol)
    })
}

fn java(problem: &str) -> DataError {
    DataError::new(format!("{problem}, which needs Java: set ottla.runtime=java in the connector"))
}
