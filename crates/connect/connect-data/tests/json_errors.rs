//! What `JsonConverter` refuses, and what it reads in more than one form.

use ottla_connect_data::json::{JsonConverter, JsonOptions};
use ottla_connect_data::logical::{date, decimal, time};
use ottla_connect_data::{Bytes, Kind, Schema, SchemaAndValue, Value};

fn read(json: String) -> Result<SchemaAndValue, String> {
    let mut converter = JsonConverter::new(JsonOptions::default()).expect("no schema");
    converter.read(Some(&Bytes::from(json))).map_err(|error| error.to_string())
}

fn read_as(schema: &str, payload: &str) -> Result<Value, String> {
    read(format!("{{\"schema\":{schema},\"payload\":{payload}}}")).map(|data| data.value)
}

#[test]
fn payloads_that_do_not_suit_their_schema() {
    for (schema, payload, message) in [
        (r#"{"type":"int32"}"#, "null", "Invalid null value for required INT32 field"),
        (r#"{"type":"int32"}"#, "\"1\"", "Invalid value for INT32 field: found STRING"),
        (r#"{"type":"int8"}"#, "128", "Invalid value for INT8 field: found the number 128"),
        (r#"{"type":"int64"}"#, "1.5", "Invalid value for INT64 field: found the number 1.5"),
        (r#"{"type":"string"}"#, "1", "Invalid value for STRING field: found the number 1"),
        (
            r#"{"type":"struct","fields":[]}"#,
            "[]",
            "Structs should be encoded as JSON objects, but found ARRAY",
        ),
        (
            r#"{"type":"map","keys":{"type":"string"},"values":{"type":"int8"}}"#,
            "[]",
            "Maps with string fields should be encoded as JSON objects, but found ARRAY",
        ),
        (
            r#"{"type":"map","keys":{"type":"int8"},"values":{"type":"int8"}}"#,
            "[[1]]",
            "Found invalid map entry, expected length 2 but found :1",
        ),
        (
            r#"{"type":"int32","name":"org.apache.kafka.connect.data.Date"}"#,
            "\"2020-01-01\"",
            "Invalid type for Date, underlying representation should be integer but was STRING",
        ),
    ] {
        assert_eq!(read_as(schema, payload), Err(message.to_owned()));
    }
}

#[test]
fn schemas_that_are_none() {
    for (schema, message) in [
        ("{}", "Schema must contain 'type' field"),
        (r#"{"type":"text"}"#, "Unknown schema type: text"),
        (r#"{"type":"array"}"#, "Array schema did not specify the element type"),
        (r#"{"type":"map"}"#, "Map schema did not specify the key type"),
        (r#"{"type":"struct"}"#, "Struct schema's \"fields\" argument is not an array."),
        (
            r#"{"type":"struct","fields":[{"type":"int8"}]}"#,
            "Struct schema's field name not specified properly",
        ),
        (
            r#"{"type":"struct","fields":[{"type":"int8","field":"a"},{"type":"int8","field":"a"}]}"#,
            "Cannot create field because of field name duplication a",
        ),
        (r#"{"type":"int8","parameters":{"a":1}}"#, "Schema parameters must have string values."),
    ] {
        assert_eq!(read_as(schema, "1"), Err(message.to_owned()));
    }
    let plain = read("{\"a\":1}".to_owned()).expect_err("no envelope");
    assert!(plain.ends_with("set schemas.enable=false in your converter configuration."), "{plain}");
}

#[test]
fn decimals_are_read_as_bytes_and_as_numbers() {
    let schema =
        r#"{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}}"#;
    let expected = Ok(Value::from(vec![4, 0xe2]));
    for payload in ["\"BOI=\"", "12.5", "12.50", "1250e-2"] {
        assert_eq!(read_as(schema, payload), expected, "{payload}");
    }
    assert_eq!(
        read_as(schema, "12.505").expect_err("too exact"),
        "Decimal value has mismatching scale for given Decimal schema. Schema has scale 2, value has scale 3."
    );
}

#[test]
fn values_that_do_not_suit_their_schema() {
    let write = |schema: Schema, value: Value| {
        let mut converter = JsonConverter::new(JsonOptions::default()).expect("no schema");
        converter.write(Some(&schema.shared()), &value).expect_err("refused").to_string()
    };
    assert_eq!(write(Schema::new(Kind::Int32), "a".into()), "Invalid type for INT32: class java.lang.String");
    assert_eq!(
        write(Schema::new(Kind::String), Value::Null),
        "Conversion error: null value for field that is required and has no default value"
    );
    assert_eq!(
        write(Schema::new(Kind::Bytes), 1.into()),
        "Invalid type for bytes type: class java.lang.Integer"
    );
    assert_eq!(
        write(decimal(2), 1.5.into()),
        "Invalid type for Decimal, expected BigDecimal but was class java.lang.Double"
    );
    assert_eq!(
        write(date(), "x".into()),
        "Invalid type for Date, expected Date but was class java.lang.String"
    );
    assert_eq!(
        write(time(), (-1).into()),
        "Kafka Connect Time type should not have any date fields set to non-zero values."
    );
}

#[test]
fn schema_of_the_settings_needs_no_envelope() {
    let schema_content = Some(r#"{"type":"int64","optional":true}"#.to_owned());
    let mut converter =
        JsonConverter::new(JsonOptions { schema_content, ..JsonOptions::default() }).expect("a schema");
    let read = converter.read(Some(&Bytes::from_static(b"7"))).expect("valid");
    assert_eq!(read, SchemaAndValue::new(Schema::new(Kind::Int64).optional(), 7_i64));
    let wrong = JsonOptions { schema_content: Some("{".to_owned()), ..JsonOptions::default() };
    assert!(JsonConverter::new(wrong).is_err());
}
