//! Remembers the connectors of a standalone worker, which has them only in memory, and restores them after the worker's process ended.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::rest::escape;

/// How many times in a row a connector may be refused before it is given up: its database may start later than the worker.
const TRIES_MAX: u32 = 300;

/// The connectors in their last known state.
#[derive(Debug, Default)]
pub struct KeptConnectors {
    seen: BTreeMap<String, Kept>,
    /// Whether the worker is new and may lack some of them.
    is_restoring: bool,
    tries: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Kept {
    config: Value,
    /// `RUNNING`, `PAUSED` or `STOPPED`
    state: &'static str,
}

/// A REST request that restores a connector.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// The connector.
    pub name: String,
    /// The HTTP method.
    pub method: &'static str,
    /// Path and query.
    pub target: String,
    /// The body, if the request has one.
    pub body: Option<Value>,
}

impl KeptConnectors {
    /// The worker has ended.
    pub fn handle_end(&mut self) {
        (self.is_restoring, self.tries) = (true, 0);
    }

    /// Handles the answer to `GET /connectors?expand=info&expand=status` of a ready worker, and returns the requests that restore its
    /// connectors. The next call repeats requests that had no effect.
    pub fn handle_list(&mut self, list: &Value) -> Vec<Step> {
        let found: BTreeMap<String, Kept> =
            list.as_object().into_iter().flatten().map(|(name, known)| (name.clone(), kept(known))).collect();
        self.tries += 1;
        let steps = if self.is_restoring { self.steps(&found) } else { Vec::new() };
        if steps.is_empty() || self.tries > TRIES_MAX {
            *self = Self { seen: found, ..Self::default() };
            return Vec::new();
        }
        steps
    }

    /// Whether [`handle_list`](Self::handle_list) was called only once for the new worker.
    pub const fn is_first_try(&self) -> bool {
        self.tries == 1
    }

    fn steps(&self, found: &BTreeMap<String, Kept>) -> Vec<Step> {
        let mut steps = Vec::new();
        for (name, kept) in &self.seen {
            let path = format!("/connectors/{}", escape(name));
            let mut step = |method, target: String, body| {
                steps.push(Step { name: name.clone(), method, target, body });
            };
            let Some(now) = found.get(name) else {
                let body = json!({"name": name, "config": kept.config, "initial_state": kept.state});
                step("POST", "/connectors".to_owned(), Some(body));
                continue;
            };
            // The new worker has created connectors of files again, without later changes.
            if now.config != kept.config {
                step("PUT", format!("{path}/config"), Some(kept.config.clone()));
            }
            if now.state != kept.state {
                let action = match kept.state {
                    "PAUSED" => "pause",
                    "STOPPED" => "stop",
                    _ => "resume",
                };
                step("PUT", format!("{path}/{action}"), None);
            }
        }
        let deleted = found.keys().filter(|name| !self.seen.contains_key(*name));
        steps.extend(deleted.map(|name| Step {
            name: name.clone(),
            method: "DELETE",
            target: format!("/connectors/{}", escape(name)),
            body: None,
        }));
        steps
    }
}

fn kept(known: &Value) -> Kept {
    let state = match known["status"]["connector"]["state"].as_str() {
        Some("PAUSED") => "PAUSED",
        Some("STOPPED") => "STOPPED",
        _ => "RUNNING",
    };
    Kept { config: known["info"]["config"].clone(), state }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known(topic: &str, state: &str) -> Value {
        json!({"info": {"config": {"topics": topic}}, "status": {"connector": {"state": state}}})
    }

    fn requests(steps: &[Step]) -> Vec<String> {
        steps.iter().map(|step| format!("{} {}", step.method, step.target)).collect()
    }

    #[test]
    fn new_worker_gets_the_connectors_of_the_last_one() {
        let mut kept = KeptConnectors::default();
        let before = json!({"a b": known("x", "RUNNING"), "file": known("new", "PAUSED")});
        assert_eq!(kept.handle_list(&before), []);
        kept.handle_end();
        // The worker reads its files again, and so undoes changes and deletions.
        let fresh = json!({"file": known("old", "RUNNING"), "deleted": known("x", "RUNNING")});
        let steps = kept.handle_list(&fresh);
        assert!(kept.is_first_try());
        assert_eq!(
            requests(&steps),
            [
                "POST /connectors",
                "PUT /connectors/file/config",
                "PUT /connectors/file/pause",
                "DELETE /connectors/deleted"
            ]
        );
        let created = json!({"name": "a b", "config": {"topics": "x"}, "initial_state": "RUNNING"});
        assert_eq!(steps[0].body, Some(created));
        assert_eq!(kept.handle_list(&before), []);
        assert_eq!(kept.handle_list(&json!({})), [], "the user has deleted all");
    }

    #[test]
    fn second_end_during_the_restore_loses_no_connector() {
        let mut kept = KeptConnectors::default();
        kept.handle_list(&json!({"a": known("x", "RUNNING")}));
        kept.handle_end();
        assert_eq!(kept.handle_list(&json!({})).len(), 1);
        kept.handle_end();
        assert_eq!(kept.handle_list(&json!({})).len(), 1);
    }

    #[test]
    fn connector_that_is_always_refused_is_given_up() {
        let mut kept = KeptConnectors::default();
        kept.handle_list(&json!({"a": known("x", "RUNNING")}));
        kept.handle_end();
        let tries = (0..1000).take_while(|_| !kept.handle_list(&json!({})).is_empty()).count();
        assert_eq!(tries, TRIES_MAX as usize);
    }
}
