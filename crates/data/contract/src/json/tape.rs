//! Parses JSON into one flat list of tokens that point into the text.

use super::names::hash;
use super::number::Number;
use crate::NESTING_MAX;
use crate::violation::{Violation, shortened};

/// How much of a key a path shows.
pub(super) const KEY_SHOWN: usize = 40;

/// Larger objects are sorted to find a key that is there twice.
const SMALL_OBJECT: usize = 64;

/// Each is a bit, so that a set of them is a byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Kind {
    Null = 1,
    Boolean = 2,
    /// A number without a fraction or an exponent.
    Integer = 4,
    /// Any other number, even `1.0`.
    Fraction = 8,
    String = 16,
    Array = 32,
    Object = 64,
}

/// A value or a key. The items of an array follow it; the members of an object follow it as key and value.
#[derive(Debug, Clone, Copy)]
pub(super) struct Token {
    pub(super) kind: Kind,
    /// Whether the text is in [`Tape::unescaped`].
    is_unescaped: bool,
    start: u32,
    /// The bytes of a text, or the number of items or members.
    pub(super) length: u32,
    /// For a value the token after all of its own; for a key its hash.
    link: u32,
}

#[derive(Debug)]
pub(super) struct Tape<'a> {
    source: &'a str,
    /// The strings that have escapes, without them.
    unescaped: String,
    pub(super) tokens: Vec<Token>,
}

impl<'a> Tape<'a> {
    pub(super) fn parse(payload: &'a [u8]) -> Result<Self, Violation> {
        if u32::try_from(payload.len()).is_err() {
            return Err(Violation::new("the record is larger than the limit of 4 GiB"));
        }
        let source = std::str::from_utf8(payload)
            .map_err(|error| malformed(error.valid_up_to(), "the text is not UTF-8"))?;
        let tokens = Vec::with_capacity((payload.len() / 6).min(4096) + 4);
        let mut tape = Self { source, unescaped: String::new(), tokens };
        let end = tape.value(0, 0)?;
        match tape.next(end) {
            (at, _) if at == payload.len() => Ok(tape),
            (at, _) => Err(malformed(at, "more text follows the value")),
        }
    }

    pub(super) const fn size(&self) -> usize {
        self.source.len()
    }

    /// The text of a string, a key, a number or a word.
    #[inline]
    pub(super) fn text(&self, at: usize) -> &str {
        let Token { is_unescaped, start, length, .. } = self.tokens[at];
        &(if is_unescaped { &self.unescaped } else { self.source })[start as usize..(start + length) as usize]
    }

    #[inline]
    pub(super) fn bytes(&self, at: usize) -> &[u8] {
        let Token { is_unescaped, start, length, .. } = self.tokens[at];
        &(if is_unescaped { &self.unescaped } else { self.source }).as_bytes()
            [start as usize..(start + length) as usize]
    }

    #[inline]
    pub(super) fn key_hash(&self, key: usize) -> u32 {
        self.tokens[key].link
    }

    /// The token after a value and all that it contains.
    pub(super) fn after(&self, value: usize) -> usize {
        self.tokens[value].link as usize
    }

    /// The tokens of an array's items.
    pub(super) fn items(&self, array: usize) -> impl Iterator<Item = usize> {
        let mut next = array + 1;
        (0..self.tokens[array].length).map(move |_| {
            let item = next;
            next = self.after(item);
            item
        })
    }

    /// The tokens of an object's keys. Each value is the token after its key.
    pub(super) fn keys(&self, object: usize) -> impl Iterator<Item = usize> {
        let mut next = object + 1;
        (0..self.tokens[object].length).map(move |_| {
            let key = next;
            next = self.after(key + 1);
            key
        })
    }

    /// Adds the path of a value, or of the value of a key.
    pub(super) fn locate(&self, violation: Violation, target: usize) -> Violation {
        let mut path = Vec::new();
        let mut at = 0;
        while at < target {
            let is_object = self.tokens[at].kind == Kind::Object;
            let holds = |value: &usize| target < self.after(*value);
            let found = if is_object {
                self.keys(at).map(|key| key + 1).enumerate().find(|(_, value)| holds(value))
            } else {
                self.items(at).enumerate().find(|(_, value)| holds(value))
            };
            let Some((position, value)) = found else { break };
            path.push((is_object, position, value));
            at = value;
        }
        path.into_iter().rev().fold(violation, |violation, (is_object, position, value)| {
            if is_object {
                violation.in_field(&shortened(self.bytes(value - 1), KEY_SHOWN))
            } else {
                violation.in_item(position)
            }
        })
    }

