//! The answer to a question, while its rows arrive.

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, Field};
use pgwire::api::Type;
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use crate::cancellation::Cancellation;
use crate::cells::{Cell, Cells, UNSCALED, plain_type, postgres_type};
use crate::error::{QueryError, Result, code};
use crate::functions::Mark;
use crate::notices::Notices;

const NUDGE_INTERVAL: std::time::Duration = std::time::Duration::from_millis(50);

/// A column of an answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnswerColumn {
    /// Its name, which other columns may have, too.
    pub name: String,
    pub(crate) postgres_type: Type,
    /// Precision and scale, if its values are decimals.
    pub digits: Option<(u8, u8)>,
}

/// Some rows of an answer.
#[derive(Debug)]
pub struct Rows {
    pub(crate) batch: RecordBatch,
    columns: Vec<Cells>,
    /// What a very long row takes of the node's room for such rows.
    _room: Option<OwnedSemaphorePermit>,
}

/// The answer to a question. Dropping it cancels the question.
#[derive(Debug)]
pub struct Answer {
    /// The types of the parameters, if the question is only described.
    pub(crate) parameters: Vec<Type>,
    pub(crate) columns: Vec<AnswerColumn>,
    pub(crate) fields: Vec<(String, String)>,
    pub(crate) lookup: Option<Value>,
    pub(crate) rows: mpsc::Receiver<Rows>,
    /// How often the client has asked for rows.
    pub(crate) asked: watch::Sender<usize>,
    /// `None` once its result is taken.
    pub(crate) work: Option<Work>,
    pub(crate) notices: Notices,
}

/// What a client learns of a question before its rows.
#[derive(Default)]
pub(crate) struct Description {
    pub(crate) parameters: Vec<Type>,
    pub(crate) columns: Vec<AnswerColumn>,
    /// The fields of its topics with their kinds. A field that has widened meanwhile is there with both.
    pub(crate) fields: Vec<(String, String)>,
    /// The plan to cache, if the query is a [key lookup](crate::views::lookup).
    pub(crate) lookup: Option<Value>,
}

/// Where the task of a question puts its [`Answer`].
pub(crate) struct Output {
    /// `None` once the client has learnt the columns, after which the question cannot begin again.
    pub(crate) described: Option<oneshot::Sender<Description>>,
    pub(crate) rows: mpsc::Sender<Rows>,
    pub(crate) asked: watch::Receiver<usize>,
    pub(crate) notices: Notices,
}

/// The task of a question. Dropping it ends the task.
#[derive(Debug)]
pub(crate) struct Work {
    task: JoinHandle<Result<()>>,
    deadline: Instant,
    cancellation: Cancellation,
    pub(crate) runtime: Handle,
}

impl AnswerColumn {
    pub(crate) fn new(name: &str, data_type: &DataType, mark: &Mark) -> Self {
        let digits = match plain_type(data_type) {
            DataType::Decimal128(precision, scale) => Some((precision, scale.unsigned_abs())),
            _ => None,
        };
        let postgres_type = match mark {
            Mark::Catalog(exact) if [Type::OID, Type::CHAR].contains(exact) => exact.clone(),
            _ => postgres_type(data_type),
        };
        Self { name: name.to_owned(), postgres_type, digits }
    }

    pub(crate) fn of_field(field: &Field) -> Self {
        Self::new(field.name(), field.data_type(), &Mark::None)
    }

    /// Precision and scale, as PostgreSQL packs them.
    pub(crate) fn type_modifier(&self) -> i32 {
        self.digits
            .filter(|(precision, _)| *precision != UNSCALED)
            .map_or(-1, |(precision, scale)| (i32::from(precision) << 16 | i32::from(scale)) + 4)
    }

    /// PostgreSQL's short name of its type, such as `int8`, `timestamptz`, or `_text` for an array.
    pub fn type_name(&self) -> &str {
        self.postgres_type.name()
    }
}

impl Rows {
    pub(crate) fn new(batch: RecordBatch) -> Result<Self> {
        let columns = batch.columns().iter().map(Cells::new).collect::<Result<_, _>>()?;
        Ok(Self { batch, columns, _room: None })
    }

    pub(crate) fn holding(self, room: Option<OwnedSemaphorePermit>) -> Self {
        Self { _room: room, ..self }
    }

