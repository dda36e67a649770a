//! Bytes that are hidden in debug output.

use std::fmt;
use std::ops::Deref;

use bytes::Bytes;

use crate::codec::{Layout, Reader, Value, Writer};
use crate::schema::Type;

/// A key, a proof or a hashed password in a message. Debug output hides it, because malformed requests and records are
/// logged.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecretBytes(Bytes);

impl SecretBytes {
    /// The bytes themselves.
    pub fn into_bytes(self) -> Bytes {
        self.0
    }
}

impl Deref for SecretBytes {
    type Target = Bytes;

    fn deref(&self) -> &Bytes {
        &self.0
    }
}

impl<T: Into<Bytes>> From<T> for SecretBytes {
    fn from(bytes: T) -> Self {
        Self(bytes.into())
    }
}

impl fmt::Debug for SecretBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{} hidden bytes]", self.0.len())
    }
}

impl Value for SecretBytes {
    const TYPE: Type = Type::Bytes;

    fn read(reader: &mut Reader, layout: Layout) -> Self {
        Self(Bytes::read(reader, layout))
    }

    fn write(&self, writer: &mut Writer<'_>, layout: Layout) {
        self.0.write(writer, layout);
    }

    fn is_zero(&self) -> bool {
        self.0.is_empty()
    }
}
