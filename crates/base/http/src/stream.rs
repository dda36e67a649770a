//! An HTTP request whose answer is read line by line as it arrives, for queries that return rows.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use ottla_tls::rustls::ClientConfig;
use tokio::time::timeout;

use crate::client::Boxed;
use crate::connection::{Connection, late, read_more};
use crate::{ClientTls, HttpClient, Proxy};

/// Longest line of an answer.
const LINE_BYTES_MAX: usize = 64 << 20;

/// An answer whose body may still arrive.
#[derive(Debug)]
pub struct HttpStream {
    /// The status.
    pub status: u16,
    body: Incoming,
    buffer: Vec<u8>,
    is_done: bool,
    _connection: Connection,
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
        Self::open(host, path, body, headers, tls.client_tls().as_ref(), limit).await
    }

    fn open(
        host: &str,
        path: &str,
        body: &str,
        headers: &[(&str, &str)],
        tls: Option<&Arc<ClientConfig>>,
        limit: Duration,
    ) -> Boxed<'static, Self> {
        let client = HttpClient::single(host, tls, Proxy::None);
        let headers = [&[("Content-Type", "application/json")], headers].concat();
        let request = client.request("POST", path, &headers, body.as_bytes(), None);
        let opened = async move {
            let request = request?;
            let mut connection = client.connect(None).await?;
            let (head, body) = connection.send(request, Duration::MAX).await?.into_parts();
            Ok(Self {
                status: head.status.as_u16(),
                body,
                buffer: Vec::new(),
                is_done: false,
                _connection: connection,
            })
        };
        Box::pin(async move { timeout(limit, opened).await.map_err(|_| late("no answer", limit))? })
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
                return Err(io::Error::new(io::ErrorKind::InvalidData, "a line of the response is too long"));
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
        self.is_done = !read_more(&mut self.body, &mut self.buffer).await?;
        Ok(())
    }
}
