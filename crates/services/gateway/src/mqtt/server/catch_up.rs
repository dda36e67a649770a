//! Reads a Kafka topic for a single client that has fallen behind, or was away.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_client::consumer::{ConsumerError, ConsumerRecord};
use ottla_mqtt::connection::Position;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::broker::Broker;
use super::hub::Hub;
use super::inbox::{BYTES_MAX, LogMessage, MESSAGES_MAX};
use crate::shared::clients::{is_replaced, take_removed};
use crate::shared::fanout::{Backlog, Positions, TopicPosition, carry, last_epochs};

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
    pub(super) from: TopicPosition,
    /// Earlier messages that the client has not acknowledged, by partition and offset.
    pub(super) repeats: BTreeMap<(i32, i64), Position>,
    /// How far the hub had read when the client returned. None if the client was not away, but is slow.
    pub(super) returned_at: Option<TopicPosition>,
}

/// Messages that were read together.
#[derive(Default)]
pub(super) struct Batch {
    pub(super) messages: VecDeque<Arc<LogMessage>>,
    /// Where the client stands after them. Only a batch without messages leads to another topic.
    pub(super) next: TopicPosition,
    /// Unacknowledged messages that are no longer in Kafka.
    pub(super) gone: Vec<Position>,
    /// Whether the client gets the next messages from the hub again.
    pub(super) is_last: bool,
}

