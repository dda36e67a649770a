//! What a service asks of the node that it runs in.

use std::time::Duration;

use ottla_security::{AclOperation, Caller, QuotaKind, ResourceType};

/// The node that a service runs in. It answers from memory.
pub trait HostNode: Send + Sync + 'static {
    /// The node's id.
    fn id(&self) -> i32;

    /// Whether the cluster has ACLs. Without them, all callers may do everything.
    fn has_authorizer(&self) -> bool;

    /// Whether a Kafka user has this password. Takes a millisecond or more, since the password is hashed thousands of times.
    fn has_password(&self, user: &str, password: &str) -> bool;

    /// The user of a token from the cluster's identity provider.
    ///
    /// # Errors
    ///
    /// The token is not valid. The text is for the log.
    fn user_of_token(&self, token: &str) -> Result<String, String>;

    /// Whether the caller may do this to a resource. A denial is logged.
    fn allows(&self, caller: &Caller, operation: AclOperation, kind: ResourceType, name: &str) -> bool;

    /// The same without a line in the log.
    fn allows_silently(
        &self,
        caller: &Caller,
        operation: AclOperation,
        kind: ResourceType,
        name: &str,
    ) -> bool;

    /// Charges the caller's quota for bytes that it has produced or fetched. Returns how long it must pause.
    fn charge(&self, caller: &Caller, kind: QuotaKind, bytes: usize) -> Duration;

    /// How the ids of clients must begin that many callers share, so that brokers apply no quota to them.
    fn shared_client_prefix(&self) -> &'static str;

    /// The key that signs this node's tickets.
    fn ticket_key(&self) -> [u8; 16];

    /// The message of a SaslAuthenticate request that asks another node for its key.
    fn ticket_key_request(&self) -> &'static [u8];
}
