//! A client of gRPC, without compression. It repeats no call: the caller knows which ones bear that.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use h2::client::{ResponseFuture, SendRequest};
use h2::{Reason, RecvStream, SendStream};
use http::HeaderMap;
use http::uri::Authority;
use ottla_http::socket::notice_silence;
use ottla_http::{Transport, encrypt, percent};
use ottla_tls::rustls::ClientConfig;
use ottla_tls::{TlsError, TlsSettings};
use prost::Message;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Before each message: whether it is compressed, and its length.
const PREFIX_BYTES: usize = 5;

/// So much the server may send on a call before the caller has read it.
const WINDOW_BYTES: u32 = 4 << 20;

/// Headers of a call, with names in small letters.
pub(crate) type Headers<'a> = &'a [(&'a str, String)];

/// The way to one server. Clones share a connection, which is opened by the first call, and again after it has ended.
#[derive(Clone)]
pub struct Channel(Arc<Server>);

struct Server {
    /// With the port.
    endpoint: String,
    /// It has settings of TLS exactly if it is encrypted.
    options: ChannelOptions,
    connection: tokio::sync::Mutex<Option<SendRequest<Bytes>>>,
}

/// How a channel talks to its server.
#[derive(Clone)]
pub struct ChannelOptions {
    /// False for emulators.
    pub is_encrypted: bool,
    /// The settings of TLS. Without them, the certificates of the operating system count.
    pub tls: Option<Arc<ClientConfig>>,
    /// For how long a connection may take to open.
    pub connect_limit: Duration,
    /// The longest message of the server.
    /// Text of the failure.
    pub message_bytes_max: usize,
}

/// Why a call has failed. A failure of the network is [`Code::Unavailable`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// Kind of the failure.
    pub code: Code,
    /// Text of the failure.
    pub message: String,
    /// The server's last headers.
    pub(crate) trailers: Vec<(String, String)>,
    /// The bytes of `grpc-status-details-bin`: a `google.rpc.Status`, or nothing.
    pub(crate) details: Bytes,
}

/// The codes of gRPC, in the order of their numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "gRPC's own names")]
pub enum Code {
    Ok,
    Cancelled,
    Unknown,
    InvalidArgument,
    DeadlineExceeded,
    NotFound,
    AlreadyExists,
    PermissionDenied,
    ResourceExhausted,
    FailedPrecondition,
    Aborted,
    OutOfRange,
    Unimplemented,
    Internal,
    Unavailable,
    DataLoss,
    Unauthenticated,
}

const CODES: [(Code, &str); 17] = [
    (Code::Ok, "OK"),
    (Code::Cancelled, "CANCELLED"),
    (Code::Unknown, "UNKNOWN"),
    (Code::InvalidArgument, "INVALID_ARGUMENT"),
    (Code::DeadlineExceeded, "DEADLINE_EXCEEDED"),
    (Code::NotFound, "NOT_FOUND"),
    (Code::AlreadyExists, "ALREADY_EXISTS"),
    (Code::PermissionDenied, "PERMISSION_DENIED"),
    (Code::ResourceExhausted, "RESOURCE_EXHAUSTED"),
    (Code::FailedPrecondition, "FAILED_PRECONDITION"),
    (Code::Aborted, "ABORTED"),
    (Code::OutOfRange, "OUT_OF_RANGE"),
    (Code::Unimplemented, "UNIMPLEMENTED"),
    (Code::Internal, "INTERNAL"),
    (Code::Unavailable, "UNAVAILABLE"),
    (Code::DataLoss, "DATA_LOSS"),
    (Code::Unauthenticated, "UNAUTHENTICATED"),
];

/// A call with many messages in both directions. Dropping it cancels the call.
pub struct Stream {
    sender: SendStream<Bytes>,
    answer: Answer,
    /// What has come of the next messages.
    buffer: BytesMut,
    message_bytes_max: usize,
}

enum Answer {
    /// Servers may send their headers only with the first message.
    Awaited(ResponseFuture),
    Begun(RecvStream),
    Ended(Result<(), Status>),
}

impl Default for ChannelOptions {
    fn default() -> Self {
        Self {
            is_encrypted: true,
            tls: None,
            connect_limit: Duration::from_secs(10),
            message_bytes_max: 32 << 20,
        }
    }
}

impl Channel {
    /// A channel to `HOST:PORT`. It opens no connection yet. The caller names the setting before the error.
    pub fn new(endpoint: &str, mut options: ChannelOptions) -> Result<Self, String> {
        let authority = endpoint.parse::<Authority>().ok().filter(|_| !endpoint.contains('@'));
        if authority.is_none_or(|authority| authority.host().is_empty() || authority.port_u16().is_none()) {
            return Err("expected HOST:PORT, without a protocol or a path".to_owned());
        }
        let system = || TlsSettings::from_keys(|_| Ok::<_, TlsError>(None))?.client();
        options.tls = match options.is_encrypted {
            false => None,
            true => {
                let config = options.tls.map_or_else(system, Ok).map_err(|error| error.to_string())?;
                let mut config = Arc::unwrap_or_clone(config);
                config.alpn_protocols = vec![b"h2".to_vec()];
                Some(Arc::new(config))
            }
        };
        Ok(Self(Arc::new(Server { endpoint: endpoint.to_owned(), options, connection: Default::default() })))
    }

    /// Host and port.
    pub(crate) fn endpoint(&self) -> &str {
        &self.0.endpoint
    }

    /// Calls a method such as `/google.pubsub.v1.Publisher/Publish` with one message, and waits for one until the deadline.
    pub async fn unary<T: Message + Default>(
        &self,
        method: &str,
        headers: Headers<'_>,
        request: &impl Message,
        deadline: Duration,
    ) -> Result<T, Status> {
        decode(self.exchange(method, headers, frame(request), deadline).await?)
    }

    /// Begins a call without a deadline. The server's refusal comes from [`Stream::next`].
    pub async fn stream(&self, method: &str, headers: Headers<'_>) -> Result<Stream, Status> {
        self.call(method, headers, None).await
    }

    async fn exchange(
        &self,
        method: &str,
        headers: Headers<'_>,
        frame: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, Status> {
        let mut stream = self.call(method, headers, Some(deadline)).await?;
        // If the server has ended the call already, its status says why.
        let _ = stream.sender.send_data(frame, true);
        let answer = async {
            match (stream.next_bytes().await?, stream.next_bytes().await?) {
                (Some(message), None) => Ok(message),
                _ => Err(Status::new(Code::Internal, "the response does not contain exactly one message")),
            }
        };
        timeout(deadline, answer).await.unwrap_or_else(|_| {
            Err(Status::new(
                Code::DeadlineExceeded,
                format!("no response within {} ms", deadline.as_millis()),
            ))
        })
    }

    async fn call(
        &self,
        method: &str,
        headers: Headers<'_>,
        deadline: Option<Duration>,
    ) -> Result<Stream, Status> {
        let Server { endpoint, options, .. } = &*self.0;
        let protocol = if options.is_encrypted { "https" } else { "http" };
        let mut request = http::Request::post(format!("{protocol}://{endpoint}{method}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .header("user-agent", "ottla");
        if let Some(deadline) = deadline {
            // The protocol allows eight digits.
            request = request.header("grpc-timeout", format!("{}m", deadline.as_millis().min(99_999_999)));
        }
        for (name, value) in headers {
            request = request.header(*name, value.as_bytes());
        }
        let request = request.body(()).map_err(|error| {
            Status::new(Code::Internal, format!("a request header is malformed: {error}"))
        })?;
        let limit = options.connect_limit;
        let connection = timeout(limit, self.connection()).await.unwrap_or_else(|_| {
            Err(io::Error::other(format!("no connection within {} ms", limit.as_millis())))
        });
        let mut connection = connection.map_err(|error| Status::new(Code::Unavailable, error.to_string()))?;
        let (answer, sender) = connection.send_request(request, false)?;
        let (answer, message_bytes_max) = (Answer::Awaited(answer), options.message_bytes_max);
        Ok(Stream { sender, answer, buffer: BytesMut::new(), message_bytes_max })
    }

    /// The open connection, or a new one if the server has closed it or announced that.
    async fn connection(&self) -> io::Result<SendRequest<Bytes>> {
        let mut current = self.0.connection.lock().await;
        if let Some(open) = current.clone()
            && let Ok(ready) = open.ready().await
        {
            return Ok(ready);
        }
        let mut builder = h2::client::Builder::new();
        builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(4 * WINDOW_BYTES);
        builder.max_frame_size(1 << 20).max_header_list_size(1 << 20).enable_push(false);
        let (sender, driver) =
            builder.handshake(Box::pin(self.dial()).await?).await.map_err(io::Error::other)?;
        // It ends when the channel and its calls are dropped. Each call gets the error.
        tokio::spawn(driver);
        Ok(current.insert(sender).clone())
    }

    async fn dial(&self) -> io::Result<Box<dyn Transport>> {
        let Server { endpoint, options, .. } = &*self.0;
        let socket = TcpStream::connect(endpoint).await?;
        socket.set_nodelay(true)?;
        notice_silence(&socket)?;
        let host = endpoint.rsplit_once(':').map_or("", |(host, _)| host.trim_matches(['[', ']']));
        encrypt(Box::new(socket), host, options.tls.as_ref()).await
    }
}

impl Stream {
    /// Queues a message. It waits in memory while the server does not read, so the caller limits how many are unanswered. If the
    /// call has ended, [`next`](Self::next) says why.
    pub fn send(&mut self, message: &impl Message) {
        let _ = self.sender.send_data(frame(message), false);
    }

    /// The next message; none if the server has ended the call with `OK`. The caller limits the time: a dropped future loses nothing.
    pub async fn next<T: Message + Default>(&mut self) -> Result<Option<T>, Status> {
        self.next_bytes().await?.map(decode).transpose()
    }

    async fn next_bytes(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            if let Some(message) = take_message(&mut self.buffer, self.message_bytes_max)? {
                return Ok(Some(message));
            }
            match &self.answer {
                Answer::Ended(Ok(())) if self.buffer.is_empty() => return Ok(None),
                Answer::Ended(Ok(())) => {
                    return Err(Status::new(Code::Internal, "the last message is truncated"));
                }
                Answer::Ended(Err(status)) => return Err(status.clone()),
                Answer::Awaited(_) | Answer::Begun(_) => {}
            }
            if let Err(status) = self.read().await {
                self.answer = Answer::Ended(Err(status));
            }
        }
    }

    /// Reads the next part of the answer.
    async fn read(&mut self) -> Result<(), Status> {
        match &mut self.answer {
            Answer::Awaited(answer) => {
                let (head, body) = answer.await?.into_parts();
                let kind = head.headers.get("content-type").map(|kind| kind.as_bytes()).unwrap_or_default();
                self.answer = if head.headers.contains_key("grpc-status") {
                    Answer::Ended(outcome(&head.headers))
                } else if head.status == 200 && kind.starts_with(b"application/grpc") {
                    Answer::Begun(body)
                } else {
                    return Err(Status::of_http(head.status.as_u16()));
                };
            }
            Answer::Begun(body) => match body.data().await.transpose()? {
                Some(bytes) => {
                    self.buffer.extend_from_slice(&bytes);
                    body.flow_control().release_capacity(bytes.len())?;
                }
                None => self.answer = Answer::Ended(outcome(&body.trailers().await?.unwrap_or_default())),
            },
            Answer::Ended(_) => {}
        }
        Ok(())
    }
}

impl Status {
    /// A status without trailers.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), trailers: Vec::new(), details: Bytes::new() }
    }

    /// The value of a trailer.
    pub(crate) fn trailer(&self, name: &str) -> Option<&str> {
        self.trailers.iter().find(|(known, _)| known == name).map(|(_, value)| &**value)
    }

    /// An answer of a proxy or a web server.
    fn of_http(status: u16) -> Self {
        let code = match status {
            401 => Code::Unauthenticated,
            403 => Code::PermissionDenied,
            404 => Code::Unimplemented,
            429 | 502..=504 => Code::Unavailable,
            _ => Code::Unknown,
        };
        Self::new(code, format!("the response is not gRPC, but HTTP with status {status}"))
    }
}

impl From<h2::Error> for Status {
    fn from(error: h2::Error) -> Self {
        let hint = match error.reason() {
            Some(Reason::FRAME_SIZE_ERROR | Reason::PROTOCOL_ERROR) => {
                "; check that the port is a gRPC port, and whether it requires TLS"
            }
            _ => "",
        };
        Self::new(Code::Unavailable, format!("the connection failed: {error}{hint}"))
    }
}

impl fmt::Display for Status {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let message = &self.message[..self.message.floor_char_boundary(1000)];
        write!(out, "{}: {}", CODES[self.code as usize].1, message.trim().trim_end_matches('.'))
    }
}

impl Code {
    /// The code with this number, as `google.rpc.Status` has it.
    pub fn of(number: i32) -> Self {
        let known = usize::try_from(number).ok().and_then(|number| CODES.get(number));
        known.map_or(Self::Unknown, |(code, _)| *code)
    }

    /// Whether the same call may succeed later, without anybody's help. The server may have done the first one.
    pub const fn is_passing(self) -> bool {
        matches!(
            self,
            Self::Cancelled
                | Self::Unknown
                | Self::DeadlineExceeded
                | Self::ResourceExhausted
                | Self::Aborted
                | Self::Internal
                | Self::Unavailable
        )
    }
}

fn frame(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut frame = Vec::with_capacity(PREFIX_BYTES + length);
    frame.put_u8(0);
    frame.put_u32(u32::try_from(length).expect("callers keep messages below the limits of their servers"));
    message.encode(&mut frame).expect("a vector grows");
    frame.into()
}

fn decode<T: Message + Default>(bytes: Bytes) -> Result<T, Status> {
    T::decode(bytes)
        .map_err(|error| Status::new(Code::Internal, format!("the response is malformed: {error}")))
}

/// Takes the first message from the buffer, if all of it is there.
fn take_message(buffer: &mut BytesMut, bytes_max: usize) -> Result<Option<Bytes>, Status> {
    let Some(&[flag, a, b, c, d]) = buffer.first_chunk() else { return Ok(None) };
    let length = u32::from_be_bytes([a, b, c, d]) as usize;
    if flag != 0 {
        return Err(Status::new(
            Code::Internal,
            "the response is compressed, although compression was not requested",
        ));
    }
    if length > bytes_max {
        let problem = format!("a message from the server has {length} bytes, and the limit is {bytes_max}");
        return Err(Status::new(Code::ResourceExhausted, problem));
    }
    if buffer.len() < PREFIX_BYTES + length {
        buffer.reserve(PREFIX_BYTES + length - buffer.len());
        return Ok(None);
    }
    buffer.advance(PREFIX_BYTES);
    Ok(Some(buffer.split_to(length).freeze()))
}

/// What the last headers of a call say.
fn outcome(headers: &HeaderMap) -> Result<(), Status> {
    let text = |value: &http::HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
    let trailers = headers.iter().map(|(name, value)| (name.to_string(), text(value))).collect();
    let status =
        Status { trailers, ..Status::new(Code::Unavailable, "the call ended without a gRPC status") };
    let Some(number) = status.trailer("grpc-status") else { return Err(status) };
    let code = number.parse().map_or(Code::Unknown, Code::of);
    if code == Code::Ok {
        return Ok(());
    }
    let message = percent::decode(status.trailer("grpc-message").unwrap_or_default());
    let details = status.trailer("grpc-status-details-bin").unwrap_or_default().trim_end_matches('=');
    let details = BASE64_STANDARD_NO_PAD.decode(details).unwrap_or_default().into();
    Err(Status { code, message, details, ..status })
}

#[cfg(test)]
mod tests {
    use h2::server::SendResponse;
    use tokio::net::TcpListener;

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    fn trailers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
    }

    /// Answers as the name of the method says.
    async fn answer(
        request: http::Request<RecvStream>,
        mut respond: SendResponse<Bytes>,
    ) -> Result<(), h2::Error> {
        let (head, mut body) = request.into_parts();
        let mut response = http::Response::new(());
        *response.headers_mut() = trailers(&[("content-type", "application/grpc")]);
        match head.uri.path() {
            "/refuse" => response.headers_mut().extend(trailers(&[
                ("grpc-status", "7"),
                ("grpc-message", "n%C3%B6."),
                ("grpc-status-details-bin", "AQI="),
                ("error-code", head.headers["tenant"].to_str().unwrap()),
            ])),
            "/busy" => *response.status_mut() = http::StatusCode::SERVICE_UNAVAILABLE,
            "/silent" => std::future::pending().await,
            _ => {
                let mut sender = respond.send_response(response, false)?;
                while let Some(bytes) = body.data().await.transpose()? {
                    body.flow_control().release_capacity(bytes.len())?;
                    sender.send_data(bytes, false)?;
                }
                let status = [("grpc-status", "0")];
                return sender.send_trailers(trailers(if head.uri.path() == "/echo" {
                    &status
                } else {
                    &[("a", "b")]
                }));
            }
        }
        respond.send_response(response, true).map(drop)
    }

    /// A channel to a server that drops its connection at the method `/crash`.
    async fn channel(message_bytes_max: usize) -> Channel {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                socket.set_nodelay(true).unwrap();
                let mut connection = h2::server::handshake(socket).await.unwrap();
                while let Some(Ok((request, respond))) = connection.accept().await {
                    if request.uri().path() == "/crash" {
                        break;
                    }
                    tokio::spawn(answer(request, respond));
                }
            }
        });
        let options = ChannelOptions { is_encrypted: false, message_bytes_max, ..ChannelOptions::default() };
        Channel::new(&endpoint, options).unwrap()
    }

    async fn call(channel: &Channel, method: &str, text: &str) -> Result<String, Status> {
        channel.unary(method, &[("tenant", "acme".to_owned())], &text.to_owned(), LONG).await
    }

    #[tokio::test]
    async fn message_larger_than_the_window_arrives() {
        let text = "x".repeat(WINDOW_BYTES as usize + 1000);
        assert!(call(&channel(8 << 20).await, "/echo", &text).await.unwrap() == text);
    }

    #[tokio::test]
    async fn refusal_has_message_trailers_and_details() {
        let status = call(&channel(100).await, "/refuse", "").await.unwrap_err();
        assert_eq!(status.to_string(), "PERMISSION_DENIED: nö");
        assert_eq!((status.trailer("error-code"), &status.details[..]), (Some("acme"), &[1, 2][..]));
    }

    #[tokio::test]
    async fn broken_answers_are_errors() {
        let channel = channel(10).await;
        let error = async |method, text| call(&channel, method, text).await.unwrap_err().to_string();
        assert_eq!(
            error("/busy", "").await,
            "UNAVAILABLE: the response is not gRPC, but HTTP with status 503"
        );
        assert_eq!(error("/unfinished", "a").await, "UNAVAILABLE: the call ended without a gRPC status");
        let long = "RESOURCE_EXHAUSTED: a message from the server has 11 bytes, and the limit is 10";
        assert_eq!(error("/echo", "123456789").await, long);
        let late = channel.unary::<()>("/silent", &[], &(), Duration::ZERO).await;
        assert_eq!(late.unwrap_err().code, Code::DeadlineExceeded);
    }

    #[tokio::test]
    async fn next_call_opens_a_new_connection() {
        let channel = channel(100).await;
        assert_eq!(call(&channel, "/crash", "").await.unwrap_err().code, Code::Unavailable);
        assert_eq!(call(&channel, "/echo", "a").await.unwrap(), "a");
    }

    #[tokio::test]
    async fn stream_answers_while_it_is_open() {
        let mut stream = channel(100).await.stream("/echo", &[]).await.unwrap();
        for text in ["a", "", "b"] {
            stream.send(&text.to_owned());
            assert_eq!(stream.next::<String>().await.unwrap().unwrap(), text);
        }
    }

    #[test]
    fn messages_are_found_at_any_split() {
        let bytes = [frame(&"a".to_owned()), frame(&())].concat();
        let (mut buffer, mut found) = (BytesMut::new(), Vec::new());
        for byte in bytes {
            buffer.put_u8(byte);
            found.extend(take_message(&mut buffer, 10).unwrap());
        }
        assert_eq!(found, [&b"\n\x01a"[..], b""]);
    }

    #[test]
    fn endpoint_is_host_and_port() {
        let options = ChannelOptions { is_encrypted: false, ..ChannelOptions::default() };
        let is_valid = |endpoint| Channel::new(endpoint, options.clone()).is_ok();
        assert!(is_valid("localhost:1") && is_valid("[::1]:1"));
        assert!(
            !["", "localhost", ":1", "http://localhost:1", "me@localhost:1", "localhost:1/a"]
                .into_iter()
                .any(is_valid)
        );
    }

    #[test]
    fn codes_are_in_the_order_of_their_numbers() {
        assert!((0..17).all(|number| Code::of(number) as i32 == number));
        assert_eq!([Code::of(-1), Code::of(17)], [Code::Unknown; 2]);
    }
}
