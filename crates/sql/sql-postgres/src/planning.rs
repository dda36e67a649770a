//! Turns a question into a plan of DataFusion.

use std::collections::HashMap;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::datatypes::DataType;
use datafusion::catalog::{
    CatalogProvider, CatalogProviderList, MemoryCatalogProvider, MemoryCatalogProviderList, SchemaProvider,
    TableProvider,
};
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::config::Dialect;
use datafusion::error::DataFusionError;
use datafusion::execution::context::SQLOptions;
use datafusion::execution::{
    SendableRecordBatchStream, SessionState, SessionStateBuilder, SessionStateDefaults,
};
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
use datafusion::physical_plan::execute_stream;
use datafusion::prelude::SessionConfig;
use datafusion::sql::parser::Statement as FusionStatement;
use datafusion::sql::sqlparser::ast;
use futures_util::TryStreamExt;
use parking_lot::Mutex;
use pgwire::api::Type;

use crate::answer::AnswerColumn;
use crate::cancellation::Cancellation;
use crate::catalog::{Catalog, Library};
use crate::cells::{Cell, Cells, postgres_type};
use crate::dialect::{self, Parameter, TableCall};
use crate::engine::Shared;
use crate::error::{QueryError, Result, code};
use crate::notices::Notices;
use crate::settings::Settings;
use crate::sizes::SizeLimits;
use crate::statement::{Question, TYPE_LOOKUP};
use crate::topics::{Cluster, Extras, Moment, View};

/// Plans one question.
pub(crate) struct Planner {
    shared: Arc<Shared>,
    moment: Arc<Moment>,
    catalog: Arc<Catalog>,
    settings: Settings,
    pub(crate) cancellation: Cancellation,
}

pub(crate) struct Plan {
    state: SessionState,
    logical: LogicalPlan,
    notices: Notices,
    sizes: SizeLimits,
    cancellation: Cancellation,
}

/// What a client learns of a question before it has given the parameters.
pub(crate) struct Description {
    pub(crate) parameters: Vec<Type>,
    pub(crate) columns: Vec<AnswerColumn>,
}

/// The parameters without a type whose plan does not tell it.
struct OpenParameters {
    /// The times of `latest`.
    times: Vec<String>,
    /// Those that the plan takes for one item of theirs.
    arrays: Vec<String>,
}

/// The schema `public`.
#[derive(Debug)]
struct Tables {
    moment: Arc<Moment>,
    extras: Extras,
    /// The tables that stand for calls such as `latest('orders')`.
    calls: Mutex<HashMap<String, Arc<dyn TableProvider>>>,
}

impl Planner {
    pub(crate) fn new(
        shared: Arc<Shared>,
        cluster: Arc<Cluster>,
        catalog: Arc<Catalog>,
        settings: Settings,
        notices: Notices,
    ) -> Self {
        let moment = Arc::new(Moment::new(Arc::clone(&shared), cluster, settings.zone.clone(), notices));
        Self { shared, moment, catalog, settings, cancellation: Cancellation::default() }
    }

    pub(crate) async fn plan(&self, question: &Question, parameters: &[Parameter]) -> Result<Plan> {
        if parameters.len() < question.parameter_count {
            let missing = format!("there is no value for the parameter ${}", question.parameter_count);
            return Err(QueryError::new(code::PROTOCOL, missing));
        }
        let parameters: Vec<_> = parameters.iter().map(Some).collect();
        Ok(Box::pin(self.plan_with(question, &parameters)).await?.0)
    }

