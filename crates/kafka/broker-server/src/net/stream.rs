//! A client's socket, encrypted or not.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;

use futures_util::FutureExt;
use ottla_tls::rustls::ServerConfig;
use ottla_tls::rustls::pki_types::CertificateDer;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use super::frame::Incoming;
use super::outgoing::{Outgoing, WriteError};
use super::tls::{TlsFailure, TlsSession};

/// A client's socket, encrypted or not.
pub(super) struct Stream {
    socket: TcpStream,
    tls: Option<Box<TlsSession>>,
}

impl Stream {
    pub(super) fn plain(socket: TcpStream) -> Self {
        Self { socket, tls: None }
    }

    /// Switches to TLS, before any byte is read or written.
    pub(super) fn encrypt(&mut self, config: Arc<ServerConfig>) -> Result<(), TlsFailure> {
        self.tls = Some(Box::new(TlsSession::new(config)?));
        Ok(())
    }

    /// Whether the TLS handshake is done, if there is one.
    pub(super) fn is_established(&self) -> bool {
        self.tls.as_ref().is_none_or(|tls| tls.is_established())
    }

    /// The client's certificate, if it sent one.
    pub(super) fn client_certificate(&self) -> Option<&CertificateDer<'static>> {
        self.tls.as_ref()?.client_certificate()
    }

    /// Waits until there are bytes to read. Only one task may wait, which takes fewer steps than [`TcpStream::readable`].
    pub(super) async fn readable(&self) -> io::Result<()> {
        poll_fn(|context| self.socket.poll_read_ready(context)).await
    }

    /// Waits until the socket takes bytes. Only one task may wait.
    pub(super) async fn writable(&self) -> io::Result<()> {
        poll_fn(|context| self.socket.poll_write_ready(context)).await
    }

    /// Reads the bytes that have arrived. Returns false if the client has closed the connection.
    pub(super) fn read(&mut self, incoming: &mut Incoming) -> io::Result<Result<bool, TlsFailure>> {
        let Some(room) = incoming.room() else { return Ok(Ok(true)) };
        match &mut self.tls {
            None => {
                // Unlike `try_read_buf`, this treats the socket as drained once it returns less than there is room for, which
                // saves the call that would find nothing.
                let space = room.capacity() - room.len();
                let Some(read) = self.socket.read_buf(room).now_or_never() else { return Ok(Ok(true)) };
                let read = read?;
                incoming.note_read(read, space);
                Ok(Ok(read > 0))
            }
            Some(tls) => tls.read(&mut self.socket, |bytes| room.extend_from_slice(bytes)),
        }
    }

    /// Writes until the socket takes no more, or other connections must have their turn. Returns whether all is written.
    pub(super) fn write(&mut self, outgoing: &mut Outgoing) -> Result<bool, WriteError> {
        match &mut self.tls {
            None => outgoing.write(&self.socket),
            Some(tls) => tls.write(&self.socket, outgoing),
        }
    }
}
