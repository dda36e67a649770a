//! MongoDB: its changes as Debezium writes them ([`SOURCE`]), and records as its documents ([`SINK`]).
//!
//! The vendor's driver finds the servers and logs in. Commands and answers pass it as bytes.

mod connection;
mod encode;
mod row;
pub mod sink;
pub mod source;

#[allow(
    unused_imports,
    reason = "only the sinks for tables read events, and they have features of their own"
)]
pub use row::{id, row};
pub use sink::SINK;
pub use source::SOURCE;
