//! `AutoConverter`: reads each key or value in the format that its bytes show. It writes nothing.

use std::collections::HashMap;

use ottla_client::schema_registry::{Part, RegistryError, SchemaId, SchemaRegistry, unframe};
use ottla_connect_data::json::{
    DecimalFormat, JsonConverter, JsonOptions, LongNumbers, read_exactly_in_order,
};
use ottla_connect_data::{
    Bytes, Converter, DataError, Kind, PlainConverter, Schema, SchemaAndValue, Value, converter,
};
use ottla_schema::SchemaType;

use crate::options::is_true;
use crate::registry::RegistryConverter;
use crate::{AvroFormat, ConverterError, ConverterWarnings, JsonSchemaFormat, ProtobufFormat};

/// The class of the converter that finds the format by itself.
pub const AUTO_CONVERTER: &str = "io.ottla.connect.AutoConverter";

/// Defaults that keep null.
const DEFAULTS: [(&str, &str); 2] =
    [("replace.null.with.default", "false"), ("ignore.default.for.nullables", "true")];

/// The setting `form`: what the sink gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// What the bytes mean. A key of SQL is one value.
    Value,
    /// Text stays as it is, also if it is JSON. Values in a registry's format become JSON text.
    Text,
    /// The same for values, whose bytes also stay as they are if they are no text.
    Bytes,
    /// A key of SQL has a field for each column.
    Fields,
    /// A key is a text that names the row of a table, or else the record.
    Id,
}

pub(crate) struct AutoConverter {
    part: Part,
    pub(crate) form: Form,
    /// `text.field`: the field for values that are no JSON objects.
    text_field: Option<Value>,
    json: Box<dyn Converter>,
    /// With `schemas.enable`, for JSON that brings its schema.
    envelopes: Option<Box<dyn Converter>>,
    avro: RegistryConverter<AvroFormat>,
    protobuf: RegistryConverter<ProtobufFormat>,
    json_schema: RegistryConverter<JsonSchemaFormat>,
    /// Whether the registry has a subject for the keys of each topic.
    key_subjects: HashMap<String, bool>,
    /// Whether the first key of each topic was taken for a binary number; none after the warning that another one differs.
    number_keys: HashMap<String, Option<bool>>,
    warnings: ConverterWarnings,
}

