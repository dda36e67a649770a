//! `ByLogicalTableRouter` and its successor `ToLogicalTopicRouter`: bring changes of several tables into one
//! topic, and put the table into the key.

use std::sync::Arc;

use ottla_connect_data::{Field, Kind, Record, Schema, SchemaAndValue, Struct, Value};

use super::super::chain::{At, Transform};
use super::super::data::{SchemaCache, checked, struct_for, with_basics};
use super::super::failure::Outcome;
use super::super::options::{Problem, Renaming, empty_error, regex_error};
use super::{ENVELOPE, envelope};
use crate::{ConfigKey, ConfigType, Importance, KeyValues, Validator, avro_name};

const PURPOSE: &str = "Updating schema";
const TOPIC_REGEX: &str = "topic.regex";
const TOPIC_REPLACEMENT: &str = "topic.replacement";
const UNIQUE: &str = "key.enforce.uniqueness";
const KEY_NAME: &str = "key.field.name";
const KEY_REGEX: &str = "key.field.regex";
const KEY_REPLACEMENT: &str = "key.field.replacement";
const ADJUSTMENT: &str = "schema.name.adjustment.mode";

const fn keys(key_name: &'static str) -> [ConfigKey; 8] {
    [
        ConfigKey::new(
            TOPIC_REGEX,
            ConfigType::String,
            "A regular expression that must match the whole name of a topic for its records to be rerouted.",
        )
        .required()
        .valid_if(Validator::Checked(regex_error)),
        ConfigKey::new(
            TOPIC_REPLACEMENT,
            ConfigType::String,
            "The new topic name, in which $1 refers to the first capture group.",
        )
        .required()
        .valid_if(Validator::Checked(empty_error)),
        ConfigKey::new(UNIQUE, ConfigType::Boolean, "Whether a field with the original topic name is added to each record key.")
            .with_default("true")
            .importance(Importance::Low),
        ConfigKey::new(KEY_NAME, ConfigType::String, "The name of the key field that identifies the original topic.")
            .with_default(key_name)
            .importance(Importance::Low),
        ConfigKey::new(
            KEY_REGEX,
            ConfigType::String,
            "A regular expression that selects the part of the original topic name to store in the key field.",
        )
        .valid_if(Validator::Checked(regex_error))
        .importance(Importance::Low),
        ConfigKey::new(KEY_REPLACEMENT, ConfigType::String, "The value of the key field, which can refer to capture groups, such as $1.")
            .importance(Importance::Low),
        ConfigKey::new(ADJUSTMENT, ConfigType::String, "How schema names are adjusted so that they are valid in Avro.")
            .with_default("none")
            .valid_if(Validator::OneOfAnyCase(&["none", "avro", "avro_unicode"]))
            .importance(Importance::Low),
        ConfigKey::new("logical.destination.cache.size", ConfigType::Int, "Has no effect.")
            .with_default("16")
            .importance(Importance::Low),
    ]
}

/// `ByLogicalTableRouter`
pub(in super::super) mod by_logical_table_router {
    use crate::config_key::ConfigKey;

    pub(in super::super::super) const KEYS: &[ConfigKey] = &super::keys("__dbz__physicalTableIdentifier");
    pub(in super::super::super) use super::build;
}

/// `ToLogicalTopicRouter`
pub(in super::super) mod to_logical_topic_router {
    use crate::config_key::ConfigKey;

    pub(in super::super::super) const KEYS: &[ConfigKey] = &super::keys("__dbz__sourceIdentifier");
    pub(in super::super::super) use super::build;
}

#[derive(Debug)]
struct LogicalRouter {
    topics: Renaming,
    /// The name of the field that keys get.
    key_field: Option<String>,
    identifiers: Option<Renaming>,
    adjustment: String,
    keys: SchemaCache,
    envelopes: SchemaCache,
}

