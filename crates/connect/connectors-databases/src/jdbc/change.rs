//! What a record does to which table.

use std::borrow::Cow;
use std::sync::{Arc, LazyLock};

use bytestring::ByteString;
use ottla_connect_data::vector::check_key;
use ottla_connect_data::{Kind, Record, Schema, SchemaAndValue, SinkRecord, Struct, Value};
use ottla_debezium::document;
use ottla_debezium::envelope::{member, operation};
use ottla_debezium::original::{Original, originals};
use ottla_debezium::unavailable::has_new_key;

use super::pgvector::{check_copy_of_key, check_field};
use super::settings::{KeyMode, Product, Settings};
use super::table::TableName;
use super::text::Origin;

/// A field of a record, for a column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Field<'a> {
    pub(super) name: Cow<'a, str>,
    pub(super) schema: Option<&'a Schema>,
    pub(super) value: Cow<'a, Value>,
}

/// A change of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Change<'a> {
    pub(super) table: TableName,
    /// The table's name before it lost dots, capitals and its end; none if the settings name one table for all records.
    pub(super) full_name: Option<String>,
    pub(super) action: Action,
    /// Whether the settings leave out this event of a deletion or a truncate, and users are to know. It then has no fields.
    pub(super) is_ignored: bool,
    /// Whether the record is a row of another table, or a change of one.
    pub(super) is_copy: bool,
    /// Whether it is a document of MongoDB, which lacks the fields that it no longer has.
    pub(super) is_document: bool,
    /// Whether the table cannot have a row with this key yet.
    pub(super) is_new: bool,
    /// The schema of the row that is written.
    pub(super) schema: Option<&'a Arc<Schema>>,
    /// The fields of the primary key.
    pub(super) key: Vec<Field<'a>>,
    /// The others, if a row is written.
    pub(super) rest: Vec<Field<'a>>,
    /// What some of those really are, by their names.
    pub(super) originals: Vec<(&'a str, Original)>,
    pub(super) origin: Origin,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Write,
    Delete,
    Truncate,
}

/// The content of a record.
struct Content<'a> {
    action: Action,
    /// The row, or the deleted one if the event has it.
    row: Vec<Field<'a>>,
    schema: Option<&'a Arc<Schema>>,
    /// Where an event comes from.
    source: Option<&'a Value>,
    origin: Origin,
}

impl<'a> Change<'a> {
    /// All fields, each with whether it belongs to the key.
    pub(super) fn fields(&self) -> impl Iterator<Item = (&Field<'a>, bool)> {
        self.key.iter().map(|field| (field, true)).chain(self.rest.iter().map(|field| (field, false)))
    }
}

pub(super) const NO_KEY: &str = "the record has no key: add a primary key to the source table, or set message.key.columns in the source connector";

const MONGODB: &str = "mongodb";

const KAFKA_COLUMNS: [&str; 3] = ["__connect_topic", "__connect_partition", "__connect_offset"];

static TEXT: LazyLock<Schema> = LazyLock::new(|| Schema::new(Kind::String));
static INT32: LazyLock<Schema> = LazyLock::new(|| Schema::new(Kind::Int32));
static INT64: LazyLock<Schema> = LazyLock::new(|| Schema::new(Kind::Int64));

