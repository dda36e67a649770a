//! Reconciliation: the next step of a member towards its target assignment.

use ottla_wire::{ErrorCode, KafkaString};

use super::member::{StreamsMember, StreamsMemberState};
use super::tasks::{TaskIds, Tasks, filtered, has, union};
use crate::consumer::Refusal;

/// The input for the next step of a member.
pub(super) struct Reconciliation<'a> {
    /// The members of the group before this heartbeat.
    pub(super) members: Vec<&'a StreamsMember>,
    pub(super) target_epoch: i32,
    pub(super) target: &'a Tasks,
    /// The tasks that the client reports as owned; none if it sent no list.
    pub(super) reported: Option<&'a Tasks>,
}

impl Reconciliation<'_> {
    /// The member after this heartbeat.
    ///
    /// # Errors
    /// If a later release has left the member in an unknown state and the client still has tasks.
    pub(super) fn next(&self, member: &StreamsMember) -> Result<StreamsMember, Refusal> {
        match member.state {
            StreamsMemberState::Stable if member.epoch == self.target_epoch => Ok(member.clone()),
            StreamsMemberState::Stable | StreamsMemberState::UnreleasedTasks => {
                Ok(self.advance(member, member.epoch))
            }
            StreamsMemberState::UnrevokedTasks if !self.has_given_up(&member.revoking) => Ok(member.clone()),
            StreamsMemberState::UnrevokedTasks => Ok(self.advance(member, member.epoch + 1)),
            StreamsMemberState::Unknown(state) => match self.reported {
                Some(reported) if reported.is_empty() => Ok(self.advance(member, self.target_epoch)),
                _ => Err(Refusal::new(
                    ErrorCode::FencedMemberEpoch,
                    format!("member {} is in the unknown state {state}: rejoin the group", member.id),
                )),
            },
        }
    }

    /// Whether the client has sent its tasks and none of these is among them.
    fn has_given_up(&self, tasks: &Tasks) -> bool {
        self.reported.is_some_and(|reported| !reported.intersects(tasks))
    }

    /// Revokes the tasks that are not in the target. Once that is done, the member advances to the target epoch and gets all
    /// tasks that are free.
    fn advance(&self, member: &StreamsMember, epoch: i32) -> StreamsMember {
        let kept = member.assigned.filtered_by(self.target, true);
        let revoking = member.assigned.filtered_by(self.target, false);
        let mut next = member.clone();
        next.previous_epoch = member.epoch;
        if !revoking.is_empty() && !self.has_given_up(&revoking) {
            next.state = StreamsMemberState::UnrevokedTasks;
            next.epoch = epoch;
            (next.assigned, next.revoking) = (kept, revoking);
            next.update_task_epochs(epoch);
            return next;
        }
        let mut waits = false;
        let mut take = |had: &TaskIds, target: &TaskIds, is_free: &dyn Fn(&KafkaString, i32) -> bool| {
            let taken = filtered(target, |subtopology, partition| {
                let is_kept = has(had, subtopology, partition);
                let is_taken = !is_kept && is_free(subtopology, partition);
                waits |= !is_kept && !is_taken;
                is_taken
            });
            union(had, &taken)
        };
        let is_idle = |subtopology: &KafkaString, partition: i32| {
            let members = &self.members;
            !members.iter().any(|other| {
                other.runs(subtopology, partition)
                    || other.process_id == member.process_id && other.holds_state_of(subtopology, partition)
            })
        };
        let has_no_state = |subtopology: &KafkaString, partition: i32| {
            let mut of_process = self.members.iter().filter(|other| other.process_id == member.process_id);
            !of_process.any(|other| {
                other.runs(subtopology, partition) || other.holds_state_of(subtopology, partition)
            })
        };
        next.assigned = Tasks {
            active: take(&kept.active, &self.target.active, &is_idle),
            standby: take(&kept.standby, &self.target.standby, &has_no_state),
            warmup: take(&kept.warmup, &self.target.warmup, &has_no_state),
        };
        next.state = if waits { StreamsMemberState::UnreleasedTasks } else { StreamsMemberState::Stable };
        next.epoch = self.target_epoch;
        next.revoking = Tasks::default();
        next.update_task_epochs(self.target_epoch);
        next
    }
}
