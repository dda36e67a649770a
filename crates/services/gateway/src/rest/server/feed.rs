//! One reader at the end of a topic for all its streams. A thousand browsers cost one fetch, and each record becomes JSON once.

use std::collections::VecDeque;
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;
use std::sync::Weak;
use std::time::Duration;

use ottla_client::consumer::ReaderKind;
use ottla_client::consumer::{Consumer, ConsumerError, ConsumerRecords};
use ottla_record::Offset;
use ottla_service::Caller;
use ottla_wire::ErrorCode;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, broadcast, watch};
use tokio::time::Instant;

use super::codec::Codec;
use super::proxy::Proxy;
use crate::rest::{
    Format, Json, KeyType, Shown, StreamSettings, plain_key, plain_text, typed_key, windowed_text,
    write_record,
};
use crate::shared::clients::{is_replaced, take_removed};
use crate::shared::fanout::{Next, Positions, TopicPosition};

/// Chunks that a stream may lie behind before it reads by itself.
const CHUNKS: usize = 16;

/// How long they are kept. Streams refer to them weakly, so one that stalls keeps none in memory.
const CHUNK_LIFETIME: Duration = Duration::from_secs(1);

/// The longest wait for records.
const POLL: Duration = Duration::from_secs(5);

/// How often to look for new partitions, and whether the topic is still there.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(30);

/// How long a feed without streams goes on. A browser that comes back finds it.
const UNUSED_TIME: Duration = Duration::from_secs(10);

/// The readers of this node, by topic.
#[derive(Default)]
pub(super) struct Feeds(Mutex<HashMap<String, Feed>>);

/// The reader at the end of a topic, which all streams of the topic share. It ends after the last of them.
pub(super) struct Feed {
    chunks: broadcast::Sender<Weak<Chunk>>,
    ends: watch::Receiver<Option<TopicPosition>>,
}

/// Records that were read together.
pub(super) struct Chunk {
    pub(super) records: ConsumerRecords,
    /// The offsets that were read of each partition. They may have gaps and end behind the last record.
    pub(super) read: BTreeMap<i32, Range<i64>>,
    /// The offsets among these that were removed before they were read, by partition.
    pub(super) removed: Vec<(i32, Range<i64>)>,
    /// Whether the consumer had to go back, since the topic has lost records.
    has_gone_back: bool,
    shown: Mutex<HashMap<View, Arc<OnceCell<ShownRecords>>>>,
}

/// What the JSON of a record depends on. Streams with the same view share it.
#[derive(PartialEq, Eq, Hash)]
struct View {
    format: Option<Format>,
    key_type: Option<KeyType>,
    /// The caller whose rights count at the registry, if the format has schemas.
    caller: Option<Caller>,
}

type ShownRecords = Arc<[ShownRecord]>;

/// A record as JSON.
pub(super) struct ShownRecord {
    pub(super) key: String,
    pub(super) record: String,
}

impl Chunk {
    /// Waits for records, and notes how far they go. Without records the positions are still those of the consumer. Fails once
    /// another topic has the name.
    pub(super) async fn poll(
        consumer: &mut Consumer,
        topic: &str,
        position: &mut TopicPosition,
        wait: Duration,
    ) -> Result<Self, ConsumerError> {
        let records = consumer.poll(wait).await?;
        if is_replaced(consumer, topic, position.mark) {
            return Err(ErrorCode::InconsistentTopicId.into());
        }
        let positions = &mut position.offsets;
        let (mut read, mut has_gone_back) = (BTreeMap::new(), false);
        for partition in consumer.assignment() {
            let start = positions.of(partition.partition);
            let Offset(end) = match consumer.known_position(&partition) {
                Some(end) => end,
                None => consumer.position(&partition).await?,
            };
            positions.set(partition.partition, end);
            has_gone_back |= end < start;
            if end != start {
                read.insert(partition.partition, start.min(end)..end);
            }
        }
        Ok(Self { records, read, removed: take_removed(consumer), has_gone_back, shown: Mutex::default() })
    }

    /// Whether a stream at this position can take the records.
    pub(super) fn follows(&self, positions: &Positions) -> bool {
        self.read.iter().all(|(partition, read)| positions.next(*partition, read) != Next::Behind)
    }

    /// The records as JSON, in their order. What is not of the format is shown as text or in base64.
    pub(super) async fn shown(&self, settings: &StreamSettings, codec: &Codec) -> ShownRecords {
        let (format, key_type) = (settings.format, settings.key_type);
        let caller = format.and_then(Format::schema_type).map(|_| codec.caller.clone());
        let cell = Arc::clone(self.shown.lock().entry(View { format, key_type, caller }).or_default());
        let shown = cell.get_or_init(|| async move {
            let mut all = Vec::with_capacity(self.records.count());
            for record in self.records.iter() {
                let shown = match format {
                    Some(format) => codec.show(format, &record).await.ok(),
                    None => None,
                };
                let mut shown = shown.unwrap_or_else(|| Shown {
                    key: plain_key(record.key()),
                    window: None,
                    value: plain_text(record.value()),
                });
                if let Some(key) = record.key() {
                    read_key(&mut shown, key, key_type);
                }
                let mut text = String::new();
                write_record(&mut text, &record, &shown);
                all.push(ShownRecord { key: shown.key.text, record: text });
            }
            all.into()
        });
        Arc::clone(shown.await)
    }
}

