//! Records of which Java's transforms make a wrong value, or which they lose, in silence.

use std::sync::Arc;

use ottla_connect_core::Warnings;
use ottla_connect_core::transforms::Chain;
use ottla_connect_data::json::{JsonConverter, JsonOptions, read_in_order};
use ottla_connect_data::topics::Settings;
use ottla_connect_data::{Bytes, Field, Kind, Record, Schema, SchemaAndValue, Struct, Value};

const UNWRAP: &str = "io.debezium.transforms.ExtractNewRecordState";
const OUTBOX: &str = "io.debezium.transforms.outbox.EventRouter";

/// The new value as JSON, `dropped`, or the error; and the warnings.
fn apply(class: &str, own: &[(&str, &str)], value: SchemaAndValue) -> (String, Vec<String>) {
    let package = if class.contains('.') { "" } else { "org.apache.kafka.connect.transforms." };
    let mut settings: Settings =
        own.iter().map(|(key, value)| (format!("transforms.t.{key}"), (*value).to_owned())).collect();
    settings.insert("transforms".to_owned(), "t".to_owned());
    settings.insert("transforms.t.type".to_owned(), format!("{package}{class}"));
    let (mut chain, warnings) = (Chain::read(&settings).expect("valid"), Warnings::default());
    chain.warn_in(&warnings);
    let record = Record { topic: "t".into(), key: SchemaAndValue::schemaless(1), value, ..Record::default() };
    let options =
        JsonOptions { schemas_enable: false, replace_null_with_default: false, ..JsonOptions::default() };
    let result = match chain.apply(record, Some(0), 0) {
        Err(error) => error.cause,
        Ok(None) => "dropped".to_owned(),
        Ok(Some(Record { value, .. })) => {
            let json = JsonConverter::new(options).expect("valid").write(value.schema.as_ref(), &value.value);
            json.expect("JSON")
                .map_or_else(|| "tombstone".to_owned(), |json| String::from_utf8_lossy(&json).into())
        }
    };
    (result, warnings.texts())
}

fn json(text: &'static str) -> SchemaAndValue {
    SchemaAndValue::schemaless(read_in_order(&Bytes::from_static(text.as_bytes())).expect("JSON"))
}

/// A change whose new row has these texts. All its columns have a default.
fn change(operation: &str, columns: &[(&str, Option<&str>)]) -> SchemaAndValue {
    let text = Schema::new(Kind::String).optional().with_default("default").shared();
    let row = Schema::of_fields(columns.iter().map(|(name, _)| Field::new(*name, Arc::clone(&text))));
    let row = row.optional().shared();
    let fields = [("before", &row), ("after", &row), ("source", &text), ("op", &text)];
    let schema = Schema::of_fields(fields.map(|(name, schema)| Field::new(name, Arc::clone(schema))));
    let schema = schema.named("t.Envelope").shared();
    let after = matches!(operation, "c" | "u")
        .then(|| Struct::new(row, columns.iter().map(|(_, value)| (*value).into()).collect()));
    let values = vec![Value::Null, after.into(), "db".into(), operation.into()];
    SchemaAndValue::new(Arc::clone(&schema), Struct::new(schema, values))
}

fn outbox(operation: &str, payload: Option<&str>) -> (String, Vec<String>) {
    let columns =
        [("id", Some("1")), ("aggregatetype", Some("a")), ("aggregateid", Some("1")), ("payload", payload)];
    apply(OUTBOX, &[("table.expand.json.payload", "true")], change(operation, &columns))
}

