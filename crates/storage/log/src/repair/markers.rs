//! Decides which transactions have ended within a lost range, and how.

use std::collections::BTreeMap;
use std::ops::Range;

use ottla_record::{Decompressor, Offset, ProducerId, TransactionResult};

use super::{IO_BUFFER_BYTES, Repair};
use crate::cleaner::{CleanError, check_end};
use crate::producer_state::{ProducerMarker, ProducerStateEntry};
use crate::segment::MARKER_BYTES_MAX;

/// A marker that replaces a lost one.
pub(super) type Marker = (ProducerStateEntry, TransactionResult);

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
    next_marker: Option<ProducerMarker>,
}

impl Repair<'_> {
    /// The markers for a hole, the most needed first, since it may have fewer offsets. Also returns the first lost offset, which is
    /// before the hole if the outcome of a transaction is unknown.
    pub(super) fn lost_markers(&mut self, hole: &Range<Offset>) -> Result<(Vec<Marker>, Offset), CleanError> {
        let mut markers = Vec::new();
        let mut candidates = BTreeMap::new();
        let knows_aborts = self.rewrite.unchanged(|log| {
            let knows_aborts = log.damage().unsure_epochs_from.is_none() && !log.damage().lacks_aborts;
            let aborted =
                if knows_aborts { log.aborted_transactions(hole.start, hole.start + 1)? } else { Vec::new() };
            let spans_start = |producer: &ProducerStateEntry| {
                producer.current_transaction_first_offset().is_some_and(|first| first < hole.start)
            };

            for producer in
                log.producers_at(hole.start)?.active_producers().filter(|producer| spans_start(producer))
            {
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
            if knows_aborts && next_marker.is_none_or(|marker| marker.aborts) {
                markers.push((producer, TransactionResult::Commit));
            } else if !knows_aborts && !has_own_marker {
                first_lost =
                    first_lost.min(producer.current_transaction_first_offset().unwrap_or(first_lost));
                markers.push((producer, TransactionResult::Abort));
            }
        }
        Ok((markers, first_lost))
    }

    /// Reads from `start` on until each producer has a marker.
    fn follow(
        &mut self,
        candidates: &mut BTreeMap<ProducerId, Candidate>,
        mut start: Offset,
    ) -> Result<(), CleanError> {
        let end = self.rewrite.unchanged(|log| Ok(log.log_end_offset()))?;
        let mut decompressor = Decompressor::with_limit(MARKER_BYTES_MAX);

        while start < end && candidates.values().any(|candidate| candidate.next_marker.is_none()) {
            let segment = self.close_segment(start)?;
            let (reader, position) = self.rewrite.reader(segment.start, start)?;
            let mut scanner = reader.scan(position, IO_BUFFER_BYTES);
            while let Some(scanned) = scanner.next()? {
                let header = &scanned.header;
                if (self.rewrite.pace)(header.size_in_bytes() as u64).is_break() {
                    return Err(CleanError::Stopped);
                }
                let Some(candidate) =
                    candidates.get_mut(&header.producer_id).filter(|_| header.base_offset >= start)
                else {
                    continue;
                };

                let control = scanned.batch.as_ref().filter(|_| header.attributes.is_control());
                let marker = control.and_then(|batch| ProducerMarker::of(batch, None, &mut decompressor));
                if candidate.next_batch == NextBatch::None {
                    candidate.next_batch = match marker {
                        Some(_) => NextBatch::Marker,
                        None if header.producer_epoch > candidate.producer.producer_epoch() => {
                            NextBatch::InLaterEpoch
                        }
                        None => NextBatch::InSameEpoch,
                    };
                }
                candidate.next_marker = candidate.next_marker.or(marker);
            }
            check_end(scanner.into_end())?;
            start = segment.end;
        }
        Ok(())
    }
}
