//! Parses JSON into one flat list of tokens that point into the text.

use ottla_decimal::Number;
pub(super) use ottla_json::Kind;
use ottla_json::{Dialect, HalfPairs, Problem, SyntaxError, Tokenizer};

use super::names::hash;
use crate::NESTING_MAX;
use crate::violation::{Violation, shortened};

/// How much of a key a path shows.
pub(super) const KEY_SHOWN: usize = 40;

/// Larger objects are sorted to find a key that is there twice.
const SMALL_OBJECT: usize = 64;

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
        let mut json = Tokenizer::new(source, Dialect::Strict);
        tape.value(&mut json, 0)?;
        json.end().map_err(|error| tape.explain(error))?;
        Ok(tape)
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
            return Number::new(self.text(at)).write_canonical(out);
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

    #[inline]
    fn push(&mut self, kind: Kind, is_unescaped: bool, start: usize, end: usize) {
        let link = self.tokens.len() as u32 + 1;
        self.tokens.push(Token {
            kind,
            is_unescaped,
            start: start as u32,
            length: (end - start) as u32,
            link,
        });
    }

    #[inline(always)]
    fn value(&mut self, json: &mut Tokenizer<'_>, depth: usize) -> Result<(), Violation> {
        let (kind, start) = json.value().map_err(|error| self.explain(error))?;
        if kind == Kind::String {
            return self.string(json);
        }
        self.push(kind, false, start, json.offset());
        match kind {
            Kind::Array | Kind::Object if depth == NESTING_MAX => Err(Violation::too_deep(NESTING_MAX)),
            Kind::Array => self.array(json, depth + 1),
            Kind::Object => self.object(json, depth + 1),
            _ => Ok(()),
        }
    }

    #[inline(never)]
    fn array(&mut self, json: &mut Tokenizer<'_>, depth: usize) -> Result<(), Violation> {
        let (array, mut length) = (self.tokens.len() - 1, 0);
        while json.next_item(length == 0).map_err(|error| self.explain(error))? {
            self.value(json, depth)?;
            length += 1;
        }
        self.close(array, length);
        Ok(())
    }

    #[inline(never)]
    fn object(&mut self, json: &mut Tokenizer<'_>, depth: usize) -> Result<(), Violation> {
        let (object, mut length) = (self.tokens.len() - 1, 0);
        // A bit for each hash, so that most keys are known to be new at once.
        let mut hashes = [0_u64; 8];
        while json.next_key(length == 0).map_err(|error| self.explain(error))? {
            let key = self.tokens.len();
            self.string(json)?;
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
            json.colon().map_err(|error| self.explain(error))?;
            self.value(json, depth)?;
            length += 1;
        }
        self.close(object, length);
        if length > SMALL_OBJECT
            && let Some(pair) =
                self.sorted_keys(object).windows(2).find(|pair| self.is_same_key(pair[0], pair[1]))
        {
            return Err(self.twice(pair[0]));
        }
        Ok(())
    }

    fn close(&mut self, container: usize, length: usize) {
        let link = self.tokens.len() as u32;
        let token = &mut self.tokens[container];
        (token.length, token.link) = (length as u32, link);
    }

    fn is_same_key(&self, one: usize, other: usize) -> bool {
        self.key_hash(one) == self.key_hash(other) && self.bytes(one) == self.bytes(other)
    }

    #[inline(always)]
    fn string(&mut self, json: &mut Tokenizer<'_>) -> Result<(), Violation> {
        let (start, unescaped_start) = (json.offset(), self.unescaped.len());
        match json.unescape(HalfPairs::Replaced, Some(&mut self.unescaped)) {
            Ok(false) => self.push(Kind::String, false, start, json.offset() - 1),
            Ok(true) => self.push(Kind::String, true, unescaped_start, self.unescaped.len()),
            Err(error) => return Err(self.explain(error)),
        }
        Ok(())
    }

    #[cold]
    fn explain(&self, SyntaxError { problem, at }: SyntaxError) -> Violation {
        let what = match problem {
            Problem::MissingValue | Problem::UnknownWord => "a value",
            Problem::MissingKey => "a key in double quotes",
            Problem::MissingColon => "':'",
            Problem::MissingDigit => "a digit",
            Problem::UnclosedArray => "',' or ']'",
            Problem::UnclosedObject => "',' or '}'",
            Problem::UnclosedString => "'\"'",
            _ => return malformed(at, &problem.to_string()),
        };
        if at == self.source.len() {
            return malformed(at, &format!("unexpected end of input: expected {what}"));
        }
        malformed(at, &format!("expected {what}"))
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
