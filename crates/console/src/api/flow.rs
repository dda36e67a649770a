//! Asks the brokers and the services what feeds what, with the rights of the user.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use ottla_client::Admin;
use ottla_client::admin::{ConfigResource, ConfigResourceType, GroupFilter};
use ottla_connect::rest::{RestError, escape};
use ottla_io::now_ms;
use ottla_telemetry::{ProducerReport, TopicProducer};
use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{ErrorCode, KafkaString};
use serde_json::{Value, json};

use super::connectors::{LIST, refused, worker};
use super::rights::{Purpose, need_worker};
use super::storage::settings;
use super::{Answer, Context, SqlServer, connector_letters, reply, sql_keys, webhooks};
use crate::core::connector_health;
use crate::core::flow::{Flow, Group, Reading};
use crate::core::health::ClusterView;
use crate::server::error::ApiError;
use crate::server::group_view::{CHUNK, committed};
use crate::server::view::survey;

/// How long the flow waits for one of its parts.
const TIMEOUT: Duration = Duration::from_secs(8);

/// Sources and share groups take a request each. So many are sent at the same time.
const REQUESTS_MAX: usize = 8;

/// `{"boxes": […], "links": […], "notes": […]}`. The notes say which parts are missing, and why.
pub(super) async fn show(context: &Context) -> Answer {
    let _permit = context.reader()?;
    let access = &context.access;
    let (view, admin) = (access.view().await?, survey(&access.admin).await?);
    let mut notes: [Vec<String>; 5] = Default::default();
    let [of_producers, of_groups, of_connectors, of_queries, of_webhooks] = &mut notes;
    let (producers, (groups, unlisted), connectors, queries, webhooks) = tokio::join!(
        Box::pin(producers(&admin, &view, of_producers)),
        part("Groups", Box::pin(groups(&admin)), of_groups),
        part("Connectors", Box::pin(connectors(context)), of_connectors),
        part("Queries", Box::pin(queries(context)), of_queries),
        part("Webhooks", Box::pin(webhooks::all(context)), of_webhooks),
    );
    of_groups.extend(unlisted);
    let letters = Box::pin(connector_letters::count(context, &connectors)).await;
    let health = Box::pin(access.groups()).await;

    let history = access.history().await;
    let mut flow =
        Flow::new(&view.topics, |topic| Some(access.visibility.rate(&history.lock(), topic)?.messages));
    for (name, known) in connectors.as_object().into_iter().flatten() {
        flow.add_connector(
            name,
            known,
            connector_health::concerns(name, &known["status"], letters.get(name)),
        );
    }
    queries.iter().for_each(|answer| flow.add_queries(answer, context.sees_all));
    webhooks.iter().for_each(|webhook| flow.add_webhook(webhook, now_ms()));
    groups.iter().for_each(|(name, group)| flow.add_group(name, group, &health.concerns));
    flow.add_producers(&producers);
    if of_producers.is_empty() {
        flow.set_topic_rates(&producers);
    }
    access.flow_rates.lock().measure(&mut flow, now_ms());
    let mut answer = flow.to_json();
    answer["notes"] = json!(notes.concat());
    Ok(reply(&answer))
}

/// A part that fails is empty, and leaves a note. A service that is off, or not for this user, leaves none.
async fn part<T: Default>(
    name: &str,
    asked: BoxFuture<'_, Result<T, ApiError>>,
    notes: &mut Vec<String>,
) -> T {
    match tokio::time::timeout(TIMEOUT, asked).await {
        Ok(Ok(found)) => return found,
        Ok(Err(error)) if matches!(error.status, 403 | 404) => {}
        Ok(Err(error)) => notes.push(format!("{name} are missing: {}", error.message)),
        Err(_) => {
            notes.push(format!("{name} are missing: no response within {} seconds.", TIMEOUT.as_secs()))
        }
    }
    T::default()
}

async fn producers(admin: &Admin, view: &ClusterView, notes: &mut Vec<String>) -> Vec<TopicProducer> {
    let brokers: Vec<i32> =
        view.cluster.nodes.iter().filter(|node| !node.is_fenced).map(|node| node.id).collect();
    let mut asked = UnknownTaggedFields::default();
    ProducerReport::default().add_to(&mut asked);
    let mut producers = Vec::new();
    for (broker, found) in admin.describe_log_dirs_with(&brokers, &asked).await {
        match found.map(|found| ProducerReport::within(&found.fields)) {
            Ok(Some(report)) => producers.extend(report.producers),
            Ok(None) => notes.push(
                "Apache Kafka brokers and older Ottla brokers do not report their producers.".to_owned(),
            ),
            Err(error) if error.code() == ErrorCode::ClusterAuthorizationFailed => {
                notes.push("Seeing producers requires Describe permission on the cluster.".to_owned());
            }
            Err(error) => notes.push(format!("The producers of broker {broker} are missing: {error}")),
        }
    }
    notes.dedup();
    producers
}

