//! `transactions`: lists and describes transactions and ends hanging ones, as Kafka's `TransactionsCommand` does.

mod abort;
mod find_hanging;
mod show;

use ottla_cli_frame::{
    Arguments, Command, Console, OptionSpec, Run, Stop, Syntax, TIMEOUT, Tool, admin_client, message_of,
};
use ottla_client::admin::TransactionFilter;
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_wire::ErrorCode;

pub static TOOL: Tool = Tool {
    name: "transactions",
    script: Some("kafka-transactions"),
    summary: "List transactions and abort hanging transactions.",
    description: "Lists and describes transactions, and finds and aborts hanging transactions.",
    syntax: Syntax::Commands {
        program: "kafka-transactions.sh",
        shows_usage: true,
        options: &[OptionSpec::VERSION, COMMAND_CONFIG, BOOTSTRAP_SERVER, TIMEOUT],
        exclusive: &[],
        commands: COMMANDS,
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const COMMAND_CONFIG: OptionSpec =
    OptionSpec::value("command-config", "FILE", "A properties file with admin client settings.");
const BOOTSTRAP_SERVER: OptionSpec = OptionSpec::bootstrap_server("host:port");
const DURATION_FILTER: OptionSpec = OptionSpec::value(
    "duration-filter",
    "DURATION_FILTER",
    "List only transactions that have been open for longer than this many milliseconds. A negative value lists all \
     transactions.",
)
.long();
const TRANSACTIONAL_ID_PATTERN: OptionSpec = OptionSpec::value(
    "transactional-id-pattern",
    "TRANSACTIONAL_ID_PATTERN",
    "List only transactional IDs that match this regular expression.",
);
const TRANSACTIONAL_ID: OptionSpec =
    OptionSpec::value("transactional-id", "TRANSACTIONAL_ID", "The transactional ID to describe.").required();
const FORCED_ID: OptionSpec = OptionSpec::value(
    "transactionalId",
    "TRANSACTIONALID",
    "The transactional ID whose transaction is aborted.",
)
.required();
const BROKER_ID: OptionSpec =
    OptionSpec::value("broker-id", "BROKER_ID", "Query this broker instead of the partition leaders.")
        .integer();
const TOPIC: OptionSpec = OptionSpec::value("topic", "TOPIC", "The topic name.");
const PARTITION: OptionSpec = OptionSpec::value("partition", "PARTITION", "The partition number.").integer();
const START_OFFSET: OptionSpec = OptionSpec::value(
    "start-offset",
    "START_OFFSET",
    "The first offset of the transaction to abort. For brokers of version 3.0 or later, this identifies the transaction.",
)
.long();
const PRODUCER_ID: OptionSpec = OptionSpec::value(
    "producer-id",
    "PRODUCER_ID",
    "The producer ID of the transaction. Needed only for brokers older than 3.0.",
)
.long();
const PRODUCER_EPOCH: OptionSpec = OptionSpec::value(
    "producer-epoch",
    "PRODUCER_EPOCH",
    "The producer epoch of the transaction. Needed only for brokers older than 3.0.",
)
.short_integer();
const COORDINATOR_EPOCH: OptionSpec = OptionSpec::value(
    "coordinator-epoch",
    "COORDINATOR_EPOCH",
    "The coordinator epoch of the transaction. Needed only for brokers older than 3.0.",
)
.integer();
const MAX_TRANSACTION_TIMEOUT: OptionSpec = OptionSpec::value(
    "max-transaction-timeout",
    "MAX_TRANSACTION_TIMEOUT",
    "The maximum transaction timeout, in minutes. Only transactions older than this can be reported as hanging.",
)
.integer()
.with_default("15");

const COMMANDS: &[Command] = &[
    Command {
        name: "list",
        summary: "List transactional IDs.",
        options: &[DURATION_FILTER, TRANSACTIONAL_ID_PATTERN],
        exclusive: &[],
    },
    Command {
        name: "describe",
        summary: "Describe the transaction of a transactional ID.",
        options: &[TRANSACTIONAL_ID],
        exclusive: &[],
    },
    Command {
        name: "describe-producers",
        summary: "Describe the producers of a partition.",
        options: &[BROKER_ID, TOPIC.required(), PARTITION.required()],
        exclusive: &[],
    },
    Command {
        name: "abort",
        summary: "Abort a hanging transaction.",
        options: &[
            TOPIC.required(),
            PARTITION.required(),
            START_OFFSET,
            PRODUCER_ID,
            PRODUCER_EPOCH,
            COORDINATOR_EPOCH,
        ],
        exclusive: &[],
    },
    Command {
        name: "find-hanging",
        summary: "Find hanging transactions.",
        options: &[BROKER_ID, MAX_TRANSACTION_TIMEOUT, TOPIC, PARTITION],
        exclusive: &[],
    },
    Command {
        name: "forceTerminateTransaction",
        summary: "Abort the open transaction of a transactional ID and fence its producer.",
        options: &[FORCED_ID],
        exclusive: &[],
    },
];

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let admin = admin_client(arguments.value(&COMMAND_CONFIG)?, arguments.value(&BOOTSTRAP_SERVER)?)?;
    arguments.find_node(admin.client().config()).await?;
    match arguments.command().unwrap_or_default() {
        "list" => show::list(&admin, &filter(arguments)?, console).await,
        "describe" => {
            let id = arguments.value(&TRANSACTIONAL_ID)?.unwrap_or_default();
            show::describe(&admin, id, console).await
        }
        "describe-producers" => {
            let broker = arguments.integer(&BROKER_ID)?;
            show::describe_producers(&admin, &partition(arguments)?, broker, console).await
        }
        "abort" => abort::run(&admin, arguments).await,
        "find-hanging" => find_hanging::run(&admin, arguments, console).await,
        _ => terminate(&admin, arguments.value(&FORCED_ID)?.unwrap_or_default()).await,
    }
}

fn filter(arguments: &Arguments) -> Result<TransactionFilter, Stop> {
    let duration = arguments.long(&DURATION_FILTER)?.and_then(|ms| u64::try_from(ms).ok());
    let pattern = arguments.value(&TRANSACTIONAL_ID_PATTERN)?.filter(|pattern| !pattern.is_empty());
    Ok(TransactionFilter {
        longer_than: duration.map(std::time::Duration::from_millis),
        transactional_id_pattern: pattern.map(Into::into),
        ..TransactionFilter::default()
    })
}

fn partition(arguments: &Arguments) -> Result<TopicPartition, Stop> {
    let topic = arguments.value(&TOPIC)?.unwrap_or_default();
    Ok(TopicPartition::new(topic, arguments.integer(&PARTITION)?.unwrap_or_default()))
}

/// Fences the producer of a transactional id, which aborts its open transaction.
async fn terminate(admin: &Admin, id: &str) -> Result<(), Stop> {
    let results = admin.fence_producers(&[id.into()]).await;
    for result in results.into_values() {
        let request = format!("InitProducerId request for transactionalId `{id}`");
        result.map_err(|error| {
            let reason = match error.code() {
                ErrorCode::ClusterAuthorizationFailed => {
                    format!("{request} failed due to cluster authorization failure")
                }
                ErrorCode::TransactionalIdAuthorizationFailed => {
                    format!("{request} failed due to transactional ID authorization failure")
                }
                _ => format!("{request} failed due to unexpected error"),
            };
            failure(&format!("Failed to force terminate transactionalId `{id}`"), &error_text(&error, reason))
        })?;
    }
    Ok(())
}

/// The error message of Kafka's client for a node's error; other errors keep their own text.
fn error_text(error: &ClientError, of_api: String) -> String {
    if matches!(error, ClientError::Api(_)) { of_api } else { message_of(error) }
}

fn failure(what: &str, why: &str) -> Stop {
    Stop::Message(format!("{what}: {why}. Enable debug logging for additional detail."))
}
