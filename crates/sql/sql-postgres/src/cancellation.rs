//! Ends the joins of a question that is cancelled.
//!
//! A task ends when it next gives way to others, which it does as it reads a topic. But a join can make rows of one batch for hours.

use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, Filter, LogicalPlan, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use crate::error::{QueryError, code};

/// Whether a question is still wanted. Clones share that.
#[derive(Debug, Clone, Default)]
pub(crate) struct Cancellation(Arc<AtomicBool>);

/// A function that is true, or fails once the question is cancelled.
#[derive(Debug)]
struct Check(Cancellation, Signature);

impl Cancellation {
    pub(crate) fn cancel(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(crate) fn check(&self) -> Result<(), QueryError> {
        let is_cancelled = self.0.load(Ordering::Relaxed);
        if is_cancelled { Err(QueryError::new(code::CANCELLED, "the query is cancelled")) } else { Ok(()) }
    }

    /// Lets each join of an optimised plan check for each batch that it compares or returns.
    pub(crate) fn watch(&self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let check = ScalarUDF::new_from_impl(Check(self.clone(), Signature::nullary(Volatility::Volatile)))
            .call(Vec::new());
        let watched = plan.transform_up_with_subqueries(|plan| {
            let LogicalPlan::Join(mut join) = plan else { return Ok(Transformed::no(plan)) };
            Ok(Transformed::yes(match join.filter.take() {
                Some(filter) => {
                    join.filter = Some(check.clone().and(filter));
                    LogicalPlan::Join(join)
                }
                None => {
                    LogicalPlan::Filter(Filter::try_new(check.clone(), Arc::new(LogicalPlan::Join(join)))?)
                }
            }))
        });
        Ok(watched?.data)
    }
}

impl PartialEq for Check {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0.0, &other.0.0)
    }
}

impl Eq for Check {}

impl Hash for Check {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl ScalarUDFImpl for Check {
    fn name(&self) -> &'static str {
        "is_not_cancelled"
    }

    fn signature(&self) -> &Signature {
        &self.1
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        self.0.check()?;
        Ok(ColumnarValue::Scalar(true.into()))
    }
}

#[cfg(test)]
mod tests {
    use datafusion::execution::SessionStateBuilder;
    use datafusion::physical_plan::collect;

    use super::*;
    use crate::dialect::rules::physical_rules;

    #[tokio::test]
    async fn each_kind_of_join_sees_the_cancellation() {
        let state = SessionStateBuilder::new()
            .with_default_features()
            .with_physical_optimizer_rules(physical_rules())
            .build();
        let cancellation = Cancellation::default();
        cancellation.cancel();
        for join in [
            "cross join range(9) b",
            "join range(9) b on a.value = b.value",
            "left join range(9) b on a.value < b.value",
            "full join range(9) b on a.value = b.value where a.value is null",
        ] {
            let logical = state
                .create_logical_plan(&format!("select sum(a.value + b.value) from range(9) a {join}"))
                .await
                .unwrap();
            let watched = cancellation.watch(state.optimize(&logical).unwrap()).unwrap();
            let physical = state.query_planner().create_physical_plan(&watched, &state).await.unwrap();
            let error = collect(physical, state.task_ctx()).await.unwrap_err();
            assert_eq!(QueryError::from(error).code, code::CANCELLED, "{join}");
        }
    }
}
