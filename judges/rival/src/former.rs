//! Binaries of Ottla's earlier commits.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use crate::install::{lock, online};
use crate::run;

/// Where the binary of a commit is kept: beside the work directory of a test suite, so that all suites share it.
pub fn former_binary(work: &Path, commit: &str) -> PathBuf {
    work.with_file_name("releases").join(format!("ottla-{commit}"))
}

/// Builds the binary of a commit of this repository, unless it is there. The path must be absolute. An interrupted build continues.
pub fn build_commit(commit: &str, binary: &Path) -> anyhow::Result<()> {
    let _lock = lock(commit)?;
    if binary.exists() {
        return Ok(());
    }
    eprintln!("building commit {commit}, once");
    let source = binary.with_added_extension("source");
    let archive = source.join("source.tar");
    fs::create_dir_all(&source)?;
    let mut git = Command::new("git");
    git.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
        .args(["archive", commit, "-o"])
        .arg(&archive);
    run(&mut git).with_context(|| {
        format!("commit {commit} needs the history of the repository, or its binary as {}", binary.display())
    })?;
    run(Command::new("tar").arg("-xf").arg(&archive).current_dir(&source))?;
    let mut cargo = online("cargo");
    cargo.args(["build", "--locked", "--package", "ottla-cli", "--target-dir", "target"]);
    // Release 4a38489d has queries only with this feature.
    if fs::read_to_string(source.join("crates/cli/Cargo.toml"))?.contains("\nfull = ") {
        cargo.args(["--features", "full"]);
    }
    run(cargo.env("CARGO_INCREMENTAL", "0").env("CARGO_PROFILE_DEV_DEBUG", "false").current_dir(&source))?;
    fs::rename(source.join("target/debug/ottla"), binary)?;
    Ok(fs::remove_dir_all(source)?)
}
