//! The settings of the source and the sink.

use ottla_connect_core::{
    Choice as _, ConfigKey, ConfigType, ConnectorClass, ConnectorKind, Importance, Validator,
};

use super::message::OrderingSource;
use super::record::Scheme;
use crate::cloud::google::CREDENTIALS;
use crate::cloud::trust::{TRUSTSTORE, TRUSTSTORE_PASSWORD};

pub(super) const SOURCE: ConnectorClass = ConnectorClass {
    class: "com.google.pubsub.kafka.source.CloudPubSubSourceConnector",
    kind: ConnectorKind::Source,
    version: "1.3.3",
    keys: SOURCE_KEYS,
    needs_java: |_| None,
};

pub(super) const SINK: ConnectorClass = ConnectorClass {
    class: "com.google.pubsub.kafka.sink.CloudPubSubSinkConnector",
    kind: ConnectorKind::Sink,
    keys: SINK_KEYS,
    ..SOURCE
};

pub(super) const GOOGLE_ENDPOINT: &str = "pubsub.googleapis.com:443";

/// The keys of both connectors, and these.
#[rustfmt::skip]
macro_rules! keys {
    ($($own:expr,)*) => {&[
        ConfigKey::new("cps.project", ConfigType::String, "The Google Cloud project that contains the Pub/Sub subscription or topic.").required().valid_if(Validator::NonEmpty),
        ConfigKey::new("cps.endpoint", ConfigType::String, "The host and port of the global or a regional Pub/Sub endpoint.").with_default(GOOGLE_ENDPOINT).importance(Importance::Low),
        ConfigKey::new("cps.useEmulator", ConfigType::Boolean, "Whether the task connects to a Pub/Sub emulator, without TLS or authentication. The address is the environment variable PUBSUB_EMULATOR_HOST, or otherwise cps.endpoint.").with_default("false").importance(Importance::Low),
        ConfigKey::new("gcp.sa.credentials.file.path", ConfigType::String, "The path of a service account key file. If it is not set, the environment variable GOOGLE_APPLICATION_CREDENTIALS is used.").importance(Importance::High),
        ConfigKey::new("gcp.sa.credentials.json", ConfigType::Password, "The service account key as JSON text, as an alternative to a key file."),
        ConfigKey::new("gcp.credentials.file.path", ConfigType::String, "The former name of gcp.sa.credentials.file.path.").importance(Importance::Low),
        ConfigKey::new("gcp.credentials.json", ConfigType::Password, "The former name of gcp.sa.credentials.json.").importance(Importance::Low),
        CREDENTIALS,
        TRUSTSTORE,
        TRUSTSTORE_PASSWORD,
        $($own,)*
    ]};
}

const NO_STREAMS: &str = "No effect here: the task sends several individual pull requests concurrently.";

