//! Errors of decoding ([`DecodeError`]) and encoding ([`EncodeError`]) messages.

use crate::Versions;
use crate::schema::Schema;

/// What is wrong with the bytes of a message, and where.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{cause}, at byte {position}")]
pub struct Fault {
    /// What is wrong.
    pub cause: Cause,
    /// Offset of the malformed value in the message.
    pub position: usize,
}

/// Why bytes are malformed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    /// The message ends within a value.
    #[error("{needed} bytes expected, only {remaining} are left")]
    Truncated {
        /// Length of the value.
        needed: usize,
        /// Remaining bytes of the message.
        remaining: usize,
    },
    /// A variable-length number does not end after 5 bytes.
    #[error("a varint longer than 5 bytes")]
    VarintTooLong,
    /// Null for a field that this version does not allow to be null.
    #[error("null, which this version does not allow")]
    Null,
    /// A string longer than 32,767 bytes.
    #[error("a string of {0} bytes, at most 32767 are allowed")]
    StringTooLong(usize),
    /// An array or tagged fields with more elements than the remaining bytes can hold.
    #[error("{count} elements announced, but only {remaining} bytes are left")]
    CountTooLarge {
        /// Number of elements in the message.
        count: usize,
        /// Remaining bytes of the message.
        remaining: usize,
    },
    /// A known tag that this version does not have.
    #[error("tag {0} is not known to this version")]
    TagVersion(u32),
    /// Bytes after the end of the message.
    #[error("{0} bytes follow the end of the message")]
    Trailing(usize),
}

/// Bytes that are no valid message.
///
/// One word wide, so that results stay small.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct DecodeError(Box<DecodeFailure>);

/// Why a message cannot be decoded.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum DecodeFailure {
    /// The version is not one of the message's.
    #[error("{message} has versions {valid}, not {version}")]
    UnsupportedVersion {
        /// Name of the message.
        message: &'static str,
        /// The requested version.
        version: i16,
        /// The valid versions.
        valid: Versions,
    },
    /// The bytes are malformed.
    #[error("{message} version {version}, {path}: {fault}")]
    Malformed {
        /// Name of the message.
        message: &'static str,
        /// The version at which it was read.
        version: i16,
        /// The field, as in `topics[2].name`; `(end)` after the message.
        path: String,
        /// What is wrong, and where.
        fault: Fault,
    },
    /// The frame around a record is malformed.
    #[error("{frame}: {reason}")]
    Frame {
        /// The kind of frame.
        frame: &'static str,
        /// Why.
        reason: String,
    },
    /// A type of message that is unknown, perhaps from a newer release.
    #[error("unknown {family} type {key}")]
    UnknownType {
        /// The family of messages.
        family: &'static str,
        /// The unknown number.
        key: i32,
    },
}

impl DecodeError {
    /// What went wrong.
    pub fn failure(&self) -> &DecodeFailure {
        &self.0
    }

    pub(crate) fn unsupported(schema: &Schema, version: i16) -> Self {
        let failure =
            DecodeFailure::UnsupportedVersion { message: schema.name, version, valid: schema.valid };
        failure.into()
    }
}

impl From<DecodeFailure> for DecodeError {
    fn from(failure: DecodeFailure) -> Self {
        Self(Box::new(failure))
    }
}

/// Why a field cannot be written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// The field is set, but the version does not have it and may not ignore it.
    #[error("is set, but this version has no such field")]
    Unsupported {
        /// Name of the field in JSON.
        field: &'static str,
    },
    /// The field is null, which this version does not allow.
    #[error("is null, which this version does not allow")]
    Null,
    /// The string is longer than 32,767 bytes.
    #[error("is a string of {0} bytes, at most 32767 are allowed")]
    StringTooLong(usize),
    /// The value is longer than its 32-bit length can express.
    #[error("is of length {0}, which exceeds the maximum of its length field")]
    TooLong(usize),
    /// Unknown tagged fields in a version that has no tagged fields.
    #[error("are set, but this version is not flexible")]
    TagsUnsupported,
    /// The unknown tagged fields were read out of order and cannot be written so.
    #[error("contain tag {tag} after tag {previous}, tags must ascend")]
    TagOrder {
        /// The tag that is not higher than the one before.
        tag: u32,
        /// The tag before it.
        previous: u32,
    },
    /// An unknown tagged field has a tag that can be read but not written.
    #[error("contain tag {0}, the highest is 2147483646")]
    TagTooHigh(u32),
    /// An unknown tagged field has the tag of a known field.
    #[error("contain tag {0}, which belongs to a known field")]
    TagClash(u32),
}

/// A message that cannot be written at the requested version.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct EncodeError(Box<EncodeFailure>);

/// Why a message cannot be encoded.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum EncodeFailure {
    /// The version is not one of the message's.
    #[error("{message} has versions {valid}, not {version}")]
    UnsupportedVersion {
        /// Name of the message.
        message: &'static str,
        /// The requested version.
        version: i16,
        /// The valid versions.
        valid: Versions,
    },
    /// A field's value cannot be written at the version.
    #[error("{message} version {version}, {path} {problem}")]
    Field {
        /// Name of the message.
        message: &'static str,
        /// The version at which it was written.
        version: i16,
        /// The field, as in `topics[2].name`.
        path: String,
        /// Why.
        problem: Problem,
    },
}

impl EncodeError {
    /// What went wrong.
    pub fn failure(&self) -> &EncodeFailure {
        &self.0
    }

    pub(crate) fn unsupported(schema: &Schema, version: i16) -> Self {
        let failure =
            EncodeFailure::UnsupportedVersion { message: schema.name, version, valid: schema.valid };
        failure.into()
    }
}

impl From<EncodeFailure> for EncodeError {
    fn from(failure: EncodeFailure) -> Self {
        Self(Box::new(failure))
    }
}
