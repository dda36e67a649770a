//! The keys that `AutoConverter` gives to sinks. Their bytes do not show windows and names of columns, so the node's SQL server is asked.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::Admin;
use ottla_client::admin::{DescribeTopicsOptions, TopicSelector};
use ottla_client::consumer::ConsumerRecord;
use ottla_connect_core::{TABLE_KEY, TaskError, Warnings};
use ottla_connect_data::{ByteString, DataError, Field, Kind, Schema, SchemaAndValue, Struct, Value};
use ottla_connect_formats::{AnyConverter, ConverterError, Form, as_text};
use ottla_service::{Caller, ServiceClient};
use ottla_wire::ErrorCode;
use serde_json::Value as Json;

use super::truncates::is_compacted;
use super::worker::{Worker, kafka_error};
use crate::sql_key::{KeyLayout, Window, describe, is_result};

const SQL_TIMEOUT: Duration = Duration::from_secs(30);

const LOST_DELETION: &str = "its tombstones delete nothing, since the topic is not compacted and so each record has an id of its own. \
    To keep one document for each key, set key.converter.form=value, empty the target and reset the offsets";

/// Reads the keys of one task.
pub(super) struct SinkKeys {
    form: Form,
    /// The worker's own: the owner may have no right to see SQL's topic, or the settings of its own.
    admin: Admin,
    /// With the topic of its statements.
    sql: Option<(ServiceClient, String)>,
    topics: HashMap<String, TopicKeys>,
    pub(super) warnings: Warnings,
}

/// What the keys of a topic are.
#[derive(Debug, Default)]
struct TopicKeys {
    layout: Option<KeyLayout>,
    /// The key columns of a query's result, which its values lack.
    columns: Vec<ByteString>,
    /// Whether SQL writes them as plain text.
    are_text: bool,
    /// Whether a record replaces the earlier one with its key.
    is_table: bool,
}

type Column = (Field, Value);

impl SinkKeys {
    pub(super) fn new(worker: &Worker, caller: &Caller, form: Form) -> Self {
        let sql = worker.config.sql.get();
        let sql = sql.map(|sql| (ServiceClient::of_peer(&sql.peer, caller), sql.command_topic.clone()));
        Self { form, admin: worker.admin.clone(), sql, topics: HashMap::new(), warnings: Warnings::default() }
    }

    /// The key of a record. Its columns are added to the value. A key that is not `is_used` is read only for these.
    pub(super) async fn read(
        &mut self,
        converter: &mut AnyConverter,
        raw: &ConsumerRecord<'_>,
        value: &mut SchemaAndValue,
        is_used: bool,
    ) -> Result<SchemaAndValue, ConverterError> {
        let (topic, form) = (raw.topic(), self.form);
        // A tombstone has no document of its own to delete.
        let needs_id = form == Form::Id && !value.value.is_null();
        let in_place_of_key = || match needs_id {
            true => SchemaAndValue::schemaless(format!("{topic}+{}+{}", raw.partition(), raw.offset().0)),
            false => SchemaAndValue::null(),
        };
        let Some(bytes) = raw.key_bytes() else { return Ok(in_place_of_key()) };
        if !self.topics.contains_key(topic) {
            let keys = Box::pin(self.ask(topic)).await.map_err(ConverterError::Task)?;
            self.topics.insert(topic.to_owned(), keys);
        }
        let keys = &self.topics[topic];
        if keys.loses_deletion(form, value) {
            self.warnings.condition(format!("tombstones:{topic}"), format!("{topic}: {LOST_DELETION}"));
        }
        let is_used = is_used && (form != Form::Id || keys.is_table);
        if !is_used && keys.columns.is_empty() {
            return Ok(in_place_of_key());
        }
        let (own, window) = keys.layout.map_or((&*bytes, None), |layout| layout.split(&bytes));
        let key = match keys.plain(own) {
            Some(key) => SchemaAndValue::schemaless(key),
            None => {
                let header = |name: &str| raw.headers().find(|(key, _)| *key == name.as_bytes())?.1;
                converter.read(topic, header, Some(&bytes.slice_ref(own))).await?
            }
        };
        let key = keys.shaped(form, key, window, value)?;
        Ok(if is_used { key } else { in_place_of_key() })
    }

