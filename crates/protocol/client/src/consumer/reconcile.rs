//! Reconciliation in the consumer protocol: brings the consumed partitions in line with the coordinator's assignment.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::api::metadata::{MetadataRequest, MetadataRequestTopic};
use ottla_wire::{ErrorCode, KafkaString, Uuid, Versions};
use tokio::time::{Instant, sleep};

use super::events::Event;
use super::group::Rebalance;
use super::listener::RebalanceEvent;
use super::membership::TopicIdPartitions;
use super::{Consumer, TopicPartition};
use crate::client::{CallOptions, Client, Target};
use crate::metadata::Cluster;
use crate::net::Backoff;

/// The versions of Metadata that support topic ids.
const TOPIC_IDS_VERSIONS: Versions = Versions::new(12, i16::MAX);

/// Names for the topic ids of the assignment. The metadata may lack them if a topic was just created or deleted.
#[derive(Debug, Default)]
pub(super) struct TopicNames {
    known: BTreeMap<Uuid, KafkaString>,
    is_asked: bool,
    /// How many requests in a row had no complete result.
    failures: u32,
}

impl TopicNames {
    /// Adds the names in the metadata, and removes those that are no longer needed.
    fn update(&mut self, wanted: &TopicIdPartitions, cluster: &Cluster) {
        self.known.retain(|id, _| wanted.contains_key(id));
        for id in wanted.keys() {
            if let Some(topic) = cluster.topic_by_id(*id) {
                self.known.insert(*id, topic.name.clone());
            }
        }
    }
}

/// The next change of the consumed partitions.
#[derive(Debug)]
struct Change {
    /// All partitions to consume whose topics have names, by name and by id.
    given: BTreeSet<TopicPartition>,
    owned: TopicIdPartitions,
    revoked: Vec<TopicPartition>,
    /// Number of the target, if all of its topics have names.
    reached: Option<u64>,
}

impl Consumer {
    /// Joins the group, and changes the consumed partitions as the coordinator wants. If the poll is dropped meanwhile, the next
    /// one continues.
    pub(super) async fn reconcile(&mut self, now: Instant) {
        if self.subscription.has_pattern() && self.client.metadata().cluster().version == 0 {
            // The matching topics are not known yet.
            return;
        }
        let Some(group) = &self.group else { return };
        let (topics, pattern) = (self.subscription.topics(), self.subscription.broker_pattern());
        let is_outside = group.membership.consumer(|member| {
            member.set_interest(topics, pattern);
            member.is_outside()
        });
        if is_outside {
            self.join_anew().await;
            return;
        }
        self.acknowledge_assignment().await;
        while let Some(change) = self.next_change() {
            if change.revoked.is_empty() {
                self.take(change);
                self.acknowledge_assignment().await;
                continue;
            }
            if self.is_commit_awaited(now, &change.revoked) {
                return;
            }
            // The coordinator may have changed the target when the listener is done.
            self.give_up(RebalanceEvent::Revoked, &change.revoked).await;
        }
    }

    /// Gives up the former partitions, which may belong to another member already, and joins.
    async fn join_anew(&mut self) {
        let held: Vec<TopicPartition> = self.subscription.assigned().cloned().collect();
        self.give_up(RebalanceEvent::Lost, &held).await;
        // The listener may have left the group.
        if let Some(group) = self.group.as_mut().filter(|_| self.subscription.is_by_group()) {
            group.rebalance = Rebalance::None;
            group.membership.consumer(|member| member.join());
        }
    }

    /// The next change, unless the target is reached or the names of topics are missing.
    fn next_change(&mut self) -> Option<Change> {
        let group = self.group.as_mut().filter(|_| self.subscription.is_by_group())?;
        let target = group.membership.consumer(|member| member.target().cloned())?;
        group.topic_names.update(&target.partitions, &self.client.metadata().cluster());
        let (mut given, mut owned, mut nameless) = (BTreeSet::new(), TopicIdPartitions::new(), Vec::new());
        for (id, partitions) in target.partitions {
            let Some(name) = group.topic_names.known.get(&id) else {
                nameless.push(id);
                continue;
            };
            let named = |partition: &i32| TopicPartition { topic: name.clone(), partition: *partition };
            given.extend(partitions.iter().map(named));
            owned.insert(id, partitions);
        }
        let assigned = self.subscription.assigned();
        let revoked: Vec<_> = assigned.filter(|held| !given.contains(held)).cloned().collect();
        let is_complete = nameless.is_empty();
        if !is_complete {
            self.ask_for_names(nameless);
            if revoked.is_empty() && self.subscription.assigned().len() == given.len() {
                return None;
            }
        }
        Some(Change { given, owned, revoked, reached: is_complete.then_some(target.number) })
    }

