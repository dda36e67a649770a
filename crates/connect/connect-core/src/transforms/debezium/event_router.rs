//! `outbox.EventRouter`: sends the rows of an outbox table as events to the topics that they name.

use std::sync::Arc;

use ottla_connect_data::{Field, Kind, Record, Schema, SchemaAndValue, Struct, Value, java_text};

use super::super::chain::{At, Part, Transform};
use super::super::data::{checked, struct_for};
use super::super::failure::{Failure, Outcome};
use super::super::options::{Problem, Renaming, items, regex_error};
use super::json_payload::{Unclear, read};
use super::{envelope, field, text};
use crate::{ConfigKey, ConfigType, Importance, KeyValues, Validator, Warnings};

const ID: &str = "table.field.event.id";
const KEY: &str = "table.field.event.key";
const PAYLOAD: &str = "table.field.event.payload";
const TIME: &str = "table.field.event.timestamp";
const ADDITIONAL: &str = "table.fields.additional.placement";
const MISSING: &str = "table.field.additional.missing";
const VERSION: &str = "table.field.event.schema.version";
const ROUTE: &str = "route.by.field";
const REGEX: &str = "route.topic.regex";
const REPLACEMENT: &str = "route.topic.replacement";
const TOMBSTONES: &str = "route.tombstone.on.empty.payload";
const UPDATES: &str = "table.op.invalid.behavior";
const EXPAND: &str = "table.expand.json.payload";
const NULLS: &str = "table.json.payload.null.behavior";
const EMPTY_LISTS: &str = "table.json.payload.empty.array.behavior";

const fn column(name: &'static str, documentation: &'static str, default: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::String, documentation).with_default(default).importance(Importance::Low)
}

pub(in super::super) const KEYS: &[ConfigKey] = &[
    column(ID, "The column with the id of the event, which becomes the header id.", "id"),
    column(KEY, "The column with the key of the event.", "aggregateid"),
    column("table.field.event.type", "Has no effect.", "type"),
    column(PAYLOAD, "The column with the content of the event.", "payload"),
    ConfigKey::new(TIME, ConfigType::String, "The column that contains the event's timestamp. If it is not set, the time of the change is used."),
    ConfigKey::new(ADDITIONAL, ConfigType::List, "Additional columns to include in the record, each as COLUMN:PLACE or COLUMN:PLACE:NAME. PLACE is header, envelope or partition.")
        .valid_if(Validator::Checked(|value| additional(value).err()))
        .importance(Importance::High),
    ConfigKey::new(MISSING, ConfigType::String, "Whether an additional column that is missing from the table causes an error or is ignored.")
        .with_default("error")
        .valid_if(Validator::OneOfAnyCase(&["error", "ignore"])),
    ConfigKey::new(VERSION, ConfigType::String, "The column with the version of the event's schema.").importance(Importance::Low),
    ConfigKey::new(ROUTE, ConfigType::String, "The routing column, whose value determines the topic.").with_default("aggregatetype").importance(Importance::High),
    ConfigKey::new(REGEX, ConfigType::String, "A regular expression that must match the whole value of the routing column.")
        .with_default("(?<routedByValue>.*)")
        .valid_if(Validator::Checked(regex_error))
        .importance(Importance::Low),
    ConfigKey::new(REPLACEMENT, ConfigType::String, "The name of the target topic. ${routedByValue} is replaced by the value of the routing column.")
        .with_default("outbox.event.${routedByValue}")
        .importance(Importance::High),
    ConfigKey::new(TOMBSTONES, ConfigType::Boolean, "Whether an event with an empty payload is written as a tombstone.").with_default("false").importance(Importance::High),
    ConfigKey::new(UPDATES, ConfigType::String, "How to handle an update, which is not expected in an outbox table: warn and error skip it, and fatal stops the connector.")
        .with_default("warn")
        .valid_if(Validator::OneOfAnyCase(&["warn", "error", "fatal"])),
    ConfigKey::new(EXPAND, ConfigType::Boolean, "Whether a payload that contains a JSON object is expanded into a struct.").with_default("false"),
    ConfigKey::new(NULLS, ConfigType::String, "Whether null fields in a JSON payload are omitted or kept as optional bytes.")
        .with_default("ignore")
        .valid_if(Validator::OneOfAnyCase(&["ignore", "optional_bytes"])),
    ConfigKey::new(EMPTY_LISTS, ConfigType::String, "Whether empty arrays in a JSON payload are omitted or kept as arrays of optional strings.")
        .with_default("ignore")
        .valid_if(Validator::OneOfAnyCase(&["ignore", "optional_string"])),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    Header,
    Envelope,
    Partition,
}

/// A further column of the table.
#[derive(Debug)]
struct Additional {
    column: String,
    place: Place,
    name: String,
}

