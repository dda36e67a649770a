//! Runs the tasks of a materialized view. Each has the state and the offsets of any task, and a circuit in place of operators.
//!
//! The tasks of a distributed view exchange their changes through its repartition topic. The other views run in [epochs](super::epochs).

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerGroupMetadata, ConsumerRecord, ConsumerRecords};
use ottla_client::producer::ProducerRecord;
use ottla_record::Header;
use ottla_sql::operators::{Failure, Problem};
use ottla_sql_state::views::{
    EpochPhase, Progress, Staleness, Step, Stepped, ViewSource, ViewTask, split_order,
};

use super::processor::{Done, LocalDone, Processor, Tuning};
use super::{LastChanges, RunnerTasks, YIELD_INTERVAL};
use crate::tasks::positions::Starts;
use crate::tasks::runner::{Job, RunError, VIEW_RECORD_BYTES_MAX};
use crate::tasks::view_job::{RECORDS_MAX, STUCK, ViewJob, Visibility};

/// The numbers of the repartition topic and the view's topic among the [outputs](crate::tasks::Job::outputs).
pub(in crate::tasks) const EXCHANGE: usize = 1;
pub(in crate::tasks) const RESULT: usize = 2;

type ResultValue<'a> = (Cow<'a, [u8]>, Option<&'a [u8]>);

/// Records of the repartition topic form one input up to this size.
const INPUT_BYTES: usize = 1 << 20;

/// A transaction waits for its records after this many, which limits the memory for their results.
const DELIVERIES_MAX: usize = 1 << 17;

pub(super) fn stuck(Failure(cause): Failure) -> RunError {
    RunError::Query(format!("{STUCK}{cause}"))
}

/// Lowers the size of the next steps after a failure, since that may be its cause.
pub(super) fn with_fewer_records(view: &ViewJob, records: usize, error: RunError) -> RunError {
    match error {
        RunError::Query(ref cause)
            if records > 1
                && let Some(cause) = cause.strip_prefix(STUCK) =>
        {
            view.records_at_once.store(records.div_ceil(16), Ordering::Relaxed);
            RunError::Query(format!("{cause}; retrying with a smaller batch of records"))
        }
        error => error,
    }
}

impl Processor for ViewJob {
    fn tuning(&self) -> Tuning {
        Tuning {
            batch_bytes: 128 << 10,
            buffer_bytes: 32 << 20,
            record_bytes_max: VIEW_RECORD_BYTES_MAX,
            poll_records_max: RECORDS_MAX,
            // A view that replaces another one writes all its rows between two polls.
            poll_interval_max: Duration::from_hours(6),
            commits_backlog_seldom: true,
        }
    }

    fn repeats_rows(&self) -> bool {
        false
    }

    fn prepare<'a>(&'a self, _: &'a Job) -> Done<'a> {
        Box::pin(async { self.circuit().await.map(drop).map_err(RunError::Query) })
    }

    fn open<'a>(&'a self, runner: &'a mut RunnerTasks, starts: &'a mut Starts) -> Done<'a> {
        Box::pin(runner.open_views(self, starts))
    }

    fn repair_result<'a>(
        &'a self,
        runner: &'a mut RunnerTasks,
        group: &'a ConsumerGroupMetadata,
    ) -> Done<'a> {
        Box::pin(runner.take_rows_back(self, group))
    }

    fn process<'a>(
        &'a self,
        runner: &'a mut RunnerTasks,
        consumer: &'a Consumer,
        records: &'a ConsumerRecords,
        is_paused: bool,
    ) -> LocalDone<'a> {
        // A paused view does not follow the clock either.
        Box::pin(async move {
            if is_paused && records.is_empty() {
                Ok(())
            } else {
                runner.process_view(self, consumer, records).await
            }
        })
    }

    fn end_commit<'a>(&'a self, runner: &'a mut RunnerTasks, changelogs: LastChanges) -> Done<'a> {
        Box::pin(async move {
            let mut visibility = self.commits[runner.member.number].write().await;
            *visibility = Visibility::Nothing;
            runner.end_commit(changelogs).await?;

            let of_task = |task: &ViewTask| match task.progress.phase {
                EpochPhase::Closed => Visibility::All,
                _ if task.progress.is_published => Visibility::Keys,
                _ => Visibility::Nothing,
            };
            *visibility = runner.views.values().map(of_task).min().unwrap_or(Visibility::All);
            drop(visibility);

            if let Some(host) = &runner.job.host {
                let sent = runner.producer.metrics().bytes_sent.value();
                host.charge(
                    runner.job.owner.caller(),
                    (sent - std::mem::replace(&mut runner.charged_bytes, sent)) as usize,
                )
                .await;
            }
            Ok(())
        })
    }
}

