//! The node that still runs on the log directories.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use ottla_config::ServerConfig;
use ottla_io::{Disk, RealDisk};
use ottla_log::paths::LOCK;

/// A process that has locked a log directory.
#[derive(Debug)]
pub(super) struct RunningNode {
    dir: String,
    /// Unknown if it runs in another container.
    process: Option<u32>,
}

impl RunningNode {
    pub(super) fn find(config: &ServerConfig) -> Option<Self> {
        let mut dirs = config.log_dirs.iter().chain([&config.metadata_log_dir]);
        let dir = dirs.find(|dir| RealDisk.is_locked(&Path::new(dir).join(LOCK)).unwrap_or(false))?;
        Some(Self { dir: dir.clone(), process: RealDisk.lock_owner(&Path::new(dir).join(LOCK)) })
    }

    /// Its environment variables; none if another user started it.
    pub(super) fn environment(&self) -> BTreeMap<String, String> {
        let Some(process) = self.process else { return BTreeMap::new() };
        let variables = fs::read(format!("/proc/{process}/environ")).unwrap_or_default();
        let variables = variables.split(|byte| *byte == 0).map(String::from_utf8_lossy);
        let pairs = variables.filter_map(|variable| {
            let (name, value) = variable.split_once('=')?;
            Some((name.to_owned(), value.to_owned()))
        });
        pairs.collect()
    }

    /// The user that it runs as.
    pub(super) fn user(&self) -> Option<u32> {
        let metadata = fs::metadata(format!("/proc/{}", self.process?)).ok()?;
        Some(metadata.uid())
    }
}

impl fmt::Display for RunningNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "A node still runs on {}", self.dir)?;
        if let Some(process) = self.process {
            write!(f, ", as process {process}")?;
        }
        f.write_str(". This does not affect the check. Stop that node before you start another one there.")
    }
}
