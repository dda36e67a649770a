//! Makes one file of a running node slow, by strace's injection of delays.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Context;
use ottla_rival::Node;
use ottla_rival::files::see;
use ottla_rival::process::{Followed, execute_ok, follow, until_within};

use crate::clients::LIFETIME;

const DELAY: Duration = Duration::from_millis(500);

/// `preadv2` is delayed even with `RWF_NOWAIT`, which a real disk would not do. Otherwise Ottla would never meet the delay.
const CALLS: &str = "sendfile,read,readv,pread64,preadv,preadv2,write,writev,pwrite64,pwritev,pwritev2";

pub(super) fn require_strace() -> anyhow::Result<()> {
    let mut strace = Command::new("strace");
    strace.arg("--version");
    execute_ok(strace, "")
        .context("the part slow-file needs strace; install it, or choose others with --parts")?;
    Ok(())
}

/// Delays the node's reads and writes of `file` until the result is dropped. All its other system calls become
/// somewhat slower too.
pub(super) fn delay(node: &Node<'_>, file: &Path) -> anyhow::Result<Followed> {
    let (pid, log) = (node.server()?.pid(), node.dir().join("strace.log"));
    let mut strace = Command::new("strace");
    strace.args(["-f", "-qq", "-o", "/dev/null", "-p", &pid.to_string(), "-P"]).arg(file);
    strace.args(["-e", &format!("trace={CALLS}")]);
    strace.args(["-e", &format!("inject={CALLS}:delay_enter={}", DELAY.as_micros())]);
    let strace = follow(&strace, LIFETIME, &log)?;
    until_within(Duration::from_secs(10), || is_traced(pid))
        .with_context(|| format!("strace cannot attach to the node, which may need root; {}", see(&log)))?;
    Ok(strace)
}

fn is_traced(pid: u32) -> anyhow::Result<bool> {
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        // The thread may have ended.
        let status = fs::read_to_string(thread?.path().join("status")).unwrap_or_default();
        if status.contains("TracerPid:\t0\n") {
            return Ok(false);
        }
    }
    Ok(true)
}