pub(in super::super) fn build(
    options: &KeyValues<'_>,
    _: super::super::Part,
) -> Result<Box<dyn Transform>, Problem> {
    let topics = Renaming::new(options.text(TOPIC_REGEX), options.text(TOPIC_REPLACEMENT));
    let regex = options.text(KEY_REGEX);
    let replacement = options.text(KEY_REPLACEMENT);
    if !regex.is_empty() && replacement.trim().is_empty() {
        return Err((KEY_REPLACEMENT, format!("{KEY_REPLACEMENT} must be non-empty if {KEY_REGEX} is set.")));
    }
    let identifiers = Some(regex).filter(|regex| !regex.is_empty());
    let identifiers = identifiers.map(|regex| Renaming::new(regex, replacement)).transpose();
    Ok(Box::new(LogicalRouter {
        topics: topics.map_err(|error| (TOPIC_REPLACEMENT, error))?,
        key_field: options.is_true(UNIQUE).then(|| options.text(KEY_NAME).to_owned()),
        identifiers: identifiers.map_err(|error| (KEY_REPLACEMENT, error))?,
        adjustment: options.text(ADJUSTMENT).to_ascii_lowercase(),
        keys: SchemaCache::default(),
        envelopes: SchemaCache::default(),
    }))
}

impl Transform for LogicalRouter {
    fn apply(&self, mut record: Record, _: At) -> Outcome<Option<Record>> {
        let Some(topic) = self.topics.apply(&record.topic).filter(|topic| !topic.is_empty()) else {
            return Ok(Some(record));
        };
        let SchemaAndValue { schema, value } = std::mem::take(&mut record.key);
        if !value.is_null() {
            let key = struct_for(PURPOSE, value, schema.as_deref())?;
            record.key = self.key(key, &record.topic, &topic)?;
        }
        if let Some(change) = envelope(&record.value) {
            record.value = self.envelope(change, &topic)?;
        }
        record.topic = topic.into();
        Ok(Some(record))
    }
}

impl LogicalRouter {
    fn name(&self, topic: &str, ending: &str) -> String {
        let name = format!("{topic}{ending}");
        match &*self.adjustment {
            "avro" => avro_name(&name, '.', false),
            "avro_unicode" => avro_name(&name, '.', true),
            _ => name,
        }
    }

    fn key(&self, key: Struct, old_topic: &str, topic: &str) -> Outcome<SchemaAndValue> {
        let name = self.name(topic, ".Key");
        let schema = named(&self.keys, key.schema(), &name, || {
            let added = self.key_field.iter().map(|name| Field::new(name.clone(), Schema::new(Kind::String)));
            let fields = key.schema().fields().iter().cloned().chain(added).collect();
            Ok(renamed(key.schema(), checked(fields)?, &name))
        })?;
        let mut values = key.into_values();
        if self.key_field.is_some() {
            let identifier = self.identifiers.as_ref().and_then(|renaming| renaming.apply(old_topic));
            values.push(identifier.unwrap_or_else(|| old_topic.to_owned()).into());
        }
        Ok(SchemaAndValue::new(schema.clone(), Struct::new(schema, values)))
    }

    /// The change with schemas that have the names of the new topic.
    fn envelope(&self, change: &Struct, topic: &str) -> Outcome<SchemaAndValue> {
        let source = change.schema();
        let name = self.name(topic, ENVELOPE);
        let schema = named(&self.envelopes, source, &name, || {
            let row = source
                .field("before")
                .or_else(|| source.field("after"))
                .map(|(_, row)| Arc::new(renamed(row, row.kind().clone(), &self.name(topic, ".Value"))));
            let field = |field: &Field| match &row {
                Some(row) if is_row(&field.name) => Field::new(field.name.clone(), row.clone()),
                _ => field.clone(),
            };
            Ok(renamed(source, Kind::Struct(source.fields().iter().map(field).collect()), &name))
        })?;
        let fields = schema.fields().iter().zip(change.values());
        let values = fields.map(|(field, value)| match value {
            Value::Struct(row) if is_row(&field.name) => {
                Struct::new(field.schema.clone(), row.values().to_vec()).into()
            }
            other => other.clone(),
        });
        Ok(SchemaAndValue::new(schema.clone(), Struct::new(schema.clone(), values.collect())))
    }
}

fn is_row(field: &str) -> bool {
    matches!(field, "before" | "after")
}

/// The schema with another name and other fields.
fn renamed(source: &Schema, kind: Kind, name: &str) -> Schema {
    let schema = with_basics(source, kind).named(name);
    if source.is_optional() { schema.optional() } else { schema }
}

/// A remembered schema with this name. Tables of several topics may share the old one.
fn named(
    cache: &SchemaCache,
    source: &Arc<Schema>,
    name: &str,
    make: impl Fn() -> Outcome<Schema>,
) -> Outcome<Arc<Schema>> {
    let schema = cache.get(source, &make)?;
    if schema.name() == Some(name) { Ok(schema) } else { make().map(Arc::new) }
}
