//! Splits text into tokens, and drops comments and spaces.

use super::error::{Result, StatementError, quoted};

/// The kind of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A name or keyword without quotes.
    Word,
    /// A name in double quotes or backticks.
    QuotedName,
    /// A string in single quotes.
    Text,
    /// Digits, perhaps with a point and an exponent.
    Number,
    /// One of [`SYMBOLS`].
    Symbol,
    /// The end of the text.
    End,
}

/// A token by its position in the text. It has no copy of the text, since statements may be long.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Token {
    pub(crate) kind: Kind,
    pub(crate) start: u32,
    pub(crate) end: u32,
}

/// Longer symbols come first, since the first match is taken.
const SYMBOLS: &[&str] = &[
    "->>", "->", "=>", "::", ":=", "<=", ">=", "<>", "!=", "||", "=", "<", ">", "+", "-", "*", "/", "%", "(",
    ")", "[", "]", ",", ";", ".", ":", "{", "}", "$",
];

/// The longest text that is accepted.
pub(crate) const BYTES_MAX: usize = 8 << 20;

/// The tokens of a text, with one of kind [`Kind::End`] at the end.
pub(crate) fn tokens(text: &str) -> Result<Vec<Token>> {
    if text.len() > BYTES_MAX {
        return Err(StatementError::new(
            0,
            format!("the text has {} bytes, which exceeds the maximum of {BYTES_MAX}", text.len()),
        ));
    }
    let mut lexer = Lexer { text, at: 0 };
    let mut tokens = Vec::with_capacity(text.len() / 6 + 1);
    loop {
        let token = lexer.next()?;
        tokens.push(token);
        if token.kind == Kind::End {
            return Ok(tokens);
        }
    }
}

/// Whether it is a space beyond ASCII, as in text from web pages, or a byte order mark, as between concatenated files.
fn is_other_space(character: char) -> bool {
    !character.is_ascii() && character.is_whitespace() || character == '\u{feff}'
}

struct Lexer<'a> {
    text: &'a str,
    at: usize,
}

impl Lexer<'_> {
    fn next(&mut self) -> Result<Token> {
        self.skip_spaces()?;
        let start = self.at;
        let rest = &self.text[start..];
        let kind = match rest.as_bytes().first() {
            None => Kind::End,
            Some(b'\'') => self.quoted(b'\'', Kind::Text)?,
            Some(quote @ (b'"' | b'`')) => self.quoted(*quote, Kind::QuotedName)?,
            Some(b'0'..=b'9') => self.number(),
            Some(b'.') if rest.as_bytes().get(1).is_some_and(u8::is_ascii_digit) => self.number(),
            Some(b'a'..=b'z' | b'A'..=b'Z' | b'_') => {
                self.skip(|byte| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'@');
                Kind::Word
            }
            Some(_) => {
                let symbol = SYMBOLS.iter().find(|symbol| rest.starts_with(**symbol));
                let found = rest.chars().next().unwrap_or_default();
                let wrong = || StatementError::new(start, format!("unexpected character '{found}'"));
                self.at += symbol.ok_or_else(wrong)?.len();
                Kind::Symbol
            }
        };
        Ok(Token { kind, start: start as u32, end: self.at as u32 })
    }

    fn skip(&mut self, belongs: impl Fn(u8) -> bool) {
        let rest = &self.text.as_bytes()[self.at..];
        self.at += rest.iter().position(|byte| !belongs(*byte)).unwrap_or(rest.len());
    }

    fn skip_spaces(&mut self) -> Result<()> {
        loop {
            self.skip(|byte| byte.is_ascii_whitespace());
            let rest = &self.text[self.at..];
            if let Some(space) = rest.chars().next().filter(|character| is_other_space(*character)) {
                self.at += space.len_utf8();
            } else if rest.starts_with("--") {
                self.skip(|byte| !matches!(byte, b'\n' | b'\r'));
            } else if rest.starts_with("/*") {
                let open = || StatementError::new(self.at, "the comment has no end: */ is missing");
                self.at += rest.find("*/").ok_or_else(open)? + 2;
            } else {
                return Ok(());
            }
        }
    }

    /// Skips to the closing quote; a doubled quote is part of the text.
    fn quoted(&mut self, quote: u8, kind: Kind) -> Result<Kind> {
        let start = self.at;
        self.at += 1;
        loop {
            self.skip(|byte| byte != quote);
            let rest = &self.text.as_bytes()[self.at..];
            match rest {
                [] => {
                    let message =
                        format!("{} has no closing {}", quoted(&self.text[start..]), char::from(quote));
                    return Err(StatementError::new(start, message));
                }
                [_, next, ..] if *next == quote => self.at += 2,
                _ => {
                    self.at += 1;
                    return Ok(kind);
                }
            }
        }
    }

    fn number(&mut self) -> Kind {
        self.skip(|byte| byte.is_ascii_digit());
        if self.text[self.at..].starts_with('.') {
            self.at += 1;
            self.skip(|byte| byte.is_ascii_digit());
        }
        let rest = &self.text.as_bytes()[self.at..];
        let has_exponent = match rest {
            [b'e' | b'E', b'+' | b'-', digit, ..] | [b'e' | b'E', digit, ..] => digit.is_ascii_digit(),
            _ => false,
        };
        if has_exponent {
            self.at += 2;
            self.skip(|byte| byte.is_ascii_digit());
        }
        // Names may begin with a digit, as in `1st`.
        let end = self.at;
        self.skip(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        if self.at > end { Kind::Word } else { Kind::Number }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(text: &str) -> Vec<&str> {
        let tokens = tokens(text).unwrap();
        tokens.iter().map(|token| &text[token.start as usize..token.end as usize]).collect()
    }

    #[test]
    fn tokens_without_comments() {
        assert_eq!(
            texts("a->b -- rest\n>=1.5e3/* x */'it''s'`q`.5 1st;"),
            ["a", "->", "b", ">=", "1.5e3", "'it''s'", "`q`", ".5", "1st", ";", ""]
        );
    }

    #[test]
    fn unclosed_or_unknown_text_is_an_error() {
        let error = |text| tokens(text).unwrap_err();
        assert_eq!(error("a 'b"), StatementError::new(2, "''b' has no closing '"));
        assert_eq!(error("/* a"), StatementError::new(0, "the comment has no end: */ is missing"));
        assert_eq!(error("a ?"), StatementError::new(2, "unexpected character '?'"));
    }
}
