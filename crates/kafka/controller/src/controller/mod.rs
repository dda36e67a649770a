//! The active controller.

mod activation;
mod api;
mod configs;
mod delegation_tokens;
mod demotions;
mod elections;
mod erasure;
mod error;
mod index;
mod mirror;
mod mutation_quotas;
mod options;
mod partition_change;
mod partition_limits;
mod placement;
mod reassignment;
mod residency;
mod sessions;
mod slow_brokers;
mod survivors;
mod timers;
mod topic_name;
mod unclean_election;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_record::{Offset, Timestamp};
use ottla_security::Windows;
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::{ErrorCode, KafkaString, Uuid};

pub use topic_name::topic_name_fault;

pub use api::UpdatedFeatures;
pub use mutation_quotas::MutationClient;
pub use options::{ActivationError, ControllerOptions, RandomBytes, Via};
pub use placement::place_replicas;

use crate::features::MetadataVersion;
use crate::image::{MetadataImage, PartitionRegistration, Provenance, ReplayError};
use error::ApiError;
use index::{PartitionIndex, TopicIdPartition};
use mutation_quotas::MutationQuotas;
use sessions::Sessions;
use timers::Timers;

/// The controller of a cluster. It always replays the metadata log, and processes requests while it is
/// [active](Self::activate).
///
/// Each `handle_` method processes one request and returns an [`Outcome`](crate::Outcome). The caller appends its
/// records, replays each of them here with its offset, and responds after they are committed. It must process the next
/// request only after the replay. If the records cannot be appended, nothing has changed except the time of the
/// broker's last contact.
///
/// The caller must authorize requests before.
pub struct Controller {
    options: ControllerOptions,
    random: RandomBytes,
    kraft_version: i16,
    image: MetadataImage,
    /// Where the open transaction began, and the image before it.
    transaction: Option<(Offset, MetadataImage)>,
    index: PartitionIndex,
    /// Names of topics by their names in metrics, in which dots become underscores. Only names with either character.
    similar_names: BTreeMap<String, BTreeSet<KafkaString>>,
    /// Offset of each broker's last registration record. The broker must have replayed the log up to it to be unfenced.
    registered_at: BTreeMap<i32, Offset>,
    mutations: MutationQuotas,
    active: Option<Active>,
}

/// The state of an active controller.
struct Active {
    sessions: Sessions,
    slow_brokers: slow_brokers::SlowBrokers,
    survivors: survivors::Survivors,
    timers: Timers,
    /// The last refused registration of each broker, with the reason.
    refused: BTreeMap<i32, (Uuid, ErrorCode)>,
}

impl std::fmt::Debug for Controller {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Controller")
            .field("node_id", &self.options.node_id)
            .field("provenance", &self.image.provenance)
            .field("is_active", &self.is_active())
            .finish_non_exhaustive()
    }
}

impl Controller {
    /// A controller without any records.
    pub fn new(options: ControllerOptions, random: RandomBytes) -> Self {
        let quota = &options.config.keys.quota;
        let windows = Windows {
            length: Duration::from_secs(quota.controller_quota_window_size_seconds.unsigned_abs().into()),
            count: quota.controller_quota_window_num.unsigned_abs(),
        };
        Self {
            mutations: MutationQuotas::new(windows),
            options,
            random,
            kraft_version: 0,
            image: MetadataImage::default(),
            transaction: None,
            index: PartitionIndex::default(),
            similar_names: BTreeMap::new(),
            registered_at: BTreeMap::new(),
            active: None,
        }
    }

    /// The state after all replayed records, including those of an open transaction.
    pub fn image(&self) -> &MetadataImage {
        &self.image
    }

    /// Whether the controller is active.
    pub fn is_active(&self) -> bool {
        self.active.is_some()
    }

    /// Whether the log has an open transaction.
    pub fn in_transaction(&self) -> bool {
        self.transaction.is_some()
    }

    /// Deactivates the controller, because another one has taken over.
    pub fn deactivate(&mut self) {
        self.active = None;
    }

    /// Sets the level of `kraft.version`, which is in control records. Before the first call it is 0.
    pub fn set_kraft_version(&mut self, level: i16) {
        self.kraft_version = level;
    }

    /// The process in which a broker last registered has ended, so the broker can register again before its session
    /// ends. A node that is both broker and controller knows this of its own broker.
    pub fn broker_ended(&mut self, broker: i32) {
        if let Some(active) = &mut self.active {
            active.sessions.ended(broker);
        }
    }

    /// A broker in the same process is alive, without a heartbeat. Otherwise, after the machine was suspended, the
    /// controller would first fence its own broker.
    pub fn broker_lives(&mut self, now: Timestamp, broker: i32) {
        if let Some(active) = &mut self.active {
            active.sessions.lives(now, broker);
        }
    }

