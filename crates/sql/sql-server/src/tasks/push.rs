//! Push queries. They end when the client disconnects. Their state is only in memory, and repartitioned rows go
//! directly to the next task instead of a topic.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_client::admin::OffsetSpec;
use ottla_client::consumer::{Consumer, ConsumerRecords, MemoryCharge, ReaderKind};
use ottla_client::partitioner::partition_of_key;
use ottla_client::{Admin, TopicPartition};
use ottla_service::KafkaLogin;
use ottla_sql::models::{Asker, Models, Recent, rows_at_once};
use ottla_sql::operators::Row;
use ottla_sql::parser::ast::SourceKind;
use ottla_sql::plan::{Plan, Planned};
use ottla_sql::predictions::load_all;
use ottla_sql::size::{RESULT_BYTES_MAX, TOO_LARGE};
use ottla_sql::state::Memory;
use ottla_sql::topics::{list_offsets, offsets_since, partitions_of};
use ottla_sql::types::Value;
use tokio::sync::mpsc;
use tokio::sync::oneshot;

use super::pace::{Pace, schedule};
use super::partitions::repartition_sizes;
use super::push_memory::PushPlace;
use super::push_problems::PushProblems;
use super::quiet::{QUIET_AFTER, Times, waiting_stages};
use super::runner::RunError;
use super::schemas::SchemaStore;
use super::source_watch::{self, SourceWatch};
use super::task::{Destination, OutputRecord, Partition, PlanOutput, QueuedRecord, Task};
use super::upstream::Upstream;
use crate::rights::{Needs, Rights};

const POLL: Duration = Duration::from_millis(50);

/// The wait of a query in which nothing depends on the time.
const IDLE_POLL: Duration = Duration::from_millis(500);

/// The most records of a poll.
const RECORDS_MAX: usize = 500;

/// The most bytes of records that wait for other partitions, before those with a backlog are paused.
const QUEUED_BYTES_MAX: usize = 4 << 20;

/// A row of the result.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct PushRow {
    pub(crate) values: Vec<Value>,
    /// The row was deleted from the table. Only its key columns have values.
    pub(crate) is_tombstone: bool,
}

/// What a push query sends to its client.
#[derive(Debug)]
pub(crate) enum PushItem {
    /// With the memory of its record, which counts until the row has left the node.
    Row(PushRow, Option<Arc<MemoryCharge>>),
    Warning(String),
    /// The query polls again once this is dropped, so a client that stalls holds the rows of one poll at most.
    Barrier(oneshot::Sender<()>),
    /// The query has ended with this error.
    Failure(String),
}

/// A push query.
#[derive(Debug)]
pub(crate) struct Push {
    pub(crate) id: String,
    /// `ksql.service.id`
    pub(crate) service: String,
    pub(crate) planned: Planned,
    /// The rights of its caller, for which `admin`, `login` and `schemas` act.
    pub(crate) rights: Rights,
    pub(crate) needs: Needs,
    pub(crate) admin: Admin,
    pub(crate) login: KafkaLogin,
    pub(crate) from_latest: bool,
    /// The maximum size of its state.
    pub(crate) bytes_max: u64,
    pub(crate) place: PushPlace,
    /// Whether the query ends at the end offsets that the topics have at its start.
    pub(crate) ends_at_latest: bool,
    /// If it ends, a timestamp before which it needs no records.
    pub(crate) seek_time: Option<i64>,
    pub(crate) schemas: SchemaStore,
    pub(crate) models: Arc<Models>,
    pub(crate) upstream: Arc<Upstream>,
}

impl Push {
    /// Sends rows until the receiver is closed. The last item may be an error.
    pub(crate) async fn run(self, rows: mpsc::Sender<PushItem>) {
        if let Err(error) = self.send_rows(&rows).await {
            let _ = rows.send(PushItem::Failure(error.to_string())).await;
        }
    }

