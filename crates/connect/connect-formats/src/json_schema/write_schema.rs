//! Turns Connect's schemas into JSON Schemas, with the attributes that Confluent's converter adds, in its order: a registry would
//! give another order another id.

use ottla_connect_data::json::JsonOptions;
use ottla_connect_data::json::json_schema::{UNION, write_value};
use ottla_connect_data::logical::Logical;
use ottla_connect_data::{DataError, Decimal, Kind, Schema};
use ottla_java::order::{CAPACITY, hash_code, sort_as_map};
use ottla_schema::{Comments, Json, Schema as ParsedSchema, SchemaType};

use super::JsonSchemaOptions;
use super::read_schema::{ENUM, NULL, OWN, VARIANT};

type Result<T> = std::result::Result<T, DataError>;
type Attributes = Vec<(String, Json)>;

/// The JSON Schema of values with this schema.
///
/// # Errors
///
/// Only Java can write such values.
pub(super) fn json_schema(
    options: JsonSchemaOptions,
    values: &JsonOptions,
    schema: &Schema,
) -> Result<ParsedSchema> {
    let json = SchemaWriter { options, values }.schema(schema, None)?;
    ParsedSchema::parse(SchemaType::Json, &json.to_string(), &[])
        .map_err(|error| DataError::new(format!("the schema cannot be written as JSON Schema: {error}")))
}

struct SchemaWriter<'a> {
    options: JsonSchemaOptions,
    /// How defaults are written.
    values: &'a JsonOptions,
}

impl SchemaWriter<'_> {
    /// The schema at a place: the index of a field, or none.
    fn schema(&self, schema: &Schema, index: Option<usize>) -> Result<Json> {
        let is_union = schema.name() == Some(UNION) && matches!(schema.kind(), Kind::Struct(_));
        if !is_union && !schema.is_optional() {
            return self.required(schema, index);
        }
        let mut types = Vec::new();
        if schema.is_optional() {
            types.push(object([attribute("type", text("null"))]));
        }
        if is_union {
            for (place, field) in schema.fields().iter().enumerate() {
                types.push(self.required(&field.schema, Some(place))?);
            }
        } else {
            types.push(self.required(schema, None)?);
        }
        let index = index.map(|index| attribute("connect.index", number(index)));
        Ok(object(index.into_iter().chain([attribute("oneOf", Json::Array(types))])))
    }

    /// The schema without null.
    fn required(&self, schema: &Schema, index: Option<usize>) -> Result<Json> {
        if schema.name() == Some(VARIANT) {
            return Err(DataError::new(
                "values of any type need Java: set ottla.runtime=java in the connector",
            ));
        }
        let ty = |name: &str| attribute("type", text(name));
        let is_enum = matches!(schema.kind(), Kind::String) && schema.parameter(ENUM).is_some();
        // Java's library writes the type of booleans last.
        let mut attributes = match schema.kind() {
            Kind::Boolean => Vec::new(),
            Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64 => vec![ty("integer")],
            Kind::Float32 | Kind::Float64 => vec![ty("number")],
            Kind::Bytes if self.options.has_numbers && Logical::of(schema) == Some(Logical::Decimal) => {
                vec![ty("number")]
            }
            Kind::String if is_enum => vec![attribute("enum", Json::Array(symbols(schema)))],
            Kind::String | Kind::Bytes => vec![ty("string")],
            Kind::Array(_) => vec![ty("array")],
            Kind::Map(key, _) if has_text_keys(key) => vec![ty("object")],
            Kind::Map(..) => vec![ty("array")],
            Kind::Struct(_) if self.options.is_open => vec![ty("object")],
            Kind::Struct(_) => vec![ty("object"), attribute("additionalProperties", Json::Bool(false))],
        };
        attributes.extend(schema.name().map(|name| attribute("title", text(name))));
        attributes.extend(schema.doc().map(|doc| attribute("description", text(doc))));
        if let Some(default) = schema.default_value() {
            let mut json = Vec::new();
            write_value(self.values, schema, default, &mut json)?;
            let json = Json::parse(&String::from_utf8_lossy(&json), Comments::Refused);
            attributes.extend(json.ok().map(|json| attribute("default", shortened(json))));
        }
        attributes.extend(index.map(|index| attribute("connect.index", number(index))));
        attributes.extend(schema.version().map(|version| attribute("connect.version", number(version))));
        let connect_type = match schema.kind() {
            Kind::Int8 => Some("int8"),
            Kind::Int16 => Some("int16"),
            Kind::Int32 => Some("int32"),
            Kind::Int64 => Some("int64"),
            Kind::Float32 => Some("float32"),
            Kind::Float64 => Some("float64"),
            Kind::Bytes => Some("bytes"),
            Kind::Map(..) => Some("map"),
            Kind::Boolean | Kind::String | Kind::Array(_) | Kind::Struct(_) => None,
        };
        attributes.extend(connect_type.map(|name| attribute("connect.type", text(name))));
        let parameters = schema.parameters().iter().filter(|(key, _)| !key.starts_with(OWN));
        let mut parameters: Attributes = parameters.map(|(key, value)| attribute(key, text(value))).collect();
        if !parameters.is_empty() {
            // Java copies them to a second map, which is as small as possible.
            for capacity in [CAPACITY, parameters.len()] {
                sort_as_map(&mut parameters, capacity, |(key, _)| hash_code(key));
            }
            attributes.push(attribute("connect.parameters", object(parameters)));
        }
        attributes.extend(self.content(schema)?);
        Ok(object(attributes))
    }

    /// What follows the attributes.
    fn content(&self, schema: &Schema) -> Result<Option<(String, Json)>> {
        Ok(Some(match schema.kind() {
            Kind::Boolean => attribute("type", text("boolean")),
            Kind::Array(element) => attribute("items", self.schema(element, None)?),
            Kind::Map(key, value) if has_text_keys(key) => {
                attribute("additionalProperties", self.schema(value, None)?)
            }
            Kind::Map(key, value) => {
                let entry = [("key", key, 0), ("value", value, 1)];
                let entry =
                    entry.map(|(name, schema, index)| Ok(attribute(name, self.schema(schema, Some(index))?)));
                let entry = properties(entry.into_iter().collect::<Result<_>>()?);
                attribute(
                    "items",
                    object([attribute("type", text("object")), attribute("properties", entry)]),
                )
            }
            Kind::Struct(fields) if !fields.is_empty() => {
                let field = |(index, field): (usize, &ottla_connect_data::Field)| {
                    Ok(attribute(&field.name, self.schema(&field.schema, Some(index))?))
                };
                let fields = fields.iter().enumerate().map(field).collect::<Result<_>>()?;
                attribute("properties", properties(fields))
            }
            _ => return Ok(None),
        }))
    }
}

