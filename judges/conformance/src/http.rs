//! JSON requests to our HTTP servers.

use std::io::BufReader;
use std::net::TcpStream;
use std::time::Duration;

use anyhow::Context as _;
use ottla_rival::http::{self, Request};
use serde_json::Value;

/// The time limit of a request. Registries may first have to elect the one that writes.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) const HOST: &str = "127.0.0.1";

pub(crate) fn connect(port: u16) -> anyhow::Result<TcpStream> {
    http::connect((HOST, port), TIMEOUT)
}

/// Sends `METHOD /path` to a port of this machine, and returns status and body.
pub(crate) fn ask(port: u16, line: &str, body: &Value) -> anyhow::Result<(u16, Value)> {
    let (head, body) = Request::new(line, HOST).with_body(&text_of(body)).send(connect(port)?)?;
    Ok((head.status, read(line, &body)?))
}

/// Returns the body of the response to a request without a body.
pub(crate) fn text(port: u16, line: &str) -> anyhow::Result<String> {
    Ok(Request::new(line, HOST).send(connect(port)?)?.1)
}

/// As [`ask`], for a server with HTTP/1.1 only, which sends the length of the body instead of closing the connection.
pub(crate) fn ask_by_length(port: u16, line: &str, body: &Value) -> anyhow::Result<(u16, Value)> {
    let body = text_of(body);
    let request = Request::new(line, HOST).with_header("Connection", "close").with_body(&body);

    let (head, body) = request.exchange(&mut BufReader::new(connect(port)?))?;
    Ok((head.status, read(line, &body)?))
}

fn text_of(body: &Value) -> String {
    if body.is_null() { String::new() } else { body.to_string() }
}

fn read(line: &str, body: &str) -> anyhow::Result<Value> {
    if body.is_empty() {
        return Ok(Value::Null);
    }
    serde_json::from_str(body).with_context(|| format!("{line} was answered by {body:?}"))
}
