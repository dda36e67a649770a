//! ConsumerGroupHeartbeat.

use std::borrow::Cow;
use std::collections::BTreeSet;

use ottla_wire::api::consumer_group_heartbeat::{Assignment, ResponseTopicPartitions};
use ottla_wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use ottla_wire::{ErrorCode, KafkaString};

use super::{AWAY, ConsumerMember, ConsumerUpdate, Refusal};
use crate::outcome::RequestContext;

/// The epoch in the request of a joining member.
pub(crate) const JOINING: i32 = 0;
/// In a request, the value of a number that has not changed.
pub(super) const UNCHANGED: i32 = -1;

/// The member that sent a request, before the request changes it.
#[derive(Debug)]
pub(super) struct RequestingMember<'a> {
    pub(super) former: Cow<'a, ConsumerMember>,
    /// The static member that it replaces.
    pub(super) replaced: Option<&'a KafkaString>,
}

impl<'a> ConsumerUpdate<'a> {
    /// Handles heartbeats except those of leaving members. `member_id` is the client's or, if it sent none, a new one.
    pub(crate) fn heartbeat(
        &mut self,
        context: RequestContext<'_>,
        request: &ConsumerGroupHeartbeatRequest,
        member_id: &KafkaString,
    ) -> Result<ConsumerGroupHeartbeatResponse, Refusal> {
        let joins = request.member_epoch == JOINING;
        let instance_id = request.instance_id.as_ref();
        self.check_room(member_id, instance_id)?;
        let requester = match instance_id {
            None => self.dynamic_member(request, member_id)?,
            Some(instance_id) => self.static_member(request, member_id, instance_id)?,
        };
        let mut member = updated(&requester.former, context, request);
        let reported = request.topic_partitions.as_deref();
        self.advance_group(&requester, &mut member, reported)?;
        let timing = self.cluster.consumer_group_timing(&self.group.id);
        self.start_session(&member.id, timing.session_timeout_ms);
        let names_topics =
            request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some();
        let is_full = request.rebalance_timeout_ms != UNCHANGED && names_topics && reported.is_some();
        let tells_assignment = joins || is_full || member.assigned != requester.former.assigned;
        Ok(ConsumerGroupHeartbeatResponse {
            member_id: Some(member.id.clone()),
            member_epoch: member.epoch,
            heartbeat_interval_ms: timing.heartbeat_interval_ms,
            assignment: tells_assignment.then(|| assignment_of(&member)),
            ..ConsumerGroupHeartbeatResponse::default()
        })
    }

    /// Checks that the member is in the group already or that there is room for it.
    pub(super) fn check_room(
        &self,
        member_id: &KafkaString,
        instance_id: Option<&KafkaString>,
    ) -> Result<(), Refusal> {
        let max = self.config.consumer_group_max_size;
        let has_place = self.group.member(member_id).is_some()
            || instance_id.is_some_and(|instance_id| self.group.static_member(instance_id).is_some());
        if has_place || self.group.members().len() < max {
            return Ok(());
        }
        let message = format!("group {} has reached its maximum size of {max} members", self.group.id);
        Err(Refusal::new(ErrorCode::GroupMaxSizeReached, message))
    }

