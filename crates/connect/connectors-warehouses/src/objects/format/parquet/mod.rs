//! Parquet, with the types that Confluent's connectors choose.
//!
//! [`schema`] turns Connect's schemas into Parquet's, [`columns`] spreads records over columns, and here these become a file.

pub(crate) mod columns;
mod schema;

use std::sync::Arc;

use ::parquet::basic::{Compression, GzipLevel, ZstdLevel};
use ::parquet::errors::ParquetError;
use ::parquet::file::metadata::KeyValue;
use ::parquet::file::properties::WriterProperties;
use ::parquet::file::writer::SerializedFileWriter;
use ottla_connect_data::topics::Settings;
use ottla_connect_data::{Schema, Value};
use ottla_connect_formats::AvroWriter;

use super::Encoder;
use columns::Columns;
use schema::{Node, message};

/// A row group ends with the record that reaches so many bytes, before they are compressed.
const GROUP_BYTES: usize = 16 << 20;

/// `parquet.codec`
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in super::super) enum ParquetCodec {
    /// No compression.
    None,
    /// `gzip`
    Gzip,
    /// `snappy`
    Snappy,
    /// `zstd`
    Zstd,
}

impl ParquetCodec {
    /// All that are written here.
    pub(in super::super) const ALL: [Self; 4] = [Self::None, Self::Gzip, Self::Snappy, Self::Zstd];

    /// Its name in settings.
    pub(in super::super) const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Zstd => "zstd",
        }
    }

    /// What stands before `.parquet` in names.
    pub(super) const fn extension(self) -> &'static str {
        match self {
            Self::None => "",
            Self::Gzip => ".gz",
            Self::Snappy => ".snappy",
            Self::Zstd => ".zstd",
        }
    }

    fn compression(self) -> Compression {
        match self {
            Self::None => Compression::UNCOMPRESSED,
            Self::Gzip => Compression::GZIP(GzipLevel::default()),
            Self::Snappy => Compression::SNAPPY,
            Self::Zstd => Compression::ZSTD(ZstdLevel::default()),
        }
    }
}

/// A file that is being written.
pub(super) struct ParquetFile {
    root: Node,
    columns: Columns,
    writer: SerializedFileWriter<Vec<u8>>,
}

impl ParquetFile {
    /// Begins a file for records with this schema.
    pub(super) fn new(
        schema: &Arc<Schema>,
        codec: ParquetCodec,
        settings: &Settings,
    ) -> Result<Self, String> {
        let (message, root, columns) = message(schema)?;
        // Readers that know Avro restore the original types with its schema. Names that Avro does not allow are no fault here.
        let setting = |key: &str| settings.get(key).map(String::as_str);
        let avro = AvroWriter::new(Some(Arc::clone(schema)), setting).ok();
        let entry = |avro: AvroWriter| KeyValue::new("parquet.avro.schema".to_owned(), avro.schema_json());
        let properties = WriterProperties::builder()
            .set_compression(codec.compression())
            .set_key_value_metadata(avro.map(|avro| vec![entry(avro)]))
            .build();
        let writer = SerializedFileWriter::new(Vec::new(), message, properties.into());
        Ok(Self { root, columns, writer: writer.map_err(text)? })
    }

    fn end_group(&mut self) -> Result<(), ParquetError> {
        if self.columns.is_empty() {
            return Ok(());
        }
        let mut group = self.writer.next_row_group()?;
        for column in self.columns.take() {
            let Some(mut writer) = group.next_column()? else { break };
            column.write(writer.untyped())?;
            writer.close()?;
        }
        group.close()?;
        self.writer.flush().map_err(|error| ParquetError::External(error.into()))
    }
}

fn text(error: ParquetError) -> String {
    error.to_string()
}

impl Encoder for ParquetFile {
    fn add(&mut self, _: Option<&Arc<Schema>>, value: &Value) -> Result<(), String> {
        self.columns.add(&self.root, value)?;
        if self.columns.held_bytes() >= GROUP_BYTES { self.end_group().map_err(text) } else { Ok(()) }
    }

    fn finish(&mut self) -> Result<(), String> {
        self.end_group().and_then(|()| self.writer.finish().map(|_| ())).map_err(text)
    }

    fn ready(&mut self) -> &mut Vec<u8> {
        self.writer.inner_mut()
    }

    fn waiting_bytes(&self) -> usize {
        self.columns.held_bytes()
    }
}
