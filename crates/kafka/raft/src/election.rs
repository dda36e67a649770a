//! The persistent state of elections, and the count of votes.

use std::collections::BTreeMap;

use ottla_record::LeaderEpoch;

use crate::voters::{ReplicaKey, VoterSet};

/// What a replica must remember of elections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Election {
    /// Highest known epoch.
    pub epoch: LeaderEpoch,
    /// Leader of the epoch, if known.
    pub leader_id: Option<i32>,
    /// The candidate for which this replica voted in the epoch.
    pub voted: Option<ReplicaKey>,
    /// Whether the replica began with an empty or a copied log and has not caught up with a leader since.
    pub is_catching_up: bool,
}

/// The votes of one election.
#[derive(Debug, Clone)]
pub(crate) struct Tally {
    /// Votes by voter; `None` until the voter has answered.
    votes: BTreeMap<i32, (ReplicaKey, Option<bool>)>,
}

impl Tally {
    /// Begins an election, in which the candidate votes for itself.
    pub(crate) fn new(voters: &VoterSet, candidate: i32) -> Self {
        let votes = voters
            .iter()
            .map(|voter| (voter.key.id, (voter.key, (voter.key.id == candidate).then_some(true))));
        Self { votes: votes.collect() }
    }

    pub(crate) fn record(&mut self, voter: i32, is_granted: bool) {
        if let Some((_, vote)) = self.votes.get_mut(&voter) {
            *vote = Some(is_granted);
        }
    }

    fn majority(&self) -> usize {
        self.votes.len() / 2 + 1
    }

    fn count(&self, wanted: Option<bool>) -> usize {
        self.votes.values().filter(|(_, vote)| *vote == wanted).count()
    }

    pub(crate) fn is_won(&self) -> bool {
        self.count(Some(true)) >= self.majority()
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.count(Some(true)) + self.count(None) < self.majority()
    }

    /// Voters that have not answered yet.
    pub(crate) fn unanswered(&self) -> Vec<ReplicaKey> {
        self.votes.values().filter(|(_, vote)| vote.is_none()).map(|(key, _)| *key).collect()
    }

    /// Voters that voted for the candidate.
    pub(crate) fn granting(&self) -> Vec<i32> {
        self.votes.iter().filter(|(_, (_, vote))| *vote == Some(true)).map(|(id, _)| *id).collect()
    }
}
