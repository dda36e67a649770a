//! Verifies the checksums of stored batches: those of a read before they are sent, and whole segments for the scrubber.
//!
//! Both read without the log's lock. A failed check makes the segment a suspect for the next [repair](crate::repair).

use std::ops::{ControlFlow, Range};

use ottla_record::{Offset, Timestamp};

use super::{Log, LogHandle, LogRead, ReadError, StorageError, lock};
use crate::cleaner::Pace;
use crate::error::DiskError;
use crate::index::{AbortedTransaction, TimeIndex, TransactionIndex};
use crate::offsets::SegmentPosition;
use crate::paths::{FileKind, FileName};
use crate::producer_state::read_snapshot;
use crate::segment::{Findings, Segment, SegmentReader, Survey};

/// The check of a read's result.
#[derive(Debug)]
#[must_use = "the read is not verified before the check is run"]
pub struct ReadCheck {
    start_offset: Offset,
    surveys: Vec<Survey>,
    version: u64,
    /// Whether the reader relies on transaction indexes that may be incomplete.
    refuses_transactions: bool,
    /// The aborted transactions of the result, if the surveys begin with its first batch.
    aborted: Option<Vec<AbortedTransaction>>,
}

impl ReadCheck {
    /// Reads the batches.
    ///
    /// # Errors
    ///
    /// [`ReadError::Damaged`] if they must not be sent, or the error of the disk.
    pub fn run(self, handle: &LogHandle) -> Result<(), ReadError> {
        let is_intact = |found: &Findings| {
            found.is_intact() && self.aborted.as_ref().is_none_or(|aborted| is_indexed(found, aborted))
        };
        for survey in &self.surveys {
            match survey.run(&mut |_| ControlFlow::Continue(())) {
                Ok(Some(found))
                    if found.is_intact() && self.refuses_transactions && found.has_transactions => {}
                Ok(Some(found)) if is_intact(&found) => continue,
                Err(error) if !error.is_missing_data() => return Err(StorageError::from(error).into()),
                _ => {
                    let mut log = lock(handle);
                    if log.segments_unchanged_since(self.version) {
                        log.suspect(survey.offsets.start);
                    }
                }
            }
            return Err(ReadError::Damaged(self.start_offset));
        }
        Ok(())
    }
}

impl Log {
    /// The check of `read`, which the log has returned for `start_offset` under the same lock.
    pub fn check_of(&mut self, start_offset: Offset, read: &LogRead) -> Result<ReadCheck, ReadError> {
        let mut surveys = Vec::new();
        let found = read.fetch_offset.position.unwrap_or_else(|| self.end_position(start_offset));
        let len = read.slice.as_ref().map_or(0, |slice| slice.len);
        let is_exact = read.fetch_offset.offset == start_offset && read.fetch_offset.position.is_some();

        let first = self.segments.floor(start_offset).unwrap_or(0);
        let last = self.segments.floor(found.segment_base_offset).unwrap_or(first);
        for index in (first..=last).filter(|index| !is_exact || len > 0 && *index == last) {
            let (reader, start) = self.query_segment(index, |segment| {
                // A batch with a corrupt offset is passed over like a gap, so the check begins before the gap.
                let start = match is_exact {
                    true => found.position,
                    false => segment.offset_index().lookup(Offset(start_offset.0 - 1))?.position,
                };
                Ok((segment.reader()?, start))
            })?;

            let end = if index == last { found.position + len } else { reader.size() };
            let mut survey = self.survey(reader, start..end);
            if is_exact {
                survey.offsets.start = start_offset;
            }
            surveys.push(survey);
        }

        let refuses_transactions = read.aborted_transactions.is_some()
            && self.damaged_offsets().is_some_and(|damaged| start_offset < damaged.end);
        let aborted = read.aborted_transactions.clone().filter(|_| is_exact && !refuses_transactions);
        Ok(ReadCheck { start_offset, surveys, version: self.segments_version, refuses_transactions, aborted })
    }

    /// The end of the segment that has this offset.
    fn end_position(&self, offset: Offset) -> SegmentPosition {
        let segment = &self.segments.as_slice()[self.segments.floor(offset).unwrap_or(0)];
        SegmentPosition { segment_base_offset: segment.base_offset(), position: segment.size() }
    }

    /// Whether the transaction index of a whole segment has all its aborts, also those of transactions from earlier segments.
    fn has_indexed_aborts(
        &self,
        segment: &Segment,
        findings: &Findings,
        index: &[AbortedTransaction],
    ) -> bool {
        let lacks_entry =
            |marker: &Offset| index.binary_search_by_key(marker, |entry| entry.last_offset).is_err();
        let unindexed: Vec<_> =
            findings.leading_aborts.iter().filter(|(marker, _)| lacks_entry(marker)).collect();
        if unindexed.is_empty() {
            return is_indexed(findings, index);
        }

        let snapshot = FileName::live(segment.base_offset(), FileKind::ProducerSnapshot).in_dir(&self.dir);
        let has_open_transaction =
            read_snapshot(&*self.disk, &snapshot).unwrap_or_default().iter().any(|producer| {
                producer
                    .current_transaction_first_offset()
                    .is_some_and(|first| first >= self.log_start_offset)
                    && unindexed.iter().any(|(_, id)| **id == producer.producer_id())
            });
        !has_open_transaction && is_indexed(findings, index)
    }

