//! The group of a consumer: assignors, the current rebalance, and commits.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use ottla_wire::api::join_group::JoinGroupResponseMember;
use ottla_wire::{ErrorCode, KafkaString, Uuid};
use tokio::task::JoinHandle;
use tokio::time::{Duration, Instant};

use super::TopicPartition;
use super::assignor::{
    AssignableTopics, GroupSubscription, MemberSubscription, PartitionAssignor, RebalanceProtocol,
};
use super::config::{ConsumerConfig, GroupProtocol};
use super::error::ConsumerError;
use super::heartbeat::{self, SharedMembership};
use super::membership::{
    ClassicMember, ConsumerMember, Generation, MemberSettings, Membership, TopicIdPartitions,
};
use super::protocol::{decode_subscription, encode_assignment, encode_subscription};
use super::reconcile::TopicNames;
use super::requests::Offsets;
use super::subscription::SubscriptionState;
use crate::client::Client;
use crate::metadata::Cluster;
use crate::net::random;

/// Called with the result of a commit.
pub type CommitCallback = Box<dyn FnOnce(Result<&Offsets, &ConsumerError>) + Send>;

/// The progress of a rebalance.
#[derive(Debug)]
pub(super) enum Rebalance {
    None,
    /// The consumed offsets are being committed before partitions are revoked, at most until this time.
    Committing {
        until: Instant,
    },
    /// The commit is done.
    Committed,
    /// A JoinGroup request is in flight. The state stays even if the member leaves meanwhile: the response may contain a member
    /// id, and a second request would create another member.
    Joining,
    /// This member is the leader and waits for the metadata of all topics of the group.
    Leading {
        members: GroupSubscription,
        skip_assignment: bool,
    },
    /// A SyncGroup request is in flight.
    Syncing,
    /// These partitions are assigned, but not consumed yet.
    Assigning {
        generation: Generation,
        partitions: Vec<TopicPartition>,
    },
    /// The partitions are consumed; the listener has yet to be called for the new ones.
    Assigned(Vec<TopicPartition>),
    /// In the consumer protocol: like `Assigned`, and then the coordinator is informed.
    Reconciled {
        added: Vec<TopicPartition>,
        owned: TopicIdPartitions,
        /// Number of the target, if these are all of its partitions.
        reached: Option<u64>,
    },
    /// It has failed and starts again at this time.
    Waiting(Instant),
}

/// A queued commit.
pub(super) struct Commit {
    pub(super) offsets: Offsets,
    pub(super) callback: Option<CommitCallback>,
    /// Until when the caller waits. If no caller waits, the time limit starts when the commit is sent, since commits only make
    /// progress within calls of the consumer.
    pub(super) deadline: Option<Instant>,
    /// Whether a rebalance waits for it before it revokes partitions.
    pub(super) before_rebalance: bool,
}

impl Commit {
    /// Retriable errors that nevertheless end this commit.
    pub(super) fn final_errors(&self) -> &'static [ErrorCode] {
        // A rebalance needs a poll to complete. A topic that the coordinator does not know may be new, so a caller that waits
        // retries. A commit without a caller does not: the topic is probably deleted, must not delay a rebalance, and if it is
        // created again, the offsets do not fit its records.
        match self.deadline {
            Some(_) => &[ErrorCode::RebalanceInProgress],
            None => &[ErrorCode::RebalanceInProgress, ErrorCode::UnknownTopicOrPartition],
        }
    }
}

/// The schedule of automatic commits.
#[derive(Debug)]
pub(super) struct AutoCommit {
    pub(super) interval: Duration,
    pub(super) next: Instant,
}

/// The group membership of a consumer.
pub(super) struct Group {
    pub(super) id: KafkaString,
    pub(super) instance_id: Option<KafkaString>,
    pub(super) group_protocol: GroupProtocol,
    pub(super) membership: Arc<SharedMembership>,
    heartbeats: JoinHandle<()>,
    pub(super) assignors: Vec<Box<dyn PartitionAssignor>>,
    /// The rebalance protocol of a classic member; `None` without assignors.
    pub(super) protocol: Option<RebalanceProtocol>,
    rack: Option<KafkaString>,
    pub(super) rebalance: Rebalance,
    /// The generation in which it has last got an assignment.
    pub(super) assigned_in: Option<Generation>,
    /// The topics in this member's last JoinGroup request.
    pub(super) joined_topics: Option<BTreeSet<KafkaString>>,
    /// The partitions of all topics when this member computed the assignment as the leader.
    pub(super) assigned_by: Option<AssignableTopics>,
    /// Names for the topic ids in assignments of the consumer protocol.
    pub(super) topic_names: TopicNames,
    pub(super) commits: VecDeque<Commit>,
    pub(super) commit_in_flight: bool,
    pub(super) auto_commit: Option<AutoCommit>,
}

