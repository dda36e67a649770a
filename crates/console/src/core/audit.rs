//! The record of a change that a user has made in the console.

use ottla_registry::api::{Method, Request};
use serde_json::{Map, Value, json};

use super::secrets::{connector_settings, is_secret, statements};

/// The topic with these records.
pub(crate) const TOPIC: &str = ottla_gateway::shared::secret_topics::CONSOLE_CHANGES;

/// The longest text of a body that is kept.
const TEXT_MAX: usize = 1000;

/// Stored in place of a secret.
const HIDDEN: &str = "[hidden]";

/// A change before its outcome is known.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Change {
    /// None for the console's own cluster.
    cluster: Option<String>,
    method: &'static str,
    path: String,
    body: Value,
}

impl Change {
    /// None for requests that change nothing.
    pub(crate) fn of(request: &Request, cluster: Option<&str>) -> Option<Self> {
        let method = match request.method {
            Method::Get => return None,
            Method::Post => "POST",
            Method::Put => "PUT",
            Method::Delete => "DELETE",
        };
        let path = request.path.iter().skip(1).map(String::as_str).collect::<Vec<_>>().join("/");
        let body = serde_json::from_slice(&request.body).unwrap_or_default();
        let body = without_secrets(kept(&path, body));
        Some(Self { cluster: cluster.map(str::to_owned), method, path, body })
    }

    /// The record's value.
    pub(crate) fn to_json(&self, time_ms: i64, user: Option<&str>, status: u16) -> Value {
        let Self { cluster, method, path, body } = self;
        let mut record = json!({"time": time_ms, "user": user, "method": method, "path": path, "body": body, "status": status});
        if let Some(cluster) = cluster {
            record["cluster"] = cluster.as_str().into();
        }
        record
    }
}

/// The part of a request's body that is kept. Some bodies have secrets under names that do not show it.
fn kept(path: &str, body: Value) -> Value {
    let parts: Vec<&str> = path.split('/').collect();
    match parts[..] {
        // Messages are in their topics, and may be private.
        ["topics", .., "messages"] => Value::Null,
        ["connectors" | "connector-plugins", ..] if body.get("settings").is_some() => {
            json!({"name": body["name"], "settings": connector_settings(&body["settings"], None, HIDDEN)})
        }
        // An address may have a password in any form.
        ["pipelines"] => json!({"name": body["name"], "tables": body["tables"], "isTrial": body["isTrial"]}),
        ["sql" | "questions"] => {
            json!({"sql": body["sql"].as_str().map(|script| statements(script, HIDDEN))})
        }
        ["boards", ..] if body.get("tiles").is_some() => {
            let tiles = body["tiles"].as_array().into_iter().flatten();
            let scripts = tiles.filter_map(|tile| Some(statements(tile["sql"].as_str()?, HIDDEN)));
            json!({"title": body["title"], "sql": scripts.collect::<Value>()})
        }
        ["boards", ..] if body["sql"].is_string() => {
            json!({"title": body["title"], "sql": body["sql"].as_str().map(|script| statements(script, HIDDEN))})
        }
        ["nodes", _] if is_secret(body["name"].as_str().unwrap_or_default(), &body["value"]) => {
            json!({"name": body["name"], "value": HIDDEN, "isForAll": body["isForAll"]})
        }
        _ => body,
    }
}

/// The arguments of an MCP tool as they are kept: without a produced message, what was searched for, the strings of SQL, and the confirmation.
pub(crate) fn call_arguments(arguments: &Map<String, Value>) -> Value {
    let kept = |(name, value): (&String, &Value)| {
        let kept = match (name.as_str(), value) {
            ("key" | "value" | "headers" | "find" | "text" | "confirmation", _) => HIDDEN.into(),
            ("statement", Value::String(script)) => statements(script, HIDDEN).into(),
            _ => value.clone(),
        };
        (name.clone(), kept)
    };
    without_secrets(Value::Object(arguments.iter().map(kept).collect()))
}

