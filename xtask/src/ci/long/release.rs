//! `cargo xtask release`: publishes the ledger in the README and the manual, and decides whether a commit may be released.

use std::process::Command;
use std::{env, fs};

use anyhow::{Context, ensure};
use clap::Args;

use super::ledger::{Ledger, Row, Verdict};
use super::shard::{self, Shard};
use super::{FILE_PROFILE, SHARDS, current_commit, has_passed_since, maturity};
use crate::shell;

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Make this commit the release candidate
    #[arg(long, value_name = "COMMIT", conflicts_with = "check")]
    candidate: Option<String>,
    /// First run the soak test for two hours with a release build, and record its result
    #[arg(long, conflicts_with = "check")]
    soak: bool,
    /// Write nothing, and fail unless the pages are current and all shards have passed on the candidate
    #[arg(long)]
    check: bool,
}

const CANDIDATE: &str = "judges/candidate.txt";
const FEATURES: &str = "judges/features.tsv";
const LEDGER: &str = "judges/long-run.tsv";
const README: &str = "README.md";
const RESULTS: &str = "docs/reference/test-results.md";

/// The commit of the last soak test that has passed, and then its figures.
const SOAK: &str = "judges/soak.txt";
const SOAK_MINUTES: &str = "120";

/// What the programs, packages and images that the shards test are built from.
const PRODUCT: [&str; 9] = [
    "crates",
    "packaging",
    "Cargo.toml",
    "Cargo.lock",
    "rust-toolchain.toml",
    ".cargo",
    "xtask/src/image.rs",
    "xtask/src/package",
    "xtask/src/programs.rs",
];

/// The README's table is between these lines.
const TABLE_START: &str = "<!-- cargo xtask release writes this table. -->\n";
const TABLE_END: &str = "<!-- End of the table. -->\n";

/// Advisories appear at any time, so the release workflow runs this check itself.
const CHECKED_AT_RELEASE: &str = "check/advisories";

const VERSION: &str = env!("CARGO_PKG_VERSION");

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    if let Some(commit) = &options.candidate {
        let commit = shell::git(&["rev-parse", "--verify", "--short=8", commit])?;
        fs::write(shell::root().join(CANDIDATE), format!("{}\n", commit.trim()))?;
    }
    if options.soak {
        soak()?;
    }
    let candidate = read(CANDIDATE)?;
    let candidate = candidate.trim();

    let soak = read(SOAK).unwrap_or_default();
    let (soak_commit, figures) = soak.split_once('\n').unwrap_or_default();
    let soak_row = Row { verdict: Verdict::Passed, commit: soak_commit.to_owned(), ..Row::default() };
    let figures = has_passed_since(&soak_row, candidate).then_some(figures);
    if options.check {
        ensure_no_later_change(candidate)?;
        ensure!(
            figures.is_some(),
            "the soak test has not passed on {candidate} or later; run cargo xtask release --soak"
        );
    }

    let shards = shard::parse(&read(SHARDS)?).context(SHARDS)?;
    let mut ledger = Ledger::default();
    ledger.merge(&read(LEDGER)?).context(LEDGER)?;
    let missing: Vec<&Shard> =
        shards.iter().filter(|shard| !qualifies(&ledger.row(shard), candidate)).collect();

    let features = read(FEATURES)?;
    let features = maturity::parse(&features, &shards).context(FEATURES)?;
    let readme = with_table(&read(README)?, &maturity::table(&features, &|shard| !missing.contains(&shard)))?;
    let results =
        results_page(&shards, &ledger, candidate, shards.len() - missing.len()) + &soak_section(figures);

    for (file, text) in [(README, readme), (RESULTS, results)] {
        if options.check {
            ensure!(read(file)? == text, "{file} does not match the ledger; run cargo xtask release");
        } else {
            fs::write(shell::root().join(file), text).with_context(|| format!("cannot write {file}"))?;
        }
    }

    let state = format!("{} of {} shards have no pass on {candidate} or later", missing.len(), shards.len());
    let is_ready = missing.iter().all(|shard| shard.name == CHECKED_AT_RELEASE);
    ensure!(!options.check || is_ready, "{state}; run cargo xtask ci --long --since {candidate}");
    eprintln!("{state}");
    Ok(())
}

/// Fails if the product differs from the candidate, whose test results would then be those of other code.
fn ensure_no_later_change(candidate: &str) -> anyhow::Result<()> {
    let changed = shell::git(&[&["diff", "--name-only", candidate, "--"][..], &PRODUCT].concat())?;
    ensure!(
        changed.trim().is_empty(),
        "these files have changed since the candidate {candidate}; choose a new one:\n{changed}"
    );
    Ok(())
}

