//! What a log knows about records that it once had and now lacks.
//!
//! Loading a log and removing corrupt batches destroy the evidence of a loss, so the file `missing-records` keeps it until the replica is
//! [repaired](crate::repair). Its lines are `hole START END`, `stale START END`, `epochs START`, `abort OFFSET:PRODUCER` and `tail`. The file `lost-records` has a line
//! `START END MILLISECONDS` for each range that no replica could restore. The empty file `copied-gaps` shows that gaps are not evidence.
//!
//! A gap between offsets does not prove a loss, because compaction and erasure also leave gaps, and a false hole would abort committed
//! transactions. Only the following are evidence of a hole: a failed checksum, an abort marker that an index lists but the log lacks, a
//! recent gap that another replica can disprove, the list of segments, an index without its log file, or a checkpoint beyond the end of
//! the log.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::ops::Range;
use std::path::Path;

use ottla_io::{DirEntry, Disk};
use ottla_record::{LeaderEpoch, Offset, ProducerId, Timestamp};

use super::Log;
use crate::error::DiskError;
use crate::leader_epoch::EpochEntry;
use crate::paths::{COPIED_GAPS, FileName, LOST_RECORDS, MISSING_RECORDS, QUARANTINE};
use crate::repair::overrides::{Overrides, parse_override};

const FILE_LEN_MAX: u64 = 64 << 20;

/// A partition remembers this many lost ranges.
const LOSSES_MAX: usize = 1000;

/// The damage of a log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Damage {
    /// Offsets below the log's end whose records are missing; ascending and not adjacent.
    holes: Vec<Range<Offset>>,
    /// Offsets whose transaction indexes and producer snapshots must be rebuilt. They include all holes.
    pub(crate) stale: Option<Range<Offset>>,
    /// Commit markers that must still become abort markers. No reader can pass them, and they are stale.
    pub(crate) overrides: Overrides,
    /// Whether the log ends earlier than it did.
    pub(crate) lacks_tail: bool,
    /// Base offsets of segments in which a check has failed. This is not stored, since the check would fail again.
    pub(crate) suspects: BTreeSet<Offset>,
    /// Set if the log was loaded with holes, and its file of leader epochs may lack entries above this offset.
    pub(crate) unsure_epochs_from: Option<Offset>,
    /// Whether the leader epochs contradict several batches in a row, and so cannot verify a batch.
    pub(crate) has_wrong_epochs: bool,
    /// Whether a transaction index was unreadable, or it or the producers' state was built from a damaged log, and is not rebuilt yet.
    pub(crate) lacks_aborts: bool,
    /// The end offset with which the log was loaded.
    pub(super) loaded_end: Offset,
    /// The latest epoch, if loading has taken it from the last batch alone. It is stored, since the file of the epochs may get it too.
    pub(super) unconfirmed_epoch: Option<LeaderEpoch>,
    /// See [`Log::alternative_epoch`].
    pub(super) alternative_epoch: Option<EpochEntry>,
    /// The offsets within holes at which followers have fetched. They cannot append a batch that spans their end.
    pub(crate) follower_ends: BTreeSet<Offset>,
    /// Whether the log was loaded with records, and has not been found recent enough to have all tombstones.
    pub(super) may_be_outdated: bool,
    /// The epoch in which it has last followed a leader across a gap. Another leader may have removed other tombstones.
    pub(super) aligned_in: Option<LeaderEpoch>,
    pub(crate) has_quarantine: bool,
    /// Whether the log has copied gaps that another replica's cleaner has left.
    pub(crate) has_copied_gaps: bool,
    losses: Vec<LostRange>,
}

/// Records that no replica could restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostRange {
    /// Their offsets.
    pub offsets: Range<Offset>,
    /// When the leader gave them up.
    pub time: Timestamp,
}

impl Damage {
    /// The offsets whose records are missing, ascending.
    pub fn holes(&self) -> &[Range<Offset>] {
        &self.holes
    }

    /// Whether the log ends earlier than it did.
    pub fn lacks_tail(&self) -> bool {
        self.lacks_tail
    }

    /// Whether a [`Repair`](crate::repair::Repair) has work to do.
    pub fn needs_repair(&self) -> bool {
        self.stale.is_some() || !self.suspects.is_empty()
    }

    /// Whether the partition's directory may have quarantined files.
    pub fn has_quarantine(&self) -> bool {
        self.has_quarantine
    }

