//! The keys that `AutoConverter` gives to sinks. Their bytes do not show windows and names of columns, so the node's SQL server is asked.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::Admin;
use ottla_client::admin::{DescribeTopicsOptions, TopicSelector};
use ottla_client::consumer::ConsumerRecord;
use ottla_connect_core::{TABLE_KEY, TaskError, Warnings};
use ottla_connect_data::json::{read_exactly_in_order, read_in_order};
use ottla_connect_data::topics::Settings;
use ottla_connect_data::{
    ByteString, DataError, Field, Kind, Schema, SchemaAndValue, Struct, Value, logical,
};
use ottla_connect_formats::{AnyConverter, ConverterError, Form, as_text};
use ottla_service::{Caller, ServiceClient};
use ottla_wire::ErrorCode;
use serde_json::Value as Json;

use super::sql_types::{Target, cast};
use super::truncates::is_compacted;
use super::view_rows::{ViewKeys, ViewRows, with_short_quotients};
use super::worker::{Worker, kafka_error};
use crate::sql_key::{KeyLayout, Window, describe, is_result};

const SQL_TIMEOUT: Duration = Duration::from_secs(30);

/// How far the clock of a view's node may be behind.
const CLOCK_SKEW_MS: i64 = 2000;

const LOST_DELETION: &str = "its tombstones delete nothing, since the topic is not compacted, so each record gets its own document ID. To \
    keep one document for each key, set key.converter.form=value, empty the target and reset the offsets";

/// What a sink wants of keys and rows.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shape {
    form: Form,
    /// Whether it gets rows as the text of their JSON.
    has_lines: bool,
    target: Option<Target>,
    /// Set if it wants the types and keys of materialized views.
    views: Option<ViewKeys>,
}

impl Shape {
    pub(super) fn of(key: Form, value: Option<Form>, settings: &Settings) -> Self {
        // A short name stores form=id. The user's later word counts more.
        let wants_key =
            settings.get("key.ignore").is_some_and(|word| word.trim().eq_ignore_ascii_case("false"));
        let target = Target::of(settings).filter(|_| value == Some(Form::Value));
        let knows_views =
            settings.get("key.converter.views").is_some_and(|word| word.trim().eq_ignore_ascii_case("true"));
        Self {
            views: (knows_views && key == Form::Fields && value == Some(Form::Value))
                .then(|| ViewKeys::of(settings, target.is_some())),
            form: if key == Form::Id && wants_key { Form::Value } else { key },
            has_lines: value == Some(Form::Text),
            target,
        }
    }
}

/// Reads the keys of one task.
pub(super) struct SinkKeys {
    shape: Shape,
    /// The worker's own: the owner may have no right to see SQL's topic, or the settings of its own.
    admin: Admin,
    /// With the topic of its statements.
    sql: Option<(ServiceClient, String)>,
    topics: HashMap<String, TopicKeys>,
    views: HashMap<String, Option<ViewRows>>,
    /// The descriptions of the topics with refused values, each with its time.
    refused: HashMap<String, (Json, i64)>,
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
    /// Whether the key is one fraction or truth value, which the converter leaves as text.
    is_literal: bool,
    has_lines: bool,
    /// The types of all columns by their names, if the sink wants them.
    types: HashMap<ByteString, Arc<Schema>>,
    /// The names of the value's columns, in their order, if the sink wants types.
    value_columns: Vec<ByteString>,
}

pub(super) type Column = (Field, Value);

impl SinkKeys {
    pub(super) fn new(worker: &Worker, caller: &Caller, shape: Shape) -> Self {
        let sql = worker.config.sql.get();
        let sql = sql.map(|sql| (ServiceClient::of_peer(&sql.peer, caller), sql.command_topic.clone()));
        Self {
            shape,
            admin: worker.admin.clone(),
            sql,
            topics: HashMap::new(),
            views: HashMap::new(),
            refused: HashMap::new(),
            warnings: Warnings::default(),
        }
    }

