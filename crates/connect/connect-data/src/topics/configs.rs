//! The topic of `config.storage.topic`: connectors, tasks and requests to all workers.

use bytes::Bytes;

use super::{
    RecordError, Settings, json, member, number_member, object, read_in_order, task_id, text_member,
};
use crate::Value;

/// A record of the topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfigRecord {
    /// `connector-N`: the settings of a connector, or none if it was deleted.
    Connector {
        /// Its name.
        connector: String,
        /// Its settings.
        settings: Option<Settings>,
        /// The user as whom it runs. It stands beside the settings, so no request can write it, and Apache's worker ignores it.
        owner: Option<String>,
    },
    /// `last-owner-N`: the owner of a deleted connector, whose offsets remain. Apache's worker ignores the record.
    LastOwner {
        /// The connector.
        connector: String,
        /// Its owner.
        owner: String,
    },
    /// `target-state-N`: what the user wants of a connector; none if the connector was deleted.
    TargetState {
        /// The connector.
        connector: String,
        /// The state.
        state: Option<TargetState>,
    },
    /// `task-N-0`: the settings of a task, which count from the next commit on.
    Task {
        /// The connector.
        connector: String,
        /// The task's number, from 0.
        task: u32,
        /// Its settings.
        settings: Settings,
    },
    /// `commit-N`: the tasks written before are complete.
    Commit {
        /// The connector.
        connector: String,
        /// How many tasks there are.
        tasks: u32,
    },
    /// `tasks-fencing-N`: all older tasks were fenced.
    TaskCount {
        /// The connector.
        connector: String,
        /// How many tasks may run since then.
        tasks: u32,
    },
    /// `restart-connector-N`: a request to all workers.
    Restart {
        /// The connector.
        connector: String,
        /// Whether its tasks restart as well.
        include_tasks: bool,
        /// Whether only what has failed restarts.
        only_failed: bool,
    },
    /// `logger-cluster-L`: a level of logging for all workers.
    LoggerLevel {
        /// The logger.
        logger: String,
        /// The level.
        level: String,
    },
    /// `session-key`: the key with which Apache's workers sign requests to each other; it is never written
    /// here.
    SessionKey,
}

/// What the user wants of a connector.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TargetState {
    /// It runs.
    Started,
    /// It has tasks and connections, but neither reads nor writes.
    Paused,
    /// It has no tasks.
    Stopped,
}

impl TargetState {
    /// The name in the topic and in requests.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Started => "STARTED",
            Self::Paused => "PAUSED",
            Self::Stopped => "STOPPED",
        }
    }

    fn by_name(name: &str) -> Option<Self> {
        [Self::Started, Self::Paused, Self::Stopped].into_iter().find(|state| state.name() == name)
    }
}

impl ConfigRecord {
    /// The key.
    pub fn key(&self) -> String {
        match self {
            Self::Connector { connector, .. } => format!("connector-{connector}"),
            Self::LastOwner { connector, .. } => format!("last-owner-{connector}"),
            Self::TargetState { connector, .. } => format!("target-state-{connector}"),
            Self::Task { connector, task, .. } => format!("task-{connector}-{task}"),
            Self::Commit { connector, .. } => format!("commit-{connector}"),
            Self::TaskCount { connector, .. } => format!("tasks-fencing-{connector}"),
            Self::Restart { connector, .. } => format!("restart-connector-{connector}"),
            Self::LoggerLevel { logger, .. } => format!("logger-cluster-{logger}"),
            Self::SessionKey => "session-key".to_owned(),
        }
    }

