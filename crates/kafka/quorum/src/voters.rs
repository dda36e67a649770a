//! The configuration of the quorum: static voters, options of the state machine, and checks at the start.

use ottla_config::{Endpoint, ServerConfig};
use ottla_raft::{
    Endpoint as VoterEndpoint, Endpoints, KRAFT_VERSION_MAX, QuorumHistory, RaftOptions, ReplicaKey,
    Timeouts, VoterNode, VoterSet,
};
use ottla_record::Offset;
use ottla_wire::{KafkaString, Uuid};
use thiserror::Error;

use crate::storage::NodeStorage;

/// The quorum in this node's metadata log does not fit its configuration.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum QuorumError {
    #[error(
        "the cluster was formatted with controller.quorum.voters, which is missing from the \
         configuration: set controller.quorum.voters={voter}"
    )]
    NoStaticVoters { voter: String },
    #[error(
        "node {node_id} is the only voter of the quorum with the directory id {expected}, but its metadata.log.dir has \
         {found}: was the directory replaced or formatted again?"
    )]
    OtherDirectory { node_id: i32, expected: Uuid, found: Uuid },
    #[error(
        "the quorum has no voters: the directory was formatted with --no-initial-controllers, so the node must copy the \
         metadata of other controllers; list some of them in controller.quorum.bootstrap.servers, or format it with --standalone"
    )]
    NoVoters,
    #[error("kraft.version {0} requires a later release: this one supports 0 and 1")]
    KraftVersion(i16),
    #[error("ottla.quorum.absent.voters has {0:?}, which is not a node id: list ids, such as 2,3")]
    AbsentVoter(String),
}

/// Converts listeners for the state machine of the quorum.
pub(crate) fn endpoints_of(endpoints: &[Endpoint]) -> Endpoints {
    let endpoint = |endpoint: &Endpoint| VoterEndpoint {
        listener: KafkaString::from(endpoint.listener.as_str()),
        host: KafkaString::from(endpoint.host.as_deref().unwrap_or("localhost")),
        port: endpoint.port,
    };
    endpoints.iter().map(endpoint).collect()
}

/// The voters in `controller.quorum.voters`, with addresses for the [`voter_listener`].
pub(crate) fn static_voters(config: &ServerConfig) -> VoterSet {
    let listener = voter_listener(config);
    let voter = |(&id, address): (&i32, &ottla_config::HostPort)| VoterNode {
        key: ReplicaKey { id, directory_id: None },
        endpoints: Endpoints::from_iter([VoterEndpoint {
            listener: listener.clone(),
            host: KafkaString::from(address.host.as_str()),
            port: address.port,
        }]),
        kraft_versions: (0, 0),
    };
    config.quorum_voters.iter().map(voter).collect()
}

/// The listener for requests between voters: the first of `controller.listener.names`.
pub(crate) fn voter_listener(config: &ServerConfig) -> KafkaString {
    let name = config.listeners.controller_listener_names.first();
    name.map_or_else(KafkaString::default, |name| KafkaString::from(name.as_str()))
}

/// Options of the state machine of the quorum.
pub(crate) fn raft_options(
    config: &ServerConfig,
    storage: &NodeStorage,
    controller_endpoints: &[Endpoint],
    random: [u8; 16],
) -> Result<RaftOptions, QuorumError> {
    let keys = &config.keys.quorum;
    let bootstrap = config.quorum_bootstrap_servers.iter();
    let node_id = |id: &String| id.parse().map_err(|_| QuorumError::AbsentVoter(id.clone()));
    let absent_voters: Vec<i32> =
        keys.ottla_quorum_absent_voters.iter().map(node_id).collect::<Result<_, _>>()?;
    if !absent_voters.is_empty() {
        tracing::warn!(
            voters = ?absent_voters,
            "a controller that starts with an empty disk does not wait for these voters, so their \
             metadata may be lost: remove ottla.quorum.absent.voters once the cluster is running"
        );
    }
    Ok(RaftOptions {
        node_id: config.node_id,
        directory_id: storage.metadata_directory_id(),
        cluster_id: KafkaString::from(storage.cluster_id.as_str()),
        listener: voter_listener(config),
        endpoints: endpoints_of(controller_endpoints),
        is_controller: config.process_roles.controller,
        auto_join: keys.controller_quorum_auto_join_enable,
        bootstrap_servers: bootstrap
            .map(|server| (KafkaString::from(server.host.as_str()), server.port))
            .collect(),
        absent_voters,
        timeouts: Timeouts {
            election_ms: keys.controller_quorum_election_timeout_ms.into(),
            fetch_ms: keys.controller_quorum_fetch_timeout_ms.into(),
            election_backoff_max_ms: keys.controller_quorum_election_backoff_max_ms.into(),
            request_ms: keys.controller_quorum_request_timeout_ms.into(),
            retry_backoff_ms: keys.controller_quorum_retry_backoff_ms.into(),
            fetch_bytes_max: keys.controller_quorum_fetch_max_bytes,
            fetch_snapshot_bytes_max: keys.controller_quorum_fetch_snapshot_max_bytes,
            ..Timeouts::default()
        },
        quick_failover: keys.ottla_quick_failover_enable,
        seed: u64::from_be_bytes(random[..8].try_into().expect("8 of 16 bytes")),
    })
}

/// Whether this node knows the address of another one that may know the voters.
fn knows_others(options: &RaftOptions) -> bool {
    let is_own = |(host, port): &(KafkaString, u16)| {
        options.endpoints.iter().any(|endpoint| endpoint.port == *port && endpoint.host == *host)
    };
    !options.is_controller || options.bootstrap_servers.iter().any(|server| !is_own(server))
}

/// Checks that this node can take part in the quorum.
pub(crate) fn check(
    quorum: &QuorumHistory,
    local: ReplicaKey,
    options: &RaftOptions,
    end_offset: Offset,
) -> Result<(), QuorumError> {
    let kraft_version = quorum.kraft_version();
    if !(0..=KRAFT_VERSION_MAX).contains(&kraft_version) {
        return Err(QuorumError::KraftVersion(kraft_version));
    }
    let voters = quorum.voters();
    if voters.is_empty() && knows_others(options) {
        return Ok(());
    }
    if kraft_version == 0 && voters.is_empty() && end_offset > Offset(0) {
        let address = options.endpoints.iter().next();
        let address = address.map_or_else(
            || "HOST:PORT".to_owned(),
            |endpoint| format!("{}:{}", endpoint.host, endpoint.port),
        );
        return Err(QuorumError::NoStaticVoters { voter: format!("{}@{address}", local.id) });
    }
    if voters.is_empty() {
        return Err(QuorumError::NoVoters);
    }
    if let (1, Some(voter)) = (voters.len(), voters.node(local.id))
        && !voter.key.is(local)
    {
        return Err(QuorumError::OtherDirectory {
            node_id: local.id,
            expected: voter.key.directory_or_zero(),
            found: local.directory_or_zero(),
        });
    }
    Ok(())
}
