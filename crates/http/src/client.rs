//! A client of one HTTP server that keeps its connections open between requests.

use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ottla_tls::{TlsError, TlsSettings, rustls::ClientConfig};
use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::time::{Instant, timeout};

use crate::request::{read_answer, too_long};
use crate::tls_stream::encrypt;
use crate::{HttpResponse, ResourceUrl, Transport};
use tokio::net::{TcpStream, lookup_host};

/// So much of a body is written under one time limit, so that a slow network does not end a large request.
const PIECE_BYTES: usize = 64 << 10;

type Stream = BufReader<Box<dyn Transport>>;

/// A client of one HTTP server.
///
/// It follows no redirects: a request has credentials and data that are meant for this server alone. It asks for no compressed answers.
/// If an open connection ends before an answer begins, the request is sent once more on a new one, so a server may get it twice.
pub struct HttpClient {
    host: String,
    port: u16,
    /// Path and query of the URL.
    target: String,
    tls: Option<Arc<ClientConfig>>,
    options: HttpOptions,
    /// Connections without a request, each with the time of its last one.
    idle: Mutex<Vec<(Stream, Instant)>>,
}

/// How a client talks to its server.
#[derive(Clone)]
pub struct HttpOptions {
    /// Headers of all requests.
    pub headers: Vec<(String, String)>,
    /// The settings of TLS. Without them, the certificates of the operating system count.
    pub tls: Option<Arc<ClientConfig>>,
    /// For how long a connection may take to open.
    pub connect_limit: Duration,
    /// How long the server may take to answer, once it has the request.
    pub answer_limit: Duration,
    /// For how long an unused connection stays open.
    pub idle_limit: Duration,
    /// The longest answer in bytes.
    pub answer_bytes_max: u64,
    /// To which of the host's addresses the client may connect. It is asked at each connection, since names change their addresses.
    pub allows: fn(IpAddr) -> bool,
}

/// Who sends a request: the content of the header `Authorization`.
#[derive(Clone, Copy)]
pub enum Authorization<'a> {
    /// A name and a password.
    Basic {
        /// The name.
        user: &'a str,
        /// The password.
        password: &'a str,
    },
    /// A token, such as one of OAuth 2.
    Bearer(&'a str),
    /// A key of an API, as Elasticsearch gives it.
    ApiKey(&'a str),
}

/// Why there is no client for an address.
#[derive(Debug, thiserror::Error)]
pub enum HttpClientError {
    /// The address is no URL.
    #[error(
        "{0:?} is no URL: http://HOST:PORT/PATH or https://HOST:PORT/PATH would be right, without a user or a password"
    )]
    Url(String),
    /// TLS cannot be set up.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// Why there is no answer.
enum Failure {
    /// The connection ended before the answer began.
    Unanswered(io::Error),
    /// Any other cause. The server may be at work on the request.
    Other(io::Error),
}

impl Default for HttpOptions {
    fn default() -> Self {
        Self {
            headers: Vec::new(),
            tls: None,
            connect_limit: Duration::from_secs(10),
            answer_limit: Duration::from_secs(30),
            idle_limit: Duration::from_secs(60),
            answer_bytes_max: 64 << 20,
            allows: |_| true,
        }
    }
}

impl fmt::Debug for HttpOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.headers.iter().map(|(name, _)| &**name).collect();
        f.debug_struct("HttpOptions").field("headers", &names).finish_non_exhaustive()
    }
}

impl fmt::Debug for HttpClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpClient").field("url", &self.url()).finish_non_exhaustive()
    }
}

impl Authorization<'_> {
    /// The header.
    pub fn header(self) -> (String, String) {
        let value = match self {
            Self::Basic { user, password } => {
                format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}")))
            }
            Self::Bearer(token) => format!("Bearer {token}"),
            Self::ApiKey(key) => format!("ApiKey {key}"),
        };
        ("Authorization".to_owned(), value)
    }
}

