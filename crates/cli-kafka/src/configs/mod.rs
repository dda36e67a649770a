//! `configs`: describes and alters the configurations of topics, brokers, groups and client metrics subscriptions, the
//! quotas of users, clients and IP addresses, and SCRAM credentials, as Kafka's `ConfigCommand` does.

mod alter;
mod credentials;
mod describe;
mod entity;
mod options;
mod quotas;
mod racks;

use ottla_cli_frame::java::exception_text;
use ottla_cli_frame::{Arguments, Console, Run, Stop, Syntax, Tool, admin_client_of_either};
use ottla_client::ClientError;

use self::options::{ALL, BOOTSTRAP_CONTROLLER, BOOTSTRAP_SERVER, COMMAND_CONFIG};

pub static TOOL: Tool = Tool {
    name: "configs",
    script: Some("kafka-configs"),
    summary: "Describe and alter the configurations of topics, brokers, groups, users and clients.",
    description: "This tool helps to manipulate and describe entity config for a topic, client, user, broker, ip, \
                  client-metrics or group",
    syntax: Syntax::Options(ALL),
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let entity = options::check(arguments)?;
    let file = arguments.value(&COMMAND_CONFIG)?;
    let servers = arguments.value(&BOOTSTRAP_SERVER)?;
    let admin = admin_client_of_either(file, servers, arguments.value(&BOOTSTRAP_CONTROLLER)?)?;
    arguments.find_node(admin.client().config()).await?;
    if arguments.has(&options::ALTER) {
        alter::run(&admin, &entity, arguments, console).await
    } else {
        describe::run(&admin, &entity, arguments, console).await
    }
}

/// The message of Kafka's tool for an unexpected error.
fn failed(arguments: &Arguments, error: &ClientError) -> Stop {
    let line = arguments.line();
    Stop::Message(format!(
        "Error while executing config command with args '{line}'\n{}",
        exception_text(error)
    ))
}
