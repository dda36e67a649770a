//! `cargo xtask bench`: builds the benchmarks as a release, and runs them with the binary that users get.

use clap::Args;

use crate::programs::{self, For};
use crate::shell;

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// The benchmark and its options; see the benchmarks' own --help
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    let needs_node = [
        "node",
        "cluster",
        "production",
        "capacity",
        "batches",
        "isolation",
        "partitions",
        "transactions",
        "commits",
        "members",
        "hostile",
        "console",
        "registry",
        "sql",
        "questions",
        "nexmark",
        "view-reads",
        "event-time",
        "idle-views",
        "connectors",
        "pipeline",
        "mirror",
        "mqtt",
        "tiered",
        "zones",
    ];
    let is_side_by_side = |first: &String| needs_node.contains(&first.as_str());
    let mut arguments = options.arguments.clone();
    if arguments.first().is_some_and(is_side_by_side)
        && !arguments.iter().any(|text| text.starts_with("--ottla"))
    {
        let ottla = programs::ottla_for_users()?;
        arguments.push(format!("--ottla={}", ottla.display()));
    }

    // These only wait for clients in Go, so they need no optimised build.
    let only_waits = arguments
        .first()
        .is_some_and(|first| ["production", "capacity", "batches"].contains(&first.as_str()));
    let build = if only_waits { programs::tool } else { programs::release };
    shell::run(build("ottla-bench", For::Person)?.args(&arguments))
}
