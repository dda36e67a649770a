//! The command topic: all servers of a service run its statements, in order.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::producer::Producer;
use ottla_service::{Caller, FollowedTopic, FollowedTopicConfig, KafkaLogin, TopicEvent};
use ottla_sql::formats::{Excess, Spelling};
use ottla_sql::parser::StatementError;
use ottla_sql::plan::{Rules, Settings, Source};
use ottla_sql::topics::list_offsets_with;
use serde_json::{Value, json};

use super::config::ServerConfig;
use super::engine::Engine;
use super::erasure::Erasure;
use super::error::ApiError;
use super::views::ViewCommand;

/// The version of the record format.
const VERSION: u64 = 1;

/// How long this server may take to run the commands before a new one.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);

const CLIENT_ID: &str = "ottla-sql-commands";

const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// A statement that changes streams, tables, types or queries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Command {
    pub(super) statement: String,
    pub(super) properties: BTreeMap<String, String>,
    /// The columns that the statement omits, as SQL. They come from the schema registry, or were guessed from records. For an
    /// ONNX model, what was read from its file.
    pub(super) columns: Option<String>,
    /// How the topic writes the columns, if they were guessed.
    pub(super) spelling: Option<Spelling>,
    /// The user who has sent it. Earlier releases store none, and ignore it.
    pub(super) caller: Option<Caller>,
    pub(super) rules: Rules,
}

impl Command {
    /// The owner of what the command creates.
    pub(super) fn owner(&self) -> Caller {
        self.caller.clone().unwrap_or_else(Caller::local_anonymous)
    }

    pub(super) fn settings(&self) -> Result<Settings, StatementError> {
        Settings::new(self.rules, &self.properties)
    }

    /// The source that the statement declares, with the command's ways to read and write its topic.
    pub(super) fn declared(&self, mut source: Source) -> Source {
        let excess = if self.rules >= Rules::Third { Excess::Refused } else { Excess::Cut };
        (source.key.excess, source.value.excess) = (excess, excess);
        // Earlier releases stored no spelling. Columns that no registry gave were guessed.
        let is_guessed = self.columns.is_some()
            && !source.key.format.is_registered()
            && !source.value.format.is_registered();
        source.value.spelling =
            self.spelling.clone().or_else(|| is_guessed.then(Spelling::default)).map(Into::into);
        source
    }

    fn to_bytes(&self) -> Vec<u8> {
        let Self { statement, properties, columns, spelling, caller, rules } = self;
        let spelling = spelling.as_ref().map(Spelling::to_json);
        let owner = caller.as_ref().map(Caller::to_string);
        json!({ "version": VERSION, "statement": statement, "properties": properties, "columns": columns, "spelling": spelling, "owner": owner, "rules": *rules as u8 })
            .to_string()
            .into()
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let value: Value = serde_json::from_slice(bytes).ok()?;
        if value["version"] != VERSION {
            return None;
        }
        let text = |(name, value): (&String, &Value)| Some((name.clone(), value.as_str()?.to_owned()));
        let properties = value["properties"].as_object()?.iter().map(text).collect::<Option<_>>()?;
        let columns = value["columns"].as_str().map(str::to_owned);
        let caller = value["owner"].as_str().map(str::parse).transpose().ok()?;
        let is_reached = |rules: &Rules| value["rules"].as_u64() >= Some(*rules as u64);
        let rules = [Rules::Third, Rules::Second].into_iter().find(is_reached).unwrap_or(Rules::First);
        let spelling = Spelling::from_json(&value["spelling"]);
        Some(Self {
            statement: value["statement"].as_str()?.to_owned(),
            properties,
            columns,
            spelling,
            caller,
            rules,
        })
    }
}

/// The command topic of a service. The first command creates it.
pub(super) fn command_topic(config: &ServerConfig, login: &KafkaLogin) -> FollowedTopic {
    let topic = FollowedTopicConfig {
        creates: false,
        replication_factor: config.internal_replicas,
        configs: &[("cleanup.policy", "delete"), ("retention.ms", "-1")],
        timeout: CATCH_UP_TIMEOUT,
        ..FollowedTopicConfig::new(config.command_topic(), CLIENT_ID)
    };
    FollowedTopic::new(login.clone(), topic)
}

/// Writes commands. All servers of a service use one transactional id, so a new writer fences the others and then sees
/// every earlier command.
pub(super) struct Writer {
    producer: Producer,
    topic: FollowedTopic,
    /// The offset of the next command.
    pub(super) next: i64,
}