    /// Whether the transaction index of a damaged segment may lack an abort. A segment without aborts has no index, so only one that
    /// this process has written is known never to have had any.
    pub(crate) fn may_lack_aborts(
        &self,
        base_offset: Offset,
        findings: &Findings,
        may_hide_marker: bool,
    ) -> bool {
        let segment = self.segment_at(base_offset);
        aborted_in(segment).is_none_or(|index| {
            let may_be_removed = index.is_empty() && base_offset < self.damage.loaded_end;
            may_be_removed && may_hide_marker || !self.has_indexed_aborts(segment, findings, &index)
        })
    }

    /// A survey of these bytes of one of the log's segments.
    pub(crate) fn survey(&self, reader: SegmentReader, bytes: Range<u32>) -> Survey {
        let offsets = self.segment_offsets(reader.place().name().offset);
        let all = if self.damage.has_wrong_epochs { &[] } else { self.leader_epochs.entries() };
        let first = all.partition_point(|entry| entry.start_offset <= offsets.start).saturating_sub(1);
        let epochs =
            all[first..].iter().take_while(|entry| entry.start_offset < offsets.end).copied().collect();

        Survey { reader, bytes, epochs_end: offsets.end, offsets, epochs, neighbours: [None; 2] }
    }
}

/// Verifies the segment that has `offset`, or the first one if that is later, without the page cache. Returns the offset at which to
/// continue, or `None` after the last segment or if `pace` has stopped it.
///
/// # Errors
///
/// If the disk cannot read the segment.
pub fn scrub_segment(
    handle: &LogHandle,
    offset: Offset,
    pace: &mut Pace<'_>,
) -> Result<Option<Offset>, DiskError> {
    let log = lock(handle);
    let index = log.segments.floor(offset.max(log.log_start_offset)).unwrap_or(0);
    let segment = log.segments.as_slice()[index].reopened();
    let next = log.segments.base_offset_after(index);
    let version = log.segments_version;
    let is_sealed = next.is_some_and(|next| next <= log.recovery_point);
    if log.poison.is_some() || segment.size() == 0 {
        return Ok(next.filter(|_| log.poison.is_none()));
    }
    drop(log);

    let surveyed = SegmentReader::uncached(segment.log_place().clone(), segment.size()).and_then(|reader| {
        let survey = lock(handle).survey(reader, 0..segment.size());
        survey.run(pace)
    });
    let is_intact = match surveyed {
        Ok(None) => return Ok(None),
        Ok(Some(findings)) => {
            findings.is_intact()
                && aborted_in(&segment)
                    .is_some_and(|index| lock(handle).has_indexed_aborts(&segment, &findings, &index))
                && (!is_sealed || has_right_time(&segment, &findings))
        }
        Err(error) if error.is_missing_data() => false,
        Err(error) => return Err(error),
    };
    if is_intact {
        return Ok(next);
    }

    let mut log = lock(handle);
    if !log.segments_unchanged_since(version) {
        return Ok(Some(offset));
    }
    log.suspect(segment.base_offset());
    Ok(next)
}

/// Whether the last entry of the time index, from which retention counts, agrees with the batches.
fn has_right_time(segment: &Segment, findings: &Findings) -> bool {
    let [of_records, of_all] = findings.max_timestamps;
    // An unreadable index is rebuilt at its next use.
    let last = TimeIndex::read_last_entry(segment.time_index().place().clone()).ok();
    last.is_none_or(|last| (of_records..=of_all.max(Some(Timestamp::NONE))).contains(&Some(last.timestamp)))
}

/// The entries that the file of the transaction index has now; `None` if it is corrupt.
fn aborted_in(segment: &Segment) -> Option<Vec<AbortedTransaction>> {
    let place = segment.transaction_index().place();
    TransactionIndex::new(place.clone(), place.exists().ok()?).all().ok()
}

/// Whether the transaction index, which has no checksum, agrees with the abort markers.
fn is_indexed(findings: &Findings, index: &[AbortedTransaction]) -> bool {
    findings.aborts.iter().all(|(marker, (producer_id, first))| {
        match index.binary_search_by_key(marker, |entry| entry.last_offset) {
            Ok(slot) => {
                index[slot].producer_id == *producer_id
                    && first.is_none_or(|first| index[slot].first_offset <= first)
            }
            // A transaction without records has no entry.
            Err(_) => first.is_none(),
        }
    })
}
