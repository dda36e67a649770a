//! Runs a task of a source: it reads another system, and its records go to topics.

use std::sync::Arc;

use ottla_connect_core::{COPY_HEADER, CopyMark, Source, TaskContext, TaskError, Warnings, Work};
use ottla_connect_data::{ByteString, SourceOffset, SourceRecord};
use ottla_debezium::anew::{AnewMode, AnewSettings};
use tokio::time::{Instant, sleep_until};

use super::clients::Clients;
use super::offsets::read_offsets;
use super::overlaps::{Overlaps, SnapshotRow, has_had_records};
use super::pipeline::{Pipeline, Refusal, Written};
use super::recreated::{RecreatedTopics, is_repeat, mark_as_overlap};
use super::source_progress::SourceProgress;
use super::source_topics::ClusterTopics;
use super::source_writer::SourceWriter;
use super::task::{Order, Task};
use super::truncates::{self, Obstacle, truncated_table};

/// So many bytes of its log a source returns at a time, unless a single record has more. Records of small rows need some
/// thirty times as much memory.
const ROOM: usize = 64 << 10;

const SPLIT_TRANSACTION: &str = "a database transaction took more than half of the transaction timeout to copy, so consumers and views have \
    seen it in parts; nothing is lost, and you can raise the limit with producer.override.transaction.timeout.ms";

type Start = fn(TaskContext) -> Work<'static, Box<dyn Source>>;

/// Runs the task until it is told to stop.
pub(super) async fn run(task: &mut Task, mut context: TaskContext, start: Start) -> Result<(), TaskError> {
    let pipeline = task.pipeline(&context.settings)?;
    // The positions are read after the last transaction of this task was decided, which opening the writer does.
    let clients = Clients::new(&task.worker, &task.owner.caller, &context.settings);
    let writer = SourceWriter::open(task, clients.admin()?, &context.settings).await?;
    let topic = super::source_writer::offsets_topic(&task.worker, &context.settings);
    let stored = read_offsets(&task.worker, &clients, &topic, &task.id.connector).await?;
    context.offsets = stored.into_iter().map(|(key, offset)| (key.partition, offset)).collect();
    context.topics = Some(Arc::new(ClusterTopics::new(task, clients.clone(), context.warnings.clone())));
    let progress = SourceProgress::new(context.offsets.iter().map(|(_, offset)| offset));
    let warnings = context.warnings.clone();
    let overlaps = Overlaps::new(&context.settings, warnings.clone());
    let deletes_keys = AnewSettings::read(&context.settings).mode == AnewMode::Auto;
    let source = tokio::select! {
        source = start(context) => source?,
        () = task.stopped() => return Ok(()),
    };
    task.show().await;
    let partition = source.idle_partition().map(Arc::new);
    let reading = Reading {
        writer,
        clients,
        pipeline,
        partition,
        progress,
        overlaps,
        recreated: RecreatedTopics::default(),
        warnings,
        splits_transaction: false,
        deletes_keys,
    };
    reading.run(task, source).await
}

struct Reading {
    writer: SourceWriter,
    clients: Clients,
    pipeline: Pipeline,
    /// Where positions belong that come without a record.
    partition: Option<Arc<SourceOffset>>,
    progress: SourceProgress,
    overlaps: Overlaps,
    recreated: RecreatedTopics,
    warnings: Warnings,
    /// Whether the written records end within a transaction of the source.
    splits_transaction: bool,
    /// Whether tombstones replace a truncate that a compacted topic cannot take.
    deletes_keys: bool,
}

impl Reading {
    async fn run(mut self, task: &mut Task, mut source: Box<dyn Source>) -> Result<(), TaskError> {
        let ended = self.copy(task, &mut *source).await;
        if ended.is_ok() {
            // Records that are read but not committed would only be read again.
            if self.hold_limit().is_none()
                && let Err(error) = self.writer.commit(task).await
            {
                tracing::debug!(
                    ?error,
                    connector = task.id.connector,
                    "the last records will be read again later"
                );
            }
            if let Some(offset) = self.writer.take_committed() {
                source.committed(&offset);
            }
        }
        let stopped = source.stop().await;
        self.writer.close().await;
        ended.and(stopped)
    }

