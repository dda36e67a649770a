//! Takes batches from a source, and checks that they are the ones that the log had.

use std::ops::Range;

use ottla_forget::Offsets;
use ottla_record::{Batch, BatchHeader, Batches, LeaderEpoch, Magic, Offset, write_empty_batch};

use super::overrides::{Overrides, overrides_in};
use super::{RangeReply, RangeRequest, Source};
use crate::cleaner::BatchEraser;
use crate::leader_epoch::EpochEntry;
use crate::log::Log;

/// Why a source has no further records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Stop {
    /// It may have records again from this offset on.
    Lacks(Offset),
    Unavailable(String),
}

/// The records of one source from an offset on.
pub(super) struct Feed<'a> {
    source: &'a mut dyn Source,
    erased: &'a Offsets,
    eraser: BatchEraser,
    /// The log's leader epochs. An offset and an epoch identify a record.
    known_epochs: Vec<EpochEntry>,
    later_epoch: Option<LeaderEpoch>,
    is_compacted: bool,
    /// The offsets that the returned batches cover.
    pub(super) covered: Range<Offset>,
    /// The first offset of each epoch in them.
    pub(super) epochs: Vec<EpochEntry>,
    /// The offsets of the leader's empty batches and markers. Their epochs replace those that the log knows.
    pub(super) placeholders: Vec<Range<Offset>>,
    /// The commit markers that the returned batches list.
    pub(super) overrides: Overrides,
    pub(super) records: i64,
    pub(super) stop: Option<Stop>,
}

impl<'a> Feed<'a> {
    pub(super) fn new(
        source: &'a mut dyn Source,
        log: &Log,
        offsets: &Range<Offset>,
        erased: &'a Offsets,
    ) -> Self {
        let known_epochs = log.leader_epochs().entries().to_vec();
        // A recovery lets an epoch start at its first remaining batch, although it may have started within the hole.
        let following =
            known_epochs.iter().find(|entry| entry.start_offset == offsets.end).map(|entry| entry.epoch);
        let later_epoch =
            following.or_else(|| (offsets.end == log.log_end_offset()).then_some(LeaderEpoch(i32::MAX)));

        Self {
            source,
            erased,
            eraser: BatchEraser::new(),
            later_epoch: later_epoch
                .filter(|_| log.damage().unsure_epochs_from.is_some_and(|from| from < offsets.end)),
            known_epochs: if log.damage().has_wrong_epochs { Vec::new() } else { known_epochs },
            is_compacted: log.config().cleanup_policy.compact,
            covered: offsets.start..offsets.start,
            epochs: Vec::new(),
            placeholders: Vec::new(),
            overrides: Overrides::new(),
            records: 0,
            stop: None,
        }
    }

    /// The next batches within `bounds`, without erased records. Each call extends `covered` or sets `stop`.
    pub(super) fn next(&mut self, bounds: &Range<Offset>) -> Vec<u8> {
        let start = self.covered.end;
        let mut taken = Vec::new();
        match self.source.read(&RangeRequest { offsets: start..bounds.end, later_epoch: self.later_epoch }) {
            RangeReply::Records(bytes) => {
                for batch in Batches::new(&bytes).map_while(Result::ok) {
                    if self.covered.end >= bounds.end || self.stop.is_some() {
                        break;
                    }
                    self.stop = self.take(&batch, bounds, &mut taken).err();
                }
            }
            RangeReply::Compacted(end) => self.covered.end = end.clamp(start, bounds.end),
            RangeReply::Lacks(end) => self.stop = Some(Stop::Lacks(end.max(start + 1))),
            RangeReply::Unavailable(reason) => self.stop = Some(Stop::Unavailable(reason)),
        }

        if self.covered.end == start {
            self.stop.get_or_insert(Stop::Lacks(bounds.end));
        }
        taken
    }

    fn take(&mut self, batch: &Batch<'_>, bounds: &Range<Offset>, out: &mut Vec<u8>) -> Result<(), Stop> {
        let next = self.covered.end;
        // Apache Kafka sends corrupt batches. Those behind one may be intact.
        let corrupt = || Stop::Lacks(batch.next_offset().clamp(next + 1, bounds.end));
        batch.verify().map_err(|_| corrupt())?;
        if batch.base_offset >= bounds.end {
            self.covered.end = bounds.end;
            return Ok(());
        }
        if batch.last_offset() < next {
            return Err(corrupt());
        }

        // The leader may have lost an epoch together with its records.
        let has_other_epoch = !self.has_right_epoch(batch);
        let may_be_placeholder = batch.records_count == 0 || batch.attributes.is_control();
        if has_other_epoch && !(may_be_placeholder && self.source.is_leader()) {
            return Err(Stop::Lacks(Offset(i64::MAX)));
        }

        // A log can start within a batch, so the first one may begin before the requested offset.
        let floor = if self.covered.is_empty() { bounds.start } else { next };
        let mut offsets = batch.base_offset..batch.next_offset();
        if batch.magic == Magic::V2 && batch.records_count == 0 && !batch.has_producer_id() {
            // The placeholder for lost records may span several segments of this replica.
            offsets = offsets.start.max(next)..offsets.end.min(bounds.end);
            let last_offset_delta = (offsets.end - offsets.start - 1) as i32;
            write_empty_batch(
                &BatchHeader { base_offset: offsets.start, last_offset_delta, ..*batch.header() },
                out,
            );
        } else if offsets.start < floor || offsets.end > bounds.end {
            return Err(corrupt());
        } else {
            self.eraser.erase(batch, self.erased, out).map_err(|_| corrupt())?;
        }

        let epoch = batch.partition_leader_epoch;
        if epoch.is_some() && self.epochs.last().is_none_or(|last| last.epoch < epoch) {
            self.epochs.push(EpochEntry { epoch, start_offset: offsets.start });
        }
        self.overrides.extend(overrides_in(batch));
        self.records += i64::from(batch.records_count);
        if may_be_placeholder && self.source.is_leader() {
            self.placeholders.push(offsets.clone());
        }
        self.covered = self.covered.start.min(offsets.start)..offsets.end;
        Ok(())
    }

    fn has_right_epoch(&self, batch: &Batch<'_>) -> bool {
        let found = batch.partition_leader_epoch;
        let earlier = self.known_epochs.partition_point(|entry| entry.start_offset <= batch.last_offset());
        match (self.known_epochs[..earlier].last(), self.later_epoch) {
            _ if found == LeaderEpoch::NONE => true,
            // A follower never saw the first batches of an epoch, or the whole epoch, if its leader had compacted them.
            (Some(known), None) if self.is_compacted && found > known.epoch => self
                .known_epochs
                .get(earlier)
                .is_some_and(|next| found == next.epoch || found < next.epoch && self.source.is_leader()),
            (Some(known), None) => found == known.epoch,
            (known, _) => {
                known.is_none_or(|known| known.epoch <= found)
                    && self.known_epochs.get(earlier).is_none_or(|next| found <= next.epoch)
            }
        }
    }
}
