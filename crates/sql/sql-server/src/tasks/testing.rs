//! Runs a query on records in memory, for benchmarks. The time of each part is measured.

use std::hint::black_box;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering as Atomic};
use std::time::{Duration, Instant};

use bytes::Bytes;
use ottla_sql::formats::{Format, FormatError, Layout, RecordSchema, WriterSchema};
use ottla_sql::parser::ast::Statement;
use ottla_sql::parser::parse;
use ottla_sql::plan::{Catalogue, Plan, Record, Settings, create_source, decode, plan_create_as};
use ottla_sql::state::{Batch, KeyValues, Order, StateDirectory, StoreError, Stored};

use super::task::{Destination, Partition, PlanOutput, QueuedRecord, Task};

/// A record of an input topic.
#[derive(Debug, Clone)]
pub struct InputRecord {
    /// The key, if it has one.
    pub key: Option<Bytes>,
    /// The value.
    pub value: Bytes,
    /// The timestamp in milliseconds.
    pub time: i64,
}

/// How long the parts of a query have taken.
#[derive(Debug, Clone, Copy, Default)]
pub struct Times {
    /// Decoding records to rows.
    pub decode: Duration,
    /// The operators, without their reads of the store.
    pub operators: Duration,
    /// Reads of the store.
    pub reads: Duration,
    /// Encoding the rows of the result.
    pub encode: Duration,
    /// Encoding the changes of the state, and writing them to the store.
    pub commit: Duration,
}

/// A query with one partition, with its state on disk.
#[derive(Debug)]
pub struct LocalQuery {
    plan: Arc<Plan>,
    /// Runs the plan, and returns the rows of the result.
    task: Task,
    /// Encodes these rows.
    writer: Task,
    /// The time that reads of the store have taken, in nanoseconds.
    reads: Arc<AtomicU64>,
    offset: i64,
    /// The schema of the values, if they have one.
    schema: Option<WriterSchema>,
    times: Times,
}

impl LocalQuery {
    /// Plans the last statement; those before it create its sources. The state uses about `memory` bytes besides the
    /// directory. An error has its position in the text.
    pub fn new(statements: &str, directory: &Path, memory: u64) -> Result<Self, String> {
        let mut catalogue = Catalogue::default();
        let mut planned = None;
        let failed = |error: ottla_sql::parser::StatementError| error.with_place(statements);
        for statement in parse(statements).map_err(failed)? {
            match statement {
                Statement::CreateSource(create) => {
                    let (source, _) = create_source(&catalogue, &create, "").map_err(failed)?;
                    catalogue.sources.insert(source.name.clone(), Arc::new(source));
                }
                Statement::CreateAs(create) => {
                    planned =
                        Some(plan_create_as(&catalogue, &create, "", Settings::DEFAULT).map_err(failed)?);
                }
                _ => return Err("only CREATE statements can be run".to_owned()),
            }
        }
        let (planned, sink) = planned.ok_or("there is no query")?;
        let plan = Arc::new(planned.plan);
        let entries =
            StateDirectory::new(directory, memory).task("bench/0").map_err(|error| error.to_string())?;
        let reads = Arc::new(AtomicU64::new(0));
        let timed = Arc::new(TimedEntries { entries: Arc::clone(&entries), reads: Arc::clone(&reads) });
        let output = PlanOutput::Records(Arc::new(sink.source));
        Ok(Self {
            task: Task::new(Arc::clone(&plan), PlanOutput::Rows, Partition::ONLY, timed),
            writer: Task::new(Arc::clone(&plan), output, Partition::ONLY, entries),
            plan,
            reads,
            offset: 0,
            schema: None,
            times: Times::default(),
        })
    }

    /// Encodes records in JSON in the format of their topic's values.
    pub fn convert(&mut self, topic: &str, records: &[InputRecord]) -> Result<Vec<InputRecord>, String> {
        let failed = |error: FormatError| error.to_string();
        let mut layout = self.plan.inputs[self.input(topic)?].source.value.clone();
        if !layout.format.is_registered() {
            return Ok(records.to_vec());
        }
        let writer =
            RecordSchema { id: Some(1), ..RecordSchema::of_columns(&layout, "Row").map_err(failed)? };
        self.schema = Some(Ok(Arc::clone(&writer.schema)));
        layout.writer = Some(Arc::new(writer));
        let json = Layout { is_wrapped: true, ..Layout::key(Format::Json, layout.columns.clone()) };
        let convert = |record: &InputRecord| {
            let values = json.decode(Some(&record.value), None)?.unwrap_or_default();
            let value = layout.encode(&values)?.unwrap_or_default().into();
            Ok(InputRecord { value, ..record.clone() })
        };
        records.iter().map(convert).collect::<Result<_, _>>().map_err(failed)
    }