/// The commit of a row says nothing about a binary that `--ottla` has named.
fn qualifies(row: &Row, candidate: &str) -> bool {
    row.profile != FILE_PROFILE && has_passed_since(row, candidate)
}

fn soak() -> anyhow::Result<()> {
    let commit = current_commit()?;
    ensure!(
        !commit.ends_with('+'),
        "a soak test with uncommitted changes does not qualify; commit them first"
    );

    let mut xtask = Command::new(env::current_exe()?);
    shell::run(xtask.args(["conformance", "soak"]).env("SOAK_MINUTES", SOAK_MINUTES))?;

    let figures = fs::read_to_string(shell::target_dir().join("conformance/scenarios/soak/soak/figures.md"))?;
    Ok(fs::write(shell::root().join(SOAK), format!("{commit}\n{figures}"))?)
}

fn soak_section(figures: Option<&str>) -> String {
    let test = "[The soak test](../internals/releasing.md#the-soak-test) of two hours";
    match figures {
        Some(figures) => format!(
            "\n## Soak test\n\n{test} has passed. The table shows the mean use of each resource.\n\n{figures}"
        ),
        None => format!("\n## Soak test\n\n{test} has not yet passed on this candidate.\n"),
    }
}

fn read(file: &str) -> anyhow::Result<String> {
    fs::read_to_string(shell::root().join(file)).with_context(|| format!("cannot read {file}"))
}

fn with_table(readme: &str, table: &str) -> anyhow::Result<String> {
    let parts = readme
        .split_once(TABLE_START)
        .and_then(|(before, rest)| Some((before, rest.split_once(TABLE_END)?.1)));
    let (before, after) =
        parts.with_context(|| format!("{README} lacks the lines {TABLE_START:?} and {TABLE_END:?}"))?;
    Ok(format!("{before}{TABLE_START}\n{table}\n{TABLE_END}{after}"))
}

fn results_page(shards: &[Shard], ledger: &Ledger, candidate: &str, passed: usize) -> String {
    let mut page = format!(
        "# Test results\n\n\
         This page lists the last result of each shard of [the long test run](../internals/long-run.md). `cargo xtask release` generates it.\n\n\
         The candidate for Ottla {VERSION} is the commit `{candidate}`. **{passed} of {} shards have passed on that commit or a later one.**\n\
         A `+` marks a run with uncommitted changes, and the build `file` a binary of unknown origin. Neither qualifies. [`shards.tsv`](../../{SHARDS}) has the command of each shard.\n\n\
         | Shard | Result | Date | Commit | Build | Seconds | Note |\n| --- | --- | --- | --- | --- | --- | --- |\n",
        shards.len()
    );

    for row in shards.iter().map(|shard| ledger.row(shard)) {
        let date = row.time.split('T').next().unwrap_or_default();
        let note = row.note.replace('|', "\\|");
        let cells = [
            &row.shard,
            row.verdict.word(),
            date,
            &row.commit,
            &row.profile,
            &row.seconds.to_string(),
            &note,
        ];
        page.push_str(&format!("| {} |\n", cells.join(" | ")));
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_table_is_replaced() {
        let readme = with_table(&format!("a\n{TABLE_START}old\n{TABLE_END}b\n"), "new\n").unwrap();

        assert_eq!(readme, format!("a\n{TABLE_START}\nnew\n\n{TABLE_END}b\n"));
        assert_eq!(with_table(&readme, "new\n").unwrap(), readme);
        assert!(with_table("a\n", "new\n").is_err());
    }

    #[test]
    fn shard_without_a_result_is_listed() {
        let shards = shard::parse("a\tdev\t1\tsim\nb\tdev\t1\tsim").unwrap();
        let mut ledger = Ledger::default();
        ledger.merge("a\tpassed\t2026-01-02T03:04:05Z\t1234abcd\tdev\t7\t60\t3\tx|y").unwrap();

        let page = results_page(&shards, &ledger, "1234abcd", 1);
        assert!(page.contains("**1 of 2 shards"), "{page}");
        assert!(
            page.ends_with(
                "| a | passed | 2026-01-02 | 1234abcd | dev | 60 | x\\|y |\n| b | not run |  |  |  | 0 |  |\n"
            ),
            "{page}"
        );
    }
}
