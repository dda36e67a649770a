//! Reconciliation: the next step of a member towards its target assignment.

use std::collections::BTreeSet;

use ottla_wire::api::consumer_group_heartbeat::RequestTopicPartitions;
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use super::{ConsumerGroup, ConsumerMember, MemberState, OwnedPartitions, Partitions, Refusal};

/// The input for the next step of a member.
pub(super) struct Reconciliation<'a> {
    pub(super) group: &'a ConsumerGroup,
    pub(super) target_epoch: i32,
    pub(super) target: &'a Partitions,
    /// Topics that the member subscribes to. Partitions of other topics are ignored.
    pub(super) subscribed: &'a BTreeSet<Uuid>,
    pub(super) has_subscription_changed: bool,
    /// Partitions that the client reports as owned; none if it sent no list.
    pub(super) reported: Option<&'a [RequestTopicPartitions]>,
    /// The static member that this one replaces.
    pub(super) replaced: Option<&'a KafkaString>,
}

impl Reconciliation<'_> {
    /// The member after this heartbeat.
    ///
    /// # Errors
    /// If a later release has left the member in an unknown state and the client still owns partitions.
    pub(super) fn next(&self, member: &ConsumerMember) -> Result<ConsumerMember, Refusal> {
        match member.state {
            MemberState::Stable if member.epoch != self.target_epoch => Ok(self.advance(member)),
            MemberState::UnrevokedPartitions if !self.has_given_up(&member.revoking) => {
                Ok(if self.has_subscription_changed {
                    self.drop_unsubscribed(member)
                } else {
                    member.clone()
                })
            }
            MemberState::Stable if self.has_subscription_changed => Ok(self.drop_unsubscribed(member)),
            MemberState::Stable => Ok(member.clone()),
            MemberState::UnrevokedPartitions | MemberState::UnreleasedPartitions => Ok(self.advance(member)),
            MemberState::Unknown(state) => match self.reported {
                Some([]) => Ok(self.advance(&ConsumerMember { epoch: self.target_epoch, ..member.clone() })),
                _ => Err(Refusal::new(
                    ErrorCode::FencedMemberEpoch,
                    format!("member {} is in the unknown state {state}: rejoin the group", member.id),
                )),
            },
        }
    }

    /// Whether the client has sent its owned partitions and none of these is among them.
    fn has_given_up(&self, partitions: &OwnedPartitions) -> bool {
        self.reported.is_some_and(|reported| !partitions.intersects(reported))
    }

    /// Revokes partitions of topics that the member no longer subscribes to; the rest follows later.
    fn drop_unsubscribed(&self, member: &ConsumerMember) -> ConsumerMember {
        let (assigned, dropped) = member.assigned.split(|topic, _| self.subscribed.contains(&topic));
        let mut next = member.clone();
        if dropped.is_empty() {
            return next;
        }
        next.assigned = assigned;
        next.move_to(member.epoch);
        let mut revoking = member.revoking.clone();
        revoking.extend(dropped);
        if !self.has_given_up(&revoking) {
            next.state = MemberState::UnrevokedPartitions;
            next.revoking = revoking;
        }
        next
    }

    /// Revokes the partitions that are not in the target. Once that is done, the member advances to the target epoch and gets all
    /// partitions that no other member owns.
    fn advance(&self, member: &ConsumerMember) -> ConsumerMember {
        let wanted = |topic: Uuid, partition: i32| {
            self.subscribed.contains(&topic)
                && self.target.get(&topic).is_some_and(|partitions| partitions.contains(&partition))
        };
        let (mut assigned, revoking) = member.assigned.split(wanted);
        let mut next = member.clone();
        if !revoking.is_empty() && !self.has_given_up(&revoking) {
            next.state = MemberState::UnrevokedPartitions;
            next.move_to(member.epoch);
            (next.assigned, next.revoking) = (assigned, revoking);
            return next;
        }
        let mut waits = false;
        for (&topic, partitions) in self.target.iter().filter(|(topic, _)| self.subscribed.contains(topic)) {
            for &partition in partitions {
                if assigned.contains(topic, partition) {
                    continue;
                }
                match self.is_free(topic, partition, member) {
                    true => assigned.insert(topic, partition, self.target_epoch),
                    false => waits = true,
                }
            }
        }
        next.state = if waits { MemberState::UnreleasedPartitions } else { MemberState::Stable };
        next.move_to(self.target_epoch);
        (next.assigned, next.revoking) = (assigned, OwnedPartitions::default());
        next
    }

    /// Whether no other member owns the partition.
    fn is_free(&self, topic: Uuid, partition: i32, member: &ConsumerMember) -> bool {
        let owner = self.group.owner(topic, partition);
        owner.is_none_or(|owner| *owner == member.id || Some(owner) == self.replaced)
    }
}
