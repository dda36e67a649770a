//! ShareGroupHeartbeat.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use ottla_coordinator::Now;
use ottla_wire::api::share_group_heartbeat::{Assignment, TopicPartitions};
use ottla_wire::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use super::assign::{ShareSubscriber, assign};
use super::{ShareGroup, ShareMember};
use crate::cluster::{ClusterView, TopicHashes};
use crate::config::GroupCoordinatorConfig;
use crate::consumer::{Partitions, Refusal};
use crate::outcome::RequestContext;
use crate::record::GroupRecord;

/// The epoch in the request of a joining member.
const JOINING: i32 = 0;

/// An update of a share group. It works on copies and is applied completely or not at all.
pub(crate) struct ShareUpdate<'a> {
    pub(crate) now: Now,
    pub(crate) config: &'a GroupCoordinatorConfig,
    pub(crate) cluster: &'a dyn ClusterView,
    pub(crate) hashes: &'a mut TopicHashes,
    /// The current group; a new one has no members.
    pub(crate) group: &'a ShareGroup,
    /// Records to write as one batch.
    pub(crate) records: Vec<GroupRecord>,
    /// The epoch for which the hash was compared with the topics.
    pub(crate) checked_epoch: Option<i32>,
    /// Partitions whose state the share coordinator has to initialize.
    pub(crate) to_initialize: Partitions,
}

impl<'a> ShareUpdate<'a> {
    /// Handles heartbeats except those of leaving members.
    pub(crate) fn heartbeat(
        &mut self,
        context: RequestContext<'_>,
        request: &ShareGroupHeartbeatRequest,
    ) -> Result<ShareGroupHeartbeatResponse, Refusal> {
        let former = self.former(request)?;
        let mut member = updated(&former, context, request);
        if *former != member {
            self.records.push(self.group.member_record(&member));
        }
        let (epoch, has_risen) = self.next_epoch(&member, member.topics != former.topics);
        let (target_epoch, target) = self.next_target(epoch, &member);
        self.reconcile(&mut member, target_epoch, &target, has_risen);
        self.initialize_states(&member);
        let is_full = request.subscribed_topic_names.is_some();
        let tells_assignment =
            request.member_epoch == JOINING || is_full || member.assigned != former.assigned;
        let timing = self.cluster.share_group_timing(&self.group.id);
        Ok(ShareGroupHeartbeatResponse {
            member_id: Some(member.id.clone()),
            member_epoch: member.epoch,
            heartbeat_interval_ms: timing.heartbeat_interval_ms,
            assignment: tells_assignment.then(|| assignment_of(&member)),
            ..ShareGroupHeartbeatResponse::default()
        })
    }