    pub(crate) async fn describe(
        &self,
        question: &Question,
        mut types: Vec<Option<Type>>,
    ) -> Result<Description> {
        if question.mentions(TYPE_LOOKUP) {
            types = vec![Some(Type::OID_ARRAY)];
        }
        types.resize(types.len().max(question.parameter_count), None);
        if types.contains(&None) {
            // The plan with open parameters tells their types. The plan with those types has the columns of a real run.
            let inferred = match self.plan_with_nulls(question, &types).await {
                Ok((plan, open)) => parameter_types(&plan.logical, open)?,
                Err(_) => HashMap::new(),
            };
            for (index, known) in types.iter_mut().enumerate() {
                known.get_or_insert_with(|| {
                    inferred.get(&format!("${}", index + 1)).cloned().unwrap_or(Type::TEXT)
                });
            }
        }
        let (Plan { state, logical, .. }, _) = self.plan_with_nulls(question, &types).await?;
        // Only the analyzer knows the common types of a UNION.
        let analyzed = state.analyzer().execute_and_check(logical, state.config_options(), |_, _| {})?;
        let columns = analyzed.schema().fields().iter().map(|field| AnswerColumn::new(field)).collect();
        Ok(Description { parameters: types.into_iter().flatten().collect(), columns })
    }

    async fn plan_with_nulls(
        &self,
        question: &Question,
        types: &[Option<Type>],
    ) -> Result<(Plan, OpenParameters)> {
        let nulls: Vec<_> = types.iter().map(|known| known.clone().map(Parameter::absent)).collect();
        Box::pin(self.plan_with(question, &nulls.iter().map(Option::as_ref).collect::<Vec<_>>())).await
    }

    async fn plan_with(
        &self,
        question: &Question,
        parameters: &[Option<&Parameter>],
    ) -> Result<(Plan, OpenParameters)> {
        let library = self.shared.library.get_or_try_init(|| async { Library::load() }).await?;
        let mut statement = dialect::parse(question, library)?;
        let is_described = dialect::bind(&mut statement, parameters)?;
        let arrays = dialect::open_arrays(&mut statement);
        dialect::translate(&mut statement, &self.settings, question.is_about_catalog())?;

        let extras = Extras::mentioned(|name| question.mentions(name));
        let tables = Arc::new(Tables { moment: Arc::clone(&self.moment), extras, calls: Mutex::default() });
        let schemas = MemoryCatalogProvider::new();
        schemas.register_schema("public", Arc::clone(&tables) as _)?;
        if question.is_about_catalog() {
            self.catalog
                .register(&schemas, library, &self.moment, &self.settings, question, &statement)
                .await?;
        }
        let mut state = self.state(library, schemas);

        let (mut columns, mut open_times) = (Vec::new(), Vec::new());
        let references = dialect::name_tables(&mut statement, &self.settings.database)?;
        for TableCall { name, topic, view, time } in references.calls {
            let view = match time {
                Some(ast::Expr::Value(value)) if matches!(value.value, ast::Value::Placeholder(_)) => {
                    open_times.push(value.to_string());
                    view
                }
                Some(time) if !is_described => View::LatestAt(self.instant(&state, &time).await?),
                _ => view,
            };
            let table = self.moment.table(&topic, view, extras).await?;
            columns.extend(table.schema().fields().iter().map(|field| field.name().clone()));
            tables.calls.lock().insert(name, table);
        }
        for name in references.names {
            // DataFusion asks again, and reports a failure.
            if let Ok(table) = self.moment.table(&name, View::Named, extras).await {
                columns.extend(table.schema().fields().iter().map(|field| field.name().clone()));
            }
        }
        // Sorts and groups hold several batches before they can spill.
        let batch_rows = self.shared.limits.memory_bytes
            / 64
            / self.shared.thread_count
            / self.moment.record_bytes().max(128);
        *state.config_mut() = state.config().clone().with_batch_size(batch_rows.clamp(16, 8192));
        dialect::match_case(&mut statement, &columns);
        dialect::name_columns(&mut statement);

        let empty = question.is_about_keys().then(|| dialect::without_rows(&statement)).flatten();
        let logical = logical_plan(&state, empty.unwrap_or(statement)).await?;
        self.moment.warn_of_text_order(|column| dialect::orders_column(&logical, column));
        Ok((
            Plan {
                state,
                logical,
                notices: self.moment.notices.clone(),
                sizes: self.sizes(),
                cancellation: self.cancellation.clone(),
            },
            OpenParameters { times: open_times, arrays },
        ))
    }

