//! The location of a segment's file: disk, directory and name.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_io::{Disk, DiskFile, OpenMode};

use crate::error::DiskError;
use crate::failed_sync;
use crate::paths::{FileName, FileState};

/// Location of a file. A node has three for every segment, so it is small; the path is built when it is needed.
#[derive(Debug, Clone)]
pub struct Place {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: Arc<Path>,
    name: FileName,
}

impl Place {
    /// The file `name` in `dir`.
    pub fn new(disk: Arc<dyn Disk>, dir: Arc<Path>, name: FileName) -> Self {
        Self { disk, dir, name }
    }

    /// Another file of the same directory.
    pub fn sibling(&self, name: FileName) -> Self {
        Self { name, ..self.clone() }
    }

    /// Its name.
    pub fn name(&self) -> FileName {
        self.name
    }

    /// Its whole path.
    pub fn path(&self) -> PathBuf {
        self.name.in_dir(&self.dir)
    }

    /// Opens it.
    pub fn open(&self, mode: OpenMode) -> Result<Arc<dyn DiskFile>, DiskError> {
        self.disk.open(&self.path(), mode).map_err(|source| self.failed("open", source))
    }

    /// Whether it exists.
    pub fn exists(&self) -> Result<bool, DiskError> {
        self.disk.exists(&self.path()).map_err(|source| self.failed("look for", source))
    }

    /// Renames the file to the suffix of `state`. Returns `false` if it is missing; the new name is used nevertheless.
    pub fn rename(&mut self, state: FileState) -> Result<bool, DiskError> {
        let from = self.path();
        let to = FileName { state, ..self.name };
        let renamed = match self.disk.rename(&from, &to.in_dir(&self.dir)) {
            Ok(()) => true,
            Err(error) if error.kind() == io::ErrorKind::NotFound => false,
            Err(source) => return Err(DiskError { action: "rename", path: from, source }),
        };
        self.name = to;
        Ok(renamed)
    }

    /// Removes the file. Returns `false` if it is missing.
    pub fn remove(&self) -> Result<bool, DiskError> {
        match self.disk.remove_file(&self.path()) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(source) => Err(self.failed("remove", source)),
        }
    }

    /// Notes for the next process that a sync of this file has failed.
    pub(crate) fn note_failed_sync(&self) {
        failed_sync::note(&*self.disk, &self.dir);
    }

    /// Follows a rename of the directory.
    pub fn set_dir(&mut self, dir: Arc<Path>) {
        self.dir = dir;
    }

    /// Adds the path to an error of the operating system.
    pub fn failed(&self, action: &'static str, source: io::Error) -> DiskError {
        DiskError { action, path: self.path(), source }
    }
}
