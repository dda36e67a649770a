//! What a record does to its collection.

use std::borrow::Cow;

use mongodb::bson::RawDocumentBuf;
use ottla_connect_core::transforms::extended_json::{self, Bson, Document, field};
use ottla_connect_core::{Warnings, is_table_row};
use ottla_connect_data::{SchemaAndValue, SinkRecord, Value};
use ottla_debezium::unavailable::{FULL_IDENTITY, has_new_key};
use xxhash_rust::xxh3::xxh3_64;

use super::document::{self, member};
use super::keys::HANDLER;
use super::settings::{Handler, IdStrategy, Rules, WriteModel};
use crate::encode;

const ID: &str = "_id";

/// A command may be 16 KiB larger than the largest document. Half of that is left for the rest of the command.
const STATEMENT_BYTES_MAX: usize = (16 << 20) + (8 << 10);

/// The command that takes a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verb {
    Insert,
    Update,
    Delete,
}

/// A statement of a command.
#[derive(Debug)]
pub(super) struct Write {
    pub(super) verb: Verb,
    pub(super) statement: RawDocumentBuf,
    /// Equal for writes of the same `_id`; none if the statement finds its documents by other fields.
    pub(super) target: Option<Vec<u8>>,
}

/// A record with what decides its writes.
pub(super) struct Writer<'a> {
    pub(super) record: &'a SinkRecord,
    pub(super) rules: &'a Rules,
    pub(super) warnings: &'a Warnings,
    /// Whether the record's topic has only one partition.
    pub(super) is_ordered: bool,
}

