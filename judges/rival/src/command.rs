//! Runs other programs, and raises the limit of open files.

use std::process::{self, Command};

use anyhow::{Context, bail};

/// Runs `command` to its end, and fails if its exit status is not 0.
pub fn run(command: &mut Command) -> anyhow::Result<()> {
    let program = command.get_program().to_string_lossy().into_owned();
    let status = command.status().with_context(|| format!("cannot start {program}; is it installed?"))?;
    if !status.success() {
        bail!("{program} ended with {status}");
    }
    Ok(())
}

/// Raises the limit of open files to `count`, or as far as this process may. Shells commonly start with a thousand.
pub fn allow_open_files(count: usize) -> anyhow::Result<()> {
    let own = process::id().to_string();
    let mut read = Command::new("prlimit");
    read.args(["--pid", &own, "--nofile", "--output", "HARD", "--noheadings", "--raw"]);
    let hard = String::from_utf8(read.output().context("cannot start prlimit")?.stdout)?;
    // It may also be the word "unlimited".
    let count = hard.trim().parse().map_or(count, |hard: usize| hard.min(count));
    run(Command::new("prlimit").args(["--pid", &own, &format!("--nofile={count}:")]))
}
