//! Reads a followed topic for ever: it finds the topic, reads it, and starts again after each failure.

use std::time::Duration;

use ottla_client::ClientError;
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::{Consumer, ConsumerError, ConsumerRecords};
use ottla_io::Backoff;
use ottla_record::Offset;
use ottla_wire::{ErrorCode, Uuid};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{FollowedTopic, Found, SHORT_PAUSE, StartAt, advance, covers};

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(2));

/// How long a poll waits while no request does, and the pause between looks for a missing topic.
const IDLE_POLL: Duration = Duration::from_secs(1);

/// How long a poll waits while a request does. The end of a transaction moves the position without a record, which ends no poll.
const URGENT_POLL: Duration = Duration::from_millis(5);

/// What a service learns from its topic.
#[derive(Debug)]
pub enum TopicEvent {
    /// The next records. No record comes twice, also not after a failure.
    Records(ConsumerRecords),
    /// All records have come that the topic had at the start, or after the last [`Reset`](Self::Reset).
    Loaded,
    /// The topic was replaced, as by a mirror, or it was deleted and is not one that the follower creates. The next records are the
    /// first of the new topic.
    Reset,
}

/// The reader of a [`FollowedTopic`].
#[derive(Debug)]
pub struct Follower {
    topic: FollowedTopic,
    /// None before the topic is found, and after a failure.
    consumer: Option<Consumer>,
    /// The topic that the positions belong to.
    id: Option<Uuid>,
    /// Applies to the first topic that is found.
    start: StartAt,
    /// For each partition the offset after the last record that was returned.
    positions: Vec<i64>,
    /// The end offsets that must be reached before [`TopicEvent::Loaded`].
    ends: Vec<i64>,
    is_loaded: bool,
    /// Failures in a row.
    failures: u32,
    retry_at: Option<Instant>,
}

impl Follower {
    pub(super) fn new(topic: FollowedTopic) -> Self {
        Self {
            start: topic.0.config.start,
            topic,
            consumer: None,
            id: None,
            positions: Vec::new(),
            ends: Vec::new(),
            is_loaded: false,
            failures: 0,
            retry_at: None,
        }
    }

    /// Waits for the next event, through all failures. The call tells waiting requests that the event before is applied, so the
    /// service must call again at once. It may be cancelled without losing an event.
    pub async fn next(&mut self) -> TopicEvent {
        loop {
            self.publish();
            if let Some(retry_at) = self.retry_at {
                sleep_until(retry_at).await;
                self.retry_at = None;
            }
            let step = if self.consumer.is_some() { self.poll().await } else { self.open().await };
            match step {
                Ok(Some(event)) => {
                    self.recover();
                    return event;
                }
                Ok(None) => {}
                Err(error) => self.fail(error.to_string()),
            }
        }
    }

    fn publish(&self) {
        let shared = &self.topic.0;
        if *shared.positions.borrow() != self.positions {
            shared.positions.send_replace(self.positions.clone());
        }
        if self.topic.is_ready() != self.is_loaded {
            shared.is_ready.send_replace(self.is_loaded);
        }
    }

    fn fail(&mut self, problem: String) {
        self.consumer = None;
        self.failures = self.failures.saturating_add(1);
        self.retry_at = Some(Instant::now() + BACKOFF.jittered(self.failures));
        let before = self.topic.0.problem.lock().replace(problem.clone());
        if before.is_none_or(|before| !is_same_cause(&before, &problem)) {
            tracing::warn!(topic = self.topic.name(), problem, "the topic cannot be read at the moment");
        }
    }

    fn recover(&mut self) {
        if std::mem::take(&mut self.failures) > 0 {
            *self.topic.0.problem.lock() = None;
            tracing::info!(topic = self.topic.name(), "the topic is readable again");
        }
    }

    fn is_urgent(&self) -> bool {
        !self.is_loaded || self.topic.0.positions.receiver_count() > 0
    }

    fn reset(&mut self) -> TopicEvent {
        (self.id, self.start, self.is_loaded) = (None, StartAt::Offset(0), false);
        self.positions.clear();
        self.publish();
        TopicEvent::Reset
    }

