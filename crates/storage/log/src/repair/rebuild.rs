//! Rebuilds the transaction indexes and the producers' state, which may have been derived from a damaged log.

use std::ops::{ControlFlow, Range};

use ottla_record::{Decompressor, Offset};

use super::{IO_BUFFER_BYTES, Repair};
use crate::cleaner::{CleanError, Pace, check_end};
use crate::index::AbortedTransaction;
use crate::log::Log;
use crate::producer_state::ProducerStateManager;
use crate::segment::{MARKER_BYTES_MAX, SegmentReader};

/// An active segment up to this size is replayed under the log's lock. A larger one is rolled first.
const LOCKED_BYTES_MAX: u32 = 16 << 20;

impl Repair<'_> {
    /// Ends the repair of a log without holes. It reads from the first damaged segment on, until a producer snapshot agrees with the records.
    ///
    /// # Errors
    ///
    /// See [`CleanError`].
    pub fn rebuild_derived_state(&mut self) -> Result<(), CleanError> {
        let rebuilt = self.replay_stale_segments();
        self.rewrite.conclude(rebuilt)
    }

    fn replay_stale_segments(&mut self) -> Result<(), CleanError> {
        let stale = self
            .rewrite
            .unchanged(|log| Ok(log.damage().stale.clone().filter(|_| log.damage().holes().is_empty())))?;
        let Some(stale) = stale else { return Ok(()) };
        let mut start = self.rewrite.unchanged(|log| Ok(log.segment_offsets(stale.start).start))?;
        let mut producers = self.rewrite.unchanged(|log| Ok(log.producers_at(start)?))?;

        while !self.rewrite.unchanged(|log| replay_active(log, start, &mut producers))? {
            let offsets = self.close_segment(start)?;
            let reader = self.rewrite.query(start, |segment| Ok(segment.reader()?))?;
            let aborted = replay(&reader, &offsets, &mut producers, self.rewrite.pace)?;

            let is_done = self.rewrite.unchanged(|log| {
                producers.on_high_watermark_updated(log.high_watermark());
                let agrees = log.has_snapshot_of(&producers);
                if !agrees {
                    // After a crash, the corrected snapshot must not vouch for the next segment.
                    log.store_damage(|damage| damage.stale = Some(start..stale.end.max(offsets.end + 1)))?;
                }
                log.replace_derived_state(start, &aborted, &producers)?;
                Ok(agrees && offsets.end >= stale.end)
            })?;
            if is_done {
                break;
            }
            start = offsets.end;
        }

        self.rewrite.unchanged(|log| {
            log.note_damage(|damage| {
                damage.stale = None;
                damage.unsure_epochs_from = None;
                damage.lacks_aborts = false;
                damage.follower_ends.clear();
            });
            Ok(())
        })
    }
}

/// Replays the segment at `start` if it is active and small. Returns whether it was.
fn replay_active(
    log: &mut Log,
    start: Offset,
    producers: &mut ProducerStateManager,
) -> Result<bool, CleanError> {
    let segment = log.segment_at(start);
    if start < log.active_segment_base_offset() || segment.size() > LOCKED_BYTES_MAX {
        return Ok(false);
    }

    let aborted = replay(&segment.reader()?, &log.segment_offsets(start), producers, &mut |_| {
        ControlFlow::Continue(())
    })?;
    log.replace_derived_state(start, &aborted, producers)?;
    Ok(true)
}

/// Applies a segment's batches to the producers, and returns the entries of its transaction index.
fn replay(
    reader: &SegmentReader,
    offsets: &Range<Offset>,
    producers: &mut ProducerStateManager,
    pace: &mut Pace<'_>,
) -> Result<Vec<AbortedTransaction>, CleanError> {
    let mut aborted = Vec::new();
    let mut decompressor = Decompressor::with_limit(MARKER_BYTES_MAX);
    let mut scanner = reader.scan(0, IO_BUFFER_BYTES);
    producers.update_map_end_offset(offsets.start);

    while let Some(scanned) = scanner.next()? {
        let header = &scanned.header;
        if header.base_offset < producers.map_end_offset() || header.last_offset() >= offsets.end {
            return Err(reader
                .corrupt(scanned.position, format!("offset {} is out of order", header.base_offset))
                .into());
        }
        if pace(header.size_in_bytes() as u64).is_break() {
            return Err(CleanError::Stopped);
        }

        if let Some(completed) = producers.replay(header, scanned.batch.as_ref(), &mut decompressor) {
            aborted.extend(
                completed.aborted.then(|| completed.index_entry(producers.last_stable_offset(&completed))),
            );
            producers.complete_transaction(&completed);
        }
    }

    check_end(scanner.into_end())?;
    producers.update_map_end_offset(offsets.end);
    Ok(aborted)
}