    async fn send_rows(mut self, rows: &mpsc::Sender<PushItem>) -> Result<(), RunError> {
        let plan = Arc::new(self.planned.plan);
        let settings = [&source_watch::SETTINGS[..], &[("client.id", "ottla-sql-push")]].concat();
        let mut consumer = self.login.reader(ReaderKind::Client, &settings)?;
        let sizes = assign(&mut consumer, &self.admin, &plan, self.from_latest).await?;
        let mut sources = SourceWatch::default();
        for (number, input) in plan.inputs.iter().enumerate() {
            let is_fixed =
                plan.inputs.len() > 1 || !plan.repartitions.is_empty() || plan.follows_keys(number);
            sources.add(&mut consumer, &input.source.topic, is_fixed).await?;
        }

        // Queries that were just created have yet to compute the versions. Later on, they are less behind than rows wait.
        let (obstacles, mut obstacle) = mpsc::unbounded_channel();
        let report = |found: Option<String>| drop(found.map(|found| obstacles.send(found)));
        tokio::select! {
            caught_up = self.upstream.until_caught_up(&self.id, &plan, &report) => caught_up?,
            Some(obstacle) = obstacle.recv() => return Err(RunError::Query(obstacle)),
            () = rows.closed() => return Ok(()),
        }
        let repartitions =
            repartition_sizes(&plan, &sizes).map_err(|error| RunError::Query(error.to_string()))?;

        // After a join or a repartition, the offset of a row does not identify a record of the source.
        let has_source_offsets = plan.inputs.len() == 1 && plan.repartitions.is_empty();
        let mut ends = BTreeMap::new();
        if self.ends_at_latest {
            let assigned: Vec<TopicPartition> = consumer.assignment().into_iter().collect();
            ends = list_offsets(&self.admin, &assigned, OffsetSpec::Latest).await?;
        }
        if let Some(time) = self.seek_time {
            for (partition, offset) in offsets_since(&self.admin, &ends, time).await? {
                consumer.seek(&partition, offset)?;
            }
        }
        let mut tasks = Tasks {
            partitions: sizes.first().map_or(1, |count| *count as usize),
            quiet_check: None,
            next_offset: 0,
            tasks: BTreeMap::new(),
            pace: Pace::new(&plan),
            plan,
            repartitions,
            bytes_max: self.bytes_max as usize / sizes.into_iter().max().unwrap_or(1).max(1) as usize,
            results: VecDeque::new(),
            stores: Vec::new(),
            record_bytes: 1 << 10,
            problems: PushProblems::default(),
        };
        let topic = has_source_offsets.then(|| self.planned.from.topic.clone());
        let asker = Arc::new(Asker {
            service: self.service,
            query: self.id,
            topic_id: topic.as_deref().and_then(|topic| sources.id_of(topic)),
            topic,
            partition: 0,
            hides_texts: false,
        });
        while !rows.is_closed() {
            if self.ends_at_latest && ends.is_empty() {
                break;
            }
            tasks.limit_queues(&mut consumer, QUEUED_BYTES_MAX.min(self.place.fair_bytes() / 4))?;
            let wait = if self.ends_at_latest || tasks.is_waiting() { POLL } else { IDLE_POLL };
            let records = tokio::select! {
                records = consumer.poll(wait) => records,
                () = rows.closed() => break,
            };
            self.rights.require_needs(&self.needs)?;
            load_all(&tasks.plan.predictors).await.map_err(RunError::Query)?;
            let records = records?;
            let warnings =
                sources.check(&mut consumer).await.map_err(|error| RunError::Query(error.to_string()))?;
            warnings.into_iter().for_each(|warning| tasks.problems.add(warning));

            tasks.add(&records, &self.schemas).await?;
            // The rows count in place of their records.
            let charge = records.charge().cloned();
            drop(records);

            tasks.update_has_more(&consumer);
            if consumer.is_waiting_for_memory() {
                tasks.restart_pace();
            }
            tasks.run()?;
            tasks.check_quiet_partitions(Instant::now())?;
            self.place.resize(tasks.bytes()).map_err(|limit| RunError::Query(limit.to_string()))?;

            // This comes before the rows, since a LIMIT may end the query among them.
            if let Some(warning) = tasks.problems.poll_warning(Instant::now()) {
                let _ = rows.send(PushItem::Warning(warning)).await;
            }
            let has_rows = !tasks.results.is_empty();
            if has_rows {
                // The client may stall, and must not be granted memory for its next record meanwhile.
                consumer.stop_waiting();
            }
            while !tasks.results.is_empty() && !rows.is_closed() {
                for row in tasks.next_results(&self.models, &asker).await? {
                    let Some(row) = push_row(row, self.planned.kind, &self.planned.key_columns) else {
                        continue;
                    };
                    if rows.send(PushItem::Row(row, charge.clone())).await.is_err() {
                        break;
                    }
                }
            }
            drop(charge);
            if has_rows {
                let (barrier, passed) = oneshot::channel();
                drop(rows.send(PushItem::Barrier(barrier)).await);
                let _ = passed.await;
                tasks.restart_pace();
            }

            for partition in ends.keys().cloned().collect::<Vec<_>>() {
                if consumer.position(&partition).await? >= ends[&partition] {
                    ends.remove(&partition);
                }
            }
        }
        if let Some(warning) = tasks.problems.take_warning() {
            let _ = rows.send(PushItem::Warning(warning)).await;
        }
        consumer.close(POLL).await?;
        Ok(())
    }
}

