//! A replica's log, reduced to what replication needs.

use ottla_record::{LeaderEpoch, Offset};
use ottla_replica::FollowerLog;

/// A record: the leader epoch of its append, and its content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) epoch: LeaderEpoch,
    pub(crate) value: u64,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Log {
    pub(crate) start: i64,
    pub(crate) records: Vec<Record>,
    /// The first offset of each epoch.
    epochs: Vec<(LeaderEpoch, i64)>,
    pub(crate) high_watermark: i64,
    /// Records below this survive a power loss.
    pub(crate) flushed: i64,
}

impl Log {
    pub(crate) fn end(&self) -> i64 {
        self.start + self.records.len() as i64
    }

    pub(crate) fn get(&self, offset: i64) -> Option<&Record> {
        self.records.get(usize::try_from(offset - self.start).ok()?)
    }

    pub(crate) fn begin_epoch(&mut self, epoch: LeaderEpoch, start: i64) {
        if self.epochs.last().is_none_or(|(latest, _)| *latest < epoch) {
            self.epochs.retain(|(_, former)| *former < start);
            self.epochs.push((epoch, start));
        }
    }

    pub(crate) fn append(&mut self, record: Record) {
        self.begin_epoch(record.epoch, self.end());
        self.records.push(record);
    }

    pub(crate) fn truncate(&mut self, to: i64) {
        self.records.truncate(usize::try_from(to - self.start).unwrap_or(0));
        self.start = self.start.min(to);
        let end = self.end();
        self.epochs.retain(|(_, start)| *start < end);
        self.high_watermark = self.high_watermark.min(end);
        self.flushed = self.flushed.min(end);
    }

    pub(crate) fn start_at(&mut self, offset: i64) {
        *self = Self { start: offset, high_watermark: offset, flushed: offset, ..Self::default() };
    }

    pub(crate) fn delete_below(&mut self, offset: i64) {
        if offset > self.start {
            self.records.drain(..usize::try_from(offset - self.start).unwrap_or(0));
            self.start = offset;
            let holder = self.epochs.iter().rposition(|(_, start)| *start <= offset);
            if let Some(holder) = holder {
                self.epochs.drain(..holder);
                self.epochs[0].1 = offset;
            }
            self.flushed = self.flushed.max(offset);
        }
    }

    pub(crate) fn raise_high_watermark(&mut self, to: i64) {
        self.high_watermark = self.high_watermark.max(to.min(self.end()));
    }
}

impl FollowerLog for Log {
    fn log_start(&self) -> Offset {
        Offset(self.start)
    }

    fn log_end(&self) -> Offset {
        Offset(self.end())
    }

    fn high_watermark(&self) -> Offset {
        Offset(self.high_watermark)
    }

    fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.last().map(|(epoch, _)| *epoch)
    }

    fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        if self.latest_epoch() == Some(epoch) {
            return Some((epoch, Offset(self.end())));
        }
        let higher = self.epochs.partition_point(|(known, _)| *known <= epoch);
        let end = Offset(self.epochs.get(higher)?.1);
        Some((higher.checked_sub(1).map_or(epoch, |floor| self.epochs[floor].0), end))
    }
}
