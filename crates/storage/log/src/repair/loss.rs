//! Gives up records that no source has, so that consumers and followers can continue.

use std::collections::BTreeSet;
use std::ops::Range;

use ottla_record::{
    Attributes, BatchHeader, LeaderEpoch, Magic, Offset, ProducerId, Timestamp, write_empty_batch,
};

use super::markers::{LostMarkers, Markers};
use super::overrides::{Overrides, overrides_in};
use super::{IO_BUFFER_BYTES, RangeReply, RangeRequest, Repair, Source, read_range};
use crate::cleaner::{CleanError, check_end};
use crate::log::{LogHandle, LostRange, lock};

/// The result of [`Repair::give_up_holes`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GivenUp {
    /// The holes are closed, and these offsets are lost.
    Closed(Vec<Range<Offset>>),
    /// The holes stay open until the markers are replicated that end their transactions. The leader must append these abort markers
    /// first, if there are any, and try again.
    Waits(Vec<Vec<u8>>),
}

impl Repair<'_> {
    /// Stores the holes as [losses](crate::log::Damage::losses) and closes them.
    ///
    /// # Errors
    ///
    /// See [`CleanError`].
    pub fn give_up_holes(&mut self) -> Result<GivenUp, CleanError> {
        let lost = self.give_up();
        self.rewrite.conclude(lost)
    }

    /// Closes the parts of a hole that have batches. A repair was interrupted then, or other software has used the log meanwhile.
    fn keep_present(&mut self, hole: &Range<Offset>) -> Result<(), CleanError> {
        let mut present: Vec<Range<Offset>> = Vec::new();
        let mut overrides = Overrides::new();
        let mut start = hole.start;
        while start < hole.end {
            let segment = self.close_segment(start)?;
            let (reader, position) = self.rewrite.reader(segment.start, start)?;
            let mut scanner = reader.scan(position, IO_BUFFER_BYTES);
            while let Some(scanned) = scanner.next()?.filter(|scanned| scanned.header.base_offset < hole.end)
            {
                overrides.extend(scanned.batch.iter().flat_map(overrides_in));

                let header = scanned.header;
                let first = present
                    .pop_if(|last| last.end == header.base_offset)
                    .map_or(header.base_offset, |last| last.start);
                present.push(first..header.next_offset());
            }
            check_end(scanner.into_end())?;
            start = segment.end;
        }
        present.iter().try_for_each(|offsets| self.close_hole(offsets, &overrides))
    }

    fn give_up(&mut self) -> Result<GivenUp, CleanError> {
        self.holes().iter().try_for_each(|hole| self.keep_present(hole))?;
        let holes = self.holes();
        let Some(first) = holes.first() else { return Ok(GivenUp::Closed(Vec::new())) };

        self.rewrite.unchanged(|log| {
            Ok(holes.iter().try_for_each(|hole| log.claim_hole_for_next_epoch(hole, self.options.now))?)
        })?;
        let LostMarkers { in_holes: markers, at_end, last_late_abort, lost } = self.lost_markers(&holes)?;
        let handle = self.rewrite.handle;
        let mut placeholders = self.rewrite.unchanged(|log| {
            let losses =
                lost.iter().map(|offsets| LostRange { offsets: offsets.clone(), time: self.options.now });
            log.add_losses(&losses.collect::<Vec<_>>())?;

            let mut boundaries = log.damage().follower_ends.clone();
            boundaries.extend(log.leader_epochs().entries().iter().map(|entry| entry.start_offset));
            boundaries.extend(holes.iter().map(|hole| hole.end));
            Ok(Placeholders { handle, markers, boundaries })
        })?;

        // Another leader may lack a marker above the high watermark. That cannot rise while a follower waits at a hole.
        let is_unreplicated = self.rewrite.unchanged(|log| {
            Ok(last_late_abort >= Some(log.high_watermark()) && log.damage().follower_ends.is_empty())
        })?;
        if is_unreplicated || !at_end.is_empty() {
            return Ok(GivenUp::Waits(at_end.into_values().collect()));
        }

        let copied_bytes = self.copied_bytes;
        // The second pass takes the holes behind a batch of the log that the first one has refused.
        for count in [usize::MAX, 1] {
            for group in self.holes_by_segment().iter().flat_map(|holes| holes.chunks(count)) {
                let copied = self.copy(&mut placeholders, &(group[0].start..group[group.len() - 1].end))?;
                self.copied_bytes = copied_bytes;
                self.close_hole(&copied.offsets, &copied.overrides)?;
            }
        }

        // Without its oldest segments, the log starts later, as in Apache Kafka.
        let mut log = lock(handle);
        if first.start <= log.log_start_offset() && log.segment_offsets(first.end).start == first.end {
            let _ = log.maybe_increment_log_start_offset(first.end);
        }
        Ok(GivenUp::Closed(lost))
    }
}

/// The log's own batches, and in each hole the markers of the transactions that may have ended there, followed by empty batches.
struct Placeholders<'a> {
    handle: &'a LogHandle,
    markers: Markers,
    /// The offsets at which a batch must begin.
    boundaries: BTreeSet<Offset>,
}

impl Source for Placeholders<'_> {
    fn read(&mut self, request: &RangeRequest) -> RangeReply {
        let offset = request.offsets.start;
        if let Some(marker) = self.markers.get(&offset) {
            return RangeReply::Records(marker.clone());
        }

        let log = lock(self.handle);
        let partition_leader_epoch =
            log.leader_epochs().epoch_for_offset(offset).unwrap_or(LeaderEpoch::NONE);
        let next_hole = log.damage().hole_from(offset).map_or(request.offsets.end, |hole| hole.start);
        drop(log);
        if offset < next_hole {
            return match read_range(
                self.handle,
                &RangeRequest { offsets: offset..next_hole, later_epoch: None },
            ) {
                Ok(RangeReply::Lacks(_)) => RangeReply::Compacted(next_hole),
                reply => reply.unwrap_or_else(|error| RangeReply::Unavailable(error.to_string())),
            };
        }

        let end = self
            .boundaries
            .range(offset + 1..)
            .next()
            .map_or(request.offsets.end, |next| request.offsets.end.min(*next));
        let header = BatchHeader {
            base_offset: offset,
            batch_length: 0,
            partition_leader_epoch,
            magic: Magic::V2,
            crc: 0,
            attributes: Attributes::default(),
            last_offset_delta: i32::try_from(end - offset - 1).unwrap_or(i32::MAX),
            base_timestamp: Timestamp::NONE,
            max_timestamp: Timestamp::NONE,
            producer_id: ProducerId::NONE,
            producer_epoch: -1,
            base_sequence: -1,
            records_count: 0,
        };
        let mut bytes = Vec::new();
        write_empty_batch(&header, &mut bytes);
        RangeReply::Records(bytes)
    }
}