    /// The number of rows.
    pub fn count(&self) -> usize {
        self.batch.num_rows()
    }

    /// The cells of one row.
    pub fn row(&self, index: usize) -> impl Iterator<Item = Cell<'_>> {
        self.columns.iter().map(move |column| column.get(index))
    }
}

impl Answer {
    /// An answer that is known already.
    pub(crate) fn of_batch(batch: &RecordBatch) -> Result<Self> {
        let (sender, rows) = mpsc::channel(1);
        let _ = sender.try_send(Rows::new(batch.clone())?);
        let columns = batch.schema().fields().iter().map(|field| AnswerColumn::of_field(field)).collect();
        Ok(Self {
            parameters: Vec::new(),
            columns,
            fields: Vec::new(),
            lookup: None,
            rows,
            asked: watch::Sender::default(),
            work: None,
            notices: Notices::default(),
        })
    }

    /// Its columns.
    pub fn columns(&self) -> &[AnswerColumn] {
        &self.columns
    }

    /// The next rows; `None` at the end.
    ///
    /// # Errors
    ///
    /// The question has failed, and the rows so far are not the whole answer.
    pub async fn next(&mut self) -> Result<Option<Rows>> {
        let Some(work) = &mut self.work else { return Ok(self.rows.recv().await) };
        self.asked.send_modify(|count| *count += 1);
        if let Some(rows) = wait(&work.runtime, work.deadline, self.rows.recv()).await? {
            return Ok(Some(rows));
        }
        let ended = work.finish().await;
        self.work = None;
        ended.map(|()| None)
    }

    /// What the user must know about the rows so far. Each notice is returned once.
    pub fn take_notices(&self) -> Vec<String> {
        self.notices.take()
    }
}

impl Output {
    pub(crate) fn describe(&mut self, description: Description) {
        if let Some(sender) = self.described.take() {
            let _ = sender.send(description);
        }
    }

    /// Waits until the client has taken this many parts of the answer, and asks for another.
    pub(crate) async fn until_asked_after(&mut self, sent: usize) {
        let _ = self.asked.wait_for(|asked| *asked > sent).await;
    }

    /// If the answer is dropped, so is its task.
    pub(crate) async fn send(&self, rows: Rows) {
        let _ = self.rows.send(rows).await;
    }
}

impl Work {
    pub(crate) fn spawn(
        runtime: Handle,
        deadline: Instant,
        cancellation: Cancellation,
        work: impl Future<Output = Result<()>> + Send + 'static,
    ) -> Self {
        let work = Box::pin(work);
        // This timer frees what the question of a client holds that has stopped to read.
        let task = runtime.spawn(async move { timeout_at(deadline, work).await.map_err(|_| timed_out())? });
        Self { task, deadline, cancellation, runtime }
    }

    /// Waits for the result.
    pub(crate) async fn finish(&mut self) -> Result<()> {
        let ended = wait(&self.runtime, self.deadline, &mut self.task).await?;
        ended.map_err(|error| match error.to_string() {
            // Arrow panics at some of the places where it finds this.
            panic if panic.contains("offset overflow") => QueryError::batch_too_large(),
            panic => QueryError::new(code::INTERNAL, format!("internal error in the query: {panic}")),
        })?
    }
}

impl Drop for Work {
    fn drop(&mut self) {
        self.cancellation.cancel();
        self.task.abort();
    }
}

/// Waits for something that a task of the engine does. The caller's own timer ends the wait, since the engine's threads may all be busy.
pub(crate) async fn wait<T>(engine: &Handle, deadline: Instant, event: impl Future<Output = T>) -> Result<T> {
    let mut event = std::pin::pin!(event);
    loop {
        match timeout_at(deadline.min(Instant::now() + NUDGE_INTERVAL), &mut event).await {
            Ok(done) => return Ok(done),
            Err(_) if Instant::now() >= deadline => return Err(timed_out()),
            // The thread that watched the sockets may be in a long join. A new task wakes another one, which takes them over.
            Err(_) => drop(engine.spawn(async {})),
        }
    }
}

pub(crate) fn timed_out() -> QueryError {
    QueryError::new(
        code::CANCELLED,
        "canceling statement due to statement timeout; add a condition on _time to read less data, or \
         raise statement_timeout and ottla.query.timeout.ms",
    )
}
