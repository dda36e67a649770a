//! Records of the coordinators' internal topics.

use bytes::BytesMut;
use ottla_wire::EncodeError;

/// A record of a coordinator's topic. The log appends it without knowing its content.
pub trait CoordinatorRecord {
    /// Appends the key and then the value, if there is one, to `buffer`; returns the length of the key.
    ///
    /// # Errors
    /// A string is too long, or the value does not fit its version.
    fn encode(&self, buffer: &mut BytesMut) -> Result<usize, EncodeError>;

    /// Whether the record has no value and so deletes its key.
    fn is_tombstone(&self) -> bool;
}
