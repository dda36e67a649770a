//! Records as operations of a bulk request.

use std::collections::HashSet;

use ottla_connect_data::{ByteString, DataError, SchemaAndValue, SinkRecord, Value, header_text};
use ottla_debezium::unavailable::{Placeholder, has_new_key};
use serde_json::{Map, Value as Json, json};

use super::document::Documents;

/// How often the server itself repeats an update of a document that changes at the same time.
const RETRIES_ON_CONFLICT: u32 = 5;

/// What a record does to its document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    /// It replaces the document.
    Index,
    /// It makes a new document: the only way into a data stream.
    Create,
    /// It changes the fields that it has.
    Upsert,
}

/// What identifies a document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Identity {
    /// The record's key.
    Key,
    /// `TOPIC+PARTITION+OFFSET`
    Offset,
    /// The server chooses.
    Server,
}

/// What a record without a value does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OnNull {
    /// Nothing.
    Ignore,
    /// It deletes the document of its key.
    Delete,
    /// It is refused.
    Fail,
}

/// What chooses the shard of a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Routing {
    /// Its identity.
    Identity,
    /// The record's key.
    Key,
    /// The value at a JSON pointer.
    Value(String),
}

/// Topics for which a rule holds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Topics {
    pub(super) are_all: bool,
    pub(super) listed: HashSet<ByteString>,
}

/// How records become operations.
#[derive(Debug)]
pub(super) struct Rules {
    pub(super) method: Method,
    /// The topics whose documents have `other_identity`; the others are identified by keys.
    pub(super) without_key: Topics,
    pub(super) other_identity: Identity,
    pub(super) on_null: OnNull,
    pub(super) without_schema: Topics,
    /// The header with a document's version, in place of the offset.
    pub(super) version_header: Option<String>,
    pub(super) routing: Routing,
    pub(super) placeholder: Placeholder,
    pub(super) documents: Documents,
}

/// An operation of a bulk request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Operation {
    /// Its lines, with their ends.
    pub(super) lines: String,
    /// Index and identity of the document, unless the server chooses the identity.
    pub(super) document: Option<(String, String)>,
    pub(super) guard: Guard,
}

/// When the server refuses an operation for a conflict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Guard {
    /// Only while another request changes the document. The order of such operations counts.
    None,
    /// If the document has this version, or a higher one.
    Version(i64),
    /// If the document exists.
    New(Identity),
}

impl Topics {
    pub(super) fn has(&self, topic: &str) -> bool {
        self.are_all || self.listed.contains(topic)
    }
}

impl Rules {
    /// The operation for a record, or none if the record does nothing.
    pub(super) fn operation(
        &mut self,
        record: &SinkRecord,
        index: &str,
    ) -> Result<Option<Operation>, DataError> {
        let topic = &record.record.topic;
        let is_delete = record.record.value.value.is_null();
        if is_delete {
            match self.on_null {
                OnNull::Ignore => return Ok(None),
                // Only a key can name the document.
                OnNull::Delete if record.record.key.value.is_null() => return Ok(None),
                OnNull::Delete => {}
                OnNull::Fail => {
                    return Err(DataError::new(
                        "the record has no value: set behavior.on.null.values=delete to delete the document with its key, or ignore to skip the record",
                    ));
                }
            }
        }
        let identity = if self.without_key.has(topic) { self.other_identity } else { Identity::Key };
        let id = match identity {
            Identity::Key => Some(key_text(&record.record.key)?),
            Identity::Offset => {
                let partition = record.record.partition.unwrap_or(record.original.1);
                Some(format!("{topic}+{partition}+{}", record.offset))
            }
            Identity::Server => None,
        };
        let document = if is_delete { None } else { Some(self.document(record)?) };
        let is_update = !is_delete && self.method == Method::Upsert;

        let mut target = Map::new();
        target.insert("_index".to_owned(), index.into());
        target.extend(id.as_ref().map(|id| ("_id".to_owned(), id.as_str().into())));
        if let Some(routing) = self.routing(record, document.as_deref())? {
            target.insert("routing".to_owned(), routing.into());
        }
        // The server counts the versions of updated documents by itself, so an offset would not do to delete one.
        let guard = match self.method {
            Method::Index if identity == Identity::Key => Guard::Version(self.version(record)?),
            Method::Create if !is_delete => Guard::New(identity),
            _ => Guard::None,
        };
        if is_update {
            target.insert("retry_on_conflict".to_owned(), RETRIES_ON_CONFLICT.into());
        } else if let Guard::Version(version) = guard {
            target.insert("version".to_owned(), version.into());
            target.insert("version_type".to_owned(), "external".into());
        }
        let name = match (is_delete, self.method) {
            (true, _) => "delete",
            (false, Method::Index) => "index",
            (false, Method::Create) => "create",
            (false, Method::Upsert) => "update",
        };
        let action = json!({ name: target });
        let lines = match document {
            None => format!("{action}\n"),
            Some(document) if is_update => {
                format!("{action}\n{{\"doc\":{document},\"doc_as_upsert\":true}}\n")
            }
            Some(document) => format!("{action}\n{document}\n"),
        };
        Ok(Some(Operation { lines, document: id.map(|id| (index.to_owned(), id)), guard }))
    }

