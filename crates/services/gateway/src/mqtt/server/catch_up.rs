//! Brings a client that has fallen behind, or was away, its earlier messages of a Kafka topic.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_client::consumer::MemoryGate;
use ottla_client::consumer::{ConsumerError, ConsumerRecord};
use ottla_mqtt::connection::Position;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep};

use super::broker::Broker;
use super::history::Page;
use super::hub::Hub;
use super::inbox::{BYTES_MAX, LogMessage, MESSAGES_MAX};
use crate::mqtt::read_queue::Search;
use crate::shared::fanout::{Backlog, Positions, TopicPosition, carry};

/// A partition that could not be read is left out for this many times as long as the attempt took, while the others continue.
const RETRY_FACTOR: u32 = 3;

/// The wait after a turn that had nothing to read.
const SHORT_PAUSE: Duration = Duration::from_millis(100);

/// A client that reaches an earlier position of the hub within this time is near enough to become live.
const LAST_LAP_MAX: Duration = Duration::from_millis(500);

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

/// The batches of one client. Nothing is read before the client asks, so one that stalls holds no memory that others wait for.
pub(super) struct Batches {
    receiver: mpsc::Receiver<Batch>,
    demand: Arc<Notify>,
    has_asked: bool,
}

impl Batches {
    /// None after the last batch. Dropping the call loses nothing.
    pub(super) async fn next(&mut self) -> Option<Batch> {
        if !std::mem::replace(&mut self.has_asked, true) {
            self.demand.notify_one();
        }
        let batch = self.receiver.recv().await;
        self.has_asked = false;
        batch
    }
}

/// Starts the reader. It ends with the last batch, or when the result is dropped.
pub(super) fn start(
    broker: &Arc<Broker>,
    (subscriber, client_id): (u64, &Arc<str>),
    behind: Behind,
) -> Batches {
    let (sender, receiver) = mpsc::channel(1);
    let reader = Reader {
        broker: Arc::clone(broker),
        subscriber,
        client_id: Arc::clone(client_id),
        behind,
        backlog: None,
        batch: Batch::default(),
        batch_bytes: 0,
        gate: broker.memory.gate(),
        last_partition: -1,
        lap: None,
        retries: BTreeMap::new(),
        has_read: false,
        owes_batch: false,
        batches: sender,
    };
    let demand = Arc::new(Notify::new());
    tokio::spawn(reader.run(Arc::clone(&demand)));
    Batches { receiver, demand, has_asked: false }
}

struct Reader {
    broker: Arc<Broker>,
    subscriber: u64,
    client_id: Arc<str>,
    behind: Behind,
    backlog: Option<Backlog>,
    /// What the client gets next. The channel has room for it during a turn.
    batch: Batch,
    batch_bytes: usize,
    gate: MemoryGate,
    /// The next turn begins after it, so that no partition waits for the backlog of another.
    last_partition: i32,
    lap: Option<Lap>,
    /// When the partitions that could not be read are tried again.
    retries: BTreeMap<i32, Instant>,
    /// Whether this turn has asked for a page.
    has_read: bool,
    /// Whether the client has asked for a batch that is not sent yet.
    owes_batch: bool,
    batches: mpsc::Sender<Batch>,
}

/// The way to a position of the hub. On a busy topic the hub has always moved on by then.
struct Lap {
    end: Positions,
    began: Instant,
    /// Whether the client's inbox gets the messages from `end` on.
    is_last: bool,
}

/// Why a turn ends.
#[derive(PartialEq, Eq)]
enum Stop {
    CaughtUp,
    Later,
}