impl RunnerTasks {
    /// Adds the circuits of newly assigned partitions.
    pub(super) async fn open_views(&mut self, view: &ViewJob, starts: &mut Starts) -> Result<(), RunError> {
        let circuit = view.circuit().await.map_err(RunError::Query)?;
        if self.job.host.is_none()
            && (view.definition.emit.is_alert()
                || !circuit.timed_sources().is_empty()
                || !view.models.is_empty())
        {
            return Err(stuck(Failure(
                "watermarks, alerts and models are not supported with ottla.legacy=distributed-views"
                    .to_owned(),
            )));
        }

        let has_new_result = starts.recovery.as_ref().is_some_and(|recovery| recovery.has_new_result);
        // The problems name the remedies for queries, and a view has its own.
        let has_diverged = !std::mem::take(&mut starts.problems).is_empty()
            || starts.has_new_input
            || has_new_result && !circuit.keeps_rows();
        for (partition, position) in &starts.positions {
            let new = || {
                let task = Arc::clone(circuit).task(partition.partition, view.tasks, view.registry.clone());
                ViewTask::open(Arc::clone(circuit), task, &self.tasks[&partition.partition].state)
            };
            let progress = &mut self.views.entry(partition.partition).or_insert_with(new).progress;
            *progress = Progress::read(&position.metadata).unwrap_or_else(|| progress.clone());
            progress.is_published &= !has_new_result || !circuit.keeps_rows();
            // Only a runner with epochs can continue an open one.
            let is_cut_off =
                self.job.host.is_none() && std::mem::take(&mut progress.phase) != EpochPhase::Closed;
            progress.has_gap |=
                self.job.host.is_none() && view.definition.inherits() && !progress.has_inherited;
            if has_diverged || is_cut_off {
                progress.staleness = Staleness::Diverged;
            }
        }
        Ok(())
    }

    /// A partition has lost records that the view needs, or has read.
    pub(super) fn set_diverged(&mut self, number: i32) {
        self.views.entry(number).and_modify(|task| task.progress.staleness = Staleness::Diverged);
    }

    /// Processes all these records, and whatever else the tasks have to do.
    pub(super) async fn process_view(
        &mut self,
        view: &ViewJob,
        consumer: &Consumer,
        records: &ConsumerRecords,
    ) -> Result<(), RunError> {
        let group = consumer.group_metadata()?;
        Box::pin(self.publish(view, &group)).await?;
        self.now_ms = ottla_io::now_ms();
        for part in records.partitions() {
            let (partition, records) = (part.partition(), part.iter().collect::<Vec<_>>());
            let Some(input) = self.job.input_of(&partition.topic) else { continue };
            for records in records.chunks(view.records_at_once.load(Ordering::Relaxed)) {
                let taken = if input == self.job.plan.inputs.len() {
                    self.receive(partition, records, &group).await
                } else {
                    self.read(input, partition, records, &group).await
                };
                taken.map_err(|error| with_fewer_records(view, records.len(), error))?;
            }
        }
        for number in self.views.keys().copied().collect::<Vec<_>>() {
            self.run_view(number, None, &group).await?;
        }
        if let Some(recovery) = &mut self.recovery {
            let position = |number: i32| {
                self.offsets.get(&TopicPartition::new(self.job.outputs[EXCHANGE].as_str(), number))
            };
            recovery.skipped.retain(|number, ranges| {
                ranges.last().zip(position(*number)).is_some_and(|(last, next)| *next < last.end)
            });
        }
        self.note_staleness(view);
        Ok(())
    }

    /// Tells the server about the problems of the tasks, and asks it for a new build if one is stale.
    pub(super) fn note_staleness(&self, view: &ViewJob) {
        let tasks = || self.views.values().map(|task| &task.progress);
        let staleness = tasks().map(|task| task.staleness).max().unwrap_or_default();
        let lacks_snapshot = tasks().any(|task| task.awaited_snapshots != 0);
        let has_bad_rows = tasks().map(|task| task.left_out).sum::<i64>() > 0
            || tasks().any(|task| {
                task.has_gap
                    || task.has_overlap
                    || task.lacks_displaced
                    || task.misfits + task.latest_misfits > 0
            });
        view.lacks_snapshot.store(lacks_snapshot, Ordering::Relaxed);
        view.late_records.store(tasks().map(|task| task.late).sum(), Ordering::Relaxed);
        view.watermark.store(tasks().next().map_or(0, |task| task.watermark), Ordering::Relaxed);
        view.is_degraded
            .store(has_bad_rows || lacks_snapshot || staleness != Staleness::None, Ordering::Relaxed);
        if staleness == Staleness::None {
            return;
        }

        let mut sources = view.definition.sources.clone();
        for task in self.views.values() {
            for ((next, found), own) in
                sources.iter_mut().zip(task.circuit.next_sources()).zip(&view.definition.sources)
            {
                // The task that has met a snapshot knows best.
                if found != *own && next.truncations == own.truncations {
                    *next = found;
                }
            }
        }
        if staleness == Staleness::Diverged {
            sources.iter_mut().for_each(ViewSource::forget_offsets);
        }

        // A restarted task has not read the records again that call for other columns.
        let mut rebuild = view.rebuild.lock();
        if rebuild.is_none() || sources != view.definition.sources {
            *rebuild = Some(sources);
            self.job.view_changes.notify_one();
        }
    }

