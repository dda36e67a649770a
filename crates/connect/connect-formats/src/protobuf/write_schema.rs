//! Turns Connect's schemas into Protobuf's, with the text that Confluent's converter registers: a registry would give another
//! text another id.

use std::fmt::Write as _;

use ottla_connect_data::logical::Logical;
use ottla_connect_data::{DataError, Kind, Schema};
use ottla_schema::protobuf::Scalar;
use ottla_schema::{Schema as ParsedSchema, SchemaType};

use super::names::{
    DEFAULT_NAME, ENTRY, ENUM, PRECISION, TAG, TYPE, VARIANT, WRAPPER, WRAPPERS, entry_name, is_union, short,
};
use super::options::ProtobufOptions;

/// The schema of values that are no structs. Protobuf has only messages, so each is one that holds the value.
const SINGLE_VALUES: &str = include_str!("wrappers.proto");

type Result<T> = std::result::Result<T, DataError>;

/// The Protobuf schema of values with this schema. Their message is the first one, or one of `google.protobuf`.
///
/// # Errors
///
/// Protobuf does not allow a name, or has no such values.
pub(super) fn protobuf_schema(options: ProtobufOptions, schema: Option<&Schema>) -> Result<ParsedSchema> {
    let schema = schema.ok_or_else(|| {
        DataError::new(
            "ProtobufConverter requires values with a schema; use JsonConverter for schemaless values",
        )
    })?;
    let text = match schema.kind() {
        Kind::Struct(_) => SchemaWriter { options, imports: Vec::new(), unnamed: 0 }.file(schema)?,
        kind @ (Kind::Array(_) | Kind::Map(..)) => return Err(single(kind.name())),
        // Confluent's converter loses these values.
        _ if Logical::of(schema).is_some() => return Err(single(short(schema.name().unwrap_or_default()))),
        _ => SINGLE_VALUES.to_owned(),
    };
    ParsedSchema::parse(SchemaType::Protobuf, &text, &[])
        .map_err(|error| DataError::new(format!("the schema cannot be written as Protobuf: {error}")))
}

fn single(what: &str) -> DataError {
    DataError::new(format!(
        "a value of the type {what} is not a Protobuf message; use the transform HoistField to wrap it in a message"
    ))
}

/// The name of the message for values that are no structs.
pub(super) fn wrapper_of(kind: &Kind) -> Option<&'static str> {
    let wanted = match kind {
        Kind::Int8 | Kind::Int16 | Kind::Int32 => Scalar::Int32,
        Kind::Int64 => Scalar::Int64,
        Kind::Float32 => Scalar::Float,
        Kind::Float64 => Scalar::Double,
        Kind::Boolean => Scalar::Bool,
        Kind::String => Scalar::String,
        Kind::Bytes => Scalar::Bytes,
        Kind::Array(_) | Kind::Map(..) | Kind::Struct(_) => return None,
    };
    WRAPPERS.iter().find(|(_, scalar)| *scalar == wanted).map(|(name, _)| *name)
}

struct SchemaWriter {
    options: ProtobufOptions,
    imports: Vec<&'static str>,
    /// How many structs and maps without a name there were.
    unnamed: usize,
}

/// The declarations within a message.
#[derive(Default)]
struct Body {
    name: String,
    fields: String,
    /// Messages and enums, each with its name.
    types: Vec<(String, String)>,
    /// The structs and maps that the message itself and those within it stand for, each with its name.
    schemas: Vec<(String, Schema)>,
}

/// The place of a field.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Message,
    OneOf,
    /// Within the entries of a map.
    Entry,
}

impl SchemaWriter {
    fn file(mut self, schema: &Schema) -> Result<String> {
        let name = self.name_of(schema);
        let (package, name) = name.rsplit_once('.').unwrap_or(("", &name));
        let message = self.message(name, schema)?;
        let mut text = "syntax = \"proto3\";\n".to_owned();
        if !package.is_empty() {
            let parts: Vec<_> = package.split('.').map(|part| self.valid(part)).collect::<Result<_>>()?;
            let _ = writeln!(text, "package {};", parts.join("."));
        }
        for import in &self.imports {
            let _ = writeln!(text, "import \"{import}\";");
        }
        text.push_str(&message);
        Ok(text)
    }

    fn name_of(&mut self, schema: &Schema) -> String {
        match schema.name().filter(|name| !name.is_empty()) {
            Some(name) => name.to_owned(),
            None => {
                self.unnamed += 1;
                format!("{DEFAULT_NAME}{}", self.unnamed)
            }
        }
    }

    /// A name that Protobuf allows.
    fn valid(&self, name: &str) -> Result<String> {
        let name = self.options.name(name);
        let is_valid = name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
            && !name.starts_with(|first: char| first.is_ascii_digit())
            && !name.is_empty();
        let invalid = || {
            DataError::new(format!(
                "the name '{name}' is not allowed in Protobuf; set scrub.invalid.names=true to replace invalid characters"
            ))
        };
        is_valid.then(|| name.to_string()).ok_or_else(invalid)
    }