    fn document(&mut self, record: &SinkRecord) -> Result<String, DataError> {
        let ignores_schema = self.without_schema.has(&record.record.topic);
        let is_partial = self.method == Method::Upsert;
        let kept = if is_partial { self.placeholder.fields(&record.record.value.value) } else { Vec::new() };
        self.documents.write(record, ignores_schema, &kept)
    }

    /// The fields of a record whose values the source did not send, and which the document cannot keep from an earlier one.
    pub(super) fn lost_fields<'a>(&self, record: &'a SinkRecord) -> Vec<&'a str> {
        let keeps = self.method == Method::Upsert && !has_new_key(&record.record);
        if keeps { Vec::new() } else { self.placeholder.fields(&record.record.value.value) }
    }

    fn version(&self, record: &SinkRecord) -> Result<i64, DataError> {
        let Some(name) = &self.version_header else { return Ok(record.offset) };
        let header = record.record.headers.last(name);
        let text = header.map(|header| header_text(header.schema.as_deref(), &header.value));
        let version = text.and_then(|text| text.parse().ok());
        version.ok_or_else(|| {
            DataError::new(format!(
                "the header {name:?}, specified by external.version.header, does not contain a number"
            ))
        })
    }

    fn routing(&self, record: &SinkRecord, document: Option<&str>) -> Result<Option<String>, DataError> {
        match (&self.routing, document) {
            (Routing::Identity, _) | (Routing::Value(_), None) => Ok(None),
            (Routing::Key, _) => key_text(&record.record.key).map(Some),
            (Routing::Value(pointer), Some(document)) => {
                let document: Json = serde_json::from_str(document).unwrap_or_default();
                match document.pointer(pointer) {
                    Some(Json::String(text)) if !text.is_empty() => Ok(Some(text.clone())),
                    Some(Json::Number(number)) => Ok(Some(number.to_string())),
                    _ => Err(DataError::new(format!(
                        "the record has no string or number at {pointer:?}, the path specified by routing.type.record.value.path"
                    ))),
                }
            }
        }
    }
}

