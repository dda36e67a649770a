//! `DEFINE name = 'value'` and `${name}`.

use std::collections::BTreeMap;

use super::ast::Statement;
use super::error::{Result, StatementError};
use super::lexer::{Kind, Token, tokens};
use super::parse;

/// Variables by their names, which are upper case.
pub type Variables = BTreeMap<String, String>;

/// Replaces each `${name}` by the value of the variable, which the text itself may define. `$${name}` becomes `${name}`.
///
/// Outside of quotes a value must be one name, number or quoted text, so that it cannot change what the statement does.
pub fn expand(text: &str, variables: &mut Variables) -> Result<String> {
    let all = tokens(text)?;
    let mut expanded = String::with_capacity(text.len());
    let mut copied = 0;
    for statement in all.split_inclusive(|token| is_symbol(text, token, ";")) {
        let end = statement.last().map_or(text.len(), |last| last.end as usize);
        let start = expanded.len();
        expand_statement(text, copied..end, statement, variables, &mut expanded)?;
        copied = end;
        let word = statement.first().map_or("", |first| &text[first.start as usize..first.end as usize]);
        if ["DEFINE", "UNDEFINE"].iter().any(|known| word.eq_ignore_ascii_case(known)) {
            // An invalid one is reported when the expanded text is parsed.
            match parse(&expanded[start..]).ok().and_then(|mut statements| statements.pop()) {
                Some(Statement::Define { name, value }) => drop(variables.insert(name, value)),
                Some(Statement::Undefine(name)) => drop(variables.remove(&name)),
                _ => {}
            }
        }
    }
    Ok(expanded)
}

fn is_symbol(text: &str, token: &Token, symbol: &str) -> bool {
    token.kind == Kind::Symbol && &text[token.start as usize..token.end as usize] == symbol
}

fn expand_statement(
    text: &str,
    range: std::ops::Range<usize>,
    tokens: &[Token],
    variables: &Variables,
    out: &mut String,
) -> Result<()> {
    let mut copied = range.start;
    let mut next = 0;
    while let Some(token) = tokens.get(next) {
        next += 1;
        let (start, end) = (token.start as usize, token.end as usize);
        if matches!(token.kind, Kind::Text | Kind::QuotedName) && text[start..end].contains("${") {
            out.push_str(&text[copied..start]);
            expand_quoted(&text[start..end], variables, out);
            copied = end;
        } else if is_symbol(text, token, "$") && text[end..].starts_with("${") {
            out.push_str(&text[copied..start]);
            copied = end;
            // Skips the second dollar and the brace, which would begin a variable.
            next += 2;
        } else if is_symbol(text, token, "$") && text[end..].starts_with('{') {
            let Some(length) = text[end..range.end].find('}') else {
                return Err(StatementError::new(start, "${ has no closing }"));
            };
            let name = text[end + 1..end + length].trim();
            let Some(value) = variables.get(&name.to_ascii_uppercase()) else {
                let message = format!("the variable {name} has no value; set it with DEFINE {name} = '…'");
                return Err(StatementError::new(start, message));
            };
            if !is_one_word(value) {
                let message =
                    format!("the value of {name} is not a single name, number or quoted string: {value}");
                return Err(StatementError::new(start, message));
            }
            out.push_str(&text[copied..start]);
            out.push_str(value);
            copied = end + length + 1;
            next += tokens[next..].iter().take_while(|token| (token.start as usize) < copied).count();
        }
    }
    out.push_str(&text[copied..range.end]);
    Ok(())
}

/// Replaces the variables in quotes. Unknown ones stay, since `${` may mean something else there.
fn expand_quoted(quoted: &str, variables: &Variables, out: &mut String) {
    let quote = &quoted[..1];
    let mut rest = quoted;
    while let Some(at) = rest.find("${") {
        let value = rest[at..].find('}').and_then(|length| {
            let name = rest[at + 2..at + length].trim().to_ascii_uppercase();
            Some((length + 1, variables.get(&name)?))
        });
        match value {
            _ if rest[..at].ends_with('$') => {
                out.push_str(&rest[..at - 1]);
                out.push_str("${");
                rest = &rest[at + 2..];
            }
            Some((length, value)) => {
                out.push_str(&rest[..at]);
                out.push_str(&value.replace(quote, &quote.repeat(2)));
                rest = &rest[at + length..];
            }
            None => {
                out.push_str(&rest[..at + 2]);
                rest = &rest[at + 2..];
            }
        }
    }
    out.push_str(rest);
}

fn is_one_word(value: &str) -> bool {
    let Ok(tokens) = tokens(value) else { return false };
    match &tokens[..] {
        [word, _] => word.kind != Kind::Symbol,
        [sign, number, _] => is_symbol(value, sign, "-") && number.kind == Kind::Number,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(text: &str) -> String {
        expand(text, &mut Variables::new()).unwrap_or_else(|error| error.with_place(text))
    }

    #[test]
    fn replaces_variables() {
        assert_eq!(
            expanded(
                "DEFINE topic = 'a''b'; DEFINE n='-4'; CREATE STREAM s WITH (KAFKA_TOPIC='x-${topic}', PARTITIONS=${N});"
            ),
            "DEFINE topic = 'a''b'; DEFINE n='-4'; CREATE STREAM s WITH (KAFKA_TOPIC='x-a''b', PARTITIONS=-4);"
        );
        assert_eq!(
            expanded("DEFINE e = 'x'; SELECT a_${e} FROM `${e}`"),
            "DEFINE e = 'x'; SELECT a_x FROM `x`"
        );
        assert_eq!(
            expanded("DEFINE a = 'b'; DEFINE c = '${a}'; PRINT ${c};"),
            "DEFINE a = 'b'; DEFINE c = 'b'; PRINT b;"
        );
    }

    #[test]
    fn keeps_other_dollars() {
        assert_eq!(expanded("SELECT '${x} $1', '$${x}', $${x};"), "SELECT '${x} $1', '${x}', ${x};");
    }

    #[test]
    fn values_cannot_add_statements() {
        assert_eq!(
            expanded("DEFINE a = 'b; DROP STREAM c'; PRINT ${a};"),
            "line 1:38: the value of a is not a single name, number or quoted string: b; DROP STREAM c"
        );
        assert_eq!(
            expanded("DEFINE a = 'b'; UNDEFINE a; PRINT ${a};"),
            "line 1:35: the variable a has no value; set it with DEFINE a = '…'"
        );
    }
}
