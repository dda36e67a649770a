//! Finds the source of a topic, and asks it for a new copy.

use std::time::Duration;

use ottla_client::Admin;
use ottla_client::admin::NewTopic;
use ottla_client::producer::ProducerRecord;
use ottla_connect_core::{Runtime, TaskError};
use ottla_debezium::anew::AnewSettings;
use ottla_debezium::filter::Patterns;
use ottla_debezium::signal::copy_signal;
use ottla_debezium::signal_topic;

use super::super::clients::{Clients, create_topic};
use super::super::worker::Worker;

/// Other tables wait meanwhile.
const TIMEOUT: Duration = Duration::from_secs(5);

/// A connector of this cluster that copies its tables anew.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CopySource {
    pub(super) name: String,
    prefix: String,
    delimiter: String,
    signals: String,
}

impl CopySource {
    /// The one whose topics have names such as this.
    pub(super) fn find(worker: &Worker, topic: &str) -> Option<Self> {
        let known = worker.state.read();
        let of = |name: &str| {
            let settings = &known.connectors.get(name)?.settings;
            let prefix = settings.get("topic.prefix")?.trim();
            let delimiter = settings.get("topic.delimiter").map_or(".", String::as_str);
            let is_it = topic.strip_prefix(prefix)?.starts_with(delimiter)
                && AnewSettings::read(settings).is_on()
                && worker.config.plugins.runtime(settings) == Runtime::Ottla;
            let signals = signal_topic(|key| settings.get(key).map(String::as_str)).filter(|_| is_it)?;
            Some(Self {
                name: name.to_owned(),
                prefix: prefix.to_owned(),
                delimiter: delimiter.to_owned(),
                signals,
            })
        };
        known.connectors.names().filter_map(of).max_by_key(|source| source.prefix.len())
    }

    /// The source with this name, if it is one.
    pub(super) fn named(worker: &Worker, name: &str) -> Option<Self> {
        let settings = worker.state.read().connectors.get(name)?.settings.clone();
        let delimiter = settings.get("topic.delimiter").map_or(".", String::as_str);
        Self::find(worker, &format!("{}{delimiter}", settings.get("topic.prefix")?.trim()))
    }

    /// What the names of its topics begin with.
    pub(super) fn topic_start(&self) -> String {
        format!("{}{}", self.prefix, self.delimiter)
    }

    /// A regular expression for the names of the tables that may have this topic, which has `_` for odd characters.
    pub(super) fn table_pattern(&self, topic: &str) -> String {
        let name = &topic[self.prefix.len() + self.delimiter.len()..];
        let (schema, table) = name.split_once(&self.delimiter).unwrap_or(("", name));
        let units = table
            .split("_u")
            .skip(1)
            .map(|unit| u16::from_str_radix(unit, 16).ok().filter(|_| unit.len() == 4));
        let escaped = units.collect::<Option<Vec<_>>>().filter(|units| units.len() * 6 == table.len());
        let pattern = |part: &str| part.replace('.', r"\.").replace("__", "..?").replace('_', ".");
        format!(
            r"{}\.{}",
            pattern(schema),
            escaped.map_or_else(|| pattern(table), |units| String::from_utf16_lossy(&units))
        )
    }

    /// Whether its lists of tables include the table of this topic. A name with odd characters may be misjudged.
    pub(super) fn may_capture(&self, worker: &Worker, topic: &str) -> bool {
        let name = topic[self.prefix.len() + self.delimiter.len()..].replacen(&self.delimiter, ".", 1);
        let known = worker.state.read();
        let allows = |key: &str, includes| {
            let list = known.connectors.get(&self.name).and_then(|entry| entry.settings.get(key));
            list.and_then(|list| Patterns::read(list, includes).ok()).is_none_or(|list| list.wants(&name))
        };

        ["table", "collection"].iter().all(|kind| {
            allows(&format!("{kind}.include.list"), true) && allows(&format!("{kind}.exclude.list"), false)
        })
    }

    /// Writes the signal with the permissions of these clients. SQL leaves `sink` empty.
    pub(super) async fn ask(
        &self,
        clients: &Clients,
        sink: &str,
        topic: &str,
        cause: &str,
    ) -> Result<(), String> {
        let fixed = vec![("client.id", format!("connector-signal-producer-{sink}"))];
        let producer = clients
            .producer(&[], fixed)
            .map_err(|(TaskError::Stop(cause) | TaskError::Again { cause, .. })| cause)?;
        let value = copy_signal(sink, topic, cause);
        let record = ProducerRecord {
            partition: Some(0),
            key: Some(self.prefix.as_bytes()),
            ..ProducerRecord::value(&self.signals, value.as_bytes())
        };
        let send = async {
            let new = NewTopic::new(self.signals.as_str(), Some(1), None);
            create_topic(&Admin::of(producer.client().clone()), new)
                .await
                .map_err(|error| error.to_string())?;
            let delivery = producer.send(&record).await.map_err(|error| error.to_string())?;
            delivery.done().await.map(drop).map_err(|error| error.to_string())
        };
        let sent = tokio::time::timeout(TIMEOUT, send)
            .await
            .unwrap_or_else(|_| Err("Kafka does not respond".to_owned()));
        producer.close(Duration::ZERO).await;
        sent.map_err(|cause| format!("the topic {} cannot be written: {cause}", self.signals))
    }
}
