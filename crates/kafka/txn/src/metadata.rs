//! The state of a transactional id and its transitions.

use ottla_record::{NO_PRODUCER_EPOCH, ProducerId, Timestamp, TransactionResult};
use ottla_wire::ErrorCode;
use ottla_wire::transaction::transaction_log::{PartitionsSchema, TransactionLogValue};

use crate::partitions::Partitions;
use crate::state::TransactionState;
use crate::version::TransactionVersion;

/// The highest epoch that a producer can use. The only one above it is reserved to fence that producer.
pub(crate) const LAST_EPOCH: i16 = i16::MAX - 1;
/// The timeout of transactions without one (KIP-939).
pub(crate) const NO_TIMEOUT_MS: i32 = i32::MAX;

/// The state of a transactional id, as its records carry it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionMetadata {
    /// State of its transaction.
    pub state: TransactionState,
    /// The producer that uses the transactional id.
    pub producer_id: ProducerId,
    /// Epoch of the producer; [`NO_PRODUCER_EPOCH`] until the first record is committed.
    pub producer_epoch: i16,
    /// The producer id before the last change. It differs only if that change assigned a new id.
    pub previous_producer_id: ProducerId,
    /// The producer id to continue with after the transaction, if the current one has no epochs left. Only set in the prepared
    /// states.
    pub next_producer_id: ProducerId,
    /// The epoch before the last increment, if the client that asked for it sent that epoch; it may retry (KIP-360). Not stored
    /// in records.
    pub last_producer_epoch: i16,
    /// Transaction timeout in milliseconds.
    pub timeout_ms: i32,
    /// The partitions of the transaction; when it is prepared, those without a marker.
    pub partitions: Partitions,
    /// Start of the last transaction; none if the current producer has not begun any.
    pub start_timestamp: Timestamp,
    /// When the state last changed.
    pub last_update_timestamp: Timestamp,
    /// Transaction version of the client that last changed the transaction.
    pub client_version: TransactionVersion,
}

/// A record whose value is not valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTransaction {
    /// Unknown state, or one that is never written.
    #[error("state {0} is not valid in the transaction log")]
    State(i8),
    /// Negative producer id.
    #[error("producer id {0} is negative")]
    ProducerId(i64),
    /// Negative producer epoch.
    #[error("producer epoch {0} is negative")]
    ProducerEpoch(i16),
}

impl TransactionMetadata {
    /// The state of a new transactional id.
    pub(crate) fn new(producer_id: ProducerId, now: Timestamp) -> Self {
        Self {
            state: TransactionState::Empty,
            producer_id,
            producer_epoch: NO_PRODUCER_EPOCH,
            previous_producer_id: ProducerId::NONE,
            next_producer_id: ProducerId::NONE,
            last_producer_epoch: NO_PRODUCER_EPOCH,
            timeout_ms: 0,
            partitions: Partitions::default(),
            start_timestamp: Timestamp::NONE,
            last_update_timestamp: now,
            client_version: TransactionVersion::V0,
        }
    }

    /// Reads the value of a record.
    ///
    /// # Errors
    /// If a field is not valid.
    pub(crate) fn from_value(value: &TransactionLogValue) -> Result<Self, InvalidTransaction> {
        let state = TransactionState::from_id(value.transaction_status)
            .ok_or(InvalidTransaction::State(value.transaction_status))?;
        if value.producer_id < 0 {
            return Err(InvalidTransaction::ProducerId(value.producer_id));
        }
        if value.producer_epoch < 0 {
            return Err(InvalidTransaction::ProducerEpoch(value.producer_epoch));
        }
        let topics = value.transaction_partitions.as_deref().filter(|_| !state.is_idle());
        let partitions = topics.unwrap_or_default().iter();
        let next = ProducerId(value.next_producer_id);
        Ok(Self {
            state,
            producer_id: ProducerId(value.producer_id),
            producer_epoch: value.producer_epoch,
            previous_producer_id: ProducerId(value.previous_producer_id),
            next_producer_id: if state.prepared().is_some() && next.is_some() {
                next
            } else {
                ProducerId::NONE
            },
            last_producer_epoch: NO_PRODUCER_EPOCH,
            timeout_ms: value.transaction_timeout_ms,
            partitions: partitions
                .flat_map(|topic| topic.partition_ids.iter().map(move |&partition| (&topic.topic, partition)))
                .collect(),
            start_timestamp: Timestamp(value.transaction_start_timestamp_ms),
            last_update_timestamp: Timestamp(value.transaction_last_update_timestamp_ms),
            client_version: TransactionVersion::from_feature_level(value.client_transaction_version),
        })
    }

