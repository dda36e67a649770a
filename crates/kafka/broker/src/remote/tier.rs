//! One partition on this broker, as the steps of `ottla_tiered` see it.

use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use ottla_forget::Offsets;
use ottla_log::log::Log;
use ottla_quorum::storage::random_bytes;
use ottla_record::Timestamp;
use ottla_tiered::{Cache, LogParts, Objects, PartitionId, Segments, Tier, TierError, TierSettings};
use ottla_wire::remote::RemoteLogRecord;
use ottla_wire::{KafkaString, Uuid};

use super::Action;
use super::erasure::erased;
use super::problems::Subject;
use super::store::{Requests, blocking};
use super::tasks::Worker;
use crate::partitions::Partition;

pub struct PartitionTier {
    pub(super) requests: Requests,
    id: PartitionId,
}

impl PartitionTier {
    pub fn new(worker: &Rc<Worker>, action: Action, topic: KafkaString, id: PartitionId) -> Self {
        Self {
            requests: Requests {
                worker: Rc::clone(worker),
                subject: Subject { action, topic, partition: id.index },
            },
            id,
        }
    }

    fn worker(&self) -> &Worker {
        &self.requests.worker
    }

    /// The replica, if this broker leads. The image may know of another leader before a slow log has taken its new role.
    fn led(&self) -> Option<Arc<Partition>> {
        let (broker, id) = (&self.worker().broker, self.id);
        let leader = broker.metadata.peek().topics().partition(id.topic, id.index)?.leader;
        let partition = Arc::clone(broker.partitions.topics().by_id(id.topic)?.partition(id.index).ok()?);
        (leader == broker.config.node_id && partition.is_leader()).then_some(partition)
    }
}

impl Objects for PartitionTier {
    fn settings(&self) -> &TierSettings {
        self.requests.settings()
    }

    fn now(&self) -> Timestamp {
        self.requests.now()
    }

    async fn blocking<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        blocking(work).await
    }

    async fn get(&self, key: &str) -> Result<Bytes, TierError> {
        self.requests.get(key).await
    }

    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Vec<Bytes>, TierError> {
        self.requests.get_range(key, range).await
    }
}

impl Tier for PartitionTier {
    fn partition(&self) -> (PartitionId, &KafkaString) {
        (self.id, &self.requests.subject.topic)
    }

    fn new_id(&self) -> Uuid {
        Uuid::random(random_bytes)
    }

    fn segments(&self) -> Arc<Segments> {
        self.worker().remote.metadata.segments(self.id).unwrap_or_default()
    }

    fn erased(&self) -> Arc<Offsets> {
        erased(&self.worker().broker.metadata.peek(), self.id)
    }

    fn cache(&self) -> Arc<Cache> {
        Arc::clone(&self.worker().remote.cache)
    }

    async fn with_leader_log<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Log) -> T + Send + 'static,
    ) -> Result<T, TierError> {
        let partition = self.led().ok_or(TierError::NotLeader)?;
        blocking(move || partition.with_leader_log(work)).await.ok_or(TierError::NotLeader)
    }

    fn topic_exists(&self) -> bool {
        self.worker().broker.metadata.peek().topics().topic(self.id.topic).is_some()
    }

    async fn confirm_metadata(&self) -> Result<(), TierError> {
        self.worker().confirm_metadata().await
    }

    async fn read_to_end(&self) -> Result<(), TierError> {
        self.worker().read_to_end(self.id).await
    }

    async fn write(&self, records: Vec<RemoteLogRecord>) -> Result<(), TierError> {
        self.worker().write(self.id, &records).await
    }

    async fn upload(&self, key: &str, parts: LogParts) -> Result<LogParts, TierError> {
        self.requests.change(Box::pin(self.requests.upload(key, parts, || self.led().is_some()))).await
    }

    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), TierError> {
        self.requests
            .change(Box::pin(self.requests.run("put", self.worker().remote.store.put(key, bytes))))
            .await
    }

    async fn delete(&self, key: &str) -> Result<(), TierError> {
        self.requests
            .change(Box::pin(self.requests.run("delete", self.worker().remote.store.delete(key))))
            .await
    }
}
