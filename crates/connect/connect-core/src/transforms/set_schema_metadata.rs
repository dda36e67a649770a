//! `SetSchemaMetadata`: changes the name and the version of a struct's schema.

use ottla_connect_data::{SchemaAndValue, Value};

use super::chain::{Change, OnPart, Part, Transform};
use super::data::{SchemaCache, fields_of, struct_of, values_of};
use super::failure::{Failure, Outcome};
use super::options::{Problem, REPLACE_NULL};
use crate::{ConfigKey, ConfigType, Importance, KeyValues};

const NAME: &str = "schema.name";
const VERSION: &str = "schema.version";

pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new(NAME, ConfigType::String, "The new name of the schema.").importance(Importance::High),
    ConfigKey::new(VERSION, ConfigType::Int, "The new version of the schema.").importance(Importance::High),
    REPLACE_NULL,
];

#[derive(Debug)]
struct SetSchemaMetadata {
    name: Option<String>,
    version: Option<i32>,
    replaces_null: bool,
    schemas: SchemaCache,
}

pub(super) fn build(options: &KeyValues<'_>, part: Part) -> Result<Box<dyn Transform>, Problem> {
    let name = options.value(NAME).map(str::to_owned);
    let version = options.value(VERSION).and_then(|version| version.parse().ok());
    if name.is_none() && version.is_none() {
        return Err((NAME, "Neither schema name nor version configured".to_owned()));
    }
    let replaces_null = options.is_true(REPLACE_NULL.name);
    let schemas = SchemaCache::default();
    Ok(Box::new(OnPart(part, SetSchemaMetadata { name, version, replaces_null, schemas })))
}

impl Change for SetSchemaMetadata {
    fn change(&self, SchemaAndValue { schema, value }: SchemaAndValue, _: i64) -> Outcome<SchemaAndValue> {
        let Some(source) = schema else {
            return match value {
                Value::Null => Ok(SchemaAndValue::null()),
                _ => Err(Failure::data("Schema required for [updating schema metadata]")),
            };
        };
        let schema = self.schemas.get(&source, || {
            fields_of(&source)?;
            let mut schema = (*source).clone();
            if let Some(name) = &self.name {
                schema = schema.named(name.clone());
            }
            Ok(if let Some(version) = self.version { schema.versioned(version) } else { schema })
        })?;
        let value = match value {
            Value::Struct(row) => struct_of(&schema, values_of(row, self.replaces_null))?.into(),
            other => other,
        };
        Ok(SchemaAndValue { schema: Some(schema), value })
    }
}
