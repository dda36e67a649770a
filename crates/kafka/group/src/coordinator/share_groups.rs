//! Share groups: heartbeats, descriptions, the states of their partitions in the share coordinator, and records.

use std::collections::BTreeSet;

use ottla_coordinator::{Now, Token};
use ottla_record::Timestamp;
use ottla_wire::api::share_group_describe::DescribedGroup;
use ottla_wire::group::{GroupKey, GroupValue};
use ottla_wire::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use super::{GroupCoordinator, is_blank};
use crate::classic::ClassicGroup;
use crate::consumer::{Partitions, Refusal};
use crate::outcome::{Action, Outcome, RequestContext, Response, SharePartitions};
use crate::record::GroupRecord;
use crate::share::{ShareGroup, ShareStates, ShareUpdate};
use crate::timer::Timer;
use crate::writes::Completion;

/// The epoch in the request of a joining member.
const JOINING: i32 = 0;
/// The epoch in the request of a leaving member.
const LEAVING: i32 = -1;

/// The share group that a record belongs to.
pub(super) fn share_group_of(key: &GroupKey) -> Option<&KafkaString> {
    match key {
        GroupKey::ShareGroupMetadata(key) => Some(&key.group_id),
        GroupKey::ShareGroupMemberMetadata(key) => Some(&key.group_id),
        GroupKey::ShareGroupTargetAssignmentMetadata(key) => Some(&key.group_id),
        GroupKey::ShareGroupTargetAssignmentMember(key) => Some(&key.group_id),
        GroupKey::ShareGroupCurrentMemberAssignment(key) => Some(&key.group_id),
        GroupKey::ShareGroupStatePartitionMetadata(key) => Some(&key.group_id),
        _ => None,
    }
}

impl GroupCoordinator {
    /// The share groups, by id.
    pub fn share_groups(&self) -> impl Iterator<Item = &ShareGroup> {
        self.share_groups.values()
    }

    /// The share group with this id.
    pub fn share_group(&self, id: &str) -> Option<&ShareGroup> {
        self.share_groups.get(id)
    }

    /// Handles ShareGroupHeartbeat: a member joins, stays or leaves.
    pub fn handle_share_group_heartbeat(
        &mut self,
        now: Now,
        context: RequestContext<'_>,
        request: &ShareGroupHeartbeatRequest,
        token: Token,
    ) -> Outcome {
        let (id, member) = (&request.group_id, &request.member_id);
        let response = validate(request).and_then(|()| match request.member_epoch {
            LEAVING => self.update_share_group(now, id, None, |update| {
                update.remove(member)?;
                Ok(ShareGroupHeartbeatResponse {
                    member_id: Some(member.clone()),
                    member_epoch: LEAVING,
                    ..ShareGroupHeartbeatResponse::default()
                })
            }),
            _ => self.share_heartbeat(now, context, request),
        });
        let response = response.unwrap_or_else(|refusal| ShareGroupHeartbeatResponse {
            error_code: refusal.error.number(),
            error_message: Some(refusal.message.into()),
            ..ShareGroupHeartbeatResponse::default()
        });
        self.reply(token, Response::ShareGroupHeartbeat(response));
        self.take_outcome()
    }

    fn share_heartbeat(
        &mut self,
        now: Now,
        context: RequestContext<'_>,
        request: &ShareGroupHeartbeatRequest,
    ) -> Result<ShareGroupHeartbeatResponse, Refusal> {
        let id = &request.group_id;
        let new_group = match self.share_groups.contains_key(id) {
            false if request.member_epoch == JOINING && !self.groups.contains_key(id) => {
                Some(ShareGroup::new(id.detach()))
            }
            _ => None,
        };
        let response =
            self.update_share_group(now, id, new_group, |update| update.heartbeat(context, request))?;
        let session_ms = self.cluster.share_group_timing(id).session_timeout_ms;
        self.start_timer(now, Timer::ShareSession(id.detach(), request.member_id.detach()), session_ms);
        Ok(response)
    }

