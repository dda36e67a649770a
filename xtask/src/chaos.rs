//! `cargo xtask chaos`: strikes the nodes of a loaded cluster and judges the records, with the crate of that name.

use clap::Args;

use crate::programs::{self, For};
use crate::shell;

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// --rounds, --seed, --blows, --against, --quick, --pairs and others; see the crate's own --help. --ottla FILE spares the build of a release
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    judge(For::Person, &options.arguments)
}

pub(crate) fn judge(product: For, arguments: &[impl AsRef<str>]) -> anyhow::Result<()> {
    let mut chaos = programs::tool("ottla-chaos", product)?;
    chaos.arg("--work").arg(shell::target_dir().join("chaos"));
    chaos.args(programs::ottla_option(product, arguments)?);
    shell::run(chaos.args(arguments.iter().map(AsRef::as_ref)))
}
