//! The tokens of one statement, read from left to right.

use std::time::Duration;

use super::ast::Name;
use super::error::{Result, StatementError, quoted};
use super::lexer::{Kind, Token};

/// How deep expressions and types may be nested, and how many operators one expression may chain.
pub(super) const DEPTH_MAX: u16 = 500;

/// Keywords that are names only in quotes, since each may follow a name.
const RESERVED: &[&str] = &[
    "AND",
    "AS",
    "BETWEEN",
    "CASE",
    "CREATE",
    "DROP",
    "ELSE",
    "EMIT",
    "END",
    "ESCAPE",
    "FROM",
    "FULL",
    "GRACE",
    "GROUP",
    "HAVING",
    "IN",
    "INNER",
    "INSERT",
    "INTO",
    "IS",
    "JOIN",
    "LEFT",
    "LIKE",
    "LIMIT",
    "NOT",
    "NULL",
    "ON",
    "OR",
    "OUTER",
    "PARTITION",
    "RIGHT",
    "SELECT",
    "THEN",
    "VALUES",
    "WHEN",
    "WHERE",
    "WINDOW",
    "WITH",
    "WITHIN",
];

pub(crate) struct Cursor<'a> {
    pub(super) text: &'a str,
    tokens: &'a [Token],
    next: usize,
    pub(super) depth: u16,
}

impl<'a> Cursor<'a> {
    /// The last token must be [`Kind::End`].
    pub(super) fn new(text: &'a str, tokens: &'a [Token]) -> Self {
        Self { text, tokens, next: 0, depth: 0 }
    }

    fn token(&self, ahead: usize) -> Token {
        self.tokens[(self.next + ahead).min(self.tokens.len() - 1)]
    }

    pub(super) fn kind(&self) -> Kind {
        self.token(0).kind
    }

    pub(super) fn kind_ahead(&self, ahead: usize) -> Kind {
        self.token(ahead).kind
    }

    pub(super) fn at(&self) -> usize {
        self.token(0).start as usize
    }

    /// The end of the last token that was taken.
    pub(super) fn end_of_last(&self) -> usize {
        self.next.checked_sub(1).map_or(0, |last| self.tokens[last].end as usize)
    }

