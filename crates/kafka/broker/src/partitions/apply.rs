//! Applies metadata: creates, configures, leads, follows and deletes replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_config::ServerConfig;
use ottla_controller::image::{
    ConfigResource, ConfigResourceType, MetadataDelta, MetadataImage, Provenance, TopicImage,
};
use ottla_log::config::LogConfig;
use ottla_log::log::OpenError;
use ottla_log::manager::{CreateError, CreateLog, LogHandle, LogKind, RemoveLog, lock};
use ottla_log::paths::TopicPartition;
use ottla_wire::{KafkaString, Uuid};

use super::assignment::Assignment;
use super::directory::Directory;
use super::settings::{TopicSettings, log_config};
use super::topic::{Replica, Topic, TopicState};
use super::{Partition, Partitions};

/// The replicas that one change of the metadata has touched.
#[derive(Default)]
struct Updated {
    /// Replicas that are new, or have a new assignment.
    assigned: Vec<Arc<Partition>>,
    /// Replicas that are new in this process.
    opened: Vec<Arc<Partition>>,
    /// Replicas that have moved to other brokers. They are deleted together, with one sync of each log directory.
    moved_away: Vec<Arc<Partition>>,
}

impl Partitions {
    /// Applies a change of the metadata. When this returns, requests see it. After the first change, which starts from
    /// an empty image, call [`Partitions::set_strays_aside`].
    ///
    /// Blocks for as long as the disk takes.
    pub fn apply(self: &Arc<Self>, delta: &MetadataDelta) {
        if !delta.changed_brokers().is_empty() {
            self.replication.follow_brokers(&delta.image);
        }
        // The repair of a replica needs the orders as soon as the replica exists.
        self.follow_orders(delta.image.erasures());
        let deleted: Vec<Uuid> = delta.deleted_topics().map(|topic| topic.id).collect();
        if !deleted.is_empty() {
            self.remove_topics(&deleted);
        }
        if self.synced_topics.follow(delta) {
            self.configure_topics(&delta.image);
        }
        let mut changed: BTreeMap<Uuid, (&Arc<TopicImage>, Vec<_>)> =
            delta.created_topics().map(|topic| (topic.id, (topic, Vec::new()))).collect();
        let is_start = delta.previous.provenance == Provenance::NONE;
        let assignment = if is_start { Assignment::at_start } else { Assignment::of };
        for change in delta.changed_partitions() {
            let (_, assignments) =
                changed.entry(change.topic.id).or_insert_with(|| (change.topic, Vec::new()));
            assignments.push((change.partition, assignment(change.current, self.node_id)));
        }
        let mut updated = Updated::default();
        let update = |(topic, assignments): &(&Arc<TopicImage>, Vec<_>)| {
            let settings = self.settings_of(&delta.image, &topic.name);
            self.update_topic(&topic.name, topic.id, &settings, assignments, &mut updated)
        };
        let topics: Vec<Topic> = changed.values().map(update).collect();
        if !topics.is_empty() {
            self.publish(topics, &updated);
            self.stop_idle_fetchers();
            self.configure_cleaner(&self.config.load());
        }
        for resource in delta.changed_configs() {
            let is_topic = resource.resource_type == ConfigResourceType::Topic;
            let topic = delta.image.topics().topic_by_name(&resource.name).filter(|_| is_topic);
            if let Some(topic) = topic.filter(|topic| delta.previous.topics().topic(topic.id).is_some()) {
                self.configure_topic(topic.id, &self.settings_of(&delta.image, &topic.name));
            }
        }
        self.moves.wake();
    }

    /// The settings of a topic: its overrides and the node's defaults.
    fn settings_of(&self, image: &MetadataImage, topic: &KafkaString) -> TopicSettings {
        let mut settings = TopicSettings::of_topic(image, topic, &self.config.load());
        self.sync_transactions(image, topic, &mut settings);
        settings
    }

    /// Creates or updates a topic: partitions, leaders and settings.
    ///
    /// `assignments` are those of all partitions, from 0 on. Blocks for as long as the disk takes.
    #[cfg(any(test, feature = "testing"))]
    pub fn set_topic(
        self: &Arc<Self>,
        name: &KafkaString,
        id: Uuid,
        settings: &TopicSettings,
        assignments: &[Assignment],
    ) {
        let assignments: Vec<_> = (0..).zip(assignments.iter().cloned()).collect();
        let mut updated = Updated::default();
        let topic = self.update_topic(name, id, settings, &assignments, &mut updated);
        self.publish(vec![topic], &updated);
    }