/// Only maps whose keys are text are objects.
const fn has_text_keys(key: &Schema) -> bool {
    matches!(key.kind(), Kind::String) && !key.is_optional()
}

/// The properties in the order of Java's map.
fn properties(mut fields: Attributes) -> Json {
    sort_as_map(&mut fields, CAPACITY, |(name, _)| hash_code(name));
    object(fields)
}

fn symbols(schema: &Schema) -> Vec<Json> {
    let parameters = schema.parameters().iter();
    let mut symbols: Vec<&str> =
        parameters.filter_map(|(key, _)| key.strip_prefix(ENUM)?.strip_prefix('.')).collect();
    sort_as_map(&mut symbols, CAPACITY, |symbol| if *symbol == NULL { 0 } else { hash_code(symbol) });
    symbols.into_iter().map(|symbol| if symbol == NULL { Json::Null } else { text(symbol) }).collect()
}

/// Numbers of a default as Java's library writes them: `-2.0` is `-2`, and `1.0E10` is `1.0E+10`.
fn shortened(json: Json) -> Json {
    match json {
        Json::Number(number) if number.contains(['e', 'E']) => {
            let exact = number.parse::<Decimal>().map(|decimal| decimal.to_string());
            Json::Number(exact.unwrap_or(number))
        }
        Json::Number(number) if number.contains('.') => {
            Json::Number(number.trim_end_matches('0').trim_end_matches('.').to_owned())
        }
        Json::Array(items) => Json::Array(items.into_iter().map(shortened).collect()),
        Json::Object(entries) => {
            Json::Object(entries.into_iter().map(|(key, value)| (key, shortened(value))).collect())
        }
        other => other,
    }
}

fn text(text: &str) -> Json {
    Json::String(text.to_owned())
}

fn number(number: impl ToString) -> Json {
    Json::Number(number.to_string())
}

fn attribute(key: &str, value: Json) -> (String, Json) {
    (key.to_owned(), value)
}

fn object(attributes: impl IntoIterator<Item = (String, Json)>) -> Json {
    Json::Object(attributes.into_iter().collect())
}
