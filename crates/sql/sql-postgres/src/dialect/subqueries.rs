//! Subqueries and `LATERAL`. Each is bound as a [`Subplan`], which is always right. The usual shapes then become joins, which are faster.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::functions_aggregate::expr_fn::max;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, JoinType, LogicalPlan, Operator, ident, lit};
use datafusion::sql::sqlparser::ast::{self, Query};

use super::names::{bare, terms};
use super::query::Rows;
use super::scope::Capture;
use super::{Binder, plans};
use crate::cells::Cell;
use crate::error::{QueryError, Result, code};
use crate::functions::call::with_nulls;
use crate::functions::types::list_of;
use crate::functions::{Typed, arrays};
use crate::subplan::{Shape, Slot, Subplan, equality, has_parameter, is_fixed};

/// The aggregates that are null over no rows.
const NULL_IF_EMPTY: [&str; 6] = ["sum", "min", "max", "array_agg", "bool_and", "bool_or"];

impl Binder<'_> {
    /// The rows of a subquery, and the values that it takes from outside.
    fn correlated(&mut self, query: &Query) -> Result<(Rows, Capture)> {
        let (rows, capture) = self.capturing(|binder| binder.query(query))?;
        self.check_correlated_calls(&rows.plan, &capture)?;
        Ok((rows, capture))
    }

    pub(super) fn exists(&mut self, query: &Query) -> Result<Typed> {
        let (rows, capture) = self.correlated(query)?;
        Ok(self.subplan(rows.plan, capture, Shape::Exists, DataType::Boolean))
    }

    /// `(SELECT …)`, or with [`Shape::List`] `ARRAY(SELECT …)`.
    pub(super) fn subquery(&mut self, query: &Query, shape: Shape) -> Result<Typed> {
        let (rows, capture) = self.correlated(query)?;
        check_width(&rows, 1)?;
        let value = &rows.columns[0].value;
        let order = if shape == Shape::List { &rows.order[..] } else { &[] };
        let plan = plans::project(self.sorted(rows.plan, order)?, vec![value.expr.clone()])?;
        Ok(self
            .subplan(
                plan,
                capture,
                shape,
                if shape == Shape::List { list_of(value.data_type.clone()) } else { value.data_type.clone() },
            )
            .chosen_from(std::slice::from_ref(value)))
    }

    /// `left operator ANY (query)`. In a term of a condition, null and false are the same.
    pub(super) fn any_row(
        &mut self,
        left: &ast::Expr,
        operator: Operator,
        query: &Query,
        is_term: bool,
    ) -> Result<Typed> {
        let left = self.row(left)?;
        let (rows, mut capture) = self.correlated(query)?;
        check_width(&rows, left.len())?;
        if left.len() == 1 && capture.values.is_empty() && !is_term && !self.context.is_view {
            let mut both = self.context.comparable([left, rows.values()].concat(), operator)?;
            let (item, value) = (both.swap_remove(1), both.swap_remove(0));
            let plan = plans::project(rows.plan, vec![item.expr.alias(self.fresh("item"))])?;
            let list = self.subplan(plan, capture, Shape::List, list_of(item.data_type));
            return self.context.any(value, operator, list);
        }
        if let ([value], Operator::Eq) = (&left[..], operator)
            && self.context.is_view
            && !is_term
        {
            return self.any_equal_row(value, rows, capture);
        }
        let left = left.iter().map(|value| Self::capture(&mut self.count, &mut capture, value)).collect();
        let holds = self.compare_rows(left, operator, rows.values())?.expr;
        if is_term {
            return Ok(self.subplan(
                plans::filter(rows.plan, vec![holds])?,
                capture,
                Shape::Exists,
                DataType::Boolean,
            ));
        }
        let rank = plans::when(holds.clone(), lit(2), Some(plans::when(holds.is_null(), lit(1), None)));
        let plan = plans::aggregate(rows.plan, Vec::new(), vec![max(rank).alias(self.fresh("rank"))])?;
        let best = self.subplan(plan, capture, Shape::Value, DataType::Int32);
        Ok(with_nulls("any_row", vec![best], DataType::Boolean, |a| {
            Ok(if a[0].int() == 1 { Cell::Null } else { Cell::Bool(a[0].int() == 2) })
        }))
    }

    /// `value = ANY (rows)` for a view, which can then join by that equality. A second subquery tells whether there are rows, and nulls.
    fn any_equal_row(&mut self, value: &Typed, rows: Rows, mut capture: Capture) -> Result<Typed> {
        let item = rows.columns[0].value.clone();
        let has_null = max(item.expr.clone().is_null()).alias(self.fresh("has_null"));
        let all = plans::aggregate(rows.plan.clone(), Vec::new(), vec![has_null])?;
        let of_rows = Capture { depth: capture.depth, values: capture.values.clone() };
        let has_null = self.subplan(all, of_rows, Shape::Value, DataType::Boolean);
        let outer = Self::capture(&mut self.count, &mut capture, value);
        let equal = plans::filter(rows.plan, vec![self.context.compare(outer, Operator::Eq, item)?.expr])?;
        let is_found = self.subplan(equal, capture, Shape::Exists, DataType::Boolean);
        let arguments = vec![is_found, has_null, Typed::condition(value.expr.clone().is_null())];
        Ok(with_nulls("any_equal_row", arguments, DataType::Boolean, |a| {
            Ok(match a {
                [Cell::Bool(false), Cell::Bool(true), _] | [_, Cell::Bool(_), Cell::Bool(true)] => Cell::Null,
                _ => a[0].clone(),
            })
        }))
    }

    fn subplan(&mut self, plan: LogicalPlan, capture: Capture, shape: Shape, data_type: DataType) -> Typed {
        self.count += 1;
        let (slots, arguments) = capture.values.into_iter().unzip();
        Typed::new(Subplan::call(self.count, plan, slots, shape, data_type.clone(), arguments), data_type)
    }

    /// The terms of a condition that must all be true.
    pub(super) fn condition_terms(
        &mut self,
        condition: Option<&ast::Expr>,
        clause: &str,
    ) -> Result<Vec<Expr>> {
        let mut bound = Vec::new();
        for term in condition.map(terms).unwrap_or_default() {
            let may_join = clause != "JOIN/ON";
            let value = match term {
                ast::Expr::InSubquery { expr, subquery, negated: false } => {
                    self.any_row(expr, Operator::Eq, subquery, may_join)?
                }
                ast::Expr::AnyOp { left, compare_op: ast::BinaryOperator::Eq, right, .. }
                    if let ast::Expr::Subquery(query) = bare(right) =>
                {
                    self.any_row(left, Operator::Eq, query, may_join)?
                }
                other => self.expr(other)?,
            };
            bound.push(self.context.boolean(value, clause)?.expr);
        }
        // A long chain would be too deep for DataFusion.
        self.check_depth(bound.len())?;
        bound.retain(|term| *term != lit(true));
        Ok(bound)
    }

    pub(super) fn filtered(&mut self, plan: LogicalPlan, terms: Vec<Expr>) -> Result<LogicalPlan> {
        let (with_model, terms): (Vec<_>, Vec<_>) = terms.into_iter().partition(crate::models::has_call);
        let (with_subquery, plain) =
            terms.into_iter().partition(|term| plans::contains(term, &|part| Subplan::of(part).is_some()));
        let (mut plan, mut rest) = (plans::filter(plan, plain)?, Vec::new());
        for term in with_subquery {
            let (kind, call) = if let Expr::Not(call) = &term {
                (JoinType::LeftAnti, &**call)
            } else {
                (JoinType::LeftSemi, &term)
            };
            match Subplan::of(call)
                .filter(|(subplan, arguments)| subplan.shape == Shape::Exists && !arguments.is_empty())
            {
                Some((subplan, arguments)) if let Some((rows, terms)) = pull_up(&subplan.plan)? => {
                    plan = plans::join(plan, rows, kind, substituted(terms, &subplan.slots, arguments)?)?;
                }
                _ => rest.push(term),
            }
        }
        plan = self.join_aggregates(plan, &mut rest)?;
        plans::filter(plans::filter(plan, rest)?, with_model)
    }

    /// Turns each `(SELECT sum(x) FROM t WHERE t.key = outer.key)` in these expressions into a join with the groups of `t`.
    pub(super) fn join_aggregates(
        &mut self,
        mut plan: LogicalPlan,
        exprs: &mut [Expr],
    ) -> Result<LogicalPlan> {
        for expr in exprs {
            *expr = plans::replace(std::mem::take(expr), &mut |part| {
                let Some((subplan, arguments)) = Subplan::of(part) else { return Ok(None) };
                let Some((groups, terms, value)) = self.as_groups(subplan)? else { return Ok(None) };
                plan = plans::join(
                    plan.clone(),
                    groups,
                    JoinType::Left,
                    substituted(terms, &subplan.slots, arguments)?,
                )?;
                Ok(substituted(vec![value], &subplan.slots, arguments)?.pop())
            })?;
        }
        Ok(plan)
    }

    /// The groups of such a subquery, the terms that choose one, and the value for its columns.
    fn as_groups(&mut self, subplan: &Subplan) -> Result<Option<(LogicalPlan, Vec<Expr>, Expr)>> {
        if subplan.shape != Shape::Value
            || subplan.slots.is_empty()
            || crate::models::is_called_in(&subplan.plan)
        {
            return Ok(None);
        }
        let (mut node, mut value) =
            (&subplan.plan, Expr::Column(subplan.plan.schema().columns().swap_remove(0)));
        while let LogicalPlan::Projection(projection) = node {
            let source = |part: &Expr| {
                Some(
                    projection.expr[projection.schema.maybe_index_of_column(part.try_as_col()?)?]
                        .clone()
                        .unalias(),
                )
            };
            (node, value) = (&projection.input, plans::replace(value, &mut |part| Ok(source(part)))?);
        }
        let LogicalPlan::Aggregate(aggregate) = node else { return Ok(None) };
        let pulled = if aggregate.group_expr.is_empty() { pull_up(&aggregate.input)? } else { None };
        let Some((rows, terms)) = pulled.filter(|(_, terms)| !terms.is_empty()) else { return Ok(None) };
        let Some(sides) = terms.iter().map(equality).collect::<Option<Vec<_>>>() else { return Ok(None) };

        let (mut calls, mut results) = (Vec::new(), Vec::new());
        for call in aggregate.aggr_expr.iter().map(|call| call.clone().unalias()) {
            let name = self.fresh("aggregate");
            results.push(match &call {
                _ if has_parameter(&call) => return Ok(None),
                Expr::AggregateFunction(call) if NULL_IF_EMPTY.contains(&call.func.name()) => ident(&name),
                Expr::AggregateFunction(call) if call.func.name() == "count" => {
                    plans::when(ident(&name).is_null(), lit(0i64), Some(ident(&name)))
                }
                _ => return Ok(None),
            });
            calls.push(call.alias(name));
        }
        let result =
            |part: &Expr| Some(results[aggregate.schema.maybe_index_of_column(part.try_as_col()?)?].clone());
        let value = plans::replace(value, &mut |part| Ok(result(part)))?;
        let names: Vec<String> = sides.iter().map(|_| self.fresh("key")).collect();
        let rows = plans::extend(
            rows,
            sides.iter().zip(&names).map(|((inner, _), name)| (*inner).clone().alias(name)).collect(),
        )?;
        let terms =
            sides.iter().zip(&names).map(|((_, outer), name)| (*outer).clone().eq(ident(name))).collect();
        Ok(Some((plans::aggregate(rows, names.iter().map(ident).collect(), calls)?, terms, value)))
    }

    /// Joins rows that depend on those of the left side.
    pub(super) fn lateral(
        &mut self,
        left: LogicalPlan,
        right: LogicalPlan,
        mut capture: Capture,
        kind: JoinType,
        terms: Vec<Expr>,
        is_function: bool,
    ) -> Result<LogicalPlan> {
        let (slots, arguments): (Vec<_>, Vec<_>) = capture.values.iter().cloned().unzip();
        let is_outer = kind == JoinType::Left;
        if (!is_outer || is_function && terms.is_empty())
            && let Some(plan) =
                graft(&right, &left, &|exprs| substituted(exprs, &slots, &arguments), is_outer)?
        {
            return self.filtered(plan, terms);
        }

        self.check_correlated_calls(&right, &capture)?;
        if let Some((rows, pulled)) = pull_up(&right)? {
            return plans::join(left, rows, kind, [substituted(pulled, &slots, &arguments)?, terms].concat());
        }
        let mut inner_terms = Vec::new();
        for term in terms {
            inner_terms.push(plans::replace(term, &mut |part| {
                let is_outside = Slot::of(part).is_some()
                    || part.try_as_col().is_some_and(|column| left.schema().has_column(column));
                let value = is_outside
                    .then(|| datafusion::logical_expr::ExprSchemable::get_type(part, left.schema()))
                    .transpose()?;
                Ok(value.map(|data_type| {
                    Self::capture(&mut self.count, &mut capture, &Typed::new(part.clone(), data_type)).expr
                }))
            })?);
        }
        self.unnested(left, plans::filter(right, inner_terms)?, capture, is_outer)
    }

    /// Each row on the left with the rows that a subquery has for it, by way of a list of these.
    pub(super) fn unnested(
        &mut self,
        left: LogicalPlan,
        right: LogicalPlan,
        capture: Capture,
        is_outer: bool,
    ) -> Result<LogicalPlan> {
        let fields = right.schema().fields().iter();
        let record = arrays::record(
            fields
                .map(|field| {
                    (field.name().clone(), Typed::new(ident(field.name()), field.data_type().clone()))
                })
                .collect(),
        );
        let name = self.fresh("row");
        let plan = plans::project(right, vec![record.expr.clone().alias(&name)])?;
        let list = self.subplan(plan, capture, Shape::List, list_of(record.data_type.clone()));
        let columns = arrays::fields(&record.with_expr(ident(&name)))
            .into_iter()
            .map(|(name, value)| value.expr.alias(name));
        plans::extend(plans::unnest(left, vec![(name, list.expr)], is_outer)?, columns.collect())
    }
}

