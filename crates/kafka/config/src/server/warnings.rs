//! Warnings: problems that do not prevent a node from starting.

use super::ServerConfig;
use crate::definition::Definition;
use crate::key::Effect;
use crate::synonyms;
use crate::written::{Origin, Written};

pub(super) fn collect(config: &ServerConfig, written: &Written) -> Vec<String> {
    let mut warnings = written.misread().to_vec();
    warnings.extend(unknown_keys(config, written));
    warnings.extend(heartbeats(config));
    warnings.extend(without_effect(written));
    if !config.process_roles.controller {
        warnings.extend(for_controllers(config, written));
    }
    warnings.extend(protocols(config, written));
    warnings
}

/// Warnings for unknown keys, which are kept because a plug-in may read them. Those in the metadata log are left out:
/// clients can set any number of them, and the search for similar names is slow.
fn unknown_keys(config: &ServerConfig, written: &Written) -> Vec<String> {
    let remote_log = &config.keys.remote_log;
    let foreign = [
        remote_log.remote_log_storage_manager_impl_prefix.as_str(),
        remote_log.remote_log_metadata_manager_impl_prefix.as_str(),
        "config.providers.",
        // Keys of the authorizer.
        "super.users",
        "allow.everyone.if.no.acl.found",
        // A system property in Kafka.
        "org.apache.kafka.sasl.oauthbearer.allowed.",
    ];
    let unknown = written
        .iter()
        .filter(|(_, value)| value.origin != Origin::MetadataLog)
        .filter(|(name, _)| !is_declared(name) && !foreign.iter().any(|prefix| name.starts_with(prefix)));
    let warning = |(name, value): (&str, &crate::WrittenValue)| unknown_key(name, &value.origin);
    unknown.map(warning).collect()
}

impl Written {
    /// Unknown keys with a similar known name, one line each, to explain why a key has no effect.
    pub fn misspelt_keys(&self) -> impl Iterator<Item = String> {
        let unknown = self.iter().filter(|(name, _)| !is_declared(name));
        unknown.map(|(name, value)| unknown_key(name, &value.origin)).filter(|line| line.ends_with('?'))
    }

    /// Known keys that a node accepts but does not use, each with its position. Those whose reason is among the
    /// [warnings](ServerConfig::warnings) are left out.
    pub fn unused_keys(&self) -> impl Iterator<Item = (&Origin, &str)> {
        let is_unused = |name: &str| {
            let base = synonyms::without_listener_prefix(name).unwrap_or(name);
            Definition::BROKER.key(base).is_some_and(|key| key.effect == Effect::None)
        };
        let set = self.iter().filter(|(_, value)| !value.text.trim().is_empty());
        set.filter(move |(name, _)| is_unused(name)).map(|(name, value)| (&value.origin, name))
    }
}

/// Whether the key exists for the node or for its listeners.
fn is_declared(name: &str) -> bool {
    let name = synonyms::without_listener_prefix(name).unwrap_or(name);
    Definition::BROKER.key(name).or_else(|| Definition::BROKER_DYNAMIC_ONLY.key(name)).is_some()
}

fn unknown_key(name: &str, origin: &Origin) -> String {
    let base = synonyms::without_listener_prefix(name).unwrap_or(name);
    let known = Definition::BROKER.keys().filter(|key| !key.internal).map(|key| key.name);
    match ottla_spelling::nearest_setting(base, known) {
        Some(nearest) => format!("{origin}: unknown setting {name}, did you mean {nearest}?"),
        None => format!("{origin}: unknown setting {name}"),
    }
}

fn without_effect(written: &Written) -> impl Iterator<Item = String> {
    Definition::BROKER.keys().filter_map(|key| {
        let Effect::Warned(reason) = key.effect else { return None };
        let value = written.get(key.name).filter(|value| !value.text.trim().is_empty())?;
        Some(format!("{}: {} has no effect here: {reason}", value.origin, key.name))
    })
}

fn heartbeats(config: &ServerConfig) -> Option<String> {
    let kraft = &config.keys.kraft;
    let (heartbeat_ms, session_ms) = (kraft.broker_heartbeat_interval_ms, kraft.broker_session_timeout_ms);
    (i64::from(heartbeat_ms) * 2 > i64::from(session_ms)).then(|| {
        format!(
            "broker.heartbeat.interval.ms ({heartbeat_ms} ms) should be at most half of broker.session.timeout.ms \
             ({session_ms} ms), or the controller fences brokers that are alive"
        )
    })
}

/// Keys that a node without the controller role ignores, or will ignore.
fn for_controllers(config: &ServerConfig, written: &Written) -> Vec<String> {
    let mut warnings = Vec::new();
    let names = &config.listeners.controller_listener_names;
    if names.len() > 1 {
        warnings.push(format!(
            "controller.listener.names has several entries, but a broker uses only the first: {}",
            names.join(", ")
        ));
    }
    for key in ["create.topic.policy.class.name", "alter.config.policy.class.name"] {
        if let Some(value) = written.get(key) {
            warnings
                .push(format!("{}: {key} is set on a broker but applies only to controllers", value.origin));
        }
    }
    for key in ["num.partitions", "default.replication.factor"] {
        if let Some(value) = written.get(key) {
            warnings.push(format!(
                "{}: {key} is set on a broker; Kafka 5.0 will read it on the controllers only",
                value.origin
            ));
        }
    }
    warnings
}

fn protocols(config: &ServerConfig, written: &Written) -> Option<String> {
    const KEY: &str = "group.coordinator.rebalance.protocols";
    let set = written.get(KEY)?;
    let enabled = &config.keys.group_coordinator.group_coordinator_rebalance_protocols;
    let disabled: Vec<&str> =
        ["consumer", "streams"].into_iter().filter(|name| !enabled.iter().any(|e| e == name)).collect();
    let effect = match disabled[..] {
        [] => String::new(),
        _ => format!("; it disables {}", disabled.join(", ")),
    };
    Some(format!(
        "{}: {KEY} is deprecated and will be removed in Kafka 5.0; feature versions determine the \
         enabled protocols instead{effect}",
        set.origin
    ))
}
