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
            ConfigKey::new("connection.url", ConfigType::List, "The URLs of the nodes, with commas between them. If one fails, the next is asked.").required().valid_if(Validator::NonEmpty),
            ConfigKey::new("connection.username", ConfigType::String, "The user."),
            ConfigKey::new("connection.password", ConfigType::Password, "The user's password."),
            ConfigKey::new("connection.timeout.ms", ConfigType::Int, "How long a connection may take to open.").with_default("1000").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
            ConfigKey::new("read.timeout.ms", ConfigType::Int, "How long a node may take to answer.").with_default("3000").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
            ConfigKey::new("batch.size", ConfigType::Int, "How many documents a request has at most.").with_default("2000").valid_if(Validator::AtLeast(1)),
            ConfigKey::new("max.retries", ConfigType::Int, "How often a failed request is repeated before the task counts as failing. It starts again by itself.").with_default("5").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
            ConfigKey::new("retry.backoff.ms", ConfigType::Long, "The time before the first repetition. It doubles.").with_default("100").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
            ConfigKey::new("key.ignore", ConfigType::Boolean, "Whether documents are identified by topic, partition and offset, and not by the record's key.").with_default("false").importance(Importance::High),
            ConfigKey::new("topic.key.ignore", ConfigType::List, "The topics for which key.ignore holds.").with_default("").importance(Importance::Low),
            ConfigKey::new("schema.ignore", ConfigType::Boolean, "Whether the index guesses the types of its fields from the documents, although records have schemas.").with_default("false").importance(Importance::Low),
            ConfigKey::new("topic.schema.ignore", ConfigType::List, "The topics for which schema.ignore holds.").with_default("").importance(Importance::Low),
            ConfigKey::new("compact.map.entries", ConfigType::Boolean, "Whether maps with text as keys are objects, and not lists of keys and values.").with_default("true").importance(Importance::Low),
            ConfigKey::new("drop.invalid.message", ConfigType::Boolean, "Whether records that make no document are skipped.").with_default("false").importance(Importance::Low),
            ConfigKey::new("max.in.flight.requests", ConfigType::Int, "No effect here: a task sends one request at a time.").with_default("5").valid_if(Validator::AtLeast(1)).importance(Importance::Low),
            ConfigKey::new("max.buffered.records", ConfigType::Int, "No effect here: the runtime limits the memory of tasks.").with_default("20000").valid_if(Validator::AtLeast(1)).importance(Importance::Low),
            ConfigKey::new("linger.ms", ConfigType::Long, "No effect here: documents are sent as their records arrive.").with_default("1").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
            ConfigKey::new("flush.timeout.ms", ConfigType::Long, "No effect here: nothing waits in memory.").importance(Importance::Low),
            ConfigKey::new(concat!($tls, "ssl.truststore.location"), ConfigType::String, "A trust store with the certificates to accept, instead of the system's."),
            ConfigKey::new(concat!($tls, "ssl.truststore.password"), ConfigType::Password, "The password of the trust store."),
            ConfigKey::new(concat!($tls, "ssl.truststore.type"), ConfigType::String, "The format of the trust store.").with_default("JKS"),
            ConfigKey::new(concat!($tls, "ssl.keystore.location"), ConfigType::String, "A key store with the client's certificate."),
            ConfigKey::new(concat!($tls, "ssl.keystore.password"), ConfigType::Password, "The password of the key store."),
            ConfigKey::new(concat!($tls, "ssl.keystore.type"), ConfigType::String, "The format of the key store.").with_default("JKS"),
            ConfigKey::new(concat!($tls, "ssl.key.password"), ConfigType::Password, "The password of the key in the key store."),
            ConfigKey::new(concat!($tls, "ssl.enabled.protocols"), ConfigType::List, "The versions of TLS.").with_default("TLSv1.2,TLSv1.3").importance(Importance::Low),
            ConfigKey::new(concat!($tls, "ssl.cipher.suites"), ConfigType::List, "The cipher suites, if not all are wanted.").importance(Importance::Low),
            ConfigKey::new(concat!($tls, "ssl.endpoint.identification.algorithm"), ConfigType::String, "With https, the certificate must name the host; empty for no check.").with_default("https").importance(Importance::Low),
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
    ConfigKey::new("elastic.security.protocol", ConfigType::String, "With SSL, the settings of elastic.https.ssl count for URLs with https.").with_default("PLAINTEXT").valid_if(Validator::OneOfAnyCase(&["PLAINTEXT", "SSL"])),
    ConfigKey::new("connection.compression", ConfigType::Boolean, "Whether requests are compressed.").with_default("false").importance(Importance::Low),
    ConfigKey::new("max.connection.idle.time.ms", ConfigType::Int, "For how long an unused connection stays open; -1 for as long as the server likes.").with_default("60000").valid_if(Validator::AtLeast(-1)).importance(Importance::Low),
    ConfigKey::new("bulk.size.bytes", ConfigType::Long, "How many bytes a request has at most, unless one document has more; -1 for no limit.").with_default("5242880").valid_if(Validator::AtLeast(-1)).importance(Importance::Low),
    ConfigKey::new("flush.synchronously", ConfigType::Boolean, "No effect here: flushes always wait.").with_default("false").importance(Importance::Low),
    ConfigKey::new("write.method", ConfigType::String, "Whether a document replaces the old one (INSERT) or only those of its fields that the record has (UPSERT).").with_default("INSERT").valid_if(Validator::OneOfAnyCase(&["INSERT", "UPSERT"])).importance(Importance::Low),
    ConfigKey::new("use.autogenerated.ids", ConfigType::Boolean, "Whether Elasticsearch identifies documents. Repeated records then make new documents.").with_default("false"),
    ConfigKey::new("external.version.header", ConfigType::String, "The header with the version of a document, instead of the offset.").with_default("").importance(Importance::Low),
    ConfigKey::new("behavior.on.null.values", ConfigType::String, "What a record without a value does: ignore, delete the document of its key, or fail.").with_default("FAIL").valid_if(BEHAVIORS).importance(Importance::Low),
    ConfigKey::new("behavior.on.malformed.documents", ConfigType::String, "What happens to documents that Elasticsearch refuses: ignore, warn or fail.").with_default("FAIL").valid_if(Validator::OneOfAnyCase(&["ignore", "warn", "fail"])).importance(Importance::Low),
    ConfigKey::new("data.stream.type", ConfigType::String, "The first part of a data stream's name. With it and data.stream.dataset, documents go to data streams.").with_default("NONE").valid_if(Validator::OneOfAnyCase(&["logs", "metrics", "none"])).importance(Importance::Low),
    ConfigKey::new("data.stream.dataset", ConfigType::String, "The second part of a data stream's name.").with_default("").valid_if(Validator::Checked(part_error)).importance(Importance::Low),
    ConfigKey::new("data.stream.namespace", ConfigType::String, "The last part of a data stream's name; ${topic} stands for the topic.").with_default("${topic}").valid_if(Validator::Checked(part_error)).importance(Importance::Low),
    ConfigKey::new("data.stream.timestamp.field", ConfigType::List, "The fields of which the first that a document has becomes @timestamp. Without them, the time of the record does.").with_default("").importance(Importance::Low),
    ConfigKey::new("external.resource.usage", ConfigType::String, "The kind of what topic.to.external.resource.mapping names.").with_default("DISABLED").valid_if(Validator::OneOfAnyCase(&["INDEX", "DATASTREAM", "ALIAS_INDEX", "ALIAS_DATASTREAM", "DISABLED"])).importance(Importance::High),
    ConfigKey::new("topic.to.external.resource.mapping", ConfigType::List, "Where the documents of each topic go, as TOPIC:NAME. The index, data stream or alias must exist.").with_default("").importance(Importance::High),
    ConfigKey::new("max.external.resource.mappings", ConfigType::Int, "No effect here: there may be any number.").with_default("15").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("proxy.host", ConfigType::String, "The host of a proxy.").with_default("").importance(Importance::Low),
    ConfigKey::new("proxy.port", ConfigType::Int, "The port of the proxy.").with_default("8080").importance(Importance::Low),
    ConfigKey::new("proxy.username", ConfigType::String, "The user at the proxy.").with_default("").importance(Importance::Low),
    ConfigKey::new("proxy.password", ConfigType::Password, "The password at the proxy.").importance(Importance::Low),
    ConfigKey::new("kerberos.user.principal", ConfigType::String, "The principal for Kerberos. It needs Java.").importance(Importance::Low),
    ConfigKey::new("kerberos.keytab.path", ConfigType::String, "The keytab for Kerberos. It needs Java.").importance(Importance::Low),
];