fn not_written(error: impl std::fmt::Display) -> ApiError {
    ApiError::failed(format!("cannot write to the command topic: {error}"))
}

impl Writer {
    pub(super) async fn open(engine: &Engine) -> Result<Self, ApiError> {
        let topic = engine.commands.clone();
        topic.create().await.map_err(not_written)?;
        let producer = engine.cluster().own().producer(&[
            ("client.id", CLIENT_ID),
            ("transactional.id", &engine.config().service_id),
            ("transaction.timeout.ms", "10000"),
        ])?;
        producer.init_transactions().await.map_err(not_written)?;
        let partition = [TopicPartition::new(topic.name(), 0)];
        let ends = list_offsets_with(
            engine.admin(),
            &partition,
            OffsetSpec::Latest,
            IsolationLevel::ReadUncommitted,
        );
        let end = ends.await.map_err(not_written)?.into_values().next();
        Ok(Self { producer, topic, next: end.ok_or_else(|| not_written("it has no partitions"))?.0 })
    }

    /// Writes a command at the offset [`next`](Self::next).
    pub(super) async fn write(self, key: &str, command: &Command) -> Result<(), ApiError> {
        self.write_bytes(key, &command.to_bytes()).await
    }

    pub(super) async fn write_bytes(self, key: &str, value: &[u8]) -> Result<(), ApiError> {
        self.producer.begin_transaction().map_err(not_written)?;
        self.producer.send(&self.topic.record(key.as_bytes(), Some(value))).await.map_err(not_written)?;
        self.producer.commit_transaction().await.map_err(not_written)?;
        self.producer.close(CLOSE_TIMEOUT).await;
        Ok(())
    }
}

/// Runs the commands of all servers until this server stops.
pub(super) async fn follow(engine: &Engine) {
    let mut follower = engine.commands.follower();
    let (mut is_loaded, mut holds_due) = (false, None);
    loop {
        let event = match holds_due {
            Some(due) => tokio::time::timeout(due, follower.next()).await.ok(),
            None => Some(follower.next().await),
        };
        match event {
            None => {}
            Some(TopicEvent::Records(records)) => {
                for record in records.iter() {
                    let (offset, value) = (record.offset().0, record.value().unwrap_or_default());
                    if let Some(erasure) = Erasure::from_bytes(value) {
                        engine.holds.add(erasure);
                        continue;
                    }
                    if let Some(command) = ViewCommand::from_bytes(value) {
                        Box::pin(command.apply(engine)).await;
                        continue;
                    }
                    let Some(command) = Command::from_bytes(value) else {
                        let message = "the command topic contains a statement written by ksqlDB; set a different ksql.service.id";
                        return tracing::error!(offset, "{message}");
                    };
                    engine.apply(offset, &command).await;
                }
            }
            Some(TopicEvent::Loaded) => {
                is_loaded = true;
                engine.models.open();
            }
            Some(TopicEvent::Reset) => {
                is_loaded = false;
                engine.reset().await;
            }
        }
        holds_due = if is_loaded { engine.holds.apply(engine).await } else { None };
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
        let command = Command {
            statement: "DROP STREAM a;".to_owned(),
            properties,
            columns,
            spelling: Some(Spelling::default()),
            caller,
            rules: Rules::LATEST,
        };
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

    #[test]
    fn command_of_earlier_release_keeps_its_rules() {
        let record = br#"{"version":1,"statement":"DROP TYPE a;","properties":{},"columns":null}"#;
        assert_eq!(Command::from_bytes(record).map(|command| command.rules), Some(Rules::First));
    }

    #[test]
    fn guess_of_earlier_release_is_known_as_one() {
        for (format, columns, is_guessed) in
            [("JSON", Some("N BIGINT"), true), ("JSON", None, false), ("AVRO", Some("N BIGINT"), false)]
        {
            let text = format!("CREATE STREAM s (n BIGINT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='{format}');");
            let record = json!({ "version": 1, "statement": text, "properties": {}, "columns": columns });
            let command = Command::from_bytes(record.to_string().as_bytes()).unwrap();
            let source = (*ottla_sql::testing::catalogue(&[&text]).sources["S"]).clone();
            assert_eq!(command.declared(source).is_guessed(), is_guessed, "{record}");
        }
    }
}
