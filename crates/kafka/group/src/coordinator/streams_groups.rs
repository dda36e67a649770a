//! Streams groups: heartbeats, descriptions and records.

use ottla_coordinator::{Now, Token};
use ottla_wire::api::create_topics::CreatableTopic;
use ottla_wire::api::streams_group_describe::DescribedGroup;
use ottla_wire::group::{GroupKey, GroupValue};
use ottla_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use ottla_wire::{ErrorCode, KafkaString};

use super::{GroupCoordinator, is_blank};
use crate::classic::ClassicGroup;
use crate::consumer::{Refusal, TimerChange};
use crate::group::Group;
use crate::outcome::{Outcome, RequestContext, Response};
use crate::record::GroupRecord;
use crate::streams::{AWAY, StreamsGroup, StreamsMemberState, StreamsUpdate};
use crate::timer::Timer;
use crate::writes::Completion;

/// The epoch in the request of a joining member.
const JOINING: i32 = 0;
/// The epoch in the request of a member that leaves for good.
const LEAVING: i32 = -1;

/// A streams group whose first record is not written yet.
struct NewGroup {
    group: StreamsGroup,
    /// The records that delete the classic group with the same id.
    records: Vec<GroupRecord>,
}

/// The streams group that a record belongs to.
pub(super) fn streams_group_of(key: &GroupKey) -> Option<&KafkaString> {
    match key {
        GroupKey::StreamsGroupMetadata(key) => Some(&key.group_id),
        GroupKey::StreamsGroupMemberMetadata(key) => Some(&key.group_id),
        GroupKey::StreamsGroupTargetAssignmentMetadata(key) => Some(&key.group_id),
        GroupKey::StreamsGroupTargetAssignmentMember(key) => Some(&key.group_id),
        GroupKey::StreamsGroupCurrentMemberAssignment(key) => Some(&key.group_id),
        GroupKey::StreamsGroupTopology(key) => Some(&key.group_id),
        _ => None,
    }
}

impl GroupCoordinator {
    /// The streams groups, by id.
    pub fn streams_groups(&self) -> impl Iterator<Item = &StreamsGroup> {
        self.groups.values().filter_map(Group::streams)
    }

    /// The streams group with this id.
    pub fn streams_group(&self, id: &str) -> Option<&StreamsGroup> {
        self.groups.get(id)?.streams()
    }

    /// Handles StreamsGroupHeartbeat: a member joins, stays or leaves. The response includes the internal topics to create.
    pub fn handle_streams_group_heartbeat(
        &mut self,
        now: Now,
        context: RequestContext<'_>,
        request: &StreamsGroupHeartbeatRequest,
        token: Token,
    ) -> Outcome {
        let checked = self.check_supported(context.api_version, request).and_then(|()| validate(request));
        let response = checked.and_then(|()| match request.member_epoch {
            LEAVING | AWAY => self.leave_streams_group(now, request),
            _ => self.streams_heartbeat(now, context, request),
        });
        let (response, missing_topics) = response.unwrap_or_else(|refusal| {
            let response = StreamsGroupHeartbeatResponse {
                error_code: refusal.error.number(),
                error_message: Some(refusal.message.into()),
                ..StreamsGroupHeartbeatResponse::default()
            };
            (response, Vec::new())
        });
        self.reply(token, Response::StreamsGroupHeartbeat { response, missing_topics });
        self.take_outcome()
    }

    /// Refuses what the request's version, or the oldest release that may coordinate the group, does not have.
    fn check_supported(&self, version: i16, request: &StreamsGroupHeartbeatRequest) -> Result<(), Refusal> {
        let is_old = version < StreamsUpdate::TASK_OFFSETS_VERSION;
        let is_static = request.instance_id.is_some();
        let has_warmup_tasks = request.warmup_tasks.as_ref().is_some_and(|tasks| !tasks.is_empty());
        let unsupported = [
            (is_old && is_static, "Static membership is not yet supported."),
            (is_old && request.task_offsets.is_some(), "TaskOffsets are not supported yet."),
            (is_old && request.task_end_offsets.is_some(), "TaskEndOffsets are not supported yet."),
            (is_old && has_warmup_tasks, "WarmupTasks are not supported yet."),
            (
                is_static && !self.cluster.has_static_streams_members(),
                "Static membership needs metadata.version 4.4. Raise it with `ottla features upgrade \
                 --release-version 4.4`, or remove group.instance.id.",
            ),
        ];
        match unsupported.into_iter().find(|(is_used, _)| *is_used) {
            Some((_, message)) => Err(Refusal::new(ErrorCode::InvalidRequest, message)),
            None => Ok(()),
        }
    }

