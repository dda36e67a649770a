//! `ExtractNewRecordState`: puts the new row in the place of a change.

use std::sync::Arc;

use ottla_connect_data::{ByteString, Field, Headers, Kind, Record, Schema, SchemaAndValue, Struct, Value};

use super::super::chain::{At, Change, Part, Transform};
use super::super::data::{
    SchemaCache, checked, struct_for, struct_of, values_of, with_basics, without_default,
};
use super::super::failure::{Failure, Outcome};
use super::super::options::{Problem, REPLACE_NULL, items};
use super::super::replace_field::ReplaceField;
use super::{envelope, has_parts_of_change, text};
use crate::{ConfigKey, ConfigType, Importance, KeyValues, Validator, Warnings};

const ROUTE: &str = "route.by.field";
const DROP_HEADER: &str = "drop.fields.header.name";
const DROP_KEY: &str = "drop.fields.from.key";
const DROP_COMPATIBLE: &str = "drop.fields.keep.schema.compatible";

const REFERENCES: Validator = Validator::Checked(|value| references(value, "").err());

pub(super) const MODE: ConfigKey = ConfigKey::new(
        "delete.tombstone.handling.mode",
        ConfigType::String,
        "How to handle a delete event and its tombstone: drop removes both, tombstone keeps one tombstone, and rewrite writes the old row with the field __deleted. rewrite-with-tombstone also keeps the tombstone, and delete-to-tombstone writes a tombstone without a schema.",
    )
    .with_default("tombstone")
    .valid_if(Validator::OneOfAnyCase(&[
        "drop",
        "tombstone",
        "rewrite",
        "rewrite-with-tombstone",
        "delete-to-tombstone",
    ]));

pub(super) const FIELDS_PREFIX: ConfigKey =
    ConfigKey::new("add.fields.prefix", ConfigType::String, "The prefix for the names of added fields.")
        .with_default("__")
        .importance(Importance::Low);

pub(super) const FIELDS: ConfigKey = ConfigKey::new(
    "add.fields",
    ConfigType::List,
    "Fields of the change to add to the row, such as op, table or source.ts_ms:changed_at.",
)
.with_default("")
.valid_if(REFERENCES)
.importance(Importance::Low);

pub(super) const HEADERS_PREFIX: ConfigKey =
    ConfigKey::new("add.headers.prefix", ConfigType::String, "The prefix for the names of added headers.")
        .with_default("__")
        .importance(Importance::Low);

pub(super) const HEADERS: ConfigKey =
    ConfigKey::new("add.headers", ConfigType::List, "Fields of the change to add as headers.")
        .with_default("")
        .valid_if(REFERENCES)
        .importance(Importance::Low);

pub(in super::super) const KEYS: &[ConfigKey] = &[
    MODE,
    ConfigKey::new(ROUTE, ConfigType::String, "The column whose value is the new topic.")
        .with_default("")
        .importance(Importance::Low),
    FIELDS_PREFIX,
    FIELDS,
    HEADERS_PREFIX,
    HEADERS,
    ConfigKey::new(DROP_HEADER, ConfigType::String, "The name of a header that lists the columns to drop.")
        .importance(Importance::Low),
    ConfigKey::new(
        DROP_KEY,
        ConfigType::Boolean,
        "Whether the dropped columns are also removed from the record key.",
    )
    .with_default("false")
    .importance(Importance::Low),
    ConfigKey::new(DROP_COMPATIBLE, ConfigType::Boolean, "Whether only optional columns are dropped.")
        .with_default("true")
        .importance(Importance::Low),
    REPLACE_NULL.importance(Importance::Low),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Drop,
    Tombstone,
    Rewrite,
    RewriteWithTombstone,
    DeleteToTombstone,
}

/// A field of the change and the name that it gets.
#[derive(Debug)]
pub(super) struct Reference {
    /// The struct that should have it. Without it, the field is one of the change itself.
    parent: Option<String>,
    field: String,
    pub(super) new_name: ByteString,
}

