//! Converters between values and the bytes of records, by their Java class.

use bytes::Bytes;
use std::sync::Arc;

use crate::error::java_class;
use crate::json::{JsonConverter, JsonOptions, LongNumbers};
use crate::{DataError, Kind, Schema, SchemaAndValue, Value, header_text, java_text, parse_header};

/// Converts keys, values or headers.
pub trait Converter: Send {
    /// The bytes of a value, or none for a tombstone.
    ///
    /// # Errors
    ///
    /// The format has no such value, or the value does not suit its schema.
    fn write(&mut self, schema: Option<&Arc<Schema>>, value: &Value) -> Result<Option<Bytes>, DataError>;

    /// The value of bytes, or of a tombstone.
    ///
    /// # Errors
    ///
    /// The bytes have another format.
    fn read(&mut self, bytes: Option<&Bytes>) -> Result<SchemaAndValue, DataError>;
}

impl Converter for JsonConverter {
    fn write(&mut self, schema: Option<&Arc<Schema>>, value: &Value) -> Result<Option<Bytes>, DataError> {
        Self::write(self, schema, value)
    }

    fn read(&mut self, bytes: Option<&Bytes>) -> Result<SchemaAndValue, DataError> {
        Self::read(self, bytes)
    }
}

/// The converters that have no settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlainConverter {
    /// `StringConverter`: the text of any value, in UTF-8.
    String,
    /// `ByteArrayConverter`: bytes as they are.
    ByteArray,
    /// `BooleanConverter`: one byte.
    Boolean,
    /// `ShortConverter`: 16 bits, the highest byte first, like all numbers here.
    Short,
    /// `IntegerConverter`: 32 bits.
    Integer,
    /// `LongConverter`: 64 bits.
    Long,
    /// `FloatConverter`: 32 bits.
    Float,
    /// `DoubleConverter`: 64 bits.
    Double,
    /// `SimpleHeaderConverter`: text whose type is guessed.
    SimpleHeader,
}

/// The classes with their converters; none stands for `JsonConverter`.
const CLASSES: [(&str, Option<PlainConverter>); 10] = [
    ("org.apache.kafka.connect.json.JsonConverter", None),
    ("org.apache.kafka.connect.storage.StringConverter", Some(PlainConverter::String)),
    ("org.apache.kafka.connect.converters.ByteArrayConverter", Some(PlainConverter::ByteArray)),
    ("org.apache.kafka.connect.converters.BooleanConverter", Some(PlainConverter::Boolean)),
    ("org.apache.kafka.connect.converters.ShortConverter", Some(PlainConverter::Short)),
    ("org.apache.kafka.connect.converters.IntegerConverter", Some(PlainConverter::Integer)),
    ("org.apache.kafka.connect.converters.LongConverter", Some(PlainConverter::Long)),
    ("org.apache.kafka.connect.converters.FloatConverter", Some(PlainConverter::Float)),
    ("org.apache.kafka.connect.converters.DoubleConverter", Some(PlainConverter::Double)),
    ("org.apache.kafka.connect.storage.SimpleHeaderConverter", Some(PlainConverter::SimpleHeader)),
];

/// The full names of all classes that [`converter`] knows.
pub fn converter_classes() -> impl Iterator<Item = &'static str> {
    CLASSES.iter().map(|(class, _)| *class)
}

/// The full name of a class that may be given without its package, and then also without `Converter` at its
/// end.
pub fn full_class(name: &str) -> Option<&'static str> {
    converter_classes().find(|class| {
        let simple = class.rsplit('.').next().unwrap_or(class);
        *class == name || simple == name || simple.strip_suffix("Converter") == Some(name)
    })
}

/// The converter of a class with its settings, whose keys have no prefix such as `value.converter.`; none for
/// classes that are not built in.
///
/// # Errors
///
/// A setting is invalid.
pub fn converter<'a>(
    class: &str,
    setting: impl Fn(&str) -> Option<&'a str>,
) -> Option<Result<Box<dyn Converter>, DataError>> {
    let class = full_class(class)?;
    let (_, plain) = CLASSES.iter().find(|(known, _)| *known == class)?;
    Some(match plain {
        Some(PlainConverter::String) => {
            check_encoding(setting).map(|()| Box::new(PlainConverter::String) as Box<dyn Converter>)
        }
        Some(plain) => Ok(Box::new(*plain)),
        None => json_options(setting)
            .and_then(JsonConverter::new)
            .map(|converter| Box::new(converter) as Box<dyn Converter>),
    })
}

