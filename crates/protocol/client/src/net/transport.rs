//! How connections are opened: over TCP, or in memory for tests.

use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;

use ottla_link::{ConnectionError, SocketOptions, Transport, open, resolve};

use crate::config::{Address, ClientConfig};

/// A future that opens a connection.
pub(crate) type Connecting<'a> =
    Pin<Box<dyn Future<Output = Result<Box<dyn Transport>, ConnectionError>> + Send + 'a>>;

/// A future that looks up the IP addresses of a host.
pub(crate) type Resolving<'a> =
    Pin<Box<dyn Future<Output = Result<Vec<SocketAddr>, ConnectionError>> + Send + 'a>>;

/// Opens connections to nodes. The caller limits the time.
pub(crate) trait Connector: Send + Sync {
    /// Looks up the IP addresses of a host, in the order in which to try them.
    fn resolve<'a>(&'a self, host: &'a Address) -> Resolving<'a>;

    /// Opens a connection.
    fn connect<'a>(&'a self, target: SocketAddr, config: &'a ClientConfig) -> Connecting<'a>;
}

/// Connects over TCP.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Tcp;

impl Connector for Tcp {
    fn resolve<'a>(&'a self, host: &'a Address) -> Resolving<'a> {
        Box::pin(resolve(&host.host, host.port))
    }

    fn connect<'a>(&'a self, target: SocketAddr, config: &'a ClientConfig) -> Connecting<'a> {
        let options = SocketOptions {
            send_buffer_bytes: config.send_buffer_bytes,
            receive_buffer_bytes: config.receive_buffer_bytes,
        };
        Box::pin(open(target, options))
    }
}
