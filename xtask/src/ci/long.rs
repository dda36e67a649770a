//! `cargo xtask ci --long`: the checks that are too long for the gate, with an optimised binary.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, ensure};

use super::{JOBS, Options, Step, downloading, local};
use crate::programs::{self, For};
use crate::{chaos, company, conformance, deny, differential, fuzz, oracle, package, shell};

pub(super) const STEPS: &[Step] = &[
    local("release", |options| binary(options).map(drop)),
    local("package", |options| package::smoke(&binary(options)?)),
    local("docs", |_| rustdoc()),
    local("fuzz", |_| fuzz::smoke()),
    downloading("deny", |_| deny::run()),
    downloading("oracle", |options| judge(oracle::ask, options, ALL)),
    downloading("differential", |options| judge(differential::compare, options, ALL)),
    downloading("differential-4.4", |options| judge(differential::compare, options, &["--kafka", "4.4.0"])),
    downloading("chaos", |options| judge(chaos::judge, options, ALL)),
    downloading("pairs", |options| judge(chaos::judge, options, &["--pairs"])),
    downloading("company", |options| judge(company::judge, options, &["--seeds=200"])),
    downloading("zones", |options| {
        judge(chaos::judge, options, &["--cross-zone"])?;
        judge(chaos::judge, options, &["--cross-zone", "--pairs=50"])?;
        judge(company::judge, options, &["--cross-zone", "--seeds=50"])
    }),
    downloading("conformance-quick", |options| judge(conformance::judge, options, &["--quick", JOBS])),
    downloading("conformance", |options| judge(conformance::judge, options, &["--jobs=2"])),
    downloading("conformance-4.4", |options| {
        judge(conformance::judge, options, &["--kafka", "4.4.0", "tools", "mixed", "tiered", "java"])
    }),
];

/// Without arguments, a judge runs all its parts.
const ALL: &[&str] = &[];

const RESULTS: &str = "judges/long-run.tsv";

/// Runs all steps, also after one has failed. Each result is written at once, so that a run can be done in parts.
pub(super) fn run(steps: &[&Step], options: &Options) -> anyhow::Result<()> {
    let commit = shell::git(&["rev-parse", "--short=8", "HEAD"])?;
    let changes = shell::git(&["status", "--porcelain", "--", "crates", "Cargo.*"])?;
    let commit = format!("{}{}", commit.trim(), if changes.is_empty() { "" } else { " with changes" });
    let file = shell::root().join(RESULTS);
    let mut failed = Vec::new();
    for step in steps {
        let ended = step.timed(options);
        if let Err(error) = &ended.outcome {
            eprintln!("{error:#}");
            failed.push(step.name);
        }
        let result = if ended.outcome.is_ok() { "passed" } else { "failed" };
        let date = shell::output(Command::new("date").args(["-u", "+%F"]))?;
        let row = format!("{}\t{result}\t{}\t{commit}\t{}", step.name, date.trim(), ended.time.as_secs());
        let table = with_row(&fs::read_to_string(&file).unwrap_or_default(), &row);
        fs::write(&file, table).with_context(|| format!("cannot write {RESULTS}"))?;
    }
    ensure!(failed.is_empty(), "these steps have failed: {}", failed.join(", "));
    Ok(())
}

/// The table with the newest row of each step.
fn with_row(table: &str, new: &str) -> String {
    let rows = STEPS.iter().map(|Step { name, .. }| {
        let row = [new].into_iter().chain(table.lines()).find(|row| row.split('\t').next() == Some(name));
        row.map_or_else(|| format!("{name}\tnot run\t-\t-\t-\n"), |row| format!("{row}\n"))
    });
    format!("step\tresult\tdate\tcommit\tseconds\n{}", rows.collect::<String>())
}

fn binary(options: &Options) -> anyhow::Result<PathBuf> {
    match &options.ottla {
        Some(file) => file.canonicalize().with_context(|| format!("cannot find {}", file.display())),
        None => programs::ottla(For::Person),
    }
}

/// Runs a judge of the gate's build against the optimised binary.
fn judge(
    run: fn(For, &[String]) -> anyhow::Result<()>,
    options: &Options,
    arguments: &[&str],
) -> anyhow::Result<()> {
    let mut words = vec![format!("--ottla={}", binary(options)?.display())];
    words.extend(arguments.iter().map(|&word| word.to_owned()));
    run(For::Ci, &words)
}

fn rustdoc() -> anyhow::Result<()> {
    let mut cargo = shell::cargo();
    cargo.args(["doc", "--locked", "--workspace", "--no-deps", "--keep-going"]);
    shell::run(cargo.env("RUSTDOCFLAGS", "-D warnings"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partial_run_keeps_other_results() {
        let rows = ["release\tfailed", "docs\tpassed", "release\tpassed"];
        let table = rows.iter().fold(String::new(), |table, row| with_row(&table, row));
        let rows: Vec<&str> = table.lines().skip(1).take(3).collect();
        assert_eq!(rows, ["release\tpassed", "package\tnot run\t-\t-\t-", "docs\tpassed"]);
    }
}
