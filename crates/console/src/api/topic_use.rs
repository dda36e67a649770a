//! Who uses a topic: the groups that read it, and the ACLs for it.

use std::collections::HashMap;

use ottla_client::TopicPartition;
use ottla_client::admin::GroupFilter;
use ottla_security::{AccessFilter, PatternFilter, ResourceType};
use ottla_wire::KafkaString;
use serde_json::{Value, json};

use super::permissions::acl_to_json;
use super::reader::Offsets;
use super::{Answer, Context, reply};
use crate::core::lag::known_lag;
use crate::server::group_view::{CHUNK, committed};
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
    let ids: Vec<KafkaString> = listed.iter().map(|group| group.group_id.clone()).collect();
    let mut ends = HashMap::new();
    let mut groups = Vec::new();
    for chunk in ids.chunks(CHUNK) {
        for (group, offsets) in committed(admin, chunk, &mut ends).await {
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
        Ok(acls) => acls.iter().map(acl_to_json).collect(),
        // A cluster without an authorizer, or a user who may not see ACLs.
        Err(error) => {
            failures.push(format!("ACLs: {error}"));
            Vec::new()
        }
    };
    Ok(reply(&json!({"groups": groups, "acls": acls, "failures": failures})))
}
