//! Streaming SQL in a node: `ottla.sql.listener`.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use ottla_config::{Legacy, ServerConfig, Written};
use ottla_connect::connector_config::ConnectorConfig;
use ottla_connect::worker_variables::KnownVariables;
use ottla_http::server::{Listener, Standby};
use ottla_service::ServiceContext;
use ottla_sql_server::server::{ServerConfig as SqlConfig, SqlServer};
use serde_json::{Map, Value};

use super::{Need, Site};
use crate::tools::node::start::sql_state_of;
use crate::tools::platform::connect::{IS_BUILT_IN, WAS_BUILT_IN};

pub(super) fn open(
    site: &Site<'_>,
    listener: Listener,
    context: ServiceContext,
) -> Result<(Standby, Need), String> {
    super::console::rules_for_sql(site.config)?;
    let mut sql = SqlConfig::new(listener.address().to_string());
    sql.config_providers = providers(site.written);
    if let Some(directory) = state_dir(site.config) {
        sql.state_dir = directory;
    }
    sql.memory = site.budget("ottla.sql.memory", site.config.keys.platform.sql_memory);
    sql.is_named_by_machine = site.config.keeps(Legacy::SqlServerName);
    sql.view_partitions = site.config.keys.platform.sql_view_partitions;
    sql.distributes_views = site.config.keeps(Legacy::DistributedViews);
    if site.config.keeps(Legacy::StreamTypes) {
        sql.properties.insert(Legacy::KEY.to_owned(), Legacy::StreamTypes.name().to_owned());
    }
    // On a mirror, the server deletes the state of queries that have ended at the source. That state may have an erased person.
    let need = Need::TopicOrMirror(sql.command_topic());
    // Without ACLs, only its address keeps other machines away from Connect.
    let would_expose_connect = site.local_peers.contains(&"connect")
        && !listener.address().ip().is_loopback()
        && !context.cluster.has_acls();
    let mut server =
        SqlServer::new(sql, context).with_views(ottla_sql_postgres::views::compile, site.views.clone());
    if would_expose_connect {
        server = server.with_closed_connect();
    } else if let Some(connect) = site.peer("connect") {
        let legacy = site.config.keys.platform.legacy.join(",");
        server = server.with_connect(
            connect,
            complete_connector,
            legacy,
            std::sync::Arc::clone(&site.connect_topic),
        );
    }
    Ok((listener.stand_by(server), need))
}

/// Gives a connector with a short name such as `debezium-postgres` its class and default settings.
fn complete_connector(
    name: &str,
    mut settings: Map<String, Value>,
    legacy: &str,
) -> Result<Map<String, Value>, String> {
    let Some(Value::String(kind)) = settings.remove("connector.class") else { return Ok(settings) };
    let mut config = ConnectorConfig::of_kind(name, &kind);
    config.settings.extend(settings);
    if Legacy::SourceDefaults.is_in(legacy) {
        config.keep_earlier_source_defaults();
    }
    config.add_sink_defaults(if Legacy::JavaConnectors.is_in(legacy) { WAS_BUILT_IN } else { IS_BUILT_IN });
    config.complete(KnownVariables { servers: true, decimal_format: true }, "");
    config.check().map_err(|error| error.to_string())?;
    Ok(config.settings)
}

/// The keys `config.providers…`, which limit what statements may use as keys of models.
fn providers(written: &Written) -> BTreeMap<String, String> {
    let is_provider = |key: &str| key == "config.providers" || key.starts_with("config.providers.");
    let providers = written.iter().filter(|(key, _)| is_provider(key));
    providers.map(|(key, value)| (key.to_owned(), value.text.clone())).collect()
}

/// The directory for the state of queries: the configured one, or else one beside the data. Temporary directories would
/// be emptied when the machine or even the service restarts. `None` if the directory cannot be created.
fn state_dir(config: &ServerConfig) -> Option<PathBuf> {
    if let Some(directory) = &config.keys.platform.sql_state_dir {
        return Some(directory.into());
    }
    let directory = sql_state_of(config.log_dirs.first()?);
    match fs::create_dir_all(&directory) {
        Ok(()) => Some(directory.into()),
        Err(error) => {
            let hint = "until ottla.sql.state.dir is set to a usable directory, queries rebuild all of their state after a restart";
            tracing::warn!(%error, "{directory} cannot be created: {hint}");
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn providers_of_the_node_count_for_models() {
        let file = "config.providers=env\nconfig.providers.env.class=Env\nlog.dirs=/data\n";
        let written = Written::from_file("server.properties", file.as_bytes()).unwrap();
        let env = [("config.providers", "env"), ("config.providers.env.class", "Env")];
        assert_eq!(providers(&written), env.map(|(key, value)| (key.to_owned(), value.to_owned())).into());
    }

    #[test]
    fn state_is_kept_beside_the_records() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("data");
        let state = |more: &str| {
            let file = format!(
                "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
                 listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\n\
                 controller.quorum.bootstrap.servers=localhost:9093\nlog.dirs={}\n{more}",
                data.display()
            );
            state_dir(&ServerConfig::from_properties("server.properties", file.as_bytes()).unwrap())
        };
        assert_eq!(state("ottla.sql.state.dir=/srv/sql"), Some("/srv/sql".into()));
        assert_eq!(state(""), Some(directory.path().join("data-sql")));
        assert!(directory.path().join("data-sql").is_dir());
    }
}
