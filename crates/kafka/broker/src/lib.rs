//! The parts of a broker: partitions, coordinators, mirrors, tiers, limits and metrics. They own threads, the clock and the disks, and
//! pass events to the state machines of other crates. `ottla_broker_server` starts them, and brings them the requests of clients.
//!
//! This crate never decides what the state machines decide: `ottla_controller` about the cluster, `ottla_group` about groups,
//! `ottla_log` about the content of a log.
//!
//! Start with [`Broker`], the state that all connections share.

#![allow(missing_docs, reason = "its items are public only for `ottla_broker_server`")]

pub mod auto_create;
mod broker;
pub mod byte_limits;
pub mod client_log_limiter;
pub mod contracts;
pub mod coordinator;
pub mod fetch_sessions;
pub mod gates;
pub mod health;
pub mod internode;
pub mod loggers;
pub mod metrics;
pub mod mirror;
pub mod partitions;
pub mod quotas;
pub mod remote;
pub mod request;
pub mod security;
pub mod service_reports;
pub mod share;
pub mod telemetry;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod zones;

pub use broker::Broker;
pub use loggers::{LogLevel, LogLevels, Loggers, ROOT as ROOT_LOGGER};
pub use metrics::{
    EndpointError, Monitor, ReadSamples, Sample, alert_rules as metrics_alert_rules,
    dashboard as metrics_dashboard, reference_page as metrics_reference_page,
};
pub use ottla_io_pool as io_pool;
pub use partitions::{LocalLogs, OpenError as OpenLogsError};
pub use remote::RemoteError;
pub use security::LocalAccess;
