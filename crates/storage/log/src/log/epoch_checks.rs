//! Keeps a flipped bit in the leader epoch of a batch, which no checksum covers, out of the log's epochs.
//!
//! Recovery takes the epochs from the batches, since their file may be outdated. Loading corrects those that are out of order. The others
//! are compared with the file here, and that of the last batch also with its [checksum](crate::header_checksums) and with what the cluster knows.

use std::sync::Arc;

use ottla_record::{Batch, BatchHeader, LeaderEpoch, Offset};

use super::Log;
use crate::header_checksums::HeaderChecksum;
use crate::leader_epoch::{EpochEntry, LeaderEpochCache};

fn differ_in_one_bit(one: LeaderEpoch, other: LeaderEpoch) -> bool {
    (one.0 ^ other.0).count_ones() == 1
}

impl Log {
    /// Compares the epochs that recovery has found with the stored ones. Returns whether the [alternative epoch](Self::alternative_epoch) is a
    /// stored one.
    pub(super) fn check_recovered_epochs(&mut self) -> bool {
        if !self.leader_epochs.is_dirty() && self.damage.unconfirmed_epoch.is_none() {
            return false;
        }
        let Ok(mut stored) = LeaderEpochCache::open(Arc::clone(&self.disk), Arc::clone(&self.dir)) else {
            return false;
        };
        stored.truncate_from_start(self.log_start_offset);
        if let Some(doubted) =
            stored.latest_entry().filter(|latest| Some(latest.epoch) == self.damage.unconfirmed_epoch)
        {
            stored.truncate_from_end(doubted.start_offset);
        }

        while let Some((corrupt, next)) = self.contradicted_batch(&stored) {
            tracing::error!(partition = %self.partition, offset = %corrupt, "a batch has a corrupt leader epoch");
            let earlier = stored.entries().iter().filter(|entry| entry.start_offset <= next);
            let later = self.leader_epochs.entries().iter().filter(|entry| entry.start_offset > next);
            let mut entries: Vec<_> = earlier.chain(later).copied().collect();
            entries.dedup_by_key(|entry| entry.epoch);
            self.leader_epochs.replace(&entries);
            self.suspect(corrupt);
        }

        let unconfirmed = self.epoch_of_last_batch_alone().filter(|found| !stored.entries().contains(found));
        // Most logs begin with epoch 0, which cannot win an election.
        self.set_unconfirmed_epoch(unconfirmed.map(|found| found.epoch).filter(|epoch| epoch.0 > 0));
        self.damage.alternative_epoch = unconfirmed.and_then(|found| {
            let before = self.leader_epochs.previous_epoch(found.epoch);
            let epoch = stored.epoch_for_offset(found.start_offset).max(before)?;
            (epoch < found.epoch && differ_in_one_bit(epoch, found.epoch))
                .then_some(EpochEntry { epoch, ..found })
        });
        self.damage
            .alternative_epoch
            .is_some_and(|batch| stored.epoch_for_offset(batch.start_offset) == Some(batch.epoch))
    }

    /// Confirms or corrects the epoch of the last batch, if the stored checksum is of that batch.
    pub(super) fn check_last_header(&mut self) {
        let Some(header) = self.header_at(Offset(self.log_end_offset.0 - 1)) else { return };
        let start_offset = header.base_offset.max(self.log_start_offset);
        let recovered = self.leader_epochs.epoch_for_offset(start_offset);
        let written = self.last_header.and_then(|(_, checksum)| checksum.epoch_of(&header));

        if let Some(epoch) = written.filter(|_| start_offset < self.log_end_offset) {
            if epoch != header.partition_leader_epoch {
                tracing::error!(partition = %self.partition, offset = %start_offset, "the last batch has a corrupt leader epoch");
                self.leader_epochs.truncate_from_end(start_offset);
                self.leader_epochs.assign(EpochEntry { epoch, start_offset });
                self.suspect(start_offset);
            }
            self.confirm_last_epoch();
        } else if recovered == Some(header.partition_leader_epoch) {
            let checksum = HeaderChecksum::new(&header, header.partition_leader_epoch);
            self.last_header = Some((self.log_end_offset, checksum));
        }
    }

