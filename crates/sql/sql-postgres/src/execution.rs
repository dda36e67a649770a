//! Optimises and runs the plans of one question.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::common::DFSchema;
use datafusion::execution::{SendableRecordBatchStream, SessionState, SessionStateBuilder, TaskContext};
use datafusion::functions_aggregate::first_last::first_value_udaf;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{ExecutionPlan, execute_stream, execute_stream_partitioned};
use datafusion::prelude::SessionConfig;
use futures_util::{StreamExt, TryStreamExt, stream};

use crate::cancellation::Cancellation;
use crate::dialect::rules;
use crate::engine::Shared;
use crate::error::Result;
use crate::folding;
use crate::subplan::Subplan;
use crate::times::Zone;
use crate::views::selection::push_down_limits;

#[derive(Clone)]
pub(crate) struct Runner {
    state: SessionState,
    pub(crate) cancellation: Cancellation,
}

impl Runner {
    /// It has no formats of files and no catalogs, so a plan can read nothing but the tables in it.
    pub(crate) fn new(shared: &Shared, zone: &Zone, record_bytes: usize, cancellation: Cancellation) -> Self {
        // Sorts and groups hold several batches before they can spill.
        let batch_rows = shared.limits.memory_bytes / 64 / shared.thread_count / record_bytes.max(128);
        let mut config = SessionConfig::new()
            .with_create_default_catalog_and_schema(false)
            .with_target_partitions(shared.thread_count)
            .with_batch_size(batch_rows.clamp(16, 8192));
        let options = config.options_mut();
        options.execution.time_zone = Some(zone.name().to_owned());
        options.execution.sort_spill_reservation_bytes = (shared.limits.memory_bytes / 64).min(10 << 20);
        // The check also compares whether columns may be null, which the optimiser changes.
        options.execution.skip_physical_aggregate_schema_check = true;
        // Readers of a topic run side by side already, and one reader keeps the order of its records.
        options.optimizer.enable_round_robin_repartition = false;
        options.optimizer.enable_dynamic_filter_pushdown = false;
        options.optimizer.max_passes = 2;
        let mut state = SessionStateBuilder::new()
            .with_config(config)
            .with_runtime_env(Arc::clone(&shared.environment))
            .with_optimizer_rules(rules::logical_rules())
            .with_physical_optimizer_rules(rules::physical_rules())
            // The plan of `latest` needs it.
            .with_aggregate_functions(vec![first_value_udaf()])
            .build();
        state.mark_start_execution();
        Self { state, cancellation }
    }

    /// For plans with a model, whose calls must stay above sorts, limits and filters.
    pub(crate) fn with_projections_in_place(self) -> Self {
        let mut rules = rules::physical_rules();
        rules.retain(|rule| rule.name() != "ProjectionPushdown");
        Self {
            state: SessionStateBuilder::new_from_existing(self.state)
                .with_physical_optimizer_rules(rules)
                .build(),
            ..self
        }
    }

    /// For plans over few rows.
    pub(crate) fn with_one_thread(mut self) -> Self {
        self.state.config_mut().options_mut().execution.target_partitions = 1;
        self
    }

    /// For plans over the catalogs, whose rows some tools expect in order without asking for it.
    pub(crate) fn with_joins_as_written(mut self) -> Self {
        self.state.config_mut().options_mut().optimizer.join_reordering = false;
        self
    }

    /// Joins by hashes are faster, but cannot spill. Returns whether they were in use.
    pub(crate) fn stop_hash_joins(&mut self) -> bool {
        std::mem::take(&mut self.state.config_mut().options_mut().optimizer.prefer_hash_join)
    }

    pub(crate) fn optimize(&self, plan: &LogicalPlan) -> Result<LogicalPlan> {
        Ok(folding::optimize(&self.state, plan)?)
    }

    /// Runs those subqueries of an optimised plan that can run before it.
    pub(crate) async fn physical(&self, plan: &LogicalPlan) -> Result<Arc<dyn ExecutionPlan>> {
        if !matches!(plan, LogicalPlan::Explain(_)) {
            Subplan::prepare_all(plan, self).await?;
        }
        let plan = self.cancellation.watch(rules::order_conditions(push_down_limits(plan.clone())?)?)?;
        Ok(self.state.query_planner().create_physical_plan(&plan, &self.state).await?)
    }

    pub(crate) async fn stream(&self, plan: &LogicalPlan) -> Result<SendableRecordBatchStream> {
        let plan = self.physical(plan).await?;
        if self.state.config().target_partitions() > 1 {
            return Ok(execute_stream(plan, self.task_context())?);
        }
        // The parts of a `UNION ALL` then come in the order in which they are written.
        let parts = execute_stream_partitioned(Arc::clone(&plan), self.task_context())?;
        Ok(Box::pin(RecordBatchStreamAdapter::new(plan.schema(), stream::iter(parts).flatten())))
    }

    pub(crate) async fn collect(&self, plan: &LogicalPlan) -> Result<Vec<RecordBatch>> {
        Ok(self.stream(plan).await?.try_collect().await?)
    }

    pub(crate) fn expr(&self, expr: &Expr, schema: &DFSchema) -> Result<Arc<dyn PhysicalExpr>> {
        Ok(self.state.create_physical_expr(expr.clone(), schema)?)
    }

    pub(crate) fn task_context(&self) -> Arc<TaskContext> {
        self.state.task_ctx()
    }
}

/// Optimises the plans of views. Without these rules, a limit stays with its sort, and `DISTINCT` within its aggregate.
pub(crate) fn view_optimizer(zone: &Zone) -> SessionState {
    let unwanted =
        ["push_down_limit", "single_distinct_aggregation_to_group_by", "common_sub_expression_eliminate"];
    let mut rules = rules::logical_rules();
    rules.retain(|rule| !unwanted.contains(&rule.name()));
    let mut config = SessionConfig::new().with_create_default_catalog_and_schema(false);
    config.options_mut().execution.time_zone = Some(zone.name().to_owned());
    SessionStateBuilder::new().with_config(config).with_optimizer_rules(rules).build()
}
