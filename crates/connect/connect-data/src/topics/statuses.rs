//! The topic of `status.storage.topic`: the states of connectors and tasks, and the topics that they use.

use bytes::Bytes;

use super::{
    CopyState, LetterState, RecordError, SinkPosition, json, member, number_member, object, read_in_order,
    task_id, text_member,
};
use crate::Value;

const CONNECTOR: &str = "status-connector-";
const TASK: &str = "status-task-";
const TOPIC: &str = "status-topic-";
const COMPLETE_ID: &str = "ottla.complete.id";
const TOPIC_CONNECTOR: &str = ":connector-";
const COPY: &str = "ottla-copy-";
const INCIDENT: &str = "ottla-incident-";
const LETTERS: &str = "ottla-letters-";
const POSITION: &str = "ottla-position-";
const RESET: &str = "ottla-reset-";

/// A record of the topic. Without a status it deletes its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StatusRecord {
    /// `status-connector-N`
    Connector {
        /// The connector.
        connector: String,
        /// Its status.
        status: Option<Status>,
    },
    /// `status-task-N-0`
    Task {
        /// The connector.
        connector: String,
        /// The task's number, from 0.
        task: u32,
        /// Its status.
        status: Option<Status>,
    },
    /// `status-topic-T:connector-N`: the connector uses the topic.
    Topic {
        /// The topic.
        topic: String,
        /// The connector.
        connector: String,
        /// By which task, and since when.
        status: Option<TopicStatus>,
    },
    /// `ottla-incident-["N","KEY"]`: a warning that lasts until the user clears it. Apache's worker ignores the record.
    Incident {
        /// The connector.
        connector: String,
        /// What tells it from the connector's other incidents.
        key: String,
        /// What has happened.
        incident: Option<Incident>,
    },
    /// `ottla-reset-T:connector-N-0`: the user has set or deleted the offset of a sink. Apache's worker ignores the record.
    Reset {
        /// The connector.
        connector: String,
        /// The topic and the partition.
        partition: (String, i32),
        /// The start offset of the partition at that time.
        start: Option<i64>,
    },
    /// `ottla-position-T:connector-N-0`: where a sink stands in a partition. Apache's worker ignores the record.
    Position {
        /// The connector.
        connector: String,
        /// The topic and the partition.
        partition: (String, i32),
        /// The position.
        position: Option<SinkPosition>,
    },
    /// `ottla-copy-T:connector-N`: the table of a sink needs or gets a new copy. Apache's worker ignores the record.
    Copy {
        /// The connector.
        connector: String,
        /// The table's topic.
        topic: String,
        /// How far that is.
        state: Option<CopyState>,
    },
    /// `ottla-letters-N`: which dead letters of a sink are handled. Apache's worker ignores the record.
    Letters {
        /// The connector.
        connector: String,
        /// What is known of its letters.
        state: Option<LetterState>,
    },
}

/// Records that a healthy sink has read, and holds until their file or batch ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Waiting {
    /// How many they are.
    pub records: i64,
    /// What they wait for, with the settings that decide it.
    pub until: String,
}

/// Something that has left a topic or a target wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Incident {
    /// The task that has noticed it.
    pub task: u32,
    /// The table or topic, the cause and the remedy.
    pub text: String,
}

/// The status of a connector or a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// What it does.
    pub state: State,
    /// Why it has failed.
    pub trace: Option<String>,
    /// The worker that says so, as `HOST:PORT`.
    pub worker_id: String,
    /// The worker's generation in its group.
    pub generation: i32,
    /// The version of the connector.
    pub version: Option<String>,
    /// What the task cannot handle rightly at the moment. Apache's worker ignores the field.
    pub warnings: Vec<String>,
    /// The records that a sink holds on purpose. Apache's worker ignores the field.
    pub waiting: Option<Waiting>,
    /// The topics whose tables are copied or wait, each with a sentence. Apache's worker ignores the field.
    pub tables: Vec<(String, String)>,
}

/// What a connector or a task does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// No worker has it.
    Unassigned,
    /// It works.
    Running,
    /// The user has paused it.
    Paused,
    /// The user has stopped it.
    Stopped,
    /// It has ended with an error.
    Failed,
    /// It was deleted.
    Destroyed,
    /// It begins again.
    Restarting,
}

