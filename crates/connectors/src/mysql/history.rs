//! The history of structures, which Debezium needs to go on where this connector stops. The log names columns itself, so it is never
//! read here.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::Admin;
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::producer::{Producer, ProducerRecord};
use ottla_connect_core::{TaskError, Warnings};
use ottla_connect_data::topics::offset_value;
use ottla_wire::ErrorCode;
use serde_json::json;

use super::position::Position;
use crate::debezium::Timestamp;

/// Where the history is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistorySettings {
    /// `schema.history.internal.kafka.topic`
    pub topic: String,
    /// The settings of a producer: `schema.history.internal.kafka.bootstrap.servers` and those that begin with
    /// `schema.history.internal.producer.`
    pub client: BTreeMap<String, String>,
}

/// A statement that changed the structure, with the database that was in use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct HistoryStatement {
    pub(super) database: String,
    pub(super) text: String,
}

/// The record of a statement that is done at this position. Without a description of the tables, Debezium reads the statement.
pub(super) fn record(
    prefix: &str,
    position: &Position,
    statement: &HistoryStatement,
    now: Timestamp,
) -> String {
    let position = Position { proof: None, ..position.clone() };
    let position = offset_value(Some(&position.write())).unwrap_or_default();
    let position: serde_json::Value = serde_json::from_slice(&position).unwrap_or_default();
    let HistoryStatement { database, text } = statement;
    let record = json!({
        "source": {"server": prefix},
        "position": position,
        "ts_ms": now.millis(),
        "databaseName": database,
        "ddl": text,
        "tableChanges": [],
    });
    record.to_string()
}

/// Writes the history.
pub(super) enum HistoryTopic {
    /// There was no statement yet.
    Unopened(HistorySettings),
    Open(Producer, String),
    /// The settings name no topic, or nothing answers there.
    Missing,
}

/// How long Kafka may take to answer. A connector that stays here works without the history.
const TIMEOUT: Duration = Duration::from_secs(10);

impl HistoryTopic {
    pub(super) fn new(settings: Option<&HistorySettings>) -> Self {
        settings.cloned().map_or(Self::Missing, Self::Unopened)
    }

    /// Returns once Kafka has the records. They must be there before the position behind their statements is stored.
    pub(super) async fn append(&mut self, records: &[String], warnings: &Warnings) -> Result<(), TaskError> {
        if records.is_empty() {
            return Ok(());
        }
        if let Self::Unopened(settings) = self {
            *self = match open(settings).await {
                Ok(producer) => Self::Open(producer, std::mem::take(&mut settings.topic)),
                Err(error) => {
                    let text = format!(
                        "the history of structures is not written to {} ({error}), so ottla.runtime=java will need snapshot.mode=recovery: check schema.history.internal.kafka.bootstrap.servers and schema.history.internal.producer.*",
                        settings.topic
                    );
                    warnings.condition("history", text);
                    Self::Missing
                }
            };
        }
        let Self::Open(producer, topic) = self else { return Ok(()) };
        let failed = |error: &dyn std::fmt::Display| TaskError::Again {
            cause: format!("the history of structures in {topic} cannot be written: {error}"),
            after: Duration::ZERO,
        };
        let mut deliveries = Vec::with_capacity(records.len());
        for record in records {
            // Debezium reads the first partition.
            let record =
                ProducerRecord { partition: Some(0), ..ProducerRecord::value(topic, record.as_bytes()) };
            deliveries.push(producer.send(&record).await.map_err(|error| failed(&error))?);
        }
        for delivery in deliveries {
            delivery.done().await.map_err(|error| failed(&error))?;
        }
        Ok(())
    }
}

/// Creates the topic if it is missing. It keeps its records for ever.
async fn open(settings: &HistorySettings) -> Result<Producer, String> {
    let producer = Producer::from_properties(&settings.client).map_err(|error| error.to_string())?;
    let mut topic = NewTopic::new(settings.topic.as_str(), Some(1), None);
    for (key, value) in [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")] {
        topic.configs.insert(key.into(), value.into());
    }
    let admin = Admin::of(producer.client().clone());
    let topics = [topic];
    let created = admin.create_topics(&topics, CreateTopicsOptions::default());
    let created =
        tokio::time::timeout(TIMEOUT, created).await.map_err(|_| "Kafka does not answer".to_owned())?;
    let created = created.and_then(|topics| topics.into_values().try_for_each(|topic| topic.map(drop)));
    match created {
        Err(error) if error.code() != ErrorCode::TopicAlreadyExists => Err(error.to_string()),
        _ => Ok(producer),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As Debezium writes it, but for the description of the tables, which it then takes from the statement.
    #[test]
    fn record_names_statement_and_position() {
        let position = Position {
            seconds: Some(5),
            file: "bin.000001".into(),
            position: 410,
            gtids: Some("0-1-7".into()),
            server: 1,
            ..Position::default()
        };
        let text = "alter table a add note text default '\"'".to_owned();
        let statement = HistoryStatement { database: "shop".to_owned(), text: text.clone() };
        let record: serde_json::Value =
            serde_json::from_str(&record("store", &position, &statement, Timestamp(5_000_000))).unwrap();
        let position =
            json!({"ts_sec": 5, "file": "bin.000001", "pos": 410, "gtids": "0-1-7", "server_id": 1});
        let expected = json!({
            "source": {"server": "store"}, "position": position, "ts_ms": 5000, "databaseName": "shop", "ddl": text,
            "tableChanges": []
        });
        assert_eq!(record, expected);
    }
}
