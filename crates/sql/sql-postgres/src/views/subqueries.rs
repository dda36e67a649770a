//! Rewrites a plan for a view: a limit becomes a window, and each subquery a join.
//!
//! A query runs a subquery for each row. A view computes it once for all values that it takes from outside, which are its domain: each node
//! of the subquery gets the domain's columns, and works on each of its rows apart. This is Neumann and Kemper's "Unnesting Arbitrary Queries".

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::functions_aggregate::array_agg::array_agg_udaf;
use datafusion::functions_aggregate::expr_fn::{count, first_value};
use datafusion::logical_expr::expr::{AggregateFunction, WindowFunction};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    Aggregate, Expr, ExprSchemable, FetchType, GroupingSet, Join, JoinType, Limit, LogicalPlan, SkipType,
    Union, Unnest, Window, WindowFrame, cast, ident, lit,
};

use super::compile::NODES_MAX;
use super::source::not_constant;
use super::{codec, refusal};
use crate::cells::Cell;
use crate::dialect::plans;
use crate::error::{QueryError, Result, code};
use crate::functions::Typed;
use crate::functions::call::{constant, with_nulls};
use crate::functions::library::LIBRARY;
use crate::subplan::{Shape, Slot, Subplan, is_fixed};

pub(super) fn flattened(plan: LogicalPlan) -> Result<LogicalPlan> {
    let mut rewriter = Rewriter { names: 0 };
    let plan = rewriter.without_limits(plan)?;
    rewriter.without_subqueries(plan)
}

pub(super) fn too_large() -> QueryError {
    let message = format!(
        "the query exceeds the maximum of {NODES_MAX} steps for a materialized view; move some of its subqueries into separate views"
    );
    QueryError::new(code::LIMIT, message)
}

pub(super) fn recursion() -> QueryError {
    refusal("WITH RECURSIVE", "a change could propagate forever; join the table once for each level")
}

struct Rewriter {
    names: usize,
}

/// The distinct values that a subquery takes from outside.
#[derive(Clone)]
struct Domain {
    plan: LogicalPlan,
    slots: Vec<Slot>,
    /// A column of the plan for each slot.
    columns: Vec<Expr>,
}

fn columns_of(plan: &LogicalPlan) -> Vec<Expr> {
    plan.schema().columns().into_iter().map(Expr::Column).collect()
}

fn has_subquery(expr: &Expr) -> bool {
    plans::contains(expr, &|part| Subplan::of(part).is_some())
}

/// A value that is equal for two rows if these values are the same, also if they are null.
fn identity(values: &[Expr], plan: &LogicalPlan) -> Result<Expr> {
    let typed = |value: &Expr| Ok(Typed::new(value.clone(), value.get_type(plan.schema())?));
    let values = values.iter().map(typed).collect::<Result<Vec<_>>>()?;
    let types: Vec<DataType> = values.iter().map(|value| value.data_type.clone()).collect();
    let identity = with_nulls("identity", values, DataType::Binary, move |a| {
        let mut bytes = Vec::new();
        a.iter().zip(&types).for_each(|(value, data_type)| codec::write(&mut bytes, value, data_type, true));
        Ok(Cell::Bytes(bytes.into()))
    });
    Ok(identity.expr)
}

impl Domain {
    fn substituted(&self, expr: &Expr) -> Result<Expr> {
        let column = |part: &Expr| {
            Some(self.columns[self.slots.iter().position(|slot| Some(slot) == Slot::of(part))?].clone())
        };
        plans::replace(expr.clone(), &mut |part| Ok(column(part)))
    }

    fn all_substituted(&self, exprs: &[Expr]) -> Result<Vec<Expr>> {
        exprs.iter().map(|expr| self.substituted(expr)).collect()
    }

    fn equals(&self, other: &Self) -> Result<Expr> {
        Ok(identity(&self.columns, &self.plan)?.eq(identity(&other.columns, &other.plan)?))
    }
}

