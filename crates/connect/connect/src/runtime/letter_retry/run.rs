//! One retry: partition by partition, and in the order of the records' offsets.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::slice::from_ref;
use std::time::Duration;

use ottla_client::consumer::{ConsumerRecord, PartitionRecords};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_connect_core::{Refused, Sink, Stage, TaskContext, TaskError};
use ottla_connect_data::Value;
use ottla_connect_data::topics::LetterState;
use ottla_wire::{ErrorCode, KafkaString};
use tokio::time::{Instant, sleep};

use super::mode::{Mode, columns_of, mode};
use super::reader::{Letters, Reader, content};
use super::{PAUSE, end_warnings, setting, state_of, store};
use crate::letters::TopicOffsets;
use crate::runtime::clients::Clients;
use crate::runtime::dead_letters::DeadLetters;
use crate::runtime::deliveries::name_of;
use crate::runtime::pipeline::{Failure, Pipeline, Refusal};
use crate::runtime::rights::group_of;
use crate::runtime::sink::{CONNECT_EXCEPTION, Start};
use crate::runtime::sink_topics::PartitionShifts;
use crate::runtime::task::{Order, Task};
use crate::runtime::worker::kafka_error;

/// After a crash, so many records may be written once more.
const STEP_RECORDS: usize = 500;

/// How long the other tasks may take to leave their group.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a target may take none of the records that are on their way.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);

const GONE: &str = "the original topic no longer has this record; unless a newer record has replaced it, copy the dead-letter record to \
    that topic, whose other consumers then receive it too";
const TRUNCATED: &str = "its table was emptied by TRUNCATE after this record";
const PARTLY_NEWER: &str = "the sink has written a newer record of this key with other columns, so this one would mix old and new values; \
     to make the sink rewrite all records, use stop, reset-offsets, dismiss and resume";
const UNREADABLE: &str =
    "the sink has written a newer record of this key, which it cannot read with its current settings";

struct Retry<'a> {
    task: &'a Task,
    mode: Mode,
    reader: Reader,
    pipeline: Pipeline,
    sink: Box<dyn Sink>,
    dead_letters: DeadLetters,
    state: LetterState,
}

/// What the sink has written of a partition since its first letter.
#[derive(Default)]
struct Written {
    /// The committed offset.
    end: i64,
    has_offset: bool,
    /// For each key of a letter, the last offset, and its record if that can still be read.
    keys: HashMap<Vec<u8>, Option<(i64, Option<NewerRecord>)>>,
    truncate: Option<i64>,
}

/// A record that the sink has written after a letter with the same bytes as its key.
struct NewerRecord {
    /// As the sink gets it.
    key: Value,
    /// The columns that it has set; `None` for the whole row.
    columns: Option<BTreeSet<String>>,
}

/// Runs the stored retry to its end.
pub(super) async fn run(task: &Task, mut context: TaskContext, start: Start) -> Result<(), TaskError> {
    let (name, settings) = (&task.id.connector, context.settings.clone());
    let mode = mode(name, task.built_in.class.class, &settings).map_err(TaskError::Stop)?;
    let clients = Clients::new(&task.worker, &task.owner.with_group(name), &settings);
    let admin = clients.admin()?;
    let committed = final_offsets(task, &admin).await?;
    let dead_letters = DeadLetters::open(task, &settings).await?;
    let dead_letters = dead_letters
        .ok_or_else(|| TaskError::Stop("the sink no longer has a dead-letter topic".to_owned()))?;
    let TopicOffsets { id, ranges } =
        TopicOffsets::read(&admin, dead_letters.topic()).await.map_err(failed)?;
    let mut state = state_of(&task.worker, name);
    if state.topic_id != id {
        state = LetterState { topic_id: id, is_running: true, ..LetterState::default() };
    }
    let ends: Vec<i64> = ranges.iter().map(|range| range.end).collect();
    if state.until.is_empty() {
        // Letters that fail again come behind these offsets, so the retry ends.
        state.until = ends;
    }
    let mut reader = Reader::new(&clients, name)?;
    let found = reader.letters(name, dead_letters.topic(), &ranges, &mut state).await?;
    context.leaves_out = true;
    let mut sink = start(context).await?;
    sink.begin_retry();
    let mut pipeline = task.pipeline(&settings)?;
    pipeline.shifts = PartitionShifts::stored(&task.worker, name, pipeline.offset_use(&mut *sink));
    let mut retry = Retry { task, mode, reader, pipeline, sink, dead_letters, state };
    let mut topics = BTreeMap::new();
    for (partition, letters) in &found {
        if !topics.contains_key(&partition.topic) {
            let ranges = TopicOffsets::read(&admin, partition.topic.as_str()).await.map_err(failed)?.ranges;
            retry.sink.partitioned(&name_of(partition).0, ranges.len());
            topics.insert(&partition.topic, ranges);
        }
        let end = topics[&partition.topic].get(partition.partition as usize).map_or(0, |range| range.end);
        let written = retry
            .written(partition, letters, committed.get(partition).map(|offset| end.min(*offset)))
            .await?;
        Box::pin(retry.partition(partition, letters, &written, end)).await?;
    }
    let Retry { state, dead_letters, .. } = retry;
    dead_letters.close().await;
    if state.counts.failed + state.counts.unknown == 0
        && found.values().flatten().all(|(_, letter)| letter.is_due)
    {
        end_warnings(&task.worker, name).await?;
    }
    let LetterState { topic_id, until, counts, .. } = state;
    store(&task.worker, name, LetterState { topic_id, handled: until, counts, ..LetterState::default() })
        .await
}

