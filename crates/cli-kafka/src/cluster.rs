//! `cluster`: prints the id and the nodes of a cluster and unregisters brokers, as Kafka's `ClusterTool` does.

mod ready_to_stop;
mod stranded;

use ottla_cli_frame::{
    Arguments, Command, Console, Exclusive, OptionSpec, Run, Stop, Syntax, TIMEOUT, Tool,
    admin_client_of_either, message_of,
};
use ottla_client::admin::{ClusterNode, DescribeClusterOptions};
use ottla_client::{Admin, ClientError};
use ottla_wire::ErrorCode;

pub static TOOL: Tool = Tool {
    name: "cluster",
    script: Some("kafka-cluster"),
    summary: "Show the cluster ID and nodes, or unregister a broker.",
    description: "Shows the cluster ID and the nodes of a cluster, and unregisters brokers.",
    syntax: Syntax::Commands {
        program: "kafka-cluster",
        shows_usage: true,
        options: &[],
        exclusive: &[],
        commands: COMMANDS,
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const BOOTSTRAP_SERVER: OptionSpec = OptionSpec::bootstrap_server("BOOTSTRAP_SERVER").short('b');
const BOOTSTRAP_CONTROLLER: OptionSpec = OptionSpec::value(
    "bootstrap-controller",
    "BOOTSTRAP_CONTROLLER",
    "The controllers to connect to, instead of brokers.",
)
.short('C');
const CONFIG: OptionSpec = OptionSpec::value("config", "CONFIG", "DEPRECATED: use --command-config.");
const COMMAND_CONFIG: OptionSpec =
    OptionSpec::value("command-config", "COMMAND_CONFIG", "A properties file with admin client settings.")
        .short('c');
const ID: OptionSpec = OptionSpec::value("id", "ID", "The broker ID.").short('i').integer().required();
const CONTROLLER_ID: OptionSpec =
    OptionSpec::value("id", "ID", "The controller ID.").short('i').integer().required();
const INCLUDE_FENCED: OptionSpec = OptionSpec::flag("include-fenced-brokers", "Also list fenced brokers.");

const CONNECTION: &[Exclusive] =
    &[Exclusive { names: &[BOOTSTRAP_SERVER.name, BOOTSTRAP_CONTROLLER.name], is_required: false }];

const COMMANDS: &[Command] = &[
    Command {
        name: "cluster-id",
        summary: "Show the cluster ID.",
        options: &[BOOTSTRAP_SERVER, BOOTSTRAP_CONTROLLER, CONFIG, COMMAND_CONFIG, TIMEOUT],
        exclusive: CONNECTION,
    },
    Command {
        name: "unregister",
        summary: "Permanently remove a broker's registration from the cluster.",
        options: &[BOOTSTRAP_SERVER, BOOTSTRAP_CONTROLLER, CONFIG, COMMAND_CONFIG, TIMEOUT, ID],
        exclusive: CONNECTION,
    },
    Command {
        name: "unregister-controller",
        summary: "Remove the registration of a controller that has permanently left the cluster.",
        options: &[BOOTSTRAP_SERVER, BOOTSTRAP_CONTROLLER, CONFIG, COMMAND_CONFIG, TIMEOUT, CONTROLLER_ID],
        exclusive: CONNECTION,
    },
    Command {
        name: "api-versions",
        summary: "Show the API versions of the brokers or controllers.",
        options: &[BOOTSTRAP_SERVER, BOOTSTRAP_CONTROLLER, CONFIG, COMMAND_CONFIG, TIMEOUT],
        exclusive: CONNECTION,
    },
    Command {
        name: "list-endpoints",
        summary: "List the nodes and their endpoints.",
        options: &[BOOTSTRAP_SERVER, BOOTSTRAP_CONTROLLER, CONFIG, COMMAND_CONFIG, TIMEOUT, INCLUDE_FENCED],
        exclusive: CONNECTION,
    },
    ready_to_stop::COMMAND,
];

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    if arguments.command() == Some(ready_to_stop::COMMAND.name) {
        return ready_to_stop::run(arguments, console).await;
    }
    let (old, new) = (arguments.value(&CONFIG)?, arguments.value(&COMMAND_CONFIG)?);
    if old.is_some() && new.is_some() {
        return Err(Stop::Message("--config and --command-config cannot be specified together.".to_owned()));
    }
    if old.is_some() {
        let message = "Option --config has been deprecated and will be removed in a future version. Use \
                       --command-config instead.";
        writeln!(console.out(), "{message}")?;
    }
    let controllers = arguments.value(&BOOTSTRAP_CONTROLLER)?;
    let admin = admin_client_of_either(new.or(old), arguments.value(&BOOTSTRAP_SERVER)?, controllers)?;
    arguments.find_node(admin.client().config()).await?;
    match arguments.command().unwrap_or_default() {
        "api-versions" => super::broker_api_versions::write_versions(admin.api_versions().await?, console),
        "unregister-controller" => {
            let id = arguments.integer(&CONTROLLER_ID)?.unwrap_or_default();
            admin.unregister_controller(id).await?;
            Ok(writeln!(console.out(), "Controller {id} is no longer registered.")?)
        }
        "cluster-id" => cluster_id(&admin, console).await,
        "unregister" => unregister(&admin, arguments.integer(&ID)?.unwrap_or_default(), console).await,
        _ => {
            let include_fenced_brokers = arguments.has(&INCLUDE_FENCED);
            if include_fenced_brokers && controllers.is_some() {
                let message =
                    "The option --include-fenced-brokers is only supported with --bootstrap-server option";
                return Err(Stop::Message(message.to_owned()));
            }
            list_endpoints(&admin, controllers.is_some(), include_fenced_brokers, console).await
        }
    }
}

async fn cluster_id(admin: &Admin, console: &mut Console<'_>) -> Result<(), Stop> {
    let cluster = admin.describe_cluster(DescribeClusterOptions::default()).await?;
    match cluster.cluster_id {
        Some(id) => writeln!(console.out(), "Cluster ID: {id}")?,
        None => writeln!(console.out(), "No cluster ID found. The Kafka version is probably too old.")?,
    }
    Ok(())
}

async fn unregister(admin: &Admin, id: i32, console: &mut Console<'_>) -> Result<(), Stop> {
    match admin.unregister_broker(id).await {
        Ok(()) => {
            writeln!(console.out(), "Broker {id} is no longer registered.")?;
            stranded::warn(admin, id, console).await?;
        }
        Err(error) if is_unsupported(&error) => {
            writeln!(console.out(), "The target cluster does not support the broker unregistration API.")?;
        }
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

fn is_unsupported(error: &ClientError) -> bool {
    error.code() == ErrorCode::UnsupportedVersion
}

async fn list_endpoints(
    admin: &Admin,
    of_controllers: bool,
    include_fenced_brokers: bool,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let options = DescribeClusterOptions { include_fenced_brokers, ..DescribeClusterOptions::default() };
    match admin.describe_cluster(options).await {
        Ok(cluster) => Ok(write_nodes(console, &cluster.nodes, of_controllers)?),
        Err(error) if is_unsupported(&error) => Ok(writeln!(console.out(), "{}", message_of(&error))?),
        Err(error) => Err(error.into()),
    }
}

fn write_nodes(
    console: &mut Console<'_>,
    nodes: &[ClusterNode],
    of_controllers: bool,
) -> std::io::Result<()> {
    let longest = |lengths: &mut dyn Iterator<Item = usize>, otherwise| lengths.max().unwrap_or(otherwise);
    let host_width = longest(&mut nodes.iter().map(|node| node.address.host.len()), 100);
    let rack_width = longest(&mut nodes.iter().filter_map(|node| Some(node.rack.as_ref()?.len())), 10);
    let out = console.out();
    let mut write = |[id, host, port, rack, state, kind]: [&str; 6]| {
        write!(out, "{id:10} {host:host_width$} {port:10} {rack:rack_width$} ")?;
        if !of_controllers {
            write!(out, "{state:10} ")?;
        }
        writeln!(out, "{kind:15}")
    };
    write(["ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE"])?;
    for node in nodes {
        let (id, port) = (node.id.to_string(), node.address.port.to_string());
        let rack = node.rack.as_deref().unwrap_or("null");
        let state = if node.is_fenced { "fenced" } else { "unfenced" };
        let kind = if of_controllers { "controller" } else { "broker" };
        write([&id, &node.address.host, &port, rack, state, kind])?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use ottla_client::Address;

    use super::*;

    fn text(of_controllers: bool) -> String {
        let node = |id, rack: Option<&str>, is_fenced| ClusterNode {
            id,
            address: Address::new("localhost", 9092),
            rack: rack.map(str::to_owned),
            is_fenced,
        };
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let nodes = [node(1, Some("a"), false), node(2, None, true)];
        write_nodes(&mut Console::new(&mut out, &mut err), &nodes, of_controllers).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn nodes() {
        assert_eq!(
            text(false),
            "ID         HOST      PORT       RACK STATE      ENDPOINT_TYPE  \n\
             1          localhost 9092       a unfenced   broker         \n\
             2          localhost 9092       null fenced     broker         \n"
        );
        assert_eq!(
            text(true),
            "ID         HOST      PORT       RACK ENDPOINT_TYPE  \n\
             1          localhost 9092       a controller     \n\
             2          localhost 9092       null controller     \n"
        );
    }
}