impl Rewriter {
    fn fresh(&mut self, name: &str) -> String {
        self.names += 1;
        format!("{name} {}", self.names)
    }

    /// A plan with only these values, under new names, and its columns.
    fn renamed(&mut self, plan: &LogicalPlan, values: &[Expr]) -> Result<(LogicalPlan, Vec<Expr>)> {
        let named = values.iter().map(|value| value.clone().alias(self.fresh("outer")));
        let plan = plans::project(plan.clone(), named.collect())?;
        let columns = columns_of(&plan);
        Ok((plan, columns))
    }

    fn copy(&mut self, domain: &Domain) -> Result<Domain> {
        let (plan, columns) = self.renamed(&domain.plan, &domain.columns)?;
        Ok(Domain { plan, columns, slots: domain.slots.clone() })
    }

    /// The rows of a view have no order, so sorts go, too.
    fn without_limits(&mut self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let rewritten = plan.transform_down(|mut node| {
            while let LogicalPlan::Sort(sort) = node {
                node = Arc::unwrap_or_clone(sort.input);
            }
            Ok(Transformed::yes(if let LogicalPlan::Limit(limit) = &node {
                self.numbered(limit)?
            } else {
                node
            }))
        });
        Ok(rewritten?.data)
    }

    fn numbered(&mut self, limit: &Limit) -> Result<LogicalPlan> {
        let (SkipType::Literal(skip), FetchType::Literal(count)) =
            (limit.get_skip_type()?, limit.get_fetch_type()?)
        else {
            return Err(not_constant());
        };
        let (mut call, name) = (
            WindowFunction::new(Arc::clone(&LIBRARY.windows["row_number"]), Vec::new()),
            self.fresh("number"),
        );
        call.params.window_frame = WindowFrame::new(Some(true));
        if let LogicalPlan::Sort(sort) = &*limit.input {
            call.params.order_by.clone_from(&sort.expr);
        }
        let window =
            Window::try_new(vec![Expr::WindowFunction(call.into()).alias(&name)], Arc::clone(&limit.input))?;
        let last = count.map(|count| ident(&name).lt_eq(lit((skip + count) as u64)));
        let terms = last.into_iter().chain((skip > 0).then(|| ident(&name).gt(lit(skip as u64)))).collect();
        plans::project(plans::filter(LogicalPlan::Window(window), terms)?, columns_of(&limit.input))
    }

    fn without_subqueries(&mut self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let rewritten = plan.transform_up(|node| {
            if !node.expressions().iter().any(has_subquery) {
                return Ok(Transformed::no(node));
            }
            let columns = columns_of(&node);
            let node =
                if let LogicalPlan::Join(join) = node { self.of_join(join)? } else { self.of_node(node)? };
            Ok(Transformed::yes(plans::project(node, columns)?))
        });
        Ok(rewritten?.data)
    }

    /// For a node with one input.
    fn of_node(&mut self, node: LogicalPlan) -> Result<LogicalPlan> {
        let base = node.inputs()[0].clone();
        let mut input = base.clone();
        let node = node.map_expressions(|expr| {
            expr.transform_up(|part| match Subplan::of(&part) {
                Some(_) => Ok(Transformed::yes(self.joined(&mut input, &base, &part)?)),
                None => Ok(Transformed::no(part)),
            })
        });
        match node?.data {
            LogicalPlan::Window(window) => {
                Ok(LogicalPlan::Window(Window::try_new(window.window_expr, input.into())?))
            }
            node => Ok(node.map_children(|_| Ok(Transformed::yes(input.clone())))?.data),
        }
    }

