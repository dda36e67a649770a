//! The work of the thread: which partitions copy and delete now, and the downloads of the cache.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ottla_config::RemoteLogConfig;
use ottla_record::Offset;
use ottla_tiered::{
    Copier, Download, LogView, Objects as _, PartitionId, RemoteSegment, Tier as _, TierError, expire,
    note_copies, sweep_deleted_topic,
};
use ottla_wire::KafkaString;
use tokio::sync::Semaphore;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Instant, sleep};

use super::erasure::{self, Settled};
use super::problems::Subject;
use super::store::{Pace, Requests, blocking};
use super::tier::PartitionTier;
use super::{Action, RemoteTier, archive, folder};
use crate::broker::Broker;
use crate::internode::Peers;
use crate::partitions::{Partition, Partitions};

/// How often rolled segments are looked for, unless `remote.log.manager.task.interval.ms` is shorter.
const TICK: Duration = Duration::from_secs(1);

/// How often the leaders of the metadata topic are looked up.
const METADATA_TICK: Duration = Duration::from_millis(200);

/// For so long the leader of the metadata leaves the segments of a deleted topic to their last leader.
const SWEEP_DELAY: Duration = Duration::from_secs(5);

/// The most requests at once for the copies of other brokers.
const LOOKS_MAX: i32 = 4;

/// The most partitions that erase at once. Each needs room for a segment on the cache's volume.
const ERASURES_MAX: i32 = 2;

/// The most parts of uploads in memory, 8 MiB each.
const PARTS_MAX: usize = 6;

/// So many of the downloads at once are kept for readers that wait.
const KEPT_DOWNLOADS: i32 = 2;

/// What the tasks of the thread share.
pub struct Worker {
    pub(super) broker: Arc<Broker>,
    pub remote: Arc<RemoteTier>,
    pub(super) peers: Arc<dyn Peers>,
    pub(super) parts: Arc<Semaphore>,
    pub(super) copy_pace: Pace,
    pub(super) read_pace: Pace,
    copies: Slots,
    deletions: Slots,
    pub(super) erasures: Slots,
    looks: Slots,
    /// The partitions that this broker has led last, as far as it knows. It deletes their segments when their topic is deleted,
    /// since a broker of Apache Kafka that leads the metadata would not.
    led: RefCell<BTreeSet<PartitionId>>,
    /// The brokers whose copies this one has found in its store since it started, its own included.
    seen: RefCell<BTreeSet<i32>>,
    /// The device on which a store in a folder has last had its marker.
    pub(super) marker_device: Cell<Option<u64>>,
}

/// Limits how much work of one kind runs at once. The limit may change.
pub(super) struct Slots {
    free: Semaphore,
    count: Cell<usize>,
}

impl Slots {
    const fn new() -> Self {
        Self { free: Semaphore::const_new(0), count: Cell::new(0) }
    }

    fn resize(&self, count: i32) {
        let (wanted, now) = (usize::try_from(count).unwrap_or(1), self.count.get());
        self.free.add_permits(wanted.saturating_sub(now));
        self.count.set(wanted.max(now) - self.free.forget_permits(now.saturating_sub(wanted)));
    }

    pub(super) async fn run<T>(&self, work: impl Future<Output = T>) -> T {
        let _slot = self.free.acquire().await;
        work.await
    }
}

/// At most one running task for each key.
struct Running<K>(BTreeMap<K, JoinHandle<()>>);

impl<K: Ord> Running<K> {
    fn start(&mut self, key: K, task: impl Future<Output = ()> + 'static) {
        self.0.entry(key).or_insert_with(|| spawn_local(task));
    }

    fn forget_ended(&mut self) {
        self.0.retain(|_, task| !task.is_finished());
    }
}

impl Worker {
    pub fn new(broker: Arc<Broker>, remote: Arc<RemoteTier>, peers: Arc<dyn Peers>) -> Rc<Self> {
        Rc::new(Self {
            seen: RefCell::default(),
            marker_device: Cell::new(None),
            broker,
            remote,
            peers,
            parts: Arc::new(Semaphore::new(PARTS_MAX)),
            copy_pace: Pace::default(),
            read_pace: Pace::default(),
            copies: Slots::new(),
            deletions: Slots::new(),
            erasures: Slots::new(),
            looks: Slots::new(),
            led: RefCell::default(),
        })
    }

