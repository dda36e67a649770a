//! StreamsGroupHeartbeat.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_coordinator::Now;
use ottla_wire::api::create_topics::CreatableTopic;
use ottla_wire::api::streams_group_heartbeat::{RequestTaskIds, Status};
use ottla_wire::group::streams_group_topology::StreamsGroupTopologyValue;
use ottla_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use ottla_wire::{ErrorCode, KafkaString};

use super::assign::{Worker, assign};
use super::reconcile::Reconciliation;
use super::records::stored_topology;
use super::tasks::{Tasks, read, written};
use super::topology::{ConfiguredTopology, StatusCode, configure, required_topics};
use super::{AWAY, GroupEpoch, StreamsGroup, StreamsMember, StreamsMemberState};
use crate::cluster::{ClusterView, StreamsGroupSettings, TopicHashes};
use crate::consumer::{Refusal, TimerChange};
use crate::outcome::RequestContext;
use crate::record::GroupRecord;
use crate::timer::Timer;

/// The epoch in the request of a joining member.
const JOINING: i32 = 0;
/// The only configuration of the assignor.
const STANDBY_REPLICAS: &str = "num.standby.replicas";

/// State of a group that records do not store.
#[derive(Debug, Clone)]
pub(crate) struct UnrecordedState {
    configured: Option<Arc<ConfiguredTopology>>,
    checked_epoch: Option<i32>,
    endpoint_epoch: i32,
    shutdown_requester: Option<KafkaString>,
}

impl StreamsGroup {
    fn unrecorded_state(&self) -> UnrecordedState {
        UnrecordedState {
            configured: self.configured.clone(),
            checked_epoch: self.checked_epoch,
            endpoint_epoch: self.endpoint_epoch,
            shutdown_requester: self.shutdown_requester.clone(),
        }
    }

    pub(crate) fn note(&mut self, unrecorded_state: UnrecordedState) {
        self.configured = unrecorded_state.configured;
        self.checked_epoch = unrecorded_state.checked_epoch;
        self.endpoint_epoch = unrecorded_state.endpoint_epoch;
        self.shutdown_requester = unrecorded_state.shutdown_requester;
    }
}

/// An update of a streams group. It works on copies and is applied completely or not at all.
pub(crate) struct StreamsUpdate<'a> {
    pub(crate) now: Now,
    pub(crate) max_size: usize,
    pub(crate) cluster: &'a dyn ClusterView,
    pub(crate) hashes: &'a mut TopicHashes,
    /// The current group; a new one has no members.
    pub(crate) group: &'a StreamsGroup,
    pub(crate) settings: StreamsGroupSettings,
    /// Whether the initial delay of the group is running, in which no tasks are assigned.
    pub(crate) is_delayed: bool,
    /// Records to write as one batch.
    pub(crate) records: Vec<GroupRecord>,
    pub(crate) timers: Vec<TimerChange>,
    pub(crate) unrecorded_state: UnrecordedState,
    status: Vec<Status>,
    /// The static member whose place a joining one takes. `group` still has it.
    replaced: Option<&'a StreamsMember>,
}

impl<'a> StreamsUpdate<'a> {
    /// First version of the request that may have an instance id, offsets of tasks, and warm-up tasks.
    pub(crate) const TASK_OFFSETS_VERSION: i16 = 1;

    pub(crate) fn new(
        now: Now,
        max_size: usize,
        cluster: &'a dyn ClusterView,
        hashes: &'a mut TopicHashes,
        group: &'a StreamsGroup,
        is_delayed: bool,
    ) -> Self {
        Self {
            now,
            max_size,
            cluster,
            hashes,
            group,
            settings: cluster.streams_group_settings(&group.id),
            is_delayed,
            records: Vec::new(),
            timers: Vec::new(),
            unrecorded_state: group.unrecorded_state(),
            status: Vec::new(),
            replaced: None,
        }
    }

