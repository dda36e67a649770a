//! The client's side of an erasure, for `ottla forget` and for the SQL server, which erases in what its queries have derived.
//!
//! Where to start:
//! - A [`Search`] says who is looked for, and its [`Wanted`] recognises the value in the usual encodings.
//! - A [`Reader`] reads a topic on all its replicas.
//! - [`store_order`] gives an order, and a [`Survey`] says which replicas are done.
//!
//! The searched value is never part of an order or of an error.

mod orders;
mod reader;
mod survey;
mod wanted;

pub use orders::{check_cluster, check_order, derived_order_id, store_order};
pub use reader::{Pass, ReadBatch, ReadRecord, Reader};
pub use survey::{Overview, State, Survey};
pub use wanted::{PathStep, Search, Wanted};

/// A search or a request about orders has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ForgetError(pub String);
