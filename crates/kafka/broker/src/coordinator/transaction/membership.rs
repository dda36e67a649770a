//! Verification of transactions (KIP-890): before the first batch, the partition leader asks the transaction coordinator whether
//! the partition is part of the transaction.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use ottla_coordinator::TransactionalProducer;
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_wire::api::add_partitions_to_txn::{
    AddPartitionsToTxnResult, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use ottla_wire::{ErrorCode, KafkaString};

use super::TransactionCoordinators;
use crate::coordinator::TRANSACTION_STATE;
use crate::internode::RemoteBrokers;

/// What a transactional client supports, by the version of its request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientSupport {
    /// It adds partitions itself and does not know `TRANSACTION_ABORTABLE`.
    DefaultError,
    /// It adds partitions itself.
    GenericError,
    /// Partition leaders add partitions for it, and each transaction has a new producer epoch.
    AddPartition,
}

impl ClientSupport {
    /// From the version of a Produce request.
    pub const fn of_produce(version: i16) -> Self {
        match version {
            ..=10 => Self::DefaultError,
            11 => Self::GenericError,
            12.. => Self::AddPartition,
        }
    }

    /// From the version of a TxnOffsetCommit request.
    pub const fn of_txn_offset_commit(version: i16) -> Self {
        match version {
            ..=3 => Self::DefaultError,
            4 => Self::GenericError,
            5.. => Self::AddPartition,
        }
    }

    /// Whether partition leaders add partitions for it.
    pub fn adds_partitions(self) -> bool {
        self == Self::AddPartition
    }
}

/// The future response of a transaction coordinator.
pub type MembershipFuture<'a> =
    Pin<Box<dyn Future<Output = Result<AddPartitionsToTxnResult, ErrorCode>> + Send + 'a>>;

/// Asks transaction coordinators to add partitions to a transaction, or to verify that they are part of it.
///
/// The response has an error code for each partition; an `Err` applies to all.
pub trait Membership: Send + Sync + fmt::Debug {
    /// Sends the request once.
    fn ask(&self, transaction: AddPartitionsToTxnTransaction) -> MembershipFuture<'_>;
}

/// Reaches all transaction coordinators of the cluster, local and remote.
pub struct ClusterMembership {
    pub node_id: i32,
    pub local: Arc<TransactionCoordinators>,
    pub metadata: Arc<MetadataCache>,
    pub remote: Arc<RemoteBrokers>,
}

impl fmt::Debug for ClusterMembership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterMembership").field("node_id", &self.node_id).finish_non_exhaustive()
    }
}

impl ClusterMembership {
    /// The broker that coordinates a transactional id, if the metadata has it.
    fn coordinator(&self, transactional_id: &str) -> Option<i32> {
        let image = self.metadata.peek();
        let topic = image.topics().topic_by_name(TRANSACTION_STATE)?;
        topic.partitions.get(&self.local.partition_of(transactional_id)).map(|partition| partition.leader)
    }
}

impl Membership for ClusterMembership {
    fn ask(&self, transaction: AddPartitionsToTxnTransaction) -> MembershipFuture<'_> {
        match self.coordinator(&transaction.transactional_id) {
            Some(..0) => Box::pin(std::future::ready(Err(ErrorCode::CoordinatorNotAvailable))),
            Some(broker) if broker != self.node_id => Box::pin(async move {
                self.remote.add(broker, transaction).await.ok_or(ErrorCode::NetworkException)
            }),
            _ => self.local.ask(transaction),
        }
    }
}

/// A topic and the number of a partition.
pub type PartitionKey = (KafkaString, i32);

/// Partitions that are about to get the first batch of a transaction, to be added or verified.
#[derive(Debug, Clone)]
pub struct Question {
    pub transactional_id: KafkaString,
    pub producer: TransactionalProducer,
    pub support: ClientSupport,
    /// The partitions, grouped by topic.
    pub partitions: Vec<PartitionKey>,
}

impl Question {
    /// Asks the coordinator. Returns the errors of the partitions to which the batch must not be appended.
    pub async fn ask(&self, membership: &dyn Membership) -> BTreeMap<PartitionKey, ErrorCode> {
        match membership.ask(self.request()).await {
            Err(error) => self.partitions.iter().map(|key| (key.clone(), error)).collect(),
            Ok(result) => self.errors(result),
        }
    }

