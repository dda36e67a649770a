//! `Flatten`: puts the fields of nested structs or maps into the outermost one.

use ottla_connect_data::{ByteString, Field, Kind, Schema, SchemaAndValue, Struct, Value, java_text};

use super::chain::{Change, OnPart, Part, Transform};
use super::data::{
    SchemaCache, checked, distinct, fields_of, map_for, struct_for, value_or_default, with_basics,
};
use super::failure::{Failure, Outcome};
use super::options::{Problem, REPLACE_NULL};
use crate::{ConfigKey, ConfigType, KeyValues};

const PURPOSE: &str = "flattening";
const DELIMITER: &str = "delimiter";

/// Kafka's class lacks `replace.null.with.default`, and ignores it.
pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new(
        DELIMITER,
        ConfigType::String,
        "The separator between the parts of a flattened field name.",
    )
    .with_default("."),
    REPLACE_NULL,
];

#[derive(Debug)]
pub(super) struct Flatten {
    delimiter: String,
    replaces_null: bool,
    schemas: SchemaCache,
}

/// What a struct passes on to its fields.
#[derive(Clone, Copy)]
struct Parent<'a> {
    prefix: &'a str,
    is_optional: bool,
    default: Option<&'a Struct>,
}

pub(super) fn build(options: &KeyValues<'_>, part: Part) -> Result<Box<dyn Transform>, Problem> {
    Ok(Box::new(OnPart(part, Flatten::new(options.text(DELIMITER), options.is_true(REPLACE_NULL.name)))))
}

impl Change for Flatten {
    fn change(&self, SchemaAndValue { schema, value }: SchemaAndValue, _: i64) -> Outcome<SchemaAndValue> {
        if value.is_null() {
            return Ok(SchemaAndValue { schema, value });
        }
        let Some(source) = schema else {
            let mut flat = Vec::new();
            self.flatten_map(map_for(PURPOSE, value)?, "", &mut flat);
            return Ok(SchemaAndValue::schemaless(distinct(flat, "choose another delimiter")?));
        };
        let row = struct_for(PURPOSE, value, Some(&source))?;
        let schema = self.schemas.get(&source, || {
            let mut fields = Vec::new();
            let default = source.default_value().and_then(Value::as_struct);
            let parent = Parent { prefix: "", is_optional: source.is_optional(), default };
            self.flatten_schema(&source, parent, &mut fields)?;
            Ok(with_basics(&source, checked(fields)?))
        })?;
        let mut values = Vec::with_capacity(schema.fields().len());
        self.flatten_values(&source, Some(&row), &mut values);
        Ok(SchemaAndValue { value: Struct::new(schema.clone(), values).into(), schema: Some(schema) })
    }
}

impl Flatten {
    pub(super) fn new(delimiter: &str, replaces_null: bool) -> Self {
        Self { delimiter: delimiter.to_owned(), replaces_null, schemas: SchemaCache::default() }
    }

    fn name(&self, prefix: &str, name: &str) -> String {
        if prefix.is_empty() { name.to_owned() } else { format!("{prefix}{}{name}", self.delimiter) }
    }

    fn flatten_map(&self, entries: Vec<(Value, Value)>, prefix: &str, flat: &mut Vec<(Value, Value)>) {
        for (key, value) in entries {
            let name = self.name(prefix, &java_text(None, &key));
            match value {
                Value::Map(entries) => self.flatten_map(entries, &name, flat),
                value => flat.push((ByteString::from(name).into(), value)),
            }
        }
    }

    /// A field is optional if a struct around it is; the default of a struct has those of its fields.
    fn flatten_schema(&self, schema: &Schema, parent: Parent<'_>, flat: &mut Vec<Field>) -> Outcome<()> {
        for field in fields_of(schema)? {
            let name = self.name(parent.prefix, &field.name);
            let is_optional = parent.is_optional || field.schema.is_optional();
            let inherited = parent.default.and_then(|row| value_or_default(row, &field.name));
            let default = field.schema.default_value().or(inherited).filter(|value| !value.is_null());
            match field.schema.kind() {
                Kind::Struct(_) => {
                    let default = default.and_then(Value::as_struct);
                    self.flatten_schema(&field.schema, Parent { prefix: &name, is_optional, default }, flat)?;
                }
                Kind::Map(..) => {
                    return Err(Failure::data(format!(
                        "Flatten transformation does not support MAP for record with schemas (for field {name})."
                    )));
                }
                kind => {
                    let schema = with_basics(&field.schema, kind.clone());
                    let schema = if is_optional { schema.optional() } else { schema };
                    flat.push(Field::new(name, schema.with_default(default.cloned())));
                }
            }
        }
        Ok(())
    }

    /// Adds one value for each field of the flat schema. The fields of a missing struct are null.
    fn flatten_values(&self, schema: &Schema, row: Option<&Struct>, flat: &mut Vec<Value>) {
        for (index, field) in schema.fields().iter().enumerate() {
            let value = row.map_or(&Value::Null, |row| &row.values()[index]);
            match field.schema.kind() {
                Kind::Struct(_) => self.flatten_values(&field.schema, value.as_struct(), flat),
                _ => {
                    let takes_default = self.replaces_null && row.is_some() && value.is_null();
                    flat.push(
                        field.schema.default_value().filter(|_| takes_default).unwrap_or(value).clone(),
                    );
                }
            }
        }
    }
}