/// `StringConverter` has only UTF-8 here.
fn check_encoding<'a>(setting: impl Fn(&str) -> Option<&'a str>) -> Result<(), DataError> {
    for key in ["converter.encoding", "serializer.encoding", "deserializer.encoding"] {
        let is_utf8 = |name: &str| name.trim().replace('-', "").eq_ignore_ascii_case("utf8");
        if let Some(name) = setting(key).filter(|name| !is_utf8(name)) {
            return Err(DataError::new(format!(
                "{key}={name} needs Java: set ottla.runtime=java in the connector"
            )));
        }
    }
    Ok(())
}

fn json_options<'a>(setting: impl Fn(&str) -> Option<&'a str>) -> Result<JsonOptions, DataError> {
    let default = JsonOptions::default();
    let invalid = |key: &str, value: &str, expected: &str| {
        DataError::new(format!("Invalid value {value} for configuration {key}: {expected}"))
    };
    let boolean = |key: &str, default: bool| match setting(key) {
        None => Ok(default),
        Some(value) if value.trim().eq_ignore_ascii_case("true") => Ok(true),
        Some(value) if value.trim().eq_ignore_ascii_case("false") => Ok(false),
        Some(value) => Err(invalid(key, value, "Expected value to be either true or false")),
    };
    let cache_size = setting("schemas.cache.size").map_or(Ok(default.schemas_cache_size), |value| {
        value.trim().parse().map_err(|_| invalid("schemas.cache.size", value, "Not a number of type INT"))
    });
    let decimal_format = setting("decimal.format").map_or(Ok(default.decimal_format), |value| {
        let expected = "String must be one of (case insensitive): BASE64, NUMERIC";
        value.trim().parse().map_err(|()| invalid("decimal.format", value, expected))
    });
    let long_numbers = setting(LongNumbers::KEY).map_or(Ok(LongNumbers::Fail), |value| {
        let expected = "String must be one of (case insensitive): fail, round, text";
        value.trim().parse().map_err(|()| invalid(LongNumbers::KEY, value, expected))
    });
    Ok(JsonOptions {
        long_numbers: long_numbers?,
        schemas_enable: boolean("schemas.enable", default.schemas_enable)?,
        schemas_cache_size: cache_size?,
        schema_content: setting("schema.content").map(str::to_owned),
        decimal_format: decimal_format?,
        replace_null_with_default: boolean("replace.null.with.default", default.replace_null_with_default)?,
    })
}

impl PlainConverter {
    /// The type of what is read, which may also be null.
    const fn kind(self) -> Kind {
        match self {
            Self::String | Self::SimpleHeader => Kind::String,
            Self::ByteArray => Kind::Bytes,
            Self::Boolean => Kind::Boolean,
            Self::Short => Kind::Int16,
            Self::Integer => Kind::Int32,
            Self::Long => Kind::Int64,
            Self::Float => Kind::Float32,
            Self::Double => Kind::Float64,
        }
    }

