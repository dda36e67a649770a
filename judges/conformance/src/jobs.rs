//! Runs each scenario in a child process, which is this program with `--child`.
//!
//! With `--jobs`, a child has namespaces of its own for network, mounts and processes. So scenarios can use the same ports, and the
//! kernel ends all processes of a scenario with it.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{env, thread};

use anyhow::{Context, ensure};
use ottla_rival::{files, install, process, usage};

use crate::Options;
use crate::report::Report;
use crate::schedule::{Entry, Need, When};
use crate::summary::{Row, Summary};
use crate::test_bed::TestBed;

/// With less free disk, scenarios would fail or hang for causes that mislead.
const FREE_MIB_MIN: u64 = 500;

/// The default time limits of a scenario with its installs.
const QUICK_LIMIT: Duration = Duration::from_secs(20 * 60);
const FULL_LIMIT: Duration = Duration::from_secs(8 * 3600);

/// Files in the directory of a scenario.
const OUTPUT: &str = "output.txt";
const SUMMARY: &str = "summary.json";

/// The first process of the namespaces. It stays, to reap orphans and to hold the judge's network as its standard input.
/// Temporary files, also the JVM's, are named by process ids, which repeat in other namespaces.
const INIT: &str = r#"
mkdir -p /tmp/hsperfdata_root
mount -t tmpfs -o mode=755 tmpfs /tmp/hsperfdata_root
mount -t tmpfs tmpfs /dev/shm
(TMPDIR=/dev/shm exec "$@" </dev/null)
exit
"#;

/// The work directory of a scenario.
fn dir_of(work: &Path, entry: &Entry) -> PathBuf {
    work.join("scenarios").join(entry.scenario.name)
}

/// Starts the scenarios in this order, and returns their results.
pub(crate) fn run_all(options: &Options, entries: &[&Entry]) -> anyhow::Result<Vec<Row>> {
    let (program, next) = (env::current_exe()?, AtomicUsize::new(0));
    let work = || {
        let taken = std::iter::from_fn(|| entries.get(next.fetch_add(1, Ordering::Relaxed)));
        taken.map(|entry| run_one(options, &program, entry)).collect::<Vec<_>>()
    };
    Ok(thread::scope(|scope| {
        let threads: Vec<_> = (0..options.jobs.unwrap_or(1)).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("a job does not panic")).collect()
    }))
}

fn run_one(options: &Options, program: &Path, entry: &Entry) -> Row {
    let (start, dir) = (Instant::now(), dir_of(&options.work, entry));
    let summary = supervise(options, program, entry, &dir).unwrap_or_else(|error| Summary::of_error(&error));
    let row = Row { name: entry.scenario.name, wall: start.elapsed(), summary };
    if options.jobs.is_some() {
        let output = fs::read(dir.join(OUTPUT)).ok().filter(|_| row.summary.failed > 0).unwrap_or_default();
        eprintln!("{}{}: {}", String::from_utf8_lossy(&output), row.name, row.summary.verdict());
    }
    row
}

fn supervise(options: &Options, program: &Path, entry: &Entry, dir: &Path) -> anyhow::Result<Summary> {
    fs::create_dir_all(dir)?;
    let lock = File::create(dir.join("run.lock"))?;
    lock.try_lock().with_context(|| format!("another run is using {}", dir.display()))?;

    // The results of an earlier run must not count.
    File::create(dir.join(SUMMARY))?;
    let output = File::create(dir.join(OUTPUT))?;
    let free = files::free_mib(dir)?;
    ensure!(free >= FREE_MIB_MIN, "the disk of {} is nearly full: {free} MiB are free", dir.display());

    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL"]);
    if options.jobs.is_some() {
        isolate(&mut command, entry)?;
        command.stdout(output.try_clone()?).stderr(output);
    }
    command.arg(program).args(["--child", entry.scenario.name]).args(env::args_os().skip(1));
    // Without a cache, each of Python's processes would compile all that it imports.
    command.env_remove("PYTHONDONTWRITEBYTECODE").env("PYTHONPYCACHEPREFIX", options.work.join("pycache"));
    let mut child = command.spawn().context("cannot start setpriv")?;
    let status = if options.jobs.is_some() {
        let default = if options.quick { QUICK_LIMIT } else { FULL_LIMIT };
        let limit = options.limit.map_or(default, Duration::from_secs);
        process::wait(&mut child, limit)?
            .with_context(|| format!("it was killed after {limit:?}; see --limit"))?
    } else {
        child.wait()?
    };
    ensure!(status.success(), "its process ended with {status}");
    Summary::read(&dir.join(SUMMARY))
}

fn isolate(command: &mut Command, entry: &Entry) -> anyhow::Result<()> {
    command.args(["unshare", "--mount", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    let mut script = INIT.to_owned();
    if !entry.needs.contains(&Need::Network) {
        command.arg("--net").stdin(File::open("/proc/self/ns/net")?);
        command.env(install::NETWORK_VARIABLE, "/proc/1/fd/0");
        script.insert_str(0, "ip link set lo up");
    }
    command.args(["sh", "-ec", &script, "sh"]);
    Ok(())
}

/// Runs a scenario in this process, and leaves its summary for the parent.
pub(crate) fn run_as_child(options: &Options, entry: &Entry) -> anyhow::Result<()> {
    let dir = dir_of(&options.work, entry);
    let mut report = Report::default();
    if options.quick && entry.when == When::Full {
        report.not_run("it has no quick form");
    } else {
        report.scenario(&entry.scenario, &TestBed::open(options, &dir)?);
    }
    let mut summary = report.summary();
    summary.cpu_seconds = usage::cpu_seconds_with_children(std::process::id())?;
    if options.jobs.is_some() {
        summary.cpu_seconds += usage::cpu_seconds_with_children(1)?;
    }
    summary.write(&dir.join(SUMMARY))
}
