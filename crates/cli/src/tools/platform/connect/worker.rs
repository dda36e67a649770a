//! Starts a Connect worker and waits for its end.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, anyhow};
use ottla_cli_frame::{Arguments, Console, Stop, StopSignals, load_properties, parse_pairs};
use ottla_client::ClientConfig;
use ottla_connect::java::command::{JavaOptions, Program};
use ottla_connect::java::home::Home;
use ottla_connect::java::install::{has_worker, install_worker};
use ottla_connect::java::setup::{JavaCommand, JavaSetup, write_secret};
use ottla_connect::java::supervisor::Supervisor;
use ottla_connect::rest::Rest;
use ottla_connect::settings::Settings;
use ottla_service::KafkaLogin;
use serde_json::json;

use super::{HEAP, PORT, built_in, source};
use crate::tools::node::server::{LogOptions, OVERRIDE};
use crate::tools::platform::connector::read_connector;

/// Runs a worker for the node on this machine, or for the servers on the command line.
pub(super) async fn run_local(
    arguments: &Arguments,
    console: &mut Console<'_>,
    home: &Home,
) -> Result<(), Stop> {
    let port = port(arguments)?;
    LogOptions::new(arguments, console)?.with_default_level("warn").install(console)?;
    let client = client_properties(arguments)?;
    let servers = client.get("bootstrap.servers").cloned().unwrap_or_default();
    let config = ClientConfig::admin(&client).map_err(anyhow::Error::from)?;
    arguments.find_node(&config).await?;
    let mut settings = Settings::of_local_worker(&servers, port);
    // The clients of Apache's connectors do not inherit the login of their worker.
    for (key, value) in &client {
        for prefix in ["", "producer.", "consumer.", "admin."] {
            if prefix.is_empty() || KafkaLogin::is_connection_key(key) && !key.starts_with("bootstrap.") {
                settings.set(&format!("{prefix}{key}"), value);
            }
        }
    }
    let plan = Plan { program: Program::Distributed, settings, connectors: &[], is_ours: true };
    plan.run(arguments, console, home).await
}

/// The settings of the worker's own client: those of `--command-config`, and the address and login that `--override` gives.
pub(super) fn client_properties(arguments: &Arguments) -> Result<BTreeMap<String, String>, Stop> {
    let mut client = arguments.client_properties()?;
    client.extend(
        parse_pairs(arguments.values(&OVERRIDE))
            .into_iter()
            .filter(|(key, _)| KafkaLogin::is_connection_key(key)),
    );
    Ok(client)
}

/// Warns of a REST API that gives the worker's rights to other machines.
pub(super) fn warn_of_open_port() {
    tracing::warn!(
        "other machines can call this worker without a login, and use its files and its Kafka permissions; set \
         listeners=http://127.0.0.1:8083 to prevent this"
    );
}

/// Runs a worker by its properties file. `connectors` are files with connectors, for a standalone worker only.
pub(super) async fn run_file(
    arguments: &Arguments,
    console: &mut Console<'_>,
    home: &Home,
    program: Program,
    file: &str,
    connectors: &[String],
) -> Result<(), Stop> {
    LogOptions::new(arguments, console)?.with_default_level("info").install(console)?;
    let settings = Settings::of_entries(load_properties(file)?);
    Plan { program, settings, connectors, is_ours: false }.run(arguments, console, home).await
}

/// Runs `MirrorMaker`, which has one file for all its clusters and no REST API.
pub(super) async fn run_mirror_maker(
    arguments: &Arguments,
    console: &mut Console<'_>,
    home: &Home,
    words: &[String],
) -> Result<(), Stop> {
    LogOptions::new(arguments, console)?.with_default_level("info").install(console)?;
    let (program, line) = prepare_java(arguments, console, home)?.launch(Program::MirrorMaker, words);
    let supervisor = Supervisor {
        program,
        arguments: line,
        rest: None,
        nodes: Vec::new(),
        writes_decimals: false,
        restarts_connectors: false,
        keeps_connectors: false,
        logs_traces: true,
    };
    supervise(console, &supervisor).await
}

/// A worker with a REST API.
struct Plan<'a> {
    program: Program,
    settings: Settings,
    /// Files with connectors.
    connectors: &'a [String],
    /// Whether Ottla chooses all settings, since the user gave no file.
    is_ours: bool,
}

