//! Appends the batches of a produce request.

use std::cell::RefCell;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ottla_broker::Broker;
use ottla_broker::contracts::{Contracts, Finding, Freshness, Inspection, Verdict as ContractVerdict};
use ottla_broker::coordinator::transaction::ClientSupport;
use ottla_broker::partitions::{
    Append, AppendFailure, INTERNAL_TOPICS, Partition, Partitions, Progress, Topic, wait_for,
};
use ottla_broker::request::RequestContext;
use ottla_broker::security::Access;
use ottla_log::log::{AppendError, AppendInfo, StorageError};
use ottla_log::producer_state::{AppendOrigin, ProducerStateError, VerificationGuard};
use ottla_log::validate::{
    CorruptBatch, Depth, InvalidBatch, RecordErrorCause, RejectedRecordsError, ValidationScratch,
    single_batch,
};
use ottla_record::{BatchHeader, Batches, Codec, NO_SEQUENCE, Offset, Timestamp};
use ottla_replica::{Acknowledgement, Wait};
use ottla_security::AclOperation;
use ottla_wire::api::produce::{BatchIndexAndErrorMessage, PartitionProduceResponse};
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use super::decode::Request;
use super::find::{find_topic, header};
use super::verify::{Verdict, Verification};
use super::{ACKS_ALL, ACKS_LEADER, ACKS_NONE};
use crate::api::cost;

/// From this version on, batches may be compressed with zstd (KIP-110).
const ZSTD_VERSION_MIN: i16 = 7;

/// Memory that validation keeps for the next batch.
const SCRATCH_BYTES_MAX: usize = 4 << 20;

thread_local! {
    /// Each IO thread has its own buffers for validation.
    static SCRATCH: RefCell<ValidationScratch> = RefCell::new(ValidationScratch::new());
}

/// What appending needs to know besides the request.
pub(super) struct AppendContext<'a> {
    pub(super) broker: &'a Broker,
    /// The node's partitions.
    pub(super) partitions: &'a Partitions,
    /// Version of the request.
    pub(super) version: i16,
    /// Whether the request comes from Kafka's own admin client.
    pub(super) may_write_internal_topics: bool,
    pub(super) now: Timestamp,
    /// The client's permissions; `None` if it may do everything.
    pub(super) access: Option<&'a Access>,
    pub(super) request: &'a RequestContext,
    pub(super) contracts: &'a Contracts,
    pub(super) freshness: &'a Freshness,
}

/// A batch that is inspected again once the node's schemas have caught up.
#[derive(Debug)]
pub(super) struct Deferred {
    topic: Arc<Topic>,
    /// The number of its partition in the request.
    number: usize,
    guard: Option<VerificationGuard>,
    /// Whether its contract may refuse it, and does not only warn.
    pub(super) may_refuse: bool,
}

/// The result for one partition of a request.
#[derive(Debug)]
pub(super) struct Appended {
    /// Name of the topic; empty if the request has an unknown topic id.
    pub(super) topic: KafkaString,
    /// Id of the topic, if the request names topics by id.
    pub(super) topic_id: Uuid,
    /// The partition's response.
    pub(super) response: PartitionProduceResponse,
    /// The partition, and what to wait for until all replicas have the batch; `None` if nothing was appended.
    pub(super) required: Option<(Arc<Partition>, Wait)>,
    /// Whether the log must be flushed before the response.
    pub(super) must_flush: bool,
    /// Whether no other replica was in sync, so that the batch is safe once it is flushed, even if the leader changes.
    pub(super) is_alone: bool,
    /// Whether the batch is safe: flushed without another in-sync replica, or already on all in-sync replicas.
    pub(super) is_safe: bool,
    /// What to announce to the requests that wait for the partition.
    progress: Option<Progress>,
    /// Then nothing is appended yet.
    pub(super) deferred: Option<Box<Deferred>>,
}

impl Appended {
    fn new(topic: KafkaString, topic_id: Uuid, index: i32, outcome: Outcome) -> Self {
        let Outcome { response, required, must_flush, is_alone, is_replicated, progress, deferred } = outcome;
        let (response, is_safe) =
            (PartitionProduceResponse { index, ..response }, is_replicated && !must_flush);
        Self { topic, topic_id, response, required, must_flush, is_alone, is_safe, progress, deferred }
    }

    /// A partition that has nothing in this broker's log to wait for.
    pub(super) fn refused(topic: KafkaString, topic_id: Uuid, index: i32, error: ErrorCode) -> Self {
        Self::new(topic, topic_id, index, Outcome::error(error))
    }

    fn announce(&self) {
        if let (Some((partition, _)), Some(progress)) = (&self.required, &self.progress) {
            partition.announce(progress);
        }
    }

