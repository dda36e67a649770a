//! Splits a `.proto` file into tokens.

use crate::schema::InvalidSchema;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Token<'a> {
    /// A name with its dots.
    Name(&'a str),
    /// A number without its sign.
    Number(&'a str),
    /// The bytes of a string. The default of a `bytes` field need not be UTF-8.
    Text(Vec<u8>),
    Symbol(char),
    End,
}

pub(crate) struct Lexer<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Lexer<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        Self { text, at: 0 }
    }

    /// An error at the last token.
    pub(crate) fn error(&self, problem: impl std::fmt::Display) -> InvalidSchema {
        let before = &self.text[..self.text.floor_char_boundary(self.at)];
        let line = before.matches('\n').count() + 1;
        let column = before.rsplit('\n').next().unwrap_or_default().chars().count();
        InvalidSchema::new(format!("line {line}, column {column}: {problem}"))
    }

    pub(crate) fn next(&mut self) -> Result<Token<'a>, InvalidSchema> {
        self.skip()?;
        let rest = &self.text[self.at..];
        let Some(first) = rest.chars().next() else { return Ok(Token::End) };
        if first == '"' || first == '\'' {
            return self.string(first);
        }
        let is_word =
            |character: char| character.is_ascii_alphanumeric() || character == '_' || character == '.';
        let starts_number =
            first.is_ascii_digit() || first == '.' && rest[1..].starts_with(|c: char| c.is_ascii_digit());
        if !(starts_number || first.is_ascii_alphabetic() || first == '_' || first == '.') {
            self.at += first.len_utf8();
            return Ok(Token::Symbol(first));
        }
        let mut end = rest.find(|character| !is_word(character)).unwrap_or(rest.len());
        let is_exponent = rest[..end].ends_with(['e', 'E']) && !rest.starts_with("0x");
        if starts_number && is_exponent && rest[end..].starts_with(['+', '-']) {
            end += 1 + rest[end + 1..].find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len() - end - 1);
        }
        self.at += end;
        Ok(if starts_number { Token::Number(&rest[..end]) } else { Token::Name(&rest[..end]) })
    }

    fn skip(&mut self) -> Result<(), InvalidSchema> {
        loop {
            let rest = &self.text[self.at..];
            self.at += rest.len()
                - rest.trim_start_matches([' ', '\t', '\r', '\n', '\u{b}', '\u{c}', '\u{feff}']).len();
            let rest = &self.text[self.at..];
            if rest.starts_with("//") {
                self.at += rest.find('\n').unwrap_or(rest.len());
            } else if let Some(comment) = rest.strip_prefix("/*") {
                let end = comment.find("*/").ok_or_else(|| self.error("unterminated comment"))?;
                self.at += end + 4;
            } else {
                return Ok(());
            }
        }
    }

    fn string(&mut self, quote: char) -> Result<Token<'a>, InvalidSchema> {
        self.at += 1;
        let mut bytes = Vec::new();
        loop {
            let rest = &self.text[self.at..];
            let Some(character) = rest.chars().next().filter(|character| *character != '\n') else {
                return Err(self.error("unterminated string"));
            };
            self.at += character.len_utf8();
            if character == quote {
                return Ok(Token::Text(bytes));
            }
            if character == '\\' {
                self.escape(&mut bytes)?;
            } else {
                bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            }
        }
    }

    fn escape(&mut self, bytes: &mut Vec<u8>) -> Result<(), InvalidSchema> {
        let rest = &self.text[self.at..];
        let Some(letter) = rest.chars().next() else { return Err(self.error("unterminated string")) };
        let digits = |text: &str, radix: u32, max: usize| {
            text.chars().take(max).take_while(|c| c.is_digit(radix)).count()
        };
        let simple = match letter {
            'n' => b'\n',
            'r' => b'\r',
            't' => b'\t',
            'a' => 7,
            'b' => 8,
            'f' => 12,
            'v' => 11,
            '\\' | '\'' | '"' | '?' => letter as u8,
            '0'..='7' => return self.code(0, digits(rest, 8, 3), 8, bytes),
            'x' | 'X' => return self.code(1, digits(&rest[1..], 16, 2), 16, bytes),
            'u' => return self.code(1, digits(&rest[1..], 16, 4), 16, bytes),
            'U' => return self.code(1, digits(&rest[1..], 16, 8), 16, bytes),
            _ => return Err(self.error("no such escape")),
        };
        self.at += 1;
        bytes.push(simple);
        Ok(())
    }

    fn code(
        &mut self,
        skip: usize,
        length: usize,
        radix: u32,
        bytes: &mut Vec<u8>,
    ) -> Result<(), InvalidSchema> {
        let rest = &self.text[self.at..];
        let is_character = rest.starts_with(['u', 'U']);
        let code = u32::from_str_radix(&rest[skip..skip + length], radix).ok();
        let character = code.and_then(char::from_u32).filter(|_| is_character);
        let byte = code.and_then(|code| u8::try_from(code).ok()).filter(|_| !is_character);
        match (character, byte) {
            (Some(character), _) => bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
            (_, Some(byte)) => bytes.push(byte),
            _ => return Err(self.error("no such character")),
        }
        self.at += skip + length;
        Ok(())
    }
}
