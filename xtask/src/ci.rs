//! `cargo xtask ci`: runs all checks and prints how long each took. Checks that use the CPU all the time run beside
//! those that mostly wait.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use clap::Args;

use crate::{chaos, conformance, differential, fuzz, oracle, package, programs, shell, sim, tidy};

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Leave out the steps that need Java and the network
    #[arg(long, alias = "without-oracle")]
    without_kafka: bool,
    /// Run only these steps
    #[arg(long, value_name = "STEP", value_delimiter = ',')]
    only: Vec<String>,
    /// Remove the programs of the tests once they have passed, which frees several GB
    #[arg(long)]
    save_disk: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Runs alone.
    Alone,
    /// Uses the CPU all the time.
    Computes,
    /// Mostly waits for servers and clients.
    Waits,
}

struct Step {
    name: &'static str,
    kind: Kind,
    run: fn() -> anyhow::Result<()>,
}

const fn step(name: &'static str, kind: Kind, run: fn() -> anyhow::Result<()>) -> Step {
    Step { name, kind, run }
}

/// In this order: cheap steps that are likely to fail come first, and steps that use another's build after it.
const STEPS: &[Step] = &[
    step("fmt", Kind::Alone, fmt),
    step("tidy", Kind::Alone, tidy::run),
    step("test", Kind::Alone, test),
    step("package", Kind::Alone, package::smoke),
    step("sim", Kind::Computes, sim::smoke),
    // It holds the lock of the build folder for minutes, so it begins once the first step that waits has its programs.
    step("clippy", Kind::Computes, clippy),
    step("docs", Kind::Computes, docs),
    step("fuzz", Kind::Computes, fuzz::smoke),
    step(CONFORMANCE, Kind::Waits, conformance::smoke),
    step(ORACLE, Kind::Waits, oracle::smoke),
    step(DIFFERENTIAL, Kind::Waits, differential::smoke),
    step(CHAOS, Kind::Waits, chaos::smoke),
];

/// The heading of the list of times.
const TIMES: &str = "== seconds";

const ORACLE: &str = "oracle";
const CONFORMANCE: &str = "conformance";
const DIFFERENTIAL: &str = "differential";
const CHAOS: &str = "chaos";

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    // Looked up now, since a step may rebuild this program.
    let program = std::env::current_exe().context("cannot tell where this program is")?;
    for name in &options.only {
        ensure!(STEPS.iter().any(|step| step.name == name), "no step is called {name}: {}", names());
    }
    let wanted = |step: &&Step| {
        let named = options.only.is_empty() || options.only.iter().any(|name| name == step.name);
        named && !(options.without_kafka && [ORACLE, CONFORMANCE, DIFFERENTIAL, CHAOS].contains(&step.name))
    };
    let steps: Vec<&Step> = STEPS.iter().filter(wanted).collect();
    ensure!(!steps.is_empty(), "no step was left to run");
    let of = |kind: Kind| steps.iter().copied().filter(move |step| step.kind == kind);

    let mut times = Vec::new();
    let mut outcome = run_all(of(Kind::Alone), &mut times);
    if outcome.is_ok() && options.save_disk {
        outcome = remove_test_programs();
    }
    if outcome.is_ok() {
        outcome = if of(Kind::Waits).next().is_some() && of(Kind::Computes).next().is_some() {
            let background =
                Background::start(&program, &of(Kind::Computes).map(|step| step.name).collect::<Vec<_>>())?;
            let waited = run_all(of(Kind::Waits), &mut times);
            let computed = background.finish();
            waited.and(computed)
        } else {
            run_all(steps.iter().copied().filter(|step| step.kind != Kind::Alone), &mut times)
        };
    }
    print_times(&times);
    outcome
}

fn run_all<'a>(
    steps: impl Iterator<Item = &'a Step>,
    times: &mut Vec<(&'static str, Duration)>,
) -> anyhow::Result<()> {
    for step in steps {
        eprintln!("== {}", step.name);
        let start = Instant::now();
        let outcome = (step.run)().with_context(|| format!("ci step {} failed", step.name));
        times.push((step.name, start.elapsed()));
        outcome?;
    }
    Ok(())
}

/// Steps in a process of their own with low priority. Their output is shown only if one fails.
struct Background {
    process: Child,
    names: String,
}

impl Background {
    fn start(program: &Path, steps: &[&str]) -> anyhow::Result<Self> {
        let names = steps.join(",");
        eprintln!("== {names}, in the background");
        let output = File::create(Self::output()).context("cannot create a file for their output")?;
        let mut command = Command::new("nice");
        command.args(["-n", "19"]).arg(program).args(["ci", "--only", &names]);
        command.stdout(output.try_clone()?).stderr(output);
        Ok(Self { process: command.spawn().context("cannot start nice")?, names })
    }

    fn output() -> PathBuf {
        shell::target_dir().join("ci-background.txt")
    }

    fn finish(mut self) -> anyhow::Result<()> {
        let status = self.process.wait()?;
        let output = fs::read(Self::output())?;
        let output = String::from_utf8_lossy(&output);
        if !status.success() {
            eprintln!("{output}");
            bail!("one of the ci steps {} failed", self.names);
        }
        eprintln!("{}", &output[output.rfind(TIMES).unwrap_or(0)..]);
        Ok(())
    }
}

fn names() -> String {
    STEPS.iter().map(|step| step.name).collect::<Vec<_>>().join(", ")
}

fn print_times(times: &[(&str, Duration)]) {
    eprintln!("{TIMES}");
    for (name, time) in times {
        eprintln!("{name:>11} {:7.1}", time.as_secs_f64());
    }
    let total: Duration = times.iter().map(|(_, time)| *time).sum();
    eprintln!("{:>11} {:7.1}", "all", total.as_secs_f64());
}

fn fmt() -> anyhow::Result<()> {
    shell::run(shell::cargo().args(["fmt", "--all", "--", "--check"]))
}

fn clippy() -> anyhow::Result<()> {
    let arguments = [
        "clippy",
        "--locked",
        "--workspace",
        "--all-targets",
        "--features",
        programs::FULL,
        "--",
        "-D",
        "warnings",
    ];
    shell::run(shell::cargo().args(arguments))
}

fn test() -> anyhow::Result<()> {
    shell::run(shell::cargo().args(["test", "--locked", "--workspace"]))
}

/// Of the files that cargo has built, only programs have no extension. All but tests have a second link in `target/debug`.
fn remove_test_programs() -> anyhow::Result<()> {
    for entry in fs::read_dir(shell::target_dir().join("debug/deps"))? {
        let path = entry?.path();
        let metadata = fs::metadata(&path)?;
        if path.extension().is_none() && metadata.is_file() && metadata.nlink() == 1 {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

fn docs() -> anyhow::Result<()> {
    let mut cargo = shell::cargo();
    cargo.args(["doc", "--locked", "--workspace", "--no-deps"]).env("RUSTDOCFLAGS", "-D warnings");
    shell::run(&mut cargo)
}
