//! Binaries of Ottla's earlier commits.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Context;

use crate::files::renew;
use crate::install::online;
use crate::run;

/// Builds the binary of a commit of this repository, unless it is there. The path must be absolute.
pub fn build_commit(commit: &str, binary: &Path) -> anyhow::Result<()> {
    if binary.exists() {
        return Ok(());
    }
    eprintln!("building commit {commit}, once");
    let source = binary.with_added_extension("source");
    let archive = source.join("source.tar");
    renew(&source)?;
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
    run(cargo.env("CARGO_INCREMENTAL", "0").current_dir(&source))?;
    fs::rename(source.join("target/debug/ottla"), binary)?;
    Ok(fs::remove_dir_all(source)?)
}
