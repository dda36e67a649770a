//! Documents and their changes as Debezium's records.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use bytestring::ByteString;
use mongodb::bson::{RawBsonRef, RawDocument};
use ottla_connect_core::Warnings;
use ottla_connect_data::{Field, Kind, Schema, SchemaAndValue, SourceOffset, SourceRecord, Struct, Value};
use ottla_debezium::anew::{Need, NeedKind};
use ottla_debezium::schemas::{self, BLOCK, fields, optional, required};
use ottla_debezium::{EventWriter, Requests, Timestamp, VERSION, add_mark, add_overlap, add_skip};

use super::change::Change;
use super::fields::FieldRules;
use super::json::{self, JsonMode};
use super::position::Position;
use super::reread::time_text;
use super::settings::{After, Namespace, Settings};

const CONNECTOR: &str = "mongodb";

static SOURCE: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    let more = [
        ("collection", required(Kind::String)),
        ("ord", required(Kind::Int32)),
        ("lsid", optional(Kind::String)),
        ("txnNumber", optional(Kind::Int64)),
        ("wallTime", optional(Kind::Int64)),
    ];
    schemas::source("io.debezium.connector.mongo.Source", more)
});

static TRUNCATED: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    let all = [("field", required(Kind::String)), ("size", required(Kind::Int32))];
    schemas::shared("io.debezium.connector.mongodb.changestream.truncatedarray", all)
});

static UPDATE: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    let all = [
        ("removedFields", Schema::array_of(required(Kind::String)).optional()),
        ("updatedFields", json_schema()),
        ("truncatedArrays", Schema::array_of(Arc::clone(&TRUNCATED)).optional()),
    ];
    fields(all)
        .named("io.debezium.connector.mongodb.changestream.updatedescription")
        .versioned(1)
        .optional()
        .shared()
});

fn json_schema() -> Schema {
    optional(Kind::String).named("io.debezium.data.Json").versioned(1)
}

/// Writes the records of one run of a task.
#[derive(Debug)]
pub(super) struct Events {
    settings: Arc<Settings>,
    warnings: Warnings,
    writer: EventWriter,
    /// By database and name; none for those that are not captured.
    collections: BTreeMap<String, BTreeMap<String, Option<Arc<Collection>>>>,
}

/// What all events of a collection share.
#[derive(Debug)]
struct Collection {
    database: ByteString,
    name: ByteString,
    topic: ByteString,
    key: Arc<Schema>,
    envelope: Arc<Schema>,
    fields: FieldRules,
    json: JsonMode,
}

/// The fields of `source` that differ between the events of a collection.
struct Origin {
    millis: i64,
    snapshot: &'static str,
    order: i32,
    session: Option<(String, i64)>,
    wall_time: Option<i64>,
}

/// The partition of a connector's offsets.
pub(super) fn partition(settings: &Settings) -> SourceOffset {
    SourceOffset::from([("server_id", settings.events.prefix.clone())])
}

/// What makes the server keep the documents before and after each change.
pub(super) fn images_remedy(database: &str, collection: &str) -> String {
    format!(
        "run db.getSiblingDB('{database}').runCommand({{collMod: '{collection}', changeStreamPreAndPostImages: {{enabled: true}}}})"
    )
}

impl Events {
    pub(super) fn new(settings: Arc<Settings>, warnings: Warnings, run_id: &str) -> Self {
        let writer = EventWriter::new(&settings.events, CONNECTOR, run_id).in_partition(partition(&settings));
        Self { settings, warnings, writer, collections: BTreeMap::new() }
    }

    pub(super) fn heartbeat(&self, offset: SourceOffset, now: Timestamp) -> SourceRecord {
        self.writer.heartbeat(now, Arc::new(offset))
    }

    /// The event of a document in a snapshot. `mark` is its `source.snapshot`.
    pub(super) fn read(
        &mut self,
        ((database, name), document): (&Namespace, &RawDocument),
        mark: &'static str,
        offset: Arc<SourceOffset>,
        now: Timestamp,
    ) -> Result<Option<SourceRecord>, String> {
        let Some(collection) = self.collection(database, name) else { return Ok(None) };
        let origin =
            Origin { millis: now.millis(), snapshot: mark, order: -1, session: None, wall_time: None };
        let failed = |problem| collection.problem(document, problem);
        let parts = [Value::Null, collection.text(Some(document)).map_err(failed)?, Value::Null];
        let value = self.envelope(&collection, parts, origin, "r", now);
        Ok(Some(self.record(&collection, collection.key(document).map_err(failed)?, value, offset)))
    }

    /// The event that ends the new copy of a collection without documents.
    pub(super) fn truncate(
        &mut self,
        (database, name): &Namespace,
        offset: Arc<SourceOffset>,
        now: Timestamp,
    ) -> Option<SourceRecord> {
        let collection = self.collection(database, name)?;
        let origin = Origin {
            millis: now.millis(),
            snapshot: "incremental",
            order: -1,
            session: None,
            wall_time: None,
        };
        let value = self.envelope(&collection, [Value::Null, Value::Null, Value::Null], origin, "t", now);
        let mut record = self.record(
            &collection,
            Struct::new(Arc::clone(&collection.key), vec!["".into()]),
            value,
            offset,
        );
        record.record.key = SchemaAndValue::null();
        Some(record)
    }

