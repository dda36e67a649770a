//! Statements about connectors. Kafka Connect runs them with the rights of the caller, and stores the connectors itself: their
//! passwords never reach the command topic.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_http::percent;
use ottla_service::{Caller, Peer, ServiceClient};
use ottla_sql::parser::ast::{ConnectorKind, ConnectorStatement};
use serde_json::{Map, Value, json};

use super::engine::Engine;
use super::entities::nothing_to_do;
use super::error::{ApiError, FORBIDDEN};

/// Connect may have to start, and checks a new connector against its database.
const TIMEOUT: Duration = Duration::from_secs(90);

const CLASS: &str = "connector.class";

/// ksqlDB's codes for a connector that does not exist, and for one that already does.
const NOT_FOUND: u32 = 40400;
const CONFLICT: u32 = 40900;

/// Completes the settings of the connector with this name, or says what is wrong with them. The last argument is the node's `ottla.legacy`.
pub type CompleteConnector = fn(&str, Map<String, Value>, &str) -> Result<Map<String, Value>, String>;

/// The Kafka Connect of a server.
#[derive(Debug)]
pub(super) enum ConnectAddress {
    /// That of the same node, with the node's `ottla.legacy` and the worker's `config.storage.topic`.
    Node(Peer, CompleteConnector, String, Arc<OnceLock<String>>),
    /// `ksql.connect.url` of a standalone server.
    Url(String),
    /// That of the same node, which the callers of this server must not reach.
    Closed,
}

/// Runs a statement. The result has the field names of ksqlDB.
pub(super) async fn run(
    engine: &Engine,
    caller: &Caller,
    statement: ConnectorStatement,
    text: &str,
) -> Result<Value, ApiError> {
    let connect = Connect(match &engine.clients.connect {
        Some(ConnectAddress::Node(peer, ..)) => ServiceClient::of_peer(peer, caller),
        Some(ConnectAddress::Url(url)) => ServiceClient::new(url),
        Some(ConnectAddress::Closed) => {
            let message = "connector statements are disabled, because ottla.connect.listener is on loopback while \
                other machines can reach ottla.sql.listener; use ottla connector on the node's machine, \
                put both listeners on loopback or neither, or set authorizer.class.name";
            return Err(ApiError::new(40001, message));
        }
        None => {
            let message = "Kafka Connect is not configured; set ottla.connect.listener on a node, or ksql.connect.url on a standalone server";
            return Err(ApiError::new(40001, message));
        }
    });
    let mut entity = match statement {
        ConnectorStatement::Create { kind, name, if_not_exists, settings } => {
            if if_not_exists && connect.has(&name).await? {
                return Ok(nothing_to_do(text));
            }
            let mut settings = settings.into_iter().map(|(key, value)| (key, value.into())).collect();
            if let Some(ConnectAddress::Node(_, complete, legacy, _)) = &engine.clients.connect {
                settings =
                    complete(&name, settings, legacy).map_err(|message| ApiError::new(40001, message))?;
            }
            connect.create(kind, &name, settings).await?
        }
        ConnectorStatement::Drop { name, if_exists } => {
            match connect.ask("DELETE", &path(&name, ""), None).await {
                Err(error) if error.code == NOT_FOUND && if_exists => return Ok(nothing_to_do(text)),
                result => result.map(|_| json!({ "@type": "drop_connector", "connectorName": name }))?,
            }
        }
        ConnectorStatement::Show(kind) => {
            list(&connect.ask("GET", "/connectors?expand=info&expand=status", None).await?, kind)
        }
        ConnectorStatement::ShowPlugins => {
            let plugin = |plugin: &Value| json!({ "className": plugin["class"], "type": plugin["type"], "version": plugin["version"] });
            let plugins: Value = connect.plugins().await?.iter().map(plugin).collect();
            json!({ "@type": "connector_plugins_list", "connectorsPlugins": plugins })
        }
        ConnectorStatement::Describe(name) => connect.describe(&name).await?,
    };
    (entity["statementText"], entity["warnings"]) = (text.into(), json!([]));
    Ok(entity)
}

/// Whether a running connector can write all rows of this topic's table again. With `requests`, it is asked to.
pub(super) async fn snapshot(engine: &Engine, caller: &Caller, topic: &str, requests: bool) -> bool {
    let Some(ConnectAddress::Node(peer, ..)) = &engine.clients.connect else { return false };
    let target = format!("/ottla/snapshots/{}", percent::encode(topic));
    Connect(ServiceClient::of_peer(peer, caller))
        .ask(if requests { "POST" } else { "GET" }, &target, None)
        .await
        .is_ok()
}

/// Whether a connector reports that this topic differs from its table. `None` if that is unknown.
pub(super) async fn is_diverged(engine: &Engine, caller: &Caller, topic: &str) -> Option<bool> {
    let Some(ConnectAddress::Node(peer, .., configs)) = &engine.clients.connect else { return None };
    // A request would start a worker that has never been used.
    engine.cluster().node()?.topic_epochs(configs.get()?)?;

    let target = format!("/ottla/tables/{}", percent::encode(topic));
    Connect(ServiceClient::of_peer(peer, caller)).ask("GET", &target, None).await.ok()?["diverged"].as_bool()
}