    /// The name in messages.
    const fn name(self) -> &'static str {
        match self {
            Self::String | Self::SimpleHeader => "string",
            Self::ByteArray => "byte array",
            Self::Boolean => "boolean",
            Self::Short => "short",
            Self::Integer => "integer",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
        }
    }

    /// The name of the class in messages about wrong schemas; numbers do not check theirs.
    const fn strict_class(self) -> Option<&'static str> {
        match self {
            Self::Boolean => Some("BooleanConverter"),
            Self::ByteArray => Some("ByteArrayConverter"),
            _ => None,
        }
    }

    fn check(self, schema: Option<&Arc<Schema>>) -> Result<(), DataError> {
        match (self.strict_class(), schema) {
            (Some(class), Some(schema)) if *schema.kind() != self.kind() => {
                let found = schema.kind().name();
                Err(DataError::new(format!("Invalid schema type for {class}: {found}")))
            }
            _ => Ok(()),
        }
    }

    fn decoded(self, bytes: &Bytes) -> Result<Value, String> {
        Ok(match self {
            Self::String | Self::SimpleHeader => match std::str::from_utf8(bytes) {
                // The text shares the memory of the record.
                Ok(_) => bytes.clone().try_into().map(Value::String).map_err(|_| "no text".to_owned())?,
                Err(_) => String::from_utf8_lossy(bytes).into_owned().into(),
            },
            Self::ByteArray => bytes.clone().into(),
            Self::Boolean => match exactly::<1>("BooleanDeserializer", bytes)?[0] {
                0 => false.into(),
                1 => true.into(),
                other => {
                    return Err(format!("Unexpected byte received by BooleanDeserializer: {}", other as i8));
                }
            },
            Self::Short => i16::from_be_bytes(exactly("ShortDeserializer", bytes)?).into(),
            Self::Integer => i32::from_be_bytes(exactly("IntegerDeserializer", bytes)?).into(),
            Self::Long => i64::from_be_bytes(exactly("LongDeserializer", bytes)?).into(),
            Self::Float => f32::from_be_bytes(exactly("Deserializer", bytes)?).into(),
            Self::Double => f64::from_be_bytes(exactly("Deserializer", bytes)?).into(),
        })
    }
}

fn exactly<const N: usize>(class: &str, bytes: &[u8]) -> Result<[u8; N], String> {
    bytes.try_into().map_err(|_| format!("Size of data received by {class} is not {N}"))
}

impl Converter for PlainConverter {
    fn write(&mut self, schema: Option<&Arc<Schema>>, value: &Value) -> Result<Option<Bytes>, DataError> {
        self.check(schema)?;
        let bytes = match (*self, value) {
            (_, Value::Null) => return Ok(None),
            (Self::String | Self::SimpleHeader, Value::String(text)) => text.clone().into_bytes(),
            (Self::String, _) => java_text(schema.map(|schema| &**schema), value).into(),
            (Self::SimpleHeader, _) => header_text(schema.map(|schema| &**schema), value).into(),
            (Self::ByteArray, Value::Bytes(bytes)) => bytes.clone(),
            (Self::Boolean, Value::Boolean(value)) => Bytes::copy_from_slice(&[u8::from(*value)]),
            (Self::Short, Value::Int16(number)) => Bytes::copy_from_slice(&number.to_be_bytes()),
            (Self::Integer, Value::Int32(number)) => Bytes::copy_from_slice(&number.to_be_bytes()),
            (Self::Long, Value::Int64(number)) => Bytes::copy_from_slice(&number.to_be_bytes()),
            (Self::Float, Value::Float32(number)) => Bytes::copy_from_slice(&number.to_be_bytes()),
            (Self::Double, Value::Float64(number)) => Bytes::copy_from_slice(&number.to_be_bytes()),
            (converter, value) => {
                let found = java_class(value);
                return Err(DataError::new(match converter.strict_class() {
                    Some(class) => format!("{class} is not compatible with objects of type {found}"),
                    None => format!("Failed to serialize to {} (was {found})", converter.name()),
                }));
            }
        };
        Ok(Some(bytes))
    }