    fn key<T>(&self, of: impl FnOnce(&RemoteLogConfig) -> T) -> T {
        of(&self.broker.partitions.config().keys.remote_log)
    }
}

fn milliseconds(ms: i64) -> Duration {
    Duration::from_millis(ms.unsigned_abs())
}

/// Runs until it is dropped.
pub(super) async fn run(worker: Rc<Worker>) {
    tokio::join!(
        read_metadata(&worker),
        lead(&worker),
        run_downloads(&worker),
        trim_cache(&worker),
        resume_leaders(&worker),
        folder::mark_unused(&worker)
    );
}

async fn read_metadata(worker: &Rc<Worker>) {
    let mut readers = Running(BTreeMap::new());
    loop {
        let is_needed = worker.metadata_topic().is_none() && !worker.broker.partitions.tiered().is_empty();
        worker.watch_metadata_topic(is_needed).await;
        readers.forget_ended();
        for leader in worker
            .metadata_topic()
            .iter()
            .flat_map(|topic| topic.partitions.values())
            .map(|partition| partition.leader)
        {
            let worker = Rc::clone(worker);
            readers.start(leader, async move { worker.read_from(leader).await });
        }
        sleep(METADATA_TICK).await;
    }
}

async fn resume_leaders(worker: &Rc<Worker>) {
    let (mut resuming, mut waiting) = (Running(BTreeMap::new()), BTreeSet::new());
    loop {
        resuming.forget_ended();
        let former = std::mem::take(&mut waiting);
        for partition in worker.broker.partitions.tiered() {
            if partition.awaits_store() && partition.is_leader() {
                waiting.insert((partition.topic().name.clone(), partition.index()));
                resuming.start(partition.remote_id(), archive::resume(Rc::clone(worker), partition));
            }
        }
        for (topic, partition) in former.difference(&waiting).cloned() {
            worker.remote.problems.clear(&Subject { action: Action::Resume, topic, partition });
        }
        sleep(METADATA_TICK).await;
    }
}

async fn trim_cache(worker: &Worker) {
    loop {
        let remote = Arc::clone(&worker.remote);
        blocking(move || remote.trim_cache()).await;
        sleep(TICK).await;
    }
}

/// What a tiered partition needs now.
struct Need {
    topic: KafkaString,
    id: PartitionId,
    is_led: bool,
    has_copy_due: bool,
    /// Whether its log starts below all its segments.
    starts_too_low: bool,
    /// A copy that this replica would rely on, by a broker whose store it has not seen yet.
    unseen: Option<Arc<RemoteSegment>>,
}

/// Lets each tiered log know what is copied, so that its local retention can work. Waits for the locks of the logs.
fn survey(remote: &RemoteTier, partitions: &Partitions, seen: &BTreeSet<i32>) -> Vec<Need> {
    let need = |partition: Arc<Partition>| {
        let (segments, is_led) = (remote.segments(&partition)?, partition.is_leader());
        super::recovery::adopt_held(remote, &partition, &segments);
        let (topic, id) = (partition.topic().name.clone(), partition.remote_id());
        let mut need = Need { topic, id, is_led, has_copy_due: false, starts_too_low: false, unseen: None };
        partition.with_log(|log| {
            note_copies(log, &segments);
            let mut relied_on =
                segments.finished_from(Offset(log.local_start_offset().0 - 1).max(log.log_start_offset()));
            need.unseen =
                relied_on.find(|segment| segment.size > 0 && !seen.contains(&segment.broker)).cloned();
            log.keep_copied_segments(need.unseen.is_some());
            if is_led {
                // The copy reports an error.
                need.has_copy_due = need.unseen.is_none() && log.is_copy_due(remote.now()).unwrap_or(true);
                let has_first = |log: LogView| log.lineage(&segments).at(log.log_start).is_some();
                need.starts_too_low = log.has_remote_part() && !has_first(LogView::of(log));
            }
        });
        Some(need)
    };
    partitions.tiered().into_iter().filter_map(need).collect()
}

