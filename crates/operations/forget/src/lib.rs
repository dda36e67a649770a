//! Erasure of records: the orders of `ottla forget`, and what replicas report about them.
//!
//! Where to start:
//! - [`Offsets`] says which records of one partition are erased.
//! - An [`Order`] has those of one command, with who gave it and when. It never has the value that was searched.
//! - [`Orders`] is what the metadata store. A broker gets the offsets of all orders for a partition by
//!   `image.erasures().of_partition(PartitionId { topic_id, partition })`, see [`Orders::of_partition`].
//! - [`messages`] has the requests of the command, and the [`ReplicaReport`](messages::ReplicaReport) of a broker.
//!
//! The crate does no IO and reads no clock. The controller writes the metadata, and `ottla_broker` rewrites the logs.

pub mod messages;
mod offsets;
mod order;

pub use offsets::{Offsets, Run};
pub use order::{Entry, Order, Orders, PARTITIONS_MAX, PartitionId, RESOURCE_TYPE, RUNS_MAX};

/// The feature with which a node registers if it knows orders. Like that of mirrors it has no level in the metadata.
pub const FEATURE: &str = "ottla.erasure.version";

/// The topic with the questions that SQL has sent to models.
pub const MODEL_CALLS: &str = "_ottla_model_calls";

/// The topic with MQTT's retained messages.
pub const RETAINED_MESSAGES: &str = "_ottla_mqtt_retained";

/// Whether an order may name a topic. Gaps would break the other internal topics, or falsify an audit log.
pub fn is_erasable(topic: &str) -> bool {
    !is_internal(topic) || [MODEL_CALLS, RETAINED_MESSAGES].contains(&topic)
}

/// Whether a topic belongs to the brokers or to a service.
pub fn is_internal(topic: &str) -> bool {
    const NAMES: [&str; 10] = [
        "__consumer_offsets",
        "__transaction_state",
        "__share_group_state",
        "__remote_log_metadata",
        "_schemas",
        "connect-configs",
        "connect-configs-java",
        "connect-offsets",
        "connect-status",
        "connect-status-java",
    ];
    NAMES.contains(&topic)
        || topic.starts_with("_ottla_")
        || (topic.starts_with("_confluent-ksql-") && topic.ends_with("_command_topic"))
}
