//! `consumer-groups`: lists, describes and deletes consumer groups and resets their offsets, as Kafka's
//! `ConsumerGroupCommand` does.

mod csv;
mod delete;
mod describe;
mod list;
pub(crate) mod options;
mod plan;
mod reset;

use std::collections::BTreeMap;

pub(crate) use delete::{delete_offsets_of, delete_offsets_of_topics};
pub use describe::OffsetRow;
pub(crate) use describe::{assignment_text, text, width};
use options::{
    ALL_GROUPS, BOOTSTRAP_SERVER, COMMAND_CONFIG, DELETE, DELETE_OFFSETS, DESCRIBE, GROUP, LIST, OPTIONS,
    RESET_OFFSETS, TIMEOUT, VALIDATE_REGEX, check,
};
use ottla_cli_frame::java::exception_text;
use ottla_cli_frame::{Arguments, Console, Run, Stop, Syntax, Tool, admin_client, message_of};
use ottla_client::OffsetAndMetadata;
use ottla_client::admin::{GroupDescription, GroupListing, OffsetSpec, Results};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_wire::KafkaString;
pub(crate) use plan::{Plan, export_plans, plan_lines, write_plan};
use regex::Regex;
pub(crate) use reset::{alter_offsets, current_or_latest, partitions_of_topics, plan_for};

pub static TOOL: Tool = Tool {
    name: "consumer-groups",
    script: Some("kafka-consumer-groups"),
    summary: "List, describe and delete consumer groups, and reset their offsets.",
    description: "This tool helps to list all consumer groups, describe a consumer group, delete consumer group info, or reset \
                  consumer group offsets.",
    syntax: Syntax::Options(OPTIONS),
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

/// Printed in a column whose value is unknown.
const MISSING: &str = "-";

/// Why a command failed.
pub(crate) enum Failure {
    Stop(Stop),
    /// The text of a Java exception.
    Exception(String),
}

impl From<Stop> for Failure {
    fn from(stop: Stop) -> Self {
        Self::Stop(stop)
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Self::Stop(error.into())
    }
}

impl From<ottla_cli_frame::ValueError> for Failure {
    fn from(error: ottla_cli_frame::ValueError) -> Self {
        Self::Stop(error.into())
    }
}

impl Failure {
    /// An error that Java wraps in one exception.
    pub(crate) fn caused(error: &ClientError) -> Self {
        Self::Exception(exception_text(error))
    }

    /// An error that Java wraps in two exceptions.
    pub(crate) fn caused_twice(error: &ClientError) -> Self {
        Self::Exception(format!("java.util.concurrent.ExecutionException: {}", exception_text(error)))
    }

    /// An error that Java does not wrap.
    pub(crate) fn bare(error: &ClientError) -> Self {
        Self::Exception(message_of(error))
    }

    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::Stop(Stop::Usage(message.into()))
    }
}

impl From<Failure> for Stop {
    /// For our own tools: the message without the names of Java's exceptions.
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Stop(stop) => stop,
            Failure::Exception(why) => {
                Self::Message(why.rsplit_once("Exception: ").map_or(&*why, |(_, text)| text).to_owned())
            }
        }
    }
}

/// The groups of consumers that brokers list, and the errors of the other brokers.
pub async fn consumer_groups(admin: &Admin) -> Result<(Vec<GroupListing>, Vec<ClientError>), Stop> {
    Ok(list::available_consumer_groups(admin).await?)
}

/// A group with the partitions that it reads or has read.
pub type GroupRows = (GroupDescription, Vec<OffsetRow>);