    /// Remembers the checksum of the batch that was just appended.
    pub(super) fn note_last_batch(&mut self, bytes: &[u8]) {
        let checksum =
            Batch::parse(bytes).ok().map(|batch| HeaderChecksum::new(&batch, batch.partition_leader_epoch));
        self.last_header = checksum.map(|checksum| (self.log_end_offset, checksum));
    }

    /// The checksum of the last batch, once that is committed. Until then, its producer may write it again at the same offset in another epoch.
    pub fn last_header_checksum(&self) -> Option<HeaderChecksum> {
        let (end, checksum) = self.last_header?;
        (end == self.log_end_offset && end == self.high_watermark() && self.alternative_epoch().is_none())
            .then_some(checksum)
    }

    /// The offset of the first batch that differs from the file, and the offset up to which the file is right. An epoch has the same history
    /// on all replicas, so the file is not outdated up to a later batch that agrees with it.
    fn contradicted_batch(&self, stored: &LeaderEpochCache) -> Option<(Offset, Offset)> {
        let epochs_at =
            |offset| stored.epoch_for_offset(offset).zip(self.leader_epochs.epoch_for_offset(offset));
        let first = stored.first_difference(&self.leader_epochs)?;
        let (expected, found) = epochs_at(first)?;

        // Recovery passes over an epoch that is out of order. Such a batch is certainly corrupt, so the file needs no confirmation.
        let header = self.header_at(first).filter(|header| header.base_offset == first)?;
        if header.partition_leader_epoch < found {
            let next = header.next_offset();
            let fits =
                next >= self.log_end_offset || self.leader_epochs.epoch_for_offset(next) >= Some(expected);
            return (fits && differ_in_one_bit(expected, header.partition_leader_epoch))
                .then_some((first, first));
        }

        let starts =
            stored.entries().iter().chain(self.leader_epochs.entries()).map(|entry| entry.start_offset);
        let next = starts.filter(|start| *start > first).min()?;
        let is_confirmed = epochs_at(next).is_some_and(|(expected, found)| expected == found)
            && self.batch_start(next) == Some(next);
        let is_one_batch = self.batch_start(Offset(next.0 - 1)) == Some(first);
        (differ_in_one_bit(expected, found) && is_confirmed && is_one_batch).then_some((first, next))
    }

    /// The base offset of the batch that has this offset, or of the next one in its segment.
    fn batch_start(&self, offset: Offset) -> Option<Offset> {
        Some(self.segment_at(offset).reopened().translate_offset(offset).ok()??.base_offset)
    }

    fn epoch_of_last_batch_alone(&self) -> Option<EpochEntry> {
        // A power loss can keep a new, empty segment and lose the end of the one before it.
        let last_hole = self.damage.holes().last().filter(|hole| hole.end == self.log_end_offset);
        let last_offset = Offset(last_hole.map_or(self.log_end_offset, |hole| hole.start).0 - 1);
        self.leader_epochs
            .latest_entry()
            .filter(|latest| self.batch_start(last_offset) == Some(latest.start_offset))
    }

    /// The offset of the last batch and the lower epoch that it may have had, if nothing confirms its own. Either a bit has flipped, or an
    /// earlier release has crashed before it could store a new epoch.
    pub fn alternative_epoch(&self) -> Option<EpochEntry> {
        self.damage.alternative_epoch.filter(|_| self.has_unconfirmed_epoch())
    }

    fn has_unconfirmed_epoch(&self) -> bool {
        self.damage.unconfirmed_epoch.is_some() && self.log_end_offset == self.damage.loaded_end
    }

    /// The header of the batch that has an [alternative epoch](Self::alternative_epoch), if it can be read.
    pub fn unconfirmed_batch(&self) -> Option<BatchHeader> {
        self.header_at(self.alternative_epoch()?.start_offset)
    }

    fn header_at(&self, offset: Offset) -> Option<BatchHeader> {
        if offset < self.first_segment_base_offset() {
            return None;
        }

        let segment = self.segment_at(offset).reopened();
        let position = segment.translate_offset(offset).ok()??.position;
        Some(segment.scan(position).next().ok()??.header)
    }

    /// Accepts the epoch of the last batch, since the replica leads or has compared it with its leader's.
    pub fn confirm_last_epoch(&mut self) {
        if self.damage.unconfirmed_epoch.is_some() {
            self.store_leader_epochs();
        }
        self.set_unconfirmed_epoch(None);
    }