    /// The records that this replica has given up as the leader or truncated as a follower, oldest loss first.
    pub fn losses(&self) -> &[LostRange] {
        &self.losses
    }

    /// The first hole that ends above `offset`.
    pub(crate) fn hole_from(&self, offset: Offset) -> Option<Range<Offset>> {
        self.holes.get(self.holes.partition_point(|hole| hole.end <= offset)).cloned()
    }

    /// The first hole or overridden commit marker that ends above `offset`.
    pub(super) fn unreadable_from(&self, offset: Offset) -> Option<Range<Offset>> {
        let marker = self.overrides.range(offset..).next().map(|(marker, _)| *marker..*marker + 1);
        self.hole_from(offset).into_iter().chain(marker).min_by_key(|offsets| offsets.start)
    }

    pub(crate) fn add_override(&mut self, offset: Offset, producer: ProducerId) {
        self.add_stale(offset..offset + 1);
        self.overrides.insert(offset, producer);
    }

    /// The overrides outside the holes.
    pub(crate) fn applicable_overrides(&self) -> Overrides {
        let mut overrides = self.overrides.clone();
        overrides.retain(|offset, _| self.hole_from(*offset).is_none_or(|hole| hole.start > *offset));
        overrides
    }

    pub(crate) fn add_hole(&mut self, mut hole: Range<Offset>) {
        if hole.is_empty() {
            return;
        }

        let first = self.holes.partition_point(|other| other.end < hole.start);
        let end = self.holes.partition_point(|other| other.start <= hole.end);
        for other in self.holes.drain(first..end) {
            hole = hole.start.min(other.start)..hole.end.max(other.end);
        }
        self.add_stale(hole.clone());
        self.holes.insert(first, hole);
    }

    /// Removes these offsets from the holes.
    pub(crate) fn close(&mut self, closed: &Range<Offset>) {
        if closed.is_empty() {
            return;
        }

        let parts = |hole: &Range<Offset>| {
            [hole.start..hole.end.min(closed.start), hole.start.max(closed.end)..hole.end]
        };
        self.holes = self.holes.iter().flat_map(parts).filter(|part| !part.is_empty()).collect();
    }

    pub(crate) fn add_stale(&mut self, offsets: Range<Offset>) {
        let known = self.stale.clone().unwrap_or_else(|| offsets.clone());
        self.stale = Some(known.start.min(offsets.start)..known.end.max(offsets.end));
    }

    /// Reads the files of a partition's directory, which has this listing.
    pub(super) fn read(disk: &dyn Disk, dir: &Path, listing: &[DirEntry]) -> Self {
        let is_listed = |name: &str| listing.iter().any(|entry| entry.name == name);
        let text = |name: &str| {
            let bytes =
                is_listed(name).then(|| disk.read(&dir.join(name), FILE_LEN_MAX).unwrap_or_default())?;
            Some(String::from_utf8_lossy(&bytes).into_owned())
        };
        let loss = |line: &str| {
            let (offsets, time) = line.rsplit_once(' ')?;
            Some(LostRange { offsets: parse_range(offsets)?, time: Timestamp(time.parse().ok()?) })
        };

        Self {
            has_quarantine: is_listed(QUARANTINE),
            has_copied_gaps: is_listed(COPIED_GAPS),
            losses: text(LOST_RECORDS).unwrap_or_default().lines().filter_map(loss).collect(),
            ..text(MISSING_RECORDS).map(|text| Self::parse(&text)).unwrap_or_default()
        }
    }

    /// An unreadable mark still shows that the log is incomplete.
    fn parse(text: &str) -> Self {
        let mut damage = Self { lacks_tail: text.is_empty(), ..Self::default() };
        for line in text.lines() {
            if let Some(offset) = line.strip_prefix("epochs ").and_then(|offset| offset.parse().ok()) {
                damage.unsure_epochs_from = Some(Offset(offset));
                continue;
            }

            if let Some(epoch) = line.strip_prefix("unconfirmed ").and_then(|epoch| epoch.parse().ok()) {
                damage.unconfirmed_epoch = Some(LeaderEpoch(epoch));
                continue;
            }

            let listed = line.strip_prefix("abort ").and_then(parse_override);
            if let Some((offset, producer)) = listed.filter(|(offset, _)| (0..i64::MAX).contains(&offset.0)) {
                damage.add_override(offset, producer);
                continue;
            }

            match line.split_once(' ').and_then(|(kind, offsets)| Some((kind, parse_range(offsets)?))) {
                Some(("hole", offsets)) => damage.add_hole(offsets),
                Some(("stale", offsets)) => damage.add_stale(offsets),
                _ => damage.lacks_tail = true,
            }
        }
        damage
    }