/// Looks for a copy in this broker's store. If each machine has a folder of its own, or the URL is misspelt or was changed, a replica
/// must keep its records, and a leader must not continue the log in a second store.
async fn look_for(tier: PartitionTier, segment: Arc<RemoteSegment>) {
    const PAUSE: Duration = Duration::from_secs(5);
    let Requests { worker, subject } = &tier.requests;
    let (remote, key) = (&worker.remote, tier.settings().layout.key(&segment, "log"));
    let found = worker.looks.run(async {
        let is_seen = worker.seen.borrow().contains(&segment.broker);
        if is_seen { Ok(Vec::new()) } else { tier.get_range(&key, 0..1).await }
    });
    let Err(error) = Box::pin(found).await else {
        worker.seen.borrow_mut().insert(segment.broker);
        return remote.problems.clear(subject);
    };
    if tier.segments().get(segment.id).is_some_and(|known| known.state == segment.state) {
        let (broker, store) = (segment.broker, &remote.settings.store);
        let message = match error {
            TierError::Missing(_) => format!(
                "{store} lacks {key}, which broker {broker} uploaded, so this broker does not upload \
                 or delete any segments. All brokers must use the same store as before. If only that \
                 object is lost, delete the records below offset {} with ottla delete-records",
                segment.next_offset()
            ),
            error => error.to_string(),
        };
        remote.problems.note(subject, message);
        sleep(PAUSE).await;
    }
}

async fn lead(worker: &Rc<Worker>) {
    let (mut copying, mut deleting) = (Running(BTreeMap::new()), Running(BTreeMap::new()));
    let (mut looking, mut unknown_since) = (Running(BTreeMap::new()), BTreeMap::new());
    let (mut erasing, mut settled) = (Running(BTreeMap::new()), Settled::default());
    worker.looks.resize(LOOKS_MAX);
    worker.erasures.resize(ERASURES_MAX);
    let mut next_round = Instant::now();
    loop {
        worker.copies.resize(worker.key(|keys| keys.remote_log_manager_copier_thread_pool_size));
        worker.deletions.resize(worker.key(|keys| keys.remote_log_manager_expiration_thread_pool_size));
        let (remote, partitions) = (Arc::clone(&worker.remote), Arc::clone(&worker.broker.partitions));
        let seen = worker.seen.borrow().clone();
        let needs = blocking(move || survey(&remote, &partitions, &seen)).await;
        looking.forget_ended();
        copying.forget_ended();
        deleting.forget_ended();
        for Need { topic, id, is_led, has_copy_due, starts_too_low, unseen } in needs {
            if let Some(segment) = unseen {
                looking.start(
                    id,
                    look_for(PartitionTier::new(worker, Action::Copy, topic.clone(), id), segment),
                );
            }
            if is_led {
                worker.led.borrow_mut().insert(id);
            } else {
                worker.led.borrow_mut().remove(&id);
            }
            let gap = Subject { action: Action::List, topic: topic.clone(), partition: id.index };
            if starts_too_low || worker.remote.problems.of(&gap).is_some() {
                deleting
                    .start(id, delete(PartitionTier::new(worker, Action::Delete, topic.clone(), id), false));
            }
            if has_copy_due {
                copying.start(id, copy(PartitionTier::new(worker, Action::Copy, topic, id)));
            }
        }
        erasing.forget_ended();
        for tier in settled.find_work(worker) {
            erasing.start(tier.partition().0, erasure::run(tier));
        }
        let interval = milliseconds(worker.key(|keys| keys.remote_log_manager_task_interval_ms));
        if Instant::now() >= next_round {
            next_round = Instant::now() + interval;
            start_deletions(worker, &mut deleting, &mut unknown_since);
        }
        sleep(interval.min(TICK)).await;
    }
}

/// Starts a round for each partition with segments that this broker leads, or whose topic it does not know.
fn start_deletions(
    worker: &Rc<Worker>,
    deleting: &mut Running<PartitionId>,
    unknown_since: &mut BTreeMap<PartitionId, Instant>,
) {
    let (image, node, all) =
        (worker.broker.metadata.image(), worker.broker.config.node_id, worker.remote.metadata.all());
    worker.led.borrow_mut().retain(|id| all.contains_key(id) || image.topics().topic(id.topic).is_some());
    worker.remote.counts.lock().retain(|topic, _| image.topics().topic_id(topic).is_some());
    unknown_since.retain(|id, _| all.contains_key(id) && image.topics().topic(id.topic).is_none());
    for (id, segments) in all {
        let is_deleted = image.topics().topic(id.topic).is_none();
        let is_own = match is_deleted {
            true => {
                let leader = worker.metadata_leader(worker.remote.metadata.place_of(id));
                let has_waited =
                    unknown_since.entry(id).or_insert_with(Instant::now).elapsed() >= SWEEP_DELAY;
                has_waited && leader.is_ok_and(|(_, leader)| leader == node)
                    || worker.led.borrow().contains(&id)
            }
            false => {
                image.topics().partition(id.topic, id.index).is_some_and(|partition| partition.leader == node)
            }
        };
        if let Some(segment) = segments.iter().next().filter(|_| is_own) {
            deleting.start(
                id,
                delete(PartitionTier::new(worker, Action::Delete, segment.topic.clone(), id), is_deleted),
            );
        }
    }
}