/// How a statement finds its document.
enum Filter<'a> {
    Id(Bson<'a>),
    Fields(Document<'a>),
}

/// Whether an update creates a document that is missing.
#[derive(PartialEq, Eq)]
enum Missing {
    Create,
    Ignore,
}

impl<'a> Writer<'a> {
    /// The writes of the record, or why it is refused.
    pub(super) fn writes(&self) -> Result<Vec<Write>, String> {
        let value = &self.record.record.value.value;
        let is_event = ["op", "source", "after"].iter().all(|name| member(value, name).is_some());
        let is_of_mongodb =
            member(value, "source").is_some_and(|(_, source)| text(source, "connector") == Some("mongodb"));
        match self.rules.handler {
            Handler::None if is_event && self.rules.detects_events && is_of_mongodb => {
                self.of_document_event(&self.value()?)
            }
            Handler::None if is_event && self.rules.detects_events => self.of_row_event(self.value()?),
            Handler::None if value.is_null() => self.of_tombstone(),
            Handler::None => {
                if is_event {
                    self.warn("events", &format!("each change event is inserted as a separate document; to apply the changes instead, set ottla.table.mode=auto or {HANDLER}"));
                }
                Ok(vec![self.of_value()?])
            }
            _ if value.is_null() => Ok(Vec::new()),
            Handler::ChangeStream | Handler::MongoDb => self.of_document_event(&self.value()?),
            Handler::Tables | Handler::Postgres | Handler::MySql => self.of_row_event(self.value()?),
        }
    }

    fn of_value(&self) -> Result<Write, String> {
        let mut fields = self.value()?;
        let id = match (take(&mut fields, ID), self.rules.ids) {
            (Some(id), _) if !self.rules.overwrites_id => id,
            (id, IdStrategy::InValue) => provided(id, "value")?,
            _ => self.new_id()?,
        };
        match self.rules.model {
            WriteModel::Usual | WriteModel::Replace => replace(Filter::Id(id), fields),
            WriteModel::Update => {
                update(Filter::Id(id), one("$set", Bson::Document(fields)), Missing::Create)
            }
            WriteModel::Insert => {
                let target = Some(target(&id)?);
                fields.insert(0, (ID.into(), id));
                write(Verb::Insert, &fields, target)
            }
        }
    }

    fn of_tombstone(&self) -> Result<Vec<Write>, String> {
        match self.rules {
            Rules { ids: IdStrategy::ObjectId, .. } if is_table_row(self.record) => Ok(vec![delete(Filter::Id(self.new_id()?))?]),
            Rules { deletes: true, .. } if !self.record.record.key.value.is_null() => Ok(vec![delete(Filter::Id(self.new_id()?))?]),
            Rules { deletes: true, .. } => Err("the record has neither a key nor a value".to_owned()),
            // The event before it has deleted the document.
            Rules { detects_events: true, .. } => Ok(Vec::new()),
            _ => Err("the record is a tombstone; set delete.on.null.values=true, or leave out tombstones with the transform Filter".to_owned()),
        }
    }

    fn new_id(&self) -> Result<Bson<'a>, String> {
        let SinkRecord { record, offset, original: (_, partition), .. } = self.record;
        match self.rules.ids {
            IdStrategy::Offset => Ok(Bson::Text(format!("{}#{partition}#{offset}", record.topic).into())),
            IdStrategy::Key => self.key().map(Bson::Document),
            IdStrategy::ObjectId if is_table_row(self.record) => self.key().map(Bson::Document),
            IdStrategy::InKey => provided(take(&mut self.key()?, ID), "key"),
            IdStrategy::ObjectId | IdStrategy::InValue => Ok(self.object_id()),
        }
    }

    /// The record's second, as in any ObjectId, and a hash of its place.
    fn object_id(&self) -> Bson<'a> {
        let SinkRecord { record, offset, original: (topic, partition), .. } = self.record;
        let second = u32::try_from(record.timestamp.unwrap_or_default() / 1000).unwrap_or_default();
        let place = [topic.as_bytes(), &partition.to_be_bytes()[..], &offset.to_be_bytes()].concat();
        let mut id = [0; 12];
        id[..4].copy_from_slice(&second.to_be_bytes());
        id[4..].copy_from_slice(&xxh3_64(&place).to_be_bytes());
        Bson::ObjectId(id)
    }

    /// An event of MongoDB, whose documents are text.
    fn of_document_event(&self, event: &Document<'_>) -> Result<Vec<Write>, String> {
        let key = self.key()?;
        let Some(Bson::Text(id)) = field(&key, "id") else {
            return Err(format!(
                "the key does not have the string field 'id' of MongoDB change events; choose another {HANDLER}"
            ));
        };
        let id = extended_json::value(id).map_err(|problem| format!("the key's id: {problem}"))?;
        match (operation(event)?, field(event, "after"), field(event, "updateDescription")) {
            ("d", ..) => Ok(vec![delete(Filter::Id(id))?]),
            ("c" | "r" | "u", Some(Bson::Text(after)), _) => {
                let mut fields =
                    extended_json::document(after).map_err(|problem| format!("after: {problem}"))?;
                // The key does not tell the sizes of integers apart.
                let id = take(&mut fields, ID).unwrap_or(id);
                Ok(vec![replace(Filter::Id(id), fields)?])
            }
            ("u", _, Some(Bson::Document(description))) => described(&id, description),
            (operation, ..) => Err(format!(
                "an event with op={operation} has neither a string field 'after' nor updateDescription"
            )),
        }
    }

    /// An event of a table. Its key is the `_id`.
    fn of_row_event(&self, mut event: Document<'a>) -> Result<Vec<Write>, String> {
        if event.is_empty() || field(&event, "op").is_none() && field(&event, "ddl").is_some() {
            return Ok(Vec::new());
        }
        let mut row = |name| match take(&mut event, name) {
            Some(Bson::Document(row)) if !row.is_empty() => Ok(row),
            _ => Err(format!(
                "the event has no row in {name}; for MongoDB change events, choose another {HANDLER}"
            )),
        };
        let (before, after, operation) = (row("before"), row("after"), operation(&event)?);
        let key = match operation {
            "t" => return self.truncate(),
            "c" | "r" | "u" | "d" => self.key()?,
            _ => return Err(format!("an event with op={operation} is not a row change")),
        };
        let after = after.map(|mut row| {
            row.retain(|(name, _)| field(&key, name).is_none());
            row
        });
        let filter = match operation {
            _ if !key.is_empty() => Filter::Id(Bson::Document(key)),
            "c" | "r" => Filter::Id(self.object_id()),
            _ => {
                self.warn("no-key", "its events have no key, so changes that are replayed after a crash may duplicate or delete documents; give the table a primary key");
                Filter::Fields(
                    before.map_err(|_| {
                        format!("the event has neither a key nor the old row; {FULL_IDENTITY}")
                    })?,
                )
            }
        };
        Ok(vec![if operation == "d" { delete(filter)? } else { self.of_row(filter, after?)? }])
    }

    fn of_row(&self, filter: Filter<'a>, mut row: Document<'a>) -> Result<Write, String> {
        if matches!(filter, Filter::Id(_)) && field(&row, ID).is_some() {
            return Err("the row has a column _id in addition to its key; rename it".to_owned());
        }
        let after = member(&self.record.record.value.value, "after");
        let unavailable = after.map(|(_, after)| self.rules.placeholder.fields(after)).unwrap_or_default();
        if unavailable.is_empty() {
            return replace(filter, row);
        }
        if has_new_key(&self.record.record) {
            let (topic, names) = (&self.record.original.0, unavailable.join(", "));
            let text = format!(
                "{topic}: the key of a row changed, and its new document is missing {names}, which the source did not send; {FULL_IDENTITY}"
            );
            self.warnings.incident(format!("unavailable:{topic}"), text);
        }
        row.retain(|(name, _)| !unavailable.contains(&&**name));
        // Unlike `$set`, this takes no name for a path.
        let parts = vec![Bson::Text("$$ROOT".into()), one("$literal", Bson::Document(row))];
        update(
            filter,
            Bson::Array(vec![one("$replaceWith", one("$mergeObjects", Bson::Array(parts)))]),
            Missing::Create,
        )
    }

    fn truncate(&self) -> Result<Vec<Write>, String> {
        if !self.is_ordered
            || self.rules.collection.is_some()
            || self.record.record.topic != self.record.original.0
        {
            return Err("the table was truncated, but TRUNCATE is applied only to a collection that has the name of a topic with one \
             partition; delete the old documents manually"
                .to_owned());
        }
        Ok(vec![write(
            Verb::Delete,
            &vec![("q".into(), Bson::Document(Vec::new())), ("limit".into(), Bson::Int32(0))],
            None,
        )?])
    }

    fn key(&self) -> Result<Document<'a>, String> {
        let key = &self.record.record.key;
        if key.value.is_null() { Ok(Vec::new()) } else { part("key", key) }
    }

    fn value(&self) -> Result<Document<'a>, String> {
        part("value", &self.record.record.value)
    }

    fn warn(&self, kind: &str, text: &str) {
        let topic = &self.record.original.0;
        self.warnings.condition(format!("{kind}:{topic}"), format!("{topic}: {text}"));
    }
}

