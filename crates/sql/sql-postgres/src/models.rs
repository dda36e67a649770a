//! The call of a model as a function. In a query it asks the SQL server. A view [replaces it](crate::views) by an operator.

use std::collections::HashMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use datafusion::arrow::array::{ArrayRef, AsArray, StringArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNode;
use datafusion::error::DataFusionError;
use datafusion::logical_expr::{
    ColumnarValue, Expr, LogicalPlan, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use indexmap::IndexSet;
use ottla_sql_state::views::{Answer, ModelSignature};
use parking_lot::Mutex;
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::cancellation::Cancellation;
use crate::cells::Cell;
use crate::dialect::plans;
use crate::error::{QueryError, Result, code};
use crate::functions::builder::Builder;
use crate::functions::{Context, Mark, Typed};
use crate::subplan::{Subplan, has_parameter};
use crate::topics::Cluster;
use crate::views::client::ViewClient;
use crate::views::json::{read_cell, read_type};

/// The different texts that one query may send to a language model.
const TEXTS_MAX: usize = 1000;

/// A request ends after this many bytes of inputs.
const REQUEST_BYTES: usize = 1 << 20;

const CANCELLATION_INTERVAL: Duration = Duration::from_millis(50);

/// Its one argument is the input as text.
#[derive(Clone)]
pub(crate) struct ModelCall {
    pub(crate) model: Arc<ModelSignature>,
    pub(crate) result: DataType,
    signature: Signature,
    client: Option<Arc<ModelClient>>,
}

struct ModelClient {
    cluster: Arc<Cluster>,
    runtime: Handle,
    cancellation: Cancellation,
    /// Each text gets one answer, however often the query needs it.
    answers: Mutex<HashMap<String, Answer>>,
}

/// Whether a model is called for each row, also within a subquery.
pub(crate) fn has_call(expr: &Expr) -> bool {
    plans::contains(expr, &|part| match Subplan::of(part) {
        Some((subplan, arguments)) => !arguments.is_empty() && takes_outer_values(&subplan.plan),
        None => ModelCall::of(part).is_some(),
    })
}

/// Whether a subquery sends values of the outer row to a model.
fn takes_outer_values(subquery: &LogicalPlan) -> bool {
    let is_outer_call = |part: &Expr| {
        (ModelCall::of(part).is_some() || Subplan::of(part).is_some())
            && has_parameter(part)
            && has_call(part)
    };
    subquery
        .exists(|node| Ok(node.expressions().iter().any(|expr| plans::contains(expr, &is_outer_call))))
        .unwrap_or(false)
}

pub(crate) fn is_called_in(plan: &LogicalPlan) -> bool {
    plan.exists(|node| Ok(node.expressions().iter().any(has_call))).unwrap_or(false)
}

impl ModelCall {
    pub(crate) fn new(model: ModelSignature, context: &Context) -> Result<Self> {
        let result =
            read_type(&model.result, context).ok_or_else(|| QueryError::unsupported(&model.result))?;
        // The optimizer must neither call nor copy it.
        Ok(Self {
            model: model.into(),
            result,
            signature: Signature::any(1, Volatility::Volatile),
            client: None,
        })
    }

    pub(crate) fn with_server(self, cluster: Arc<Cluster>, cancellation: Cancellation) -> Self {
        let client =
            ModelClient { cluster, runtime: Handle::current(), cancellation, answers: Mutex::default() };
        Self { client: Some(client.into()), ..self }
    }

    pub(crate) fn apply(&self, input: Expr) -> Typed {
        let mark = self.model.space.as_deref().map_or(Mark::None, |space| Mark::Vector(space.into()));
        Typed {
            expr: ScalarUDF::new_from_impl(self.clone()).call(vec![input]),
            data_type: self.result.clone(),
            mark,
        }
    }

    /// The call that an expression is, with its input.
    pub(crate) fn of(expr: &Expr) -> Option<(&Self, &Expr)> {
        let Expr::ScalarFunction(call) = expr else { return None };
        Some((call.func.inner().downcast_ref()?, call.args.first()?))
    }

    pub(crate) fn value<'a>(&self, answer: &'a Answer) -> Result<Cell<'a>> {
        let json = answer.as_ref().map_err(|cause| QueryError::new(code::DATA, cause))?;
        read_cell(json, &self.result).ok_or_else(|| {
            QueryError::new(
                code::DATA,
                format!("the model's response {json:.60} does not fit the result type"),
            )
        })
    }

    fn values(&self, inputs: &StringArray) -> Result<ArrayRef> {
        let client = self
            .client
            .as_ref()
            .ok_or_else(|| QueryError::unsupported(format!("{} in this part of a query", self.name())))?;
        let function = &self.model.usage.function;
        let mut answers = client.answers.lock();
        if !function.is_expensive() {
            answers.clear();
        }

        let new: IndexSet<&str> =
            inputs.iter().flatten().filter(|input| !answers.contains_key(*input)).collect();
        if function.is_expensive() && answers.len() + new.len() > TEXTS_MAX {
            let remedy = "select fewer rows in a subquery with LIMIT, or create a materialized view";
            return Err(QueryError::new(
                code::LIMIT,
                format!(
                    "the query exceeds the maximum of {TEXTS_MAX} different texts sent to a model; {remedy}"
                ),
            ));
        }

        let mut batch = Vec::new();
        let mut bytes = 0;
        for (index, input) in new.iter().enumerate() {
            batch.push((*input).to_owned());
            bytes += input.len();
            if batch.len() == function.batch_size() || bytes > REQUEST_BYTES || index + 1 == new.len() {
                let results = client.request(Arc::clone(&self.model), batch.clone())?;
                answers.extend(std::mem::take(&mut batch).into_iter().zip(results));
                bytes = 0;
            }
        }

        let mut values = Builder::new(&self.result, new.len());
        for input in inputs {
            values.push(&input.map_or(Ok(Cell::Null), |input| self.value(&answers[input]))?)?;
        }
        values.finish()
    }
}