#[derive(Debug)]
struct ExtractNewRecordState {
    mode: Mode,
    route: Option<String>,
    fields: Vec<Reference>,
    headers: Vec<Reference>,
    dropped: Option<Dropped>,
    replaces_null: bool,
    rewritten: SchemaCache,
    /// The new schemas by those of changes: for rows, and for deleted ones.
    extended: [SchemaCache; 2],
    warnings: Warnings,
}

/// Columns that a header names.
#[derive(Debug)]
struct Dropped {
    header: String,
    from_key: bool,
    only_optional: bool,
}

pub(in super::super) fn build(options: &KeyValues<'_>, _: Part) -> Result<Box<dyn Transform>, Problem> {
    let header = options.value(DROP_HEADER).filter(|header| !header.trim().is_empty());
    Ok(Box::new(ExtractNewRecordState {
        mode: Mode::read(options),
        route: options.value(ROUTE).filter(|field| !field.is_empty()).map(str::to_owned),
        fields: read_references(options, &FIELDS, &FIELDS_PREFIX)?,
        headers: read_references(options, &HEADERS, &HEADERS_PREFIX)?,
        dropped: header.map(|header| Dropped {
            header: header.to_owned(),
            from_key: options.is_true(DROP_KEY),
            only_optional: options.is_true(DROP_COMPATIBLE),
        }),
        replaces_null: options.is_true(REPLACE_NULL.name),
        rewritten: SchemaCache::default(),
        extended: <[SchemaCache; 2]>::default(),
        warnings: Warnings::default(),
    }))
}

impl Mode {
    pub(super) fn read(options: &KeyValues<'_>) -> Self {
        match &*options.text(MODE.name).to_ascii_lowercase() {
            "drop" => Self::Drop,
            "rewrite" => Self::Rewrite,
            "rewrite-with-tombstone" => Self::RewriteWithTombstone,
            "delete-to-tombstone" => Self::DeleteToTombstone,
            _ => Self::Tombstone,
        }
    }
}

pub(super) fn read_references(
    options: &KeyValues<'_>,
    list: &ConfigKey,
    prefix: &ConfigKey,
) -> Result<Vec<Reference>, Problem> {
    references(options.text(list.name), options.text(prefix.name)).map_err(|error| (list.name, error))
}

/// Adds fields of a change as headers. A tombstone has only its operation.
pub(super) fn add_headers(references: &[Reference], change: Option<&Struct>, headers: &mut Headers) {
    for reference in references {
        let value = match change {
            Some(change) => reference
                .schema(change.schema())
                .map(|schema| SchemaAndValue::new(schema, reference.value(change))),
            None => (reference.field == "op").then(|| SchemaAndValue::new(Schema::new(Kind::String), "d")),
        };
        if let Some(value) = value {
            headers.add(reference.new_name.clone(), value);
        }
    }
}

fn references(list: &str, prefix: &str) -> Result<Vec<Reference>, String> {
    let read = |item: &str| {
        let (path, alias) = match *item.split(':').collect::<Vec<_>>() {
            [path] => (path, None),
            [path, alias] => (path, Some(alias)),
            _ => return Err(format!("Unexpected field name: {item}")),
        };
        let (parent, field) = match path.split_once('.') {
            Some((parent, field)) => (Some(parent), field),
            None => (parent_of(path), path),
        };
        let new_name = match (alias, path.split_once('.')) {
            (Some(alias), _) => format!("{prefix}{alias}"),
            (None, Some((parent, field))) => format!("{prefix}{parent}_{field}"),
            (None, None) => format!("{prefix}{field}"),
        };
        Ok(Reference {
            parent: parent.map(str::to_owned),
            field: field.to_owned(),
            new_name: new_name.into(),
        })
    };
    items(list).map(read).collect()
}

