//! Kafka Connect in a node: `ottla.connect.listener`.

use std::path::PathBuf;

use ottla_config::{Legacy, Origin, ServerConfig, Written};
use ottla_connect::runtime::{ALLOW_PRIVATE, WorkerConfig};
use ottla_connect::settings::Settings;
use ottla_connectors::RETAINED_LOGS;
use ottla_http::server::{Listener, Standby};
use ottla_service::{Caller, ServiceContext};

use super::{Need, Site};
use crate::tools::platform::connect::plugins_with;

pub(super) fn open(
    site: &Site<'_>,
    listener: Listener,
    context: ServiceContext,
) -> Result<(Standby, Need), String> {
    let keys = &site.config.keys.platform;
    // Apache's worker beside this one has no login, so it needs the listener that admits it.
    let anonymous = context.cluster.acting_for(&Caller::local_anonymous());
    let mut settings = Settings::of_local_worker(anonymous.servers(), 0);
    let address = listener.address();
    let worker_id = match &context.advertised_host {
        Some(host) if address.ip().is_unspecified() => format!("{host}:{}", address.port()),
        _ => address.to_string(),
    };
    settings.set("listeners", &format!("{}://{worker_id}", context.scheme()));
    settings
        .set("ottla.connect.memory", &site.budget("ottla.connect.memory", keys.connect_memory).to_string());
    let legacy = keys.legacy.join(",");
    if !legacy.is_empty() {
        settings.set(Legacy::KEY, &legacy);
    }
    if let Some(registry) = &context.registry {
        settings.set_registry(&registry.url);
    }
    // Users on this machine reach its other servers without a webhook.
    let is_local = site.node.listeners().iter().all(|listener| listener.address.ip().is_loopback());
    settings.set(ALLOW_PRIVATE, &(is_local || keys.webhook_allow_private).to_string());
    let topic = site
        .connect_topic
        .get_or_init(|| settings.value("config.storage.topic").unwrap_or_default().to_owned());
    let need = Need::Topic(topic.clone());
    let instance = format!("node-{}", site.config.node_id);
    let mut worker = WorkerConfig::new(settings.into_entries(), plugins_with(&legacy), instance)
        .map_err(|error| error.to_string())?;
    worker.protected = site.protected.clone();
    let state_dir = keys
        .sql_state_dir
        .clone()
        .or_else(|| site.config.log_dirs.first().map(|data| crate::tools::node::start::sql_state_of(data)));
    worker.state_dir =
        state_dir.map(|root| PathBuf::from(root).join(format!("connectors-{}", site.config.node_id)));
    worker.java.clone_from(&site.java);
    worker.sql.clone_from(&site.sql);
    worker.retained_logs = RETAINED_LOGS;
    worker.metrics = site.connect.clone();
    let metrics = site.connect.clone();
    context.metrics.add(move || metrics.samples());
    // Only then is the topic of webhooks closed to ACLs for `*`.
    if keys.webhook_listener.as_ref().is_some_and(|address| !address.is_empty()) || keys.services_elsewhere {
        worker.more_routes = ottla_gateway::webhook::server::management_routes(context.clone());
    }
    worker.context = context;
    Ok((listener.stand_by(worker), need))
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
