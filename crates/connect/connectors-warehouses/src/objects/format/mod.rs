//! The forms in which files have their records. No file tells when it was written, so that the same records always make the
//! same bytes. Only the types of guessed columns also depend on earlier files.

pub(crate) mod avro;
mod earlier;
mod guessed;
mod gzip;
mod lines;
pub(crate) mod parquet;

use std::sync::Arc;

use ottla_connect_data::json::JsonOptions;
use ottla_connect_data::topics::Settings;
use ottla_connect_data::{Schema, Value};

pub(super) use avro::AvroCodec;
pub(super) use earlier::EarlierTypes;
pub(super) use guessed::GuessedFile;
pub(super) use parquet::ParquetCodec;

/// Turns the records of a file into its bytes.
pub(super) trait Encoder: Send {
    /// Adds the value of a record. After an error the file is as it was before.
    fn add(&mut self, schema: Option<&Arc<Schema>>, value: &Value) -> Result<(), String>;

    /// Ends the file.
    fn finish(&mut self) -> Result<(), String>;

    /// The bytes that are ready to be uploaded; who uploads them removes them.
    fn ready(&mut self) -> &mut Vec<u8>;

    /// About how many bytes of records are in memory and not yet ready.
    fn waiting_bytes(&self) -> usize {
        0
    }
}

/// `format.class`, with the settings for it.
#[derive(Debug, Clone)]
pub(super) enum Format {
    /// A line of JSON for each record.
    Json { options: JsonOptions, gzip: Option<u32> },
    /// Unchanged bytes, each followed by the separator.
    Bytes { separator: Vec<u8>, extension: String, gzip: Option<u32> },
    /// Avro's files with their schema.
    Avro { codec: AvroCodec, settings: Arc<Settings> },
    /// Parquet.
    Parquet { codec: ParquetCodec, settings: Arc<Settings> },
}

impl Format {
    /// The end of names.
    pub(super) fn extension(&self) -> String {
        let compressed = |level: &Option<u32>| if level.is_some() { ".gz" } else { "" };
        match self {
            Self::Json { gzip, .. } => format!(".json{}", compressed(gzip)),
            Self::Bytes { extension, gzip, .. } => format!("{extension}{}", compressed(gzip)),
            Self::Avro { .. } => ".avro".to_owned(),
            Self::Parquet { codec, .. } => format!("{}.parquet", codec.extension()),
        }
    }

    /// Whether all records of a file need the same schema.
    pub(super) const fn has_schema(&self) -> bool {
        matches!(self, Self::Avro { .. } | Self::Parquet { .. })
    }

    /// Begins a file for records with this schema. The name makes Avro's marker between blocks.
    pub(super) fn encoder(
        &self,
        name: &str,
        schema: Option<&Arc<Schema>>,
    ) -> Result<Box<dyn Encoder>, String> {
        Ok(match self {
            Self::Json { options, gzip } => gzip::compressed(lines::JsonLines::new(options.clone())?, *gzip),
            Self::Bytes { separator, gzip, .. } => {
                gzip::compressed(lines::PlainBytes::new(separator.clone()), *gzip)
            }
            Self::Avro { codec, settings } => {
                Box::new(avro::AvroFile::new(name, schema.cloned(), *codec, settings)?)
            }
            Self::Parquet { codec, settings } => {
                let schema = schema.ok_or(
                    "Parquet requires records with a schema: for plain JSON, set ottla.guess.columns=true",
                )?;
                Box::new(parquet::ParquetFile::new(schema, *codec, settings)?)
            }
        })
    }
}