/// The committed offsets of the sink, once all its tasks have left their group.
async fn final_offsets(task: &Task, admin: &Admin) -> Result<BTreeMap<TopicPartition, i64>, TaskError> {
    let group: KafkaString = group_of(&task.id.connector).into();
    let deadline = Instant::now() + LEAVE_TIMEOUT;
    loop {
        match admin.describe_groups(from_ref(&group), false).await.remove(&group) {
            Some(Ok(found)) if found.members.is_empty() => break,
            Some(Err(error)) if error.code() == ErrorCode::GroupIdNotFound => return Ok(BTreeMap::new()),
            Some(Err(error)) => return Err(failed(error)),
            _ if Instant::now() > deadline => {
                return Err(TaskError::retriable(format!(
                    "dead-letter records cannot be retried yet: the sink's consumer group {group} still has members, which may write newer records"
                )));
            }
            _ => check_order(task)?,
        }
        sleep(PAUSE).await;
    }
    let mut offsets = BTreeMap::new();
    for (partition, found) in admin.list_group_offsets(&group, None, true).await.map_err(failed)? {
        offsets.extend(found.map_err(failed)?.map(|found| (partition, found.offset.0)));
    }
    Ok(offsets)
}

/// A pause breaks the retry off. After a stop, the task's successor goes on with it.
fn check_order(task: &Task) -> Result<(), TaskError> {
    match *task.orders.borrow() {
        Order::Run => Ok(()),
        Order::Pause | Order::Stop => Err(TaskError::Stop("the connector was paused".to_owned())),
    }
}

fn failed(error: ClientError) -> TaskError {
    kafka_error(error.code(), &error)
}