    /// The value of a view's record with its types. `None` for other records, and for those from before a change of the view.
    pub(super) async fn view_value(
        &mut self,
        raw: &ConsumerRecord<'_>,
    ) -> Result<Option<SchemaAndValue>, ConverterError> {
        let Some(keys) = self.shape.views.filter(|_| raw.key().is_some_and(|key| key.starts_with(b"{")))
        else {
            return Ok(None);
        };
        let value = |view: &ViewRows| view.value(raw.value()?);
        match self.views.get(raw.topic()) {
            Some(None) => return Ok(None),
            Some(Some(view)) => {
                let value = value(view);
                if value.is_some()
                    || raw.value().is_none()
                    || raw.timestamp().0 + CLOCK_SKEW_MS < view.described_at
                {
                    return Ok(value);
                }
            }
            None => {}
        }

        let now = ottla_io::now_ms();
        let description = Box::pin(self.view_description(raw.topic())).await.map_err(ConverterError::Task)?;
        let view = ViewRows::of(&description, self.shape.target.unwrap_or(Target::Other), keys, now);
        let value = view.as_ref().and_then(value);
        self.views.insert(raw.topic().to_owned(), view);
        Ok(value)
    }

    /// Another form of a view's value that the converter has refused, for a sink that takes no types.
    pub(super) async fn shortened(&mut self, raw: &ConsumerRecord<'_>) -> Option<String> {
        let row = raw.value().filter(|_| {
            self.shape.form != Form::Fields && raw.key().is_some_and(|key| key.starts_with(b"{"))
        })?;
        if let Some((description, time)) = self.refused.get(raw.topic()) {
            let short = with_short_quotients(description, row);
            if short.is_some() || description["shape"].is_null() || raw.timestamp().0 + CLOCK_SKEW_MS < *time
            {
                return short;
            }
        }

        let now = ottla_io::now_ms();
        let description = self.view_description(raw.topic()).await.ok()?;
        let short = with_short_quotients(&description, row);
        self.refused.insert(raw.topic().to_owned(), (description, now));
        short
    }

    async fn view_description(&self, topic: &str) -> Result<Json, TaskError> {
        let Some(server) = self.server().await? else { return Ok(Json::Null) };
        let failed = |cause: String| {
            TaskError::retriable(format!("cannot ask the SQL server whether {topic} is a view: {cause}"))
        };
        let body = serde_json::json!({ "name": topic, "refresh": true }).to_string();
        let response = server
            .send(
                "POST",
                "/views/describe",
                &[("Content-Type", "application/json")],
                body.as_bytes(),
                SQL_TIMEOUT,
            )
            .await;
        match response.map_err(|error| failed(error.to_string()))? {
            response if matches!(response.status, 200 | 404) => {
                Ok(serde_json::from_slice(&response.body).unwrap_or_default())
            }
            response => Err(failed(format!("status {}", response.status))),
        }
    }

    /// The key of a record. Its columns are added to the value. A key that is not `is_used` is read only for these.
    pub(super) async fn read(
        &mut self,
        converter: &mut AnyConverter,
        raw: &ConsumerRecord<'_>,
        offset: i64,
        value: &mut SchemaAndValue,
        is_used: bool,
    ) -> Result<SchemaAndValue, ConverterError> {
        let (topic, form) = (raw.topic(), self.shape.form);
        if let Some((key, added)) = self.views.get(topic).and_then(|view| view.as_ref()?.key(raw.key()?)) {
            add_columns(value, &added);
            return Ok(key);
        }

        // A tombstone has no document of its own to delete.
        let needs_id = form == Form::Id && !value.value.is_null();
        let in_place_of_key = || match needs_id {
            true => SchemaAndValue::schemaless(format!("{topic}+{}+{offset}", raw.partition())),
            false => SchemaAndValue::null(),
        };
        let bytes = raw.key_bytes();
        if bytes.is_none() && self.shape.target.is_none() {
            return Ok(in_place_of_key());
        }
        if !self.topics.contains_key(topic) {
            let keys = Box::pin(self.ask(topic)).await.map_err(ConverterError::Task)?;
            self.topics.insert(topic.to_owned(), keys);
        }
        let keys = &self.topics[topic];
        keys.add_types(value)?;
        let Some(bytes) = bytes else { return Ok(in_place_of_key()) };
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
        let mut keys = TopicKeys::of(&self.description(topic).await?, self.shape);
        if self.shape.form == Form::Id && !keys.is_table {
            keys.is_table = is_compacted(&self.admin, topic).await?;
        }
        Ok(keys)
    }

