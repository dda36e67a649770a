//! Parses ksqlDB's SQL. Errors have a position in the text.

pub mod ast;
mod connectors;
mod cursor;
mod definitions;
mod error;
pub mod expression;
mod expression_parser;
mod lexer;
mod queries;
pub mod rewrite;
mod signature;
mod statements;
#[cfg(test)]
mod tests;
mod times;
mod types;
mod variables;

use self::ast::{ColumnDefinition, Statement};
use self::cursor::Cursor;
pub use self::error::{Result, StatementError};
#[cfg(test)]
use self::expression::Expr;
pub use self::signature::Signature;
pub use self::variables::{Variables, expand};

/// The stack that threads need for deeply nested expressions. The system only allocates the pages that are used.
pub const STACK_BYTES: usize = 64 << 20;

/// A statement with its text.
#[derive(Debug, Clone, PartialEq)]
pub struct Parsed {
    pub statement: Statement,
    /// The text of this statement, with its semicolon.
    pub text: String,
    /// Byte offset of `text` in the whole text.
    pub(crate) start: usize,
}

impl Parsed {
    /// The line of the whole text in which it begins.
    pub fn line_in(&self, text: &str) -> usize {
        StatementError::new(self.start, "").line_in(text)
    }
}

/// Parses all statements of a text. Positions in them and in errors count from the start of the whole text.
pub fn parse(text: &str) -> Result<Vec<Statement>> {
    Ok(parse_all(text)?.into_iter().map(|parsed| parsed.statement).collect())
}

/// Like [`parse`], but also returns the text of each statement.
pub fn parse_all(text: &str) -> Result<Vec<Parsed>> {
    let tokens = lexer::tokens(text)?;
    let mut cursor = Cursor::new(text, &tokens);
    let mut statements = Vec::new();
    while cursor.takes_symbol(";") {}
    while !cursor.is_end() {
        let start = cursor.at();
        let statement = cursor.statement()?;
        if !cursor.is_end() {
            cursor.symbol(";")?;
        }
        let text = text[start..cursor.end_of_last()].to_owned();
        statements.push(Parsed { statement, text, start });
        while cursor.takes_symbol(";") {}
    }
    Ok(statements)
}

/// Parses a duration such as `1 HOUR`.
pub(crate) fn parse_duration(text: &str) -> Result<std::time::Duration> {
    let tokens = lexer::tokens(text)?;
    let mut cursor = Cursor::new(text, &tokens);
    let duration = cursor.duration()?;
    if cursor.is_end() { Ok(duration) } else { cursor.expected("the end") }
}

/// Parses the columns of a `CREATE`, without the parentheses around them.
pub fn parse_columns(text: &str) -> Result<Vec<ColumnDefinition>> {
    let tokens = lexer::tokens(text)?;
    let mut cursor = Cursor::new(text, &tokens);
    let columns = cursor.column_list()?;
    if cursor.is_end() { Ok(columns) } else { cursor.expected("the end") }
}

/// Parses a type, as responses have it.
pub fn parse_type(text: &str) -> Result<crate::types::SqlType> {
    let tokens = lexer::tokens(text)?;
    let mut cursor = Cursor::new(text, &tokens);
    let sql_type = cursor.sql_type()?;
    if cursor.is_end() { Ok(sql_type) } else { cursor.expected("the end") }
}

/// Parses a single expression.
#[cfg(test)]
pub(crate) fn parse_expression(text: &str) -> Result<Expr> {
    let tokens = lexer::tokens(text)?;
    let mut cursor = Cursor::new(text, &tokens);
    let expression = cursor.expression()?;
    if cursor.is_end() { Ok(expression) } else { cursor.expected("the end") }
}
