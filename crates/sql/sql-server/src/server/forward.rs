//! Pull queries on partitions of other servers of the service.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use ottla_http::{HttpClient, HttpClientError, HttpOptions};
use ottla_service::{Caller, ServiceContext};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::engine::Engine;
use super::error::{ApiError, TOO_LARGE};
use crate::properties::SHARED_CHUNKS;
use crate::tasks::{address_of, process_of};

/// ksqlDB's property for a request that the server must not forward again.
pub(super) const SKIP_FORWARDING: &str = "request.ksql.query.pull.skip.forwarding";

/// The property with the time of `NOW()`, in milliseconds since 1970.
pub(super) const NOW: &str = "request.ottla.query.pull.now";

/// The property with the embeddings of the query's texts, as a JSON array, so that a model is asked only once.
const VECTORS: &str = "request.ottla.query.pull.vectors";

/// For how long the servers of a query are known without asking for its group. An attempt that fails asks at once.
const MEMBERS_KEPT: Duration = Duration::from_secs(10);

/// How long to wait for another server, and for one that must read all its rows.
const TIMEOUT: Duration = Duration::from_secs(10);
const SUMMARY_TIMEOUT: Duration = Duration::from_secs(120);

/// How long to wait for servers whose answers are not needed.
pub(super) const STRAGGLER_TIMEOUT: Duration = Duration::from_millis(2);

/// A query for other servers.
pub(super) struct Forwarded<'a> {
    pub(super) statement: &'a str,
    pub(super) now: i64,
    pub(super) vectors: &'a [Vec<f64>],
    pub(super) is_summary: bool,
}

/// The address of each other server of a query, and whether it takes logins.
type Members = Arc<BTreeMap<String, bool>>;

/// The other servers of the service. A look-up needs neither a request to a broker nor a new connection.
#[derive(Debug, Default)]
pub(super) struct Peers {
    /// By the group of the query, with the time of the request.
    members: Mutex<BTreeMap<String, (Members, Instant)>>,
    clients: Mutex<BTreeMap<String, Arc<HttpClient>>>,
}

impl Peers {
    pub(super) fn forget(&self, group: &str) {
        self.members.lock().remove(group);
    }

    fn known(&self, group: &str) -> Option<Members> {
        let members = self.members.lock();
        members
            .get(group)
            .filter(|(_, since)| since.elapsed() < MEMBERS_KEPT)
            .map(|(members, _)| Arc::clone(members))
    }

    fn learn(&self, group: &str, found: Members) {
        let mut members = self.members.lock();
        members.insert(group.to_owned(), (found, Instant::now()));
        self.clients.lock().retain(|host, _| members.values().any(|(known, _)| known.contains_key(host)));
    }

    fn client(&self, context: &ServiceContext, host: &str) -> Result<Arc<HttpClient>, HttpClientError> {
        let mut clients = self.clients.lock();
        if let Some(client) = clients.get(host) {
            return Ok(Arc::clone(client));
        }
        let tls = context.peer_tls.clone();
        let url = format!("{}://{host}", if tls.is_some() { "https" } else { "http" });
        let options = HttpOptions { tls, answer_limit: SUMMARY_TIMEOUT, ..HttpOptions::default() };
        let client = Arc::new(HttpClient::new(&url, options)?);
        clients.insert(host.to_owned(), Arc::clone(&client));
        Ok(client)
    }
}

