//! Closing a log, taking it out of use, and renaming its directory.

use std::path::Path;
use std::sync::Arc;

use ottla_record::Timestamp;

use super::Log;
use super::directory::sync_dir;
use super::error::{PoisonedError, StorageError};
use crate::paths::{PartitionDir, PartitionDirState};
use crate::segment::Segment;

impl Log {
    /// Flushes and closes the log, so that it can be opened without recovery. Its offsets can still be read; all other
    /// calls return that it is out of use.
    ///
    /// After an error, or if the log was out of use before, the next start must recover it.
    pub fn close(&mut self, now: Timestamp) -> Result<(), StorageError> {
        self.flush(now)?;
        let closed = self.close_files();
        self.poison_on_failure(closed)?;
        self.retire_from_use("it was closed");
        Ok(())
    }

    fn close_files(&mut self) -> Result<(), StorageError> {
        self.leave_journal()?;
        let has_new_snapshot = self.producers.take_snapshot()?.is_some();
        for segment in self.segments.as_mut_slice() {
            segment.close()?;
        }
        self.leader_epochs.flush()?;
        self.write_topic_id()?;
        // A node closes thousands of logs that were never used.
        if self.touched || has_new_snapshot {
            sync_dir(&*self.disk, &self.dir)?;
        }
        Ok(())
    }

    /// Takes the log out of use because another log of its log directory failed.
    pub fn take_out_of_use(&mut self, cause: &str) {
        let dir = self.dir.to_path_buf();
        self.poison.get_or_insert_with(|| PoisonedError { dir, cause: cause.to_owned(), is_retired: false });
    }

    /// Takes the log out of use without a failure.
    pub(crate) fn retire_from_use(&mut self, cause: &str) {
        let dir = self.dir.to_path_buf();
        self.poison.get_or_insert_with(|| PoisonedError { dir, cause: cause.to_owned(), is_retired: true });
    }

    /// Closes the files of a log that is out of use, without writing to them. Its space then comes back with their removal, even
    /// if the log itself is still referenced.
    pub(crate) fn drop_files(&mut self) {
        self.segments.as_mut_slice().iter_mut().for_each(Segment::drop_files);
        self.unsynced.forget_files();
    }

    /// Renames the log's directory within the log directory: to `-delete`, to `-stray`, or from `-future` to the
    /// partition's name.
    ///
    /// The rename is durable when this returns. Slices that were handed out stay readable.
    pub fn rename_dir(&mut self, name: &str) -> Result<(), StorageError> {
        self.rename_dir_unsynced(name)?;
        let synced = self.sync_parent_dir();
        self.poison_on_failure(synced)
    }

    /// Renames the directory without making it durable: to rename many, sync the log directory once afterwards.
    pub(crate) fn rename_dir_unsynced(&mut self, name: &str) -> Result<(), StorageError> {
        self.check_usable()?;
        let renamed = self.move_dir(name);
        self.poison_on_failure(renamed)
    }

    fn move_dir(&mut self, name: &str) -> Result<(), StorageError> {
        let to: Arc<Path> = self.dir.with_file_name(name).into();
        if to == self.dir {
            return Ok(());
        }
        self.segments_version += 1;
        let is_deleted = PartitionDir::parse(name).is_some_and(|dir| dir.state == PartitionDirState::Delete);
        if !is_deleted {
            // A deleted log is never opened again, so nothing is written to a volume that may be full.
            self.leader_epochs.flush()?;
        }
        self.shared_dir.rename(&*self.disk, &to)?;
        for segment in self.segments.as_mut_slice() {
            segment.set_dir(&to);
        }
        self.leader_epochs.set_dir(Arc::clone(&to));
        self.producers.set_dir(Arc::clone(&to));
        self.dir = to;
        Ok(())
    }
}