    fn message(&mut self, name: &str, schema: &Schema) -> Result<String> {
        let mut body = Body { name: self.valid(name)?, ..Body::default() };
        body.schemas.push((body.name.clone(), schema.clone()));
        let members = schema.fields().iter().filter(|field| is_union(&field.schema));
        let members = members.flat_map(|field| field.schema.fields());
        let tagged = schema.fields().iter().chain(members);
        let taken: Vec<i32> = tagged.filter_map(|field| tag_of(&field.schema)).collect();
        let mut next = 1;
        for field in schema.fields() {
            let number = tag_of(&field.schema).unwrap_or_else(|| {
                while taken.contains(&next) {
                    next += 1;
                }
                next += 1;
                next - 1
            });
            if is_union(&field.schema) {
                self.oneof(&field.schema, &mut body)?;
            } else {
                self.field(&field.name, &field.schema, number, Place::Message, &mut body)?;
            }
        }
        Ok(body.finish())
    }

    fn oneof(&mut self, schema: &Schema, body: &mut Body) -> Result<()> {
        let name = self.valid(short(schema.name().unwrap_or_default()))?;
        let _ = writeln!(body.fields, "oneof {name} {{");
        for member in schema.fields() {
            let missing =
                || DataError::new(format!("the field {} of a oneof has no parameter {TAG}", member.name));
            let number = tag_of(&member.schema).ok_or_else(missing)?;
            self.field(&member.name, &member.schema, number, Place::OneOf, body)?;
        }
        body.fields.push_str("}\n");
        Ok(())
    }

    fn field(
        &mut self,
        name: &str,
        schema: &Schema,
        number: i32,
        place: Place,
        body: &mut Body,
    ) -> Result<()> {
        let name = self.valid(name)?;
        let label = match schema.kind() {
            Kind::Array(_) | Kind::Map(..) => "repeated ",
            _ if self.options.has_optional && schema.is_optional() && place == Place::Message => "optional ",
            _ => "",
        };
        let schema = if let Kind::Array(element) = schema.kind() { element } else { schema };
        let mut parameters = Vec::new();
        let ty = self.ty(&name, schema, place, body, &mut parameters)?;
        let _ = write!(body.fields, "{label}{ty} {name} = {number}");
        if !parameters.is_empty() {
            let entries: Vec<String> = parameters
                .iter()
                .map(|(key, value)| match *key {
                    // Older versions wrote them in this order.
                    "precision" | "scale" => format!("{{ value: {value:?}, key: {key:?} }}"),
                    _ => format!("{{ key: {key:?}, value: {value:?} }}"),
                })
                .collect();
            let _ =
                write!(body.fields, " [(confluent.field_meta) = {{ params: [ {} ] }}]", entries.join(", "));
        }
        body.fields.push_str(";\n");
        Ok(())
    }