    /// The events of a change of the stream, behind which it is at `position`.
    pub(super) fn change(
        &mut self,
        change: &Change<'_>,
        position: &Position,
        requests: &mut Requests,
        now: Timestamp,
    ) -> Result<Vec<SourceRecord>, String> {
        let operation = match change.operation {
            "insert" => "c",
            "update" | "replace" => "u",
            "delete" => "d",
            "" => return Err(lacks("operationType")),
            _ => {
                self.report_lost_documents(change, requests);
                return Ok(Vec::new());
            }
        };
        let (database, name) = change.namespace.ok_or_else(|| lacks("ns"))?;
        let collection =
            self.collection(database, name).filter(|_| !self.settings.events.skipped.contains(operation));
        let Some(collection) = collection else { return Ok(Vec::new()) };
        let key = change.key.ok_or_else(|| lacks("documentKey"))?;
        let failed = |problem| collection.problem(key, problem);
        self.report_missing_images(&collection, change);
        let value = self.envelope(
            &collection,
            collection.parts(change).map_err(failed)?,
            origin(change, now),
            operation,
            now,
        );
        // A later change has deleted the document, and its event follows.
        let is_superseded = operation == "u"
            && change.after.is_none()
            && self.settings.after == After::Lookup
            && self.settings.events.anew.is_on();
        let mark =
            (!is_superseded).then(|| requests.mark(|| format!("{database}.{name}"), operation)).flatten();
        requests.forget_seen(|end| change.time.is_some_and(|time| *time_text(time) > *end));
        let may_repeat = requests.ahead(|| format!("{database}.{name}"), operation).is_some();

        let offset = Arc::new(position.write_with(requests));
        let mut record = self.record(&collection, collection.key(key).map_err(failed)?, value, offset);
        add_mark(&mut record, mark);
        requests.add_since(&mut record, || format!("{database}.{name}"));
        if may_repeat {
            add_overlap(&mut record);
        }
        if is_superseded {
            add_skip(&mut record);
        }
        let tombstone = if operation == "d" { self.writer.tombstone(&record) } else { None };
        Ok([record].into_iter().chain(tombstone).collect())
    }

    fn collection(&mut self, database: &str, name: &str) -> Option<Arc<Collection>> {
        if let Some(known) = self.collections.get(database).and_then(|names| names.get(name)) {
            return known.clone();
        }
        let new = self
            .settings
            .wants(database, name)
            .then(|| Arc::new(Collection::new(&self.settings, database, name)));
        self.collections.entry(database.to_owned()).or_default().insert(name.to_owned(), new.clone());
        new
    }

    fn envelope(
        &self,
        collection: &Collection,
        parts: [Value; 3],
        origin: Origin,
        operation: &'static str,
        now: Timestamp,
    ) -> Struct {
        let text = |text| Value::from(ByteString::from_static(text));
        let (session, transaction) = origin.session.unzip();
        let source = vec![
            text(VERSION),
            text(CONNECTOR),
            self.settings.events.prefix.clone().into(),
            origin.millis.into(),
            text(origin.snapshot),
            collection.database.clone().into(),
            Value::Null,
            origin.millis.wrapping_mul(1000).into(),
            origin.millis.wrapping_mul(1_000_000).into(),
            collection.name.clone().into(),
            origin.order.into(),
            session.into(),
            transaction.into(),
            origin.wall_time.into(),
        ];
        let rest = [
            Struct::new(Arc::clone(&SOURCE), source).into(),
            text(operation),
            now.millis().into(),
            Value::Null,
        ];
        Struct::new(Arc::clone(&collection.envelope), parts.into_iter().chain(rest).collect())
    }

    fn record(
        &self,
        collection: &Collection,
        key: Struct,
        value: Struct,
        offset: Arc<SourceOffset>,
    ) -> SourceRecord {
        self.writer.with_context(self.writer.plain(&collection.topic, key, value, offset))
    }

    /// Events have no operation for a whole collection.
    fn report_lost_documents(&self, change: &Change<'_>, requests: &mut Requests) {
        let captured = |namespace: Option<(&str, &str)>| {
            let (database, name) =
                namespace.filter(|(database, name)| self.settings.wants(database, name))?;
            Some(format!("{database}.{name}"))
        };
        if self.settings.events.anew.is_on() {
            // Applications drop a collection to empty it: it comes back with the next insert.
            let lost = captured(change.namespace).filter(|_| matches!(change.operation, "drop" | "rename"));
            for name in lost.into_iter().chain(captured(change.new_namespace)) {
                let cause = format!("{name} was dropped, renamed or replaced");
                requests.need(&name, Need::new(NeedKind::Migration, cause).with_surplus(true));
            }
            return;
        }
        if let ("drop" | "rename", Some(name)) = (change.operation, captured(change.namespace)) {
            let text = format!(
                "{name} was dropped or renamed, and no delete events are sent for its documents; delete them from its topic and from each target"
            );
            self.warnings.incident(format!("dropped:{name}"), text);
        }
        if let Some(name) = captured(change.new_namespace) {
            let text = format!(
                "another collection was renamed to {name}, and its documents are missing from the topic; {}",
                super::READ_AGAIN
            );
            self.warnings.incident(format!("renamed:{name}"), text);
        }
    }