/// A row for the client; `None` for a record of a stream with a null value.
fn push_row(row: Row, kind: SourceKind, key_columns: &[Option<usize>]) -> Option<PushRow> {
    match row.new {
        Some(values) => Some(PushRow { values, is_tombstone: false }),
        None if kind == SourceKind::Stream => None,
        None => {
            let column = |key: &Option<usize>| key.map_or(Value::Null, |key| row.key.values[key].clone());
            Some(PushRow { values: key_columns.iter().map(column).collect(), is_tombstone: true })
        }
    }
}

/// Assigns all partitions of the plan's topics to the consumer. Returns the number of partitions of each topic.
async fn assign(
    consumer: &mut Consumer,
    admin: &Admin,
    plan: &Plan,
    from_latest: bool,
) -> Result<Vec<i32>, RunError> {
    let (mut latest, mut earliest) = (Vec::new(), Vec::new());
    let mut counts = Vec::new();
    for input in &plan.inputs {
        let partitions = partitions_of(admin, &input.source.topic).await?;
        counts.push(partitions.len() as i32);
        match input.source.kind {
            SourceKind::Stream if from_latest => latest.extend(partitions),
            _ => earliest.extend(partitions),
        }
    }
    consumer.assign(latest.iter().chain(&earliest).cloned()).await?;
    for (partition, offset) in list_offsets(admin, &latest, OffsetSpec::Latest).await? {
        consumer.seek(&partition, offset)?;
    }
    if !earliest.is_empty() {
        consumer.seek_to_beginning(&earliest)?;
    }
    Ok(counts)
}

/// Finds out whether watermarks wait only for quiet partitions, as [`quiet`](super::quiet) does for persistent queries.
struct QuietCheck {
    stages: BTreeMap<usize, Times>,
    due: Instant,
    /// The inputs and tasks that have not been drained since then, in the order in which rows pass them.
    queues: VecDeque<(usize, i32)>,
}

/// The tasks of all partitions.
struct Tasks {
    tasks: BTreeMap<i32, Task>,
    plan: Arc<Plan>,
    /// The number of partitions of the first source.
    partitions: usize,
    quiet_check: Option<QuietCheck>,
    /// The offset of the next repartitioned record. A join keeps rows with the same key and time apart by it.
    next_offset: i64,
    /// The number of partitions that each repartition topic would have.
    repartitions: Vec<i32>,
    pace: Pace,
    /// The maximum size of the state of each task.
    bytes_max: usize,
    /// The rows of the result that have not been sent yet.
    results: VecDeque<Row>,
    problems: PushProblems,
    stores: Vec<Arc<Memory>>,
    /// The mean size of the last records.
    record_bytes: usize,
}

