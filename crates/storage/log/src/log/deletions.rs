//! Deleted files: renamed at once, removed after `file.delete.delay.ms`.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_io::Disk;
use ottla_record::Timestamp;

use crate::error::DiskError;
use crate::paths::FileName;

/// Tolerated difference between clock readings of different threads. If the clock is set back by more, deleted files
/// are removed at once.
const SLACK_MS: i64 = 600_000;

/// Start of the period for which something that is deleted now is kept.
pub(crate) fn stay_from(now: Timestamp) -> Timestamp {
    Timestamp(now.0.saturating_sub(SLACK_MS))
}

/// Files that already bear the `.deleted` suffix.
///
/// They are not stored: after a restart, loading removes all files with the suffix.
#[derive(Debug, Default)]
pub(super) struct Deletions {
    queue: VecDeque<Pending>,
}

#[derive(Debug)]
struct Pending {
    /// The period for which they are kept. They are removed after it, and also before it if the clock was set back.
    stay: Range<Timestamp>,
    names: Vec<FileName>,
}

impl Deletions {
    pub(super) fn push(&mut self, stay: Range<Timestamp>, names: Vec<FileName>) {
        if !names.is_empty() {
            self.queue.push_back(Pending { stay, names });
        }
    }

    /// When the first files may go.
    pub(super) fn next_due(&self) -> Option<Timestamp> {
        self.queue.iter().map(|pending| pending.stay.end).min()
    }

    pub(super) fn take_due(&mut self, now: Timestamp) -> Vec<FileName> {
        let mut names = Vec::new();
        self.queue.retain_mut(|pending| {
            let due = !pending.stay.contains(&now);
            if due {
                names.append(&mut pending.names);
            }
            !due
        });
        names
    }
}

/// Removes deleted files; runs without the log's lock.
#[derive(Debug)]
#[must_use = "the files stay until the job is run"]
pub struct DeletionJob {
    disk: Arc<dyn Disk>,
    paths: Vec<PathBuf>,
}

impl DeletionJob {
    pub(super) fn new(disk: Arc<dyn Disk>, dir: &Path, names: &[FileName]) -> Self {
        Self { disk, paths: names.iter().map(|name| name.in_dir(dir)).collect() }
    }

    /// Number of files.
    pub fn len(&self) -> usize {
        self.paths.len()
    }

    /// Whether there is nothing to remove.
    pub fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Removes the files; a missing file is no error. Tries all and returns the first failure.
    pub fn run(self) -> Result<(), DiskError> {
        let mut result = Ok(());
        for path in self.paths {
            match self.disk.remove_file(&path) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(source) => result = result.and(Err(DiskError { action: "remove", path, source })),
            }
        }
        result
    }
}
