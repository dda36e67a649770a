//! The settings of the sinks for search.

use ottla_connect_core::{
    ConfigKey, ConfigType, ConnectorClass, ConnectorKind, GUESS_COLUMNS, Importance, Validator,
};
use ottla_connect_data::topics::Settings;
use ottla_debezium::unavailable::PLACEHOLDER;

/// Confluent's connector as the runtime knows it.
pub(super) const ELASTICSEARCH: ConnectorClass = ConnectorClass {
    class: "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector",
    kind: ConnectorKind::Sink,
    version: "15.1.3",
    keys: ELASTICSEARCH_KEYS,
    needs_java: elasticsearch_needs_java,
};

/// Aiven's connector up to version 3.
pub(super) const OPENSEARCH: ConnectorClass = ConnectorClass {
    class: "io.aiven.kafka.connect.opensearch.OpensearchSinkConnector",
    kind: ConnectorKind::Sink,
    version: "3.1.1",
    keys: OPENSEARCH_KEYS,
    needs_java: opensearch_needs_java,
};

/// The same since version 4, which writes the name of its class differently.
pub(super) const OPENSEARCH_4: ConnectorClass = ConnectorClass {
    class: "io.aiven.kafka.connect.opensearch.OpenSearchSinkConnector",
    version: "4.0.1",
    ..OPENSEARCH
};

/// The settings that both have, then those of one. The first argument is the prefix of Kafka's keys for TLS.
macro_rules! keys {
    ($tls:literal, $($own:expr),* $(,)?) => {
        &[
            ConfigKey::new("connection.url", ConfigType::List, "Comma-separated URLs of the search cluster's nodes. If a node fails, the sink tries the next one.").required().valid_if(Validator::NonEmpty),
            ConfigKey::new("connection.username", ConfigType::String, "The user name with which the sink logs in."),
            ConfigKey::new("connection.password", ConfigType::Password, "The password of connection.username."),
            ConfigKey::new("connection.timeout.ms", ConfigType::Int, "Timeout in milliseconds for opening a connection.").with_default("1000").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
            ConfigKey::new("read.timeout.ms", ConfigType::Int, "Maximum time in milliseconds that the sink waits for a response.").with_default("3000").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
            ConfigKey::new("batch.size", ConfigType::Int, "Maximum number of documents in one bulk request.").with_default("2000").valid_if(Validator::AtLeast(1)),
            ConfigKey::new("max.retries", ConfigType::Int, "Number of retries of a failed request before the task is reported as failing. The task then restarts automatically.").with_default("5").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
            ConfigKey::new("retry.backoff.ms", ConfigType::Long, "Delay in milliseconds before the first retry of a failed request. The delay doubles with each further retry.").with_default("100").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
            ConfigKey::new("key.ignore", ConfigType::Boolean, "Whether the document ID is built from the record's topic, partition and offset instead of its key.").with_default("false").importance(Importance::High),
            ConfigKey::new("topic.key.ignore", ConfigType::List, "The topics that are treated as if key.ignore were true.").with_default("").importance(Importance::Low),
            ConfigKey::new("schema.ignore", ConfigType::Boolean, "Whether the sink ignores record schemas, so that the index infers its field types from the documents (dynamic mapping).").with_default("false").importance(Importance::Low),
            ConfigKey::new("topic.schema.ignore", ConfigType::List, "The topics that are treated as if schema.ignore were true.").with_default("").importance(Importance::Low),
            ConfigKey::new("compact.map.entries", ConfigType::Boolean, "Whether maps with string keys are written as JSON objects instead of arrays of key-value pairs.").with_default("true").importance(Importance::Low),
            ConfigKey::new("drop.invalid.message", ConfigType::Boolean, "Whether the sink skips records that cannot be converted to a document.").with_default("false").importance(Importance::Low),
            ConfigKey::new("max.in.flight.requests", ConfigType::Int, "No effect here: a task sends one request at a time.").with_default("5").valid_if(Validator::AtLeast(1)).importance(Importance::Low),
            ConfigKey::new("max.buffered.records", ConfigType::Int, "No effect here: the runtime limits the memory of tasks.").with_default("20000").valid_if(Validator::AtLeast(1)).importance(Importance::Low),
            ConfigKey::new("linger.ms", ConfigType::Long, "No effect here: documents are sent as their records arrive.").with_default("1").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
            ConfigKey::new("flush.timeout.ms", ConfigType::Long, "No effect here: records are not buffered in memory.").importance(Importance::Low),
            ConfigKey::new(concat!($tls, "ssl.truststore.location"), ConfigType::String, "The path of a trust store with the CA certificates to trust instead of the system's certificates."),
            ConfigKey::new(concat!($tls, "ssl.truststore.password"), ConfigType::Password, "The password of the trust store."),
            ConfigKey::new(concat!($tls, "ssl.truststore.type"), ConfigType::String, "The format of the trust store.").with_default("JKS"),
            ConfigKey::new(concat!($tls, "ssl.keystore.location"), ConfigType::String, "The path of a key store with the client's TLS certificate."),
            ConfigKey::new(concat!($tls, "ssl.keystore.password"), ConfigType::Password, "The password of the key store."),
            ConfigKey::new(concat!($tls, "ssl.keystore.type"), ConfigType::String, "The format of the key store.").with_default("JKS"),
            ConfigKey::new(concat!($tls, "ssl.key.password"), ConfigType::Password, "The password of the private key in the key store."),
            ConfigKey::new(concat!($tls, "ssl.enabled.protocols"), ConfigType::List, "The enabled TLS versions.").with_default("TLSv1.2,TLSv1.3").importance(Importance::Low),
            ConfigKey::new(concat!($tls, "ssl.cipher.suites"), ConfigType::List, "The enabled TLS cipher suites. If it is not set, all available cipher suites are enabled.").importance(Importance::Low),
            ConfigKey::new(concat!($tls, "ssl.endpoint.identification.algorithm"), ConfigType::String, "With https, the server's certificate must match its host name. An empty value disables this check.").with_default("https").importance(Importance::Low),
            PLACEHOLDER,
            GUESS_COLUMNS,
            super::dates::DATES,
            $($own,)*
        ]
    };
}

