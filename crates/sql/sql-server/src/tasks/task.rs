//! Processes one partition of a query.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use ottla_client::consumer::ConsumerRecord;
use ottla_sql::formats::{Format, FormatError, Layout, WriterSchema};
use ottla_sql::operators::{Context, Failure, FlatMap, Key, Operator, Problem, Progress, Row};
use ottla_sql::parser::ast::SourceKind;
use ottla_sql::plan::{Input, Plan, Port, Record, Source, Step, decode, encode_key};
use ottla_sql::size::{EXPLODED_BYTES_MAX, TOO_LARGE, bytes_of};
use ottla_sql::snapshots::{RepeatedRows, overlap_warning, unread_originals};
use ottla_sql::state::codec::{read_record, record};
use ottla_sql::state::{Committed, KeyValues, TaskState};
use ottla_sql::types::Value;
use serde_json::json;

use super::pace::grace_periods;
use super::time_limits::AcceptedTimes;
use super::watermarks::{Origin, Watermarks};

/// A record that has not been processed yet.
#[derive(Debug, Clone, Default)]
pub(crate) struct QueuedRecord {
    pub(crate) key: Option<Bytes>,
    pub(crate) value: Option<Bytes>,
    pub(crate) headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    /// The schemas that the key and the value were written with, if their formats have schemas.
    pub(crate) schemas: [Option<WriterSchema>; 2],
    pub(crate) time: i64,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
}

impl QueuedRecord {
    /// A record of a topic, without schemas. Repartition topics have no source.
    pub(super) fn new(record: &ConsumerRecord<'_>, source: Option<&Source>) -> Self {
        let has_key = source.is_none_or(|source| !source.key.columns.is_empty());
        let headers = record.headers().map(|(key, value)| (key.to_vec(), value.map(<[u8]>::to_vec)));
        Self {
            key: has_key.then(|| record.key_bytes()).flatten(),
            // Even without columns, a value tells a row from a tombstone.
            value: record.value_bytes(),
            headers: headers.collect(),
            schemas: [None, None],
            time: record.timestamp().0,
            partition: record.partition(),
            offset: record.offset().0,
        }
    }

    /// Decodes it as a record of this source.
    pub(super) fn decode(&self, source: &Source) -> Result<Row, FormatError> {
        let record = Record {
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            headers: &self.headers,
            schemas: [self.schemas[0].as_ref(), self.schemas[1].as_ref()],
            time: self.time,
            partition: self.partition,
            offset: self.offset,
        };
        decode(source, &record)
    }

    fn bytes(&self) -> usize {
        size_of::<Self>()
            + self.key.as_ref().map_or(0, Bytes::len)
            + self.value.as_ref().map_or(0, Bytes::len)
    }
}

/// The records of one topic that have not been processed yet.
#[derive(Debug, Default)]
struct Queue {
    records: VecDeque<QueuedRecord>,
    bytes: usize,
    /// The inputs that read each record. Inputs with the same topic share the queue of the first one.
    readers: Vec<usize>,
    /// The next repartition of each reader. Topics with the same one are processed in the order of time.
    stages: Vec<Option<usize>>,
    /// Whether the topic may have more records that are not in the queue yet.
    has_more: bool,
    /// Whether a window follows after a repartition, so that the rows must not be late there.
    is_paced: bool,
    /// The time of the last record that was processed.
    last_time: i64,
}

/// The topic that a record is written to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Destination {
    Sink,
    /// The topic for rows without an answer of a model.
    DeadLetters,
    /// The repartition topic with this number.
    Repartition(usize),
}

/// A record to write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OutputRecord {
    pub(crate) to: Destination,
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) time: i64,
    /// The partition is the hash of this many bytes of the key.
    pub(crate) partition_by: Option<usize>,
    /// The headers of the input record.
    pub(crate) headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

/// What a task does with the rows at the end of a plan.
#[derive(Debug, Clone)]
pub(crate) enum PlanOutput {
    /// Writes records to the topic of this source.
    Records(Arc<Source>),
    /// Returns rows.
    Rows,
    /// Drops them: the query only fills its store.
    Nothing,
}