    /// The value, or none to delete the key.
    pub fn value(&self) -> Option<Bytes> {
        let value = match self {
            Self::Connector { settings: None, .. }
            | Self::TargetState { state: None, .. }
            | Self::SessionKey => return None,
            Self::Connector { settings: Some(settings), owner: Some(owner), .. } => {
                object([("properties", properties(settings)), ("owner", owner.as_str().into())])
            }
            Self::Connector { settings: Some(settings), .. } | Self::Task { settings, .. } => {
                object([("properties", properties(settings))])
            }
            Self::LastOwner { owner, .. } => object([("owner", owner.as_str().into())]),
            Self::TargetState { state: Some(state), .. } => {
                // Workers before 3.5 do not know that a connector can be stopped.
                let old = if *state == TargetState::Stopped { TargetState::Paused } else { *state };
                object([("state", old.name().into()), ("state.v2", state.name().into())])
            }
            Self::Commit { tasks, .. } => object([("tasks", i64::from(*tasks).into())]),
            Self::TaskCount { tasks, .. } => object([("task-count", i64::from(*tasks).into())]),
            Self::Restart { include_tasks, only_failed, .. } => {
                object([("include-tasks", (*include_tasks).into()), ("only-failed", (*only_failed).into())])
            }
            Self::LoggerLevel { level, .. } => object([("level", level.as_str().into())]),
        };
        Some(json(&value))
    }

    /// Reads a record.
    ///
    /// # Errors
    ///
    /// Apache's worker would ignore the record, too.
    pub fn read(key: &str, value: Option<&Bytes>) -> Result<Self, RecordError> {
        let value = value.map(read_in_order).transpose()?.unwrap_or_default();
        let lacks = |missing| RecordError::Value { key: key.to_owned(), missing };
        let named = |prefix| key.strip_prefix(prefix).map(str::to_owned);
        // The order counts: a connector may have the name "task-1".
        if let Some(connector) = named("target-state-") {
            let state = match value {
                Value::Null => None,
                _ => Some(target_state(&value).ok_or_else(|| lacks("state"))?),
            };
            return Ok(Self::TargetState { connector, state });
        }
        if let Some(connector) = named("connector-") {
            let settings = match value {
                Value::Null => None,
                _ => Some(settings(&value).ok_or_else(|| lacks("properties"))?),
            };
            return Ok(Self::Connector { connector, settings, owner: text_member(&value, "owner") });
        }
        if let Some(connector) = named("last-owner-") {
            let owner = text_member(&value, "owner").ok_or_else(|| lacks("owner"))?;
            return Ok(Self::LastOwner { connector, owner });
        }
        if let Some(id) = key.strip_prefix("task-") {
            let (connector, task) = task_id(id).ok_or_else(|| RecordError::Key(key.to_owned()))?;
            let settings = settings(&value).ok_or_else(|| lacks("properties"))?;
            return Ok(Self::Task { connector, task, settings });
        }
        if let Some(connector) = named("commit-") {
            let tasks = number_member(&value, "tasks").ok_or_else(|| lacks("tasks"))?;
            return Ok(Self::Commit { connector, tasks });
        }
        if let Some(connector) = named("restart-connector-") {
            let is_true = |name| matches!(member(&value, name), Some(Value::Boolean(true)));
            let (include_tasks, only_failed) = (is_true("include-tasks"), is_true("only-failed"));
            return match value {
                Value::Map(_) => Ok(Self::Restart { connector, include_tasks, only_failed }),
                _ => Err(lacks("request")),
            };
        }
        if let Some(connector) = named("tasks-fencing-") {
            let tasks = number_member(&value, "task-count").ok_or_else(|| lacks("task-count"))?;
            return Ok(Self::TaskCount { connector, tasks });
        }
        if let Some(logger) = named("logger-cluster-") {
            let level = text_member(&value, "level").ok_or_else(|| lacks("level"))?;
            return Ok(Self::LoggerLevel { logger, level });
        }
        if key == "session-key" { Ok(Self::SessionKey) } else { Err(RecordError::Key(key.to_owned())) }
    }
}

fn properties(settings: &Settings) -> Value {
    Value::Map(settings.iter().map(|(key, value)| (key.as_str().into(), value.as_str().into())).collect())
}

fn target_state(value: &Value) -> Option<TargetState> {
    let name = text_member(value, "state.v2").or_else(|| text_member(value, "state"))?;
    TargetState::by_name(&name)
}