impl Retry<'_> {
    /// Looks for records before the committed offset that make letters obsolete.
    async fn written(
        &mut self,
        partition: &TopicPartition,
        letters: &Letters,
        committed: Option<i64>,
    ) -> Result<Written, TaskError> {
        let end = committed.unwrap_or(0);
        let mut written = Written { end, has_offset: committed.is_some(), ..Written::default() };
        let mut range = letters.keys().next().copied().unwrap_or(end)..end;
        // Of all records without a key, a table with keys takes only the event of a truncate.
        let truncates = setting(&self.task.settings, "truncate.enabled").eq_ignore_ascii_case("true");
        while matches!(self.mode, Mode::ByKey | Mode::ByColumns) && !range.is_empty() {
            check_order(self.task)?;
            let records = self.reader.next(partition, &mut range, |_| true).await?;
            let records: Vec<_> = records.iter().flat_map(PartitionRecords::iter).collect();
            for record in records {
                let offset = record.offset().0;
                if letters.contains_key(&offset) {
                    if let Some(key) = record.key() {
                        written.keys.entry(key.to_vec()).or_default();
                    }
                } else if record.key().map_or(truncates, |key| written.keys.contains_key(key)) {
                    match (self.pipeline.read(&record).await, record.key()) {
                        (Err(Refusal::Task(error)), _) => return Err(error),
                        (Ok(None), _) => {}
                        (_, None) => written.truncate = Some(offset),
                        (read, Some(key)) => {
                            let read = read.ok().flatten().map(|read| NewerRecord {
                                columns: self.columns(&read.record.value.value),
                                key: read.record.key.value,
                            });
                            written.keys.insert(key.to_vec(), Some((offset, read)));
                        }
                    }
                }
            }
        }
        Ok(written)
    }

    /// Retries the letters of a partition that ends at `end`.
    async fn partition(
        &mut self,
        partition: &TopicPartition,
        letters: &Letters,
        written: &Written,
        end: i64,
    ) -> Result<(), TaskError> {
        let last = self
            .state
            .last
            .as_ref()
            .map(|(topic, index, offset)| (TopicPartition::new(&**topic, *index), *offset));
        let mut due = letters.clone();
        due.retain(|offset, letter| {
            letter.is_due && last.as_ref().is_none_or(|last| (partition, *offset) > (&last.0, last.1))
        });
        let step = if self.mode == Mode::Files { usize::MAX } else { STEP_RECORDS };
        while let Some((&first, _)) = due.first_key_value() {
            let mut range = first..end;
            let (records, seen) = match range.is_empty() {
                true => (Vec::new(), i64::MAX),
                false => (
                    self.reader.next(partition, &mut range, |offset| due.contains_key(&offset)).await?,
                    range.start,
                ),
            };
            let mut records: HashMap<_, _> = records
                .iter()
                .flat_map(PartitionRecords::iter)
                .map(|record| (record.offset().0, record))
                .collect();
            let later = due.split_off(&seen);
            let now: Vec<_> = std::mem::replace(&mut due, later).into_iter().collect();
            for chunk in now.chunks(step) {
                check_order(self.task)?;
                let (mut found, mut gone) = (Vec::new(), BTreeMap::new());
                for (offset, letter) in chunk {
                    match records.remove(offset).filter(|record| content(record) == letter.content) {
                        Some(record) => found.push(record),
                        None => gone.extend([(letter.place, *offset)]),
                    }
                }
                let problem = self.write(partition, found, written).await?;
                self.keep(partition, gone).await?;
                self.dead_letters.flush().await?;
                self.state.last = chunk
                    .last()
                    .map(|(offset, _)| (partition.topic.to_string(), partition.partition, *offset));
                store(&self.task.worker, &self.task.id.connector, self.state.clone()).await?;
                problem.map_or(Ok(()), |problem| Err(TaskError::retriable(problem)))?;
            }
        }
        Ok(())
    }

    /// Returns once each record is in the target, a letter again, or not needed; with the cause if the target takes no more.
    async fn write(
        &mut self,
        partition: &TopicPartition,
        records: Vec<ConsumerRecord<'_>>,
        written: &Written,
    ) -> Result<Option<String>, TaskError> {
        let (mut open, mut read) = (BTreeMap::new(), Vec::new());
        // Such a sink notes which records behind the committed offset are done, and does not send them again.
        let has_notes = written.has_offset && self.sink.deliveries().is_some();
        for raw in records {
            let offset = raw.offset().0;
            if offset >= written.end && !has_notes {
                self.state.counts.uncommitted += 1;
            } else if written.truncate > Some(offset) {
                self.fail(&raw, self.refusal(TRUNCATED)).await?;
            } else {
                let newer = raw
                    .key()
                    .and_then(|key| written.keys.get(key)?.as_ref())
                    .filter(|newer| newer.0 > offset);
                match self.pipeline.read(&raw).await {
                    Ok(Some(record)) => match newer {
                        Some((_, None)) => self.fail(&raw, self.refusal(UNREADABLE)).await?,
                        // A converter may give each record of a key an id of its own.
                        Some((_, Some(newer)))
                            if !newer.key.is_null() && newer.key == record.record.key.value =>
                        {
                            let own = self.columns(&record.record.value.value).unwrap_or_default();
                            match newer.columns.as_ref().is_none_or(|columns| columns.is_superset(&own)) {
                                true => self.state.counts.superseded += 1,
                                false => self.fail(&raw, self.refusal(PARTLY_NEWER)).await?,
                            }
                        }
                        _ => {
                            read.push(record);
                            open.insert(offset, raw);
                        }
                    },
                    Ok(None) => self.state.counts.written += 1,
                    Err(Refusal::Record(failure)) => self.fail(&raw, failure).await?,
                    Err(Refusal::Task(error)) => return Err(error),
                }
            }
        }
        if read.is_empty() {
            return Ok(None);
        }
        let offsets: Vec<i64> = open.keys().copied().collect();
        for Refused { index, cause } in self.sink.put(read).await? {
            let Some(raw) = offsets.get(index).and_then(|offset| open.remove(offset)) else {
                return Err(TaskError::Stop(cause));
            };
            self.fail(&raw, self.refusal(&cause)).await?;
        }
        self.sink.flush().await?;
        let problem = self.await_deliveries(&mut open).await?;
        self.state.counts.written += open.len() as i64;
        self.sink.revoked(&[name_of(partition)]);
        Ok(problem)
    }

    /// For sinks whose records are still on their way. Those that do not arrive in time become letters again.
    async fn await_deliveries(
        &mut self,
        open: &mut BTreeMap<i64, ConsumerRecord<'_>>,
    ) -> Result<Option<String>, TaskError> {
        let mut deadline = Instant::now() + DELIVERY_TIMEOUT;
        while !open.is_empty() {
            let Some(news) = self.sink.deliveries().map(|deliveries| deliveries.take_news()) else { break };
            news.failure.map_or(Ok(()), Err)?;
            let before = open.len();
            self.state.counts.written +=
                news.done.iter().filter_map(|(_, offset)| open.remove(offset)).count() as i64;
            for refused in news.refused {
                if let Some(raw) = open.remove(&refused.offset) {
                    self.fail(&raw, self.refusal(&refused.cause)).await?;
                }
            }
            if open.len() < before {
                deadline = Instant::now() + DELIVERY_TIMEOUT;
            } else if Instant::now() > deadline {
                let cause = news.problem.unwrap_or_else(|| "the target does not respond".to_owned());
                for raw in std::mem::take(open).into_values() {
                    self.fail(&raw, self.refusal(&cause)).await?;
                }
                return Ok(Some(cause));
            }
            sleep(PAUSE).await;
        }
        Ok(None)
    }

    /// Renews letters whose records are gone, so that they do not count as handled. `gone` has the record's offset for each place.
    async fn keep(
        &mut self,
        source: &TopicPartition,
        mut gone: BTreeMap<(i32, i64), i64>,
    ) -> Result<(), TaskError> {
        let failure = self.refusal(GONE);
        while let Some((&(index, start), _)) = gone.first_key_value() {
            let (partition, mut range) =
                (TopicPartition::new(self.dead_letters.topic(), index), Range { start, end: i64::MAX });
            let letters = self
                .reader
                .next(&partition, &mut range, |offset| gone.contains_key(&(index, offset)))
                .await?;
            let letters: Vec<_> = letters.iter().flat_map(PartitionRecords::iter).collect();
            for letter in letters {
                let place = (source.topic.as_str(), source.partition, gone[&(index, letter.offset().0)]);
                self.dead_letters.send_as(self.task, &letter, place, &failure).await?;
                self.count_failure();
            }
            gone = gone.split_off(&(index, range.start));
        }
        Ok(())
    }

    fn columns(&self, value: &Value) -> Option<BTreeSet<String>> {
        (self.mode == Mode::ByColumns).then(|| columns_of(value, &self.task.settings))?
    }

    fn refusal(&self, cause: &str) -> Failure {
        let class = self.task.built_in.class.class;
        Failure { stage: Stage::TaskPut, class, exception: CONNECT_EXCEPTION, cause: cause.to_owned() }
    }

    fn count_failure(&mut self) {
        self.state.counts.failed += 1;
        self.task.meter.note(|metrics, _| metrics.handle_error(true, true, ottla_io::now_ms()));
    }

    async fn fail(&mut self, raw: &ConsumerRecord<'_>, failure: Failure) -> Result<(), TaskError> {
        self.count_failure();
        let failure = Failure { cause: self.task.variables.hide(&failure.cause), ..failure };
        self.dead_letters.send(self.task, raw, &failure).await
    }
}
