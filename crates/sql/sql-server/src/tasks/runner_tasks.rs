//! The tasks of a runner and the transaction that they share.

mod differences;
pub(super) mod epochs;
pub(super) mod processor;
mod view_topic;
pub(super) mod views;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ottla_client::admin::OffsetSpec;
use ottla_client::consumer::{Consumer, ConsumerError, ConsumerGroupMetadata, ConsumerRecords};
use ottla_client::partitioner::partition_of_key;
use ottla_client::producer::{Delivery, ProduceError, Producer, ProducerRecord, TransactionError};
use ottla_client::{Admin, Client, OffsetAndMetadata, TopicPartition};
use ottla_record::{Header, Offset, Timestamp};
use ottla_sql::models::{Asker, rows_at_once};
use ottla_sql::operators::{Problem, Row};
use ottla_sql::parser::ast::SourceKind;
use ottla_sql::size::ROW_BYTES_MAX;
use ottla_sql::state::KeyValues;
use ottla_sql::topics::list_offsets;
use ottla_sql_state::views::ViewTask;
use ottla_wire::ErrorCode;
use tokio::task::JoinSet;

use super::budget::Share;
use super::journal::{Era, Place};
use super::pace::{grace_periods, schedule};
use super::partitions::Claim;
use super::positions::{Positions, lost_at_end};
use super::pull::each_row;
use super::purge::Purge;
use super::query_topics::QueryTopics;
use super::quiet::QuietChecks;
use super::recovery::{KEPT_MS, Recovery, Rollback, offsets_of};
use super::restore::restore;
use super::revoked::Revoked;
use super::runner::{CLOSE_TIMEOUT, Job, Member, RunError, TRANSACTION_TIMEOUT_MAX};
use super::task::{Destination, OutputRecord, Partition, PlanOutput, QueuedRecord, Stepped, Task};

/// The timeout of a commit. After it, the query restarts.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Rows are processed during this fraction of the transaction timeout. The rest is for sending and the commit.
const PROCESSING_FRACTION: u32 = 4;

/// How often processing yields, so that heartbeats and responses of the cluster are handled.
const YIELD_INTERVAL: Duration = Duration::from_millis(50);

/// A task processes up to this many records before the runner sends their output and checks the time. If that takes
/// longer than [`YIELD_INTERVAL`], it goes on record by record.
const STEPS_AT_ONCE: usize = 8;

/// With this much output, a task stops earlier.
const OUTPUTS_AT_ONCE: usize = 256;

/// How often to look whether a model keeps rows waiting.
const OBSTACLE_CHECK: Duration = Duration::from_secs(2);

/// The maximum number of tasks that are restored at the same time. Each has a few MiB of records in memory.
const RESTORED_AT_ONCE: usize = 8;

/// The renewal of the stable offsets may delay a commit this long.
const STABLE_TIMEOUT: Duration = Duration::from_secs(1);

/// With this many changes, the tasks of a view write their stores in parallel.
const PARALLEL_COMMIT_BYTES: usize = 1 << 20;

/// The last record of a transaction in each changelog, by task and store.
type LastChanges = BTreeMap<(i32, usize), Delivery>;

/// Why a task has stopped processing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stopped {
    /// Its output must be sent first.
    Output,
    /// Its uncommitted changes use too much memory.
    Full,
    /// No record is left that does not have to wait.
    Done,
}

/// What the steps of a task have done.
struct Taken {
    /// The next offset of each topic whose records they have processed.
    next_offsets: Vec<Option<i64>>,
    has_steps: bool,
}

/// The tasks of a runner, with its producer and transaction.
pub(super) struct RunnerTasks {
    job: Arc<Job>,
    /// Has the sink of the job, with registered schemas.
    output: PlanOutput,
    pub(super) member: Member,
    pub(super) topics: Arc<QueryTopics>,
    positions: Positions,
    recovery: Option<Recovery>,
    /// During a recovery, ends when the queries that fill the sources have written their rows again.
    upstream: JoinSet<()>,
    /// The rows of the open transaction, each with the number of its output.
    deliveries: Vec<(usize, Delivery)>,
    share: Arc<Share>,
    admin: Admin,
    producer: Producer,
    /// The tasks by partition.
    tasks: BTreeMap<i32, Task>,
    /// Their circuits, if the query is that of a materialized view.
    views: BTreeMap<i32, ViewTask>,
    /// Tasks whose partitions were revoked in the current rebalance. Most are assigned again at its end.
    revoked: Revoked<Task>,
    /// The next offset of each input partition.
    offsets: BTreeMap<TopicPartition, i64>,
    /// The offset of each partition whose next rows may have answers of models, and from where on the audit topic has these. That position
    /// stays until the offset moves, so that a second crash finds them, too.
    answered: BTreeMap<TopicPartition, (i64, i64)>,
    /// The number of partitions of each output topic.
    partitions: BTreeMap<Destination, usize>,
    has_changes: bool,
    /// Whether a view has written records since its readers were told its end offsets.
    has_written_rows: bool,
    /// The written bytes that the quota of a view's owner has counted.
    charged_bytes: u64,
    /// The start of the open transaction.
    transaction: Option<Instant>,
    /// The number of rows that the open transaction has sent.
    pub(super) uncommitted_outputs: usize,
    /// Increases whenever a task processes records.
    steps: u64,
    /// All rows before this time have arrived in their topics.
    arrived: i64,
    /// The time of the rows at the last look at the partitions of the sources.
    checked_at: i64,
    /// The clock when a task last began to process its records.
    now_ms: i64,
    /// The value of `now_ms` when the limits of timestamps were last compared with those of the brokers.
    time_limits_checked_ms: i64,
    purge: Purge,
    quiet_checks: QuietChecks,
    /// Whether records wait for other partitions that have earlier ones.
    pub(super) is_waiting: bool,
    /// An error during a rebalance.
    pub(super) failure: Option<RunError>,
}

