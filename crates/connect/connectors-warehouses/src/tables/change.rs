//! What a record does to a table.

use std::borrow::Cow;
use std::sync::LazyLock;

use ottla_connect_core::is_table_row;
use ottla_connect_data::{Kind, Schema, SchemaAndValue, SinkRecord, Value};
use ottla_debezium::document;
use ottla_debezium::envelope::{member, operation};

use super::settings::{Mode, TableSettings};

static TEXT: LazyLock<Schema> = LazyLock::new(|| Schema::new(Kind::String));
static INT32: LazyLock<Schema> = LazyLock::new(|| Schema::new(Kind::Int32));
static INT64: LazyLock<Schema> = LazyLock::new(|| Schema::new(Kind::Int64));

/// The key of MongoDB's documents.
pub(super) const DOCUMENT_ID: &str = "_id";

/// A field of a record, for a column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Field<'a> {
    pub(crate) name: Cow<'a, str>,
    pub(crate) schema: Option<&'a Schema>,
    pub(crate) value: Cow<'a, Value>,
}

/// A change of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Change<'a> {
    pub(crate) action: Action,
    /// Whether it comes from an event of a change in Debezium's envelope.
    pub(crate) is_event: bool,
    /// Whether it asks for a table in which rows are replaced by their key.
    pub(crate) is_keyed: bool,
    /// The fields of the record's key. Where the row has a field of the same name, that one counts.
    pub(crate) key: Vec<Field<'a>>,
    /// The row, or what is known of the deleted one. A value that has no fields is one without a name.
    pub(crate) row: Vec<Field<'a>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    /// A row that is appended, or replaces the one with its key.
    Write,
    /// A row that replaces another, which only a table with a key can follow.
    Update,
    Delete,
    /// A record without a value. It deletes a row if the table has a key.
    Tombstone,
    Truncate,
    /// The record is left out.
    Nothing,
}

impl<'a> Field<'a> {
    /// A field that the record does not have itself.
    pub(crate) fn added(
        name: impl Into<Cow<'a, str>>,
        schema: Option<&'a Schema>,
        value: impl Into<Value>,
    ) -> Self {
        Self { name: name.into(), schema, value: Cow::Owned(value.into()) }
    }

    /// A key or a value as a whole.
    pub(crate) fn whole(name: impl Into<Cow<'a, str>>, data: &'a SchemaAndValue) -> Self {
        Self { name: name.into(), schema: data.schema.as_deref(), value: Cow::Borrowed(&data.value) }
    }
}

/// The change that a record asks for.
///
/// # Errors
///
/// It is an event that cannot be followed.
pub(super) fn read<'a>(settings: &TableSettings, record: &'a SinkRecord) -> Result<Change<'a>, String> {
    let mut change = content(settings.mode, record)?;
    if settings.adds_coordinates && matches!(change.action, Action::Write | Action::Update) {
        change.row.extend([
            Field::added("_kafka_topic", Some(&TEXT), record.original.0.clone()),
            Field::added("_kafka_partition", Some(&INT32), record.original.1),
            Field::added("_kafka_offset", Some(&INT64), record.offset),
        ]);
    }
    Ok(change)
}