#[rustfmt::skip]
pub(super) const OPENSEARCH_KEYS: &[ConfigKey] = keys![
    "connection.",
    ConfigKey::new("connection.trust.all.certificates", ConfigType::Boolean, "Whether any certificate is accepted. Then the connection is encrypted, but may lead to someone else.").with_default("false").importance(Importance::Low),
    ConfigKey::new("index.write.method", ConfigType::String, "Whether a document replaces the old one (insert) or only those of its fields that the record has (upsert).").with_default("insert").valid_if(Validator::OneOfAnyCase(&["insert", "upsert"])).importance(Importance::Low),
    ConfigKey::new("key.ignore.id.strategy", ConfigType::String, "What identifies documents if the key does not.").with_default("topic.partition.offset").valid_if(Validator::OneOfAnyCase(&["none", "record.key", "topic.partition.offset"])).importance(Importance::Low),
    ConfigKey::new("behavior.on.null.values", ConfigType::String, "What a record without a value does: ignore, delete the document of its key, or fail.").with_default("ignore").valid_if(BEHAVIORS).importance(Importance::Low),
    ConfigKey::new("behavior.on.malformed.documents", ConfigType::String, "What happens to documents that OpenSearch refuses: ignore, warn, report or fail.").with_default("fail").valid_if(Validator::OneOfAnyCase(&["ignore", "warn", "fail", "report"])).importance(Importance::Low),
    ConfigKey::new("behavior.on.version.conflict", ConfigType::String, "What happens to a record whose document has a higher version, or exists in a data stream: ignore, warn, or refuse it (fail, report).").with_default("warn").valid_if(Validator::OneOfAnyCase(&["ignore", "warn", "fail", "report"])).importance(Importance::Low),
    ConfigKey::new("routing.type", ConfigType::String, "What chooses the shard: none for the document's identity, key, or value.").with_default("none").valid_if(Validator::OneOfAnyCase(&["none", "key", "value"])).importance(Importance::Low),
    ConfigKey::new("routing.type.record.value.path", ConfigType::String, "The JSON pointer to what chooses the shard, if routing.type is value.").importance(Importance::Low),
    ConfigKey::new("data.stream.enabled", ConfigType::Boolean, "Whether documents go to data streams.").with_default("false"),
    ConfigKey::new("data.stream.prefix", ConfigType::String, "What stands with a hyphen before the topic in names of data streams."),
    ConfigKey::new("data.stream.timestamp.field", ConfigType::String, "The field with a document's time. If it is @timestamp and missing, it gets the time of the record.").with_default("@timestamp").valid_if(Validator::NonEmpty),
    ConfigKey::new("data.streams.existing.index.template.name", ConfigType::String, "The index template for new data streams. It is made if it is missing."),
    ConfigKey::new("aws.region", ConfigType::String, "The region, for requests that are signed with keys of AWS. It needs Java."),
    ConfigKey::new("aws.service.signing.name", ConfigType::String, "The service, for signed requests. It needs Java."),
    ConfigKey::new("aws.access_key_id", ConfigType::String, "The name of the key that signs requests. It needs Java."),
    ConfigKey::new("aws.secret_access_key", ConfigType::Password, "The secret of aws.access_key_id."),
    ConfigKey::new("aws.sts.role.arn", ConfigType::String, "A role of AWS to take on. It needs Java."),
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
        .then(|| "it has up to 100 small letters, digits, dots and underscores".to_owned())
}
