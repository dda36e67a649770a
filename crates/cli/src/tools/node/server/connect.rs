//! Kafka Connect in a node: `ottla.connect.listener`.

use std::net::SocketAddr;
use std::path::PathBuf;

use ottla_broker::{BoundListener, Monitor};
use ottla_config::{Origin, ServerConfig, Written};
use ottla_connect::java_command::JavaSetup;
use ottla_connect::runtime::{ALLOW_PRIVATE, Listener, ProtectedFiles, Sample, Standby, WorkerConfig};
use ottla_connect::settings::Settings;
use ottla_connectors::RETAINED_LOGS;

use super::registry::reachable;
use crate::tools::platform::connect::PLUGINS;

/// A worker with an open port.
pub(super) struct WaitingConnect {
    pub(super) server: Standby,
    /// The topic with the connectors. It exists once there was one.
    pub(super) configs_topic: String,
}

/// Opens the port of Connect's REST API if the configuration has a listener for it. Converters use the node's registry unless they
/// name another. If the port is in use, the node runs without it.
pub(super) fn open(
    config: &ServerConfig,
    protected: ProtectedFiles,
    listeners: &[BoundListener],
    registry: Option<SocketAddr>,
    java: Option<JavaSetup>,
    monitor: &Monitor,
) -> Option<WaitingConnect> {
    let address = config.keys.platform.connect_listener.as_deref().filter(|address| !address.is_empty())?;
    let is_controller =
        |listener: &&BoundListener| config.listeners.controller_listener_names.contains(&listener.name);
    let Some(broker) = listeners.iter().find(|listener| !is_controller(listener)) else {
        tracing::warn!("ottla.connect.listener has no effect: a controller alone runs no connectors");
        return None;
    };
    let listener = match Listener::bind(address) {
        Ok(listener) => listener,
        Err(error) => {
            let hint = "choose another one with --override ottla.connect.listener=HOST:PORT";
            tracing::warn!(%error, "no connectors: {address} cannot be listened on; {hint}");
            return None;
        }
    };
    let mut settings = Settings::of_local_worker(&reachable(broker.address).to_string(), 0);
    settings.set("listeners", &format!("http://{}", listener.address()));
    settings.set("ottla.connect.memory", &config.keys.platform.connect_memory.to_string());
    if let Some(registry) = registry {
        settings.set_registry(&format!("http://{}", reachable(registry)));
    }
    // Users on this machine reach its other servers without a webhook.
    let is_local = listeners.iter().all(|listener| listener.address.ip().is_loopback());
    let allows_private = is_local || config.keys.platform.webhook_allow_private;
    settings.set(ALLOW_PRIVATE, &allows_private.to_string());
    let configs_topic = settings.value("config.storage.topic").unwrap_or_default().to_owned();
    let instance = format!("node-{}", config.node_id);
    match WorkerConfig::new(settings.into_entries(), PLUGINS, instance) {
        Ok(mut worker) => {
            worker.protected = protected;
            worker.java = java;
            worker.retained_logs = RETAINED_LOGS;
            let metrics = worker.metrics.clone();
            let samples = move || {
                let samples = metrics.samples().into_iter();
                samples.map(|Sample { name, labels, value }| (name, labels, value)).collect()
            };
            monitor.add_service(Box::new(samples));
            Some(WaitingConnect { server: listener.stand_by(worker), configs_topic })
        }
        Err(error) => {
            tracing::warn!(%error, "no connectors: the worker's settings are wrong");
            None
        }
    }
}

/// The files of the node: its data, its configuration, the key stores that this names, and its memory and variables.
pub(super) fn own_files(config: &ServerConfig, written: &Written) -> Vec<PathBuf> {
    let mut files: Vec<&str> = config.log_dirs.iter().map(String::as_str).collect();
    files.extend([&*config.metadata_log_dir, "/proc"]);
    files.extend(config.keys.platform.sql_state_dir.as_deref());
    for (key, value) in written.iter() {
        if let Origin::File { name, .. } = &value.origin {
            files.push(name);
        }
        // Each listener may have stores of its own.
        if key.ends_with(".location") || key.ends_with(".file") {
            files.push(value.text.trim());
        }
    }
    files.sort_unstable();
    files.dedup();
    files.into_iter().filter(|path| !path.is_empty()).map(PathBuf::from).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ottla_connect_core::{ConnectorKind, TaskMetrics};

    use super::*;

    #[test]
    fn configuration_and_stores_of_listeners_are_own_files() {
        let file = "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
                    listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\nlog.dirs=/data\n\
                    controller.quorum.bootstrap.servers=localhost:9093\nlistener.name.console.ssl.keystore.location=/a.p12";
        let written = Written::from_file("/etc/server.properties", file.as_bytes()).unwrap();
        let files = own_files(&ServerConfig::from_written(&written).unwrap(), &written);
        assert_eq!(files, ["/a.p12", "/data", "/etc/server.properties", "/proc"].map(PathBuf::from));
    }

    #[test]
    fn metrics_of_tasks_are_those_of_the_node() {
        let page = ottla_broker::metrics_reference_page();
        for kind in [ConnectorKind::Source, ConnectorKind::Sink] {
            for (name, _) in TaskMetrics::new(kind, Duration::ZERO).values(Duration::ZERO) {
                assert!(page.contains(&format!("`{name}`")), "{name} is not in the node's table");
            }
        }
    }
}
