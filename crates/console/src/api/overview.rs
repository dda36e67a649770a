//! The overview of the cluster.

use std::time::Duration;

use ottla_client::admin::DescribeClusterOptions;
use ottla_io::now_ms;
use serde_json::{Value, json};

use super::{Answer, Context, connectors, queues, reply, sql};
use crate::core::concern::Concern;
use crate::core::health::{ClusterView, DiskSummary, TopicSummary};
use crate::core::query_health;
use crate::core::traffic::Amount;
use crate::server::group_view::GroupView;
use ottla_gateway::shared::secret_topics::is_command_topic;

/// How many busy topics the overview lists.
const BUSIEST: usize = 5;

/// How long the overview waits for the SQL server.
const SQL_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn show(context: &Context) -> Answer {
    let (view, may_describe) = tokio::join!(context.access.view(), context.access.may_describe_cluster());
    let view = view?;
    let mut groups = context.access.groups().await;
    // A request would start a worker that was never used.
    if groups.has_worker {
        groups.concerns = connectors::add_concerns(context, &groups.concerns).await;
    }
    // A request would also start an SQL server that was never used.
    if view.topics.iter().any(|topic| is_command_topic(&topic.name)) {
        groups.concerns.extend(query_concerns(context).await);
    }
    groups.concerns.extend(queues::concerns(context).await);

    let mut overview = describe(&view, &groups, now_ms());
    // Without an answer the page requests the node's graphs, and shows why that fails.
    overview["mayDescribeCluster"] = may_describe.unwrap_or(true).into();
    let history = context.access.history().await.lock();
    overview["busiest"] = busiest(&view, |topic| context.access.visibility.rate(&history, topic));
    Ok(reply(&overview))
}

/// None if SQL is off, or closed to this user.
async fn query_concerns(context: &Context) -> Vec<Concern> {
    let asked = async { sql::Server::of(context).await.ok()?.statements("SHOW QUERIES;").await.ok()?.pop() };
    let answer = tokio::time::timeout(SQL_TIMEOUT, Box::pin(asked)).await.ok().flatten().unwrap_or_default();
    query_health::concerns(&answer["queries"], context.sees_all)
}

/// The topics to which most is written.
fn busiest(view: &ClusterView, rate_of: impl Fn(&str) -> Option<Amount>) -> Value {
    let rate = |topic: &TopicSummary| Some((topic.name.clone(), rate_of(&topic.name)?));
    let of_users = view.topics.iter().filter(|topic| !topic.is_internal);
    let mut busy: Vec<(String, Amount)> =
        of_users.filter_map(rate).filter(|(_, rate)| rate.messages > 0.0).collect();
    busy.sort_by(|(_, one), (_, other)| other.bytes.total_cmp(&one.bytes));
    let topic = |(name, rate): &(String, Amount)| json!({"name": name, "messagesPerSecond": rate.messages, "bytesPerSecond": rate.bytes});
    busy.iter().take(BUSIEST).map(topic).collect()
}

fn describe(view: &ClusterView, groups: &GroupView, now_ms: i64) -> Value {
    let concerns = view.concerns(now_ms, &groups.concerns);
    let concerns: Vec<Value> = concerns.iter().map(Concern::to_json).collect();
    let failures: Vec<&String> = view.failures.iter().chain(&groups.failures).collect();
    let of_users = || view.topics.iter().filter(|topic| !topic.is_internal);
    json!({
        "clusterId": view.cluster.cluster_id,
        "concerns": concerns,
        "failures": failures,
        "nodes": nodes(view, now_ms),
        "disks": view.disks.iter().map(disk).collect::<Vec<_>>(),
        "topics": of_users().count(),
        "partitions": of_users().map(|topic| topic.partitions).sum::<usize>(),
        "bytes": view.disks.iter().map(|disk| disk.bytes).sum::<i64>(),
        "stores": view.tiers.stores,
        "remoteBytes": view.topics.iter().filter_map(|topic| topic.remote_bytes).reduce(|sum, bytes| sum + bytes),
    })
}

fn disk(disk: &DiskSummary) -> Value {
    json!({
        "node": disk.node,
        "path": disk.path,
        "isOnline": disk.is_online,
        "bytes": disk.bytes,
        "total": disk.volume.map(|(total, _)| total),
        "free": disk.volume.map(|(_, free)| free),
    })
}

/// Brokers and controllers, each node once.
fn nodes(view: &ClusterView, now_ms: i64) -> Vec<Value> {
    let quorum = view.quorum.as_ref().ok().and_then(Option::as_ref);
    let voter = |id: i32| quorum.and_then(|quorum| quorum.voters.iter().find(|voter| voter.id == id));
    let controller = |id: i32| {
        let voter = voter(id)?;
        let is_leader = quorum.is_some_and(|quorum| quorum.leader == id);
        let behind_ms = voter.last_caught_up.filter(|_| !is_leader).map(|time| (now_ms - time.0).max(0));
        Some(json!({"isLeader": is_leader, "behindMs": behind_ms}))
    };
    let brokers = view.cluster.nodes.iter().map(|node| {
        json!({
            "id": node.id,
            "address": node.address.to_string(),
            "rack": node.rack,
            "isFenced": node.is_fenced,
            "isBroker": true,
            "controller": controller(node.id),
        })
    });
    let is_broker = |id: i32| view.cluster.nodes.iter().any(|node| node.id == id);
    let controllers =
        quorum.into_iter().flat_map(|quorum| &quorum.voters).filter(|voter| !is_broker(voter.id));
    let controllers = controllers
        .map(|voter| json!({"id": voter.id, "isBroker": false, "controller": controller(voter.id)}));
    brokers.chain(controllers).collect()
}

/// The id of the cluster, by which a tool recognizes its console.
pub(super) async fn identity(context: &Context) -> Answer {
    let cluster = context.access.admin.describe_cluster(DescribeClusterOptions::default()).await?;
    Ok(reply(&json!({"id": cluster.cluster_id})))
}
