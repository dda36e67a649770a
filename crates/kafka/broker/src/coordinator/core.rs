//! The interface between a coordinator's state machine and the task that runs it.

use std::sync::Arc;

use ottla_controller::image::MetadataImage;
use ottla_coordinator::{CoordinatorRecord, Now, Reply, Write, WriteId};
use ottla_group::{DeletedTopic, TopicChanges};
use ottla_record::{Offset, ProducerId, Timestamp};
use ottla_wire::{DecodeError, ErrorCode};

use super::WeakShard;
use crate::partitions::Partitions;

/// A state machine that keeps its state in one partition of an internal topic.
pub trait Core: Sized + Send + 'static {
    /// The records that it writes.
    type Record: CoordinatorRecord + Send + 'static;
    /// Its responses to requests.
    type Response: Send + 'static;
    /// Actions that it needs from other parts of the node.
    type Action: Send + 'static;
    /// The result of an event.
    type Outcome: Into<Effects<Self>> + Send;

    /// Plural noun for what it coordinates, for log messages and thread names.
    const NAME: &'static str;

    /// Replays a record of its partition. Skips record types of later releases.
    fn load(&mut self, now: Now, origin: Origin, key: &[u8], value: Option<&[u8]>)
    -> Result<(), DecodeError>;

    /// Replays a transaction marker of its partition.
    fn load_transaction_end(&mut self, producer_id: ProducerId, committed: bool);

    /// All records are replayed.
    fn on_loaded(&mut self, now: Now) -> Self::Outcome;

    /// Another coordinator takes over the partition. Returns an error for each waiting request.
    fn on_unloaded(self) -> Vec<Reply<Self::Response>>;

    /// The records are appended, the first at `base_offset`.
    fn written(&mut self, now: Now, write: Write<Self::Record>, base_offset: Offset);

    /// The records are committed: below the high watermark.
    fn committed(&mut self, now: Now, id: WriteId) -> Self::Outcome;

    /// The records could not be appended, or were not replicated in time.
    fn failed(&mut self, now: Now, id: WriteId, error: ErrorCode) -> Self::Outcome;

    /// The monotonic time of the next timeout.
    fn poll_timeout(&self) -> Option<Timestamp>;

    /// Handles timeouts up to `now`.
    fn handle_timeout(&mut self, now: Now) -> Self::Outcome;

    /// Topics were deleted.
    fn handle_topics_deleted(&mut self, topics: &[DeletedTopic]) -> Self::Outcome;

    /// The feature `transaction.version` has a new level.
    fn handle_transaction_version(&mut self, level: i16) -> Self::Outcome;

    /// Returns the offset below which it no longer needs the records of its partition, if that offset has changed.
    fn take_cut(&mut self) -> Option<Offset> {
        None
    }

    /// The metadata has changed.
    fn handle_metadata(&mut self, change: &MetadataChange) -> Self::Outcome;
}

/// A change of the metadata.
#[derive(Debug, Clone)]
pub struct MetadataChange {
    pub(crate) image: Arc<MetadataImage>,
    /// The partitions of this node, which have its configuration.
    pub(crate) node: Arc<Partitions>,
    /// The topics with changes that matter to groups.
    pub(crate) topics: Arc<TopicChanges>,
}

/// What the task does after an event of the core.
pub struct Effects<C: Core> {
    /// Replies to send now.
    pub(crate) replies: Vec<Reply<C::Response>>,
    /// Batches to append, in this order, before the next event.
    pub(crate) writes: Vec<Write<C::Record>>,
    /// Actions to start after the writes.
    pub(crate) actions: Vec<C::Action>,
}

/// Position of a record, and the producer of its transaction.
#[derive(Debug, Clone, Copy)]
pub struct Origin {
    /// Offset of the record.
    pub(crate) offset: Offset,
    /// [`ProducerId::NONE`] outside transactions.
    pub(crate) producer_id: ProducerId,
}

/// Runs the actions of a coordinator, which need other parts of the node.
pub(crate) trait ActionRunner<C: Core>: Send + Sync {
    /// Starts an action in the runtime of the coordinator's thread. It reports its result with [`WeakShard::send`].
    fn begin(self: Arc<Self>, action: C::Action, shard: &WeakShard<C>);
}
