//! Voters and their addresses.

use std::collections::BTreeMap;

use ottla_wire::control::voters::{
    Endpoint as RecordEndpoint, KRaftVersionFeature, Voter as RecordVoter, VotersRecord,
};
use ottla_wire::{KafkaString, Uuid};

/// A replica of the metadata log: a node and its directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaKey {
    /// Id of the node.
    pub id: i32,
    /// Id of its `metadata.log.dir`; `None` if it is unknown, as with `controller.quorum.voters`.
    pub directory_id: Option<Uuid>,
}

impl ReplicaKey {
    /// A key from a message, in which a zero id means none.
    pub fn new(id: i32, directory_id: Uuid) -> Self {
        Self { id, directory_id: (!directory_id.is_zero()).then_some(directory_id) }
    }

    /// The directory id for a message.
    pub fn directory_or_zero(self) -> Uuid {
        self.directory_id.unwrap_or(Uuid::ZERO)
    }

    /// Whether `replica` is this voter. If the voter's directory is unknown, any directory of its node matches.
    pub fn is(self, replica: Self) -> bool {
        self.id == replica.id && self.directory_id.is_none_or(|known| Some(known) == replica.directory_id)
    }
}

/// An address of a controller.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Endpoint {
    /// Name of the listener.
    pub listener: KafkaString,
    /// Host.
    pub host: KafkaString,
    /// Port.
    pub port: u16,
}

/// The addresses of a controller by listener.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Endpoints(Vec<Endpoint>);

impl Endpoints {
    /// No addresses.
    pub(crate) const fn none() -> Self {
        Self(Vec::new())
    }

    /// Whether there are no addresses.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Number of addresses.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// The address on this listener.
    pub fn of_listener(&self, listener: &KafkaString) -> Option<&Endpoint> {
        self.0.iter().find(|endpoint| endpoint.listener == *listener)
    }

    /// All addresses, by listener.
    pub fn iter(&self) -> impl Iterator<Item = &Endpoint> {
        self.0.iter()
    }
}

impl FromIterator<Endpoint> for Endpoints {
    fn from_iter<I: IntoIterator<Item = Endpoint>>(endpoints: I) -> Self {
        let mut endpoints: Vec<_> = endpoints.into_iter().collect();
        endpoints.sort_unstable();
        Self(endpoints)
    }
}

/// A voter with its addresses and versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VoterNode {
    /// The replica.
    pub key: ReplicaKey,
    /// Its addresses.
    pub endpoints: Endpoints,
    /// The lowest and the highest `kraft.version` that it supports.
    pub kraft_versions: (i16, i16),
}

impl VoterNode {
    /// Whether it supports this `kraft.version`.
    pub fn supports(&self, kraft_version: i16) -> bool {
        (self.kraft_versions.0..=self.kraft_versions.1).contains(&kraft_version)
    }
}

/// Voters by node id.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct VoterSet(BTreeMap<i32, VoterNode>);

impl VoterSet {
    /// Number of voters.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All voters, by id.
    pub fn iter(&self) -> impl Iterator<Item = &VoterNode> {
        self.0.values()
    }

    /// The ids of all voters.
    pub fn ids(&self) -> impl Iterator<Item = i32> {
        self.0.keys().copied()
    }

    /// The voter with this node id.
    pub fn node(&self, id: i32) -> Option<&VoterNode> {
        self.0.get(&id)
    }

    /// Whether a replica is a voter.
    pub fn is_voter(&self, replica: ReplicaKey) -> bool {
        self.0.get(&replica.id).is_some_and(|voter| voter.key.is(replica))
    }

    /// The addresses of the voter with this node id; empty if there is none.
    pub fn endpoints(&self, id: i32) -> Endpoints {
        self.0.get(&id).map(|voter| voter.endpoints.clone()).unwrap_or_default()
    }

    /// A copy with another voter, or with new data of a voter.
    #[must_use]
    pub fn with(&self, voter: VoterNode) -> Self {
        let mut voters = self.0.clone();
        voters.insert(voter.key.id, voter);
        Self(voters)
    }

    /// A copy without the voter with this node id.
    #[must_use]
    pub fn without(&self, id: i32) -> Self {
        let mut voters = self.0.clone();
        voters.remove(&id);
        Self(voters)
    }

    /// The record for the log.
    pub fn to_record(&self) -> VotersRecord {
        let endpoint = |endpoint: &Endpoint| RecordEndpoint {
            name: endpoint.listener.clone(),
            host: endpoint.host.clone(),
            port: endpoint.port,
            ..RecordEndpoint::default()
        };
        let voter = |voter: &VoterNode| RecordVoter {
            voter_id: voter.key.id,
            voter_directory_id: voter.key.directory_or_zero(),
            endpoints: voter.endpoints.iter().map(endpoint).collect(),
            kraft_version_feature: KRaftVersionFeature {
                min_supported_version: voter.kraft_versions.0,
                max_supported_version: voter.kraft_versions.1,
                ..KRaftVersionFeature::default()
            },
            ..RecordVoter::default()
        };
        VotersRecord { voters: self.iter().map(voter).collect(), ..VotersRecord::default() }
    }

    /// The voters in a record.
    pub fn of_record(record: &VotersRecord) -> Self {
        let endpoint = |endpoint: &RecordEndpoint| Endpoint {
            listener: endpoint.name.detach(),
            host: endpoint.host.detach(),
            port: endpoint.port,
        };
        let voter = |voter: &RecordVoter| VoterNode {
            key: ReplicaKey::new(voter.voter_id, voter.voter_directory_id),
            endpoints: voter.endpoints.iter().map(endpoint).collect(),
            kraft_versions: (
                voter.kraft_version_feature.min_supported_version,
                voter.kraft_version_feature.max_supported_version,
            ),
        };
        record.voters.iter().map(voter).collect()
    }
}

impl FromIterator<VoterNode> for VoterSet {
    fn from_iter<I: IntoIterator<Item = VoterNode>>(voters: I) -> Self {
        Self(voters.into_iter().map(|voter| (voter.key.id, voter)).collect())
    }
}
