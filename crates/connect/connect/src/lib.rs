//! Kafka Connect with nothing to set up: a worker for built-in connectors within this process, and Apache's worker as a child process.
//!
//! [`runtime`] is the worker for built-in connectors, and [`java`] is Apache's. The other modules serve the tools that talk to either
//! one: [`rest`] is their client.
//!
//! Start with [`runtime::WorkerConfig`].

pub mod cause;
pub mod connector_config;
mod file_converters;
pub mod java;
pub mod letters;
pub mod replication_slot;
pub mod rest;
pub mod runtime;
pub mod settings;
mod short_names;
pub mod sql_key;
pub mod worker_variables;
pub use short_names::sinks::sink_names;
pub use short_names::tables::{SHORT_NAMES, ShortName, by_name as short_name};
