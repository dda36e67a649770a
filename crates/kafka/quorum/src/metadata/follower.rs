//! The follower of the metadata log, which every node has: it builds images of the cluster from committed records,
//! publishes them within the node, and writes snapshots.
//!
//! It runs on its own thread, so that the effects of a change (creating logs, loading coordinators) delay neither the
//! quorum nor the controller.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_controller::image::{ClusterImage, MetadataDelta, MetadataImage, MetadataLoader, ReplayError};
use ottla_io::{Clock, Disk};
use ottla_record::{Offset, Timestamp};
use ottla_wire::Uuid;
use ottla_wire::control::voters::VotersRecord;
use tokio::sync::{mpsc, oneshot};

use super::cache::{MetadataCache, QuorumStatus};
use super::config::DynamicConfig;
use super::snapshots::Snapshots;
use crate::log::{LoadedBatch, LoadedSnapshot};
use crate::registration::{self, LogEndChange, MisplacedReplica};
use crate::{PendingResponse, WeakInbox};

/// Maximum size of the committed records in the queue. The quorum's thread reads the rest from the log later.
/// Tests fill a smaller one.
const QUEUED_BYTES_MAX: usize = if cfg!(test) { 64 << 10 } else { 64 << 20 };
/// Maximum number of events before an image is published.
const EVENTS_MAX: usize = 256;

/// A part of the node that reacts to changes of the metadata. It runs on the follower's thread, before the responses to
/// the clients that made the change, so that they find its effects.
pub trait MetadataPublisher: Send {
    /// Applies a change.
    fn apply(&mut self, delta: &MetadataDelta);

    /// The log directories of this broker that get no new replicas, after the last change. `None` if the publisher does
    /// not manage them.
    fn cordoned_directories(&self) -> Option<Vec<Uuid>> {
        None
    }

    /// Takes the replicas of this broker that `apply` has found in another log directory than in the metadata.
    fn take_misplaced(&mut self) -> Vec<MisplacedReplica> {
        Vec::new()
    }

    /// Takes the replicas of this broker that have lost their leader in `apply`, or got one.
    fn take_log_ends(&mut self) -> Vec<LogEndChange> {
        Vec::new()
    }
}

/// Committed records, and the state of the quorum after them.
#[derive(Debug)]
pub(crate) struct Committed {
    pub(crate) batches: Vec<LoadedBatch>,
    pub(crate) kraft_version: i16,
    /// The voters of a dynamic quorum.
    pub(crate) voters: Option<VotersRecord>,
    pub(crate) status: QuorumStatus,
}

impl Committed {
    fn size(&self) -> usize {
        self.batches.iter().map(|batch| batch.size).sum()
    }
}

#[derive(Debug)]
enum Event {
    Committed(Committed),
    Snapshot(LoadedSnapshot),
    Status(QuorumStatus),
    /// The follower has got all records that are known to be committed.
    CaughtUp,
    Response(PendingResponse),
    /// The broker is registered, with the record at this offset.
    Registered(Offset),
}

/// Reports the registration of the broker to the follower.
pub(crate) struct RegistrationNotifier(mpsc::WeakUnboundedSender<Event>);

impl RegistrationNotifier {
    /// `offset` is that of the registration. Publishers get no earlier image.
    pub(crate) fn notify(&self, offset: Offset) {
        if let Some(events) = self.0.upgrade() {
            let _ = events.send(Event::Registered(offset));
        }
    }
}

/// The queue from the quorum's thread to the follower.
pub(crate) struct FollowerQueue {
    events: mpsc::UnboundedSender<Event>,
    queued_bytes: Arc<AtomicUsize>,
    cache: Arc<MetadataCache>,
}

impl FollowerQueue {
    pub(crate) fn registration_notifier(&self) -> RegistrationNotifier {
        RegistrationNotifier(self.events.downgrade())
    }

    /// Whether the queue has room for more committed records.
    pub(crate) fn has_room(&self) -> bool {
        self.queued_bytes.load(Ordering::Acquire) < QUEUED_BYTES_MAX
    }

    /// The last image that the follower has published.
    pub(crate) fn published(&self) -> Arc<MetadataImage> {
        self.cache.image()
    }

    /// Publishes the registrations as the controller has them, without waiting for the follower.
    pub(crate) fn publish_registrations(&self, cluster: &Arc<ClusterImage>) {
        self.cache.publish_registrations(cluster);
    }

    pub(crate) fn take(&self, committed: Committed) {
        self.queued_bytes.fetch_add(committed.size(), Ordering::AcqRel);
        self.put(Event::Committed(committed));
    }

    pub(crate) fn take_snapshot(&self, snapshot: LoadedSnapshot) {
        self.put(Event::Snapshot(snapshot));
    }

    pub(crate) fn put_status(&self, status: QuorumStatus) {
        self.put(Event::Status(status));
    }

    pub(crate) fn put_caught_up(&self) {
        self.put(Event::CaughtUp);
    }

