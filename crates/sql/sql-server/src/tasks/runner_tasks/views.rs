//! Runs the tasks of a materialized view. Each has the state and the offsets of any task, and a circuit in place of operators.

use std::sync::atomic::Ordering;
use std::time::Instant;

use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerGroupMetadata, ConsumerRecord, ConsumerRecords};
use ottla_client::producer::ProducerRecord;
use ottla_sql::operators::{Failure, Problem};
use ottla_sql_state::views::{CircuitTask, Progress, Staleness, Step, Stepped};

use super::{RunnerTasks, YIELD_INTERVAL};
use crate::tasks::positions::Starts;
use crate::tasks::runner::RunError;
use crate::tasks::view_job::{STUCK, ViewJob};

/// The numbers of the repartition topic and the view's topic among the [outputs](crate::tasks::Job::outputs).
pub(in crate::tasks) const EXCHANGE: usize = 1;
pub(in crate::tasks) const RESULT: usize = 2;

/// Records of the repartition topic form one input up to this size.
const INPUT_BYTES: usize = 1 << 20;

pub(super) struct ViewTask {
    pub(super) circuit: Box<dyn CircuitTask>,
    pub(super) progress: Progress,
}

pub(super) fn stuck(Failure(cause): Failure) -> RunError {
    RunError::Query(format!("{STUCK}{cause}"))
}

impl RunnerTasks {
    /// Adds the circuits of newly assigned partitions.
    pub(super) async fn open_views(&mut self, view: &ViewJob, starts: &mut Starts) -> Result<(), RunError> {
        let circuit = view.circuit().await.map_err(RunError::Query)?;
        let has_new_result = starts.recovery.as_ref().is_some_and(|recovery| recovery.has_new_result);
        // The problems name the remedies for queries, and a view has its own.
        let has_diverged = !std::mem::take(&mut starts.problems).is_empty()
            || starts.has_new_input
            || has_new_result && !circuit.keeps_rows();
        for (partition, position) in &starts.positions {
            let new = || ViewTask {
                circuit: std::sync::Arc::clone(circuit).task(
                    partition.partition,
                    view.tasks,
                    view.registry.clone(),
                ),
                progress: Progress::default(),
            };
            let progress = &mut self.views.entry(partition.partition).or_insert_with(new).progress;
            *progress = Progress::read(&position.metadata).unwrap_or_else(|| progress.clone());
            progress.is_published &= !has_new_result || !circuit.keeps_rows();
            if has_diverged {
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
        for part in records.partitions() {
            let (partition, records) = (part.partition(), part.iter().collect::<Vec<_>>());
            let Some(input) = self.job.input_of(&partition.topic) else { continue };
            for records in records.chunks(view.records_at_once.load(Ordering::Relaxed)) {
                let taken = if input == self.job.plan.inputs.len() {
                    self.receive(partition, records, &group).await
                } else {
                    self.read(input, partition, records, &group).await
                };
                match taken {
                    Err(RunError::Query(ref cause))
                        if records.len() > 1
                            && let Some(cause) = cause.strip_prefix(STUCK) =>
                    {
                        view.records_at_once.store(records.len().div_ceil(16), Ordering::Relaxed);
                        return Err(RunError::Query(format!(
                            "{cause}; it tries again with fewer records at once"
                        )));
                    }
                    taken => taken?,
                }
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
        for task in self.views.values().filter(|task| task.progress.staleness != Staleness::None) {
            let mut rebuild = view.rebuild.lock();
            let sources = rebuild.get_or_insert_with(|| task.circuit.next_sources());
            if task.progress.staleness == Staleness::Diverged {
                // Their offsets may be those of a topic that is gone.
                sources.iter_mut().for_each(|source| source.truncations.clear());
            }
        }
        Ok(())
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
            let skipped = self
                .recovery
                .as_ref()
                .and_then(|recovery| recovery.skipped.get(&partition.partition))
                .map_or(&[][..], Vec::as_slice);
            let counts = |record: &&ConsumerRecord<'_>| {
                let offset = record.offset().0;
                skipped
                    .get(skipped.partition_point(|range| range.end <= offset))
                    .is_none_or(|range| offset < range.start)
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
            let mut step =
                Step::new(&mut task.state, &mut view.progress, ottla_io::now_ms().saturating_mul(1000));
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
            let buffered: usize = self.tasks.values().map(|task| task.state.buffered_bytes()).sum();
            if buffered > self.share.bytes() || self.is_commit_due(Instant::now()) {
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
        let record = ProducerRecord {
            topic: &self.job.outputs[output],
            partition: Some(partition),
            key,
            value,
            ..ProducerRecord::default()
        };
        let delivery = match self.producer.try_send(&record)? {
            Some(delivery) => delivery,
            None => self.producer.send(&record).await?,
        };
        self.deliveries.push((output, delivery));
        Ok(())
    }
}
