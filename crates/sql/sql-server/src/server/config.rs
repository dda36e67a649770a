//! The configuration of a server, with the keys of ksqlDB's `ksql-server.properties`.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use ottla_sql::models::{Audit, ModelConfig};

use crate::properties::{LEGACY, STREAM_TYPES, is_statement_property};

/// The configuration of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerConfig {
    /// `HOST:PORT` to listen on: the first of `listeners`.
    pub listener: String,
    /// `ottla.legacy=sql-server-name`: whether the server's name lacks its address.
    pub is_named_by_machine: bool,
    /// `ottla.legacy=distributed-views`: whether all materialized views run without epochs.
    pub distributes_views: bool,
    /// `ottla.sql.view.partitions`: the most tasks of a view whose statement names no number.
    pub view_partitions: i32,
    /// `ksql.service.id`: servers with the same id share statements and queries.
    pub service_id: String,
    /// `ksql.internal.topic.replicas`; `None` for the cluster default.
    pub internal_replicas: Option<i16>,
    /// `ksql.output.topic.name.prefix`
    pub topic_prefix: String,
    /// `ksql.queries.file`: statements to run at the start.
    pub queries_file: Option<PathBuf>,
    /// `ksql.streams.state.dir`: the directory for the state of queries. Each process has its own subdirectory.
    pub state_dir: PathBuf,
    /// `ksql.streams.num.stream.threads`: the maximum number of threads for each query in this process.
    pub query_threads: usize,
    /// `ottla.sql.memory`: about how much memory all queries of this process may use, in bytes.
    pub memory: u64,
    /// `ottla.sql.model.…`: limits for `AI_COMPLETE` and `AI_EMBEDDING`, and a server for models without a statement.
    pub models: ModelConfig,
    /// `config.providers…`: which references the keys of models may be. Without these keys, they may be all variables and
    /// files on loopback, and none on other addresses.
    pub config_providers: BTreeMap<String, String>,
    /// Defaults for properties of statements, such as `auto.offset.reset`.
    pub properties: BTreeMap<String, String>,
}

/// A key has an invalid value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ServerConfigError(String);

impl ServerConfigError {
    pub(super) fn new(key: &str, value: &str, expected: &str) -> Self {
        Self(format!("{key}: '{value}' is not valid; {expected}"))
    }

    /// For values that may be secret.
    pub(super) fn of(what: &str, error: &dyn std::error::Error) -> Self {
        Self(format!("{what}: {error}"))
    }
}

/// The valid timeouts for models, in milliseconds.
const MODEL_TIMEOUTS: std::ops::RangeInclusive<u64> = 100..=3_600_000;

/// The valid numbers of concurrent requests to models. Rows are committed in batches of 16, so more have no use.
const MODEL_CONCURRENCY: std::ops::RangeInclusive<usize> = 1..=16;

/// The default number of threads for each query, depending on the number of cores.
const QUERY_THREADS: std::ops::RangeInclusive<usize> = 2..=4;
const QUERY_THREADS_MAX: usize = 64;

const MEMORY: u64 = 256 << 20;
const MEMORY_MIN: u64 = 16 << 20;

impl ServerConfig {
    /// A server with ksqlDB's defaults.
    pub fn new(listener: impl Into<String>) -> Self {
        Self {
            listener: listener.into(),
            is_named_by_machine: false,
            distributes_views: false,
            view_partitions: 16,
            service_id: "default_".to_owned(),
            internal_replicas: None,
            topic_prefix: String::new(),
            queries_file: None,
            state_dir: std::env::temp_dir().join("ottla-sql"),
            query_threads: default_threads(),
            memory: MEMORY,
            models: ModelConfig::default(),
            config_providers: BTreeMap::new(),
            properties: BTreeMap::new(),
        }
    }

    /// Reads the keys of ksqlDB that are not about connections. An unknown key only causes a warning.
    pub(super) fn from_properties(
        listener: String,
        entries: Vec<(&str, &str)>,
    ) -> Result<Self, ServerConfigError> {
        let mut config = Self::new(listener);
        for (key, value) in entries {
            if key == "config.providers" || key.starts_with("config.providers.") {
                config.config_providers.insert(key.to_owned(), value.to_owned());
                continue;
            }
            let set = if key.starts_with("ottla.sql.model.") {
                set_model_key(&mut config.models, key, value)
            } else {
                config.set(key, value)
            };
            set.map_err(|expected| ServerConfigError::new(key, value, expected))?;
        }
        Ok(config)
    }

