//! The result of one batch, and the errors and messages that its producer gets.

use std::sync::Arc;

use ottla_broker::contracts::{Finding, Inspection};
use ottla_broker::coordinator::transaction::ClientSupport;
use ottla_broker::partitions::{AppendFailure, Partition, Progress, Topic, wait_for};
use ottla_log::log::{AppendError, AppendInfo, StorageError};
use ottla_log::producer_state::VerificationGuard;
use ottla_log::validate::{CorruptBatch, InvalidBatch, RejectedRecordsError};
use ottla_record::{Offset, Timestamp};
use ottla_replica::Wait;
use ottla_wire::api::produce::{BatchIndexAndErrorMessage, PartitionProduceResponse};
use ottla_wire::{ErrorCode, KafkaString};

use super::refusal::Refusal;
use super::verify::Verification;

/// A batch that is inspected again once the node's schemas have caught up.
#[derive(Debug)]
pub(super) struct Deferred {
    pub(super) topic: Arc<Topic>,
    /// The number of its partition in the request.
    pub(super) number: usize,
    pub(super) guard: Option<VerificationGuard>,
    /// Whether its contract may refuse it, and does not only warn.
    pub(super) may_refuse: bool,
}

/// The result of one append, still without topic and partition.
pub(super) struct Outcome {
    pub(super) response: PartitionProduceResponse,
    pub(super) required: Option<(Arc<Partition>, Wait)>,
    pub(super) must_flush: bool,
    pub(super) is_alone: bool,
    pub(super) is_replicated: bool,
    pub(super) progress: Option<Progress>,
    pub(super) deferred: Option<Box<Deferred>>,
}

impl Outcome {
    pub(super) fn error(error: ErrorCode) -> Self {
        let response = PartitionProduceResponse {
            error_code: error.number(),
            base_offset: Offset::NONE.0,
            ..PartitionProduceResponse::default()
        };
        Self {
            response,
            required: None,
            must_flush: false,
            is_alone: false,
            is_replicated: false,
            progress: None,
            deferred: None,
        }
    }

    /// The request is refused as a whole.
    pub(super) fn whole(refusal: &Refusal) -> Self {
        let mut outcome = Self::error(refusal.error);
        outcome.response.error_message.clone_from(&refusal.message);
        outcome
    }

    /// The transaction coordinator refused the batch.
    pub(super) fn refused(version: i16, error: ErrorCode) -> Self {
        let (error, message) = Verification::client_error(ClientSupport::of_produce(version), error);
        let mut outcome = Self::error(error);
        outcome.response.error_message = message;
        outcome
    }

    pub(super) fn appended(
        partition: &Arc<Partition>,
        info: &AppendInfo,
        progress: Option<Progress>,
    ) -> Self {
        let response = PartitionProduceResponse {
            base_offset: info.first_offset.0,
            log_append_time_ms: info.log_append_time.unwrap_or(Timestamp::NONE).0,
            log_start_offset: info.log_start_offset.0,
            ..PartitionProduceResponse::default()
        };
        let wait = wait_for(info);
        Self {
            response,
            must_flush: info.must_flush,
            is_alone: partition.is_alone_in_sync(),
            is_replicated: partition.has_replicated(&wait),
            required: Some((Arc::clone(partition), wait)),
            progress,
            deferred: None,
        }
    }

    /// Records of the batch break the topic's contract.
    pub(super) fn breaking(partition: &Partition, inspection: &Inspection<'_>) -> Self {
        let mut outcome = Self::error(ErrorCode::InvalidRecord);
        let refused = || inspection.findings.iter().filter(|finding| finding.is_refused);
        let error = |finding: &Finding| BatchIndexAndErrorMessage {
            batch_index: finding.index.cast_signed(),
            batch_index_error_message: Some(finding.cause.clone().into()),
            ..BatchIndexAndErrorMessage::default()
        };
        let message = |Finding { index, cause, .. }: &Finding| {
            format!("record {index} of the batch breaks the topic's contract: {cause}")
        };
        outcome.response.log_start_offset = partition.log_start_offset().0;
        outcome.response.error_message = refused().next().map(|first| message(first).into());
        // librdkafka tells the good records of a batch from the bad ones only if the list has several entries. So a single one is repeated.
        outcome.response.record_errors =
            refused().cycle().take(refused().count().max(2)).map(error).collect();
        outcome
    }

    pub(super) fn failed(partition: &Partition, failure: &AppendFailure) -> Self {
        let mut outcome = Self::error(failure.code());
        if has_log_start(failure) {
            outcome.response.log_start_offset = partition.log_start_offset().0;
        }
        match failure {
            AppendFailure::Log(AppendError::Rejected(rejected)) => {
                outcome.response.error_message = Some(rejection_message(rejected));
                let errors = rejected.errors.iter().map(|error| BatchIndexAndErrorMessage {
                    batch_index: error.index.cast_signed(),
                    batch_index_error_message: Some(error.cause.to_string().into()),
                    ..BatchIndexAndErrorMessage::default()
                });
                outcome.response.record_errors = errors.collect();
            }
            // Clients show this message: Kafka's error code does not say that the disk is full.
            AppendFailure::NoRoom | AppendFailure::Log(AppendError::Storage(StorageError::NoRoom(_))) => {
                outcome.response.error_message = Some(AppendFailure::NoRoom.to_string().into());
            }
            AppendFailure::Mirrored(_)
            | AppendFailure::NoSchemas(_)
            | AppendFailure::Log(AppendError::Corrupt(CorruptBatch::Frame(_))) => {
                outcome.response.error_message = Some(failure.to_string().into());
            }
            _ => {}
        }
        outcome
    }
}

/// The message for a batch with rejected records. For timestamps it is Kafka's text, since users search their clients'
/// logs for it.
fn rejection_message(rejected: &RejectedRecordsError) -> KafkaString {
    match rejected.invalid_timestamp {
        true => "One or more records have been rejected due to invalid timestamp".into(),
        false => rejected.to_string().into(),
    }
}

/// Whether the response has the log start offset: Kafka returns it for errors in the batch or in the producer's state.
pub(super) fn has_log_start(failure: &AppendFailure) -> bool {
    match failure {
        AppendFailure::Partition(_) | AppendFailure::NoRoom | AppendFailure::NoProducer => false,
        AppendFailure::NotEnoughReplicas { .. }
        | AppendFailure::Mirrored(_)
        | AppendFailure::NoSchemas(_) => true,
        AppendFailure::Log(error) => match error {
            AppendError::Invalid(invalid) => !is_malformed(invalid),
            AppendError::Rejected(_) | AppendError::Producer(_) => true,
            _ => false,
        },
    }
}

/// Whether the records cannot be those of any produce request.
const fn is_malformed(invalid: &InvalidBatch) -> bool {
    matches!(invalid, InvalidBatch::NoBatch | InvalidBatch::MoreThanOne | InvalidBatch::Magic(_))
}
