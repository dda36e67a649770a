//! The metadata of one partition, as far as the replica of this node needs it.

use ottla_controller::image::{LeaderRecoveryState, PartitionRegistration};
use ottla_record::LeaderEpoch;
use ottla_wire::Uuid;

use super::eligibility::Candidates;

/// The state of one partition in the metadata.
#[derive(Debug, Clone)]
pub struct Assignment {
    /// Brokers that have a replica.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// The leader; -1 for none.
    pub leader: i32,
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch, which grows with every change.
    pub partition_epoch: i32,
    /// Whether the leader was elected uncleanly and has not reported its recovery yet.
    pub is_recovering: bool,
    /// The log directory of this node's replica, if one is assigned. [`Uuid::MIGRATING_DIRECTORY`] means that the
    /// metadata never named one, though the replica may have been there for long.
    pub directory: Option<Uuid>,
    /// Which replicas could lead.
    pub candidates: Candidates,
}

impl Assignment {
    /// The assignment for a node that is starting.
    pub(super) fn at_start(registration: &PartitionRegistration, node_id: i32) -> Self {
        Self {
            replicas: registration.replicas.clone(),
            isr: registration.isr.clone(),
            leader: registration.leader,
            leader_epoch: registration.leader_epoch,
            partition_epoch: registration.partition_epoch,
            is_recovering: registration.leader_recovery_state == LeaderRecoveryState::Recovering,
            directory: registration.directory(node_id).filter(|id| *id != Uuid::UNASSIGNED_DIRECTORY),
            candidates: Candidates::of(registration, node_id),
        }
    }

    /// The assignment for a running node. A replica that is new then has no directory yet.
    pub(super) fn of(registration: &PartitionRegistration, node_id: i32) -> Self {
        Self::at_start(registration, node_id).without_placeholder()
    }

    /// The assignment for a replica whose log was found or created: without [`Uuid::MIGRATING_DIRECTORY`].
    pub(super) fn without_placeholder(self) -> Self {
        Self { directory: self.directory.filter(|id| *id != Uuid::MIGRATING_DIRECTORY), ..self }
    }

    /// The assignment for the leader's state machine.
    pub(super) fn for_leader(&self) -> ottla_replica::Assignment {
        ottla_replica::Assignment {
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            replicas: self.replicas.clone(),
            isr: self.isr.clone(),
            is_recovering: self.is_recovering,
            lost: self.candidates.lost.clone(),
        }
    }
}
