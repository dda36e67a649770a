//! Metadata of a replica's own log: offsets, epochs and snapshots.

use std::collections::BTreeMap;
use std::fmt;

use ottla_record::{LeaderEpoch, Offset};

/// A snapshot, which replaces all records before its end offset. The epoch is that of the last one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SnapshotId {
    /// Offset after the last record that it contains.
    pub end_offset: Offset,
    /// Epoch of that record.
    pub epoch: LeaderEpoch,
}

impl SnapshotId {
    /// The snapshot from the directory's formatting. It is no state of the log and is never sent to other replicas.
    pub const BOOTSTRAP: Self = Self { end_offset: Offset(0), epoch: LeaderEpoch(0) };
}

impl fmt::Display for SnapshotId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:020}-{:010}", self.end_offset.0, self.epoch.0)
    }
}

/// The start of an epoch in a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochStart {
    /// The epoch.
    pub epoch: LeaderEpoch,
    /// Its first offset.
    pub start_offset: Offset,
}

/// Start, end, epochs and snapshots of the log on this replica's disk.
#[derive(Debug, Clone, Default)]
pub struct LogView {
    start_offset: Offset,
    end_offset: Offset,
    /// Oldest first; epochs and offsets increase.
    epochs: Vec<EpochStart>,
    /// Sizes in bytes.
    snapshots: BTreeMap<SnapshotId, u64>,
    /// Offset up to which the log is synced.
    flushed: Offset,
    /// Increases with each truncation, so that a sync of truncated records does not count for those that replaced them.
    generation: u64,
}

/// Whether a follower can continue at an (offset, epoch).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Continuation {
    /// The follower's log is a prefix of the leader's.
    Valid,
    /// The follower must truncate its log: the leader's log has this epoch only up to this offset.
    Diverging(EpochStart),
    /// The leader's log begins after this offset, so the follower needs a snapshot.
    Snapshot(SnapshotId),
}

impl LogView {
    /// A log as found on the disk, all of it synced.
    pub fn new(
        start_offset: Offset,
        end_offset: Offset,
        epochs: impl IntoIterator<Item = EpochStart>,
        snapshots: impl IntoIterator<Item = (SnapshotId, u64)>,
    ) -> Self {
        Self {
            start_offset,
            end_offset,
            epochs: epochs.into_iter().collect(),
            snapshots: snapshots.into_iter().collect(),
            flushed: end_offset,
            generation: 0,
        }
    }

    /// First offset in the log.
    pub fn start_offset(&self) -> Offset {
        self.start_offset
    }

    /// Offset of the next record.
    pub fn end_offset(&self) -> Offset {
        self.end_offset
    }

    /// Epoch of the last record; for a log without records, that of the snapshot.
    pub fn last_epoch(&self) -> LeaderEpoch {
        let of_snapshot = || self.snapshots.last_key_value().map(|(id, _)| id.epoch);
        self.epochs.last().map(|entry| entry.epoch).or_else(of_snapshot).unwrap_or(LeaderEpoch(0))
    }

    /// The newest snapshot.
    pub fn latest_snapshot(&self) -> Option<SnapshotId> {
        self.snapshots.last_key_value().map(|(id, _)| *id)
    }

    pub(crate) fn snapshot_size(&self, id: SnapshotId) -> Option<u64> {
        self.snapshots.get(&id).copied()
    }

    pub(crate) fn flushed(&self) -> Offset {
        self.flushed
    }

    pub(crate) fn is_flushed(&self) -> bool {
        self.flushed == self.end_offset
    }

    pub(crate) fn generation(&self) -> u64 {
        self.generation
    }

    pub(crate) fn append(&mut self, epoch: LeaderEpoch, end_offset: Offset) {
        assert!(end_offset > self.end_offset, "an append to {end_offset} behind {}", self.end_offset);
        let last = self.epochs.last().map(|entry| entry.epoch);
        assert!(last.is_none_or(|last| last <= epoch), "epoch {epoch} after {last:?}");
        if last != Some(epoch) {
            // A snapshot may contain all records of an epoch; then the log has none of it.
            while self.epochs.pop_if(|entry| entry.start_offset >= self.end_offset).is_some() {}
            self.epochs.push(EpochStart { epoch, start_offset: self.end_offset });
        }
        self.end_offset = end_offset;
    }

    /// The log was synced up to this offset. `generation` is that of the sync's beginning.
    pub(crate) fn flush(&mut self, generation: u64, end_offset: Offset) {
        if generation == self.generation {
            self.flushed = self.flushed.max(end_offset).min(self.end_offset);
        }
    }

    pub(crate) fn truncate(&mut self, end_offset: Offset) {
        self.epochs.retain(|entry| entry.start_offset < end_offset);
        self.end_offset = end_offset;
        self.flushed = self.flushed.min(end_offset);
        self.generation += 1;
    }

    /// The log restarts after a snapshot.
    pub(crate) fn restart_at(&mut self, id: SnapshotId, size: u64) {
        self.start_offset = id.end_offset;
        self.end_offset = id.end_offset;
        self.flushed = id.end_offset;
        self.epochs.clear();
        self.snapshots = BTreeMap::from([(id, size)]);
        self.generation += 1;
    }

    pub(crate) fn add_snapshot(&mut self, id: SnapshotId, size: u64) {
        self.snapshots.insert(id, size);
    }

