//! Packages of Debian besides those of the databases.

use std::process::{Command, Stdio};

use ottla_rival::install::packages_unless;

/// Installs a package if it is missing.
pub(super) fn install(package: &str) -> anyhow::Result<()> {
    let mut status = Command::new("dpkg");
    status.args(["-s", package]).stdout(Stdio::null()).stderr(Stdio::null());
    packages_unless(|| status.status().is_ok_and(|status| status.success()), &[package])
}
