//! `test-server`: runs a node for tests in any language. The test starts it, reads its address, and stops it.
//!
//! The node is that of `ottla_testing`. Its data is in memory, so there is nothing to clean up, however the process ends.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::time::Duration;
use std::{env, thread};

use anyhow::{Context, anyhow};
use ottla_broker_server::{BindError, StartError};
use ottla_cli_frame::random::random_uuid;
use ottla_cli_frame::{
    Arguments, Console, OptionSpec, Run, Stop, StopSignals, Syntax, Tool, block_on, show_warnings,
};
use ottla_io::SystemClock;
use ottla_registry::server::{Listener, Server as Registry, ServerConfig, Storage, TopicConfig};
use ottla_testing::{StartTestServerError, TestServer, TestServerBuilder};
use rustix::process::{Pid, Signal, getpid, getppid, kill_process};

use super::server::{self, Launch, LogOptions, Started, run_until_stopped};
use super::start::format_unless_formatted;
use crate::open_files::allow_all_open_files;
use crate::tools::platform::deploy::startup::{APPLY, Deployment, Startup};
use crate::tools::platform::deploy::{ENVIRONMENT, VARIABLE};

pub(crate) const TOOL: Tool = Tool {
    name: "test-server",
    script: None,
    summary: "Run an in-memory node for tests.",
    description: "Runs a node for tests and prints bootstrap.servers=HOST:PORT when the node is ready. The node uses a \
        free port and keeps its data in memory, so several nodes can run at once and no files are left behind. The node \
        exits when its parent process exits.\
        \n\nWith --apply, the node runs all services and uses a temporary directory. After applying the folder, it \
        prints the addresses of the services, followed by an empty line.",
    syntax: Syntax::Operands {
        operands: &[],
        options: &[PORT, TOPIC, REGISTRY, OVERRIDE, APPLY, ENVIRONMENT, VARIABLE, KEEP_RUNNING],
        examples: &[
            (
                "ottla test-server --topic orders:3 --registry",
                "Start with a three-partition topic and a schema registry.",
            ),
            (
                "ottla test-server --apply shop",
                "Start with all services and create the objects declared in the folder shop.",
            ),
            (
                "ottla test-server --port 9092 --keep-running &",
                "Start in the background, for tests that a script or CI job runs later.",
            ),
        ],
    },
    run: Run::Plain(run),
};

const PORT: OptionSpec = OptionSpec::value(
    "port",
    "PORT",
    "The client port. By default, the operating system chooses a free port.",
)
.integer();
const TOPIC: OptionSpec = OptionSpec::value(
    "topic",
    "NAME[:PARTITIONS]",
    "Create this topic before printing the address. Can be repeated.",
)
.repeated();
const REGISTRY: OptionSpec = OptionSpec::flag(
    "registry",
    "Also run a schema registry, and print schema.registry.url=URL on the second line.",
);
const OVERRIDE: OptionSpec =
    OptionSpec::value("override", "KEY=VALUE", "Set a node setting. Can be repeated.").repeated();
const KEEP_RUNNING: OptionSpec = OptionSpec::flag(
    "keep-running",
    "Keep running after the parent process exits, until the node receives a signal.",
);

/// Interval of checks whether the parent process still runs.
const PARENT_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The services of a node that starts from a folder, each with the key by which its address is printed.
const SERVICES: [(&str, &str); 6] = [
    ("registry", "schema.registry.url"),
    ("connect", "ottla.connect.url"),
    ("sql", "ottla.sql.url"),
    ("query", "ottla.query.url"),
    ("webhook", "ottla.webhook.url"),
    ("console", "ottla.console.url"),
];

fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    match Startup::of(arguments, console)? {
        Some(startup) => run_from_folder(startup, arguments, console),
        None => {
            show_warnings();
            block_on(run_in_memory(arguments, console))
        }
    }
}

/// SQL and connectors keep their state in files, so this node has a temporary directory.
fn run_from_folder(startup: Startup, arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    if arguments.has(&TOPIC) {
        return Err(Stop::Usage("With --apply, declare the topics in the folder.".to_owned()));
    }
    if !arguments.has(&KEEP_RUNNING) {
        stop_after(getppid())?;
    }
    let directory = TemporaryDirectory::new()?;
    let [data, state] = ["data", "state"].map(|name| directory.0.join(name).display().to_string());

    let own = SERVICES.iter().map(|(name, _)| format!("ottla.{name}.listener=127.0.0.1:0"));
    let own: Vec<String> =
        own.chain([format!("log.dirs={data}"), format!("ottla.sql.state.dir={state}")]).collect();
    let written = builder(arguments)?.written().map_err(|error| explained(&error))?;
    let written = written.with_overrides(own.iter().map(String::as_str).chain(arguments.values(&OVERRIDE)));

    let clock = SystemClock::new();
    let config = server::resolve(&written)?;
    let loggers = LogOptions::new(arguments, console)?.with_default_level("warn").install(console)?;
    format_unless_formatted(&config, &clock)?;

    let mut startup = Some(startup);
    let mut deployment = None;
    let launch = Launch { written, config, clock, loggers, ports: "--port", has_file: false };
    run_until_stopped(launch, console, &mut |started, _| {
        deployment =
            startup.take().map(|startup| startup.begin(started.servers(), addresses(started))).transpose()?;
        Ok(())
    })?;
    deployment.map_or(Ok(()), Deployment::outcome)
}

