//! What a leader knows of the other replicas, and the high watermark that follows from it.

use std::collections::{BTreeMap, BTreeSet};

use ottla_record::{Offset, Timestamp};

use crate::message::RequestId;
use crate::options::Timeouts;
use crate::voters::{Endpoints, ReplicaKey, VoterSet};

/// Time without a fetch after which an observer is removed.
const OBSERVER_SESSION_MS: i64 = 300_000;
/// Time within which a replica must have fetched to become a voter.
const CAUGHT_UP_WITHIN_MS: i64 = 3_600_000;

/// Progress of a replica.
#[derive(Debug, Clone)]
pub(crate) struct Progress {
    pub(crate) key: ReplicaKey,
    /// End of its log; for the leader itself, the end of the synced part.
    pub(crate) end_offset: Option<Offset>,
    pub(crate) last_fetch: Option<Timestamp>,
    pub(crate) last_caught_up: Option<Timestamp>,
    /// The leader's log end offset at the replica's last fetch.
    leader_end_offset: Option<Offset>,
}

impl Progress {
    fn new(key: ReplicaKey) -> Self {
        Self { key, end_offset: None, last_fetch: None, last_caught_up: None, leader_end_offset: None }
    }

    fn fetched(&mut self, now: Timestamp, offset: Offset, leader_end_offset: Offset) {
        if offset >= leader_end_offset {
            self.last_caught_up = Some(now);
        } else if self.leader_end_offset.is_some_and(|end| offset >= end) {
            self.last_caught_up = self.last_fetch;
        }
        self.leader_end_offset = Some(leader_end_offset);
        self.last_fetch = Some(now);
        self.end_offset = Some(offset);
    }
}

/// A change of the voters that is not complete yet.
#[derive(Debug)]
pub(crate) struct VoterChange {
    /// The request; `None` if it already has a response.
    pub(crate) request: Option<RequestId>,
    pub(crate) kind: VoterChangeKind,
    pub(crate) expires_at: Timestamp,
}

#[derive(Debug)]
pub(crate) enum VoterChangeKind {
    /// Waits for the new voter's supported versions.
    Adding { voter: ReplicaKey, endpoints: Endpoints, ack_when_committed: bool },
    /// Waits until the record of the new voters is committed; this is the offset after it.
    Added(Offset),
    /// Waits until the record without the removed voter is committed; this is the offset after it.
    Removed(Offset),
}

/// The state of a leader.
#[derive(Debug)]
pub(crate) struct Leader {
    id: i32,
    pub(crate) epoch_start: Offset,
    /// `None` until a record of this epoch is committed: only then are all earlier records known to be committed
    /// (figure 8 of the Raft paper).
    pub(crate) high_watermark: Option<Offset>,
    voters: BTreeMap<i32, Progress>,
    observers: BTreeMap<ReplicaKey, Progress>,
    /// Voters that have fetched since `check_quorum_at` was last set.
    fetched: BTreeSet<i32>,
    /// When the leader resigns, unless a majority has fetched.
    pub(crate) check_quorum_at: Timestamp,
    /// When BeginQuorumEpoch is sent again to voters that do not fetch.
    pub(crate) begin_epoch_at: Timestamp,
    pub(crate) is_resigning: bool,
    pub(crate) change: Option<VoterChange>,
    /// The voters with the data that they reported, for `kraft.version` 0, at which the log cannot store it.
    pub(crate) unlogged_voters: Option<VoterSet>,
    /// Whether [`Output::Leading`](crate::Output::Leading) was returned.
    pub(crate) is_announced: bool,
}

impl Leader {
    pub(crate) fn new(
        now: Timestamp,
        key: ReplicaKey,
        epoch_start: Offset,
        voters: &VoterSet,
        timeouts: &Timeouts,
    ) -> Self {
        let mut leader = Self {
            id: key.id,
            epoch_start,
            high_watermark: None,
            voters: BTreeMap::new(),
            observers: BTreeMap::new(),
            fetched: BTreeSet::new(),
            check_quorum_at: check_quorum_after(now, timeouts),
            begin_epoch_at: now,
            is_resigning: false,
            change: None,
            unlogged_voters: None,
            is_announced: false,
        };
        leader.set_voters(voters);
        leader
    }

    /// Changes the set of voters; the progress of each replica is kept.
    pub(crate) fn set_voters(&mut self, voters: &VoterSet) {
        let mut former = std::mem::take(&mut self.voters);
        for voter in voters.iter() {
            let is_same = |progress: &Progress| progress.key.is(voter.key) || voter.key.is(progress.key);
            let known = match former.remove(&voter.key.id) {
                Some(progress) if is_same(&progress) => Some(progress),
                Some(other) => {
                    // The voter has another directory now.
                    self.observers.insert(other.key, other);
                    self.observers.remove(&voter.key)
                }
                None => self.observers.remove(&voter.key),
            };
            let progress = known.unwrap_or_else(|| Progress::new(voter.key));
            self.voters.insert(voter.key.id, Progress { key: voter.key, ..progress });
        }
        for progress in former.into_values() {
            self.observers.entry(progress.key).or_insert(progress);
        }
    }

    fn progress_mut(&mut self, replica: ReplicaKey) -> &mut Progress {
        match self.voters.get_mut(&replica.id) {
            Some(progress) if progress.key.is(replica) => progress,
            _ => self.observers.entry(replica).or_insert_with(|| Progress::new(replica)),
        }
    }

    /// The leader's own log is synced up to this offset.
    pub(crate) fn flushed(&mut self, key: ReplicaKey, offset: Offset) {
        self.progress_mut(key).end_offset = Some(offset);
    }

