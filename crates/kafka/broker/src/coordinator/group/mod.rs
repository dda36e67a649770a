//! The group coordinators of this node: one for each partition of `__consumer_offsets` that it leads.

mod actions;
mod cluster;
mod internal_topics;

use std::ops::Deref;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use ottla_config::ServerConfig;
use ottla_controller::image::MetadataDelta;
use ottla_coordinator::{Now, WriteId};
use ottla_group::{
    Action, DeletedTopic, GroupCoordinator, GroupRecord, MemberIdSeed, Outcome, RecordOrigin, Reply,
    Response, Write,
};
use ottla_io::Clock;
use ottla_quorum::RandomSource;
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_quorum::metadata::follower::MetadataPublisher;
use ottla_record::{Offset, ProducerId, Timestamp};
use ottla_wire::error::DecodeFailure;
use ottla_wire::group::GroupKey;
use ottla_wire::{DecodeError, ErrorCode};

use self::actions::GroupActionRunner;
use self::cluster::GroupCluster;
use self::internal_topics::InternalTopics;
use super::{
    CONSUMER_OFFSETS, CoordinatorOptions, Coordinators, Core, Effects, Linger, MetadataChange, Origin,
};
use crate::partitions::Partitions;
use crate::share::ShareStates;

/// Parts and settings of the group coordinators.
pub struct GroupCoordinatorOptions {
    /// The configuration that the node was started with. Only read-only keys are read from it.
    pub config: Arc<ServerConfig>,
    /// The partitions of which this node has a replica.
    pub partitions: Arc<Partitions>,
    /// The clock for timeouts and timestamps.
    pub clock: Arc<dyn Clock>,
    /// Random bytes for member ids.
    pub random: RandomSource,
    /// The metadata, to match the regular expressions of subscriptions.
    pub metadata: Arc<MetadataCache>,
    /// Client of the share coordinators, for share groups.
    pub share_states: Arc<ShareStates>,
}

/// The group coordinators of this node.
#[derive(Debug)]
pub struct GroupCoordinators {
    coordinators: Coordinators<GroupCoordinator>,
    random: Random,
    /// Creates missing internal topics of Kafka Streams applications.
    pub internal_topics: Arc<InternalTopics>,
}

struct Random(RandomSource);

impl std::fmt::Debug for Random {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Random")
    }
}

impl Deref for GroupCoordinators {
    type Target = Coordinators<GroupCoordinator>;

    fn deref(&self) -> &Self::Target {
        &self.coordinators
    }
}

impl GroupCoordinators {
    /// Coordinators start when the metadata makes this node a leader.
    pub fn new(options: GroupCoordinatorOptions) -> Arc<Self> {
        let GroupCoordinatorOptions { config, partitions, clock, random, metadata, share_states } = options;
        let keys = &config.keys.group_coordinator;
        let core_config = ottla_group::GroupCoordinatorConfig::from(&config.keys);
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let (node, node_for_cores) = (Arc::clone(&partitions), Arc::clone(&partitions));
        let coordinators = Coordinators::new(CoordinatorOptions {
            topic: CONSUMER_OFFSETS,
            partition_count: keys.offsets_topic_num_partitions,
            threads: usize::try_from(keys.group_coordinator_threads).map_or(1, |threads| threads.min(cores)),
            partitions,
            clock,
            new_core: Box::new(move |_, image| {
                let cluster = GroupCluster::new(Arc::clone(image), Arc::clone(&node_for_cores));
                GroupCoordinator::new(core_config.clone(), Arc::new(cluster))
            }),
            action_runner: Arc::new(GroupActionRunner { metadata, share_states }),
            compression_codec: keys.offsets_topic_compression_codec,
            commit_timeout: Duration::from_millis(keys.offsets_commit_timeout_ms.unsigned_abs().into()),
            load_bytes: keys.offsets_load_buffer_size.unsigned_abs(),
            linger: Linger::from_ms(keys.group_coordinator_append_linger_ms),
            buffer_bytes_max: Arc::new(move || {
                let keys = &node.config().keys.group_coordinator;
                usize::try_from(keys.group_coordinator_cached_buffer_max_bytes).unwrap_or_default()
            }),
        });
        Arc::new(Self { coordinators, random: Random(random), internal_topics: Arc::default() })
    }

    /// A random seed for a member id.
    pub fn member_id_seed(&self) -> MemberIdSeed {
        MemberIdSeed((self.random.0)())
    }
}

impl Core for GroupCoordinator {
    type Record = GroupRecord;
    type Response = Response;
    type Action = Action;
    type Outcome = Outcome;

    const NAME: &'static str = "groups";

    fn load(
        &mut self,
        now: Now,
        origin: Origin,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), DecodeError> {
        let key = match GroupKey::decode(Bytes::copy_from_slice(key)) {
            Ok(key) => key,
            Err(error) if matches!(error.failure(), DecodeFailure::UnknownType { .. }) => {
                tracing::warn!(offset = %origin.offset, %error, "skipped a record of an unknown type");
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        let value = value.map(|value| key.decode_value(Bytes::copy_from_slice(value))).transpose()?;
        let origin = RecordOrigin { offset: origin.offset, producer_id: origin.producer_id };
        self.replay(now, origin, key, value.map(|(value, _)| value));
        Ok(())
    }

    fn load_transaction_end(&mut self, producer_id: ProducerId, committed: bool) {
        self.replay_end_transaction(producer_id, committed);
    }

    fn on_loaded(&mut self, now: Now) -> Outcome {
        Self::on_loaded(self, now)
    }

    fn on_unloaded(self) -> Vec<Reply> {
        Self::on_unloaded(self)
    }

    fn written(&mut self, now: Now, write: Write, base_offset: Offset) {
        Self::written(self, now, write, base_offset);
    }

    fn committed(&mut self, now: Now, id: WriteId) -> Outcome {
        Self::committed(self, now, id)
    }

    fn failed(&mut self, now: Now, id: WriteId, error: ErrorCode) -> Outcome {
        Self::failed(self, now, id, error)
    }

    fn poll_timeout(&self) -> Option<Timestamp> {
        Self::poll_timeout(self)
    }

    fn handle_timeout(&mut self, now: Now) -> Outcome {
        Self::handle_timeout(self, now)
    }

    fn handle_topics_deleted(&mut self, topics: &[DeletedTopic]) -> Outcome {
        Self::handle_topics_deleted(self, topics)
    }

    /// The feature concerns only producers and transaction coordinators.
    fn handle_transaction_version(&mut self, _level: i16) -> Outcome {
        Outcome::default()
    }

    fn handle_metadata(&mut self, change: &MetadataChange) -> Outcome {
        let cluster = GroupCluster::new(Arc::clone(&change.image), Arc::clone(&change.node));
        self.handle_cluster_change(Arc::new(cluster), &change.topics)
    }
}

impl From<Outcome> for Effects<GroupCoordinator> {
    fn from(outcome: Outcome) -> Self {
        Self { replies: outcome.replies, writes: outcome.writes, actions: outcome.actions }
    }
}

/// Applies changes of the metadata to the coordinators.
pub struct GroupPublisher(pub Arc<GroupCoordinators>);

impl MetadataPublisher for GroupPublisher {
    fn apply(&mut self, delta: &MetadataDelta) {
        self.0.apply(delta);
    }
}
