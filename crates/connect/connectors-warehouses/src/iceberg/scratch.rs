//! Files on the node's disk that have no name, so that they go with the task, however it ends.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Arc;

use ottla_connect_core::TaskError;

use super::keys::WORK_DIRECTORY;

/// A directory for such files.
#[derive(Debug, Clone)]
pub(super) struct Scratch(pub(super) Arc<Path>);

impl Scratch {
    pub(super) fn file(&self) -> io::Result<File> {
        let path = self.0.join(super::unique_name());
        let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
        fs::remove_file(path)?;
        Ok(file)
    }

    /// The user can make room while the task waits.
    pub(super) fn failed(&self, error: &io::Error) -> TaskError {
        let directory = self.0.display();
        TaskError::retriable(format!(
            "cannot store files in {directory}: {error}; free some space there, or set {WORK_DIRECTORY}"
        ))
    }
}