impl Tasks {
    fn task(&mut self, partition: i32) -> &mut Task {
        self.tasks.entry(partition).or_insert_with(|| {
            let partition = Partition { number: partition, count: self.partitions };
            let store = Arc::new(Memory::new(self.bytes_max));
            self.stores.push(Arc::clone(&store));
            Task::new(Arc::clone(&self.plan), PlanOutput::Rows, partition, store)
        })
    }

    /// Adds records to the queues of their tasks.
    async fn add(&mut self, records: &ConsumerRecords, schemas: &SchemaStore) -> Result<(), RunError> {
        let bytes: usize = records
            .iter()
            .map(|record| size_of::<QueuedRecord>() + record.value().map_or(0, <[u8]>::len))
            .sum();
        self.record_bytes = bytes.checked_div(records.count()).unwrap_or(self.record_bytes);

        for part in records.partitions() {
            let topic = &*part.partition().topic;
            let Some(input) = self.plan.readers(topic).first().copied() else { continue };
            let source = Arc::clone(&self.plan.inputs[input].source);
            for record in part.iter() {
                let queued = schemas.read(&source, &record).await?;
                self.task(record.partition()).add(input, queued);
            }
        }
        Ok(())
    }

    /// The size of the state and of the queued records.
    fn bytes(&self) -> usize {
        let inputs = self.plan.inputs.len() + self.plan.repartitions.len();
        let queued = self.tasks.values().flat_map(|task| (0..inputs).map(|input| task.queued_bytes(input)));
        queued.chain(self.stores.iter().map(|store| store.bytes())).sum()
    }

    /// A wait for the client or for memory must not make a partition count as stuck, whose rows would then be late.
    fn restart_pace(&self) {
        self.pace.remove(0);
    }

    /// Whether rows may follow without a new record.
    fn is_waiting(&self) -> bool {
        self.quiet_check.is_some() || self.tasks.values().any(Task::has_records)
    }

    /// Keeps the queues near `bytes_max` if the plan merges partitions by time. One that is ahead would otherwise queue its backlog.
    fn limit_queues(&self, consumer: &mut Consumer, bytes_max: usize) -> Result<(), RunError> {
        if self.plan.inputs.len() == 1 && self.pace.lead.is_none() {
            return Ok(());
        }
        let partitions = consumer.assignment();
        let share = bytes_max / partitions.len().max(1);
        consumer.set_max_poll_records((share / self.record_bytes).min(RECORDS_MAX));

        let (ahead, others): (Vec<_>, Vec<_>) = partitions.into_iter().partition(|partition| {
            let input = self.plan.readers(&partition.topic).first().copied();
            let queue = self.tasks.get(&partition.partition).zip(input);
            // The lag of a paused partition is not updated, so one without a lag would seem to have no more records.
            queue.is_some_and(|(task, input)| task.queued_bytes(input) > share)
                && consumer.current_lag(partition).is_some_and(|lag| lag > 0)
        });
        consumer.pause(&ahead)?;
        Ok(consumer.resume(&others)?)
    }

    /// Tells each task which of its topics have more records to fetch.
    fn update_has_more(&mut self, consumer: &Consumer) {
        for partition in consumer.assignment() {
            let has_more = consumer.current_lag(&partition).is_none_or(|lag| lag > 0);
            if let Some(input) = self.plan.readers(&partition.topic).first().copied() {
                self.task(partition.partition).set_has_more(input, has_more);
            }
        }
    }

    /// Takes all rows of the result, or one batch with the answers of models.
    async fn next_results(&mut self, models: &Arc<Models>, asker: &Arc<Asker>) -> Result<Vec<Row>, RunError> {
        let calls = &self.plan.models;
        if calls.is_empty() {
            return Ok(std::mem::take(&mut self.results).into());
        }
        let partition = self.results.front().map_or(0, |row| row.partition);
        let of_partition = self.results.iter().take_while(|row| row.partition == partition);
        let count = of_partition.take(rows_at_once(calls)).count();
        let rows: Vec<Row> = self.results.drain(..count).collect();
        let asker = Arc::new(Asker { partition, ..Asker::clone(asker) });
        let answered = models.answer(&asker, &Arc::new(Recent::default()), calls, rows).await?;
        // Texts that cannot be answered leave a null.
        Ok(answered.into_iter().map(|(row, _)| row).collect())
    }

