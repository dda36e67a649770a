//! `cargo xtask differential`: sends the same bytes to Apache Kafka and to Ottla, with the crate of that name.

use clap::Args;

use crate::programs::{self, For};
use crate::shell;

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// The scripts and their options; see the crate's own --help. --ottla FILE spares the build of a release
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    compare(For::Person, &options.arguments)
}

pub(crate) fn compare(product: For, arguments: &[impl AsRef<str>]) -> anyhow::Result<()> {
    let mut differential = programs::tool("ottla-differential", product)?;
    differential.arg("--work").arg(shell::target_dir().join("differential"));
    differential.args(programs::ottla_option(product, arguments)?);
    differential.arg("--peer").arg(programs::tool("ottla-peer", product)?.get_program());
    shell::run(differential.args(arguments.iter().map(AsRef::as_ref)))
}
