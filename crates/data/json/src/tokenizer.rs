//! Reads a text token by token. Each record passes through here, so the common steps are inlined into their callers.

use std::borrow::Cow;

use crate::{Problem, SyntaxError};

type Result<T, E = SyntaxError> = std::result::Result<T, E>;

/// Longer strings are tested in blocks of this many bytes, with vector instructions.
const BLOCK: usize = 64;

/// The kind of a value. Each is a bit, so that a set of them is a byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Kind {
    /// `null`
    Null = 1,
    /// `true` or `false`
    Boolean = 2,
    /// A number without a fraction or an exponent.
    Integer = 4,
    /// Any other number, even `1.0`.
    Fraction = 8,
    /// `"…"`
    String = 16,
    /// `[…]`
    Array = 32,
    /// `{…}`
    Object = 64,
}

/// What a text may have beyond RFC 8259.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// Nothing.
    Strict,
    /// `//` and `/* */`, as in Avro's schemas.
    Comments,
    /// Numbers such as `007`, as in Kafka Connect.
    LeadingZeros,
}

/// What becomes of half a surrogate pair, which is valid JSON but no character.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HalfPairs {
    /// It is an error.
    Refused,
    /// It becomes U+FFFD.
    Replaced,
}

/// A position in a text. The caller keeps track of open arrays and objects, and stops at the first [`SyntaxError`].
///
/// Most methods are inlined even without optimisation, where their locals take kilobytes of stack. A reader that recurses deeply
/// calls [`Self::value`] and [`Self::string`] from a function that does not recurse.
#[derive(Debug)]
pub struct Tokenizer<'a> {
    text: &'a str,
    at: usize,
    dialect: Dialect,
}

impl<'a> Tokenizer<'a> {
    /// The start of a text.
    #[inline]
    pub const fn new(text: &'a str, dialect: Dialect) -> Self {
        Self { text, at: 0, dialect }
    }

    /// The number of bytes read.
    #[inline]
    pub const fn offset(&self) -> usize {
        self.at
    }

