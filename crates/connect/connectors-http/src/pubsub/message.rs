//! Records as messages, within the limits of Pub/Sub.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_connect_core::{KeyValues, Warnings, choices};
use ottla_connect_data::logical::Logical;
use ottla_connect_data::{Kind, Schema, SchemaAndValue, SinkRecord, Value, java_text};
use prost::Message as _;

use super::api::PubsubMessage;

const ATTRIBUTES_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 256;
/// Of an attribute's value, and of an ordering key.
const TEXT_BYTES_MAX: usize = 1024;
/// A request has at most 10 MB, with the topic's name.
const MESSAGE_BYTES_MAX: usize = 9_999_000;

const AS_IT_IS: &str =
    "set value.converter=org.apache.kafka.connect.converters.ByteArrayConverter to publish values unchanged";

type Attributes = BTreeMap<String, String>;

choices! {
    /// `orderingKeySource`
    OrderingSource {
        /// Messages have no ordering key.
        "none" => None,
        /// The record's key.
        "key" => Key,
        /// The number of the record's partition.
        "partition" => Partition,
    }
}

/// How the settings make a message of a record.
pub(super) struct MessageForm {
    data_field: String,
    has_metadata: bool,
    has_headers: bool,
    ordering: OrderingSource,
    warnings: Warnings,
}

impl MessageForm {
    pub(super) fn read(values: &KeyValues<'_>, warnings: Warnings) -> Self {
        Self {
            data_field: values.text("messageBodyName").to_owned(),
            has_metadata: values.is_true("metadata.publish"),
            has_headers: values.is_true("headers.publish"),
            ordering: values.choice("orderingKeySource"),
            warnings,
        }
    }

    /// None for a tombstone that would leave the message empty.
    pub(super) fn message(&self, sink_record: &SinkRecord) -> Result<Option<PubsubMessage>, String> {
        let record = &sink_record.record;
        let (topic, partition) = (&record.topic, record.partition.unwrap_or(sink_record.original.1));
        let mut attributes = Attributes::new();
        let data = self.data(topic, &record.value, &mut attributes)?;
        let key =
            (!record.key.value.is_null()).then(|| text(record.key.schema.as_deref(), &record.key.value));
        let ordering_key = match self.ordering {
            OrderingSource::None => String::new(),
            OrderingSource::Key => key.clone().unwrap_or_default(),
            OrderingSource::Partition => partition.to_string(),
        };
        attributes.extend(key.map(|key| ("key".to_owned(), key)));
        if self.has_metadata {
            attributes.insert("kafka.topic".to_owned(), topic.to_string());
            attributes.insert("kafka.partition".to_owned(), partition.to_string());
            attributes.insert("kafka.offset".to_owned(), sink_record.offset.to_string());
            attributes.extend(record.timestamp.map(|time| ("kafka.timestamp".to_owned(), time.to_string())));
        }
        if attributes.len() > ATTRIBUTES_MAX {
            return Err(format!(
                "the record has {} attributes, and Pub/Sub accepts at most {ATTRIBUTES_MAX}; {AS_IT_IS}",
                attributes.len()
            ));
        }
        if let Some((name, problem)) =
            attributes.iter().find_map(|(name, text)| Some((name, unfit(name, text)?)))
        {
            return Err(format!(
                "the attribute {name:.40} {problem}; shorten, rename or drop it with a transform"
            ));
        }
        if self.has_headers {
            self.add_headers(sink_record, &mut attributes);
        }
        let message = PubsubMessage { data, attributes, ordering_key, ..PubsubMessage::default() };
        if message.data.is_empty() && message.attributes.is_empty() {
            let cause = "Pub/Sub does not accept a message with neither data nor attributes; set metadata.publish=true to add attributes";
            if !record.value.value.is_null() {
                return Err(cause.to_owned());
            }
            self.warnings.incident(
                format!("empty:{topic}"),
                format!("{topic}: tombstones without a key are skipped: {cause}"),
            );
            return Ok(None);
        }
        match message.encoded_len() {
            bytes if bytes > MESSAGE_BYTES_MAX => {
                Err(format!("the message has {bytes} bytes, and Pub/Sub accepts at most 10 MB"))
            }
            _ => Ok(Some(message)),
        }
    }

