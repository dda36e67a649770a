//! Hands out the records that were read to a member.

use ottla_record::{Offset, Timestamp};
use ottla_wire::KafkaString;

use super::records::State;
use super::{FetchedBatch, Outcome, SharePartition};
use crate::OffsetRange;

/// A record that was delivered fewer times than this is not suspected of making its batch fail.
const SUSPICIOUS_DELIVERIES_MIN: i16 = 2;

/// How strictly `records_max` is applied (KIP-1206).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AcquireMode {
    /// The batch that reaches the limit is acquired completely.
    WholeBatches,
    /// Never more records than the limit.
    ExactRecords,
}

/// A member's request for records.
#[derive(Debug, Clone, Copy)]
pub struct AcquireRequest<'a> {
    /// The member.
    pub member: &'a KafkaString,
    /// How strictly `records_max` is applied.
    pub mode: AcquireMode,
    /// How many records the member prefers in one batch.
    pub batch_size: i64,
    /// The most records to acquire.
    pub records_max: i64,
    /// The [`next_fetch_offset`](SharePartition::next_fetch_offset) from which the log was read.
    pub fetch_offset: Offset,
}

/// Records that a member has acquired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AcquiredRecords {
    /// Their offsets. Some may have no record; the member acknowledges those as gaps.
    pub range: OffsetRange,
    /// How often they were delivered, this time included.
    pub delivery_count: i16,
}

/// The progress of one request.
struct Acquiring<'a> {
    now: Timestamp,
    request: &'a AcquireRequest<'a>,
    fetched: &'a [FetchedBatch],
    /// How many records may still be acquired.
    left: i64,
    acquired: Vec<AcquiredRecords>,
}

impl Acquiring<'_> {
    fn add(&mut self, range: OffsetRange, delivery_count: i16) {
        self.left -= range.count();
        self.acquired.push(AcquiredRecords { range, delivery_count });
    }

    /// The last offset of the batch that contains `offset`, or `offset` itself.
    fn end_of_batch(&self, offset: Offset) -> Offset {
        let holds = |batch: &&FetchedBatch| batch.base_offset <= offset && offset <= batch.last_offset;
        self.fetched.iter().find(holds).map_or(offset, |batch| batch.last_offset)
    }
}

impl SharePartition {
    /// Acquires those of the fetched records that are available, in order of their offsets, and locks them for the member.
    ///
    /// A record that has failed often may be why the rest of its batch fails, too. So the batches shrink with each further
    /// delivery, and a record's last delivery contains that record only.
    pub fn acquire(
        &mut self,
        now: Timestamp,
        request: &AcquireRequest<'_>,
        fetched: &[FetchedBatch],
    ) -> (Vec<AcquiredRecords>, Outcome) {
        let acquired = self.acquire_fetched(now, request, fetched);
        self.advance_start();
        if !acquired.is_empty() && !self.is_start_stored && self.writes.is_idle() {
            self.writes.add_start();
        }
        self.begin_write();
        (acquired, self.take_outcome())
    }

    fn acquire_fetched(
        &mut self,
        now: Timestamp,
        request: &AcquireRequest<'_>,
        fetched: &[FetchedBatch],
    ) -> Vec<AcquiredRecords> {
        let (Some(first), Some(last)) = (fetched.first(), fetched.last()) else { return Vec::new() };
        // It is unknown whether there are records between the end offset and the fetch offset.
        if request.fetch_offset > self.end_offset {
            return Vec::new();
        }
        let Some((last_offset, left)) = self.bounds(request, last.last_offset) else { return Vec::new() };
        self.note_absent(request.fetch_offset, first.base_offset);
        let mut acquiring = Acquiring { now, request, fetched, left, acquired: Vec::new() };
        let mut next = first.base_offset.max(self.start_offset);
        while acquiring.left > 0
            && let Some(range) = OffsetRange::new(next, last_offset)
        {
            let Some((run_range, run)) = self.records.at(next) else {
                self.add_hole_before(next, State::Absent);
                self.acquire_new(&mut acquiring, range);
                break;
            };
            let is_new = run.state == State::Unknown;
            let known = if is_new { run_range } else { run.batch };
            let part = OffsetRange { first: next, last: known.last.min(last_offset) };
            match is_new {
                true => self.acquire_new(&mut acquiring, part),
                false if self.acquire_again(&mut acquiring, part, known.count()) => {}
                false => break,
            }
            next = part.last + 1;
        }
        let acquired = acquiring.acquired;
        fetched
            .iter()
            .filter(|batch| batch.is_aborted)
            .fold(acquired, |acquired, batch| self.take_back(acquired, batch))
    }

    /// The last offset to acquire and the most records, if any may be acquired.
    fn bounds(&self, request: &AcquireRequest<'_>, last_read: Offset) -> Option<(Offset, i64)> {
        let room = self.limits.partition_max_record_locks - self.in_flight();
        let (last, count) = match room > 0 {
            true => (last_read, request.records_max.min(room)),
            // No new records, but released ones below the end offset: otherwise the group would be stuck.
            false => {
                let last = last_read.min(Offset(self.end_offset.0 - 1));
                (last, request.records_max.min(self.end_offset - request.fetch_offset))
            }
        };
        (count > 0 && last >= self.start_offset).then_some((last, count))
    }

