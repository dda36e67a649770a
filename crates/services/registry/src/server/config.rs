//! `schema-registry.properties`: Confluent's keys.

use std::net::SocketAddr;
use std::time::Duration;

use ottla_service::{KafkaLogin, ServiceContext};

use super::protection;
use crate::core::Level;

/// The configuration of a registry.
#[derive(Debug, Clone)]
pub struct ServerConfig {
    /// The `HOST:PORT` to listen on: the first address in `listeners`.
    pub listener: String,
    /// The callers' rights, the port's TLS and logins, and the host at which other registries reach this one: `host.name`.
    pub context: ServiceContext,
    /// Whether the port takes only callers with a trusted certificate: `ssl.client.authentication`.
    pub needs_certificate: bool,
    /// The default compatibility level.
    pub level: Level,
    /// Where schemas are stored.
    pub storage: Storage,
}

/// Where schemas are stored.
#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "a process has one")]
pub enum Storage {
    /// Only in memory, for tests.
    Memory,
    /// In a topic of Kafka.
    Topic(TopicConfig),
}

/// The topic for schemas, and the group of the registries that share it.
#[derive(Debug, Clone)]
pub struct TopicConfig {
    /// `kafkastore.bootstrap.servers`, with the keys for TLS and SASL.
    pub login: KafkaLogin,
    /// `kafkastore.topic`
    pub topic: String,
    /// `kafkastore.topic.replication.factor`, limited by the number of brokers.
    pub replication_factor: i16,
    /// How long a write may take: `kafkastore.timeout.ms`, at least a few seconds.
    pub timeout: Duration,
    /// `schema.registry.group.id`
    pub group_id: String,
    /// Whether this registry may become the leader: `leader.eligibility`.
    pub is_eligible: bool,
}

/// A key has a wrong value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{key}: '{value}' is wrong; {expected}")]
pub struct ServerConfigError {
    key: String,
    value: String,
    expected: String,
}

impl ServerConfigError {
    pub(super) fn new(key: &str, value: &str, expected: impl Into<String>) -> Self {
        Self { key: key.to_owned(), value: value.to_owned(), expected: expected.into() }
    }
}

/// Keys of Confluent's registry without a meaning here.
const IGNORED: &[&str] = &[
    "kafkastore.init.timeout.ms",
    "kafkastore.update.handlers",
    "kafkastore.write.max.retries",
    "master.eligibility",
    "mode.mutability",
    "schema.cache.size",
    "schema.cache.expiry.secs",
    "schema.canonicalize.on.consume",
    "schema.search.default.limit",
    "schema.search.max.limit",
    "subject.search.default.limit",
    "subject.search.max.limit",
    "subject.version.search.default.limit",
    "subject.version.search.max.limit",
    "context.search.default.limit",
    "context.search.max.limit",
    "leader.election.sticky",
    "inter.instance.protocol",
    "inter.instance.listener.name",
    "debug",
    "resource.extension.class",
    "schema.registry.resource.extension.class",
    "authentication.method",
    "rest.servlet.initializor.classes",
    "response.mediatype.default",
    "response.mediatype.preferred",
    "request.logger.name",
    "shutdown.graceful.ms",
    "compression.enable",
];

impl TopicConfig {
    /// The topic `_schemas` of a cluster, with Confluent's defaults.
    pub fn new(bootstrap_servers: impl Into<String>) -> Self {
        Self {
            login: KafkaLogin::plain(bootstrap_servers),
            topic: "_schemas".to_owned(),
            replication_factor: 3,
            timeout: Duration::from_secs(5),
            group_id: "schema-registry".to_owned(),
            is_eligible: true,
        }
    }
}

impl ServerConfig {
    /// A registry at `HOST:PORT` with Confluent's defaults.
    pub fn new(listener: impl Into<String>, storage: Storage) -> Self {
        let context = ServiceContext::standalone(
            "registry",
            match &storage {
                Storage::Topic(topic) => topic.login.clone(),
                Storage::Memory => KafkaLogin::plain(""),
            },
        );
        Self { listener: listener.into(), context, needs_certificate: false, level: Level::Backward, storage }
    }

    /// The registry of a node, at `HOST:PORT`.
    pub fn of_node(listener: impl Into<String>, context: ServiceContext) -> Self {
        let topic = TopicConfig { login: context.cluster.own().clone(), ..TopicConfig::new("") };
        Self { context, ..Self::new(listener, Storage::Topic(topic)) }
    }

