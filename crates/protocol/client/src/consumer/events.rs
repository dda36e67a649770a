//! The events that a consumer waits for, and how it handles them.
//!
//! Requests run in tasks and end with an [`Event`]. Events are only handled within calls of the consumer, so its state never
//! changes between two calls.

use std::collections::BTreeMap;
use std::time::SystemTime;

use futures_util::future::BoxFuture;
use ottla_record::Timestamp;
use ottla_wire::api::join_group::JoinGroupResponse;
use ottla_wire::api::sync_group::SyncGroupResponse;
use ottla_wire::{ErrorCode, KafkaString, Uuid};
use tokio::time::{Duration, Instant, sleep_until};

use super::error::ConsumerError;
use super::fetch::{ClusterNews, FetchAnswer, FetchCall};
use super::group::{Commit, Rebalance};
use super::membership::Generation;
use super::offset_reset::OffsetReset;
use super::position::{Leader, Position};
use super::records::ConsumerRecords;
use super::requests::{OffsetAndTimestamp, Offsets, PartitionResult};
use super::{Consumer, TopicPartition};
use crate::client::{Client, Target};
use crate::error::ClientError;
use crate::metadata::Cluster;

/// The end of a task.
pub(super) enum Event {
    /// The runtime of the task is shutting down.
    Cancelled,
    Fetched(FetchAnswer),
    Joined {
        sent: Generation,
        result: Result<JoinGroupResponse, ClientError>,
    },
    /// Names for topic ids in the coordinator's assignment; some may be missing.
    TopicsNamed(BTreeMap<Uuid, KafkaString>),
    /// The metadata for a leader is current or could not be fetched.
    LeaderReady(Result<(), ClientError>),
    Synced {
        sent: Generation,
        result: Result<SyncGroupResponse, ClientError>,
    },
    Committed {
        sent: Generation,
        commit: Commit,
        result: Result<Vec<(TopicPartition, ErrorCode)>, ClientError>,
    },
    CommittedFetched {
        asked: Vec<TopicPartition>,
        result: Result<Offsets, ClientError>,
    },
    /// The first metadata has arrived or could not be fetched; these partitions waited for it.
    ClusterKnown {
        waiting: Vec<TopicPartition>,
        result: Result<(), ClientError>,
    },
    Listed {
        asked: Vec<(TopicPartition, OffsetReset)>,
        results: Vec<PartitionResult<Option<OffsetAndTimestamp>>>,
    },
    Ended {
        asked: Vec<(TopicPartition, Position)>,
        results: Vec<PartitionResult<Option<Position>>>,
    },
}

impl Event {
    /// Whether only a poll may handle the event, as it continues a rebalance or brings records.
    fn belongs_into_poll(&self) -> bool {
        matches!(self, Self::Joined { .. } | Self::LeaderReady(_) | Self::Synced { .. } | Self::Fetched(_))
    }
}

