//! Every message of Apache Kafka 4.3 as a Rust struct: requests and responses, headers, metadata records, control
//! records, the records of internal topics, and small formats in files and in fields of other messages.
//!
//! The definition is the documentation: a struct derives [`Message`], and each field states its versions, whether it
//! may be null, and its default. The decoder, the encoder, the size, the JSON form and the [`Schema`](schema::Schema)
//! are generated from it.
//!
//! Where to start:
//! - [`messages`] names every top-level message; nested structs are in the module of their API, such as
//!   [`api::produce`]. [`Message`] encodes and decodes a message at a version.
//! - [`api::ApiKey`] is the table of APIs; [`api::RequestBody`] and [`api::ResponseBody`] contain any request or
//!   response.
//! - [`metadata::MetadataRecord`], [`group::GroupKey`], [`control::ControlRecord`] and the like read and write the
//!   records of logs with the prefix that Kafka puts before them.
//! - [`json`] converts any message to the JSON of Kafka's own tools, and back.
//!
//! The crate never does IO, compression, or parsing of record batches, which stay [`bytes::Bytes`]. A decoder never
//! allocates for a length before the bytes are there, and never panics, even on hostile bytes.

// The derive macro uses this crate by its name, here as well.
extern crate self as ottla_wire;

pub mod api;
pub mod codec;
pub mod control;
pub mod damage;
pub mod error;
pub mod files;
pub mod group;
pub mod header;
pub mod json;
pub mod memory_report;
pub mod messages;
pub mod metadata;
pub mod protocol;
pub mod remote;
pub mod schema;
pub mod service_ports;
pub mod share;
pub mod transaction;

mod error_code;
mod message;
mod records;
mod secret;
mod string;
mod uuid;
mod versions;

pub use error::{DecodeError, EncodeError, Fault, Problem};
pub use error_code::{ErrorCode, ErrorKind};
pub use message::{Kind, Message};
pub use ottla_wire_derive::{Message, Struct};
pub use secret::SecretBytes;
pub use string::KafkaString;
pub use uuid::Uuid;
pub use versions::Versions;
