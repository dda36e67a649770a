//! The order of the results of `->`. They are texts with JSON, in which 145 would come before 45.
//!
//! `ORDER BY` sorts their numbers by value, as for PostgreSQL's `jsonb`. Other uses of an order are refused, as for its `json`.
//! [`orders_column`] finds the same uses of a topic's column.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan, Operator, SortExpr, try_cast};

use super::json::MEMBER;
use crate::error::{QueryError, Result, code};

const ORDERING_FUNCTIONS: [&str; 4] = ["min", "max", "least", "greatest"];

/// Makes each order of JSON values in a plan right, or refuses it.
pub(crate) fn order_json(plan: LogicalPlan) -> Result<LogicalPlan> {
    let ordered = plan.transform_up_with_subqueries(|node| {
        let mut is_refused = matches!(&node, LogicalPlan::Distinct(Distinct::On(on))
            if on.sort_expr.iter().flatten().skip(on.on_expr.len()).any(|key| is_json(&key.expr, &node)));
        for expr in node.expressions() {
            is_refused |= expr.exists(|expr| Ok(ordered_operands(expr).into_iter().any(|operand| is_json(operand, &node))))?;
        }
        if is_refused {
            let message = "could not identify an ordering operator for type json, which -> returns; write (data->>'n')::numeric for a \
                           number, or data->>'n' for a text";
            return Err(QueryError::new(code::NO_FUNCTION, message).into());
        }
        let LogicalPlan::Sort(sort) = &node else { return Ok(Transformed::no(node)) };
        let keys = sort.expr.iter().flat_map(|key| {
            let number = is_json(&key.expr, &node).then(|| key.with_expr(try_cast(key.expr.clone(), DataType::Float64)));
            number.into_iter().chain([key.clone()])
        });
        let mut by_value = sort.clone();
        by_value.expr = keys.collect();
        Ok(Transformed::yes(LogicalPlan::Sort(by_value)))
    })?;
    Ok(ordered.data)
}

/// Whether the result of a plan depends on the order of a table's column with this name.
pub(crate) fn orders_column(plan: &LogicalPlan, name: &str) -> bool {
    let is_column = |expr: &Expr, node: &LogicalPlan| matches!((expr, node), (Expr::Column(column), LogicalPlan::TableScan(_)) if column.name == name);
    let found = plan.apply_with_subqueries(|node| {
        let has_column = |operand: &Expr| comes_from(operand, node, &is_column);
        let mut is_ordered = match node {
            LogicalPlan::Sort(sort) => sort.expr.iter().any(|key| has_column(&key.expr)),
            LogicalPlan::Distinct(Distinct::On(on)) => {
                on.sort_expr.iter().flatten().skip(on.on_expr.len()).any(|key| has_column(&key.expr))
            }
            _ => false,
        };
        for expr in node.expressions() {
            is_ordered |= expr.exists(|expr| Ok(ordered_operands(expr).into_iter().any(has_column)))?;
        }
        Ok(if is_ordered { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    });
    matches!(found, Ok(TreeNodeRecursion::Stop))
}

/// The operands whose order decides the value of an expression.
fn ordered_operands<'a>(expr: &'a Expr) -> Vec<&'a Expr> {
    let of_call = |name: &str, arguments: &'a [Expr], order: &'a [SortExpr]| -> Vec<&'a Expr> {
        arguments
            .iter()
            .filter(|_| ORDERING_FUNCTIONS.contains(&name))
            .chain(order.iter().map(|key| &key.expr))
            .collect()
    };
    match expr {
        Expr::BinaryExpr(binary)
            if matches!(binary.op, Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq) =>
        {
            vec![&*binary.left, &*binary.right]
        }
        Expr::Between(between) => vec![&*between.expr, &*between.low, &*between.high],
        Expr::ScalarFunction(call) => of_call(call.name(), &call.args, &[]),
        // The order of DISTINCT is not one that the user has asked for.
        Expr::AggregateFunction(call) if call.params.distinct => {
            of_call(call.func.name(), &call.params.args, &[])
        }
        Expr::AggregateFunction(call) => of_call(call.func.name(), &call.params.args, &call.params.order_by),
        Expr::WindowFunction(call) => of_call(call.fun.name(), &call.params.args, &call.params.order_by),
        _ => Vec::new(),
    }
}

/// Whether it is a call of `->`.
pub(super) fn is_member(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if call.name() == MEMBER)
}

/// Whether an expression of this node is a result of `->`.
fn is_json(expr: &Expr, node: &LogicalPlan) -> bool {
    comes_from(expr, node, &|expr, _| is_member(expr))
}

/// Tells the wanted expressions, given the node that has them.
type IsOrigin<'a> = &'a dyn Fn(&Expr, &LogicalPlan) -> bool;

/// Whether an expression of this node has the values of an origin, also by way of subqueries and groups.
fn comes_from(expr: &Expr, node: &LogicalPlan, is_origin: IsOrigin<'_>) -> bool {
    match expr {
        _ if is_origin(expr, node) => true,
        Expr::Alias(alias) => comes_from(&alias.expr, node, is_origin),
        // A cast to text has a function within, so this is one to `json` or `jsonb`.
        Expr::Cast(cast) => {
            cast.field.data_type() == &DataType::Utf8 && comes_from(&cast.expr, node, is_origin)
        }
        Expr::ScalarFunction(call) if ["coalesce", "nullif"].contains(&call.name()) => {
            call.args.first().is_some_and(|first| comes_from(first, node, is_origin))
        }
        Expr::Column(column) => {
            let found = node
                .inputs()
                .into_iter()
                .find_map(|input| Some((input, input.schema().maybe_index_of_column(column)?)));
            found.is_some_and(|(input, index)| column_comes_from(input, index, is_origin))
        }
        _ => false,
    }
}

fn column_comes_from(node: &LogicalPlan, index: usize, is_origin: IsOrigin<'_>) -> bool {
    let is_among =
        |columns: &[Expr]| columns.get(index).is_some_and(|expr| comes_from(expr, node, is_origin));
    match node {
        LogicalPlan::Projection(projection) => is_among(&projection.expr),
        LogicalPlan::Aggregate(aggregate) => is_among(&aggregate.group_expr),
        LogicalPlan::Distinct(Distinct::On(on)) => is_among(&on.select_expr),
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
            node.inputs().into_iter().any(|input| column_comes_from(input, index, is_origin))
        }
        _ => comes_from(&Expr::Column(node.schema().qualified_field(index).into()), node, is_origin),
    }
}