    /// Shows updated topics to requests and fetchers.
    fn publish(self: &Arc<Self>, topics: Vec<Topic>, updated: &Updated) {
        self.topics.change(|table| topics.into_iter().for_each(|topic| table.insert(topic)));
        updated.assigned.iter().for_each(|partition| self.assign_fetcher(partition));
        updated.opened.iter().for_each(|partition| partition.note_damage());
        if !updated.moved_away.is_empty() {
            self.delete(&updated.moved_away);
        }
    }

    /// The topic after new assignments of some partitions, in the order of their numbers.
    fn update_topic(
        self: &Arc<Self>,
        name: &KafkaString,
        id: Uuid,
        settings: &TopicSettings,
        assignments: &[(i32, Assignment)],
        updated: &mut Updated,
    ) -> Topic {
        let former = self.topics().by_id(id).cloned();
        let state = match &former {
            Some(former) => Arc::clone(&former.state),
            None => TopicState::new(name.detach(), id, settings.clone(), self.clock.monotonic()),
        };
        let is_reconfigured = former.is_some() && state.settings().log != settings.log;
        state.set_settings(settings.clone());
        let mut replicas = former.map(|topic| topic.replicas.clone()).unwrap_or_default();
        for (index, assignment) in assignments {
            let Ok(place) = usize::try_from(*index) else { continue };
            let replica = self.update_replica(&state, *index, assignment, replicas.get(place), updated);
            if let Replica::Here(partition) = &replica {
                updated.assigned.push(Arc::clone(partition));
            }
            match replicas.get_mut(place) {
                Some(former) => *former = replica,
                None => replicas.push(replica),
            }
        }
        let topic = Topic { state, replicas };
        if is_reconfigured {
            topic.partitions().for_each(|partition| partition.configure(&settings.log));
        }
        topic
    }

    /// Deletes topics. Requests fail from now on, and the files are deleted later.
    pub fn remove_topics(&self, ids: &[Uuid]) {
        let topics = self.take_topics(ids);
        let partitions: Vec<_> = topics.iter().flat_map(|topic| topic.partitions().cloned()).collect();
        self.delete(&partitions);
        topics.iter().for_each(|topic| self.remove_copies_of_offline(topic));
    }

    /// Removes topics from the table. Metrics find their counters either there or in `deleted_topics_metrics`.
    fn take_topics(&self, ids: &[Uuid]) -> Vec<Arc<Topic>> {
        let gone = self.deleted_topics_metrics.lock();
        let removed: Vec<Arc<Topic>> =
            self.topics.change(|topics| ids.iter().filter_map(|id| topics.remove(*id)).collect());
        removed.iter().for_each(|topic| gone.add(&topic.state.metrics));
        removed
    }

    /// Removes copies of replicas whose own log directories have failed since.
    fn remove_copies_of_offline(&self, topic: &Topic) {
        for partition in topic.offline_replicas() {
            let name = TopicPartition { topic: topic.state.name.to_string(), partition };
            self.online_directories()
                .for_each(|directory| self.remove_copy(directory, &name, topic.state.id));
        }
    }

    /// Applies a changed configuration of one topic.
    pub(crate) fn configure_topic(self: &Arc<Self>, id: Uuid, settings: &TopicSettings) {
        let topics = self.topics();
        let Some(topic) = topics.by_id(id) else { return };
        topic.state.set_settings(settings.clone());
        for partition in topic.partitions() {
            // `ottla.cross.zone` decides which one.
            self.assign_fetcher(partition);
            partition.configure(&settings.log);
            // A lower `min.insync.replicas` can raise the high watermark.
            partition.update_high_watermark();
        }
    }

    /// Applies a changed configuration of the node, also to topics that inherit it.
    pub fn configure(self: &Arc<Self>, config: Arc<ServerConfig>, image: &MetadataImage) {
        let default_config = Arc::new(log_config(&config.topic_defaults, &config));
        for directory in &self.directories {
            if let Some(manager) = directory.manager().as_mut() {
                manager.set_default_config(Arc::clone(&default_config));
            }
            let path = directory.path().to_string_lossy();
            directory.set_cordoned(config.cordoned_log_dirs.iter().any(|dir| *dir == path));
        }
        self.configure_cleaner(&config);
        self.moves.configure(&config);
        self.replication.configure(&config);
        self.config.store(config);
        self.configure_topics(image);
    }

