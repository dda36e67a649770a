//! Avro's binary encoding of single values.

use super::{InvalidData, Result};

/// Reads values of Avro one after the other.
#[derive(Debug, Clone)]
pub struct AvroReader<'a> {
    bytes: &'a [u8],
}

impl<'a> AvroReader<'a> {
    /// A reader of these bytes.
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self { bytes }
    }

    /// Checks that all bytes are read.
    ///
    /// # Errors
    ///
    /// Some are left over.
    pub fn end(&self) -> Result<()> {
        if self.bytes.is_empty() {
            return Ok(());
        }
        let left = self.bytes.len();
        Err(InvalidData::new(format!(
            "{left} bytes are left over: the data may have been written with another schema"
        )))
    }

    /// The bytes that are not read yet.
    pub const fn rest(&self) -> &'a [u8] {
        self.bytes
    }

    /// So many bytes: a fixed value, or a boolean.
    ///
    /// # Errors
    ///
    /// The bytes end before.
    #[inline]
    pub fn take(&mut self, length: usize) -> Result<&'a [u8]> {
        let (taken, rest) = self.bytes.split_at_checked(length).ok_or_else(InvalidData::cut_off)?;
        self.bytes = rest;
        Ok(taken)
    }

    /// So many bytes, such as those of a floating-point number, the lowest first.
    ///
    /// # Errors
    ///
    /// The bytes end before.
    #[inline]
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (taken, rest) = self.bytes.split_first_chunk().ok_or_else(InvalidData::cut_off)?;
        self.bytes = rest;
        Ok(*taken)
    }

    /// An `int` or a `long`.
    ///
    /// # Errors
    ///
    /// The bytes end before.
    #[inline]
    pub fn long(&mut self) -> Result<i64> {
        let value = crate::protobuf::take_varint(&mut self.bytes).ok_or_else(InvalidData::cut_off)?;
        Ok((value >> 1) as i64 ^ -((value & 1) as i64))
    }

    /// The content of `bytes` or a `string`.
    ///
    /// # Errors
    ///
    /// The bytes end before.
    #[inline]
    pub fn sized(&mut self) -> Result<&'a [u8]> {
        let length = usize::try_from(self.long()?).map_err(|_| InvalidData::cut_off())?;
        self.take(length)
    }

    /// The index of a union's type or an enum's symbol, of which there are `count`. `what` names them in errors.
    ///
    /// # Errors
    ///
    /// The index is too high, or the bytes end before.
    pub fn index(&mut self, count: usize, what: &str) -> Result<usize> {
        let index = self.long()?;
        let known = usize::try_from(index).ok().filter(|index| *index < count);
        known.ok_or_else(|| InvalidData::new(format!("{index} is not a valid index for {what}")))
    }

    /// The number of values in the next block of an array or a map; none after the last block.
    ///
    /// # Errors
    ///
    /// The bytes end before.
    pub fn block(&mut self) -> Result<Option<u64>> {
        let count = self.long()?;
        if count < 0 {
            // The size of the block in bytes.
            self.long()?;
        }
        Ok(Some(count.unsigned_abs()).filter(|count| *count > 0))
    }
}

/// Writes an `int` or a `long`.
#[inline]
pub fn put_avro_long(value: i64, out: &mut Vec<u8>) {
    crate::protobuf::put_varint((value << 1 ^ value >> 63) as u64, out);
}

/// Writes `bytes` or a `string`.
#[inline]
pub fn put_avro_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    put_avro_long(bytes.len() as i64, out);
    out.extend_from_slice(bytes);
}
