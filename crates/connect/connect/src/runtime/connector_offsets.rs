//! Reads, sets and deletes the offsets of a connector for users.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::{Admin, ClientError, OffsetAndMetadata, TopicPartition};
use ottla_connect_core::{ConnectorKind, TaskError};
use ottla_connect_data::topics::{OffsetKey, Settings, StatusRecord, offset_value};
use ottla_connect_data::{SourceOffset, Value};
use ottla_record::Offset;
use ottla_wire::{ErrorCode, KafkaString};
use tokio::time::timeout;

use super::clients::Clients;
use super::offsets::read_offsets;
use super::rights::{Owner, Remains, group_of};
use super::source_writer::offsets_topic;
use super::state::statuses;
use super::worker::Worker;
use ottla_client::producer::ProducerRecord;

/// How long a reset waits for the start offsets of its partitions.
const STARTS_TIMEOUT: Duration = Duration::from_secs(5);

/// A partition with its offset, as users see them.
type Shown = (SourceOffset, SourceOffset);

/// The offsets of one connector. Only those in the worker's own topic are reached with other rights than its owner's.
pub(super) struct ConnectorOffsets<'a> {
    worker: &'a Worker,
    name: &'a str,
    kind: ConnectorKind,
    settings: Settings,
    clients: Clients,
}

impl<'a> ConnectorOffsets<'a> {
    /// None if there is no such connector.
    pub(super) fn new(worker: &'a Arc<Worker>, name: &'a str) -> Option<Self> {
        let entry = worker.state.read().connectors.get(name)?.clone();
        let kind = worker.config.plugins.connector(entry.settings.get("connector.class")?)?.kind;
        let owner = Owner::read(entry.owner.as_deref());
        let caller = if kind == ConnectorKind::Sink { owner.with_group(name) } else { owner.caller };
        // Another worker may have a variable that this one lacks.
        let settings = worker.config.resolved(&entry.settings).unwrap_or(entry.settings);
        Some(Self { worker, name, kind, clients: Clients::new(worker, &caller, &settings), settings })
    }

    fn admin(&self) -> Result<Admin, String> {
        self.clients.admin().map_err(cause)
    }

    pub(super) async fn read(&self) -> Result<Vec<Shown>, String> {
        match self.kind {
            ConnectorKind::Source => {
                let stored = self.stored().await?;
                let stored = stored.into_iter().map(|(key, offset)| (key.partition, offset));
                Ok(stored
                    .filter(|(partition, _)| partition.get(ottla_connect_core::NOTES).is_none())
                    .collect())
            }
            ConnectorKind::Sink => {
                let group = group_of(self.name).into();
                match self.admin()?.list_group_offsets(&group, None, true).await {
                    Ok(offsets) => Ok(offsets
                        .into_iter()
                        .filter_map(|(partition, offset)| Some(shown(&partition, offset.ok()??.offset)))
                        .collect()),
                    Err(error) if error.code() == ErrorCode::GroupIdNotFound => Ok(Vec::new()),
                    Err(error) => Err(error.to_string()),
                }
            }
        }
    }

    /// Sets offsets; no offset deletes one.
    pub(super) async fn alter(&self, offsets: Vec<(OffsetKey, Option<SourceOffset>)>) -> Result<(), String> {
        match self.kind {
            ConnectorKind::Source => self.store(offsets).await,
            ConnectorKind::Sink => {
                let (mut set, mut deleted) = (BTreeMap::new(), Vec::new());
                for (key, offset) in offsets {
                    let partition = topic_partition(&key.partition)?;
                    match offset {
                        Some(offset) => {
                            drop(set.insert(partition, OffsetAndMetadata::new(kafka_offset(&offset)?)));
                        }
                        None => deleted.push(partition),
                    }
                }
                let group = group_of(self.name).into();
                if !set.is_empty() {
                    let altered = self.admin()?.alter_group_offsets(&group, &set).await;
                    first_error(altered.map_err(|error| self.in_use(&error))?.into_values())
                        .map_err(|error| self.in_use(&error))?;
                }
                if !deleted.is_empty() {
                    let altered = self.admin()?.delete_group_offsets(&group, &deleted).await;
                    first_error(altered.map_err(|error| self.in_use(&error))?.into_values())
                        .map_err(|error| self.in_use(&error))?;
                }
                self.note_reset(set.into_keys().chain(deleted).collect()).await
            }
        }
    }

