//! Reads and searches of remote segments.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;

use ottla_log::index::AbortedTransaction;
use ottla_log::leader_epoch::parse_epochs;
use ottla_log::log::{FetchIsolation, LogRead, LogSlice, ReadOptions, RemoteStart};
use ottla_log::offsets::{LogOffsetMetadata, TimestampAndOffset};
use ottla_log::producer_state::decode_snapshot;
use ottla_log::segment::SegmentRead;
use ottla_record::{Offset, Timestamp};

use super::download::{Download, lost};
use super::files::OpenSegment;
use super::{Cache, Piece, Place, UNWANTED_MS, Unavailable};
use crate::catalog::Segments;
use crate::check::check_batches;
use crate::lineage::{LogView, Span};
use crate::manifest::Index;
use crate::segment::RemoteSegment;

/// A read below the local start of a log.
#[derive(Debug, Clone, Copy)]
pub struct RemoteRead<'a> {
    /// The log.
    pub log: &'a LogView,
    /// The remote segments of its partition, taken after `log`.
    pub segments: &'a Segments,
    /// What to read.
    pub options: ReadOptions,
    /// The reader sees the records below this offset.
    pub visible_end: Offset,
    /// The current time.
    pub now: Timestamp,
}

/// The result of a read.
#[derive(Debug)]
pub enum RemoteRecords {
    /// Batches, as a local read returns them.
    Found(LogRead),
    /// Compaction has left no record below this offset. The log itself can be read there.
    NoneBelow(Offset),
}

impl Cache {
    /// Reads from the pieces that are there. Waits for the local disk only.
    ///
    /// `local_aborts` returns the aborted transactions of the local segments from an offset on that begin below another one; `None` if
    /// the first offset is not on the disk, or they are unknown until a repair has ended.
    pub fn read(
        self: &Arc<Self>,
        read: &RemoteRead<'_>,
        local_aborts: impl FnOnce(Offset, Offset) -> Option<Vec<AbortedTransaction>>,
    ) -> Result<RemoteRecords, Unavailable> {
        let found = self.read_uncounted(read, local_aborts);
        let counts = &mut self.state.lock().counts;
        *(if found.is_ok() { &mut counts.hits } else { &mut counts.misses }) += 1;
        found
    }

    fn read_uncounted(
        self: &Arc<Self>,
        read: &RemoteRead<'_>,
        local_aborts: impl FnOnce(Offset, Offset) -> Option<Vec<AbortedTransaction>>,
    ) -> Result<RemoteRecords, Unavailable> {
        let RemoteRead { log, options, now, .. } = *read;
        let lineage = log.lineage(read.segments);
        let mut offset = options.start_offset;
        while offset < log.local_start.min(read.visible_end) {
            let span = lineage.at(offset).ok_or(Unavailable::NoSegment(offset))?;
            let open = self.open_segment(span.segment, now)?;
            let (end, size) = (span.end.min(read.visible_end), span.segment.size);
            let position_max = match end < span.segment.next_offset() {
                true => self
                    .sound(&open, open.segment.translate_offset(end), now)?
                    .map_or(size, |batch| batch.position),
                false => size,
            };
            let ReadOptions { bytes_max, min_one_message, .. } = options;
            let slice = open.segment.read(SegmentRead {
                start_offset: offset,
                bytes_max,
                position_max,
                min_one_message,
            });
            let Some(slice) = self.sound(&open, slice, now)?.filter(|slice| slice.position < position_max)
            else {
                offset = end;
                continue;
            };
            let mut found = LogRead {
                fetch_offset: LogOffsetMetadata::offset_only(slice.base_offset),
                slice: None,
                first_batch_incomplete: slice.first_batch_incomplete,
                aborted_transactions: (options.isolation == FetchIsolation::TransactionCommitted)
                    .then(Vec::new),
            };
            if slice.first_batch_incomplete {
                return Ok(RemoteRecords::Found(found));
            }
            let len = self.ready_len(&open, slice.position, slice.len, now)?;
            let remote = lineage.spans(offset).take_while(|span| span.start < log.local_start);
            self.read_ahead(remote, slice.position..slice.position + len, now);
            if let Some(aborted) = &mut found.aborted_transactions {
                let upper_bound =
                    self.sound(&open, open.segment.fetch_upper_bound_offset(slice.position, len), now)?;
                // An entry has the last offset of its batch, which may begin within the slice.
                *aborted = self.aborts(
                    read,
                    span,
                    upper_bound.map_or(end, |bound| (bound + 1).min(end)),
                    local_aborts,
                )?;
            }
            found.slice = Some(LogSlice { file: slice.file, position: slice.position, len });
            return Ok(RemoteRecords::Found(found));
        }
        Ok(RemoteRecords::NoneBelow(offset))
    }