    /// The data of a value. Other fields are added to the attributes.
    fn data(
        &self,
        topic: &str,
        value: &SchemaAndValue,
        attributes: &mut Attributes,
    ) -> Result<Bytes, String> {
        let mut data = Bytes::new();
        match (value.schema.as_deref(), &value.value) {
            (None, Value::Map(_) | Value::Array(_)) => {
                let text = format!(
                    "{topic}: values without a schema are published in Java's toString format, such as {{id=1}}; {AS_IT_IS}"
                );
                self.warnings.condition(format!("printed:{topic}"), text);
                data = bytes(None, &value.value)?;
            }
            (_, Value::Struct(row)) => {
                for (field, value) in row.schema().fields().iter().zip(row.values()) {
                    if matches!(field.schema.kind(), Kind::Struct(_) | Kind::Map(..)) {
                        return Err(format!(
                            "the field {} is nested, but an attribute must be a string; {AS_IT_IS}",
                            field.name
                        ));
                    }
                    match field.schema.default_value().filter(|_| value.is_null()).unwrap_or(value) {
                        Value::Null => {}
                        value if field.name == *self.data_field => data = bytes(Some(&field.schema), value)?,
                        value => {
                            _ = attributes.insert(field.name.to_string(), text(Some(&field.schema), value))
                        }
                    }
                }
            }
            (Some(_), Value::Map(entries)) => {
                for (name, value) in entries.iter().filter(|(_, value)| !value.is_null()) {
                    match text(None, name) {
                        name if name == self.data_field => data = bytes(None, value)?,
                        name => _ = attributes.insert(name, text(None, value)),
                    }
                }
            }
            (schema, value) => data = bytes(schema, value)?,
        }
        Ok(data)
    }

    /// As in Java, a header that does not fit does not stop the record.
    fn add_headers(&self, sink_record: &SinkRecord, attributes: &mut Attributes) {
        let topic = &sink_record.record.topic;
        for header in &sink_record.record.headers.0 {
            let (name, value) = (&*header.key, text(header.value.schema.as_deref(), &header.value.value));
            let is_full = attributes.len() >= ATTRIBUTES_MAX && !attributes.contains_key(name);
            match unfit(name, &value).or_else(|| is_full.then_some("exceeds the limit of 100 attributes per message")) {
                None => _ = attributes.insert(name.to_owned(), value),
                Some(problem) => self.warnings.incident(
                    format!("header:{topic}"),
                    format!("{topic}: messages were published without a header, since {name:.40} {problem}; put it into the value, or drop it with DropHeaders"),
                ),
            }
        }
    }
}

/// Why Pub/Sub would refuse an attribute.
fn unfit(name: &str, text: &str) -> Option<&'static str> {
    if name.is_empty() || name.len() > NAME_BYTES_MAX {
        Some("requires a name of 1 to 256 bytes")
    } else if name.get(..4).is_some_and(|start| start.eq_ignore_ascii_case("goog"))
        && !name.starts_with("googclient_")
    {
        Some("begins with goog, a prefix that Pub/Sub reserves")
    } else {
        (text.len() > TEXT_BYTES_MAX).then_some("exceeds the Pub/Sub limit of 1024 bytes")
    }
}

/// A value as an attribute. Bytes that are no UTF-8 become base64.
fn text(schema: Option<&Schema>, value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::Bytes(bytes) if schema.and_then(Logical::of).is_none() => {
            str::from_utf8(bytes).map_or_else(|_| java_text(schema, value), str::to_owned)
        }
        _ => java_text(schema, value),
    }
}

