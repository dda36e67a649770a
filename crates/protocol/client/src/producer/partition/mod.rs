//! The batches of one partition, waiting and in flight, in the order of their records.
//!
//! All decisions about them are made here, without IO; callers pass in the time.

mod failing;
mod split;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_record::{BatchBuilder, BatchSettings, Compression, Header, NewRecord, Offset, Timestamp};
use ottla_wire::{ErrorCode, KafkaString};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use crate::error::{ApiError, ClientError};
use crate::net::Backoff;
use crate::producer::batch::{Batch, Contents, Identity, Sequence};
use crate::producer::delivery::{BatchResult, Delivery, Outcome};
use crate::producer::error::ProduceError;
pub(in crate::producer) use failing::BatchLoss;
use failing::failure;

/// Settings that are the same for all partitions of a producer.
#[derive(Debug, Clone, Copy)]
pub(in crate::producer) struct Rules {
    pub(in crate::producer) linger: Duration,
    pub(in crate::producer) delivery_timeout: Duration,
    pub(in crate::producer) batch_size: usize,
    pub(in crate::producer) compression: Compression,
    pub(in crate::producer) retries: u32,
    pub(in crate::producer) backoff: Backoff,
    pub(in crate::producer) is_idempotent: bool,
    pub(in crate::producer) is_transactional: bool,
    /// Whether a transaction goes on without the records that the broker names as invalid.
    pub(in crate::producer) skips_invalid: bool,
    /// Whether a batch is only sent after the response to the one before. Without idempotence and with one request in flight,
    /// only that keeps the order.
    pub(in crate::producer) is_one_at_a_time: bool,
}

impl Rules {
    fn batch_settings(&self) -> BatchSettings {
        BatchSettings {
            compression: self.compression,
            is_transactional: self.is_transactional,
            ..BatchSettings::default()
        }
    }
}

/// The most bytes of a record besides key, value and headers: its size, attributes, deltas of timestamp and offset, and the
/// lengths of key, value and headers.
const RECORD_OVERHEAD: usize = 5 + 1 + 10 + 5 + 3 * 5;

/// The most bytes that a record adds to a batch.
fn size_at_most(record: &NewRecord<'_>) -> usize {
    let bytes = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let header = |header: &Header<'_>| 2 * 5 + header.key.len() + bytes(header.value);
    RECORD_OVERHEAD
        + bytes(record.key)
        + bytes(record.value)
        + record.headers.iter().map(header).sum::<usize>()
}

/// The batches of one partition.
#[derive(Debug)]
pub(in crate::producer) struct Batches {
    topic: KafkaString,
    partition: i32,
    waiting: VecDeque<Batch>,
    /// Sorted by sequence number; includes batches that will be sent again.
    in_flight: VecDeque<Batch>,
    /// How many batches have no response yet, including expired ones.
    on_wire: usize,
    /// Whether all batches expire with the oldest one.
    expires_together: bool,
    identity: Option<Identity>,
    next_sequence: i32,
    /// Whether the sequence numbers at the brokers are unknown, so that a new epoch is needed. Not used with transactions: they
    /// are aborted then, and their coordinator assigns the next epoch.
    needs_reset: bool,
    /// Whether a batch with a sequence number has failed but may have been written. The next batch shows it: it continues the
    /// sequence and is either acknowledged or refused. Not used with transactions.
    has_gap: bool,
    /// Whether a batch was acknowledged. Until then a broker accepts any sequence, so a second batch would overtake a refused first one.
    is_known: bool,
    /// Whether the transaction's coordinator has to add the partition first.
    is_held: bool,
    /// A failed batch that the transaction has yet to handle.
    failure: Option<BatchLoss>,
    /// The sequence number of a batch that the broker has finally refused. No later batch of the transaction is written. The next
    /// transaction continues here if it has the same epoch.
    refused_from: Option<i32>,
    next_number: u64,
}

/// The result of an append.
#[derive(Debug)]
pub(in crate::producer) enum Append {
    Done(Appended),
    /// A new batch and memory for it are needed.
    NeedsBatch,
}