impl RunnerTasks {
    pub(super) fn new(
        job: Arc<Job>,
        output: PlanOutput,
        member: Member,
        share: Arc<Share>,
        admin: Admin,
        producer: Producer,
        topics: Arc<QueryTopics>,
    ) -> Self {
        Self {
            positions: Positions::new(Arc::clone(&job), Arc::clone(&topics)),
            job,
            output,
            member,
            topics,
            recovery: None,
            upstream: JoinSet::new(),
            deliveries: Vec::new(),
            share,
            admin,
            producer,
            tasks: BTreeMap::new(),
            views: BTreeMap::new(),
            revoked: Revoked::new(),
            offsets: BTreeMap::new(),
            answered: BTreeMap::new(),
            partitions: BTreeMap::new(),
            has_changes: false,
            has_written_rows: false,
            charged_bytes: 0,
            transaction: None,
            uncommitted_outputs: 0,
            steps: 0,
            arrived: i64::MIN,
            checked_at: i64::MIN,
            now_ms: ottla_io::now_ms(),
            time_limits_checked_ms: i64::MIN,
            purge: Purge::new(Instant::now()),
            quiet_checks: QuietChecks::default(),
            is_waiting: false,
            failure: None,
        }
    }

    pub(super) async fn assigned(
        &mut self,
        consumer: &mut Consumer,
        partitions: &[TopicPartition],
    ) -> Result<(), RunError> {
        self.open(consumer.client().clone(), consumer.group_metadata()?, partitions).await?;
        self.seek(consumer, partitions)
    }

    pub(super) fn seek(
        &self,
        consumer: &mut Consumer,
        partitions: &[TopicPartition],
    ) -> Result<(), RunError> {
        Ok(partitions
            .iter()
            .try_for_each(|partition| consumer.seek(partition, Offset(self.offsets[partition])))?)
    }

    /// Adds the tasks of assigned partitions, with their committed state, stream times and offsets. `client` must know the group's coordinator.
    pub(super) async fn open(
        &mut self,
        client: Client,
        group: ConsumerGroupMetadata,
        partitions: &[TopicPartition],
    ) -> Result<(), RunError> {
        if self.job.pace.lead.is_some() {
            // Other runners must not start reading while this one still restores its tasks.
            self.job.pace.publish(self.member.number, i64::MIN, false, Instant::now());
        }
        let job = Arc::clone(&self.job);
        let topics = Arc::clone(&self.topics);
        topics.check(&job).await?;
        let all: BTreeSet<TopicPartition> =
            job.topics.iter().flat_map(|topic| topics.partitions_of(topic)).collect();
        if !partitions.iter().all(|partition| all.contains(partition)) {
            return Err(RunError::Changed);
        }
        let has_all = partitions.len() == all.len();
        let Some(mut starts) = self.positions.find(&client, partitions, has_all).await? else {
            self.member.claim = Claim::All(topics.home);
            return Err(RunError::Changed);
        };
        if starts.recovery.is_none() && !partitions.is_empty() && self.member.claim == Claim::All(topics.home)
        {
            // Another runner has recovered the query.
            self.member.claim = Claim::Recovered(topics.home);
            return Err(RunError::Changed);
        }
        let may_reuse = self.recovery.take().is_none() && starts.recovery.is_none();
        let mut missing = BTreeSet::new();
        for number in partitions.iter().map(|partition| partition.partition) {
            match may_reuse.then(|| self.revoked.take(number, group.generation_id)).flatten() {
                Some(task) => self.add_task(number, task),
                None if self.tasks.contains_key(&number) => {}
                None => {
                    missing.insert(number);
                }
            }
        }
        // This comes first, since some of these may be restored now.
        for (number, task) in self.revoked.drain() {
            self.job.stores.remove(number, self.member.number);
            task.committed().leave(Instant::now());
        }
        let rollbacks = starts.recovery.as_mut().map(|recovery| std::mem::take(&mut recovery.rollbacks));
        let rollbacks = rollbacks.unwrap_or_default();
        let output = &self.output;
        let era = self.positions.era;
        let admin = &Admin::of(client);
        let restored = stream::iter(missing)
            .map(|number| open_task(&job, output, admin, &topics, number, era, &rollbacks));
        let restored: Vec<(i32, Task)> = restored.buffer_unordered(RESTORED_AT_ONCE).try_collect().await?;
        for (number, task) in restored {
            self.add_task(number, task);
        }
        job.processor().open(self, &mut starts).await?;
        for (partition, position) in &starts.positions {
            if self.positions.is_of_this_topic(partition, position) {
                self.purge.resume(partition, &position.metadata);
            }
        }
        self.offsets
            .extend(starts.positions.into_iter().map(|(partition, position)| (partition, position.offset)));
        if partitions.is_empty() {
            return Ok(());
        }
        self.recovery = starts.recovery;
        for problem in &starts.problems {
            self.log(problem).await?;
        }
        // Before any output, so that a crash does not change the first offsets, and the journal knows this producer.
        self.positions.renew_stable().await?;
        self.has_changes = true;
        self.commit(group.clone()).await?;
        job.processor().repair_result(self, &group).await?;
        if self.recovery.is_some() {
            let job = Arc::clone(&job);
            self.upstream = JoinSet::new();
            self.upstream.spawn(async move {
                let recovered = job.upstream.until_recovered(&job.query_id, &job.plan);
                let _ = tokio::time::timeout(Duration::from_millis(KEPT_MS as u64), recovered).await;
            });
            // Without rows to wait for, it ends before it reads: it could not tell new rows in a new result from earlier ones.
            self.end_recovery(group, false).await?;
        }
        let is_outdated = starts.has_other_inputs && !self.member.has_left && !has_all;
        if is_outdated { Err(RunError::Changed) } else { Ok(()) }
    }

