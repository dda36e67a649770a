//! `cargo xtask conformance`: runs real clients against a real node, with the crate of that name.

use clap::Args;

use crate::programs::{self, For};
use crate::shell;

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// The scenarios and their options; see the crate's own --help. --ottla FILE spares the build of a release
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    judge(For::Person, &options.arguments)
}

pub(crate) fn judge(product: For, arguments: &[impl AsRef<str>]) -> anyhow::Result<()> {
    let mut conformance = programs::tool("ottla-conformance", product)?;
    conformance.arg("--work").arg(shell::target_dir().join("conformance"));
    conformance.args(programs::ottla_option(product, arguments)?);
    shell::run(conformance.args(arguments.iter().map(AsRef::as_ref)))
}