/// The partition of a task.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Partition {
    pub(crate) number: i32,
    /// The number of partitions of the query's first source.
    pub(crate) count: usize,
}

#[cfg(any(test, feature = "testing"))]
impl Partition {
    /// The only partition of a query.
    pub(crate) const ONLY: Self = Self { number: 0, count: 1 };
}

/// What a task has done in a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stepped {
    /// It has processed a record of this input, whose next offset this is.
    Record { input: usize, next_offset: i64 },
    /// It has sent a row that it has held back, or found that none is left.
    Closing,
}

/// How far a stage had come at some moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Mark {
    /// The highest time of its rows.
    time: i64,
    /// The number of rows that its join as of a time has got, if some of them wait.
    rows: Option<i64>,
}

/// While records are queued, a task looks for closed windows only after this many, since it must scan a store for that.
const RECORDS_PER_CLOSING: usize = 256;

/// One partition of a query.
#[derive(Debug)]
pub(crate) struct Task {
    plan: Arc<Plan>,
    plan_output: PlanOutput,
    repeated_rows: RepeatedRows,
    /// Whether this run has processed a record, or continues one that has.
    has_begun: bool,
    /// Whether this run has warned of an overlapping snapshot.
    has_overlap: bool,
    partition: i32,
    pub(crate) state: TaskState,
    /// The stream time of each node.
    times: Vec<i64>,
    watermarks: Watermarks,
    /// The node of each stage whose rows wait for a table, by the number of the stage.
    waiting_nodes: Vec<(usize, usize)>,
    /// The progress for the rows of the current step.
    progress: Progress,
    /// The number of records since all closed windows were sent.
    records_since_closing: usize,
    /// For each node, whether a later one uses the old values of rows.
    keeps_old: Vec<bool>,
    /// The queues of the plan's inputs, then those of its repartition topics.
    queues: Vec<Queue>,
    pub(crate) outputs: Vec<OutputRecord>,
    /// About the size of the rows that have left the plan since the caller has set this to 0.
    pub(crate) output_bytes: usize,
    /// Rows at the end of the plan, for [`PlanOutput::Rows`] or if a model must still answer.
    pub(crate) rows: Vec<Row>,
    pub(crate) problems: Vec<Problem>,
    /// The timestamps that the result's topic accepts now.
    pub(super) accepted_times: AcceptedTimes,
    /// Whether the time of a row was outside them since the caller has reset this.
    pub(super) has_refused_time: bool,
    /// A buffer for keys of stores.
    key: Vec<u8>,
    /// Empty vectors for the rows of operators, which are used again.
    spare_rows: Vec<Vec<Row>>,
}

/// How many rows the join as of a time of a stage has sent and got, by the [metadata](Task::times_text) of an offset.
pub(super) fn sent_and_arrived(metadata: &str, stage: usize) -> Option<(i64, i64)> {
    let prefix = format!("j{stage}=");
    let (sent, arrived) = metadata.split(',').find_map(|part| part.strip_prefix(&prefix))?.split_once('/')?;
    sent.parse().ok().zip(arrived.parse().ok())
}

/// The join as of a time of a stage. Each such join comes after a repartition, so a stage has at most one.
fn waiting_join<'a>(
    plan: &'a Plan,
    waiting_nodes: &[(usize, usize)],
    stage: usize,
) -> Option<&'a dyn Operator> {
    let (_, node) = waiting_nodes.iter().find(|(other, _)| *other == stage)?;
    if let Step::Run(join) = &plan.nodes[*node].step { Some(&**join) } else { None }
}

