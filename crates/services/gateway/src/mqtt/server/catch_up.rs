//! Reads a Kafka topic for a single client that has fallen behind, or was away.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_client::consumer::{ConsumerError, ConsumerRecord};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::broker::Broker;
use super::hub::Hub;
use super::inbox::{BYTES_MAX, LogMessage, MESSAGES_MAX};
use crate::shared::fanout::{Backlog, Positions};

/// The longest wait for records.
const POLL: Duration = Duration::from_secs(1);

/// How long a reader keeps its place, and how long of that it waits for its client to take a batch.
const TURN: Duration = Duration::from_secs(30);
const PATIENCE: Duration = Duration::from_secs(1);

/// The same while no place is free.
const SHORT_TURN: Duration = Duration::from_secs(1);
const SHORT_PATIENCE: Duration = Duration::from_millis(50);

/// The pause after a failure.
const PAUSE: Duration = Duration::from_secs(1);

/// What a client has to read by itself.
pub(super) struct Behind {
    pub(super) hub: Arc<Hub>,
    pub(super) from: Positions,
    /// Partitions and offsets of earlier messages that the client has not acknowledged.
    pub(super) repeats: BTreeSet<(i32, i64)>,
    /// How far the hub had read when the client returned. None if the client was not away, but is slow.
    pub(super) returned_at: Option<Positions>,
}

/// Messages that were read together.
#[derive(Default)]
pub(super) struct Batch {
    pub(super) messages: VecDeque<Arc<LogMessage>>,
    /// Where the client stands after them.
    pub(super) next: Positions,
    /// Unacknowledged messages that are no longer in Kafka.
    pub(super) gone: Vec<(i32, i64)>,
    /// Whether the client gets the next messages from the hub again.
    pub(super) is_last: bool,
}

/// Starts to read. The reader ends with the last batch, or when the receiver is dropped.
pub(super) fn start(broker: &Arc<Broker>, subscriber: u64, behind: Behind) -> mpsc::Receiver<Batch> {
    let (sender, receiver) = mpsc::channel(1);
    let reader = Reader {
        broker: Arc::clone(broker),
        subscriber,
        behind,
        backlog: None,
        batch: Batch::default(),
        batch_bytes: 0,
        batches: sender,
    };
    tokio::spawn(reader.run());
    receiver
}

struct Reader {
    broker: Arc<Broker>,
    subscriber: u64,
    behind: Behind,
    backlog: Option<Backlog>,
    /// What the client gets next. The channel has room for it as long as the reader has a place.
    batch: Batch,
    batch_bytes: usize,
    batches: mpsc::Sender<Batch>,
}

/// Why a reader gives up its place.
#[derive(PartialEq, Eq)]
enum Stop {
    CaughtUp,
    Later,
}

impl Reader {
    async fn run(mut self) {
        // Without the hub's position, the client would count as caught up.
        while !self.behind.hub.is_ready().await {
            if self.batches.is_closed() {
                return;
            }
        }
        if let Some(end) = self.behind.returned_at.take() {
            let end = if end == Positions::default() { self.behind.hub.positions() } else { end };
            self.backlog = Some(Backlog::new(end, self.broker.offline_bytes_max));
            self.rewind_beyond_the_end().await;
        }
        if self.has_caught_up() {
            self.batch.is_last = true;
            return self.send_batch();
        }
        let broker = Arc::clone(&self.broker);
        // A client that takes no messages is waited for without a place, so that it holds up no other.
        while self.batches.reserve().await.is_ok() {
            // The semaphore is never closed.
            let place = broker.catch_ups.acquire().await;
            let stop = self.read().await;
            drop(place);
            match stop {
                Ok(Stop::CaughtUp) => return,
                Ok(Stop::Later) => {}
                Err(error) => {
                    let topic = &*self.behind.hub.topic;
                    tracing::warn!(%error, topic, "an MQTT client waits for its earlier messages");
                    sleep(PAUSE).await;
                }
            }
        }
    }

    /// A position beyond the end of a partition is one of an earlier topic with this name. All records of the new one are new to the client.
    async fn rewind_beyond_the_end(&mut self) {
        let Behind { hub, from, repeats, .. } = &mut self.behind;
        // The hub of another node may simply have been a little ahead.
        while !hub.positions().has_reached(from) && !self.batches.is_closed() {
            let Ok(ends) = self.broker.clients.edge(&hub.topic, OffsetSpec::Latest).await else {
                sleep(PAUSE).await;
                continue;
            };
            *from = ends
                .iter()
                .map(|(partition, end)| {
                    (partition, if from.of(partition) > end { 0 } else { from.of(partition) })
                })
                .collect();
            self.batch
                .gone
                .extend(repeats.extract_if(.., |(partition, offset)| *offset >= ends.of(*partition)));
            return;
        }
    }

