//! Finds end offsets that split no transaction.
//!
//! The last stable offsets of several partitions can split one, since its markers arrive one by one. With `transaction.version` 2, each
//! marker raises the epoch of its producer. So the highest epoch in any partition names the first transaction to leave out: all earlier
//! ones are decided, and their records are below the high watermarks.

use std::collections::BTreeMap;
use std::ops::Range;

use futures_util::future::BoxFuture;
use ottla_record::{Batches, Offset, ProducerId};

use super::{ActiveProducer, Admin, IsolationLevel, OffsetSpec};
use crate::{ClientError, TopicPartition};

type Ends = BTreeMap<TopicPartition, Offset>;
type Producers = BTreeMap<TopicPartition, Vec<ActiveProducer>>;

/// The epoch of each producer's first transaction after the cut.
#[derive(Debug, Default)]
struct Horizon(BTreeMap<ProducerId, i32>);

impl Horizon {
    fn new(producers: &Producers) -> Self {
        let mut epochs = BTreeMap::new();
        for producer in producers.values().flatten() {
            let epoch = epochs.entry(producer.producer_id).or_insert(0);
            *epoch = producer.producer_epoch.max(*epoch);
        }
        Self(epochs)
    }

    fn of(&self, producer: ProducerId) -> i32 {
        self.0.get(&producer).copied().unwrap_or(-1)
    }

    /// Whether the producer has ended a transaction that the cut leaves out, so that only the log tells where that began.
    fn is_passed_by(&self, producer: &ActiveProducer) -> bool {
        producer.producer_epoch > self.of(producer.producer_id)
    }

    /// The start of the first open transaction that the cut leaves out.
    fn first_open(&self, producers: &[ActiveProducer]) -> Option<Offset> {
        let later =
            producers.iter().filter(|producer| producer.producer_epoch == self.of(producer.producer_id));
        later.filter_map(|producer| producer.current_transaction_start).min()
    }
}

impl Admin {
    /// End offsets before which each committed transaction has either all of its records in these partitions, or none.
    ///
    /// They are no lower than the last stable offsets at the time of the call, and a consumer may have to wait for a marker to reach them.
    /// The guarantee needs `transaction.version` 2 in the cluster and the producer, and does not cover transactions that overlap in one partition.
    ///
    /// # Errors
    ///
    /// A leader does not answer, or the user may not read a topic.
    pub fn consistent_ends<'a>(
        &'a self,
        partitions: &'a [TopicPartition],
    ) -> BoxFuture<'a, Result<Ends, ClientError>> {
        Box::pin(async move {
            loop {
                let stable = self.ends(partitions, IsolationLevel::ReadCommitted).await?;
                if partitions.len() < 2
                    || self.ends(partitions, IsolationLevel::ReadUncommitted).await? == stable
                {
                    return Ok(stable);
                }
                if let Some(ends) = self.complete_transactions(partitions, stable).await? {
                    return Ok(ends);
                }
            }
        })
    }

    /// Returns `None` if a producer has used up its epochs meanwhile, since it continues with another id.
    async fn complete_transactions(
        &self,
        partitions: &[TopicPartition],
        mut ends: Ends,
    ) -> Result<Option<Ends>, ClientError> {
        let horizon = Horizon::new(&self.transactional_producers(partitions).await?);
        if horizon.0.is_empty() {
            return Ok(Some(ends));
        }

        let watermarks = self.ends(partitions, IsolationLevel::ReadUncommitted).await?;
        for (partition, producers) in self.transactional_producers(partitions).await? {
            let Some((end, &watermark)) = ends.get_mut(&partition).zip(watermarks.get(&partition)) else {
                continue;
            };
            let passed = producers.iter().filter(|producer| horizon.is_passed_by(producer));
            let found = match passed.map(|producer| producer.producer_epoch).max() {
                Some(epoch) if epoch == i32::from(i16::MAX) => return Ok(None),
                Some(_) => self.first_batch_after(&horizon, &partition, *end..watermark).await?,
                None => horizon.first_open(&producers),
            };
            *end = found.unwrap_or(watermark).min(watermark).max(*end);
        }
        Ok(Some(ends))
    }

    async fn ends(
        &self,
        partitions: &[TopicPartition],
        isolation: IsolationLevel,
    ) -> Result<Ends, ClientError> {
        let asked = partitions.iter().map(|partition| (partition.clone(), OffsetSpec::Latest)).collect();
        let listed = self.list_offsets(asked, isolation).await;
        listed.into_iter().map(|(partition, listed)| Ok((partition, listed?.offset))).collect()
    }

    async fn transactional_producers(&self, partitions: &[TopicPartition]) -> Result<Producers, ClientError> {
        let mut all = Producers::new();
        for (partition, producers) in self.describe_producers(partitions).await {
            let mut producers = producers?;
            producers.retain(|producer| {
                producer.coordinator_epoch.is_some() || producer.current_transaction_start.is_some()
            });
            all.insert(partition, producers);
        }
        Ok(all)
    }

    async fn first_batch_after(
        &self,
        horizon: &Horizon,
        partition: &TopicPartition,
        mut offsets: Range<Offset>,
    ) -> Result<Option<Offset>, ClientError> {
        while !offsets.is_empty() {
            let from = offsets.start;
            for batch in Batches::new(&self.fetch_batches(partition, from).await?).flatten() {
                let is_later = i32::from(batch.producer_epoch) >= horizon.of(batch.producer_id);
                if is_later && batch.attributes.is_transactional() && !batch.attributes.is_control() {
                    return Ok(Some(batch.base_offset));
                }
                offsets.start = batch.next_offset();
            }
            if offsets.start == from {
                return Err(ottla_wire::ErrorCode::OffsetNotAvailable.into());
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use ottla_record::Timestamp;

    use super::*;

    fn producer(id: i64, epoch: i32, start: Option<i64>) -> ActiveProducer {
        ActiveProducer {
            producer_id: ProducerId(id),
            producer_epoch: epoch,
            last_sequence: 0,
            last_timestamp: Timestamp(0),
            coordinator_epoch: Some(0),
            current_transaction_start: start.map(Offset),
        }
    }

    #[test]
    fn one_marker_includes_its_transaction_in_all_partitions() {
        let marked = (TopicPartition::new("a", 0), vec![producer(1, 5, None)]);
        let unmarked = (TopicPartition::new("b", 0), vec![producer(1, 4, Some(10))]);
        assert_eq!(Horizon::new(&[unmarked.clone()].into()).first_open(&unmarked.1), Some(Offset(10)));

        let horizon = Horizon::new(&[marked, unmarked.clone()].into());
        assert_eq!(horizon.first_open(&unmarked.1), None);
        assert_eq!(horizon.first_open(&[producer(1, 5, Some(14))]), Some(Offset(14)));
    }

    #[test]
    fn later_commit_or_new_producer_needs_the_log() {
        let horizon = Horizon([(ProducerId(1), 5)].into());
        let producers = [producer(1, 5, Some(3)), producer(1, 6, None), producer(2, 0, Some(3))];
        assert_eq!(producers.map(|producer| horizon.is_passed_by(&producer)), [false, true, true]);
    }
}
