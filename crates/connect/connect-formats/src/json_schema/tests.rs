use ottla_connect_data::Field;

use super::super::confluent;
use super::*;

#[test]
fn as_confluents_converter() {
    confluent::check::<JsonSchemaFormat>(include_str!("confluent.txt"), 60);
}

fn format(settings: &[(&str, &'static str)]) -> JsonSchemaFormat {
    let setting = |key: &str| settings.iter().find(|(known, _)| *known == key).map(|(_, value)| *value);
    JsonSchemaFormat::new(&setting).unwrap()
}

fn read(format: &JsonSchemaFormat, schema: &str, json: &'static str) -> Result<SchemaAndValue, DataError> {
    let schema = ParsedSchema::parse(SchemaType::Json, schema, &[]).unwrap();
    format.read(&format.reader(Arc::new(schema), &[], None, TopicWarnings::default())?, &Bytes::from(json))
}

#[test]
fn missing_properties_are_null() {
    let schema =
        r#"{"type":"object","properties":{"a":{"type":"integer"},"b":{"type":"string","default":"x"}}}"#;
    let read = read(&format(&[]), schema, "{}").unwrap();
    assert_eq!(read.value.as_struct().unwrap().values(), [Value::Null, "x".into()]);
}

#[test]
fn properties_with_the_same_index_are_all_kept() {
    let schema = r#"{"type":"object","properties":{
        "a":{"type":"integer","connect.index":0},"b":{"type":"integer","connect.index":0}}}"#;
    let read = read(&format(&[]), schema, r#"{"a":1,"b":2}"#).unwrap();
    assert_eq!(read.value.as_struct().unwrap().values(), [1_i64.into(), 2_i64.into()]);
}

#[test]
fn schemas_without_a_type_in_connect_are_errors() {
    let object = |part: &str| format!(r##"{{"type":"object","properties":{{"a":{part}}}}}"##);
    for (part, problem) in [
        ("{}", "a: a part of the JSON Schema allows values of any type, which needs Java"),
        (r##"{"$ref":"#"}"##, "a: a part of the JSON Schema is recursive, which needs Java"),
        (r#"{"type":"array"}"#, "a: Array schema did not specify the items type"),
        (r#"{"type":"integer","default":"x"}"#, "a: the default \"x\" does not match its type"),
    ] {
        let error = read(&format(&[]), &object(part), "{}").unwrap_err().to_string();
        assert!(error.starts_with(problem), "{error}");
    }
}

#[test]
fn latest_schema_must_accept_the_record() {
    let latest = r#"{"type":"object","properties":{"id":{"type":"string"}}}"#;
    let latest = Arc::new(ParsedSchema::parse(SchemaType::Json, latest, &[]).unwrap());
    let schema = Schema::of_fields([Field::new("id", Schema::new(Kind::Int32))]);
    let lenient = format(&[("latest.compatibility.strict", "false")]);
    let own = lenient.schema(Some(&schema)).unwrap();
    assert_eq!(lenient.writer(Arc::clone(&latest), &own, None, TopicWarnings::default()), Ok(()));
    let error = format(&[]).writer(latest, &own, None, TopicWarnings::default()).unwrap_err().to_string();
    assert!(error.ends_with("latest.compatibility.strict=false to write it anyway"), "{error}");
}

#[test]
fn null_is_a_value_if_the_schema_allows_it() {
    let format = format(&[]);
    let text = Schema::new(Kind::String);
    assert_eq!(format.is_tombstone(None), Ok(true));
    assert_eq!(format.is_tombstone(Some(&text)), Ok(true));
    assert_eq!(format.is_tombstone(Some(&text.optional())), Ok(false));
}

#[test]
fn null_in_a_property_with_a_default() {
    let schema =
        r#"{"type":"object","properties":{"a":{"oneOf":[{"type":"null"},{"type":"string","default":"x"}]}}}"#;
    let value = |keeps| {
        let read =
            read(&format(&[("ignore.default.for.nullables", keeps)]), schema, r#"{"a":null}"#).unwrap();
        read.value.as_struct().unwrap().values()[0].clone()
    };
    assert_eq!([value("true"), value("false")], [Value::Null, "x".into()]);
}

#[test]
fn number_that_would_lose_digits() {
    let (schema, long) = (r#"{"type":"number"}"#, "1.000000000000000001");
    assert!(read(&format(&[]), schema, long).unwrap_err().to_string().contains("ottla.long.numbers=round"));
    assert_eq!(read(&format(&[("ottla.long.numbers", "round")]), schema, long).unwrap().value, 1.0.into());
}

#[test]
fn object_without_properties_is_named() {
    let schema = r#"{"type":"object","properties":{"details":{"type":"object"}}}"#;
    let schema = Arc::new(ParsedSchema::parse(SchemaType::Json, schema, &[]).unwrap());
    let (warnings, given) = TopicWarnings::watched();
    format(&[]).reader(schema, &[], None, warnings).unwrap();
    assert!(given.texts()[0].starts_with("t: the content of details is omitted"));
}
