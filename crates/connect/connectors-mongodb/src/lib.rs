//! MongoDB: its changes as Debezium writes them ([`SOURCE`]), and records as its documents ([`SINK`]).
//!
//! The vendor's driver finds the servers and logs in. Commands and answers pass it as bytes.

mod connection;
mod encode;
pub mod sink;
pub mod source;

pub use sink::SINK;
pub use source::SOURCE;
