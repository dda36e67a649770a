//! Hides passwords in the settings of connectors. The worker says which settings are passwords when it validates a configuration.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use ottla_connect::rest::{Rest, escape};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::Instant;

use super::connectors::TIMEOUT;
use crate::core::secrets::connector_settings;

/// How long a list of connectors waits for the worker. To validate settings, some connectors connect to a database that may not answer.
const VALIDATION_TIMEOUT: Duration = Duration::from_secs(2);

/// How long after a failed request the worker is asked again.
const RETRY: Duration = Duration::from_secs(60);

/// Shown in place of a secret.
pub(super) const HIDDEN: &str = "(hidden)";

/// Names of settings.
type Names = BTreeSet<String>;

/// The password settings of the current connectors.
#[derive(Debug, Default)]
pub(crate) struct PasswordSettings {
    by_connector: Mutex<HashMap<String, Asked>>,
}

/// A request for the password settings of a connector. If it failed, the channel is closed without names.
#[derive(Debug, Clone)]
struct Asked {
    config: Value,
    at: Instant,
    names: watch::Receiver<Option<Names>>,
}

impl Asked {
    fn is_about(&self, config: &Value) -> bool {
        let has_failed = self.names.has_changed().is_err() && self.names.borrow().is_none();
        self.config == *config && !(has_failed && self.at.elapsed() > RETRY)
    }
}

impl PasswordSettings {
    /// The settings of these connectors without passwords. The worker is asked once for each configuration.
    pub(super) async fn shown(&self, worker: &Rest, connectors: &[(&String, &Value)]) -> Vec<Value> {
        let asked: Vec<Asked> = {
            let mut known = self.by_connector.lock();
            known.retain(|name, _| connectors.iter().any(|(other, _)| *other == name));
            let ask = |(name, config): &(&String, &Value)| {
                let asked = known.get(*name).filter(|asked| asked.is_about(config)).cloned();
                let asked = asked.unwrap_or_else(|| ask(worker.clone(), config));
                known.insert((*name).clone(), asked.clone());
                asked
            };
            connectors.iter().map(ask).collect()
        };
        let deadline = Instant::now() + VALIDATION_TIMEOUT;
        let mut shown = Vec::with_capacity(asked.len());
        for Asked { config, mut names, .. } in asked {
            let said = tokio::time::timeout_at(deadline, names.wait_for(Option::is_some)).await;
            let names = said.ok().and_then(Result::ok).and_then(|names| names.clone());
            shown.push(connector_settings(&config, names.as_ref(), HIDDEN));
        }
        shown
    }
}

/// Asks the worker in the background.
fn ask(worker: Rest, config: &Value) -> Asked {
    let (sender, names) = watch::channel(None);
    let asked = Asked { config: config.clone(), at: Instant::now(), names };
    let config = config.clone();
    tokio::spawn(async move {
        let class = config["connector.class"].as_str().unwrap_or_default();
        let target = format!("/connector-plugins/{}/config/validate", escape(class));
        match worker.exchange("PUT", &target, Some(&config), TIMEOUT).await {
            Ok(found) => drop(sender.send_replace(Some(passwords(&found)))),
            Err(error) => {
                tracing::debug!(%error, class, "the worker does not report which settings are passwords")
            }
        }
    });
    asked
}

/// The names of settings with the type `PASSWORD`.
fn passwords(found: &Value) -> Names {
    let configs = found["configs"].as_array().into_iter().flatten();
    let passwords = configs.filter(|config| config["definition"]["type"] == "PASSWORD");
    passwords.filter_map(|config| config["definition"]["name"].as_str().map(str::to_owned)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn setting(name: &str, kind: &str) -> Value {
        json!({"definition": {"name": name, "type": kind}, "value": {"name": name}})
    }

    #[test]
    fn settings_of_type_password_are_hidden() {
        let found = json!({"configs": [
            setting("snowflake.private.key", "PASSWORD"),
            setting("snowflake.private.key.passphrase", "PASSWORD"),
            setting("snowflake.url.name", "STRING"),
            setting("license", "PASSWORD"),
        ]});
        let config = json!({
            "connector.class": "a.Snowflake", "snowflake.url.name": "u", "snowflake.private.key": "MII", "license": "L",
        });
        let expected = json!({
            "connector.class": "a.Snowflake", "snowflake.url.name": "u", "snowflake.private.key": "(hidden)", "license": "(hidden)",
        });
        assert_eq!(connector_settings(&config, Some(&passwords(&found)), HIDDEN), expected);
    }
}
