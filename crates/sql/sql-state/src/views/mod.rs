//! What the runtime of streaming SQL needs of a materialized view. `ottla_sql_postgres` plans views, and has their operators.
//!
//! A view is a persistent query with one store and one repartition topic, which all its operators share. Its tasks run a [`Circuit`] in
//! place of the operators of a plan.

mod definition;
mod epoch;
mod event_time;
mod local;
mod model;
mod outbox;
mod person;
mod progress;
mod queue;
mod relation;
mod scan;
mod watermark;

use std::any::Any;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use ottla_client::consumer::ConsumerRecord;
use ottla_service::ServiceClient;
pub use ottla_view_formats::{Format, RowCodec, RowSchema};

pub use self::definition::{BuildRules, Definition, Emit, Shape, Truncation, ViewSource};
pub use self::epoch::{TaskOutput, ViewTask};
pub use self::event_time::{EventTime, TimedSource};
pub use self::local::{FoundRow, LocalViews, RowKey, RowSource};
pub use self::model::{Answer, ModelFunction, ModelRequest, ModelSignature, ModelUse};
pub use self::outbox::published_row;
pub use self::person::{Identifier, Person};
pub use self::progress::{EpochPhase, Progress, Staleness};
pub use self::relation::{Relation, RelationKind};
pub use self::scan::{Scan, VectorSearch};
pub use self::watermark::{Event, NO_TIME, WatermarkRule};
use crate::Failure;
use crate::state::{Committed, SortKeys, State, VectorMemory};

/// How the id of a view's query begins. The name of the view and a random part follow.
pub const QUERY_PREFIX: &str = "MV_";

/// The `client.id` with which queries read topics, and by which quotas find them.
pub const QUERY_CLIENT_ID: &str = "ottla-query";

/// Plans a view. The error says why it cannot be kept up to date.
pub type Compile = fn(&Definition) -> Result<Arc<dyn Circuit>, String>;

/// A clock that goes back further than this, in microseconds, was wrong. The clocks of two nodes may differ by less.
pub const CLOCK_TOLERANCE: i64 = 30_000_000;

/// How a problem begins that is about a row for which the query fails.
pub const LEFT_OUT: &str = "the view leaves out a row: ";

/// Splits the value of [`ORDER_HEADER`](crate::ORDER_HEADER) from the value of a [`ViewRecord`]. It follows a zero byte, which no JSON has.
pub fn split_order(value: &[u8]) -> (&[u8], Option<&[u8]>) {
    match value.split_last_chunk::<4>() {
        Some((row, [0, order @ ..])) => (row, Some(order)),
        _ => (value, None),
    }
}

/// The key and the value of a record in the view's topic.
pub type ViewRecord = (Vec<u8>, Option<Vec<u8>>);

/// The operators of a view.
pub trait Circuit: Any + Debug + Send + Sync {
    /// The definition with what follows from its query.
    fn definition(&self) -> &Definition;

    /// The task of a partition. The first `count` tasks have state; later ones only read partitions of sources.
    fn task(
        self: Arc<Self>,
        number: i32,
        count: i32,
        registry: Option<ServiceClient>,
    ) -> Box<dyn CircuitTask>;

    /// Whether a task still has its rows once they are in the view's topic.
    fn keeps_rows(&self) -> bool;

    /// Whether its rows change with the time alone.
    fn follows_clock(&self) -> bool;

    fn timed_sources(&self) -> Vec<TimedSource>;

    /// The messages that give the operators these watermarks, and fire their timers. All tasks must finish each before they get the next.
    fn announcements(&self, watermarks: &[(usize, i64)]) -> Vec<Vec<u8>>;

    /// Whether another query differs from its own only in white space, comments and the case of unquoted words.
    fn has_query(&self, query: &str) -> bool;

    /// For how many milliseconds a record of this topic counts, if conditions with `now()` limit that.
    fn period_of(&self, topic: &str, now: i64) -> Option<i64>;

    /// Checks that it can take over the state that a build of the same query has for these topics. Adds the topics that share that state.
    fn plan_inheritance(
        &self,
        old: &dyn Circuit,
        topics: &mut BTreeSet<String>,
        after_clock_step: bool,
    ) -> Result<(), Failure>;

    /// Converts the state of the task `number` of `count` in that build. Calls `each` with changes and their task, until it returns `false`.
    fn inherit(
        &self,
        old: &dyn Circuit,
        entries: &Committed,
        task: (i32, i32),
        without: Option<&dyn Person>,
        each: &mut dyn FnMut(i32, Vec<u8>) -> bool,
    ) -> Result<Inherited, Failure>;

    /// Whether the searched field tells all that it inherits of a person from the rest.
    fn traces(&self, person: &dyn Person) -> bool;

