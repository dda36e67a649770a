//! JSON that keeps the order of keys and the text of numbers.
//!
//! `serde_json` would turn 1.10 into 1.1, and so change a schema.

use std::fmt::Write as _;

use indexmap::IndexMap;

/// How deeply lists and objects may be nested in one text.
pub const NESTING_MAX: usize = 500;

/// A value. The order of keys does not matter when objects are compared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Json {
    /// `null`
    Null,
    /// `true` or `false`
    Bool(bool),
    /// A number as text.
    Number(String),
    /// A string.
    String(String),
    /// A list.
    Array(Vec<Self>),
    /// An object.
    Object(IndexMap<String, Self>),
}

/// A text that is not JSON.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {problem}")]
pub struct JsonError {
    line: usize,
    column: usize,
    problem: String,
}

/// Whether to skip comments (`//` and `/* */`), as Avro's own parser does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comments {
    /// A comment is an error.
    Refused,
    /// A comment is skipped.
    Skipped,
}

impl Json {
    /// Parses a text with exactly one value.
    ///
    /// # Errors
    ///
    /// The text is not JSON, or nested more deeply than [`NESTING_MAX`].
    pub fn parse(text: &str, comments: Comments) -> Result<Self, JsonError> {
        let mut parser = Parser { text, at: 0, depth: 0, comments };
        let value = parser.value()?;
        parser.skip_space()?;
        if parser.at < text.len() {
            return Err(parser.error("more text after the end of the value"));
        }
        Ok(value)
    }

    /// The value of a key, if this is an object that has it.
    pub fn get(&self, key: &str) -> Option<&Self> {
        self.as_object()?.get(key)
    }

    /// The keys and values, if this is an object.
    pub fn as_object(&self) -> Option<&IndexMap<String, Self>> {
        if let Self::Object(entries) = self { Some(entries) } else { None }
    }

    /// The members, if this is a list.
    pub fn as_array(&self) -> Option<&[Self]> {
        if let Self::Array(items) = self { Some(items) } else { None }
    }

    /// The text, if this is a string.
    pub fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self { Some(text) } else { None }
    }

    /// The kind of value, for messages.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "a boolean",
            Self::Number(_) => "a number",
            Self::String(_) => "a string",
            Self::Array(_) => "a list",
            Self::Object(_) => "an object",
        }
    }

    /// The same value with all keys sorted.
    #[must_use]
    pub fn sorted(&self) -> Self {
        match self {
            Self::Array(items) => Self::Array(items.iter().map(Self::sorted).collect()),
            Self::Object(entries) => {
                let mut sorted: IndexMap<_, _> =
                    entries.iter().map(|(key, value)| (key.clone(), value.sorted())).collect();
                sorted.sort_unstable_keys();
                Self::Object(sorted)
            }
            _ => self.clone(),
        }
    }

    /// Writes the value without white space.
    pub fn write(&self, out: &mut String) {
        match self {
            Self::Null => out.push_str("null"),
            Self::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
            Self::Number(text) => out.push_str(text),
            Self::String(text) => write_string(text, out),
            Self::Array(items) => {
                out.push('[');
                for (index, item) in items.iter().enumerate() {
                    if index > 0 {
                        out.push(',');
                    }
                    item.write(out);
                }
                out.push(']');
            }
            Self::Object(entries) => {
                out.push('{');
                for (index, (key, value)) in entries.iter().enumerate() {
                    if index > 0 {
                        out.push(',');
                    }
                    write_string(key, out);
                    out.push(':');
                    value.write(out);
                }
                out.push('}');
            }
        }
    }
}

impl std::fmt::Display for Json {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut text = String::new();
        self.write(&mut text);
        f.write_str(&text)
    }
}

/// Writes a string in quotes, with the same escapes as Java's clients.
pub(crate) fn write_string(text: &str, out: &mut String) {
    out.push('"');
    for character in text.chars() {
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            control if control < ' ' => {
                let _ = write!(out, "\\u{:04X}", u32::from(control));
            }
            other => out.push(other),
        }
    }
    out.push('"');
}

struct Parser<'a> {
    text: &'a str,
    at: usize,
    depth: usize,
    comments: Comments,
}

