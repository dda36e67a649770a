//! An HTTP request whose answer is read line by line as it arrives, for queries that return rows.

use std::time::Duration;
use std::{fmt, io};

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::{ClientTls, Transport, encrypt};

/// Longest line of an answer.
const LINE_BYTES_MAX: usize = 64 << 20;

/// An answer whose body may still arrive.
pub struct HttpStream {
    /// The status.
    pub status: u16,
    stream: parking_lot::Mutex<BufReader<Box<dyn Transport>>>,
    /// Unread bytes of the current chunk; `None` if the body is not chunked.
    chunk: Option<usize>,
    buffer: Vec<u8>,
    is_done: bool,
}

impl fmt::Debug for HttpStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpStream").field("status", &self.status).finish_non_exhaustive()
    }
}

fn malformed(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the server's answer is no HTTP: {what}"))
}

impl HttpStream {
    /// Sends JSON to a path of a server at `HOST:PORT`, and reads the head of the answer.
    ///
    /// # Errors
    ///
    /// The host cannot be reached, or answers no HTTP.
    pub async fn post(host: &str, path: &str, body: &str) -> io::Result<Self> {
        Self::open_protected(host, path, body, &[], &None, Duration::MAX).await
    }

    /// As [`post`](Self::post), with further headers, and with TLS if `tls` has settings for it. The head of the answer must arrive
    /// within `limit`; the body may take any time, since a query may have no rows for long.
    ///
    /// # Errors
    ///
    /// As [`post`](Self::post), or the TLS handshake fails, or the time is over.
    pub async fn open_protected(
        host: &str,
        path: &str,
        body: &str,
        headers: &[(&str, &str)],
        tls: &(impl ClientTls + Sync),
        limit: Duration,
    ) -> io::Result<Self> {
        let late =
            || io::Error::new(io::ErrorKind::TimedOut, format!("no answer within {} ms", limit.as_millis()));
        timeout(limit, Box::pin(Self::open(host, path, body, headers, tls))).await.map_err(|_| late())?
    }

    async fn open(
        host: &str,
        path: &str,
        body: &str,
        headers: &[(&str, &str)],
        tls: &(impl ClientTls + Sync),
    ) -> io::Result<Self> {
        if headers.iter().any(|(name, value)| name.contains(['\r', '\n']) || value.contains(['\r', '\n'])) {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "a header holds a line end"));
        }
        let name = host.rsplit_once(':').map_or(host, |(name, _)| name).trim_matches(['[', ']']);
        let stream = Box::new(TcpStream::connect(host).await?);
        let mut stream = encrypt(stream, name, tls.client_tls()).await?;
        let length = body.len();
        let headers: String = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let head = format!(
            "POST {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\nContent-Type: application/json\r\n{headers}Content-Length: {length}\r\n\r\n"
        );
        stream.write_all(head.as_bytes()).await?;
        stream.write_all(body.as_bytes()).await?;
        stream.flush().await?;
        let mut stream = BufReader::new(stream);
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        let status = line
            .split(' ')
            .nth(1)
            .and_then(|status| status.parse().ok())
            .ok_or_else(|| malformed("no status"))?;
        let mut chunk = None;
        loop {
            line.clear();
            if stream.read_line(&mut line).await? == 0 {
                return Err(malformed("the head has no end"));
            }
            let header = line.trim().to_ascii_lowercase();
            if header.is_empty() {
                return Ok(Self { status, stream: stream.into(), chunk, buffer: Vec::new(), is_done: false });
            }
            if header.starts_with("transfer-encoding:") && header.ends_with("chunked") {
                chunk = Some(0);
            }
        }
    }

    /// The next line without its end; `None` at the end of the answer.
    ///
    /// # Errors
    ///
    /// The answer broke off, or its line is too long.
    pub async fn line(&mut self) -> io::Result<Option<String>> {
        loop {
            if let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.buffer.drain(..=end).collect();
                return Ok(Some(String::from_utf8_lossy(&line[..end]).into_owned()));
            }
            if self.is_done {
                let rest = std::mem::take(&mut self.buffer);
                return Ok((!rest.is_empty()).then(|| String::from_utf8_lossy(&rest).into_owned()));
            }
            if self.buffer.len() > LINE_BYTES_MAX {
                return Err(malformed("a line is too long"));
            }
            self.read_more().await?;
        }
    }

    /// The rest of the body.
    ///
    /// # Errors
    ///
    /// The answer broke off.
    pub async fn text(&mut self) -> io::Result<String> {
        while !self.is_done {
            self.read_more().await?;
        }
        Ok(String::from_utf8_lossy(&std::mem::take(&mut self.buffer)).into_owned())
    }

    async fn read_more(&mut self) -> io::Result<()> {
        let Some(left) = self.chunk else {
            self.is_done = self.stream.get_mut().read_buf(&mut self.buffer).await? == 0;
            return Ok(());
        };
        if left > 0 {
            let read = self.stream.get_mut().take(left as u64).read_buf(&mut self.buffer).await?;
            if read == 0 {
                return Err(malformed("it broke off"));
            }
            self.chunk = Some(left - read);
            return Ok(());
        }
        let mut line = String::new();
        while line.trim().is_empty() {
            line.clear();
            if self.stream.get_mut().read_line(&mut line).await? == 0 {
                return Err(malformed("it broke off"));
            }
        }
        let size = usize::from_str_radix(line.trim(), 16).map_err(|_| malformed("a chunk has no size"))?;
        self.chunk = Some(size);
        self.is_done = size == 0;
        Ok(())
    }
}
