//! Kafka Connect with nothing to set up: a worker for built-in connectors within this process, and Apache's worker as a child process.
//!
//! [`runtime`] is the worker for built-in connectors. All other modules are about Apache's worker: its jars, its connectors and its REST
//! API. Of them, only [`install`], [`java`], [`java_command`], [`launcher`], [`supervisor`] and [`rest`] touch files, processes and sockets. The others are
//! plain functions and structs without IO and clocks.
//!
//! It never downloads: Maven does, with the mirrors, proxies and credentials of its own settings.
//!
//! Start with [`runtime::WorkerConfig`] for our worker, with [`supervisor::Supervisor`] for Apache's, and with [`catalog::CONNECTORS`] for
//! what can be installed.

pub mod catalog;
pub mod cause;
pub mod command;
pub mod connector_config;
pub mod connector_restarts;
mod file_converters;
pub mod health;
pub mod home;
pub mod install;
pub mod java;
pub mod java_command;
pub mod kept_connectors;
pub mod launcher;
pub mod log_line;
pub mod plugin_list;
pub mod pom;
pub mod replication_slot;
pub mod rest;
pub mod runtime;
pub mod settings;
mod short_names;
pub mod supervisor;
pub mod worker_restarts;
pub mod worker_variables;
