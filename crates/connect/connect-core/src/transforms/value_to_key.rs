//! `ValueToKey`: makes a key of fields of the value.

use ottla_connect_data::{Field, Record, Schema, SchemaAndValue, Value};

use super::chain::{At, Part, Transform};
use super::data::{JavaMap, SchemaCache, checked, entry, not_struct, struct_of, value_or_default};
use super::failure::{Failure, Outcome};
use super::options::{Problem, REPLACE_NULL, distinct, empty_list_error};
use crate::{ConfigKey, ConfigType, KeyValues, Validator};

const PURPOSE: &str = "copying fields from value to key";
const FIELDS: &str = "fields";

pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new(FIELDS, ConfigType::List, "The fields of the record value that form the new record key.")
        .required()
        .valid_if(Validator::Checked(empty_list_error)),
    REPLACE_NULL,
];

#[derive(Debug)]
struct ValueToKey {
    fields: Vec<String>,
    replaces_null: bool,
    schemas: SchemaCache,
}

pub(super) fn build(options: &KeyValues<'_>, _: Part) -> Result<Box<dyn Transform>, Problem> {
    let (fields, replaces_null) = (distinct(options.text(FIELDS)), options.is_true(REPLACE_NULL.name));
    Ok(Box::new(ValueToKey { fields, replaces_null, schemas: SchemaCache::default() }))
}

impl Transform for ValueToKey {
    fn apply(&self, mut record: Record, _: At) -> Outcome<Option<Record>> {
        record.key = match (&record.value.schema, &record.value.value) {
            (None, Value::Map(entries)) => {
                let mut key = JavaMap::new(self.fields.len());
                for field in &self.fields {
                    key.put(field, entry(entries, field).cloned().unwrap_or_default());
                }
                SchemaAndValue::schemaless(key.into_value())
            }
            (None, other) => {
                super::data::map_for(PURPOSE, other.clone())?;
                SchemaAndValue::null()
            }
            (Some(_), Value::Struct(row)) => {
                let schema = self.schemas.get(row.schema(), || self.schema(row.schema()))?;
                let value = |field: &String| {
                    let value =
                        if self.replaces_null { value_or_default(row, field) } else { row.get(field) };
                    value.cloned().unwrap_or_default()
                };
                let values = self.fields.iter().map(value).collect();
                SchemaAndValue::new(schema.clone(), struct_of(&schema, values)?)
            }
            (Some(schema), other) => return Err(not_struct(PURPOSE, other, Some(schema))),
        };
        Ok(Some(record))
    }
}

impl ValueToKey {
    fn schema(&self, source: &Schema) -> Outcome<Schema> {
        let field = |name: &String| {
            let missing = || Failure::data(format!("Field does not exist: {name}"));
            let (_, schema) = source.field(name).ok_or_else(missing)?;
            Ok(Field::new(name.clone(), schema.clone()))
        };
        Ok(Schema::new(checked(self.fields.iter().map(field).collect::<Outcome<_>>()?)?))
    }
}
