//! Runs streaming SQL on Kafka's clients, behind ksqlDB's REST API. `ottla_sql` has the language.
//!
//! Where to start:
//! - [`server`] is the REST API. It stores all statements in Kafka.
//! - `tasks` runs a query partition by partition, exactly once: output, state and offsets are committed in one transaction.
//! - `rights` decides what a caller may do.
//! - [`shell`] is a client of the API.

pub mod declarations;
mod properties;
mod rights;
pub mod server;
pub mod shell;
mod tasks;

#[cfg(feature = "testing")]
pub use tasks::testing;
