//! Actions of transaction coordinators: get producer ids, and write the markers that end transactions.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_coordinator::{TransactionEnd, TransactionalProducer};
use ottla_quorum::ControllerHandle;
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_quorum::metadata::producer_ids::ProducerIds;
use ottla_record::{EndTxnMarker, ProducerId, TransactionResult};
use ottla_txn::{MarkerOutcome, MarkerResult, MarkersToWrite, TransactionCoordinator};
use ottla_wire::api::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic};
use ottla_wire::{ErrorCode, KafkaString};

use super::MarkerWriter;
use crate::coordinator::{ActionRunner, WeakShard};
use crate::internode::RemoteBrokers;

/// An action of a transaction coordinator.
#[derive(Debug)]
pub enum TransactionAction {
    /// Write markers to the partitions of a transaction.
    Markers(MarkersToWrite),
    /// Get a producer id.
    ProducerId,
}

pub(super) fn actions_for(markers: Vec<MarkersToWrite>, producer_ids: usize) -> Vec<TransactionAction> {
    let ids = std::iter::repeat_with(|| TransactionAction::ProducerId).take(producer_ids);
    markers.into_iter().map(TransactionAction::Markers).chain(ids).collect()
}

/// Runs the actions of transaction coordinators.
pub struct TransactionActionRunner {
    node_id: i32,
    metadata: Arc<MetadataCache>,
    markers: Arc<MarkerWriter>,
    producer_ids: Arc<ProducerIds>,
    controller: ControllerHandle,
    brokers: Arc<RemoteBrokers>,
}

impl fmt::Debug for TransactionActionRunner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TransactionActionRunner").field("node_id", &self.node_id).finish_non_exhaustive()
    }
}

impl TransactionActionRunner {
    pub fn new(
        node_id: i32,
        metadata: Arc<MetadataCache>,
        markers: Arc<MarkerWriter>,
        producer_ids: Arc<ProducerIds>,
        controller: ControllerHandle,
        brokers: Arc<RemoteBrokers>,
    ) -> Self {
        Self { node_id, metadata, markers, producer_ids, controller, brokers }
    }

    async fn producer_id(&self) -> Result<ProducerId, ErrorCode> {
        self.producer_ids.next(&self.controller, self.node_id).await.map(ProducerId)
    }

    /// Writes markers to all partitions of a transaction, through their leaders.
    async fn write(&self, markers: &MarkersToWrite) -> Vec<MarkerResult> {
        let image = self.metadata.image();
        let mut by_leader: BTreeMap<Option<i32>, Vec<(KafkaString, i32)>> = BTreeMap::new();
        for (topic, partition) in markers.partitions.iter() {
            let known =
                image.topics().topic_by_name(topic).and_then(|known| known.partitions.get(&partition));
            by_leader.entry(known.map(|known| known.leader)).or_default().push((topic.clone(), partition));
        }
        let written = by_leader.into_iter().map(|(leader, partitions)| async move {
            match leader {
                // The partitions were deleted.
                None => outcomes(partitions, |_| MarkerOutcome::Gone),
                Some(leader) if leader == self.node_id => self.write_locally(markers, partitions).await,
                Some(..0) => outcomes(partitions, |_| MarkerOutcome::Unreachable),
                Some(leader) => self.write_remotely(leader, markers, partitions).await,
            }
        });
        join_all(written).await.concat()
    }

    async fn write_locally(
        &self,
        markers: &MarkersToWrite,
        partitions: Vec<(KafkaString, i32)>,
    ) -> Vec<MarkerResult> {
        let end = TransactionEnd {
            producer: TransactionalProducer { id: markers.producer_id, epoch: markers.producer_epoch },
            marker: EndTxnMarker { result: markers.result, coordinator_epoch: markers.coordinator_epoch.0 },
            transaction_version: markers.transaction_version.feature_level(),
        };
        let written = partitions.into_iter().map(|(topic, partition)| async move {
            let outcome = MarkerOutcome::Answered(self.markers.write(end, &topic, partition).await);
            MarkerResult { topic, partition, outcome }
        });
        join_all(written).await
    }

    async fn write_remotely(
        &self,
        leader: i32,
        markers: &MarkersToWrite,
        partitions: Vec<(KafkaString, i32)>,
    ) -> Vec<MarkerResult> {
        let topics =
            partitions.chunk_by(|one, next| one.0 == next.0).map(|partitions| WritableTxnMarkerTopic {
                name: partitions[0].0.clone(),
                partition_indexes: partitions.iter().map(|(_, partition)| *partition).collect(),
                ..WritableTxnMarkerTopic::default()
            });
        let marker = WritableTxnMarker {
            producer_id: markers.producer_id.0,
            producer_epoch: markers.producer_epoch,
            transaction_result: markers.result == TransactionResult::Commit,
            topics: topics.collect(),
            coordinator_epoch: markers.coordinator_epoch.0,
            transaction_version: i8::try_from(markers.transaction_version.feature_level()).unwrap_or(0),
            ..WritableTxnMarker::default()
        };
        let errors = self.brokers.write(leader, marker).await.unwrap_or_default();
        outcomes(partitions, |partition| match errors.get(partition) {
            Some(error) => MarkerOutcome::Answered(*error),
            None => MarkerOutcome::Unreachable,
        })
    }
}

fn outcomes(
    partitions: Vec<(KafkaString, i32)>,
    outcome: impl Fn(&(KafkaString, i32)) -> MarkerOutcome,
) -> Vec<MarkerResult> {
    let result = |key: (KafkaString, i32)| {
        let outcome = outcome(&key);
        MarkerResult { topic: key.0, partition: key.1, outcome }
    };
    partitions.into_iter().map(result).collect()
}

impl ActionRunner<TransactionCoordinator> for TransactionActionRunner {
    fn begin(self: Arc<Self>, action: TransactionAction, shard: &WeakShard<TransactionCoordinator>) {
        let shard = shard.clone();
        tokio::spawn(async move {
            match action {
                TransactionAction::ProducerId => {
                    let id = self.producer_id().await;
                    shard.send(move |core, now| core.handle_producer_id(now, id));
                }
                TransactionAction::Markers(markers) => {
                    let results = self.write(&markers).await;
                    let id = markers.id;
                    shard.send(move |core, now| core.handle_markers_written(now, id, &results));
                }
            }
        });
    }
}
