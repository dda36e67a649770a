//! Damaged and truncated log files that are kept for the operator.
//!
//! The folder is within the partition's directory, so that the files are deleted with their topic. A file is named
//! `BASE_OFFSET.MILLISECONDS.log`, or `BASE_OFFSET.MILLISECONDS.truncated.log`.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use ottla_io::{Disk, OpenMode};
use ottla_record::{Offset, Timestamp};

use crate::error::DiskError;
use crate::paths::QUARANTINE;
use crate::segment::SegmentReader;

pub(crate) const TRUNCATED: &str = ".truncated.log";

/// A file in a quarantine. The oldest one sorts first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuarantinedFile {
    /// When it was put there.
    pub time: Timestamp,
    /// Its path.
    pub path: PathBuf,
    /// Its size.
    pub bytes: u64,
    /// Whether it has committed records that were truncated, and so may be their last copy.
    pub is_truncated: bool,
}

/// The quarantined files of the partition with this directory.
pub fn list(disk: &dyn Disk, dir: &Path) -> Vec<QuarantinedFile> {
    let folder = dir.join(QUARANTINE);
    let entries = disk.list(&folder).unwrap_or_default();
    let files = entries.into_iter().filter_map(|entry| {
        let time = entry.name.strip_suffix(".log")?.split('.').nth(1)?;
        Some(QuarantinedFile {
            time: Timestamp(time.parse().ok()?),
            path: folder.join(&entry.name),
            bytes: entry.len,
            is_truncated: entry.name.ends_with(TRUNCATED),
        })
    });
    files.collect()
}

pub(crate) fn file_name(base_offset: Offset, now: Timestamp, suffix: &str) -> String {
    format!("{:020}.{}{suffix}", base_offset.0, now.0)
}

/// Keeps a log file that is about to be replaced. A failure does not prevent the repair.
pub(crate) fn keep(reader: &SegmentReader, now: Timestamp) {
    let place = reader.place();
    let folder = place.dir.join(QUARANTINE);
    let path = folder.join(file_name(place.name().offset, now, ".log"));
    let keep = || {
        // The first check keeps the directory of a deleted partition from being created again.
        if !place.disk.exists(&place.dir)? || place.disk.exists(&path)? {
            return Ok(());
        }
        place.disk.create_dir_all(&folder)?;
        if place.disk.link(&place.path(), &path).is_err() {
            let copy = place.disk.open(&path, OpenMode::Create)?;
            reader.copy_to(0..reader.size(), &*copy, 0).map_err(|error| error.source)?;
            copy.sync()?;
        }
        place.disk.sync_dir(&folder)
    };

    let kept: io::Result<()> = keep();
    match kept {
        Ok(()) => tracing::warn!(file = %path.display(), "kept a damaged segment in quarantine"),
        Err(error) => {
            tracing::warn!(file = %path.display(), %error, "cannot keep a damaged segment in quarantine");
            let _ = place.disk.remove_file(&path);
        }
    }
}

/// Removes the quarantine of the partition with this directory.
pub(crate) fn clear(disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
    let path = dir.join(QUARANTINE);
    match disk.remove_dir_all(&path) {
        Err(source) if source.kind() != ErrorKind::NotFound => {
            Err(DiskError { action: "remove", path, source })
        }
        _ => Ok(()),
    }
}
