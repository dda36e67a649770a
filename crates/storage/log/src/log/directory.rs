//! The path of a log's directory, shared with jobs that sync it without the log's lock.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use ottla_io::Disk;

use crate::error::DiskError;

/// The current path: the directory may be renamed while its files are synced.
#[derive(Debug, Clone)]
pub(super) struct LogDirectory(Arc<Mutex<Arc<Path>>>);

impl LogDirectory {
    pub(super) fn new(path: Arc<Path>) -> Self {
        Self(Arc::new(Mutex::new(path)))
    }

    pub(super) fn path(&self) -> Arc<Path> {
        Arc::clone(&self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Renames the directory. Concurrent calls of `path` wait and get the new name.
    pub(super) fn rename(&self, disk: &dyn Disk, to: &Arc<Path>) -> Result<(), DiskError> {
        let mut path = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        disk.rename(&path, to).map_err(|source| DiskError {
            action: "rename",
            path: path.to_path_buf(),
            source,
        })?;
        *path = Arc::clone(to);
        Ok(())
    }

    /// Makes the names of its files durable.
    pub(super) fn sync(&self, disk: &dyn Disk) -> Result<(), DiskError> {
        let mut path = self.path();
        loop {
            let synced = sync_dir(disk, &path);
            let latest = self.path();
            if synced.is_ok() || latest == path {
                return synced;
            }
            path = latest;
        }
    }
}

pub(super) fn sync_dir(disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
    disk.sync_dir(dir).map_err(|source| DiskError { action: "sync", path: dir.to_owned(), source })
}