fn part<'a>(name: &str, data: &'a SchemaAndValue) -> Result<Document<'a>, String> {
    document::read(data.schema.as_deref(), &data.value)
        .map_err(|problem| format!("the {name} is not a document: {problem}"))
}

fn text<'a>(value: &'a Value, name: &str) -> Option<&'a str> {
    member(value, name)?.1.as_str()
}

fn operation<'a>(event: &'a Document<'_>) -> Result<&'a str, String> {
    match field(event, "op") {
        Some(Bson::Text(operation)) => Ok(operation),
        _ => Err(format!(
            "the value has no 'op' field, so it is not a change event; remove {HANDLER} for this topic"
        )),
    }
}

fn take<'a>(document: &mut Document<'a>, name: &str) -> Option<Bson<'a>> {
    let at = document.iter().position(|(known, _)| known == name)?;
    Some(document.remove(at).1)
}

fn provided<'a>(id: Option<Bson<'a>>, part: &str) -> Result<Bson<'a>, String> {
    id.filter(|id| *id != Bson::Null)
        .ok_or_else(|| format!("the {part} has no _id, which document.id.strategy requires"))
}

fn one<'a>(name: impl Into<Cow<'a, str>>, value: Bson<'a>) -> Bson<'a> {
    Bson::Document(vec![(name.into(), value)])
}

/// The updates that an `updateDescription` stands for. Lists are cut first, since the same change may set their elements.
fn described(id: &Bson<'_>, description: &Document<'_>) -> Result<Vec<Write>, String> {
    let list =
        |name| if let Some(Bson::Array(elements)) = field(description, name) { &elements[..] } else { &[] };
    let cut = list("truncatedArrays").iter().filter_map(|array| {
        let Bson::Document(array) = array else { return None };
        let Bson::Text(path) = field(array, "field")? else { return None };
        let slice =
            vec![("$each".into(), Bson::Array(Vec::new())), ("$slice".into(), field(array, "size")?.clone())];
        Some((path.clone(), Bson::Document(slice)))
    });
    let removed = list("removedFields").iter().filter_map(|path| match path {
        Bson::Text(path) => Some((path.clone(), Bson::Int32(1))),
        _ => None,
    });
    let set = match field(description, "updatedFields") {
        Some(Bson::Text(fields)) => {
            extended_json::document(fields).map_err(|problem| format!("updatedFields: {problem}"))?
        }
        _ => Vec::new(),
    };
    let steps = [("$push", cut.collect()), ("$unset", removed.collect()), ("$set", set)];
    let steps = steps.into_iter().filter(|(_, fields)| !fields.is_empty());
    steps
        .map(|(operator, fields)| {
            update(Filter::Id(id.clone()), one(operator, Bson::Document(fields)), Missing::Ignore)
        })
        .collect()
}

