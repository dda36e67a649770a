//! The consumer's public interface.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::BoxFuture;
use ottla_record::Offset;
use ottla_wire::KafkaString;
use tokio::sync::{Mutex, Notify};
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant, timeout_at};

use super::config::{ConsumerConfig, GroupProtocol};
use super::error::ConsumerError;
use super::events::Event;
use super::fetch::Fetcher;
use super::group::{Group, Rebalance};
use super::heartbeat::leave_group;
use super::listener::RebalanceListener;
use super::membership::Membership;
use super::offset_reset::{AutoReset, OffsetReset};
use super::position::{Leader, Position};
use super::subscription::{SubscriptionPattern, SubscriptionState};
use super::{TopicPartition, events};
use crate::client::Client;
use crate::coordinator::CoordinatorKind;
use crate::error::ClientError;
use crate::metadata::{MetadataOptions, TopicMetadata};
use crate::net::Connector;
use crate::net::Pool;
use crate::offset_and_metadata::OffsetAndMetadata;

/// Consumes records: of partitions that the user assigns, or of those that the group assigns.
///
/// Must be polled often from a single task: everything except heartbeats and read-ahead happens within its calls. Only a
/// [`Waker`] may be used by other tasks. If a call is dropped before it ends, the consumer stays usable and the next call
/// continues its work.
///
/// Call [`close`](Self::close) at the end. If it is only dropped, it stays in its group until the session times out.
pub struct Consumer {
    pub(super) client: Client,
    pub(super) config: ConsumerConfig,
    pub(super) subscription: SubscriptionState,
    pub(super) fetcher: Fetcher,
    pub(super) group: Option<Group>,
    /// Locked while it runs. If a poll is dropped meanwhile, the listener stays here.
    pub(super) listener: Option<Arc<Mutex<dyn RebalanceListener>>>,
    pub(super) tasks: JoinSet<Event>,
    /// Events that arrived during another call and must be handled by a poll.
    pub(super) deferred: VecDeque<Event>,
    /// An error that the next poll returns. New metadata clears it; if the problem still exists, it is found again.
    pub(super) failure: Option<ConsumerError>,
    /// The version of the metadata that was last handled.
    pub(super) cluster_version: u64,
    /// The version of the assignment that the client's metadata and the fetcher know.
    pub(super) assignment_version: u64,
    wake: Arc<Wake>,
    closed: bool,
}

#[derive(Debug, Default)]
struct Wake {
    is_woken: AtomicBool,
    notify: Notify,
}

/// Ends a waiting call of the consumer from another task.
#[derive(Clone, Debug)]
pub struct Waker {
    wake: Arc<Wake>,
}

impl Waker {
    /// Makes the current waiting call or, if there is none, the next one fail with [`ConsumerError::Woken`].
    pub fn wake(&self) {
        self.wake.is_woken.store(true, Ordering::Release);
        self.wake.notify.notify_one();
    }

    pub(super) async fn woken(&self) {
        self.wake.notify.notified().await;
    }
}

/// The membership of a consumer, for producers that commit its offsets in transactions (KIP-447).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerGroupMetadata {
    /// The group id.
    pub group_id: KafkaString,
    /// The generation, or with `group.protocol=consumer` the member epoch; -1 outside the group.
    pub generation_id: i32,
    /// The member id; empty outside the group.
    pub member_id: KafkaString,
    /// The instance id of a static member.
    pub group_instance_id: Option<KafkaString>,
}

impl fmt::Debug for Consumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Consumer")
            .field("config", &self.config)
            .field("subscription", &self.subscription)
            .finish_non_exhaustive()
    }
}

