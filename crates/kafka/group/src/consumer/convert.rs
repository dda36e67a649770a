//! Online migration between classic and consumer groups.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ottla_wire::api::consumer_group_heartbeat::RequestTopicPartitions;
use ottla_wire::group::consumer_group_member_metadata::{ClassicMemberMetadata, ClassicProtocol};
use ottla_wire::{ErrorCode, KafkaString};

use super::heartbeat::RequestingMember;
use super::resolve::ExpressionChange;
use super::{ConsumerGroup, ConsumerMember, ConsumerUpdate, OwnedPartitions, Partitions, Refusal};
use crate::classic::{
    CONSUMER_PROTOCOL_TYPE, ClassicGroup, ClassicGroupState, Member, Protocol, read_assignment,
    read_subscription, write_assignment,
};
use crate::cluster::{ClusterView, TopicHashes};
use crate::config::GroupCoordinatorConfig;
use crate::record::GroupRecord;

/// A classic group converted into a consumer group.
#[derive(Debug)]
pub(crate) struct Upgrade {
    pub(crate) group: ConsumerGroup,
    /// The records that create the consumer group; the ones that delete the classic group come first.
    pub(crate) records: Vec<GroupRecord>,
}

/// A consumer group converted into a classic group.
#[derive(Debug)]
pub(crate) struct Downgrade {
    pub(crate) group: ClassicGroup,
    /// Why its members must rebalance; none if they can continue.
    pub(crate) rebalance: Option<&'static str>,
}

impl Upgrade {
    /// Converts a classic group. Its members keep their assignments and continue with the classic protocol.
    ///
    /// # Errors
    /// If the migration is not allowed, or the group has properties that a consumer group cannot have.
    pub(crate) fn new(
        classic: &ClassicGroup,
        config: &GroupCoordinatorConfig,
        cluster: &dyn ClusterView,
        hashes: &mut TopicHashes,
    ) -> Result<Self, Refusal> {
        let refuse = |reason: &str| {
            let message = format!("classic group {} cannot become a consumer group: {reason}", classic.id);
            tracing::info!(group = %classic.id, reason, "classic group is not converted to a consumer group");
            Refusal::new(ErrorCode::GroupIdNotFound, message)
        };
        if !config.consumer_group_migration_policy.allows_upgrade() {
            return Err(refuse("`group.consumer.migration.policy` does not allow it"));
        }
        if !classic.uses_consumer_protocol() {
            return Err(refuse("its members are not consumers"));
        }
        if classic.members().len() > config.consumer_group_max_size {
            return Err(refuse("it has more members than `group.consumer.max.size` allows"));
        }
        let mut group = ConsumerGroup::new(classic.id.clone());
        (group.epoch, group.target_epoch) = (classic.generation, classic.generation);
        let protocol = classic.protocol_name.clone().unwrap_or_else(|| classic.select_protocol());
        for known in classic.members() {
            let subscription = read_subscription(&known.metadata(&protocol));
            let subscription = subscription.ok_or_else(|| refuse("a subscription cannot be read"))?;
            let assigned = match known.assignment.is_empty() {
                true => Partitions::new(),
                false => {
                    let assignment = read_assignment(&known.assignment);
                    let assignment = assignment.ok_or_else(|| refuse("an assignment cannot be read"))?;
                    if assignment.user_data.is_some_and(|data| !data.is_empty()) {
                        return Err(refuse("data of a custom assignor would be lost"));
                    }
                    let named = assignment.assigned_partitions.into_iter();
                    let known =
                        named.filter_map(|named| Some((cluster.topic(&named.topic)?.id, named.partitions)));
                    known.map(|(topic, partitions)| (topic, partitions.into_iter().collect())).collect()
                }
            };
            let member = ConsumerMember {
                epoch: classic.generation,
                previous_epoch: classic.generation,
                instance_id: known.instance_id.clone(),
                rack_id: subscription.rack_id.filter(|rack| !rack.is_empty()),
                rebalance_timeout_ms: known.rebalance_timeout_ms,
                client_id: known.client_id.clone(),
                client_host: known.client_host.clone(),
                topics: subscription.topics.into_iter().collect(),
                assigned: OwnedPartitions::given(&assigned, classic.generation),
                classic: Some(classic_metadata(known)),
                ..ConsumerMember::new(known.id.clone())
            };
            group.adopt(member, assigned);
        }
        group.metadata_hash = hashes.of_all(cluster, group.subscriptions.topics());
        let records = group.all_records();
        Ok(Self { group, records })
    }
}

fn classic_metadata(member: &Member) -> ClassicMemberMetadata {
    let protocols = member.protocols.iter().map(|protocol| ClassicProtocol {
        name: protocol.name.clone(),
        metadata: protocol.metadata.clone(),
        ..ClassicProtocol::default()
    });
    ClassicMemberMetadata {
        session_timeout_ms: member.session_timeout_ms,
        supported_protocols: protocols.collect(),
        ..ClassicMemberMetadata::default()
    }
}

