//! The command topic: all servers of a service run its statements, in order.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, NewTopic, OffsetSpec};
use ottla_client::producer::{Producer, ProducerRecord};
use ottla_client::{Admin, TopicPartition};
use ottla_service::Caller;
use serde_json::{Value, json};
use tokio::sync::watch;

use super::config::ServerConfig;
use super::engine::Engine;
use super::error::ApiError;
use crate::topics::{self, list_offsets, partitions_of};

/// The version of the record format.
const VERSION: u64 = 1;

const POLL: Duration = Duration::from_millis(500);

/// The pause after a failure.
const PAUSE: Duration = Duration::from_millis(500);

/// How often to check whether another server has created the command topic.
const TOPIC_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A statement that changes streams, tables, types or queries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Command {
    pub(super) statement: String,
    pub(super) properties: BTreeMap<String, String>,
    /// The columns that the statement omits, as SQL. They come from the schema registry.
    pub(super) columns: Option<String>,
    /// The user who has sent it. Earlier releases store none, and ignore it.
    pub(super) caller: Option<Caller>,
}

impl Command {
    /// The owner of what the command creates.
    pub(super) fn owner(&self) -> Caller {
        self.caller.clone().unwrap_or_else(Caller::local_anonymous)
    }

    fn to_bytes(&self) -> Vec<u8> {
        let Self { statement, properties, columns, caller } = self;
        let owner = caller.as_ref().map(Caller::to_string);
        json!({ "version": VERSION, "statement": statement, "properties": properties, "columns": columns, "owner": owner })
            .to_string()
            .into()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let value: Value = serde_json::from_slice(bytes).ok()?;
        if value["version"] != VERSION {
            return None;
        }
        let text = |(name, value): (&String, &Value)| Some((name.clone(), value.as_str()?.to_owned()));
        let properties = value["properties"].as_object()?.iter().map(text).collect::<Option<_>>()?;
        let columns = value["columns"].as_str().map(str::to_owned);
        let caller = value["owner"].as_str().map(str::parse).transpose().ok()?;
        Some(Self { statement: value["statement"].as_str()?.to_owned(), properties, columns, caller })
    }
}

fn partition(config: &ServerConfig) -> TopicPartition {
    TopicPartition::new(config.command_topic(), 0)
}

/// Writes commands. All servers of a service use one transactional id, so a new writer fences the others and then sees
/// every earlier command.
pub(super) struct Writer {
    producer: Producer,
    topic: String,
    /// The offset of the next command.
    pub(super) next: i64,
}

impl Writer {
    pub(super) async fn open(engine: &Engine) -> Result<Self, ApiError> {
        let (config, admin) = (engine.config(), engine.admin());
        let failed = |error: String| ApiError::failed(format!("cannot write to the command topic: {error}"));
        let topic = config.command_topic();
        let mut new = NewTopic::new(topic.as_str(), Some(1), config.internal_replicas);
        new.configs =
            [("cleanup.policy", "delete"), ("retention.ms", "-1")].map(|(k, v)| (k.into(), v.into())).into();
        create_topic(admin, new).await?;
        let producer = engine.cluster().own().producer(&[
            ("client.id", "ottla-sql-commands"),
            ("transactional.id", config.service_id.as_str()),
            ("transaction.timeout.ms", "10000"),
        ]);
        let producer = producer.map_err(|error| failed(error.to_string()))?;
        producer.init_transactions().await.map_err(|error| failed(error.to_string()))?;
        let asked = BTreeMap::from([(partition(config), OffsetSpec::Latest)]);
        let ends = admin.list_offsets(asked, IsolationLevel::ReadUncommitted).await;
        let end = ends.into_values().next().ok_or_else(|| failed("it has no partitions".to_owned()))?;
        let next = end.map_err(|error| failed(error.to_string()))?.offset.0;
        Ok(Self { producer, topic, next })
    }

