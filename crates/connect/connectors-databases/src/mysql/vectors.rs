//! Compares the records of recorded logs with those of Debezium.
//!
//! The files below `recorded` have the events of a server, the definitions of its tables, and what Debezium 3.7.1.Final made of them.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_connect_data::json::{JsonConverter, JsonOptions};
use ottla_connect_data::topics::{offset_value, read_offset_value};
use ottla_connect_data::{SchemaAndValue, SourceRecord, Value};
use ottla_debezium::Timestamp;
use ottla_debezium::values::hexadecimal;

use super::binlog::Decoder;
use super::chunk::LogPlace;
use super::settings::test_settings;
use super::{Definition, GtidSet, Outcome, Position, Product, Stream};
use crate::testing::fields;

const NOW: Timestamp = Timestamp(1_000);
const NOW_FIELDS: &str = ",\"ts_ms\":1,\"ts_us\":1000,\"ts_ns\":1000000}";

struct Recorded(Vec<Vec<String>>);

impl Recorded {
    fn read(text: &str) -> Self {
        Self(text.lines().map(fields).collect())
    }

    fn lines<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a [String]> {
        self.0.iter().filter(move |line| line[0] == kind).map(|line| &line[1..])
    }

    /// The records that our stream makes of the events.
    fn records(&self, product: Product) -> Vec<SourceRecord> {
        self.records_behind(self.start(), product)
    }

    fn start(&self) -> Position {
        let start = self.lines("start").next().unwrap()[0].clone();
        Position::read(&read_offset_value(&Bytes::from(start)).unwrap())
    }

    /// The same behind a position in the last file.
    fn records_behind(&self, position: Position, product: Product) -> Vec<SourceRecord> {
        self.replay(position, product, &[], |_| {})
    }

    /// The same with more settings. `look` sees the stream behind each event.
    fn replay(
        &self,
        position: Position,
        product: Product,
        more: &[(&str, &str)],
        mut look: impl FnMut(&mut Stream),
    ) -> Vec<SourceRecord> {
        let start = position.position;
        let gtids = GtidSet::read(position.gtids.as_deref().unwrap(), product).unwrap();
        let collations =
            self.lines("collation").map(|line| (line[0].parse().unwrap(), line[1].clone())).collect();
        let tables: HashMap<_, _> =
            self.lines("table").map(|line| (line[1].as_str(), Definition::read(&line[2]).unwrap())).collect();
        let settings = Arc::new(test_settings(product, more));
        let mut stream = Stream::new(settings, "run", collations, position, Some(gtids));
        let mut decoder = Decoder::new(true);
        let mut records = Vec::new();
        for event in self.lines("event") {
            let (header, event) = decoder.decode(&hexadecimal(&event[0]).unwrap()).unwrap();
            if header.start().is_some_and(|event| event < start) {
                continue;
            }
            loop {
                match stream.handle(&header, &event, NOW).unwrap() {
                    Outcome::NeedsNames => stream.learn_names(Vec::new()),
                    Outcome::Records(more) => break records.extend(more),
                    Outcome::NeedsTable(database, table) => {
                        let definition = tables.get(&*table).cloned();
                        stream.learn((database, table), definition, LogPlace::default());
                    }
                }
            }
            look(&mut stream);
        }
        records
    }
}

/// The schema and the value as text.
fn written(converter: &mut JsonConverter, data: &SchemaAndValue) -> (String, String) {
    let Some(bytes) = converter.write(data.schema.as_ref(), &data.value).unwrap() else {
        return Default::default();
    };
    let text = String::from_utf8(bytes.to_vec()).unwrap();
    let (schema, value) = text.split_once(",\"payload\":").unwrap();
    let value = value.strip_suffix('}').unwrap();
    (schema.strip_prefix("{\"schema\":").unwrap().to_owned(), value.replace(NOW_FIELDS, "}"))
}