    fn report_missing_images(&self, collection: &Collection, change: &Change<'_>) {
        let lacks_before =
            self.settings.has_before && change.operation != "insert" && change.before.is_none();
        let lacks_after =
            self.settings.after == After::PostImage && change.operation == "update" && change.after.is_none();
        if lacks_before || lacks_after {
            let Collection { database, name, .. } = collection;
            let text = format!(
                "{database}.{name}: events are missing the document's pre-image or post-image, since the server did not store it or it has \
                 expired; {}",
                images_remedy(database, name)
            );
            self.warnings.incident(format!("no-image:{database}.{name}"), text);
        }
    }
}

fn lacks(field: &str) -> String {
    format!("a change event is missing the field {field}; make sure that cursor.pipeline does not remove it")
}

fn origin(change: &Change<'_>, now: Timestamp) -> Origin {
    let session = change.session.and_then(|session| json::document(JsonMode::Strict, session).ok());
    let second = change.time.map(|at| i64::from(at.time) * 1000);
    Origin {
        millis: change.wall_time.or(second).unwrap_or_else(|| now.millis()),
        snapshot: "false",
        order: change.time.map_or(-1, |at| at.increment.cast_signed()),
        session: session.zip(change.transaction),
        wall_time: change.wall_time,
    }
}

impl Collection {
    fn new(settings: &Settings, database: &str, name: &str) -> Self {
        let topic = settings.events.topic(database, name);
        let schema_name = |end| settings.events.schema_names.schema_name(&format!("{topic}.{end}"));
        let envelope = Schema::of_fields([
            Field::new("before", json_schema()),
            Field::new("after", json_schema()),
            Field::new("updateDescription", Arc::clone(&UPDATE)),
            Field::new("source", Arc::clone(&SOURCE)),
            Field::new("op", optional(Kind::String)),
            Field::new("ts_ms", optional(Kind::Int64)),
            Field::new("transaction", Arc::clone(&BLOCK)),
        ]);
        Self {
            key: fields([("id", required(Kind::String))]).named(schema_name("Key")).shared(),
            envelope: envelope.named(schema_name("Envelope")).shared(),
            fields: settings.fields.of(&format!("{database}.{name}")),
            json: settings.json,
            database: database.into(),
            name: name.into(),
            topic,
        }
    }

    fn problem(&self, document: &RawDocument, problem: String) -> String {
        format!("{}.{}, _id {}: {problem}", self.database, self.name, id(document).unwrap_or_default())
    }

    fn key(&self, document: &RawDocument) -> Result<Struct, String> {
        Ok(Struct::new(Arc::clone(&self.key), vec![id(document)?.into()]))
    }

    /// `before`, `after` and `updateDescription`.
    fn parts(&self, change: &Change<'_>) -> Result<[Value; 3], String> {
        let update = change.update.map(|update| self.update(update)).transpose()?;
        Ok([self.text(change.before)?, self.text(change.after)?, update.into()])
    }

    fn text(&self, document: Option<&RawDocument>) -> Result<Value, String> {
        let Some(document) = document else { return Ok(Value::Null) };
        let text = json::document(self.json, &self.fields.document(document)?);
        text.map(Value::from).map_err(|error| error.to_string())
    }

    fn update(&self, update: &RawDocument) -> Result<Struct, String> {
        let list = |name, element: &dyn Fn(RawBsonRef<'_>) -> Option<Value>| {
            let elements: Vec<_> =
                update.get_array(name).into_iter().flatten().flatten().filter_map(element).collect();
            if elements.is_empty() { Value::Null } else { Value::Array(elements) }
        };
        let removed = list("removedFields", &|path| Some(self.fields.path(path.as_str()?)?.into()));
        let truncated = list("truncatedArrays", &|array| {
            let array = array.as_document()?;
            let values = vec![
                self.fields.path(array.get_str("field").ok()?)?.into(),
                array.get_i32("newSize").ok()?.into(),
            ];
            Some(Struct::new(Arc::clone(&TRUNCATED), values).into())
        });
        let updated = update.get_document("updatedFields").ok().map(|fields| {
            json::updated_fields(self.json, &self.fields.updated_fields(fields)?)
                .map_err(|error| error.to_string())
        });
        Ok(Struct::new(Arc::clone(&UPDATE), vec![removed, updated.transpose()?.into(), truncated]))
    }
}

fn id(document: &RawDocument) -> Result<String, String> {
    let id = document.get("_id").and_then(|id| json::id(id.unwrap_or(RawBsonRef::Null)));
    id.map_err(|error| error.to_string())
}
