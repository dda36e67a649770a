//! The IO of a node. It owns sockets, threads, the clock and the disks, and passes events to the state machines of other crates.
//!
//! `net` reads a request from a connection. `api` has the table of handlers, which work on the state that all connections share.
//! This crate never decides what the state machines decide: `ottla_controller` about the cluster, `ottla_group` about groups,
//! `ottla_log` about the content of a log.
//!
//! Start with [`Node`], a running node. `ottla_quorum::storage` formats its log directories.

mod api;
mod auto_create;
mod broker;
mod client_log_limiter;
mod contracts;
mod coordinator;
mod fetch_sessions;
mod health;
mod internode;
mod io_pool;
mod loggers;
mod metrics;
mod mirror;
mod net;
mod node;
mod partitions;
mod probes;
mod quotas;
mod remote;
mod security;
mod share;
mod telemetry;
#[cfg(test)]
mod testing;

pub use loggers::{LogLevel, LogLevels, Loggers, ROOT as ROOT_LOGGER};
pub use metrics::{
    EndpointError, Monitor, ReadSamples, Sample, alert_rules as metrics_alert_rules,
    dashboard as metrics_dashboard, reference_page as metrics_reference_page,
};
pub use net::BindError;
pub use node::{
    BoundListener, InUseError, MetadataError, Node, NodeOptions, StartCheck, StartError, StoredNode,
    UnsupportedError,
};
pub use partitions::{LocalLogs, OpenError as OpenLogsError};
pub use probes::ProbesError;
pub use remote::RemoteError;
pub use security::LocalAccess;