/// The lines of a properties file, and an empty one that ends them.
fn addresses(started: &Started<'_>) -> String {
    let line = |(name, key): &(&str, &str)| {
        started.services.iter().find(|(own, _)| own == name).map(|(_, url)| format!("{key}={url}\n"))
    };
    format!(
        "bootstrap.servers={}\n{}",
        started.servers(),
        SERVICES.iter().filter_map(line).collect::<String>()
    )
}

/// Stops this process in order once that one has ended.
fn stop_after(parent: Option<Pid>) -> anyhow::Result<()> {
    let watch = move || {
        while getppid() == parent {
            thread::sleep(PARENT_CHECK_INTERVAL);
        }
        kill_process(getpid(), Signal::TERM)
    };
    thread::Builder::new()
        .name("ottla-parent".to_owned())
        .spawn(watch)
        .map(drop)
        .context("cannot start a thread")
}

struct TemporaryDirectory(PathBuf);

impl TemporaryDirectory {
    fn new() -> anyhow::Result<Self> {
        let path = env::temp_dir().join(format!("ottla-test-{}", random_uuid()));
        DirBuilder::new()
            .mode(0o700)
            .create(&path)
            .with_context(|| format!("cannot create {}", path.display()))?;
        Ok(Self(path))
    }
}

impl Drop for TemporaryDirectory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

async fn run_in_memory(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let parent = getppid();
    let mut signals = StopSignals::listen_with_hangup().context("cannot install signal handlers")?;
    allow_all_open_files();
    let server = builder(arguments)?.start().map_err(|error| explained(&error))?;
    writeln!(console.out(), "bootstrap.servers={}", server.bootstrap_servers())?;
    // Declared after the node, whose client it is, so that it stops first.
    let registry = arguments.has(&REGISTRY).then(|| start_registry(&server)).transpose()?;
    if let Some(registry) = &registry {
        writeln!(console.out(), "schema.registry.url={}", registry.url())?;
    }
    console.flush()?;
    tokio::select! {
        _ = signals.next() => Ok(()),
        () = end_of(parent), if !arguments.has(&KEEP_RUNNING) => Ok(()),
        cause = server.failed() => Err(anyhow!("the node had to stop: {cause}").into()),
    }
}

fn builder(arguments: &Arguments) -> Result<TestServerBuilder, Stop> {
    let port = arguments.integer(&PORT)?.unwrap_or_default();
    let port = u16::try_from(port)
        .map_err(|_| anyhow!("--port: {port} is not a valid port; use a number from 1 to {}", u16::MAX))?;
    let mut builder = TestServer::builder().port(port);
    for topic in arguments.values(&TOPIC) {
        let (name, partitions) = parse_topic(topic).with_context(|| {
            format!("--topic: {topic:?} is not a valid topic; use a value such as orders or orders:3")
        })?;
        builder = builder.topic(name, partitions);
    }
    for text in arguments.values(&OVERRIDE) {
        let (key, value) = text
            .split_once('=')
            .with_context(|| format!("--override: {text:?} has no value; use {text}=VALUE"))?;
        builder = builder.config(key, value);
    }
    Ok(builder)
}

/// The name and the number of partitions, if there is one.
fn parse_topic(topic: &str) -> Option<(&str, Option<i32>)> {
    let (name, partitions) = match topic.split_once(':') {
        None => (topic, None),
        Some((name, partitions)) => (name, Some(partitions.parse().ok().filter(|count| *count > 0)?)),
    };
    Some((name, partitions)).filter(|(name, _)| !name.is_empty())
}

fn explained(error: &StartTestServerError) -> anyhow::Error {
    let remedy = match error {
        StartTestServerError::Node(StartError::Listener(BindError::InUse { .. })) => {
            "\nwithout --port, the system chooses a free one"
        }
        _ => "",
    };
    // The text already includes the causes.
    anyhow!("{error}{remedy}")
}

fn start_registry(server: &TestServer) -> anyhow::Result<Registry> {
    let listener = Listener::bind("127.0.0.1:0").context("no free port for the schema registry")?;
    let storage = Storage::Topic(TopicConfig::new(server.bootstrap_servers()));
    let config = ServerConfig::new(listener.address().to_string(), storage);
    listener.serve(config).context("cannot start the schema registry")
}

/// Waits for the end of the process that started this one, if it is known.
///
/// The kernel can send a signal instead, but does so when the *thread* ends that started this process. Test runners end
/// threads while their tests go on.
async fn end_of(parent: Option<Pid>) {
    let mut check = tokio::time::interval(PARENT_CHECK_INTERVAL);
    while getppid() == parent {
        check.tick().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_have_a_name_and_partitions() {
        assert_eq!(parse_topic("orders"), Some(("orders", None)));
        assert_eq!(parse_topic("orders:3"), Some(("orders", Some(3))));
        for wrong in ["", ":3", "orders:", "orders:0", "orders:many"] {
            assert_eq!(parse_topic(wrong), None, "{wrong}");
        }
    }
}
