//! The warning that a share group's dead letters cannot be written. Kafka's protocol has no field for it, so the tool applies
//! the brokers' rules to the configurations.

use std::io;

use ottla_cli_frame::Console;
use ottla_client::admin::{ConfigEntry, ConfigResource, ConfigResourceType, DescribeConfigsOptions};
use ottla_client::{Admin, ClientError};
use ottla_config::GroupConfig;
use ottla_controller::features::{SHARE_VERSION, SHARE_VERSION_DEAD_LETTERS};
use ottla_controller::topic_name_fault;
use ottla_share::{DeadLetterRules, DeadLetterTopic};
use ottla_wire::ErrorCode;

/// Warns if the dead-letter topic of a group is unusable: `topic` if it was just set, otherwise the one in the group's
/// configuration. Says nothing if the user may not read the configurations.
pub(crate) async fn warn_of_dead_letters(
    admin: &Admin,
    console: &mut Console<'_>,
    group: &str,
    topic: Option<&str>,
) -> io::Result<()> {
    match Box::pin(fault(admin, group, topic)).await {
        Some(fault) => {
            writeln!(
                console.err()?,
                "\nWarning: Share group '{group}' cannot write dead-letter records: {fault}"
            )
        }
        None => Ok(()),
    }
}

async fn fault(admin: &Admin, group: &str, topic: Option<&str>) -> Option<String> {
    let topic = match topic {
        Some(topic) => topic.to_owned(),
        None => {
            let of_group = configs(admin, ConfigResourceType::Group, group).await.ok()?;
            value(&of_group, GroupConfig::DEAD_LETTER_TOPIC)?.to_owned()
        }
    };
    if topic.is_empty() {
        return None;
    }
    let levels = admin.describe_features(None).await.ok()?.finalized?.levels;
    if levels.get(SHARE_VERSION).is_none_or(|(_, level)| *level < SHARE_VERSION_DEAD_LETTERS) {
        let level = format!("{SHARE_VERSION}={SHARE_VERSION_DEAD_LETTERS}");
        return Some(format!("they need {level}; raise it with: ottla features upgrade --feature {level}"));
    }
    if let Some(fault) = topic_name_fault(&topic) {
        return Some(fault);
    }
    let state = match configs(admin, ConfigResourceType::Topic, &topic).await {
        Ok(of_topic) if value(&of_topic, "errors.deadletterqueue.group.enable")? == "true" => {
            DeadLetterTopic::Enabled
        }
        Ok(_) => DeadLetterTopic::Disabled,
        Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => DeadLetterTopic::Missing,
        Err(_) => return None,
    };
    let broker = admin.describe_cluster(Default::default()).await.ok()?.nodes.first()?.id;
    let of_broker = configs(admin, ConfigResourceType::Broker, &broker.to_string()).await.ok()?;
    let rules = DeadLetterRules {
        prefix: value(&of_broker, "errors.deadletterqueue.topic.name.prefix")?,
        creates_topics: value(&of_broker, "errors.deadletterqueue.auto.create.topics.enable")? == "true",
    };
    rules.check(&topic, state).err().map(|error| error.to_string())
}

async fn configs(
    admin: &Admin,
    kind: ConfigResourceType,
    name: &str,
) -> Result<Vec<ConfigEntry>, ClientError> {
    let resources = [ConfigResource::new(kind, name)];
    let described = admin.describe_configs(&resources, &DescribeConfigsOptions::default()).await;
    described.into_values().next().unwrap_or_else(|| Ok(Vec::new()))
}

fn value<'a>(entries: &'a [ConfigEntry], key: &str) -> Option<&'a str> {
    entries.iter().find(|entry| entry.name.as_str() == key)?.value.as_deref()
}