    fn of_join(&mut self, join: Join) -> Result<LogicalPlan> {
        let bases = [&join.left, &join.right].map(|side| (**side).clone());
        let ([mut left, mut right], filter) = (bases.clone(), join.filter.unwrap_or_else(|| lit(true)));
        if join.join_type == JoinType::Inner {
            let (late, early) = split_conjunction(&filter).into_iter().cloned().partition(has_subquery);
            return self.of_node(plans::filter(plans::join(left, right, JoinType::Inner, early)?, late)?);
        }
        let filter = filter.transform_up(|part| {
            let is_of =
                |side: &LogicalPlan| part.column_refs().iter().all(|column| side.schema().has_column(column));
            Ok(match Subplan::of(&part) {
                None => Transformed::no(part),
                Some(_) if is_of(&right) => Transformed::yes(self.joined(&mut right, &bases[1], &part)?),
                Some(_) if is_of(&left) => Transformed::yes(self.joined(&mut left, &bases[0], &part)?),
                Some(_) => {
                    let what = "a subquery that refers to both sides in the condition of an outer join";
                    return Err(refusal(what, "move it to a subquery in FROM").into());
                }
            })
        });
        plans::join(left, right, join.join_type, vec![filter?.data])
    }

    /// Joins the result of a subquery to each row, and returns its value. `base` has the rows before the first such join.
    fn joined(&mut self, rows: &mut LogicalPlan, base: &LogicalPlan, call: &Expr) -> Result<Expr> {
        let Some((subplan, arguments)) = Subplan::of(call) else { return Ok(call.clone()) };
        let (summary, value) = self.summary(subplan, &call.get_type(rows.schema())?)?;
        let (mut summary, mut terms) = (self.without_limits(summary)?, Vec::new());
        if !arguments.is_empty() {
            if crate::models::is_called_in(rows) || arguments.iter().any(crate::models::has_call) {
                return Err(refusal(
                    "a subquery that depends on the output of a model",
                    "the model would be called twice; store its output in a separate materialized view, and query that view",
                ));
            }

            let is_of_base = call.column_refs().iter().all(|column| base.schema().has_column(column));
            let (values, columns) = self.renamed(if is_of_base { base } else { rows }, arguments)?;
            let domain = Domain {
                plan: plans::aggregate(values, columns.clone(), Vec::new())?,
                slots: subplan.slots.clone(),
                columns,
            };
            summary = self.dependent(&summary, &domain)?;
            terms.push(identity(arguments, rows)?.eq(identity(&domain.columns, &domain.plan)?));
        }
        check_size(&summary)?;
        *rows = plans::join(rows.clone(), self.without_subqueries(summary)?, JoinType::Inner, terms)?;
        check_size(rows).map(|()| value)
    }

    /// A plan with one row for a subquery, and the subquery's value in that row.
    fn summary(&mut self, subplan: &Subplan, data_type: &DataType) -> Result<(LogicalPlan, Expr)> {
        let [name, counted, test] = ["value", "count", "test"].map(|name| self.fresh(name));
        let (plan, rows) = (subplan.plan.clone(), count(lit(1_i64)).alias(&counted));
        // The count itself would change the result with each row.
        let tested = |plan, most: i64, more: Option<Expr>| {
            plans::project(
                plan,
                more.into_iter().chain([ident(&counted).gt(lit(most)).alias(&test)]).collect(),
            )
        };
        let first = columns_of(&plan).into_iter().next().unwrap_or_default();
        Ok(match subplan.shape {
            Shape::Exists => {
                (tested(plans::aggregate(plan, Vec::new(), vec![rows])?, 0, None)?, ident(&test))
            }
            Shape::Value if has_one_row(&plan) => {
                (plans::project(plan, vec![first.alias(&name)])?, ident(&name))
            }
            Shape::Value => {
                let plan = plans::aggregate(
                    plan,
                    Vec::new(),
                    vec![first_value(first, Vec::new()).alias(&name), rows],
                )?;
                let arguments =
                    vec![Typed::new(ident(&name), data_type.clone()), Typed::condition(ident(&test))];
                let only = with_nulls("subquery", arguments, data_type.clone(), |a| match a[1] {
                    Cell::Bool(true) => Err(crate::subplan::too_many_rows()),
                    _ => Ok(a[0].clone()),
                });
                (tested(plan, 1, Some(ident(&name)))?, only.expr)
            }
            Shape::List => {
                let (plan, item, order) = match &plan {
                    LogicalPlan::Projection(projection)
                        if let LogicalPlan::Sort(sort) = &*projection.input =>
                    {
                        ((*sort.input).clone(), projection.expr[0].clone().unalias(), sort.expr.clone())
                    }
                    _ => (plan, first, Vec::new()),
                };
                let call = AggregateFunction::new_udf(array_agg_udaf(), vec![item], false, None, order, None);
                let plan =
                    plans::aggregate(plan, Vec::new(), vec![Expr::AggregateFunction(call).alias(&name)])?;
                let (list, empty) =
                    (cast(ident(&name), data_type.clone()), constant(&Cell::List(Vec::new()), data_type)?);
                (plan, plans::when(ident(&name).is_null(), empty.expr, Some(list)))
            }
        })
    }

