//! What a gateway asks of the node that it runs in.

use std::net::IpAddr;
use std::time::Duration;

use ottla_link::Security;
use ottla_security::{AclOperation, Principal, QuotaKind};

/// The client for which the gateway acts. Its ACLs and quotas are those of any Kafka client with this principal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    /// Its identity, such as `User:webhook.stripe`.
    pub principal: Principal,
    /// The address that it connects from.
    pub address: IpAddr,
}

/// The node that a gateway runs in. The gateway writes and reads in the node's own name, so it must ask here first.
pub trait HostNode: Send + Sync + 'static {
    /// Whether a Kafka user has this password. Takes a millisecond or more, since the password is hashed thousands of times.
    fn has_password(&self, user: &str, password: &str) -> bool;

    /// Whether the caller may do this to a topic.
    fn allows(&self, caller: &Caller, operation: AclOperation, topic: &str) -> bool;

    /// Whether the caller may do this to a consumer group.
    fn allows_group(&self, caller: &Caller, operation: AclOperation, group: &str) -> bool;

    /// Charges the caller's quota for bytes that it has produced or fetched. Returns how long it must pause.
    fn charge(&self, caller: &Caller, kind: QuotaKind, bytes: usize) -> Duration;

    /// How the gateway's client ids must begin, so that brokers apply no quota to the clients that all callers share.
    fn client_id_prefix(&self) -> &'static str {
        ""
    }

    /// The node's own login to its cluster.
    ///
    /// # Errors
    ///
    /// The node cannot log in.
    fn login(&self) -> Result<Security, String>;
}
