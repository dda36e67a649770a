//! Reads the earlier records of a Kafka topic for all clients of this node that are behind: one reader for each partition, and one index.
//!
//! Offsets whose records do not arrive, such as those in an object store that is down, move to a second reader of their partition.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerError, ConsumerRecord, ConsumerRecords, ReaderKind};
use ottla_record::Offset;
use ottla_service::TopicMark;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::broker::Broker;
use super::hub::Hub;
use crate::mqtt::filter_index::{FilterIndex, Lookup};
use crate::mqtt::read_queue::{ReadQueue, Search};
use crate::shared::clients::{is_replaced, take_removed};
use crate::shared::fanout::Positions;

/// How long the index stays after its last use. Devices that sleep return one by one.
const INDEX_IDLE_MAX: Duration = Duration::from_secs(600);

/// After this time, an index is rebuilt if it has become coarse.
const INDEX_AGE_MAX: Duration = Duration::from_secs(3600);

/// The index may have this many filters beyond twice those of the sessions.
const SPARE_FILTERS: usize = 10_000;

/// The least time between two passes over the stored sessions, in multiples of the time that the last one took.
const LISTING_PAUSES: u32 = 20;

/// How long a reader uses fetched records again, which an erasure may have removed since. It also ends after this time without work.
const REUSE_MAX: Duration = Duration::from_secs(1);

/// A poll does not end when the position only passes markers.
const POLL: Duration = Duration::from_millis(20);

/// How long the first and the second reader wait for records.
const TURN_MAX: Duration = Duration::from_millis(500);
const SLOW_TURN_MAX: Duration = Duration::from_secs(2);

/// The second reader outlasts the pauses of its clients, since its end makes the offsets count as fast again.
const SLOW_IDLE_MAX: Duration = Duration::from_secs(30);

/// The pause after a failure.
const PAUSE: Duration = Duration::from_secs(1);

/// The index and the readers of one topic.
#[derive(Default)]
pub(super) struct History {
    index: Mutex<Option<Index>>,
    readers: Mutex<Readers>,
}

#[derive(Default)]
struct Readers {
    /// By partition, and whether the reader is the one for slow offsets.
    queues: HashMap<(i32, bool), Arc<Queue>>,
    /// By partition, the highest offset that was slow.
    slow_offsets: HashMap<i32, i64>,
}

/// The result of a turn.
enum Turn {
    Read(Page),
    /// An open transaction keeps the records back.
    NotStable,
    Stalled,
}

struct Index {
    filters: FilterIndex,
    created: Instant,
    used: Instant,
    next_listing: Instant,
    /// The number of filters that the stored sessions had.
    listed_filters: usize,
}

#[derive(Default)]
struct Queue {
    clients: Mutex<ReadQueue<oneshot::Sender<Arc<Page>>>>,
    added: Notify,
}

/// All records within some offsets of a partition.
pub(super) struct Page {
    pub(super) mark: Option<TopicMark>,
    pub(super) offsets: Range<i64>,
    /// Retention or a deletion has removed the records before this offset.
    pub(super) first_kept: i64,
    records: ConsumerRecords,
}

struct PartitionReader {
    broker: Arc<Broker>,
    hub: Arc<Hub>,
    partition: TopicPartition,
    queue: Arc<Queue>,
    /// With the topic that it was opened for.
    consumer: Option<(Consumer, Option<TopicMark>)>,
    last_seek: Instant,
    is_slow: bool,
}

impl Page {
    pub(super) fn records(&self, offsets: Range<i64>) -> impl Iterator<Item = ConsumerRecord<'_>> {
        let records =
            self.records.partitions().iter().flat_map(move |part| part.iter_from(Offset(offsets.start)));
        records.take_while(move |record| record.offset().0 < offsets.end)
    }
}

/// The offset and the MQTT topic of a record.
fn named<'a>(record: ConsumerRecord<'a>) -> Option<(i64, &'a str)> {
    Some((record.offset().0, str::from_utf8(record.key()?).ok()?))
}

impl History {
    pub(super) fn bytes(&self) -> usize {
        self.index.lock().as_ref().map_or(0, |index| index.filters.bytes())
    }

    /// Drops the index, since offsets now have other records.
    pub(super) fn clear(&self) {
        *self.index.lock() = None;
    }

    /// Drops an index that is unused or worn. Returns whether one is left.
    pub(super) fn retain_index(&self) -> bool {
        let mut index = self.index.lock();
        index.take_if(|index| {
            index.used.elapsed() > INDEX_IDLE_MAX
                || index.filters.is_coarse() && index.created.elapsed() > INDEX_AGE_MAX
                || index.filters.filter_count() > 2 * index.listed_filters + SPARE_FILTERS
        });
        index.is_some()
    }