    /// The value of a record at this version.
    pub(crate) fn to_value(&self, version: i16) -> TransactionLogValue {
        let topics = self.partitions.topics().map(|(topic, partitions)| PartitionsSchema {
            topic: topic.clone(),
            partition_ids: partitions.iter().copied().collect(),
            ..PartitionsSchema::default()
        });
        let mut value = TransactionLogValue {
            producer_id: self.producer_id.0,
            producer_epoch: self.producer_epoch,
            transaction_timeout_ms: self.timeout_ms,
            transaction_status: self.state.id(),
            transaction_partitions: (self.state != TransactionState::Empty).then(|| topics.collect()),
            transaction_last_update_timestamp_ms: self.last_update_timestamp.0,
            transaction_start_timestamp_ms: self.start_timestamp.0,
            ..TransactionLogValue::default()
        };
        if version >= 1 {
            value.previous_producer_id = self.previous_producer_id.0;
            value.next_producer_id = self.next_producer_id.0;
            value.client_transaction_version = self.client_version.feature_level();
        }
        value
    }

    /// Whether the producer has no epochs left and needs a new id.
    pub(crate) fn is_epoch_exhausted(&self) -> bool {
        self.producer_epoch >= LAST_EPOCH
    }

    /// Whether its transactions can time out.
    pub(crate) fn may_time_out(&self) -> bool {
        self.timeout_ms != NO_TIMEOUT_MS
    }

    /// Whether the open transaction has timed out.
    pub(crate) fn is_timed_out(&self, now: Timestamp) -> bool {
        let end = self.start_timestamp.0.saturating_add(self.timeout_ms.into());
        self.state == TransactionState::Ongoing && self.may_time_out() && end < now.0
    }

    /// Whether a producer that wants to continue is the current one, or the former one, whose epochs ran out and which missed the
    /// response with its new id.
    pub(crate) fn is_continued_by(&self, id: ProducerId, epoch: i16) -> bool {
        self.producer_epoch == NO_PRODUCER_EPOCH
            || id == self.producer_id
            || id == self.previous_producer_id && epoch >= LAST_EPOCH
    }

    /// Assigns the transactional id to a new producer, or to the expected one with its next epoch.
    ///
    /// # Errors
    /// `PRODUCER_FENCED` if the expected epoch is not the current one.
    pub(crate) fn initialized(
        &self,
        timeout_ms: i32,
        expected_epoch: Option<i16>,
        now: Timestamp,
    ) -> Result<Self, ErrorCode> {
        let is_new = self.producer_epoch == NO_PRODUCER_EPOCH;
        let (producer_epoch, last_producer_epoch) = match expected_epoch {
            None => (self.raised_epoch(), NO_PRODUCER_EPOCH),
            Some(epoch) if is_new || epoch == self.producer_epoch => {
                (self.raised_epoch(), self.producer_epoch)
            }
            // A retry: the client missed the response. Another producer in between would have reset the last epoch.
            Some(epoch) if epoch == self.last_producer_epoch => {
                (self.producer_epoch, self.last_producer_epoch)
            }
            Some(_) => return Err(ErrorCode::ProducerFenced),
        };
        Ok(Self { producer_epoch, last_producer_epoch, ..self.without_transaction(timeout_ms, now) })
    }