    /// Segments and snapshots before this offset were removed.
    pub(crate) fn move_start(&mut self, start_offset: Offset) {
        self.start_offset = self.start_offset.max(start_offset);
        let older = self.epochs.partition_point(|entry| entry.start_offset <= self.start_offset);
        self.epochs.drain(..older.saturating_sub(1));
        if let Some(first) = self.epochs.first_mut() {
            first.start_offset = first.start_offset.max(self.start_offset);
        }
        self.snapshots.retain(|id, _| id.end_offset >= self.start_offset);
    }

    /// End of an epoch in this log, or of the largest known epoch below it.
    pub(crate) fn end_of_epoch(&self, epoch: LeaderEpoch) -> EpochStart {
        let last = EpochStart { epoch: self.last_epoch(), start_offset: self.end_offset };
        let higher = self.epochs.partition_point(|entry| entry.epoch <= epoch);
        let Some(next) = self.epochs.get(higher).copied() else { return last };
        let epoch = match higher.checked_sub(1) {
            Some(floor) => self.epochs[floor].epoch,
            // The log begins with the epoch of its oldest snapshot.
            None => match self.snapshots.first_key_value() {
                Some((oldest, _)) if oldest.end_offset == next.start_offset => oldest.epoch,
                _ => epoch,
            },
        };
        EpochStart { epoch, start_offset: next.start_offset }
    }

    /// Compares a follower's log with this one. `offset` is the follower's end offset, and `epoch` that of its last
    /// record.
    pub(crate) fn continuation(&self, offset: Offset, epoch: LeaderEpoch) -> Continuation {
        if self.start_offset == Offset(0) && offset == Offset(0) {
            return Continuation::Valid;
        }
        if let (Some((oldest, _)), Some(latest)) = (self.snapshots.first_key_value(), self.latest_snapshot())
        {
            let is_gone = offset < self.start_offset
                || (offset == self.start_offset && epoch != oldest.epoch)
                || epoch < oldest.epoch;
            if is_gone {
                return Continuation::Snapshot(latest);
            }
        }
        let end = self.end_of_epoch(epoch);
        if end.epoch != epoch || end.start_offset < offset {
            Continuation::Diverging(end)
        } else {
            Continuation::Valid
        }
    }

    /// Where to truncate the log if the leader's log has `epoch` only up to `end_offset`.
    pub(crate) fn common_end(&self, EpochStart { epoch, start_offset: end_offset }: EpochStart) -> Offset {
        if epoch == LeaderEpoch(0) {
            return end_offset.min(self.end_offset);
        }
        let local = self.end_of_epoch(epoch);
        if local.epoch == epoch { local.start_offset.min(end_offset) } else { local.start_offset }
    }

    pub(crate) fn invariants(&self) {
        assert!(self.start_offset <= self.end_offset, "the log ends before it begins");
        assert!(self.flushed <= self.end_offset, "more is synced than there is");
        let grows = |pair: &[EpochStart]| {
            pair[0].epoch < pair[1].epoch && pair[0].start_offset < pair[1].start_offset
        };
        assert!(self.epochs.windows(2).all(grows), "epochs out of order: {:?}", self.epochs);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(epochs: &[(i32, i64)], end_offset: i64) -> LogView {
        let starts = epochs.iter().map(|&(epoch, start_offset)| EpochStart {
            epoch: LeaderEpoch(epoch),
            start_offset: Offset(start_offset),
        });
        LogView::new(Offset(0), Offset(end_offset), starts, [])
    }

    #[test]
    fn sync_of_truncated_records_does_not_count() {
        let mut log = view(&[(1, 0)], 10);
        log.append(LeaderEpoch(1), Offset(20));
        let generation = log.generation();
        log.truncate(Offset(12));
        log.append(LeaderEpoch(2), Offset(18));
        log.flush(generation, Offset(20));
        assert_eq!(log.flushed(), Offset(10));
        log.flush(log.generation(), Offset(18));
        assert!(log.is_flushed());
    }

    #[test]
    fn followers_truncate_where_logs_diverge() {
        let leader = view(&[(1, 0), (2, 5), (4, 8)], 12);
        let diverging = |epoch, start_offset| {
            Continuation::Diverging(EpochStart {
                epoch: LeaderEpoch(epoch),
                start_offset: Offset(start_offset),
            })
        };
        let cases = [
            (12, 4, Continuation::Valid),
            (7, 2, Continuation::Valid),
            // The follower has more of epoch 2 than the leader.
            (10, 2, diverging(2, 8)),
            // An epoch that the leader does not know ends where the next known one begins.
            (11, 3, diverging(2, 8)),
            (0, 0, Continuation::Valid),
        ];
        for (offset, epoch, expected) in cases {
            assert_eq!(
                leader.continuation(Offset(offset), LeaderEpoch(epoch)),
                expected,
                "{offset} of {epoch}"
            );
        }
        let follower = view(&[(1, 0), (3, 5)], 11);
        let end = EpochStart { epoch: LeaderEpoch(2), start_offset: Offset(8) };
        assert_eq!(follower.common_end(end), Offset(5), "of epoch 2 the follower has nothing");
    }

    #[test]
    fn followers_below_log_start_get_snapshots() {
        let id = SnapshotId { end_offset: Offset(100), epoch: LeaderEpoch(3) };
        let start = EpochStart { epoch: LeaderEpoch(3), start_offset: Offset(100) };
        let log = LogView::new(Offset(100), Offset(120), [start], [(id, 1000)]);
        assert_eq!(log.continuation(Offset(50), LeaderEpoch(2)), Continuation::Snapshot(id));
        assert_eq!(log.continuation(Offset(100), LeaderEpoch(3)), Continuation::Valid);
    }
}
