//! `demo`: starts, stops and removes the shop that a node's console runs. If no node is there, it runs one.

use std::io::{self, ErrorKind, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, bail};
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, Operand, OptionSpec, Run, Service, Stop, Syntax,
    Tool, tls_of,
};
use ottla_client::ClientConfig;
use ottla_service::ServiceClient;
use rustix::process::{Signal, getpid, kill_process};
use serde_json::Value;
use tokio::runtime::Builder;

use super::server::{self, LOG_FORMAT, LOG_LEVEL};
use super::start::{self, Guest, run_alone};
use crate::tools::platform::console_api;

pub(crate) const TOOL: Tool = Tool {
    name: "demo",
    script: None,
    summary: "Run a demo shop with a live dashboard.",
    description: "Runs a demo shop with orders, payments, page views, stock, trucks and a fraud rule, and prints the URL \
        of its board (dashboard). The demo runs inside the node. If no node is running, the command starts one as ottla \
        start does, using --dir, --port and --override.",
    syntax: Syntax::Operands {
        operands: &[Operand { choices: &["start", "stop", "remove"], ..Operand::optional("ACTION") }],
        options: &[
            CONSOLE,
            BOOTSTRAP_SERVER,
            COMMAND_CONFIG,
            DIRECTORY,
            PORT,
            OVERRIDE,
            LOG_FORMAT,
            LOG_LEVEL,
        ],
        examples: &[
            ("ottla demo", "Start or resume the demo."),
            ("ottla demo stop", "Stop generating records, but keep the demo's topics and dashboard."),
            (
                "ottla demo remove",
                "Delete the demo's topics, streams, tables and dashboard tiles. Other data is not affected.",
            ),
        ],
    },
    run: Run::Plain(run),
};

const CONSOLE: OptionSpec =
    OptionSpec::value("console", "URL", "The address of the node's web console, as a URL or HOST:PORT.")
        .with_default("127.0.0.1:8080");

const DIRECTORY: OptionSpec =
    OptionSpec { description: "The data directory, if the command starts a new node.", ..start::DIRECTORY };
const PORT: OptionSpec = OptionSpec {
    description: "The client port, if the command starts a new node. The controller uses the next port.",
    ..start::PORT
};
const OVERRIDE: OptionSpec = OptionSpec {
    description: "A node setting, if the command starts a new node. Can be repeated.",
    ..server::OVERRIDE.repeated()
};

/// How long a port may take to show whether it is a console.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
const PROBE_PAUSE: Duration = Duration::from_millis(100);

/// How long the console may take to create or delete everything.
const ACTION_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Start,
    Stop,
    Remove,
}

fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let action = match arguments.words().first().map(String::as_str) {
        Some("stop") => Action::Stop,
        Some("remove") => Action::Remove,
        _ => Action::Start,
    };
    let client = client(arguments)?;
    let node_options = arguments.in_order(&[&DIRECTORY, &PORT, &OVERRIDE]);
    if is_console(&client)? || node_options.is_empty() && is_opening(&client, arguments)? {
        if let Some((option, _)) = node_options.first() {
            let url = client.url();
            return Err(anyhow!("--{option} applies only to a new node, but a node is already running at {url}; omit the option, or \
                 choose a free port with --console").into());
        }
        writeln!(console.out(), "{}", act(&client, action)?)?;
        if action == Action::Start {
            writeln!(
                console.out(),
                "It runs in the node until you run ottla demo stop or ottla demo remove."
            )?;
        }
        return Ok(());
    }
    let (url, directory) = (client.url(), arguments.value(&DIRECTORY)?.unwrap_or_default());
    if !client.is_loopback()
        || client.is_encrypted()
        || arguments.has(&COMMAND_CONFIG)
        || names_cluster(arguments)
    {
        return Err(anyhow!(
            "no console answers at {url}; start its node, or specify another console with --console"
        )
        .into());
    }
    match action {
        Action::Stop => Ok(writeln!(console.out(), "No node answers at {url}, so no demo runs there.")?),
        Action::Remove if !Path::new(directory).exists() => {
            let remedy = "specify the node's console with --console, or its data directory with --dir";
            Err(anyhow!("no node answers at {url}, and there is no directory {directory}; {remedy}").into())
        }
        Action::Start | Action::Remove => with_own_node(arguments, console, &client, action),
    }
}

/// Runs a node, and calls its console from another thread. The node ends after a removal or a failure, and otherwise at a signal.
fn with_own_node(
    arguments: &Arguments,
    console: &mut Console<'_>,
    client: &ServiceClient,
    action: Action,
) -> Result<(), Stop> {
    let guest = Guest {
        overrides: vec![format!("ottla.console.listener={}", client.host())],
        hides_page: action == Action::Remove,
    };
    let mut call: Option<JoinHandle<anyhow::Result<()>>> = None;
    run_alone(arguments, &guest, console, &mut |_, console| {
        console.flush()?;
        let client = client.clone();
        let work = move || {
            // The console of the tool belongs to the thread that runs the node.
            let done = act(&client, action).and_then(|text| Ok(writeln!(io::stdout(), "{text}")?));
            if done.is_err() || action == Action::Remove {
                kill_process(getpid(), Signal::TERM).context("cannot stop the node")?;
            }
            done
        };
        call = Some(thread::Builder::new().name("ottla-demo".to_owned()).spawn(work)?);
        Ok(())
    })?;
    match call.map(JoinHandle::join) {
        Some(Ok(done)) => Ok(done?),
        _ => Err(anyhow!("the request to the console did not complete").into()),
    }
}

