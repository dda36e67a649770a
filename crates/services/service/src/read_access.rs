//! Decides whose fetches the readers of a login may use, so that the shared read layer keeps each caller's ACLs and quotas.

use std::fmt;
use std::sync::Arc;

use ottla_client::consumer::{ReaderKind, ReaderOptions, SharedReads, Sharing};

use crate::{AclOperation, Caller, HostNode, ResourceType};

/// How a login reads through the layer of its process.
#[derive(Debug, Clone)]
pub struct ReadAccess {
    /// The layer.
    pub reads: SharedReads,
    /// The service that the memory counts for.
    pub service: &'static str,
    /// Whose fetches it may use.
    pub rule: SharingRule,
}

/// Whose fetches a login may use.
#[derive(Clone)]
pub enum SharingRule {
    /// It is the same for all topics.
    Fixed(Sharing),
    /// The login is the node's own. Its gateway checks and charges each caller by itself.
    Node(Arc<dyn HostNode>),
    /// The login acts for a caller.
    Caller(Arc<dyn HostNode>, Caller),
}

impl ReadAccess {
    pub(crate) fn options(&self, kind: ReaderKind, client_id: &str) -> ReaderOptions {
        // Each consumer instance has its own id in its group, but all can fetch over the same connections.
        let fetch_client_id =
            self.rule.gateway_prefix(client_id).map(|prefix| format!("{prefix}{}-reader", self.service));
        let rule = self.rule.clone();
        let client_id = client_id.to_owned();
        let sharing = Arc::new(move |topic: &str| rule.decide(&client_id, topic));
        ReaderOptions { service: self.service, kind, fetch_client_id, sharing }
    }
}

impl SharingRule {
    fn gateway_prefix(&self, client_id: &str) -> Option<&'static str> {
        let Self::Node(node) = self else { return None };
        Some(node.shared_client_prefix()).filter(|prefix| client_id.starts_with(prefix))
    }

    fn decide(&self, client_id: &str, topic: &str) -> Sharing {
        match self {
            Self::Fixed(sharing) => *sharing,
            Self::Node(_) if self.gateway_prefix(client_id).is_some() => Sharing::All,
            Self::Node(_) => Sharing::Login,
            // Without sharing, the brokers refuse, audit and throttle the caller as they do any client.
            Self::Caller(node, caller) => {
                let may_read = node.allows(caller, AclOperation::Read, ResourceType::Topic, topic);
                if may_read && !node.has_fetch_quota(caller, client_id) && !node.audits_reads(topic) {
                    Sharing::All
                } else {
                    Sharing::None
                }
            }
        }
    }
}

impl fmt::Debug for SharingRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharingRule").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{FakeNode, caller};

    #[test]
    fn caller_shares_only_what_it_may_read_without_a_quota() {
        let node = Arc::new(FakeNode::with_acls(&[
            "ann READ TOPIC orders",
            "ann READ TOPIC audited",
            "throttled READ TOPIC orders",
        ]));
        let decide = |user, topic| SharingRule::Caller(node.clone(), caller(user)).decide("client", topic);
        assert_eq!(decide("ann", "orders"), Sharing::All);
        assert_eq!(decide("ann", "audited"), Sharing::None);
        assert_eq!(decide("ann", "salaries"), Sharing::None);
        assert_eq!(decide("throttled", "orders"), Sharing::None);
    }
}
