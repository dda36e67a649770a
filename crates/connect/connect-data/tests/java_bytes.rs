//! Compares the converters with Apache Kafka's.
//!
//! Each line of `fixtures/values.jsonl` is a random value with its schema, as the converters of Apache Kafka
//! 4.3.1 write it: `base` as JSON with its schema and without defaults in place of nulls, `replaced` with
//! them, `numeric` without the schema, `string` by `StringConverter`, `header` by `SimpleHeaderConverter`. An
//! exclamation mark begins the message of an error, `?` stands for a text with the address of an object.

use ottla_connect_data::json::{DecimalFormat, JsonConverter, JsonOptions};
use ottla_connect_data::{Bytes, SchemaAndValue, header_text, java_text};
use serde_json::Value;

fn converter(options: JsonOptions) -> JsonConverter {
    JsonConverter::new(options).expect("no schema")
}

fn written(converter: &mut JsonConverter, data: &SchemaAndValue) -> String {
    match converter.write(data.schema.as_ref(), &data.value) {
        Ok(Some(json)) => String::from_utf8(json.to_vec()).expect("text"),
        Ok(None) => "null".to_owned(),
        Err(error) => format!("!{error}"),
    }
}

#[test]
fn values_have_javas_bytes() {
    let lines = include_str!("fixtures/values.jsonl");
    assert!(lines.lines().count() > 100);
    for line in lines.lines() {
        check(line);
    }
}

fn check(line: &str) {
    let expected: Value = serde_json::from_str(line).expect("JSON");
    let default = JsonOptions::default;
    let mut base = converter(JsonOptions { replace_null_with_default: false, ..default() });
    let numeric = JsonOptions { schemas_enable: false, decimal_format: DecimalFormat::Numeric, ..default() };
    let json = expected["base"].as_str().expect("text");
    let data = base.read(Some(&Bytes::copy_from_slice(json.as_bytes()))).expect(json);
    assert_eq!(written(&mut base, &data), json);
    // The second time from the remembered schema.
    assert_eq!(written(&mut base, &data), json);
    assert_eq!(written(&mut converter(default()), &data), expected["replaced"].as_str().expect("text"));
    assert_eq!(written(&mut converter(numeric), &data), expected["numeric"].as_str().expect("text"));
    let schema = data.schema.as_deref();
    if let Some(text) = expected["string"].as_str().filter(|text| *text != "?") {
        assert_eq!(java_text(schema, &data.value), text, "{json}");
    }
    if let Some(text) = expected["header"].as_str() {
        assert_eq!(header_text(schema, &data.value), text, "{json}");
    }
}

/// Changes bytes of the fixtures. What can still be read and written must be the same when it is read again.
#[test]
fn damaged_json_is_an_error_or_a_value() {
    let mut state = 1_u32;
    let mut random = |below: usize| {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        (state >> 8) as usize % below
    };
    let mut read_again = 0;
    for line in include_str!("fixtures/values.jsonl").lines() {
        let case: Value = serde_json::from_str(line).expect("JSON");
        for _ in 0..8 {
            let mut json = case["base"].as_str().expect("text").as_bytes().to_vec();
            for _ in 0..=random(2) {
                let (to, from) = (random(json.len()), random(json.len()));
                json[to] = json[from];
            }
            let mut converter = converter(JsonOptions::default());
            let Ok(data) = converter.read(Some(&json.into())) else { continue };
            let Ok(written) = converter.write(data.schema.as_ref(), &data.value) else { continue };
            assert_eq!(converter.read(written.as_ref()).expect("written here"), data);
            read_again += 1;
        }
    }
    assert!(read_again > 500, "{read_again}");
}

#[test]
fn deepest_values_fit_the_stack() {
    let json = Bytes::from(format!("{}1{}", "[".repeat(1000), "]".repeat(1000)));
    let mut converter = converter(JsonOptions { schemas_enable: false, ..JsonOptions::default() });
    let data = converter.read(Some(&json)).expect("valid");
    assert_eq!(converter.write(None, &data.value), Ok(Some(json.clone())));
    assert_eq!((java_text(None, &data.value).len(), header_text(None, &data.value).len()), (2001, 2001));
}