fn content(mode: Mode, record: &SinkRecord) -> Result<Change<'_>, String> {
    let (key, value) = (&record.record.key, &record.record.value);
    let key = if mode == Mode::Append { Vec::new() } else { fields(key.schema.as_deref(), &key.value)? };
    let plain = Change {
        action: Action::Write,
        is_event: false,
        is_keyed: mode == Mode::Upsert || mode == Mode::Auto && is_table_row(record),
        key,
        row: Vec::new(),
    };
    if value.value.is_null() {
        let is_keyed = plain.is_keyed || mode == Mode::Auto && is_row_key(record);
        return Ok(Change { action: Action::Tombstone, is_keyed, ..plain });
    }
    let is_wrapped = matches!(&value.value, Value::Map(members) if members.len() == 2)
        && ["schema", "payload"].iter().all(|name| member(&value.value, name).is_some());
    if is_wrapped && mode != Mode::Append {
        return Err("the record has an embedded schema, which the converter does not read: create the sink with --with-schemas".to_owned());
    }
    let schema = value.schema.as_deref();
    let name = schema.and_then(Schema::name);
    if mode != Mode::Append && name.is_some_and(|name| name.ends_with(".SchemaChangeValue")) {
        return Ok(Change { action: Action::Nothing, ..plain });
    }
    let Some(operation) = operation(name, &value.value).filter(|_| mode != Mode::Append) else {
        // Debezium's transform leaves this name to the rows that it takes out of events.
        let is_row =
            mode == Mode::Auto && name.is_some_and(|name| name.ends_with(".Value")) && is_row_key(record);
        return Ok(Change {
            row: fields(schema, &value.value)?,
            is_keyed: plain.is_keyed || is_row,
            ..plain
        });
    };
    let (action, part) = match operation {
        "c" | "r" => (Action::Write, "after"),
        "u" => (Action::Update, "after"),
        "d" => (Action::Delete, "before"),
        "t" => (Action::Truncate, "before"),
        "m" => (Action::Nothing, "before"),
        other => return Err(format!("the event has the unknown operation '{other}'")),
    };
    let is_keyed = plain.is_keyed || !plain.key.is_empty();
    let mut change = Change { action, is_event: true, is_keyed, ..plain };
    let connector = member(&value.value, "source").and_then(|source| member(source, "connector")?.as_str());
    match member(&value.value, part).unwrap_or(&Value::Null) {
        Value::Null if part == "after" => {
            return Err(format!(
                "the event with op={operation} has no after field: configure the source to send whole rows"
            ));
        }
        Value::Null => {}
        Value::String(text) if connector == Some("mongodb") => change.row = document(text)?,
        row => change.row = fields(None, row)?,
    }
    if connector == Some("mongodb") {
        change.key = document_key(&change.key)?.into_iter().collect();
    }
    Ok(change)
}

fn is_row_key(record: &SinkRecord) -> bool {
    record
        .record
        .key
        .schema
        .as_ref()
        .and_then(|schema| schema.name())
        .is_some_and(|name| name.ends_with(".Key"))
}

/// The fields of a struct or an object; none for null, and one without a name for anything else.
pub(crate) fn fields<'a>(schema: Option<&'a Schema>, value: &'a Value) -> Result<Vec<Field<'a>>, String> {
    match value {
        Value::Null => Ok(Vec::new()),
        Value::Struct(row) => {
            let all = row.schema().fields().iter().zip(row.values());
            let field = |(field, value): (&'a ottla_connect_data::Field, &'a Value)| {
                let default =
                    field.schema.default_value().filter(|_| value.is_null() && !field.schema.is_optional());
                let value = Cow::Borrowed(default.unwrap_or(value));
                Field { name: Cow::Borrowed(&*field.name), schema: Some(&*field.schema), value }
            };
            Ok(all.map(field).collect())
        }
        Value::Map(entries) => {
            let schema = match schema.map(Schema::kind) {
                Some(Kind::Map(_, value)) => Some(&**value),
                _ => None,
            };
            let field = |(key, value): &'a (Value, Value)| {
                let name = key.as_str().filter(|name| !name.is_empty());
                let name = name.ok_or("the field names of a record must be non-empty strings")?;
                Ok(Field { name: Cow::Borrowed(name), schema, value: Cow::Borrowed(value) })
            };
            entries.iter().map(field).collect()
        }
        _ => Ok(vec![Field { name: Cow::Borrowed(""), schema, value: Cow::Borrowed(value) }]),
    }
}

/// The fields of a document of MongoDB, which its events have as text.
fn document(text: &str) -> Result<Vec<Field<'static>>, String> {
    let Value::Map(entries) = document::row(text)? else {
        return Err("the event's document is not an object".to_owned());
    };
    let field = |(name, value): (Value, Value)| {
        Field::added(name.as_str().unwrap_or_default().to_owned(), None, value)
    };
    Ok(entries.into_iter().map(field).collect())
}

/// The `_id` for the key of an event of MongoDB; none if it is not such a key.
pub(super) fn document_key(key: &[Field<'_>]) -> Result<Option<Field<'static>>, String> {
    let [Field { name, value, .. }] = key else { return Ok(None) };
    let Some(text) = value.as_str().filter(|_| name == "id") else { return Ok(None) };
    Ok(Some(Field::added(DOCUMENT_ID, None, document::id(text)?)))
}