/// Shows a key by its type if that is known, and otherwise splits the window from a text.
fn read_key(shown: &mut Shown, key: &[u8], key_type: Option<KeyType>) {
    if let Some(kind) = key_type {
        (shown.key, shown.window) = typed_key(kind, key).unwrap_or_else(|| (Json::base64(key), None));
    } else if let Some((text, window)) = windowed_text(key).filter(|_| shown.key.is_base64) {
        (shown.key, shown.window) = (plain_key(Some(text.as_bytes())), Some(window));
    }
}

impl Proxy {
    /// Follows a topic: returns its next chunks, and where they begin. The position never comes if the topic cannot be read.
    pub(super) fn follow(
        self: &Arc<Self>,
        topic: &str,
    ) -> (broadcast::Receiver<Weak<Chunk>>, watch::Receiver<Option<TopicPosition>>) {
        let mut feeds = self.feeds.0.lock();
        if let Some(feed) = feeds.get(topic) {
            return (feed.chunks.subscribe(), feed.ends.clone());
        }
        let (sender, chunks) = broadcast::channel(CHUNKS);
        let (ends_sender, ends) = watch::channel(None);
        let stream = (chunks, ends.clone());
        feeds.insert(topic.to_owned(), Feed { chunks: sender.clone(), ends });
        drop(feeds);
        let (proxy, topic) = (Arc::clone(self), topic.to_owned());
        tokio::spawn(async move {
            if let Err(error) = feed(&proxy, &topic, &sender, &ends_sender).await {
                tracing::debug!(%error, topic, "cannot read the topic; its streams are closed, and browsers will reconnect");
                proxy.feeds.0.lock().remove(&topic);
            }
        });
        stream
    }

    /// Removes a feed that has no streams.
    fn end_unused(&self, topic: &str, chunks: &broadcast::Sender<Weak<Chunk>>) -> bool {
        let mut feeds = self.feeds.0.lock();
        let is_unused = chunks.receiver_count() == 0;
        if is_unused {
            feeds.remove(topic);
        }
        is_unused
    }
}

/// Reads the end of a topic as long as it has streams.
async fn feed(
    proxy: &Proxy,
    topic: &str,
    chunks: &broadcast::Sender<Weak<Chunk>>,
    ends: &watch::Sender<Option<TopicPosition>>,
) -> Result<(), ConsumerError> {
    let mut position = proxy.clients.end(topic, &proxy.clients.identity(topic).await?).await?;
    let mut consumer = proxy.clients.reader_at(ReaderKind::Job, topic, &position.offsets).await?;
    ends.send_replace(Some(position.clone()));
    let (mut looked_up, mut used) = (Instant::now(), Instant::now());
    let memory = proxy.context.cluster.memory().reads().account("rest", ReaderKind::Job);
    let mut recent = VecDeque::<(Instant, Arc<Chunk>)>::new();
    loop {
        let count_max = if memory.free_bytes() > 0 { CHUNKS } else { 1 };
        recent.drain(..recent.len().saturating_sub(count_max));
        recent.retain(|(read_at, _)| read_at.elapsed() < CHUNK_LIFETIME);

        let wait = if recent.is_empty() { POLL } else { CHUNK_LIFETIME };
        let chunk = Chunk::poll(&mut consumer, topic, &mut position, wait).await?;
        if chunk.has_gone_back {
            // Each stream finds its new position by itself when its browser comes back.
            return Err(ConsumerError::Closed);
        }
        if !chunk.read.is_empty() {
            ends.send_replace(Some(position.clone()));
            let chunk = Arc::new(chunk);
            // An error means that no stream is open at the moment.
            let _ = chunks.send(Arc::downgrade(&chunk));
            recent.push_back((Instant::now(), chunk));
        }
        if chunks.receiver_count() > 0 {
            used = Instant::now();
        } else if used.elapsed() >= UNUSED_TIME && proxy.end_unused(topic, chunks) {
            return Ok(());
        }
        if looked_up.elapsed() >= LOOKUP_INTERVAL {
            looked_up = Instant::now();
            let count = proxy.clients.partition_count(topic).await?;
            if count != position.offsets.iter().count() {
                for partition in 0..i32::try_from(count).unwrap_or(i32::MAX) {
                    position.offsets.advance(partition, 0);
                }
                consumer = proxy.clients.reader_at(ReaderKind::Job, topic, &position.offsets).await?;
            }
        }
    }
}
