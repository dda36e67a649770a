//! `recover`: the texts and questions of a recovery. `ottla_recover` decides and executes.

mod quorum;
mod tiers;

use anyhow::anyhow;
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, Operand, OptionSpec, Run, Stop, Syntax, TIMEOUT,
    Tool, YES, confirm,
};
use ottla_config::{ServerConfig, Written};

use super::server;

const CONFIG: OptionSpec =
    OptionSpec::value("config", "FILE", "The node's configuration file.").with_default("server.properties");
const DRY_RUN: OptionSpec = OptionSpec::flag("dry-run", "Show what would happen without changing anything.");
const LOST: OptionSpec = OptionSpec::value(
    "lost",
    "IDS",
    "With quorum: the IDs of all lost nodes, separated by commas. Defaults to all other voters.",
);
const TOPICS: OptionSpec = OptionSpec::value(
    "topics",
    "REGEX",
    "With tiers: recover only topics whose full name matches this regular expression. Missing topics are created.",
);
const ALL: OptionSpec = OptionSpec::flag(
    "all",
    "With tiers: also recover records that precede a missing segment, and records that may have been deleted on purpose.",
);

pub(crate) const TOOL: Tool = Tool {
    name: "recover",
    script: None,
    summary: "Recover a cluster from a surviving node or from tiered storage.",
    description: "Performs disaster recovery. Without COMMAND, reports what is on the node's disks. Each command reports \
        what may be lost and asks for confirmation. No command deletes data, and each is safe to run again after a \
        failure.\
        \n\nThe quorum command makes this stopped node the only voter, after a majority of the controllers has been \
        lost.\
        \n\nThe rejoin command lets a stopped node whose metadata log has diverged rejoin the quorum and keep its \
        partitions.\
        \n\nThe tiers command registers the segments in tiered storage with a running cluster again. On a new cluster, \
        it recreates the tiered topics.",
    syntax: Syntax::Operands {
        operands: &[Operand { choices: &["quorum", "rejoin", "tiers"], ..Operand::optional("COMMAND") }],
        options: &[CONFIG, DRY_RUN, YES, LOST, TOPICS, ALL, BOOTSTRAP_SERVER, TIMEOUT, COMMAND_CONFIG],
        examples: &[
            (
                "ottla recover --config server.properties",
                "Show the metadata and partitions that remain on this node.",
            ),
            (
                "ottla recover quorum --config server.properties",
                "Make this node the only voter, so that the cluster can run again.",
            ),
            (
                "ottla recover tiers --config server.properties --dry-run",
                "Show the segments that are in tiered storage but unknown to the cluster.",
            ),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

/// One run of the command.
struct Recovery<'a> {
    arguments: &'a Arguments,
    file: &'a str,
    written: Written,
    config: ServerConfig,
}

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let command = arguments.words().first().map_or("", String::as_str);
    for (option, owner) in [(&LOST, "quorum"), (&TOPICS, "tiers"), (&ALL, "tiers")] {
        if arguments.has(option) && command != owner {
            return Err(Stop::Usage(format!("--{} is for ottla recover {owner}.", option.name)));
        }
    }
    let file = arguments.value(&CONFIG)?.unwrap_or_default();
    let written = server::read_configuration(file, [])?;
    let recovery = Box::new(Recovery { arguments, file, config: server::resolve(&written)?, written });
    match command {
        "" => recovery.show(console),
        "quorum" => recovery.become_quorum(console),
        "rejoin" => recovery.rejoin(console),
        "tiers" => Box::pin(recovery.relist_tiers(console)).await,
        other => Err(Stop::Usage(format!("{other} is not a command; use quorum, rejoin or tiers."))),
    }
}

impl Recovery<'_> {
    /// Whether the user wants the change.
    fn agrees(&self, console: &mut Console<'_>, question: &str) -> Result<bool, Stop> {
        if self.arguments.has(&DRY_RUN) {
            writeln!(console.out(), "Nothing has changed, because of --dry-run.")?;
            return Ok(false);
        }
        if !self.arguments.has(&YES) && !console.terminals().input {
            return Err(anyhow!(
                "nothing has changed, because confirmation requires a terminal; use --yes in scripts"
            )
            .into());
        }
        confirm(self.arguments, console, question)?;
        console.flush()?;
        Ok(true)
    }
}
