//! The topics for a pipeline's signals and dead letters. Their usual names lie outside a team's prefix such as `NAME.`.

use ottla_cli_frame::Stop;
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_security::{
    AccessFilter, AclOperation, PatternFilter, Permission, Principal, ResourceType, ReviewRequest,
};
use ottla_service::review;
use ottla_wire::ErrorCode;

use super::super::clients::Clients;
use super::super::create::{DEAD_LETTERS, dead_letter_settings};
use super::definition::{Definition, NewPart};

const SIGNALS: &str = "signal.kafka.topic";
const SCHEMA_CHANGES: &str = "include.schema.changes";

/// Gives them that prefix if the pipeline's owner may create topics only there.
pub(crate) async fn place(clients: Clients<'_>, name: &str, definition: &mut Definition) -> Result<(), Stop> {
    let admin = clients.admin().await?;
    let team = clients.team()?;
    let is_denied = async |topic: String| {
        // A review leaves no denial in the audit log. Other brokers give none.
        let check = ReviewRequest::Check(
            team.map(Principal::group),
            None,
            AclOperation::Create,
            ResourceType::Topic,
            topic.clone(),
        );
        if let Ok(decision) = review(&admin, &check).await
            && decision["hasAcls"] == true
        {
            return decision["isAllowed"] == false;
        }

        // An administrator has other permissions than the team, and may list those.
        if let Some(team) = team
            && let Ok(rules) = admin.describe_acls(&grants(team, &topic)).await
        {
            return rules.is_empty();
        }

        let options = CreateTopicsOptions { validate_only: true };
        let results = admin
            .create_topics(&[NewTopic::new(topic.as_str(), Some(1), None)], options)
            .await
            .unwrap_or_default();
        results
            .into_values()
            .any(|result| result.is_err_and(|error| error.code() == ErrorCode::TopicAuthorizationFailed))
    };

    if is_denied(format!("{name}-signal")).await && !is_denied(format!("{name}.signal")).await {
        add_prefixed(name, &mut definition.parts);
    }
    Ok(())
}

fn grants(team: &str, topic: &str) -> AccessFilter {
    AccessFilter {
        resource_type: Some(ResourceType::Topic),
        patterns: PatternFilter::Match,
        resource_name: Some(topic.to_owned().into()),
        principal: Some(format!("Group:{team}").into()),
        host: None,
        operation: None,
        permission: Some(Permission::Allow),
    }
}

pub(crate) fn add_prefixed(name: &str, [source, sink]: &mut [NewPart; 2]) {
    let lacks =
        |part: &NewPart, key: &str| !part.words.iter().any(|word| word.starts_with(&format!("{key}=")));
    if lacks(source, SIGNALS) {
        source.words.push(format!("{SIGNALS}={name}.signal"));
    }

    // Their topic has the pipeline's bare name, and no sink reads it.
    let is_mysql =
        source.words.get(1).is_some_and(|kind| kind.ends_with("mysql") || kind.ends_with("mariadb"));
    if is_mysql && lacks(source, SCHEMA_CHANGES) {
        source.words.push(format!("{SCHEMA_CHANGES}=false"));
    }

    if lacks(sink, "errors.tolerance") && lacks(sink, DEAD_LETTERS) {
        for (key, value) in dead_letter_settings(&format!("{name}.sink-dead-letters")) {
            if lacks(sink, key) {
                sink.words.push(format!("{key}={value}"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chosen_topic_stays() {
        let mut parts = ["signal.kafka.topic=own", "tasks.max=1"].map(|word| NewPart {
            option: "",
            words: vec![word.to_owned()],
            is_json: true,
        });
        add_prefixed("pay", &mut parts);
        assert_eq!(parts[0].words, ["signal.kafka.topic=own"]);
        assert!(parts[1].words.contains(&format!("{DEAD_LETTERS}=pay.sink-dead-letters")));
    }

    #[test]
    fn mariadb_sends_no_schema_changes() {
        let mut parts = ["debezium-mariadb", "jdbc"].map(|kind| NewPart {
            option: "",
            words: vec!["pay".to_owned(), kind.to_owned()],
            is_json: false,
        });

        add_prefixed("pay", &mut parts);

        assert!(parts[0].words.contains(&format!("{SCHEMA_CHANGES}=false")));
    }
}
