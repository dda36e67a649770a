//! Runs this program again in namespaces of its own for network, mounts and processes.
//!
//! When the first process of these ends, the kernel kills all others and removes links, mounts and loop devices. So nothing
//! stays after any exit, and two runs can use the same addresses. No route leads out of the sandbox.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::num::NonZeroUsize;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{self, Command, Stdio};
use std::time::Duration;
use std::{env, thread};

use anyhow::Context;

use crate::files::renew;
use crate::run;

/// Temporary files, whose names have process ids that another sandbox has, too.
const TEMPORARY: &str = "/run/tmp";

/// The most runs at a time in one work directory.
const RUNS_MAX: usize = 16;

/// A trial mostly waits.
const JOBS_PER_CORE: usize = 6;

/// With more threads than these at work or waiting for each core, no further trial starts. Starved nodes miss their heartbeats,
/// and the elections that follow need still more CPU.
const RUNNABLE_PER_CORE_MAX: usize = 4;

/// The runnable threads are counted so often, with this pause.
const SAMPLES: usize = 10;
const SAMPLE_PAUSE: Duration = Duration::from_millis(150);

/// An empty directory for a run, and the lock that keeps other runs out of it.
pub fn claim_directory(work: &Path) -> anyhow::Result<(PathBuf, File)> {
    let claim = |number| {
        let lock = File::create(work.join(format!("run-{number}.lock"))).ok()?;
        lock.try_lock().ok().map(|()| (work.join(format!("run-{number}")), lock))
    };
    let (dir, lock) = (1..=RUNS_MAX).find_map(claim).context("too many runs use the work directory")?;
    renew(&dir)?;
    Ok((dir, lock))
}

/// Returns whether the program has succeeded in the sandbox. A shell runs `cleanup` there after it.
pub fn run_inside(
    dir: &Path,
    arguments: impl IntoIterator<Item = OsString>,
    cleanup: &str,
) -> anyhow::Result<bool> {
    let first = format!("\"$@\"; status=$?\n{cleanup}\nexit $status");
    let mut unshare = Command::new("unshare");
    unshare.args(["--net", "--mount", "--ipc", "--pid", "--fork", "--mount-proc", "sh", "-c", &first, "sh"]);
    unshare.arg(env::current_exe()?).args(arguments).arg("--inside").arg(dir.canonicalize()?);
    unshare.env("TMPDIR", TEMPORARY).env("JAVA_TOOL_OPTIONS", "-XX:-UsePerfData");
    // Ctrl-C reaches only this process. The one inside sees the end of its input, however this one ends.
    let mut child = unshare.stdin(Stdio::piped()).process_group(0).spawn().context("cannot start unshare")?;
    let _lifeline = child.stdin.take();
    Ok(child.wait()?.success())
}

/// Prepares the sandbox from within, and ends this process when the one outside has ended.
pub fn furnish() -> anyhow::Result<()> {
    thread::spawn(|| {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        process::exit(1);
    });
    for dir in ["/run", "/dev/shm"] {
        run(Command::new("mount").args(["-t", "tmpfs", "tmpfs", dir]))?;
    }
    Ok(fs::create_dir(TEMPORARY)?)
}

/// Plays trials side by side: at most `jobs`, by default six for each core, and fewer on a busy machine.
pub fn side_by_side<T: Send>(
    trials: impl IntoIterator<Item = T>,
    jobs: Option<NonZeroUsize>,
    play: impl Fn(T) + Sync,
) {
    let cores = thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let (jobs, play) = (jobs.map_or(cores * JOBS_PER_CORE, NonZeroUsize::get), &play);
    thread::scope(|scope| {
        let mut playing: Vec<thread::ScopedJoinHandle<'_, ()>> = Vec::new();
        for trial in trials {
            while !playing.is_empty() && (is_busy(cores) || playing.len() >= jobs) {
                playing.retain(|trial| !trial.is_finished());
            }
            playing.push(scope.spawn(move || play(trial)));
        }
    });
}

/// Watches the machine for a moment, in which the last trial gets over its start.
fn is_busy(cores: usize) -> bool {
    let runnable = |_| {
        thread::sleep(SAMPLE_PAUSE);
        let load = fs::read_to_string("/proc/loadavg").ok()?;
        load.split([' ', '/']).nth(3)?.parse::<usize>().ok()
    };
    (0..SAMPLES).filter_map(runnable).sum::<usize>() > SAMPLES * cores * RUNNABLE_PER_CORE_MAX
}
