//! The listener for webhooks. It reads their settings from a topic, and writes events as the node's own client.

mod answer;
mod delivery;
mod endpoint;
mod management;
mod recall;
mod reports;
mod settings_reader;
mod webhooks;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use ottla_http::server::{ConnectionOptions, Guard, Listener, Running, Service, Threads};
use ottla_service::ServiceContext;
use tokio::sync::watch;

pub use self::management::management_routes;
use self::webhooks::Webhooks;
use crate::shared::clients::Clients;
use crate::shared::{CLOSE_TIMEOUT, NICENESS, add_metrics};
use crate::webhook::Proxies;

/// Connections at the same time; others wait.
const CONNECTIONS_MAX: usize = 1024;

/// The longest time for a request: 10 s for its body and as long for the answer, with room for its head.
const EXCHANGE_MAX: Duration = Duration::from_secs(30);

/// A listener for webhooks.
pub struct WebhookConfig {
    /// The cluster, and what the port takes.
    pub context: ServiceContext,
    /// Proxies in front of the listener.
    pub proxies: Proxies,
    /// Gets each file that has the secret of a webhook.
    pub protect_file: ProtectFile,
}

/// Keeps other parts of the node from showing a file.
pub type ProtectFile = Box<dyn Fn(&str) + Send + Sync>;

impl Service for WebhookConfig {
    const THREADS: Threads = Threads { name: "webhooks", workers: 0, stack_bytes: 1 << 20 };
    const NICENESS: i32 = NICENESS;

    fn connections(&self) -> ConnectionOptions {
        ConnectionOptions {
            memory_pressure: None,
            count_max: Some(CONNECTIONS_MAX),
            tls: self.context.tls.clone(),
            exchange_max: Some(EXCHANGE_MAX),
            ..ConnectionOptions::default()
        }
    }

    /// Senders call it by a public name, also through a tunnel to this machine, and each request has a signature or a token.
    /// A webhook without either refuses browsers by itself.
    fn guard(&self) -> Option<Guard> {
        None
    }

    fn run(self, listener: Listener, mut stopped: watch::Receiver<bool>) -> Running {
        Box::pin(async move {
            let clients = Clients::new(&self.context.cluster, "webhooks");
            let context = self.context.clone();
            let url = url(&context, listener.address());
            let is_local = listener.address().ip().is_loopback();
            let webhooks = Arc::new(Webhooks::new(self, clients, is_local));
            add_metrics(&context.metrics, &webhooks, Webhooks::samples);
            tokio::spawn(settings_reader::follow(Arc::clone(&webhooks), url));
            tokio::spawn(reports::write(Arc::clone(&webhooks)));
            let routes = Router::new().fallback(answer::answer).with_state(Arc::clone(&webhooks));
            if let Err(error) = listener.answer(context.counted(routes), stopped.clone()).await {
                tracing::error!(%error, "the webhook listener has stopped");
                let _ = stopped.wait_for(|stopped| *stopped).await;
            }
            reports::withdraw_listener(&webhooks).await;
            webhooks.clients.producer.close(CLOSE_TIMEOUT).await;
        })
    }
}

/// The URL of the listener, by a name that other machines resolve and that its certificate can have.
fn url(context: &ServiceContext, address: SocketAddr) -> String {
    match &context.advertised_host {
        Some(host) => format!("{}://{host}:{}", context.scheme(), address.port()),
        None => format!("{}://{address}", context.scheme()),
    }
}