/// Whether the command line names a cluster, whose console is then the only one to call.
fn names_cluster(arguments: &Arguments) -> bool {
    arguments.has(&BOOTSTRAP_SERVER) || arguments.profile().is_some()
}

fn client(arguments: &Arguments) -> Result<ServiceClient, Stop> {
    if names_cluster(arguments) && !arguments.has(&CONSOLE) {
        let guess = arguments.service(Service::CONSOLE, &OptionSpec::value(CONSOLE.name, "", ""))?;
        let found = ottla_cli_frame::block_on(async { Ok(guess.locate(PROBE_TIMEOUT).await.cloned()) })?;
        return Ok(found.context("cannot find the console of the cluster; specify it with --console")?);
    }

    let mut client = ServiceClient::new(arguments.value(&CONSOLE)?.unwrap_or_default());
    let properties = arguments.client_properties()?;
    if client.is_encrypted() {
        client = client.with_tls(tls_of(&properties)?);
    }
    let config = ClientConfig::admin(&properties).context("--command-config")?;
    Ok(client.with_login(&config.security))
}

/// Whether the port has a console; false if nothing listens there. Another program must get no request that changes something.
fn is_console(client: &ServiceClient) -> anyhow::Result<bool> {
    let url = client.url();
    match call(client, "GET", "/api/session", PROBE_TIMEOUT) {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => Ok(false),
        Err(error) => {
            bail!("cannot call the console at {url}: {error}; use --console to specify another address")
        }
        Ok((_, answer)) if answer["needsSignIn"] == true => {
            bail!(
                "the console at {url} needs a login; pass a file with Kafka client credentials: --command-config FILE"
            )
        }
        Ok((_, answer)) if answer.get("needsSignIn").is_some() => Ok(true),
        Ok((_, answer)) => match answer["error"]["message"].as_str() {
            Some(message) => bail!("{url} refuses: {message}"),
            None => bail!(
                "a program other than the console listens at {url}; choose a free port: ottla demo --console 127.0.0.1:8090"
            ),
        },
    }
}

/// Whether a node has the port that a new one would take, and opens its console a moment later, as one does that has just started.
fn is_opening(client: &ServiceClient, arguments: &Arguments) -> anyhow::Result<bool> {
    let port = arguments.integer(&PORT)?.and_then(|port| u16::try_from(port).ok()).unwrap_or_default();
    if !client.is_loopback() || TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_err() {
        return Ok(false);
    }
    let deadline = Instant::now() + PROBE_TIMEOUT;
    while Instant::now() < deadline {
        if is_console(client)? {
            return Ok(true);
        }
        thread::sleep(PROBE_PAUSE);
    }
    bail!(
        "port {port} is in use, but no console answers at {}; specify that node's console with --console, start another node with \
         --port, or restart that node with these lines in its file:\n  ottla.console.listener=127.0.0.1:8080\n  \
         ottla.sql.listener=127.0.0.1:8088\n  ottla.query.listener=127.0.0.1:5432",
        client.url()
    )
}

/// Returns what to tell the user.
fn act(client: &ServiceClient, action: Action) -> anyhow::Result<String> {
    let (method, path) = match action {
        Action::Start => ("POST", "/api/demo"),
        Action::Stop => ("POST", "/api/demo/stop"),
        Action::Remove => ("DELETE", "/api/demo"),
    };
    let url = client.url();
    let (status, answer) = call(client, method, path, ACTION_TIMEOUT)
        .with_context(|| format!("the console at {url} does not answer"))?;
    if status != 200 {
        bail!(
            "{}",
            answer["error"]["message"]
                .as_str()
                .unwrap_or("the console rejected the request without a reason")
        );
    }
    Ok(match (action, answer["board"].as_str().unwrap_or_default()) {
        (Action::Start, board) => format!("The demo shop is open. Its board: {url}/#/boards/{board}"),
        (Action::Stop, _) if answer["state"] == "absent" => "This cluster has no demo.".to_owned(),
        (Action::Stop, _) => {
            "The demo is stopped. ottla demo resumes it, and ottla demo remove deletes it.".to_owned()
        }
        (Action::Remove, _) => "The demo is removed.".to_owned(),
    })
}

/// Sends a request as the console's page does, and returns the status and the JSON of the response.
fn call(client: &ServiceClient, method: &str, path: &str, limit: Duration) -> io::Result<(u16, Value)> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(console_api::request(client, method, path, None, limit))
}
