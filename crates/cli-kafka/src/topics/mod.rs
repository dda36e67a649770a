//! `topics`: creates, lists, describes, alters and deletes topics, as Kafka's `TopicCommand` does.

mod change;
mod describe;
mod options;
#[cfg(test)]
mod tests;

use ottla_cli_frame::{Arguments, Console, JSON, Run, Stop, Syntax, Tool, admin_client, write_json};
use ottla_client::Admin;
use ottla_client::admin::{DescribeTopicsOptions, TopicDescription, TopicSelector};
use serde_json::{Value, json};

use self::options::{ALL, Action, BOOTSTRAP_SERVER, COMMAND_CONFIG, EXCLUDE_INTERNAL, TOPIC};
use super::topic_filter::TopicFilter;

pub static TOOL: Tool = Tool {
    name: "topics",
    script: Some("kafka-topics"),
    summary: "Create, list, describe, alter or delete topics.",
    description: "This tool helps to create, delete, describe, or change a topic.",
    syntax: Syntax::Options(ALL),
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let action = options::check(arguments, console)?;
    let admin = admin_client(arguments.value(&COMMAND_CONFIG)?, arguments.value(&BOOTSTRAP_SERVER)?)?;
    // As in Kafka's tool, requests over a quota fail; the user decides whether to wait.
    let admin = admin.without_quota_retries();
    arguments.find_node(admin.client().config()).await?;
    let message = match act(action, &admin, arguments, console).await {
        Err(Stop::Message(message)) => message,
        Err(Stop::Failed(error)) => format!("{error:#}"),
        other => return other,
    };
    writeln!(console.out(), "Error while executing topic command : {message}")?;
    Err(Stop::Status(1))
}

async fn act(
    action: Action,
    admin: &Admin,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    match action {
        Action::Create => change::create(admin, arguments, console).await,
        Action::Alter => change::alter(admin, arguments).await,
        Action::List => list(admin, arguments, console).await,
        Action::Describe => describe::describe(admin, arguments, console).await,
        Action::Delete => change::delete(admin, arguments).await,
    }
}

async fn list(admin: &Admin, arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let names = matching_topics(admin, arguments).await?;
    if arguments.has(&JSON) {
        return Ok(write_json(console, &sizes(admin, &names).await?)?);
    }
    Ok(writeln!(console.out(), "{}", names.join("\n"))?)
}

/// The partitions and replicas of these topics, except for those that were deleted meanwhile.
async fn sizes(admin: &Admin, names: &[String]) -> Result<Value, Stop> {
    let selectors: Vec<_> = names.iter().map(|name| TopicSelector::Name(name.as_str().into())).collect();
    let described = match selectors.is_empty() {
        true => Default::default(),
        false => admin.describe_topics(&selectors, DescribeTopicsOptions::default()).await?,
    };

    let item = |topic: TopicDescription| {
        let replicas = topic.partitions.first().map(|partition| partition.replicas.len());
        json!({
            "name": topic.name.as_str(), "id": topic.id.to_string(), "internal": topic.is_internal, "partitions": topic.partitions.len(),
            "replicationFactor": replicas,
        })
    };
    Ok(described.into_values().flatten().map(item).collect())
}

/// The names of the topics that the command line selects, sorted.
async fn matching_topics(admin: &Admin, arguments: &Arguments) -> Result<Vec<String>, Stop> {
    let excludes_internal = arguments.has(&EXCLUDE_INTERNAL);
    let filter = arguments.value(&TOPIC)?.map(TopicFilter::new).transpose()?;
    let is_meant = |name: &str| filter.as_ref().is_none_or(|filter| filter.matches(name));
    let listed = admin.list_topics().await?;
    let kept = listed.iter().filter(|topic| !(topic.is_internal && excludes_internal));
    let mut names: Vec<String> =
        kept.map(|topic| topic.name.as_str().to_owned()).filter(|name| is_meant(name)).collect();
    names.sort_by(|left, right| left.encode_utf16().cmp(right.encode_utf16()));
    Ok(names)
}

/// Fails if the command line names a topic that must exist and does not.
fn ensure_found(found: &[String], arguments: &Arguments, may_be_missing: bool) -> Result<(), Stop> {
    match arguments.value(&TOPIC)? {
        Some(topic) if found.is_empty() && !topic.is_empty() && !may_be_missing => {
            Err(Stop::Message(format!("Topic '{topic}' does not exist as expected")))
        }
        _ => Ok(()),
    }
}