    /// A replica has fetched from this offset, so all records before it are synced there.
    pub(crate) fn fetched(
        &mut self,
        now: Timestamp,
        replica: ReplicaKey,
        offset: Offset,
        leader_end_offset: Offset,
        timeouts: &Timeouts,
    ) {
        self.progress_mut(replica).fetched(now, offset, leader_end_offset);
        self.heard_from(now, replica, timeouts);
    }

    /// A voter has shown that it follows this leader.
    pub(crate) fn heard_from(&mut self, now: Timestamp, replica: ReplicaKey, timeouts: &Timeouts) {
        if self.voters.get(&replica.id).is_some_and(|progress| progress.key.is(replica)) {
            self.fetched.insert(replica.id);
        }
        let own = usize::from(self.voters.contains_key(&self.id));
        if self.fetched.len() + own > self.voters.len() / 2 {
            self.fetched.clear();
            self.check_quorum_at = check_quorum_after(now, timeouts);
        }
    }

    /// Whether no majority has fetched for too long. A single voter needs no other.
    pub(crate) fn has_lost_quorum(&self, now: Timestamp) -> bool {
        let is_alone = self.voters.len() == 1 && self.voters.contains_key(&self.id);
        !is_alone && now >= self.check_quorum_at
    }

    /// Raises the high watermark to the offset that a majority of the voters has. Returns it if it moved.
    pub(crate) fn advance_high_watermark(&mut self) -> Option<Offset> {
        let mut ends: Vec<Option<Offset>> =
            self.voters.values().map(|progress| progress.end_offset).collect();
        ends.sort_unstable_by(|one, other| other.cmp(one));
        let end = ends.get(ends.len() / 2).copied().flatten()?;
        if end <= self.epoch_start || self.high_watermark.is_some_and(|known| known >= end) {
            return None;
        }
        self.high_watermark = Some(end);
        Some(end)
    }

    /// The other voters, longest log first.
    pub(crate) fn successors(&self) -> Vec<ReplicaKey> {
        let mut others: Vec<&Progress> =
            self.voters.values().filter(|progress| progress.key.id != self.id).collect();
        others.sort_by_key(|progress| std::cmp::Reverse(progress.end_offset));
        others.iter().map(|progress| progress.key).collect()
    }

    /// Voters that have not fetched for this period.
    pub(crate) fn silent_voters(&self, now: Timestamp, period_ms: i64) -> Vec<ReplicaKey> {
        let is_silent = |progress: &&Progress| {
            progress.key.id != self.id && progress.last_fetch.is_none_or(|last| now - last >= period_ms)
        };
        self.voters.values().filter(is_silent).map(|progress| progress.key).collect()
    }

    /// Whether a replica has copied the log and can become a voter.
    pub(crate) fn is_caught_up(&self, now: Timestamp, replica: ReplicaKey) -> bool {
        self.observers.get(&replica).is_some_and(|progress| {
            progress.last_caught_up.is_some()
                && progress.last_fetch.is_some_and(|last| now - last < CAUGHT_UP_WITHIN_MS)
        })
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = &Progress> {
        self.voters.values()
    }

    pub(crate) fn observers(&self) -> impl Iterator<Item = &Progress> {
        self.observers.values()
    }

    /// Removes observers that no longer fetch.
    pub(crate) fn expire_observers(&mut self, now: Timestamp) {
        let id = self.id;
        self.observers.retain(|key, progress| {
            key.id == id || progress.last_fetch.is_some_and(|last| now - last < OBSERVER_SESSION_MS)
        });
    }
}

/// One and a half times the fetch timeout of followers.
fn check_quorum_after(now: Timestamp, timeouts: &Timeouts) -> Timestamp {
    Timestamp(now.0 + timeouts.fetch_ms * 3 / 2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::voters::VoterNode;

    const NOW: Timestamp = Timestamp(0);

    fn key(id: i32) -> ReplicaKey {
        ReplicaKey { id, directory_id: None }
    }

    fn leader(epoch_start: i64) -> Leader {
        let voter = |id| VoterNode { key: key(id), endpoints: Endpoints::default(), kraft_versions: (0, 1) };
        let voters = (1..=3).map(voter).collect();
        Leader::new(NOW, key(1), Offset(epoch_start), &voters, &Timeouts::default())
    }

    /// Figure 8 of the Raft paper: records of an earlier epoch can be lost although a majority has them, until a record
    /// of this epoch follows them there.
    #[test]
    fn majority_does_not_commit_records_of_earlier_epochs() {
        let mut leader = leader(10);
        leader.flushed(key(1), Offset(11));
        leader.fetched(NOW, key(2), Offset(10), Offset(11), &Timeouts::default());
        assert_eq!(leader.advance_high_watermark(), None);
        leader.fetched(NOW, key(2), Offset(11), Offset(11), &Timeouts::default());
        assert_eq!(leader.advance_high_watermark(), Some(Offset(11)));
    }

    #[test]
    fn own_records_count_after_sync() {
        let mut leader = leader(0);
        leader.fetched(NOW, key(2), Offset(5), Offset(5), &Timeouts::default());
        assert_eq!(leader.advance_high_watermark(), None);
        leader.flushed(key(1), Offset(3));
        assert_eq!(leader.advance_high_watermark(), Some(Offset(3)));
    }

    #[test]
    fn leader_resigns_without_majority() {
        let mut leader = leader(0);
        let late = Timestamp(3000);
        assert!(!leader.has_lost_quorum(Timestamp(2999)) && leader.has_lost_quorum(late));
        leader.fetched(late, key(3), Offset(0), Offset(1), &Timeouts::default());
        assert!(!leader.has_lost_quorum(late), "this node and node 3 are a majority");
    }
}