/// Copies the segments that are due.
async fn copy(tier: PartitionTier) {
    let Requests { worker, subject } = &tier.requests;
    let (remote, mut copier, mut failures) = (&worker.remote, Copier::default(), 0);
    loop {
        match worker.copies.run(Box::pin(copier.copy_next(&tier))).await {
            Ok(None) | Err(TierError::NotLeader) => return remote.problems.clear(subject),
            Ok(Some(bytes)) => {
                failures = 0;
                remote.problems.clear(subject);
                remote.count(&subject.topic, |counts| {
                    counts.copies += 1;
                    counts.copied_bytes += u64::from(bytes);
                });
            }
            Err(error) => {
                remote.problems.note(subject, error.to_string());
                remote.count(&subject.topic, |counts| {
                    counts.copies += 1;
                    counts.copy_errors += 1;
                });
                let first_ms = worker.key(|keys| keys.remote_log_manager_task_retry_backoff_ms);
                let max_ms = worker.key(|keys| keys.remote_log_manager_task_retry_backoff_max_ms);
                sleep(milliseconds(first_ms.saturating_mul(1 << failures).min(max_ms))).await;
                failures = (failures + 1).min(20);
            }
        }
    }
}

async fn delete(tier: PartitionTier, is_topic_deleted: bool) {
    let Requests { worker, subject } = &tier.requests;
    let round =
        async || if is_topic_deleted { sweep_deleted_topic(&tier).await } else { expire(&tier).await };
    let remote = &worker.remote;
    // A list that cannot be read is reported by its reader.
    let _ = Box::pin(archive::report_gap(&tier)).await;
    // A round deletes a limited number of segments, so that other partitions get their turn.
    loop {
        match worker.deletions.run(Box::pin(round())).await {
            Ok(expired) => {
                remote.problems.clear(subject);
                remote.count(&subject.topic, |counts| counts.deletions += expired.segments);
                if expired.segments == 0 {
                    return;
                }
            }
            Err(TierError::NotLeader) => return remote.problems.clear(subject),
            Err(error) => {
                remote.problems.note(subject, error.to_string());
                return remote.count(&subject.topic, |counts| counts.deletion_errors += 1);
            }
        }
    }
}

pub async fn run_downloads(worker: &Rc<Worker>) {
    /// Frees its slot even if the download panics.
    struct Slot(Rc<Cell<i32>>, Rc<Worker>);
    impl Drop for Slot {
        fn drop(&mut self) {
            self.0.set(self.0.get() - 1);
            self.1.remote.arrivals.send_modify(|count| *count += 1);
            self.1.remote.has_downloads.notify_one();
        }
    }
    let (remote, running) = (&worker.remote, Rc::new(Cell::new(0)));
    loop {
        let limit = worker.key(|keys| keys.remote_log_reader_threads);
        while running.get() < limit
            && let Some(next) =
                remote.cache.next_download(running.get() < (limit - KEPT_DOWNLOADS).max(1), remote.now())
        {
            running.set(running.get() + 1);
            let slot = Slot(Rc::clone(&running), Rc::clone(worker));
            spawn_local(async move {
                let slot = slot;
                Box::pin(download(&slot.1, &next)).await;
            });
        }
        remote.has_downloads.notified().await;
    }
}

async fn download(worker: &Rc<Worker>, download: &Download) {
    let (remote, segment) = (&worker.remote, download.segment());
    let subject =
        Subject { action: Action::Read, topic: segment.topic.clone(), partition: segment.partition.index };
    let result = remote.cache.download(&Requests { worker: Rc::clone(worker), subject }, download).await;
    remote.count(&segment.topic, |counts| {
        counts.fetches += 1;
        counts.fetch_errors += u64::from(result.is_err());
        counts.fetched_bytes += result.as_ref().unwrap_or(&0);
    });
    if let Ok(partition) = worker.broker.partitions.partition(&segment.topic, segment.partition.index) {
        partition.announce_download();
    }
}
