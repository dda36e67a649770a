//! Compression with reusable contexts.

use std::fmt;

use thiserror::Error;

use super::codec::{Codec, Compression};
use super::gzip::GzipEncoder;
use super::lz4::Lz4Encoder;
use super::snappy::SnappyEncoder;
use super::zstandard::ZstdEncoder;

/// Compresses records. Its contexts are created at first use and reused.
#[derive(Default)]
pub struct Compressor {
    gzip: Option<GzipEncoder>,
    snappy: Option<SnappyEncoder>,
    lz4: Option<Lz4Encoder>,
    zstd: Option<ZstdEncoder>,
}

/// The codec's library failed for lack of memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("{codec} could not compress: {reason}")]
pub struct CompressError {
    /// The codec.
    pub codec: Codec,
    /// The library's message.
    pub reason: &'static str,
}

impl Compressor {
    /// Without contexts; they are created at first use.
    pub fn new() -> Self {
        Self::default()
    }

    /// Compresses `input` and appends it to `output`.
    ///
    /// # Errors
    /// If the library cannot allocate memory for the level. Then `output` ends with undefined bytes.
    pub fn compress(
        &mut self,
        compression: Compression,
        input: &[u8],
        output: &mut Vec<u8>,
    ) -> Result<(), CompressError> {
        match compression.codec() {
            Codec::None => output.extend_from_slice(input),
            Codec::Gzip => self.gzip(compression.level()).compress(input, output),
            Codec::Snappy => self.snappy.get_or_insert_with(SnappyEncoder::new).compress(input, output),
            Codec::Lz4 => self.lz4.get_or_insert_with(Lz4Encoder::new).compress(input, output),
            Codec::Zstd => {
                let zstd = self.zstd.get_or_insert_with(ZstdEncoder::new);
                let result = zstd.compress(input, compression.level(), output);
                result.map_err(|reason| CompressError { codec: Codec::Zstd, reason })?;
            }
        }
        Ok(())
    }

    /// A deflate context has a fixed level.
    fn gzip(&mut self, level: i32) -> &mut GzipEncoder {
        if self.gzip.as_ref().is_some_and(|gzip| gzip.level() != level) {
            self.gzip = None;
        }
        self.gzip.get_or_insert_with(|| GzipEncoder::new(level))
    }
}

impl fmt::Debug for Compressor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Compressor").finish_non_exhaustive()
    }
}