#[rustfmt::skip]
const SOURCE_KEYS: &[ConfigKey] = keys![
    ConfigKey::new("cps.subscription", ConfigType::String, "The name of the Pub/Sub subscription to read, without the project.").required().valid_if(Validator::NonEmpty),
    ConfigKey::new("kafka.topic", ConfigType::String, "The Kafka topic to which the messages are written.").required().valid_if(Validator::NonEmpty),
    ConfigKey::new("cps.maxBatchSize", ConfigType::Int, "Maximum number of messages in one pull request. Values above 1000 are treated as 1000.").with_default("100").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("cps.makeOrderingKeyAttribute", ConfigType::Boolean, "Whether a message's ordering key is added as the attribute orderingKey.").with_default("false").importance(Importance::Low),
    ConfigKey::new("kafka.key.attribute", ConfigType::String, "The message attribute to use as the record key. The value orderingKey selects the message's ordering key."),
    ConfigKey::new("kafka.timestamp.attribute", ConfigType::String, "The message attribute that contains the record's timestamp in milliseconds. If it is not set, the message's publish time is used."),
    ConfigKey::new("kafka.partition.count", ConfigType::Int, "Number of partitions across which records are distributed; the topic must have at least this many. The scheme kafka_partitioner ignores this setting and uses all partitions.").with_default("1").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("kafka.partition.scheme", ConfigType::String, "How the connector chooses the Kafka partition for each message.").with_default("round_robin").valid_if(Validator::OneOf(Scheme::NAMES)),
    ConfigKey::new("kafka.record.headers", ConfigType::Boolean, "Whether message attributes become record headers. If false, a message with attributes becomes a struct whose field message contains the data.").with_default("false"),
    ConfigKey::new("cps.streamingPull.enabled", ConfigType::Boolean, NO_STREAMS).with_default("false"),
    ConfigKey::new("cps.streamingPull.flowControlMessages", ConfigType::Long, NO_STREAMS).with_default("1000"),
    ConfigKey::new("cps.streamingPull.flowControlBytes", ConfigType::Long, NO_STREAMS).with_default("104857600"),
    ConfigKey::new("cps.streamingPull.parallelStreams", ConfigType::Int, NO_STREAMS).with_default("1"),
    ConfigKey::new("cps.streamingPull.maxAckExtensionMs", ConfigType::Long, NO_STREAMS).with_default("0"),
    ConfigKey::new("cps.streamingPull.maxMsPerAckExtension", ConfigType::Long, NO_STREAMS).with_default("0"),
];

const NO_BUFFER: &str =
    "No effect here: the task publishes the records of each poll immediately, and waits for the responses.";
const NO_COMPRESSION: &str = "No effect here: requests are not compressed.";

#[rustfmt::skip]
const SINK_KEYS: &[ConfigKey] = keys![
    ConfigKey::new("cps.topic", ConfigType::String, "The name of the Pub/Sub topic to publish to, without the project.").required().valid_if(Validator::NonEmpty),
    ConfigKey::new("maxBufferSize", ConfigType::Int, "Maximum number of messages in one publish request. Values above 1000 are treated as 1000.").with_default("100").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("maxBufferBytes", ConfigType::Long, "Maximum size in bytes of a publish request that contains several messages. Values above the default are treated as the default.").with_default("9500000").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("maxRequestTimeoutMs", ConfigType::Int, "Maximum time in milliseconds that the sink waits for a response from Pub/Sub.").with_default("10000").valid_if(Validator::AtLeast(10_000)),
    ConfigKey::new("messageBodyName", ConfigType::String, "For struct and map values with a schema: the field that becomes the message data. All other fields become message attributes.").with_default("cps_message_body"),
    ConfigKey::new("metadata.publish", ConfigType::Boolean, "Whether messages get the attributes kafka.topic, kafka.partition, kafka.offset and kafka.timestamp.").with_default("false"),
    ConfigKey::new("headers.publish", ConfigType::Boolean, "Whether record headers are published as message attributes.").with_default("false"),
    ConfigKey::new("orderingKeySource", ConfigType::String, "Whether the record's key, its partition, or nothing is used as the ordering key of the Pub/Sub message.").with_default("none").valid_if(Validator::OneOf(OrderingSource::NAMES)),
    ConfigKey::new("delayThresholdMs", ConfigType::Int, NO_BUFFER).with_default("100"),
    ConfigKey::new("maxOutstandingRequestBytes", ConfigType::Long, NO_BUFFER),
    ConfigKey::new("maxOutstandingMessages", ConfigType::Long, NO_BUFFER),
    ConfigKey::new("maxShutdownTimeoutMs", ConfigType::Int, NO_BUFFER).with_default("60000"),
    ConfigKey::new("maxTotalTimeoutMs", ConfigType::Int, "No effect here: the task retries without limit.").with_default("60000"),
    ConfigKey::new("enableCompression", ConfigType::Boolean, NO_COMPRESSION).with_default("false"),
    ConfigKey::new("compressionBytesThreshold", ConfigType::Long, NO_COMPRESSION).with_default("240"),
];
