//! The settings of Apache's worker beside this one.

use std::path::Path;

use crate::runtime::WorkerConfig;
use crate::settings::Settings;

/// The settings of this worker with another group, other topics for connectors and states, and a REST API on this port of the
/// loopback. Sources have the same topic of offsets, so that a connector can move.
pub(super) fn java_settings(config: &WorkerConfig, port: u16, plugins: &Path) -> Settings {
    let entries = config.settings().iter().map(|(key, value)| (key.clone(), value.clone()));
    let mut settings = Settings::of_entries(entries);
    let address = advertised(config.worker_id());
    let (host, advertised_port) = address.rsplit_once(':').unwrap_or((&address, ""));
    for (key, value) in [
        ("listeners", format!("http://127.0.0.1:{port}")),
        // Workers of other nodes send their requests to the node, which passes them on.
        ("rest.advertised.host.name", host.to_owned()),
        ("rest.advertised.port", advertised_port.to_owned()),
        ("group.id", config.java_group_id()),
        ("config.storage.topic", config.java_configs().name),
        ("offset.storage.topic", config.offsets().name),
        ("status.storage.topic", config.java_statuses().name),
    ] {
        settings.set(key, &value);
    }
    settings.add_plugins(plugins);
    settings
}

/// The address at which other machines reach this node.
pub(super) fn advertised(listener: &str) -> String {
    let (host, port) = listener.rsplit_once(':').unwrap_or((listener, ""));
    match host {
        "" | "0.0.0.0" | "[::]" => format!("{}:{port}", rustix::system::uname().nodename().to_string_lossy()),
        _ => listener.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_core::Plugins;

    use super::*;

    #[test]
    fn workers_share_offsets_and_nothing_else() {
        const PLUGINS: Plugins =
            Plugins { connectors: &[], converters: &[], transforms: &[], predicates: &[] };
        let own = Settings::of_local_worker("a:1", 8083);
        let config = WorkerConfig::new(own.clone().into_entries(), PLUGINS, "w".to_owned()).unwrap();
        let settings = java_settings(&config, 9, Path::new("/plugins"));
        for (key, value) in [
            ("bootstrap.servers", "a:1"),
            ("listeners", "http://127.0.0.1:9"),
            ("rest.advertised.host.name", "127.0.0.1"),
            ("rest.advertised.port", "8083"),
            ("group.id", "ottla-connect-java"),
            ("config.storage.topic", "connect-configs-java"),
            ("status.storage.topic", "connect-status-java"),
            ("offset.storage.topic", "connect-offsets"),
            ("plugin.path", "/plugins"),
        ] {
            assert_eq!(settings.value(key), Some(value), "{key}");
        }
        assert_eq!(settings.value("value.converter"), own.value("value.converter"));
    }

    #[test]
    fn listener_on_all_addresses_is_advertised_by_the_name_of_the_machine() {
        assert!(!advertised("0.0.0.0:8083").starts_with("0.0.0.0"));
        assert!(advertised("0.0.0.0:8083").ends_with(":8083"));
        assert_eq!(advertised("10.0.0.1:8083"), "10.0.0.1:8083");
    }
}
