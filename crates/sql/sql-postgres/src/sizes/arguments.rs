//! Guards the arguments of functions in `FROM`. DataFusion computes them while it plans, before the analyzer sees their calls.

use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::common::{DFSchema, TableReference};
use datafusion::error::Result;
use datafusion::execution::SessionStateBuilder;
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{Expr, LogicalPlanBuilder};
use datafusion::optimizer::simplify_expressions::ExprSimplifier;
use datafusion::sql::sqlparser::ast::{FunctionArg, FunctionArgExpr, TableFactor};

use super::SizeLimits;
use crate::error::{QueryError, code};

impl RelationPlanner for SizeLimits {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        // The tables have the names that DataFusion gives them.
        let (name, written, alias, suffix) = match relation {
            TableFactor::Table { name, args: Some(arguments), alias, .. } => {
                (name, arguments.args, alias, "()")
            }
            TableFactor::Function { name, args, alias, .. } => (name, args, alias, ""),
            other => return Ok(RelationPlanning::Original(Box::new(other))),
        };
        let name = context.object_name_to_table_reference(name)?.table().to_owned();
        let simplifier = ExprSimplifier::new(SimplifyContext::builder().build());
        let (schema, total) = (DFSchema::empty(), Arc::default());
        let mut arguments = Vec::new();
        for argument in written {
            let (FunctionArg::Unnamed(FunctionArgExpr::Expr(expr))
            | FunctionArg::Named { arg: FunctionArgExpr::Expr(expr), .. }) = argument
            else {
                return Err(QueryError::new(
                    code::UNSUPPORTED,
                    format!("{name} takes values, not {argument}"),
                )
                .into());
            };
            let expr = simplifier.coerce(context.sql_expr_to_logical_expr(expr, &schema)?, &schema)?;
            arguments.push(self.guard(expr, &schema, &total)?.data);
        }
        let source = context.context_provider().get_table_function_source(&name, arguments.clone());
        let source = source.map_err(|error| exceeded_limit(arguments).map_or(error, Into::into))?;
        let plan = LogicalPlanBuilder::scan(TableReference::bare(name + suffix), source, None)?.build()?;
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan, alias))))
    }
}

/// DataFusion drops the error of a guard, and only says that the argument is no constant.
fn exceeded_limit(arguments: Vec<Expr>) -> Option<QueryError> {
    let (state, schema) = (SessionStateBuilder::new().build(), DFSchema::empty());
    let one_row = RecordBatchOptions::new().with_row_count(Some(1));
    let row = RecordBatch::try_new_with_options(Arc::clone(schema.inner()), Vec::new(), &one_row).ok()?;
    let failure = |argument| state.create_physical_expr(argument, &schema).ok()?.evaluate(&row).err();
    arguments.into_iter().filter_map(failure).map(QueryError::from).find(|error| error.code == code::LIMIT)
}
