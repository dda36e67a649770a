//! Bytes that each matching record contains. Searching for them is much faster than decoding all records, most of which do not match.

use memchr::memmem::Finder;
use memchr::{memchr_iter, memchr2_iter};
use regex_syntax::hir::literal::{ExtractKind, Extractor, Literal};

/// Bytes of JSON and of text, the most frequent first.
const FREQUENT: &[u8] = b"\" ,:e0a1t2o3i4n5s6r7h8l9ducmfpg{}wybvk-_.[]xjqz/";

/// The maximum number of texts in one needle.
const TEXTS_MAX: usize = 16;

/// A sequence of bytes to search for.
#[derive(Debug, Clone)]
pub(crate) enum Needle {
    /// These bytes.
    Exact(Box<Finder<'static>>),
    /// This ASCII text in any case.
    AnyCase(AnyCase),
    /// A JSON number with an exponent.
    Exponent,
    /// At least one of these.
    OneOf(Vec<Self>),
}

/// An ASCII text that is found in any case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AnyCase {
    /// In lower case.
    text: Vec<u8>,
    /// The position of its rarest byte.
    rarest: usize,
}

impl Needle {
    pub(crate) fn exact(text: &str) -> Self {
        Self::Exact(Box::new(Finder::new(text.as_bytes()).into_owned()))
    }

    /// The texts with which every match of a regular expression begins or ends; none if there are too many.
    pub(crate) fn of_pattern(pattern: &str) -> Option<Self> {
        let parsed = regex_syntax::parse(pattern).ok()?;
        let texts = [ExtractKind::Prefix, ExtractKind::Suffix].map(|kind| {
            let texts = Extractor::new().kind(kind).extract(&parsed);
            texts.min_literal_len().filter(|len| *len > 1).map(|len| (len, texts))
        });
        let (_, texts) = texts.into_iter().flatten().max_by_key(|(len, _)| *len)?;
        let texts = texts.literals().filter(|texts| texts.len() <= TEXTS_MAX)?;
        let exact = |text: &Literal| Self::Exact(Box::new(Finder::new(text.as_bytes()).into_owned()));
        Some(Self::OneOf(texts.iter().map(exact).collect()))
    }

    pub(crate) fn is_in(&self, bytes: &[u8]) -> bool {
        match self {
            Self::Exact(finder) => finder.find(bytes).is_some(),
            Self::AnyCase(text) => text.is_in(bytes),
            Self::Exponent => has_exponent(bytes),
            Self::OneOf(needles) => needles.iter().any(|needle| needle.is_in(bytes)),
        }
    }
}

/// Whether the bytes contain a number with an exponent.
fn has_exponent(bytes: &[u8]) -> bool {
    /// The search can only stop after a whole chunk.
    const CHUNK: usize = 4096;
    let is_letter = |byte: u8| byte | 0x20 == b'e';
    (0..bytes.len()).step_by(CHUNK).any(|start| {
        let chunk = &bytes[start..bytes.len().min(start + CHUNK + 1)];
        // Without an early exit, the compiler vectorises this loop. Most texts have an `e`, but few have one after a digit.
        let has_pair = chunk
            .iter()
            .zip(&chunk[1..])
            .fold(false, |found, (digit, letter)| found | (digit.is_ascii_digit() & is_letter(*letter)));
        has_pair && (start + 1..start + chunk.len()).any(|at| is_letter(bytes[at]) && is_exponent(bytes, at))
    })
}

/// Whether the letter at this position belongs to a number such as `1.5E+3`, and not to a word or hexadecimal digits.
fn is_exponent(bytes: &[u8], at: usize) -> bool {
    let (before, after) = (&bytes[..at], &bytes[at + 1..]);
    if !before.last().is_some_and(u8::is_ascii_digit) {
        return false;
    }
    let start = before.iter().rposition(|byte| !byte.is_ascii_digit() && *byte != b'.');
    let start = start.map(|start| if before[start] == b'-' { start.wrapping_sub(1) } else { start });
    let after = after.strip_prefix(b"+").or_else(|| after.strip_prefix(b"-")).unwrap_or(after);
    let digits = after.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let is_between = |byte: Option<&u8>| byte.is_none_or(|byte| b" \t\r\n:,[]{}\"".contains(byte));
    digits > 0 && is_between(after.get(digits)) && is_between(start.and_then(|start| before.get(start)))
}

impl AnyCase {
    /// `text` must be ASCII, and not empty.
    pub(crate) fn new(text: &str) -> Self {
        assert!(text.is_ascii() && !text.is_empty(), "'{text}' is not ASCII text");
        let text = text.to_ascii_lowercase().into_bytes();
        let rarity =
            |byte: u8| FREQUENT.iter().position(|frequent| *frequent == byte).unwrap_or(FREQUENT.len());
        let rarest = (0..text.len()).max_by_key(|index| rarity(text[*index])).unwrap_or_default();
        Self { text, rarest }
    }

    pub(crate) fn is_in(&self, bytes: &[u8]) -> bool {
        let is_here = |at: usize| {
            let start = at.checked_sub(self.rarest)?;
            Some(bytes.get(start..start + self.text.len())?.eq_ignore_ascii_case(&self.text))
        };
        let byte = self.text[self.rarest];
        if byte.is_ascii_lowercase() {
            memchr2_iter(byte, byte.to_ascii_uppercase(), bytes).any(|at| is_here(at) == Some(true))
        } else {
            memchr_iter(byte, bytes).any(|at| is_here(at) == Some(true))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_found_in_any_case_and_position() {
        let text = AnyCase::new("ReFund-7");
        for found in ["refund-7", "a REFUND-7 b", "rerefund-7", "xrefund-7"] {
            assert!(text.is_in(found.as_bytes()), "{found}");
        }
        for other in ["", "f", "fund-7", "refund-", "refund 7", "refund-8"] {
            assert!(!text.is_in(other.as_bytes()), "{other}");
        }
    }

    #[test]
    fn exponents_in_numbers_only() {
        for found in [r#"{"a":1e2}"#, "[-1.5E+3]", "1e9", r#"{"a": "4E-1"}"#, "{\"a\":2e0\n}"] {
            assert!(Needle::Exponent.is_in(found.as_bytes()), "{found}");
        }
        for other in
            ["", "e", "1e", "{\"e\":1}", "550e8400-e29b-41d4-a716-4466554400e0", "x1e5", "1e5f", "a-1e5"]
        {
            assert!(!Needle::Exponent.is_in(other.as_bytes()), "{other}");
        }
    }

    #[test]
    fn one_of_several_needles() {
        let needle = Needle::OneOf(vec![Needle::exact("4711"), Needle::exact("\\u")]);
        assert!(needle.is_in(b"{\"id\":14711}") && needle.is_in(b"\\u0041") && !needle.is_in(b"4712"));
    }
}
