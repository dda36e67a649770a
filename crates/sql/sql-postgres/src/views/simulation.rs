//! Runs the tasks of a view in one thread, without transactions. A seed decides the order of their steps, and when they commit within an
//! epoch and restart. Each request for the rows ends an epoch, whose records must be its net change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client::consumer::ConsumerRecord;
use ottla_sql_state::state::{KeyValues, Memory, StoreSpec, TaskState};
use ottla_sql_state::views::{Circuit, Definition, EventTime, Progress, ViewRecord, ViewTask, split_order};
use xxhash_rust::xxh3::xxh3_64;

use super::compile::context_of;
use super::delta::{batch, schema_of};
use super::json::{fields_of, read_objects};
use super::statement::ViewStatement;
use crate::cells::postgres_type;
use crate::error::code;
use crate::notices::Notices;
use crate::planning::Planner;
use crate::session::Place;
use crate::{QueryError, Question, Rows, Session};

/// A view in memory.
#[derive(Debug)]
pub struct SimulatedView {
    circuit: Arc<dyn Circuit>,
    /// The number of tasks with state.
    count: i32,
    tasks: Vec<Task>,
    /// Each with the task that gets it.
    in_flight: Vec<(i32, Vec<u8>)>,
    /// The view's topic after a compaction.
    rows: BTreeMap<Vec<u8>, String>,
    problems: Vec<String>,
    random: u64,
    #[cfg(test)]
    pub(super) model_inputs: Vec<String>,
    event_time: EventTime,
    /// The value of `now()`, in microseconds.
    pub now: i64,
}

#[derive(Debug)]
struct Task {
    view: ViewTask,
    state: TaskState,
}

/// What a session of an [`Engine`](crate::Engine) would send to the server for a `CREATE MATERIALIZED VIEW`.
///
/// # Errors
///
/// The statement is another one, or is refused.
pub async fn definition(session: &Session, statement: &str) -> Result<Definition, QueryError> {
    let question = Question::new(statement)?;
    let (Place::Here(engine, cluster), Some(ViewStatement::Create(view))) =
        (&session.place, question.view().cloned())
    else {
        return Err(QueryError::unsupported(statement));
    };
    let mut planner = Planner::new(
        Arc::clone(&engine.shared),
        Arc::clone(cluster),
        session.settings.clone(),
        Notices::default(),
    );
    let planned =
        engine.runtime().spawn(async move { Ok(Box::pin(planner.circuit(&view)).await?.definition) });
    planned.await.map_err(|error| QueryError::new(code::INTERNAL, error.to_string()))?
}

impl SimulatedView {
    /// The sources may have up to `partitions`, and the view has `count` of its own.
    ///
    /// # Errors
    ///
    /// The view cannot be planned.
    pub fn new(definition: &Definition, count: i32, partitions: i32, seed: u64) -> Result<Self, String> {
        let stored =
            Definition::from_json(&definition.to_json()).ok_or("the definition cannot be read back")?;
        let circuit = super::compile(&stored)?;
        let task = |number| {
            let entries: Arc<dyn KeyValues> = Arc::new(Memory::new(usize::MAX));
            let state = TaskState::new(vec![StoreSpec { name: String::new(), retention: None }], entries);
            let mut view =
                ViewTask::open(Arc::clone(&circuit), Arc::clone(&circuit).task(number, count, None), &state);
            view.progress.is_published = true;
            Task { view, state }
        };
        let tasks: Vec<_> = (0..count.max(partitions)).map(task).collect();
        let event_time = EventTime::open(&*circuit, &tasks[0].state).map_err(|failure| failure.0)?;
        Ok(Self {
            circuit,
            count,
            tasks,
            in_flight: Vec::new(),
            rows: BTreeMap::new(),
            problems: Vec::new(),
            random: seed,
            #[cfg(test)]
            model_inputs: Vec::new(),
            event_time,
            now: 0,
        })
    }