    /// How many of these bytes can be sent: they are on the disk, their files are open, and their batches are sound. That is at least
    /// the first batch.
    fn ready_len(
        &self,
        open: &OpenSegment,
        position: u32,
        len: u32,
        now: Timestamp,
    ) -> Result<u32, Unavailable> {
        let contents = open.contents();
        // Files are opened first, so that what was checked is what is sent.
        let mut there = open.batches.open(position..position + len);
        let mut unchecked = contents.checked_end(position)..position + len;
        if there < position + len {
            // A part of a batch must not be all that is sent, so the first one is walked in any case.
            let mut first = position..position + 1;
            self.sound(open, check_batches(&*open.batches, &contents.segment, &mut first), now)?;
            (there, unchecked.start) = (there.max(first.start), unchecked.start.max(first.start));
        }
        let checked = check_batches(&*open.batches, &contents.segment, &mut unchecked);
        if unchecked.start == position {
            self.sound(open, checked, now)?;
        }
        open.batches.take_miss();
        contents.note_checked(position..unchecked.start);
        Ok(unchecked.start.min(there) - position)
    }

    /// The aborted transactions that overlap the offsets from the start of `first` to below `upper_bound`. Their markers may be in
    /// later segments, and on the disk.
    fn aborts(
        self: &Arc<Self>,
        read: &RemoteRead<'_>,
        first: Span<'_>,
        upper_bound: Offset,
        local_aborts: impl FnOnce(Offset, Offset) -> Option<Vec<AbortedTransaction>>,
    ) -> Result<Vec<AbortedTransaction>, Unavailable> {
        let (mut aborted, mut offset) = (Vec::new(), first.start);
        for span in
            read.log.lineage(read.segments).spans(offset).take_while(|span| span.start < read.log.local_start)
        {
            offset = span.end;
            if span.segment.has_no_aborts && span.start > first.start {
                continue;
            }
            let open = self.open_segment(span.segment, read.now)?;
            let found = self.sound(&open, open.segment.collect_aborted(span.start, upper_bound), read.now)?;
            aborted.extend(
                found.transactions.into_iter().filter(|transaction| transaction.last_offset < span.end),
            );
            let are_decided =
                found.complete || open.contents().open_from.is_none_or(|from| from >= upper_bound);
            if are_decided && span.end == span.segment.next_offset() {
                return Ok(aborted);
            }
        }
        aborted.extend(local_aborts(offset, upper_bound).ok_or(Unavailable::NoSegment(offset))?);
        Ok(aborted)
    }

    /// The first record below the local start whose timestamp is at or above `timestamp`.
    pub fn offset_for_timestamp(
        self: &Arc<Self>,
        log: &LogView,
        segments: &Segments,
        timestamp: Timestamp,
        now: Timestamp,
    ) -> Result<Option<TimestampAndOffset>, Unavailable> {
        let (lineage, mut offset) = (log.lineage(segments), log.log_start);
        while offset < log.local_start {
            let span = lineage.at(offset).ok_or(Unavailable::NoSegment(offset))?;
            if span.segment.max_timestamp >= timestamp {
                let open = self.open_segment(span.segment, now)?;
                let found =
                    self.sound(&open, open.segment.find_offset_by_timestamp(timestamp, offset), now)?;
                if let Some(found) = found.filter(|found| found.offset < span.end) {
                    return Ok(Some(found));
                }
            }
            offset = span.end;
        }
        Ok(None)
    }

