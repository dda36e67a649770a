//! Decoding the bytes of text files and of standard input. All parts of Ottla use this module for it.
//!
//! - A byte-order mark is skipped.
//! - UTF-16 is detected by its byte-order mark or its first characters. UTF-32 is refused.
//! - All other text is UTF-8. Bytes that are not come from an unknown code page: [`decode`] refuses them with line and
//!   column; [`decode_lossy`] and [`StreamDecoder`] accept them, as Java does.
//! - `.properties` files are ISO 8859-1 as in Java, see [`Properties::parse`](crate::Properties::parse).
//!
//! Line ends are not changed; [`lines`] splits at those of Unix, Windows and old Macs.

mod lossy;
mod stream;

use std::borrow::Cow;

pub use lossy::decode_lossy;
pub use stream::StreamDecoder;

/// The encoding of a text, detected from its first bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    /// UTF-8 or a code page: one byte for each ASCII character.
    Bytes,
    Utf16(ByteOrder),
    Utf32,
}

/// Which byte of a UTF-16 unit comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ByteOrder {
    Little,
    Big,
}

/// Bytes that cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {problem}; save the file as UTF-8")]
pub struct TextError {
    /// Number of the line, from 1.
    pub line: usize,
    /// Number of the character in the line, from 1.
    pub column: usize,
    /// The cause.
    pub problem: TextProblem,
}

/// Why bytes cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TextProblem {
    /// Most likely a letter of a code page such as Windows-1252.
    #[error("the byte 0x{0:02X} is not valid UTF-8")]
    NotUtf8(u8),
    /// Half of a surrogate pair, or a single byte at the end.
    #[error("incomplete UTF-16 character")]
    HalfCharacter,
    /// Four bytes for each character.
    #[error("the file is UTF-32, which is not supported")]
    Utf32,
}

/// Decodes the text of a file.
///
/// # Errors
/// If its encoding cannot be detected.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    let (encoding, bytes) = detect(bytes);
    match encoding {
        Encoding::Bytes => std::str::from_utf8(bytes).map(Cow::Borrowed).map_err(|error| {
            // The bytes before the error are valid.
            let before = decode_lossy(&bytes[..error.valid_up_to()]);
            error_behind(&before, TextProblem::NotUtf8(bytes[error.valid_up_to()]))
        }),
        Encoding::Utf16(order) => decode_utf16(bytes, order).map(Cow::Owned),
        Encoding::Utf32 => Err(error_behind("", TextProblem::Utf32)),
    }
}

/// The lines of a text without their ends, each with its number from 1. A line ends with a line feed, a carriage
/// return, or both; there is no empty line after the last end.
pub fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut rest = Some(text).filter(|text| !text.is_empty());
    let next_line = move || {
        let text = rest.take()?;
        let Some(end) = text.find(['\n', '\r']) else { return Some(text) };
        let after = &text[end..];
        let after = after.strip_prefix("\r\n").unwrap_or_else(|| &after[1..]);
        rest = Some(after).filter(|after| !after.is_empty());
        Some(&text[..end])
    };
    (1..).zip(std::iter::from_fn(next_line))
}

/// The encoding detected from the first bytes, and the bytes after the byte-order mark.
pub(crate) fn detect(bytes: &[u8]) -> (Encoding, &[u8]) {
    match bytes {
        [0xef, 0xbb, 0xbf, text @ ..] => (Encoding::Bytes, text),
        [0xff, 0xfe, 0, 0, text @ ..] | [0, 0, 0xfe, 0xff, text @ ..] => (Encoding::Utf32, text),
        [0xff, 0xfe, text @ ..] => (Encoding::Utf16(ByteOrder::Little), text),
        [0xfe, 0xff, text @ ..] => (Encoding::Utf16(ByteOrder::Big), text),
        text => (unmarked_utf16(text).map_or(Encoding::Bytes, Encoding::Utf16), text),
    }
}

/// Detects UTF-16 without a byte-order mark: the first letters, which are ASCII in all our files, have a zero byte
/// each, always on the same side.
fn unmarked_utf16(text: &[u8]) -> Option<ByteOrder> {
    const LETTERS: usize = 16;
    let (letters, _) = text.as_chunks::<2>();
    let letters = &letters[..letters.len().min(LETTERS)];
    if letters.len() < 2 {
        return None;
    }
    let all = |is_letter: fn(&[u8; 2]) -> bool| letters.iter().all(is_letter);
    if all(|letter| letter[0] != 0 && letter[1] == 0) {
        Some(ByteOrder::Little)
    } else if all(|letter| letter[0] == 0 && letter[1] != 0) {
        Some(ByteOrder::Big)
    } else {
        None
    }
}

pub(crate) fn decode_utf16(bytes: &[u8], order: ByteOrder) -> Result<String, TextError> {
    let (units, half) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(units.len());
    for letter in char::decode_utf16(units.iter().map(|unit| order.unit(*unit))) {
        match letter {
            Ok(letter) => text.push(letter),
            Err(_) => return Err(error_behind(&text, TextProblem::HalfCharacter)),
        }
    }
    match half {
        [] => Ok(text),
        _ => Err(error_behind(&text, TextProblem::HalfCharacter)),
    }
}

impl ByteOrder {
    pub(crate) const fn unit(self, bytes: [u8; 2]) -> u16 {
        match self {
            Self::Little => u16::from_le_bytes(bytes),
            Self::Big => u16::from_be_bytes(bytes),
        }
    }
}

/// An error at the position after the decoded text.
fn error_behind(text: &str, problem: TextProblem) -> TextError {
    let is_open = text.is_empty() || text.ends_with(['\n', '\r']);
    let (line, last) = lines(text).last().unwrap_or((1, ""));
    match is_open && !text.is_empty() {
        true => TextError { line: line + 1, column: 1, problem },
        false => TextError { line, column: last.chars().count() + 1, problem },
    }
}