    fn leave_streams_group(
        &mut self,
        now: Now,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<(StreamsGroupHeartbeatResponse, Vec<CreatableTopic>), Refusal> {
        let member = &request.member_id;
        self.update_streams_group(now, &request.group_id, None, None, |update| update.leave(request))?;
        let response = StreamsGroupHeartbeatResponse {
            member_id: member.clone(),
            member_epoch: request.member_epoch,
            status: Some(Vec::new()),
            ..StreamsGroupHeartbeatResponse::default()
        };
        Ok((response, Vec::new()))
    }

    fn streams_heartbeat(
        &mut self,
        now: Now,
        context: RequestContext<'_>,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<(StreamsGroupHeartbeatResponse, Vec<CreatableTopic>), Refusal> {
        let id = &request.group_id;
        let is_joining = request.member_epoch == JOINING;
        let new_group = match self.groups.get(id) {
            _ if !is_joining || self.share_groups.contains_key(id) => None,
            None => Some(NewGroup { group: StreamsGroup::new(id.detach()), records: Vec::new() }),
            Some(Group::Classic(classic)) if classic.is_empty() => {
                let mut records = Vec::new();
                self.tombstone_group(id, &mut records);
                Some(NewGroup { group: StreamsGroup::new(id.detach()), records })
            }
            Some(_) => None,
        };
        let answer =
            self.update_streams_group(now, id, new_group, None, |update| update.heartbeat(context, request))?;
        if let Some(group) = self.groups.get_mut(id).and_then(Group::streams_mut) {
            group.note_task_offsets(request);
        }
        Ok(answer)
    }

    /// Runs an update of a streams group. If it is refused, nothing changes.
    fn update_streams_group<T>(
        &mut self,
        now: Now,
        id: &KafkaString,
        new_group: Option<NewGroup>,
        timer: Option<Timer>,
        act: impl FnOnce(&mut StreamsUpdate<'_>) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let known = self.groups.get(id).and_then(Group::streams);
        let group = new_group.as_ref().map(|new_group| &new_group.group).or(known);
        let group = group.ok_or_else(|| self.no_streams_group(id))?;
        let is_delayed = self.timers.is_scheduled(&Timer::StreamsDelay(group.id.clone()));
        let max_size = self.config.streams_group_max_size;
        let mut update =
            StreamsUpdate::new(now, max_size, &*self.cluster, &mut self.topic_hashes, group, is_delayed);
        let result = act(&mut update)?;
        let StreamsUpdate { records, timers, unrecorded_state, .. } = update;
        let mut all = new_group.map(|new_group| new_group.records).unwrap_or_default();
        all.extend(records);
        for change in timers {
            self.change_timer(now, change);
        }
        if let Some(group) = self.groups.get_mut(id).and_then(Group::streams_mut) {
            group.note(unrecorded_state);
        }
        if !all.is_empty() {
            let write = self.writes.begin(all, Completion::Consumer { timer, downgrade: None });
            self.outcome.writes.push(write);
        }
        Ok(result)
    }

    pub(super) fn change_timer(&mut self, now: Now, change: TimerChange) {
        match change {
            TimerChange::StartIfIdle(timer, _) if self.timers.is_scheduled(&timer) => {}
            TimerChange::Start(timer, timeout_ms) | TimerChange::StartIfIdle(timer, timeout_ms) => {
                self.start_timer(now, timer, timeout_ms);
            }
            TimerChange::Stop(timer) => self.timers.cancel(&timer),
        }
    }

    fn no_streams_group(&self, id: &str) -> Refusal {
        let message = match self.groups.contains_key(id) || self.share_groups.contains_key(id) {
            true => format!("Group {id} is not a streams group."),
            false => format!("Streams group {id} not found."),
        };
        Refusal::new(ErrorCode::GroupIdNotFound, message)
    }

    /// Handles a timer of a streams group's member.
    pub(super) fn streams_timed_out(&mut self, now: Now, group: &KafkaString, timer: Timer) {
        // If the group is gone, there is no member to remove.
        let _ = self.update_streams_group(now, group, None, Some(timer.clone()), |update| {
            update.timed_out(&timer);
            Ok(())
        });
    }

    /// Starts the sessions of all members of loaded groups, and the rebalance timeouts of those that must revoke tasks.
    pub(super) fn start_streams_timers(&mut self, now: Now) {
        let mut timers = Vec::new();
        for group in self.streams_groups() {
            let session_ms = self.cluster.streams_group_settings(&group.id).timing.session_timeout_ms;
            for member in group.members() {
                let (group, id) = (group.id.clone(), member.id.clone());
                if member.state == StreamsMemberState::UnrevokedTasks {
                    let timer = Timer::StreamsRevocation(group.clone(), id.clone());
                    timers.push((timer, member.rebalance_timeout_ms));
                }
                timers.push((Timer::StreamsSession(group, id), session_ms));
            }
        }
        timers.into_iter().for_each(|(timer, timeout_ms)| self.start_timer(now, timer, timeout_ms));
    }

    /// Describes streams groups. The caller checks which of them the client may see.
    pub fn handle_streams_group_describe(&mut self, groups: &[KafkaString], token: Token) -> Outcome {
        let describe = |id: &KafkaString| match self.streams_group(id) {
            // The only error that Kafka returns without a message.
            _ if id.is_empty() => {
                DescribedGroup { error_code: ErrorCode::InvalidGroupId.number(), ..DescribedGroup::default() }
            }
            Some(group) => group.described(),
            None => DescribedGroup {
                group_id: id.clone(),
                error_code: ErrorCode::GroupIdNotFound.number(),
                error_message: Some(self.no_streams_group(id).message.into()),
                ..DescribedGroup::default()
            },
        };
        let described = groups.iter().map(describe).collect();
        self.reply(token, Response::StreamsGroupDescribe(described));
        self.take_outcome()
    }

    /// Applies a record of a streams group. It replaces a group that only stores offsets.
    pub(super) fn replay_streams_group(
        &mut self,
        id: &KafkaString,
        key: &GroupKey,
        value: Option<GroupValue>,
    ) {
        match (key, &value) {
            (GroupKey::StreamsGroupMetadata(_), None) => {
                if self.streams_group(id).is_some() {
                    self.remove_group(id);
                }
                return;
            }
            (GroupKey::StreamsGroupMemberMetadata(key), None) => {
                self.cancel_streams_timers(id, &key.member_id);
            }
            _ => {}
        }
        if self.group(id).is_some_and(ClassicGroup::is_simple) {
            self.remove_group(id);
        }
        let has_other = self.share_groups.contains_key(id);
        if value.is_some() && !has_other && !self.groups.contains_key(id) {
            self.groups.insert(id.detach(), Group::Streams(Box::new(StreamsGroup::new(id.detach()))));
        }
        if let Some(group) = self.groups.get_mut(id).and_then(Group::streams_mut) {
            group.replay(key, value);
        }
    }

    pub(super) fn cancel_streams_timers(&mut self, group: &KafkaString, member: &KafkaString) {
        for timer in [Timer::StreamsSession, Timer::StreamsRevocation] {
            self.timers.cancel(&timer(group.clone(), member.clone()));
        }
    }
}

fn validate(request: &StreamsGroupHeartbeatRequest) -> Result<(), Refusal> {
    let invalid = |message: &str| Err(Refusal::new(ErrorCode::InvalidRequest, message));
    let is_empty_list = |tasks: &Option<Vec<_>>| tasks.as_ref().is_some_and(Vec::is_empty);
    let kinds = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    let topology = request.topology.as_ref();
    let mut subtopologies = topology.into_iter().flat_map(|topology| &topology.subtopologies);
    let unsupported = [
        (
            subtopologies.any(|part| !part.source_topic_regex.is_empty()),
            "Regular expressions for source topics are not supported yet.",
        ),
        (is_blank(&request.member_id), "MemberId can't be empty."),
        (is_blank(&request.group_id), "GroupId can't be empty."),
        (request.instance_id.as_ref().is_some_and(|id| is_blank(id)), "InstanceId can't be empty."),
        (request.rack_id.as_ref().is_some_and(|rack| is_blank(rack)), "RackId can't be empty."),
        (
            kinds.iter().any(|tasks| tasks.is_some() != request.active_tasks.is_some()),
            "If one task-type is non-null, all must be non-null.",
        ),
    ];
    if let Some((_, message)) = unsupported.iter().find(|(is_used, _)| *is_used) {
        return invalid(message);
    }
    match request.member_epoch {
        JOINING if request.rebalance_timeout_ms == -1 => {
            return invalid("RebalanceTimeoutMs must be provided in first request.");
        }
        JOINING if !kinds.into_iter().all(is_empty_list) => {
            return invalid("A joining member has no tasks: all lists of tasks must be empty.");
        }
        JOINING => {
            let Some(topology) = topology else {
                return invalid("Topology must be non-null when (re-)joining.");
            };
            let mut changelogs = topology.subtopologies.iter().flat_map(|part| &part.state_changelog_topics);
            if let Some(topic) = changelogs.find(|topic| topic.partitions != 0) {
                let message = format!(
                    "Changelog topic {} must have an undefined partition count, but it is set to {}.",
                    topic.name, topic.partitions
                );
                return Err(Refusal::new(ErrorCode::StreamsInvalidTopology, message));
            }
        }
        AWAY if request.instance_id.is_none() => return invalid("InstanceId can't be null."),
        epoch if epoch < AWAY => return invalid("MemberEpoch must be -2 or higher."),
        _ if topology.is_some() => return invalid("Topology can only be provided when (re-)joining."),
        _ => {}
    }
    Ok(())
}
