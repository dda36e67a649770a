//! The configuration of share consumers.

use std::time::Duration;

use ottla_wire::KafkaString;

use crate::config::{ClassRole, ClientConfig, ConfigError, Key};

/// Keys that only share consumers have, and common keys with another default.
const KEYS: &[Key] = &[
    Key::boolean("check.crcs", "true"),
    Key::text("client.rack", Some("")),
    Key::int("default.api.timeout.ms", "60000").at_least(0),
    Key::int("fetch.max.bytes", "52428800").at_least(0),
    Key::int("fetch.max.wait.ms", "500").at_least(0),
    Key::int("fetch.min.bytes", "1").at_least(0),
    Key::text("group.id", None),
    Key::int("max.poll.records", "500").at_least(1),
    Key::one_of("share.acknowledgement.mode", "implicit", &["implicit", "explicit"]),
    Key::one_of("share.acquire.mode", "batch_optimized", &["batch_optimized", "record_limit"]),
    Key::text(REFUSED[0], None),
    Key::text(REFUSED[1], None),
    Key::text(REFUSED[2], None),
    Key::text(REFUSED[3], None),
    Key::text(REFUSED[4], None),
    Key::text(REFUSED[5], None),
    Key::text(REFUSED[6], None),
    Key::text(REFUSED[7], None),
    Key::ignored("allow.auto.create.topics"),
    Key::ignored("exclude.internal.topics"),
    Key::ignored("max.partition.fetch.bytes"),
    Key::ignored("max.poll.interval.ms"),
    Key::classes("interceptor.classes", ClassRole::OnRecords),
    Key::classes("key.deserializer", ClassRole::OnRecords),
    Key::classes("value.deserializer", ClassRole::OnRecords),
];

/// Keys of other consumers that are not allowed, as in Kafka's share consumers.
const REFUSED: [&str; 8] = [
    "auto.offset.reset",
    "enable.auto.commit",
    "group.instance.id",
    "group.protocol",
    "heartbeat.interval.ms",
    "isolation.level",
    "partition.assignment.strategy",
    "session.timeout.ms",
];

/// How the records of a poll are acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgementMode {
    /// The next call of `poll` or `commit` accepts all records that the user has not acknowledged.
    Implicit,
    /// The user acknowledges each record before the next poll.
    Explicit,
}

/// The configuration of a share consumer.
#[derive(Debug)]
pub struct ShareConsumerConfig {
    /// The part that all clients share.
    pub client: ClientConfig,
    /// The group id.
    pub group_id: KafkaString,
    /// How records are acknowledged.
    pub acknowledgement_mode: AcknowledgementMode,
    /// How many records a fetch requests.
    pub max_poll_records: i32,
    /// Whether brokers split batches to respect that number exactly (KIP-1206).
    pub is_record_limit_strict: bool,
    /// How many bytes a broker waits for before it responds.
    pub min_bytes: i32,
    /// The most bytes of a response, unless its first batch is larger.
    pub max_bytes: i32,
    /// How long a broker waits before it responds.
    pub max_wait: Duration,
    /// Whether the checksums of batches are verified.
    pub check_crcs: bool,
    /// The consumer's rack; empty for none.
    pub rack: KafkaString,
}

impl ShareConsumerConfig {
    /// Reads the configuration from Kafka's configuration keys.
    ///
    /// # Errors
    ///
    /// `group.id` is missing, a value is not valid for its key, or a key is not allowed for share consumers. Unknown keys only
    /// cause a warning.
    pub fn new<K: AsRef<str>, V: AsRef<str>>(
        entries: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self, ConfigError> {
        let values = ClientConfig::read(KEYS, entries)?;
        if let Some(key) = REFUSED.into_iter().find(|key| values.is_written(key)) {
            return Err(values.wrong(key, "share consumers do not support this setting, remove it"));
        }
        let group_id = values.text("group.id").unwrap_or_default();
        if group_id.is_empty() {
            return Err(values.wrong("group.id", "a share consumer requires a group id"));
        }
        let int = |name| i32::try_from(values.number(name)).unwrap_or(i32::MAX);
        let is = |name, value: &str| values.text(name).is_some_and(|text| text.trim() == value);
        Ok(Self {
            client: ClientConfig::from_values(&values, &format!("consumer-{group_id}"))?,
            group_id: group_id.into(),
            acknowledgement_mode: match is("share.acknowledgement.mode", "explicit") {
                true => AcknowledgementMode::Explicit,
                false => AcknowledgementMode::Implicit,
            },
            max_poll_records: int("max.poll.records"),
            is_record_limit_strict: is("share.acquire.mode", "record_limit"),
            min_bytes: int("fetch.min.bytes"),
            max_bytes: int("fetch.max.bytes"),
            max_wait: values.duration("fetch.max.wait.ms"),
            check_crcs: values.boolean("check.crcs"),
            rack: values.text("client.rack").unwrap_or_default().into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_other_consumers_are_refused() {
        let config = |entries: &[(&str, &str)]| {
            let all = [("bootstrap.servers", "a:1")].iter().chain(entries).copied();
            ShareConsumerConfig::new(all).map_err(|error| error.to_string())
        };
        assert!(config(&[]).unwrap_err().contains("group.id"));
        assert!(
            config(&[("group.id", "g"), ("enable.auto.commit", "true")]).unwrap_err().contains("remove it")
        );
        let explicit = config(&[("group.id", "g"), ("share.acknowledgement.mode", "explicit")]).unwrap();
        assert_eq!(explicit.acknowledgement_mode, AcknowledgementMode::Explicit);
    }
}