    /// Deletes all offsets.
    pub(super) async fn reset(&self) -> Result<(), String> {
        match self.kind {
            ConnectorKind::Source => {
                let stored = self.stored().await?;
                self.store(stored.into_iter().map(|(key, _)| (key, None)).collect()).await
            }
            ConnectorKind::Sink => {
                let group: KafkaString = group_of(self.name).into();
                let committed = self.read().await?;
                let partitions = committed
                    .iter()
                    .map(|(partition, _)| topic_partition(partition))
                    .collect::<Result<_, _>>()?;
                let deleted = self.admin()?.delete_groups(std::slice::from_ref(&group)).await;
                match first_error(deleted.into_values()) {
                    Err(error) if error.code() != ErrorCode::GroupIdNotFound => Err(self.in_use(&error)),
                    _ => self.note_reset(partitions).await,
                }
            }
        }
    }

    /// Notes where these partitions start now. A sink could not tell the user's reset from offsets that have expired, and would warn
    /// of a [gap](super::gaps).
    async fn note_reset(&self, partitions: Vec<TopicPartition>) -> Result<(), String> {
        let asked = partitions.into_iter().map(|partition| (partition, OffsetSpec::Earliest)).collect();
        let admin = self.admin()?;
        // A topic that is missing or offline must not hold up the answer. At worst the sink warns.
        let starts =
            timeout(STARTS_TIMEOUT, admin.list_offsets(asked, IsolationLevel::ReadUncommitted)).await;
        self.worker.statuses.catch_up().await?;
        let mut records = self.worker.state.read().statuses.rewind_positions(self.name);
        for (TopicPartition { topic, partition }, start) in starts.unwrap_or_default() {
            if let Ok(start) = start
                && start.offset.0 > 0
            {
                let (connector, partition) = (self.name.to_owned(), (topic.to_string(), partition));
                records.push(StatusRecord::Reset { connector, partition, start: Some(start.offset.0) });
            }
        }
        self.worker.statuses.write(&statuses(&records)).await
    }

    fn in_use(&self, error: &ClientError) -> String {
        match error.code() {
            ErrorCode::NonEmptyGroup | ErrorCode::UnknownMemberId | ErrorCode::GroupSubscribedToTopic => {
                format!("the tasks of {} are still stopping: try again in a moment", self.name)
            }
            _ => error.to_string(),
        }
    }

    async fn stored(&self) -> Result<Vec<(OffsetKey, SourceOffset)>, String> {
        let topic = offsets_topic(self.worker, &self.settings);
        read_offsets(self.worker, &self.clients, &topic, self.name).await.map_err(cause)
    }

    async fn store(&self, offsets: Vec<(OffsetKey, Option<SourceOffset>)>) -> Result<(), String> {
        // A task that is about to end could otherwise commit its own offsets after ours.
        let tasks = self.worker.state.read().connectors.fenced_tasks(self.name);
        let group = self.worker.config.group_id();
        let ids: Vec<KafkaString> =
            (0..tasks).map(|task| format!("{group}-{}-{task}", self.name).into()).collect();
        for (_, fenced) in self.worker.admin.fence_producers(&ids).await {
            fenced.map_err(|error| format!("the last task cannot be fenced: {error}"))?;
        }
        let topic = offsets_topic(self.worker, &self.settings);
        let producer = match topic == self.worker.config.offsets().name {
            true => self.worker.producer.clone(),
            false => {
                let id = format!("connector-producer-{}-offsets", self.name);
                self.clients.producer(&[("acks", "all")], vec![("client.id", id)]).map_err(cause)?
            }
        };
        for (key, offset) in offsets {
            let value = offset_value(offset.as_ref());
            let record = ProducerRecord {
                topic: &topic,
                key: Some(key.bytes()),
                value: value.as_deref(),
                ..ProducerRecord::default()
            };
            let sent = producer.send(&record).await.map_err(|error| error.to_string())?;
            sent.done().await.map_err(|error| error.to_string())?;
        }
        Ok(())
    }
}

