//! `mcp`: serves an assistant on standard input and output, for any Kafka cluster.

use anyhow::Context;
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, OptionSpec, Run, Service, Stop, Syntax, Tool,
};
use ottla_console::server::{
    ClusterConfig, Masks, Roles, ServerConfig, ServicePort, ServicePorts, SignIn, serve_mcp,
};

use crate::tools::node::server::{LOG_FORMAT, LOG_LEVEL, LogOptions};

pub(crate) const TOOL: Tool = Tool {
    name: "mcp",
    script: None,
    summary: "Let an AI assistant look at a cluster.",
    description: "A server for the Model Context Protocol on standard input and output, which an assistant starts. Its tools read health, topics, messages, groups, schemas, connectors and SQL with the login of --command-config. The console of a node has the same tools at /mcp.",
    syntax: Syntax::Operands {
        operands: &[],
        options: &[
            ALLOW_CHANGES,
            REGISTRY,
            SQL,
            WORKER,
            BOOTSTRAP_SERVER,
            COMMAND_CONFIG,
            LOG_FORMAT,
            LOG_LEVEL,
        ],
        examples: &[
            ("ottla mcp -b kafka-1:9092", "The command for an assistant's configuration."),
            (
                "ottla mcp --command-config client.properties --allow-changes",
                "With a login, and with the tools that change something.",
            ),
        ],
    },
    run: Run::Plain(run),
};

const ALLOW_CHANGES: OptionSpec = OptionSpec::flag(
    "allow-changes",
    "Also offer tools that produce a message, reset a group and restart a connector. Each change takes two calls.",
);
const REGISTRY: OptionSpec = OptionSpec::value(
    "registry",
    "URL",
    "The schema registry; by default schema.registry.url of --command-config, or that of the cluster.",
);
const SQL: OptionSpec = OptionSpec::value(
    "sql",
    "URL",
    "The server for streaming SQL; by default ottla.sql.url of --command-config, or that of the cluster.",
);
const WORKER: OptionSpec = OptionSpec::value(
    "worker",
    "URL",
    "The Connect worker; by default ottla.connect.url of --command-config, or that of the cluster.",
);

fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    LogOptions::new(arguments, console)?.with_default_level("warn").install_on_stderr(console)?;
    let mut settings = arguments.client_properties()?;
    let port = |service, option| {
        arguments.service_with(service, option, &settings).map(ServicePort::Direct).map(Some)
    };
    let ports = ServicePorts {
        registry: port(Service::REGISTRY, &REGISTRY)?,
        sql: port(Service::SQL, &SQL)?,
        connect: port(Service::CONNECT, &WORKER)?,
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
        allows_mcp_changes: arguments.has(&ALLOW_CHANGES),
        node: None,
        context: None,
        services: Vec::new(),
        questions: None,
        others: Vec::new(),
        oidc: None,
    };
    Ok(serve_mcp(config, console.take_input(), console.out()).context("cannot serve the assistant")?)
}