    fn configure_topics(self: &Arc<Self>, image: &MetadataImage) {
        for topic in image.topics().iter() {
            self.configure_topic(topic.id, &self.settings_of(image, &topic.name));
        }
    }

    pub(super) fn online_directories(&self) -> impl Iterator<Item = &Arc<Directory>> {
        self.directories.iter().filter(|directory| directory.is_online())
    }

    /// Creates, updates or deletes the replica of one partition.
    fn update_replica(
        self: &Arc<Self>,
        topic: &Arc<TopicState>,
        index: i32,
        assignment: &Assignment,
        former: Option<&Replica>,
        updated: &mut Updated,
    ) -> Replica {
        let is_here = assignment.replicas.contains(&self.node_id);
        match former {
            Some(Replica::Here(partition)) if is_here => {
                self.assign_or_defer(partition, assignment);
                Replica::Here(Arc::clone(partition))
            }
            Some(Replica::Here(partition)) => {
                // At once, since the rest of the change may take long.
                partition.retire();
                updated.moved_away.push(Arc::clone(partition));
                Replica::Elsewhere
            }
            _ if !is_here => Replica::Elsewhere,
            Some(Replica::Offline) => Replica::Offline,
            _ => {
                let replica = self.open_replica(topic, index, assignment);
                if let Replica::Here(partition) = &replica {
                    updated.opened.push(Arc::clone(partition));
                }
                replica
            }
        }
    }

    /// Opens the log of a partition, or creates it.
    fn open_replica(
        self: &Arc<Self>,
        topic: &Arc<TopicState>,
        index: i32,
        assignment: &Assignment,
    ) -> Replica {
        let name = TopicPartition { topic: topic.name.to_string(), partition: index };
        let has_log = self.directory_with(&name, None).is_some();
        if !has_log && !self.promote_copy(&name, assignment.directory, topic.id) {
            return Replica::Offline;
        }
        let preferred = self.take_preferred_directory(&name);
        let found = self.directory_with(&name, assignment.directory);
        let directories = match found {
            Some(directory) => vec![directory],
            None => self.directories_for(preferred.or(assignment.directory)),
        };
        for directory in directories {
            if found.is_none() {
                self.forget_high_watermark(directory, &name);
            }
            match self.open_log(directory, &name, topic) {
                Ok(log) => {
                    let partition = self.new_partition(topic, index, log, directory);
                    self.resume_move(&partition);
                    if !self.has_started() {
                        self.note_doubt(&partition, &assignment.candidates);
                    }
                    partition.assign(&assignment.clone().without_placeholder());
                    if found.is_none() || assignment.directory == Some(Uuid::LOST_DIRECTORY) {
                        partition.note_new_log(&assignment.candidates);
                    }
                    return Replica::Here(partition);
                }
                // The directory works, and the next one may have space.
                Err(error) if error.is_full() => {
                    tracing::warn!(partition = %name, dir = %directory.path().display(), %error, "no space for a new log in this directory");
                }
                Err(error) => {
                    tracing::error!(partition = %name, dir = %directory.path().display(), %error, "cannot open a log");
                    if let CreateError::Open(OpenError::Storage(error)) = &error {
                        directory.report_failure(error);
                    }
                    break;
                }
            }
        }
        Replica::Offline
    }

    /// The directory that has the partition's log. If the node died just as the log moved, two have it. Then the
    /// metadata decide.
    fn directory_with(&self, name: &TopicPartition, assigned: Option<Uuid>) -> Option<&Arc<Directory>> {
        let has_log = |directory: &&Arc<Directory>| {
            directory.manager().as_ref().is_some_and(|manager| manager.log(LogKind::Current, name).is_some())
        };
        let mut found = self.online_directories().filter(has_log);
        let first = found.next()?;
        if Some(first.id()) == assigned {
            return Some(first);
        }
        found.find(|directory| Some(directory.id()) == assigned).or(Some(first))
    }

    fn new_partition(
        &self,
        topic: &Arc<TopicState>,
        index: i32,
        log: LogHandle,
        directory: &Arc<Directory>,
    ) -> Arc<Partition> {
        let replication = Arc::clone(&self.replication);
        Partition::new(Arc::clone(topic), index, log, Arc::clone(directory), replication)
    }

