//! The converters of a task: those of `ottla-connect-data`, and those that ask a schema registry.

mod auto;
mod avro;
#[cfg(test)]
mod confluent;
mod json_schema;
mod options;
mod protobuf;
mod registry;
mod warnings;

use ottla_client::schema_registry::{Part, RegistryError, SchemaRegistry};
use ottla_connect_core::{ConverterClass, TaskError};
use ottla_connect_data::{
    ByteString, Bytes, Converter, DataError, Kind, PlainConverter, SchemaAndValue, Value, converter,
    full_class,
};

use self::auto::AutoConverter;
pub use self::auto::{AUTO_CONVERTER, Form, as_text};
use self::avro::AvroFormat;
pub use self::avro::AvroWriter;
use self::json_schema::JsonSchemaFormat;
use self::protobuf::ProtobufFormat;
use self::registry::{Format, RegistryConverter};
pub use self::warnings::ConverterWarnings;

/// The classes that only this module has.
pub const REGISTRY_CONVERTERS: &[ConverterClass] = &[
    ConverterClass { class: avro::CLASS, java_key: java_key::<AvroFormat> },
    ConverterClass { class: protobuf::CLASS, java_key: java_key::<ProtobufFormat> },
    ConverterClass { class: json_schema::CLASS, java_key: java_key::<JsonSchemaFormat> },
    ConverterClass { class: AUTO_CONVERTER, java_key: |_| None },
];

fn java_key<'a, F: Format>(setting: &dyn Fn(&str) -> Option<&'a str>) -> Option<&'static str> {
    options::java_key(F::FIXED, setting)
}

/// A number that was read, as a value of Connect's type. Java cuts off the bits that do not fit.
fn integer(number: i64, kind: &Kind) -> Result<Value, DataError> {
    let value = match kind {
        Kind::Int8 => number.try_into().map(Value::Int8),
        Kind::Int16 => number.try_into().map(Value::Int16),
        Kind::Int32 => number.try_into().map(Value::Int32),
        _ => Ok(Value::Int64(number)),
    };
    let name = kind.json_name();
    value.map_err(|_| {
        DataError::new(format!(
            "the number {number} does not fit into {name}; use a wider type in the schema"
        ))
    })
}

/// Converts keys, values or headers.
pub struct AnyConverter(Converters);

enum Converters {
    Plain(Box<dyn Converter>),
    Auto(Box<AutoConverter>),
    /// `StringConverter`, which reads any bytes.
    Text(ConverterWarnings),
    Avro(Box<RegistryConverter<AvroFormat>>),
    Protobuf(Box<RegistryConverter<ProtobufFormat>>),
    JsonSchema(Box<RegistryConverter<JsonSchemaFormat>>),
}

/// Why a value cannot be converted.
#[derive(Debug, Clone, PartialEq)]
pub enum ConverterError {
    /// The record is the reason.
    Data(DataError),
    /// The registry is: the same record may pass later.
    Task(TaskError),
}

impl From<DataError> for ConverterError {
    fn from(error: DataError) -> Self {
        Self::Data(error)
    }
}

impl From<RegistryError> for ConverterError {
    fn from(error: RegistryError) -> Self {
        let cause = error.to_string();
        match error {
            // A right may come back.
            RegistryError::Refused { code: 403 | 40_300..40_400, .. } => {
                Self::Task(TaskError::retriable(cause))
            }
            // A wrong login would make each record a dead letter.
            RegistryError::Refused { code: 401 | 40_100..40_200, .. }
            | RegistryError::Address(_)
            | RegistryError::Tls(_) => Self::Task(TaskError::Stop(cause)),
            RegistryError::Refused { code: 409 | 40_900..41_000, .. } => Self::Data(DataError::new(format!(
                "{cause}; if the change is intended, set the subject's compatibility to NONE and restart the connector"
            ))),
            // The schema is unknown, invalid or too large.
            RegistryError::Refused { code: 413 | 422 | 40_400..40_500 | 42_200..42_300, .. }
                if !is_read_only(&error) =>
            {
                Self::Data(DataError::new(cause))
            }
            // All else is about the registry or a proxy before it, such as a redirect or a page that is no JSON.
            _ => {
                let is_strange = !error.is_temporary() && !is_read_only(&error);
                let remedy = if is_strange { "; check schema.registry.url" } else { "" };
                Self::Task(TaskError::retriable(format!("{cause}{remedy}")))
            }
        }
    }
}

/// Whether the registry takes no new schemas at present, as during a migration.
const fn is_read_only(error: &RegistryError) -> bool {
    matches!(error, RegistryError::Refused { code: 42_205, .. })
}

