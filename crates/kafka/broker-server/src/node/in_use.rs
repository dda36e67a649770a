//! Refuses log directories that another node uses. This check comes before sockets are bound, since an error about a port in use
//! would hide the cause.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use ottla_config::ServerConfig;
use ottla_io::Disk;
use ottla_log::paths::LOCK;

/// Another node uses a log directory.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a node already runs on {}{}; stop that node first, or use another directory", dir.display(), process_text(*process))]
pub struct InUseError {
    /// The log directory.
    pub dir: PathBuf,
    /// Process id of the node, if it is known.
    pub process: Option<u32>,
}

fn process_text(process: Option<u32>) -> String {
    process.map_or_else(String::new, |process| format!(", as process {process}"))
}

/// Refuses the directories of a node that runs.
pub(super) fn check(disk: &dyn Disk, config: &ServerConfig) -> Result<(), InUseError> {
    let dirs: BTreeSet<&String> = config.log_dirs.iter().chain([&config.metadata_log_dir]).collect();
    for dir in dirs.into_iter().map(Path::new) {
        let lock = dir.join(LOCK);
        // Other errors of a directory are reported when it is opened.
        if disk.is_locked(&lock).unwrap_or(false) {
            return Err(InUseError { dir: dir.to_owned(), process: disk.lock_owner(&lock) });
        }
    }
    Ok(())
}