/// The change that a record asks for; none if the settings ignore it.
///
/// # Errors
///
/// The record lacks what the settings want of it.
pub(super) fn read<'a>(settings: &Settings, record: &'a SinkRecord) -> Result<Option<Change<'a>>, String> {
    let SinkRecord { record, offset, .. } = record;
    let schema_name = record.value.schema.as_ref().and_then(|schema| schema.name());
    if schema_name.is_some_and(|name| name.ends_with(".SchemaChangeValue")) {
        // The source's changes of structure, which are no rows.
        return Ok(None);
    }
    let content = content(settings, &record.value)?;
    let is_wanted = match content.action {
        Action::Write => true,
        Action::Delete => {
            let needs_row = matches!(settings.key_mode, KeyMode::RecordValue | KeyMode::RecordHeader);
            settings.deletes && !(needs_row && record.value.value.is_null())
        }
        Action::Truncate => settings.truncates,
    };
    let Content { action, row, schema, source, origin } = content;
    let is_reported = origin != Origin::Plain && (action == Action::Truncate || settings.reports_deletes);
    let names = if is_wanted || is_reported { table(settings, &record.topic, source)? } else { None };
    let Some((table, full_name)) = names else { return Ok(None) };
    // Debezium's transform leaves this name to the rows that it takes out of events.
    let is_row = schema_name.is_some_and(|name| name.ends_with(".Value"));
    let is_event_of = |source: &Value| member(source, "connector").and_then(Value::as_str) == Some(MONGODB);
    let connector =
        record.headers.last("__debezium.context.connectorName").and_then(|name| name.value.as_str());
    let is_document = source.is_some_and(is_event_of) || connector == Some(MONGODB);
    // A transform that makes rows of documents also gives them a plain key.
    let is_raw_key = record
        .key
        .schema
        .as_ref()
        .and_then(|schema| schema.name())
        .is_some_and(|name| name.ends_with(".Key"));
    let has_raw_key =
        source.is_some_and(is_event_of) || is_document && is_raw_key && record.value.value.is_null();
    let origin = if has_raw_key { Origin::Plain } else { origin };
    let change = Change {
        table,
        full_name,
        action,
        is_ignored: !is_wanted,
        is_copy: origin != Origin::Plain || is_row || has_raw_key,
        is_document,
        is_new: has_new_key(record),
        schema: schema.filter(|_| action == Action::Write),
        key: Vec::new(),
        rest: Vec::new(),
        originals: schema.filter(|_| settings.restores_originals && origin != Origin::Plain).map_or_else(
            Vec::new,
            |schema| {
                let named = |(place, original): (usize, Original)| {
                    Some((&*schema.fields().get(place)?.name, original))
                };
                originals(record).into_iter().filter_map(named).collect()
            },
        ),
        origin,
    };
    if action == Action::Truncate || !is_wanted {
        return Ok(Some(change));
    }
    let key = match member(&record.key.value, "id").and_then(Value::as_str) {
        Some(id) if has_raw_key && settings.key_mode == KeyMode::RecordKey => {
            vec![Field { name: "_id".into(), schema: None, value: Cow::Owned(document::id(id)?) }]
        }
        _ => key(settings, record, *offset, &row)?,
    };
    let is_for_vectors = !settings.vector_fields.is_empty() && settings.key_mode == KeyMode::RecordKey;
    // SQL writes its names in upper case.
    let is_same = |key: &Field<'_>, field: &Field<'_>| {
        key.name == field.name || is_for_vectors && key.name.eq_ignore_ascii_case(&field.name)
    };
    for field in row.iter().filter(|field| {
        is_for_vectors && action == Action::Write && settings.filter.wants(&record.topic, &field.name)
    }) {
        key.iter().filter(|key| is_same(key, field)).try_for_each(|key| check_copy_of_key(key, field))?;
    }
    let is_rest = |field: &Field<'_>| {
        !key.iter().any(|key| is_same(key, field)) && settings.filter.wants(&record.topic, &field.name)
    };
    let rest: Vec<_> = match action {
        Action::Write => row.into_iter().filter(is_rest).collect(),
        _ => Vec::new(),
    };
    if !settings.vector_fields.is_empty() {
        key.iter().try_for_each(|field| check_key(&field.value))?;
        rest.iter().try_for_each(|field| check_field(settings, field))?;
    }
    Ok(Some(Change { key, rest, ..change }))
}

/// Where a record comes from, for messages: the table of an event, or else the topic.
pub(super) fn source_name(record: &SinkRecord) -> String {
    let source = member(&record.record.value.value, "source");
    let part = |name| member(source?, name)?.as_str();
    match (part("schema").or_else(|| part("db")), part("table")) {
        (Some(schema), Some(table)) => format!("{schema}.{table}"),
        _ => record.original.0.to_string(),
    }
}

/// Whether a record is an event of a change.
pub(super) fn is_event(record: &SinkRecord) -> bool {
    ["op", "source", "after"].iter().all(|name| member(&record.record.value.value, name).is_some())
}