    /// Only decodes records of a topic. [`process`](Self::process) decodes them again, and subtracts the time.
    pub fn decode(&mut self, topic: &str, records: &[InputRecord]) -> Result<(), String> {
        let input = self.input(topic)?;
        let start = Instant::now();
        for record in records {
            let record = Record {
                key: record.key.as_deref(),
                value: Some(&record.value),
                schemas: [None, self.schema.as_ref()],
                time: record.time,
                ..Record::default()
            };
            let row = decode(&self.plan.inputs[input].source, &record);
            black_box(row).map_err(|error| error.to_string())?;
        }
        self.times.decode = start.elapsed();
        Ok(())
    }

    fn input(&self, topic: &str) -> Result<usize, &'static str> {
        self.plan.readers(topic).first().copied().ok_or("the query does not read this topic")
    }

    /// Processes records of a topic. Returns the number of output records. Fails if a row has a problem.
    pub fn process(&mut self, topic: &str, records: &[InputRecord]) -> Result<usize, String> {
        let input = self.input(topic)?;
        let reads_before = self.reads.load(Atomic::Relaxed);
        let start = Instant::now();
        for record in records {
            let queued = QueuedRecord {
                key: record.key.clone(),
                value: Some(record.value.clone()),
                schemas: [None, self.schema.clone()],
                time: record.time,
                offset: self.offset,
                ..QueuedRecord::default()
            };
            self.offset += 1;
            self.task.add(input, queued);
        }
        while self.task.step(i64::MAX).map_err(|failure| failure.to_string())?.is_some() {
            self.requeue();
        }
        let processed = start.elapsed();
        if let Some(problem) = self.task.problems.first() {
            return Err(problem.message.clone());
        }
        let reads = Duration::from_nanos(self.reads.load(Atomic::Relaxed) - reads_before);
        let rows = std::mem::take(&mut self.task.rows);
        let start = Instant::now();
        rows.into_iter().for_each(|row| self.writer.write(row));
        self.times.encode = start.elapsed();
        self.times.reads = reads;
        self.times.operators = processed.saturating_sub(self.times.decode).saturating_sub(reads);
        Ok(self.writer.outputs.drain(..).count())
    }

    /// Adds the records of repartition topics to the queues again.
    fn requeue(&mut self) {
        for output in std::mem::take(&mut self.task.outputs) {
            let Destination::Repartition(number) = output.to else { continue };
            let (key, value) = (output.key.map(Into::into), output.value.map(Into::into));
            let queued = QueuedRecord { key, value, time: output.time, ..QueuedRecord::default() };
            self.task.add(self.plan.inputs.len() + number, queued);
        }
    }

    /// Commits the state as a runner does.
    pub fn commit(&mut self) -> Result<(), String> {
        let start = Instant::now();
        black_box(self.task.state.changes().count());
        let time = self.task.stream_time();
        self.task.state.commit(time).map_err(|error| error.to_string())?;
        self.times.commit = start.elapsed();
        Ok(())
    }

    /// The times of the last calls.
    pub const fn times(&self) -> Times {
        self.times
    }
}

/// A store that measures its reads.
#[derive(Debug)]
struct TimedEntries {
    entries: Arc<dyn KeyValues>,
    reads: Arc<AtomicU64>,
}

impl TimedEntries {
    fn timed<T>(&self, read: impl FnOnce() -> T) -> T {
        let start = Instant::now();
        let result = read();
        self.reads.fetch_add(start.elapsed().as_nanos() as u64, Atomic::Relaxed);
        result
    }
}

impl KeyValues for TimedEntries {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.timed(|| self.entries.get(key))
    }

    fn scan(
        &self,
        keys: Range<&[u8]>,
        order: Order,
        each: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        self.timed(|| self.entries.scan(keys, order, each))
    }

    fn get_stored(&self, key: &[u8]) -> Result<Option<Stored>, StoreError> {
        self.timed(|| self.entries.get_stored(key))
    }

    fn recent_time(&self, key: &[u8]) -> Option<i64> {
        self.entries.recent_time(key)
    }

    fn write(&self, batch: Batch) -> Result<(), StoreError> {
        self.entries.write(batch)
    }
}
