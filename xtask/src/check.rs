//! `cargo xtask check`: the shards of the long run that no test suite runs.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use crate::{deny, fuzz, package, shell};

#[derive(Debug, Args)]
pub(crate) struct Options {
    check: Check,
    /// The binary of Ottla
    #[arg(long, value_name = "FILE")]
    ottla: PathBuf,
    /// The seed of the fuzzers
    #[arg(long, default_value_t = 1)]
    seed: u32,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Check {
    Package,
    Rustdoc,
    Fuzz,
    Licences,
    Advisories,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    match options.check {
        Check::Package => package::smoke(&options.ottla),
        Check::Rustdoc => rustdoc(),
        Check::Fuzz => fuzz::smoke(options.seed),
        Check::Licences => deny::licences(),
        Check::Advisories => advisories(),
    }
}

fn rustdoc() -> anyhow::Result<()> {
    let mut cargo = shell::cargo();
    cargo.args(["doc", "--locked", "--workspace", "--no-deps", "--keep-going"]);
    shell::run(cargo.env("RUSTDOCFLAGS", "-D warnings").env("CARGO_INCREMENTAL", "0"))
}

fn advisories() -> anyhow::Result<()> {
    if !deny::fetch_advisories()? {
        eprintln!("not run: the advisory database cannot be downloaded");
        std::process::exit(shell::NOT_RUN);
    }
    deny::advisories()
}
