//! Serves the console: HTTP, sign-in and sessions, and the values for graphs.

pub(crate) mod access;
mod assets;
pub(crate) mod audit;
mod clusters;
mod config;
pub(crate) mod error;
pub(crate) mod group_view;
mod guard;
mod http;
pub(crate) mod lines;
mod mcp;
mod metrics;
mod oidc;
pub(crate) mod ports;
mod sample_peers;
mod sampler;
pub(crate) mod sessions;
mod traffic;
pub(crate) mod view;
pub(crate) mod visibility;

use ottla_http::server::{ConnectionOptions, Guard, Running, Service, Threads};
use tokio::sync::watch;

pub use crate::core::map_tiles::MapTiles;
pub use crate::core::masks::{InvalidMasks, Masks};
pub use crate::core::roles::{InvalidRoles, Role, Roles};
pub use config::{
    AclDefaults, ClusterConfig, HostNode, NodeService, OtherCluster, ReadSamples, ServerConfig, ServicePort,
    ServicePorts, SignIn,
};
pub use mcp::serve_mcp;
pub use oidc::OidcConfig;
pub use ottla_http::server::{Listener, Server, Standby};

/// Connections at the same time; a browser opens up to six.
const CONNECTIONS_MAX: usize = 256;

/// The server does not wait for Kafka: requests do.
impl Service for ServerConfig {
    const THREADS: Threads = Threads {
        name: "console",
        // A search in many records leaves the other thread to the other pages.
        workers: 2,
        // Schemas may be deeply nested.
        stack_bytes: 64 << 20,
    };

    fn connections(&self) -> ConnectionOptions {
        let tls = self.tls.clone();
        ConnectionOptions { count_max: Some(CONNECTIONS_MAX), tls, ..ConnectionOptions::default() }
    }

    fn guard(&self) -> Option<Guard> {
        // The pages of other clusters may have no sign-in of their own.
        let has_login = matches!(self.sign_in, SignIn::Sasl(_)) && self.others.is_empty();
        Some(Guard { has_login, ..Guard::default() })
    }

    fn run(self, listener: Listener, stopped: watch::Receiver<bool>) -> Running {
        Box::pin(async move {
            if let Err(error) = http::serve(self, listener, stopped).await {
                tracing::error!(%error, "the console has stopped");
            }
        })
    }
}
