//! A subquery as a function, which runs its plan for each row with the values that it takes from outside.
//!
//! Before the query starts, the parts of that plan which do not depend on those values are computed, and kept in memory.

use std::collections::HashMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, OnceLock};

use datafusion::arrow::array::{
    Array, ArrayRef, BooleanArray, ListArray, RecordBatch, UInt32Array, new_empty_array, new_null_array,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::{concat, concat_batches, take_record_batch};
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::catalog::cte_worktable::CteWorkTable;
use datafusion::catalog::streaming::StreamingTable;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::error::DataFusionError;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    BinaryExpr, ColumnarValue, Expr, LogicalPlan, Operator, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, TableScan, Volatility,
};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::execution_plan::reset_plan_states;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::PartitionStream;
use datafusion::physical_plan::{ExecutionPlan, collect};
use datafusion::scalar::ScalarValue;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use crate::cells::convert;
use crate::dialect::plans;
use crate::error::{QueryError, Result, code};
use crate::execution::Runner;
use crate::functions::call::signature;

/// The results that one subquery remembers.
const RESULT_BYTES_MAX: usize = 16 << 20;

const STACK_BYTES: usize = 8 << 20;

/// A function without arguments that returns a value from outside its subquery.
#[derive(Debug, Clone)]
pub(crate) struct Slot {
    name: String,
    data_type: DataType,
    value: Arc<Mutex<ScalarValue>>,
    signature: Signature,
}

/// What a subquery returns of its rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    Exists,
    /// The value of its one row.
    Value,
    List,
}

pub(crate) struct Subplan {
    number: usize,
    pub(crate) plan: LogicalPlan,
    /// One for each argument.
    pub(crate) slots: Vec<Slot>,
    pub(crate) shape: Shape,
    data_type: DataType,
    signature: Signature,
    /// An error counts only if a row needs the subquery.
    prepared: OnceLock<Result<Prepared>>,
}

enum Prepared {
    Constant(ScalarValue),
    /// The slots serve one row at a time.
    ForEachRow(Mutex<Box<Repeated>>),
}

struct Repeated {
    plan: Arc<dyn ExecutionPlan>,
    runner: Runner,
    results: HashMap<Vec<ScalarValue>, ArrayRef>,
    result_bytes: usize,
}

/// Rows in memory. With keys, a scan returns only those rows whose keys have the values that are wanted now.
#[derive(Debug)]
struct Kept {
    rows: RecordBatch,
    wanted: Vec<Arc<dyn PhysicalExpr>>,
    by_key: HashMap<Vec<ScalarValue>, Vec<u32>>,
}

impl Slot {
    pub(crate) fn new(number: usize, data_type: DataType) -> Self {
        let value = Arc::new(Mutex::new(ScalarValue::Null));
        Self {
            name: format!("outer#{number}"),
            data_type,
            value,
            signature: signature(0, Volatility::Volatile),
        }
    }

    pub(crate) fn call(&self) -> Expr {
        ScalarUDF::new_from_impl(self.clone()).call(Vec::new())
    }

    pub(crate) fn of(expr: &Expr) -> Option<&Self> {
        if let Expr::ScalarFunction(call) = expr { call.func.inner().downcast_ref() } else { None }
    }
}

pub(crate) fn too_many_rows() -> QueryError {
    QueryError::new(code::CARDINALITY, "more than one row returned by a subquery used as an expression")
}

pub(crate) fn has_parameter(expr: &Expr) -> bool {
    plans::contains(expr, &|part| Slot::of(part).is_some())
}

