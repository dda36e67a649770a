//! Writes the markers for lost ranges. It collects the evidence from the log, and [`decide`] draws the conclusions.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use ottla_record::{
    Batch, BatchHeader, Decompressor, EndTxnMarker, LeaderEpoch, MarkerSettings, Offset, ProducerId,
    Timestamp, TransactionResult,
};

use super::outcomes::{Indexed, NextBatch, NextMarker, OpenTransaction, decide};
use super::overrides::{Overrides, listing_marker};
use super::{IO_BUFFER_BYTES, Repair};
use crate::cleaner::{CleanError, check_end};
use crate::producer_state::{ProducerMarker, ProducerStateEntry, ProducerStateManager};
use crate::segment::MARKER_BYTES_MAX;

/// The batches that replace lost markers, by offset.
pub(super) type Markers = BTreeMap<Offset, Vec<u8>>;

/// How the transactions at all holes end.
#[derive(Debug, Default)]
pub(super) struct LostMarkers {
    pub(super) in_holes: Markers,
    /// Abort markers for the end of the log: their transactions have neither room in a hole nor a later marker.
    pub(super) at_end: BTreeMap<ProducerId, Vec<u8>>,
    /// The last marker behind a hole that is to abort a transaction without room in that hole.
    pub(super) last_late_abort: Option<Offset>,
    /// The offsets that are lost with each hole.
    pub(super) lost: Vec<Range<Offset>>,
}