    /// Handles heartbeats except those of leaving members. Also returns the internal topics to create.
    pub(crate) fn heartbeat(
        &mut self,
        context: RequestContext<'_>,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<(StreamsGroupHeartbeatResponse, Vec<CreatableTopic>), Refusal> {
        let reported = reported(request);
        let former = match self.returning(request)? {
            Some(returning) => Cow::Owned(returning),
            None => self.former(request, reported.as_ref())?,
        };
        let mut member = former.updated(context, request);
        let is_new = self.group.member(&member.id).is_none() && self.replaced.is_none();
        let has_changed = *former != member || is_new;
        if has_changed {
            self.records.push(self.group.member_record(&member));
        }
        let topology = self.topology(request)?;
        if member.topology_epoch < topology.epoch {
            let detail = format!(
                "The member's topology epoch {} is behind the group's topology epoch {}.",
                member.topology_epoch, topology.epoch
            );
            self.status(StatusCode::StaleTopology, detail);
        }
        let epoch = self.next_epoch(&topology, has_changed)?;
        let configured = self.unrecorded_state.configured.clone().unwrap_or_default();
        if configured.problem.is_none() {
            check_tasks(&configured, request)?;
        }
        self.delay_first_assignment();
        let (target_epoch, target) = self.next_target(&epoch, &configured, &member);
        self.reconcile(&mut member, target_epoch, &target, reported.as_ref())?;
        self.start_session(&member.id);
        let mut response = self.response(request, &former, &member, &topology, &configured);
        if context.api_version >= Self::TASK_OFFSETS_VERSION {
            response.task_offset_interval_ms = self.settings.task_offset_interval_ms;
            response.acceptable_recovery_lag = self.settings.acceptable_recovery_lag;
        }
        Ok((response, configured.missing.clone()))
    }

    /// If a static member joins again after a restart: the member that it was, under its new id. Checks the instance id of
    /// other requests.
    fn returning(
        &mut self,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<Option<StreamsMember>, Refusal> {
        let group = self.group;
        let Some(instance_id) = &request.instance_id else { return Ok(None) };
        if request.member_epoch != JOINING {
            return self.check_instance(instance_id, &request.member_id).map(|_| None);
        }
        let Some(known) = group.static_member(instance_id) else { return Ok(None) };
        let has_same_id = known.id == request.member_id;
        if known.epoch != AWAY {
            let message = format!("member {} still uses the instance id {instance_id}", known.id);
            return if has_same_id {
                Ok(None)
            } else {
                Err(Refusal::new(ErrorCode::UnreleasedInstanceId, message))
            };
        }
        let member =
            StreamsMember { id: request.member_id.detach(), epoch: 0, previous_epoch: 0, ..known.clone() };
        if !has_same_id {
            self.records.extend(group.member_tombstones(&known.id));
            self.records.extend([
                group.member_record(&member),
                group.target_record(&member.id, &group.targets.get(&known.id).cloned().unwrap_or_default()),
                group.assignment_record(&member),
            ]);
            self.replaced = Some(known);
        }
        Ok(Some(member))
    }

    /// The static member with this instance id, which must have this member id.
    fn check_instance(
        &self,
        instance_id: &KafkaString,
        id: &KafkaString,
    ) -> Result<&'a StreamsMember, Refusal> {
        let group = self.group;
        match group.static_member(instance_id) {
            Some(member) if member.id == *id => Ok(member),
            Some(member) => {
                let message =
                    format!("the instance id {instance_id} belongs to member {}, not to {id}", member.id);
                Err(Refusal::new(ErrorCode::FencedInstanceId, message))
            }
            None => Err(Refusal::new(
                ErrorCode::UnknownMemberId,
                format!("Instance id {instance_id} is unknown."),
            )),
        }
    }

    /// The members of the group before this heartbeat, without a replaced one.
    fn members(&self) -> impl Iterator<Item = &'a StreamsMember> + use<'a> {
        let (group, replaced) = (self.group, self.replaced.map(|member| &member.id));
        group.members().filter(move |member| Some(&member.id) != replaced)
    }

