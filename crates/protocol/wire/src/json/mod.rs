//! Messages as JSON, in the format of Kafka's own converters.
//!
//! Messages are converted by walking their bytes along the schema. Fields have Kafka's names in camel case and the
//! order of the schema. A field that the version lacks is left out, and so is a tagged one with its default. Ids have
//! their usual base64 text, bytes are base64, and all numbers are JSON numbers, even those of 64 bits.

mod read;
mod write;

use bytes::BytesMut;
use serde_json::Value;

use crate::Message;
use crate::error::EncodeError;

pub use read::{FromJsonError, JsonProblem, encode_json};
pub use write::{Records, decode_to_json};

/// The message at `version` as JSON, record batches as bytes.
///
/// # Errors
///
/// The message cannot be written at the version.
pub fn to_json<M: Message>(message: &M, version: i16) -> Result<Value, EncodeError> {
    let bytes = message.to_bytes(version)?;
    match decode_to_json(M::SCHEMA, version, bytes, Records::Bytes) {
        Ok(value) => Ok(value),
        Err(error) => panic!("{} version {version} wrote what its schema cannot read: {error}", M::NAME),
    }
}

/// Converts JSON to the message at `version`.
///
/// # Errors
///
/// A field is missing or has a value of another type.
pub fn from_json<M: Message>(value: &Value, version: i16) -> Result<M, FromJsonError> {
    let mut bytes = BytesMut::new();
    encode_json(M::SCHEMA, version, value, &mut bytes)?;
    match M::decode(bytes.freeze(), version) {
        Ok(message) => Ok(message),
        Err(error) => panic!("{} version {version} cannot read what its schema wrote: {error}", M::NAME),
    }
}
