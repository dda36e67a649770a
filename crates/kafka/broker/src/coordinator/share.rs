//! The share coordinators of this node: one for each partition of `__share_group_state` that it leads.

use std::convert::Infallible;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use ottla_config::ServerConfig;
use ottla_controller::image::MetadataDelta;
use ottla_coordinator::{Now, Write, WriteId};
use ottla_group::DeletedTopic;
use ottla_io::Clock;
use ottla_quorum::metadata::follower::MetadataPublisher;
use ottla_record::{Offset, ProducerId, Timestamp};
use ottla_share::{
    Request, Response, ShareCoordinator, ShareCoordinatorConfig, ShareRecord, StateOutcome, StatePartition,
    StateReply,
};
use ottla_wire::{DecodeError, ErrorCode, Uuid};

use super::{
    ActionRunner, CoordinatorOptions, Coordinators, Core, Effects, Linger, MetadataChange, Origin,
    SHARE_GROUP_STATE, WeakShard,
};
use crate::partitions::Partitions;

/// The share coordinators of this node.
#[derive(Debug)]
pub struct ShareCoordinators(Coordinators<ShareCoordinator>);

impl Deref for ShareCoordinators {
    type Target = Coordinators<ShareCoordinator>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl ShareCoordinators {
    /// Coordinators start when the metadata makes this node a leader.
    pub fn new(config: &Arc<ServerConfig>, partitions: Arc<Partitions>, clock: Arc<dyn Clock>) -> Arc<Self> {
        let keys = &config.keys.share_coordinator;
        let core_config = ShareCoordinatorConfig::from(&config.keys);
        let node = Arc::clone(&partitions);
        let coordinators = Coordinators::new(CoordinatorOptions {
            topic: SHARE_GROUP_STATE,
            partition_count: keys.share_coordinator_state_topic_num_partitions,
            threads: usize::try_from(keys.share_coordinator_threads).unwrap_or(1),
            partitions,
            clock,
            new_core: Box::new(move |_, _| ShareCoordinator::new(core_config)),
            action_runner: Arc::new(NoActions),
            compression_codec: keys.share_coordinator_state_topic_compression_codec,
            commit_timeout: Duration::from_millis(
                keys.share_coordinator_write_timeout_ms.unsigned_abs().into(),
            ),
            load_bytes: keys.share_coordinator_load_buffer_size.unsigned_abs(),
            linger: Linger::from_ms(keys.share_coordinator_append_linger_ms),
            buffer_bytes_max: Arc::new(move || {
                let keys = &node.config().keys.share_coordinator;
                usize::try_from(keys.share_coordinator_cached_buffer_max_bytes).unwrap_or_default()
            }),
        });
        Arc::new(Self(coordinators))
    }

    /// Responds to a request about a share partition. `exists` says whether the partition exists.
    pub async fn answer(&self, partition: StatePartition, exists: bool, request: Request) -> Response {
        let failed = request.refused(partition.partition, ErrorCode::None);
        let key = partition.coordinator_key();
        let response =
            self.call(&key, move |core, now, token| core.handle(now, &partition, exists, &request, token));
        response.await.unwrap_or_else(|error| failed.into_failure(error))
    }
}

/// Share coordinators have no actions.
struct NoActions;

impl ActionRunner<ShareCoordinator> for NoActions {
    fn begin(self: Arc<Self>, action: Infallible, _: &WeakShard<ShareCoordinator>) {
        match action {}
    }
}

impl Core for ShareCoordinator {
    type Record = ShareRecord;
    type Response = Response;
    type Action = Infallible;
    type Outcome = StateOutcome;

    const NAME: &'static str = "share group states";

    fn load(
        &mut self,
        _now: Now,
        origin: Origin,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), DecodeError> {
        self.replay_bytes(origin.offset, key, value);
        Ok(())
    }

    fn load_transaction_end(&mut self, producer_id: ProducerId, _committed: bool) {
        tracing::warn!(%producer_id, "skipped a transaction marker: share coordinators do not write in transactions");
    }

    fn on_loaded(&mut self, now: Now) -> StateOutcome {
        Self::on_loaded(self, now)
    }

    fn on_unloaded(self) -> Vec<StateReply> {
        Self::on_unloaded(self)
    }

    fn written(&mut self, _now: Now, write: Write<ShareRecord>, base_offset: Offset) {
        Self::written(self, write.id, write.records, base_offset);
    }

    fn committed(&mut self, _now: Now, id: WriteId) -> StateOutcome {
        Self::committed(self, id)
    }

    fn failed(&mut self, _now: Now, id: WriteId, error: ErrorCode) -> StateOutcome {
        Self::failed(self, id, error)
    }

    fn poll_timeout(&self) -> Option<Timestamp> {
        Self::poll_timeout(self)
    }

    fn handle_timeout(&mut self, now: Now) -> StateOutcome {
        Self::handle_timeout(self, now)
    }

    fn take_cut(&mut self) -> Option<Offset> {
        Self::take_cut(self)
    }

    fn handle_topics_deleted(&mut self, topics: &[DeletedTopic]) -> StateOutcome {
        let ids: Vec<Uuid> = topics.iter().map(|topic| topic.id).collect();
        Self::handle_topics_deleted(self, &ids)
    }

    /// The feature concerns only producers and transaction coordinators.
    fn handle_transaction_version(&mut self, _level: i16) -> StateOutcome {
        StateOutcome::default()
    }

    /// Each request says whether its partition exists.
    fn handle_metadata(&mut self, _change: &MetadataChange) -> StateOutcome {
        StateOutcome::default()
    }
}

impl From<StateOutcome> for Effects<ShareCoordinator> {
    fn from(outcome: StateOutcome) -> Self {
        Self { replies: outcome.replies, writes: outcome.writes, actions: Vec::new() }
    }
}

/// Applies changes of the metadata to the coordinators.
pub struct SharePublisher(pub Arc<ShareCoordinators>);

impl MetadataPublisher for SharePublisher {
    fn apply(&mut self, delta: &MetadataDelta) {
        self.0.apply(delta);
    }
}