impl ConsumerUpdate<'_> {
    /// Converts the group into a classic one if that is allowed and all members except the leaving ones are classic. Returns
    /// whether it was converted.
    pub(super) fn downgrade_without(&mut self, leaving: &BTreeSet<KafkaString>) -> bool {
        let is_classic = |id: &&KafkaString| self.group.member(id).is_some_and(ConsumerMember::is_classic);
        let classic = self.group.classic_members - leaving.iter().filter(is_classic).count();
        let staying = self.group.members().len() - leaving.len();
        if staying == 0 || classic != staying || !self.may_downgrade(staying) {
            return false;
        }
        let members = self.group.members().filter(|member| !leaving.contains(&member.id));
        let group =
            self.classic_group(members.map(|member| (member, self.group.target(&member.id))).collect());
        self.plan.records.extend(self.group.tombstones());
        self.finish_downgrade(group, Some("the last member of the consumer protocol has left"));
        true
    }

    fn may_downgrade(&self, members: usize) -> bool {
        self.config.consumer_group_migration_policy.allows_downgrade()
            && members <= self.config.group_max_size
    }

    /// Whether the group becomes a classic one when a classic member replaces this one.
    pub(super) fn may_downgrade_for(&self, replaced: &ConsumerMember) -> bool {
        let members = self.group.members().len();
        !replaced.is_classic() && self.group.classic_members + 1 == members && self.may_downgrade(members)
    }

    /// A classic member replaces the last one that was not classic. Returns the generation.
    pub(super) fn downgrade_for(
        &mut self,
        requester: &RequestingMember<'_>,
        member: &mut ConsumerMember,
        owned: &[RequestTopicPartitions],
    ) -> Result<i32, Refusal> {
        let group = self.group;
        let names_changed = self.note_member(requester, member);
        let expression = self.note_expression(&requester.former, member)?;
        let has_changed = names_changed || expression != ExpressionChange::None;
        let epoch = self.next_epoch(requester, member, has_changed);
        let target = group.target(requester.replaced.unwrap_or(&member.id)).cloned().unwrap_or_default();
        let is_stale = group.target_epoch < epoch;
        if !is_stale {
            self.reconcile(requester, member, group.target_epoch, &target, has_changed, Some(owned))?;
        }
        let others =
            group.members().filter(|other| other.id != member.id && Some(&other.id) != requester.replaced);
        let mut members: Vec<_> = others.map(|other| (other, group.target(&other.id))).collect();
        members.push((&*member, Some(&target)));
        let ids = members.iter().map(|(member, _)| member.id.clone()).collect();
        let classic = self.classic_group(members);
        self.plan.records.extend(group.tombstones_with(&ids));
        self.finish_downgrade(classic, is_stale.then_some("the assignment is older than the subscriptions"));
        // The consumer group no longer exists, so its expressions need no topics.
        self.plan.expressions.clear();
        Ok(member.epoch)
    }

    fn finish_downgrade(&mut self, group: ClassicGroup, rebalance: Option<&'static str>) {
        tracing::info!(group = %group.id, members = group.members().len(), "consumer group becomes a classic group");
        self.plan.records.push(GroupRecord::group_metadata(&group, |member| member.assignment.clone()));
        self.plan.downgrade = Some(Box::new(Downgrade { group, rebalance }));
    }

    /// A classic group with these members, whose target assignments become their assignments.
    fn classic_group(&self, members: Vec<(&ConsumerMember, Option<&Partitions>)>) -> ClassicGroup {
        let mut group = ClassicGroup::new(self.group.id.clone(), self.now.time_of_day);
        group.generation = self.group.epoch;
        let mut targets = BTreeMap::new();
        for (member, target) in members {
            targets.insert(member.id.clone(), target);
            group.add(classic_member(member), &KafkaString::from_static(CONSUMER_PROTOCOL_TYPE));
        }
        let protocol = group.select_protocol();
        for member in group.members_mut() {
            let target = targets.get(&member.id).copied().flatten().into_iter().flatten();
            let target = target.map(|(&topic, partitions)| (topic, partitions.iter().copied().collect()));
            member.assignment = write_assignment(&member.metadata(&protocol), self.cluster, target);
        }
        group.protocol_name = Some(protocol);
        group.subscribed_topics = group.read_subscribed_topics();
        group.state = ClassicGroupState::Stable;
        group
    }
}

fn classic_member(member: &ConsumerMember) -> Member {
    let protocols = member
        .classic_protocols()
        .iter()
        .map(|protocol| Protocol { name: protocol.name.clone(), metadata: protocol.metadata.clone() });
    Member {
        id: member.id.clone(),
        instance_id: member.instance_id.clone(),
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        session_timeout_ms: member.classic.as_ref().map_or(0, |classic| classic.session_timeout_ms),
        protocols: protocols.collect(),
        assignment: Bytes::new(),
        awaiting_join: None,
        awaiting_sync: None,
        is_new: false,
    }
}
