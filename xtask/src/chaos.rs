//! `cargo xtask chaos`: strikes the nodes of a loaded cluster and judges the records, with the crate of that name.

use std::ffi::OsStr;
use std::path::PathBuf;

use clap::Args;

use crate::programs::{self, For};
use crate::shell;

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// A binary that exists already, instead of a release of this tree
    #[arg(long, value_name = "FILE")]
    ottla: Option<PathBuf>,
    /// --rounds, --seed, --blows, --against, --quick and others; see the crate's own --help
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    // After the first of the crate's options, all words are among `arguments`.
    let has_binary = options.arguments.iter().any(|word| word.starts_with("--ottla"));
    let ottla = match &options.ottla {
        None if !has_binary => Some(programs::ottla(For::Person)?),
        given => given.clone(),
    };
    judge(For::Person, ottla, &options.arguments)
}

/// A few rounds, whose times are not judged.
pub(crate) fn smoke() -> anyhow::Result<()> {
    judge(For::Ci, Some(programs::ottla(For::Ci)?), &["--quick"])
}

fn judge(product: For, ottla: Option<PathBuf>, arguments: &[impl AsRef<OsStr>]) -> anyhow::Result<()> {
    let mut chaos = programs::tool("ottla-chaos", product)?;
    chaos.arg("--work").arg(shell::target_dir().join("chaos"));
    if let Some(ottla) = ottla {
        chaos.arg("--ottla").arg(ottla);
    }
    shell::run(chaos.args(arguments))
}