    /// Finds the topic, and makes a consumer at the positions.
    async fn open(&mut self) -> Result<Option<TopicEvent>, ConsumerError> {
        let creates = self.topic.0.config.creates;
        // A deleted topic is not created again: a mirror or an operator may be about to restore it.
        let mut found = match self.id {
            None if creates => Some(self.topic.find_or_create().await?),
            _ => self.topic.find().await?,
        };
        if found.is_none() && self.id.is_some() {
            // One broker may not know a new topic yet.
            sleep(IDLE_POLL).await;
            found = self.topic.find().await?;
        }
        match (found, self.id) {
            (Some(found), Some(id)) if found.id != id => return Ok(Some(self.reset())),
            (Some(found), _) => self.assign(found).await?,
            (None, _) if creates => {
                let problem = "it was deleted; restore it, or restart the service to create an empty one";
                return Err(ClientError::Invalid(problem.to_owned()).into());
            }
            (None, Some(_)) => return Ok(Some(self.reset())),
            (None, None) if !self.is_loaded => {
                self.is_loaded = true;
                return Ok(Some(TopicEvent::Loaded));
            }
            (None, None) => {
                self.recover();
                let pause = if self.is_urgent() { SHORT_PAUSE } else { IDLE_POLL };
                let _ = timeout(pause, self.topic.0.hurry.notified()).await;
            }
        }
        Ok(None)
    }

    async fn assign(&mut self, found: Found) -> Result<(), ConsumerError> {
        let (topic, count) = (&self.topic, found.partitions);
        self.ends = topic.offsets(count, OffsetSpec::Latest).await?;
        let mut positions = match self.start {
            _ if self.id.is_some() => self.positions.clone(),
            StartAt::Offset(offset) => vec![offset; count],
            StartAt::Time(time) => {
                let first = topic.offsets(count, OffsetSpec::AtTimestamp(time)).await?;
                first
                    .iter()
                    .zip(&self.ends)
                    .map(|(first, end)| if *first < 0 { *end } else { *first })
                    .collect()
            }
        };
        positions.resize(count, 0);
        let is_committed = topic.0.config.isolation == IsolationLevel::ReadCommitted;
        let consumer = topic.0.login.consumer(&[
            ("client.id", &topic.0.config.client_id),
            ("isolation.level", if is_committed { "read_committed" } else { "read_uncommitted" }),
            ("auto.offset.reset", "earliest"),
            ("allow.auto.create.topics", "false"),
            ("max.poll.records", "5000"),
            ("fetch.max.wait.ms", "5000"),
        ]);
        let mut consumer = consumer.map_err(|error| ClientError::Invalid(error.to_string()))?;
        consumer.assign(topic.partitions(count)).await?;
        for (partition, position) in topic.partitions(count).zip(&positions) {
            consumer.seek(&partition, Offset(*position))?;
        }
        (self.consumer, self.id, self.positions) = (Some(consumer), Some(found.id), positions);
        Ok(())
    }

    async fn poll(&mut self) -> Result<Option<TopicEvent>, ConsumerError> {
        if !self.is_loaded && covers(&self.positions, &self.ends) {
            self.is_loaded = true;
            return Ok(Some(TopicEvent::Loaded));
        }
        let wait = if self.is_urgent() { URGENT_POLL } else { IDLE_POLL };
        let (Some(consumer), topic) = (&mut self.consumer, &self.topic) else { return Ok(None) };
        let polled = tokio::select! {
            polled = consumer.poll(wait) => polled,
            () = topic.0.hurry.notified() => return Ok(None),
        };
        // A consumer waits for a deleted topic, and goes on at its old positions in a new one.
        let cluster = consumer.client().metadata().cluster();
        let is_other = cluster.topic(topic.name()).is_some_and(|now| {
            now.error == ErrorCode::UnknownTopicOrPartition
                || (!now.id.is_zero() && self.id.is_some_and(|id| !id.is_zero() && id != now.id))
                || (topic.0.config.partitions.is_some() && now.partitions.len() > self.positions.len())
        });
        if is_other {
            (self.consumer, self.retry_at) = (None, Some(Instant::now() + SHORT_PAUSE));
            return Ok(None);
        }
        let records = polled?;
        if !records.is_empty() {
            for last in records.partitions().iter().filter_map(|records| records.last()) {
                advance(&mut self.positions, last.partition(), last.offset().0 + 1);
            }
            return Ok(Some(TopicEvent::Records(records)));
        }
        // Markers of transactions and records that compaction has removed move the position, too.
        for partition in topic.partitions(self.positions.len()) {
            let position = consumer.position(&partition).await?;
            advance(&mut self.positions, partition.partition, position.0);
        }
        if wait == IDLE_POLL {
            self.recover();
        }
        Ok(None)
    }
}

/// Whether two errors differ only in numbers, such as the milliseconds of a timeout.
fn is_same_cause(one: &str, other: &str) -> bool {
    let is_text = |letter: &char| !letter.is_ascii_digit();
    one.chars().filter(is_text).eq(other.chars().filter(is_text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_of_different_length_are_one_cause() {
        assert!(is_same_cause("timed out after 4999 ms", "timed out after 12 ms"));
        assert!(!is_same_cause("timed out after 4999 ms", "TOPIC_AUTHORIZATION_FAILED"));
    }
}
