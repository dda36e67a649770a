//! `cargo xtask deny`: runs cargo-deny with `deny.toml`, including advisories.

use std::process::Command;

use crate::shell;

/// The version that is built, into a folder of its own, if cargo-deny is missing.
const VERSION: &str = "0.20.2";

pub(crate) fn run() -> anyhow::Result<()> {
    licences()?;
    // Advisories come last, since their list must be downloaded.
    advisories()
}

pub(crate) fn licences() -> anyhow::Result<()> {
    shell::run(cargo_deny()?.args(["check", "licenses", "bans"]))
}

pub(crate) fn advisories() -> anyhow::Result<()> {
    shell::run(cargo_deny()?.args(["check", "advisories"]))
}

/// Returns whether the advisory database could be downloaded.
pub(crate) fn fetch_advisories() -> anyhow::Result<bool> {
    Ok(cargo_deny()?.args(["fetch", "db"]).status()?.success())
}

fn cargo_deny() -> anyhow::Result<Command> {
    let tools = shell::target_dir().join("tools");
    let program = tools.join("bin").join("cargo-deny");
    if !program.exists() {
        let mut install = shell::cargo();
        install
            .args(["install", "--locked", "--debug", "cargo-deny", "--version", VERSION, "--root"])
            .arg(&tools);
        shell::run(install.env("CARGO_PROFILE_DEV_DEBUG", "false"))?;
    }

    let mut command = Command::new(program);
    command.current_dir(shell::root());
    Ok(command)
}
