//! [`SendOrder`]: records of which none may be written after an earlier one has expired.

use std::collections::{HashMap, VecDeque};

use super::delivery::Delivery;
use super::error::ProduceError;
use crate::topic_partition::TopicPartition;

/// A series of records for [`Producer::send_in_order`](super::Producer::send_in_order), such as those of one of many sources that
/// share a producer. After a record has expired, start a new series with that record.
#[derive(Debug, Default)]
pub struct SendOrder {
    /// The records whose results have not been checked yet, the oldest first.
    unchecked: HashMap<TopicPartition, VecDeque<Delivery>>,
}

impl SendOrder {
    /// The pending records in a partition, unless one has expired. The partition must stay locked until the next record is appended,
    /// or they could expire in between.
    pub(super) fn pending(
        &mut self,
        partition: TopicPartition,
    ) -> Result<&mut VecDeque<Delivery>, ProduceError> {
        let deliveries = self.unchecked.entry(partition).or_default();

        // The partition's batches expire together, so no record behind a pending one has expired.
        while let Some((result, _)) = deliveries.front().and_then(Delivery::try_done) {
            if let Err(error @ ProduceError::Expired { .. }) = result {
                return Err(error);
            }
            deliveries.pop_front();
        }

        Ok(deliveries)
    }
}