impl AutoConverter {
    pub(crate) fn new<'a>(part: Part, given: impl Fn(&str) -> Option<&'a str>) -> Result<Self, String> {
        let setting =
            |key: &str| given(key).or_else(|| Some(DEFAULTS.iter().find(|(own, _)| *own == key)?.1));
        let json = |has_schemas: &'static str| {
            let made = converter("JsonConverter", |key| match key {
                "schemas.enable" => Some(has_schemas),
                _ => setting(key),
            });
            made.ok_or("JsonConverter is not built in")?.map_err(|error| error.to_string())
        };
        let of_registry = |key: &str| setting(key).filter(|_| key != LongNumbers::KEY);
        let form = match (setting("form").map_or("value", str::trim), part) {
            ("value", _) => Form::Value,
            ("text", _) => Form::Text,
            ("bytes", Part::Value) => Form::Bytes,
            ("fields", Part::Key) => Form::Fields,
            ("id", Part::Key) => Form::Id,
            (other, _) => {
                return Err(format!(
                    "form={other} is invalid; expected value or text, bytes (for values only), or fields or id (for keys only)"
                ));
            }
        };
        Ok(Self {
            part,
            form,
            text_field: setting("text.field").map(str::trim).filter(|name| !name.is_empty()).map(Value::from),
            json: json("false")?,
            envelopes: is_true(&setting, "schemas.enable", false)?.then(|| json("true")).transpose()?,
            avro: RegistryConverter::new(part, of_registry)?,
            protobuf: RegistryConverter::new(part, of_registry)?,
            json_schema: RegistryConverter::new(part, of_registry)?,
            key_subjects: HashMap::new(),
            number_keys: HashMap::new(),
            warnings: ConverterWarnings::default(),
        })
    }

    pub(crate) fn use_registry(&mut self, registry: SchemaRegistry) {
        self.avro.use_registry(registry.clone());
        self.protobuf.use_registry(registry.clone());
        self.json_schema.use_registry(registry);
    }

    pub(crate) fn warn_in(&mut self, warnings: ConverterWarnings) {
        self.avro.warn_in(warnings.clone());
        self.protobuf.warn_in(warnings.clone());
        self.json_schema.warn_in(warnings.clone());
        self.warnings = warnings;
    }

    pub(crate) async fn read<'a>(
        &mut self,
        topic: &str,
        header: impl Fn(&str) -> Option<&'a [u8]>,
        bytes: Option<&Bytes>,
    ) -> Result<SchemaAndValue, ConverterError> {
        let Some(bytes) = bytes else { return Ok(SchemaAndValue::null()) };
        let id_header = header(self.avro.id_header());
        let is_unparsed = self.part == Part::Value && self.form != Form::Value;
        // A key of eight bytes may be a number.
        let is_certain =
            self.part == Part::Value || bytes.len() != 8 || self.key_subjects.get(topic) == Some(&true);
        if !is_unparsed
            && is_certain
            && id_header.is_none()
            && let Some(read) = self.avro.read_known(topic, bytes)
        {
            return Ok(read);
        }

        let id = unframe(bytes, id_header).ok().map(|framed| framed.schema);
        // No schema has the id 0, with which small numbers of 64 bits begin.
        if let Some(id) = id.filter(|id| *id != SchemaId::Id(0)) {
            match Box::pin(self.registered(topic, id, header, bytes)).await {
                // Binary data can begin like that of a registry.
                Err(ConverterError::Data(_)) if self.part == Part::Key || is_unparsed => {}
                Ok(read) if is_unparsed => {
                    return Ok(text(as_text(&read)?));
                }
                Ok(read) if self.part == Part::Key => {
                    self.note_key(topic, false);
                    return Ok(read);
                }
                read => return read,
            }
        }
        Ok(match self.part {
            Part::Key => self.key(topic, bytes)?,
            Part::Value if self.form == Form::Bytes => PlainConverter::ByteArray.read(Some(bytes))?,
            Part::Value => self.value(topic, bytes)?,
        })
    }

    async fn registered<'a>(
        &mut self,
        topic: &str,
        id: SchemaId,
        header: impl Fn(&str) -> Option<&'a [u8]>,
        bytes: &Bytes,
    ) -> Result<SchemaAndValue, ConverterError> {
        let may_be_number = self.part == Part::Key && bytes.len() == 8 && matches!(id, SchemaId::Id(_));
        if may_be_number && !self.has_key_subject(topic).await? {
            return Err(DataError::new("the key is a number").into());
        }
        let language = self.avro.schemas().get(id).await?.schema_type();
        match language {
            SchemaType::Avro => self.avro.read(topic, header, Some(bytes)).await,
            SchemaType::Protobuf => self.protobuf.read(topic, header, Some(bytes)).await,
            SchemaType::Json => self.json_schema.read(topic, header, Some(bytes)).await,
        }
    }

    async fn has_key_subject(&mut self, topic: &str) -> Result<bool, ConverterError> {
        if let Some(known) = self.key_subjects.get(topic) {
            return Ok(*known);
        }
        let exists = match self.avro.schemas().registry().version(&format!("{topic}-key"), "latest").await {
            Ok(_) => true,
            Err(RegistryError::Refused { code: 40_400..40_500, .. }) => false,
            Err(error) => return Err(error.into()),
        };
        self.key_subjects.insert(topic.to_owned(), exists);
        Ok(exists)
    }

    /// A large integer can look like four letters, and a short key of another format like an integer. Earlier keys must not decide
    /// this, or a key would name another row after a restart.
    fn note_key(&mut self, topic: &str, is_number: bool) {
        let Some(first) = self.number_keys.get_mut(topic) else {
            self.number_keys.insert(topic.to_owned(), Some(is_number));
            return;
        };
        if first.take_if(|first| *first != is_number).is_some() {
            self.warnings.of_topic(topic).add("mixed-keys", |prefix| {
                format!(
                    "only some keys look like binary integers, so the sink may misread keys; set {prefix} to the converter for their \
                     format, such as IntegerConverter, LongConverter, ByteArrayConverter or io.confluent.connect.avro.AvroConverter"
                )
            });
        }
    }

    fn key(&mut self, topic: &str, bytes: &Bytes) -> Result<SchemaAndValue, DataError> {
        let is_binary = |letter: char| letter.is_ascii_control() && !letter.is_ascii_whitespace();
        let Some(key) = str::from_utf8(bytes).ok().filter(|key| !key.contains(is_binary)) else {
            let mut plain = match bytes.len() {
                // The number 7 would replace the row of the text 7.
                _ if self.form == Form::Text => return crate::read_text(&self.warnings, topic, Some(bytes)),
                4 => PlainConverter::Integer,
                8 => PlainConverter::Long,
                _ => PlainConverter::ByteArray,
            };
            self.note_key(topic, matches!(bytes.len(), 4 | 8));
            return plain.read(Some(bytes));
        };
        self.note_key(topic, false);
        // As JSON, 007 and 7 would be one key, and so would 1.10 and 1.1.
        let is_json = key.starts_with(['{', '[', '"'])
            || key.parse::<i64>().is_ok_and(|number| number.to_string() == key);
        let json = (is_json && self.form != Form::Text).then(|| self.json(bytes).ok()).flatten();
        Ok(json.unwrap_or_else(|| text(key)))
    }

    fn value(&mut self, topic: &str, bytes: &Bytes) -> Result<SchemaAndValue, DataError> {
        if self.form == Form::Text {
            return crate::read_text(&self.warnings, topic, Some(bytes));
        }
        let Some(line) = str::from_utf8(bytes).ok().filter(|line| !line.starts_with('\0')) else {
            return Err(DataError::new(
                "the data is not text and does not reference a schema in the registry: set value.converter to match the topic's format, or \
                 to ByteArrayConverter",
            ));
        };
        let start = line.trim_start_matches('\u{feff}').trim_start();
        let is_object = start.strip_prefix('[').map_or(start, str::trim_start).starts_with('{');
        let is_padded =
            matches!(line.trim_start().trim_start_matches('-').as_bytes(), [b'0', b'0'..=b'9', ..]);
        let in_field = |field: &Value| SchemaAndValue::schemaless(vec![(field.clone(), Value::from(line))]);
        match (self.json(bytes), &self.text_field) {
            (_, Some(field)) if start.starts_with('[') => Ok(in_field(field)),
            // A broken object, or list of objects, is a bad record, and no line of text.
            (read, _) if is_object || line.is_empty() || line == "null" => read,
            (_, Some(field)) => Ok(in_field(field)),
            // Connect's JSON would make 1067 of the postcode 01067.
            (_, None) if is_padded => Ok(text(line)),
            (read, None) => Ok(read.unwrap_or_else(|_| text(line))),
        }
    }

    fn json(&mut self, bytes: &Bytes) -> Result<SchemaAndValue, DataError> {
        // Columns follow the order of a value's fields. Keys keep Java's order, since their text names rows that exist.
        let keeps_order = self.part == Part::Value && bytes.trim_ascii_start().starts_with(b"{");
        let mut plain = || match keeps_order.then(|| read_exactly_in_order(bytes)) {
            Some(Ok(value)) => Ok(SchemaAndValue::schemaless(value)),
            // The converter has the setting for long numbers, and names it in its error.
            _ => self.json.read(Some(bytes)),
        };
        let Some(envelopes) = &mut self.envelopes else { return plain() };
        // Converters begin so. This spares parsing their schema with each record.
        if bytes.starts_with(br#"{"schema":"#)
            && let Ok(read) = envelopes.read(Some(bytes))
        {
            return Ok(read);
        }
        let read = plain()?;
        let is_part = |(name, value): &(Value, Value)| {
            matches!(
                (name.as_str(), value),
                (Some("payload"), _) | (Some("schema"), Value::Map(_) | Value::Null)
            )
        };
        match &read.value {
            Value::Map(parts) if parts.len() == 2 && parts.iter().all(is_part) => envelopes.read(Some(bytes)),
            _ => Ok(read),
        }
    }
}

