//! PostgreSQL's grammar for `sqlparser`, with a limit on the work of parsing.
//!
//! The library's own grammar parses each argument of a function twice, so twenty calls within each other take minutes. It also gives
//! a sign and `IS DISTINCT FROM` too much of what follows them.

use std::any::TypeId;
use std::cell::Cell;
use std::collections::HashMap;

use datafusion::sql::sqlparser::ast::{Expr, Statement, UnaryOperator};
use datafusion::sql::sqlparser::dialect::{Dialect, PostgreSqlDialect, Precedence};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};

use crate::error::{QueryError, Result, code};

const NESTING_MAX: usize = 200;
const POSTGRES: PostgreSqlDialect = PostgreSqlDialect {};

#[derive(Debug)]
struct Grammar {
    /// The parser also goes back at other places. It may begin this many more expressions.
    expressions_left: Cell<usize>,
}

pub(crate) fn parse(text: &str) -> Result<Statement> {
    parse_with(text, |parser| Ok(parser.parse_statement()?))
}

/// `read` must take the whole text.
pub(crate) fn parse_with<T>(text: &str, read: impl FnOnce(&mut Parser<'_>) -> Result<T>) -> Result<T> {
    let grammar = Grammar { expressions_left: Cell::new(10_000 + 2 * text.len()) };
    let mut parser = Parser::new(&grammar)
        .with_recursion_limit(NESTING_MAX)
        .with_tokens_with_locations(with_streaming_clauses(tokens(&grammar, text)?));
    let statement = read(&mut parser)?;
    if parser.peek_token_ref().token == Token::Minus {
        return Err(QueryError::new(
            code::SYNTAX,
            "syntax error at -; write a name with a hyphen in double quotes",
        ));
    }
    parser.expect_token(&Token::EOF)?;
    Ok(statement)
}

/// The library takes the sign of `n>-1` for a part of the operator, and `ISNULL` for an alias.
fn tokens(grammar: &Grammar, text: &str) -> Result<Vec<TokenWithSpan>, ParserError> {
    let (mut tokens, mut is_name) = (Vec::new(), false);
    for own in Tokenizer::new(grammar, text).tokenize_with_location()? {
        let respelt = match &own.token {
            Token::CustomBinaryOperator(operator)
                if operator.ends_with(['+', '-'])
                    && !operator.contains(|mark| "~!@#%^&|`?".contains(mark)) =>
            {
                let bare = operator.trim_end_matches(['+', '-']);
                Some(format!("{bare} {}", operator[bare.len()..].replace('-', " -")))
            }
            Token::Word(word)
                if !is_name && word.quote_style.is_none() && word.value.eq_ignore_ascii_case("isnull") =>
            {
                Some("IS NULL".to_owned())
            }
            _ => None,
        };
        is_name = match &own.token {
            Token::Whitespace(_) => is_name,
            Token::Word(word) => word.keyword == Keyword::AS,
            other => *other == Token::Period,
        };
        match respelt {
            Some(text) => tokens.extend(
                Tokenizer::new(grammar, &text)
                    .tokenize()?
                    .into_iter()
                    .map(|token| TokenWithSpan::new(token, own.span)),
            ),
            None => tokens.push(own),
        }
    }
    Ok(tokens)
}

/// The name under which the time of a pattern's `WITHIN` is among its definitions. No statement can have it.
pub(super) const WITHIN: &str = "\0within";

/// The function that has the rows of a subquery.
pub(super) const ROWS: &str = "\0rows";

/// The call around the time of `FOR SYSTEM_TIME AS OF`, which becomes the argument of its table.
pub(super) const AS_OF: &str = "\0as_of";

/// Respells what the library lacks of the SQL standard's functions for windows, of `MATCH_RECOGNIZE`, and of as-of joins.
fn with_streaming_clauses(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let code = tokens.iter().enumerate().filter(|(_, own)| !matches!(own.token, Token::Whitespace(_)));
    let (places, texts): (Vec<usize>, Vec<String>) =
        code.map(|(place, own)| (place, own.token.to_string().to_lowercase())).unzip();
    let words: Vec<&str> = texts.iter().map(String::as_str).collect();
    // The first of these words from a place on that is in no further parentheses.
    let next = |start: usize, wanted: &[&str]| {
        let mut depth = 0;
        let is_wanted = |index: &usize| {
            let is_wanted = depth == 0 && wanted.contains(&words[*index]);
            depth += i32::from(words[*index] == "(") - i32::from(words[*index] == ")");
            is_wanted
        };
        (start..words.len()).find(is_wanted)
    };
    let (mut respelt, mut has_matches) = (HashMap::new(), false);
    let mut respell = |index: usize, tokens: Vec<Token>| respelt.insert(places[index], tokens);
    for start in 0..words.len() {
        match words[start..] {
            ["tumble" | "hop" | "session", "(", "table", ..] => {
                respell(start + 2, Vec::new());
                if let Some(by) =
                    next(start + 3, &["by", ",", ")"]).filter(|by| words[by - 1..=*by] == ["partition", "by"])
                    && let Some(comma) = next(by, &[","])
                {
                    respell(by - 1, vec![Token::Comma, Token::make_word("partition", Some('"'))]);
                    respell(by, vec![Token::LParen]);
                    respell(comma, vec![Token::RParen, Token::Comma]);
                }
            }
            // The library has a flag for `GLOBAL`, which has no meaning here.
            [
                before,
                word @ ("asof" | "global"),
                "join" | "left" | "inner" | "right" | "full" | "cross",
                ..,
            ] if !["as", "from", "join", ".", ",", "=", "<", ">", "<=", ">="].contains(&before) => {
                respell(start + 1, Vec::from_iter((word == "asof").then(|| Token::make_keyword("GLOBAL"))));
            }
            ["for", "system_time", "as", "of", _, ref rest @ ..] => {
                let steps = rest.chunks(2).take_while(|step| matches!(step, [".", _] | ["(", ")"])).count();
                let last = start + 4 + 2 * steps;
                respell(start, vec![Token::LParen, Token::make_word(AS_OF, Some('"')), Token::LParen]);
                (1..4).for_each(|index| _ = respell(start + index, Vec::new()));
                respell(last, vec![tokens[places[last]].token.clone(), Token::RParen, Token::RParen]);
            }
            ["match_recognize", "(", ..] => {
                has_matches = true;
                // The library takes no subquery before it, but a function of one.
                let end = (start.saturating_sub(3)..start).rev().find(|index| words[*index] == ")");
                let opens = |index: &usize| {
                    matches!(words[*index..], ["(", "select" | "with", ..]) && next(index + 1, &[")"]) == end
                };
                if let Some((open, end)) = end.and_then(|end| (0..end).rev().find(opens)).zip(end) {
                    respell(open, vec![Token::make_word(ROWS, Some('"')), Token::LParen, Token::LParen]);
                    respell(end, vec![Token::RParen, Token::RParen]);
                }
            }
            ["pattern", "(", ..] if has_matches && let Some(end) = next(start + 2, &[")"]) => {
                let mark = |mark| match mark {
                    '+' => Token::Plus,
                    '*' => Token::Mul,
                    '|' => Token::Pipe,
                    _ => Token::Placeholder("?".to_owned()),
                };
                for index in
                    (start..end).filter(|index| words[*index].chars().all(|mark| "+*|?".contains(mark)))
                {
                    respell(index, words[index].chars().map(mark).collect());
                }
                if words.get(end + 1) == Some(&"within") {
                    respell(
                        end + 1,
                        vec![
                            Token::make_keyword("DEFINE"),
                            Token::make_word(WITHIN, Some('"')),
                            Token::make_keyword("AS"),
                        ],
                    );
                    next(end + 1, &["define", ")"])
                        .filter(|index| words[*index] == "define")
                        .map(|index| respell(index, vec![Token::Comma]));
                }
            }
            _ => {}
        }
    }
    let spelling = |(place, own): (usize, TokenWithSpan)| {
        let tokens = respelt.remove(&place).unwrap_or_else(|| vec![own.token]);
        tokens.into_iter().map(move |token| TokenWithSpan::new(token, own.span))
    };
    tokens.into_iter().enumerate().flat_map(spelling).collect()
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
        let (op, precedence) = match parser.peek_token_ref().token {
            Token::Minus => (UnaryOperator::Minus, Precedence::AtTz),
            Token::Tilde => (UnaryOperator::BitwiseNot, Precedence::PgOther),
            Token::AtSign => (UnaryOperator::PGAbs, Precedence::PgOther),
            Token::PGSquareRoot => (UnaryOperator::PGSquareRoot, Precedence::PgOther),
            _ => return None,
        };
        parser.advance_token();
        Some(
            parser
                .parse_subexpr(self.prec_value(precedence))
                .map(|operand| Expr::UnaryOp { op, expr: operand.into() }),
        )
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

    fn get_next_precedence(&self, parser: &Parser<'_>) -> Option<Result<u8, ParserError>> {
        match parser.peek_token_ref().token {
            // The library takes the distances of vectors for comparisons.
            Token::Spaceship | Token::TwoWayArrow => Some(Ok(self.prec_value(Precedence::PgOther))),
            _ => POSTGRES.get_next_precedence(parser),
        }
    }

    fn supports_match_recognize(&self) -> bool {
        true
    }

    as_in_postgres! {
        dialect() -> TypeId;
        identifier_quote_style(identifier: &str) -> Option<char>;
        is_delimited_identifier_start(character: char) -> bool;
        is_identifier_start(character: char) -> bool;
        is_identifier_part(character: char) -> bool;
        is_custom_operator_part(character: char) -> bool;
        is_reserved_for_identifier(keyword: Keyword) -> bool;
        prec_value(precedence: Precedence) -> u8;
        [allow_extract_custom, allow_extract_single_quotes, supports_array_typedef_with_brackets,
            supports_bitwise_shift_operators, supports_comma_separated_trim, supports_empty_projections,
            supports_explain_with_utility_options, supports_factorial_operator, supports_filter_during_aggregation,
            supports_geometric_types, supports_group_by_expr, supports_interval_options, supports_nested_comments,
            supports_notnull_operator, supports_numeric_literal_underscores, supports_select_wildcard_with_alias,
            supports_string_escape_constant, supports_unicode_string_literal]
    }
}
