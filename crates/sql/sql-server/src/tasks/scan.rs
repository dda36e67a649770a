//! Reads ranges of offsets from the partitions of a topic.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::consumer::ReaderKind;
use ottla_client::consumer::{Consumer, ConsumerRecord, ConsumerRecords};
use ottla_record::Offset;
use ottla_service::KafkaLogin;

use super::runner::RunError;

const POLL: Duration = Duration::from_millis(50);

/// A consumer of committed records that stops at the ends of its ranges.
pub(crate) struct Scan {
    consumer: Consumer,
    /// The end of each partition that has not reached it.
    ends: BTreeMap<TopicPartition, Offset>,
}

/// The records of one poll.
pub(crate) struct Polled {
    records: ConsumerRecords,
    ends: Vec<Offset>,
    /// The partitions that have no more records after these.
    pub(crate) finished: Vec<i32>,
}

impl Polled {
    /// The records that are in the ranges.
    pub(crate) fn records(&self) -> Vec<ConsumerRecord<'_>> {
        let mut records = Vec::with_capacity(self.records.count());
        for (part, end) in self.records.partitions().iter().zip(&self.ends) {
            records.extend(part.iter().take_while(|record| record.offset() < *end));
        }
        records
    }
}

impl Scan {
    pub(crate) async fn open(
        login: &KafkaLogin,
        ranges: &BTreeMap<TopicPartition, Range<Offset>>,
    ) -> Result<Self, RunError> {
        let mut consumer = login.reader(
            ReaderKind::Job,
            &[
                ("allow.auto.create.topics", "false"),
                ("client.id", "ottla-sql-pull"),
                ("isolation.level", "read_committed"),
                ("max.poll.records", "2000"),
                // If retention overtakes the scan, its result would lack records.
                ("auto.offset.reset", "none"),
            ],
        )?;
        let ranges = || ranges.iter().filter(|(_, range)| !range.is_empty());
        let ends: BTreeMap<_, _> =
            ranges().map(|(partition, range)| (partition.clone(), range.end)).collect();
        consumer.assign(ends.keys().cloned().collect::<Vec<_>>()).await?;
        for (partition, range) in ranges() {
            consumer.seek(partition, range.start)?;
        }
        Ok(Self { consumer, ends })
    }

    /// The partitions that have not reached their ends.
    pub(crate) fn unfinished(&self) -> impl Iterator<Item = i32> {
        self.ends.keys().map(|partition| partition.partition)
    }

    /// The next records, perhaps none; `None` once all partitions have reached their ends.
    pub(crate) async fn poll(&mut self) -> Result<Option<Polled>, RunError> {
        if self.ends.is_empty() {
            return Ok(None);
        }
        let records = self.consumer.poll(POLL).await?;
        let end = |partition| self.ends.get(partition).copied().unwrap_or(Offset(0));
        let ends = records.partitions().iter().map(|part| end(part.partition())).collect();
        let mut finished = Vec::new();
        for (partition, end) in &self.ends {
            if self.consumer.position(partition).await? >= *end {
                finished.push(partition.clone());
            }
        }
        self.ends.retain(|partition, _| !finished.contains(partition));
        self.consumer.pause(&finished)?;
        Ok(Some(Polled {
            records,
            ends,
            finished: finished.iter().map(|partition| partition.partition).collect(),
        }))
    }

    /// Pauses the partitions that are ahead, and resumes the others.
    pub(crate) fn hold(&mut self, is_ahead: impl Fn(i32) -> bool) -> Result<(), RunError> {
        let (ahead, behind): (Vec<_>, Vec<_>) =
            self.ends.keys().cloned().partition(|partition| is_ahead(partition.partition));
        self.consumer.pause(&ahead)?;
        Ok(self.consumer.resume(&behind)?)
    }

    pub(crate) async fn close(self) -> Result<(), RunError> {
        Ok(self.consumer.close(POLL).await?)
    }
}
