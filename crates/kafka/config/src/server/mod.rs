//! The third stage for a node: values that were checked against each other.

mod checks;
mod connections;
mod group_checks;
mod inherit;
mod listeners;
mod warnings;

use std::collections::BTreeMap;

pub use listeners::ListenersConfig;

use crate::address::{self, HostPort, ListenerName};
use crate::broker::{BrokerConfig, ThrottleConfig};
use crate::definition::Definition;
use crate::error::{ConfigError, ConfigErrors};
use crate::group::GroupConfig;
use crate::topic::TopicConfig;
use crate::values::Values;
use crate::written::{Origin, Written};

/// Roles of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProcessRoles {
    /// It stores partitions and serves clients.
    pub broker: bool,
    /// It is a controller.
    pub controller: bool,
}

/// The configuration of a node, resolved.
#[derive(Debug, Clone, PartialEq)]
pub struct ServerConfig {
    /// The values of all keys, section by section.
    pub keys: BrokerConfig,
    /// Id of the node.
    pub node_id: i32,
    /// Roles of the node.
    pub process_roles: ProcessRoles,
    /// Its listeners and advertised addresses.
    pub listeners: ListenersConfig,
    /// Voters of a static quorum by their node ids; empty for a dynamic one.
    pub quorum_voters: BTreeMap<i32, HostPort>,
    /// Controllers from which to learn the quorum.
    pub quorum_bootstrap_servers: Vec<HostPort>,
    /// Directories of the logs.
    pub log_dirs: Vec<String>,
    /// Those of `log_dirs` that get no new replicas.
    pub cordoned_log_dirs: Vec<String>,
    /// Directory of the metadata log.
    pub metadata_log_dir: String,
    /// Retention time of a segment in milliseconds; `None` for no limit.
    pub log_retention_ms: Option<i64>,
    /// Number of threads for the remote log tasks of followers, from either of the two keys for it.
    pub remote_log_manager_follower_threads: i32,
    /// Throttles that can only be set dynamically.
    pub throttle: ThrottleConfig,
    /// Configuration of topics without overrides.
    pub topic_defaults: TopicConfig,
    /// Configuration of groups without overrides.
    pub group_defaults: GroupConfig,
    /// Problems that do not prevent the node from starting.
    pub warnings: Vec<String>,
    pub(crate) values: Values,
    written: Written,
}