    /// Writes all rows of a table to its topic, which was created anew. Warns if the state does not have them.
    async fn fill_result(&mut self, group: &ConsumerGroupMetadata) -> Result<(), RunError> {
        let mut is_whole = self.job.sink.kind == SourceKind::Table;
        for number in self.tasks.keys().copied().filter(|_| is_whole).collect::<Vec<_>>() {
            let (plan, entries) = (Arc::clone(&self.job.plan), self.tasks[&number].committed());
            let (sender, mut rows) = tokio::sync::mpsc::channel(OUTPUTS_AT_ONCE);
            let scan = move || each_row(&plan, &entries, &mut |row| sender.blocking_send(row).is_ok());
            let scan = tokio::task::spawn_blocking(scan);
            self.update_accepted_times(number);
            while let Some((row, task)) = rows.recv().await.zip(self.tasks.get_mut(&number)) {
                task.write(row);
                self.send_outputs(number).await?;
                self.has_changes = true;
                if self.is_commit_due(Instant::now()) {
                    self.commit(group.clone()).await?;
                }
            }
            is_whole = scan.await.ok().flatten().transpose()?.is_some();
        }
        if !is_whole {
            let topic = &self.job.sink.topic;
            self.log(&Problem::new(format!(
                "the topic {topic} was recreated, and receives only the rows produced from now on"
            )))
            .await?;
            self.has_changes = true;
        }
        self.commit(group.clone()).await
    }

    /// Ends a recovery whose rows have all come again, or will not. The runner then shares the partitions with the others.
    pub(super) async fn end_recovery(
        &mut self,
        group: ConsumerGroupMetadata,
        has_read_all: bool,
    ) -> Result<(), RunError> {
        let Some(mut recovery) = self.recovery.take() else { return Ok(()) };
        self.upstream.try_join_next();
        let has_read_all =
            has_read_all && self.upstream.is_empty() && !self.tasks.values().any(Task::has_records);
        let Some(left) = recovery.end(has_read_all, Instant::now()) else {
            self.recovery = Some(recovery);
            return Ok(());
        };
        if left > 0 {
            let message = format!(
                "after a failover or a restore, {left} rows in the query's topics were not reproduced \
                 from its sources. Either the sources have lost records, or the query uses the clock, \
                 random numbers or a model, in which case these rows are counted twice"
            );
            self.log(&Problem::new(message)).await?;
        }
        self.positions.era.home = self.topics.home;
        self.positions.renew_stable().await?;
        self.has_changes = true;
        self.commit(group).await?;
        self.member.claim = Claim::Recovered(self.topics.home);
        Err(RunError::Changed)
    }

    /// Goes on at the nearest offset if a partition no longer has the position, and says so. Returns other errors.
    pub(super) async fn pass_gap(
        &mut self,
        consumer: &mut Consumer,
        error: ConsumerError,
    ) -> Result<(), RunError> {
        let (partition, from, common) = match error {
            ConsumerError::OutOfRange { partition, offset } => (partition, offset.0, offset.0),
            ConsumerError::Truncated { partition, offset, diverging: Some((common, _)) } => {
                (partition, offset.0, common.0)
            }
            error => return Err(error.into()),
        };
        let offsets =
            offsets_of(&self.admin, vec![partition.clone()]).await?.remove(&partition).unwrap_or(0..0);
        self.topics.check(&self.job).await?;
        let to = common.min(offsets.end).max(offsets.start);
        consumer.seek(&partition, Offset(to))?;
        if to < from || to > from && self.job.outputs.iter().any(|own| *own == *partition.topic) {
            self.set_diverged(partition.partition);
        }
        if to > from {
            self.views.entry(partition.partition).and_modify(|task| task.progress.has_gap = true);
            let message = format!(
                "the offsets {from} to {} of {partition} were deleted before the query had read them. \
                 Their rows are missing from its results, and it continues at {to}",
                to - 1
            );
            self.log(&Problem::new(message)).await?;
        } else if to < from {
            self.log(&lost_at_end(&partition, to, from)).await?;
            self.offsets.entry(partition).and_modify(|offset| *offset = to.min(*offset));
        }
        self.has_changes = true;
        Ok(())
    }

    /// Renews the stable offsets in the journal now and then. If a leader does not answer, the old ones still hold.
    pub(super) async fn renew_stable(&mut self) {
        if self.has_partitions() && self.positions.is_stable_due(Instant::now()) {
            let renewed = tokio::time::timeout(STABLE_TIMEOUT, self.positions.renew_stable()).await;
            self.has_changes |= matches!(renewed, Ok(Ok(true)));
        }
    }