    /// Assigns a new producer id, because the current one has no epochs left.
    pub(crate) fn rotated(
        &self,
        producer_id: ProducerId,
        timeout_ms: i32,
        is_expected: bool,
        now: Timestamp,
    ) -> Self {
        let last_producer_epoch = if is_expected { self.producer_epoch } else { NO_PRODUCER_EPOCH };
        Self {
            producer_id,
            producer_epoch: 0,
            last_producer_epoch,
            ..self.without_transaction(timeout_ms, now)
        }
    }

    fn without_transaction(&self, timeout_ms: i32, now: Timestamp) -> Self {
        Self {
            timeout_ms,
            partitions: Partitions::default(),
            start_timestamp: Timestamp::NONE,
            last_update_timestamp: now,
            ..self.changed(TransactionState::Empty)
        }
    }

    /// Adds partitions to the transaction, and begins one if there is none.
    pub(crate) fn with_partitions(
        &self,
        added: &Partitions,
        client_version: TransactionVersion,
        now: Timestamp,
    ) -> Self {
        let mut changed = self.changed(TransactionState::Ongoing);
        if self.state.is_idle() {
            changed.start_timestamp = now;
        }
        for (topic, partition) in added.iter() {
            changed.partitions.insert(topic, partition);
        }
        changed.last_update_timestamp = now;
        changed.client_version = client_version;
        changed
    }

    /// Prepares to end the transaction as its producer requests. A transaction without partitions can be aborted, too.
    ///
    /// `next_producer_id` is the id to continue with if there are no epochs left.
    pub(crate) fn ending(
        &self,
        result: TransactionResult,
        client_version: TransactionVersion,
        next_producer_id: ProducerId,
        now: Timestamp,
    ) -> Self {
        let mut changed = self.changed(TransactionState::preparing(result));
        if client_version.raises_epoch() {
            changed.producer_epoch = self.raised_epoch();
            changed.last_producer_epoch = self.producer_epoch;
        }
        if self.state.is_idle() {
            // The start is unknown, but the record needs one.
            changed.start_timestamp = now;
        }
        changed.next_producer_id = next_producer_id;
        changed.last_update_timestamp = now;
        changed.client_version = client_version;
        changed
    }

    /// Fences the producer and prepares to abort its transaction.
    pub(crate) fn fenced(
        &self,
        server_version: TransactionVersion,
        next_producer_id: ProducerId,
        now: Timestamp,
    ) -> Self {
        if server_version.raises_epoch() {
            return self.ending(TransactionResult::Abort, server_version, next_producer_id, now);
        }
        Self {
            producer_epoch: self.raised_epoch(),
            last_producer_epoch: NO_PRODUCER_EPOCH,
            ..self.ending(TransactionResult::Abort, TransactionVersion::V0, ProducerId::NONE, now)
        }
    }

    /// Completes a prepared transaction that has all its markers.
    pub(crate) fn completed(&self, result: TransactionResult, now: Timestamp) -> Self {
        let mut changed = Self {
            next_producer_id: ProducerId::NONE,
            partitions: Partitions::default(),
            last_update_timestamp: now,
            ..self.changed(TransactionState::completing(result))
        };
        // `last_producer_epoch` stays: it is the last epoch that the client knows.
        if self.client_version.raises_epoch() && self.next_producer_id.is_some() {
            changed.producer_id = self.next_producer_id;
            changed.producer_epoch = 0;
        }
        changed
    }

    /// The same with another state.
    ///
    /// # Panics
    /// When the transition is not allowed.
    fn changed(&self, state: TransactionState) -> Self {
        assert!(state.may_follow(self.state), "{state:?} may not follow {:?}", self.state);
        Self { state, previous_producer_id: self.producer_id, ..self.clone() }
    }

    /// The next epoch. The highest one, which no producer uses, is not exceeded.
    fn raised_epoch(&self) -> i16 {
        self.producer_epoch.saturating_add(1)
    }
}
