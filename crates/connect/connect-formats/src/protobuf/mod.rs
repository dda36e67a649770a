//! `ProtobufConverter` of Confluent: records in Protobuf, whose schemas are in a registry.
//!
//! [`write_schema`] and [`write_value`] turn Connect's data into Protobuf, [`read_schema`] and [`read_value`] turn it back.

mod names;
mod options;
mod read_schema;
mod read_value;
mod write_schema;
mod write_value;

use std::sync::Arc;

use ottla_client::schema_registry::split_message_index;
use ottla_connect_data::{Bytes, DataError, Kind, Schema, SchemaAndValue, Value};
use ottla_schema::protobuf::Protobuf;
use ottla_schema::{Schema as ParsedSchema, SchemaType};

use self::options::ProtobufOptions;
use self::read_schema::Reader;
use self::write_schema::wrapper_of;
use self::write_value::Writer;
use super::options::Fixed;
use super::registry::Format;
use super::warnings::TopicWarnings;

/// The Java class.
pub(super) const CLASS: &str = "io.confluent.connect.protobuf.ProtobufConverter";

/// How Connect's data is written in Protobuf.
pub(crate) struct ProtobufFormat {
    options: ProtobufOptions,
}

impl Format for ProtobufFormat {
    const TYPE: SchemaType = SchemaType::Protobuf;
    const FIXED: &'static Fixed = &[("schema.format", "")];
    type Writer = Writer;
    type Reader = Reader;

    fn new<'a>(setting: &dyn Fn(&str) -> Option<&'a str>) -> Result<Self, String> {
        Ok(Self { options: ProtobufOptions::read(setting)? })
    }

    fn is_tombstone(&self, _schema: Option<&Schema>) -> Result<bool, DataError> {
        Ok(true)
    }

    fn schema(&self, schema: Option<&Schema>) -> Result<ParsedSchema, DataError> {
        write_schema::protobuf_schema(self.options, schema)
    }

    fn record_name(&self, schema: &ParsedSchema, prefix: &[u8]) -> Result<String, DataError> {
        protobuf_of(schema)?.message_name(&positions(prefix)).map_err(invalid)
    }

    fn writer(
        &self,
        target: Arc<ParsedSchema>,
        own: &ParsedSchema,
        schema: Option<&Arc<Schema>>,
        warnings: TopicWarnings,
    ) -> Result<Writer, DataError> {
        let schema =
            schema.ok_or_else(|| DataError::new("ProtobufConverter requires values with a schema"))?;
        let target = protobuf_of(&target)?;
        let name = match schema.kind() {
            Kind::Struct(_) => protobuf_of(own)?.message_name(&[0]).map_err(invalid)?,
            kind => wrapper_of(kind).unwrap_or_default().to_owned(),
        };
        let missing =
            || DataError::new(format!("the schema in the registry does not define the message {name}"));
        let positions = target.position(&name).ok_or_else(missing)?;
        Writer::new(self.options, target, &positions, schema, warnings)
    }

    fn write(
        &self,
        writer: &Writer,
        _schema: Option<&Arc<Schema>>,
        value: &Value,
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        writer.write(value, out)
    }

    fn prefix_length(payload: &[u8]) -> Result<usize, DataError> {
        let missing = || DataError::new("the Protobuf message index is missing after the schema ID");
        let (_, rest) = split_message_index(payload).ok_or_else(missing)?;
        Ok(payload.len() - rest.len())
    }

    fn reader(
        &self,
        schema: Arc<ParsedSchema>,
        prefix: &[u8],
        version: Option<i32>,
        warnings: TopicWarnings,
    ) -> Result<Reader, DataError> {
        let messages = protobuf_of(&schema)?.messages(&positions(prefix)).map_err(invalid)?;
        read_schema::reader(self.options, &messages, version, warnings)
    }

    fn read(&self, reader: &Reader, payload: &Bytes) -> Result<SchemaAndValue, DataError> {
        Ok(SchemaAndValue { schema: Some(Arc::clone(&reader.schema)), value: reader.read(payload)? })
    }
}

/// The place of a message; without a prefix, that of the first one.
fn positions(prefix: &[u8]) -> Vec<u32> {
    split_message_index(prefix).map_or_else(|| vec![0], |(positions, _)| positions)
}

fn invalid(error: ottla_schema::InvalidSchema) -> DataError {
    DataError::new(error.to_string())
}

fn protobuf_of(schema: &ParsedSchema) -> Result<&Protobuf, DataError> {
    match schema {
        ParsedSchema::Protobuf(protobuf) => Ok(protobuf),
        other => {
            let found = other.schema_type().name();
            Err(DataError::new(format!("the schema in the registry is {found}, not PROTOBUF")))
        }
    }
}

#[cfg(test)]
mod tests;
