//! Files without a frame: records one after another.

use std::sync::Arc;

use ottla_connect_data::json::{JsonConverter, JsonOptions};
use ottla_connect_data::{Schema, Value};

use super::Encoder;

/// Lines of JSON, which tell no schema.
pub(super) struct JsonLines {
    converter: JsonConverter,
    bytes: Vec<u8>,
}

impl JsonLines {
    pub(super) fn new(options: JsonOptions) -> Result<Self, String> {
        let converter = JsonConverter::new(options).map_err(|error| error.to_string())?;
        Ok(Self { converter, bytes: Vec::new() })
    }
}

impl Encoder for JsonLines {
    fn add(&mut self, schema: Option<&Arc<Schema>>, value: &Value) -> Result<(), String> {
        let json = self.converter.write(schema, value).map_err(|error| error.to_string())?;
        self.bytes.extend_from_slice(json.as_deref().unwrap_or(b"null"));
        self.bytes.push(b'\n');
        Ok(())
    }

    fn finish(&mut self) -> Result<(), String> {
        Ok(())
    }

    fn ready(&mut self) -> &mut Vec<u8> {
        &mut self.bytes
    }
}

/// Bytes and text as they are, with a separator behind each record.
pub(super) struct PlainBytes {
    separator: Vec<u8>,
    bytes: Vec<u8>,
}

impl PlainBytes {
    pub(super) const fn new(separator: Vec<u8>) -> Self {
        Self { separator, bytes: Vec::new() }
    }
}

impl Encoder for PlainBytes {
    fn add(&mut self, _: Option<&Arc<Schema>>, value: &Value) -> Result<(), String> {
        let bytes = match value {
            Value::Bytes(bytes) => &**bytes,
            Value::String(text) => text.as_bytes(),
            _ => return Err("ByteArrayFormat accepts only bytes and text: set value.converter=org.apache.kafka.connect.converters.ByteArrayConverter".to_owned()),
        };
        self.bytes.extend_from_slice(bytes);
        self.bytes.extend_from_slice(&self.separator);
        Ok(())
    }

    fn finish(&mut self) -> Result<(), String> {
        Ok(())
    }

    fn ready(&mut self) -> &mut Vec<u8> {
        &mut self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_record_is_a_line_of_json() {
        let options = JsonOptions { schemas_enable: false, ..JsonOptions::default() };
        let mut lines = JsonLines::new(options).unwrap();
        lines.add(None, &Value::Map(vec![("a".into(), "1\n2".into())])).unwrap();
        lines.add(None, &5_i64.into()).unwrap();
        assert_eq!(lines.ready(), b"{\"a\":\"1\\n2\"}\n5\n");
    }

    #[test]
    fn bytes_stay_as_they_are() {
        let mut bytes = PlainBytes::new(b"--".to_vec());
        bytes.add(None, &vec![0_u8, 0xff].into()).unwrap();
        bytes.add(None, &"x".into()).unwrap();
        assert!(bytes.add(None, &5_i64.into()).is_err());
        assert_eq!(bytes.ready(), b"\0\xff--x--");
    }
}
