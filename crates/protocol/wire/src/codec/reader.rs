use bytes::Bytes;

use super::{Layout, STRING_MAX};
use crate::KafkaString;
use crate::error::{Cause, Fault};

/// Reads the values of a message in order.
///
/// Every length is checked against the remaining bytes before it is used. After the first fault the reader returns only
/// zero, empty and null values. So the generated code needs no error handling, and [`finish`](Self::finish) returns the
/// fault.
#[derive(Debug)]
pub struct Reader {
    bytes: Bytes,
    position: usize,
    fault: Option<Fault>,
}

impl Reader {
    /// A reader at the first of `bytes`.
    pub fn new(bytes: Bytes) -> Self {
        Self { bytes, position: 0, fault: None }
    }

    /// Offset of the next byte.
    pub fn position(&self) -> usize {
        self.position
    }

    /// Bytes left.
    pub fn remaining(&self) -> usize {
        self.bytes.len() - self.position
    }

    /// Whether a fault was found.
    #[inline]
    pub fn has_failed(&self) -> bool {
        self.fault.is_some()
    }

    /// The first fault, if there was one.
    pub(crate) fn check(&self) -> Result<(), Fault> {
        self.fault.map_or(Ok(()), Err)
    }

    /// The bytes that were not read.
    ///
    /// # Errors
    ///
    /// The bytes were malformed.
    pub fn finish(self) -> Result<Bytes, Fault> {
        self.check()?;
        Ok(self.bytes.slice(self.position..))
    }

    /// Reports that the value at `position` is malformed.
    #[cold]
    pub(crate) fn fail(&mut self, cause: Cause, position: usize) {
        self.fault.get_or_insert(Fault { cause, position });
        self.position = self.bytes.len();
    }

    /// Reports that the next value is longer than the remaining bytes.
    #[cold]
    fn truncated(&mut self, needed: usize) {
        self.fail(Cause::Truncated { needed, remaining: self.remaining() }, self.position);
    }

    /// The next `N` bytes.
    #[inline]
    pub fn array<const N: usize>(&mut self) -> [u8; N] {
        match self.bytes[self.position..].first_chunk() {
            Some(chunk) => {
                self.position += N;
                *chunk
            }
            None => {
                self.truncated(N);
                [0; N]
            }
        }
    }

    /// An unsigned varint of 32 bits: seven bits in each byte, the lowest first.
    #[inline]
    pub fn varint(&mut self) -> u32 {
        let bytes = &self.bytes[self.position..];
        if let [byte @ 0..=0x7f, ..] = *bytes {
            self.position += 1;
            return byte.into();
        }
        self.long_varint()
    }

    fn long_varint(&mut self) -> u32 {
        let bytes = &self.bytes[self.position..];
        let mut value = 0;
        for (index, &byte) in bytes.iter().take(5).enumerate() {
            // Bits beyond the 32nd are dropped, as in Kafka.
            value |= u32::from(byte & 0x7f) << (7 * index);
            if byte < 0x80 {
                self.position += index + 1;
                return value;
            }
        }
        match bytes.len() {
            len @ 0..5 => self.truncated(len + 1),
            _ => self.fail(Cause::VarintTooLong, self.position),
        }
        0
    }

    /// The next `len` bytes, shared with the message's buffer.
    pub fn slice(&mut self, len: usize) -> Bytes {
        let start = self.position;
        self.skip(len);
        if self.has_failed() { Bytes::new() } else { self.bytes.slice(start..self.position) }
    }

    /// Skips `len` bytes.
    pub(crate) fn skip(&mut self, len: usize) {
        match len > self.remaining() {
            true => self.truncated(len),
            false => self.position += len,
        }
    }

    /// The length before a string; `None` for null.
    pub(crate) fn string_len(&mut self, layout: Layout) -> Option<usize> {
        let start = self.position;
        let len = match layout.flexible {
            true => self.compact_len(),
            false => i32::from(i16::from_be_bytes(self.array())),
        };
        let len = usize::try_from(len).ok()?;
        if len > STRING_MAX {
            self.fail(Cause::StringTooLong(len), start);
            return None;
        }
        Some(len)
    }

    /// The length before bytes or record batches; `None` for null.
    pub(crate) fn bytes_len(&mut self, layout: Layout) -> Option<usize> {
        let len = match layout.flexible {
            true => self.compact_len(),
            false => i32::from_be_bytes(self.array()),
        };
        usize::try_from(len).ok()
    }

    /// The count before an array; `None` for null. Each element takes at least one byte.
    pub(crate) fn count(&mut self, layout: Layout) -> Option<usize> {
        let start = self.position;
        let count = self.bytes_len(layout)?;
        let remaining = self.remaining();
        if count > remaining {
            self.fail(Cause::CountTooLarge { count, remaining }, start);
            return None;
        }
        Some(count)
    }

    /// A length plus one. Every value that is negative in Java means null.
    fn compact_len(&mut self) -> i32 {
        (self.varint() as i32).wrapping_sub(1)
    }

    pub(crate) fn nullable_string(&mut self, layout: Layout) -> Option<KafkaString> {
        match self.string_len(layout)? {
            0 => Some(KafkaString::EMPTY),
            len => Some(KafkaString::from_bytes_lossy(self.slice(len))),
        }
    }

    pub(crate) fn nullable_bytes(&mut self, layout: Layout) -> Option<Bytes> {
        self.bytes_len(layout).map(|len| self.slice(len))
    }
}