    fn text(&self) -> String {
        let holes = self.holes.iter().map(|hole| ("hole", hole));
        let ranges = holes.chain(self.stale.iter().map(|stale| ("stale", stale)));
        let lines = ranges.map(|(kind, offsets)| format!("{kind} {} {}\n", offsets.start, offsets.end));
        let epochs = self.unsure_epochs_from.map(|offset| format!("epochs {offset}\n"));
        let overrides =
            self.overrides.iter().map(|(offset, producer)| format!("abort {offset}:{}\n", producer.0));
        let unconfirmed = self.unconfirmed_epoch.map(|epoch| format!("unconfirmed {epoch}\n"));
        lines
            .chain(epochs)
            .chain(unconfirmed)
            .chain(overrides)
            .chain(self.lacks_tail.then(|| "tail\n".to_owned()))
            .collect()
    }

    /// Applies a change even if it cannot be stored: segments are often removed by hand because the volume is full.
    pub(super) fn note(&mut self, disk: &dyn Disk, dir: &Path, change: impl FnOnce(&mut Self)) {
        let before = self.text();
        change(self);
        if self.text() != before
            && let Err(error) = self.store(disk, dir)
        {
            tracing::error!(%error, "cannot record which offsets are missing from this replica");
        }
    }

    pub(super) fn store(&self, disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
        let path = dir.join(MISSING_RECORDS);
        let stored = match self.text().as_str() {
            "" => match disk.remove_file(&path) {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
                removed => removed.and_then(|()| disk.sync_dir(dir)),
            },
            text => disk.write_atomically(&path, text.as_bytes()),
        };
        stored.map_err(|source| DiskError { action: "write", path, source })
    }
}

fn parse_range(text: &str) -> Option<Range<Offset>> {
    let offset = |text: &str| text.parse().ok().filter(|offset| *offset >= 0).map(Offset);
    let (start, end) = text.split_once(' ')?;
    Some(offset(start)?..offset(end)?)
}

impl Log {
    /// What the log lacks.
    pub fn damage(&self) -> &Damage {
        &self.damage
    }

    /// Whether the log lacks all records from this offset on, and may lack their leader epochs. It then seems to diverge from a leader
    /// that has them.
    pub fn has_unknown_tail(&self, from: Offset) -> bool {
        let end = self.log_end_offset;
        self.damage.unsure_epochs_from.is_some_and(|unsure| unsure < end)
            && self.damage.hole_from(from).is_some_and(|hole| hole.start <= from && hole.end >= end)
    }

    /// The hole at whose end a leader epoch seems to start, if it may have started earlier. Recovery only finds its first remaining batch.
    pub fn hole_before_epoch(&self, epoch_start: Offset) -> Option<Range<Offset>> {
        self.damage.unsure_epochs_from.filter(|unsure| *unsure < epoch_start)?;
        self.leader_epochs.entries().binary_search_by_key(&epoch_start, |entry| entry.start_offset).ok()?;
        self.damage.hole_from(Offset(epoch_start.0 - 1)).filter(|hole| hole.end == epoch_start)
    }

    /// The offsets from the first to the last segment that needs a repair.
    pub(crate) fn damaged_offsets(&self) -> Option<Range<Offset>> {
        let stale = self.damage.stale.iter().flat_map(|stale| [stale.start, Offset(stale.end.0 - 1)]);
        let offsets = stale.chain(self.damage.suspects.iter().copied());
        Some(self.segment_offsets(offsets.clone().min()?).start..self.segment_offsets(offsets.max()?).end)
    }

    /// For the parts of the damage that are not stored.
    pub(crate) fn damage_mut(&mut self) -> &mut Damage {
        &mut self.damage
    }

    /// Makes the next repair check and rewrite the segment that has this offset.
    pub fn suspect(&mut self, offset: Offset) {
        let base_offset = self.segment_offsets(offset).start;
        self.damage.suspects.insert(base_offset);
        self.note_activity();
    }