fn check_width(rows: &Rows, width: usize) -> Result<()> {
    let message = || {
        format!(
            "subquery must return {width} column{}, not {}",
            if width == 1 { "" } else { "s" },
            rows.columns.len()
        )
    };
    (rows.columns.len() == width).then_some(()).ok_or_else(|| QueryError::new(code::SYNTAX, message()))
}

/// Puts the values from outside in the place of the parameters.
fn substituted(exprs: Vec<Expr>, slots: &[Slot], arguments: &[Expr]) -> Result<Vec<Expr>> {
    let argument =
        |part: &Expr| Some(arguments[slots.iter().position(|slot| Some(slot) == Slot::of(part))?].clone());
    exprs.into_iter().map(|expr| plans::replace(expr, &mut |part| Ok(argument(part)))).collect()
}

/// The same rows as a plan without parameters, and the terms that choose among its rows.
fn pull_up(plan: &LogicalPlan) -> Result<Option<(LogicalPlan, Vec<Expr>)>> {
    if is_fixed(plan) {
        return Ok(Some((plan.clone(), Vec::new())));
    }
    Ok(match plan {
        LogicalPlan::Filter(filter) if let Some((input, pulled)) = pull_up(&filter.input)? => {
            let (own, fixed): (Vec<_>, _) =
                split_conjunction(&filter.predicate).into_iter().cloned().partition(has_parameter);
            Some((plans::filter(input, fixed)?, [pulled, own].concat()))
        }
        LogicalPlan::Projection(projection)
            if !projection.expr.iter().any(has_parameter)
                && let Some((input, pulled)) = pull_up(&projection.input)? =>
        {
            let is_needed = |column: &datafusion::common::Column| {
                !projection.schema.has_column(column)
                    && pulled.iter().any(|term| term.column_refs().contains(column))
            };
            let needed = input.schema().columns().into_iter().filter(is_needed).map(Expr::Column);
            let exprs = projection.expr.iter().cloned().chain(needed).collect();
            Some((plans::project(input, exprs)?, pulled))
        }
        _ => None,
    })
}

