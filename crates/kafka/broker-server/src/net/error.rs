//! Why connections end.

use std::io;
use std::time::Duration;

use ottla_wire::api::ApiKey;
use ottla_wire::{DecodeError, EncodeError};

use super::frame::FrameSizeError;
use super::outgoing::WriteError;
use super::tls::TlsFailure;
use crate::api::RequestError;

/// Why a connection ended before its client closed it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectionError {
    /// The socket failed.
    #[error("{0}")]
    Socket(#[from] io::Error),
    /// Part of a response could not be read from its file.
    #[error(transparent)]
    File(WriteError),
    /// The size of a frame is negative or too large.
    #[error(transparent)]
    Frame(#[from] FrameSizeError),
    /// The request header is malformed.
    #[error("malformed request header: {0}")]
    Header(DecodeError),
    /// The request cannot be served.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// The response cannot be encoded in the version of the request.
    #[error("response to {api} version {version}: {source}")]
    Response {
        /// The API.
        api: ApiKey,
        /// The version.
        version: i16,
        /// The cause.
        source: EncodeError,
    },
    /// A request that has no response failed, such as produce with acks=0.
    #[error("a request failed with an error that cannot be sent in a response: {0}")]
    Closed(String),
    /// The client broke the TLS protocol or was not trusted.
    #[error(transparent)]
    Tls(#[from] TlsFailure),
    /// The client did not authenticate.
    #[error("authentication failed: {0}")]
    Login(String),
    /// No bytes were sent or received for too long.
    #[error("idle for {} ms (connections.max.idle.ms)", .0.as_millis())]
    Idle(Duration),
}

impl From<WriteError> for ConnectionError {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Socket(error) => Self::Socket(error),
            error @ WriteError::File { .. } => Self::File(error),
        }
    }
}