/// Whether a plan has the same rows each time: it has no parameter, and reads no round of a recursion around it.
pub(crate) fn is_fixed(plan: &LogicalPlan) -> bool {
    fn within(plan: &LogicalPlan, recursions: &[&str]) -> bool {
        let recursions = match plan {
            LogicalPlan::RecursiveQuery(query) => &[recursions, &[&query.name]].concat(),
            LogicalPlan::TableScan(scan)
                if source_as_provider(&scan.source).is_ok_and(|table| table.is::<CteWorkTable>()) =>
            {
                return recursions.contains(&scan.table_name.table());
            }
            _ => recursions,
        };
        let stop = |expr: &Expr| {
            Ok(if has_parameter(expr) { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
        };
        matches!(plan.apply_expressions(stop), Ok(TreeNodeRecursion::Continue))
            && plan.inputs().into_iter().all(|input| within(input, recursions))
    }
    within(plan, &[])
}

/// Whether a plan calls a function such as `random`.
pub(crate) fn is_random(plan: &LogicalPlan) -> bool {
    plan.exists(|node| Ok(node.expressions().iter().any(has_random))).unwrap_or(false)
}

/// Whether two copies of an expression may have different values.
pub(crate) fn has_random(expr: &Expr) -> bool {
    plans::contains(expr, &|part| match Subplan::of(part) {
        Some((subplan, _)) => is_random(&subplan.plan),
        None => part.is_volatile_node() && Slot::of(part).is_none(),
    })
}

/// The sides of a term such as `t.key = parameter`: that of the columns, and that of the parameters.
pub(crate) fn equality(term: &Expr) -> Option<(&Expr, &Expr)> {
    let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) = term else { return None };
    let fits = |(inner, outer): &(&Expr, &Expr)| {
        !has_parameter(inner) && has_parameter(outer) && !outer.any_column_refs()
    };
    [(&**left, &**right), (right, left)].into_iter().find(fits)
}

impl Subplan {
    pub(crate) fn call(
        number: usize,
        plan: LogicalPlan,
        slots: Vec<Slot>,
        shape: Shape,
        data_type: DataType,
        arguments: Vec<Expr>,
    ) -> Expr {
        // The optimiser must not call it, since it is not prepared then.
        let signature = signature(slots.len(), Volatility::Volatile);
        ScalarUDF::new_from_impl(Self {
            number,
            plan,
            slots,
            shape,
            data_type,
            signature,
            prepared: OnceLock::new(),
        })
        .call(arguments)
    }

    /// The subquery that an expression calls, with its arguments.
    pub(crate) fn of(expr: &Expr) -> Option<(&Self, &[Expr])> {
        let Expr::ScalarFunction(call) = expr else { return None };
        Some((call.func.inner().downcast_ref()?, &call.args))
    }

    /// Prepares the subqueries of an optimised plan.
    pub(crate) fn prepare_all<'a>(plan: &'a LogicalPlan, runner: &'a Runner) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let mut calls = Vec::new();
            let mut note = |expr: &Expr| {
                calls.extend(Self::of(expr).map(|_| expr.clone()));
                Ok(TreeNodeRecursion::Continue)
            };
            plan.apply(|node| node.apply_expressions(|expr| expr.apply(&mut note)))?;
            for (subplan, _) in calls.iter().filter_map(Self::of) {
                if subplan.prepared.get().is_none() {
                    match subplan.prepare(runner).await {
                        // Another way to run the query may succeed.
                        Err(error) if error.code == code::MEMORY => return Err(error),
                        prepared => drop(subplan.prepared.set(prepared)),
                    }
                }
            }
            Ok(())
        })
    }

    async fn prepare(&self, runner: &Runner) -> Result<Prepared> {
        let plan = match self.shape {
            Shape::Exists => plans::limit(
                plans::project(self.plan.clone(), vec![datafusion::logical_expr::lit(true)])?,
                0,
                Some(1),
            )?,
            Shape::Value => plans::limit(self.plan.clone(), 0, Some(2))?,
            Shape::List => self.plan.clone(),
        };
        let plan = runner.optimize(&plan)?;
        if self.slots.is_empty() {
            return Ok(Prepared::Constant(ScalarValue::try_from_array(
                &self.result(&runner.collect(&plan).await?)?,
                0,
            )?));
        }
        let plan = with_kept_rows(plan, runner).await?;
        let runner = runner.clone().with_one_thread();
        let plan = runner.physical(&plan).await?;
        Ok(Prepared::ForEachRow(Mutex::new(Box::new(Repeated {
            plan,
            runner,
            results: HashMap::new(),
            result_bytes: 0,
        }))))
    }

    /// The result for these rows, as an array of one value.
    fn result(&self, batches: &[RecordBatch]) -> Result<ArrayRef> {
        let columns: Vec<&dyn Array> = batches.iter().map(|batch| batch.column(0).as_ref()).collect();
        let values = |of: &DataType| {
            Ok::<_, QueryError>(if columns.is_empty() {
                new_empty_array(of)
            } else {
                convert(&concat(&columns)?, of)?
            })
        };
        Ok(match (self.shape, columns.iter().map(|column| column.len()).sum::<usize>(), &self.data_type) {
            (Shape::Exists, count, _) => Arc::new(BooleanArray::from(vec![count > 0])),
            (Shape::List, count, DataType::List(item)) => Arc::new(ListArray::try_new(
                Arc::clone(item),
                OffsetBuffer::from_lengths([count]),
                values(item.data_type())?,
                None,
            )?),
            (_, 0, data_type) => new_null_array(data_type, 1),
            (_, 1, data_type) => values(data_type)?,
            _ => return Err(too_many_rows()),
        })
    }

    async fn for_each_row(&self, repeated: &mut Repeated, arguments: &[ArrayRef]) -> Result<ArrayRef> {
        let mut results = Vec::new();
        for row in 0..arguments[0].len() {
            let values = arguments
                .iter()
                .map(|array| ScalarValue::try_from_array(array, row))
                .collect::<Result<Vec<_>, _>>()?;
            if let Some(known) = repeated.results.get(&values) {
                results.push(Arc::clone(known));
                continue;
            }
            repeated.runner.cancellation.check()?;
            self.slots.iter().zip(&values).for_each(|(slot, value)| *slot.value.lock() = value.clone());
            let result = self.result(
                &collect(reset_plan_states(Arc::clone(&repeated.plan))?, repeated.runner.task_context())
                    .await?,
            )?;
            repeated.result_bytes += result.get_array_memory_size() + ScalarValue::size_of_vec(&values);
            if repeated.result_bytes > RESULT_BYTES_MAX {
                (repeated.results, repeated.result_bytes) = (HashMap::new(), 0);
            }
            repeated.results.insert(values, Arc::clone(&result));
            results.push(result);
        }
        Ok(concat(&results.iter().map(AsRef::as_ref).collect::<Vec<_>>())?)
    }
}