    /// Looks for answers of models whose rows were not committed. `partitions` has the committed offset of each partition, and since when
    /// the audit topic may have such answers.
    async fn find_answers(
        &mut self,
        partitions: BTreeMap<TopicPartition, (i64, Option<i64>)>,
    ) -> Result<(), RunError> {
        let names: Vec<TopicPartition> = partitions.keys().cloned().collect();
        let ends = list_offsets(&self.admin, &names, OffsetSpec::Latest).await?;
        let mut from: BTreeMap<i32, i64> = BTreeMap::new();
        self.answered.clear();
        for (partition, (committed, since)) in partitions {
            let Some(since) = since else { continue };
            if ends.get(&partition).is_some_and(|end| end.0 > committed) {
                let first = from.entry(partition.partition).or_insert(since);
                *first = since.min(*first);
                self.answered.insert(partition, (committed, since));
            }
        }
        let found = self.job.models.find_answers(&self.job.query_id, from).await;
        self.job.recent.load(found.map_err(RunError::Query)?);
        Ok(())
    }

    fn add_task(&mut self, number: i32, task: Task) {
        self.job.stores.insert(number, self.member.number, task.committed());
        self.tasks.insert(number, task);
    }

    /// Commits, and removes the tasks of revoked partitions.
    pub(super) async fn revoked(
        &mut self,
        group: ConsumerGroupMetadata,
        partitions: &[TopicPartition],
    ) -> Result<(), RunError> {
        let generation = group.generation_id;
        self.commit(group).await?;
        for partition in partitions {
            self.offsets.remove(partition);
            self.views.remove(&partition.partition);
            if let Some(mut task) = self.tasks.remove(&partition.partition) {
                // Queued records are fetched again.
                task.clear_queues();
                self.revoked.insert(partition.partition, generation, task);
            }
        }
        Ok(())
    }

    /// Adds records to the queues of the tasks, and runs the tasks.
    async fn process(&mut self, consumer: &Consumer, records: &ConsumerRecords) -> Result<(), RunError> {
        self.check_partitions_before(records).await?;
        for part in records.partitions() {
            let (topic, number) = (&*part.partition().topic, part.partition().partition);
            let (Some(input), Some(task)) = (self.job.input_of(topic), self.tasks.get_mut(&number)) else {
                continue;
            };
            let source = self.job.plan.inputs.get(input).map(|input| &*input.source);
            if source.is_some() {
                self.job.status.add_records(part.len());
            }
            let with_schemas = source.filter(|source| source.has_schemas());
            for record in part.iter() {
                let queued = match with_schemas {
                    Some(source) => self.job.schemas.read(source, &record).await?,
                    None => QueuedRecord::new(&record, source),
                };
                task.add(input, queued);
            }
        }
        self.update_has_more(consumer);
        self.has_changes |= self.quiet_checks.poll(&self.job, &self.admin, &mut self.tasks);
        if self.job.pace.lead.is_some() {
            return self.run_in_time_order(consumer).await;
        }
        let numbers: Vec<i32> = self.tasks.keys().copied().collect();
        for number in numbers {
            self.run_task(consumer, number, i64::MAX).await?;
        }
        Ok(())
    }

    /// A window after a repartition must know of a source's new partitions before it closes, or their rows would be late. So the runner
    /// asks for them whenever the time of these rows has moved by the grace period.
    async fn check_partitions_before(&mut self, records: &ConsumerRecords) -> Result<(), RunError> {
        let Some(grace) = grace_periods(&self.job.plan).into_iter().flatten().min() else { return Ok(()) };
        let repartitions = &self.job.topics[self.job.plan.inputs.len()..];
        let parts = records
            .partitions()
            .iter()
            .filter(|part| repartitions.iter().any(|topic| *topic == *part.partition().topic));
        let latest = parts.flat_map(|part| part.iter()).map(|record| record.timestamp().0).max();
        if let Some(latest) = latest.filter(|latest| latest.abs_diff(self.checked_at) > grace.unsigned_abs())
        {
            self.topics.check(&self.job).await?;
            self.checked_at = latest;
        }
        Ok(())
    }

    /// Tells each task which of its topics may have more records to fetch. If the lag is still unknown, the topic may.
    fn update_has_more(&mut self, consumer: &Consumer) {
        if self.job.topics.len() == 1 {
            return;
        }
        for partition in self.offsets.keys() {
            let task = self.tasks.get_mut(&partition.partition);
            if let Some((task, input)) = task.zip(self.job.input_of(&partition.topic)) {
                task.set_has_more(input, consumer.current_lag(partition).is_none_or(|lag| lag > 0));
            }
        }
    }

    /// The times of the tasks for [`schedule`].
    fn times(&self) -> Vec<(i64, i32)> {
        let of_task = |(number, task): (&i32, &Task)| {
            let mut times: Vec<(i64, i32)> = task.times().map(|time| (time, *number)).collect();
            if times.is_empty() {
                times.push((i64::MAX, *number));
            }
            times
        };
        self.tasks.iter().flat_map(of_task).collect()
    }

    /// The earliest time of any task.
    fn earliest_time(&self) -> i64 {
        self.times().into_iter().map(|(time, _)| time).min().unwrap_or(i64::MAX)
    }