impl Plan<'_> {
    async fn run(
        mut self,
        arguments: &Arguments,
        console: &mut Console<'_>,
        home: &Home,
    ) -> Result<(), Stop> {
        for (key, value) in parse_pairs(arguments.values(&OVERRIDE)) {
            self.settings.set(&key, &value);
        }
        if self.settings.is_open_to_others() {
            warn_of_open_port();
        }
        self.settings.add_plugins(&home.plugins());
        let java = prepare_java(arguments, console, home)?;
        let host = self.settings.rest_host();
        if self.is_ours
            && let Some(host) = &host
        {
            built_in::take_over(host, arguments, console).await?;
        }
        let port = host.as_ref().and_then(|host| host.rsplit(':').next()).unwrap_or("tls");
        let properties = home.worker_properties(port);
        write_secret(&properties, &self.settings.to_file()).map_err(anyhow::Error::from)?;
        let mut words = vec![properties.display().to_string()];
        for (index, file) in self.connectors.iter().enumerate() {
            words.push(readable(file, &home.connector(port, index))?);
        }
        let (program, line) = java.launch(self.program, &words);
        let nodes = self.settings.value("bootstrap.servers").unwrap_or_default().split(',');
        let supervisor = Supervisor {
            program,
            arguments: line,
            rest: host.map(|host| Rest::new(&host)),
            nodes: nodes.map(|node| node.trim().to_owned()).filter(|node| !node.is_empty()).collect(),
            writes_decimals: self.settings.writes_decimals(),
            restarts_connectors: self.is_ours,
            keeps_connectors: self.program == Program::Standalone,
            logs_traces: !self.is_ours,
        };
        supervise(console, &supervisor).await
    }
}

/// A connector's file in an encoding that Java reads correctly: the file itself, or a copy if it has more than ASCII.
fn readable(file: &str, copy: &Path) -> anyhow::Result<String> {
    if fs::read(file).with_context(|| format!("cannot read {file}"))?.is_ascii() {
        return Ok(file.to_owned());
    }
    let config = read_connector(file)?;
    if config.name.is_empty() {
        return Err(anyhow!("{file}: the connector has no name; add name=…"));
    }
    let settings = json!({"name": config.name, "config": config.settings});
    write_secret(copy, &settings.to_string())?;
    Ok(copy.display().to_string())
}

async fn supervise(console: &mut Console<'_>, supervisor: &Supervisor) -> Result<(), Stop> {
    let mut signals = StopSignals::listen().context("cannot install signal handlers")?;
    let host = supervisor.rest.as_ref().map(|rest| rest.host().to_owned()).unwrap_or_default();
    let mut ready = |elapsed: Duration| say_ready(console, &host, elapsed);
    let stop = async {
        signals.next().await;
    };
    tokio::pin!(stop);
    supervisor.run(stop, &mut ready).await.map_err(|error| Stop::Failed(error.into()))
}

/// Says that a worker answers.
pub(super) fn say_ready(console: &mut Console<'_>, host: &str, elapsed: Duration) {
    let seconds = elapsed.as_secs_f64();
    let next = "Create a connector with: ottla connector create";
    // The worker goes on if the reader of the output is gone.
    let _ = writeln!(console.out(), "Kafka Connect serves http://{host} after {seconds:.1} s. {next}");
    let _ = console.flush();
}

/// Finds Java, and downloads the worker's jars unless they are there.
pub(super) fn prepare_java(
    arguments: &Arguments,
    console: &mut Console<'_>,
    home: &Home,
) -> Result<JavaCommand, Stop> {
    let java = java_setup(arguments, console, home.clone())?.prepare().map_err(anyhow::Error::from)?;
    if !has_worker(home) {
        writeln!(console.out(), "Fetching the Connect worker of Apache Kafka, 36 MB, once…")?;
        console.flush()?;
        install_worker(home, source(arguments)?).map_err(anyhow::Error::from)?;
    }
    Ok(java)
}

/// How Java is started for a command of the user.
pub(super) fn java_setup(
    arguments: &Arguments,
    console: &Console<'_>,
    home: Home,
) -> Result<JavaSetup, Stop> {
    let launcher = console.binary().context("cannot determine the path of this binary")?.to_owned();
    let options = java_options(arguments, console)?;
    Ok(JavaSetup { home, java_home: console.variable("JAVA_HOME"), options, launcher })
}

fn java_options(arguments: &Arguments, console: &Console<'_>) -> Result<JavaOptions, Stop> {
    let options = JavaOptions::of_environment(|name| console.variable(name));
    match arguments.integer(&HEAP)? {
        Some(mib) if mib > 0 => Ok(JavaOptions { heap: Some(format!("-Xmx{mib}m")), ..options }),
        Some(mib) => Err(anyhow!("--heap: {mib} is not a valid size in MiB; use a value such as 256").into()),
        None => Ok(options),
    }
}

pub(super) fn port(arguments: &Arguments) -> Result<u16, Stop> {
    let port = arguments.integer(&PORT)?.unwrap_or_default();
    let port = u16::try_from(port).ok().filter(|port| *port > 0);
    port.ok_or_else(|| anyhow!("--port must be a number from 1 to 65535").into())
}
