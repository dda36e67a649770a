//! Pull queries on partitions of other servers of the service.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::schema_registry::HttpRequest;
use ottla_service::{Caller, ServiceContext};
use serde_json::{Value, json};

use super::engine::Engine;
use super::error::{ApiError, TOO_LARGE};
use crate::tasks::{address_of, process_of};

/// ksqlDB's property for a request that the server must not forward again.
pub(super) const SKIP_FORWARDING: &str = "request.ksql.query.pull.skip.forwarding";

/// The property with the time of `NOW()`, in milliseconds since 1970.
pub(super) const NOW: &str = "request.ottla.query.pull.now";

/// How long to wait for another server, and for one that must read all its rows.
const TIMEOUT: Duration = Duration::from_secs(10);
const SUMMARY_TIMEOUT: Duration = Duration::from_secs(120);

/// A query for other servers.
pub(super) struct Forwarded<'a> {
    pub(super) statement: &'a str,
    pub(super) now: i64,
    pub(super) is_summary: bool,
}

/// ksqlDB's error code of a server that does not have the rows.
pub(super) const MISDIRECTED: u32 = 42100;

/// The field for the partitions of the rows, in a response to another server.
pub(super) const PARTITIONS: &str = "partitions";

/// Requests the rows of the missing partitions from the other members of the query's group. Each row is the text of a
/// JSON array.
pub(super) async fn request_rows(
    engine: &Engine,
    caller: &Caller,
    group: &str,
    query: &Forwarded<'_>,
    mut missing: BTreeSet<i32>,
) -> Result<Vec<String>, ApiError> {
    let misdirected =
        |why: String| ApiError::new(MISDIRECTED, format!("the rows are on another server: {why}"));
    let described = engine.admin().describe_groups(&[group.into()], false).await;
    let described =
        described.into_values().next().ok_or_else(|| misdirected("the query has no group".to_owned()))?;
    let members = described.map_err(|error| misdirected(error.to_string()))?.members;
    let others = members.iter().filter_map(|member| {
        let process = process_of(member.instance_id.as_deref()?);
        let port = process.rsplit('-').next().filter(|_| process != engine.process())?;
        Some(match address_of(&member.client_id) {
            Some(address) => (address.to_owned(), Some(caller)),
            // A standalone server, or one of an earlier release. Neither has logins.
            None => (format!("{}:{port}", member.host.trim_start_matches('/')), None),
        })
    });
    // A map, since each thread of a process is a member of the group.
    let others: BTreeMap<String, Option<&Caller>> = others.collect();
    let context = engine.clients.context();
    let answers =
        join_all(others.iter().map(|(host, caller)| request_from(context, host, *caller, query))).await;
    let mut rows = Vec::new();
    let mut failure = "a partition is being moved".to_owned();
    for answer in answers {
        match answer {
            // While a partition moves, two servers may have it. Its rows must not be returned twice.
            Ok((partitions, _)) if !partitions.is_subset(&missing) => return Err(misdirected(failure)),
            Ok((partitions, found)) => {
                missing.retain(|partition| !partitions.contains(partition));
                rows.extend(found);
            }
            Err(error) if error.code == TOO_LARGE => return Err(error),
            Err(error) => failure = error.message,
        }
    }
    if missing.is_empty() { Ok(rows) } else { Err(misdirected(failure)) }
}

/// Requests the rows of one server. Returns their partitions, too. That server checks the rights of the caller again.
async fn request_from(
    context: &ServiceContext,
    host: &str,
    caller: Option<&Caller>,
    query: &Forwarded<'_>,
) -> Result<(BTreeSet<i32>, Vec<String>), ApiError> {
    let body = json!({ "sql": query.statement, "properties": { SKIP_FORWARDING: "true", NOW: query.now } })
        .to_string();
    let ticket = caller.and_then(|caller| context.forwarding_authorization(caller));
    let mut headers = vec![("Content-Type", "application/json")];
    headers.extend(ticket.as_deref().map(|ticket| ("Authorization", ticket)));
    let request = HttpRequest {
        method: "POST",
        host,
        target: "/query-stream",
        headers: &headers,
        body: body.as_bytes(),
    };
    let response = request
        .send_protected(&context.peer_tls, if query.is_summary { SUMMARY_TIMEOUT } else { TIMEOUT })
        .await;
    let response = response.map_err(|error| ApiError::failed(format!("{host}: {error}")))?;
    let text = String::from_utf8_lossy(&response.body);
    if response.status != 200 {
        let error: Value = serde_json::from_str(&text).unwrap_or_default();
        let message = format!("{host}: {}", error["message"].as_str().unwrap_or("no error message"));
        return Err(ApiError::new(
            if error["error_code"] == TOO_LARGE { TOO_LARGE } else { MISDIRECTED },
            message,
        ));
    }
    let mut lines = text.lines();
    let head: Value = serde_json::from_str(lines.next().unwrap_or_default()).unwrap_or_default();
    let partitions = head[PARTITIONS].as_array().into_iter().flatten();
    let partitions = partitions.filter_map(|partition| i32::try_from(partition.as_i64()?).ok()).collect();
    Ok((partitions, lines.map(str::to_owned).collect()))
}
