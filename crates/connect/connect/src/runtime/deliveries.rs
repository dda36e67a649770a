//! Looks after a sink whose records are still on their way when `put` returns: it reads on while they fit into memory, makes dead letters of
//! those that are refused, and keeps with each committed offset which records behind it are done.

use std::collections::BTreeMap;

use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerRecord, Offsets, PartitionRecords};
use ottla_connect_core::{DeliveryNews, RefusedDelivery, Stage, TaskError};
use ottla_connect_data::ByteString;

use super::pipeline::Failure;
use super::sink::{CONNECT_EXCEPTION, Partition, Writing};
use super::task::Task;

/// What a record takes besides its bytes.
const RECORD_BYTES: usize = 300;

/// The records on their way, as Kafka has them: any of them may become a dead letter.
#[derive(Default)]
pub(super) struct KeptRecords {
    partitions: BTreeMap<Partition, BTreeMap<i64, PartitionRecords>>,
    bytes: usize,
}

impl KeptRecords {
    fn add(&mut self, record: &ConsumerRecord<'_>) {
        let partition = (ByteString::from(record.topic()), record.partition());
        let kept = self.partitions.entry(partition).or_default();
        self.bytes += bytes_of(record);
        if let Some(before) = kept.insert(record.offset().0, record.detached()) {
            self.bytes -= before.iter().map(|record| bytes_of(&record)).sum::<usize>();
        }
    }

    fn remove(&mut self, partition: &Partition, offset: i64) -> Option<PartitionRecords> {
        let record = self.partitions.get_mut(partition)?.remove(&offset)?;
        self.bytes -= record.iter().map(|record| bytes_of(&record)).sum::<usize>();
        Some(record)
    }

    fn forget(&mut self, partition: &Partition) {
        for record in self.partitions.remove(partition).into_iter().flat_map(BTreeMap::into_values) {
            self.bytes -= record.iter().map(|record| bytes_of(&record)).sum::<usize>();
        }
    }
}

/// The memory for a record: the sink has its content as well.
fn bytes_of(record: &ConsumerRecord<'_>) -> usize {
    let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let headers: usize = record.headers().map(|(key, value)| key.len() + length(value)).sum();
    2 * (length(record.key()) + length(record.value()) + headers) + RECORD_BYTES
}

impl Writing {
    /// Keeps records that the sink has taken.
    pub(super) fn keep(&mut self, records: &[ConsumerRecord<'_>], is_out: &[bool]) {
        if self.sink.deliveries().is_some() {
            let taken = records.iter().zip(is_out).filter(|(_, is_out)| !**is_out);
            taken.for_each(|(record, _)| self.kept.add(record));
        }
    }

    /// Handles what has happened to records on their way. Returns whether there is room for more.
    ///
    /// # Errors
    ///
    /// The task must end. What is done by then is committed.
    pub(super) async fn attend(
        &mut self,
        task: &mut Task,
        consumer: &mut Consumer,
    ) -> Result<bool, TaskError> {
        let Some(deliveries) = self.sink.deliveries() else { return Ok(true) };
        let DeliveryNews { done, refused, problem, failure } = deliveries.take_news();
        for (partition, offset) in &done {
            self.kept.remove(partition, *offset);
        }
        for RefusedDelivery { partition, offset, cause } in refused {
            let Some(record) = self.kept.remove(&partition, offset) else { continue };
            let class = task.built_in.class.class;
            let failure = Failure { stage: Stage::TaskPut, class, exception: CONNECT_EXCEPTION, cause };
            for record in record.iter() {
                self.leave_out(task, &record, &failure).await?;
            }
        }
        if let Some(failure) = failure {
            self.commit(consumer).await?;
            return Err(failure);
        }
        task.set_problem(problem);
        self.memory.clear();
        // The first bytes always have room.
        Ok(self.memory.take(1) && self.memory.take(self.kept.bytes))
    }

    /// Has the sink begin nothing more, since others go on or the task pauses.
    pub(super) async fn hold(&mut self) {
        if let Some(deliveries) = self.sink.deliveries() {
            deliveries.hold().await;
        }
    }

    /// Has the sink go on, unless the task is paused.
    pub(super) fn resume(&mut self) {
        if !self.is_paused
            && let Some(deliveries) = self.sink.deliveries()
        {
            deliveries.resume();
        }
    }

    /// Notes beside each offset which records behind it are done, or which batch is begun.
    pub(super) fn add_positions(&mut self, offsets: &mut Offsets) {
        if let Some(batches) = self.sink.batches() {
            offsets.retain(|partition, offset| {
                batches.note(&name_of(partition)).map(|note| offset.metadata = note.into()).is_some()
            });
        }
        let Some(deliveries) = self.sink.deliveries() else { return };
        for (partition, offset) in offsets {
            offset.metadata = deliveries.position(&name_of(partition)).into();
        }
    }

    /// Tells the sink where other tasks have left off: the group's offset with its note, if it has one.
    pub(super) fn recall(&mut self, partition: &Partition, committed: Option<(i64, &str)>) {
        if let (Some(deliveries), Some((_, note))) = (self.sink.deliveries(), committed) {
            deliveries.recall(partition, note);
        }
        if let Some(batches) = self.sink.batches() {
            let shifts = &self.pipeline.shifts;
            batches
                .recall(partition, committed.map(|(offset, note)| (shifts.apply(partition, offset), note)));
        }
    }

    /// Forgets records whose partition other tasks have.
    pub(super) fn forget(&mut self, partitions: &[Partition]) {
        partitions.iter().for_each(|partition| self.kept.forget(partition));
        self.late_refusals.retain(|refusal| !partitions.contains(&refusal.partition));
    }
}

pub(super) fn name_of(partition: &TopicPartition) -> Partition {
    (ByteString::from(partition.topic.as_str()), partition.partition)
}
