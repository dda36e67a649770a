//! Appending batches that already have their offsets: those that a follower copied, and those of the quorum's leader.

use ottla_record::{
    Batch, BatchHeader, Batches, Decompressor, LeaderEpoch, Magic, Offset, Timestamp, write_empty_batch,
};

use super::super::Log;
use super::super::error::{
    LeaderEpochMismatchError, OffsetsOutOfOrderError, StorageError, UnexpectedOffsetError,
};
use super::super::roll::Incoming;
use super::leader::LeaderAppendOptions;
use super::{AppendError, AppendInfo, Checked};
use crate::producer_state::ProducerMarker;
use crate::segment::{AppendedBatch, MARKER_BYTES_MAX};
use crate::validate::{CorruptBatch, RecordTooLargeError};

/// How a follower appends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FollowerAppendOptions {
    /// The leader epoch that the follower knows.
    pub leader_epoch: LeaderEpoch,
    /// Now.
    pub now: Timestamp,
}

/// Summary of all batches of an append.
struct Analyzed {
    batches: Vec<AppendedBatch>,
    first_offset: Offset,
    last_offset: Offset,
    last_leader_epoch: LeaderEpoch,
    max_timestamp: Timestamp,
    bytes: usize,
    aborts: bool,
    is_transactional: bool,
    /// Whether a batch after the first one skips offsets.
    has_gap: bool,
}

/// Which batches are accepted.
#[derive(Debug, Clone, Copy)]
enum Accept {
    /// Batches up to this epoch. A late fetch response may contain records of a newer leader, which this replica would
    /// have to truncate again (KAFKA-18723).
    UpToEpoch(LeaderEpoch),
    /// Batches with exactly this epoch, each of at most this many bytes.
    OfEpoch { epoch: LeaderEpoch, size_max: u32 },
}

/// The batches with the first one starting at `log_end`, if that is a placeholder for lost records which begins earlier. The leader
/// may have written it without knowing where this follower ends.
fn shorten_placeholder(records: &[u8], log_end: Offset) -> Option<Vec<u8>> {
    let first = Batches::new(records).next()?.ok()?;
    let is_placeholder = first.magic == Magic::V2 && first.records_count == 0 && !first.has_producer_id();
    if !is_placeholder || first.base_offset >= log_end || first.last_offset() < log_end {
        return None;
    }
    first.verify().ok()?;

    let last_offset_delta = (first.last_offset() - log_end) as i32;
    let mut shortened = Vec::with_capacity(records.len());
    write_empty_batch(
        &BatchHeader { base_offset: log_end, last_offset_delta, ..*first.header() },
        &mut shortened,
    );
    shortened.extend_from_slice(&records[first.size_in_bytes()..]);
    Some(shortened)
}

impl Log {
    /// Appends batches copied from the leader, unchanged. An incomplete last batch is dropped; `None` if there is no
    /// complete one.
    ///
    /// # Errors
    ///
    /// If a batch is corrupt, or the batches do not continue the log; see [`AppendError`].
    pub fn append_as_follower(
        &mut self,
        records: &[u8],
        options: &FollowerAppendOptions,
    ) -> Result<Option<AppendInfo>, AppendError> {
        let shortened = shorten_placeholder(records, self.log_end_offset);
        let records = shortened.as_deref().unwrap_or(records);
        self.append_assigned(records, Accept::UpToEpoch(options.leader_epoch), options.now)
    }

    /// Appends batches to which the quorum's leader has given offsets and its epoch.
    pub(super) fn append_as_raft_leader(
        &mut self,
        records: &[u8],
        options: &LeaderAppendOptions,
    ) -> Result<AppendInfo, AppendError> {
        let accept = Accept::OfEpoch { epoch: options.leader_epoch, size_max: self.config.max_message_bytes };
        let appended = self.append_assigned(records, accept, options.now)?;
        appended.ok_or(AppendError::Invalid(crate::validate::InvalidBatch::NoBatch))
    }

    fn append_assigned(
        &mut self,
        records: &[u8],
        accept: Accept,
        now: Timestamp,
    ) -> Result<Option<AppendInfo>, AppendError> {
        self.check_usable()?;
        let Some(analyzed) = analyze(records, accept)? else { return Ok(None) };
        let Analyzed {
            batches,
            first_offset,
            last_offset,
            last_leader_epoch,
            max_timestamp,
            bytes,
            aborts,
            is_transactional,
            has_gap,
        } = analyzed;
        let log_end_offset = self.log_end_offset;
        if first_offset < log_end_offset {
            return Err(UnexpectedOffsetError { first_offset, last_offset, log_end_offset }.into());
        }
        let size = self.check_segment_size(bytes)?;
        let incoming = Incoming { first_offset, last_offset, max_timestamp, size };
        if has_gap || first_offset > log_end_offset {
            let allowed = self.allow_gaps().map_err(StorageError::refused);
            self.poison_on_failure(allowed)?;
        }
        let placement = self.placement(&incoming, now)?;

        let records = &records[..bytes];
        let checked =
            Checked { bytes: records, batches: &batches, last_offset, placement, aborts, is_transactional };
        let former = (self.leader_epochs.latest_epoch() != Some(last_leader_epoch))
            .then(|| self.leader_epochs.entries().to_vec());
        if former.is_some() {
            self.assign_epochs(records);
        }

        let written = self.write(&checked, now).and_then(|()| self.follow_producers(records));
        match (former, &written) {
            // If there is no room, the same batches come again, and assigning their epochs twice would lose a start offset.
            (Some(former), Err(_)) => self.leader_epochs.replace(&former),
            (None, Ok(())) => self.assign_epochs(records),
            _ => {}
        }
        self.poison_on_failure(written)?;
        self.finish_append();
        Ok(Some(AppendInfo {
            first_offset,
            last_offset,
            max_timestamp,
            log_append_time: None,
            log_start_offset: self.log_start_offset,
            last_leader_epoch: Some(last_leader_epoch).filter(|epoch| epoch.is_some()),
            bytes: size,
            is_duplicate: false,
            must_flush: self.reached_flush_messages(),
        }))
    }