/// The struct that has a field if only its name is given.
fn parent_of(field: &str) -> Option<&'static str> {
    match field {
        "id" | "total_order" | "data_collection_order" => Some("transaction"),
        "op" | "ts_ms" | "ts_us" | "ts_ns" => None,
        _ => Some("source"),
    }
}

impl Reference {
    /// The new field, unless the change has none of this name.
    pub(super) fn schema(&self, change: &Schema) -> Option<Schema> {
        let parent =
            self.parent.as_ref().and_then(|parent| change.field(parent)).map(|(_, schema)| &**schema);
        let in_parent = parent.unwrap_or(change).field(&self.field);
        let (_, schema) = in_parent.or_else(|| change.field(&self.field))?;
        Some(without_default(schema, true))
    }

    pub(super) fn value(&self, change: &Struct) -> Value {
        let parent = match &self.parent {
            Some(parent) => match change.get(parent) {
                Some(Value::Struct(row)) => row,
                // Rows of snapshots belong to no transaction.
                Some(_) => return Value::Null,
                None => change,
            },
            None => change,
        };
        parent.get(&self.field).or_else(|| change.get(&self.field)).cloned().unwrap_or_default()
    }
}

impl Transform for ExtractNewRecordState {
    fn apply(&self, mut record: Record, at: At) -> Outcome<Option<Record>> {
        if record.value.value.is_null() {
            add_headers(&self.headers, None, &mut record.headers);
            return Ok((self.mode == Mode::RewriteWithTombstone).then_some(record));
        }
        if envelope(&record.value).is_none() {
            if has_parts_of_change(&record.value.value) {
                self.warn_of_unknown_change(&record.topic);
            }
            return Ok(Some(record));
        }
        let SchemaAndValue { schema, value } = std::mem::take(&mut record.value);
        let change = struct_for("source field insertion", value, schema.as_deref())?;
        add_headers(&self.headers, Some(&change), &mut record.headers);
        let (before, after) = (part(&change, "before")?, part(&change, "after")?);
        let is_delete = after.value.is_null();
        let operation = change.get("op").and_then(Value::as_str);
        // Only records of sinks have an offset. A source's task reports each truncation that a transform drops.
        if operation == Some("t") && at.offset.is_some() && self.mode != Mode::Drop {
            self.warn_of_truncation(&record.topic);
        }
        let row = match (is_delete, before.value.is_null(), self.mode) {
            (true, _, Mode::Drop) => return Ok(None),
            // Debezium takes a delete without its old row for a truncation, and leaves out the tombstone behind it, too.
            (true, true, _) if operation == Some("d") && !record.key.value.is_null() => {
                SchemaAndValue::null()
            }
            (true, true, _) => return Ok(None),
            (true, _, Mode::Tombstone) => after,
            (true, _, Mode::DeleteToTombstone) => SchemaAndValue::null(),
            (true, _, _) => self.rewritten(before, "true")?,
            (false, _, Mode::Rewrite | Mode::RewriteWithTombstone) => self.rewritten(after, "false")?,
            (false, ..) => after,
        };
        if let Some(column) = &self.route {
            let routed = if is_delete { change.get("before") } else { Some(&row.value) };
            let topic = routed.and_then(Value::as_struct).map(|row| text(row, column)).transpose()?.flatten();
            if let Some(topic) = topic.filter(|topic| !topic.trim().is_empty()) {
                record.topic = topic.into();
            }
        }
        record.value = row;
        // Added fields of deleted rows cannot be dropped, those of others can.
        if is_delete {
            self.drop_columns(&mut record)?;
        }
        self.add_fields(&mut record.value, &change, is_delete)?;
        if !is_delete {
            self.drop_columns(&mut record)?;
        }
        Ok(Some(record))
    }

    fn warn_in(&mut self, warnings: &Warnings) {
        self.warnings = warnings.clone();
    }
}

/// The old or the new row.
fn part(change: &Struct, name: &str) -> Outcome<SchemaAndValue> {
    let found = change.schema().field(name).zip(change.get(name));
    let ((_, schema), value) = found.ok_or_else(|| Failure::argument(format!("Unknown field: {name}")))?;
    Ok(SchemaAndValue { schema: Some(schema.clone()), value: value.clone() })
}