    /// The log was read from `fetch_offset` on and its first batch begins at `base_offset`: the records between were compacted
    /// away.
    fn note_absent(&mut self, fetch_offset: Offset, base_offset: Offset) {
        let first = fetch_offset.max(self.start_offset);
        let last = Offset(base_offset.min(self.end_offset).0 - 1);
        let Some(range) = OffsetRange::new(first, last) else { return };
        let free = self.records.within(range).filter(|(_, run)| run.state.is_fetchable());
        let free: Vec<_> = free.map(|(part, run)| (part, run.delivery_count)).collect();
        for (part, delivery_count) in free {
            self.records.change(part, State::Absent, delivery_count);
        }
    }

    /// Acquires records whose deliveries, if there were any, are not known to this leader.
    fn acquire_new(&mut self, acquiring: &mut Acquiring<'_>, range: OffsetRange) {
        let AcquireRequest { member, mode, batch_size, .. } = *acquiring.request;
        let mut last = range.last;
        if acquiring.left < range.count() {
            last = acquiring.end_of_batch(range.first + (acquiring.left - 1)).min(last);
        }
        let lock = self.lock(acquiring.now, member);
        let mut first = range.first;
        if mode == AcquireMode::WholeBatches && last - first + 1 > batch_size {
            // A member acknowledges whole batches most cheaply, so batches get the size that it prefers.
            let bases = acquiring.fetched.iter().map(|batch| batch.base_offset);
            for base in bases.take_while(|base| *base <= last) {
                if base - first >= batch_size.max(1) {
                    let batch = OffsetRange { first, last: Offset(base.0 - 1) };
                    self.records.set(batch, batch, State::Acquired(lock.clone()), 1);
                    acquiring.add(batch, 1);
                    first = base;
                }
            }
        }
        let batch = OffsetRange { first, last };
        let mut taken = batch;
        if mode == AcquireMode::ExactRecords && batch.count() > acquiring.left {
            taken.last = first + (acquiring.left - 1);
            self.records.set(batch, batch, State::Available, 0);
        }
        self.records.set(taken, batch, State::Acquired(lock), 1);
        self.end_offset = self.end_offset.max(last + 1);
        acquiring.add(taken, 1);
    }

    /// Acquires what is available of a batch that was fetched before. Returns whether to continue with the next batch.
    fn acquire_again(&mut self, acquiring: &mut Acquiring<'_>, part: OffsetRange, batch_count: i64) -> bool {
        let limit = self.limits.delivery_count_limit;
        let suspicious = SUSPICIOUS_DELIVERIES_MIN.max((limit + 1) / 2);
        let free: Vec<_> = self
            .records
            .within(part)
            .filter(|(_, run)| run.state == State::Available)
            .map(|(range, run)| (range, run.delivery_count))
            .collect();
        let is_suspicious = free.iter().any(|(_, delivery_count)| *delivery_count >= suspicious);
        if is_suspicious && !acquiring.acquired.is_empty() {
            return false;
        }
        let mut left = match acquiring.request.mode {
            AcquireMode::WholeBatches => i64::MAX,
            AcquireMode::ExactRecords => acquiring.left,
        };
        let (mut total, mut is_shrunk) = (0, false);
        for (range, delivery_count) in free {
            let is_last_attempt = limit > SUSPICIOUS_DELIVERIES_MIN && delivery_count >= limit - 1;
            if is_last_attempt && total > 0 {
                break;
            }
            if delivery_count >= suspicious && !is_shrunk {
                let halvings = u32::from((delivery_count - suspicious + 1).unsigned_abs()).min(62);
                let shrunk = (batch_count >> halvings).max(1);
                if total >= shrunk {
                    break;
                }
                (left, is_shrunk) = (left.min(shrunk - total), true);
            }
            let count = if is_last_attempt { 1 } else { range.count().min(left) };
            let taken = OffsetRange { first: range.first, last: range.first + (count - 1) };
            let lock = self.lock(acquiring.now, acquiring.request.member);
            let delivery_count = delivery_count.saturating_add(1);
            self.records.change(taken, State::Acquired(lock), delivery_count);
            acquiring.add(taken, delivery_count);
            total += count;
            left -= count;
            if left == 0 || is_last_attempt {
                break;
            }
        }
        !(is_suspicious && total > 0)
    }

    /// Removes the records of an aborted batch from what was acquired, and settles them.
    fn take_back(&mut self, acquired: Vec<AcquiredRecords>, batch: &FetchedBatch) -> Vec<AcquiredRecords> {
        let hidden = OffsetRange { first: batch.base_offset, last: batch.last_offset };
        let mut kept = Vec::with_capacity(acquired.len());
        for records in acquired {
            let AcquiredRecords { range, delivery_count } = records;
            let Some(part) = range.overlap(hidden) else {
                kept.push(records);
                continue;
            };
            self.records.change(part, State::Final, delivery_count);
            let before = OffsetRange::new(range.first, Offset(part.first.0 - 1));
            let behind = OffsetRange::new(part.last + 1, range.last);
            let around = before.into_iter().chain(behind);
            kept.extend(around.map(|range| AcquiredRecords { range, delivery_count }));
        }
        kept
    }
}
