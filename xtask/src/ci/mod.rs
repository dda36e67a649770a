//! `cargo xtask ci`: the checks before a commit, the gate that a change must pass, and the long run.

mod changes;
pub(crate) mod long;
mod test_programs;

use std::path::PathBuf;
use std::process::{self, Command};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clap::{ArgGroup, Args};

use crate::programs::{self, For};
use crate::{chaos, company, conformance, differential, oracle, package, shell, sim, site, tidy};
use changes::Changes;

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("shards").conflicts_with_all(["changed", "without_kafka", "gate"])))]
pub(crate) struct Options {
    /// Run the gate, which is the default. `.ci/run` then runs no shards after it
    #[arg(long, conflicts_with = "changed")]
    gate: bool,
    /// Only lint and test the crates that have changed, and the crates that use them
    #[arg(long, conflicts_with = "only")]
    changed: bool,
    /// What changes are counted from [default for --changed and --long: HEAD]; the gate then adds the scenarios of changed wings
    #[arg(long, value_name = "COMMIT", conflicts_with_all = ["due", "status"])]
    since: Option<String>,
    /// Run the shards of judges/shards.tsv that have not passed since the commit of --since, with an optimised binary
    #[arg(long, group = "shards")]
    long: bool,
    /// Run shards with the gate's binary: failed ones, then quick forms that are due, then the oldest
    #[arg(long, group = "shards")]
    due: bool,
    /// Only merge the results in the cache into judges/long-run.tsv, and list the shards that have not passed
    #[arg(long, group = "shards")]
    status: bool,
    /// End the run of shards after this time
    #[arg(long, value_name = "N", requires = "shards")]
    minutes: Option<u32>,
    /// With --long, use the gate's binary, and leave out the shards that need an optimised one
    #[arg(long, requires = "shards", conflicts_with = "ottla")]
    dev: bool,
    /// The optimised binary that the shards test, such as that of a release
    #[arg(long, value_name = "FILE", requires = "shards")]
    ottla: Option<PathBuf>,
    /// Leave out the steps that need Java, the network or root
    #[arg(long, alias = "without-oracle")]
    without_kafka: bool,
    /// Run only these steps of the gate, or the shards with these parts in their names
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    only: Vec<String>,
    /// Remove the programs of the tests once they have passed, which frees several GB
    #[arg(long)]
    save_disk: bool,
}

struct Step {
    name: &'static str,
    /// Whether it needs Java, the network or root.
    downloads: bool,
    run: fn(&Options) -> anyhow::Result<()>,
}

const fn local(name: &'static str, run: fn(&Options) -> anyhow::Result<()>) -> Step {
    Step { name, downloads: false, run }
}

const fn downloading(name: &'static str, run: fn(&Options) -> anyhow::Result<()>) -> Step {
    Step { name, downloads: true, run }
}

const FMT: Step = local("fmt", |_| shell::run(shell::cargo().args(["fmt", "--all", "--", "--check"])));
const TIDY: Step = local("tidy", |_| tidy::run());
const CLIPPY: Step = local("clippy", |_| programs::build_all());

const BEFORE_COMMIT: &[Step] = &[FMT, TIDY, CLIPPY, local("test", test_changed)];

/// Cheap steps that are likely to fail come first.
const GATE: &[Step] = &[
    FMT,
    TIDY,
    downloading("site", |_| site::run()),
    CLIPPY,
    local("test", test),
    local("product", |_| programs::check_product()),
    local("sim", |_| sim::smoke()),
    // Before the next two, which would both download Kafka's jars.
    downloading("clients", |_| conformance::judge(For::Ci, &["--quick", "--gate", "--prepare"])),
    downloading("differential", |_| differential::compare(For::Ci, &["--quick"])),
    downloading("conformance", |_| conformance::judge(For::Ci, &["--quick", "--gate", JOBS, LIMIT])),
    downloading("company", |_| company::judge(For::Ci, &["--quick", ONE_COMPANY])),
    downloading("wings", changed_wings),
];

/// These steps run beside the later ones: the first takes only CPU time that is left over, and the second mostly waits.
const IN_BACKGROUND: [&str; 2] = ["sim", "differential"];

/// These steps start nodes; see [`equalise_priorities`].
const WITH_NODES: [&str; 4] = ["differential", "conformance", "company", "wings"];

/// Most scenarios wait more than they compute.
const JOBS: &str = "--jobs=4";

/// The idle queries of two unoptimised companies can take a whole core, and logins then exceed their time limits.
const ONE_COMPANY: &str = "--jobs=1";

