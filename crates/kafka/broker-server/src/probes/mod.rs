//! HTTP probes for Kubernetes, load balancers and Strimzi's operator. They need no login and name no topic.
//!
//! The ports open before the logs are loaded and have threads of their own, so that a long recovery is not taken for a
//! hanging process. [`readiness`] decides what `/ready` answers.

mod readiness;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use ottla_broker::security::{SecurityError, probes_tls};
use ottla_config::ServerConfig;
use ottla_http::server::{ConnectionOptions, Listener, Running, Server, Service, Threads};
use ottla_quorum::ControllerHandle;
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_tls::rustls;
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::watch;
use tracing::warn;

use self::readiness::{NotReady, Readiness};

/// A port of the probes cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum ProbesError {
    /// The operating system refuses.
    #[error("cannot listen on {address} for probes (ottla.probes.listener): {source}")]
    Listen {
        /// The address in the configuration.
        address: String,
        /// The cause.
        source: io::Error,
    },
    /// The key store or trust store of a port with TLS cannot be used.
    #[error(transparent)]
    Tls(#[from] SecurityError),
}

/// How far a node is between its start and its end.
#[derive(Clone)]
pub(crate) enum Phase {
    /// It reads its metadata.
    Starting,
    /// It loads its logs; so many remain, as far as is known.
    Loading { remaining_logs: usize },
    /// It waits until the controller admits it.
    Registering,
    /// It serves clients.
    Running { metadata: Arc<MetadataCache>, controller: ControllerHandle },
    /// It hands over its partitions.
    Stopping,
}

/// The open ports. They close when this is dropped.
pub(crate) struct Probes {
    status: Arc<Status>,
    _servers: Vec<Server>,
}

struct Status {
    node_id: i32,
    is_broker: bool,
    phase: Mutex<Phase>,
    readiness: Mutex<Readiness>,
}

impl Probes {
    /// Opens the ports of `ottla.probes.listener`, if there are any.
    pub(crate) fn open(config: &ServerConfig) -> Result<Self, ProbesError> {
        let status = Arc::new(Status {
            node_id: config.node_id,
            is_broker: config.process_roles.broker,
            phase: Mutex::new(Phase::Starting),
            readiness: Mutex::default(),
        });
        let mut servers = Vec::new();
        let listed = config.keys.metrics.ottla_probes_listener.as_deref().unwrap_or_default();
        for written in listed.split(',').map(str::trim).filter(|written| !written.is_empty()) {
            let (address, tls) = match written.strip_prefix("https://") {
                Some(address) => (address, Some(probes_tls(config)?)),
                None => (written.strip_prefix("http://").unwrap_or(written), None),
            };
            let serve = |mut listener: Listener| {
                listener.allow_hosts(&config.http_hosts());
                listener.serve(Port { status: Arc::clone(&status), tls })
            };
            let server = Listener::bind(address).and_then(serve);
            servers
                .push(server.map_err(|source| ProbesError::Listen { address: written.to_owned(), source })?);
        }
        Ok(Self { status, _servers: servers })
    }

    pub(crate) fn enter(&self, phase: Phase) {
        *self.status.phase.lock() = phase;
    }
}

impl Status {
    fn check(&self) -> Result<(), NotReady> {
        let phase = self.phase.lock().clone();
        let (metadata, controller) = match phase {
            Phase::Starting | Phase::Loading { .. } => return Err(NotReady::Loading),
            Phase::Registering => return Err(NotReady::Unregistered),
            Phase::Stopping => return Err(NotReady::Stopping),
            Phase::Running { metadata, controller } => (metadata, controller),
        };
        let mut readiness = self.readiness.lock();
        if self.is_broker {
            return readiness.of_broker(&metadata.image(), self.node_id, controller.broker_epoch());
        }
        let committed = controller.active().map(|_| metadata.quorum().high_watermark);
        readiness.of_controller(metadata.applied(), committed)
    }
}

struct Port {
    status: Arc<Status>,
    tls: Option<Arc<rustls::ServerConfig>>,
}

impl Service for Port {
    const THREADS: Threads = Threads { name: "ottla-probes", workers: 0, stack_bytes: 2 << 20 };

    fn connections(&self) -> ConnectionOptions {
        ConnectionOptions {
            memory_pressure: None,
            count_max: Some(64),
            tls: self.tls.clone(),
            keepalive: true,
            exchange_max: Some(Duration::from_secs(10)),
        }
    }

    fn run(self, listener: Listener, stopped: watch::Receiver<bool>) -> Running {
        let mut routes = Router::new().route("/live", get(async || "live\n")).route("/ready", get(ready));
        // Strimzi calls the routes of its agent with a slash at the end.
        for end in ["", "/"] {
            routes = routes.route(&format!("/v1/ready{end}"), get(is_running));
            routes = routes.route(&format!("/v1/broker-state{end}"), get(broker_state));
        }
        Box::pin(async move {
            if let Err(error) = listener.answer(routes.with_state(self.status), stopped).await {
                warn!(%error, "the health probe endpoint has failed");
            }
        })
    }
}

async fn ready(State(status): State<Arc<Status>>) -> (StatusCode, String) {
    match status.check() {
        Ok(()) => (StatusCode::OK, "ready\n".to_owned()),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {reason}\n")),
    }
}

/// Strimzi's operator waits for in-sync replicas itself, and asks only whether the node has started.
async fn is_running(State(status): State<Arc<Status>>) -> StatusCode {
    match *status.phase.lock() {
        Phase::Running { .. } | Phase::Stopping => StatusCode::NO_CONTENT,
        Phase::Starting | Phase::Loading { .. } | Phase::Registering => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// The numbers are those of Kafka's `BrokerState`.
async fn broker_state(State(status): State<Arc<Status>>) -> Response {
    let state = match *status.phase.lock() {
        Phase::Starting | Phase::Registering => json!({"brokerState": 1}),
        // The operator requires both numbers. Segments are not counted in advance, but each log has at least one.
        Phase::Loading { remaining_logs } => json!({
            "brokerState": 2,
            "recoveryState": {"remainingLogsToRecover": remaining_logs, "remainingSegmentsToRecover": remaining_logs},
        }),
        Phase::Running { .. } => json!({"brokerState": 3}),
        Phase::Stopping => json!({"brokerState": 6}),
    };
    ([(header::CONTENT_TYPE, "application/json")], state.to_string()).into_response()
}
