//! What `ottla recover` needs of a log: a start that moves down again, and a copy of records before they are cut off.

use std::path::PathBuf;

use ottla_io::OpenMode;
use ottla_record::{LeaderEpoch, Offset, Timestamp};

use super::Log;
use super::error::StorageError;
use crate::error::DiskError;
use crate::leader_epoch::EpochEntry;
use crate::paths::{FileKind, FileName, PartitionDirState, QUARANTINE, REJOINED, partition_dir_name};
use crate::repair::quarantine;

impl Log {
    /// Lets a tiered log start where `epochs` do, which are its own and those of older remote segments. Returns whether it moved.
    ///
    /// The next checkpoint of the log directory makes the new start durable.
    pub fn lower_log_start_offset(&mut self, epochs: &[EpochEntry]) -> Result<bool, StorageError> {
        self.check_usable()?;
        let start = epochs.first().map_or(self.log_start_offset, |first| first.start_offset);
        if start >= self.log_start_offset || !self.config.tiering.may_be_remote() {
            return Ok(false);
        }
        self.leader_epochs.replace(epochs);
        let flushed = self.leader_epochs.flush().map_err(StorageError::from);
        self.poison_on_failure(flushed)?;
        self.log_start_offset = start;
        self.update_first_unstable_offset();
        Ok(true)
    }

    /// Whether records of this epoch are from before `ottla recover rejoin`. In doubt they are.
    pub fn predates_rejoin(&self, epoch: LeaderEpoch) -> bool {
        match self.disk.read(&self.dir.join(REJOINED), 32) {
            Ok(text) => String::from_utf8_lossy(&text).parse().ok().is_none_or(|last: i32| epoch.0 <= last),
            Err(error) => error.kind() != std::io::ErrorKind::NotFound,
        }
    }

    /// An upper bound for the bytes that [`Log::save_tail`] keeps.
    pub fn tail_bytes(&self, start: Offset) -> u64 {
        let tail = &self.segments.as_slice()[self.segments.floor(start).unwrap_or(0)..];
        tail.iter().map(|segment| u64::from(segment.size())).sum()
    }

    /// Copies the batches from `start` on to a stray directory beside the log, and returns it. The log stays usable if that fails.
    pub fn save_tail(&mut self, start: Offset) -> Result<PathBuf, StorageError> {
        self.check_usable()?;
        // Another attempt for the same records overwrites what this one leaves.
        let epoch = self.latest_epoch().map_or(0, |epoch| epoch.0);
        let unique = (epoch as u128) << 96 ^ (start.0 as u128) << 48 ^ self.log_end_offset.0 as u128;
        let dir =
            self.dir.with_file_name(partition_dir_name(&self.partition, PartitionDirState::Stray, unique));
        self.copy_tail(start, dir, |first| FileName::live(first, FileKind::Log).to_string())
    }

    /// Copies the batches from `start` on to the partition's quarantine, and returns its folder. The log stays usable if that fails.
    pub fn quarantine_tail(&mut self, start: Offset, now: Timestamp) -> Result<PathBuf, StorageError> {
        self.check_usable()?;
        self.damage.has_quarantine = true;
        self.copy_tail(start, self.dir.join(QUARANTINE), |first| {
            quarantine::file_name(first, now, quarantine::TRUNCATED)
        })
    }

    fn copy_tail(
        &mut self,
        start: Offset,
        dir: PathBuf,
        name: impl Fn(Offset) -> String,
    ) -> Result<PathBuf, StorageError> {
        let failed = |source| DiskError { action: "save records in", path: dir.clone(), source };
        self.disk.create_dir_all(&dir).map_err(failed)?;
        for index in self.segments.floor(start).unwrap_or(0)..self.segments.as_slice().len() {
            let (first, from) = self.query_segment_and_release(index, |segment| {
                let first = segment.translate_offset(start.max(segment.base_offset()))?;
                Ok((first, segment.reopened().reader()?))
            })?;
            let Some(first) = first else { continue };
            let path = dir.join(name(first.base_offset));

            // An earlier attempt may have left a link, through which a copy would overwrite the segment.
            if self.disk.exists(&path).map_err(failed)? {
                self.disk.remove_file(&path).map_err(failed)?;
            }
            // A truncation deletes later segments without changing them, so a log of any size is saved by copying one segment.
            let segment = &self.segments.as_slice()[index];
            if segment.base_offset() > start && self.disk.link(&segment.log_place().path(), &path).is_ok() {
                from.place().open(OpenMode::Read)?.sync().map_err(failed)?;
                continue;
            }

            let to = self.disk.open(&path, OpenMode::Create).map_err(failed)?;
            from.copy_to(first.position..from.size(), &*to, 0)?;
            to.sync().map_err(failed)?;
        }
        dir.ancestors().take(2).try_for_each(|dir| self.disk.sync_dir(dir)).map_err(failed)?;
        Ok(dir)
    }
}
