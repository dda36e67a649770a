//! Decides which segments of one partition are listed again, and where its log starts then.

use std::ops::Range;
use std::sync::Arc;

use ottla_record::{Offset, Timestamp};
use ottla_tiered::recovery::{RECOVERED, ancestors, held};
use ottla_tiered::report::TieredPartition;
use ottla_tiered::{PartitionId, RemoteSegment, SegmentState, Segments, contains};
use ottla_wire::KafkaString;

use super::archive::Unlisted;
use crate::{Loss, Verdict};

/// A copy is compared with so many later ones, to find one that replaces it.
const NEIGHBOURS_MAX: usize = 64;

/// The work for one partition.
#[derive(Debug)]
pub struct Relisting {
    /// The name of its topic.
    pub topic: KafkaString,
    /// The partition.
    pub id: PartitionId,
    /// The segments to list, newest first.
    pub segments: Vec<RemoteSegment>,
    /// The offsets that each replica must reach.
    pub offsets: Range<Offset>,
    /// Whether the local log begins behind these, so that markers of their transactions may be lost.
    pub(super) aborts_transactions: bool,
}

/// The limits of a topic.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Retention {
    pub(super) ms: Option<i64>,
    pub(super) bytes: Option<i64>,
}

/// What is known of one partition.
pub(super) struct Partition<'a> {
    pub(super) log: &'a TieredPartition,
    pub(super) retention: Retention,
    pub(super) listed: &'a Segments,
    pub(super) unlisted: &'a Unlisted,
    /// Whether to pass gaps, and offsets that the log had given up.
    pub(super) takes_all: bool,
    /// Whether the recovery creates its topic, which ends its transactions as a restore does.
    pub(super) is_new: bool,
    pub(super) now: Timestamp,
}

impl<'a> Partition<'a> {
    pub(super) fn plan(&self, losses: &mut Vec<Loss>) -> Option<Relisting> {
        let (start, end, copies) =
            (Offset(self.log.log_start), Offset(self.log.high_watermark), self.copies());
        let newest = *copies.iter().max_by_key(|segment| segment.rank())?;
        let mut note = |verdict, start, end, reason: &str| {
            let partition = format!("{}-{}", newest.topic, newest.partition.index);
            losses.push(Loss { verdict, partition, start, end, reason: reason.to_owned() });
        };
        let continues = self.log.local_bytes == 0 && end <= newest.end_offset;
        let top = if continues { newest.next_offset() } else { start };
        if continues {
            note(Verdict::MayBeLost, top, None, "the store ends here");
        } else if newest.end_offset >= end {
            note(
                Verdict::LeftOut,
                end,
                Some(newest.next_offset()),
                "the log has different records at these offsets; recover them into a new cluster",
            );
        }
        let (floor, reason) = self.floor(continues);
        let (mut target, mut reason, mut chosen) = (top, reason, Vec::new());
        let above = copies
            .iter()
            .filter(|segment| segment.start_offset >= top && segment.end_offset.0 < self.log.local_start);
        let mut bytes = self.log.local_bytes + above.map(|segment| i64::from(segment.size)).sum::<i64>();
        let older = ancestors(&copies, top, None);
        // Retention ends at the first segment that has not expired.
        let unexpired =
            older.iter().rposition(|(segment, _)| !self.is_expired(segment)).map_or(0, |last| last + 1);
        for (index, (segment, offsets)) in
            older.iter().enumerate().take_while(|(_, (_, offsets))| offsets.end > floor)
        {
            if index >= unexpired || self.retention.bytes.is_some_and(|limit| bytes >= limit) {
                reason = "the topic's retention has passed them; raise it, and add --all";
                break;
            }
            if offsets.end < target {
                note(Verdict::Lost, offsets.end, Some(target), "they are missing from the store");
                if !self.takes_all {
                    reason = "they are before a gap; --all lists them, and consumers must seek over the gap";
                    break;
                }
            }
            (target, bytes) = (offsets.start.max(floor), bytes + i64::from(segment.size));
            chosen.push(*segment);
        }
        let target = held(self.listed).map_or(target, |(held, _)| held.min(target));
        // A copy has no epochs for records that were deleted before it.
        let first_of = |segment: &&RemoteSegment| {
            segment.epochs.first().map_or(segment.start_offset, |first| first.start_offset)
        };
        let below = || copies.iter().filter(|segment| first_of(segment) < target && !self.is_listed(segment));
        if let Some(first) = below().map(first_of).min() {
            note(
                Verdict::LeftOut,
                first,
                below().map(|segment| segment.next_offset().min(target)).max(),
                reason,
            );
        }
        if !continues {
            chosen.extend(
                copies.iter().filter(|segment| segment.end_offset >= start && !self.is_listed(segment)),
            );
            let mut next = Offset(self.log.local_start);
            for offsets in ancestors(&copies, next, None)
                .into_iter()
                .map(|(_, offsets)| offsets)
                .chain(std::iter::once(start..start))
            {
                if offsets.end.max(start) < next {
                    note(
                        Verdict::Lost,
                        offsets.end.max(start),
                        Some(next),
                        "they are missing from the store",
                    );
                }
                next = offsets.start;
            }
        }
        chosen.extend(self.listed.iter().filter(|segment| segment.held_from().is_some()).map(Arc::as_ref));
        chosen.sort_by_key(|segment| std::cmp::Reverse((segment.rank(), segment.id)));
        chosen.dedup_by_key(|segment| segment.id);
        let offsets = target..top.max(chosen.first()?.next_offset().min(end));
        let segments = chosen.into_iter().cloned().collect();
        let aborts_transactions = !self.is_new && (continues || offsets.end.0 == self.log.local_start);
        Some(Relisting {
            aborts_transactions,
            topic: newest.topic.clone(),
            id: newest.partition,
            segments,
            offsets,
        })
    }