    /// The broker with this epoch has refused connections since a time, although it was reachable before. Unless it is
    /// heard from later, the next [`handle_timeout`](Self::handle_timeout) fences it.
    ///
    /// This is a guess until the session has ended. Until then, only replicas without missing records are elected in
    /// the broker's place.
    pub fn handle_refused_broker(&mut self, broker: i32, epoch: i64, since: Timestamp) {
        if let Some(active) = &mut self.active {
            active.sessions.refused(broker, epoch, since);
        }
    }

    /// Replaces the whole state by the records of a snapshot.
    ///
    /// # Errors
    /// If a record contradicts earlier ones. Then nothing has changed.
    pub fn load_snapshot<'a>(
        &mut self,
        provenance: Provenance,
        records: impl IntoIterator<Item = &'a MetadataRecord>,
    ) -> Result<(), ReplayError> {
        let image = MetadataImage::of_snapshot(provenance, records)?;
        self.registered_at =
            image.cluster().brokers.keys().map(|&broker| (broker, provenance.offset)).collect();
        self.transaction = None;
        self.active = None;
        self.reset(image);
        Ok(())
    }

    /// Returns to an image of committed records, because later ones may have been truncated. The caller then replays
    /// the records that were committed after it.
    pub fn restore(&mut self, image: &MetadataImage) {
        let offset = image.provenance.offset;
        self.registered_at = image.cluster().brokers.keys().map(|&broker| (broker, offset)).collect();
        self.transaction = None;
        self.active = None;
        self.reset(image.clone());
    }

    /// Replaces the image and everything derived from it.
    fn reset(&mut self, image: MetadataImage) {
        self.index = PartitionIndex::of(image.topics());
        self.similar_names = similar_names(&image);
        let registered = |broker: &i32| image.cluster().brokers.contains_key(broker);
        self.registered_at.retain(|broker, _| registered(broker));
        self.image = image;
    }

    /// Replays a record of the log.
    ///
    /// # Errors
    /// If the record contradicts earlier ones. Then nothing has changed, and the log is corrupt or from another
    /// release.
    pub fn replay(&mut self, provenance: Provenance, record: &MetadataRecord) -> Result<(), ReplayError> {
        use MetadataRecord as R;
        match record {
            R::BeginTransaction(_) if self.transaction.is_some() => {
                return Err(ReplayError::NestedTransaction);
            }
            R::BeginTransaction(_) => self.transaction = Some((provenance.offset, self.image.clone())),
            R::EndTransaction(_) => drop(self.transaction.take().ok_or(ReplayError::NoTransaction)?),
            R::AbortTransaction(_) => {
                let (_, before) = self.transaction.take().ok_or(ReplayError::NoTransaction)?;
                self.reset(before);
            }
            record => self.replay_change(provenance, record)?,
        }
        self.image.provenance = provenance;
        Ok(())
    }

    fn replay_change(&mut self, provenance: Provenance, record: &MetadataRecord) -> Result<(), ReplayError> {
        use MetadataRecord as R;
        match record {
            R::Partition(change) => {
                self.replay_partition(change.topic_id, change.partition_id, record)?;
            }
            R::PartitionChange(change) => {
                self.replay_partition(change.topic_id, change.partition_id, record)?;
            }
            R::Topic(topic) => {
                self.image.replay(record)?;
                self.add_similar_name(topic.topic_id);
            }
            R::RemoveTopic(topic) => self.replay_remove_topic(topic.topic_id, record)?,
            R::ClearElr(clear) => self.replay_clear_elr(&clear.topic_name, record)?,
            R::RegisterBroker(broker) => {
                self.image.replay(record)?;
                self.registered_at.insert(broker.broker_id, provenance.offset);
                if let Some(active) = &mut self.active {
                    active.slow_brokers.forget(broker.broker_id);
                    active.survivors.registered(broker.broker_id);
                }
                self.refresh_session(broker.broker_id);
            }
            R::UnregisterBroker(broker) => {
                self.image.replay(record)?;
                self.registered_at.remove(&broker.broker_id);
                self.refresh_session(broker.broker_id);
            }
            R::FenceBroker(broker) => {
                self.image.replay(record)?;
                self.refresh_session(broker.id);
            }
            R::BrokerRegistrationChange(broker) => {
                self.image.replay(record)?;
                self.refresh_session(broker.broker_id);
            }
            other => self.image.replay(other)?,
        }
        Ok(())
    }

    fn replay_partition(
        &mut self,
        topic: Uuid,
        partition: i32,
        record: &MetadataRecord,
    ) -> Result<(), ReplayError> {
        let previous: Option<Arc<PartitionRegistration>> =
            self.image.topics().partition(topic, partition).cloned();
        self.image.replay(record)?;
        let current = self.image.topics().partition(topic, partition);
        let id = TopicIdPartition { topic, partition };
        self.index.update(id, previous.as_deref(), current.map(|current| &**current));
        if let (Some(active), Some(previous), Some(current)) = (&mut self.active, &previous, current) {
            active.survivors.changed(id, previous, current);
        }
        Ok(())
    }

    /// Every new topic with its own `min.insync.replicas` writes such a record, so the cost must be limited to the
    /// topic's partitions.
    fn replay_clear_elr(&mut self, name: &str, record: &MetadataRecord) -> Result<(), ReplayError> {
        let named = self.image.topics().topic_by_name(name).cloned();
        self.image.replay(record)?;
        let Some(before) = named else {
            // Without a name, the record applies to all topics.
            self.index = PartitionIndex::of(self.image.topics());
            return Ok(());
        };
        for (&partition, previous) in &before.partitions {
            let id = TopicIdPartition { topic: before.id, partition };
            let current = self.image.topics().partition(id.topic, partition);
            self.index.update(id, Some(previous), current.map(|current| &**current));
        }
        Ok(())
    }

    fn replay_remove_topic(&mut self, topic: Uuid, record: &MetadataRecord) -> Result<(), ReplayError> {
        let removed = self.image.topics().topic(topic).cloned();
        self.image.replay(record)?;
        let Some(removed) = removed else { return Ok(()) };
        for (&partition, registration) in &removed.partitions {
            let id = TopicIdPartition { topic, partition };
            self.index.update(id, Some(registration), None);
            self.active.iter_mut().for_each(|active| active.survivors.removed(id));
        }
        if let Some(similar) = topic_name::in_metrics(&removed.name)
            && let Some(names) = self.similar_names.get_mut(&similar)
        {
            names.remove(&removed.name);
            if names.is_empty() {
                self.similar_names.remove(&similar);
            }
        }
        Ok(())
    }

    fn add_similar_name(&mut self, topic: Uuid) {
        let Some(topic) = self.image.topics().topic(topic) else { return };
        if let Some(similar) = topic_name::in_metrics(&topic.name) {
            self.similar_names.entry(similar).or_default().insert(topic.name.clone());
        }
    }

    fn refresh_session(&mut self, broker: i32) {
        let Some(active) = &mut self.active else { return };
        match self.image.cluster().broker(broker) {
            Some(registration) => active.sessions.registered(registration),
            None => active.sessions.unregistered(broker),
        }
    }

    /// The cluster's `metadata.version`, which an active controller always has.
    fn metadata_version(&self) -> Result<MetadataVersion, ApiError> {
        if self.active.is_none() {
            return Err(ApiError::new(ErrorCode::NotController, "No controller appears to be active."));
        }
        let version = self.image.features().metadata_version();
        version.ok_or_else(|| ApiError::plain(ErrorCode::UnknownServerError))
    }

    /// Checks that a broker is registered with this epoch.
    fn check_broker_epoch(&self, broker: i32, epoch: i64) -> Result<(), ApiError> {
        let stale = |message: String| Err(ApiError::new(ErrorCode::StaleBrokerEpoch, message));
        match self.image.cluster().broker(broker) {
            None => stale(format!("No broker registration found for broker id {broker}")),
            Some(registration) if registration.epoch != epoch => {
                stale(format!("Expected broker epoch {}, but got broker epoch {epoch}", registration.epoch))
            }
            Some(_) => Ok(()),
        }
    }

    /// Checks the invariants.
    ///
    /// # Panics
    /// If one is violated, which is a bug.
    pub fn invariants(&self) {
        self.image.invariants();
        assert_eq!(self.index, PartitionIndex::of(self.image.topics()), "the index follows from the image");
        assert_eq!(self.similar_names, similar_names(&self.image), "so do the similar names");
        let registered: Vec<_> = self.image.cluster().brokers.keys().collect();
        assert_eq!(self.registered_at.keys().collect::<Vec<_>>(), registered, "and the registered brokers");
        if let Some(active) = &self.active {
            active.sessions.invariants(self.image.cluster());
        }
    }
}

fn similar_names(image: &MetadataImage) -> BTreeMap<String, BTreeSet<KafkaString>> {
    let mut names: BTreeMap<String, BTreeSet<KafkaString>> = BTreeMap::new();
    for topic in image.topics().iter() {
        if let Some(similar) = topic_name::in_metrics(&topic.name) {
            names.entry(similar).or_default().insert(topic.name.clone());
        }
    }
    names
}

/// The earlier of two times.
fn earlier(one: Option<Timestamp>, other: Option<Timestamp>) -> Option<Timestamp> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        (one, other) => one.or(other),
    }
}
