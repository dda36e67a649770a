//! Asks the transaction coordinator before the first batch of a transaction is appended to a partition (KIP-890).
//!
//! Older clients have added the partition to the transaction themselves, which the coordinator verifies; for newer ones
//! it adds the partition. A partition where the transaction has begun already needs no request.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_broker::Broker;
use ottla_broker::coordinator::transaction::{ClientSupport, PartitionKey, Question};
use ottla_broker::partitions::{Partition, Partitions};
use ottla_broker::security::Access;
use ottla_coordinator::TransactionalProducer;
use ottla_log::producer_state::VerificationGuard;
use ottla_record::Timestamp;
use ottla_wire::{ErrorCode, KafkaString};
use tokio::time::{Instant, sleep};

use super::decode::Request;
use super::find::{find_topic, header};

/// Whether a partition's batch may be appended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    /// It may be appended, with this guard.
    Append(Option<VerificationGuard>),
    /// It must not be appended.
    Refuse(ErrorCode),
}

/// A partition that needs the coordinator's decision.
struct PendingPartition {
    /// Index in the request's partitions.
    index: usize,
    partition: Arc<Partition>,
    base_sequence: i32,
}

/// The batches of a request that belong to a transaction.
pub(super) struct Verification {
    transactional_id: KafkaString,
    producer: TransactionalProducer,
    support: ClientSupport,
    pending: Vec<PendingPartition>,
    verdicts: Vec<Verdict>,
}

impl Verification {
    /// The verification that a request needs before it is appended, if any.
    pub(super) fn of(
        partitions: &Partitions,
        version: i16,
        request: &Request,
        body: &[u8],
        access: Option<&Access>,
    ) -> Option<Self> {
        let transactional_id = request.transactional_id.clone()?;
        let support = ClientSupport::of_produce(version);
        let topics = partitions.topics();
        let mut producer = None;
        let mut pending = Vec::new();
        for at in &request.topics {
            let Ok(topic) = find_topic(&topics, version, at, body, access) else { continue };
            for index in at.partitions.clone() {
                let asked = &request.partitions[index];
                if asked.is_superseded {
                    continue;
                }
                let header = asked.records.clone().and_then(|records| header(&body[records]));
                let Some(header) =
                    header.filter(|header| header.attributes.is_transactional() && header.has_producer_id())
                else {
                    continue;
                };
                let Ok(partition) = topic.partition(asked.index) else { continue };
                if !support.adds_partitions() && !partition.verifies_transactions() {
                    continue;
                }
                let this = TransactionalProducer { id: header.producer_id, epoch: header.producer_epoch };
                if *producer.get_or_insert(this) != this {
                    return None;
                }
                let partition = Arc::clone(partition);
                pending.push(PendingPartition { index, partition, base_sequence: header.base_sequence });
            }
        }
        let transactional_id = Bytes::copy_from_slice(&body[transactional_id]);
        Some(Self {
            transactional_id: KafkaString::from_bytes_lossy(transactional_id),
            producer: producer?,
            support,
            pending,
            verdicts: vec![Verdict::Append(None); request.partitions.len()],
        })
    }

    /// Starts the verification in each partition. Returns the question for the coordinator, if there is one.
    pub(super) fn begin(&mut self, now: Timestamp) -> Option<Question> {
        let mut partitions: Vec<PartitionKey> = Vec::new();
        for pending in &self.pending {
            let started = pending.partition.start_verification(
                self.producer,
                pending.base_sequence,
                self.support.adds_partitions(),
                now,
            );
            if let Ok(Some(_)) = started {
                partitions.push(pending.key());
            }
            self.verdicts[pending.index] = match started {
                Ok(guard) => Verdict::Append(guard),
                Err(failure) => Verdict::Refuse(failure.code()),
            };
        }
        (!partitions.is_empty()).then(|| Question {
            transactional_id: self.transactional_id.clone(),
            producer: self.producer,
            support: self.support,
            partitions,
        })
    }

    /// Asks the coordinator. While the producer's previous transaction is still ending, which takes a moment, clients
    /// that rely on the coordinator to add partitions wait here instead of getting an error.
    pub(super) async fn ask(&mut self, broker: &Broker, mut question: Question) {
        let keys = &broker.config.keys;
        let backoff = millis(keys.transaction.add_partitions_to_txn_retry_backoff_ms);
        let longest = millis(keys.transaction.add_partitions_to_txn_retry_backoff_max_ms);
        let longest = longest.min(millis(keys.general.request_timeout_ms));
        let began = Instant::now();
        loop {
            let errors = question.ask(&*broker.membership).await;
            let is_busy = errors.values().any(|error| *error == ErrorCode::ConcurrentTransactions);
            if is_busy && self.support.adds_partitions() && began.elapsed() < longest {
                sleep(backoff).await;
                match self.begin(broker.now()) {
                    Some(again) => question = again,
                    None => return,
                }
                continue;
            }
            for pending in &self.pending {
                if let Some(error) = errors.get(&pending.key()) {
                    self.verdicts[pending.index] = Verdict::Refuse(*error);
                }
            }
            return;
        }
    }

    /// One verdict for each of the request's partitions.
    pub(super) fn into_verdicts(self) -> Vec<Verdict> {
        self.verdicts
    }

    /// The error that the client gets. Coordinator errors after which a producer would not retry are replaced by one
    /// after which it does, without a metadata request first.
    pub(super) fn client_error(support: ClientSupport, error: ErrorCode) -> (ErrorCode, Option<KafkaString>) {
        let is_retried = match error {
            ErrorCode::NetworkException
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator => true,
            ErrorCode::ConcurrentTransactions => !support.adds_partitions(),
            _ => false,
        };
        match error {
            _ if is_retried => {
                let name = error.name();
                let message =
                    format!("cannot verify that the partition was added to the transaction: {name}");
                (ErrorCode::NotEnoughReplicas, Some(message.into()))
            }
            ErrorCode::InvalidTxnState => {
                (error, Some("the partition was not added to the transaction".into()))
            }
            _ => (error, None),
        }
    }
}

impl PendingPartition {
    fn key(&self) -> PartitionKey {
        (self.partition.topic().name.clone(), self.partition.index())
    }
}

fn millis(value: i32) -> Duration {
    Duration::from_millis(value.unsigned_abs().into())
}
