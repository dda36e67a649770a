//! New logs without records.

use std::path::PathBuf;
use std::sync::Arc;

use ottla_io::Disk;

use super::{LogHandle, lock};
use crate::error::DiskError;
use crate::log::StorageError;

/// New logs of one directory. Their first appends would have to sync the log directory.
#[derive(Debug)]
#[must_use = "the first appends wait for what is not done here"]
pub struct CreatedLogs {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) dir: PathBuf,
    pub(super) logs: Vec<LogHandle>,
}

impl CreatedLogs {
    /// Makes the logs durable, so that their first appends need not. Call this without the manager's lock.
    ///
    /// # Errors
    ///
    /// If the disk fails, or has no room.
    pub fn anchor(self) -> Result<(), StorageError> {
        if self.logs.is_empty() {
            return Ok(());
        }
        // One sync is enough, since all their names are in the same directory.
        let synced = self.disk.sync_dir(&self.dir);
        synced.map_err(|source| DiskError { action: "sync", path: self.dir, source })?;
        for handle in self.logs {
            let mut log = lock(&handle);
            log.set_name_durable();
            match log.anchor() {
                // The log was deleted meanwhile.
                Err(error) if error.is_retired() => {}
                anchored => anchored?,
            }
        }
        Ok(())
    }
}
