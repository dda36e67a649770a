//! The listeners. The one for webhooks is here: it keeps its settings in a topic and writes events as the node's own client. [`rest`] has
//! the other one.

mod answer;
mod bodies;
mod clients;
mod delivery;
mod endpoint;
mod gateway;
mod log_limit;
pub mod mqtt;
mod passwords;
mod recall;
mod reports;
pub mod rest;
mod settings_reader;

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_lc_rs::rand;
use axum::Router;
use ottla_http::server::{ConnectionOptions, Guard, Service, Threads};
use tokio::sync::watch;
use tokio_rustls::rustls;

pub use ottla_http::server::{Listener, Server, Standby};

use crate::HostNode;
use crate::server::clients::Clients;
use crate::server::gateway::Gateway;
use crate::webhook::Proxies;

/// Connections at the same time; others wait.
const CONNECTIONS_MAX: usize = 1024;

/// The longest time for a request: 10 s for its body and as long for the answer, with room for its head.
const EXCHANGE_MAX: Duration = Duration::from_secs(30);

/// On a busy machine, Kafka's clients come first: strangers may flood the listeners here.
const NICENESS: i32 = 10;

/// How long reports may take when the server stops.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// A listener for webhooks.
pub struct ServerConfig {
    /// The cluster's nodes, as `HOST:PORT` separated by commas.
    pub bootstrap_servers: String,
    /// The node that this server runs in.
    pub node: Arc<dyn HostNode>,
    /// The node's id.
    pub node_id: i32,
    /// Encrypts every connection.
    pub tls: Option<Arc<rustls::ServerConfig>>,
    /// Proxies in front of the listener.
    pub proxies: Proxies,
    /// Gets each file that has the secret of a webhook.
    pub protect_file: ProtectFile,
}

/// Keeps other parts of the node from showing a file.
pub type ProtectFile = Box<dyn Fn(&str) + Send + Sync>;

impl Service for ServerConfig {
    const THREADS: Threads = Threads { name: "webhooks", workers: 0, stack_bytes: 1 << 20 };
    const NICENESS: i32 = NICENESS;

    fn connections(&self) -> ConnectionOptions {
        ConnectionOptions {
            count_max: Some(CONNECTIONS_MAX),
            tls: self.tls.clone(),
            exchange_max: Some(EXCHANGE_MAX),
            ..ConnectionOptions::default()
        }
    }

    /// Senders call it by a public name, also through a tunnel to this machine, and each request has a signature or a token.
    /// A webhook without either refuses browsers by itself.
    fn guard(&self) -> Option<Guard> {
        None
    }

    async fn run(self, listener: Listener, mut stopped: watch::Receiver<bool>) {
        let clients = match Clients::new(&*self.node, &self.bootstrap_servers, "webhooks") {
            Ok(clients) => clients,
            Err(problem) => {
                tracing::error!(problem, "webhooks are off: the node cannot log in to its own cluster");
                return;
            }
        };
        let protocol = if self.tls.is_some() { "https" } else { "http" };
        let url = format!("{protocol}://{}", listener.address());
        let is_local = listener.address().ip().is_loopback();
        let gateway = Arc::new(Gateway::new(self, clients, is_local));
        tokio::spawn(settings_reader::follow(Arc::clone(&gateway), url));
        tokio::spawn(reports::write(Arc::clone(&gateway)));
        let routes = Router::new().fallback(answer::answer).with_state(Arc::clone(&gateway));
        if let Err(error) = listener.answer(routes, stopped.clone()).await {
            tracing::error!(%error, "the listener for webhooks has stopped");
            let _ = stopped.wait_for(|stopped| *stopped).await;
        }
        reports::withdraw_listener(&gateway).await;
        gateway.clients.producer.close(CLOSE_TIMEOUT).await;
    }
}

/// So many random bytes as hexadecimal digits.
fn random_text<const N: usize>() -> String {
    let mut bytes = [0; N];
    // It fails only if the operating system has no random numbers, and then TLS does not work either.
    let _ = rand::fill(&mut bytes);
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Wall-clock time in milliseconds from 1970.
fn now_ms() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_millis()).unwrap_or(i64::MAX)
}
