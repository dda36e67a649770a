//! Consumer groups: heartbeats, descriptions, the topics of regular expressions, and records.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_coordinator::{Now, Token};
use ottla_wire::api::consumer_group_describe::DescribedGroup;
use ottla_wire::group::{GroupKey, GroupValue};
use ottla_wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use ottla_wire::{ErrorCode, KafkaString};

use super::{GroupCoordinator, MemberIdSeed, is_blank};
use crate::classic::{failed_join, failed_sync};
use crate::cluster::{ClusterView, TopicChanges};
use crate::consumer::{
    AWAY, ConsumerGroup, ConsumerUpdate, Downgrade, ExpressionsToResolve, MemberState, Plan, Refusal,
    ResolvedExpressions, TimerChange, TopicFilter, Upgrade,
};
use crate::group::Group;
use crate::outcome::{Action, Outcome, Reply, RequestContext, Response};
use crate::record::GroupRecord;
use crate::timer::Timer;
use crate::writes::Completion;

/// The epoch in the request of a joining member.
const JOINING: i32 = 0;
/// The epoch in the request of a member that leaves for good.
const LEAVING: i32 = -1;
/// From this version on, clients generate their member ids.
const OWN_ID_VERSION: i16 = 1;

/// After a failed write, the timer that caused it fires again after this time, in milliseconds.
const RETRY_MS: i32 = 500;

/// A consumer group whose first record is not written yet.
struct NewGroup {
    group: ConsumerGroup,
    /// The records that delete or convert the classic group with the same id.
    records: Vec<GroupRecord>,
}

/// What causes an update of a consumer group.
#[derive(Default)]
pub(super) struct UpdateCause {
    /// The group, if it is new.
    new_group: Option<NewGroup>,
    /// Topics that the client may see.
    filter: Option<TopicFilter>,
    /// The timer that has fired.
    timer: Option<Timer>,
}

impl GroupCoordinator {
    /// Handles ConsumerGroupHeartbeat (KIP-848): a member joins, stays or leaves. `filter` limits which of the topics that its
    /// regular expression matches the client may see; without one it may see all.
    pub fn handle_consumer_group_heartbeat(
        &mut self,
        now: Now,
        context: RequestContext<'_>,
        request: &ConsumerGroupHeartbeatRequest,
        filter: Option<TopicFilter>,
        token: Token,
        seed: MemberIdSeed,
    ) -> Outcome {
        let response =
            self.validate_consumer_heartbeat(context, request).and_then(|()| match request.member_epoch {
                LEAVING | AWAY => self.leave_consumer_group(now, request),
                _ => self.consumer_heartbeat(now, context, request, filter, seed),
            });
        let response = response.unwrap_or_else(|refusal| ConsumerGroupHeartbeatResponse {
            error_code: refusal.error.number(),
            error_message: Some(refusal.message.into()),
            ..ConsumerGroupHeartbeatResponse::default()
        });
        self.reply(token, Response::ConsumerGroupHeartbeat(response));
        self.take_outcome()
    }

    fn validate_consumer_heartbeat(
        &self,
        context: RequestContext<'_>,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<(), Refusal> {
        let invalid = |message: &str| Err(Refusal::new(ErrorCode::InvalidRequest, message));
        let epoch = request.member_epoch;
        let is_given_blank = |text: &Option<KafkaString>| text.as_ref().is_some_and(|text| is_blank(text));
        let needs_id = context.api_version >= OWN_ID_VERSION || epoch > JOINING || epoch == LEAVING;
        if needs_id && is_blank(&request.member_id) {
            return invalid("MemberId can't be empty.");
        }
        if is_blank(&request.group_id) {
            return invalid("GroupId can't be empty.");
        }
        if is_given_blank(&request.instance_id) || is_given_blank(&request.rack_id) {
            return invalid("InstanceId and RackId can be null, but not empty.");
        }
        let names_topics =
            request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some();
        match epoch {
            JOINING if request.rebalance_timeout_ms == -1 => {
                invalid("A joining member must send RebalanceTimeoutMs.")
            }
            JOINING if request.topic_partitions.as_ref().is_none_or(|partitions| !partitions.is_empty()) => {
                invalid("A joining member has no partitions: TopicPartitions must be an empty list.")
            }
            JOINING if !names_topics => invalid(
                "A joining member must send SubscribedTopicNames or SubscribedTopicRegex, even if empty.",
            ),
            AWAY if request.instance_id.is_none() => {
                invalid("Only a member with an InstanceId can leave for a while.")
            }
            ..AWAY => invalid("MemberEpoch must be -2 or higher."),
            _ => self.check_assignor(request.server_assignor.as_ref()),
        }
    }

