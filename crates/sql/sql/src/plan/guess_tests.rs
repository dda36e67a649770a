//! Statements over guessed columns.

use std::sync::Arc;

use super::{Settings, plan_insert};
use crate::expressions::{Cells, compile};
use crate::formats::{Format, Guess, json_text};
use crate::parser::ast::{Name, Statement};
use crate::parser::{parse, parse_expression};
use crate::testing::catalogue;
use crate::types::SqlType;

fn stream(name: &str, columns: &str) -> String {
    format!("CREATE STREAM {name} ({columns}) WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON');")
}

#[test]
fn guessed_columns_serve_as_texts_times_and_numbers() {
    let record =
        br#"{"ts":"1970-01-01T01:00:01+01:00","d":"1970-01-02","secs":1772429401,"n":20,"lat":52.52}"#;
    let mut guess = Guess::new(Format::Kafka, Format::Json);
    guess.add(None, record);
    let mut source = (*catalogue(&[&stream("s", "a INT, b INT")]).sources["S"]).clone();
    source.value.columns = guess.columns(false).value;
    source.value.spelling = Some(Arc::new(guess.spelling()));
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
