//! A node's metrics, under the names that the usual exporter gives to Kafka's metrics.

mod clients;
mod controller;
mod endpoint;
mod exposition;
mod histogram;
mod idle_share;
mod metric;
mod mirrors;
mod monitor;
mod partitions;
mod per_thread;
mod reference;
mod remote;
mod requests;
mod services;
mod shares;
mod sockets;
pub(crate) mod table;
mod text;

pub use endpoint::EndpointError;
pub(crate) use endpoint::MetricsEndpoint;
pub(crate) use exposition::{Format, Summary};
pub(crate) use histogram::RecentHistogram;
pub(crate) use idle_share::IdleShare;
pub(crate) use metric::Metric;
pub use monitor::Monitor;
pub(crate) use per_thread::PerThread;
pub use reference::{alert_rules, dashboard, reference_page};
pub(crate) use requests::{HandledRequest, RequestMetrics, RequestTimes, RequestType};
pub(crate) use services::ServiceMetrics;
pub use services::{ReadSamples, Sample};
pub(crate) use text::text;
