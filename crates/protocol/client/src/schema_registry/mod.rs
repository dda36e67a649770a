//! Schemas for the records of producers and consumers, from any registry with Confluent's API.
//!
//! Where to start:
//! - [`Serializer`] puts the id of a schema before a record's data; [`Deserializer`] removes it and finds the schema.
//! - [`SchemaRegistry`] is the basis of both: it registers, fetches and caches schemas.
//!
//! Encoding the values themselves is up to the caller. `examples/schema_registry.rs` writes and reads a record.

mod client;
mod framing;
mod serializer;

pub use client::{RegisteredSchema, RegistryError, SchemaReference, SchemaRegistry, SchemaText};
pub use framing::{
    Framed, SchemaId, Unframed, frame, message_index, split_message_index, unframe, unframe_record,
};
pub use ottla_http::{HttpRequest, HttpResponse, HttpStream};
pub use serializer::{
    DeserializeError, Deserialized, Deserializer, Part, Serializer, SerializerConfig, SubjectStrategy,
};
