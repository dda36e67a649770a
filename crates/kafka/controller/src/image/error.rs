//! Errors when records are replayed.

use ottla_wire::Uuid;

/// A record contradicts earlier ones. The log is corrupt or from another release.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReplayError {
    /// A change to a broker that is not registered.
    #[error("broker {0} is not registered")]
    UnknownBroker(i32),
    /// A change of a broker with another epoch.
    #[error("broker {broker} is registered with epoch {registered}, not {epoch}")]
    BrokerEpoch {
        /// The broker.
        broker: i32,
        /// The registered epoch.
        registered: i64,
        /// The epoch in the record.
        epoch: i64,
    },
    /// A listener with an unknown security protocol.
    #[error("node {node} has a listener with the unknown security protocol {protocol}")]
    SecurityProtocol {
        /// The broker or controller.
        node: i32,
        /// The number of the protocol.
        protocol: i16,
    },
    /// A field with an unknown number.
    #[error("{field} has the unknown value {value}")]
    Meaningless {
        /// The field.
        field: &'static str,
        /// The number.
        value: i8,
    },
    /// A topic that exists already.
    #[error("topic {name} already exists with id {existing}; cannot create it with id {id}")]
    TopicExists {
        /// Its name.
        name: String,
        /// The id of the existing topic.
        existing: Uuid,
        /// The id in the record.
        id: Uuid,
    },
    /// No topic has this id.
    #[error("there is no topic with id {0}")]
    UnknownTopic(Uuid),
    /// No topic has this name.
    #[error("there is no topic named {0}")]
    UnknownTopicName(String),
    /// The partition does not exist.
    #[error("topic {topic} has no partition {partition}")]
    UnknownPartition {
        /// The topic.
        topic: Uuid,
        /// The partition.
        partition: i32,
    },
    /// The numbers of replicas and of directories differ.
    #[error("partition {partition} of topic {topic} has {replicas} replicas in {directories} directories")]
    Directories {
        /// The topic.
        topic: Uuid,
        /// The partition.
        partition: i32,
        /// Number of replicas.
        replicas: usize,
        /// Number of directories.
        directories: usize,
    },
    /// A level of `metadata.version` that this release does not support.
    #[error("metadata.version {0} cannot be read by this release")]
    MetadataVersion(i16),
    /// A level of another feature that this release does not support.
    #[error("feature {name} is at level {level}, which this release does not support")]
    FeatureLevel {
        /// The feature.
        name: String,
        /// The level.
        level: i16,
    },
    /// No ACL has this id.
    #[error("there is no ACL with id {0}")]
    UnknownAcl(Uuid),
    /// A transaction that begins within another one.
    #[error("a metadata transaction begins within another transaction")]
    NestedTransaction,
    /// The end of a transaction without its beginning.
    #[error("a metadata transaction ends without having begun")]
    NoTransaction,
    /// A record of a transaction where none is allowed.
    #[error("a metadata transaction record is in an invalid position")]
    MisplacedTransaction,
}
