//! What is wrong with a packet.

use super::reason::Reason;

/// A packet that breaks the standard. The connection ends with this reason.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Fault {
    /// The code that the standard has for it.
    pub reason: Reason,
    /// Which packet and field are wrong, and how.
    pub message: String,
}

impl Fault {
    pub(crate) fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }

    /// The bytes cannot be read.
    pub(crate) fn malformed(message: impl Into<String>) -> Self {
        Self::new(Reason::MalformedPacket, message)
    }

    /// The bytes can be read, but are not allowed.
    pub(crate) fn protocol(message: impl Into<String>) -> Self {
        Self::new(Reason::ProtocolError, message)
    }

    /// Names the packet or field in front of the message.
    pub(crate) fn within(self, place: impl std::fmt::Display) -> Self {
        Self { message: format!("{place}: {}", self.message), ..self }
    }
}
