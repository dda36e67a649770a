//! Takes all tasks of a view from one cut to the next, and commits the net change in one transaction.

mod event_order;
mod handover;
mod models;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use ottla_client::TopicPartition;
use ottla_client::consumer::{
    Consumer, ConsumerError, ConsumerGroupMetadata, ConsumerRecord, ConsumerRecords, PartitionRecords,
};
use ottla_record::Offset;
use ottla_sql::operators::Problem;
use ottla_sql_state::state::TaskState;
use ottla_sql_state::views::{
    CLOCK_TOLERANCE, Circuit, EpochPhase, EventTime, Staleness, TaskOutput, ViewTask,
};
use tokio::sync::watch;

pub(in crate::tasks) use self::handover::Handover;
use super::RunnerTasks;
use super::views::{EXCHANGE, RESULT, stuck, with_fewer_records};
use crate::tasks::recovery::offsets_of;
use crate::tasks::runner::{Order, RunError};
use crate::tasks::view_host::{Cut, ViewHost};
use crate::tasks::view_job::ViewJob;

/// The most changed rows that one transaction publishes, and the most memory for their keys.
const ROWS_MAX: usize = 1_000_000;
const KEY_BYTES_MAX: usize = 256 << 20;

/// A long epoch commits its state this often, so that its progress is visible and survives a crash.
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);

/// After this time without a record, a reader checks that its partitions still reach the cut.
const POLL: Duration = Duration::from_secs(2);

/// A poll of a backlog has few partitions, so up to this many are processed together.
const POLLS_MAX: usize = 8;

/// With this much input, the tasks take their steps in parallel.
const PARALLEL_RECORDS: usize = 1000;
const PARALLEL_BYTES: usize = 128 << 10;

/// Records of one source partition.
#[derive(Clone, Copy)]
struct Input<'a> {
    topic: usize,
    partition: &'a TopicPartition,
    records: &'a [ConsumerRecord<'a>],
    /// Whether the task has decoded them already.
    is_queued: bool,
}

pub(in crate::tasks) struct Epochs<'a> {
    runner: &'a mut RunnerTasks,
    host: &'a ViewHost,
    view: &'a ViewJob,
    circuit: &'a dyn Circuit,
    group: ConsumerGroupMetadata,
    orders: watch::Receiver<Order>,
    /// The value of `now()` in all tasks, in microseconds.
    now: i64,
    last_commit: Instant,
    /// Whether the epoch may have read records of transactions.
    has_transactions: bool,
    /// The number of rows that a view without keys had appended before the epoch.
    appended_before: i64,
    event_time: EventTime,
}