#[derive(Debug)]
struct EventRouter {
    id: String,
    key: String,
    payload: String,
    time: Option<String>,
    version: Option<String>,
    route: String,
    topics: Renaming,
    additional: Vec<Additional>,
    ignores_missing: bool,
    makes_tombstones: bool,
    refuses_updates: bool,
    /// Set if JSON becomes a struct.
    expansion: Option<Unclear>,
    warnings: Warnings,
}

pub(in super::super) fn build(options: &KeyValues<'_>, _: Part) -> Result<Box<dyn Transform>, Problem> {
    let given = |key| options.text(key).to_owned();
    let is = |key, value| options.text(key).eq_ignore_ascii_case(value);
    let topics = Renaming::new(options.text(REGEX), options.text(REPLACEMENT));
    let unclear = Unclear {
        keeps_null: is(NULLS, "optional_bytes"),
        keeps_empty_list: is(EMPTY_LISTS, "optional_string"),
    };
    Ok(Box::new(EventRouter {
        id: given(ID),
        key: given(KEY),
        payload: given(PAYLOAD),
        time: options.value(TIME).map(str::to_owned),
        version: options.value(VERSION).map(str::to_owned),
        route: given(ROUTE),
        topics: topics.map_err(|error| (REPLACEMENT, error))?,
        additional: additional(options.text(ADDITIONAL)).map_err(|error| (ADDITIONAL, error))?,
        ignores_missing: is(MISSING, "ignore"),
        makes_tombstones: options.is_true(TOMBSTONES),
        refuses_updates: is(UPDATES, "fatal"),
        expansion: options.is_true(EXPAND).then_some(unclear),
        warnings: Warnings::default(),
    }))
}

fn additional(list: &str) -> Result<Vec<Additional>, String> {
    let read = |item: &str| {
        let parts: Vec<&str> = item.split(':').map(str::trim).collect();
        let place = match parts.get(1).map(|place| place.to_ascii_lowercase()).as_deref() {
            Some("header") => Place::Header,
            Some("envelope") => Place::Envelope,
            Some("partition") => Place::Partition,
            _ => {
                return Err(format!(
                    "{item} is not COLUMN:PLACE or COLUMN:PLACE:NAME, where PLACE is header, envelope or partition"
                ));
            }
        };
        match *parts {
            [column, _] | [column, _, _] => {
                let name = parts.get(2).unwrap_or(&column);
                Ok(Additional { column: column.to_owned(), place, name: (*name).to_owned() })
            }
            _ => Err(format!("{item} has more than three parts")),
        }
    };
    items(list).map(read).collect()
}

impl Transform for EventRouter {
    fn apply(&self, mut record: Record, _: At) -> Outcome<Option<Record>> {
        if record.value.value.is_null() {
            return Ok(None);
        }
        let Some(change) = envelope(&record.value) else { return Ok(Some(record)) };
        match text(change, "op")? {
            Some("d") => return Ok(None),
            Some("u") if self.refuses_updates => {
                let key = java_text(record.key.schema.as_deref(), &record.key.value);
                return Err(Failure {
                    exception: "java.lang.IllegalStateException",
                    cause: format!("Unexpected update message received {key}, fail."),
                });
            }
            Some("u") => {
                let topic = &record.topic;
                let text = format!(
                    "{topic}: a row of the outbox was updated, and EventRouter skipped that change; insert a new row for each event"
                );
                self.warnings.condition(format!("outbox-update:{topic}"), text);
                return Ok(None);
            }
            _ => {}
        }
        let (schema, after) = field(change, "after")?;
        let row = struct_for("Read Outbox Event", after.clone(), Some(schema))?;
        let changed_at = change.get("ts_ms").and_then(Value::as_i64);
        if row.schema().field(&self.payload).is_none() {
            return Err(unknown("payload field", &self.payload));
        }
        record.timestamp = self.timestamp(&row)?.or(changed_at);
        self.route(record, &row)
    }

    fn warn_in(&mut self, warnings: &Warnings) {
        self.warnings = warnings.clone();
    }
}

impl EventRouter {
    fn route(&self, mut record: Record, row: &Struct) -> Outcome<Option<Record>> {
        let payload = self.payload(row, &record.topic)?;
        let (id_schema, id) = field(row, &self.id)?;
        record.headers.add("id", SchemaAndValue::new(id_schema.clone(), id.clone()));
        let topic = text(row, &self.route)?.ok_or_else(|| {
            Failure::data(format!("the column {}, which determines the topic, is null", self.route))
        })?;
        let is_empty = match &payload.value {
            Value::Null => true,
            Value::String(text) => text.trim().is_empty(),
            _ => false,
        };
        record.partition = None;
        for additional in &self.additional {
            self.add(additional, row, &mut record)?;
        }
        let has_envelope = self.additional.iter().any(|additional| additional.place == Place::Envelope);
        record.value = match () {
            () if is_empty && self.makes_tombstones => SchemaAndValue::null(),
            () if has_envelope => self.enveloped(payload, row, topic)?,
            () => payload,
        };
        let (key_schema, key) = field(row, &self.key)?;
        record.key = SchemaAndValue::new(key_schema.clone(), key.clone());
        record.topic = self.topics.apply(topic).unwrap_or_else(|| topic.to_owned()).into();
        Ok(Some(record))
    }

