//! The IO of topics with `ottla.cross.zone=store`. `ottla_zones` has the design and its decisions.
//!
//! One thread with an async runtime of its own runs the queue of this broker as an `entry`, `forward`s its requests, and talks to the store: it uploads, caches
//! and sweeps the `objects`. It starts when a topic first has that value, or if the store may still have objects from before the node's start.

mod entry;
mod forward;
mod leader_clients;
mod objects;
mod takeover;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::hash::RandomState;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use bytes::BytesMut;
use ottla_controller::image::{MetadataDelta, MetadataImage};
use ottla_cost::RequestMeter;
use ottla_forget::messages::Progress;
use ottla_io::Clock;
use ottla_log::log::LogSlice;
use ottla_quorum::metadata::follower::MetadataPublisher;
use ottla_record::Offset;
use ottla_wire::{KafkaString, Uuid};
use ottla_zones::messages::Answer;
use ottla_zones::{
    CROSS_ZONE, CROSS_ZONE_DEFAULT, ClientRacks, Direct, LeaderClients, Packed, PartitionId, Reference,
    References, Tickets,
};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

pub use self::entry::{Part, QueuedRequests, Submission, client_of};
use self::objects::Objects;
use crate::broker::Broker;
use crate::internode::Peers;
use crate::partitions::Partitions;

/// What a broker without a store says.
const NO_STORE: &str = "a topic has ottla.cross.zone=store, but this broker has no object store; set \
     ottla.remote.storage";

/// A file in the log directories, which Kafka ignores. It is there while the store may have objects, also once no topic has the key.
const MARKER: &str = "ottla-zones";

/// Does nothing until a topic has the key.
#[derive(Default)]
pub struct Zones {
    running: OnceLock<Arc<Running>>,
    racks: OnceLock<ClientRacks>,
    pub(crate) requests: Mutex<RequestMeter>,
    /// Forwarded requests that have outlasted their bundle.
    pub tickets: Mutex<Tickets<tokio::task::JoinHandle<Vec<Answer>>>>,
}

/// Bytes with their gaps filled, and where each batch with a reference begins in them.
pub type Unpacked = (BytesMut, Vec<(usize, Reference)>);

/// What requests and the thread share.
struct Running {
    clock: Arc<dyn Clock>,
    peers: Arc<dyn Peers>,
    objects: Option<Arc<Objects>>,
    references: Mutex<References>,
    leader_clients: Mutex<LeaderClients>,
    /// Makes the keys of those clients.
    hasher: RandomState,
    events: mpsc::UnboundedSender<entry::Event>,
    /// Of all requests that have no answer yet.
    queued_bytes: Arc<AtomicUsize>,
    queued_bytes_max: usize,
    is_stopping: AtomicBool,
    counts: Mutex<Counts>,
    /// The erasure orders since which the store was swept.
    swept_orders: Mutex<BTreeSet<Uuid>>,
}

/// What this broker has done as an entry since it started.
#[derive(Debug, Clone, Default)]
pub(crate) struct Counts {
    pub(crate) uploaded_bytes: u64,
    pub(crate) direct_bytes: BTreeMap<Direct, u64>,
    /// The bytes of [`Direct::Stalled`] by the id of the client, for the first few clients.
    pub(crate) stalled_bytes: BTreeMap<KafkaString, u64>,
    /// Requests to the store, by kind and by whether they have succeeded.
    pub(crate) requests: BTreeMap<(&'static str, bool), u64>,
    pub(crate) store_fails: bool,
}

impl Running {
    fn now(&self) -> i64 {
        self.clock.monotonic().as_millis() as i64
    }

    fn time_until(&self, due: i64) -> Duration {
        Duration::from_millis(u64::try_from(due - self.now()).unwrap_or(0))
    }
}

impl Zones {
    pub fn racks(&self, partitions: &Partitions) -> &ClientRacks {
        // The node has checked them at its start.
        self.racks.get_or_init(|| partitions.config().keys.platform.client_racks.parse().unwrap_or_default())
    }

    /// Why records cannot go through the store, if they should.
    pub fn failure(&self) -> Option<String> {
        self.running
            .get()?
            .objects
            .as_ref()
            .map_or_else(|| Some(NO_STORE.to_owned()), |objects| objects.failure())
    }

