//! The simulated node as the steps of tiered storage see it. Each call gives way to all others, before and after its effect.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use ottla_forget::Offsets;
use ottla_log::config::Tiering;
use ottla_log::log::{Log, lock};
use ottla_record::Timestamp;
use ottla_tiered::{
    Cache, LogParts, Objects, PartitionId, SegmentState, Segments, Tier, TierError, TierSettings,
};
use ottla_wire::remote::RemoteLogRecord;
use ottla_wire::{KafkaString, Uuid};

use super::Plant;
use super::store::subject;
use super::world::{TOPIC, World};

/// The work of a task. A node has one task of each kind at a time, but many downloads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Work {
    Copy,
    Expire,
    Erase,
    Sweep,
    Download,
}

pub(super) struct NodeTier {
    world: Rc<RefCell<World>>,
    node: usize,
    work: Work,
    partition: PartitionId,
    topic: KafkaString,
    settings: TierSettings,
    /// The controller's newest image when the task last asked for it. Older configurations give it no right to delete.
    confirmed: Cell<Option<usize>>,
    /// Whether it has seen tiering turned off since.
    saw_off: Cell<bool>,
    has_failed: Cell<bool>,
    late_objects: RefCell<Vec<String>>,
    withheld_manifest: RefCell<Option<(String, Bytes)>>,
}

/// Lets the executor run other tasks, or drop this one.
pub(super) async fn give_way() {
    let mut is_first = true;
    poll_fn(|_| if std::mem::take(&mut is_first) { Poll::Pending } else { Poll::Ready(()) }).await;
}

impl NodeTier {
    pub(super) fn new(world: &Rc<RefCell<World>>, node: usize, work: Work, partition: PartitionId) -> Self {
        Self {
            world: Rc::clone(world),
            node,
            work,
            partition,
            topic: TOPIC.into(),
            settings: TierSettings { broker: node as i32, ..world.borrow().settings.clone() },
            confirmed: Cell::new(None),
            saw_off: Cell::new(false),
            has_failed: Cell::new(false),
            late_objects: RefCell::default(),
            withheld_manifest: RefCell::default(),
        }
    }

    /// Checks that a writer that nothing has hindered has left no object without a record.
    pub(super) fn check_end(&self) {
        let world = &mut *self.world.borrow_mut();
        let left = self
            .late_objects
            .take()
            .into_iter()
            .find(|key| world.store.objects.contains_key(key) && world.store.is_orphan(key));
        if let Some(key) = left.filter(|_| !self.has_failed.get()) {
            world.report(Err(format!("the writer of {key} has not deleted it")));
        }
    }

    fn fails(&self) -> Result<(), TierError> {
        let world = &mut *self.world.borrow_mut();
        let fails = world.dice.one_in(world.failure_odds);
        self.has_failed.set(self.has_failed.get() || fails);
        if fails { Err(TierError::failed("timed out")) } else { Ok(()) }
    }

    /// A request that may be lost, or whose answer may be.
    async fn request<T>(
        &self,
        effect: impl FnOnce(&mut World) -> Result<T, TierError>,
    ) -> Result<T, TierError> {
        give_way().await;
        self.fails()?;
        let result = effect(&mut self.world.borrow_mut());
        give_way().await;
        self.fails().and(result)
    }

    fn is_planted(&self, plant: Plant) -> bool {
        self.world.borrow().plant == Some(plant)
    }

    fn store_object(&self, world: &mut World, key: &str, bytes: Bytes) {
        world.note(|| format!("  node {} puts {key}", self.node));
        let put = world.store.put(key, bytes);
        if put == Ok(true) {
            world.stats.late_objects += 1;
            self.late_objects.borrow_mut().push(key.to_owned());
        }
        world.report(put.map(drop));
    }

    fn append(&self, world: &mut World, records: &[RemoteLogRecord]) {
        for record in records {
            let Some((id, state)) = subject(record) else { continue };
            if let Some(segment) =
                world.store.segment(self.partition, id).filter(|_| state == SegmentState::DeleteStarted)
            {
                // After an unclean election, the copies of the former history go by that history's offsets.
                let is_foreign = world.stats.unclean_elections > 0
                    && segment.state == SegmentState::CopyFinished
                    && !world.truth.has_end_of(&segment);
                if (self.saw_off.get() || is_foreign)
                    && self.partition == world.partition()
                    && self.work != Work::Erase
                {
                    world.give_up(segment.next_offset().0);
                }
                if world.plant == Some(Plant::ObjectsDeletedEarly) {
                    let deleted =
                        world.store.layout.keys(&segment).iter().try_for_each(|key| world.store.delete(key));
                    world.report(deleted);
                }
            }
            let appended = world.store.append(self.partition, record, &mut world.stats);
            let segment = world.store.segment(self.partition, id);
            world.note(|| {
                let now = segment.as_ref().map(|segment| {
                    (segment.start_offset.0, segment.end_offset.0, segment.last_epoch(), segment.state)
                });
                format!("  node {} writes {state:?} of {id}: {now:?}", self.node)
            });
            if let Some((segment, image)) = segment
                .zip(world.nodes[self.node].image)
                .filter(|_| state == SegmentState::CopyStarted && self.work != Work::Erase)
            {
                world.note_copy(image, &segment);
            }
            world.report(appended);
        }
    }

