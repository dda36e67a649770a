//! Makes DataFusion read a question as PostgreSQL does.
//!
//! Where DataFusion would refuse a usual spelling or give another result, [`translate`] changes the syntax tree, and [`operators`] the
//! plan of an operator. Both call [`functions`] of our own. [`names`] matches tables and columns.

mod calculations;
mod dependencies;
mod dots;
mod format;
mod from;
mod functions;
mod grammar;
mod json;
mod json_order;
mod names;
mod operators;
mod parameters;
mod reflection;
mod series;
mod subqueries;
mod syntax;
mod translate;
mod using;

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{Expr, Statement};

pub(crate) use self::dependencies::optimizer_rules;
pub(crate) use self::functions::functions;
pub(crate) use self::json_order::{order_json, orders_column};
pub(crate) use self::names::{
    TableCall, is_table_function, match_case, name_columns, name_tables, shown_name, without_rows,
};
pub(crate) use self::operators::{operators, types};
pub(crate) use self::parameters::{Parameter, bind, open_arrays};
pub(crate) use self::translate::translate;
use crate::catalog::Library;
use crate::error::Result;
use crate::statement::{Question, refusal};
use crate::walk::walk_expressions;

/// The functions that build a tree of a whole JSON text.
pub(crate) const JSON_TREE_FUNCTIONS: [&str; 4] = [json::TYPE, json::KEYS, json::HAS_KEY, json::CONTAINS];

pub(crate) fn parse(question: &Question, library: &Library) -> Result<Statement> {
    // That parser replaces subqueries which DataFusion cannot run by null. That serves tools, but would falsify an answer.
    let mut statements = if question.is_about_catalog() {
        library.parser.parse(&question.text)?
    } else {
        syntax::statements(&question.text)?
    };
    let mut statement = statements.pop().ok_or_else(|| refusal(""))?;
    if question.is_about_catalog() {
        reflection::clear_absent_columns(&mut statement)?;
    }
    let inner = if let Statement::Explain { statement, .. } = &statement { statement } else { &statement };
    match inner {
        Statement::Query(_) => Ok(statement),
        other => Err(refusal(other.to_string().split(' ').next().unwrap_or_default())),
    }
}

/// A question for the value of an expression, as a timestamp with time zone.
pub(crate) fn select_instant(time: &Expr) -> Result<Statement> {
    let mut statement = syntax::statements("SELECT NULL")?.pop().ok_or_else(|| refusal(""))?;
    let _ = walk_expressions(&mut statement, |expr| {
        *expr = syntax::call(functions::TO_INSTANT, [time.clone()]);
        ControlFlow::Break(())
    });
    Ok(statement)
}
