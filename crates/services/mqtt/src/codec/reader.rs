//! Takes values off the front of a packet.

use bytes::Bytes;

use super::fault::Fault;
use super::value::Value;

/// The rest of a packet. Strings and payloads that are read from it share its memory.
#[derive(Debug)]
pub(super) struct Reader(Bytes);

impl Reader {
    pub(super) fn new(bytes: Bytes) -> Self {
        Self(bytes)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn take(&mut self, length: usize) -> Result<Bytes, Fault> {
        if self.0.len() < length {
            return Err(Fault::malformed(format!("ends after {} of {length} bytes", self.0.len())));
        }
        Ok(self.0.split_to(length))
    }

    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        let mut array = [0; N];
        array.copy_from_slice(&self.take(N)?);
        Ok(array)
    }

    pub(super) fn byte(&mut self) -> Result<u8, Fault> {
        self.array().map(|[byte]| byte)
    }

    /// Reads a value. Errors name it.
    pub(super) fn read<T: Value>(&mut self, name: &str) -> Result<T, Fault> {
        T::read(self).map_err(|fault| fault.within(name))
    }

    pub(super) fn rest(&mut self) -> Bytes {
        std::mem::take(&mut self.0)
    }

    pub(super) fn finish(self) -> Result<(), Fault> {
        match self.0.len() {
            0 => Ok(()),
            left => Err(Fault::malformed(format!("{left} bytes too many"))),
        }
    }
}
