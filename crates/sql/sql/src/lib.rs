//! Streaming SQL: ksqlDB's language and REST API, on top of Kafka's clients.
//!
//! Where to start:
//! - `parser` turns text into statements, and `plan` turns these into operators. Errors have a position in the text.
//! - `operators` process rows, and evaluate `expressions` with `functions`. None of them accesses disks or Kafka.
//! - `tasks` runs a query partition by partition, exactly once: output, state and offsets are committed in one transaction.
//! - `models` asks language models, for columns such as `AI_COMPLETE`.
//! - `rights` decides what a caller may do.
//! - [`server`] is the REST API. It stores all statements in Kafka.
//! - [`shell`] is a client of it.

mod expressions;
mod formats;
mod functions;
mod models;
mod operators;
mod parser;
mod plan;
mod predictions;
mod rights;
pub mod server;
pub mod shell;
mod state;
mod tasks;
mod topics;
mod types;

#[cfg(feature = "testing")]
pub use tasks::testing;

/// The text of `docs/sql-functions.md`.
pub fn reference_page() -> String {
    functions::page()
}
