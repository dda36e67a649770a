//! `cargo xtask oracle`: compares data directories with Apache Kafka, with the crate of that name.

use clap::Args;

use crate::programs::{self, For};
use crate::shell;

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// The parts and their options; see the crate's own --help
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    ask(For::Person, &options.arguments)
}

/// The parts whose result does not depend on the moment at which Kafka's node was killed. The others compare two
/// recoveries of random damage and may find new differences each time, which need a person to judge.
pub(crate) fn smoke() -> anyhow::Result<()> {
    ask(For::Ci, &["data", "written", "dump"])
}

pub(crate) fn ask(product: For, arguments: &[impl AsRef<str>]) -> anyhow::Result<()> {
    let mut oracle = programs::release("ottla-oracle", product)?;
    oracle.arg("--work").arg(shell::target_dir().join("oracle"));
    oracle.args(programs::ottla_option(product, arguments)?);
    shell::run(oracle.args(arguments.iter().map(AsRef::as_ref)))
}
