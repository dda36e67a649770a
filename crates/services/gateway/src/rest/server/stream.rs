//! Records of a topic as server-sent events.

use std::sync::Arc;
use std::sync::Weak;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderName, header};
use axum::response::{IntoResponse, Response};
use ottla_client::admin::OffsetSpec;
use ottla_client::consumer::{Consumer, ConsumerError};
use ottla_client::consumer::{MemoryCharge, MemoryGate, ReaderKind};
use ottla_http::server::holding;
use ottla_http::server::paced_body;
use ottla_io::now_ms;
use ottla_record::Timestamp;
use ottla_service::{AclOperation, Caller, QuotaKind, TopicMark};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{OwnedSemaphorePermit, broadcast, watch};
use tokio::time::{Instant, timeout, timeout_at};

use super::answer::Incoming;
use super::codec::Codec;
use super::feed::Chunk;
use super::proxy::Proxy;
use crate::rest::{RestError, Start, StreamSettings, event_text, position_text, skipped_text};
use crate::shared::fanout::{Positions, TopicPosition, carry};

/// How often a stream without records says that it is still there.
const HEARTBEAT: Duration = Duration::from_secs(15);

/// How long a browser waits before it connects again, in milliseconds.
const RETRY: &str = "retry: 1000\n";

/// Events are handed to the connection in parts of about this length. It takes the next one when the browser has read the last.
const PART_BYTES: usize = 32 << 10;

/// The time limit for finding the end of the topic.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a reader that catches up waits for records.
const CATCH_UP_POLL: Duration = Duration::from_millis(500);

const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// Tells nginx whether to collect the answer in its buffer, where events would wait.
const BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

struct Stream {
    proxy: Arc<Proxy>,
    caller: Caller,
    codec: Codec,
    topic: String,
    settings: StreamSettings,
    /// Behind the last record that was handed to the connection or passed over.
    positions: Positions,
    /// The topic that the positions belong to.
    mark: Option<TopicMark>,
    has_failed: bool,
    chunks: broadcast::Receiver<Weak<Chunk>>,
    ends: watch::Receiver<Option<TopicPosition>>,
    /// A reader of its own, while the stream is behind the others.
    own: Option<OwnReader>,
    /// Records that are not written yet, from this index on.
    current: Option<(Weak<Chunk>, usize)>,
    /// Keeps these records if the stream has read them by itself.
    own_chunk: Option<Arc<Chunk>>,
    gate: MemoryGate,
    /// The memory of the last events, until the connection takes them.
    unsent: Option<Arc<MemoryCharge>>,
    heartbeat: Instant,
    /// When the caller is within its quota again.
    paused_until: Instant,
    _place: OwnedSemaphorePermit,
}

struct OwnReader {
    consumer: Consumer,
    since: Instant,
}

/// Begins a stream.
///
/// # Errors
///
/// The caller may not read the topic, there is none, or there are too many streams.
pub(super) async fn open(
    incoming: &Incoming<'_>,
    caller: Caller,
    topic: String,
) -> Result<Response, RestError> {
    let proxy = incoming.proxy;
    proxy.check(&caller, AclOperation::Read, &topic)?;
    let last_event_id = incoming.text(&LAST_EVENT_ID);
    let settings =
        StreamSettings::read(incoming.head.uri.query().unwrap_or_default(), last_event_id, proxy.stars)?;
    let place = Arc::clone(&proxy.streams).try_acquire_owned();
    let place = place.map_err(|_| RestError::new(503, "This node has reached its limit of streams"))?;
    let begun = match proxy.partition_count(&topic).await {
        Ok(_) => begin(proxy, caller, topic, settings, place).await.map_err(RestError::from),
        Err(error) => Err(error),
    };
    let body = match begun {
        Ok(stream) => {
            let first = format!("{RETRY}{}", position_text(&stream.positions));
            paced_body(futures_util::stream::unfold((Some(first), stream), async |(first, mut stream)| {
                let text = match first {
                    Some(first) => first,
                    None => stream.next().await?,
                };
                Some((holding(text, stream.unsent.take()), (None, stream)))
            }))
        }
        // After any other status than 200 a browser does not come back, though the node may have just started.
        Err(error) if last_event_id.is_some() && error.code() == RestError::KAFKA_RETRIABLE => {
            Body::from(format!("{RETRY}\n"))
        }
        Err(error) => return Err(error),
    };
    let headers =
        [(header::CONTENT_TYPE, "text/event-stream"), (header::CACHE_CONTROL, "no-cache"), (BUFFERING, "no")];
    Ok((headers, body).into_response())
}

