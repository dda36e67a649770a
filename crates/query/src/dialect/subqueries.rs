//! Rewrites subqueries that DataFusion answers wrongly or not at all into scalar ones.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator as Op, Expr, GroupByExpr, Query, Select, SelectItem, visit_expressions_mut,
};

use super::syntax::expression;
use crate::error::{QueryError, Result, code};

/// The subquery is copied, so its size counts for each one around it.
const TEXT_BYTES_MAX: usize = 20_000;

pub(super) const fn is_subquery(expr: &Expr) -> bool {
    matches!(expr, Expr::Subquery(_))
}

/// `left op ALL (query)` or, with `is_any`, `left op ANY (query)`. DataFusion confuses the tables if both sides read the same one.
pub(super) fn quantified(left: Expr, op: &Op, right: Expr, is_any: bool) -> Result<Expr> {
    match (op, is_any, right) {
        (Op::Eq, true, Expr::Subquery(subquery)) | (Op::NotEq, false, Expr::Subquery(subquery)) => {
            Ok(Expr::InSubquery { expr: Box::new(left), subquery, negated: !is_any })
        }
        (_, _, Expr::Subquery(query)) => as_scalars(&left, op, &query, is_any),
        (_, _, other) => Ok(other),
    }
}

fn as_scalars(left: &Expr, op: &Op, query: &Query, is_any: bool) -> Result<Expr> {
    let rows = rows(query)?;
    let [least, greatest] =
        ["min", "max"].map(|function| format!("(SELECT {function}(compared_value) FROM {rows})"));
    // For ANY: whether one value decides for true. For ALL: whether one decides for false.
    let decides = match (op, is_any) {
        (Op::Gt, true) | (Op::LtEq, false) => format!("({left}) > {least}"),
        (Op::GtEq, true) | (Op::Lt, false) => format!("({left}) >= {least}"),
        (Op::Lt, true) | (Op::GtEq, false) => format!("({left}) < {greatest}"),
        (Op::LtEq, true) | (Op::Gt, false) => format!("({left}) <= {greatest}"),
        (Op::NotEq, true) | (Op::Eq, false) => format!("({left}) <> {least} OR ({left}) <> {greatest}"),
        (Op::Eq, true) | (Op::NotEq, false) => {
            format!("(SELECT count(*) FROM {rows} WHERE compared_value = ({left})) > 0")
        }
        _ => {
            return Err(QueryError::new(code::UNSUPPORTED, format!("{op} is not supported with ANY or ALL")));
        }
    };
    expression(&format!(
        "CASE WHEN {decides} THEN {is_any} WHEN (SELECT count(*) FROM {rows}) = 0 THEN {otherwise} \
         WHEN ({left}) IS NULL OR (SELECT count(*) - count(compared_value) FROM {rows}) > 0 THEN NULL ELSE {otherwise} END",
        otherwise = !is_any
    ))
}

/// DataFusion has `EXISTS` and `IN` with a subquery only in conditions.
pub(super) fn mend_projection(select: &mut Select) -> Result<()> {
    let flow = visit_expressions_mut(&mut select.projection, |expr| {
        let scalar = match expr {
            Expr::InSubquery { expr, subquery, negated: false } => as_scalars(expr, &Op::Eq, subquery, true),
            Expr::InSubquery { expr, subquery, negated: true } => {
                as_scalars(expr, &Op::NotEq, subquery, false)
            }
            Expr::Exists { subquery, negated } => count(subquery)
                .and_then(|count| expression(&format!("(({count}) {} 0)", if *negated { "=" } else { ">" }))),
            _ => return ControlFlow::Continue(()),
        };
        scalar.map(|scalar| *expr = scalar).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    });
    flow.break_value().map_or(Ok(()), Err)
}

/// A question for the number of a query's rows. A plain query stays one level deep, since it may use columns from outside.
fn count(query: &Query) -> Result<String> {
    let is_constant = |item: &SelectItem| match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => {
            matches!(expr, Expr::Value(_) | Expr::Identifier(_) | Expr::CompoundIdentifier(_))
        }
        _ => true,
    };
    let is_plain = |select: &&Select| {
        select.projection.iter().all(is_constant)
            && select.having.is_none()
            && matches!(&select.group_by, GroupByExpr::Expressions(groups, _) if groups.is_empty())
            && query.limit_clause.is_none()
            && query.with.is_none()
    };
    Ok(match query.body.as_select().filter(is_plain) {
        Some(select) => Select {
            projection: vec![SelectItem::UnnamedExpr(expression("count(*)")?)],
            distinct: None,
            ..select.clone()
        }
        .to_string(),
        None => format!("SELECT count(*) FROM ({query}) AS counted"),
    })
}

fn rows(query: &Query) -> Result<String> {
    let rows = format!("({query}) AS compared(compared_value)");
    if rows.len() > TEXT_BYTES_MAX {
        return Err(QueryError::new(
            code::LIMIT,
            "a subquery of ANY, ALL or IN is too long here; name it with WITH",
        ));
    }
    Ok(rows)
}
