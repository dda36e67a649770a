//! Recognises servers of other protocols by their first bytes.

use std::fmt;

/// A protocol other than Kafka's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OtherProtocol {
    /// HTTP, as Kafka Connect, schema registries and web interfaces do.
    Http,
    /// TLS around any protocol.
    Tls,
    /// SSH.
    Ssh,
}

impl OtherProtocol {
    /// The protocol of an answer that begins like this.
    pub fn of(answer: &[u8]) -> Option<Self> {
        match answer {
            // Some servers take the request for HTTP/0.9, and answer with a page without a status line.
            [b'H', b'T', b'T', b'P', ..] | [b'<', b'!' | b'h' | b'H', ..] => Some(Self::Http),
            // A record of alerts or of the handshake, of any version since SSL 3.0.
            [0x15 | 0x16, 3, 0..=4, ..] => Some(Self::Tls),
            [b'S', b'S', b'H', b'-', ..] => Some(Self::Ssh),
            _ => None,
        }
    }
}

impl fmt::Display for OtherProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Http => "this is an HTTP server, not a Kafka node",
            Self::Tls => "this port speaks TLS: set security.protocol to SSL or SASL_SSL",
            Self::Ssh => "this is an SSH server, not a Kafka node",
        })
    }
}