    async fn copy(&mut self, task: &mut Task, source: &mut dyn Source) -> Result<(), TaskError> {
        let begin = Instant::now();
        loop {
            task.check_rights()?;
            let start = Instant::now();
            let Some(batch) = self.next(task, source).await? else { return Ok(()) };
            let took = start.elapsed();
            if !batch.is_empty() {
                task.meter.note(|metrics, now| metrics.handle_batch(batch.len(), took, now));
                task.meter.note_delay(&batch);
            }
            let is_idle = batch.is_empty();
            for record in batch {
                self.write(task, record).await?;
            }
            self.splits_transaction = source.splits_transaction();
            if is_idle
                && let Some(offset) = source.idle_offset()
                && let Some(partition) = &self.partition
            {
                self.writer.advance(partition, &Arc::new(offset))?;
            }
            if let Some((partition, notes)) = source.notes() {
                self.writer.note(partition, notes)?;
            }
            // Users see a warning before the offset that passes its cause is stored.
            task.show().await;
            match self.hold_limit() {
                Some(limit) if Instant::now() < limit => {}
                Some(_) => self.commit(task).await?,
                None => self.writer.commit_if_due(task).await?,
            }
            let mut works = is_idle && SourceProgress::is_idle(took, begin.elapsed());
            if let Some(offset) = self.writer.take_committed() {
                source.committed(&offset);
                works |= self.progress.has_moved(&offset, begin.elapsed());
            }
            if works {
                task.works().await;
            }
        }
    }

    /// Until when a commit waits, so that readers see a transaction of the source as a whole.
    fn hold_limit(&self) -> Option<Instant> {
        self.writer.hold_limit().filter(|_| self.splits_transaction)
    }

    async fn commit(&mut self, task: &Task) -> Result<(), TaskError> {
        if self.hold_limit().is_some() {
            self.warnings.incident("split-transaction", SPLIT_TRANSACTION);
        }
        self.writer.commit(task).await
    }

    /// The next records; none if the task is told to stop. Commits meanwhile, since the source may wait for long. A call
    /// of the source is never given up before its end, or it could lose records.
    async fn next(
        &mut self,
        task: &mut Task,
        source: &mut dyn Source,
    ) -> Result<Option<Vec<SourceRecord>>, TaskError> {
        let mut orders = task.orders.clone();
        let mut next = source.next(ROOM);
        let batch = loop {
            let due = self.hold_limit().or_else(|| self.writer.idle_due());
            tokio::select! {
                // Records that are there go into the open transaction.
                biased;
                batch = &mut next => break batch?,
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => self.commit(task).await?,
                changed = orders.changed() => {
                    if changed.is_err() || task.is_stopped() {
                        return Ok(None);
                    }
                    task.show().await;
                }
            }
        };
        drop(next);
        // A paused task holds the records that had been on their way. It first completes a transaction that it has begun to write.
        while *task.orders.borrow() == Order::Pause && self.hold_limit().is_none() {
            source.pause();
            self.writer.commit(task).await?;
            task.show().await;
            let _ = task.orders.changed().await;
        }
        Ok((!task.is_stopped()).then_some(batch))
    }