    /// The first record with the largest timestamp, if that is below the local start. `local` is the largest timestamp on the disk.
    pub fn offset_of_max_timestamp(
        self: &Arc<Self>,
        log: &LogView,
        segments: &Segments,
        local: Timestamp,
        now: Timestamp,
    ) -> Result<Option<TimestampAndOffset>, Unavailable> {
        /// The newest record of a segment may be deleted or erased. Then so many segments are tried.
        const ATTEMPTS_MAX: usize = 4;
        let spans =
            log.lineage(segments).spans(log.log_start).take_while(|span| span.start < log.local_start);
        let times: BTreeSet<_> =
            spans.map(|span| span.segment.max_timestamp).filter(|time| *time >= local).collect();
        let mut searches = times.into_iter().rev().take(ATTEMPTS_MAX);
        searches.find_map(|time| self.offset_for_timestamp(log, segments, time, now).transpose()).transpose()
    }

    /// The state of a log at the end of a segment, for a replica that starts there.
    pub fn start_behind(
        self: &Arc<Self>,
        segment: &Arc<RemoteSegment>,
        log_start_offset: Offset,
        now: Timestamp,
    ) -> Result<RemoteStart, Unavailable> {
        let open = self.open_segment(segment, now)?;
        let text = self.sound(&open, open.read_index(Index::Epochs), now)?;
        let mut epochs = self.sound(
            &open,
            parse_epochs(Path::new("its leader epochs"), &String::from_utf8_lossy(&text)),
            now,
        )?;
        // An epoch without records begins where the next one does.
        epochs.dedup_by(|later, earlier| {
            let replaces = later.start_offset <= earlier.start_offset;
            if replaces {
                *earlier = *later;
            }
            replaces
        });
        let snapshot = self.sound(&open, open.read_index(Index::Producers), now)?;
        let producers = self.sound(&open, decode_snapshot(Path::new("its producers"), &snapshot), now)?;
        Ok(RemoteStart { log_start_offset, next_offset: segment.next_offset(), epochs, producers })
    }

    fn open_segment(
        self: &Arc<Self>,
        segment: &Arc<RemoteSegment>,
        now: Timestamp,
    ) -> Result<OpenSegment, Unavailable> {
        let download = Download::indexes(segment);
        let indexes = self.open_piece(&download, now)?;
        let mut state = self.state.lock();
        match state.contents.get(&segment.id) {
            Some(contents) => Ok(OpenSegment::new(self, Arc::clone(contents), indexes, now)),
            None => Err(state.want(&download, false, now).err().unwrap_or(Unavailable::Pending)),
        }
    }

    /// The result of reading a segment. An error means that a piece is not there, or else damage: then the pieces are downloaded
    /// once more before it counts.
    fn sound<T>(
        &self,
        open: &OpenSegment,
        result: Result<T, impl Display>,
        now: Timestamp,
    ) -> Result<T, Unavailable> {
        let error = match (result, open.batches.take_miss()) {
            (Ok(value), _) => return Ok(value),
            (Err(_), Some(miss)) => return Err(miss),
            (Err(error), None) => error,
        };
        let (segment, mut state) = (&open.contents().segment, self.state.lock());
        let dropped = state.damaged.get(&segment.id).copied();
        if dropped.is_none_or(|dropped| now - dropped >= UNWANTED_MS) {
            state.damaged.insert(segment.id, now);
            for piece in open.batches.opened().map(Piece::Batches).chain([Piece::Indexes]) {
                if state
                    .entries
                    .get(&(segment.id, piece))
                    .is_some_and(|entry| matches!(entry.place, Place::There { .. }))
                {
                    state.remove(&(segment.id, piece));
                }
            }
            let _ = state.want(&Download::indexes(segment), false, now);
        }
        let cause = format!("the objects of segment {} are damaged: {error}", segment.id);
        Err(dropped.map_or(Unavailable::Pending, |_| Unavailable::Failed(lost(segment, &cause))))
    }
}
