//! The properties of a worker.

use std::path::Path;

use ottla_java::Writer;

/// Keys and values in their order. If a key occurs twice, its last value counts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings(Vec<(String, String)>);

const LISTENERS: &str = "listeners";
const PLUGIN_PATH: &str = "plugin.path";
const PORT: u16 = 8083;

/// Writes decimals as JSON numbers with all their digits.
pub(crate) const DECIMAL_FORMAT: &str = "NUMERIC";

impl Settings {
    /// The properties of a distributed worker for the cluster of `servers`, with its REST API on this port of 127.0.0.1. Its source
    /// connectors write exactly once if they support it.
    pub fn of_local_worker(servers: &str, port: u16) -> Self {
        let own = [
            ("bootstrap.servers", servers),
            (LISTENERS, &*format!("http://127.0.0.1:{port}")),
            ("group.id", "ottla-connect"),
            ("config.storage.topic", "connect-configs"),
            ("offset.storage.topic", "connect-offsets"),
            ("status.storage.topic", "connect-status"),
            // The cluster default, which suits a single node.
            ("config.storage.replication.factor", "-1"),
            ("offset.storage.replication.factor", "-1"),
            ("status.storage.replication.factor", "-1"),
            ("exactly.once.source.support", "enabled"),
            // All plugins that we install have manifests. Scanning for others takes twice the time and memory.
            ("plugin.discovery", "service_load"),
            ("key.converter", "org.apache.kafka.connect.json.JsonConverter"),
            ("value.converter", "org.apache.kafka.connect.json.JsonConverter"),
            ("key.converter.schemas.enable", "false"),
            ("value.converter.schemas.enable", "false"),
            // With the default format the decimal 1.01 becomes "ZQ==".
            ("key.converter.decimal.format", DECIMAL_FORMAT),
            ("value.converter.decimal.format", DECIMAL_FORMAT),
            // Otherwise NULL in a column with a default becomes that default.
            ("key.converter.replace.null.with.default", "false"),
            ("value.converter.replace.null.with.default", "false"),
            // Lets connectors refer to environment variables of the worker, such as passwords: ${env:NAME}.
            ("config.providers", "env"),
            ("config.providers.env.class", "org.apache.kafka.common.config.provider.EnvVarConfigProvider"),
            // After a crash, no other worker could take over the tasks during this delay.
            ("scheduled.rebalance.max.delay.ms", "0"),
            // Sinks of a new worker wait until the group has removed the old members, by default after 45 seconds.
            ("consumer.session.timeout.ms", "10000"),
        ];
        Self(own.map(|(key, value)| (key.to_owned(), value.to_owned())).into())
    }

    /// The properties of a file.
    pub fn of_entries(entries: impl IntoIterator<Item = (String, String)>) -> Self {
        Self(entries.into_iter().collect())
    }

    /// Sets a key, and removes its old values.
    pub fn set(&mut self, key: &str, value: &str) {
        self.0.retain(|(had, _)| had != key);
        self.0.push((key.to_owned(), value.to_owned()));
    }

    /// Sets the schema registry of converters that name none.
    pub fn set_registry(&mut self, url: &str) {
        for part in ["key", "value"] {
            self.set(&format!("{part}.converter.schema.registry.url"), url);
        }
    }

    /// The value of a key.
    pub fn value(&self, key: &str) -> Option<&str> {
        self.0.iter().rev().find(|(had, _)| had == key).map(|(_, value)| value.trim())
    }

    /// Whether the value converter writes decimals as numbers.
    pub fn writes_decimals(&self) -> bool {
        self.value("value.converter.decimal.format") == Some(DECIMAL_FORMAT)
    }

    /// Adds a folder to `plugin.path`.
    pub fn add_plugins(&mut self, folder: &Path) {
        let folder = folder.display().to_string();
        let path = match self.value(PLUGIN_PATH).filter(|path| !path.is_empty()) {
            Some(path) => format!("{path},{folder}"),
            None => folder,
        };
        self.set(PLUGIN_PATH, &path);
    }

    /// The `HOST:PORT` at which this machine reaches the REST API; none if it only accepts TLS.
    pub fn rest_host(&self) -> Option<String> {
        let listeners = self.value(LISTENERS).filter(|listeners| !listeners.is_empty());
        let Some(listeners) = listeners else { return Some(format!("127.0.0.1:{PORT}")) };
        let plain = listeners.split(',').find_map(|listener| {
            let (scheme, address) = listener.trim().split_once("://")?;
            scheme.eq_ignore_ascii_case("http").then_some(address)
        })?;
        let (host, port) = plain.trim_end_matches('/').rsplit_once(':')?;
        let host = if matches!(host, "" | "0.0.0.0" | "[::]") { "127.0.0.1" } else { host };
        Some(format!("{host}:{port}"))
    }

    /// Whether other machines can call the REST API of Apache's worker without a login. By default it listens on all addresses.
    pub fn is_open_to_others(&self) -> bool {
        let has_login = self.value("rest.extension.classes").is_some_and(|classes| !classes.is_empty());
        let needs_certificate =
            ["listeners.https.ssl.client.auth", "ssl.client.auth"].iter().find_map(|key| self.value(key))
                == Some("required");
        let is_open = |listener: &str| {
            let (scheme, address) = listener.trim().split_once("://").unwrap_or_default();
            let is_local = ["127.", "localhost:", "[::1]"].iter().any(|host| address.starts_with(host));
            !(is_local || needs_certificate && scheme.eq_ignore_ascii_case("https"))
        };
        !has_login && self.value(LISTENERS).unwrap_or_default().split(',').any(is_open)
    }

    /// The keys with their values.
    pub fn into_entries(self) -> Vec<(String, String)> {
        self.0
    }

    /// The text of a `.properties` file.
    pub fn to_file(&self) -> String {
        let mut writer = Writer::new();
        for (key, value) in &self.0 {
            writer.entry(key, value);
        }
        writer.into_text()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(key: &str, value: &str) -> Settings {
        Settings::of_entries([(key.to_owned(), value.to_owned())])
    }

    #[test]
    fn port_without_a_login() {
        let is_open = |pairs: &[(&str, &str)]| {
            Settings::of_entries(pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())))
                .is_open_to_others()
        };
        assert!(is_open(&[]) && is_open(&[(LISTENERS, "http://localhost:1,https://:2")]));
        assert!(
            !is_open(&[(LISTENERS, "http://127.0.0.1:1")])
                && !is_open(&[("rest.extension.classes", "x.Basic")])
        );
        assert!(!is_open(&[(LISTENERS, "https://:2"), ("ssl.client.auth", "required")]));
    }

    #[test]
    fn rest_address_from_listeners() {
        let host = |listeners| with(LISTENERS, listeners).rest_host();
        assert_eq!(host("https://:8443, HTTP://0.0.0.0:9000").as_deref(), Some("127.0.0.1:9000"));
        assert_eq!(host("http://connect.example:1").as_deref(), Some("connect.example:1"));
        assert_eq!(host("https://:8443"), None);
        assert_eq!(Settings::default().rest_host().as_deref(), Some("127.0.0.1:8083"));
        assert_eq!(Settings::of_local_worker("a:1", 2).rest_host().as_deref(), Some("127.0.0.1:2"));
    }

    #[test]
    fn plugin_path_is_extended() {
        let mut settings = with(PLUGIN_PATH, "/usr/share/java");
        settings.add_plugins(Path::new("/ours"));
        assert_eq!(settings.value(PLUGIN_PATH), Some("/usr/share/java,/ours"));
    }
}