impl HttpClient {
    /// A client of the server with this URL, whose path is put before that of each request. It opens no connection yet.
    ///
    /// # Errors
    ///
    /// The URL is malformed, or the machine has no certificates of authorities.
    pub fn new(url: &str, options: HttpOptions) -> Result<Self, HttpClientError> {
        let malformed = || HttpClientError::Url(url.to_owned());
        let Ok(ResourceUrl::Http { is_encrypted, host, target }) = url.parse() else {
            return Err(malformed());
        };
        if !target.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(malformed());
        }
        let (host, port) = host.rsplit_once(':').ok_or_else(malformed)?;
        if host.contains(':') && !host.starts_with('[') {
            return Err(malformed());
        }
        let tls = match (is_encrypted, &options.tls) {
            (false, _) => None,
            (true, Some(config)) => Some(Arc::clone(config)),
            (true, None) => Some(TlsSettings::from_keys(|_| Ok::<_, TlsError>(None))?.client()?),
        };
        Ok(Self {
            host: host.to_owned(),
            port: port.parse().map_err(|_| malformed())?,
            target,
            tls,
            options,
            idle: Mutex::default(),
        })
    }

    /// The address of the server, without credentials.
    pub fn url(&self) -> String {
        let protocol = if self.tls.is_some() { "https" } else { "http" };
        format!("{protocol}://{}:{}{}", self.host, self.port, self.target.trim_end_matches('/'))
    }

    /// Whether all requests have a header with this name.
    pub fn has_header(&self, name: &str) -> bool {
        self.options.headers.iter().any(|(known, _)| known.eq_ignore_ascii_case(name))
    }

    /// Asks for a resource below the client's URL.
    ///
    /// # Errors
    ///
    /// As [`post`](Self::post).
    pub async fn get(&self, path: &str) -> io::Result<HttpResponse> {
        self.send("GET", path, &[], &[]).await
    }

    /// Puts a body in the place of a resource below the client's URL.
    ///
    /// # Errors
    ///
    /// As [`post`](Self::post).
    pub async fn put(&self, path: &str, headers: &[(&str, &str)], body: &[u8]) -> io::Result<HttpResponse> {
        self.send("PUT", path, headers, body).await
    }

    /// Sends a body to a resource below the client's URL. The path is empty or begins with a slash.
    ///
    /// # Errors
    ///
    /// The server cannot be reached, answers no HTTP, or takes too long; its answer is too long; or a header holds a line end.
    pub async fn post(&self, path: &str, headers: &[(&str, &str)], body: &[u8]) -> io::Result<HttpResponse> {
        self.send("POST", path, headers, body).await
    }

    /// Sends a request of any method.
    ///
    /// # Errors
    ///
    /// As [`post`](Self::post).
    pub async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> io::Result<HttpResponse> {
        let head = self.head(method, path, headers, body.len())?;
        if let Some(stream) = self.idle_connection().await {
            match self.exchange(stream, head.as_bytes(), body).await {
                Ok(answer) => return Ok(answer),
                Err(Failure::Other(error)) => return Err(error),
                Err(Failure::Unanswered(_)) => {}
            }
        }
        let stream = self.connect().await?;
        self.exchange(stream, head.as_bytes(), body).await.map_err(|failure| match failure {
            Failure::Unanswered(error) | Failure::Other(error) => error,
        })
    }

    /// The lines before the body.
    fn head(&self, method: &str, path: &str, headers: &[(&str, &str)], length: usize) -> io::Result<String> {
        let target = match path {
            "" => self.target.clone(),
            _ => format!("{}{path}", self.target.trim_end_matches('/')),
        };
        let is_usual = self.port == if self.tls.is_some() { 443 } else { 80 };
        let port = if is_usual { String::new() } else { format!(":{}", self.port) };
        let mut head = format!("{method} {target} HTTP/1.1\r\nHost: {}{port}\r\n", self.host);
        // Some servers refuse requests without this header.
        let agent = ("User-Agent", "ottla");
        let own = self.options.headers.iter().map(|(name, value)| (&**name, &**value));
        let own = (!self.has_header(agent.0)).then_some(agent).into_iter().chain(own);
        let is_replaced = |name: &str| headers.iter().any(|(newer, _)| newer.eq_ignore_ascii_case(name));
        let mut count = 3;
        for (name, value) in own.filter(|(name, _)| !is_replaced(name)).chain(headers.iter().copied()) {
            head.push_str(&format!("{name}: {value}\r\n"));
            count += 1;
        }
        head.push_str(&format!("Content-Length: {length}\r\n"));
        if head.lines().count() != count || head.matches('\r').count() != count {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "a header or the path holds a line end"));
        }
        Ok(head + "\r\n")
    }

    /// An open connection that the server has not closed meanwhile.
    async fn idle_connection(&self) -> Option<Stream> {
        loop {
            let (mut stream, since) = self.idle.lock().pop()?;
            // A server that closes the connection, or talks without being asked, makes it readable.
            let is_quiet = timeout(Duration::ZERO, stream.fill_buf()).await.is_err();
            if is_quiet && since.elapsed() < self.options.idle_limit {
                return Some(stream);
            }
        }
    }

    async fn connect(&self) -> io::Result<Stream> {
        let opened = async {
            let mut last = io::Error::new(io::ErrorKind::NotFound, "the host has no address");
            let host = self.host.trim_start_matches('[').trim_end_matches(']');
            let found = lookup_host((host, self.port)).await?.collect();
            for target in allowed(host, found, self.options.allows)? {
                match TcpStream::connect(target).await {
                    Ok(stream) => return encrypt(Box::new(stream), host, self.tls.as_ref()).await,
                    Err(error) => last = error,
                }
            }
            Err(last)
        };
        let opened = timeout(self.options.connect_limit, opened).await;
        Ok(BufReader::new(opened.map_err(|_| late("no connection", self.options.connect_limit))??))
    }

    async fn exchange(&self, mut stream: Stream, head: &[u8], body: &[u8]) -> Result<HttpResponse, Failure> {
        let limit = self.options.answer_limit;
        // A server that refuses a long request may answer before it has all of it, and then read no further.
        let written = self.write(&mut stream, head, body).await;
        let limit = if written.is_ok() { limit } else { limit.min(Duration::from_secs(1)) };
        let begun = match timeout(limit, stream.fill_buf()).await {
            Ok(Ok([])) => Err(Failure::Unanswered(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "the server closed the connection without an answer",
            ))),
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(Failure::Unanswered(error)),
            Err(_) => Err(Failure::Other(late("no answer", limit))),
        };
        if let Err(failure) = begun {
            return Err(match written {
                Err(error) if error.kind() == io::ErrorKind::TimedOut => Failure::Other(error),
                Err(error) => Failure::Unanswered(error),
                Ok(()) => failure,
            });
        }
        let mut limited = (&mut stream).take(self.options.answer_bytes_max);
        let answer = timeout(limit, read_answer(&mut limited, true)).await;
        let is_too_long = limited.limit() == 0;
        let answer = answer.map_err(|_| Failure::Other(late("no whole answer", limit)))?;
        if is_too_long {
            return Err(Failure::Other(too_long(self.options.answer_bytes_max)));
        }
        let (answer, stays_open) = answer.map_err(Failure::Other)?;
        if stays_open && written.is_ok() {
            self.idle.lock().push((stream, Instant::now()));
        }
        Ok(answer)
    }

    async fn write(&self, stream: &mut Stream, head: &[u8], body: &[u8]) -> io::Result<()> {
        let limit = self.options.answer_limit;
        // Head and a short body leave in one packet.
        let first = body.len().min(PIECE_BYTES);
        let start = [head, &body[..first]].concat();
        for piece in std::iter::once(&*start).chain(body[first..].chunks(PIECE_BYTES)) {
            let written = timeout(limit, stream.write_all(piece)).await;
            written.map_err(|_| late("the server does not read the request", limit))??;
        }
        timeout(limit, stream.flush())
            .await
            .map_err(|_| late("the server does not read the request", limit))?
    }
}

