//! Runs a worker for built-in connectors, for any Kafka cluster. A node has one already.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use ottla_cli_frame::schemas::url_beside;
use ottla_cli_frame::{Arguments, Console, Stop, StopSignals, parse_pairs};
use ottla_client::admin::DescribeClusterOptions;
use ottla_client::{Admin, ClientConfig};
use ottla_connect::java::home::Home;
use ottla_connect::rest::{Rest, RestError};
use ottla_connect::runtime::{ALLOW_PRIVATE, HAND_OVER, Listener, WorkerConfig};
use ottla_connect::settings::Settings;
use ottla_connectors::RETAINED_LOGS;
use ottla_http::server::ALLOW_HOSTS;

use super::plugins_with;
use super::worker::{client_properties, java_setup, port, say_ready, warn_of_open_port};
use crate::tools::node::server::{LogOptions, OVERRIDE};

/// How long a server at the port may take to say what it is.
const PATIENCE: Duration = Duration::from_secs(30);

/// Runs until a signal. If the node already serves the port, there is nothing to do.
pub(super) async fn run(arguments: &Arguments, console: &mut Console<'_>, home: Home) -> Result<(), Stop> {
    let start = Instant::now();
    let port = port(arguments)?;
    LogOptions::new(arguments, console)?.with_default_level("warn").install(console)?;
    let client = client_properties(arguments)?;
    let config = ClientConfig::admin(&client).map_err(anyhow::Error::from)?;
    let node = arguments.find_node(&config).await?;
    let servers = client.get("bootstrap.servers").cloned().unwrap_or_default();
    let mut settings = Settings::of_local_worker(&servers, port);
    if let Some(node) = node {
        settings.set_registry(&url_beside(&node));
    }
    // Its REST API is on this machine only.
    settings.set(ALLOW_PRIVATE, "true");
    for (key, value) in client.into_iter().chain(parse_pairs(arguments.values(&OVERRIDE))) {
        settings.set(&key, &value);
    }
    let host =
        settings.rest_host().ok_or_else(|| anyhow!("listeners: only http://HOST:PORT is supported"))?;
    let mut listener = match Listener::bind(&host) {
        Err(error) if error.kind() == ErrorKind::AddrInUse => {
            return already_served(console, config, &host).await;
        }
        listener => listener.with_context(|| format!("cannot listen on {host}"))?,
    };
    if !listener.address().ip().is_loopback() {
        warn_of_open_port();
    }
    listener.allow_hosts(settings.value(ALLOW_HOSTS).unwrap_or_default());
    let machine = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let instance = format!("{machine}-{}", listener.address().port());
    let plugins = plugins_with(settings.value(ottla_config::Legacy::KEY).unwrap_or_default());
    let mut worker =
        WorkerConfig::new(settings.into_entries(), plugins, instance).map_err(anyhow::Error::from)?;
    worker.java = Some(java_setup(arguments, console, home)?);
    worker.retained_logs = RETAINED_LOGS;
    let mut signals = StopSignals::listen().context("cannot install signal handlers")?;
    let server = listener.serve(worker).context("cannot start the worker")?;
    say_ready(console, &host, start.elapsed());
    signals.next().await;
    drop(server);
    Ok(())
}

/// Has the worker of a node leave its port and its connectors to Apache's, if there is one at this address.
pub(super) async fn take_over(
    host: &str,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let Some(served) = cluster_of(host).await else { return Ok(()) };
    let rest = Rest::new(host);
    let config = ClientConfig::admin(&client_properties(arguments)?).map_err(anyhow::Error::from)?;
    if cluster_id(config).await != Some(served) {
        // Apache's worker would not go on with connectors of another cluster.
        let connectors = rest.exchange("GET", "/connectors", None, PATIENCE).await;
        if !connectors.is_ok_and(|connectors| connectors.as_array().is_some_and(Vec::is_empty)) {
            return Err(of_another_cluster(host));
        }
    }
    // The answer may be lost, since the worker ends at once.
    if let Err(RestError::Refused { status, message }) =
        rest.exchange("POST", HAND_OVER, None, PATIENCE).await
    {
        return Err(anyhow!(refusal_to_hand_over(status, &message)).into());
    }

    writeln!(
        console.out(),
        "The node hands its connectors over to Apache's worker until the node restarts."
    )?;
    console.flush()?;
    let limit = Instant::now() + PATIENCE;
    while TcpListener::bind(host).is_err() {
        if Instant::now() > limit {
            return Err(anyhow!(
                "the node still serves Kafka Connect at {host}: start it with --override ottla.connect.listener=, or choose another \
                 port with --port"
            )
            .into());
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

fn refusal_to_hand_over(status: u16, message: &str) -> String {
    let login = if matches!(status, 401 | 403) {
        "run this command as an administrator of the cluster, or "
    } else {
        ""
    };
    format!(
        "the node's built-in Connect worker uses this port, and refused to hand its connectors over to Apache's worker: {}; \
         {login}choose another port with --port",
        message.trim_end_matches('.')
    )
}

fn of_another_cluster(host: &str) -> Stop {
    anyhow!("{host} serves Kafka Connect for another cluster: choose another port with --port").into()
}

/// The cluster of this client.
async fn cluster_id(config: ClientConfig) -> Option<String> {
    let cluster = Admin::new(config).describe_cluster(DescribeClusterOptions::default()).await;
    cluster.ok()?.cluster_id
}

/// The cluster of the worker at this address, if it is one of ours.
async fn cluster_of(host: &str) -> Option<String> {
    let found = Rest::new(host).exchange("GET", "/", None, PATIENCE).await.ok()?;
    (found["commit"] == "ottla").then(|| found["kafka_cluster_id"].as_str().unwrap_or_default().to_owned())
}

/// Old instructions start a worker beside the node: it runs within the node now.
async fn already_served(console: &mut Console<'_>, config: ClientConfig, host: &str) -> Result<(), Stop> {
    let wanted = cluster_id(config).await;
    match cluster_of(host).await {
        Some(cluster) if wanted.as_ref() == Some(&cluster) => {
            writeln!(
                console.out(),
                "Kafka Connect is already served at http://{host}. Create a connector with: ottla connector create"
            )?;
            Ok(())
        }
        Some(_) => Err(of_another_cluster(host)),
        None => Err(anyhow!("another program listens on {host}: choose another port with --port").into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_permission_asks_for_an_administrator() {
        assert!(refusal_to_hand_over(403, "denied").contains("denied; run this command as an administrator"));
        assert!(
            refusal_to_hand_over(409, "encrypted.").ends_with("encrypted; choose another port with --port")
        );
    }
}
