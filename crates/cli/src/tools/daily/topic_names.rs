//! Looks up topics by name, for tools that must not create one because of a typing error.

use ottla_cli_frame::{Arguments, BOOTSTRAP_SERVER, Stop, most_similar};
use ottla_client::admin::{CreateTopicsOptions, DescribeTopicsOptions, NewTopic, TopicSelector};
use ottla_client::{Admin, TopicPartition};
use ottla_wire::ErrorCode;

/// Fails unless the topic exists. The error suggests a similar name and how to create the topic.
pub(crate) async fn ensure_exists(admin: &Admin, topic: &str, arguments: &Arguments) -> Result<(), Stop> {
    let mut listed = Vec::new();
    // A broker may not know yet of a topic that was just created through another one.
    for pause_ms in [0, 50, 250] {
        tokio::time::sleep(std::time::Duration::from_millis(pause_ms)).await;
        listed = admin.list_topics().await?;
        if listed.iter().any(|listing| listing.name.as_str() == topic) {
            return Ok(());
        }
    }
    let known = listed.iter().map(|listing| listing.name.as_str());
    let servers = arguments.value(&BOOTSTRAP_SERVER)?;
    Err(Stop::Message(match is_hidden(admin, topic).await {
        true => format!(
            "There is no topic {topic}, or you lack the DESCRIBE permission on it.{} To grant it: ottla acls{} --add \
             --allow-principal User:NAME --operation Describe --topic {topic}",
            similar(topic, known),
            server_option(servers)
        ),
        false => absence(topic, known, servers),
    }))
}

/// Creates a topic with the cluster's defaults. For one that exists, the user needs no right to create it.
pub(super) async fn create_if_absent(admin: &Admin, topic: &str) -> Result<(), Stop> {
    if admin.list_topics().await?.iter().any(|listing| listing.name.as_str() == topic) {
        return Ok(());
    }
    let created =
        admin.create_topics(&[NewTopic::new(topic, None, None)], CreateTopicsOptions::default()).await?;
    match created.into_values().find_map(Result::err) {
        Some(error) if error.code() != ErrorCode::TopicAlreadyExists => {
            Err(Stop::Message(format!("Cannot create the topic {topic}: {error}")))
        }
        _ => Ok(()),
    }
}

/// Whether the cluster hides the topic from this user, who lacks the right to describe it.
async fn is_hidden(admin: &Admin, topic: &str) -> bool {
    let selector = TopicSelector::Name(topic.into());
    let described =
        admin.describe_topics(std::slice::from_ref(&selector), DescribeTopicsOptions::default()).await;
    let described = described.ok().and_then(|mut topics| topics.remove(&selector));
    matches!(described, Some(Err(error)) if error.code() == ErrorCode::TopicAuthorizationFailed)
}

/// The partitions of a topic. Fails unless it exists.
pub(crate) async fn partitions_of(
    admin: &Admin,
    topic: &str,
    arguments: &Arguments,
) -> Result<Vec<TopicPartition>, Stop> {
    ensure_exists(admin, topic, arguments).await?;
    let topics = [TopicSelector::Name(topic.into())];
    let mut partitions = Vec::new();
    for described in admin.describe_topics(&topics, DescribeTopicsOptions::default()).await?.into_values() {
        let of_topic = described?.partitions;
        partitions.extend(of_topic.iter().map(|partition| TopicPartition::new(topic, partition.index)));
    }
    Ok(partitions)
}

fn absence<'a>(topic: &str, known: impl Iterator<Item = &'a str>, servers: Option<&str>) -> String {
    let (similar, servers) = (similar(topic, known), server_option(servers));
    format!(
        "There is no topic {topic}.{similar} To create it: ottla topics{servers} --create --topic {topic}"
    )
}

fn similar<'a>(topic: &str, known: impl Iterator<Item = &'a str>) -> String {
    most_similar(topic, known).map(|name| format!(" Did you mean {name}?")).unwrap_or_default()
}

/// The option that selects the same cluster in another command.
fn server_option(servers: Option<&str>) -> String {
    servers.map(|servers| format!(" --bootstrap-server {servers}")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_topic_error_suggests_commands() {
        assert_eq!(
            absence("ordres", ["orders", "users"].into_iter(), None),
            "There is no topic ordres. Did you mean orders? To create it: ottla topics --create --topic ordres"
        );
        assert_eq!(
            absence("new", ["orders"].into_iter(), Some("b:9")),
            "There is no topic new. To create it: ottla topics --bootstrap-server b:9 --create --topic new"
        );
    }
}
