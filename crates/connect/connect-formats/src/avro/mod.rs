//! `AvroConverter` of Confluent: records in Avro, whose schemas are in a registry.
//!
//! [`write_schema`] and [`write_value`] turn Connect's data into Avro, [`read_schema`] and [`read_value`] turn it back.

mod anything;
mod defaults;
mod file;
mod latest;
mod names;
mod options;
mod packed;
mod read_schema;
mod read_value;
mod write_schema;
mod write_value;

use std::sync::{Arc, Mutex, PoisonError};

use ottla_connect_data::{Bytes, DataError, Schema, SchemaAndValue, Struct, Value};
use ottla_schema::avro::{Avro, Kind};
use ottla_schema::{Schema as ParsedSchema, SchemaType};

pub use self::file::AvroWriter;
use self::options::AvroOptions;
use super::options::Fixed;
use super::registry::Format;
use super::warnings::TopicWarnings;

/// The Java class.
pub(super) const CLASS: &str = "io.confluent.connect.avro.AvroConverter";

/// How Connect's data is written in Avro.
pub(crate) struct AvroFormat {
    options: AvroOptions,
}

/// How values are read that were written with a schema.
pub(crate) struct AvroReader {
    avro: Arc<ParsedSchema>,
    /// None for values without a schema.
    schema: Option<Arc<Schema>>,
    memory: Mutex<read_value::ReaderMemory>,
}

/// How values are written with a schema.
pub(crate) struct PreparedWriter {
    avro: Arc<ParsedSchema>,
    memory: Mutex<write_value::WriterMemory>,
}

/// The block `source` of the last change event. All rows of a snapshot's slice have the same.
struct EncodedStruct {
    /// The index of its type.
    id: usize,
    value: Struct,
    bytes: Vec<u8>,
}

impl Format for AvroFormat {
    const TYPE: SchemaType = SchemaType::Avro;
    const FIXED: &'static Fixed = &[("discard.type.doc.default", "false")];
    type Writer = PreparedWriter;
    type Reader = AvroReader;

    fn new<'a>(setting: &dyn Fn(&str) -> Option<&'a str>) -> Result<Self, String> {
        Ok(Self { options: AvroOptions::read(setting)? })
    }

    fn is_tombstone(&self, schema: Option<&Schema>) -> Result<bool, DataError> {
        match schema {
            Some(schema) if !schema.is_optional() => {
                Err(DataError::new("Found null value for non-optional schema"))
            }
            _ => Ok(true),
        }
    }

    fn schema(&self, schema: Option<&Schema>) -> Result<ParsedSchema, DataError> {
        write_schema::avro_schema(self.options, schema)
    }

    fn record_name(&self, schema: &ParsedSchema, _prefix: &[u8]) -> Result<String, DataError> {
        let avro = avro_of(schema)?;
        match &avro.types[avro.root].kind {
            Kind::Record { named, .. } => Ok(named.name.full()),
            other => Err(DataError::new(format!(
                "the subject name strategy requires a record schema, not {}",
                other.word()
            ))),
        }
    }

    fn writer(
        &self,
        target: Arc<ParsedSchema>,
        own: &ParsedSchema,
        schema: Option<&Arc<Schema>>,
        warnings: TopicWarnings,
    ) -> Result<Self::Writer, DataError> {
        let avro = avro_of(&target)?;
        match schema {
            _ if std::ptr::eq(&*target, own) => {}
            Some(schema) => latest::check(self.options, avro, avro.root, schema, &warnings)?,
            None if target.canonical() == own.canonical() => {}
            None => {
                return Err(DataError::new(
                    "a value without a schema cannot be written with the subject's latest schema; \
                     set use.latest.version=false, or give the value a schema",
                ));
            }
        }
        Ok(PreparedWriter { avro: target, memory: Mutex::default() })
    }

    fn write(
        &self,
        writer: &Self::Writer,
        schema: Option<&Arc<Schema>>,
        value: &Value,
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        let memory = &mut writer.memory.lock().unwrap_or_else(PoisonError::into_inner);
        write_value::write_value(
            self.options,
            avro_of(&writer.avro)?,
            schema.map(|schema| &**schema),
            value,
            memory,
            out,
        )
    }

    fn reader(
        &self,
        avro: Arc<ParsedSchema>,
        _prefix: &[u8],
        version: Option<i32>,
        _warnings: TopicWarnings,
    ) -> Result<AvroReader, DataError> {
        let schema = read_schema::connect_schema(self.options, avro_of(&avro)?, version)?;
        Ok(AvroReader { avro, schema, memory: Mutex::default() })
    }

    fn read(&self, reader: &AvroReader, payload: &Bytes) -> Result<SchemaAndValue, DataError> {
        let memory = &mut reader.memory.lock().unwrap_or_else(PoisonError::into_inner);
        let value = read_value::read_value(avro_of(&reader.avro)?, reader.schema.as_ref(), payload, memory)?;
        Ok(SchemaAndValue { schema: reader.schema.clone(), value })
    }
}

fn avro_of(schema: &ParsedSchema) -> Result<&Avro, DataError> {
    match schema {
        ParsedSchema::Avro(avro) => Ok(avro),
        other => {
            let found = other.schema_type().name();
            Err(DataError::new(format!("the schema in the registry is {found}, not AVRO")))
        }
    }
}

#[cfg(test)]
mod tests;