    /// Sends a response after everything before it in the queue is published.
    pub(crate) fn respond(&self, response: PendingResponse) {
        self.put(Event::Response(response));
    }

    fn put(&self, event: Event) {
        // If the follower has failed, it has logged the cause, and the node stops.
        let _ = self.events.send(event);
    }
}

/// The state of the follower's thread.
pub(crate) struct Follower {
    events: mpsc::UnboundedReceiver<Event>,
    queued_bytes: Arc<AtomicUsize>,
    /// Whether the quorum's thread may have found the queue full, and waits to hear of room.
    was_full: bool,
    loader: MetadataLoader,
    pub(super) cache: Arc<MetadataCache>,
    config: Arc<DynamicConfig>,
    publishers: Vec<Box<dyn MetadataPublisher>>,
    /// The last image that the publishers have applied.
    applied_image: Arc<MetadataImage>,
    /// Offset of this broker's first registration since its start. Publishers get no image from before it: after a
    /// crash that has truncated a log, the broker must not lead it again in the old leader epoch.
    registered_at: Option<Offset>,
    pub(super) snapshots: Snapshots,
    /// `kraft.version` and voters after the last committed record.
    pub(super) quorum: (i16, Option<VotersRecord>),
    pub(super) disk: Arc<dyn Disk>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) inbox: WeakInbox,
    registration: mpsc::UnboundedSender<registration::Command>,
    /// Whether it has caught up once. Before that, its image may be very old and is not published.
    is_caught_up: bool,
    /// Log directories of this broker that get no new replicas.
    cordoned: Vec<Uuid>,
    /// Whether they must still be reported to the controller.
    has_new_cordons: bool,
    /// Number of such reports without a response.
    pending_cordons: Arc<AtomicUsize>,
}

/// Options of a follower.
pub(crate) struct FollowerOptions {
    pub(crate) config: Arc<DynamicConfig>,
    pub(crate) snapshots: Snapshots,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) inbox: WeakInbox,
    pub(crate) registration: mpsc::UnboundedSender<registration::Command>,
}

impl Follower {
    pub(crate) fn new(options: FollowerOptions) -> (Self, FollowerQueue) {
        let FollowerOptions { config, snapshots, disk, clock, inbox, registration } = options;
        let (sender, events) = mpsc::unbounded_channel();
        let queued_bytes: Arc<AtomicUsize> = Arc::default();
        let cache: Arc<MetadataCache> = Arc::default();
        let queue = FollowerQueue {
            events: sender,
            queued_bytes: Arc::clone(&queued_bytes),
            cache: Arc::clone(&cache),
        };
        let follower = Self {
            events,
            queued_bytes,
            was_full: false,
            loader: MetadataLoader::new(),
            cache,
            config,
            publishers: Vec::new(),
            applied_image: Arc::default(),
            registered_at: None,
            snapshots,
            quorum: (0, None),
            disk,
            clock,
            inbox,
            registration,
            is_caught_up: false,
            cordoned: Vec::new(),
            has_new_cordons: false,
            pending_cordons: Arc::default(),
        };
        (follower, queue)
    }

    pub(crate) fn cache(&self) -> Arc<MetadataCache> {
        Arc::clone(&self.cache)
    }

    pub(super) fn now(&self) -> Timestamp {
        Timestamp(self.clock.now_ms())
    }

    pub(super) fn loader(&self) -> &MetadataLoader {
        &self.loader
    }

    /// Replaces the image by that of a snapshot.
    pub(crate) fn load(&mut self, snapshot: &LoadedSnapshot) -> Result<(), ReplayError> {
        let records = snapshot.records.iter().map(|record| &record.record);
        self.loader.load_snapshot(snapshot.provenance, records)
    }

    /// Handles all events in the queue, for the start of a node. Returns whether it has all committed records.
    pub(crate) fn catch_up(&mut self) -> Result<bool, (Offset, ReplayError)> {
        let mut responses = VecDeque::new();
        while let Ok(event) = self.events.try_recv() {
            self.handle(event, &mut responses)?;
        }
        self.publish();
        responses.into_iter().for_each(PendingResponse::send);
        Ok(self.is_caught_up)
    }

    /// Sets the publishers. They get the whole image once the broker is registered.
    pub(crate) fn set_publishers(&mut self, publishers: Vec<Box<dyn MetadataPublisher>>) {
        self.publishers = publishers;
    }

    /// Follows the log until the quorum's thread ends.
    pub(crate) async fn run(mut self) -> Result<(), (Offset, ReplayError)> {
        loop {
            let event = tokio::select! {
                biased;
                done = self.snapshots.finished() => {
                    self.handle_snapshot(done).await;
                    continue;
                }
                event = self.events.recv() => event,
            };
            let Some(event) = event else { break };
            let mut responses = VecDeque::new();
            self.handle(event, &mut responses)?;
            for _ in 1..EVENTS_MAX {
                let Ok(event) = self.events.try_recv() else { break };
                self.handle(event, &mut responses)?;
            }
            self.publish();
            self.respond_all(responses);
            self.begin_snapshot_if_due();
            if std::mem::take(&mut self.was_full) {
                self.inbox.notify_room().await;
            }
        }
        if let Some(done) = self.snapshots.wait().await {
            self.handle_snapshot(done).await;
        }
        Ok(())
    }