    /// Sets one key. An error says which values are valid.
    fn set(&mut self, key: &str, value: &str) -> Result<(), &'static str> {
        match key.strip_prefix("ksql.streams.").unwrap_or(key) {
            "ksql.service.id" => value.clone_into(&mut self.service_id),
            "ksql.output.topic.name.prefix" => value.clone_into(&mut self.topic_prefix),
            "ksql.internal.topic.replicas" => {
                let replicas = value.parse().map_err(|_| "use a whole number")?;
                self.internal_replicas = Some(replicas).filter(|replicas| *replicas > 0);
            }
            LEGACY => {
                for name in value.split(',').map(str::trim) {
                    match name {
                        "sql-server-name" => self.is_named_by_machine = true,
                        STREAM_TYPES => _ = self.properties.insert(LEGACY.to_owned(), name.to_owned()),
                        _ => return Err("an SQL server supports only sql-server-name and stream-types"),
                    }
                }
            }
            "state.dir" => self.state_dir = value.into(),
            "num.stream.threads" => {
                let threads = value.parse().ok().filter(|threads| (1..=QUERY_THREADS_MAX).contains(threads));
                self.query_threads = threads.ok_or("use a whole number from 1 to 64")?;
            }
            "ottla.sql.memory" => {
                let memory = value.parse().ok().filter(|memory| *memory >= MEMORY_MIN);
                self.memory = memory.ok_or("use a number of bytes, at least 16777216")?;
            }
            "ksql.queries.file" => self.queries_file = Some(value.into()),
            name if is_statement_property(name) => {
                self.properties.insert(name.to_owned(), value.to_owned());
            }
            _ => warn_ignored(key),
        }
        Ok(())
    }

    /// The address that is part of the server's name; empty if none is.
    pub(super) fn named_listener(&self) -> &str {
        if self.is_named_by_machine { "" } else { &self.listener }
    }

    /// The topic with the statements of all servers of the service.
    pub fn command_topic(&self) -> String {
        format!("_confluent-ksql-{}_command_topic", self.service_id)
    }

    /// The topic for errors in rows.
    pub(super) fn processing_log(&self) -> String {
        format!("{}ksql_processing_log", self.service_id)
    }

    /// The properties of a statement: its own, or else the defaults of this server.
    pub(super) fn with_defaults(&self, own: &BTreeMap<String, String>) -> Properties {
        let find = |name: &str| {
            let prefixed = format!("ksql.streams.{name}");
            own.get(name)
                .or_else(|| own.get(&prefixed))
                .or_else(|| self.properties.get(name))
                .map(String::as_str)
        };
        let interval =
            find("commit.interval.ms").and_then(|text| text.parse().ok()).map(Duration::from_millis);
        Properties {
            from_latest: !find("auto.offset.reset")
                .is_some_and(|reset| reset.eq_ignore_ascii_case("earliest")),
            has_offset_reset: find("auto.offset.reset").is_some(),
            commit_interval: interval,
        }
    }
}

/// With more threads than cores, a query would only spend more on commits.
fn default_threads() -> usize {
    let cores = std::thread::available_parallelism().map_or(*QUERY_THREADS.end(), usize::from);
    cores.clamp(*QUERY_THREADS.start(), *QUERY_THREADS.end())
}

fn warn_ignored(key: &str) {
    tracing::warn!(key, "this ksqlDB setting has no effect");
}

/// Sets one key of the model server. An error says which values are valid.
fn set_model_key(models: &mut ModelConfig, key: &str, value: &str) -> Result<(), &'static str> {
    let timeout = || {
        let timeout = value.parse().ok().filter(|timeout| MODEL_TIMEOUTS.contains(timeout));
        timeout.map(Duration::from_millis).ok_or("use a number of milliseconds from 100 to 3600000")
    };
    match key {
        "ottla.sql.model.url"
            if ["http://", "https://"].iter().any(|protocol| value.starts_with(protocol)) =>
        {
            models.url = Some(value.to_owned());
        }
        "ottla.sql.model.url" => return Err("use http://HOST:PORT/v1 or https://HOST:PORT/v1"),
        "ottla.sql.model.key" => models.key = Some(value.to_owned()),
        "ottla.sql.model.timeout.ms" => models.timeout = timeout()?,
        "ottla.sql.model.load.timeout.ms" => models.load_timeout = timeout()?,
        "ottla.sql.model.concurrency" => {
            let concurrency = value.parse().ok().filter(|number| MODEL_CONCURRENCY.contains(number));
            models.concurrency = concurrency.ok_or("use a whole number from 1 to 16")?;
        }
        "ottla.sql.model.rate" => {
            let rate = value.parse().ok().filter(|rate| *rate > 0);
            models.rate = rate.ok_or("use a number of requests per second, at least 1")?;
        }
        "ottla.sql.model.audit" => models.audit = Audit::parse(value).ok_or("use full or hashes")?,
        _ => warn_ignored(key),
    }
    Ok(())
}

/// The properties of a statement that affect its query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Properties {
    pub(super) from_latest: bool,
    /// Whether the statement or the server has set `auto.offset.reset`.
    pub(super) has_offset_reset: bool,
    pub(super) commit_interval: Option<Duration>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ksqldb_properties() {
        let entries = vec![("ksql.service.id", "shop_"), ("ksql.streams.auto.offset.reset", "earliest")];
        let config = ServerConfig::from_properties(String::new(), entries).unwrap();
        assert_eq!(config.command_topic(), "_confluent-ksql-shop__command_topic");
        assert!(!config.with_defaults(&BTreeMap::new()).from_latest);
        let own = BTreeMap::from([("auto.offset.reset".to_owned(), "latest".to_owned())]);
        assert!(config.with_defaults(&own).from_latest);
    }

    #[test]
    fn properties_of_statements_never_reach_clients() {
        let connects = |name: &str| ottla_service::KafkaLogin::is_connection_key(name);
        assert!(!crate::properties::names().any(connects));
        assert!(!is_statement_property("ksql.streams.bootstrap.servers"));
    }

    #[test]
    fn legacy_name_has_no_address() {
        let named = |entries| {
            ServerConfig::from_properties("10.0.0.1:8088".to_owned(), entries)
                .unwrap()
                .named_listener()
                .to_owned()
        };
        assert_eq!([vec![], vec![("ottla.legacy", "sql-server-name")]].map(named), ["10.0.0.1:8088", ""]);
    }
}
