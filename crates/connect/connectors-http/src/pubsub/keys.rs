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
        ConfigKey::new("cps.project", ConfigType::String, "The project of the subscription or topic.").required().valid_if(Validator::NonEmpty),
        ConfigKey::new("cps.endpoint", ConfigType::String, "Host and port of Pub/Sub, or of one of its regions.").with_default(GOOGLE_ENDPOINT).importance(Importance::Low),
        ConfigKey::new("cps.useEmulator", ConfigType::Boolean, "Whether the task connects without TLS and login: to PUBSUB_EMULATOR_HOST, or else to cps.endpoint.").with_default("false").importance(Importance::Low),
        ConfigKey::new("gcp.sa.credentials.file.path", ConfigType::String, "The file with the key of a service account. Without it, the variable GOOGLE_APPLICATION_CREDENTIALS counts.").importance(Importance::High),
        ConfigKey::new("gcp.sa.credentials.json", ConfigType::Password, "The key of a service account itself, instead of its file."),
        ConfigKey::new("gcp.credentials.file.path", ConfigType::String, "The older name of gcp.sa.credentials.file.path.").importance(Importance::Low),
        ConfigKey::new("gcp.credentials.json", ConfigType::Password, "The older name of gcp.sa.credentials.json.").importance(Importance::Low),
        CREDENTIALS,
        TRUSTSTORE,
        TRUSTSTORE_PASSWORD,
        $($own,)*
    ]};
}

const NO_STREAMS: &str = "No effect here: the task pulls by several single calls at once.";

#[rustfmt::skip]
const SOURCE_KEYS: &[ConfigKey] = keys![
    ConfigKey::new("cps.subscription", ConfigType::String, "The subscription, without its project.").required().valid_if(Validator::NonEmpty),
    ConfigKey::new("kafka.topic", ConfigType::String, "The topic that gets the messages.").required().valid_if(Validator::NonEmpty),
    ConfigKey::new("cps.maxBatchSize", ConfigType::Int, "How many messages one pull asks for; more than 1000 count as 1000.").with_default("100").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("cps.makeOrderingKeyAttribute", ConfigType::Boolean, "Whether a message's ordering key becomes the attribute orderingKey.").with_default("false").importance(Importance::Low),
    ConfigKey::new("kafka.key.attribute", ConfigType::String, "The attribute that becomes the record's key; orderingKey stands for the ordering key."),
    ConfigKey::new("kafka.timestamp.attribute", ConfigType::String, "The attribute with the record's timestamp in milliseconds. Without it, the time of publishing counts."),
    ConfigKey::new("kafka.partition.count", ConfigType::Int, "Over how many partitions the records are spread. The topic must have so many. kafka_partitioner uses all.").with_default("1").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("kafka.partition.scheme", ConfigType::String, "How a record gets its partition.").with_default("round_robin").valid_if(Validator::OneOf(Scheme::NAMES)),
    ConfigKey::new("kafka.record.headers", ConfigType::Boolean, "Whether attributes become headers. Otherwise a message with attributes becomes a struct, with its data in the field message.").with_default("false"),
    ConfigKey::new("cps.streamingPull.enabled", ConfigType::Boolean, NO_STREAMS).with_default("false"),
    ConfigKey::new("cps.streamingPull.flowControlMessages", ConfigType::Long, NO_STREAMS).with_default("1000"),
    ConfigKey::new("cps.streamingPull.flowControlBytes", ConfigType::Long, NO_STREAMS).with_default("104857600"),
    ConfigKey::new("cps.streamingPull.parallelStreams", ConfigType::Int, NO_STREAMS).with_default("1"),
    ConfigKey::new("cps.streamingPull.maxAckExtensionMs", ConfigType::Long, NO_STREAMS).with_default("0"),
    ConfigKey::new("cps.streamingPull.maxMsPerAckExtension", ConfigType::Long, NO_STREAMS).with_default("0"),
];

const NO_BUFFER: &str =
    "No effect here: the task publishes the records of a poll at once, and waits for the answers.";
const NO_COMPRESSION: &str = "No effect here: requests are not compressed.";

#[rustfmt::skip]
const SINK_KEYS: &[ConfigKey] = keys![
    ConfigKey::new("cps.topic", ConfigType::String, "The topic of Pub/Sub, without its project.").required().valid_if(Validator::NonEmpty),
    ConfigKey::new("maxBufferSize", ConfigType::Int, "How many messages a request has at most; more than 1000 count as 1000.").with_default("100").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("maxBufferBytes", ConfigType::Long, "How many bytes a request with several messages has at most; more than the default counts as the default.").with_default("9500000").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("maxRequestTimeoutMs", ConfigType::Int, "How long Pub/Sub may take to answer a request.").with_default("10000").valid_if(Validator::AtLeast(10_000)),
    ConfigKey::new("messageBodyName", ConfigType::String, "The field of a struct or map with a schema that becomes the message's data. The others become attributes.").with_default("cps_message_body"),
    ConfigKey::new("metadata.publish", ConfigType::Boolean, "Whether messages get the attributes kafka.topic, kafka.partition, kafka.offset and kafka.timestamp.").with_default("false"),
    ConfigKey::new("headers.publish", ConfigType::Boolean, "Whether headers become attributes.").with_default("false"),
    ConfigKey::new("orderingKeySource", ConfigType::String, "What becomes the ordering key of a message.").with_default("none").valid_if(Validator::OneOf(OrderingSource::NAMES)),
    ConfigKey::new("delayThresholdMs", ConfigType::Int, NO_BUFFER).with_default("100"),
    ConfigKey::new("maxOutstandingRequestBytes", ConfigType::Long, NO_BUFFER),
    ConfigKey::new("maxOutstandingMessages", ConfigType::Long, NO_BUFFER),
    ConfigKey::new("maxShutdownTimeoutMs", ConfigType::Int, NO_BUFFER).with_default("60000"),
    ConfigKey::new("maxTotalTimeoutMs", ConfigType::Int, "No effect here: the task tries again for ever.").with_default("60000"),
    ConfigKey::new("enableCompression", ConfigType::Boolean, NO_COMPRESSION).with_default("false"),
    ConfigKey::new("compressionBytesThreshold", ConfigType::Long, NO_COMPRESSION).with_default("240"),
];