    /// The type of a field. Messages and enums are declared in the message around it.
    fn ty(
        &mut self,
        field: &str,
        schema: &Schema,
        place: Place,
        body: &mut Body,
        parameters: &mut Vec<(&'static str, String)>,
    ) -> Result<String> {
        if let Some(logical) = Logical::of(schema) {
            if logical == Logical::Decimal {
                for (key, parameter) in [("precision", PRECISION), ("scale", "scale")] {
                    let value = schema.parameter(parameter).and_then(|value| value.parse::<i32>().ok());
                    parameters.extend(value.map(|value| (key, value.to_string())));
                }
            }
            let (ty, import) = match logical {
                Logical::Decimal => ("confluent.type.Decimal", "confluent/type/decimal.proto"),
                Logical::Date => ("google.type.Date", "google/type/date.proto"),
                Logical::Time => ("google.type.TimeOfDay", "google/type/timeofday.proto"),
                Logical::Timestamp => ("google.protobuf.Timestamp", "google/protobuf/timestamp.proto"),
            };
            return Ok(self.imported(ty, import));
        }
        if schema.name() == Some(VARIANT) {
            return Ok(self.imported("confluent.type.Variant", "confluent/type/variant.proto"));
        }
        if let Some(name) =
            schema.parameter(ENUM).filter(|_| matches!(schema.kind(), Kind::String | Kind::Int32))
        {
            return self.enumeration(name, schema, body);
        }
        let scalar = match schema.kind() {
            Kind::Int8 => {
                parameters.push(("connect.type", "int8".to_owned()));
                "int32"
            }
            Kind::Int16 => {
                parameters.push(("connect.type", "int16".to_owned()));
                "int32"
            }
            Kind::Int32 => "int32",
            Kind::Int64 => "int64",
            Kind::Float32 => "float",
            Kind::Float64 => "double",
            Kind::Boolean => "bool",
            Kind::String => "string",
            Kind::Bytes => "bytes",
            Kind::Array(_) => return Err(DataError::new("Protobuf does not support lists of lists")),
            Kind::Map(key, value) => {
                let name = self.name_of(schema);
                let name = self.valid(&entry_name(&self.valid(short(&name))?))?;
                let name = body.name_for(name.strip_suffix(ENTRY).unwrap_or(&name), ENTRY, schema);
                if !body.declares(&name) {
                    let mut entry = Body { name: name.clone(), ..Body::default() };
                    self.field("key", key, 1, Place::Entry, &mut entry)?;
                    self.field("value", value, 2, Place::Entry, &mut entry)?;
                    body.types.push((name.clone(), entry.finish()));
                }
                return Ok(name);
            }
            Kind::Struct(_) => {
                let name = self.name_of(schema);
                let mut name = self.valid(short(&name))?;
                if name == field {
                    // A message and a field in the same message have different names.
                    name.push_str("Message");
                }
                let name = body.name_for(&name, "", schema);
                // The name of the message around it means this message, as in Confluent's converter.
                if name != body.name && !body.declares(&name) {
                    let message = self.message(&name, schema)?;
                    body.types.push((name.clone(), message));
                }
                return Ok(name);
            }
        };
        let is_wrapped = place != Place::OneOf || schema.parameter(WRAPPER) == Some("true");
        let scalar = schema
            .parameter(TYPE)
            .filter(|_| matches!(schema.kind(), Kind::Int32 | Kind::Int64))
            .unwrap_or(scalar);
        if !(self.options.has_wrappers && schema.is_optional() && is_wrapped) {
            return self.valid(scalar);
        }
        let wrapper = match scalar {
            "uint32" | "fixed32" => "google.protobuf.UInt32Value",
            "uint64" | "fixed64" => "google.protobuf.UInt64Value",
            _ => wrapper_of(schema.kind()).unwrap_or_default(),
        };
        Ok(self.imported(wrapper, "google/protobuf/wrappers.proto"))
    }

    fn imported(&mut self, ty: &str, import: &'static str) -> String {
        if !self.imports.contains(&import) {
            self.imports.push(import);
        }
        ty.to_owned()
    }

    fn enumeration(&mut self, name: &str, schema: &Schema, body: &mut Body) -> Result<String> {
        let name = self.valid(name)?;
        if !body.declares(&name) {
            let mut text = format!("enum {name} {{\n");
            for (key, number) in schema.parameters() {
                let constant = key.strip_prefix(ENUM).and_then(|rest| rest.strip_prefix('.'));
                let Some(constant) = constant else { continue };
                let wrong = |_| DataError::new(format!("the parameter {key}={number} is not a number"));
                let _ =
                    writeln!(text, "{} = {};", self.valid(constant)?, number.parse::<i32>().map_err(wrong)?);
            }
            text.push_str("}\n");
            body.types.push((name.clone(), text));
        }
        Ok(name)
    }
}

impl Body {
    /// The name of the message for a struct or a map. It gets a number if a message with other fields has it already: Confluent's
    /// converter would use that one, and lose the fields that it lacks.
    fn name_for(&mut self, start: &str, end: &str, schema: &Schema) -> String {
        let mut name = format!("{start}{end}");
        for number in 2.. {
            match self.schemas.iter().find(|(known, _)| *known == name) {
                Some((_, known)) if holds(known, schema) => break,
                Some(_) => name = format!("{start}{number}{end}"),
                None => {
                    self.schemas.push((name.clone(), schema.clone()));
                    break;
                }
            }
        }
        name
    }

    fn declares(&self, name: &str) -> bool {
        self.types.iter().any(|(known, _)| known == name)
    }

    fn finish(self) -> String {
        let types: String = self.types.into_iter().map(|(_, text)| text).collect();
        format!("message {} {{\n{}{types}}}\n", self.name, self.fields)
    }
}

/// Whether the Protobuf type of one schema can hold all values of another.
fn holds(known: &Schema, other: &Schema) -> bool {
    match (known.kind(), other.kind()) {
        (Kind::Struct(_), Kind::Struct(fields)) => fields
            .iter()
            .all(|field| known.field(&field.name).is_some_and(|(_, known)| holds(known, &field.schema))),
        (Kind::Array(known), Kind::Array(other)) => holds(known, other),
        (Kind::Map(known_key, known), Kind::Map(key, other)) => holds(known_key, key) && holds(known, other),
        (kind, other_kind) => {
            kind == other_kind
                && Logical::of(known) == Logical::of(other)
                && known.parameter("scale") == other.parameter("scale")
        }
    }
}

fn tag_of(schema: &Schema) -> Option<i32> {
    schema.parameter(TAG)?.parse().ok()
}