    /// The value of a `latest`'s time, in microseconds since 1970.
    async fn instant(&self, state: &SessionState, time: &ast::Expr) -> Result<i64> {
        let logical = logical_plan(state, dialect::select_instant(time)?).await?;
        let plan = Plan {
            state: state.clone(),
            logical,
            notices: Notices::default(),
            sizes: self.sizes(),
            cancellation: self.cancellation.clone(),
        };
        let batches: Vec<_> = plan.execute().await?.try_collect().await?;
        let batch = batches.iter().find(|batch| batch.num_rows() > 0);
        let cells = batch.map(|batch| Cells::new(batch.column(0))).transpose()?;
        match cells.as_ref().map(|cells| cells.get(0)) {
            Some(Cell::Instant(instant)) => Ok(instant),
            _ => Err(QueryError::new(code::DATA, "the time of latest() is null")),
        }
    }

    fn sizes(&self) -> SizeLimits {
        SizeLimits::new(self.shared.limits.memory_bytes)
    }

    /// It has no formats of files and no factories of tables, so nothing but topics can be read.
    fn state(&self, library: &Library, schemas: MemoryCatalogProvider) -> SessionState {
        let Settings { database, zone, .. } = &self.settings;
        let catalogs = MemoryCatalogProviderList::new();
        catalogs.register_catalog(database.clone(), Arc::new(schemas));
        let mut config = SessionConfig::new()
            .with_default_catalog_and_schema(database, "public")
            .with_create_default_catalog_and_schema(false)
            .with_target_partitions(self.shared.thread_count);
        let options = config.options_mut();
        options.execution.time_zone = Some(zone.name().to_owned());
        options.execution.sort_spill_reservation_bytes = (self.shared.limits.memory_bytes / 64).min(10 << 20);
        options.sql_parser.dialect = Dialect::PostgreSQL;
        options.sql_parser.enable_subquery_sort_elimination = false;
        options.sql_parser.parse_float_as_decimal = true;
        options.sql_parser.map_string_types_to_utf8view = false;
        // Readers of a topic run side by side already, and one reader keeps the order of its records.
        options.optimizer.enable_round_robin_repartition = false;

        let mut planners = vec![dialect::operators(zone)];
        planners.extend(SessionStateDefaults::default_expr_planners());
        let mut state = SessionStateBuilder::new()
            .with_config(config)
            .with_runtime_env(Arc::clone(&self.shared.environment))
            .with_catalog_list(Arc::new(catalogs))
            .with_analyzer_rule(Arc::new(self.sizes()))
            .with_relation_planners(vec![Arc::new(self.sizes())])
            .with_optimizer_rules(dialect::optimizer_rules())
            .with_physical_optimizer_rules(physical_rules())
            .with_expr_planners(planners)
            .with_type_planner(dialect::types(zone))
            .with_scalar_functions(
                library.scalar_functions.iter().cloned().chain(dialect::functions(zone)).collect(),
            )
            .with_aggregate_functions(crate::sum::aggregate_functions())
            .with_window_functions(SessionStateDefaults::default_window_functions())
            .with_table_functions(library.table_functions.clone())
            .build();
        // This is what `now()` returns.
        state.mark_start_execution();
        state
    }
}

impl Plan {
    pub(crate) async fn execute(&self) -> Result<SendableRecordBatchStream> {
        let optimized = self.sizes.guard_delimiters(self.state.optimize(&self.logical)?)?;
        let watched = self.cancellation.watch(optimized)?;
        let mut state = self.state.clone();
        let batch_rows = self.sizes.batch_rows(&watched)?.min(state.config().batch_size());
        *state.config_mut() = state.config().clone().with_batch_size(batch_rows);
        let physical = state.query_planner().create_physical_plan(&watched, &state).await?;
        Ok(execute_stream(physical, state.task_ctx())?)
    }

