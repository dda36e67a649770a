//! Puts the values of parameters into a syntax tree.
//!
//! DataFusion infers fewer types of parameters than PostgreSQL. A literal, which takes the type that its place needs, always works.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{Array, Expr, Statement, Value};
use pgwire::api::Type;

use super::syntax::{self, array_items, cast, null, number, text};
use crate::error::{QueryError, Result, code};
use crate::walk::walk_expressions;

const BOUND_BYTES_MAX: usize = 4 << 20;

/// The value for a `$n`.
#[derive(Debug, Clone)]
pub(crate) struct Parameter {
    pub(crate) postgres_type: Type,
    /// Its text; `None` for null.
    pub(crate) text: Option<String>,
    /// Whether only its type is known so far.
    pub(crate) is_absent: bool,
}

impl Parameter {
    pub(crate) const fn absent(postgres_type: Type) -> Self {
        Self { postgres_type, text: None, is_absent: true }
    }

    fn literal(&self) -> Result<Expr> {
        let name = self.postgres_type.name();
        let Some(item_type) = name.strip_prefix('_') else {
            return literal(name, self.text.as_deref(), self.is_absent);
        };
        let Some(text) = &self.text else {
            return cast(null(), &format!("{}[]", sql_name(item_type).unwrap_or("text")));
        };
        let items = array_items(text)
            .ok_or_else(|| QueryError::new(code::DATA, "a parameter is no array of one dimension"))?;
        let elem =
            items.iter().map(|item| literal(item_type, item.as_deref(), false)).collect::<Result<_>>()?;
        Ok(Expr::Array(Array { elem, named: true }))
    }
}

/// Leaves the parameters that are `None` open. Returns whether any value is missing, so that the statement can only be described.
pub(crate) fn bind(statement: &mut Statement, parameters: &[Option<&Parameter>]) -> Result<bool> {
    let mut bytes = 0;
    let bound = walk_expressions(statement, |expr| {
        let Some(Value::Placeholder(name)) = syntax::value(expr) else { return ControlFlow::Continue(()) };
        let index = name.strip_prefix('$').and_then(|number| number.parse::<usize>().ok()?.checked_sub(1));
        let text =
            index.and_then(|index| parameters.get(index)?.as_ref()?.text.as_deref()).unwrap_or_default();
        bytes += text.len();
        if bytes > BOUND_BYTES_MAX || text.contains('\0') {
            let message = format!(
                "parameters may have {BOUND_BYTES_MAX} bytes in all their places, and no null character"
            );
            return ControlFlow::Break(QueryError::new(code::LIMIT, message));
        }
        match index.and_then(|index| parameters.get(index)).map(|parameter| parameter.map(Parameter::literal))
        {
            Some(Some(Ok(literal))) => *expr = literal,
            Some(Some(Err(error))) => return ControlFlow::Break(error),
            Some(None) => {}
            None => {
                return ControlFlow::Break(QueryError::new(
                    code::SYNTAX,
                    format!("there is no parameter {name}"),
                ));
            }
        }
        ControlFlow::Continue(())
    });
    bound.break_value().map_or_else(
        || Ok(parameters.iter().any(|parameter| parameter.is_none_or(|parameter| parameter.is_absent))),
        Err,
    )
}

/// Turns `= ANY($1)` with an open parameter into `= $1`, whose type DataFusion infers. Returns the names of these parameters.
pub(crate) fn open_arrays(statement: &mut Statement) -> Vec<String> {
    let mut names = Vec::new();
    let _ = walk_expressions(statement, |expr| {
        if let Expr::AnyOp { left, compare_op, right, .. } | Expr::AllOp { left, compare_op, right } = expr
            && let Some(Value::Placeholder(name)) = syntax::value(right)
        {
            names.push(name.clone());
            *expr = syntax::binary((**left).clone(), compare_op.clone(), (**right).clone());
        }
        ControlFlow::<()>::Continue(())
    });
    names
}

fn literal(type_name: &str, value: Option<&str>, is_absent: bool) -> Result<Expr> {
    match (sql_name(type_name), value) {
        // A cast would round to ten digits.
        (Some("numeric"), Some(digits)) if digits.contains('.') && digits.parse::<f64>().is_ok() => {
            Ok(number(digits.trim_start_matches('+')))
        }
        (Some(name), value) => cast(value.map_or_else(null, text), name),
        (None, Some(value)) => Ok(text(value)),
        // Each function and operator takes a null of no type, but its result then has another type than with a text.
        (None, None) if is_absent => Ok(call_for_text()),
        (None, None) => Ok(null()),
    }
}

/// A text that converts to any type without an error.
fn call_for_text() -> Expr {
    syntax::call("nullif", [text(""), text("")])
}

/// `None` for texts, which take the type that their place needs.
fn sql_name(type_name: &str) -> Option<&'static str> {
    Some(match type_name {
        "bool" => "boolean",
        "int2" => "smallint",
        "int4" => "integer",
        "int8" | "oid" => "bigint",
        "float4" => "real",
        "float8" => "double precision",
        "numeric" => "numeric",
        "date" => "date",
        "time" => "time",
        "timestamp" => "timestamp",
        "timestamptz" => "timestamptz",
        "interval" => "interval",
        "bytea" => "bytea",
        _ => return None,
    })
}
