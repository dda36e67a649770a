//! PostgreSQL's grammar for `sqlparser`, with a limit on the work of parsing.
//!
//! The library's own grammar parses each argument of a function twice, so twenty calls within each other take minutes. It also gives
//! a sign and `IS DISTINCT FROM` too much of what follows them.

use std::any::TypeId;
use std::cell::Cell;

use datafusion::sql::sqlparser::ast::{Expr, Statement, UnaryOperator};
use datafusion::sql::sqlparser::dialect::{Dialect, PostgreSqlDialect, Precedence};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Token;

use crate::error::Result;

const NESTING_MAX: usize = 200;
const POSTGRES: PostgreSqlDialect = PostgreSqlDialect {};

#[derive(Debug)]
struct Grammar {
    /// The parser also goes back at other places. It may begin this many more expressions.
    expressions_left: Cell<usize>,
}

pub(crate) fn parse(text: &str) -> Result<Statement> {
    let grammar = Grammar { expressions_left: Cell::new(10_000 + 2 * text.len()) };
    let mut parser = Parser::new(&grammar).with_recursion_limit(NESTING_MAX).try_with_sql(text)?;
    let statement = parser.parse_statement()?;
    parser.expect_token(&Token::EOF)?;
    Ok(statement)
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
    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        self.expressions_left.set(self.expressions_left.get().saturating_sub(1));
        // This is the one error after which the parser tries nothing else.
        if self.expressions_left.get() == 0 {
            return Some(Err(ParserError::RecursionLimitExceeded));
        }
        let operand = parser
            .consume_token(&Token::Minus)
            .then(|| parser.parse_subexpr(self.prec_value(Precedence::AtTz)))?;
        Some(operand.map(|operand| Expr::UnaryOp { op: UnaryOperator::Minus, expr: operand.into() }))
    }

    fn parse_infix(
        &self,
        parser: &mut Parser<'_>,
        left: &Expr,
        precedence: u8,
    ) -> Option<Result<Expr, ParserError>> {
        use Keyword::{DISTINCT, FROM, IN, IS, NOT};
        // The library takes a list that begins with a subquery for that subquery.
        let negated = parser.peek_keyword(NOT);
        if [1, 2]
            .iter()
            .all(|ahead| parser.peek_nth_token_ref(ahead + usize::from(negated)).token == Token::LParen)
            && let Ok(Some(list)) = parser.maybe_parse(|parser| {
                parser.expect_keywords(&[NOT, IN][usize::from(!negated)..])?;
                parser.expect_token(&Token::LParen)?;
                let first = parser.parse_expr()?;
                parser.expect_token(&Token::Comma)?;
                let list = [vec![first], parser.parse_comma_separated(Parser::parse_expr)?].concat();
                parser.expect_token(&Token::RParen).map(|_| list)
            })
        {
            return Some(Ok(Expr::InList { expr: left.clone().into(), list, negated }));
        }
        let is_distinct = parser.parse_keywords(&[IS, DISTINCT, FROM]);
        if !is_distinct && !parser.parse_keywords(&[IS, NOT, DISTINCT, FROM]) {
            return None;
        }
        let test = if is_distinct { Expr::IsDistinctFrom } else { Expr::IsNotDistinctFrom };
        Some(parser.parse_subexpr(precedence).map(|right| test(left.clone().into(), right.into())))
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
