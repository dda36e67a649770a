//! Compares transforms and predicates with the Java classes whose names they have.
//!
//! `fixtures/transforms.tsv` has what the classes of Apache Kafka 4.3.1 and Debezium 3.7.1.Final return. Its
//! lines are, with tabs between the parts:
//!
//! - `input`, a name, and a record whose key, value and headers are JSON with schemas;
//! - `settings`, and the settings of a transform, which the following lines are about;
//! - `refused`, and the error with which these settings are refused;
//! - names of inputs, and their result: `same`, `dropped`, `true` or `false` of a predicate, an exclamation mark
//!   with the class and the message of an error, or the parts of the record that have changed;
//! - `schema`, and the text that `$NUMBER$` stands for.
//!
//! `fixtures/corrected.tsv` has the cases in which Java's result is wrong: the settings, the name of the input, and the result here.

use std::collections::BTreeMap;
use std::fmt::Write;

use ottla_connect_core::transforms::{Chain, PREDICATE_NAMES, TRANSFORM_NAMES};
use ottla_connect_data::json::{JsonConverter, JsonOptions};
use ottla_connect_data::topics::Settings;
use ottla_connect_data::{Bytes, Kind, Record, Schema, SchemaAndValue, Value};
use ottla_java::number::double;
use serde_json::Value as Json;

/// 1 September 2026. Years of two digits depend on it.
const NOW: i64 = 1_788_220_800_000;
const OFFSET: i64 = 42;

const CASES: &str = include_str!("fixtures/transforms.tsv");
const CORRECTED: &str = include_str!("fixtures/corrected.tsv");

/// Java's errors for what its classes do not expect. Here they are errors with a cause.
const BUGS: [&str; 2] = ["!NullPointerException", "!ClassCastException"];

fn data(json: &Json) -> SchemaAndValue {
    if json.is_null() {
        return SchemaAndValue::null();
    }
    let options = JsonOptions { replace_null_with_default: false, ..JsonOptions::default() };
    let mut converter = JsonConverter::new(options).expect("no schema");
    converter.read(Some(&Bytes::from(json.to_string()))).expect("valid")
}

fn record(json: &Json) -> Record {
    let mut record = Record {
        topic: json["topic"].as_str().unwrap_or("shop.orders").into(),
        partition: Some(3),
        key: data(&json["key"]),
        value: data(&json["value"]),
        timestamp: json.get("timestamp").map_or(Some(1_580_465_130_123), Json::as_i64),
        ..Record::default()
    };
    for header in json["headers"].as_array().into_iter().flatten() {
        record.headers.add(header[0].as_str().expect("text"), data(&header[1]));
    }
    record
}

fn quoted(text: &str) -> String {
    let escaped = text.chars().map(|letter| match letter {
        '"' | '\\' => format!("\\{letter}"),
        '\0'..' ' => format!("\\u{:04x}", u32::from(letter)),
        _ => letter.to_string(),
    });
    format!("\"{}\"", escaped.collect::<String>())
}

fn joined<T>(items: impl IntoIterator<Item = T>, separator: &str, text: impl Fn(T) -> String) -> String {
    items.into_iter().map(text).collect::<Vec<_>>().join(separator)
}

fn schema_text(schema: Option<&Schema>) -> String {
    let Some(schema) = schema else { return "-".to_owned() };
    let mut text = match schema.kind() {
        Kind::Array(element) => format!("[{}]", schema_text(Some(element))),
        Kind::Map(key, value) => format!("{{{} {}}}", schema_text(Some(key)), schema_text(Some(value))),
        Kind::Struct(fields) => {
            let field = |field: &ottla_connect_data::Field| {
                format!("{} {}", field.name, schema_text(Some(&field.schema)))
            };
            format!("({})", joined(fields, ", ", field))
        }
        kind => kind.name().to_ascii_lowercase(),
    };
    text.push_str(if schema.is_optional() { "?" } else { "" });
    let mut parameters = schema.parameters().to_vec();
    parameters.sort();
    let named = schema.name().map(|name| format!("#{name}"));
    let versioned = schema.version().map(|version| format!("@{version}"));
    text.extend(named.into_iter().chain(versioned).chain(schema.doc().map(quoted)));
    text.extend(parameters.iter().map(|(key, value)| format!("%{key}:{value}")));
    text.extend(schema.default_value().map(|default| format!("={}", value_text(default))));
    text
}

fn value_text(value: &Value) -> String {
    match value {
        Value::Null => "null".to_owned(),
        Value::Boolean(value) => value.to_string(),
        Value::Int8(number) => format!("{number}b"),
        Value::Int16(number) => format!("{number}s"),
        Value::Int32(number) => format!("{number}i"),
        Value::Int64(number) => number.to_string(),
        Value::Float32(number) => format!("{}f", double((*number).into())),
        Value::Float64(number) => format!("{}d", double(*number)),
        Value::String(text) => quoted(text),
        Value::Bytes(bytes) => format!("x{}", joined(bytes, "", |byte| format!("{byte:02x}"))),
        Value::Array(values) => format!("[{}]", joined(values, ",", value_text)),
        Value::Map(entries) => {
            let entry = |(key, value): &(Value, Value)| format!("{}:{}", value_text(key), value_text(value));
            format!("{{{}}}", joined(entries, ",", entry))
        }
        Value::Struct(row) => format!("({})", joined(row.values(), ",", value_text)),
    }
}

