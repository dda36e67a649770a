//! Signals that users write to a topic of Kafka, as `ottla connector snapshot` does.

use std::sync::Arc;

use bytestring::ByteString;
use ottla_connect_core::{TaskError, TopicReader, TopicRecord, Topics};

use super::requests::Requests;
use super::settings::SignalSettings;
use super::signal::RawSignal;

/// Reads the signals for one connector.
pub struct SignalTopic {
    /// The key of its records.
    prefix: ByteString,
    /// None if the channel `kafka` is off.
    reader: Option<Box<dyn TopicReader>>,
}

impl SignalTopic {
    /// Begins behind the signals that are handled, or else with those to come.
    pub async fn open(
        topics: Option<Arc<dyn Topics>>,
        settings: &SignalSettings,
        prefix: &ByteString,
        requests: &mut Requests,
    ) -> Result<Self, TaskError> {
        let mut reader = None;
        if let (Some(topics), Some(topic)) = (topics, &settings.topic) {
            let opened = topics.follow(topic, requests.next_signal()).await?;
            // Stored from now on, so that no signal is lost that comes before a restart.
            requests.handled_signals(opened.next_offset());
            reader = Some(opened);
        }
        Ok(Self { prefix: prefix.clone(), reader })
    }

    /// Waits for a record. A dropped future loses nothing.
    pub async fn next(&mut self) -> TopicRecord {
        match &mut self.reader {
            Some(reader) => reader.next().await,
            None => std::future::pending().await,
        }
    }

    /// The signal in a record; none if it is for another connector.
    pub fn signal(&self, record: &TopicRecord) -> Option<RawSignal> {
        if record.key.as_deref() != Some(self.prefix.as_bytes()) {
            return None;
        }
        let signal = RawSignal::of_record(record.value.as_deref()?);
        signal
            .map_err(|problem| tracing::warn!(offset = record.offset, "a signal is ignored: {problem}"))
            .ok()
    }
}
