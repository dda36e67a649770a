//! Fetch, for tools that need batches as they are.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_record::Offset;
use ottla_wire::api::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData};
use ottla_wire::{ErrorCode, Versions};
use tokio::time::Instant;

use super::Admin;
use super::by_leader::LeaderOperation;
use crate::error::{ApiError, ClientError};
use crate::topic_partition::TopicPartition;
use crate::{CallOptions, Target};

/// The limit of one fetch, unless the first batch is larger.
const FETCH_BYTES: i32 = 4 << 20;

impl Admin {
    /// Fetches batches from the partition's leader, beginning with the one that has `offset`. The last one may be incomplete.
    ///
    /// The result is empty only at the high watermark. An empty answer below it, which a broker gives while it fetches the records from
    /// tiered storage, is retried.
    ///
    /// # Errors
    ///
    /// The leader refuses the fetch, or sends no records in time.
    pub fn fetch_batches<'a>(
        &'a self,
        partition: &'a TopicPartition,
        offset: Offset,
    ) -> BoxFuture<'a, Result<Bytes, ClientError>> {
        Box::pin(async move {
            let fetching = Fetching { partition, offset };
            let mut results = self.by_leader(&fetching, BTreeMap::from([(partition.clone(), ())])).await;
            results.remove(partition).unwrap_or_else(|| Err(ErrorCode::UnknownTopicOrPartition.into()))
        })
    }

    /// The same from one broker's replica, which may be a follower. The result is empty at its high watermark.
    ///
    /// # Errors
    ///
    /// The broker refuses the fetch, or does not answer until the deadline.
    pub fn fetch_batches_at<'a>(
        &'a self,
        broker: i32,
        partition: &'a TopicPartition,
        offset: Offset,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Bytes, ClientError>> {
        Box::pin(async move {
            let fetching = Fetching { partition, offset };
            // Followers answer consumers from version 11 on.
            let options = CallOptions {
                versions: Versions::new(11, 12),
                deadline: Some(deadline),
                ..CallOptions::default()
            };
            let (target, request) = (Target::Broker(broker), |_| fetching.request(&[]));
            let response = self.client().call(&target, options, request, |_| ErrorCode::None).await?;
            let (_, batches) = fetching.results(response).pop().ok_or(ErrorCode::UnknownTopicOrPartition)?;
            Ok(batches?)
        })
    }
}

struct Fetching<'a> {
    partition: &'a TopicPartition,
    offset: Offset,
}

impl Fetching<'_> {
    fn batches(&self, data: PartitionData) -> Result<Bytes, ApiError> {
        ApiError::check(data.error_code, None)?;
        let (batches, Self { partition, offset }) = (data.records.unwrap_or_default(), self);
        if batches.is_empty() && offset.0 < data.high_watermark {
            let message = format!(
                "the leader of {partition} returned no records at offset {offset}; if they are in tiered \
                 storage, see ottla disk"
            );
            return Err(ApiError { code: ErrorCode::ReplicaNotAvailable, message: Some(message) });
        }
        Ok(batches)
    }
}

impl LeaderOperation for Fetching<'_> {
    type Request = FetchRequest;
    type Input = ();
    type Output = Bytes;

    fn request(&self, _: &[(TopicPartition, ())]) -> FetchRequest {
        let partitions = vec![FetchPartition {
            partition: self.partition.partition,
            fetch_offset: self.offset.0,
            partition_max_bytes: FETCH_BYTES,
            ..FetchPartition::default()
        }];
        let topic = FetchTopic { topic: self.partition.topic.clone(), partitions, ..FetchTopic::default() };
        FetchRequest { topics: vec![topic], max_bytes: FETCH_BYTES, ..FetchRequest::default() }
    }

    fn results(&self, response: FetchResponse) -> Vec<(TopicPartition, Result<Bytes, ApiError>)> {
        let answers = response.responses.into_iter().flat_map(|topic| topic.partitions);
        answers.map(|data| (self.partition.clone(), self.batches(data))).collect()
    }

    /// Later versions name topics by id.
    fn versions(&self, _: &[(TopicPartition, ())]) -> Versions {
        Versions::new(4, 12)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_answer_is_the_end_only_at_the_high_watermark() {
        let partition = TopicPartition::new("orders", 0);
        let empty = |offset| {
            let data = PartitionData { high_watermark: 9, ..PartitionData::default() };
            Fetching { partition: &partition, offset: Offset(offset) }
                .batches(data)
                .map_err(ClientError::from)
        };
        assert!(empty(9).unwrap().is_empty());
        assert!(empty(8).unwrap_err().is_retriable());
    }
}
