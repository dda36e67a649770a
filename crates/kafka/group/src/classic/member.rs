//! A member of a classic group.

use bytes::Bytes;
use ottla_wire::KafkaString;
use ottla_wire::api::join_group::JoinGroupRequestProtocol;

use crate::Token;

/// An assignment strategy that a member supports, with its metadata for the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Protocol {
    /// Name of the strategy.
    pub name: KafkaString,
    /// The member's subscription in the format of the strategy. Only clients read it.
    pub metadata: Bytes,
}

impl Protocol {
    /// Copies the protocols out of the request's buffer.
    pub(crate) fn from_request(protocols: &[JoinGroupRequestProtocol]) -> Vec<Self> {
        protocols
            .iter()
            .map(|protocol| Self {
                name: protocol.name.detach(),
                metadata: Bytes::copy_from_slice(&protocol.metadata),
            })
            .collect()
    }
}

/// A member of a classic group.
#[derive(Debug, Clone, PartialEq)]
pub struct Member {
    /// The member id, assigned by the coordinator.
    pub id: KafkaString,
    /// Instance id; none for a dynamic member.
    pub instance_id: Option<KafkaString>,
    /// Its client id.
    pub client_id: KafkaString,
    /// The client's address.
    pub client_host: KafkaString,
    /// How long it may take to join when the group rebalances, in milliseconds.
    pub rebalance_timeout_ms: i32,
    /// How long it stays in the group without a heartbeat, in milliseconds.
    pub session_timeout_ms: i32,
    /// Supported strategies, the most preferred first.
    pub protocols: Vec<Protocol>,
    /// Its assignment from the leader.
    pub assignment: Bytes,
    /// A JoinGroup request that waits for the end of the join phase.
    pub awaiting_join: Option<Token>,
    /// A SyncGroup request that waits for the leader's assignment.
    pub awaiting_sync: Option<Token>,
    /// Whether it has not completed a join phase yet. Until then, waiting in one does not replace heartbeats.
    pub is_new: bool,
}

impl Member {
    /// Its metadata for this protocol; empty if it does not support it.
    pub fn metadata(&self, protocol_name: &str) -> Bytes {
        let protocol = self.protocols.iter().find(|protocol| protocol.name == protocol_name);
        protocol.map(|protocol| protocol.metadata.clone()).unwrap_or_default()
    }

    /// Whether it waits for other members, so that no heartbeats are expected.
    pub(crate) fn has_satisfied_heartbeat(&self) -> bool {
        !self.is_new && (self.awaiting_join.is_some() || self.awaiting_sync.is_some())
    }

    pub(crate) fn is_static(&self) -> bool {
        self.instance_id.is_some()
    }
}