fn replace<'a>(filter: Filter<'a>, mut fields: Document<'a>) -> Result<Write, String> {
    // The first name decides whether the server takes the fields for operators.
    match &filter {
        Filter::Id(id) => fields.insert(0, (ID.into(), id.clone())),
        Filter::Fields(_) => check_names(&fields)?,
    }
    update(filter, Bson::Document(fields), Missing::Create)
}

fn update<'a>(filter: Filter<'a>, change: Bson<'a>, missing: Missing) -> Result<Write, String> {
    let (query, target) = filter.query()?;
    let statement = vec![
        ("q".into(), query),
        ("u".into(), change),
        ("upsert".into(), Bson::Boolean(missing == Missing::Create)),
    ];
    write(Verb::Update, &statement, target)
}

fn delete(filter: Filter<'_>) -> Result<Write, String> {
    let (query, target) = filter.query()?;
    write(Verb::Delete, &vec![("q".into(), query), ("limit".into(), Bson::Int32(1))], target)
}

fn write(verb: Verb, statement: &Document<'_>, target: Option<Vec<u8>>) -> Result<Write, String> {
    let statement = encode::document(statement)?;
    match statement.as_bytes().len() {
        bytes if bytes > STATEMENT_BYTES_MAX => {
            Err(format!("the document size of about {bytes} bytes exceeds MongoDB's maximum of 16 MiB"))
        }
        _ => Ok(Write { verb, statement, target }),
    }
}

fn check_names(fields: &Document<'_>) -> Result<(), String> {
    match fields.iter().find(|(name, _)| name.starts_with('$')) {
        Some((name, _)) => Err(format!(
            "MongoDB would interpret the column {name} as an operator; rename it, or give the table a key"
        )),
        None => Ok(()),
    }
}

impl<'a> Filter<'a> {
    fn query(self) -> Result<(Bson<'a>, Option<Vec<u8>>), String> {
        // Otherwise a record could bring an operator or a pattern that matches other documents.
        let exactly = |value| {
            if matches!(value, Bson::Document(_) | Bson::Regex(..)) { one("$eq", value) } else { value }
        };
        match self {
            Self::Id(Bson::Array(_) | Bson::Regex(..) | Bson::Undefined) => {
                Err("MongoDB does not accept an array, a regular expression or undefined as _id".to_owned())
            }
            Self::Id(id) => {
                let target = target(&id)?;
                Ok((one(ID, exactly(id)), Some(target)))
            }
            Self::Fields(fields) => {
                check_names(&fields)?;
                Ok((
                    Bson::Document(fields.into_iter().map(|(name, value)| (name, exactly(value))).collect()),
                    None,
                ))
            }
        }
    }
}

fn target(id: &Bson<'_>) -> Result<Vec<u8>, String> {
    Ok(encode::document(&vec![("".into(), by_value(id))])?.into_bytes())
}