    fn text_ahead(&self, ahead: usize) -> &'a str {
        let token = self.token(ahead);
        &self.text[token.start as usize..token.end as usize]
    }

    pub(super) fn is_end(&self) -> bool {
        self.kind() == Kind::End
    }

    pub(super) fn is_end_ahead(&self, ahead: usize) -> bool {
        self.token(ahead).kind == Kind::End
    }

    pub(super) fn advance(&mut self) -> &'a str {
        let text = self.text_ahead(0);
        self.next += 1;
        text
    }

    pub(super) fn is_word_ahead(&self, ahead: usize, word: &str) -> bool {
        self.token(ahead).kind == Kind::Word && self.text_ahead(ahead).eq_ignore_ascii_case(word)
    }

    pub(super) fn is_word(&self, word: &str) -> bool {
        self.is_word_ahead(0, word)
    }

    pub(super) fn is_symbol_ahead(&self, ahead: usize, symbol: &str) -> bool {
        self.token(ahead).kind == Kind::Symbol && self.text_ahead(ahead) == symbol
    }

    pub(super) fn is_any_symbol_ahead(&self, ahead: usize) -> bool {
        self.token(ahead).kind == Kind::Symbol
    }

    pub(super) fn is_number_ahead(&self, ahead: usize) -> bool {
        self.token(ahead).kind == Kind::Number
    }

    pub(super) fn is_symbol(&self, symbol: &str) -> bool {
        self.is_symbol_ahead(0, symbol)
    }

    /// Takes these words if all of them come next.
    pub(super) fn takes(&mut self, words: &[&str]) -> bool {
        let comes = words.iter().enumerate().all(|(ahead, word)| self.is_word_ahead(ahead, word));
        if comes {
            self.next += words.len();
        }
        comes
    }

    pub(super) fn takes_symbol(&mut self, symbol: &str) -> bool {
        let comes = self.is_symbol(symbol);
        self.next += usize::from(comes);
        comes
    }

    /// An error at the next token that says what was expected instead.
    pub(super) fn expected<T>(&self, what: &str) -> Result<T> {
        let found = match self.kind() {
            Kind::End => "the end of the statement".to_owned(),
            _ => quoted(self.text_ahead(0)),
        };
        Err(StatementError::new(self.at(), format!("expected {what}, found {found}")))
    }

    pub(super) fn word(&mut self, word: &str) -> Result<()> {
        if self.takes(&[word]) { Ok(()) } else { self.expected(word) }
    }

    pub(super) fn symbol(&mut self, symbol: &str) -> Result<()> {
        if self.takes_symbol(symbol) { Ok(()) } else { self.expected(&format!("'{symbol}'")) }
    }

    pub(super) fn is_name(&self) -> bool {
        self.is_name_ahead(0)
    }

    pub(super) fn is_name_ahead(&self, ahead: usize) -> bool {
        match self.token(ahead).kind {
            Kind::QuotedName => true,
            Kind::Word => !RESERVED.iter().any(|word| self.is_word_ahead(ahead, word)),
            _ => false,
        }
    }

    /// A name: in upper case unless quoted.
    pub(super) fn name(&mut self, what: &str) -> Result<Name> {
        if !self.is_name() {
            return self.expected(what);
        }
        self.any_name(what)
    }

    /// A name at a position where no keyword is possible, so that keywords are names, too.
    pub(super) fn any_name(&mut self, what: &str) -> Result<Name> {
        let at = self.at();
        let text = match self.kind() {
            Kind::QuotedName => unquoted(self.advance()),
            Kind::Word => self.advance().to_ascii_uppercase(),
            _ => return self.expected(what),
        };
        Ok(Name { text, at })
    }

    pub(super) fn string(&mut self, what: &str) -> Result<String> {
        if self.kind() != Kind::Text {
            return self.expected(what);
        }
        Ok(unquoted(self.advance()))
    }

    pub(super) fn whole_number(&mut self, what: &str) -> Result<u64> {
        match self.text_ahead(0).parse() {
            Ok(number) if self.kind() == Kind::Number => {
                self.advance();
                Ok(number)
            }
            _ => self.expected(what),
        }
    }

    /// `1 HOUR`
    pub(super) fn duration(&mut self) -> Result<Duration> {
        let at = self.at();
        let number = self.whole_number("a duration such as 1 HOUR")?;
        let units = [
            ("MILLISECOND", 1),
            ("SECOND", 1000),
            ("MINUTE", 60_000),
            ("HOUR", 3_600_000),
            ("DAY", 86_400_000),
        ];
        let unit = units.iter().find(|(name, _)| self.is_word(name) || self.is_word(&format!("{name}S")));
        let Some((_, milliseconds)) = unit else {
            return self.expected("DAYS, HOURS, MINUTES, SECONDS or MILLISECONDS");
        };
        self.advance();
        let length = number.checked_mul(*milliseconds).filter(|length| i64::try_from(*length).is_ok());
        length.map(Duration::from_millis).ok_or_else(|| StatementError::new(at, "the duration is too long"))
    }

    /// Runs `work` one nesting level deeper.
    pub(super) fn nested<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth == DEPTH_MAX {
            return Err(too_deep(self.at()));
        }
        self.depth += 1;
        let result = work(self);
        self.depth -= 1;
        result
    }

    /// One or more items, separated by commas.
    pub(super) fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.takes_symbol(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }
}

pub(super) fn too_deep(at: usize) -> StatementError {
    StatementError::new(at, format!("the expression is nested more than {DEPTH_MAX} levels deep"))
}

/// Removes the quotes around a text and the doubling of quotes in it.
fn unquoted(text: &str) -> String {
    let quote = &text[..1];
    text[1..text.len() - 1].replace(&format!("{quote}{quote}"), quote)
}
