//! Classic groups, whose members compute the assignment themselves: their state and the steps of the protocol.

mod check;
mod join;
mod leave;
mod member;
mod protocols;
mod rebalance;
mod static_member;
mod subscription;
mod sync;
mod timeout;
mod update;

use std::collections::{BTreeMap, BTreeSet};

use indexmap::IndexMap;
use ottla_record::Timestamp;
use ottla_wire::api::join_group::JoinGroupResponseMember;
use ottla_wire::{ErrorCode, KafkaString};

pub(crate) use join::Join;
pub use member::Member;
pub(crate) use member::Protocol;
use protocols::SupportedProtocols;
pub(crate) use subscription::{read_assignment, read_subscription, write_assignment};
pub(crate) use update::{ClassicUpdate, failed_join, failed_sync};

/// The protocol type of consumers.
pub(crate) const CONSUMER_PROTOCOL_TYPE: &str = "consumer";

/// State of a classic group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClassicGroupState {
    /// No members; it may have committed offsets.
    Empty,
    /// Members are joining. The join timer runs.
    PreparingRebalance(Joining),
    /// Members have joined and wait for the leader's assignment. The sync timer runs until all have asked for theirs.
    CompletingRebalance,
    /// Members have their assignments.
    Stable,
}

/// When a join phase ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Joining {
    /// Once all known members have joined, or after the longest of their rebalance timeouts.
    KnownMembers,
    /// After a delay, as the group was empty and the number of members is unknown.
    Initial(InitialDelay),
}

/// The delay of an empty group's first rebalance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InitialDelay {
    /// The current delay in milliseconds.
    pub delay_ms: i32,
    /// By how many milliseconds it may still be extended.
    pub remaining_ms: i32,
    /// Whether a member has joined during the delay, which extends it.
    pub new_member_added: bool,
}

impl ClassicGroupState {
    /// Kafka's name of the state.
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance(_) => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Stable => "Stable",
        }
    }
}

/// A group whose members compute the assignment themselves.
#[derive(Debug, Clone)]
pub struct ClassicGroup {
    /// Its id.
    pub id: KafkaString,
    /// Its state.
    pub state: ClassicGroupState,
    /// When it entered the state; none if it was loaded from an old record.
    pub state_timestamp: Option<Timestamp>,
    /// `consumer` for consumers; none if the group never had members.
    pub protocol_type: Option<KafkaString>,
    /// Protocol of the current generation; none without members.
    pub protocol_name: Option<KafkaString>,
    /// Number of the current generation.
    pub generation: i32,
    /// The member that computes the assignment; none only without members.
    pub leader: Option<KafkaString>,
    members: IndexMap<KafkaString, Member>,
    /// Member ids by instance id.
    static_members: BTreeMap<KafkaString, KafkaString>,
    /// Member ids that were assigned to clients which have not joined yet.
    pub(crate) pending_joins: BTreeSet<KafkaString>,
    /// Members that have not sent SyncGroup in this generation.
    pub(crate) pending_syncs: BTreeSet<KafkaString>,
    supported_protocols: SupportedProtocols,
    /// How many members wait for the end of the join phase.
    awaiting_join: usize,
    /// The topics that members subscribe to; none if unknown.
    pub(crate) subscribed_topics: Option<BTreeSet<KafkaString>>,
}

/// A generation of a group. The number alone is not unique: the group may have been deleted and created again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Generation {
    pub(crate) group: KafkaString,
    pub(crate) number: i32,
    pub(crate) leader: Option<KafkaString>,
}

impl ClassicGroup {
    /// Creates a group without members.
    pub(crate) fn new(id: KafkaString, now: Timestamp) -> Self {
        Self {
            id,
            state: ClassicGroupState::Empty,
            state_timestamp: Some(now),
            protocol_type: None,
            protocol_name: None,
            generation: 0,
            leader: None,
            members: IndexMap::new(),
            static_members: BTreeMap::new(),
            pending_joins: BTreeSet::new(),
            pending_syncs: BTreeSet::new(),
            supported_protocols: SupportedProtocols::default(),
            awaiting_join: 0,
            subscribed_topics: None,
        }
    }

    /// The member with this id.
    pub fn member(&self, member_id: &str) -> Option<&Member> {
        self.members.get(member_id)
    }