    /// Writes bytes that are equal exactly for values that JSON Schema counts as equal.
    pub(super) fn write_canonical(&self, at: usize, out: &mut Vec<u8>) {
        let Token { kind, length, .. } = self.tokens[at];
        if matches!(kind, Kind::Integer | Kind::Fraction) {
            out.push(Kind::Integer as u8);
            return Number::new(self.bytes(at)).write_canonical(out);
        }
        out.push(kind as u8);
        out.extend_from_slice(&length.to_le_bytes());
        match kind {
            Kind::Array => self.items(at).for_each(|item| self.write_canonical(item, out)),
            Kind::Object => {
                for key in self.sorted_keys(at) {
                    self.write_canonical(key, out);
                    self.write_canonical(key + 1, out);
                }
            }
            _ => out.extend_from_slice(self.bytes(at)),
        }
    }

    fn sorted_keys(&self, object: usize) -> Vec<usize> {
        let mut keys: Vec<usize> = self.keys(object).collect();
        keys.sort_unstable_by_key(|key| (self.key_hash(*key), self.bytes(*key)));
        keys
    }

    /// The place and the byte after white space; 0 at the end.
    #[inline]
    fn next(&self, mut at: usize) -> (usize, u8) {
        loop {
            match self.source.as_bytes().get(at) {
                Some(b' ' | b'\n' | b'\t' | b'\r') => at += 1,
                byte => return (at, byte.copied().unwrap_or(0)),
            }
        }
    }

    #[inline]
    fn push(&mut self, kind: Kind, start: usize, end: usize) -> usize {
        let link = self.tokens.len() as u32 + 1;
        self.tokens.push(Token {
            kind,
            is_unescaped: false,
            start: start as u32,
            length: (end - start) as u32,
            link,
        });
        end
    }

    /// Parses a value, and returns the place after it.
    #[inline]
    fn value(&mut self, at: usize, depth: usize) -> Result<usize, Violation> {
        let (at, byte) = self.next(at);
        let is_word = |word: &[u8]| self.source.as_bytes()[at..].starts_with(word);
        match byte {
            b'"' => self.string(at + 1),
            b'-' | b'0'..=b'9' => self.number(at),
            b'{' | b'[' if depth == NESTING_MAX => Err(Violation::too_deep(NESTING_MAX)),
            b'{' => self.object(at, depth + 1),
            b'[' => self.array(at, depth + 1),
            b't' if is_word(b"true") => Ok(self.push(Kind::Boolean, at, at + 4)),
            b'f' if is_word(b"false") => Ok(self.push(Kind::Boolean, at, at + 5)),
            b'n' if is_word(b"null") => Ok(self.push(Kind::Null, at, at + 4)),
            _ => Err(self.expected(at, "a value")),
        }
    }

    #[inline(never)]
    fn array(&mut self, start: usize, depth: usize) -> Result<usize, Violation> {
        let array = self.tokens.len();
        self.push(Kind::Array, start, start);
        let (mut at, mut byte) = self.next(start + 1);
        let mut length = 0;
        while byte != b']' {
            if length > 0 && byte != b',' {
                return Err(self.expected(at, "',' or ']'"));
            }
            let end = self.value(at + usize::from(length > 0), depth)?;
            (at, byte) = self.next(end);
            length += 1;
        }
        self.close(array, length);
        Ok(at + 1)
    }

    #[inline(never)]
    fn object(&mut self, start: usize, depth: usize) -> Result<usize, Violation> {
        let object = self.tokens.len();
        self.push(Kind::Object, start, start);
        let (mut at, mut byte) = self.next(start + 1);
        let mut length = 0;
        // A bit for each hash, so that most keys are known to be new at once.
        let mut hashes = [0_u64; 8];
        while byte != b'}' {
            if length > 0 {
                if byte != b',' {
                    return Err(self.expected(at, "',' or '}'"));
                }
                (at, byte) = self.next(at + 1);
            }
            if byte != b'"' {
                return Err(self.expected(at, "a key in double quotes"));
            }
            let key = self.tokens.len();
            let end = self.string(at + 1)?;
            let hash = hash(self.bytes(key));
            self.tokens[key].link = hash;
            let (word, bit) = (&mut hashes[hash as usize / 64 % 8], 1 << (hash % 64));
            if *word & bit != 0 && length < SMALL_OBJECT {
                self.tokens[object].length = length as u32;
                if self.keys(object).any(|other| self.is_same_key(key, other)) {
                    return Err(self.twice(key));
                }
            }
            *word |= bit;
            (at, byte) = self.next(end);
            if byte != b':' {
                return Err(self.expected(at, "':'"));
            }
            let end = self.value(at + 1, depth)?;
            (at, byte) = self.next(end);
            length += 1;
        }
        self.close(object, length);
        if length > SMALL_OBJECT
            && let Some(pair) =
                self.sorted_keys(object).windows(2).find(|pair| self.is_same_key(pair[0], pair[1]))
        {
            return Err(self.twice(pair[0]));
        }
        Ok(at + 1)
    }

    fn close(&mut self, container: usize, length: usize) {
        let link = self.tokens.len() as u32;
        let token = &mut self.tokens[container];
        (token.length, token.link) = (length as u32, link);
    }

