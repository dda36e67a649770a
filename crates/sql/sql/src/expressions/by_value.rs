//! Guessed texts that may be times or numbers compare by their values. This follows them through expressions.

use super::scope::Scope;
use crate::formats::Spelling;
use crate::functions;
use crate::parser::expression::{Expr, ExprKind, Operator};
use crate::types::{Value, meaning};

/// The scalar functions whose result depends on the order of their arguments' values.
pub(super) const ORDERING_FUNCTIONS: [&str; 5] =
    ["GREATEST", "LEAST", "ARRAY_MIN", "ARRAY_MAX", "ARRAY_SORT"];

/// Whether an expression is or holds texts that compare by their values.
pub(crate) fn is_by_value(expression: &Expr, scope: &Scope) -> bool {
    spelling_of(expression, scope).is_by_value
}

/// Which texts in the value of an expression compare by their values: those that it passes on from such a column.
pub(crate) fn spelling_of(expression: &Expr, scope: &Scope) -> Spelling {
    let of = |part: &Expr| spelling_of(part, scope);
    match &expression.kind {
        ExprKind::Column { source, name } => {
            scope.column(source.as_deref(), name, 0).map(|column| column.spelling.clone()).unwrap_or_default()
        }
        ExprKind::Field(whole, name) => of(whole).field(name).clone(),
        ExprKind::Member { of: whole, key, .. } => match (of(whole), &key.kind) {
            (whole, ExprKind::Text(name)) => {
                Spelling::merged([name.clone(), name.to_uppercase()].map(|name| whole.field(&name).clone()))
            }
            (whole, _) => whole,
        },
        ExprKind::Index(whole, _) | ExprKind::Distinct(whole) => of(whole),
        ExprKind::Array(items) => Spelling::merged(items.iter().map(of)),
        ExprKind::Map(entries) => Spelling::merged(entries.iter().map(|(_, value)| of(value))),
        ExprKind::Struct(fields) => {
            Spelling::of_fields(fields.iter().map(|(name, value)| (name.clone(), of(value))))
        }
        ExprKind::Case { when, otherwise } => {
            Spelling::merged(when.iter().map(|(_, then)| then).chain(otherwise.as_deref()).map(of))
        }
        ExprKind::Call { name, arguments } if passes_values_on(name) => {
            Spelling::merged(arguments.iter().map(of))
        }
        _ => Spelling::default(),
    }
}

/// Whether the result of a function is made of its arguments' values, whatever their type.
fn passes_values_on(name: &str) -> bool {
    let signatures = functions::function(name)
        .map(|function| function.signatures)
        .or_else(|| functions::aggregate(name).map(|function| function.signatures))
        .or_else(|| functions::table_function(name).map(|function| function.signatures));
    let is_generic = |signature: &&str| signature.ends_with(") T") || signature.ends_with(") ARRAY<T>");
    name == "FILTER" || signatures.unwrap_or_default().iter().any(is_generic)
}

/// What an operator compares in place of these values, each with whether it [goes by value](is_by_value).
pub(super) fn compared(operator: Operator, sides: [(Value, bool); 2]) -> [Value; 2] {
    let is_order = matches!(
        operator,
        Operator::Less | Operator::LessOrEqual | Operator::Greater | Operator::GreaterOrEqual
    );
    let is_missing =
        |(value, is_by_value): &(Value, bool)| is_order && *is_by_value && value.as_text() == Some("");
    match (meaning(&sides[0].0), meaning(&sides[1].0)) {
        (Some(left @ Value::Bigint(_)), Some(right @ Value::Bigint(_))) => [left, right],
        // The codes 007 and 7 are not equal.
        (Some(left @ Value::Decimal(_)), Some(right @ Value::Decimal(_))) if is_order => [left, right],
        (Some(_), None) | (None, Some(_)) if sides.iter().any(is_missing) => [Value::Null, Value::Null],
        _ => sides.map(|(value, _)| value),
    }
}
