//! The body with which records are produced.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use serde_json::value::RawValue;

use super::error::RestError;
use super::format::Format;

/// Base64 with or without the `=` at its end.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Records to produce. Their texts borrow from the body, so that numbers and spaces stay as they are.
#[derive(Debug)]
pub struct Produced<'a> {
    /// The schema of all keys.
    pub key_schema: Option<SchemaChoice>,
    /// The schema of all values.
    pub value_schema: Option<SchemaChoice>,
    /// The records; at least one.
    pub records: Vec<RecordText<'a>>,
}

/// A record in JSON. Null is the same as nothing.
#[derive(Debug)]
pub struct RecordText<'a> {
    /// The key.
    pub key: Option<&'a str>,
    /// The value.
    pub value: Option<&'a str>,
    /// The partition, if the record names one.
    pub partition: Option<i32>,
}

/// A schema by its id or as text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SchemaChoice {
    /// The id in the registry.
    Id(i32),
    /// The schema itself, which is registered if it is new.
    Text(String),
}

type Fields<'a> = BTreeMap<String, &'a RawValue>;

/// Reads the body.
///
/// # Errors
///
/// It is no JSON, or not of the expected form.
pub fn read_produced(body: &[u8]) -> Result<Produced<'_>, RestError> {
    let malformed = |error: serde_json::Error| RestError::new(400, format!("Malformed request: {error}"));
    let fields: Fields<'_> = serde_json::from_slice(body).map_err(malformed)?;
    const FIELDS: [&str; 5] = ["records", "key_schema", "key_schema_id", "value_schema", "value_schema_id"];
    check_names(&fields, &FIELDS, "the request")?;
    let records = fields.get("records").ok_or_else(|| RestError::new(422, "The request has no records"))?;
    let records: Vec<Fields<'_>> = serde_json::from_str(records.get()).map_err(|error| {
        RestError::new(400, format!("Malformed request: records must be a list of objects: {error}"))
    })?;
    if records.is_empty() {
        return Err(RestError::new(422, "The list of records is empty"));
    }
    Ok(Produced {
        key_schema: schema_choice(&fields, "key_schema")?,
        value_schema: schema_choice(&fields, "value_schema")?,
        records: records.iter().enumerate().map(read_record).collect::<Result<_, _>>()?,
    })
}

fn check_names(fields: &Fields<'_>, known: &[&str], place: &str) -> Result<(), RestError> {
    match fields.keys().find(|name| !known.contains(&name.as_str())) {
        Some(name) => {
            let known = known.join(", ");
            Err(RestError::new(
                422,
                format!("Unrecognized field {name:?} in {place}; allowed fields: {known}"),
            ))
        }
        None => Ok(()),
    }
}

fn present<'a>(fields: &Fields<'a>, name: &str) -> Option<&'a str> {
    fields.get(name).map(|text| text.get()).filter(|text| *text != "null")
}

fn schema_choice(fields: &Fields<'_>, name: &str) -> Result<Option<SchemaChoice>, RestError> {
    let id_name = format!("{name}_id");
    if let Some(id) = present(fields, &id_name) {
        let number = id.trim_matches('"').parse();
        let wrong = |_| RestError::new(422, format!("{id_name} must be a number, not {id}"));
        return number.map(|id| Some(SchemaChoice::Id(id))).map_err(wrong);
    }
    // A schema is JSON in a string, but many write it without the quotes.
    let text = |text: &str| serde_json::from_str::<String>(text).unwrap_or_else(|_| text.to_owned());
    Ok(present(fields, name).map(|schema| SchemaChoice::Text(text(schema))))
}

fn read_record<'a>((index, fields): (usize, &Fields<'a>)) -> Result<RecordText<'a>, RestError> {
    let place = format!("record {index}");
    check_names(fields, &["key", "value", "partition"], &place)?;
    if !fields.contains_key("key") && !fields.contains_key("value") {
        return Err(RestError::new(422, format!("Neither key nor value is in {place}")));
    }
    let partition = present(fields, "partition").map(|partition| {
        let number = partition.parse().ok().filter(|partition: &i32| *partition >= 0);
        number.ok_or_else(|| RestError::new(422, format!("{partition} is not a partition, in {place}")))
    });
    Ok(RecordText {
        key: present(fields, "key"),
        value: present(fields, "value"),
        partition: partition.transpose()?,
    })
}

/// The bytes of a key or value in a format without schemas.
///
/// # Errors
///
/// It is not base64.
pub fn encode(format: Format, text: &str) -> Result<Vec<u8>, RestError> {
    if format != Format::Binary {
        return Ok(text.as_bytes().to_vec());
    }
    let decoded = serde_json::from_str::<String>(text).ok().and_then(|text| BASE64.decode(text).ok());
    decoded.ok_or_else(|| {
        let start: String = text.chars().take(40).collect();
        let remedy = "for JSON, use Content-Type: application/vnd.kafka.json.v2+json";
        RestError::new(400, format!("{start} is not a base64 string; {remedy}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_values_stays_as_it_is() {
        let body = br#"{"value_schema_id": "7", "key_schema": "\"string\"", "records": [
            {"key": null, "value": {"price": 1.10,  "id": 12345678901234567890}}, {"key": "a", "partition": 3}]}"#;
        let produced = read_produced(body).unwrap();
        assert_eq!(produced.value_schema, Some(SchemaChoice::Id(7)));
        assert_eq!(produced.key_schema, Some(SchemaChoice::Text("\"string\"".to_owned())));
        let records: Vec<_> =
            produced.records.iter().map(|record| (record.key, record.value, record.partition)).collect();
        assert_eq!(
            records,
            [
                (None, Some("{\"price\": 1.10,  \"id\": 12345678901234567890}"), None),
                (Some("\"a\""), None, Some(3))
            ]
        );
    }

    #[test]
    fn schema_may_be_an_object() {
        let body = br#"{"value_schema": {"type": "int"}, "records": [{"value": 1}]}"#;
        let schema = read_produced(body).unwrap().value_schema;
        assert_eq!(schema, Some(SchemaChoice::Text("{\"type\": \"int\"}".to_owned())));
    }

    #[test]
    fn malformed_bodies() {
        for (body, status) in [
            ("", 400),
            ("[]", 400),
            (r#"{"records": "text"}"#, 400),
            (r#"{"records": ["text"]}"#, 400),
            (r#"{"records": []}"#, 422),
            (r#"{"foo": "bar"}"#, 422),
            (r#"{"records": [{}]}"#, 422),
            // It would be a tombstone.
            (r#"{"records": [{"key": 1, "valur": 2}]}"#, 422),
            (r#"{"records": [{"value": 1, "partition": -1}]}"#, 422),
            (r#"{"records": [{"value": 1}], "value_schema_id": "x"}"#, 422),
        ] {
            let result = read_produced(body.as_bytes()).map(drop).map_err(|error| error.status());
            assert_eq!(result, Err(status), "{body}");
        }
    }

    #[test]
    fn binary_is_base64() {
        let binary = |text| encode(Format::Binary, text).map_err(|error| error.code());
        assert_eq!(binary("\"Zm9v\""), Ok(b"foo".to_vec()));
        assert_eq!(binary("\"Zg==\""), binary("\"Zg\""));
        assert_eq!([binary("\"not base64\""), binary("{\"a\":1}")], [Err(400), Err(400)]);
        assert_eq!(encode(Format::Json, "\"Zm9v\""), Ok(b"\"Zm9v\"".to_vec()));
    }
}