const BEHAVIORS: Validator = Validator::OneOfAnyCase(&["ignore", "delete", "fail"]);

#[rustfmt::skip]
pub(super) const ELASTICSEARCH_KEYS: &[ConfigKey] = keys![
    "elastic.https.",
    ConfigKey::new("elastic.security.protocol", ConfigType::String, "With SSL, the settings that begin with elastic.https.ssl apply to https URLs.").with_default("PLAINTEXT").valid_if(Validator::OneOfAnyCase(&["PLAINTEXT", "SSL"])),
    ConfigKey::new("connection.compression", ConfigType::Boolean, "Whether requests are compressed.").with_default("false").importance(Importance::Low),
    ConfigKey::new("max.connection.idle.time.ms", ConfigType::Int, "Time in milliseconds that an idle connection stays open. With -1, it stays open until the server closes it.").with_default("60000").valid_if(Validator::AtLeast(-1)).importance(Importance::Low),
    ConfigKey::new("bulk.size.bytes", ConfigType::Long, "Maximum size in bytes of a bulk request, unless a single document is larger. -1 means no limit.").with_default("5242880").valid_if(Validator::AtLeast(-1)).importance(Importance::Low),
    ConfigKey::new("flush.synchronously", ConfigType::Boolean, "No effect here: flushes always wait.").with_default("false").importance(Importance::Low),
    ConfigKey::new("write.method", ConfigType::String, "Whether a record replaces the whole existing document (INSERT) or updates only the fields that the record contains (UPSERT).").with_default("INSERT").valid_if(Validator::OneOfAnyCase(&["INSERT", "UPSERT"])).importance(Importance::Low),
    ConfigKey::new("use.autogenerated.ids", ConfigType::Boolean, "Whether Elasticsearch generates the document IDs. If true, a record that is delivered twice creates a duplicate document.").with_default("false"),
    ConfigKey::new("external.version.header", ConfigType::String, "The record header that supplies the document version. If it is not set, the record's offset is the version.").with_default("").importance(Importance::Low),
    ConfigKey::new("behavior.on.null.values", ConfigType::String, "How to handle tombstones: skip them (ignore), delete the document with the record's key (delete), or treat them as errors (fail).").with_default("FAIL").valid_if(BEHAVIORS).importance(Importance::Low),
    ConfigKey::new("behavior.on.malformed.documents", ConfigType::String, "How to handle documents that Elasticsearch rejects: skip them (ignore), skip them with a warning (warn), or treat them as errors (fail).").with_default("FAIL").valid_if(Validator::OneOfAnyCase(&["ignore", "warn", "fail"])).importance(Importance::Low),
    ConfigKey::new("data.stream.type", ConfigType::String, "The type part of the data stream name, which has the form TYPE-DATASET-NAMESPACE. If this setting and data.stream.dataset are both set, the sink writes to data streams.").with_default("NONE").valid_if(Validator::OneOfAnyCase(&["logs", "metrics", "none"])).importance(Importance::Low),
    ConfigKey::new("data.stream.dataset", ConfigType::String, "The dataset part of the data stream name, which has the form TYPE-DATASET-NAMESPACE.").with_default("").valid_if(Validator::Checked(part_error)).importance(Importance::Low),
    ConfigKey::new("data.stream.namespace", ConfigType::String, "The namespace part of the data stream name, which has the form TYPE-DATASET-NAMESPACE. ${topic} is replaced by the topic name.").with_default("${topic}").valid_if(Validator::Checked(part_error)).importance(Importance::Low),
    ConfigKey::new("data.stream.timestamp.field", ConfigType::List, "The fields that can supply a document's @timestamp; the sink uses the first one that is present. If it is not set, the record's timestamp is used.").with_default("").importance(Importance::Low),
    ConfigKey::new("external.resource.usage", ConfigType::String, "Whether the targets in topic.to.external.resource.mapping are indexes, data streams, or aliases of either.").with_default("DISABLED").valid_if(Validator::OneOfAnyCase(&["INDEX", "DATASTREAM", "ALIAS_INDEX", "ALIAS_DATASTREAM", "DISABLED"])).importance(Importance::High),
    ConfigKey::new("topic.to.external.resource.mapping", ConfigType::List, "Maps each topic to an existing index, data stream or alias, as a list of TOPIC:NAME.").with_default("").importance(Importance::High),
    ConfigKey::new("max.external.resource.mappings", ConfigType::Int, "No effect here: the number is not limited.").with_default("15").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("proxy.host", ConfigType::String, "The host name of the HTTP proxy.").with_default("").importance(Importance::Low),
    ConfigKey::new("proxy.port", ConfigType::Int, "The port of the HTTP proxy.").with_default("8080").importance(Importance::Low),
    ConfigKey::new("proxy.username", ConfigType::String, "The user name for the HTTP proxy.").with_default("").importance(Importance::Low),
    ConfigKey::new("proxy.password", ConfigType::Password, "The password for the HTTP proxy.").importance(Importance::Low),
    ConfigKey::new("kerberos.user.principal", ConfigType::String, "The Kerberos principal. This setting requires the Java worker.").importance(Importance::Low),
    ConfigKey::new("kerberos.keytab.path", ConfigType::String, "The path of the Kerberos keytab. This setting requires the Java worker.").importance(Importance::Low),
];