#[derive(Debug)]
pub(in crate::producer) struct Appended {
    pub(in crate::producer) delivery: Delivery,
    /// By how much the partition's batches have grown. A new batch counts with its header.
    pub(in crate::producer) bytes: usize,
    /// Whether the newest batch is full.
    pub(in crate::producer) is_full: bool,
    /// Whether it is the first record of its batch. If the batch before is still waiting, it can be sent now.
    pub(in crate::producer) is_first: bool,
}

/// A batch that the sender takes.
#[derive(Debug)]
pub(in crate::producer) struct Parcel {
    pub(in crate::producer) number: u64,
    pub(in crate::producer) payload: Payload,
    pub(in crate::producer) records: i32,
    pub(in crate::producer) uncompressed: usize,
    pub(in crate::producer) created: Instant,
    pub(in crate::producer) is_retry: bool,
}

/// The contents of a taken batch.
#[derive(Debug)]
pub(in crate::producer) enum Payload {
    ToBuild(BatchBuilder),
    Built(Bytes),
}

/// Whether a batch can be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::producer) enum Readiness {
    Now,
    At(Instant),
    /// Not before another event.
    Never,
}

/// The result of sending a batch.
#[derive(Debug)]
pub(in crate::producer) enum Verdict {
    Acknowledged { base_offset: Offset, log_append_time: Option<Timestamp> },
    Refused { error: ApiError, records: Vec<(i32, Option<KafkaString>)> },
    Lost(ClientError),
}

/// What follows from the result of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::producer) enum Settled {
    Acknowledged,
    Failed,
    /// It is sent again, or waits for [`Batches::skip_invalid`].
    Retried,
    Split,
    /// So many of its records have failed, and the others are sent again.
    SortedOut(usize),
    /// The batch had already expired.
    Gone,
}

/// A queue would begin with room for four batches, and most partitions never have two.
fn push_sparingly(queue: &mut VecDeque<Batch>, batch: Batch) {
    if queue.capacity() == 0 {
        queue.reserve_exact(1);
    }
    queue.push_back(batch);
}

impl Batches {
    pub(in crate::producer) fn new(topic: KafkaString, partition: i32) -> Self {
        Self {
            topic,
            partition,
            waiting: VecDeque::new(),
            in_flight: VecDeque::new(),
            on_wire: 0,
            expires_together: false,
            identity: None,
            next_sequence: 0,
            needs_reset: false,
            has_gap: false,
            is_known: false,
            is_held: false,
            failure: None,
            refused_from: None,
            next_number: 0,
        }
    }

