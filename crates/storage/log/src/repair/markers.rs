//! Decides which transactions have ended within a lost range, and how.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use ottla_record::{
    Batch, BatchHeader, Decompressor, EndTxnMarker, LeaderEpoch, MarkerSettings, Offset, ProducerId,
    Timestamp, TransactionResult,
};

use super::{IO_BUFFER_BYTES, Repair};
use crate::cleaner::{CleanError, check_end};
use crate::producer_state::{ProducerMarker, ProducerStateEntry, ProducerStateManager};
use crate::segment::MARKER_BYTES_MAX;

/// The batches that replace lost markers, by offset.
pub(super) type Markers = BTreeMap<Offset, Vec<u8>>;

type Marker = (ProducerStateEntry, TransactionResult);

/// A producer's first batch behind a hole. The earlier variants make it more likely that its transaction has ended in the hole.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum NextBatch {
    InLaterEpoch,
    None,
    InSameEpoch,
    Marker,
}

/// A transaction that was open at the start of a hole, and may have ended in it.
struct Candidate {
    producer: ProducerStateEntry,
    next_batch: NextBatch,
    next_marker: Option<(Offset, ProducerMarker)>,
}

impl Repair<'_> {
    /// The markers for these holes, and the offsets that are lost with each hole.
    pub(super) fn lost_markers(
        &mut self,
        holes: &[Range<Offset>],
    ) -> Result<(Markers, Vec<Range<Offset>>), CleanError> {
        let mut batches = Markers::new();
        let mut lost = Vec::new();
        // Later snapshots may have been taken from a log with holes.
        let mut start = self.rewrite.unchanged(|log| {
            Ok(log.damaged_offsets().map_or_else(|| log.log_end_offset(), |damaged| damaged.start))
        })?;
        let mut producers = self.rewrite.unchanged(|log| Ok(log.producers_at(start)?))?;

        for hole in holes {
            self.visit(start..hole.start, &mut |header, batch| {
                apply(&mut producers, header, batch);
                ControlFlow::Continue(())
            })?;

            let (markers, first_lost) = self.markers_in(hole, &producers)?;
            for (offset, marker) in (hole.start.0..hole.end.0).map(Offset).zip(&markers) {
                let bytes = self.marker_batch(offset, marker)?;
                Batch::parse(&bytes)
                    .iter()
                    .for_each(|batch| apply(&mut producers, batch.header(), Some(batch)));
                batches.insert(offset, bytes);
            }
            lost.push(first_lost..hole.end);
            start = hole.end;
        }
        Ok((batches, lost))
    }

    fn marker_batch(&self, offset: Offset, (producer, result): &Marker) -> Result<Vec<u8>, CleanError> {
        let epoch = self.rewrite.unchanged(|log| Ok(log.leader_epochs().epoch_for_offset(offset)))?;
        let marker = EndTxnMarker { result: *result, coordinator_epoch: producer.coordinator_epoch().max(0) };
        Ok(marker.to_batch(&MarkerSettings {
            offset,
            // A later time would keep the segment beyond its retention.
            timestamp: producer.last_timestamp().clamp(Timestamp(0), self.options.now),
            partition_leader_epoch: epoch.unwrap_or(LeaderEpoch::NONE),
            producer_id: producer.producer_id(),
            producer_epoch: producer.producer_epoch().max(0),
        }))
    }

    /// The markers for a hole, the most needed first, since it may have fewer offsets. Also returns the first lost offset, which is
    /// before the hole if the outcome of a transaction is unknown.
    fn markers_in(
        &mut self,
        hole: &Range<Offset>,
        producers: &ProducerStateManager,
    ) -> Result<(Vec<Marker>, Offset), CleanError> {
        let mut markers = Vec::new();
        let mut candidates = BTreeMap::new();
        let knows_aborts = self.rewrite.unchanged(|log| {
            let knows_aborts = !log.damage().lacks_aborts;
            let aborted =
                if knows_aborts { log.aborted_transactions(hole.start, hole.start + 1)? } else { Vec::new() };
            let spans_start = |producer: &ProducerStateEntry| {
                producer.current_transaction_first_offset().is_some_and(|first| first < hole.start)
            };

            for producer in producers.active_producers().filter(|producer| spans_start(producer)) {
                let id = producer.producer_id();
                match aborted.iter().find(|abort| abort.producer_id == id && abort.first_offset < hole.start)
                {
                    Some(abort) if abort.last_offset < hole.end => {
                        markers.push((producer.clone(), TransactionResult::Abort))
                    }
                    Some(_) => {}
                    None if knows_aborts && log.producer(id).is_some_and(spans_start) => {}
                    None => {
                        candidates.insert(
                            id,
                            Candidate {
                                producer: producer.clone(),
                                next_batch: NextBatch::None,
                                next_marker: None,
                            },
                        );
                    }
                }
            }
            Ok(knows_aborts)
        })?;

        self.follow(&mut candidates, hole.end)?;
        let mut candidates: Vec<_> = candidates.into_values().collect();
        candidates.sort_by_key(|candidate| candidate.next_batch);

        let mut first_lost = hole.start;
        for Candidate { producer, next_batch, next_marker } in candidates {
            // A single offset cannot have held a marker and the start of the next transaction.
            let has_own_marker = next_batch == NextBatch::Marker && hole.end - hole.start == 1;
            let knows_aborts = match next_marker {
                Some((offset, marker)) if knows_aborts && marker.aborts => self.is_abort_indexed(offset)?,
                _ => knows_aborts,
            };

            if knows_aborts && next_marker.is_none_or(|(_, marker)| marker.aborts) {
                markers.push((producer, TransactionResult::Commit));
            } else if !knows_aborts && !has_own_marker {
                first_lost =
                    first_lost.min(producer.current_transaction_first_offset().unwrap_or(first_lost));
                markers.push((producer, TransactionResult::Abort));
            }
        }
        Ok((markers, first_lost))
    }

    /// Only its entry proves that an abort belongs to a later transaction. Its index may have been lost without notice.
    fn is_abort_indexed(&self, marker: Offset) -> Result<bool, CleanError> {
        self.rewrite.unchanged(|log| {
            Ok(log.aborted_transactions(marker, marker + 1)?.iter().any(|abort| abort.last_offset == marker))
        })
    }

    /// Reads from `start` on until each producer has a marker.
    fn follow(
        &mut self,
        candidates: &mut BTreeMap<ProducerId, Candidate>,
        start: Offset,
    ) -> Result<(), CleanError> {
        let mut open = candidates.len();
        let end = if open == 0 { start } else { self.rewrite.unchanged(|log| Ok(log.log_end_offset()))? };
        let mut decompressor = Decompressor::with_limit(MARKER_BYTES_MAX);

        self.visit(start..end, &mut |header, batch| {
            if let Some(candidate) =
                candidates.get_mut(&header.producer_id).filter(|candidate| candidate.next_marker.is_none())
            {
                let control = batch.filter(|_| header.attributes.is_control());
                candidate.next_marker = control
                    .and_then(|batch| ProducerMarker::of(batch, None, &mut decompressor))
                    .map(|marker| (header.base_offset, marker));
                open -= usize::from(candidate.next_marker.is_some());
                if candidate.next_batch == NextBatch::None {
                    candidate.next_batch = match candidate.next_marker {
                        Some(_) => NextBatch::Marker,
                        None if header.producer_epoch > candidate.producer.producer_epoch() => {
                            NextBatch::InLaterEpoch
                        }
                        None => NextBatch::InSameEpoch,
                    };
                }
            }
            if open == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })
    }

    /// Passes the batches at these offsets to `visit` until that stops.
    fn visit(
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
