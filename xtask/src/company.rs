//! `cargo xtask company`: plays a firm that uses all features together, with the crate of that name.

use clap::Args;

use crate::programs::{self, For};
use crate::shell;

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// --seed, --seeds, --events, --from, --list and others; see the crate's own --help. --ottla FILE spares the build of a release
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    judge(For::Person, &options.arguments)
}

pub(crate) fn judge(product: For, arguments: &[impl AsRef<str>]) -> anyhow::Result<()> {
    let mut company = programs::tool("ottla-company", product)?;
    company.arg("--work").arg(shell::target_dir().join("company"));
    company.args(programs::ottla_option(product, arguments)?);
    shell::run(company.args(arguments.iter().map(AsRef::as_ref)))
}