    /// Writes a command at the offset [`next`](Self::next).
    pub(super) async fn write(self, key: &str, command: &Command) -> Result<(), ApiError> {
        let failed = |error: String| {
            ApiError::failed(format!("cannot write the statement to the command topic: {error}"))
        };
        self.producer.begin_transaction().map_err(|error| failed(error.to_string()))?;
        let value = command.to_bytes();
        let record = ProducerRecord {
            partition: Some(0),
            ..ProducerRecord::keyed(&self.topic, key.as_bytes(), &value)
        };
        self.producer.send(&record).await.map_err(|error| failed(error.to_string()))?;
        self.producer.commit_transaction().await.map_err(|error| failed(error.to_string()))?;
        self.producer.close(PAUSE).await;
        Ok(())
    }
}

/// Creates a topic unless it exists.
pub(super) async fn create_topic(admin: &Admin, topic: NewTopic) -> Result<(), ApiError> {
    let name = topic.name.clone();
    let created = topics::create_topic(admin, topic).await;
    created.map_err(|error| ApiError::of_kafka(&format!("create the topic {name}"), &error))
}

/// Runs the commands of all servers until this server stops.
pub(super) async fn follow(engine: &Engine, mut stopped: watch::Receiver<bool>) {
    let mut last = String::new();
    loop {
        let followed = tokio::select! {
            followed = read(engine) => followed,
            _ = stopped.wait_for(|stopped| *stopped) => return,
        };
        if let Err(error) = followed
            && error != last
        {
            tracing::warn!(error, "cannot read the command topic");
            last = error;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Reads the command topic until an error occurs.
async fn read(engine: &Engine) -> Result<(), String> {
    let config = engine.config();
    let partition = partition(config);
    while partitions_of(engine.admin(), &partition.topic).await.is_err() {
        engine.set_ready();
        tokio::select! {
            () = tokio::time::sleep(TOPIC_CHECK_INTERVAL) => {}
            () = engine.command_written() => {}
        }
    }
    let consumer = engine.cluster().own().consumer(&[
        ("client.id", "ottla-sql-commands"),
        ("isolation.level", "read_committed"),
        ("auto.offset.reset", "earliest"),
    ]);
    let mut consumer = consumer.map_err(|error| error.to_string())?;
    let text = |error: ottla_client::consumer::ConsumerError| error.to_string();
    consumer.assign([partition.clone()]).await.map_err(text)?;
    let applied = engine.applied();
    if applied > 0 {
        consumer.seek(&partition, ottla_record::Offset(applied)).map_err(text)?;
    }
    let end = list_offsets(engine.admin(), std::slice::from_ref(&partition), OffsetSpec::Latest).await;
    let end = end.map_err(|error| error.to_string())?.get(&partition).map_or(0, |end| end.0);
    loop {
        let records = consumer.poll(POLL).await.map_err(text)?;
        for record in records.iter() {
            match Command::from_bytes(record.value().unwrap_or_default()) {
                Some(command) => engine.apply(record.offset().0, &command).await,
                None => {
                    let message =
                        "the command topic has a statement of ksqlDB itself: choose another ksql.service.id";
                    return Err(format!("{message} (offset {})", record.offset()));
                }
            }
        }
        let position = consumer.position(&partition).await.map_err(text)?.0;
        engine.set_applied(position);
        if position >= end {
            engine.set_ready();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_round_trip_and_ksqldb_command() {
        let properties = BTreeMap::from([("auto.offset.reset".to_owned(), "earliest".to_owned())]);
        let columns = Some("`A` INTEGER".to_owned());
        let caller = Some(ottla_service::testing::caller("ann"));
        let command = Command { statement: "DROP STREAM a;".to_owned(), properties, columns, caller };
        assert_eq!(Command::from_bytes(&command.to_bytes()), Some(command));
        assert_eq!(Command::from_bytes(br#"{"statement":"DROP STREAM a;","plan":null}"#), None);
    }

    #[test]
    fn owner_of_stored_command() {
        let owner = |member: &str| {
            let record = format!(
                r#"{{"version":1,"statement":"DROP TYPE a;","properties":{{}},"columns":null{member}}}"#
            );
            Command::from_bytes(record.as_bytes()).map(|command| command.owner().to_string())
        };
        assert_eq!(owner("").as_deref(), Some("User:ANONYMOUS@127.0.0.1"));
        assert_eq!(owner(r#","owner":"User:ann@::1""#).as_deref(), Some("User:ann@::1"));
        assert_eq!(owner(r#","owner":"ann""#), None);
    }
}
