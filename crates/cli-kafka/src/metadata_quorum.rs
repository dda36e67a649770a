//! `metadata-quorum`: describes the quorum of controllers and changes its voters, as Kafka's `MetadataQuorumCommand` does.

use std::path::Path;

use ottla_cli_frame::node_config::read_configuration;
use ottla_cli_frame::{
    Arguments, Command, Console, Exclusive, OptionSpec, Run, Stop, Syntax, TIMEOUT, Tool,
    admin_client_of_either, message_of, write_table,
};
use ottla_client::admin::{DescribeClusterOptions, QuorumDescription, QuorumReplica, RaftVoter};
use ottla_client::{Address, Admin};
use ottla_config::ServerConfig;
use ottla_io::{Clock, RealDisk, SystemClock};
use ottla_log::meta_properties::MetaProperties;
use ottla_record::Timestamp;
use ottla_wire::{KafkaString, Uuid};

pub static TOOL: Tool = Tool {
    name: "metadata-quorum",
    script: Some("kafka-metadata-quorum"),
    summary: "Describe the controller quorum, or change its voters.",
    description: "Describes the controller quorum, and adds or removes voters.",
    syntax: Syntax::Commands {
        program: "kafka-metadata-quorum",
        shows_usage: true,
        options: &[BOOTSTRAP_SERVER, BOOTSTRAP_CONTROLLER, COMMAND_CONFIG, TIMEOUT],
        exclusive: &[Exclusive {
            names: &[BOOTSTRAP_SERVER.name, BOOTSTRAP_CONTROLLER.name],
            is_required: false,
        }],
        commands: &[
            Command {
                name: "describe",
                summary: "Describe the quorum.",
                options: &[STATUS, REPLICATION, HUMAN_READABLE],
                exclusive: &[],
            },
            Command {
                name: "add-controller",
                summary: "Add a running controller as a voter. Pass the controller's configuration file as --command-config.",
                options: &[DRY_RUN],
                exclusive: &[],
            },
            Command {
                name: "remove-controller",
                summary: "Remove a controller from the voters.",
                options: &[CONTROLLER_ID, CONTROLLER_DIRECTORY_ID, DRY_RUN, UNREGISTER],
                exclusive: &[],
            },
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const BOOTSTRAP_SERVER: OptionSpec = OptionSpec::bootstrap_server("BOOTSTRAP_SERVER");
const BOOTSTRAP_CONTROLLER: OptionSpec = OptionSpec::value(
    "bootstrap-controller",
    "BOOTSTRAP_CONTROLLER",
    "The controllers to connect to, instead of brokers.",
);
const COMMAND_CONFIG: OptionSpec = OptionSpec::value(
    "command-config",
    "COMMAND_CONFIG",
    "A properties file with admin client settings. For add-controller, use the controller's configuration file.",
);
const DRY_RUN: OptionSpec = OptionSpec::flag("dry-run", "Show what would be done without changing anything.");
const CONTROLLER_ID: OptionSpec =
    OptionSpec::value("controller-id", "CONTROLLER_ID", "The ID of the controller to remove.")
        .short('i')
        .integer()
        .required();
const CONTROLLER_DIRECTORY_ID: OptionSpec = OptionSpec::value(
    "controller-directory-id",
    "CONTROLLER_DIRECTORY_ID",
    "The directory ID of the controller to remove.",
)
.short('d')
.required();
const UNREGISTER: OptionSpec =
    OptionSpec::flag("unregister", "Also unregister the controller from the cluster.");
const STATUS: OptionSpec = OptionSpec::flag("status", "Show a summary of the quorum status.");
const REPLICATION: OptionSpec =
    OptionSpec::flag("replication", "Show the replication progress of each replica.");
const HUMAN_READABLE: OptionSpec =
    OptionSpec::flag("human-readable", "With --replication: show timestamps as the time elapsed since then.");

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let admin = admin_client_of_either(
        arguments.value(&COMMAND_CONFIG)?,
        arguments.value(&BOOTSTRAP_SERVER)?,
        arguments.value(&BOOTSTRAP_CONTROLLER)?,
    )?;
    let said = |message: &str| Err(Stop::Message(message.to_owned()));
    match arguments.command().unwrap_or_default() {
        "add-controller" => return add_controller(arguments, &admin, console).await,
        "remove-controller" => return remove_controller(arguments, &admin, console).await,
        _ => {}
    }
    arguments.find_node(admin.client().config()).await?;
    let is_readable = arguments.has(&HUMAN_READABLE);
    match (arguments.has(&STATUS), arguments.has(&REPLICATION)) {
        (true, true) => {
            said("Only one of --status or --replication should be specified with describe sub-command")
        }
        (false, false) => {
            said("One of --status or --replication must be specified with describe sub-command")
        }
        (true, false) if is_readable => {
            said("The option --human-readable is only supported along with --replication")
        }
        (true, false) => status(&admin, console).await,
        (false, true) => replication(&admin, is_readable, console).await,
    }
}

/// The listeners at which the other voters reach a controller.
pub fn voter_listeners(config: &ServerConfig) -> Vec<(KafkaString, Address)> {
    let listeners = config.listeners.advertised_controller.iter().map(|endpoint| {
        let host = endpoint.host.as_deref().unwrap_or("localhost");
        (KafkaString::from(endpoint.listener.as_str()), Address::new(host, endpoint.port))
    });
    listeners.collect()
}

async fn add_controller(arguments: &Arguments, admin: &Admin, console: &mut Console<'_>) -> Result<(), Stop> {
    let file = arguments.value(&COMMAND_CONFIG)?.ok_or_else(|| {
        let message = "You must supply the configuration file of the controller you are adding when using add-controller.";
        Stop::Message(message.to_owned())
    })?;
    let config = ServerConfig::from_written(&read_configuration(file, [])?).map_err(anyhow::Error::from)?;
    if !config.process_roles.controller {
        let message = "process.roles did not contain 'controller' in configuration file. Is this a valid controller \
                       configuration file?";
        return Err(Stop::Message(message.to_owned()));
    }
    let directory = &config.metadata_log_dir;
    let properties = MetaProperties::read(&RealDisk, Path::new(directory)).map_err(anyhow::Error::from)?;
    let directory_id = properties.and_then(|properties| properties.directory_id).ok_or_else(|| {
        Stop::Message(format!(
            "{directory} has no directory id: run this command on the controller's machine, after formatting its storage"
        ))
    })?;
    let listeners = voter_listeners(&config);
    let voter = RaftVoter { id: config.node_id, directory_id };
    let is_dry_run = arguments.has(&DRY_RUN);
    if !is_dry_run {
        arguments.find_node(admin.client().config()).await?;
        admin.add_raft_voter(voter, &listeners).await?;
    }
    let begun = if is_dry_run { "DRY RUN of adding" } else { "Added" };
    let endpoints: Vec<String> =
        listeners.iter().map(|(name, address)| format!("{name}://{address}")).collect();
    let (id, endpoints) = (voter.id, endpoints.join(", "));
    writeln!(
        console.out(),
        "{begun} controller {id} with directory id {directory_id} and endpoints: {endpoints}"
    )?;
    Ok(())
}

async fn remove_controller(
    arguments: &Arguments,
    admin: &Admin,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let directory_id = arguments.value(&CONTROLLER_DIRECTORY_ID)?.unwrap_or_default();
    let directory_id: Uuid = directory_id
        .parse()
        .map_err(|error| Stop::Message(format!("Failed to parse --controller-directory-id: {error}")))?;
    let voter = RaftVoter { id: arguments.integer(&CONTROLLER_ID)?.unwrap_or_default(), directory_id };
    let is_dry_run = arguments.has(&DRY_RUN);
    if !is_dry_run {
        arguments.find_node(admin.client().config()).await?;
        admin.remove_raft_voter(voter).await?;
    }
    // Kafka's tool prints two blanks here.
    let begun = if is_dry_run { "DRY RUN of removing " } else { "Removed " };
    writeln!(console.out(), "{begun} KRaft controller {} with directory id {directory_id}", voter.id)?;
    if arguments.has(&UNREGISTER) {
        unregister_controller(admin, voter.id, is_dry_run, console).await?;
    }
    Ok(())
}

async fn unregister_controller(
    admin: &Admin,
    id: i32,
    is_dry_run: bool,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    if is_dry_run {
        return Ok(writeln!(console.out(), "DRY RUN of unregistering KRaft controller {id}")?);
    }
    admin.unregister_controller(id).await.map_err(|error| {
        Stop::Message(format!(
            "Failed to unregister controller {id}: {}\nTo try again, run `ottla cluster unregister-controller --id {id}`.",
            message_of(&error)
        ))
    })?;
    Ok(writeln!(console.out(), "Unregistered KRaft controller {id}")?)
}

async fn status(admin: &Admin, console: &mut Console<'_>) -> Result<(), Stop> {
    let cluster = admin.describe_cluster(DescribeClusterOptions::default()).await?;
    let quorum = admin.describe_quorum().await?;
    let text = status_text(cluster.cluster_id.as_deref().unwrap_or("null"), &quorum)?;
    Ok(write!(console.out(), "{text}")?)
}

fn leader(quorum: &QuorumDescription) -> Result<&QuorumReplica, Stop> {
    let leader = quorum.voters.iter().find(|voter| voter.id == quorum.leader);
    leader
        .ok_or_else(|| Stop::Message(format!("the leader, node {}, is not one of the voters", quorum.leader)))
}

fn status_text(cluster_id: &str, quorum: &QuorumDescription) -> Result<String, Stop> {
    let leader = leader(quorum)?;
    let slowest = quorum.voters.iter().min_by_key(|voter| voter.log_end_offset).unwrap_or(leader);
    let lag_ms = match (leader.last_caught_up, slowest.last_caught_up) {
        _ if leader.id == slowest.id => 0,
        (Some(leader), Some(slowest)) => leader.0 - slowest.0,
        _ => -1,
    };
    let lines = [
        ("ClusterId:", cluster_id.to_owned()),
        ("LeaderId:", quorum.leader.to_string()),
        ("LeaderEpoch:", quorum.leader_epoch.0.to_string()),
        ("HighWatermark:", quorum.high_watermark.0.to_string()),
        ("MaxFollowerLag:", (leader.log_end_offset.0 - slowest.log_end_offset.0).to_string()),
        ("MaxFollowerLagTimeMs:", lag_ms.to_string()),
        ("CurrentVoters:", replicas_text(quorum, &quorum.voters)),
        ("CurrentObservers:", replicas_text(quorum, &quorum.observers)),
    ];
    Ok(lines.iter().map(|(name, value)| format!("{name:24}{value}\n")).collect())
}

fn replicas_text(quorum: &QuorumDescription, replicas: &[QuorumReplica]) -> String {
    let texts: Vec<String> = replicas.iter().map(|replica| replica_text(quorum, replica)).collect();
    format!("[{}]", texts.join(", "))
}

fn replica_text(quorum: &QuorumDescription, replica: &QuorumReplica) -> String {
    let mut text = format!("{{\"id\": {}", replica.id);
    if !replica.directory_id.is_zero() {
        text += &format!(", \"directoryId\": \"{}\"", replica.directory_id);
    }
    let node = quorum.nodes.iter().find(|node| node.id == replica.id);
    let listeners = node.map(|node| node.listeners.as_slice()).unwrap_or_default();
    if !listeners.is_empty() {
        let endpoints: Vec<String> =
            listeners.iter().map(|(name, address)| format!("\"{name}://{address}\"")).collect();
        text += &format!(", \"endpoints\": [{}]", endpoints.join(", "));
    }
    text + "}"
}

async fn replication(admin: &Admin, is_readable: bool, console: &mut Console<'_>) -> Result<(), Stop> {
    let quorum = admin.describe_quorum().await?;
    let now = is_readable.then(|| Timestamp(SystemClock::new().now_ms()));
    let rows = rows(&quorum, now)?;
    const HEADERS: [&str; 7] = [
        "NodeId",
        "DirectoryId",
        "LogEndOffset",
        "Lag",
        "LastFetchTimestamp",
        "LastCaughtUpTimestamp",
        "Status",
    ];
    Ok(write_table(console.out(), &HEADERS, &rows)?)
}

/// The rows of the table. If `now` is given, times are printed as ages.
fn rows(quorum: &QuorumDescription, now: Option<Timestamp>) -> Result<Vec<Vec<String>>, Stop> {
    let leader = leader(quorum)?;
    let followers =
        quorum.voters.iter().filter(|voter| voter.id != leader.id).map(|voter| (voter, "Follower"));
    let observers = quorum.observers.iter().map(|observer| (observer, "Observer"));
    let all = [(leader, "Leader")].into_iter().chain(followers).chain(observers);
    all.map(|(replica, status)| {
        Ok(vec![
            replica.id.to_string(),
            replica.directory_id.to_string(),
            replica.log_end_offset.0.to_string(),
            (leader.log_end_offset.0 - replica.log_end_offset.0).to_string(),
            time_text(replica.last_fetch, now, "last fetch")?,
            time_text(replica.last_caught_up, now, "last caught up")?,
            status.to_owned(),
        ])
    })
    .collect()
}

fn time_text(time: Option<Timestamp>, now: Option<Timestamp>, what: &str) -> Result<String, Stop> {
    match (time, now) {
        (None, _) => Ok("-1".to_owned()),
        (Some(time), None) => Ok(time.0.to_string()),
        (Some(time), Some(now)) if 0 < time.0 && time.0 <= now.0 => Ok(format!("{} ms ago", now.0 - time.0)),
        (Some(time), Some(now)) => Err(Stop::Message(format!(
            "Error while computing relative time, possible drift in system clock.\nCurrent timestamp is {}, {what} \
             timestamp is {}",
            now.0, time.0
        ))),
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::admin::QuorumNode;
    use ottla_record::{LeaderEpoch, Offset};

    use super::*;

    fn quorum() -> QuorumDescription {
        let replica = |id, end, time| QuorumReplica {
            id,
            directory_id: Uuid::from_halves(1, id as u64),
            log_end_offset: Offset(end),
            last_fetch: Some(Timestamp(time)),
            last_caught_up: Some(Timestamp(time)),
        };
        QuorumDescription {
            leader: 1,
            leader_epoch: LeaderEpoch(3),
            high_watermark: Offset(90),
            voters: vec![replica(1, 100, 5000), replica(2, 90, 4000)],
            observers: vec![QuorumReplica { last_fetch: None, last_caught_up: None, ..replica(3, 80, 0) }],
            nodes: vec![QuorumNode {
                id: 1,
                listeners: vec![("CONTROLLER".into(), Address::new("localhost", 9093))],
            }],
        }
    }

    #[test]
    fn summary() {
        assert_eq!(
            status_text("cluster", &quorum()).unwrap(),
            "ClusterId:              cluster\n\
             LeaderId:               1\n\
             LeaderEpoch:            3\n\
             HighWatermark:          90\n\
             MaxFollowerLag:         10\n\
             MaxFollowerLagTimeMs:   1000\n\
             CurrentVoters:          [{\"id\": 1, \"directoryId\": \"AAAAAAAAAAEAAAAAAAAAAQ\", \"endpoints\": \
             [\"CONTROLLER://localhost:9093\"]}, {\"id\": 2, \"directoryId\": \"AAAAAAAAAAEAAAAAAAAAAg\"}]\n\
             CurrentObservers:       [{\"id\": 3, \"directoryId\": \"AAAAAAAAAAEAAAAAAAAAAw\"}]\n"
        );
    }

    #[test]
    fn replicas() {
        let rows: Vec<String> =
            rows(&quorum(), Some(Timestamp(6000))).unwrap().into_iter().map(|row| row.join(" ")).collect();
        assert_eq!(
            rows,
            [
                "1 AAAAAAAAAAEAAAAAAAAAAQ 100 0 1000 ms ago 1000 ms ago Leader",
                "2 AAAAAAAAAAEAAAAAAAAAAg 90 10 2000 ms ago 2000 ms ago Follower",
                "3 AAAAAAAAAAEAAAAAAAAAAw 80 20 -1 -1 Observer",
            ]
        );
    }
}
