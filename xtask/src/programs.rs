//! Builds the programs of this workspace that xtask runs.

use std::path::PathBuf;
use std::process::Command;

use crate::shell;

/// Cargo's profile for binaries that users get.
pub(crate) const PROFILE_OF_RELEASES: &str = "dist";

/// The features of `ottla-cli` that these binaries have, and a quick build leaves out.
pub(crate) const FEATURES_OF_RELEASES: &str = "jemalloc,full";

/// The feature that CI adds to the binary that the judges run.
pub(crate) const FULL: &str = "ottla-cli/full";

/// The purpose of a build, which decides about optimisation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum For {
    /// For a person who needs only this program.
    Person,
    /// For `ci`, whose tests have built all libraries already. Building a release would take longer than it saves.
    Ci,
}

/// A program that must be fast to be useful.
pub(crate) fn release(package: &'static str, product: For) -> anyhow::Result<Command> {
    build("release", &["--release"], package, product)
}

/// A program that mostly waits for others.
pub(crate) fn tool(package: &'static str, product: For) -> anyhow::Result<Command> {
    build("debug", &[], package, product)
}

/// The binary of Ottla.
pub(crate) fn ottla(product: For) -> anyhow::Result<PathBuf> {
    // Measured memory is to be that of a release.
    let program = build("release", &["--release", "--features", FEATURES_OF_RELEASES], "ottla-cli", product)?;
    Ok(PathBuf::from(program.get_program()).with_file_name("ottla"))
}

/// The binary of Ottla as users get it. It is the fastest one, and takes the longest to build.
pub(crate) fn ottla_for_users() -> anyhow::Result<PathBuf> {
    let mut cargo = shell::cargo();
    cargo.args(["build", "--locked", "--package", "ottla-cli", "--profile", PROFILE_OF_RELEASES]);
    cargo.args(["--features", FEATURES_OF_RELEASES]);
    shell::run(&mut cargo)?;
    Ok(shell::target_dir().join(PROFILE_OF_RELEASES).join("ottla"))
}

/// Builds a package whose binary has its name, and returns the command that runs it.
fn build(profile: &str, flags: &[&str], package: &'static str, product: For) -> anyhow::Result<Command> {
    let mut cargo = shell::cargo();
    let profile = match product {
        For::Person => {
            cargo.args(["build", "--locked", "--package", package]).args(flags);
            profile
        }
        // With examples, cargo chooses the features of dependencies as for tests, and so reuses their build. The feature rebuilds
        // only the binary of Ottla.
        For::Ci => {
            cargo.args([
                "build",
                "--locked",
                "--workspace",
                "--bins",
                "--examples",
                "--quiet",
                "--features",
                FULL,
            ]);
            "debug"
        }
    };
    shell::run(&mut cargo)?;
    let mut program = Command::new(shell::target_dir().join(profile).join(package));
    program.current_dir(shell::root());
    Ok(program)
}
