//! `server`: runs a node by its configuration file, as Kafka's `kafka-server-start` does.

mod check;
mod logs;
mod parent;
mod platform;
mod running;
mod stopping;
mod supervisor;

use ottla_config::{ConfigErrors, ServerConfig, Written};
use ottla_io::SystemClock;

pub(crate) use self::logs::{LOG_FORMAT, LOG_LEVEL, LogOptions};
pub(crate) use self::parent::PARENT;
pub(crate) use self::running::{Launch, Started, run_until_stopped};
pub(crate) use self::supervisor::{READY, SOCKET as SUPERVISOR_SOCKET};
pub(crate) use ottla_cli_frame::node_config::{completed, read_configuration, read_unresolved};
use ottla_cli_frame::{Arguments, Console, OptionSpec, Run, Stop, Syntax, Tool};

pub(crate) const TOOL: Tool = Tool {
    name: "server",
    script: Some("kafka-server-start"),
    summary: "Run a node with a configuration file.",
    description: "USAGE: ottla server server.properties [--override property=value]*\n\nRuns a broker, a controller or \
        both, with the settings in the configuration file.",
    syntax: Syntax::Options(&[OVERRIDE, CHECK, LOG_FORMAT, LOG_LEVEL]),
    run: Run::Plain(run),
};

pub(crate) const OVERRIDE: OptionSpec =
    OptionSpec::value("override", "property=value", "Override a configuration setting.");

const CHECK: OptionSpec = OptionSpec::flag(
    "check",
    "Check the configuration and data directories without starting the node or changing anything. Reports what would \
     prevent startup, and what will behave differently than under Apache Kafka or an earlier Ottla release. The old \
     node may still be running. Exits with status 1 if the node would not start.",
);

fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let clock = SystemClock::new();
    let (file, others) = match arguments.words() {
        [] => return Err(Stop::Usage(TOOL.description.to_owned())),
        [file, others @ ..] => (file, others),
    };
    if !others.is_empty() {
        return Err(Stop::Usage(format!("Found non argument parameters: {}", others.join(","))));
    }
    if arguments.has(&CHECK) {
        return check::run(file, arguments.values(&OVERRIDE), console);
    }
    parent::end_with_parent(console)?;
    let logs = LogOptions::new(arguments, console)?.with_default_level("info");
    let written = read_configuration(file, arguments.values(&OVERRIDE))?;
    let config = resolve(&written)?;
    let loggers = logs.install(console)?;
    let launch = Launch { written, config, clock, loggers, ports: "`listeners`", has_file: true };
    run_until_stopped(launch, console, &mut |_, _| Ok(()))
}

/// The resolved configuration. The error lists everything that is wrong with it, one line each.
pub(crate) fn resolve(written: &Written) -> Result<ServerConfig, Stop> {
    ServerConfig::from_written(written).map_err(|errors| {
        let lines: Vec<String> =
            problems(written, &errors).into_iter().map(|problem| format!("  {problem}")).collect();
        Stop::Failed(anyhow::anyhow!("the configuration is not valid:\n{}", lines.join("\n")))
    })
}

/// Everything that is wrong with a configuration, with its probable causes.
fn problems(written: &Written, errors: &ConfigErrors) -> Vec<String> {
    let mut problems: Vec<String> = errors.0.iter().map(ToString::to_string).collect();
    problems.extend(written.misspelt_keys());
    if written.contains("zookeeper.connect") {
        problems.push(
            "zookeeper.connect applies only to Apache Kafka before 4.0; with process.roles=broker,controller the node \
             stores its own metadata"
                .to_owned(),
        );
    }
    problems
}
