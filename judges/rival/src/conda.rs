//! Programs from conda-forge.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::Context;

use crate::install;
use crate::process::{execute, execute_ok};

/// The time limit of a download from conda-forge.
const CONDA_TIMEOUT: Duration = Duration::from_secs(1800);

/// The machine's own program of this name, or else that of a package from conda-forge. It must tell its version.
pub fn own_or_from_conda(work: &Path, name: &str, package: &str) -> anyhow::Result<PathBuf> {
    let environment = work.join(name);
    let fetched = environment.join("bin").join(name);
    for program in [PathBuf::from(name), fetched.clone()] {
        let tells_version = |word| {
            let mut version = Command::new(&program);
            version.arg(word);
            execute_ok(version, "").is_ok()
        };
        if ["--version", "version"].into_iter().any(tells_version) {
            return Ok(program);
        }
    }
    from_conda(&environment, &[package])
        .with_context(|| format!("this needs {name}, or micromamba to fetch it"))?;
    Ok(fetched)
}

/// Installs packages from conda-forge in a folder of their own.
pub fn from_conda(environment: &Path, packages: &[&str]) -> anyhow::Result<()> {
    let _lock = install::lock("conda")?;
    let mut create = install::online("micromamba");
    create.args(["create", "--yes", "--quiet", "--channel", "conda-forge", "--prefix"]).arg(environment);
    create.args(packages);
    execute(create, "", CONDA_TIMEOUT)?.ok().map(drop)
}
