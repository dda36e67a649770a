//! The states of a replica.

use std::collections::BTreeSet;
use std::fmt;

use ottla_record::Timestamp;

use crate::election::Tally;
use crate::leader::Leader;
use crate::log_view::SnapshotId;
use crate::voters::{Endpoints, ReplicaKey};

/// The state of a replica in the current epoch.
#[derive(Debug)]
pub(crate) enum State {
    /// It knows no leader and looks for one.
    Unattached(Unattached),
    /// It runs a pre-vote, without a new epoch (KIP-996).
    Prospective(Prospective),
    /// It is a candidate.
    Candidate(Candidate),
    /// It copies the leader's log.
    Follower(Follower),
    /// It is the leader.
    Leader(Box<Leader>),
    /// It was the leader of this epoch, and lets the other voters elect a new one.
    Resigned(Resigned),
}

/// The name of a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "they are explained in the crate's states")]
pub enum StateName {
    Unattached,
    Prospective,
    Candidate,
    Follower,
    Leader,
    Resigned,
}

impl fmt::Display for StateName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl State {
    pub(crate) fn name(&self) -> StateName {
        match self {
            Self::Unattached(_) => StateName::Unattached,
            Self::Prospective(_) => StateName::Prospective,
            Self::Candidate(_) => StateName::Candidate,
            Self::Follower(_) => StateName::Follower,
            Self::Leader(_) => StateName::Leader,
            Self::Resigned(_) => StateName::Resigned,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Unattached {
    /// The epoch's leader, if its id is known but not its address.
    pub(crate) leader_id: Option<i32>,
    pub(crate) voted: Option<ReplicaKey>,
    /// When a voter begins an election.
    pub(crate) election_at: Timestamp,
}

#[derive(Debug)]
pub(crate) struct Prospective {
    /// The epoch's leader, which is followed again if the pre-vote fails.
    pub(crate) leader_id: Option<i32>,
    pub(crate) leader_endpoints: Endpoints,
    pub(crate) voted: Option<ReplicaKey>,
    pub(crate) tally: Tally,
    pub(crate) election_ends_at: Timestamp,
}

#[derive(Debug)]
pub(crate) struct Candidate {
    pub(crate) tally: Tally,
    pub(crate) election_ends_at: Timestamp,
}

#[derive(Debug)]
pub(crate) struct Follower {
    pub(crate) leader_id: i32,
    pub(crate) leader_endpoints: Endpoints,
    pub(crate) voted: Option<ReplicaKey>,
    /// When a voter begins an election, unless the leader responds.
    pub(crate) fetch_timeout_at: Timestamp,
    /// Whether the leader has responded to a fetch in this epoch. Then the replica grants no pre-votes.
    pub(crate) has_fetched: bool,
    /// Whether the leader is known to have this replica's committed records. Until then the replica takes nothing from it.
    pub(crate) has_compared: bool,
    /// Whether the last connection to the leader was refused.
    pub(crate) is_leader_refused: bool,
    /// When changes of this voter can next be reported to the leader.
    pub(crate) update_voter_at: Timestamp,
    /// Whether the leader knows this voter's directory and versions although the log cannot contain them
    /// (`kraft.version` 0).
    pub(crate) has_updated_voter: bool,
    pub(crate) snapshot: Option<SnapshotFetch>,
}

/// A snapshot that is being copied from the leader.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SnapshotFetch {
    pub(crate) id: SnapshotId,
    pub(crate) position: u64,
    /// Whether it is complete and being installed.
    pub(crate) is_complete: bool,
}

#[derive(Debug)]
pub(crate) struct Resigned {
    /// Voters that have not acknowledged the end of the epoch.
    pub(crate) unaware: BTreeSet<i32>,
    /// Voters by the length of their logs; they begin elections in this order.
    pub(crate) successors: Vec<ReplicaKey>,
    pub(crate) election_at: Timestamp,
}
