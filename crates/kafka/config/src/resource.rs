//! The resources that have a configuration.

/// A resource that has a configuration.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Resource {
    /// All brokers.
    ClusterDefault,
    /// One broker.
    Broker(i32),
    /// A topic.
    Topic(String),
    /// A group.
    Group(String),
    /// A subscription to client metrics.
    ClientMetrics(String),
}