#[rustfmt::skip]
pub(super) const OPENSEARCH_KEYS: &[ConfigKey] = keys![
    "connection.",
    ConfigKey::new("connection.trust.all.certificates", ConfigType::Boolean, "Whether the sink accepts any server certificate. If true, the connection is encrypted, but the server's identity is not verified.").with_default("false").importance(Importance::Low),
    ConfigKey::new("index.write.method", ConfigType::String, "Whether a record replaces the whole existing document (insert) or updates only the fields that the record contains (upsert).").with_default("insert").valid_if(Validator::OneOfAnyCase(&["insert", "upsert"])).importance(Importance::Low),
    ConfigKey::new("key.ignore.id.strategy", ConfigType::String, "How the document ID is chosen if key.ignore is true: by the server (none), from the record key (record.key), or from the record's topic, partition and offset.").with_default("topic.partition.offset").valid_if(Validator::OneOfAnyCase(&["none", "record.key", "topic.partition.offset"])).importance(Importance::Low),
    ConfigKey::new("behavior.on.null.values", ConfigType::String, "How to handle tombstones: skip them (ignore), delete the document with the record's key (delete), or treat them as errors (fail).").with_default("ignore").valid_if(BEHAVIORS).importance(Importance::Low),
    ConfigKey::new("behavior.on.malformed.documents", ConfigType::String, "How to handle documents that OpenSearch rejects: skip them (ignore), skip them with a warning (warn), or treat them as errors (report, fail).").with_default("fail").valid_if(Validator::OneOfAnyCase(&["ignore", "warn", "fail", "report"])).importance(Importance::Low),
    ConfigKey::new("behavior.on.version.conflict", ConfigType::String, "How to handle a record whose document already has a higher version or already exists in a data stream: skip it (ignore), skip it with a warning (warn), or treat it as an error (report, fail).").with_default("warn").valid_if(Validator::OneOfAnyCase(&["ignore", "warn", "fail", "report"])).importance(Importance::Low),
    ConfigKey::new("routing.type", ConfigType::String, "What determines the shard of a document: the document ID (none), the record key (key) or the record value (value).").with_default("none").valid_if(Validator::OneOfAnyCase(&["none", "key", "value"])).importance(Importance::Low),
    ConfigKey::new("routing.type.record.value.path", ConfigType::String, "The JSON pointer to the field that determines the shard if routing.type is value.").importance(Importance::Low),
    ConfigKey::new("data.stream.enabled", ConfigType::Boolean, "Whether the sink writes to data streams instead of indexes.").with_default("false"),
    ConfigKey::new("data.stream.prefix", ConfigType::String, "The prefix of data stream names, which have the form PREFIX-TOPIC."),
    ConfigKey::new("data.stream.timestamp.field", ConfigType::String, "The field that contains a document's timestamp. If the field is @timestamp and a document lacks it, the sink adds the record's timestamp.").with_default("@timestamp").valid_if(Validator::NonEmpty),
    ConfigKey::new("data.streams.existing.index.template.name", ConfigType::String, "The index template for new data streams. The sink creates the template if it does not exist."),
    ConfigKey::new("aws.region", ConfigType::String, "The AWS region for signing requests. This setting requires the Java worker."),
    ConfigKey::new("aws.service.signing.name", ConfigType::String, "The AWS service name for signing requests. This setting requires the Java worker."),
    ConfigKey::new("aws.access_key_id", ConfigType::String, "The AWS access key ID for signing requests. This setting requires the Java worker."),
    ConfigKey::new("aws.secret_access_key", ConfigType::Password, "The AWS secret access key that belongs to aws.access_key_id."),
    ConfigKey::new("aws.sts.role.arn", ConfigType::String, "The ARN of an AWS role to assume. This setting requires the Java worker."),
];

fn elasticsearch_needs_java(settings: &Settings) -> Option<String> {
    first_set(settings, &["kerberos.user.principal", "kerberos.keytab.path"])
}

fn opensearch_needs_java(settings: &Settings) -> Option<String> {
    first_set(settings, &["aws.region", "aws.service.signing.name", "aws.access_key_id", "aws.sts.role.arn"])
}

fn first_set(settings: &Settings, keys: &[&str]) -> Option<String> {
    let is_set = |key: &&&str| settings.get(**key).is_some_and(|value| !value.trim().is_empty());
    keys.iter().find(is_set).map(|key| format!("{key}={}", settings[*key]))
}

/// Part of the name of a data stream.
fn part_error(part: &str) -> Option<String> {
    let rest = part.replace("${topic}", "");
    if rest.contains("${") {
        return None;
    }
    let is_valid = rest.chars().all(|letter| !letter.is_uppercase() && !"\\/*?\"<>| ,#-:".contains(letter));
    (!is_valid || rest.chars().count() > 100)
        .then(|| "it must consist of at most 100 lowercase letters, digits, dots and underscores".to_owned())
}
