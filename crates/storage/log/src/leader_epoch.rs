//! The leader epochs of a partition and the offsets where they begin.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_io::Disk;
use ottla_record::{LeaderEpoch, Offset};

use crate::checkpoint;
use crate::error::{CheckpointError, DiskError};
use crate::offsets::OffsetAndEpoch;
use crate::paths::LEADER_EPOCH_CHECKPOINT;

/// A leader epoch and its first offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochEntry {
    /// The epoch.
    pub epoch: LeaderEpoch,
    /// Offset of its first record, or the log end offset at which it began.
    pub start_offset: Offset,
}

/// Epochs as the text of their file.
pub fn epochs_text(entries: &[EpochEntry]) -> String {
    checkpoint::table_text(entries.iter().map(|entry| format!("{} {}", entry.epoch, entry.start_offset)))
}

/// The epochs in the text of their file. Errors name `path`.
pub fn parse_epochs(path: &Path, text: &str) -> Result<Vec<EpochEntry>, CheckpointError> {
    checkpoint::parse_table(path, text, "an epoch and a start offset", |fields| {
        let &[epoch, start_offset] = fields else { return None };
        let epoch = LeaderEpoch(epoch.parse().ok()?);
        let start_offset = Offset(start_offset.parse().ok()?);
        (epoch.is_some() && start_offset.is_some()).then_some(EpochEntry { epoch, start_offset })
    })
}

/// The leader epochs of a partition, kept in `leader-epoch-checkpoint`.
///
/// Both epochs and start offsets grow from entry to entry. Changes are made in memory; [`LeaderEpochCache::flush`]
/// makes them durable. After a crash, the file may have too many epochs, which are truncated when the log is loaded. It
/// must not lack an epoch whose records are below the recovery point: flush before that point moves.
#[derive(Debug)]
pub struct LeaderEpochCache {
    disk: Arc<dyn Disk>,
    dir: Arc<Path>,
    entries: Vec<EpochEntry>,
    dirty: bool,
    /// Whether the file still has epochs that end below the log start offset. Loading drops them, so they can stay
    /// until another change is written.
    has_forgotten: bool,
    /// The log start offset with which the log is loaded.
    pub(crate) deleted_end: Offset,
}

impl LeaderEpochCache {
    /// Reads the file in `dir`. A missing file means no epochs.
    pub fn open(disk: Arc<dyn Disk>, dir: Arc<Path>) -> Result<Self, CheckpointError> {
        let path = dir.join(LEADER_EPOCH_CHECKPOINT);
        let read = parse_epochs(&path, &checkpoint::read_text(&*disk, &path)?.unwrap_or_default())?;
        let mut cache = Self {
            disk,
            dir,
            entries: Vec::with_capacity(read.len()),
            dirty: false,
            has_forgotten: false,
            deleted_end: Offset(0),
        };
        for entry in read {
            cache.assign(entry);
        }
        cache.dirty = false;
        Ok(cache)
    }

    /// No epochs, in place of a damaged file, which the next flush replaces.
    pub(crate) fn empty(disk: Arc<dyn Disk>, dir: Arc<Path>) -> Self {
        Self { disk, dir, entries: Vec::new(), dirty: true, has_forgotten: false, deleted_end: Offset(0) }
    }

    /// Begins `entry.epoch` at `entry.start_offset` and drops entries that contradict it. Returns whether anything
    /// changed.
    ///
    /// # Panics
    ///
    /// If the epoch or the offset is negative.
    pub fn assign(&mut self, entry: EpochEntry) -> bool {
        assert!(entry.epoch.is_some() && entry.start_offset.is_some(), "assigned {entry:?}");
        let known = self
            .latest_entry()
            .is_some_and(|latest| latest.epoch == entry.epoch && latest.start_offset <= entry.start_offset);
        if known {
            return false;
        }
        let contradicts =
            |old: &EpochEntry| old.epoch >= entry.epoch || old.start_offset >= entry.start_offset;
        while self.entries.pop_if(|old| contradicts(old)).is_some() {}
        self.entries.push(entry);
        self.dirty = true;
        true
    }

