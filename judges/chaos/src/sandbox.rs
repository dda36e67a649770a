//! Runs this program again in namespaces of its own for network, mounts and processes.
//!
//! When the first process of these ends, the kernel kills all others and removes links, mounts and loop devices. So nothing
//! stays after any exit, and two runs can use the same addresses. No route leads out of the sandbox.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{self, Command, Stdio};
use std::{env, thread};

use anyhow::Context;
use ottla_rival::files::renew;
use ottla_rival::run;

use crate::disk;

/// Temporary files, whose names have process ids that another sandbox has, too.
const TEMPORARY: &str = "/run/tmp";

/// The most runs at a time in one work directory.
const RUNS_MAX: usize = 16;

/// An empty directory for a run, and the lock that keeps other runs out of it.
pub(crate) fn claim_directory(work: &Path) -> anyhow::Result<(PathBuf, File)> {
    let claim = |number| {
        let lock = File::create(work.join(format!("run-{number}.lock"))).ok()?;
        lock.try_lock().ok().map(|()| (work.join(format!("run-{number}")), lock))
    };
    let (dir, lock) = (1..=RUNS_MAX).find_map(claim).context("too many runs use the work directory")?;
    renew(&dir)?;
    Ok((dir, lock))
}

/// Returns whether the program has succeeded in the sandbox.
pub(crate) fn run_inside(dir: &Path, arguments: impl IntoIterator<Item = OsString>) -> anyhow::Result<bool> {
    // A process that waits for a frozen file system cannot be killed, so the first process thaws all before it ends.
    let first = format!(
        r#""$@"; status=$?; for disk in {}/*/; do mountpoint -q $disk && fsfreeze -u $disk 2>/dev/null; done; exit $status"#,
        disk::ROOT
    );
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
pub(crate) fn furnish() -> anyhow::Result<()> {
    thread::spawn(|| {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        process::exit(1);
    });
    for dir in ["/run", "/dev/shm"] {
        run(Command::new("mount").args(["-t", "tmpfs", "tmpfs", dir]))?;
    }
    fs::create_dir(TEMPORARY)?;
    crate::network::lay_out()
}