impl Group {
    pub(super) fn new(id: KafkaString, config: &mut ConsumerConfig, client: &Client, now: Instant) -> Self {
        let protocol = config.rebalance_protocol();
        let rack = Some(config.fetch.rack.clone()).filter(|rack| !rack.is_empty());
        let settings = MemberSettings {
            group_id: id.clone(),
            instance_id: config.group_instance_id.clone(),
            rack: rack.clone(),
            remote_assignor: config.group_remote_assignor.clone(),
            session_timeout: config.session_timeout,
            heartbeat_interval: config.heartbeat_interval,
            max_poll_interval: config.max_poll_interval,
            retry_backoff: config.client.retry_backoff,
        };
        let membership = match config.group_protocol {
            GroupProtocol::Classic => Membership::Classic(Box::new(ClassicMember::new(settings, now))),
            GroupProtocol::Consumer => {
                Membership::Consumer(Box::new(ConsumerMember::new(settings, random_uuid(), now)))
            }
        };
        let membership = Arc::new(SharedMembership::new(membership));
        let heartbeats = tokio::spawn(heartbeat::run(Arc::clone(&membership), client.clone()));
        let auto_commit =
            config.auto_commit_interval.map(|interval| AutoCommit { interval, next: now + interval });
        Self {
            id,
            instance_id: config.group_instance_id.clone(),
            group_protocol: config.group_protocol,
            membership,
            heartbeats,
            assignors: std::mem::take(&mut config.assignors),
            protocol,
            rack,
            rebalance: Rebalance::None,
            assigned_in: None,
            joined_topics: None,
            assigned_by: None,
            topic_names: TopicNames::default(),
            commits: VecDeque::new(),
            commit_in_flight: false,
            auto_commit,
        }
    }

    fn assignor(&mut self, name: &str) -> Result<&mut Box<dyn PartitionAssignor>, ConsumerError> {
        let unknown = || {
            ConsumerError::Protocol(format!(
                "the coordinator selected an assignment protocol that was not offered: {name}"
            ))
        };
        self.assignors.iter_mut().find(|assignor| assignor.name() == name).ok_or_else(unknown)
    }

    /// The subscription in the format of each assignor.
    pub(super) fn protocols(
        &mut self,
        subscription: &SubscriptionState,
    ) -> Result<Vec<(KafkaString, Bytes)>, ConsumerError> {
        self.joined_topics = Some(subscription.topics().clone());
        let generation = self.membership.look(|membership| membership.generation().id);
        let mut protocols = Vec::with_capacity(self.assignors.len());
        for assignor in &self.assignors {
            let member = MemberSubscription {
                topics: subscription.topics().iter().cloned().collect(),
                user_data: assignor.subscription_user_data(),
                owned_partitions: subscription.assigned().cloned().collect(),
                generation_id: Some(generation).filter(|generation| *generation >= 0),
                rack_id: self.rack.clone(),
                group_instance_id: None,
            };
            let bytes = encode_subscription(&member).map_err(|error| {
                ConsumerError::Protocol(format!("cannot write the subscription: {error}"))
            })?;
            protocols.push((assignor.name().into(), bytes));
        }
        Ok(protocols)
    }

    /// Computes the assignment and encodes it for each member.
    pub(super) fn share_out(
        &mut self,
        members: &GroupSubscription,
        cluster: &Cluster,
    ) -> Result<Vec<(KafkaString, Bytes)>, ConsumerError> {
        let topics = members.values().flat_map(|member| member.topics.iter());
        let assignable = assignable_topics(topics, cluster);
        let protocol = self.membership.look(|membership| membership.generation().protocol);
        let assignor = self.assignor(protocol.as_deref().unwrap_or_default())?;
        let assignment = assignor.assign(&assignable, members);
        let encode = |(member, partitions): (KafkaString, Vec<TopicPartition>)| {
            tracing::debug!(%member, partitions = partitions.len(), "shared out");
            let bytes = encode_assignment(&partitions)
                .map_err(|error| ConsumerError::Protocol(format!("cannot write an assignment: {error}")))?;
            Ok((member, bytes))
        };
        assignment.into_iter().map(encode).collect()
    }