impl Task {
    /// `entries` has the committed state, which may be from an earlier run.
    pub(crate) fn new(
        plan: Arc<Plan>,
        plan_output: PlanOutput,
        partition: Partition,
        entries: Arc<dyn KeyValues>,
    ) -> Self {
        let of_topic = |(input, source): (usize, &Input)| {
            let readers = plan.readers(&source.source.topic);
            if readers[0] == input { readers } else { Vec::new() }
        };
        let repartitions = plan.inputs.len()..plan.inputs.len() + plan.repartitions.len();
        let readers =
            plan.inputs.iter().enumerate().map(of_topic).chain(repartitions.map(|input| vec![input]));
        let grace_periods = grace_periods(&plan);
        let queue = |readers: Vec<usize>| {
            let stages: Vec<_> = readers.iter().map(|input| plan.stage_of(plan.port(*input))).collect();
            let is_paced = stages.iter().flatten().any(|stage| grace_periods[*stage].is_some());
            Queue { readers, stages, is_paced, last_time: i64::MIN, ..Queue::default() }
        };
        Self {
            queues: readers.map(queue).collect(),
            repeated_rows: RepeatedRows::of_plan(&plan, matches!(plan_output, PlanOutput::Records(_))),
            has_begun: false,
            has_overlap: false,
            plan_output,
            partition: partition.number,
            state: TaskState::new(plan.stores.clone(), entries),
            times: vec![i64::MIN; plan.nodes.len()],
            watermarks: Watermarks::new(&plan, partition.count),
            waiting_nodes: plan.waiting_nodes().map(|(node, _)| (plan.stage_number(node), node)).collect(),
            progress: Progress::IN_ORDER,
            records_since_closing: 0,
            keeps_old: (0..plan.nodes.len()).map(|node| plan.uses_old_after(node)).collect(),
            outputs: Vec::new(),
            output_bytes: 0,
            rows: Vec::new(),
            problems: Vec::new(),
            accepted_times: AcceptedTimes::ALL,
            has_refused_time: false,
            key: Vec::new(),
            spare_rows: Vec::new(),
            plan,
        }
    }

    pub(crate) fn committed(&self) -> Committed {
        self.state.committed()
    }

    /// The stream times and watermarks as text, which is the metadata of committed offsets.
    pub(crate) fn times_text(&self) -> String {
        let time = |time: &i64| if *time == i64::MIN { String::new() } else { time.to_string() };
        let mut text = format!("1:{}", self.times.iter().map(time).collect::<Vec<_>>().join(","));
        self.watermarks.write(&mut text);
        for (node, join) in self.plan.waiting_nodes() {
            let (stage, rows) = (self.plan.stage_number(node), join.row_counts(&self.state));
            text.push_str(&format!(",j{stage}={}/{}", rows.sent, rows.arrived));
        }
        text
    }

    /// Reads stream times from [`times_text`](Self::times_text). Times never decrease.
    pub(crate) fn load_times(&mut self, text: &str) {
        let Some(times) = text.strip_prefix("1:") else { return };
        self.has_begun = true;
        for (time, text) in self.times.iter_mut().zip(times.split(',')) {
            *time = text.parse().map_or(*time, |kept: i64| kept.max(*time));
        }
        let of_stage = |stage: usize| {
            let nodes =
                self.times.iter().enumerate().filter(|(node, _)| self.plan.stage_number(*node) == stage);
            nodes.map(|(_, time)| *time).max().unwrap_or(i64::MIN)
        };
        self.watermarks.load(text, of_stage);
    }

    /// The time by which windows expire: the latest stream time of all nodes, unless a channel is behind.
    pub(crate) fn stream_time(&self) -> i64 {
        self.times.iter().copied().max().unwrap_or(i64::MIN).min(self.watermarks.expiry_limit())
    }

    /// The stages that wait to learn that they have received all earlier rows, each with its mark.
    pub(super) fn waiting(&self) -> impl Iterator<Item = (usize, Mark)> {
        self.watermarks.latest().filter_map(|(stage, time, is_behind)| {
            let rows =
                waiting_join(&self.plan, &self.waiting_nodes, stage).map(|join| join.row_counts(&self.state));
            let rows = rows.filter(|rows| rows.released < rows.arrived).map(|rows| rows.arrived);
            (is_behind || rows.is_some()).then_some((stage, Mark { time, rows }))
        })
    }