/// The seconds after which a scenario counts as hung. The longest takes up to 20 minutes on two slow cores.
const LIMIT: &str = "--limit=2400";

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    if options.long || options.due || options.status {
        return long::run(options);
    }
    let steps = selected(if options.changed { BEFORE_COMMIT } else { GATE }, options)?;
    let start = Instant::now();
    let mut ended = Vec::new();
    thread::scope(|scope| {
        let mut background = Vec::new();
        for step in steps {
            if WITH_NODES.contains(&step.name) {
                equalise_priorities();
            }
            if IN_BACKGROUND.contains(&step.name) {
                background.push(scope.spawn(|| step.timed(options)));
            } else if ended.push_mut(step.timed(options)).outcome.is_err() {
                break;
            }
        }
        ended.extend(background.into_iter().map(|thread| thread.join().expect("a step does not panic")));
    });
    eprintln!("== seconds");
    for (name, time) in ended.iter().map(|step| (step.name, step.time)).chain([("all", start.elapsed())]) {
        eprintln!("{name:>12} {:7.1}", time.as_secs_f64());
    }
    ended.into_iter().try_for_each(|step| step.outcome)
}

/// Gives the lowest priority to all programs that the main thread starts from now on.
///
/// A node lowers the priority of its queries and gateways. Beside other scenarios at the normal priority, a query would get less than
/// 1 % of a core, and exceed its time limit.
fn equalise_priorities() {
    let mut renice = Command::new("renice");
    if let Err(error) = shell::output(renice.args(["19", "--pid"]).arg(process::id().to_string())) {
        eprintln!("queries may time out on a busy machine: {error:#}");
    }
}

fn selected(steps: &'static [Step], options: &Options) -> anyhow::Result<Vec<&'static Step>> {
    let names: Vec<&str> = steps.iter().map(|step| step.name).collect();
    for name in &options.only {
        ensure!(
            names.contains(&name.as_str()),
            "this run has no step {name}, but {}; shards need --long or --due",
            names.join(", ")
        );
    }
    let is_wanted = |step: &&Step| {
        let is_named = options.only.is_empty() || options.only.iter().any(|name| name == step.name);
        is_named && !(options.without_kafka && step.downloads)
    };
    let steps: Vec<&Step> = steps.iter().filter(is_wanted).collect();
    ensure!(!steps.is_empty(), "no step was left to run");
    Ok(steps)
}

struct EndedStep {
    name: &'static str,
    time: Duration,
    outcome: anyhow::Result<()>,
}

impl Step {
    fn timed(&self, options: &Options) -> EndedStep {
        eprintln!("== {}", self.name);
        let start = Instant::now();
        let outcome = (self.run)(options).with_context(|| format!("ci step {} failed", self.name));
        EndedStep { name: self.name, time: start.elapsed(), outcome }
    }
}

fn test(options: &Options) -> anyhow::Result<()> {
    shell::run(programs::linting_cargo().args(["test", "--locked", "--workspace"]))?;
    if options.save_disk {
        test_programs::all()?.iter().try_for_each(|test| std::fs::remove_file(&test.program))?;
    }
    Ok(())
}

fn test_changed(options: &Options) -> anyhow::Result<()> {
    let folders = Changes::since(options.since.as_deref().unwrap_or("HEAD"))?.crates_to_test()?;
    if folders.is_empty() {
        eprintln!("no crate has changed; --since COMMIT counts changes that are committed");
    }
    let tests = test_programs::all()?;
    tests.iter().filter(|test| folders.contains(&test.folder)).try_for_each(|test| test.run())
}

/// The quick forms of the checks that the gate leaves to the long run, as far as they concern changed wings.
fn changed_wings(options: &Options) -> anyhow::Result<()> {
    let Some(commit) = &options.since else {
        eprintln!("not run without --since COMMIT; the shards have these checks");
        return Ok(());
    };
    let wings = Changes::since(commit)?.wings();
    if !wings.is_empty() {
        conformance::judge(For::Ci, &["--quick", JOBS, LIMIT, "--wings", &wings.join(",")])?;
    }
    if wings.contains(&"packaging") {
        package::smoke(&programs::ottla(For::Ci)?)?;
    }
    if wings.contains(&"storage") {
        oracle::smoke()?;
    }
    if wings.contains(&"storage") || wings.contains(&"kafka") {
        chaos::judge(For::Ci, &["--quick"])?;
    }
    Ok(())
}