    /// Runs the tasks so that none gets too far ahead in time of the others, here or in other runners.
    async fn run_in_time_order(&mut self, consumer: &Consumer) -> Result<(), RunError> {
        let job = Arc::clone(&self.job);
        let (pace, now) = (&job.pace, Instant::now());
        if self.tasks.is_empty() && consumer.group_metadata()?.generation_id < 0 {
            // The group has not assigned partitions yet.
            return Ok(());
        }
        let before = self.earliest_time();
        pace.publish_earlier(self.member.number, before, now);
        self.arrived = self.arrived.min(before);
        let is_stuck = pace.is_stuck(self.member.number, now);
        let lead = pace.lead.filter(|_| !is_stuck).unwrap_or(i64::MAX);
        loop {
            let steps = self.steps;
            for (number, until) in
                schedule(self.times(), lead, pace.time_limit(self.member.number, Instant::now()))
            {
                self.run_task(consumer, number, until).await?;
                if self.steps != steps {
                    break;
                }
            }
            if self.steps == steps {
                break;
            }
        }
        let (time, now) = (self.earliest_time(), Instant::now());
        self.is_waiting =
            time > pace.time_limit(self.member.number, now) && self.tasks.values().any(Task::has_records);
        if pace.must_publish(self.member.number, time, self.is_waiting, now) {
            let must_flush = if time == i64::MAX {
                pace.has_waiting_runner()
            } else {
                pace.must_flush(self.arrived, time)
            };
            if must_flush {
                self.producer.flush().await;
                self.arrived = time;
            }
            pace.publish(self.member.number, time, self.is_waiting, now);
        }
        Ok(())
    }

    /// Processes the queued records of a task, with as many commits as necessary.
    async fn run_task(&mut self, consumer: &Consumer, number: i32, until: i64) -> Result<(), RunError> {
        if !self.job.plan.models.is_empty() {
            // Models may take longer than the transaction timeout, so no transaction is open while they answer.
            self.commit(consumer.group_metadata()?).await?;
        }
        while !self.run_until_full(number, until).await? {
            self.commit(consumer.group_metadata()?).await?;
        }
        Ok(())
    }

    /// Processes the queued records of a task. Returns `false` if it stopped early because it must commit first.
    async fn run_until_full(&mut self, number: i32, until: i64) -> Result<bool, RunError> {
        let bytes_max = self.share.bytes() / self.tasks.len().max(1);
        let mut taken = Taken { next_offsets: vec![None; self.job.topics.len()], has_steps: false };
        let rows_max = rows_at_once(&self.job.plan.models);
        let mut is_full = false;
        let mut last_yield = Instant::now();
        let mut last_steps = last_yield;
        self.update_accepted_times(number);
        loop {
            let now = Instant::now();
            let is_due = self.is_commit_due(now);
            let is_slow = now.duration_since(last_steps) > YIELD_INTERVAL;
            if now.duration_since(last_yield) > YIELD_INTERVAL {
                tokio::task::yield_now().await;
                last_yield = now;
            }
            last_steps = now;
            let Some(task) = self.tasks.get_mut(&number) else { break };
            let steps = if is_due || is_slow { 1 } else { STEPS_AT_ONCE };
            let stopped = take_steps(task, (steps, rows_max), until, bytes_max, &mut taken)?;
            is_full = stopped == Stopped::Full || is_due && stopped == Stopped::Output;
            let is_last = is_full || stopped == Stopped::Done;
            let rows = task.rows.len();
            let has_batch = rows >= rows_max || rows > 0 && is_last;
            if has_batch {
                let rows = std::mem::take(&mut task.rows);
                self.write_with_answers(number, rows).await?;
                // Answers take long, so they are committed before the next batch.
                is_full = true;
            }
            if has_batch || is_last || self.job.plan.models.is_empty() {
                self.send_outputs(number).await?;
            }
            if is_full || is_last {
                break;
            }
        }
        for (topic, offset) in self.job.topics.iter().zip(taken.next_offsets) {
            if let Some(offset) = offset {
                self.offsets.insert(TopicPartition::new(topic.as_str(), number), offset);
            }
        }
        if taken.has_steps {
            self.has_changes = true;
            self.steps += 1;
        }
        Ok(!is_full)
    }

    fn update_accepted_times(&mut self, number: i32) {
        self.now_ms = ottla_io::now_ms();
        if let Some(task) = self.tasks.get_mut(&number) {
            task.accepted_times = self.topics.time_limits.accepted(Destination::Sink, self.now_ms);
        }
    }

    /// Requests the answers of models, and adds the output records. Rows without an answer become dead letters.
    async fn write_with_answers(&mut self, number: i32, rows: Vec<Row>) -> Result<(), RunError> {
        let job = Arc::clone(&self.job);
        job.check_rights()?;
        let topic = (job.topics.len() == 1).then(|| job.topics[0].clone());
        let asker = Arc::new(Asker {
            service: job.service.clone(),
            query: job.query_id.clone(),
            topic_id: topic.as_deref().map(|topic| self.topics.of(topic).id),
            topic,
            partition: number,
            hides_texts: false,
        });
        let answered = job.models.answer(&asker, &job.recent, &job.plan.models, rows);
        tokio::pin!(answered);
        let answered = loop {
            tokio::select! {
                answered = &mut answered => break answered?,
                () = tokio::time::sleep(OBSTACLE_CHECK) => match job.models.obstacle(&job.plan.models) {
                    Some(obstacle) => job.status.set_error(self.member.number, obstacle),
                    None => job.status.clear_error(self.member.number),
                },
            }
        };
        let Some(task) = self.tasks.get_mut(&number) else { return Ok(()) };
        for (row, failure) in answered {
            match failure {
                None => task.write(row),
                Some(error) => task.write_dead_letter(row, &error),
            }
        }
        Ok(())
    }