/// Replaces the parts of an optimised plan that are the same for each row by their rows.
fn with_kept_rows(plan: LogicalPlan, runner: &Runner) -> BoxFuture<'_, Result<LogicalPlan>> {
    Box::pin(async move {
        if is_fixed(&plan) {
            return keep(&plan, &[], runner).await;
        }
        if let LogicalPlan::Filter(filter) = &plan
            && is_fixed(&filter.input)
        {
            let (own, fixed): (Vec<_>, _) =
                split_conjunction(&filter.predicate).into_iter().cloned().partition(has_parameter);
            let keys: Vec<_> = own.iter().filter_map(equality).collect();
            let kept = keep(&plans::filter((*filter.input).clone(), fixed)?, &keys, runner).await?;
            return plans::filter(kept, own.clone());
        }
        let mut inputs = Vec::new();
        for input in plan.inputs() {
            inputs.push(with_kept_rows(input.clone(), runner).await?);
        }
        let mut inputs = inputs.into_iter();
        Ok(plan
            .map_children(|own| {
                Ok(datafusion::common::tree_node::Transformed::yes(inputs.next().unwrap_or(own)))
            })?
            .data)
    })
}

async fn keep(plan: &LogicalPlan, keys: &[(&Expr, &Expr)], runner: &Runner) -> Result<LogicalPlan> {
    let batches = runner.collect(plan).await?;
    let schema = batches.first().map_or_else(|| Arc::clone(plan.schema().inner()), RecordBatch::schema);
    let mut kept =
        Kept { rows: concat_batches(&schema, &batches)?, wanted: Vec::new(), by_key: HashMap::new() };
    let mut columns = Vec::new();
    for (inner, outer) in keys.iter().filter(|(inner, outer)| {
        ![inner, outer].iter().any(|side| plans::contains(side, &|part| Subplan::of(part).is_some()))
    }) {
        // The filter above still tests each row, so a key that cannot be used is left out.
        let column = runner
            .expr(inner, plan.schema())?
            .evaluate(&kept.rows)
            .and_then(|values| values.into_array(kept.rows.num_rows()));
        if let Some(column) = column.ok().filter(|column| !column.data_type().is_floating()) {
            columns.push(column);
            kept.wanted.push(runner.expr(outer, plan.schema())?);
        }
    }
    for row in (0..kept.rows.num_rows()).take_while(|_| !columns.is_empty()) {
        let key = columns
            .iter()
            .map(|column| ScalarValue::try_from_array(column, row))
            .collect::<Result<_, _>>()?;
        kept.by_key.entry(key).or_default().push(row as u32);
    }
    let table = StreamingTable::try_new(schema, vec![Arc::new(kept)])?;
    let mut scan = datafusion::logical_expr::LogicalPlanBuilder::scan(
        "kept",
        provider_as_source(Arc::new(table)),
        None,
    )?
    .build()?;
    if let LogicalPlan::TableScan(TableScan { projected_schema, .. }) = &mut scan {
        *projected_schema = Arc::clone(plan.schema());
    }
    Ok(scan)
}

