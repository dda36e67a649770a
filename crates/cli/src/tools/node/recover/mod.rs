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
const DRY_RUN: OptionSpec = OptionSpec::flag("dry-run", "Only tell what would happen.");
const LOST: OptionSpec = OptionSpec::value(
    "lost",
    "IDS",
    "For quorum: all lost nodes, separated by commas; by default the other voters.",
);
const TOPICS: OptionSpec = OptionSpec::value(
    "topics",
    "REGEX",
    "For tiers: only the topics whose whole name matches. Missing ones are created.",
);
const ALL: OptionSpec = OptionSpec::flag(
    "all",
    "For tiers: also the records below a gap, and those that may have been deleted on purpose.",
);

pub(crate) const TOOL: Tool = Tool {
    name: "recover",
    script: None,
    summary: "Bring a cluster back from one surviving node, or from its tiered storage.",
    description: "Without a command, tells what the disks of a node hold. quorum makes this stopped node the only voter, after most controllers are lost. rejoin lets a stopped node with another history follow the quorum, with its partitions. tiers lists the segments in the store again for a running cluster; a new one gets the tiered topics back. Each says what may be lost, asks, deletes nothing, and can be run again after any failure.",
    syntax: Syntax::Operands {
        operands: &[Operand { choices: &["quorum", "rejoin", "tiers"], ..Operand::optional("COMMAND") }],
        options: &[CONFIG, DRY_RUN, YES, LOST, TOPICS, ALL, BOOTSTRAP_SERVER, TIMEOUT, COMMAND_CONFIG],
        examples: &[
            ("ottla recover --config server.properties", "What this node has left."),
            ("ottla recover quorum --config server.properties", "The cluster goes on with this node."),
            (
                "ottla recover tiers --config server.properties --dry-run",
                "What the store has, and the cluster lacks.",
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
        other => Err(Stop::Usage(format!("{other} is no command: quorum, rejoin or tiers would be right."))),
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
                "nothing has changed, since there is no terminal to ask at; scripts use --yes"
            )
            .into());
        }
        confirm(self.arguments, console, question)?;
        console.flush()?;
        Ok(true)
    }
}