    /// Whether one of its columns is the searched field.
    fn shows(&self, person: &dyn Person) -> bool;

    /// A test whether a row in the view's topic is a person's.
    fn rows_of<'a>(&'a self, person: &'a dyn Person) -> Box<dyn Fn(&str) -> bool + Send + Sync + 'a>;

    /// Whether it inherits the source with this index in [`Progress::times`].
    fn inherits_source(&self, source: usize) -> bool;

    /// The key of the appended row with this number, and the reverse.
    fn numbered_key(&self, task: i32, number: i64) -> Vec<u8>;
    fn number_of(&self, key: &[u8]) -> Option<i64>;

    /// The row with this key of a record, among the entries of a task.
    fn row(&self, entries: &Committed, progress: &Progress, key: &[u8]) -> Result<StoredRow, Failure>;

    /// The result that a task has stored for this input of a model.
    fn stored_answer(&self, entries: &Committed, signature: &ModelSignature, input: &str) -> Option<String>;

    /// The definition of an index on these columns. The error says why there can be none.
    fn index(&self, columns: &[String]) -> Result<Arc<dyn SortKeys>, Failure>;

    /// Calls `each` with the position and the value of the rows that a task has for a scan, until it returns `false`. Returns `false` if the
    /// index is not built.
    fn scan(
        &self,
        entries: &Committed,
        scan: &Scan,
        memory: &Arc<VectorMemory>,
        each: &mut dyn FnMut(&[u8], Vec<u8>) -> bool,
    ) -> Result<bool, Failure>;

    /// Calls `each` with the rows among the entries of a task, until it returns `false`.
    fn each_row(
        &self,
        entries: &Committed,
        task: i32,
        each: &mut dyn FnMut(ViewRecord) -> bool,
    ) -> Result<(), Failure>;
}

/// What a conversion of state has left out.
#[derive(Debug, Clone, Copy)]
pub struct Inherited {
    /// The number of rows for which the query fails now.
    pub failed: i64,
    /// See [`Progress::lacks_displaced`].
    pub lacks_rows: bool,
}

/// What a task knows of a key in the view's topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoredRow {
    Value(Vec<u8>),
    /// The row exists, and the task does not keep it.
    Exists,
    Missing,
}

/// One partition of a view.
pub trait CircuitTask: Debug + Send + Sync {
    /// Decodes records of the topic with this number in [`Definition::topics`], and queues them as one input.
    fn read<'a>(
        &'a mut self,
        topic: usize,
        records: &'a [ConsumerRecord<'a>],
    ) -> BoxFuture<'a, Result<(), Failure>>;

    /// Drops the queued records if they need other columns than the view has. Returns whether it has.
    fn refuse_outgrown(&mut self) -> bool;

    /// The times of the queued rows of a [timed source](Circuit::timed_sources).
    fn take_events(&mut self, source: usize) -> Vec<Event>;

    /// Tells which of these rows are late.
    fn set_late(&mut self, source: usize, is_late: Vec<bool>);

    /// Queues the values of records in the repartition topic as one input.
    fn receive(&mut self, values: &mut dyn Iterator<Item = &[u8]>);

    /// What its backlog waits for. The steps continue when it has the [answers](Self::answer).
    fn take_request(&mut self) -> Option<ModelRequest>;

    fn answer(&mut self, request: ModelRequest, answers: Vec<Answer>);

    /// Does a limited amount of work.
    fn step(&mut self, step: &mut Step<'_>) -> Result<Stepped, Failure>;

    /// The view's topic has got [all rows](Circuit::each_row), and gets each change from now on.
    fn publish(&mut self, state: &mut dyn State, progress: &mut Progress) -> Result<(), Failure>;

    /// Frees what only makes the next steps faster. The task must have no work, and must not be stale.
    fn release_buffers(&mut self);

    /// The sources for the next build: with the types that their records need, and the truncations among them.
    fn next_sources(&self) -> Vec<ViewSource>;
}

/// What a step works on, and what it leaves.
pub struct Step<'a> {
    pub state: &'a mut dyn State,
    pub progress: &'a mut Progress,
    /// In microseconds since 1970.
    pub now: i64,
    /// Values for the repartition topic, each with its partition.
    pub exchanged: Vec<(i32, Vec<u8>)>,
    /// Records for the task's partition of the view's topic.
    pub records: Vec<ViewRecord>,
    pub problems: Vec<String>,
}

impl<'a> Step<'a> {
    pub fn new(state: &'a mut dyn State, progress: &'a mut Progress, now: i64) -> Self {
        Self { state, progress, now, exchanged: Vec::new(), records: Vec::new(), problems: Vec::new() }
    }
}

/// What a step has done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stepped {
    Nothing,
    /// It has taken the oldest queued input.
    Input,
    /// It has gone on with earlier input, or followed the clock.
    Work,
}
