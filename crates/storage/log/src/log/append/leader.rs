//! A leader's append: one batch is validated and gets its offsets.

use ottla_record::{Batch, Decompressor, LeaderEpoch, Offset, ProducerId, Timestamp};

use super::super::Log;
use super::super::roll::{Incoming, Placement};
use super::{AppendError, AppendInfo, Checked};
use crate::offsets::LogOffsetMetadata;
use crate::producer_state::{
    AppendOrigin, BatchMetadata, CompletedTransaction, ProducerAppendInfo, ProducerBatch, ProducerMarker,
    ProducerStateError, Verification,
};
use crate::segment::AppendedBatch;
use crate::validate::{ValidatedBatch, ValidationOptions, ValidationScratch, validate};

/// Largest size of a marker's batch after decompression; coordinators do not compress them.
const MARKER_BYTES_MAX: usize = 64 << 10;

/// A batch whose leader epoch is this far below the leader's was copied from another cluster.
const OTHER_CLUSTER_EPOCHS: i32 = 32_768;

/// How a leader appends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderAppendOptions {
    /// The leader's epoch, which the batch gets.
    pub leader_epoch: LeaderEpoch,
    /// Where the batch comes from.
    pub origin: AppendOrigin,
    /// Transaction version of a marker; it decides how strictly the producer epoch is checked (KIP-1228).
    pub transaction_version: Option<i16>,
    /// Now.
    pub now: Timestamp,
}

impl Log {
    /// Appends the one batch in `records` and changes it in place: the batch gets the next offsets and the leader's
    /// epoch, and [`validate`] adapts it to the topic.
    ///
    /// The quorum's leader assigns offsets itself: with [`AppendOrigin::RaftLeader`] there may be several batches,
    /// which must continue the log.
    ///
    /// A duplicate of an earlier batch is not appended; the result has the offsets of the first append.
    ///
    /// # Errors
    ///
    /// See [`AppendError`]. Nothing of a refused batch is appended.
    pub fn append_as_leader(
        &mut self,
        records: &mut [u8],
        options: &LeaderAppendOptions,
        scratch: &mut ValidationScratch,
    ) -> Result<AppendInfo, AppendError> {
        if options.origin == AppendOrigin::RaftLeader {
            return self.append_as_raft_leader(records, options);
        }
        self.check_usable()?;
        let validation = ValidationOptions { origin: options.origin, now: options.now };
        let batch = validate(records, &self.config, &validation, scratch)?;
        self.append_validated(batch, options)
    }

    /// Appends a batch after [`validate`], which must have used the same origin and the log's configuration. Unlike
    /// [`Log::append_as_leader`], this validates outside the log's lock.
    pub fn append_validated(
        &mut self,
        batch: ValidatedBatch<'_>,
        options: &LeaderAppendOptions,
    ) -> Result<AppendInfo, AppendError> {
        self.append_verified(batch, options, Verification::NotNeeded)
    }

    /// Appends a batch as [`Log::append_validated`] does. The first batch of a transaction needs the guard from
    /// [`Log::start_verification`], after the coordinator has confirmed the transaction (KIP-890).
    pub fn append_verified(
        &mut self,
        mut batch: ValidatedBatch<'_>,
        options: &LeaderAppendOptions,
        verification: Verification,
    ) -> Result<AppendInfo, AppendError> {
        self.check_usable()?;
        let first_offset = self.log_end_offset;
        batch.assign(first_offset, options.leader_epoch);
        batch.catch_up_with(self.last_append_time);
        let log_append_time = batch.log_append_time();
        let batch = batch.batch();
        let size = self.check_segment_size(batch.size_in_bytes())?;
        if let Some(duplicate) = self.find_duplicate(&batch, options) {
            return Ok(duplicate);
        }
        self.check_verified(batch.header(), verification)?;

        let last_offset = batch.last_offset();
        let incoming = Incoming { first_offset, last_offset, max_timestamp: batch.max_timestamp, size };
        let placement = self.placement(&incoming, options.now)?;
        let (producer, completed) = match self.check_producer(&batch, &placement, options) {
            Err(error @ AppendError::Producer(ProducerStateError::OutOfOrderSequence { .. })) => {
                let stored = self.find_overtaken(batch.header(), options.leader_epoch).ok_or(error)?;
                let first = BatchMetadata {
                    last_sequence: stored.last_sequence(),
                    last_offset: stored.last_offset(),
                    offset_delta: stored.last_offset_delta,
                    timestamp: stored.max_timestamp,
                };
                return Ok(self.duplicate_of(&first, &batch, options));
            }
            checked => checked?,
        };

        let checked = Checked {
            bytes: batch.as_bytes(),
            batches: &[AppendedBatch::of(&batch)],
            last_offset,
            placement,
            aborts: completed.as_ref().is_some_and(|completed| completed.aborted),
            is_transactional: batch.attributes.is_transactional(),
        };
        self.assign_epoch(options.leader_epoch, first_offset);
        let written = self.write(&checked, options.now);
        self.poison_on_failure(written)?;
        self.last_append_time = log_append_time.unwrap_or(self.last_append_time);
        if let Some(append) = producer {
            self.producers.update(append);
            self.producers.end_verification(batch.header());
        }
        let completed = completed.map_or(Ok(()), |completed| self.complete_transaction(&completed));
        self.poison_on_failure(completed)?;
        self.finish_append();
        Ok(AppendInfo {
            first_offset,
            last_offset,
            max_timestamp: batch.max_timestamp,
            log_append_time,
            log_start_offset: self.log_start_offset,
            last_leader_epoch: Some(options.leader_epoch).filter(|epoch| epoch.is_some()),
            bytes: size,
            is_duplicate: false,
            must_flush: self.reached_flush_messages(),
        })
    }