fn content<'a>(settings: &Settings, value: &'a SchemaAndValue) -> Result<Content<'a>, String> {
    let (schema, mut value) = (value.schema.as_deref(), &value.value);
    let mut name = schema.and_then(Schema::name);
    if name.is_some_and(|name| name.ends_with("CloudEvents.Envelope"))
        && let Some(data) = value.as_struct().and_then(|event| event.get("data"))
    {
        value = data;
        name = data.as_struct().and_then(|data| data.schema().name());
    }
    if value.is_null() {
        return Ok(Content {
            action: Action::Delete,
            row: Vec::new(),
            schema: None,
            source: None,
            origin: Origin::Plain,
        });
    }
    let Some(operation) = operation(name, value) else {
        let row = match (&settings.text_column, value) {
            (Some(column), Value::String(_)) => {
                vec![Field { name: column.clone().into(), schema, value: Cow::Borrowed(value) }]
            }
            _ => fields(settings, schema, value)?,
        };
        let schema = value.as_struct().map(Struct::schema);
        return Ok(Content { action: Action::Write, row, schema, source: None, origin: Origin::Plain });
    };
    let (action, part) = match operation {
        "c" | "u" | "r" => (Action::Write, "after"),
        "d" => (Action::Delete, "before"),
        "t" => (Action::Truncate, "before"),
        other => return Err(format!("the event has the unknown operation '{other}'")),
    };
    let row = match member(value, part).filter(|row| !row.is_null()) {
        Some(Value::String(text)) => {
            let row = document::row(text)?;
            let owned = |field: Field<'_>| Field {
                name: field.name.into_owned().into(),
                schema: None,
                value: Cow::Owned(field.value.into_owned()),
            };
            fields(settings, None, &row)?.into_iter().map(owned).collect()
        }
        Some(row) => fields(settings, None, row)?,
        None if action == Action::Write => {
            return Err(format!("the event with op={operation} has no 'after' field"));
        }
        None => Vec::new(),
    };
    let source = member(value, "source");
    let connector = source.and_then(|source| member(source, "connector")).and_then(Value::as_str);
    let origin = match connector {
        Some("mysql" | "mariadb") => Origin::MySqlEvent,
        _ => Origin::Event,
    };
    let schema = member(value, part).and_then(Value::as_struct).map(Struct::schema);
    Ok(Content { action, row, schema, source, origin })
}

fn fields<'a>(
    settings: &Settings,
    schema: Option<&'a Schema>,
    value: &'a Value,
) -> Result<Vec<Field<'a>>, String> {
    match value {
        Value::Struct(row) => {
            let all = row.schema().fields().iter().zip(row.values());
            let field = |(field, value): (&'a ottla_connect_data::Field, &'a Value)| {
                let takes_default =
                    value.is_null() && (settings.replaces_nulls || !field.schema.is_optional());
                let default = field.schema.default_value().filter(|_| takes_default);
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
                let name = key.as_str().ok_or("the field names of a record must be strings")?;
                Ok(Field { name: Cow::Borrowed(name), schema, value: Cow::Borrowed(value) })
            };
            entries.iter().map(field).collect()
        }
        _ => Err("the record has no fields: it needs a struct or a JSON object".to_owned()),
    }
}

fn key<'a>(
    settings: &Settings,
    record: &'a Record,
    offset: i64,
    row: &[Field<'a>],
) -> Result<Vec<Field<'a>>, String> {
    let names = &settings.key_fields;
    let all = match settings.key_mode {
        KeyMode::None => return Ok(Vec::new()),
        KeyMode::Kafka => return Ok(coordinates(names, record, offset)),
        KeyMode::RecordValue => row.to_vec(),
        KeyMode::RecordHeader => record.headers.0.iter().map(header).collect(),
        KeyMode::RecordKey => {
            let SchemaAndValue { schema, value } = &record.key;
            match value {
                Value::Null => return Err(NO_KEY.to_owned()),
                Value::Struct(_) | Value::Map(_) => fields(settings, schema.as_deref(), value)?,
                _ => match &names[..] {
                    [name] => {
                        let (name, value) = (Cow::Owned(name.clone()), Cow::Borrowed(value));
                        return Ok(vec![Field { name, schema: schema.as_deref(), value }]);
                    }
                    _ => {
                        let setting = match settings.product {
                            Product::Debezium => "primary.key.fields",
                            Product::Confluent => "pk.fields",
                        };
                        return Err(format!(
                            "the record's key has no fields: specify a column name for the key, as in {setting}=k"
                        ));
                    }
                },
            }
        }
    };
    if names.is_empty() {
        return if all.is_empty() { Err("the primary key has no fields".to_owned()) } else { Ok(all) };
    }
    let named = |name: &String| {
        let found = all.iter().find(|field| field.name == *name);
        found.cloned().ok_or_else(|| format!("the field '{name}' of the primary key is missing"))
    };
    names.iter().map(named).collect()
}

fn header(header: &ottla_connect_data::Header) -> Field<'_> {
    let SchemaAndValue { schema, value } = &header.value;
    Field { name: Cow::Borrowed(&*header.key), schema: schema.as_deref(), value: Cow::Borrowed(value) }
}

