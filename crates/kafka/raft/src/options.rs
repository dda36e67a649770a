//! Options of a replica.

use ottla_wire::{KafkaString, Uuid};

use crate::KRAFT_VERSION_MAX;
use crate::voters::{Endpoint, Endpoints, ReplicaKey, VoterNode};

/// Timeouts in milliseconds and sizes in bytes, with Kafka's defaults.
#[derive(Debug, Clone, Copy)]
pub struct Timeouts {
    /// `controller.quorum.election.timeout.ms`; each election uses a random time between this and twice this.
    pub election_ms: i64,
    /// `controller.quorum.fetch.timeout.ms`: time without a response of the leader after which a follower begins an
    /// election.
    pub fetch_ms: i64,
    /// `controller.quorum.election.backoff.max.ms`.
    pub election_backoff_max_ms: i64,
    /// `controller.quorum.request.timeout.ms`.
    pub request_ms: i64,
    /// `controller.quorum.retry.backoff.ms`.
    pub retry_backoff_ms: i64,
    /// Maximum time for which a leader delays the response to a fetch without new records.
    pub fetch_wait_ms: i32,
    /// `controller.quorum.fetch.max.bytes`.
    pub fetch_bytes_max: i32,
    /// `controller.quorum.fetch.snapshot.max.bytes`.
    pub fetch_snapshot_bytes_max: i32,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            election_ms: 1000,
            fetch_ms: 2000,
            election_backoff_max_ms: 1000,
            request_ms: 2000,
            retry_backoff_ms: 20,
            fetch_wait_ms: 500,
            fetch_bytes_max: 1 << 20,
            fetch_snapshot_bytes_max: 1 << 20,
        }
    }
}

/// Options of a replica.
#[derive(Debug, Clone)]
pub struct RaftOptions {
    /// Id of this node.
    pub node_id: i32,
    /// Id of its `metadata.log.dir`.
    pub directory_id: Uuid,
    /// Id of the cluster, which is part of every request.
    pub cluster_id: KafkaString,
    /// The listener for connections between voters: the first of `controller.listener.names`.
    pub listener: KafkaString,
    /// Addresses of this node's controller; empty for a node that is only a broker.
    pub endpoints: Endpoints,
    /// Whether this node is a controller, and can be or become a voter.
    pub is_controller: bool,
    /// `controller.quorum.auto.join.enable`.
    pub auto_join: bool,
    /// `controller.quorum.bootstrap.servers`, which are asked for an unknown leader. If there are none, the static
    /// voters are.
    pub bootstrap_servers: Vec<(KafkaString, u16)>,
    /// `ottla.quorum.absent.voters`, for which a replica that began with an empty log does not wait.
    pub absent_voters: Vec<i32>,
    /// Timeouts and sizes.
    pub timeouts: Timeouts,
    /// Whether a refused connection to the leader begins an election at once, and not after the fetch timeout.
    pub quick_failover: bool,
    /// Seed of random timeouts.
    pub seed: u64,
}

impl RaftOptions {
    pub(crate) fn key(&self) -> ReplicaKey {
        ReplicaKey { id: self.node_id, directory_id: Some(self.directory_id) }
    }

    /// This node as a voter.
    pub(crate) fn voter(&self) -> VoterNode {
        VoterNode {
            key: self.key(),
            endpoints: self.endpoints.clone(),
            kraft_versions: (0, KRAFT_VERSION_MAX),
        }
    }

    /// Endpoints with this address for the listener between voters.
    pub(crate) fn endpoint(&self, host: KafkaString, port: u16) -> Endpoints {
        Endpoints::from_iter([Endpoint { listener: self.listener.clone(), host, port }])
    }
}
