//! A blocking HTTP client for tests and benchmarks. It shares no code with the servers that it tests.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use anyhow::{Context, ensure};

const BUFFER_BYTES: usize = 64 << 10;

/// A request. Its body is JSON unless [`Request::with_media_type`] says otherwise.
#[derive(Debug, Clone)]
pub struct Request<'a> {
    line: &'a str,
    host: &'a str,
    headers: String,
    media_type: &'a str,
    body: &'a str,
}

/// The status line and the headers of a response.
#[derive(Debug)]
pub struct Head {
    /// The status code.
    pub status: u16,
    /// All lines, without the empty one at the end.
    pub text: String,
}

/// Connects to a server. The timeout applies to the connection and to each read.
pub fn connect(address: impl ToSocketAddrs, timeout: Duration) -> anyhow::Result<TcpStream> {
    let address = address.to_socket_addrs()?.next().context("the host has no address")?;
    let stream = TcpStream::connect_timeout(&address, timeout);
    let stream = stream.with_context(|| format!("cannot connect to {address}"))?;

    stream.set_read_timeout(Some(timeout))?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

impl<'a> Request<'a> {
    /// `line` is a method and a target, such as `GET /subjects`.
    pub fn new(line: &'a str, host: &'a str) -> Self {
        Self { line, host, headers: String::new(), media_type: "application/json", body: "" }
    }

    /// Adds a header.
    #[must_use]
    pub fn with_header(mut self, name: &str, value: &str) -> Self {
        self.headers.push_str(&format!("{name}: {value}\r\n"));
        self
    }

    /// Sets the body.
    #[must_use]
    pub fn with_body(self, body: &'a str) -> Self {
        Self { body, ..self }
    }

    /// Sets the header `Content-Type`.
    #[must_use]
    pub fn with_media_type(self, media_type: &'a str) -> Self {
        Self { media_type, ..self }
    }

    /// Returns the head of the response and a reader of its body. With HTTP/1.0, the body has no chunks and ends with the connection.
    pub fn open<S: Read + Write>(&self, stream: S) -> anyhow::Result<(Head, BufReader<S>)> {
        let mut connection = BufReader::with_capacity(BUFFER_BYTES, stream);
        let head = self.write("HTTP/1.0", &mut connection)?;
        Ok((head, connection))
    }

    /// Returns the head and the whole body of the response, with HTTP/1.0.
    pub fn send(&self, stream: impl Read + Write) -> anyhow::Result<(Head, String)> {
        let (head, body) = self.open(stream)?;
        Ok((head, std::io::read_to_string(body)?))
    }

    /// The same with HTTP/1.1, which leaves the connection open. The response must state its length.
    pub fn exchange(&self, connection: &mut BufReader<impl Read + Write>) -> anyhow::Result<(Head, String)> {
        let head = self.write("HTTP/1.1", connection)?;
        let length = head.header("content-length").and_then(|length| length.parse().ok());
        let length =
            length.with_context(|| format!("the response to {} has no length: {}", self.line, head.text))?;

        let mut body = vec![0; length];
        connection.read_exact(&mut body)?;
        Ok((head, String::from_utf8(body)?))
    }

    /// Sends the request, and reads the head of the response.
    pub fn write(
        &self,
        version: &str,
        connection: &mut BufReader<impl Read + Write>,
    ) -> anyhow::Result<Head> {
        let Self { line, host, headers, media_type, body } = self;
        let request = format!(
            "{line} {version}\r\nHost: {host}\r\n{headers}Content-Type: {media_type}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        connection.get_mut().write_all(request.as_bytes())?;

        Head::read(connection)
    }
}

impl Head {
    fn read(response: &mut impl BufRead) -> anyhow::Result<Self> {
        let mut text = String::new();
        while !text.ends_with("\r\n\r\n") {
            ensure!(response.read_line(&mut text)? > 0, "the response ends within its head: {text:?}");
        }

        let status = text.split(' ').nth(1).and_then(|status| status.parse().ok());
        let status = status.with_context(|| format!("the response begins with {text:?}"))?;
        Ok(Self { status, text: text.trim_end().to_owned() })
    }

    /// The value of the first header with this name.
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.text.lines().filter_map(|line| line.split_once(':'));
        headers.find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    /// A server with fixed responses, which keeps what it receives.
    struct Server(&'static [u8], Vec<u8>);

    impl Read for Server {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.0.read(buffer)
        }
    }

    impl Write for Server {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.1.write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn body_ends_with_the_connection() {
        let mut server = Server(b"HTTP/1.0 409 Conflict\r\nRetry-After: 1\r\n\r\na\r\n\r\nb", Vec::new());
        let request = Request::new("POST /a", "host").with_header("Origin", "here").with_body("é");
        let (head, body) = request.send(&mut server).unwrap();

        assert_eq!((head.status, head.header("retry-after"), body.as_str()), (409, Some("1"), "a\r\n\r\nb"));
        assert_eq!(
            String::from_utf8(server.1).unwrap(),
            "POST /a HTTP/1.0\r\nHost: host\r\nOrigin: here\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\né"
        );
    }

    #[test]
    fn open_connection_carries_several_responses() {
        let responses = b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\naHTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nbcHTTP/1.1 2";
        let mut connection = BufReader::new(Server(responses, Vec::new()));
        let mut body = || Request::new("GET /", "host").exchange(&mut connection).ok().map(|(_, body)| body);

        assert_eq!([body(), body(), body()], [Some("a".to_owned()), Some("bc".to_owned()), None]);
    }
}
