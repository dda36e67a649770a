//! Follows the ends of partitions with one long poll for all readers of a login.
//!
//! Kafka's protocol cannot add a partition to a fetch in flight. Until the long poll returns, new partitions get short polls on
//! another connection.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use ottla_wire::Versions;
use parking_lot::Mutex;
use tokio::time::{Duration, Instant, sleep};

use super::super::session::{Session, WantedPartitions};
use super::Layer;
use super::backlog::is_refusal;
use super::block::Block;
use super::cache::{Bounds, LogId, LogKey, Source, TailKey};
use super::connections::{Connections, Queue, Response, request};
use crate::consumer::TopicPartition;
use crate::error::ClientError;
use crate::net::{Peer, Pool, Purpose};

const LONG_WAIT: Duration = Duration::from_millis(500);
const SHORT_WAIT: Duration = Duration::from_millis(10);

/// The pause after a failure.
const BACKOFF: Duration = Duration::from_millis(50);

/// How long the connection stays without partitions. The readers of a busy one often leave its end and return.
const LINGER: Duration = Duration::from_secs(2);

const RESPONSE_BYTES_MIN: usize = 64 << 10;
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// The logs of one request, with their fetch offsets.
type Followed = BTreeMap<TopicPartition, (LogId, Arc<LogKey>, i64)>;

pub(super) struct TailFollower {
    layer: Arc<Layer>,
    connections: Arc<Connections>,
    key: TailKey,
    /// What the long poll in flight waits for.
    polled: Mutex<Option<Arc<Followed>>>,
}

impl TailFollower {
    pub(super) fn new(layer: Arc<Layer>, connections: Arc<Connections>, source: Source) -> Self {
        Self { key: (connections.id, source), layer, connections, polled: Mutex::default() }
    }

    /// Runs until no partition is left.
    pub(super) async fn run(self) {
        let link = self.connections.new_link();
        let mut session = Session::default();
        tokio::select! {
            biased;
            () = Box::pin(self.keep_polling(&link, &mut session)) => {}
            never = Box::pin(self.poll_added()), if self.source().mode.batching.is_none() => match never {},
        }

        let connection = link.open(&Peer::Node(self.source().node), Purpose::General);
        if let Some((connection, request)) = connection.zip(session.close()) {
            // After a failure, the broker evicts the session by itself.
            let _ = connection.call(&request, Versions::ALL, LINGER).await;
        }
    }

    const fn source(&self) -> &Source {
        &self.key.1
    }

    async fn keep_polling(&self, link: &Pool, session: &mut Session) {
        let mut added = self.connections.tail_added.subscribe();
        let mut last_used = Instant::now();
        loop {
            added.mark_unchanged();
            let followed = Arc::new(self.followed());
            if followed.is_empty() {
                let has_expired = tokio::time::timeout_at(last_used + LINGER, added.changed()).await.is_err();
                if has_expired && self.layer.cache.lock().end_if_unused(&self.key) {
                    return;
                }
                continue;
            }

            *self.polled.lock() = Some(Arc::clone(&followed));
            let result = self.long_poll(link, session, &followed).await;
            *self.polled.lock() = None;
            self.settle(&followed, result).await;
            last_used = Instant::now();
        }
    }

    async fn long_poll(
        &self,
        link: &Pool,
        session: &mut Session,
        followed: &Followed,
    ) -> Result<(), ClientError> {
        let Source { node, mode, .. } = self.source();
        let connection = self.connections.connect(link, *node).await?;
        let (min_bytes, wait) = mode.batching.unwrap_or((1, LONG_WAIT));
        let mut request = request(mode, self.response_bytes(), wait);
        request.min_bytes = min_bytes;
        let has_ids = session.fill(&mut request, wanted(followed));

        let fetch = self.layer.cache.lock().begin_fetch();
        let response = self.connections.fetch(&connection, session, &request, has_ids).await?;
        self.store(fetch, followed, response)
    }

    /// Polls the partitions that the long poll in flight lacks.
    async fn poll_added(&self) -> Infallible {
        let mut added = self.connections.tail_added.subscribe();
        loop {
            added.mark_unchanged();
            let polled = self.polled.lock().clone();
            let mut followed = self.followed();
            followed.retain(|partition, (id, _, offset)| {
                let is_covered = |(known, _, from): &(LogId, _, i64)| known == id && from <= offset;
                polled.as_ref().is_some_and(|polled| !polled.get(partition).is_some_and(is_covered))
            });

            if followed.is_empty() {
                // The connections keep the sender.
                let _ = added.changed().await;
            } else {
                let result = self.short_poll(&followed).await;
                self.settle(&followed, result).await;
            }
        }
    }

    async fn short_poll(&self, followed: &Followed) -> Result<(), ClientError> {
        let Source { node, mode, .. } = self.source();
        let lease = self.connections.lease(Queue { node: *node, is_slow: false }).await?;
        let connection = self.connections.connect(&lease.link, *node).await?;
        let request = request(mode, self.response_bytes(), SHORT_WAIT);
        let order: Vec<_> = followed.keys().collect();

        let fetch = self.layer.cache.lock().begin_fetch();
        let response = self.connections.fetch_once(&connection, request, wanted(followed), &order).await?;
        self.store(fetch, followed, response)
    }

    fn response_bytes(&self) -> usize {
        self.layer.budget.read_ahead_bytes().clamp(RESPONSE_BYTES_MIN, RESPONSE_BYTES_MAX)
    }

    fn followed(&self) -> Followed {
        let mut cache = self.layer.cache.lock();
        let mut followed = Followed::new();
        for (id, key, offset) in cache.followed(&self.key) {
            // A request has each partition once. The readers of the older log have outdated metadata, which their own fetch shows.
            if let Some((older, ..)) = followed.insert(key.partition.clone(), (id, key, offset)) {
                cache.fail_tail(older);
            }
        }
        followed
    }

    fn store(&self, fetch: u64, followed: &Followed, response: Response) -> Result<(), ClientError> {
        let mut results = Vec::new();
        for (partition, mut data) in response.partitions {
            let Some((id, key, offset)) = followed.get(&partition) else { continue };
            let blocks =
                if is_refusal(&data) { None } else { self.layer.split(key, *offset, &mut data).ok() };
            results.push((*id, *offset, Bounds::of(&data), blocks));
        }

        // Readers see a response as a whole, since a join compares the partitions.
        let mut cache = self.layer.cache.lock();
        for (id, offset, bounds, blocks) in results {
            let Some(blocks) = blocks else {
                cache.fail_tail(id);
                continue;
            };
            let end = blocks.last().map_or(offset, |block| block.offsets.end);
            let bytes = blocks.iter().map(Block::encoded_bytes).sum();
            cache.insert(id, fetch, bounds, blocks, Instant::now());
            cache.advance_tail(id, offset..end, bytes);
        }

        // The readers of other logins must not wait for this login's quota.
        match response.head.throttle_time_ms {
            1.. => Err(ottla_wire::ErrorCode::ThrottlingQuotaExceeded.into()),
            _ => Ok(()),
        }
    }

    async fn settle(&self, followed: &Followed, result: Result<(), ClientError>) {
        let Err(error) = result else { return };
        tracing::debug!(node = self.source().node, %error, "fetch failed");
        followed.values().for_each(|(id, ..)| self.layer.cache.lock().fail_tail(*id));
        sleep(BACKOFF).await;
    }
}

fn wanted(followed: &Followed) -> WantedPartitions {
    let wanted = followed
        .values()
        .map(|(_, key, offset)| (key.partition.clone(), key.wanted(*offset, RESPONSE_BYTES_MAX as i32)));
    wanted.collect()
}
