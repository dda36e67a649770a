//! `console`: serves the console for any Kafka cluster, as a process of its own.

use anyhow::{Context, anyhow};
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, OptionSpec, Run, Service, Stop, StopSignals,
    Syntax, Tool,
};
use ottla_console::server::{ClusterConfig, Listener, Masks, Roles, ServerConfig, ServicePorts, SignIn};
use tokio::runtime::Builder;

use super::console_clusters::{port, read_clusters};
use crate::tools::node::server::{LOG_FORMAT, LOG_LEVEL, LogOptions};

pub(crate) const TOOL: Tool = Tool {
    name: "console",
    script: None,
    summary: "Run the web console for a cluster.",
    description: "Serves the web console, which shows a cluster's topics, messages, groups, schemas, connectors and SQL. \
        A node started with ottla start already includes the console.",
    syntax: Syntax::Operands {
        operands: &[],
        options: &[
            LISTEN,
            REGISTRY,
            SQL,
            WORKER,
            CLUSTER,
            ALLOW_EVERYONE,
            ALLOW_HOSTS,
            BOOTSTRAP_SERVER,
            COMMAND_CONFIG,
            LOG_FORMAT,
            LOG_LEVEL,
        ],
        examples: &[
            (
                "ottla console -b kafka-1:9092",
                "Serve the console for this broker's cluster at http://127.0.0.1:8080.",
            ),
            (
                "ottla console --command-config client.properties --registry http://localhost:8081",
                "Connect with the credentials in client.properties and use a schema registry.",
            ),
            (
                "ottla console -b kafka-1:9092 --cluster test=test.properties",
                "Add a second cluster, whose address is bootstrap.servers in test.properties.",
            ),
        ],
    },
    run: Run::Plain(run),
};

const LISTEN: OptionSpec =
    OptionSpec::value("listen", "HOST:PORT", "The address on which the console listens.")
        .with_default("127.0.0.1:8080")
        .short('l');
const REGISTRY: OptionSpec = OptionSpec::value(
    "registry",
    "URL",
    "The URL of the schema registry. Defaults to schema.registry.url in the --command-config file.",
);
const SQL: OptionSpec = OptionSpec::value(
    "sql",
    "URL",
    "The URL of the streaming SQL server. Defaults to ottla.sql.url in the --command-config file.",
);
const WORKER: OptionSpec = OptionSpec::value(
    "worker",
    "URL",
    "The URL of the Connect worker. Defaults to ottla.connect.url in the --command-config file.",
);
const CLUSTER: OptionSpec = OptionSpec::value(
    "cluster",
    "NAME=FILE",
    "Add another cluster to the console. FILE contains its client settings, and optionally schema.registry.url, \
     ottla.sql.url and ottla.connect.url. Can be repeated.",
)
.repeated();
const ALLOW_HOSTS: OptionSpec = OptionSpec::value(
    "allow-hosts",
    "NAMES",
    "The public host names under which browsers may open the console, separated by commas, such as kafka.example or \
     *.corp.example.",
);
const ALLOW_EVERYONE: OptionSpec = OptionSpec::flag(
    "allow-everyone",
    "Allow access from other machines without sign-in. All visitors get the permissions of the console's own Kafka user.",
);

fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    LogOptions::new(arguments, console)?.with_default_level("warn").install(console)?;
    let mut settings = arguments.client_properties()?;
    let ports = ServicePorts {
        registry: port(Service::REGISTRY, arguments.value(&REGISTRY)?, &settings)?,
        sql: port(Service::SQL, arguments.value(&SQL)?, &settings)?,
        connect: port(Service::CONNECT, arguments.value(&WORKER)?, &settings)?,
    };
    let bootstrap_servers = settings.remove("bootstrap.servers").unwrap_or_default();
    let config = ServerConfig {
        cluster: ClusterConfig { bootstrap_servers, settings: settings.into_iter().collect() },
        sign_in: SignIn::None,
        ports,
        tls: None,
        roles: Roles::default(),
        masks: Masks::default(),
        map_tiles: None,
        is_built_in: crate::tools::platform::connect::IS_BUILT_IN,
        create_pipeline: crate::tools::platform::connector::pipeline::for_console::create,
        allows_mcp_changes: false,
        node: None,
        context: None,
        services: Vec::new(),
        questions: None,
        others: read_clusters(arguments.values(&CLUSTER).into_iter(), '=').context("--cluster")?,
        oidc: None,
    };
    let address = arguments.value(&LISTEN)?.unwrap_or_default();
    let mut listener =
        Listener::bind(address).with_context(|| format!("cannot listen on {address} (--listen)"))?;
    listener.allow_hosts(arguments.value(&ALLOW_HOSTS)?.unwrap_or_default());
    let bound = listener.address();
    if !bound.ip().is_loopback() && !arguments.has(&ALLOW_EVERYONE) {
        let problem = "--listen: other machines can connect to this address, and it has no sign-in; --allow-everyone permits that";
        return Err(anyhow!(problem).into());
    }
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("cannot start the runtime that waits for signals")?;
    let mut signals = runtime.block_on(async { StopSignals::listen() })?;
    let server = listener.serve(config).context("cannot start the console")?;
    writeln!(console.out(), "The console is at http://{bound}")?;
    console.flush()?;
    runtime.block_on(signals.next());
    drop(server);
    Ok(())
}