    /// Lets further requests go directly, and waits until those in the queue have their answers. A producer with `acks=0` would not send
    /// them again.
    pub fn drain(&self, partitions: &Partitions) {
        const LOOK_MS: u32 = 10;
        let Some(running) = self.running.get() else { return };
        running.is_stopping.store(true, Ordering::Relaxed);
        let _ = running.events.send(entry::Event::Stop);

        // Under load the queue may never be empty.
        let limit_ms =
            partitions.config().keys.platform.cross_zone_interval_ms.unsigned_abs().min(10_000) + 1000;
        let is_busy = |_: &u32| running.queued_bytes.load(Ordering::Relaxed) > 0;
        (0..limit_ms / LOOK_MS)
            .take_while(is_busy)
            .for_each(|_| thread::sleep(Duration::from_millis(LOOK_MS.into())));
    }

    /// Whether the node has begun to [drain](Self::drain).
    pub fn is_stopping(&self) -> bool {
        self.running.get().is_some_and(|running| running.is_stopping.load(Ordering::Relaxed))
    }

    /// Whether a topic has the key, or has had it since the node's start.
    pub fn is_on(&self) -> bool {
        self.running.get().is_some()
    }

    pub(crate) fn has_store(&self) -> bool {
        self.running.get().is_some_and(|running| running.objects.is_some())
    }

    pub(crate) fn counts(&self) -> Option<Counts> {
        let running = self.running.get()?;
        let (requests, store_fails) =
            running.objects.as_ref().map_or((BTreeMap::new(), true), |objects| objects.counts());
        Some(Counts { requests, store_fails, ..running.counts.lock().clone() })
    }

    /// Notes where the store has a batch that this broker has appended as the leader.
    pub fn note_append(&self, partition: PartitionId, batch: &[u8], reference: Reference) {
        if let Some(running) = self.running.get() {
            running.references.lock().add(running.now(), partition, batch, reference);
        }
    }

    /// The records for a follower that fetches from this offset, if the store has any of them.
    pub fn pack(&self, partition: PartitionId, offset: Offset, slice: &LogSlice) -> Option<Packed> {
        let references = self.running.get()?.references.lock().from_offset(partition, offset);
        let read = |position: usize, bytes: &mut [u8]| {
            slice.file.read_exact_at(bytes, u64::from(slice.position) + position as u64).ok()
        };
        references.pack(partition, slice.len as usize, read)
    }

    /// Fills the gaps of all, or says why it cannot.
    pub async fn unpack(&self, all: &[&Packed]) -> Result<Vec<Unpacked>, String> {
        let (ids, objects) = (
            Packed::objects(all.iter().copied()),
            self.running.get().and_then(|running| running.objects.as_ref()),
        );
        let found =
            if ids.is_empty() { BTreeMap::new() } else { objects.ok_or(NO_STORE)?.download(ids).await? };
        let unpacked = all.iter().map(|packed| packed.unpack(|id| found.get(&id).map(|bytes| &bytes[..])));
        unpacked.collect::<Option<_>>().ok_or_else(|| {
            let failure = "an object in the store is damaged".to_owned();
            objects.inspect(|objects| objects.note_failure(&failure));
            failure
        })
    }

    /// Why the store may still have records of this erasure order, if it may.
    pub fn erasure_obstacle(&self, order: Uuid) -> Option<Progress> {
        let running = self.running.get().filter(|running| !running.swept_orders.lock().contains(&order))?;
        Some(match running.objects.as_ref()?.failure() {
            Some(cause) => {
                Progress::waiting(format_args!("the objects of {CROSS_ZONE} cannot be deleted yet: {cause}"))
            }
            None => Progress::waiting(format_args!("the objects of {CROSS_ZONE} are not deleted yet")),
        })
    }
}

/// Starts the thread when a topic first has the key. The thread ends with it.
pub struct ZonesPublisher {
    broker: Arc<Broker>,
    peers: Arc<dyn Peers>,
    /// Whether the store may have objects from before the node's start.
    has_leftovers: bool,
    thread: Option<(oneshot::Sender<Infallible>, JoinHandle<()>)>,
}

impl ZonesPublisher {
    pub fn new(broker: &Arc<Broker>, peers: &Arc<dyn Peers>) -> Self {
        Self {
            broker: Arc::clone(broker),
            peers: Arc::clone(peers),
            has_leftovers: broker.partitions.has_marker(MARKER),
            thread: None,
        }
    }

