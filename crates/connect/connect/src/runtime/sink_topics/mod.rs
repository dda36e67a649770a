//! Ties the offsets of a sink to the ids of its topics.
//!
//! Each committed offset has the mark of its topic. Kafka deletes those offsets with the topic, so the topic of states has a
//! [`SinkPosition`] for each partition, too. From both, `start` decides where a task goes on. The consumer would go on at its old
//! position in a new topic of the same name, so a task begins anew as soon as the id of a topic changes.

mod missing;
mod start;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::{Consumer, ConsumerError, Offsets};
use ottla_client::{Admin, Client, ClientError, OffsetAndMetadata, TopicPartition};
use ottla_connect_core::{OffsetUse, TaskContext, TaskError, Warnings};
use ottla_connect_data::topics::{Shifts, SinkPosition, StatusRecord};
use ottla_record::Offset;
use ottla_service::{TopicIdentity, TopicMark, copied_end, topic_identity};
use ottla_wire::{ErrorCode, KafkaString};
use tokio::time::Instant;

pub(super) use self::missing::MissingTopics;
use self::start::{Known, Start, marked};
use super::rights::group_of;
use super::sink::{Partition, consumer_error};
use super::state::statuses;
use super::task::Task;
use super::worker::{Worker, kafka_error};

/// How often a running task stores its positions. They count only if it crashes, and its topic is then deleted and restored.
const STORE_INTERVAL: Duration = Duration::from_secs(60);

/// The [`Shifts`] of a sink's partitions.
#[derive(Debug, Default)]
pub(super) struct PartitionShifts(BTreeMap<Partition, Shifts>);

impl PartitionShifts {
    pub(super) fn stored(worker: &Worker, connector: &str, offset_use: OffsetUse) -> Self {
        let known = worker.state.read();
        let positions = known.statuses.find(connector).into_iter().flat_map(|known| &known.positions);
        let shifted =
            positions.filter(|(_, position)| offset_use != OffsetUse::None && !position.shifts.is_empty());
        Self(
            shifted
                .map(|((topic, index), position)| ((topic.as_str().into(), *index), position.shifts.clone()))
                .collect(),
        )
    }

    pub(super) fn apply(&self, partition: &Partition, offset: i64) -> i64 {
        self.0.get(partition).map_or(offset, |shifts| shifts.apply(offset))
    }

    pub(super) fn undo(&self, partition: &Partition, offset: i64) -> i64 {
        self.0.get(partition).map_or(offset, |shifts| shifts.undo(offset))
    }
}

/// The topics of one run of a task.
pub(super) struct SinkTopics {
    pub(super) worker: Arc<Worker>,
    pub(super) connector: String,
    /// Whether the topics are in the cluster of the worker, and so may be those of its sources.
    pub(super) is_own_cluster: bool,
    pub(super) warnings: Warnings,
    /// That of the consumer, whose fetches name the ids that it knows.
    client: Client,
    admin: Admin,
    /// The task's partitions, each with its topic and the offset before which all is done.
    partitions: BTreeMap<TopicPartition, (TopicMark, i64)>,
    next_store: Instant,
    /// Whether the run must end.
    has_changed: bool,
    /// Whether the consumer repeats a commit for a deleted topic. Later commits would wait behind it.
    is_commit_stuck: bool,
}

impl SinkTopics {
    pub(super) fn new(task: &Task, context: &TaskContext, client: &Client) -> Self {
        // The owner may lack the right to see a topic's origin, but the worker knows nothing of another login's topics.
        let admin = match task.worker.config.has_own_login("consumer", &context.settings) {
            true => Admin::of(client.clone()),
            false => task.worker.admin.clone(),
        };
        Self {
            worker: Arc::clone(&task.worker),
            connector: task.id.connector.clone(),
            is_own_cluster: !context.settings.contains_key("consumer.override.bootstrap.servers"),
            warnings: context.warnings.clone(),
            client: client.clone(),
            admin,
            partitions: BTreeMap::new(),
            next_store: Instant::now() + STORE_INTERVAL,
            has_changed: false,
            is_commit_stuck: false,
        }
    }

    /// Whether the topic in which the task has read this partition is deleted.
    pub(super) fn is_gone(&self, partition: &TopicPartition) -> bool {
        self.partitions.get(partition).is_some_and(|(mark, _)| !self.is_in_view(&partition.topic, *mark))
    }

    fn is_in_view(&self, topic: &KafkaString, mark: TopicMark) -> bool {
        self.client.metadata().cluster().topic(topic).is_some_and(|topic| {
            topic.error != ErrorCode::UnknownTopicOrPartition
                && (topic.id == mark.id || topic.id.is_zero() || mark.id.is_zero())
        })
    }

    /// Whether the task must begin anew.
    pub(super) fn has_changed(&mut self) -> bool {
        self.has_changed =
            self.has_changed || self.partitions.keys().any(|partition| self.is_gone(partition));
        self.has_changed
    }

