//! A client of one HTTP server that keeps its connections open between requests.

use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::{CONTENT_LENGTH, LOCATION, RETRY_AFTER};
use ottla_tls::{TlsError, TlsSettings, rustls::ClientConfig};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, utf8_percent_encode};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, timeout};

use crate::connection::{Connection, Failure, Request, late, read_more};
use crate::{HttpResponse, Proxy, ProxyServer, ResourceUrl, Transport, encrypt, proxy};

/// Characters that users write into URLs, and that hyper takes only with escapes.
const ESCAPED: &AsciiSet = &AsciiSet::EMPTY.add(b'"').add(b'<').add(b'>').add(b'`');

/// The default of [`HttpOptions::allows`]. Any other function counts as a filter.
static ANY_ADDRESS: fn(IpAddr) -> bool = |_| true;

/// How long a server in the own network takes at most to be resolved and to accept. Behind a proxy, other names may get no answer.
const INTERNAL_LIMIT: Duration = Duration::from_secs(1);

/// Behind a box, the code of a future is compiled in this crate, and not again in each crate that awaits it.
pub(crate) type Boxed<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// A client of one HTTP server.
///
/// It follows no redirects: a request has credentials and data that are meant for this server alone. It asks for no compressed answers.
/// If an open connection ends before an answer begins, the request is sent once more on a new one, so a server may get it twice.
pub struct HttpClient {
    /// With the port.
    host: String,
    /// Path and query of the URL.
    target: String,
    /// They have settings of TLS exactly if the connections are encrypted.
    options: HttpOptions,
    /// Connections without a request, each with the time of its last one, and whether a proxy forwards its requests.
    idle: Mutex<Vec<(Connection, Instant, bool)>>,
    /// Whether the server has answered at a private address, so that it needs no proxy of the environment.
    is_internal: AtomicBool,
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
    /// To which of the host's addresses the client may connect. It is asked at each connection, since names change their addresses. With
    /// such a filter, a proxy is asked for a tunnel to the address that was checked, and not to the name.
    pub allows: fn(IpAddr) -> bool,
    /// Whether requests go through a proxy; by default they do not.
    pub proxy: Proxy,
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
        "{0:?} is not a valid URL: expected http://HOST:PORT/PATH or https://HOST:PORT/PATH, without a user or a password"
    )]
    Url(String),
    /// TLS cannot be set up.
    #[error(transparent)]
    Tls(#[from] TlsError),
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
            allows: ANY_ADDRESS,
            proxy: Proxy::None,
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
    pub fn new(url: &str, mut options: HttpOptions) -> Result<Self, HttpClientError> {
        let malformed = || HttpClientError::Url(url.to_owned());
        let Ok(ResourceUrl::Http { is_encrypted, host, target }) = url.parse() else {
            return Err(malformed());
        };
        if !target.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(malformed());
        }
        let (name, _) = host.rsplit_once(':').ok_or_else(malformed)?;
        if name.contains(':') && !name.starts_with('[') {
            return Err(malformed());
        }
        options.tls = match (is_encrypted, options.tls) {
            (false, _) => None,
            (true, Some(config)) => Some(config),
            (true, None) => Some(TlsSettings::from_keys(|_| Ok::<_, TlsError>(None))?.client()?),
        };
        Ok(Self { host, target, options, idle: Mutex::default(), is_internal: AtomicBool::new(false) })
    }

    /// A client for one request to `HOST:PORT`. The caller limits the time.
    pub(crate) fn single(host: &str, tls: Option<&Arc<ClientConfig>>, proxy: Proxy) -> Self {
        let options = HttpOptions {
            headers: vec![("Connection".to_owned(), "close".to_owned())],
            tls: tls.cloned(),
            connect_limit: Duration::MAX,
            answer_limit: Duration::MAX,
            proxy,
            ..HttpOptions::default()
        };
        Self {
            host: host.to_owned(),
            target: "/".to_owned(),
            options,
            idle: Mutex::default(),
            is_internal: AtomicBool::new(false),
        }
    }

    /// The address of the server, without credentials.
    pub fn url(&self) -> String {
        format!("{}://{}{}", self.protocol(), self.host, self.target.trim_end_matches('/'))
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
        self.exchange(method, path, headers, body).await
    }

    fn exchange<'a>(
        &'a self,
        method: &'a str,
        path: &'a str,
        headers: &'a [(&str, &str)],
        body: &'a [u8],
    ) -> Boxed<'a, HttpResponse> {
        Box::pin(async move {
            let mut proxy = self.proxy()?;
            if proxy.is_some() && self.is_internal().await {
                proxy = None;
            }
            let forwarder = proxy.as_ref().filter(|_| !self.needs_tunnel());
            let request = self.request(method, path, headers, body, forwarder)?;
            if let Some(connection) = self.idle_connection(forwarder.is_some()) {
                match self.ask(connection, request.clone(), forwarder).await {
                    Err(Failure::Unanswered(_)) => {}
                    result => return Ok(result?),
                }
            }
            Ok(self.ask(self.connect(proxy.as_ref()).await?, request, forwarder).await?)
        })
    }

    fn protocol(&self) -> &'static str {
        if self.options.tls.is_some() { "https" } else { "http" }
    }

    fn proxy(&self) -> io::Result<Option<ProxyServer>> {
        match &self.options.proxy {
            Proxy::None => Ok(None),
            Proxy::Environment => proxy::from_environment(self.protocol(), &self.host),
            Proxy::Server(server) => Ok(Some(server.clone())),
        }
    }

    /// Whether a server with a public name answers at a private address. The proxy of the environment may not reach it there.
    async fn is_internal(&self) -> bool {
        let may_be = matches!(self.options.proxy, Proxy::Environment) && !self.has_filter();
        if may_be
            && !self.is_internal.load(Ordering::Relaxed)
            && self.idle.lock().is_empty()
            && matches!(timeout(INTERNAL_LIMIT, dial(&self.host, proxy::is_private)).await, Ok(Ok(_)))
        {
            self.is_internal.store(true, Ordering::Relaxed);
        }
        self.is_internal.load(Ordering::Relaxed)
    }

    fn has_filter(&self) -> bool {
        !std::ptr::fn_addr_eq(self.options.allows, ANY_ADDRESS)
    }

    /// Whether a proxy is asked for a tunnel. Otherwise it forwards each request.
    fn needs_tunnel(&self) -> bool {
        self.options.tls.is_some() || self.has_filter()
    }

    /// A request to the server, or to a proxy that forwards it.
    pub(crate) fn request(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
        forwarder: Option<&ProxyServer>,
    ) -> io::Result<Request> {
        let usual_port = if self.options.tls.is_some() { ":443" } else { ":80" };
        let host = self.host.strip_suffix(usual_port).unwrap_or(&self.host);
        let origin = forwarder.map(|_| format!("http://{host}")).unwrap_or_default();
        let base = if path.is_empty() { &self.target } else { self.target.trim_end_matches('/') };
        let uri = utf8_percent_encode(&format!("{origin}{base}{path}"), ESCAPED).to_string();
        // Some servers refuse requests without an agent.
        let mut all = vec![("Host", host), ("User-Agent", "ottla")];
        all.extend(
            forwarder.and_then(|proxy| Some(("Proxy-Authorization", proxy.authorization.as_deref()?))),
        );
        let own: Vec<_> = self.options.headers.iter().map(|(name, value)| (&**name, &**value)).collect();
        for newer in [&*own, headers] {
            all.retain(|(name, _)| !newer.iter().any(|(other, _)| other.eq_ignore_ascii_case(name)));
            all.extend(newer);
        }
        let mut request = hyper::Request::builder().method(method).uri(uri);
        for (name, value) in all {
            request = request.header(name, value.as_bytes());
        }
        let mut request: Request = request.body(Bytes::copy_from_slice(body).into()).map_err(|error| {
            let problem = format!("a header or the path contains a line break, or is malformed: {error}");
            io::Error::new(io::ErrorKind::InvalidInput, problem)
        })?;
        request.headers_mut().insert(CONTENT_LENGTH, body.len().into());
        Ok(request)
    }

    fn idle_connection(&self, is_forwarded: bool) -> Option<Connection> {
        let mut idle = self.idle.lock();
        idle.retain(|(connection, since, forwards)| {
            *forwards == is_forwarded && connection.is_reusable() && since.elapsed() < self.options.idle_limit
        });
        idle.pop().map(|(connection, ..)| connection)
    }

    pub(crate) async fn connect(&self, proxy: Option<&ProxyServer>) -> io::Result<Connection> {
        let HttpOptions { tls, connect_limit, allows, .. } = &self.options;
        let opened = async {
            let stream = match proxy {
                Some(proxy) => self.connect_through(proxy).await?,
                None => dial(&self.host, *allows).await?,
            };
            Connection::new(encrypt(stream, name_of(&self.host), tls.as_ref()).await?).await
        };
        let through = proxy.map(|proxy| format!(" through the proxy {}", proxy.host)).unwrap_or_default();
        timeout(*connect_limit, opened)
            .await
            .map_err(|_| late(&format!("no connection{through}"), *connect_limit))?
    }

    async fn connect_through(&self, proxy: &ProxyServer) -> io::Result<Box<dyn Transport>> {
        let HttpOptions { allows, proxy: choice, .. } = &self.options;
        let mut target = self.host.clone();
        if self.has_filter() {
            // The proxy could resolve the name to another address. Fewer proxies reach IPv6 than IPv4.
            let checked = resolve(&self.host, *allows).await?.into_iter().min_by_key(SocketAddr::is_ipv6);
            target = checked.ok_or(io::ErrorKind::NotFound)?.to_string();
        }
        // The operator has chosen the proxy of the environment, and a user any other.
        let allows = if matches!(choice, Proxy::Environment) { ANY_ADDRESS } else { *allows };
        let stream = dial(&proxy.host, allows).await.map_err(|error| proxy.failed(&error))?;
        if self.needs_tunnel() { proxy.tunnel(stream, &target).await } else { Ok(stream) }
    }

    /// Sends a request, reads the whole answer, and keeps the connection.
    async fn ask(
        &self,
        mut connection: Connection,
        request: Request,
        forwarder: Option<&ProxyServer>,
    ) -> Result<HttpResponse, Failure> {
        let HttpOptions { answer_limit: limit, answer_bytes_max: bytes_max, .. } = self.options;
        let (head, mut incoming) = connection.send(request, limit).await?.into_parts();
        if let Some(proxy) = forwarder.filter(|_| head.status == StatusCode::PROXY_AUTHENTICATION_REQUIRED) {
            return Err(Failure::Other(proxy.refused(&self.host, head.status)));
        }
        let mut body = Vec::new();
        let read = async {
            while read_more(&mut incoming, &mut body).await? {
                if body.len() as u64 >= bytes_max {
                    let problem = format!("the response reached the size limit of {bytes_max} bytes");
                    return Err(io::Error::new(io::ErrorKind::FileTooLarge, problem));
                }
            }
            Ok(())
        };
        timeout(limit, read)
            .await
            .unwrap_or_else(|_| Err(late("no whole answer", limit)))
            .map_err(Failure::Other)?;
        if connection.is_reusable() {
            self.idle.lock().push((connection, Instant::now(), forwarder.is_some()));
        }
        let header = |name| Some(String::from_utf8_lossy(head.headers.get(name)?.as_bytes()).into_owned());
        Ok(HttpResponse {
            status: head.status.as_u16(),
            body,
            retry_after: header(RETRY_AFTER),
            location: header(LOCATION),
        })
    }
}

