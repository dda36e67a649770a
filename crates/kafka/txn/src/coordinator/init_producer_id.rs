//! InitProducerId.

use std::collections::VecDeque;

use ottla_coordinator::{Now, Token};
use ottla_record::{NO_PRODUCER_EPOCH, ProducerId};
use ottla_wire::messages::{InitProducerIdRequest, InitProducerIdResponse};
use ottla_wire::{ErrorCode, KafkaString};

use super::producer_ids::{ParkedRequest, take_producer_id};
use super::transaction::{Producer, Refusal, Transaction};
use super::{TransactionCoordinator, error_for_client};
use crate::config::TransactionCoordinatorConfig;
use crate::metadata::{NO_TIMEOUT_MS, TransactionMetadata};
use crate::outcome::{Outcome, Reply, Response, init_producer_id_error};
use crate::state::TransactionState;
use crate::version::TransactionVersion;

/// From this version on, clients know `PRODUCER_FENCED`.
const FENCED_VERSION: i16 = 4;

/// An InitProducerId request with a transactional id, after the checks that need no state: any broker can make them, not only the
/// coordinator of the id.
#[derive(Debug)]
pub struct Initializing {
    api_version: i16,
    transactional_id: KafkaString,
    timeout_ms: i32,
    /// The producer id and epoch that the client already has, if it continues.
    expected: Option<Producer>,
}

impl Initializing {
    /// Checks a request that has a transactional id.
    ///
    /// # Errors
    /// The first error in the order in which Kafka checks.
    pub fn new(
        config: &TransactionCoordinatorConfig,
        api_version: i16,
        request: &InitProducerIdRequest,
    ) -> Result<Self, ErrorCode> {
        let expected = Producer { id: ProducerId(request.producer_id), epoch: request.producer_epoch };
        let (has_id, has_epoch) = (expected.id != ProducerId::NONE, expected.epoch != NO_PRODUCER_EPOCH);
        let transactional_id = request.transactional_id.clone().unwrap_or_default();
        if has_id != has_epoch || transactional_id.is_empty() {
            return Err(ErrorCode::InvalidRequest);
        }
        if request.enable_2pc && !config.two_phase_commit_enable {
            return Err(ErrorCode::TransactionalIdAuthorizationFailed);
        }
        if request.keep_prepared_txn {
            return Err(ErrorCode::UnsupportedVersion);
        }
        let timeout_ms = if request.enable_2pc { NO_TIMEOUT_MS } else { request.transaction_timeout_ms };
        let is_allowed = (1..=config.transaction_max_timeout_ms).contains(&timeout_ms);
        if !is_allowed && !request.enable_2pc {
            return Err(ErrorCode::InvalidTransactionTimeout);
        }
        Ok(Self { api_version, transactional_id, timeout_ms, expected: has_id.then_some(expected) })
    }

    pub(super) fn error(&self, error: ErrorCode) -> Response {
        let error = error_for_client(error, self.api_version, FENCED_VERSION);
        Response::InitProducerId(init_producer_id_error(error))
    }
}

impl TransactionCoordinator {
    /// Gives a transactional id to a producer and fences the former one. An open transaction is aborted first: the reply is then
    /// `CONCURRENT_TRANSACTIONS`, and the producer retries.
    ///
    /// Requests without a transactional id do not need a coordinator: any broker can assign a producer id.
    pub fn handle_init_producer_id(&mut self, now: Now, request: Initializing, token: Token) -> Outcome {
        self.initialize(now, request, token);
        self.take_outcome()
    }

    pub(super) fn initialize(&mut self, now: Now, request: Initializing, token: Token) {
        match self.decide_init(now, &request) {
            Ok(next) => {
                let response = match next.state {
                    // The former producer is fenced. The retry will get a higher epoch.
                    TransactionState::PrepareAbort => request.error(ErrorCode::ConcurrentTransactions),
                    _ => Response::InitProducerId(InitProducerIdResponse {
                        producer_id: next.producer_id.0,
                        producer_epoch: next.producer_epoch,
                        ..InitProducerIdResponse::default()
                    }),
                };
                self.write_state(&request.transactional_id, next, Some(Reply { token, response }));
            }
            Err(Refusal::Error(error)) => self.reply(token, request.error(error)),
            Err(Refusal::NeedsProducerId) => self.park(ParkedRequest::InitProducerId(request, token)),
        }
    }

    /// The next state of the transactional id.
    fn decide_init(&mut self, now: Now, request: &Initializing) -> Result<TransactionMetadata, Refusal> {
        let now = now.time_of_day;
        let expected_epoch = request.expected.map(|expected| expected.epoch);
        let spare = &mut self.spare_producer_ids;
        let Some(transaction) = self.transactions.get(&request.transactional_id) else {
            let metadata = TransactionMetadata::new(take_producer_id(spare)?, now);
            let next = metadata.initialized(request.timeout_ms, expected_epoch, now)?;
            let id = request.transactional_id.detach();
            self.transactions.insert(id.clone(), Transaction::new(id, metadata));
            return Ok(next);
        };
        if transaction.pending.is_some() {
            return Err(ErrorCode::ConcurrentTransactions.into());
        }
        let metadata = &transaction.metadata;
        if request.expected.is_some_and(|expected| !metadata.is_continued_by(expected.id, expected.epoch)) {
            return Err(ErrorCode::ProducerFenced.into());
        }
        match metadata.state {
            TransactionState::PrepareCommit | TransactionState::PrepareAbort => {
                Err(ErrorCode::ConcurrentTransactions.into())
            }
            TransactionState::Ongoing => fenced(metadata, self.version, spare, now),
            TransactionState::Empty | TransactionState::CompleteCommit | TransactionState::CompleteAbort => {
                let is_current = expected_epoch.is_none_or(|epoch| epoch == metadata.producer_epoch);
                if metadata.is_epoch_exhausted() && is_current {
                    let producer_id = take_producer_id(spare)?;
                    let is_expected = expected_epoch.is_some();
                    return Ok(metadata.rotated(producer_id, request.timeout_ms, is_expected, now));
                }
                Ok(metadata.initialized(request.timeout_ms, expected_epoch, now)?)
            }
        }
    }
}

/// The state that fences the producer of an open transaction and aborts the transaction.
pub(super) fn fenced(
    metadata: &TransactionMetadata,
    version: TransactionVersion,
    spare: &mut VecDeque<ProducerId>,
    now: ottla_record::Timestamp,
) -> Result<TransactionMetadata, Refusal> {
    let needs_id = version.raises_epoch() && metadata.is_epoch_exhausted();
    let next_producer_id = if needs_id { take_producer_id(spare)? } else { ProducerId::NONE };
    Ok(metadata.fenced(version, next_producer_id, now))
}