    fn request(&self) -> AddPartitionsToTxnTransaction {
        let topics =
            self.partitions.chunk_by(|one, next| one.0 == next.0).map(|partitions| AddPartitionsToTxnTopic {
                name: partitions[0].0.clone(),
                partitions: partitions.iter().map(|(_, index)| *index).collect(),
                ..AddPartitionsToTxnTopic::default()
            });
        AddPartitionsToTxnTransaction {
            transactional_id: self.transactional_id.clone(),
            producer_id: self.producer.id.0,
            producer_epoch: self.producer.epoch,
            verify_only: !self.support.adds_partitions(),
            topics: topics.collect(),
            ..AddPartitionsToTxnTransaction::default()
        }
    }

    fn errors(&self, result: AddPartitionsToTxnResult) -> BTreeMap<PartitionKey, ErrorCode> {
        let partitions = result.topic_results.into_iter().flat_map(|topic| {
            let name = topic.name;
            topic.results_by_partition.into_iter().map(move |partition| {
                ((name.clone(), partition.partition_index), ErrorCode::from(partition.partition_error_code))
            })
        });
        let refused = partitions.filter(|(_, error)| *error != ErrorCode::None);
        refused.map(|(key, error)| (key, self.client_error(error))).collect()
    }

    /// Translates an error of the coordinator to the one that the client expects from a partition leader.
    fn client_error(&self, error: ErrorCode) -> ErrorCode {
        match error {
            ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
            ErrorCode::TransactionAbortable if self.support == ClientSupport::DefaultError => {
                ErrorCode::InvalidTxnState
            }
            other => other,
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_record::ProducerId;
    use ottla_wire::api::add_partitions_to_txn::{
        AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
    };

    use super::*;

    /// Responds with this error code for each partition, or fails the whole request.
    #[derive(Debug)]
    struct Coordinator(Result<ErrorCode, ErrorCode>);

    impl Membership for Coordinator {
        fn ask(&self, transaction: AddPartitionsToTxnTransaction) -> MembershipFuture<'_> {
            let response = self.0.map(|error| {
                let topics = transaction.topics.into_iter().map(|topic| AddPartitionsToTxnTopicResult {
                    name: topic.name,
                    results_by_partition: topic
                        .partitions
                        .into_iter()
                        .map(|partition_index| AddPartitionsToTxnPartitionResult {
                            partition_index,
                            partition_error_code: error.number(),
                            ..AddPartitionsToTxnPartitionResult::default()
                        })
                        .collect(),
                    ..AddPartitionsToTxnTopicResult::default()
                });
                AddPartitionsToTxnResult { topic_results: topics.collect(), ..Default::default() }
            });
            Box::pin(std::future::ready(response))
        }
    }

    #[tokio::test]
    async fn errors_are_translated_for_the_client() {
        use ClientSupport::{AddPartition, DefaultError, GenericError};
        let cases = [
            (DefaultError, Ok(ErrorCode::None), None),
            (AddPartition, Ok(ErrorCode::ProducerFenced), Some(ErrorCode::InvalidProducerEpoch)),
            (DefaultError, Ok(ErrorCode::TransactionAbortable), Some(ErrorCode::InvalidTxnState)),
            (GenericError, Ok(ErrorCode::TransactionAbortable), Some(ErrorCode::TransactionAbortable)),
            (AddPartition, Ok(ErrorCode::ConcurrentTransactions), Some(ErrorCode::ConcurrentTransactions)),
            (GenericError, Err(ErrorCode::NotCoordinator), Some(ErrorCode::NotCoordinator)),
        ];
        for (support, response, expected) in cases {
            let question = Question {
                transactional_id: "id".into(),
                producer: TransactionalProducer { id: ProducerId(1), epoch: 0 },
                support,
                partitions: vec![("a".into(), 0), ("a".into(), 1), ("b".into(), 0)],
            };
            assert_eq!(question.request().topics.len(), 2);
            let errors = question.ask(&Coordinator(response)).await;
            let expected: BTreeMap<_, _> = expected
                .iter()
                .flat_map(|error| question.partitions.iter().map(|key| (key.clone(), *error)))
                .collect();
            assert_eq!(errors, expected, "{support:?} {response:?}");
        }
    }

    #[test]
    fn client_support_by_version() {
        let produce: Vec<_> = (3..=13).map(ClientSupport::of_produce).collect();
        assert_eq!(produce.iter().filter(|support| **support == ClientSupport::DefaultError).count(), 8);
        assert_eq!(
            produce[8..],
            [ClientSupport::GenericError, ClientSupport::AddPartition, ClientSupport::AddPartition]
        );
        let commit: Vec<_> = (3..=5).map(ClientSupport::of_txn_offset_commit).collect();
        assert_eq!(
            commit,
            [ClientSupport::DefaultError, ClientSupport::GenericError, ClientSupport::AddPartition]
        );
    }
}