impl ModelClient {
    /// Blocks the thread.
    fn request(&self, model: Arc<ModelSignature>, inputs: Vec<String>) -> Result<Vec<Answer>> {
        self.cancellation.check()?;
        let cluster = Arc::clone(&self.cluster);
        let (sender, receiver) = channel();
        self.runtime
            .spawn(async move { sender.send(ViewClient(&cluster).call_model(&model.usage, &inputs).await) });

        loop {
            match receiver.recv_timeout(CANCELLATION_INTERVAL) {
                Err(RecvTimeoutError::Timeout) => self.cancellation.check()?,
                answers => {
                    return answers.map_err(|error| QueryError::new(code::INTERNAL, error.to_string()))?;
                }
            }
        }
    }
}

/// Lets another thread run the tasks of this one meanwhile.
pub(crate) fn blocking<T>(work: impl FnOnce() -> T) -> T {
    let is_worker =
        Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if is_worker { tokio::task::block_in_place(work) } else { work() }
}

impl ScalarUDFImpl for ModelCall {
    fn name(&self) -> &str {
        self.model.usage.function.name()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType, DataFusionError> {
        Ok(self.result.clone())
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue, DataFusionError> {
        let inputs = crate::cells::convert(&call.args[0].to_array(call.number_rows)?, &DataType::Utf8)?;
        Ok(ColumnarValue::Array(blocking(|| self.values(inputs.as_string()))?))
    }
}

impl fmt::Debug for ModelCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.model.usage.fmt(f)
    }
}

impl PartialEq for ModelCall {
    fn eq(&self, other: &Self) -> bool {
        self.model.usage == other.model.usage
    }
}

impl Eq for ModelCall {}

impl Hash for ModelCall {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.model.usage.hash(state);
    }
}