    fn set_unconfirmed_epoch(&mut self, epoch: Option<LeaderEpoch>) {
        if self.damage.unconfirmed_epoch != epoch {
            self.damage.note(&*self.disk, &self.dir, |damage| damage.unconfirmed_epoch = epoch);
        }
    }

    /// Drops an epoch above `highest` if recovery has taken it from the last batch alone, and has that batch repaired. It would win an
    /// election and make the other replicas truncate.
    pub fn drop_corrupt_epoch(&mut self, highest: LeaderEpoch) {
        if self.latest_epoch() <= Some(highest) || !self.has_unconfirmed_epoch() {
            return;
        }
        let Some(corrupt) = self.epoch_of_last_batch_alone() else { return };

        tracing::error!(partition = %self.partition, epoch = %corrupt.epoch, "the last batch has a corrupt leader epoch");
        self.leader_epochs.truncate_from_end(corrupt.start_offset);
        if let Some(alternative) = self.damage.alternative_epoch.take() {
            self.leader_epochs.assign(alternative);
        }
        self.last_header = None;
        self.confirm_last_epoch();
        self.suspect(corrupt.start_offset);
    }

    /// Whether records follow a change of the leader epoch that is not stored. If a batch before them were damaged, a repair could not
    /// tell its epoch, and so could not trust another replica's copy.
    pub fn has_unstored_epoch(&self) -> bool {
        let [_, .., latest] = self.leader_epochs.entries() else { return false };
        self.leader_epochs.is_dirty()
            && latest.start_offset < self.log_end_offset
            && self.alternative_epoch().is_none()
            && self.inventory.is_used
            && self.poison.is_none()
    }

