//! The schema registry: Avro, JSON Schema and Protobuf behind Confluent's REST API.
//!
//! Where to start:
//! - [`core`] is the registry's state and its rules, without IO and clock: it turns requests into answers and records to write.
//! - [`api`] is the REST API over it, without sockets.
//! - [`server`] serves the API, and stores the records in Kafka.
//! - [`Schemas`] fetches schemas from any registry, for producers and consumers.

mod access;
pub mod api;
mod contracts;
pub mod core;
mod error;
mod fetched;
mod percent;
pub mod server;

pub use access::{AccessError, registry_of};
pub use contracts::SchemaCopy;
pub use error::ApiError;
pub use fetched::{FetchError, Schemas};
