//! Limits the values that functions and operators build. DataFusion's pool does not see them, and a failed allocation ends the node.
//!
//! [`SizeLimits`] puts a guard around each call that returns texts, bytes or arrays, before the optimiser computes constants. The guard
//! takes an upper bound of the result from [`estimate`], and only then runs the function.

mod arguments;
mod casts;
mod collector;
mod estimate;
mod guard;
mod parsed;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::config::ConfigOptions;
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{
    BinaryExpr, Expr, ExprSchemable, LogicalPlan, Operator, WindowFunctionDefinition,
};
use datafusion::optimizer::AnalyzerRule;

pub(crate) use self::casts::casts;
use crate::error::{QueryError, code};

/// The pool sees the items of `string_agg`, but not the delimiters between them. Longer ones than this are counted.
const SHORT_DELIMITER_BYTES: usize = 256;

/// The items of a type such as `int[3]`. Even a null of that type has room for all of them.
pub(crate) const FIXED_ITEMS_MAX: u64 = 4096;

/// The limits of one question.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SizeLimits {
    /// By how much the result of one call may exceed its largest argument, for a batch of rows.
    growth_bytes: usize,
    /// The latest results of all calls together.
    total_bytes: usize,
}

/// What the calls of one plan hold. Clones share that. All are equal, so that the optimiser still finds equal calls.
#[derive(Debug, Clone)]
struct Account {
    limits: SizeLimits,
    total: Arc<AtomicUsize>,
    /// The part of one call.
    own: Arc<AtomicUsize>,
}

impl SizeLimits {
    pub(crate) fn new(memory_bytes: usize) -> Self {
        Self { growth_bytes: (memory_bytes / 8).max(16 << 20), total_bytes: memory_bytes.max(64 << 20) }
    }

    /// How many rows a batch of an optimised plan may have, since each may get a copy of its constants.
    pub(crate) fn batch_rows(self, plan: &LogicalPlan) -> Result<usize> {
        let mut bytes = 1;
        let mut visit = |expr: &Expr| {
            // Long lists of short constants are compared, and not copied.
            if let Expr::Literal(value, _) = expr
                && value.size() > 1024
            {
                bytes += value.size();
            }
            Ok(TreeNodeRecursion::Continue)
        };
        plan.apply_with_subqueries(|plan| plan.apply_expressions(|expr| expr.apply(&mut visit)))?;
        Ok((self.growth_bytes / 2 / bytes).max(1))
    }

    /// Guards each `string_agg` with a long delimiter. Only an optimised plan has the delimiters as constants.
    pub(crate) fn guard_delimiters(self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let account = self.account(&Arc::default());
        let guard = |mut expr: Expr| {
            if let Expr::AggregateFunction(call) = &mut expr
                && call.func.name() == "string_agg"
                && let [_, delimiter] = &call.params.args[..]
                && let Expr::Literal(delimiter, _) = delimiter.clone().unalias()
                && delimiter.try_as_str().flatten().map_or(0, str::len) > SHORT_DELIMITER_BYTES
            {
                call.func = collector::of_groups(Arc::clone(&call.func), account.clone());
                return Ok(Transformed::yes(expr));
            }
            Ok(Transformed::no(expr))
        };
        let plan = plan.transform_up_with_subqueries(|plan| match plan {
            LogicalPlan::Aggregate(_) => plan.map_expressions(|expr| expr.transform_up(guard)),
            other => Ok(Transformed::no(other)),
        });
        Ok(plan?.data)
    }

    /// Guards all calls in an expression whose types are coerced.
    fn guard(self, expr: Expr, schema: &DFSchema, total: &Arc<AtomicUsize>) -> Result<Transformed<Expr>> {
        expr.transform_up(|mut expr| {
            let has_checks = parsed::guard_operands(&mut expr);
            Transformed::new_transformed(expr, has_checks)
                .transform_data(|expr| Ok(guarded(expr, schema, &|| self.account(total))))
        })
    }

    fn account(self, total: &Arc<AtomicUsize>) -> Account {
        Account { limits: self, total: Arc::clone(total), own: Arc::default() }
    }
}

impl AnalyzerRule for SizeLimits {
    fn name(&self) -> &'static str {
        "size_limits"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let total = Arc::default();
        let plan = plan.transform_up_with_subqueries(|plan| {
            let (schema, names) = (merge_schema(&plan.inputs()), NamePreserver::new(&plan));
            plan.map_expressions(|expr| {
                let name = names.save(&expr);
                Ok(self.guard(expr, &schema, &total)?.update_data(|expr| name.restore(expr)))
            })
        });
        Ok(plan?.data)
    }
}

fn guarded(expr: Expr, schema: &DFSchema, account: &dyn Fn() -> Account) -> Transformed<Expr> {
    let is_fixed = |data_type: DataType| data_type.is_primitive() || data_type == DataType::Boolean;
    if matches!(expr, Expr::ScalarFunction(_)) && expr.get_type(schema).is_ok_and(is_fixed) {
        return Transformed::no(expr);
    }
    Transformed::yes(match expr {
        // Those such as `coalesce` return one of their arguments.
        Expr::ScalarFunction(call) if !call.func.short_circuits() => {
            guard::function(call.func, account()).call(call.args)
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::StringConcat, right }) => {
            guard::concatenation(account()).call(vec![*left, *right])
        }
        Expr::WindowFunction(mut call) => {
            if let WindowFunctionDefinition::AggregateUDF(function) = &mut call.fun
                && matches!(function.name(), "array_agg" | "string_agg")
            {
                *function = collector::of_window(Arc::clone(function), account().limits.total_bytes);
            }
            Expr::WindowFunction(call)
        }
        other => return Transformed::no(other),
    })
}

impl Account {
    /// Replaces the part of this call.
    fn hold(&self, function: &str, bytes: usize) -> Result<()> {
        // The sum grows first, so that another thread never subtracts what it lacks.
        self.total.fetch_add(bytes, Ordering::SeqCst);
        let before = self.own.swap(bytes, Ordering::SeqCst);
        check(function, self.total.fetch_sub(before, Ordering::SeqCst) - before, self.limits.total_bytes)
    }
}

impl PartialEq for Account {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Account {}

impl std::hash::Hash for Account {
    fn hash<H: std::hash::Hasher>(&self, _: &mut H) {}
}

fn check(function: &str, bytes: usize, bytes_max: usize) -> Result<()> {
    if bytes <= bytes_max {
        return Ok(());
    }
    let message = format!(
        "the query builds more than {} MiB of values at once in {function}; use shorter texts and arrays, or raise \
         ottla.query.memory",
        bytes_max >> 20
    );
    Err(QueryError::new(code::LIMIT, message).into())
}
