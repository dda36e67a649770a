//! What a service asks of the node that it runs in.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_security::{
    AclOperation, AuditEvent, Authorizer, BearerIdentity, Caller, PasswordError, Principal, QuotaKind,
    ResourceType,
};

/// Stores the outcome of a change. If it is dropped, the outcome is audited as unknown.
pub type FinishChange = Box<dyn FnOnce(AuditEvent) -> BoxFuture<'static, ()> + Send + Sync>;

/// The node that a service runs in. It answers from memory.
pub trait HostNode: Send + Sync + 'static {
    /// The node's id.
    fn id(&self) -> i32;

    /// Whether the cluster has ACLs. Without them, all callers may do everything.
    fn has_authorizer(&self) -> bool;

    /// Checks the password of a user of Kafka or of the directory, and returns its canonical name. It blocks, for a millisecond or more.
    ///
    /// # Errors
    ///
    /// Why the user is not admitted.
    fn check_password(&self, user: &str, password: &str) -> Result<Principal, PasswordError>;

    /// The user, with its canonical name, for a name that an identity provider has proved. It may wait for the directory.
    ///
    /// # Errors
    ///
    /// The name belongs to the cluster, or the account is disabled.
    fn identify(&self, user: Principal) -> Result<Principal, String>;

    /// Whether the directory has disabled this user.
    fn is_disabled(&self, user: &Principal) -> bool;

    /// Whether a user who has logged in by a password still exists.
    fn has_user(&self, user: &str) -> bool;

    /// `connections.max.reauth.ms`, if it is set.
    fn session_max(&self) -> Option<Duration>;

    /// The user of a token from the cluster's identity provider.
    ///
    /// # Errors
    ///
    /// The token is not valid. The text is for the log.
    fn user_of_token(&self, token: &str) -> Result<BearerIdentity, String>;

    /// Whether the caller may do this to a resource.
    fn allows(&self, caller: &Caller, operation: AclOperation, kind: ResourceType, name: &str) -> bool;

    /// The ACLs and groups of this moment, for questions about teams and subjects.
    fn authorizer(&self) -> Option<Arc<Authorizer>>;

    /// Takes an event to the node's log and audit log.
    fn audit(&self, event: AuditEvent);

    /// Stores in the cluster that a change begins. After an error, whose text is for the client, the change must not be made.
    fn begin_change(&self, event: AuditEvent) -> BoxFuture<'_, Result<FinishChange, String>>;

    /// Whether the reads of this topic are audited.
    fn audits_reads(&self, topic: &str) -> bool;

    /// The names of the cluster's topics that fulfil a condition.
    fn topic_names(&self, condition: &dyn Fn(&str) -> bool) -> Vec<String>;

    /// A setting that a topic has of its own.
    fn topic_setting(&self, topic: &str, key: &str) -> Option<String>;

    /// The id of a topic and the leader epoch of each partition, as far as the node knows them. It takes no request.
    fn topic_epochs(&self, topic: &str) -> Option<(ottla_wire::Uuid, Vec<i32>)>;

    /// The fields that are hidden from the caller.
    fn masks(&self, caller: &Caller) -> crate::Masks;

    /// Whether a quota limits the bytes that the caller fetches with this client id.
    fn has_fetch_quota(&self, caller: &Caller, client_id: &str) -> bool;

    /// Charges the caller's quota for bytes that it has produced or fetched. Returns how long it must pause.
    fn charge(&self, caller: &Caller, kind: QuotaKind, bytes: usize) -> Duration;

    /// How the ids of clients must begin that many callers share, so that brokers apply no quota to them.
    fn shared_client_prefix(&self) -> &'static str;

    /// The key that signs this node's tickets.
    fn ticket_key(&self) -> [u8; 16];

    /// The message of a SaslAuthenticate request that asks another node for its key.
    fn ticket_key_request(&self) -> &'static [u8];
}
