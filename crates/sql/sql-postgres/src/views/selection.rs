//! Finds the parts of a plan that only filter and compute the rows of one view.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use datafusion::arrow::compute::SortOptions;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{DFSchema, DataFusionError};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Expr, FetchType, LogicalPlan, SkipType, SortExpr, ident, lit};

use super::access::Demand;
use super::compile::condition;
use super::delta::Formula;
use super::table::{ViewTable, schema};
use crate::dialect::plans;
use crate::error::Result;
use crate::subplan::Subplan;

/// Each projection may double an expression.
const EXPRESSION_NODES_MAX: usize = 20_000;

/// Filters and projections above a view. The expressions are of the view's own columns.
pub(super) struct Selection {
    pub(super) table: ViewTable,
    pub(super) outputs: Vec<Expr>,
    /// From the lowest filter to the highest.
    pub(super) conditions: Vec<Expr>,
}

fn view_of(plan: &LogicalPlan) -> Option<ViewTable> {
    let LogicalPlan::TableScan(scan) = plan else { return None };
    source_as_provider(&scan.source).ok()?.downcast_ref::<ViewTable>().cloned()
}

impl Selection {
    pub(super) fn of(plan: &LogicalPlan) -> Option<Self> {
        match plan {
            LogicalPlan::TableScan(scan) => Some(Self {
                table: view_of(plan)?,
                outputs: scan.projected_schema.fields().iter().map(|field| ident(field.name())).collect(),
                conditions: Vec::new(),
            }),
            LogicalPlan::SubqueryAlias(alias) => Self::of(&alias.input),
            LogicalPlan::Filter(filter) => {
                let mut below = Self::of(&filter.input)?;
                below.conditions.push(below.resolve(&filter.predicate, &filter.input)?);
                Some(below)
            }
            LogicalPlan::Projection(projection) => {
                let below = Self::of(&projection.input)?;
                let outputs = projection.expr.iter().map(|expr| below.resolve(expr, &projection.input));
                Some(Self { outputs: outputs.collect::<Option<_>>()?, ..below })
            }
            _ => None,
        }
    }

    /// Rewrites an expression of the outputs, which are those of `plan`.
    fn resolve(&self, expr: &Expr, plan: &LogicalPlan) -> Option<Expr> {
        let mut nodes = 0;
        let resolved = expr.clone().unalias_nested().data.transform_up(|part| {
            let Expr::Column(column) = &part else { return Ok(Transformed::no(part)) };
            let output = &self.outputs[plan.schema().index_of_column(column)?];
            output.apply(|_| {
                nodes += 1;
                let too_large = || DataFusionError::Plan("the expression is too large".to_owned());
                (nodes <= EXPRESSION_NODES_MAX).then_some(TreeNodeRecursion::Continue).ok_or_else(too_large)
            })?;
            Ok(Transformed::yes(output.clone()))
        });
        Some(resolved.ok()?.data)
    }

    /// All conditions as one, over all columns of the view; `None` if it does not depend on the row alone.
    pub(super) fn condition(&self) -> Option<Formula> {
        let all = conjunction(self.conditions.iter().cloned()).unwrap_or_else(|| lit(true));
        if plans::contains(&all, &|part| Subplan::of(part).is_some()) {
            return None;
        }
        condition(all, &DFSchema::try_from(schema(&self.table.fields)).ok()?).ok()
    }

    /// The value by which a key sorts.
    fn sorted_value(&self, key: &SortExpr, plan: &LogicalPlan) -> Option<Expr> {
        match self.resolve(&key.expr, plan)? {
            // A double is sorted by such a key, in the same order as in an index.
            Expr::ScalarFunction(mut call) if call.name() == "key" => call.args.pop(),
            other => Some(other),
        }
    }

    fn sorted_column(&self, key: &SortExpr, plan: &LogicalPlan) -> Option<(String, SortOptions)> {
        Some((
            self.sorted_value(key, plan)?.try_as_col()?.name.clone(),
            SortOptions::new(!key.asc, key.nulls_first),
        ))
    }
}

/// Tells each view whether a statement reads it only once, subqueries included.
pub(crate) fn count_reads(plan: &LogicalPlan) -> Result<()> {
    let mut reads = Vec::new();
    add_reads(plan, &mut reads, &mut HashSet::new())?;

    reads.sort_by(|one, other| one.view.name.cmp(&other.view.name));
    for of_view in reads.chunk_by(|one, other| one.view.name == other.view.name) {
        of_view.iter().for_each(|table| table.is_read_once.store(of_view.len() == 1, Ordering::Relaxed));
    }
    Ok(())
}

/// The copies of a subquery share one run.
fn add_reads(
    plan: &LogicalPlan,
    reads: &mut Vec<ViewTable>,
    seen: &mut HashSet<*const Subplan>,
) -> Result<TreeNodeRecursion, DataFusionError> {
    plan.apply_with_subqueries(|node| {
        reads.extend(view_of(node));
        node.apply_expressions(|expr| {
            expr.apply(|part| match Subplan::of(part) {
                Some((subplan, _)) if seen.insert(subplan) => add_reads(&subplan.plan, reads, seen),
                _ => Ok(TreeNodeRecursion::Continue),
            })
        })
    })
}

/// The view below a limit, with what that limit needs of it.
fn limited_view(plan: &LogicalPlan) -> Option<ViewTable> {
    let (input, count, keys) = match plan {
        LogicalPlan::Sort(sort) => (&sort.input, sort.fetch?, &sort.expr[..]),
        LogicalPlan::Limit(limit) => match (limit.get_skip_type().ok()?, limit.get_fetch_type().ok()?) {
            (SkipType::Literal(skip), FetchType::Literal(Some(fetch))) => {
                (&limit.input, skip.checked_add(fetch)?, &[][..])
            }
            _ => return None,
        },
        _ => return None,
    };

    let selection = Selection::of(input)?;
    let order = keys.iter().map(|key| selection.sorted_column(key, input)).collect();
    let first = keys.first().filter(|key| key.asc && !key.nulls_first);
    let search = first.and_then(|key| super::nearest::search_of(&selection.sorted_value(key, input)?));
    let demand = Demand { count, search, order, condition: Some(selection.condition()?) };
    Some(selection.table.with_demand(demand))
}

/// Tells each view in an optimised plan how many of its rows are needed. The plan still filters, sorts and limits them.
pub(crate) fn push_down_limits(plan: LogicalPlan) -> Result<LogicalPlan> {
    let pushed = plan.transform_down(|node| {
        let Some(table) = limited_view(&node) else { return Ok(Transformed::no(node)) };
        let source = provider_as_source(Arc::new(table));
        node.transform_up(|mut below| {
            if let LogicalPlan::TableScan(scan) = &mut below {
                scan.source = Arc::clone(&source);
            }
            Ok(Transformed::yes(below))
        })
    });
    Ok(pushed?.data)
}