/// Starts to read. The reader ends with the last batch, or when the receiver is dropped.
pub(super) fn start(
    broker: &Arc<Broker>,
    (subscriber, client_id): (u64, &Arc<str>),
    behind: Behind,
) -> mpsc::Receiver<Batch> {
    let (sender, receiver) = mpsc::channel(1);
    let reader = Reader {
        broker: Arc::clone(broker),
        subscriber,
        client_id: Arc::clone(client_id),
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
    client_id: Arc<str>,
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
        // A client that takes no messages is waited for without a place, so that it holds up no other.
        while self.batches.reserve().await.is_ok() {
            match self.turn().await {
                Ok(Stop::CaughtUp) => return,
                Ok(Stop::Later) => {}
                Err(error) => {
                    let (client, topic) = (&self.client_id, &self.behind.hub.topic);
                    self.broker.warn(&format_args!(
                        "the client {client} waits for its earlier messages of {topic}: {error}"
                    ));
                    sleep(PAUSE).await;
                }
            }
        }
    }

    async fn turn(&mut self) -> Result<Stop, ConsumerError> {
        // Without the hub's position, the client would count as caught up.
        if !self.behind.hub.is_ready().await {
            return Ok(Stop::Later);
        }
        let shared = self.behind.hub.position();
        if self.behind.returned_at.is_some() || self.behind.from.mark != shared.mark {
            self.locate(shared).await?;
            self.send_batch();
            return Ok(Stop::Later);
        }
        if self.has_caught_up() {
            self.batch.is_last = true;
            self.send_batch();
            return Ok(Stop::CaughtUp);
        }
        let broker = Arc::clone(&self.broker);
        // The semaphore is never closed.
        let _place = broker.catch_ups.acquire().await;
        self.read().await
    }

    /// Moves the client back to the first record that is new to it, if the hub's topic is another one or has lost records.
    async fn locate(&mut self, shared: TopicPosition) -> Result<(), ConsumerError> {
        let (broker, hub) = (Arc::clone(&self.broker), Arc::clone(&self.behind.hub));
        let (clients, mark) = (&broker.clients, self.behind.from.mark);
        let mut epochs = self.behind.from.epochs.clone();
        epochs.retain(|partition, epoch| shared.epochs.get(partition) != Some(epoch));
        match mark.zip(shared.mark) {
            Some((own, now)) if own.id != now.id => {
                let place = broker.catch_ups.acquire().await;
                // The position may come from a node that has met the new topic before this hub.
                let is_current = clients.identity(&hub.topic).await?.id == now.id;
                drop(place);
                let Some(identity) = hub.identity().filter(|identity| is_current && identity.id == now.id)
                else {
                    sleep(PAUSE).await;
                    return Ok(());
                };
                self.relocate(&|partition, offset| carry(&identity, mark, partition, offset));
                self.behind.from.epochs.clear();
            }
            Some(_) if !epochs.is_empty() => {
                let _place = broker.catch_ups.acquire().await;
                let ends = clients.epoch_ends(&hub.topic, &epochs).await?;
                self.relocate(&|partition, offset| offset.min(ends.of(partition)));
                self.behind.from.epochs.clear();
            }
            // An earlier version has stored the position. If it is beyond the end, it is one of a former topic.
            None if !shared.offsets.has_reached(&self.behind.from.offsets) => {
                let ends = clients.edge(&hub.topic, OffsetSpec::Latest).await?;
                self.relocate(&|partition, offset| if offset > ends.of(partition) { 0 } else { offset });
            }
            _ => {}
        }
        let Behind { from, returned_at, .. } = &mut self.behind;
        from.mark = shared.mark;
        shared.epochs.iter().for_each(|(partition, epoch)| from.raise_epoch(*partition, *epoch));
        self.backlog = returned_at.take().map(|end| {
            let end = if end.mark == shared.mark { end } else { shared };
            Backlog::new(end.offsets, broker.offline_bytes_max)
        });
        Ok(())
    }

    fn relocate(&mut self, to: &impl Fn(i32, i64) -> i64) {
        self.behind.from.offsets.relocate(to);
        self.behind.hub.relocate(self.subscriber, to);
        self.drop_repeats(|partition, offset| to(partition, offset + 1) <= offset);
    }

    fn drop_repeats(&mut self, is_gone: impl Fn(i32, i64) -> bool) {
        let gone = self.behind.repeats.extract_if(.., |(partition, offset), _| is_gone(*partition, *offset));
        self.batch.gone.extend(gone.map(|(_, position)| position));
    }

    /// Goes on behind offsets whose records are removed, and names those that the client has not had.
    fn pass_removed(&mut self, partition: i32, removed: Range<i64>) {
        let Behind { hub, from, .. } = &mut self.behind;
        let missed = removed.start.max(from.offsets.of(partition))..removed.end;
        if !missed.is_empty() {
            self.broker.report_removed(
                &format!("the client {}", self.client_id),
                &hub.topic,
                partition,
                &missed,
            );
        }
        from.offsets.advance(partition, removed.end);
    }

    fn has_caught_up(&self) -> bool {
        self.behind.repeats.is_empty() && self.behind.hub.catch_up(self.subscriber, &self.behind.from)
    }

    /// Reads for one turn.
    async fn read(&mut self) -> Result<Stop, ConsumerError> {
        let (topic, began) = (Arc::clone(&self.behind.hub.topic), Instant::now());
        let earliest = self.broker.clients.edge(&topic, OffsetSpec::Earliest).await?;
        let mut wanted = self.behind.from.offsets.clone();
        self.behind.repeats.keys().for_each(|(partition, offset)| wanted.retreat(*partition, *offset));
        // Records that are too old are gone, and partitions may be new.
        let start: Positions =
            earliest.iter().map(|(partition, first)| (partition, first.max(wanted.of(partition)))).collect();
        let mut consumer = self.broker.clients.reader_at(&topic, &start).await?;
        let mut removed: Vec<_> = earliest.iter().map(|(partition, first)| (partition, 0..first)).collect();
        loop {
            let records = consumer.poll(POLL).await?;
            if is_replaced(&consumer, &topic, self.behind.from.mark) {
                // The hub meets the new topic within this time.
                sleep(PAUSE).await;
                return Ok(Stop::Later);
            }
            removed.extend(take_removed(&mut consumer));
            removed.drain(..).for_each(|(partition, offsets)| self.pass_removed(partition, offsets));
            last_epochs(&records)
                .for_each(|(partition, epoch)| self.behind.from.raise_epoch(partition, epoch));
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
                let Some(next) = consumer.known_position(&partition) else { continue };
                self.behind.from.offsets.advance(partition.partition, next.0);
                self.drop_repeats(|of, offset| of == partition.partition && offset < next.0);
            }
            if self.has_caught_up() {
                self.batch.is_last = true;
                self.send_batch();
                return Ok(Stop::CaughtUp);
            }
            let turn = if self.is_crowded() { SHORT_TURN } else { TURN };
            let lacks_partitions = self.behind.hub.position().offsets.iter().count() > start.iter().count();
            if !self.hand_over().await || lacks_partitions || began.elapsed() >= turn {
                return Ok(Stop::Later);
            }
        }
    }

    fn take(&mut self, record: &ConsumerRecord<'_>) {
        let (partition, offset) = (record.partition(), record.offset().0);
        let bytes = record.value().map_or(0, <[u8]>::len);
        let Behind { hub, from, repeats, .. } = &mut self.behind;
        let is_new = from.offsets.of(partition) <= offset;
        if let Some(backlog) = self.backlog.as_mut().filter(|_| is_new) {
            backlog.count(partition, offset, bytes);
        }
        let repeat = repeats.remove(&(partition, offset));
        if repeat.is_some() || is_new && hub.wants(self.subscriber, record) {
            match self.broker.message(&hub.topic, from.mark, record) {
                Some(message) => {
                    // The connection knows a repeat by its position before a restore.
                    let position = repeat.unwrap_or(message.position);
                    self.batch.messages.push_back(Arc::new(LogMessage { position, ..message }));
                }
                // It has expired.
                None => self.batch.gone.extend(repeat),
            }
            self.batch_bytes += bytes;
        }
        from.offsets.advance(partition, offset + 1);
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
        let (topic, skipped) = (&*self.behind.hub.topic, backlog.skip(&mut self.behind.from.offsets));
        self.broker.skipped.fetch_add(skipped.unsigned_abs(), Ordering::Relaxed);
        tracing::warn!(
            client_id = &*self.client_id,
            topic,
            skipped,
            "an MQTT client was away for longer than ottla.mqtt.offline.bytes; records are skipped"
        );
        self.drop_repeats(|_, _| true);
        true
    }
}