    /// Runs an update of a share group. If it is refused, nothing changes.
    fn update_share_group<T>(
        &mut self,
        now: Now,
        id: &KafkaString,
        new_group: Option<ShareGroup>,
        act: impl FnOnce(&mut ShareUpdate<'_>) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let known = self.share_groups.get(id);
        let group = new_group.as_ref().or(known).ok_or_else(|| self.no_share_group(id))?;
        let mut update = ShareUpdate {
            now,
            config: &self.config,
            cluster: &*self.cluster,
            hashes: &mut self.topic_hashes,
            group,
            records: Vec::new(),
            checked_epoch: None,
            to_initialize: Partitions::new(),
        };
        let result = act(&mut update)?;
        let ShareUpdate { records, checked_epoch, to_initialize: partitions, .. } = update;
        let (group, epoch) = (group.id.clone(), checked_epoch.unwrap_or(group.epoch));
        self.write(records);
        if let Some((epoch, group)) = checked_epoch.zip(self.share_groups.get_mut(id)) {
            group.note_topics_checked(epoch);
        }
        if !partitions.is_empty() {
            let action = Action::InitializeShareStates(SharePartitions { group, epoch, partitions });
            self.outcome.actions.push(action);
        }
        Ok(result)
    }

    fn no_share_group(&self, id: &str) -> Refusal {
        let message = match self.groups.contains_key(id) {
            true => format!("Group {id} is not a share group."),
            false => format!("Group {id} not found."),
        };
        Refusal::new(ErrorCode::GroupIdNotFound, message)
    }

    /// Removes a member whose session has expired.
    pub(super) fn share_session_timed_out(&mut self, now: Now, id: &KafkaString, member: &KafkaString) {
        tracing::info!(group = %id, %member, "member of a share group is removed: no heartbeat");
        let writes = self.outcome.writes.len();
        // The group or the member may be gone.
        let _ = self.update_share_group(now, id, None, |update| update.remove(member));
        for write in &self.outcome.writes[writes..] {
            if let Some(completion) = self.writes.completion_mut(write.id) {
                let timer = Some(Timer::ShareSession(id.clone(), member.clone()));
                *completion = Completion::Consumer { timer, downgrade: None };
            }
        }
    }

    /// Starts the sessions of all members of loaded groups.
    pub(super) fn start_share_timers(&mut self, now: Now) {
        let members = self.share_groups().flat_map(|group| {
            let session_ms = self.cluster.share_group_timing(&group.id).session_timeout_ms;
            group.members().map(move |member| (group.id.clone(), member.id.clone(), session_ms))
        });
        for (group, member, session_ms) in members.collect::<Vec<_>>() {
            self.start_timer(now, Timer::ShareSession(group, member), session_ms);
        }
    }

    /// Describes share groups. The caller checks which of them the client may see.
    pub fn handle_share_group_describe(&mut self, groups: &[KafkaString], token: Token) -> Outcome {
        let describe = |id: &KafkaString| match self.share_groups.get(id) {
            // The only error that Kafka returns without a message.
            _ if id.is_empty() => {
                DescribedGroup { error_code: ErrorCode::InvalidGroupId.number(), ..DescribedGroup::default() }
            }
            Some(group) => group.described(&*self.cluster),
            None => DescribedGroup {
                group_id: id.clone(),
                error_code: ErrorCode::GroupIdNotFound.number(),
                error_message: Some(self.no_share_group(id).message.into()),
                ..DescribedGroup::default()
            },
        };
        let described = groups.iter().map(describe).collect();
        self.reply(token, Response::ShareGroupDescribe(described));
        self.take_outcome()
    }

    /// Returns the partitions of a group whose state the share coordinator stores; none if there is no such group.
    pub fn handle_share_partitions(&mut self, group: &KafkaString, token: Token) -> Outcome {
        let known = self.share_groups.get(group);
        let partitions = known.map(ShareGroup::initialized).unwrap_or_default();
        let epoch = known.map_or(0, |known| known.epoch);
        let answer = SharePartitions { group: group.clone(), epoch, partitions };
        self.reply(token, Response::SharePartitions(Ok(answer)));
        self.take_outcome()
    }

    /// Prepares to set the offsets of a group without members. The caller then calls the share coordinator and reports the result
    /// with [`handle_share_offsets_altered`](Self::handle_share_offsets_altered).
    pub fn handle_share_offsets_alteration(
        &mut self,
        group: &KafkaString,
        partitions: Partitions,
        token: Token,
    ) -> Outcome {
        let answer = match self.share_groups.get(group) {
            Some(known) if !known.is_empty() => Err(ErrorCode::NonEmptyGroup),
            None if self.groups.contains_key(group) => Err(ErrorCode::GroupIdNotFound),
            known => {
                let new_group = known.is_none().then(|| ShareGroup::new(group.detach()));
                let epoch = known.or(new_group.as_ref()).map_or(0, |group| group.epoch);
                Ok(SharePartitions { group: group.detach(), epoch, partitions })
            }
        };
        if let Ok(wanted) = &answer {
            self.change_share_states(group, |states, cluster| {
                states.begin_initializing(cluster, &wanted.partitions);
            });
        }
        self.reply(token, Response::SharePartitions(answer));
        self.take_outcome()
    }

    /// Prepares to delete topics of a group without members, or all topics if none are named. Returns the partitions whose states
    /// the caller has to delete in the share coordinator; [`handle_share_states_deleted`](Self::handle_share_states_deleted)
    /// follows.
    pub fn handle_share_offsets_deletion(
        &mut self,
        group: &KafkaString,
        topics: Option<&[Uuid]>,
        token: Token,
    ) -> Outcome {
        let answer = match self.share_groups.get(group) {
            None => Err(ErrorCode::GroupIdNotFound),
            Some(known) if !known.is_empty() => Err(ErrorCode::NonEmptyGroup),
            Some(known) => {
                let topics = match topics {
                    Some(topics) => {
                        topics.iter().copied().filter(|topic| known.states.can_delete(*topic)).collect()
                    }
                    None => known.states.topics(),
                };
                let epoch = known.epoch;
                let mut partitions = Partitions::new();
                self.change_share_states(group, |states, cluster| {
                    partitions = states.begin_deleting(cluster, &topics);
                });
                Ok(SharePartitions { group: group.clone(), epoch, partitions })
            }
        };
        self.reply(token, Response::SharePartitions(answer));
        self.take_outcome()
    }

    /// Takes the result of initializing the states of partitions in the share coordinator.
    pub fn handle_share_states_initialized(
        &mut self,
        initialized: &SharePartitions,
        result: Result<(), ErrorCode>,
    ) -> Outcome {
        self.end_initializing(initialized, result);
        self.take_outcome()
    }

    /// The same for offsets that an administrator has set. The reply is sent once the change is committed.
    pub fn handle_share_offsets_altered(
        &mut self,
        altered: &SharePartitions,
        result: Result<(), ErrorCode>,
        token: Token,
    ) -> Outcome {
        self.end_initializing(altered, result);
        self.reply(token, Response::SharePartitions(Ok(altered.clone())));
        self.take_outcome()
    }

    fn end_initializing(&mut self, initialized: &SharePartitions, result: Result<(), ErrorCode>) {
        let (group, partitions) = (&initialized.group, &initialized.partitions);
        if self.share_groups.contains_key(group) {
            if let Err(error) = result {
                tracing::warn!(%group, %error, "cannot initialize the state of a share group's partitions yet");
            }
            self.change_share_states(group, |states, cluster| match result {
                Ok(()) => states.end_initializing(cluster, partitions),
                Err(_) => states.abandon_initializing(partitions),
            });
        }
    }

    /// The share coordinator has deleted the states of topics. Returns the remaining partitions.
    pub fn handle_share_states_deleted(
        &mut self,
        group: &KafkaString,
        topics: &[Uuid],
        token: Token,
    ) -> Outcome {
        if self.share_groups.contains_key(group) {
            self.change_share_states(group, |states, _| states.forget(topics));
        }
        self.handle_share_partitions(group, token)
    }

    /// Removes the states of deleted topics.
    pub(super) fn forget_share_states(&mut self, topics: &[Uuid]) {
        let affected: Vec<KafkaString> = self
            .share_groups()
            .filter(|group| topics.iter().any(|topic| group.states.has_topic(*topic)))
            .map(|group| group.id.clone())
            .collect();
        for group in affected {
            self.change_share_states(&group, |states, _| states.forget(topics));
        }
    }

    /// Writes a change of a group's states. Creates the group if it does not exist.
    fn change_share_states(
        &mut self,
        id: &KafkaString,
        change: impl FnOnce(&mut ShareStates, &dyn crate::ClusterView),
    ) {
        let new_group = ShareGroup::new(id.detach());
        let group = self.share_groups.get(id).unwrap_or(&new_group);
        let mut states = group.states.clone();
        change(&mut states, &*self.cluster);
        if states != group.states {
            let record = group.states_record(&states);
            self.write(vec![record]);
        }
    }

    /// Deletes a share group.
    pub(super) fn tombstone_share_group(&self, id: &KafkaString, records: &mut Vec<GroupRecord>) {
        records.extend(self.share_groups.get(id).into_iter().flat_map(ShareGroup::tombstones));
    }

    pub(super) fn remove_share_group(&mut self, id: &str) {
        let Some(group) = self.share_groups.remove(id) else { return };
        for member in group.members() {
            self.timers.cancel(&Timer::ShareSession(group.id.clone(), member.id.clone()));
        }
    }

    /// Topics that members may subscribe to have changed.
    pub(super) fn note_share_topics_changed(&mut self, names: &BTreeSet<&KafkaString>) {
        self.share_groups.values_mut().for_each(|group| group.note_topics_changed(names));
    }

    pub(super) fn start_timer(&mut self, now: Now, timer: Timer, timeout_ms: i32) {
        let deadline = now.steady.0.saturating_add(i64::from(timeout_ms.max(0)));
        self.timers.schedule(timer, Timestamp(deadline));
    }

    /// Applies a record of a share group. It replaces a group that only stores offsets.
    pub(super) fn replay_share_group(
        &mut self,
        now: Now,
        id: &KafkaString,
        key: &GroupKey,
        value: Option<GroupValue>,
    ) {
        match (key, &value) {
            (GroupKey::ShareGroupMetadata(_), None) => return self.remove_share_group(id),
            (GroupKey::ShareGroupMemberMetadata(key), None) => {
                self.timers.cancel(&Timer::ShareSession(id.detach(), key.member_id.detach()));
            }
            _ => {}
        }
        if self.group(id).is_some_and(ClassicGroup::is_simple) {
            self.remove_group(id);
        }
        let has_other = self.groups.contains_key(id);
        if value.is_some() && !has_other && !self.share_groups.contains_key(id) {
            self.share_groups.insert(id.detach(), ShareGroup::new(id.detach()));
        }
        if let Some(group) = self.share_groups.get_mut(id) {
            group.replay(now.time_of_day, key, value);
        }
    }
}

fn validate(request: &ShareGroupHeartbeatRequest) -> Result<(), Refusal> {
    let invalid = |message: &str| Err(Refusal::new(ErrorCode::InvalidRequest, message));
    if is_blank(&request.member_id) {
        return invalid("MemberId can't be empty.");
    }
    if is_blank(&request.group_id) {
        return invalid("GroupId can't be empty.");
    }
    if request.rack_id.as_ref().is_some_and(|rack| is_blank(rack)) {
        return invalid("RackId can be null, but not empty.");
    }
    match request.member_epoch {
        JOINING if request.subscribed_topic_names.as_ref().is_none_or(Vec::is_empty) => {
            invalid("SubscribedTopicNames must be set in the first request.")
        }
        epoch if epoch < LEAVING => invalid("MemberEpoch must be -1 or higher."),
        _ => Ok(()),
    }
}