    /// Joins by hashes are faster, but cannot spill. Returns whether it is worth another run.
    pub(crate) fn fall_back_to_sorted_joins(&mut self) -> bool {
        let had_hashes =
            std::mem::take(&mut self.state.config_mut().options_mut().optimizer.prefer_hash_join);
        let has_join = |plan: &LogicalPlan| Ok(matches!(plan, LogicalPlan::Join(_)));
        let is_worth = had_hashes
            && self.state.optimize(&self.logical).and_then(|plan| plan.exists(has_join)).unwrap_or(false);
        if is_worth {
            self.notices.forget_counts();
        }
        is_worth
    }
}

/// DataFusion's rules, without those that move filters. They find a filter's columns by name, and after a join two columns can have
/// the same one. Nothing is lost: the logical plan has moved its filters already, and a scan takes no others.
pub(crate) fn physical_rules() -> Vec<Arc<dyn PhysicalOptimizerRule + Send + Sync>> {
    let mut rules = PhysicalOptimizer::new().rules;
    rules.retain(|rule| !rule.name().starts_with("FilterPushdown"));
    rules
}

async fn logical_plan(state: &SessionState, statement: ast::Statement) -> Result<LogicalPlan> {
    let plan = state.statement_to_plan(FusionStatement::Statement(Box::new(statement))).await?;
    SQLOptions::new()
        .with_allow_ddl(false)
        .with_allow_dml(false)
        .with_allow_statements(false)
        .verify_plan(&plan)?;
    dialect::order_json(plan)
}

/// The types that the plan expects of its open parameters, by names such as `$1`.
fn parameter_types(
    plan: &LogicalPlan,
    OpenParameters { times, arrays }: OpenParameters,
) -> Result<HashMap<String, Type>> {
    let mut types: HashMap<String, Type> = times.into_iter().map(|name| (name, Type::TIMESTAMPTZ)).collect();
    let mut note = |expr: &Expr, data_type: &DataType| {
        if let Expr::Placeholder(placeholder) = expr {
            let list = arrays.contains(&placeholder.id).then(|| DataType::new_list(data_type.clone(), true));
            types
                .entry(placeholder.id.clone())
                .or_insert_with(|| postgres_type(list.as_ref().unwrap_or(data_type)));
        }
    };
    plan.apply_with_subqueries(|plan| {
        plan.apply_expressions(|expr| {
            expr.apply(|expr| {
                match expr {
                    Expr::Cast(cast) => note(&cast.expr, cast.field.data_type()),
                    Expr::Placeholder(placeholder) => {
                        placeholder.field.iter().for_each(|field| note(expr, field.data_type()))
                    }
                    _ => {}
                }
                Ok(TreeNodeRecursion::Continue)
            })
        })?;
        if let LogicalPlan::Limit(limit) = plan {
            limit.skip.iter().chain(&limit.fetch).for_each(|count| note(count, &DataType::Int64));
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(types)
}

#[async_trait]
impl SchemaProvider for Tables {
    fn table_names(&self) -> Vec<String> {
        self.calls.lock().keys().cloned().collect()
    }

    async fn table(&self, name: &str) -> Result<Option<Arc<dyn TableProvider>>, DataFusionError> {
        if let Some(table) = self.calls.lock().get(name) {
            return Ok(Some(Arc::clone(table)));
        }
        // DataFusion asks for the names of functions, too.
        if dialect::is_table_function(name) {
            return Ok(None);
        }
        Ok(Some(self.moment.table(name, View::Named, self.extras).await?))
    }

    fn table_exist(&self, name: &str) -> bool {
        self.calls.lock().contains_key(name)
    }
}