    /// Processes all records that do not have to wait.
    fn run(&mut self) -> Result<(), RunError> {
        let (pace, now) = (&self.pace, Instant::now());
        let time = self.tasks.values().flat_map(Task::times).min().unwrap_or(i64::MAX);
        if pace.must_publish(0, time, false, now) {
            pace.publish(0, time, false, now);
        }
        let lead = pace.lead.filter(|_| !pace.is_stuck(0, now)).unwrap_or(i64::MAX);
        let mut bytes = 0;
        loop {
            let times = self.tasks.iter().flat_map(|(number, task)| {
                // `i64::MAX` adds tasks without a time.
                task.times().chain([i64::MAX]).map(|time| (time, *number))
            });
            let mut moved = Vec::new();
            let mut has_run = false;
            for (number, until) in schedule(times.collect(), lead, i64::MAX) {
                let Some(task) = self.tasks.get_mut(&number) else { continue };
                let (mut rows, mut has_stepped) = (Vec::new(), false);
                while task.step(until).map_err(|failure| RunError::Query(failure.to_string()))?.is_some() {
                    bytes += std::mem::take(&mut task.output_bytes);
                    if bytes > RESULT_BYTES_MAX {
                        return Err(RunError::Query(format!(
                            "the push query produces more than {} MiB of rows from a single fetch of its \
                             source; select less data, or use CREATE … AS SELECT",
                            RESULT_BYTES_MAX >> 20
                        )));
                    }
                    for problem in task.problems.drain(..) {
                        // Not all clients get warnings.
                        if problem.message.ends_with(TOO_LARGE) {
                            return Err(RunError::Query(problem.message));
                        }
                        self.problems.add(problem.message);
                    }
                    rows.append(&mut task.rows);
                    moved.append(&mut task.outputs);
                    has_stepped = true;
                }
                if has_stepped {
                    let time = task.stream_time();
                    task.state.commit(time)?;
                    self.results.extend(rows);
                    has_run = true;
                    if self.pace.lead.is_some() {
                        break;
                    }
                }
            }
            if !has_run {
                return Ok(());
            }
            for output in moved {
                self.add_repartitioned(output);
            }
        }
    }

    /// Closes the windows that wait only for quiet partitions.
    fn check_quiet_partitions(&mut self, now: Instant) -> Result<(), RunError> {
        let Some(check) = &mut self.quiet_check else {
            let stages = waiting_stages(&self.tasks);
            let inputs = 0..self.plan.inputs.len() + self.plan.repartitions.len();
            let queues = inputs.flat_map(|input| self.tasks.keys().map(move |number| (input, *number)));
            if !stages.is_empty() {
                self.quiet_check =
                    Some(QuietCheck { stages, due: now + QUIET_AFTER, queues: queues.collect() });
            }
            return Ok(());
        };
        while let Some((input, number)) = check.queues.front() {
            if now < check.due || !self.tasks[number].is_drained(*input) {
                return Ok(());
            }
            check.queues.pop_front();
        }
        for (stage, times) in self.quiet_check.take().into_iter().flat_map(|check| check.stages) {
            for (number, time) in times {
                self.task(number).advance(stage, time);
            }
            // The rows that this stage has held back must reach the next one before its windows close.
            self.run()?;
        }
        Ok(())
    }

    /// Adds a repartitioned record to the queue of the next task.
    fn add_repartitioned(&mut self, output: OutputRecord) {
        let Destination::Repartition(number) = output.to else { return };
        let input = self.plan.inputs.len() + number;
        let partition =
            partition_of_key(output.key.as_deref().unwrap_or_default(), self.repartitions[number] as usize);
        let (key, value) = (output.key.map(Into::into), output.value.map(Into::into));
        let offset = self.next_offset;
        self.next_offset += 1;
        self.task(partition).add(
            input,
            QueuedRecord {
                key,
                value,
                time: output.time,
                partition,
                offset,
                headers: output.headers,
                ..QueuedRecord::default()
            },
        );
    }
}