    /// Adds what the hub has read between two positions, so that clients reach it without another read.
    pub(super) fn add_live(&self, before: &Positions, after: &Positions, records: &ConsumerRecords) {
        let Some(Index { filters, .. }) = &mut *self.index.lock() else { return };
        for (partition, end) in after.iter().filter(|(partition, end)| before.of(*partition) < *end) {
            let parts = records.partitions().iter().filter(|part| part.partition().partition == partition);
            filters.add(
                partition,
                before.of(partition)..end,
                parts.flat_map(|part| part.iter()).filter_map(named),
            );
        }
    }
}

impl Index {
    fn new(bytes_max: usize) -> Self {
        let now = Instant::now();
        Self {
            filters: FilterIndex::new(bytes_max),
            created: now,
            used: now,
            next_listing: now,
            listed_filters: 0,
        }
    }

    /// Adds the filters of all stored sessions, whose clients may return soon.
    fn add_sessions(&mut self, broker: &Broker, topic: &str) {
        let start = Instant::now();
        self.listed_filters = 0;
        for (client_id, session) in broker.sessions.table.lock().all_sessions() {
            // Without logins, the user's name is not stored. If the guess is wrong, the client needs a pass of its own.
            let user = session.owner.as_deref().and_then(|owner| owner.strip_prefix("User:"));
            let topics = broker.topics.for_caller(user.unwrap_or(client_id), client_id);
            for (subscription, _) in
                session.subscriptions.iter().filter(|(filter, _)| filter.share().is_none())
            {
                let mut filters = topics.narrowed(subscription, topic);
                if filters.is_empty() && user.is_none() && session.positions.contains_key(topic) {
                    filters.push(subscription.topics().to_owned());
                }
                self.listed_filters += filters.len();
                filters.iter().for_each(|filter| _ = self.filters.add_filter(filter));
            }
        }
        self.next_listing = Instant::now() + start.elapsed() * LISTING_PAUSES;
    }
}

impl Hub {
    /// The offsets that a client with these filters reads next within `offsets`, with its search if they are not indexed.
    pub(super) fn next_read(
        &self,
        broker: &Broker,
        filters: &[String],
        partition: i32,
        offsets: Range<i64>,
    ) -> Option<(Range<i64>, Option<Search>)> {
        let mut index = self.history.index.lock();
        let index = index.get_or_insert_with(|| Index::new(broker.index_bytes_max));
        index.used = Instant::now();
        if index.used >= index.next_listing && filters.iter().any(|filter| index.filters.id(filter).is_none())
        {
            index.add_sessions(broker, &self.topic);
        }

        let filters: Vec<_> = filters.iter().map(|filter| index.filters.add_filter(filter)).collect();
        Some(match index.filters.lookup(partition, &filters, offsets.clone())? {
            Lookup::Match(matching) => (matching, None),
            Lookup::Unread(start) => (start..offsets.end, Some(Search { filters, end: offsets.end })),
        })
    }

    /// Waits for the page with this offset, or for the one at which a search from there stops. None if it cannot be read now.
    pub(super) async fn read_page(
        self: &Arc<Self>,
        broker: &Arc<Broker>,
        (partition, offset): (i32, i64),
        search: Option<Search>,
    ) -> Option<Arc<Page>> {
        let start = |&(_, is_slow): &(i32, bool)| {
            let queue = Arc::<Queue>::default();
            let reader = Box::new(PartitionReader {
                broker: Arc::clone(broker),
                hub: Arc::clone(self),
                partition: TopicPartition::new(&*self.topic, partition),
                queue: Arc::clone(&queue),
                consumer: None,
                last_seek: Instant::now(),
                is_slow,
            });
            tokio::spawn(reader.run());
            queue
        };

        let (sender, page) = oneshot::channel();
        {
            // With the table locked, the reader cannot end meanwhile.
            let mut readers = self.history.readers.lock();
            let is_slow = readers.slow_offsets.get(&partition).is_some_and(|slow| offset <= *slow);
            let queue = readers.queues.entry((partition, is_slow)).or_insert_with_key(start);
            queue.clients.lock().push(offset, search, sender);
            queue.added.notify_one();
        }
        page.await.ok()
    }
}