/// Connects to the first allowed address of `HOST:PORT` that accepts.
async fn dial(host: &str, allows: fn(IpAddr) -> bool) -> io::Result<Box<dyn Transport>> {
    let stream = TcpStream::connect(&*resolve(host, allows).await?).await?;
    stream.set_nodelay(true)?;
    Ok(Box::new(stream))
}

/// The allowed addresses of `HOST:PORT`. If it has only others, the kind of the error is [`io::ErrorKind::PermissionDenied`].
async fn resolve(host: &str, allows: fn(IpAddr) -> bool) -> io::Result<Vec<SocketAddr>> {
    let (allowed, others): (Vec<_>, Vec<_>) = lookup_host(host).await?.partition(|found| allows(found.ip()));
    let Some(other) = others.first().filter(|_| allowed.is_empty()) else { return Ok(allowed) };
    let problem =
        format!("{} has the address {}, to which no connection is allowed", name_of(host), other.ip());
    Err(io::Error::new(io::ErrorKind::PermissionDenied, problem))
}

/// The name or IP address in `HOST:PORT`.
pub(crate) fn name_of(host: &str) -> &str {
    host.rsplit_once(':').map_or(host, |(name, _)| name).trim_matches(['[', ']'])
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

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

    /// What a client makes of a server that writes these bytes at once, and closes without reading.
    async fn outcome(answer: &str, request_bytes: usize) -> String {
        let (listener, mut client) = listening().await;
        client.options.answer_bytes_max = 12;
        let serve = async { listener.accept().await.unwrap().0.write_all(answer.as_bytes()).await.unwrap() };
        let body = vec![0; request_bytes];
        match tokio::join!(client.post("", &[], &body), serve).0 {
            Ok(answer) => format!("{} {}", answer.status, String::from_utf8_lossy(&answer.body)),
            Err(error) => format!("{:?}", error.kind()),
        }
    }

    #[tokio::test]
    async fn early_incomplete_and_long_answers() {
        for (answer, expected) in [
            ("HTTP/1.1 413 No\r\ncontent-length: 11\r\n\r\nhello world", "413 hello world"),
            ("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204 No Content\r\nodd\r\n\r\n", "204 "),
            ("HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\nhello world!", "FileTooLarge"),
            ("HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\nhello world", "InvalidData"),
            ("HTTP/1.1 200 OK\r\nContent-Le", "InvalidData"),
            ("SSH-2.0", "InvalidData"),
        ] {
            for request_bytes in [0, 16 << 20] {
                assert_eq!(outcome(answer, request_bytes).await, expected, "{answer}");
            }
        }
    }

    #[tokio::test]
    async fn filter_holds_behind_a_proxy() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server =
            ProxyServer::new("127.0.0.1", listener.local_addr().unwrap().port(), Some(("me", "x+y")));
        let allows = |address| address == IpAddr::from([127, 0, 0, 1]);
        let options = HttpOptions { allows, proxy: Proxy::Server(server), ..HttpOptions::default() };
        let refused = HttpClient::new("http://127.0.0.2:1", options.clone()).unwrap().get("").await;
        assert_eq!(refused.unwrap_err().kind(), io::ErrorKind::PermissionDenied);
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let connect = read_request(&mut stream, "").await;
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            let request = read_request(&mut stream, "").await;
            stream.write_all(b"HTTP/1.0 200 OK\r\n\r\nok").await.unwrap();
            connect + &request
        };
        let client = HttpClient::new("http://localhost:1", options).unwrap();
        let (answer, asked) = tokio::join!(client.get(""), serve);
        assert_eq!(answer.unwrap().body, b"ok");
        let expected = "CONNECT 127.0.0.1:1 HTTP/1.1\r\nHost: 127.0.0.1:1\r\nProxy-Authorization: Basic bWU6eCt5\r\n\r\n\
            GET / HTTP/1.1\r\nHost: localhost:1\r\nUser-Agent: ottla\r\nContent-Length: 0\r\n\r\n";
        assert_eq!(asked, expected);
    }

    #[tokio::test]
    async fn only_allowed_addresses_are_tried() {
        let is_v6: fn(IpAddr) -> bool = |address| address.is_ipv6();
        assert_eq!(resolve("[::1]:1", is_v6).await.unwrap(), ["[::1]:1".parse().unwrap()]);
        let error = resolve("10.0.0.1:1", is_v6).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
        assert_eq!(error.to_string(), "10.0.0.1 has the address 10.0.0.1, to which no connection is allowed");
    }

    #[test]
    fn heads_of_requests() {
        let head = |url: &str, path: &str, header: &str| {
            let options = HttpOptions { headers: vec![("A".into(), "1".into())], ..HttpOptions::default() };
            let request =
                HttpClient::new(url, options).unwrap().request("GET", path, &[("a", header)], &[], None);
            request.map(|request| format!("{} {:?}", request.uri(), request.headers()))
        };
        let expected = r#"/b?c {"host": "x", "user-agent": "ottla", "a": "2", "content-length": "0"}"#;
        assert_eq!(head("http://x", "/b?c", "2").unwrap(), expected);
        assert_eq!(head("http://x/b?c", "", "2").unwrap(), expected);
        assert_eq!(head("http://x/<b>/", "", "2").unwrap(), expected.replace("/b?c", "/%3Cb%3E/"));
        for wrong in ["2\r\nB: 3", "2\n", "2\r"] {
            assert!(head("http://x", "/", wrong).is_err(), "{wrong:?}");
        }
        for wrong in ["x", "ftp://x", "http://a:b@x", "http://x/a b", "http://x:99999/"] {
            assert!(HttpClient::new(wrong, HttpOptions::default()).is_err(), "{wrong}");
        }
    }

    #[tokio::test]
    async fn public_name_with_a_private_address_needs_no_proxy() {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        // The system resolves this name by itself.
        let url = format!("http://127.1:{}", server.local_addr().unwrap().port());
        let client = |proxy| HttpClient::new(&url, HttpOptions { proxy, ..HttpOptions::default() }).unwrap();
        assert!(client(Proxy::Environment).is_internal().await);
        assert!(!client(Proxy::Server(ProxyServer::new("proxy", 1, None))).is_internal().await);
        drop(server);
        assert!(!client(Proxy::Environment).is_internal().await, "only the proxy may reach it");
    }
}
