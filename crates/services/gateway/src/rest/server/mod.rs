//! The listener of the REST proxy, which produces and consumes for callers that speak only HTTP.

mod answer;
mod codec;
mod feed;
mod instance_calls;
mod instances;
mod peers;
mod produce;
mod proxy;
mod reader;
mod stream;
mod tickets;
mod topics;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use ottla_http::server::{ConnectionOptions, Guard, Listener, Running, Service, Threads};
use ottla_service::ServiceContext;
use tokio::sync::watch;

use self::instances::Instances;
use self::proxy::Proxy;
use crate::rest::pages::Pages;
use crate::shared::clients::Clients;
use crate::shared::{CLOSE_TIMEOUT, NICENESS, add_metrics};

/// Connections at the same time, streams included; others wait.
const CONNECTIONS_MAX: usize = 2048;

/// The longest time for a request. Streams send something more often.
const EXCHANGE_MAX: Duration = Duration::from_secs(90);

/// A REST proxy.
pub struct RestConfig {
    /// The cluster, and what the port takes.
    pub context: ServiceContext,
    /// Origins of web pages that may call the proxy, separated by commas. With [`LOCAL_PAGES`](crate::rest::LOCAL_PAGES) among them,
    /// all pages of this machine may read streams.
    pub allowed_origins: String,
    /// Which stars in the key of a stream are wildcards.
    pub stars: crate::rest::Stars,
}

impl Service for RestConfig {
    const THREADS: Threads = Threads { name: "rest-proxy", workers: 0, stack_bytes: 1 << 20 };
    const NICENESS: i32 = NICENESS;

    fn connections(&self) -> ConnectionOptions {
        ConnectionOptions {
            count_max: Some(CONNECTIONS_MAX),
            tls: self.context.tls.clone(),
            exchange_max: Some(EXCHANGE_MAX),
            keepalive: true,
            memory_pressure: Some(self.context.cluster.memory().pressure()),
        }
    }

    fn guard(&self) -> Option<Guard> {
        let origins = Pages::new(&self.allowed_origins).for_guard();
        // Reading the records of a consumer instance moves its position.
        Some(Guard { refuses_links: true, origins: Some(origins), ..self.context.guard() })
    }

    fn run(self, listener: Listener, mut stopped: watch::Receiver<bool>) -> Running {
        Box::pin(async move {
            let clients = Clients::new(&self.context.cluster, "rest-proxy");
            let proxy =
                Arc::new(Proxy::new(self.context, clients, Pages::new(&self.allowed_origins), self.stars));
            add_metrics(&proxy.context.metrics, &proxy.instances, Instances::samples);
            let routes = Router::new().fallback(answer::answer).with_state(Arc::clone(&proxy));
            if let Err(error) = listener.answer(proxy.context.counted(routes), stopped.clone()).await {
                tracing::error!(%error, "the REST proxy has stopped");
                let _ = stopped.wait_for(|stopped| *stopped).await;
            }
            proxy.instances.close(CLOSE_TIMEOUT).await;
            proxy.clients.producer.close(CLOSE_TIMEOUT).await;
        })
    }
}