impl PartitionReader {
    async fn run(mut self: Box<Self>) {
        let mut is_stalled = false;
        while let Some(offset) = self.next_offset(is_stalled).await {
            let read = Box::pin(self.read(offset, is_stalled)).await;
            is_stalled = matches!(read, Ok(Turn::Stalled));
            let failed = match read {
                Ok(Turn::Read(page)) => {
                    self.deliver(&Arc::new(page));
                    continue;
                }
                Ok(Turn::NotStable) => offset..i64::MAX,
                Ok(Turn::Stalled) if self.is_slow => 0..i64::MAX,
                Ok(Turn::Stalled) => {
                    self.hub.history.readers.lock().slow_offsets.insert(self.partition.partition, offset);
                    0..offset + 1
                }
                Err(error) => {
                    self.broker.warn(&format_args!(
                        "cannot read the backlog of {} for waiting clients: {error}",
                        self.partition
                    ));
                    self.consumer = None;
                    sleep(PAUSE).await;
                    0..i64::MAX
                }
            };
            // These clients continue with their other partitions, and ask again.
            self.queue.clients.lock().complete(failed, &[], |_| true);
        }
    }

    /// None once the reader has had no work for a while, and is removed. After a stall, it halves the offsets that may be slow.
    async fn next_offset(&mut self, is_stalled: bool) -> Option<i64> {
        let mut is_idle = false;
        loop {
            {
                let mut readers = self.hub.history.readers.lock();
                let clients = self.queue.clients.lock();
                let first = if is_stalled { clients.median() } else { clients.first() };
                if first.is_some() {
                    return first;
                }
                if is_idle {
                    readers.queues.remove(&(self.partition.partition, self.is_slow));
                    if self.is_slow {
                        readers.slow_offsets.remove(&self.partition.partition);
                    }
                    return None;
                }
            }
            is_idle =
                timeout(if self.is_slow { SLOW_IDLE_MAX } else { REUSE_MAX }, self.queue.added.notified())
                    .await
                    .is_err();
        }
    }

    /// `is_stalled` says that the last turn has left a fetch in flight, which a seek would discard.
    async fn read(&mut self, offset: i64, is_stalled: bool) -> Result<Turn, ConsumerError> {
        let mark = self.hub.mark();
        let partition = &self.partition;
        let consumer = match &mut self.consumer {
            Some((consumer, opened_for)) if *opened_for == mark => consumer,
            place => {
                let mut consumer =
                    self.broker.clients.reader(ReaderKind::Lookup, &[("max.poll.records", "5000")])?;
                consumer.assign([partition.clone()]).await?;
                &mut place.insert((consumer, mark)).0
            }
        };

        let start = Instant::now();
        if is_stalled || start < self.last_seek + REUSE_MAX {
            consumer.rewind(partition, Offset(offset))?;
        } else {
            consumer.seek(partition, Offset(offset))?;
            self.last_seek = start;
        }

        while start.elapsed() < if self.is_slow { SLOW_TURN_MAX } else { TURN_MAX } {
            let records = consumer.poll(POLL).await?;
            let Some(Offset(end)) = consumer.known_position(partition).filter(|next| next.0 != offset) else {
                if !consumer.is_fetching_backlog()
                    && consumer.current_lag(partition).is_some_and(|lag| lag <= 0)
                {
                    return Ok(Turn::NotStable);
                }
                continue;
            };
            if end < offset || is_replaced(consumer, &partition.topic, mark) || mark != self.hub.mark() {
                // The hub meets the truncation or the new topic during the pause.
                return Err(ottla_wire::ErrorCode::OffsetOutOfRange.into());
            }

            let first_kept =
                take_removed(consumer).last().map(|(_, removed)| removed.end).filter(|first| *first > offset);
            let offsets = if first_kept.is_some() { 0..end } else { offset..end };
            return Ok(Turn::Read(Page { mark, offsets, first_kept: first_kept.unwrap_or(0), records }));
        }
        Ok(Turn::Stalled)
    }

    fn deliver(&self, page: &Arc<Page>) {
        let partition = self.partition.partition;
        let Range { start, end } = page.offsets;
        // The hub notices a truncation only before its own position.
        let indexed = start.max(page.first_kept)..end.min(self.hub.offset(partition));

        let mut clients = self.queue.clients.lock();
        let woken = match &mut *self.hub.history.index.lock() {
            Some(Index { filters, used, .. }) if clients.has_search(start..end) => {
                *used = Instant::now();
                let matched =
                    filters.add(partition, indexed.clone(), page.records(indexed).filter_map(named));
                let must_stop = |newest| {
                    page.first_kept > 0 || filters.first_unread(partition, newest, end..end + 1) > end
                };
                clients.complete(start..end, &matched, must_stop)
            }
            _ => clients.complete(start..end, &[], |_| true),
        };
        for client in woken {
            // The client may be gone.
            let _ = client.send(Arc::clone(page));
        }
    }
}
