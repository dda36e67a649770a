//! Compares the values that are guessed from headers with those of Apache Kafka.
//!
//! Each line of `fixtures/headers.jsonl` is a text and what `SimpleHeaderConverter` of Apache Kafka 4.3.1
//! makes of it, as JSON with its schema.

use ottla_connect_data::json::{JsonConverter, JsonOptions};
use ottla_connect_data::parse_header;
use serde_json::Value;

fn json_of(text: &str) -> String {
    let mut converter = JsonConverter::new(JsonOptions::default()).expect("no schema");
    let found = parse_header(text);
    let json = converter.write(found.schema.as_ref(), &found.value).expect(text);
    json.map_or_else(|| "null".to_owned(), |json| String::from_utf8(json.to_vec()).expect("text"))
}

#[test]
fn headers_have_javas_types() {
    let lines = include_str!("fixtures/headers.jsonl");
    assert!(lines.lines().count() > 1000);
    for line in lines.lines() {
        let case: Value = serde_json::from_str(line).expect("JSON");
        let text = case["text"].as_str().expect("text");
        assert_eq!(json_of(text), case["json"].as_str().expect("text"), "{text}");
    }
}

/// Java makes 1 of `1,2`, a blank of ` [1`, and a date in the year 30 of `12-34-5678`.
#[test]
fn text_that_is_no_single_value_stays_whole() {
    for text in ["1,2", " [1", "[1] 2", "12-34-5678", "2023-02-29", "25:00:00.000Z", "\"a\"", ""] {
        assert_eq!(parse_header(text).value.as_str(), Some(text));
    }
    assert!(parse_header(&"[".repeat(100_000)).value.as_str().is_some());
}

#[test]
fn mixed_lists_have_no_schema() {
    assert_eq!(json_of("[1,\"a\"]"), r#"{"schema":null,"payload":[1,"a"]}"#);
    assert_eq!(json_of("{}"), r#"{"schema":null,"payload":{}}"#);
}
