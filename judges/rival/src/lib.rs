//! Runs Apache Kafka and Ottla on this machine, for the crates that compare the two.
//!
//! [`Kafka`] downloads the jars once by Maven and runs their classes, and our own classes that use them, on Java 25 or
//! later. [`Pair`] has both products. A [`Node`] of either can be formatted, started, stopped and killed. It runs as a
//! [`Server`], which is any process that listens on a port. Three nodes make a [`Cluster`]. This crate compares nothing
//! itself and is never released.
//!
//! For connectors there are [`Database`]s and Apache Kafka's [`ConnectWorker`], and for tiered storage a [`Bucket`]
//! and [`AivenPlugin`]. Judges that play many seeds give each a [`sandbox`] with a [`terminal`], and follow the product's [`advice`].

pub mod advice;
mod bucket;
mod cluster;
mod command;
pub mod conda;
mod connect_worker;
mod connectors;
mod database;
pub mod files;
mod former;
pub mod http;
pub mod install;
mod kafka;
mod node;
mod pair;
pub mod ports;
pub mod process;
mod product;
mod python;
mod release;
pub mod sandbox;
mod server;
pub mod terminal;
pub mod usage;
mod wait;

pub use bucket::{AivenPlugin, Bucket, Settings, cross_zone_settings};
pub use cluster::Cluster;
pub use command::{allow_open_files, run};
pub use connect_worker::{ConnectWorker, connect_tool, fetch_worker};
pub use connectors::Connectors;
pub use database::{Database, DatabaseClient, Kind};
pub use former::{build_commit, former_binary};
pub use install::install_packages;
pub use kafka::{Kafka, LOGGING, QUICK_JVM, TOOLS, class_of, fetch_jars, javac};
pub use node::Node;
pub use pair::{Machine, Pair};
pub use product::Product;
pub use python::virtual_environment;
pub use release::Release;
pub use server::Server;
pub use wait::Wait;
