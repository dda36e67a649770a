//! Share groups on the partition leader (KIP-932): the share partitions that this node leads, and the sessions of members that
//! fetch from it.
//!
//! Group coordinators manage the members and assign partitions to them. Share coordinators store the acknowledgements;
//! [`ShareStates`] is their client.

mod dead_letters;
mod partition;
pub mod read;
mod settings;
mod states;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use ottla_controller::image::{ConfigResource, ConfigResourceType, MetadataDelta};
use ottla_io::Clock;
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_quorum::metadata::follower::MetadataPublisher;
use ottla_record::Offset;
use ottla_share::{
    AcquiredRecords, ConnectionId, SessionKey, ShareSessions, StatePartition, TopicIdPartition,
};
use ottla_wire::{ErrorCode, KafkaString, Uuid};
use parking_lot::Mutex;
use tokio::sync::Notify;

pub(crate) use dead_letters::{DeadLetterCounts, DeadLetterWriter};
pub use partition::{FetchLimits, LedSharePartition};
pub(crate) use settings::ShareSettings;
pub use states::{ShareStates, states_of};

use crate::partitions::Partitions;

/// How long the delays of a group without members are remembered. Later they begin again with its next member.
const RETIRED_AGE_MAX_MS: i64 = 7 * 24 * 3600 * 1000;

/// Share partitions by partition and group.
type LedSharePartitions = BTreeMap<(TopicIdPartition, KafkaString), Arc<LedSharePartition>>;

/// The result of a fetch from a share partition.
#[derive(Debug)]
pub enum Fetched {
    /// Batches, and the offsets of the records in them that the member has acquired.
    Records { records: Bytes, acquired: Vec<AcquiredRecords> },
    /// No available records. The fetch is worth repeating once the partition's change counter is no longer `change`, or the high
    /// watermark is above `seen`, if it is set.
    Nothing { change: u64, seen: Option<Offset> },
}

/// The share partitions and share sessions of this node.
pub struct SharePartitionManager {
    node: Arc<Partitions>,
    metadata: Arc<MetadataCache>,
    clock: Arc<dyn Clock>,
    pub states: Arc<ShareStates>,
    pub dead_letters: Arc<DeadLetterWriter>,
    partitions: Mutex<LedSharePartitions>,
    /// Those of groups without sessions, while they have dead letters or delays. Locked after `partitions`.
    retired: Mutex<LedSharePartitions>,
    /// Cached settings of groups, with the metadata offset that they are from.
    settings: Mutex<(Offset, BTreeMap<KafkaString, ShareSettings>)>,
    pub sessions: Mutex<ShareSessions>,
    next_connection: AtomicU64,
}

impl fmt::Debug for SharePartitionManager {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let partitions = self.partitions.lock().len();
        f.debug_struct("SharePartitionManager").field("partitions", &partitions).finish_non_exhaustive()
    }
}

impl SharePartitionManager {
    pub fn new(
        node: Arc<Partitions>,
        metadata: Arc<MetadataCache>,
        clock: Arc<dyn Clock>,
        states: Arc<ShareStates>,
    ) -> Arc<Self> {
        let sessions_max = node.config().keys.share_group.group_share_max_share_sessions;
        let dead_letters = DeadLetterWriter::new(Arc::clone(&node), Arc::clone(&states), Arc::clone(&clock));
        Arc::new(Self {
            dead_letters: Arc::new(dead_letters),
            retired: Mutex::default(),
            node,
            metadata,
            clock,
            states,
            partitions: Mutex::default(),
            settings: Mutex::new((Offset::NONE, BTreeMap::new())),
            sessions: Mutex::new(ShareSessions::new(usize::try_from(sessions_max).unwrap_or(0))),
            next_connection: AtomicU64::new(0),
        })
    }

    /// The settings of a group.
    pub fn settings(&self, group: &KafkaString) -> ShareSettings {
        let image = self.metadata.peek();
        let version = image.provenance.offset;
        let mut cached = self.settings.lock();
        if cached.0 != version {
            *cached = (version, BTreeMap::new());
        }
        if let Some(settings) = cached.1.get(group) {
            return *settings;
        }
        let settings = ShareSettings::of(group, &image, &self.node.config());
        cached.1.insert(group.detach(), settings);
        settings
    }

    /// The share partition of a group. If it is not open yet, a task loads its state from the share coordinator, which needs an
    /// async runtime.
    ///
    /// # Errors
    /// The partition does not exist, or this node does not lead it.
    pub fn open(
        &self,
        group: &KafkaString,
        topic_partition: TopicIdPartition,
    ) -> Result<Arc<LedSharePartition>, ErrorCode> {
        let topics = self.node.topics();
        let topic = topics.by_id(topic_partition.topic_id).ok_or(ErrorCode::UnknownTopicId)?;
        let partition = topic.partition(topic_partition.partition).map_err(|error| error.code())?;
        let leader_epoch = partition.leader_epoch().ok_or(ErrorCode::NotLeaderOrFollower)?;
        let settings = self.settings(group);
        let key = (topic_partition, group.detach());
        let mut partitions = self.partitions.lock();
        if let Some(cached) = partitions.get(&key).filter(|cached| cached.is_current()) {
            cached.configure(settings);
            return Ok(Arc::clone(cached));
        }
        let retired = self.retired.lock().remove(&key);
        let opened = LedSharePartition::open(
            self,
            state_partition(&key.1, topic_partition),
            Arc::clone(partition),
            leader_epoch,
            settings,
            retired,
        );
        if let Some(former) = partitions.insert(key, Arc::clone(&opened)) {
            former.close(ErrorCode::NotLeaderOrFollower);
        }
        Ok(opened)
    }