/// By which task a topic is used, and since when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicStatus {
    /// The task's number.
    pub task: u32,
    /// Milliseconds since 1970.
    pub discover_timestamp: i64,
    /// For a source: the first half of the id of the topic that has had all rows. Apache's worker ignores it.
    pub complete_id: Option<i64>,
}

impl State {
    const ALL: [Self; 7] = [
        Self::Unassigned,
        Self::Running,
        Self::Paused,
        Self::Stopped,
        Self::Failed,
        Self::Destroyed,
        Self::Restarting,
    ];

    /// The name in the topic and in answers.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unassigned => "UNASSIGNED",
            Self::Running => "RUNNING",
            Self::Paused => "PAUSED",
            Self::Stopped => "STOPPED",
            Self::Failed => "FAILED",
            Self::Destroyed => "DESTROYED",
            Self::Restarting => "RESTARTING",
        }
    }
}

impl Status {
    fn value(&self) -> Value {
        let mut value = object([
            ("state", self.state.name().into()),
            ("trace", self.trace.as_deref().into()),
            ("worker_id", self.worker_id.as_str().into()),
            ("generation", self.generation.into()),
            ("version", self.version.as_deref().into()),
        ]);
        if let Value::Map(members) = &mut value
            && !self.warnings.is_empty()
        {
            let texts = self.warnings.iter().map(|text| text.as_str().into());
            members.push(("warnings".into(), Value::Array(texts.collect())));
        }
        if let Value::Map(members) = &mut value
            && let Some(Waiting { records, until }) = &self.waiting
        {
            members.push((
                "waiting".into(),
                object([("records", (*records).into()), ("until", until.as_str().into())]),
            ));
        }
        if let Value::Map(members) = &mut value
            && !self.tables.is_empty()
        {
            let tables =
                self.tables.iter().map(|(topic, text)| (topic.as_str().into(), text.as_str().into()));
            members.push(("tables".into(), Value::Map(tables.collect())));
        }
        value
    }

    fn read(value: &Value) -> Option<Self> {
        let table =
            |(topic, text): &(Value, Value)| Some((topic.as_str()?.to_owned(), text.as_str()?.to_owned()));
        let name = text_member(value, "state")?;
        Some(Self {
            state: State::ALL.into_iter().find(|state| state.name() == name)?,
            trace: text_member(value, "trace"),
            worker_id: text_member(value, "worker_id").unwrap_or_default(),
            generation: number_member(value, "generation")?,
            version: text_member(value, "version"),
            warnings: member(value, "warnings").map(texts).unwrap_or_default(),
            tables: match member(value, "tables") {
                Some(Value::Map(tables)) => tables.iter().filter_map(table).collect(),
                _ => Vec::new(),
            },
            waiting: member(value, "waiting").and_then(|waiting| {
                Some(Waiting {
                    records: number_member(waiting, "records")?,
                    until: text_member(waiting, "until")?,
                })
            }),
        })
    }
}

/// Splits `TOPIC:connector-CONNECTOR-PARTITION`.
fn connector_and_partition(names: &str) -> Option<(String, (String, i32))> {
    let (topic, rest) = names.split_once(TOPIC_CONNECTOR)?;
    let (connector, index) = task_id(rest)?;
    Some((connector, (topic.to_owned(), index.try_into().ok()?)))
}

