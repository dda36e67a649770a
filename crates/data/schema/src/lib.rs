//! Schemas in Avro, JSON Schema and Protobuf, as Confluent's registry and serializers treat them.
//!
//! Start with [`Schema`]: it parses a schema, writes its canonical text, and checks compatibility. It also converts between the bytes of
//! records, [`Data`] and JSON.
//!
//! The crate has no IO: it never asks a registry.

pub mod avro;
mod data;
mod difference;
mod json;
pub mod json_schema;
pub mod protobuf;
mod schema;
#[cfg(test)]
mod tests;

pub use data::{AvroReader, Data, DataType, Form, InvalidData, Logical, put_avro_bytes, put_avro_long};
pub use difference::{Difference, Sides};
pub use json::{Comments, Json, JsonError, NESTING_MAX};
pub use schema::{InvalidSchema, Policy, Referenced, Schema, SchemaType};