impl Parser<'_> {
    fn value(&mut self) -> Result<Json, JsonError> {
        self.skip_space()?;
        match self.peek() {
            None => Err(self.error("the text ends where a value should be")),
            Some(b'{') => self.nested(Self::object),
            Some(b'[') => self.nested(Self::array),
            Some(b'"') => Ok(Json::String(self.string()?)),
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(_) => self.word(),
        }
    }

    fn nested(&mut self, read: impl FnOnce(&mut Self) -> Result<Json, JsonError>) -> Result<Json, JsonError> {
        if self.depth == NESTING_MAX {
            return Err(
                self.error(format!("lists and objects are nested more than {NESTING_MAX} levels deep"))
            );
        }
        self.depth += 1;
        self.at += 1;
        let value = read(self)?;
        self.depth -= 1;
        Ok(value)
    }

    fn object(&mut self) -> Result<Json, JsonError> {
        let mut entries = IndexMap::new();
        self.skip_space()?;
        if self.take(b'}') {
            return Ok(Json::Object(entries));
        }
        loop {
            self.skip_space()?;
            if self.peek() != Some(b'"') {
                return Err(self.error("a key in quotes should be here"));
            }
            let key = self.string()?;
            self.skip_space()?;
            if !self.take(b':') {
                return Err(self.error(format!("a colon should follow the key \"{key}\"")));
            }
            let value = self.value()?;
            entries.insert(key, value);
            self.skip_space()?;
            if self.take(b'}') {
                return Ok(Json::Object(entries));
            }
            if !self.take(b',') {
                return Err(self.error("a comma or } should be here"));
            }
        }
    }

    fn array(&mut self) -> Result<Json, JsonError> {
        let mut items = Vec::new();
        self.skip_space()?;
        if self.take(b']') {
            return Ok(Json::Array(items));
        }
        loop {
            items.push(self.value()?);
            self.skip_space()?;
            if self.take(b']') {
                return Ok(Json::Array(items));
            }
            if !self.take(b',') {
                return Err(self.error("a comma or ] should be here"));
            }
        }
    }

    fn word(&mut self) -> Result<Json, JsonError> {
        for (word, value) in [("null", Json::Null), ("true", Json::Bool(true)), ("false", Json::Bool(false))]
        {
            if self.text[self.at..].starts_with(word) {
                self.at += word.len();
                return Ok(value);
            }
        }
        Err(self.error("this is no value: strings need quotes"))
    }

    fn number(&mut self) -> Result<Json, JsonError> {
        let start = self.at;
        self.take(b'-');
        let whole = self.digits();
        if whole == 0 || whole > 1 && self.text[start..].trim_start_matches('-').starts_with('0') {
            return Err(self.error("a number needs a digit and no zero before it"));
        }
        if self.take(b'.') && self.digits() == 0 {
            return Err(self.error("a digit should follow the decimal point"));
        }
        if self.take(b'e') || self.take(b'E') {
            let _ = self.take(b'+') || self.take(b'-');
            if self.digits() == 0 {
                return Err(self.error("a digit should follow the exponent's sign"));
            }
        }
        Ok(Json::Number(self.text[start..self.at].to_owned()))
    }

    fn digits(&mut self) -> usize {
        let start = self.at;
        while matches!(self.peek(), Some(b'0'..=b'9')) {
            self.at += 1;
        }
        self.at - start
    }

    fn string(&mut self) -> Result<String, JsonError> {
        self.at += 1;
        let mut value = String::new();
        loop {
            let rest = &self.text[self.at..];
            let plain = rest.bytes().position(|byte| byte == b'"' || byte == b'\\' || byte < b' ');
            let Some(plain) = plain else { return Err(self.error("the string has no end")) };
            value.push_str(&rest[..plain]);
            self.at += plain;
            match self.peek() {
                Some(b'"') => {
                    self.at += 1;
                    return Ok(value);
                }
                Some(b'\\') => value.push(self.escape()?),
                _ => return Err(self.error("a control character in a string must be written as an escape")),
            }
        }
    }

    fn escape(&mut self) -> Result<char, JsonError> {
        self.at += 1;
        let letter = self.peek();
        self.at += usize::from(letter.is_some_and(|letter| letter.is_ascii()));
        Ok(match letter {
            Some(b'"') => '"',
            Some(b'\\') => '\\',
            Some(b'/') => '/',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => return self.unicode(),
            _ => return Err(self.error("no such escape")),
        })
    }

    fn unicode(&mut self) -> Result<char, JsonError> {
        let mut code = self.hex()?;
        if (0xD800..0xDC00).contains(&code) && self.text[self.at..].starts_with("\\u") {
            self.at += 2;
            let low = self.hex()?;
            if (0xDC00..0xE000).contains(&low) {
                code = 0x1_0000 + ((code - 0xD800) << 10) + (low - 0xDC00);
            }
        }
        char::from_u32(code)
            .ok_or_else(|| self.error("half a character: \\u of this value needs another one"))
    }

    fn hex(&mut self) -> Result<u32, JsonError> {
        let digits = self.text.get(self.at..self.at + 4);
        let digits = digits.filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
        let code = digits.and_then(|digits| u32::from_str_radix(digits, 16).ok());
        self.at += if code.is_some() { 4 } else { 0 };
        code.ok_or_else(|| self.error("four hexadecimal digits should follow \\u"))
    }

    fn skip_space(&mut self) -> Result<(), JsonError> {
        loop {
            while matches!(self.peek(), Some(b' ' | b'\n' | b'\r' | b'\t')) {
                self.at += 1;
            }
            let rest = &self.text[self.at..];
            if self.comments == Comments::Refused || !rest.starts_with('/') {
                return Ok(());
            }
            let end = if rest.starts_with("//") {
                Some(rest.find('\n').unwrap_or(rest.len()))
            } else {
                rest.strip_prefix("/*").and_then(|rest| rest.find("*/")).map(|end| end + 4)
            };
            let Some(end) = end else { return Err(self.error("a comment has no end")) };
            self.at += end;
        }
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn take(&mut self, byte: u8) -> bool {
        let found = self.peek() == Some(byte);
        self.at += usize::from(found);
        found
    }

    fn error(&self, problem: impl Into<String>) -> JsonError {
        let before = self.text.get(..self.at).unwrap_or(self.text);
        let line = before.bytes().filter(|byte| *byte == b'\n').count() + 1;
        let column = before.chars().rev().take_while(|character| *character != '\n').count() + 1;
        JsonError { line, column, problem: problem.into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compact(text: &str) -> String {
        match Json::parse(text, Comments::Refused) {
            Ok(value) => value.to_string(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn order_of_keys_and_text_of_numbers_are_kept() {
        assert_eq!(compact(" {\"b\" : 1.10, \"a\":[ 1e5 , null] }\n"), r#"{"b":1.10,"a":[1e5,null]}"#);
        assert_eq!(compact(r#""\u00e4\ud83d\ude00\u001f/\/""#), "\"ä😀\\u001F//\"");
    }

    #[test]
    fn error_names_line_and_column() {
        assert_eq!(
            compact("{\"a\":\n 01}"),
            "line 2, column 4: a number needs a digit and no zero before it"
        );
        assert_eq!(compact("[1,"), "line 1, column 4: the text ends where a value should be");
        assert_eq!(
            compact("\"\\ud800\""),
            "line 1, column 8: half a character: \\u of this value needs another one"
        );
        assert_eq!(compact("\"\\ä\""), "line 1, column 3: no such escape");
    }

    #[test]
    fn nesting_has_a_limit() {
        let nested = |depth: usize| compact(&("[".repeat(depth) + &"]".repeat(depth)));
        assert_eq!(nested(NESTING_MAX).len(), 2 * NESTING_MAX);
        assert_eq!(
            nested(100_000),
            "line 1, column 501: lists and objects are nested more than 500 levels deep"
        );
    }

    #[test]
    fn comments_are_skipped_if_allowed() {
        let text = "/* a */ [1, // b\n 2]";
        assert_eq!(
            Json::parse(text, Comments::Skipped).map(|value| value.to_string()),
            Ok("[1,2]".to_owned())
        );
        assert_eq!(compact(text), "line 1, column 1: this is no value: strings need quotes");
    }
}
