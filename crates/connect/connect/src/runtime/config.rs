//! The settings of a worker: the keys of Apache's `connect-distributed.properties`.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_client::{ConfigError, ConfigProviders};
use ottla_connect_core::{Plugins, RetainedLog, Variables};
use ottla_connect_data::topics::Settings;
use ottla_service::{Caller, KafkaLogin, Peer, ServiceContext};

use super::metrics::ConnectMetrics;
use super::protected_files::ProtectedFiles;
use crate::java::setup::JavaSetup;

/// Keys with these beginnings count for all clients of Kafka.
const CLIENT_KEYS: &[&str] = &[
    "bootstrap.servers",
    "client.dns.lookup",
    "connections.max.idle.ms",
    "metadata.",
    "reconnect.backoff.",
    "request.timeout.ms",
    "retry.backoff.",
    "sasl.",
    "security.",
    "socket.connection.",
    "ssl.",
];

/// Lets connectors that take a URL from any user call addresses that only the worker's network reaches.
pub const ALLOW_PRIVATE: &str = "ottla.webhook.allow.private";

/// The ending of names that Apache's workers beside ours have for themselves.
const OF_JAVA: &str = "-java";

/// A worker.
#[derive(Debug)]
pub struct WorkerConfig {
    /// The connectors, converters and transforms that it has.
    pub plugins: Plugins,
    /// A name that no other worker of the group has, and that it keeps after a restart. So it has its tasks again at once
    /// after a crash.
    pub instance: String,
    /// Files and folders that file connectors must not touch, such as the node's data.
    pub protected: ProtectedFiles,
    /// Where connectors keep files that they can rebuild.
    pub state_dir: Option<std::path::PathBuf>,
    /// How Apache's worker is started for connectors that need Java; without it, they are refused.
    pub java: Option<JavaSetup>,
    /// The databases that can be asked for the log that they keep for a connector.
    pub retained_logs: &'static [RetainedLog],
    /// What the tasks do.
    pub metrics: ConnectMetrics,
    /// Its cluster and its port. At first those of a worker in a process of its own, with the login that the settings have.
    pub context: ServiceContext,
    /// The node's SQL server, whose port opens after the worker's.
    pub sql: Arc<OnceLock<SqlPeer>>,
    /// What the node serves at the same port, with the same logins.
    pub more_routes: axum::Router,
    settings: Settings,
    providers: ConfigProviders,
}

/// The SQL server that knows the keys of its results.
#[derive(Debug)]
pub struct SqlPeer {
    /// Its port.
    pub peer: Peer,
    /// The topic of its statements, which exists once it has been used.
    pub command_topic: String,
}

/// An internal topic.
#[derive(Debug, Clone)]
pub(super) struct InternalTopic {
    pub(super) name: String,
    pub(super) partitions: i32,
    /// None for the cluster's default.
    pub(super) replication_factor: Option<i16>,
}

/// Settings as clients take them.
pub(super) fn pairs(settings: &[(String, String)]) -> Vec<(&str, &str)> {
    settings.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect()
}

fn of_java(topic: InternalTopic) -> InternalTopic {
    InternalTopic { name: format!("{}{OF_JAVA}", topic.name), ..topic }
}

impl WorkerConfig {
    /// A worker with these settings.
    ///
    /// # Errors
    ///
    /// The settings for Kafka's clients, or those of `config.providers`, are wrong.
    pub fn new(
        settings: impl IntoIterator<Item = (String, String)>,
        plugins: Plugins,
        instance: String,
    ) -> Result<Self, ConfigError> {
        let settings: Settings = settings.into_iter().collect();
        let entries: Vec<_> = settings.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        let providers = ConfigProviders::new(entries.iter().copied())?;
        let servers = settings.get("bootstrap.servers").map_or("", String::as_str);
        let login = KafkaLogin::from_properties(servers, &entries)?;
        Ok(Self {
            plugins,
            instance,
            protected: ProtectedFiles::default(),
            state_dir: None,
            java: None,
            sql: Arc::default(),
            more_routes: axum::Router::new(),
            retained_logs: &[],
            metrics: ConnectMetrics::default(),
            context: ServiceContext::standalone("connect", login),
            settings,
            providers,
        })
    }

    /// All settings.
    pub(super) const fn settings(&self) -> &Settings {
        &self.settings
    }

    fn text<'a>(&'a self, key: &str, default: &'a str) -> &'a str {
        self.settings.get(key).map(|value| value.trim()).filter(|value| !value.is_empty()).unwrap_or(default)
    }

    /// The login for its own topics and its group.
    pub(super) fn own(&self) -> &KafkaLogin {
        self.context.cluster.own()
    }

    /// `bootstrap.servers`
    pub(super) fn servers(&self) -> &str {
        self.text("bootstrap.servers", "")
    }

