//! Turns Connect's schemas into Avro's, with the attributes that Confluent's converter adds, in its order: a registry would
//! give another order another id.

use ottla_connect_data::logical::{self, Logical};
use ottla_connect_data::{DataError, Kind, Schema};
use ottla_schema::{Json, Schema as ParsedSchema, SchemaType};

use super::defaults::default_json;
use super::names::{
    ANYTHING, DEFAULT_NAME, ENUM, ENUM_DEFAULT, ENUM_DOC, FIELD_DEFAULT, FIELD_DOC, FIXED_SIZE, MAP_ENTRY,
    NAMESPACE, PRECISION, RECORD_DOC, has_text_keys, is_fixed, is_union, join,
};
use super::options::AvroOptions;

/// The precision of decimals that do not tell theirs.
const PRECISION_DEFAULT: i32 = 64;

/// Attributes in their order.
type Attributes = Vec<(String, Json)>;

/// The Avro schema of values with this schema; without one, of any values.
///
/// # Errors
///
/// Avro does not allow a name, or two types have the same.
pub(super) fn avro_schema(options: AvroOptions, schema: Option<&Schema>) -> Result<ParsedSchema, DataError> {
    let json = match schema {
        None => anything(),
        Some(schema) => SchemaWriter { options, named: Vec::new(), unnamed: Vec::new() }.schema(schema)?,
    };
    ParsedSchema::parse(SchemaType::Avro, &json.to_string(), &[]).map_err(|error| {
        let remedy = match options.scrubs_names {
            true => "; if two names collide after scrubbing, set field.name.adjustment.mode=avro_unicode in Debezium's source",
            false => "; set scrub.invalid.names=true to replace invalid characters in names",
        };
        DataError::new(format!("the schema cannot be written as Avro: {error}{remedy}"))
    })
}