    /// Processes records of a source.
    async fn read(
        &mut self,
        input: usize,
        partition: &TopicPartition,
        records: &[ConsumerRecord<'_>],
        group: &ConsumerGroupMetadata,
    ) -> Result<(), RunError> {
        let Some((task, last)) = self.views.get_mut(&partition.partition).zip(records.last()) else {
            return Ok(());
        };
        self.job.status.add_records(records.len());
        // The registry may answer the next time.
        task.circuit.read(input, records).await.map_err(|failure| RunError::Query(failure.0))?;
        self.run_view(partition.partition, Some((partition, last.offset().0 + 1)), group).await
    }

    /// Processes records of the repartition topic.
    async fn receive(
        &mut self,
        partition: &TopicPartition,
        mut records: &[ConsumerRecord<'_>],
        group: &ConsumerGroupMetadata,
    ) -> Result<(), RunError> {
        while let Some(task) = self.views.get_mut(&partition.partition).filter(|_| !records.is_empty()) {
            let mut bytes = 0;
            let fits = |record: &&ConsumerRecord<'_>| {
                let before = bytes;
                bytes += record.value().map_or(0, <[u8]>::len);
                before < INPUT_BYTES
            };
            let (input, rest) = records.split_at(records.iter().take_while(fits).count());
            let counts = |record: &&ConsumerRecord<'_>| {
                self.recovery.as_ref().is_none_or(|recovery| !recovery.skips(record))
            };
            task.circuit.receive(&mut input.iter().filter(counts).filter_map(ConsumerRecord::value));
            self.run_view(
                partition.partition,
                Some((partition, input[input.len() - 1].offset().0 + 1)),
                group,
            )
            .await?;
            records = rest;
        }
        Ok(())
    }

    /// Takes steps until a task has nothing to do. `input` has the position after its queued input.
    async fn run_view(
        &mut self,
        number: i32,
        input: Option<(&TopicPartition, i64)>,
        group: &ConsumerGroupMetadata,
    ) -> Result<(), RunError> {
        let mut last_yield = Instant::now();
        while let Some((task, view)) = self.tasks.get_mut(&number).zip(self.views.get_mut(&number)) {
            let mut step = Step::new(&mut task.state, &mut view.progress, self.now_ms.saturating_mul(1000));
            let stepped = view.circuit.step(&mut step);
            let Step { exchanged, records, problems, .. } = step;
            task.state.take_failure().map_or(Ok(()), Err)?;
            match (stepped.map_err(stuck)?, input) {
                (Stepped::Nothing, _) => break,
                (Stepped::Input, Some((partition, next))) => _ = self.offsets.insert(partition.clone(), next),
                _ => {}
            }
            self.has_changes = true;
            for (partition, value) in &exchanged {
                self.send_to(EXCHANGE, *partition, None, Some(value)).await?;
            }
            for (key, value) in &records {
                self.send_to(RESULT, number, Some(key), value.as_deref()).await?;
            }
            for problem in problems {
                self.log(&Problem::new(problem)).await?;
            }
            if self.buffered_bytes() > self.share.bytes() || self.is_commit_due(Instant::now()) {
                self.commit(group.clone()).await?;
            }
            if last_yield.elapsed() > YIELD_INTERVAL {
                tokio::task::yield_now().await;
                last_yield = Instant::now();
            }
        }
        Ok(())
    }

    pub(super) async fn send_to(
        &mut self,
        output: usize,
        partition: i32,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
    ) -> Result<(), RunError> {
        self.begin()?;
        self.uncommitted_outputs += 1;
        let split = |value| {
            if output == RESULT { self.result_value(value) } else { Ok((Cow::Borrowed(value), None)) }
        };
        let (value, order) = value.map(split).transpose()?.unzip();
        let order =
            order.flatten().map(|order| Header { key: ottla_sql_state::ORDER_HEADER, value: Some(order) });
        let record = ProducerRecord {
            headers: order.as_slice(),
            topic: &self.job.outputs[output],
            partition: Some(partition),
            key,
            value: value.as_deref(),
            ..ProducerRecord::default()
        };
        let delivery = match self.producer.try_send(&record)? {
            Some(delivery) => delivery,
            None => self.producer.send(&record).await?,
        };
        self.deliveries.push((output, delivery));
        self.has_written_rows = true;

        if self.deliveries.len() >= DELIVERIES_MAX {
            self.producer.flush().await;
            Box::pin(self.check_deliveries()).await?;
        }
        Ok(())
    }

    /// The value of the record for a row, and its header for the order.
    pub(super) fn result_value<'a>(&self, row: &'a [u8]) -> Result<ResultValue<'a>, RunError> {
        let (row, order) = split_order(row);
        let value = self.job.view.as_ref().map_or(Ok(Cow::Borrowed(row)), |view| view.encoded(row));
        Ok((value.map_err(RunError::Query)?, order))
    }
}
