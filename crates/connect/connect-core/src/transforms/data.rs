//! Changing schemas, structs and maps.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use ottla_connect_data::logical::Logical;
use ottla_connect_data::{
    Field, Kind, Schema, Struct, Value, copied_capacity, java_class, sort_as_hash_map_of, with_distinct_keys,
};

use super::failure::{Failure, Outcome};

/// Schemas that a transform has made, by those that it has made them of. Records of many topics may alternate.
#[derive(Debug, Default)]
pub(super) struct SchemaCache(Mutex<Vec<(Arc<Schema>, Arc<Schema>)>>);

/// More than most connectors have tables.
const CACHED_MAX: usize = 1000;

impl SchemaCache {
    /// The schema that was made of `source`, or a new one.
    pub(super) fn get(
        &self,
        source: &Arc<Schema>,
        make: impl FnOnce() -> Outcome<Schema>,
    ) -> Outcome<Arc<Schema>> {
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let same = cached.iter().position(|(known, _)| Arc::ptr_eq(known, source));
        if let Some(index) = same.or_else(|| cached.iter().position(|(known, _)| known == source)) {
            return Ok(cached[index].1.clone());
        }
        let made = Arc::new(make()?);
        if cached.len() == CACHED_MAX {
            cached.remove(0);
        }
        cached.push((source.clone(), made.clone()));
        Ok(made)
    }
}

/// A required schema of this kind with the name, version, documentation and parameters of another one.
pub(super) fn with_basics(source: &Schema, kind: Kind) -> Schema {
    let mut schema = Schema::new(kind);
    if let Some(name) = source.name() {
        schema = schema.named(name);
    }
    if let Some(version) = source.version() {
        schema = schema.versioned(version);
    }
    if let Some(doc) = source.doc() {
        schema = schema.documented(doc);
    }
    let parameters = source.parameters().iter();
    parameters.fold(schema, |schema, (key, value)| schema.with_parameter(key.clone(), value.clone()))
}

/// The same schema with this optionality and without a default.
pub(super) fn without_default(schema: &Schema, is_optional: bool) -> Schema {
    let basics = with_basics(schema, schema.kind().clone());
    if is_optional { basics.optional() } else { basics }
}

/// The fields of a struct, each with another name.
pub(super) fn checked(fields: Vec<Field>) -> Outcome<Kind> {
    let mut names = BTreeSet::new();
    for field in &fields {
        if field.name.is_empty() {
            return Err(Failure::schema("fieldName cannot be null."));
        }
        if !names.insert(&field.name) {
            let name = &field.name;
            return Err(Failure::schema(format!(
                "Cannot create field because of field name duplication {name}"
            )));
        }
    }
    Ok(Kind::Struct(fields))
}

/// The entries of a map whose keys were changed. Java keeps one value of two with the same key.
pub(super) fn distinct(entries: Vec<(Value, Value)>, remedy: &str) -> Outcome<Vec<(Value, Value)>> {
    let mut names = BTreeSet::new();
    if let Some(name) = entries.iter().filter_map(|(key, _)| key.as_str()).find(|name| !names.insert(*name)) {
        return Err(Failure::data(format!("two fields would have the name {name}; {remedy}")));
    }
    Ok(with_distinct_keys(entries))
}

/// A field of a struct or of a map.
pub(super) fn member<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    match value {
        Value::Struct(row) => row.get(name),
        Value::Map(entries) => entry(entries, name),
        _ => None,
    }
}

/// The fields of a schema that must be one of structs.
pub(super) fn fields_of(schema: &Schema) -> Outcome<&[Field]> {
    match schema.kind() {
        Kind::Struct(fields) => Ok(fields),
        _ => Err(Failure::data("Cannot list fields on non-struct type")),
    }
}

