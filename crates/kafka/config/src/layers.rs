//! The second stage: merging the layers of a configuration.

use std::collections::BTreeMap;

use crate::definition::Definition;
use crate::error::ConfigErrors;
use crate::key::{Key, UpdateMode};
use crate::server::{self, ServerConfig};
use crate::synonyms;
use crate::value::Value;
use crate::written::{Origin, Written};

/// The layers of a node's configuration.
#[derive(Debug, Clone, Default)]
pub struct Layers {
    /// The file with overrides from the command line.
    pub(crate) file: Written,
    /// Dynamic values for all brokers.
    pub(crate) cluster: BTreeMap<String, String>,
    /// Dynamic values for this broker.
    pub(crate) broker: BTreeMap<String, String>,
}

impl Layers {
    /// Creates the layers with only the node's file.
    pub fn new(file: &Written) -> Self {
        Self { file: server::with_node_id(file), ..Self::default() }
    }

    /// Replaces the dynamic values of all brokers. Returns the names of values that cannot apply and are ignored.
    pub fn set_cluster(&mut self, values: BTreeMap<String, String>) -> Vec<String> {
        let (kept, ignored) = applicable(values, Scope::Cluster);
        self.cluster = kept;
        ignored
    }

    /// Replaces the dynamic values of this broker. Returns the names of values that cannot apply and are ignored.
    pub fn set_broker(&mut self, values: BTreeMap<String, String>) -> Vec<String> {
        let (kept, ignored) = applicable(values, Scope::Broker);
        self.broker = kept;
        ignored
    }

    /// Merges the layers: this broker's values replace the cluster's, and those replace the file's. A value also
    /// replaces all its synonyms in lower layers, so `log.roll.hours` of the cluster replaces `log.roll.ms` in the
    /// file.
    pub fn merged(&self) -> Written {
        let mut merged = self.file.clone();
        lay_over(&mut merged, &self.cluster);
        lay_over(&mut merged, &self.broker);
        clamp(&mut merged);
        merged
    }

    /// Merges and resolves all layers.
    ///
    /// # Errors
    /// See [`ServerConfig::from_written`].
    pub fn resolve(&self) -> Result<ServerConfig, ConfigErrors> {
        ServerConfig::from_written(&self.merged())
    }

    /// Resolves the file and all dynamic values that are valid together with it. Returns the others with the reason: a
    /// value may contradict a file that was changed later.
    ///
    /// # Errors
    /// If the file itself is invalid.
    pub fn resolve_lenient(&self) -> Result<(ServerConfig, Vec<String>), ConfigErrors> {
        match self.resolve() {
            Ok(config) => Ok((config, Vec::new())),
            Err(_) => self.resolve_one_by_one(),
        }
    }

    fn resolve_one_by_one(&self) -> Result<(ServerConfig, Vec<String>), ConfigErrors> {
        let mut kept = Self { file: self.file.clone(), ..Self::default() };
        let mut config = kept.resolve()?;
        let mut left: Vec<(Scope, &String, &String)> = Vec::new();
        left.extend(self.cluster.iter().map(|(name, text)| (Scope::Cluster, name, text)));
        left.extend(self.broker.iter().map(|(name, text)| (Scope::Broker, name, text)));
        loop {
            let count = left.len();
            let mut ignored = Vec::new();
            left.retain(|&(scope, name, text)| {
                let mut tried = kept.clone();
                tried.values_mut(scope).insert(name.clone(), text.clone());
                match tried.resolve() {
                    Ok(resolved) => {
                        (kept, config) = (tried, resolved);
                        false
                    }
                    Err(errors) => {
                        ignored.push(format!("{name}: conflicts with other settings, ignored: {errors}"));
                        true
                    }
                }
            });
            // A refused value may become valid with another one, such as a timeout with its limit.
            if left.is_empty() || left.len() == count {
                return Ok((config, ignored));
            }
        }
    }

    fn values_mut(&mut self, scope: Scope) -> &mut BTreeMap<String, String> {
        match scope {
            Scope::Cluster => &mut self.cluster,
            Scope::Broker => &mut self.broker,
        }
    }
}

/// The brokers to which dynamic values apply.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Scope {
    Cluster,
    Broker,
}

pub(crate) fn lay_over(below: &mut Written, above: &BTreeMap<String, String>) {
    for (name, text) in above {
        for replaced in synonyms::replaced_by(name) {
            below.remove(replaced);
        }
        below.set(name, text, Origin::MetadataLog);
    }
}