/// Builds a plan that reads no table on top of `base`, so that it works on each of its rows.
fn graft(
    plan: &LogicalPlan,
    base: &LogicalPlan,
    substitute: &dyn Fn(Vec<Expr>) -> Result<Vec<Expr>>,
    keeps_empty: bool,
) -> Result<Option<LogicalPlan>> {
    let input = match (plan, &plan.inputs()[..]) {
        (LogicalPlan::EmptyRelation(_), _) => return Ok(Some(base.clone())),
        (LogicalPlan::Projection(_) | LogicalPlan::Filter(_) | LogicalPlan::Unnest(_), [input]) => {
            graft(input, base, substitute, keeps_empty)?
        }
        _ => None,
    };
    let Some(input) = input else { return Ok(None) };
    Ok(Some(match plan {
        LogicalPlan::Filter(filter) => plans::filter(input, substitute(vec![filter.predicate.clone()])?)?,
        LogicalPlan::Unnest(unnest) => {
            let options = match keeps_empty {
                true => unnest
                    .options
                    .clone()
                    .with_null_handling(datafusion::common::NullHandling::PreserveAndExpandEmpty),
                false => unnest.options.clone(),
            };
            LogicalPlan::Unnest(datafusion::logical_expr::Unnest::try_new(
                Arc::new(input),
                unnest.exec_columns.clone(),
                options,
            )?)
        }
        projection => {
            let kept = base.schema().columns().into_iter().map(Expr::Column);
            plans::project(input, kept.chain(substitute(projection.expressions())?).collect())?
        }
    }))
}