impl Consumer {
    /// A consumer without a subscription. Connects when first used.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    pub fn new(config: ConsumerConfig) -> Self {
        let options = Self::metadata_options(&config);
        let client = Client::start(config.client.clone(), options);
        Self::over(client, config)
    }

    /// A consumer with another way to connect, for tests.
    #[cfg_attr(not(test), expect(dead_code, reason = "only tests reach nodes otherwise"))]
    pub(crate) fn with_connector(config: ConsumerConfig, connector: Box<dyn Connector>) -> Self {
        let options = Self::metadata_options(&config);
        let client = Client::with_connector(config.client.clone(), options, connector);
        Self::over(client, config)
    }

    /// A consumer with these connections, whose fetcher `share` connects to the read layer.
    pub(super) fn shared(config: ConsumerConfig, pool: Pool, share: impl FnOnce(&mut Fetcher)) -> Self {
        let client = Client::with_pool(pool, Self::metadata_options(&config));
        let mut consumer = Self::over(client, config);
        share(&mut consumer.fetcher);
        consumer
    }

    fn metadata_options(config: &ConsumerConfig) -> MetadataOptions {
        MetadataOptions { allow_auto_create: config.allow_auto_create_topics, topic_idle: None }
    }

    fn over(client: Client, mut config: ConsumerConfig) -> Self {
        let now = Instant::now();
        let group = config.group_id.clone().map(|id| Group::new(id, &mut config, &client, now));
        Self {
            subscription: SubscriptionState::new(config.offset_reset),
            fetcher: Fetcher::new(config.fetch.clone(), &config.client),
            client,
            config,
            group,
            listener: None,
            tasks: JoinSet::new(),
            deferred: VecDeque::new(),
            failure: None,
            cluster_version: 0,
            assignment_version: 0,
            wake: Arc::new(Wake::default()),
            closed: false,
        }
    }

    /// The client underneath, for requests of other APIs.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// A handle that ends waiting calls from other tasks.
    pub fn waker(&self) -> Waker {
        Waker { wake: Arc::clone(&self.wake) }
    }

    pub(super) fn check_woken(&self) -> Result<(), ConsumerError> {
        if self.wake.is_woken.swap(false, Ordering::AcqRel) { Err(ConsumerError::Woken) } else { Ok(()) }
    }

    pub(super) fn check_open(&self) -> Result<(), ConsumerError> {
        if self.closed { Err(ConsumerError::Closed) } else { Ok(()) }
    }

    pub(super) fn check_group(&self) -> Result<&Group, ConsumerError> {
        self.check_open()?;
        self.group.as_ref().ok_or(ConsumerError::NoGroup)
    }

    /// Subscribes to these topics, whose partitions are shared with the group. Replaces the former subscription; an empty list is
    /// the same as [`unsubscribe`](Self::unsubscribe).
    ///
    /// # Errors
    ///
    /// The consumer has no group, or uses a pattern or assigned partitions.
    pub async fn subscribe<T: Into<KafkaString>>(
        &mut self,
        topics: impl IntoIterator<Item = T>,
    ) -> Result<(), ConsumerError> {
        self.check_group()?;
        let topics: BTreeSet<KafkaString> = topics.into_iter().map(Into::into).collect();
        if topics.is_empty() {
            return self.unsubscribe().await;
        }
        if self.subscription.subscribe(topics)? {
            self.want_metadata();
        }
        Ok(())
    }

    /// Subscribes to all topics whose whole name matches a regular expression, including future ones.
    ///
    /// # Errors
    ///
    /// The consumer has no group, uses another kind of subscription, or the pattern is not valid.
    pub fn subscribe_pattern(&mut self, pattern: &str) -> Result<(), ConsumerError> {
        self.check_group()?;
        self.subscription.subscribe_pattern(pattern)?;
        self.cluster_version = 0;
        self.want_metadata();
        Ok(())
    }

    /// Subscribes to all topics that match a regular expression, including future ones. The brokers evaluate it, so unlike
    /// [`subscribe_pattern`](Self::subscribe_pattern) this does not fetch the metadata of all topics.
    ///
    /// # Errors
    ///
    /// The consumer has no group, its `group.protocol` is not `consumer`, the pattern is empty, or it uses another kind of
    /// subscription. Whether the expression is valid is only known with the next poll.
    pub fn subscribe_broker_pattern(&mut self, pattern: &SubscriptionPattern) -> Result<(), ConsumerError> {
        if self.check_group()?.group_protocol != GroupProtocol::Consumer {
            let text = "server-side pattern subscription requires group.protocol=consumer";
            return Err(ClientError::Invalid(text.to_owned()).into());
        }
        self.subscription.subscribe_broker_pattern(pattern)?;
        self.want_metadata();
        Ok(())
    }

    /// Sets the listener for rebalances.
    pub fn set_listener(&mut self, listener: impl RebalanceListener + 'static) {
        self.listener = Some(Arc::new(Mutex::new(listener)));
    }

    /// Assigns these partitions, without a group. Replaces the former assignment; an empty list is the same as
    /// [`unsubscribe`](Self::unsubscribe).
    ///
    /// # Errors
    ///
    /// The consumer has subscribed to topics.
    pub async fn assign(
        &mut self,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> Result<(), ConsumerError> {
        self.check_open()?;
        let partitions: BTreeSet<TopicPartition> = partitions.into_iter().collect();
        if partitions.is_empty() {
            return self.unsubscribe().await;
        }
        self.subscription.assign_manually(partitions)?;
        self.want_metadata();
        Ok(())
    }

    /// Ends the subscription or the assignment, and leaves the group.
    ///
    /// # Errors
    ///
    /// The consumer is closed.
    pub fn unsubscribe(&mut self) -> BoxFuture<'_, Result<(), ConsumerError>> {
        Box::pin(async move {
            self.check_open()?;
            self.leave("the consumer unsubscribed from all topics").await;
            self.subscription.unsubscribe();
            self.fetcher.retain(&self.subscription);
            self.want_metadata();
            Ok(())
        })
    }

    /// The subscribed topics, by name or matching the pattern.
    pub fn subscription(&self) -> &BTreeSet<KafkaString> {
        self.subscription.topics()
    }

    /// The assigned partitions.
    pub fn assignment(&self) -> BTreeSet<TopicPartition> {
        self.subscription.assigned().cloned().collect()
    }

    /// Continues at `offset` with the next poll. The offset need not exist.
    ///
    /// # Errors
    ///
    /// The partition is not assigned, or the offset is negative.
    pub fn seek(&mut self, partition: &TopicPartition, offset: Offset) -> Result<(), ConsumerError> {
        self.seek_to(partition, &OffsetAndMetadata::new(offset))
    }

    /// Continues at an offset with its leader epoch, which allows the consumer to detect truncation.
    ///
    /// # Errors
    ///
    /// The partition is not assigned, or the offset is negative.
    pub fn seek_to(
        &mut self,
        partition: &TopicPartition,
        to: &OffsetAndMetadata,
    ) -> Result<(), ConsumerError> {
        if !to.offset.is_some() {
            let error = format!("seek offset must not be a negative number, but is {}", to.offset);
            return Err(ClientError::Invalid(error).into());
        }
        let leader = self.leader(partition);
        let state = self.subscription.assigned_mut(partition)?;
        state.seek_unvalidated(Position { offset: to.offset, offset_epoch: to.leader_epoch, leader });
        self.fetcher.forget(partition);
        Ok(())
    }

    /// Like [`seek`](Self::seek), for an offset that is known to exist, such as that of a record which the caller could not use yet.
    /// A consumer of [`SharedReads`](super::SharedReads) may then get records that were fetched before this call.
    ///
    /// # Errors
    ///
    /// The partition is not assigned.
    pub fn rewind(&mut self, partition: &TopicPartition, offset: Offset) -> Result<(), ConsumerError> {
        let leader = self.leader(partition);
        self.subscription.assigned_mut(partition)?.seek_unvalidated(Position {
            offset,
            offset_epoch: None,
            leader,
        });
        self.fetcher.drop_buffered(partition);
        Ok(())
    }

    /// Whether [`SharedReads`](super::SharedReads) is fetching existing records for this consumer. They expire unless a poll follows soon.
    pub fn is_fetching_backlog(&self) -> bool {
        self.fetcher.is_fetching_backlog()
    }

    /// Whether the next record is there, but [`SharedReads`](super::SharedReads) had no memory for it.
    pub fn is_waiting_for_memory(&self) -> bool {
        self.fetcher.is_waiting_for_memory()
    }

    /// Tells [`SharedReads`](super::SharedReads) that no poll follows soon, so that it reserves no memory for this consumer.
    pub fn stop_waiting(&mut self) {
        self.fetcher.stop_waiting();
    }

    /// Continues at the first existing record of these partitions, or of all if none are named.
    ///
    /// # Errors
    ///
    /// A partition is not assigned.
    pub fn seek_to_beginning(&mut self, partitions: &[TopicPartition]) -> Result<(), ConsumerError> {
        self.seek_by(partitions, OffsetReset::Earliest)
    }

    /// Continues after the last record of these partitions, or of all if none are named.
    ///
    /// # Errors
    ///
    /// A partition is not assigned.
    pub fn seek_to_end(&mut self, partitions: &[TopicPartition]) -> Result<(), ConsumerError> {
        self.seek_by(partitions, OffsetReset::Latest)
    }

    fn seek_by(&mut self, partitions: &[TopicPartition], to: OffsetReset) -> Result<(), ConsumerError> {
        let all: Vec<TopicPartition>;
        let partitions = if partitions.is_empty() {
            all = self.subscription.assigned().cloned().collect();
            &all
        } else {
            partitions
        };
        for partition in partitions {
            self.subscription.assigned_mut(partition)?.reset(to);
            self.fetcher.forget(partition);
        }
        Ok(())
    }

    pub(super) fn leader(&self, partition: &TopicPartition) -> Leader {
        let cluster = self.client.metadata().cluster();
        events::leader_of(&cluster, partition).unwrap_or_default()
    }

    /// Stops consuming these partitions until they are resumed. They stay assigned.
    ///
    /// # Errors
    ///
    /// A partition is not assigned.
    pub fn pause(&mut self, partitions: &[TopicPartition]) -> Result<(), ConsumerError> {
        self.set_paused(partitions, true)
    }

    /// Continues to consume these partitions.
    ///
    /// # Errors
    ///
    /// A partition is not assigned.
    pub fn resume(&mut self, partitions: &[TopicPartition]) -> Result<(), ConsumerError> {
        self.set_paused(partitions, false)
    }

    fn set_paused(&mut self, partitions: &[TopicPartition], paused: bool) -> Result<(), ConsumerError> {
        for partition in partitions {
            self.subscription.assigned_mut(partition)?.paused = paused;
        }
        Ok(())
    }

    /// Changes `max.poll.records` for the next polls. The least is 1.
    pub fn set_max_poll_records(&mut self, count: usize) {
        self.config.max_poll_records = count.max(1);
    }

    /// The paused partitions.
    pub fn paused(&self) -> BTreeSet<TopicPartition> {
        let paused = self.subscription.partitions().filter(|(_, state)| state.paused);
        paused.map(|(partition, _)| partition.clone()).collect()
    }

    /// Whether polls have passed offsets whose records compaction has removed. Markers and aborted records are no such gap.
    pub fn has_met_gap(&self) -> bool {
        self.fetcher.has_met_gap
    }

    /// Like [`Self::has_met_gap`], for the polls since the last call.
    pub fn take_gap(&mut self) -> bool {
        std::mem::take(&mut self.fetcher.has_met_gap)
    }

    /// The assigned partitions whose position `auto.offset.reset` has chosen since the last call. Ask after each poll to learn of
    /// records that retention has removed before they were read. Several resets of a partition are returned as one.
    pub fn take_auto_resets(&mut self) -> Vec<(TopicPartition, AutoReset)> {
        self.subscription.take_auto_resets()
    }

    /// The position of a partition, if it is known without a request.
    pub fn known_position(&self, partition: &TopicPartition) -> Option<Offset> {
        Some(self.subscription.state(partition)?.position()?.offset)
    }

    /// The lag of a partition, as of the last fetch.
    pub fn current_lag(&self, partition: &TopicPartition) -> Option<i64> {
        self.subscription.lag(partition, self.fetcher.is_read_committed())
    }

    /// The metadata of a topic. It is fetched if it is not known.
    ///
    /// # Errors
    ///
    /// The topic does not exist, or no node answered in `default.api.timeout.ms`.
    pub async fn partitions_for(&self, topic: &str) -> Result<Arc<TopicMetadata>, ConsumerError> {
        self.check_open()?;
        Ok(self.client.metadata().topic(&topic.into(), self.client.deadline()).await?)
    }

    /// The membership, for producers that commit offsets in transactions.
    ///
    /// # Errors
    ///
    /// The consumer has no group.
    pub fn group_metadata(&self) -> Result<ConsumerGroupMetadata, ConsumerError> {
        let group = self.check_group()?;
        let current = group.membership.look(Membership::generation);
        // The coordinator accepts a commit that names no member, so one that it has removed must still name itself.
        let former =
            group.assigned_in.as_ref().filter(|_| current.is_none() && self.subscription.is_by_group());
        let generation = former.cloned().unwrap_or(current);

        Ok(ConsumerGroupMetadata {
            group_id: group.id.clone(),
            generation_id: generation.id,
            member_id: generation.member_id,
            group_instance_id: group.instance_id.clone(),
        })
    }

    /// Rejoins the group with the next poll. Does nothing with `group.protocol=consumer`, where only the coordinator moves
    /// partitions.
    ///
    /// # Errors
    ///
    /// The consumer has no group.
    pub fn enforce_rebalance(&mut self, reason: &str) -> Result<(), ConsumerError> {
        self.check_group()?.request_rejoin(reason);
        Ok(())
    }

    /// Commits the consumed offsets if automatic commits are enabled, leaves the group unless the member is static, and closes
    /// all connections, within `limit`.
    ///
    /// # Errors
    ///
    /// The last commit failed. The consumer is closed nevertheless.
    pub fn close(mut self, limit: Duration) -> BoxFuture<'static, Result<(), ConsumerError>> {
        Box::pin(async move {
            let deadline = events::later(Instant::now(), limit);
            // No waker can reach the consumer any more; the time limit applies instead.
            self.wake = Arc::default();
            let mut result = Ok(());
            if self.group.as_ref().is_some_and(|group| group.auto_commit.is_some())
                && !self.subscription.is_empty()
            {
                let offsets = self.consumed();
                if !offsets.is_empty() && self.may_commit() {
                    result = timeout_at(deadline, self.commit_offsets(offsets)).await.unwrap_or(Ok(()));
                }
            }
            // Commits that the user has queued also get time to complete.
            while self.group.as_ref().is_some_and(|group| group.commit_in_flight) && Instant::now() < deadline
            {
                if self.wait_outside_poll(deadline).await.is_err() {
                    break;
                }
            }
            let _ = timeout_at(deadline, self.leave("the consumer is being closed")).await;
            // A fetch whose response is no longer needed has a session to close nevertheless.
            while let Some(event) = self.deferred.pop_front() {
                if let Event::Fetched(_) = event {
                    let _ = self.handle(event);
                }
            }
            let _ = timeout_at(deadline, self.close_sessions()).await;
            self.closed = true;
            self.tasks.abort_all();
            self.client.close();
            result
        })
    }

    async fn close_sessions(&mut self) {
        for call in self.fetcher.close() {
            let Some(connection) = self.client.open_connection(call.node, crate::net::Purpose::General)
            else {
                continue;
            };
            let _ = connection.call(&call.request, call.versions, self.config.client.request_timeout).await;
        }
    }

    /// Revokes the partitions of the group and leaves it.
    fn leave<'a>(&'a mut self, reason: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if !self.subscription.is_by_group() {
                return;
            }
            self.give_up_all().await;
            let Some(group) = &mut self.group else { return };
            let request = group.membership.with(|membership| membership.leave(reason));
            if !matches!(group.rebalance, Rebalance::Joining) {
                group.rebalance = Rebalance::None;
            }
            (group.joined_topics, group.assigned_by) = (None, None);
            // If no coordinator is known, the session times out.
            let coordinator = self.client.known_coordinator(CoordinatorKind::Group, &group.id);
            let Some(request) = request.filter(|_| coordinator.is_some()) else { return };
            let id = group.id.clone();
            leave_group(&self.client, &id, request).await;
        })
    }
}