    /// The stage has received all rows that were written to the sources before it reached the mark.
    pub(super) fn advance(&mut self, stage: usize, mark: Mark) {
        self.watermarks.advance(stage, mark.time);
        if let Some((join, rows)) = waiting_join(&self.plan, &self.waiting_nodes, stage).zip(mark.rows) {
            join.release(&mut self.state, rows);
        }
    }

    pub(crate) fn add(&mut self, input: usize, record: QueuedRecord) {
        self.queues[input].bytes += record.bytes();
        self.queues[input].records.push_back(record);
    }

    pub(crate) fn set_has_more(&mut self, input: usize, has_more: bool) {
        self.queues[input].has_more = has_more;
    }

    /// Whether any queue has records.
    pub(crate) fn has_records(&self) -> bool {
        self.queues.iter().any(|queue| !queue.records.is_empty())
    }

    /// Whether all records of an input have been fetched and processed.
    pub(crate) fn is_drained(&self, input: usize) -> bool {
        self.queues[input].records.is_empty() && !self.queues[input].has_more
    }

    /// Removes all records from the queues.
    pub(crate) fn clear_queues(&mut self) {
        for queue in &mut self.queues {
            queue.records.clear();
            queue.bytes = 0;
        }
    }

    /// About how much memory the queue of an input uses.
    pub(crate) fn queued_bytes(&self, input: usize) -> usize {
        self.queues[input].bytes
    }

    /// The current time of each topic whose rows must not be late after a repartition; none for topics at their end.
    pub(crate) fn times(&self) -> impl Iterator<Item = i64> {
        let time = |queue: &Queue| match queue.records.front() {
            Some(next) => Some(next.time),
            None => queue.has_more.then_some(queue.last_time),
        };
        self.queues.iter().filter(|queue| queue.is_paced).filter_map(time)
    }

    /// Processes the earliest record that does not have to wait, or sends a row of a closed window. Returns `None` if there
    /// is nothing to do. In topics with a [time](Self::times), records after `until` wait.
    pub(crate) fn step(&mut self, until: i64) -> Result<Option<Stepped>, Failure> {
        let input = self.next_input(until);
        if input.is_none() || self.records_since_closing >= RECORDS_PER_CLOSING {
            if self.send_released()? || self.close_window()? {
                return Ok(Some(Stepped::Closing));
            }
            self.records_since_closing = 0;
        }
        let Some(input) = input else { return Ok(None) };
        self.records_since_closing += 1;
        let Some(mut queued) = self.queues[input].records.pop_front() else { return Ok(None) };
        self.queues[input].bytes -= queued.bytes();
        self.queues[input].last_time = queued.time;
        let next_offset = queued.offset + 1;
        let first = self.outputs.len();
        for reader in 0..self.queues[input].readers.len() {
            self.process(self.queues[input].readers[reader], &queued)?;
        }
        queued.headers.retain(|(name, _)| self.repeated_rows.keeps_header(name));
        if !queued.headers.is_empty() {
            for output in &mut self.outputs[first..] {
                output.headers.clone_from(&queued.headers);
            }
        }
        Ok(Some(Stepped::Record { input, next_offset }))
    }