impl Reader {
    async fn run(mut self, demand: Arc<Notify>) {
        while !self.batches.is_closed() {
            if !self.owes_batch {
                tokio::select! {
                    () = demand.notified() => self.owes_batch = true,
                    () = self.batches.closed() => return,
                    () = sleep(PAUSE), if self.gate.has_refused() => {
                        // The client does not ask for the message that has got its memory.
                        self.gate.cancel();
                        continue;
                    }
                }
            }

            match self.turn().await {
                Ok(Stop::CaughtUp) => return,
                Ok(Stop::Later) => {}
                Err(error) => {
                    let (client, topic) = (&self.client_id, &self.behind.hub.topic);
                    self.broker.warn(&format_args!(
                        "the client {client} waits for its backlog from {topic}, which cannot be read: {error}"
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
            Box::pin(self.locate(shared)).await?;
            self.send_batch();
            return Ok(Stop::Later);
        }

        let mut partitions: Vec<i32> = shared.offsets.iter().map(|(partition, _)| partition).collect();
        let first = partitions.partition_point(|partition| *partition <= self.last_partition);
        partitions.rotate_left(first);
        self.retries.retain(|_, due| Instant::now() < *due);
        partitions.retain(|partition| !self.retries.contains_key(partition));
        self.has_read = false;
        for partition in partitions {
            if !self.read(partition).await {
                break;
            }
        }

        let shared = self.behind.hub.position();
        if shared.mark == self.behind.from.mark {
            shared
                .epochs
                .iter()
                .for_each(|(partition, epoch)| self.behind.from.raise_epoch(*partition, *epoch));
        }
        let has_caught_up = self.has_caught_up(&shared);
        self.batch.is_last = has_caught_up;
        self.send_batch();
        if has_caught_up {
            return Ok(Stop::CaughtUp);
        }

        if self.gate.is_waiting() {
            self.gate.opened().await;
        } else if !self.has_read {
            self.gate.cancel();
            sleep(SHORT_PAUSE).await;
        }
        Ok(Stop::Later)
    }

    /// Moves the client back to the first record that is new to it, if the hub's topic is another one or has lost records.
    async fn locate(&mut self, shared: TopicPosition) -> Result<(), ConsumerError> {
        let (broker, hub) = (Arc::clone(&self.broker), Arc::clone(&self.behind.hub));
        let (clients, mark) = (&broker.clients, self.behind.from.mark);
        let mut epochs = self.behind.from.epochs.clone();
        epochs.retain(|partition, epoch| shared.epochs.get(partition) != Some(epoch));
        match mark.zip(shared.mark) {
            Some((own, now)) if own.id != now.id => {
                let place = broker.lookups.acquire().await;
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
                let _place = broker.lookups.acquire().await;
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
        self.lap.iter_mut().for_each(|lap| lap.end.relocate(to));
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

    /// Begins the next lap if this one is done. True once the hub delivers all further messages.
    fn has_caught_up(&mut self, shared: &TopicPosition) -> bool {
        let Behind { hub, from, repeats, .. } = &self.behind;
        if !repeats.is_empty() || from.mark != shared.mark {
            return false;
        }
        let lap = self.lap.get_or_insert_with(|| Lap {
            end: shared.offsets.clone(),
            began: Instant::now(),
            is_last: false,
        });
        // A truncation moves the hub back.
        lap.end.relocate(&|partition, end| end.min(shared.offsets.of(partition)));
        if !from.offsets.has_reached(&lap.end) {
            return false;
        }
        if lap.is_last || hub.catch_up(self.subscriber, from) {
            hub.set_finishing(self.subscriber, false);
            return true;
        }

        let mut end = from.clone();
        shared.offsets.iter().for_each(|(partition, offset)| end.offsets.advance(partition, offset));
        let is_last = lap.began.elapsed() < LAST_LAP_MAX && hub.catch_up(self.subscriber, &end);
        hub.set_finishing(self.subscriber, is_last);
        *lap = Lap { end: end.offsets, began: Instant::now(), is_last };
        false
    }

    /// Adds the client's messages of one page to the batch, and passes all offsets that have none. False if the turn must end.
    async fn read(&mut self, partition: i32) -> bool {
        let hub = Arc::clone(&self.behind.hub);
        let Some((offsets, search)) = self.next_read(partition) else { return true };
        // Messages must not wait for a long search.
        if !self.batch.messages.is_empty() {
            return false;
        }

        self.last_partition = partition;
        self.has_read = true;
        let asked = Instant::now();
        let page = hub.read_page(&self.broker, (partition, offsets.start), search).await;
        let Some(page) = page.filter(|page| page.mark == self.behind.from.mark) else {
            self.retries.insert(partition, Instant::now() + asked.elapsed().min(2 * PAUSE) * RETRY_FACTOR);
            return true;
        };

        while let Some((offsets, _)) = self.next_read(partition)
            && page.offsets.contains(&offsets.start)
        {
            if !self.take_all(&page, partition, offsets.start..offsets.end.min(page.offsets.end)) {
                return false;
            }
        }
        true
    }

    /// Moves the client to its next possible message before the hub's position, and returns the offsets to read.
    fn next_read(&mut self, partition: i32) -> Option<(Range<i64>, Option<Search>)> {
        let Behind { hub, from, repeats, .. } = &mut self.behind;
        if from.mark != hub.mark() {
            return None;
        }
        let live_from =
            self.lap.as_ref().filter(|lap| lap.is_last).map_or(i64::MAX, |lap| lap.end.of(partition));
        let unread = from.offsets.of(partition)..hub.offset(partition).min(live_from);
        let repeat = repeats
            .range((partition, i64::MIN)..(partition, unread.end))
            .next()
            .map(|((_, offset), _)| *offset);
        let unread = unread.start..repeat.unwrap_or(unread.end);

        let mut next = None;
        if !unread.is_empty() {
            next = hub.next_read(
                &self.broker,
                &hub.narrowed_filters(self.subscriber),
                partition,
                unread.clone(),
            );
            from.offsets.advance(partition, next.as_ref().map_or(unread.end, |(offsets, _)| offsets.start));
        }
        next.or_else(|| repeat.map(|offset| (offset..offset + 1, None)))
    }

    /// Takes the client's messages within these offsets. False if the batch ends before.
    fn take_all(&mut self, page: &Page, partition: i32, offsets: Range<i64>) -> bool {
        if offsets.start < page.first_kept {
            self.pass_removed(partition, offsets.start..offsets.end.min(page.first_kept));
        }
        for record in page.records(offsets.clone()) {
            if !self.take(&record) || self.skip_if_exceeded() {
                return false;
            }
        }

        self.behind.from.offsets.advance(partition, offsets.end);
        self.drop_repeats(|of, offset| of == partition && offset < offsets.end);
        true
    }

    /// False if the record is a message for the client, and the batch has no room for it.
    fn take(&mut self, record: &ConsumerRecord<'_>) -> bool {
        let place @ (partition, offset) = (record.partition(), record.offset().0);
        let Behind { hub, from, repeats, .. } = &mut self.behind;
        let is_new = from.offsets.of(partition) <= offset;
        if repeats.contains_key(&place) || is_new && hub.wants(self.subscriber, record) {
            let bytes = LogMessage::bytes_of(record);
            let is_full = self.batch_bytes + bytes > self.broker.memory.share().min(BYTES_MAX)
                || self.batch.messages.len() >= MESSAGES_MAX;
            if is_full && self.batch_bytes > 0 {
                return false;
            }
            let Some(charge) = self.gate.admit(bytes) else { return false };

            let repeat = repeats.remove(&place);
            match self.broker.message(&hub.topic, from.mark, record) {
                Some(message) => {
                    if let Some(backlog) = self.backlog.as_mut().filter(|_| is_new) {
                        backlog.count(partition, offset, message.message.payload.len());
                    }
                    // The connection knows a repeat by its position before a restore.
                    let position = repeat.unwrap_or(message.position);
                    self.batch.messages.push_back(Arc::new(LogMessage {
                        position,
                        _charge: charge,
                        ..message
                    }));
                    self.batch_bytes += bytes;
                }
                // It has expired.
                None => self.batch.gone.extend(repeat),
            }
        }
        from.offsets.advance(partition, offset + 1);
        true
    }

    fn send_batch(&mut self) {
        self.owes_batch = false;
        self.batch_bytes = 0;
        let batch = Batch { next: self.behind.from.clone(), ..std::mem::take(&mut self.batch) };
        // The client may be gone.
        let _ = self.batches.try_send(batch);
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
            "the messages for an offline MQTT client exceed ottla.mqtt.offline.bytes; records are skipped"
        );
        self.drop_repeats(|_, _| true);
        true
    }
}