/// A change of the structure as in the files: database, statement, changes and table.
fn structure(record: &SourceRecord) -> Vec<String> {
    let value = record.record.value.value.as_struct().unwrap();
    let text = |value: Option<&Value>| value.and_then(Value::as_str).unwrap_or("None").to_owned();
    let Some(Value::Array(changes)) = value.get("tableChanges") else { panic!("no changes") };
    let change = |change: &Value| {
        let change = change.as_struct().unwrap();
        format!("{} {}", text(change.get("type")), text(change.get("id")))
    };
    let changes = changes.iter().map(change).collect::<Vec<_>>().join(",");
    let source = value.get("source").unwrap().as_struct().unwrap();
    vec![text(value.get("databaseName")), text(value.get("ddl")), changes, text(source.get("table"))]
}

fn check(text: &str, product: Product) {
    let recorded = Recorded::read(text);
    let mut records = recorded.records(product).into_iter();
    let schemas: HashMap<_, _> = recorded.lines("schema").map(|line| (&*line[0], &*line[1])).collect();
    let mut seen = HashMap::new();
    let mut converter = JsonConverter::new(JsonOptions::default()).unwrap();
    for line in recorded.0.iter().filter(|line| matches!(&*line[0], "record" | "structure")) {
        let record = records.next().unwrap_or_else(|| panic!("no record for {line:?}"));
        if line[0] == "structure" {
            assert_eq!(structure(&record), line[1..]);
            continue;
        }
        let (_, key) = written(&mut converter, &record.record.key);
        let (schema, value) = written(&mut converter, &record.record.value);
        let offset = offset_value(Some(&record.source_offset)).unwrap();
        let topic = record.record.topic.to_string();
        let expected = read_offset_value(&Bytes::from(line[4].clone())).unwrap();
        let mut offset = read_offset_value(&offset).unwrap();
        offset.0.retain(|(name, _)| !name.starts_with("ottla."));
        // Debezium writes 1900 for the year 0000.
        let debezium = line[3].replace("\"y\":1900", "\"y\":0").replace("\"yn\":1900", "\"yn\":0");
        assert_eq!([&*topic, &*key, &*value], [&*line[1], &*line[2], &*debezium]);
        assert_eq!(offset, expected, "{value}");
        if !schema.is_empty() {
            seen.entry(topic).or_insert(schema);
        }
    }
    assert_eq!(records.next(), None);
    for (topic, schema) in seen {
        assert_eq!(schema, schemas[&*topic], "{topic}");
    }
}

#[test]
fn records_of_mariadb_are_those_of_debezium() {
    check(include_str!("recorded/mariadb.tsv"), Product::MariaDb);
}

#[test]
fn records_of_mysql_are_those_of_debezium() {
    check(include_str!("recorded/mysql.tsv"), Product::MySql);
}

#[test]
fn rest_of_a_change_follows_the_record_at_which_debezium_stopped() {
    let recorded = Recorded::read(include_str!("recorded/mariadb.tsv"));
    let records = recorded.records(Product::MariaDb);
    let mut deletions = 0;
    for (at, pair) in records.windows(2).enumerate().filter(|(_, pair)| pair[1].record.value.value.is_null())
    {
        let ours = Position::read(&pair[0].source_offset);
        let behind = |is_partial| {
            let position = Position { is_partial, ..ours.clone() };
            recorded.records_behind(position, Product::MariaDb)
        };
        assert_eq!(behind(true), records[at + 1..]);
        // Ours are stored together.
        let is_changed_key =
            records.get(at + 2).is_some_and(|next| next.source_offset == pair[0].source_offset);
        assert_eq!(behind(false), records[at + 2 + usize::from(is_changed_key)..]);
        deletions += 1;
    }
    assert!(deletions > 0);
}

#[test]
fn transactions_without_records_move_the_position_within_the_next() {
    let recorded = Recorded::read(include_str!("recorded/mariadb.tsv"));
    let none = [("table.exclude.list", ".*"), ("include.schema.changes", "false")];
    let mut stored = Vec::new();
    let records = recorded.replay(recorded.start(), Product::MariaDb, &none, |stream| {
        if stream.progress.is_in_transaction {
            stored.extend(stream.idle().map(|offset| Position::read(&offset)));
        }
    });
    assert_eq!(records, []);
    assert!(stored.len() > 1 && stored.is_sorted_by_key(|position| position.position), "{stored:?}");
    assert!(stored.iter().all(|position| (position.events, position.rows) == (0, 0)), "{stored:?}");
}
