//! The file `failed-sync`, which tells the next process that a sync of this partition's files has failed.
//!
//! After a failed sync, the kernel may count pages as written that are not on the disk. They can be read and their
//! checksums are right, but no later sync writes them, and a power loss loses them. So recovery writes all records
//! again if it finds the file. A power loss makes that unnecessary, so the file itself is never synced.

use std::io;
use std::path::Path;

use ottla_io::{Disk, OpenMode};

use crate::error::DiskError;
use crate::paths::FAILED_SYNC;

/// Creates the file in a partition's directory. A failure is ignored.
pub(crate) fn note(disk: &dyn Disk, dir: &Path) {
    if let Err(error) = disk.open(&dir.join(FAILED_SYNC), OpenMode::Create) {
        tracing::error!(dir = %dir.display(), %error, "cannot record that a sync has failed; records may be lost in a power failure");
    }
}

/// Removes the file if it exists.
pub(crate) fn forget(disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
    let path = dir.join(FAILED_SYNC);
    match disk.remove_file(&path) {
        Err(source) if source.kind() != io::ErrorKind::NotFound => {
            Err(DiskError { action: "remove", path, source })
        }
        _ => Ok(()),
    }
}