    /// Stores the leader epochs. After a failure, the next flush or roll does that.
    pub fn store_leader_epochs(&mut self) {
        if let Err(error) = self.leader_epochs.flush() {
            tracing::debug!(partition = %self.partition, %error, "cannot store the leader epochs");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::{OpenOptions, Salvage};
    use crate::testing::{NOW, Rig, TestBatch};

    const EPOCHS: [i32; 9] = [2, 2, 2, 2, 2, 5, 6, 6, 6];

    fn batch(offset: i64, epoch: i32) -> Vec<u8> {
        TestBatch { count: 1, epoch, ..TestBatch::at(offset) }.build()
    }

    /// The names and bytes of segments with `length` batches each.
    fn segments(epochs: &[i32], length: usize) -> Vec<(String, Vec<u8>)> {
        let batches: Vec<_> = (0..).zip(epochs).map(|(offset, epoch)| batch(offset, *epoch)).collect();
        let segment =
            |(index, batches): (usize, &[Vec<u8>])| (format!("{:020}.log", index * length), batches.concat());
        batches.chunks(length).enumerate().map(segment).collect()
    }

    /// Recovers a log with these batches, whose file has [`EPOCHS`].
    fn recovered(epochs: &[i32], length: usize) -> (Rig, Log) {
        recovered_from(&segments(epochs, length))
    }

    fn recovered_from(segments: &[(String, Vec<u8>)]) -> (Rig, Log) {
        let rig = Rig::new();
        segments.iter().for_each(|(name, bytes)| rig.write(name, bytes));
        rig.write("leader-epoch-checkpoint", b"0\n3\n2 0\n5 5\n6 6\n");

        let log = open(&rig);
        (rig, log)
    }

    fn open(rig: &Rig) -> Log {
        open_from(rig, Offset(0))
    }

    fn open_from(rig: &Rig, recovery_point: Offset) -> Log {
        let options = OpenOptions {
            config: Arc::default(),
            clean_shutdown: false,
            recovery_point,
            log_start_offset: Offset(0),
            was_compacted: false,
            topic_id: None,
            now: NOW,
        };
        let salvage = Salvage {
            is_replicated: true,
            lost_unsynced: false,
            high_watermark: Offset(0),
            clean_to: Offset(0),
            last_header: None,
        };
        Log::open_with(Arc::clone(&rig.disk), &rig.dir, &options, Some(salvage), &[]).unwrap().0
    }

    fn epochs_of(log: &Log) -> Vec<i32> {
        (0..log.log_end_offset.0)
            .map(|offset| log.leader_epochs.epoch_for_offset(Offset(offset)).map_or(-1, |epoch| epoch.0))
            .collect()
    }

    #[test]
    fn flipped_bit_is_found_anywhere_before_the_last_batch() {
        let cases = (1..=3).flat_map(|length| (0..EPOCHS.len() - 1).map(move |flipped| (length, flipped)));
        for ((length, flipped), bit) in cases.flat_map(|case| [0, 1, 2, 3, 6, 31].map(|bit| (case, bit))) {
            let mut epochs = EPOCHS;
            epochs[flipped] ^= 1 << bit;
            let (rig, log) = recovered(&epochs, length);

            assert_eq!(epochs_of(&log), EPOCHS, "{epochs:?}, {length} in a segment");
            let is_corrected =
                segments(&EPOCHS, length).iter().all(|(name, bytes)| rig.bytes(name) == *bytes);
            assert!(
                is_corrected || bit != 6 && log.damage.needs_repair(),
                "{epochs:?}, {length} in a segment"
            );
        }
    }

    #[test]
    fn first_recovered_batch_gets_its_stored_epoch_if_its_own_is_out_of_order() {
        for (length, flipped) in [(9, 4), (9, 2), (7, 4), (7, 6 ^ i32::MIN)] {
            let (rig, log) = recovered(&EPOCHS[..length], 3);
            drop(log);

            let mut epochs = EPOCHS;
            epochs[6] = flipped;
            let (name, bytes) = &segments(&epochs[..length], 3)[2];
            rig.write(name, bytes);

            assert_eq!(epochs_of(&open_from(&rig, Offset(6))), EPOCHS[..length], "{flipped} of {length}");
        }
    }

    #[test]
    fn outdated_file_overrules_no_batch() {
        for epochs in [
            &[2, 2, 2, 2, 3][..],
            &[2, 2, 2, 2, 3, 3, 7],
            &[2, 2, 2, 2, 2, 4, 7],
            &[2, 2, 2, 2, 2, 5, 6, 7, 8],
        ] {
            let (_, log) = recovered(epochs, 3);
            assert_eq!((epochs_of(&log), log.damage.needs_repair()), (epochs.to_vec(), false));
        }
    }

    #[test]
    fn last_batch_before_a_hole_has_an_unconfirmed_epoch() {
        let mut files = segments(&[2, 2, 10], 3);
        files.push((format!("{:020}.log", 5), Vec::new()));
        let (_, mut log) = recovered_from(&files);
        assert_eq!(log.damage.hole_from(Offset(0)), Some(Offset(3)..Offset(5)));
        assert_eq!(
            log.alternative_epoch(),
            Some(EpochEntry { epoch: LeaderEpoch(2), start_offset: Offset(2) })
        );

        log.drop_corrupt_epoch(LeaderEpoch(6));
        assert_eq!(epochs_of(&log), [2; 5]);
    }

    #[test]
    fn storing_an_epoch_does_not_confirm_it() {
        let (rig, mut log) = recovered(&[2, 2, 3], 3);
        log.store_leader_epochs();
        drop(log);

        let mut log = open(&rig);
        assert_eq!(log.alternative_epoch().map(|batch| batch.epoch), Some(LeaderEpoch(2)));
        log.confirm_last_epoch();
        log.store_leader_epochs();
        drop(log);
        assert_eq!(open(&rig).alternative_epoch(), None);
    }

    #[test]
    fn partition_epoch_limits_an_unconfirmed_epoch() {
        let (_, mut confirmed) = recovered(&EPOCHS[..7], 3);
        confirmed.drop_corrupt_epoch(LeaderEpoch(5));
        assert_eq!((confirmed.alternative_epoch(), confirmed.latest_epoch()), (None, Some(LeaderEpoch(6))));

        for highest in [6, 7] {
            let (_, mut log) = recovered(&[2, 2, 2, 2, 2, 5, 6, 7], 3);
            assert_eq!(
                log.alternative_epoch(),
                Some(EpochEntry { epoch: LeaderEpoch(6), start_offset: Offset(7) })
            );

            log.drop_corrupt_epoch(LeaderEpoch(highest));
            assert_eq!((epochs_of(&log)[7], log.damage.needs_repair()), (highest, highest == 6));
        }
    }
}