/// A struct whose required fields must have values.
pub(super) fn struct_of(schema: &Arc<Schema>, values: Vec<Value>) -> Outcome<Struct> {
    for (field, value) in schema.fields().iter().zip(&values) {
        if value.is_null() && !field.schema.is_optional() {
            return Err(Failure::data(format!(
                "Invalid value: null used for required field: \"{}\", schema type: {}",
                field.name,
                field.schema.kind().name()
            )));
        }
    }
    Ok(Struct::new(schema.clone(), values))
}

/// The values of a struct, in which defaults stand for nulls if that is wanted.
pub(super) fn values_of(row: Struct, replaces_null: bool) -> Vec<Value> {
    let schema = row.schema().clone();
    let mut values = row.into_values();
    if replaces_null {
        for (field, value) in schema.fields().iter().zip(&mut values) {
            if value.is_null()
                && let Some(default) = field.schema.default_value()
            {
                *value = default.clone();
            }
        }
    }
    values
}

/// The value of a field, or its default; none if the struct has no such field.
pub(super) fn value_or_default<'a>(row: &'a Struct, name: &str) -> Option<&'a Value> {
    let (index, schema) = row.schema().field(name)?;
    let value = &row.values()[index];
    Some(schema.default_value().filter(|_| value.is_null()).unwrap_or(value))
}

/// The class that Java's messages name for a value, such as `java.lang.String`.
pub(super) fn class_of(schema: Option<&Schema>, value: &Value) -> &'static str {
    match schema.and_then(Logical::of) {
        _ if value.is_null() => "null",
        Some(Logical::Decimal) => "java.math.BigDecimal",
        Some(_) => "java.util.Date",
        None => java_class(value).trim_start_matches("class "),
    }
}

pub(super) fn struct_for(purpose: &str, value: Value, schema: Option<&Schema>) -> Outcome<Struct> {
    match value {
        Value::Struct(row) => Ok(row),
        other => Err(not_struct(purpose, &other, schema)),
    }
}

pub(super) fn not_struct(purpose: &str, value: &Value, schema: Option<&Schema>) -> Failure {
    let found = class_of(schema, value);
    Failure::data(format!("Only Struct objects supported for [{purpose}], found: {found}"))
}

pub(super) fn map_for(purpose: &str, value: Value) -> Outcome<Vec<(Value, Value)>> {
    match value {
        Value::Map(entries) => Ok(entries),
        other => {
            let found = class_of(None, &other);
            Err(Failure::data(format!(
                "Only Map objects supported in absence of schema for [{purpose}], found: {found}"
            )))
        }
    }
}

/// A map whose entries get the order of Java's `HashMap`, which is visible in JSON.
pub(super) struct JavaMap {
    entries: Vec<(Value, Value)>,
    capacity: usize,
}

impl JavaMap {
    pub(super) const fn new(capacity: usize) -> Self {
        Self { entries: Vec::new(), capacity }
    }

    /// As `new HashMap<>(map)`.
    pub(super) const fn copy_of(entries: Vec<(Value, Value)>) -> Self {
        let capacity = copied_capacity(entries.len());
        Self { entries, capacity }
    }

    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        entry(&self.entries, name)
    }

    pub(super) fn put(&mut self, name: &str, value: impl Into<Value>) {
        match self.entries.iter_mut().find(|(known, _)| known.as_str() == Some(name)) {
            Some(entry) => entry.1 = value.into(),
            None => self.entries.push((name.into(), value.into())),
        }
    }

    pub(super) fn remove(&mut self, name: &str) {
        self.entries.retain(|(known, _)| known.as_str() != Some(name));
    }

    pub(super) fn into_value(mut self) -> Value {
        sort_as_hash_map_of(self.capacity, &mut self.entries);
        Value::Map(self.entries)
    }
}

/// The value of a key that is text.
pub(super) fn entry<'a>(entries: &'a [(Value, Value)], name: &str) -> Option<&'a Value> {
    entries.iter().find(|(known, _)| known.as_str() == Some(name)).map(|(_, value)| value)
}
