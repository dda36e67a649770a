//! The rules of DataFusion's optimiser that are used, and the order in which a condition is tested.

use std::sync::Arc;

use datafusion::common::FunctionalDependencies;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::config::ConfigOptions;
use datafusion::error::Result;
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{
    BinaryExpr, Distinct, Expr, Join, JoinType, LogicalPlan, Operator, binary_expr, lit,
};
use datafusion::optimizer::{ApplyOrder, Optimizer, OptimizerConfig, OptimizerRule};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};

use super::plans;
use crate::barrier::AddBarriers;
use crate::models::has_call;

/// The other rules are for subqueries and lateral joins, which the binder leaves none of, or gain too little for their risk.
const LOGICAL: [&str; 13] = [
    "optimize_unions",
    "simplify_expressions",
    "replace_distinct_aggregate",
    "extract_equijoin_predicate",
    "eliminate_filter",
    "eliminate_cross_join",
    "eliminate_limit",
    "eliminate_outer_join",
    "push_down_limit",
    "push_down_filter",
    "single_distinct_aggregation_to_group_by",
    "common_sub_expression_eliminate",
    "optimize_projections",
];

/// These drop keys of sorts and groups that another key seems to determine.
const USING_DEPENDENCIES: [&str; 2] = ["optimize_projections", "replace_distinct_aggregate"];

/// The functions that fail for some of the values that users test for beforehand.
const FALLIBLE: [&str; 15] = [
    "<=>",
    "<->",
    "<#>",
    "/",
    "%",
    "cast",
    "div",
    "sqrt",
    "ln",
    "log",
    "power",
    "to_date",
    "to_timestamp",
    "make_date",
    "subquery",
];

/// DataFusion takes a key of one side of a join for a key of a `GROUP BY` above the join.
#[derive(Debug)]
struct ForgetDependencies;

/// DataFusion's rule moves a condition without columns below an aggregate, which then has its row of totals in spite of it.
#[derive(Debug)]
struct PushDownFilter(Arc<dyn OptimizerRule + Send + Sync>);

/// A join has the order of its right side. Unless joins may be reordered, this gives it the order of the table that the query names first.
#[derive(Debug)]
struct KeepLeftOrder;

/// Each rule that builds a node computes its dependencies again, so they are removed before each use.
pub(crate) fn logical_rules() -> Vec<Arc<dyn OptimizerRule + Send + Sync>> {
    let mut rules: Vec<Arc<dyn OptimizerRule + Send + Sync>> = Vec::new();
    for rule in Optimizer::new().rules.into_iter().filter(|rule| LOGICAL.contains(&rule.name())) {
        if USING_DEPENDENCIES.contains(&rule.name()) {
            rules.push(Arc::new(ForgetDependencies));
        }
        rules.push(if rule.name() == "push_down_filter" { Arc::new(PushDownFilter(rule)) } else { rule });
    }
    rules
}

/// DataFusion's rules, without those that move filters: the logical plan has moved them already, and a scan takes no others.
pub(crate) fn physical_rules() -> Vec<Arc<dyn PhysicalOptimizerRule + Send + Sync>> {
    let mut rules = PhysicalOptimizer::new().rules;
    rules.retain(|rule| !rule.name().starts_with("FilterPushdown"));
    let selection = rules.iter().position(|rule| rule.name() == "join_selection");
    let after = selection.map_or(0, |index| index + 1);
    rules.insert(after, Arc::new(KeepLeftOrder));
    rules.insert(after + 1, Arc::new(AddBarriers));
    rules
}

pub(crate) fn can_fail(expr: &Expr) -> bool {
    plans::contains(
        expr,
        &|part| matches!(part, Expr::ScalarFunction(call) if FALLIBLE.contains(&call.name())),
    ) || has_call(expr)
}

