//! Single HTTP requests, each on its own connection. That is enough for schema registries and identity providers, whose clients cache
//! the responses.

use std::io;
use std::str::FromStr;
use std::time::Duration;

use tokio::io::{
    AsyncBufRead, AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader,
};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::{ClientTls, Transport, encrypt};

/// The longest answer that is read.
const RESPONSE_BYTES_MAX: u64 = 64 << 20;

/// A request; `host` is written as in a URL, with its port.
#[derive(Debug, Clone, Copy)]
pub struct HttpRequest<'a> {
    /// `GET`, `POST`, ..
    pub method: &'a str,
    /// Host and port.
    pub host: &'a str,
    /// Path and query, with their escapes.
    pub target: &'a str,
    /// Headers beside those for host and length.
    pub headers: &'a [(&'a str, &'a str)],
    /// The body.
    pub body: &'a [u8],
}

/// The address of a resource: an HTTP server or a local file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResourceUrl {
    /// `http://HOST:PORT/PATH` or `https://HOST:PORT/PATH`
    Http {
        /// Whether the connection is encrypted.
        is_encrypted: bool,
        /// Host and port.
        host: String,
        /// Path and query.
        target: String,
    },
    /// `file:///PATH`
    File(String),
}

/// The URL is neither HTTP nor a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("http://HOST:PORT/PATH, https://HOST:PORT/PATH or file:///PATH would be right")]
pub struct ResourceUrlError;

impl FromStr for ResourceUrl {
    type Err = ResourceUrlError;

    fn from_str(url: &str) -> Result<Self, ResourceUrlError> {
        let (protocol, rest) = url.trim().split_once(':').ok_or(ResourceUrlError)?;
        let (is_encrypted, port) = match protocol.to_ascii_lowercase().as_str() {
            "http" => (false, 80),
            "https" => (true, 443),
            // Java writes one slash, others write three.
            "file" => {
                let path = rest.strip_prefix("//").unwrap_or(rest);
                return path.starts_with('/').then(|| Self::File(path.to_owned())).ok_or(ResourceUrlError);
            }
            _ => return Err(ResourceUrlError),
        };
        let rest = rest.strip_prefix("//").ok_or(ResourceUrlError)?;
        let end = rest.find(['/', '?']).unwrap_or(rest.len());
        let (host, path) = rest.split_at(end);
        let target = if path.starts_with('/') { path.to_owned() } else { format!("/{path}") };
        let has_port = host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        if host.is_empty() || host.contains('@') {
            return Err(ResourceUrlError);
        }
        let host = if has_port { host.to_owned() } else { format!("{host}:{port}") };
        Ok(Self::Http { is_encrypted, host, target })
    }
}

/// An answer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HttpResponse {
    /// The status.
    pub status: u16,
    /// The body.
    pub body: Vec<u8>,
    /// The header `Retry-After` of a busy server.
    pub retry_after: Option<String>,
    /// The header `Location`: where a redirect leads.
    pub location: Option<String>,
}

impl HttpRequest<'_> {
    /// Sends the request and reads the answer.
    ///
    /// # Errors
    ///
    /// The host cannot be reached, answers no HTTP, or takes longer than `limit`.
    pub async fn send(&self, limit: Duration) -> io::Result<HttpResponse> {
        self.send_protected(&None, limit).await
    }

    /// Sends the request, with TLS if `tls` has settings for it, and reads the answer.
    ///
    /// # Errors
    ///
    /// As [`send`](Self::send), or the TLS handshake fails.
    pub async fn send_protected(
        &self,
        tls: &(impl ClientTls + Sync),
        limit: Duration,
    ) -> io::Result<HttpResponse> {
        let late =
            || io::Error::new(io::ErrorKind::TimedOut, format!("no answer within {} ms", limit.as_millis()));
        timeout(limit, self.exchange(tls)).await.map_err(|_| late())?
    }

    async fn exchange(&self, tls: &(impl ClientTls + Sync)) -> io::Result<HttpResponse> {
        let Self { method, host, target, headers, body } = *self;
        let mut head = format!("{method} {target} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n");
        for (name, value) in headers {
            head.push_str(&format!("{name}: {value}\r\n"));
        }
        head.push_str(&format!("Content-Length: {}\r\n\r\n", body.len()));
        if head.lines().count() != headers.len() + 5 {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "a header or the address holds a line end",
            ));
        }
        let stream: Box<dyn Transport> = Box::new(TcpStream::connect(host).await?);
        let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
        let name = name.trim_start_matches('[').trim_end_matches(']');
        let mut stream = encrypt(stream, name, tls.client_tls()).await?;
        stream.write_all(head.as_bytes()).await?;
        stream.write_all(body).await?;
        read_response(stream).await
    }
}

