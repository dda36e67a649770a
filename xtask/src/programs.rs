//! Builds the programs of this workspace that xtask runs.

use std::path::PathBuf;
use std::process::Command;

use crate::shell;

/// Cargo's profile for binaries that users get.
pub(crate) const PROFILE_OF_RELEASES: &str = "dist";

/// The features of `ottla-cli` that these binaries have, and a quick build leaves out.
pub(crate) const FEATURES_OF_RELEASES: &str = "jemalloc";

/// The purpose of a build, which decides about optimisation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum For {
    /// For a person who needs only this program, and for the long run.
    Person,
    /// For the gate, whose tests have built all libraries already. Building a release would take longer than it saves.
    Ci,
}

/// Cargo with clippy as the compiler of our crates, so that one build serves lints, tests and judges.
///
/// `cargo clippy` shares nothing with a build, and would take half as long again.
pub(crate) fn linting_cargo() -> Command {
    let mut cargo = shell::cargo();
    cargo.env("RUSTC_WORKSPACE_WRAPPER", "clippy-driver").env("CLIPPY_ARGS", "-Dwarnings");
    cargo
}

/// Lints and builds all libraries, programs, examples and tests.
pub(crate) fn build_all() -> anyhow::Result<()> {
    shell::run(build_programs().args(["--tests", "--keep-going"]))
}

/// Checks that Ottla compiles by itself. A build of the workspace gives it the features that only tests enable.
pub(crate) fn check_product() -> anyhow::Result<()> {
    shell::run(shell::cargo().args(["check", "--locked", "--package", "ottla-cli"]))
}

/// With examples, cargo chooses the features of dependencies as for tests, and so shares their build.
fn build_programs() -> Command {
    let mut cargo = linting_cargo();
    cargo.args(["build", "--locked", "--workspace", "--bins", "--examples"]);
    cargo
}

/// A program that must be fast to be useful.
pub(crate) fn release(package: &'static str, product: For) -> anyhow::Result<Command> {
    build("release", &["--release"], package, product)
}

/// A program that mostly waits for others.
pub(crate) fn tool(package: &'static str, product: For) -> anyhow::Result<Command> {
    build("debug", &[], package, product)
}

/// The option that gives a judge the binary of Ottla; none if its arguments name a binary.
pub(crate) fn ottla_option(product: For, arguments: &[impl AsRef<str>]) -> anyhow::Result<Option<String>> {
    if arguments.iter().any(|word| word.as_ref().starts_with("--ottla")) {
        return Ok(None);
    }
    Ok(Some(format!("--ottla={}", ottla(product)?.display())))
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
    let profile = match product {
        For::Person => {
            shell::run(shell::cargo().args(["build", "--locked", "--package", package]).args(flags))?;
            profile
        }
        For::Ci => {
            shell::run(build_programs().arg("--quiet"))?;
            "debug"
        }
    };
    let mut program = Command::new(shell::target_dir().join(profile).join(package));
    program.current_dir(shell::root());
    Ok(program)
}
