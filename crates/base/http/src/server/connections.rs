//! The connections of an HTTP server: how many there may be at a time, and whether they are encrypted.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::extract::connect_info::Connected;
use axum::serve::{IncomingStream, Listener};
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, Sleep, sleep, timeout};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{TlsAcceptor, rustls};

use super::places::{Place, PlaceKey, Places};
use super::stalls::{MemoryPressure, StallWatch};

/// How long a TLS handshake may take.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The kernel would otherwise buffer megabytes for a client that does not read, which count for a container's limit.
const UNSENT_BYTES_MAX: u32 = 64 << 10;

/// What a server's connections may take, and how they are made.
#[derive(Debug, Clone, Default)]
pub struct ConnectionOptions {
    /// Connections at the same time. A new one then replaces another that has no complete request, or waits if all have one. Without
    /// a limit all are accepted.
    pub count_max: Option<usize>,
    /// Encrypts every connection.
    pub tls: Option<Arc<rustls::ServerConfig>>,
    /// Has the operating system close connections whose client has vanished.
    pub keepalive: bool,
    /// Closes a connection on which no request comes for this time, or whose request takes longer from its first byte to the
    /// response. Slow clients can't hold all places then.
    pub exchange_max: Option<Duration>,
    /// For a server that streams records: under this pressure, it frees the memory that slow clients hold.
    pub memory_pressure: Option<MemoryPressure>,
}

/// The address of a request's client; axum's extractor `ConnectInfo` has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClientAddress(pub SocketAddr);

/// The certificate that the client of a request has shown, as an extension of the request. The server's trust store accepts it.
#[derive(Debug, Clone)]
pub struct ClientCertificate(pub Arc<CertificateDer<'static>>);

/// What the requests of a connection know about it.
#[derive(Clone)]
pub(super) struct Accepted {
    pub(super) client: SocketAddr,
    pub(super) place: Option<PlaceKey>,
    pub(super) certificate: Option<ClientCertificate>,
    pub(super) has_spills: Option<watch::Receiver<bool>>,
}

impl Connected<IncomingStream<'_, Connections>> for Accepted {
    fn connect_info(stream: IncomingStream<'_, Connections>) -> Self {
        let place = stream.io().place.as_ref().map(|place| place.key.clone());
        let has_spills = stream.io().stalls.as_ref().map(StallWatch::has_spills);
        Self { client: *stream.remote_addr(), place, certificate: stream.io().certificate(), has_spills }
    }
}

/// The socket of a server, which accepts connections by its options.
pub(super) struct Connections {
    socket: TcpListener,
    /// A connection that has no place yet.
    next: Option<(TcpStream, SocketAddr)>,
    places: Option<Arc<Places>>,
    tls: Option<TlsAcceptor>,
    keepalive: bool,
    exchange_max: Option<Duration>,
    memory_pressure: Option<MemoryPressure>,
    /// Handshakes under way. A slow one does not delay other connections.
    handshakes: JoinSet<Option<(Stream, Option<Place>, SocketAddr)>>,
}

/// A connection; its place is free again when it is dropped.
pub struct Connection {
    stream: Stream,
    exchange: Option<Exchange>,
    stalls: Option<StallWatch>,
    place: Option<Place>,
}

impl Connection {
    /// The certificate that the client has shown.
    pub fn certificate(&self) -> Option<ClientCertificate> {
        let Stream::Tls(stream) = &self.stream else { return None };
        Some(ClientCertificate(Arc::new(stream.get_ref().1.peer_certificates()?.first()?.clone())))
    }

    /// Its place, if the server has a limited number of them.
    pub fn place(&self) -> Option<PlaceKey> {
        self.place.as_ref().map(|place| place.key.clone())
    }

    /// The bytes that count as written, but reach the socket only with later writes or a flush.
    pub fn spilled_bytes(&self) -> usize {
        self.stalls.as_ref().map_or(0, StallWatch::spilled_bytes)
    }