    /// Gives up what retention allows by any configuration since the confirmation.
    fn note_retention(&self, world: &mut World, log: &Log) {
        let Some(confirmed) = self.confirmed.get().filter(|_| self.partition == world.partition()) else {
            return;
        };
        let now = world.now().0;
        let ends =
            world.images[confirmed..].iter().map(|image| world.truth.expired_end(log, &image.config, now));
        world.give_up(ends.max().unwrap_or(0).min(log.log_start_offset().0));
    }
}

impl Objects for NodeTier {
    fn settings(&self) -> &TierSettings {
        &self.settings
    }

    fn now(&self) -> Timestamp {
        self.world.borrow().now()
    }

    async fn blocking<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        give_way().await;
        work()
    }

    async fn get(&self, key: &str) -> Result<Bytes, TierError> {
        self.request(|world| world.store.get(key)).await
    }

    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Vec<Bytes>, TierError> {
        self.request(|world| {
            let mut bytes = world.store.get(key)?.slice(range.start as usize..range.end as usize);
            Ok(vec![bytes.split_to(world.dice.between(0, range.end - range.start) as usize), bytes])
        })
        .await
    }
}

impl Tier for NodeTier {
    fn partition(&self) -> (PartitionId, &KafkaString) {
        (self.partition, &self.topic)
    }

    fn new_id(&self) -> Uuid {
        self.world.borrow_mut().new_id()
    }

    fn segments(&self) -> Arc<Segments> {
        self.world.borrow().nodes[self.node].catalog.segments(self.partition)
    }

    fn erased(&self) -> Arc<Offsets> {
        let world = self.world.borrow();
        let known = &world.images[..world.nodes[self.node].image.map_or(0, |image| image + 1)];
        known
            .iter()
            .rfind(|image| image.partition == self.partition)
            .map(|image| Arc::clone(&image.erased))
            .unwrap_or_default()
    }

    fn cache(&self) -> Arc<Cache> {
        Arc::clone(&self.world.borrow().nodes[self.node].cache)
    }

    async fn with_leader_log<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Log) -> T + Send + 'static,
    ) -> Result<T, TierError> {
        give_way().await;
        let result = {
            let world = &mut *self.world.borrow_mut();
            let leads = world
                .image_of(self.node)
                .is_some_and(|image| image.leader == self.node && image.partition == self.partition);
            let handle = world.nodes[self.node].log().filter(|_| leads).ok_or(TierError::NotLeader)?;
            let log = &mut *lock(&handle);
            let (start, result) = (log.log_start_offset(), work(log));
            if log.log_start_offset() > start {
                world.note(|| format!("  node {} raises its start to {}", self.node, log.log_start_offset()));
                self.note_retention(world, log);
            }
            self.saw_off.set(
                self.confirmed.get().is_some()
                    && (self.saw_off.get() || log.config().tiering == Tiering::Off { deletes_remote: true }),
            );
            result
        };
        give_way().await;
        Ok(result)
    }

    fn topic_exists(&self) -> bool {
        self.world.borrow().image_of(self.node).is_some_and(|image| image.partition == self.partition)
    }

    async fn confirm_metadata(&self) -> Result<(), TierError> {
        let newest = self.world.borrow().images.len() - 1;
        self.confirmed.set(Some(newest));
        self.saw_off.set(false);
        if self.is_planted(if self.work == Work::Sweep {
            Plant::YoungTopicSwept
        } else {
            Plant::StaleLeaderDeletes
        }) {
            return Ok(());
        }
        self.request(|world| match world.nodes[self.node].is_cut_off {
            true => Err(TierError::failed("the controller does not answer")),
            false => world.apply_metadata(self.node, newest).map_err(TierError::Failed),
        })
        .await
    }

    async fn read_to_end(&self) -> Result<(), TierError> {
        let end = self.world.borrow().store.batches.len();
        self.request(|world| world.read_metadata_topic(self.node, end).map_err(TierError::Failed)).await
    }

    async fn write(&self, records: Vec<RemoteLogRecord>) -> Result<(), TierError> {
        let mut end = 0;
        // The broker repeats a request whose answer is lost.
        let is_repeated = self.world.borrow_mut().dice.one_in(8);
        for _ in 0..=u8::from(is_repeated) {
            let appended = self.request(|world| {
                self.append(world, &records);
                Ok(world.store.batches.len())
            });
            end = appended.await?;
        }
        let world = &mut *self.world.borrow_mut();
        if let Some((key, bytes)) = self.withheld_manifest.take() {
            self.store_object(world, &key, bytes);
        }
        world.read_metadata_topic(self.node, end).map_err(TierError::Failed)
    }

    async fn upload(&self, key: &str, mut parts: LogParts) -> Result<LogParts, TierError> {
        let mut bytes = Vec::new();
        while !parts.is_done() {
            give_way().await;
            bytes.extend(parts.next_part()?);
        }
        self.put(key, bytes.into()).await.map(|()| parts)
    }

    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), TierError> {
        if key.ends_with("manifest") && self.is_planted(Plant::FinishedBeforeManifest) {
            self.withheld_manifest.replace(Some((key.to_owned(), bytes)));
            return Ok(());
        }
        self.request(|world| {
            self.store_object(world, key, bytes);
            Ok(())
        })
        .await
    }

    async fn delete(&self, key: &str) -> Result<(), TierError> {
        self.request(|world| {
            let deleted = world.store.delete(key);
            world.report(deleted);
            Ok(())
        })
        .await
    }
}
