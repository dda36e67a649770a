//! Derive macros for Kafka's messages: `Message` for a top-level message, `Struct` for a struct within one.
//!
//! Both generate `Default`, the codec (`ottla_wire::codec::Value`) and the schema of the struct; `Message` adds the
//! versions. They never encode a value themselves: that is in `ottla_wire::codec`, so the generated code is one short
//! call for each field. Start at `derive_message`, which passes the struct to `expand`.
//!
//! ```ignore
//! #[derive(Clone, Debug, PartialEq, Message)]
//! #[message(request = 0, valid = "3-13", flexible = "9+")]
//! pub struct ProduceRequest {
//!     #[field(nullable = "3+", default = null)]
//!     pub transactional_id: Option<KafkaString>,
//!     pub topic_data: Vec<TopicProduceData>,
//!     pub unknown_tagged_fields: UnknownTaggedFields,
//! }
//! ```
//!
//! On a message: its kind (`request`, `response`, `metadata`, `coordinator_key` and `coordinator_value` with a key;
//! `header` and `data` without), `valid` versions and `flexible` versions (`"none"` if never).
//!
//! On a field:
//! - `versions`: the versions that have it, all by default.
//! - `nullable`: the versions in which it may be null; then its type is an `Option`.
//! - `tag` and `tagged`: its tag, and the versions in which it is tagged, by default all that have it.
//! - `default`: a number, `true` or `null`; otherwise zero, false, empty, or a struct of defaults.
//! - `ignorable`: dropped if the version lacks it, instead of an error if it is set.
//! - `key`: part of its struct's key. `records`: bytes that are record batches.
//! - `flexible = "none"`: the length is never a varint.
//! - `name`: Kafka's name in JSON, if it is not the field's name in camel case.
//!
//! In release builds all functions are `#[inline]`: a program then compiles only the codecs that it uses, out of some
//! 600. In debug builds they are compiled once, with the crate of the messages, for all crates and their tests.
//!
//! A field named `unknown_tagged_fields` keeps tags that the struct does not know; structs that are never
//! written in a flexible version have none.

mod attributes;
mod codec;
mod expand;

use proc_macro::TokenStream;
use syn::{DeriveInput, parse_macro_input};

/// Generates the code of a message; see the crate's documentation for its attributes.
#[proc_macro_derive(Message, attributes(message, field))]
pub fn derive_message(input: TokenStream) -> TokenStream {
    let input = parse_macro_input!(input as DeriveInput);
    expand::message(&input).unwrap_or_else(syn::Error::into_compile_error).into()
}

/// Generates the code of a struct within messages; see the crate's documentation for its attributes.
#[proc_macro_derive(Struct, attributes(field))]
pub fn derive_struct(input: TokenStream) -> TokenStream {
    let input = parse_macro_input!(input as DeriveInput);
    expand::nested(&input).unwrap_or_else(syn::Error::into_compile_error).into()
}