fn texts(list: &Value) -> Vec<String> {
    let Value::Array(items) = list else { return Vec::new() };
    items.iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

impl StatusRecord {
    /// The key.
    pub fn key(&self) -> String {
        match self {
            Self::Connector { connector, .. } => format!("{CONNECTOR}{connector}"),
            Self::Task { connector, task, .. } => format!("{TASK}{connector}-{task}"),
            Self::Topic { topic, connector, .. } => format!("{TOPIC}{topic}{TOPIC_CONNECTOR}{connector}"),
            Self::Reset { connector, partition: (topic, index), .. } => {
                format!("{RESET}{topic}{TOPIC_CONNECTOR}{connector}-{index}")
            }
            Self::Position { connector, partition: (topic, index), .. } => {
                format!("{POSITION}{topic}{TOPIC_CONNECTOR}{connector}-{index}")
            }
            Self::Copy { connector, topic, .. } => format!("{COPY}{topic}{TOPIC_CONNECTOR}{connector}"),
            Self::Letters { connector, .. } => format!("{LETTERS}{connector}"),
            // Both names may have any character.
            Self::Incident { connector, key, .. } => {
                let names = Value::Array(vec![connector.as_str().into(), key.as_str().into()]);
                format!("{INCIDENT}{}", String::from_utf8_lossy(&json(&names)))
            }
        }
    }

    /// The value, or none to delete the key.
    pub fn value(&self) -> Option<Bytes> {
        let value = match self {
            Self::Connector { status, .. } | Self::Task { status, .. } => status.as_ref()?.value(),
            Self::Topic { topic, connector, status } => {
                let status = status.as_ref()?;
                let complete_id = status.complete_id.map(|id| (COMPLETE_ID, id.into()));
                let fields = [
                    ("name", topic.as_str().into()),
                    ("connector", connector.as_str().into()),
                    ("task", i64::from(status.task).into()),
                    ("discoverTimestamp", status.discover_timestamp.into()),
                ];
                let fields = fields.into_iter().chain(complete_id).map(|(name, value)| (name.into(), value));
                object([("topic", Value::Map(fields.collect()))])
            }
            Self::Copy { state, .. } => state.as_ref()?.value(),
            Self::Letters { state, .. } => state.as_ref()?.value(),
            Self::Position { position, .. } => position.as_ref()?.value(),
            Self::Reset { start, .. } => object([("start", (*start)?.into())]),
            Self::Incident { incident, .. } => {
                let Incident { task, text } = incident.as_ref()?;
                object([("task", i64::from(*task).into()), ("text", text.as_str().into())])
            }
        };
        Some(json(&value))
    }

    /// Reads a record.
    ///
    /// # Errors
    ///
    /// Apache's worker would ignore the record, too.
    pub fn read(key: &str, value: Option<&Bytes>) -> Result<Self, RecordError> {
        let value = value.map(read_in_order).transpose()?;
        let wrong_key = || RecordError::Key(key.to_owned());
        let lacks = |missing| RecordError::Value { key: key.to_owned(), missing };
        let status =
            || value.as_ref().map(|value| Status::read(value).ok_or_else(|| lacks("status"))).transpose();
        if let Some(connector) = key.strip_prefix(CONNECTOR).filter(|connector| !connector.is_empty()) {
            return Ok(Self::Connector { connector: connector.to_owned(), status: status()? });
        }
        if let Some(id) = key.strip_prefix(TASK) {
            let (connector, task) = task_id(id).ok_or_else(wrong_key)?;
            return Ok(Self::Task { connector, task, status: status()? });
        }
        if let Some(names) = key.strip_prefix(INCIDENT) {
            let names = texts(&read_in_order(&Bytes::copy_from_slice(names.as_bytes()))?);
            let [connector, name] = <[String; 2]>::try_from(names).map_err(|_| wrong_key())?;
            let read = |value: &Value| {
                Some(Incident { task: number_member(value, "task")?, text: text_member(value, "text")? })
            };
            let incident =
                value.as_ref().map(|value| read(value).ok_or_else(|| lacks("text"))).transpose()?;
            return Ok(Self::Incident { connector, key: name, incident });
        }
        if let Some(connector) = key.strip_prefix(LETTERS) {
            let state = value.as_ref().map(|value| LetterState::read(value).ok_or_else(|| lacks("handled")));
            return Ok(Self::Letters { connector: connector.to_owned(), state: state.transpose()? });
        }
        if let Some(names) = key.strip_prefix(COPY) {
            let (topic, connector) = names.split_once(TOPIC_CONNECTOR).ok_or_else(wrong_key)?;
            let state = value.as_ref().map(CopyState::read);
            return Ok(Self::Copy { connector: connector.to_owned(), topic: topic.to_owned(), state });
        }
        if let Some(names) = key.strip_prefix(POSITION) {
            let (connector, partition) = connector_and_partition(names).ok_or_else(wrong_key)?;
            let position =
                value.as_ref().map(|value| SinkPosition::read(value).ok_or_else(|| lacks("position")));
            return Ok(Self::Position { connector, partition, position: position.transpose()? });
        }
        if let Some(names) = key.strip_prefix(RESET) {
            let (connector, partition) = connector_and_partition(names).ok_or_else(wrong_key)?;
            let start =
                value.as_ref().map(|value| number_member(value, "start").ok_or_else(|| lacks("start")));
            return Ok(Self::Reset { connector, partition, start: start.transpose()? });
        }
        let names = key.strip_prefix(TOPIC).and_then(|names| names.split_once(TOPIC_CONNECTOR));
        let (topic, connector) = names.ok_or_else(wrong_key)?;
        let topic_status = |value: &Value| {
            let fields = member(value, "topic")?;
            let discover_timestamp = number_member(fields, "discoverTimestamp")?;
            let complete_id = number_member(fields, COMPLETE_ID);
            Some(TopicStatus { task: number_member(fields, "task")?, discover_timestamp, complete_id })
        };
        let status =
            value.as_ref().map(|value| topic_status(value).ok_or_else(|| lacks("topic"))).transpose()?;
        Ok(Self::Topic { topic: topic.to_owned(), connector: connector.to_owned(), status })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_and_incidents_are_read_back() {
        let connector = || "a:\"b".to_owned();
        let (worker_id, warnings) = ("w".to_owned(), vec!["no key".to_owned()]);
        let status = Status {
            state: State::Running,
            trace: None,
            worker_id,
            generation: 1,
            version: None,
            waiting: None,
            tables: Vec::new(),
            warnings,
        };
        let incident =
            |incident| StatusRecord::Incident { connector: connector(), key: "t:é".to_owned(), incident };
        for record in [
            StatusRecord::Task { connector: connector(), task: 0, status: Some(status) },
            incident(Some(Incident { task: 2, text: "truncated".to_owned() })),
            incident(None),
        ] {
            assert_eq!(StatusRecord::read(&record.key(), record.value().as_ref()), Ok(record));
        }
    }

    #[test]
    fn records_have_the_bytes_of_apaches_worker() {
        let connector = || "my-shop".to_owned();
        let failed = Status {
            state: State::Failed,
            trace: Some("no\nway".to_owned()),
            worker_id: "127.0.0.1:8083".to_owned(),
            generation: 3,
            version: None,
            waiting: None,
            tables: Vec::new(),
            warnings: Vec::new(),
        };
        let running = Status {
            state: State::Running,
            trace: None,
            version: Some("4.3.1".to_owned()),
            ..failed.clone()
        };
        for (record, key, value) in [
            (
                StatusRecord::Connector { connector: connector(), status: Some(running) },
                "status-connector-my-shop",
                r#"{"state":"RUNNING","trace":null,"worker_id":"127.0.0.1:8083","generation":3,"version":"4.3.1"}"#,
            ),
            (
                StatusRecord::Task { connector: connector(), task: 0, status: Some(failed) },
                "status-task-my-shop-0",
                r#"{"state":"FAILED","trace":"no\nway","worker_id":"127.0.0.1:8083","generation":3,"version":null}"#,
            ),
            (
                StatusRecord::Topic {
                    topic: "shop.public.orders".to_owned(),
                    connector: connector(),
                    status: Some(TopicStatus {
                        task: 0,
                        discover_timestamp: 1_700_000_000_000,
                        complete_id: None,
                    }),
                },
                "status-topic-shop.public.orders:connector-my-shop",
                r#"{"topic":{"name":"shop.public.orders","connector":"my-shop","task":0,"discoverTimestamp":1700000000000}}"#,
            ),
            (
                StatusRecord::Topic {
                    topic: "t".to_owned(),
                    connector: connector(),
                    status: Some(TopicStatus {
                        task: 0,
                        discover_timestamp: 1,
                        complete_id: Some(i64::MIN + 1),
                    }),
                },
                "status-topic-t:connector-my-shop",
                r#"{"topic":{"name":"t","connector":"my-shop","task":0,"discoverTimestamp":1,"ottla.complete.id":-9223372036854775807}}"#,
            ),
        ] {
            let bytes = record.value().unwrap();
            assert_eq!((&*record.key(), std::str::from_utf8(&bytes).unwrap()), (key, value));
            assert_eq!(StatusRecord::read(key, Some(&bytes)), Ok(record));
        }
    }

    #[test]
    fn deleted_and_wrong_records() {
        let deleted = StatusRecord::Task { connector: "a".to_owned(), task: 1, status: None };
        assert_eq!(StatusRecord::read("status-task-a-1", None), Ok(deleted));
        for key in ["status-connector-", "status-task-a", "status-topic-a", "x"] {
            assert_eq!(StatusRecord::read(key, None), Err(RecordError::Key(key.to_owned())));
        }
        let unknown = Bytes::from_static(br#"{"state":"X","generation":1}"#);
        assert!(StatusRecord::read("status-connector-a", Some(&unknown)).is_err());
    }
}
