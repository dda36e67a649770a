//! The sandbox of a run, with the nodes' network and disks.

use std::ffi::OsString;
use std::path::Path;

use ottla_rival::sandbox;
pub(crate) use ottla_rival::sandbox::claim_directory;

use crate::{disk, network};

/// Returns whether the program has succeeded in the sandbox.
pub(crate) fn run_inside(dir: &Path, arguments: impl IntoIterator<Item = OsString>) -> anyhow::Result<bool> {
    // A process that waits for a frozen file system cannot be killed, so the first process thaws all before it ends.
    let thaw = format!(
        "for disk in {}/*/; do mountpoint -q $disk && fsfreeze -u $disk 2>/dev/null; done",
        disk::ROOT
    );
    sandbox::run_inside(dir, arguments, &thaw)
}

/// Prepares the sandbox from within.
pub(crate) fn furnish() -> anyhow::Result<()> {
    sandbox::furnish()?;
    network::lay_out()
}