async fn begin(
    proxy: &Arc<Proxy>,
    caller: Caller,
    topic: String,
    settings: StreamSettings,
    place: OwnedSemaphorePermit,
) -> Result<Stream, ConsumerError> {
    let (chunks, mut ends) = proxy.follow(&topic);
    let end = timeout(START_TIMEOUT, ends.wait_for(Option::is_some)).await;
    let Ok(Ok(end)) = end.map(|end| end.map(|end| end.clone().unwrap_or_default())) else {
        return Err(ottla_wire::ErrorCode::RequestTimedOut.into());
    };
    let TopicPosition { offsets: end, mark, .. } = end;
    let positions = match &settings.start {
        Start::Latest => end.clone(),
        Start::Earliest => proxy.clients.edge(&topic, OffsetSpec::Earliest).await?,
        Start::Ago { ms } => {
            let time = Timestamp(now_ms().saturating_sub(*ms).max(0));
            let found = proxy.clients.edge(&topic, OffsetSpec::AtTimestamp(time)).await?;
            // The offset is -1 if all records of the partition are older.
            let first =
                |(partition, offset)| (partition, if offset < 0 { end.of(partition) } else { offset });
            found.iter().map(first).collect()
        }
        // Partitions that are newer than the event are read from their start.
        Start::After(positions) => {
            end.iter().map(|(partition, _)| (partition, positions.of(partition))).collect()
        }
    };
    // A caller must not escape its pause by opening another stream.
    let paused_until = Instant::now() + proxy.pause(&caller, QuotaKind::Fetch, 0);
    let mut stream = Stream {
        proxy: Arc::clone(proxy),
        codec: proxy.codecs.of(&caller),
        caller,
        topic,
        settings,
        positions,
        mark,
        has_failed: false,
        chunks,
        ends,
        own: None,
        current: None,
        own_chunk: None,
        gate: proxy.memory.gate(),
        unsent: None,
        heartbeat: Instant::now() + HEARTBEAT,
        paused_until,
        _place: place,
    };
    if stream.positions != end {
        stream.read_alone().await?;
    }
    Ok(stream)
}

impl Stream {
    /// The next events; none if the stream ends, after which a browser connects again.
    async fn next(&mut self) -> Option<String> {
        while !self.has_failed {
            if Instant::now() < self.paused_until {
                tokio::time::sleep_until(self.paused_until).await;
            }

            if let Some((chunk, index)) =
                self.current.as_ref().and_then(|(chunk, index)| Some((chunk.upgrade()?, *index)))
            {
                self.check_right()?;
                let Some(text) = self.write(chunk, index).await else {
                    self.gate.opened().await;
                    continue;
                };
                if !text.is_empty() {
                    self.paused_until =
                        Instant::now() + self.proxy.pause(&self.caller, QuotaKind::Fetch, text.len());
                    return Some(text);
                }
                self.unsent = None;
            }
            if Instant::now() >= self.heartbeat {
                self.heartbeat = Instant::now() + HEARTBEAT;
                self.check_right()?;
                return Some(position_text(&self.positions));
            }
            if let Err(error) = self.read().await {
                tracing::debug!(%error, topic = self.topic, "a stream was closed; the browser will reconnect");
                self.has_failed = true;
                return self.position_in_new_topic().await;
            }
        }
        None
    }

    /// The id with which the browser must come back, if another topic has taken the name.
    async fn position_in_new_topic(&mut self) -> Option<String> {
        let now = self.proxy.clients.identity(&self.topic).await.ok()?;
        self.mark.filter(|mark| mark.id != now.id)?;
        self.positions.relocate(&|partition, offset| carry(&now, self.mark, partition, offset));
        Some(position_text(&self.positions))
    }

    /// None if the caller has lost its right since the stream began.
    fn check_right(&self) -> Option<()> {
        self.proxy.check(&self.caller, AclOperation::Read, &self.topic).ok()
    }

