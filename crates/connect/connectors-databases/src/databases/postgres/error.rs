//! What can go wrong on a connection.

use std::fmt;
use std::io;

use bytes::Bytes;

use crate::databases::reader::{DecodeError, Reader};

/// Why a connection cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionError {
    /// The network, or a closed connection.
    #[error("the connection failed: {0}")]
    Io(#[from] io::Error),
    /// No server answers there.
    #[error("PostgreSQL at {0} cannot be reached: {1}")]
    Unreachable(String, io::Error),
    /// TLS cannot be set up.
    #[error("TLS: {0}")]
    Tls(String),
    /// The server refuses what was asked.
    #[error(transparent)]
    Server(ServerError),
    /// A message that breaks off.
    #[error("the server sent a malformed message: {0}")]
    Decode(#[from] DecodeError),
    /// A message that has no place here.
    #[error("PostgreSQL protocol error: {0}")]
    Protocol(String),
}

/// An error that the server reports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServerError {
    /// The five characters of `SQLSTATE`.
    pub code: String,
    /// What is wrong.
    pub message: String,
    /// What else the server knows about it.
    pub detail: String,
    /// What the server would do.
    pub hint: String,
}

impl ConnectionError {
    /// The server has ended the connection.
    pub(crate) fn closed() -> Self {
        io::Error::new(io::ErrorKind::UnexpectedEof, "the server closed the connection").into()
    }

    pub(super) fn unexpected(tag: u8) -> Self {
        Self::Protocol(format!("unexpected message type '{}'", tag.escape_ascii()))
    }

    /// Whether the server reported this `SQLSTATE`.
    pub fn has_code(&self, code: &str) -> bool {
        self.server().is_some_and(|error| error.code == code)
    }

    /// The error that the server reported, if it did.
    pub const fn server(&self) -> Option<&ServerError> {
        match self {
            Self::Server(error) => Some(error),
            _ => None,
        }
    }
}

impl ServerError {
    pub(super) fn read(body: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("ErrorResponse", body);
        let mut error = Self::default();
        loop {
            let kind = reader.u8("kind of field")?;
            if kind == 0 {
                return Ok(error);
            }
            // Before the login, the text is in the server's own encoding.
            let text = reader.terminated_bytes("field")?;
            let text = String::from_utf8_lossy(&text).into_owned();
            match kind {
                b'C' => error.code = text,
                b'M' => error.message = text,
                b'D' => error.detail = text,
                b'H' => error.hint = text,
                _ => {}
            }
        }
    }

    /// Whether waiting does not help: a refused login (class 28), missing databases, rights and objects, and wrong statements.
    pub fn is_refusal(&self) -> bool {
        self.code.starts_with("28") || self.code.starts_with("42") || self.code == "3D000"
    }
}

impl std::error::Error for ServerError {}

impl fmt::Display for ServerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PostgreSQL says: {}", self.message)?;
        for more in [&self.detail, &self.hint] {
            if !more.is_empty() {
                write!(f, " ({})", more.trim_end_matches('.'))?;
            }
        }
        write!(f, " [{}]", self.code)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_has_code_message_and_hint() {
        let body = b"SERROR\0C42704\0Mno such slot\0HMake one.\0\0";
        let error = ServerError::read(Bytes::from_static(body)).unwrap();
        assert_eq!(error.to_string(), "PostgreSQL says: no such slot (Make one) [42704]");
        ServerError::read(Bytes::from_static(b"SERROR\0")).unwrap_err();
    }
}