/// Where the record stands in Kafka.
fn coordinates(names: &[String], record: &Record, offset: i64) -> Vec<Field<'static>> {
    let values: [(&'static LazyLock<Schema>, Value); 3] =
        [(&TEXT, record.topic.clone().into()), (&INT32, record.partition.into()), (&INT64, offset.into())];
    let field = |(place, (schema, value)): (usize, (&'static LazyLock<Schema>, Value))| {
        let name = names.get(place).cloned().map_or(Cow::Borrowed(KAFKA_COLUMNS[place]), Cow::Owned);
        Field { name, schema: Some(&**schema), value: Cow::Owned(value) }
    };
    values.into_iter().enumerate().map(field).collect()
}

/// The table for a topic, with its [`Change::full_name`]; none for a record without the source that the format names.
pub(super) fn table(
    settings: &Settings,
    topic: &ByteString,
    source: Option<&Value>,
) -> Result<Option<(TableName, Option<String>)>, String> {
    let format = &settings.table_format;
    let Some(full_name) = formatted(format, topic, source)? else { return Ok(None) };
    let name = match settings.product {
        Product::Debezium => formatted(format, &topic.replace('.', "_"), source)?.unwrap_or_default(),
        Product::Confluent => full_name.clone(),
    };
    let mut table = TableName::read(&name, settings.keeps_case)?;
    table.name.truncate(settings.dialect.kept_name(&table.name).len());
    Ok(Some((table, format.contains("${").then_some(full_name))))
}

fn formatted(format: &str, topic: &str, source: Option<&Value>) -> Result<Option<String>, String> {
    let format_of_topic = format.replace("${topic}", topic);
    let mut name = String::new();
    let mut rest = &*format_of_topic;
    while let Some((before, (field, after))) =
        rest.split_once("${source.").and_then(|(before, after)| Some((before, after.split_once('}')?)))
    {
        // A record without a value has no source either. The event before it has deleted the row.
        let Some(source) = source else { return Ok(None) };
        let value = member(source, field).and_then(Value::as_str);
        name += before;
        name += value.ok_or_else(|| {
            format!("the event's source block has no string field '{field}', which {format} requires")
        })?;
        rest = after;
    }
    Ok(Some(name + rest))
}

/// An event that writes a row with this schema to `orders`. Its first field is the key.
#[cfg(test)]
pub(super) fn test_change(schema: &Arc<Schema>, values: Vec<Value>) -> Change<'_> {
    let mut fields = schema.fields().iter().zip(values).map(|(field, value)| Field {
        name: Cow::Borrowed(&*field.name),
        schema: Some(&*field.schema),
        value: Cow::Owned(value),
    });
    Change {
        table: TableName::read("orders", true).unwrap(),
        full_name: None,
        action: Action::Write,
        is_ignored: false,
        is_copy: true,
        is_document: false,
        is_new: false,
        schema: Some(schema),
        key: fields.next().into_iter().collect(),
        rest: fields.collect(),
        originals: Vec::new(),
        origin: Origin::Event,
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::TimestampType;
    use ottla_connect_data::json::JsonConverter;

    use super::*;
    use crate::jdbc::settings::test_settings;

    fn record(key: SchemaAndValue, value: SchemaAndValue) -> SinkRecord {
        let topic = ByteString::from_static("shop.public.orders");
        let record = Record { topic: topic.clone(), partition: Some(3), key, value, ..Record::default() };
        let timestamp_type = TimestampType::NoTimestampType;
        SinkRecord { record, offset: 42, timestamp_type, original: (topic, 3) }
    }

    fn json(text: &'static str) -> SchemaAndValue {
        let options = ottla_connect_data::json::JsonOptions { schemas_enable: false, ..Default::default() };
        JsonConverter::new(options).unwrap().read(Some(&text.into())).unwrap()
    }

    /// The change in one line.
    fn shown(settings: &[(&str, &str)], record: &SinkRecord) -> String {
        let fields = |fields: &[Field<'_>]| {
            let shown = |field: &Field<'_>| {
                format!("{}={}", field.name, ottla_connect_data::java_text(field.schema, &field.value))
            };
            fields.iter().map(shown).collect::<Vec<_>>().join(",")
        };
        match read(&test_settings(settings), record) {
            Err(problem) => problem,
            Ok(None) => "ignored".to_owned(),
            Ok(Some(Change { is_ignored: true, .. })) => "reported".to_owned(),
            Ok(Some(Change { table, action, key, rest, .. })) => {
                format!("{action:?} {table} [{}] {}", fields(&key), fields(&rest)).trim_end().to_owned()
            }
        }
    }

    const KEYED: [(&str, &str); 2] = [("primary.key.mode", "record_key"), ("delete.enabled", "true")];

    #[test]
    fn events_are_unwrapped() {
        let event = |text| record(json("{\"id\":1}"), json(text));
        for (text, expected) in [
            (
                r#"{"before":null,"after":{"id":1,"name":"a"},"source":{},"op":"c"}"#,
                "Write shop_public_orders [id=1] name=a",
            ),
            (
                r#"{"before":{"id":1,"name":"a"},"after":null,"source":{},"op":"d"}"#,
                "Delete shop_public_orders [id=1]",
            ),
            (r#"{"before":null,"after":null,"source":{},"op":"t"}"#, "reported"),
            (r#"{"after":null,"source":{},"op":"u"}"#, "the event with op=u has no 'after' field"),
            (r#"{"id":1,"op":"c"}"#, "Write shop_public_orders [id=1] op=c"),
        ] {
            assert_eq!(shown(&KEYED, &event(text)), expected);
        }
        let truncate = event(r#"{"before":null,"after":null,"source":{},"op":"t"}"#);
        assert_eq!(shown(&[("truncate.enabled", "true")], &truncate), "Truncate shop_public_orders []");
    }

    #[test]
    fn tombstones_delete_if_the_settings_say_so() {
        let tombstone = record(json("{\"id\":1}"), SchemaAndValue::null());
        assert_eq!(shown(&KEYED, &tombstone), "Delete shop_public_orders [id=1]");
        assert_eq!(shown(&KEYED[..1], &tombstone), "ignored");
        let by_value = [("primary.key.mode", "record_value"), KEYED[1]];
        assert_eq!(shown(&by_value, &tombstone), "ignored");
    }

    #[test]
    fn key_comes_from_where_the_mode_says() {
        let mut row = record(json("{\"id\":1,\"shop\":7}"), json("{\"id\":1,\"name\":\"a\"}"));
        row.record.headers.add("h", json("5"));
        for (mode, fields, expected) in [
            ("none", "", "[] name=a,id=1"),
            ("record_key", "", "[shop=7,id=1] name=a"),
            ("record_key", "id", "[id=1] name=a"),
            ("record_value", "name", "[name=a] id=1"),
            ("record_value", "x", ""),
            ("record_header", "", "[h=5] name=a,id=1"),
            (
                "kafka",
                "",
                "[__connect_topic=shop.public.orders,__connect_partition=3,__connect_offset=42] name=a,id=1",
            ),
            ("kafka", "t,p,o", "[t=shop.public.orders,p=3,o=42] name=a,id=1"),
        ] {
            let shown = shown(&[("primary.key.mode", mode), ("primary.key.fields", fields)], &row);
            match expected {
                "" => assert_eq!(shown, "the field 'x' of the primary key is missing"),
                _ => assert_eq!(shown, format!("Write shop_public_orders {expected}")),
            }
        }
    }

    #[test]
    fn key_without_fields_needs_a_name() {
        let row = record(json("5"), json("{\"name\":\"a\"}"));
        assert_eq!(
            shown(&KEYED, &row),
            "the record's key has no fields: specify a column name for the key, as in primary.key.fields=k"
        );
        let named = [KEYED[0], ("primary.key.fields", "id")];
        assert_eq!(shown(&named, &row), "Write shop_public_orders [id=5] name=a");
        let keyless = record(SchemaAndValue::null(), json("{\"name\":\"a\"}"));
        assert_eq!(shown(&KEYED, &keyless), NO_KEY);
    }

    #[test]
    fn table_is_named_by_topic_or_source() {
        let event = record(json("1"), json(r#"{"after":{"id":1},"source":{"table":"Orders"},"op":"c"}"#));
        let table = |format| shown(&[("collection.name.format", format)], &event);
        assert_eq!(table("kafka_${topic}"), "Write kafka_shop_public_orders [] id=1");
        assert_eq!(table("sales.${source.table}"), "Write sales.orders [] id=1");
        assert_eq!(
            table("${source.x}"),
            "the event's source block has no string field 'x', which ${source.x} requires"
        );
        let tombstone = record(json("{\"id\":1}"), SchemaAndValue::null());
        let format = ("collection.name.format", "${source.table}");
        assert_eq!(shown(&[KEYED[0], KEYED[1], format], &tombstone), "ignored");
    }

    #[test]
    fn required_fields_take_their_defaults() {
        let number = Schema::new(Kind::Int32).with_default(7);
        let fields = [("required", number.clone()), ("optional", number.optional())];
        let schema =
            Schema::of_fields(fields.map(|(name, schema)| ottla_connect_data::Field::new(name, schema)));
        let schema: Arc<Schema> = schema.shared();
        let row = Struct::new(Arc::clone(&schema), vec![Value::Null, Value::Null]);
        let row = record(SchemaAndValue::null(), SchemaAndValue::new(schema, row));
        assert_eq!(shown(&[], &row), "Write shop_public_orders [] required=7,optional=null");
    }
}
