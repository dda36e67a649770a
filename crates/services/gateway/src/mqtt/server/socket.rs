//! The socket of a client, with the bytes that wait in each direction.

use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use ottla_http::server::Connection;
use ottla_mqtt::codec::{Packet, Version};
use tokio::io::{AsyncRead as _, AsyncWrite as _, AsyncWriteExt as _, ReadBuf};
use tokio::time::timeout;

use crate::mqtt::{Origins, Transport};

/// Bytes that wait for the client, above which nothing more is made for it.
const OUTPUT_MAX: usize = 64 << 10;

/// Bytes that are read at a time.
const READ_BYTES: usize = 8 << 10;

/// How long a client may take to read the last packet and close.
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct Socket {
    connection: Connection,
    transport: Transport,
    /// The client's packets.
    pub(super) input: BytesMut,
    output: BytesMut,
    needs_flush: bool,
}

/// What has happened on a socket.
pub(super) enum Event {
    /// Bytes of packets have arrived, or bytes have been sent.
    Progress,
    /// Bytes have arrived that belong to no packet.
    Overhead,
    /// The client has closed the connection, or has broken the rules of WebSocket in this way.
    Closed(Option<String>),
}

impl Socket {
    pub(super) fn new(connection: Connection) -> Self {
        let (input, output) = (BytesMut::new(), BytesMut::new());
        Self { connection, transport: Transport::default(), input, output, needs_flush: false }
    }

    /// Whether the client keeps up with what is sent to it.
    pub(super) fn has_room(&self) -> bool {
        self.output.len() + self.connection.spilled_bytes() < OUTPUT_MAX
    }

    /// Whether all that was sent has left the buffer.
    pub(super) fn is_drained(&self) -> bool {
        self.output.is_empty()
    }

    pub(super) fn send(&mut self, packet: &Packet, version: Version) {
        self.transport.send(packet, version, &mut self.output);
    }

    /// Sends what waits, and reads if `reads` is set. Dropping this loses nothing.
    pub(super) async fn exchange(&mut self, reads: bool, origins: &Origins) -> Event {
        poll_fn(|context| {
            if (!self.output.is_empty() || self.needs_flush)
                && let Poll::Ready(written) = self.poll_write(context)
            {
                return Poll::Ready(written.map_or(Event::Closed(None), |()| Event::Progress));
            }
            if reads { self.poll_read(context, origins) } else { Poll::Pending }
        })
        .await
    }

    /// While nothing arrives, an idle connection needs no memory for it.
    fn poll_read(&mut self, context: &mut Context<'_>, origins: &Origins) -> Poll<Event> {
        // Only now, since the packets before the end had to be handled first.
        if self.transport.has_ended() {
            return Poll::Ready(Event::Closed(self.transport.problem().map(str::to_owned)));
        }
        let mut bytes = [MaybeUninit::uninit(); READ_BYTES];
        let mut buffer = ReadBuf::uninit(&mut bytes);
        let read = ready!(Pin::new(&mut self.connection).poll_read(context, &mut buffer));
        if read.is_err() || buffer.filled().is_empty() {
            return Poll::Ready(Event::Closed(None));
        }
        let length = self.input.len();
        self.transport.receive(buffer.filled(), origins, &mut self.input, &mut self.output);
        Poll::Ready(if self.input.len() > length { Event::Progress } else { Event::Overhead })
    }

    /// Writes as much as the socket takes, or flushes once all is written.
    fn poll_write(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.output.is_empty() {
            ready!(Pin::new(&mut self.connection).poll_flush(context))?;
            self.needs_flush = false;
        } else {
            let written = ready!(Pin::new(&mut self.connection).poll_write(context, &self.output))?;
            self.output.advance(written);
            self.needs_flush = true;
            if self.output.is_empty() {
                // Gives the memory back.
                self.output = BytesMut::new();
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Sends what is left, and waits until the client has closed: a socket that is closed with unread bytes loses what was sent last.
    pub(super) async fn close(mut self) {
        self.transport.close(&mut self.output);
        let goodbye = async {
            self.connection.write_all_buf(&mut self.output).await?;
            self.connection.shutdown().await?;
            tokio::io::copy(&mut self.connection, &mut tokio::io::sink()).await
        };
        // The client may be gone already.
        let _ = timeout(GOODBYE_TIMEOUT, goodbye).await;
    }
}
