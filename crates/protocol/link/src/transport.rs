//! The byte streams of connections.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

pub use ottla_http::Transport;
use tokio::net::{TcpSocket, TcpStream, lookup_host};

use crate::error::ConnectionError;

/// Sizes of a socket's buffers. The operating system chooses missing ones.
#[derive(Debug, Clone, Copy, Default)]
pub struct SocketOptions {
    /// Bytes of the send buffer.
    pub send_buffer_bytes: Option<usize>,
    /// Bytes of the receive buffer.
    pub receive_buffer_bytes: Option<usize>,
}

/// Looks up the addresses of a host, in the order in which to try them.
///
/// # Errors
///
/// The host has none, or no name server answers.
pub async fn resolve(host: &str, port: u16) -> Result<Vec<SocketAddr>, ConnectionError> {
    let resolve_error = |error| ConnectionError::Resolve { host: host.to_owned(), error: Arc::new(error) };
    let mut targets: Vec<_> = lookup_host((host, port)).await.map_err(resolve_error)?.collect();
    // IPv4 first, as in Java: nodes listen on 127.0.0.1 more often than on ::1.
    targets.sort_by_key(SocketAddr::is_ipv6);
    Ok(targets)
}

/// Opens a stream over TCP. The caller limits the time.
///
/// # Errors
///
/// Nothing listens there, or the host cannot be reached.
pub async fn open(target: SocketAddr, options: SocketOptions) -> Result<Box<dyn Transport>, ConnectionError> {
    let connect_error =
        |error| ConnectionError::Connect { address: target.to_string(), error: Arc::new(error) };
    let stream = open_socket(target, options).await.map_err(connect_error)?;
    Ok(Box::new(stream))
}

async fn open_socket(target: SocketAddr, options: SocketOptions) -> io::Result<TcpStream> {
    let socket = if target.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    socket.set_keepalive(true)?;
    let size = |bytes: usize| u32::try_from(bytes).unwrap_or(u32::MAX);
    if let Some(bytes) = options.send_buffer_bytes {
        socket.set_send_buffer_size(size(bytes))?;
    }
    if let Some(bytes) = options.receive_buffer_bytes {
        socket.set_recv_buffer_size(size(bytes))?;
    }
    let stream = socket.connect(target).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}
