//! `storage`: formats log directories and shows their state, as Kafka's `StorageTool` does.

mod format;
mod info;

use ottla_cli_frame::random::random_uuid;
use ottla_cli_frame::{Arguments, Command, Console, Exclusive, OptionSpec, Run, Stop, Syntax, Tool};
use ottla_cli_kafka::feature_versions;
use ottla_config::ServerConfig;

use super::server;

pub(crate) const TOOL: Tool = Tool {
    name: "storage",
    script: Some("kafka-storage"),
    summary: "Format log directories and show their state.",
    description: "Formats the log directories of a node and shows their state.",
    syntax: Syntax::Commands {
        program: "kafka-storage",
        shows_usage: true,
        options: &[],
        exclusive: &[],
        commands: COMMANDS,
    },
    run: Run::Plain(run),
};

const CONFIG: OptionSpec =
    OptionSpec::value("config", "CONFIG", "The node's configuration file.").short('c').required();
const RELEASE_VERSION: OptionSpec = OptionSpec::value(
    "release-version",
    "RELEASE_VERSION",
    "The release version that determines the initial feature levels, 3.3-IV3 or later (default: 4.3-IV0).",
)
.short('r');
const CLUSTER_ID: OptionSpec =
    OptionSpec::value("cluster-id", "CLUSTER_ID", "The cluster ID.").short('t').required();
const ADD_SCRAM: OptionSpec = OptionSpec::value(
    "add-scram",
    "ADD_SCRAM",
    "A SCRAM credential to create in the new cluster, such as 'SCRAM-SHA-256=[name=alice,password=alice-secret]' or \
     'SCRAM-SHA-512=[name=alice,iterations=8192,salt=\"N3E=\",saltedpassword=\"YCE=\"]'.",
)
.short('S')
.repeated();
const IGNORE_FORMATTED: OptionSpec =
    OptionSpec::flag("ignore-formatted", "Skip directories that are already formatted.").short('g');
const FEATURE: OptionSpec =
    OptionSpec::value("feature", "FEATURE", "A feature and its level, such as kraft.version=1.")
        .short('f')
        .repeated();
const STANDALONE: OptionSpec =
    OptionSpec::flag("standalone", "Make this controller the only initial voter of a dynamic quorum.")
        .short('s');
const NO_INITIAL_CONTROLLERS: OptionSpec = OptionSpec::flag(
    "no-initial-controllers",
    "Format without initial voters, for a node that joins an existing dynamic quorum.",
)
.short('N');
const INITIAL_CONTROLLERS: OptionSpec = OptionSpec::value(
    "initial-controllers",
    "INITIAL_CONTROLLERS",
    "The initial voters of a dynamic quorum, as a comma-separated list of id@host:port:directory. Use the same list on \
     all nodes.",
)
.short('I');

const COMMANDS: &[Command] = &[
    Command {
        name: "info",
        summary: "Show the state of the log directories.",
        options: &[CONFIG],
        exclusive: &[],
    },
    Command {
        name: "format",
        summary: "Format the log directories of this node.",
        options: &[
            CONFIG,
            CLUSTER_ID,
            ADD_SCRAM,
            IGNORE_FORMATTED,
            RELEASE_VERSION,
            FEATURE,
            STANDALONE,
            NO_INITIAL_CONTROLLERS,
            INITIAL_CONTROLLERS,
        ],
        exclusive: &[Exclusive {
            names: &[STANDALONE.name, NO_INITIAL_CONTROLLERS.name, INITIAL_CONTROLLERS.name],
            is_required: false,
        }],
    },
    Command {
        name: "version-mapping",
        summary: "Show the feature levels of a release.",
        options: &[RELEASE_VERSION],
        exclusive: &[],
    },
    Command {
        name: "feature-dependencies",
        summary: "Show which other features a feature level depends on.",
        options: &[FEATURE.required()],
        exclusive: &[],
    },
    Command {
        name: "random-uuid",
        summary: "Print a random UUID, for use as a cluster ID or directory ID.",
        options: &[],
        exclusive: &[],
    },
];

fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    match arguments.command().unwrap_or_default() {
        "info" => info::run(&config(arguments, console)?, console),
        "format" => format::run(arguments, &config(arguments, console)?, console),
        "version-mapping" => feature_versions::version_mapping(arguments.value(&RELEASE_VERSION)?, console),
        "feature-dependencies" => feature_versions::dependencies(&arguments.values(&FEATURE), console),
        _ => Ok(writeln!(console.out(), "{}", random_uuid())?),
    }
}

fn config(arguments: &Arguments, console: &mut Console<'_>) -> Result<ServerConfig, Stop> {
    let written = server::read_configuration(arguments.value(&CONFIG)?.unwrap_or_default(), [])?;
    for misread in written.misread() {
        writeln!(console.err()?, "WARN {misread}")?;
    }
    server::resolve(&written)
}

#[cfg(test)]
mod tests;