    async fn write(&mut self, task: &Task, record: SourceRecord) -> Result<(), TaskError> {
        let SourceRecord { mut record, source_partition, source_offset } = record;
        let topic = record.topic.clone();
        // The truncate that only says that a table is there removes no rows.
        let mark =
            record.headers.last(COPY_HEADER).and_then(|mark| CopyMark::read(mark.value.as_str()?.as_bytes()));
        let ends_copy = mark.as_ref().is_some_and(|mark| mark.is_last);
        let is_harmless = mark.is_some_and(|mark| mark.empty.is_some() && !mark.has_surplus);
        let truncated = truncated_table(&record);
        let snapshot_row = SnapshotRow::take(&mut record);
        if snapshot_row.is_some_and(|row| row.is_first) {
            self.overlaps.begin_read();
        }

        let notes_topic = self.overlaps.has_repeats() && (ends_copy || !self.writer.has_used(&topic));

        match (self.pipeline.write(record).await, truncated) {
            (Err(Refusal::Task(error)), _) => return Err(error),
            (Ok(Some(written)), Some(table)) => {
                Box::pin(self.write_truncate(task, &written, &table, is_harmless)).await?
            }
            (_, Some(_)) if is_harmless => {}
            (Ok(None) | Err(Refusal::Record(_)), Some(table)) => {
                Obstacle::Transform.report(&table, &self.warnings)
            }
            (Ok(Some(mut written)), None) => {
                if snapshot_row.is_some() {
                    if !self.overlaps.knows(&written.topic) {
                        Box::pin(self.inspect_topic(task, &written.topic)).await?;
                    }
                    self.overlaps.mark(&mut written);
                } else {
                    self.overlaps.note_change(&written.topic);
                }
                if is_repeat(&written)
                    && Box::pin(self.recreated.contains(&self.writer.admin, task, &written.topic)).await
                {
                    mark_as_overlap(&mut written);
                }
                self.writer.send(&written, task).await?;
            }
            (Ok(None), None) => {}
            (Err(Refusal::Record(failure)), None) => {
                Box::pin(self.writer.leave_out(task, &topic, &failure)).await?;
            }
        }

        if notes_topic && self.writer.has_used(&topic) {
            Box::pin(self.recreated.note(&self.writer.admin, task, &topic, ends_copy)).await;
        }
        if snapshot_row.is_some_and(|row| row.is_last) {
            self.overlaps.end_snapshot();
        }
        self.writer.advance(&source_partition, &source_offset)?;
        self.partition = Some(source_partition);
        Ok(())
    }

    /// Finds out whether the snapshot overlaps the records of a topic.
    async fn inspect_topic(&mut self, task: &Task, topic: &ByteString) -> Result<(), TaskError> {
        let has_used = self.writer.has_used(topic);
        let is_new = self.writer.prepare_topic(topic, task).await?;
        let has_records = has_used
            || !is_new
                && has_had_records(&self.writer.admin, &self.clients, topic, self.progress.has_run()).await;
        self.overlaps.add_topic(topic.clone(), has_records);
        Ok(())
    }

    /// Writes a tombstone for each key in the topic of an event. Returns `false` if the connector cannot read it.
    async fn delete_keys(&mut self, task: &Task, event: &Written) -> Result<bool, TaskError> {
        self.writer.flush().await;
        let Ok(mut reader) =
            truncates::TopicKeys::open(&self.writer.admin, &self.clients, &event.topic).await
        else {
            return Ok(false);
        };
        loop {
            let keys = match reader.next().await {
                Ok(Some(keys)) => keys,
                end => return Ok(end.is_ok()),
            };
            for (partition, key) in keys {
                // With the mark of an empty snapshot, each would begin another.
                let tombstone = Written {
                    topic: event.topic.clone(),
                    partition: Some(partition),
                    timestamp: event.timestamp,
                    key: Some(key),
                    value: None,
                    headers: Vec::new(),
                };
                self.writer.send(&tombstone, task).await?;
            }
            if self.writer.hold_limit().is_some_and(|limit| Instant::now() >= limit) {
                self.commit(task).await?;
            }
        }
    }

    async fn write_truncate(
        &mut self,
        task: &Task,
        event: &Written,
        table: &str,
        is_harmless: bool,
    ) -> Result<(), TaskError> {
        self.writer.prepare_topic(&event.topic, task).await?;
        let obstacle = truncates::obstacle(&self.writer.admin, &event.topic).await?;
        let is_refused = obstacle == Some(Obstacle::Compaction) && event.key.is_none();
        if is_refused && self.deletes_keys && self.delete_keys(task, event).await? {
            return Ok(());
        }

        if let Some(obstacle) = obstacle.filter(|_| !is_harmless) {
            obstacle.report(table, &self.warnings);
        }
        if is_refused {
            return Ok(());
        }
        self.writer.send(event, task).await
    }
}
