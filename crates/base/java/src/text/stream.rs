//! Decoding text that arrives in pieces, such as standard input.

use std::borrow::Cow;

use super::{ByteOrder, Encoding, detect};

/// Converts the pieces of a stream to UTF-8: removes a byte-order mark and converts UTF-16.
///
/// Bytes of other encodings are not changed; use [`decode_lossy`](super::decode_lossy) on each line.
#[derive(Debug, Default)]
pub struct StreamDecoder {
    encoding: Option<Encoding>,
    /// Bytes that can only be decoded together with the next piece.
    held: Vec<u8>,
}

impl StreamDecoder {
    /// Decodes the next piece. Returns nothing if more bytes are needed.
    pub fn decode<'a>(&mut self, piece: &'a [u8]) -> Cow<'a, [u8]> {
        if self.held.is_empty() && self.encoding == Some(Encoding::Bytes) {
            return Cow::Borrowed(piece);
        }
        let mut bytes = std::mem::take(&mut self.held);
        bytes.extend_from_slice(piece);
        let Some(encoding) = self.encoding else {
            if is_undecided(&bytes) {
                self.held = bytes;
                return Cow::Borrowed(&[]);
            }
            let (encoding, text) = detect(&bytes);
            self.encoding = Some(encoding);
            return Cow::Owned(self.translate(encoding, text));
        };
        Cow::Owned(self.translate(encoding, &bytes))
    }

    /// The remaining bytes at the end of the stream.
    pub fn finish(&mut self) -> Vec<u8> {
        let held = std::mem::take(&mut self.held);
        match self.encoding {
            Some(Encoding::Utf16(_)) if !held.is_empty() => {
                char::REPLACEMENT_CHARACTER.to_string().into_bytes()
            }
            _ => held,
        }
    }

    /// Whether the stream was detected as UTF-16.
    pub fn is_utf16(&self) -> bool {
        matches!(self.encoding, Some(Encoding::Utf16(_)))
    }

    fn translate(&mut self, encoding: Encoding, text: &[u8]) -> Vec<u8> {
        match encoding {
            Encoding::Utf16(order) => self.translate_utf16(order, text),
            // UTF-32 is not expected in a pipe; its bytes are not changed.
            Encoding::Bytes | Encoding::Utf32 => text.to_vec(),
        }
    }

    fn translate_utf16(&mut self, order: ByteOrder, text: &[u8]) -> Vec<u8> {
        let (units, half) = text.as_chunks::<2>();
        let is_first_half = |unit: &[u8; 2]| (0xd800..0xdc00).contains(&order.unit(*unit));
        let whole = units.len() - usize::from(units.last().is_some_and(is_first_half));
        self.held = [units[whole..].as_flattened(), half].concat();
        let units = units[..whole].iter().map(|unit| order.unit(*unit));
        let letters = char::decode_utf16(units).map(|letter| letter.unwrap_or(char::REPLACEMENT_CHARACTER));
        letters.collect::<String>().into_bytes()
    }
}

/// Whether the first bytes may be the beginning of a byte-order mark or of UTF-16. A single line feed is not, so that
/// an empty line typed by a person is passed on at once.
fn is_undecided(bytes: &[u8]) -> bool {
    match bytes {
        [] | [0xef, 0xbb] => true,
        [byte] => *byte != b'\n',
        // Possibly the first of two ASCII letters in UTF-16.
        [_, 0] | [0, _] | [_, 0, _] | [0, _, _] => true,
        _ => false,
    }
}
