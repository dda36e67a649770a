//! `ExtractField`: puts a field in the place of the key or value.

use ottla_connect_data::{SchemaAndValue, Value};

use super::chain::{Change, OnPart, Part, Transform};
use super::data::{map_for, struct_for};
use super::failure::{Failure, Outcome};
use super::options::{Problem, REPLACE_NULL};
use super::path::{Path, SYNTAX};
use crate::{ConfigKey, ConfigType, Importance, KeyValues};

const PURPOSE: &str = "field extraction";
const FIELD: &str = "field";

pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new(FIELD, ConfigType::String, "The field to extract.")
        .required()
        .importance(Importance::Medium),
    REPLACE_NULL,
    SYNTAX,
];

#[derive(Debug)]
struct ExtractField {
    name: String,
    path: Path,
    replaces_null: bool,
}

pub(super) fn build(options: &KeyValues<'_>, part: Part) -> Result<Box<dyn Transform>, Problem> {
    let path = Path::read(options, FIELD)?;
    let replaces_null = options.is_true(REPLACE_NULL.name);
    Ok(Box::new(OnPart(part, ExtractField { name: options.text(FIELD).to_owned(), path, replaces_null })))
}

impl Change for ExtractField {
    fn change(&self, SchemaAndValue { schema, value }: SchemaAndValue, _: i64) -> Outcome<SchemaAndValue> {
        let Some(schema) = schema else {
            let value = match value {
                Value::Null => Value::Null,
                other => self.path.entry(&map_for(PURPOSE, other)?)?,
            };
            return Ok(SchemaAndValue::schemaless(value));
        };
        let row = match value {
            Value::Null => None,
            other => Some(struct_for(PURPOSE, other, Some(&schema))?),
        };
        let found = self.path.schema(&schema)?;
        let found = found.ok_or_else(|| Failure::argument(format!("Unknown field: {}", self.name)))?;
        let value = row.map_or(Ok(Value::Null), |row| self.path.value(&row, self.replaces_null))?;
        Ok(SchemaAndValue { schema: Some(found.clone()), value })
    }
}
