//! What can go wrong on a connection.

use std::fmt;
use std::io;

/// Why a connection cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionError {
    /// The network, or a closed connection.
    #[error("the connection failed: {0}")]
    Io(#[from] io::Error),
    /// No server answers there.
    #[error("the database at {0} cannot be reached: {1}")]
    Unreachable(String, io::Error),
    /// TLS cannot be set up.
    #[error("TLS: {0}")]
    Tls(String),
    /// The server refuses what was asked.
    #[error(transparent)]
    Server(ServerError),
    /// The server wants to know the password in a way that we do not know.
    #[error(
        "the server requires the unsupported authentication method {0}: configure the user with mysql_native_password, \
         caching_sha2_password or client_ed25519"
    )]
    Login(String),
    /// Bytes that have no place here.
    #[error("MySQL protocol error: {0}")]
    Protocol(String),
}

/// An error that the server reports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServerError {
    /// The server's number of the error.
    pub code: u16,
    /// What is wrong.
    pub message: String,
}

/// Errors that waiting does not mend: a refused login, missing rights, databases and tables, and wrong statements.
const REFUSALS: [u16; 14] =
    [1044, 1045, 1049, 1054, 1064, 1130, 1142, 1143, 1146, 1193, 1227, 1231, 1251, 1698];

impl ConnectionError {
    /// The server has ended the connection.
    pub(crate) fn closed() -> Self {
        io::Error::new(io::ErrorKind::UnexpectedEof, "the server closed the connection").into()
    }

    /// The error that the server reported, if it did.
    pub const fn server(&self) -> Option<&ServerError> {
        match self {
            Self::Server(error) => Some(error),
            _ => None,
        }
    }

    /// Whether the server reported the error with this number.
    pub fn is(&self, code: u16) -> bool {
        self.server().is_some_and(|error| error.code == code)
    }
}

impl ServerError {
    /// Reads `FF`, the number, perhaps `#` with five characters of `SQLSTATE`, and the message.
    pub(super) fn read(packet: &[u8]) -> Self {
        let (code, rest) = match packet {
            [_, low, high, rest @ ..] => (u16::from_le_bytes([*low, *high]), rest),
            _ => (0, &[][..]),
        };
        let message = match rest {
            [b'#', _, _, _, _, _, message @ ..] => message,
            message => message,
        };
        Self { code, message: String::from_utf8_lossy(message).into_owned() }
    }

    /// Whether waiting does not help.
    pub fn is_refusal(&self) -> bool {
        REFUSALS.contains(&self.code)
    }
}

impl std::error::Error for ServerError {}

impl fmt::Display for ServerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the database returned an error: {} [{}]", self.message.trim_end_matches('.'), self.code)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_has_number_and_message() {
        let error = ServerError::read(b"\xff\x15\x04#28000Access denied");
        assert_eq!(error.to_string(), "the database returned an error: Access denied [1045]");
        assert!(error.is_refusal());
        assert_eq!(ServerError::read(b"\xff\x10\x04Too many connections").code, 1040);
        assert_eq!(ServerError::read(b"\xff"), ServerError::default());
    }
}
