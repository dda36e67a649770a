//! Decompression into a reusable buffer, up to a limit.

use std::fmt;

use thiserror::Error;

use super::codec::Codec;
use super::decode::{Decode, Step};
use super::lz4::HeaderChecksum;
use super::output::{Failure, Output};
use super::stream::{Contexts, Stream};
use super::zstandard;

/// Decompresses records, one batch at a time, into its buffer.
///
/// Buffer and contexts are reused, so a long-lived instance, such as one for each thread, allocates only for larger
/// batches than before. Its memory is bounded by the limit plus the contexts.
pub struct Decompressor {
    limit: usize,
    space: Vec<u8>,
    contexts: Contexts,
}

/// Why data cannot be decompressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum DecompressError {
    /// The output exceeds the limit, as with a decompression bomb.
    #[error("{codec} data expands beyond the limit of {limit} bytes")]
    TooLarge {
        /// The codec.
        codec: Codec,
        /// The limit in bytes.
        limit: usize,
    },
    /// The stream is incomplete.
    #[error("{codec} data ends early")]
    Truncated {
        /// The codec.
        codec: Codec,
    },
    /// The stream violates its format.
    #[error("{codec} data is corrupt: {reason}")]
    Corrupt {
        /// The codec.
        codec: Codec,
        /// The violated rule.
        reason: &'static str,
    },
}

impl Decompressor {
    /// An instance whose output never exceeds `limit` bytes. Allocates nothing before it is used.
    pub fn with_limit(limit: usize) -> Self {
        Self { limit, space: Vec::new(), contexts: Contexts::default() }
    }

    /// Maximum number of decompressed bytes.
    pub const fn limit(&self) -> usize {
        self.limit
    }

    /// Size of the buffer in bytes, without the codecs' contexts.
    pub const fn retained_bytes(&self) -> usize {
        self.space.capacity()
    }

    /// Frees what exceeds `bytes` of the buffer, after an unusually large batch.
    pub fn shrink_to(&mut self, bytes: usize) {
        self.space.truncate(bytes);
        self.space.shrink_to(bytes);
    }

    /// Decompresses all of `input`.
    ///
    /// # Errors
    /// If it is no complete stream of the codec, or its output exceeds the limit.
    pub fn decompress(&mut self, codec: Codec, input: &[u8]) -> Result<&[u8], DecompressError> {
        self.run(codec, input, HeaderChecksum::Verified, self.limit)
    }

    /// Like [`Self::decompress`], with a lower limit. `None` also for data that [`Self::chunks`] might judge otherwise.
    pub(crate) fn decompress_small(&mut self, codec: Codec, input: &[u8], limit: usize) -> Option<&[u8]> {
        let limit = limit.min(self.limit);
        // Most data of this size would exceed the limit, and then be decompressed twice. In one piece, zstd checks neither the sizes of
        // blocks nor the distances of matches against the window, so it takes frames that the streams of consumers refuse.
        if input.len() > limit / 2 || codec == Codec::Zstd {
            return None;
        }
        self.run(codec, input, HeaderChecksum::Verified, limit).ok()
    }

    /// Like [`Self::decompress`] for messages of magic 0, whose producers computed a wrong checksum of the LZ4 header.
    ///
    /// # Errors
    /// As [`Self::decompress`].
    pub fn decompress_magic_0(&mut self, codec: Codec, input: &[u8]) -> Result<&[u8], DecompressError> {
        self.run(codec, input, HeaderChecksum::Ignored, self.limit)
    }

    fn run(
        &mut self,
        codec: Codec,
        input: &[u8],
        lz4_checksum: HeaderChecksum,
        limit: usize,
    ) -> Result<&[u8], DecompressError> {
        if codec == Codec::Zstd {
            let mut output = Output::new(&mut self.space, limit);
            match zstandard::decompress(self.contexts.zstd(), input, &mut output) {
                // When it decompresses at once, the library refuses some damaged frames that it accepts as a stream.
                // Kafka reads streams, so their result counts.
                Err(Failure::Corrupt(_)) => {}
                Err(failure) => return Err(explain(failure, codec, limit)),
                Ok(()) => {
                    let filled = output.filled();
                    return Ok(&self.space[..filled]);
                }
            }
        }
        let mut output = Output::new(&mut self.space, limit);
        let mut stream = self.contexts.stream(codec, input, lz4_checksum);
        stream.run(&mut output).map_err(|failure| explain(failure, codec, limit))?;
        Ok(output.finish())
    }

    /// Begins to decompress `input` in chunks, in memory that does not depend on the output's length.
    pub(crate) fn chunks<'a>(&'a mut self, codec: Codec, input: &'a [u8]) -> Chunks<'a> {
        let stream = self.contexts.stream(codec, input, HeaderChecksum::Verified);
        Chunks { codec, limit: self.limit, left: self.limit, space: &mut self.space, stream: Some(stream) }
    }
}

fn explain(failure: Failure, codec: Codec, limit: usize) -> DecompressError {
    match failure {
        Failure::TooLarge => DecompressError::TooLarge { codec, limit },
        Failure::Truncated => DecompressError::Truncated { codec },
        Failure::Corrupt(reason) => DecompressError::Corrupt { codec, reason },
    }
}

/// A compressed stream in chunks; each replaces the previous one.
pub(crate) struct Chunks<'a> {
    codec: Codec,
    limit: usize,
    left: usize,
    space: &'a mut Vec<u8>,
    /// `None` after the end or an error.
    stream: Option<Stream<'a>>,
}

impl Chunks<'_> {
    /// Reads the next chunk and returns its length; `None` at the end of the stream. See [`Self::bytes`].
    pub(crate) fn advance(&mut self) -> Result<Option<usize>, DecompressError> {
        while let Some(stream) = &mut self.stream {
            let mut output = Output::new(self.space, self.left);
            let step = stream.step(&mut output);
            let filled = output.filled();
            if step != Ok(Step::More) {
                self.stream = None;
            }
            step.map_err(|failure| explain(failure, self.codec, self.limit))?;
            self.left -= filled;
            if filled > 0 {
                return Ok(Some(filled));
            }
        }
        Ok(None)
    }

    /// The buffer; the chunk is at its start.
    #[inline(always)]
    pub(crate) fn bytes(&self) -> &[u8] {
        self.space
    }
}

impl fmt::Debug for Decompressor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Decompressor")
            .field("limit", &self.limit)
            .field("retained_bytes", &self.retained_bytes())
            .finish()
    }
}