/// Replaces what may be a secret, and shortens long texts.
fn without_secrets(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let field = |(name, value): (String, Value)| {
                // A script has lost its strings already, and `key=` is common in it.
                let is_hidden = name != "sql" && name != "statement" && is_secret(&name, &value);
                (name, if is_hidden { HIDDEN.into() } else { without_secrets(value) })
            };
            Value::Object(fields.into_iter().map(field).collect::<Map<_, _>>())
        }
        Value::Array(values) => values.into_iter().map(without_secrets).collect(),
        Value::String(text) if text.len() > TEXT_MAX => {
            let start: String = text.chars().take(TEXT_MAX).collect();
            format!("{start}…").into()
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(method: Method, path: &str, body: &str) -> Option<Value> {
        Some(Change::of(&Request::new(method, path, "", body.into()), None)?.to_json(7, Some("ann"), 200))
    }

    #[test]
    fn strings_in_the_tiles_of_a_new_board_are_hidden() {
        let body = json!({"title": "x", "tiles": [{"sql": "SELECT * FROM a WHERE b = 'ann';"}]});
        let text = kept("boards", body).to_string();
        assert!(text.contains("FROM a") && !text.contains("ann"), "{text}");
    }

    #[test]
    fn secrets_are_hidden() {
        let body = r#"{"name": "x", "config": {"database.password": "pw", "tasks.max": "1", "sasl.jaas.config": "y"}}"#;
        let expected = json!({
            "time": 7, "user": "ann", "method": "POST", "path": "connectors",
            "body": {"name": "x", "config": {"database.password": "[hidden]", "tasks.max": "1", "sasl.jaas.config": "[hidden]"}},
            "status": 200,
        });
        assert_eq!(change(Method::Post, "/api/connectors", body), Some(expected));
    }

    #[test]
    fn messages_are_not_copied() {
        let seen = change(Method::Post, "/api/topics/orders/messages", r#"{"value": "private"}"#).unwrap();
        assert_eq!((&seen["path"], &seen["body"]), (&json!("topics/orders/messages"), &Value::Null));
        assert_eq!(change(Method::Get, "/api/topics", ""), None);
    }

    #[test]
    fn calls_keep_no_messages_and_no_strings_of_statements() {
        let sent = json!({"topic": "a", "value": "private", "statement": "SELECT * FROM a WHERE key='7'", "password": "x"});
        let kept = json!({"topic": "a", "value": HIDDEN, "statement": "SELECT * FROM a WHERE key='[hidden]'", "password": HIDDEN});
        assert_eq!(call_arguments(sent.as_object().unwrap()), kept);
    }

    fn body(path: &str, body: &Value) -> Value {
        change(Method::Post, path, &body.to_string()).unwrap()["body"].clone()
    }

    #[test]
    fn settings_of_connectors_keep_only_their_names() {
        let sent = json!({"name": "web", "settings": {"topics": "orders", "license": "x", "http.url": "http://h/x"}});
        let kept =
            json!({"name": "web", "settings": {"topics": "orders", "license": HIDDEN, "http.url": HIDDEN}});
        assert_eq!(body("/api/connectors", &sent), kept);
        assert_eq!(body("/api/connector-plugins/Http", &sent), kept);
    }

    #[test]
    fn secrets_of_nodes_and_statements_are_hidden() {
        let node = |name| body("/api/nodes/1", &json!({"name": name, "value": "7"}))["value"].clone();
        assert_eq!([node("ssl.key.password"), node("num.io.threads")], [HIDDEN, "7"]);
        let sent = json!({"sql": "CREATE MODEL m WITH (KEY='x');", "session": {"variables": {"K": "x"}}});
        assert_eq!(body("/api/sql", &sent), json!({"sql": "CREATE MODEL m WITH (KEY='[hidden]');"}));
        let sent = json!({"title": "Ann", "sql": "select * from a where card = '4711'"});
        for path in ["/api/questions", "/api/boards/shop/tiles"] {
            assert_eq!(body(path, &sent)["sql"], "select * from a where card = '[hidden]'");
        }
    }
}