/// What other servers have answered.
#[derive(Debug, Default)]
pub(super) struct Answered {
    /// Each is the text of a JSON array.
    pub(super) rows: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// ksqlDB's error code of a server that does not have the rows.
pub(super) const MISDIRECTED: u32 = 42100;

/// The field for the partitions of the rows, in a response to another server.
pub(super) const PARTITIONS: &str = "partitions";

fn misdirected(why: impl std::fmt::Display) -> ApiError {
    ApiError::new(MISDIRECTED, format!("the rows are on another server: {why}"))
}

pub(super) async fn members(engine: &Engine, group: &str) -> Result<Members, ApiError> {
    if let Some(members) = engine.peers.known(group) {
        return Ok(members);
    }
    let described = engine.admin().describe_groups(&[group.into()], false).await;
    let described =
        described.into_values().next().ok_or_else(|| misdirected("the query has no consumer group"))?;
    let members = described.map_err(misdirected)?.members;
    let others = members.iter().filter_map(|member| {
        let process = process_of(member.instance_id.as_deref()?);
        let port = process.rsplit('-').next().filter(|_| process != engine.process())?;
        Some(match address_of(&member.client_id) {
            Some(address) => (address.to_owned(), true),
            // A standalone server, or one of an earlier release. Neither has logins.
            None => (with_port(member.host.trim_start_matches('/'), port), false),
        })
    });
    // A map, since each thread of a process is a member of the group.
    let others: Members = Arc::new(others.collect());
    engine.peers.learn(group, Arc::clone(&others));
    Ok(others)
}

fn with_port(host: &str, port: &str) -> String {
    if host.contains(':') && !host.starts_with('[') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

/// Requests the rows of the missing partitions from the other members of the query's group. `read` has those of this server.
pub(super) async fn request_rows(
    engine: &Engine,
    caller: &Caller,
    group: &str,
    query: &Forwarded<'_>,
    (mut read, mut missing): (BTreeSet<i32>, BTreeSet<i32>),
) -> Result<Answered, ApiError> {
    let others = members(engine, group).await?;
    let request = |(host, has_logins): (&String, &bool)| {
        request_from(engine, host.clone(), has_logins.then_some(caller), query)
    };
    let mut answers: FuturesUnordered<_> = others.iter().map(request).collect();
    let mut all = Answered::default();
    let mut failure =
        "a partition is being moved, or the table's query is not running; SHOW QUERIES shows its state"
            .to_owned();
    while let Some(answer) = answers.next().await {
        match answer {
            // While a partition moves, two servers may have it. Its rows must not be returned twice.
            Ok((partitions, _)) if !partitions.is_disjoint(&read) => break,
            Ok((partitions, found)) => {
                missing.retain(|partition| !partitions.contains(partition));
                read.extend(partitions);
                all.rows.extend(found.rows);
                all.warnings.extend(found.warnings);
            }
            Err(error) if error.code == TOO_LARGE => return Err(error),
            Err(error) => failure = error.message,
        }
        if missing.is_empty() {
            // A server that hangs does not delay rows that it does not have. The others get a moment, or their connections would close.
            let _ = tokio::time::timeout(STRAGGLER_TIMEOUT, answers.count()).await;
            return Ok(all);
        }
    }
    engine.peers.forget(group);
    Err(misdirected(failure))
}

/// Requests the rows of one server. Returns their partitions, too. That server checks the rights of the caller again.
async fn request_from(
    engine: &Engine,
    host: String,
    caller: Option<&Caller>,
    query: &Forwarded<'_>,
) -> Result<(BTreeSet<i32>, Answered), ApiError> {
    // As bits, since JSON's numbers are not read back exactly.
    let bits = |vector: &Vec<f64>| vector.iter().map(|number| number.to_bits()).collect::<Value>();
    let vectors: Value = query.vectors.iter().map(bits).collect();
    let properties =
        json!({ SKIP_FORWARDING: "true", SHARED_CHUNKS: "true", NOW: query.now, VECTORS: vectors });
    let body = json!({ "sql": query.statement, "properties": properties });
    let limit = if query.is_summary { SUMMARY_TIMEOUT } else { TIMEOUT };
    let text = post(engine, &host, caller, "/query-stream", &body, limit).await?;
    let mut lines = text.lines();
    let head: Value = serde_json::from_str(lines.next().unwrap_or_default()).unwrap_or_default();
    let partitions = head[PARTITIONS].as_array().into_iter().flatten();
    let partitions = partitions.filter_map(|partition| i32::try_from(partition.as_i64()?).ok()).collect();
    let warnings = head["warnings"].as_array().into_iter().flatten();
    let warnings = warnings.filter_map(|warning| Some(warning["message"].as_str()?.to_owned())).collect();
    Ok((partitions, Answered { rows: lines.map(str::to_owned).collect(), warnings }))
}

/// Sends a request to another server in the name of the caller. Returns the body of the response.
pub(super) async fn post(
    engine: &Engine,
    host: &str,
    caller: Option<&Caller>,
    path: &str,
    body: &Value,
    limit: Duration,
) -> Result<String, ApiError> {
    let (context, body) = (engine.clients.context(), body.to_string());
    let ticket = caller.and_then(|caller| context.forwarding_authorization(caller));
    let mut headers = vec![("Content-Type", "application/json")];
    headers.extend(ticket.as_deref().map(|ticket| ("Authorization", ticket)));
    let failed = |error: &dyn std::fmt::Display| ApiError::failed(format!("{host}: {error}"));
    let client = engine.peers.client(context, host).map_err(|error| failed(&error))?;
    let response = tokio::time::timeout(limit, client.post(path, &headers, body.as_bytes())).await;
    let response =
        response.map_err(|_| failed(&"it did not respond in time"))?.map_err(|error| failed(&error))?;
    let text = String::from_utf8_lossy(&response.body);
    if response.status != 200 {
        let error: Value = serde_json::from_str(&text).unwrap_or_default();
        let message = format!("{host}: {}", error["message"].as_str().unwrap_or("no error message"));
        return Err(ApiError::new(
            if error["error_code"] == TOO_LARGE { TOO_LARGE } else { MISDIRECTED },
            message,
        ));
    }
    Ok(text.into_owned())
}

/// The embeddings that came with a forwarded query.
pub(super) fn vectors(properties: &BTreeMap<String, String>) -> Vec<Vec<f64>> {
    let bits: Vec<Vec<u64>> =
        properties.get(VECTORS).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    bits.into_iter().map(|vector| vector.into_iter().map(f64::from_bits).collect()).collect()
}
