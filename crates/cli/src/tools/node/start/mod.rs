//! `start`, or the binary without arguments: runs a node without a configuration file.
//!
//! The node is broker and controller in one, listens on 127.0.0.1:9092 and keeps its data in `./ottla-data`, which it
//! formats at the first start. With `--nodes` it is a [`cluster`] of such nodes.

mod cluster;
mod configuration;
mod page;

use std::io;
use std::path::{Path, PathBuf, absolute};

use anyhow::{Context, anyhow};
use ottla_config::ServerConfig;
use ottla_io::{Clock, RealDisk, SystemClock};
use ottla_quorum::storage::{Formatter, InitialControllers, LogDirectories};
use ottla_record::Timestamp;

pub(crate) use self::configuration::{DEFAULTS_ORIGIN, sql_state_of};
use ottla_cli_frame::random::{random_bytes, random_uuid};
use ottla_cli_frame::{Arguments, Console, OptionSpec, Run, Stop, Syntax, Tool};

use self::configuration::{Configuration, with_local_pages};
use self::page::Page;
use super::server::{self, LOG_FORMAT, LOG_LEVEL, Launch, LogOptions, OVERRIDE, Started, run_until_stopped};
use crate::tools::platform::deploy::startup::{APPLY, Deployment, Startup};
use crate::tools::platform::deploy::{ENVIRONMENT, VARIABLE};

pub(crate) const TOOL: Tool = Tool {
    name: "start",
    script: None,
    summary: "Run a node without a configuration file (the default tool).",
    description: "Runs a node that is both broker and controller, without a configuration file. The data directory is \
        formatted on the first start. Running ottla without a tool name does the same.",
    syntax: Syntax::Options(&[
        NODES,
        SECURE,
        DIRECTORY,
        HOST,
        PORT,
        REMOTE,
        OVERRIDE,
        APPLY,
        ENVIRONMENT,
        VARIABLE,
        LOG_FORMAT,
        LOG_LEVEL,
    ]),
    run: Run::Plain(run),
};

const NODES: OptionSpec = OptionSpec::value(
    "nodes",
    "number",
    "The number of nodes. Several nodes form a cluster on this machine, with one process per node.",
)
.with_default("1")
.integer();
const SECURE: OptionSpec = OptionSpec::value(
    "secure",
    "certificates",
    "Enable TLS, authentication and ACLs on every port, using the certificates that ottla tls created in this directory.",
);
pub(super) const DIRECTORY: OptionSpec = OptionSpec::value(
    "dir",
    "directory",
    "The data directory. With several nodes, the default is ottla-data-NUMBER.",
)
.with_default("ottla-data");
const REMOTE: OptionSpec = OptionSpec::value(
    "remote",
    "url",
    "The tiered storage location for topics with remote.storage.enable=true: s3://bucket/prefix, gs://…, az://… or a \
     directory.",
);
const HOST: OptionSpec = OptionSpec::value("host", "host", "The address on which to listen for clients.")
    .with_default("127.0.0.1");
pub(super) const PORT: OptionSpec = OptionSpec::value(
    "port",
    "port",
    "The client port. The controller uses the next port, and additional nodes use the ports after that.",
)
.with_default("9092")
.integer();

fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    if let Some(word) = arguments.words().first() {
        return Err(Stop::Usage(format!("{word:?} is not an option")));
    }
    let nodes = nodes(arguments)?;
    let directory = arguments.value(&DIRECTORY)?.unwrap_or_default();
    match nodes {
        1 if !arguments.has(&SECURE) => run_from_folder(arguments, console),
        _ if arguments.has(&APPLY) => Err(Stop::Usage(
            "--apply is for a single node; run ottla apply once the cluster has started.".to_owned(),
        )),
        _ if arguments.has(&DIRECTORY) => cluster::run(nodes, directory, arguments, console),
        _ => cluster::run(nodes, &format!("{directory}-{nodes}"), arguments, console),
    }
}

/// Runs a single node, and applies the folder of `--apply` to it.
fn run_from_folder(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let mut startup = Startup::of(arguments, console)?;
    let mut deployment = None;
    run_alone(arguments, &Guest::default(), console, &mut |started, console| {
        console.flush()?;
        deployment = startup
            .take()
            .map(|startup| startup.begin(started.servers(), "The folder is applied.".to_owned()))
            .transpose()?;
        Ok(())
    })?;
    deployment.map_or(Ok(()), Deployment::outcome)
}

/// What another tool wants of a node that it runs.
#[derive(Debug, Default)]
pub(super) struct Guest {
    /// Settings in the form of `--override`, which apply before those of the command line.
    pub(super) overrides: Vec<String>,
    pub(super) hides_page: bool,
}