    fn read(&mut self, bytes: Option<&Bytes>) -> Result<SchemaAndValue, DataError> {
        if *self == Self::SimpleHeader {
            return Ok(match bytes.map(|bytes| (bytes, std::str::from_utf8(bytes))) {
                None => SchemaAndValue::null(),
                Some((_, Ok(text))) => parse_header(text),
                Some((bytes, Err(_))) => SchemaAndValue::new(Schema::new(Kind::Bytes), bytes.clone()),
            });
        }
        let value = bytes.map(|bytes| self.decoded(bytes)).transpose();
        let value = value
            .map_err(|cause| DataError::new(format!("Failed to deserialize {}: {cause}", self.name())))?;
        Ok(SchemaAndValue::new(Schema::new(self.kind()).optional(), value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plain(class: &str) -> Box<dyn Converter> {
        converter(class, |_| None).unwrap().unwrap()
    }

    #[test]
    fn bytes_of_plain_values() {
        for (class, value, bytes) in [
            ("Boolean", Value::from(true), &[1][..]),
            ("ShortConverter", Value::from(-2_i16), &[0xff, 0xfe]),
            ("Integer", Value::from(258), &[0, 0, 1, 2]),
            ("Long", Value::from(1_i64), &[0, 0, 0, 0, 0, 0, 0, 1]),
            ("Float", Value::from(1.0_f32), &[0x3f, 0x80, 0, 0]),
            ("Double", Value::from(-2.0), &[0xc0, 0, 0, 0, 0, 0, 0, 0]),
            ("org.apache.kafka.connect.storage.StringConverter", Value::from("ä"), "ä".as_bytes()),
            ("ByteArray", Value::from(vec![0_u8, 255]), &[0, 255]),
        ] {
            let mut converter = plain(class);
            let written = converter.write(None, &value).unwrap().unwrap();
            assert_eq!(&*written, bytes, "{class}");
            assert_eq!(converter.read(Some(&written)).unwrap().value, value);
            assert_eq!(converter.write(None, &Value::Null), Ok(None));
            assert!(converter.read(None).unwrap().value.is_null());
        }
    }

    #[test]
    fn errors_have_kafkas_messages() {
        let write = |class: &str, value: Value| plain(class).write(None, &value).unwrap_err().to_string();
        assert_eq!(
            write("Integer", "a".into()),
            "Failed to serialize to integer (was class java.lang.String)"
        );
        assert_eq!(
            write("Boolean", 1.into()),
            "BooleanConverter is not compatible with objects of type class java.lang.Integer"
        );
        let read = |class: &str| plain(class).read(Some(&Bytes::from_static(&[7]))).unwrap_err().to_string();
        assert_eq!(
            read("Integer"),
            "Failed to deserialize integer: Size of data received by IntegerDeserializer is not 4"
        );
        assert_eq!(
            read("Boolean"),
            "Failed to deserialize boolean: Unexpected byte received by BooleanDeserializer: 7"
        );
        let text = Schema::new(Kind::String).shared();
        let error = plain("ByteArray").write(Some(&text), &"a".into()).unwrap_err();
        assert_eq!(error.to_string(), "Invalid schema type for ByteArrayConverter: STRING");
    }

    #[test]
    fn encodings_other_than_utf8() {
        let made = |name| converter("String", |key| (key == "converter.encoding").then_some(name)).unwrap();
        assert!(made("UTF-8").is_ok());
        assert!(made("ISO-8859-1").err().unwrap().to_string().contains("needs Java"));
    }

    #[test]
    fn long_numbers_without_schemas() {
        let read = |mode: Option<&'static str>| {
            let setting = |key: &str| match key {
                "schemas.enable" => Some("false"),
                _ => mode.filter(|_| key == LongNumbers::KEY),
            };
            let mut converter = converter("Json", setting).unwrap().unwrap();
            converter.read(Some(&Bytes::from_static(b"1.000000000000000001"))).map(|read| read.value)
        };
        assert!(read(None).unwrap_err().to_string().contains("ottla.long.numbers=text"));
        assert_eq!(read(Some("text")), Ok("1.000000000000000001".into()));
        assert_eq!(read(Some("round")), Ok(1.0.into()));
    }

    #[test]
    fn settings_of_json() {
        let made = |key: &'static str, value: &'static str| {
            let made = converter("Json", |asked| (asked == key).then_some(value)).unwrap();
            made.map(|mut converter| converter.write(None, &1.into()).unwrap().unwrap())
        };
        assert_eq!(&*made("schemas.enable", "False").unwrap(), b"1");
        assert_eq!(&*made("other", "x").unwrap(), b"{\"schema\":null,\"payload\":1}");
        assert_eq!(
            made("decimal.format", "x").unwrap_err().to_string(),
            "Invalid value x for configuration decimal.format: String must be one of (case insensitive): BASE64, NUMERIC"
        );
        assert!(made("schemas.enable", "1").is_err());
        assert!(converter("io.confluent.connect.avro.AvroConverter", |_| None).is_none());
    }
}