    /// The share partition of a group, if it is open.
    pub fn find(
        &self,
        group: &KafkaString,
        topic_partition: TopicIdPartition,
    ) -> Option<Arc<LedSharePartition>> {
        self.partitions.lock().get(&(topic_partition, group.clone())).cloned()
    }

    /// Closes the session of a member and releases the records that it holds.
    pub fn close_session(&self, session: &SessionKey) {
        let closed = self.sessions.lock().close(session);
        self.release(session, closed.unwrap_or_default());
    }

    fn close_connection(&self, connection: ConnectionId) {
        let closed = self.sessions.lock().close_connection(connection);
        for (session, partitions) in closed {
            self.release(&session, partitions);
        }
    }

    fn release(&self, session: &SessionKey, topic_partitions: Vec<TopicIdPartition>) {
        let group = &session.group_id;
        for topic_partition in topic_partitions {
            if let Some(partition) = self.find(group, topic_partition) {
                partition.release(&session.member_id);
            }
        }
        // Without members, an administrator may reset the group's offsets, so its state must be loaded again.
        if !self.sessions.lock().has_group(group) {
            let mut partitions = self.partitions.lock();
            let mut retired = self.retired.lock();
            for (key, partition) in partitions.extract_if(.., |(_, of), _| of == group) {
                partition.retire();
                retired.insert(key, partition);
            }
            retired.retain(|_, partition| partition.is_worth_keeping(RETIRED_AGE_MAX_MS));
        }
    }

    /// The share partitions that are open or retired.
    fn all(&self) -> Vec<Arc<LedSharePartition>> {
        let mut all: Vec<_> = self.partitions.lock().values().cloned().collect();
        all.extend(self.retired.lock().values().cloned());
        all
    }

    /// For each group, how many records wait for dead letters that cannot be written.
    pub fn dead_letters_blocked(&self) -> BTreeMap<KafkaString, i64> {
        let mut blocked = BTreeMap::new();
        for partition in self.all() {
            *blocked.entry(partition.group().clone()).or_default() += partition.dead_letters_blocked();
        }
        blocked
    }

    /// A guard for a new connection, which closes the connection's sessions when it is dropped.
    pub fn connection(self: &Arc<Self>) -> ShareConnection {
        let id = ConnectionId(self.next_connection.fetch_add(1, Ordering::Relaxed));
        ShareConnection { id, manager: Arc::downgrade(self) }
    }

    /// Closes the share partitions of all groups for a partition, unless this node still leads it in the same epoch.
    fn close_if_lost(&self, topic_id: Uuid, partition: i32) {
        let first_of = |partition| (TopicIdPartition { topic_id, partition }, KafkaString::EMPTY);
        let groups = first_of(partition)..first_of(partition.saturating_add(1));
        let mut lost: Vec<_> = self
            .partitions
            .lock()
            .extract_if(groups.clone(), |_, partition| !partition.is_current())
            .collect();
        lost.extend(self.retired.lock().extract_if(groups, |_, partition| !partition.is_of_leader()));
        lost.iter().for_each(|(_, partition)| partition.close(ErrorCode::NotLeaderOrFollower));
    }

    /// Closes all share partitions. Their waiting requests fail.
    pub fn close(&self) {
        let mut partitions = std::mem::take(&mut *self.partitions.lock());
        partitions.append(&mut self.retired.lock());
        partitions.values().for_each(|partition| partition.close(ErrorCode::NotLeaderOrFollower));
    }
}

fn state_partition(group: &KafkaString, topic_partition: TopicIdPartition) -> StatePartition {
    StatePartition {
        group_id: group.clone(),
        topic_id: topic_partition.topic_id,
        partition: topic_partition.partition,
    }
}

/// Closes the share sessions of a connection when it is dropped.
#[derive(Debug)]
pub struct ShareConnection {
    pub id: ConnectionId,
    manager: Weak<SharePartitionManager>,
}

impl Drop for ShareConnection {
    fn drop(&mut self) {
        if let Some(manager) = self.manager.upgrade() {
            manager.close_connection(self.id);
        }
    }
}

/// A fetch that waits for an available record in any of its partitions.
#[derive(Debug, Default)]
pub struct FetchWait {
    woken: Arc<Notify>,
    partitions: Vec<Arc<LedSharePartition>>,
}

impl FetchWait {
    /// Also waits for this partition. `seen` is its change counter when the fetch found nothing.
    pub fn add(&mut self, partition: &Arc<LedSharePartition>, seen: u64) {
        partition.add_fetch(&self.woken, seen);
        self.partitions.push(Arc::clone(partition));
    }

    pub async fn done(&self) {
        self.woken.notified().await;
    }
}

impl Drop for FetchWait {
    fn drop(&mut self) {
        for partition in &self.partitions {
            partition.remove_fetch(&self.woken);
        }
    }
}

/// Closes share partitions when the metadata gives them another leader, and gives them the changed settings of their groups.
pub struct SharePartitionPublisher(pub Arc<SharePartitionManager>);

impl MetadataPublisher for SharePartitionPublisher {
    fn apply(&mut self, delta: &MetadataDelta) {
        for topic in delta.deleted_topics() {
            topic.partitions.keys().for_each(|&partition| self.0.close_if_lost(topic.id, partition));
        }
        for change in delta.changed_partitions() {
            self.0.close_if_lost(change.topic.id, change.partition);
        }
        // Not only at the next fetch: a record that is rejected before it must get its dead letter, too.
        let is_of_group = |resource: &ConfigResource| resource.resource_type == ConfigResourceType::Group;
        if delta.features_changed() || delta.changed_configs().any(is_of_group) {
            for partition in self.0.all() {
                partition.configure(self.0.settings(partition.group()));
            }
        }
    }
}
