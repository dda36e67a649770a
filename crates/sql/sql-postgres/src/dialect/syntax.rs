//! Makes and reads pieces of syntax trees.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CastKind, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentList,
    FunctionArguments, Ident, ObjectName, Statement, TableFactor, Value, ValueWithSpan, VisitorMut,
};
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::grammar::Grammar;
use crate::error::{QueryError, Result, code};
use crate::walk::walk;

/// Stands for `'` in texts while a statement is translated. Translations print parts and parse them again, and the printer does not
/// escape all quotes. No text of PostgreSQL has this character.
pub(super) const HIDDEN_QUOTE: &str = "\0";

const NESTING_MAX: usize = 200;

fn parse<T>(text: &str, read: impl FnOnce(&mut Parser<'_>) -> Result<T, ParserError>) -> Result<T> {
    let grammar = Grammar::for_text(text);
    let mut parser = Parser::new(&grammar).with_recursion_limit(NESTING_MAX).try_with_sql(text)?;
    let parsed = read(&mut parser)?;
    parser.expect_token(&Token::EOF)?;
    Ok(parsed)
}

pub(super) fn statements(text: &str) -> Result<Vec<Statement>> {
    parse(text, |parser| parser.parse_statements())
}

pub(super) fn expression(text: &str) -> Result<Expr> {
    parse(text, |parser| parser.parse_expr())
}

pub(super) fn table(text: &str) -> Result<TableFactor> {
    parse(text, |parser| parser.parse_table_factor())
}

/// Replaces a part of all texts.
pub(super) fn replace_in_texts(statement: &mut Statement, from: &str, to: &str) {
    struct Texts<'a>(&'a str, &'a str);
    impl VisitorMut for Texts<'_> {
        type Break = ();

        fn pre_visit_value(&mut self, value: &mut ValueWithSpan) -> ControlFlow<()> {
            if let Value::SingleQuotedString(text) = &mut value.value {
                *text = text.replace(self.0, self.1);
            }
            ControlFlow::Continue(())
        }
    }
    let _ = walk(statement, &mut Texts(from, to));
}

/// Whether an expression is too long to be copied. Copies within copies would grow exponentially.
pub(super) fn is_long(expr: &Expr) -> bool {
    expr.to_string().len() > 1000
}

pub(super) fn too_complex(what: &str) -> QueryError {
    QueryError::new(code::LIMIT, format!("{what} is too long here; compute it in a subquery"))
}

pub(super) fn null() -> Expr {
    Expr::value(Value::Null)
}

pub(super) fn text(text: impl Into<String>) -> Expr {
    Expr::value(Value::SingleQuotedString(text.into().replace('\'', HIDDEN_QUOTE)))
}

pub(super) fn number(digits: impl Into<String>) -> Expr {
    Expr::value(Value::Number(digits.into(), false))
}

pub(super) fn cast(expr: Expr, type_name: &str) -> Result<Expr> {
    let data_type = parse(type_name, |parser| parser.parse_data_type())?;
    Ok(Expr::Cast { kind: CastKind::Cast, expr: Box::new(expr), data_type, array: false, format: None })
}

/// In parentheses, so that its text has the same meaning anywhere.
pub(super) fn binary(left: Expr, op: BinaryOperator, right: Expr) -> Expr {
    Expr::Nested(Box::new(Expr::BinaryOp { left: Box::new(left), op, right: Box::new(right) }))
}

pub(super) fn call(name: &str, arguments: impl IntoIterator<Item = Expr>) -> Expr {
    let args =
        arguments.into_iter().map(|argument| FunctionArg::Unnamed(FunctionArgExpr::Expr(argument))).collect();
    Expr::Function(Function {
        name: ObjectName::from(vec![Ident::new(name)]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList {
            duplicate_treatment: None,
            args,
            clauses: Vec::new(),
        }),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    })
}

/// The arguments that are plain expressions.
pub(super) fn expressions(arguments: &[FunctionArg]) -> Vec<&Expr> {
    arguments
        .iter()
        .filter_map(|argument| {
            if let FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) = argument { Some(expr) } else { None }
        })
        .collect()
}

pub(super) fn expressions_mut(arguments: &mut [FunctionArg]) -> Vec<&mut Expr> {
    arguments
        .iter_mut()
        .filter_map(|argument| {
            if let FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) = argument { Some(expr) } else { None }
        })
        .collect()
}

pub(super) fn value(expr: &Expr) -> Option<&Value> {
    match expr {
        Expr::Value(value) => Some(&value.value),
        Expr::Nested(inner) => value(inner),
        _ => None,
    }
}

pub(super) fn text_of(expr: &Expr) -> Option<&str> {
    if let Value::SingleQuotedString(text) = value(expr)? { Some(text) } else { None }
}

/// The name as PostgreSQL reads it: in lower case, unless it is in quotes.
pub(super) fn folded(name: &Ident) -> String {
    if name.quote_style.is_some() { name.value.clone() } else { name.value.to_lowercase() }
}

/// The name without its schema.
pub(super) fn last_name(name: &ObjectName) -> String {
    name.0.last().and_then(|part| part.as_ident()).map(folded).unwrap_or_default()
}

/// The items of an array's text, such as `{a,"b c",NULL}`. `None` if it is no array of one dimension.
pub(super) fn array_items(text: &str) -> Option<Vec<Option<String>>> {
    let inner = text.trim().strip_prefix('{')?.strip_suffix('}')?;
    if inner.trim().is_empty() {
        return Some(Vec::new());
    }
    let (mut items, mut item) = (Vec::new(), String::new());
    let (mut is_open, mut is_quoted, mut characters) = (false, false, inner.chars().chain([',']));
    while let Some(character) = characters.next() {
        match character {
            '\\' => item.push(characters.next()?),
            '"' => (is_open, is_quoted) = (!is_open, true),
            _ if is_open => item.push(character),
            '{' => return None,
            ',' => {
                let text = if is_quoted { &*item } else { item.trim() };
                items.push((is_quoted || !text.eq_ignore_ascii_case("null")).then(|| text.to_owned()));
                (item, is_quoted) = (String::new(), false);
            }
            ' ' if is_quoted || item.is_empty() => {}
            _ => item.push(character),
        }
    }
    (!is_open).then_some(items)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cells::write_list;

    #[test]
    fn array_text_reads_back() {
        let items = [Some("a"), None, Some("NULL"), Some(""), Some(" b, {\"c\"}\\")]
            .map(|item| item.map(str::to_owned));
        let mut text = String::new();
        write_list(&mut text, items.iter().cloned());
        assert_eq!(array_items(&text).unwrap(), items);
        assert_eq!(["{{1}}", "{\"a}", "a"].map(array_items), [None, None, None]);
    }
}