/// Describes groups, each with its own result. Each leader is asked once for all of them.
pub async fn offsets_of(admin: &Admin, groups: &[KafkaString]) -> Results<KafkaString, GroupRows> {
    let (described, mut committed) =
        tokio::join!(admin.describe_groups(groups, false), admin.list_offsets_of_groups(groups));
    let mut with_offsets = |id: &KafkaString, group: GroupDescription| {
        let mut offsets = BTreeMap::new();
        for (partition, offset) in committed.remove(id).transpose()?.unwrap_or_default() {
            offsets.extend(offset?.map(|offset| (partition, offset)));
        }
        Ok((group, offsets))
    };
    let found: Results<KafkaString, _> = described
        .into_iter()
        .map(|(id, group)| (id.clone(), group.and_then(|group| with_offsets(&id, group))))
        .collect();
    let partitions =
        || found.values().flatten().flat_map(|(group, offsets)| describe::partitions_of(group, offsets));
    let (starts, ends) = tokio::join!(
        describe::offsets(admin, partitions(), OffsetSpec::Earliest),
        describe::offsets(admin, partitions(), OffsetSpec::Latest)
    );
    let with_rows = |(group, offsets)| {
        let mut rows = describe::rows_of(&group, &offsets, &ends);
        rows.iter_mut().for_each(|row| row.start = starts.get(&row.partition).copied());
        (group, rows)
    };
    found.into_iter().map(|(id, group)| (id, group.map(with_rows))).collect()
}

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    check(arguments, console)?;
    if let Some(regex) = arguments.value(&VALIDATE_REGEX)? {
        return validate_regex(regex, console);
    }
    let admin = admin_client(arguments.value(&COMMAND_CONFIG)?, arguments.value(&BOOTSTRAP_SERVER)?)?;
    let timeout = arguments.duration(&TIMEOUT)?;
    let limit = arguments.has(&TIMEOUT).then_some(timeout);
    arguments.find_node_within(limit, admin.client().config()).await?;
    let admin = admin.with_timeout(timeout);
    let result = if arguments.has(&LIST) {
        list::list(&admin, arguments, console).await
    } else if arguments.has(&DESCRIBE) {
        describe::describe(&admin, arguments, console).await
    } else if arguments.has(&DELETE) {
        delete::delete_groups(&admin, arguments, console).await
    } else if arguments.has(&RESET_OFFSETS) {
        reset::reset(&admin, arguments, console).await
    } else if arguments.has(&DELETE_OFFSETS) {
        delete::delete_offsets(&admin, arguments, console).await
    } else {
        Ok(())
    };
    match result {
        Ok(()) => Ok(()),
        Err(Failure::Stop(stop)) => Err(stop),
        Err(Failure::Exception(why)) => {
            Ok(print_error(console, &format!("Executing consumer group command failed due to {why}"))?)
        }
    }
}

fn validate_regex(regex: &str, console: &mut Console<'_>) -> Result<(), Stop> {
    match Regex::new(regex) {
        Ok(_) => writeln!(console.out(), "The regular expression `{regex}` is valid.")?,
        Err(error) => {
            let text = error.to_string();
            let why = text.lines().last().unwrap_or_default().trim_start_matches("error: ");
            writeln!(console.out(), "The regular expression `{regex}` is invalid: {why}.")?;
        }
    }
    Ok(())
}

pub(crate) fn print_error(console: &mut Console<'_>, message: &str) -> std::io::Result<()> {
    console.note_failure();
    writeln!(console.out(), "\nError: {message}")
}

/// The groups that the command applies to.
async fn groups(admin: &Admin, arguments: &Arguments) -> Result<Vec<KafkaString>, Failure> {
    if arguments.has(&ALL_GROUPS) {
        return Ok(list::consumer_groups(admin).await?.into_iter().map(|group| group.group_id).collect());
    }
    Ok(arguments.values(&GROUP).into_iter().map(KafkaString::from).collect())
}

/// Describes groups; fails with the first error.
async fn describe_groups(admin: &Admin, groups: &[KafkaString]) -> Result<Vec<GroupDescription>, Failure> {
    let described = admin.describe_groups(groups, false).await;
    described.into_values().map(|group| group.map_err(|error| Failure::caused(&error))).collect()
}

/// The committed offsets of a group.
pub(crate) async fn committed(
    admin: &Admin,
    group: &KafkaString,
) -> Result<BTreeMap<TopicPartition, OffsetAndMetadata>, Failure> {
    let results =
        admin.list_group_offsets(group, None, false).await.map_err(|error| Failure::caused_twice(&error))?;
    let mut offsets = BTreeMap::new();
    for (partition, result) in results {
        if let Some(offset) = result.map_err(|error| Failure::caused_twice(&error))? {
            offsets.insert(partition, offset);
        }
    }
    Ok(offsets)
}