/// Runs a single node until a signal stops it. `when_started` must not wait for the node's services, which answer after it returns.
pub(super) fn run_alone(
    arguments: &Arguments,
    guest: &Guest,
    console: &mut Console<'_>,
    when_started: &mut dyn FnMut(&Started<'_>, &mut Console<'_>) -> io::Result<()>,
) -> Result<(), Stop> {
    let directory = arguments.value(&DIRECTORY)?.unwrap_or_default();
    let clock = SystemClock::new();
    let logs = LogOptions::new(arguments, console)?.with_default_level("warn");
    let full_path = absolute(directory).with_context(|| format!("--dir: invalid path {directory:?}"))?;
    cluster::Found::read(&full_path)?.must_be(1, false, directory)?;
    let configuration = Configuration {
        directory: text_of(&full_path)?,
        host: arguments.value(&HOST)?.unwrap_or_default().to_owned(),
        port: port(arguments, 1)?,
    };
    let given = overrides(arguments)?;
    let overrides = guest.overrides.iter().chain(&given).map(String::as_str);
    let written = with_local_pages(configuration.to_written().with_overrides(overrides));
    let config = server::resolve(&written)?;
    let shows_page = !logs.is_for_programs() && !guest.hides_page;
    let loggers = logs.install(console)?;
    let new_cluster = format_unless_formatted(&config, &clock)?;
    let page = Page {
        host: configuration.reachable_host().to_owned(),
        directories: config.log_dirs.iter().map(PathBuf::from).collect(),
        new_cluster,
        is_plain: !console.terminals().out
            || console.variable("NO_COLOR").is_some_and(|text| !text.is_empty()),
    };
    let ports = "--port; the controller uses the next one";
    let launch = Launch { written, config, clock, loggers, ports, has_file: false };
    run_until_stopped(launch, console, &mut |started, console| {
        if shows_page {
            page.write(console.out(), started)?;
        }
        when_started(started, console)
    })
}

/// The settings of the command line, in the form of `--override`.
fn overrides(arguments: &Arguments) -> Result<Vec<String>, Stop> {
    let remote = match arguments.value(&REMOTE)? {
        Some(url) if url.contains("://") => Some(url.to_owned()),
        // The nodes of a cluster run in other directories.
        Some(folder) => Some(
            absolute(folder)
                .with_context(|| format!("--remote: invalid path {folder:?}"))?
                .display()
                .to_string(),
        ),
        None => None,
    };
    let given = arguments.values(&OVERRIDE).into_iter().map(str::to_owned);
    Ok(remote.map(|url| format!("ottla.remote.storage={url}")).into_iter().chain(given).collect())
}

fn text_of(directory: &Path) -> anyhow::Result<String> {
    let text = directory.to_str().with_context(|| format!("--dir: {directory:?} is not valid UTF-8"))?;
    if text.contains(',') {
        return Err(anyhow!("--dir: {text:?} has a comma, which separates directories in a configuration"));
    }
    Ok(text.to_owned())
}

fn nodes(arguments: &Arguments) -> Result<u16, Stop> {
    let nodes = arguments.integer(&NODES)?.unwrap_or_default();
    match u16::try_from(nodes) {
        Ok(nodes @ 1..=cluster::NODES_MAX) => Ok(nodes),
        _ => Err(anyhow!(
            "--nodes: a cluster on one machine cannot have {nodes} nodes; use a number from 1 to {}",
            cluster::NODES_MAX
        )
        .into()),
    }
}

/// The port of the first node. Each node also uses the next port for its controller.
fn port(arguments: &Arguments, nodes: u16) -> Result<u16, Stop> {
    let port = arguments.integer(&PORT)?.unwrap_or_default();
    let last = u16::MAX - (2 * nodes - 1);
    let what = if nodes == 1 { "a node".to_owned() } else { format!("the first of {nodes} nodes") };
    match u16::try_from(port) {
        Ok(port) if (1..=last).contains(&port) => Ok(port),
        _ => {
            Err(anyhow!("--port: {port} is not a valid port for {what}; use a number from 1 to {last}")
                .into())
        }
    }
}

/// Formats the directories for a new cluster unless they are formatted. Returns the id of a new cluster.
pub(super) fn format_unless_formatted(
    config: &ServerConfig,
    clock: &SystemClock,
) -> anyhow::Result<Option<String>> {
    let found = LogDirectories::read(&RealDisk, config.log_dirs.iter().map(String::as_str));
    if !found.formatted.is_empty() || !found.failed.is_empty() {
        // The node reports problems with them when it starts.
        return Ok(None);
    }
    let cluster_id = random_uuid().to_string();
    format(config, &cluster_id, Vec::new(), clock)?;
    tracing::info!(cluster_id, "formatted the data directory for a new cluster");
    Ok(Some(cluster_id))
}

/// `users` are as `ottla storage format --add-scram` takes them.
fn format(
    config: &ServerConfig,
    cluster_id: &str,
    users: Vec<String>,
    clock: &SystemClock,
) -> anyhow::Result<()> {
    let mut formatter =
        Formatter::for_config(config, cluster_id).context("cannot format the data directory")?;
    formatter.scram_arguments = users;
    if formatter.dynamic_quorum {
        formatter.initial_controllers = Some(InitialControllers::standalone(config, random_uuid())?);
    }
    let now = Timestamp(clock.now_ms());
    formatter
        .run(&RealDisk, now, &mut random_bytes, &mut |line| tracing::debug!("{line}"))
        .context("cannot format the data directory")
}
