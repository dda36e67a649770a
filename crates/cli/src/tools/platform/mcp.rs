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
    summary: "Give an AI assistant access to a cluster (MCP server).",
    description: "Runs a Model Context Protocol (MCP) server on standard input and output. An AI assistant starts this \
        command. The MCP tools read cluster health, topics, messages, groups, schemas, connectors and SQL results, \
        using the credentials in the --command-config file. A node's web console offers the same tools at /mcp.",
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
            (
                "ottla mcp -b kafka-1:9092",
                "Use this command in the assistant's MCP configuration for read-only access.",
            ),
            (
                "ottla mcp --command-config client.properties --allow-changes",
                "Connect with the credentials in client.properties and enable the tools that make changes.",
            ),
        ],
    },
    run: Run::Plain(run),
};

const ALLOW_CHANGES: OptionSpec = OptionSpec::flag(
    "allow-changes",
    "Also offer tools that produce a message, reset a group's offsets and restart a connector. Each change requires two \
     calls: a preview and a confirmation.",
);
const REGISTRY: OptionSpec = OptionSpec::value(
    "registry",
    "URL",
    "The URL of the schema registry. Defaults to schema.registry.url in the --command-config file, then to the cluster's \
     own registry.",
);
const SQL: OptionSpec = OptionSpec::value(
    "sql",
    "URL",
    "The URL of the streaming SQL server. Defaults to ottla.sql.url in the --command-config file, then to the cluster's \
     own SQL server.",
);
const WORKER: OptionSpec = OptionSpec::value(
    "worker",
    "URL",
    "The URL of the Connect worker. Defaults to ottla.connect.url in the --command-config file, then to the cluster's \
     own worker.",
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