    fn open_log(
        &self,
        directory: &Directory,
        name: &TopicPartition,
        topic: &TopicState,
    ) -> Result<LogHandle, CreateError> {
        let config = Arc::clone(&topic.settings().log);
        let create = CreateLog {
            kind: LogKind::Current,
            config: Some(Arc::clone(&config)),
            topic_id: Some(topic.id),
            unique: 0,
            now: self.now(),
        };
        let mut guard = directory.manager();
        let Some(manager) = guard.as_mut() else {
            return Err(ottla_log::manager::OfflineError {
                dir: directory.path().to_owned(),
                cause: "it was closed".to_owned(),
            }
            .into());
        };
        let log = match manager.create_log(name, &create) {
            // The log belongs to a deleted topic of the same name: the node was down when it was deleted.
            Err(CreateError::Open(OpenError::TopicId(_))) => {
                let remove =
                    RemoveLog { kind: LogKind::Current, unique: self.unique(topic.id), now: self.now() };
                if let Err(error) = manager.set_stray(name, &remove) {
                    tracing::error!(partition = %name, %error, "cannot rename a stray log");
                }
                manager.create_log(name, &create)?
            }
            result => result?,
        };
        lock(&log).set_config(config);
        Ok(log)
    }

    /// The directories in which a replica without a log may be created, best first: the assigned one, then those with
    /// space, by number of logs. Empty if the assigned one may be among the failed ones, or if none works. A directory
    /// that is gone for good, for example because its disk was replaced, does not block its replicas: they start with
    /// empty logs.
    fn directories_for(&self, assigned: Option<Uuid>) -> Vec<&Arc<Directory>> {
        let mut directories: Vec<_> = self.online_directories().collect();
        let is_assigned = |directory: &Arc<Directory>| Some(directory.id()) == assigned;
        let is_online = directories.iter().any(|directory| is_assigned(directory));
        if assigned.is_some() && !is_online && directories.len() < self.directories.len() {
            return Vec::new();
        }
        let count = |directory: &Directory| {
            directory.manager().as_ref().map_or(usize::MAX, |manager| manager.logs(LogKind::Current).len())
        };
        directories.sort_by_cached_key(|directory| {
            let is_full = !directory.has_room_for(1);
            (!is_assigned(directory), directory.is_cordoned(), is_full, count(directory))
        });
        directories
    }

    /// Ends the use of partitions and schedules their logs for deletion.
    fn delete(&self, partitions: &[Arc<Partition>]) {
        partitions.iter().for_each(|partition| partition.retire());
        partitions.iter().for_each(|partition| self.remove_from_fetcher(partition));
        partitions.iter().for_each(|partition| self.cancel_move(partition));
        for directory in &self.directories {
            let here = |partition: &&Arc<Partition>| Arc::ptr_eq(&partition.directory(), directory);
            let names: Vec<_> = partitions.iter().filter(here).map(|partition| partition.name()).collect();
            let mut guard = directory.manager();
            let Some(manager) = guard.as_mut().filter(|_| !names.is_empty()) else { continue };
            let remove = |name| {
                let unique = self.unique(directory.id());
                (name, RemoveLog { kind: LogKind::Current, unique, now: self.now() })
            };
            if let Err(error) = manager.delete_logs(names.iter().map(remove)) {
                tracing::error!(dir = %directory.path().display(), %error, "cannot delete logs");
                directory.report(&error);
            }
        }
    }
}

/// The log configurations of topics with overrides or a mirror, which opening the log directories needs.
pub fn log_configs(image: &MetadataImage, config: &ServerConfig) -> BTreeMap<String, Arc<LogConfig>> {
    let topics = image.topics().iter().filter(|topic| {
        image.configs().values(&ConfigResource::topic(topic.name.clone())).is_some()
            || image.mirrors().of_topic(&topic.name, topic.id).is_some()
    });
    let log_config = |topic: &Arc<TopicImage>| {
        (topic.name.to_string(), TopicSettings::of_topic(image, &topic.name, config).log)
    };
    topics.map(log_config).collect()
}

/// The partitions that have replicas on this node and on others.
pub fn replicated_partitions(image: &MetadataImage, node_id: i32) -> BTreeSet<TopicPartition> {
    let mut replicated = BTreeSet::new();
    for topic in image.topics().iter() {
        let shared = topic
            .partitions
            .iter()
            .filter(|(_, partition)| partition.replicas.len() > 1 && partition.replicas.contains(&node_id));
        replicated.extend(
            shared.map(|(index, _)| TopicPartition { topic: topic.name.to_string(), partition: *index }),
        );
    }
    replicated
}
