//! The producer's configuration.

use std::sync::Arc;
use std::time::Duration;

use ottla_record::{Codec, Compression};

use crate::config::producer::{KEYS, OPTION_KEYS};
use crate::config::{ClientConfig, ConfigError, Values, common};
use crate::partitioner::{Partitioner, RoundRobin};

/// Which acknowledgements a record needs to count as sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i16)]
pub enum Acks {
    /// None: it counts as sent once it is written to the socket.
    None = 0,
    /// The leader's.
    Leader = 1,
    /// Those of all in-sync replicas.
    All = -1,
}

/// The configuration of a producer.
#[derive(Debug, Clone)]
pub struct ProducerConfig {
    /// The part that all clients share.
    pub client: ClientConfig,
    /// The required acknowledgements.
    pub acks: Acks,
    /// The size of a batch in bytes. A larger record gets its own batch.
    pub batch_size: usize,
    /// How long a batch waits for further records.
    pub linger: Duration,
    /// Memory for batches that are not acknowledged, in bytes. When it is used up, sends wait.
    pub buffer_memory: usize,
    /// How long a send may wait for memory or metadata.
    pub max_block: Duration,
    /// The compression of batches.
    pub compression: Compression,
    /// The time limit for a record, from the send to its acknowledgement.
    pub delivery_timeout: Duration,
    /// The most bytes of a request, and of a record.
    pub max_request_size: usize,
    /// The most requests in flight to one broker.
    pub max_in_flight: usize,
    /// The most retries of a batch within its delivery timeout.
    pub retries: u32,
    /// Whether brokers drop duplicates and keep the order across retries (KIP-98).
    pub enable_idempotence: bool,
    /// The transactional id, which identifies the producer across restarts (KIP-98).
    pub transactional_id: Option<String>,
    /// After this time the coordinator aborts an open transaction.
    pub transaction_timeout: Duration,
    /// Whether partitions with longer queues get fewer records without a key (KIP-794).
    pub adaptive_partitioning: bool,
    /// A broker that does not accept a ready batch for this time gets no more records without a key, if there are other brokers.
    /// `None` disables this. Only with `adaptive_partitioning`.
    pub availability_timeout: Option<Duration>,
    /// Whether records with a key are distributed like those without one.
    pub ignore_keys: bool,
    /// A custom partitioner.
    pub partitioner: Option<Arc<dyn Partitioner>>,
    /// Metadata of topics that are unused for this time is no longer requested.
    pub metadata_max_idle: Duration,
}

/// Settings that Kafka's Java producer does not have. Programs may name all fields of [`ProducerConfig`], so new settings go here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProducerOptions {
    /// Whether a metadata request may create the topic: `allow.auto.create.topics`, as in librdkafka.
    pub allow_auto_create_topics: bool,
    /// Whether a transaction goes on without the records that the broker names with `INVALID_RECORD`:
    /// `ottla.transaction.skip.invalid.records`. Only their [`Delivery`](super::Delivery) shows that they are missing.
    pub skip_invalid_records: bool,
}

impl Default for ProducerOptions {
    fn default() -> Self {
        Self { allow_auto_create_topics: true, skip_invalid_records: false }
    }
}