    fn dynamic_member(
        &self,
        request: &ConsumerGroupHeartbeatRequest,
        member_id: &KafkaString,
    ) -> Result<RequestingMember<'a>, Refusal> {
        let former = match self.group.member(member_id) {
            Some(member) => {
                self.check_epoch(member, request)?;
                Cow::Borrowed(member)
            }
            None if request.member_epoch == JOINING => {
                tracing::info!(group = %self.group.id, member = %member_id, "consumer joins");
                Cow::Owned(ConsumerMember::new(member_id.detach()))
            }
            None => return Err(self.unknown_member(member_id)),
        };
        Ok(RequestingMember { former, replaced: None })
    }

    fn static_member(
        &mut self,
        request: &ConsumerGroupHeartbeatRequest,
        member_id: &KafkaString,
        instance_id: &KafkaString,
    ) -> Result<RequestingMember<'a>, Refusal> {
        let known = self.group.static_member(instance_id);
        if request.member_epoch != JOINING {
            let known = known.ok_or_else(|| self.unknown_instance(instance_id))?;
            self.check_instance(known, member_id, instance_id)?;
            self.check_epoch(known, request)?;
            return Ok(RequestingMember { former: Cow::Borrowed(known), replaced: None });
        }
        if let Some(known) = known.filter(|known| !known.is_classic() && known.epoch != AWAY) {
            let message = format!("instance id {instance_id} is in use by member {}", known.id);
            return Err(Refusal::new(ErrorCode::UnreleasedInstanceId, message));
        }
        Ok(self.join_static(known, member_id, instance_id))
    }

    /// A static member joins. It takes over the state of the member with the same instance id.
    pub(super) fn join_static(
        &mut self,
        known: Option<&'a ConsumerMember>,
        member_id: &KafkaString,
        instance_id: &KafkaString,
    ) -> RequestingMember<'a> {
        let group = self.group;
        tracing::info!(group = %group.id, member = %member_id, %instance_id, "static consumer joins");
        let Some(known) = known else {
            let former = match group.member(member_id) {
                Some(member) => Cow::Borrowed(member),
                None => Cow::Owned(ConsumerMember::new(member_id.detach())),
            };
            return RequestingMember { former, replaced: None };
        };
        let member = ConsumerMember { id: member_id.detach(), epoch: 0, previous_epoch: 0, ..known.clone() };
        if known.id == member.id {
            self.plan.records.push(group.assignment_record(&member));
            return RequestingMember { former: Cow::Owned(member), replaced: None };
        }
        let target = group.target(&known.id).cloned().unwrap_or_default();
        self.plan.records.extend(group.member_tombstones(&known.id));
        self.plan.records.extend([
            group.member_record(&member),
            group.target_record(&member.id, &target),
            group.assignment_record(&member),
        ]);
        RequestingMember { former: Cow::Owned(member), replaced: Some(&known.id) }
    }

    /// Checks the epoch of a request. The previous epoch is accepted if the client may have missed the last response and owns no
    /// partition that it had to revoke for it.
    fn check_epoch(
        &self,
        member: &ConsumerMember,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<(), Refusal> {
        let epoch = request.member_epoch;
        let has_lost_answer = || {
            epoch == member.previous_epoch
                && epoch < member.epoch
                && request
                    .topic_partitions
                    .as_ref()
                    .is_some_and(|reported| member.assigned.includes(reported))
        };
        if epoch == JOINING || epoch == member.epoch || has_lost_answer() {
            return Ok(());
        }
        let message = format!(
            "member {} has epoch {}, not {epoch}: abandon all partitions and rejoin",
            member.id, member.epoch
        );
        Err(Refusal::new(ErrorCode::FencedMemberEpoch, message))
    }

    pub(super) fn unknown_instance(&self, instance_id: &str) -> Refusal {
        let message = format!("there is no instance {instance_id} in group {}", self.group.id);
        Refusal::new(ErrorCode::UnknownMemberId, message)
    }

    pub(super) fn check_instance(
        &self,
        known: &ConsumerMember,
        member_id: &KafkaString,
        instance_id: &KafkaString,
    ) -> Result<(), Refusal> {
        if known.id == *member_id {
            return Ok(());
        }
        tracing::info!(group = %self.group.id, member = %member_id, %instance_id, by = %known.id, "member is fenced");
        let message = format!("member {} has taken over instance id {instance_id}", known.id);
        Err(Refusal::new(ErrorCode::FencedInstanceId, message))
    }
}

/// The member with the values of the request; omitted ones stay.
fn updated(
    former: &ConsumerMember,
    context: RequestContext<'_>,
    request: &ConsumerGroupHeartbeatRequest,
) -> ConsumerMember {
    let mut member = former.clone();
    let copied = |text: &Option<KafkaString>| text.as_ref().map(KafkaString::detach);
    member.instance_id = copied(&request.instance_id).or(member.instance_id);
    member.rack_id = copied(&request.rack_id).or(member.rack_id);
    member.assignor = copied(&request.server_assignor).or(member.assignor);
    member.expression = copied(&request.subscribed_topic_regex).unwrap_or(member.expression);
    if let Some(topics) = &request.subscribed_topic_names {
        member.topics = topics.iter().map(KafkaString::detach).collect::<BTreeSet<_>>();
    }
    if request.rebalance_timeout_ms != UNCHANGED {
        member.rebalance_timeout_ms = request.rebalance_timeout_ms;
    }
    set_client(&mut member, context);
    member.classic = None;
    member
}

/// Updates the client's id and address.
pub(super) fn set_client(member: &mut ConsumerMember, context: RequestContext<'_>) {
    if member.client_id != context.client_id {
        member.client_id = context.client_id.into();
    }
    if member.client_host != context.client_host {
        member.client_host = context.client_host.into();
    }
}

fn assignment_of(member: &ConsumerMember) -> Assignment {
    let topics = member.assigned.by_topic().map(|(topic_id, partitions)| ResponseTopicPartitions {
        topic_id,
        partitions,
        ..ResponseTopicPartitions::default()
    });
    Assignment { topic_partitions: topics.collect(), ..Assignment::default() }
}
