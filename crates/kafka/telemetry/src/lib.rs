//! Metrics that clients push to a broker (KIP-714).
//!
//! Start at [`ClientTelemetry`]: it answers GetTelemetrySubscriptions, checks PushTelemetry requests, and keeps the latest values
//! of each client until the client falls silent. A [`Subscription`] says which metrics the cluster wants from which clients, and
//! how often. [`PushedMetrics`] decodes the payload of a push.
//!
//! [`RecentProducers`] is what a broker itself measures of clients: which of them write to a topic.
//!
//! The crate does no IO and never reads a clock: callers pass the time in.

mod client;
mod otlp;
mod producers;
mod pushed;
mod series;
mod subscription;
mod telemetry;

pub use client::ClientDescription;
pub use producers::{ProducerReport, RecentProducers, TopicProducer};
pub use pushed::{PushError, PushedMetrics};
pub use series::{Kind, SeriesKey};
pub use subscription::{InvalidSubscription, Selection, Subscription};
pub use telemetry::{ClientMetrics, ClientTelemetry};