    /// The rows of a plan for each row of a domain, whose columns come last.
    fn dependent(&mut self, plan: &LogicalPlan, domain: &Domain) -> Result<LogicalPlan> {
        let with_domain = |exprs: &[Expr]| [exprs, &domain.columns].concat();
        let rows = match plan {
            LogicalPlan::EmptyRelation(empty) if empty.produce_one_row => domain.plan.clone(),
            _ if is_fixed(plan) => {
                plans::join(plan.clone(), domain.plan.clone(), JoinType::Inner, Vec::new())?
            }
            LogicalPlan::Projection(projection) => plans::project(
                self.dependent(&projection.input, domain)?,
                with_domain(&domain.all_substituted(&projection.expr)?),
            )?,
            LogicalPlan::Filter(filter) => plans::filter(
                self.dependent(&filter.input, domain)?,
                vec![domain.substituted(&filter.predicate)?],
            )?,
            LogicalPlan::Aggregate(aggregate) => self.dependent_groups(aggregate, domain)?,
            LogicalPlan::Window(window) => {
                let call = |call: &Expr| {
                    let partitioned = domain.substituted(call)?.transform_up(|mut part| {
                        if let Expr::WindowFunction(call) = &mut part {
                            call.params.partition_by = with_domain(&call.params.partition_by);
                        }
                        Ok(Transformed::yes(part))
                    });
                    Ok(partitioned?.data)
                };
                let calls = window.window_expr.iter().map(call).collect::<Result<_>>()?;
                LogicalPlan::Window(Window::try_new(calls, self.dependent(&window.input, domain)?.into())?)
            }
            LogicalPlan::Union(union) => {
                let inputs = union.inputs.iter().map(|input| self.dependent(input, domain).map(Arc::new));
                LogicalPlan::Union(Union::try_new(inputs.collect::<Result<_>>()?)?)
            }
            LogicalPlan::Unnest(unnest) => {
                let input = self.dependent(&unnest.input, domain)?.into();
                LogicalPlan::Unnest(Unnest::try_new(
                    input,
                    unnest.exec_columns.clone(),
                    unnest.options.clone(),
                )?)
            }
            LogicalPlan::Join(join) => self.dependent_join(join, domain)?,
            _ => return Err(recursion()),
        };
        plans::project(rows, with_domain(&columns_of(plan)))
    }

