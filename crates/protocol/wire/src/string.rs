use std::borrow::Borrow;
use std::fmt;
use std::ops::Deref;

use bytes::Bytes;
use bytestring::ByteString;

/// A string of a message, in UTF-8. It shares the buffer from which it was decoded.
///
/// A decoded string keeps the whole frame in memory. [Detach](Self::detach) strings that are kept longer than their
/// request.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct KafkaString(ByteString);

impl KafkaString {
    /// The empty string.
    pub const EMPTY: Self = Self(ByteString::new());

    /// A static string, which is not copied.
    pub const fn from_static(text: &'static str) -> Self {
        Self(ByteString::from_static(text))
    }

    /// Converts `bytes` to a string. Malformed UTF-8 is replaced by U+FFFD as in Java.
    ///
    /// Java replaces a surrogate encoded in three bytes by one U+FFFD; the Unicode recommendation and Rust use three.
    pub fn from_bytes_lossy(bytes: Bytes) -> Self {
        match ByteString::try_from(bytes.clone()) {
            Ok(text) => Self(text),
            Err(_) => Self(replace_malformed(&bytes).into()),
        }
    }

    /// The string itself.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The UTF-8 bytes, shared.
    pub fn as_bytes(&self) -> &Bytes {
        self.0.as_bytes()
    }

    /// A copy with a buffer of its own.
    pub fn detach(&self) -> Self {
        Self(ByteString::from(self.as_str()))
    }
}

/// Decodes as `new String(bytes, UTF_8)` does in Java.
fn replace_malformed(mut bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    while !bytes.is_empty() {
        let error = match std::str::from_utf8(bytes) {
            Ok(rest) => {
                text.push_str(rest);
                break;
            }
            Err(error) => error,
        };
        let (valid, rest) = bytes.split_at(error.valid_up_to());
        text.push_str(std::str::from_utf8(valid).unwrap_or_default());
        text.push(char::REPLACEMENT_CHARACTER);
        let malformed = match rest {
            [0xed, 0xa0..=0xbf, 0x80..=0xbf, ..] => 3,
            [0xed, 0xa0..=0xbf, ..] => 2,
            _ => error.error_len().unwrap_or(rest.len()),
        };
        bytes = &rest[malformed..];
    }
    text
}

impl Deref for KafkaString {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl Borrow<str> for KafkaString {
    fn borrow(&self) -> &str {
        self
    }
}

impl AsRef<str> for KafkaString {
    fn as_ref(&self) -> &str {
        self
    }
}

impl From<&str> for KafkaString {
    fn from(text: &str) -> Self {
        Self(text.into())
    }
}

impl From<String> for KafkaString {
    fn from(text: String) -> Self {
        Self(text.into())
    }
}

impl From<KafkaString> for String {
    fn from(text: KafkaString) -> Self {
        text.as_str().to_owned()
    }
}

impl PartialEq<str> for KafkaString {
    fn eq(&self, other: &str) -> bool {
        self.as_str() == other
    }
}

impl PartialEq<&str> for KafkaString {
    fn eq(&self, other: &&str) -> bool {
        self.as_str() == *other
    }
}

impl fmt::Display for KafkaString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self.as_str(), f)
    }
}

impl fmt::Debug for KafkaString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}
