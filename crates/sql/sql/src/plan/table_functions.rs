//! Table functions in the `SELECT` list. They are computed first; the other expressions then use their results as columns.

use super::projection::Item;
use super::select::Rows;
use crate::expressions::{ScopeColumn, Slot, compile, no_signature, spelling_of};
use crate::functions;
use crate::operators::{FlatMap, TableCall};
use crate::parser::ast::SourceKind;
use crate::parser::expression::{Expr, ExprKind};
use crate::parser::{Result, StatementError};

/// The internal name of the columns for the results. No statement can contain it.
const RESULT: &str = "\u{1}TABLE";

/// Whether an expression calls a table function.
pub(super) fn has_table_function(expression: &Expr) -> bool {
    expression.calls(|name| functions::table_function(name).is_some())
}

/// Adds the operator for the table functions in the items, and replaces their calls by columns with the results.
pub(super) fn explode(rows: &mut Rows, items: Vec<Item>) -> Result<Vec<Item>> {
    let Some(first) = items.iter().find(|item| has_table_function(&item.expression)) else {
        return Ok(items);
    };
    if rows.kind == SourceKind::Table {
        let message = "table functions can only be used on streams, but the source is a table";
        return Err(StatementError::new(first.expression.at(), message));
    }
    let is_value = |column: &&ScopeColumn| matches!(column.slot, Slot::Value(_));
    let before = rows.scope.columns.iter().filter(is_value).count();
    let (mut calls, mut columns, mut error) = (Vec::new(), Vec::new(), None);
    let items = items.into_iter().map(|item| {
        let expression = item.expression.replaced(&mut |part| {
            let ExprKind::Call { name, arguments } = &part.kind else { return None };
            let function = functions::table_function(name)?;
            match call(rows, function, arguments, part) {
                Ok((call, sql_type)) => {
                    let (name, slot) =
                        (format!("{RESULT}{}", calls.len()), Slot::Value(before + calls.len()));
                    calls.push(call);
                    columns.push(ScopeColumn {
                        source: None,
                        name: name.clone(),
                        sql_type,
                        spelling: spelling_of(part, &rows.scope),
                        slot,
                    });
                    Some(Expr::column(name, part.at()))
                }
                Err(found) => {
                    error.get_or_insert(found);
                    Some(Expr::new(ExprKind::Null, part.at()))
                }
            }
        });
        Item { expression, ..item }
    });
    let items = items.collect();
    if let Some(error) = error {
        return Err(error);
    }
    rows.scope.columns.extend(columns);
    rows.plan.then(FlatMap { calls });
    Ok(items)
}

/// Compiles a call, and returns it with the type of its result.
fn call(
    rows: &Rows,
    function: &'static functions::TableFunction,
    arguments: &[Expr],
    written: &Expr,
) -> Result<(TableCall, crate::types::SqlType)> {
    let arguments =
        arguments.iter().map(|argument| compile(argument, &rows.scope)).collect::<Result<Vec<_>>>()?;
    let types: Vec<_> = arguments.iter().map(|argument| argument.sql_type.clone()).collect();
    let found = functions::find(function.signatures, &types)
        .ok_or_else(|| no_signature(function.name, function.signatures, &types, written.at()))?;
    let arguments = arguments.into_iter().zip(&found.parameters).map(|(argument, to)| argument.passed_as(to));
    Ok((TableCall { function, arguments: arguments.collect(), text: written.to_string() }, found.result))
}