    /// Notes that recovery has found records of this epoch.
    pub(crate) fn recover(&mut self, epoch: LeaderEpoch, offsets: RangeInclusive<Offset>) {
        let (mut start_offset, last_offset) = offsets.into_inner();
        // Deleted records have no entry. That must not drop later entries, whose batches may be missing.
        if let [first, _, ..] = self.entries[..]
            && first.start_offset <= self.deleted_end
        {
            if last_offset < first.start_offset {
                return;
            }
            start_offset = start_offset.max(first.start_offset);
        }

        let is_known = |offset| self.epoch_for_offset(offset) == Some(epoch);
        if !epoch.is_some() || (is_known(start_offset) && is_known(last_offset)) {
            return;
        }
        // The file may be older than a truncation and have epochs whose records are gone. The batches are right.
        self.truncate_from_end(start_offset);
        if self.latest_epoch().is_none_or(|latest| epoch > latest) {
            self.assign(EpochEntry { epoch, start_offset });
        }
    }

    /// Drops the epochs that begin at or above `end_offset`.
    pub fn truncate_from_end(&mut self, end_offset: Offset) {
        while end_offset.is_some() && self.entries.pop_if(|entry| entry.start_offset >= end_offset).is_some()
        {
            self.dirty = true;
        }
    }

    /// Drops the epochs that end at or below `start_offset`. The epoch that contains it begins there now.
    pub fn truncate_from_start(&mut self, start_offset: Offset) {
        let at_or_below = self.entries.partition_point(|entry| entry.start_offset <= start_offset);
        let Some(holder) = at_or_below.checked_sub(1) else { return };
        if holder == 0 && self.entries[0].start_offset == start_offset {
            return;
        }
        self.entries.drain(..holder);
        self.entries[0].start_offset = start_offset;
        self.has_forgotten = true;
    }

    /// Drops all epochs.
    pub fn clear(&mut self) {
        self.dirty |= !self.entries.is_empty();
        self.entries.clear();
    }

    /// Replaces all entries.
    pub(crate) fn replace(&mut self, entries: &[EpochEntry]) {
        if self.entries != entries {
            self.entries = entries.to_vec();
            self.dirty = true;
        }
    }

    /// End offset of `epoch`, or of the largest known epoch below it, in a log that ends at `log_end_offset`.
    ///
    /// An epoch below the first known one ends where that one begins, since the records between are deleted. An epoch
    /// above all known ones has no end offset.
    pub fn end_offset_for(&self, epoch: LeaderEpoch, log_end_offset: Offset) -> Option<OffsetAndEpoch> {
        // Other epochs are compared, negative ones too.
        if epoch == LeaderEpoch::NONE {
            return None;
        }
        if self.latest_epoch() == Some(epoch) {
            return Some(OffsetAndEpoch { offset: log_end_offset, leader_epoch: epoch });
        }
        let higher = self.entries.partition_point(|entry| entry.epoch <= epoch);
        let offset = self.entries.get(higher)?.start_offset;
        let leader_epoch = higher.checked_sub(1).map_or(epoch, |floor| self.entries[floor].epoch);
        Some(OffsetAndEpoch { offset, leader_epoch })
    }

    /// The epoch of the record at `offset`, if known.
    pub fn epoch_for_offset(&self, offset: Offset) -> Option<LeaderEpoch> {
        let at_or_below = self.entries.partition_point(|entry| entry.start_offset <= offset);
        Some(self.entries[at_or_below.checked_sub(1)?].epoch)
    }

    /// The first offset to which two caches give different epochs.
    pub(crate) fn first_difference(&self, other: &Self) -> Option<Offset> {
        let common = self.entries.iter().zip(&other.entries).take_while(|(own, other)| own == other).count();
        [self, other].into_iter().filter_map(|cache| Some(cache.entries.get(common)?.start_offset)).min()
    }

    /// All entries, oldest first.
    pub fn entries(&self) -> &[EpochEntry] {
        &self.entries
    }

    /// The newest entry.
    pub fn latest_entry(&self) -> Option<EpochEntry> {
        self.entries.last().copied()
    }

