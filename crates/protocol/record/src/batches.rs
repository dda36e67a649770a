//! The batches in a sequence of bytes, such as a segment or a request.

use thiserror::Error;

use crate::batch::Batch;
use crate::error::BatchError;
use crate::header::BatchPrefix;
use crate::patch::BatchMut;

/// Iterator over the batches in borrowed bytes.
///
/// `None` means that the last byte belongs to the last batch. If the remaining bytes are no complete batch, the last
/// item is an error with their position. [`BatchesError::is_truncated`] says whether a batch is incomplete, which Kafka
/// treats as the end, or the bytes are garbage.
#[derive(Clone, Debug)]
pub struct Batches<'a> {
    bytes: &'a [u8],
    position: usize,
    failed: bool,
}

impl<'a> Batches<'a> {
    /// The batches from the start of `bytes`.
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, position: 0, failed: false }
    }

    /// Position of the next batch: the number of bytes in complete batches so far.
    pub const fn position(&self) -> usize {
        self.position
    }
}

impl<'a> Iterator for Batches<'a> {
    type Item = Result<Batch<'a>, BatchesError>;

    fn next(&mut self) -> Option<Self::Item> {
        let rest = &self.bytes[self.position..];
        if rest.is_empty() || self.failed {
            return None;
        }
        match Batch::parse(rest) {
            Ok(batch) => {
                self.position += batch.size_in_bytes();
                Some(Ok(batch))
            }
            Err(cause) => {
                self.failed = true;
                Some(Err(BatchesError { position: self.position, cause }))
            }
        }
    }
}

/// Iterator over batches that can be changed in place, otherwise like [`Batches`]. It fails at legacy messages, which
/// cannot be appended any more.
#[derive(Debug)]
pub struct BatchesMut<'a> {
    bytes: &'a mut [u8],
    position: usize,
}

impl<'a> BatchesMut<'a> {
    /// The batches from the start of `bytes`.
    pub const fn new(bytes: &'a mut [u8]) -> Self {
        Self { bytes, position: 0 }
    }
}

impl<'a> Iterator for BatchesMut<'a> {
    type Item = Result<BatchMut<'a>, BatchesError>;

    fn next(&mut self) -> Option<Self::Item> {
        let bytes = std::mem::take(&mut self.bytes);
        if bytes.is_empty() {
            return None;
        }
        let position = self.position;
        let size = match BatchPrefix::parse(bytes) {
            Ok(prefix) => prefix.size_in_bytes.min(bytes.len()),
            Err(cause) => return Some(Err(BatchesError { position, cause })),
        };
        let (batch, rest) = bytes.split_at_mut(size);
        match BatchMut::parse(batch) {
            Ok(batch) => {
                self.bytes = rest;
                self.position += size;
                Some(Ok(batch))
            }
            Err(cause) => Some(Err(BatchesError { position, cause })),
        }
    }
}

/// The bytes from `position` on are no complete batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("at byte {position}: {cause}")]
pub struct BatchesError {
    /// Position of the batch.
    pub position: usize,
    /// The cause.
    pub cause: BatchError,
}

impl BatchesError {
    /// Whether the bytes end within a batch, and are not garbage.
    pub const fn is_truncated(&self) -> bool {
        self.cause.is_truncated()
    }
}
