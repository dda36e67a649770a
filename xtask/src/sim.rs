//! `cargo xtask sim`: builds and runs the simulators.

use std::process::Command;

use clap::Args;

use crate::programs::{self, For};
use crate::shell;

/// Rounds and steps of the runs in `ci`, each of which takes seconds without optimisation.
const BALANCE_ROUNDS: &str = "200";
const LOG_ROUNDS: &str = "1000";
const COMPACTION_ROUNDS: &str = "300";
const ERASURE_ROUNDS: &str = "10";
const REPAIR_ROUNDS: &str = "200";
const RESIDENCY_ROUNDS: &str = "100";
const ZONES_ROUNDS: &str = "100";
const QUORUM_ROUNDS: &str = "100";
const REPLICA_ROUNDS: &str = "1000";
const REMOTE_ROUNDS: &str = "50";
const GROUP_OPERATIONS: &str = "50000";
const TXN_EVENTS: &str = "500000";
const SHARE_ROUNDS: &str = "1000";

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// The simulator and its options; see its own --help
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    simulate(For::Person, options.arguments.iter().map(String::as_str))
}

pub(crate) fn smoke() -> anyhow::Result<()> {
    simulate(For::Ci, ["balance", "--seed", "1", "--rounds", BALANCE_ROUNDS])?;
    simulate(For::Ci, ["log", "--seed", "1", "--rounds", LOG_ROUNDS])?;
    simulate(For::Ci, ["compaction", "--seed", "1", "--rounds", COMPACTION_ROUNDS])?;
    simulate(For::Ci, ["erasure", "--seed", "1", "--rounds", ERASURE_ROUNDS])?;
    simulate(For::Ci, ["repair", "--seed", "1", "--rounds", REPAIR_ROUNDS])?;
    simulate(For::Ci, ["residency", "--seed", "1", "--rounds", RESIDENCY_ROUNDS])?;
    simulate(For::Ci, ["zones", "--seed", "1", "--rounds", ZONES_ROUNDS])?;
    simulate(For::Ci, ["cluster", "--seed", "1", "--rounds", QUORUM_ROUNDS])?;
    simulate(For::Ci, ["replicas", "--seed", "1", "--rounds", REPLICA_ROUNDS])?;
    simulate(For::Ci, ["remote", "--seed", "1", "--rounds", REMOTE_ROUNDS])?;
    simulate(For::Ci, ["group", "--seed", "1", "--operations", GROUP_OPERATIONS])?;
    simulate(For::Ci, ["txn", "--seed", "1", "--events", TXN_EVENTS])?;
    simulate(For::Ci, ["share", "--seed", "1", "--rounds", SHARE_ROUNDS])
}

fn simulate<'a>(product: For, arguments: impl IntoIterator<Item = &'a str>) -> anyhow::Result<()> {
    let simulator = programs::release("ottla-sim", product)?;
    // In the gate it runs beside real clients, which have the highest nice value and must not wait for it.
    shell::run(
        Command::new("chrt")
            .args(["--idle", "0"])
            .arg(simulator.get_program())
            .args(arguments)
            .current_dir(shell::root()),
    )
}
