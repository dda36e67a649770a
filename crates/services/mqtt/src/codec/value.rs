//! The standard's data types.

use std::fmt;
use std::num::{NonZeroU16, NonZeroU32};

use bytes::Bytes;
use bytestring::ByteString;

use super::fault::Fault;
use super::reader::Reader;
use super::sink::Sink;

/// The largest number that fits into a variable byte integer, and so the longest packet without its first bytes.
pub(super) const VARIABLE_MAX: u32 = 268_435_455;

/// A type with one form on the wire.
pub(super) trait Value: Sized {
    fn read(reader: &mut Reader) -> Result<Self, Fault>;
    fn write(&self, sink: &mut impl Sink);
}

/// A flag in a byte of its own.
impl Value for bool {
    fn read(reader: &mut Reader) -> Result<Self, Fault> {
        match reader.byte()? {
            0 => Ok(false),
            1 => Ok(true),
            other => Err(Fault::protocol(format!("is {other}, but must be 0 or 1"))),
        }
    }

    fn write(&self, sink: &mut impl Sink) {
        sink.put(&[u8::from(*self)]);
    }
}

impl Value for u16 {
    fn read(reader: &mut Reader) -> Result<Self, Fault> {
        reader.array().map(Self::from_be_bytes)
    }

    fn write(&self, sink: &mut impl Sink) {
        sink.put(&self.to_be_bytes());
    }
}

impl Value for u32 {
    fn read(reader: &mut Reader) -> Result<Self, Fault> {
        reader.array().map(Self::from_be_bytes)
    }

    fn write(&self, sink: &mut impl Sink) {
        sink.put(&self.to_be_bytes());
    }
}

impl Value for NonZeroU16 {
    fn read(reader: &mut Reader) -> Result<Self, Fault> {
        Self::new(u16::read(reader)?).ok_or_else(|| Fault::protocol("must not be 0"))
    }

    fn write(&self, sink: &mut impl Sink) {
        self.get().write(sink);
    }
}

impl Value for NonZeroU32 {
    fn read(reader: &mut Reader) -> Result<Self, Fault> {
        Self::new(u32::read(reader)?).ok_or_else(|| Fault::protocol("must not be 0"))
    }

    fn write(&self, sink: &mut impl Sink) {
        self.get().write(sink);
    }
}

/// A number in one to four bytes of seven bits, lowest first, as short as possible.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Variable(pub(super) u32);

impl Value for Variable {
    fn read(reader: &mut Reader) -> Result<Self, Fault> {
        let mut value = 0;
        for place in 0..4 {
            let byte = reader.byte()?;
            value |= u32::from(byte & 0x7f) << (7 * place);
            if byte & 0x80 == 0 {
                if byte == 0 && place > 0 {
                    return Err(Fault::malformed("is not encoded in the minimum number of bytes"));
                }
                return Ok(Self(value));
            }
        }
        Err(Fault::malformed("has more than four bytes"))
    }

    fn write(&self, sink: &mut impl Sink) {
        let mut left = self.0;
        while left >= 0x80 {
            sink.put(&[left.to_le_bytes()[0] | 0x80]);
            left >>= 7;
        }
        sink.put(&[left.to_le_bytes()[0]]);
    }
}

/// The number that a client gives to a subscription, to find it again in messages. It is never 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SubscriptionId(pub NonZeroU32);

impl Value for SubscriptionId {
    fn read(reader: &mut Reader) -> Result<Self, Fault> {
        let Variable(id) = Variable::read(reader)?;
        NonZeroU32::new(id).map(Self).ok_or_else(|| Fault::protocol("must not be 0"))
    }

    fn write(&self, sink: &mut impl Sink) {
        if self.0.get() > VARIABLE_MAX {
            sink.refuse();
        }
        Variable(self.0.get()).write(sink);
    }
}

/// Bytes behind a length of two bytes.
impl Value for Bytes {
    fn read(reader: &mut Reader) -> Result<Self, Fault> {
        let length = u16::read(reader)?;
        reader.take(length.into())
    }

    fn write(&self, sink: &mut impl Sink) {
        match u16::try_from(self.len()) {
            Ok(length) => length.write(sink),
            Err(_) => sink.refuse(),
        }
        sink.put(self);
    }
}

impl Value for ByteString {
    fn read(reader: &mut Reader) -> Result<Self, Fault> {
        let text = Self::try_from(Bytes::read(reader)?).map_err(|_| Fault::malformed("is not UTF-8"))?;
        if text.as_bytes().contains(&0) {
            return Err(Fault::malformed("contains the null character"));
        }
        Ok(text)
    }

    fn write(&self, sink: &mut impl Sink) {
        if self.as_bytes().contains(&0) {
            sink.refuse();
        }
        self.as_bytes().write(sink);
    }
}

impl Value for (ByteString, ByteString) {
    fn read(reader: &mut Reader) -> Result<Self, Fault> {
        Ok((ByteString::read(reader)?, ByteString::read(reader)?))
    }

    fn write(&self, sink: &mut impl Sink) {
        self.0.write(sink);
        self.1.write(sink);
    }
}

/// Bytes that debug output leaves out.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Secret(pub Bytes);

impl Value for Secret {
    fn read(reader: &mut Reader) -> Result<Self, Fault> {
        Bytes::read(reader).map(Self)
    }

    fn write(&self, sink: &mut impl Sink) {
        self.0.write(sink);
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("[hidden]")
    }
}