    /// Whether Apache's worker can run beside this one. In a node it would need the node's login, and would lend it to each program on
    /// the machine, since its own port has none. Its peers on other nodes also call this worker's port without TLS and login.
    pub(super) fn admits_java(&self) -> bool {
        let ServiceContext { cluster, logins, tls, .. } = &self.context;
        let is_plain = |login: KafkaLogin| login == KafkaLogin::plain(login.servers());
        cluster.node().is_none()
            || is_plain(cluster.acting_for(&Caller::local_anonymous()))
                && tls.is_none()
                && !logins.rules().is_required
    }

    /// The group of the workers.
    pub(super) fn group_id(&self) -> &str {
        self.text("group.id", "ottla-connect")
    }

    /// The group of Apache's workers beside ours.
    pub(super) fn java_group_id(&self) -> String {
        format!("{}{OF_JAVA}", self.group_id())
    }

    /// The topic of connectors and tasks of Apache's workers beside ours.
    pub(super) fn java_configs(&self) -> InternalTopic {
        of_java(self.configs())
    }

    /// Their topic of states. Apache's leader deletes states of connectors that its own list lacks, so it cannot be ours.
    pub(super) fn java_statuses(&self) -> InternalTopic {
        of_java(self.statuses())
    }

    /// The topic of connectors and tasks.
    pub(super) fn configs(&self) -> InternalTopic {
        // Its records count in their order, so it has one partition.
        InternalTopic { partitions: 1, ..self.internal("config.storage", "connect-configs", 1) }
    }

    /// The topic of the positions of sources.
    pub(super) fn offsets(&self) -> InternalTopic {
        self.internal("offset.storage", "connect-offsets", 25)
    }

    /// The topic of states.
    pub(super) fn statuses(&self) -> InternalTopic {
        self.internal("status.storage", "connect-status", 5)
    }

    fn internal(&self, prefix: &str, name: &str, partitions: i32) -> InternalTopic {
        let factor = self.text(&format!("{prefix}.replication.factor"), "-1").parse().ok();
        let written = self.text(&format!("{prefix}.partitions"), "").parse().ok();
        InternalTopic {
            name: self.text(&format!("{prefix}.topic"), name).to_owned(),
            partitions: written.filter(|count| *count > 0).unwrap_or(partitions),
            replication_factor: factor.filter(|factor| *factor > 0),
        }
    }

    /// Whether sources write records and offsets in one transaction.
    pub(super) fn is_exactly_once(&self) -> bool {
        !self.text("exactly.once.source.support", "enabled").eq_ignore_ascii_case("disabled")
    }

    /// How often sinks commit their offsets. After a crash, targets without keys get the records since the last commit
    /// once more, so the default is that of consumers and not the minute of Kafka's workers.
    /// A connector may have an interval of its own, since the worker in a node has no file.
    pub(super) fn flush_interval(&self, connector: &Settings) -> Duration {
        const KEY: &str = "offset.flush.interval.ms";
        let of_connector = connector.get(KEY).and_then(|millis| millis.trim().parse().ok());
        Duration::from_millis(of_connector.or_else(|| self.text(KEY, "").parse().ok()).unwrap_or(5000))
    }

    /// Whether users may have connectors call addresses that only the worker's network reaches.
    pub(super) fn allows_private_addresses(&self) -> bool {
        self.text(ALLOW_PRIVATE, "false").eq_ignore_ascii_case("true")
    }

    /// Bytes for records of all tasks.
    pub(super) fn memory(&self) -> usize {
        self.text("ottla.connect.memory", "").parse().unwrap_or(256 << 20)
    }

    /// The worker's address in states.
    pub(super) fn worker_id(&self) -> &str {
        let listener = self.text("listeners", "http://127.0.0.1:8083").split(',').next().unwrap_or_default();
        listener.trim().rsplit("://").next().unwrap_or_default()
    }

    /// The settings that all clients have besides their login.
    pub(super) fn client(&self) -> Vec<(String, String)> {
        self.client_of("", &[], &Settings::new(), Vec::new())
    }