    fn has_caught_up(&self) -> bool {
        self.behind.repeats.is_empty() && self.behind.hub.catch_up(self.subscriber, &self.behind.from)
    }

    /// Reads for one turn.
    async fn read(&mut self) -> Result<Stop, ConsumerError> {
        let (topic, began) = (Arc::clone(&self.behind.hub.topic), Instant::now());
        let mut start = self.behind.from.clone();
        self.behind.repeats.iter().for_each(|(partition, offset)| start.retreat(*partition, *offset));
        // Records that are too old are gone, and partitions may be new.
        for (partition, offset) in self.broker.clients.edge(&topic, OffsetSpec::Earliest).await?.iter() {
            start.advance(partition, offset);
        }
        let mut consumer = self.broker.clients.reader_at(&topic, &start).await?;
        loop {
            let records = consumer.poll(POLL).await?;
            for record in records.iter() {
                self.take(&record);
                if self.skip_if_exceeded() {
                    self.send_batch();
                    return Ok(Stop::Later);
                }
                let is_full = self.batch_bytes >= BYTES_MAX || self.batch.messages.len() >= MESSAGES_MAX;
                if is_full && !self.hand_over().await {
                    return Ok(Stop::Later);
                }
            }
            for partition in consumer.assignment() {
                let next = consumer.position(&partition).await?.0;
                self.behind.from.advance(partition.partition, next);
                let is_passed = |(of, offset): &(i32, i64)| *of == partition.partition && *offset < next;
                self.batch.gone.extend(self.behind.repeats.extract_if(.., is_passed));
            }
            if self.has_caught_up() {
                self.batch.is_last = true;
                self.send_batch();
                return Ok(Stop::CaughtUp);
            }
            let turn = if self.is_crowded() { SHORT_TURN } else { TURN };
            if !self.hand_over().await || began.elapsed() >= turn {
                return Ok(Stop::Later);
            }
        }
    }

    fn take(&mut self, record: &ConsumerRecord<'_>) {
        let (partition, offset) = (record.partition(), record.offset().0);
        let bytes = record.value().map_or(0, <[u8]>::len);
        let Behind { hub, from, repeats, .. } = &mut self.behind;
        let is_new = from.of(partition) <= offset;
        if let Some(backlog) = self.backlog.as_mut().filter(|_| is_new) {
            backlog.count(partition, offset, bytes);
        }
        let is_repeat = repeats.remove(&(partition, offset));
        if is_repeat || is_new && hub.wants(self.subscriber, record) {
            match self.broker.message(&hub.topic, record) {
                Some(message) => self.batch.messages.push_back(message),
                // It has expired.
                None => self.batch.gone.extend(is_repeat.then_some((partition, offset))),
            }
            self.batch_bytes += bytes;
        }
        from.advance(partition, offset + 1);
    }

    fn is_crowded(&self) -> bool {
        self.broker.catch_ups.available_permits() == 0
    }

    fn send_batch(&mut self) {
        self.batch_bytes = 0;
        let batch = Batch { next: self.behind.from.clone(), ..std::mem::take(&mut self.batch) };
        // The client may be gone.
        let _ = self.batches.try_send(batch);
    }

    /// Sends the batch. Returns whether there is room for the next one in time.
    async fn hand_over(&mut self) -> bool {
        self.send_batch();
        let patience = if self.is_crowded() { SHORT_PATIENCE } else { PATIENCE };
        matches!(timeout(patience, self.batches.reserve()).await, Ok(Ok(_)))
    }

    /// Goes on with what was written since the client's return, if it was away for too long.
    fn skip_if_exceeded(&mut self) -> bool {
        let Some(backlog) = self.backlog.take_if(|backlog| backlog.is_exceeded()) else { return false };
        let (topic, skipped) = (&*self.behind.hub.topic, backlog.skip(&mut self.behind.from));
        tracing::warn!(
            topic,
            skipped,
            "an MQTT client was away for longer than ottla.mqtt.offline.bytes; records are skipped"
        );
        self.batch.gone.extend(std::mem::take(&mut self.behind.repeats));
        true
    }
}