fn parts(record: &Record) -> Vec<String> {
    let both = |data: &SchemaAndValue| {
        format!("{} {}", schema_text(data.schema.as_deref()), value_text(&data.value))
    };
    let number = |number: Option<i64>| number.map_or_else(|| "null".to_owned(), |number| number.to_string());
    let mut headers = "headers".to_owned();
    for header in &record.headers.0 {
        let _ = write!(headers, " {}={}", header.key, both(&header.value));
    }
    vec![
        format!("topic {}", record.topic),
        format!("partition {}", number(record.partition.map(i64::from))),
        format!("timestamp {}", number(record.timestamp)),
        format!("key {}", both(&record.key)),
        format!("value {}", both(&record.value)),
        headers,
    ]
}

/// The settings of a connector with one transform, or with a filter that has one predicate.
fn settings(json: &str) -> (Settings, bool) {
    let own: BTreeMap<String, String> = serde_json::from_str::<Json>(json)
        .expect("JSON")
        .as_object()
        .expect("an object")
        .iter()
        .map(|(key, value)| (key.clone(), value.as_str().expect("text").to_owned()))
        .collect();
    let is_predicate = PREDICATE_NAMES.contains(&&*own["type"]);
    let prefix = if is_predicate { "predicates.t" } else { "transforms.t" };
    let mut settings: Settings =
        own.iter().map(|(key, value)| (format!("{prefix}.{key}"), value.clone())).collect();
    settings.insert("transforms".to_owned(), "t".to_owned());
    if is_predicate {
        let filter = "org.apache.kafka.connect.transforms.Filter";
        for (key, value) in
            [("predicates", "t"), ("transforms.t.type", filter), ("transforms.t.predicate", "t")]
        {
            settings.insert(key.to_owned(), value.to_owned());
        }
    }
    (settings, is_predicate)
}

/// Leaves out of a message what differs from case to case, as the fixture does.
fn shortened(message: &str) -> String {
    let mut message = message.to_owned();
    for end in [") was", ") does"] {
        if let Some((start, end_at)) = message.find("alue (").zip(message.rfind(end)) {
            message.replace_range(start + 6..end_at, "*");
        }
    }
    message.split("supported types are ").next().unwrap_or_default().to_owned()
}

fn result(chain: &Chain, is_predicate: bool, input: &Json) -> String {
    let before = record(input);
    match chain.apply(before.clone(), Some(OFFSET), NOW) {
        Err(error) => {
            let exception = error.exception.rsplit('.').next().unwrap_or_default();
            // What is wrong with JSON is told in other words.
            let cause =
                if exception == "DebeziumException" { String::new() } else { shortened(&error.cause) };
            format!("!{exception} {cause}")
        }
        Ok(after) if is_predicate => after.is_none().to_string(),
        Ok(None) => "dropped".to_owned(),
        Ok(Some(after)) => {
            let changed =
                parts(&after).into_iter().zip(parts(&before)).filter(|(after, before)| after != before);
            let changed: Vec<String> = changed.map(|(after, _)| after).collect();
            if changed.is_empty() { "same".to_owned() } else { changed.join("\t") }
        }
    }
}

#[test]
fn records_are_javas() {
    let mut inputs = BTreeMap::new();
    let mut schemas = BTreeMap::new();
    let (mut chain, mut current, mut cases, mut failures) = (None, "", 0, Vec::new());
    for line in CASES.lines() {
        let (first, rest) = line.split_once('\t').expect("a tab");
        match first {
            "input" => {
                let (name, json) = rest.split_once('\t').expect("a tab");
                inputs.insert(name, serde_json::from_str::<Json>(json).expect("JSON"));
            }
            "schema" => {
                let (number, text) = rest.split_once('\t').expect("a tab");
                schemas.insert(format!("${number}$"), text);
            }
            "settings" => {
                let (settings, is_predicate) = settings(rest);
                chain = Some((Chain::read(&settings), is_predicate));
                current = rest;
            }
            "refused" => {
                cases += 1;
                if let Some((Ok(_), _)) = chain {
                    failures.push(format!("{current}\n  accepted, but Java: {rest}"));
                }
            }
            names => {
                let (chain, is_predicate) = chain.as_ref().expect("settings");
                let Ok(chain) = chain else {
                    failures.push(format!("{current}\n  refused: {chain:?}"));
                    continue;
                };
                let mut expected = rest.to_owned();
                for (number, text) in schemas.iter().filter(|(number, _)| rest.contains(&***number)) {
                    expected = expected.replace(number, text);
                }
                for name in names.split(' ') {
                    cases += 1;
                    let found = result(chain, *is_predicate, &inputs[name]);
                    let is_bug = BUGS.iter().any(|bug| expected.starts_with(bug)) && found.starts_with('!');
                    let case = format!("{current}\t{name}\t");
                    let corrected = CORRECTED.lines().find_map(|line| line.strip_prefix(&case));
                    if found != corrected.unwrap_or(&expected) && !is_bug {
                        failures.push(format!("{case}{found}\n  Java: {expected}"));
                    }
                }
            }
        }
    }
    assert!(cases > 3000, "{cases}");
    assert!(failures.is_empty(), "{} of {cases} cases differ:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn every_class_has_cases() {
    // This one needs events of a real server: the scenario `mongodb` compares it with Java's.
    let is_recorded = |class: &&&str| !class.ends_with(".ExtractNewDocumentState");
    for class in TRANSFORM_NAMES.iter().chain(PREDICATE_NAMES).filter(is_recorded) {
        assert!(CASES.contains(&format!("\"type\":\"{class}\"")), "{class}");
    }
}
