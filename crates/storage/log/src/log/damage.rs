//! The mark of a log that lacks records which it once had, for example because a segment file was removed.
//!
//! Loading a log removes the evidence of such a loss, so the file `missing-records` keeps it until the replica is repaired. The file has
//! the first and the end offset of a [`Damage::Gap`], separated by a space, and is empty for a [`Damage::Tail`].

use std::io::ErrorKind;
use std::ops::Range;
use std::path::Path;

use ottla_io::Disk;
use ottla_record::Offset;

use super::{Log, StorageError};
use crate::paths::MISSING_RECORDS;

/// Room for two offsets.
const FILE_LEN_MAX: u64 = 64;

/// Where a log lacks records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Damage {
    /// Records within these offsets are missing, and the log continues behind them. Its tail may be missing, too.
    Gap(Range<Offset>),
    /// The log is intact, but it ends earlier than it did.
    Tail,
}

impl Damage {
    /// Reads an existing mark. An unreadable one still shows that the log is incomplete.
    pub(super) fn read(disk: &dyn Disk, dir: &Path) -> Self {
        let bytes = disk.read(&dir.join(MISSING_RECORDS), FILE_LEN_MAX).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let offset = |text: &str| text.parse().ok().filter(|offset| *offset >= 0).map(Offset);
        let gap = text.split_once(' ').and_then(|(start, end)| Some(offset(start)?..offset(end)?));
        gap.map_or(Self::Tail, Self::Gap)
    }

    /// The damage that covers both.
    fn merge(self, other: Self) -> Self {
        match (self, other) {
            (Self::Gap(one), Self::Gap(other)) => {
                Self::Gap(one.start.min(other.start)..one.end.max(other.end))
            }
            (Self::Tail, damage) | (damage, Self::Tail) => damage,
        }
    }
}

impl Log {
    /// Where the log lacks records, if it does.
    pub fn damage(&self) -> Option<&Damage> {
        self.damage.as_ref()
    }

    /// The offsets of its [`Damage::Gap`].
    pub fn gap(&self) -> Option<Range<Offset>> {
        match &self.damage {
            Some(Damage::Gap(gap)) => Some(gap.clone()),
            Some(Damage::Tail) | None => None,
        }
    }

    /// Marks the log as damaged.
    pub(crate) fn add_damage(&mut self, found: Damage) {
        let damage = self.damage.clone().unwrap_or(Damage::Tail).merge(found);
        self.set_damage(Some(damage));
    }

    /// Called when the gap is no longer a part of the partition's log. The log stays marked until it has caught up.
    pub fn close_gap(&mut self) {
        if self.gap().is_some() {
            self.set_damage(Some(Damage::Tail));
        }
    }

    /// Removes the mark, since the log has all records of the partition's leader.
    pub fn clear_damage(&mut self) {
        self.set_damage(None);
    }

    /// A failed write does not take the log out of use: segments are often removed by hand because the volume is full.
    fn set_damage(&mut self, damage: Option<Damage>) {
        if self.damage == damage {
            return;
        }

        let path = self.dir.join(MISSING_RECORDS);
        let stored = match &damage {
            Some(Damage::Gap(gap)) => {
                self.disk.write_atomically(&path, format!("{} {}", gap.start, gap.end).as_bytes())
            }
            Some(Damage::Tail) => self.disk.write_atomically(&path, &[]),
            None => self.disk.remove_file(&path).and_then(|()| self.disk.sync_dir(&self.dir)),
        };
        if let Some(error) = stored.err().filter(|error| error.kind() != ErrorKind::NotFound) {
            tracing::error!(file = %path.display(), %error, "cannot store whether this replica lacks records");
        }
        self.damage = damage;
    }

    /// Ends a rolled segment with its last whole batch, if the log has it. Otherwise reads and truncations of it would fail.
    pub(crate) fn recover_shortened_segment(&mut self, base_offset: Offset) -> Result<(), StorageError> {
        let index =
            self.segment_sizes().take(self.segment_count() - 1).position(|(other, _)| other == base_offset);
        index.map_or(Ok(()), |index| self.rebuild_indexes(index))
    }

    /// The base offset and the size of each segment, ascending.
    pub(crate) fn segment_sizes(&self) -> impl Iterator<Item = (Offset, u32)> {
        self.segments.as_slice().iter().map(|segment| (segment.base_offset(), segment.size()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merged_damage_covers_all_gaps() {
        let gap = |start, end| Damage::Gap(Offset(start)..Offset(end));

        assert_eq!(gap(7, 9).merge(gap(2, 4)), gap(2, 9));
        assert_eq!(gap(2, 4).merge(Damage::Tail), gap(2, 4));
        assert_eq!(Damage::Tail.merge(gap(2, 4)), gap(2, 4));
    }
}
