//! Listening sockets.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ottla_broker::gates::gate::Gate;
use ottla_broker::gates::limits::RefusedConnection;
use ottla_broker::request::Connection;
use ottla_broker::security::ListenerSecurity;
use ottla_config::{Endpoint, NetworkConfig};
use ottla_quorum::hosts::{self, SystemResolver};
use ottla_wire::api::Listener;
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tracing::{debug, info, warn};

use super::threads::{Accepted, IoThreads};

/// Pause after `accept` fails, since the cause (such as too many open files) may last a while.
const ACCEPT_RETRY: Duration = Duration::from_millis(50);

/// A socket that cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// The host has no address.
    #[error("listener {listener}: cannot look up host {host}: {source}")]
    Lookup {
        /// The listener.
        listener: String,
        /// The host.
        host: String,
        /// Why.
        source: io::Error,
    },
    /// Another program uses the port.
    #[error("listener {listener}: port {port} is in use by another program")]
    InUse {
        /// The listener.
        listener: String,
        /// The port.
        port: u16,
    },
    /// The operating system refuses.
    #[error("listener {listener}: cannot listen on {address}: {source}")]
    Bind {
        /// The listener.
        listener: String,
        /// The address.
        address: SocketAddr,
        /// Why.
        source: io::Error,
    },
}

/// A bound socket. It refuses connections until it [listens](Self::listen), so that an open port means a node that is ready.
#[derive(Debug)]
pub(crate) struct BoundSocket {
    /// The configured listener.
    pub(crate) endpoint: Arc<Endpoint>,
    /// Whether the listener is the broker's or the controller's.
    pub(crate) listener: Listener,
    /// The bound address, with the port that the operating system chose if the configured one is 0.
    pub(crate) address: SocketAddr,
    socket: Socket,
    backlog: i32,
}

/// Binds the port of a listener.
///
/// # Errors
///
/// If the host is unknown, the port is in use, or the operating system refuses.
pub(crate) fn bind(
    endpoint: &Endpoint,
    listener: Listener,
    network: &NetworkConfig,
) -> Result<BoundSocket, BindError> {
    let address = address_of(endpoint)?;
    let (socket, address) =
        bind_socket(address, network).map_err(|source| BindError::new(endpoint, address, source))?;
    let backlog = network.socket_listen_backlog_size;
    Ok(BoundSocket { endpoint: Arc::new(endpoint.clone()), listener, address, socket, backlog })
}

impl BoundSocket {
    /// Lets clients connect.
    ///
    /// # Errors
    ///
    /// If another program listens on the port by now, or the operating system refuses.
    pub(crate) fn listen(&self) -> Result<(), BindError> {
        let listening = self.socket.listen(self.backlog);
        listening.map_err(|source| BindError::new(&self.endpoint, self.address, source))
    }
}

impl BindError {
    fn new(endpoint: &Endpoint, address: SocketAddr, source: io::Error) -> Self {
        let listener = endpoint.listener.to_string();
        match source.kind() {
            io::ErrorKind::AddrInUse => Self::InUse { listener, port: address.port() },
            _ => Self::Bind { listener, address, source },
        }
    }
}

fn address_of(endpoint: &Endpoint) -> Result<SocketAddr, BindError> {
    let Some(host) = &endpoint.host else { return Ok(wildcard_address(endpoint.port)) };
    let mut address = hosts::address_of(host, &SystemResolver).map_err(|source| BindError::Lookup {
        listener: endpoint.listener.to_string(),
        host: host.clone(),
        source,
    })?;
    address.set_port(endpoint.port);
    Ok(address)
}

fn wildcard_address(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv6Addr::UNSPECIFIED, port))
}

/// Binds a socket, and returns it with its address. As in Java, the wildcard address of either IP version accepts clients of
/// both.
fn bind_socket(address: SocketAddr, network: &NetworkConfig) -> io::Result<(Socket, SocketAddr)> {
    if !address.ip().is_unspecified() {
        return try_bind(address, network);
    }
    match try_bind(wildcard_address(address.port()), network) {
        // The machine may have no IPv6.
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
            try_bind(SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port())), network)
        }
        opened => opened,
    }
}

fn try_bind(address: SocketAddr, network: &NetworkConfig) -> io::Result<(Socket, SocketAddr)> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(true)?;
    if let Ok(bytes @ 1..) = usize::try_from(network.socket_receive_buffer_bytes) {
        socket.set_recv_buffer_size(bytes)?;
    }
    socket.bind(&address.into())?;
    socket.set_nonblocking(true)?;
    let bound = socket.local_addr()?.as_socket().unwrap_or(address);
    Ok((socket, bound))
}