    /// The content. JSON that cannot become a struct stays text.
    fn payload(&self, row: &Struct, topic: &str) -> Outcome<SchemaAndValue> {
        let (schema, value) = field(row, &self.payload)?;
        if let (Some(unclear), Value::String(text)) = (self.expansion, value)
            && !text.trim().is_empty()
        {
            match read(text.as_bytes(), Some(&self.payload), unclear) {
                Ok(expanded) => return Ok(expanded),
                Err(cause) => {
                    let text = format!(
                        "{topic}: EventRouter sent the column {} as text, since it cannot be converted to a struct: {cause}; correct the \
                         content, or set {EXPAND}=false",
                        self.payload
                    );
                    self.warnings.condition(format!("outbox-text:{topic}"), text);
                }
            }
        }
        Ok(SchemaAndValue::new(schema.clone(), value.clone()))
    }

    /// The time in its column, in milliseconds.
    fn timestamp(&self, row: &Struct) -> Outcome<Option<i64>> {
        let Some(column) = &self.time else { return Ok(None) };
        let (_, schema) = row.schema().field(column).ok_or_else(|| unknown("timestamp field", column))?;
        if *schema.kind() != Kind::Int64 {
            return Err(Failure::data(format!("Field '{column}' is not of type INT64")));
        }
        let Some(time) = row.get(column).and_then(Value::as_i64) else { return Ok(None) };
        match schema.name() {
            Some("io.debezium.time.Timestamp") => Ok(Some(time)),
            Some("io.debezium.time.MicroTimestamp") => Ok(Some(time / 1000)),
            Some("io.debezium.time.NanoTimestamp") => Ok(Some(time / 1_000_000)),
            other => {
                let name = other.unwrap_or("INT64 (without logical schema name)");
                Err(Failure::connect(format!("Unsupported field type {name} for event timestamp")))
            }
        }
    }

    /// Adds a header or sets the partition.
    fn add(&self, additional: &Additional, row: &Struct, record: &mut Record) -> Outcome<()> {
        if row.schema().field(&additional.column).is_none() {
            match (self.ignores_missing, additional.place) {
                (true, _) => return Ok(()),
                (false, Place::Envelope) => return Err(unknown("field", &additional.column)),
                (false, _) => {}
            }
        }
        let (schema, value) = field(row, &additional.column)?;
        match additional.place {
            Place::Envelope => {}
            Place::Header => {
                let value = SchemaAndValue::new(schema.clone(), value.clone());
                record.headers.add(additional.name.clone(), value);
            }
            Place::Partition => match value {
                Value::Int32(partition) => record.partition = Some(*partition),
                Value::Null => record.partition = None,
                _ => {
                    let column = &additional.column;
                    return Err(Failure::data(format!("Field '{column}' is not of type INT32")));
                }
            },
        }
        Ok(())
    }

    /// A struct of the content and the columns that belong there.
    fn enveloped(&self, payload: SchemaAndValue, row: &Struct, topic: &str) -> Outcome<SchemaAndValue> {
        let (mut fields, mut values) = (Vec::new(), vec![payload.value]);
        fields.extend(payload.schema.map(|schema| Field::new("payload", schema)));
        for additional in self.additional.iter().filter(|additional| additional.place == Place::Envelope) {
            if let Ok((schema, value)) = field(row, &additional.column) {
                fields.push(Field::new(additional.name.clone(), schema.clone()));
                values.push(value.clone());
            }
        }
        let name = match row.schema().name().map(|name| name.rsplit_once('.').ok_or(name)) {
            Some(Ok((start, end))) => format!("{start}.{topic}.{end}"),
            Some(Err(name)) => format!("{topic}.{name}"),
            None => topic.to_owned(),
        };
        let mut schema = Schema::new(checked(fields)?).named(name);
        if let Some(column) = &self.version
            && let Value::Int32(version) = field(row, column)?.1
        {
            schema = schema.versioned(*version);
        }
        let schema = Arc::new(schema);
        Ok(SchemaAndValue::new(schema.clone(), Struct::new(schema, values)))
    }
}

fn unknown(what: &str, column: &str) -> Failure {
    Failure::connect(format!("Unable to find {what} {column} in event"))
}