/// The same condition, but that a part which can fail sees only the rows that the others leave open, as in `n <> 0 AND 10 / n > 2`.
/// Null may become false.
pub(crate) fn in_order(condition: Expr) -> Expr {
    match condition {
        Expr::BinaryExpr(BinaryExpr { op: Operator::And, .. }) if can_fail(&condition) => {
            let (mut fallible, safe): (Vec<_>, Vec<_>) =
                split_conjunction_owned(condition).into_iter().partition(can_fail);
            fallible.sort_by_key(has_call);
            let terms = conjunction(safe).into_iter().chain(fallible.into_iter().map(in_order));
            terms
                .reduce(|before, term| plans::when(before, term, Some(lit(false))))
                .unwrap_or_else(|| lit(true))
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right })
            if has_call(&left) && !has_call(&right) =>
        {
            in_order(right.or(*left))
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) if can_fail(&right) => {
            plans::when(in_order(*left), lit(true), Some(in_order(*right)))
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => in_order(*left).or(*right),
        other => other,
    }
}

/// Lets an `AND` or an `OR` call a model only if its other operand leaves the result open.
fn guard_model(expr: Expr) -> Result<Transformed<Expr>> {
    let Expr::BinaryExpr(BinaryExpr { left, op: op @ (Operator::And | Operator::Or), right }) = &expr else {
        return Ok(Transformed::no(expr));
    };
    if !has_call(&expr) {
        return Ok(Transformed::no(expr));
    }

    let [first, second] =
        if has_call(right) { [left, right] } else { [right, left] }.map(|operand| (**operand).clone());
    let is_open =
        if *op == Operator::And { first.clone().is_not_false() } else { first.clone().is_not_true() };
    Ok(Transformed::yes(binary_expr(first, *op, plans::when(is_open, second, None))))
}

/// Keeps the terms with a model above all others, and above an inner join. `None` if there are no such terms.
fn with_models_last(plan: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    let mut input = plan;
    let mut conditions = Vec::new();
    while let LogicalPlan::Filter(filter) = input {
        conditions.push(&filter.predicate);
        input = &filter.input;
    }
    let join = if let LogicalPlan::Join(join) = input {
        Some(join).filter(|join| join.filter.iter().any(has_call))
    } else {
        None
    };
    if join.is_none() && !conditions.iter().copied().any(has_call) {
        return Ok(None);
    }

    let input = match join.filter(|join| join.join_type == JoinType::Inner) {
        Some(join) => {
            conditions.extend(&join.filter);
            LogicalPlan::Join(Join { filter: None, ..join.clone() })
        }
        None => input.clone(),
    };
    let (late, early) =
        conditions.into_iter().rev().cloned().flat_map(split_conjunction_owned).partition(has_call);
    Ok(Some(plans::filter(plans::filter(input, early)?, late)?))
}

/// Puts the conditions of an optimised plan [in order](in_order). Before, that would hide their terms from the optimiser.
pub(crate) fn order_conditions(plan: LogicalPlan) -> Result<LogicalPlan> {
    let ordered = plan.transform_up(|mut node| {
        match &mut node {
            LogicalPlan::Filter(filter) => filter.predicate = in_order(std::mem::take(&mut filter.predicate)),
            LogicalPlan::Join(join) => join.filter = join.filter.take().map(in_order),
            _ => {
                return node.map_expressions(|expr| {
                    if has_call(&expr) { expr.transform_up(guard_model) } else { Ok(Transformed::no(expr)) }
                });
            }
        }
        Ok(Transformed::yes(node))
    });
    Ok(ordered?.data)
}

impl OptimizerRule for PushDownFilter {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        self.0.apply_order()
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        if let Some(ordered) = with_models_last(&plan)? {
            return Ok(Transformed::yes(ordered));
        }

        let mut input = &plan;
        while let LogicalPlan::Filter(filter) = input {
            input = &filter.input;
        }
        let has_totals = matches!(input, LogicalPlan::Aggregate(node) if matches!(node.group_expr[..], [] | [Expr::GroupingSet(_)]));
        if has_totals { Ok(Transformed::no(plan)) } else { self.0.rewrite(plan, config) }
    }
}