    fn start_thread(&mut self) -> std::io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .thread_name("ottla-zones-io")
            .build()?;
        let (broker, (stop, stopped), (events, inbox)) =
            (Arc::clone(&self.broker), oneshot::channel(), mpsc::unbounded_channel());
        let objects = Objects::open(&broker, runtime.handle().clone());
        let running = Arc::new(Running {
            clock: Arc::clone(&broker.clock),
            peers: Arc::clone(&self.peers),
            objects: objects
                .inspect_err(|cause| {
                    tracing::error!(
                        cause,
                        "records are sent between zones directly instead of through the object store"
                    )
                })
                .ok()
                .map(Arc::new),
            references: Mutex::default(),
            leader_clients: Mutex::default(),
            hasher: RandomState::new(),
            events,
            queued_bytes: Arc::default(),
            queued_bytes_max: match usize::try_from(broker.config.keys.network.queued_max_request_bytes) {
                Ok(bytes @ 1..) => bytes.min(entry::QUEUED_BYTES_MAX),
                _ => entry::QUEUED_BYTES_MAX,
            },
            is_stopping: AtomicBool::new(false),
            counts: Mutex::default(),
            swept_orders: Mutex::default(),
        });
        let shared = Arc::clone(&running);
        let work = move || {
            runtime.block_on(async {
                tokio::select! {
                    () = entry::run(&running, &broker, inbox) => {}
                    () = objects::tend(&running, &broker) => {}
                    _ = stopped => {}
                }
            });
            // A store on a network file system may hang.
            runtime.shutdown_background();
        };
        self.thread = Some((stop, thread::Builder::new().name("ottla-zones".to_owned()).spawn(work)?));
        self.broker.partitions.zones.running.get_or_init(|| shared);
        Ok(())
    }
}

impl MetadataPublisher for ZonesPublisher {
    fn apply(&mut self, delta: &MetadataDelta) {
        if let Some(running) = self.broker.partitions.zones.running.get() {
            return hand_over(running, delta);
        }

        let is_store = |way: &str| way.trim() == "store";
        let is_wanted = is_store(&self.broker.partitions.config().topic_defaults.cross_zone)
            || delta
                .changed_configs()
                .any(|topic| delta.image.configs().value(topic, CROSS_ZONE).is_some_and(|way| is_store(way)));
        if (std::mem::take(&mut self.has_leftovers) || is_wanted)
            && let Err(error) = self.start_thread()
        {
            tracing::error!(%error, "cannot start the thread for ottla.cross.zone");
        }
    }
}

/// Clients may now find another entry for these partitions, and their next batches must not overtake those in the queue.
fn hand_over(running: &Running, delta: &MetadataDelta) {
    let moved = delta.changed_partitions().filter(|change| {
        change
            .previous
            .is_some_and(|before| before.leader != change.current.leader || before.isr != change.current.isr)
    });
    let mut partitions: BTreeSet<PartitionId> =
        moved.map(|change| (change.topic.id, change.partition)).collect();

    for resource in delta.changed_configs() {
        let value = |image: &MetadataImage, key| image.configs().value(resource, key).cloned();
        let differs = |key| value(&delta.previous, key) != value(&delta.image, key);
        let topics = delta.image.topics();
        let switched: Vec<_> = match differs(CROSS_ZONE_DEFAULT) {
            true => topics.iter().collect(),
            false => {
                topics.topic_by_name(&resource.name).filter(|_| differs(CROSS_ZONE)).into_iter().collect()
            }
        };
        for topic in switched {
            partitions.extend(topic.partitions.keys().map(|index| (topic.id, *index)));
        }
    }

    if !partitions.is_empty() {
        let _ = running.events.send(entry::Event::Handover(partitions));
    }
}

impl Drop for ZonesPublisher {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.thread.take() {
            drop(stop);
            // A panic is logged already.
            let _ = thread.join();
        }
    }
}
