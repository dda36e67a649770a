//! A member of a consumer group.

use std::collections::BTreeSet;

use ottla_wire::KafkaString;
use ottla_wire::group::consumer_group_current_member_assignment::ConsumerGroupCurrentMemberAssignmentValue;
use ottla_wire::group::consumer_group_member_metadata::{
    ClassicMemberMetadata, ClassicProtocol, ConsumerGroupMemberMetadataValue,
};

use super::OwnedPartitions;

/// The epoch of a static member that has left temporarily.
pub(crate) const AWAY: i32 = -2;

/// Progress of a member towards the target assignment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberState {
    /// It has its whole target assignment.
    Stable,
    /// It must revoke partitions before it gets others.
    UnrevokedPartitions,
    /// It waits for partitions that other members have not revoked.
    UnreleasedPartitions,
    /// A state of a later release.
    Unknown(i8),
}

impl MemberState {
    fn from_id(id: i8) -> Self {
        match id {
            0 => Self::Stable,
            1 => Self::UnrevokedPartitions,
            2 => Self::UnreleasedPartitions,
            other => Self::Unknown(other),
        }
    }

    const fn id(self) -> i8 {
        match self {
            Self::Stable => 0,
            Self::UnrevokedPartitions => 1,
            Self::UnreleasedPartitions => 2,
            Self::Unknown(id) => id,
        }
    }
}

/// A member of a consumer group.
#[derive(Debug, Clone, PartialEq)]
pub struct ConsumerMember {
    /// The id, which the client generates.
    pub id: KafkaString,
    /// The group epoch that the member has reached; -2 for a static member that has left temporarily.
    pub epoch: i32,
    /// The epoch before, which the client may still have if it missed a response.
    pub previous_epoch: i32,
    /// Progress towards the target assignment.
    pub state: MemberState,
    /// Instance id; none for a dynamic member.
    pub instance_id: Option<KafkaString>,
    /// The client's rack.
    pub rack_id: Option<KafkaString>,
    /// How long it may take to revoke partitions, in milliseconds.
    pub rebalance_timeout_ms: i32,
    /// The client's `client.id`.
    pub client_id: KafkaString,
    /// The client's address.
    pub client_host: KafkaString,
    /// Topics that it subscribes to by name.
    pub topics: BTreeSet<KafkaString>,
    /// A regular expression for further topics; empty for none.
    pub expression: KafkaString,
    /// The assignor that it prefers.
    pub assignor: Option<KafkaString>,
    /// Its partitions.
    pub assigned: OwnedPartitions,
    /// Partitions that it must revoke and may still consume.
    pub revoking: OwnedPartitions,
    /// Metadata of a member that uses the classic protocol.
    pub classic: Option<ClassicMemberMetadata>,
}

impl ConsumerMember {
    /// A member without a subscription.
    pub(crate) fn new(id: KafkaString) -> Self {
        Self {
            id,
            epoch: 0,
            previous_epoch: -1,
            state: MemberState::Stable,
            instance_id: None,
            rack_id: None,
            rebalance_timeout_ms: -1,
            client_id: KafkaString::EMPTY,
            client_host: KafkaString::EMPTY,
            topics: BTreeSet::new(),
            expression: KafkaString::EMPTY,
            assignor: None,
            assigned: OwnedPartitions::default(),
            revoking: OwnedPartitions::default(),
            classic: None,
        }
    }

    /// Whether it uses the classic protocol.
    pub fn is_classic(&self) -> bool {
        self.classic.is_some()
    }

    /// Whether it has its whole target assignment of this epoch.
    pub(crate) fn is_reconciled_to(&self, target_epoch: i32) -> bool {
        self.state == MemberState::Stable && self.epoch == target_epoch
    }

    /// Its strategies in the classic protocol, the most preferred first.
    pub(crate) fn classic_protocols(&self) -> &[ClassicProtocol] {
        self.classic.as_ref().map_or(&[], |classic| &classic.supported_protocols)
    }

    /// Advances the member to another epoch.
    pub(crate) fn move_to(&mut self, epoch: i32) {
        self.previous_epoch = std::mem::replace(&mut self.epoch, epoch);
    }

    pub(crate) fn read_metadata(&mut self, value: ConsumerGroupMemberMetadataValue) {
        self.instance_id = value.instance_id;
        self.rack_id = value.rack_id;
        self.rebalance_timeout_ms = value.rebalance_timeout_ms;
        self.client_id = value.client_id;
        self.client_host = value.client_host;
        self.topics = value.subscribed_topic_names.into_iter().collect();
        self.expression = value.subscribed_topic_regex.unwrap_or_default();
        self.assignor = value.server_assignor;
        self.classic = value.classic_member_metadata;
    }

    pub(crate) fn read_assignment(&mut self, value: &ConsumerGroupCurrentMemberAssignmentValue) {
        self.epoch = value.member_epoch;
        self.previous_epoch = value.previous_member_epoch;
        self.state = MemberState::from_id(value.state);
        self.assigned = OwnedPartitions::from_record(&value.assigned_partitions, value.member_epoch);
        self.revoking =
            OwnedPartitions::from_record(&value.partitions_pending_revocation, value.member_epoch);
    }

    pub(crate) fn metadata(&self) -> ConsumerGroupMemberMetadataValue {
        ConsumerGroupMemberMetadataValue {
            instance_id: self.instance_id.clone(),
            rack_id: self.rack_id.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            subscribed_topic_names: self.topics.iter().cloned().collect(),
            subscribed_topic_regex: Some(self.expression.clone()),
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            server_assignor: self.assignor.clone(),
            classic_member_metadata: self.classic.clone(),
            ..ConsumerGroupMemberMetadataValue::default()
        }
    }

    pub(crate) fn assignment(&self) -> ConsumerGroupCurrentMemberAssignmentValue {
        ConsumerGroupCurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: self.state.id(),
            assigned_partitions: self.assigned.to_record(),
            partitions_pending_revocation: self.revoking.to_record(),
            ..ConsumerGroupCurrentMemberAssignmentValue::default()
        }
    }
}
