//! Turns Avro's schemas into Connect's.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_connect_data::{DataError, Field, Kind, Schema, logical};
use ottla_schema::Json;
use ottla_schema::avro::{Avro, Field as AvroField, Kind as AvroKind, Type};

use super::defaults::default_value;
use super::names::{
    ANYTHING, DEFAULT_NAME, ENUM, ENUM_DEFAULT, ENUM_DOC, FIELD_DEFAULT, FIELD_DOC, FIXED_SIZE, MAP_ENTRY,
    NAMESPACE, PRECISION, RECORD_DOC, UNION,
};
use super::options::AvroOptions;

/// The schema of values with an Avro schema; none for those that were written without one. `version` is that of the subject,
/// for schemas that do not tell theirs.
///
/// # Errors
///
/// Connect has no such schema.
pub(super) fn connect_schema(
    options: AvroOptions,
    avro: &Avro,
    version: Option<i32>,
) -> Result<Option<Arc<Schema>>, DataError> {
    let is_anything = |ty: &Type| ty.kind.named().is_some_and(|named| named.name.full() == ANYTHING);
    if is_anything(&avro.types[avro.root]) {
        return Ok(None);
    }
    let mut reader = SchemaReader { options, avro, known: HashMap::new(), open: Vec::new() };
    let place = Place { version, ..Place::default() };
    reader.read(avro.root, place).map(Some)
}

/// What a schema has from the place where it stands.
#[derive(Debug, Clone, Copy, Default)]
struct Place<'a> {
    is_optional: bool,
    /// The default of a field.
    default: Option<&'a Json>,
    version: Option<i32>,
}

struct SchemaReader<'a> {
    options: AvroOptions,
    avro: &'a Avro,
    /// Schemas without a default, by their type and whether they are optional. So each is made once, however often it is
    /// used.
    known: HashMap<(usize, bool), Arc<Schema>>,
    /// The types around the current one.
    open: Vec<usize>,
}

impl<'a> SchemaReader<'a> {
    fn read(&mut self, id: usize, place: Place<'a>) -> Result<Arc<Schema>, DataError> {
        let is_plain = place.default.is_none() && place.version.is_none();
        if is_plain && let Some(known) = self.known.get(&(id, place.is_optional)) {
            return Ok(Arc::clone(known));
        }
        let ty = &self.avro.types[id];
        if self.open.contains(&id) {
            let name = ty.kind.named().map_or_else(String::new, |named| named.name.full());
            return Err(DataError::new(format!(
                "the Avro type {name} is recursive, which needs Java: set ottla.runtime=java in the connector"
            )));
        }
        self.open.push(id);
        let schema = self.made(id, ty, place);
        self.open.pop();
        let schema = schema?;
        if is_plain {
            self.known.insert((id, place.is_optional), Arc::clone(&schema));
        }
        Ok(schema)
    }

