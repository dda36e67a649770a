//! Deletes records from the log that no partition needs any more.

use ottla_coordinator::Now;
use ottla_record::Offset;

use super::partition::StatePartition;
use super::{ShareCoordinator, ShareRecord};

impl ShareCoordinator {
    /// A snapshot or a deletion at `offset` is committed: the partition needs no earlier records.
    pub(super) fn note_snapshot(&mut self, partition: &StatePartition, offset: Offset) {
        match self.partitions.get_mut(partition) {
            Some(state) => state.snapshot_offset = offset,
            None => self.last_deletion = Some(offset),
        }
    }

    /// The first offset that a partition needs: the oldest of their newest snapshots. If there are no partitions, the last
    /// deletion.
    fn first_needed(&self) -> Option<Offset> {
        self.partitions.values().map(|state| state.snapshot_offset).min().or(self.last_deletion)
    }

    /// Moves the offset below which records may be deleted.
    pub(super) fn cut_log(&mut self) {
        if let Some(needed) = self.first_needed().filter(|needed| *needed > self.cut_below) {
            self.cut_below = needed;
            self.cut = Some(needed);
        }
    }

    /// Writes snapshots of partitions whose last one is old. Otherwise their old snapshots would keep all later records of the
    /// log from being deleted.
    pub(super) fn write_cold_snapshots(&mut self, now: Now) {
        // Nothing was written since the last round, so there is nothing to delete.
        if self.partitions.values().all(|state| state.create_timestamp != state.write_timestamp) {
            return;
        }
        let now = now.time_of_day.0;
        let interval = self.config.cold_snapshot_interval_ms;
        let cold = self.partitions.iter().filter(|(_, state)| now - state.write_timestamp >= interval);
        let snapshots = cold.map(|(partition, state)| {
            let mut snapshot = state.to_snapshot();
            snapshot.snapshot_epoch += 1;
            snapshot.write_timestamp = now;
            ShareRecord::snapshot(partition, snapshot)
        });
        let snapshots = snapshots.collect();
        self.write_many(snapshots);
    }
}