fn text(text: impl Into<Value>) -> SchemaAndValue {
    SchemaAndValue::new(Schema::new(Kind::String).optional(), text)
}

/// Text as it is, and all else as JSON.
///
/// # Errors
///
/// The value does not suit its schema.
pub fn as_text(data: &SchemaAndValue) -> Result<String, DataError> {
    if let Some(text) = data.value.as_str() {
        return Ok(text.to_owned());
    }
    let options = JsonOptions {
        schemas_enable: false,
        replace_null_with_default: false,
        decimal_format: DecimalFormat::Numeric,
        ..JsonOptions::default()
    };
    let json = JsonConverter::new(options)?.write(data.schema.as_ref(), &data.value)?;
    Ok(String::from_utf8_lossy(json.as_deref().unwrap_or(b"null")).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(part: Part, setting: (&str, &str), bytes: &[u8]) -> Option<Value> {
        let mut converter = AutoConverter::new(part, |key| (key == setting.0).then_some(setting.1)).unwrap();
        Some(converter.read("t", |_| None, Some(&Bytes::copy_from_slice(bytes))).await.ok()?.value)
    }

    fn object(name: &str, value: impl Into<Value>) -> Value {
        Value::Map(vec![(name.into(), value.into())])
    }

    #[tokio::test]
    async fn different_keys_stay_different() {
        for (bytes, key) in [
            (&b"SKU-1"[..], "SKU-1".into()),
            (b"7", 7_i64.into()),
            (b"007", "007".into()),
            (b"1.10", "1.10".into()),
            (b"null", "null".into()),
            (b"{a}", "{a}".into()),
            (br#"{"id":1}"#, object("id", 1_i64)),
            (&7_i32.to_be_bytes(), 7_i32.into()),
            (&7_i64.to_be_bytes(), 7_i64.into()),
            (b"\xff", vec![0xff_u8].into()),
        ] {
            assert_eq!(read(Part::Key, ("", ""), bytes).await, Some(key));
        }
    }

    #[tokio::test]
    async fn fields_of_a_value_keep_their_order() {
        for (part, expected) in [(Part::Value, r#"{"b":3,"a":2}"#), (Part::Key, r#"{"a":2,"b":3}"#)] {
            let value = read(part, ("", ""), br#"{"b":1,"a":2,"b":3}"#).await.unwrap();
            assert_eq!(as_text(&SchemaAndValue::schemaless(value)).unwrap(), expected);
        }
    }

    #[tokio::test]
    async fn doubtful_keys_are_a_warning() {
        for (form, keys, warning) in [
            ("value", [&b"Bonn"[..], b"K\xf6ln"], Some("IntegerConverter")),
            ("value", [&7_i32.to_be_bytes(), &825_373_492_i32.to_be_bytes()], Some("IntegerConverter")),
            ("value", [&7_i32.to_be_bytes(), &200_i32.to_be_bytes()], None),
            ("value", [b"Bonn", b"1234"], None),
            ("text", [b"Bonn", b"K\xf6ln"], Some("U+FFFD")),
        ] {
            let mut converter = AutoConverter::new(Part::Key, |key| (key == "form").then_some(form)).unwrap();
            for key in keys {
                converter.read("t", |_| None, Some(&Bytes::copy_from_slice(key))).await.unwrap();
            }
            let said = converter.warnings.warnings.texts().concat();
            assert!(warning.map_or(said.is_empty(), |warning| said.contains(warning)), "{keys:?}: {said}");
        }
    }

    #[tokio::test]
    async fn values_by_their_bytes() {
        let envelope = br#"{"payload":1,"schema":{"type":"int8"}}"#;
        for (setting, bytes, value) in [
            (("", ""), &b"[INFO] up"[..], Some("[INFO] up".into())),
            (("", ""), br#"{"a":1.000000000000000001}"#, None),
            (
                (LongNumbers::KEY, "text"),
                br#"{"a":1.000000000000000001}"#,
                Some(object("a", "1.000000000000000001")),
            ),
            (("", ""), br#"{"a":"#, None),
            (("", ""), br#"[{"a":1.000000000000000001}]"#, None),
            (("", ""), br#"[ {"a":1},{"a":"#, None),
            (("", ""), b"01067", Some("01067".into())),
            (("", ""), b"-007", Some("-007".into())),
            (("", ""), b"0.5", Some(0.5.into())),
            (("", ""), b"\xff", None),
            (("text.field", "line"), b"42", Some(object("line", "42"))),
            (("text.field", "line"), br#"{"a":1}"#, Some(object("a", 1_i64))),
            (("form", "text"), b"{ }", Some("{ }".into())),
            (("schemas.enable", "true"), envelope, Some(1_i8.into())),
            (("schemas.enable", "true"), br#"{"schema":1}"#, Some(object("schema", 1_i64))),
        ] {
            assert_eq!(read(Part::Value, setting, bytes).await, value);
        }
    }
}
