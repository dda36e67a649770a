//! Statements over guessed columns.

use std::sync::Arc;

use super::{Catalogue, Settings, Source, plan_create_as, plan_insert};
use crate::expressions::{Cells, compile};
use crate::formats::{Format, Guess, json_text};
use crate::parser::ast::{Name, Statement};
use crate::parser::{parse, parse_expression};
use crate::testing::catalogue;
use crate::types::{SqlType, Value};

fn stream(name: &str, columns: &str) -> String {
    format!("CREATE STREAM {name} ({columns}) WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON');")
}

/// The stream S with the columns of these records.
fn guessed(records: &[&[u8]]) -> Source {
    let mut guess = Guess::new(Format::Kafka, Format::Json);
    records.iter().for_each(|record| guess.add(None, record));
    let mut source = (*catalogue(&[&stream("s", "a INT, b INT")]).sources["S"]).clone();
    source.value.columns = guess.columns(false).value;
    source.value.spelling = Some(Arc::new(guess.spelling()));
    source
}

/// The value of an expression as JSON, in a row of the source whose columns all have this text.
fn value_with(source: &Source, cell: &str, text: &str) -> String {
    let row = vec![Value::text(cell); source.value.columns.len()];
    let compiled = compile(&parse_expression(text).unwrap(), &source.scope("S")).unwrap();
    json_text(
        &compiled.eval(&Cells { key: &row, value: &row, ..Cells::EMPTY }).unwrap(),
        &compiled.type_or_text(),
    )
}

const BEFORE_MIDNIGHT: &str = "2026-03-04T00:30:00+01:00";

