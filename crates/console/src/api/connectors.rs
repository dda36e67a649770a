//! Lists connectors with the causes of their failures, and creates, changes, verifies, restarts, pauses and deletes them.

use std::io::ErrorKind;
use std::time::Duration;

use ottla_connect::cause::{connector_remedy, root_cause};
use ottla_connect::letters::retry_summary;
use ottla_connect::rest::{Rest, RestError, escape};
use ottla_registry::api::{Method, Request};
use serde_json::{Map, Value, json};
use tokio::time::{Instant, timeout, timeout_at};

use super::connector_secrets::HIDDEN;
use super::rights::{Purpose, need_worker};
use super::{Answer, Context, connector_letters, reply, text};
use crate::core::concern::Concern;
use crate::core::connector_health::{self, warnings};
use crate::server::error::ApiError;

/// How long a worker may take to answer; it is slow during a rebalance.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);

/// How long the overview waits for the worker, and a list for the causes of dead letters.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);

/// All connectors with configuration and status.
pub(super) const LIST: &str = "/connectors?expand=info&expand=status";

/// The Connect worker.
pub(super) fn worker(context: &Context) -> Result<Rest, ApiError> {
    let missing = || ApiError::not_found("no Connect worker is configured; set ottla.console.connect");
    context.access.ports.connect.as_ref().map(|port| Rest::of(port.client.clone())).ok_or_else(missing)
}

pub(super) async fn answer(context: &Context, path: &[&str], request: &Request) -> Answer {
    let worker = worker(context)?;
    match request.method {
        Method::Get => need_worker(context, Purpose::Look, "seeing connectors").await?,
        _ => need_worker(context, Purpose::Change, "changing connectors").await?,
    }
    let (method, target) = match (request.method, path) {
        (Method::Get, []) => return list(context, &worker).await,
        (Method::Post, []) => return create(context, &worker, request).await,
        (Method::Post, [name, "config"]) => return update(&worker, name, request).await,
        (method @ (Method::Get | Method::Post), [name, "verification"]) => {
            let method = if method == Method::Get { "GET" } else { "POST" };
            if !context.sees_all {
                let problem = "verification needs the role administer, because its results show row keys; see ottla.console.roles";
                return Err(ApiError::new(403, problem));
            }

            let target = format!("/connectors/{}/verification", escape(name));
            return Ok(reply(&worker.exchange(method, &target, None, TIMEOUT).await.map_err(refused)?));
        }
        (Method::Post, [name, action @ ("pause" | "resume" | "stop")]) => {
            ("PUT", format!("/connectors/{}/{action}", escape(name)))
        }
        (Method::Post, [name, "restart"]) => {
            ("POST", format!("/connectors/{}/restart?includeTasks=true&onlyFailed=true", escape(name)))
        }
        (Method::Post, [name, action @ ("retry" | "dismiss")]) => {
            ("POST", format!("/connectors/{}/dead-letters/{action}", escape(name)))
        }
        (Method::Delete, [name]) => ("DELETE", format!("/connectors/{}", escape(name))),
        _ => {
            return Err(ApiError::not_found(
                "connectors can be created, changed, verified, paused, resumed, stopped, restarted and deleted",
            ));
        }
    };
    worker.exchange(method, &target, None, TIMEOUT).await.map_err(refused)?;
    Ok(reply(&json!({})))
}

/// `{"name": "lines", "settings": {"connector.class": "FileStreamSink", "topics": "hello", "file": "/tmp/hello.txt"}}`
async fn create(context: &Context, worker: &Rest, request: &Request) -> Answer {
    let body = request.object()?;
    let settings = body.get("settings").and_then(Value::as_object).cloned();
    let settings =
        settings.map(|given| super::connector_plugins::completed(given, context.services.is_built_in));
    let config = json!({"name": text(&body, "name")?, "config": settings});
    worker.exchange("POST", "/connectors", Some(&config), TIMEOUT).await.map_err(refused)?;
    Ok(reply(&json!({})))
}