    fn handle(
        &mut self,
        event: Event,
        responses: &mut VecDeque<PendingResponse>,
    ) -> Result<(), (Offset, ReplayError)> {
        match event {
            Event::Committed(committed) => {
                let size = committed.size();
                for (provenance, record) in committed.batches.iter().flat_map(LoadedBatch::records) {
                    let replayed = self.loader.replay(provenance, &record.record);
                    replayed.map_err(|error| (provenance.offset, error))?;
                }
                self.was_full |= self.queued_bytes.fetch_sub(size, Ordering::AcqRel) >= QUEUED_BYTES_MAX;
                self.snapshots.add_bytes(size as u64);
                self.quorum = (committed.kraft_version, committed.voters);
                self.cache.publish_quorum(committed.status);
            }
            Event::Snapshot(snapshot) => {
                self.load(&snapshot).map_err(|error| (snapshot.provenance.offset, error))?;
            }
            Event::Status(status) => self.cache.publish_quorum(status),
            Event::CaughtUp => self.is_caught_up = true,
            Event::Response(answer) => responses.push_back(answer),
            Event::Registered(offset) => self.registered_at = self.registered_at.or(Some(offset)),
        }
        Ok(())
    }

    fn publish(&mut self) {
        if !self.is_caught_up {
            return;
        }
        let delta = self.loader.publish();
        if let Some(delta) = &delta {
            self.cache.publish(Arc::clone(&delta.image));
            self.config.apply(delta);
        }
        let image = Arc::clone(self.loader.published());
        let is_registered = self.registered_at.is_some_and(|offset| image.provenance.offset >= offset);
        if !is_registered || Arc::ptr_eq(&self.applied_image, &image) {
            return;
        }
        let previous = std::mem::replace(&mut self.applied_image, Arc::clone(&image));
        match delta.filter(|delta| Arc::ptr_eq(&delta.previous, &previous)) {
            Some(delta) => self.apply(&delta),
            None => self.apply(&MetadataDelta::between(previous, image)),
        }
    }

    fn apply(&mut self, delta: &MetadataDelta) {
        let mut misplaced = Vec::new();
        let (mut cordoned, mut log_ends) = (None, Vec::new());
        for publisher in &mut self.publishers {
            publisher.apply(delta);
            misplaced.append(&mut publisher.take_misplaced());
            cordoned = cordoned.or_else(|| publisher.cordoned_directories());
            log_ends.append(&mut publisher.take_log_ends());
        }
        if !misplaced.is_empty() {
            let (done, _) = oneshot::channel();
            let _ = self.registration.send(registration::Command::AssignDirectories(misplaced, done));
        }
        if !log_ends.is_empty() {
            let _ = self.registration.send(registration::Command::ReportLogEnds(log_ends));
        }
        // After those commands: a heartbeat with this offset unfences the broker, which must not lead with a lost log.
        self.cache.set_applied(delta.image.provenance.offset);
        if let Some(cordoned) = cordoned.filter(|cordoned| *cordoned != self.cordoned) {
            self.cordoned = cordoned;
            self.has_new_cordons = true;
        }
        let _ = self.registration.send(registration::Command::ImagePublished);
    }

    /// Sends responses. If a request has cordoned a directory, it first reports this to the controller, so that the
    /// client's next topic gets no replicas there.
    fn respond_all(&mut self, responses: VecDeque<PendingResponse>) {
        let (immediate, responses): (VecDeque<PendingResponse>, VecDeque<PendingResponse>) =
            responses.into_iter().partition(PendingResponse::is_for_registration);
        immediate.into_iter().for_each(PendingResponse::send);
        // The change may have been published in an earlier round than the response to its request.
        let must_wait = self.pending_cordons.load(Ordering::Acquire) > 0 && !responses.is_empty();
        if !std::mem::take(&mut self.has_new_cordons) && !must_wait {
            responses.into_iter().for_each(PendingResponse::send);
            return;
        }
        let (done, reported) = oneshot::channel();
        let cordoned = registration::Command::CordonDirectories(self.cordoned.clone(), done);
        if self.registration.send(cordoned).is_ok() {
            let pending_cordons = Arc::clone(&self.pending_cordons);
            pending_cordons.fetch_add(1, Ordering::AcqRel);
            tokio::spawn(async move {
                let _ = reported.await;
                pending_cordons.fetch_sub(1, Ordering::AcqRel);
                responses.into_iter().for_each(PendingResponse::send);
            });
        } else {
            responses.into_iter().for_each(PendingResponse::send);
        }
    }
}