    /// Stops returning records of partitions that will be revoked, and commits the consumed offsets. Returns whether to wait for
    /// that.
    fn is_commit_awaited(&mut self, now: Instant, revoked: &[TopicPartition]) -> bool {
        let has_begun = self.subscription.set_pending_revocation(revoked);
        match self.group.as_ref().map(|group| &group.rebalance) {
            Some(Rebalance::Committing { until }) if has_begun => *until > now,
            Some(Rebalance::Committed) if has_begun => false,
            _ => self.commit_before_rebalance(now),
        }
    }

    /// Starts to consume the new assignment.
    fn take(&mut self, change: Change) {
        let Some(group) = &mut self.group else { return };
        if let Some(auto) = &mut group.auto_commit {
            auto.next = Instant::now() + auto.interval;
        }
        let is_new = |partition: &&TopicPartition| self.subscription.state(partition).is_none();
        let added = change.given.iter().filter(is_new).cloned().collect();
        group.rebalance = Rebalance::Reconciled { added, owned: change.owned, reached: change.reached };
        self.subscription.set_pending_revocation(&[]);
        self.subscription.reset_group_topics();
        self.subscription.assign_from_group(change.given);
    }

    /// Calls the listener for the new partitions, then acknowledges the assignment to the coordinator.
    async fn acknowledge_assignment(&mut self) {
        let Some(group) = &self.group else { return };
        let Rebalance::Reconciled { added, .. } = &group.rebalance else { return };
        let added = added.clone();
        self.notify_listener(RebalanceEvent::Assigned, &added).await;
        let Some(group) = &mut self.group else { return };
        if let Rebalance::Reconciled { owned, reached, .. } =
            std::mem::replace(&mut group.rebalance, Rebalance::None)
        {
            group.membership.consumer(|member| member.acknowledge(owned, reached));
        }
    }

    fn ask_for_names(&mut self, ids: Vec<Uuid>) {
        let Some(group) = &mut self.group else { return };
        if std::mem::replace(&mut group.topic_names.is_asked, true) {
            return;
        }
        let config = &self.config.client;
        let backoff = Backoff::new(config.retry_backoff, config.retry_backoff_max);
        let pause = backoff.jittered(group.topic_names.failures);
        let client = self.client.clone();
        self.tasks.spawn(async move {
            sleep(pause).await;
            Event::TopicsNamed(names_of(&client, &ids).await)
        });
    }

    pub(super) fn handle_topics_named(&mut self, names: BTreeMap<Uuid, KafkaString>) {
        let Some(group) = &mut self.group else { return };
        let topics = &mut group.topic_names;
        topics.is_asked = false;
        topics.failures = if names.is_empty() { topics.failures.saturating_add(1) } else { 0 };
        topics.known.extend(names);
    }
}

/// Requests the names of topics once. Topics that the node does not know are left out.
async fn names_of(client: &Client, ids: &[Uuid]) -> BTreeMap<Uuid, KafkaString> {
    let topic = |topic_id: &Uuid| MetadataRequestTopic { topic_id: *topic_id, ..Default::default() };
    let request = MetadataRequest {
        topics: Some(ids.iter().map(topic).collect()),
        allow_auto_topic_creation: false,
        ..Default::default()
    };
    let options = CallOptions { versions: TOPIC_IDS_VERSIONS, ..CallOptions::default() };
    match client.call_once(&Target::Any, options, |_| request.clone()).await {
        Ok(response) => {
            let found =
                response.topics.into_iter().filter(|topic| topic.error_code == ErrorCode::None.number());
            found.filter_map(|topic| Some((topic.topic_id, topic.name?.detach()))).collect()
        }
        Err(error) => {
            tracing::debug!(%error, "could not look up topic names");
            BTreeMap::new()
        }
    }
}
