//! Starts a worker in a process that the kernel kills when its supervisor ends.
//!
//! Otherwise the worker would outlive a killed supervisor, hold its port, and keep the next worker from starting.

use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::process::{Pid, Signal, getppid, set_parent_process_death_signal};

/// The first argument with which our binary calls [`launch`]; the parent's process id, the program and its arguments follow.
pub const LAUNCH: &str = "__launch";

/// Replaces this process by the program. Returns only if that fails, with the reason.
pub fn launch(arguments: &[String]) -> String {
    let [parent, program, arguments @ ..] = arguments else { return "no program was specified".to_owned() };
    if let Err(error) = set_parent_process_death_signal(Some(Signal::KILL)) {
        return format!("cannot attach {program} to its supervisor: {error}");
    }
    // The kernel sends no signal for a parent that ended before the call above.
    let is_orphan = getppid().map(Pid::as_raw_nonzero).map(|pid| pid.to_string()).as_ref() != Some(parent);
    if is_orphan {
        return format!("the supervisor of {program} has exited");
    }
    format!("cannot start {program}: {}", Command::new(program).args(arguments).exec())
}