    fn assign_epochs(&mut self, records: &[u8]) {
        for batch in Batches::new(records).flatten() {
            if batch.magic == Magic::V2 {
                self.assign_epoch(batch.partition_leader_epoch, batch.base_offset);
            } else if self.leader_epochs.latest_epoch().is_some() {
                // Old-format messages have no epoch. After them, the known epochs no longer describe the end of the
                // log.
                tracing::warn!(partition = %self.partition, "found messages in an old format; clearing the leader epoch cache");
                self.leader_epochs.clear();
            }
        }
    }

    /// Updates the producers' state with batches that the leader has checked.
    fn follow_producers(&mut self, records: &[u8]) -> Result<(), StorageError> {
        let mut decompressor = Decompressor::with_limit(MARKER_BYTES_MAX);
        for batch in Batches::new(records).flatten() {
            let completed = self.producers.replay(batch.header(), Some(&batch), &mut decompressor);
            if let Some(completed) = completed {
                self.complete_transaction(&completed)?;
            }
        }
        Ok(())
    }
}

fn analyze(records: &[u8], accept: Accept) -> Result<Option<Analyzed>, AppendError> {
    let mut analyzed: Option<Analyzed> = None;
    for (index, batch) in Batches::new(records).enumerate() {
        let batch = match batch {
            Ok(batch) => batch,
            Err(error) if error.is_truncated() => break,
            Err(error) => return Err(AppendError::Corrupt(error.cause.into())),
        };
        if !accept.allows(&batch)? {
            break;
        }
        batch.verify().map_err(|error| AppendError::Corrupt(error.into()))?;
        check_offsets(&batch)?;
        match &mut analyzed {
            None => analyzed = Some(Analyzed::of(&batch)),
            Some(analyzed) => analyzed.add(index, &batch)?,
        }
    }
    Ok(analyzed)
}

/// The checksum does not cover the offsets in the header, so they can be wrong although it is right.
fn check_offsets(batch: &Batch<'_>) -> Result<(), AppendError> {
    let (first, last) = (batch.base_offset, batch.last_offset());
    if first.is_some() && first <= last && last < Offset(i64::MAX) {
        Ok(())
    } else {
        Err(AppendError::Corrupt(CorruptBatch::Offsets { first, last }))
    }
}

/// Whether a batch is an abort marker.
fn aborts(batch: &Batch<'_>) -> bool {
    let marker = || ProducerMarker::of(batch, None, &mut Decompressor::with_limit(MARKER_BYTES_MAX));
    batch.attributes.is_control() && marker().is_some_and(|marker| marker.aborts)
}

impl Accept {
    fn allows(self, batch: &Batch<'_>) -> Result<bool, AppendError> {
        let found = batch.partition_leader_epoch;
        match self {
            Self::UpToEpoch(epoch) => {
                if found > epoch {
                    tracing::info!(offset = %batch.base_offset, %found, %epoch, "skipping batches with a leader epoch that is not known yet");
                }
                Ok(found <= epoch)
            }
            Self::OfEpoch { epoch: expected, size_max } => {
                let size = batch.size_in_bytes();
                if found != expected {
                    return Err(LeaderEpochMismatchError { found, expected }.into());
                }
                if size > size_max as usize {
                    return Err(AppendError::TooLarge(RecordTooLargeError { size, size_max }));
                }
                Ok(true)
            }
        }
    }
}

impl Analyzed {
    fn of(batch: &Batch<'_>) -> Self {
        Self {
            batches: vec![AppendedBatch::of(batch)],
            first_offset: batch.base_offset,
            last_offset: batch.last_offset(),
            last_leader_epoch: batch.partition_leader_epoch,
            max_timestamp: batch.max_timestamp,
            bytes: batch.size_in_bytes(),
            aborts: aborts(batch),
            is_transactional: batch.attributes.is_transactional(),
            has_gap: false,
        }
    }

    fn add(&mut self, index: usize, batch: &Batch<'_>) -> Result<(), OffsetsOutOfOrderError> {
        let previous_last_offset = self.last_offset;
        if batch.base_offset <= previous_last_offset {
            let first_offset = batch.base_offset;
            return Err(OffsetsOutOfOrderError { index, first_offset, previous_last_offset });
        }
        self.has_gap |= batch.base_offset > previous_last_offset + 1;
        self.batches.push(AppendedBatch::of(batch));
        self.last_offset = batch.last_offset();
        self.last_leader_epoch = batch.partition_leader_epoch;
        self.max_timestamp = self.max_timestamp.max(batch.max_timestamp);
        self.bytes += batch.size_in_bytes();
        self.aborts |= aborts(batch);
        self.is_transactional |= batch.attributes.is_transactional();
        Ok(())
    }
}