impl ServerConfig {
    /// Whether the configuration names a controller that may be another node.
    pub fn names_other_controllers(&self) -> bool {
        if !self.process_roles.controller {
            return true;
        }
        if !self.quorum_voters.is_empty() {
            return self.quorum_voters.keys().any(|voter| *voter != self.node_id);
        }
        let is_own = |server: &HostPort| {
            let is_loopback = server.host == "localhost"
                || server.host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback());
            let mut own = self.listeners.advertised_controller.iter().chain(&self.listeners.listeners);
            own.any(|own| own.port == server.port && (is_loopback || own.host.as_ref() == Some(&server.host)))
        };
        self.quorum_bootstrap_servers.len() > 1 || !self.quorum_bootstrap_servers.iter().all(is_own)
    }

    /// Resolves the written configuration of a node.
    ///
    /// # Errors
    /// All missing or invalid values, or else those that contradict others.
    pub fn from_written(written: &Written) -> Result<Self, ConfigErrors> {
        let written = with_remote_storage(with_node_id(written));
        let values = Definition::BROKER.parse(&written).map_err(ConfigErrors)?;
        let keys = BrokerConfig::resolve(&values);
        Self::resolve(keys, values, &written)
            .map_err(|messages| ConfigErrors(messages.into_iter().map(ConfigError::general).collect()))
    }

    /// Parses and resolves the bytes of a properties file.
    ///
    /// # Errors
    /// If the file is malformed; otherwise see [`from_written`](Self::from_written).
    pub fn from_properties(file: &str, bytes: &[u8]) -> Result<Self, ConfigErrors> {
        let written = Written::from_file(file, bytes)
            .map_err(|unreadable| ConfigErrors(vec![ConfigError::general(unreadable.to_string())]))?;
        Self::from_written(&written)
    }

    /// Fails with all contradictions, in Kafka's order.
    /// The keys that begin with this prefix, without it: those of a plug-in in Kafka.
    pub fn keys_with_prefix(&self, prefix: &str) -> Written {
        let mut keys = Written::default();
        for (name, value) in self.written.iter() {
            if let Some(rest) = name.strip_prefix(prefix) {
                keys.set(rest, value.text.trim(), value.origin.clone());
            }
        }
        keys
    }

    fn resolve(keys: BrokerConfig, values: Values, written: &Written) -> Result<Self, Vec<String>> {
        let mut problems: Vec<String> = group_checks::check(&keys).err().into_iter().collect();
        let listeners = kept(ListenersConfig::resolve(&keys, written), &mut problems);
        let voters = kept(address::parse_voters(&keys.quorum.controller_quorum_voters), &mut problems);
        let servers = &keys.quorum.controller_quorum_bootstrap_servers;
        let servers = kept(address::parse_servers(servers), &mut problems);
        let (Some(listeners), Some(quorum_voters), Some(quorum_bootstrap_servers)) =
            (listeners, voters, servers)
        else {
            return Err(problems);
        };
        let roles = &keys.kraft.process_roles;
        let has_role = |name: &str| roles.iter().any(|role| role == name);
        let log_dirs = keys.log.log_dirs.as_ref().unwrap_or(&keys.log.log_dir).clone();
        let config = Self {
            node_id: keys.kraft.node_id,
            process_roles: ProcessRoles { broker: has_role("broker"), controller: has_role("controller") },
            listeners,
            quorum_voters,
            quorum_bootstrap_servers,
            cordoned_log_dirs: cordoned_log_dirs(&keys, &log_dirs),
            metadata_log_dir: metadata_log_dir(&keys, &log_dirs),
            log_dirs,
            log_retention_ms: log_retention_ms(&keys),
            remote_log_manager_follower_threads: follower_threads(&keys, written),
            throttle: throttle(written),
            topic_defaults: inherit::topic_defaults(&values),
            group_defaults: inherit::group_defaults(&values),
            warnings: Vec::new(),
            keys,
            values,
            written: written.clone(),
        };
        problems.extend(checks::check(&config, written));
        if !problems.is_empty() {
            return Err(problems);
        }
        let warnings = warnings::collect(&config, written);
        Ok(Self { warnings, ..config })
    }

    /// The configuration of a topic with these overrides.
    ///
    /// # Errors
    /// One for each invalid override.
    pub fn topic_config(&self, overrides: &Written) -> Result<TopicConfig, ConfigErrors> {
        let (config, errors) = self.lenient_topic_config(overrides);
        if errors.is_empty() { Ok(config) } else { Err(ConfigErrors(errors)) }
    }

    /// The configuration of a topic whose overrides may come from an older release with other limits. Invalid ones are
    /// ignored and returned as errors.
    pub fn lenient_topic_config(&self, overrides: &Written) -> (TopicConfig, Vec<ConfigError>) {
        let (values, errors) = self.overridden(Definition::TOPIC, overrides);
        (TopicConfig::resolve(&values), errors)
    }

    /// The configuration of a group with these overrides, before it is limited to this node's ranges.
    ///
    /// # Errors
    /// One for each invalid override.
    pub fn group_config(&self, overrides: &Written) -> Result<GroupConfig, ConfigErrors> {
        let (values, errors) = self.overridden(Definition::GROUP, overrides);
        if errors.is_empty() { Ok(GroupConfig::resolve(&values)) } else { Err(ConfigErrors(errors)) }
    }

    /// The keys for a listener: those with the prefix `listener.name.LISTENER.` replace those without it.
    ///
    /// # Errors
    /// One for each invalid value of the listener.
    pub fn for_listener(&self, listener: &ListenerName) -> Result<BrokerConfig, ConfigErrors> {
        self.with_prefix(&listener.config_prefix())
    }

    /// The keys for a SASL mechanism of a listener, with the prefix `listener.name.LISTENER.MECHANISM.`.
    ///
    /// # Errors
    /// One for each invalid value.
    pub fn for_mechanism(
        &self,
        listener: &ListenerName,
        mechanism: &str,
    ) -> Result<BrokerConfig, ConfigErrors> {
        self.with_prefix(&format!("{}{}.", listener.config_prefix(), mechanism.to_lowercase()))
    }

    /// The value of a key that is not Kafka's own, such as one of the authorizer.
    pub fn other(&self, key: &str) -> Option<&str> {
        self.written.text(key)
    }

    /// The file whose content is a listener's value of a key.
    pub fn file_of(&self, listener: &ListenerName, key: &str) -> Option<&str> {
        self.written.file_of(&listener.config_prefix(), key)
    }

    /// Whether a key is set for this listener.
    pub fn is_set_for_listener(&self, listener: &ListenerName, key: &str) -> bool {
        self.written.contains(&format!("{}{key}", listener.config_prefix()))
    }

    /// The key of a listener's login module for a SASL mechanism.
    pub fn jaas_key(listener: &ListenerName, mechanism: &str) -> String {
        format!("{}{}.sasl.jaas.config", listener.config_prefix(), mechanism.to_lowercase())
    }

    /// A listener's login module for a SASL mechanism. As in Kafka, a module for all mechanisms or listeners does not
    /// count.
    pub fn jaas_config(&self, listener: &ListenerName, mechanism: &str) -> Option<&str> {
        self.written.text(&Self::jaas_key(listener, mechanism))
    }

    /// The values with the prefix `listener.name.LISTENER.`, without it.
    pub(crate) fn written_for_listener(&self, listener: &ListenerName) -> Written {
        self.written_behind(&listener.config_prefix())
    }

    fn written_behind(&self, prefix: &str) -> Written {
        let mut written = Written::default();
        for (name, value) in self.written.iter() {
            if let Some(base) = name.strip_prefix(prefix) {
                written.set(base, &value.text, value.origin.clone());
            }
        }
        written
    }

    fn with_prefix(&self, prefix: &str) -> Result<BrokerConfig, ConfigErrors> {
        let written = self.written_behind(prefix);
        if written.is_empty() {
            return Ok(self.keys.clone());
        }
        let mut values = self.values.clone();
        let errors = Definition::BROKER.lay_over(&mut values, &written);
        if errors.is_empty() { Ok(BrokerConfig::resolve(&values)) } else { Err(ConfigErrors(errors)) }
    }

    /// The values of all keys of a topic or group with these overrides, and errors for invalid ones, which are ignored.
    pub(crate) fn overridden(
        &self,
        definition: Definition,
        overrides: &Written,
    ) -> (Values, Vec<ConfigError>) {
        inherit::overridden(definition, &self.values, overrides)
    }
}