impl<'a> Epochs<'a> {
    pub(in crate::tasks) fn new(
        runner: &'a mut RunnerTasks,
        (host, view, circuit): (&'a ViewHost, &'a ViewJob, &'a dyn Circuit),
        group: ConsumerGroupMetadata,
        orders: watch::Receiver<Order>,
    ) -> Self {
        Self {
            runner,
            host,
            view,
            circuit,
            group,
            orders,
            now: 0,
            last_commit: Instant::now(),
            has_transactions: false,
            appended_before: 0,
            event_time: EventTime::default(),
        }
    }

    pub(in crate::tasks) fn follows_clock(&self) -> bool {
        self.circuit.follows_clock()
    }

    pub(in crate::tasks) fn is_published(&self) -> bool {
        self.runner.views.values().all(|task| task.progress.is_published)
    }

    /// Whether the view's topic has got records since the last call.
    pub(in crate::tasks) fn take_has_written(&mut self) -> bool {
        std::mem::take(&mut self.runner.has_written_rows)
    }

    fn phase(&self) -> EpochPhase {
        self.runner.views.get(&0).map(|task| task.progress.phase).unwrap_or_default()
    }

    fn set_phase(&mut self, phase: EpochPhase) {
        if phase == EpochPhase::Split && self.phase() != phase {
            tracing::warn!(
                view = self.view.definition.name,
                "a change of the view is too large for one transaction, and is published in parts"
            );
        }
        for task in self.runner.views.values_mut().filter(|task| task.progress.phase != phase) {
            task.progress.long_epochs += i64::from(phase == EpochPhase::Closed);
            task.progress.phase = phase;
            self.runner.has_changes = true;
        }
    }

    fn appended(&self) -> i64 {
        self.runner.views.values().map(|task| task.progress.next_row).sum()
    }

    fn has_stored_records(&self) -> bool {
        self.runner.views.values().any(ViewTask::has_stored_records)
    }

    fn buffered_bytes(&self) -> usize {
        self.runner.buffered_bytes() + self.runner.views.values().map(ViewTask::buffered_bytes).sum::<usize>()
    }

    /// Whether its rows are those of a later `now()` than this, in milliseconds.
    pub(in crate::tasks) fn has_passed(&self, time: i64) -> bool {
        self.follows_clock() && self.now / 1000 > time && !self.was_set_back()
    }

    fn was_set_back(&self) -> bool {
        self.now > ottla_io::now_ms().saturating_mul(1000) + CLOCK_TOLERANCE
    }

    fn set_clock(&mut self, time: i64) {
        self.now = time.saturating_mul(1000).max(if self.was_set_back() { 0 } else { self.now });
        self.last_commit = Instant::now();
    }

    /// Prepares the first epoch of a runner.
    pub(in crate::tasks) async fn start(&mut self) -> Result<(), RunError> {
        self.until_resumed().await?;
        self.set_clock(ottla_io::now_ms());
        self.has_transactions = self.phase() != EpochPhase::Closed;
        self.appended_before = self.appended();

        *self.view.running.lock() = std::sync::Arc::downgrade(&self.runner.job);
        Box::pin(self.inherit()).await?;
        self.event_time = EventTime::open(self.circuit, &self.runner.tasks[&0].state).map_err(stuck)?;
        // Otherwise it would store all rows of its first epoch.
        if !self.circuit.keeps_rows() && self.appended_before == 0 {
            self.runner.publish(self.view, &self.group).await?;
        }
        self.read_exchange().await?;
        self.commit_within().await
    }

    pub(in crate::tasks) fn seek(
        &self,
        consumer: &mut Consumer,
        partitions: &[TopicPartition],
    ) -> Result<(), RunError> {
        self.runner.seek(consumer, partitions)
    }

    /// Takes over the changes that runners without epochs have left in the repartition topic.
    async fn read_exchange(&mut self) -> Result<(), RunError> {
        let partitions = Vec::from_iter(self.runner.topics.partitions_of(&self.runner.job.outputs[EXCHANGE]));
        loop {
            let mut ends = self.high_watermarks(partitions.clone()).await?;
            if ends.iter().all(|(partition, end)| self.runner.offsets[partition] >= end.0) {
                self.runner.recovery.iter_mut().for_each(|recovery| recovery.skipped.clear());
                return Ok(());
            }

            let settings = [
                ("client.id", "ottla-sql"),
                ("isolation.level", "read_committed"),
                ("auto.offset.reset", "none"),
            ];
            let mut consumer = Box::new(self.runner.job.service_login.consumer(&settings)?);
            consumer.assign(partitions.clone()).await?;
            self.runner.seek(&mut consumer, &partitions)?;

            while let Some(records) = self.poll(&mut consumer, &mut ends).await? {
                for record in records.iter() {
                    let counts =
                        self.runner.recovery.as_ref().is_none_or(|recovery| !recovery.skips(&record));
                    if let Some((task, changes)) =
                        self.runner.views.get_mut(&record.partition()).zip(record.value().filter(|_| counts))
                    {
                        task.deliver(changes.to_vec());
                    }
                }
                self.take_positions(&consumer);
                self.settle(BTreeMap::new()).await?;
            }
            self.take_positions(&consumer);
        }
    }

    async fn high_watermarks(&self, partitions: Vec<TopicPartition>) -> Result<Cut, RunError> {
        let offsets = offsets_of(&self.host.admin, partitions).await?;
        Ok(offsets.into_iter().map(|(partition, offsets)| (partition, Offset(offsets.end))).collect())
    }

    /// Moves the offsets behind markers. The tasks must have all polled records.
    fn take_positions(&mut self, consumer: &Consumer) {
        for (partition, offset) in &mut self.runner.offsets {
            if let Some(position) =
                consumer.known_position(partition).filter(|position| position.0 != *offset)
            {
                *offset = position.0;
                self.runner.has_changes = true;
            }
        }
    }

    pub(in crate::tasks) async fn until_resumed(&mut self) -> Result<(), RunError> {
        if *self.orders.borrow() != Order::Run {
            self.commit_within().await?;
            self.orders.wait_for(|order| *order == Order::Run).await.map_err(|_| RunError::Changed)?;
        }
        Ok(())
    }

    pub(in crate::tasks) async fn pass_gap(
        &mut self,
        consumer: &mut Consumer,
        error: ConsumerError,
    ) -> Result<(), RunError> {
        self.runner.pass_gap(consumer, error).await?;
        self.commit_within().await
    }

    /// The next records before the cut, which is lowered if a partition has lost its end.
    async fn poll(
        &mut self,
        consumer: &mut Consumer,
        cut: &mut Cut,
    ) -> Result<Option<ConsumerRecords>, RunError> {
        loop {
            let began = Instant::now();
            match consumer.poll_before(cut, POLL).await {
                Ok(Some(records)) if records.is_empty() && began.elapsed() >= POLL => {
                    self.commit_within().await?
                }
                Ok(records) => return Ok(records),
                Err(error) => Box::pin(self.pass_gap(consumer, error)).await?,
            }
            for (partition, end) in Box::pin(self.high_watermarks(cut.keys().cloned().collect())).await? {
                cut.entry(partition).and_modify(|known| *known = end.min(*known));
            }
        }
    }

    /// Processes the records before a cut, with this time in milliseconds as `now()`. Returns their number.
    pub(in crate::tasks) async fn read_to(
        &mut self,
        consumer: &mut Consumer,
        mut cut: Cut,
        time: i64,
    ) -> Result<usize, RunError> {
        self.set_clock(time);
        self.settle(BTreeMap::new()).await?;

        let timed: Cut = cut.extract_if(.., |partition, _| self.watermark_of(partition).is_some()).collect();
        let mut count = 0;
        while let Some(first) = self.poll(consumer, &mut cut).await? {
            let mut polls = vec![first];
            let mut failure = None;
            while polls.len() < POLLS_MAX.min(self.runner.views.len()) {
                match consumer.poll_before(&cut, Duration::ZERO).await {
                    Ok(Some(more)) if !more.is_empty() => polls.push(more),
                    last => {
                        failure = last.err();
                        break;
                    }
                }
            }

            self.until_resumed().await?;
            self.runner.topics.check_consumer(&self.runner.job, consumer)?;
            count +=
                self.process(&Vec::from_iter(polls.iter().flat_map(ConsumerRecords::partitions))).await?;
            if let Some(error) = failure {
                Box::pin(self.pass_gap(consumer, error)).await?;
            }
        }

        if !timed.is_empty() || self.view.definition.emit.is_alert() {
            count += Box::pin(self.read_in_order(consumer, timed)).await?;
        }

        self.take_positions(consumer);
        // A task that has resumed a backlog has not looked at the clock yet.
        self.settle(BTreeMap::new()).await.map(|()| count)
    }

    async fn process(&mut self, parts: &[&PartitionRecords]) -> Result<usize, RunError> {
        let records: Vec<Vec<_>> = parts.iter().map(|part| part.iter().collect()).collect();
        let count = records.iter().map(Vec::len).sum();
        self.runner.job.status.add_records(count);
        self.has_transactions |= parts.iter().any(|part| part.has_transactions());

        let mut queues = BTreeMap::<i32, VecDeque<Input<'_>>>::new();
        for (partition, records) in parts.iter().map(|part| part.partition()).zip(&records) {
            let Some(topic) = self.runner.job.input_of(&partition.topic) else { continue };
            let chunks = records.chunks(self.view.records_at_once.load(Ordering::Relaxed));
            queues.entry(partition.partition).or_default().extend(chunks.map(|records| Input {
                topic,
                partition,
                records,
                is_queued: false,
            }));
        }

        loop {
            let inputs: BTreeMap<_, _> =
                queues.iter_mut().filter_map(|(number, queue)| Some((*number, queue.pop_front()?))).collect();
            let Some(largest) = inputs.values().map(|input| input.records.len()).max() else {
                return Ok(count);
            };
            self.settle(inputs).await.map_err(|error| with_fewer_records(self.view, largest, error))?;
            self.halt_if_replaced().await?;
        }
    }

    /// Gives the tasks their inputs, and runs them until none has work left.
    async fn settle(&mut self, mut inputs: BTreeMap<i32, Input<'_>>) -> Result<(), RunError> {
        loop {
            let outputs = self.step_all(&inputs).await?;
            for Input { partition, records, .. } in std::mem::take(&mut inputs).into_values() {
                if self.runner.views.get(&partition.partition).is_some_and(|task| task.progress.is_halted) {
                    self.runner.has_changes = true;
                    continue;
                }
                self.runner
                    .offsets
                    .extend(records.last().map(|last| (partition.clone(), last.offset().0 + 1)));
            }

            for output in outputs {
                self.runner.has_changes |= output.has_worked;
                for (number, changes) in output.exchanged {
                    self.runner.views.entry(number).and_modify(|task| task.deliver(changes));
                }
                for problem in output.problems {
                    Box::pin(self.runner.log(&Problem::new(problem))).await?;
                }
            }

            if self.buffered_bytes() > self.runner.share.bytes()
                || self.last_commit.elapsed() > COMMIT_INTERVAL
            {
                self.commit_within().await?;
            }
            if !self.runner.views.values().any(ViewTask::has_work) {
                return Ok(());
            }
            if !self.view.definition.models.is_empty() {
                Box::pin(self.call_models()).await?;
            }
            tokio::task::yield_now().await;
        }
    }

    async fn step_all(&mut self, inputs: &BTreeMap<i32, Input<'_>>) -> Result<Vec<TaskOutput>, RunError> {
        let RunnerTasks { views, tasks, .. } = &mut *self.runner;
        let is_large = inputs.values().map(|input| input.records.len()).sum::<usize>() >= PARALLEL_RECORDS
            || views.values().map(ViewTask::mail_bytes).sum::<usize>() >= PARALLEL_BYTES
            || views.values().any(|task| task.progress.has_backlog);

        let mut steps = Vec::new();
        for ((number, view), task) in views.iter_mut().zip(tasks.values_mut()) {
            steps.push(step(view, &mut task.state, inputs.get(number).copied(), self.now, self.view));
        }
        if is_large {
            return self
                .host
                .in_parallel(steps, |step| self.host.handle.block_on(step))
                .into_iter()
                .collect();
        }
        futures_util::future::try_join_all(steps).await
    }

    async fn commit(&mut self) -> Result<(), RunError> {
        Box::pin(self.runner.commit(self.group.clone())).await?;
        self.runner.note_staleness(self.view);
        self.last_commit = Instant::now();
        Ok(())
    }

    /// Commits the state so far, and leaves the epoch open.
    pub(in crate::tasks) async fn commit_within(&mut self) -> Result<(), RunError> {
        if !self.runner.has_changes {
            return Ok(());
        }

        // Appended rows are final, so only the end of a transaction is worth waiting for.
        if !self.circuit.keeps_rows() && self.is_published() {
            if self.has_transactions && self.appended() - self.appended_before > ROWS_MAX as i64 {
                self.set_phase(EpochPhase::Split);
            }
            if !self.has_transactions || self.phase() == EpochPhase::Split {
                Box::pin(self.send_changes()).await?;
            }
        }
        self.store_and_commit().await
    }

    async fn store_and_commit(&mut self) -> Result<(), RunError> {
        let tasks = self.runner.views.values_mut().zip(self.runner.tasks.values_mut()).collect();
        let stored = self.host.in_parallel(tasks, |(view, task)| view.store(&mut task.state));
        stored.into_iter().collect::<Result<(), _>>().map_err(|failure| RunError::Query(failure.0))?;

        if self.phase() == EpochPhase::Closed {
            self.set_phase(EpochPhase::Open);
        }
        self.runner.has_changes = true;
        self.commit().await
    }

    /// Adds the unpublished changes to the transaction.
    async fn send_changes(&mut self) -> Result<(), RunError> {
        let mut _turn = None;
        if self.has_stored_records() {
            self.store_and_commit().await?;
            _turn = self.host.large_publication.acquire().await.ok();
        }

        for number in 0..self.view.tasks {
            while let Some((view, task)) =
                self.runner.views.get_mut(&number).zip(self.runner.tasks.get_mut(&number))
            {
                let is_stored = view.has_stored_records();
                for (key, value) in
                    view.take_records(&mut task.state).map_err(|failure| RunError::Query(failure.0))?
                {
                    self.runner.send_to(RESULT, number, Some(&key), value.as_deref()).await?;
                }
                if !is_stored {
                    break;
                }

                self.runner.has_changes = true;
                let is_full = self.runner.uncommitted_outputs > ROWS_MAX
                    || self.buffered_bytes() > KEY_BYTES_MAX
                    || self.runner.is_commit_due(Instant::now());
                if is_full && self.has_stored_records() {
                    self.set_phase(EpochPhase::Split);
                    self.commit().await?;
                }
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    /// Ends the epoch. Returns the number of published rows, unless there was nothing to commit.
    pub(in crate::tasks) async fn finish(&mut self) -> Result<Option<usize>, RunError> {
        self.halt_if_replaced().await?;

        if self.runner.has_changes {
            Box::pin(self.runner.renew_stable()).await;
        }
        self.send_changes().await?;
        self.set_phase(EpochPhase::Closed);
        let rows = self.runner.has_changes.then_some(self.runner.uncommitted_outputs);
        self.commit().await?;

        self.has_transactions = false;
        self.appended_before = self.appended();
        if !self.is_published() || self.runner.recovery.is_some() {
            Box::pin(self.runner.publish(self.view, &self.group)).await?;
            Box::pin(self.runner.end_recovery(self.group.clone(), true)).await?;
        }
        self.runner.purge(Instant::now());
        Ok(rows)
    }

    /// Gives the journal the stable offsets of a view that has become idle, frees its buffers, and purges its repartition topic. Returns whether more is left.
    pub(in crate::tasks) async fn tidy_up(&mut self) -> Result<bool, RunError> {
        self.runner.renew_stable().await;
        self.commit().await?;
        self.runner.purge(Instant::now());
        for (view, task) in self.runner.views.values_mut().zip(self.runner.tasks.values_mut()) {
            view.release_buffers(&mut task.state);
        }
        Ok(self.runner.purge.has_work())
    }
}

async fn read(task: &mut ViewTask, input: Input<'_>, view: &ViewJob) -> Result<(), RunError> {
    // The registry may answer the next time.
    task.circuit.read(input.topic, input.records).await.map_err(|failure| RunError::Query(failure.0))?;
    if !view.is_irreplaceable.load(Ordering::Relaxed) && task.circuit.refuse_outgrown() {
        task.progress.is_halted = true;
        task.progress.staleness = task.progress.staleness.max(Staleness::Narrow);
    }
    Ok(())
}

async fn step(
    task: &mut ViewTask,
    state: &mut TaskState,
    input: Option<Input<'_>>,
    now: i64,
    view: &ViewJob,
) -> Result<TaskOutput, RunError> {
    if let Some(input) = input.filter(|input| !input.is_queued) {
        read(task, input, view).await?;
    }

    let output = task.step(state, now, view.records_at_once.load(Ordering::Relaxed));
    state.take_failure().map_or(Ok(()), Err)?;
    output.map_err(stuck)
}