    /// The state of the batch with `acks=all`; `None` after a failure, or if there is nothing to wait for.
    pub(super) fn acknowledgement(&self) -> Option<Acknowledgement> {
        let (partition, wait) = self.required.as_ref().filter(|_| !self.is_safe)?;
        let is_ok = self.response.error_code == ErrorCode::None.number();
        is_ok.then(|| partition.acknowledgement(wait))
    }

    /// Reports a failure, although the batch was appended.
    pub(super) fn fail(&mut self, error: ErrorCode) {
        self.response.error_code = error.number();
    }
}

/// Appends the batches of a request, partition by partition. `verdicts` has the transaction coordinator's decision for
/// each partition; it is empty if no batch needs one.
pub(super) fn append(
    context: &AppendContext<'_>,
    request: &Request,
    body: &mut BytesMut,
    verdicts: &[Verdict],
) -> Vec<Appended> {
    let topics = context.partitions.topics();
    let refusal = forbidden_transaction(request, body, context.access).or_else(|| refusal(request, body));
    let mut appended = Vec::with_capacity(request.partitions.len());
    for at in &request.topics {
        let topic = find_topic(&topics, context.version, at, body, context.access);
        let unknown_name;
        let name = match &topic {
            Ok(topic) => &topic.state.name,
            Err(_) => {
                unknown_name = KafkaString::from_bytes_lossy(Bytes::copy_from_slice(&body[at.name.clone()]));
                &unknown_name
            }
        };
        let partitions = at.partitions.clone().zip(&request.partitions[at.partitions.clone()]);
        for (number, partition) in partitions.filter(|(_, partition)| !partition.is_superseded) {
            let outcome = match (&refusal, &topic, verdicts.get(number)) {
                (Some(refusal), ..) => Outcome::whole(refusal),
                (None, Err(error), _) => Outcome::error(error.code()),
                (None, Ok(_), Some(Verdict::Refuse(error))) => Outcome::refused(context.version, *error),
                (None, Ok(topic), verdict) => {
                    let guard = match verdict {
                        Some(Verdict::Append(guard)) => *guard,
                        _ => None,
                    };
                    append_to(context, request, topic, number, guard, body)
                }
            };
            appended.push(Appended::new(name.clone(), at.id, partition.index, outcome));
        }
    }
    // After the last append, so that one fetch of a follower finds all batches of the request.
    appended.iter().for_each(Appended::announce);
    appended
}

/// Appends or refuses the batches that have waited for the node's schemas.
pub(super) fn append_deferred(
    context: &AppendContext<'_>,
    request: &Request,
    body: &mut BytesMut,
    appended: &mut [Appended],
) {
    for appended in appended {
        let Some(deferred) = appended.deferred.take() else { continue };
        let outcome = append_to(context, request, &deferred.topic, deferred.number, deferred.guard, body);
        *appended =
            Appended::new(appended.topic.clone(), appended.topic_id, appended.response.index, outcome);
        appended.announce();
    }
}

/// The result of one append, still without topic and partition.
struct Outcome {
    response: PartitionProduceResponse,
    required: Option<(Arc<Partition>, Wait)>,
    must_flush: bool,
    is_alone: bool,
    is_replicated: bool,
    progress: Option<Progress>,
    deferred: Option<Box<Deferred>>,
}