impl ProducerConfig {
    /// Reads the configuration from Kafka's configuration keys.
    ///
    /// # Errors
    ///
    /// A value is not valid for its key, or two keys contradict each other. Unknown keys only cause a warning.
    pub fn from_properties<K: AsRef<str>, V: AsRef<str>>(
        entries: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self, ConfigError> {
        Self::from_values(&ClientConfig::read(KEYS, entries)?)
    }

    /// Reads the keys of [`ProducerOptions`], too.
    ///
    /// # Errors
    ///
    /// As [`from_properties`](Self::from_properties).
    pub fn with_options<K: AsRef<str>, V: AsRef<str>>(
        entries: impl IntoIterator<Item = (K, V)>,
    ) -> Result<(Self, ProducerOptions), ConfigError> {
        let values = Values::read(&[common::KEYS, KEYS, OPTION_KEYS], entries)?;
        let options = ProducerOptions {
            allow_auto_create_topics: values.boolean("allow.auto.create.topics"),
            skip_invalid_records: values.boolean("ottla.transaction.skip.invalid.records"),
        };
        Ok((Self::from_values(&values)?, options))
    }

    fn from_values(values: &Values) -> Result<Self, ConfigError> {
        let acks = match values.text("acks").map(str::trim) {
            Some("0") => Acks::None,
            Some("1") => Acks::Leader,
            _ => Acks::All,
        };
        let transactional_id = transactional_id(values)?;
        let default_id = transactional_id.as_ref().map(|id| format!("producer-{id}"));
        let mut client = ClientConfig::from_values(values, default_id.as_deref().unwrap_or("producer"))?;
        if let (Some(default_id), None | Some("")) = (default_id, values.text("client.id")) {
            client.client_id = default_id;
        }
        let max_in_flight = values.size("max.in.flight.requests.per.connection");
        // Metadata requests use the same connections.
        client.in_flight_max = max_in_flight.saturating_add(2);
        let linger = values.duration("linger.ms");
        Ok(Self {
            acks,
            batch_size: values.size("batch.size"),
            linger,
            buffer_memory: values.size("buffer.memory"),
            max_block: values.duration("max.block.ms"),
            compression: compression(values)?,
            delivery_timeout: delivery_timeout(values, linger, client.request_timeout)?,
            max_request_size: values.size("max.request.size"),
            max_in_flight,
            retries: u32::try_from(values.number("retries")).unwrap_or(0),
            enable_idempotence: idempotence(values, acks, transactional_id.as_deref())?,
            transactional_id,
            transaction_timeout: values.duration("transaction.timeout.ms"),
            adaptive_partitioning: values.boolean("partitioner.adaptive.partitioning.enable"),
            availability_timeout: Some(values.duration("partitioner.availability.timeout.ms"))
                .filter(|timeout| !timeout.is_zero()),
            ignore_keys: values.boolean("partitioner.ignore.keys"),
            partitioner: partitioner(values)?,
            metadata_max_idle: values.duration("metadata.max.idle.ms"),
            client,
        })
    }
}

fn transactional_id(values: &Values) -> Result<Option<String>, ConfigError> {
    if values.boolean("transaction.two.phase.commit.enable") {
        let expected = "expected false, two-phase commit is not supported";
        return Err(values.wrong("transaction.two.phase.commit.enable", expected));
    }
    match values.text("transactional.id") {
        Some("") => Err(values.wrong("transactional.id", "expected a name that is not empty")),
        id => Ok(id.map(str::to_owned)),
    }
}

fn compression(values: &Values) -> Result<Compression, ConfigError> {
    let codec: Codec = values.text("compression.type").unwrap_or("none").parse().unwrap_or_default();
    let level = |key: &'static str| {
        let level = i32::try_from(values.number(key)).unwrap_or(i32::MAX);
        Compression::with_level(codec, level).map_err(|error| values.wrong(key, error.to_string()))
    };
    match codec {
        Codec::None | Codec::Snappy => Ok(Compression::of(codec)),
        Codec::Gzip => level("compression.gzip.level"),
        Codec::Lz4 => level("compression.lz4.level"),
        Codec::Zstd => level("compression.zstd.level"),
    }
}

/// Must cover at least one attempt. If the default is too short, it is increased.
fn delivery_timeout(
    values: &Values,
    linger: Duration,
    request_timeout: Duration,
) -> Result<Duration, ConfigError> {
    let timeout = values.duration("delivery.timeout.ms");
    let least = (linger + request_timeout).min(Duration::from_millis(i32::MAX as u64));
    if timeout >= least {
        return Ok(timeout);
    }
    if values.is_written("delivery.timeout.ms") {
        let expected =
            format!("expected at least linger.ms + request.timeout.ms, which are {}", least.as_millis());
        return Err(values.wrong("delivery.timeout.ms", expected));
    }
    tracing::warn!(
        milliseconds = least.as_millis() as u64,
        "delivery.timeout.ms is raised to linger.ms + request.timeout.ms"
    );
    Ok(least)
}

/// Enabled by default. If other keys exclude it, it is disabled, unless it was enabled explicitly.
fn idempotence(values: &Values, acks: Acks, transactional_id: Option<&str>) -> Result<bool, ConfigError> {
    let is_on = idempotence_alone(values, acks)?;
    if !is_on && transactional_id.is_some() {
        let expected =
            "transactions require idempotence (acks of all, and retries); enable it, or remove this setting";
        return Err(values.wrong("transactional.id", expected));
    }
    Ok(is_on)
}

