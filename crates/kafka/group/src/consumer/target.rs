//! The group epoch and the target assignment.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::api::consumer_group_heartbeat::RequestTopicPartitions;
use ottla_wire::{KafkaString, Uuid};

use super::heartbeat::RequestingMember;
use super::reconcile::Reconciliation;
use super::resolve::ExpressionChange;
use super::{ConsumerMember, ConsumerUpdate, MemberState, Partitions, Refusal, Subscriptions, TimerChange};
use crate::assignor::{Assignor, Subscriber, Subscribers};
use crate::java::hash_map_bucket;
use crate::timer::Timer;

impl<'a> ConsumerUpdate<'a> {
    /// Writes the changes of a member, increases the group epoch if a new assignment is needed, computes the target assignment if
    /// one is due, and reconciles the member with it.
    pub(super) fn advance_group(
        &mut self,
        requester: &RequestingMember<'_>,
        member: &mut ConsumerMember,
        reported: Option<&[RequestTopicPartitions]>,
    ) -> Result<(), Refusal> {
        let names_changed = self.note_member(requester, member);
        let expression = self.note_expression(&requester.former, member)?;
        let epoch =
            self.next_epoch(requester, member, names_changed || expression == ExpressionChange::Resolved);
        let (target_epoch, target) = self.next_target(epoch, requester, member);
        let has_changed = names_changed || expression != ExpressionChange::None;
        self.reconcile(requester, member, target_epoch, &target, has_changed, reported)
    }

    /// Writes the member if it has changed. Returns whether its topic names have changed.
    pub(super) fn note_member(&mut self, requester: &RequestingMember<'_>, member: &ConsumerMember) -> bool {
        if *member != *requester.former {
            self.plan.records.push(self.group.member_record(member));
        }
        member.topics != requester.former.topics
    }

    /// The group epoch after this request. It increases if `must_rise` is set or the subscribed topics have changed.
    pub(super) fn next_epoch(
        &mut self,
        requester: &RequestingMember<'_>,
        member: &ConsumerMember,
        must_rise: bool,
    ) -> i32 {
        let group = self.group;
        if !must_rise && !group.must_check_topics() {
            return group.epoch;
        }
        let subscriptions = self.subscriptions_with(requester, member);
        let hash = self.hashes.of_all(self.cluster, subscriptions.topics());
        let epoch = if must_rise || hash != group.metadata_hash { group.epoch + 1 } else { group.epoch };
        if epoch != group.epoch {
            tracing::info!(group = %group.id, epoch, "group requires a new assignment");
            self.plan.records.push(group.epoch_record(epoch, hash));
        }
        self.plan.checked_epoch = Some(epoch);
        if group.has_partition_metadata {
            self.plan.records.push(group.partition_metadata_tombstone());
        }
        epoch
    }

    /// The subscriptions of the group after this request.
    fn subscriptions_with(&self, requester: &RequestingMember<'_>, member: &ConsumerMember) -> Subscriptions {
        let group = self.group;
        let mut subscriptions = group.subscriptions.clone();
        let was_member = requester.replaced.is_some() || group.member(&member.id).is_some();
        if was_member {
            subscriptions.remove_member(&requester.former);
        }
        subscriptions.add_member(member);
        let former = &requester.former.expression;
        if was_member
            && subscriptions.users_of(former) == 0
            && let Some(resolved) = group.expressions.get(former)
        {
            subscriptions.remove_resolved(resolved);
        }
        subscriptions
    }

    /// The epoch and the member's part of the target assignment. It is computed anew if the group epoch is newer and the
    /// assignment interval has passed.
    pub(super) fn next_target(
        &mut self,
        epoch: i32,
        requester: &RequestingMember<'_>,
        member: &ConsumerMember,
    ) -> (i32, Cow<'a, Partitions>) {
        let group = self.group;
        let known = group.target(requester.replaced.unwrap_or(&member.id));
        if group.target_epoch >= epoch || !self.may_compute_target() {
            return (group.target_epoch, known.map_or_else(Cow::default, Cow::Borrowed));
        }
        let others =
            group.members().filter(|other| other.id != member.id && Some(&other.id) != requester.replaced);
        let members: Vec<&ConsumerMember> = others.chain([member]).collect();
        // The member may be replacing another one, whose target it takes over.
        let target_before = |id: &KafkaString| if *id == member.id { known } else { group.target(id) };
        let assignor = preferred_assignor(members.iter().copied());
        let assignor = assignor.unwrap_or_else(|| self.config.default_assignor());
        let targets = self.compute_targets(assignor, members, target_before);
        tracing::info!(group = %group.id, epoch, assignor = assignor.name(), "target assignment is computed");
        let mut own = Partitions::new();
        for (id, target) in targets {
            if target_before(id) != Some(&target) {
                self.plan.records.push(group.target_record(id, &target));
            }
            if *id == member.id {
                own = target;
            }
        }
        self.plan.records.push(group.target_epoch_record(epoch, self.now.time_of_day));
        (epoch, Cow::Owned(own))
    }