    /// Whether the log has the state of a producer. If not, it takes any sequence from it.
    pub fn knows_producer(&self, id: ProducerId) -> bool {
        self.producers.entry(id).is_some()
    }

    /// Whether the batch has the sequences of one of its producer's last batches, so that an append would write nothing.
    pub fn has_repeated(&self, batch: &Batch<'_>) -> bool {
        let producer = self.producers.entry(batch.producer_id).filter(|_| batch.has_producer_id());
        producer.is_some_and(|producer| {
            producer
                .find_duplicate(batch.producer_epoch, batch.base_sequence, batch.last_sequence())
                .is_some()
        })
    }

    /// The result of the batch's first append, if it is still among the last batches of its producer.
    fn find_duplicate(&self, batch: &Batch<'_>, options: &LeaderAppendOptions) -> Option<AppendInfo> {
        if options.origin != AppendOrigin::Client || !batch.has_producer_id() {
            return None;
        }
        let producer = self.producers.entry(batch.producer_id)?;
        let first =
            producer.find_duplicate(batch.producer_epoch, batch.base_sequence, batch.last_sequence())?;
        // The source of a mirror may have given the same id to another producer, whose batch this one must not pass for. A repetition has
        // the same timestamp, unless the leader sets it.
        if first.timestamp != batch.max_timestamp && batch.log_append_time().is_none() {
            let epoch = self.leader_epochs.epoch_for_offset(first.last_offset);
            if epoch.is_some_and(|epoch| options.leader_epoch.0 - epoch.0 >= OTHER_CLUSTER_EPOCHS) {
                return None;
            }
        }
        Some(self.duplicate_of(first, batch, options))
    }

    fn duplicate_of(
        &self,
        first: &BatchMetadata,
        batch: &Batch<'_>,
        options: &LeaderAppendOptions,
    ) -> AppendInfo {
        AppendInfo {
            first_offset: first.first_offset(),
            last_offset: first.last_offset,
            max_timestamp: batch.max_timestamp,
            log_append_time: Some(first.timestamp),
            log_start_offset: self.log_start_offset,
            last_leader_epoch: Some(options.leader_epoch).filter(|epoch| epoch.is_some()),
            bytes: 0,
            is_duplicate: true,
            // The response to the first append may still wait for this flush.
            must_flush: self.reached_flush_messages() && first.last_offset >= self.durable_point(),
        }
    }

    /// Checks epoch, sequence and transaction of the batch's producer. Returns the changes to its state, and the
    /// transaction that a marker ends.
    fn check_producer(
        &self,
        batch: &Batch<'_>,
        placement: &Placement,
        options: &LeaderAppendOptions,
    ) -> Result<(Option<ProducerAppendInfo>, Option<CompletedTransaction>), AppendError> {
        if !batch.has_producer_id() {
            return Ok((None, None));
        }
        let mut append = self.producers.prepare_update(batch.producer_id, options.origin);
        let mut completed = None;
        if batch.attributes.is_control() {
            let mut decompressor = Decompressor::with_limit(MARKER_BYTES_MAX);
            if let Some(marker) = ProducerMarker::of(batch, options.transaction_version, &mut decompressor) {
                completed = append.append_marker(&marker)?;
            }
        } else {
            append.append_data(&placed(batch, batch.base_offset, placement))?;
        }
        Ok((Some(append), completed))
    }
}

/// A data batch with its position, so that the last stable offset needs no index lookup.
fn placed(batch: &Batch<'_>, first_offset: Offset, placement: &Placement) -> ProducerBatch {
    let first_offset = LogOffsetMetadata { offset: first_offset, position: Some(placement.position) };
    ProducerBatch { first_offset, ..ProducerBatch::of(batch) }
}