    pub(super) fn shifts(&self, offset_use: OffsetUse) -> PartitionShifts {
        PartitionShifts::stored(&self.worker, &self.connector, offset_use)
    }

    /// Moves the consumer to where the task goes on in these partitions, and stores that. Returns none if the task must begin anew.
    pub(super) async fn take_up(
        &mut self,
        consumer: &mut Consumer,
        partitions: &[TopicPartition],
        offset_use: OffsetUse,
    ) -> Result<Vec<(TopicPartition, Start)>, TaskError> {
        if partitions.is_empty() || self.has_changed {
            return Ok(Vec::new());
        }
        let Some(topics) = self.identities(partitions).await.map_err(failed)? else {
            self.has_changed = true;
            return Ok(Vec::new());
        };
        let (admin, group) = (Admin::of(self.client.clone()), group_of(&self.connector).into());
        let mut committed =
            admin.list_group_offsets(&group, Some(partitions), false).await.map_err(failed)?;
        // Another worker may have had the partitions until now.
        self.worker.statuses.catch_up().await.map_err(TaskError::retriable)?;
        let (mut starts, mut moved) = (Vec::new(), Offsets::new());
        for partition in partitions {
            let topic = &topics[&partition.topic];
            let committed = committed.remove(partition).transpose().map_err(failed)?.flatten();
            let copied_end =
                match self.stored(partition).is_some_and(|stored| stored.cluster != self.cluster()) {
                    true => copied_end(&self.client, partition).await.map_err(failed)?,
                    false => None,
                };
            let start = self.start(partition, topic, committed.as_ref(), offset_use, copied_end);
            if let Some(end) = start.restored_end {
                await_restore(&admin, partition, end).await?;
            }
            if let Some(offset) = start.offset.filter(|_| start.is_moved).map(Offset) {
                consumer.seek(partition, offset).map_err(|error| consumer_error(&error))?;
                let metadata = marked(&start.note, topic.mark()).into();
                moved.insert(
                    partition.clone(),
                    OffsetAndMetadata { metadata, ..OffsetAndMetadata::new(offset) },
                );
            }
            starts.push((partition.clone(), start));
        }
        // The group comes first: once the new mark is stored, only its offsets say where to go on.
        if !moved.is_empty() && !is_taken(consumer.commit_offsets(moved).await)? {
            self.has_changed = true;
            return Ok(Vec::new());
        }
        let positions = starts.iter().map(|(partition, start)| (partition, start.position.clone()));
        self.write(positions.collect()).await.map_err(TaskError::retriable)?;
        for (partition, start) in &starts {
            self.partitions
                .insert(partition.clone(), (topics[&partition.topic].mark(), start.position.offset));
            self.report_shift(&partition.topic, start);
        }
        Ok(starts)
    }