    fn may_compute_target(&self) -> bool {
        let last = self.group.target_timestamp.0;
        let interval_ms = self.cluster.consumer_group_timing(&self.group.id).assignment_interval_ms;
        last == 0 || interval_ms == 0 || self.now.time_of_day.0 >= last.saturating_add(interval_ms.into())
    }

    fn compute_targets<'m>(
        &self,
        assignor: Assignor,
        mut members: Vec<&'m ConsumerMember>,
        target_before: impl Fn(&KafkaString) -> Option<&'m Partitions>,
    ) -> Vec<(&'m KafkaString, Partitions)> {
        let count = members.len();
        members.sort_by_key(|member| (hash_map_bucket(&member.id, count), &member.id));
        let nothing = Partitions::new();
        let mut known: BTreeMap<(&BTreeSet<KafkaString>, &KafkaString), usize> = BTreeMap::new();
        let (mut subscriptions, mut partitions) = (Vec::new(), BTreeMap::new());
        let mut subscribers = Vec::with_capacity(count);
        for member in &members {
            let subscription = *known.entry((&member.topics, &member.expression)).or_insert_with(|| {
                subscriptions.push(self.subscribed_partitions(member, &mut partitions));
                subscriptions.len() - 1
            });
            subscribers.push(Subscriber {
                id: &member.id,
                instance_id: member.instance_id.as_ref(),
                subscription,
                target: target_before(&member.id).unwrap_or(&nothing),
            });
        }
        let targets = assignor.assign(&Subscribers { members: subscribers, subscriptions, partitions });
        members.into_iter().map(|member| &member.id).zip(targets).collect()
    }

    /// The existing topics that a member subscribes to.
    fn subscribed_partitions(
        &self,
        member: &ConsumerMember,
        partitions: &mut BTreeMap<Uuid, i32>,
    ) -> BTreeSet<Uuid> {
        let resolved = self.group.expressions.get(&member.expression);
        let names = member.topics.iter().chain(resolved.into_iter().flat_map(|resolved| &resolved.topics));
        let topics = names.filter_map(|name| self.cluster.topic(name));
        topics
            .map(|topic| {
                partitions.insert(topic.id, topic.partitions);
                topic.id
            })
            .collect()
    }

    /// Brings the member a step closer to its target. If it has to revoke partitions, its rebalance timeout starts.
    pub(super) fn reconcile(
        &mut self,
        requester: &RequestingMember<'_>,
        member: &mut ConsumerMember,
        target_epoch: i32,
        target: &Partitions,
        has_subscription_changed: bool,
        reported: Option<&[RequestTopicPartitions]>,
    ) -> Result<(), Refusal> {
        if !has_subscription_changed && member.is_reconciled_to(target_epoch) {
            return Ok(());
        }
        let reconciliation = Reconciliation {
            group: self.group,
            target_epoch,
            target,
            subscribed: &self.subscribed_partitions(member, &mut BTreeMap::new()),
            has_subscription_changed,
            reported,
            replaced: requester.replaced,
        };
        let next = reconciliation.next(member)?;
        if next == *member {
            return Ok(());
        }
        self.plan.records.push(self.group.assignment_record(&next));
        let timer = Timer::Revocation(self.group.id.clone(), next.id.clone());
        // Classic members have timers for joining and syncing instead.
        if !next.is_classic() {
            self.plan.timers.push(match next.state {
                MemberState::UnrevokedPartitions => TimerChange::Start(timer, next.rebalance_timeout_ms),
                _ => TimerChange::Stop(timer),
            });
        }
        *member = next;
        Ok(())
    }
}

/// The assignor that most members prefer, if any names one.
pub(super) fn preferred_assignor<'m>(members: impl Iterator<Item = &'m ConsumerMember>) -> Option<Assignor> {
    let mut votes: BTreeMap<&KafkaString, usize> = BTreeMap::new();
    for name in members.filter_map(|member| member.assignor.as_ref()) {
        *votes.entry(name).or_default() += 1;
    }
    let candidates = votes.len();
    let most = votes.values().copied().max()?;
    let elected = votes.into_iter().filter(|(_, count)| *count == most);
    let elected = elected.min_by_key(|(name, _)| hash_map_bucket(name, candidates))?;
    Assignor::from_name(elected.0)
}
