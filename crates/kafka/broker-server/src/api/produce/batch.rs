//! The steps for one batch: admit, inspect, append and count.

use std::cell::RefCell;
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_broker::contracts::{Freshness, Inspection, Verdict};
use ottla_broker::partitions::{
    Append, AppendFailure, INTERNAL_TOPICS, Partition, Progress, Topic, TopicSettings,
};
use ottla_log::log::{AppendError, AppendInfo};
use ottla_log::producer_state::{AppendOrigin, ProducerStateError, VerificationGuard};
use ottla_log::validate::{
    CorruptBatch, Depth, InvalidBatch, RecordErrorCause, ValidationScratch, single_batch,
};
use ottla_record::{BatchHeader, Codec, NO_SEQUENCE, Offset};
use ottla_wire::ErrorCode;

use super::append::AppendContext;
use super::decode::Request;
use super::find::header;
use super::outcome::{Deferred, Outcome, has_log_start};
use super::{ACKS_ALL, ACKS_LEADER, ACKS_NONE};
use crate::api::cost::ProducedBatches;

/// From this version on, batches may be compressed with zstd (KIP-110).
const ZSTD_VERSION_MIN: i16 = 7;

/// Memory that validation keeps for the next batch.
const SCRATCH_BYTES_MAX: usize = 4 << 20;

thread_local! {
    /// Each IO thread has its own buffers for validation.
    static SCRATCH: RefCell<ValidationScratch> = RefCell::new(ValidationScratch::new());
}

type AppendResult = Result<(AppendInfo, Option<Progress>), AppendFailure>;

/// Appends the batches that a request has for one topic. It updates the topic's counters once, when it is dropped.
pub(super) struct TopicAppender<'a> {
    context: &'a AppendContext<'a>,
    request: &'a Request,
    topic: &'a Arc<Topic>,
    settings: Arc<TopicSettings>,
    client_id: &'a str,
    /// Whether the topic is an internal one that this client must not write to.
    is_reserved: bool,
    totals: Totals,
}

#[derive(Default)]
struct Totals {
    requests: u64,
    records: u64,
    /// The records without duplicates.
    new_records: i64,
    batches: ProducedBatches,
}

struct IncomingBatch<'a> {
    partition: &'a Arc<Partition>,
    /// The number of its partition in the request.
    number: usize,
    /// Where the records begin in the request's body.
    position: usize,
    records: &'a mut [u8],
    guard: Option<VerificationGuard>,
}

impl<'a> TopicAppender<'a> {
    pub(super) fn new(context: &'a AppendContext<'a>, request: &'a Request, topic: &'a Arc<Topic>) -> Self {
        Self {
            context,
            request,
            topic,
            settings: Arc::clone(&topic.state.settings()),
            client_id: context.request.client_id.as_deref().unwrap_or_default(),
            is_reserved: INTERNAL_TOPICS.contains(&topic.state.name.as_str())
                && !context.may_write_internal_topics,
            totals: Totals::default(),
        }
    }

    /// Appends the batch of the request's partition with this number.
    pub(super) fn append(
        &mut self,
        number: usize,
        guard: Option<VerificationGuard>,
        body: &mut [u8],
    ) -> Outcome {
        let located = &self.request.partitions[number];
        let partition = match self.topic.partition(located.index) {
            Ok(partition) => partition,
            Err(error) => return Outcome::error(error.code()),
        };
        let Some(range) = located.records.clone() else { return Outcome::error(ErrorCode::InvalidRecord) };

        let mut batch =
            IncomingBatch { partition, number, position: range.start, records: &mut body[range], guard };
        let (Break(outcome) | Continue(outcome)) = self.run_steps(&mut batch);
        outcome
    }

    fn run_steps(&mut self, batch: &mut IncomingBatch<'_>) -> ControlFlow<Outcome, Outcome> {
        let context = self.context;
        self.admit(batch)?;

        let result = match self.settings.contract.as_deref() {
            Some(contract) => self
                .inspect_and_write(batch, Inspection::new(context.contracts, contract, context.freshness))?,
            None if self.settings.trusts_compressed => {
                self.write(batch, Depth::Sampled(&context.request.connection.batch_sample))
            }
            None => self.write(batch, Depth::Records),
        };

        Continue(match result {
            Ok((info, progress)) => {
                self.count(batch, &info);
                Outcome::appended(batch.partition, &info, progress)
            }
            Err(failure) => self.fail(batch, &batch.partition.explain_gap(failure)),
        })
    }

    /// The checks that need no record of the batch.
    fn admit(&mut self, batch: &IncomingBatch<'_>) -> ControlFlow<Outcome> {
        if self.context.version < ZSTD_VERSION_MIN {
            match header(batch.records).map(|header| header.attributes.codec()) {
                Some(Ok(Codec::Zstd)) => return Break(Outcome::error(ErrorCode::UnsupportedCompressionType)),
                Some(Err(_)) => return Break(Outcome::error(ErrorCode::InvalidRecord)),
                _ => {}
            }
        }
        if ![ACKS_ALL, ACKS_NONE, ACKS_LEADER].contains(&self.request.acks) {
            return Break(match single_batch(batch.records) {
                Ok(_) => Outcome::error(ErrorCode::InvalidRequiredAcks),
                Err(error) => Outcome::failed(batch.partition, &AppendFailure::Log(error.into())),
            });
        }

        let state = &self.topic.state;
        self.totals.requests += u64::from(*self.context.freshness == Freshness::Unknown);
        if self.is_reserved {
            return Break(Outcome::error(ErrorCode::InvalidTopicException));
        }
        if state.is_over_limit.load(Ordering::Relaxed) && !is_repeated(batch.partition, batch.records) {
            let mut outcome = Outcome::error(ErrorCode::PolicyViolation);
            outcome.response.error_message = Some(ottla_broker::byte_limits::REFUSAL.into());
            return Break(outcome);
        }
        Continue(())
    }

