//! Ends the nodes of `ottla --nodes` together with the process that started them, however that ends.

use anyhow::{Context, ensure};
use ottla_cli_frame::Console;
use rustix::process::{Signal, getppid, set_parent_process_death_signal};

/// The environment variable with that process's id.
pub(crate) const PARENT: &str = "OTTLA_PARENT";

pub(super) fn end_with_parent(console: &Console<'_>) -> anyhow::Result<()> {
    let Some(parent) = console.variable(PARENT) else { return Ok(()) };
    set_parent_process_death_signal(Some(Signal::TERM)).context("cannot monitor the parent process")?;
    // The parent may have ended before the line above.
    let found = getppid().map(|parent| parent.as_raw_nonzero().to_string());
    ensure!(
        found.as_deref() == Some(&parent),
        "{PARENT}: process {parent}, which started this node, has ended"
    );
    Ok(())
}