impl Kept {
    fn scan(&self) -> Result<RecordBatch, DataFusionError> {
        if self.wanted.is_empty() || self.rows.num_rows() == 0 {
            return Ok(self.rows.clone());
        }
        let one_row = self.rows.slice(0, 1);
        let value = |wanted: &Arc<dyn PhysicalExpr>| {
            ScalarValue::try_from_array(&wanted.evaluate(&one_row)?.into_array(1)?, 0)
        };
        let key: Vec<_> = self.wanted.iter().map(value).collect::<Result<_, _>>()?;
        let rows = self
            .by_key
            .get(&key)
            .filter(|_| !key.iter().any(ScalarValue::is_null))
            .cloned()
            .unwrap_or_default();
        if self.rows.num_columns() == 0 {
            return Ok(self.rows.slice(0, rows.len()));
        }
        Ok(take_record_batch(&self.rows, &UInt32Array::from(rows))?)
    }
}

impl PartitionStream for Kept {
    fn schema(&self) -> &SchemaRef {
        self.rows.schema_ref()
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        Box::pin(RecordBatchStreamAdapter::new(self.rows.schema(), futures_util::stream::iter([self.scan()])))
    }
}

impl ScalarUDFImpl for Slot {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType, DataFusionError> {
        Ok(self.data_type.clone())
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue, DataFusionError> {
        Ok(ColumnarValue::Scalar(self.value.lock().clone()))
    }
}

impl ScalarUDFImpl for Subplan {
    fn name(&self) -> &'static str {
        "subquery"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType, DataFusionError> {
        Ok(self.data_type.clone())
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue, DataFusionError> {
        if call.number_rows == 0 {
            return Ok(ColumnarValue::Array(new_empty_array(&self.data_type)));
        }
        let unprepared = Err(QueryError::new(code::INTERNAL, "a subquery was called before it was prepared"));
        let repeated = match self.prepared.get().unwrap_or(&unprepared).as_ref().map_err(QueryError::clone)? {
            Prepared::Constant(value) => return Ok(ColumnarValue::Scalar(value.clone())),
            Prepared::ForEachRow(repeated) => repeated,
        };
        let arguments = call
            .args
            .iter()
            .map(|argument| argument.to_array(call.number_rows))
            .collect::<Result<Vec<_>, _>>()?;
        // A plan may start tasks, and this thread cannot run them while it waits. The plan reads only memory, so any runtime serves.
        let run = || {
            tokio::runtime::Builder::new_current_thread()
                .build()
                .map(|runtime| runtime.block_on(self.for_each_row(&mut repeated.lock(), &arguments)))
        };
        let results = std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, run)?;
            // The requests to a model need a free thread of this runtime.
            let ended =
                if is_random(&self.plan) { crate::models::blocking(|| thread.join()) } else { thread.join() };
            ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        });
        let results = results.map_err(|error| {
            DataFusionError::ResourcesExhausted(format!("cannot start a thread for a subquery: {error}"))
        })?;
        Ok(ColumnarValue::Array(results?))
    }
}

impl fmt::Debug for Subplan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "subquery#{}", self.number)
    }
}

macro_rules! identified_by {
    ($($function:ty: $field:ident),*) => {$(
        impl PartialEq for $function {
            fn eq(&self, other: &Self) -> bool {
                self.$field == other.$field
            }
        }

        impl Eq for $function {}

        impl Hash for $function {
            fn hash<H: Hasher>(&self, state: &mut H) {
                self.$field.hash(state);
            }
        }
    )*};
}

identified_by!(Slot: name, Subplan: number);
