//! Reads the fields of binary messages.

use bytes::{Buf, Bytes};
use bytestring::ByteString;

/// A message that breaks off or contradicts itself.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}: {field} at byte {offset}: {problem}")]
pub struct DecodeError {
    /// The kind of message, such as `Insert`.
    pub message: &'static str,
    /// What was read.
    pub field: &'static str,
    /// Where it begins in the message.
    pub offset: usize,
    /// What is wrong with it.
    pub problem: String,
}

/// Takes fields from the front of a message. Texts and values share its memory.
#[derive(Debug)]
pub(crate) struct Reader {
    message: &'static str,
    length: usize,
    bytes: Bytes,
}

impl Reader {
    pub(crate) const fn new(message: &'static str, bytes: Bytes) -> Self {
        Self { message, length: bytes.len(), bytes }
    }

    /// The kind of message is known only once its first byte is read.
    pub(crate) const fn is_now(&mut self, message: &'static str) {
        self.message = message;
    }

    pub(crate) fn error(&self, field: &'static str, problem: impl Into<String>) -> DecodeError {
        let offset = self.length - self.bytes.len();
        DecodeError { message: self.message, field, offset, problem: problem.into() }
    }

    pub(crate) fn bytes(&mut self, field: &'static str, length: usize) -> Result<Bytes, DecodeError> {
        if length > self.bytes.len() {
            return Err(self.cut_off(field, length));
        }
        Ok(self.bytes.split_to(length))
    }

    /// A copy costs less than a share of the message's memory.
    fn array<const N: usize>(&mut self, field: &'static str) -> Result<[u8; N], DecodeError> {
        let array = *self.bytes.first_chunk().ok_or_else(|| self.cut_off(field, N))?;
        self.bytes.advance(N);
        Ok(array)
    }

    #[cold]
    fn cut_off(&self, field: &'static str, length: usize) -> DecodeError {
        self.error(field, format!("{length} bytes expected, {} left", self.bytes.len()))
    }

    pub(crate) fn rest(&mut self) -> Bytes {
        std::mem::take(&mut self.bytes)
    }

    pub(crate) fn u8(&mut self, field: &'static str) -> Result<u8, DecodeError> {
        self.array(field).map(u8::from_be_bytes)
    }

    pub(crate) fn u16(&mut self, field: &'static str) -> Result<u16, DecodeError> {
        self.array(field).map(u16::from_be_bytes)
    }

    pub(crate) fn u32(&mut self, field: &'static str) -> Result<u32, DecodeError> {
        self.array(field).map(u32::from_be_bytes)
    }

    pub(crate) fn u64(&mut self, field: &'static str) -> Result<u64, DecodeError> {
        self.array(field).map(u64::from_be_bytes)
    }

    /// An integer of up to eight bytes, the lowest first.
    pub(crate) fn low_first(&mut self, field: &'static str, size: usize) -> Result<u64, DecodeError> {
        let Some(bytes) = self.bytes.get(..size.min(8)) else {
            return Err(self.cut_off(field, size));
        };
        let number = bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte));
        self.bytes.advance(size.min(8));
        Ok(number)
    }

    /// The number of bytes that are still to be read.
    pub(crate) const fn left(&self) -> usize {
        self.bytes.len()
    }

    /// Bytes behind their length.
    pub(crate) fn sized(&mut self, field: &'static str) -> Result<Bytes, DecodeError> {
        let length = self.u32(field)?;
        self.bytes(field, length as usize)
    }

    /// UTF-8, which both connections ask for.
    pub(crate) fn text(&mut self, field: &'static str) -> Result<ByteString, DecodeError> {
        let bytes = self.sized(field)?;
        self.utf8(field, bytes)
    }

    /// Text of this many bytes.
    pub(crate) fn utf8_of(&mut self, field: &'static str, length: usize) -> Result<ByteString, DecodeError> {
        let bytes = self.bytes(field, length)?;
        self.utf8(field, bytes)
    }

    /// Text that ends with a zero byte.
    pub(crate) fn terminated(&mut self, field: &'static str) -> Result<ByteString, DecodeError> {
        let bytes = self.terminated_bytes(field)?;
        self.utf8(field, bytes)
    }

    pub(crate) fn terminated_bytes(&mut self, field: &'static str) -> Result<Bytes, DecodeError> {
        let Some(end) = self.bytes.iter().position(|byte| *byte == 0) else {
            return Err(self.error(field, "the string has no terminating zero byte"));
        };
        let bytes = self.bytes.split_to(end);
        self.bytes.advance(1);
        Ok(bytes)
    }

    /// Checks that all was read.
    pub(crate) fn end(&self) -> Result<(), DecodeError> {
        if self.bytes.is_empty() {
            return Ok(());
        }
        Err(self.error("end", format!("{} unexpected bytes after the last field", self.bytes.len())))
    }

    fn utf8(&self, field: &'static str, bytes: Bytes) -> Result<ByteString, DecodeError> {
        ByteString::try_from(bytes).map_err(|_| self.error(field, "the text is not UTF-8"))
    }
}