impl OptimizerRule for ForgetDependencies {
    fn name(&self) -> &'static str {
        "forget_dependencies"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(&self, mut plan: LogicalPlan, _: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        let schema = match &mut plan {
            LogicalPlan::Aggregate(node) => &mut node.schema,
            LogicalPlan::Distinct(Distinct::On(node)) => &mut node.schema,
            LogicalPlan::Join(node) => &mut node.schema,
            LogicalPlan::Projection(node) => &mut node.schema,
            LogicalPlan::SubqueryAlias(node) => &mut node.schema,
            LogicalPlan::Unnest(node) => &mut node.schema,
            LogicalPlan::Window(node) => &mut node.schema,
            _ => return Ok(Transformed::no(plan)),
        };
        if schema.functional_dependencies().is_empty() {
            return Ok(Transformed::no(plan));
        }
        *schema = Arc::new((**schema).clone().with_functional_dependencies(FunctionalDependencies::empty())?);
        Ok(Transformed::yes(plan))
    }
}

impl PhysicalOptimizerRule for KeepLeftOrder {
    fn name(&self) -> &'static str {
        "keep_left_order"
    }

    fn schema_check(&self) -> bool {
        true
    }

    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        config: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        if config.optimizer.join_reordering {
            return Ok(plan);
        }
        let swapped = plan.transform_up(|node| match node.downcast_ref::<HashJoinExec>() {
            Some(join) if matches!(join.join_type(), JoinType::Inner | JoinType::Left) => {
                join.swap_inputs(PartitionMode::CollectLeft).map(Transformed::yes)
            }
            _ => Ok(Transformed::no(node)),
        });
        Ok(swapped?.data)
    }
}

#[cfg(test)]
mod tests {
    use datafusion::prelude::{SessionConfig, SessionContext};

    use super::*;

    /// Each fails once DataFusion is mended. Then the code that it names can go.
    #[tokio::test]
    async fn datafusion_still_has_its_faults() {
        let values = "(values (3, 1), (1, 1), (2, 2), (0, 2))";
        let mut needless = Vec::new();
        for (remedy, query, right) in [
            ("PushDownFilter", format!("select count(*) from {values} t(n, k) having random() > 2"), ""),
            (
                "the offset in `limited`",
                format!("select n from (select * from {values} t(n, k) order by n offset 3) s order by k"),
                "3",
            ),
            (
                "the random keys in `grouped`",
                "select sum(n), k from (select 'a' k, 1 n union all select 'a', 2) t group by rollup(k)"
                    .to_owned(),
                "3 3",
            ),
            (
                "AddBarriers",
                format!(
                    "select max(1) over (order by n rows between 2 preceding and 1 preceding) m from {values} t(n, k) order by m"
                ),
                "1 1 1 0",
            ),
            ("in_order", format!("select n from {values} t(n, k) where n <> 0 and 6 / n > 5"), "1"),
            (
                "ForgetDependencies",
                format!(
                    "select count(*) from (select k, n from (select distinct k / 9 as k from {values} t(n, k)) s, (select n from {values} t(n, k) where n < 2) u group by 1, 2) g group by k, n"
                ),
                "1 1",
            ),
        ] {
            let context = SessionContext::new_with_config(SessionConfig::new().with_target_partitions(1));
            let batches = context.sql(&query).await.unwrap().collect().await.unwrap_or_default();
            let columns: Vec<_> =
                batches.iter().map(|batch| crate::cells::Cells::new(batch.column(0)).unwrap()).collect();
            let numbers: Vec<_> =
                columns.iter().flat_map(|column| column.iter()).map(|cell| cell.int().to_string()).collect();
            needless.extend((numbers.join(" ") == right).then_some(remedy));
        }
        assert!(needless.is_empty(), "no longer needed: {needless:?}");
    }

    #[test]
    fn rules_have_their_names() {
        let rules = Optimizer::new().rules;
        assert!(LOGICAL.iter().all(|name| rules.iter().any(|rule| rule.name() == *name)));
    }
}