    /// The settings of a connector's `producer`, `consumer` or `admin`: `defaults`, those of the worker, then those of the
    /// connector. `fixed` ones cannot be changed.
    ///
    /// They have keys of the connection only if those differ from the worker's, since these replace the login as a whole.
    pub(super) fn client_of(
        &self,
        kind: &str,
        defaults: &[(&str, &str)],
        connector: &Settings,
        fixed: Vec<(&str, String)>,
    ) -> Vec<(String, String)> {
        let mut merged = Settings::new();
        merged.extend(defaults.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
        let is_shared = |key: &str| CLIENT_KEYS.iter().any(|beginning| key.starts_with(beginning));
        let shared = self.settings.iter().filter(|(key, _)| is_shared(key));
        merged.extend(shared.map(|(key, value)| (key.clone(), value.clone())));
        for (settings, prefix) in
            [(&self.settings, format!("{kind}.")), (connector, format!("{kind}.override."))]
        {
            for (key, value) in settings {
                if let Some(key) = key.strip_prefix(&prefix) {
                    merged.insert(key.to_owned(), value.clone());
                }
            }
        }
        merged.extend(fixed.into_iter().map(|(key, value)| (key.to_owned(), value)));
        let is_other = |(key, value): (&String, &String)| {
            KafkaLogin::is_connection_key(key) && self.settings.get(key) != Some(value)
        };
        if !merged.iter().any(is_other) {
            merged.retain(|key, _| !KafkaLogin::is_connection_key(key));
        }
        merged.sort_keys();
        merged.into_iter().collect()
    }

    /// Whether a connector gives its `producer` or `consumer` another login or address than the worker has.
    pub(super) fn has_own_login(&self, kind: &str, connector: &Settings) -> bool {
        self.client_of(kind, &[], connector, Vec::new())
            .iter()
            .any(|(key, _)| KafkaLogin::is_connection_key(key))
    }

    /// The variables in the settings of a connector, whose values are never shown.
    pub(super) fn variables(&self, settings: &Settings) -> Variables {
        Variables::of(settings, |variable| self.providers.resolve(variable).ok().map(Into::into))
    }

    /// The settings of a connector with the values of its variables.
    ///
    /// # Errors
    ///
    /// A variable has no value.
    pub(super) fn resolved(&self, settings: &Settings) -> Result<Settings, String> {
        use crate::settings::DECIMAL_FORMAT as NUMERIC;
        use crate::worker_variables::{DECIMAL_FORMAT, SERVERS};
        let known = [
            (format!("${{env:{SERVERS}}}"), self.servers()),
            (format!("${{env:{DECIMAL_FORMAT}}}"), NUMERIC),
        ];
        let resolve = |(key, value): (&String, &String)| {
            let mut text = value.clone();
            for (variable, value) in &known {
                if text.contains(variable) {
                    text = text.replace(variable, value);
                }
            }
            let resolved = self.providers.resolve(&text).map_err(|error| format!("{key}: {error}"))?;
            Ok((key.clone(), resolved.into_owned()))
        };
        settings.iter().map(resolve).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLUGINS: Plugins = Plugins { connectors: &[], converters: &[], transforms: &[], predicates: &[] };

    fn config(more: &[(&str, &str)]) -> WorkerConfig {
        let local = crate::settings::Settings::of_local_worker("a:1", 8083).into_entries();
        let more = more.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        WorkerConfig::new(local.into_iter().chain(more), PLUGINS, "w".to_owned()).unwrap()
    }

    fn settings(pairs: &[(&str, &str)]) -> Settings {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn connector_overrides_the_worker_but_not_the_runtime() {
        let config = config(&[("consumer.fetch.min.bytes", "1"), ("consumer.max.poll.records", "7")]);
        let connector =
            settings(&[("consumer.override.max.poll.records", "9"), ("consumer.override.group.id", "x")]);
        let fixed = vec![("group.id", "connect-a".to_owned())];
        let merged = config.client_of("consumer", &[("fetch.min.bytes", "5")], &connector, fixed);
        let value =
            |key: &str| merged.iter().find(|(found, _)| found == key).map(|(_, value)| value.as_str());
        assert_eq!((value("fetch.min.bytes"), value("max.poll.records")), (Some("1"), Some("9")));
        assert_eq!((value("group.id"), value("bootstrap.servers")), (Some("connect-a"), None));
    }

    #[test]
    fn login_of_a_kind_of_client_adds_to_the_workers() {
        let config = config(&[("sasl.mechanism", "PLAIN"), ("admin.sasl.jaas.config", "x")]);
        let keys = |kind| {
            let merged = config.client_of(kind, &[], &Settings::new(), Vec::new());
            merged.into_iter().map(|(key, _)| key).collect::<Vec<_>>()
        };
        assert_eq!(keys("admin"), ["bootstrap.servers", "sasl.jaas.config", "sasl.mechanism"]);
        assert_eq!(keys("producer"), [""; 0]);
    }

    #[test]
    fn java_never_gets_the_login_of_a_node() {
        let mut config = config(&[]);
        assert!(config.admits_java());
        let cluster = ottla_service::testing::FakeNode::with_acls(&[]).cluster();
        config.context = ServiceContext::new("connect", cluster, ottla_service::LoginRules::default());
        assert!(!config.admits_java());
    }

    #[test]
    fn variables_of_a_connector_are_resolved() {
        let config = config(&[]);
        let resolved =
            config.resolved(&settings(&[("a", "${env:OTTLA_BOOTSTRAP_SERVERS}"), ("b", "${topic}")]));
        assert_eq!(resolved.unwrap(), settings(&[("a", "a:1"), ("b", "${topic}")]));
        let error = config.resolved(&settings(&[("password", "${env:NO_SUCH_NAME}")])).unwrap_err();
        assert!(error.starts_with("password: ${env:NO_SUCH_NAME} cannot be resolved"), "{error}");
    }

    #[test]
    fn internal_topics_have_the_defaults_of_apaches_worker() {
        let config = config(&[("offset.storage.partitions", "3")]);
        assert_eq!((config.configs().partitions, config.statuses().partitions), (1, 5));
        assert_eq!((config.offsets().partitions, config.offsets().replication_factor), (3, None));
        assert_eq!(config.worker_id(), "127.0.0.1:8083");
    }
}