#[test]
fn one_other_form_leaves_times_times() {
    for other in ["2026-03-01", "2026-03-01T10:00", "", "soon"] {
        let source =
            guessed(&[br#"{"ts":"2026-03-02T08:00:00Z"}"#, format!(r#"{{"ts":"{other}"}}"#).as_bytes()]);
        let value = |cell, text| value_with(&source, cell, text);
        assert_eq!(value(BEFORE_MIDNIGHT, "ts < '2026-03-04T00:00:00Z'"), "true", "{other}");
        assert_eq!(value(BEFORE_MIDNIGHT, "GREATEST(ts, '2026-03-04')"), r#""2026-03-04""#);
        assert_eq!(value(BEFORE_MIDNIGHT, "FILTER(ARRAY[ts], t => t > '2026-03-04')"), "[]");
        assert_eq!(value("", "ARRAY[ts < '2026-03-04', ts = '']"), "[false,true]");
    }
}

#[test]
fn column_of_nulls_orders_later_numbers_by_value() {
    let source = guessed(&[br#"{"tip":null,"name":"a"}"#]);
    assert_eq!(
        value_with(&source, "100", "ARRAY[tip > '9', name > '9', tip = '100.0']"),
        "[true,false,false]"
    );
}

#[test]
fn time_stays_one_in_a_result() {
    let mut catalogue = Catalogue::default();
    let source =
        guessed(&[br#"{"id":"a","ts":"2026-03-02T08:00:00Z","o":{"ts":"2026-03-02","all":["2026-03-02"]}}"#]);
    catalogue.sources.insert("S".to_owned(), Arc::new(source));
    for (select, is_time) in [
        ("ts AS t FROM s", true),
        ("o->ts AS t FROM s", true),
        ("EXPLODE(o->`ALL`) AS t FROM s", true),
        ("CASE WHEN id = 'a' THEN COALESCE(ts, '2026-01-01') END AS t FROM s", true),
        ("id, MAX(ts) AS t FROM s GROUP BY id", true),
        ("id, LATEST_BY_OFFSET(ts) AS t FROM s GROUP BY id", true),
        ("ts AS t, COUNT(*) AS n FROM s GROUP BY ts", true),
        ("ts, id AS t FROM s", false),
        ("ts::TEXT AS t FROM s", false),
    ] {
        let text = format!("CREATE MATERIALIZED VIEW v AS SELECT {select};");
        let Some(Statement::CreateAs(create)) = parse(&text).unwrap().pop() else { panic!("{text}") };
        let (_, sink) = plan_create_as(&catalogue, &create, &text, Settings::DEFAULT).unwrap();
        assert_eq!(
            value_with(&sink.source, BEFORE_MIDNIGHT, "t < '2026-03-04T00:00:00Z'"),
            is_time.to_string(),
            "{text}"
        );
    }
}

#[test]
fn guessed_columns_serve_as_texts_times_and_numbers() {
    let record =
        br#"{"ts":"1970-01-01T01:00:01+01:00","d":"1970-01-02","secs":1772429401,"n":20,"lat":52.52}"#;
    let source = guessed(&[record]);
    let value = source.value.decode(Some(record), None).unwrap().unwrap();
    let scope = source.scope("S");
    for (text, expected) in [
        ("PARSE_TIMESTAMP(ts, 'yyyy-MM-dd''T''HH:mm:ssXXX')", "1000"),
        ("PARSE_DATE(d, 'yyyy-MM-dd')", "1"),
        ("SUBSTRING(ts, 12, 2) || d", r#""011970-01-02""#),
        ("ts LIKE '1970-%'", "true"),
        ("ts BETWEEN '1970-01-01T00:00:00Z' AND '1970-01-01 00:30'", "true"),
        ("ts > '1969'", "true"),
        ("ts + INTERVAL '1' SECOND", "2000"),
        ("UNIX_TIMESTAMP(ts)", "1000"),
        ("DATE_TRUNC('hour', ts)", "0"),
        ("secs / 60 * 60", "1772429400"),
        ("ROUND(lat) + FLOOR(lat) + CEIL(lat) + ABS(-n) + n % 3", "180"),
        ("ROUND(lat, 3)", "52.52"),
        ("ROUND(GEO_DISTANCE(lat, n, lat + 1, n))", "111"),
    ] {
        let compiled = compile(&parse_expression(text).unwrap(), &scope).unwrap();
        let result = compiled.eval(&Cells { value: &value, ..Cells::EMPTY }).unwrap();
        assert_eq!(json_text(&result, &compiled.type_or_text()), expected, "{text}");
    }
}

#[test]
fn guessed_and_declared_streams_feed_each_other() {
    let catalogue = catalogue(&[
        &stream("guessed", "n DECIMAL, m ARRAY<DECIMAL>"),
        &stream("declared", "n DOUBLE, m ARRAY<BIGINT>"),
        &stream("texts", "n STRING, m ARRAY<BIGINT>"),
    ]);
    for (from, to, fits) in
        [("guessed", "DECLARED", true), ("declared", "GUESSED", true), ("guessed", "TEXTS", false)]
    {
        let text = format!("SELECT * FROM {from} EMIT CHANGES;");
        let Some(Statement::Query(query)) = parse(&text).unwrap().pop() else { panic!("{text}") };
        let target = Name { text: to.to_owned(), at: 0 };
        assert_eq!(
            plan_insert(&catalogue, &target, &Vec::new(), &query, Settings::DEFAULT).is_ok(),
            fits,
            "{to}"
        );
    }
}

#[test]
fn clients_get_a_precision() {
    assert_eq!(
        SqlType::Array(Box::new(SqlType::Numeric)).with_precisions().to_string(),
        "ARRAY<DECIMAL(38, 18)>"
    );
}

#[test]
fn division_of_guessed_whole_numbers_has_a_warning() {
    let mut catalogue = Catalogue::default();
    catalogue
        .sources
        .insert("S".to_owned(), guessed(&[br#"{"id":1,"age":34,"price":1.5,"box":{"sizes":[2]}}"#]).into());
    let warns = |expression: &str| {
        let Some(Statement::CreateAs(create)) =
            parse(&format!("CREATE STREAM t AS SELECT {expression} FROM s;")).unwrap().pop()
        else {
            panic!("{expression}")
        };
        super::division_warning(&catalogue, &create.query).is_some()
    };

    for expression in ["age / 10 * 10", "id / (age + 1)", "SUM(age) / COUNT(*)", "box->sizes[1] / 2"] {
        assert!(warns(expression), "{expression}");
    }
    for expression in [
        "age * 10",
        "age / 10.0",
        "id / 10",
        "price / age",
        "CAST(age AS BIGINT) / 10",
        "CAST(age AS DOUBLE) / 10",
    ] {
        assert!(!warns(expression), "{expression}");
    }
}

#[test]
fn legacy_guess_has_no_decimals() {
    let mut guess = Guess::new(Format::Kafka, Format::Json);
    guess.has_legacy_types = true;
    guess.add(None, br#"{"age":34,"price":1.5,"mixed":"7","long":123456789012345678901}"#);
    guess.add(None, br#"{"mixed":8}"#);

    let types: Vec<_> = guess.columns(false).value.into_iter().map(|column| column.sql_type).collect();
    assert_eq!(types, [SqlType::Bigint, SqlType::Double, SqlType::Varchar, SqlType::Varchar]);
    assert_eq!(guess.spelling().fields_by_value().count(), 0);
}

#[test]
fn guessed_whole_number_as_key_gets_a_warning() {
    let mut catalogue = Catalogue::default();
    catalogue.sources.insert("S".to_owned(), guessed(&[br#"{"id":1,"age":34}"#]).into());

    for (with, clause, expected) in [
        ("", "GROUP BY age", true),
        ("", "PARTITION BY age", true),
        ("WITH (KEY_FORMAT='JSON')", "GROUP BY age", false),
        ("", "GROUP BY CAST(age AS BIGINT)", false),
        ("", "GROUP BY age, id", false),
        ("", "GROUP BY id", false),
    ] {
        let text = format!("CREATE TABLE t {with} AS SELECT age FROM s {clause};");
        let Some(Statement::CreateAs(create)) = parse(&text).unwrap().pop() else { panic!("{text}") };
        assert_eq!(super::key_format_warning(&catalogue, &create).is_some(), expected, "{text}");
    }
}
