//! `HeaderFrom`: moves or copies fields into headers.

use ottla_connect_data::{Record, Schema, SchemaAndValue, Value};

use super::chain::{At, Part, Transform};
use super::data::{
    JavaMap, SchemaCache, checked, fields_of, map_for, struct_for, struct_of, value_or_default, values_of,
    with_basics,
};
use super::failure::{Failure, Outcome};
use super::options::{Problem, REPLACE_NULL, items};
use crate::{ConfigKey, ConfigType, KeyValues, Validator};

const FIELDS: &str = "fields";
const HEADERS: &str = "headers";
const OPERATION: &str = "operation";

const NON_EMPTY: Validator =
    Validator::Checked(|value| items(value).next().is_none().then(|| "Empty list".to_owned()));

pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new(FIELDS, ConfigType::List, "The fields to move or copy to headers.")
        .required()
        .valid_if(NON_EMPTY),
    ConfigKey::new(HEADERS, ConfigType::List, "The header names, in the same order as the fields.")
        .required()
        .valid_if(NON_EMPTY),
    ConfigKey::new(
        OPERATION,
        ConfigType::String,
        "Whether the fields are moved to the headers, which removes them, or copied.",
    )
    .required()
    .valid_if(Validator::OneOf(&["move", "copy"])),
    REPLACE_NULL,
];

#[derive(Debug)]
struct HeaderFrom {
    part: Part,
    /// Fields, each with its header.
    fields: Vec<(String, String)>,
    is_move: bool,
    replaces_null: bool,
    schemas: SchemaCache,
}

pub(super) fn build(options: &KeyValues<'_>, part: Part) -> Result<Box<dyn Transform>, Problem> {
    let [fields, headers]: [Vec<_>; 2] =
        [FIELDS, HEADERS].map(|key| items(options.text(key)).map(str::to_owned).collect());
    if fields.len() != headers.len() {
        let problem = "'fields' config must have the same number of elements as 'headers' config.".to_owned();
        return Err((HEADERS, problem));
    }
    Ok(Box::new(HeaderFrom {
        part,
        fields: fields.into_iter().zip(headers).collect(),
        is_move: options.text(OPERATION) == "move",
        replaces_null: options.is_true(REPLACE_NULL.name),
        schemas: SchemaCache::default(),
    }))
}

impl Transform for HeaderFrom {
    fn apply(&self, mut record: Record, _: At) -> Outcome<Option<Record>> {
        let SchemaAndValue { schema, value } = std::mem::take(self.part.of(&mut record));
        let purpose = if self.is_move { "header move" } else { "header copy" };
        let Some(source) = schema else {
            let mut map = JavaMap::copy_of(map_for(purpose, value)?);
            for (field, header) in &self.fields {
                let value = map.get(field).cloned().unwrap_or_default();
                record.headers.add(header.clone(), SchemaAndValue::schemaless(value));
                if self.is_move {
                    map.remove(field);
                }
            }
            *self.part.of(&mut record) = SchemaAndValue::schemaless(map.into_value());
            return Ok(Some(record));
        };
        let row = struct_for(purpose, value, Some(&source))?;
        for (field, header) in &self.fields {
            let missing = || Failure::data(format!("Field does not exist: {field}"));
            let (index, schema) = source.field(field).ok_or_else(missing)?;
            let default = value_or_default(&row, field).filter(|_| self.replaces_null);
            let value = default.unwrap_or_else(|| &row.values()[index]);
            if value.is_null() && !schema.is_optional() {
                return Err(Failure::data(format!(
                    "A null value requires an optional schema, but the field {field} is required"
                )));
            }
            record.headers.add(header.clone(), SchemaAndValue::new(schema.clone(), value.clone()));
        }
        *self.part.of(&mut record) = if self.is_move {
            let schema = self.schemas.get(&source, || self.rest(&source))?;
            let values = source.fields().iter().zip(values_of(row, self.replaces_null));
            let values = values.filter(|(field, _)| !self.has(&field.name)).map(|(_, value)| value);
            SchemaAndValue::new(schema.clone(), struct_of(&schema, values.collect::<Vec<Value>>())?)
        } else {
            SchemaAndValue::new(source, row)
        };
        Ok(Some(record))
    }
}

impl HeaderFrom {
    fn has(&self, field: &str) -> bool {
        self.fields.iter().any(|(known, _)| known == field)
    }

    /// The schema without the fields that are moved.
    fn rest(&self, source: &Schema) -> Outcome<Schema> {
        let fields = fields_of(source)?.iter().filter(|field| !self.has(&field.name)).cloned();
        Ok(with_basics(source, checked(fields.collect())?))
    }
}
