//! The words of SQL statements.

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Token {
    /// In backquotes.
    Name(String),
    /// In quotes, with what is between them.
    Text(String),
    /// A keyword, a number, or a name without quotes.
    Word(String),
    Symbol(char),
}

/// The words of a statement, from the first to the last.
#[derive(Debug, Clone)]
pub(super) struct Tokens {
    /// Each with the place where it begins.
    tokens: Vec<(usize, Token)>,
    at: usize,
}

impl Tokens {
    /// A quote that does not end hides the rest. With `NO_BACKSLASH_ESCAPES`, servers read `'\'` as a whole text.
    pub(super) fn read(statement: &str) -> Self {
        let mut tokens = Vec::new();
        split(statement, &mut tokens);
        Self { tokens, at: 0 }
    }

    /// The next one. Words come in capitals.
    pub(super) fn next(&mut self) -> Option<Token> {
        match self.next_as_written()? {
            Token::Word(word) => Some(Token::Word(word.to_uppercase())),
            other => Some(other),
        }
    }

    pub(super) fn next_as_written(&mut self) -> Option<Token> {
        let (_, token) = self.tokens.get(self.at)?.clone();
        self.at += 1;
        Some(token)
    }

    pub(super) fn peek(&self) -> Option<&Token> {
        self.tokens.get(self.at).map(|(_, token)| token)
    }

    /// Goes back by one.
    pub(super) const fn back(&mut self) {
        self.at = self.at.saturating_sub(1);
    }

    /// Where the next one begins in the statement.
    pub(super) fn place(&self) -> Option<usize> {
        self.tokens.get(self.at).map(|(place, _)| *place)
    }

    pub(super) fn skip_words(&mut self, words: &[&str]) -> bool {
        let are_next = words.iter().enumerate().all(
            |(at, word)| matches!(self.tokens.get(self.at + at), Some((_, Token::Word(next))) if next.eq_ignore_ascii_case(word)),
        );
        if are_next {
            self.at += words.len();
        }
        are_next
    }

    /// Skips the next word if it is one of these.
    pub(super) fn skip_any(&mut self, words: &[&str]) -> bool {
        words.iter().any(|word| self.skip_words(&[word]))
    }

    /// Skips up to and including the next word that is one of these.
    pub(super) fn skip_to(&mut self, words: &[&str]) -> Option<()> {
        while !self.skip_any(words) {
            self.next_as_written()?;
        }
        Some(())
    }

    /// The next one as a name, with or without quotes.
    pub(super) fn name(&mut self) -> Option<String> {
        match self.next_as_written()? {
            Token::Name(name) | Token::Word(name) | Token::Text(name) => Some(name),
            Token::Symbol(_) => None,
        }
    }

    pub(super) fn skip_symbol(&mut self, symbol: char) -> bool {
        let is_next = self.peek() == Some(&Token::Symbol(symbol));
        if is_next {
            self.at += 1;
        }
        is_next
    }

    /// Skips what stands in parentheses, if they are next.
    pub(super) fn skip_group(&mut self) -> bool {
        if !self.skip_symbol('(') {
            return false;
        }
        let mut depth = 1;
        while depth > 0 {
            match self.next() {
                Some(Token::Symbol('(')) => depth += 1,
                Some(Token::Symbol(')')) => depth -= 1,
                Some(_) => {}
                None => break,
            }
        }
        true
    }

    /// Skips up to the comma or parenthesis that ends a column or an index, and returns it.
    pub(super) fn end_of_item(&mut self) -> Option<char> {
        loop {
            if self.skip_group() {
                continue;
            }
            if let Token::Symbol(end @ (',' | ')')) = self.next()? {
                return Some(end);
            }
        }
    }
}

/// None if a quote or a comment does not end.
fn split(statement: &str, tokens: &mut Vec<(usize, Token)>) -> Option<()> {
    let mut rest = statement;
    while let Some(c) = rest.chars().next() {
        let place = statement.len() - rest.len();
        let after = &rest[c.len_utf8()..];
        let token = match c {
            '`' => {
                let (name, after) = quoted(after, c)?;
                rest = after;
                Token::Name(name.replace("``", "`"))
            }
            '\'' | '"' => {
                let (text, after) = quoted(after, c)?;
                rest = after;
                Token::Text(text.to_owned())
            }
            '/' if after.starts_with('*') => {
                rest = comment(&after[1..])?;
                continue;
            }
            // The end of a comment whose content counts.
            '*' if after.starts_with('/') => {
                rest = &after[1..];
                continue;
            }
            '#' => {
                rest = line_end(after);
                continue;
            }
            '-' if after.strip_prefix('-').is_some_and(|rest| rest.starts_with(char::is_whitespace)) => {
                rest = line_end(after);
                continue;
            }
            _ if is_word(c) => {
                let end = rest.find(|c| !is_word(c)).unwrap_or(rest.len());
                let (word, after) = rest.split_at(end);
                rest = after;
                Token::Word(word.to_owned())
            }
            _ => {
                rest = after;
                if c.is_whitespace() {
                    continue;
                }
                Token::Symbol(c)
            }
        };
        tokens.push((place, token));
    }
    Some(())
}

fn is_word(c: char) -> bool {
    c.is_ascii_alphanumeric() || !c.is_ascii() || matches!(c, '_' | '.' | '-' | '$')
}

/// Splits behind the quote that ends the text. Doubled quotes and backslashes stay as they are.
fn quoted(text: &str, quote: char) -> Option<(&str, &str)> {
    let mut chars = text.char_indices().peekable();
    while let Some((at, c)) = chars.next() {
        if c == '\\' && quote != '`' {
            chars.next()?;
        } else if c == quote && chars.next_if(|(_, next)| *next == quote).is_none() {
            return Some((&text[..at], &text[at + 1..]));
        }
    }
    None
}

/// Skips a comment. `/*!80023 INVISIBLE */` is one for older servers only, so that just its beginning is skipped.
fn comment(text: &str) -> Option<&str> {
    match text.strip_prefix("M!").or_else(|| text.strip_prefix('!')) {
        Some(content) => Some(content.trim_start_matches(|c: char| c.is_ascii_digit())),
        None => text.split_once("*/").map(|(_, rest)| rest),
    }
}

fn line_end(text: &str) -> &str {
    text.split_once('\n').map_or("", |(_, rest)| rest)
}

/// The text behind doubled quotes and backslashes.
pub(super) fn unescaped(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        plain.push(match c {
            '\'' => {
                chars.next_if_eq(&'\'');
                '\''
            }
            '\\' => match chars.next() {
                Some('0') => '\0',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('t') => '\t',
                Some('Z') => '\u{1a}',
                Some(other) => other,
                None => '\\',
            },
            other => other,
        });
    }
    plain
}
