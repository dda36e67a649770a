//! Errors of connections and requests.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ottla_wire::api::ApiKey;
use ottla_wire::{DecodeError, EncodeError, ErrorCode};

use crate::protocol::OtherProtocol;
use crate::versions::UnsupportedVersion;

/// Why a connection ended, or could not be opened.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ConnectionError {
    /// The host has no address.
    #[error("cannot resolve {host}: {error}")]
    Resolve {
        /// The host.
        host: String,
        /// The resolver's error.
        error: Arc<io::Error>,
    },
    /// No server answers at the address.
    #[error("cannot connect to {address}: {error}")]
    Connect {
        /// The address.
        address: String,
        /// The operating system's error.
        error: Arc<io::Error>,
    },
    /// No server answered at the address in time.
    #[error("cannot connect to {address} within {} ms", .after.as_millis())]
    ConnectTimedOut {
        /// The address.
        address: String,
        /// The time limit.
        after: Duration,
    },
    /// The node closed the connection.
    #[error("the node closed the connection")]
    ClosedByNode,
    /// The operating system reported an error of the connection.
    #[error("the connection broke: {0}")]
    Broken(Arc<io::Error>),
    /// The node announced an answer that is too long, or shorter than its header.
    #[error("the node announced a response of {size} bytes, outside the allowed range of 4 to {limit}")]
    AnswerSize {
        /// Bytes announced.
        size: i32,
        /// The limit.
        limit: usize,
    },
    /// The server is no Kafka node, or its port wants another protocol.
    #[error("{0}")]
    OtherProtocol(OtherProtocol),
    /// The node answered in another order, or a request that was not sent.
    #[error("the node responded to request {found}, but the response to {expected:?} was expected")]
    Correlation {
        /// The correlation id of the oldest request in flight, if there was one.
        expected: Option<i32>,
        /// The correlation id in the response.
        found: i32,
    },
    /// An answer is malformed.
    #[error("the node's response is malformed: {0}")]
    Malformed(Arc<DecodeError>),
    /// The node did not answer in time.
    #[error("no response to {api} within {} ms", .after.as_millis())]
    TimedOut {
        /// The API of the request.
        api: ApiKey,
        /// The time limit.
        after: Duration,
    },
    /// The TLS handshake failed.
    #[error("TLS with {host} failed: {problem}")]
    Tls {
        /// The host.
        host: String,
        /// What went wrong, and what would be right.
        problem: String,
    },
    /// The login failed.
    #[error("the login failed: {0}")]
    Authentication(String),
    /// The node refused to list its API versions.
    #[error("the node refused the ApiVersions request: {0}")]
    Negotiation(ErrorCode),
    /// The connection was idle for longer than its limit.
    #[error("the connection was idle for too long")]
    Idle,
    /// The client closed the connection.
    #[error("the client closed the connection")]
    ClosedByClient,
}

impl ConnectionError {
    /// Whether a connection that ended like this was lost: neither closed on purpose nor unused.
    pub const fn is_loss(&self) -> bool {
        !matches!(self, Self::Idle | Self::ClosedByClient)
    }

    /// The address is the port of a controller, and the client needs a broker.
    pub fn controller_port(address: String) -> Self {
        let problem = "this is the port of a controller; brokers listen on another one, usually 9092";
        Self::Connect { address, error: Arc::new(io::Error::new(io::ErrorKind::Unsupported, problem)) }
    }

    /// Whether this is a [`controller_port`](Self::controller_port).
    pub fn is_controller_port(&self) -> bool {
        matches!(self, Self::Connect { error, .. } if error.kind() == io::ErrorKind::Unsupported)
    }

    /// Whether another attempt would fail, too: the login was refused, or a certificate is not trusted.
    pub const fn is_refusal(&self) -> bool {
        matches!(self, Self::Tls { .. } | Self::Authentication(_))
    }
}

impl From<io::Error> for ConnectionError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::ClosedByNode,
            _ => Self::Broken(Arc::new(error)),
        }
    }
}

impl From<DecodeError> for ConnectionError {
    fn from(error: DecodeError) -> Self {
        Self::Malformed(Arc::new(error))
    }
}

/// Why a request has failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum CallError {
    /// The connection ended, or could not be opened.
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    /// Client and node have no version in common.
    #[error(transparent)]
    UnsupportedVersion(#[from] UnsupportedVersion),
    /// The request cannot be written, mostly since a field needs a higher version.
    #[error(transparent)]
    Encode(Arc<EncodeError>),
}

impl From<EncodeError> for CallError {
    fn from(error: EncodeError) -> Self {
        Self::Encode(Arc::new(error))
    }
}
