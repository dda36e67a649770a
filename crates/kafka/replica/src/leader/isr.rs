//! The in-sync replicas: those that the controller has committed, and those that the leader has proposed.

use ottla_record::LeaderEpoch;

/// A replica in a [`Proposal`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InSyncReplica {
    /// The broker.
    pub broker: i32,
    /// The broker epoch known to the leader; -1 before the first fetch, and for the leader itself.
    pub broker_epoch: i64,
}

/// A request to the controller to change the in-sync replicas, or to record that the leader has recovered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proposal {
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch that the proposal is based on. The controller refuses it if there is a newer one.
    pub partition_epoch: i32,
    /// The new in-sync replicas.
    pub isr: Vec<InSyncReplica>,
}

/// The purpose of a proposal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IsrChange {
    /// A follower joins the in-sync replicas.
    Expand(i32),
    /// Followers leave the in-sync replicas.
    Shrink(Vec<i32>),
    /// The in-sync replicas do not change. The leader, which was elected uncleanly, has recovered.
    Recovered,
}

/// A proposal whose result is unknown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Pending {
    pub(super) change: IsrChange,
    pub(super) proposal: Proposal,
    /// Whether it is kept from the controller for now.
    pub(super) is_held: bool,
}

/// The in-sync replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IsrState {
    /// Those that the controller has committed.
    pub(super) committed: Vec<i32>,
    pub(super) pending: Option<Pending>,
}

impl IsrState {
    pub(super) fn new(committed: Vec<i32>) -> Self {
        Self { committed, pending: None }
    }

    /// The in-sync replicas that the controller has committed.
    pub fn committed(&self) -> &[i32] {
        &self.committed
    }

    /// The change whose result is unknown.
    pub fn pending(&self) -> Option<&IsrChange> {
        self.pending.as_ref().map(|pending| &pending.change)
    }

    fn joining(&self) -> Option<i32> {
        match self.pending()? {
            IsrChange::Expand(broker) => Some(*broker),
            IsrChange::Shrink(_) | IsrChange::Recovered => None,
        }
    }

    /// Whether a replica is in the maximal ISR: all replicas that may be in sync according to the controller, and so
    /// may be the next leader. A pending change never makes it smaller.
    pub fn may_contain(&self, broker: i32) -> bool {
        self.committed.contains(&broker) || self.joining() == Some(broker)
    }

    /// Size of the maximal ISR.
    pub fn len_max(&self) -> usize {
        self.committed.len() + usize::from(self.joining().is_some())
    }
}