/// The groups by id, and a note if a broker has not listed its own.
async fn groups(admin: &Admin) -> Result<(BTreeMap<KafkaString, Group>, Option<String>), ApiError> {
    let (listed, errors) = admin.list_groups(&GroupFilter::default()).await?;
    let mut groups: BTreeMap<KafkaString, Group> = BTreeMap::new();
    let (mut consumers, mut active) = (Vec::new(), Vec::new());
    for listing in listed {
        let (id, is_share_group) = (listing.group_id, listing.protocol_type == "share");
        if !is_share_group {
            consumers.push(id.clone());
        }
        if listing.protocol_type == "consumer" && listing.state != "Empty" {
            active.push(id.clone());
        }
        groups.insert(id, Group { is_share_group, state: listing.state.to_string(), ..Group::default() });
    }
    let mut ends = HashMap::new();
    for chunk in consumers.chunks(CHUNK) {
        for (id, offsets) in committed(admin, chunk, &mut ends).await {
            let topics = &mut groups.entry(id).or_default().topics;
            for (partition, offset) in offsets.into_iter().flatten() {
                let lag = ends.get(&partition).map(|end| (end - offset).max(0));
                topics.entry(partition.topic.to_string()).or_default().push(Reading { offset, lag });
            }
        }
    }
    // Some consumers never commit.
    active.retain(|id| groups[id].topics.is_empty());
    for (id, described) in admin.describe_groups(&active, false).await {
        let assigned =
            described.iter().flat_map(|group| &group.members).flat_map(|member| &member.assignment);
        groups.entry(id).or_default().topics =
            assigned.map(|partition| (partition.topic.to_string(), Vec::new())).collect();
    }
    let mut asked = Vec::new();
    for (id, group) in &mut groups {
        if group.is_share_group {
            asked.push(add_shares(admin, id, group).boxed());
        }
    }
    in_chunks(asked).await;
    Ok((groups, errors.first().map(|error| format!("Some groups are missing: {error}"))))
}

async fn add_shares(admin: &Admin, id: &KafkaString, group: &mut Group) {
    const KEY: &str = "errors.deadletterqueue.topic.name";
    for (partition, found) in admin.list_share_group_offsets(id).await.unwrap_or_default() {
        let reading =
            found.ok().flatten().map(|found| Reading { offset: found.start_offset, lag: found.lag });
        group.topics.entry(partition.topic.to_string()).or_default().extend(reading);
    }
    let resource = ConfigResource::new(ConfigResourceType::Group, id.as_str());
    let settings = settings(admin, resource, &[KEY]).await.unwrap_or_default();
    group.dead_letter_topic = settings.get(KEY).and_then(Value::as_str).map(str::to_owned);
}

/// The worker's list, with the `topics` of each source.
async fn connectors(context: &Context) -> Result<Value, ApiError> {
    let worker = worker(context)?;
    need_worker(context, Purpose::Look, "seeing connectors").await?;
    // A request would start a worker that was never used. The user may have no right to see the group of the workers.
    let admin = survey(&context.services.node_access.as_ref().unwrap_or(&context.access).admin).await?;
    let (groups, _) = admin.list_groups(&GroupFilter::default()).await?;
    let has_worker = groups.iter().any(|group| group.protocol_type == "connect" && group.state != "Empty");
    if !has_worker && context.access.ports.connect.as_ref().is_some_and(|port| port.checks_rights) {
        return Ok(Value::Null);
    }
    let mut all = match worker.exchange("GET", LIST, None, TIMEOUT).await {
        Err(RestError::Unreachable { .. }) if !has_worker => return Ok(Value::Null),
        answer => answer.map_err(refused)?,
    };
    let (worker, mut asked) = (&worker, Vec::new());
    for (name, known) in all.as_object_mut().into_iter().flatten() {
        if known["status"]["type"] == "source" {
            asked.push(
                async move {
                    let path = format!("/connectors/{}/topics", escape(name));
                    // A worker may have the tracking of topics turned off.
                    let used = worker.exchange("GET", &path, None, TIMEOUT).await.unwrap_or_default();
                    known["topics"] = used[name]["topics"].clone();
                }
                .boxed(),
            );
        }
    }
    in_chunks(asked).await;
    Ok(all)
}

async fn in_chunks(mut requests: Vec<BoxFuture<'_, ()>>) {
    while !requests.is_empty() {
        join_all(requests.split_off(requests.len().saturating_sub(REQUESTS_MAX))).await;
    }
}

async fn queries(context: &Context) -> Result<Vec<Value>, ApiError> {
    if sql_keys::used_server(context).await.is_none() {
        return Ok(Vec::new());
    }
    SqlServer::of(context).await?.statements("DESCRIBE STREAMS; DESCRIBE TABLES; SHOW QUERIES;").await
}