/// What Kafka has under a name that no connector has.
pub(super) async fn remains(worker: &Arc<Worker>, name: &str) -> Result<Remains, String> {
    let group: KafkaString = group_of(name).into();
    let described = worker.admin.describe_groups(std::slice::from_ref(&group), false).await;
    let has_group = match described.into_values().next().transpose() {
        Err(error) if error.code() == ErrorCode::GroupIdNotFound => false,
        Err(error) => return Err(error.to_string()),
        Ok(Some(found)) if !found.members.is_empty() => true,
        Ok(_) => !worker
            .admin
            .list_group_offsets(&group, None, false)
            .await
            .map_err(|error| error.to_string())?
            .is_empty(),
    };
    let clients = Clients::new(worker, &Owner::read(None).caller, &Settings::new());
    let offsets = read_offsets(worker, &clients, &worker.config.offsets().name, name).await.map_err(cause)?;
    let has_states = worker.state.read().statuses.get(name).is_some();
    Ok(Remains { has_group, has_records: has_states || !offsets.is_empty() })
}

fn cause(error: TaskError) -> String {
    let (TaskError::Again { cause, .. } | TaskError::Stop(cause)) = error;
    cause
}

fn first_error<T>(mut results: impl Iterator<Item = Result<T, ClientError>>) -> Result<(), ClientError> {
    results.try_for_each(|result| result.map(drop))
}

fn shown(partition: &TopicPartition, offset: Offset) -> Shown {
    let topic = Value::from(partition.topic.as_str());
    (
        SourceOffset::from([("kafka_partition", partition.partition.into()), ("kafka_topic", topic)]),
        SourceOffset::from([("kafka_offset", offset.0)]),
    )
}

fn topic_partition(partition: &SourceOffset) -> Result<TopicPartition, String> {
    let topic = partition.get("kafka_topic").and_then(Value::as_str);
    let number =
        partition.get("kafka_partition").and_then(number).and_then(|number| i32::try_from(number).ok());
    match (topic, number) {
        (Some(topic), Some(number)) => Ok(TopicPartition::new(topic, number)),
        _ => Err("The partition for a sink connector offset must have the keys 'kafka_topic' and 'kafka_partition'".to_owned()),
    }
}

fn kafka_offset(offset: &SourceOffset) -> Result<Offset, String> {
    let found = offset.get("kafka_offset").and_then(number).filter(|offset| *offset >= 0);
    found.map(Offset).ok_or_else(|| {
        "The offset for a sink connector should contain the key 'kafka_offset' with a number of at least 0".to_owned()
    })
}

/// A number, which may also be written as text.
fn number(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| value.as_str()?.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_of_sinks_are_read_as_they_are_shown() {
        let partition = TopicPartition::new("a", 3);
        let (shown_partition, shown_offset) = shown(&partition, Offset(7));
        assert_eq!(topic_partition(&shown_partition), Ok(partition.clone()));
        assert_eq!(kafka_offset(&shown_offset), Ok(Offset(7)));
        let as_text = SourceOffset::from([("kafka_topic", "a"), ("kafka_partition", "3")]);
        assert_eq!(topic_partition(&as_text), Ok(partition));
        assert!(topic_partition(&SourceOffset::from([("kafka_topic", "a")])).is_err());
        assert!(kafka_offset(&SourceOffset::from([("kafka_offset", -1_i64)])).is_err());
    }
}