    /// The contract sees the records while they are validated, so that they are decompressed only once.
    fn inspect_and_write(
        &self,
        batch: &mut IncomingBatch<'_>,
        mut inspection: Inspection<'_>,
    ) -> ControlFlow<Outcome, AppendResult> {
        let partition = batch.partition;
        let now = self.context.now;
        let numbered = header(batch.records).filter(BatchHeader::has_producer_id);
        let is_new = |header: &BatchHeader| !partition.with_log(|log| log.knows_producer(header.producer_id));
        if let Some(header) = &numbered
            && partition.refused_batches.has_one_before(header, now)
            && is_new(header)
        {
            return Break(Outcome::failed(partition, &partition.explain_gap(gap_before(header))));
        }

        let result = self.write(batch, Depth::Inspected(&mut inspection));
        // A batch that was stored before the contract changed must not be reported as refused.
        if inspection.verdict != Verdict::Append && is_repeated(partition, batch.records) {
            return Continue(self.write(batch, Depth::Records));
        }
        if inspection.findings.is_empty() {
            return Continue(result);
        }

        if matches!(inspection.verdict, Verdict::Refuse | Verdict::Retry(_))
            && let Some(header) = numbered.filter(is_new)
        {
            partition.refused_batches.add(&header, now);
        }
        self.apply_verdict(batch, &inspection)?;
        if result.as_ref().is_ok_and(|(info, _)| !info.is_duplicate) {
            count_breaches(self.context, self.topic, &inspection, false);
        }
        Continue(result)
    }

    fn apply_verdict(&self, batch: &IncomingBatch<'_>, inspection: &Inspection<'_>) -> ControlFlow<Outcome> {
        let IncomingBatch { partition, number, guard, .. } = *batch;
        match &inspection.verdict {
            Verdict::Append => Continue(()),
            Verdict::Refuse => {
                count_breaches(self.context, self.topic, inspection, true);
                self.topic.state.producers.lock().refuse(
                    self.client_id,
                    ErrorCode::InvalidRecord,
                    self.context.now,
                );
                Break(Outcome::breaking(partition, inspection))
            }
            Verdict::Wait { may_refuse } => {
                let deferred =
                    Deferred { topic: Arc::clone(self.topic), number, guard, may_refuse: *may_refuse };
                Break(Outcome {
                    deferred: Some(Box::new(deferred)),
                    ..Outcome::error(ErrorCode::NotEnoughReplicas)
                })
            }
            Verdict::Retry(why) => Break(Outcome::failed(
                partition,
                &partition.explain_gap(AppendFailure::NoSchemas(why.clone())),
            )),
        }
    }

    fn write(&self, batch: &mut IncomingBatch<'_>, depth: Depth<'_>) -> AppendResult {
        let append = Append {
            origin: AppendOrigin::Client,
            needs_all_replicas: self.request.acks == ACKS_ALL,
            leader_epoch: None,
            verification: batch.guard,
            transaction_version: None,
            now: self.context.now,
        };

        SCRATCH.with_borrow_mut(|scratch| {
            let result =
                batch.partition.append_unannounced(batch.records, &append, &self.settings, scratch, depth);
            scratch.shrink_to(SCRATCH_BYTES_MAX);
            result
        })
    }

    fn count(&mut self, batch: &IncomingBatch<'_>, info: &AppendInfo) {
        let AppendContext { broker, partitions, request, .. } = *self.context;
        let reference = request.connection.origin.reference_at(batch.position);

        let state = &self.topic.state;
        let records = info.last_offset - info.first_offset + 1;
        self.totals.records += records.unsigned_abs();
        self.totals.batches.add(broker, batch.records, reference);
        if !self.settings.crosses_by_store {
            self.totals.batches.predict(broker, request, (state.id, batch.partition.index()), batch.records);
        }

        if !info.is_duplicate {
            self.totals.new_records += records;
            if let Some(reference) = reference {
                partitions.zones.note_append((state.id, batch.partition.index()), batch.records, reference);
            }
        }
    }

    fn fail(&self, batch: &IncomingBatch<'_>, failure: &AppendFailure) -> Outcome {
        let state = &self.topic.state;
        count_failure(self.topic, batch.records.len(), failure);
        tracing::debug!(topic = %state.name, partition = batch.partition.index(), error = %failure, "append refused");

        if let AppendFailure::Log(
            AppendError::TooLarge(_)
            | AppendError::SegmentSize(_)
            | AppendError::Invalid(_)
            | AppendError::Rejected(_),
        ) = failure
        {
            state.producers.lock().refuse(self.client_id, failure.code(), self.context.now);
        }
        Outcome::failed(batch.partition, failure)
    }
}

impl Drop for TopicAppender<'_> {
    fn drop(&mut self) {
        let state = &self.topic.state;
        let counters = state.metrics.produced();
        counters.total_produce_requests.add(self.totals.requests);
        counters.bytes_in.add(self.totals.batches.bytes as u64);
        counters.messages_in.add(self.totals.records);

        self.totals.batches.count(self.context.broker, self.context.request, state);
        if self.totals.new_records > 0 {
            state.producers.lock().count(self.client_id, self.totals.new_records, self.context.now);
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
        why: "an earlier batch was rejected because it violates the topic's contract",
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
