//! The positions of sources in the topic of offsets.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, NewTopic, OffsetSpec};
use ottla_client::consumer::ConsumerError;
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_connect_core::TaskError;
use ottla_connect_data::topics::{OffsetKey, read_offset_value};
use ottla_connect_data::{Bytes, SourceOffset};
use ottla_service::KafkaLogin;
use ottla_wire::ErrorCode;
use tokio::time::{Instant, timeout_at};

use super::clients::{Clients, create_topic};
use super::config::{InternalTopic, WorkerConfig, pairs};
use super::worker::{Worker, kafka_error};

/// A position with its key.
pub(super) type StoredOffset = (OffsetKey, SourceOffset);

/// How long a poll waits. The end of a transaction moves the position without a record.
const POLL: Duration = Duration::from_millis(5);

/// Longer than the transaction of a killed worker stays open.
const TIMEOUT: Duration = Duration::from_secs(90);

/// Reads the positions of a connector, in the order in which they were stored first.
///
/// # Errors
///
/// Kafka does not answer, or a transaction stays open.
pub(super) async fn read_offsets(
    worker: &Worker,
    owner: &Clients,
    topic: &str,
    connector: &str,
) -> Result<Vec<StoredOffset>, TaskError> {
    // The worker's topic has the offsets of all users. A topic that the connector names is the owner's matter.
    let (login, admin) = match topic == worker.config.offsets().name {
        true => (worker.config.own(), worker.admin.clone()),
        false => (&owner.login, owner.admin()?),
    };
    read(&worker.config, login, &admin, topic, connector).await.map_err(|error| match &error {
        ConsumerError::Client(client) => kafka_error(client.code(), &error),
        _ => kafka_error(ErrorCode::UnknownServerError, &error),
    })
}

async fn read(
    config: &WorkerConfig,
    login: &KafkaLogin,
    admin: &Admin,
    topic: &str,
    connector: &str,
) -> Result<Vec<StoredOffset>, ConsumerError> {
    let topic = InternalTopic { name: topic.to_owned(), ..config.offsets() };
    let topic = ensure_topic(admin, &topic).await?;
    // Not the end of the committed records: another connector's open transaction may hide our last position.
    let ends = end_offsets(admin, &topic, IsolationLevel::ReadUncommitted).await?;
    let filled: Vec<_> = partitions_of(&topic).into_iter().zip(ends).filter(|(_, end)| *end > 0).collect();
    if filled.is_empty() {
        return Ok(Vec::new());
    }
    let client = config.client();
    let mut settings = pairs(&client);
    settings.extend([
        ("client.id", "connect-reader"),
        ("allow.auto.create.topics", "false"),
        ("auto.offset.reset", "earliest"),
        ("isolation.level", "read_committed"),
        ("max.poll.records", "5000"),
    ]);
    let mut consumer = login.consumer(&settings).map_err(|error| ClientError::Invalid(error.to_string()))?;
    consumer.assign(filled.iter().map(|(partition, _)| partition.clone())).await?;
    let mut stored: Vec<(OffsetKey, Option<SourceOffset>)> = Vec::new();
    let deadline = Instant::now() + TIMEOUT;
    let read = async {
        loop {
            let mut is_read = true;
            for (partition, end) in &filled {
                is_read &= consumer.position(partition).await?.0 >= *end;
            }
            if is_read {
                return Ok(());
            }
            for record in consumer.poll(POLL).await?.iter() {
                let key = OffsetKey::read(&Bytes::copy_from_slice(record.key().unwrap_or_default()));
                let Some(key) = key.filter(|key| key.connector == connector) else { continue };
                let offset =
                    record.value().and_then(|value| read_offset_value(&Bytes::copy_from_slice(value)));
                match stored.iter_mut().find(|(known, _)| known.bytes() == key.bytes()) {
                    Some((_, known)) => *known = offset,
                    None => stored.push((key, offset)),
                }
            }
        }
    };
    let read: Result<(), ConsumerError> = timeout_at(deadline, read).await.unwrap_or_else(|_| {
        Err(ClientError::Invalid(format!(
            "reading the offsets topic {} timed out, probably because of an \
         open transaction; look for it with ottla transactions",
            topic.name
        ))
        .into())
    });
    let _ = consumer.close(Duration::from_secs(1)).await;
    read?;
    Ok(stored.into_iter().filter_map(|(key, offset)| Some((key, offset?))).collect())
}

/// Creates a compacted topic unless it exists. An existing one may have another number of partitions.
async fn ensure_topic(admin: &Admin, topic: &InternalTopic) -> Result<InternalTopic, ClientError> {
    let mut new = NewTopic::new(topic.name.as_str(), Some(topic.partitions), topic.replication_factor);
    new.configs.extend(super::topic_log::CONFIGS.iter().map(|&(key, value)| (key.into(), value.into())));
    if create_topic(admin, new).await? {
        return Ok(topic.clone());
    }
    let client = admin.client();
    let found = client.metadata().topic(&topic.name.as_str().into(), client.deadline()).await?;
    Ok(InternalTopic { partitions: found.partitions.len() as i32, ..topic.clone() })
}

/// The offsets after the last records.
async fn end_offsets(
    admin: &Admin,
    topic: &InternalTopic,
    isolation: IsolationLevel,
) -> Result<Vec<i64>, ClientError> {
    let wanted: BTreeMap<_, _> =
        partitions_of(topic).into_iter().map(|partition| (partition, OffsetSpec::Latest)).collect();
    let ends = admin.list_offsets(wanted, isolation).await;
    ends.into_values().map(|end| end.map(|end| end.offset.0)).collect()
}

fn partitions_of(topic: &InternalTopic) -> Vec<TopicPartition> {
    (0..topic.partitions).map(|partition| TopicPartition::new(topic.name.as_str(), partition)).collect()
}