impl Outcome {
    fn error(error: ErrorCode) -> Self {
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
    fn whole(refusal: &Refusal) -> Self {
        let mut outcome = Self::error(refusal.error);
        outcome.response.error_message.clone_from(&refusal.message);
        outcome
    }

    /// The transaction coordinator refused the batch.
    fn refused(version: i16, error: ErrorCode) -> Self {
        let (error, message) = Verification::client_error(ClientSupport::of_produce(version), error);
        let mut outcome = Self::error(error);
        outcome.response.error_message = message;
        outcome
    }

    fn appended(partition: &Arc<Partition>, info: &AppendInfo, progress: Option<Progress>) -> Self {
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
    fn breaking(partition: &Partition, inspection: &Inspection<'_>) -> Self {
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

    fn failed(partition: &Partition, failure: &AppendFailure) -> Self {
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
fn has_log_start(failure: &AppendFailure) -> bool {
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

/// Why a request is refused as a whole.
struct Refusal {
    error: ErrorCode,
    message: Option<KafkaString>,
}

impl From<ErrorCode> for Refusal {
    fn from(error: ErrorCode) -> Self {
        Self { error, message: None }
    }
}

/// Whether the request is refused as a whole, so that no batch of it is appended.
pub(super) fn is_refused(request: &Request, body: &[u8], access: Option<&Access>) -> bool {
    forbidden_transaction(request, body, access).or_else(|| refusal(request, body)).is_some()
}

/// Refuses a transactional id that the client may not write to.
fn forbidden_transaction(request: &Request, body: &[u8], access: Option<&Access>) -> Option<Refusal> {
    let id = std::str::from_utf8(&body[request.transactional_id.clone()?]).ok()?;
    let may_write = access?.transaction(AclOperation::Write, id);
    (!may_write).then(|| ErrorCode::TransactionalIdAuthorizationFailed.into())
}

/// Why the whole request is refused: transactional batches need a transactional id, and must have the same producer.
/// Kafka parses batches until it finds a transactional one, and refuses the request if one before it is corrupt.
fn refusal(request: &Request, body: &[u8]) -> Option<Refusal> {
    let mut producer = None;
    for records in request.partitions.iter().filter_map(|partition| partition.records.clone()) {
        let batch = match Batches::new(&body[records]).next() {
            Some(Ok(batch)) if batch.attributes.is_transactional() => batch,
            Some(Err(error)) if producer.is_none() && !error.is_truncated() => {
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

fn append_to(
    context: &AppendContext<'_>,
    request: &Request,
    topic: &Arc<Topic>,
    number: usize,
    guard: Option<VerificationGuard>,
    body: &mut BytesMut,
) -> Outcome {
    let (acks, at) = (request.acks, &request.partitions[number]);
    let index = at.index;
    let partition = match topic.partition(index) {
        Ok(partition) => partition,
        Err(error) => return Outcome::error(error.code()),
    };
    let Some(records) = at.records.clone() else { return Outcome::error(ErrorCode::InvalidRecord) };
    let references = context.request.connection.references.as_deref().unwrap_or_default();
    let reference =
        references.binary_search_by_key(&records.start, |(start, _)| *start).map(|found| references[found].1);
    let records = &mut body[records];
    if context.version < ZSTD_VERSION_MIN {
        match header(records).map(|header| header.attributes.codec()) {
            Some(Ok(Codec::Zstd)) => return Outcome::error(ErrorCode::UnsupportedCompressionType),
            Some(Err(_)) => return Outcome::error(ErrorCode::InvalidRecord),
            _ => {}
        }
    }
    if ![ACKS_ALL, ACKS_NONE, ACKS_LEADER].contains(&acks) {
        return match single_batch(records) {
            Ok(_) => Outcome::error(ErrorCode::InvalidRequiredAcks),
            Err(error) => Outcome::failed(partition, &AppendFailure::Log(error.into())),
        };
    }
    let counters = topic.state.metrics.produced();
    counters.total_produce_requests.add((*context.freshness == Freshness::Unknown).into());
    if INTERNAL_TOPICS.contains(&topic.state.name.as_str()) && !context.may_write_internal_topics {
        return Outcome::error(ErrorCode::InvalidTopicException);
    }
    if topic.state.is_over_limit.load(std::sync::atomic::Ordering::Relaxed)
        && !is_repeated(partition, records)
    {
        let mut outcome = Outcome::error(ErrorCode::PolicyViolation);
        outcome.response.error_message = Some(ottla_broker::byte_limits::REFUSAL.into());
        return outcome;
    }
    let append = Append {
        origin: AppendOrigin::Client,
        needs_all_replicas: acks == ACKS_ALL,
        leader_epoch: None,
        verification: guard,
        transaction_version: None,
        now: context.now,
    };
    let size = records.len();
    let (producers, client_id) =
        (&topic.state.producers, context.request.client_id.as_deref().unwrap_or_default());
    let (contract, trusts_compressed) = {
        let settings = topic.state.settings();
        (settings.contract.clone(), settings.trusts_compressed)
    };
    let numbered = contract.as_ref().and_then(|_| header(records)).filter(BatchHeader::has_producer_id);
    let is_new = |batch: &BatchHeader| !partition.with_log(|log| log.knows_producer(batch.producer_id));
    if let Some(batch) = &numbered
        && partition.refused_batches.has_one_before(batch, context.now)
        && is_new(batch)
    {
        return Outcome::failed(partition, &partition.explain_gap(gap_before(batch)));
    }
    let note_refusal = || {
        numbered.filter(is_new).inspect(|batch| partition.refused_batches.add(batch, context.now));
    };
    let mut inspection =
        contract.as_deref().map(|contract| Inspection::new(context.contracts, contract, context.freshness));
    let try_append = |records: &mut [u8], depth: Depth<'_>| {
        SCRATCH.with_borrow_mut(|scratch| {
            let result = partition.append_unannounced(records, &append, scratch, depth);
            scratch.shrink_to(SCRATCH_BYTES_MAX);
            result
        })
    };
    let depth = match &mut inspection {
        Some(inspection) => Depth::Inspected(inspection),
        None if trusts_compressed => Depth::Sampled(&context.request.connection.batch_sample),
        None => Depth::Records,
    };
    let mut result = try_append(records, depth);
    // A batch that was stored before the contract changed must not be reported as refused.
    if inspection
        .take_if(|inspection| {
            inspection.verdict != ContractVerdict::Append && is_repeated(partition, records)
        })
        .is_some()
    {
        result = try_append(records, Depth::Records);
    }
    if let Some(inspection) = inspection.filter(|inspection| !inspection.findings.is_empty()) {
        match &inspection.verdict {
            ContractVerdict::Append if result.as_ref().is_ok_and(|(info, _)| !info.is_duplicate) => {
                count_breaches(context, topic, &inspection, false);
            }
            ContractVerdict::Append => {}
            ContractVerdict::Refuse => {
                note_refusal();
                count_breaches(context, topic, &inspection, true);
                producers.lock().refuse(client_id, ErrorCode::InvalidRecord, context.now);
                return Outcome::breaking(partition, &inspection);
            }
            ContractVerdict::Wait { may_refuse } => {
                let deferred = Deferred { topic: Arc::clone(topic), number, guard, may_refuse: *may_refuse };
                return Outcome {
                    deferred: Some(Box::new(deferred)),
                    ..Outcome::error(ErrorCode::NotEnoughReplicas)
                };
            }
            ContractVerdict::Retry(why) => {
                note_refusal();
                return Outcome::failed(
                    partition,
                    &partition.explain_gap(AppendFailure::NoSchemas(why.clone())),
                );
            }
        }
    }
    match result {
        Ok((info, progress)) => {
            counters.bytes_in.add(size as u64);
            cost::count_produced(context.broker, context.request, &topic.state, records, reference.ok());
            let count = info.last_offset - info.first_offset + 1;
            counters.messages_in.add(count.unsigned_abs());
            if !info.is_duplicate {
                producers.lock().count(client_id, count, context.now);
                if let Ok(reference) = reference {
                    context.partitions.zones.note_append((topic.state.id, index), records, reference);
                }
            }
            Outcome::appended(partition, &info, progress)
        }
        Err(failure) => {
            let failure = partition.explain_gap(failure);
            count_failure(topic, size, &failure);
            tracing::debug!(topic = %topic.state.name, partition = index, error = %failure, "append refused");
            let outcome = Outcome::failed(partition, &failure);
            if let AppendFailure::Log(
                AppendError::TooLarge(_)
                | AppendError::SegmentSize(_)
                | AppendError::Invalid(_)
                | AppendError::Rejected(_),
            ) = failure
            {
                producers.lock().refuse(client_id, outcome.response.error_code.into(), context.now);
            }
            outcome
        }
    }
}

/// The failure of a batch that follows a refused one, as a log that knows the producer would give it.
fn gap_before(batch: &BatchHeader) -> AppendFailure {
    AppendFailure::Log(AppendError::Producer(ProducerStateError::OutOfOrderSequence {
        producer_id: batch.producer_id,
        offset: Offset::NONE,
        epoch: batch.producer_epoch,
        sequence: batch.base_sequence,
        last: NO_SEQUENCE,
        why: "the topic's contract has refused an earlier batch",
    }))
}

/// Whether the partition has this batch of an idempotent producer already.
fn is_repeated(partition: &Partition, records: &[u8]) -> bool {
    ottla_record::Batch::parse(records).is_ok_and(|batch| partition.with_log(|log| log.has_repeated(&batch)))
}

fn count_breaches(context: &AppendContext<'_>, topic: &Topic, inspection: &Inspection<'_>, is_refused: bool) {
    let metrics = &topic.state.metrics;
    if is_refused {
        metrics.failed_produce_requests.add(1);
        metrics.contract_refused_records.add(inspection.refused as u64);
    } else {
        metrics.contract_warned_records.add(inspection.warned as u64);
    }
    let findings = inspection.findings.iter().filter(|finding| finding.is_refused == is_refused);
    topic.state.breaches.add(context.request, findings, context.now);
}

fn count_failure(topic: &Topic, size: usize, failure: &AppendFailure) {
    let metrics = &topic.state.metrics;
    if has_log_start(failure) {
        metrics.failed_produce_requests.add(1);
    }
    let AppendFailure::Log(error) = failure else { return };
    match error {
        AppendError::TooLarge(_) | AppendError::SegmentSize(_) => metrics.bytes_rejected.add(size as u64),
        AppendError::Invalid(InvalidBatch::Magic(_)) => metrics.invalid_magic_number_records.add(1),
        AppendError::Corrupt(CorruptBatch::Crc(_)) => metrics.invalid_message_crc_records.add(1),
        AppendError::Invalid(_) | AppendError::Producer(ProducerStateError::OutOfOrderSequence { .. }) => {
            metrics.invalid_offset_or_sequence_records.add(1);
        }
        AppendError::Rejected(rejected) => {
            let no_key = rejected.errors.iter().filter(|error| error.cause == RecordErrorCause::NoKey);
            metrics.no_key_compacted_topic_records.add(no_key.count() as u64);
        }
        _ => {}
    }
}
