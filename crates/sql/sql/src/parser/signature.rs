//! Signatures of functions: `(ARRAY<T>, T...) BOOLEAN`. Names other than types are type parameters; `N` is any numeric type.

use super::cursor::Cursor;
use super::error::Result;
use super::lexer;
use crate::types::SqlType;

/// The types of a function's parameters and of its result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signature {
    pub(crate) parameters: Vec<SqlType>,
    /// Whether the last parameter may be repeated.
    pub(crate) is_variadic: bool,
    pub result: SqlType,
}

impl Signature {
    pub fn parse(text: &str) -> Result<Self> {
        let tokens = lexer::tokens(text)?;
        let mut cursor = Cursor::new(text, &tokens);
        cursor.symbol("(")?;
        let parameters = if cursor.is_symbol(")") { Vec::new() } else { cursor.list(Cursor::sql_type)? };
        let is_variadic = cursor.takes_symbol(".") && cursor.takes_symbol(".") && cursor.takes_symbol(".");
        cursor.symbol(")")?;
        Ok(Self { parameters, is_variadic, result: cursor.sql_type()? })
    }
}