    fn poll_drain(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(stalls) = &mut self.stalls else { return Poll::Ready(Ok(())) };
        let spilled = stalls.spilled_bytes();
        let drained = stalls.poll_drain(self.stream.writer(), context);
        if stalls.spilled_bytes() < spilled {
            self.note_progress();
        }
        drained
    }

    /// A client that reads its response gets more time.
    fn note_progress(&mut self) {
        self.exchange.iter_mut().for_each(|exchange| exchange.restart(true));
    }
}

/// The time limit of a request and its response.
struct Exchange {
    limit: Duration,
    end: Pin<Box<Sleep>>,
    /// Whether nothing has arrived since the last response.
    is_idle: bool,
}

impl Exchange {
    fn new(limit: Duration) -> Self {
        Self { limit, end: Box::pin(sleep(limit)), is_idle: true }
    }

    fn restart(&mut self, is_idle: bool) {
        self.is_idle = is_idle;
        self.end.as_mut().reset(Instant::now() + self.limit);
    }
}

enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl Connections {
    /// Must be called within a runtime.
    pub(super) fn new(socket: std::net::TcpListener, options: ConnectionOptions) -> io::Result<Self> {
        Ok(Self {
            socket: TcpListener::from_std(socket)?,
            next: None,
            places: options.count_max.map(Places::new),
            tls: options.tls.map(TlsAcceptor::from),
            keepalive: options.keepalive,
            exchange_max: options.exchange_max,
            memory_pressure: options.memory_pressure,
            handshakes: JoinSet::new(),
        })
    }

    fn connection(&self, stream: Stream, place: Option<Place>) -> Connection {
        Connection {
            stream,
            stalls: self.memory_pressure.clone().map(StallWatch::new),
            exchange: self.exchange_max.map(Exchange::new),
            place,
        }
    }
}

/// Accepts a connection. If this is cancelled while the connection waits for a place, it stays in `next`.
async fn accept_one(
    socket: &mut TcpListener,
    next: &mut Option<(TcpStream, SocketAddr)>,
    places: Option<&Arc<Places>>,
) -> (TcpStream, SocketAddr, Option<Place>) {
    loop {
        let Some((_, address)) = next else {
            *next = Some(Listener::accept(socket).await);
            continue;
        };
        let place = match places {
            Some(places) => Some(places.take(address.ip()).await),
            None => None,
        };
        if let Some((stream, address)) = next.take() {
            return (stream, address, place);
        }
    }
}

