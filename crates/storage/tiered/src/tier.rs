//! What the steps of tiered storage need of a node.
//!
//! A step may be dropped at any `await`, as when the node dies.

#![expect(async_fn_in_trait, reason = "callers know the types, and so whether their futures are `Send`")]

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ottla_forget::Offsets;
use ottla_log::log::Log;
use ottla_record::Timestamp;
use ottla_wire::remote::RemoteLogRecord;
use ottla_wire::{KafkaString, Uuid};

use crate::cache::Cache;
use crate::catalog::Segments;
use crate::copy::LogParts;
use crate::layout::Layout;
use crate::segment::PartitionId;

/// Why a step has failed. It can be tried again.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TierError {
    /// The node no longer leads the partition.
    #[error("this broker no longer leads the partition")]
    NotLeader,
    /// An object does not exist.
    #[error("{0}")]
    Missing(String),
    /// The store, the metadata topic or the disk has failed. A write may have happened nevertheless.
    #[error("{0}")]
    Failed(String),
}

impl TierError {
    /// A failure with this cause.
    pub fn failed(cause: impl ToString) -> Self {
        Self::Failed(cause.to_string())
    }
}

/// The settings of a node.
#[derive(Debug, Clone)]
pub struct TierSettings {
    /// The id of the node.
    pub broker: i32,
    /// How objects are named and written.
    pub layout: Layout,
    /// Time after which an unfinished copy is taken for abandoned, in milliseconds.
    pub abandoned_copy_ms: i64,
    /// Time for which the objects of a deleted segment stay for running reads, in milliseconds.
    pub delete_delay_ms: i64,
}

/// A store of objects, and threads for the disk.
pub trait Objects {
    /// The settings of the node.
    fn settings(&self) -> &TierSettings;

    /// Wall-clock time.
    fn now(&self) -> Timestamp;

    /// Runs work that may wait for the disk, or computes long.
    async fn blocking<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T;

    /// Reads an object.
    async fn get(&self, key: &str) -> Result<Bytes, TierError>;

    /// Reads a part of an object, in as many pieces as it arrives.
    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Vec<Bytes>, TierError>;
}

/// One partition on one node.
pub trait Tier: Objects {
    /// The partition, and the name of its topic.
    fn partition(&self) -> (PartitionId, &KafkaString);

    /// A random id.
    fn new_id(&self) -> Uuid;

    /// The partition's segments, as far as the node has read the metadata topic.
    fn segments(&self) -> Arc<Segments>;

    /// The partition's erased records, as far as the node has applied the cluster's metadata.
    fn erased(&self) -> Arc<Offsets>;

    /// The node's cache.
    fn cache(&self) -> Arc<Cache>;

    /// Calls `work` with the locked log, if the node still leads the partition.
    async fn with_leader_log<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Log) -> T + Send + 'static,
    ) -> Result<T, TierError>;

    /// Whether the cluster's metadata have the topic, as far as the node has applied them.
    fn topic_exists(&self) -> bool;

    /// Waits until the node has applied all metadata that the quorum had committed at this call.
    async fn confirm_metadata(&self) -> Result<(), TierError>;

    /// Waits until the node has read all records about the partition that the metadata topic had at this call.
    async fn read_to_end(&self) -> Result<(), TierError>;

    /// Writes records to the metadata topic, and waits until the node has read them back.
    async fn write(&self, records: Vec<RemoteLogRecord>) -> Result<(), TierError>;

    /// Writes an object from all these parts, and gives them back.
    async fn upload(&self, key: &str, parts: LogParts) -> Result<LogParts, TierError>;

    /// Writes an object.
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), TierError>;

    /// Deletes an object. A missing one counts as deleted.
    async fn delete(&self, key: &str) -> Result<(), TierError>;
}