impl AnyConverter {
    /// The converter of a class, and the full name of this. `part` is none for headers; the keys of settings have no
    /// prefix such as `value.converter.`.
    ///
    /// # Errors
    ///
    /// The class is not built in, or a setting is wrong.
    pub fn new<'a>(
        class: &str,
        part: Option<Part>,
        setting: impl Fn(&str) -> Option<&'a str>,
    ) -> Result<(&'static str, Self), String> {
        match (class, part) {
            (AUTO_CONVERTER, Some(part)) => {
                return Ok((
                    AUTO_CONVERTER,
                    Self(Converters::Auto(Box::new(AutoConverter::new(part, setting)?))),
                ));
            }
            (avro::CLASS, Some(part)) => {
                return Ok((
                    avro::CLASS,
                    Self(Converters::Avro(Box::new(RegistryConverter::new(part, setting)?))),
                ));
            }
            (protobuf::CLASS, Some(part)) => {
                return Ok((
                    protobuf::CLASS,
                    Self(Converters::Protobuf(Box::new(RegistryConverter::new(part, setting)?))),
                ));
            }
            (json_schema::CLASS, Some(part)) => {
                return Ok((
                    json_schema::CLASS,
                    Self(Converters::JsonSchema(Box::new(RegistryConverter::new(part, setting)?))),
                ));
            }
            _ => {}
        }
        let unknown = || format!("{class} is not built in");
        let converter = converter(class, setting).ok_or_else(unknown)?.map_err(|error| error.to_string())?;
        let class = full_class(class).ok_or_else(unknown)?;
        Ok(match class.ends_with(".StringConverter") {
            true => (class, Self(Converters::Text(ConverterWarnings::default()))),
            false => (class, Self(Converters::Plain(converter))),
        })
    }

    /// The form, if it is `AutoConverter`.
    pub fn form(&self) -> Option<Form> {
        if let Converters::Auto(converter) = &self.0 { Some(converter.form) } else { None }
    }

    /// Asks this registry, in place of the one that the settings name.
    pub fn use_registry(&mut self, registry: SchemaRegistry) {
        match &mut self.0 {
            Converters::Plain(_) | Converters::Text(_) => {}
            Converters::Auto(converter) => converter.use_registry(registry),
            Converters::Avro(converter) => converter.use_registry(registry),
            Converters::Protobuf(converter) => converter.use_registry(registry),
            Converters::JsonSchema(converter) => converter.use_registry(registry),
        }
    }

    /// Takes the task's warnings.
    pub fn warn_in(&mut self, warnings: ConverterWarnings) {
        match &mut self.0 {
            Converters::Plain(_) => {}
            Converters::Text(own) => *own = warnings,
            Converters::Auto(converter) => converter.warn_in(warnings),
            Converters::Avro(converter) => converter.warn_in(warnings),
            Converters::Protobuf(converter) => converter.warn_in(warnings),
            Converters::JsonSchema(converter) => converter.warn_in(warnings),
        }
    }

    /// The bytes of a value for a topic, or none for a tombstone.
    pub async fn write(
        &mut self,
        topic: &ByteString,
        value: &SchemaAndValue,
    ) -> Result<Option<Bytes>, ConverterError> {
        let SchemaAndValue { schema, value } = value;
        match &mut self.0 {
            Converters::Plain(converter) => Ok(converter.write(schema.as_ref(), value)?),
            Converters::Text(_) => Ok(PlainConverter::String.write(schema.as_ref(), value)?),
            Converters::Auto(_) => Err(ConverterError::Task(TaskError::Stop(
                "AutoConverter only reads records: for a source connector, set the converter of the format to write".to_owned(),
            ))),
            Converters::Avro(converter) => converter.write(topic, schema.as_ref(), value).await,
            Converters::Protobuf(converter) => converter.write(topic, schema.as_ref(), value).await,
            Converters::JsonSchema(converter) => converter.write(topic, schema.as_ref(), value).await,
        }
    }

    /// The value of bytes from a topic. `header` returns the record's header with this name.
    pub async fn read<'a>(
        &mut self,
        topic: &str,
        header: impl Fn(&str) -> Option<&'a [u8]>,
        bytes: Option<&Bytes>,
    ) -> Result<SchemaAndValue, ConverterError> {
        match &mut self.0 {
            Converters::Plain(converter) => Ok(converter.read(bytes)?),
            Converters::Text(warnings) => Ok(read_text(warnings, topic, bytes)?),
            Converters::Auto(converter) => converter.read(topic, header, bytes).await,
            Converters::Avro(converter) => converter.read(topic, header, bytes).await,
            Converters::Protobuf(converter) => converter.read(topic, header, bytes).await,
            Converters::JsonSchema(converter) => converter.read(topic, header, bytes).await,
        }
    }
}

fn read_text(
    warnings: &ConverterWarnings,
    topic: &str,
    bytes: Option<&Bytes>,
) -> Result<SchemaAndValue, DataError> {
    if bytes.is_some_and(|bytes| str::from_utf8(bytes).is_err()) {
        warnings.of_topic(topic).add("not-text", |prefix| {
            format!("bytes that are not UTF-8 are replaced with U+FFFD; set {prefix} to match the topic's format, or to ByteArrayConverter")
        });
    }
    PlainConverter::String.read(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_about_the_schema_are_the_records() {
        let refused = |code| ConverterError::from(RegistryError::Refused { code, message: String::new() });
        for code in [409, 40_401, 40_403, 42_201, 42_209] {
            assert!(matches!(refused(code), ConverterError::Data(_)), "{code}");
        }
        for code in [302, 400, 404, 405, 408, 429, 503, 40_301, 42_205, 50_002] {
            assert!(matches!(refused(code), ConverterError::Task(TaskError::Again { .. })), "{code}");
        }
        assert!(matches!(refused(40_101), ConverterError::Task(TaskError::Stop(_))));
        let page = ConverterError::from(RegistryError::Incomplete("schema"));
        assert!(matches!(page, ConverterError::Task(TaskError::Again { .. })));
    }

    #[tokio::test]
    async fn bytes_that_are_no_text() {
        let (_, mut converter) = AnyConverter::new("StringConverter", Some(Part::Key), |_| None).unwrap();
        let warnings = ConverterWarnings { prefix: "key.converter", ..ConverterWarnings::default() };
        converter.warn_in(warnings.clone());
        for (bytes, count) in [(&b"a"[..], 0), (b"\xff", 1)] {
            converter.read("t", |_| None, Some(&Bytes::from_static(bytes))).await.unwrap();
            assert_eq!(warnings.warnings.texts().len(), count);
        }
    }
}