    /// Reads Confluent's keys, and logs a warning for unknown ones.
    ///
    /// # Errors
    ///
    /// A value is wrong or not supported.
    pub fn from_properties<'a>(
        entries: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, ServerConfigError> {
        let entries: Vec<_> = entries.into_iter().map(|(key, value)| (key, value.trim())).collect();
        protection::refuse_logins(&entries)?;
        let mut topic = TopicConfig { login: protection::kafka_login(&entries)?, ..TopicConfig::new("") };
        let mut config = Self::new("0.0.0.0:8081", Storage::Topic(topic.clone()));
        let mut encrypted = None;
        for &(key, value) in &entries {
            let wrong = |expected: &str| ServerConfigError::new(key, value, expected);
            match key {
                "listeners" => {
                    let first = value.split(',').next().unwrap_or_default().trim();
                    let Some((scheme @ ("http" | "https"), address)) = first.split_once("://") else {
                        return Err(wrong("use http://HOST:PORT or https://HOST:PORT"));
                    };
                    config.listener = address.trim_end_matches('/').to_owned();
                    encrypted = (scheme == "https").then_some(first);
                }
                "port" => config.listener = format!("0.0.0.0:{value}"),
                "host.name" => {
                    config.context.advertised_host = Some(value.to_owned()).filter(|name| !name.is_empty())
                }
                "schema.compatibility.level" | "avro.compatibility.level" => {
                    config.level = Level::of(value).ok_or_else(|| {
                        wrong("use NONE, BACKWARD, FORWARD or FULL, the latter three also with _TRANSITIVE")
                    })?;
                }
                "kafkastore.topic" => value.clone_into(&mut topic.topic),
                "kafkastore.topic.replication.factor" => {
                    topic.replication_factor = value.parse().map_err(|_| wrong("use a whole number"))?;
                }
                "kafkastore.timeout.ms" => {
                    let timeout = value.parse().map_err(|_| wrong("use a number of milliseconds"))?;
                    topic.timeout = topic.timeout.max(Duration::from_millis(timeout));
                }
                "schema.registry.group.id" => value.clone_into(&mut topic.group_id),
                "leader.eligibility" => {
                    topic.is_eligible = value.parse().map_err(|_| wrong("use true or false"))?
                }
                key if IGNORED.contains(&key) || protection::reads(key) => {}
                key => tracing::warn!(key, "unknown setting of the schema registry"),
            }
        }
        protection::protect_port(&mut config, &entries, encrypted)?;
        config.storage = Storage::Topic(topic);
        Ok(config)
    }

    /// The scheme, host and port at which other registries reach this one.
    pub(super) fn identity(&self, address: SocketAddr) -> (&'static str, String, u16) {
        let host = if address.ip().is_unspecified() {
            rustix::system::uname().nodename().to_string_lossy().into_owned()
        } else {
            address.ip().to_string()
        };
        (self.context.scheme(), self.context.advertised_host.clone().unwrap_or(host), address.port())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_of_confluents_registry() {
        let config = ServerConfig::from_properties([
            ("listeners", "http://0.0.0.0:8085, https://0.0.0.0:8086"),
            ("kafkastore.bootstrap.servers", "PLAINTEXT://one:9092,two:9093"),
            ("kafkastore.topic", "_contracts"),
            ("schema.compatibility.level", "full_transitive"),
            ("debug", "false"),
        ]);
        let config = config.expect("a good file");
        assert_eq!((config.listener.as_str(), config.level), ("0.0.0.0:8085", Level::FullTransitive));
        let Storage::Topic(topic) = config.storage else { panic!("schemas are kept in a topic") };
        assert_eq!((topic.login.servers(), topic.topic.as_str()), ("one:9092,two:9093", "_contracts"));
    }

    #[test]
    fn wrong_values_name_key_and_remedy() {
        let wrong = |key, value| {
            ServerConfig::from_properties([(key, value)]).map(drop).map_err(|error| error.to_string())
        };
        assert_eq!(
            wrong("listeners", "0.0.0.0:8081"),
            Err("listeners: '0.0.0.0:8081' is wrong; use http://HOST:PORT or https://HOST:PORT".to_owned())
        );
        assert_eq!(
            wrong("leader.eligibility", "perhaps"),
            Err("leader.eligibility: 'perhaps' is wrong; use true or false".to_owned())
        );
    }
}