/// The addresses to which the client may connect.
///
/// # Errors
///
/// There is none among those of the host. The kind of the error is [`io::ErrorKind::PermissionDenied`].
fn allowed(
    host: &str,
    mut found: Vec<SocketAddr>,
    allows: fn(IpAddr) -> bool,
) -> io::Result<Vec<SocketAddr>> {
    let first = found.first().map(SocketAddr::ip);
    found.retain(|target| allows(target.ip()));
    match first {
        Some(address) if found.is_empty() => {
            let problem = format!("{host} has the address {address}, to which no connection is allowed");
            Err(io::Error::new(io::ErrorKind::PermissionDenied, problem))
        }
        _ => Ok(found),
    }
}

fn late(what: &str, limit: Duration) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("{what} within {} ms", limit.as_millis()))
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    /// Reads a request with this body.
    async fn read_request(stream: &mut TcpStream, body: &str) -> String {
        let mut bytes = Vec::new();
        while !bytes.ends_with(format!("\r\n\r\n{body}").as_bytes()) {
            assert!(stream.read_buf(&mut bytes).await.unwrap() > 0, "the client has closed the connection");
        }
        String::from_utf8(bytes).unwrap()
    }

    async fn listening() -> (TcpListener, HttpClient) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/base/", listener.local_addr().unwrap());
        let (name, value) = Authorization::Basic { user: "me", password: "x+y" }.header();
        let options = HttpOptions { headers: vec![(name, value)], ..HttpOptions::default() };
        (listener, HttpClient::new(&url, options).unwrap())
    }

    #[tokio::test]
    async fn connection_is_used_again() {
        let (listener, client) = listening().await;
        let served = tokio::spawn(async move {
            let (mut stream, address) = listener.accept().await.unwrap();
            let first = read_request(&mut stream, "a").await;
            stream
                .write_all(
                    b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\nX: y\r\n\r\n",
                )
                .await
                .unwrap();
            read_request(&mut stream, "b").await;
            stream
                .write_all(b"HTTP/1.1 429 Busy\r\nRetry-After: 7\r\nContent-Length: 0\r\n\r\n")
                .await
                .unwrap();
            first.replace(&address.port().to_string(), "PORT")
        });
        let answer = client.post("/x", &[("X-Id", "1")], b"a").await.unwrap();
        assert_eq!((answer.status, &*answer.body), (200, &b"ok"[..]));
        let answer = client.post("/x", &[], b"b").await.unwrap();
        assert_eq!((answer.status, answer.retry_after.as_deref()), (429, Some("7")));
        let asked = served.await.unwrap();
        assert!(asked.starts_with("POST /base/x HTTP/1.1\r\nHost: 127.0.0.1:"), "{asked}");
        let rest = "\r\nAuthorization: Basic bWU6eCt5\r\nX-Id: 1\r\nContent-Length: 1\r\n\r\na";
        assert!(asked.ends_with(rest), "{asked}");
    }

    #[tokio::test]
    async fn request_is_repeated_if_the_server_closed_the_connection() {
        let (listener, client) = listening().await;
        let served = tokio::spawn(async move {
            for body in ["a", "b"] {
                let (mut stream, _) = listener.accept().await.unwrap();
                read_request(&mut stream, body).await;
                stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
            }
        });
        for body in ["a", "b"] {
            assert_eq!(client.post("", &[], body.as_bytes()).await.unwrap().status, 204);
        }
        served.await.unwrap();
    }

    #[tokio::test]
    async fn answer_that_is_too_long() {
        let (listener, mut client) = listening().await;
        client.options.answer_bytes_max = 100;
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            read_request(&mut stream, "").await;
            let head = b"HTTP/1.1 200 OK\r\nContent-Length: 200\r\n\r\n";
            stream.write_all(&[&head[..], &[b'x'; 200]].concat()).await.unwrap();
        });
        assert_eq!(client.get("/").await.unwrap_err().kind(), io::ErrorKind::FileTooLarge);
    }

    #[test]
    fn only_allowed_addresses_are_tried() {
        let found = |addresses: &[&str]| -> Vec<SocketAddr> {
            addresses.iter().map(|address| address.parse().unwrap()).collect()
        };
        let is_v6: fn(IpAddr) -> bool = |address| address.is_ipv6();
        assert_eq!(allowed("x", found(&["10.0.0.1:1", "[::1]:1"]), is_v6).unwrap(), found(&["[::1]:1"]));
        let error = allowed("x", found(&["10.0.0.1:1"]), is_v6).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
        assert_eq!(error.to_string(), "x has the address 10.0.0.1, to which no connection is allowed");
        assert_eq!(allowed("x", Vec::new(), is_v6).unwrap(), []);
    }

    #[test]
    fn heads_of_requests() {
        let head = |url: &str, path: &str, header: &str| {
            let options = HttpOptions { headers: vec![("A".into(), "1".into())], ..HttpOptions::default() };
            HttpClient::new(url, options).unwrap().head("GET", path, &[("a", header)], 0)
        };
        let expected =
            "GET /b?c HTTP/1.1\r\nHost: x\r\nUser-Agent: ottla\r\na: 2\r\nContent-Length: 0\r\n\r\n";
        assert_eq!(head("http://x", "/b?c", "2").unwrap(), expected);
        assert_eq!(head("http://x/b?c", "", "2").unwrap(), expected);
        assert_eq!(head("http://x/b/", "", "2").unwrap(), expected.replace("/b?c", "/b/"));
        for wrong in ["2\r\nB: 3", "2\n", "2\r"] {
            assert!(head("http://x", "/", wrong).is_err(), "{wrong:?}");
        }
        for wrong in ["x", "ftp://x", "http://a:b@x", "http://x/a b", "http://x:99999/"] {
            assert!(HttpClient::new(wrong, HttpOptions::default()).is_err(), "{wrong}");
        }
    }
}
