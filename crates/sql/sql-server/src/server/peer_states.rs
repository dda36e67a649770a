//! The states of persistent queries on the other servers of the service.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_service::Caller;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::engine::{Engine, Running};
use super::forward::{self, SKIP_FORWARDING};
use super::statements::Request;
use crate::tasks::Health;
use crate::tasks::Server;

/// How long to wait for the groups, and then for the servers. The console's overview waits two seconds for both.
const GROUP_TIMEOUT: Duration = Duration::from_millis(500);
const SERVER_TIMEOUT: Duration = Duration::from_secs(1);

/// The items of `SHOW QUERIES`, by their ids.
type Queries = BTreeMap<String, Value>;

#[derive(Debug, Default)]
pub(super) struct PeerStates {
    /// By the address of the server. `None` if it has not answered.
    servers: BTreeMap<String, Option<Queries>>,
    warnings: Vec<String>,
}

impl PeerStates {
    /// Asks the members of all queries' groups, since a server on which a query fails may have left the group of that one.
    pub(super) async fn gather(engine: &Engine, caller: &Caller, request: &Request) -> Self {
        let mut states = Self::default();
        if request.properties.contains_key(SKIP_FORWARDING) {
            return states;
        }
        let has_group = |query: &&Running| query.runners.job().0.host.is_none();
        let groups: Vec<String> =
            engine.running.lock().values().filter(has_group).map(|query| query.group.clone()).collect();
        let mut asked = Vec::new();
        for group in &groups {
            asked.push(timeout(GROUP_TIMEOUT, forward::members(engine, group)));
        }
        let mut hosts: BTreeMap<_, _> =
            engine.views.placement.other_servers().into_iter().map(|server| (server.address, true)).collect();
        for members in join_all(asked).await.into_iter().flatten().flatten() {
            hosts.extend(BTreeMap::clone(&members));
        }
        let body = json!({ "ksql": "SHOW QUERIES;", "streamsProperties": { SKIP_FORWARDING: "true" } });
        let mut asked = Vec::new();
        for (host, has_logins) in &hosts {
            asked.push(forward::post(
                engine,
                host,
                has_logins.then_some(caller),
                "/ksql",
                &body,
                SERVER_TIMEOUT,
            ));
        }
        let answers = join_all(asked).await;
        for (host, answer) in hosts.into_keys().zip(answers) {
            states.add(host, answer.map_err(|error| error.message));
        }
        states
    }

    /// Asks one server about one build of a view.
    pub(super) async fn of_build(engine: &Engine, caller: &Caller, server: &Server, id: &str) -> Self {
        let answer = forward::post(
            engine,
            &server.address,
            Some(caller),
            "/views/health",
            &json!({ "build": id }),
            SERVER_TIMEOUT,
        )
        .await;
        let mut states = Self::default();
        states.add(server.address.clone(), answer.map_err(|error| error.message));
        states
    }

    /// Takes a server's response to `SHOW QUERIES`.
    pub(super) fn add(&mut self, host: String, answer: Result<String, String>) {
        if let Err(cause) = &answer {
            self.warnings
                .push(format!("the errors and skipped records of one server are not included: {cause}"));
        }
        let queries = answer.ok().map(|text| {
            let answer: Value = serde_json::from_str(&text).unwrap_or_default();
            let queries = answer[0]["queries"].as_array().into_iter().flatten();
            queries.filter_map(|query| Some((query["id"].as_str()?.to_owned(), query.clone()))).collect()
        });
        self.servers.insert(host, queries);
    }

    /// Adds the errors and skipped records of the other servers to those of this one.
    pub(super) fn total(&self, id: &str, mut health: Health) -> Health {
        for (host, queries) in &self.servers {
            let Some(query) = queries.as_ref().and_then(|queries| queries.get(id)) else { continue };
            let count = |field: &str| query[field].as_u64().unwrap_or(0);
            // A late record must not hide the cause of the other problems.
            let is_worse = health.problems == health.late && count("skippedRecords") > count("lateRecords");
            if is_worse || health.last_problem.is_none() {
                health.last_problem = query["lastProblem"].as_str().map(str::to_owned);
            }
            for (index, problem) in health.view_problems.iter_mut().enumerate() {
                *problem =
                    query["viewProblems"][index].as_str().map(str::to_owned).or_else(|| problem.take());
            }
            health.problems = health.problems.saturating_add(count("skippedRecords"));
            health.late = health.late.saturating_add(count("lateRecords"));
            if let Some(error) = query["error"].as_str() {
                health.or_error(format!("on {host}: {error}"));
            }
        }
        health
    }

    /// Each other server with the state of a query there, by ksqlDB's names.
    pub(super) fn states(&self, id: &str) -> impl Iterator<Item = (&str, &str)> {
        self.servers.iter().filter_map(move |(host, queries)| match queries {
            Some(queries) => Some((host.as_str(), queries.get(id)?["state"].as_str()?)),
            None => Some((host.as_str(), "UNRESPONSIVE")),
        })
    }

    pub(super) fn warnings(&self) -> Value {
        self.warnings.iter().map(|message| json!({ "message": message })).collect()
    }
}