    fn check_assignor(&self, wanted: Option<&KafkaString>) -> Result<(), Refusal> {
        let offered = &self.config.consumer_group_assignors;
        let Some(wanted) =
            wanted.filter(|wanted| offered.iter().all(|offered| offered.name() != wanted.as_str()))
        else {
            return Ok(());
        };
        let offered: Vec<&str> = offered.iter().map(|assignor| assignor.name()).collect();
        let message = format!("There is no assignor {wanted}; there are {}.", offered.join(", "));
        Err(Refusal::new(ErrorCode::UnsupportedAssignor, message))
    }

    fn leave_consumer_group(
        &mut self,
        now: Now,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<ConsumerGroupHeartbeatResponse, Refusal> {
        if self.groups.get(&request.group_id).is_none_or(|group| group.consumer().is_none()) {
            return Err(no_consumer_group(&request.group_id));
        }
        self.update_consumer_group(now, &request.group_id, UpdateCause::default(), |update| {
            update.leave(request)
        })
    }

    fn consumer_heartbeat(
        &mut self,
        now: Now,
        context: RequestContext<'_>,
        request: &ConsumerGroupHeartbeatRequest,
        filter: Option<TopicFilter>,
        seed: MemberIdSeed,
    ) -> Result<ConsumerGroupHeartbeatResponse, Refusal> {
        let id = &request.group_id;
        let new_group = match self.groups.get(id) {
            Some(Group::Consumer(_)) => None,
            Some(Group::Streams(_)) => return Err(no_consumer_group(id)),
            _ if request.member_epoch != JOINING || self.share_groups.contains_key(id) => {
                return Err(no_consumer_group(id));
            }
            _ => Some(self.create_consumer_group(id)?),
        };
        let new_id = seed.uuid();
        let member_id = if request.member_id.is_empty() { &new_id } else { &request.member_id };
        let cause = UpdateCause { new_group, filter, timer: None };
        self.update_consumer_group(now, id, cause, |update| update.heartbeat(context, request, member_id))
    }

    /// The consumer group for a first member: a new one, or the converted classic group with the same id.
    fn create_consumer_group(&mut self, id: &KafkaString) -> Result<NewGroup, Refusal> {
        let mut records = Vec::new();
        let Some(Group::Classic(classic)) = self.groups.get(id) else {
            return Ok(NewGroup { group: ConsumerGroup::new(id.detach()), records });
        };
        self.tombstone_group(id, &mut records);
        if classic.is_empty() {
            return Ok(NewGroup { group: ConsumerGroup::new(classic.id.clone()), records });
        }
        let upgrade = Upgrade::new(classic, &self.config, &*self.cluster, &mut self.topic_hashes)?;
        records.extend(upgrade.records);
        Ok(NewGroup { group: upgrade.group, records })
    }

    /// Runs an update of a consumer group. If it is refused, nothing changes.
    pub(super) fn update_consumer_group<T>(
        &mut self,
        now: Now,
        id: &KafkaString,
        cause: UpdateCause,
        act: impl FnOnce(&mut ConsumerUpdate<'_>) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let known = self.groups.get(id).and_then(Group::consumer);
        let new_group = cause.new_group.as_ref().map(|new_group| &new_group.group);
        let group = new_group.or(known).ok_or_else(|| no_consumer_group(id))?;
        let mut update = ConsumerUpdate {
            now,
            config: &self.config,
            cluster: &*self.cluster,
            hashes: &mut self.topic_hashes,
            new_topics_version: self.new_topics_version,
            is_resolving: self.resolving.contains(id),
            group,
            plan: Plan::default(),
        };
        let result = act(&mut update)?;
        let plan = std::mem::take(&mut update.plan);
        let id = group.id.clone();
        self.carry_out(now, &id, plan, cause);
        Ok(result)
    }

    fn carry_out(&mut self, now: Now, id: &KafkaString, mut plan: Plan, cause: UpdateCause) {
        if let Some(new_group) = cause.new_group {
            self.release_classic_members(id);
            let sessions = new_group.group.members().map(|member| {
                let timeout_ms = member.classic.as_ref().map_or(0, |classic| classic.session_timeout_ms);
                TimerChange::Start(Timer::ConsumerSession(id.clone(), member.id.clone()), timeout_ms)
            });
            plan.timers.splice(0..0, sessions);
            plan.records.splice(0..0, new_group.records);
        }
        for change in plan.timers {
            self.change_timer(now, change);
        }
        let group = self.groups.get_mut(id).and_then(Group::consumer_mut);
        if let Some((epoch, group)) = plan.checked_epoch.zip(group) {
            group.note_topics_checked(epoch);
        }
        if !plan.records.is_empty() {
            let completion = Completion::Consumer { timer: cause.timer, downgrade: plan.downgrade };
            let write = self.writes.begin(plan.records, completion);
            self.outcome.writes.push(write);
        }
        if !plan.expressions.is_empty() {
            self.resolving.insert(id.clone());
            let (group, expressions, since) = (id.clone(), plan.expressions, now.time_of_day);
            let filter = cause.filter;
            let action = ExpressionsToResolve { group, expressions, filter, since };
            self.outcome.actions.push(Action::ResolveExpressions(action));
        }
    }

    /// Starts the sessions of all members of loaded groups, and the rebalance timeouts of those that must revoke partitions.
    pub(super) fn start_consumer_timers(&mut self, now: Now) {
        let mut timers = Vec::new();
        for group in self.consumer_groups() {
            let session_ms = self.cluster.consumer_group_timing(&group.id).session_timeout_ms;
            for member in group.members() {
                let (group, id) = (group.id.clone(), member.id.clone());
                if member.state == MemberState::UnrevokedPartitions {
                    timers.push((Timer::Revocation(group.clone(), id.clone()), member.rebalance_timeout_ms));
                }
                timers.push((Timer::ConsumerSession(group, id), session_ms));
            }
        }
        timers.into_iter().for_each(|(timer, timeout_ms)| self.start_timer(now, timer, timeout_ms));
    }

    /// Fails the requests that wait in a classic group which has become a consumer group: the members must rejoin.
    fn release_classic_members(&mut self, id: &KafkaString) {
        let Some(Group::Classic(group)) = self.groups.get_mut(id) else { return };
        for member_id in group.member_ids() {
            let join = group.take_awaiting_join(&member_id);
            let sync = group.member_mut(&member_id).and_then(|member| member.awaiting_sync.take());
            let error = ErrorCode::RebalanceInProgress;
            let joins = join.map(|token| Reply { token, response: failed_join(&member_id, error) });
            let syncs = sync.map(|token| Reply { token, response: failed_sync(error) });
            self.outcome.replies.extend(joins.into_iter().chain(syncs));
        }
    }

    /// Handles a timer of a consumer group's member.
    pub(super) fn consumer_timed_out(&mut self, now: Now, group: &KafkaString, timer: Timer) {
        let cause = UpdateCause { timer: Some(timer.clone()), ..UpdateCause::default() };
        // If the group is gone, there is no member to remove.
        let _ = self.update_consumer_group(now, group, cause, |update| {
            update.timed_out(&timer);
            Ok(())
        });
    }

    /// Sets a timer again whose records could not be written.
    pub(super) fn retry_timer(&mut self, now: Now, timer: Timer) {
        self.start_timer(now, timer, RETRY_MS);
    }

    /// Replaces the group by a classic one, whose record is appended.
    pub(super) fn finish_downgrade(&mut self, now: Now, downgrade: Downgrade) {
        let id = downgrade.group.id.clone();
        self.groups.insert(id.clone(), Group::Classic(Box::new(downgrade.group)));
        self.update_classic_group(now, &id, |update| {
            for member_id in update.group.member_ids() {
                update.refresh_session(&member_id);
            }
            if let Some(reason) = downgrade.rebalance {
                update.prepare_rebalance(reason);
            }
        });
    }

    /// Takes the topics that the regular expressions of a group match; none if the search failed.
    pub fn handle_expressions_resolved(
        &mut self,
        now: Now,
        group: &KafkaString,
        resolved: Option<&ResolvedExpressions>,
    ) -> Outcome {
        self.resolving.remove(group);
        if let Some(resolved) = resolved {
            // The group may be deleted or replaced by now.
            let _ = self.update_consumer_group(now, group, UpdateCause::default(), |update| {
                update.note_resolved(resolved);
                Ok(())
            });
        }
        self.take_outcome()
    }

    /// Switches to a new view of the cluster. Groups that subscribe to changed topics check them with their next heartbeat.
    pub fn handle_cluster_change(
        &mut self,
        cluster: Arc<dyn ClusterView>,
        changes: &TopicChanges,
    ) -> Outcome {
        self.cluster = cluster;
        if changes.has_new {
            self.new_topics_version = self.cluster.version();
        }
        if !changes.names.is_empty() {
            self.topic_hashes.forget(&changes.names);
            let names: BTreeSet<&KafkaString> = changes.names.iter().collect();
            for group in self.groups.values_mut() {
                match group {
                    Group::Classic(_) => {}
                    Group::Consumer(group) => group.note_topics_changed(&names),
                    Group::Streams(group) => group.note_topics_changed(&names),
                }
            }
            self.note_share_topics_changed(&names);
        }
        self.take_outcome()
    }

    /// Describes consumer groups. The caller checks which of them the client may see.
    pub fn handle_consumer_group_describe(&mut self, groups: &[KafkaString], token: Token) -> Outcome {
        let assignor = self.config.default_assignor();
        let describe = |id: &KafkaString| match self.groups.get(id).and_then(Group::consumer) {
            // The only error that Kafka returns without a message.
            _ if id.is_empty() => {
                DescribedGroup { error_code: ErrorCode::InvalidGroupId.number(), ..DescribedGroup::default() }
            }
            Some(group) => group.described(&*self.cluster, assignor),
            None => undescribed(id, no_consumer_group(id)),
        };
        let described = groups.iter().map(describe).collect();
        self.reply(token, Response::ConsumerGroupDescribe(described));
        self.take_outcome()
    }

    /// Applies a record of a consumer group. The first one replaces any other group with the same id.
    pub(super) fn replay_consumer_group(&mut self, key: GroupKey, value: Option<GroupValue>) {
        match (key, value) {
            (GroupKey::ConsumerGroupMetadata(key), Some(GroupValue::ConsumerGroupMetadata(value))) => {
                self.consumer_group_or_new(&key.group_id).replay_epoch(&value);
            }
            (GroupKey::ConsumerGroupMetadata(key), _) => self.remove_consumer_group(&key.group_id),
            (
                GroupKey::ConsumerGroupMemberMetadata(key),
                Some(GroupValue::ConsumerGroupMemberMetadata(value)),
            ) => self.consumer_group_or_new(&key.group_id).replay_member(&key.member_id, value),
            (GroupKey::ConsumerGroupMemberMetadata(key), _) => {
                self.if_consumer_group(&key.group_id, |group| drop(group.remove_member(&key.member_id)));
                self.cancel_consumer_timers(&key.group_id, &key.member_id);
            }
            (
                GroupKey::ConsumerGroupCurrentMemberAssignment(key),
                Some(GroupValue::ConsumerGroupCurrentMemberAssignment(value)),
            ) => self.consumer_group_or_new(&key.group_id).replay_assignment(&key.member_id, Some(&value)),
            (GroupKey::ConsumerGroupCurrentMemberAssignment(key), _) => {
                self.if_consumer_group(&key.group_id, |group| group.replay_assignment(&key.member_id, None));
            }
            (
                GroupKey::ConsumerGroupTargetAssignmentMember(key),
                Some(GroupValue::ConsumerGroupTargetAssignmentMember(value)),
            ) => self.consumer_group_or_new(&key.group_id).replay_target(&key.member_id, Some(value)),
            (GroupKey::ConsumerGroupTargetAssignmentMember(key), _) => {
                self.if_consumer_group(&key.group_id, |group| group.replay_target(&key.member_id, None));
            }
            (
                GroupKey::ConsumerGroupTargetAssignmentMetadata(key),
                Some(GroupValue::ConsumerGroupTargetAssignmentMetadata(value)),
            ) => self.consumer_group_or_new(&key.group_id).replay_target_epoch(&value),
            (
                GroupKey::ConsumerGroupRegularExpression(key),
                Some(GroupValue::ConsumerGroupRegularExpression(value)),
            ) => {
                self.consumer_group_or_new(&key.group_id)
                    .replay_expression(&key.regular_expression, Some(value));
            }
            (GroupKey::ConsumerGroupRegularExpression(key), _) => {
                let expression = &key.regular_expression;
                self.if_consumer_group(&key.group_id, |group| group.replay_expression(expression, None));
            }
            (GroupKey::ConsumerGroupPartitionMetadata(key), value) => {
                self.if_consumer_group(&key.group_id, |group| {
                    group.replay_partition_metadata(value.is_some())
                });
            }
            // The tombstone of the target epoch is followed by that of the group.
            _ => {}
        }
    }

    fn consumer_group_or_new(&mut self, id: &KafkaString) -> &mut ConsumerGroup {
        if self.consumer_group(id).is_none() {
            self.remove_share_group(id);
            self.remove_group(id);
        }
        let new = || Group::Consumer(Box::new(ConsumerGroup::new(id.clone())));
        match self.groups.entry(id.clone()).or_insert_with(new) {
            Group::Consumer(group) => group,
            other => panic!("group {} of another protocol was removed", other.id()),
        }
    }

    fn if_consumer_group(&mut self, id: &KafkaString, act: impl FnOnce(&mut ConsumerGroup)) {
        if let Some(group) = self.groups.get_mut(id).and_then(Group::consumer_mut) {
            act(group);
        }
    }

    fn remove_consumer_group(&mut self, id: &KafkaString) {
        if self.consumer_group(id).is_some() {
            self.remove_group(id);
        }
    }
}

fn undescribed(id: &KafkaString, refusal: Refusal) -> DescribedGroup {
    DescribedGroup {
        group_id: id.clone(),
        error_code: refusal.error.number(),
        error_message: Some(refusal.message.into()),
        ..DescribedGroup::default()
    }
}

fn no_consumer_group(id: &str) -> Refusal {
    Refusal::new(ErrorCode::GroupIdNotFound, format!("Group {id} not found."))
}
