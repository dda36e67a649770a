//! PLAIN: login with name and password in plain text (RFC 4616).

use crate::Secret;

/// Why a PLAIN message is refused. The texts are Kafka's and may be sent to clients.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlainError {
    /// It does not consist of authorization id, name and password.
    #[error("Invalid SASL/PLAIN response: expected 3 tokens, got {0}")]
    Tokens(usize),
    /// The name is missing.
    #[error("Authentication failed: username not specified")]
    NoUsername,
    /// The password is missing.
    #[error("Authentication failed: password not specified")]
    NoPassword,
}

/// The only message of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlainMessage {
    /// The user that the client wants to act as. Kafka requires it to be empty or the user's own name.
    pub authorization_id: String,
    /// Name of the user.
    pub username: String,
    /// Password of the user.
    pub password: Secret,
}

impl PlainMessage {
    /// Parses a client's message. As in Java, malformed UTF-8 is replaced.
    ///
    /// # Errors
    /// If a part is missing.
    pub fn parse(message: &[u8]) -> Result<Self, PlainError> {
        let text = String::from_utf8_lossy(message);
        let parts: Vec<&str> = text.splitn(4, '\0').collect();
        match parts[..] {
            [_, "", _] => Err(PlainError::NoUsername),
            [_, _, ""] => Err(PlainError::NoPassword),
            [authorization_id, username, password] => Ok(Self {
                authorization_id: authorization_id.to_owned(),
                username: username.to_owned(),
                password: password.into(),
            }),
            _ => Err(PlainError::Tokens(parts.len())),
        }
    }
}

/// The client's message.
pub(crate) fn message(username: &str, password: &Secret) -> String {
    format!("\0{username}\0{}", password.expose())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_round_trip() {
        let message = PlainMessage::parse(message("alice", &"s,=\u{fc}".into()).as_bytes()).unwrap();
        assert_eq!((message.username.as_str(), message.password.expose()), ("alice", "s,=\u{fc}"));
        assert_eq!(message.authorization_id, "");
    }

    #[test]
    fn incomplete_messages_are_refused() {
        let check = |message: &[u8], error: PlainError| assert_eq!(PlainMessage::parse(message), Err(error));
        check(b"", PlainError::Tokens(1));
        check(b"alice\0secret", PlainError::Tokens(2));
        check(b"\0alice\0secret\0more", PlainError::Tokens(4));
        check(b"\0alice\0secret\0more\0still", PlainError::Tokens(4));
        check(b"\0\0secret", PlainError::NoUsername);
        check(b"\0alice\0", PlainError::NoPassword);
    }
}