    /// The members in the order in which they joined.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &Member> {
        self.members.values()
    }

    pub(crate) fn members_mut(&mut self) -> impl Iterator<Item = &mut Member> {
        self.members.values_mut()
    }

    pub(crate) fn member_mut(&mut self, member_id: &str) -> Option<&mut Member> {
        self.members.get_mut(member_id)
    }

    /// The ids of the members in the order in which they joined.
    pub(crate) fn member_ids(&self) -> Vec<KafkaString> {
        self.members.keys().cloned().collect()
    }

    /// Whether the group has no members.
    pub fn is_empty(&self) -> bool {
        self.state == ClassicGroupState::Empty
    }

    /// Whether the group only stores offsets and never had members.
    pub(crate) fn is_simple(&self) -> bool {
        self.protocol_type.is_none() && self.is_empty() && self.pending_joins.is_empty()
    }

    pub(crate) fn current_generation(&self) -> Generation {
        Generation { group: self.id.clone(), number: self.generation, leader: self.leader.clone() }
    }

    pub(crate) fn is_leader(&self, member_id: &str) -> bool {
        self.leader.as_ref().is_some_and(|leader| leader == member_id)
    }

    /// The member id for an instance id.
    pub(crate) fn static_member_id(&self, instance_id: &str) -> Option<&KafkaString> {
        self.static_members.get(instance_id)
    }

    pub(crate) fn awaiting_join(&self) -> usize {
        self.awaiting_join
    }

    /// Whether all members have joined in the current join phase.
    pub(crate) fn has_all_members_joined(&self) -> bool {
        self.members.len() == self.awaiting_join && self.pending_joins.is_empty()
    }

    /// The longest rebalance timeout of all members, in milliseconds.
    pub(crate) fn rebalance_timeout_ms(&self) -> i32 {
        self.members.values().map(|member| member.rebalance_timeout_ms).max().unwrap_or(0).max(0)
    }

    pub(crate) fn uses_consumer_protocol(&self) -> bool {
        self.protocol_type.as_ref().is_some_and(|name| name == CONSUMER_PROTOCOL_TYPE)
    }

    /// Whether a member subscribes to the topic. If the subscriptions of consumers cannot be read, any topic counts.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        match &self.subscribed_topics {
            Some(topics) => topics.contains(topic),
            None => self.uses_consumer_protocol(),
        }
    }

    pub(crate) fn transition_to(&mut self, state: ClassicGroupState, now: Timestamp) {
        self.state = state;
        self.state_timestamp = Some(now);
    }

    /// Adds a member. The first one sets the protocol type and becomes the leader.
    pub(crate) fn add(&mut self, member: Member, protocol_type: &KafkaString) {
        if let Some(instance_id) = &member.instance_id {
            let replaced = self.static_members.insert(instance_id.clone(), member.id.clone());
            assert!(replaced.is_none(), "an instance id stands for one member");
        }
        if self.members.is_empty() {
            self.protocol_type = Some(protocol_type.detach());
        }
        self.leader.get_or_insert_with(|| member.id.clone());
        self.supported_protocols.add(&member.protocols);
        self.awaiting_join += usize::from(member.awaiting_join.is_some());
        self.pending_joins.remove(&member.id);
        let replaced = self.members.insert(member.id.clone(), member);
        assert!(replaced.is_none(), "a member is added once");
    }

    /// Removes a member or an assigned but unused id. If it was the leader, the member that joined first takes over.
    pub(crate) fn remove(&mut self, member_id: &str) -> Option<Member> {
        self.pending_joins.remove(member_id);
        self.pending_syncs.remove(member_id);
        let member = self.members.shift_remove(member_id)?;
        self.supported_protocols.remove(&member.protocols);
        self.awaiting_join -= usize::from(member.awaiting_join.is_some());
        if let Some(instance_id) = &member.instance_id {
            self.static_members.remove(instance_id);
        }
        if self.is_leader(member_id) {
            self.leader = self.members.keys().next().cloned();
        }
        Some(member)
    }

    /// Changes the member id of a static member, which keeps its position, its leadership and its assignment.
    pub(crate) fn rename_static(&mut self, instance_id: &str, new_id: KafkaString) {
        let Some(old_id) = self.static_members.get_mut(instance_id) else { return };
        let old_id = std::mem::replace(old_id, new_id.clone());
        let Some((index, _, mut member)) = self.members.shift_remove_full(&old_id) else { return };
        member.id = new_id.clone();
        member.is_new = false;
        if self.is_leader(&old_id) {
            self.leader = Some(new_id.clone());
        }
        if self.pending_syncs.remove(&old_id) {
            self.pending_syncs.insert(new_id.clone());
        }
        self.members.shift_insert(index, new_id, member);
    }

    /// Replaces the protocols that a member supports.
    pub(crate) fn update_protocols(&mut self, member_id: &str, protocols: Vec<Protocol>) {
        let Some(member) = self.members.get_mut(member_id) else { return };
        self.supported_protocols.remove(&member.protocols);
        self.supported_protocols.add(&protocols);
        member.protocols = protocols;
    }

    /// Holds a member's request until the join phase ends; returns the request that waited before.
    pub(crate) fn await_join(&mut self, member_id: &str, token: crate::Token) -> Option<crate::Token> {
        let member = self.members.get_mut(member_id)?;
        let former = member.awaiting_join.replace(token);
        self.awaiting_join += usize::from(former.is_none());
        former
    }

    /// Takes the request of a member that waits for the end of the join phase.
    pub(crate) fn take_awaiting_join(&mut self, member_id: &str) -> Option<crate::Token> {
        let token = self.members.get_mut(member_id)?.awaiting_join.take()?;
        self.awaiting_join -= 1;
        Some(token)
    }

    /// Whether all members share a protocol with a member that wants to join.
    pub(crate) fn supports_protocols(&self, protocol_type: &str, protocols: &[Protocol]) -> bool {
        if self.is_empty() {
            return !protocol_type.is_empty() && !protocols.is_empty();
        }
        self.protocol_type.as_ref().is_some_and(|known| known == protocol_type)
            && self.supported_protocols.any_common(protocols, self.members.len())
    }

    /// The protocol that most members prefer, among those that all support.
    pub(crate) fn select_protocol(&self) -> KafkaString {
        self.supported_protocols.elect(self.members.values())
    }

    /// Makes a member that has joined the leader if the current leader has not. Returns false if no member has joined.
    pub(crate) fn elect_joined_leader(&mut self) -> bool {
        let Some(leader) = &self.leader else { return false };
        let has_joined = |member: &Member| member.awaiting_join.is_some();
        if self.members.get(leader).is_some_and(has_joined) {
            return true;
        }
        let joined = self.members.values().find(|member| has_joined(member));
        let Some(successor) = joined.map(|member| member.id.clone()) else { return false };
        tracing::info!(group = %self.id, former = %leader, leader = %successor, "leader did not join in time");
        self.leader = Some(successor);
        true
    }

    /// Starts the next generation with the current members.
    pub(crate) fn begin_generation(&mut self, now: Timestamp) {
        self.generation = self.generation.wrapping_add(1);
        self.pending_syncs.clear();
        let (protocol_name, state) = match self.members.is_empty() {
            true => (None, ClassicGroupState::Empty),
            false => (Some(self.select_protocol()), ClassicGroupState::CompletingRebalance),
        };
        self.protocol_name = protocol_name;
        self.subscribed_topics = self.read_subscribed_topics();
        self.transition_to(state, now);
    }

    /// The members, as the leader gets them to compute the assignment.
    pub(crate) fn joined_members(&self) -> Vec<JoinGroupResponseMember> {
        let protocol_name = self.protocol_name.as_deref().unwrap_or_default();
        self.members
            .values()
            .map(|member| JoinGroupResponseMember {
                member_id: member.id.clone(),
                group_instance_id: member.instance_id.clone(),
                metadata: member.metadata(protocol_name),
                ..JoinGroupResponseMember::default()
            })
            .collect()
    }

    /// Checks the member id and the instance id of a request.
    ///
    /// # Errors
    /// If there is no such member, or the instance id belongs to another one.
    pub(crate) fn validate_member(
        &self,
        member_id: &str,
        instance_id: Option<&KafkaString>,
    ) -> Result<(), ErrorCode> {
        if let Some(instance_id) = instance_id {
            let known = self.static_members.get(instance_id).ok_or(ErrorCode::UnknownMemberId)?;
            if known != member_id {
                tracing::info!(group = %self.id, member = member_id, %instance_id, by = %known, "member is fenced");
                return Err(ErrorCode::FencedInstanceId);
            }
        }
        match self.members.contains_key(member_id) {
            true => Ok(()),
            false => Err(ErrorCode::UnknownMemberId),
        }
    }

    /// Checks whether an OffsetCommit request may commit. Clients outside the group send a generation below 0 and may commit
    /// while the group has no members.
    ///
    /// # Errors
    /// If the client is not a member, names another generation, or the members are waiting for their assignments.
    pub(crate) fn validate_offset_commit(
        &self,
        generation: i32,
        member_id: &str,
        instance_id: Option<&KafkaString>,
    ) -> Result<(), ErrorCode> {
        if generation < 0 && self.is_empty() {
            return Ok(());
        }
        if !claims_membership(generation, member_id, instance_id) {
            return Err(ErrorCode::UnknownMemberId);
        }
        self.validate_committer(generation, member_id, instance_id)?;
        match self.state {
            ClassicGroupState::CompletingRebalance => Err(ErrorCode::RebalanceInProgress),
            _ => Ok(()),
        }
    }

    /// Checks whether a TxnOffsetCommit request may commit. Old clients do not name a member (KIP-447), so requests without one
    /// are accepted.
    ///
    /// # Errors
    /// If the request names an unknown member or another generation.
    pub(crate) fn validate_txn_offset_commit(
        &self,
        generation: i32,
        member_id: &str,
        instance_id: Option<&KafkaString>,
    ) -> Result<(), ErrorCode> {
        let outside = generation < 0 && self.is_empty();
        if outside || !claims_membership(generation, member_id, instance_id) {
            return Ok(());
        }
        self.validate_committer(generation, member_id, instance_id)
    }

    fn validate_committer(
        &self,
        generation: i32,
        member_id: &str,
        instance_id: Option<&KafkaString>,
    ) -> Result<(), ErrorCode> {
        self.validate_member(member_id, instance_id)?;
        match generation == self.generation {
            true => Ok(()),
            false => Err(ErrorCode::IllegalGeneration),
        }
    }
}

fn claims_membership(generation: i32, member_id: &str, instance_id: Option<&KafkaString>) -> bool {
    generation >= 0 || !member_id.is_empty() || instance_id.is_some()
}