    /// The newest epoch.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.latest_entry().map(|entry| entry.epoch)
    }

    /// The oldest entry.
    pub fn earliest_entry(&self) -> Option<EpochEntry> {
        self.entries.first().copied()
    }

    /// The largest known epoch below `epoch`.
    pub fn previous_epoch(&self, epoch: LeaderEpoch) -> Option<LeaderEpoch> {
        let below = self.entries.partition_point(|entry| entry.epoch < epoch);
        Some(self.entries[below.checked_sub(1)?].epoch)
    }

    /// The entry of `epoch`.
    pub fn entry_for_epoch(&self, epoch: LeaderEpoch) -> Option<EpochEntry> {
        let slot = self.entries.binary_search_by_key(&epoch, |entry| entry.epoch).ok()?;
        Some(self.entries[slot])
    }

    /// Whether there are changes that must be flushed before the recovery point moves.
    pub fn is_dirty(&self) -> bool {
        self.dirty
    }

    /// Writes the file if anything has changed since it was last written.
    pub fn flush(&mut self) -> Result<(), DiskError> {
        if !self.dirty && !self.has_forgotten {
            return Ok(());
        }
        checkpoint::write_text(&*self.disk, &self.path(), &epochs_text(&self.entries))?;
        (self.dirty, self.has_forgotten) = (false, false);
        Ok(())
    }

    /// Follows a rename of the partition's directory.
    pub fn set_dir(&mut self, dir: Arc<Path>) {
        self.dir = dir;
    }

    fn path(&self) -> PathBuf {
        self.dir.join(LEADER_EPOCH_CHECKPOINT)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::testing::Rig;

    fn entry(epoch: i32, start_offset: i64) -> EpochEntry {
        EpochEntry { epoch: LeaderEpoch(epoch), start_offset: Offset(start_offset) }
    }

    fn cache(entries: &[(i32, i64)]) -> LeaderEpochCache {
        let mut cache = Rig::new().leader_epochs();
        for (epoch, start_offset) in entries {
            assert!(cache.assign(entry(*epoch, *start_offset)));
        }
        cache
    }

    fn entries(cache: &LeaderEpochCache) -> Vec<(i32, i64)> {
        cache.entries().iter().map(|entry| (entry.epoch.0, entry.start_offset.0)).collect()
    }

    #[test]
    fn file_has_kafkas_format() {
        let rig = Rig::new();
        let mut cache = rig.leader_epochs();
        cache.assign(entry(0, 0));
        cache.assign(entry(2, 15));
        cache.flush().expect("flush");
        assert_eq!(rig.bytes("leader-epoch-checkpoint"), b"0\n2\n0 0\n2 15\n");
        let read = rig.leader_epochs();
        assert_eq!(entries(&read), [(0, 0), (2, 15)]);
        assert!(!read.is_dirty());
        rig.write("leader-epoch-checkpoint", b"0\n1\n-1 5\n");
        let error =
            LeaderEpochCache::open(Arc::clone(&rig.disk), Arc::clone(&rig.dir)).expect_err("negative");
        let expected = "line 3 of /data/topic-0/leader-epoch-checkpoint is \"-1 5\", expected an epoch and a start offset";
        assert_eq!(error.to_string(), expected);
    }

    #[test]
    fn assign_drops_contradicting_epochs() {
        let mut epochs = cache(&[(1, 5), (2, 10), (4, 20)]);
        assert!(!epochs.assign(entry(4, 25)), "it began before");
        assert!(epochs.assign(entry(4, 15)), "it began earlier");
        assert_eq!(entries(&epochs), [(1, 5), (2, 10), (4, 15)]);
        assert!(epochs.assign(entry(3, 12)));
        assert_eq!(entries(&epochs), [(1, 5), (2, 10), (3, 12)]);
        assert!(epochs.assign(entry(6, 10)));
        assert_eq!(entries(&epochs), [(1, 5), (6, 10)]);
    }

    #[test]
    fn truncation_from_start_keeps_current_epoch() {
        let mut epochs = cache(&[(1, 5), (2, 10), (4, 20)]);
        epochs.truncate_from_start(Offset(12));
        assert_eq!(entries(&epochs), [(2, 12), (4, 20)]);
        epochs.truncate_from_start(Offset(3));
        assert_eq!(entries(&epochs), [(2, 12), (4, 20)]);
        epochs.truncate_from_end(Offset(20));
        assert_eq!(entries(&epochs), [(2, 12)]);
        epochs.truncate_from_start(Offset(30));
        assert_eq!(entries(&epochs), [(2, 30)]);
        epochs.truncate_from_end(Offset(-1));
        assert_eq!(entries(&epochs), [(2, 30)]);
        epochs.clear();
        assert!(epochs.latest_entry().is_none());
    }

    #[test]
    fn end_offsets_of_epochs() {
        let epochs = cache(&[(2, 10), (4, 20), (7, 30)]);
        let end = |epoch| {
            let end = epochs.end_offset_for(LeaderEpoch(epoch), Offset(50));
            end.map(|end| (end.leader_epoch.0, end.offset.0))
        };
        assert_eq!(end(7), Some((7, 50)));
        assert_eq!(end(4), Some((4, 30)));
        assert_eq!(end(5), Some((4, 30)));
        assert_eq!(end(2), Some((2, 20)));
        assert_eq!(end(1), Some((1, 10)));
        assert_eq!(end(8), None);
        assert_eq!(end(-1), None);
        assert_eq!(epochs.previous_epoch(LeaderEpoch(7)), Some(LeaderEpoch(4)));
        assert_eq!(epochs.previous_epoch(LeaderEpoch(2)), None);
        assert_eq!(epochs.entry_for_epoch(LeaderEpoch(4)), Some(entry(4, 20)));
        assert_eq!(epochs.entry_for_epoch(LeaderEpoch(5)), None);
    }

    proptest! {
        #![proptest_config(crate::testing::cases(64))]

        /// Compares the cache with a log that stores an epoch for every record.
        #[test]
        fn knows_the_epoch_of_every_record(
            steps in prop::collection::vec((0..3i32, 0..6usize, prop::option::weighted(0.3, any::<prop::sample::Index>()), any::<bool>()), 1..20),
        ) {
            let mut cache = Rig::new().leader_epochs();
            let (mut start, mut log, mut epoch) = (0usize, Vec::new(), 0);
            for (bump, count, cut, from_end) in steps {
                epoch += bump;
                if count > 0 {
                    cache.assign(entry(epoch, log.len() as i64));
                }
                log.extend(std::iter::repeat_n(epoch, count));
                match cut.map(|cut| start + cut.index(log.len() - start + 1)) {
                    Some(cut) if from_end => {
                        log.truncate(cut);
                        cache.truncate_from_end(Offset(cut as i64));
                        epoch += 1;
                    }
                    Some(cut) if cut < log.len() => {
                        start = cut;
                        cache.truncate_from_start(Offset(cut as i64));
                    }
                    _ => {}
                }
                for (offset, epoch) in log.iter().enumerate().skip(start) {
                    prop_assert_eq!(cache.epoch_for_offset(Offset(offset as i64)), Some(LeaderEpoch(*epoch)));
                }
                if let Some(first) = log[start..].first() {
                    let end = log.iter().rposition(|epoch| epoch == first).expect("there") + 1;
                    let found = cache.end_offset_for(LeaderEpoch(*first), Offset(log.len() as i64));
                    prop_assert_eq!(found.map(|end| end.offset), Some(Offset(end as i64)));
                }
            }
        }
    }

    #[test]
    fn recovery_of_deleted_records_keeps_later_epochs() {
        let disk = ottla_io::sim::SimDisk::new(0, &ottla_io::sim::SimClock::new(0));
        let mut cache = LeaderEpochCache::empty(Arc::new(disk), Path::new("/log").into());
        let entries = [(2, 5), (3, 15)]
            .map(|(epoch, start)| EpochEntry { epoch: LeaderEpoch(epoch), start_offset: Offset(start) });
        cache.replace(&entries);
        cache.deleted_end = Offset(5);

        cache.recover(LeaderEpoch(1), Offset(0)..=Offset(2));
        cache.recover(LeaderEpoch(2), Offset(3)..=Offset(8));
        assert_eq!(cache.entries(), entries);
    }
}
