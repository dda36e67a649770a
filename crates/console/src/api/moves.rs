//! Moves the partitions of a topic to other nodes, after a preview of what that copies.

use std::collections::BTreeMap;

use ottla_client::TopicPartition;
use ottla_client::admin::AlterReassignmentsOptions;
use ottla_registry::api::Request;
use serde_json::{Map, Value, json};

use super::reader::described;
use super::{Answer, Context, parse, reply};
use crate::core::placement::{Replicas, spread};
use crate::server::error::ApiError;

/// The nodes and the replication factor that the user wants: `?nodes=1,2&factor=2`, or the same in a body.
struct Wanted {
    nodes: Vec<i32>,
    factor: usize,
}

impl Wanted {
    fn new(nodes: &str, factor: &str) -> Result<Self, ApiError> {
        let nodes: Vec<i32> = nodes
            .split(',')
            .filter(|node| !node.is_empty())
            .map(|node| parse(node, "a node"))
            .collect::<Result<_, _>>()?;
        let factor = parse(factor, "the replication factor")?;
        if factor == 0 || factor > nodes.len() {
            return Err(ApiError::bad_request(format!(
                "a replication factor of {factor} needs at least as many nodes, but you selected {}",
                nodes.len()
            )));
        }
        Ok(Self { nodes, factor })
    }
}

/// The present and the planned replicas.
async fn plan(context: &Context, topic: &str, wanted: &Wanted) -> Result<(Replicas, Replicas), ApiError> {
    let described = described(&context.access.admin, topic, None).await?;
    let current: Replicas = described.into_iter().map(|known| (known.index, known.replicas)).collect();
    let planned = spread(&current, &wanted.nodes, wanted.factor);
    Ok((current, planned))
}

/// The partitions that would change, and the bytes that nodes would copy. Without parameters, only what is moving now.
pub(super) async fn preview(context: &Context, topic: &str, request: &Request) -> Answer {
    let admin = &context.access.admin;
    let view = context.access.view().await?;
    let nodes: Vec<Value> =
        view.cluster.nodes.iter().map(|node| json!({"id": node.id, "isFenced": node.is_fenced})).collect();
    let moving = admin.list_partition_reassignments(None).await?;
    let moving: Vec<i32> = moving
        .into_keys()
        .filter(|moving| moving.topic.as_str() == topic)
        .map(|moving| moving.partition)
        .collect();
    let Some(wanted) = request.parameter("nodes") else {
        return Ok(reply(&json!({"nodes": nodes, "moving": moving})));
    };
    let wanted = Wanted::new(wanted, request.parameter("factor").unwrap_or_default())?;
    let (current, planned) = plan(context, topic, &wanted).await?;
    let sizes = sizes(context, topic, &current).await;
    let mut bytes = 0;
    let mut changes = Vec::new();
    for (partition, to) in &planned {
        let from = &current[partition];
        if from == to {
            continue;
        }
        let copies = to.iter().filter(|node| !from.contains(node)).count() as i64;
        let copied = sizes.get(partition).copied().unwrap_or_default() * copies;
        bytes += copied;
        changes.push(json!({"partition": partition, "from": from, "to": to, "bytes": copied}));
    }
    Ok(reply(&json!({"nodes": nodes, "moving": moving, "changes": changes, "bytes": bytes})))
}

/// The size of the largest replica of each partition.
async fn sizes(context: &Context, topic: &str, current: &Replicas) -> BTreeMap<i32, i64> {
    let mut brokers: Vec<i32> = current.values().flatten().copied().collect();
    brokers.sort_unstable();
    brokers.dedup();
    let mut sizes = BTreeMap::new();
    // A node that does not answer is missing from the preview only.
    for directory in context.access.admin.describe_log_dirs(&brokers).await.into_values().flatten().flatten()
    {
        for (partition, replica) in &directory.1.replicas {
            if partition.topic.as_str() == topic {
                let size = sizes.entry(partition.partition).or_insert(0);
                *size = replica.size.max(*size);
            }
        }
    }
    sizes
}

/// Starts to move partitions: `{"nodes": [1, 2], "factor": 2}`.
pub(super) async fn start(context: &Context, topic: &str, request: &Request) -> Answer {
    let body: Map<String, Value> = request.object()?;
    let nodes = body.get("nodes").and_then(Value::as_array).into_iter().flatten();
    let nodes: Vec<String> = nodes.map(Value::to_string).collect();
    let factor = body.get("factor").map(Value::to_string).unwrap_or_default();
    let wanted = Wanted::new(&nodes.join(","), &factor)?;
    let (current, planned) = plan(context, topic, &wanted).await?;
    let changed = planned.into_iter().filter(|(partition, to)| current[partition] != *to);
    let moves = changed.map(|(partition, to)| (TopicPartition::new(topic, partition), Some(to))).collect();
    let options = AlterReassignmentsOptions::default();
    for result in context.access.admin.alter_partition_reassignments(&moves, options).await?.into_values() {
        result?;
    }
    context.access.forget_view().await;
    Ok(reply(&json!({})))
}
