//! Benchmarks, each compared with a limit of the machine: the time of a copy, a checksum or a plain write.
//!
//! A time alone says little, since machines differ and other programs disturb them. The ratio to a limit that is
//! measured in the same minute on the same core shows how much room for improvement is left. All benchmarks are in one
//! table, [`BENCHES`], with one file each. `cargo xtask bench` runs them in full, and a test runs them with tiny sizes,
//! so that they keep working.
//!
//! Other modules compare whole servers: [`node`] a node and [`cluster`] a cluster with Apache Kafka's,
//! [`transactions`], [`commits`] and [`members`] certain loads on both, [`compaction`] the cleaners, [`registry`] two
//! schema registries, [`partitions`] what idle partitions cost, [`sql`] streaming SQL with Kafka Streams, [`connectors`] the connector for
//! PostgreSQL with Debezium, [`mirror`] the mirror with `MirrorMaker` 2. [`hostile`] and [`console`] measure a node under disturbing load.
//! [`production`] has the loads of services, with TLS and a warm JVM, and [`isolation`] what clients notice of the work for other partitions.
//! [`questions`] compares SQL over a topic with a plain read of it, and [`tiered`] reads of remote segments with local ones.
//! [`nexmark`] compares materialized views with Apache Flink, and [`view_reads`] their reads with PostgreSQL.
//! [`restart`] measures the start after `kill -9`, and [`live`] how far a board and an alert are behind.

pub mod allocations;
mod benches;
mod clients;
pub mod cluster;
pub mod commits;
pub mod compaction;
mod connection;
pub mod connectors;
pub mod console;
pub mod event_time;
mod figures;
pub mod hostile;
pub mod idle_views;
pub mod isolation;
pub mod live;
pub mod members;
pub mod mirror;
pub mod mqtt;
pub mod nexmark;
pub mod node;
pub mod partitions;
pub mod pipeline;
pub mod production;
pub mod questions;
pub mod registry;
pub mod restart;
mod session;
mod spread;
pub mod sql;
pub mod tiered;
pub mod transactions;
mod turns;
pub mod view_reads;
pub mod zones;

pub use benches::BENCHES;
pub use session::{Comparison, Measured, Scale, Session};

/// A benchmark.
#[derive(Debug, Clone, Copy)]
pub struct Bench {
    /// The name on the command line.
    pub name: &'static str,
    /// What is measured, and the limit that it is compared with.
    pub about: &'static str,
    /// Runs it and prints the results.
    pub run: fn(&Session) -> anyhow::Result<()>,
}