/// An answer whose body is still to be read.
struct Head {
    answer: HttpResponse,
    body: Body,
    /// Whether the server keeps the connection open after the answer.
    stays_open: bool,
}

/// How a body ends.
enum Body {
    Length(u64),
    Chunks,
    /// By the end of the connection.
    Rest,
}

fn malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the answer is no HTTP, or cut off")
}

/// Reads an answer up to its end and no further: many servers close TLS connections without a `close_notify`, and the next read would
/// fail.
async fn read_response(stream: impl AsyncRead + Unpin) -> io::Result<HttpResponse> {
    let mut stream = BufReader::new(stream.take(RESPONSE_BYTES_MAX));
    let (answer, _) = read_answer(&mut stream, false).await?;
    if stream.get_ref().limit() == 0 {
        return Err(too_long(RESPONSE_BYTES_MAX));
    }
    Ok(answer)
}

pub(crate) fn too_long(bytes: u64) -> io::Error {
    io::Error::new(io::ErrorKind::FileTooLarge, format!("the answer has {bytes} bytes or more"))
}

/// Reads an answer, and says whether the connection can be used again. `is_kept` reads what may follow the last chunk of a body, too.
pub(crate) async fn read_answer(
    stream: &mut (impl AsyncBufRead + Unpin),
    is_kept: bool,
) -> io::Result<(HttpResponse, bool)> {
    let Head { mut answer, body, stays_open } = loop {
        let head = read_head(stream).await?;
        if !(100..200).contains(&head.answer.status) {
            break head;
        }
    };
    match body {
        Body::Length(length) => read_part(stream, length, &mut answer.body).await?,
        Body::Chunks => {
            read_chunks(stream, &mut answer.body).await?;
            while is_kept && !read_line(stream).await?.is_empty() {}
        }
        Body::Rest => _ = stream.read_to_end(&mut answer.body).await?,
    }
    Ok((answer, stays_open && !matches!(body, Body::Rest)))
}