/// Settings that are null count as absent.
fn settings(value: &Value) -> Option<Settings> {
    let Value::Map(entries) = member(value, "properties")? else { return None };
    let text = |value: &Value| value.as_str().map(str::to_owned);
    Some(entries.iter().filter_map(|(key, value)| Some((text(key)?, text(value)?))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_have_the_bytes_of_apaches_worker() {
        let settings: Settings = [("connector.class", "X"), ("a", "\"ä\"")]
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into_iter()
            .collect();
        let connector = || "my-shop".to_owned();
        let owner = || "User:ann@::1".to_owned();
        let state = |state| ConfigRecord::TargetState { connector: connector(), state: Some(state) };
        for (record, key, value) in [
            (
                ConfigRecord::Connector {
                    connector: connector(),
                    settings: Some(Settings::new()),
                    owner: Some(owner()),
                },
                "connector-my-shop",
                r#"{"properties":{},"owner":"User:ann@::1"}"#,
            ),
            (
                ConfigRecord::LastOwner { connector: connector(), owner: owner() },
                "last-owner-my-shop",
                r#"{"owner":"User:ann@::1"}"#,
            ),
            (
                ConfigRecord::Connector {
                    connector: connector(),
                    settings: Some(settings.clone()),
                    owner: None,
                },
                "connector-my-shop",
                r#"{"properties":{"connector.class":"X","a":"\"ä\""}}"#,
            ),
            (
                ConfigRecord::Task { connector: connector(), task: 10, settings },
                "task-my-shop-10",
                r#"{"properties":{"connector.class":"X","a":"\"ä\""}}"#,
            ),
            (
                state(TargetState::Started),
                "target-state-my-shop",
                r#"{"state":"STARTED","state.v2":"STARTED"}"#,
            ),
            (
                state(TargetState::Stopped),
                "target-state-my-shop",
                r#"{"state":"PAUSED","state.v2":"STOPPED"}"#,
            ),
            (ConfigRecord::Commit { connector: connector(), tasks: 1 }, "commit-my-shop", r#"{"tasks":1}"#),
            (
                ConfigRecord::TaskCount { connector: connector(), tasks: 2 },
                "tasks-fencing-my-shop",
                r#"{"task-count":2}"#,
            ),
            (
                ConfigRecord::Restart { connector: connector(), include_tasks: true, only_failed: false },
                "restart-connector-my-shop",
                r#"{"include-tasks":true,"only-failed":false}"#,
            ),
            (
                ConfigRecord::LoggerLevel { logger: "org.x".to_owned(), level: "DEBUG".to_owned() },
                "logger-cluster-org.x",
                r#"{"level":"DEBUG"}"#,
            ),
        ] {
            let bytes = record.value().unwrap();
            assert_eq!((&*record.key(), std::str::from_utf8(&bytes).unwrap()), (key, value));
            assert_eq!(ConfigRecord::read(key, Some(&bytes)), Ok(record));
        }
    }

    #[test]
    fn old_and_wrong_records() {
        let read =
            |key, value: &'static str| ConfigRecord::read(key, Some(&Bytes::from_static(value.as_bytes())));
        let paused =
            ConfigRecord::TargetState { connector: "a".to_owned(), state: Some(TargetState::Paused) };
        assert_eq!(read("target-state-a", r#"{"state":"PAUSED","new":1}"#), Ok(paused));
        let deleted = ConfigRecord::Connector { connector: "a".to_owned(), settings: None, owner: None };
        assert_eq!((ConfigRecord::read("connector-a", None), deleted.value()), (Ok(deleted), None));
        for (key, value, error) in [
            (
                "target-state-a",
                r#"{"state":"X"}"#,
                "the value of the key \"target-state-a\" has no valid state",
            ),
            ("task-a", r#"{"properties":{}}"#, "the key \"task-a\" has an unknown format"),
            ("commit-a", "null", "the value of the key \"commit-a\" has no valid tasks"),
            ("commit-a", r#"{"tasks":-1}"#, "the value of the key \"commit-a\" has no valid tasks"),
            ("other", "1", "the key \"other\" has an unknown format"),
        ] {
            assert_eq!(read(key, value).unwrap_err().to_string(), error);
        }
        assert!(matches!(read("connector-a", "{"), Err(RecordError::Json(_))));
    }
}
