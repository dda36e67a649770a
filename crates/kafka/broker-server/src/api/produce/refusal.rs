//! The checks that refuse all batches of a produce request.

use ottla_broker::security::Access;
use ottla_log::validate::CorruptBatch;
use ottla_record::{BatchError, Batches, LOG_OVERHEAD, Magic};
use ottla_security::AclOperation;
use ottla_wire::{ErrorCode, KafkaString};

use super::decode::Request;

/// Why a request is refused as a whole.
pub(super) struct Refusal {
    pub(super) error: ErrorCode,
    pub(super) message: Option<KafkaString>,
}

impl From<ErrorCode> for Refusal {
    fn from(error: ErrorCode) -> Self {
        Self { error, message: None }
    }
}

impl Refusal {
    pub(super) fn of(request: &Request, body: &[u8], access: Option<&Access>) -> Option<Self> {
        forbidden_transaction(request, body, access).or_else(|| invalid_transaction(request, body))
    }
}

/// Refuses a transactional id that the client may not write to.
fn forbidden_transaction(request: &Request, body: &[u8], access: Option<&Access>) -> Option<Refusal> {
    let id = std::str::from_utf8(&body[request.transactional_id.clone()?]).ok()?;
    let may_write = access?.transaction(AclOperation::Write, id);
    (!may_write).then(|| ErrorCode::TransactionalIdAuthorizationFailed.into())
}

/// Why the whole request is refused: transactional batches need a transactional id, and must have the same producer.
/// Kafka parses batches until it finds a transactional one, and refuses the request if one before it is corrupt.
fn invalid_transaction(request: &Request, body: &[u8]) -> Option<Refusal> {
    let mut producer = None;
    for records in request.partitions.iter().filter_map(|partition| partition.records.clone()) {
        let batch = match Batches::new(&body[records]).next() {
            Some(Ok(batch)) if batch.attributes.is_transactional() => batch,
            Some(Err(error)) if producer.is_none() && is_unreadable(&error.cause) => {
                let message = CorruptBatch::from(error.cause).to_string();
                return Some(Refusal { error: ErrorCode::CorruptMessage, message: Some(message.into()) });
            }
            _ => continue,
        };
        if request.transactional_id.is_none() {
            return Some(ErrorCode::TransactionalIdAuthorizationFailed.into());
        }
        let this = (batch.producer_id, batch.producer_epoch);
        if *producer.get_or_insert(this) != this {
            return Some(ErrorCode::InvalidProducerIdMapping.into());
        }
    }
    None
}

/// Kafka reads a batch of any format that is as long as the shortest message. It finds that the batch is too short for its own format
/// only when it appends it.
fn is_unreadable(error: &BatchError) -> bool {
    match *error {
        BatchError::Truncated { .. } => false,
        BatchError::LengthTooSmall { length, .. } => length < (Magic::V0.overhead() - LOG_OVERHEAD) as i32,
        BatchError::UnknownMagic(_) | BatchError::LegacyMagic(_) => true,
    }
}
