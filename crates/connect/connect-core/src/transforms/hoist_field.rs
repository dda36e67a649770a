//! `HoistField`: makes the key or value the only field of a struct or map.

use ottla_connect_data::{Field, Schema, SchemaAndValue, Value};

use super::chain::{Change, OnPart, Part, Transform};
use super::data::{SchemaCache, checked, struct_of};
use super::failure::Outcome;
use super::options::Problem;
use crate::{ConfigKey, ConfigType, Importance, KeyValues};

const FIELD: &str = "field";

pub(super) const KEYS: &[ConfigKey] = &[ConfigKey::new(FIELD, ConfigType::String, "The name of the field.")
    .required()
    .importance(Importance::Medium)];

#[derive(Debug)]
struct HoistField {
    name: String,
    schemas: SchemaCache,
}

pub(super) fn build(options: &KeyValues<'_>, part: Part) -> Result<Box<dyn Transform>, Problem> {
    let name = options.text(FIELD).to_owned();
    Ok(Box::new(OnPart(part, HoistField { name, schemas: SchemaCache::default() })))
}

impl Change for HoistField {
    fn change(&self, SchemaAndValue { schema, value }: SchemaAndValue, _: i64) -> Outcome<SchemaAndValue> {
        let Some(source) = schema else {
            return Ok(SchemaAndValue::schemaless(Value::Map(vec![(self.name.clone().into(), value)])));
        };
        let schema = self.schemas.get(&source, || {
            let field = Field::new(self.name.clone(), source.clone());
            Ok(Schema::new(checked(vec![field])?))
        })?;
        Ok(SchemaAndValue::new(schema.clone(), struct_of(&schema, vec![value])?))
    }
}
