//! Looks after a sink that writes batches: it commits their notes before they are written, and makes dead letters of the records that the
//! target refuses.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::Consumer;
use ottla_client::{Admin, TopicPartition};
use ottla_connect_core::{FoundPosition, Prepared, RefusedDelivery, Sealing, Stage, TaskError};
use ottla_record::Offset;
use tokio::time::Instant;

use super::pipeline::Failure;
use super::sink::{CONNECT_EXCEPTION, Partition, Writing, consumer_error};
use super::task::Task;
use super::worker::kafka_error;

/// For how long a refused record is looked for.
const REREAD_LIMIT: Duration = Duration::from_secs(30);

/// After so long the task polls again, or it would lose its partitions. The other batches wait for the next flush.
const WRITING_LIMIT: Duration = Duration::from_secs(30);

impl Writing {
    /// Whether the sink's rows fill the task's memory; none for sinks without batches.
    pub(super) fn has_full_batches(&mut self) -> Option<bool> {
        let held = self.sink.batches()?.held_bytes();
        self.memory.clear();
        // The first bytes always have room.
        Some(!(self.memory.take(1) && self.memory.take(held)))
    }

    /// Writes the batches that are due. Within a rebalance there is no `task` to make dead letters, so writing ends at the first.
    pub(super) async fn write_batches(
        &mut self,
        task: Option<&Task>,
        consumer: &mut Consumer,
        sealing: Sealing,
    ) -> Result<(), TaskError> {
        let Some(batches) = self.sink.batches() else { return Ok(()) };
        batches.seal(sealing);
        for found in batches.take_found_positions() {
            let offset = self.pipeline.shifts.undo(&found.partition, found.offset);
            self.unchecked.push(FoundPosition { offset, ..found });
        }
        if !self.unchecked.is_empty() {
            check_positions(&self.clients.admin()?, &self.unchecked).await?;
            self.unchecked.clear();
        }
        let (deadline, mut reader) = (Instant::now() + WRITING_LIMIT, None);
        loop {
            if !self.late_refusals.is_empty() {
                let Some(task) = task else { return Ok(()) };
                let reader = match &mut reader {
                    Some(reader) => reader,
                    None => reader.insert(self.reader(task)?),
                };
                self.make_letters(task, reader).await?;
            }
            if sealing != Sealing::Last && Instant::now() > deadline {
                return Ok(());
            }
            let Some(batches) = self.sink.batches() else { return Ok(()) };
            match batches.prepare().await? {
                Prepared::Nothing => return Ok(()),
                // A task that has lost its partitions cannot commit, and so writes nothing new.
                Prepared::Announced if !self.commit(consumer).await? => return Ok(()),
                Prepared::Announced | Prepared::Ready => {}
            }
            if let Some(batches) = self.sink.batches() {
                self.late_refusals = batches.write().await?;
            }
        }
    }

    /// A consumer without a group.
    fn reader(&self, task: &Task) -> Result<Consumer, TaskError> {
        let fixed = vec![
            ("client.id", format!("connector-dlq-consumer-{}-{}", task.id.connector, task.id.task)),
            ("enable.auto.commit", "false".to_owned()),
            ("auto.offset.reset", "earliest".to_owned()),
        ];
        self.clients.consumer(&[], fixed)
    }

    /// Reads the refused records once more: keeping each record until its batch is written would double the memory.
    async fn make_letters(&mut self, task: &Task, reader: &mut Consumer) -> Result<(), TaskError> {
        let mut partitions: BTreeMap<Partition, BTreeMap<i64, String>> = BTreeMap::new();
        for RefusedDelivery { partition, offset, cause } in std::mem::take(&mut self.late_refusals) {
            let offset = self.pipeline.shifts.undo(&partition, offset);
            partitions.entry(partition).or_default().insert(offset, cause);
        }
        for ((topic, index), mut causes) in partitions {
            let place = TopicPartition::new(&*topic, index);
            if self.topics.is_gone(&place) {
                let text = format!(
                    "{topic} was deleted before rejected records could be written to the dead-letter topic, so they are lost"
                );
                self.topics.warnings.incident(format!("deleted-letters:{topic}"), text);
                continue;
            }
            reader.assign([place.clone()]).await.map_err(|error| consumer_error(&error))?;
            while let Some((&first, _)) = causes.first_key_value() {
                reader.seek(&place, Offset(first)).map_err(|error| consumer_error(&error))?;
                let polled = reader.poll(REREAD_LIMIT).await.map_err(|error| consumer_error(&error))?;
                for record in polled.iter() {
                    let Some(cause) = causes.remove(&record.offset().0) else { continue };
                    let class = task.built_in.class.class;
                    let failure =
                        Failure { stage: Stage::TaskPut, class, exception: CONNECT_EXCEPTION, cause };
                    self.leave_out(task, &record, &failure).await?;
                }
                // If the topic has lost the record, the next start does not meet it either.
                if let Some(cause) = causes.get(&first) {
                    return Err(TaskError::retriable(format!(
                        "record {first} of {topic}-{index} was rejected: {cause}"
                    )));
                }
            }
        }
        Ok(())
    }
}

/// A position beyond the end belongs to another topic of the same name. The sink would leave out new records in silence.
async fn check_positions(admin: &Admin, found: &[FoundPosition]) -> Result<(), TaskError> {
    for FoundPosition { table, partition: (topic, index), offset } in found {
        let partition = TopicPartition::new(&**topic, *index);
        let ends = admin
            .list_offsets([(partition, OffsetSpec::Latest)].into(), IsolationLevel::ReadUncommitted)
            .await;
        let end = ends.into_values().next().transpose().map_err(|error| kafka_error(error.code(), &error))?;
        if let Some(end) = end.map(|end| end.offset).filter(|end| end.0 < *offset) {
            return Err(TaskError::Stop(format!(
                "the table {table} contains the records of {topic}-{index} up to offset {offset}, but that partition ends at {}: the topic \
                 was recreated, or is in another cluster; use a different connector name",
                end.0
            )));
        }
    }
    Ok(())
}