/// The identity of a document as the key gives it.
fn key_text(key: &SchemaAndValue) -> Result<String, DataError> {
    let wrong = |problem: &str| {
        DataError::new(format!(
            "{problem}, but the key is used as the document ID: set key.ignore=true to use topic, partition and offset instead"
        ))
    };
    let name = match (&key.value, &key.schema) {
        (Value::Struct(_) | Value::Map(_), _) => {
            "with fields (the transform ExtractField$Key extracts one of them)"
        }
        (_, Some(schema)) => schema.kind().name(),
        _ => "of this type",
    };
    match &key.value {
        Value::Null => Err(wrong("the record has no key")),
        Value::String(text) if text.is_empty() => Err(wrong("the record has an empty key")),
        Value::String(text) => Ok(text.to_string()),
        value => value
            .as_i64()
            .map(|number| number.to_string())
            .ok_or_else(|| wrong(&format!("a key {name} is neither text nor an integer"))),
    }
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};
    use ottla_connect_data::{Headers, Record, TimestampType};

    use super::*;
    use crate::elasticsearch::document::TimestampRule;

    fn rules() -> Rules {
        Rules {
            method: Method::Index,
            without_key: Topics::default(),
            other_identity: Identity::Offset,
            on_null: OnNull::Delete,
            without_schema: Topics::default(),
            version_header: None,
            routing: Routing::Identity,
            placeholder: Placeholder::new("N/A"),
            documents: Documents::new(true, TimestampRule::None).unwrap(),
        }
    }

    fn record(key: impl Into<Value>, value: Value) -> SinkRecord {
        let mut headers = Headers::default();
        headers.add("v", SchemaAndValue::schemaless("12"));
        let record = Record {
            topic: "Orders".into(),
            key: SchemaAndValue::schemaless(key),
            value: SchemaAndValue::schemaless(value),
            headers,
            ..Record::default()
        };
        SinkRecord { record, offset: 5, timestamp_type: TimestampType::CreateTime, original: ("o".into(), 3) }
    }

    fn fields() -> Value {
        vec![(Value::from("a"), Value::from("x\n"))].into()
    }

    fn check(mut rules: Rules, record: &SinkRecord, expected: &Expect) {
        let operation = rules.operation(record, "orders");
        let text = operation
            .map(|operation| operation.map_or_else(|| "nothing".to_owned(), |operation| operation.lines));
        expected.assert_eq(&text.unwrap_or_else(|error| error.to_string()));
    }

    #[test]
    fn lines_of_operations() {
        let text = record("k\"", fields());
        check(
            rules(),
            &text,
            &expect![[r#"
            {"index":{"_index":"orders","_id":"k\"","version":5,"version_type":"external"}}
            {"a":"x\n"}
        "#]],
        );
        check(
            Rules { method: Method::Upsert, ..rules() },
            &text,
            &expect![[r#"
            {"update":{"_index":"orders","_id":"k\"","retry_on_conflict":5}}
            {"doc":{"a":"x\n"},"doc_as_upsert":true}
        "#]],
        );
        check(
            Rules { method: Method::Create, ..rules() },
            &text,
            &expect![[r#"
            {"create":{"_index":"orders","_id":"k\""}}
            {"a":"x\n"}
        "#]],
        );
        check(
            Rules { version_header: Some("v".into()), ..rules() },
            &text,
            &expect![[r#"
            {"index":{"_index":"orders","_id":"k\"","version":12,"version_type":"external"}}
            {"a":"x\n"}
        "#]],
        );
        check(
            Rules { routing: Routing::Value("/a".into()), ..rules() },
            &text,
            &expect![[r#"
            {"index":{"_index":"orders","_id":"k\"","routing":"x\n","version":5,"version_type":"external"}}
            {"a":"x\n"}
        "#]],
        );
        check(
            rules(),
            &record(7_i64, Value::Null),
            &expect![[r#"
            {"delete":{"_index":"orders","_id":"7","version":5,"version_type":"external"}}
        "#]],
        );
    }

    #[test]
    fn upserts_keep_unavailable_values_and_delete_without_a_version() {
        let mut rules = Rules { method: Method::Upsert, ..rules() };
        let mut lines = |value| rules.operation(&record("k", value), "orders").unwrap().unwrap().lines;
        assert_eq!(lines(Value::Null), "{\"delete\":{\"_index\":\"orders\",\"_id\":\"k\"}}\n");
        let row = Value::Map(vec![("a".into(), "N/A".into()), ("b".into(), Value::Null)]);
        assert!(lines(row.clone()).contains("{\"doc\":{\"b\":null},"));
        assert_eq!(self::rules().lost_fields(&record("k", row)), ["a"]);
    }

    #[test]
    fn documents_without_keys() {
        let without_key = Topics { listed: ["Orders".into()].into(), ..Topics::default() };
        check(
            Rules { without_key: without_key.clone(), ..rules() },
            &record(Value::Null, fields()),
            &expect![[r#"
            {"index":{"_index":"orders","_id":"Orders+3+5"}}
            {"a":"x\n"}
        "#]],
        );
        let rules = Rules { without_key, other_identity: Identity::Server, ..rules() };
        check(
            rules,
            &record("k", fields()),
            &expect![[r#"
            {"index":{"_index":"orders"}}
            {"a":"x\n"}
        "#]],
        );
    }

    #[test]
    fn records_without_operation() {
        check(rules(), &record(Value::Null, Value::Null), &expect!["nothing"]);
        check(Rules { on_null: OnNull::Ignore, ..rules() }, &record("k", Value::Null), &expect!["nothing"]);
        check(
            Rules { on_null: OnNull::Fail, ..rules() },
            &record("k", Value::Null),
            &expect![
                "the record has no value: set behavior.on.null.values=delete to delete the document with its key, or ignore to skip the record"
            ],
        );
        check(
            rules(),
            &record(true, fields()),
            &expect![
                "a key of this type is neither text nor an integer, but the key is used as the document ID: set key.ignore=true to use topic, partition and offset instead"
            ],
        );
        check(
            rules(),
            &record(Value::Null, fields()),
            &expect![
                "the record has no key, but the key is used as the document ID: set key.ignore=true to use topic, partition and offset instead"
            ],
        );
    }
}