fn idempotence_alone(values: &Values, acks: Acks) -> Result<bool, ConfigError> {
    if !values.boolean("enable.idempotence") {
        return Ok(false);
    }
    let is_asked_for = values.is_written("enable.idempotence");
    if values.number("max.in.flight.requests.per.connection") > 5 {
        let expected = "expected at most 5 for an idempotent producer";
        return Err(values.wrong("max.in.flight.requests.per.connection", expected));
    }
    let conflicts = [
        ("retries", values.number("retries") == 0, "expected 1 or more for an idempotent producer"),
        ("acks", acks != Acks::All, "expected all for an idempotent producer"),
    ];
    for (key, conflicts, expected) in conflicts {
        if conflicts && is_asked_for {
            return Err(values.wrong(key, expected));
        }
        if conflicts {
            tracing::info!(key, "idempotence is disabled since this setting conflicts with it");
            return Ok(false);
        }
    }
    Ok(true)
}

fn partitioner(values: &Values) -> Result<Option<Arc<dyn Partitioner>>, ConfigError> {
    match values.text("partitioner.class").map(str::trim) {
        None | Some("") => Ok(None),
        Some("org.apache.kafka.clients.producer.RoundRobinPartitioner") => {
            Ok(Some(Arc::new(RoundRobin::default())))
        }
        Some(_) => {
            let expected = "expected org.apache.kafka.clients.producer.RoundRobinPartitioner or no value";
            Err(values.wrong("partitioner.class", expected))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(entries: &[(&str, &str)]) -> Result<ProducerConfig, ConfigError> {
        let server = [("bootstrap.servers", "a:1")];
        ProducerConfig::from_properties(server.iter().chain(entries).copied())
    }

    #[test]
    fn defaults_match_kafka() {
        let config = read(&[]).unwrap();
        assert_eq!((config.acks, config.batch_size), (Acks::All, 16_384));
        assert_eq!((config.linger, config.buffer_memory), (Duration::from_millis(5), 32 << 20));
        assert!(config.enable_idempotence && config.client.client_id.starts_with("producer-"));
        assert_eq!(config.client.receive_buffer_bytes, Some(32_768));
        assert_eq!(config.client.default_api_timeout, Duration::from_secs(60));
    }

    #[test]
    fn values_are_trimmed() {
        assert_eq!(read(&[("transactional.id", "shop ")]).unwrap().transactional_id.as_deref(), Some("shop"));
    }

    #[test]
    fn classes_that_may_change_records_are_refused() {
        for key in ["interceptor.classes", "key.serializer", "value.serializer", "partitioner.class"] {
            let error = read(&[(key, "com.shop.Encrypt")]).unwrap_err();
            assert_eq!((error.key.as_str(), error.value.as_str()), (key, "com.shop.Encrypt"));
        }
        let class = "org.apache.kafka.common.serialization.ByteArraySerializer";
        assert!(read(&[("value.serializer", class)]).is_ok());
    }

    #[test]
    fn default_idempotence_is_disabled_by_other_keys() {
        assert!(!read(&[("acks", "1")]).unwrap().enable_idempotence);
        assert!(!read(&[("retries", "0")]).unwrap().enable_idempotence);
        let error = |entries: &[_]| read(entries).unwrap_err().to_string();
        assert_eq!(
            error(&[("acks", "1"), ("enable.idempotence", "true")]),
            "invalid value 1 for configuration acks: expected all for an idempotent producer"
        );
        assert!(error(&[("max.in.flight.requests.per.connection", "6")]).contains("expected at most 5"));
        assert!(
            error(&[("delivery.timeout.ms", "10")])
                .contains("expected at least linger.ms + request.timeout.ms, which are 30005")
        );
        let raised = read(&[("request.timeout.ms", "200000")]).unwrap();
        assert_eq!(raised.delivery_timeout, Duration::from_millis(200_005));
    }

    #[test]
    fn compression_levels_match_the_codec() {
        let config = read(&[("compression.type", "gzip"), ("compression.gzip.level", "9")]).unwrap();
        assert_eq!((config.compression.codec(), config.compression.level()), (Codec::Gzip, 9));
        let error = read(&[("compression.type", "gzip"), ("compression.gzip.level", "10")]).unwrap_err();
        assert_eq!(error.key, "compression.gzip.level");
    }
}