    async fn send_outputs(&mut self, number: i32) -> Result<(), RunError> {
        let Some(task) = self.tasks.get_mut(&number) else { return Ok(()) };
        let outputs = std::mem::take(&mut task.outputs);
        let problems = std::mem::take(&mut task.problems);

        // No row is skipped for a limit that the user has raised. One check covers all records that were fetched before it.
        if std::mem::take(&mut task.has_refused_time) && self.time_limits_checked_ms != self.now_ms {
            self.topics.check_time_limits(&self.job).await?;
            self.time_limits_checked_ms = self.now_ms;
        }

        for output in outputs {
            self.send(&output).await?;
        }
        for problem in problems {
            self.log(&problem).await?;
        }
        Ok(())
    }

    /// Pauses the partitions with long queues, or all partitions while the query is paused.
    pub(super) fn pause_partitions(&self, consumer: &mut Consumer, is_paused: bool) -> Result<(), RunError> {
        let paused = consumer.paused();
        if !is_paused && paused.is_empty() && self.job.topics.len() == 1 {
            return Ok(());
        }
        let bytes_max = self.share.bytes() / self.tasks.len().max(1) / self.job.topics.len();
        let is_full = |partition: &TopicPartition| {
            let input = self.job.input_of(&partition.topic);
            let waiting =
                self.tasks.get(&partition.partition).zip(input).map(|(task, input)| task.queued_bytes(input));
            waiting.is_some_and(|waiting| waiting > bytes_max)
        };
        let (to_pause, to_resume): (Vec<_>, Vec<_>) =
            consumer.assignment().into_iter().partition(|partition| is_paused || is_full(partition));
        let changed = |partitions: Vec<TopicPartition>, is_paused: bool| -> Vec<TopicPartition> {
            partitions.into_iter().filter(|partition| paused.contains(partition) != is_paused).collect()
        };
        consumer.pause(&changed(to_pause, true))?;
        consumer.resume(&changed(to_resume, false))?;
        Ok(())
    }

    /// Begins a transaction if none is open.
    fn begin(&mut self) -> Result<(), RunError> {
        if self.transaction.is_none() {
            self.producer.begin_transaction()?;
            self.transaction = Some(Instant::now());
        }
        Ok(())
    }

    async fn send(&mut self, output: &OutputRecord) -> Result<(), RunError> {
        let job = Arc::clone(&self.job);
        let number = job.output_of(output.to);
        let topic = job.topic_of(output.to);
        if let Some((recovery, number)) = self.recovery.as_mut().zip(number) {
            let is_there =
                recovery.take(number, output.key.as_deref(), output.value.as_deref(), output.time.max(0));
            // The last row of a table's key must be the newest, and an equal one before it does no harm.
            if is_there && !(output.to == Destination::Sink && job.sink.kind == SourceKind::Table) {
                return Ok(());
            }
        }
        self.begin()?;
        self.uncommitted_outputs += 1;
        let partitions = match self.partitions.get(&output.to) {
            Some(partitions) => *partitions,
            None => {
                let partitions = self.producer.topic(topic).await?.partitions.len();
                self.partitions.insert(output.to, partitions);
                partitions
            }
        };
        let key = output.key.as_deref();
        let partition_by = key.zip(output.partition_by).map(|(key, length)| &key[..length]);
        let headers = output.headers.iter().map(|(key, value)| Header { key, value: value.as_deref() });
        let headers: Vec<Header<'_>> = headers.collect();
        let record = ProducerRecord {
            topic,
            partition: partition_by.map(|key| partition_of_key(key, partitions)),
            timestamp: Some(self.timestamp_of(output)),
            key,
            value: output.value.as_deref(),
            headers: &headers,
        };
        // Records that must wait for memory let the producer's tasks run.
        let delivery = match self.producer.try_send(&record)? {
            Some(delivery) => delivery,
            None => self.producer.send(&record).await?,
        };
        self.deliveries.extend(number.map(|number| (number, delivery)));
        Ok(())
    }

    /// A record gets the current time if its topic would refuse that of its row. A repartition topic has the row's time in the value, too.
    fn timestamp_of(&self, output: &OutputRecord) -> Timestamp {
        let is_accepted = self.topics.time_limits.accepted(output.to, self.now_ms).contains(output.time);
        Timestamp(if is_accepted { output.time.max(0) } else { self.now_ms })
    }

