//! Rewrites subqueries that DataFusion answers wrongly or not at all into scalar ones.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator as Op, Expr, GroupByExpr, OrderByKind, Query, Select, SelectItem, SetExpr, VisitMut,
    VisitorMut,
};

use super::functions::ONLY_VALUE;
use super::syntax::{expression, is_long, too_complex};
use crate::error::{QueryError, Result, code};
use crate::walk::walk;

/// The subquery is copied, so its size counts for each one around it.
const TEXT_BYTES_MAX: usize = 20_000;

/// Writes the subquery of `ANY` or `ALL` as `EXISTS`, so that it is not translated as a scalar one.
pub(super) fn mark_quantified(expr: &mut Expr) {
    if let Expr::AnyOp { right, .. } | Expr::AllOp { right, .. } = expr
        && let Expr::Subquery(subquery) = &**right
    {
        **right = Expr::Exists { subquery: subquery.clone(), negated: false };
    }
}

pub(super) const fn is_subquery(expr: &Expr) -> bool {
    matches!(expr, Expr::Exists { .. })
}

/// `left op ALL (query)` or, with `is_any`, `left op ANY (query)`. DataFusion confuses the tables if both sides read the same one.
pub(super) fn quantified(left: Expr, op: &Op, right: Expr, is_any: bool) -> Result<Expr> {
    match (op, is_any, right) {
        (Op::Eq, true, Expr::Exists { subquery, .. }) | (Op::NotEq, false, Expr::Exists { subquery, .. }) => {
            Ok(Expr::InSubquery { expr: Box::new(left), subquery, negated: !is_any })
        }
        (_, _, Expr::Exists { subquery: query, .. }) => as_scalars(&left, op, &query, is_any),
        (_, _, other) => Ok(other),
    }
}

fn as_scalars(left: &Expr, op: &Op, query: &Query, is_any: bool) -> Result<Expr> {
    if is_long(left) {
        return Err(too_complex("the left side of IN, ANY or ALL"));
    }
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

/// DataFusion has `EXISTS` and `IN` with a subquery only in conditions. There it minds the nulls of `NOT IN` only if that is a whole
/// term of them.
pub(super) fn mend(select: &mut Select) -> Result<()> {
    Scalars { has_exists: true, depth: 0 }.apply(&mut select.projection)?;
    select.selection.iter_mut().chain(&mut select.having).try_for_each(mend_condition)
}

fn mend_condition(condition: &mut Expr) -> Result<()> {
    match condition {
        Expr::BinaryOp { left, op: Op::And, right } => {
            mend_condition(left).and_then(|()| mend_condition(right))
        }
        Expr::Nested(inner) => mend_condition(inner),
        Expr::InSubquery { expr, subquery, negated: false }
            if let Expr::Tuple(values) = &**expr
                && !is_long(expr) =>
        {
            let names: Vec<String> = (0..values.len()).map(|index| format!("compared_{index}")).collect();
            let terms: Vec<String> =
                names.iter().zip(values).map(|(name, value)| format!("{name} = ({value})")).collect();
            *condition = expression(&format!(
                "EXISTS (SELECT 1 FROM ({subquery}) AS compared({}) WHERE {})",
                names.join(", "),
                terms.join(" AND ")
            ))?;
            Ok(())
        }
        Expr::InSubquery { .. } => Ok(()),
        Expr::BinaryOp { op: Op::Or, .. } if !condition.to_string().contains("NOT ") => Ok(()),
        other => Scalars { has_exists: false, depth: 0 }.apply(other),
    }
}

/// Rewrites `IN`, and `EXISTS` if asked to, but not those within subqueries.
struct Scalars {
    has_exists: bool,
    depth: usize,
}

impl Scalars {
    fn apply(mut self, node: &mut impl VisitMut) -> Result<()> {
        walk(node, &mut self).break_value().map_or(Ok(()), Err)
    }
}

impl VisitorMut for Scalars {
    type Break = QueryError;

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<QueryError> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<QueryError> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<QueryError> {
        let scalar = match expr {
            _ if self.depth > 0 => return ControlFlow::Continue(()),
            Expr::InSubquery { expr, subquery, negated: false } => as_scalars(expr, &Op::Eq, subquery, true),
            Expr::InSubquery { expr, subquery, negated: true } => {
                as_scalars(expr, &Op::NotEq, subquery, false)
            }
            Expr::Exists { subquery, negated } if self.has_exists => count(subquery)
                .and_then(|count| expression(&format!("(({count}) {} 0)", if *negated { "=" } else { ">" }))),
            _ => return ControlFlow::Continue(()),
        };
        scalar.map(|scalar| *expr = scalar).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }
}

/// A subquery that uses columns from outside must be an aggregate. So a lookup of one column, also with `ORDER BY … LIMIT 1`, becomes one.
pub(super) fn aggregated(query: Box<Query>) -> Result<Box<Query>> {
    let is_column = |expr: &Expr| matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_));
    let is_lookup = |select: &&Select| {
        select.selection.is_some()
            && select.distinct.is_none()
            && is_ungrouped(select)
            && query.with.is_none()
    };
    let Some(select) = query.body.as_select().filter(is_lookup) else { return Ok(query) };
    let [SelectItem::UnnamedExpr(column)] = &select.projection[..] else { return Ok(query) };
    let order = match query.order_by.as_ref().map(|order| &order.kind) {
        None => String::new(),
        Some(OrderByKind::Expressions(terms)) if terms.iter().all(|term| is_column(&term.expr)) => {
            format!(" ORDER BY {}", terms.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "))
        }
        Some(_) => return Ok(query),
    };
    let value = match query.limit_clause.as_ref().map(ToString::to_string) {
        _ if !is_column(column) => return Ok(query),
        None => format!("{ONLY_VALUE}(first_value({column}), count(*))"),
        Some(limit) if limit.trim() == "LIMIT 1" => format!("first_value({column}{order})"),
        Some(_) => return Ok(query),
    };
    let select = Select { projection: vec![SelectItem::UnnamedExpr(expression(&value)?)], ..select.clone() };
    Ok(Box::new(Query {
        body: Box::new(SetExpr::Select(Box::new(select))),
        order_by: None,
        limit_clause: None,
        ..*query
    }))
}

fn is_ungrouped(select: &Select) -> bool {
    select.having.is_none()
        && matches!(&select.group_by, GroupByExpr::Expressions(groups, _) if groups.is_empty())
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
            && is_ungrouped(select)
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