    fn is_listed(&self, segment: &RemoteSegment) -> bool {
        self.listed
            .get(segment.id)
            .is_some_and(|known| known.state != SegmentState::CopyStarted && known.held_from().is_none())
    }

    fn is_expired(&self, segment: &RemoteSegment) -> bool {
        self.retention.ms.is_some_and(|limit| self.now.0.saturating_sub(segment.max_timestamp.0) > limit)
    }

    /// The copies that count, by end offset. One that a later copy contains does not: an erasure may have replaced it.
    fn copies(&self) -> Vec<&'a RemoteSegment> {
        let is_running = |segment: &RemoteSegment| {
            segment.start_offset.0 >= self.log.local_start
                && self.listed.get(segment.id).is_some_and(|known| known.held_from().is_none())
        };
        let listed = self
            .listed
            .finished_from(Offset(self.log.log_start))
            .map(Arc::as_ref)
            .filter(|segment| self.is_listed(segment));
        let mut all: Vec<_> =
            self.unlisted.segments.iter().filter(|segment| !is_running(segment)).chain(listed).collect();
        all.sort_by_key(|segment| (segment.end_offset, segment.changed));
        let counts = |(index, segment): &(usize, &&RemoteSegment)| {
            let mut later = all[index + 1..].iter().take(NEIGHBOURS_MAX);
            self.is_listed(segment)
                || !later.any(|later| later.changed >= segment.changed && contains(later, segment))
        };
        all.iter().enumerate().filter(counts).map(|(_, segment)| *segment).collect()
    }

    /// The offset below which records were deleted on purpose, as far as there is a sign of that, and the sign.
    fn floor(&self, continues: bool) -> (Offset, &'static str) {
        const DELETED: &str = "the log had discarded them; if they were not deleted on purpose, add --all";
        let start = Offset(self.log.log_start);
        let listed = || self.listed.iter().filter(|segment| self.is_listed(segment));
        // After the loss of the list, earlier releases raised the start to the first segment that the list or the disk still had.
        let is_in_gap = start.0 < self.log.local_start
            && !self.listed.iter().any(|segment| segment.start_offset == start);
        let is_deliberate = is_in_gap
            || listed().any(|segment| segment.start_offset < start)
            || !self.unlisted.segments.iter().any(|segment| segment.end_offset < start);
        let recorded = self.unlisted.log_start.unwrap_or(Offset(0));
        if self.takes_all {
            (Offset(0), DELETED)
        } else if continues {
            (start.max(recorded), DELETED)
        } else if is_deliberate {
            (start, DELETED)
        } else if listed().any(|segment| segment.broker == RECOVERED && segment.start_offset == start) {
            (start, "an earlier recovery left them out; add --all to include them")
        } else {
            (recorded, DELETED)
        }
    }
}