/// Encrypts a connection, unless that takes too long or another client gets its place.
async fn encrypt(tls: TlsAcceptor, stream: TcpStream, place: &mut Option<Place>) -> Option<Stream> {
    let lost = async {
        match place {
            Some(place) => {
                place.note_silence();
                place.lost().await;
            }
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        encrypted = timeout(HANDSHAKE_TIMEOUT, tls.accept(stream)) => Some(Stream::Tls(Box::new(encrypted.ok()?.ok()?))),
        () = lost => None,
    }
}

impl Listener for Connections {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        loop {
            tokio::select! {
                (stream, address, mut place) = accept_one(&mut self.socket, &mut self.next, self.places.as_ref()) => {
                    // A short response need not wait until the client has acknowledged what came before.
                    let _ = stream.set_nodelay(true);
                    let _ = SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
                    if self.keepalive {
                        let _ = SockRef::from(&stream).set_keepalive(true);
                    }
                    let Some(tls) = self.tls.clone() else {
                        return (self.connection(Stream::Plain(stream), place), address);
                    };
                    self.handshakes.spawn(async move {
                        let stream = encrypt(tls, stream, &mut place).await?;
                        Some((stream, place, address))
                    });
                }
                Some(done) = self.handshakes.join_next() => {
                    if let Ok(Some((stream, place, address))) = done {
                        return (self.connection(stream, place), address);
                    }
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.place.as_mut().is_some_and(|place| place.poll_lost(context).is_ready()) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        let read = match &mut self.stream {
            Stream::Plain(stream) => Pin::new(stream).poll_read(context, buffer),
            Stream::Tls(stream) => Pin::new(stream).poll_read(context, buffer),
        };
        if let Some(place) = self.place.as_mut().filter(|_| read.is_pending()) {
            place.note_silence();
        }
        let Some(exchange) = &mut self.exchange else { return read };
        if read.is_ready() {
            if exchange.is_idle {
                exchange.restart(false);
            }
            return read;
        }
        exchange.end.as_mut().poll(context).map(|()| Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let spilled = self.spilled_bytes();
        let Self { stream, stalls, .. } = &mut *self;
        let written = match stalls {
            Some(stalls) => stalls.poll_write(stream.writer(), context, parts),
            None => stream.writer().poll_write_vectored(context, parts),
        };

        if written.is_ready() || self.spilled_bytes() < spilled {
            self.note_progress();
        }
        written
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(context))?;
        self.stream.writer().poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(context))?;
        self.stream.writer().poll_shutdown(context)
    }
}

impl Stream {
    fn writer(&mut self) -> Pin<&mut (dyn AsyncWrite + Unpin)> {
        match self {
            Self::Plain(stream) => Pin::new(stream),
            Self::Tls(stream) => Pin::new(stream),
        }
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::extract::ConnectInfo;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    /// What a server answers until it closes the connection.
    async fn answer_to(request: &str) -> String {
        let options =
            ConnectionOptions { exchange_max: Some(Duration::from_secs(30)), ..ConnectionOptions::default() };
        let listener = super::super::Listener::bind("127.0.0.1:0").unwrap().with_connections(options);
        let address = listener.address();
        let who = async |ConnectInfo(ClientAddress(client)): ConnectInfo<ClientAddress>| client.to_string();
        let (_stop, stopped) = watch::channel(false);
        let server = tokio::spawn(listener.answer(Router::new().fallback(who), stopped));
        let mut client = TcpStream::connect(address).await.unwrap();
        client.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        client.read_to_string(&mut answer).await.unwrap();
        server.abort();
        answer.replace(&client.local_addr().unwrap().to_string(), "CLIENT")
    }

    #[tokio::test(start_paused = true)]
    async fn slow_clients_are_disconnected() {
        for request in ["", "GET / HTTP/1.1\r\nX-Slow: "] {
            assert_eq!(answer_to(request).await, "");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn silent_clients_make_room_for_others() {
        let options = ConnectionOptions { count_max: Some(2), ..ConnectionOptions::default() };
        let listener = super::super::Listener::bind("127.0.0.1:0").unwrap().with_connections(options);
        let address = listener.address();
        let (_stop, stopped) = watch::channel(false);
        let echo = async |body: String| body;
        let server = tokio::spawn(listener.answer(Router::new().fallback(echo), stopped));
        let mut slow = Vec::new();
        for _ in 0..5 {
            let mut client = TcpStream::connect(address).await.unwrap();
            client.write_all(b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nab").await.unwrap();
            slow.push(client);
        }
        let mut client = TcpStream::connect(address).await.unwrap();
        for _ in 0..2 {
            client.write_all(b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nok").await.unwrap();
            let mut answer = Vec::new();
            while !answer.ends_with(b"\r\n\r\nok") {
                assert!(client.read_buf(&mut answer).await.unwrap() > 0);
            }
            let answer = String::from_utf8(answer).unwrap();
            assert!(answer.contains("content-length: 2\r\n"), "{answer}");
        }
        // The first one is closed, with or without an answer.
        let _ = slow[0].read_to_end(&mut Vec::new()).await;
        server.abort();
    }

    #[tokio::test]
    async fn handlers_know_the_clients_address() {
        assert!(answer_to("GET / HTTP/1.0\r\n\r\n").await.ends_with("\r\n\r\nCLIENT"));
    }
}