/// The server compares numbers by their values, whatever their types.
fn by_value<'a>(value: &Bson<'a>) -> Bson<'a> {
    match value {
        Bson::Int32(number) => Bson::Int64((*number).into()),
        Bson::Double(number) if *number == *number as i64 as f64 => Bson::Int64(*number as i64),
        Bson::Document(fields) => {
            Bson::Document(fields.iter().map(|(name, value)| (name.clone(), by_value(value))).collect())
        }
        Bson::Array(elements) => Bson::Array(elements.iter().map(by_value).collect()),
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};
    use mongodb::bson;
    use ottla_connect_core::Choice;
    use ottla_connect_data::json::read_in_order;
    use ottla_connect_data::{Record, TimestampType};

    use super::super::settings::test_settings;
    use super::*;

    const AUTO: &[(&str, &str)] = &[("ottla.table.mode", "auto")];

    fn writes(settings: &[(&str, &str)], key: &str, value: &str) -> Result<Vec<Write>, String> {
        let data = |json: &str| SchemaAndValue::schemaless(read_in_order(&json.to_owned().into()).unwrap());
        let record = Record {
            topic: "t".into(),
            key: data(key),
            value: data(value),
            timestamp: Some(1000),
            ..Record::default()
        };
        let record = SinkRecord {
            record,
            offset: 7,
            timestamp_type: TimestampType::CreateTime,
            original: ("t".into(), 0),
        };
        let settings = test_settings(settings).unwrap();
        Writer {
            record: &record,
            rules: settings.rules("t"),
            warnings: &Warnings::default(),
            is_ordered: true,
        }
        .writes()
    }

    fn check(settings: &[(&str, &str)], key: &str, value: &str, expected: Expect) {
        let show = |write: &Write| {
            format!("{:?} {}", write.verb, bson::Document::try_from(&write.statement).unwrap())
        };
        let shown =
            writes(settings, key, value).map(|writes| writes.iter().map(show).collect::<Vec<_>>().join("\n"));
        expected.assert_eq(&shown.unwrap_or_else(|cause| cause));
    }

    /// Collections hold such ids, so they must never change.
    #[test]
    fn object_id_depends_on_the_record_alone() {
        check(
            &[],
            "null",
            r#"{"a":1}"#,
            expect![[
                r#"Update { "q": { "_id": ObjectId("0000000176bf4c094c63ada3") }, "u": { "_id": ObjectId("0000000176bf4c094c63ada3"), "a": 1 }, "upsert": true }"#
            ]],
        );
    }

    #[test]
    fn record_brings_no_operator() {
        check(
            &[],
            "null",
            r#"{"$unset":{"a":1},"_id":{"$gt":""}}"#,
            expect![[
                r#"Update { "q": { "_id": { "$eq": { "$gt": "" } } }, "u": { "_id": { "$gt": "" }, "$unset": { "a": 1 } }, "upsert": true }"#
            ]],
        );
        check(
            AUTO,
            "null",
            r#"{"op":"d","source":{},"after":null,"before":{"$where":"true"}}"#,
            expect![
                "MongoDB would interpret the column $where as an operator; rename it, or give the table a key"
            ],
        );
    }

    #[test]
    fn tombstone_deletes_only_if_asked() {
        check(
            &[],
            r#"{"_id":1}"#,
            "null",
            expect![
                "the record is a tombstone; set delete.on.null.values=true, or leave out tombstones with the transform Filter"
            ],
        );
        let settings = [("delete.on.null.values", "true"), ("document.id.strategy", IdStrategy::NAMES[3])];
        check(&settings, r#"{"_id":1}"#, "null", expect![[r#"Delete { "q": { "_id": 1 }, "limit": 1 }"#]]);
        check(
            &settings,
            r#"{"id":1}"#,
            "null",
            expect!["the key has no _id, which document.id.strategy requires"],
        );
    }

    #[test]
    fn row_keeps_its_unavailable_column() {
        let event =
            r#"{"op":"u","source":{},"after":{"id":1,"a":"$b","long":"__debezium_unavailable_value"}}"#;
        check(
            AUTO,
            r#"{"id":1}"#,
            event,
            expect![[
                r#"Update { "q": { "_id": { "$eq": { "id": 1 } } }, "u": [{ "$replaceWith": { "$mergeObjects": ["$$ROOT", { "$literal": { "a": "$b" } }] } }], "upsert": true }"#
            ]],
        );
    }

    #[test]
    fn update_without_its_document_is_applied_by_fields() {
        let event = r#"{"op":"u","source":{"connector":"mongodb"},"after":null,"updateDescription":
            {"removedFields":["a"],"updatedFields":"{\"b.0\": 1}","truncatedArrays":[{"field":"b","size":1}]}}"#;
        check(
            AUTO,
            r#"{"id":"5"}"#,
            event,
            expect![[r#"
            Update { "q": { "_id": 5 }, "u": { "$push": { "b": { "$each": [], "$slice": 1 } } }, "upsert": false }
            Update { "q": { "_id": 5 }, "u": { "$unset": { "a": 1 } }, "upsert": false }
            Update { "q": { "_id": 5 }, "u": { "$set": { "b.0": 1 } }, "upsert": false }"#]],
        );
    }

    #[test]
    fn truncate_spares_a_collection_that_topics_may_share() {
        let event = r#"{"op":"t","source":{},"after":null}"#;
        check(AUTO, "null", event, expect![[r#"Delete { "q": {}, "limit": 0 }"#]]);
        writes(&[AUTO[0], ("collection", "all")], "null", event).unwrap_err();
    }

    #[test]
    fn numbers_of_any_type_name_the_same_document() {
        let [small, large, float] =
            [Bson::Int32(5), Bson::Int64(5), Bson::Double(5.0)].map(|id| target(&one("a", id)));
        assert!(small == large && large == float && float != target(&one("a", Bson::Double(5.5))));
    }
}