    async fn ask(&self, topic: &str) -> Result<TopicKeys, TaskError> {
        let mut keys = TopicKeys::of(&self.description(topic).await?, self.form);
        if self.form == Form::Id && !keys.is_table {
            keys.is_table = is_compacted(&self.admin, topic).await?;
        }
        Ok(keys)
    }

    async fn description(&self, topic: &str) -> Result<Json, TaskError> {
        let Some((server, commands)) = &self.sql else { return Ok(Json::Null) };
        // A server that was never used would start, and create its topic.
        let commands = [TopicSelector::Name(commands.as_str().into())];
        let found = self.admin.describe_topics(&commands, DescribeTopicsOptions::default()).await;
        match found.and_then(|topics| topics.into_values().try_for_each(|topic| topic.map(drop))) {
            Ok(()) => {}
            Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => return Ok(Json::Null),
            Err(error) => return Err(kafka_error(error.code(), &error)),
        }
        describe(server, topic, SQL_TIMEOUT).await.map_err(|cause| {
            TaskError::retriable(format!(
                "the SQL server does not say how the keys of {topic} are written: {cause}; a sink with another key.converter does not ask it"
            ))
        })
    }
}

impl TopicKeys {
    fn of(description: &Json, form: Form) -> Self {
        let layout = KeyLayout::of(description);
        let is_result = is_result(description);
        let is_plain = description["keyFormat"] == "KAFKA";
        // A stream that is only declared over a topic must not change what the topic's sinks write.
        let has_columns = description["windowType"].is_string()
            || is_result && (matches!(form, Form::Fields | Form::Id) || form == Form::Value && is_plain);
        if !has_columns {
            return Self { layout: layout.filter(|_| is_result), ..Self::default() };
        }
        let fields = description["fields"].as_array().into_iter().flatten();
        let keys = fields.filter(|field| field["type"] == "KEY");
        Self {
            layout,
            are_text: is_plain && keys.clone().all(|key| key["schema"]["type"] == "STRING"),
            columns: keys.filter_map(|key| key["name"].as_str()).map(Into::into).collect(),
            is_table: description["type"] == "TABLE",
        }
    }

    /// Whether a record with a key and this value is a tombstone that finds nothing to delete.
    fn loses_deletion(&self, form: Form, value: &SchemaAndValue) -> bool {
        form == Form::Id && !self.is_table && value.value.is_null()
    }

    /// A key in SQL's format `KAFKA`, without its window.
    fn plain(&self, key: &[u8]) -> Option<Value> {
        if self.are_text { str::from_utf8(key).ok().map(Value::from) } else { self.layout?.value(key) }
    }

    fn shaped(
        &self,
        form: Form,
        key: SchemaAndValue,
        window: Option<Window>,
        value: &mut SchemaAndValue,
    ) -> Result<SchemaAndValue, DataError> {
        let mut columns = Vec::new();
        for name in &self.columns {
            let whole = (self.columns.len() == 1).then(|| key.clone());
            columns.push(column(name.clone(), member(&key.value, name).or(whole).unwrap_or_default())?);
        }
        let times = [
            ("WINDOWSTART", window.map(|window| window.start)),
            ("WINDOWEND", window.and_then(|window| window.end)),
        ];
        let mut suffix = String::new();
        for (name, time) in times.into_iter().filter_map(|(name, time)| Some((name, time?))) {
            columns.push(column(name.into(), SchemaAndValue::schemaless(time))?);
            suffix += &format!("@{time}");
        }
        add_columns(value, &columns);
        Ok(if form == Form::Fields && !columns.is_empty() {
            row(self.is_table.then_some(TABLE_KEY), columns)
        } else if form == Form::Id || window.is_some() {
            SchemaAndValue::schemaless(as_text(&key)? + &suffix)
        } else {
            key
        })
    }
}

fn member(value: &Value, name: &str) -> Option<SchemaAndValue> {
    match value {
        Value::Struct(row) => {
            let mut fields = row.schema().fields().iter().zip(row.values());
            let (field, value) = fields.find(|(field, _)| field.name.eq_ignore_ascii_case(name))?;
            Some(SchemaAndValue::new(Arc::clone(&field.schema), value.clone()))
        }
        Value::Map(entries) => {
            let is_it = |key: &Value| key.as_str().is_some_and(|key| key.eq_ignore_ascii_case(name));
            entries
                .iter()
                .find(|(key, _)| is_it(key))
                .map(|(_, value)| SchemaAndValue::schemaless(value.clone()))
        }
        _ => None,
    }
}