    /// The text read since an offset.
    #[inline]
    pub fn since(&self, start: usize) -> &'a str {
        &self.text[start..self.at]
    }

    /// Reads a word, a number, or the opening quote or bracket of another value. Returns the value's kind and offset.
    #[inline(always)]
    pub fn value(&mut self) -> Result<(Kind, usize)> {
        let (byte, start) = (self.peek(), self.at);
        let is_word = |word: &[u8]| self.text.as_bytes()[start..].starts_with(word);
        let (kind, length) = match byte {
            Some(b'"') => (Kind::String, 1),
            Some(b'-' | b'0'..=b'9') => return Ok((self.number()?, start)),
            Some(b'{') => (Kind::Object, 1),
            Some(b'[') => (Kind::Array, 1),
            Some(b't') if is_word(b"true") => (Kind::Boolean, 4),
            Some(b'f') if is_word(b"false") => (Kind::Boolean, 5),
            Some(b'n') if is_word(b"null") => (Kind::Null, 4),
            Some(_) => return Err(self.unexpected(Problem::UnknownWord)),
            None => return Err(self.error(Problem::MissingValue)),
        };
        self.at += length;
        Ok((kind, start))
    }

    /// Moves to the next item of an open array, or closes the array and returns false.
    #[inline(always)]
    pub fn next_item(&mut self, is_first: bool) -> Result<bool> {
        self.next_part(is_first, b']', Problem::UnclosedArray)
    }

    /// Opens the string of an object's next key, or closes the object and returns false.
    #[inline(always)]
    pub fn next_key(&mut self, is_first: bool) -> Result<bool> {
        if !self.next_part(is_first, b'}', Problem::UnclosedObject)? {
            return Ok(false);
        }
        self.expect(b'"', Problem::MissingKey).map(|()| true)
    }

    /// Reads an object's next key with its colon, or closes the object.
    #[inline]
    pub fn key(&mut self, is_first: bool, half_pairs: HalfPairs) -> Result<Option<Cow<'a, str>>> {
        if !self.next_key(is_first)? {
            return Ok(None);
        }
        let key = self.string(half_pairs)?;
        self.colon()?;
        Ok(Some(key))
    }

    /// Reads the colon after a key.
    #[inline(always)]
    pub fn colon(&mut self) -> Result<()> {
        self.expect(b':', Problem::MissingColon)
    }

    /// Checks that only white space is left.
    #[inline]
    pub fn end(&mut self) -> Result<()> {
        if self.peek().is_none() { Ok(()) } else { Err(self.unexpected(Problem::TrailingText)) }
    }

    /// Reads an open string.
    #[inline(always)]
    pub fn string(&mut self, half_pairs: HalfPairs) -> Result<Cow<'a, str>> {
        let (start, mut unescaped) = (self.at, String::new());
        let has_escapes = self.unescape(half_pairs, Some(&mut unescaped))?;
        Ok(if has_escapes { unescaped.into() } else { self.text[start..self.at - 1].into() })
    }

    /// Reads an open string, and returns whether it has escapes. Only then does it append the content to `out`.
    #[inline(always)]
    pub fn unescape(&mut self, half_pairs: HalfPairs, out: Option<&mut String>) -> Result<bool> {
        let start = self.at;
        self.at = plain_end(self.text.as_bytes(), start);
        if self.take(b'"') {
            return Ok(false);
        }
        self.escapes(start, half_pairs, out).map(|()| true)
    }

    /// Checks a whole value of any depth, and returns its text.
    #[inline(always)]
    pub fn skip_value(&mut self) -> Result<&'a str> {
        let (kind, start) = self.value()?;
        match kind {
            Kind::String => self.skip_string()?,
            Kind::Array | Kind::Object => self.skip_container(kind)?,
            _ => {}
        }
        Ok(self.since(start))
    }

    /// Returns a member's value up to the comma or brace after it. It checks only strings and the number of brackets.
    pub fn skip_unchecked(&mut self) -> Result<&'a str> {
        self.peek();
        let (start, mut depth) = (self.at, 0_usize);
        while let Some(byte) = self.byte() {
            if depth == 0 && matches!(byte, b',' | b'}') {
                return Ok(self.since(start));
            }
            self.at += 1;
            match byte {
                b'"' => self.skip_string()?,
                b'{' | b'[' => depth += 1,
                b'}' | b']' => depth = depth.saturating_sub(1),
                _ => {}
            }
        }
        Err(self.error(Problem::UnclosedObject))
    }

    #[inline(always)]
    fn skip_string(&mut self) -> Result<()> {
        self.unescape(HalfPairs::Replaced, None).map(drop)
    }

    fn skip_container(&mut self, mut kind: Kind) -> Result<()> {
        let (mut enclosing, mut is_first) = (Vec::new(), true);
        loop {
            let has_next =
                if kind == Kind::Array { self.next_item(is_first)? } else { self.next_key(is_first)? };
            is_first = false;
            if !has_next {
                let Some(outer) = enclosing.pop() else { return Ok(()) };
                kind = outer;
                continue;
            }
            if kind == Kind::Object {
                self.skip_string()?;
                self.colon()?;
            }
            match self.value()?.0 {
                Kind::String => self.skip_string()?,
                inner @ (Kind::Array | Kind::Object) => {
                    enclosing.push(kind);
                    (kind, is_first) = (inner, true);
                }
                _ => {}
            }
        }
    }

    /// Reads the rest of a string that is plain from `start` to here.
    #[inline]
    fn escapes(
        &mut self,
        mut start: usize,
        half_pairs: HalfPairs,
        mut out: Option<&mut String>,
    ) -> Result<()> {
        let bytes = self.text.as_bytes();
        loop {
            if let Some(out) = &mut out {
                out.push_str(self.since(start));
            }
            if self.take(b'"') {
                return Ok(());
            }
            let (character, length) = match self.byte() {
                Some(b'\\') => escape(&bytes[self.at..], half_pairs)
                    .map_err(|error| SyntaxError { at: self.at + error.at, ..error })?,
                Some(_) => return Err(self.error(Problem::ControlCharacter)),
                None => return Err(self.error(Problem::UnclosedString)),
            };
            if let Some(out) = &mut out {
                out.push(character);
            }
            start = self.at + length;
            self.at = plain_end(bytes, start);
        }
    }

    #[inline(always)]
    fn number(&mut self) -> Result<Kind> {
        self.take(b'-');
        let starts_with_zero = self.byte() == Some(b'0');
        if self.digits()? > 1 && starts_with_zero && self.dialect != Dialect::LeadingZeros {
            return Err(self.error(Problem::LeadingZero));
        }
        let whole_end = self.at;
        if self.take(b'.') {
            self.digits()?;
        }
        if self.take(b'e') || self.take(b'E') {
            let _ = self.take(b'+') || self.take(b'-');
            self.digits()?;
        }
        Ok(if self.at == whole_end { Kind::Integer } else { Kind::Fraction })
    }

    #[inline(always)]
    fn digits(&mut self) -> Result<usize> {
        let count = self.text.as_bytes()[self.at..].iter().take_while(|byte| byte.is_ascii_digit()).count();
        self.at += count;
        if count == 0 { Err(self.error(Problem::MissingDigit)) } else { Ok(count) }
    }

    #[inline(always)]
    fn next_part(&mut self, is_first: bool, bracket: u8, problem: Problem) -> Result<bool> {
        if !is_first && self.take(b',') {
            return Ok(true);
        }
        if self.peek() == Some(bracket) {
            self.at += 1;
            return Ok(false);
        }
        if is_first { Ok(true) } else { self.expect(b',', problem).map(|()| true) }
    }

    #[inline(always)]
    fn expect(&mut self, byte: u8, problem: Problem) -> Result<()> {
        // Most records have no white space.
        if self.byte() != Some(byte) && self.peek() != Some(byte) {
            return Err(self.unexpected(problem));
        }
        self.at += 1;
        Ok(())
    }

    /// The next byte after white space and comments.
    #[inline]
    fn peek(&mut self) -> Option<u8> {
        loop {
            match self.byte() {
                Some(b' ' | b'\n' | b'\t' | b'\r') => self.at += 1,
                Some(b'/') if let Some(length) = self.comment_length() => self.at += length,
                byte => return byte,
            }
        }
    }

    #[cold]
    fn comment_length(&self) -> Option<usize> {
        let rest = self.text.get(self.at..).filter(|_| self.dialect == Dialect::Comments)?;
        if rest.starts_with("//") {
            return Some(rest.find('\n').unwrap_or(rest.len()));
        }
        Some(rest.strip_prefix("/*")?.find("*/")? + 4)
    }

    #[inline]
    fn byte(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    #[inline]
    fn take(&mut self, byte: u8) -> bool {
        let is_next = self.byte() == Some(byte);
        if is_next {
            self.at += 1;
        }
        is_next
    }

    /// The error for a byte that [`Self::peek`] has stopped at.
    #[inline]
    fn unexpected(&self, problem: Problem) -> SyntaxError {
        let is_comment = self.dialect == Dialect::Comments && self.byte() == Some(b'/');
        self.error(if is_comment { Problem::UnclosedComment } else { problem })
    }

    #[cold]
    #[inline]
    const fn error(&self, problem: Problem) -> SyntaxError {
        SyntaxError { problem, at: self.at }
    }
}

