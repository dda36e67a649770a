//! The HTTP request that opens a WebSocket (RFC 6455, section 4.2). Its path does not matter: clients use `/mqtt`, `/ws` and `/`.

use aws_lc_rs::digest;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use super::origins::{Caller, Origins};

/// The longest request. Browsers send the cookies of all servers on the host.
const REQUEST_BYTES_MAX: usize = 16 << 10;

const END: &[u8] = b"\r\n\r\n";

/// What the RFC appends to the client's key.
const KEY_SUFFIX: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/// The name in the standard, and that of clients of version 3.1.
const SUBPROTOCOLS: [&str; 2] = ["mqtt", "mqttv3.1"];

/// A request that opens no WebSocket.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Refusal {
    status: &'static str,
    pub(super) problem: String,
}

impl Refusal {
    pub(super) fn new(status: &'static str, problem: &str) -> Self {
        Self { status, problem: format!("WebSocket: {problem}") }
    }

    pub(super) fn response(&self) -> String {
        let Self { status, problem } = self;
        format!(
            "HTTP/1.1 {status}\r\nConnection: close\r\nSec-WebSocket-Version: 13\r\nContent-Type: text/plain; charset=utf-8\r\n\
             X-Content-Type-Options: nosniff\r\nContent-Length: {}\r\n\r\n{problem}\n",
            problem.len() + 1
        )
    }
}

/// The length of the request at the start of `bytes`, and the response. None if more must arrive. The first `searched` bytes were there
/// at the last call.
pub(super) fn answer(
    bytes: &[u8],
    searched: usize,
    origins: &Origins,
) -> Result<Option<(usize, String)>, Refusal> {
    let allowed = &bytes[..bytes.len().min(REQUEST_BYTES_MAX)];
    let start = searched.saturating_sub(END.len() - 1);
    match allowed[start..].windows(END.len()).position(|window| window == END) {
        Some(place) => {
            let response = accept(&String::from_utf8_lossy(&bytes[..start + place]), origins)?;
            Ok(Some((start + place + END.len(), response)))
        }
        None if bytes.len() < REQUEST_BYTES_MAX => Ok(None),
        None => {
            let problem = format!("the request is longer than {REQUEST_BYTES_MAX} bytes");
            Err(Refusal::new("431 Request Header Fields Too Large", &problem))
        }
    }
}

fn accept(request: &str, origins: &Origins) -> Result<String, Refusal> {
    let bad = |problem| Refusal::new("400 Bad Request", problem);
    let (line, headers) = request.split_once("\r\n").unwrap_or((request, ""));
    if !line.starts_with("GET ") || !line.ends_with(" HTTP/1.1") {
        return Err(bad("the request must be an HTTP/1.1 GET"));
    }
    let header = |name| values(headers, name).next();
    let tokens = |name| values(headers, name).flat_map(|value| value.split(',')).map(str::trim);
    let has_token = |name, wanted: &str| tokens(name).any(|token| token.eq_ignore_ascii_case(wanted));
    if !has_token("upgrade", "websocket") || !has_token("connection", "upgrade") {
        return Err(bad(
            "this port serves MQTT and MQTT over WebSocket, not web pages; a proxy must forward the \
             Upgrade and Connection headers",
        ));
    }
    if header("sec-websocket-version") != Some("13") {
        return Err(Refusal::new("426 Upgrade Required", "only version 13 is supported"));
    }
    origins.check(&Caller {
        host: header("host").ok_or_else(|| bad("the request has no Host header"))?,
        origin: header("origin"),
        is_browser: header("user-agent").is_some_and(|agent| agent.starts_with("Mozilla/")),
    })?;
    let key = header("sec-websocket-key")
        .filter(|key| BASE64_STANDARD.decode(key).is_ok_and(|key| key.len() == 16));
    let key = key.ok_or_else(|| bad("Sec-WebSocket-Key must be 16 bytes in Base64"))?;
    let subprotocol = tokens("sec-websocket-protocol").find(|name| SUBPROTOCOLS.contains(name));
    let subprotocol = subprotocol.ok_or_else(|| bad("the client must request the subprotocol mqtt"))?;
    let hash = digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, format!("{key}{KEY_SUFFIX}").as_bytes());
    Ok(format!(
        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: {}\r\n\
         Sec-WebSocket-Protocol: {subprotocol}\r\n\r\n",
        BASE64_STANDARD.encode(hash)
    ))
}

/// The values of the headers with this name.
fn values<'a>(headers: &'a str, name: &'static str) -> impl Iterator<Item = &'a str> {
    let headers = headers.split("\r\n").filter_map(|line| line.split_once(':'));
    headers.filter(move |(own, _)| own.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}

#[cfg(test)]
mod tests {
    use super::super::Access;
    use super::*;

    /// The key is that of the RFC's example.
    const REQUEST: &str = "GET /ws HTTP/1.1\r\nhost: localhost:1883\r\nUpgrade: WebSocket\r\nConnection: keep-alive, Upgrade\r\n\
        Origin: http://localhost:1883\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-Websocket-Version: 13\r\n\
        Sec-WebSocket-Protocol: chat, mqttv3.1, mqtt";

    fn with(old: &str, new: &str) -> Result<String, Refusal> {
        accept(&REQUEST.replace(old, new), &Origins::new("", Access::ThisMachine))
    }

    #[test]
    fn response_has_the_hash_and_the_first_known_subprotocol() {
        let end =
            "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\nSec-WebSocket-Protocol: mqttv3.1\r\n\r\n";
        assert!(with("/ws", "/").unwrap().ends_with(end));
    }

    #[test]
    fn refused_requests() {
        for (old, new, status) in [
            ("HTTP/1.1", "HTTP/1.0", "400"),
            ("Upgrade: WebSocket", "Accept: */*", "400"),
            (", Upgrade", "", "400"),
            ("host:", "x:", "400"),
            ("ZQ==", "", "400"),
            (", mqttv3.1, mqtt", "", "400"),
            (": 13", ": 8", "426"),
            ("http://localhost:1883", "https://shop.example", "403"),
            ("localhost", "shop.example", "421"),
        ] {
            assert_eq!(&with(old, new).unwrap_err().status[..3], status, "{old}");
        }
    }
}
