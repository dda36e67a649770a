//! `InsertField`: adds the topic, partition, offset or time of a record, or a fixed text, as fields.

use std::sync::Arc;

use ottla_connect_data::{Field, Kind, Record, Schema, SchemaAndValue, Struct, Value, logical};

use super::chain::{At, Part, Transform};
use super::data::{JavaMap, SchemaCache, checked, map_for, struct_for, struct_of, values_of, with_basics};
use super::failure::{Failure, Outcome};
use super::options::{Problem, REPLACE_NULL};
use crate::{ConfigKey, ConfigType, KeyValues};

const PURPOSE: &str = "field insertion";
const STATIC_VALUE: &str = "static.value";

macro_rules! field_key {
    ($name:literal, $what:literal) => {
        ConfigKey::new(
            $name,
            ConfigType::String,
            concat!(
                "The name of the field that receives ",
                $what,
                ". Append ! to the name to make the field required, or ? to make it optional (the default)."
            ),
        )
    };
}

pub(super) const KEYS: &[ConfigKey] = &[
    field_key!("topic.field", "the topic"),
    field_key!("partition.field", "the partition"),
    field_key!("offset.field", "the offset (sink connectors only)"),
    field_key!("timestamp.field", "the timestamp"),
    field_key!("static.field", "a static value"),
    ConfigKey::new(STATIC_VALUE, ConfigType::String, "The value of the static field."),
    REPLACE_NULL,
];

/// What a new field holds.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Content {
    Topic,
    Partition,
    Offset,
    Timestamp,
    Text(String),
}

#[derive(Debug)]
struct NewField {
    name: String,
    is_optional: bool,
    content: Content,
}

#[derive(Debug)]
pub(super) struct InsertField {
    part: Part,
    fields: Vec<NewField>,
    replaces_null: bool,
    schemas: SchemaCache,
}

pub(super) fn build(options: &KeyValues<'_>, part: Part) -> Result<Box<dyn Transform>, Problem> {
    let mut fields = Vec::new();
    let contents = [
        ("topic.field", Content::Topic),
        ("partition.field", Content::Partition),
        ("offset.field", Content::Offset),
        ("timestamp.field", Content::Timestamp),
    ];
    for (key, content) in contents {
        fields.extend(options.value(key).map(|name| NewField::new(name, content)));
    }
    if let Some(name) = options.value("static.field") {
        let missing = || (STATIC_VALUE, format!("No value specified for static field: {name}"));
        let text = options.value(STATIC_VALUE).ok_or_else(missing)?;
        fields.push(NewField::new(name, Content::Text(text.to_owned())));
    }
    if fields.is_empty() {
        return Err(("topic.field", "No field insertion configured".to_owned()));
    }
    let replaces_null = options.is_true(REPLACE_NULL.name);
    Ok(Box::new(InsertField { part, fields, replaces_null, schemas: SchemaCache::default() }))
}

impl NewField {
    fn new(name: &str, content: Content) -> Self {
        let plain = name.strip_suffix(['?', '!']).unwrap_or(name);
        Self { name: plain.to_owned(), is_optional: !name.ends_with('!'), content }
    }

    fn schema(&self) -> Schema {
        let schema = match self.content {
            Content::Topic | Content::Text(_) => Schema::new(Kind::String),
            Content::Partition => Schema::new(Kind::Int32),
            Content::Offset => Schema::new(Kind::Int64),
            Content::Timestamp => logical::timestamp(),
        };
        if self.is_optional { schema.optional() } else { schema }
    }
}

impl Content {
    fn value(&self, record: &Record, at: At) -> Outcome<Value> {
        Ok(match self {
            Self::Topic => record.topic.clone().into(),
            Self::Partition => record.partition.into(),
            Self::Offset => {
                let missing = "Only SinkRecord supported for [field insertion], found: org.apache.kafka.connect.source.SourceRecord";
                at.offset.ok_or_else(|| Failure::data(missing))?.into()
            }
            Self::Timestamp => record.timestamp.into(),
            Self::Text(text) => text.clone().into(),
        })
    }
}

impl Transform for InsertField {
    fn apply(&self, mut record: Record, at: At) -> Outcome<Option<Record>> {
        let SchemaAndValue { schema, value } = std::mem::take(self.part.of(&mut record));
        if value.is_null() {
            *self.part.of(&mut record) = SchemaAndValue { schema, value };
            return Ok(Some(record));
        }
        let added = |field: &NewField| field.content.value(&record, at);
        let added: Vec<Value> = match &schema {
            // The type of the value is checked first, as in Java.
            Some(_) if value.as_struct().is_none() => Vec::new(),
            None if !matches!(value, Value::Map(_)) => Vec::new(),
            _ => self.fields.iter().map(added).collect::<Outcome<_>>()?,
        };
        *self.part.of(&mut record) = match schema {
            Some(source) => {
                let row = struct_for(PURPOSE, value, Some(&source))?;
                let schema = self.schemas.get(&source, || self.schema(&source))?;
                SchemaAndValue::new(schema.clone(), self.extended(schema, &source, row, added)?)
            }
            None => {
                let mut map = JavaMap::copy_of(map_for(PURPOSE, value)?);
                for (field, value) in self.fields.iter().zip(added) {
                    if !value.is_null() {
                        map.put(&field.name, value);
                    }
                }
                SchemaAndValue::schemaless(map.into_value())
            }
        };
        Ok(Some(record))
    }
}

impl InsertField {
    fn schema(&self, source: &Schema) -> Outcome<Schema> {
        let added = self.fields.iter().map(|field| Field::new(field.name.clone(), field.schema()));
        Ok(with_basics(source, checked(source.fields().iter().cloned().chain(added).collect())?))
    }

    /// The struct with the new fields. Java accepts nulls in these, even if they are required.
    fn extended(
        &self,
        schema: Arc<Schema>,
        source: &Arc<Schema>,
        row: Struct,
        added: Vec<Value>,
    ) -> Outcome<Struct> {
        let mut values = struct_of(source, values_of(row, self.replaces_null))?.into_values();
        values.extend(added);
        Ok(Struct::new(schema, values))
    }
}