    fn made(&mut self, id: usize, ty: &'a Type, place: Place<'a>) -> Result<Arc<Schema>, DataError> {
        let schema = match &ty.kind {
            AvroKind::Union(types) => {
                let others: Vec<usize> = types.iter().copied().filter(|id| !self.is_null(*id)).collect();
                match (&*others, types.len()) {
                    // The member's own attributes tell its default.
                    ([only], 1) => return self.read(*only, Place::default()),
                    ([only], 2) => return self.read(*only, Place { is_optional: true, ..Place::default() }),
                    _ => self.union(&others, others.len() < types.len())?,
                }
            }
            AvroKind::Null => {
                return Err(DataError::new("Standalone null schemas are not supported by this converter"));
            }
            AvroKind::Boolean => Schema::new(Kind::Boolean),
            AvroKind::Int => int(ty)?,
            AvroKind::Long if logical_type(ty) == "timestamp-millis" => logical::timestamp(),
            AvroKind::Long => Schema::new(Kind::Int64),
            AvroKind::Float => Schema::new(Kind::Float32),
            AvroKind::Double => Schema::new(Kind::Float64),
            AvroKind::String => Schema::new(Kind::String),
            AvroKind::Bytes => bytes(ty),
            AvroKind::Fixed { size, .. } => bytes(ty).with_parameter(FIXED_SIZE, size.to_string()),
            AvroKind::Array(items) => match self.entry(*items)? {
                Some([key, value]) => {
                    let key = self.read(key.schema, Place::default())?;
                    Schema::map_of(key, self.read(value.schema, Place::default())?)
                }
                None => Schema::array_of(self.read(*items, Place::default())?),
            },
            AvroKind::Map(values) => {
                Schema::map_of(Schema::new(Kind::String), self.read(*values, Place::default())?)
            }
            AvroKind::Record { named, fields, .. } => self.record(named.doc.as_deref(), fields)?,
            AvroKind::Enum { named, symbols, default } => {
                let mut schema = Schema::new(Kind::String);
                if self.options.has_meta_data {
                    let short = &named.name.short;
                    if let Some(doc) = &named.doc {
                        schema = schema.with_parameter(format!("{ENUM_DOC}{short}"), doc.as_str());
                    }
                    if let Some(default) = default {
                        schema = schema.with_parameter(format!("{ENUM_DEFAULT}{short}"), default.as_str());
                    }
                }
                let schema = schema.with_parameter(ENUM, named.name.full());
                symbols.iter().fold(schema, |schema, symbol| {
                    schema.with_parameter(format!("{ENUM}.{symbol}"), symbol.as_str())
                })
            }
        };
        self.finish(id, schema, place)
    }

    fn is_null(&self, id: usize) -> bool {
        matches!(self.avro.types[id].kind, AvroKind::Null)
    }

    /// The attributes that all types may have.
    fn finish(&self, id: usize, mut schema: Schema, place: Place<'_>) -> Result<Arc<Schema>, DataError> {
        let ty = &self.avro.types[id];
        let has_meta_data = self.options.has_meta_data;
        if has_meta_data && let Some(doc) = text(ty, "connect.doc") {
            schema = schema.documented(doc);
        }
        let version = match ty.own.get("connect.version") {
            None => place.version.filter(|_| schema.version().is_none()),
            Some(Json::Number(number)) if number.parse::<i32>().is_ok() => number.parse().ok(),
            Some(other) => return Err(DataError::new(format!("Invalid Connect version found: {other}"))),
        };
        if let Some(version) = version {
            if schema.version().is_some_and(|known| known != version) {
                return Err(mismatch("versions", &schema.version().unwrap_or_default(), &version));
            }
            schema = schema.versioned(version);
        }
        if has_meta_data && let Some(parameters) = ty.own.get("connect.parameters") {
            for (key, value) in parameters.as_object().into_iter().flatten() {
                let wrong = || {
                    DataError::new(format!(
                        "Expected schema parameter values to be strings but found: {value}"
                    ))
                };
                schema = schema.with_parameter(key.as_str(), value.as_str().ok_or_else(wrong)?);
            }
        }
        for (key, value) in ty.own.iter().filter(|(key, _)| key.starts_with("avro")) {
            schema = schema.with_parameter(
                key.as_str(),
                value.as_str().map_or_else(|| value.to_string(), str::to_owned),
            );
        }
        let connect_default = ty.own.get("connect.default");
        if place.default.is_some() && has_meta_data && connect_default.is_none() {
            schema = schema.with_parameter(FIELD_DEFAULT, "true");
        }
        let name = match text(ty, "connect.name") {
            Some(name) => Some(name.to_owned()),
            None if schema.name() == Some(logical::DECIMAL) => None,
            None => ty.kind.named().map(|named| named.name.full()),
        };
        if let Some(name) = name.filter(|name| !name.starts_with(&format!("{NAMESPACE}.{DEFAULT_NAME}"))) {
            if schema.name().is_some_and(|known| known != name) {
                return Err(mismatch("names", &schema.name().unwrap_or_default(), &name));
            }
            schema = schema.named(name);
        }
        if place.is_optional {
            schema = schema.optional();
        }
        let schema = schema.shared();
        let default = place.default.or(connect_default);
        let default = default.and_then(|default| default_value(self.avro, id, &schema, default));
        Ok(match default.filter(|default| !default.is_null()) {
            Some(default) => Schema::clone(&schema).with_default(default).shared(),
            None => schema,
        })
    }

