//! Streaming SQL: ksqlDB's language, its operators and their state. `ottla_sql_server` runs them on Kafka.
//!
//! Where to start:
//! - `parser` turns text into statements, and `plan` turns these into operators. Errors have a position in the text.
//! - `operators` process rows, and evaluate `expressions` with `functions`. None of them accesses disks or Kafka.
//! - `models` asks language models, for columns such as `AI_COMPLETE`.

#![allow(missing_docs, reason = "its items are public only for `ottla_sql_server`")]

pub mod erasure;
pub mod expressions;
pub mod formats;
pub mod functions;
pub mod models;
pub mod operators;
pub mod parser;
pub mod plan;
pub mod predictions;
pub mod size;
pub mod snapshots;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod topics;
pub mod types;
pub mod views;

pub use ottla_sql_state::state;

/// The text of `docs/reference/sql-functions.md`.
pub fn reference_page() -> String {
    functions::page()
}
