//! Reading properties.

use crate::lines::{LogicalLine, LogicalLines, is_space};
use crate::text::{Encoding, TextError, TextProblem, decode_utf16, detect};

/// A key and its value, with their position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The key, unescaped.
    pub key: String,
    /// The value, unescaped, including trailing space.
    pub value: String,
    /// Number of the key's line, from 1.
    pub line: usize,
}

/// The entries of a file, in order and with duplicates.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Properties {
    /// All entries in the order of the file.
    pub entries: Vec<Entry>,
    /// Entries that were probably meant to be UTF-8.
    pub misread: Vec<Misread>,
}

/// An entry in UTF-8. Java, and Ottla as well, reads each byte as one character: `Zürich` becomes `ZÃ¼rich`. The value
/// is left out because it may be a password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "line {line}: {key} is encoded in UTF-8, but is read as ISO 8859-1 as in Java, which changes its \
     non-ASCII characters; write them as \\uXXXX"
)]
pub struct Misread {
    /// Number of the entry's first line, from 1.
    pub line: usize,
    /// The key as it was read.
    pub key: String,
}

/// Bytes that are no valid `.properties` file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {problem}")]
pub struct ParseError {
    /// Number of the invalid entry's first line, from 1.
    pub line: usize,
    /// The cause.
    pub problem: Problem,
}

/// What is wrong with a line. Its text is left out because it may be a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// `\u` without four hexadecimal digits, which Java refuses as well.
    #[error("malformed \\uxxxx encoding, four hexadecimal digits must follow \\u")]
    MalformedEscape,
    /// Half of a surrogate pair. Java accepts it, but it is no valid character.
    #[error("incomplete surrogate pair: a second \\u escape must follow")]
    LoneSurrogate,
    /// Bytes that are no text.
    #[error("{0}; save the file as UTF-8")]
    NotText(TextProblem),
}

impl From<TextError> for ParseError {
    fn from(error: TextError) -> Self {
        Self { line: error.line, problem: Problem::NotText(error.problem) }
    }
}

impl Properties {
    /// Parses the bytes of a file. As in Java, each byte is a character of ISO 8859-1, and others are written as `\u`
    /// escapes. A byte-order mark is skipped. UTF-16, which Java cannot read, is supported.
    ///
    /// # Errors
    /// If a `\u` escape is malformed or is half a character, or the file ends within a character of UTF-16.
    pub fn parse(bytes: &[u8]) -> Result<Self, ParseError> {
        let (encoding, bytes) = detect(bytes);
        match encoding {
            Encoding::Bytes => {
                let file: Vec<char> = bytes.iter().copied().map(char::from).collect();
                let misread = LogicalLines::new(&file).filter(|line| is_utf8(&line.text)).map(misread);
                Ok(Self { misread: misread.collect::<Result<_, _>>()?, ..Self::of(&file)? })
            }
            Encoding::Utf16(order) => Self::parse_text(&decode_utf16(bytes, order)?),
            Encoding::Utf32 => Err(ParseError { line: 1, problem: Problem::NotText(TextProblem::Utf32) }),
        }
    }

    /// Parses text, as `Properties.load` does with a `Reader`.
    ///
    /// # Errors
    /// If a `\u` escape is malformed or is half a character.
    pub fn parse_text(text: &str) -> Result<Self, ParseError> {
        Self::of(&text.chars().collect::<Vec<char>>())
    }

    fn of(file: &[char]) -> Result<Self, ParseError> {
        let entries = LogicalLines::new(file).map(|line| entry(&line)).collect::<Result<_, _>>()?;
        Ok(Self { entries, misread: Vec::new() })
    }

    /// The last entry with this key; earlier ones are ignored.
    pub fn get(&self, key: &str) -> Option<&Entry> {
        self.entries.iter().rev().find(|entry| entry.key == key)
    }
}

/// Whether characters that were read as bytes are UTF-8 beyond ASCII. Hardly any text in ISO 8859-1 is.
fn is_utf8(text: &[char]) -> bool {
    let bytes: Option<Vec<u8>> = text.iter().map(|c| u8::try_from(u32::from(*c)).ok()).collect();
    !text.iter().all(char::is_ascii) && bytes.is_some_and(|bytes| std::str::from_utf8(&bytes).is_ok())
}

fn misread(line: LogicalLine) -> Result<Misread, ParseError> {
    Ok(Misread { line: line.number, key: entry(&line)?.key })
}

fn entry(line: &LogicalLine) -> Result<Entry, ParseError> {
    let (key, value) = split(&line.text);
    let at = |problem| ParseError { line: line.number, problem };
    Ok(Entry { key: unescape(key).map_err(at)?, value: unescape(value).map_err(at)?, line: line.number })
}

/// Splits a logical line into key and value at the first unescaped `=`, `:` or space.
fn split(text: &[char]) -> (&[char], &[char]) {
    let mut escaped = false;
    let ends_key = |c: &char| {
        let ends = !escaped && (matches!(c, '=' | ':') || is_space(*c));
        escaped = *c == '\\' && !escaped;
        ends
    };
    let key_length = text.iter().position(ends_key).unwrap_or(text.len());
    let (key, rest) = text.split_at(key_length);
    let rest = trim_start(rest);
    match rest {
        ['=' | ':', value @ ..] => (key, trim_start(value)),
        value => (key, value),
    }
}

fn trim_start(text: &[char]) -> &[char] {
    &text[text.iter().take_while(|c| is_space(**c)).count()..]
}

fn unescape(text: &[char]) -> Result<String, Problem> {
    // Java's characters are UTF-16, so two escapes can form one character.
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut rest = text;
    while let [c, tail @ ..] = rest {
        rest = tail;
        if *c != '\\' {
            units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
            continue;
        }
        let [escape, tail @ ..] = rest else { break };
        rest = tail;
        let unit = match escape {
            'u' => {
                let (digits, tail) = rest.split_at_checked(4).ok_or(Problem::MalformedEscape)?;
                rest = tail;
                unit_of(digits).ok_or(Problem::MalformedEscape)?
            }
            't' => u16::from(b'\t'),
            'n' => u16::from(b'\n'),
            'r' => u16::from(b'\r'),
            'f' => 0xc,
            other => {
                units.extend_from_slice(other.encode_utf16(&mut [0; 2]));
                continue;
            }
        };
        units.push(unit);
    }
    String::from_utf16(&units).map_err(|_| Problem::LoneSurrogate)
}

fn unit_of(digits: &[char]) -> Option<u16> {
    digits.iter().try_fold(0u16, |unit, digit| Some(unit << 4 | digit.to_digit(16)? as u16))
}
