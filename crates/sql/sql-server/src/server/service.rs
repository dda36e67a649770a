//! Information about this server and the other servers of its service.

use std::collections::BTreeMap;

use ottla_client::admin::DescribeClusterOptions;
use serde_json::{Map, Value, json};

use super::engine::{Engine, shown_address};
use super::error::ApiError;
use super::statements::{self, Request};
use crate::properties::{self, is_statement_property};
use crate::rights::Rights;
use crate::tasks::process_of;

async fn cluster_id(engine: &Engine) -> Option<String> {
    let cluster = engine.admin().describe_cluster(DescribeClusterOptions::default()).await;
    cluster.ok().and_then(|cluster| cluster.cluster_id)
}

/// `/info`
pub(super) async fn info(engine: &Engine) -> Value {
    json!({ "KsqlServerInfo": {
        "version": env!("CARGO_PKG_VERSION"), "kafkaClusterId": cluster_id(engine).await,
        "ksqlServiceId": engine.config().service_id, "serverStatus": "RUNNING",
    }})
}

/// `/v1/metadata`
pub(super) async fn metadata(engine: &Engine) -> Value {
    let clusters =
        json!({ "kafka-cluster": cluster_id(engine).await, "ksql-cluster": engine.config().service_id });
    json!({ "id": "", "scope": { "path": [], "clusters": clusters } })
}

/// `/clusterStatus`: the servers that run queries, according to the consumer groups of the queries.
pub(super) async fn cluster_status(engine: &Engine, rights: &Rights) -> Value {
    let queries: Vec<(String, String)> = {
        let running = engine.running.lock();
        let catalogue = engine.catalogue.lock();
        let is_seen = |id: &str| catalogue.queries.get(id).is_some_and(|query| rights.sees_query(query));
        running
            .iter()
            .filter(|(id, _)| is_seen(id))
            .map(|(id, running)| (id.clone(), running.group.clone()))
            .collect()
    };
    let groups: Vec<_> = queries.iter().map(|(_, group)| group.as_str().into()).collect();
    let described = engine.admin().describe_groups(&groups, false).await;
    // The partitions of each query on each server.
    let mut servers: BTreeMap<String, BTreeMap<&str, Vec<Value>>> = BTreeMap::new();
    servers.entry(engine.process().to_owned()).or_default();
    for (id, group) in &queries {
        let Some(Ok(described)) = described.get(group.as_str()) else { continue };
        for member in &described.members {
            let Some(name) = member.instance_id.as_deref() else { continue };
            let partitions = member
                .assignment
                .iter()
                .map(|partition| json!({ "topic": &*partition.topic, "partition": partition.partition }));
            servers.entry(process_of(name).to_owned()).or_default().entry(id).or_default().extend(partitions);
        }
    }
    let server = |(process, queries): (String, BTreeMap<&str, Vec<Value>>)| {
        let query = |(id, partitions): (&str, Vec<Value>)| {
            (id.to_owned(), json!({ "activePartitions": partitions, "standByPartitions": [] }))
        };
        let host = shown_address(&process);
        let active: Map<String, Value> = queries.into_iter().map(query).collect();
        (host, json!({ "hostAlive": true, "activeStandbyPerQuery": active }))
    };
    json!({ "clusterStatus": servers.into_iter().map(server).collect::<Map<_, _>>() })
}

/// `/is_valid_property/…`: whether a property affects statements.
pub(super) fn is_valid_property(name: &str) -> Result<Value, ApiError> {
    if is_statement_property(name) {
        return Ok(true.into());
    }
    let known = properties::names().collect::<Vec<_>>().join(", ");
    Err(ApiError::bad_request(format!(
        "{name} is not a property that can be set for statements; use one of {known}"
    )))
}

/// `/close-query`: stops a push query of the caller.
pub(super) fn close_query(engine: &Engine, rights: &Rights, body: &Value) -> Result<(), ApiError> {
    let id = body["queryId"].as_str();
    let id = id.ok_or_else(|| {
        ApiError::bad_request("the request body has no query id; expected {\"queryId\": \"…\"}")
    })?;
    let mut pushes = engine.pushes.lock();
    let push = pushes.get(id).filter(|(user, push)| rights.manages(user) && !push.is_finished());
    push.ok_or_else(|| ApiError::bad_request(format!("there is no running push query {id}")))?.1.abort();
    pushes.remove(id);
    Ok(())
}

/// `/ksql/terminate`: ends all queries and drops all streams, tables, models and types. Deletes only the topics in
/// `deleteTopicList`.
pub(super) async fn terminate(engine: &Engine, rights: &Rights, body: &Value) -> Result<Value, ApiError> {
    rights.require_administrator()?;
    let topics: Vec<&str> =
        body["deleteTopicList"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let mut text = "TERMINATE ALL;".to_owned();
    {
        let catalogue = engine.catalogue.lock();
        for source in catalogue.sources.values() {
            let delete = if !source.is_source && topics.contains(&source.topic.as_str()) {
                " DELETE TOPIC"
            } else {
                ""
            };
            let name = source.name.replace('`', "``");
            text.push_str(&format!("DROP {} `{name}`{delete};", source.kind.name()));
        }
        for name in catalogue.models.keys() {
            text.push_str(&format!("DROP MODEL `{}`;", name.replace('`', "``")));
        }
        for name in catalogue.types.keys() {
            text.push_str(&format!("DROP TYPE `{}`;", name.replace('`', "``")));
        }
    }
    let answers = statements::run(engine, rights, Request { text, ..Request::default() }).await?;
    Ok(Value::Array(answers))
}
