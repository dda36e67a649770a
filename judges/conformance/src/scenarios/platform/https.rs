//! Requests to a port with TLS.

use std::fmt;
use std::io::{ErrorKind, Read as _};
use std::net::TcpStream;
use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_rival::http;
use ottla_tls::rustls::{ClientConfig, ClientConnection, StreamOwned};
use serde_json::Value;

use super::{PATIENCE, eventually};

pub(super) type TlsStream = StreamOwned<ClientConnection, TcpStream>;

/// A user of SCRAM.
#[derive(Debug, Clone)]
pub(super) struct Login {
    pub(super) user: String,
    pub(super) password: String,
}

impl Login {
    /// The login of a user that the judge has created.
    pub(super) fn of(user: &str) -> Self {
        Self { user: user.to_owned(), password: format!("{user}-secret") }
    }
}

#[derive(Debug, Clone)]
pub(super) struct Request {
    /// `METHOD /path`
    line: String,
    body: String,
    media_type: &'static str,
    /// Ends an answer that has no end of its own.
    until: Option<String>,
}

impl Request {
    pub(super) fn new(line: impl Into<String>) -> Self {
        Self { line: line.into(), body: String::new(), media_type: "application/json", until: None }
    }

    pub(super) fn json(line: impl Into<String>, body: &Value) -> Self {
        Self { body: body.to_string(), ..Self::new(line) }
    }

    pub(super) fn of_type(self, media_type: &'static str) -> Self {
        Self { media_type, ..self }
    }

    /// Hangs up once the answer has this text.
    pub(super) fn until(self, text: &str) -> Self {
        Self { until: Some(text.to_owned()), ..self }
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", format!("{} {}", self.line, self.body).trim_end())
    }
}

#[derive(Debug, Clone)]
pub(super) struct Answer {
    pub(super) status: u16,
    pub(super) head: String,
    pub(super) body: String,
}

impl Answer {
    pub(super) fn is_ok(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Null if the body is no JSON.
    pub(super) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_default()
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(':'));
        headers.find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
    }

    /// Whether the service is busy, elects a leader or rebalances. Connect says the last with 409.
    fn asks_for_retry(&self) -> bool {
        self.status >= 500 || matches!(self.status, 408 | 409)
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:.1500}", self.status, self.body.trim_end())
    }
}

/// A client of one port. Each request has its own connection.
#[derive(Clone)]
pub(super) struct Https {
    tls: Arc<ClientConfig>,
    port: u16,
    /// Lines for the head of each request.
    headers: Vec<(String, String)>,
}

impl Https {
    pub(super) fn new(tls: Arc<ClientConfig>, port: u16, login: Option<&Login>) -> Self {
        let https = Self { tls, port, headers: Vec::new() };
        let Some(Login { user, password }) = login else { return https };
        let credentials = BASE64_STANDARD.encode(format!("{user}:{password}"));
        https.with_header("Authorization", &format!("Basic {credentials}"))
    }

    pub(super) fn with_header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    /// The same with the header `Origin` of the port's own page.
    pub(super) fn with_own_origin(self) -> Self {
        let origin = format!("https://localhost:{}", self.port);
        self.with_header("Origin", &origin)
    }

    /// The first answer that does not ask for a retry. So a request must do no harm if it is repeated.
    pub(super) fn ask(&self, request: &Request) -> anyhow::Result<Answer> {
        let answer = eventually(|| {
            let answer = self.ask_once(request)?;
            ensure!(!answer.asks_for_retry(), "{answer}");
            Ok(answer)
        });
        answer.with_context(|| format!("{request}"))
    }

    /// The same for a request that must succeed.
    pub(super) fn ok(&self, request: &Request) -> anyhow::Result<Answer> {
        let answer = self.ask(request)?;
        ensure!(answer.is_ok(), "{request} is answered by {answer}");
        Ok(answer)
    }

    fn ask_once(&self, Request { line, body, media_type, until }: &Request) -> anyhow::Result<Answer> {
        let host = format!("localhost:{}", self.port);
        let request = http::Request::new(line, &host).with_media_type(media_type).with_body(body);
        let request =
            self.headers.iter().fold(request, |request, (name, value)| request.with_header(name, value));
        let (head, mut stream) = request.open(connect(&self.tls, self.port)?)?;

        let mut bytes = Vec::new();
        let mut buffer = [0; 16 << 10];
        while !until.as_ref().is_some_and(|until| String::from_utf8_lossy(&bytes).contains(until)) {
            match stream.read(&mut buffer) {
                Ok(0) => break,
                Ok(length) => bytes.extend(&buffer[..length]),
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => break,
                Err(error) => bail!("{error}, after {:?}", String::from_utf8_lossy(&bytes)),
            }
        }
        Ok(Answer {
            status: head.status,
            head: head.text,
            body: String::from_utf8_lossy(&bytes).into_owned(),
        })
    }
}

/// Connects to a port of this machine, whose certificate must be for `localhost`.
pub(super) fn connect(tls: &Arc<ClientConfig>, port: u16) -> anyhow::Result<TlsStream> {
    let stream = TcpStream::connect(("localhost", port))?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.set_nodelay(true)?;
    Ok(StreamOwned::new(ClientConnection::new(Arc::clone(tls), "localhost".try_into()?)?, stream))
}