fn path(name: &str, rest: &str) -> String {
    format!("/connectors/{}{rest}", percent::encode(name))
}

/// The connectors of one kind, or of both.
fn list(connectors: &Value, kind: Option<ConnectorKind>) -> Value {
    let item = |(name, connector): (&String, &Value)| {
        let (info, status) = (&connector["info"], &connector["status"]);
        let tasks = status["tasks"].as_array().map_or(&[][..], Vec::as_slice);
        let running = tasks.iter().filter(|task| task["state"] == "RUNNING").count();
        let state = match status["connector"]["state"].as_str().unwrap_or("UNASSIGNED") {
            "RUNNING" if tasks.iter().any(|task| task["state"] == "FAILED") => "WARNING",
            state => state,
        };
        let state = format!("{state} ({running}/{} tasks RUNNING)", tasks.len());
        json!({ "name": name, "type": info["type"], "className": info["config"][CLASS], "state": state })
    };
    let mut items: Vec<Value> = connectors.as_object().into_iter().flatten().map(item).collect();
    items.retain(|item| kind.is_none_or(|kind| item["type"] == kind.name()));
    items.sort_by(|left, right| left["name"].as_str().cmp(&right["name"].as_str()));
    json!({ "@type": "connector_list", "connectors": items })
}

/// Connect's REST API.
struct Connect(ServiceClient);

impl Connect {
    async fn ask(&self, method: &str, target: &str, body: Option<&Value>) -> Result<Value, ApiError> {
        let body = body.map(Value::to_string).unwrap_or_default();
        let response = self
            .0
            .send(method, target, &[("Content-Type", "application/json")], body.as_bytes(), TIMEOUT)
            .await;
        let response = response
            .map_err(|error| ApiError::new(50300, format!("Kafka Connect at {}: {error}", self.0.url())))?;
        let answer: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let code = match response.status {
            200..300 => return Ok(answer),
            400 => 40001,
            401 | 403 => FORBIDDEN,
            404 => NOT_FOUND,
            409 => CONFLICT,
            _ => 50000,
        };
        let message =
            answer["message"].as_str().map_or_else(|| format!("status {}", response.status), str::to_owned);
        Err(ApiError::new(code, format!("Kafka Connect: {message}")))
    }

    async fn has(&self, name: &str) -> Result<bool, ApiError> {
        match self.ask("GET", &path(name, ""), None).await {
            Err(error) if error.code == NOT_FOUND => Ok(false),
            result => result.map(|_| true),
        }
    }

    async fn plugins(&self) -> Result<Vec<Value>, ApiError> {
        Ok(self.ask("GET", "/connector-plugins", None).await?.as_array().cloned().unwrap_or_default())
    }

    async fn create(
        &self,
        kind: ConnectorKind,
        name: &str,
        settings: Map<String, Value>,
    ) -> Result<Value, ApiError> {
        let Some(class) = settings.get(CLASS) else {
            return Err(ApiError::new(
                40001,
                format!("'{CLASS}' is missing; SHOW CONNECTOR PLUGINS lists the classes"),
            ));
        };
        let plugins = self.plugins().await?;
        let actual = plugins
            .iter()
            .find(|plugin| plugin["class"] == *class)
            .and_then(|plugin| plugin["type"].as_str());
        if let Some(actual) = actual.filter(|actual| *actual != kind.name()) {
            let message =
                format!("{class} is a {actual} connector: use CREATE {} CONNECTOR", actual.to_uppercase());
            return Err(ApiError::new(40001, message));
        }
        let info =
            self.ask("POST", "/connectors", Some(&json!({ "name": name, "config": settings }))).await?;
        Ok(json!({ "@type": "connector_info", "info": info }))
    }

    async fn describe(&self, name: &str) -> Result<Value, ApiError> {
        let info = self.ask("GET", &path(name, ""), None).await?;
        // A new connector has no status yet.
        let status = match self.ask("GET", &path(name, "/status"), None).await {
            Err(error) if error.code == NOT_FOUND => {
                json!({ "name": name, "connector": { "state": "UNASSIGNED" }, "tasks": [], "type": info["type"] })
            }
            status => status?,
        };
        // A worker may have been told not to track topics.
        let topics = self.ask("GET", &path(name, "/topics"), None).await.unwrap_or_default();
        let topics = topics[name]["topics"].as_array().cloned().unwrap_or_default();
        Ok(json!({
            "@type": "connector_description", "connectorClass": info["config"][CLASS], "status": status, "sources": [],
            "topics": topics,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_shows_failed_tasks() {
        let connector = |kind: &str, task: &str| {
            json!({
                "info": { "type": kind, "config": { CLASS: "Class", "password": "secret" } },
                "status": { "connector": { "state": "RUNNING" }, "tasks": [{ "state": "RUNNING" }, { "state": task }] },
            })
        };
        let connectors = json!({ "out": connector("sink", "FAILED"), "in": connector("source", "RUNNING") });
        assert_eq!(list(&connectors, None)["connectors"][0]["state"], "RUNNING (2/2 tasks RUNNING)");
        assert_eq!(
            list(&connectors, Some(ConnectorKind::Sink))["connectors"],
            json!([{ "name": "out", "type": "sink", "className": "Class", "state": "WARNING (1/2 tasks RUNNING)" }])
        );
    }
}
