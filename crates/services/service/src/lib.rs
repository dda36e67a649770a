//! What registry, SQL, Connect, gateway and console stand on. It holds one rule: a caller may do what a Kafka client of the same user
//! may do, and no more.
//!
//! Start with [`ServiceContext`], which each service gets. Its [`Logins`] turn a request into a [`Caller`]. Its [`Cluster`] makes clients
//! that act for a caller, so that the brokers decide, and answers the questions about ACLs that the brokers are never asked. A [`Peer`]
//! is another service that is called for a caller. A [`FollowedTopic`] holds the state of a service.
//!
//! The crate never decides what a route of a service needs: that service does.

mod audited_change;
mod cluster;
mod context;
mod followed_topic;
pub mod handover;
mod host_node;
mod kafka_login;
mod login_end;
mod logins;
mod masks;
pub mod memory;
mod metrics;
mod mirrored_topics;
mod passwords;
mod peer;
mod read_access;
mod regions;
mod review;
mod segment_limit;
mod service_client;
pub mod testing;
mod tickets;
mod topic_identity;

pub use audited_change::AuditedChange;
pub use cluster::{Cluster, Denied};
pub use context::ServiceContext;
pub use followed_topic::{
    FollowedTopic, FollowedTopicConfig, Follower, KeyValue, StartAt, TopicError, TopicEvent,
};
pub use host_node::{FinishChange, HostNode};
pub use kafka_login::KafkaLogin;
pub use login_end::Login;
pub use logins::{LoginError, LoginRules, Logins, TEAM_HEADER};
pub use masks::{InvalidMasks, Mask, Masks};
pub use metrics::{Metrics, Sample};
pub use mirrored_topics::{MirroredTopic, mirrored_topics};
pub use ottla_mirror::origin::{Resume, TopicIdentity, TopicMark};
pub use ottla_secrets::{Keys, SecretError};
pub use ottla_security::{
    AclOperation, AuditEvent, AuditKind, Caller, ChangeKind, Principal, QuotaKind, ResourceType,
    ServiceResource, SubjectVerdict, Team,
};
pub use peer::Peer;
pub use read_access::{ReadAccess, SharingRule};
pub use regions::{Regions, ResidencyError, nodes_with_sql};
pub use review::{ReviewError, review};
pub use segment_limit::limit_segments;
pub use service_client::ServiceClient;
pub use topic_identity::{copied_end, first_own_offset, topic_identity};

/// `ottla apply` lists what a project has created in a topic with the project's name and this ending.
pub const INVENTORY_SUFFIX: &str = ".ottla-inventory";

/// So many random bytes as hexadecimal digits.
pub fn random_text<const N: usize>() -> String {
    let mut bytes = [0; N];
    // It fails only if the operating system has no random numbers, and then TLS does not work either.
    let _ = aws_lc_rs::rand::fill(&mut bytes);
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