    /// The member before the request changes it.
    fn former(&self, request: &ShareGroupHeartbeatRequest) -> Result<Cow<'a, ShareMember>, Refusal> {
        let (group, id, epoch) = (self.group, &request.member_id, request.member_epoch);
        let max = self.config.share_group_max_size;
        let known = group.member(id);
        if known.is_none() && group.members().len() >= max {
            let message = format!("group {} has reached its maximum size of {max} members", group.id);
            return Err(Refusal::new(ErrorCode::GroupMaxSizeReached, message));
        }
        match known {
            // The client may have missed the response with the current epoch.
            Some(member) if [JOINING, member.epoch, member.previous_epoch].contains(&epoch) => {
                Ok(Cow::Borrowed(member))
            }
            Some(member) => {
                let message = format!(
                    "member {id} has epoch {}, not {epoch}: abandon all partitions and rejoin",
                    member.epoch
                );
                Err(Refusal::new(ErrorCode::FencedMemberEpoch, message))
            }
            None if epoch == JOINING => {
                tracing::info!(group = %group.id, member = %id, "member joins a share group");
                Ok(Cow::Owned(ShareMember::new(id.detach())))
            }
            None => Err(unknown_member(group, id)),
        }
    }

    /// Removes a member that leaves or whose session has expired.
    pub(crate) fn remove(&mut self, member: &KafkaString) -> Result<(), Refusal> {
        let group = self.group;
        group.member(member).ok_or_else(|| unknown_member(group, member))?;
        self.records.extend(group.member_tombstones(member));
        let others = group.members().filter(|other| other.id != *member);
        let topics: BTreeSet<&KafkaString> = others.flat_map(|other| &other.topics).collect();
        let hash = self.hashes.of_all(self.cluster, topics.into_iter());
        self.records.push(group.epoch_record(group.epoch + 1, hash));
        Ok(())
    }

    /// The group epoch after this request, and whether it has increased.
    fn next_epoch(&mut self, member: &ShareMember, must_rise: bool) -> (i32, bool) {
        let group = self.group;
        let must_rise = must_rise || group.target_epoch >= group.epoch && self.has_unassigned_topics();
        let must_check = group.checked_epoch.is_none_or(|epoch| group.epoch < epoch);
        if !must_rise && !must_check {
            return (group.epoch, false);
        }
        let members = members_with(self.group, member);
        let topics: BTreeSet<KafkaString> =
            members.values().flat_map(|member| &member.topics).cloned().collect();
        let hash = self.hashes.of_all(self.cluster, topics.iter());
        let has_risen = must_rise || hash != group.metadata_hash;
        let epoch = group.epoch + i32::from(has_risen);
        if has_risen {
            self.records.push(group.epoch_record(epoch, hash));
        }
        self.checked_epoch = Some(epoch);
        (epoch, has_risen)
    }

    /// Whether partitions were initialized since the last assignment and have no members yet.
    fn has_unassigned_topics(&self) -> bool {
        let group = self.group;
        let is_subscribed = |topic: Uuid| {
            let name = self.cluster.topic_by_id(topic).map(|topic| topic.name);
            name.is_some_and(|name| group.members().any(|member| member.topics.contains(&name)))
        };
        let is_assigned = |topic: Uuid, partitions: &BTreeSet<i32>| {
            let targets = group.targets.values().filter_map(|target| target.get(&topic));
            let assigned: BTreeSet<i32> = targets.flatten().copied().collect();
            assigned == *partitions
        };
        let initialized = group.initialized();
        initialized.iter().any(|(&topic, partitions)| is_subscribed(topic) && !is_assigned(topic, partitions))
    }

    /// The epoch and the member's part of the target assignment. It is computed anew if the group epoch is newer and the
    /// assignment interval has passed.
    fn next_target(&mut self, epoch: i32, member: &ShareMember) -> (i32, Partitions) {
        let group = self.group;
        let interval_ms = i64::from(self.cluster.share_group_timing(&group.id).assignment_interval_ms);
        let last = group.target_timestamp.0;
        let is_due = last == 0 || self.now.time_of_day.0 >= last.saturating_add(interval_ms);
        if group.target_epoch >= epoch || !is_due {
            return (group.target_epoch, group.targets.get(&member.id).cloned().unwrap_or_default());
        }
        let members = members_with(self.group, member);
        let subscriber = |member: &&ShareMember| ShareSubscriber {
            topics: self.subscribed(member),
            former: group.targets.get(&member.id),
        };
        let subscribers: Vec<ShareSubscriber<'_>> = members.values().map(subscriber).collect();
        let mut own = Partitions::new();
        let mut records = Vec::new();
        for (id, target) in members.keys().zip(assign(&subscribers, &group.initialized())) {
            if group.targets.get(*id) != Some(&target) {
                records.push(group.target_record(id, &target));
            }
            if **id == member.id {
                own = target;
            }
        }
        records.push(group.target_epoch_record(epoch, self.now.time_of_day));
        self.records.extend(records);
        (epoch, own)
    }

    /// The existing topics that a member subscribes to.
    fn subscribed(&self, member: &ShareMember) -> BTreeSet<Uuid> {
        member.topics.iter().filter_map(|name| self.cluster.topic(name)).map(|topic| topic.id).collect()
    }

    /// Gives the member its target assignment at once. Share groups need no revocation, as members share partitions.
    fn reconcile(&mut self, member: &mut ShareMember, epoch: i32, target: &Partitions, has_risen: bool) {
        if member.epoch == epoch && !has_risen {
            return;
        }
        let subscribed = self.subscribed(member);
        let mut next = member.clone();
        next.assigned = target.clone();
        next.assigned.retain(|topic, _| subscribed.contains(topic));
        if next.epoch != epoch {
            next.previous_epoch = std::mem::replace(&mut next.epoch, epoch);
        }
        if next != *member {
            self.records.push(self.group.assignment_record(&next));
            *member = next;
        }
    }

    /// Requests the initialization of subscribed partitions without a state.
    fn initialize_states(&mut self, member: &ShareMember) {
        let members = members_with(self.group, member);
        let topics: BTreeSet<&KafkaString> = members.values().flat_map(|member| &member.topics).collect();
        let retry_ms = self.config.share_initialize_retry_interval_ms;
        let states = &self.group.states;
        let missing = states.missing(self.cluster, topics.into_iter(), self.now.time_of_day, retry_ms);
        if !missing.is_empty() {
            let mut states = states.clone();
            states.begin_initializing(self.cluster, &missing);
            self.records.push(self.group.states_record(&states));
            self.to_initialize = missing;
        }
    }
}

/// All members, with the changes of this request.
fn members_with<'m>(
    group: &'m ShareGroup,
    member: &'m ShareMember,
) -> BTreeMap<&'m KafkaString, &'m ShareMember> {
    group.members().chain([member]).map(|member| (&member.id, member)).collect()
}

fn unknown_member(group: &ShareGroup, member: &str) -> Refusal {
    let message = format!("Member {member} is not a member of group {}.", group.id);
    Refusal::new(ErrorCode::UnknownMemberId, message)
}

/// The member with the values of the request; omitted ones stay.
fn updated(
    former: &ShareMember,
    context: RequestContext<'_>,
    request: &ShareGroupHeartbeatRequest,
) -> ShareMember {
    let mut member = former.clone();
    member.rack_id = request.rack_id.as_ref().map(KafkaString::detach).or(member.rack_id);
    if let Some(topics) = &request.subscribed_topic_names {
        member.topics = topics.iter().map(KafkaString::detach).collect();
    }
    member.client_id = context.client_id.into();
    member.client_host = context.client_host.into();
    member
}

fn assignment_of(member: &ShareMember) -> Assignment {
    let topic = |(&topic_id, partitions): (&Uuid, &BTreeSet<i32>)| TopicPartitions {
        topic_id,
        partitions: partitions.iter().copied().collect(),
        ..TopicPartitions::default()
    };
    Assignment { topic_partitions: member.assigned.iter().map(topic).collect(), ..Assignment::default() }
}