impl Repair<'_> {
    /// The markers for these holes.
    pub(super) fn lost_markers(&mut self, holes: &[Range<Offset>]) -> Result<LostMarkers, CleanError> {
        let mut markers = LostMarkers::default();
        // Later snapshots may have been taken from a log with holes.
        let mut start = self.rewrite.unchanged(|log| {
            Ok(log.damaged_offsets().map_or_else(|| log.log_end_offset(), |damaged| damaged.start))
        })?;
        let mut producers = self.rewrite.unchanged(|log| Ok(log.producers_at(start)?))?;

        for (index, hole) in holes.iter().enumerate() {
            self.visit(start..hole.start, &mut |header, batch| {
                apply(&mut producers, header, batch);
                ControlFlow::Continue(())
            })?;

            let next_hole = holes.get(index + 1).map(|next| next.start);
            self.add_markers(&mut markers, hole, next_hole, &producers)?;
            for batch in
                markers.in_holes.range(hole.clone()).filter_map(|(_, bytes)| Batch::parse(bytes).ok())
            {
                apply(&mut producers, batch.header(), Some(&batch));
            }
            start = hole.end;
        }
        Ok(markers)
    }

    /// Adds the markers for one hole. `producers` is the state at its start.
    fn add_markers(
        &mut self,
        markers: &mut LostMarkers,
        hole: &Range<Offset>,
        next_hole: Option<Offset>,
        producers: &ProducerStateManager,
    ) -> Result<(), CleanError> {
        let transactions = self.open_transactions(hole, producers)?;
        let log_end = self.rewrite.unchanged(|log| Ok(log.log_end_offset()))?;
        let outcomes = decide(&transactions, hole, next_hole, log_end);
        let producer = |id| producers.entry(id).expect("an open transaction has a producer");

        let mut overrides = Overrides::new();
        for OpenTransaction { producer_id, next_marker, .. } in outcomes.late_aborts {
            let Some(NextMarker { offset, result }) = next_marker else {
                markers.at_end.insert(producer_id, self.abort_at_end(producer(producer_id))?);
                continue;
            };

            markers.last_late_abort = markers.last_late_abort.max(Some(offset));
            if result == TransactionResult::Commit {
                overrides.insert(offset, producer_id);
            }
        }

        for (offset, (id, result)) in (hole.start.0..).map(Offset).zip(outcomes.markers) {
            let batch = self.marker_batch(offset, producer(id), result, &std::mem::take(&mut overrides))?;
            markers.in_holes.insert(offset, batch);
            markers.at_end.remove(&id);
        }
        markers.lost.push(outcomes.lost);
        Ok(())
    }

    /// The append checks the epochs against the log's own state, which may have seen the lost batches.
    fn abort_at_end(&self, replayed: &ProducerStateEntry) -> Result<Vec<u8>, CleanError> {
        self.rewrite.unchanged(|log| {
            let current = log.producer(replayed.producer_id());
            let newest = current.filter(|current| current.producer_epoch() >= replayed.producer_epoch());
            Ok(newest.unwrap_or(replayed).closing_marker(TransactionResult::Abort, self.options.now))
        })
    }

    fn marker_batch(
        &self,
        offset: Offset,
        producer: &ProducerStateEntry,
        result: TransactionResult,
        overrides: &Overrides,
    ) -> Result<Vec<u8>, CleanError> {
        let epoch = self.rewrite.unchanged(|log| Ok(log.leader_epochs().epoch_for_offset(offset)))?;
        let settings = MarkerSettings {
            offset,
            // A later time would keep the segment beyond its retention.
            timestamp: producer.last_timestamp().clamp(Timestamp(0), self.options.now),
            partition_leader_epoch: epoch.unwrap_or(LeaderEpoch::NONE),
            producer_id: producer.producer_id(),
            producer_epoch: producer.producer_epoch().max(0),
        };

        let marker = EndTxnMarker { result, coordinator_epoch: producer.coordinator_epoch().max(0) };
        Ok(if overrides.is_empty() {
            marker.to_batch(&settings)
        } else {
            listing_marker(marker, &settings, overrides)
        })
    }

    /// The transactions that are open at the start of a hole, without those that are known to continue behind it.
    fn open_transactions(
        &mut self,
        hole: &Range<Offset>,
        producers: &ProducerStateManager,
    ) -> Result<Vec<OpenTransaction>, CleanError> {
        let first_offset = |producer: &ProducerStateEntry| {
            producer.current_transaction_first_offset().filter(|first| *first < hole.start)
        };

        let mut open = BTreeMap::new();
        let knows_aborts = self.rewrite.unchanged(|log| {
            let aborted = log.trusted_aborts(hole.start, hole.start + 1)?;

            for producer in producers.active_producers() {
                let producer_id = producer.producer_id();
                let is_still_open = log.producer(producer_id).and_then(first_offset).is_some()
                    && aborted
                        .as_ref()
                        .is_some_and(|aborted| aborted.iter().all(|abort| abort.producer_id != producer_id));
                let Some(first_offset) = first_offset(producer).filter(|_| !is_still_open) else { continue };

                let transaction = OpenTransaction {
                    producer_id,
                    first_offset,
                    next_batch: NextBatch::None,
                    next_marker: None,
                    indexed: Indexed::Unknown,
                };
                open.insert(producer_id, (transaction, producer.producer_epoch()));
            }
            Ok(aborted.is_some())
        })?;

        self.follow(&mut open, hole.end)?;
        let mut transactions: Vec<_> = open.into_values().map(|(transaction, _)| transaction).collect();
        if knows_aborts {
            self.consult_indexes(&mut transactions, hole)?;
        }
        Ok(transactions)
    }

    fn consult_indexes(
        &self,
        transactions: &mut [OpenTransaction],
        hole: &Range<Offset>,
    ) -> Result<(), CleanError> {
        let end_of = |transaction: &OpenTransaction| {
            transaction.next_marker.map_or(Offset(i64::MAX), |marker| marker.offset + 1)
        };
        let Some(end) = transactions.iter().map(end_of).max() else { return Ok(()) };
        let aborted = self
            .rewrite
            .unchanged(|log| Ok(log.trusted_aborts(hole.start, end.min(log.log_end_offset()))?))?
            .ok_or(CleanError::Changed)?;

        for transaction in transactions {
            let end = end_of(transaction);
            let abort = aborted
                .iter()
                .find(|abort| abort.producer_id == transaction.producer_id && abort.last_offset < end);
            transaction.indexed = match (abort, transaction.next_marker) {
                (Some(abort), _) => Indexed::Abort(*abort),
                // Only its entry proves that an abort belongs to a later transaction. Its index may have been lost without notice.
                (None, Some(NextMarker { result: TransactionResult::Abort, .. })) => Indexed::Unknown,
                (None, _) => Indexed::NoAbort,
            };
        }
        Ok(())
    }

    /// Reads from `start` on until each transaction has a marker. Each comes with its producer epoch.
    fn follow(
        &mut self,
        transactions: &mut BTreeMap<ProducerId, (OpenTransaction, i16)>,
        start: Offset,
    ) -> Result<(), CleanError> {
        let mut open = transactions.len();
        let end = if open == 0 { start } else { self.rewrite.unchanged(|log| Ok(log.log_end_offset()))? };
        let mut decompressor = Decompressor::with_limit(MARKER_BYTES_MAX);

        self.visit(start..end, &mut |header, batch| {
            let followed = transactions.get_mut(&header.producer_id);
            if let Some((transaction, epoch)) =
                followed.filter(|(transaction, _)| transaction.next_marker.is_none())
            {
                let control = batch.filter(|_| header.attributes.is_control());
                let marker = control.and_then(|batch| ProducerMarker::of(batch, None, &mut decompressor));
                transaction.next_marker = marker.map(|marker| NextMarker {
                    offset: header.base_offset,
                    result: if marker.aborts { TransactionResult::Abort } else { TransactionResult::Commit },
                });
                open -= usize::from(marker.is_some());

                if transaction.next_batch == NextBatch::None {
                    transaction.next_batch = match marker {
                        Some(_) => NextBatch::Marker,
                        None if header.producer_epoch > *epoch => NextBatch::InLaterEpoch,
                        None => NextBatch::InSameEpoch,
                    };
                }
            }
            if open == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })
    }

    /// Passes the batches at these offsets to `visit` until that stops.
    pub(super) fn visit(
        &mut self,
        mut offsets: Range<Offset>,
        visit: &mut impl FnMut(&BatchHeader, Option<&Batch<'_>>) -> ControlFlow<()>,
    ) -> Result<(), CleanError> {
        while !offsets.is_empty() {
            let segment = self.close_segment(offsets.start)?;
            let (reader, position) = self.rewrite.reader(segment.start, offsets.start)?;
            let mut scanner = reader.scan(position, IO_BUFFER_BYTES);
            while let Some(scanned) = scanner.next()? {
                let header = &scanned.header;
                if (self.rewrite.pace)(header.size_in_bytes() as u64).is_break() {
                    return Err(CleanError::Stopped);
                }
                if header.base_offset >= offsets.end
                    || header.base_offset >= offsets.start && visit(header, scanned.batch.as_ref()).is_break()
                {
                    return Ok(());
                }
            }
            check_end(scanner.into_end())?;
            offsets.start = segment.end;
        }
        Ok(())
    }
}

fn apply(producers: &mut ProducerStateManager, header: &BatchHeader, batch: Option<&Batch<'_>>) {
    if let Some(completed) = producers.replay(header, batch, &mut Decompressor::with_limit(MARKER_BYTES_MAX))
    {
        producers.complete_transaction(&completed);
    }
}
