//! Who uses a topic: the groups that read it, the ACLs for it, and the producers that break its contract.

use std::collections::HashMap;

use ottla_client::admin::{ConfigResource, ConfigResourceType, GroupFilter};
use ottla_client::{Admin, TopicPartition};
use ottla_contract::{Breach, BreachReport};
use ottla_security::{AccessFilter, AccessRule, PatternFilter, ResourceType};
use ottla_wire::ErrorCode;
use serde_json::{Value, json};

use super::reader::Offsets;
use super::storage::settings;
use super::{Answer, Context, reply};
use crate::core::lag::known_lag;
use crate::server::group_view::{CHUNK, positions};
use crate::server::view::survey;

/// The groups with committed offsets for the topic, each with its lag there, and the ACLs that apply to the topic.
pub(super) async fn show(context: &Context, topic: &str) -> Answer {
    let admin = &context.access.admin;
    let filter = AccessFilter {
        resource_type: Some(ResourceType::Topic),
        patterns: PatternFilter::Match,
        resource_name: Some(topic.into()),
        ..AccessFilter::default()
    };
    let admin = &survey(admin).await?;
    let groups_filter = GroupFilter::default();
    let (listed, acls) = tokio::join!(admin.list_groups(&groups_filter), admin.describe_acls(&filter));
    let (listed, errors) = listed?;
    let mut failures: Vec<String> = errors.iter().map(ToString::to_string).collect();
    let states: HashMap<&str, &str> =
        listed.iter().map(|group| (group.group_id.as_str(), group.state.as_str())).collect();
    let mut ends = HashMap::new();
    let mut groups = Vec::new();
    for chunk in listed.chunks(CHUNK) {
        for (group, offsets) in positions(admin, chunk, &mut ends).await {
            let of_topic = |(partition, _): &(TopicPartition, i64)| partition.topic.as_str() == topic;
            let offsets: Offsets = offsets.into_iter().flatten().filter(of_topic).collect();
            if !offsets.is_empty() {
                let state = states.get(group.as_str());
                let lag = known_lag(&offsets, &ends);
                groups.push(json!({"id": group.as_str(), "state": state, "lag": lag}));
            }
        }
    }
    let acls: Vec<Value> = match acls {
        Ok(acls) => acls.iter().map(AccessRule::to_json).collect(),
        Err(error) if error.code() == ErrorCode::SecurityDisabled => Vec::new(),
        // The user may not see ACLs.
        Err(error) => {
            failures.push(format!("ACLs: {error}"));
            Vec::new()
        }
    };
    let breaches = breaches(context, admin, topic, &mut failures).await;
    Ok(reply(&json!({"groups": groups, "acls": acls, "breaches": breaches, "failures": failures})))
}

/// What the brokers have lately refused or counted, the latest first; `None` if the topic has no contract.
async fn breaches(
    context: &Context,
    admin: &Admin,
    topic: &str,
    failures: &mut Vec<String>,
) -> Option<Vec<Value>> {
    let keys = [
        "ottla.key.contract",
        "ottla.value.contract",
        "confluent.key.schema.validation",
        "confluent.value.schema.validation",
    ];
    let settings =
        settings(admin, ConfigResource::new(ConfigResourceType::Topic, topic), &keys).await.ok()?;
    settings.values().find(|value| *value != "off" && *value != "false")?;
    let view = context.access.view().await.ok()?;
    let brokers: Vec<i32> =
        view.cluster.nodes.iter().filter(|node| !node.is_fenced).map(|node| node.id).collect();
    let asked = BreachReport { topic: topic.into(), breaches: Vec::new() }.to_fields();
    let mut breaches = Vec::new();
    for (broker, found) in admin.describe_log_dirs_with(&brokers, &asked).await {
        match found.map(|found| BreachReport::within(&found.fields)) {
            Ok(Some(report)) => breaches.extend(report.breaches.into_iter().map(|breach| (broker, breach))),
            Ok(None) => failures.push(format!(
                "broker {broker} does not report contract violations, and may not enforce contracts"
            )),
            Err(error) => {
                failures.push(format!("cannot list the contract violations on broker {broker}: {error}"))
            }
        }
    }
    breaches.sort_by_key(|(_, breach)| std::cmp::Reverse(breach.last_time_ms));
    // The path of a field may have the key of a map.
    let is_hidden = !context.mask(topic).is_empty();
    let to_json = |(broker, breach): &(i32, Breach)| {
        json!({
            "broker": broker, "user": breach.principal.as_str(), "client": breach.client_id.as_str(), "host": breach.host.as_str(),
            "cause": if is_hidden { "hidden, because this topic has hidden fields" } else { breach.cause.as_str() },
            "isRefused": breach.is_refused, "records": breach.records, "last": breach.last_time_ms,
        })
    };
    Some(breaches.iter().map(to_json).collect())
}