/// A value as data. With a schema, numbers are binary, most significant byte first.
fn bytes(schema: Option<&Schema>, value: &Value) -> Result<Bytes, String> {
    let is_text = schema.is_none_or(|schema| Logical::of(schema).is_some());
    Ok(match value {
        Value::Null => Bytes::new(),
        Value::String(text) => text.as_bytes().clone(),
        Value::Bytes(bytes) if schema.and_then(Logical::of).is_none() => bytes.clone(),
        _ if is_text => java_text(schema, value).into(),
        Value::Boolean(is_true) => vec![u8::from(*is_true)].into(),
        Value::Int8(number) => Bytes::copy_from_slice(&number.to_be_bytes()),
        Value::Int16(number) => Bytes::copy_from_slice(&number.to_be_bytes()),
        Value::Int32(number) => Bytes::copy_from_slice(&number.to_be_bytes()),
        Value::Int64(number) => Bytes::copy_from_slice(&number.to_be_bytes()),
        Value::Float32(number) => Bytes::copy_from_slice(&number.to_be_bytes()),
        Value::Float64(number) => Bytes::copy_from_slice(&number.to_be_bytes()),
        Value::Array(values) => {
            let element = match schema.map(Schema::kind) {
                Some(Kind::Array(element)) => Some(&**element),
                _ => None,
            };
            values.iter().map(|value| bytes(element, value)).collect::<Result<Vec<_>, _>>()?.concat().into()
        }
        Value::Bytes(_) | Value::Map(_) | Value::Struct(_) => {
            return Err(format!("a list of structs or maps cannot be converted to message data; {AS_IT_IS}"));
        }
    })
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::{Field, Record, Struct, TimestampType};

    use super::super::{keys, test_settings};
    use super::*;

    /// The data, attributes and ordering key, or the error; and the warnings.
    fn shown(settings: &[(&str, &str)], record: Record) -> (String, Vec<String>) {
        let (warnings, settings) = (Warnings::default(), test_settings(settings));
        let form = MessageForm::read(&KeyValues::new(keys::SINK.keys, &settings).unwrap(), warnings.clone());
        let record = Record { topic: "k".into(), ..record };
        let record = SinkRecord {
            record,
            offset: 9,
            timestamp_type: TimestampType::CreateTime,
            original: ("k".into(), 2),
        };
        let text = match form.message(&record) {
            Ok(Some(message)) => {
                format!("{:?} {:?} {}", message.data, message.attributes, message.ordering_key)
            }
            Ok(None) => "nothing".to_owned(),
            Err(cause) => cause,
        };
        (text, warnings.texts())
    }

    fn of_value(value: SchemaAndValue) -> Record {
        Record { value, ..Record::default() }
    }

    fn row(fields: Vec<(&str, Schema, Value)>) -> Record {
        let (fields, values): (Vec<_>, _) =
            fields.into_iter().map(|(name, schema, value)| (Field::new(name, schema), value)).unzip();
        let schema = Schema::of_fields(fields).shared();
        of_value(SchemaAndValue::new(schema.clone(), Struct::new(schema, values)))
    }

    #[test]
    fn fields_become_data_and_attributes() {
        let record = row(vec![
            ("cps_message_body", Kind::Int16.into(), 258_i16.into()),
            ("n", Kind::Float64.into(), 1.0.into()),
            ("none", Schema::new(Kind::String).optional(), Value::Null),
        ]);
        assert_eq!(shown(&[], record).0, r#"b"\x01\x02" {"n": "1.0"} "#);
    }

    #[test]
    fn key_and_place_become_attributes() {
        let key = SchemaAndValue::new(Schema::new(Kind::Bytes), b"id".to_vec());
        let record = Record { key, timestamp: Some(5), ..Record::default() };
        assert_eq!(shown(&[("orderingKeySource", "key")], record.clone()).0, r#"b"" {"key": "id"} id"#);
        assert_eq!(
            shown(&[("orderingKeySource", "partition"), ("metadata.publish", "true")], record).0,
            r#"b"" {"kafka.offset": "9", "kafka.partition": "2", "kafka.timestamp": "5", "kafka.topic": "k", "key": "id"} 2"#
        );
    }

    #[test]
    fn long_header_is_left_out_with_a_warning() {
        let mut record = of_value(SchemaAndValue::schemaless("a"));
        record.headers.add("long", SchemaAndValue::schemaless("x".repeat(1025)));
        record.headers.add("short", SchemaAndValue::schemaless(1));
        let (message, warnings) = shown(&[("headers.publish", "true")], record);
        assert_eq!(message, r#"b"a" {"short": "1"} "#);
        assert!(warnings[0].contains("since long exceeds the Pub/Sub limit of 1024 bytes"), "{warnings:?}");
    }

    #[test]
    fn object_without_a_schema_is_printed_with_a_warning() {
        let (message, warnings) =
            shown(&[], of_value(SchemaAndValue::schemaless(vec![(Value::from("id"), Value::from(1))])));
        assert_eq!(message, r#"b"{id=1}" {} "#);
        assert!(warnings[0].contains("ByteArrayConverter"));
    }

    #[test]
    fn records_beyond_the_limits_are_refused() {
        let text = |name, value: String| row(vec![(name, Kind::String.into(), value.into())]);
        for (record, cause) in [
            (text("a", "x".repeat(1025)), "the attribute a exceeds"),
            (text("Google", String::new()), "the attribute Google begins with goog"),
            (text("cps_message_body", "x".repeat(10_000_000)), "the message has 10000005 bytes"),
            (
                row(vec![("after", Schema::of_fields([]).optional(), Value::Null)]),
                "the field after is nested",
            ),
            (of_value(SchemaAndValue::schemaless("")), "Pub/Sub does not accept a message with neither"),
            (Record::default(), "nothing"),
        ] {
            let found = shown(&[], record).0;
            assert!(found.starts_with(cause), "{found:.100}");
        }
    }
}