    /// Does the same for the segment that has this file.
    pub(crate) fn suspect_file(&mut self, path: &Path) {
        if let Some(name) = path.file_name().and_then(|name| FileName::parse(name.to_str()?)) {
            self.suspect(name.offset);
        }
    }

    /// Must precede the append of batches with a gap, which recovery would otherwise take for lost records.
    pub(super) fn allow_gaps(&mut self) -> Result<(), DiskError> {
        if self.damage.has_copied_gaps {
            return Ok(());
        }

        let path = self.dir.join(COPIED_GAPS);
        self.disk.write_atomically(&path, &[]).map_err(|source| DiskError {
            action: "write",
            path,
            source,
        })?;
        self.damage.has_copied_gaps = true;
        Ok(())
    }

    /// Called when the log has all records of the partition's leader.
    pub fn forget_missing_tail(&mut self) {
        if self.damage.lacks_tail {
            self.note_damage(|damage| damage.lacks_tail = false);
        }
    }

    /// Applies a change that must be durable before the caller continues.
    pub(crate) fn store_damage(&mut self, change: impl FnOnce(&mut Damage)) -> Result<(), DiskError> {
        change(&mut self.damage);
        self.damage.store(&*self.disk, &self.dir)
    }

    /// Applies a change, and stores it if possible.
    pub(crate) fn note_damage(&mut self, change: impl FnOnce(&mut Damage)) {
        self.damage.note(&*self.disk, &self.dir, change);
    }

    /// Forgets the damage of offsets that are no longer in the local segments.
    pub(crate) fn trim_damage(&mut self) {
        if !self.damage.needs_repair() {
            return;
        }

        let local = self.local_start_offset()..self.log_end_offset;
        let mut suspects = std::mem::take(&mut self.damage.suspects);
        suspects.retain(|base_offset| *base_offset < local.end && self.segment_index(*base_offset).is_some());
        self.note_damage(|damage| {
            damage.suspects = suspects;
            damage.overrides.retain(|offset, _| local.contains(offset));
            damage.close(&(Offset(0)..local.start));
            damage.close(&(local.end..Offset(i64::MAX)));
        });
    }

    /// Stores that no replica has these records.
    pub fn add_losses(&mut self, new: &[LostRange]) -> Result<(), DiskError> {
        let mut losses = self.damage.losses.clone();
        losses.retain(|known| {
            new.iter()
                .all(|loss| loss.offsets.end < known.offsets.end || loss.offsets.start > known.offsets.start)
        });
        losses.extend_from_slice(new);
        losses.drain(..losses.len().saturating_sub(LOSSES_MAX));

        let line =
            |loss: &LostRange| format!("{} {} {}\n", loss.offsets.start, loss.offsets.end, loss.time.0);
        let text: String = losses.iter().map(line).collect();
        let path = self.dir.join(LOST_RECORDS);
        self.disk.write_atomically(&path, text.as_bytes()).map_err(|source| DiskError {
            action: "write",
            path,
            source,
        })?;
        self.damage.losses = losses;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holes_merge_and_split() {
        let mut damage = Damage::parse("hole 10 20\nhole 30 40\nhole 20 25\nhole 50 50\n");
        assert_eq!(damage.text(), "hole 10 25\nhole 30 40\nstale 10 40\n");

        damage.close(&(Offset(12)..Offset(14)));
        damage.close(&(Offset(24)..Offset(40)));
        assert_eq!(damage.text(), "hole 10 12\nhole 14 24\nstale 10 40\n");
        assert_eq!(Damage::parse(&damage.text()), damage);
    }

    #[test]
    fn overridden_marker_stops_readers_and_waits_for_its_hole() {
        let damage = Damage::parse("hole 10 20\nabort 5:1\nabort 12:2\n");
        assert_eq!(Damage::parse(&damage.text()), damage);

        assert_eq!(damage.unreadable_from(Offset(0)), Some(Offset(5)..Offset(6)));
        assert_eq!(damage.unreadable_from(Offset(6)), Some(Offset(10)..Offset(20)));
        assert_eq!(damage.applicable_overrides(), [(Offset(5), ProducerId(1))].into());
    }

    #[test]
    fn unreadable_mark_counts_as_a_missing_tail() {
        for text in ["", "tail\n", "hole 1", "hole -1 5", "\0\0"] {
            assert_eq!(Damage::parse(text).text(), "tail\n", "{text:?}");
        }
    }
}