/// `{"settings": {"flush.size": "100", "rotate.interval.ms": null}}` sets and removes these settings. The others stay, so the page need
/// not know the secrets.
async fn update(worker: &Rest, name: &str, request: &Request) -> Answer {
    let Some(Value::Object(changes)) = request.object()?.remove("settings") else {
        return Err(ApiError::bad_request("'settings' must be an object"));
    };
    let target = format!("/connectors/{}/config", escape(name));
    let stored = worker.exchange("GET", &target, None, TIMEOUT).await.map_err(refused)?;

    let settings = changed(stored.as_object().cloned().unwrap_or_default(), changes)?;
    worker.exchange("PUT", &target, Some(&settings.into()), TIMEOUT).await.map_err(refused)?;
    Ok(reply(&json!({})))
}

fn changed(
    mut settings: Map<String, Value>,
    changes: Map<String, Value>,
) -> Result<Map<String, Value>, ApiError> {
    for (key, value) in changes {
        match value {
            _ if ["name", "connector.class"].contains(&key.as_str()) => {
                return Err(ApiError::bad_request(format!(
                    "{key} cannot be changed; create another connector"
                )));
            }
            Value::Null => settings.shift_remove(&key),
            Value::String(text) if !text.contains(HIDDEN) => settings.insert(key, text.into()),
            _ => {
                return Err(ApiError::bad_request(format!(
                    "the value of {key} is not a string, or still contains a masked secret; enter the complete value, including the secret"
                )));
            }
        };
    }
    Ok(settings)
}

async fn list(context: &Context, worker: &Rest) -> Answer {
    let answer = match worker.exchange("GET", LIST, None, TIMEOUT).await {
        Ok(answer) => answer,
        // Most clusters have no worker, which is no failure. Trouble with TLS is one.
        Err(RestError::Unreachable { source, .. }) if source.kind() != ErrorKind::InvalidData => {
            return Ok(reply(&json!({"missingWorker": worker.host()})));
        }
        Err(error) => return Err(refused(error)),
    };
    let connectors: Vec<(&String, &Value)> = answer.as_object().into_iter().flatten().collect();
    let configs: Vec<(&String, &Value)> =
        connectors.iter().map(|(name, known)| (*name, &known["info"]["config"])).collect();
    let settings = context.access.ports.connector_passwords.shown(worker, &configs).await;
    let letters = connector_letters::count(context, &answer).await;
    let deadline = Instant::now() + SHORT_TIMEOUT;
    let mut shown = Vec::new();
    for ((name, known), settings) in connectors.into_iter().zip(settings) {
        let mut connector = connector(name, known, settings);
        if let Some(letters) = letters.get(name) {
            let cause = timeout_at(deadline, Box::pin(connector_letters::cause(context, letters))).await;
            connector["deadLetters"] =
                json!({"topic": letters.topic, "count": letters.count, "cause": cause.ok().flatten()});
        }
        shown.push(connector);
    }
    Ok(reply(&json!({"connectors": shown})))
}

/// The warnings about groups, and those about connectors if the user may see them and the worker answers in time.
pub(super) async fn add_concerns(context: &Context, of_groups: &[Concern]) -> Vec<Concern> {
    let asked = async {
        need_worker(context, Purpose::Look, "seeing connectors").await.ok()?;
        worker(context).ok()?.exchange("GET", LIST, None, SHORT_TIMEOUT).await.ok()
    };
    let connectors = timeout(SHORT_TIMEOUT, Box::pin(asked)).await.ok().flatten().unwrap_or_default();
    let letters = connector_letters::count(context, &connectors).await;
    let all = connectors.as_object().into_iter().flatten();
    let all =
        all.flat_map(|(name, known)| connector_health::concerns(name, &known["status"], letters.get(name)));
    let mut found = connector_health::shortened(all.collect());
    found.extend(
        of_groups
            .iter()
            .filter(|concern| !connector_health::only_waits(concern, &connectors))
            .map(|concern| connector_health::of_group(concern, &connectors)),
    );
    found
}

/// The cause of a group's lag, if it is the group of a sink that waits to fill a file or batch.
pub(super) async fn waiting_cause(context: &Context, group: &str) -> Option<Concern> {
    let target = format!("/connectors/{}/status", escape(group.strip_prefix("connect-")?));
    need_worker(context, Purpose::Look, "seeing connectors").await.ok()?;
    let status = worker(context).ok()?.exchange("GET", &target, None, SHORT_TIMEOUT).await.ok()?;
    connector_health::waiting(&status).map(|text| Concern::mild("The sink has caught up.", text))
}