/// The place of the next quote, backslash or control character, or the end. It tests eight bytes at once.
#[inline]
fn plain_end(bytes: &[u8], mut at: usize) -> usize {
    const ONES: u64 = u64::MAX / 255;
    // Sets the high bit of the first byte that is below the limit; later bytes may be wrong.
    let below = |word: u64, limit: u64| word.wrapping_sub(ONES * limit) & !word & (ONES * 0x80);
    let long = at + BLOCK;
    while let Some(word) = bytes[at..].first_chunk() {
        let word = u64::from_le_bytes(*word);
        let found = below(word, 0x20) | below(word ^ (ONES * 0x22), 1) | below(word ^ (ONES * 0x5c), 1);
        if found != 0 {
            return at + found.trailing_zeros() as usize / 8;
        }
        at += 8;
        if at == long {
            at += plain_blocks(&bytes[at..]);
        }
    }
    at + bytes[at..].iter().take_while(|byte| !matches!(byte, b'"' | b'\\' | ..0x20)).count()
}

/// The length of the whole blocks without a quote, backslash or control character.
#[cold]
fn plain_blocks(bytes: &[u8]) -> usize {
    BLOCK * bytes.as_chunks::<BLOCK>().0.iter().take_while(|block| is_plain(*block)).count()
}