/// Limits dynamic assignment intervals to the range in the broker's file.
fn clamp(merged: &mut Written) {
    for kind in ["consumer", "share", "streams"] {
        let name = format!("group.{kind}.assignment.interval.ms");
        let Some(wanted) = int(merged, &name).filter(|_| merged.contains(&name)) else { continue };
        let min = int(merged, &format!("group.{kind}.min.assignment.interval.ms"));
        let max = int(merged, &format!("group.{kind}.max.assignment.interval.ms"));
        let (Some(min), Some(max)) = (min, max) else { continue };
        let kept = if wanted < min { min } else { wanted.min(max) };
        if kept != wanted {
            merged.set(name, kept.to_string(), Origin::MetadataLog);
        }
    }
}

fn int(written: &Written, name: &str) -> Option<i32> {
    let key = Definition::BROKER.key(name)?;
    let value = match written.text(name) {
        Some(text) => key.parse(text).ok(),
        None => key.default_value(),
    };
    match value {
        Some(Value::Int(number)) => Some(number),
        _ => None,
    }
}

/// Splits values into those that can apply, and the names of the others with the reason.
pub(crate) fn applicable(
    values: BTreeMap<String, String>,
    scope: Scope,
) -> (BTreeMap<String, String>, Vec<String>) {
    let mut kept = BTreeMap::new();
    let mut ignored = Vec::new();
    for (name, text) in values {
        match obstacle(&name, &text, scope) {
            Some(reason) => ignored.push(format!("{name}: {reason}")),
            None => drop(kept.insert(name, text)),
        }
    }
    (kept, ignored)
}

fn obstacle(name: &str, text: &str, scope: Scope) -> Option<&'static str> {
    let base = synonyms::after_listener_prefix(name).unwrap_or(name);
    match dynamic_key(base).map(|key| key.parse(text)) {
        Some(Err(_)) => return Some("the value is not valid, ignored"),
        // Refused now, but accepted by earlier releases.
        Some(Ok(Value::Int(0))) if LIMITS_OF_CONNECTIONS.contains(&base) => {
            return Some("0 would block every client permanently, ignored");
        }
        _ => {}
    }
    if is_read_only(name) {
        return Some("cannot be changed while the node runs, ignored");
    }
    if is_bare_security_key(name) {
        return Some("can only be changed per listener, with the listener's prefix; ignored");
    }
    if scope == Scope::Cluster && is_per_broker(name) {
        return Some("can only be changed per broker, ignored");
    }
    None
}

/// The key, if it can be changed while the node runs.
pub(crate) fn dynamic_key(name: &str) -> Option<&'static Key> {
    let of_the_file = Definition::BROKER.key(name).filter(|key| key.update_mode != UpdateMode::ReadOnly);
    of_the_file.or_else(|| Definition::BROKER_DYNAMIC_ONLY.key(name))
}

/// Whether it is a known key that needs a restart.
pub(crate) fn is_read_only(name: &str) -> bool {
    Definition::BROKER.key(name).is_some_and(|key| key.update_mode == UpdateMode::ReadOnly)
}

/// TLS keys that can be changed while a listener is open, and therefore only with its prefix.
const RELOADABLE: &[&str] = &[
    "ssl.keystore.type",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.key.password",
    "ssl.truststore.type",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.truststore.certificates",
];

pub(crate) fn is_bare_security_key(name: &str) -> bool {
    RELOADABLE.contains(&name)
}

/// Limits on a listener's connections and on its new connections per second.
pub(crate) const LIMITS_OF_CONNECTIONS: [&str; 2] = ["max.connections", "max.connection.creation.rate"];

/// Keys of a listener that can also be set for the whole cluster.
fn is_cluster_wide_of_listener(name: &str) -> bool {
    LIMITS_OF_CONNECTIONS.contains(&name) || name == "num.network.threads"
}

/// Whether a change of this key affects listeners.
pub(crate) fn affects_listeners(name: &str) -> bool {
    let has_prefix = synonyms::after_listener_prefix(name).is_some();
    is_cluster_wide_of_listener(name) || !has_prefix && is_per_broker(name) && name != "cordoned.log.dirs"
}

/// Whether an open listener supports changes of this key of its own.
pub(crate) fn can_change_for_listener(base: &str) -> bool {
    is_cluster_wide_of_listener(base) || is_bare_security_key(base)
}

pub(crate) fn is_per_broker(name: &str) -> bool {
    match synonyms::after_listener_prefix(name) {
        Some(base) => !is_cluster_wide_of_listener(base),
        None => Definition::BROKER.key(name).is_some_and(|key| key.update_mode == UpdateMode::PerBroker),
    }
}
