//! PostgreSQL's grammar for `sqlparser`, with a limit on the work of parsing.
//!
//! The library's own grammar parses each argument of a function twice, so twenty calls within each other take minutes.

use std::any::TypeId;
use std::cell::Cell;

use datafusion::sql::sqlparser::ast::Expr;
use datafusion::sql::sqlparser::dialect::{Dialect, PostgreSqlDialect, Precedence};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};

const POSTGRES: PostgreSqlDialect = PostgreSqlDialect {};

#[derive(Debug)]
pub(super) struct Grammar {
    /// The parser also goes back at other places. It may begin this many more expressions.
    expressions_left: Cell<usize>,
}

impl Grammar {
    pub(super) const fn for_text(text: &str) -> Self {
        Self { expressions_left: Cell::new(10_000 + 2 * text.len()) }
    }
}

macro_rules! as_in_postgres {
    ($($name:ident($($argument:ident: $kind:ty),*) -> $result:ty;)* [$($flag:ident),*]) => {
        $(fn $name(&self, $($argument: $kind),*) -> $result {
            POSTGRES.$name($($argument),*)
        })*
        $(fn $flag(&self) -> bool {
            POSTGRES.$flag()
        })*
    };
}

impl Dialect for Grammar {
    fn parse_prefix(&self, _: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        self.expressions_left.set(self.expressions_left.get().saturating_sub(1));
        // This is the one error after which the parser tries nothing else.
        (self.expressions_left.get() == 0).then_some(Err(ParserError::RecursionLimitExceeded))
    }

    as_in_postgres! {
        dialect() -> TypeId;
        identifier_quote_style(identifier: &str) -> Option<char>;
        is_delimited_identifier_start(character: char) -> bool;
        is_identifier_start(character: char) -> bool;
        is_identifier_part(character: char) -> bool;
        is_custom_operator_part(character: char) -> bool;
        is_reserved_for_identifier(keyword: Keyword) -> bool;
        get_next_precedence(parser: &Parser<'_>) -> Option<Result<u8, ParserError>>;
        prec_value(precedence: Precedence) -> u8;
        [allow_extract_custom, allow_extract_single_quotes, supports_array_typedef_with_brackets,
            supports_bitwise_shift_operators, supports_comma_separated_trim, supports_empty_projections,
            supports_explain_with_utility_options, supports_factorial_operator, supports_filter_during_aggregation,
            supports_geometric_types, supports_group_by_expr, supports_interval_options, supports_nested_comments,
            supports_notnull_operator, supports_numeric_literal_underscores, supports_select_wildcard_with_alias,
            supports_string_escape_constant, supports_unicode_string_literal]
    }
}