#[test]
fn flatten_keeps_null() {
    let flat = |replaces| {
        apply("Flatten$Value", &[("replace.null.with.default", replaces)], change("c", &[("a", None)])).0
    };
    assert!(flat("false").contains(r#""after.a":null"#));
    assert!(flat("true").contains(r#""after.a":"default""#));
}

#[test]
fn two_fields_with_one_name() {
    let (flat, _) = apply("Flatten$Value", &[], json(r#"{"a":{"b":1},"a.b":2}"#));
    assert!(flat.starts_with("two fields would have the name a.b"), "{flat}");
    let (renamed, _) = apply("ReplaceField$Value", &[("renames", "a:b")], json(r#"{"a":1,"b":2}"#));
    assert!(renamed.starts_with("two fields would have the name b"), "{renamed}");
}

#[test]
fn hidden_column_within_a_change() {
    for (class, key) in [("MaskField$Value", "fields"), ("ReplaceField$Value", "exclude")] {
        for event in [
            change("c", &[("card", Some("4111"))]),
            json(r#"{"op":"c","source":{},"after":{"card":"4111"}}"#),
        ] {
            for name in ["card", "after.card"] {
                let (result, _) = apply(class, &[(key, name)], event.clone());
                assert!(result.contains("cannot hide it"), "{result}");
            }
            assert!(apply(class, &[(key, "other")], event).0.contains("4111"));
        }
    }
}

#[test]
fn unit_of_debeziums_times() {
    let settings = [("target.type", "string"), ("format", "yyyy-MM-dd")];
    for (name, time) in [
        ("Timestamp", 86_400_000_i64),
        ("MicroTimestamp", 86_400_000_000),
        ("NanoTimestamp", 86_400_000_000_000),
    ] {
        let value =
            SchemaAndValue::new(Schema::new(Kind::Int64).named(format!("io.debezium.time.{name}")), time);
        assert_eq!(apply("TimestampConverter$Value", &settings, value).0, r#""1970-01-02""#);
    }
}

#[test]
fn fraction_of_a_second() {
    let settings = [("target.type", "string"), ("format", "dd.MM.yyyy HH:mm:ss.SSSSSSX")];
    for (fraction, expected) in [("123456", "123000"), ("5", "500000"), ("007", "007000")] {
        let value = SchemaAndValue::schemaless(format!("31.01.2020 10:05:30.{fraction}Z"));
        let (text, _) = apply("TimestampConverter$Value", &settings, value);
        assert_eq!(text, format!(r#""31.01.2020 10:05:30.{expected}Z""#));
    }
}

#[test]
fn cast_of_words_for_true() {
    let cast = |text: &str| apply("Cast$Value", &[("spec", "boolean")], SchemaAndValue::schemaless(text)).0;
    assert_eq!(["1", "Y", "0", "f"].map(cast), ["true", "true", "false", "false"]);
}

#[test]
fn unwrap_names_a_truncation() {
    let (result, warnings) = apply(UNWRAP, &[], change("t", &[]));
    assert_eq!(result, "dropped");
    assert!(warnings[0].starts_with("t: the table was truncated"), "{warnings:?}");
}

#[test]
fn unwrap_keeps_a_delete_without_old_row() {
    assert_eq!(apply(UNWRAP, &[], change("d", &[])), ("tombstone".to_owned(), vec![]));
}

#[test]
fn unwrap_names_changes_without_schema() {
    let (_, warnings) = apply(UNWRAP, &[], json(r#"{"op":"c","source":{},"after":{}}"#));
    assert!(warnings[0].contains("leaves change events as they are"), "{warnings:?}");
    assert_eq!(apply(UNWRAP, &[], json(r#"{"op":"c"}"#)).1, [""; 0]);
}

#[test]
fn outbox_keeps_all_fields_of_a_list() {
    let (result, _) = outbox("c", Some(r#"{"a":[{"p":{"q":1}},{"p":{"r":2}}]}"#));
    assert_eq!(result, r#"{"a":[{"p":{"q":1,"r":null}},{"p":{"q":null,"r":2}}]}"#);
    assert_eq!(outbox("c", None), ("null".to_owned(), vec![]));
}

#[test]
fn outbox_names_text_and_updates() {
    let (result, warnings) = outbox("c", Some(r#"{"a":1.000000000000000001}"#));
    assert_eq!(result, r#""{\"a\":1.000000000000000001}""#);
    assert!(warnings[0].contains("64 bits; correct the content"), "{warnings:?}");
    assert!(outbox("u", None).1[0].contains("was updated"));
}