    /// The fields of a map's entry, if an array stands for a map.
    fn entry(&self, items: usize) -> Result<Option<[&'a AvroField; 2]>, DataError> {
        let ty = &self.avro.types[items];
        let AvroKind::Record { named, fields, .. } = &ty.kind else { return Ok(None) };
        let is_entry = named.name.full() == format!("{NAMESPACE}.{MAP_ENTRY}")
            || text(ty, "connect.internal.type") == Some(MAP_ENTRY);
        match &**fields {
            _ if !is_entry => Ok(None),
            [key, value] if key.name == "key" && value.name == "value" => Ok(Some([key, value])),
            _ => Err(DataError::new(
                "Found map encoded as array of key-value pairs, but array elements do not match the expected format.",
            )),
        }
    }

    fn record(&mut self, doc: Option<&str>, types: &'a [AvroField]) -> Result<Schema, DataError> {
        let mut parameters = Vec::new();
        parameters.extend(doc.map(|doc| (RECORD_DOC.to_owned(), doc)));
        let mut fields = Vec::with_capacity(types.len());
        for ty in types {
            parameters.extend(ty.doc.as_deref().map(|doc| (format!("{FIELD_DOC}{}", ty.name), doc)));
            let place = Place { default: ty.default.as_ref(), ..Place::default() };
            fields.push(Field::new(
                super::names::original_name(ty).unwrap_or(&ty.name),
                self.read(ty.schema, place)?,
            ));
        }
        let parameters = parameters.into_iter().filter(|_| self.options.has_meta_data);
        Ok(parameters
            .fold(Schema::of_fields(fields), |schema, (key, value)| schema.with_parameter(key, value)))
    }

    /// A struct with one field for each type of a union.
    fn union(&mut self, types: &[usize], is_optional: bool) -> Result<Schema, DataError> {
        let mut fields: Vec<Field> = Vec::with_capacity(types.len());
        for id in types {
            let kind = &self.avro.types[*id].kind;
            let name = match kind.named() {
                Some(named) if self.options.is_enhanced => named.name.full(),
                Some(named) => self.options.name(&named.name.short).into_owned(),
                None => kind.word().to_owned(),
            };
            if fields.iter().any(|field| field.name == name) {
                return Err(DataError::new("Multiple union schemas map to the Connect union field name"));
            }
            fields.push(Field::new(name, self.read(*id, Place { is_optional: true, ..Place::default() })?));
        }
        let schema = Schema::of_fields(fields).named(UNION);
        Ok(if is_optional { schema.optional() } else { schema })
    }
}

fn mismatch(what: &str, left: &dyn std::fmt::Display, right: &dyn std::fmt::Display) -> DataError {
    DataError::new(format!(
        "Mismatched {what}: {left} of the logical type differs from {right} in the source schema"
    ))
}

fn text<'a>(ty: &'a Type, key: &str) -> Option<&'a str> {
    ty.own.get(key).and_then(Json::as_str)
}

fn logical_type(ty: &Type) -> &str {
    text(ty, "logicalType").unwrap_or_default()
}

fn int(ty: &Type) -> Result<Schema, DataError> {
    Ok(match (logical_type(ty), text(ty, "connect.type")) {
        ("date", _) => logical::date(),
        ("time-millis", _) => logical::time(),
        ("", Some("int8")) => Schema::new(Kind::Int8),
        ("", Some("int16")) => Schema::new(Kind::Int16),
        ("", Some(other)) => return Err(DataError::new(format!("connect.type={other} is unknown"))),
        _ => Schema::new(Kind::Int32),
    })
}

fn bytes(ty: &Type) -> Schema {
    if logical_type(ty) != "decimal" {
        return Schema::new(Kind::Bytes);
    }
    let number = |key: &str| match ty.own.get(key) {
        Some(Json::Number(number)) => number.parse::<i32>().ok(),
        _ => None,
    };
    let schema = logical::decimal(number("scale").unwrap_or_default());
    match number("precision") {
        Some(precision) if precision != 64 => schema.with_parameter(PRECISION, precision.to_string()),
        _ => schema,
    }
}
