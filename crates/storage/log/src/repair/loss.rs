//! Gives up records that no source has, so that consumers and followers can continue.

use std::collections::BTreeSet;
use std::ops::Range;

use ottla_record::{
    Attributes, BatchHeader, EndTxnMarker, LeaderEpoch, Magic, MarkerSettings, Offset, ProducerId, Timestamp,
    write_empty_batch,
};

use super::markers::Marker;
use super::{IO_BUFFER_BYTES, RangeReply, RangeRequest, Repair, Source};
use crate::cleaner::{CleanError, check_end};
use crate::leader_epoch::EpochEntry;
use crate::log::{LostRange, lock};

impl Repair<'_> {
    /// Stores the holes as [losses](crate::log::Damage::losses) and closes them. Returns the lost offsets.
    ///
    /// # Errors
    ///
    /// See [`CleanError`].
    pub fn give_up_holes(&mut self) -> Result<Vec<Range<Offset>>, CleanError> {
        let checked = self.holes().iter().try_for_each(|hole| self.keep_present(hole));
        let lost = checked.and_then(|()| self.holes().into_iter().map(|hole| self.give_up(hole)).collect());
        self.rewrite.conclude(lost)
    }

    /// Closes the parts of a hole that have batches. A repair was interrupted then, or other software has used the log meanwhile.
    fn keep_present(&self, hole: &Range<Offset>) -> Result<(), CleanError> {
        let mut present: Vec<Range<Offset>> = Vec::new();
        let mut start = hole.start;
        while start < hole.end {
            let segment = self.close_segment(start)?;
            let (reader, position) = self.rewrite.reader(segment.start, start)?;
            let mut scanner = reader.scan(position, IO_BUFFER_BYTES);
            while let Some(scanned) = scanner.next()?.filter(|scanned| scanned.header.base_offset < hole.end)
            {
                let header = scanned.header;
                let first = present
                    .pop_if(|last| last.end == header.base_offset)
                    .map_or(header.base_offset, |last| last.start);
                present.push(first..header.next_offset());
            }
            check_end(scanner.into_end())?;
            start = segment.end;
        }
        present.iter().try_for_each(|offsets| self.close_hole(offsets))
    }

    fn give_up(&mut self, hole: Range<Offset>) -> Result<Range<Offset>, CleanError> {
        let now = self.options.now;
        let (markers, first_lost) = self.lost_markers(&hole)?;
        let lost = first_lost..hole.end;
        let mut placeholders = self.rewrite.unchanged(|log| {
            log.add_losses(&[LostRange { offsets: lost.clone(), time: now }])?;
            let epochs = log.leader_epochs().entries().to_vec();
            let mut boundaries = log.damage().follower_ends.clone();
            boundaries.extend(epochs.iter().map(|entry| entry.start_offset));
            Ok(Placeholders { start: hole.start, markers, epochs, boundaries, now })
        })?;

        let copied_bytes = self.copied_bytes;
        let copied = self.copy(&mut placeholders, &hole)?;
        self.copied_bytes = copied_bytes;
        self.close_hole(&copied.offsets)?;

        // Without its oldest segments, the log starts later, as in Apache Kafka.
        let mut log = lock(self.rewrite.handle);
        if hole.start <= log.log_start_offset() && log.segment_offsets(hole.end).start == hole.end {
            let _ = log.maybe_increment_log_start_offset(hole.end);
        }
        Ok(lost)
    }
}

/// The batches that take the place of lost ones: a marker for each transaction that may have ended among them, and then empty batches.
struct Placeholders {
    start: Offset,
    markers: Vec<Marker>,
    epochs: Vec<EpochEntry>,
    /// The offsets at which a batch must begin.
    boundaries: BTreeSet<Offset>,
    now: Timestamp,
}

impl Source for Placeholders {
    fn read(&mut self, request: &RangeRequest) -> RangeReply {
        let offset = request.offsets.start;
        let earlier = &self.epochs[..self.epochs.partition_point(|entry| entry.start_offset <= offset)];
        let partition_leader_epoch = earlier.last().map_or(LeaderEpoch::NONE, |entry| entry.epoch);

        if let Some((producer, result)) = self.markers.get((offset - self.start) as usize) {
            let marker =
                EndTxnMarker { result: *result, coordinator_epoch: producer.coordinator_epoch().max(0) };
            return RangeReply::Records(marker.to_batch(&MarkerSettings {
                offset,
                // A later time would keep the segment beyond its retention.
                timestamp: producer.last_timestamp().clamp(Timestamp(0), self.now),
                partition_leader_epoch,
                producer_id: producer.producer_id(),
                producer_epoch: producer.producer_epoch(),
            }));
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