    /// Joins one row whose table has caught up. Returns `false` if there is none.
    fn send_released(&mut self) -> Result<bool, Failure> {
        for index in 0..self.waiting_nodes.len() {
            let (plan, (stage, node)) = (Arc::clone(&self.plan), self.waiting_nodes[index]);
            let Step::Run(join) = &plan.nodes[node].step else { continue };
            self.progress = self.watermarks.progress_of_held_rows(stage);
            let has_sent = self.run_node(&plan, node, |context| Ok(join.send_released(context)))?;
            self.check_state()?;
            if has_sent {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Sends one row whose window a watermark has closed. A watermark may close more rows than a transaction can hold.
    /// Returns `false` if no watermark has moved.
    fn close_window(&mut self) -> Result<bool, Failure> {
        let Some(closing) = self.watermarks.next_closing() else { return Ok(false) };
        let (plan, partition) = (Arc::clone(&self.plan), self.partition);
        self.progress = closing.progress;
        for node in closing.nodes.iter().copied() {
            let Step::Run(operator) = &plan.nodes[node].step else { continue };
            let until = closing.until.min(self.times[node]);
            let has_sent =
                self.run_node(&plan, node, |context| Ok(operator.send_closed(context, until, partition)))?;
            self.check_state()?;
            if has_sent {
                return Ok(true);
            }
        }
        self.watermarks.finish_closing(&closing);
        Ok(true)
    }

    /// Fails if a store could not be read.
    fn check_state(&mut self) -> Result<(), Failure> {
        self.state.take_failure().map_or(Ok(()), |error| Err(Failure(error.to_string())))
    }

    /// Runs the plan on a record of one input. A record that cannot be decoded, or whose time the result cannot have, is skipped.
    fn process(&mut self, input: usize, queued: &QueuedRecord) -> Result<(), Failure> {
        let is_first = !std::mem::replace(&mut self.has_begun, true);
        if let Some(Input { source, .. }) = self.plan.inputs.get(input) {
            if self.repeated_rows.skips(source, &queued.headers) {
                self.problems.extend(is_first.then(|| Problem::new(unread_originals(source))));
                return Ok(());
            }
            if !self.has_overlap && self.repeated_rows.may_count_twice(source, &queued.headers) {
                self.has_overlap = true;
                self.problems.push(Problem::new(overlap_warning(source)));
            }
        }

        match self.row(input, queued) {
            Ok((row, origin)) => {
                self.progress = match row.new {
                    Some(_) => self.watermarks.add_row(input, row.time, origin),
                    // A null record has no column with its time.
                    None => self.watermarks.progress(input),
                };
                let plan = Arc::clone(&self.plan);
                self.run_plan(&plan, plan.port(input), row)?;
                self.check_state()
            }
            Err(error) => {
                let message =
                    format!("{} at offset {} is skipped: {error}", self.input_name(input), queued.offset);
                self.problems.push(Problem::new(message));
                Ok(())
            }
        }
    }

    fn input_name(&self, input: usize) -> String {
        match self.plan.inputs.get(input) {
            Some(source) => format!("the record of topic {}", source.source.topic),
            None => format!("the record of {}", self.plan.repartitions[input - self.plan.inputs.len()].name),
        }
    }

    /// The input with the earliest record that does not have to wait. A record also waits if another topic with the
    /// same next repartition has an empty queue but more records to fetch.
    fn next_input(&self, until: i64) -> Option<usize> {
        let is_awaited = |queue: &Queue| queue.records.is_empty() && queue.has_more;
        let is_blocked = |queue: &Queue| {
            let meets = |other: &Queue| other.stages.iter().any(|stage| queue.stages.contains(stage));
            self.queues.iter().any(|other| is_awaited(other) && meets(other))
        };
        let ready = self.queues.iter().enumerate().filter_map(|(input, queue)| {
            let time = queue.records.front()?.time;
            let is_early = queue.is_paced && time > until;
            (!is_early && !is_blocked(queue)).then_some((time, input))
        });
        ready.min().map(|(_, input)| input)
    }

    /// Fails for an event that is dated later than the result's topic accepts. The row of a table closes no window, and later rows
    /// may need it.
    fn check_time(&mut self, source: SourceKind, time: i64) -> Result<(), FormatError> {
        let PlanOutput::Records(sink) = &self.plan_output else { return Ok(()) };
        if time <= *self.accepted_times.0.end() || source == SourceKind::Table || sink.row_time.is_some() {
            return Ok(());
        }

        self.has_refused_time = true;
        Err(FormatError(self.accepted_times.refusal(time, &sink.topic)))
    }

    fn row(&mut self, input: usize, queued: &QueuedRecord) -> Result<(Row, Option<Origin>), FormatError> {
        if let Some(source) = self.plan.inputs.get(input) {
            let row = queued.decode(&source.source)?;
            self.check_time(source.source.kind, row.time)?;
            let origin = Origin { partition: 0, time: row.time };
            return Ok((row, Some(origin)));
        }
        let repartition = &self.plan.repartitions[input - self.plan.inputs.len()];
        let stored = read_record(queued.value.as_deref().unwrap_or_default());
        let stored = stored.map_err(|error| FormatError(error.to_string()))?;
        let origin = match stored.values[..] {
            [_, _, Value::Integer(partition), Value::Bigint(time), ..] => Some(Origin { partition, time }),
            _ => None,
        };
        let window = match stored.values[..] {
            [_, _, _, _, Value::Bigint(start), Value::Bigint(end)] => Some((start, end)),
            _ => None,
        };
        let mut sides = stored
            .values
            .into_iter()
            .map(|side| if let Value::Struct(values) = side { Some(values) } else { None });
        let values = repartition.key.decode(queued.key.as_deref(), None)?.unwrap_or_default();
        let (old, new) = (sides.next().flatten(), sides.next().flatten());
        let key = Key { values, window };
        let row =
            Row { key, old, new, time: stored.time, partition: queued.partition, offset: queued.offset };
        Ok((row, origin))
    }

    /// Runs the plan on a row, up to the next repartition or the end.
    fn run_plan(&mut self, plan: &Plan, port: Port, row: Row) -> Result<(), Failure> {
        match &plan.nodes[port.node].step {
            Step::Run(operator) if let Some(functions) = operator.as_flat_map() => {
                self.run_flat_map(plan, port.node, functions, row)
            }
            Step::Run(operator) => {
                self.run_node(plan, port.node, |context| operator.on_row(context, port.input, row))
            }
            Step::Repartition(number) => self.write_repartition(*number, row),
        }
    }

    /// Runs the rest of the plan on a row that a node sends.
    fn run_after(&mut self, plan: &Plan, node: usize, row: Row) -> Result<(), Failure> {
        match plan.nodes[node].next {
            Some(next) => self.run_plan(plan, next, row)?,
            None => self.finish(row),
        }
        Ok(())
    }

    /// Runs the rest of the plan on each row of table functions. If the results are too large, none of them is written.
    fn run_flat_map(
        &mut self,
        plan: &Plan,
        node: usize,
        functions: &FlatMap,
        row: Row,
    ) -> Result<(), Failure> {
        let (outputs, results, bytes) = (self.outputs.len(), self.rows.len(), self.output_bytes);
        let rows = functions.rows(row).map_err(|message| self.problems.push(Problem::new(message)));
        for row in rows.into_iter().flatten() {
            self.run_after(plan, node, row)?;
            if self.output_bytes - bytes > EXPLODED_BYTES_MAX {
                self.outputs.truncate(outputs);
                self.rows.truncate(results);
                self.problems.push(Problem::new(format!("a row is skipped: {TOO_LARGE}")));
                break;
            }
        }
        Ok(())
    }

    fn count_output(&mut self, row: &Row) {
        self.output_bytes +=
            size_of::<Row>() + bytes_of(&row.key.values) + row.new.as_deref().map_or(0, bytes_of);
    }

    /// Calls the operator of a node, and runs the rest of the plan on the rows that it sends.
    fn run_node<T>(
        &mut self,
        plan: &Plan,
        node: usize,
        call: impl FnOnce(&mut Context<'_>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut out = self.spare_rows.pop().unwrap_or_default();
        let result = call(&mut Context {
            state: &mut self.state,
            keeps_old: self.keeps_old[node],
            stream_time: &mut self.times[node],
            progress: self.progress,
            out: &mut out,
            key: &mut self.key,
            problems: &mut self.problems,
        })?;
        for row in out.drain(..) {
            self.run_after(plan, node, row)?;
        }
        self.spare_rows.push(out);
        Ok(result)
    }

    /// Adds an output record for a repartition topic. Its values are the old and the new row, and before a window also the
    /// partition and time of its [`Origin`]. The start and end of a windowed key follow them. Earlier releases ignore all but the rows.
    fn write_repartition(&mut self, number: usize, row: Row) -> Result<(), Failure> {
        self.count_output(&row);
        let key = self.plan.repartitions[number].key.encode(&row.key.values);
        let key = key.map_err(|error| Failure(error.to_string()))?;
        let side = |values: Option<Vec<Value>>| values.map_or(Value::Null, Value::Struct);
        // Rows that have come through a repartition are out of order already: only the watermark is a promise.
        let reached = row.time.min(self.progress.closed);
        let (start, end) = row.key.window.unwrap_or_default();
        let values = [
            side(row.old),
            side(row.new),
            Value::Integer(self.partition),
            Value::Bigint(reached),
            Value::Bigint(start),
            Value::Bigint(end),
        ];
        let needs_origin = self.watermarks.needs_origin(self.plan.inputs.len() + number);
        let length = match row.key.window {
            Some(_) => values.len(),
            None if needs_origin => 4,
            None => 2,
        };
        let value = record(row.time, &values[..length]);
        let to = Destination::Repartition(number);
        let partition_by = key.as_ref().map(Vec::len);
        self.outputs.push(OutputRecord {
            to,
            partition_by,
            key,
            value: Some(value),
            time: row.time,
            headers: Vec::new(),
        });
        Ok(())
    }

    fn finish(&mut self, row: Row) {
        self.count_output(&row);
        match self.plan_output {
            PlanOutput::Nothing => {}
            PlanOutput::Records(_) if self.plan.models.is_empty() => self.write(row),
            PlanOutput::Records(_) | PlanOutput::Rows => self.rows.push(row),
        }
    }

    /// Adds the output record of a row at the end of the plan.
    pub(crate) fn write(&mut self, row: Row) {
        let PlanOutput::Records(sink) = &self.plan_output else { return };
        let encoded = encode_key(sink, &row.key).and_then(|(key, partition_by)| {
            let value = row.new.as_ref().map(|values| sink.value.encode(values)).transpose()?.flatten();
            let time = match (&sink.row_time, &row.new) {
                (Some(row_time), Some(values)) => row_time.of(&row.key.values, values)?,
                _ => row.time,
            };
            if !self.accepted_times.contains(time) {
                self.has_refused_time = true;
                // A table's topic must have each change of its state, so the runner writes that with the current time.
                if sink.kind == SourceKind::Stream {
                    return Err(FormatError(self.accepted_times.refusal(time, &sink.topic)));
                }
            }
            Ok(OutputRecord { to: Destination::Sink, key, value, time, partition_by, headers: Vec::new() })
        });
        match encoded {
            Ok(output) => self.outputs.push(output),
            Err(error) => {
                let message = format!("a row cannot be written to {}: {error}", sink.topic);
                self.problems.push(Problem::new(message));
            }
        }
    }

    /// Adds a dead letter for a row: the error, partition and offset of the input record, and the columns of the row.
    pub(crate) fn write_dead_letter(&mut self, row: Row, error: &str) {
        let PlanOutput::Records(sink) = &self.plan_output else { return };
        let columns = Layout { is_wrapped: true, ..Layout::key(Format::Json, sink.value.columns.clone()) };
        let columns =
            columns.encode(row.new.as_deref().unwrap_or_default()).ok().flatten().unwrap_or_default();
        let columns: serde_json::Value = serde_json::from_slice(&columns).unwrap_or_default();
        let letter =
            json!({ "error": error, "partition": row.partition, "offset": row.offset, "row": columns });
        let (key, partition_by) = encode_key(sink, &row.key).unwrap_or_default();
        let to = Destination::DeadLetters;
        let value = Some(letter.to_string().into_bytes());
        self.outputs.push(OutputRecord { to, key, value, time: row.time, partition_by, headers: Vec::new() });
    }
}
