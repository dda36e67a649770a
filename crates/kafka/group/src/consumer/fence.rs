//! Removes members that leave or miss a deadline.

use std::collections::BTreeSet;

use ottla_wire::KafkaString;
use ottla_wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

use super::{AWAY, ConsumerMember, ConsumerUpdate, MemberState, OwnedPartitions, Refusal};
use crate::timer::Timer;

impl ConsumerUpdate<'_> {
    /// A member leaves. A static member may leave temporarily and keeps its partitions until its session expires.
    pub(crate) fn leave(
        &mut self,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<ConsumerGroupHeartbeatResponse, Refusal> {
        let group = self.group;
        let member = match &request.instance_id {
            None => {
                group.member(&request.member_id).ok_or_else(|| self.unknown_member(&request.member_id))?
            }
            Some(instance_id) => {
                let known =
                    group.static_member(instance_id).ok_or_else(|| self.unknown_instance(instance_id))?;
                self.check_instance(known, &request.member_id, instance_id)?;
                known
            }
        };
        if request.instance_id.is_some() && request.member_epoch == AWAY {
            tracing::info!(group = %group.id, member = %member.id, "static consumer leaves temporarily");
            let away = ConsumerMember {
                epoch: AWAY,
                assigned: member.assigned.clone().without_epochs(),
                revoking: OwnedPartitions::default(),
                ..member.clone()
            };
            self.plan.records.push(group.assignment_record(&away));
        } else {
            tracing::info!(group = %group.id, member = %member.id, "consumer leaves");
            self.remove(&BTreeSet::from([member.id.clone()]));
        }
        Ok(ConsumerGroupHeartbeatResponse {
            member_id: Some(member.id.clone()),
            member_epoch: request.member_epoch,
            ..ConsumerGroupHeartbeatResponse::default()
        })
    }

    /// Handles a timer of a member: removes the member if the timer's reason still applies.
    pub(crate) fn timed_out(&mut self, timer: &Timer) {
        let (id, reason) = match timer {
            Timer::ConsumerSession(_, member) => (member, "its session timed out"),
            Timer::Revocation(_, member) => (member, "it did not revoke its partitions in time"),
            Timer::ClassicJoin(_, member) => (member, "it did not rejoin in time"),
            Timer::ClassicSync(_, member) => (member, "it did not request its assignment in time"),
            Timer::Expiration
            | Timer::Join(_)
            | Timer::Sync(_)
            | Timer::Session(..)
            | Timer::ShareSession(..)
            | Timer::StreamsSession(..)
            | Timer::StreamsRevocation(..)
            | Timer::StreamsDelay(_) => return,
        };
        let Some(member) = self.group.member(id) else { return };
        let is_void =
            matches!(timer, Timer::Revocation(..)) && member.state != MemberState::UnrevokedPartitions;
        if !is_void {
            tracing::info!(group = %self.group.id, member = %id, reason, "consumer is removed");
            self.remove(&BTreeSet::from([id.clone()]));
        }
    }

    /// Removes members. Their timers are stopped when the records are replayed, so a member stays watched if the write fails. If
    /// only classic members remain, the group is converted into a classic one where that is allowed.
    pub(super) fn remove(&mut self, members: &BTreeSet<KafkaString>) {
        let group = self.group;
        if members.is_empty() || self.downgrade_without(members) {
            return;
        }
        let mut subscriptions = group.subscriptions.clone();
        for member in members.iter().filter_map(|id| group.member(id)) {
            self.plan.records.extend(group.member_tombstones(&member.id));
            subscriptions.remove_member(member);
        }
        for (expression, resolved) in &group.expressions {
            if subscriptions.users_of(expression) == 0 && group.subscriptions.users_of(expression) > 0 {
                self.plan.records.push(group.expression_tombstone(expression));
                subscriptions.remove_resolved(resolved);
            }
        }
        let hash = self.hashes.of_all(self.cluster, subscriptions.topics());
        self.plan.records.push(group.epoch_record(group.epoch + 1, hash));
    }
}