    /// Notes where the rows of the transaction have arrived. A row that the result's contract refuses is skipped, as other bad rows are.
    async fn check_deliveries(&mut self) -> Result<(), RunError> {
        for (output, delivery) in std::mem::take(&mut self.deliveries) {
            let result = match delivery.try_done() {
                Some((result, _)) => result,
                None => delivery.done().await,
            };
            let topic = &self.job.outputs[output];
            match result {
                Ok(written) => self.positions.add_written((output, written.partition), written.offset.0),
                Err(ProduceError::Rejected(error))
                    if error.code == ErrorCode::InvalidRecord && *topic == self.job.sink.topic =>
                {
                    self.log(&Problem::new(format!("a row cannot be written to {topic}: {error}"))).await?;
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Writes a problem to the processing log, as part of the transaction.
    async fn log(&mut self, problem: &Problem) -> Result<(), RunError> {
        self.begin()?;
        self.job.status.add_problem(problem);
        // A message may quote a value, and all queries share the log.
        let value = match self
            .job
            .regions
            .check_copy(&self.job.plan.input_topics(), &self.job.processing_log)
            .await
        {
            Ok(()) => self.job.log_record(&problem.message),
            Err(error) => self.job.log_record(&format!(
                "the message is left out, and SHOW QUERIES shows the query's latest message: {error}"
            )),
        };
        self.producer.send(&ProducerRecord::value(&self.job.processing_log, value.as_bytes())).await?;
        Ok(())
    }

    /// Commits output, changelogs and offsets in one transaction, and then the changes to the stores.
    pub(super) async fn commit(&mut self, group: ConsumerGroupMetadata) -> Result<(), RunError> {
        if !self.has_changes {
            return Ok(());
        }
        // A record may have been skipped only because the registry has hidden its schema from the owner.
        self.job.check_rights()?;
        self.begin()?;
        // The offset of the last record in each changelog becomes the checkpoint of its store.
        let mut deliveries = BTreeMap::new();
        for (number, task) in &mut self.tasks {
            task.state.take_failure().map_or(Ok(()), Err)?;
            for (store, key, value) in task.state.changes() {
                let record = ProducerRecord {
                    topic: &self.job.changelogs[store],
                    partition: Some(*number),
                    key: Some(key),
                    value,
                    ..ProducerRecord::default()
                };
                let delivery = match self.producer.try_send(&record)? {
                    Some(delivery) => delivery,
                    None => self.producer.send(&record).await?,
                };
                self.deliveries.push((store, delivery.clone()));
                deliveries.insert((*number, store), delivery);
            }
        }
        let offsets: Vec<_> = self
            .offsets
            .iter()
            .map(|(partition, offset)| {
                let mut times =
                    self.tasks.get(&partition.partition).map(Task::times_text).unwrap_or_default();
                times.extend(self.views.get(&partition.partition).map(|task| task.progress.to_string()));
                times.push_str(&self.positions.stamp(partition).to_string());
                times.extend(self.purge.oldest_mark(partition).map(ToString::to_string));
                if !self.job.plan.models.is_empty() {
                    let kept = self.answered.get(partition).filter(|(committed, _)| committed == offset);
                    let since = kept.map_or_else(|| self.job.models.position(), |(_, since)| *since);
                    times.push_str(&format!("{ANSWERS}{since}"));
                }
                let offset =
                    OffsetAndMetadata { metadata: times.into(), ..OffsetAndMetadata::new(Offset(*offset)) };
                (partition.clone(), offset)
            })
            .collect();
        self.producer.flush().await;
        self.check_deliveries().await?;
        let id = &self.job.transactional_ids[self.member.number];
        for (key, value) in self.positions.commit(&offsets).into_iter().flat_map(|commit| commit.records(id))
        {
            let record = ProducerRecord::value(&self.job.positions.name, value.as_bytes());
            self.producer
                .send(&ProducerRecord { partition: Some(0), key: Some(key.as_bytes()), ..record })
                .await?;
        }
        tokio::join!(self.producer.flush(), self.producer.send_offsets_to_transaction(offsets, &group)).1?;
        Arc::clone(&self.job).processor().end_commit(self, deliveries).await
    }

    fn buffered_bytes(&self) -> usize {
        self.tasks.values().map(|task| task.state.buffered_bytes()).sum()
    }

    async fn end_commit(&mut self, deliveries: LastChanges) -> Result<(), RunError> {
        self.end_transaction().await?;
        let now = ottla_io::now_ms();
        for ((number, store), delivery) in deliveries {
            let written = delivery.done().await?;
            if let Some(task) = self.tasks.get_mut(&number) {
                // A retried record may have no offset in the response. Then the next start reads a few records again.
                task.state.set_changelog_offset(store, written.offset.0 + 1, now);
            }
        }

        let commit = |task: &mut Task| task.state.commit(task.stream_time());
        match self.job.host.as_ref().filter(|_| self.buffered_bytes() > PARALLEL_COMMIT_BYTES) {
            Some(host) => host.in_parallel(self.tasks.values_mut().collect(), commit).into_iter().collect(),
            None => self.tasks.values_mut().try_for_each(commit),
        }?;
        self.tasks.keys().for_each(|number| self.job.recent.committed(*number));
        self.has_changes = false;
        Ok(())
    }

    /// Moves the offsets of partitions without queued records to the consumer's positions, which are behind markers and
    /// aborted records. Otherwise the group has a lag for ever. Committing only offsets writes no marker to these
    /// partitions, so an idle query comes to rest.
    pub(super) async fn skip_markers(&mut self, consumer: &mut Consumer) -> Result<(), RunError> {
        for (partition, offset) in &mut self.offsets {
            let queue = self.tasks.get(&partition.partition).zip(self.job.input_of(&partition.topic));
            let is_processed = queue.is_some_and(|(task, input)| task.queued_bytes(input) == 0);
            // With a lag, the position is known, so asking for it does not wait.
            if !is_processed || consumer.current_lag(partition).is_none() {
                continue;
            }
            let position = consumer.position(partition).await?.0;
            if position > *offset {
                *offset = position;
                self.has_changes = true;
            }
        }
        Ok(())
    }

    /// Commits the transaction. After a timeout of the producer, calling commit again continues to wait.
    async fn end_transaction(&mut self) -> Result<(), RunError> {
        let all = async {
            loop {
                match self.producer.commit_transaction().await {
                    Err(TransactionError::TimedOut { .. }) => {}
                    other => return other,
                }
            }
        };
        let late = |_| RunError::Query("the commit has timed out".to_owned());
        tokio::time::timeout(COMMIT_TIMEOUT, all).await.map_err(late)??;
        self.transaction = None;
        self.uncommitted_outputs = 0;
        Ok(())
    }

    /// Deletes the committed records of repartition topics now and then.
    pub(super) fn purge(&mut self, now: Instant) {
        if self.has_changes || self.recovery.is_some() {
            return;
        }
        let repartitions = &self.job.topics[self.job.plan.inputs.len()..];
        let is_repartition = |topic: &str| repartitions.iter().any(|other| other == topic);
        let committed = self.offsets.iter().filter(|(partition, _)| is_repartition(&partition.topic));
        self.purge.poll(&self.admin, committed, now, ottla_io::now_ms());
    }

    /// Whether the transaction must be committed now, even if records are left. Otherwise it could time out each time.
    pub(super) fn is_commit_due(&self, now: Instant) -> bool {
        self.transaction.is_some_and(|began| {
            now.duration_since(began) >= self.member.transaction_timeout / PROCESSING_FRACTION
        })
    }

    /// Whether the open transaction has exceeded its timeout, so that the cluster aborts it.
    fn has_timed_out(&self) -> bool {
        self.transaction.is_some_and(|began| began.elapsed() >= self.member.transaction_timeout)
    }

    /// Whether the consumer has returned all records up to the end offsets that it knows.
    pub(super) fn has_read_all(&self, consumer: &Consumer) -> bool {
        self.offsets.keys().all(|partition| consumer.current_lag(partition) == Some(0))
    }

    /// Whether partitions are assigned to the runner.
    pub(super) fn has_partitions(&self) -> bool {
        !self.offsets.is_empty()
    }

    /// Closes the producer. An open transaction is aborted, and after a timeout the next attempt gets more time.
    pub(super) async fn close(&self, next: &mut Member, has_failed: bool) {
        next.claim = self.member.claim;
        if has_failed && self.has_timed_out() {
            next.transaction_timeout = (next.transaction_timeout * 2).min(TRANSACTION_TIMEOUT_MAX);
        }
        self.producer.close(CLOSE_TIMEOUT).await;
    }
}

/// Separates the stream times in the metadata of an offset from the position in the audit topic. Releases without one ignore it.
const ANSWERS: &str = ",a";

/// The position in the audit topic that was committed with an offset. Later answers belong to rows that were not committed.
fn answers_since(metadata: &str) -> Option<i64> {
    metadata.rsplit_once(ANSWERS)?.1.parse().ok()
}

/// Processes up to `steps` queued records of a task, or until this many rows wait for the answers of models.
fn take_steps(
    task: &mut Task,
    (steps, rows_max): (usize, usize),
    until: i64,
    bytes_max: usize,
    taken: &mut Taken,
) -> Result<Stopped, RunError> {
    task.output_bytes = 0;
    for _ in 0..steps {
        let stepped = task.step(until).map_err(|failure| RunError::Query(failure.to_string()))?;
        let Some(stepped) = stepped else { return Ok(Stopped::Done) };
        taken.has_steps = true;
        if let Stepped::Record { input, next_offset } = stepped {
            taken.next_offsets[input] = Some(next_offset);
        }
        if task.state.buffered_bytes() > bytes_max {
            return Ok(Stopped::Full);
        }
        if task.outputs.len() >= OUTPUTS_AT_ONCE
            || task.rows.len() >= rows_max
            || task.output_bytes > ROW_BYTES_MAX
        {
            break;
        }
    }
    Ok(Stopped::Output)
}

/// Opens a task with its committed state.
async fn open_task(
    job: &Job,
    output: &PlanOutput,
    admin: &Admin,
    topics: &QueryTopics,
    number: i32,
    era: Era,
    rollbacks: &BTreeMap<Place, Rollback>,
) -> Result<(i32, Task), RunError> {
    let partition = Partition { number, count: topics.of(&job.topics[0]).partitions };
    let entries = open_entries(job, number).await?;
    let mut task = Task::new(Arc::clone(&job.plan), output.clone(), partition, entries);
    // The task of a partition that a source has got later only repartitions its rows, and has no changelogs.
    if job.changelogs.iter().all(|topic| (number as usize) < topics.of(topic).partitions) {
        restore(job, admin, (number, &mut task), era, rollbacks).await?;
    }
    Ok((number, task))
}

/// Opens the local entries of a task. The first task of a process also opens the database, which takes seconds after a
/// crash. A separate thread does this, so that heartbeats continue and the group keeps this member.
async fn open_entries(job: &Job, number: i32) -> Result<Arc<dyn KeyValues>, RunError> {
    let (directory, name) = (Arc::clone(&job.directory), format!("{}/{number}", job.group));
    let opened = tokio::task::spawn_blocking(move || directory.task(&name)).await;
    Ok(opened.map_err(|error| RunError::Query(format!("cannot open the state: {error}")))??)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn position_of_answers_in_metadata() {
        assert_eq!(answers_since(&format!("1:17{ANSWERS}5")), Some(5));
        // Offsets of earlier releases, and those that a statement has committed.
        for without in ["1:17,18", "1:", ""] {
            assert_eq!(answers_since(without), None, "{without}");
        }
    }
}