/// Whether a JSON text can have these bytes as they are, without escapes.
#[inline]
pub fn is_plain(bytes: &[u8]) -> bool {
    // Without an early end, the compiler checks many bytes at once.
    bytes.iter().fold(true, |is_plain, byte| is_plain & (*byte >= b' ') & (*byte != b'"') & (*byte != b'\\'))
}

/// The character and the length of the escape that the bytes begin with.
#[inline]
pub fn escape(bytes: &[u8], half_pairs: HalfPairs) -> Result<(char, usize)> {
    let error = |problem, at| SyntaxError { problem, at };
    let unit = |at: usize| {
        let digits = bytes.get(at..at + 6)?.strip_prefix(b"\\u")?;
        digits.iter().try_fold(0, |value, digit| Some(value << 4 | char::from(*digit).to_digit(16)?))
    };
    let character = match bytes.get(1).unwrap_or(&0) {
        byte @ (b'"' | b'\\' | b'/') => char::from(*byte),
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        b'u' => {
            let (code, length) = match (unit(0).ok_or_else(|| error(Problem::ShortEscape, 1))?, unit(6)) {
                (high @ 0xd800..0xdc00, Some(low @ 0xdc00..0xe000)) => {
                    (0x10000 + ((high & 0x3ff) << 10 | low & 0x3ff), 12)
                }
                (code, _) => (code, 6),
            };
            let replacement = (half_pairs == HalfPairs::Replaced).then_some(char::REPLACEMENT_CHARACTER);
            let character = char::from_u32(code).or(replacement);
            return Ok((character.ok_or_else(|| error(Problem::HalfPair, length))?, length));
        }
        _ => return Err(error(Problem::UnknownEscape, 1)),
    };
    Ok((character, 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_dialect_allows_only_its_own_extension() {
        let problems = |text| {
            [Dialect::Strict, Dialect::Comments, Dialect::LeadingZeros]
                .map(|dialect| Tokenizer::new(text, dialect).skip_value().err().map(|error| error.problem))
        };
        let (zero, array) = (Some(Problem::LeadingZero), Some(Problem::UnclosedArray));
        assert_eq!(problems("[-01]"), [zero, zero, None]);
        assert_eq!(problems("[1 /**/]"), [array, None, array]);
        assert_eq!(problems("[1 /*/]"), [array, Some(Problem::UnclosedComment), array]);
    }

    #[test]
    fn special_byte_is_found_at_each_offset() {
        for at in 0..4 * BLOCK {
            for special in *b"\"\\\x1f" {
                let mut bytes = "ä ]".repeat(BLOCK).into_bytes();
                bytes[at] = special;
                assert_eq!(plain_end(&bytes, 0), at);
            }
        }
    }

    #[test]
    fn skipping_has_no_limit_of_depth() {
        let text = r#"[{"":"#.repeat(50_000) + "1" + &"}]".repeat(50_000);
        assert_eq!(Tokenizer::new(&text, Dialect::Strict).skip_value(), Ok(&*text));
    }
}
