//! The transaction coordinators of this node: one for each partition of `__transaction_state` that it leads.

mod actions;
mod markers;
mod membership;

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use ottla_config::ServerConfig;
use ottla_controller::features::TRANSACTION_VERSION;
use ottla_controller::image::MetadataDelta;
use ottla_coordinator::{Now, WriteId};
use ottla_group::DeletedTopic;
use ottla_io::Clock;
use ottla_quorum::metadata::follower::MetadataPublisher;
use ottla_record::{Offset, ProducerId, Timestamp};
use ottla_txn::{
    Outcome, Reply, Response, TransactionCoordinator, TransactionCoordinatorConfig, TransactionRecord,
    TransactionVersion, Write,
};
use ottla_wire::api::add_partitions_to_txn::AddPartitionsToTxnTransaction;
use ottla_wire::{DecodeError, ErrorCode};

pub use self::actions::TransactionActionRunner;
use self::actions::{TransactionAction, actions_for};
pub use self::markers::MarkerWriter;
pub use self::membership::{
    ClientSupport, ClusterMembership, Membership, MembershipFuture, PartitionKey, Question,
};

use super::{
    CoordinatorOptions, Coordinators, Core, Effects, Linger, MetadataChange, Origin, TRANSACTION_STATE,
};
use crate::partitions::Partitions;

/// Version of the AddPartitionsToTxn requests that partition leaders send.
const ADD_PARTITIONS_VERSION: i16 = 5;
/// Number of the codec for no compression, as in Kafka.
const UNCOMPRESSED: i32 = 0;
/// Most bytes that a buffer of a coordinator keeps between writes.
const BUFFER_BYTES_MAX: usize = 1 << 20;

/// Parts and settings of the transaction coordinators.
pub struct TransactionCoordinatorOptions {
    /// The configuration that the node was started with.
    pub config: Arc<ServerConfig>,
    /// The partitions of which this node has a replica.
    pub partitions: Arc<Partitions>,
    /// The clock for timeouts and timestamps.
    pub clock: Arc<dyn Clock>,
    /// Runs their actions.
    pub action_runner: Arc<TransactionActionRunner>,
}

/// The transaction coordinators of this node.
#[derive(Debug)]
pub struct TransactionCoordinators(Coordinators<TransactionCoordinator>);

impl Deref for TransactionCoordinators {
    type Target = Coordinators<TransactionCoordinator>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl TransactionCoordinators {
    /// Coordinators start when the metadata makes this node a leader.
    pub fn new(options: TransactionCoordinatorOptions) -> Arc<Self> {
        let TransactionCoordinatorOptions { config, partitions, clock, action_runner } = options;
        let keys = &config.keys.transaction;
        let core_config = TransactionCoordinatorConfig::from(&config.keys);
        let coordinators = Coordinators::new(CoordinatorOptions {
            topic: TRANSACTION_STATE,
            partition_count: keys.transaction_state_log_num_partitions,
            threads: 1,
            partitions,
            clock,
            new_core: Box::new(move |epoch, image| {
                let version =
                    TransactionVersion::from_feature_level(image.features().level(TRANSACTION_VERSION));
                TransactionCoordinator::new(core_config.clone(), epoch, version)
            }),
            action_runner,
            compression_codec: UNCOMPRESSED,
            commit_timeout: Duration::from_millis(
                config.keys.general.request_timeout_ms.unsigned_abs().into(),
            ),
            load_bytes: keys.transaction_state_log_load_buffer_size.unsigned_abs(),
            // Each write is a batch of its own, as in Kafka: clients wait for it to end their transaction.
            linger: Linger::For(Duration::ZERO),
            buffer_bytes_max: Arc::new(|| BUFFER_BYTES_MAX),
        });
        Arc::new(Self(coordinators))
    }
}

impl Membership for TransactionCoordinators {
    fn ask(&self, transaction: AddPartitionsToTxnTransaction) -> MembershipFuture<'_> {
        Box::pin(async move {
            let id = transaction.transactional_id.clone();
            let response = self.call(&id, move |core, now, token| {
                core.handle_add_partitions_to_txn(now, ADD_PARTITIONS_VERSION, &transaction, token)
            });
            match response.await? {
                Response::AddPartitionsToTxn(result) => Ok(result),
                _ => Err(ErrorCode::UnknownServerError),
            }
        })
    }
}

impl Core for TransactionCoordinator {
    type Record = TransactionRecord;
    type Response = Response;
    type Action = TransactionAction;
    type Outcome = Outcome;

    const NAME: &'static str = "transactions";

    fn load(
        &mut self,
        _now: Now,
        origin: Origin,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), DecodeError> {
        self.replay_bytes(origin.offset, Some(key), value);
        Ok(())
    }

    fn load_transaction_end(&mut self, producer_id: ProducerId, _committed: bool) {
        tracing::warn!(%producer_id, "skipped a transaction marker: transaction coordinators do not write in transactions");
    }

    fn on_loaded(&mut self, now: Now) -> Outcome {
        Self::on_loaded(self, now)
    }

    fn on_unloaded(self) -> Vec<Reply> {
        Self::on_unloaded(self)
    }

    /// The state changes only when the records are committed.
    fn written(&mut self, _now: Now, _write: Write, _base_offset: Offset) {}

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

    /// A deleted partition is noticed when its marker is written.
    fn handle_topics_deleted(&mut self, _topics: &[DeletedTopic]) -> Outcome {
        Outcome::default()
    }

    fn handle_transaction_version(&mut self, level: i16) -> Outcome {
        self.set_transaction_version(TransactionVersion::from_feature_level(level));
        Outcome::default()
    }

    /// Partitions are looked up when their markers are written.
    fn handle_metadata(&mut self, _change: &MetadataChange) -> Outcome {
        Outcome::default()
    }
}

impl From<Outcome> for Effects<TransactionCoordinator> {
    fn from(outcome: Outcome) -> Self {
        let Outcome { replies, writes, markers, producer_ids_wanted } = outcome;
        Self { replies, writes, actions: actions_for(markers, producer_ids_wanted) }
    }
}

/// Applies changes of the metadata to the coordinators.
pub struct TransactionPublisher(pub Arc<TransactionCoordinators>);

impl MetadataPublisher for TransactionPublisher {
    fn apply(&mut self, delta: &MetadataDelta) {
        self.0.apply(delta);
    }
}