    /// None if a topic is gone again, or the consumer knows another one by its name.
    async fn identities(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<Option<BTreeMap<KafkaString, TopicIdentity>>, ClientError> {
        let mut topics = BTreeMap::new();
        for name in partitions.iter().map(|partition| &partition.topic).collect::<BTreeSet<_>>() {
            let Some(topic) = topic_identity(&self.admin, name).await? else { return Ok(None) };
            if !self.is_in_view(name, topic.mark()) {
                self.client.metadata().refresh(self.client.deadline()).await?;
            }
            if !self.is_in_view(name, topic.mark()) {
                return Ok(None);
            }
            topics.insert(name.clone(), topic);
        }
        Ok(Some(topics))
    }

    fn cluster(&self) -> String {
        self.client.metadata().cluster().cluster_id.as_deref().unwrap_or_default().to_owned()
    }

    fn start(
        &self,
        TopicPartition { topic: name, partition }: &TopicPartition,
        topic: &TopicIdentity,
        committed: Option<&OffsetAndMetadata>,
        offset_use: OffsetUse,
        copied_end: Option<i64>,
    ) -> Start {
        let (known, mark) = (self.worker.state.read(), topic.mark().to_string());
        let positions = known.statuses.find(&self.connector).map(|known| &known.positions);
        let of_topic = (name.to_string(), 0)..=(name.to_string(), i32::MAX);
        let siblings =
            positions.into_iter().flat_map(|all| all.range(of_topic.clone())).map(|(_, position)| position);
        let stored = positions.and_then(|all| all.get(&(name.to_string(), *partition)));
        Known {
            cluster: &self.cluster(),
            topic,
            partition: *partition,
            committed: committed.map(|committed| (committed.offset.0, committed.metadata.as_str())),
            stored,
            sibling: stored.or_else(|| siblings.max_by_key(|sibling| sibling.mark == mark)),
            offset_use,
            copied_end,
        }
        .start()
    }

    fn report_shift(&self, topic: &KafkaString, start: &Start) {
        let Some(added) = start.added.filter(|_| !start.is_whole_mirror) else { return };
        let cause = match start.is_new {
            true => "was deleted and created again, and the target keeps the records of the old topic",
            false => {
                "was restored from a backup or a mirror, so the target may have records that the topic lacks, and may receive the topic's \
                 last records twice"
            }
        };
        let text = format!(
            "{topic} {cause}. The sink adds {added} to the offsets of new records, so that the target neither skips them nor replaces old \
             ones. File names, IDs and columns use the shifted offsets"
        );
        self.warnings.incident(format!("shift:{topic}"), text);
    }

    /// Commits offsets with their marks. Returns whether the task may go on as their notes say.
    pub(super) async fn commit(
        &mut self,
        consumer: &mut Consumer,
        mut offsets: Offsets,
    ) -> Result<bool, TaskError> {
        // Offsets of partitions that other tasks have by now are theirs to commit.
        offsets.retain(|partition, offset| {
            let Some((mark, done)) = self.partitions.get_mut(partition) else { return false };
            (*done, offset.metadata) = (offset.offset.0, marked(&offset.metadata, *mark).into());
            true
        });
        if offsets.is_empty() {
            return Ok(false);
        }
        if Instant::now() >= self.next_store {
            self.store().await;
        }
        offsets.retain(|partition, _| !self.is_gone(partition));
        if offsets.is_empty() || self.is_commit_stuck {
            return Ok(true);
        }
        let partitions: Vec<TopicPartition> = offsets.keys().cloned().collect();
        tokio::select! {
            committed = consumer.commit_offsets(offsets) => return is_taken(committed),
            () = self.until_gone(&partitions) => {}
        }
        self.is_commit_stuck = true;
        Ok(true)
    }

    async fn until_gone(&self, partitions: &[TopicPartition]) {
        let metadata = self.client.metadata();
        let mut version = metadata.cluster().version;
        while !partitions.iter().any(|partition| self.is_gone(partition)) {
            version = metadata.changed(version).await.version;
        }
    }

    /// Other tasks have these partitions from now on, or their topic is gone.
    pub(super) async fn give_up(&mut self, partitions: &[TopicPartition]) {
        self.has_changed();
        self.store().await;
        for partition in partitions {
            self.partitions.remove(partition);
        }
    }

    /// Stores the offsets, except where another task has met another topic since.
    async fn store(&mut self) {
        self.next_store = Instant::now() + STORE_INTERVAL;
        let positions = self.partitions.iter().filter_map(|(partition, (mark, offset))| {
            let stored = self.stored(partition).filter(|stored| stored.mark == mark.to_string())?;
            Some((partition, SinkPosition { offset: *offset, ..stored }))
        });
        let positions = positions.collect();
        if self.worker.state.read().connectors.get(&self.connector).is_none() {
            return;
        }
        if let Err(error) = self.write(positions).await {
            tracing::warn!(
                error,
                connector = self.connector,
                "after a restore, the sink may write more duplicate records"
            );
        }
    }

    fn stored(&self, partition: &TopicPartition) -> Option<SinkPosition> {
        let known = self.worker.state.read();
        known
            .statuses
            .find(&self.connector)?
            .positions
            .get(&(partition.topic.to_string(), partition.partition))
            .cloned()
    }

    /// Writes those of the positions that are new.
    async fn write(&self, mut positions: Vec<(&TopicPartition, SinkPosition)>) -> Result<(), String> {
        positions.retain(|(partition, position)| self.stored(partition).as_ref() != Some(position));
        let record = |(partition, position): (&TopicPartition, SinkPosition)| StatusRecord::Position {
            connector: self.connector.clone(),
            partition: (partition.topic.to_string(), partition.partition),
            position: Some(position),
        };
        let records: Vec<_> = positions.into_iter().map(record).collect();
        if records.is_empty() { Ok(()) } else { self.worker.statuses.write(&statuses(&records)).await }
    }
}

/// Fails until a restore has brought all records. Before that, the sink's offset would be out of range.
async fn await_restore(admin: &Admin, partition: &TopicPartition, end: i64) -> Result<(), TaskError> {
    let asked = [(partition.clone(), OffsetSpec::Latest)].into();
    let ends = admin.list_offsets(asked, IsolationLevel::ReadUncommitted).await;
    let found = ends.into_values().next().transpose().map_err(failed)?;
    match found.filter(|found| found.offset.0 < end) {
        None => Ok(()),
        Some(_) => Err(TaskError::retriable(format!(
            "{} is being restored, and the sink continues when the restore is complete. If the restore was interrupted, run it again",
            partition.topic
        ))),
    }
}

fn failed(error: ClientError) -> TaskError {
    kafka_error(error.code(), &error)
}

fn is_taken(committed: Result<(), ConsumerError>) -> Result<bool, TaskError> {
    match committed {
        Ok(()) => Ok(true),
        // The rebalance flushes and commits by itself, or the records are written once more.
        Err(ConsumerError::RebalanceInProgress | ConsumerError::CommitFailed) => Ok(false),
        Err(error) => Err(consumer_error(&error)),
    }
}
