//! Avro for files that carry their schema, and need no registry.

use std::sync::Arc;

use ottla_connect_data::{DataError, Schema, Value};
use ottla_schema::Schema as ParsedSchema;

use super::avro_of;
use super::options::AvroOptions;
use super::write_schema::avro_schema;
use super::write_value::write_whole_value;

/// Writes values of one schema as Confluent's converter does, but without the schema's id.
#[derive(Debug)]
pub struct AvroWriter {
    options: AvroOptions,
    schema: Option<Arc<Schema>>,
    avro: ParsedSchema,
}

impl AvroWriter {
    /// A writer for values with this schema. `setting` returns the converter's settings, such as
    /// `enhanced.avro.schema.support`.
    ///
    /// # Errors
    ///
    /// A setting is wrong, or Avro has no such schema.
    pub fn new<'a>(
        schema: Option<Arc<Schema>>,
        setting: impl Fn(&str) -> Option<&'a str>,
    ) -> Result<Self, DataError> {
        let options = AvroOptions::read(&setting).map_err(DataError::new)?;
        let avro = avro_schema(options, schema.as_deref())?;
        avro_of(&avro)?;
        Ok(Self { options, schema, avro })
    }

    /// The schema as JSON.
    pub fn schema_json(&self) -> String {
        self.avro.canonical()
    }

    /// Appends a value. After an error `out` may have a part of it.
    ///
    /// # Errors
    ///
    /// The value does not suit the schema.
    pub fn write(&self, value: &Value, out: &mut Vec<u8>) -> Result<(), DataError> {
        write_whole_value(self.options, avro_of(&self.avro)?, self.schema.as_deref(), value, out)
    }
}