    fn is_same_key(&self, one: usize, other: usize) -> bool {
        self.key_hash(one) == self.key_hash(other) && self.bytes(one) == self.bytes(other)
    }

    #[inline]
    fn number(&mut self, start: usize) -> Result<usize, Violation> {
        let bytes = self.source.as_bytes();
        let digits = |at: usize| match bytes[at..].iter().take_while(|byte| byte.is_ascii_digit()).count() {
            0 => Err(self.expected(at, "a digit")),
            count => Ok(at + count),
        };
        let first = start + usize::from(bytes[start] == b'-');
        let whole = if bytes.get(first) == Some(&b'0') { first + 1 } else { digits(first)? };
        let mut at = whole;
        if bytes.get(at) == Some(&b'.') {
            at = digits(at + 1)?;
        }
        if matches!(bytes.get(at), Some(b'e' | b'E')) {
            at = digits(at + 1 + usize::from(matches!(bytes.get(at + 1), Some(b'+' | b'-'))))?;
        }
        Ok(self.push(if at == whole { Kind::Integer } else { Kind::Fraction }, start, at))
    }

    #[inline]
    fn string(&mut self, start: usize) -> Result<usize, Violation> {
        let end = plain_end(self.source.as_bytes(), start);
        if self.source.as_bytes().get(end) == Some(&b'"') {
            return Ok(self.push(Kind::String, start, end) + 1);
        }
        self.escaped_string(start)
    }

    #[inline(never)]
    fn escaped_string(&mut self, mut at: usize) -> Result<usize, Violation> {
        let (source, start) = (self.source, self.unescaped.len());
        loop {
            let end = plain_end(source.as_bytes(), at);
            self.unescaped.push_str(&source[at..end]);
            match source.as_bytes().get(end) {
                Some(b'"') => {
                    let token = self.tokens.len();
                    self.push(Kind::String, start, self.unescaped.len());
                    self.tokens[token].is_unescaped = true;
                    return Ok(end + 1);
                }
                Some(b'\\') => {
                    let escape = escape(&source.as_bytes()[end..]);
                    let (character, length) =
                        escape.ok_or_else(|| malformed(end, "the escape is invalid"))?;
                    self.unescaped.push(character);
                    at = end + length;
                }
                Some(_) => return Err(malformed(end, "a control character in a string is not escaped")),
                None => return Err(self.expected(end, "'\"'")),
            }
        }
    }

    #[cold]
    fn expected(&self, at: usize, what: &str) -> Violation {
        if at == self.source.len() {
            return malformed(at, &format!("the text ends where {what} should follow"));
        }
        malformed(at, &format!("{what} should be here"))
    }

    #[cold]
    fn twice(&self, key: usize) -> Violation {
        Violation::new(format_args!(
            "an object has the key '{}' twice",
            shortened(self.bytes(key), KEY_SHOWN)
        ))
    }
}

#[cold]
fn malformed(at: usize, problem: &str) -> Violation {
    Violation::new(format_args!("not JSON at byte {at}: {problem}"))
}

/// The place of the next quote, backslash or control character, or the end. It tests eight bytes at once.
#[inline]
fn plain_end(bytes: &[u8], mut at: usize) -> usize {
    const ONES: u64 = u64::MAX / 255;
    // Sets the high bit of the first byte that is below the limit; later bytes may be wrong.
    let below = |word: u64, limit: u64| word.wrapping_sub(ONES * limit) & !word & (ONES * 0x80);
    while let Some(word) = bytes[at..].first_chunk() {
        let word = u64::from_le_bytes(*word);
        let found = below(word, 0x20) | below(word ^ (ONES * 0x22), 1) | below(word ^ (ONES * 0x5c), 1);
        if found != 0 {
            return at + found.trailing_zeros() as usize / 8;
        }
        at += 8;
    }
    at + bytes[at..].iter().take_while(|byte| !matches!(byte, b'"' | b'\\' | ..0x20)).count()
}

/// The character of the escape that the bytes begin with, and the escape's length. Half of a surrogate pair is valid JSON, and counts
/// as the replacement character.
pub(super) fn escape(bytes: &[u8]) -> Option<(char, usize)> {
    let unit = |at: usize| {
        let digits = bytes.get(at..at + 6)?.strip_prefix(b"\\u")?;
        digits.iter().try_fold(0, |value, digit| Some(value << 4 | char::from(*digit).to_digit(16)?))
    };
    let character = match bytes.get(1)? {
        byte @ (b'"' | b'\\' | b'/') => char::from(*byte),
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        _ => {
            let (code, length) = match (unit(0)?, unit(6)) {
                (high @ 0xd800..0xdc00, Some(low @ 0xdc00..0xe000)) => {
                    (0x10000 + ((high & 0x3ff) << 10 | low & 0x3ff), 12)
                }
                (code, _) => (code, 6),
            };
            return Some((char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER), length));
        }
    };
    Some((character, 2))
}
