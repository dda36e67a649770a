//! Avro's files: the schema, then blocks of records.

use std::io::Write;
use std::sync::Arc;

use flate2::Compression;
use flate2::write::DeflateEncoder;
use md5::{Digest as _, Md5};
use ottla_connect_data::topics::Settings;
use ottla_connect_data::{Schema, Value};
use ottla_connect_formats::AvroWriter;
use ottla_schema::{put_avro_bytes, put_avro_long};

use super::Encoder;

pub(crate) const MAGIC: &[u8] = b"Obj\x01";

/// A block ends with the record that reaches so many bytes.
const BLOCK_BYTES: usize = 64 << 10;

/// `avro.codec`
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AvroCodec {
    /// No compression.
    Null,
    /// As in ZIP files.
    Deflate,
    /// Snappy with a checksum.
    Snappy,
}

impl AvroCodec {
    /// All that are written here.
    pub(in super::super) const ALL: [Self; 3] = [Self::Null, Self::Deflate, Self::Snappy];

    /// Its name in settings and files.
    pub(in super::super) const fn name(self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Deflate => "deflate",
            Self::Snappy => "snappy",
        }
    }

    fn packed(self, block: &[u8]) -> Result<Vec<u8>, String> {
        match self {
            Self::Null => Ok(block.to_vec()),
            Self::Deflate => {
                let mut packed = DeflateEncoder::new(Vec::new(), Compression::default());
                packed.write_all(block).and_then(|()| packed.finish()).map_err(|error| error.to_string())
            }
            Self::Snappy => {
                let mut packed =
                    snap::raw::Encoder::new().compress_vec(block).map_err(|error| error.to_string())?;
                let mut checksum = flate2::Crc::new();
                checksum.update(block);
                packed.extend_from_slice(&checksum.sum().to_be_bytes());
                Ok(packed)
            }
        }
    }
}

/// The header of a file, and blocks of records whatever their schema.
pub(crate) struct Blocks {
    codec: AvroCodec,
    /// Stands behind each block.
    marker: [u8; 16],
    bytes: Vec<u8>,
    block: Vec<u8>,
    /// The records in the block.
    count: i64,
}

impl Blocks {
    /// Begins a file. Others choose its marker at random; here it comes from the name and the schema.
    pub(crate) fn new(name: &str, schema: &str, codec: AvroCodec, metadata: &[(&str, &str)]) -> Self {
        let marker: [u8; 16] =
            Md5::new().chain_update(name).chain_update([0]).chain_update(schema).finalize().into();
        let mut bytes = MAGIC.to_vec();
        let entries = [&[("avro.codec", codec.name()), ("avro.schema", schema)], metadata].concat();
        put_avro_long(entries.len() as i64, &mut bytes);
        for text in entries.iter().flat_map(|(key, value)| [key, value]) {
            put_avro_bytes(text.as_bytes(), &mut bytes);
        }
        bytes.push(0);
        bytes.extend_from_slice(&marker);
        Self { codec, marker, bytes, block: Vec::new(), count: 0 }
    }

    /// Adds the record that `write` appends. After an error nothing of it stays.
    pub(crate) fn add(
        &mut self,
        write: impl FnOnce(&mut Vec<u8>) -> Result<(), String>,
    ) -> Result<(), String> {
        let start = self.block.len();
        write(&mut self.block).inspect_err(|_| self.block.truncate(start))?;
        self.count += 1;
        if self.block.len() >= BLOCK_BYTES { self.end_block() } else { Ok(()) }
    }

    /// The whole file.
    pub(crate) fn into_bytes(mut self) -> Result<Vec<u8>, String> {
        self.end_block().map(|()| self.bytes)
    }

    fn end_block(&mut self) -> Result<(), String> {
        if self.count == 0 {
            return Ok(());
        }
        let packed = self.codec.packed(&self.block)?;
        put_avro_long(self.count, &mut self.bytes);
        put_avro_bytes(&packed, &mut self.bytes);
        self.bytes.extend_from_slice(&self.marker);
        self.block.clear();
        self.count = 0;
        Ok(())
    }
}

/// A file that is being written.
pub(super) struct AvroFile {
    writer: AvroWriter,
    blocks: Blocks,
}

impl AvroFile {
    /// Begins a file for records with this schema.
    pub(super) fn new(
        name: &str,
        schema: Option<Arc<Schema>>,
        codec: AvroCodec,
        settings: &Settings,
    ) -> Result<Self, String> {
        let setting = |key: &str| match key {
            "ignore.default.for.nullables" => Some("true"),
            _ => settings.get(key).map(String::as_str),
        };
        let writer = AvroWriter::new(schema, setting).map_err(|error| error.to_string())?;
        Ok(Self { blocks: Blocks::new(name, &writer.schema_json(), codec, &[]), writer })
    }
}

impl Encoder for AvroFile {
    fn add(&mut self, _: Option<&Arc<Schema>>, value: &Value) -> Result<(), String> {
        self.blocks.add(|block| self.writer.write(value, block).map_err(|error| error.to_string()))
    }

    fn finish(&mut self) -> Result<(), String> {
        self.blocks.end_block()
    }

    fn ready(&mut self) -> &mut Vec<u8> {
        &mut self.blocks.bytes
    }

    fn waiting_bytes(&self) -> usize {
        self.blocks.block.len()
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::Kind;

    use super::*;

    fn file(codec: AvroCodec, name: &str) -> Vec<u8> {
        let schema = Schema::new(Kind::Int64).shared();
        let mut file = AvroFile::new(name, Some(schema), codec, &Settings::new()).unwrap();
        file.add(None, &3_i64.into()).unwrap();
        assert!(file.add(None, &"x".into()).is_err());
        file.add(None, &(-1_i64).into()).unwrap();
        file.finish().unwrap();
        std::mem::take(file.ready())
    }

    #[test]
    fn file_has_its_schema_and_blocks() {
        let bytes = file(AvroCodec::Null, "a");
        let header = b"Obj\x01\x04\x14avro.codec\x08null\x16avro.schema\x0c\"long\"\0";
        let (start, rest) = bytes.split_at(header.len());
        assert_eq!(start, header);
        let (marker, block) = rest.split_at(16);
        assert_eq!(block, [&[4, 4, 6, 1], marker].concat(), "two records, two bytes, 3 and -1");
    }

    #[test]
    fn marker_comes_from_the_name() {
        assert_eq!(file(AvroCodec::Null, "a"), file(AvroCodec::Null, "a"));
        assert_ne!(file(AvroCodec::Null, "a"), file(AvroCodec::Null, "b"));
    }

    #[test]
    fn snappy_blocks_end_with_a_checksum() {
        let packed = AvroCodec::Snappy.packed(b"123456789").unwrap();
        let (data, checksum) = packed.split_at(packed.len() - 4);
        assert_eq!(snap::raw::Decoder::new().decompress_vec(data).unwrap(), b"123456789");
        assert_eq!(checksum, 0xcbf4_3926_u32.to_be_bytes());
    }
}