    pub(in crate::producer) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.in_flight.is_empty() && self.on_wire == 0
    }

    /// Whether the partition can be dropped: it has no batches, and brokers expect no further sequence number. `identity` is the
    /// producer's current one.
    pub(in crate::producer) fn is_forgettable(&self, identity: Option<Identity>) -> bool {
        self.is_empty() && (self.identity.is_none() || self.identity != identity)
    }

    pub(in crate::producer) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// The results of all pending batches.
    pub(in crate::producer) fn results(&self) -> impl Iterator<Item = Arc<BatchResult>> {
        self.in_flight.iter().chain(&self.waiting).map(|batch| Arc::clone(&batch.result))
    }

    /// Appends a record to the newest batch if it fits.
    pub(in crate::producer) fn append(&mut self, record: &NewRecord<'_>) -> Result<Append, ProduceError> {
        let Some(batch) = self.waiting.back_mut().filter(|batch| !batch.is_full) else {
            return Ok(Append::NeedsBatch);
        };
        let Contents::Open(builder) = &mut batch.contents else { return Ok(Append::NeedsBatch) };
        // The exact size matters only near the limit.
        if batch.records > 0
            && batch.uncompressed + size_at_most(record) > batch.limit
            && builder.uncompressed_size_with(record) > batch.limit
        {
            batch.is_full = true;
            return Ok(Append::NeedsBatch);
        }
        builder.append(record).map_err(|error| ProduceError::Build(error.to_string()))?;
        let size = builder.uncompressed_size();
        let record_size = size - batch.uncompressed;
        let index = batch.records;
        // A batch of its own for each record has to make the sticky partitioner move on, too.
        let bytes = if index == 0 { size } else { record_size };
        batch.records += 1;
        batch.uncompressed = size;
        batch.record_size_max = batch.record_size_max.max(record_size);
        batch.is_full = size >= batch.limit;
        let delivery = Delivery { result: Arc::clone(&batch.result), index, timestamp: record.timestamp };
        Ok(Append::Done(Appended { delivery, bytes, is_full: batch.is_full, is_first: index == 0 }))
    }

    /// Starts a batch of up to `limit` bytes before compression.
    pub(in crate::producer) fn open(
        &mut self,
        now: Instant,
        mut builder: BatchBuilder,
        limit: usize,
        memory: Option<OwnedSemaphorePermit>,
        rules: &Rules,
    ) {
        if let Some(last) = self.waiting.back_mut() {
            last.is_full = true;
        }
        builder.restart(rules.batch_settings());
        let mut batch = self.batch(now, builder, limit);
        batch.memory = memory;
        push_sparingly(&mut self.waiting, batch);
    }

    fn batch(&mut self, now: Instant, builder: BatchBuilder, limit: usize) -> Batch {
        let number = self.next_number;
        self.next_number += 1;
        Batch {
            number,
            contents: Contents::Open(builder),
            result: BatchResult::new(self.topic.clone(), self.partition),
            created: now,
            limit,
            records: 0,
            uncompressed: ottla_record::HEADER_SIZE,
            record_size_max: 0,
            is_full: false,
            is_split: false,
            attempts: 0,
            refusal: None,
            invalid: None,
            lost: None,
            retry_at: None,
            sequence: None,
            is_on_wire: false,
            is_written: false,
            memory: None,
        }
    }

    /// When the next batch may be sent; with `force` even one that is not full. `identity` is the producer's current one.
    pub(in crate::producer) fn readiness(
        &self,
        now: Instant,
        force: bool,
        identity: Option<Identity>,
        rules: &Rules,
    ) -> Readiness {
        let Some(batch) = self.candidate(identity, rules) else { return Readiness::Never };
        let is_retry = batch.retry_at.is_some();
        let is_due = batch.is_due(now, rules.linger);
        let more_behind = !is_retry && self.waiting.len() > 1;
        if is_due || more_behind || (force && !is_retry) {
            Readiness::Now
        } else {
            Readiness::At(batch.due(rules.linger))
        }
    }

    /// The batch that is sent next, even if it is not due.
    fn candidate(&self, identity: Option<Identity>, rules: &Rules) -> Option<&Batch> {
        if self.needs_reset || self.is_held || (rules.is_one_at_a_time && self.on_wire > 0) {
            return None;
        }
        if let Some(position) = self.in_flight.iter().position(|batch| !batch.is_on_wire) {
            // With sequence numbers, a retry is sent alone, so that no later batch can overtake it.
            let may_go = !rules.is_idempotent || position == 0;
            return self.in_flight.get(position).filter(|batch| may_go && batch.invalid.is_none());
        }
        if rules.is_idempotent {
            let identity = identity?;
            // A new identity starts at 0, which the broker only accepts once all batches of the former one are done.
            let goes_alone = self.identity != Some(identity) || !(self.is_known || rules.is_transactional);
            if self.has_gap || (goes_alone && !self.in_flight.is_empty()) {
                return None;
            }
        }
        self.waiting.front()
    }

    /// Takes the next batch if it may be sent now and is not larger than `room`. The size before compression counts, unless the
    /// batch is already encoded.
    pub(in crate::producer) fn take(
        &mut self,
        now: Instant,
        room: usize,
        identity: Option<Identity>,
        rules: &Rules,
    ) -> Option<Parcel> {
        let candidate = self.candidate(identity, rules)?;
        if candidate.retry_at.is_some_and(|retry_at| now < retry_at) {
            return None;
        }
        let size = match &candidate.contents {
            Contents::Built(bytes) => bytes.len(),
            _ => candidate.uncompressed,
        };
        if size > room {
            return None;
        }
        let number = candidate.number;
        if let Some(batch) = self.in_flight.iter_mut().find(|batch| batch.number == number) {
            self.on_wire += 1;
            return Some(parcel(batch));
        }
        let mut batch = self.waiting.pop_front()?;
        if rules.is_idempotent
            && let Some(identity) = identity
        {
            if self.identity != Some(identity) {
                (self.identity, self.next_sequence) = (Some(identity), 0);
                self.refused_from = None;
            } else if self.in_flight.is_empty()
                && let Some(first) = self.refused_from.take()
            {
                self.next_sequence = first;
            }
            batch.set_sequence(Sequence { identity, first: self.next_sequence });
            self.next_sequence = batch.next_sequence().unwrap_or(0);
        }
        batch.is_full = true;
        self.on_wire += 1;
        let parcel = parcel(&mut batch);
        push_sparingly(&mut self.in_flight, batch);
        Some(parcel)
    }

    /// Keeps the encoded batch for a retry.
    pub(in crate::producer) fn keep(&mut self, number: u64, bytes: Bytes) {
        if let Some(batch) = self.in_flight.iter_mut().find(|batch| batch.number == number) {
            batch.contents = Contents::Built(bytes);
        }
    }

    /// Handles the result of a batch.
    pub(in crate::producer) fn settle(
        &mut self,
        number: u64,
        verdict: Verdict,
        now: Instant,
        rules: &Rules,
    ) -> Settled {
        self.on_wire -= 1;
        let Some(position) = self.in_flight.iter().position(|batch| batch.number == number) else {
            return Settled::Gone;
        };
        self.in_flight[position].is_on_wire = false;
        let code = match verdict {
            Verdict::Acknowledged { base_offset, log_append_time } => {
                self.finish(position, Outcome::Acknowledged { base_offset, log_append_time });
                return Settled::Acknowledged;
            }
            Verdict::Refused { ref error, .. } => error.code,
            Verdict::Lost(ref error) => error.code(),
        };
        if code == ErrorCode::DuplicateSequenceNumber {
            // The broker has this batch and many later ones, so it no longer knows the offset.
            let outcome = Outcome::Acknowledged { base_offset: Offset::NONE, log_append_time: None };
            self.finish(position, outcome);
            return Settled::Acknowledged;
        }
        if code == ErrorCode::MessageTooLarge && self.in_flight[position].records > 1 {
            return self.split(position, rules);
        }
        if code == ErrorCode::OutOfOrderSequenceNumber
            && self.in_flight.iter().take(position).any(|before| before.invalid.is_some())
        {
            // It gets a new sequence number, so this does not count as an attempt.
            self.in_flight[position].retry_at = Some(now);
            return Settled::Retried;
        }
        if self.may_retry(position, &verdict, code, now, rules) {
            let batch = &mut self.in_flight[position];
            batch.attempts += 1;
            batch.retry_at = Some(now + rules.backoff.jittered(batch.attempts));
            match verdict {
                Verdict::Refused { error, .. } => self.note_refusal(position, error),
                Verdict::Lost(error) => batch.lost = Some(Box::new(error)),
                Verdict::Acknowledged { .. } => {}
            }
            return Settled::Retried;
        }
        let count = self.in_flight[position].records;
        let names_records = matches!(&verdict, Verdict::Refused { records, .. }
            if !records.is_empty() && records.iter().all(|(index, _)| (0..count).contains(index)));
        if rules.skips_invalid && code == ErrorCode::InvalidRecord && names_records {
            self.in_flight[position].invalid = Some(Box::new(failure(verdict)));
            return Settled::Retried;
        }
        if rules.is_transactional {
            self.note_refused_sequence(position, &verdict);
        }
        let (mut failure, batch) = (failure(verdict), &self.in_flight[position]);
        failure.records.dedup_by_key(|(index, _)| *index);
        let has_good_records = names_records && failure.records.len() < count as usize;
        // A transaction fails as a whole.
        if has_good_records && !rules.is_transactional && !batch.is_written {
            return self.sort_out(position, failure, rules);
        }
        self.fail(position, failure, rules);
        Settled::Failed
    }

    fn may_retry(
        &mut self,
        position: usize,
        verdict: &Verdict,
        code: ErrorCode,
        now: Instant,
        rules: &Rules,
    ) -> bool {
        let batch = &self.in_flight[position];

        // Batches that expire together are left to `expire`, since this one must not fail alone.
        let expires_alone = !self.expires_together && batch.is_expired(now, rules.delivery_timeout);
        if expires_alone || batch.attempts >= rules.retries {
            return false;
        }
        if rules.is_transactional {
            // Expected if an earlier batch has failed; otherwise one is missing.
            if code == ErrorCode::OutOfOrderSequenceNumber {
                return position != 0;
            }
        } else if rules.is_idempotent {
            match code {
                // The broker has forgotten the producer.
                ErrorCode::UnknownProducerId => {
                    self.needs_reset = true;
                    return true;
                }
                // Expected if an earlier batch has failed. Otherwise one is missing, or the broker has this batch and only
                // remembers later ones; with a new epoch it would be written twice.
                ErrorCode::OutOfOrderSequenceNumber => {
                    self.needs_reset |= position == 0 && !batch.is_written;
                    return true;
                }
                _ => {}
            }
        }
        match verdict {
            Verdict::Lost(error) => error.is_retriable(),
            _ => code.is_retriable(),
        }
    }

    /// Makes a retry due at once, for example because the new leader is known.
    pub(in crate::producer) fn hurry(&mut self, now: Instant) {
        for batch in self.in_flight.iter_mut().filter(|batch| !batch.is_on_wire) {
            batch.retry_at = Some(now);
        }
    }

    fn finish(&mut self, position: usize, outcome: Outcome) {
        let Some(batch) = self.in_flight.remove(position) else { return };
        // A broker only accepts a batch if it has all earlier ones.
        if matches!(outcome, Outcome::Acknowledged { .. }) {
            self.in_flight.iter_mut().take(position).for_each(|before| before.is_written = true);
            self.is_known = true;
            self.has_gap &= batch.next_sequence() != Some(self.next_sequence);
        }
        batch.result.complete(outcome);
    }

    /// Sets whether batches wait until the transaction's coordinator has added the partition.
    pub(in crate::producer) fn set_held(&mut self, is_held: bool) {
        self.is_held = is_held;
    }

    /// The identity that has to be replaced before any retry, once no batch is in flight.
    pub(in crate::producer) fn stale_identity(&self) -> Option<Identity> {
        let is_stale = self.needs_reset || (self.has_gap && self.in_flight.is_empty());
        self.identity.filter(|_| is_stale && self.on_wire == 0)
    }

    /// Restarts the sequence at 0 with a new identity, beginning with the retries.
    pub(in crate::producer) fn reset(&mut self, identity: Identity) {
        self.identity = Some(identity);
        (self.needs_reset, self.has_gap) = (false, false);
        self.renumber(Sequence { identity, first: 0 });
    }

    /// Numbers the retries without a gap, and lets the next batch follow them.
    fn renumber(&mut self, Sequence { identity, mut first }: Sequence) {
        assert!(self.on_wire == 0, "sequences are changed while batches are on the wire");
        for batch in &mut self.in_flight {
            batch.set_sequence(Sequence { identity, first });
            first = batch.next_sequence().unwrap_or(0);
        }
        self.next_sequence = first;
    }
}

fn parcel(batch: &mut Batch) -> Parcel {
    batch.is_on_wire = true;
    let payload = match std::mem::replace(&mut batch.contents, Contents::Lent) {
        Contents::Open(mut builder) => {
            if let Some(Sequence { identity, first }) = batch.sequence {
                builder.set_producer(identity.producer_id, identity.epoch, first);
            }
            Payload::ToBuild(builder)
        }
        Contents::Built(bytes) => {
            batch.contents = Contents::Built(bytes.clone());
            Payload::Built(bytes)
        }
        Contents::Lent => Payload::Built(Bytes::new()),
    };
    Parcel {
        number: batch.number,
        payload,
        records: batch.records,
        uncompressed: batch.uncompressed,
        created: batch.created,
        is_retry: batch.attempts > 0,
    }
}
