//! Serves the registry over HTTP, stores its records in the topic `_schemas`, and elects a leader among registries that share the topic.

mod config;
mod election;
mod forward;
mod http;
mod protection;
mod state_lock;
mod store;
pub(crate) mod topic;

use std::sync::Arc;

use ottla_http::server::{ConnectionOptions, Guard, Running, Service, Threads};
use tokio::sync::watch;

pub use config::{ServerConfig, ServerConfigError, Storage, TopicConfig};
pub use ottla_http::server::{Listener, Server, Standby};
use store::Store;

/// The server does not wait for Kafka: requests wait until the registry has read its topic.
impl Service for ServerConfig {
    const THREADS: Threads = Threads {
        name: "schema-registry",
        // Work that takes long leaves this thread to other requests, see `Store::work`.
        workers: 1,
        // Schemas may be deeply nested.
        stack_bytes: 64 << 20,
    };

    fn connections(&self) -> ConnectionOptions {
        ConnectionOptions { tls: self.context.tls.clone(), ..ConnectionOptions::default() }
    }

    fn guard(&self) -> Option<Guard> {
        Some(self.context.guard())
    }

    fn run(self, listener: Listener, stopped: watch::Receiver<bool>) -> Running {
        Box::pin(async move {
            let store = match Store::start(&self, listener.address(), stopped.clone()) {
                Ok(store) => Arc::new(store),
                Err(error) => return tracing::error!(%error, "the schema registry cannot reach Kafka"),
            };
            let measured = Arc::downgrade(&store);
            self.context
                .metrics
                .add(move || measured.upgrade().map(|store| store.samples()).unwrap_or_default());
            let answered = listener.answer(http::routes(Arc::clone(&store), self.context), stopped).await;
            store.close().await;
            if let Err(error) = answered {
                tracing::error!(%error, "the schema registry has stopped");
            }
        })
    }
}