    /// Takes over the state of another view, whose changes must all have arrived.
    #[cfg(test)]
    pub(super) fn inherit(
        &mut self,
        old: &Self,
        without: Option<&dyn ottla_sql_state::views::Person>,
    ) -> Result<bool, String> {
        let mut lacks_rows = false;
        let mut topics = self.definition().topics().into_iter().map(str::to_owned).collect();
        self.circuit.plan_inheritance(&*old.circuit, &mut topics, false).map_err(|failure| failure.0)?;
        for (number, task) in (0..old.count).zip(&old.tasks) {
            let send = &mut |task, changes| {
                self.in_flight.push((task, changes));
                true
            };
            lacks_rows |= self
                .circuit
                .inherit(&*old.circuit, &task.state.committed(), (number, old.count), without, send)
                .map_err(|failure| failure.0)?
                .lacks_rows;
        }
        self.rows().map(|_| lacks_rows)
    }

    /// The definition with its columns.
    pub fn definition(&self) -> &Definition {
        self.circuit.definition()
    }

    fn below(&mut self, end: usize) -> usize {
        self.random = xxh3_64(&self.random.to_be_bytes());
        self.random as usize % end
    }

    /// Processes records of one partition, if the view reads its topic.
    ///
    /// # Errors
    ///
    /// A task has failed.
    pub async fn read(&mut self, mut records: &[ConsumerRecord<'_>]) -> Result<(), String> {
        let Some(first) = records.first() else { return Ok(()) };
        let Some(topic) = self.definition().topics().iter().position(|topic| *topic == first.topic()) else {
            return Ok(());
        };
        let number = first.partition();
        while !records.is_empty() {
            let (now, later) = records.split_at((1 + self.below(2 * records.len())).min(records.len()));
            self.tasks[number as usize].view.circuit.read(topic, now).await.map_err(|failure| failure.0)?;
            self.event_time.classify(&mut [(number, &mut self.tasks[number as usize].view)], self.now);
            self.run(number)?;
            records = later;
            if self.below(2) == 0 {
                self.deliver()?;
            }
        }
        Ok(())
    }

    /// Lets any one of the changes between tasks arrive. Returns whether there was one.
    fn deliver(&mut self) -> Result<bool, String> {
        if self.in_flight.is_empty() {
            return Ok(false);
        }
        let index = self.below(self.in_flight.len());
        // The records of a view that another one reads must keep their order.
        let is_in_order = self.definition().sources.iter().any(|source| source.view.is_some());
        let (number, value) = self.in_flight.remove(if is_in_order { 0 } else { index });
        self.tasks[number as usize].view.deliver(value);
        if self.below(8) == 0 {
            self.restart(number)?;
        }
        self.run(number).map(|()| true)
    }

    fn run(&mut self, number: i32) -> Result<(), String> {
        loop {
            let Task { view, state } = &mut self.tasks[number as usize];
            let mut output = view.step(state, self.now, usize::MAX).map_err(|failure| failure.0)?;
            self.in_flight.append(&mut output.exchanged);
            self.problems.append(&mut output.problems);
            #[cfg(test)]
            while let Some(request) = view.circuit.take_request() {
                let answers = super::model_tests::answers(&request.inputs, &mut self.model_inputs);
                view.circuit.answer(request, answers);
            }

            if self.below(8) == 0 {
                self.restart(number)?;
            }
            if !self.tasks[number as usize].view.has_work() {
                return Ok(());
            }
        }
    }

    /// Commits a task within its epoch, and opens it again.
    fn restart(&mut self, number: i32) -> Result<(), String> {
        let Task { view, state } = &mut self.tasks[number as usize];
        view.store(state).map_err(|failure| failure.0)?;
        state.commit(0).map_err(|error| error.to_string())?;

        let progress =
            Progress::read(&view.progress.to_string()).ok_or("the progress cannot be read back")?;
        *view = ViewTask::open(
            Arc::clone(&self.circuit),
            Arc::clone(&self.circuit).task(number, self.count, None),
            state,
        );
        view.progress = progress;
        Ok(())
    }

    fn advance_watermarks(&mut self) -> Result<(), String> {
        let watermarks =
            self.event_time.advance(|_| vec![None; self.tasks.len()], self.now).unwrap_or_default();
        for message in self.circuit.announcements(&watermarks) {
            self.in_flight.extend((0..self.count).map(|number| (number, message.clone())));
            while self.deliver()? {}
        }
        Ok(())
    }

    #[cfg(test)]
    pub(super) fn stores(&self) -> Vec<ottla_sql_state::state::Committed> {
        self.tasks.iter().map(|task| task.state.committed()).collect()
    }

    /// All keys and entries of the committed state.
    #[cfg(test)]
    pub(super) fn state(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for entries in self.stores() {
            let add = &mut |key: &[u8], stored| {
                bytes.extend([key, &super::tree::content(stored).unwrap_or_default()].concat());
                true
            };
            entries.with_prefix(0, &[], add).unwrap();
        }
        bytes
    }

    fn end_epoch(&mut self, number: i32) -> Result<(), String> {
        if self.tasks[number as usize].view.has_stored_records() {
            self.restart(number)?;
        }

        let Task { view, state } = &mut self.tasks[number as usize];
        let mut records = view.take_records(state).map_err(|failure| failure.0)?;
        while view.has_stored_records() {
            records.extend(view.take_records(state).map_err(|failure| failure.0)?);
        }
        state.commit(0).map_err(|error| error.to_string())?;
        view.release_buffers(state);
        self.publish(records)
    }

    fn publish(&mut self, records: Vec<ViewRecord>) -> Result<(), String> {
        let mut keys = BTreeSet::new();
        for (key, value) in records {
            let value = value
                .map(|value| String::from_utf8(split_order(&value).0.to_vec()))
                .transpose()
                .map_err(|error| error.to_string())?;
            if self.rows.remove(&key) == value || !keys.insert(key.clone()) {
                return Err(format!("{value:?} is not a net change of {}", String::from_utf8_lossy(&key)));
            }
            self.rows.extend(value.map(|value| (key, value)));
        }
        Ok(())
    }

    /// The same rows as a query reads them, with the oid of each column's type.
    ///
    /// # Errors
    ///
    /// As for [`rows`](Self::rows), or a value cannot be read back.
    pub fn table(&mut self) -> Result<(Vec<u32>, Rows), String> {
        let failed = |error: QueryError| error.message;
        let context = context_of(&self.definition().session).map_err(failed)?;
        let fields = fields_of(&self.definition().shape, &context).map_err(failed)?;
        let rows = self.rows()?;
        let (columns, 0) = read_objects(rows.iter().copied().map(Some), &fields).map_err(failed)? else {
            return Err(format!("values cannot be read back from {rows:?}"));
        };
        let rows = batch(&schema_of(fields.iter().map(|(_, data_type)| data_type)), columns, rows.len())
            .and_then(Rows::new);
        Ok((
            fields.iter().map(|(_, data_type)| postgres_type(data_type).oid()).collect(),
            rows.map_err(failed)?,
        ))
    }

    /// Lets all changes arrive, and returns the rows as JSON.
    ///
    /// # Errors
    ///
    /// A task has failed, or the view leaves out rows or values.
    pub fn rows(&mut self) -> Result<Vec<&str>, String> {
        (0..self.tasks.len() as i32).try_for_each(|number| self.run(number))?;
        while self.deliver()? {}
        self.advance_watermarks()?;
        (0..self.count).try_for_each(|number| self.end_epoch(number))?;

        let sum = |count: fn(&Progress) -> i64| {
            self.tasks.iter().map(|task| count(&task.view.progress)).sum::<i64>()
        };
        match (sum(|progress| progress.left_out), sum(|progress| progress.misfits + progress.latest_misfits))
        {
            (0, 0) => Ok(self.rows.values().map(String::as_str).collect()),
            (rows, values) => {
                Err(format!("{rows} rows are left out, and {values} values: {:?}", self.problems.last()))
            }
        }
    }
}