impl ExtractNewRecordState {
    fn warn_of_unknown_change(&self, topic: &str) {
        let text = format!(
            "{topic}: ExtractNewRecordState leaves change events as they are, since their schema is missing or its name does not end \
             with .Envelope; write the topic with schemas, and read Protobuf with enhanced.protobuf.schema.support=true"
        );
        self.warnings.condition(format!("not-unwrapped:{topic}"), text);
    }

    fn warn_of_truncation(&self, topic: &str) {
        let text = format!(
            "{topic}: the table was truncated, and ExtractNewRecordState dropped that event; delete the old rows in each target table"
        );
        self.warnings.incident(format!("truncate-left-out:{topic}"), text);
    }

    /// The row with the field `__deleted`.
    fn rewritten(&self, data: SchemaAndValue, is_deleted: &str) -> Outcome<SchemaAndValue> {
        let SchemaAndValue { schema: Some(source), value: Value::Struct(row) } = data else {
            return Ok(data);
        };
        let schema = self.rewritten.get(&source, || {
            let deleted = Field::new("__deleted", Schema::new(Kind::String).optional());
            let fields = source.fields().iter().cloned().chain([deleted]).collect();
            Ok(with_basics(&source, checked(fields)?))
        })?;
        let mut values = values_of(row, self.replaces_null);
        values.push(is_deleted.into());
        Ok(SchemaAndValue::new(schema.clone(), struct_of(&schema, values)?))
    }

    fn add_fields(&self, data: &mut SchemaAndValue, change: &Struct, is_delete: bool) -> Outcome<()> {
        let (Some(source), Value::Struct(row)) = (data.schema.clone(), std::mem::take(&mut data.value))
        else {
            return Ok(());
        };
        let added = |change: &Schema| -> Vec<Field> {
            let field = |reference: &Reference| {
                Some(Field::new(reference.new_name.clone(), reference.schema(change)?))
            };
            self.fields.iter().filter_map(field).collect()
        };
        let extended = || -> Outcome<Schema> {
            let fields = source.fields().iter().cloned().chain(added(change.schema())).collect();
            Ok(with_basics(&source, checked(fields)?))
        };
        let schema = self.extended[usize::from(is_delete)].get(change.schema(), extended)?;
        // A deleted row may lack columns that a header named.
        let is_same = schema.fields().get(..source.fields().len()) == Some(source.fields());
        let schema = if is_same { schema } else { Arc::new(extended()?) };
        let mut values = row.into_values();
        let present = self.fields.iter().filter(|reference| reference.schema(change.schema()).is_some());
        values.extend(present.map(|reference| reference.value(change)));
        *data = SchemaAndValue::new(schema.clone(), Struct::new(schema, values));
        Ok(())
    }

    fn drop_columns(&self, record: &mut Record) -> Outcome<()> {
        let Some(dropped) = &self.dropped else { return Ok(()) };
        let header = record.headers.0.iter().find(|header| header.key == dropped.header);
        let Some(Value::Array(names)) = header.map(|header| &header.value.value) else { return Ok(()) };
        let names: Vec<String> = names.iter().filter_map(Value::as_str).map(str::to_owned).collect();
        for part in [Part::Key, Part::Value] {
            let data = part.of(record);
            let Some(schema) = data.schema.clone().filter(|_| part == Part::Value || dropped.from_key) else {
                continue;
            };
            let is_dropped = |name: &&String| {
                let is_optional = schema.field(name).is_some_and(|(_, schema)| schema.is_optional());
                is_optional || !dropped.only_optional
            };
            let names: Vec<String> = names.iter().filter(is_dropped).cloned().collect();
            if !names.is_empty() {
                *data = ReplaceField::excluding(names, self.replaces_null).change(std::mem::take(data), 0)?;
            }
        }
        Ok(())
    }
}
