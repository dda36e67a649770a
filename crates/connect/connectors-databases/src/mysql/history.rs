//! The history of structures, which Debezium needs to go on where this connector stops. The log names columns itself, so it is never
//! read here.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_core::{TaskError, TopicWriter, Topics, Warnings};
use ottla_connect_data::topics::offset_value;
use ottla_debezium::Timestamp;
use serde_json::json;

use super::position::Position;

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
    let position = Position { proof: None, gone: None, ..position.clone() };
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
    Unopened(HistorySettings, Arc<dyn Topics>),
    Open(Box<dyn TopicWriter>),
    /// The settings name no topic, or nothing answers there.
    Missing,
}

impl HistoryTopic {
    pub(super) fn new(settings: Option<&HistorySettings>, topics: Option<Arc<dyn Topics>>) -> Self {
        settings
            .zip(topics)
            .map_or(Self::Missing, |(settings, topics)| Self::Unopened(settings.clone(), topics))
    }

    /// Returns once Kafka has the records. They must be there before the position behind their statements is stored.
    pub(super) async fn append(&mut self, records: &[String], warnings: &Warnings) -> Result<(), TaskError> {
        if records.is_empty() {
            return Ok(());
        }
        if let Self::Unopened(settings, topics) = self {
            let client = settings.client.clone().into_iter().collect();
            *self = match topics.open_log(&settings.topic, &client).await {
                Ok(writer) => Self::Open(writer),
                // A connector that stays here works without the history.
                Err(TaskError::Again { cause: error, .. } | TaskError::Stop(error)) => {
                    let text = format!(
                        "the schema history is not written to {} ({error}), so ottla.runtime=java will require snapshot.mode=recovery: \
                         check schema.history.internal.kafka.bootstrap.servers and schema.history.internal.producer.*",
                        settings.topic
                    );
                    warnings.condition("history", text);
                    Self::Missing
                }
            };
        }
        let Self::Open(writer) = self else { return Ok(()) };
        writer.append(records).await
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
