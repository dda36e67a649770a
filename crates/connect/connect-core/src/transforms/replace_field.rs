//! `ReplaceField`: leaves out and renames fields.

use std::collections::{BTreeMap, BTreeSet};

use ottla_connect_data::{ByteString, Field, Schema, SchemaAndValue, Value, sort_as_hash_map_of};

use super::chain::{Change, OnPart, Part, Transform};
use super::data::{SchemaCache, checked, distinct, map_for, struct_for, struct_of, values_of, with_basics};
use super::debezium::check_not_columns;
use super::failure::Outcome;
use super::options::{Problem, REPLACE_NULL, empty_entry_error, items};
use crate::{ConfigKey, ConfigType, KeyValues, Validator};

const PURPOSE: &str = "field replacement";

pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new(
        "exclude",
        ConfigType::List,
        "The fields to remove, even if they are also listed in include.",
    )
    .with_default("")
    .valid_if(Validator::Checked(empty_entry_error)),
    ConfigKey::new(
        "include",
        ConfigType::List,
        "The fields to keep. If the list is empty, all fields are kept.",
    )
    .with_default("")
    .valid_if(Validator::Checked(empty_entry_error)),
    ConfigKey::new("renames", ConfigType::List, "New names of fields, as OLD:NEW.")
        .with_default("")
        .valid_if(Validator::Checked(|value| renames(value).err())),
    REPLACE_NULL,
];

#[derive(Debug)]
pub(super) struct ReplaceField {
    exclude: BTreeSet<String>,
    include: BTreeSet<String>,
    renames: BTreeMap<String, ByteString>,
    replaces_null: bool,
    schemas: SchemaCache,
}

pub(super) fn build(options: &KeyValues<'_>, part: Part) -> Result<Box<dyn Transform>, Problem> {
    let transform = ReplaceField {
        exclude: options.list("exclude").map(str::to_owned).collect(),
        include: options.list("include").map(str::to_owned).collect(),
        renames: renames(options.text("renames")).map_err(|error| ("renames", error))?,
        replaces_null: options.is_true(REPLACE_NULL.name),
        schemas: SchemaCache::default(),
    };
    Ok(Box::new(OnPart(part, transform)))
}

fn renames(list: &str) -> Result<BTreeMap<String, ByteString>, String> {
    let pair = |item: &str| match *item.split(':').collect::<Vec<_>>() {
        [old, new] if !new.is_empty() => Ok((old.to_owned(), new.into())),
        _ => Err(format!("Invalid rename mapping: {item}")),
    };
    items(list).map(pair).collect()
}

impl Change for ReplaceField {
    fn change(&self, SchemaAndValue { schema, value }: SchemaAndValue, _: i64) -> Outcome<SchemaAndValue> {
        if value.is_null() {
            return Ok(SchemaAndValue { schema, value });
        }
        check_not_columns(&value, &self.exclude)?;
        let Some(source) = schema else {
            let entries = map_for(PURPOSE, value)?;
            let capacity = entries.len();
            let kept = entries.into_iter().filter(|(key, _)| self.keeps(key.as_str().unwrap_or_default()));
            let renamed = kept.map(|(key, value)| match self.renames.get(key.as_str().unwrap_or_default()) {
                Some(new) => (Value::String(new.clone()), value),
                None => (key, value),
            });
            let mut entries = distinct(renamed.collect(), "exclude one of them, or rename it, too")?;
            sort_as_hash_map_of(capacity, &mut entries);
            return Ok(SchemaAndValue::schemaless(entries));
        };
        let row = struct_for(PURPOSE, value, Some(&source))?;
        let schema = self.schemas.get(&source, || self.schema(&source))?;
        let values = source.fields().iter().zip(values_of(row, self.replaces_null));
        let values = values.filter(|(field, _)| self.keeps(&field.name)).map(|(_, value)| value);
        Ok(SchemaAndValue::new(schema.clone(), struct_of(&schema, values.collect())?))
    }
}

impl ReplaceField {
    /// Leaves out these fields, and nothing else.
    pub(super) fn excluding(fields: impl IntoIterator<Item = String>, replaces_null: bool) -> Self {
        Self {
            exclude: fields.into_iter().collect(),
            include: BTreeSet::new(),
            renames: BTreeMap::new(),
            replaces_null,
            schemas: SchemaCache::default(),
        }
    }

    fn keeps(&self, field: &str) -> bool {
        !self.exclude.contains(field) && (self.include.is_empty() || self.include.contains(field))
    }

    fn schema(&self, source: &Schema) -> Outcome<Schema> {
        let renamed = |field: &Field| {
            let name = self.renames.get(&*field.name).unwrap_or(&field.name);
            Field::new(name.clone(), field.schema.clone())
        };
        let fields = source.fields().iter().filter(|field| self.keeps(&field.name)).map(renamed);
        Ok(with_basics(source, checked(fields.collect())?))
    }
}
