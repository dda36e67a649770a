//! The internal topics of Kafka Streams applications, which can be deleted together with their groups.

use std::collections::BTreeMap;

use ottla_cli_frame::Console;
use ottla_cli_frame::java::exception_text;
use ottla_client::admin::{StreamsGroupDescription, TopicSelector};
use ottla_client::{Admin, ClientError};
use ottla_wire::KafkaString;

use crate::consumer_groups::{Failure, print_error};

/// The internal topics of each group, for groups that have some.
pub(super) async fn internal_topics(
    admin: &Admin,
    console: &mut Console<'_>,
    groups: &[KafkaString],
) -> Result<BTreeMap<KafkaString, Vec<KafkaString>>, Failure> {
    let mut found = BTreeMap::new();
    for (id, group) in admin.describe_streams_groups(groups).await {
        match group {
            Ok(group) => {
                let topics = topics_of(console, &group)?;
                if !topics.is_empty() {
                    found.insert(id, topics);
                }
            }
            Err(error) => {
                let why = exception_text(&error);
                print_error(console, &format!("Retrieving internal topics failed due to {why}"))?;
            }
        }
    }
    Ok(found)
}

fn topics_of(
    console: &mut Console<'_>,
    group: &StreamsGroupDescription,
) -> Result<Vec<KafkaString>, Failure> {
    let parts = &group.subtopologies;
    let is_source = |topic: &KafkaString| parts.iter().any(|part| part.source_topics.contains(topic));
    let internal = parts
        .iter()
        .flat_map(|part| part.repartition_source_topics.iter().chain(&part.state_changelog_topics));
    let mut topics = Vec::new();
    for topic in internal.filter(|topic| !is_source(topic)) {
        if is_named_as_internal(topic, &group.group_id) {
            topics.push(topic.clone());
            continue;
        }
        let message = format!(
            "The internal topic '{topic}' is not inferred as internal and thus will not be deleted with the group '{}'.",
            group.group_id
        );
        print_error(console, &message)?;
    }
    Ok(topics)
}

/// Whether Kafka Streams could have given this name to an internal topic of the application.
fn is_named_as_internal(topic: &str, application: &str) -> bool {
    const ENDINGS: [&str; 4] =
        ["-changelog", "-repartition", "-subscription-registration-topic", "-subscription-response-topic"];
    const NUMBERED: [&str; 2] =
        ["-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION", "-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE"];
    let Some(name) = topic.strip_prefix(application).and_then(|rest| rest.strip_prefix('-')) else {
        return false;
    };
    let is_numbered = || {
        let (beginning, number) = topic.strip_suffix("-topic")?.rsplit_once('-')?;
        let is_number = !number.is_empty() && number.bytes().all(|digit| digit.is_ascii_digit());
        Some(is_number && NUMBERED.iter().any(|ending| beginning.ends_with(ending)))
    };
    !name.is_empty() && (ENDINGS.iter().any(|ending| topic.ends_with(ending)) || is_numbered() == Some(true))
}

/// Deletes topics and returns the first error.
pub(super) async fn delete_topics(admin: &Admin, topics: &[KafkaString]) -> Result<(), ClientError> {
    if topics.is_empty() {
        return Ok(());
    }
    let topics: Vec<TopicSelector> = topics.iter().cloned().map(TopicSelector::Name).collect();
    admin.delete_topics(&topics).await?.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_internal_topics() {
        for name in [
            "app-counts-changelog",
            "app-by-key-repartition",
            "app-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000004-topic",
        ] {
            assert!(is_named_as_internal(name, "app"), "{name}");
        }
        for name in ["counts-changelog", "app-orders", "application-changelog", "app-KTABLE-FK-JOIN-4-topic"]
        {
            assert!(!is_named_as_internal(name, "app"), "{name}");
        }
    }
}