fn column(name: ByteString, data: SchemaAndValue) -> Result<Column, DataError> {
    let (kind, value) = match (&data.schema, &data.value) {
        (Some(schema), _) => return Ok((Field::new(name, Arc::clone(schema)), data.value)),
        (_, Value::Boolean(_)) => (Kind::Boolean, data.value),
        (_, Value::Int64(_)) => (Kind::Int64, data.value),
        (_, Value::Float64(_)) => (Kind::Float64, data.value),
        (_, Value::Null) => (Kind::String, data.value),
        _ => (Kind::String, as_text(&data)?.into()),
    };
    Ok((Field::new(name, Schema::new(kind).optional()), value))
}

fn row(name: Option<&str>, columns: Vec<Column>) -> SchemaAndValue {
    let (fields, values): (Vec<_>, Vec<_>) = columns.into_iter().unzip();
    let schema = Schema::of_fields(fields);
    let schema = if let Some(name) = name { schema.named(name) } else { schema }.shared();
    SchemaAndValue::new(Arc::clone(&schema), Struct::new(schema, values))
}

/// Puts the columns that a value lacks before its own.
fn add_columns(value: &mut SchemaAndValue, columns: &[Column]) {
    let lacks = |(field, _): &&Column| member(&value.value, &field.name).is_none();
    let mut added: Vec<Column> = columns.iter().filter(lacks).cloned().collect();
    match &mut value.value {
        _ if added.is_empty() => {}
        Value::Map(entries) if value.schema.is_none() => {
            entries.splice(..0, added.into_iter().map(|(field, value)| (field.name.into(), value)));
        }
        Value::Struct(own) => {
            added.extend(own.schema().fields().iter().cloned().zip(own.values().iter().cloned()));
            *value = row(own.schema().name(), added);
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The key and the value that a sink gets for the truck 7.
    fn read(form: Form, window: Option<&str>, writers: &Json) -> [String; 2] {
        let description = json!({
            "type": "TABLE", "keyFormat": "KAFKA", "windowType": window, "writeQueries": writers, "statement": "CREATE",
            "fields": [{"name": "TRUCK", "type": "KEY", "schema": {"type": "INTEGER"}}],
        });
        let mut value = SchemaAndValue::schemaless(vec![(Value::from("N"), Value::from(2_i64))]);
        let window = window.map(|name| Window { start: 5, end: (name == "SESSION").then_some(9) });
        let key = TopicKeys::of(&description, form).shaped(
            form,
            SchemaAndValue::schemaless(7_i64),
            window,
            &mut value,
        );
        [key.unwrap(), value].map(|data| as_text(&data).unwrap())
    }

    #[test]
    fn window_is_part_of_key_and_row() {
        let row = r#"{"TRUCK":7,"WINDOWSTART":5,"N":2}"#;
        assert_eq!(read(Form::Id, Some("TUMBLING"), &json!([{}])), ["7@5", row]);
        assert_eq!(
            read(Form::Fields, Some("TUMBLING"), &json!([{}])),
            [r#"{"TRUCK":7,"WINDOWSTART":5}"#, row]
        );
        assert_eq!(read(Form::Text, Some("SESSION"), &json!([{}]))[0], "7@5@9");
    }

    #[test]
    fn tombstone_is_lost_only_with_ids_from_offsets() {
        let loses = |form, is_table, value| {
            TopicKeys { is_table, ..TopicKeys::default() }.loses_deletion(form, &value)
        };
        assert!(loses(Form::Id, false, SchemaAndValue::null()));
        assert!(!loses(Form::Id, true, SchemaAndValue::null()));
        assert!(!loses(Form::Text, false, SchemaAndValue::null()));
        assert!(!loses(Form::Id, false, SchemaAndValue::schemaless("a")));
    }

    #[test]
    fn declared_table_changes_nothing() {
        assert_eq!(read(Form::Fields, None, &json!([])), ["7", r#"{"N":2}"#]);
        assert_eq!(read(Form::Value, None, &json!([{}])), ["7", r#"{"TRUCK":7,"N":2}"#]);
    }
}