/// Wall-clock time, which brokers compare with the timestamps of records.
pub(super) fn wall_clock() -> Timestamp {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

/// `now` plus `wait`, or a time decades away if that is out of range.
pub(super) fn later(now: Instant, wait: Duration) -> Instant {
    const FAR: Duration = Duration::from_secs(30 * 365 * 86_400);
    now + wait.min(FAR)
}

/// The leader of a partition, as far as the client knows.
pub(super) fn leader_of(cluster: &Cluster, partition: &TopicPartition) -> Option<Leader> {
    let known = cluster.partition(&partition.topic, partition.partition)?;
    let id = known.leader.filter(|id| cluster.brokers.contains_key(id));
    Some(Leader { id, epoch: Some(known.leader_epoch).filter(|epoch| epoch.is_some()) })
}

impl Consumer {
    /// Returns up to `max.poll.records` records, waiting up to `timeout` if there are none. Also does all other work that is due:
    /// joining the group, finding start positions, committing.
    ///
    /// # Errors
    ///
    /// There is no subscription, the consumer was woken up, or a permanent error occurred. The next poll continues.
    pub fn poll(&mut self, timeout: Duration) -> BoxFuture<'_, Result<ConsumerRecords, ConsumerError>> {
        self.poll_up_to(usize::MAX, timeout, false)
    }

    /// With `ends_at_markers`, it also returns without records when a position has advanced.
    pub(super) fn poll_up_to(
        &mut self,
        count: usize,
        timeout: Duration,
        ends_at_markers: bool,
    ) -> BoxFuture<'_, Result<ConsumerRecords, ConsumerError>> {
        Box::pin(async move {
            self.check_open()?;
            if self.subscription.is_empty() {
                return Err(ConsumerError::NothingSubscribed);
            }
            // Gives connections and heartbeats time to run, even if the user never waits.
            tokio::task::yield_now().await;
            let deadline = later(Instant::now(), timeout);
            loop {
                self.check_woken()?;
                let now = Instant::now();
                if let Some(group) = self.group.as_ref().filter(|_| self.subscription.is_by_group()) {
                    group.membership.with(|membership| membership.polled(now))?;
                }
                while let Some(event) = self.deferred.pop_front().or_else(|| self.ready_event()) {
                    self.handle(event)?;
                }
                self.advance_group(now).await?;
                self.handle_shared(now)?;
                self.update_positions(now)?;
                let before = ends_at_markers.then(|| self.position_sum());
                let records = self.collect(count.min(self.config.max_poll_records), now)?;
                if !records.is_empty()
                    || before.is_some_and(|before| before != self.position_sum())
                    || now >= deadline
                {
                    return Ok(records);
                }
                if !self.deferred.is_empty() {
                    // The records arrived while the listener ran.
                    continue;
                }
                let until = self.next_timer(now).map_or(deadline, |timer| timer.min(deadline));
                if let Some(event) = self.wait(until).await {
                    self.handle(event)?;
                }
            }
        })
    }

    fn ready_event(&mut self) -> Option<Event> {
        self.tasks.try_join_next().map(joined)
    }

    /// Waits for an event until `until`.
    async fn wait(&mut self, until: Instant) -> Option<Event> {
        let version = self.cluster_version;
        let news = self.group.as_ref().map(|group| std::sync::Arc::clone(&group.membership));
        let news = async {
            match &news {
                Some(membership) => membership.news.notified().await,
                None => std::future::pending().await,
            }
        };
        let client = self.client.clone();
        let wake = self.waker();
        tokio::select! {
            Some(event) = self.tasks.join_next() => Some(joined(event)),
            () = wake.woken() => None,
            () = news => None,
            () = self.fetcher.shared_changed() => None,
            _ = client.metadata().changed(version) => None,
            () = sleep_until(until) => None,
        }
    }

    fn next_timer(&self, now: Instant) -> Option<Instant> {
        let group = self.group.as_ref().filter(|_| self.subscription.is_by_group());
        let rebalance = group.and_then(|group| match group.rebalance {
            Rebalance::Waiting(at) => Some(at),
            Rebalance::Committing { until } => Some(until),
            _ => None,
        });
        let polled = group.and_then(|group| group.membership.look(|membership| membership.next_polled(now)));
        let auto_commit =
            self.group.as_ref().and_then(|group| group.auto_commit.as_ref()).map(|auto| auto.next);
        let (positions, fetches) = (self.subscription.next_retry(now), self.fetcher.next_retry());
        let timers = [rebalance, polled, auto_commit, positions, fetches];
        timers.into_iter().flatten().filter(|timer| *timer > now).min()
    }

    /// Waits for an event within a call other than a poll.
    pub(super) async fn wait_outside_poll(&mut self, deadline: Instant) -> Result<(), ConsumerError> {
        self.check_woken()?;
        let start = Instant::now();
        if start >= deadline {
            return Err(ClientError::TimedOut { api: None, after: Duration::ZERO, last: None }.into());
        }
        let known = self.cluster_version;
        self.take_note_of_cluster();
        if self.cluster_version != known {
            // The caller has sent its requests by older metadata, and no event would tell it of the new leaders.
            return Ok(());
        }
        let until = self.subscription.next_retry(start).map_or(deadline, |timer| timer.min(deadline));
        match self.wait(until).await {
            Some(Event::Cancelled) => return Err(ConsumerError::Closed),
            Some(event) if event.belongs_into_poll() => self.deferred.push_back(event),
            Some(event) => {
                if let Err(error) = self.handle(event) {
                    // This error does not concern the current call; the next poll returns it.
                    self.failure = Some(error);
                }
            }
            None => {}
        }
        Ok(())
    }

    pub(super) fn handle(&mut self, event: Event) -> Result<(), ConsumerError> {
        match event {
            Event::Cancelled => Err(ConsumerError::Closed),
            Event::Fetched(answer) => self.handle_fetched(answer),
            Event::Joined { sent, result } => self.handle_joined(&sent, result),
            Event::TopicsNamed(names) => {
                self.handle_topics_named(names);
                Ok(())
            }
            Event::LeaderReady(result) => self.handle_leader_ready(result),
            Event::Synced { sent, result } => self.handle_synced(&sent, result),
            Event::Committed { sent, commit, result } => {
                self.handle_committed(&sent, commit, result);
                Ok(())
            }
            Event::CommittedFetched { asked, result } => self.handle_committed_fetched(&asked, result),
            Event::ClusterKnown { waiting, result } => self.handle_cluster_known(waiting, result),
            Event::Listed { asked, results } => self.handle_listed(&asked, results),
            Event::Ended { asked, results } => self.handle_ended(&asked, results),
        }
    }

    /// Takes the records that have arrived, and asks for more.
    fn collect(&mut self, max: usize, now: Instant) -> Result<ConsumerRecords, ConsumerError> {
        if !self.fetcher.is_shared() {
            let records = self.fetcher.collect(max, &mut self.subscription)?;
            self.send_fetches(now);
            return Ok(records);
        }

        let cluster = self.client.metadata().cluster();
        let mut news = ClusterNews::default();
        let records = self.fetcher.collect_shared(max, now, &mut self.subscription, &cluster, &mut news);
        self.apply_news(&news);
        records
    }

    fn handle_shared(&mut self, now: Instant) -> Result<(), ConsumerError> {
        let retry_at = now + self.config.client.retry_backoff;
        let mut news = ClusterNews::default();
        let result = self.fetcher.handle_shared(now, retry_at, &mut self.subscription, &mut news);
        self.apply_news(&news);
        result
    }

    fn send_fetches(&mut self, now: Instant) {
        let cluster = self.client.metadata().cluster();
        let mut news = ClusterNews::default();
        for call in self.fetcher.calls(now, &self.subscription, &cluster, &mut news) {
            self.tasks.spawn(fetch(self.client.clone(), call));
        }
        if news.is_stale {
            // A partition has no known leader, for example because it is newer than the metadata.
            self.client.metadata().request_update();
        }
    }

    fn handle_fetched(&mut self, answer: FetchAnswer) -> Result<(), ConsumerError> {
        let now = Instant::now();
        let retry_at = now + self.config.client.retry_backoff;
        let (news, result) = self.fetcher.handle(now, retry_at, answer, &mut self.subscription);
        self.apply_news(&news);
        result
    }

    fn apply_news(&self, news: &ClusterNews) {
        let metadata = self.client.metadata();
        if !news.leaders.is_empty() {
            metadata.update_leaders(&news.leaders, &news.brokers);
        }
        if news.is_stale {
            metadata.request_update();
        }
    }
}

/// The event of a finished task. A panic continues in the caller.
fn joined(result: Result<Event, tokio::task::JoinError>) -> Event {
    match result {
        Ok(event) => event,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            Err(_) => Event::Cancelled,
        },
    }
}

async fn fetch(client: Client, call: FetchCall) -> Event {
    let answer = async {
        let deadline = client.deadline();
        let connection = client.connection(&Target::Broker(call.node), deadline).await?;
        let version = connection
            .versions()
            .choose(ottla_wire::api::ApiKey::Fetch, call.versions)
            .map_err(ClientError::from)?;
        let pending = connection.send(&call.request, version, client.config().request_timeout).await?;
        Ok::<_, ClientError>((pending.answer().await?, version))
    };
    let response =
        answer.await.inspect_err(|error| tracing::debug!(node = call.node, %error, "fetch failed")).ok();
    Event::Fetched(FetchAnswer { node: call.node, response })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn cancelled_request_is_no_panic() {
        let request = tokio::spawn(std::future::pending());
        request.abort();
        assert!(matches!(joined(request.await), Event::Cancelled));
    }
}