    /// Informs the assignor of this member's assignment.
    pub(super) fn on_assignment(
        &mut self,
        generation: &Generation,
        partitions: &[TopicPartition],
    ) -> Result<(), ConsumerError> {
        self.assignor(generation.protocol.as_deref().unwrap_or_default())?
            .on_assignment(partitions, generation.id);
        Ok(())
    }

    /// The partitions of the group's topics, whose changes the leader has to notice. Racks are included only if this consumer has
    /// one.
    pub(super) fn snapshot(&self, subscription: &SubscriptionState, cluster: &Cluster) -> AssignableTopics {
        let needed = subscription.group_topics();
        let mut snapshot = assignable_topics(needed.iter(), cluster);
        if self.rack.is_none() {
            for racks in snapshot.values_mut().flatten() {
                racks.clear();
            }
        }
        snapshot
    }

    /// Whether the heartbeats or a call of the user require a rebalance.
    pub(super) fn is_rejoin_needed(&self) -> bool {
        self.membership.classic(|member| member.is_rejoin_needed())
    }

    /// Makes a classic member rejoin. In the consumer protocol only the coordinator starts rebalances.
    pub(super) fn request_rejoin(&self, reason: &str) {
        self.membership.with(|membership| match membership {
            Membership::Classic(member) if !member.is_rejoin_needed() => member.request_rejoin(reason),
            Membership::Classic(_) => {}
            Membership::Consumer(_) => {
                tracing::warn!(
                    reason,
                    "group.protocol=consumer does not support rebalances that a member requests"
                );
            }
        });
    }

    /// Handles the error of a commit by the generation `sent`, and returns the error for the user.
    pub(super) fn commit_error(&self, code: ErrorCode, sent: &Generation) -> ConsumerError {
        match code {
            ErrorCode::RebalanceInProgress => {
                self.request_rejoin("offset commit failed since group is already rebalancing");
                ConsumerError::RebalanceInProgress
            }
            ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration => {
                self.membership.with(|membership| match membership {
                    // The commit may have been retried for so long that the member is in the next generation.
                    Membership::Classic(member) if !sent.is_none() && member.generation() == sent => {
                        member.reset_after(code);
                    }
                    // In the consumer protocol, the heartbeats find the error, too.
                    _ => {}
                });
                ConsumerError::CommitFailed
            }
            ErrorCode::StaleMemberEpoch | ErrorCode::FencedMemberEpoch => ConsumerError::CommitFailed,
            other => other.into(),
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.heartbeats.abort();
    }
}

pub(crate) fn random_uuid() -> Uuid {
    Uuid::random(|| {
        let halves = [random(), random()].map(u64::to_be_bytes);
        std::array::from_fn(|index| halves[index / 8][index % 8])
    })
}

/// The members with their subscriptions, as the leader gets them.
pub(super) fn members_of(members: Vec<JoinGroupResponseMember>) -> Result<GroupSubscription, ConsumerError> {
    let member = |member: JoinGroupResponseMember| {
        let id = member.member_id.detach();
        let malformed =
            |error| ConsumerError::Protocol(format!("the subscription of member {id} is malformed: {error}"));
        let mut subscription = decode_subscription(member.metadata).map_err(malformed)?;
        subscription.group_instance_id = member.group_instance_id;
        Ok((id, subscription))
    };
    members.into_iter().map(member).collect()
}

fn assignable_topics<'a>(
    topics: impl Iterator<Item = &'a KafkaString>,
    cluster: &Cluster,
) -> AssignableTopics {
    let mut assignable = BTreeMap::new();
    for name in topics {
        if assignable.contains_key(name) {
            continue;
        }
        let Some(topic) = cluster.topic(name).filter(|topic| !topic.partitions.is_empty()) else { continue };
        let racks = topic.partitions.iter().map(|partition| {
            let racks = partition.replicas.iter().filter_map(|id| cluster.brokers.get(id)?.rack.as_deref());
            racks.map(KafkaString::from).collect()
        });
        assignable.insert(name.detach(), racks.collect());
    }
    assignable
}