    /// Waits for records of the shared reader or of the stream's own.
    async fn read(&mut self) -> Result<(), ConsumerError> {
        if self.current.take().is_some() {
            // The shared reader has dropped the records before the browser took them.
            self.gate.cancel();
            return self.read_alone().await;
        }

        if let Some(own) = &mut self.own {
            let mut position = TopicPosition {
                offsets: self.positions.clone(),
                mark: self.mark,
                ..TopicPosition::default()
            };
            let chunk = Chunk::poll(&mut own.consumer, &self.topic, &mut position, CATCH_UP_POLL).await?;
            let positions = position.offsets;
            // The position may have been that of an older topic.
            for (partition, read) in &chunk.read {
                if read.start < self.positions.of(*partition) {
                    self.positions.set(*partition, read.start);
                }
            }
            for records in chunk.records.partitions() {
                if let Some(first) = records.iter().next() {
                    let partition = records.partition().partition;
                    self.positions.set(partition, first.offset().0.min(self.positions.of(partition)));
                }
            }
            // The shared reader publishes its end before its records, so no chunk after this end is lost.
            self.chunks = self.chunks.resubscribe();
            let is_at_end =
                self.ends.borrow().as_ref().is_some_and(|ends| positions.has_reached(&ends.offsets));
            if chunk.records.is_empty() && chunk.removed.is_empty() {
                self.positions = positions;
            } else {
                self.current = Some((Arc::downgrade(self.own_chunk.insert(Arc::new(chunk))), 0));
            }
            if is_at_end && own.since.elapsed() >= CATCH_UP_POLL {
                self.own = None;
            }
            return Ok(());
        }
        match timeout_at(self.heartbeat, self.chunks.recv()).await {
            Ok(Ok(chunk)) if chunk.upgrade().is_some_and(|chunk| chunk.follows(&self.positions)) => {
                self.current = Some((chunk, 0))
            }
            // The browser reads more slowly than the records come.
            Ok(Ok(_) | Err(RecvError::Lagged(_))) => self.read_alone().await?,
            Ok(Err(RecvError::Closed)) => return Err(ConsumerError::Closed),
            Err(_) => {}
        }
        Ok(())
    }

    async fn read_alone(&mut self) -> Result<(), ConsumerError> {
        let consumer = self.proxy.clients.reader_at(ReaderKind::Client, &self.topic, &self.positions).await?;
        self.own = Some(OwnReader { consumer, since: Instant::now() });
        Ok(())
    }

    /// Writes the wanted records of a chunk, as many as fit into a part. None if a large record must wait for memory.
    async fn write(&mut self, chunk: Arc<Chunk>, index: usize) -> Option<String> {
        let shown = chunk.shown(&self.settings, &self.codec).await;
        self.unsent = match &self.own_chunk {
            Some(own) => own.records.charge().cloned(),
            None => Some(Arc::new(
                self.gate
                    .admit(shown.iter().skip(index).map(|shown| shown.record.len()).max().unwrap_or(0))?,
            )),
        };

        let mut text = String::new();
        for (partition, removed) in &chunk.removed {
            let missed = removed.start.max(self.positions.of(*partition))..removed.end;
            if !missed.is_empty() {
                self.positions.set(*partition, missed.end);
                text.push_str(&skipped_text(&self.positions, *partition, &missed));
            }
        }
        for ((at, record), shown) in chunk.records.iter().enumerate().zip(shown.iter()).skip(index) {
            if record.offset().0 < self.positions.of(record.partition()) {
                continue;
            }
            self.positions.set(record.partition(), record.offset().0 + 1);
            let is_wanted = self.settings.key.as_ref().is_none_or(|key| key.allows(record.key(), &shown.key));
            if is_wanted {
                text.push_str(&event_text(&self.positions, &shown.record));
            }
            if text.len() >= PART_BYTES && at + 1 < chunk.records.count() {
                self.current = Some((Arc::downgrade(&chunk), at + 1));
                return Some(text);
            }
        }
        for (partition, read) in &chunk.read {
            self.positions.advance(*partition, read.end);
        }
        self.current = None;
        self.own_chunk = None;
        Some(text)
    }
}