/// The value, or `None` after adding the error to `problems`.
fn kept<T>(result: Result<T, String>, problems: &mut Vec<String>) -> Option<T> {
    result.map_err(|problem| problems.push(problem)).ok()
}

/// The dynamic throttles from the metadata log; invalid values are ignored.
fn throttle(written: &Written) -> ThrottleConfig {
    let mut dynamic = Written::default();
    for (name, value) in written.iter().filter(|(_, value)| value.origin == Origin::MetadataLog) {
        dynamic.set(name, &value.text, value.origin.clone());
    }
    let definition = Definition::BROKER_DYNAMIC_ONLY;
    let values = definition.parse(&dynamic).or_else(|_| definition.parse(&Written::default()));
    ThrottleConfig::resolve(&values.expect("defaults are valid"))
}

/// Sets `node.id` and `broker.id` from each other.
pub(crate) fn with_node_id(written: &Written) -> Written {
    let mut written = written.clone();
    for (from, to) in [("node.id", "broker.id"), ("broker.id", "node.id")] {
        if let (Some(value), None) = (written.get(from).cloned(), written.get(to)) {
            written.set(to, value.text, value.origin);
        }
    }
    written
}

/// `ottla.remote.storage` turns tiered storage on.
fn with_remote_storage(mut written: Written) -> Written {
    const ENABLE: &str = "remote.log.storage.system.enable";
    if let (Some(url), None) = (written.get("ottla.remote.storage").cloned(), written.get(ENABLE)) {
        written.set(ENABLE, "true", url.origin);
    }
    written
}

const EVERY_LOG_DIR: &str = "*";

fn cordoned_log_dirs(keys: &BrokerConfig, log_dirs: &[String]) -> Vec<String> {
    let cordoned = &keys.log.cordoned_log_dirs;
    if cordoned.iter().any(|dir| dir == EVERY_LOG_DIR) { log_dirs.to_vec() } else { cordoned.clone() }
}

fn metadata_log_dir(keys: &BrokerConfig, log_dirs: &[String]) -> String {
    let first = || log_dirs.first().expect("the list of log directories is not empty");
    keys.metadata_log.metadata_log_dir.as_ref().unwrap_or_else(first).clone()
}

fn log_retention_ms(keys: &BrokerConfig) -> Option<i64> {
    let log = &keys.log;
    let coarser = || match log.log_retention_minutes {
        Some(minutes) => i64::from(minutes) * inherit::MINUTE_MS,
        None => i64::from(log.log_retention_hours) * inherit::HOUR_MS,
    };
    let retention = log.log_retention_ms.unwrap_or_else(coarser);
    (retention >= 0).then_some(retention)
}

fn follower_threads(keys: &BrokerConfig, written: &Written) -> i32 {
    if written.contains("remote.log.manager.follower.thread.pool.size") {
        keys.remote_log.remote_log_manager_follower_thread_pool_size
    } else {
        keys.remote_log.remote_log_manager_thread_pool_size
    }
}