struct SchemaWriter<'a> {
    options: AvroOptions,
    /// Types that are defined already, by their full names. Further uses only name them.
    named: Vec<(String, &'a Schema)>,
    /// Structs without a name, with the one that they have got.
    unnamed: Vec<(&'a Schema, String)>,
}

impl<'a> SchemaWriter<'a> {
    fn schema(&mut self, schema: &'a Schema) -> Result<Json, DataError> {
        let null = || text("null");
        if is_union(schema) {
            let mut types: Vec<Json> = schema.is_optional().then(null).into_iter().collect();
            for field in schema.fields() {
                types.push(self.required(&field.schema)?);
            }
            return Ok(Json::Array(types));
        }
        let required = self.required(schema)?;
        Ok(match schema.default_value() {
            _ if !schema.is_optional() => required,
            // The default of a field must have the union's first type. Java makes no difference for structs.
            Some(_) if !matches!(schema.kind(), Kind::Struct(_)) => Json::Array(vec![required, null()]),
            _ => Json::Array(vec![null(), required]),
        })
    }

    /// The type without null.
    fn required(&mut self, schema: &'a Schema) -> Result<Json, DataError> {
        let mut connect_type = None;
        let mut attributes = match schema.kind() {
            Kind::Int8 => {
                connect_type = Some("int8");
                simple("int")
            }
            Kind::Int16 => {
                connect_type = Some("int16");
                simple("int")
            }
            Kind::Int32 => simple("int"),
            Kind::Int64 => simple("long"),
            Kind::Float32 => simple("float"),
            Kind::Float64 => simple("double"),
            Kind::Boolean => simple("boolean"),
            Kind::String if self.options.is_enhanced && schema.parameter(ENUM).is_some() => {
                match self.enumeration(schema)? {
                    Definition::Known(name) => return Ok(name),
                    Definition::New(attributes) => attributes,
                }
            }
            Kind::String => simple("string"),
            Kind::Bytes if is_fixed(schema) => match self.fixed(schema)? {
                Definition::Known(name) => return Ok(name),
                Definition::New(attributes) => attributes,
            },
            Kind::Bytes => simple("bytes"),
            Kind::Array(element) => {
                vec![("type".to_owned(), text("array")), ("items".to_owned(), self.schema(element)?)]
            }
            Kind::Map(key, value) if has_text_keys(key) => {
                vec![("type".to_owned(), text("map")), ("values".to_owned(), self.schema(value)?)]
            }
            Kind::Map(key, value) => {
                vec![
                    ("type".to_owned(), text("array")),
                    ("items".to_owned(), self.entry(schema, key, value)?),
                ]
            }
            Kind::Struct(_) => match self.record(schema)? {
                Definition::Known(name) => return Ok(name),
                Definition::New(attributes) => attributes,
            },
        };
        let is_decimal = Logical::of(schema) == Some(Logical::Decimal);
        if is_decimal {
            let precision = schema.parameter(PRECISION).and_then(|precision| precision.parse().ok());
            set(&mut attributes, "scale", number(logical::scale(schema)?));
            set(&mut attributes, "precision", number(precision.unwrap_or(PRECISION_DEFAULT)));
        }
        if self.options.has_meta_data {
            self.meta_data(schema, connect_type, &mut attributes);
        }
        let logical_type = match Logical::of(schema) {
            None => None,
            Some(Logical::Decimal) => Some("decimal"),
            Some(Logical::Date) => Some("date"),
            Some(Logical::Time) => Some("time-millis"),
            Some(Logical::Timestamp) => Some("timestamp-millis"),
        };
        if let Some(logical_type) = logical_type {
            set(&mut attributes, "logicalType", text(logical_type));
        }
        for (key, value) in schema.parameters().iter().filter(|(key, _)| key.starts_with("avro")) {
            set(&mut attributes, key, text(value));
        }
        Ok(object(attributes))
    }

    fn meta_data(&self, schema: &Schema, connect_type: Option<&str>, attributes: &mut Attributes) {
        if let Some(doc) = schema.doc() {
            set(attributes, "connect.doc", text(doc));
        }
        if let Some(version) = schema.version() {
            set(attributes, "connect.version", number(version));
        }
        let parameters = schema.parameters().iter().filter(|(key, _)| key != FIELD_DEFAULT);
        let parameters: Attributes = parameters.map(|(key, value)| (key.to_string(), text(value))).collect();
        if !parameters.is_empty() {
            set(attributes, "connect.parameters", object(parameters));
        }
        if let Some(default) = schema.default_value()
            && schema.parameter(FIELD_DEFAULT).is_none()
        {
            set(attributes, "connect.default", default_json(self.options, schema, default).0);
        }
        if let Some(name) = schema.name() {
            set(attributes, "connect.name", text(name));
        }
        if let Some(connect_type) = connect_type {
            set(attributes, "connect.type", text(connect_type));
        }
    }

    fn record(&mut self, schema: &'a Schema) -> Result<Definition, DataError> {
        let name = match schema.name() {
            Some(name) => self.options.split(name),
            None => {
                if let Some((_, name)) = self.unnamed.iter().find(|(known, _)| are_alike(known, schema)) {
                    return Ok(Definition::Known(text(name)));
                }
                let number = self.unnamed.len() + 1;
                let number = if number == 1 { String::new() } else { number.to_string() };
                let name = (Some(NAMESPACE.to_owned()), format!("{DEFAULT_NAME}{number}"));
                self.unnamed.push((schema, join(&name)));
                name
            }
        };
        if let Some(known) = self.known(schema, &name)? {
            return Ok(Definition::Known(known));
        }
        let mut attributes = named("record", &name);
        if let Some(doc) = schema.parameter(RECORD_DOC) {
            set(&mut attributes, "doc", text(doc));
        }
        let mut fields = Vec::with_capacity(schema.fields().len());
        let mut scrubbed = Vec::new();
        for field in schema.fields() {
            let doc = schema.parameter(&format!("{FIELD_DOC}{}", field.name));
            let mut name = self.options.name(&field.name);
            let is_renamed = self.options.keeps_names && *name != *field.name;
            // Scrubbing may give two fields one name.
            while is_renamed && (schema.field(&name).is_some() || scrubbed.contains(&name)) {
                name.to_mut().push('_');
            }

            let mut written = self.field(&name, &field.schema, doc)?;
            if is_renamed && let Json::Object(attributes) = &mut written {
                attributes.insert(super::names::ORIGINAL_NAME.to_owned(), text(&field.name));
                scrubbed.push(name);
            }
            fields.push(written);
        }
        set(&mut attributes, "fields", Json::Array(fields));
        Ok(Definition::New(attributes))
    }

    fn field(&mut self, name: &str, schema: &'a Schema, doc: Option<&str>) -> Result<Json, DataError> {
        let mut attributes = vec![("name".to_owned(), text(name)), ("type".to_owned(), self.schema(schema)?)];
        if let Some(doc) = doc {
            set(&mut attributes, "doc", text(doc));
        }
        match schema.default_value().map(|default| default_json(self.options, schema, default)) {
            Some((default, true)) => set(&mut attributes, "default", default),
            // Avro cannot express it as a field's default, only as an attribute.
            Some((_, false)) => {}
            None if schema.is_optional() => set(&mut attributes, "default", Json::Null),
            None => {}
        }
        Ok(object(attributes))
    }

    /// The record of a map's entries, whose keys are not text.
    fn entry(&mut self, map: &'a Schema, key: &'a Schema, value: &'a Schema) -> Result<Json, DataError> {
        let name = match map.name() {
            Some(name) => self.options.split(name),
            None => (Some(NAMESPACE.to_owned()), MAP_ENTRY.to_owned()),
        };
        if let Some(known) = self.known(map, &name)? {
            return Ok(known);
        }
        let mut attributes = named("record", &name);
        let fields = vec![self.field("key", key, None)?, self.field("value", value, None)?];
        set(&mut attributes, "fields", Json::Array(fields));
        if map.name().is_some() {
            set(&mut attributes, "connect.internal.type", text(MAP_ENTRY));
        }
        Ok(object(attributes))
    }

    fn enumeration(&mut self, schema: &'a Schema) -> Result<Definition, DataError> {
        let name = self.options.split(schema.parameter(ENUM).unwrap_or_default());
        if let Some(known) = self.known(schema, &name)? {
            return Ok(Definition::Known(known));
        }
        let mut attributes = named("enum", &name);
        let short = schema.name().map_or_else(|| DEFAULT_NAME.to_owned(), |name| self.options.split(name).1);
        if let Some(doc) = schema.parameter(&format!("{ENUM_DOC}{short}")) {
            set(&mut attributes, "doc", text(doc));
        }
        let symbols = schema.parameters().iter().filter_map(|(key, _)| symbol_of(key)).map(text);
        set(&mut attributes, "symbols", Json::Array(symbols.collect()));
        if let Some(default) = schema.parameter(&format!("{ENUM_DEFAULT}{short}")) {
            set(&mut attributes, "default", text(default));
        }
        Ok(Definition::New(attributes))
    }

    fn fixed(&mut self, schema: &'a Schema) -> Result<Definition, DataError> {
        let name = self.options.split(schema.name().unwrap_or_default());
        if let Some(known) = self.known(schema, &name)? {
            return Ok(Definition::Known(known));
        }
        let mut attributes = named("fixed", &name);
        let size = schema.parameter(FIXED_SIZE).unwrap_or_default().to_owned();
        let is_number = !size.is_empty() && size.bytes().all(|digit| digit.is_ascii_digit());
        let wrong = || DataError::new(format!("the parameter {FIXED_SIZE}={size} is not a number"));
        set(&mut attributes, "size", is_number.then(|| Json::Number(size.clone())).ok_or_else(wrong)?);
        Ok(Definition::New(attributes))
    }

    /// The name of a type that is defined already. If it is not, it counts as defined from now on.
    fn known(
        &mut self,
        schema: &'a Schema,
        name: &(Option<String>, String),
    ) -> Result<Option<Json>, DataError> {
        let full = join(name);
        let Some((_, known)) = self.named.iter().find(|(known, _)| *known == full) else {
            self.named.push((full, schema));
            return Ok(None);
        };
        let is_same = known.kind() == schema.kind()
            && (matches!(schema.kind(), Kind::Struct(_) | Kind::Map(..))
                || known.parameters() == schema.parameters());
        if is_same {
            return Ok(Some(text(&full)));
        }
        Err(DataError::new(format!(
            "the schema has two different types named {full}, which Avro does not allow"
        )))
    }
}

/// A named type: its attributes at its first use, later only its name.
enum Definition {
    Known(Json),
    New(Attributes),
}

/// Whether schemas differ at most in whether they are optional.
fn are_alike(left: &Schema, right: &Schema) -> bool {
    let others = |schema: &'_ Schema| (schema.version(), schema.doc().map(str::to_owned));
    left.kind() == right.kind()
        && others(left) == others(right)
        && left.parameters() == right.parameters()
        && left.default_value() == right.default_value()
}

/// The symbol of an enum that a parameter names.
fn symbol_of(parameter: &str) -> Option<&str> {
    parameter.strip_prefix(ENUM)?.strip_prefix('.')
}

fn text(text: &str) -> Json {
    Json::String(text.to_owned())
}

fn number(number: i32) -> Json {
    Json::Number(number.to_string())
}

fn object(attributes: Attributes) -> Json {
    Json::Object(attributes.into_iter().collect())
}

fn simple(kind: &str) -> Attributes {
    vec![("type".to_owned(), text(kind))]
}

fn named(kind: &str, (namespace, short): &(Option<String>, String)) -> Attributes {
    let mut attributes = simple(kind);
    set(&mut attributes, "name", text(short));
    // Without a namespace of its own, the type would have that of the type around it.
    set(&mut attributes, "namespace", text(namespace.as_deref().unwrap_or_default()));
    attributes
}

/// Sets an attribute, in its place if there is one already.
fn set(attributes: &mut Attributes, key: &str, value: Json) {
    match attributes.iter_mut().find(|(known, _)| known == key) {
        Some(attribute) => attribute.1 = value,
        None => attributes.push((key.to_owned(), value)),
    }
}

/// The type of values without a schema: a record of which at most one field has a value.
fn anything() -> Json {
    let optional = |name: &str, kind: Json| {
        let types = Json::Array(vec![text("null"), kind]);
        let field = [("name", text(name)), ("type", types), ("default", Json::Null)];
        object(field.map(|(key, value)| (key.to_owned(), value)).into())
    };
    let required =
        |name: &str| object(vec![("name".to_owned(), text(name)), ("type".to_owned(), text(ANYTHING))]);
    let array = |items: Json| object(vec![("type".to_owned(), text("array")), ("items".to_owned(), items)]);
    let namespace = Some(NAMESPACE.to_owned());
    let mut entry = named("record", &(namespace.clone(), MAP_ENTRY.to_owned()));
    set(&mut entry, "fields", Json::Array(vec![required("key"), required("value")]));
    let mut fields: Vec<Json> = ["boolean", "bytes", "double", "float", "int", "long", "string"]
        .iter()
        .map(|kind| optional(kind, text(kind)))
        .collect();
    fields.push(optional("array", array(text(ANYTHING))));
    fields.push(optional("map", array(object(entry))));
    let mut record = named("record", &(namespace, "Anything".to_owned()));
    set(&mut record, "fields", Json::Array(fields));
    object(record)
}