async fn read_head(stream: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Head> {
    let line = read_line(stream).await?;
    let status = line.strip_prefix("HTTP/1.").and_then(|line| line.split(' ').nth(1)?.parse().ok());
    let status: u16 = status.ok_or_else(malformed)?;
    let has_body = !matches!(status, 100..200 | 204 | 304);
    let mut answer = HttpResponse { status, ..HttpResponse::default() };
    let mut stays_open = line.starts_with("HTTP/1.1");
    let mut body = if has_body { Body::Rest } else { Body::Length(0) };
    loop {
        let line = read_line(stream).await?;
        if line.is_empty() {
            return Ok(Head { answer, body, stays_open });
        }
        let (name, value) = line.split_once(':').unwrap_or_default();
        let value = value.trim();
        match name.to_ascii_lowercase().as_str() {
            "retry-after" => answer.retry_after = Some(value.to_owned()),
            "location" => answer.location = Some(value.to_owned()),
            "connection" if value.eq_ignore_ascii_case("close") => stays_open = false,
            "transfer-encoding" if has_body && value.eq_ignore_ascii_case("chunked") => body = Body::Chunks,
            "content-length" if has_body && !matches!(body, Body::Chunks) => {
                body = Body::Length(value.parse().map_err(|_| malformed())?);
            }
            _ => {}
        }
    }
}

async fn read_chunks(stream: &mut (impl AsyncBufRead + Unpin), body: &mut Vec<u8>) -> io::Result<()> {
    loop {
        let line = read_line(stream).await?;
        let size = line.split(';').next().unwrap_or_default().trim();
        match u64::from_str_radix(size, 16).map_err(|_| malformed())? {
            0 => return Ok(()),
            size => read_part(stream, size, body).await?,
        }
        if !read_line(stream).await?.is_empty() {
            return Err(malformed());
        }
    }
}

/// Appends `length` bytes to a body.
async fn read_part(
    stream: &mut (impl AsyncBufRead + Unpin),
    length: u64,
    body: &mut Vec<u8>,
) -> io::Result<()> {
    let read = stream.take(length).read_to_end(body).await?;
    if read as u64 == length { Ok(()) } else { Err(malformed()) }
}

/// A line without its end.
async fn read_line(stream: &mut (impl AsyncBufRead + Unpin)) -> io::Result<String> {
    let mut line = Vec::new();
    stream.read_until(b'\n', &mut line).await?;
    let line = line.strip_suffix(b"\n").ok_or_else(malformed)?;
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    String::from_utf8(line.to_vec()).map_err(|_| malformed())
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use tokio::io::ReadBuf;

    use super::*;

    /// A TLS connection that was closed without a `close_notify`.
    struct Closed;

    impl AsyncRead for Closed {
        fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()))
        }
    }

    async fn body(answer: &str) -> Option<(u16, String)> {
        let answer = read_response(answer.as_bytes()).await.ok()?;
        Some((answer.status, String::from_utf8_lossy(&answer.body).into_owned()))
    }

    const WITH_LENGTH: &str = "HTTP/1.1 200 OK\r\ncontent-length: 11\r\n\r\nhello world";
    const CHUNKED: &str =
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n6;x=y\r\nhello \r\n5\r\nworld\r\n0\r\n\r\n";

    #[tokio::test]
    async fn answers_with_length_with_chunks_and_without_both() {
        let whole = Some((200, "hello world".to_owned()));
        for answer in [WITH_LENGTH, CHUNKED, "HTTP/1.0 200 OK\r\n\r\nhello world"] {
            assert_eq!(body(answer).await, whole, "{answer}");
        }
        assert_eq!(
            body("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 404 Not Found\r\n\r\n").await,
            Some((404, String::new()))
        );
    }

    #[tokio::test]
    async fn complete_answer_on_a_connection_without_close_notify() {
        for answer in [WITH_LENGTH, CHUNKED, "HTTP/1.1 204 No Content\r\n\r\n"] {
            assert!(read_response(answer.as_bytes().chain(Closed)).await.is_ok(), "{answer}");
        }
        for cut_off in [&WITH_LENGTH[..45], &CHUNKED[..60], "HTTP/1.0 200 OK\r\n\r\nhello"] {
            assert!(read_response(cut_off.as_bytes().chain(Closed)).await.is_err(), "{cut_off}");
        }
    }

    #[tokio::test]
    async fn incomplete_answers_are_errors() {
        for answer in [
            "HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\nhello world",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nffffffffffffffff\r\nx",
            "HTTP/1.1 200 OK\r\nContent-Le",
            "SSH-2.0",
        ] {
            assert_eq!(body(answer).await, None, "{answer}");
        }
    }

    #[test]
    fn urls_of_http_and_of_files() {
        let http = |is_encrypted, host: &str, target: &str| {
            Ok(ResourceUrl::Http { is_encrypted, host: host.to_owned(), target: target.to_owned() })
        };
        assert_eq!("http://idp:80/keys?a=b".parse(), http(false, "idp:80", "/keys?a=b"));
        assert_eq!("HTTPS://idp".parse(), http(true, "idp:443", "/"));
        assert_eq!("file:///etc/keys.json".parse(), Ok(ResourceUrl::File("/etc/keys.json".to_owned())));
        assert_eq!("file:/etc/keys.json".parse(), Ok(ResourceUrl::File("/etc/keys.json".to_owned())));
        for wrong in
            ["", "idp:80/keys", "ftp://idp/keys", "http:///keys", "http://a:b@idp/", "file:keys.json"]
        {
            assert_eq!(wrong.parse::<ResourceUrl>(), Err(ResourceUrlError), "{wrong}");
        }
    }
}
