//! The other brokers, according to the metadata.

/// A broker that is registered and not fenced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServingBroker {
    /// The epoch of its registration, which increases with each start of the process.
    pub epoch: i64,
    /// Whether it is in a controlled shutdown and moves its leaderships to other brokers.
    pub is_stopping: bool,
}

/// The brokers of the cluster, according to the current metadata.
pub trait Brokers {
    /// The broker with this id; `None` if it is fenced or not registered.
    fn serving(&self, broker: i32) -> Option<ServingBroker>;
}