/// What a listening socket needs to accept connections and to hand them to the IO threads.
pub(crate) struct Entrance {
    /// Enforces the connection limits.
    pub(crate) gate: Arc<Gate>,
    /// The threads that serve the connections.
    pub(crate) threads: IoThreads,
    /// Size of the sockets' send buffers; none for the operating system's default.
    pub(crate) send_buffer_bytes: Option<usize>,
    /// How clients authenticate.
    pub(crate) security: Arc<ListenerSecurity>,
    /// Limits the refused connections that stay open until their delay is over.
    pub(crate) closing: Arc<Semaphore>,
}

/// The most refused connections that stay open until their delay is over.
pub(crate) const CLOSING_MAX: usize = 1000;

/// Accepts connections and hands them to the IO threads, until `stop` is true.
pub(crate) async fn accept(bound: BoundSocket, entrance: Entrance, mut stop: watch::Receiver<bool>) {
    let BoundSocket { endpoint, listener, socket, .. } = bound;
    let socket = match TcpListener::from_std(socket.into()) {
        Ok(socket) => socket,
        Err(error) => return warn!(listener = %endpoint.listener, %error, "cannot listen"),
    };
    let serving = async {
        loop {
            match socket.accept().await {
                Ok((stream, client_address)) => {
                    let connection = Connection::new(Arc::clone(&endpoint), listener, client_address);
                    entrance.admit(stream, Arc::new(connection)).await;
                }
                Err(error) => {
                    warn!(listener = %endpoint.listener, %error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_RETRY).await;
                }
            }
        }
    };
    tokio::select! {
        () = serving => {}
        _ = stop.wait_for(|stop| *stop) => {}
    }
}

impl Entrance {
    /// Waits until the limits allow the connection, then hands it to an IO thread.
    async fn admit(&self, stream: TcpStream, connection: Arc<Connection>) {
        let client = connection.client_address;
        let permit = match self.gate.admit(&connection).await {
            Ok(permit) => permit,
            Err(error) => {
                if let RefusedConnection::TooQuick { wait, .. } = error {
                    self.close_later(stream, wait);
                }
                return info!(%client, %error, "connection refused");
            }
        };
        self.set_options(&stream);
        match stream.into_std() {
            Ok(stream) => {
                let security = Arc::clone(&self.security);
                self.threads.hand_over(Accepted { stream, connection, permit, security }).await;
            }
            Err(error) => debug!(%client, %error, "connection failed before its first request"),
        }
    }

    /// Closes a connection after a delay, or at once if too many are waiting for that.
    fn close_later(&self, stream: TcpStream, wait: Duration) {
        if let Ok(permit) = Arc::clone(&self.closing).try_acquire_owned() {
            tokio::spawn(async move {
                tokio::time::sleep(wait).await;
                drop((stream, permit));
            });
        }
    }

    /// Errors are ignored: without an option a connection is slower, or stays open for longer after its client is lost.
    fn set_options(&self, stream: &TcpStream) {
        let socket = SockRef::from(stream);
        if let Some(bytes) = self.send_buffer_bytes {
            let _ = socket.set_send_buffer_size(bytes);
        }
        let _ = socket.set_keepalive(true);
        let _ = socket.set_tcp_nodelay(true);
    }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use ottla_broker::testing::Rig;
    use ottla_config::{ListenerName, SecurityProtocol};

    use super::*;

    fn endpoint(host: Option<&str>) -> Endpoint {
        Endpoint {
            listener: ListenerName::new("CLIENT").unwrap(),
            security_protocol: SecurityProtocol::Plaintext,
            host: host.map(str::to_owned),
            port: 0,
        }
    }

    #[test]
    fn wildcard_address_accepts_ipv4_and_ipv6() {
        let rig = Rig::new();
        let has_ipv6 = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok();
        for host in [None, Some("0.0.0.0"), Some("::")] {
            let socket = bind(&endpoint(host), Listener::Broker, &rig.broker.config.keys.network).unwrap();
            socket.listen().unwrap();
            let port = socket.address.port();
            TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
            assert_eq!(TcpStream::connect((Ipv6Addr::LOCALHOST, port)).is_ok(), has_ipv6, "{host:?}");
        }
    }

    #[test]
    fn bound_port_refuses_connections_until_listen() {
        let rig = Rig::new();
        let network = &rig.broker.config.keys.network;
        let mut endpoint = endpoint(Some("127.0.0.1"));
        let socket = bind(&endpoint, Listener::Broker, network).unwrap();
        let refused = TcpStream::connect(socket.address).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        socket.listen().unwrap();
        TcpStream::connect(socket.address).unwrap();

        endpoint.port = socket.address.port();
        let error = bind(&endpoint, Listener::Broker, network).unwrap_err().to_string();
        assert!(error.contains(&format!("port {} is in use", endpoint.port)), "{error}");
    }
}
