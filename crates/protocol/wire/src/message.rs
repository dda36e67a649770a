use std::fmt;

use bytes::{Bytes, BytesMut};

use crate::Versions;
use crate::codec::{Layout, Reader, Value, Writer, locate_fault, locate_problem};
use crate::error::{Cause, DecodeError, EncodeError, Fault};
use crate::schema::Schema;

/// The kind of a message, with its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A request of the API with this key.
    Request(i16),
    /// A response of the API with this key.
    Response(i16),
    /// The header of a request or response.
    Header,
    /// A record with a frame that has its type and version: cluster metadata or remote log metadata.
    Metadata(i16),
    /// The key of a coordinator's record, which begins with this number in two bytes.
    CoordinatorKey(i16),
    /// The value of a coordinator's record, which begins with its version in two bytes.
    CoordinatorValue(i16),
    /// Another message.
    Data,
}

/// A top-level message of Kafka.
///
/// Always derived. The version is an argument of encoding and decoding, since it is not part of the message's bytes.
pub trait Message: Value + Default + Clone + PartialEq + fmt::Debug {
    /// The schema of the message.
    const SCHEMA: &'static Schema;

    /// Kafka's name of the message.
    const NAME: &'static str = Self::SCHEMA.name;
    /// The kind of the message.
    const KIND: Kind = Self::SCHEMA.kind;
    /// The versions that can be read and written.
    const VALID: Versions = Self::SCHEMA.valid;
    /// The versions with variable-length numbers and tagged fields (KIP-482).
    const FLEXIBLE: Versions = Self::SCHEMA.flexible;

    /// Milliseconds for which the client must send no request; `None` in messages without that field.
    fn throttle_time_ms_mut(&mut self) -> Option<&mut i32> {
        None
    }

    /// Reads a message that uses all of `bytes`.
    ///
    /// Strings and bytes of the message share the buffer of `bytes`.
    ///
    /// # Errors
    ///
    /// The version is unknown, the bytes are malformed, or some are left.
    fn decode(mut bytes: Bytes, version: i16) -> Result<Self, DecodeError> {
        let start = bytes.clone();
        let message = Self::decode_prefix(&mut bytes, version)?;
        if bytes.is_empty() {
            return Ok(message);
        }
        let position = start.len() - bytes.len();
        let fault = Fault { cause: Cause::Trailing(bytes.len()), position };
        Err(locate_fault(Self::SCHEMA, version, start, fault))
    }

    /// Reads a message from the front of `bytes` and removes it there.
    ///
    /// # Errors
    ///
    /// The version is unknown or the bytes are malformed; then `bytes` does not change.
    fn decode_prefix(bytes: &mut Bytes, version: i16) -> Result<Self, DecodeError> {
        if !Self::VALID.contains(version) {
            return Err(DecodeError::unsupported(Self::SCHEMA, version));
        }
        let mut reader = Reader::new(bytes.clone());
        let message = Self::read(&mut reader, Layout::new(version, Self::FLEXIBLE));
        match reader.finish() {
            Ok(rest) => {
                *bytes = rest;
                Ok(message)
            }
            Err(fault) => Err(locate_fault(Self::SCHEMA, version, bytes.clone(), fault)),
        }
    }

    /// Length of the message at `version`, in bytes.
    ///
    /// # Errors
    ///
    /// The message cannot be written at the version.
    fn encoded_len(&self, version: i16) -> Result<usize, EncodeError> {
        if !Self::VALID.contains(version) {
            return Err(EncodeError::unsupported(Self::SCHEMA, version));
        }
        let mut counter = Writer::counting();
        self.write(&mut counter, Layout::new(version, Self::FLEXIBLE));
        match counter.problem() {
            None => Ok(counter.written()),
            // Writing finds the same problem, and its position.
            Some(_) => self.to_bytes(version).map(|bytes| bytes.len()),
        }
    }

    /// Appends the message to `buffer`.
    ///
    /// # Errors
    ///
    /// The message cannot be written at the version; then `buffer` does not change.
    fn encode(&self, version: i16, buffer: &mut BytesMut) -> Result<(), EncodeError> {
        if !Self::VALID.contains(version) {
            return Err(EncodeError::unsupported(Self::SCHEMA, version));
        }
        let start = buffer.len();
        let mut writer = Writer::new(buffer);
        self.write(&mut writer, Layout::new(version, Self::FLEXIBLE));
        let problem = writer.problem();
        drop(writer);
        let Some((problem, position)) = problem else { return Ok(()) };
        let written = Bytes::copy_from_slice(&buffer[start..]);
        buffer.truncate(start);
        Err(locate_problem(Self::SCHEMA, version, written, problem, position))
    }

    /// Encodes the message into a new buffer.
    ///
    /// # Errors
    ///
    /// The message cannot be written at the version.
    fn to_bytes(&self, version: i16) -> Result<Bytes, EncodeError> {
        let mut buffer = BytesMut::new();
        self.encode(version, &mut buffer)?;
        Ok(buffer.freeze())
    }
}