    /// The member before the request changes it.
    fn former(
        &self,
        request: &StreamsGroupHeartbeatRequest,
        reported: Option<&Tasks>,
    ) -> Result<Cow<'a, StreamsMember>, Refusal> {
        let (group, id, epoch) = (self.group, &request.member_id, request.member_epoch);
        let Some(member) = group.member(id) else {
            if epoch != JOINING {
                return Err(self.unknown_member(id));
            }
            if group.members().len() >= self.max_size {
                let message =
                    format!("group {} has reached its maximum size of {} members", group.id, self.max_size);
                return Err(Refusal::new(ErrorCode::GroupMaxSizeReached, message));
            }
            tracing::info!(group = %group.id, member = %id, "member joins a streams group");
            return Ok(Cow::Owned(StreamsMember::new(id.detach())));
        };
        // The client may have missed the response with the current epoch.
        let has_lost_answer = || {
            epoch == member.previous_epoch
                && epoch < member.epoch
                && reported.is_some_and(|reported| reported.is_within(&member.assigned))
        };
        if epoch == JOINING || epoch == member.epoch || has_lost_answer() {
            return Ok(Cow::Borrowed(member));
        }
        let message =
            format!("member {id} has epoch {}, not {epoch}: abandon all tasks and rejoin", member.epoch);
        Err(Refusal::new(ErrorCode::FencedMemberEpoch, message))
    }

    fn unknown_member(&self, member: &str) -> Refusal {
        let message = format!("Member {member} is not a member of group {}.", self.group.id);
        Refusal::new(ErrorCode::UnknownMemberId, message)
    }

    /// The topology of the group. The first member sends it; all others must have the same or an older one.
    fn topology(
        &mut self,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<Cow<'a, StreamsGroupTopologyValue>, Refusal> {
        let brought = request.topology.as_ref().map(stored_topology);
        match (&self.group.topology, brought) {
            (Some(known), Some(brought)) if known.epoch <= brought.epoch && *known != brought => {
                let message = "Topology updates are not supported yet.";
                Err(Refusal::new(ErrorCode::InvalidRequest, message))
            }
            (Some(known), _) => Ok(Cow::Borrowed(known)),
            (None, Some(brought)) => {
                self.records.push(self.group.topology_record(brought.clone()));
                Ok(Cow::Owned(brought))
            }
            (None, None) => {
                let message = format!("group {} has no topology: rejoin the group", self.group.id);
                Err(Refusal::new(ErrorCode::FencedMemberEpoch, message))
            }
        }
    }

    /// The group epoch after this request. Also checks whether the topology can run with the existing topics.
    fn next_epoch(
        &mut self,
        topology: &StreamsGroupTopologyValue,
        mut must_rise: bool,
    ) -> Result<GroupEpoch, Refusal> {
        let group = self.group;
        let mut epoch = group.epoch.clone();
        let must_check = group.checked_epoch.is_none_or(|checked| epoch.number < checked);
        if must_check || group.configured.is_none() {
            let hash = self.hashes.of_all(self.cluster, required_topics(topology).into_iter());
            must_rise |= hash != epoch.metadata_hash;
            if hash != epoch.metadata_hash || group.configured.is_none() {
                self.unrecorded_state.configured = Some(Arc::new(configure(topology, self.cluster)?));
            }
            epoch.metadata_hash = hash;
        }
        let is_ready =
            self.unrecorded_state.configured.as_ref().is_some_and(|configured| configured.problem.is_none());
        epoch.validated_topology_epoch = if is_ready { topology.epoch } else { -1 };
        let replicas = self.settings.standby_replicas.to_string();
        epoch.assignment_configs =
            BTreeMap::from([(KafkaString::from_static(STANDBY_REPLICAS), replicas.into())]);
        if must_rise || epoch != group.epoch {
            epoch.number += 1;
            self.records.push(group.epoch_record(&epoch));
        }
        self.unrecorded_state.checked_epoch = Some(epoch.number);
        Ok(epoch)
    }

    /// Delays the first assignment of a new group, so that tasks need not move when more members join.
    fn delay_first_assignment(&mut self) {
        if self.group.is_empty() && !self.is_delayed && self.settings.initial_delay_ms > 0 {
            let timer = Timer::StreamsDelay(self.group.id.clone());
            self.timers.push(TimerChange::Start(timer, self.settings.initial_delay_ms));
            self.is_delayed = true;
        }
    }

    /// The epoch and the member's part of the target assignment. It is computed anew if the group epoch is newer and the
    /// assignment interval has passed.
    fn next_target(
        &mut self,
        epoch: &GroupEpoch,
        configured: &ConfiguredTopology,
        member: &StreamsMember,
    ) -> (i32, Tasks) {
        let group = self.group;
        if self.is_delayed {
            let detail = "Assignment delayed due to the configured initial rebalance delay.";
            self.status(StatusCode::AssignmentDelayed, detail);
            return (group.target_epoch, Tasks::default());
        }
        let last = group.target_timestamp.0;
        let interval_ms = i64::from(self.settings.timing.assignment_interval_ms);
        let is_due = last == 0 || self.now.time_of_day.0 >= last.saturating_add(interval_ms);
        let must_assign = group.target_epoch < epoch.number;
        if must_assign && !is_due {
            let detail = "Assignment delayed due to the configured assignment interval.";
            self.status(StatusCode::AssignmentDelayed, detail);
        }
        let replaced = self.replaced;
        let target_of = |id: &KafkaString| {
            group.targets.get(replaced.filter(|_| *id == member.id).map_or(id, |replaced| &replaced.id))
        };
        if !must_assign || !is_due {
            return (group.target_epoch, target_of(&member.id).cloned().unwrap_or_default());
        }
        let members: BTreeMap<&KafkaString, &StreamsMember> =
            self.members().chain([member]).map(|member| (&member.id, member)).collect();
        let workers: Vec<Worker<'_>> = members
            .values()
            .map(|member| Worker { process: &member.process_id, former: target_of(&member.id) })
            .collect();
        let subtopologies = match configured.problem {
            None => &configured.subtopologies,
            Some(_) => &BTreeMap::new(),
        };
        let replicas = usize::try_from(self.settings.standby_replicas).unwrap_or_default();
        let mut own = Tasks::default();
        for (id, target) in members.keys().zip(assign(&workers, subtopologies, replicas)) {
            if target_of(id) != Some(&target) {
                self.records.push(group.target_record(id, &target));
            }
            if **id == member.id {
                own = target;
            }
        }
        self.records.push(group.target_epoch_record(epoch.number, self.now.time_of_day));
        (epoch.number, own)
    }

    fn reconcile(
        &mut self,
        member: &mut StreamsMember,
        target_epoch: i32,
        target: &Tasks,
        reported: Option<&Tasks>,
    ) -> Result<(), Refusal> {
        if member.is_reconciled_to(target_epoch) {
            return Ok(());
        }
        let members = self.members().collect();
        let next = Reconciliation { members, target_epoch, target, reported }.next(member)?;
        if next != *member {
            self.records.push(self.group.assignment_record(&next));
            let timer = Timer::StreamsRevocation(self.group.id.clone(), next.id.clone());
            self.timers.push(match next.state {
                StreamsMemberState::UnrevokedTasks => TimerChange::Start(timer, next.rebalance_timeout_ms),
                _ => TimerChange::Stop(timer),
            });
            *member = next;
        }
        Ok(())
    }

    fn start_session(&mut self, member: &KafkaString) {
        let timer = Timer::StreamsSession(self.group.id.clone(), member.clone());
        self.timers.push(TimerChange::Start(timer, self.settings.timing.session_timeout_ms));
    }

    fn response(
        &mut self,
        request: &StreamsGroupHeartbeatRequest,
        former: &StreamsMember,
        member: &StreamsMember,
        topology: &StreamsGroupTopologyValue,
        configured: &ConfiguredTopology,
    ) -> StreamsGroupHeartbeatResponse {
        let unrecorded_state = &mut self.unrecorded_state;
        if request.shutdown_application {
            unrecorded_state.shutdown_requester.get_or_insert_with(|| member.id.clone());
        }
        let mut response = StreamsGroupHeartbeatResponse {
            member_id: member.id.clone(),
            member_epoch: member.epoch,
            heartbeat_interval_ms: self.settings.timing.heartbeat_interval_ms,
            ..StreamsGroupHeartbeatResponse::default()
        };
        if request.member_epoch == JOINING || member.assigned != former.assigned {
            response.active_tasks = Some(written(&member.assigned.active));
            response.standby_tasks = Some(written(&member.assigned.standby));
            response.warmup_tasks = Some(written(&member.assigned.warmup));
            unrecorded_state.endpoint_epoch += i32::from(member.endpoint.is_some());
        }
        if unrecorded_state.endpoint_epoch != request.endpoint_information_epoch {
            let endpoints = self.group.endpoints(member, topology, self.cluster);
            response.partitions_by_user_endpoint = Some(endpoints);
        }
        // A group that this heartbeat creates starts at 0 again.
        let is_known = !self.group.is_empty();
        response.endpoint_information_epoch = if is_known { unrecorded_state.endpoint_epoch } else { 0 };
        let requester = unrecorded_state.shutdown_requester.clone();
        if let Some(problem) = &configured.problem {
            self.status(problem.code, problem.detail.as_str());
        }
        if let Some(requester) = requester {
            let detail = format!(
                "Streams group member {requester} encountered a fatal error and requested a shutdown for the entire application."
            );
            self.status(StatusCode::ShutdownApplication, detail);
        }
        response.status = Some(std::mem::take(&mut self.status));
        response
    }

    fn status(&mut self, code: StatusCode, detail: impl Into<KafkaString>) {
        let status = Status { status_code: code as i8, status_detail: detail.into(), ..Status::default() };
        self.status.push(status);
    }

    /// Removes a member that leaves. It may ask the whole application to shut down.
    /// A static member that leaves for a restart keeps its tasks until its session ends.
    pub(crate) fn leave(&mut self, request: &StreamsGroupHeartbeatRequest) -> Result<(), Refusal> {
        let member = &request.member_id;
        let instance =
            request.instance_id.as_ref().map(|instance_id| self.check_instance(instance_id, member));
        match instance.transpose()? {
            Some(known) if request.member_epoch == AWAY => {
                self.records.push(self.group.assignment_record(&known.away()))
            }
            _ => self.remove(member)?,
        }
        if request.shutdown_application {
            self.unrecorded_state.shutdown_requester.get_or_insert_with(|| member.detach());
        }
        Ok(())
    }

    /// Handles a timer of a member: removes the member if the timer's reason still applies.
    pub(crate) fn timed_out(&mut self, timer: &Timer) {
        let (id, reason) = match timer {
            Timer::StreamsSession(_, member) => (member, "its session timed out"),
            Timer::StreamsRevocation(_, member) => (member, "it did not revoke its tasks in time"),
            _ => return,
        };
        let Some(member) = self.group.member(id) else { return };
        let is_void = matches!(timer, Timer::StreamsRevocation(..))
            && member.state != StreamsMemberState::UnrevokedTasks;
        if !is_void {
            tracing::info!(group = %self.group.id, member = %id, reason, "member of a streams group is removed");
            // The member exists, as checked above.
            let _ = self.remove(id);
        }
    }

    fn remove(&mut self, member: &KafkaString) -> Result<(), Refusal> {
        let group = self.group;
        group.member(member).ok_or_else(|| self.unknown_member(member))?;
        self.records.extend(group.member_tombstones(member));
        let epoch = GroupEpoch { number: group.epoch.number + 1, ..group.epoch.clone() };
        self.records.push(group.epoch_record(&epoch));
        Ok(())
    }
}

/// The tasks that the client reports as owned; none if it sent no list.
fn reported(request: &StreamsGroupHeartbeatRequest) -> Option<Tasks> {
    Some(Tasks {
        active: read(request.active_tasks.as_ref()?),
        standby: read(request.standby_tasks.as_ref()?),
        warmup: read(request.warmup_tasks.as_ref()?),
    })
}

/// Checks that the reported tasks can exist in the topology.
fn check_tasks(
    configured: &ConfiguredTopology,
    request: &StreamsGroupHeartbeatRequest,
) -> Result<(), Refusal> {
    let kinds = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    for RequestTaskIds { subtopology_id: id, partitions, .. } in kinds.into_iter().flatten().flatten() {
        let invalid = |message: String| Err(Refusal::new(ErrorCode::InvalidRequest, message));
        let Some(subtopology) = configured.subtopologies.get(id) else {
            return invalid(format!("Subtopology {id} does not exist in the topology."));
        };
        let tasks = subtopology.tasks;
        if let Some(partition) = partitions.iter().find(|partition| !(0..tasks).contains(*partition)) {
            return invalid(format!(
                "Task {partition} for subtopology {id} is invalid. Number of tasks for this subtopology: {tasks}"
            ));
        }
    }
    Ok(())
}
