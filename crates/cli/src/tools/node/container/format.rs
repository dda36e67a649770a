//! Formats the log directories at the first start.

use std::net::{SocketAddr, ToSocketAddrs, UdpSocket};

use anyhow::{Context, bail, ensure};
use ottla_cli_frame::random::{random_bytes, random_uuid};
use ottla_config::ServerConfig;
use ottla_io::{Clock, RealDisk, SystemClock};
use ottla_quorum::storage::{DirectoriesError, ExpectedNode, Formatter, InitialControllers, LogDirectories};
use ottla_record::Timestamp;

use super::DEFAULT_CLUSTER_ID;

/// Formats the directories for the cluster `cluster_id`, or else for the default one, and returns its id.
///
/// Formatted directories stay as they are. They must belong to `cluster_id`, if the user has set it.
pub(super) fn format_unless_formatted(
    config: &ServerConfig,
    cluster_id: Option<&str>,
) -> anyhow::Result<Option<String>> {
    let mut formatter = Formatter::for_config(config, cluster_id.unwrap_or(DEFAULT_CLUSTER_ID))
        .context("cannot format the log directories")?;
    let found = LogDirectories::read(&RealDisk, formatter.directories.iter().map(String::as_str));
    if !found.formatted.is_empty() || !found.failed.is_empty() {
        let expected = ExpectedNode { cluster_id, node_id: None };
        if let Err(error @ DirectoriesError::ClusterId { .. }) = found.verify(expected) {
            bail!("{error}. The volume belongs to another cluster: change CLUSTER_ID or the volume");
        }
        // The node reports other problems with them.
        return Ok(None);
    }
    if formatter.dynamic_quorum && config.process_roles.controller {
        check_only_controller(config)?;
        formatter.initial_controllers = Some(InitialControllers::standalone(config, random_uuid())?);
    }
    let now = Timestamp(SystemClock::new().now_ms());
    formatter
        .run(&RealDisk, now, &mut random_bytes, &mut |_| {})
        .context("cannot format the log directories")?;
    Ok(Some(formatter.cluster_id))
}

/// Fails unless the bootstrap servers are this node alone. A node that joins others must not become the only voter: it would found a
/// second cluster with the same id.
fn check_only_controller(config: &ServerConfig) -> anyhow::Result<()> {
    const REMEDY: &str = "KAFKA_CONTROLLER_QUORUM_VOTERS environment variable not set. With several controllers it must name all of \
                          them, such as 1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093";
    let [server] = &config.quorum_bootstrap_servers[..] else { bail!(REMEDY) };
    let advertised = &config.listeners.advertised_controller;
    let is_advertised =
        advertised.iter().any(|own| own.host.as_ref() == Some(&server.host) && own.port == server.port);
    let names = &config.listeners.controller_listener_names;
    let mut own = config.listeners.listeners.iter().filter(|own| names.contains(&own.listener.to_string()));
    let port = own.clone().next().map_or(server.port, |own| own.port);
    ensure!(
        is_advertised || (own.any(|own| own.port == server.port) && is_this_machine(&server.host)),
        "{REMEDY}; with this one alone, {}@localhost:{port}. KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS is {server}, which is not \
         this node",
        config.node_id
    );
    Ok(())
}

/// Whether all addresses of a host are this machine's own, which a socket can be bound to.
pub(crate) fn is_this_machine(host: &str) -> bool {
    let addresses: Vec<SocketAddr> = (host, 0).to_socket_addrs().into_iter().flatten().collect();
    let is_own = |address: &SocketAddr| address.ip().is_loopback() || UdpSocket::bind(address).is_ok();
    !addresses.is_empty() && addresses.iter().all(is_own)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: &str = "4L6g3nShT-eMCtK--X86sw";

    fn config(directory: &str, quorum: &str) -> ServerConfig {
        let text = format!(
            "process.roles=broker,controller\nnode.id=1\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\n\
             controller.listener.names=CONTROLLER\nlog.dirs={directory}\n{quorum}\n"
        );
        ServerConfig::from_properties("server.properties", text.as_bytes()).unwrap()
    }

    fn cluster_of(directory: &str) -> Option<String> {
        let found = LogDirectories::read(&RealDisk, [directory]);
        found.formatted.get(directory).and_then(|properties| properties.cluster_id.clone())
    }

    #[test]
    fn directory_keeps_its_cluster() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path().to_str().unwrap();
        let config = config(directory, "controller.quorum.voters=1@localhost:9093");
        let format = |cluster_id| format_unless_formatted(&config, cluster_id);
        assert_eq!(format(Some(CLUSTER)).unwrap().as_deref(), Some(CLUSTER));
        assert_eq!(format(None).unwrap(), None);
        assert_eq!(cluster_of(directory).as_deref(), Some(CLUSTER));
        let error = format!("{:#}", format(Some(DEFAULT_CLUSTER_ID)).unwrap_err());
        assert!(error.contains("change CLUSTER_ID or the volume") && error.contains(CLUSTER), "{error}");
    }

    #[test]
    fn several_controllers_need_voters() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path().to_str().unwrap();
        let format = |servers: &str| {
            let quorum = format!("controller.quorum.bootstrap.servers={servers}");
            format_unless_formatted(&config(directory, &quorum), None)
        };
        let error = format("a:9093,b:9093").unwrap_err().to_string();
        assert!(error.starts_with("KAFKA_CONTROLLER_QUORUM_VOTERS environment variable not set"), "{error}");
        for other in ["192.0.2.1:9093", "127.0.0.1:19093"] {
            let error = format(other).unwrap_err().to_string();
            assert!(
                error.contains("1@localhost:9093") && error.ends_with("which is not this node"),
                "{error}"
            );
        }
        assert_eq!(cluster_of(directory), None);
        format("127.0.0.1:9093").unwrap();
        assert_eq!(cluster_of(directory).as_deref(), Some(DEFAULT_CLUSTER_ID));
    }
}
