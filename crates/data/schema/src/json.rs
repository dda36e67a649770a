//! JSON that keeps the order of keys and the text of numbers.
//!
//! `serde_json` would turn 1.10 into 1.1, and so change a schema.

use indexmap::IndexMap;
use ottla_java::json::write_string;
use ottla_json::{Dialect, HalfPairs, Kind, Problem, SyntaxError, Tokenizer};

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
    problem: Problem,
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
        let dialect = if comments == Comments::Skipped { Dialect::Comments } else { Dialect::Strict };
        let mut tokens = Tokenizer::new(text, dialect);
        let value = read(&mut tokens, 0).and_then(|value| tokens.end().map(|()| value));
        value.map_err(|SyntaxError { problem, at }| {
            let before = text.get(..at).unwrap_or(text);
            let line = before.bytes().filter(|byte| *byte == b'\n').count() + 1;
            let column = before.chars().rev().take_while(|character| *character != '\n').count() + 1;
            JsonError { line, column, problem }
        })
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
            Self::String(text) => write_string(out, text),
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
                    write_string(out, key);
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

fn read(tokens: &mut Tokenizer<'_>, depth: usize) -> Result<Json, SyntaxError> {
    let mut value = begin(tokens, depth)?;
    match &mut value {
        Json::Array(items) => {
            while tokens.next_item(items.is_empty())? {
                items.push(read(tokens, depth + 1)?);
            }
        }
        Json::Object(entries) => {
            while let Some(key) = tokens.key(entries.is_empty(), HalfPairs::Refused)? {
                entries.insert(key.into_owned(), read(tokens, depth + 1)?);
            }
        }
        _ => {}
    }
    Ok(value)
}

/// The next value; a list or object is still empty. This keeps the stack frame of [`read`] small.
fn begin(tokens: &mut Tokenizer<'_>, depth: usize) -> Result<Json, SyntaxError> {
    let (kind, start) = tokens.value()?;
    Ok(match kind {
        Kind::Null => Json::Null,
        Kind::Boolean => Json::Bool(tokens.since(start) == "true"),
        Kind::Integer | Kind::Fraction => Json::Number(tokens.since(start).to_owned()),
        Kind::String => Json::String(tokens.string(HalfPairs::Refused)?.into_owned()),
        Kind::Array | Kind::Object if depth == NESTING_MAX => {
            return Err(SyntaxError { problem: Problem::TooDeep(NESTING_MAX as u16), at: start });
        }
        Kind::Array => Json::Array(Vec::new()),
        Kind::Object => Json::Object(IndexMap::new()),
    })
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
            "line 2, column 4: a number must have a digit and no leading zero"
        );
        assert_eq!(compact("[1,"), "line 1, column 4: unexpected end of input: expected a value");
        assert_eq!(compact("\"\\ud800\""), "line 1, column 8: incomplete surrogate pair in a \\u escape");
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
        assert_eq!(compact(text), "line 1, column 1: expected a value; strings must be quoted");
    }
}
