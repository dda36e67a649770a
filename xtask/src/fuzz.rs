//! `cargo xtask fuzz`: runs libFuzzer with the targets of `judges/fuzz`, on the stable compiler.
//!
//! Coverage comes from LLVM's sancov pass, which stable rustc can enable. The flags must not reach build scripts, which
//! are not linked with libFuzzer; an explicit `--target` keeps them apart.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail};
use clap::Args;

use crate::programs::For;
use crate::shell;

/// Counters for edges, the table of their addresses, and the operands of comparisons for libFuzzer's dictionary.
const RUSTFLAGS: &str = "-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
    -Cllvm-args=-sanitizer-coverage-trace-compares -Cdebug-assertions=on -Coverflow-checks=on";

/// A larger allocation or heap counts as a finding.
const LIMITS: [&str; 2] = ["-malloc_limit_mb=256", "-rss_limit_mb=1024"];

/// Longer inputs find little more and slow every run down.
const INPUT_BYTES_MAX: &str = "-max_len=65536";

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// The target; by default all in turn
    target: Option<String>,
    /// How long to fuzz each target
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Only list the targets
    #[arg(long)]
    list: bool,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    let fuzzer = Fuzzer::build(For::Person)?;
    let targets = fuzzer.targets()?;
    if options.list {
        println!("{}", targets.join("\n"));
        return Ok(());
    }
    let fuzz = |name: &String| fuzzer.fuzz(name, options.seconds, Search::Onwards);
    match &options.target {
        Some(name) if !targets.contains(name) => bail!("no target is called {name}: {}", targets.join(", ")),
        Some(name) => fuzz(name),
        None => targets.iter().try_for_each(fuzz),
    }
}

pub(crate) fn smoke(seed: u32) -> anyhow::Result<()> {
    let fuzzer = Fuzzer::build(For::Ci)?;
    fuzzer.targets()?.iter().try_for_each(|name| fuzzer.fuzz(name, 3, Search::Seeded(seed)))
}

/// Where a search starts.
#[derive(Debug, Clone, Copy)]
enum Search {
    /// With everything that was found before, and at random.
    Onwards,
    /// With the initial corpus, the random numbers of this seed, and time limits that suit a busy machine.
    Seeded(u32),
}

impl Search {
    /// The folder of its corpora.
    fn corpora(self) -> &'static str {
        match self {
            Self::Onwards => "corpus",
            Self::Seeded(_) => "smoke",
        }
    }

    /// libFuzzer's seed, where 0 is random, and the seconds after which a single input counts as a finding.
    fn flags(self) -> [String; 2] {
        let (seed, timeout) = match self {
            Self::Onwards => (0, 5),
            Self::Seeded(seed) => (seed, 60),
        };
        [format!("-seed={seed}"), format!("-timeout={timeout}")]
    }
}

struct Fuzzer {
    binary: PathBuf,
    target_dir: PathBuf,
}

impl Fuzzer {
    /// Builds the fuzzers: as a release for long searches, without optimisation for short ones, which the build of a
    /// release would take much longer than.
    fn build(product: For) -> anyhow::Result<Self> {
        let (flags, profile): (&[&str], _) = match product {
            For::Person => (&["--release"], "release"),
            For::Ci => (&[], "debug"),
        };
        let host = host()?;
        let target_dir = shell::target_dir().join("fuzz");
        let mut cargo = shell::cargo();
        cargo
            .args(["build", "--locked", "--package", "ottla-fuzz", "--features", "libfuzzer"])
            .args(flags)
            .args(["--bin", "ottla-libfuzzer", "--target", &host, "--target-dir"])
            .arg(&target_dir)
            .env("RUSTFLAGS", RUSTFLAGS);
        shell::run(&mut cargo)?;
        let binary = target_dir.join(host).join(profile).join("ottla-libfuzzer");
        Ok(Self { binary, target_dir })
    }

    fn targets(&self) -> anyhow::Result<Vec<String>> {
        let names = shell::output(Command::new(&self.binary).env("OTTLA_FUZZ_LIST", "1"))?;
        Ok(names.lines().map(str::to_owned).collect())
    }

    /// Fuzzes a target. A finding goes to the fixtures, where the smoke run replays it.
    fn fuzz(&self, target: &str, seconds: u64, search: Search) -> anyhow::Result<()> {
        let corpus = self.target_dir.join(search.corpora()).join(target);
        if matches!(search, Search::Seeded(_)) && corpus.exists() {
            fs::remove_dir_all(&corpus).with_context(|| format!("cannot remove {}", corpus.display()))?;
        }
        fs::create_dir_all(&corpus).with_context(|| format!("cannot create {}", corpus.display()))?;
        shell::run(
            Command::new(&self.binary).env("OTTLA_FUZZ_SEEDS", &corpus).env("OTTLA_FUZZ_TARGET", target),
        )?;
        let fixtures = shell::root().join("judges/fuzz/fixtures").join(target);

        eprintln!("fuzz {target} for {seconds} s");
        let before = files(&fixtures)?;
        fs::create_dir_all(&fixtures).with_context(|| format!("cannot create {}", fixtures.display()))?;
        let mut fuzzer = Command::new(&self.binary);
        fuzzer
            .env("OTTLA_FUZZ_TARGET", target)
            .arg(format!("-max_total_time={seconds}"))
            .arg(format!("-artifact_prefix={}/", fixtures.display()))
            .args(LIMITS)
            .args(search.flags())
            .args([INPUT_BYTES_MAX, "-print_final_stats=1", "-verbosity=0", "-use_value_profile=1"])
            .arg(&corpus);
        if !before.is_empty() {
            fuzzer.arg(&fixtures);
        }
        let outcome = shell::run(&mut fuzzer);
        if files(&fixtures)?.is_empty() {
            fs::remove_dir(&fixtures).with_context(|| format!("cannot remove {}", fixtures.display()))?;
        }
        outcome.with_context(|| {
            format!("target {target}: the input is now among its fixtures, see judges/fuzz/fixtures")
        })
    }
}

fn files(dir: &Path) -> anyhow::Result<Vec<PathBuf>> {
    if !dir.exists() {
        return Ok(Vec::new());
    }
    let entries = fs::read_dir(dir).with_context(|| format!("cannot list {}", dir.display()))?;
    entries.map(|entry| Ok(entry?.path())).collect()
}

/// The target triple of this machine.
fn host() -> anyhow::Result<String> {
    let version = shell::output(Command::new("rustc").current_dir(shell::root()).arg("-vV"))?;
    let host = version.lines().find_map(|line| line.strip_prefix("host: "));
    host.map(str::to_owned).context("rustc -vV names no host")
}
