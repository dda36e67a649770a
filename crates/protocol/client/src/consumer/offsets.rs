//! The consumer's calls about offsets: positions, commits, committed offsets, and offsets by time.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use ottla_record::Offset;
use ottla_wire::KafkaString;
use ottla_wire::api::ApiKey;
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::Instant;

use super::commits::commit_timed_out;
use super::error::ConsumerError;
use super::events;
use super::group::{Commit, CommitCallback};
use super::offset_reset::OffsetReset;
use super::position::Position;
use super::requests::{self, OffsetAndTimestamp, Offsets};
use super::{Consumer, TopicPartition};
use crate::error::ClientError;
use crate::offset_and_metadata::OffsetAndMetadata;

impl Consumer {
    /// The offset of the next record of a partition. Waits until it is known.
    ///
    /// # Errors
    ///
    /// The partition is not assigned, there is no offset to start at, or it was not known within `default.api.timeout.ms`.
    pub fn position<'a>(
        &'a mut self,
        partition: &'a TopicPartition,
    ) -> BoxFuture<'a, Result<Offset, ConsumerError>> {
        Box::pin(async move {
            self.check_open()?;
            let deadline = self.client.deadline();
            loop {
                if let Some(position) = self.subscription.assigned_mut(partition)?.position() {
                    return Ok(position.offset);
                }
                self.update_positions(Instant::now())?;
                self.wait_outside_poll(deadline).await?;
            }
        })
    }

    /// Commits the offsets after all records that polls have returned.
    ///
    /// # Errors
    ///
    /// As for [`commit_offsets`](Self::commit_offsets).
    pub async fn commit_sync(&mut self) -> Result<(), ConsumerError> {
        let offsets = self.consumed();
        self.commit_offsets(offsets).await
    }

    /// Commits offsets, each of the next record to consume. Retries until it succeeds or `default.api.timeout.ms` is over.
    /// Earlier commits complete first.
    ///
    /// # Errors
    ///
    /// The consumer has no group, is no longer a member of it, or the coordinator refused the commit.
    pub fn commit_offsets(&mut self, offsets: Offsets) -> BoxFuture<'_, Result<(), ConsumerError>> {
        Box::pin(async move {
            self.check_group()?;
            let deadline = self.client.deadline();
            let (done, received) = oneshot::channel();
            let callback = move |result: Result<&Offsets, &ConsumerError>| {
                // The caller may have dropped its future.
                let _ = done.send(result.map(drop).map_err(Clone::clone));
            };
            self.enqueue_commit(offsets, Some(Box::new(callback)), Some(deadline));
            let mut received = received;
            loop {
                match received.try_recv() {
                    Ok(result) => return result,
                    Err(TryRecvError::Closed) => return Err(ConsumerError::Closed),
                    Err(TryRecvError::Empty) if Instant::now() >= deadline => {
                        return Err(commit_timed_out(&self.client));
                    }
                    Err(TryRecvError::Empty) => self.wait_outside_poll(deadline).await?,
                }
            }
        })
    }

    /// Commits the offsets after all records that polls have returned, without waiting for the result.
    ///
    /// # Errors
    ///
    /// The consumer has no group.
    pub fn commit_async(&mut self, callback: Option<CommitCallback>) -> Result<(), ConsumerError> {
        let offsets = self.consumed();
        self.commit_offsets_async(offsets, callback)
    }

    /// Commits offsets without waiting for the result. The callback runs within a later call of this consumer.
    ///
    /// # Errors
    ///
    /// The consumer has no group.
    pub fn commit_offsets_async(
        &mut self,
        offsets: Offsets,
        callback: Option<CommitCallback>,
    ) -> Result<(), ConsumerError> {
        self.check_group()?;
        self.enqueue_commit(offsets, callback, None);
        Ok(())
    }

    fn enqueue_commit(
        &mut self,
        offsets: Offsets,
        callback: Option<CommitCallback>,
        deadline: Option<Instant>,
    ) {
        if let Some(group) = &mut self.group {
            group.commits.push_back(Commit { offsets, callback, deadline, before_rebalance: false });
        }
        self.send_commit();
    }

    pub(super) fn consumed(&self) -> Offsets {
        let committed = |(partition, position): (TopicPartition, Position)| {
            let (offset, leader_epoch) = (position.offset, position.offset_epoch);
            (partition, OffsetAndMetadata { offset, leader_epoch, metadata: KafkaString::EMPTY })
        };
        self.subscription.consumed().into_iter().map(committed).collect()
    }

    /// The group's committed offsets for these partitions. Partitions without one are left out.
    ///
    /// # Errors
    ///
    /// The consumer has no group, or no coordinator responded within `default.api.timeout.ms`.
    pub async fn committed(&self, partitions: &[TopicPartition]) -> Result<Offsets, ConsumerError> {
        let group = self.check_group()?;
        let deadline = self.client.deadline();
        Ok(requests::fetch_committed(&self.client, &group.id, None, partitions, deadline).await?)
    }

    /// The first existing offset of each partition.
    ///
    /// # Errors
    ///
    /// A leader did not respond within `default.api.timeout.ms`.
    pub async fn beginning_offsets(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, Offset>, ConsumerError> {
        self.edge_offsets(partitions, OffsetReset::Earliest).await
    }

    /// The end offset of each partition: after the last record that the consumer may read.
    ///
    /// # Errors
    ///
    /// A leader did not respond within `default.api.timeout.ms`.
    pub async fn end_offsets(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, Offset>, ConsumerError> {
        self.edge_offsets(partitions, OffsetReset::Latest).await
    }

    async fn edge_offsets(
        &self,
        partitions: &[TopicPartition],
        edge: OffsetReset,
    ) -> Result<BTreeMap<TopicPartition, Offset>, ConsumerError> {
        let timestamp = edge.timestamp(events::wall_clock()).unwrap_or_default();
        let times = partitions.iter().map(|partition| (partition.clone(), timestamp)).collect();
        let found = self.list_offsets(times).await?;
        Ok(found.into_iter().filter_map(|(partition, found)| Some((partition, found?.offset))).collect())
    }

    /// For each partition, the first record with this timestamp (milliseconds since the epoch) or a later one; `None` if there is
    /// none.
    ///
    /// # Errors
    ///
    /// A timestamp is negative, or a leader did not respond within `default.api.timeout.ms`.
    pub async fn offsets_for_times(
        &self,
        times: BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, Option<OffsetAndTimestamp>>, ConsumerError> {
        if let Some((partition, time)) = times.iter().find(|(_, time)| **time < 0) {
            let error =
                format!("the target time for partition {partition} is {time}, it must not be negative");
            return Err(ClientError::Invalid(error).into());
        }
        self.list_offsets(times).await
    }

    /// Repeats the request until every leader has responded.
    async fn list_offsets(
        &self,
        mut left: BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, Option<OffsetAndTimestamp>>, ConsumerError> {
        self.check_open()?;
        let start = Instant::now();
        let deadline = self.client.deadline();
        let metadata = self.client.metadata();
        let mut found = BTreeMap::new();
        // All topics are added before the wait, so that one metadata request is enough.
        for partition in left.keys() {
            metadata.want(&partition.topic);
        }
        for partition in left.keys() {
            metadata.topic(&partition.topic, deadline).await?;
        }
        loop {
            let asked: Vec<_> = left.iter().map(|(partition, time)| (partition.clone(), *time)).collect();
            let mut last = None;
            let read_committed = self.fetcher.is_read_committed();
            for (partition, result) in
                requests::list_offsets(&self.client, &asked, read_committed, deadline).await
            {
                match result {
                    Ok(offset) => {
                        left.remove(&partition);
                        found.insert(partition, offset);
                    }
                    Err(error) if requests::is_final(&error) => return Err(error.into()),
                    Err(error) => last = Some(Box::new(error)),
                }
            }
            if left.is_empty() {
                return Ok(found);
            }
            let pause = Instant::now() + self.config.client.retry_backoff;
            if pause >= deadline {
                let api = Some(ApiKey::ListOffsets);
                return Err(ClientError::TimedOut { api, after: deadline - start, last }.into());
            }
            tokio::time::sleep_until(pause).await;
            metadata.refresh(deadline).await?;
        }
    }
}