    /// `None` if it is not in use.
    async fn server(&self) -> Result<Option<&ServiceClient>, TaskError> {
        let Some((server, commands)) = &self.sql else { return Ok(None) };
        // A server that was never used would start, and create its topic.
        let commands = [TopicSelector::Name(commands.as_str().into())];
        let found = self.admin.describe_topics(&commands, DescribeTopicsOptions::default()).await;
        match found.and_then(|topics| topics.into_values().try_for_each(|topic| topic.map(drop))) {
            Ok(()) => Ok(Some(server)),
            Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => Ok(None),
            Err(error) => Err(kafka_error(error.code(), &error)),
        }
    }

    async fn description(&self, topic: &str) -> Result<Json, TaskError> {
        let Some(server) = self.server().await? else { return Ok(Json::Null) };
        describe(server, topic, SQL_TIMEOUT).await.map_err(|cause| {
            TaskError::retriable(format!(
                "cannot get the key format of {topic} from the SQL server: {cause}; set key.converter to a different converter to skip this lookup"
            ))
        })
    }
}

impl TopicKeys {
    fn of(description: &Json, Shape { form, has_lines, target, .. }: Shape) -> Self {
        let layout = KeyLayout::of(description);
        let is_result = is_result(description);
        let is_plain = description["keyFormat"] == "KAFKA";
        let fields = description["fields"].as_array().into_iter().flatten();
        let keys = fields.clone().filter(|field| field["type"] == "KEY");
        let is_readable = description["keyFormat"] != "DELIMITED";
        // A stream that is only declared over a topic must not change what the topic's sinks write.
        let has_columns = description["windowType"].is_string()
            || is_result && (matches!(form, Form::Fields | Form::Id) || form == Form::Value && is_readable);
        if !has_columns {
            return Self { layout: layout.filter(|_| is_result), ..Self::default() };
        }
        let typed = fields.clone().filter_map(|field| target?.field(field));
        let mut types: HashMap<_, _> = typed.map(|field| (field.name, field.schema)).collect();
        if target.is_some() && description["windowType"].is_string() {
            types.extend(
                ["WINDOWSTART", "WINDOWEND"]
                    .map(|name| (name.into(), logical::timestamp().optional().shared())),
            );
        }
        let values = fields.filter(|field| is_result && target.is_some() && field["type"] != "KEY");
        Self {
            types,
            has_lines,
            value_columns: values.filter_map(|field| field["name"].as_str()).map(Into::into).collect(),
            is_literal: keys
                .clone()
                .all(|key| matches!(key["schema"]["type"].as_str(), Some("DECIMAL" | "DOUBLE" | "BOOLEAN"))),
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

    /// A column with SQL's type. A value that does not fit keeps its own, so that the sink decides and nothing is rounded here.
    fn column(&self, name: ByteString, data: SchemaAndValue) -> Result<Column, DataError> {
        let schema = self.types.get(&name).filter(|_| data.schema.is_none());
        match schema.and_then(|schema| Some((schema, cast(schema, &data.value)?))) {
            Some((schema, value)) => Ok((Field::new(name, Arc::clone(schema)), value)),
            None => column(name, data),
        }
    }

    /// Gives a row of JSON its schema. Columns that the query has gained since it was described come last.
    fn add_types(&self, value: &mut SchemaAndValue) -> Result<(), DataError> {
        let (None, Value::Map(entries), [_, ..]) = (&value.schema, &value.value, &self.value_columns[..])
        else {
            return Ok(());
        };
        let named = entries.iter().filter_map(|(name, value)| Some((name.as_str()?, value)));
        let mut rest: BTreeMap<&str, &Value> = named.collect();
        let mut cells: Vec<_> = self
            .value_columns
            .iter()
            .filter_map(|name| Some((name.clone(), rest.remove(&**name)?)))
            .collect();
        // Null does not show the type of a new column.
        cells.extend(
            rest.into_iter().filter(|(_, cell)| !cell.is_null()).map(|(name, cell)| (name.into(), cell)),
        );
        let columns =
            cells.into_iter().map(|(name, cell)| self.column(name, SchemaAndValue::schemaless(cell.clone())));
        *value = row(None, columns.collect::<Result<_, _>>()?);
        Ok(())
    }

    /// The key as the value of its only column.
    fn whole(&self, key: &SchemaAndValue) -> SchemaAndValue {
        match &key.value {
            Value::String(text) if self.is_literal => SchemaAndValue::schemaless(
                read_exactly_in_order(text.as_bytes()).unwrap_or_else(|_| key.value.clone()),
            ),
            _ => key.clone(),
        }
    }

    fn shaped(
        &self,
        form: Form,
        key: SchemaAndValue,
        window: Option<Window>,
        value: &mut SchemaAndValue,
    ) -> Result<SchemaAndValue, DataError> {
        if self.columns.len() > 1 && !matches!(key.value, Value::Map(_) | Value::Struct(_)) {
            return Err(DataError::new(
                "its key has several columns, but does not include their names: write the query's result with KEY_FORMAT='JSON'",
            ));
        }
        let mut columns = Vec::new();
        for name in &self.columns {
            let whole = (self.columns.len() == 1).then(|| self.whole(&key));
            columns.push(self.column(name.clone(), member(&key.value, name).or(whole).unwrap_or_default())?);
        }
        let times = [
            ("WINDOWSTART", window.map(|window| window.start)),
            ("WINDOWEND", window.and_then(|window| window.end)),
        ];
        let mut suffix = String::new();
        for (name, time) in times.into_iter().filter_map(|(name, time)| Some((name, time?))) {
            columns.push(self.column(name.into(), SchemaAndValue::schemaless(time))?);
            suffix += &format!("@{time}");
        }
        if self.has_lines {
            add_to_line(value, &columns)?;
        } else {
            add_columns(value, &columns);
        }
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

pub(super) fn row(name: Option<&str>, columns: Vec<Column>) -> SchemaAndValue {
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

/// The same for the text of a JSON object, whose own numbers keep their digits.
fn add_to_line(value: &mut SchemaAndValue, columns: &[Column]) -> Result<(), DataError> {
    let (Value::String(line), [_, ..]) = (&value.value, columns) else { return Ok(()) };
    let (Some(rest), Ok(own)) = (line.strip_prefix('{'), read_in_order(line.as_bytes())) else {
        return Ok(());
    };
    let added: Vec<_> =
        columns.iter().filter(|(field, _)| member(&own, &field.name).is_none()).cloned().collect();
    if !added.is_empty() {
        let mut start = as_text(&row(None, added))?;
        start.pop();
        let comma = if rest.trim() == "}" { "" } else { "," };
        value.value = format!("{start}{comma}{rest}").into();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PLAIN: Shape = Shape { form: Form::Value, has_lines: false, target: None, views: None };

    fn parsed(json: &'static str) -> SchemaAndValue {
        SchemaAndValue::schemaless(read_in_order(&json.into()).unwrap())
    }

    /// The row of a view with a key in JSON. The names of its key columns begin with K.
    fn view_row(
        shape: Shape,
        columns: &[(&str, &str)],
        start: Option<i64>,
        [key, mut value]: [SchemaAndValue; 2],
    ) -> SchemaAndValue {
        let field = |(name, kind): &(&str, &str)| json!({"name": name, "type": name.starts_with('K').then_some("KEY"), "schema": {"type": kind}});
        let fields: Json = columns.iter().map(field).collect();
        let window = start.map(|_| "TUMBLING");
        let keys = TopicKeys::of(
            &json!({"keyFormat": "JSON", "writeQueries": [{}], "fields": fields, "windowType": window}),
            shape,
        );
        keys.add_types(&mut value).unwrap();
        keys.shaped(shape.form, key, start.map(|start| Window { start, end: None }), &mut value).unwrap();
        value
    }

    #[test]
    fn json_keys_join_the_row() {
        let row =
            |columns, key| as_text(&view_row(PLAIN, columns, None, [key, parsed(r#"{"S":20}"#)])).unwrap();
        assert_eq!(
            row(&[("K", "STRING"), ("K2", "DATE")], parsed(r#"{"K":"a","K2":3}"#)),
            r#"{"K":"a","K2":3,"S":20}"#
        );
        assert_eq!(row(&[("K", "DECIMAL")], SchemaAndValue::schemaless("1.5")), r#"{"K":1.5,"S":20}"#);
    }

    #[test]
    fn line_gets_key_and_window() {
        for (line, expected) in [
            (r#"{"S":1.10}"#, r#"{"K":7,"WINDOWSTART":5,"S":1.10}"#),
            ("{}", r#"{"K":7,"WINDOWSTART":5}"#),
            ("{a", "{a"),
        ] {
            let row = view_row(
                Shape { has_lines: true, ..PLAIN },
                &[("K", "BIGINT")],
                Some(5),
                [parsed("7"), SchemaAndValue::schemaless(line)],
            );
            assert_eq!(row.value.as_str(), Some(expected));
        }
    }

    #[test]
    fn columns_have_the_types_of_the_view() {
        let columns =
            [("K", "DATE"), ("N", "BIGINT"), ("T", "TIMESTAMP"), ("S", "DECIMAL"), ("LONG", "DECIMAL")];
        let types = |target| {
            let record =
                [parsed("20514"), parsed(r#"{"NEW":true,"T":null,"N":2,"S":1.5,"LONG":0.0123456789}"#)];
            let schema =
                view_row(Shape { target: Some(target), ..PLAIN }, &columns, Some(5), record).schema.unwrap();
            let names = schema
                .fields()
                .iter()
                .map(|field| field.schema.name().unwrap_or_else(|| field.schema.kind().name()));
            names.filter_map(|name| name.rsplit('.').next()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(types(Target::Other), "Date Timestamp INT64 Timestamp Decimal FLOAT64 BOOLEAN");
        assert!(types(Target::Postgres).ends_with("VariableScaleDecimal VariableScaleDecimal BOOLEAN"));
    }

    #[test]
    fn later_key_ignore_counts_more_than_form_id() {
        let settings = Settings::from_iter([("key.ignore".to_owned(), "false".to_owned())]);
        assert_eq!(Shape::of(Form::Id, None, &settings).form, Form::Value);
        assert_eq!(Shape::of(Form::Id, None, &Settings::new()).form, Form::Id);
    }

    /// The key and the value that a sink gets for the truck 7.
    fn read(form: Form, window: Option<&str>, writers: &Json) -> [String; 2] {
        let description = json!({
            "type": "TABLE", "keyFormat": "KAFKA", "windowType": window, "writeQueries": writers, "statement": "CREATE",
            "fields": [{"name": "TRUCK", "type": "KEY", "schema": {"type": "INTEGER"}}],
        });
        let mut value = SchemaAndValue::schemaless(vec![(Value::from("N"), Value::from(2_i64))]);
        let window = window.map(|name| Window { start: 5, end: (name == "SESSION").then_some(9) });
        let key = TopicKeys::of(&description, Shape { form, ..PLAIN }).shaped(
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

    #[test]
    fn delimited_key_of_two_columns_is_refused() {
        let key = |name| json!({"name": name, "type": "KEY", "schema": {"type": "STRING"}});
        let description =
            json!({"keyFormat": "DELIMITED", "writeQueries": [{}], "fields": [key("A"), key("B")]});
        let keys = TopicKeys::of(&description, Shape { form: Form::Fields, ..PLAIN });
        let shaped = keys.shaped(Form::Fields, SchemaAndValue::schemaless("x,y"), None, &mut parsed("{}"));
        assert!(shaped.unwrap_err().to_string().contains("KEY_FORMAT='JSON'"));
    }
}