fn connector(name: &str, known: &Value, settings: Value) -> Value {
    let status = &known["status"];
    let tasks = status["tasks"].as_array().into_iter().flatten();
    let failures: Vec<Value> =
        std::iter::once(&status["connector"]).chain(tasks.clone()).filter_map(failure).collect();
    json!({
        "name": name,
        "class": known["info"]["config"]["connector.class"],
        "type": status["type"],
        "state": status["connector"]["state"],
        "worker": status["connector"]["worker_id"],
        "tasks": tasks.map(|task| json!({"id": task["id"], "state": task["state"]})).collect::<Vec<_>>(),
        "failures": failures,
        "warnings": warnings(status),
        "tables": status["tasks"].as_array().into_iter().flatten().filter_map(|task| task["tables"].as_array()).flatten().collect::<Vec<_>>(),
        "waiting": connector_health::waiting(status),
        "lastRetry": retry_summary(status),
        "settings": settings,
        // Apache's own worker does not tell these.
        "runtime": status["runtime"],
        "runtimeReason": status["runtime_reason"],
    })
}

/// Why a connector or task has failed, or why it keeps trying again.
fn failure(part: &Value) -> Option<Value> {
    let trace = part["trace"].as_str()?;
    Some(json!({
        "task": part["id"],
        "isRetrying": part["state"] == "RESTARTING",
        "cause": root_cause(trace),
        "remedy": connector_remedy(trace),
        "trace": trace,
    }))
}

pub(super) fn refused(error: RestError) -> ApiError {
    match error {
        RestError::Refused { status, message } => ApiError::of_service(status, message),
        other => ApiError::new(503, other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_tasks_have_a_cause() {
        let trace = "org.apache.kafka.connect.errors.ConnectException: Unable\n\tat a.B\nCaused by: java.sql.SQLException: \
                     The connection attempt failed.\n\tat c.D";
        let known = json!({
            "info": {"config": {"connector.class": "a.Sink"}},
            "status": {
                "type": "sink",
                "connector": {"state": "RUNNING", "worker_id": "w"},
                "tasks": [{"id": 0, "state": "RUNNING"}, {"id": 1, "state": "FAILED", "trace": trace}],
            },
        });
        let shown = connector("orders", &known, json!({"file": "/a"}));
        assert_eq!(shown["failures"][0]["cause"], "The connection attempt failed.");
        assert_eq!(shown["failures"][0]["task"], 1);
        assert!(shown["failures"][0]["remedy"].as_str().unwrap().starts_with("the database does not answer"));
        assert_eq!((&shown["class"], &shown["settings"]["file"]), (&json!("a.Sink"), &json!("/a")));
        assert_eq!((&shown["failures"][0]["isRetrying"], &shown["runtime"]), (&json!(false), &Value::Null));
    }

    #[test]
    fn change_keeps_the_settings_that_it_does_not_name() {
        let change = |changes: Value| {
            let stored = json!({"password": "sesame", "flush.size": "3", "topics": "a"});
            let [stored, changes] = [stored, changes].map(|settings| settings.as_object().cloned().unwrap());
            changed(stored, changes).ok().map(Value::Object)
        };

        let expected = json!({"password": "sesame", "topics": "b"});
        assert_eq!(change(json!({"flush.size": null, "topics": "b"})), Some(expected));
        assert_eq!(change(json!({"password": HIDDEN})), None);
        assert_eq!(change(json!({"name": "other"})), None);
    }

    #[test]
    fn task_that_tries_again_has_not_failed() {
        let known = json!({
            "status": {
                "type": "source",
                "connector": {"state": "RUNNING", "worker_id": "w"},
                "tasks": [{"id": 0, "state": "RESTARTING", "trace": "connection refused: localhost:5432"}],
                "runtime": "java",
                "runtime_reason": "connector.class=MongoDb",
            },
        });
        let shown = connector("orders", &known, json!({}));
        assert_eq!(shown["failures"][0]["isRetrying"], true);
        assert_eq!(
            (&shown["runtime"], &shown["runtimeReason"]),
            (&json!("java"), &json!("connector.class=MongoDb"))
        );
    }
}
