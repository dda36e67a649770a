//! The tokens of a JAAS configuration, as Java's `StreamTokenizer` finds them.

use std::iter::Peekable;
use std::str::Chars;

use super::JaasError;

/// A token.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Token {
    Word(String),
    Quoted(String),
    Symbol(char),
    End,
}

/// The position of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Place {
    line: usize,
    column: usize,
}

impl Place {
    pub(super) fn error(self, reason: impl Into<String>) -> JaasError {
        JaasError { line: self.line, column: self.column, reason: reason.into() }
    }
}

pub(super) struct Tokens<'a> {
    rest: Peekable<Chars<'a>>,
    place: Place,
    /// A token that was read in advance.
    peeked: Option<(Place, Token)>,
}

impl<'a> Tokens<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { rest: text.chars().peekable(), place: Place { line: 1, column: 1 }, peeked: None }
    }

    /// The next token; [`Token::End`] at the end and afterwards.
    pub(super) fn next(&mut self) -> Result<(Place, Token), JaasError> {
        if let Some(peeked) = self.peeked.take() {
            return Ok(peeked);
        }
        self.skip_blanks()?;
        let place = self.place;
        let token = match self.rest.peek() {
            None => Token::End,
            Some(&quote @ ('"' | '\'')) => Token::Quoted(self.quoted(place, quote)?),
            // Java reads a number here and loses its value.
            Some('0'..='9' | '.' | '-') => {
                return Err(place.error("a value that begins with a digit, a dot or a minus must be quoted"));
            }
            Some(&character) if is_word(character) => Token::Word(self.word()),
            Some(&character) => {
                self.take();
                Token::Symbol(character)
            }
        };
        Ok((place, token))
    }

    /// Skips the next token if it is this symbol. Returns whether it was.
    pub(super) fn skip_symbol(&mut self, symbol: char) -> Result<bool, JaasError> {
        let next = self.next()?;
        let is_found = next.1 == Token::Symbol(symbol);
        if !is_found {
            self.peeked = Some(next);
        }
        Ok(is_found)
    }

    fn take(&mut self) -> Option<char> {
        let character = self.rest.next()?;
        match character {
            // A line feed belongs to the line that it ends.
            '\r' if self.rest.peek() == Some(&'\n') => {}
            '\n' | '\r' => self.place = Place { line: self.place.line + 1, column: 1 },
            _ => self.place.column += 1,
        }
        Some(character)
    }

    fn word(&mut self) -> String {
        let mut word = String::new();
        while self.rest.peek().is_some_and(|&character| is_word(character)) {
            word.extend(self.take());
        }
        word
    }

    /// Skips white space and comments.
    fn skip_blanks(&mut self) -> Result<(), JaasError> {
        loop {
            let place = self.place;
            match self.rest.peek() {
                Some(character) if *character <= ' ' => {
                    self.take();
                }
                Some('/') => {
                    self.take();
                    match self.rest.peek() {
                        Some('*') => self.skip_comment(place)?,
                        // Java also treats a single slash as a comment.
                        _ => while self.take().is_some_and(|character| !is_line_end(character)) {},
                    }
                }
                _ => return Ok(()),
            }
        }
    }

    fn skip_comment(&mut self, place: Place) -> Result<(), JaasError> {
        self.take();
        let mut previous = ' ';
        while let Some(character) = self.take() {
            if (previous, character) == ('*', '/') {
                return Ok(());
            }
            previous = character;
        }
        Err(place.error("the comment is not closed"))
    }

    fn quoted(&mut self, place: Place, quote: char) -> Result<String, JaasError> {
        let unclosed = || place.error("the quote is not closed on its line");
        self.take();
        let mut text = String::new();
        loop {
            match self.take().filter(|&character| !is_line_end(character)).ok_or_else(unclosed)? {
                '\\' => {
                    let escaped =
                        self.take().filter(|&character| !is_line_end(character)).ok_or_else(unclosed)?;
                    text.push(self.unescaped(escaped));
                }
                character if character == quote => return Ok(text),
                character => text.push(character),
            }
        }
    }

    /// The character for an escape sequence, or the escaped character itself.
    fn unescaped(&mut self, escaped: char) -> char {
        match escaped {
            'a' => '\u{7}',
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\u{b}',
            '0'..='7' => self.octal(escaped),
            other => other,
        }
    }

    /// An octal escape of up to three digits; only two if the number would exceed 255.
    fn octal(&mut self, first: char) -> char {
        let digits_max = if first <= '3' { 3 } else { 2 };
        let mut code = first as u8 - b'0';
        for _ in 1..digits_max {
            let Some(&digit @ '0'..='7') = self.rest.peek() else { break };
            self.take();
            code = code * 8 + (digit as u8 - b'0');
        }
        char::from(code)
    }
}

const fn is_line_end(character: char) -> bool {
    matches!(character, '\n' | '\r')
}

fn is_word(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '_' | '-' | '$' | '.' | '*' | '\u{a0}'..)
}