    fn dependent_groups(&mut self, aggregate: &Aggregate, domain: &Domain) -> Result<LogicalPlan> {
        // A copy, since the domain joins these groups if it must have one for each of its rows.
        let own = if aggregate.group_expr.is_empty() { self.copy(domain)? } else { domain.clone() };
        let keys = match &own.all_substituted(&aggregate.group_expr)?[..] {
            [Expr::GroupingSet(GroupingSet::GroupingSets(sets))]
                if sets.iter().all(|set| !set.is_empty()) =>
            {
                let sets = sets.iter().map(|set| [&set[..], &own.columns].concat());
                vec![Expr::GroupingSet(GroupingSet::GroupingSets(sets.collect()))]
            }
            [Expr::GroupingSet(_)] => {
                let what = "ROLLUP or CUBE in a correlated subquery";
                return Err(refusal(what, "add the totals with UNION ALL"));
            }
            keys => [keys, &own.columns].concat(),
        };
        let groups = plans::aggregate(
            self.dependent(&aggregate.input, &own)?,
            keys,
            own.all_substituted(&aggregate.aggr_expr)?,
        )?;
        if !aggregate.group_expr.is_empty() {
            return Ok(groups);
        }
        let mut values = domain.columns.clone();
        for (call, field) in aggregate.aggr_expr.iter().zip(aggregate.schema.fields()) {
            let (column, counts) = (ident(field.name()), ["count", "regr_count", "approx_distinct"]);
            let is_count = plans::contains(
                call,
                &|part| matches!(part, Expr::AggregateFunction(call) if counts.contains(&call.func.name())),
            );
            values.push(match is_count {
                true => plans::when(
                    column.clone().is_null(),
                    lit(ScalarValue::new_zero(field.data_type())?),
                    Some(column),
                )
                .alias(field.name()),
                false => column,
            });
        }
        plans::project(
            plans::join(domain.plan.clone(), groups, JoinType::Left, vec![domain.equals(&own)?])?,
            values,
        )
    }

    fn dependent_join(&mut self, join: &Join, domain: &Domain) -> Result<LogicalPlan> {
        use JoinType::{Inner, Left, LeftAnti, LeftSemi, Right, RightAnti, RightSemi};
        let (left, right, kind) = (&*join.left, &*join.right, join.join_type);
        let terms = |domain: &Domain| domain.all_substituted(join.filter.as_slice());
        match kind {
            Inner | Left | LeftSemi | LeftAnti if is_fixed(right) => {
                plans::join(self.dependent(left, domain)?, right.clone(), kind, terms(domain)?)
            }
            Inner | Right | RightSemi | RightAnti if is_fixed(left) => {
                plans::join(left.clone(), self.dependent(right, domain)?, kind, terms(domain)?)
            }
            _ => {
                let [of_left, of_right] = [self.copy(domain)?, self.copy(domain)?];
                let terms = [terms(&of_left)?, vec![of_left.equals(&of_right)?]].concat();
                let rows = plans::join(
                    self.dependent(left, &of_left)?,
                    self.dependent(right, &of_right)?,
                    kind,
                    terms,
                )?;
                let either = |((left, right), column): ((Expr, Expr), &Expr)| {
                    let value = match kind {
                        Inner | Left | LeftSemi | LeftAnti => left,
                        Right | RightSemi | RightAnti => right,
                        _ => plans::when(left.clone().is_null(), right, Some(left)),
                    };
                    value.alias(column.to_string())
                };
                plans::extend(
                    rows,
                    of_left
                        .columns
                        .into_iter()
                        .zip(of_right.columns)
                        .zip(&domain.columns)
                        .map(either)
                        .collect(),
                )
            }
        }
    }
}

fn has_one_row(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Projection(projection) => has_one_row(&projection.input),
        LogicalPlan::Aggregate(aggregate) => aggregate.group_expr.is_empty(),
        LogicalPlan::EmptyRelation(empty) => empty.produce_one_row,
        _ => false,
    }
}

/// Each subquery repeats the plan of its outer rows, so nested ones multiply.
fn check_size(plan: &LogicalPlan) -> Result<()> {
    let mut count = 0;
    plan.apply(|_| {
        count += 1;
        Ok(if count > NODES_MAX { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    if count > NODES_MAX { Err(too_large()) } else { Ok(()) }
}
